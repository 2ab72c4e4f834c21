//! Prepares the end of a session.

use super::Preparer;
use super::doomed::Doomed;
use super::pending::Hashed;
use crate::ephemeral_type::EphemeralType;
use crate::znode::PathMaker;
use alloc::borrow::Cow;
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
        let mut znodes = self.ephemerals();
        znodes.sort();
        self.remove_leaves(&znodes);
        if !self.context.config.close_session_paths {
            return Ok(Txn::CloseSession(None));
        }
        // Shorten a list that would not fit a record, which would stop all servers. They also
        // delete znodes that are not listed.
        let mut room = self.room;
        let fits = |path: &&str| {
            let left = room.checked_sub(path.len() + 4);
            room = left.unwrap_or(0);
            left.is_some()
        };
        let listed = znodes.paths().take_while(fits);
        let paths = listed.map(|path| Cow::Owned(path.into()));
        Ok(Txn::CloseSession(Some(paths.collect())))
    }

    /// Returns the znodes that the session will own once everything proposed so far is applied.
    fn ephemerals(&self) -> Doomed {
        let (tree, session) = (self.tree, self.context.session);
        let own = EphemeralType::Ephemeral(session);
        let (mut znodes, mut paths) = (Doomed::default(), PathMaker::default());
        for applied in tree.ephemeral_znodes(session, 0) {
            let path = paths.text_of(&applied);
            let at = Hashed::new(tree, path);
            let znode = self.pending.look_with(at, || Some(applied));
            if let Some(znode) = znode.filter(|znode| znode.kind(tree.config()) == own) {
                znodes.push(path, &znode);
            }
        }
        let is_new = |path: &&str| tree.get(path).is_none_or(|znode| znode.kind() != own);
        for path in self.pending.ephemerals(session).filter(is_new) {
            if let Some(znode) = self.look(self.at(path)) {
                znodes.push(path, &znode);
            }
        }
        znodes
    }
}
