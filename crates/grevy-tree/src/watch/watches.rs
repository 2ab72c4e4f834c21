//! The watches on one path.

use super::{Modes, WatcherId};
use alloc::vec::Vec;
use core::slice;

/// One watcher's watches on one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Watch {
    pub(super) watcher: WatcherId,
    pub(super) modes: Modes,
}

/// The watches on a path, in ascending order of watchers. A single watcher, the usual case, needs
/// no allocation.
#[derive(Debug)]
pub(super) enum Watches {
    One(Watch),
    Many {
        watches: Vec<Watch>,
        /// The number of entries without modes. They stay until they are half of all. Removing each at once would move
        /// all others, and many watchers leave together.
        empty: u32,
        /// All modes that the entries have had since [`Watches::drop_empty`].
        seen: Modes,
    },
}

impl Default for Watches {
    fn default() -> Self {
        Self::Many {
            watches: Vec::new(),
            empty: 0,
            seen: 0,
        }
    }
}

impl Watches {
    pub(super) fn as_slice(&self) -> &[Watch] {
        match self {
            Self::One(watch) => slice::from_ref(watch),
            Self::Many { watches, .. } => watches,
        }
    }

    /// Whether an entry may have one of these modes. Only a no is certain.
    pub(super) fn may_have(&self, modes: Modes) -> bool {
        match self {
            Self::One(watch) => watch.modes & modes != 0,
            Self::Many { seen, .. } => seen & modes != 0,
        }
    }

    /// Returns the entries, to take modes away.
    pub(super) fn as_mut_slice(&mut self) -> &mut [Watch] {
        match self {
            Self::One(watch) => slice::from_mut(watch),
            Self::Many { watches, .. } => watches,
        }
    }

    /// The modes of a watcher; 0 if it does not watch this path.
    pub(super) fn get(&self, watcher: WatcherId) -> Modes {
        let watches = self.as_slice();
        watches
            .binary_search_by_key(&watcher, |watch| watch.watcher)
            .map_or(0, |at| watches[at].modes)
    }

    /// Sets the modes of a watcher; 0 removes it.
    pub(super) fn set(&mut self, watcher: WatcherId, modes: Modes) {
        let slice = self.as_slice();
        let found = slice.binary_search_by_key(&watcher, |watch| watch.watcher);
        let watch = Watch { watcher, modes };
        match (found, modes, &mut *self) {
            (Err(_), 0, _) => {}
            (Ok(_), 0, Self::One(_)) => *self = Self::default(),
            (Ok(_), _, Self::One(old)) => *old = watch,
            (
                Ok(at),
                _,
                Self::Many {
                    watches,
                    empty,
                    seen,
                },
            ) => {
                *seen |= modes;
                let old = core::mem::replace(&mut watches[at], watch);
                *empty = *empty + u32::from(modes == 0) - u32::from(old.modes == 0);
                if *empty as usize * 2 >= watches.len() {
                    self.drop_empty();
                }
            }
            (Err(_), _, Self::Many { watches, .. }) if watches.is_empty() => {
                *self = Self::One(watch)
            }
            (Err(at), _, Self::Many { watches, seen, .. }) => {
                *seen |= modes;
                watches.insert(at, watch);
            }
            (Err(at), _, Self::One(other)) => {
                let (mut watches, seen) = (Vec::from([*other]), other.modes | modes);
                watches.insert(at, watch);
                *self = Self::Many {
                    watches,
                    empty: 0,
                    seen,
                };
            }
        }
    }

    /// Removes entries without modes.
    pub(super) fn drop_empty(&mut self) {
        match self {
            Self::One(watch) if watch.modes == 0 => *self = Self::default(),
            Self::One(_) => {}
            Self::Many {
                watches,
                empty,
                seen,
            } => {
                watches.retain(|watch| watch.modes != 0);
                *empty = 0;
                *seen = watches.iter().fold(0, |all, watch| all | watch.modes);
                if watches.len() < watches.capacity() / 4 {
                    watches.shrink_to(watches.len() * 2);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_watcher_keeps_no_room_for_those_who_have_left() {
        let mut watches = Watches::default();
        (0..1000).for_each(|id| watches.set(WatcherId(id), 1));
        (1..1000).for_each(|id| watches.set(WatcherId(id), 0));
        assert!(matches!(watches, Watches::Many { watches, .. } if watches.capacity() < 10));
    }

    #[test]
    fn leaving_watchers_are_removed_in_few_rounds_and_none_is_left() {
        let mut watches = Watches::default();
        (0..1000).for_each(|id| watches.set(WatcherId(id), 1));
        let mut lengths = Vec::new();
        for id in 0..1000 {
            assert_eq!(watches.get(WatcherId(id)), 1);
            watches.set(WatcherId(id), 0);
            assert_eq!(watches.get(WatcherId(id)), 0);
            lengths.push(watches.as_slice().len());
        }
        lengths.dedup();
        assert_eq!(lengths, [1000, 500, 250, 125, 62, 31, 15, 7, 3, 1, 0]);
    }
}
