//! Limits the number of log lines that strangers can cause.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use tracing::warn;

/// Most lines in one [`WINDOW`].
const LINES: u32 = 20;
const WINDOW: Duration = Duration::from_secs(10);
/// Shortest time between two equal lines about connections from one machine. It tries again every
/// few seconds for as long as something is set up wrongly.
const REPEATED: Duration = Duration::from_secs(60);
/// Most reasons to remember.
const MAX_REASONS: usize = 64;

/// Warnings that are caused from outside.
#[derive(Debug, Default)]
pub struct Complaints {
    window: Mutex<Option<Window>>,
    /// The reason why a connection with a machine is not used, and the log line about that.
    refused: Mutex<HashMap<(IpAddr, String), Line>>,
}

#[derive(Debug)]
struct Line {
    written: Instant,
    /// How often the same happened since.
    repeats: u32,
}

#[derive(Debug)]
struct Window {
    start: Instant,
    lines: u32,
}

impl Complaints {
    /// Writes the line, or counts it as left out.
    pub fn warn(&self, line: impl Display) {
        self.write(line);
    }

    /// Like [`Complaints::warn`]. Returns whether the line was written.
    fn write(&self, line: impl Display) -> bool {
        let (allowed, left_out) = self.count(Instant::now());
        if left_out > 0 {
            warn!("{left_out} more lines like the last ones were left out");
        }
        if allowed {
            warn!("{line}");
        }
        allowed
    }

    /// Logs why a connection to the `port` is closed, unless that was done a short time ago.
    pub fn refused(&self, address: SocketAddr, port: &str, why: impl Display) {
        self.unusable(
            address.ip(),
            format_args!("closing a connection from {address} to the {port}"),
            why,
        );
    }

    /// Logs what happened to a connection and why, unless the same was logged a short time ago.
    /// Repeats are counted.
    pub fn unusable(&self, machine: IpAddr, what: impl Display, why: impl Display) {
        let why = why.to_string();
        let is_written = match self.repeats(machine, &why, Instant::now()) {
            None => return,
            Some(0) => self.write(format_args!("{what}: {why}")),
            Some(repeats) => self.write(format_args!(
                "{what}: {why} (happened {repeats} more times since the last such line)"
            )),
        };
        // A line that was left out is no reason to leave out the next one.
        if !is_written {
            self.refused.lock().remove(&(machine, why));
        }
    }

    /// Returns how often the same happened since the last line, or `None` if that is too recent.
    fn repeats(&self, machine: IpAddr, why: &str, now: Instant) -> Option<u32> {
        let mut refused = self.refused.lock();
        let is_recent = |line: &Line| now.saturating_duration_since(line.written) < REPEATED;
        let reason = (machine, why.to_owned());
        if let Some(line) = refused.get_mut(&reason) {
            if is_recent(line) {
                line.repeats += 1;
                return None;
            }
            line.written = now;
            return Some(std::mem::take(&mut line.repeats));
        }
        if refused.len() >= MAX_REASONS {
            refused.retain(|_, line| is_recent(line));
        }
        if refused.len() < MAX_REASONS {
            let line = Line {
                written: now,
                repeats: 0,
            };
            refused.insert(reason, line);
        }
        Some(0)
    }

    /// Whether one more line may be written, and how many lines were left out in the last window.
    fn count(&self, now: Instant) -> (bool, u32) {
        let mut window = self.window.lock();
        let mut left_out = 0;
        if let Some(old) = window.take_if(|w| now.saturating_duration_since(w.start) >= WINDOW) {
            left_out = old.lines.saturating_sub(LINES);
        }
        let window = window.get_or_insert(Window {
            start: now,
            lines: 0,
        });
        window.lines = window.lines.saturating_add(1);
        (window.lines <= LINES, left_out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_limit_are_counted() {
        let complaints = Complaints::default();
        let start = Instant::now();
        for n in 0..LINES + 7 {
            assert_eq!(complaints.count(start), (n < LINES, 0));
        }
        assert_eq!(complaints.count(start + WINDOW), (true, 7));
        assert_eq!(complaints.count(start + WINDOW), (true, 0));
        assert_eq!(complaints.count(start + 2 * WINDOW), (true, 0));
    }

    #[test]
    fn a_line_that_was_left_out_is_still_news() {
        let (complaints, machine) = (Complaints::default(), IpAddr::from([10, 0, 0, 1]));
        (0..LINES).for_each(|_| complaints.warn("noise"));
        complaints.unusable(machine, "closing", "a");
        assert_eq!(complaints.repeats(machine, "a", Instant::now()), Some(0));
    }

    #[test]
    fn equal_lines_about_one_machine_are_written_once_a_minute() {
        let complaints = Complaints::default();
        let start = Instant::now();
        let (here, there) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let said = |from, why: &str, seconds| {
            complaints.repeats(from, why, start + Duration::from_secs(seconds))
        };
        let lines: Vec<(u64, u32)> = (0..180)
            .step_by(3)
            .filter_map(|t| Some((t, said(here, "a", t)?)))
            .collect();
        assert_eq!(lines, [(0, 0), (60, 19), (120, 19)]);
        let said = |from, why: &str, seconds| said(from, why, seconds).is_some();
        assert!(said(there, "a", 180) && said(here, "b", 180));
        assert!(!said(there, "a", 181) && !said(here, "b", 181));
        // Strangers that always cause new reasons are remembered only up to a limit.
        for n in 0..2 * MAX_REASONS {
            assert!(said(here, &n.to_string(), 182));
        }
        assert!(complaints.refused.lock().len() <= MAX_REASONS);
    }
}
