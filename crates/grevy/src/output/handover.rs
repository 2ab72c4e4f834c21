//! Log lines on their way to the thread that writes them.
//!
//! A thread that logs may hold the server's locks. A disk that hangs or a slow reader would then stop all clients.

use super::count_lines;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Waiting bytes from which on further lines are dropped.
const MOST: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Handover {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<u8>,
    /// Number of lines that had no room behind these.
    lost: u64,
    /// Number of times that lines were handed over.
    given: u64,
    /// Number of these times whose lines are written or dropped.
    done: u64,
    /// The start of the write that is under way.
    began: Option<Instant>,
}

impl Handover {
    /// The time that the write under way has taken so far.
    pub fn busy_for(&self) -> Duration {
        self.state()
            .began
            .map(|at| at.elapsed())
            .unwrap_or_default()
    }

    /// Hands lines over. Waits until these are written, or for `patience`.
    pub fn give(&self, lines: &[u8], patience: Duration) {
        let mut state = self.state();
        match state.lines.len() < MOST {
            true => state.lines.extend_from_slice(lines),
            false => state.lost += count_lines(lines),
        }
        state.given += 1;
        self.changed.notify_all();
        let end = state.given;
        let is_unwritten = |state: &mut State| state.done < end;
        drop(
            self.changed
                .wait_timeout_while(state, patience, is_unwritten),
        );
    }

    /// Waits for lines. Passes them to `write`, with the number of those that were dropped behind them.
    pub fn take(&self, write: impl FnOnce(&[u8], u64)) {
        let is_idle = |state: &mut State| state.done == state.given;
        let state = self.changed.wait_while(self.state(), is_idle);
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        let lines = std::mem::take(&mut state.lines);
        let (lost, end) = (std::mem::take(&mut state.lost), state.given);
        state.began = Some(Instant::now());
        drop(state);
        write(&lines, lost);
        let mut state = self.state();
        (state.done, state.began) = (end, None);
        self.changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_wait_behind_a_write_that_hangs_and_too_many_are_counted() {
        let (handover, many) = (Handover::default(), vec![b'\n'; MOST]);
        handover.give(b"first\n", Duration::ZERO);
        handover.take(|lines, lost| {
            assert_eq!((lines, lost), (&b"first\n"[..], 0));
            handover.give(&many, Duration::from_millis(1));
            handover.give(b"no\nroom\n", Duration::from_millis(1));
        });
        handover.take(|lines, lost| assert_eq!((lines.len(), lost), (MOST, 2)));
    }

    #[test]
    fn a_patient_thread_goes_on_when_its_line_is_written() {
        let (handover, file) = (Handover::default(), Mutex::new(Vec::new()));
        std::thread::scope(|scope| {
            scope.spawn(|| handover.take(|lines, _| file.lock().unwrap().extend_from_slice(lines)));
            handover.give(b"last words\n", Duration::from_secs(600));
            assert_eq!(*file.lock().unwrap(), b"last words\n");
        });
    }
}
