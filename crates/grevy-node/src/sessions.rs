//! Opening and resuming sessions, and the node's timers. Source: `ZooKeeperServer`, `LearnerSessionTracker`,
//! `LeaderSessionTracker`.
//!
//! Only the leader lets sessions expire, by what it hears itself and what learners report. A
//! learner asks it whether a session that a client resumes is still open.

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason, Connect};
use crate::effort::{self, Weighing};
use crate::forwarding::{Kind, Waiting, sync_request};
use crate::node::Node;
use crate::output::Service;
use crate::request::{Asker, Request};
use crate::session_clock::{Hearing, Owner};
use crate::signs::Sign;
use crate::time::{Now, Time};
use crate::watches::Watches;
use core::time::Duration;
use grevy_proto::quorum::{Packet, UNREAD};
use grevy_proto::{Encode, OpCode, ServerId, SessionId};
use grevy_tree::Tree;
use grevy_zab::LinkId;

/// The bits of a session's id below the server's number.
pub(crate) const LOW: i64 = (1 << 56) - 1;

/// A client that resumes a session at a learner.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Resuming {
    pub ask: Connect,
    /// The beginning of the wait.
    pub since: Time,
    /// Whether the leader has confirmed that the session is open.
    pub is_open: bool,
    /// Whether everything that the session asked for before is applied here.
    pub is_caught_up: bool,
}

impl Node {
    /// Opens or resumes a session for a client.
    pub fn open_session(&mut self, now: Now, tree: &Tree, clients: &impl Clients, ask: Connect) {
        // The wait for the leader must not use up the rest of a local session's timeout.
        if ask.password_matches {
            self.local.clock.heard(ask.session, now.time);
        }
        let is_closed = self.service == Service::Closed || self.refuses_clients();
        if self.failure.is_some() || is_closed || self.is_stopping() {
            clients.with(ask.client, |c| c.close(CloseReason::NotServing));
            return;
        }
        let reached = self.reached(tree);
        if clients.with(ask.client, |c| c.refuse_if_ahead(reached)) == Some(true) {
            return;
        }
        match ask.session {
            _ if self.service == Service::ReadOnly => self.open_read_only(now, clients, ask),
            SessionId::NONE if self.has_local_sessions() => {
                self.open_local(now, tree, clients, ask);
            }
            SessionId::NONE => self.open_new(now, tree, ask),
            _ => self.resume(now, clients, ask),
        }
        self.follow_up(now);
    }

    pub(crate) fn open_new(&mut self, now: Now, tree: &Tree, ask: Connect) {
        let session = self.new_session_id();
        let opening = Request::open_session(session, ask.timeout);
        match self.decides_writes() {
            true => self.decide(now, tree, Asker::Client(ask.client), &opening),
            false => {
                let waiting = Waiting::new(ask.client, opening, Kind::Write);
                self.send_or_hold(tree, waiting);
            }
        }
    }

    fn resume(&mut self, now: Now, clients: &impl Clients, ask: Connect) {
        // Between servers, the numbers from `UNREAD` to -1 stand for no session.
        if (UNREAD.0..0).contains(&ask.session.0) {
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
            clients.with(ask.client, |c| match attached {
                true => drop(c.session_opened(ask.session, now.time)),
                false => c.session_refused(ask.session),
            });
            return;
        }
        self.resume_later(now.time, ask, false);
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

    /// Cuts off the connection that serves the session here, if there is one.
    pub(crate) fn cut_off_present(&mut self, clients: &impl Clients, session: SessionId) {
        if let Some(client) = self.serving(session) {
            self.cut_off(clients, client, session);
        }
    }

    /// Cuts off a connection whose session has moved. Nothing more is accepted from it: neither new
    /// frames nor requests that another thread is about to submit.
    fn cut_off(&mut self, clients: &impl Clients, client: ClientId, session: SessionId) {
        let heard = clients.with(client, |c| {
            c.close(CloseReason::SessionMoved(session));
            c.heard()
        });
        self.client_closed(client, Some(session), heard.unwrap_or_default());
    }

    /// Resumes the session after the leader confirms it and this server has caught up. `is_open`:
    /// the leader need not be asked.
    pub(crate) fn resume_later(&mut self, now: Time, ask: Connect, is_open: bool) {
        let resuming = Resuming {
            ask,
            since: now,
            is_open,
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
            if !resuming.is_open {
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
        let Some(at) = resuming.iter().position(|resuming| !resuming.is_open) else {
            return;
        };
        let valid = valid || self.local.clock.knows(session);
        resuming[at].is_open = valid;
        let Resuming { ask, .. } = resuming[at];
        if !valid {
            self.take_resuming(session, at);
            clients.with(ask.client, |c| c.session_refused(session));
            return;
        }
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

    /// Resumes the session, if the leader has confirmed it and this server has caught up.
    fn try_resume(&mut self, now: Now, clients: &impl Clients, session: SessionId, at: usize) {
        let Some(resuming) = self.resuming.get(&session).and_then(|all| all.get(at)) else {
            return;
        };
        let Resuming {
            ask,
            is_open: true,
            is_caught_up: true,
            ..
        } = *resuming
        else {
            return;
        };
        self.take_resuming(session, at);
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

    /// Returns the server behind a connection. An unnamed one gets a number that no server has.
    pub(crate) fn learner(&self, link: LinkId) -> ServerId {
        let unnamed = ServerId(-1 - i64::from(link.0));
        self.peer.learner(link).unwrap_or(unnamed)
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

    /// Returns a new session id: the server's number and a counter. The counter begins at random,
    /// so that different runs of a server do not give out the same ids. ZooKeeper begins with the
    /// clock, which may be set back.
    fn new_session_id(&mut self) -> SessionId {
        loop {
            self.last_session = (self.last_session + 1) & LOW;
            let session = self.session_id(self.last_session);
            // A Java server may have given out the same id.
            if !self.clock.knows(session) {
                return session;
            }
        }
    }

    fn session_id(&self, low: i64) -> SessionId {
        SessionId(self.config.server_id.0 << 56 | low)
    }

    /// Handles the end of a connection, which last heard its client at `heard`.
    pub fn client_closed(&mut self, client: ClientId, session: Option<SessionId>, heard: Time) {
        let Some(session) = session else {
            return;
        };
        if self.forwarding.holds_opening(session, client) {
            self.cancel_upgrade(session, heard);
        }
        self.forwarding.forget(session, client);
        if self.clock.client(session) == Some(client) && heard > self.reported && !self.peer.leads()
        {
            let timeout = self.clock.timeout(session);
            self.also_heard.push(Sign::new(session, timeout, heard));
        }
        self.clock.detach(session, client, heard);
        if self.local.clock.client(session) == Some(client) {
            self.local.closing.remove(&session);
        }
        self.local.clock.detach(session, client, heard);
        self.read_only.clock.detach(session, client, heard);
    }

    /// Gives sessions another tick after a pause of unknown length; see [`Node::stood_still_for`].
    pub fn stood_still(&mut self, now: Now) {
        self.make_up_for(Duration::ZERO, now, &|_| None);
    }

    /// Gives sessions more time after a `pause` in which this server did not run. Before any expires,
    /// clients are heard, learners report, and disconnected clients can come back.
    pub fn stood_still_for(&mut self, now: Now, pause: Duration, clients: &impl Clients) {
        self.make_up_for(pause, now, &|client| clients.heard(client));
    }

    fn make_up_for(&mut self, pause: Duration, now: Now, heard: Hearing<'_>) {
        // No session ends by a learner's deadlines, and nearly all of them are long past.
        if self.peer.leads() {
            self.clock.make_up_for(pause, now.time, heard);
        }
        self.local.clock.make_up_for(pause, now.time, heard);
        self.read_only.clock.make_up_for(pause, now.time, heard);
    }

    /// Runs everything that is due: session expiry, container cleanup and the ensemble's timers.
    pub fn handle_timeout(&mut self, now: Now, tree: &Tree, clients: &impl Clients) {
        self.handle_due(now, tree, clients, |_| 0, |_| 0);
    }

    /// Like [`Node::handle_timeout`]. Ends of sessions and containers that cause many events take turns with clients' writes.
    pub fn handle_timeout_with_watches(
        &mut self,
        now: Now,
        tree: &Tree,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        let of_end = |session| {
            watches.with(|table| effort::of_last_events(session, tree, table, Weighing::Accepted))
                / effort::EVENT
        };
        let of_deletion =
            |path: &str| watches.with(|table| effort::events_of_deletion(path, table));
        self.handle_due(now, tree, clients, of_end, of_deletion);
    }

    /// Runs everything that is due. The functions tell how many events the end of a session and the deletion of a znode cause.
    fn handle_due(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        of_end: impl Fn(SessionId) -> usize,
        of_deletion: impl Fn(&str) -> usize,
    ) {
        if self.failure.is_some() {
            return;
        }
        self.peer.handle_timeout(now.time);
        self.follow_up(now);
        if self.turns.due().is_some_and(|due| now.time >= due) {
            self.give_turn(now, tree);
        }
        self.search_on(now, clients);
        self.advance_java_requests(now, tree);
        self.keep_pace(now);
        self.look_at_silence(now, clients);
        self.wait_for_watchers(now, clients);
        self.give_up_resumes(now.time, clients);
        if self.service == Service::Paused && now.time >= self.held_until {
            self.close_service();
        }
        if self.read_only_due().is_some_and(|due| now.time >= due) {
            self.begin_read_only();
        }
        if self.service == Service::ReadOnly {
            self.expire_read_only(now, clients);
        }
        if self.service == Service::Open && !self.is_stopping() {
            self.expire_local(now, clients);
        }
        if self.keeps_time() {
            self.sum_up_delays();
            self.expire(now, tree, clients, of_end);
            self.reap(now, tree, of_deletion);
        }
        self.follow_up(now);
    }

    fn reap(&mut self, now: Now, tree: &Tree, events: impl Fn(&str) -> usize) {
        for path in self.reaper.reap(now, tree, events) {
            let delete = Request::own(SessionId::NONE, OpCode::DeleteContainer, path.to_bytes());
            self.decide(now, tree, Asker::Node, &delete);
        }
    }
}
