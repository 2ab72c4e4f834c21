//! Reports for the commands `wchs`, `wchp` and `wchc`. As in the Java server, they cover only its
//! table of data watches, without the watches of getChildren.

use super::watches::{Watch, Watches};
use super::{IN_DATA_TABLE, WatchTable, WatcherId};
use alloc::vec::Vec;

/// Most paths in one part of a report.
const PART: usize = if cfg!(debug_assertions) { 2 } else { 1024 };

/// Watched paths, each with its watchers in ascending order.
pub type WatchedPaths<'a> = Vec<(&'a str, Vec<WatcherId>)>;

impl WatchTable {
    /// The paths with data watches, in arbitrary order. There may be a million, so a report has parts,
    /// which count from 0. Returns `None` behind the last. A path whose watches change between two
    /// parts may be in both.
    pub fn report(&self, part: usize) -> Option<WatchedPaths<'_>> {
        let paths = self.paths.slice(part * PART, PART)?;
        let of_path = |(path, watches): (_, &Watches)| {
            let is_data = |watch: &&Watch| watch.modes & IN_DATA_TABLE != 0;
            let watches = watches.as_slice().iter().filter(is_data);
            let watchers: Vec<_> = watches.map(|watch| watch.watcher).collect();
            (!watchers.is_empty()).then_some((path, watchers))
        };
        Some(paths.filter_map(of_path).collect())
    }
}
