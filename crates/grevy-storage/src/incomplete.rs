//! A member that may lack transactions which it had acknowledged.
//!
//! `grevy.incomplete` beside the snapshots keeps it from voting, across restarts, until the history
//! of a leader has taken the place of its own.

use crate::disk::{self, Disk, DiskError};
use crate::store::list_or_nothing;
use grevy_proto::Zxid;
use std::path::Path;

const FILE: &str = "grevy.incomplete";
const TEMPORARY: &str = "grevy.incomplete.new";
/// Most bytes of the note that are read.
const MAX_LEN: usize = 64;

/// Whether an earlier start left the note in `dir`.
pub(crate) fn is_there(disk: &dyn Disk, dir: &Path) -> Result<bool, DiskError> {
    let names = list_or_nothing(disk, dir)?;
    Ok(names.iter().any(|name| name == FILE))
}

/// Leaves the note, durably. An announced snapshot stays in the note.
pub(crate) fn write(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    replace(disk, dir, &content(disk, dir)?)
}

/// Removes the note, durably.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    disk::remove_file(disk, dir, FILE)
}

/// Like [`write()`], and announces a leader's snapshot at `zxid`.
pub(crate) fn announce(disk: &dyn Disk, dir: &Path, zxid: Zxid) -> Result<(), DiskError> {
    replace(disk, dir, line(zxid).as_bytes())
}

/// Whether the note announces a snapshot at `zxid`.
pub(crate) fn announces(disk: &dyn Disk, dir: &Path, zxid: Zxid) -> Result<bool, DiskError> {
    Ok(content(disk, dir)? == line(zxid).as_bytes())
}

fn line(zxid: Zxid) -> String {
    format!("{:#x}\n", zxid.0)
}

fn content(disk: &dyn Disk, dir: &Path) -> Result<Vec<u8>, DiskError> {
    Ok(disk::read_small(disk, &dir.join(FILE), MAX_LEN)?.unwrap_or_default())
}

fn replace(disk: &dyn Disk, dir: &Path, content: &[u8]) -> Result<(), DiskError> {
    disk::replace_file(disk, dir, FILE, TEMPORARY, content)
}
