//! The memory that watches take up, and the watchers that have most of it.

use super::{WatchTable, WatcherId};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Bytes that a watcher's entry on a path takes up in the lists of both, about.
const ENTRY: usize = 24;
/// Bytes that a watched path takes up besides its text, about.
pub(super) const PATH: usize = 64;

/// A watcher's part of the memory. A path counts in full for each of its watchers.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Share {
    /// Number of paths.
    pub(super) paths: usize,
    /// Bytes of their text.
    pub(super) text: usize,
}

impl Share {
    pub(super) fn bytes(self) -> usize {
        self.paths * (PATH + ENTRY) + self.text
    }
}

impl WatchTable {
    /// The bytes that all watches take up, about.
    pub fn bytes(&self) -> usize {
        self.paths.bytes() + self.entries * ENTRY
    }

    /// Returns the watchers that have to go so that the watches take up `limit` bytes at most, the largest first.
    /// Each comes with the number of its paths. Ask again when they have gone: others may share their paths.
    pub fn excess(&self, limit: usize) -> Vec<(WatcherId, usize)> {
        let mut excess = self
            .bytes()
            .saturating_sub(self.leaving)
            .saturating_sub(limit);
        if excess == 0 {
            return Vec::new();
        }
        let mut all: Vec<_> = self
            .watchers
            .iter()
            .map(|(id, it)| (*id, it.share))
            .collect();
        all.sort_unstable_by_key(|(id, share)| (Reverse(share.bytes()), *id));
        let largest = all.into_iter().map_while(|(id, share)| {
            let before = excess;
            excess = excess.saturating_sub(share.bytes());
            (before > 0).then_some((id, share.paths))
        });
        largest.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ChangeKind;
    use crate::watch::{WatchMode, WatcherType};
    use alloc::format;

    /// Returns a table in which each watcher has so many paths of its own.
    fn table(counts: &[usize]) -> WatchTable {
        let mut table = WatchTable::new(1);
        for (watcher, count) in (0..).map(WatcherId).zip(counts) {
            for number in 0..*count {
                let path = format!("/{}/{number:05}", watcher.0);
                table.add(watcher, &path, WatchMode::Data);
            }
        }
        table
    }

    #[test]
    fn only_the_largest_watchers_are_too_many() {
        let table = table(&[10, 1000, 500, 10]);
        let (largest, second) = ((WatcherId(1), 1000), (WatcherId(2), 500));
        assert_eq!(table.excess(table.bytes()), []);
        assert_eq!(table.excess(table.bytes() / 2), [largest]);
        assert_eq!(table.excess(table.bytes() / 10), [largest, second]);
    }

    #[test]
    fn nobody_has_to_go_for_the_watches_of_a_watcher_that_is_leaving() {
        let mut table = table(&[10, 1000]);
        let limit = table.bytes() / 2;
        let mut leaving = table.leave(WatcherId(1)).unwrap();
        while table.forget_some(&mut leaving) {
            assert_eq!(table.excess(limit), []);
        }
        assert_eq!(table.excess(0), [(WatcherId(0), 10)]);
    }

    #[test]
    fn a_path_counts_once_for_all_its_watchers_and_not_after_the_last() {
        let mut table = WatchTable::new(1);
        let path = "/x".repeat(400);
        (0..3).for_each(|id| _ = table.add(WatcherId(id), &path, WatchMode::Data));
        assert_eq!(table.bytes(), path.len() + PATH + 3 * ENTRY);
        table.remove(WatcherId(0), &path, WatcherType::Any);
        table.remove_watcher(WatcherId(1));
        table.trigger(ChangeKind::Created, &path, &mut |_, _, _| {});
        assert_eq!(table.bytes(), 0);
    }
}
