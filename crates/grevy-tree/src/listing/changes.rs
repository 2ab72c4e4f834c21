//! Counts the changes among children, so that a copy of some children can be checked without looking at these.

use crate::arena::NO_PARENT;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Number of children in a part of a list of names. Small in tests, so that they have many parts.
const NAMES: usize = if cfg!(test) { 4 } else { 1024 };
/// Number of children in a part of a list with details. These change more often, and take longer to copy.
const DETAILS: usize = if cfg!(test) { 2 } else { 64 };
/// Number of counts for first parts. Most parents have no other part.
const FIRST: usize = if cfg!(test) { 64 } else { 4096 };

/// The number of changes in each part of each znode's children.
#[derive(Default)]
pub(crate) struct PartChanges {
    pub(super) names: Counts<NAMES>,
    pub(super) details: Counts<DETAILS>,
    /// Tells these counts from those of another tree.
    pub(super) identity: Arc<()>,
}

impl PartChanges {
    /// Notes that a child has come to a place, or has left it.
    #[inline]
    pub(crate) fn note_move(&mut self, parent: u32, place: usize) {
        self.names.note(parent, place);
        self.details.note(parent, place);
    }

    /// Notes that the child at a place gets other data, metadata or permissions.
    #[inline]
    pub(crate) fn note_change(&mut self, parent: u32, place: usize) {
        if parent != NO_PARENT {
            self.details.note(parent, place);
        }
    }

    /// Returns the number of children in a part.
    pub(super) const fn part_len(has_details: bool) -> usize {
        if has_details { DETAILS } else { NAMES }
    }
}

/// Counts for parts of `LEN` children. Parents share counts, so another parent's change only costs a needless copy.
#[derive(Default)]
pub(super) struct Counts<const LEN: usize> {
    /// Counts of first parts, by the parent's number.
    first: Vec<u32>,
    /// Counts of all other parts, by their own number.
    further: Vec<u32>,
}

impl<const LEN: usize> Counts<LEN> {
    #[inline]
    fn note(&mut self, parent: u32, place: usize) {
        let (counts, at) = match place / LEN {
            0 => (&mut self.first, parent as usize % FIRST),
            part => (&mut self.further, part),
        };
        if at >= counts.len() {
            counts.resize(at + 1, 0);
        }
        counts[at] = counts[at].wrapping_add(1);
    }

    pub(super) fn of(&self, parent: u32, part: usize) -> u32 {
        let count = match part {
            0 => self.first.get(parent as usize % FIRST),
            part => self.further.get(part),
        };
        count.copied().unwrap_or(0)
    }
}
