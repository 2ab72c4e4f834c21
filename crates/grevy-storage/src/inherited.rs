//! Notes which files another server left in a directory that Grevy took over.
//!
//! ZooKeeper deletes nothing unless it is told to, and people take backups and audits from that. So
//! those files stay until somebody asks for their deletion. `grevy.inherited` beside the snapshots
//! holds their last zxid, as `0x` and hexadecimal digits.

use crate::disk::{self, Disk, DiskError};
use grevy_proto::Zxid;
use std::path::Path;

const FILE: &str = "grevy.inherited";
const TEMPORARY: &str = "grevy.inherited.new";

/// The last zxid of what another server wrote; `None` if Grevy began the directory `dir`.
pub fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Zxid>, DiskError> {
    // Without a readable zxid, all of it may be another server's.
    disk::read_zxid(disk, &dir.join(FILE), Zxid(i64::MAX))
}

/// Notes, durably, that another server wrote the history up to `last`.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, last: Zxid) -> Result<(), DiskError> {
    let content = format!("{:#x}\n", last.0);
    disk::replace_file(disk, dir, FILE, TEMPORARY, content.as_bytes())
}
