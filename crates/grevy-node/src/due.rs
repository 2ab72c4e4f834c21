//! Answers requests of a learner's clients that get no transaction of their own, when their turn has come.

use crate::clients::Clients;
use crate::connection::CloseReason;
use crate::forwarding::{Kind, SyncOf, Waiting};
use crate::node::Node;
use crate::time::Now;
use crate::watches::Watches;
use grevy_proto::{Encode, ErrorCode, OpCode, SessionId};
use grevy_tree::Tree;

impl Node {
    pub(crate) fn has_answered_sync(&self) -> bool {
        let first = self.answered_syncs.front();
        first.is_some_and(|(after, ..)| *after <= self.applied)
    }

    /// Answers a request that a lost leader left unanswered, while a later one of the same session
    /// is in the history. Everything that leader put into the history is known by then, and a sync
    /// asks for no more.
    pub(crate) fn complete_passed(
        &self,
        passed: &Waiting,
        now: Now,
        tree: &Tree,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        let view = self.view(now, tree, watches);
        clients.with(passed.client, |c| match &passed.kind {
            // The client has no session yet, and connects again.
            _ if passed.request.op == OpCode::CreateSession => c.close_newcomer(),
            Kind::Sync { path } => c.complete(ErrorCode::Ok, |out| path.encode(out), view),
            Kind::Write => c.complete(ErrorCode::ConnectionLoss, |_| {}, view),
            Kind::Refusal(code) => c.complete(*code, |_| {}, view),
            Kind::LocalClose => {
                c.complete(ErrorCode::Ok, |_| {}, view);
                c.close(CloseReason::SessionClosed(passed.request.session));
            }
        });
    }

    pub(crate) fn refuse_all_due(
        &mut self,
        now: Now,
        tree: &Tree,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        for session in self.forwarding.take_due() {
            self.refuse_due(session, now, tree, watches, clients);
        }
    }

    /// Answers the session's requests that waited only for those before them, and sends requests
    /// that were held back until then.
    pub(crate) fn refuse_due(
        &mut self,
        session: SessionId,
        now: Now,
        tree: &Tree,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        // Earlier requests may still be in the queue, from this server's time as leader.
        if self.starting || self.peer.hands_over() {
            return;
        }
        loop {
            self.release_held(now, tree, session);
            let Some(waiting) = self.forwarding.take_refusal(session) else {
                break;
            };
            if matches!(waiting.kind, Kind::LocalClose) {
                self.end_local(session);
            }
            self.complete_passed(&waiting, now, tree, watches, clients);
        }
    }

    /// Completes the next sync that the leader [has answered](Node::has_answered_sync), from the state that was committed then.
    pub(crate) fn complete_sync(
        &mut self,
        now: Now,
        tree: &Tree,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        match self.answered_syncs.pop_front() {
            Some((_, SyncOf::Client(session, client, number))) => {
                if let Some(path) = self.forwarding.take_sync(session, client, number) {
                    let view = self.view(now, tree, watches);
                    clients.with(client, |c| {
                        c.complete(ErrorCode::Ok, |out| path.encode(out), view);
                    });
                    self.refuse_due(session, now, tree, watches, clients);
                }
            }
            Some((_, SyncOf::Resuming(session, client))) => {
                self.caught_up(now, clients, session, client);
            }
            Some((_, SyncOf::Observer(_) | SyncOf::Announcement)) | None => {}
        }
    }
}
