//! Slows down the writers whose events pile up: for watchers that read too slowly, or at a server with many watchers.
//!
//! Events cannot wait in a socket as requests do. Without a brake, one quick writer would get every slower watcher
//! disconnected. Therefore a writer [owes time](debts) for each event that it causes for a watcher that [lags](Clients::lags).
//! While the debt is large, the writer's server does not read its requests. Writers of other znodes notice nothing.
//! A writer also waits while its events [overload] another server.
//!
//! The watcher's server does the counting, and asks the writer's server again and again to [hold](holds) the writer back.
//! This only delays requests that no node has yet. No guarantee depends on it.

mod debts;
mod holds;
mod overload;

use crate::clients::Clients;
use crate::connection::ClientId;
use crate::node::Node;
use crate::session_clock::Owner;
use crate::time::{Now, Time};
use alloc::format;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;
use debts::Debts;
use grevy_proto::SessionId;
use grevy_proto::quorum::Packet;
use holds::Holds;
pub(crate) use holds::Lease;
use overload::{Overload, Verdict};

/// Most lagging watchers for whom one event counts. Many watchers share the server's network, so each may be slower.
pub(crate) const MOST_WATCHERS: usize = 16;
/// Most writers that a server holds back at each beat for one reason. Each may take a packet to another server.
const MOST_HELD: usize = 256;
/// Interval in which debts and holds are looked at.
const BEAT: Duration = Duration::from_millis(10);
/// Least time between two lines in the log.
const REMINDER: Duration = Duration::from_secs(60);

/// The events of one transaction for watchers that lag.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flood {
    pub bytes: usize,
    /// The watcher that is furthest behind.
    pub slowest: Behind,
}

/// A watcher that lags. The greatest one is furthest behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Behind {
    /// Bytes of the events that wait for the watcher.
    pub waiting: usize,
    pub watcher: ClientId,
}

/// The writers whose events pile up at this server, and this server's writers that are held back.
#[derive(Debug, Default)]
pub(crate) struct SlowWatchers {
    debts: Debts,
    overload: Overload,
    holds: Holds,
    /// The next beat, while there are such writers.
    beat: Option<Time>,
    /// Earliest time for the next line in the log.
    next_note: Time,
}

impl SlowWatchers {
    /// The time of the next beat.
    pub fn next_beat(&self) -> Option<Time> {
        self.beat
    }

    /// Whether writes of other servers' clients have lately caused many events here.
    pub fn had_overload(&self) -> bool {
        !self.overload.is_empty()
    }

    /// Whether the next beat is due by the work that was done. The node's time stands still while it applies.
    pub fn is_overdue(&self) -> bool {
        self.overload.is_overdue()
    }

    /// Notes work that was done for events, in short ones.
    pub fn worked(&mut self, work: usize) {
        self.overload.worked(work);
    }

    /// Charges a session for the events of a transaction that wait for lagging watchers.
    pub fn charge(&mut self, now: Time, session: SessionId, flood: Flood) {
        self.debts.add(now, session, flood);
        self.beat.get_or_insert(now);
    }

    /// Charges a session of another server for the many events of a transaction.
    pub fn charge_remote(&mut self, now: Time, session: SessionId, events: usize) {
        self.overload.count(session, events);
        self.beat.get_or_insert(now + BEAT);
    }
}

/// Keeps the [`MOST_HELD`] items with the largest keys.
fn largest<T, K: Ord>(mut items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    if items.len() > MOST_HELD {
        items.select_nth_unstable_by_key(MOST_HELD, |item| Reverse(key(item)));
        items.truncate(MOST_HELD);
    }
    items
}

impl Node {
    /// Whether writers wait for slow watchers, or may soon have to. Meanwhile, [`Node::handle_timeout`] is due every
    /// few milliseconds.
    pub fn has_slow_watchers(&self) -> bool {
        self.slow_watchers.beat.is_some()
    }

    /// Holds writers back and lets them go on, if a beat is due.
    pub(crate) fn wait_for_watchers(&mut self, now: Now, clients: &impl Clients) {
        let state = &mut self.slow_watchers;
        if state.beat.is_none_or(|beat| now.time < beat) && !state.is_overdue() {
            return;
        }
        let debtors = state.debts.large(now.time, |id| clients.lags(id));
        let (remote, lease) = match state.overload.beat() {
            Verdict::Hold(sessions) => (sessions, Lease::Long),
            Verdict::Release(sessions) => (sessions, Lease::Short),
        };
        for &(session, _) in &debtors {
            // A short lease would replace the long one.
            let lease = Lease::from_flag(self.slow_watchers.overload.holds(session));
            self.hold_writer(now, clients, session, lease);
        }
        for &session in &remote {
            self.hold_writer(now, clients, session, lease);
        }
        if let Some(&(writer, watcher)) = debtors.first() {
            self.tell_of_slow_watcher(now, clients, writer, watcher);
        } else if let Some(&writer) = remote.first().filter(|_| lease == Lease::Long) {
            self.tell_of_overload(now, writer);
        }
        let state = &mut self.slow_watchers;
        state.holds.loosen(now.time, clients);
        let is_over = state.debts.is_empty() && state.overload.is_empty() && state.holds.is_empty();
        state.beat = (!is_over).then_some(now.time + BEAT);
        self.follow_up(now);
    }

    /// Holds a session's writes back for a moment, or asks the next server on the way to the session.
    /// Each packet is a REVALIDATE in the wrong direction, which earlier versions ignore.
    pub(crate) fn hold_writer(
        &mut self,
        now: Now,
        clients: &impl Clients,
        session: SessionId,
        lease: Lease,
    ) {
        if self.hold_own_writer(now, clients, session, lease) {
            return;
        }
        let is_long = lease == Lease::Long;
        if let Some(link) = self.peer.leader_link().filter(|_| self.has_grevy_leader()) {
            let valid = is_long;
            self.peer.send(link, Packet::Revalidated { session, valid });
        }
        for link in self.peer.grevy_learners() {
            // A leader does not know where local sessions are.
            let home = Owner::Learner(self.learner(link));
            if self.clock.owner(session).is_none_or(|owner| owner == home) {
                let timeout = is_long.into();
                self.peer
                    .send(link, Packet::Revalidate { session, timeout });
            }
        }
    }

    /// Holds a session's writes back for a moment. Returns `false` if no connection of this server has the session.
    pub(crate) fn hold_own_writer(
        &mut self,
        now: Now,
        clients: &impl Clients,
        session: SessionId,
        lease: Lease,
    ) -> bool {
        let client = self.serving(session);
        if let Some(client) = client {
            self.slow_watchers
                .holds
                .hold(now.time, client, lease, clients);
            self.slow_watchers.beat.get_or_insert(now.time + BEAT);
        }
        client.is_some()
    }

    /// Whether a session is at this server, or a request to hold the session back can be passed on.
    fn can_hold(&self, writer: SessionId) -> bool {
        self.peer.leads() || self.has_grevy_leader() || self.serving(writer).is_some()
    }

    fn tell_of_slow_watcher(
        &mut self,
        now: Now,
        clients: &impl Clients,
        writer: SessionId,
        watcher: ClientId,
    ) {
        if now.time >= self.slow_watchers.next_note
            && let Some(watcher) = clients.with(watcher, |it| it.session()).flatten()
        {
            self.slow_watchers.next_note = now.time + REMINDER;
            let effect = match self.can_hold(writer) {
                true => format!("so the writes of session {writer} are slowed down"),
                false => format!("and this server cannot slow down the writes of session {writer}"),
            };
            self.note(format!(
                "watch events pile up for session {watcher}, {effect}; \
                 if that goes on, check the watcher, its network and the load of this server"
            ));
        }
    }

    fn tell_of_overload(&mut self, now: Now, writer: SessionId) {
        if now.time >= self.slow_watchers.next_note && self.has_grevy_leader() {
            self.slow_watchers.next_note = now.time + REMINDER;
            self.note(format!(
                "the writes of session {writer} cause more watch events than this server can send at once, so it asks \
                 the session's server to slow them down; if that goes on, spread the watchers over more servers"
            ));
        }
    }
}
