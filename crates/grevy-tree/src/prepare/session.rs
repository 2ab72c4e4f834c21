//! Prepares the end of a session.

use super::Preparer;
use crate::ephemeral_type::EphemeralType;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use grevy_proto::ErrorCode;
use grevy_proto::txn::Txn;

impl Preparer<'_> {
    /// Deletes all ephemeral znodes of the session, including proposed ones. The session need not
    /// be known: this is its last request, or was made for it. A session that has moved goes on
    /// elsewhere, so its request is refused here. ZooKeeper accepts it from any server.
    pub(super) fn close_session(&mut self) -> Result<Txn<'static>, ErrorCode> {
        let moved = ErrorCode::SessionMoved;
        if self.context.session_state == Err(moved) {
            return Err(moved);
        }
        let session = self.context.session;
        let kept = self
            .tree
            .ephemerals(session)
            .filter(|path| self.pending.leaves_ephemeral(self.tree, path, session));
        let mut paths: Vec<Cow<'static, str>> = kept.map(Cow::Owned).collect();
        let is_new = |path: &&str| {
            self.tree
                .get(path)
                .is_none_or(|znode| znode.kind() != EphemeralType::Ephemeral(session))
        };
        let new = self.pending.ephemerals(session).filter(is_new);
        paths.extend(new.map(|path| Cow::Owned(path.into())));
        // Sort, so that the result does not depend on which transactions are already applied.
        paths.sort_unstable();
        self.remove_all(&paths);
        if !self.context.config.close_session_paths {
            return Ok(Txn::CloseSession(None));
        }
        // Shorten a list that would not fit a record, which would stop all servers. They also
        // delete znodes that are not listed.
        let mut room = self.room;
        paths.retain(|path| {
            let left = room.checked_sub(path.len() + 4);
            room = left.unwrap_or(0);
            left.is_some()
        });
        Ok(Txn::CloseSession(Some(paths)))
    }
}
