//! Takes the slices of a snapshot from the tree, and decides when the snapshot must hurry.

use crate::tree_lock::TreeLock;
use grevy_storage::pace::PIECE;
use grevy_tree::SnapshotBacklog;
use std::time::Instant;

/// Znodes in a slice, which is serialised while writes wait for the tree.
const SLICE: usize = 256;
/// Pause after a slice, as a multiple of the time that the slice took.
const REST: u32 = 4;
/// Pause after a slice of an urgent snapshot.
const URGENT_REST: u32 = 1;
/// Bytes of changed znodes in memory that make a snapshot urgent until they are written.
const LONG_BACKLOG: usize = 4 << 20;

/// The slices of one snapshot.
#[derive(Default)]
pub(super) struct Slices {
    /// Whether another server waits for the snapshot.
    pub is_awaited: bool,
    /// Slices that were taken from the tree already.
    backlog: SnapshotBacklog,
    /// Whether the last slice was part of a long backlog.
    is_behind: bool,
}

impl Slices {
    /// Whether the snapshot should leave out its rests now.
    pub fn is_urgent(&self) -> bool {
        self.is_awaited || self.is_behind
    }

    /// Appends a slice to `bytes`, and pauses if that needed the tree. Returns whether more will come;
    /// `None` if somebody else has given the snapshot up.
    pub fn append_next(&mut self, tree: &TreeLock, bytes: &mut Vec<u8>) -> Option<bool> {
        if self.backlog.write_slice(bytes) {
            let is_given_up = tree.try_glance().is_some_and(|it| !it.is_taking_snapshot());
            return (!is_given_up).then_some(true);
        }
        let rest = if self.is_urgent() { URGENT_REST } else { REST };
        self.is_behind = false;
        if then_rest(tree.read(), rest, |tree| tree.snapshot_znodes(SLICE, bytes)) {
            return Some(true);
        }
        then_rest(tree.write(), rest, |tree| {
            self.backlog = tree.take_changed_for_snapshot();
            self.is_behind = self.backlog.bytes() >= LONG_BACKLOG;
            tree.is_taking_snapshot()
                .then(|| !self.backlog.is_empty() || tree.snapshot_slice(SLICE, bytes))
        })
    }
}

/// Cuts slices into equal pieces for the disk, none of which has twice the usual size. A single value may have many megabytes.
pub(super) fn pieces(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let count = (bytes.len() / PIECE).max(1);
    bytes.chunks(bytes.len().div_ceil(count).max(1))
}

/// Does some work under a lock, unlocks, and pauses for `rest` times as long as the work took.
fn then_rest<G, R>(mut guard: G, rest: u32, work: impl FnOnce(&mut G) -> R) -> R {
    let start = Instant::now();
    let result = work(&mut guard);
    let took = start.elapsed();
    drop(guard);
    std::thread::sleep(took * rest);
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::Zxid;
    use grevy_tree::{Tree, TreeConfig};

    /// Returns whether a snapshot is urgent after each slice, if a value of `len` bytes is replaced before its turn.
    fn urgencies(len: usize, mut slices: Slices) -> Vec<bool> {
        let mut tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: false,
        });
        tree.set_config(&vec![7; len], Zxid(1), 0);
        tree.start_snapshot();
        let (mut bytes, mut found) = (Vec::new(), Vec::new());
        assert!(tree.snapshot_slice(1, &mut bytes));
        tree.set_config(b"", Zxid(2), 0);
        let tree = TreeLock::new(tree);
        loop {
            let more = slices.append_next(&tree, &mut bytes).unwrap();
            found.push(slices.is_urgent());
            if !more {
                assert!(bytes.len() > len);
                found.dedup();
                return found;
            }
        }
    }

    #[test]
    fn a_snapshot_is_urgent_only_until_its_long_backlog_is_written() {
        let of = |len| urgencies(len, Slices::default());
        assert_eq!(of(LONG_BACKLOG), [true, false]);
        assert_eq!(of(LONG_BACKLOG / 2), [false]);
    }

    #[test]
    fn an_awaited_snapshot_stays_urgent() {
        let awaited = Slices {
            is_awaited: true,
            ..Slices::default()
        };
        assert_eq!(urgencies(LONG_BACKLOG, awaited), [true]);
    }

    #[test]
    fn long_values_are_cut_into_pieces_and_others_are_not() {
        let lens = |len| pieces(&vec![0; len]).map(<[u8]>::len).collect::<Vec<_>>();
        assert!(lens(0).is_empty());
        assert_eq!(lens(2 * PIECE - 1), [2 * PIECE - 1]);
        assert_eq!(lens(4 * PIECE + 400), [PIECE + 100; 4]);
    }
}
