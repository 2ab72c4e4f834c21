//! Keeps a thread awake for a moment, such as the log's, as long as that pays.
//!
//! A client that waits for each answer sends its next write some microseconds later. Waking the thread for that write
//! takes about as long, and as much processor time. So the thread first looks for the write without sleeping. If that
//! is in vain, the thread tries less and less often.

use std::time::{Duration, Instant};

/// Longest time to stay awake for a client's next write.
const LONGEST: Duration = Duration::from_micros(150);
/// Longest time to stay awake beyond that, for other servers.
const MOST_FOR_OTHERS: Duration = Duration::from_micros(450);
/// Most waits between two attempts.
const MOST_SKIPPED: u32 = 1024;

/// The experience with staying awake.
#[derive(Debug, Default)]
pub struct Vigil {
    /// Waits to leave out after the next attempt, if that is in vain.
    penalty: u32,
    /// Waits to leave out now.
    skipped: u32,
}

impl Vigil {
    /// Creates a vigil that begins as if many attempts had been in vain.
    pub fn doubtful() -> Self {
        Self {
            penalty: MOST_SKIPPED,
            skipped: MOST_SKIPPED,
        }
    }

    /// Returns once `has_come`, or when the thread should rather sleep. Other threads have the processor meanwhile.
    pub fn keep(&mut self, has_come: impl Fn() -> bool) {
        self.keep_behind(Duration::ZERO, has_come);
    }

    /// Like [`Vigil::keep`], if other servers must first do work that takes them the time `others`.
    pub fn keep_behind(&mut self, others: Duration, has_come: impl Fn() -> bool) {
        if !has_come() && self.is_due() {
            self.note(comes_within(
                LONGEST + others.min(MOST_FOR_OTHERS),
                has_come,
            ));
        }
    }

    /// Whether to stay awake for this wait.
    fn is_due(&mut self) -> bool {
        let is_due = self.skipped == 0;
        self.skipped = self.skipped.saturating_sub(1);
        is_due
    }

    /// Notes the outcome of an attempt. One failure outweighs about five successes.
    fn note(&mut self, has_paid: bool) {
        if has_paid {
            self.penalty -= self.penalty.div_ceil(8);
        } else {
            self.skipped = self.penalty;
            self.penalty = (2 * self.penalty + 1).min(MOST_SKIPPED);
        }
    }
}

/// Whether something comes in time. A busy thread that keeps the processor for longer counts as a failure, because a
/// sleeping thread would have been woken earlier.
fn comes_within(time: Duration, has_come: impl Fn() -> bool) -> bool {
    let end = Instant::now() + time;
    while Instant::now() < end {
        if has_come() {
            return true;
        }
        std::thread::yield_now();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the attempts in 100,000 waits. `pays` tells the outcome of an attempt by its number.
    fn attempts(vigil: &mut Vigil, pays: impl Fn(u32) -> bool) -> u32 {
        let mut attempts = 0;
        for _ in 0..100_000 {
            if vigil.is_due() {
                attempts += 1;
                vigil.note(pays(attempts));
            }
        }
        attempts
    }

    #[test]
    fn the_thread_stays_awake_only_while_that_mostly_pays() {
        let mut vigil = Vigil::default();
        assert!(attempts(&mut vigil, |_| false) < 120);
        assert!(attempts(&mut vigil, |number| number % 2 == 0) < 250);
        assert!(attempts(&mut vigil, |number| number % 50 != 0) > 95_000);
    }

    #[test]
    fn a_doubtful_vigil_begins_late_and_goes_on_if_that_pays() {
        let mut vigil = Vigil::doubtful();
        assert!((0..MOST_SKIPPED).all(|_| !vigil.is_due()));
        assert_eq!(attempts(&mut vigil, |_| true), 100_000);
    }

    #[test]
    fn a_wait_for_nothing_ends_as_a_failure() {
        let mut vigil = Vigil::default();
        vigil.keep(|| true);
        assert_eq!(vigil.penalty, 0);
        vigil.keep(|| false);
        assert_eq!(vigil.penalty, 1);
    }
}
