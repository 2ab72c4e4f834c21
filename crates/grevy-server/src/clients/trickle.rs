//! The rate at which busy writers go on while the ensemble [waits for a follower](grevy_node::Node::slows_writers).
//!
//! They are not stopped, because the follower may never come back. No connection is held back for long, because its
//! pings wait behind its writes.

use grevy_node::Time;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

/// Weighted bytes in each microsecond: 8 MB of data or 16,000 short writes in a second. Writes weigh less
/// while this server's own syncs are slow, so more of them pass then.
const RATE: u64 = 128;
/// Longest time whose unused share is kept.
const SAVED: Duration = Duration::from_millis(20);
/// The rate does not hold while a connection has waited for this long.
const PATIENCE: Duration = Duration::from_secs(1);

/// The share of writes that may still pass.
#[derive(Debug, Default)]
pub struct Trickle {
    /// The present; `None` while writers are not slowed down.
    now: Option<Time>,
    /// The time from which on writers are slowed down.
    begun: Time,
    /// The time until which the share is used up.
    used: Time,
    /// Number of waiting connections by the time at which they came.
    waiting: BTreeMap<Time, usize>,
}

impl Trickle {
    /// Sets the time while writers are slowed down, and `None` afterwards.
    pub fn set(&mut self, now: Option<Time>) {
        match (self.now, now) {
            (None, Some(now)) => (self.begun, self.used) = (now, now),
            (_, Some(now)) if now - self.used > SAVED => self.used = now,
            _ => {}
        }
        self.now = now;
    }

    /// Counts a connection that begins to wait. Returns the time to name when it passes.
    pub fn join(&mut self) -> Time {
        let since = self.now.unwrap_or(self.begun);
        *self.waiting.entry(since).or_default() += 1;
        since
    }

    /// Whether the next write may pass.
    pub fn has_room(&self) -> bool {
        let oldest = self.waiting.keys().next();
        let is_overdue = |now| oldest.is_some_and(|since| now - self.begun.max(*since) >= PATIENCE);
        self.now
            .is_none_or(|now| self.used <= now || is_overdue(now))
    }

    /// Counts the writes of a connection that passes. Writes beyond the rate leave no debt.
    pub fn pass(&mut self, since: Time, bytes: usize) {
        if let Entry::Occupied(mut count) = self.waiting.entry(since) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        if self.now.is_some_and(|now| self.used <= now) {
            self.used = self.used + Duration::from_micros(bytes as u64 / RATE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets as many writes of 10 ms pass at this millisecond as may, and returns their number.
    fn passing(trickle: &mut Trickle, millis: u64) -> usize {
        trickle.set(Some(Time(millis * 1000)));
        let next = || {
            trickle.has_room().then(|| {
                let since = trickle.join();
                trickle.pass(since, 1_280_000);
            })
        };
        std::iter::from_fn(next).count()
    }

    #[test]
    fn writes_pass_at_the_rate_and_save_up_no_burst() {
        let mut trickle = Trickle::default();
        let passed = [100, 105, 110, 130, 900].map(|millis| passing(&mut trickle, millis));
        assert_eq!(passed, [1, 0, 1, 2, 1]);
    }

    #[test]
    fn a_debt_ends_with_the_slow_time() {
        let mut trickle = Trickle::default();
        trickle.set(Some(Time(0)));
        let since = trickle.join();
        trickle.pass(since, 1 << 30);
        assert!(!trickle.has_room());
        trickle.set(None);
        assert!(trickle.has_room());
        assert_eq!(passing(&mut trickle, 8), 1);
    }
}
