//! Keeps superseded files for a backup that copies the log at intervals.
//!
//! A burst of writes or joins can bring three snapshots between two copies. The log between these would be deleted.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Time that a copy may take, or come late.
const SLACK: Duration = Duration::from_secs(30);
const LONGEST: Duration = Duration::from_secs(900);

/// The times for which superseded files stay, each with the end of that promise. There are some hundred at most.
#[derive(Debug, Default)]
pub(crate) struct Reprieve(Mutex<BTreeMap<Duration, Instant>>);

impl Reprieve {
    /// Notes that the next copy follows after `pause`. One copy may fail.
    pub fn expect_copy(&self, pause: Duration, now: Instant) {
        let time = (pause.min(LONGEST) * 2 + SLACK).min(LONGEST);
        self.0.lock().insert(time, now + time);
    }

    /// The time for which superseded files stay at present.
    pub fn time(&self, now: Instant) -> Duration {
        let mut promises = self.0.lock();
        promises.retain(|_, end| now < *end);
        promises.keys().last().copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_stay_for_the_slowest_backup_until_it_has_missed_two_copies() {
        let (reprieve, start) = (Reprieve::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        reprieve.expect_copy(Duration::from_secs(60), at(0));
        reprieve.expect_copy(Duration::from_secs(1), at(130));
        assert_eq!(
            [149, 150].map(|it| reprieve.time(at(it)).as_secs()),
            [150, 32]
        );
        assert_eq!(reprieve.time(at(162)), Duration::ZERO);
        reprieve.expect_copy(Duration::MAX, at(200));
        assert_eq!(reprieve.time(at(200)), LONGEST);
    }
}
