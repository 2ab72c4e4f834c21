//! Finds the watchers of a znode's ancestors. Long transactions mostly change siblings, for which these are the same.

use super::merge::merge;
use super::{RECURSIVE, WatchTable, WatcherId, parent};
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The recursive watchers above the last change that had several watched ancestors.
pub(super) struct Above {
    parent: Box<str>,
    watchers: Vec<WatcherId>,
}

impl WatchTable {
    /// Fills the empty `hearers` with the recursive watchers of the path's ancestors, in ascending order.
    pub(super) fn watchers_above(&mut self, path: &str, hearers: &mut Vec<WatcherId>) {
        if let Some(above) = &self.above
            && parent(path) == Some(&above.parent)
        {
            self.examined = self.examined.wrapping_add(above.watchers.len());
            return hearers.extend_from_slice(&above.watchers);
        }
        let mut lists = 0;
        for id in self.paths.recursive_above(path) {
            let examined = self.paths.watches(id).append(RECURSIVE, hearers);
            self.examined = self.examined.wrapping_add(examined);
            lists += 1;
        }
        if lists > 1 {
            *hearers = merge(hearers);
            self.above = parent(path).map(|parent| Above {
                parent: parent.into(),
                watchers: hearers.clone(),
            });
        }
    }
}
