//! Resuming sessions. Source: `ZooKeeperServer.reopenSession`, `Learner.validateSession`.
//!
//! A learner asks its leader whether the session is still open. A leader that has been replaced may say no in error, and the
//! client would give up a live session. A refusal therefore waits until a quorum has confirmed the leader.

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason, Connect, Connection};
use crate::forwarding::sync_request;
use crate::node::{Node, Queued};
use crate::output::Service;
use crate::session_clock::Owner;
use crate::signs::Sign;
use crate::time::{Now, Time};
use grevy_proto::SessionId;
use grevy_proto::quorum::{Packet, STRAGGLER};
use grevy_zab::LinkId;

/// Longest queue in which a leader searches for the writes of a session that is resumed. Behind a longer one, reads always wait.
const SEARCHED: usize = 1024;

/// A client that resumes a session at a learner.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Resuming {
    pub ask: Connect,
    /// The beginning of the wait.
    pub since: Time,
    /// The leader's answer whether the session is open.
    pub is_open: Option<bool>,
    /// Whether everything that the session asked for before is applied here.
    pub is_caught_up: bool,
}

impl Node {
    /// Answers a handshake that names a session, now or later.
    pub(crate) fn resume(&mut self, now: Now, clients: &impl Clients, ask: Connect) {
        // Between servers, the numbers from `STRAGGLER` to -1 stand for no session.
        if (STRAGGLER.0..0).contains(&ask.session.0) {
            clients.with(ask.client, |c| c.session_refused(ask.session));
            return;
        }
        if clients.drops_stale(ask.client) {
            return self.hear_stale(now, ask);
        }
        // The session's present connection ends first, as in ZooKeeper.
        self.cut_off_present(clients, ask.session);
        if !ask.password_matches {
            clients.with(ask.client, |c| c.session_refused(ask.session));
            return;
        }
        if self.local.clock.knows(ask.session) {
            return self.resume_local(now, clients, ask);
        }
        if self.decides_writes() {
            let attached = self
                .clock
                .attach(ask.session, ask.client, ask.timeout, now.time)
                .is_some();
            match attached {
                true => self.resume_here(now, clients, ask),
                false => self.refuse_when_confirmed(clients, ask),
            }
            return;
        }
        self.resume_later(now.time, ask, false);
    }

    /// Tells a client of this leader that its session goes on. Its reads wait for the session's earlier writes.
    /// A client that looks whether its unanswered create took effect would otherwise create a second znode (P1).
    pub(crate) fn resume_here(&mut self, now: Now, clients: &impl Clients, ask: Connect) {
        let (client, session) = (ask.client, ask.session);
        let is_earlier =
            |it: &Queued| matches!(it, Queued::Txn { header, .. } if header.session == session);
        let waits = self.queue.len() > SEARCHED || self.queue.iter().any(is_earlier);
        // One call does both, because another thread may hand in a frame as soon as the session is open.
        let open = |c: &mut Connection| {
            let is_waiting = c.session_opened(session, now.time) && waits;
            is_waiting.then(|| c.await_earlier_writes())
        };
        if clients.with(client, open).flatten().is_some() {
            self.queue.push_back(Queued::Resumed { client, session });
        }
    }

    /// Notes that the earlier writes of a resumed session are applied.
    pub(crate) fn has_caught_up_here(&mut self, session: SessionId, client: ClientId) {
        // These writes may have come through another server, but do not show that the session has moved there.
        if self.clock.client(session) == Some(client) {
            self.clock.asked(session, true);
        }
    }

    /// Refuses a session that this leader does not have, or is ending.
    fn refuse_when_confirmed(&mut self, clients: &impl Clients, ask: Connect) {
        let (client, session) = (ask.client, ask.session);
        if !self.peer.is_member() {
            clients.with(client, |c| c.session_refused(session));
            return;
        }
        let number = self.begin_sync();
        self.queue.push_back(Queued::Ended {
            client,
            session,
            number,
        });
    }

    /// Takes a handshake whose client has given up only as a sign of life. The client may have another connection by now,
    /// and must not lose its session there.
    fn hear_stale(&mut self, now: Now, ask: Connect) {
        if !ask.password_matches {
            return;
        }
        self.clock.heard(ask.session, now.time);
        if !self.peer.leads() && !self.is_surely_local(ask.session) {
            self.also_heard
                .push(Sign::new(ask.session, ask.timeout, now.time));
        }
    }

    /// Resumes the session after the leader confirms it and this server has caught up. `is_open`:
    /// the leader need not be asked.
    pub(crate) fn resume_later(&mut self, now: Time, ask: Connect, is_open: bool) {
        let resuming = Resuming {
            ask,
            since: now,
            is_open: is_open.then_some(true),
            is_caught_up: false,
        };
        self.ask_leader(&resuming);
        self.resuming.entry(ask.session).or_default().push(resuming);
    }

    /// Asks the leader everything that must be known before a session goes on here.
    ///
    /// Transactions are matched to requests by session and request number, and a client may restart
    /// its numbers on each connection. So all earlier requests of the session, here or at another
    /// server, must be over first.
    fn ask_leader(&mut self, resuming: &Resuming) {
        let Connect {
            client,
            session,
            timeout,
            ..
        } = resuming.ask;
        if self.service == Service::Open
            && let Some(link) = self.peer.leader_link()
        {
            if resuming.is_open.is_none() {
                let timeout = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
                self.revalidations.push_own(session, timeout);
                let packet = Packet::Revalidate { session, timeout };
                self.peer.send(link, packet);
            }
            self.forwarding.push_resuming(session, client);
            self.peer.send(link, sync_request(session));
        }
    }

    /// Asks the new leader about the sessions that clients want to resume.
    pub(crate) fn resume_again(&mut self, now: Now, clients: &impl Clients) {
        for (_, resuming) in core::mem::take(&mut self.resuming) {
            for Resuming { ask, .. } in resuming {
                self.resume(now, clients, ask);
            }
        }
    }

    /// Handles the leader's answer whether a session is open. Answers come in the order of the
    /// questions.
    pub(crate) fn revalidated(
        &mut self,
        now: Now,
        clients: &impl Clients,
        session: SessionId,
        valid: bool,
    ) {
        let Some(resuming) = self.resuming.get_mut(&session) else {
            return;
        };
        let Some(at) = resuming.iter().position(|it| it.is_open.is_none()) else {
            return;
        };
        let valid = valid || self.local.clock.knows(session);
        resuming[at].is_open = Some(valid);
        // The sync of a Java leader confirms nothing, so a refusal need not wait.
        resuming[at].is_caught_up |= !valid && !self.peer.confirms_syncs();
        self.try_resume(now, clients, session, at);
    }

    /// Notes that everything is applied that the session asked for before `client` came.
    pub(crate) fn caught_up(
        &mut self,
        now: Now,
        clients: &impl Clients,
        session: SessionId,
        client: ClientId,
    ) {
        let Some(resuming) = self.resuming.get_mut(&session) else {
            return;
        };
        let is_meant = |resuming: &Resuming| resuming.ask.client == client;
        if let Some(at) = resuming.iter().position(is_meant) {
            resuming[at].is_caught_up = true;
            self.try_resume(now, clients, session, at);
        }
    }

    /// Resumes or refuses the session, if the leader has answered and this server has caught up.
    fn try_resume(&mut self, now: Now, clients: &impl Clients, session: SessionId, at: usize) {
        let Some(resuming) = self.resuming.get(&session).and_then(|all| all.get(at)) else {
            return;
        };
        let Resuming {
            ask,
            is_open: Some(is_open),
            is_caught_up: true,
            ..
        } = *resuming
        else {
            return;
        };
        self.take_resuming(session, at);
        if !is_open {
            clients.with(ask.client, |c| c.session_refused(session));
            return;
        }
        self.end_doubt(session);
        if !self.revalidations.is_here(session) {
            // The session has gone on to an observer behind this server.
            clients.with(ask.client, |c| c.close(CloseReason::SessionMoved(session)));
            return;
        }
        self.cut_off_present(clients, session);
        let clock = match self.local.clock.knows(session) {
            true => &mut self.local.clock,
            false => &mut self.clock,
        };
        // The session may have ended meanwhile, or the leader may have refused its upgrade.
        let is_open = clock.knows(session);
        let opened = clients.with(ask.client, |c| match is_open {
            true => c.session_opened(session, now.time),
            false => {
                c.session_refused(session);
                false
            }
        });
        if opened == Some(true) {
            clock.attach(session, ask.client, ask.timeout, now.time);
        }
    }

    fn take_resuming(&mut self, session: SessionId, at: usize) {
        if let Some(resuming) = self.resuming.get_mut(&session) {
            resuming.remove(at);
            if resuming.is_empty() {
                self.resuming.remove(&session);
            }
        }
    }

    /// Answers a learner's question whether a session is open. If so, the session belongs to it
    /// now.
    pub(crate) fn revalidate(
        &mut self,
        now: Now,
        clients: &impl Clients,
        link: LinkId,
        session: SessionId,
        timeout: i32,
    ) {
        let timeout = crate::node::millis(timeout);
        let learner = self.learner(link);
        self.reports.entry(link).or_insert(now.time);
        let home = self.clock.owner(session);
        if home.is_some_and(|home| home != Owner::Learner(learner)) {
            self.java_requests.came_back(link, session);
        }
        let moved = self
            .clock
            .move_to(session, learner, link, timeout, now.time);
        if let Some(Some(previous)) = moved {
            clients.with(previous, |c| c.close(CloseReason::SessionMoved(session)));
        }
        let valid = moved.is_some() || self.java_requests.opens(link, session);
        // This leader may have dropped the session's upgrade. The learner asks the successor again.
        if !self.peer.hands_over() {
            self.peer.send(link, Packet::Revalidated { session, valid });
        }
    }
}
