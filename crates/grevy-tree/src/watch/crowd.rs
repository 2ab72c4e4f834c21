//! The watches on a path with many watchers. Each mode has a set of its own, so a change looks only at those who hear of it.

use super::merge::merge;
use super::watcher_set::WatcherSet;
use super::{CHILD, DATA, Modes, PERSISTENT, RECURSIVE, WatcherId};
use alloc::vec::Vec;

const MODES: [Modes; 4] = [DATA, CHILD, PERSISTENT, RECURSIVE];

/// The watches.
#[derive(Debug, Default)]
pub(super) struct Crowd {
    /// The watchers of each of the [`MODES`].
    sets: [WatcherSet; MODES.len()],
    /// Whether a change is expected to trigger the watches on the children.
    pub(super) is_claimed: bool,
}

impl Crowd {
    /// The number of watchers that have the most common one of these modes.
    pub(super) fn most_with(&self, modes: Modes) -> usize {
        self.sets(modes).map(WatcherSet::len).max().unwrap_or(0)
    }

    pub(super) fn get(&self, watcher: WatcherId) -> Modes {
        let sets = self.sets.iter().zip(MODES);
        sets.filter(|(set, _)| set.contains(watcher))
            .map(|(_, mode)| mode)
            .sum()
    }

    pub(super) fn set(&mut self, watcher: WatcherId, modes: Modes) {
        for (set, mode) in self.sets.iter_mut().zip(MODES) {
            match modes & mode {
                0 => set.remove(watcher),
                _ => set.insert(watcher),
            }
        }
    }

    /// See [`Watches::append`](super::watches::Watches::append).
    pub(super) fn append(&self, wanted: Modes, hearers: &mut Vec<WatcherId>) -> usize {
        let (start, count) = (hearers.len(), self.sets(wanted).map(WatcherSet::len).sum());
        hearers.reserve(count);
        for chunk in self.sets(wanted).flat_map(WatcherSet::chunks) {
            hearers.extend_from_slice(chunk);
        }
        if count > self.most_with(wanted) {
            let merged = merge(&hearers[start..]);
            hearers.truncate(start);
            hearers.extend(merged);
        }
        count
    }

    /// See [`Watches::take`](super::watches::Watches::take).
    pub(super) fn take(&mut self, spent: Modes, mut changed: impl FnMut(WatcherId, Modes, Modes)) {
        self.is_claimed &= spent & CHILD == 0;
        for (number, mode) in MODES.into_iter().enumerate() {
            if mode & spent == 0 {
                continue;
            }
            for &watcher in core::mem::take(&mut self.sets[number]).chunks().flatten() {
                let left = self.get(watcher);
                changed(watcher, left | mode, left);
            }
        }
    }

    fn sets(&self, modes: Modes) -> impl Iterator<Item = &WatcherSet> {
        let sets = self.sets.iter().zip(MODES);
        sets.filter_map(move |(set, mode)| (mode & modes != 0).then_some(set))
    }
}
