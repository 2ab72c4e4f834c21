//! Reports for the commands `wchs`, `wchp` and `wchc`. As in the Java server, they cover only its
//! table of data watches, without the watches of getChildren.

use super::watches::Watches;
use super::{IN_DATA_TABLE, WatchTable, WatcherId};
use alloc::vec::Vec;

/// Most paths in one part of a report.
const PART: usize = if cfg!(debug_assertions) { 2 } else { 1024 };
/// Work after which a part ends early, in watches or in bytes of paths.
const WORK: usize = 32 << 10;

/// Watched paths, each with its watchers in ascending order.
pub type WatchedPaths<'a> = Vec<(&'a str, Vec<WatcherId>)>;

impl WatchTable {
    /// The paths with data watches, in arbitrary order. There may be a million, so a report has parts,
    /// which count from 0. Returns `None` behind the last. A path whose watches change between two
    /// parts may be in both. The server calls [`WatchTable::report_from`]; this function stays for earlier programs.
    pub fn report(&self, part: usize) -> Option<WatchedPaths<'_>> {
        self.report_places(part * PART, PART)
    }

    /// Like [`WatchTable::report`], with shorter parts where paths are long or have many watchers. The first part begins at
    /// `place` 0, and each call moves the place on.
    pub fn report_from(&self, place: &mut usize) -> Option<WatchedPaths<'_>> {
        let (mut part, mut work) = (Vec::new(), 0);
        let start = *place;
        while *place - start < PART
            && work < WORK
            && let Some(paths) = self.report_places(*place, 1)
        {
            let each = paths
                .iter()
                .map(|(path, watchers)| path.len() + watchers.len());
            work += each.sum::<usize>();
            part.extend(paths);
            *place += 1;
        }
        (*place > start).then_some(part)
    }

    fn report_places(&self, first: usize, count: usize) -> Option<WatchedPaths<'_>> {
        let paths = self.paths.slice(first, count)?;
        let of_path = |(path, watches): (_, &Watches)| {
            let watchers = watches.watchers(IN_DATA_TABLE);
            (!watchers.is_empty()).then_some((path, watchers))
        };
        Some(paths.filter_map(of_path).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::WatchMode;

    #[test]
    fn paths_with_very_many_watchers_are_reported_one_at_a_time() {
        let mut table = WatchTable::new(1);
        for watcher in (0..WORK as u32).map(WatcherId) {
            table.add(watcher, "/a", WatchMode::Data);
            table.add(watcher, "/b", WatchMode::Data);
        }
        let mut place = 0;
        let parts = core::iter::from_fn(|| table.report_from(&mut place));
        let lengths = parts.map(|part| part.len()).filter(|len| *len > 0);
        assert!(lengths.eq([1, 1]));
    }
}
