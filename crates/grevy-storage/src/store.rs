//! The directories of one server, opened.

mod reading;
mod replace;

pub use replace::Replaced;

use crate::disk::{DirWatch, Disk, DiskError, DiskOp, OpenMode};
use crate::epochs::Epochs;
use crate::held::Held;
use crate::log::{self, Bookmarks, Log, LogOptions, Resume};
use crate::names;
use crate::purge::{self, Order, Purged, ReadBack, Spared};
use crate::readers::Readers;
use crate::recovery::{self, Note, Recover, Recovered, Recovery, RecoveryError, Rejected};
use crate::snapshot::{self, BodyParser, Compression, Fed, Growth, SnapshotError, SnapshotWriter};
use crate::{apart, incomplete, inherited, waived};
use grevy_proto::ServerId;
use grevy_proto::{Epoch, Zxid};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Name of the directories below the configured ones that hold all of ZooKeeper's files.
pub(crate) const VERSION: &str = "version-2";
/// The marker that lets an empty server begin, written by `zkServer-initialize`.
const INITIALIZE: &str = "initialize";

/// The configured directories.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dirs {
    /// `dataDir`: snapshots and epochs, in its `version-2`.
    pub data: PathBuf,
    /// `dataLogDir`: the log, in its `version-2`. May be the same.
    pub log: PathBuf,
}

impl Dirs {
    /// Everything below one directory.
    pub fn both(dir: impl Into<PathBuf>) -> Self {
        let data = dir.into();
        Self {
            log: data.clone(),
            data,
        }
    }

    /// The directory of snapshots and epoch files.
    pub fn snapshots(&self) -> PathBuf {
        self.data.join(VERSION)
    }

    /// The directory of logs.
    pub fn logs(&self) -> PathBuf {
        self.log.join(VERSION)
    }
}

/// Settings for opening the directories. The names in quotes are ZooKeeper's.
#[derive(Debug, Clone)]
pub struct OpenOptions {
    /// Settings for writing the log.
    pub log: LogOptions,
    /// Create missing directories (`zookeeper.datadir.autocreate`).
    pub create_dirs: bool,
    /// Let a server without any data begin at zxid 0 (`zookeeper.db.autocreate`). Otherwise it
    /// may only with an `initialize` file, and comes up as
    /// [`Start::Unknown`](recovery::Start::Unknown) without.
    pub create_db: bool,
    /// Replay a log onto an empty tree (`zookeeper.snapshot.trust.empty`).
    pub trust_empty: bool,
    /// Cut a log at its first damaged record, even if there are intact records after it. For
    /// operators who know that the machine had lost power, or have no other copy.
    pub cut_unmarked_tail: bool,
    /// The server is a member of an ensemble. If its history reaches into an epoch that it never
    /// promised, a leader was replacing that history. Then the member must not vote as if it had
    /// everything that it acknowledged before. For a server that runs alone, such a history is an
    /// error.
    pub member: bool,
    /// Assume that nothing is missing, whatever the mark beside the log says, and let a member vote
    /// with that. For operators who know that the log is complete, or have no other copy.
    pub accept_lost_mark: bool,
    /// Rename files rather than delete them when a leader replaces this server's history, also those
    /// that this server wrote. Other people's files are never deleted then.
    pub keep_all: bool,
    /// The server's id. It becomes the history's only voter if a Java server has run alone on a member's files.
    pub server: Option<ServerId>,
}

impl Default for OpenOptions {
    fn default() -> Self {
        Self {
            log: LogOptions::default(),
            create_dirs: true,
            create_db: true,
            trust_empty: false,
            cut_unmarked_tail: false,
            member: false,
            accept_lost_mark: false,
            keep_all: false,
            server: None,
        }
    }
}

/// A server's directories, held by this process. Clones share them.
#[derive(Clone)]
pub struct Store {
    disk: Arc<dyn Disk>,
    dirs: Dirs,
    options: OpenOptions,
    readers: Readers,
    bookmarks: Bookmarks,
    witnesses: Arc<Mutex<log::Witnesses>>,
    read_back: Arc<Mutex<ReadBack>>,
    /// Number of purges that somebody waits for.
    urgent_purges: Arc<AtomicUsize>,
    held: Arc<Mutex<Vec<Held>>>,
    /// The snapshot of this server's own that was begun last.
    begun: Arc<Mutex<Option<Begun>>>,
    /// See [`Store::has_skipped`].
    has_skipped: bool,
}

/// A snapshot that may still be under way.
struct Begun {
    zxid: Zxid,
    /// Its name until it is durable.
    path: PathBuf,
    growth: Arc<Growth>,
}

/// Result of [`Store::open`]; each part may go to a thread of its own.
pub struct Opened {
    /// The directories.
    pub store: Store,
    /// The log, ready for the next transaction.
    pub log: Log,
    /// The promises.
    pub epochs: Epochs,
    /// The result of the recovery.
    pub recovered: Recovered,
}

impl Store {
    /// Takes the directories for this process and brings the history back; `visitor` builds the
    /// state.
    pub fn open(
        disk: Arc<dyn Disk>,
        dirs: Dirs,
        options: OpenOptions,
        visitor: &mut dyn Recover,
    ) -> Result<Opened, RecoveryError> {
        let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
        if options.create_dirs {
            disk.create_dir(&snapshots)?;
            disk.create_dir(&logs)?;
        }
        let mut held = vec![Held::take(&*disk, snapshots.clone())?];
        if logs != snapshots {
            held.push(Held::take(&*disk, logs)?);
        }
        let urgent_purges = Arc::default();
        let mut store = Self {
            disk,
            dirs,
            options,
            readers: Readers::default(),
            bookmarks: Bookmarks::default(),
            witnesses: Arc::default(),
            read_back: Arc::new(Mutex::new(ReadBack::new(Arc::clone(&urgent_purges)))),
            urgent_purges,
            held: Arc::new(Mutex::new(held)),
            begun: Arc::default(),
            has_skipped: false,
        };
        let (log, epochs, mut recovered) = store.recover(visitor)?;
        let skips = |note: &Note| matches!(note, Note::Skipped { .. });
        store.has_skipped = recovered.notes.iter().any(skips);
        if let recovery::Start::History {
            snapshot: Some((path, _, info)),
            ..
        } = &recovered.start
        {
            store.read_back().loaded(path, info.last_zxid);
        }
        recovered.notes.extend(store.missing_safeguards()?);
        Ok(Opened {
            store,
            log,
            epochs,
            recovered,
        })
    }

    /// Whether the start has passed over a missing log between the snapshot and later logs.
    pub fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    /// Returns notes on safeguards that the file systems lack.
    fn missing_safeguards(&self) -> Result<Vec<Note>, DiskError> {
        let mut notes = Vec::new();
        for held in self.held().iter() {
            let dir = held.dir.clone();
            if !held.lock.is_held() {
                notes.push(Note::WithoutLock { dir: dir.clone() });
            }
            if !self.disk.syncs_dir(&dir)? {
                notes.push(Note::WithoutDirSync { dir });
            }
        }
        Ok(notes)
    }

    fn held(&self) -> MutexGuard<'_, Vec<Held>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the directories of this server's files, each with a function that tells what has become
    /// of it.
    pub fn watches(&self) -> Vec<(PathBuf, DirWatch)> {
        let held = self.held();
        let watches = held
            .iter()
            .map(|held| (held.dir.clone(), held.watch.clone()));
        watches.collect()
    }

    /// Creates directories again that somebody has deleted, and holds them like the old ones.
    pub fn restore_dirs(&self) -> Result<(), DiskError> {
        let mut held = self.held();
        held.iter_mut().try_for_each(|it| it.restore(&*self.disk))
    }

    /// Recovers the history once more, after a truncation or because the state in memory may be
    /// wrong. The log and the epochs opened before must have been dropped.
    pub fn recover(
        &self,
        visitor: &mut dyn Recover,
    ) -> Result<(Log, Epochs, Recovered), RecoveryError> {
        let initialize = initialize_files(&*self.disk, &self.dirs)?;
        let dir = self.dirs.snapshots();
        let mut options = self.options.clone();
        let used = waived::switch_off_used(&*self.disk, &dir, &mut options)?;
        let recovery = Recovery {
            disk: &self.disk,
            snapshots: &dir,
            logs: &self.dirs.logs(),
            initialize: !initialize.is_empty(),
            options: &options,
        };
        let recovered = recovery::recover(&recovery, visitor);
        let (mut log, mut epochs, mut recovered) =
            recovered.map_err(|error| error.despite(&used, waived::path(&dir)))?;
        log.bookmarks = self.bookmarks.clone();
        self.look_for_witnesses()?;
        recovered.notes.extend(Note::of_used(&used));
        waived::note(&*self.disk, &dir, self.options.clone())?;
        // A first promise removes the files, so these are newer than all promises.
        let is_blank = recovered.start.zxid() == Zxid::ZERO && epochs.current() == Epoch(0);
        recovered.is_new = is_blank && !initialize.is_empty();
        if recovered.is_new {
            epochs.remove_with_first_promise(initialize);
        } else if let recovery::Start::History { .. } = recovered.start {
            self.remove_initialize_files()?;
        }
        Ok((log, epochs, recovered))
    }

    /// Makes the snapshot at `last` the end of the history, after the log was deleted. Nothing may write
    /// the log. A member may have acknowledged more.
    pub fn go_on_without_log(&self, last: Zxid) -> Result<(), DiskError> {
        if self.options.member {
            incomplete::write(&*self.disk, &self.dirs.snapshots())?;
        }
        let resume = Resume {
            file: None,
            last,
            ends: Vec::new(),
        };
        let options = self.options.log.clone();
        Log::resume(self.disk.clone(), self.dirs.logs(), options, resume).map(drop)
    }

    /// Begins a snapshot of the state at exactly `zxid`. Roll the log before taking one, so that
    /// older files can be purged.
    pub fn snapshot(
        &self,
        zxid: Zxid,
        compression: Compression,
    ) -> Result<SnapshotWriter, DiskError> {
        let dir = self.dirs.snapshots();
        // The lock keeps readers from taking the new file for an earlier one of the same zxid.
        let mut begun = self.begun();
        let writer = SnapshotWriter::begin(self.disk.clone(), &dir, zxid, compression)?;
        let (path, growth) = writer.growing();
        *begun = Some(Begun { zxid, path, growth });
        Ok(writer)
    }

    /// Begins a snapshot that comes from the leader (SNAP). `number` must differ between all that
    /// are under way.
    pub fn receive_snapshot(
        &self,
        zxid: Zxid,
        compression: Compression,
        number: u32,
    ) -> Result<SnapshotWriter, DiskError> {
        let dir = self.dirs.snapshots();
        SnapshotWriter::begin_received(self.disk.clone(), &dir, zxid, compression, number)
    }

    /// Hands the body of the snapshot at `zxid` to `sink`, chunk by chunk, for a learner. No part
    /// of it may be longer than `max_item` bytes. The result is good only if this succeeds.
    pub fn read_snapshot(
        &self,
        zxid: Zxid,
        max_item: usize,
        sink: &mut dyn FnMut(&[u8]) -> Result<(), Rejected>,
    ) -> Result<(), SnapshotError> {
        let _reading = self.readers.begin(zxid);
        self.read_finished(zxid, max_item, sink)
    }

    /// Reads a snapshot that has its final name.
    fn read_finished(
        &self,
        zxid: Zxid,
        max_item: usize,
        sink: &mut dyn FnMut(&[u8]) -> Result<(), Rejected>,
    ) -> Result<(), SnapshotError> {
        let dir = self.dirs.snapshots();
        let names = self.disk.list(&dir).map_err(SnapshotError::Disk)?;
        let found = snapshot::candidates(&names)
            .into_iter()
            .find(|candidate| candidate.named && candidate.zxid == zxid);
        let Some(found) = found else {
            let cause = io::ErrorKind::NotFound.into();
            let path = dir.join(names::snapshot(zxid, Compression::None));
            let missing = DiskError::new(DiskOp::Open, &path, cause);
            return Err(SnapshotError::Disk(missing));
        };
        let path = dir.join(&found.name);
        let sink = &mut only_the_body(max_item, sink);
        snapshot::read(&*self.disk, &path, found.compression, sink).map(drop)
    }

    /// Like [`read_snapshot`](Self::read_snapshot), but another thread may still be writing the
    /// snapshot. Waits for that thread whenever it is behind, and fails if it gives up.
    ///
    /// Purges go on once the file is open, because a frozen learner may block `sink` for hours. An open file keeps its content.
    pub fn follow_snapshot(
        &self,
        zxid: Zxid,
        max_item: usize,
        sink: &mut dyn FnMut(&[u8]) -> Result<(), Rejected>,
    ) -> Result<(), SnapshotError> {
        let mut opening = Some(self.readers.begin(zxid));
        let sink = &mut |chunk: &[u8]| {
            drop(opening.take());
            sink(chunk)
        };
        let begun = self.begun();
        let growing = begun.as_ref().filter(|begun| begun.zxid == zxid);
        let growing = growing.filter(|begun| !begun.growth.is_given_up());
        let opened = growing.map(|Begun { path, growth, .. }| {
            let file = self.disk.open(path, OpenMode::Read)?;
            Ok::<_, DiskError>((file, path.clone(), growth.clone()))
        });
        drop(begun);
        match opened {
            Some(Ok((file, path, growth))) => {
                growth.read(&*file, &path, &mut only_the_body(max_item, sink))
            }
            Some(Err(error)) if !error.is_not_found() => Err(SnapshotError::Disk(error)),
            // The snapshot has its final name by now, or is gone.
            _ => self.read_finished(zxid, max_item, sink),
        }
    }

    fn begun(&self) -> MutexGuard<'_, Option<Begun>> {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the `initialize` files, so that the server cannot begin a second time. Must be
    /// called once the first snapshot of an empty server is in place. A member keeps them until it
    /// promises something.
    pub fn created(&self) -> Result<(), DiskError> {
        match self.options.member {
            true => Ok(()),
            false => self.remove_initialize_files(),
        }
    }

    fn remove_initialize_files(&self) -> Result<(), DiskError> {
        for file in initialize_files(&*self.disk, &self.dirs)? {
            self.disk.remove(&file)?;
            if let Some(dir) = file.parent() {
                self.disk.sync_dir(dir)?;
            }
        }
        Ok(())
    }

    /// Removes all snapshots except the newest `keep` whole ones (at least 3), and the logs that
    /// none of these needs.
    pub fn purge(&self, keep: usize) -> Result<Purged, DiskError> {
        self.purge_by(Order::all_but(keep))
    }

    /// Removes the files that `order` allows and nobody reads. Removes nothing before a snapshot of
    /// this server's own has been read back and found whole. Each snapshot is read back once.
    pub fn purge_by(&self, order: Order) -> Result<Purged, DiskError> {
        self.purge_sparing(order, usize::MAX)
    }

    /// Like [`purge_by`](Self::purge_by), but [`Order::until`] spares only the newest `most` of the
    /// superseded snapshots. It still spares all logs.
    pub fn purge_sparing(&self, mut order: Order, most: usize) -> Result<Purged, DiskError> {
        let read_from = self.readers.lowest();
        let spared = Spared { most, read_from };
        order.until = read_from.map_or(order.until, |from| from.min(order.until));
        // A patient purge that is under way hurries then.
        let urgent = usize::from(!order.is_patient);
        self.urgent_purges.fetch_add(urgent, Ordering::Relaxed);
        if !order.is_patient {
            self.disk.free_removed();
        }
        let purged = purge::purge_own(
            &*self.disk,
            &self.dirs,
            order,
            spared,
            &mut self.read_back(),
            &|path| self.note_purged(path),
        );
        self.urgent_purges.fetch_sub(urgent, Ordering::Relaxed);
        purged
    }

    /// Hurries a purge that is under way, and keeps others from starting until the guard is dropped.
    fn exclude_purges(&self) -> MutexGuard<'_, ReadBack> {
        self.urgent_purges.fetch_add(1, Ordering::Relaxed);
        let guard = self.read_back();
        self.urgent_purges.fetch_sub(1, Ordering::Relaxed);
        guard
    }

    fn read_back(&self) -> MutexGuard<'_, ReadBack> {
        self.read_back
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the snapshots and logs that another server left here before Grevy took the directory
    /// over.
    pub fn inherited(&self) -> Result<Vec<PathBuf>, DiskError> {
        let (snapshots, logs) = (self.dirs.snapshots(), self.dirs.logs());
        let Some(last) = inherited::read(&*self.disk, &snapshots)? else {
            return Ok(Vec::new());
        };
        let in_snapshots = snapshot::candidates(&self.disk.list(&snapshots)?);
        let in_snapshots = in_snapshots.iter().filter(|found| found.zxid <= last);
        let in_logs = names::logs(&self.disk.list(&logs)?);
        let in_logs = in_logs.into_iter().filter(|file| *file <= last);
        Ok(in_snapshots
            .map(|found| snapshots.join(&found.name))
            .chain(in_logs.map(|file| logs.join(names::log(file))))
            .collect())
    }

    /// Deletes files among [`Self::set_apart`] that have nothing that another of them lacks. Returns their
    /// number.
    pub fn merge_apart(&self) -> Result<usize, DiskError> {
        let mut merged = 0;
        for dir in self.data_dirs() {
            merged += apart::merge(&*self.disk, &dir)?;
        }
        Ok(merged)
    }

    fn data_dirs(&self) -> Vec<PathBuf> {
        let mut dirs = vec![self.dirs.snapshots(), self.dirs.logs()];
        dirs.dedup();
        dirs
    }

    /// Returns the files that were renamed because they no longer belong to this server's history.
    /// Nothing reads them, and [`Self::merge_apart`] leaves one copy of each.
    pub fn set_apart(&self) -> Result<Vec<PathBuf>, DiskError> {
        let mut found = Vec::new();
        for dir in self.data_dirs() {
            let names = self.disk.list(&dir)?.into_iter();
            let names = names.filter(|name| apart::is_apart(name));
            found.extend(names.map(|name| dir.join(name)));
        }
        Ok(found)
    }

    /// The disk.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// The directories.
    pub fn dirs(&self) -> &Dirs {
        &self.dirs
    }
}

/// Restores the history like [`Store::open`], for tools. It changes nothing on disk and takes no
/// lock, so a server may be using the directories. [`Recovered::notes`] name the changes that
/// opening would make.
pub fn examine(
    disk: Arc<dyn Disk>,
    dirs: &Dirs,
    options: &OpenOptions,
    visitor: &mut dyn Recover,
) -> Result<Recovered, RecoveryError> {
    let dir = dirs.snapshots();
    let mut options = options.clone();
    let used = waived::switch_off_used(&*disk, &dir, &mut options)?;
    let recovery = Recovery {
        disk: &disk,
        snapshots: &dir,
        logs: &dirs.logs(),
        initialize: !initialize_files(&*disk, dirs)?.is_empty(),
        options: &options,
    };
    let recovered = recovery::examine(&recovery, visitor);
    let mut recovered = recovered.map_err(|error| error.despite(&used, waived::path(&dir)))?;
    recovered.notes.extend(Note::of_used(&used));
    Ok(recovered)
}

/// Returns the existing `initialize` files. ZooKeeper looks in `dataLogDir`, and its script writes
/// to `dataDir`.
fn initialize_files(disk: &dyn Disk, dirs: &Dirs) -> Result<Vec<PathBuf>, DiskError> {
    let mut found = Vec::new();
    for dir in [&dirs.data, &dirs.log] {
        let there = list_or_nothing(disk, dir)?
            .iter()
            .any(|name| name == INITIALIZE);
        let path = dir.join(INITIALIZE);
        if there && !found.contains(&path) {
            found.push(path);
        }
    }
    Ok(found)
}

pub(crate) fn list_or_nothing(disk: &dyn Disk, dir: &Path) -> Result<Vec<String>, DiskError> {
    match disk.list(dir) {
        Err(error) if error.is_not_found() => Ok(Vec::new()),
        other => other,
    }
}

/// Finds the end of a snapshot's body, and hands everything before it to `sink`.
fn only_the_body(
    max_item: usize,
    sink: &mut dyn FnMut(&[u8]) -> Result<(), Rejected>,
) -> impl FnMut(&[u8]) -> Result<Fed, Rejected> {
    let mut parser = BodyParser::new(max_item);
    move |chunk| {
        let fed = parser.feed(chunk, &mut |_| Ok(()))?;
        sink(match fed {
            Fed::More => chunk,
            Fed::Done(used) => chunk.get(..used).unwrap_or(chunk),
        })?;
        Ok(fed)
    }
}
