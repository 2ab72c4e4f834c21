//! The pace at which a leader ends the sessions that nobody has heard.
//!
//! Clients' writes must not wait for all sessions that are due together, so the leader rests after much work. Sessions with many
//! ephemeral znodes have a line of their own. The locks of a small session are then free on time, however many large ones end.

use crate::clients::Clients;
use crate::effort;
use crate::node::Node;
use crate::output::Output;
use crate::request::{Asker, Request};
use crate::session_clock::Owner;
use crate::time::{Now, Time};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::{OpCode, SessionId, Zxid};
use grevy_tree::Tree;
use grevy_zab::LinkId;

/// Number of ephemeral znodes from which on a session is large.
const LARGE: usize = 100;
/// Expired sessions and their ephemeral znodes are ended in one call until there are this many. Others
/// have their turn before the next call.
pub(crate) const AT_ONCE: usize = if cfg!(debug_assertions) { 4 } else { 256 };
/// Number of sessions in one call from which on the next call waits. Two are enough if they fill the call.
const MANY_SESSIONS: usize = 32;
/// That wait for each session. Its server needs about as long to apply the end and to close the connection.
const SESSION_REST: Duration = Duration::from_micros(50);
/// Number of ephemeral znodes in one call from which on the next call waits.
const MANY_ZNODES: usize = 2_000;
/// That wait for each znode. Deciding and applying its deletion take about half as long.
const REST: Duration = Duration::from_micros(2);
/// Further wait while the last end is not applied, and long writes have no room. Ends would pile up on busy servers.
const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// Number of watch events in one call from which on the next call waits. Calls could follow each other faster than
/// their events are sent.
const SOME_EVENTS: usize = 1_000;
/// Number of watch events that end a call. Smaller calls would take longer in all: each sends to every watcher.
const MANY_EVENTS: usize = if cfg!(debug_assertions) {
    8_000
} else {
    128_000
};
/// The wait of the next call for each event.
const EVENT_REST: Duration = Duration::from_nanos(150);
/// Freeing this many bytes of data counts as one event. A snapshot may have to copy them first.
const FREED: usize = 256;

/// The rests of the two lines.
#[derive(Debug, Default)]
pub(crate) struct Expiry {
    small: Rest,
    large: Rest,
    /// Since when this leader hears no quorum.
    pub alone_since: Option<Time>,
}

/// The rest of one line after much work.
#[derive(Debug, Default, Clone, Copy)]
struct Rest {
    until: Time,
    /// The last transaction of that work, if the work was long.
    behind: Zxid,
}

/// The work of one line in one call.
#[derive(Default)]
struct Batch {
    /// Sessions and their ephemeral znodes.
    ended: usize,
    /// Watch events, and freed data in units of [`FREED`].
    told: usize,
    /// Sessions that are less than a tick late.
    timely: usize,
}

impl Batch {
    fn is_full(&self) -> bool {
        self.ended >= AT_ONCE || self.told >= MANY_EVENTS
    }

    /// Whether the znodes or the events are as much work as a long write.
    fn is_long(&self) -> bool {
        self.ended >= MANY_ZNODES || self.told >= SOME_EVENTS
    }

    /// The time until the next call, if that must wait.
    fn rest(&self) -> Option<Duration> {
        let times = |rest: Duration, count: usize| {
            rest.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
        };
        let for_work = || times(REST, self.ended) + times(EVENT_REST, self.told);
        let are_many = self.timely >= MANY_SESSIONS || self.timely > 1 && self.is_full();
        let for_sessions = are_many.then(|| times(SESSION_REST, self.timely));
        self.is_long().then(for_work).max(for_sessions)
    }
}

impl Node {
    /// The time at which [`Node::expire`] has something to do.
    pub(crate) fn next_expiry(&self) -> Option<Time> {
        let Expiry { small, large, .. } = self.expiry;
        let small = self.clock.next_deadline().map(|at| at.max(small.until));
        let large = self.clock.oldest_aside().map(|at| at.max(large.until));
        small.into_iter().chain(large).min()
    }

    /// The time for which the sessions of a lost learner are kept. That learner holds its clients for a while, and these must then come back.
    pub(crate) fn wait_for_lost_learner(&self) -> Duration {
        self.patience() + self.config.tick
    }

    /// Ends some sessions of each line. `events` tells how many events the end of a session causes.
    pub(crate) fn expire(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        events: impl Fn(SessionId) -> usize,
    ) {
        if self.waits_for_quorum(now.time, clients) {
            return;
        }
        self.await_stragglers(now.time);
        self.forget_lost_learners(now.time);
        self.expiry.small = self
            .rest_on(now, tree, self.expiry.small)
            .unwrap_or_else(|| {
                let mut small = self.unheard_small(now, tree, clients).into_iter();
                let oldest = self.clock.next_deadline();
                self.end_some(now, tree, clients, oldest, &events, |_| small.next())
            });
        self.expiry.large = self
            .rest_on(now, tree, self.expiry.large)
            .unwrap_or_else(|| {
                let oldest = self.clock.oldest_aside();
                self.end_some(now, tree, clients, oldest, &events, |node| {
                    let next = node.clock.take_aside(now.time, clients, &node.reports);
                    clients.release();
                    next
                })
            });
    }

    /// Ends the wait for the reports of learners that are gone. The wait goes on while a learner that has joined owes
    /// its first report. That one may have the clients, and is silent while it applies what it has missed.
    fn forget_lost_learners(&mut self, now: Time) {
        let held = self.wait_for_lost_learner();
        let is_gone = |link, last| !self.peer.serves_learner(link) && now - last >= held;
        let has_spoken = |link: &LinkId| self.reports.contains_key(link);
        if self
            .reports
            .iter()
            .any(|(link, last)| is_gone(*link, *last))
            && self.peer.grevy_learners().iter().all(has_spoken)
        {
            self.reports.retain(|link, last| !is_gone(*link, *last));
        }
    }

    /// Stops both lines while no quorum is heard. No end could be committed, and the clients may be alive at the other servers.
    fn waits_for_quorum(&mut self, now: Time, clients: &impl Clients) -> bool {
        let Expiry {
            small,
            large,
            alone_since,
        } = &mut self.expiry;
        if !self.peer.hears_quorum(now) {
            alone_since.get_or_insert(now);
            small.until = now + self.config.tick / 4;
            large.until = small.until;
        } else if let Some(since) = alone_since.take().filter(|since| *since < now) {
            self.clock
                .make_up_for(now - since, now, &|client| clients.heard(client));
            clients.release();
        }
        alone_since.is_some()
    }

    /// Returns the remainder of a rest; `None` if the rest is over.
    fn rest_on(&self, now: Now, tree: &Tree, rest: Rest) -> Option<Rest> {
        if now.time < rest.until {
            return Some(rest);
        }
        let until = now.time + LOOK_AGAIN;
        let must_wait = self.applied < rest.behind && self.is_full_of_long_writes(tree);
        must_wait.then_some(Rest { until, ..rest })
    }

    /// Returns the small ones among the first due sessions that nobody has heard, and sets the large ones aside.
    fn unheard_small(&mut self, now: Now, tree: &Tree, clients: &impl Clients) -> Vec<SessionId> {
        let unheard = self
            .clock
            .unheard(now.time, AT_ONCE, clients, &self.reports);
        clients.release();
        let mut small = Vec::new();
        for (session, _) in unheard {
            match effort::ephemerals_of(session, tree) {
                ..LARGE => small.push(session),
                _ => self.clock.set_aside(session),
            }
        }
        small
    }

    /// The place at which a leader has last known a session. A client that only reads shows only in reports.
    fn last_home(&self, session: SessionId) -> Owner {
        let reporter = || {
            self.peer
                .learner(self.clock.reporter(session)?)
                .map(Owner::Learner)
        };
        self.clock
            .owner(session)
            .or_else(reporter)
            .unwrap_or(Owner::Gone)
    }

    /// Ends a batch of the sessions from `next`, whose earliest deadline is `oldest`. Returns the rest that follows.
    fn end_some(
        &mut self,
        now: Now,
        tree: &Tree,
        clients: &impl Clients,
        oldest: Option<Time>,
        events: impl Fn(SessionId) -> usize,
        mut next: impl FnMut(&mut Self) -> Option<SessionId>,
    ) -> Rest {
        // Events and other sessions delay the end of a session by a tick at most.
        let is_late = oldest.is_some_and(|deadline| now.time > deadline + self.config.tick);
        let mut batch = Batch::default();
        while !batch.is_full()
            && let Some(session) = next(self)
        {
            batch.ended += 1 + effort::ephemerals_of(session, tree);
            batch.timely += usize::from(!is_late);
            if !is_late {
                batch.told += events(session) + effort::freed_by_end(session, tree) / FREED;
            }
            self.outputs.push_back(Output::Expired(session));
            clients.expired(
                session,
                self.clock.timeout(session),
                self.last_home(session),
            );
            let close = Request::own(session, OpCode::CloseSession, Vec::new());
            self.decide(now, tree, Asker::Node, &close);
            self.clock.start_closing(session);
        }
        batch.rest().map_or_else(Rest::default, |rest| Rest {
            until: now.time + rest.min(self.config.tick / 2),
            behind: if batch.is_long() {
                self.queued
            } else {
                Zxid::ZERO
            },
        })
    }
}
