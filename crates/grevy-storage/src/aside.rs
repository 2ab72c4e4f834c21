//! Keeps a copy of a server's data before the history of a leader replaces it.
//!
//! Each copy is a data directory of its own, `set-aside/1` to `set-aside/3` in `dataDir`. It has
//! the newest snapshot and the logs after that, with their epochs and their mark. A new copy
//! replaces the oldest one. Without room for a copy, the caller has the files renamed
//! ([`Replaced::Renamed`](crate::Replaced)). If the disk is full later, old copies are deleted.
//! `set-aside/last-cut` and its siblings have the states before a few last transactions were removed,
//! which is common when a leader is lost. ZooKeeper ignores the folder.

use crate::disk::{Disk, DiskError, File, OpenMode};
use crate::log::{self, Log};
use crate::mark::{self, MARK_FILE, MarkFound};
use crate::names;
use crate::origin::ORIGIN;
use crate::snapshot;
use crate::store::{Dirs, Store, VERSION, list_or_nothing};
use grevy_proto::Zxid;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

const FOLDER: &str = "set-aside";
/// Folders for replaced histories.
const HISTORIES: [&str; 3] = ["1", "2", "3"];
/// Folders for the states before the last short cuts.
const LAST_CUTS: [&str; 3] = ["last-cut", "last-cut-2", "last-cut-3"];
/// A file of this name and a time shows that a copy is whole, and how old it is.
const SINCE: &str = "since.";
/// The files with a server's promises, which belong to its history.
const PROMISES: [&str; 3] = ["acceptedEpoch", "currentEpoch", ORIGIN];
/// Number of bytes to copy at a time.
const CHUNK: usize = 1 << 20;

/// Days for which the newest replaced data stays even if the disk is full, so that people can react.
pub const NOTICE_DAYS: i64 = 7;
/// This time in ms.
const NOTICE: i64 = NOTICE_DAYS * 24 * 3600 * 1000;
/// The most transactions that a leader proposes before the first of them is acknowledged.
pub(crate) const MAX_UNDER_WAY: usize = 1000;
/// The time in ms after which a leader gives up if none of them is acknowledged, roughly.
const MAX_WAIT: i64 = 10_000;
/// The most bytes of transactions that are read to judge them. More than that counts as
/// acknowledged.
const MAX_TAIL: u64 = 64 << 20;
/// The most bytes of logs that are copied before a short cut: three files with the usual `preAllocSize`. The server's clients wait meanwhile.
const MAX_LOGS_AT_CUT: u64 = 192 << 20;

/// Held while copies are made or deleted. An unfinished copy looks like the remains of a crash to another thread.
static CHANGING: Mutex<()> = Mutex::new(());

/// Whether a copy was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyOutcome {
    /// Yes, in this data directory.
    Kept(PathBuf),
    /// No: it would have so many bytes, which is more than the limit.
    TooLarge(u64),
    /// No: the server has no data.
    Nothing,
}

/// A file to copy.
struct Source {
    path: PathBuf,
    name: String,
    len: u64,
    /// Whether nothing will write to it again.
    is_final: bool,
}

/// A folder for one copy.
struct CopyFolder {
    dir: PathBuf,
    /// The time of the copy. `None`: there is no copy, or only a part of one.
    since: Option<i64>,
    len: u64,
}

/// The folder with all copies.
pub fn folder(dirs: &Dirs) -> PathBuf {
    dirs.data.join(FOLDER)
}

/// Deletes the oldest copy, for a disk that is full. Returns where it was; `None` if there was none.
/// The newest copy of a replaced history stays for a week, as it may be all that is left of acknowledged
/// writes. `now` is this server's wall clock in ms since 1970.
///
/// # Errors
/// If the disk fails. Some of the copy may be left.
pub fn delete_oldest(disk: &dyn Disk, dirs: &Dirs, now: i64) -> Result<Option<PathBuf>, DiskError> {
    let _changing = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
    let parent = folder(dirs);
    let find = |name: &&str| CopyFolder::find(disk, parent.join(name));
    let mut folders: Vec<CopyFolder> = HISTORIES.iter().map(find).collect::<Result<_, _>>()?;
    folders.sort_by_key(|folder| folder.since);
    folders.pop_if(|newest| newest.since.is_some_and(|since| now < since + NOTICE));
    for name in &LAST_CUTS {
        folders.push(find(name)?);
    }
    folders.retain(|folder| folder.since.is_some() || folder.len > 0);
    let Some(oldest) = folders.into_iter().min_by_key(|folder| folder.since) else {
        return Ok(None);
    };
    oldest.clear(disk)?;
    disk.free_removed();
    Ok(Some(oldest.dir))
}

impl Store {
    /// Whether clients may have been told that the transactions above `to` are done. If there are
    /// more of them than a leader has under way at a time, they count as acknowledged.
    pub fn looks_acknowledged(&self, log: &Log, to: Zxid) -> bool {
        let last = log.last_zxid();
        if to >= last {
            return false;
        }
        let Ok(Some(tail)) = self.read_log(to, last, MAX_TAIL) else {
            return true;
        };
        let mut times = tail.iter().filter_map(|(_, entry)| log::time(entry));
        let first = times.next().unwrap_or_default();
        let took = times.next_back().unwrap_or(first) - first;
        tail.len() > MAX_UNDER_WAY || took > MAX_WAIT
    }

    /// Copies the newest state on the disk. All copies together may have `max_bytes`. `now` is this
    /// server's wall clock in ms since 1970, which tells later which copy is the oldest.
    ///
    /// # Errors
    /// If the disk fails or is full. The data itself is unchanged.
    pub fn set_aside(&self, now: i64, max_bytes: u64) -> Result<CopyOutcome, DiskError> {
        self.copy_to(&HISTORIES, now, max_bytes, u64::MAX)
    }

    /// Like [`Self::set_aside`], before a few transactions are removed that probably no client was
    /// told of. Such a copy replaces only the oldest one of its kind. Long logs are [too large](CopyOutcome::TooLarge) for it.
    ///
    /// # Errors
    /// If the disk fails or is full. The data itself is unchanged.
    pub fn set_cut_aside(&self, now: i64, max_bytes: u64) -> Result<CopyOutcome, DiskError> {
        self.copy_to(&LAST_CUTS, now, max_bytes, MAX_LOGS_AT_CUT)
    }

    /// Copies the newest state to the folder of these `names` that has no copy or the oldest one.
    fn copy_to(
        &self,
        names: &[&str],
        now: i64,
        max_bytes: u64,
        max_logs: u64,
    ) -> Result<CopyOutcome, DiskError> {
        let _changing = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
        let disk = &**self.disk();
        let sources = self.newest_state()?;
        if sources.is_empty() {
            return Ok(CopyOutcome::Nothing);
        }
        let needed = sources.iter().map(|source| source.len).sum();
        let logs = sources.iter().filter(|it| it.name.starts_with("log."));
        if needed > max_bytes || logs.map(|it| it.len).sum::<u64>() > max_logs {
            return Ok(CopyOutcome::TooLarge(needed));
        }
        let parent = folder(self.dirs());
        let folders = names
            .iter()
            .map(|name| CopyFolder::find(disk, parent.join(name)));
        let mut folders: Vec<CopyFolder> = folders.collect::<Result<_, _>>()?;
        for folder in &folders {
            if folder.holds(disk, &sources)? {
                return Ok(CopyOutcome::Kept(folder.dir.clone()));
            }
        }
        folders.sort_by_key(|folder| folder.since);
        let mut others = VecDeque::from(folders);
        let Some(folder) = others.pop_front() else {
            return Ok(CopyOutcome::Nothing);
        };
        while others.iter().map(|other| other.len).sum::<u64>() + needed > max_bytes
            && let Some(oldest) = others.pop_front()
        {
            oldest.clear(disk)?;
        }
        folder.clear(disk)?;
        let mut filled = folder.fill(disk, &sources, now);
        if filled.as_ref().is_err_and(DiskError::is_full) && disk.free_removed() {
            // The older copies had the room.
            folder.clear(disk)?;
            filled = folder.fill(disk, &sources, now);
        }
        if filled.is_err() {
            // Best effort: it is cleared before it is used again.
            let _ = folder.clear(disk);
        }
        filled.map(|()| CopyOutcome::Kept(folder.dir))
    }

    /// The files that a server would start from: the newest snapshot, the logs after it, the epochs
    /// and the mark. Without any snapshot or log there are none.
    fn newest_state(&self) -> Result<Vec<Source>, DiskError> {
        let disk = &**self.disk();
        let (snapshots, logs) = (self.dirs().snapshots(), self.dirs().logs());
        let mut sources = Vec::new();
        let mut base = Zxid::ZERO;
        let last = match mark::read(disk, &logs)? {
            MarkFound::Whole(mark, _) => mark.zxid,
            MarkFound::Missing | MarkFound::Damaged => Zxid(i64::MAX),
        };
        for candidate in snapshot::candidates(&disk.list(&snapshots)?) {
            // Copies by hand may have any name, for example one with the date.
            let is_right = || match snapshot::is_named_right(disk, &snapshots, &candidate) {
                Err(error) if error.is_out_of_reach() => Ok(false),
                other => other,
            };
            if candidate.named && candidate.zxid <= last && is_right()? {
                base = candidate.zxid;
                sources.push(Source::find(disk, &snapshots, candidate.name, true)?);
                break;
            }
        }
        let files = names::logs(&disk.list(&logs)?);
        let first = files
            .iter()
            .rposition(|&file| file <= base.next())
            .unwrap_or(0);
        for file in files.into_iter().skip(first) {
            sources.push(Source::find(disk, &logs, names::log(file), false)?);
        }
        if sources.is_empty() {
            return Ok(sources);
        }
        for (dir, names) in [(&snapshots, &PROMISES[..]), (&logs, &[MARK_FILE])] {
            for name in names {
                match Source::find(disk, dir, (*name).to_owned(), false) {
                    Err(error) if error.is_not_found() => {}
                    found => sources.push(found?),
                }
            }
        }
        Ok(sources)
    }
}

impl Source {
    fn find(disk: &dyn Disk, dir: &Path, name: String, is_final: bool) -> Result<Self, DiskError> {
        let path = dir.join(&name);
        let len = disk.open(&path, OpenMode::Read)?.len()?;
        Ok(Self {
            path,
            name,
            len,
            is_final,
        })
    }
}

impl CopyFolder {
    fn find(disk: &dyn Disk, dir: PathBuf) -> Result<Self, DiskError> {
        let names = list_or_nothing(disk, &dir)?;
        let mut times = names.iter().filter_map(|name| name.strip_prefix(SINCE));
        let since = times.next().and_then(|time| time.parse().ok());
        let mut len = 0;
        for name in list_or_nothing(disk, &files(&dir))? {
            len += disk.open(&files(&dir).join(name), OpenMode::Read)?.len()?;
        }
        Ok(Self { dir, since, len })
    }

    /// Whether this is a whole copy of just these files, made when the same history was replaced
    /// before. That may have failed and be repeated, which must not cost the older copies.
    fn holds(&self, disk: &dyn Disk, sources: &[Source]) -> Result<bool, DiskError> {
        let dir = files(&self.dir);
        if self.since.is_none() || list_or_nothing(disk, &dir)?.len() != sources.len() {
            return Ok(false);
        }
        for source in sources {
            let copied = match disk.open(&dir.join(&source.name), OpenMode::Read) {
                Err(error) if error.is_not_found() => return Ok(false),
                copied => copied?,
            };
            let is_same = copied.len()? == source.len
                && (source.is_final
                    || have_same_bytes(&*disk.open(&source.path, OpenMode::Read)?, &*copied)?);
            if !is_same {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Deletes the copy, beginning with the file that calls it whole.
    fn clear(&self, disk: &dyn Disk) -> Result<(), DiskError> {
        for dir in [self.dir.clone(), files(&self.dir)] {
            let names = list_or_nothing(disk, &dir)?;
            for name in &names {
                disk.remove_gently(&dir.join(name))?;
            }
            if !names.is_empty() {
                disk.sync_dir(&dir)?;
            }
        }
        Ok(())
    }

    /// Copies the files into the folder, which is empty.
    fn fill(&self, disk: &dyn Disk, sources: &[Source], now: i64) -> Result<(), DiskError> {
        let dir = files(&self.dir);
        disk.create_dir(&dir)?;
        for source in sources {
            let to = dir.join(&source.name);
            if !(source.is_final && disk.link(&source.path, &to)) {
                copy(disk, &source.path, &to)?;
            }
        }
        disk.sync_dir(&dir)?;
        let whole = self.dir.join(format!("{SINCE}{now}"));
        disk.open(&whole, OpenMode::Create)?.sync()?;
        disk.sync_dir(&self.dir)
    }
}

/// The directory with the copy's files, as in every data directory.
fn files(folder: &Path) -> PathBuf {
    folder.join(VERSION)
}

/// Compares two files of the same length.
fn have_same_bytes(one: &dyn File, other: &dyn File) -> Result<bool, DiskError> {
    let mut chunks = [vec![0; CHUNK], vec![0; CHUNK]];
    let mut offset = 0;
    loop {
        let [left, right] = &mut chunks;
        let read = one.read_at(left, offset)?;
        if other.read_at(right, offset)? != read || left.get(..read) != right.get(..read) {
            return Ok(false);
        }
        if read == 0 {
            return Ok(true);
        }
        offset += read as u64;
    }
}

/// Copies a file. The zeros at the end of a log take no room in the copy.
pub(crate) fn copy(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), DiskError> {
    let (from, to) = (
        disk.open(from, OpenMode::Read)?,
        disk.open(to, OpenMode::Create)?,
    );
    let mut chunk = vec![0; CHUNK];
    let mut offset = 0;
    loop {
        let read = from.read_at(&mut chunk, offset)?;
        let bytes = chunk.get(..read).unwrap_or_default();
        if bytes.is_empty() {
            break;
        }
        if bytes.iter().any(|byte| *byte != 0) {
            to.write_at(bytes, offset)?;
        }
        offset += read as u64;
    }
    to.set_len(offset)?;
    to.sync()
}
