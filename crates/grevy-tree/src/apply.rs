//! Applies transactions to the tree.
//!
//! The leader decides, and every server applies. Transactions fit the tree that they were made for.
//! After loading a fuzzy snapshot of a Java server, they meet a tree that already holds some of
//! their effects, or later ones. This module has the rules for that, too. The first rule: a
//! transaction never affects a znode that was created after it, even if the path is the same: see
//! [`Tree::find_at`].
//!
//! Source: `DataTree.processTxn`, `createNode`, `deleteNode`, `setData`, `setACL`, `killSession`.

use crate::arena::ROOT;
use crate::change::{Change, ChangeKind};
use crate::ephemeral_type::{CONTAINER_OWNER, EphemeralType, ttl_owner};
use crate::quota::QUOTA;
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::path::split_last;
use grevy_proto::txn::{CreateKind, CreateTxn, SetAclTxn, SetDataTxn, Txn, TxnHeader};
use grevy_proto::{ErrorCode, SessionId, Stat, StatPersisted, Zxid};

/// Longest path at which a half applied transaction is looked for, in bytes.
const LONGEST: usize = 1024;
/// Bytes of paths after which a slice deletes no further znodes that its transaction does not list.
const UNLISTED: usize = 64 << 10;
/// Bytes that a slice frees, or copies for a snapshot, before it ends.
const MOST_MOVED: i64 = 2 << 20;
/// Most parts of a restore with new access control lists that is applied in one step.
const FEW_PARTS: usize = 16;

/// The result of an applied transaction, as its reply needs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Applied {
    /// Success without a result: deletes, checks, sessions.
    Done,
    /// Success, with the znode's new metadata: creates, setData, reconfig, setACL.
    Stat(Stat),
    /// The results of a multi's parts, in order.
    Multi(Vec<AppliedOp>),
    /// Nothing was changed, for this error code: an error transaction, or a replayed one whose
    /// znode already exists or no longer does. The code is a wire value; a later version's leader
    /// may send unknown ones.
    Error(i32),
}

/// The result of one part of a multi.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedOp {
    /// An error code's wire value; 0 for success.
    pub error: i32,
    /// As in [`Applied::Stat`].
    pub stat: Option<Stat>,
}

/// Receives the changes that a transaction makes.
type Changes<'a> = &'a mut dyn FnMut(Change<'_>);
/// Tells after each part of a transaction whether the slice has to end.
type IsFull<'a> = &'a dyn Fn(&Tree) -> bool;

/// How far a transaction is applied that is applied in slices.
#[derive(Debug, Default)]
pub struct Progress {
    /// The results of a multi's parts so far.
    results: Vec<AppliedOp>,
    /// How many of the znodes that the end of a session lists are deleted.
    deleted: usize,
    /// Whether one of them was not there.
    lacked_one: bool,
    /// The ids of the session's znodes, while the listed ones are deleted.
    set_aside: Option<BTreeSet<u32>>,
    /// The [number](Znode::number) from which on the session's other znodes are yet to be deleted.
    next_other: u32,
    /// Whether the transaction is applied in one step, and nobody reads before its end.
    is_one_step: bool,
}

impl Progress {
    /// Whether others may read the tree before [`Tree::finish`].
    pub fn may_pause(&self) -> bool {
        !self.is_one_step
    }
}

impl Tree {
    /// Applies a transaction and reports its changes to `changes`. Never fails: for a transaction
    /// that does not fit the tree, the rules of replay apply.
    pub fn apply(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        changes: &mut dyn FnMut(Change<'_>),
    ) -> Applied {
        let mut progress = Progress::default();
        loop {
            if let Some(applied) = self.apply_slice(header, txn, &mut progress, usize::MAX, changes)
            {
                self.finish(header);
                return applied;
            }
        }
    }

    /// Applies a transaction, or up to `most` further parts of a long one. Returns the result once
    /// all of it is applied. Then call [`Tree::finish`].
    ///
    /// Until then, the tree [is half applied](Tree::is_half_applied), and takes no other
    /// transaction.
    pub fn apply_slice(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        progress: &mut Progress,
        most: usize,
        changes: &mut dyn FnMut(Change<'_>),
    ) -> Option<Applied> {
        self.apply_slice_until(header, txn, progress, most, &|| false, changes)
    }

    /// Like [`Tree::apply_slice`]. Ends the slice early if `is_full` returns `true` after a part.
    pub fn apply_slice_until(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        progress: &mut Progress,
        most: usize,
        is_full: &dyn Fn() -> bool,
        changes: &mut dyn FnMut(Change<'_>),
    ) -> Option<Applied> {
        self.hindsight.begin(header.zxid);
        self.half_applied = true;
        // Each slice warms up to `most` znodes, so a caller that wants all at once gets no limit.
        let end = (most < usize::MAX).then(|| self.moved() + MOST_MOVED);
        let is_full = &|tree: &Self| is_full() || end.is_some_and(|end| tree.moved() >= end);
        let applied = match txn {
            Txn::Multi(parts) => self.multi(header, parts, progress, most, is_full, changes),
            Txn::CreateSession(timeout) => {
                self.sessions.insert(header.session, *timeout);
                Some(Applied::Done)
            }
            Txn::CloseSession(paths) => {
                let listed = paths.as_deref().unwrap_or_default();
                self.close_session(header, listed, progress, most, is_full, changes)
            }
            _ => Some(match self.operation(header, txn, changes) {
                Ok(Some(stat)) => Applied::Stat(stat),
                Ok(None) => Applied::Done,
                Err(code) => Applied::Error(code),
            }),
        };
        self.settle_usage();
        applied
    }

    /// A number that grows by the bytes that the tree frees, and by those that it copies for a snapshot.
    fn moved(&self) -> i64 {
        self.snapshot_ahead_len() as i64 - self.approximate_data_size()
    }

    /// Ends a transaction behind its last slice: now everybody may see its changes.
    pub fn finish(&mut self, header: &TxnHeader) {
        self.half_applied = false;
        if !self.with_new_lists.is_empty() {
            self.with_new_lists.clear();
        }
        self.last_zxid = self.last_zxid.max(header.zxid);
    }

    /// Whether the tree has only a part of a transaction.
    pub fn is_half_applied(&self) -> bool {
        self.half_applied
    }

    /// Whether the half applied transaction, if any, has not yet changed what a client sees at this
    /// path: whether there is a znode, its data, its metadata and the names of its children.
    ///
    /// A transaction leaves its zxid at each znode that it changes, and at the parent of each that
    /// it deletes. It leaves none where it changes access control lists, so these znodes are noted,
    /// and none at the usage of quotas. Long paths count as changed, because each znode above a missing
    /// one is looked up.
    pub fn is_untouched_at(&self, path: &str) -> bool {
        if !self.half_applied {
            return true;
        }
        let mut path = root_is_empty(path);
        if path.starts_with(QUOTA) || path.len() > LONGEST {
            return false;
        }
        loop {
            if let Some(id) = self.find(path) {
                let stat = self.arena.node(id).stat();
                let last = stat.czxid.max(stat.mzxid).max(stat.pzxid);
                return last <= self.last_zxid && !self.with_new_lists.contains(&id);
            }
            match split_last(path) {
                Some((parent, _)) => path = parent,
                None => return false,
            }
        }
    }

    /// Applies up to `most` further parts of a multi. If one part failed when the multi was
    /// prepared, nothing is applied. Parts before the failed one report no error, parts after it
    /// `RuntimeInconsistency`.
    fn multi(
        &mut self,
        header: &TxnHeader,
        parts: &[Txn<'_>],
        progress: &mut Progress,
        mut most: usize,
        mut is_full: IsFull<'_>,
        changes: Changes<'_>,
    ) -> Option<Applied> {
        let results = &mut progress.results;
        if results.is_empty() {
            let (mut has_failed, mut sets_acl) = (false, false);
            for part in parts {
                has_failed |= matches!(part, Txn::Error(_));
                sets_acl |= matches!(part, Txn::SetAcl(_));
            }
            if has_failed {
                return Some(Applied::Multi(failed(parts)));
            }
            progress.is_one_step = sets_acl && parts.len() <= FEW_PARTS;
            if progress.is_one_step {
                most = usize::MAX;
                is_full = &|_| false;
            }
            results.reserve_exact(parts.len());
        }
        let rest = &parts[results.len()..];
        let slice = &rest[..rest.len().min(most)];
        let paths = slice.iter().filter_map(Txn::path);
        self.warm(paths.map(str::as_bytes));
        let moves_child = |part: &&Txn<'_>| matches!(part, Txn::Create(_) | Txn::Delete(_));
        self.warm_families(slice.iter().filter(moves_child).filter_map(Txn::path));
        for part in slice {
            results.push(match self.operation(header, part, changes) {
                Ok(stat) => AppliedOp { error: 0, stat },
                Err(error) => AppliedOp { error, stat: None },
            });
            if is_full(self) {
                break;
            }
        }
        let is_whole = results.len() == parts.len();
        is_whole.then(|| Applied::Multi(core::mem::take(results)))
    }

    /// Applies an operation that may stand alone or in a multi.
    fn operation(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        changes: Changes<'_>,
    ) -> Result<Option<Stat>, i32> {
        let result = match txn {
            Txn::Create(create) => self.create(header, create, changes).map(Some),
            Txn::Delete(delete) => self
                .delete(&delete.path, header.zxid, changes)
                .map(|()| None),
            Txn::SetData(set) => self.set_data(header, set, changes).map(Some),
            Txn::SetAcl(set) => self.set_acl(set, header.zxid).map(Some),
            Txn::Check(_) => Ok(None),
            Txn::Error(code) => return Err(*code),
            Txn::Multi(_) | Txn::CreateSession(_) | Txn::CloseSession(_) => {
                Err(ErrorCode::MarshallingError)
            }
        };
        result.map_err(|code| {
            self.hindsight.forget(header.zxid);
            code as i32
        })
    }

    /// Finds the znode at this path unless it was created after `zxid`. Older transactions were for
    /// an earlier znode with the same path, which no longer exists.
    fn find_at(&self, path: &str, zxid: Zxid) -> Option<u32> {
        self.find(path)
            .filter(|&id| self.arena.node(id).czxid <= zxid)
    }

    fn create(
        &mut self,
        header: &TxnHeader,
        create: &CreateTxn<'_>,
        changes: Changes<'_>,
    ) -> Result<Stat, ErrorCode> {
        let path = &*create.path;
        self.settle_usage_for(path);
        let owner = match create.kind {
            CreateKind::Plain { ephemeral } | CreateKind::Plain2 { ephemeral } => match ephemeral {
                true => header.session.0,
                false => 0,
            },
            CreateKind::Container => CONTAINER_OWNER,
            CreateKind::Ttl(ttl) => ttl_owner(ttl).ok_or(ErrorCode::BadArguments)?,
        };
        let parent_path = parent_of(path)?;
        let parent = self
            .find_at(parent_path, header.zxid)
            .ok_or(ErrorCode::NoNode)?;
        self.count_child(parent, parent_path, create.parent_cversion, header.zxid);
        if let Some(existing) = self.find(path) {
            // The snapshot's table of lists may be older than the znode (ZOOKEEPER-3306).
            if self.arena.node(existing).czxid <= header.zxid {
                self.preserve(existing);
                self.replace_acl(existing, &create.acl);
            }
            return Err(ErrorCode::NodeExists);
        }
        let acl = self.acls.intern(&create.acl);
        let stat = StatPersisted {
            czxid: header.zxid,
            mzxid: header.zxid,
            pzxid: header.zxid,
            ctime: header.time,
            mtime: header.time,
            ephemeral_owner: owner,
            ..StatPersisted::default()
        };
        let data = create.data.as_deref();
        let id = self.insert(parent, path, data, acl, &stat);
        // Take the metadata first: for a quota's usage znode, the reply reports the data that was
        // sent, not the counted usage.
        let stat = Znode::new(self, id).stat();
        self.count_created(path, data.unwrap_or_default().len());
        self.tell(ChangeKind::Created, path, acl, parent, changes);
        Ok(stat)
    }

    /// Counts a new child. Neither number is lowered, because the tree may already hold a later
    /// create (ZOOKEEPER-3249). The counter wraps around: -2147483648 follows 2147483647, so the
    /// number that is nearer ahead is the later one.
    fn count_child(&mut self, parent: u32, path: &str, cversion: i32, zxid: Zxid) {
        let old = self.arena.node(parent).stat().cversion;
        let new = match cversion {
            // Very old leaders write -1.
            -1 => old.wrapping_add(1),
            _ => cversion,
        };
        if new.wrapping_sub(old) > 0 {
            self.note_created(parent, new);
            self.preserve(parent);
            self.update_stat(parent, path, |stat| {
                stat.cversion = new;
                stat.pzxid = zxid;
            });
        }
    }

    /// Deletes a znode. Raises the parent's pzxid even if the znode no longer exists. Otherwise
    /// clients that reconnect would miss the deletion (ZOOKEEPER-3125).
    fn delete(&mut self, path: &str, zxid: Zxid, changes: Changes<'_>) -> Result<(), ErrorCode> {
        let parent_path = parent_of(path)?;
        let found = self.find_at(path, zxid);
        let parent = match found {
            Some(id) => Some(self.arena.node(id).parent),
            None => self.find(parent_path),
        };
        let parent = parent.filter(|&id| self.arena.node(id).czxid <= zxid);
        let parent = parent.ok_or(ErrorCode::NoNode)?;
        if zxid > self.arena.node(parent).stat().pzxid {
            self.preserve(parent);
            self.update_stat(parent, parent_path, |stat| stat.pzxid = zxid);
        }
        let id = found.ok_or(ErrorCode::NoNode)?;
        if self.arena.node(id).children().is_empty() {
            self.delete_leaf(id, path, parent, changes);
            return Ok(());
        }
        // The znode had no children when it was deleted. All its present children belong to a later
        // znode with the same path, which the replay will create again.
        self.hindsight.forget(zxid);
        for id in self.arena.subtree(id).into_iter().rev() {
            let znode = Znode::new(self, id);
            let path = znode.path();
            let parent = self.arena.node(id).parent;
            self.delete_leaf(id, &path, parent, changes);
        }
        Ok(())
    }

    fn delete_leaf(&mut self, id: u32, path: &str, parent: u32, changes: Changes<'_>) {
        self.settle_usage_for(path);
        self.preserve(id);
        let bytes = self.arena.node(id).data_len() as i64;
        let acl = self.remove(id, path);
        self.add_usage(path, -bytes, -1);
        self.tell(ChangeKind::Deleted, path, acl, parent, changes);
        self.acls.release(acl);
    }

    fn set_data(
        &mut self,
        header: &TxnHeader,
        set: &SetDataTxn<'_>,
        changes: Changes<'_>,
    ) -> Result<Stat, ErrorCode> {
        let path = root_is_empty(&set.path);
        self.settle_usage_for(path);
        let id = self.find_at(path, header.zxid).ok_or(ErrorCode::NoNode)?;
        if set.reconfig {
            let before = self.config_znode();
            self.config_before = before.map(|(zxid, data)| (zxid, data.into()));
        }
        self.preserve(id);
        let data = set.data.as_deref();
        let longer = self.replace_data(id, data);
        let node = self.arena.node_mut(id);
        node.mtime = header.time;
        node.mzxid = header.zxid;
        node.version = set.version;
        self.update_digest(id, path, data);
        self.add_usage(path, longer, 0);
        let node = self.arena.node(id);
        let parent = if id == ROOT { ROOT } else { node.parent };
        self.tell(ChangeKind::DataChanged, path, node.acl, parent, changes);
        Ok(Znode::new(self, id).stat())
    }

    fn set_acl(&mut self, set: &SetAclTxn<'_>, zxid: Zxid) -> Result<Stat, ErrorCode> {
        let path = root_is_empty(&set.path);
        self.settle_usage_for(path);
        let id = self.find_at(path, zxid).ok_or(ErrorCode::NoNode)?;
        self.preserve(id);
        self.replace_acl(id, &set.acl);
        if self.half_applied {
            self.with_new_lists.insert(id);
        }
        self.update_stat(id, path, |stat| stat.aversion = set.version);
        Ok(Znode::new(self, id).stat())
    }

    /// Deletes up to `most` further znodes for the end of a session: first the `listed` ones, and then all others that it owns.
    fn close_session(
        &mut self,
        header: &TxnHeader,
        listed: &[Cow<'_, str>],
        progress: &mut Progress,
        most: usize,
        is_full: IsFull<'_>,
        changes: Changes<'_>,
    ) -> Option<Applied> {
        let (session, rest) = (header.session, &listed[progress.deleted..]);
        // The ids of unlisted znodes are put back in one step, so there must not be many.
        if progress.deleted == 0 && self.ephemerals_count_of(session) < 2 * listed.len() {
            let ids = || self.ephemerals.set_aside(session);
            progress.set_aside.get_or_insert_with(ids);
        }
        let slice = &rest[..rest.len().min(most)];
        self.warm(slice.iter().map(|path| path.as_bytes()));
        self.warm_families(slice.iter().map(|path| &**path));
        for path in slice {
            // Ignore paths that no longer exist.
            progress.lacked_one |= self.delete(path, header.zxid, changes).is_err();
            progress.deleted += 1;
            if is_full(self) {
                break;
            }
        }
        if progress.deleted < listed.len() {
            return None;
        }
        if let Some(ids) = progress.set_aside.take() {
            let exists = |id| self.arena.contains(id);
            self.ephemerals.put_back(session, ids, exists);
        }
        let is_whole = self.delete_others(header, progress, most - slice.len(), is_full, changes);
        is_whole.then(|| {
            self.sessions.remove(session);
            Applied::Done
        })
    }

    /// Deletes up to `most` further znodes that an ended session owns here. Its transaction does not
    /// list them. The listed ones are deleted, even if another session owned them by now
    /// (ZOOKEEPER-3145). Returns whether none is left.
    fn delete_others(
        &mut self,
        header: &TxnHeader,
        progress: &mut Progress,
        most: usize,
        is_full: IsFull<'_>,
        changes: Changes<'_>,
    ) -> bool {
        let others = self.ephemeral_znodes(header.session, progress.next_other);
        let mut bytes = 0;
        let with_path = |znode: Znode<'_>| {
            let path = (bytes < UNLISTED).then(|| znode.path())?;
            bytes += path.len();
            Some((znode.number(), path))
        };
        let others: Vec<_> = others.take(most).map_while(with_path).collect();
        if progress.lacked_one || !others.is_empty() {
            self.hindsight.forget(header.zxid);
        }
        for (number, path) in &others {
            progress.next_other = number + 1;
            let _ = self.delete(path, header.zxid, changes);
            if is_full(self) {
                break;
            }
        }
        let mut left = self.ephemeral_znodes(header.session, progress.next_other);
        left.next().is_none()
    }

    fn tell(&mut self, kind: ChangeKind, path: &str, acl: u32, parent: u32, changes: Changes<'_>) {
        let acls = &self.acls;
        let parent_acl = self.arena.node(parent).acl;
        let hidden = |number| (!acls.is_public(number)).then(|| acls.list(number));
        for list in self.hindsight.note(hidden(acl), hidden(parent_acl)) {
            self.acls.retire(Some(list));
        }
        let acls = &self.acls;
        changes(Change {
            kind,
            path: if path.is_empty() { "/" } else { path },
            acl: acls.list(acl),
            parent_acl: acls.list(parent_acl),
        });
    }
}

/// Cleanup after a log has been replayed.
impl Tree {
    /// Finishes a replay on a loaded tree: recounts the usage of quotas, and returns the paths of
    /// znodes whose access control lists are still unknown. Only damaged data has such znodes;
    /// nobody has any permission on them.
    pub fn finish_recovery(&mut self) -> Vec<String> {
        self.recount_all();
        if !self.acls.has_unknown() {
            return Vec::new();
        }
        let unknown = |znode: &Znode<'_>| self.acls.is_unknown(znode.acl_number());
        self.znodes()
            .filter(unknown)
            .map(|znode| znode.path())
            .collect()
    }

    /// How many TTL znodes there are although extended types are not enabled. They stay: their
    /// owners only look like sessions that do not exist.
    pub fn disabled_ttl_znodes(&self) -> usize {
        let owners = self.ephemeral_owners();
        let disabled = owners.filter(|owner| self.is_disabled_ttl(*owner));
        disabled.map(|owner| self.ephemerals(owner).count()).sum()
    }

    fn is_disabled_ttl(&self, owner: SessionId) -> bool {
        let emulated = self.config().emulate_353_ttl;
        let extended = EphemeralType::of(owner.0, true, emulated);
        matches!(extended, EphemeralType::Ttl(_)) && !self.sessions.contains(owner)
    }

    /// Deletes ephemeral znodes whose session does not exist, and returns them. A standalone server
    /// and a new leader do this. An intact history has none. A Java server also deletes TTL znodes
    /// while extended types are not enabled; Grevy keeps them. Source: `ZooKeeperServer.loadData`.
    pub fn drop_orphan_ephemerals(&mut self) -> Vec<OrphanEphemeral> {
        let dead = |session: &SessionId| {
            !self.sessions.contains(*session) && !self.is_disabled_ttl(*session)
        };
        let owners = self.ephemeral_owners().filter(dead);
        let mut orphans: Vec<OrphanEphemeral> = owners
            .flat_map(|session| {
                let paths = self.ephemerals(session);
                paths.map(move |path| OrphanEphemeral { path, session })
            })
            .collect();
        // Keep a znode that was created after the last transaction: the log was not replayed that
        // far.
        orphans.retain(|orphan| {
            let deleted = self.delete(&orphan.path, self.last_zxid, &mut |_| {});
            deleted.is_ok()
        });
        self.settle_usage();
        if !orphans.is_empty() {
            // No transaction says that they are gone.
            self.hindsight.forget(self.last_zxid);
        }
        orphans
    }
}

/// An ephemeral znode whose session did not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrphanEphemeral {
    /// The znode's path.
    pub path: String,
    /// The session that owned the znode.
    pub session: SessionId,
}

/// Returns the results of a multi of which one part failed.
fn failed(parts: &[Txn<'_>]) -> Vec<AppliedOp> {
    let error = |error| AppliedOp { error, stat: None };
    let mut other = ErrorCode::Ok;
    let results = parts.iter().map(|part| match part {
        Txn::Error(code) => {
            other = ErrorCode::RuntimeInconsistency;
            error(*code)
        }
        _ => error(other as i32),
    });
    results.collect()
}

/// Returns the parent's path, empty for the root's children. The root and malformed paths have no
/// parent.
fn parent_of(path: &str) -> Result<&str, ErrorCode> {
    match split_last(path) {
        Some((_, "")) | None => Err(ErrorCode::BadArguments),
        Some((parent, _)) => Ok(parent),
    }
}

fn root_is_empty(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

#[cfg(test)]
mod tests;
