//! Reads the log back, for learners, backups and clients that ask what they have missed.

use super::Store;
use crate::disk::DiskError;
use crate::log::{self, Entries, Part};
use crate::names::Name;
use crate::{inherited, snapshot};
use grevy_proto::Zxid;
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

impl Store {
    /// Returns the transactions after `after` up to `until`, for a learner whose history ends at
    /// `after`. `None` if the log does not prove that each of them follows the one before, or if
    /// their entries have more than `max_bytes` together. The log may grow meanwhile, but must not
    /// be truncated.
    pub fn read_log(
        &self,
        after: Zxid,
        until: Zxid,
        max_bytes: u64,
    ) -> Result<Option<Entries>, DiskError> {
        self.read_log_within(after, until, max_bytes, usize::MAX)
    }

    /// Like [`Store::read_log`]; also `None` if there are more than `max_count` transactions.
    pub fn read_log_within(
        &self,
        after: Zxid,
        until: Zxid,
        max_bytes: u64,
        max_count: usize,
    ) -> Result<Option<Entries>, DiskError> {
        self.read_log_paced(after, until, max_bytes, max_count, false)
    }

    /// Like [`Store::read_log_within`]. `is_patient`: rests between pieces [leave the disk to others](crate::pace).
    pub fn read_log_paced(
        &self,
        after: Zxid,
        until: Zxid,
        max_bytes: u64,
        max_count: usize,
        is_patient: bool,
    ) -> Result<Option<Entries>, DiskError> {
        let _reading = self.readers.begin(after);
        let range = log::Range {
            after,
            until,
            witnesses: &self.witnesses()?,
            max_bytes,
            is_patient,
        };
        let (logs, max_entry) = (self.dirs.logs(), self.options.log.max_entry);
        self.bookmarks.with(after, |bookmark| {
            log::read_range(&*self.disk, &logs, max_entry, max_count, range, bookmark)
        })
    }

    /// Copies the transactions after `after` up to `until`, for a backup: as many as fit into
    /// `max_bytes`, and at least one if there is any. `None` if the log does not prove that each of
    /// them follows the one before, for example because the first ones were purged. All of them must
    /// be committed. A copy that begins where a recent one ended does not read the log before that.
    pub fn copy_log(
        &self,
        after: Zxid,
        until: Zxid,
        max_bytes: u64,
    ) -> Result<Option<Part>, DiskError> {
        let _reading = self.readers.begin(after);
        let range = log::Range {
            after,
            until,
            witnesses: &self.witnesses()?,
            max_bytes,
            is_patient: false,
        };
        self.bookmarks.with(after, |bookmark| {
            log::copy_range(&*self.disk, &self.dirs.logs(), range, bookmark)
        })
    }

    /// Returns when the last transaction up to `until` that the log has was decided, in ms since 1970.
    pub fn decided_at(&self, until: Zxid) -> Result<Option<i64>, DiskError> {
        let _reading = self.readers.begin(until);
        let last = self.bookmarks.with(until, |bookmark| {
            log::last_until(&*self.disk, &self.dirs.logs(), until, bookmark)
        });
        Ok(last?.map(|(_, time)| time))
    }

    fn witnesses(&self) -> Result<log::Witnesses, DiskError> {
        let snapshots = self.snapshot_zxids()?;
        Ok(self.known_witnesses().with(snapshots))
    }

    fn known_witnesses(&self) -> MutexGuard<'_, log::Witnesses> {
        self.witnesses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the first look at the witnesses of a history that was just recovered, cut or replaced.
    pub(super) fn look_for_witnesses(&self) -> Result<(), DiskError> {
        let inherited = inherited::read(&*self.disk, &self.dirs.snapshots())?;
        let found = log::Witnesses::new(self.snapshot_zxids()?, inherited);
        *self.known_witnesses() = found;
        Ok(())
    }

    /// Notes a file that a purge is about to remove.
    pub(super) fn note_purged(&self, path: &Path) {
        let name = path.file_name().and_then(|name| name.to_str());
        if let Some(Name::Log(first)) = name.map(Name::parse) {
            self.known_witnesses().purged_log = Some(first);
        }
    }

    pub(super) fn snapshot_zxids(&self) -> Result<Vec<Zxid>, DiskError> {
        let found = snapshot::candidates(&self.disk.list(&self.dirs.snapshots())?);
        let named = found.into_iter().filter(|candidate| candidate.named);
        Ok(named.map(|candidate| candidate.zxid).collect())
    }

    /// Calls `visit` with the transactions from `from` on, up to `until`, each following the one before.
    /// If the log does not reach back to `from`, begins with its first transaction. Ends early where
    /// the log has a hole, or if `visit` returns false. The log may grow meanwhile.
    pub fn visit_log(
        &self,
        from: Zxid,
        until: Zxid,
        visit: &mut dyn FnMut(Zxid, &[u8]) -> bool,
    ) -> Result<(), DiskError> {
        let _reading = self.readers.begin(from);
        let (logs, witnesses) = (self.dirs.logs(), self.witnesses()?);
        self.bookmarks.with(from, |bookmark| {
            log::visit_range(
                &*self.disk,
                &logs,
                from..=until,
                &witnesses,
                bookmark,
                visit,
            )
        })
    }
}
