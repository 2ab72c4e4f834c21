//! Carries out the node's orders that concern other servers.

use crate::peers::LearnerPort;
use crate::peers::ports::Command;
use crate::peers::quorum::{Dial, Link, Links};
use crate::storage::arrived::Arrived;
use crate::storage::log_queue::{LogItem, LogQueue, Received};
use grevy_node::PeerOutput as Output;
use grevy_proto::ServerId;
use grevy_zab::LinkId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tracing::{error, info};

/// The node's link to other servers.
#[derive(Debug)]
pub struct Peers {
    links: Arc<Links>,
    commands: UnboundedSender<Command>,
    /// Number of the latest order to connect to a leader.
    dialled: AtomicU64,
    /// The latest snapshot received from the leader, until it is installed.
    pub(super) received: Mutex<Option<Arrived>>,
}

impl Peers {
    /// Starts without connections. The ports take their orders from `commands`.
    pub fn new(commands: UnboundedSender<Command>) -> Self {
        Self {
            links: Arc::default(),
            commands,
            dialled: AtomicU64::new(0),
            received: Mutex::default(),
        }
    }

    /// The connections of the quorum port.
    pub fn links(&self) -> &Arc<Links> {
        &self.links
    }

    /// Carries out a task that concerns other servers. Adds links with something to send to
    /// `touched`, for use after the node is unlocked. `is_told`: the log has a line about the
    /// task already.
    pub fn carry_out(
        &self,
        output: Output,
        is_told: bool,
        log: &LogQueue,
        touched: &mut Vec<Arc<Link>>,
    ) {
        match output {
            Output::Notify { to, message } => self.command(Command::Notify { to, message }),
            Output::DialAll => self.command(Command::Hurry),
            Output::Dial { leader, timeout } => self.dial(leader, timeout, LearnerPort::Quorum),
            Output::DialMaster { master, timeout } => {
                self.dial(master, timeout, LearnerPort::Observers)
            }
            Output::Send { link, packet } => {
                self.with(link, touched, |link| link.push(&packet));
            }
            Output::SendSnapshot { link, zxid } => {
                self.with(link, touched, |link| link.push_snapshot(zxid));
            }
            Output::Hangup { link, why } => self.with(link, touched, |link| {
                if !is_told {
                    info!(
                        "closing the quorum connection with {}: {why}",
                        link.address()
                    );
                }
                link.hang_up();
            }),
            Output::LinkTimeout { link, timeout } => {
                if let Some(link) = self.links.get(link) {
                    link.set_patience(timeout);
                }
            }
            Output::SaveEpochs { accepted, current } => {
                log.push(LogItem::SaveEpochs { accepted, current });
            }
            Output::InstallSnapshot { zxid, kept } => match self.received.lock().take() {
                Some(received) if received.zxid == zxid => {
                    log.push(LogItem::TakeOver(Box::new(received), kept));
                }
                _ => {
                    error!("stopping: the leader's snapshot {zxid} was not received");
                    std::process::exit(12);
                }
            },
            Output::ReadLog { link, after, until } => {
                log.push(LogItem::Read { link, after, until });
            }
            Output::Configured {
                committed,
                proposed,
            } => {
                // Write the configuration before the transaction that brings it. Once that is
                // acknowledged, this server must not come back with the earlier configuration.
                log.push(LogItem::Configure {
                    committed: committed.clone(),
                    proposed: proposed.clone(),
                });
                self.command(Command::Configure {
                    committed,
                    proposed,
                });
            }
            // Other tasks do not concern other servers.
            _ => {}
        }
    }

    fn dial(&self, leader: ServerId, timeout: Duration, port: LearnerPort) {
        let number = self.dialled.fetch_add(1, Ordering::Relaxed) + 1;
        self.command(Command::Dial(Dial {
            number,
            leader,
            timeout,
            port,
        }));
    }

    /// Ends all connections.
    pub fn stop(&self) {
        self.command(Command::Stop);
    }

    fn command(&self, command: Command) {
        // Sending cannot fail: the ports end only when the server does.
        let _ = self.commands.send(command);
    }

    /// Calls `f` with a connection, if that still exists, and notes that it may have something to
    /// send.
    pub(super) fn with(&self, link: LinkId, touched: &mut Vec<Arc<Link>>, f: impl FnOnce(&Link)) {
        if let Some(link) = touched.iter().find(|other| other.id() == link) {
            f(link);
        } else if let Some(link) = self.links.get(link) {
            f(&link);
            touched.push(link);
        }
    }

    /// Takes the leader's snapshot that waits to be installed. Removes one that is not loaded yet.
    pub fn take_received(&self) -> Option<Received> {
        self.take_arrived()?.into_loaded()
    }

    pub(super) fn take_arrived(&self) -> Option<Arrived> {
        self.received.lock().take()
    }

    /// Whether the node has given no later order to connect to a leader.
    pub(super) fn is_current(&self, dial: Dial) -> bool {
        self.dialled.load(Ordering::Relaxed) == dial.number
    }
}

/// Removes a snapshot that will not be installed.
pub fn discard(received: Option<Received>) {
    if let Some(received) = received {
        Arrived::from(received).discard();
    }
}
