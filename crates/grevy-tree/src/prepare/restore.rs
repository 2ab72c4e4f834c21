//! Decides the transaction that restores a backup.

use super::pending::{Hashed, PendingZnode, View};
use super::{Context, Pending, Prepared, Preparer, version_after};
use crate::ephemeral_type::EphemeralType;
use crate::quota;
use crate::restore::{Backup, Comparison, has_same_data, is_ahead};
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;
use grevy_proto::Acl;
use grevy_proto::path::above;
use grevy_proto::txn::{
    CreateKind, DIGEST_VERSION, DeleteTxn, SetAclTxn, SetDataTxn, Txn, TxnDigest,
};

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
    /// has a znode in their place.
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
        let mut restorer = Restorer {
            preparer: Preparer::new(self, tree, context, 0),
            backup,
            replaced: BTreeMap::new(),
            parts: Vec::new(),
            changes: Changes::default(),
        };
        restorer.delete(&paths);
        restorer.create(&paths);
        restorer.raise_counters(&paths);
        let Restorer { parts, changes, .. } = restorer;
        let digest = tree.config().digest.then(|| TxnDigest {
            version: DIGEST_VERSION,
            digest: self.digest(tree),
        });
        let txn = Txn::Multi(parts);
        let prepared = Prepared { txn, digest };
        if !keeps(&prepared, &changes) {
            self.roll_back(tree);
        }
        self.keep();
        Ok((prepared, changes))
    }
}

/// A restore that is being turned into a transaction.
struct Restorer<'a, 'b> {
    preparer: Preparer<'a>,
    backup: &'b Backup,
    /// Counters of znodes that make way for ones of another kind.
    replaced: BTreeMap<Box<str>, i32>,
    parts: Vec<Txn<'b>>,
    changes: Changes,
}

impl<'b> Restorer<'_, 'b> {
    fn at<'p>(&self, path: &'p str) -> Hashed<'p> {
        self.preparer.at(path)
    }

    fn kind(&self, znode: &View<'_>) -> EphemeralType {
        znode.kind(self.preparer.tree.config())
    }

    /// Deletes what the backup does not have, or has as another kind. Children come before their
    /// parents, because their paths are greater.
    fn delete(&mut self, paths: &BTreeSet<Box<str>>) {
        for path in paths.iter().rev() {
            if path.is_empty() || !self.backup.covers(path) {
                continue;
            }
            let Some(znode) = self.preparer.look(self.at(path)) else {
                continue;
            };
            let kind = self.kind(&znode);
            let wanted = self.backup.wanted(path).map(|wanted| wanted.kind());
            if matches!(kind, EphemeralType::Ephemeral(_)) || wanted == Some(kind) {
                continue;
            }
            if znode.child_count() > 0 {
                // Its children are as in the backup, or belong to sessions.
                if wanted.is_none() {
                    self.changes.kept.add(path);
                }
                continue;
            }
            let count = znode.stat().cversion;
            self.preparer.remove(path);
            self.parts.push(Txn::Delete(DeleteTxn {
                path: Cow::Owned((**path).into()),
                container: false,
            }));
            match wanted {
                None => self.changes.deleted.add(path),
                Some(_) => drop(self.replaced.insert(path.clone(), count)),
            }
        }
    }

    /// Creates and changes znodes, parents before their children.
    fn create(&mut self, paths: &BTreeSet<Box<str>>) {
        // The number of children that each parent will get.
        let mut left: BTreeMap<&str, i32> = BTreeMap::new();
        for path in paths {
            if self.backup.wanted(path).is_some() && self.preparer.look(self.at(path)).is_none() {
                *left.entry(above(path)).or_default() += 1;
            }
        }
        for path in paths {
            let Some(wanted) = self.backup.wanted(path) else {
                continue;
            };
            let Some(present) = self.preparer.look(self.at(path)) else {
                if let Some(left) = left.get_mut(above(path)) {
                    *left -= 1;
                    let left = *left;
                    self.create_one(path, &wanted, left);
                }
                continue;
            };
            match self.kind(&present) {
                EphemeralType::Ephemeral(_) => self.changes.kept.add(path),
                _ if self.backup.covers(path) => self.update(path, &wanted),
                _ => {}
            }
        }
    }

    /// Creates a znode of the backup. The parent's counter goes on, and ends no lower than in the
    /// backup. `left`: how many further children the parent will get.
    fn create_one(&mut self, path: &str, wanted: &Znode<'b>, left: i32) {
        let parent_path = above(path);
        let parent = self.preparer.look(self.at(parent_path));
        let parent = parent.filter(|parent| {
            let kind = self.kind(parent);
            !matches!(kind, EphemeralType::Ephemeral(_))
        });
        // A session has a znode in the parent's place.
        let Some(parent) = parent else {
            return self.changes.kept.add(path);
        };
        let next = parent.stat().cversion.wrapping_add(1);
        let least = self.least_count(parent_path);
        let least = least.map(|least| least.wrapping_sub(left));
        let count = least.filter(|least| is_ahead(*least, next)).unwrap_or(next);
        let kind = match wanted.kind() {
            EphemeralType::Container => CreateKind::Container,
            EphemeralType::Ttl(ttl) => CreateKind::Ttl(ttl),
            _ => CreateKind::Plain { ephemeral: false },
        };
        // Clients may remember the version of before. It is set with the data, so that the same
        // version means the same data.
        let version = wanted.persisted().version;
        let keeps_version = version != 0 && !path.starts_with(quota::QUOTA);
        let data = wanted.data().filter(|_| !keeps_version);
        let acl = wanted.acl().to_vec();
        let path: Cow<'b, str> = Cow::Owned(path.into());
        self.changes.created.add(&path);
        let txn = self.preparer.add(path.clone(), data, acl, kind, count);
        self.parts.push(txn);
        if keeps_version {
            self.set_data(path, wanted.data(), version);
        }
    }

    /// The number of children that a znode must have had at least, for sequence numbers never to
    /// fall.
    fn least_count(&self, path: &str) -> Option<i32> {
        let wanted = self.backup.wanted(path)?.persisted().cversion;
        let before = self.replaced.get(path).copied();
        Some(
            before
                .filter(|before| is_ahead(*before, wanted))
                .unwrap_or(wanted),
        )
    }

    fn update(&mut self, path: &str, wanted: &Znode<'b>) {
        let Some(present) = self.preparer.look(self.at(path)) else {
            return;
        };
        let stat = present.stat();
        let has_other_acl = present.access() != wanted.access();
        // Only the tree has the data. After a change that is not applied, it counts as different.
        let applied = self.preparer.tree.get(path);
        let is_same = applied.is_some_and(|applied| {
            applied.persisted().mzxid == stat.mzxid && has_same_data(path, &applied, wanted)
        });
        if !is_same && !quota::is_usage(path) {
            self.changes.data.add(path);
            let path = Cow::Owned(or_root(path).into());
            self.set_data(path, wanted.data(), version_after(stat.version));
        }
        if has_other_acl {
            self.changes.acl.add(path);
            self.set_acl(path, wanted.acl(), version_after(stat.aversion));
        }
    }

    fn set_data(&mut self, path: Cow<'b, str>, data: Option<&'b [u8]>, version: i32) {
        let at = self.at(&path);
        if let Some((digest, znode)) = self.edit(at) {
            let more = data.map_or(0, <[u8]>::len) as i64 - znode.data_len as i64;
            self.preparer.replace_data(at, digest, znode, data, version);
            self.preparer.add_usage(at.path(), more, 0);
        }
        self.parts.push(Txn::SetData(SetDataTxn {
            path,
            data: data.map(Cow::Borrowed),
            version,
            reconfig: false,
        }));
    }

    fn set_acl(&mut self, path: &str, acl: &[Acl], version: i32) {
        let at = self.at(path);
        if let Some((digest, znode)) = self.edit(at) {
            self.preparer.replace_acl(at, digest, znode, acl, version);
        }
        self.parts.push(Txn::SetAcl(SetAclTxn {
            path: Cow::Owned(or_root(path).into()),
            acl: acl.to_vec(),
            version,
        }));
    }

    fn edit(&self, at: Hashed<'_>) -> Option<(u32, PendingZnode)> {
        let znode = self.preparer.look(at)?;
        Some((znode.digest(), znode.edit(at.path())))
    }

    /// Raises counters that are lower than in the backup, so that sequence numbers never fall. Only
    /// a new child can do that; it is deleted at once.
    fn raise_counters(&mut self, paths: &BTreeSet<Box<str>>) {
        for path in paths {
            let raised = self
                .least_count(path)
                .and_then(|count| self.preparer.raise(path, count));
            self.parts.extend(raised.into_iter().flatten());
        }
    }
}

fn or_root(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}
