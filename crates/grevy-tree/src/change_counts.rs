//! Counts the changes of znodes, so that a copy from the tree can be checked without looking at its znodes again.
//!
//! Many znodes share each count. A count that has moved may therefore cost a needless copy, but one that has not vouches for all.
//! Nothing is counted while there is no copy, because the counts would add a tenth to the time of scattered writes.

use crate::arena::NO_PARENT;
use crate::tree::{Tree, split_path};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

/// Number of children in a part of a list of names. Small in tests, so that they have many parts.
const NAMES: usize = if cfg!(test) { 4 } else { 1024 };
/// Number of children in a part of a list with details. These change more often, and take longer to copy.
const DETAILS: usize = if cfg!(test) { 2 } else { 64 };
/// Number of znodes, by their numbers, that share a count of ephemeral ones.
const EPHEMERALS: u32 = if cfg!(test) { 4 } else { 512 };
/// Most counts of each kind for single znodes. A multiRead names 60,000 znodes at most, unless the limit for requests is raised.
const ZNODES: u32 = if cfg!(test) { 64 } else { 1 << 18 };
/// Most descendants of one znode that a witness vouches for.
const SUBTREE: usize = if cfg!(test) { 8 } else { 4096 };

/// All counts of a tree.
#[derive(Default)]
pub(crate) struct ChangeCounts {
    /// By a znode's number: changes of its data, metadata, permissions and list of children, and its removal.
    own: Counts,
    /// By a parent's number: such changes of its children.
    children: Counts,
    /// By the number of a part: children that have come to its places, or have left them.
    names: Counts,
    /// By the number of a part: the same, and changes of the children at its places.
    details: Counts,
    /// By a range of znodes' numbers: ephemeral znodes that have come or gone.
    ephemerals: Counts,
    created: u32,
    /// Tells these counts from those of another tree. Each copy holds a reference from before its first look at a count.
    pub(crate) identity: Arc<()>,
}

impl ChangeCounts {
    /// Notes that the znode `id`, which has this place among its parent's children, is changed or removed.
    #[inline]
    pub(crate) fn note_change(&mut self, id: u32, parent: u32, place: u32) {
        if !self.has_copies() {
            return;
        }
        self.own.raise(slot(id));
        if parent != NO_PARENT {
            self.children.raise(slot(parent));
            self.details.raise(place as usize / DETAILS);
        }
    }

    /// Notes that a child has come to a place, or has left it. The parent's change is noted apart.
    #[inline]
    pub(crate) fn note_move(&mut self, place: usize) {
        if self.has_copies() {
            self.names.raise(place / NAMES);
            self.details.raise(place / DETAILS);
        }
    }

    #[inline]
    pub(crate) fn note_creation(&mut self) {
        self.created = self.created.wrapping_add(1);
    }

    /// Notes that the ephemeral znode `id` has come or gone.
    pub(crate) fn note_ephemeral(&mut self, id: u32) {
        if self.has_copies() {
            self.ephemerals.raise((id / EPHEMERALS) as usize);
        }
    }

    /// Makes these counts the `source` of a copy. Returns whether they were its source already.
    pub(crate) fn adopt(&self, source: &mut Option<Arc<()>>) -> bool {
        let before = source.replace(self.identity.clone());
        before.is_some_and(|it| Arc::ptr_eq(&it, &self.identity))
    }

    /// Whether any copy needs the counts. A new one needs access to the tree, so none can begin during a change.
    #[inline]
    fn has_copies(&self) -> bool {
        Arc::strong_count(&self.identity) > 1
    }

    /// Returns the number of children in a part of a list.
    pub(crate) const fn part_len(has_details: bool) -> usize {
        if has_details { DETAILS } else { NAMES }
    }

    /// Returns the count for a part of a list.
    pub(crate) fn of_part(&self, parent: u32, part: usize, has_details: bool) -> u32 {
        match (part, has_details) {
            // All parents have a first part, whose shared count would move too often.
            (0, false) => self.of(Subject::Znode(parent)),
            (0, true) => self.of(Subject::Family(parent)),
            (_, false) => self.names.get(part),
            (_, true) => self.details.get(part),
        }
    }

    /// Returns the count for a znode and its children.
    pub(crate) fn of_family(&self, parent: u32) -> u32 {
        self.of(Subject::Family(parent))
    }

    /// Returns the count for the ephemeral znodes with these numbers.
    pub(crate) fn of_ephemerals(&self, numbers: &Range<u32>) -> u32 {
        let (first, end) = (numbers.start / EPHEMERALS, numbers.end.div_ceil(EPHEMERALS));
        let counts = self.ephemerals.0.iter().take(end as usize);
        let counts = counts.skip(first as usize);
        counts.fold(0, |sum, count| sum.wrapping_add(*count))
    }

    fn of(&self, subject: Subject) -> u32 {
        match subject {
            Subject::Znode(id) => self.own.get(slot(id)),
            Subject::Family(id) => self
                .own
                .get(slot(id))
                .wrapping_add(self.children.get(slot(id))),
            Subject::Creations => self.created,
        }
    }
}

fn slot(id: u32) -> usize {
    (id % ZNODES) as usize
}

/// Counts that take memory only up to the last one that has moved.
#[derive(Default)]
struct Counts(Vec<u32>);

impl Counts {
    #[inline]
    fn raise(&mut self, at: usize) {
        if at >= self.0.len() {
            self.0.resize((at + 1).next_power_of_two(), 0);
        }
        self.0[at] = self.0[at].wrapping_add(1);
    }

    fn get(&self, at: usize) -> u32 {
        self.0.get(at).copied().unwrap_or(0)
    }
}

#[derive(Debug, Clone, Copy)]
enum Subject {
    Znode(u32),
    /// A znode and its children.
    Family(u32),
    Creations,
}

/// The znodes that a read shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// One znode, and the names of its children.
    Znode,
    /// Its children, too.
    Children,
    /// All its descendants.
    Descendants,
}

/// Tells whether reads of some paths would still have the answers that they had when the paths were added.
#[derive(Debug)]
pub struct Witness {
    tree: Arc<()>,
    counts: Vec<(Subject, u32)>,
    looked_at: usize,
    /// Whether a subtree was too large to vouch for.
    is_void: bool,
}

impl Witness {
    /// Makes a witness without paths.
    pub fn of(tree: &Tree) -> Self {
        Self {
            tree: tree.arena.changes.identity.clone(),
            counts: Vec::new(),
            looked_at: 0,
            is_void: false,
        }
    }

    /// Adds what a read of this reach shows at a path, or the absence of a znode there.
    pub fn add(&mut self, tree: &Tree, path: &str, reach: Reach) {
        self.looked_at += 1;
        let mut add = |subject| self.counts.push((subject, tree.arena.changes.of(subject)));
        match (tree.get(path), reach) {
            (Some(znode), Reach::Znode) => add(Subject::Znode(znode.number())),
            (Some(znode), Reach::Children) => add(Subject::Family(znode.number())),
            (Some(znode), Reach::Descendants) if znode.descendant_count() <= SUBTREE => {
                self.looked_at += znode.descendant_count();
                let has_family =
                    |id: &u32| *id == znode.number() || !tree.arena.node(*id).children().is_empty();
                let parents = tree
                    .arena
                    .subtree(znode.number())
                    .into_iter()
                    .filter(has_family);
                parents.map(Subject::Family).for_each(add);
            }
            (Some(_), Reach::Descendants) => self.is_void = true,
            (None, _) => {
                let parent = split_path(path).and_then(|(parent, _)| tree.get(parent));
                add(parent.map_or(Subject::Creations, |it| Subject::Znode(it.number())));
            }
        }
    }

    /// Number of znodes that were looked at for all paths. The witness has at most one count for each.
    pub fn looked_at(&self) -> usize {
        self.looked_at
    }

    /// Whether nothing has changed at the paths. May say no although nothing has.
    pub fn holds(&self, tree: &Tree) -> bool {
        let changes = &tree.arena.changes;
        let is_same = |&(subject, count): &_| changes.of(subject) == count;
        !self.is_void
            && Arc::ptr_eq(&self.tree, &changes.identity)
            && self.counts.iter().all(is_same)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::tests::{set, toggle, tree_with};

    fn witness(tree: &Tree, path: &str, reach: Reach) -> Witness {
        let mut witness = Witness::of(tree);
        witness.add(tree, path, reach);
        witness
    }

    #[test]
    fn a_witness_notices_the_changes_that_a_read_would_show() {
        let reads = [
            ("/a", Reach::Znode),
            ("/a", Reach::Children),
            ("/a", Reach::Descendants),
            ("/a/0001", Reach::Znode),
            ("/a/new", Reach::Znode),
            ("/no/parent", Reach::Znode),
        ];
        // Each change has an `x` for each read whose witness no longer holds.
        type Change = fn(&mut Tree);
        let changes: [(Change, &str); 7] = [
            (|tree| set(tree, "/b", 1), "......"),
            (|tree| set(tree, "/a", 1), "xxx.x."),
            (|tree| set(tree, "/a/0001", 1), ".xxx.."),
            (|tree| toggle(tree, "/a/0000/below/new"), "..x..x"),
            (|tree| toggle(tree, "/a/0001"), "xxxxx."),
            (|tree| toggle(tree, "/a/new"), "xxx.xx"),
            (|tree| *tree = tree_with(0..2), "xxxxxx"),
        ];
        for (change, expected) in changes {
            let mut tree = tree_with(0..2);
            toggle(&mut tree, "/a/0000/below");
            let witnesses = reads.map(|(path, reach)| witness(&tree, path, reach));
            change(&mut tree);
            let found = witnesses.map(|it| if it.holds(&tree) { b'.' } else { b'x' });
            assert_eq!(str::from_utf8(&found), Ok(expected));
        }
    }

    #[test]
    fn no_witness_vouches_for_a_large_subtree() {
        let trees = [SUBTREE, SUBTREE + 1].map(|children| tree_with(0..children));
        let holds = trees.map(|tree| witness(&tree, "/a", Reach::Descendants).holds(&tree));
        assert_eq!(holds, [true, false]);
    }

    #[test]
    fn counts_take_no_memory_without_copies() {
        let mut tree = tree_with(0..100);
        set(&mut tree, "/a/0050", 1);
        toggle(&mut tree, "/a/new~");
        let changes = &tree.arena.changes;
        let all = [
            &changes.own,
            &changes.children,
            &changes.names,
            &changes.details,
            &changes.ephemerals,
        ];
        assert!(all.iter().all(|counts| counts.0.is_empty()));
    }
}
