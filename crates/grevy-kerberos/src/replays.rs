//! Remembers logins, so that nobody can repeat one that was listened to.

use crate::refusal::Refusal;
use crate::time::Time;
use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

/// Most logins that are remembered; they take about 15 MB.
const MAX_MARKS: usize = 1 << 18;
/// Most old logins that a new one makes the server forget. Forgetting all at once would keep other clients waiting.
const AT_ONCE: usize = 64;

/// A hash that tells one login from all others.
pub type Mark = [u8; 16];

/// The logins of the last minutes.
#[derive(Debug, Default)]
pub struct Replays {
    marks: BTreeSet<Mark>,
    /// In the order in which they came.
    times: VecDeque<(Time, Mark)>,
}

impl Replays {
    /// Remembers a login for `period`. After that, the time in the login is too old.
    ///
    /// # Errors
    ///
    /// If the login was there before, or if there are too many to remember.
    pub fn remember(&mut self, mark: Mark, now: Time, period: Duration) -> Result<(), Refusal> {
        let least = self.times.len().saturating_sub(AT_ONCE);
        while self.times.len() > least
            && let Some((time, old)) = self.times.front()
            && now > *time
            && now.distance(*time) > period
        {
            self.marks.remove(old);
            self.times.pop_front();
        }
        if self.marks.contains(&mark) {
            return Err(Refusal::Repeated);
        }
        if self.marks.len() >= MAX_MARKS {
            return Err(Refusal::TooMany);
        }
        self.marks.insert(mark);
        self.times.push_back((now, mark));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_remembered_for_a_while() {
        let mut replays = Replays::default();
        let mut remember = |mark, seconds| {
            let period = Duration::from_secs(600);
            replays.remember([mark; 16], Time::from_seconds(seconds), period)
        };
        assert_eq!(remember(1, 1000), Ok(()));
        assert_eq!(remember(2, 1500), Ok(()));
        assert_eq!(remember(1, 1600), Err(Refusal::Repeated));
        assert_eq!(remember(1, 1601), Ok(()));
        assert_eq!(remember(2, 1601), Err(Refusal::Repeated));
    }

    #[test]
    fn memory_is_bounded() {
        let mut replays = Replays::default();
        let mut remember = |number: usize, seconds| {
            let mut mark = [0; 16];
            mark[..8].copy_from_slice(&number.to_be_bytes());
            replays.remember(mark, Time::from_seconds(seconds), Duration::from_secs(9))
        };
        for number in 0..MAX_MARKS {
            assert_eq!(remember(number, 0), Ok(()));
        }
        assert_eq!(remember(MAX_MARKS, 9), Err(Refusal::TooMany));
        assert_eq!(remember(MAX_MARKS, 10), Ok(()));
        assert_eq!(replays.marks.len(), MAX_MARKS + 1 - AT_ONCE);
    }
}
