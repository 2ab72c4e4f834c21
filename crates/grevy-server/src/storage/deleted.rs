//! Notices that somebody has deleted files that the server needs, and has them written anew.
//!
//! People make room by hand, and clean-up jobs delete what has not changed for a week: on a quiet
//! server, that is the newest snapshot and log. Everything is still in memory then, but the next start
//! would find nothing of it.
//!
//! Lost data is not written into a directory that has taken the place of the server's own. Somebody may have
//! put a backup there.

mod orders;
mod scout;

pub use orders::RETRY;

use super::recovery::{self, Files};
use super::shared::Shared;
use super::snapshot_board::Written;
use grevy_proto::Zxid;
use grevy_storage::disk::Place;
use grevy_storage::mark::MARK_FILE;
use grevy_storage::{DiskError, Store, names};
use orders::Orders;
use scout::{Scout, is_missing};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};

/// Interval between two looks. One takes some microseconds.
pub const INTERVAL: Duration = Duration::from_secs(1);
const ANEW: &str = "writing all data anew from memory. To delete old files, use grevy purge; to empty this \
                    server, stop it first";

/// The files that the next start needs.
#[derive(Debug, Default)]
pub struct Needed {
    /// The log that is being written, by the zxid in its name.
    log: Option<Zxid>,
    /// The logs before that one, each with its last transaction.
    older: Vec<(Zxid, PathBuf)>,
    /// Whether there is a mark beside the logs.
    has_mark: bool,
    /// The last transaction that only a new snapshot can bring back.
    snapshot: Option<Zxid>,
    /// Whether a rewrite of the history has begun and not succeeded. The server itself may have deleted its snapshot then.
    is_rewriting: bool,
}

impl Needed {
    /// Whether a log is being written.
    pub fn has_open_log(&self) -> bool {
        self.log.is_some()
    }

    /// Whether some data is only in memory, because files were deleted.
    pub(super) fn lacks_data(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Returns a missing file that no snapshot of the state at `applied` makes up for.
    fn lost_end(&self, store: &Store, applied: Zxid) -> Option<PathBuf> {
        let (disk, dir) = (&**store.disk(), store.dirs().logs());
        if let Some(open) = self.log {
            return Some(dir.join(names::log(open))).filter(|path| is_missing(disk, path));
        }
        if self.is_rewriting {
            return None;
        }
        let unapplied = self.older.iter().filter(|(last, _)| *last > applied);
        // A directory of logs without any file looks like a volume that is not mounted.
        let has_no_log = names::logs(&disk.list(&dir).unwrap_or_default()).is_empty();
        let mark = (self.has_mark && has_no_log).then(|| dir.join(MARK_FILE));
        let mut ends = unapplied.map(|(_, path)| path.clone()).chain(mark);
        ends.find(|path| is_missing(disk, path))
    }

    /// Notes that the files do not lead to `last`. The server then writes its state before it ends, if that is still in memory.
    pub(super) fn note_gap(&mut self, last: Zxid) {
        self.snapshot = Some(last);
    }
}

/// Looks for missing files while the log's thread runs.
#[derive(Default)]
pub struct Lookout {
    scout: Scout,
    /// The log that [`Needed`] names; `None` until the next note.
    noted: Option<Option<Zxid>>,
    looked: Option<Instant>,
    orders: Orders,
    /// Whether the last attempt to write the log and the epochs anew failed.
    is_failing: bool,
    /// Whether other directories have taken the place of the server's.
    is_elsewhere: bool,
}

impl Lookout {
    /// Notes which log is being written.
    pub fn note(&mut self, shared: &Shared, files: &Files) {
        let newest = files.log.newest();
        if self.noted.replace(newest) != Some(newest) {
            let mut needed = shared.needed.lock();
            (needed.log, needed.is_rewriting) = (newest, false);
            needed.has_mark = files.log.has_mark();
            needed.older = files.log.complete().collect();
        }
    }

    /// Forgets the log that is being written and the newest snapshot, because the server itself may delete both next.
    pub fn forget_log(&mut self, shared: &Shared) {
        self.noted = None;
        let mut needed = shared.needed.lock();
        (needed.log, needed.is_rewriting) = (None, true);
    }

    /// Notes the last log, and writes missing epoch files and a deleted log anew, before the log's thread
    /// ends.
    pub fn end(&mut self, shared: &Shared, files: &mut Files) {
        self.note(shared, files);
        let disk = &**shared.store.disk();
        let mut older = older_logs(shared, files).into_iter();
        let is_log_lost = files.log.is_deleted() || older.any(|path| is_missing(disk, &path));
        let mut paths = files.epochs.paths().into_iter();
        let is_harmed = is_log_lost || paths.any(|path| is_missing(disk, &path));
        if !is_harmed || elsewhere(&shared.store).is_some() {
            return;
        }
        if is_log_lost {
            shared.needed.lock().snapshot = Some(files.log.last_zxid());
        }
        if let Err(why) = write_anew(shared, files, is_log_lost) {
            error!("cannot write deleted files anew: {why}");
        }
    }

    /// Looks for the newest snapshot, the logs behind it and the epochs. Writes what is missing, or orders a
    /// snapshot.
    pub fn look(&mut self, shared: &Shared, files: &mut Files) {
        if self.looked.is_some_and(|at| at.elapsed() < INTERVAL) {
            return;
        }
        self.looked = Some(Instant::now());
        let newest = shared.snapshots.outcome().newest;
        let epochs = files.epochs.paths();
        let snapshot = newest.iter().map(|newest| newest.path.clone());
        let data: Vec<_> = snapshot.chain(older_logs(shared, files)).collect();
        let paths = data.iter().chain(&epochs).cloned().collect();
        let Some(seen) = self.scout.ask(&shared.store, paths) else {
            return;
        };
        let is_log_lost = files.log.is_deleted();
        let is_harmed = seen.place != Place::Here || !seen.missing.is_empty() || is_log_lost;
        self.is_elsewhere &= is_harmed;
        if is_harmed && !self.may_write(&shared.store) {
            return;
        }
        let mut needed = shared.needed.lock();
        let last = files.log.last_zxid();
        let lost = |path: &PathBuf| seen.missing.contains(path);
        let lost_epochs = epochs.iter().find(|path| lost(path));
        if is_log_lost || lost_epochs.is_some() || seen.place == Place::Deleted {
            if is_log_lost {
                needed.snapshot = Some(last);
            }
            self.write_anew(shared, files, is_log_lost, lost_epochs);
        }
        let lost_data = data.iter().find(|path| lost(path));
        if let (Some(lost), None) = (lost_data, needed.snapshot) {
            warn!("{} was deleted; {ANEW}", lost.display());
            needed.snapshot = Some(last);
        }
        // A leader may have had the end of the log removed.
        let Some(wanted) = needed.snapshot.map(|wanted| wanted.min(last)) else {
            return;
        };
        let is_written = lost_data.is_none() && newest.is_some_and(|newest| newest.zxid >= wanted);
        if is_written && !self.scout.is_outdated() {
            info!("all data is on the disk again");
            needed.snapshot = None;
            self.orders.done(Instant::now());
        }
        let lacks_files = needed.lacks_data();
        drop(needed);
        shared.node.set_lacks_files(lacks_files);
        if !is_written && self.orders.are_due(Instant::now()) {
            shared.node.files_lost();
        }
    }

    /// Writes the epochs and begins another log. Logs the first of several failures.
    fn write_anew(
        &mut self,
        shared: &Shared,
        files: &mut Files,
        is_log_lost: bool,
        lost_epochs: Option<&PathBuf>,
    ) {
        if !self.is_failing {
            let dir = files.log.dir().display();
            match lost_epochs {
                _ if is_log_lost => {
                    warn!("files of the transaction log in {dir} were deleted; {ANEW}");
                }
                Some(path) => warn!("{} was deleted; writing it anew", path.display()),
                None => warn!("a directory was deleted; creating it again"),
            }
        }
        // The snapshot may have gone with these files, after the last look.
        self.scout.forget();
        let written = write_anew(shared, files, is_log_lost);
        if let (Err(why), false) = (&written, self.is_failing) {
            error!("cannot write deleted files anew: {why}; trying again");
        }
        self.is_failing = written.is_err();
    }

    /// Whether the directories are still the server's. Logs once if they are not.
    fn may_write(&mut self, store: &Store) -> bool {
        let elsewhere = elsewhere(store);
        if let (Some(dir), false) = (&elsewhere, self.is_elsewhere) {
            warn_of(dir);
        }
        self.is_elsewhere = elsewhere.is_some();
        !self.is_elsewhere
    }
}

/// Returns the complete logs that the next start needs, because no snapshot has their transactions yet.
fn older_logs(shared: &Shared, files: &Files) -> Vec<PathBuf> {
    let newest = shared.snapshots.outcome().newest;
    let covered = newest.map_or(Zxid::ZERO, |newest| newest.zxid);
    files.log.complete_behind(covered)
}

/// Writes the epochs first: they are written again if the log cannot be begun.
fn write_anew(shared: &Shared, files: &mut Files, is_log_lost: bool) -> Result<(), Box<dyn Error>> {
    shared.store.restore_dirs()?;
    files.epochs.write_anew()?;
    if is_log_lost {
        files.log.begin_anew()?;
    }
    Ok(())
}

/// Returns a directory that is no longer where it was, unless it was deleted.
fn elsewhere(store: &Store) -> Option<PathBuf> {
    let mut watches = store.watches().into_iter();
    let found = watches.find(|(_, watch)| watch() == Place::Elsewhere);
    found.map(|(dir, _)| dir)
}

fn warn_of(dir: &Path) {
    warn!(
        "{} is not the directory any more that this server began with. The server writes no lost data \
         there, but its next snapshot and log. Its next start takes what is there then",
        dir.display()
    );
}

/// The files that are missing for the next start.
struct Lost {
    /// A file without which no start gets to the end of the log, even from a new snapshot.
    log: Option<PathBuf>,
    /// The newest snapshot, or a complete log behind it.
    older: Option<PathBuf>,
}

/// Like [`save`], for a server that ends. Does not wait longer than `patience` for a disk that hangs.
pub async fn save_in_time(shared: &Arc<Shared>, patience: Duration) -> bool {
    let of = shared.clone();
    let looking = tokio::task::spawn_blocking(move || find_lost(&of));
    match tokio::time::timeout(patience, looking).await {
        Ok(Ok(lost)) => lost.is_none_or(|lost| write_lost(shared, &lost)),
        Ok(Err(_)) => false,
        Err(_) => {
            let dir = shared.store.dirs().snapshots();
            error!("the disk at {} does not respond", dir.display());
            false
        }
    }
}

/// Writes everything that clients were told of, if the files for the next start are missing. Called
/// after the log's thread has ended. Returns false if the write fails. Without a tree in memory, only logs an error.
pub fn save(shared: &Shared) -> bool {
    find_lost(shared).is_none_or(|lost| write_lost(shared, &lost))
}

fn find_lost(shared: &Shared) -> Option<Lost> {
    let applied = shared.tree.read().last_zxid();
    let needed = shared.needed.lock();
    let disk = &**shared.store.disk();
    let newest = shared.snapshots.outcome().newest;
    let covered = newest.as_ref().map_or(Zxid::ZERO, |newest| newest.zxid);
    let logs = needed.older.iter().filter(|(last, _)| *last > covered);
    let mut older = logs
        .map(|(_, path)| path.clone())
        .chain(newest.map(|newest| newest.path));
    let lost = Lost {
        log: needed.lost_end(&shared.store, applied),
        older: older.find(|path| !needed.is_rewriting && is_missing(disk, path)),
    };
    let is_whole = lost.log.is_none() && lost.older.is_none() && needed.snapshot.is_none();
    if let Some(dir) = elsewhere(&shared.store) {
        warn_of(&dir);
        return None;
    }
    (!is_whole).then_some(lost)
}

fn write_lost(shared: &Shared, lost: &Lost) -> bool {
    if shared.tree.is_withdrawn() {
        error!(
            "files in {} are missing, and their data is no longer in memory. If somebody has deleted them, put them back",
            shared.store.dirs().snapshots().display()
        );
        // Another attempt cannot help. The next start judges what is left.
        return true;
    }
    if let Some(path) = lost.log.as_ref().or(lost.older.as_ref()) {
        warn!("{} was deleted; {ANEW}", path.display());
    }
    match write_snapshot(shared, lost.log.is_some()) {
        Ok(path) => {
            info!("wrote all data to {}", path.display());
            true
        }
        Err(why) => {
            error!(
                "{why}; the files in {} lack data that clients were told of. Make room, put the deleted \
                 files back, or copy the data from another server",
                shared.store.dirs().snapshots().display()
            );
            false
        }
    }
}

fn write_snapshot(shared: &Shared, is_log_lost: bool) -> Result<PathBuf, DiskError> {
    let _no_other = shared.stop_snapshot();
    let store = &shared.store;
    store.restore_dirs()?;
    let mut tree = shared.tree.write();
    let path = recovery::write_snapshot(&shared.config, store, &mut tree)?;
    if is_log_lost {
        store.go_on_without_log(tree.last_zxid())?;
    }
    shared.snapshots.written(Written {
        path: path.clone(),
        zxid: tree.last_zxid(),
        wall_ms: shared.clock.now().wall_ms,
    });
    *shared.needed.lock() = Needed::default();
    Ok(path)
}
