//! Prepares writes in the dialect of ClickHouse Keeper. They become transactions that ZooKeeper's own
//! servers understand, too. Source: `KeeperStorageImpl.cpp` of ClickHouse.

use super::delete::deletable;
use super::doomed::Doomed;
use super::draft::UNKNOWN;
use super::multi::check_shape;
use super::pending::View;
use super::{Preparer, validate};
use crate::ephemeral_type::EphemeralType;
use crate::tree::TreeConfig;
use crate::warm::AT_ONCE;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::acl::perms;
use grevy_proto::dialect::{Part, Recursive, decode_parts, judge};
use grevy_proto::jute::growth_by_decoding;
use grevy_proto::multi::MultiOp;
use grevy_proto::request::{Create, CreateMode, Delete};
use grevy_proto::txn::{CheckTxn, DeleteTxn, Txn};
use grevy_proto::{ErrorCode, OpCode, Reader, SessionId, Stat, Zxid};

impl Preparer<'_> {
    /// Prepares all parts, or none. Each becomes one transaction, and a removal of several znodes
    /// becomes one for each of them, the topmost last. A part that changes nothing becomes a check.
    pub(super) fn dialect<'r>(&mut self, record: &'r [u8]) -> Result<Txn<'r>, ErrorCode> {
        let parts = decode_parts(&mut Reader::new(record));
        let parts = parts.map_err(|_| ErrorCode::MarshallingError)?;
        for part in &parts {
            if let Part::Usual(op) = part {
                check_shape(op)?;
            }
        }
        // The transaction may be as long as that of the longest request.
        self.room += self.context.config.request_bytes - record.len();
        let count = parts.len();
        let mut txns = Vec::with_capacity(count);
        let mut failed = None;
        self.pending.begin_undo();
        self.expect_znodes(count);
        let mut parts = parts.into_iter();
        for at in 0..count {
            if at % AT_ONCE == 0 && count > 1 {
                let next = parts.as_slice().iter().take(AT_ONCE);
                let paths = next.map(|part| part.path().as_bytes());
                self.pending.warm(self.tree, paths);
            }
            let Some(part) = parts.next() else { break };
            if let Err(code) = self.dialect_part(part, &mut txns) {
                self.pending.roll_back(self.tree);
                failed = Some((at, code));
                break;
            }
        }
        self.pending.keep();
        if let Some((at, code)) = failed {
            txns.clear();
            txns.resize(at, nothing("/".into()));
            txns.push(Txn::Error(code.wire()));
            txns.resize(count, Txn::Error(ErrorCode::RuntimeInconsistency.wire()));
        }
        Ok(Txn::Multi(txns))
    }

    fn dialect_part<'r>(
        &mut self,
        part: Part<'r>,
        txns: &mut Vec<Txn<'r>>,
    ) -> Result<(), ErrorCode> {
        let txn = match part {
            Part::Usual(op) => self.part(op)?,
            Part::CheckNotExists(check) => {
                self.judge(OpCode::CheckNotExists, check.path, check.version, None)?
            }
            Part::CheckStat(check) => {
                let stat = Some(&check.stat);
                self.judge(OpCode::CheckStat, check.path, check.version, stat)?
            }
            Part::CreateIfNotExists(create) => self.create_if_not_exists(create)?,
            Part::TryRemove(delete) => self.try_remove(&delete)?,
            Part::RemoveRecursive(request) => return self.remove_recursive(&request, txns),
        };
        txns.push(txn);
        Ok(())
    }

    fn judge<'r>(
        &self,
        op: OpCode,
        path: Cow<'r, str>,
        version: i32,
        expected: Option<&Stat>,
    ) -> Result<Txn<'r>, ErrorCode> {
        self.context.session_state?;
        validate(&path)?;
        let found = match self.look(self.at(&path)) {
            Some(znode) => {
                self.permit(&znode, perms::READ)?;
                Some(shown(&znode, self.tree.config()))
            }
            None => None,
        };
        if found.zip(expected).is_some_and(compares_unknown) {
            self.spoil_draft();
        }
        judge(op, version, expected, found.as_ref())?;
        Ok(nothing(path))
    }

    fn create_if_not_exists<'r>(&mut self, create: Create<'r>) -> Result<Txn<'r>, ErrorCode> {
        // There is no telling whether a znode exists that is yet to get its number.
        if CreateMode::from_wire(create.flags).is_none_or(CreateMode::is_sequential) {
            return Err(ErrorCode::BadArguments);
        }
        let path = create.path.clone();
        match self.part(MultiOp::Create(OpCode::Create, create)) {
            Err(ErrorCode::NodeExists) => Ok(nothing(path)),
            result => result,
        }
    }

    fn try_remove<'r>(&mut self, delete: &Delete<'r>) -> Result<Txn<'r>, ErrorCode> {
        match self.delete(delete) {
            Err(ErrorCode::NoNode | ErrorCode::BadVersion | ErrorCode::NotEmpty) => {
                self.nothing_at_any(delete.path.clone())
            }
            result => result,
        }
    }

    /// Like [`nothing`], for a path that may be invalid, and longer than in the request.
    fn nothing_at_any<'r>(&mut self, path: Cow<'r, str>) -> Result<Txn<'r>, ErrorCode> {
        let left = self.room.checked_sub(growth_by_decoding(&path));
        self.room = left.ok_or(ErrorCode::BadArguments)?;
        Ok(nothing(path))
    }

    /// Deletes a znode with everything below it. Refuses with `NotEmpty` if there are more znodes than
    /// the client allows or a transaction can hold: ClickHouse then deletes them in smaller steps.
    fn remove_recursive<'r>(
        &mut self,
        request: &Recursive<'r>,
        txns: &mut Vec<Txn<'r>>,
    ) -> Result<(), ErrorCode> {
        self.context.session_state?;
        let top = &*request.path;
        let parent = self.look(self.at(deletable(top)?));
        if let Some(parent) = &parent {
            self.permit(parent, perms::DELETE)?;
        }
        if parent.is_none() || self.look(self.at(top)).is_none() {
            txns.push(self.nothing_at_any(request.path.clone())?);
            return Ok(());
        }
        let mut subtree = self.subtree(top, request.limit())?;
        subtree.sort();
        self.remove_subtree(top, &subtree);
        // Children come before their parents, because their paths are greater.
        txns.extend(subtree.paths().rev().map(|path| {
            Txn::Delete(DeleteTxn {
                path: Cow::Owned(path.into()),
                container: false,
            })
        }));
        Ok(())
    }

    /// Returns a znode and everything below it, as they will be once everything
    /// proposed so far is applied.
    fn subtree(&mut self, top: &str, limit: usize) -> Result<Doomed, ErrorCode> {
        let mut found = self.applied_subtree(top, limit)?;
        // The search looks at all writes under way, so it is left out if no child is missing.
        if !found.is_whole() {
            let mut proposed = self.pending.below(top);
            for path in found.paths() {
                proposed.remove(path);
            }
            for path in &proposed {
                if let Some(znode) = self.look(self.at(path)) {
                    self.permit(&znode, perms::DELETE)?;
                    self.room = found.add(path, &znode, self.room, limit)?;
                }
            }
        }
        debug_assert!(found.is_whole(), "znodes below {top} were not found");
        Ok(found)
    }

    /// Like [`Preparer::subtree`], but may leave out znodes whose creation is only proposed.
    fn applied_subtree(&mut self, top: &str, limit: usize) -> Result<Doomed, ErrorCode> {
        let tree = self.tree;
        let (mut found, mut path) = (Doomed::default(), String::from(top));
        let mut applied = tree.get(top);
        // Parents with the children that follow. Each child is looked at by itself: a refusal must not
        // take longer because there are a million.
        let mut families = Vec::new();
        loop {
            // If the znode is to be deleted, its children are to be deleted as well.
            if let Some(znode) = self.pending.look_with(self.at(&path), || applied) {
                self.permit(&znode, perms::DELETE)?;
                // A znode that is to be deleted and created again loses its applied children, too.
                let parent = applied.filter(|it| {
                    znode.child_count() > 0 && it.persisted().czxid == znode.stat().czxid
                });
                tree.warm_children(parent.into_iter());
                self.room = found.add(&path, &znode, self.room, limit)?;
                families.extend(parent.map(|it| (path.clone(), it.child_znodes())));
            }
            applied = loop {
                let Some((parent, children)) = families.last_mut() else {
                    return Ok(found);
                };
                if let Some(child) = children.next() {
                    path.clear();
                    path.extend([parent, "/", child.name()]);
                    break Some(child);
                }
                families.pop();
            };
        }
    }
}

/// Whether a check may compare a zxid or a time that a draft does not know yet.
fn compares_unknown((found, expected): (Stat, &Stat)) -> bool {
    let zxids = |stat: &Stat| [stat.czxid, stat.mzxid, stat.pzxid];
    let takes_any = zxids(expected) == [Zxid(-1); 3] && [expected.ctime, expected.mtime] == [-1; 2];
    zxids(&found).contains(&UNKNOWN) && !takes_any
}

/// A transaction without effect. Its version is that of a check for any version.
fn nothing(path: Cow<'_, str>) -> Txn<'_> {
    Txn::Check(CheckTxn { path, version: -1 })
}

/// The metadata as clients will see it; the same as [`Znode::stat`].
fn shown(znode: &View<'_>, config: &TreeConfig) -> Stat {
    let stat = znode.stat();
    let num_children = znode.child_count() as i32;
    Stat {
        czxid: stat.czxid,
        mzxid: stat.mzxid,
        ctime: stat.ctime,
        mtime: stat.mtime,
        version: stat.version,
        cversion: stat.cversion.wrapping_mul(2).wrapping_sub(num_children),
        aversion: stat.aversion,
        ephemeral_owner: match znode.kind(config) {
            EphemeralType::Ephemeral(session) => session,
            _ => SessionId::NONE,
        },
        data_length: znode.data_len() as i32,
        num_children,
        pzxid: stat.pzxid,
    }
}
