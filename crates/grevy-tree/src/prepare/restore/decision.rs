//! Turns the znodes that differ from a backup into the parts of a transaction, a few at a time.
//!
//! Deletions come first, children before their parents. Creates and changes follow, parents before their children.
//! Counters are raised last, because new children raise them, too.

use super::Changes;
use crate::ephemeral_type::EphemeralType;
use crate::prepare::pending::{Hashed, PendingZnode, View};
use crate::prepare::{Prepared, Preparer, version_after};
use crate::quota;
use crate::restore::{Backup, SLICE_BYTES, content_len, has_same_data, is_ahead};
use crate::warm::AT_ONCE;
use crate::znode::Znode;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque, btree_set};
use alloc::vec::Vec;
use core::iter::from_fn;
use grevy_proto::Acl;
use grevy_proto::path::above;
use grevy_proto::txn::{CreateKind, DeleteTxn, SetAclTxn, SetDataTxn, Txn, TxnDigest};

/// A restore that is being turned into a transaction.
pub(super) struct Decision<'b> {
    backup: &'b Backup,
    /// Paths that may have to be deleted. The last one is next.
    unchecked: btree_set::IntoIter<Box<str>>,
    /// Znodes of the backup that may have to be created or changed. The last one is next.
    wanted: Vec<(Box<str>, Znode<'b>)>,
    /// Znodes whose counters may have to be raised, and the least value of each.
    low: VecDeque<(Box<str>, i32)>,
    /// The number of children that each parent will still get.
    missing: BTreeMap<Box<str>, i32>,
    /// Counters of znodes that make way for ones of another kind.
    replaced: BTreeMap<Box<str>, i32>,
    parts: Vec<Txn<'b>>,
    changes: Changes,
}

/// A decision that has the tree.
struct Restorer<'a, 'b> {
    preparer: Preparer<'a>,
    decision: &'a mut Decision<'b>,
}

impl<'b> Decision<'b> {
    /// `paths`: all znodes that may differ.
    pub(super) fn new(backup: &'b Backup, paths: BTreeSet<Box<str>>) -> Self {
        Self {
            backup,
            parts: Vec::with_capacity(paths.len()),
            unchecked: paths.into_iter(),
            wanted: Vec::new(),
            low: VecDeque::new(),
            missing: BTreeMap::new(),
            replaced: BTreeMap::new(),
            changes: Changes::default(),
        }
    }

    /// Decides about the next few znodes. Returns whether there were any.
    pub(super) fn advance(&mut self, preparer: Preparer<'_>) -> bool {
        let mut restorer = Restorer {
            preparer,
            decision: self,
        };
        restorer.delete_some() || restorer.create_some() || restorer.raise_some()
    }

    /// Returns the transaction, after which the tree has this digest.
    pub(super) fn finish(self, digest: Option<TxnDigest>) -> (Prepared<'b>, Changes) {
        let txn = Txn::Multi(self.parts);
        (Prepared { txn, digest }, self.changes)
    }

    /// The number of children that the znode must have had at least, for sequence numbers never to
    /// fall.
    fn least_count(&self, path: &str, wanted: &Znode<'_>) -> i32 {
        let wanted = wanted.persisted().cversion;
        let before = self.replaced.get(path).copied();
        before
            .filter(|before| is_ahead(*before, wanted))
            .unwrap_or(wanted)
    }

    /// Notes that a parent will get one more child.
    fn expect_child(&mut self, parent: &str) {
        match self.missing.get_mut(parent) {
            Some(missing) => *missing += 1,
            None => drop(self.missing.insert(parent.into(), 1)),
        }
    }

    /// Notes that a parent gets a child. Returns how many will follow.
    fn take_child(&mut self, parent: &str) -> i32 {
        self.missing.get_mut(parent).map_or(0, |missing| {
            *missing -= 1;
            *missing
        })
    }
}

impl<'b> Restorer<'_, 'b> {
    fn at<'p>(&self, path: &'p str) -> Hashed<'p> {
        self.preparer.at(path)
    }

    fn kind(&self, znode: &View<'_>) -> EphemeralType {
        znode.kind(self.preparer.tree.config())
    }

    /// Brings the present znodes at these paths into the processor's cache.
    fn warm<'p>(&self, paths: impl Iterator<Item = &'p Box<str>>) {
        let bytes = paths.map(|path| path.as_bytes());
        self.preparer.pending.warm(self.preparer.tree, bytes);
    }

    /// Deletes what the backup does not have, or has as another kind. Returns whether any paths were left.
    fn delete_some(&mut self) -> bool {
        let backup = self.decision.backup;
        let paths = few(|| self.decision.unchecked.next_back(), |path| path.len());
        self.warm(paths.iter());
        backup.tree().warm(paths.iter().map(|path| path.as_bytes()));
        for path in &paths {
            let wanted = backup.wanted(path);
            let is_missing = self.delete(path, wanted.as_ref());
            if let Some(wanted) = wanted {
                if is_missing {
                    self.decision.expect_child(above(path));
                }
                self.decision.wanted.push((path.clone(), wanted));
            }
        }
        !paths.is_empty()
    }

    /// Deletes a znode if it has to go. Returns whether there is none at the path now.
    fn delete(&mut self, path: &str, wanted: Option<&Znode<'b>>) -> bool {
        let Some(znode) = self.preparer.look(self.at(path)) else {
            return true;
        };
        let kind = self.kind(&znode);
        if path.is_empty()
            || !self.decision.backup.covers(path)
            || matches!(kind, EphemeralType::Ephemeral(_))
            || wanted.is_some_and(|wanted| wanted.kind() == kind)
        {
            return false;
        }
        if znode.child_count() > 0 {
            // Its children are as in the backup, or belong to sessions.
            self.decision.changes.kept.add(path);
            return false;
        }
        let count = znode.stat().cversion;
        self.preparer.remove(path);
        self.decision.parts.push(Txn::Delete(DeleteTxn {
            path: Cow::Owned(path.into()),
            container: false,
        }));
        match wanted {
            None => self.decision.changes.deleted.add(path),
            Some(_) => drop(self.decision.replaced.insert(path.into(), count)),
        }
        true
    }

    /// Creates and changes znodes. Returns whether any were left.
    fn create_some(&mut self) -> bool {
        let len = |(path, wanted): &(Box<str>, Znode<'_>)| path.len() + content_len(wanted);
        let znodes = few(|| self.decision.wanted.pop(), len);
        let has_any = !znodes.is_empty();
        self.warm(znodes.iter().map(|(path, _)| path));
        let bytes = znodes.iter().map(|(path, _)| path.as_bytes());
        self.decision.backup.tree().warm(bytes);
        for (path, wanted) in znodes {
            let present = self.preparer.look(self.at(&path));
            let count = present.map_or(0, |present| present.stat().cversion);
            match present.map(|present| self.kind(&present)) {
                None => self.create(&path, &wanted),
                Some(EphemeralType::Ephemeral(_)) => self.decision.changes.kept.add(&path),
                Some(_) if self.decision.backup.covers(&path) => self.update(&path, &wanted),
                Some(_) => {}
            }
            let least = self.decision.least_count(&path, &wanted);
            if is_ahead(least, count) {
                self.decision.low.push_back((path, least));
            }
        }
        has_any
    }

    /// Creates a znode of the backup. The parent's counter goes on, and ends no lower than in the
    /// backup.
    fn create(&mut self, path: &str, wanted: &Znode<'b>) {
        let parent_path = above(path);
        let left = self.decision.take_child(parent_path);
        let parent = self.preparer.look(self.at(parent_path));
        let parent = parent.filter(|parent| {
            let kind = self.kind(parent);
            !matches!(kind, EphemeralType::Ephemeral(_))
        });
        // A session has a znode in the parent's place.
        let Some(parent) = parent else {
            return self.decision.changes.kept.add(path);
        };
        let next = parent.stat().cversion.wrapping_add(1);
        let wanted_parent = self.decision.backup.wanted(parent_path);
        let least = wanted_parent.map(|parent| self.decision.least_count(parent_path, &parent));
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
        self.decision.changes.created.add(path);
        let own_path = || Cow::Owned(path.into());
        let txn = self.preparer.add(own_path(), data, acl, kind, count);
        self.decision.parts.push(txn);
        if keeps_version {
            self.set_data(own_path(), wanted.data(), version);
        }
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
            self.decision.changes.data.add(path);
            let path = Cow::Owned(or_root(path).into());
            self.set_data(path, wanted.data(), version_after(stat.version));
        }
        if has_other_acl {
            self.decision.changes.acl.add(path);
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
        self.decision.parts.push(Txn::SetData(SetDataTxn {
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
        self.decision.parts.push(Txn::SetAcl(SetAclTxn {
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
    /// a new child can do that; it is deleted at once. Returns whether any counters were left.
    fn raise_some(&mut self) -> bool {
        let counters = few(|| self.decision.low.pop_front(), |(path, _)| path.len());
        for (path, count) in &counters {
            let raised = self.preparer.raise(path, *count);
            self.decision.parts.extend(raised.into_iter().flatten());
        }
        !counters.is_empty()
    }
}

/// Takes as many items as are loaded together, or fewer if they have many bytes.
fn few<T>(mut next: impl FnMut() -> Option<T>, len: impl Fn(&T) -> usize) -> Vec<T> {
    let mut bytes = 0;
    let items = from_fn(|| match bytes < SLICE_BYTES {
        true => next().inspect(|item| bytes += len(item)),
        false => None,
    });
    items.take(AT_ONCE).collect()
}

fn or_root(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}
