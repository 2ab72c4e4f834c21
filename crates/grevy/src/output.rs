//! Writes log lines so that a full disk or a slow reader never stops the server.
//!
//! Lines that cannot be written are dropped and counted. When writing works again, a line reports
//! the number of dropped lines. A pipe buffers about 64 KiB for a slow reader.
//!
//! A server's lines have a [thread of their own](handover). Only that thread, the audit log's and errors wait for a slow
//! reader, without any lock.

mod handover;

use crate::repeats::AUDIT;
use handover::Handover;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::BorrowedFd;
use rustix::fs::{FileType, fstat};
use rustix::io::retry_on_intr;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::Write as _;
use std::io::{self, IsTerminal as _, Write};
use std::panic::{self, PanicHookInfo};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// Exit code if the program that read the output has closed it.
pub const CLOSED_PIPE: u8 = 141;

/// Largest write that does not block on a pipe that is ready for writing.
const CHUNK: usize = 4096;
/// Longest wait for a slow reader to take something. There is no wait while lines are being dropped.
const PATIENCE: Duration = Duration::from_millis(100);
/// Longest wait for an ordinary line to be written. Most lines are thus there before a client sees what they tell.
const MOMENT: Duration = Duration::from_millis(2);
/// Longest wait for a line that may be the last one before the process ends.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// Standard error, for the log and for errors.
pub static STDERR: Output = Output::new(rustix::stdio::stderr(), PATIENCE);
/// Standard output.
pub static STDOUT: Output = Output::new(rustix::stdio::stdout(), PATIENCE);

/// Standard output or standard error, with the number of dropped lines.
pub struct Output {
    stream: BorrowedFd<'static>,
    patience: Duration,
    state: Mutex<State>,
    /// Present if another thread writes the lines.
    handover: OnceLock<Arc<Handover>>,
}

struct State {
    /// Lines that wait for the reader. Some thread waits as long as there are any.
    unwritten: Vec<u8>,
    /// Number of bytes that were written or dropped before these.
    done: u64,
    /// Number of threads that wait for the reader.
    waiting: usize,
    /// Number of dropped lines that are not reported yet.
    lost: u64,
    /// True if only a part of the last line was written.
    is_torn: bool,
    is_json: bool,
}

impl State {
    fn drop_unwritten(&mut self) {
        let lines = std::mem::take(&mut self.unwritten);
        self.lost += count_lines(&lines);
        self.done += lines.len() as u64;
    }
}

impl Output {
    const fn new(stream: BorrowedFd<'static>, patience: Duration) -> Self {
        let state = State {
            unwritten: Vec::new(),
            done: 0,
            waiting: 0,
            lost: 0,
            is_torn: false,
            is_json: false,
        };
        Self {
            stream,
            patience,
            state: Mutex::new(state),
            handover: OnceLock::new(),
        }
    }

    /// Leaves writing to another thread, unless the system refuses that thread.
    pub fn write_apart(&'static self) {
        if self.handover.get().is_some() {
            return;
        }
        let handover = Arc::new(Handover::default());
        let taking = handover.clone();
        let thread = std::thread::Builder::new().name("write-lines".to_owned());
        if thread.spawn(move || self.keep_writing(&taking)).is_ok() {
            self.handover.get_or_init(|| handover);
        }
    }

    fn keep_writing(&self, handover: &Handover) {
        loop {
            handover.take(|lines, lost| {
                self.put(lines);
                if lost > 0 {
                    let mut state = self.state();
                    state.lost += lost;
                    self.report_lost(&mut state);
                }
            });
        }
    }

    /// Makes the report about dropped lines a JSON object.
    pub fn use_json(&self) {
        self.state().is_json = true;
    }

    /// Writes whole lines, or drops them.
    pub fn say(&self, lines: &str) {
        self.pass(lines.as_bytes(), Kind::Last);
    }

    /// Writes or drops the lines that were left with other threads, because the process ends.
    pub fn finish(&self) {
        self.pass(b"", Kind::Last);
    }

    fn pass(&self, lines: &[u8], kind: Kind) {
        let Some(handover) = self.handover.get().filter(|_| kind != Kind::Audit) else {
            return self.put(lines);
        };
        // A running server does not wait again for a write that is known to hang.
        let patience = match kind {
            Kind::Ordinary => MOMENT.saturating_sub(handover.busy_for()),
            Kind::Error => LAST_WORDS.saturating_sub(handover.busy_for()),
            Kind::Last | Kind::Audit => LAST_WORDS,
        };
        // A terminal that reports room may have too little, and then blocks like a file.
        if kind == Kind::Ordinary || self.is_file() || self.stream.is_terminal() {
            return handover.give(lines, patience);
        }
        // A reader gets the reason for an end as long as it reads at all, if possible behind the earlier lines.
        handover.give(b"", patience);
        self.put(lines);
    }

    /// Whether the stream is a file. Nothing tells beforehand whether a write to a file will block.
    pub fn is_file(&self) -> bool {
        fstat(self.stream)
            .is_ok_and(|it| FileType::from_raw_mode(it.st_mode) == FileType::RegularFile)
    }

    /// Writes whole lines, or drops them.
    fn put(&self, lines: &[u8]) {
        let mut state = self.state();
        if state.lost > 0 && !self.report_lost(&mut state) {
            state.lost += count_lines(lines);
            return;
        }
        state.unwritten.extend_from_slice(lines);
        let end = state.done + state.unwritten.len() as u64;
        loop {
            self.write_unwritten(&mut state);
            let done = state.done;
            if state.unwritten.is_empty() || state.waiting > 0 && done >= end {
                return;
            }
            state.waiting += 1;
            drop(state);
            let is_late = self.await_room(self.patience).is_err();
            state = self.state();
            state.waiting -= 1;
            // Another thread may have taken the room.
            if is_late && state.done == done {
                state.drop_unwritten();
            }
        }
    }

    /// Returns true if the report about dropped lines was written.
    fn report_lost(&self, state: &mut State) -> bool {
        let start = if state.is_torn { "\n" } else { "" };
        let report = format!("{start}{}", missing(state.lost, state.is_json));
        let written = self.write_some(report.as_bytes(), &mut state.is_torn);
        if written.is_ok_and(|len| len == report.len()) {
            state.lost = 0;
        }
        state.lost == 0
    }

    /// Writes as much as the reader has room for. Drops all after an error.
    fn write_unwritten(&self, state: &mut State) {
        while !state.unwritten.is_empty() {
            match self.write_some(&state.unwritten, &mut state.is_torn) {
                Ok(written @ 1..) => {
                    state.unwritten.drain(..written);
                    state.done += written as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Ok(0) | Err(_) => state.drop_unwritten(),
            }
        }
        state.unwritten.shrink_to(CHUNK);
    }

    /// Writes the first bytes without waiting, and notes whether these end within a line.
    fn write_some(&self, bytes: &[u8], is_torn: &mut bool) -> io::Result<usize> {
        self.await_room(Duration::ZERO)?;
        let chunk = bytes.get(..CHUNK).unwrap_or(bytes);
        // A pipe takes each chunk whole or not at all.
        let end = chunk.iter().rposition(|byte| *byte == b'\n');
        let lines = end.and_then(|end| chunk.get(..=end));
        let written = rustix::io::write(self.stream, lines.unwrap_or(chunk))?;
        if let Some(last) = bytes.get(..written).and_then(<[u8]>::last) {
            *is_torn = *last != b'\n';
        }
        Ok(written)
    }

    fn await_room(&self, patience: Duration) -> io::Result<()> {
        let timeout = Timespec::try_from(patience).unwrap_or_default();
        let mut stream = [PollFd::new(&self.stream, PollFlags::OUT)];
        match retry_on_intr(|| poll(&mut stream, Some(&timeout)))? {
            0 => Err(io::ErrorKind::WouldBlock.into()),
            _ => Ok(()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn count_lines(lines: &[u8]) -> u64 {
    lines.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Kinds of lines, by how long their threads may wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Ordinary,
    /// An error, which may be the last line before the process ends.
    Error,
    /// A line of a process that is about to end.
    Last,
    /// A line of the audit log, which has a thread and a queue for waiting.
    Audit,
}

/// Takes one line from `tracing`. Never fails.
pub struct Line<'a> {
    output: &'a Output,
    kind: Kind,
}

impl<'a> MakeWriter<'a> for &Output {
    type Writer = Line<'a>;

    fn make_writer(&'a self) -> Line<'a> {
        Line {
            output: self,
            kind: Kind::Last,
        }
    }

    fn make_writer_for(&'a self, about: &Metadata<'_>) -> Line<'a> {
        Line {
            output: self,
            kind: match (about.target(), *about.level()) {
                (AUDIT, _) => Kind::Audit,
                (_, Level::ERROR) => Kind::Error,
                _ => Kind::Ordinary,
            },
        }
    }
}

impl Write for Line<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.output.pass(line, self.kind);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Formats the report about dropped lines like the other log lines.
fn missing(lines: u64, is_json: bool) -> String {
    let mut time = String::new();
    // If formatting the time fails, the line is printed without it.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    let text = format!("{lines} log lines were dropped here: output full, or reader too slow");
    match is_json {
        true => format!(
            "{{\"timestamp\":\"{time}\",\"level\":\"WARN\",\"fields\":{{\"message\":\"{text}\"}}}}\n"
        ),
        false => format!("{time}  WARN {text}\n"),
    }
}

/// Prints panics like other errors. If a tool panics because it cannot print, its reader has closed
/// the output, so the tool ends silently.
pub fn install_panic_hook() {
    panic::set_hook(Box::new(|panicked| {
        if is_failed_print(panicked) {
            std::process::exit(CLOSED_PIPE.into());
        }
        let thread = std::thread::current();
        let thread = thread.name().unwrap_or("without a name");
        let mut text = format!("grevy: thread {thread} {panicked}\n");
        let trace = Backtrace::capture();
        if trace.status() == BacktraceStatus::Captured {
            // Writing to a string does not fail.
            let _ = writeln!(text, "{trace}");
        }
        STDERR.say(&text);
    }));
}

/// Returns true if `println!` or `eprintln!` panicked. The standard library offers no other way to
/// detect this.
fn is_failed_print(panicked: &PanicHookInfo<'_>) -> bool {
    let message = panicked.payload().downcast_ref::<String>();
    message.is_some_and(|message| message.starts_with("failed printing to std"))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader, PipeReader, Read as _};
    use std::os::fd::AsFd as _;

    /// Returns an output to a full pipe, and the reader of that pipe.
    fn full(patience: Duration) -> (Output, BufReader<PipeReader>) {
        let (reader, writer) = io::pipe().unwrap();
        let writer = &*Box::leak(Box::new(writer));
        let output = Output::new(writer.as_fd(), patience);
        while output.write_some(&[b'\n'; CHUNK], &mut false).is_ok() {}
        (output, BufReader::new(reader))
    }

    fn next_lines(reader: &mut BufReader<PipeReader>, count: usize) -> Vec<String> {
        let lines = reader.lines().map(Result::unwrap);
        lines.filter(|it| !it.is_empty()).take(count).collect()
    }

    #[test]
    fn a_servers_lines_wait_for_no_slow_reader() {
        let (output, mut reader) = full(Duration::from_secs(600));
        let output = &*Box::leak(Box::new(output));
        output.write_apart();
        output.pass(b"first\n", Kind::Ordinary);
        output.pass(b"second\n", Kind::Ordinary);
        assert_eq!(next_lines(&mut reader, 2), ["first", "second"]);
    }

    #[test]
    fn a_long_line_that_is_cut_off_is_counted_on_a_line_of_its_own() {
        let (output, mut reader) = full(Duration::ZERO);
        reader.get_mut().read_exact(&mut [0; CHUNK]).unwrap();
        output.say(&format!("{}\n", "x".repeat(100 * CHUNK)));
        output.say("second\nthird\n");
        let mut before = vec![0; rustix::io::ioctl_fionread(reader.get_ref()).unwrap() as usize];
        reader.get_mut().read_exact(&mut before).unwrap();
        output.say("fourth\n");
        let lines: Vec<_> = reader.lines().take(3).map(Result::unwrap).collect();
        assert!(lines[1].contains(" 3 log lines were dropped"), "{lines:?}");
        assert_eq!([&lines[0], &lines[2]], ["", "fourth"]);
    }
}
