//! The watches on one path.

use super::crowd::Crowd;
use super::{ALL, Modes, WatcherId};
use crate::shrink::shrink;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::slice;

/// Number of watchers of one path that are a crowd.
pub(super) const CROWD: usize = 64;

/// One watcher's watches on one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Watch {
    watcher: WatcherId,
    modes: Modes,
}

/// The watches on a path.
#[derive(Debug)]
pub(super) enum Watches {
    /// The usual case, which needs no allocation.
    One(Watch),
    /// Fewer than a [`CROWD`], in ascending order of watchers.
    Few(Vec<Watch>),
    Crowd(Box<Crowd>),
}

impl Default for Watches {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl Watches {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Few(watches) if watches.is_empty())
    }

    /// The modes of a watcher; 0 if it does not watch this path.
    pub(super) fn get(&self, watcher: WatcherId) -> Modes {
        let watches = match self {
            Self::One(watch) => slice::from_ref(watch),
            Self::Few(watches) => watches,
            Self::Crowd(crowd) => return crowd.get(watcher),
        };
        search(watches, watcher).map_or(0, |at| watches[at].modes)
    }

    /// Sets the modes of a watcher; 0 removes it.
    pub(super) fn set(&mut self, watcher: WatcherId, modes: Modes) {
        let watch = Watch { watcher, modes };
        match self {
            Self::One(old) if old.watcher == watcher => *old = watch,
            Self::One(other) => {
                *self = Self::Few(Vec::from([*other]));
                return self.set(watcher, modes);
            }
            Self::Few(watches) if watches.is_empty() => *self = Self::One(watch),
            Self::Few(watches) => match (search(watches, watcher), modes) {
                (Err(_), 0) => {}
                (Err(at), _) => watches.insert(at, watch),
                (Ok(at), 0) => _ = watches.remove(at),
                (Ok(at), _) => watches[at] = watch,
            },
            Self::Crowd(crowd) => crowd.set(watcher, modes),
        }
        self.reshape();
    }

    /// Returns the watchers with a mode in `wanted`, in ascending order.
    pub(super) fn watchers(&self, wanted: Modes) -> Vec<WatcherId> {
        let mut watchers = Vec::new();
        self.append(wanted, &mut watchers);
        watchers
    }

    /// Appends the [watchers](Self::watchers) to `hearers`. Returns the number of entries that were looked at.
    pub(super) fn append(&self, wanted: Modes, hearers: &mut Vec<WatcherId>) -> usize {
        let watches = match self {
            Self::One(watch) => slice::from_ref(watch),
            Self::Few(watches) => watches,
            Self::Crowd(crowd) => return crowd.append(wanted, hearers),
        };
        let found = watches.iter().filter(|watch| watch.modes & wanted != 0);
        hearers.reserve(found.clone().count());
        hearers.extend(found.map(|watch| watch.watcher));
        watches.len()
    }

    /// Removes the modes in `spent` from all watchers. Calls `changed` with the watcher and its modes before and after each step.
    pub(super) fn take(&mut self, spent: Modes, mut changed: impl FnMut(WatcherId, Modes, Modes)) {
        let mut stays = |watch: &mut Watch| {
            if watch.modes & spent != 0 {
                changed(watch.watcher, watch.modes, watch.modes & !spent);
                watch.modes &= !spent;
            }
            watch.modes != 0
        };
        match self {
            Self::One(watch) => _ = stays(watch),
            Self::Few(watches) => watches.retain_mut(stays),
            Self::Crowd(crowd) => crowd.take(spent, changed),
        }
        self.reshape();
    }

    /// Takes the form that suits the number of watchers.
    fn reshape(&mut self) {
        match self {
            Self::One(watch) if watch.modes == 0 => *self = Self::default(),
            Self::Few(watches) if watches.len() >= CROWD => {
                let mut crowd = Box::<Crowd>::default();
                for watch in watches {
                    crowd.set(watch.watcher, watch.modes);
                }
                *self = Self::Crowd(crowd);
            }
            Self::Few(watches) => shrink(watches),
            // All four modes together then have less than half a crowd.
            Self::Crowd(crowd) if crowd.most_with(ALL) < CROWD / 8 => {
                let watch = |watcher| Watch {
                    watcher,
                    modes: self.get(watcher),
                };
                *self = Self::Few(self.watchers(ALL).into_iter().map(watch).collect());
            }
            Self::One(_) | Self::Crowd(_) => {}
        }
    }
}

fn search(watches: &[Watch], watcher: WatcherId) -> Result<usize, usize> {
    watches.binary_search_by_key(&watcher, |watch| watch.watcher)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_last_watcher_keeps_no_room_for_those_who_have_left() {
        let mut watches = Watches::default();
        (0..1000).for_each(|id| watches.set(WatcherId(id), 1));
        (1..1000).for_each(|id| watches.set(WatcherId(id), 0));
        assert!(matches!(watches, Watches::Few(watches) if watches.capacity() < 10));
    }

    proptest! {
        #[test]
        fn each_form_has_the_modes_that_were_set_and_not_taken(
            steps in prop::collection::vec((0..50_usize, 0..100_usize, 0..=ALL, 0..=ALL, 0..=ALL), 0..12),
        ) {
            let (mut watches, mut model) = (Watches::default(), [0; 150]);
            let ids = || (0..150).map(WatcherId);
            for (first, count, modes, wanted, spent) in steps {
                model[first..][..count].fill(modes);
                ids().skip(first).take(count).for_each(|id| watches.set(id, modes));
                let hearers = ids().filter(|id| model[id.0 as usize] & wanted != 0);
                prop_assert!(hearers.eq(watches.watchers(wanted)));
                let expected = model.map(|modes| modes & !spent);
                watches.take(spent, |id, old, new| {
                    assert_eq!(core::mem::replace(&mut model[id.0 as usize], new), old);
                });
                prop_assert_eq!(model, expected);
                prop_assert!(ids().map(|id| watches.get(id)).eq(expected));
                prop_assert_eq!(watches.is_empty(), expected == [0; 150]);
            }
        }
    }
}
