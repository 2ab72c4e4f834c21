//! The outcome of snapshots. Threads that write snapshots report here, and others wait here.

use super::reprieve::Reprieve;
use grevy_proto::Zxid;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// A snapshot that is complete and on the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// Its file.
    pub path: PathBuf,
    /// The last transaction in it.
    pub zxid: Zxid,
    /// When it was written, in ms since 1970.
    pub wall_ms: i64,
}

/// The state of snapshots at one time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Number of attempts since the start, successful or not.
    pub tries: u64,
    /// The error of the last attempt, if it failed.
    pub error: Option<String>,
    /// The newest snapshot: the one that was loaded at the start, or a later one.
    pub newest: Option<Written>,
}

/// The board with the outcome of snapshots.
#[derive(Debug, Default)]
pub struct SnapshotBoard {
    outcome: watch::Sender<Outcome>,
    /// Counts the beginnings and the ends of the snapshot thread's operations of the disk.
    edges: AtomicU64,
    /// Delays the deletion of the files that snapshots supersede.
    pub(crate) reprieve: Reprieve,
}

impl SnapshotBoard {
    /// Runs an operation of the disk so that others can see it hang. Only for the snapshot thread.
    pub(super) fn at_disk<T>(&self, operation: impl FnOnce() -> T) -> T {
        self.edges.fetch_add(1, Ordering::Relaxed);
        let result = operation();
        self.edges.fetch_add(1, Ordering::Relaxed);
        result
    }

    /// The number of the operation that is under way, if any.
    pub(crate) fn operation(&self) -> Option<u64> {
        Some(self.edges.load(Ordering::Relaxed)).filter(|edges| edges % 2 == 1)
    }

    /// Reports the snapshot that was loaded at the start, or after a truncation.
    pub fn loaded(&self, snapshot: Written) {
        self.outcome
            .send_modify(|outcome| outcome.newest = Some(snapshot));
    }

    /// Reports a snapshot that was written.
    pub fn written(&self, snapshot: Written) {
        self.outcome.send_modify(|outcome| {
            outcome.tries += 1;
            outcome.error = None;
            outcome.newest = Some(snapshot);
        });
    }

    /// Reports a snapshot that failed or was given up.
    pub fn failed(&self, why: String) {
        self.outcome.send_modify(|outcome| {
            outcome.tries += 1;
            outcome.error = Some(why);
        });
    }

    /// Wakes those who wait to order a snapshot. The last attempt was reported before the node knew of its
    /// end, and until then no other could begin.
    pub fn next_may_begin(&self) {
        self.outcome.send_modify(|_| {});
    }

    /// The present state.
    pub fn outcome(&self) -> Outcome {
        self.outcome.borrow().clone()
    }

    /// Subscribes to every change.
    pub fn subscribe(&self) -> watch::Receiver<Outcome> {
        self.outcome.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An order between the report and the node's notice is refused, and waits for a change.
    #[test]
    fn those_who_wait_to_order_a_snapshot_are_woken_after_the_last_report() {
        let board = SnapshotBoard::default();
        board.failed("the disk is full".to_owned());
        let mut outcomes = board.subscribe();
        outcomes.mark_unchanged();
        board.next_may_begin();
        assert!(outcomes.has_changed().unwrap());
        assert_eq!(board.outcome().tries, 1);
    }
}
