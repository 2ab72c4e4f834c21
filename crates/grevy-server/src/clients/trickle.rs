//! The rate at which busy writers go on while the ensemble [waits for a follower](grevy_node::Node::slows_writers).
//!
//! They are not stopped, because the follower may never come back. No connection is held back for long, because its
//! pings may be too far behind its writes to be found.

use grevy_node::Time;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

/// Weighted bytes in each microsecond: 8 MB of data or 16,000 short writes in a second. Writes weigh less
/// while this server's own syncs are slow, so more of them pass then.
const RATE: u64 = 128;
/// Number of servers that each get the whole rate. More servers share as much, because the follower gets the writes of all.
const SERVERS: u64 = 3;
/// Longest time whose unused share is kept.
const SAVED: Duration = Duration::from_millis(20);
/// Longest time for which any connection is held back. ClickHouse gives up on a request after twice this time.
const LONGEST: Duration = Duration::from_secs(5);

/// Returns the longest time to hold back a connection whose session has this timeout. Clients leave their server
/// if a ping has no answer for a third of the timeout.
pub fn patience(timeout: Duration) -> Duration {
    LONGEST.min(timeout / 4)
}

/// The share of writes that may still pass.
#[derive(Debug, Default)]
pub struct Trickle {
    /// Whether writers are slowed down.
    is_on: bool,
    /// The number of servers that may have busy writers.
    servers: u64,
    /// The present, or the last time at which writers were slowed down.
    now: Time,
    /// The time until which the share is used up.
    used: Time,
    /// Number of waiting connections by the time at which they are due. The rate does not hold beyond that time.
    waiting: BTreeMap<Time, usize>,
}

impl Trickle {
    /// Sets the time while writers are slowed down, and `None` afterwards.
    pub fn set(&mut self, now: Option<Time>) {
        if let Some(now) = now {
            if !self.is_on || now - self.used > SAVED {
                self.used = now;
            }
            self.now = now;
        }
        self.is_on = now.is_some();
    }

    /// Sets the number of servers that may have busy writers.
    pub fn share(&mut self, servers: usize) {
        self.servers = servers as u64;
    }

    /// The time that was set last.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Counts a connection that begins to wait, and is `due` at this time.
    pub fn join(&mut self, due: Time) {
        *self.waiting.entry(due).or_default() += 1;
    }

    /// Whether the next write may pass.
    pub fn has_room(&self) -> bool {
        let first_due = self.waiting.keys().next();
        !self.is_on || self.used <= self.now || first_due.is_some_and(|due| *due <= self.now)
    }

    /// Counts the writes of a connection that passes. Writes beyond the rate leave no debt.
    pub fn pass(&mut self, due: Time, bytes: usize) {
        if let Entry::Occupied(mut count) = self.waiting.entry(due) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        if self.is_on && self.used <= self.now {
            let micros = bytes as u64 * self.servers.max(SERVERS) / (SERVERS * RATE);
            self.used = self.used + Duration::from_micros(micros);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATE: Time = Time(u64::MAX);

    /// Lets as many writes of 10 ms pass at this millisecond as may, and returns their number.
    fn passing(trickle: &mut Trickle, millis: u64) -> usize {
        trickle.set(Some(Time(millis * 1000)));
        let next = || {
            trickle.has_room().then(|| {
                trickle.join(LATE);
                trickle.pass(LATE, 1_280_000);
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
    fn patience_grows_with_the_session_s_timeout_up_to_a_limit() {
        let timeouts = [400, 4000, 10_000, 60_000_000].map(Duration::from_millis);
        let expected = [100, 1000, 2500, 5000].map(Duration::from_millis);
        assert_eq!(timeouts.map(patience), expected);
    }

    #[test]
    fn a_debt_ends_with_the_slow_time() {
        let mut trickle = Trickle::default();
        trickle.set(Some(Time(0)));
        trickle.join(LATE);
        trickle.pass(LATE, 1 << 30);
        assert!(!trickle.has_room());
        trickle.set(None);
        assert!(trickle.has_room());
        assert_eq!(passing(&mut trickle, 8), 1);
    }

    #[test]
    fn more_than_three_servers_share_the_rate_of_three() {
        let in_a_second = [1, 3, 6].map(|servers| {
            let mut trickle = Trickle::default();
            trickle.share(servers);
            (0..1000).map(|ms| passing(&mut trickle, ms)).sum::<usize>()
        });
        assert_eq!(in_a_second, [100, 100, 50]);
    }
}
