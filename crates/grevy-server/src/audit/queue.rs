//! The lines that wait to be written. A thread of its own writes them, so that no client waits for a
//! disk or for a slow reader of the log.

use super::line::Event;
use crate::budget::Budget;
use grevy_node::audit::LongMulti;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

/// Memory from which on a line is long, in bytes.
const LONG: usize = 1 << 10;
/// Memory of the lines that are written at once, in bytes.
const BATCH: usize = 64 << 10;
/// Most lines that are written at once. Each may have some kilobytes.
pub(super) const AT_ONCE: usize = 1024;
/// Time for which lines gather after some were written. Waking the thread for each line would take
/// longer than the change itself.
const GATHER: Duration = Duration::from_millis(2);

/// One line, or many that are not listed yet.
#[derive(Debug)]
pub enum Item {
    Line(Event),
    Multi(Box<LongMulti>),
}

impl Item {
    /// Number of lines.
    fn count(&self) -> usize {
        match self {
            Self::Line(_) => 1,
            Self::Multi(multi) => multi.count(),
        }
    }

    fn is_long(&self) -> bool {
        match self {
            Self::Line(event) => event.memory(None) >= LONG,
            Self::Multi(_) => true,
        }
    }
}

/// The way to the thread that writes the lines.
#[derive(Debug)]
pub struct Queue {
    lines: Sender<Vec<Item>>,
    waiting: Arc<Waiting>,
    /// Disconnected when the thread has ended.
    ended: Mutex<Receiver<Infallible>>,
}

#[derive(Debug, Default)]
struct Waiting {
    /// Memory of the lines that are not written yet, in bytes.
    memory: AtomicUsize,
    /// Number of lines that had no room and are not reported yet.
    lost: AtomicU64,
}

impl Queue {
    /// Starts the thread. `write` gets the lines in order, and the number of those that had no room.
    ///
    /// # Errors
    /// If the system has no thread left.
    pub fn start(write: impl FnMut(&[Event], u64) + Send + 'static) -> io::Result<Self> {
        let (lines, received) = channel();
        let waiting = Arc::new(Waiting::default());
        let shared = waiting.clone();
        let (end, ended) = channel();
        thread::Builder::new()
            .name("audit".to_owned())
            .spawn(move || {
                let _end = end;
                write_all(&received, &shared, write);
            })?;
        Ok(Self {
            lines,
            waiting,
            ended: Mutex::new(ended),
        })
    }

    /// Hands over some lines, and never waits. If there is no room, the lines are
    /// dropped and counted.
    pub fn push(&self, items: Vec<Item>) {
        let memory = memory(&items);
        let before = self.waiting.memory.fetch_add(memory, Ordering::Relaxed);
        let is_long = items.len() >= AT_ONCE || items.iter().any(Item::is_long);
        let room = room(before > 0 && is_long);
        let sent = match before + memory > room {
            true => Err(items),
            // Sending fails only after a panic of the thread.
            false => self.lines.send(items).map_err(|unsent| unsent.0),
        };
        if let Err(items) = sent {
            self.waiting.memory.fetch_sub(memory, Ordering::Relaxed);
            // The caller may have the tree locked, and must not list long multis.
            let count: usize = items.iter().map(Item::count).sum();
            self.waiting.lost.fetch_add(count as u64, Ordering::Relaxed);
        }
    }

    /// Bytes of the lines that wait.
    pub(super) fn memory(&self) -> usize {
        self.waiting.memory.load(Ordering::Relaxed)
    }

    /// Waits until all lines are written, but not longer than `patience`. Returns false if some are
    /// still waiting.
    pub fn close(self, patience: Duration) -> bool {
        drop(self.lines);
        let ended = self.ended.into_inner().recv_timeout(patience);
        ended == Err(RecvTimeoutError::Disconnected)
    }
}

/// Most memory for lines that wait. Long multis, long lines and long series may fill only a part: one client can cause these faster than they are written.
fn room(is_long: bool) -> usize {
    let all = Budget::default().audit();
    if is_long { all / 4 * 3 } else { all }
}

fn memory(items: &[Item]) -> usize {
    let mut before = None;
    let each = items.iter().map(|item| match item {
        Item::Line(event) => event.memory(before.replace(event)),
        Item::Multi(multi) => multi.memory(),
    });
    each.sum()
}

/// Lists all lines.
pub fn lines(items: Vec<Item>) -> Vec<Event> {
    let mut lines = Vec::with_capacity(items.len());
    for item in items {
        match item {
            Item::Line(event) => lines.push(event),
            Item::Multi(multi) => lines.extend(multi.changes().into_iter().map(Event::Change)),
        }
    }
    lines
}

/// Writes lines until nobody can send any more. Lines that wait are written together.
fn write_all(
    received: &Receiver<Vec<Item>>,
    waiting: &Waiting,
    mut write: impl FnMut(&[Event], u64),
) {
    while let Ok(mut batch) = received.recv() {
        let mut taken = memory(&batch);
        while taken < BATCH
            && let Ok(items) = received.try_recv()
        {
            taken += memory(&items);
            batch.extend(items);
        }
        for some in lines(batch).chunks(AT_ONCE) {
            write(some, waiting.lost.swap(0, Ordering::Relaxed));
        }
        waiting.memory.fetch_sub(taken, Ordering::Relaxed);
        if taken < BATCH {
            thread::sleep(GATHER);
        }
    }
    let lost = waiting.lost.swap(0, Ordering::Relaxed);
    if lost > 0 {
        write(&[], lost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_node::audit::{Audited, Change, Outcome};
    use grevy_proto::{Id, SessionId};

    /// Checks that lines with paths of this length fill their `room`, and no more, while nobody reads.
    fn assert_lines_fill(room: usize, path_len: usize) {
        const LINES: u64 = 60_000;
        let (start_reading, started) = channel::<()>();
        let (tell, told) = channel();
        let queue = Queue::start(move |lines, lost| {
            // Returns an error at once when the test has dropped the other end.
            let _ = started.recv();
            let memory: usize = lines.iter().map(|line| line.memory(None)).sum();
            tell.send((lines.len() as u64, memory, lost)).unwrap();
        })
        .unwrap();
        for _ in 0..LINES {
            queue.push(vec![Item::Line(Event::Change(Audited {
                session: SessionId(1),
                ids: None,
                change: Change::ephemeral_deleted(&"x".repeat(path_len)),
                outcome: Outcome::Success,
            }))]);
        }
        drop(start_reading);
        assert!(queue.close(Duration::MAX));
        let (mut written, mut memory, mut lost) = (0, 0, 0);
        for batch in told {
            written += batch.0;
            memory += batch.1;
            lost += batch.2;
        }
        assert_eq!(written + lost, LINES);
        assert!(memory <= room && memory > room - 10_000, "{memory}");
    }

    #[test]
    fn lines_for_a_slow_reader_wait_in_limited_memory_and_hold_nobody_up() {
        assert_lines_fill(room(false), LONG / 2);
        assert_lines_fill(room(true), 4000);
    }

    #[test]
    fn lines_with_long_logins_leave_room_for_those_of_others() {
        let (start_reading, started) = channel::<()>();
        let (tell, told) = channel();
        let queue = Queue::start(move |lines, _| {
            let _ = started.recv();
            let is_short = |line: &&Event| line.memory(None) < LONG;
            tell.send(lines.iter().filter(is_short).count()).unwrap();
        })
        .unwrap();
        for login in [4 * LONG, 4] {
            let ids: Arc<[Id]> = [Id::new("digest", "x".repeat(login))].into();
            for _ in 0..10_000 {
                queue.push(vec![Item::Line(Event::Change(Audited {
                    session: SessionId(1),
                    ids: Some(ids.clone()),
                    change: Change::ephemeral_deleted("/a"),
                    outcome: Outcome::Success,
                }))]);
            }
        }
        drop(start_reading);
        assert!(queue.close(Duration::MAX));
        assert_eq!(told.iter().sum::<usize>(), 10_000);
    }

    #[test]
    fn the_end_of_a_large_session_leaves_room_for_the_lines_of_others() {
        let (start_reading, started) = channel::<()>();
        let queue = Queue::start(move |_, _| _ = started.recv()).unwrap();
        let line = |_| {
            Item::Line(Event::Change(Audited {
                session: SessionId(1),
                ids: None,
                change: Change::ephemeral_deleted("/a"),
                outcome: Outcome::Success,
            }))
        };
        while queue.waiting.lost.load(Ordering::Relaxed) == 0 {
            queue.push((0..AT_ONCE).map(line).collect());
        }
        assert!(queue.memory() <= room(true));
        drop(start_reading);
    }

    #[test]
    fn identities_that_lines_share_count_once() {
        let (tell, told) = channel();
        let queue = Queue::start(move |lines, lost| tell.send((lines.len(), lost)).unwrap());
        let ids: Arc<[Id]> = [Id::new("digest", "x".repeat(room(false) / 100))].into();
        let line = |_| {
            Item::Line(Event::Change(Audited {
                session: SessionId(1),
                ids: Some(ids.clone()),
                change: Change::ephemeral_deleted("/a"),
                outcome: Outcome::Success,
            }))
        };
        queue.unwrap().push((0..AT_ONCE + 1).map(line).collect());
        assert!(told.iter().eq([(AT_ONCE, 0), (1, 0)]));
    }

    #[test]
    fn a_reader_that_hangs_does_not_hold_up_the_stop() {
        let (_start_reading, started) = channel::<()>();
        let queue = Queue::start(move |_, _| _ = started.recv()).unwrap();
        queue.push(vec![Item::Line(Event::Server {
            operation: "serverStop",
            result: "invoked",
        })]);
        assert!(!queue.close(Duration::ZERO));
    }
}
