//! Appends to the log.

use super::ahead::{Ahead, Upkeep};
use super::blocks::Blocks;
use super::bookmarks::{Bookmark, Bookmarks, SPACING};
use super::take_over::open_own;
use super::{LogOptions, record};
use crate::apart;
use crate::disk::{BLOCK, Disk, DiskError, DiskOp, File, OpenMode};
use crate::header;
use crate::mark::{End, Mark, MarkFile};
use crate::names;
use grevy_proto::{Zxid, restore};
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Java writes ahead when less room than this is left, in bytes.
const MARGIN: u64 = 4096;
/// The largest buffer for records that stays while batches are small, in bytes.
const KEPT_BUFFER: usize = 4 * LogOptions::MAX_PREALLOCATION as usize;

/// The transaction log of a server, for one thread: [`append`](Self::append) the queued entries,
/// then [`commit`](Self::commit) them with one write and one sync, then acknowledge.
///
/// After a write that finds no room, nothing is unknown: appended entries wait, and may be
/// committed again once there is room. After every other failure of the disk, the log refuses
/// everything with that error: the bytes of a failed sync may be lost although a later one
/// succeeds.
pub struct Log {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    pub(super) options: LogOptions,
    pub(super) active: Option<Active>,
    /// `None` without `forceSync`.
    pub(super) mark: Option<MarkFile>,
    /// The last durable transaction.
    pub(super) last: Zxid,
    /// The last appended one, and the first since the last commit.
    pub(super) appended: Zxid,
    first_pending: Zxid,
    records: u64,
    /// Records since the last commit. Before them comes the header, if they begin a file, or the
    /// content of the file's last block.
    pub(super) buf: Blocks,
    /// The end of the previous file, until the next one begins.
    pub(super) closed: Option<End>,
    /// Whether the next commit ends the file. That is so after a restore, which Java servers may
    /// not be able to read: from a later snapshot on, they need not.
    ends_file: bool,
    /// The next file, and finished ones.
    pub(super) ahead: Ahead,
    /// Shared with the readers.
    pub(crate) bookmarks: Bookmarks,
    failed: Option<LogError>,
}

/// The file being appended to.
pub(super) struct Active {
    pub(super) file: Box<dyn File>,
    pub(super) name: Zxid,
    /// The end of its last record.
    pub(super) end: u64,
    /// Its length, with the zeros ahead.
    allocated: u64,
    /// Whether its name is durable.
    is_named: bool,
}

/// The point where a log goes on after recovery.
pub(crate) struct Resume {
    /// The newest file, by the zxid in its name, and the end of its last record.
    pub(crate) file: Option<(Zxid, u64)>,
    /// The last transaction of the history.
    pub(crate) last: Zxid,
    /// The ends of older files.
    pub(crate) ends: Vec<End>,
}

/// Result of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Committed {
    /// The last durable transaction.
    pub zxid: Zxid,
    /// Transactions that became durable.
    pub records: u64,
    /// Bytes of their records.
    pub bytes: u64,
}

/// Reason why a log refuses.
#[derive(Debug, Clone)]
pub enum LogError {
    /// The disk failed, now or earlier. If [`LogError::is_full`], a commit may be tried again.
    /// Otherwise nothing can be made durable any more, and the server must recover what is there.
    Disk(DiskError),
    /// A transaction does not follow the one before it. Nothing was appended.
    OutOfOrder {
        /// The last one appended.
        last: Zxid,
        /// The one refused.
        next: Zxid,
    },
    /// An entry is shorter than its header, or longer than `jute.maxbuffer` and its extra allow.
    /// Nothing was appended. A server checks the length before.
    Length {
        /// Its length in bytes.
        len: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The header in an entry has another zxid than the one that it was appended under. Nothing was
    /// appended.
    Header {
        /// That zxid.
        zxid: Zxid,
    },
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(error) => write!(
                f,
                "the transaction log has stopped, because the server {error}"
            ),
            Self::OutOfOrder { last, next } => {
                write!(f, "transaction {next} cannot follow {last} in the log")
            }
            Self::Length { len, limit } => write!(
                f,
                "a transaction of {len} bytes cannot be logged: jute.maxbuffer and \
                 jute.maxbuffer.extrasize together allow only {limit}"
            ),
            Self::Header { zxid } => {
                write!(f, "the entry for transaction {zxid} has another zxid")
            }
        }
    }
}

impl std::error::Error for LogError {}

impl From<DiskError> for LogError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

impl LogError {
    /// Whether the disk was full. A commit that failed so may be tried again.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Disk(error) if error.is_full())
    }
}

/// Whether `next` may follow `last`: as the next of its epoch, or the first of a later one. A Java
/// server that runs alone counts beyond 32 bits, and so enters an epoch at 0.
pub fn follows(last: Zxid, next: Zxid) -> bool {
    let counts_on = last.0.checked_add(1) == Some(next.0);
    counts_on || (next.epoch() > last.epoch() && next.counter() == 1)
}

impl Active {
    /// Cuts off everything behind the records, durably.
    pub(super) fn cut(&mut self) -> Result<(), DiskError> {
        self.file.set_len(self.end)?;
        self.file.sync()?;
        self.allocated = self.end;
        Ok(())
    }
}

/// Reads the beginning of the block in which the records of the file `path` end, up to `end`. It is
/// written again together with the next records.
fn last_block(disk: &dyn Disk, path: &Path, end: u64) -> Result<Vec<u8>, DiskError> {
    let begin = end - end % BLOCK as u64;
    let mut held = vec![0; (end - begin) as usize];
    if !held.is_empty() && disk.open(path, OpenMode::Read)?.read_at(&mut held, begin)? < held.len()
    {
        let cause = ErrorKind::UnexpectedEof.into();
        return Err(DiskError::new(DiskOp::Read, path, cause));
    }
    Ok(held)
}

impl Log {
    /// Goes on where recovery left off. Writes a new mark file.
    pub(crate) fn resume(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        options: LogOptions,
        resume: Resume,
    ) -> Result<Self, DiskError> {
        let mut log = Self {
            ahead: Ahead::new(disk.clone(), &dir, &options, &resume.ends),
            disk,
            dir,
            options,
            active: None,
            mark: None,
            last: resume.last,
            appended: resume.last,
            first_pending: resume.last,
            records: 0,
            buf: Blocks::default(),
            closed: None,
            ends_file: false,
            bookmarks: Bookmarks::default(),
            failed: None,
        };
        if let Some((name, end)) = resume.file {
            log.go_on_with(name, end)?;
        }
        if log.options.force_sync {
            log.write_mark_file(&resume.ends)?;
        }
        Ok(log)
    }

    /// The last durable transaction; without any record, that of the snapshot.
    pub fn last_zxid(&self) -> Zxid {
        self.last
    }

    /// Bytes of records in the newest file, with its header.
    pub fn file_bytes(&self) -> u64 {
        self.active.as_ref().map_or(0, |active| active.end)
    }

    /// Bytes appended and not yet committed.
    pub fn pending_bytes(&self) -> usize {
        self.buf.pending()
    }

    /// Appends a transaction, in memory. `entry` begins with a header that carries `zxid`.
    pub fn append(&mut self, zxid: Zxid, entry: &[u8]) -> Result<(), LogError> {
        self.check()?;
        if !follows(self.appended, zxid) {
            return Err(LogError::OutOfOrder {
                last: self.appended,
                next: zxid,
            });
        }
        let limit = restore::longest(entry, self.options.max_entry);
        if !(record::MIN_ENTRY..=limit).contains(&entry.len()) {
            return Err(LogError::Length {
                len: entry.len(),
                limit,
            });
        }
        if record::zxid(entry) != Some(zxid) {
            return Err(LogError::Header { zxid });
        }
        if self.records == 0 {
            self.first_pending = zxid;
            if self.active.is_none() {
                let header = header::log_header();
                self.buf.room(header.len()).extend_from_slice(&header);
            }
        }
        record::put(entry, self.buf.room(entry.len() + record::FRAME));
        self.appended = zxid;
        self.records += 1;
        self.ends_file |= restore::is_restore(entry);
        Ok(())
    }

    /// Makes everything appended durable. The caller measures how long that takes
    /// (`fsync.warningthresholdms`).
    pub fn commit(&mut self) -> Result<Committed, LogError> {
        self.check()?;
        if self.records == 0 {
            return Ok(Committed {
                zxid: self.last,
                records: 0,
                bytes: 0,
            });
        }
        let mut written = self.write_pending();
        let lacks_room = |error: &DiskError| error.is_full() && error.op != DiskOp::Sync;
        if written.as_ref().is_err_and(lacks_room) && self.ahead.give_up() {
            written = self.write_pending();
        }
        match written {
            Err(error) if lacks_room(&error) => {
                return Err(LogError::Disk(error));
            }
            written => self.sticky(written)?,
        }
        let done = self.make_durable();
        self.sticky(done)
    }

    /// Gives up the pending records after the disk had no room for them, and frees the room that a part of them has taken.
    pub fn abandon_pending(&mut self) -> Result<(), LogError> {
        self.check()?;
        self.discard_pending();
        let done = self.active.as_mut().map_or(Ok(()), Active::cut);
        self.sticky(done)
    }

    /// Commits pending records, and has the next transaction begin a new file. Called before a
    /// snapshot, so that older files can be purged with older snapshots.
    pub fn roll(&mut self) -> Result<(), LogError> {
        self.commit()?;
        self.end_file();
        Ok(())
    }

    /// Like [`Self::roll`], unless the last file has only transactions behind the snapshot at `zxid`.
    pub fn roll_behind(&mut self, zxid: Zxid) -> Result<(), LogError> {
        self.commit()?;
        if self
            .active
            .as_ref()
            .is_none_or(|active| active.name <= zxid)
        {
            self.end_file();
        }
        Ok(())
    }

    /// Returns work on other files than the newest, for another thread: the next file is written full of
    /// zeros, so that later syncs need not wait for the file system's journal, and needless zeros are cut off
    /// finished files. `None`: there is nothing to do, or somebody does it. Ask again after each commit.
    pub fn upkeep(&mut self) -> Option<Upkeep> {
        self.ahead.upkeep()
    }

    /// Whether somebody has deleted the newest file or the mark. Their contents end with this process.
    pub fn is_deleted(&self) -> bool {
        let active = self.active.as_ref();
        active.is_some_and(|active| active.file.is_deleted())
            || self.mark.as_ref().is_some_and(MarkFile::is_deleted)
    }

    /// Commits pending records, and goes on in new files after the old ones were deleted. The mark lists
    /// the old ones, so that no server starts before a snapshot has what they had.
    pub fn begin_anew(&mut self) -> Result<(), LogError> {
        self.commit()?;
        self.end_file();
        if let Some(old) = self.mark.as_ref().filter(|mark| mark.is_deleted()) {
            let mark = Mark {
                file: None,
                offset: 0,
                zxid: self.last,
            };
            let mut ends = old.newest_ends().to_vec();
            ends.extend(self.closed);
            self.mark = Some(MarkFile::create(&*self.disk, &self.dir, mark, None, &ends)?);
            self.closed = None;
        }
        Ok(())
    }

    /// Has the next transaction begin another file.
    fn end_file(&mut self) {
        if let Some(active) = self.active.take() {
            self.buf.hold(&[]);
            let Active { end, allocated, .. } = active;
            self.ahead.finish(active.file, end, allocated);
            self.closed = Some(End {
                file: active.name,
                offset: active.end,
                zxid: self.last,
            });
        }
    }

    /// Continues the file `name`, whose records end at `end`.
    pub(super) fn go_on_with(&mut self, name: Zxid, end: u64) -> Result<(), DiskError> {
        let path = self.dir.join(names::log(name));
        let held = last_block(&*self.disk, &path, end)?;
        let open = |path: &Path| self.open_file(path, OpenMode::Write);
        let file = open_own(&*self.disk, &self.dir, name, open)?;
        let allocated = file.len()?;
        self.buf.hold(&held);
        self.active = Some(Active {
            file,
            name,
            end,
            allocated,
            is_named: true,
        });
        Ok(())
    }

    /// Makes the mark durable; cheap if it is already. For idle moments, so that the mark covers
    /// everything acknowledged after a later power cut. Also frees the memory of a large batch.
    pub fn sync_mark(&mut self) -> Result<(), LogError> {
        self.check()?;
        if self.records == 0 {
            self.buf.shrink_to(KEPT_BUFFER);
        }
        let done = match &mut self.mark {
            Some(mark) => mark.sync(),
            None => Ok(()),
        };
        self.sticky(done)
    }

    /// Commits pending records and leaves everything durable, for an orderly stop.
    pub fn close(mut self) -> Result<(), LogError> {
        self.commit()?;
        self.ahead.give_up();
        let done = self.mark.as_mut().map_or(Ok(()), MarkFile::close);
        self.sticky(done)
    }

    /// Writes pending records behind the last one. Repeated, it writes the same bytes to the same
    /// place.
    fn write_pending(&mut self) -> Result<(), DiskError> {
        if self.active.is_none() {
            self.begin_file()?;
        }
        let Some(active) = &mut self.active else {
            return Ok(());
        };
        let filled = self.buf.held() + self.buf.pending();
        let begin = active.end - self.buf.held() as u64;
        let ahead = match begin + filled as u64 + MARGIN > active.allocated {
            true => self.options.preallocate.min(LogOptions::MAX_PREALLOCATION),
            false => 0,
        };
        // The zeros ahead are useful, but not worth failing for.
        for ahead in [ahead, 0] {
            let blocks = self.buf.pad(ahead as usize);
            let len = blocks.len() as u64;
            let written = active.file.write_at(blocks, begin);
            self.buf.unpad(filled);
            match written {
                Ok(()) => {
                    active.allocated = active.allocated.max(begin + len);
                    break;
                }
                Err(error) if ahead > 0 && error.is_full() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Makes written records durable, and moves the mark.
    fn make_durable(&mut self) -> Result<Committed, DiskError> {
        let bytes = self.buf.pending();
        let filled = self.buf.held() + bytes;
        let mut end = 0;
        if let Some(active) = &mut self.active {
            if self.options.force_sync {
                active.file.sync()?;
                if !active.is_named {
                    self.disk.sync_dir(&self.dir)?;
                }
            }
            active.is_named = true;
            let offset = active.end;
            active.end += bytes as u64;
            end = active.end;
            // The first batch of a file begins with the header.
            if offset > 0 && offset / SPACING < end / SPACING {
                let (file, zxid) = (active.name, self.first_pending);
                self.bookmarks.add(Bookmark { file, offset, zxid });
            }
            if let Some(mark) = &mut self.mark {
                mark.set(Mark {
                    file: Some(active.name),
                    offset: end,
                    zxid: self.appended,
                })?;
            }
        }
        let committed = Committed {
            zxid: self.appended,
            records: self.records,
            bytes: bytes as u64,
        };
        self.last = self.appended;
        self.records = 0;
        self.buf.written(filled);
        // Another large batch is likely to follow a large one.
        self.buf
            .shrink_to(KEPT_BUFFER.max(filled.saturating_mul(8)));
        self.ahead.wrote(committed.bytes);
        let is_long = self.options.size_limit.is_some_and(|limit| end > limit);
        if core::mem::take(&mut self.ends_file) || is_long {
            self.end_file();
        }
        Ok(committed)
    }

    /// Creates the file that the first pending transaction names. The mark goes first, once the name is
    /// free.
    fn begin_file(&mut self) -> Result<(), DiskError> {
        let name = self.first_pending;
        let file = names::log(name);
        let path = self.dir.join(&file);
        if has_content(&*self.disk, &path)? {
            // Somebody gave this name to a copy, perhaps.
            apart::rename(&*self.disk, &self.dir, &file)?;
            self.disk.sync_dir(&self.dir)?;
        }
        if let Some(mark) = &mut self.mark {
            let begun = Mark {
                file: Some(name),
                offset: 0,
                zxid: self.last,
            };
            mark.begin_file(begun, self.closed)?;
            self.closed = None;
            mark.make_room(&*self.disk, &self.dir, begun)?;
        }
        let (file, allocated) = match self.ahead.take(&path) {
            Some(len) => (self.open_file(&path, OpenMode::Write)?, len),
            None => (self.open_file(&path, OpenMode::Create)?, 0),
        };
        if let Some(mark) = &mut self.mark {
            // Not worth failing for: the next write to the mark tells if the disk has failed.
            let _ = mark.note_log(name, file.id());
        }
        self.active = Some(Active {
            file,
            name,
            end: 0,
            allocated,
            is_named: false,
        });
        Ok(())
    }

    fn open_file(&self, path: &Path, mode: OpenMode) -> Result<Box<dyn File>, DiskError> {
        match self.options.force_sync {
            true => self.disk.open_blocks(path, mode),
            false => self.disk.open(path, mode),
        }
    }

    /// Writes a new mark file from the present durable state.
    pub(super) fn write_mark_file(&mut self, ends: &[End]) -> Result<(), DiskError> {
        let mark = Mark {
            file: self.active.as_ref().map(|active| active.name),
            offset: self.file_bytes(),
            zxid: self.last,
        };
        let log = self.active.as_ref().and_then(|active| active.file.id());
        self.mark = Some(MarkFile::create(&*self.disk, &self.dir, mark, log, ends)?);
        Ok(())
    }

    /// Forgets entries that are appended and not committed.
    pub(super) fn discard_pending(&mut self) {
        self.buf.discard_pending();
        self.records = 0;
        self.appended = self.last;
    }

    pub(crate) fn check(&self) -> Result<(), LogError> {
        match &self.failed {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    pub(super) fn sticky<T>(&mut self, done: Result<T, DiskError>) -> Result<T, LogError> {
        done.map_err(|error| {
            let error = LogError::Disk(error);
            self.failed = Some(error.clone());
            error
        })
    }

    /// Whether every further commit fails, however much room the disk gets. A failed sync cannot be repeated.
    pub fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Whether the log has a mark. One that is not synced has none.
    pub fn has_mark(&self) -> bool {
        self.mark.is_some()
    }

    /// The file that is being written, by the zxid in its name.
    pub fn newest(&self) -> Option<Zxid> {
        self.active.as_ref().map(|active| active.name)
    }

    /// The complete files with transactions behind `zxid`. Without `forceSync`, only the last one may be known.
    pub fn complete_behind(&self, zxid: Zxid) -> Vec<PathBuf> {
        let behind = self.complete().filter(|(last, _)| *last > zxid);
        behind.map(|(_, path)| path).collect()
    }

    /// The newest complete files, each with its last transaction.
    pub fn complete(&self) -> impl Iterator<Item = (Zxid, PathBuf)> {
        let ends = self.mark.iter().flat_map(MarkFile::newest_ends);
        let ends = ends.chain(&self.closed);
        ends.map(|end| (end.zxid, self.dir.join(names::log(end.file))))
    }

    /// The directory of the logs.
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

fn has_content(disk: &dyn Disk, path: &Path) -> Result<bool, DiskError> {
    match disk.open(path, OpenMode::Read) {
        Ok(file) => Ok(!file.is_empty()?),
        Err(error) if error.is_not_found() => Ok(false),
        Err(error) => Err(error),
    }
}
