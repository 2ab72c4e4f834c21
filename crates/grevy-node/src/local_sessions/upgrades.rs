//! Upgrades of local sessions (`localSessionsUpgradingEnabled`). A local session becomes a global one under the same id
//! when its client asks for an ephemeral znode. Its createSession goes to the leader ahead of that request.
//!
//! A session must never be local here and global in the ensemble. The leader would not hear of its client, and would
//! end the session while this server goes on serving it (P17, P18).

use super::{LocalSessions, run_of};
use crate::connection::ClientId;
use crate::forwarding::{Kind, Waiting};
use crate::node::{Node, Queued};
use crate::request::{Asker, Request};
use crate::resending::Proposed;
use crate::time::{Now, Time};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::dialect::{Part, decode_parts};
use grevy_proto::multi::{MultiOp, decode_multi};
use grevy_proto::request::{Create, CreateMode, CreateTtl};
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, SessionId, Zxid};
use grevy_tree::Tree;

impl Node {
    /// Makes the session a global one, if the request needs that.
    ///
    /// # Errors
    /// `EphemeralOnLocalSession`: the request needs that, and upgrading is off. Source:
    /// `QuorumZooKeeperServer.checkUpgradeSession`.
    pub(crate) fn upgrade(
        &mut self,
        now: Now,
        tree: &Tree,
        client: ClientId,
        request: &Request<'_>,
    ) -> Result<(), ErrorCode> {
        let session = request.session;
        if !self.local.clock.knows(session) || !makes_ephemerals(request) {
            return Ok(());
        }
        if !self.config.upgrade_local_sessions {
            return Err(ErrorCode::EphemeralOnLocalSession);
        }
        let opening = Request::open_session(session, self.local.clock.timeout(session));
        self.make_global(session, now.time);
        self.local.upgrading.insert(session);
        match self.decides_writes() {
            true => self.decide(now, tree, Asker::Node, &opening),
            false => self.send_or_hold(tree, Waiting::new(client, opening, Kind::Write)),
        }
        Ok(())
    }

    /// Notes that the ensemble knows the session, and forgets any local copy.
    pub(crate) fn upgraded(&mut self, session: SessionId, now: Time) {
        self.local.upgrading.remove(&session);
        if self.local.clock.knows(session) {
            self.make_global(session, now);
        }
    }

    /// Handles the end of a global session.
    pub(crate) fn global_ended(&mut self, session: SessionId) {
        self.revalidations.forget(session);
        self.local.forget_upgrade(session);
        if self.has_local_sessions() {
            self.local.note_end(session);
        }
    }

    fn make_global(&mut self, session: SessionId, now: Time) {
        let timeout = self.local.clock.timeout(session);
        let client = self.local.clock.remove(session);
        if !self.clock.knows(session) {
            self.clock.open(session, timeout, now);
        }
        if let Some(client) = client {
            self.clock.attach(session, client, timeout, now);
        }
    }

    /// Sessions that are about to become global, with their timeouts.
    pub(crate) fn upgrading(&self, tree: &Tree) -> Vec<(SessionId, Duration)> {
        let sessions = self.local.upgrading.iter();
        sessions
            .filter(|session| !tree.sessions().contains(**session))
            .map(|session| (*session, self.clock.timeout(*session)))
            .collect()
    }

    /// Makes local sessions global that the tree knows. A new tree may bring an upgrade that seemed lost.
    /// Call this once the clock of global sessions matches the tree.
    pub(crate) fn adopt_upgrades(&mut self, now: Time) {
        let first = self.first_local_id();
        let global = self.clock.all_from(first).map(|(session, ..)| session);
        let own = global.take_while(|session| *session < run_of(first));
        let both: Vec<_> = own.filter(|it| self.local.clock.knows(*it)).collect();
        for session in both {
            self.make_global(session, now);
        }
        let LocalSessions { clock, doubted, .. } = &mut self.local;
        doubted.retain(|session| clock.knows(*session));
    }

    /// Makes sessions local again whose createSession is not in the history, and will not be sent again.
    pub(crate) fn settle_upgrades(&mut self, tree: &Tree, now: Now) {
        if self.local.upgrading.is_empty() {
            return;
        }
        let proposed = Proposed::of(&self.queue);
        for session in core::mem::take(&mut self.local.upgrading) {
            if tree.sessions().contains(session) {
                continue;
            }
            if self.forwarding.opens(session) || proposed.opens(session) {
                self.local.upgrading.insert(session);
                continue;
            }
            self.make_local(session, now.time);
            self.local.doubted.insert(session);
        }
    }

    /// Notes that all earlier requests of the session are applied here, or never will be.
    pub(crate) fn end_doubt(&mut self, session: SessionId) {
        self.local.doubted.remove(&session);
    }

    /// Makes a session local again whose createSession will never be sent. Its client was last heard at `heard`.
    pub(crate) fn cancel_upgrade(&mut self, session: SessionId, heard: Time) {
        if self.local.upgrading.remove(&session) {
            self.make_local(session, heard);
        }
    }

    fn make_local(&mut self, session: SessionId, heard: Time) {
        let timeout = self.clock.timeout(session);
        let client = self.clock.remove(session);
        self.local.clock.open(session, timeout, heard);
        if let Some(client) = client {
            self.local.clock.attach(session, client, timeout, heard);
        }
    }

    /// Forgets upgrades of sessions that a queued transaction closes, before another tree takes the place of the queue.
    /// Otherwise such a session would pass for one that was never opened.
    pub(crate) fn forget_closed_upgrades(&mut self) {
        for queued in &self.queue {
            if let Queued::Txn { header, .. } = queued
                && header.op == OpCode::CloseSession.wire()
            {
                self.local.forget_upgrade(header.session);
            }
        }
    }

    /// Leaves it to the leader's history whether sessions exist whose upgrades were sent, if a `snapshot` skips transactions.
    /// A snapshot without such a session does not tell whether the session was never opened, or has ended (P18).
    pub(crate) fn forget_upgrades_within(&mut self, snapshot: Zxid) {
        let is_last =
            |it: &Queued| matches!(it, Queued::Txn { header, .. } if header.zxid == snapshot);
        if snapshot <= self.applied || self.queue.iter().any(is_last) {
            return;
        }
        let is_unsent = |session: &SessionId| {
            let client = self.clock.client(*session);
            client.is_some_and(|client| self.forwarding.holds_opening(*session, client))
        };
        self.local.upgrading.retain(is_unsent);
        self.local.has_forgotten |= !self.local.doubted.is_empty();
        for session in core::mem::take(&mut self.local.doubted) {
            self.local.clock.remove(session);
        }
    }
}

impl LocalSessions {
    /// Keeps a session that has ended as a global one from going on as a local one.
    fn forget_upgrade(&mut self, session: SessionId) {
        self.upgrading.remove(&session);
        if self.doubted.remove(&session) {
            self.clock.remove(session);
        }
    }
}

/// Whether a request makes ephemeral znodes. An undecodable one makes none.
fn makes_ephemerals(request: &Request<'_>) -> bool {
    let is_ephemeral = |create: &Create<'_>| {
        CreateMode::from_wire(create.flags).is_some_and(CreateMode::is_ephemeral)
    };
    // In a multi, the flags alone tell the kind of a znode.
    let is_such_part = |op: &MultiOp<'_>| match op {
        MultiOp::Create(_, create) | MultiOp::CreateTtl(CreateTtl { create, .. }) => {
            is_ephemeral(create)
        }
        _ => false,
    };
    let mut reader = Reader::new(&request.record);
    match request.op {
        OpCode::Create | OpCode::Create2 => {
            Create::decode(&mut reader).is_ok_and(|create| is_ephemeral(&create))
        }
        OpCode::Multi => decode_multi(&mut reader).is_ok_and(|ops| ops.iter().any(is_such_part)),
        OpCode::DialectMulti => decode_parts(&mut reader).is_ok_and(|parts| {
            parts.iter().any(|part| match part {
                Part::Usual(op) => is_such_part(op),
                Part::CreateIfNotExists(create) => is_ephemeral(create),
                _ => false,
            })
        }),
        _ => false,
    }
}
