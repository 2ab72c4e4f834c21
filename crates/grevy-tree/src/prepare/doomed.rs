//! Very many znodes that one request is about to delete.
//!
//! Their paths share one buffer, because each pass over separate strings would wait for memory.

use super::pending::View;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use grevy_proto::ErrorCode;

/// Bytes that a deletion takes up in a transaction, beside its path.
const DELETION: usize = 12;
/// Bytes of a path that are compared as one number.
const KEY: usize = size_of::<u64>();
/// Most paths that are sorted without such numbers. Few in tests, so that most sorting uses them.
const FEW: usize = if cfg!(test) { 2 } else { 16 };

/// A list of such znodes.
#[derive(Default)]
pub(super) struct Doomed {
    text: String,
    znodes: Vec<Entry>,
    /// The number of children that these znodes have.
    children: usize,
}

/// A znode, with all that spares a second lookup.
pub(super) struct Entry {
    path: Range<usize>,
    pub digest: u32,
    pub data_len: usize,
    /// Some bytes of the path, while the list is sorted.
    key: u64,
}

impl Doomed {
    pub fn push(&mut self, path: &str, znode: &View<'_>) {
        let start = self.text.len();
        self.text.push_str(path);
        self.znodes.push(Entry {
            path: start..self.text.len(),
            digest: znode.digest(),
            data_len: znode.data_len(),
            key: 0,
        });
        self.children += znode.child_count();
    }

    /// Adds a znode to a list of at most `limit`, whose transaction has `room` bytes left. Returns the room that is left then.
    pub fn add(
        &mut self,
        path: &str,
        znode: &View<'_>,
        room: usize,
        limit: usize,
    ) -> Result<usize, ErrorCode> {
        self.push(path, znode);
        let left = room.checked_sub(path.len() + DELETION);
        left.filter(|_| self.znodes.len() <= limit)
            .ok_or(ErrorCode::NotEmpty)
    }

    /// Whether a list of one znode and some of its descendants has all of these.
    pub fn is_whole(&self) -> bool {
        self.znodes.len() == self.children + 1
    }

    pub fn znodes(&self) -> &[Entry] {
        &self.znodes
    }

    pub fn path(&self, znode: &Entry) -> &str {
        &self.text[znode.path.clone()]
    }

    pub fn paths(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.znodes.iter().map(|znode| self.path(znode))
    }

    /// Sorts by path, so that the order does not depend on which transactions are already applied.
    ///
    /// Compares eight bytes at a time, because calls of the C library would take most of the time.
    pub fn sort(&mut self) {
        let bytes = |znode: &Entry| &self.text.as_bytes()[znode.path.clone()];
        // The parts that are yet to be sorted, each with the number of first bytes that its paths share.
        let mut parts = alloc::vec![(0..self.znodes.len(), 0)];
        while let Some((places, shared)) = parts.pop() {
            let (mut start, part) = (places.start, &mut self.znodes[places]);
            if part.len() <= FEW || part.iter().all(|znode| znode.path.len() <= shared) {
                part.sort_unstable_by_key(bytes);
                continue;
            }
            for znode in &mut *part {
                znode.key = key_of(bytes(znode).get(shared..).unwrap_or_default());
            }
            part.sort_unstable_by_key(|znode| znode.key);
            for equal in part.chunk_by(|a, b| a.key == b.key) {
                if equal.len() > 1 {
                    parts.push((start..start + equal.len(), shared + KEY));
                }
                start += equal.len();
            }
        }
    }
}

/// Returns the first bytes as a number, filled up with zeros.
fn key_of(bytes: &[u8]) -> u64 {
    let byte = |at| u64::from(bytes.get(at).copied().unwrap_or(0));
    match bytes.first_chunk() {
        Some(first) => u64::from_be_bytes(*first),
        None => (0..KEY).fold(0, |key, at| key << 8 | byte(at)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::tests::tree_with;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn paths_get_the_order_of_plain_comparisons(
            mut paths in prop::collection::vec("(/a|/bbbbbbb|ä|\0){0,6}", 0..200),
        ) {
            let (tree, mut doomed) = (tree_with(0..0), Doomed::default());
            let znode = View::Applied(tree.get("/").unwrap());
            paths.iter().for_each(|path| doomed.push(path, &znode));
            doomed.sort();
            paths.sort_unstable();
            prop_assert_eq!(doomed.paths().collect::<Vec<_>>(), paths);
        }
    }
}
