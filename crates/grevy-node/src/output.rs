//! Tasks that a node gives to the shell around it.

use crate::audit::Audited;
use core::fmt;
use grevy_proto::{DecodeError, SessionId, Zxid};
use grevy_tree::SnapshotInfo;
use grevy_zab::{Output as PeerOutput, ProposeError};

/// A task for the shell. Tasks are done in the order given; those for the storage are reported when
/// they are durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// A task of the ensemble protocol. The methods of [`Peer`](crate::Peer) that it names have
    /// namesakes at [`Node`](crate::Node), to be called instead.
    ///
    /// [`PeerOutput::Truncate`], [`PeerOutput::Reload`] and [`PeerOutput::TakeSnapshot`] never come in this way: the node
    /// adds its part, and gives the two tasks below.
    Peer(PeerOutput),
    /// Remove all transactions above `to`, durably, from the log and from snapshots, then report
    /// [`Node::truncated`](crate::Node::truncated). If the other files do not lead to the state at
    /// `to`: rebuild the tree from everything there is, drop the appends queued behind this task,
    /// and report [`Node::truncation_refused`](crate::Node::truncation_refused).
    Truncate {
        /// The last transaction that stays.
        to: Zxid,
        /// Whether the tree must be rebuilt from the storage, so that it has exactly the transactions up to `to`.
        rebuild: bool,
    },
    /// Begin a new log file with the next entry. A snapshot of the state before it will follow.
    Roll,
    /// Write a snapshot: take slices from the tree until there are no more, then report
    /// [`Node::snapshot_done`](crate::Node::snapshot_done). Entries appended from here on go into a
    /// new log file, unless the last file has only entries behind the snapshot.
    Snapshot(SnapshotInfo),
    /// Start or stop serving clients.
    Service(Service),
    /// Close the connections of all clients, after sending the replies that are ready. If further requests of theirs
    /// may be on the way to the node, report [`Node::client_closed`](crate::Node::client_closed) at once.
    DropClients,
    /// For the server's metrics: the session expired. [`Clients::expired`](crate::Clients::expired) has the details.
    Expired(SessionId),
    /// For the audit log: a change that the server made itself.
    Audited(Audited),
    /// A restore of a backup has taken effect here. The snapshot that follows it may have begun.
    Restored(Zxid),
    /// The server may exit: everything that [`Node::begin_stop`](crate::Node::begin_stop) began is
    /// done.
    Stopped,
    /// A rule of the protocol is broken. The server must stop at once.
    Broken(Broken),
}

/// A broken rule of the protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Broken {
    /// A decided transaction could not be proposed.
    Propose(ProposeError),
    /// A queued transaction can no longer be decoded.
    Unreadable(Zxid, DecodeError),
}

impl From<ProposeError> for Broken {
    fn from(error: ProposeError) -> Self {
        Self::Propose(error)
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Propose(error) => error.fmt(f),
            Self::Unreadable(zxid, error) => {
                write!(
                    f,
                    "queued transaction {zxid} can no longer be decoded: {error}"
                )
            }
        }
    }
}

impl core::error::Error for Broken {}

/// Whether clients are served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// Clients are served.
    Open,
    /// Only clients that accept a server without a leader are served, with reads.
    ReadOnly,
    /// Clients wait for a moment: their frames are not handled, and none is lost.
    Paused,
    /// Connections are closed, and clients should try another server.
    Closed,
}
