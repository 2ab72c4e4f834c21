//! Removes files that no recovery needs any more. Source: `PurgeTxnLog`.
//!
//! Files count by their content. A snapshot counts as kept only after it has been read back and
//! found whole. Copies under other names neither count nor are removed.

use crate::disk::{Disk, DiskError};
use crate::log::{LogReader, Step};
use crate::mark::{self, MarkFound};
use crate::snapshot::{self, Candidate, Inspected};
use crate::store::Dirs;
use crate::{inherited, names, own_logs};
use grevy_proto::Zxid;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Minimum number of snapshots that are kept.
pub const MIN_KEPT: usize = 3;

/// Result of a purge.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Purged {
    /// Removed files: snapshots, then logs.
    pub removed: Vec<PathBuf>,
    /// The oldest of the snapshots to keep. Older files are not needed.
    pub needed_from: Option<Zxid>,
}

/// Files that a purge may remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Order {
    /// Number of the newest snapshots to keep, at least [`MIN_KEPT`]. Every log with transactions
    /// after the oldest of them is kept too.
    pub keep: usize,
    /// Keeps everything that is needed to start from this zxid.
    pub until: Zxid,
    /// Whether to remove files too that another server wrote before Grevy took the directory over.
    pub inherited: bool,
    /// Whether the disk has no room for another snapshot. Then one less is kept than there are, but never
    /// fewer than one.
    pub is_tight: bool,
    /// Whether nobody waits for the room. Snapshots are then read back slowly and deleted gently, so
    /// that the log has the disk meanwhile.
    pub is_patient: bool,
}

impl Order {
    /// Allows removing everything that is not needed.
    pub fn all_but(keep: usize) -> Self {
        Self {
            keep,
            until: Zxid(i64::MAX),
            inherited: true,
            is_tight: false,
            is_patient: false,
        }
    }
}

/// A limit for the superseded snapshots that [`Order::until`] spares. Their logs stay in any case.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spared {
    /// Number of the newest ones that stay.
    pub(crate) most: usize,
    /// Snapshots from this zxid on are being read, and stay as well.
    pub(crate) read_from: Option<Zxid>,
}

impl Spared {
    const ALL: Self = Self {
        most: usize::MAX,
        read_from: None,
    };
}

/// Keeps the newest `keep` whole snapshots and every log with transactions after the oldest of
/// them. Snapshots are removed first, and the oldest files of each kind first. So every snapshot
/// that is left has an unbroken log after it. `before` is called with each file before its removal;
/// if the answer is false, that file stays. A running server may use the directories, because
/// everything that it needs is kept.
pub fn purge(
    disk: &dyn Disk,
    dirs: &Dirs,
    keep: usize,
    before: &mut dyn FnMut(&Path) -> bool,
) -> Result<Purged, DiskError> {
    let mut purge = Purge::new(disk, dirs, Order::all_but(keep), before)?;
    purge.run(&mut ReadBack::default())
}

/// Returns the directory in which a Grevy server has kept the logs for the snapshots in `snapshots`, if its notes tell.
pub fn logs_for(disk: &dyn Disk, snapshots: &Path) -> Result<Option<PathBuf>, DiskError> {
    if let Some(logs) = own_logs::read(disk, snapshots)? {
        return Ok(Some(logs));
    }
    let has_mark = matches!(mark::read(disk, snapshots)?, MarkFound::Whole(..));
    Ok(has_mark.then(|| snapshots.to_owned()))
}

/// Purges the directories of the server that calls it. Removes nothing before a snapshot of its own
/// has been read back. `note` is called with each file before its removal.
pub(crate) fn purge_own(
    disk: &dyn Disk,
    dirs: &Dirs,
    order: Order,
    spared: Spared,
    read_back: &mut ReadBack,
    note: &dyn Fn(&Path),
) -> Result<Purged, DiskError> {
    let before = &mut |path: &Path| {
        note(path);
        true
    };
    let mut purge = Purge::new(disk, dirs, order, before)?;
    purge.is_own = true;
    purge.spared = spared;
    purge.run(read_back)
}

/// Purges the directories of a server that could not start, for lack of room.
///
/// # Errors
/// If the disk fails, or a server uses the directories.
pub fn purge_stopped(disk: &dyn Disk, dirs: &Dirs, order: Order) -> Result<Purged, DiskError> {
    let mut locks = Vec::new();
    for dir in BTreeSet::from([dirs.snapshots(), dirs.logs()]) {
        match disk.lock(&dir) {
            Ok(lock) => locks.push(lock),
            // Nobody has the lock, but its file cannot be written.
            Err(error) if error.is_full() => {}
            Err(error) => return Err(error),
        }
    }
    purge_own(
        disk,
        dirs,
        order,
        Spared::ALL,
        &mut ReadBack::default(),
        &|_| {},
    )
}

/// Snapshots that were read to their end. They never change.
#[derive(Debug, Default)]
pub(crate) struct ReadBack {
    by_name: BTreeMap<String, Inspected>,
    /// Number of purges that somebody waits for.
    urgent: Arc<AtomicUsize>,
}

impl ReadBack {
    /// `urgent`: counts the purges that somebody waits for, also those that wait for this one.
    pub(crate) fn new(urgent: Arc<AtomicUsize>) -> Self {
        Self {
            by_name: BTreeMap::new(),
            urgent,
        }
    }

    /// Notes a snapshot that was loaded, and so was read to its end.
    pub(crate) fn loaded(&mut self, path: &Path, holds: Option<Zxid>) {
        if let Some(name) = path.file_name().and_then(|name| name.to_str()) {
            self.by_name.insert(name.to_owned(), Inspected { holds });
        }
    }

    fn inspect(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        candidate: &Candidate,
        is_patient: bool,
    ) -> Result<Option<Inspected>, DiskError> {
        if let Some(known) = self.by_name.get(&candidate.name) {
            return Ok(Some(*known));
        }
        let path = dir.join(&candidate.name);
        let is_urgent = || self.urgent.load(Ordering::Relaxed) > 0;
        let found = match is_patient && disk.reads_ahead() {
            true => snapshot::inspect_slowly(disk, &path, candidate.compression, &is_urgent),
            false => snapshot::inspect(disk, &path, candidate.compression),
        }?;
        if let Some(found) = found {
            self.by_name.insert(candidate.name.clone(), found);
        }
        Ok(found)
    }
}

struct Purge<'a> {
    disk: &'a dyn Disk,
    snapshots: PathBuf,
    logs: PathBuf,
    order: Order,
    spared: Spared,
    before: &'a mut dyn FnMut(&Path) -> bool,
    /// Whether a server purges its own directories.
    is_own: bool,
    /// The last zxid that another server wrote.
    inherited: Option<Zxid>,
    /// The last durable transaction, if there is a mark.
    last: Option<Zxid>,
    purged: Purged,
}

impl<'a> Purge<'a> {
    fn new(
        disk: &'a dyn Disk,
        dirs: &Dirs,
        order: Order,
        before: &'a mut dyn FnMut(&Path) -> bool,
    ) -> Result<Self, DiskError> {
        let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
        let last = match mark::read(disk, &logs)? {
            MarkFound::Whole(mark, _) => Some(mark.zxid),
            MarkFound::Missing | MarkFound::Damaged => None,
        };
        Ok(Self {
            inherited: inherited::read(disk, &snapshots)?,
            last,
            disk,
            snapshots,
            logs,
            order,
            spared: Spared::ALL,
            before,
            is_own: false,
            purged: Purged::default(),
        })
    }

    fn run(&mut self, read_back: &mut ReadBack) -> Result<Purged, DiskError> {
        let candidates = snapshot::candidates(&self.disk.list(&self.snapshots)?);
        read_back
            .by_name
            .retain(|name, _| candidates.iter().any(|c| c.name == *name));
        let Some(oldest) = self.oldest_kept(&candidates, read_back)? else {
            return Ok(std::mem::take(&mut self.purged));
        };
        self.purged.needed_from = Some(oldest);
        let from = oldest.min(self.order.until);
        let superseded = candidates.iter().filter(|c| c.named && c.zxid < oldest);
        let first_too_many = superseded.map(|c| c.zxid).nth(self.spared.most);
        let read_from = self.spared.read_from.unwrap_or(oldest);
        let goes = |zxid| zxid < from || (Some(zxid) <= first_too_many && zxid < read_from);
        for candidate in candidates.iter().rev().filter(|c| goes(c.zxid)) {
            if self.may_go(candidate.zxid) && self.is_snapshot(candidate, read_back)? {
                let path = self.snapshots.join(&candidate.name);
                self.remove(path)?;
            }
        }
        self.disk.sync_dir(&self.snapshots)?;
        self.purge_logs(from)?;
        self.disk.sync_dir(&self.logs)?;
        Ok(std::mem::take(&mut self.purged))
    }

    /// Returns the oldest snapshot to keep; `None` if nothing may be removed yet.
    fn oldest_kept(
        &self,
        candidates: &[Candidate],
        read_back: &mut ReadBack,
    ) -> Result<Option<Zxid>, DiskError> {
        let keep = self.order.keep.max(MIN_KEPT);
        let mut kept: Vec<Zxid> = Vec::new();
        for candidate in candidates.iter().filter(|candidate| candidate.named) {
            if kept.len() == keep {
                break;
            }
            // No server here wrote a snapshot that is newer than the last transaction.
            if self.last.is_some_and(|last| candidate.zxid > last) {
                continue;
            }
            let found =
                read_back.inspect(self.disk, &self.snapshots, candidate, self.order.is_patient);
            let found = match found {
                Err(error) if error.is_out_of_reach() => continue,
                found => found?,
            };
            if found.is_some_and(|found| self.is_named_right(candidate.zxid, found)) {
                kept.push(candidate.zxid);
            }
        }
        if self.order.is_tight && kept.len() > 1 {
            kept.pop();
        }
        let newest_is_own = kept.first() > self.inherited.as_ref();
        Ok(match !self.is_own || newest_is_own {
            true => kept.last().copied(),
            false => None,
        })
    }

    /// Whether the snapshot has the name that a server gives it. Grevy's snapshots contain exactly
    /// the transactions up to their zxid. A Java server's may contain parts of later ones.
    fn is_named_right(&self, name: Zxid, found: Inspected) -> bool {
        let java = match (self.inherited, self.last) {
            (Some(inherited), _) => name <= inherited,
            (None, last) => last.is_none(),
        };
        found
            .holds
            .is_none_or(|holds| holds == name || (java && holds > name))
    }

    fn may_go(&self, zxid: Zxid) -> bool {
        self.order.inherited || self.inherited.is_none_or(|inherited| zxid > inherited)
    }

    fn is_snapshot(
        &self,
        candidate: &Candidate,
        read_back: &mut ReadBack,
    ) -> Result<bool, DiskError> {
        let path = self.snapshots.join(&candidate.name);
        let found = match snapshot::glance(self.disk, &path) {
            // It may be compressed, whatever its name says.
            Ok(None) => {
                read_back.inspect(self.disk, &self.snapshots, candidate, self.order.is_patient)
            }
            found => found,
        };
        match found {
            Ok(found) => Ok(found.is_some_and(|found| self.is_named_right(candidate.zxid, found))),
            // Another purge has removed it, or it belongs to somebody else.
            Err(error) if error.is_out_of_reach() => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn purge_logs(&mut self, from: Zxid) -> Result<(), DiskError> {
        let files = names::logs(&self.disk.list(&self.logs)?);
        let mut older = files.iter().rev().filter(|file| **file <= from);
        // The newest log that starts at or below the snapshot may contain transactions after it.
        for &file in older.by_ref() {
            if self.is_log(file)? {
                break;
            }
        }
        let mut needless: Vec<Zxid> = older.copied().collect();
        while let Some(file) = needless.pop() {
            if self.may_go(file) && self.is_log(file)? {
                self.remove(self.logs.join(names::log(file)))?;
            }
        }
        Ok(())
    }

    /// Whether the log's first record is the one in its name. A log without any record may have
    /// lost it in a crash.
    fn is_log(&self, file: Zxid) -> Result<bool, DiskError> {
        let path = self.logs.join(names::log(file));
        let read = LogReader::open(self.disk, &path).and_then(|mut reader| {
            Ok(match reader.read()? {
                Step::Record(record) => record.zxid == file,
                Step::End(ending) => ending.offset > 0,
            })
        });
        match read {
            Err(error) if error.is_out_of_reach() => Ok(false),
            other => other,
        }
    }

    fn remove(&mut self, path: PathBuf) -> Result<(), DiskError> {
        if !(self.before)(&path) {
            return Ok(());
        }
        // A server that waits for the room purges its own directories impatiently.
        let removed = match self.order.is_patient || !self.is_own {
            true => self.disk.remove_gently(&path),
            false => self.disk.remove(&path),
        };
        match removed {
            Ok(()) => self.purged.removed.push(path),
            // Another purge, by the server itself or by hand, has removed it.
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
