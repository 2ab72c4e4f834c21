//! Finds out who loads the server: the heaviest paths and clients, and the slowest requests.
//!
//! This always runs, so its cost must hardly show. All threads together note about a hundred requests
//! a second, chosen by a [sampler](sampler::Sampler), and those that were slow. The samples of the last
//! minute take at most three megabytes. They are summed up when somebody asks.

pub mod places;
pub mod sampler;
pub mod samples;
pub mod slowest;
pub mod stages;
pub mod traces;
pub mod traffic;

use crate::clock::Clock;
use crate::config::LoadSettings;
use crate::metrics::{PerThread, ServerMetrics};
use grevy_node::Time;
use grevy_node::connection::notebook::{Answered, Note, Notebook};
use grevy_proto::{ErrorCode, OpCode, SessionId, Zxid};
use parking_lot::Mutex;
use sampler::Sampler;
use samples::{Amounts, PERIOD, Sample, Samples};
use serde_json::json;
use slowest::{Slow, Slowest};
use stages::{Spent, Stages};
use std::cell::Cell;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use traces::Traces;
use traffic::Traffic;

/// Samples that all threads keep together, and the least that one keeps.
const ROOM: usize = 8192;
const LEAST_ROOM: usize = 256;
/// Time for which the largest request is remembered.
const REMEMBERED: Duration = Duration::from_secs(60 * 60);

thread_local! {
    /// The notebook that this thread lends to connections.
    static NOTEBOOK: Cell<Option<Box<Notebook>>> = const { Cell::new(None) };
}

/// The client that asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Asker {
    /// Its session.
    pub session: SessionId,
    /// Its address.
    pub client: SocketAddr,
}

/// A request or answer that is nearly as long as `jute.maxbuffer` allows.
#[derive(Debug, Clone, PartialEq)]
pub struct Large {
    /// When it was answered.
    pub at: Time,
    /// The request.
    pub note: Note,
    /// The client.
    pub asker: Asker,
}

impl Large {
    /// Its length in bytes, or that of its answer.
    pub fn bytes(&self) -> usize {
        self.note.answered.request.max(self.note.answered.answer)
    }
}

/// The chosen requests of one thread.
#[derive(Debug)]
struct Thread {
    sampler: Sampler,
    samples: Samples,
}

impl Default for Thread {
    fn default() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let room = (ROOM / (threads + 2)).max(LEAST_ROOM);
        // A little less often than there is room for, so that a whole minute is there.
        let interval = PERIOD * 11 / 10 / u32::try_from(room).unwrap_or(u32::MAX);
        let seed = RandomState::new().build_hasher().finish();
        Self {
            sampler: Sampler::new(interval, seed),
            samples: Samples::new(room),
        }
    }
}

/// The statistics about who loads the server.
#[derive(Debug)]
pub struct Load {
    is_on: bool,
    clock: Clock,
    metrics: Arc<ServerMetrics>,
    threads: PerThread<Mutex<Thread>>,
    /// Grows a few times a second. Then each thread adapts its sampler to less load.
    beat: AtomicU32,
    /// The slowest requests.
    pub slowest: Slowest,
    /// When the log was written.
    pub stages: Stages,
    /// The live traces.
    pub traces: Traces,
    /// Requests and answers of this length are large, in bytes.
    large: usize,
    largest: Mutex<Option<Large>>,
}

impl Load {
    /// Starts without any requests. `max_buffer` is the longest request in bytes.
    pub fn new(
        settings: &LoadSettings,
        max_buffer: usize,
        clock: Clock,
        metrics: Arc<ServerMetrics>,
    ) -> Self {
        Self {
            is_on: settings.is_on,
            clock,
            metrics,
            threads: PerThread::default(),
            beat: AtomicU32::new(1),
            slowest: Slowest::new(settings.slow),
            stages: Stages::default(),
            traces: Traces::default(),
            large: max_buffer / 10 * 8,
            largest: Mutex::default(),
        }
    }

    /// Whether requests are looked at.
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Returns this thread's notebook, to lend to a connection.
    pub fn lend(&self) -> Option<Box<Notebook>> {
        if !self.is_on {
            return None;
        }
        let mut notebook = NOTEBOOK.take().unwrap_or_default();
        notebook.large = self.large;
        notebook.slow = match self.traces.are_any() {
            true => 0,
            false => self.slowest.floor(),
        };
        let beat = self.beat.load(Relaxed);
        if notebook.mark != beat {
            notebook.mark = beat;
            let mut thread = self.threads.local().lock();
            thread.sampler.relax(&mut notebook.left, self.clock.time());
        }
        Some(notebook)
    }

    /// Takes the notebook back, and reads the notes in it.
    pub fn take_back(&self, notebook: Option<Box<Notebook>>, asker: Asker) {
        if let Some(mut notebook) = notebook {
            if !notebook.notes.is_empty() {
                self.read(&mut notebook, asker, 0.0);
            }
            NOTEBOOK.set(Some(notebook));
        }
    }

    /// Reads and removes all notes. `pace` is the server's time in µs for a unit of work; it counts for
    /// reads that were answered at once.
    pub fn read(&self, notebook: &mut Notebook, asker: Asker, pace: f64) {
        let now = self.clock.time();
        for note in std::mem::take(&mut notebook.notes) {
            let answered = note.answered;
            if self.traces.are_any() {
                let line = || line(&note, asker, self.clock.wall_ms());
                self.traces.show(note.path.as_deref(), asker.session, line);
            }
            let mut thread = self.threads.local().lock();
            let chosen = thread
                .sampler
                .offer(&mut notebook.left, answered.work(), now);
            if let Some(weight) = chosen {
                let micros = match answered.micros() {
                    0 => answered.work() as f64 * pace,
                    micros => micros as f64,
                };
                let sample = self.sample(&note, asker, now, weight, micros);
                thread.samples.push(sample);
            }
            drop(thread);
            if answered.request.max(answered.answer) >= self.large {
                self.note_large(&note, asker, now);
            }
            if answered.micros() >= self.slowest.floor() {
                let spent = self.spent(&answered, now);
                self.slow(note, asker, now, spent);
            }
        }
    }

    /// Adds a read that took long although it did not wait for a write. `waited`: how long it waited for
    /// the tree.
    pub fn slow_read(&self, note: Option<Note>, asker: Asker, waited: Duration) {
        let Some(note) = note.filter(|_| self.is_on) else {
            return;
        };
        let waited = u64::try_from(waited.as_micros()).unwrap_or(u64::MAX);
        let spent = Spent {
            queue: waited,
            reply: note.answered.micros().saturating_sub(waited),
            ..Spent::default()
        };
        let now = self.clock.time();
        self.slow(note, asker, now, spent);
    }

    fn slow(&self, note: Note, asker: Asker, at: Time, spent: Spent) {
        let is_logged = self.slowest.add(Slow {
            at,
            wall_ms: self.clock.wall_ms(),
            note,
            session: asker.session,
            client: asker.client,
            spent,
        });
        if is_logged {
            self.metrics.slow_requests.add(1);
        }
    }

    fn spent(&self, answered: &Answered, now: Time) -> Spent {
        let Answered {
            op,
            zxid,
            received,
            answered: committed,
            ..
        } = *answered;
        let ends_session = matches!(op, OpCode::CreateSession | OpCode::CloseSession);
        if op.is_change() || ends_session {
            return self.stages.of_write(zxid, received, committed, now);
        }
        Spent {
            queue: answered.micros(),
            reply: now.0.saturating_sub(committed.0),
            ..Spent::default()
        }
    }

    fn sample(&self, note: &Note, asker: Asker, now: Time, weight: f64, micros: f64) -> Sample {
        let Answered {
            op,
            request,
            answer,
            ..
        } = note.answered;
        let bytes = (request + answer) as f64;
        let topmost = note.path.as_deref().and_then(topmost_name);
        if let Some(topmost) = topmost.filter(|_| note.answered.code == ErrorCode::Ok) {
            let by_znode = match op.is_change() {
                true => &self.metrics.written,
                false => &self.metrics.read_bytes,
            };
            by_znode.add(topmost, weight.round() as u64, bytes as u64);
        }
        let amounts = Amounts {
            requests: 1.0,
            bytes,
            micros,
        };
        Sample {
            at: now,
            op,
            path: note.path.as_deref().map(Box::from),
            session: asker.session,
            address: asker.client.ip().to_canonical(),
            amounts: amounts.times(weight),
        }
    }

    fn note_large(&self, note: &Note, asker: Asker, at: Time) {
        let large = Large {
            at,
            note: note.clone(),
            asker,
        };
        let mut largest = self.largest.lock();
        let is_smaller = |it: &Large| it.bytes() > large.bytes() && at - it.at < REMEMBERED;
        if !largest.as_ref().is_some_and(is_smaller) {
            *largest = Some(large);
        }
    }

    /// The largest request or answer of the last hour, if it was nearly too long.
    pub fn largest(&self) -> Option<Large> {
        let now = self.clock.time();
        let largest = self.largest.lock().clone();
        largest.filter(|largest| now - largest.at < REMEMBERED)
    }

    /// The heaviest paths and clients of the last minute.
    pub fn traffic(&self) -> Traffic {
        let now = self.clock.time();
        let mut samples = Vec::new();
        for thread in self.threads.iter() {
            samples.extend(thread.lock().samples.recent(now));
        }
        Traffic::new(&samples)
    }

    /// Does what is due a few times a second.
    pub fn tick(&self) {
        self.beat.fetch_add(1, Relaxed);
        self.traces.tidy();
        self.slowest.sum_up(self.clock.time());
    }
}

/// Writes a request as a line of a trace.
fn line(note: &Note, asker: Asker, wall_ms: i64) -> String {
    let answered = &note.answered;
    let result = match answered.code {
        ErrorCode::Ok => "ok".to_owned(),
        code => format!("{code:?}"),
    };
    let Zxid(zxid) = answered.zxid;
    json!({
        "time_ms": wall_ms,
        "operation": answered.op.name(),
        "path": note.path,
        "session": asker.session.to_string(),
        "client": asker.client.to_string(),
        "xid": answered.xid.0,
        "zxid": format!("0x{zxid:x}"),
        "result": result,
        "ms": answered.micros() as f64 / 1000.0,
        "request_bytes": answered.request,
        "answer_bytes": answered.answer,
    })
    .to_string()
}

/// Returns the first name of a path, if a znode can have that name. Others could add lines to `mntr`.
fn topmost_name(path: &str) -> Option<&str> {
    let name = path.strip_prefix('/')?.split('/').next()?;
    let is_valid = !name.is_empty() && grevy_proto::path::validate(&path[..1 + name.len()]).is_ok();
    is_valid.then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::Xid;

    fn load(settings: LoadSettings) -> Load {
        let metrics = Arc::new(ServerMetrics::default());
        Load::new(&settings, 1000, Clock::new(), metrics)
    }

    const ON: LoadSettings = LoadSettings {
        is_on: true,
        slow: Some(Duration::from_millis(500)),
    };

    fn note(op: OpCode, path: &str, micros: u64, answer: usize) -> Note {
        Note {
            answered: Answered {
                op,
                xid: Xid(1),
                code: ErrorCode::Ok,
                zxid: Zxid(1),
                received: Time(0),
                answered: Time(micros),
                request: 0,
                answer,
            },
            path: Some(path.to_owned()),
        }
    }

    fn asker() -> Asker {
        Asker {
            session: SessionId(1),
            client: ([10, 0, 0, 1], 4711).into(),
        }
    }

    #[test]
    fn notes_become_statistics() {
        let load = load(ON);
        let mut notebook = load.lend().expect("it is on");
        notebook.notes = vec![
            note(OpCode::GetData, "/a/b", 0, 10),
            note(OpCode::GetData, "/a/c", 0, 900),
            note(OpCode::SetData, "/z", 700_000, 10),
        ];
        load.take_back(Some(notebook), asker());
        let traffic = load.traffic();
        let paths: Vec<_> = traffic.paths.iter().map(|row| &*row.key.path).collect();
        assert_eq!(paths, ["/z", "/a/c", "/a/b"]);
        assert_eq!(traffic.total.requests.round(), 3.0);
        assert_eq!(load.largest().map(|large| large.bytes()), Some(900));
        assert_eq!(load.slowest.list().len(), 1);
        assert_eq!(load.metrics.slow_requests.get(), 1);
        let read = load.metrics.read_bytes.read();
        assert_eq!(
            (&*read[0].0, read[0].1.count(), read[0].1.sum()),
            ("a", 2, 910)
        );
    }

    #[test]
    fn nothing_is_noted_if_that_is_off() {
        let off = LoadSettings {
            is_on: false,
            slow: None,
        };
        assert!(load(off).lend().is_none());
    }

    #[test]
    fn every_request_is_noted_during_a_trace() {
        let load = load(ON);
        let before = load.lend().map(|notebook| notebook.slow);
        assert!(before > Some(0));
        let lines = load.traces.begin(traces::Filter::default(), 5);
        assert_eq!(load.lend().map(|notebook| notebook.slow), Some(0));
        drop(lines);
        load.tick();
        assert_eq!(load.lend().map(|notebook| notebook.slow), before);
    }
}
