//! Prepares delete and deleteContainer, and removes znodes for all operations.

use super::doomed::{Doomed, Entry};
use super::{Preparer, next_version, parent_of};
use crate::ephemeral_type::EphemeralType;
use crate::warm::AT_ONCE;
use alloc::vec::Vec;
use grevy_proto::acl::perms;
use grevy_proto::path::above;
use grevy_proto::request::{Delete, PathOnly};
use grevy_proto::txn::{DeleteTxn, Txn};
use grevy_proto::{ErrorCode, SessionId};

impl Preparer<'_> {
    pub(super) fn delete<'r>(&mut self, request: &Delete<'r>) -> Result<Txn<'r>, ErrorCode> {
        self.context.session_state?;
        let path = &*request.path;
        let parent = self.find(self.at(deletable(path)?))?;
        self.permit(&parent, perms::DELETE)?;
        let znode = self.find(self.at(path))?;
        next_version(znode.stat().version, request.version)?;
        if znode.child_count() > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        self.remove_found(path, znode.digest(), znode.data_len());
        Ok(Txn::Delete(DeleteTxn {
            path: request.path.clone(),
            container: false,
        }))
    }

    /// Prepares a deleteContainer. The leader's reaper sends it without a session, after looking at
    /// the tree a while ago; so check again whether the znode is due. A client needs the same
    /// permission as for a delete.
    pub(super) fn delete_container<'r>(
        &mut self,
        request: &PathOnly<'r>,
    ) -> Result<Txn<'r>, ErrorCode> {
        let is_reaper = self.context.session == SessionId::NONE;
        if !is_reaper {
            self.context.session_state?;
        }
        let path = &*request.path;
        let parent_path = deletable(path)?;
        if !is_reaper {
            self.permit(&self.find(self.at(parent_path))?, perms::DELETE)?;
        }
        let znode = self.find(self.at(path))?;
        if znode.child_count() > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        let is_due = match znode.kind(self.tree.config()) {
            EphemeralType::Ephemeral(_) => false,
            EphemeralType::Persistent => !is_reaper,
            EphemeralType::Container => true,
            EphemeralType::Ttl(ttl) => {
                !is_reaper || self.context.time.saturating_sub(znode.stat().mtime) > ttl
            }
        };
        if !is_due {
            return Err(ErrorCode::BadVersion);
        }
        self.remove_found(path, znode.digest(), znode.data_len());
        Ok(Txn::Delete(DeleteTxn {
            path: request.path.clone(),
            container: true,
        }))
    }

    /// Records that the znode is deleted, if it exists, and updates its parent.
    pub(super) fn remove(&mut self, path: &str) {
        if let Some(znode) = self.look(self.at(path)) {
            self.remove_found(path, znode.digest(), znode.data_len());
        }
    }

    /// Like [`Preparer::remove`] for a znode with this digest and so many bytes of data.
    fn remove_found(&mut self, path: &str, digest: u32, data_len: usize) {
        self.count_children(above(path), -1, None);
        self.remove_alone(path, digest, data_len);
    }

    /// Like [`Preparer::remove`] for each of many znodes without children. Takes less time if siblings follow each other.
    pub(super) fn remove_leaves(&mut self, leaves: &Doomed) {
        let parent = |znode: &Entry| above(leaves.path(znode));
        let families = leaves.znodes().chunk_by(|a, b| parent(a) == parent(b));
        let families: Vec<_> = families.map(|it| (parent(&it[0]), it)).collect();
        self.expect_znodes(leaves.znodes().len() + families.len());
        for some in families.chunks(AT_ONCE) {
            let parents = some.iter().map(|(parent, _)| parent.as_bytes());
            self.pending.warm(self.tree, parents);
            for (parent, siblings) in some {
                self.count_children(parent, -siblings.len().cast_signed(), None);
                self.remove_each(leaves, siblings);
            }
        }
    }

    /// Records that the znode at `top` is deleted with its descendants. `subtree` has all of them.
    pub(super) fn remove_subtree(&mut self, top: &str, subtree: &Doomed) {
        self.expect_znodes(subtree.znodes().len());
        self.count_children(above(top), -1, None);
        self.remove_each(subtree, subtree.znodes());
    }

    fn remove_each(&mut self, list: &Doomed, znodes: &[Entry]) {
        for znode in znodes {
            self.remove_alone(list.path(znode), znode.digest, znode.data_len);
        }
    }

    /// Records that a znode is deleted, and leaves its parent as it is.
    fn remove_alone(&mut self, path: &str, digest: u32, data_len: usize) {
        self.write(self.at(path), digest, None);
        self.add_usage(path, -(data_len as i64), -1);
    }
}

/// Returns the parent's path. Built-in znodes are refused.
pub(super) fn deletable(path: &str) -> Result<&str, ErrorCode> {
    match path {
        "/" | "/zookeeper" | "/zookeeper/quota" | "/zookeeper/config" => {
            Err(ErrorCode::BadArguments)
        }
        _ => parent_of(path),
    }
}
