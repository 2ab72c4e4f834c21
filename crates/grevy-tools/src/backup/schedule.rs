//! The times of the backups with `--every`. A failed one is tried again before the next is due.

use std::time::{Duration, Instant};

/// Pause after the first failure. A server hands out one snapshot in this time, by default.
const FIRST_PAUSE: Duration = Duration::from_secs(300);

pub struct Schedule {
    every: Duration,
    /// The beginning of the next interval.
    regular: Instant,
    /// The time of another attempt in this interval.
    retry: Option<Instant>,
    /// The pause after the next failure. Each attempt may cost a server a snapshot.
    pause: Duration,
}

impl Schedule {
    pub fn new(every: Duration, first: Instant) -> Self {
        Self {
            every,
            regular: first,
            retry: None,
            pause: FIRST_PAUSE,
        }
    }

    /// The time of the next attempt.
    pub fn next(&self) -> Instant {
        self.retry.unwrap_or(self.regular)
    }

    /// Returns whether an attempt is due, and notes that it begins.
    pub fn begins(&mut self, now: Instant) -> bool {
        if now >= self.regular {
            *self = Self::new(self.every, now + self.every);
            return true;
        }
        self.retry.take_if(|at| now >= *at).is_some()
    }

    /// Plans another attempt after a failure, unless the next interval comes soon after.
    pub fn retry(&mut self, now: Instant) {
        self.retry = Some(now + self.pause).filter(|at| *at + FIRST_PAUSE <= self.regular);
        self.pause *= 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the minutes of the attempts in an hour and a half, of which the first ones fail.
    fn attempts(failures: usize) -> Vec<u64> {
        let start = Instant::now();
        let mut schedule = Schedule::new(Duration::from_secs(3600), start);
        let mut begun = Vec::new();
        for minute in 0..90 {
            let now = start + Duration::from_secs(60 * minute);
            if schedule.begins(now) {
                begun.push(minute);
                if begun.len() <= failures {
                    schedule.retry(now);
                }
            }
        }
        begun
    }

    #[test]
    fn failed_backups_are_tried_again_after_growing_pauses() {
        assert_eq!(attempts(0), [0, 60]);
        assert_eq!(attempts(1), [0, 5, 60]);
        assert_eq!(attempts(99), [0, 5, 15, 35, 60, 65, 75]);
    }
}
