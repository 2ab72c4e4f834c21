//! Remembers where copies of the log ended, so that the next ones need not read the file from its start.

use super::LogReader;
use crate::disk::{Disk, DiskError};
use crate::names;
use grevy_proto::Zxid;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

/// Most bookmarks. Each follower of the log needs its latest one.
const MOST: usize = 64;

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
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let all = lock();
        let earlier = all.iter().filter(|bookmark| bookmark.zxid <= zxid);
        let mut bookmark = earlier.max_by_key(|bookmark| bookmark.zxid).copied();
        drop(all);
        let result = read(&mut bookmark);
        if let Some(bookmark) = bookmark {
            let mut all = lock();
            all.retain(|other| other.zxid != bookmark.zxid);
            all.push_front(bookmark);
            all.truncate(MOST);
        }
        result
    }
}

/// Opens a log at the bookmark if its record is still there, or else at the start.
pub(super) fn open(
    disk: &dyn Disk,
    dir: &Path,
    file: Zxid,
    bookmark: Option<Bookmark>,
) -> Result<LogReader, DiskError> {
    let mut reader = LogReader::open(disk, &dir.join(names::log(file)))?;
    if let Some(bookmark) = bookmark.filter(|bookmark| bookmark.file == file) {
        reader.skip_to(bookmark.offset, bookmark.zxid)?;
    }
    Ok(reader)
}
