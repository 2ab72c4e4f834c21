//! The queue for the disk. Everything that queues up during one sync goes out with the next (group
//! commit).

mod entries;
mod vigil;

pub use entries::Entries;
pub use vigil::Vigil;

use super::arrived::Arrived;
use grevy_node::ClientId;
use grevy_proto::{Epoch, Zxid};
use grevy_storage::snapshot::SealedSnapshot;
use grevy_tree::{SnapshotInfo, Tree};
use grevy_zab::{EnsembleMembers, LinkId, LogEntry};
use parking_lot::{Condvar, Mutex};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A task for the log thread, which does them in order.
#[derive(Debug)]
pub enum LogItem {
    /// Write an entry.
    Append {
        /// The transaction's number.
        zxid: Zxid,
        /// Its bytes.
        entry: Arc<[u8]>,
    },
    /// Write several entries.
    AppendAll(Entries),
    /// Begin a new file with the next entry.
    Roll,
    /// Start writing a snapshot. The next entry begins a new file, unless the last one has only entries
    /// behind the snapshot.
    Snapshot(SnapshotInfo),
    /// Make the epochs durable.
    SaveEpochs {
        /// `acceptedEpoch`.
        accepted: Epoch,
        /// `currentEpoch`.
        current: Epoch,
    },
    /// Remove all transactions above `to`.
    Truncate {
        /// The last transaction that stays.
        to: Zxid,
        /// Whether the tree must be rebuilt.
        rebuild: bool,
    },
    /// Make a leader's snapshot the base of the history, and its state the server's.
    Install(Box<Received>, Vec<LogEntry>),
    /// Like [`LogItem::Install`], but the snapshot may have to be loaded first.
    TakeOver(Box<Arrived>, Vec<LogEntry>),
    /// Read transactions back for a learner.
    Read {
        /// The learner's connection.
        link: LinkId,
        /// The transaction before the first one to read.
        after: Zxid,
        /// The last transaction to read.
        until: Zxid,
    },
    /// Search the log for what a client has missed. Its [question](super::looking_back::Questions) waits elsewhere.
    LookBack(ClientId),
    /// Bring the configuration files up to date.
    Configure {
        /// The configuration in force.
        committed: Arc<EnsembleMembers>,
        /// The proposed configuration, if there is one.
        proposed: Option<Arc<EnsembleMembers>>,
    },
    /// Make everything durable and end.
    Stop,
}

/// A leader's snapshot, which is durable under a temporary name, and its state.
pub struct Received {
    /// The last transaction that is completely in it.
    pub zxid: Zxid,
    /// Its state.
    pub tree: Tree,
    /// Its file.
    pub file: SealedSnapshot,
}

impl fmt::Debug for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Received({})", self.zxid)
    }
}

impl LogItem {
    /// Whether these tasks may delete files of a log that ends at `last`. A truncation to the end of the log only reloads the state.
    pub(super) fn may_delete_logs(batch: &[Self], last: Zxid) -> bool {
        batch.iter().any(|item| match item {
            Self::Truncate { to, .. } => *to != last || batch.iter().any(Self::is_entry),
            Self::Install(..) | Self::TakeOver(..) => true,
            _ => false,
        })
    }

    /// Whether it has entries to be written.
    pub fn is_entry(&self) -> bool {
        matches!(self, Self::Append { .. } | Self::AppendAll(_))
    }

    /// The number of tasks that it stands for.
    pub fn tasks(&self) -> usize {
        match self {
            Self::AppendAll(entries) => entries.iter().len(),
            _ => 1,
        }
    }

    /// Whether the entries before it must be durable.
    pub fn needs_sync(&self) -> bool {
        !self.is_entry() && !matches!(self, Self::LookBack(_))
    }
}

/// The queue in front of the log's thread.
#[derive(Debug, Default)]
pub struct LogQueue {
    items: Mutex<Vec<LogItem>>,
    filled: Condvar,
}

impl LogQueue {
    /// Queues a task. The log thread need not notice before [`wake`](Self::wake): it would take the
    /// first of many tasks alone.
    pub fn push(&self, item: LogItem) {
        self.items.lock().push(item);
    }

    /// Queues entries to be written, as [`push`](Self::push) does.
    pub fn append(&self, entries: Vec<LogEntry>) {
        if let Some(copies) = Entries::copy(&entries) {
            return self.push(LogItem::AppendAll(copies));
        }
        let shared = |LogEntry { zxid, bytes }| LogItem::Append { zxid, entry: bytes };
        self.items.lock().extend(entries.into_iter().map(shared));
    }

    /// Wakes the log's thread, if it waits and there is something to do.
    pub fn wake(&self) {
        if self.has_items() {
            self.filled.notify_one();
        }
    }

    /// Whether a task waits.
    pub fn has_items(&self) -> bool {
        !self.items.lock().is_empty()
    }

    /// Drops the entries that wait, because the state that they follow cannot be reached.
    pub fn forget_entries(&self) {
        self.items.lock().retain(|item| !item.is_entry());
    }

    /// Waits for items and moves all of them into `batch`. Returns false if none came in time.
    ///
    /// `others_first`: lets other threads run first if they wait for the processor. Their items
    /// share the sync, which costs the same for many as for one.
    pub fn take(&self, batch: &mut Vec<LogItem>, patience: Duration, others_first: bool) -> bool {
        let mut items = self.items.lock();
        if items.is_empty() {
            // An item may have been taken before this thread woke up for it. The wait then goes on.
            let is_empty = |items: &mut Vec<LogItem>| items.is_empty();
            self.filled.wait_while_for(&mut items, is_empty, patience);
        }
        if others_first {
            drop(items);
            std::thread::yield_now();
            items = self.items.lock();
        }
        std::mem::swap(&mut *items, batch);
        !batch.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(first: i64, lengths: &[usize]) -> Vec<LogEntry> {
        let entry = |(zxid, len): (i64, &usize)| LogEntry {
            zxid: Zxid(zxid),
            bytes: vec![zxid as u8; *len].into(),
        };
        (first..).zip(lengths).map(entry).collect()
    }

    #[test]
    fn short_and_long_entries_come_out_whole_and_in_order() {
        let queue = LogQueue::default();
        let mut expected = Vec::new();
        for lengths in [&[40, 0, 2048][..], &[33], &[50, 100_000, 60], &[], &[1, 2]] {
            let more = entries(expected.len() as i64, lengths);
            expected.extend(more.clone());
            queue.append(more);
        }
        let mut batch = Vec::new();
        assert!(queue.take(&mut batch, Duration::ZERO, false));
        assert_eq!(batch.iter().map(LogItem::tasks).sum::<usize>(), 9);
        let own = |(zxid, bytes): (Zxid, &[u8])| LogEntry {
            zxid,
            bytes: bytes.into(),
        };
        let found = batch.iter().flat_map(|item| match item {
            LogItem::Append { zxid, entry } => vec![own((*zxid, entry))],
            LogItem::AppendAll(entries) => entries.iter().map(own).collect(),
            other => panic!("{other:?}"),
        });
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn copied_entries_are_forgotten_like_shared_ones() {
        let queue = LogQueue::default();
        queue.append(entries(1, &[40, 40]));
        queue.append(entries(3, &[40]));
        queue.forget_entries();
        assert!(!queue.has_items());
    }

    #[test]
    fn wake_ups_without_an_item_do_not_end_the_wait() {
        let queue = LogQueue::default();
        std::thread::scope(|scope| {
            let taking = scope.spawn(|| {
                let mut batch = Vec::new();
                queue.take(&mut batch, Duration::from_secs(60), false)
            });
            for _ in 0..10_000 {
                queue.filled.notify_one();
                std::thread::yield_now();
            }
            queue.push(LogItem::Stop);
            queue.wake();
            assert!(taking.join().unwrap());
        });
    }
}
