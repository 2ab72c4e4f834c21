//! Notes where a server left its ensemble to run alone.
//!
//! From there on, both give the same zxids to different transactions. `grevy.alone` beside the snapshots holds
//! the last zxid that they share, as `0x` and hexadecimal digits.

use crate::disk::{self, Disk, DiskError};
use grevy_proto::Zxid;
use std::path::Path;

const FILE: &str = "grevy.alone";
const TEMPORARY: &str = "grevy.alone.new";

/// Reads the note in `dir`. If the note is damaged, no transaction counts as shared.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Zxid>, DiskError> {
    disk::read_zxid(disk, &dir.join(FILE), Zxid::ZERO)
}

/// Writes or removes the note, durably.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, last: Option<Zxid>) -> Result<(), DiskError> {
    let Some(Zxid(last)) = last else {
        return disk::remove_file(disk, dir, FILE);
    };
    disk::replace_file(
        disk,
        dir,
        FILE,
        TEMPORARY,
        format!("{last:#x}\n").as_bytes(),
    )
}
