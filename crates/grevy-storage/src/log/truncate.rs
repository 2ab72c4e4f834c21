//! Removes transactions from the end of the log.

use super::chain::Chain;
use super::files::files;
use super::witnesses::Witnesses;
use super::{Log, LogError, LogReader, Step};
use crate::disk::{DiskError, OpenMode};
use crate::header;
use crate::mark::{self, End, MarkFound};
use crate::{apart, names};
use grevy_proto::Zxid;
use std::fmt;
use std::path::Path;

/// Number of bytes to copy at a time.
const CHUNK: usize = 1 << 20;

/// Reason why a log was not truncated.
#[derive(Debug, Clone)]
pub enum TruncateError {
    /// The log ends before that transaction: the leader knows something that this server does
    /// not. Nothing was changed; a snapshot is needed.
    Beyond {
        /// The last transaction here.
        last: Zxid,
    },
    /// No snapshot here with an unbroken log leads to that transaction, so the state at it could
    /// not be rebuilt. Nothing was changed; a snapshot is needed.
    NoWayThere,
    /// The disk failed, or had failed before. Truncating again after a restart is safe.
    Log(LogError),
}

impl fmt::Display for TruncateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Beyond { last } => {
                write!(
                    f,
                    "the log ends at {last} already, before the point to cut at"
                )
            }
            Self::NoWayThere => f.write_str(
                "no snapshot with an unbroken log leads to the point to cut at; the state must \
                 come from the leader",
            ),
            Self::Log(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for TruncateError {}

impl From<LogError> for TruncateError {
    fn from(error: LogError) -> Self {
        Self::Log(error)
    }
}

impl Log {
    /// Whether records lead from a snapshot at `from` to `to`, each following the one before.
    pub(crate) fn leads(&self, from: Zxid, to: Zxid) -> Result<bool, DiskError> {
        let files = self.files()?;
        let start = files.iter().rposition(|&file| file <= from).unwrap_or(0);
        let mut chain = Chain::new(&*self.disk, &self.dir, from, &Witnesses::default())?;
        for &file in files.get(start..).unwrap_or_default() {
            if file > to {
                break;
            }
            let mut reader = self.reader(file)?;
            let end = self.end_of(file);
            loop {
                let record = match reader.read()? {
                    Step::Record(record) => record,
                    Step::End(ending) => {
                        chain.file_ended(ending);
                        break;
                    }
                };
                if end.is_some_and(|end| record.end > end) || record.zxid > to {
                    break;
                }
                if record.zxid > from && !chain.goes_on_with(record.zxid) {
                    return Ok(false);
                }
            }
            if reader
                .abandoned()
                .is_some_and(|last| from < last && last < to)
            {
                return Ok(false);
            }
        }
        Ok(chain.last() == to)
    }

    /// Ends the history at `to`, where there is a durable snapshot or a record. Drops all records
    /// above it, and appended ones that are not committed. The next transaction may then be any
    /// that follows `to`. Files up to `keep_until` stay on the disk under another name, and so does
    /// the end of such a file.
    ///
    /// A crash between the steps leaves a history that ends somewhere between `to` and its old end.
    pub(crate) fn end_at(&mut self, to: Zxid, keep_until: Zxid) -> Result<(), LogError> {
        self.check()?;
        self.discard_pending();
        let keep = self.find_cut(to);
        let done = keep.and_then(|keep| self.cut_files(to, keep, keep_until));
        self.sticky(done)
    }

    /// Like [`end_at`](Self::end_at), for a snapshot at `to` that may be of another history: no record
    /// stays, because those up to `to` need not lead there.
    pub(crate) fn begin_at(&mut self, to: Zxid, keep_until: Zxid) -> Result<(), LogError> {
        self.check()?;
        self.discard_pending();
        let done = self.cut_files(to, None, keep_until);
        self.sticky(done)
    }

    /// Removes everything behind `keep`: a file, and the end of the records to keep there.
    fn cut_files(
        &mut self,
        to: Zxid,
        keep: Option<(Zxid, u64)>,
        keep_until: Zxid,
    ) -> Result<(), DiskError> {
        self.ahead.leave_finished();
        if let Some((file, end)) = keep.filter(|(file, _)| *file <= keep_until) {
            self.keep_tail(file, end)?;
        }
        self.active = None;
        self.buf.hold(&[]);
        self.closed = None;
        self.last = to;
        self.appended = to;
        // The mark goes first: records that it covers must not be missing after a crash.
        let mut ends = self.known_ends()?;
        ends.retain(|end| keep.is_some_and(|(file, _)| end.file < file));
        if let Some((name, end)) = keep {
            self.go_on_with(name, end)?;
        }
        if self.mark.is_some() {
            self.write_mark_file(&ends)?;
        }
        // The newest files go first, so that no hole arises.
        let mut files = self.files()?;
        while let Some(file) = files.pop() {
            if keep.is_some_and(|(keep, _)| file <= keep) {
                break;
            }
            let name = names::log(file);
            apart::take_out(&*self.disk, &self.dir, &name, file <= keep_until)?;
            self.disk.sync_dir(&self.dir)?;
        }
        if let Some(active) = &mut self.active {
            active.cut()?;
        }
        Ok(())
    }

    /// Copies the records behind `end` of the log `file` to a log of their own, which no server reads.
    fn keep_tail(&self, file: Zxid, end: u64) -> Result<(), DiskError> {
        let mut reader = self.reader(file)?;
        let limit = self.end_of(file);
        let mut tail = None;
        while let Step::Record(record) = reader.read()? {
            if limit.is_some_and(|limit| record.end > limit) {
                break;
            }
            if record.offset >= end {
                let (first, _) = tail.unwrap_or((record.zxid, end));
                tail = Some((first, record.end));
            }
        }
        let Some((first, tail_end)) = tail else {
            return Ok(());
        };
        let name = apart::free_name(&*self.disk, &self.dir, &names::log(first))?;
        let path = self.dir.join(name);
        let copied = self.copy_records(file, end, tail_end, &path);
        if copied.is_err() {
            // Best effort: a full disk needs the room.
            let _ = self.disk.remove(&path);
        }
        copied?;
        self.disk.sync_dir(&self.dir)
    }

    /// Writes the records between two offsets of the log `file` to the new log `path`.
    fn copy_records(&self, file: Zxid, from: u64, to: u64, path: &Path) -> Result<(), DiskError> {
        let source = self.dir.join(names::log(file));
        let source = self.disk.open(&source, OpenMode::Read)?;
        let copy = self.disk.open(path, OpenMode::Create)?;
        let header = header::log_header();
        copy.write_at(&header, 0)?;
        let mut written = header.len() as u64;
        let mut chunk = vec![0; CHUNK];
        let mut offset = from;
        while offset < to {
            let len = (to - offset).min(CHUNK as u64) as usize;
            let read = source.read_at(&mut chunk[..len], offset)?;
            if read == 0 {
                break;
            }
            copy.write_at(&chunk[..read], written)?;
            offset += read as u64;
            written += read as u64;
        }
        copy.sync()
    }

    /// Returns the file whose last record to keep is `to`, and how much of it to keep. `None`:
    /// nothing shows that its records belong to the history that ends at `to`, for example because
    /// a leader's snapshot reaches further. Then none may stay, or later transactions would seem to
    /// follow them.
    fn find_cut(&self, to: Zxid) -> Result<Option<(Zxid, u64)>, DiskError> {
        for &file in self.files()?.iter().rev() {
            if file > to {
                continue;
            }
            let mut reader = self.reader(file)?;
            let end = self.end_of(file);
            let mut kept = None;
            while let Step::Record(record) = reader.read()? {
                if record.zxid > to || end.is_some_and(|end| record.end > end) {
                    break;
                }
                kept = Some((record.end, record.zxid));
            }
            if let Some((offset, last)) = kept {
                return Ok((last == to).then_some((file, offset)));
            }
        }
        Ok(None)
    }

    /// Returns the ends of complete files that the mark file knows.
    fn known_ends(&self) -> Result<Vec<End>, DiskError> {
        Ok(match mark::read(&*self.disk, &self.dir)? {
            MarkFound::Whole(_, ends) => ends,
            MarkFound::Missing | MarkFound::Damaged => Vec::new(),
        })
    }

    /// The logs in the directory, oldest first.
    fn files(&self) -> Result<Vec<Zxid>, DiskError> {
        files(&*self.disk, &self.dir)
    }

    /// Returns the end of the file being written; nothing behind it counts.
    fn end_of(&self, file: Zxid) -> Option<u64> {
        let active = self.active.as_ref().filter(|active| active.name == file)?;
        Some(active.end)
    }

    fn reader(&self, file: Zxid) -> Result<LogReader, DiskError> {
        let path = self.dir.join(names::log(file));
        LogReader::without_repeats(&*self.disk, &path)
    }
}
