//! Remembers places in the log, so that readers need not begin at the start of a file. The writer and earlier readers leave them.

use super::LogReader;
use crate::disk::{Disk, DiskError};
use crate::names;
use grevy_proto::Zxid;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Most bookmarks. Each follower of the log needs its latest one.
const MOST: usize = 256;
/// Bytes between two bookmarks of the writer.
pub(super) const SPACING: u64 = 16 << 20;

/// The position of a record. It is only a hint: the file may have changed since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bookmark {
    /// The zxid in the name of the file.
    pub(super) file: Zxid,
    pub(super) offset: u64,
    pub(super) zxid: Zxid,
}

/// The latest bookmarks. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bookmarks(Arc<Mutex<VecDeque<Bookmark>>>);

impl Bookmarks {
    /// Calls `read` with the nearest bookmark up to `zxid`, and remembers where it has moved that.
    pub(crate) fn with<T>(&self, zxid: Zxid, read: impl FnOnce(&mut Option<Bookmark>) -> T) -> T {
        let all = self.lock();
        let earlier = all.iter().filter(|bookmark| bookmark.zxid <= zxid);
        let mut bookmark = earlier.max_by_key(|bookmark| bookmark.zxid).copied();
        drop(all);
        let result = read(&mut bookmark);
        if let Some(bookmark) = bookmark {
            self.add(bookmark);
        }
        result
    }

    pub(super) fn add(&self, bookmark: Bookmark) {
        let mut all = self.lock();
        all.retain(|other| other.zxid != bookmark.zxid);
        all.push_front(bookmark);
        all.truncate(MOST);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Bookmark>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens a log at the bookmark if its record is still there, or else at the start.
pub(super) fn open(
    disk: &dyn Disk,
    dir: &Path,
    file: Zxid,
    bookmark: Option<Bookmark>,
) -> Result<LogReader, DiskError> {
    let mut reader = LogReader::without_repeats(disk, &dir.join(names::log(file)))?;
    if let Some(bookmark) = bookmark.filter(|bookmark| bookmark.file == file) {
        reader.skip_to(bookmark.offset, bookmark.zxid)?;
    }
    Ok(reader)
}
