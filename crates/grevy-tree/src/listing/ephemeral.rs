//! Lists the paths of a session's ephemeral znodes in slices.
//!
//! The znodes fall into parts by their numbers. A part is copied again if an ephemeral znode with such a number has come or gone.

use super::{LOOK, ListPiece, ListSlice};
use crate::tree::Tree;
use crate::znode::PathMaker;
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use grevy_proto::{Encode as _, SessionId};

/// Work from which on a part ends, in bytes. Small in tests, so that they have many parts.
const PART: usize = if cfg!(test) { 64 } else { 16 << 10 };

/// A list of a session's ephemeral znodes, as far as it is copied.
#[derive(Debug)]
pub struct EphemeralListing {
    session: SessionId,
    prefix: Box<str>,
    /// The tree that the copies are from.
    source: Option<Arc<()>>,
    /// The parts that this round has passed, in ascending order.
    passed: Vec<Part>,
    /// The other parts, in descending order. All parts together cover all numbers.
    ahead: Vec<Part>,
}

#[derive(Debug, Default)]
struct Part {
    numbers: Range<u32>,
    /// The count of changes for these numbers at the time of the copy; `None` without a copy.
    count: Option<u32>,
    paths: usize,
    bytes: Vec<u8>,
}

impl EphemeralListing {
    /// Begins a list of the paths that begin with `prefix`, by plain comparison of text.
    pub fn new(session: SessionId, prefix: &str) -> Self {
        Self {
            session,
            prefix: prefix.into(),
            source: None,
            passed: Vec::new(),
            ahead: Vec::new(),
        }
    }

    /// Whether this is the list for these arguments of [`EphemeralListing::new`].
    pub fn is_for(&self, session: SessionId, prefix: &str) -> bool {
        self.session == session && *self.prefix == *prefix
    }

    /// Copies parts that are missing or outdated, for about `most` bytes of work. After the end of a round, the next one begins.
    pub fn advance(&mut self, tree: &Tree, most: usize) -> ListSlice {
        self.follow(tree);
        if self.ahead.is_empty() {
            self.begin_round();
        }
        let mut work = 0;
        while work < most
            && let Some(mut part) = self.ahead.pop()
        {
            if part.count != Some(tree.arena.changes.of_ephemerals(&part.numbers)) {
                part = self.copy(part.numbers, tree, &mut work);
            }
            self.passed.push(part);
        }
        let ends_round = self.ahead.is_empty();
        ListSlice { work, ends_round }
    }

    /// Returns the number of the present paths, and their encoding in pieces.
    pub fn finish(mut self, tree: &Tree) -> (usize, Vec<ListPiece>) {
        self.begin_round();
        self.advance(tree, usize::MAX);
        let paths = self.passed.iter().map(|part| part.paths).sum();
        let parts = self.passed.into_iter().filter(|part| part.paths > 0);
        (paths, parts.map(|it| ListPiece::Copied(it.bytes)).collect())
    }

    fn begin_round(&mut self) {
        self.ahead.extend(self.passed.drain(..).rev());
    }

    /// Drops the copies if these are from another tree.
    fn follow(&mut self, tree: &Tree) {
        if !tree.arena.changes.adopt(&mut self.source) {
            (self.passed, self.ahead) = (Vec::new(), alloc::vec![Part::of(0..u32::MAX)]);
        }
    }

    /// Copies the paths of the first znodes with these numbers. Leaves the other numbers to a part of their own.
    fn copy(&mut self, numbers: Range<u32>, tree: &Tree, work: &mut usize) -> Part {
        let (mut part, mut paths, end) = (Part::of(numbers), PathMaker::default(), *work + PART);
        for znode in tree.ephemeral_znodes(self.session, part.numbers.start) {
            let number = znode.number();
            if number >= part.numbers.end {
                break;
            }
            if *work >= end {
                self.ahead.push(Part::of(number..part.numbers.end));
                part.numbers.end = number;
                break;
            }
            let path = paths.path_of(&znode);
            *work += LOOK + path.len();
            // glibc takes longer to compare with an empty text than this loop takes for all else.
            if self.prefix.is_empty() || path.starts_with(self.prefix.as_bytes()) {
                Some(path).encode(&mut part.bytes);
                part.paths += 1;
            }
        }
        part.bytes.shrink_to_fit();
        part.count = Some(tree.arena.changes.of_ephemerals(&part.numbers));
        part
    }
}

impl Part {
    fn of(numbers: Range<u32>) -> Self {
        Self {
            numbers,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::tests::{toggle, tree_with};
    use alloc::format;
    use alloc::string::String;
    use grevy_proto::Decode as _;
    use proptest::prelude::*;

    const OWNER: SessionId = SessionId(1);

    fn tree_of(ephemerals: usize) -> Tree {
        let mut tree = tree_with(0..0);
        (0..ephemerals).for_each(|number| toggle(&mut tree, &format!("/a/{number}~")));
        tree
    }

    fn paths(listing: EphemeralListing, tree: &Tree) -> Vec<String> {
        let (count, pieces) = listing.finish(tree);
        let mut bytes = (count as i32).to_bytes();
        pieces.iter().for_each(|it| bytes.extend(it.bytes()));
        let paths = Vec::<alloc::borrow::Cow<'_, str>>::from_bytes(&bytes).unwrap();
        paths.into_iter().map(String::from).collect()
    }

    proptest! {
        #[test]
        fn changes_between_slices_are_in_the_list(
            ephemerals in 0..40usize,
            prefix in "(/a/?1?)?",
            steps in prop::collection::vec((0..31u8, 0..40usize), 0..100),
        ) {
            let (mut tree, mut listing) = (tree_of(ephemerals), EphemeralListing::new(OWNER, &prefix));
            for (step, number) in steps {
                match step {
                    0..15 => _ = listing.advance(&tree, 10 * number),
                    15..23 => toggle(&mut tree, &format!("/a/{number}~")),
                    23..27 => toggle(&mut tree, &format!("/b/{number}~")),
                    27..30 => toggle(&mut tree, &format!("/b/{number}")),
                    _ => tree = tree_of(number),
                }
            }
            let expected = tree.ephemerals(OWNER).filter(|path| path.starts_with(&prefix));
            prop_assert_eq!(paths(listing, &tree), expected.collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_round_copies_only_the_parts_near_a_deleted_znode() {
        let (mut tree, mut listing) = (tree_of(500), EphemeralListing::new(OWNER, ""));
        let first = listing.advance(&tree, 1);
        assert!(first.work < 2 * PART && !first.ends_round);
        assert!(listing.advance(&tree, usize::MAX).work > 100 * PART);
        assert_eq!(listing.advance(&tree, usize::MAX).work, 0);
        toggle(&mut tree, "/a/250~");
        let again = listing.advance(&tree, usize::MAX);
        assert!((1..4 * PART).contains(&again.work) && again.ends_round);
    }
}
