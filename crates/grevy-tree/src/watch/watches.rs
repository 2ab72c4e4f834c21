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
    Many(Vec<Watch>),
}

impl Default for Watches {
    fn default() -> Self {
        Self::Many(Vec::new())
    }
}

impl Watches {
    pub(super) fn as_slice(&self) -> &[Watch] {
        match self {
            Self::One(watch) => slice::from_ref(watch),
            Self::Many(watches) => watches,
        }
    }

    pub(super) fn as_mut_slice(&mut self) -> &mut [Watch] {
        match self {
            Self::One(watch) => slice::from_mut(watch),
            Self::Many(watches) => watches,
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
            (Ok(at), 0, Self::Many(watches)) if watches.len() > 1 => {
                watches.remove(at);
            }
            (Ok(_), 0, _) => *self = Self::Many(Vec::new()),
            (Ok(at), _, _) => {
                if let Some(old) = self.as_mut_slice().get_mut(at) {
                    *old = watch;
                }
            }
            (Err(_), _, Self::Many(watches)) if watches.is_empty() => *self = Self::One(watch),
            (Err(at), _, Self::Many(watches)) => watches.insert(at, watch),
            (Err(at), _, Self::One(other)) => {
                let mut both = Vec::from([*other]);
                both.insert(at, watch);
                *self = Self::Many(both);
            }
        }
    }

    /// Removes entries without modes.
    pub(super) fn drop_empty(&mut self) {
        match self {
            Self::One(watch) if watch.modes == 0 => *self = Self::Many(Vec::new()),
            Self::One(_) => {}
            Self::Many(watches) => watches.retain(|watch| watch.modes != 0),
        }
    }
}
