//! Tasks that a [`Peer`](crate::Peer) gives to the code around it.

use crate::history::LogEntry;
use crate::membership::EnsembleMembers;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::election::Notification;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

/// Identifies one connection of the quorum port, at either end, for as long as anything may refer
/// to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u32);

/// A task. Tasks are done in the order given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a message on the election port. Only the newest for each server matters.
    Notify {
        /// The receiver.
        to: ServerId,
        /// The message.
        message: Notification,
    },
    /// Connect to every server that is not connected: nothing gets through on the election port.
    DialAll,
    /// Connect to this server's quorum port, then call
    /// [`link_dialled`](crate::Peer::link_dialled) or [`dial_failed`](crate::Peer::dial_failed).
    /// Call neither after a later order to dial.
    Dial {
        /// The server to connect to.
        leader: ServerId,
        /// Time limit for all attempts together.
        timeout: Duration,
    },
    /// Connect to this follower's port for observers, then call
    /// [`link_dialled`](crate::Peer::link_dialled) or [`dial_failed`](crate::Peer::dial_failed).
    DialMaster {
        /// The follower to connect to.
        master: ServerId,
        /// Time limit for all attempts together.
        timeout: Duration,
    },
    /// Send a packet.
    Send {
        /// The connection.
        link: LinkId,
        /// The packet.
        packet: Packet,
    },
    /// Send the body of the snapshot at exactly `zxid`, then its signature. The snapshot is
    /// whole by now, or was reported as [readable](crate::Peer::snapshot_readable). If it is never
    /// finished, close the connection.
    SendSnapshot {
        /// The connection.
        link: LinkId,
        /// The snapshot's zxid.
        zxid: Zxid,
    },
    /// Send what is queued, then close the connection.
    Hangup {
        /// The connection.
        link: LinkId,
        /// The reason, for the log.
        why: String,
    },
    /// End the connection if its other end is silent for this long. Earlier silence does not count.
    LinkTimeout {
        /// The connection.
        link: LinkId,
        /// The longest silence.
        timeout: Duration,
    },
    /// Make the epochs durable, after everything that was ordered before, then call
    /// [`epochs_saved`](crate::Peer::epochs_saved).
    SaveEpochs {
        /// The newest promise.
        accepted: Epoch,
        /// The epoch of the newest leader that was followed.
        current: Epoch,
    },
    /// Write a transaction to the log, behind those before it, then call
    /// [`log_synced`](crate::Peer::log_synced) once it is durable.
    Append {
        /// The transaction's number.
        zxid: Zxid,
        /// Its bytes: header, body, digest.
        entry: Arc<[u8]>,
    },
    /// Remove all transactions above `to`, durably, then call
    /// [`truncated`](crate::Peer::truncated). If the other files do not lead to the state at `to`,
    /// call [`truncation_refused`](crate::Peer::truncation_refused) instead.
    Truncate {
        /// The last transaction that stays.
        to: Zxid,
    },
    /// Rebuild the state from all transactions in the log, as at a start, then call [`truncated`](crate::Peer::truncated).
    /// Some of these may not be committed, so no client may stay.
    Reload,
    /// Begin a snapshot of the state for learners, then call
    /// [`snapshot_ready`](crate::Peer::snapshot_ready).
    TakeSnapshot,
    /// Make the received snapshot the durable base of the history, and its state the server's. Then
    /// call [`snapshot_installed`](crate::Peer::snapshot_installed). If the server
    /// [makes way](crate::Peer::makes_way), first mark the history as incomplete, then save the
    /// [origin](crate::Peer::origin), both durably.
    InstallSnapshot {
        /// The last transaction in the snapshot.
        zxid: Zxid,
        /// Later entries that are in the log already, durably. They must not be missing at any
        /// moment; afterwards the log ends with the last of them.
        kept: Vec<LogEntry>,
    },
    /// Read these transactions from the log's files, then call
    /// [`log_read`](crate::Peer::log_read).
    ReadLog {
        /// The learner's connection.
        link: LinkId,
        /// The transaction before the first one to read.
        after: Zxid,
        /// The last one to read.
        until: Zxid,
    },
    /// The server has a new role.
    Became(Part),
    /// The configuration in force, or the proposed one, changed. Write its files, if there are any,
    /// before any later task: a transaction that proposes a configuration is acknowledged as soon
    /// as it is in the log.
    Configured {
        /// The configuration in force.
        committed: Arc<EnsembleMembers>,
        /// The proposed configuration, if any.
        proposed: Option<Arc<EnsembleMembers>>,
    },
    /// A line for the log of the server.
    Note(String),
    /// A line for the log that the operator should look at.
    Warning(String),
}

/// Role of a server in its ensemble, as clients see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// Looks for a leader, and serves nobody.
    Looking {
        /// Reason why the last role ended.
        why: String,
    },
    /// Is about to lead, and serves nobody yet.
    PreparingToLead,
    /// Is about to follow or observe, and serves nobody yet.
    Joining {
        /// The leader.
        leader: ServerId,
    },
    /// Leads and serves.
    Leading {
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// Follows and serves.
    Following {
        /// The leader.
        leader: ServerId,
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// Observes and serves.
    Observing {
        /// The leader.
        leader: ServerId,
        /// The leader's epoch.
        epoch: Epoch,
    },
}

impl Part {
    /// Whether clients are served.
    pub fn serves(&self) -> bool {
        matches!(
            self,
            Self::Leading { .. } | Self::Following { .. } | Self::Observing { .. }
        )
    }
}
