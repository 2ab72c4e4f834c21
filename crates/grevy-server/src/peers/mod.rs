//! The connections with the other servers of an ensemble.

pub mod complaints;
pub mod connect;
pub mod election;
pub mod listen;
pub mod listening;
pub mod ports;
pub mod quorum;
pub mod reach;
pub mod roster;
pub mod secure;

use crate::open_files;
use crate::storage::arrived::Arrived;
use crate::storage::log_queue::Received;
use crate::tree_lock::TreeLock;
use grevy_proto::ServerId;
use grevy_proto::election::Notification;
use grevy_proto::quorum::Packet;
use grevy_zab::LinkId;
use listening::ListenAddress;
use quorum::Dial;
use roster::RosterEntry;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// A port at which learners find the server that they follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LearnerPort {
    /// The quorum port.
    Quorum,
    /// The port on which followers serve observers.
    Observers,
}

impl LearnerPort {
    /// The port's name for operators.
    pub fn name(self) -> &'static str {
        match self {
            Self::Quorum => "quorum port",
            Self::Observers => "port for observers (observerMasterPort)",
        }
    }
}

/// Settings of the ports for other servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// This server's number.
    pub me: ServerId,
    /// Time limit for connecting to an election port (`cnxTimeout`).
    pub connect_timeout: Duration,
    /// Time in which the other end of an election connection must identify itself
    /// (`quorumCnxnTimeoutMs`, or `syncLimit`).
    pub hello_timeout: Duration,
    /// Whether to listen on every address of the machine (`quorumListenOnAllIPs`, or a server line
    /// that says so).
    pub listen_everywhere: bool,
    /// Time for which the other machine of an election connection may leave the system's probes
    /// unanswered. After that, it counts as gone (`syncLimit`, `grevy.peerTimeoutMs`).
    pub silence: Duration,
    /// Whether servers may have several addresses (`multiAddress.enabled`).
    pub several_addresses: bool,
    /// Time for which the other end of a quorum connection may be silent, until the node sets
    /// another one (`initLimit`).
    pub init_limit: Duration,
    /// Pause between two attempts to connect to a leader (`leaderConnectDelayDuringRetryMs`).
    pub connect_pause: Duration,
    /// The port on which followers serve observers, if they do (`observerMasterPort`).
    pub observer_port: Option<u16>,
}

impl Settings {
    /// The addresses at which this server, described by `me`, listens for others.
    pub fn listen_addresses(&self, me: &RosterEntry) -> Vec<ListenAddress> {
        ListenAddress::all(me, self.observer_port, self.listen_everywhere)
    }
}

/// Receives events from the connections with other servers.
pub trait Events: Send + Sync {
    /// A message came on the election port.
    fn election_message(&self, from: ServerId, message: Notification);
    /// The connection with a server was made or replaced (`connected`). Otherwise, it was lost or
    /// could not be made.
    fn election_peer(&self, server: ServerId, connected: bool);
    /// A leader was reached.
    fn link_dialled(&self, dial: Dial, link: LinkId);
    /// A leader could not be reached.
    fn dial_failed(&self, dial: Dial);
    /// Packets came. `accepted`: they are the first ones of a learner that connected to that port.
    fn link_packets(&self, link: LinkId, accepted: Option<LearnerPort>, packets: Vec<Packet>);
    /// A long packet is still arriving on a known link, or a learner keeps taking its snapshot.
    fn link_flows(&self, _link: LinkId) {}
    /// A learner takes its history, while so much waits behind that the join may fail.
    fn join_lags(&self, _link: LinkId) {}
    /// The snapshot after a SNAP packet was received completely.
    fn snapshot_received(&self, link: LinkId, received: Received);
    /// Like [`Events::snapshot_received`]. Beside a [large tree](Events::large_tree), the snapshot is not loaded yet.
    fn snapshot_arrived(&self, link: LinkId, arrived: Arrived) {
        if let Some(received) = arrived.into_loaded() {
            self.snapshot_received(link, received);
        }
    }
    /// Returns this server's tree if that leaves no room for another one. Implement [`Events::snapshot_arrived`], too.
    fn large_tree(&self) -> Option<Arc<TreeLock>> {
        None
    }
    /// There was no room for a leader's snapshot, with these words.
    fn snapshot_without_room(&self, link: LinkId, why: String);
    /// A known link has ended without being hung up.
    fn link_lost(&self, link: LinkId);
    /// Like [`Events::link_lost`], if the other end has refused this server.
    fn link_refused(&self, link: LinkId) {
        self.link_lost(link);
    }
    /// Whether the whole process stood still until a moment ago. Then a lost link says nothing about its other end.
    fn has_just_stood_still(&self) -> bool {
        false
    }
}

/// The end of a line about a connection that may have failed because of this server's own pause. Empty without a pause.
fn own_pause(events: &dyn Events) -> &'static str {
    match events.has_just_stood_still() {
        true => "; this server stood still meanwhile",
        false => "",
    }
}

/// Returns the end of a line about a failed attempt to connect. `guess` is for cases in which nothing is wrong here.
fn advice_after_dialling(error: &io::Error, events: &dyn Events, guess: &str) -> String {
    let pause = own_pause(events);
    if open_files::are_used_up() {
        format!("; on this server, {}", open_files::ADVICE)
    } else if secure::is_insecure(error) || !pause.is_empty() {
        pause.to_owned()
    } else {
        format!("; {guess}")
    }
}
