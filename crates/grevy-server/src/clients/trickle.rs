//! The rate at which busy writers go on while the ensemble [waits for a follower](grevy_node::Node::slows_writers).
//!
//! They are not stopped, because the follower may never come back.

use grevy_node::Time;
use std::time::Duration;

/// Weighted bytes in each microsecond: 8 MB of data or 16,000 short writes in a second. Writes weigh less
/// while this server's own syncs are slow, so more of them pass then.
const RATE: u64 = 128;
/// Longest time whose unused share is kept.
const SAVED: Duration = Duration::from_millis(20);

/// The share of writes that may still pass.
#[derive(Debug, Default)]
pub struct Trickle {
    /// The present; `None` while writers are not slowed down.
    now: Option<Time>,
    /// The time until which the share is used up.
    used: Time,
}

impl Trickle {
    /// Sets the time while writers are slowed down, and `None` afterwards.
    pub fn set(&mut self, now: Option<Time>) {
        if let Some(now) = now
            && (self.now.is_none() || now - self.used > SAVED)
        {
            self.used = now;
        }
        self.now = now;
    }

    /// Whether the next write may pass.
    pub fn has_room(&self) -> bool {
        self.now.is_none_or(|now| self.used <= now)
    }

    /// Counts writes that pass.
    pub fn pass(&mut self, bytes: usize) {
        self.used = self.used + Duration::from_micros(bytes as u64 / RATE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets as many writes of 10 ms pass at this millisecond as may, and returns their number.
    fn passing(trickle: &mut Trickle, millis: u64) -> usize {
        trickle.set(Some(Time(millis * 1000)));
        let next = || trickle.has_room().then(|| trickle.pass(1_280_000));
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
        trickle.pass(1 << 30);
        trickle.set(None);
        assert!(trickle.has_room());
        assert_eq!(passing(&mut trickle, 8), 1);
    }
}
