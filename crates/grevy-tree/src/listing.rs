//! Lists very many children in slices, while transactions are applied between these.
//!
//! The children of a znode fall into *parts* by their places. The tree counts the changes of each part, and a
//! [`Listing`] copies a part again if its count has moved. The result is the list at the time of the last slice.

use crate::znode::Znode;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

/// Number of children in a part. Small in tests, so that they have many parts.
const PART: usize = if cfg!(test) { 4 } else { 1024 };
/// Bytes of names from which on a slice ends.
const SLICE: usize = if cfg!(test) { 32 } else { 256 << 10 };
/// Most rounds through all parts. Children may change faster than they are copied.
const ROUNDS: u8 = 3;

/// The number of changes in each part. All parents share the counts, so another parent's change only costs a needless copy.
/// First parts are not counted, because most parents have no other.
#[derive(Default)]
pub(crate) struct PartChanges {
    counts: Vec<u64>,
    /// Tells these counts from those of another tree.
    identity: Arc<()>,
}

impl PartChanges {
    /// Notes that a child has come to a place, or has left it.
    #[inline]
    pub(crate) fn note(&mut self, place: usize) {
        let part = place / PART;
        if part == 0 {
            return;
        }
        if part >= self.counts.len() {
            self.counts.resize(part + 1, 0);
        }
        self.counts[part] += 1;
    }

    /// The count of a part; `None` for the first one.
    fn of(&self, part: usize) -> Option<u64> {
        self.counts.get(part).copied().filter(|_| part > 0)
    }
}

/// The names of a znode's children, as far as they are copied.
#[derive(Debug, Default)]
pub struct Listing {
    /// The tree and the number of the znode that the copies are from.
    source: Option<(Arc<()>, u32)>,
    parts: Vec<Part>,
    /// The part at which this round goes on.
    next: usize,
    /// Bytes that this round has copied.
    copied: usize,
    rounds: u8,
}

#[derive(Debug, Default)]
struct Part {
    /// The part's count of changes at the time of the copy; `None` if no count vouches for the names.
    count: Option<u64>,
    names: Vec<u8>,
}

impl Listing {
    /// Copies a slice of the names. Returns whether a further slice would shorten [`Listing::finish`].
    pub fn advance(&mut self, parent: &Znode<'_>) -> bool {
        self.follow(parent);
        let end = self.copied + SLICE;
        // The first part is left to the end.
        for part in self.next.max(1)..self.parts.len() {
            if self.copied >= end {
                self.next = part;
                return true;
            }
            self.copied += self.renew(part, parent);
        }
        self.next = 0;
        self.rounds = self.rounds.saturating_add(1);
        core::mem::take(&mut self.copied) > SLICE && self.rounds < ROUNDS
    }

    /// Returns the present names in pieces, as [`Znode::encode_children`] has them behind their number.
    pub fn finish(mut self, parent: &Znode<'_>) -> impl Iterator<Item = Vec<u8>> + use<> {
        self.follow(parent);
        for part in 0..self.parts.len() {
            self.renew(part, parent);
        }
        self.parts.into_iter().map(|part| part.names)
    }

    /// Whether the copies are from this znode.
    pub fn is_of(&self, parent: &Znode<'_>) -> bool {
        let identity = &parent.part_changes().identity;
        let is_same =
            |(tree, number): &_| Arc::ptr_eq(tree, identity) && *number == parent.number();
        self.source.as_ref().is_some_and(is_same)
    }

    /// Takes on the parent's number of parts. Drops the copies if these are from another znode.
    fn follow(&mut self, parent: &Znode<'_>) {
        if !self.is_of(parent) {
            self.source = Some((parent.part_changes().identity.clone(), parent.number()));
            self.parts.clear();
        }
        let parts = parent.child_count().div_ceil(PART);
        self.parts.resize_with(parts, Part::default);
    }

    /// Copies a part, unless its copy is still right. Returns the number of copied bytes.
    fn renew(&mut self, part: usize, parent: &Znode<'_>) -> usize {
        let count = parent.part_changes().of(part);
        if count.is_some() && count == self.parts[part].count {
            return 0;
        }
        let names = parent.encoded_names(places(part, parent.child_count()));
        self.parts[part] = Part { count, names };
        self.parts[part].names.len()
    }
}

fn places(part: usize, children: usize) -> Range<usize> {
    part * PART..children.min((part + 1) * PART)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::{Tree, TreeConfig};
    use alloc::format;
    use alloc::vec;
    use grevy_proto::txn::{CreateKind, CreateTxn, DeleteTxn, Txn, TxnHeader};
    use grevy_proto::{Acl, SessionId, Xid, Zxid};
    use proptest::prelude::*;

    /// Creates the znode if it is missing, and deletes it otherwise.
    fn toggle(tree: &mut Tree, path: &str) {
        let txn = match tree.get(path) {
            Some(_) => Txn::Delete(DeleteTxn {
                path: path.into(),
                container: false,
            }),
            None => Txn::Create(CreateTxn {
                path: path.into(),
                data: None,
                acl: vec![Acl::OPEN],
                kind: CreateKind::Plain { ephemeral: false },
                parent_cversion: -1,
            }),
        };
        let header = TxnHeader {
            session: SessionId(1),
            cxid: Xid(1),
            zxid: Zxid(tree.last_zxid().0 + 1),
            time: 0,
            op: txn.op().wire(),
        };
        tree.apply(&header, &txn, &mut |_| {});
    }

    /// Toggles the children of `/a` with these numbers.
    fn toggle_all(tree: &mut Tree, numbers: Range<usize>) {
        numbers.for_each(|number| toggle(tree, &format!("/a/{number:04}")));
    }

    fn tree_with(numbers: Range<usize>) -> Tree {
        let mut tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: false,
        });
        toggle(&mut tree, "/a");
        toggle(&mut tree, "/b");
        toggle_all(&mut tree, numbers);
        tree
    }

    fn copied_from(tree: &Tree) -> Listing {
        let mut listing = Listing::default();
        while listing.advance(&tree.get("/a").unwrap()) {}
        listing
    }

    fn assert_is_present_list(listing: Listing, tree: &Tree) {
        let (parent, mut expected) = (tree.get("/a").unwrap(), vec![]);
        parent.encode_children(&mut expected);
        let names: Vec<u8> = listing.finish(&parent).flatten().collect();
        assert_eq!(names, expected[4..]);
    }

    proptest! {
        #[test]
        fn changes_between_slices_are_in_the_list(
            children in 0..40usize,
            steps in prop::collection::vec((0..4u8, 0..40usize), 0..200),
        ) {
            let (mut tree, mut listing) = (tree_with(0..children), Listing::default());
            for (step, number) in steps {
                match step {
                    0 => _ = listing.advance(&tree.get("/a").unwrap()),
                    1 => toggle(&mut tree, &format!("/b/{number}")),
                    _ => toggle_all(&mut tree, number..number + 1),
                }
            }
            assert_is_present_list(listing, &tree);
        }
    }

    #[test]
    fn the_end_copies_only_the_first_part_and_changed_ones() {
        let mut tree = tree_with(0..100);
        let mut listing = copied_from(&tree);
        toggle_all(&mut tree, 41..42);
        let parent = tree.get("/a").unwrap();
        let copied = (0..25).filter(|part| listing.renew(*part, &parent) > 0);
        assert_eq!(copied.collect::<Vec<_>>(), [0, 10, 24]);
    }

    #[test]
    fn slices_end_although_all_children_keep_changing() {
        let (mut tree, mut listing) = (tree_with(0..100), Listing::default());
        let mut slices = 1;
        while listing.advance(&tree.get("/a").unwrap()) {
            (0..2).for_each(|_| toggle_all(&mut tree, 0..100));
            slices += 1;
        }
        assert_eq!(slices, 24 * ROUNDS);
        assert_is_present_list(listing, &tree);
    }

    #[test]
    fn copies_from_a_deleted_parent_or_another_tree_are_dropped() {
        let mut tree = tree_with(0..100);
        assert_is_present_list(copied_from(&tree), &tree_with(100..200));
        let listing = copied_from(&tree);
        toggle_all(&mut tree, 0..100);
        (0..2).for_each(|_| toggle(&mut tree, "/a"));
        toggle_all(&mut tree, 100..200);
        assert_is_present_list(listing, &tree);
    }
}
