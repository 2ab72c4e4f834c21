//! Replaces the end of a server's history (TRUNC), or all of it (SNAP), as its leader demands.

use super::Store;
use crate::disk::DiskError;
use crate::epochs::Epochs;
use crate::log::{Log, LogError, TruncateError};
use crate::names::{self, Name};
use crate::snapshot::{self, SealedSnapshot, SnapshotFile};
use crate::{apart, inherited};
use grevy_proto::Zxid;

/// The end of files that a leader's history replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replaced {
    /// They are deleted like those in [`Replaced::Deleted`], and the leader's history includes theirs.
    Included,
    /// They are deleted, because there is a copy or nobody wants one. Files that this server did not
    /// write are renamed all the same; see [`crate::OpenOptions::keep_all`] and [`Store::set_apart`].
    Deleted,
    /// They are renamed, because there is no copy.
    Renamed,
}

impl Store {
    /// Removes all transactions above `to` (TRUNC), from the log and from snapshots. The state in
    /// memory must then be rebuilt with [`Self::recover`]. After an interruption at any point, it
    /// can be repeated.
    pub fn truncate(&self, log: &mut Log, to: Zxid) -> Result<(), TruncateError> {
        self.truncate_after(log, to, |_| Ok(Replaced::Deleted))
    }

    /// Like [`truncate`](Self::truncate), and calls `first` before anything is lost: as soon as it
    /// is certain that the transactions can be taken back. That says what becomes of them.
    /// Skips `first`, and changes no file, if nothing is above `to`.
    pub fn truncate_after(
        &self,
        log: &mut Log,
        to: Zxid,
        first: impl FnOnce(&Log) -> Result<Replaced, DiskError>,
    ) -> Result<(), TruncateError> {
        let last = log.last_zxid();
        if to > last {
            return Err(TruncateError::Beyond { last });
        }
        // A purge could delete the snapshot below the cut, because those above it seem to supersede it.
        let snapshots = self.snapshot_zxids().map_err(LogError::Disk)?;
        let removes_snapshots = snapshots.iter().any(|at| *at > to);
        let _no_purge = removes_snapshots.then(|| self.exclude_purges());
        match self.leads_to(log, to) {
            Ok(true) => {}
            Ok(false) => return Err(TruncateError::NoWayThere),
            Err(error) => return Err(TruncateError::Log(LogError::Disk(error))),
        }
        if to == last && !removes_snapshots && log.pending_bytes() == 0 {
            return Ok(log.check()?);
        }
        let replaced = first(log).map_err(LogError::Disk)?;
        let keep_until = self.keep_until(replaced).map_err(LogError::Disk)?;
        self.retire_snapshots(last, keep_until, |_, holds| holds.is_none_or(|at| at > to))
            .map_err(LogError::Disk)?;
        self.look_for_witnesses().map_err(LogError::Disk)?;
        Ok(log.end_at(to, keep_until)?)
    }

    /// Puts the leader's snapshot (SNAP) at `zxid` in place, and makes it the base of the history like
    /// [`installed`](Self::installed). `replaced` says what becomes of this server's own files. If
    /// their history is another one, the new one counts as incomplete until its epoch is entered. That also holds
    /// if the server has not promised the snapshot's epoch.
    ///
    /// # Errors
    /// If the disk fails. As long as the snapshot is not in place, the history is unchanged.
    pub fn install<'a>(
        &self,
        sealed: SealedSnapshot,
        zxid: Zxid,
        log: &mut Log,
        epochs: &mut Epochs,
        kept: impl IntoIterator<Item = (Zxid, &'a [u8])>,
        replaced: Replaced,
    ) -> Result<SnapshotFile, LogError> {
        let disk = &*self.disk;
        let (dir, file) = sealed.place();
        let there = disk.list(dir)?.iter().any(|name| name == file);
        if there
            && self.stays(
                file,
                Some(zxid),
                log.last_zxid(),
                self.keep_until(replaced)?,
            )?
        {
            apart::keep(disk, dir, file)?;
        }
        if zxid.epoch() > epochs.accepted() {
            // Until the mark is written, nothing else may confirm the snapshot's name.
            epochs.announce_snapshot(zxid)?;
        } else if replaced != Replaced::Included {
            // Until the log is gone, another history seems to go on from the snapshot.
            epochs.mark_incomplete()?;
        }
        // A purge would delete a snapshot below this server's own, and logs that are about to be renamed.
        let is_in_danger = zxid < log.last_zxid() || replaced == Replaced::Renamed;
        let _no_purge = is_in_danger.then(|| self.exclude_purges());
        let file = sealed.install()?;
        self.rebase(log, zxid, kept, replaced)?;
        Ok(file)
    }

    /// Makes a snapshot from the leader (SNAP) the base of the history. The snapshot is in place
    /// already. Transactions above it are removed except those in `kept`, and the log continues
    /// after these.
    ///
    /// Other snapshots are removed, because no log leads from an older one to what follows. If this
    /// snapshot were lost or damaged one day, that could not be noticed where a new epoch begins.
    /// Files that this server did not write are renamed instead; see [`Self::set_apart`].
    ///
    /// The transactions in `kept` are in the log already, and stay durable throughout.
    pub fn installed<'a>(
        &self,
        log: &mut Log,
        zxid: Zxid,
        kept: impl IntoIterator<Item = (Zxid, &'a [u8])>,
    ) -> Result<(), LogError> {
        self.rebase(log, zxid, kept, Replaced::Deleted)
    }

    fn rebase<'a>(
        &self,
        log: &mut Log,
        zxid: Zxid,
        kept: impl IntoIterator<Item = (Zxid, &'a [u8])>,
        replaced: Replaced,
    ) -> Result<(), LogError> {
        let keep_until = self.keep_until(replaced)?;
        let last = log.last_zxid();
        let is_installed = |name| matches!(name, Name::Snapshot(at, _) if at == zxid);
        let retire = |until: Zxid| {
            self.retire_snapshots(last, keep_until, |name, holds| {
                !is_installed(name) && holds.is_none_or(|at| at <= until)
            })
        };
        let kept: Vec<(Zxid, &[u8])> = kept.into_iter().collect();
        let end = kept.last().map_or(zxid, |(last, _)| *last);
        if end > zxid && log.leads(zxid, end)? {
            retire(Zxid(i64::MAX))?;
            self.look_for_witnesses()?;
            return log.end_at(end, keep_until);
        }
        // Later snapshots go after the log. Its oldest file may have no other snapshot to start from.
        retire(zxid)?;
        log.begin_at(zxid, keep_until)?;
        retire(Zxid(i64::MAX))?;
        self.look_for_witnesses()?;
        // Those in `kept` were reported as written, but the files lack them.
        for (zxid, entry) in kept {
            log.append(zxid, entry)?;
        }
        log.commit().map(drop)
    }

    /// Whether some intact snapshot leads to the state at `to`.
    fn leads_to(&self, log: &Log, to: Zxid) -> Result<bool, DiskError> {
        let dir = self.dirs.snapshots();
        for candidate in snapshot::candidates(&self.disk.list(&dir)?) {
            if candidate.zxid > to || !candidate.named {
                continue;
            }
            let path = dir.join(&candidate.name);
            if snapshot::is_sealed(&*self.disk, &path, candidate.compression)? {
                return log.leads(candidate.zxid, to);
            }
        }
        Ok(false)
    }

    /// Takes snapshots out of the history. `goes` decides by their name and the zxid
    /// of their state, as far as that is known. `last` is this server's last transaction.
    fn retire_snapshots(
        &self,
        last: Zxid,
        keep_until: Zxid,
        goes: impl Fn(Name, Option<Zxid>) -> bool,
    ) -> Result<(), DiskError> {
        let (disk, dir) = (&*self.disk, self.dirs.snapshots());
        for file in disk.list(&dir)? {
            let (name, path) = (Name::parse(&file), dir.join(&file));
            let holds = match name {
                Name::Snapshot(at, _) | Name::UnnamedSnapshot(at) => Some(at),
                // A copy under any name is loaded if nothing else is left.
                Name::Odd | Name::Other
                    if file.starts_with("snapshot.") || names::may_be_anything(&file) =>
                {
                    match snapshot::recognise(disk, &path) {
                        Ok(Some((_, holds))) => holds,
                        Ok(None) | Err(_) => continue,
                    }
                }
                _ => continue,
            };
            if !goes(name, holds) {
                continue;
            }
            let stays = self.stays(&file, holds, last, keep_until)?;
            apart::take_out(disk, &dir, &file, stays)?;
        }
        disk.sync_dir(&dir)
    }

    /// Whether the snapshot `file` must stay on the disk when it leaves the history. `holds`: the zxid
    /// of its state, as far as that is known.
    fn stays(
        &self,
        file: &str,
        holds: Option<Zxid>,
        last: Zxid,
        keep_until: Zxid,
    ) -> Result<bool, DiskError> {
        let is_kept = holds.is_none_or(|at| at <= keep_until);
        let path = self.dirs.snapshots().join(file);
        Ok(is_kept || !apart::is_own_snapshot(&*self.disk, &path, Name::parse(file), last)?)
    }

    /// The zxid up to which no file may be deleted when a leader replaces the history.
    fn keep_until(&self, replaced: Replaced) -> Result<Zxid, DiskError> {
        if self.options.keep_all || replaced == Replaced::Renamed {
            return Ok(Zxid(i64::MAX));
        }
        let inherited = inherited::read(&*self.disk, &self.dirs.snapshots())?;
        Ok(inherited.unwrap_or(Zxid(i64::MIN)))
    }
}
