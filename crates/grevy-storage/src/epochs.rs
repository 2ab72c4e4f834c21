//! The two promises of a member: `acceptedEpoch` and `currentEpoch`, a decimal number each, in
//! the directory of the snapshots. Source: `QuorumPeer.loadDataBase`, `writeLongToFile`.
//!
//! A Java server reads the first line only. The second line is Grevy's: a checksum of the first,
//! and whether a [`mark`](crate::mark) is kept beside the log. It shows a rotten digit and a
//! missing mark. A file without it shows that a Java server has set the epoch since.

use crate::disk::{self, Disk, DiskError};
use crate::{departure, entered, incomplete, origin};
use grevy_proto::{Epoch, Zxid};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use crate::origin::read_origin;

/// Files longer than this hold no epoch.
const MAX_LEN: usize = 256;
pub(crate) const OURS: &str = "grevy";
/// One of the two promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EpochFile {
    /// The newest epoch in which this server has promised to follow a leader.
    Accepted,
    /// The epoch of the leader that its history comes from.
    Current,
}

impl EpochFile {
    /// The file's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Accepted => "acceptedEpoch",
            Self::Current => "currentEpoch",
        }
    }

    fn temporary(self) -> &'static str {
        match self {
            Self::Accepted => "acceptedEpoch.tmp",
            Self::Current => "currentEpoch.tmp",
        }
    }
}

/// A server's promises, in memory and on disk.
pub struct Epochs {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    accepted: Epoch,
    current: Epoch,
    /// Whether a mark is kept beside the log.
    marked: bool,
    /// Files that say that nothing was ever promised.
    initialize: Vec<PathBuf>,
    origin: Option<String>,
    departure: Option<Zxid>,
    /// Whether a file says that the history may lack something.
    is_incomplete: bool,
    /// Whether this server runs alone, and keeps that file while it could return to its ensemble unchanged.
    is_incomplete_as_member: bool,
}

/// An epoch as it is in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) epoch: Epoch,
    /// `None`: a Java server wrote it.
    pub(crate) marked: Option<bool>,
}

/// Reason why an epoch was not read or written.
#[derive(Debug, Clone)]
pub enum EpochError {
    /// The disk failed.
    Disk(DiskError),
    /// The file has no number, or another one than was written.
    Damaged {
        /// The file.
        path: PathBuf,
        /// Its content.
        content: String,
    },
    /// A promise would be taken back.
    Decrease {
        /// The promise.
        file: EpochFile,
        /// The present epoch.
        from: Epoch,
        /// The requested epoch.
        to: Epoch,
    },
}

impl fmt::Display for EpochError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(error) => error.fmt(f),
            Self::Damaged { path, content } => {
                write!(f, "{} is damaged: it holds {content:?}", path.display())
            }
            Self::Decrease { file, from, to } => write!(
                f,
                "{} cannot go back from {} to {}",
                file.name(),
                from.0,
                to.0
            ),
        }
    }
}

impl std::error::Error for EpochError {}

impl From<DiskError> for EpochError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

impl Epochs {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        accepted: Epoch,
        current: Epoch,
        marked: bool,
    ) -> Self {
        Self {
            disk,
            dir,
            accepted,
            current,
            marked,
            initialize: Vec::new(),
            origin: None,
            departure: None,
            is_incomplete: false,
            is_incomplete_as_member: false,
        }
    }

    /// Reads the origin of the history.
    pub(crate) fn read_origin(&mut self) -> Result<(), DiskError> {
        self.origin = read_origin(&*self.disk, &self.dir)?;
        self.departure = departure::read(&*self.disk, &self.dir)?;
        Ok(())
    }

    /// The last transaction that this server shared with an ensemble, before it ran alone.
    pub fn departure(&self) -> Option<Zxid> {
        self.departure
    }

    /// Makes the [`departure`](Self::departure) durable.
    pub fn set_departure(&mut self, last: Option<Zxid>) -> Result<(), EpochError> {
        if self.departure != last {
            departure::write(&*self.disk, &self.dir, last)?;
            self.departure = last;
        }
        Ok(())
    }

    /// The origin of the history, as set by [`Epochs::set_origin`].
    pub fn origin(&self) -> Option<&str> {
        self.origin.as_deref()
    }

    /// Makes durable which history this is, and which voters have to agree on it from here on. The
    /// text has one line.
    pub fn set_origin(&mut self, origin: &str) -> Result<(), EpochError> {
        if self.origin() == Some(origin) {
            return Ok(());
        }
        origin::write(&*self.disk, &self.dir, origin)?;
        self.origin = Some(origin.to_owned());
        if std::mem::take(&mut self.is_incomplete_as_member) {
            incomplete::remove(&*self.disk, &self.dir)?;
        }
        Ok(())
    }

    /// Keeps the note of an incomplete history until this server, which runs alone, gets an origin of its own.
    pub(crate) fn complete_with_next_origin(&mut self) {
        self.is_incomplete_as_member = true;
    }

    /// Sets the files that say that nothing was ever promised; the first promise removes them.
    pub(crate) fn remove_with_first_promise(&mut self, initialize: Vec<PathBuf>) {
        self.initialize = initialize;
    }

    /// Keeps the note of an incomplete history until a leader's history has taken its place.
    pub(crate) fn complete_with_next_epoch(&mut self) {
        self.is_incomplete = true;
    }

    /// Whether the history may lack something that this server had acknowledged.
    /// [`set_current`](Self::set_current) ends that: the history is then a leader's.
    pub fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    /// The newest epoch in which this server has promised to follow a leader.
    pub fn accepted(&self) -> Epoch {
        self.accepted
    }

    /// The epoch of the leader that this server's history comes from.
    pub fn current(&self) -> Epoch {
        self.current
    }

    /// Makes a new promise durable. The same epoch is written again, too.
    pub fn set_accepted(&mut self, epoch: Epoch) -> Result<(), EpochError> {
        self.check(EpochFile::Accepted, self.accepted, epoch)?;
        while let Some(file) = self.initialize.last() {
            match self.disk.remove(file) {
                Err(error) if !error.is_not_found() => return Err(error.into()),
                _ => {}
            }
            if let Some(dir) = file.parent() {
                self.disk.sync_dir(dir)?;
            }
            self.initialize.pop();
        }
        self.write(EpochFile::Accepted, epoch)?;
        self.accepted = epoch;
        Ok(())
    }

    /// Makes it durable that the history may lack something, until the next epoch is entered.
    pub fn mark_incomplete(&mut self) -> Result<(), DiskError> {
        incomplete::write(&*self.disk, &self.dir)?;
        self.is_incomplete = true;
        Ok(())
    }

    /// Like [`Epochs::mark_incomplete`], before a leader's snapshot at `zxid` gets its name.
    pub(crate) fn announce_snapshot(&mut self, zxid: Zxid) -> Result<(), DiskError> {
        incomplete::announce(&*self.disk, &self.dir, zxid)?;
        self.is_incomplete = true;
        Ok(())
    }

    /// Makes it durable that the history is now that of the leader of `epoch`.
    pub fn set_current(&mut self, epoch: Epoch) -> Result<(), EpochError> {
        self.write_current(epoch)?;
        if self.is_incomplete() {
            incomplete::remove(&*self.disk, &self.dir)?;
            self.is_incomplete = false;
        }
        Ok(())
    }

    /// Saves the promise to a leader (`accepted`) before the epoch of the history (`current`). A recovery while the server runs may have
    /// [entered](Epochs::catch_up) a later epoch than the caller knows of, which stays.
    pub fn save(&mut self, accepted: Epoch, current: Epoch) -> Result<(), EpochError> {
        let promises = accepted != self.accepted;
        if promises {
            self.set_accepted(accepted)?;
        }
        // A leader of the same epoch may have completed an incomplete history; saving the epoch again
        // records that.
        if current > self.current || (self.is_incomplete() && !promises) {
            self.set_current(current.max(self.current))?;
        }
        Ok(())
    }

    fn write_current(&mut self, epoch: Epoch) -> Result<(), EpochError> {
        self.check(EpochFile::Current, self.current, epoch)?;
        self.write(EpochFile::Current, epoch)?;
        self.current = epoch;
        Ok(())
    }

    /// Enters the epoch of the history, if the server ended before that step. A history is taken
    /// over first, and its epoch entered then; a Java server refuses to start in between
    /// (ZOOKEEPER-1653). Without the promise, the history is not complete, and nothing is done.
    /// A history that may lack something stays marked.
    pub fn catch_up(&mut self, last: Zxid) -> Result<(), EpochError> {
        let reached = last.max(Zxid::ZERO).epoch();
        match reached > self.current && reached <= self.accepted {
            true => self.write_current(reached),
            false => Ok(()),
        }
    }

    /// The paths of both files.
    pub fn paths(&self) -> [PathBuf; 2] {
        [EpochFile::Accepted, EpochFile::Current].map(|file| self.dir.join(file.name()))
    }

    /// Writes all files from memory, after somebody has deleted them.
    pub fn write_anew(&mut self) -> Result<(), EpochError> {
        if self.is_incomplete() || self.is_incomplete_as_member {
            incomplete::write(&*self.disk, &self.dir)?;
        }
        if self.departure.is_some() {
            departure::write(&*self.disk, &self.dir, self.departure)?;
        }
        if let Some(text) = &self.origin {
            origin::write(&*self.disk, &self.dir, text)?;
        }
        Ok(self.write_both()?)
    }

    /// Writes both files from memory, the accepted epoch first, so that it is never the smaller
    /// one.
    pub(crate) fn write_both(&self) -> Result<(), DiskError> {
        self.write(EpochFile::Accepted, self.accepted)?;
        self.write(EpochFile::Current, self.current)
    }

    /// Sets whether the files say that a mark is kept.
    pub(crate) fn set_marked(&mut self, marked: bool) {
        self.marked = marked;
    }

    fn check(&self, file: EpochFile, from: Epoch, to: Epoch) -> Result<(), EpochError> {
        match to < from {
            true => Err(EpochError::Decrease { file, from, to }),
            false => Ok(()),
        }
    }

    fn write(&self, file: EpochFile, epoch: Epoch) -> Result<(), DiskError> {
        if file == EpochFile::Current {
            entered::write(&*self.disk, &self.dir, epoch)?;
        }
        let content = encode(file, epoch, self.marked);
        disk::replace_file(
            &*self.disk,
            &self.dir,
            file.name(),
            file.temporary(),
            content.as_bytes(),
        )
    }
}

/// Reads an epoch; `None` if there is no such file.
pub(crate) fn read(
    disk: &dyn Disk,
    dir: &Path,
    file: EpochFile,
) -> Result<Option<Stored>, EpochError> {
    read_from(disk, &dir.join(file.name()), file)
}

/// Whether `dir` has a sound `currentEpoch` that Grevy has written.
pub fn is_by_grevy(disk: &dyn Disk, dir: &Path) -> bool {
    matches!(read(disk, dir, EpochFile::Current), Ok(Some(stored)) if stored.marked.is_some())
}

/// Reads the epoch that was about to become the current one when the server stopped.
pub(crate) fn read_unfinished(disk: &dyn Disk, dir: &Path) -> Result<Option<Stored>, DiskError> {
    let file = EpochFile::Current;
    match read_from(disk, &dir.join(file.temporary()), file) {
        Ok(stored) => Ok(stored),
        Err(EpochError::Disk(error)) => Err(error),
        // The file is not whole, so it never counted.
        Err(_) => Ok(None),
    }
}

fn read_from(disk: &dyn Disk, path: &Path, file: EpochFile) -> Result<Option<Stored>, EpochError> {
    let Some(content) = disk::read_small(disk, path, MAX_LEN)? else {
        return Ok(None);
    };
    let content = String::from_utf8_lossy(&content);
    match decode(file, &content) {
        Some(stored) => Ok(Some(stored)),
        None => Err(EpochError::Damaged {
            path: path.into(),
            content: content.into_owned(),
        }),
    }
}

fn encode(file: EpochFile, epoch: Epoch, marked: bool) -> String {
    format!("{}\n{}\n", epoch.0, second_line(file, epoch, marked))
}

fn second_line(file: EpochFile, epoch: Epoch, marked: bool) -> String {
    let marked = match marked {
        true => "marked",
        false => "unmarked",
    };
    let covered = format!("{} {} {marked}", file.name(), epoch.0);
    format!(
        "{OURS} {marked} {:08x}",
        crc32fast::hash(covered.as_bytes())
    )
}

fn decode(file: EpochFile, content: &str) -> Option<Stored> {
    let mut lines = content.lines();
    let epoch = match lines.next()?.parse::<i64>().ok()? {
        // A Java server writes this if it starts with nothing and may not create a database.
        -1 => Epoch(0),
        epoch => Epoch(u32::try_from(epoch).ok()?),
    };
    let rest: Vec<&str> = lines.collect();
    let marked = match rest[..] {
        [] => None,
        [line] if line == second_line(file, epoch, true) => Some(true),
        [line] if line == second_line(file, epoch, false) => Some(false),
        _ => return None,
    };
    Some(Stored { epoch, marked })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::MemDisk;

    const DIR: &str = "/data";

    fn scene() -> (MemDisk, Epochs) {
        let disk = MemDisk::new();
        disk.create_dir(Path::new(DIR)).unwrap();
        let epochs = Epochs::new(disk.shared(), DIR.into(), Epoch(4), Epoch(3), true);
        epochs.write_both().unwrap();
        (disk, epochs)
    }

    fn stored(disk: &MemDisk, file: EpochFile) -> Option<Stored> {
        read(disk, Path::new(DIR), file).ok()?
    }

    #[test]
    fn a_promise_is_saved_although_a_recovery_has_entered_a_later_epoch_than_the_caller_knows() {
        let (_, mut epochs) = scene();
        epochs.catch_up(Zxid::new(Epoch(4), 1)).unwrap();
        epochs.save(Epoch(5), Epoch(3)).unwrap();
        assert_eq!((epochs.accepted(), epochs.current()), (Epoch(5), Epoch(4)));
        assert!(epochs.save(Epoch(4), Epoch(4)).is_err());
    }

    #[test]
    fn a_java_server_finds_its_number_in_the_first_line() {
        let (disk, _) = scene();
        let content = disk.content("/data/acceptedEpoch").unwrap();
        assert_eq!(content.split(|&byte| byte == b'\n').next(), Some(&b"4"[..]));
    }

    #[test]
    fn files_of_a_java_server_are_read() {
        for (content, expected) in [
            ("5", Some(5)),
            ("5\n", Some(5)),
            ("0", Some(0)),
            ("-1", Some(0)),
            ("4294967295", Some(u32::MAX)),
            ("4294967296", None),
            ("", None),
            ("\n5", None),
            (" 5", None),
            ("5x", None),
            ("-2", None),
            ("5\n6", None),
        ] {
            let (disk, _) = scene();
            disk.put("/data/currentEpoch", content.as_bytes());
            let expected = expected.map(|epoch| Stored {
                epoch: Epoch(epoch),
                marked: None,
            });
            assert_eq!(stored(&disk, EpochFile::Current), expected, "{content:?}");
        }
    }

    #[test]
    fn after_an_orderly_end_a_java_server_can_start() {
        for (last, expected) in [(3, 3), (4, 4), (5, 3), (2, 3)] {
            let (disk, mut epochs) = scene();
            epochs.catch_up(Zxid::new(Epoch(last), 1)).unwrap();
            let found = stored(&disk, EpochFile::Current).unwrap().epoch;
            assert_eq!(found, Epoch(expected), "{last}");
        }
    }

    #[test]
    fn an_orderly_end_leaves_a_history_incomplete() {
        let (_disk, mut epochs) = scene();
        epochs.mark_incomplete().unwrap();
        epochs.catch_up(Zxid::new(Epoch(4), 1)).unwrap();
        assert_eq!((epochs.current(), epochs.is_incomplete()), (Epoch(4), true));
    }

    #[test]
    fn promises_only_grow_and_survive_every_crash() {
        let ops = {
            let (disk, mut epochs) = scene();
            let before = disk.ops();
            epochs.set_accepted(Epoch(7)).unwrap();
            assert!(epochs.set_accepted(Epoch(6)).is_err());
            disk.ops() - before
        };
        for op in 0..=ops {
            for seed in 0..20 {
                let (disk, mut epochs) = scene();
                disk.crash_at(disk.ops() + op);
                let done = epochs.set_accepted(Epoch(7)).is_ok();
                disk.crash(seed);
                let found = stored(&disk, EpochFile::Accepted).unwrap().epoch;
                let allowed = match done {
                    true => &[Epoch(7)][..],
                    false => &[Epoch(4), Epoch(7)],
                };
                assert!(allowed.contains(&found), "{op} {seed}: {found:?}");
            }
        }
    }

    #[test]
    fn a_damaged_origin_is_none() {
        let (disk, mut epochs) = scene();
        epochs.set_origin("77 1:2:3/2").unwrap();
        let reads = |disk: &MemDisk| {
            let mut epochs = Epochs::new(disk.shared(), DIR.into(), Epoch(4), Epoch(3), true);
            epochs.read_origin().unwrap();
            epochs.origin().map(str::to_owned)
        };
        assert_eq!(reads(&disk).as_deref(), Some("77 1:2:3/2"));
        let path = Path::new(DIR).join(origin::ORIGIN);
        for bit in 0..disk.content(&path).unwrap().len() * 8 {
            let rotten = disk.fork();
            rotten.flip_bit(&path, bit);
            assert_eq!(reads(&rotten), None, "bit {bit}");
        }
        disk.lose(&path);
        assert_eq!(reads(&disk), None);
    }

    #[test]
    fn every_flipped_bit_is_seen() {
        let (disk, _) = scene();
        let len = disk.content("/data/currentEpoch").unwrap().len();
        for bit in 0..len * 8 {
            let rotten = disk.fork();
            rotten.flip_bit("/data/currentEpoch", bit);
            let found = stored(&rotten, EpochFile::Current);
            let harmless = Stored {
                epoch: Epoch(3),
                marked: Some(true),
            };
            assert!(found.is_none_or(|found| found == harmless), "bit {bit}");
        }
    }
}
