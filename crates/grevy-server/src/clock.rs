//! The clocks that the node is handed.

use grevy_node::{Now, Time};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The wall clock, and a monotonic clock that counts from when this value was made.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Counts from now on.
    pub fn new() -> Self {
        Self {
            start: Instant::now(),
        }
    }

    /// The time on both clocks.
    pub fn now(&self) -> Now {
        self.now_at(self.time())
    }

    /// The time on both clocks, if that on the monotonic one is known already.
    pub fn now_at(&self, time: Time) -> Now {
        let wall_ms = self.wall_ms();
        Now { time, wall_ms }
    }

    /// The time on the wall clock, in ms since 1970.
    pub fn wall_ms(&self) -> i64 {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH);
        wall.map_or(0, |d| i64::try_from(d.as_millis()).unwrap_or(i64::MAX))
    }

    /// The time on the monotonic clock.
    pub fn time(&self) -> Time {
        Time(u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    /// The instant at which the monotonic clock reads `time`.
    pub fn instant(&self, time: Time) -> Instant {
        self.start + Duration::from_micros(time.0)
    }
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}

/// Notices that the machine was suspended. The monotonic clock does not count that time.
#[derive(Debug)]
pub(crate) struct Suspensions {
    /// The sum of all that are known.
    known: Duration,
}

impl Suspensions {
    /// Shorter ones may be errors of the measurement.
    const LEAST: Duration = Duration::from_millis(500);

    pub fn new() -> Self {
        Self { known: suspended() }
    }

    /// Returns for how long the machine was suspended since the last one that was returned.
    pub fn look(&mut self) -> Option<Duration> {
        self.note(suspended())
    }

    fn note(&mut self, sum: Duration) -> Option<Duration> {
        let new = sum
            .checked_sub(self.known)
            .filter(|it| *it >= Self::LEAST)?;
        self.known = sum;
        Some(new)
    }
}

/// Returns for how long the machine was suspended since it booted. A pause between the two readings makes the result too low.
#[cfg(target_os = "linux")]
fn suspended() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    let read = |clock| Duration::try_from(clock_gettime(clock)).unwrap_or_default();
    read(ClockId::Boottime).saturating_sub(read(ClockId::Monotonic))
}

#[cfg(not(target_os = "linux"))]
fn suspended() -> Duration {
    Duration::ZERO
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_suspension_is_told_once_and_low_readings_make_none() {
        let known = Duration::from_secs(5);
        let mut suspensions = Suspensions { known };
        let sums = [5000, 2000, 5001, 8000, 8000].map(Duration::from_millis);
        let told = sums.map(|sum| suspensions.note(sum).map(|it| it.as_millis()));
        assert_eq!(told, [None, None, None, Some(3000), None]);
    }
}
