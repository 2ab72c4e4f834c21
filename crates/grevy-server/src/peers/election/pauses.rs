//! Pauses between attempts to connect.

use std::time::{Duration, Instant};

const FIRST: Duration = Duration::from_millis(50);
/// The longest pause. A connection that ends sooner than this does not count as good.
pub(super) const LONGEST: Duration = Duration::from_secs(3);
/// The longest pause while the other server is out of reach. After a partition, no call tells that it is back.
const OUT_OF_REACH: Duration = Duration::from_secs(1);
/// Least time between two log lines about consecutive failures.
const BETWEEN_LINES: Duration = Duration::from_secs(60);

/// Pauses that double. Servers must find each other fast when one comes back, but a missing one
/// must not keep them busy.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    last: Duration,
    taken: u32,
    last_line: Option<Instant>,
    /// The time of the last line about a failure whose cause lies at this server.
    last_own_line: Option<Instant>,
}

impl Pauses {
    /// The next pause.
    pub(super) fn next(&mut self) -> Duration {
        self.last = (self.last * 2).clamp(FIRST, LONGEST);
        self.taken += 1;
        self.last
    }

    /// Keeps the next pause short, because the other server was not reached. Such an attempt costs that server nothing.
    pub(super) fn shorten(&mut self) {
        self.last = self.last.min(OUT_OF_REACH / 2);
    }

    /// Number of pauses since the last good connection.
    pub(super) fn taken(&self) -> u32 {
        self.taken
    }

    /// Whether a failure at this time gets a log line.
    pub(super) fn takes_line(&mut self, now: Instant) -> bool {
        take_if_due(&mut self.last_line, now)
    }

    /// Like [`Self::takes_line`], for a cause at this server. A line about the other server's absence must not hide that.
    pub(super) fn takes_own_line(&mut self, now: Instant) -> bool {
        take_if_due(&mut self.last_own_line, now)
    }

    /// Notes a good connection: the next pause is the shortest again.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

fn take_if_due(last_line: &mut Option<Instant>, now: Instant) -> bool {
    let is_due = last_line.is_none_or(|it| now >= it + BETWEEN_LINES);
    if is_due {
        *last_line = Some(now);
    }
    is_due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_limit() {
        let mut pauses = Pauses::default();
        let millis: Vec<u128> = (0..8).map(|_| pauses.next().as_millis()).collect();
        assert_eq!(pauses.taken(), 8);
        assert_eq!(millis, [50, 100, 200, 400, 800, 1600, 3000, 3000]);
        pauses.reset();
        assert_eq!(pauses.next(), FIRST);
    }

    #[test]
    fn pauses_stay_short_while_the_other_server_is_out_of_reach() {
        let mut pauses = Pauses::default();
        let mut next = |_| {
            pauses.shorten();
            pauses.next().as_millis()
        };
        assert_eq!([(); 7].map(&mut next), [50, 100, 200, 400, 800, 1000, 1000]);
        assert_eq!(pauses.next().as_millis(), 2000);
    }

    #[test]
    fn a_cause_at_this_server_gets_a_line_right_after_another_one() {
        let (mut pauses, now) = (Pauses::default(), Instant::now());
        assert!(pauses.takes_line(now) && pauses.takes_own_line(now));
        assert!(!pauses.takes_line(now) && !pauses.takes_own_line(now));
    }

    #[test]
    fn failures_get_one_line_a_minute_and_another_after_a_good_connection() {
        let (mut pauses, start) = (Pauses::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let told: Vec<_> = (0..130).filter(|it| pauses.takes_line(at(*it))).collect();
        assert_eq!(told, [0, 60, 120]);
        pauses.reset();
        assert!(pauses.takes_line(at(130)));
    }
}
