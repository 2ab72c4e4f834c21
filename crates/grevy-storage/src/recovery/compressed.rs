//! Logs that a person or a clean-up job has compressed, such as `log.5.gz`. ZooKeeper has none, so nothing
//! reads them, and a history without one would end too early.

use super::RecoveryError;
use super::replay::Replayed;
use super::survey::{Survey, Trust};
use crate::disk::{Disk, DiskError, OpenMode};
use crate::log::follows;
use crate::names;
use grevy_proto::Zxid;
use std::path::Path;

/// The first bytes of files that gzip, bzip2, xz and zstd write.
const MAGICS: [&[u8]; 4] = [b"\x1f\x8b", b"BZh", b"\xfd7zXZ\0", b"\x28\xb5\x2f\xfd"];

/// A log that has to be uncompressed before it counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Compressed {
    name: String,
    first: Zxid,
}

/// Recognises a compressed log by its name and its first bytes.
pub(super) fn recognise(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
) -> Result<Option<Compressed>, DiskError> {
    let log = name.rsplit_once('.').map(|(log, _)| log.to_owned());
    let Some(&first) = names::logs(log.as_slice()).first() else {
        return Ok(None);
    };
    let mut begin = [0; 6];
    match disk.open(&dir.join(name), OpenMode::Read) {
        Ok(file) => file.read_at(&mut begin, 0)?,
        // It may be a link to nowhere.
        Err(_) => return Ok(None),
    };
    let is_compressed = MAGICS.iter().any(|magic| begin.starts_with(magic));
    Ok(is_compressed.then(|| Compressed {
        name: name.to_owned(),
        first,
    }))
}

impl Survey {
    /// Checks that no compressed log continues the history. A snapshot may hold the beginning of that log.
    pub(super) fn check_compressed(
        &self,
        dir: &Path,
        replayed: &Replayed,
    ) -> Result<(), RecoveryError> {
        let last = replayed.last;
        let knows_end = self.mark.is_some() && self.trust == Trust::Full && !self.java_since;
        // Only the newest of those that begin before the end can go on behind it.
        let has_newer = |first| {
            let mut begun = self.compressed.iter().map(|log| log.first);
            begun.any(|other| first < other && other <= last)
        };
        let may_go_on = |first| {
            !knows_end
                && first <= last
                && replayed.seen.is_none_or(|logged| logged < first)
                && !has_newer(first)
        };
        self.refuse_compressed(dir, |first| follows(last, first) || may_go_on(first))
    }

    /// Blames a compressed log for a hole in the history, if there is one.
    pub(super) fn blame_compressed(&self, dir: &Path, error: RecoveryError) -> RecoveryError {
        match error.is_hole() {
            true => self.refuse_compressed(dir, |_| true).err().unwrap_or(error),
            false => error,
        }
    }

    fn refuse_compressed(
        &self,
        dir: &Path,
        is_needed: impl Fn(Zxid) -> bool,
    ) -> Result<(), RecoveryError> {
        let is_missing =
            |log: &&Compressed| !self.logs.contains(&log.first) && is_needed(log.first);
        match self.compressed.iter().find(is_missing) {
            Some(log) if self.trust != Trust::Waived => Err(RecoveryError::Compressed {
                path: dir.join(&log.name),
            }),
            _ => Ok(()),
        }
    }
}
