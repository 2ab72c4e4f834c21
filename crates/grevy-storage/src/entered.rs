//! Notes the last epoch that was entered by a version of Grevy that keeps `grevy.origin` up to date.
//!
//! Version 0.1.0 writes the same epoch files, but changes no origin. A later `currentEpoch` than this note shows that it has run meanwhile.
//! `grevy.entered` beside the snapshots holds the epoch's first zxid, as `0x` and 16 hexadecimal digits.

use crate::disk::{self, Disk, DiskError, OpenMode};
use grevy_proto::{Epoch, Zxid};
use std::path::Path;

const FILE: &str = "grevy.entered";
const TEMPORARY: &str = "grevy.entered.new";

/// Reads the note in `dir`. A damaged note counts as none.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Epoch>, DiskError> {
    let zxid = disk::read_zxid(disk, &dir.join(FILE), Zxid::ZERO)?;
    Ok(zxid.filter(|it| *it > Zxid::ZERO).map(Zxid::epoch))
}

/// Makes the note durable. Epoch 0 needs none.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, epoch: Epoch) -> Result<(), DiskError> {
    let content = format!("{:#018x}\n", Zxid::new(epoch, 0).0);
    let replace = || disk::replace_file(disk, dir, FILE, TEMPORARY, content.as_bytes());
    match read(disk, dir)? {
        Some(noted) if noted == epoch => Ok(()),
        _ if epoch == Epoch(0) => disk::remove_file(disk, dir, FILE),
        // Each election waits for this, and a new file would take another sync.
        Some(_) => match disk.open(&dir.join(FILE), OpenMode::Write) {
            Ok(file) => file
                .write_at(content.as_bytes(), 0)
                .and_then(|()| file.sync()),
            // The file may belong to another user.
            Err(error) if error.is_denied() => replace(),
            Err(error) => Err(error),
        },
        None => replace(),
    }
}
