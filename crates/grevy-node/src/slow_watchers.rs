//! Slows down the writers whose events pile up for watchers that read too slowly.
//!
//! Events cannot wait in a socket as requests do. Without a brake, one quick writer would get every slower watcher
//! disconnected. Therefore a writer owes time for each event that it causes for a watcher that [lags](Clients::lags).
//! While the debt is large, the writer's server does not read from it. Writers of other znodes notice nothing.
//!
//! The watcher's server keeps the debts, and asks the writer's server again and again to hold the writer back.
//! This only delays requests that no node has yet. No guarantee depends on it.

use crate::clients::Clients;
use crate::connection::{ClientId, Connection};
use crate::node::Node;
use crate::session_clock::Owner;
use crate::time::{Now, Time};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;
use grevy_proto::SessionId;
use grevy_proto::quorum::Packet;

/// Bytes of events that all writers together may cause for lagging watchers in each microsecond. This is about the pace
/// of a Java ensemble. Watchers that are slower still cannot slow writers down any further.
const RATE: u64 = 1;
/// Most lagging watchers for whom one event counts. Many watchers share the server's network, so each may be slower.
pub(crate) const MOST_WATCHERS: usize = 16;
/// A writer with a smaller debt goes on.
const GRACE: Duration = Duration::from_millis(50);
/// The largest debt.
const MOST_DEBT: Duration = Duration::from_secs(5);
/// Most writers that a server holds back at each beat. Each may take a packet to another server.
const MOST_HELD: usize = 256;
/// Interval in which debts and holds are looked at.
const BEAT: Duration = Duration::from_millis(10);
/// Time for which a writer is held back after the last request for that.
const LEASE: Duration = Duration::from_millis(25);
/// A writer that is held back gets one write through in this time, or in a quarter of its session's timeout.
/// Its pings wait behind its writes, so only these replies keep it from leaving.
const LONGEST: Duration = Duration::from_secs(1);
/// Least time between two lines in the log.
const REMINDER: Duration = Duration::from_secs(60);

/// The events of one transaction for watchers that lag.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flood {
    pub bytes: usize,
    /// One of these watchers.
    pub watcher: ClientId,
}

/// The debts to this server's watchers, and this server's writers that are held back.
#[derive(Debug, Default)]
pub(crate) struct SlowWatchers {
    debts: BTreeMap<SessionId, Debt>,
    holds: BTreeMap<ClientId, Hold>,
    /// The next beat, while there are debts or holds.
    beat: Option<Time>,
    /// When the log may tell of a slow watcher again.
    next_note: Time,
}

#[derive(Debug, Clone, Copy)]
struct Debt {
    /// The time at which the debt is paid.
    end: Time,
    /// The debt is from more than one write. Holding a writer back gains nothing otherwise.
    is_repeated: bool,
    /// The debt is also over once this watcher lags no longer.
    watcher: ClientId,
}

#[derive(Debug, Clone, Copy)]
struct Hold {
    /// The end, unless a server asks again.
    until: Time,
    /// The time at which one write passes in any case.
    next_write: Time,
}

impl SlowWatchers {
    /// The time of the next beat.
    pub fn next_beat(&self) -> Option<Time> {
        self.beat
    }

    /// Adds the time for a transaction's events to the debt of its session. All sessions with debts share the rate.
    pub fn charge(&mut self, now: Time, session: SessionId, flood: Flood) {
        let before = self.debts.remove(&session).map_or(now, |debt| debt.end);
        let micros = flood.bytes as u64 * (self.debts.len() as u64 + 1) / RATE;
        let end = (before.max(now) + Duration::from_micros(micros)).min(now + MOST_DEBT);
        let debt = Debt {
            end,
            is_repeated: before > now,
            watcher: flood.watcher,
        };
        self.debts.insert(session, debt);
        self.beat.get_or_insert(now);
    }

    /// Forgets the debts that are over. Returns the sessions to hold back, each with a watcher that it waits for.
    fn large_debts(&mut self, now: Time, clients: &impl Clients) -> Vec<(SessionId, ClientId)> {
        let mut asked = BTreeMap::new();
        let mut lags = |id| *asked.entry(id).or_insert_with(|| clients.lags(id));
        self.debts
            .retain(|_, debt| debt.end > now && lags(debt.watcher));
        let is_large = |debt: &Debt| debt.is_repeated && debt.end > now + GRACE;
        let mut large: Vec<_> = self.debts.iter().filter(|it| is_large(it.1)).collect();
        if large.len() > MOST_HELD {
            large.select_nth_unstable_by_key(MOST_HELD, |(id, debt)| (Reverse(debt.end), **id));
        }
        let largest = large.into_iter().take(MOST_HELD);
        largest.map(|(id, debt)| (*id, debt.watcher)).collect()
    }

    /// Begins or prolongs the hold on a connection.
    fn hold(&mut self, now: Time, client: ClientId, clients: &impl Clients) {
        let until = now + LEASE;
        let hold = self.holds.entry(client).or_insert_with(|| {
            let next_write = let_one_pass(now, client, clients);
            Hold { until, next_write }
        });
        hold.until = until;
        self.beat.get_or_insert(now + BEAT);
    }

    /// Lets connections go on whose holds are over, and lets one write of those pass that have waited long.
    fn release(&mut self, now: Time, clients: &impl Clients) {
        self.holds.retain(|&client, hold| {
            if now >= hold.until {
                clients.with(client, Connection::release);
                clients.hurry(client);
            } else if now >= hold.next_write {
                hold.next_write = let_one_pass(now, client, clients);
                clients.hurry(client);
            }
            now < hold.until
        });
    }
}

/// Lets a connection go on up to its next write. Returns the time at which a further write must pass.
fn let_one_pass(now: Time, client: ClientId, clients: &impl Clients) -> Time {
    let timeout = clients.with(client, |connection| {
        connection.hold_after_write();
        connection.timeout()
    });
    now + timeout.map_or(LONGEST, |timeout| LONGEST.min(timeout / 4))
}

impl Node {
    /// Whether writers wait for slow watchers, or may soon have to. Meanwhile, [`Node::handle_timeout`] is due every
    /// few milliseconds.
    pub fn has_slow_watchers(&self) -> bool {
        self.slow_watchers.beat.is_some()
    }

    /// Holds writers back and lets them go on, if a beat is due.
    pub(crate) fn wait_for_watchers(&mut self, now: Now, clients: &impl Clients) {
        if self.slow_watchers.beat.is_none_or(|beat| now.time < beat) {
            return;
        }
        let debtors = self.slow_watchers.large_debts(now.time, clients);
        for &(session, _) in &debtors {
            self.hold_writer(now, clients, session);
        }
        if let Some(&(writer, watcher)) = debtors.first() {
            self.tell_of_slow_watcher(now, clients, writer, watcher);
        }
        let state = &mut self.slow_watchers;
        state.release(now.time, clients);
        let is_over = state.debts.is_empty() && state.holds.is_empty();
        state.beat = (!is_over).then_some(now.time + BEAT);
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
            self.slow_watchers.hold(now.time, client, clients);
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
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients that all lag.
    struct Lagging;

    impl Clients for Lagging {
        fn with<R>(&self, _: ClientId, _: impl FnOnce(&mut Connection) -> R) -> Option<R> {
            None
        }

        fn lags(&self, _: ClientId) -> bool {
            true
        }
    }

    /// Lets each of `sessions` write so often. Returns the number of those that are held back.
    fn held(sessions: i64, writes: usize) -> usize {
        let mut state = SlowWatchers::default();
        let flood = Flood {
            bytes: 100_000,
            watcher: ClientId(1),
        };
        for session in (1..=sessions).map(SessionId) {
            (0..writes).for_each(|_| state.charge(Time(0), session, flood));
        }
        state.large_debts(Time(0), &Lagging).len()
    }

    #[test]
    fn sessions_that_have_written_once_are_not_held_back() {
        assert_eq!([held(10, 1), held(10, 2)], [0, 10]);
    }

    #[test]
    fn thousands_of_debtors_cause_a_limited_number_of_requests() {
        assert_eq!(held(5000, 2), MOST_HELD);
    }
}
