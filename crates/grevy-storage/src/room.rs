//! Checks whether a disk that was full, or had failed, takes writes again.

use crate::disk::{Disk, DiskError, OpenMode};
use crate::log::NEXT;
use crate::store::Dirs;
use crate::{names, snapshot};
use std::path::Path;

/// The file that is written for the check, in the directories of the logs and of the snapshots.
pub(crate) const PROBE: &str = "grevy.room";
/// Bytes that must fit: a few times the growth of a log at once.
const ROOM: usize = 1 << 20;

/// Checks whether a server with these directories could write again: writes durably, and cleans up. If
/// the disk is full, deletes the log that was prepared ahead, and unfinished snapshots. An open log can do without these.
///
/// # Errors
/// The reason why it could not.
pub fn check(disk: &dyn Disk, dirs: &Dirs) -> Result<(), DiskError> {
    match try_all(disk, dirs) {
        Err(error) if error.is_full() && remove_spare(disk, dirs) => try_all(disk, dirs),
        checked => checked,
    }
}

/// Deletes the files that no start needs. Returns whether there were any.
fn remove_spare(disk: &dyn Disk, dirs: &Dirs) -> bool {
    let dir = dirs.snapshots();
    let names = disk.list(&dir).unwrap_or_default();
    let unfinished = names.iter().filter(|name| snapshot::is_leftover(name));
    let spare = unfinished.map(|name| dir.join(name));
    let spare = spare.chain([dirs.logs().join(NEXT)]);
    spare.filter(|path| disk.remove(path).is_ok()).count() > 0
}

fn try_all(disk: &dyn Disk, dirs: &Dirs) -> Result<(), DiskError> {
    let logs = dirs.logs();
    // A limit on the length of files must show here, too, so the check writes where the log would
    // go on.
    let mut longest = 0;
    for log in names::logs(&disk.list(&logs)?) {
        match disk.open(&logs.join(names::log(log)), OpenMode::Read) {
            Ok(log) => longest = longest.max(log.len()?),
            // An old one, or the server could not have started.
            Err(error) if error.is_out_of_reach() => {}
            Err(error) => return Err(error),
        }
    }
    try_write(disk, &logs, longest)?;
    match dirs.snapshots() {
        snapshots if snapshots == logs => Ok(()),
        snapshots => try_write(disk, &snapshots, 0),
    }
}

fn try_write(disk: &dyn Disk, dir: &Path, offset: u64) -> Result<(), DiskError> {
    let path = dir.join(PROBE);
    let written = disk.open(&path, OpenMode::Create).and_then(|file| {
        file.write_at(&noise(), offset)?;
        file.sync()
    });
    // On a full disk, the file may hold the last free bytes.
    let removed = disk.remove(&path);
    written.and(removed)
}

/// Bytes that no file system can compress.
fn noise() -> Vec<u8> {
    let numbers = 1..=ROOM as u64 / 8;
    let mixed = numbers.map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29) ^ n);
    mixed.flat_map(u64::to_ne_bytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskOp;
    use crate::testing::{Fault, MemDisk};
    use std::path::PathBuf;

    fn scene() -> (MemDisk, Dirs) {
        let disk = MemDisk::new();
        let dirs = Dirs {
            data: PathBuf::from("/data"),
            log: PathBuf::from("/log"),
        };
        disk.create_dir(&dirs.snapshots()).unwrap();
        disk.create_dir(&dirs.logs()).unwrap();
        (disk, dirs)
    }

    #[test]
    fn a_full_disk_takes_nothing_until_there_is_room() {
        let (disk, dirs) = scene();
        disk.set_capacity(Some(ROOM as u64 - 1));
        assert!(check(&disk, &dirs).unwrap_err().is_full());
        disk.set_capacity(Some(ROOM as u64));
        check(&disk, &dirs).unwrap();
        assert!(disk.files().is_empty(), "it leaves nothing behind");
    }

    #[test]
    fn a_prepared_log_does_not_keep_a_disk_full() {
        let (disk, dirs) = scene();
        disk.put(dirs.logs().join(NEXT), &[0; ROOM]);
        disk.set_capacity(Some(2 * ROOM as u64));
        check(&disk, &dirs).unwrap();
        assert_eq!(disk.files().len(), 1, "there was room for both");
        disk.set_capacity(Some(ROOM as u64));
        check(&disk, &dirs).unwrap();
        assert!(disk.files().is_empty());
    }

    #[test]
    fn a_snapshot_that_was_never_installed_does_not_keep_a_disk_full() {
        let (disk, dirs) = scene();
        disk.put(dirs.snapshots().join("grevy.snapshot.received.1"), &[0; 9]);
        disk.put(dirs.snapshots().join("snapshot.1"), &[0; 9]);
        disk.set_capacity(Some(ROOM as u64 + 9));
        check(&disk, &dirs).unwrap();
        assert_eq!(disk.list(&dirs.snapshots()).unwrap(), ["snapshot.1"]);
    }

    #[test]
    fn a_disk_whose_syncs_fail_is_not_well() {
        let (disk, dirs) = scene();
        let probe = dirs.snapshots().join(PROBE);
        disk.fail(DiskOp::Sync, &probe, 0, Fault::Error);
        assert!(check(&disk, &dirs).is_err());
        check(&disk, &dirs).unwrap();
    }
}
