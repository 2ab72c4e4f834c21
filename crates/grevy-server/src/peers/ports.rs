//! The thread that serves the election port and the quorum port.

use super::election::Election;
use super::listening::{Listening, PeerPort, Sockets};
use super::quorum::{Dial, Links, QuorumPort, SnapshotSettings};
use super::roster::{Roster, RosterEntry};
use super::secure::Security;
use super::{Events, LearnerPort, Settings, reach};
use crate::runtime;
use grevy_proto::ServerId;
use grevy_proto::election::Notification;
use grevy_zab::EnsembleMembers;
use std::future::Future;
use std::io;
use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::mpsc::UnboundedReceiver;

/// An order for the ports.
#[derive(Debug)]
pub enum Command {
    /// Send a message on the election port.
    Notify {
        /// The server that receives it.
        to: ServerId,
        /// The message.
        message: Notification,
    },
    /// Connect at once to every server with which there is no election connection.
    Hurry,
    /// Connect to the quorum port of a leader.
    Dial(Dial),
    /// Follow a new configuration.
    Configure {
        /// The configuration in force.
        committed: Arc<EnsembleMembers>,
        /// The proposed configuration, if there is one.
        proposed: Option<Arc<EnsembleMembers>>,
    },
    /// End the thread.
    Stop,
}

/// The data with which the thread starts.
pub struct Ports {
    /// Settings of the ports.
    pub settings: Settings,
    /// TLS and SASL.
    pub security: Arc<Security>,
    /// The receiver of events.
    pub events: Arc<dyn Events>,
    /// The connections of the quorum port.
    pub links: Arc<Links>,
    /// The place for the leader's snapshots.
    pub snapshots: SnapshotSettings,
    /// The servers to connect to.
    pub roster: Roster,
    /// The open ports.
    pub sockets: Sockets,
}

impl Ports {
    /// Starts the thread. It ends with [`Command::Stop`].
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(self, commands: UnboundedReceiver<Command>) -> io::Result<JoinHandle<()>> {
        let runtime = runtime::with_helpers()?;
        std::thread::Builder::new()
            .name("peers".to_owned())
            .spawn(move || {
                crate::time_slice::shorten();
                runtime.block_on(self.run(commands));
                // Do not wait for a name that is being looked up.
                runtime.shutdown_background();
            })
    }

    async fn run(self, mut commands: UnboundedReceiver<Command>) {
        let settings = Arc::new(self.settings);
        let security = self.security;
        let election = Election::new(settings.clone(), security.clone(), self.events.clone());
        let links = self.links.clone();
        let quorum = QuorumPort::new(
            settings.clone(),
            security.clone(),
            self.events,
            self.links,
            self.snapshots,
        );
        security.configure(&self.roster);
        security.prepare_to_follow(&self.roster, settings.me);
        let renewing = tokio::spawn(security.clone().keep_fresh());
        election.configure(&self.roster);
        let accept = acceptor(election.clone(), quorum.clone());
        let mut listening = Listening::begin(self.sockets, accept);
        let mut roster = self.roster;
        // Orders pile up if this task gets no more turns than each of the connections that cause them.
        while let Some(command) = tokio::task::coop::unconstrained(commands.recv()).await {
            match command {
                Command::Notify { to, message } => election.notify(to, &message),
                Command::Hurry => election.hurry(),
                Command::Dial(dial) => {
                    let at_port = |member: &RosterEntry| match dial.port {
                        LearnerPort::Quorum => member.quorum.clone(),
                        LearnerPort::Observers => member.at(settings.observer_port.unwrap_or(0)),
                    };
                    let addresses = |server| roster.get(server).map_or(Vec::new(), at_port);
                    let (configured, own) = (addresses(dial.leader), addresses(settings.me));
                    let seen = election.seen(dial.leader);
                    quorum.dial(dial, reach::addresses(&configured, seen, &own));
                }
                Command::Configure {
                    committed,
                    proposed,
                } => {
                    roster = Roster::of(&committed, proposed.as_deref());
                    security.configure(&roster);
                    security.prepare_to_follow(&roster, settings.me);
                    election.configure(&roster);
                    if let Some(me) = roster.get(settings.me) {
                        listening.move_to(settings.listen_addresses(me)).await;
                    }
                }
                Command::Stop => break,
            }
        }
        drop(listening);
        renewing.abort();
        election.stop();
        // Links that were hung up still send their queued packets.
        links.are_gone().await;
    }
}

type Accepting = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Makes the function that accepts connections on each kind of port.
fn acceptor(
    election: Election,
    quorum: QuorumPort,
) -> impl Fn(PeerPort, TcpListener) -> Accepting + Clone + Send + 'static {
    move |port, socket| -> Accepting {
        let (election, quorum) = (election.clone(), quorum.clone());
        Box::pin(async move {
            match port {
                PeerPort::Election => election.accept(socket).await,
                PeerPort::Learners(port) => quorum.accept(socket, port).await,
            }
        })
    }
}
