//! Log lines about connections that the ports for clients and for HTTP refuse. One address may cause thousands. The
//! first is logged at once, the others are counted and summed up once a minute.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tracing::warn;

/// Period for which refusals are counted before their number is logged.
const COUNTED: Duration = Duration::from_secs(60);
/// Most pairs of address and cause that are counted separately. Further addresses are counted by cause alone.
const MAX_CAUSES: usize = 64;

/// The refusals of the last minute.
#[derive(Debug, Default)]
pub struct Refusals(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// Counts by cause, and by address if the cause has one.
    causes: BTreeMap<(Option<IpAddr>, String), Count>,
}

#[derive(Debug)]
struct Count {
    since: Instant,
    /// Refusals that have no line of their own.
    more: u64,
}

impl Refusals {
    /// Writes the line, unless one of the same cause and address was written a short time ago.
    pub fn tell(&self, from: Option<IpAddr>, cause: &str, line: impl Display) {
        if self.0.lock().is_news(from, cause, Instant::now()) {
            warn!("{line}");
        }
    }

    /// Writes a line about a port that accepts nothing, once a minute. Its clients wait, and are not counted as refused.
    pub(crate) fn remind(&self, cause: &str, line: impl Display) {
        if self.0.lock().is_due(cause, Instant::now()) {
            warn!("{line}");
        }
    }

    /// Logs all counts, because the server stops.
    pub(crate) fn sum_up_all(&self) {
        self.sum_up(Instant::now() + COUNTED);
    }

    /// Logs how many refusals had no line of their own, once their minute is over.
    pub fn sum_up(&self, now: Instant) {
        let lines = self.0.lock().sums(now);
        for line in lines {
            warn!("{line}");
        }
    }
}

impl Known {
    fn is_due(&mut self, cause: &str, now: Instant) -> bool {
        !self.causes.contains_key(&(None, cause.into())) && self.is_news(None, cause, now)
    }

    fn is_news(&mut self, from: Option<IpAddr>, cause: &str, now: Instant) -> bool {
        if let Some(count) = self.causes.get_mut(&(from, cause.into())) {
            count.more += 1;
            return false;
        }
        if from.is_some() && self.causes.len() >= MAX_CAUSES {
            return self.is_news(None, cause, now);
        }
        let count = Count {
            since: now,
            more: 0,
        };
        self.causes.insert((from, cause.into()), count);
        true
    }

    fn sums(&mut self, now: Instant) -> Vec<String> {
        let mut lines = Vec::new();
        self.causes.retain(|(from, cause), count| {
            if now.saturating_duration_since(count.since) < COUNTED {
                return true;
            }
            let more = std::mem::take(&mut count.more);
            count.since = now;
            if more > 0 {
                let from = from.map_or(String::new(), |from| format!(" from {from}"));
                let seconds = COUNTED.as_secs();
                lines.push(format!(
                    "refused {more} more connections{from} in the last {seconds} s: {cause}"
                ));
            }
            more > 0
        });
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAUSE: &str = "maxClientCnxns";

    fn address(last: u8) -> Option<IpAddr> {
        Some(IpAddr::from([10, 0, 0, last]))
    }

    #[test]
    fn many_refusals_make_one_line_and_a_count() {
        let mut known = Known::default();
        let start = Instant::now();
        let told = (0..1000).filter(|_| known.is_news(address(1), CAUSE, start));
        assert_eq!(told.count(), 1);
        assert!(known.is_news(address(2), CAUSE, start));
        assert!(known.is_news(address(1), "HTTP", start));
        assert_eq!(known.sums(start + COUNTED / 2), [""; 0]);
        assert_eq!(
            known.sums(start + COUNTED),
            ["refused 999 more connections from 10.0.0.1 in the last 60 s: maxClientCnxns"]
        );
        // They go on, and are counted for another minute.
        assert!(!known.is_news(address(1), CAUSE, start + COUNTED));
        assert_eq!(known.sums(start + COUNTED * 2).len(), 1);
        assert_eq!(known.sums(start + COUNTED * 3), [""; 0]);
        assert!(known.causes.is_empty());
    }

    #[test]
    fn a_port_that_accepts_nothing_has_its_line_each_minute_and_no_count() {
        let (mut known, start) = (Known::default(), Instant::now());
        for now in [start, start + COUNTED] {
            assert_eq!(known.sums(now), [""; 0]);
            assert_eq!((0..600).filter(|_| known.is_due(CAUSE, now)).count(), 1);
        }
    }

    #[test]
    fn refusals_of_countless_addresses_stay_bounded_and_hide_no_other_cause() {
        let mut known = Known::default();
        let start = Instant::now();
        let told = (0..=255).filter(|&last| known.is_news(address(last), CAUSE, start));
        assert_eq!(told.count(), MAX_CAUSES + 1);
        assert!(known.is_news(None, "maxCnxns", start));
        assert!(known.is_news(address(1), "HTTP", start));
        assert_eq!(
            known.sums(start + COUNTED),
            ["refused 191 more connections in the last 60 s: maxClientCnxns"]
        );
    }
}
