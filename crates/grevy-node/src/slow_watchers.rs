//! Slows down the writers whose events pile up: for watchers that read too slowly, or at a server with many watchers.
//!
//! Events cannot wait in a socket as requests do. Without a brake, one quick writer would get every slower watcher
//! disconnected. Therefore a writer owes time for each event that it causes for a watcher that [lags](Clients::lags).
//! While the debt is large, the writer's server does not read from it. Writers of other znodes notice nothing.
//!
//! A server [weighs](crate::effort) its own clients' writes by their events. It cannot do so for other servers' clients,
//! and the quorum does not wait for it. These writers therefore also owe time for each write with many events.
//!
//! The watcher's server keeps the debts, and asks the writer's server again and again to hold the writer back.
//! This only delays requests that no node has yet. No guarantee depends on it.

mod debts;
mod holds;

use crate::clients::Clients;
use crate::connection::ClientId;
use crate::node::Node;
use crate::session_clock::Owner;
use crate::time::{Now, Time};
use alloc::format;
use core::time::Duration;
use debts::Debts;
use grevy_proto::SessionId;
use grevy_proto::quorum::Packet;
use holds::Holds;

/// Bytes of events that all writers together may cause for lagging watchers in each microsecond. This is about the pace
/// of a Java ensemble. Watchers that are slower still cannot slow writers down any further.
const RATE: u64 = 1;
/// Events that all writers at other servers may cause here in each microsecond. This takes about half of a processor.
const REMOTE_RATE: u64 = 3;
/// Sending so many events takes about as long as a beat.
const EVENTS_IN_BEAT: usize = 1 << 16;
/// Most lagging watchers for whom one event counts. Many watchers share the server's network, so each may be slower.
pub(crate) const MOST_WATCHERS: usize = 16;
/// Interval in which debts and holds are looked at.
const BEAT: Duration = Duration::from_millis(10);
/// Least time between two lines in the log.
const REMINDER: Duration = Duration::from_secs(60);

/// The events of one transaction for watchers that lag.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flood {
    pub bytes: usize,
    /// One of these watchers.
    pub watcher: ClientId,
}

/// The debts for events at this server, and this server's writers that are held back.
#[derive(Debug, Default)]
pub(crate) struct SlowWatchers {
    /// Debts to watchers that lag. Each names one of these watchers.
    to_watchers: Debts<ClientId>,
    /// Debts of other servers' clients for the work of this server.
    to_server: Debts<()>,
    /// Events of other servers' clients since the last beat.
    remote_events: usize,
    holds: Holds,
    /// The next beat, while there are debts or holds.
    beat: Option<Time>,
    /// When the log may tell of a writer again.
    next_note: Time,
}

impl SlowWatchers {
    /// The time of the next beat.
    pub fn next_beat(&self) -> Option<Time> {
        self.beat
    }

    /// Whether the next beat is due by the work that was done. The node's time stands still while it applies.
    pub fn is_overdue(&self) -> bool {
        self.remote_events >= EVENTS_IN_BEAT
    }

    /// Charges a session for the events of a transaction that wait for lagging watchers.
    pub fn charge(&mut self, now: Time, session: SessionId, flood: Flood) {
        let time = Duration::from_micros(flood.bytes as u64 / RATE);
        self.to_watchers.add(now, session, time, flood.watcher);
        self.beat.get_or_insert(now);
    }

    /// Charges a session of another server for the many events of a transaction.
    pub fn charge_remote(&mut self, now: Time, session: SessionId, events: usize) {
        let time = Duration::from_micros(events as u64 / REMOTE_RATE);
        self.to_server.add(now, session, time, ());
        self.remote_events += events;
        self.beat.get_or_insert(now + BEAT);
    }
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
        state.remote_events = 0;
        let to_watchers = state.to_watchers.large(now.time, |id| clients.lags(id));
        let to_server = state.to_server.large(now.time, |()| true);
        let debtors = to_watchers.iter().map(|debt| debt.0);
        for session in debtors.chain(to_server.iter().map(|debt| debt.0)) {
            self.hold_writer(now, clients, session);
        }
        if let Some(&(writer, watcher)) = to_watchers.first() {
            self.tell_of_slow_watcher(now, clients, writer, watcher);
        } else if let Some(&(writer, ())) = to_server.first() {
            self.tell_of_many_watchers(now, writer);
        }
        let state = &mut self.slow_watchers;
        state.holds.loosen(now.time, clients);
        let has_debts = !state.to_watchers.is_empty() || !state.to_server.is_empty();
        state.beat = (has_debts || !state.holds.is_empty()).then_some(now.time + BEAT);
        self.follow_up(now);
    }

    /// Holds a session's writes back for a moment, or asks the next server on the way to the session.
    /// Each packet is a REVALIDATE in the wrong direction, which earlier versions ignore.
    pub(crate) fn hold_writer(&mut self, now: Now, clients: &impl Clients, session: SessionId) {
        if self.hold_own_writer(now, clients, session) {
            return;
        }
        if let Some(link) = self.peer.leader_link().filter(|_| self.has_grevy_leader()) {
            let valid = false;
            self.peer.send(link, Packet::Revalidated { session, valid });
        }
        for link in self.peer.grevy_learners() {
            // A leader does not know where local sessions are.
            let home = Owner::Learner(self.learner(link));
            if self.clock.owner(session).is_none_or(|owner| owner == home) {
                let timeout = 0;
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
    ) -> bool {
        let client = self.serving(session);
        if let Some(client) = client {
            self.slow_watchers.holds.hold(now.time, client, clients);
            self.slow_watchers.beat.get_or_insert(now.time + BEAT);
        }
        client.is_some()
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
            self.note(format!(
                "watch events pile up for session {watcher}, so the writes of session {writer} are slowed down; \
                 if that goes on, check the watcher, its network and the load of this server"
            ));
        }
    }

    fn tell_of_many_watchers(&mut self, now: Now, writer: SessionId) {
        if now.time >= self.slow_watchers.next_note {
            self.slow_watchers.next_note = now.time + REMINDER;
            self.note(format!(
                "this server has millions of watch events a second to send, so the writes of session {writer} are \
                 slowed down; if that goes on, spread the watchers over more servers"
            ));
        }
    }
}
