//! An ordered set of watchers, in chunks. A change moves at most one chunk's watchers, however many there are.
//!
//! Each event copies all its watchers, which a `BTreeSet` could only do one by one.

use super::WatcherId;
use crate::shrink::shrink;
use alloc::vec::Vec;

/// Most watchers in a chunk.
const CHUNK: usize = 256;
/// Watchers in a line of the processor's cache.
const ROW: usize = 16;

#[derive(Debug, Default)]
pub(super) struct WatcherSet {
    /// No chunk is empty.
    chunks: Vec<Chunk>,
    len: usize,
}

#[derive(Debug)]
struct Chunk {
    /// Lower watchers belong to earlier chunks, or to the first one. A search reads only one chunk's watchers.
    from: WatcherId,
    watchers: Vec<WatcherId>,
}

impl WatcherSet {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The watchers, in ascending order.
    pub(super) fn chunks(&self) -> impl Iterator<Item = &[WatcherId]> {
        self.chunks.iter().map(|chunk| chunk.watchers.as_slice())
    }

    pub(super) fn contains(&self, watcher: WatcherId) -> bool {
        self.search(watcher).1.is_ok()
    }

    pub(super) fn insert(&mut self, watcher: WatcherId) {
        let (number, Err(at)) = self.search(watcher) else {
            return;
        };
        match self.chunks.get_mut(number).map(|chunk| &mut chunk.watchers) {
            None => {
                let (from, watchers) = (WatcherId(0), Vec::from([watcher]));
                self.chunks = Vec::from([Chunk { from, watchers }]);
            }
            Some(full) if full.len() == CHUNK => {
                let watchers = full.split_off(CHUNK / 2);
                let from = watchers[0];
                self.chunks.insert(number + 1, Chunk { from, watchers });
                return self.insert(watcher);
            }
            Some(watchers) => watchers.insert(at, watcher),
        }
        self.len += 1;
    }

    pub(super) fn remove(&mut self, watcher: WatcherId) {
        let (number, Ok(at)) = self.search(watcher) else {
            return;
        };
        self.len -= 1;
        let watchers = &mut self.chunks[number].watchers;
        watchers.remove(at);
        shrink(watchers);
        if watchers.is_empty() {
            self.chunks.remove(number);
            shrink(&mut self.chunks);
        }
    }

    /// Returns the number of the watcher's chunk, and the result of a binary search there.
    fn search(&self, watcher: WatcherId) -> (usize, Result<usize, usize>) {
        let Some((_, later)) = self.chunks.split_first() else {
            return (0, Err(0));
        };
        let number = later.partition_point(|chunk| chunk.from <= watcher);
        (number, self.chunks[number].search(watcher))
    }
}

impl Chunk {
    /// Searches like `binary_search`, which would wait for memory in each step. The processor loads the starts of all rows together.
    fn search(&self, watcher: WatcherId) -> Result<usize, usize> {
        let later_rows = self.watchers.chunks(ROW).skip(1);
        let start = ROW * later_rows.filter(|row| row[0] <= watcher).count();
        let row = &self.watchers[start..self.watchers.len().min(start + ROW)];
        let found = row.binary_search(&watcher);
        found.map(|at| start + at).map_err(|at| start + at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn any_changes_leave_the_right_watchers_in_short_chunks(
            changes in prop::collection::vec((any::<bool>(), 0..900_u32, 0..600_u32, 1..3_usize), 0..9),
        ) {
            let (mut set, mut model) = (WatcherSet::default(), BTreeSet::new());
            for (adds, first, count, step) in changes {
                for watcher in (first..first + count).step_by(step).map(WatcherId) {
                    prop_assert_eq!(set.contains(watcher), model.contains(&watcher));
                    if adds {
                        set.insert(watcher);
                        model.insert(watcher);
                    } else {
                        set.remove(watcher);
                        model.remove(&watcher);
                    }
                }
                prop_assert!(set.chunks().flatten().eq(&model));
                prop_assert!(set.chunks().all(|chunk| (1..=CHUNK).contains(&chunk.len())));
                prop_assert_eq!(set.len(), model.len());
            }
        }
    }
}
