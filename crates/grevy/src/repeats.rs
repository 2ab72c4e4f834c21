//! Folds log lines that come again and again, whatever causes them.
//!
//! Lines are alike if they differ only in numbers, such as ports, ids and times. The first ones are written. Further ones
//! are counted, and summed up once a minute for as long as they go on.

use grevy_storage::snapshot::UNFINISHED;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tracing::field::Field;
use tracing::{Event, Level, Subscriber, error, info, warn};
use tracing_subscriber::layer::{Context, Layer};

/// Number of alike lines that are written in the first period, and in each further one.
const LINES: u64 = 20;
const FURTHER_LINES: u64 = 3;
/// Words behind which a number makes another kind of line.
const NAMING: [&str; 3] = ["server", "observer", "epoch"];
const PERIOD: Duration = Duration::from_secs(60);
/// Most kinds of lines that are counted. Kinds that have come only once make room. Without any room, lines of further kinds are written.
const MOST_KINDS: usize = 256;
/// Longer lines are written, and not kept, in bytes.
const LONGEST: usize = 4096;
/// The module of the audit log, in which each line counts.
pub const AUDIT: &str = "grevy_server::audit";
/// The module that tells of refused clients. The module folds its own lines, by their addresses.
const REFUSALS: &str = "grevy_server::clients::refusals";

fn counts() -> MutexGuard<'static, Counts> {
    static COUNTS: Mutex<Counts> = Mutex::new(Counts(BTreeMap::new()));
    COUNTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps repeated lines out of the log. Debugging output stays whole.
pub struct Repeats;

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        if level > Level::INFO || [AUDIT, REFUSALS, module_path!()].contains(&target) {
            return true;
        }
        let mut fields = Vec::new();
        event.record(&mut |_: &Field, value: &dyn Debug| fields.push(format!("{value:?}")));
        let text = fields.join(" ");
        text.len() > LONGEST || counts().is_news(level, text, Instant::now())
    }
}

/// Logs the sums of all periods that are over, for ever.
pub async fn keep_summing_up() {
    loop {
        tokio::time::sleep(PERIOD / 60).await;
        sum_up(PERIOD);
    }
}

/// Logs the sums of all periods, because the server ends.
pub fn sum_up_all() {
    sum_up(Duration::ZERO);
}

fn sum_up(period: Duration) {
    let sums = counts().sums(period, Instant::now());
    for (level, line) in sums {
        match level {
            Level::ERROR => error!("{line}"),
            Level::WARN => warn!("{line}"),
            _ => info!("{line}"),
        }
    }
}

/// The lines of the present periods, by their level and [`kind`].
struct Counts(BTreeMap<(Level, String), Count>);

struct Count {
    since: Instant,
    /// Lines that may still be written.
    allowed: u64,
    /// Lines that were not written, and the last of them.
    more: u64,
    last: String,
}

impl Counts {
    /// Counts a line. Returns whether it is to be written.
    fn is_news(&mut self, level: Level, text: String, now: Instant) -> bool {
        let key = (level, kind(&text));
        if self.0.len() >= MOST_KINDS && !self.0.contains_key(&key) && !self.forget_rare() {
            return true;
        }
        let count = self.0.entry(key).or_insert_with(|| Count {
            since: now,
            allowed: LINES,
            more: 0,
            last: String::new(),
        });
        let is_news = count.allowed > 0;
        match is_news {
            true => count.allowed -= 1,
            false => (count.more, count.last) = (count.more + 1, text),
        }
        is_news
    }

    /// Forgets the kinds that have come only once, such as lines about single files. Returns whether there were any.
    fn forget_rare(&mut self) -> bool {
        self.0.retain(|_, count| count.allowed != LINES - 1);
        self.0.len() < MOST_KINDS
    }

    /// Returns the sums for the periods that have lasted so long. Lines that go on are counted for another period.
    fn sums(&mut self, period: Duration, now: Instant) -> Vec<(Level, String)> {
        let mut lines = Vec::new();
        self.0.retain(|(level, _), count| {
            let lasted = now.saturating_duration_since(count.since);
            if lasted < period {
                return true;
            }
            let (more, seconds) = (std::mem::take(&mut count.more), lasted.as_secs().max(1));
            if more > 0 {
                let last = &count.last;
                let line =
                    format!("{more} more lines like this one in the last {seconds} s: {last}");
                lines.push((*level, line));
            }
            (count.since, count.allowed) = (now, FURTHER_LINES);
            more > 0
        });
        lines
    }
}

/// Returns the words of a line without those that have digits. Paths, servers, observers and epochs stay: an operator needs to know of each.
fn kind(text: &str) -> String {
    let mut is_name_next = false;
    let stays = |word: &&str| {
        let is_name = std::mem::replace(&mut is_name_next, NAMING.contains(&word.trim_end()));
        // Each attempt at a snapshot has another name.
        let is_path = word.contains('/') && !word.contains(UNFINISHED);
        is_name || is_path || !word.contains(|it: char| it.is_ascii_digit())
    };
    text.split_inclusive(' ').filter(stays).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of a hundred lines are written.
    fn written(counts: &mut Counts, now: Instant, line: impl Fn(usize) -> String) -> usize {
        let is_news = |number: &usize| counts.is_news(Level::WARN, line(*number), now);
        (0..100).filter(is_news).count()
    }

    #[test]
    fn lines_that_differ_in_numbers_are_summed_up_until_they_have_paused() {
        let (mut counts, start) = (Counts(BTreeMap::new()), Instant::now());
        let line = |port| format!("lost 10.0.0.1:{port}");
        let sum = |more| {
            let line =
                format!("{more} more lines like this one in the last 60 s: lost 10.0.0.1:99");
            [(Level::WARN, line)]
        };
        assert_eq!(written(&mut counts, start, line), 20);
        assert_eq!(counts.sums(PERIOD, start + PERIOD / 2), []);
        assert_eq!(counts.sums(PERIOD, start + PERIOD), sum(80));
        assert_eq!(written(&mut counts, start + PERIOD, line), 3);
        assert_eq!(counts.sums(PERIOD, start + 2 * PERIOD), sum(97));
        assert_eq!(counts.sums(PERIOD, start + 3 * PERIOD), []);
        assert_eq!(written(&mut counts, start + 3 * PERIOD, line), 20);
    }

    #[test]
    fn each_server_and_each_epoch_has_its_own_lines() {
        let line = |server, epoch, ms| {
            kind(&format!(
                "following server {server} in epoch {epoch}; {ms} ms"
            ))
        };
        assert_eq!(line(1, 1, 1), line(1, 1, 2));
        assert!(line(1, 1, 1) != line(2, 1, 1) && line(1, 1, 1) != line(1, 2, 1));
        assert_ne!(kind("observer 4 has left"), kind("observer 5 has left"));
    }

    #[test]
    fn lines_about_failed_attempts_at_a_snapshot_are_alike() {
        let (mut counts, now) = (Counts(BTreeMap::new()), Instant::now());
        let line = |zxid| format!("cannot write /data/grevy.snapshot.1{zxid:x}: the disk is full");
        assert_eq!(written(&mut counts, now, line), 20);
    }

    #[test]
    fn lines_about_different_files_are_all_written_and_take_bounded_memory() {
        let (mut counts, now) = (Counts(BTreeMap::new()), Instant::now());
        let kinds_after = |file| {
            assert!(counts.is_news(Level::WARN, format!("/log.{file} is damaged"), now));
            counts.0.len()
        };
        assert_eq!((0..1000).map(kinds_after).max(), Some(MOST_KINDS));
    }

    #[test]
    fn lines_about_many_files_leave_room_for_folding_others() {
        let (mut counts, now) = (Counts(BTreeMap::new()), Instant::now());
        for file in 0..MOST_KINDS {
            counts.is_news(Level::INFO, format!("deleted /log.{file}"), now);
        }
        assert_eq!(written(&mut counts, now, |port| format!("lost {port}")), 20);
    }
}
