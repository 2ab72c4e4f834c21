//! Decides the transaction that restores a backup.

mod decision;

use super::{Context, Pending, Prepared, Preparer};
use crate::restore::{Backup, Comparison};
use crate::tree::Tree;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;
use core::ops::Deref;
use decision::Decision;

/// Number of paths that are named for each kind of change.
const NAMED: usize = 10;

/// Paths that were written since a comparison began.
pub(super) struct Touched {
    pub(super) paths: BTreeSet<Box<str>>,
    /// The subtree to restore. Only paths on the way there and below matter.
    top: Box<str>,
    /// Gone once nobody needs the paths any more.
    token: Weak<()>,
}

impl Touched {
    /// Adds a path. Returns whether the paths are still needed.
    pub(super) fn add(&mut self, path: &str) -> bool {
        let is_needed = self.token.strong_count() > 0;
        let may_matter = path.starts_with(&*self.top) || self.top.starts_with(path);
        if is_needed && may_matter && !self.paths.contains(path) {
            self.paths.insert(path.into());
        }
        is_needed
    }
}

/// The changes of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changed {
    /// The number of znodes.
    pub count: usize,
    /// The paths of the first ones.
    pub first: Vec<Box<str>>,
}

impl Changed {
    pub(crate) fn add(&mut self, path: &str) {
        self.count += 1;
        if self.first.len() < NAMED {
            self.first
                .push(if path.is_empty() { "/" } else { path }.into());
        }
    }
}

/// Everything that a restore changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// Znodes that come back.
    pub created: Changed,
    /// Znodes that the backup does not have.
    pub deleted: Changed,
    /// Znodes that get other data.
    pub data: Changed,
    /// Znodes that get another access control list.
    pub acl: Changed,
    /// Znodes that stay because of a live session: they are above one of its znodes, or the session
    /// has a znode in their place. Also those that keep another kind than in the backup, because they have children.
    pub kept: Changed,
}

/// The reason why a restore cannot be decided any more: another one has begun, or this server no
/// longer leads. The comparison has to begin anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interrupted;

impl Pending {
    /// Begins to compare the tree with a backup. Remembers from now on which znodes change.
    pub fn compare(&mut self) -> Comparison {
        self.compare_subtree("/")
    }

    /// Like [`Pending::compare`], for a [backup](Backup::new) of the subtree at `top`. Changes elsewhere then take
    /// no memory, and no time when the restore is decided.
    pub fn compare_subtree(&mut self, top: &str) -> Comparison {
        let token = Arc::new(());
        self.touched = Some(Touched {
            paths: self.unsettled().map(Box::from).collect(),
            top: top.trim_end_matches('/').into(),
            token: Arc::downgrade(&token),
        });
        Comparison::new(token)
    }

    /// Decides the transaction that restores `backup`, after a whole comparison. `keeps`: whether
    /// the transaction will be proposed; otherwise, nothing has happened.
    ///
    /// # Errors
    /// The comparison is of no use any more.
    pub fn restore<'b>(
        &mut self,
        tree: &Tree,
        backup: &'b Backup,
        comparison: Comparison,
        context: &Context<'_>,
        keeps: impl FnOnce(&Prepared<'b>, &Changes) -> bool,
    ) -> Result<(Prepared<'b>, Changes), Interrupted> {
        let is_it = |touched: &mut Touched| {
            let token = touched.token.upgrade();
            token.is_some_and(|token| Arc::ptr_eq(&token, &comparison.token))
        };
        let touched = self.touched.take_if(is_it).ok_or(Interrupted)?;
        let mut paths = comparison.found;
        paths.extend(touched.paths);
        self.begin(tree);
        self.begin_undo();
        self.reserve(paths.len());
        let mut decision = Decision::new(backup, paths);
        while decision.advance(Preparer::new(self, tree, context, 0)) {}
        let (prepared, changes) = decision.finish(self.txn_digest(tree));
        if !keeps(&prepared, &changes) {
            self.roll_back(tree);
        }
        self.keep();
        Ok((prepared, changes))
    }
}

impl Comparison {
    /// Decides the restore after a whole comparison, only to tell its length and its changes. The transaction must
    /// not be proposed.
    ///
    /// `tree` is called for every few znodes, and other changes may go on between two calls. Znodes that
    /// have changed since the comparison began may be told wrongly, and so may those above or below them.
    pub fn rehearse<'b, T: Deref<Target = Tree>>(
        self,
        backup: &'b Backup,
        context: &Context<'_>,
        mut tree: impl FnMut() -> T,
    ) -> (Prepared<'b>, Changes) {
        drop(self.token);
        let mut pending = Pending::default();
        // Growing would hold the tree for long. Each znode may have a parent of its own.
        pending.reserve(2 * self.found.len());
        let mut decision = Decision::new(backup, self.found);
        while decision.advance(Preparer::new(&mut pending, &tree(), context, 0)) {}
        let digest = pending.txn_digest(&tree());
        decision.finish(digest)
    }
}
