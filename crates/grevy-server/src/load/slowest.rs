//! The slowest requests of the last minutes, and a line in the server's log for each that was too slow.

use super::stages::Spent;
use crate::printable::printable;
use crate::pulse::Pulse;
use grevy_node::Time;
use grevy_node::connection::notebook::Note;
use grevy_proto::SessionId;
use parking_lot::Mutex;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tracing::warn;

/// Time for which a slow request is remembered.
pub const PERIOD: Duration = Duration::from_secs(10 * 60);
/// Number of requests to remember.
const KEPT: usize = 50;
/// Faster requests are never slow, in µs.
const LEAST: u64 = 10_000;
/// Log lines in each minute.
const LINES: u64 = 10;
const MINUTE: Duration = Duration::from_secs(60);

/// A slow request.
#[derive(Debug, Clone, PartialEq)]
pub struct Slow {
    /// When it was answered.
    pub at: Time,
    /// When it was answered, in ms since 1970.
    pub wall_ms: i64,
    /// The request.
    pub note: Note,
    /// The session.
    pub session: SessionId,
    /// The client's address.
    pub client: SocketAddr,
    /// Where the time went.
    pub spent: Spent,
}

impl Slow {
    /// The whole time, in µs.
    pub fn micros(&self) -> u64 {
        let Spent {
            queue,
            disk,
            quorum,
            reply,
        } = self.spent;
        queue + disk + quorum + reply
    }
}

impl fmt::Display for Slow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |micros: u64| micros / 1000;
        write!(f, "{}", self.note.answered.op.name())?;
        if let Some(path) = &self.note.path {
            write!(f, " {}", printable(path))?;
        }
        let Spent {
            queue,
            disk,
            quorum,
            reply,
        } = self.spent;
        write!(
            f,
            " took {} ms (queue {}, disk {}, quorum {}, reply {}) for session {} at {}",
            ms(self.micros()),
            ms(queue),
            ms(disk),
            ms(quorum),
            ms(reply),
            self.session,
            self.client
        )
    }
}

/// The slowest requests.
#[derive(Debug)]
pub struct Slowest {
    /// Time from which on a request is logged, in µs.
    logged: u64,
    /// Faster requests need not be looked at, in µs.
    floor: AtomicU64,
    kept: Mutex<Kept>,
    /// Tells of pauses of this server, for which no disk or quorum is to blame.
    pub(crate) pulse: Pulse,
}

#[derive(Debug, Default)]
struct Kept {
    slowest: Vec<Slow>,
    minute: Minute,
}

/// The log lines of the present minute.
#[derive(Debug, Default)]
struct Minute {
    since: Time,
    count: u64,
    /// The time in µs and the text of the slowest request without a line of its own.
    slowest_more: Option<(u64, String)>,
}

impl Slowest {
    /// Logs requests that take at least `logged`. `None`: logs none.
    pub fn new(logged: Option<Duration>) -> Self {
        let logged = logged.map_or(u64::MAX, |it| it.as_micros() as u64);
        Self {
            logged,
            floor: AtomicU64::new(LEAST.min(logged)),
            kept: Mutex::default(),
            pulse: Pulse::default(),
        }
    }

    /// The time in µs from which on a request may be among the slowest.
    pub fn floor(&self) -> u64 {
        self.floor.load(Relaxed)
    }

    /// Adds a request, if it is slow enough. Returns whether it was so slow that the log tells.
    pub fn add(&self, slow: Slow) -> bool {
        if slow.micros() < self.floor() {
            return false;
        }
        let is_logged = slow.micros() >= self.logged;
        let took = Duration::from_micros(slow.micros());
        let has_paused = is_logged && self.pulse.has_stood_still_within(slow.at, took);
        let mut kept = self.kept.lock();
        let line = is_logged
            .then(|| kept.minute.add(&slow, has_paused))
            .flatten();
        kept.slowest.push(slow);
        if kept.slowest.len() > KEPT {
            let fastest = (0..kept.slowest.len()).min_by_key(|at| kept.slowest[*at].micros());
            fastest.map(|at| kept.slowest.swap_remove(at));
        }
        self.set_floor(&kept);
        drop(kept);
        if let Some(line) = line {
            warn!("slow request: {line}");
        }
        is_logged
    }

    fn set_floor(&self, kept: &Kept) {
        let least = match kept.slowest.len() < KEPT {
            true => None,
            false => kept.slowest.iter().map(Slow::micros).min(),
        };
        let floor = least.unwrap_or(LEAST).max(LEAST).min(self.logged);
        self.floor.store(floor, Relaxed);
    }

    /// Forgets old requests. Logs how many slow ones had no line of their own, once their minute is
    /// over.
    pub fn sum_up(&self, now: Time) {
        let mut kept = self.kept.lock();
        if kept.slowest.iter().any(|slow| now - slow.at > PERIOD) {
            kept.slowest.retain(|slow| now - slow.at <= PERIOD);
            self.set_floor(&kept);
        }
        let line = kept.minute.sum_up(now);
        drop(kept);
        if let Some(line) = line {
            warn!("{line}");
        }
    }

    /// The slowest requests, the slowest first.
    pub fn list(&self) -> Vec<Slow> {
        let mut all = self.kept.lock().slowest.clone();
        all.sort_by_key(|slow| std::cmp::Reverse(slow.micros()));
        all
    }
}

impl Minute {
    /// Returns the line for a request, unless there were many in this minute.
    fn add(&mut self, slow: &Slow, has_paused: bool) -> Option<String> {
        let line = || match has_paused {
            true => format!("{slow}; this server stood still meanwhile"),
            false => slow.to_string(),
        };
        if self.count == 0 {
            self.since = slow.at;
        }
        self.count += 1;
        if self.count <= LINES {
            return Some(line());
        }
        let before = self.slowest_more.as_ref().map_or(0, |(micros, _)| *micros);
        if slow.micros() > before {
            self.slowest_more = Some((slow.micros(), line()));
        }
        None
    }

    fn sum_up(&mut self, now: Time) -> Option<String> {
        if self.count == 0 || now - self.since < MINUTE {
            return None;
        }
        let Self {
            count,
            slowest_more,
            ..
        } = std::mem::take(self);
        let more = count.saturating_sub(LINES);
        let (_, slowest) = slowest_more?;
        let seconds = MINUTE.as_secs();
        Some(format!(
            "{more} more slow requests in the last {seconds} s; the slowest: {slowest}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_node::connection::notebook::Answered;
    use grevy_proto::{ErrorCode, OpCode, Xid, Zxid};

    fn slow(seconds: u64, millis: u64) -> Slow {
        let at = Time(seconds * 1_000_000);
        let answered = Answered {
            op: OpCode::SetData,
            xid: Xid(1),
            code: ErrorCode::Ok,
            zxid: Zxid(1),
            received: at,
            answered: at,
            request: 0,
            answer: 0,
        };
        let path = Some("/a\nb".to_owned());
        Slow {
            at,
            wall_ms: 0,
            note: Note { answered, path },
            session: SessionId(0x15),
            client: ([10, 0, 0, 1], 4711).into(),
            spent: Spent {
                queue: 1000,
                disk: millis * 1000 - 1000,
                ..Spent::default()
            },
        }
    }

    #[test]
    fn a_line_names_the_request_and_where_its_time_went() {
        assert_eq!(
            slow(1, 1203).to_string(),
            "setData /a\\nb took 1203 ms (queue 1, disk 1202, quorum 0, reply 0) for session 0x15 at \
             10.0.0.1:4711"
        );
    }

    #[test]
    fn only_the_slowest_are_kept_for_some_minutes() {
        let slowest = Slowest::new(None);
        assert!(!slowest.add(slow(1, 9)));
        (10..=200).for_each(|millis| _ = slowest.add(slow(1, millis)));
        let times = |slowest: &Slowest| -> Vec<u64> {
            let all = slowest.list();
            all.iter().map(|slow| slow.micros() / 1000).collect()
        };
        assert_eq!(times(&slowest), (151..=200).rev().collect::<Vec<_>>());
        assert_eq!(slowest.floor(), 151_000);
        slowest.add(slow(500, 300));
        slowest.sum_up(Time(602_000_000));
        assert_eq!(times(&slowest), [300]);
        assert_eq!(slowest.floor(), LEAST);
    }

    #[test]
    fn a_request_that_was_slow_during_a_pause_of_the_server_says_so() {
        for (beat, has_paused) in [(1, true), (4, false)] {
            let slowest = Slowest::new(Some(Duration::from_secs(1)));
            slowest.pulse.beat(Time(beat * 1_000_000));
            (0..=LINES).for_each(|_| _ = slowest.add(slow(4, 3000)));
            let sum = slowest.kept.lock().minute.sum_up(Time(99_000_000)).unwrap();
            assert_eq!(
                sum.ends_with("; this server stood still meanwhile"),
                has_paused,
                "{sum}"
            );
        }
    }

    #[test]
    fn a_minute_has_few_lines_and_a_sum() {
        let mut minute = Minute::default();
        let lines = (0..500).filter_map(|n| minute.add(&slow(1, 1000 + n), false));
        assert_eq!(lines.count(), 10);
        assert_eq!(minute.sum_up(Time(60_000_000)), None);
        let sum = minute.sum_up(Time(61_000_000)).unwrap_or_default();
        let begin =
            "490 more slow requests in the last 60 s; the slowest: setData /a\\nb took 1499 ms";
        assert!(sum.starts_with(begin), "{sum}");
        assert_eq!(minute.sum_up(Time(200_000_000)), None);
        assert!(minute.add(&slow(200, 1000), false).is_some());
    }
}
