//! The paths that one watcher watches.

use super::pages::PathId;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

/// A set that is never empty. A single path, the usual case, needs no allocation: one event may
/// remove thousands of such sets. Many paths are in a tree, because a hash table moves all of them when it grows.
pub(super) enum PathSet {
    One(PathId),
    /// One bit for each of 32 numbers in a row. The paths of a watcher with very many mostly have such numbers.
    #[expect(clippy::box_collection, reason = "most watchers have one path")]
    Many(Box<BTreeMap<u32, u32>>),
}

/// Returns the row of a path, and its bit there.
fn row_and_bit(id: PathId) -> (u32, u32) {
    (id.0 / u32::BITS, 1 << (id.0 % u32::BITS))
}

impl PathSet {
    pub(super) fn insert(&mut self, id: PathId) {
        match self {
            Self::One(other) if *other == id => {}
            Self::One(other) => {
                *self = Self::Many(Box::new([row_and_bit(*other)].into()));
                self.insert(id);
            }
            Self::Many(rows) => {
                let (row, bit) = row_and_bit(id);
                *rows.entry(row).or_default() |= bit;
            }
        }
    }

    /// Removes a path. Returns whether any path is left; if not, the set must be dropped.
    pub(super) fn remove(&mut self, id: PathId) -> bool {
        match self {
            Self::One(other) => *other != id,
            Self::Many(rows) => {
                let (row, bit) = row_and_bit(id);
                if let Entry::Occupied(mut bits) = rows.entry(row) {
                    *bits.get_mut() &= !bit;
                    if *bits.get() == 0 {
                        bits.remove();
                    }
                }
                !rows.is_empty()
            }
        }
    }

    /// The paths in ascending order of their numbers.
    pub(super) fn into_iter(self) -> Box<dyn Iterator<Item = PathId> + Send> {
        let of_row = |(row, bits): (u32, u32)| {
            let places = (0..u32::BITS).filter(move |at| bits & (1 << at) != 0);
            places.map(move |at| PathId(row * u32::BITS + at))
        };
        match self {
            Self::One(id) => Box::new(core::iter::once(id)),
            Self::Many(rows) => Box::new(rows.into_iter().flat_map(of_row)),
        }
    }
}
