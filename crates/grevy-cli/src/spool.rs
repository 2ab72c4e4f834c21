//! Prints events on a thread of its own.
//!
//! Events come on the thread that also pings. If that thread waited for a pager, or for a line editor that is busy with a
//! search, the session would expire.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Most bytes of events that wait to be printed.
const MOST: usize = 32 << 20;

/// Events that are not printed yet.
#[derive(Clone, Default)]
pub struct Spool(Arc<(Mutex<Queue>, Condvar)>);

#[derive(Default)]
struct Queue {
    texts: VecDeque<String>,
    bytes: usize,
    /// Number of events that had no room since the last text.
    left_out: u64,
    /// Numbers of all texts so far.
    queued: u64,
    printed: u64,
    is_printing: bool,
    /// Whether a flush has waited in vain for the text that is being printed.
    is_stuck: bool,
}

impl Queue {
    fn push(&mut self, text: String) {
        self.bytes += text.len();
        self.queued += 1;
        self.texts.push_back(text);
    }

    fn note_gap(&mut self) {
        let count = std::mem::take(&mut self.left_out);
        if count > 0 {
            self.push(format!(
                "\n{count} events are left out here, because the output was not read in time\n"
            ));
        }
    }
}

impl Spool {
    /// Starts the thread, which calls `print` for each text. Returns `None` if there is no thread to be had.
    pub fn start(print: impl Fn(&str) + Send + 'static) -> Option<Self> {
        let spool = Self::default();
        let own = spool.clone();
        let thread = std::thread::Builder::new().name("events".to_owned());
        let started = thread.spawn(move || {
            loop {
                print(&own.next());
            }
        });
        started.is_ok().then_some(spool)
    }

    /// Adds a text, and never waits for the output.
    pub fn add(&self, text: &str) {
        let mut queue = self.queue();
        if queue.bytes >= MOST {
            queue.left_out += 1;
            return;
        }
        queue.note_gap();
        queue.push(text.to_owned());
        self.0.1.notify_all();
    }

    /// Waits until the texts so far are printed, but no longer than `limit`. Does not wait twice in vain for the same text.
    pub fn flush(&self, limit: Duration) {
        let mut queue = self.queue();
        queue.note_gap();
        let last = queue.queued;
        let changed = &self.0.1;
        let waits = |queue: &mut Queue| queue.printed < last && !queue.is_stuck;
        let waited = changed.wait_timeout_while(queue, limit, waits);
        let (mut queue, time) = waited.unwrap_or_else(PoisonError::into_inner);
        queue.is_stuck |= time.timed_out() && queue.is_printing;
    }

    /// Waits until all texts are printed.
    pub fn drain(&self) {
        let mut queue = self.queue();
        queue.note_gap();
        let last = queue.queued;
        drop(self.0.1.wait_while(queue, |queue| queue.printed < last));
    }

    /// Counts the last text as printed, and waits for the next one.
    fn next(&self) -> String {
        let mut queue = self.queue();
        queue.printed += u64::from(std::mem::take(&mut queue.is_printing));
        queue.is_stuck = false;
        if queue.texts.is_empty() {
            queue.note_gap();
        }
        let changed = &self.0.1;
        changed.notify_all();
        let waited = changed.wait_while(queue, |queue| queue.texts.is_empty());
        let mut queue = waited.unwrap_or_else(PoisonError::into_inner);
        let text = queue.texts.pop_front().unwrap_or_default();
        queue.bytes -= text.len();
        queue.is_printing = true;
        text
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Receiver, channel, sync_channel};

    #[test]
    fn draining_waits_for_all_texts_in_their_order() {
        let (sender, printed) = channel();
        let spool = Spool::start(move |text| sender.send(text.to_owned()).unwrap()).unwrap();
        for text in ["a", "b", "c"] {
            spool.add(text);
        }
        spool.drain();
        assert_eq!(printed.try_iter().collect::<String>(), "abc");
    }

    /// Returns a spool whose thread is printing a first text, and the receiver that lets it go on.
    fn stopped() -> (Spool, Receiver<String>) {
        let (sender, printed) = sync_channel(0);
        // An empty text tells that printing has begun.
        let print = move |text: &str| {
            for part in ["", text] {
                drop(sender.send(part.to_owned()));
            }
        };
        let spool = Spool::start(print).unwrap();
        spool.add("first");
        printed.recv().unwrap();
        (spool, printed)
    }

    #[test]
    fn an_output_that_is_not_read_keeps_nobody_waiting_and_shows_its_gap() {
        let (spool, printed) = stopped();
        let text = "x".repeat(MOST / 4);
        for _ in 0..10 {
            spool.add(&text);
        }
        let texts: Vec<_> = printed.iter().step_by(2).take(6).collect();
        assert!(texts[1..5].iter().all(|whole| *whole == text));
        assert!(texts[5].starts_with("\n6 events are left out here"));
    }

    #[test]
    fn only_one_flush_waits_for_a_text_that_is_stuck() {
        let (spool, _printed) = stopped();
        spool.flush(Duration::ZERO);
        spool.flush(Duration::MAX);
        assert_eq!(spool.queue().printed, 0);
    }
}
