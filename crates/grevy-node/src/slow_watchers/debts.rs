//! The time that sessions owe for their watch events.

use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;
use grevy_proto::SessionId;

/// A writer with a smaller debt goes on.
const GRACE: Duration = Duration::from_millis(50);
/// The largest debt.
const MOST_DEBT: Duration = Duration::from_secs(5);
/// Most writers that a server holds back at each beat. Each may take a packet to another server.
const MOST_HELD: usize = 256;

/// The debts of sessions that share one rate. Each debt names a creditor `C`.
#[derive(Debug)]
pub(super) struct Debts<C>(BTreeMap<SessionId, Debt<C>>);

#[derive(Debug, Clone, Copy)]
struct Debt<C> {
    /// The time at which the debt is paid.
    end: Time,
    /// The debt is from more than one write. Holding a writer back gains nothing otherwise.
    is_repeated: bool,
    creditor: C,
}

impl<C> Default for Debts<C> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<C: Copy + Ord> Debts<C> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds to the debt of a session. The `time` counts once for each session with a debt.
    pub fn add(&mut self, now: Time, session: SessionId, time: Duration, creditor: C) {
        let before = self.0.remove(&session).map_or(now, |debt| debt.end);
        let sharers = u32::try_from(self.0.len() + 1).unwrap_or(u32::MAX);
        let debt = Debt {
            end: (before.max(now) + time.saturating_mul(sharers)).min(now + MOST_DEBT),
            is_repeated: before > now,
            creditor,
        };
        self.0.insert(session, debt);
    }

    /// Forgets the debts that are paid, or whose creditor `insists` no longer. Returns the sessions to hold back.
    pub fn large(&mut self, now: Time, insists: impl Fn(C) -> bool) -> Vec<(SessionId, C)> {
        let mut asked = BTreeMap::new();
        let mut insists = |creditor| *asked.entry(creditor).or_insert_with(|| insists(creditor));
        self.0
            .retain(|_, debt| debt.end > now && insists(debt.creditor));
        let is_large = |debt: &Debt<C>| debt.is_repeated && debt.end > now + GRACE;
        let mut large: Vec<_> = self.0.iter().filter(|it| is_large(it.1)).collect();
        if large.len() > MOST_HELD {
            large.select_nth_unstable_by_key(MOST_HELD, |(id, debt)| (Reverse(debt.end), **id));
        }
        let largest = large.into_iter().take(MOST_HELD);
        largest.map(|(id, debt)| (*id, debt.creditor)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets each of `sessions` write so often. Returns the number of those that are held back.
    fn held(sessions: i64, writes: usize) -> usize {
        let mut debts = Debts::default();
        for session in (1..=sessions).map(SessionId) {
            (0..writes).for_each(|_| debts.add(Time(0), session, 2 * GRACE, ()));
        }
        debts.large(Time(0), |()| true).len()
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
