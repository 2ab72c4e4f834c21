//! The old states of znodes that have changed before a snapshot reached them.

use super::FULL;
use super::lineage::Lineage;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The next slices of a snapshot, which can be written without the tree.
#[derive(Default)]
pub struct SnapshotBacklog {
    /// Oldest first.
    parts: VecDeque<Saved>,
    copied: usize,
    shared: usize,
}

enum Saved {
    Slice(Vec<u8>),
    Lineage(Lineage),
}

impl SnapshotBacklog {
    /// Whether all slices are written.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// The bytes that the slices keep in memory, including long data that the tree may still have.
    pub fn bytes(&self) -> usize {
        self.copied + self.shared
    }

    /// Appends the next slice to `out`. Returns whether there was one.
    pub fn write_slice(&mut self, out: &mut Vec<u8>) -> bool {
        if let Some(slice) = self.take_slice() {
            out.extend_from_slice(&slice);
            return true;
        }
        let Some(Saved::Lineage(lineage)) = self.parts.front_mut() else {
            return false;
        };
        if !lineage.write(out.len() + FULL, out) {
            self.copied -= lineage.copied();
            self.shared -= lineage.shared();
            self.parts.pop_front();
        }
        true
    }

    /// Like [`SnapshotBacklog::bytes`], without long data.
    pub(super) fn copied(&self) -> usize {
        self.copied
    }

    /// Adds the encoded znodes in `buffer`, and empties the buffer.
    pub(super) fn add_slice(&mut self, buffer: &mut Vec<u8>) {
        if !buffer.is_empty() {
            self.copied += buffer.len();
            // A copy has no spare room.
            self.parts.push_back(Saved::Slice(buffer.clone()));
            buffer.clear();
        }
    }

    pub(super) fn add_lineage(&mut self, lineage: Lineage) {
        self.copied += lineage.copied();
        self.shared += lineage.shared();
        self.parts.push_back(Saved::Lineage(lineage));
    }

    /// Takes the first part, if that is encoded already.
    pub(super) fn take_slice(&mut self) -> Option<Vec<u8>> {
        let Saved::Slice(slice) = self.parts.front_mut()? else {
            return None;
        };
        let slice = core::mem::take(slice);
        self.parts.pop_front();
        self.copied -= slice.len();
        Some(slice)
    }
}
