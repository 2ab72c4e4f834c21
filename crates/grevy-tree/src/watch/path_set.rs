//! The paths that one watcher watches.

use super::path::PathId;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;

/// A set that is never empty. A single path, the usual case, needs no allocation: one event may
/// remove thousands of such sets. Many paths are in a tree, because a hash table moves all of them when it grows.
pub(super) enum PathSet {
    One(PathId),
    #[expect(clippy::box_collection, reason = "most watchers have one path")]
    Many(Box<BTreeSet<PathId>>),
}

impl PathSet {
    pub(super) fn insert(&mut self, id: PathId) {
        match self {
            Self::One(other) if *other == id => {}
            Self::One(other) => *self = Self::Many(Box::new([*other, id].into())),
            Self::Many(ids) => {
                ids.insert(id);
            }
        }
    }

    /// Removes a path. Returns whether any path is left; if not, the set must be dropped.
    pub(super) fn remove(&mut self, id: PathId) -> bool {
        match self {
            Self::One(other) => *other != id,
            Self::Many(ids) => {
                ids.remove(&id);
                !ids.is_empty()
            }
        }
    }

    /// The paths in ascending order of their numbers.
    pub(super) fn into_iter(self) -> Box<dyn ExactSizeIterator<Item = PathId> + Send> {
        match self {
            Self::One(id) => Box::new(core::iter::once(id)),
            Self::Many(ids) => Box::new(ids.into_iter()),
        }
    }
}
