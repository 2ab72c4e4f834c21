//! Lists the paths of a znode's descendants, level by level.
//!
//! Znodes that may not be read are left out, with everything below them.

mod sliced;

pub use sliced::RecursiveListing;

use super::MayRead;
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;
use grevy_proto::Encode as _;

/// Number of parents whose children are loaded together.
const LOADED_TOGETHER: usize = if cfg!(test) { 3 } else { 16 };

/// The limits and permissions for a recursive list.
#[derive(Clone, Copy)]
pub struct RecursiveRules<'a> {
    /// The list ends without an error after this many paths.
    pub most_paths: usize,
    /// The list is refused if it takes more work, in bytes.
    pub most_work: usize,
    /// The work for looking at a znode, in bytes.
    pub look: usize,
    /// Tells whether the client may read a znode.
    pub may_read: MayRead<'a>,
}

/// The extent of a recursive list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RecursiveTally {
    /// Number of listed paths.
    pub paths: usize,
    /// Bytes of their encoding.
    pub bytes: usize,
    /// Number of znodes that were looked at.
    pub looked_at: usize,
    /// Whether the list takes too much work. Its paths are incomplete then.
    pub is_refused: bool,
}

impl RecursiveRules<'_> {
    /// Appends the paths below `top` in one step, without their number.
    pub fn list(&self, tree: &Tree, top: Znode<'_>, out: &mut Vec<u8>) -> RecursiveTally {
        let (mut tally, mut path) = (RecursiveTally::default(), Vec::new());
        top.write_path(&mut path);
        // The znodes whose children follow, each with the place of its path in `out`.
        let mut parents = VecDeque::new();
        // Number of the first `parents` whose children are loaded.
        let mut loaded = 0;
        let mut parent = top;
        loop {
            let (children, found) = (parent.child_znodes(), |it, at| parents.push_back((it, at)));
            if !self.add(&path, children, &mut tally, out, found) {
                return tally;
            }
            if loaded == 0 {
                loaded = parents.len().min(LOADED_TOGETHER);
                tree.warm_children(parents.iter().take(loaded).map(|it| it.0));
            }
            let Some((next, at)) = parents.pop_front() else {
                return tally;
            };
            (parent, loaded) = (next, loaded - 1);
            path.clear();
            path.extend_from_slice(&out[at]);
        }
    }

    /// Appends the paths of some children. Calls `found` for those with children of their own, with the place of the path.
    /// Returns `false` if the list ends here.
    #[inline]
    fn add<'t>(
        &self,
        parent_path: &[u8],
        children: impl Iterator<Item = Znode<'t>>,
        tally: &mut RecursiveTally,
        out: &mut Vec<u8>,
        mut found: impl FnMut(Znode<'t>, Range<usize>),
    ) -> bool {
        for child in children {
            if tally.paths >= self.most_paths {
                return false;
            }
            tally.looked_at += 1;
            if self.work(tally) > self.most_work {
                tally.is_refused = true;
                return false;
            }
            if !(self.may_read)(&child) {
                continue;
            }
            let name = child.name_bytes();
            let len = parent_path.len() + 1 + name.len();
            i32::try_from(len).unwrap_or(i32::MAX).encode(out);
            out.extend_from_slice(parent_path);
            out.push(b'/');
            out.extend_from_slice(name);
            tally.paths += 1;
            tally.bytes += size_of::<i32>() + len;
            if child.child_count() > 0 {
                found(child, out.len() - len..out.len());
            }
        }
        true
    }

    /// The work for a list of this extent, in bytes.
    pub fn work(&self, tally: &RecursiveTally) -> usize {
        tally.bytes + tally.looked_at * self.look
    }
}
