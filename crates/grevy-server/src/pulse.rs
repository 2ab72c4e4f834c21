//! Notices pauses of the whole process.

use grevy_node::Time;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// Time without a beat after which the process counts as paused.
const STILL: Duration = Duration::from_secs(1);
/// Time without a beat after which the process may have missed a handshake. Beats come every 250 ms.
const HICCUP: Duration = Duration::from_millis(300);
/// Time that new connections get to be accepted and read after such a gap.
const CATCH_UP: Duration = Duration::from_millis(100);

/// The end of a log line about another party's silence, if that may be this server's own.
pub(crate) const ADMISSION: &str = "; this server stood still just before";

/// Records when the process last ran. Clones share the record.
#[derive(Debug, Default, Clone)]
pub struct Pulse(Arc<Mutex<Beats>>);

#[derive(Debug, Default)]
struct Beats {
    last: Option<Time>,
    /// The first beat after the latest pause.
    after_pause: Option<Time>,
    /// See [`Pulse::caught_up_at`].
    caught_up_at: Time,
}

impl Beats {
    /// Returns the time since the last beat, if that is remarkably long.
    fn pause(&self, now: Time) -> Option<Duration> {
        Some(now - self.last?).filter(|pause| *pause > STILL)
    }
}

impl Pulse {
    /// Notes that the process runs. Returns how long it was paused, if that was remarkably long.
    pub fn beat(&self, now: Time) -> Option<Duration> {
        let mut beats = self.0.lock();
        let pause = beats.pause(now);
        if beats.last.is_some_and(|last| now - last > HICCUP) {
            beats.caught_up_at = now + CATCH_UP;
        }
        beats.last = Some(now);
        if pause.is_some() {
            beats.after_pause = Some(now);
        }
        pause
    }

    /// Notes the end of a suspension of the machine, which leaves no gap between the beats.
    pub(crate) fn resume(&self, now: Time) {
        self.0.lock().after_pause = Some(now);
    }

    /// The time by which the handshakes are read that came during the last gap between two beats.
    pub(crate) fn caught_up_at(&self) -> Time {
        self.0.lock().caught_up_at
    }

    /// Notes that no more beats come, because the server stops.
    pub fn stop(&self) {
        self.0.lock().last = None;
    }

    /// Whether a pause has ended a moment ago. Other threads may ask before the next beat.
    pub fn has_just_stood_still(&self, now: Time) -> bool {
        self.has_stood_still(now, Duration::ZERO)
    }

    /// Whether a pause lies in the time that has `lasted` until now.
    pub(crate) fn has_stood_still_within(&self, now: Time, lasted: Duration) -> bool {
        let earlier = lasted.checked_sub(STILL);
        earlier.is_some_and(|earlier| self.has_stood_still(now, earlier))
    }

    /// Whether a pause has ended a moment ago, or up to `earlier` before that.
    pub(crate) fn has_stood_still(&self, now: Time, earlier: Duration) -> bool {
        let beats = self.0.lock();
        beats.pause(now).is_some()
            || beats
                .after_pause
                .is_some_and(|at| now - at <= STILL + earlier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time(millis * 1000)
    }

    #[test]
    fn only_a_time_that_reaches_back_to_a_pause_includes_it() {
        let pulse = Pulse::default();
        for millis in [5000, 9000, 9800, 10_600, 11_400] {
            pulse.beat(at(millis));
        }
        let includes =
            |lasted| pulse.has_stood_still_within(at(11_500), Duration::from_millis(lasted));
        assert_eq!([500, 2000, 7000].map(includes), [false, false, true]);
    }

    #[test]
    fn a_gap_that_is_too_short_for_a_pause_needs_a_moment_to_catch_up() {
        let pulse = Pulse::default();
        let ends = [5000, 5250, 5900, 5950].map(|millis| {
            assert_eq!(pulse.beat(at(millis)), None);
            pulse.caught_up_at()
        });
        assert_eq!(ends, [0, 0, 6000, 6000].map(at));
    }

    #[test]
    fn a_suspension_counts_as_a_pause_without_a_gap() {
        let pulse = Pulse::default();
        pulse.beat(at(5000));
        pulse.resume(at(5100));
        assert!(pulse.has_just_stood_still(at(5200)));
    }

    #[test]
    fn long_pauses_are_noticed_once() {
        let pulse = Pulse::default();
        assert_eq!(pulse.beat(at(5000)), None, "it has just begun");
        assert_eq!(pulse.beat(at(5900)), None);
        assert_eq!(pulse.beat(at(9000)), Some(Duration::from_millis(3100)));
        assert_eq!(pulse.beat(at(9000)), None);
    }

    #[test]
    fn a_pause_is_known_before_the_next_beat_and_for_a_moment_after_it() {
        let pulse = Pulse::default();
        assert!(!pulse.has_just_stood_still(at(5000)), "it has just begun");
        pulse.beat(at(5000));
        assert!(!pulse.has_just_stood_still(at(5900)));
        assert!(pulse.has_just_stood_still(at(9000)));
        for (millis, expected) in [(9000, true), (9900, true), (10_100, false)] {
            pulse.beat(at(millis));
            assert_eq!(pulse.has_just_stood_still(at(millis)), expected, "{millis}");
        }
        pulse.stop();
        assert!(!pulse.has_just_stood_still(at(20_000)));
    }
}
