//! The time that sessions owe for the events of watchers that lag.

use super::{Behind, Flood, largest};
use crate::connection::ClientId;
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::SessionId;

/// Bytes of events that all writers together may cause for lagging watchers in each microsecond. This is about the pace
/// of a Java ensemble. Watchers that are slower still cannot slow writers down any further.
const RATE: u64 = 1;
/// A writer with a smaller debt goes on.
const GRACE: Duration = Duration::from_millis(50);
/// The largest debt.
const MOST_DEBT: Duration = Duration::from_secs(5);

/// The debts of all sessions.
#[derive(Debug, Default)]
pub(super) struct Debts(BTreeMap<SessionId, Debt>);

#[derive(Debug, Clone, Copy)]
struct Debt {
    /// The time at which the debt is paid.
    end: Time,
    /// The debt is from more than one write. Holding a writer back gains nothing otherwise.
    is_repeated: bool,
    /// The debt is also over once this watcher lags no longer.
    slowest: Behind,
}

impl Debts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the time for a transaction's events to the debt of its session. All sessions with debts share the rate.
    pub fn add(&mut self, now: Time, session: SessionId, flood: Flood) {
        let earlier = self.0.remove(&session);
        let before = earlier.map_or(now, |debt| debt.end);
        let slowest = earlier.map(|debt| debt.slowest);
        let other = slowest.filter(|it| it.watcher != flood.slowest.watcher);
        let micros = flood.bytes as u64 * (self.0.len() as u64 + 1) / RATE;
        let debt = Debt {
            end: (before.max(now) + Duration::from_micros(micros)).min(now + MOST_DEBT),
            is_repeated: before > now,
            slowest: other.map_or(flood.slowest, |other| other.max(flood.slowest)),
        };
        self.0.insert(session, debt);
    }

    /// Forgets the debts that are over. Returns the sessions to hold back, each with a watcher that it waits for.
    pub fn large(
        &mut self,
        now: Time,
        lags: impl Fn(ClientId) -> bool,
    ) -> Vec<(SessionId, ClientId)> {
        let mut asked = BTreeMap::new();
        let mut lags = |id| *asked.entry(id).or_insert_with(|| lags(id));
        self.0
            .retain(|_, debt| debt.end > now && lags(debt.slowest.watcher));
        let is_large = |debt: &Debt| debt.is_repeated && debt.end > now + GRACE;
        let large = self.0.iter().filter(|it| is_large(it.1)).collect();
        let large = largest(large, |(id, debt)| (debt.end, **id)).into_iter();
        large
            .map(|(id, debt)| (*id, debt.slowest.watcher))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::slow_watchers::MOST_HELD;

    /// Returns 100 KB of events, after which so many bytes wait for the watcher.
    fn flood(watcher: u32, waiting: usize) -> Flood {
        let (bytes, watcher) = (100_000, ClientId(watcher));
        let slowest = Behind { waiting, watcher };
        Flood { bytes, slowest }
    }

    /// Lets each of `sessions` write so often. Returns the number of those that are held back.
    fn held(sessions: i64, writes: usize) -> usize {
        let mut debts = Debts::default();
        let flood = flood(1, 100_000);
        for session in (1..=sessions).map(SessionId) {
            (0..writes).for_each(|_| debts.add(Time(0), session, flood));
        }
        debts.large(Time(0), |_| true).len()
    }

    #[test]
    fn sessions_that_have_written_once_are_not_held_back() {
        assert_eq!([held(10, 1), held(10, 2)], [0, 10]);
    }

    #[test]
    fn a_debt_stays_with_the_watcher_that_is_furthest_behind() {
        let (mut debts, writer) = (Debts::default(), SessionId(1));
        let mut slowest_after = |watcher, waiting| {
            debts.add(Time(0), writer, flood(watcher, waiting));
            debts.0[&writer].slowest.watcher.0
        };
        let floods = [(1, 900), (2, 100), (1, 50), (2, 100)];
        assert_eq!(floods.map(|it| slowest_after(it.0, it.1)), [1, 1, 1, 2]);
    }

    #[test]
    fn thousands_of_debtors_cause_a_limited_number_of_requests() {
        assert_eq!(held(5000, 2), MOST_HELD);
    }
}
