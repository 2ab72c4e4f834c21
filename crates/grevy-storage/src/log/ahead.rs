//! Prepares the next log while one is in use, and shortens finished ones.
//!
//! Each growth of a file needs the file system's journal. Its next commit waits until the disk has taken what
//! other programs have written, often for a tenth of a second. So the next log is written full of zeros ahead
//! of time, and syncs find all its blocks in place.
//!
//! A log that needs more than that grows. It does not end for the next one, because the newest snapshot and the
//! newest log must have everything.

use super::LogOptions;
use super::blocks::Blocks;
use super::need::Need;
use crate::disk::{BLOCK, Disk, DiskError, File, OpenMode};
use crate::header;
use crate::mark::End;
use crate::pace::PIECE;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};

/// The next log, until it gets its name. No server takes the file for a log.
pub(crate) const NEXT: &str = "grevy.log.next";
/// Most zeros to cut off at a time, in bytes.
const CUT: u64 = 4 << 20;
/// Most finished logs that wait to be shortened. The zeros of others stay.
const MOST_FINISHED: usize = 4;

/// Prepared and finished files, as the log's thread sees them. It never waits for the work on them, unless
/// the history is about to change.
pub(super) struct Ahead {
    work: Arc<Mutex<Work>>,
    /// The logs that an [`Upkeep`] shortens. They have a lock of their own, because the next log is taken just then.
    shortened: Arc<Mutex<Vec<Finished>>>,
    /// Most bytes of a prepared file; 0: none are prepared.
    most: u64,
    need: Need,
    /// Bytes written so far. A server that writes next to nothing needs no prepared file.
    written: u64,
    /// Whether the next file was asked for and not taken yet.
    is_asked: bool,
    finished: Vec<Finished>,
}

/// The work on files that the log's thread does not write to. Belongs to a thread of its own.
pub struct Upkeep {
    work: Arc<Mutex<Work>>,
    shortened: Arc<Mutex<Vec<Finished>>>,
}

struct Work {
    disk: Arc<dyn Disk>,
    next: PathBuf,
    state: Next,
    /// Whether there is an [`Upkeep`].
    is_tended: bool,
}

/// The state of the next log.
enum Next {
    None,
    /// It is to be written with so many bytes.
    Wanted(u64),
    Growing {
        file: Box<dyn File>,
        /// Memory that all pieces share, because new memory takes much processor time.
        piece: Blocks,
        written: u64,
        len: u64,
    },
    /// It is durable, and has so many bytes.
    Ready(u64),
}

/// A log that is no longer written.
struct Finished {
    file: Box<dyn File>,
    /// The end of the last block with records.
    end: u64,
    len: u64,
}

impl Ahead {
    /// `ends`: the ends of complete logs.
    pub(super) fn new(disk: Arc<dyn Disk>, dir: &Path, options: &LogOptions, ends: &[End]) -> Self {
        let most = match options.force_sync {
            true => u64::from(options.prepare).min(options.size_limit.unwrap_or(u64::MAX)),
            false => 0,
        };
        let work = Work {
            disk,
            next: dir.join(NEXT),
            state: Next::None,
            is_tended: false,
        };
        Self {
            work: Arc::new(Mutex::new(work)),
            shortened: Arc::default(),
            most,
            need: Need::new(most, ends),
            written: 0,
            is_asked: false,
            finished: Vec::new(),
        }
    }

    /// Notes that the log has written so many bytes.
    pub(super) fn wrote(&mut self, bytes: u64) {
        self.written = self.written.saturating_add(bytes);
    }

    /// Takes a log over that is not written any more. Its records end at `end`, and the file at `len`.
    pub(super) fn finish(&mut self, file: Box<dyn File>, end: u64, len: u64) {
        self.need.ended(end);
        let end = end.next_multiple_of(BLOCK as u64);
        let is_worth_it = self.most > 0 && len.saturating_sub(end) > self.most / 256;
        if is_worth_it && self.finished.len() < MOST_FINISHED {
            self.finished.push(Finished { file, end, len });
        }
    }

    /// Gives the prepared file the name `path`. Returns its length; `None` if there is none.
    pub(super) fn take(&mut self, path: &Path) -> Option<u64> {
        if !self.is_asked {
            return None;
        }
        let mut work = self.try_lock()?;
        let taken = match work.state {
            Next::Growing { .. } => return None,
            Next::Wanted(len) if len > 0 => return None,
            // Somebody may have deleted it.
            Next::Ready(len) => work.disk.rename(&work.next, path).ok().map(|()| len),
            // There was no room for it.
            Next::None | Next::Wanted(_) => None,
        };
        work.state = Next::None;
        drop(work);
        self.is_asked = false;
        taken
    }

    /// Returns work to be done now, if there is any and nobody does it.
    pub(super) fn upkeep(&mut self) -> Option<Upkeep> {
        let asks = self.most > 0 && !self.is_asked && self.written >= self.most / 256;
        if !asks && self.finished.is_empty() {
            return None;
        }
        let len = self.need.next_len();
        let mut finished = std::mem::take(&mut self.finished);
        let begun = match self.try_lock() {
            Some(mut work) if !work.is_tended => {
                lock(&self.shortened).append(&mut finished);
                if asks {
                    work.state = Next::Wanted(len);
                }
                work.is_tended = true;
                true
            }
            _ => false,
        };
        self.finished = finished;
        self.is_asked |= asks && begun;
        begun.then(|| Upkeep {
            work: self.work.clone(),
            shortened: self.shortened.clone(),
        })
    }

    /// Deletes the next file, because the disk is full or the log ends. Returns whether there was one.
    pub(super) fn give_up(&mut self) -> bool {
        self.written = 0;
        std::mem::take(&mut self.is_asked) && lock(&self.work).give_up()
    }

    /// Leaves the zeros of finished logs, because some may be gone on with.
    pub(super) fn leave_finished(&mut self) {
        self.finished.clear();
        lock(&self.shortened).clear();
    }

    fn try_lock(&self) -> Option<MutexGuard<'_, Work>> {
        match self.work.try_lock() {
            Ok(work) => Some(work),
            Err(TryLockError::Poisoned(work)) => Some(work.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }
}

impl Drop for Ahead {
    /// Leaves all files as they are, because the log may be opened again and go on with any of them.
    fn drop(&mut self) {
        self.leave_finished();
        lock(&self.work).state = Next::None;
    }
}

impl Upkeep {
    /// Lets the next log take no more than so many bytes. Too few for it: none is prepared.
    pub fn limit(&self, bytes: u64) {
        let mut work = lock(&self.work);
        if let Next::Wanted(len) = &mut work.state {
            *len = (*len).min(bytes - bytes % BLOCK as u64);
        }
    }

    /// Does a small part of the work. Returns whether there is more.
    pub fn step(&self) -> bool {
        if self.shorten() {
            return true;
        }
        let mut work = lock(&self.work);
        match work.grow() {
            Ok(is_growing) => is_growing,
            Err(_) => {
                // The log goes on without, and meets the same error if that matters.
                work.give_up();
                false
            }
        }
    }

    /// Cuts zeros off the end of a finished log, if there is one. A crash may bring them back, which does no harm.
    fn shorten(&self) -> bool {
        let mut logs = lock(&self.shortened);
        let Some(log) = logs.last_mut() else {
            return false;
        };
        log.len = log.len.saturating_sub(CUT).max(log.end);
        if log.file.set_len(log.len).is_err() || log.len == log.end {
            logs.pop();
        }
        true
    }
}

impl Drop for Upkeep {
    fn drop(&mut self) {
        let mut work = lock(&self.work);
        work.is_tended = false;
        // Nobody has begun, perhaps for lack of a thread. The log after the next one is asked for again.
        if matches!(work.state, Next::Wanted(_)) {
            work.state = Next::None;
        }
    }
}

impl Work {
    /// Writes the next part of the next log. Returns whether another one follows.
    fn grow(&mut self) -> Result<bool, DiskError> {
        match &mut self.state {
            Next::None | Next::Ready(_) | Next::Wanted(0) => return Ok(false),
            Next::Wanted(len) => {
                let len = *len;
                self.state = Next::Growing {
                    file: self.disk.open_blocks(&self.next, OpenMode::Create)?,
                    piece: Blocks::default(),
                    written: 0,
                    len,
                };
            }
            Next::Growing {
                file,
                piece,
                written,
                len,
            } => {
                if written == len {
                    file.sync()?;
                    self.state = Next::Ready(*len);
                    return Ok(false);
                }
                let more = (*len - *written).min(PIECE as u64);
                // Only the first piece has more than zeros, so all from the second on are alike.
                if *written <= PIECE as u64 {
                    piece.discard_pending();
                    if *written == 0 {
                        let header = header::log_header();
                        piece.room(header.len()).extend_from_slice(&header);
                    }
                    piece.pad(more as usize - piece.pending());
                }
                let more_in_blocks = (more as usize).next_multiple_of(BLOCK);
                file.write_at(&piece.pad(0)[..more_in_blocks], *written)?;
                file.settle(*written, more)?;
                *written += more;
            }
        }
        Ok(true)
    }

    /// Deletes the next log. Returns whether there was one.
    fn give_up(&mut self) -> bool {
        self.state = Next::None;
        self.disk.remove(&self.next).is_ok()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::MemDisk;
    use std::sync::Barrier;

    /// A finished log that meets another thread twice while it is shortened.
    struct Slow(Arc<Barrier>);

    impl File for Slow {
        fn set_len(&self, _: u64) -> Result<(), DiskError> {
            self.0.wait();
            self.0.wait();
            Ok(())
        }

        fn len(&self) -> Result<u64, DiskError> {
            unreachable!("the file is only shortened")
        }

        fn read_at(&self, _: &mut [u8], _: u64) -> Result<usize, DiskError> {
            unreachable!("the file is only shortened")
        }

        fn write_at(&self, _: &[u8], _: u64) -> Result<(), DiskError> {
            unreachable!("the file is only shortened")
        }

        fn sync(&self) -> Result<(), DiskError> {
            unreachable!("the file is only shortened")
        }
    }

    #[test]
    fn the_prepared_log_is_taken_while_the_last_one_is_shortened() {
        let (disk, dir) = (MemDisk::new().shared(), Path::new("/zk"));
        disk.create_dir(dir).unwrap();
        let options = LogOptions {
            prepare: 64 << 10,
            ..LogOptions::default()
        };
        let mut ahead = Ahead::new(disk, dir, &options, &[]);
        ahead.wrote(4096);
        let upkeep = ahead.upkeep().unwrap();
        while upkeep.step() {}
        drop(upkeep);
        let meeting = Arc::new(Barrier::new(2));
        ahead.finish(Box::new(Slow(meeting.clone())), 4096, 64 << 10);
        let upkeep = ahead.upkeep().unwrap();
        let shortening = std::thread::spawn(move || upkeep.step());
        meeting.wait();
        let taken = ahead.take(&dir.join("log.7"));
        meeting.wait();
        assert!(shortening.join().unwrap() && taken.is_some());
    }
}
