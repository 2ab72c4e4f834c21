//! A directory that a server holds for itself alone.

use crate::disk::{DirWatch, Disk, DiskError, Lock, Place};
use std::path::PathBuf;

pub(crate) struct Held {
    pub(crate) dir: PathBuf,
    pub(crate) lock: Lock,
    /// Tells what has become of the directory.
    pub(crate) watch: DirWatch,
    /// Whether the directory was created again, and is neither durable nor locked yet.
    is_half_restored: bool,
}

impl Held {
    /// Takes the directory for this process.
    pub(crate) fn take(disk: &dyn Disk, dir: PathBuf) -> Result<Self, DiskError> {
        Ok(Self {
            lock: disk.lock(&dir)?,
            watch: disk.watch_dir(&dir)?,
            dir,
            is_half_restored: false,
        })
    }

    /// Creates a deleted directory again. Call this again after an error.
    pub(crate) fn restore(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        if (self.watch)() == Place::Deleted {
            let created = disk.create_dir(&self.dir);
            // The new directory must not count as somebody else's if a later step fails.
            self.watch = disk
                .watch_dir(&self.dir)
                .map_err(|error| created.err().unwrap_or(error))?;
            self.is_half_restored = true;
        }
        if self.is_half_restored && (self.watch)() == Place::Here {
            self.dir
                .parent()
                .map_or(Ok(()), |parent| disk.sync_dir(parent))?;
            *self = Self::take(disk, self.dir.clone())?;
        }
        Ok(())
    }
}
