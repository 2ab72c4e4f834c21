//! Opening sessions, ends of their connections, and the node's timers. Source: `ZooKeeperServer`, `LearnerSessionTracker`,
//! `LeaderSessionTracker`.
//!
//! Only the leader lets sessions expire, by what it hears itself and what learners report.

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason, Connect};
use crate::effort::{self, Weighing};
use crate::forwarding::{Kind, Waiting};
use crate::node::Node;
use crate::output::Service;
use crate::request::{Asker, Request};
use crate::session_clock::Hearing;
use crate::signs::Sign;
use crate::time::{Now, Time};
use crate::watches::Watches;
use core::time::Duration;
use grevy_proto::{ServerId, SessionId};
use grevy_tree::Tree;
use grevy_zab::LinkId;

/// The bits of a session's id below the server's number.
pub(crate) const LOW: i64 = (1 << 56) - 1;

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
            _ if self.service == Service::ReadOnly => self.open_read_only(now, tree, clients, ask),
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

    /// Returns the server behind a connection. An unnamed one gets a number that no server has.
    pub(crate) fn learner(&self, link: LinkId) -> ServerId {
        let unnamed = ServerId(-1 - i64::from(link.0));
        self.peer.learner(link).unwrap_or(unnamed)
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

    /// Lets all sessions last longer, by the time between this node's start and the first moment when clients can be heard.
    pub fn allow_for_start(&mut self, time: Duration) {
        if self.peer.leads() {
            self.clock.put_off_all_by(time);
        }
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
}
