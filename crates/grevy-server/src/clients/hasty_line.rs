//! A line for callers who give up after some seconds, and then ask again.
//!
//! Served in their order, all would get their turn just before they leave, or even later. In a long line, the newest therefore go first.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A line is long if its oldest job has waited for this time.
pub(crate) const LONG_WAIT: Duration = Duration::from_millis(250);
/// One of so many turns in a long line goes to the oldest job, whose caller may be patient.
const FOR_OLDEST: u8 = 8;

/// Jobs that wait.
#[derive(Debug)]
pub(super) struct HastyLine<T> {
    /// Each with the time when it came.
    jobs: VecDeque<(Instant, T)>,
    /// Number of turns since the oldest job has had one.
    passed: u8,
}

impl<T> Default for HastyLine<T> {
    fn default() -> Self {
        Self {
            jobs: VecDeque::new(),
            passed: 0,
        }
    }
}

impl<T> HastyLine<T> {
    /// Whether no job waits.
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// Adds a job that has come at this time.
    pub fn push(&mut self, job: T, came: Instant) {
        self.jobs.push_back((came, job));
    }

    /// Takes the next job. First drops the oldest ones if their callers `are_gone`: in a lasting overload, these never have a turn.
    pub fn pop(&mut self, now: Instant, are_gone: impl Fn(&T) -> bool) -> Option<T> {
        while are_gone(&self.jobs.front()?.1) {
            self.jobs.pop_front();
        }
        let (oldest, _) = self.jobs.front()?;
        self.passed = match now.saturating_duration_since(*oldest) >= LONG_WAIT {
            true => (self.passed + 1) % FOR_OLDEST,
            false => 0,
        };
        let next = match self.passed {
            0 => self.jobs.pop_front(),
            _ => self.jobs.pop_back(),
        };
        next.map(|(_, job)| job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the order of jobs after this wait. The callers of digits are gone.
    fn order(jobs: &str, wait: Duration) -> String {
        let (mut line, now) = (HastyLine::default(), Instant::now());
        jobs.chars().for_each(|job| line.push(job, now));
        std::iter::from_fn(|| line.pop(now + wait, char::is_ascii_digit)).collect()
    }

    #[test]
    fn the_newest_go_first_only_in_a_long_line() {
        assert_eq!(order("abc", LONG_WAIT / 2), "abc");
        assert_eq!(order("abc", LONG_WAIT), "cba");
    }

    #[test]
    fn the_oldest_gets_some_turns_in_a_long_line() {
        assert_eq!(order("abcdefghij", LONG_WAIT), "jihgfedacb");
    }

    #[test]
    fn the_oldest_leave_the_line_when_their_callers_are_gone() {
        assert_eq!(order("12ab", LONG_WAIT), "ba");
        assert_eq!(order("12", Duration::ZERO), "");
    }
}
