//! Reads and writes the data directories: recovery, the log, snapshots, and the deletion of old
//! files.

pub mod arrived;
pub mod config_files;
pub mod copies;
pub mod deleted;
pub mod disk_watch;
pub mod log_queue;
pub mod log_thread;
pub mod looking_back;
pub mod next_log;
pub mod options;
pub(crate) mod origin;
pub mod purging;
pub mod recovery;
pub mod replaced;
mod reprieve;
pub mod run_number;
pub mod shared;
pub mod snapshot_board;
mod snapshot_slices;
pub mod snapshot_thread;

use grevy_node::ClientId;
use grevy_node::missed::Found;
use grevy_proto::{Epoch, Zxid};
use grevy_zab::{LinkId, LogEntry, Origin};
use std::time::Duration;

/// Takes the reports of the threads that read and write files.
pub trait Reports: Send + Sync {
    /// The log is durable up to `last`.
    fn log_synced(&self, last: Zxid);
    /// A sync of the log has taken this much longer than its size explains.
    fn sync_took(&self, _time: Duration) {}
    /// The size of a sync explains this much of its time.
    fn bytes_took(&self, _time: Duration) {}
    /// The epochs are durable.
    fn epochs_saved(&self, accepted: Epoch, current: Epoch);
    /// Loading the state makes progress, for a truncation or from the leader's snapshot.
    fn load_advanced(&self) {}
    /// All transactions above `to` are gone from the log.
    fn truncated(&self, to: Zxid);
    /// They could not be removed; the log still ends at `last`. Entries that wait for the log
    /// thread are dropped, because they were to follow the truncation.
    fn truncation_refused(&self, last: Zxid, why: &str);
    /// The leader's snapshot is installed, and the tree has its state.
    fn snapshot_installed(&self);
    /// Whether a snapshot may cost a voter the clients that it has held since its last leader.
    fn may_hold_clients(&self, _link: LinkId) -> bool {
        false
    }
    /// The number of observers that catch up, if this learner may hold clients.
    fn observers_with_survivor(&self, _link: LinkId) -> Option<usize> {
        None
    }
    /// Whether this server has a quorum, and serves clients.
    fn serves_clients(&self) -> bool {
        false
    }
    /// Transactions were read back for a learner; `None` if it needs a snapshot.
    fn log_read(&self, link: LinkId, entries: Option<Vec<LogEntry>>);
    /// Whether an answer of so many bytes may be added to the client's output now.
    fn has_room_for(&self, _client: ClientId, _bytes: usize) -> bool {
        true
    }
    /// The log was searched for what a client has missed.
    fn looked_back(&self, found: Found);
    /// The snapshot that the node ordered is written, or has failed.
    fn snapshot_done(&self, written: bool);
    /// Somebody has deleted files. The node orders a snapshot of everything.
    fn files_lost(&self);
    /// Sets whether some data is only in memory, because files were deleted.
    fn set_lacks_files(&self, lacks_files: bool);
    /// The snapshot that the node ordered has a file, which others may read while it grows.
    fn snapshot_readable(&self) {}
    /// Returns whether the snapshot should be finished soon, even if clients notice. Says no while the node is busy:
    /// a snapshot asks for each piece, and must not wait for a long request each time.
    fn is_snapshot_urgent(&self) -> bool;
    /// Returns whether the snapshot may be given up, because other servers wait for a newer one. Says no while
    /// the node is busy.
    fn is_snapshot_superseded(&self) -> bool {
        false
    }
    /// Whether the whole process stood still until a moment ago. Then a slow sync says nothing about the disk.
    fn has_just_stood_still(&self) -> bool {
        false
    }
    /// Nothing can be written any more.
    fn storage_failed(&self, why: String);
    /// Returns which history this is and who must agree on it.
    fn origin(&self) -> Origin;
    /// Whether the history here is to be marked as incomplete before the leader's replaces it.
    fn makes_way(&self) -> bool;
    /// Whether the state here is replaced because the leader's has another digest.
    fn differs_from_leader(&self) -> bool {
        false
    }
}
