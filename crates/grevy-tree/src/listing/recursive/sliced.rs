//! Makes a recursive list in slices, while transactions are applied between these.
//!
//! Each round walks through the subtree, and leaves its paths in *chunks*. The next round takes a chunk as it is if the same
//! parents come next, and their children have not changed. The last round has no pause, so its list is that of one moment.

use super::{LOADED_TOGETHER, RecursiveRules, RecursiveTally};
use crate::change_counts::ChangeCounts;
use crate::listing::{ListPiece, ListSlice};
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use core::ops::Range;

/// Number of children in a part of a large family.
const PART: usize = ChangeCounts::part_len(true);
/// Most children of a small family, and of a chunk with several families.
const SMALL: usize = 4 * PART;

/// A recursive list, as far as it is copied.
#[derive(Debug, Default)]
pub struct RecursiveListing {
    /// The tree that the copies are from.
    source: Option<Arc<()>>,
    /// The chunks of earlier rounds, by their beginning.
    stock: BTreeMap<Beginning, Chunk>,
    /// The chunks of this round.
    chunks: Vec<Chunk>,
    /// The znodes whose children follow in this round. They may have been deleted since an earlier slice.
    parents: VecDeque<u32>,
    /// The place of the first parent's next child.
    place: usize,
    tally: RecursiveTally,
}

/// A parent's number, and the place of a child.
type Beginning = (u32, usize);

/// The paths of some small families, or of a part of a large one.
#[derive(Debug, Default)]
struct Chunk {
    /// The parents, each with its family's count of changes. Empty if the list ends within this chunk.
    families: Vec<(u32, u32)>,
    part: Option<Part>,
    bytes: Vec<u8>,
    paths: usize,
    looked_at: usize,
    /// The listed znodes that have children.
    parents: Vec<u32>,
}

/// A part of a large family, which changes more rarely than the whole.
#[derive(Debug, PartialEq, Eq)]
struct Part {
    places: Range<usize>,
    count: u32,
}

impl RecursiveListing {
    /// Copies what is missing or outdated below `top`, for about `most` bytes of work. After the end of a round, the next one begins.
    /// The permissions in `rules` must be the same in all calls.
    pub fn advance(
        &mut self,
        tree: &Tree,
        top: Znode<'_>,
        rules: &RecursiveRules<'_>,
        most: usize,
    ) -> ListSlice {
        if !tree.arena.changes.adopt(&mut self.source) {
            (self.stock, self.chunks, self.parents) = Default::default();
        }
        if self.parents.is_empty() {
            self.begin_round(top);
        }
        let mut work = 0;
        while work < most
            && let Some(&first) = self.parents.front()
        {
            let Some(parent) = znode(tree, first) else {
                self.pass(1);
                continue;
            };
            let old = self.stock.remove(&(first, self.place));
            let chunk = old.and_then(|old| self.reuse(old, tree, parent, rules));
            let chunk = chunk.unwrap_or_else(|| {
                let before = rules.work(&self.tally);
                let chunk = self.copy(tree, parent, rules);
                work += rules.work(&self.tally) - before + rules.look;
                chunk
            });
            self.append(chunk, parent);
        }
        let ends_round = self.parents.is_empty();
        if ends_round {
            // The rest is outdated, and further rounds must not add up.
            self.stock.clear();
        }
        ListSlice { work, ends_round }
    }

    /// The extent of the list in this round so far.
    pub fn tally(&self) -> RecursiveTally {
        self.tally
    }

    /// Returns the present list like [`RecursiveRules::list`], but in pieces. The copies for a refused list stay here.
    pub fn finish(
        &mut self,
        tree: &Tree,
        top: Znode<'_>,
        rules: &RecursiveRules<'_>,
    ) -> (RecursiveTally, Vec<ListPiece>) {
        self.parents.clear();
        self.advance(tree, top, rules, usize::MAX);
        if self.tally.is_refused {
            return (self.tally, Vec::new());
        }
        let bytes = self.chunks.iter_mut().map(|chunk| take(&mut chunk.bytes));
        let pieces = bytes.filter(|it| !it.is_empty()).map(ListPiece::Copied);
        let pieces = pieces.collect();
        // The chunks have lost their paths, so no later round may use them.
        self.source = None;
        (self.tally, pieces)
    }

    fn begin_round(&mut self, top: Znode<'_>) {
        let with_beginning = |chunk: Chunk| {
            let place = chunk.part.as_ref().map_or(0, |part| part.places.start);
            Some(((chunk.families.first()?.0, place), chunk))
        };
        let mut last = self.chunks.drain(..).filter_map(with_beginning).collect();
        self.stock.append(&mut last);
        self.parents.push_back(top.number());
        (self.place, self.tally) = Default::default();
    }

    /// Counts a chunk of an earlier round, if that has the next paths and lies within the limits.
    fn reuse(
        &mut self,
        chunk: Chunk,
        tree: &Tree,
        first: Znode<'_>,
        rules: &RecursiveRules<'_>,
    ) -> Option<Chunk> {
        let next = self.parents.iter().take(chunk.families.len());
        let next = next.map(|id| (*id, tree.arena.changes.of_family(*id)));
        let is_right = next.eq(chunk.families.iter().copied())
            || chunk.part.is_some() && chunk.part == self.next_part(first);
        let tally = RecursiveTally {
            paths: self.tally.paths + chunk.paths,
            bytes: self.tally.bytes + chunk.bytes.len(),
            looked_at: self.tally.looked_at + chunk.looked_at,
            is_refused: false,
        };
        let fits = tally.paths < rules.most_paths && rules.work(&tally) <= rules.most_work;
        (is_right && fits).then(|| {
            self.tally = tally;
            chunk
        })
    }

    /// Returns the first parent's next part; `None` if the parent's family is small and has not been begun.
    fn next_part(&self, first: Znode<'_>) -> Option<Part> {
        let (children, start) = (first.child_count(), self.place);
        (children > SMALL || start > 0).then(|| Part {
            places: start..children.clamp(start, start + PART),
            count: first.changes().of_part(first.number(), start / PART, true),
        })
    }

    /// Copies and counts the next paths.
    fn copy(&mut self, tree: &Tree, first: Znode<'_>, rules: &RecursiveRules<'_>) -> Chunk {
        let (before, mut chunk, mut path) = (self.tally, Chunk::default(), Vec::new());
        chunk.part = self.next_part(first);
        let parents = match chunk.part {
            Some(_) => alloc::vec![first],
            None => self.next_small_families(tree),
        };
        for parent in parents {
            let (id, all) = (parent.number(), 0..parent.child_count());
            let places = chunk.part.as_ref().map_or(all, |it| it.places.clone());
            chunk.families.push((id, tree.arena.changes.of_family(id)));
            if places.is_empty() {
                continue;
            }
            path.clear();
            parent.write_path(&mut path);
            let children = parent.children_loaded_ahead(places);
            let found = |child: Znode<'_>, _| chunk.parents.push(child.number());
            if !rules.add(&path, children, &mut self.tally, &mut chunk.bytes, found) {
                chunk.families.clear();
                break;
            }
        }
        chunk.bytes.shrink_to_fit();
        chunk.paths = self.tally.paths - before.paths;
        chunk.looked_at = self.tally.looked_at - before.looked_at;
        chunk
    }

    /// Returns the parents for a chunk that begins with a small family. The chunk ends where one of an earlier round begins.
    fn next_small_families<'t>(&self, tree: &'t Tree) -> Vec<Znode<'t>> {
        let next = self.parents.iter().take(LOADED_TOGETHER);
        let next = next.take_while(|id| !self.stock.contains_key(&(**id, 0)));
        let mut parents: Vec<_> = next.map_while(|id| znode(tree, *id)).collect();
        tree.warm_children(parents.iter().copied());
        let mut children = 0;
        let fitting = parents.iter().take_while(|parent| {
            children += parent.child_count();
            children <= SMALL
        });
        parents.truncate(fitting.count());
        parents
    }

    /// Adds the next chunk, and moves on behind its parents.
    fn append(&mut self, chunk: Chunk, first: Znode<'_>) {
        self.parents.extend(&chunk.parents);
        match &chunk.part {
            _ if chunk.families.is_empty() => self.parents.clear(),
            Some(part) if part.places.end < first.child_count() => self.place = part.places.end,
            _ => self.pass(chunk.families.len()),
        }
        self.chunks.push(chunk);
    }

    fn pass(&mut self, parents: usize) {
        self.parents.drain(..parents);
        self.place = 0;
    }
}

fn znode(tree: &Tree, id: u32) -> Option<Znode<'_>> {
    tree.arena.contains(id).then(|| Znode::new(tree, id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::tests::{may_read, set, toggle, toggle_permission, tree_with};
    use alloc::format;
    use proptest::prelude::*;
    use proptest::sample::select;

    const UNLIMITED: RecursiveRules<'_> = RecursiveRules {
        most_paths: usize::MAX,
        most_work: usize::MAX,
        look: 10,
        may_read: &may_read,
    };

    /// Returns a tree whose znode `/a` has so many children. The child with the number `n` has `n % 13` of its own.
    fn tree_of(children: usize) -> Tree {
        let mut tree = tree_with(0..children);
        for child in 0..children {
            (0..child % 13).for_each(|it| toggle(&mut tree, &format!("/a/{child:04}/{it}")));
        }
        tree
    }

    fn top(tree: &Tree) -> Znode<'_> {
        tree.get("/a").unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1000))]
        #[test]
        fn changes_between_slices_are_in_the_list(
            children in 0..16usize,
            most_paths in select(&[usize::MAX, usize::MAX, 60, 7, 0][..]),
            most_work in select(&[usize::MAX, usize::MAX, 1000][..]),
            steps in prop::collection::vec((0..41u8, 0..16usize, 0..13usize), 0..60),
        ) {
            let rules = RecursiveRules { most_paths, most_work, ..UNLIMITED };
            let (mut tree, mut listing) = (tree_of(children), RecursiveListing::default());
            for (step, child, below) in steps {
                let (child, number) = (format!("/a/{child:04}"), child);
                match step {
                    0..20 => _ = listing.advance(&tree, top(&tree), &rules, 10 * number * below),
                    20..24 => toggle(&mut tree, &child),
                    24..30 => toggle(&mut tree, &format!("{child}/{below}")),
                    30..33 => toggle(&mut tree, &format!("{child}/{below}/deep")),
                    33..36 => toggle(&mut tree, &format!("/b/{below}")),
                    36..38 => toggle_permission(&mut tree, &child),
                    38..40 => toggle_permission(&mut tree, &format!("{child}/{below}")),
                    _ => tree = tree_of(number),
                }
            }
            let mut expected = Vec::new();
            let tally = rules.list(&tree, top(&tree), &mut expected);
            let (found, pieces) = listing.finish(&tree, top(&tree), &rules);
            prop_assert_eq!(found, tally);
            let bytes: Vec<u8> = pieces.iter().flat_map(ListPiece::bytes).copied().collect();
            prop_assert!(tally.is_refused || bytes == expected);
        }
    }

    #[test]
    fn a_round_copies_only_the_chunks_near_a_change() {
        let (mut tree, mut listing) = (tree_with(0..30), RecursiveListing::default());
        (0..30).for_each(|child| toggle(&mut tree, &format!("/a/{child:04}/x")));
        let mut round = |tree: &Tree| listing.advance(tree, top(tree), &UNLIMITED, usize::MAX);
        let all = round(&tree).work;
        assert_eq!(round(&tree).work, 0);
        type Change = fn(&mut Tree);
        let changes: [Change; 4] = [
            |tree| set(tree, "/a/0010", 1),
            |tree| toggle(tree, "/a/0012/x"),
            |tree| toggle(tree, "/a/0012/x"),
            |tree| toggle(tree, "/a/0005"),
        ];
        for change in changes {
            change(&mut tree);
            let work = round(&tree).work;
            assert!((1..all / 4).contains(&work), "{work} of {all}");
        }
    }

    #[test]
    fn chunks_of_a_deleted_parent_serve_no_later_znode_with_its_number() {
        let (mut tree, mut listing) = (tree_with(0..20), RecursiveListing::default());
        listing.advance(&tree, top(&tree), &UNLIMITED, usize::MAX);
        toggle(&mut tree, "/a");
        toggle(&mut tree, "/c");
        (0..20).for_each(|child| toggle(&mut tree, &format!("/c/{child:04}")));
        let (top, mut expected) = (tree.get("/c").unwrap(), Vec::new());
        UNLIMITED.list(&tree, top, &mut expected);
        let (_, pieces) = listing.finish(&tree, top, &UNLIMITED);
        assert!(pieces.iter().flat_map(ListPiece::bytes).eq(&expected));
    }
}
