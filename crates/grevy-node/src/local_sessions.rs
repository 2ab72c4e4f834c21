//! Local sessions (`localSessionsEnabled`): known only to the server that their clients are
//! connected to. Opening and closing them costs the ensemble nothing. Source:
//! `UpgradeableSessionTracker`, `LearnerSessionTracker`, `QuorumZooKeeperServer`.
//!
//! A local session cannot own ephemeral znodes and cannot move to another server, unless it is upgraded (`upgrades.rs`).

mod upgrades;

use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason, Connect};
use crate::expiry::AT_ONCE;
use crate::forwarding::{Kind, Waiting};
use crate::node::{Node, Queued};
use crate::output::{Output, Service};
use crate::request::{Asker, Request};
use crate::session_clock::SessionClock;
use crate::time::{Now, Time};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::{ErrorCode, OpCode, SessionId};
use grevy_tree::Tree;

/// Number of ended sessions to remember.
const MAX_ENDED: usize = 1 << 16;

/// Low bits of an id that count the local sessions of one run of the server.
const COUNTER_BITS: u32 = 30;
/// Bits above them that tell the runs of one server apart.
const RUN_BITS: u32 = 25;
/// Bit that the id of every local session has.
const LOCAL: i64 = 1 << (COUNTER_BITS + RUN_BITS);
/// The highest count, which no session gets.
const LAST_COUNT: u32 = (1 << COUNTER_BITS) - 1;

/// Returns the id that stands for all local sessions of the same server and run.
pub(crate) fn run_of(session: SessionId) -> SessionId {
    SessionId(session.0 | i64::from(LAST_COUNT))
}

/// Sessions that the ensemble does not know.
#[derive(Debug)]
pub(crate) struct LocalSessions {
    pub clock: SessionClock,
    /// The last time at which the service ended.
    pub unserved_since: Time,
    /// Number of sessions that this run of the server has opened.
    opened: u32,
    /// Sessions whose clients have asked for their end, while earlier requests are unanswered.
    pub closing: BTreeSet<SessionId>,
    /// Sessions whose createSession is on its way.
    upgrading: BTreeSet<SessionId>,
    /// Sessions that are local again, although their createSession may still take effect.
    doubted: BTreeSet<SessionId>,
    /// Whether such sessions were forgotten for a snapshot, and no leader has told since whether they are open.
    has_forgotten: bool,
    /// Clients that ask for a session, or resume one, while there is no leader.
    waiting: Vec<Connect>,
    /// Global sessions that ended lately, so that none is taken for another server's local one.
    ended: BTreeSet<SessionId>,
    ended_order: VecDeque<SessionId>,
}

impl LocalSessions {
    pub fn new(tick: Duration) -> Self {
        Self {
            clock: SessionClock::new(tick),
            unserved_since: Time(0),
            opened: 0,
            closing: BTreeSet::new(),
            upgrading: BTreeSet::new(),
            doubted: BTreeSet::new(),
            has_forgotten: false,
            waiting: Vec::new(),
            ended: BTreeSet::new(),
            ended_order: VecDeque::new(),
        }
    }

    /// Notes the end of a global session.
    fn note_end(&mut self, session: SessionId) {
        if self.ended.insert(session) {
            self.ended_order.push_back(session);
        }
        if self.ended_order.len() > MAX_ENDED
            && let Some(oldest) = self.ended_order.pop_front()
        {
            self.ended.remove(&oldest);
        }
    }
}

// Questions of other modules.
impl Node {
    /// The local sessions' deadlines.
    pub fn local_clock(&self) -> &SessionClock {
        &self.local.clock
    }

    /// Whether sessions begin as local ones.
    pub fn has_local_sessions(&self) -> bool {
        self.config.local_sessions && self.peer.is_member()
    }

    /// Whether the session is a local one that the leader cannot know.
    pub(crate) fn is_surely_local(&self, session: SessionId) -> bool {
        self.local.clock.knows(session) && !self.local.doubted.contains(&session)
    }

    /// Whether the session began as a local or read-only one in this run of the server, and is neither local nor global now.
    pub(crate) fn has_ended_here(&self, session: SessionId, tree: &Tree) -> bool {
        run_of(session) == run_of(self.first_local_id())
            && !self.local.has_forgotten
            && !self.local.clock.knows(session)
            && !self.local.upgrading.contains(&session)
            && !self.clock.knows(session)
            && !tree.sessions().contains(session)
    }

    /// The connection that serves the session, local or global.
    pub(crate) fn serving(&self, session: SessionId) -> Option<ClientId> {
        let local = self.local.clock.client(session);
        local.or_else(|| self.clock.client(session))
    }

    /// Whether an unknown session may be a local one of another server, whose requests a learner
    /// may forward. Source: `LeaderSessionTracker.checkSession`.
    pub(crate) fn is_foreign(&self, session: SessionId) -> bool {
        self.has_local_sessions()
            && session.0 >> 56 != self.config.server_id.0 << 56 >> 56
            && !self.clock.knows(session)
            && !self.local.ended.contains(&session)
    }

    /// Whether a session may write, and whether it may own ephemeral znodes.
    pub(crate) fn session_states(
        &self,
        asker: Asker,
        request: &Request<'_>,
    ) -> (Result<(), ErrorCode>, Result<(), ErrorCode>) {
        let admitted = match asker {
            Asker::Learner { has_session: false } => Err(ErrorCode::SessionMoved),
            _ => Ok(()),
        };
        let session = request.session;
        let is_internal = session == SessionId::NONE || request.op == OpCode::CreateSession;
        if is_internal || self.clock.is_open(session) {
            return (admitted, admitted);
        }
        if self.local.clock.is_open(session) {
            return (admitted, Err(ErrorCode::EphemeralOnLocalSession));
        }
        let expired = Err(ErrorCode::SessionExpired);
        match self.is_foreign(session) {
            true => (admitted, expired),
            false => (expired, expired),
        }
    }
}

// Opening and ending.
impl Node {
    pub(crate) fn open_local(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        ask: Connect,
    ) {
        if self.service != Service::Open {
            return self.local.waiting.push(ask);
        }
        let Some(session) = self.new_local_id() else {
            return self.open_new(now, tree, ask);
        };
        let opened = clients.with(ask.client, |c| c.session_opened(session, now.time));
        if opened == Some(true) {
            self.local.clock.open(session, ask.timeout, now.time);
            self.local
                .clock
                .attach(session, ask.client, ask.timeout, now.time);
        }
    }

    /// Returns an id that no session of this server has had, in this run or another, and that no
    /// global session has. `None` if this run has used up its ids.
    pub(crate) fn new_local_id(&mut self) -> Option<SessionId> {
        if self.local.opened == LAST_COUNT {
            return None;
        }
        let session = SessionId(self.first_local_id().0 | i64::from(self.local.opened));
        self.local.opened += 1;
        Some(session)
    }

    pub(crate) fn first_local_id(&self) -> SessionId {
        let run = i64::from(self.config.run) & ((1 << RUN_BITS) - 1);
        SessionId(self.config.server_id.0 << 56 | LOCAL | run << COUNTER_BITS)
    }

    pub(crate) fn resume_local(&mut self, now: Now, clients: &impl Clients, ask: Connect) {
        if self.service != Service::Open {
            return self.local.waiting.push(ask);
        }
        if !self.peer.leads() {
            // A master must learn where the session is, and so must a leader that got its upgrade on another route.
            let is_open = self.is_surely_local(ask.session) && !self.peer.has_observer_masters();
            return self.resume_later(now.time, ask, is_open);
        }
        self.end_doubt(ask.session);
        let attached = self
            .local
            .clock
            .attach(ask.session, ask.client, ask.timeout, now.time);
        match attached {
            Some(_) => self.resume_here(now, clients, ask),
            None => drop(clients.with(ask.client, |c| c.session_refused(ask.session))),
        }
    }

    /// Forgets the clients that wait for a leader.
    pub(crate) fn drop_local_waiting(&mut self) {
        self.local.waiting.clear();
    }

    /// Gives local sessions more time as the service begins again, and serves the clients that waited.
    pub(crate) fn restart_local(&mut self, now: Now, tree: &Tree, clients: &impl Clients) {
        self.local.has_forgotten = false;
        let absence = now.time - self.local.unserved_since;
        let heard = |client| clients.last_frame(client);
        self.local.clock.go_on_after(absence, now.time, &heard);
        for ask in core::mem::take(&mut self.local.waiting) {
            self.open_session(now, tree, clients, ask);
        }
    }

    pub(crate) fn expire_local(&mut self, now: Now, clients: &impl Clients) {
        let mut still_due = 0;
        for (session, _) in self.local.clock.due(now.time, AT_ONCE) {
            self.hear_local_resumes(session, now.time, clients);
            still_due += usize::from(self.local.clock.is_due(session, now.time));
        }
        // Later sessions have not been looked at, and their clients may wait, too.
        for (session, client) in self.local.clock.end_unheard(now.time, still_due, clients) {
            self.local.closing.remove(&session);
            self.outputs.push_back(Output::Expired(session));
            if let Some(client) = client {
                let reason = CloseReason::SessionExpired(session);
                clients.with(client, |c| c.close(reason));
            }
        }
    }

    /// Ends all local sessions that no open connection serves. Returns their number.
    pub(crate) fn end_unconnected_local(&mut self, clients: &impl Clients) -> usize {
        let before = self.local.clock.len();
        let is_open = |client| clients.with(client, |c| c.closing().is_none()) == Some(true);
        for (session, _) in self.local.clock.timeouts().collect::<Vec<_>>() {
            if !self.local.clock.client(session).is_some_and(is_open) {
                self.end_local(session);
            }
        }
        before - self.local.clock.len()
    }

    pub(crate) fn end_local(&mut self, session: SessionId) {
        self.local.closing.remove(&session);
        self.local.clock.remove(session);
    }

    /// Closes a client's local session, once its earlier requests are answered.
    pub(crate) fn close_local(&mut self, client: ClientId, request: Request<'_>) {
        let session = request.session;
        self.local.closing.insert(session);
        match self.decides_writes() {
            true => {
                let close = Queued::LocalClose { client, session };
                self.queue.push_back(close);
            }
            false => {
                let waiting = Waiting::new(client, request, Kind::LocalClose);
                self.forwarding.push(waiting);
            }
        }
    }
}
