//! Tells ahead of a change how many events it will cause. Persistent and recursive watches count for each
//! change. The others fire once, however many changes follow, so only crowds of them matter.

use super::watches::{CROWD, Watches};
use super::{CHILD, DATA, LONG_PATH, PathId, WatchTable, parent};
use crate::change::ChangeKind;

impl WatchTable {
    /// The number of persistent and recursive watches.
    pub fn lasting_count(&self) -> usize {
        self.lasting
    }

    /// Returns the number of persistent and recursive watches that a change would trigger. The time does not depend
    /// on that number. Watches on [long paths](LONG_PATH) may be overlooked.
    pub fn lasting_for(&self, kind: ChangeKind, path: &str) -> usize {
        let end = (0..=LONG_PATH.min(path.len())).rfind(|end| path.is_char_boundary(*end));
        let above = self.paths.recursive_above(&path[..end.unwrap_or(0)]);
        let mut count = above.map(|id| self.paths.recursive_at(id)).sum();
        if path.len() > LONG_PATH {
            return count;
        }
        if let Some(id) = self.paths.find(path) {
            count += self.paths.recursive_at(id) + self.persistent_at(id);
        }
        if kind != ChangeKind::DataChanged
            && let Some(id) = parent(path).and_then(|parent| self.paths.find(parent))
        {
            count += self.persistent_at(id);
        }
        count
    }

    /// Estimates the number of watches on the znode itself that a change would trigger and remove. Returns 0 unless
    /// the znode has a crowd of watchers, and for [long paths](LONG_PATH). The time does not depend on the number.
    pub fn crowd_for(&self, kind: ChangeKind, path: &str) -> usize {
        let watches = self.crowded(path).map(|id| self.paths.watches(id));
        let Some(Watches::Crowd(crowd)) = watches else {
            return 0;
        };
        let wanted = match kind {
            ChangeKind::Deleted => DATA | CHILD,
            ChangeKind::Created | ChangeKind::DataChanged => DATA,
        };
        match crowd.most_with(wanted) {
            ..CROWD => 0,
            count => count,
        }
    }

    /// Returns the number of watches on the parent's children that the creation or deletion of a znode will trigger, if
    /// these are a crowd. Only the first change among siblings triggers them, so further calls return 0 until then.
    pub fn claim_crowd_above(&mut self, path: &str) -> Option<usize> {
        let id = self.crowded(parent(path)?)?;
        let Watches::Crowd(crowd) = self.paths.watches_mut(id) else {
            return None;
        };
        let count = Some(crowd.most_with(CHILD)).filter(|count| *count >= CROWD)?;
        let was_claimed = core::mem::replace(&mut crowd.is_claimed, true);
        Some(if was_claimed { 0 } else { count })
    }

    /// Finds a watched path that is not long, unless no path can have a crowd.
    fn crowded(&self, path: &str) -> Option<PathId> {
        let may_count = self.may_have_crowd() && path.len() <= LONG_PATH;
        may_count.then(|| self.paths.find(path))?
    }

    /// Whether there are enough watchers for a [crowd](WatchTable::crowd_for).
    pub fn may_have_crowd(&self) -> bool {
        self.watchers.len() >= CROWD
    }

    /// The most bytes that a change of a long path compares, because each of its ancestors may be watched recursively.
    /// Returns 0 for other paths.
    pub fn most_compared(&self, path: &str) -> usize {
        if path.len() <= LONG_PATH || self.lasting == 0 {
            return 0;
        }
        let ancestors = path.bytes().filter(|byte| *byte == b'/').count();
        ancestors.min(self.lasting) * path.len()
    }

    fn persistent_at(&self, id: PathId) -> usize {
        self.persistent.get(&id).copied().unwrap_or(0)
    }

    /// Updates the number of persistent watches on a path.
    pub(super) fn add_persistent(&mut self, id: PathId, more: usize, less: usize) {
        if more == less {
            return;
        }
        match self.persistent_at(id) + more - less {
            0 => self.persistent.remove(&id),
            count => self.persistent.insert(id, count),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::{WatchMode, WatcherId};

    #[test]
    fn comparisons_are_estimated_by_the_depth_of_a_long_path() {
        let mut table = WatchTable::new(1);
        let deep = "/a".repeat(LONG_PATH);
        assert_eq!(table.most_compared(&deep), 0);
        for end in (2..deep.len()).step_by(2) {
            table.add(WatcherId(0), &deep[..end], WatchMode::PersistentRecursive);
        }
        assert_eq!(table.most_compared(&deep), (LONG_PATH - 1) * deep.len());
        assert_eq!(table.most_compared("/a/a"), 0);
    }

    #[test]
    fn counts_of_persistent_watches_give_their_memory_back() {
        let mut table = WatchTable::new(1);
        for path in (0..10_000).map(|number| alloc::format!("/{number}")) {
            table.add(WatcherId(0), &path, WatchMode::Persistent);
        }
        table.remove_watcher(WatcherId(0));
        assert!(table.persistent.is_empty());
    }

    #[test]
    fn only_crowds_of_watches_that_a_change_removes_are_estimated() {
        let mut table = WatchTable::new(1);
        for watcher in (0..800).map(WatcherId) {
            table.add(watcher, "/data", WatchMode::Data);
            table.add(watcher, "/children", WatchMode::Child);
            table.add(watcher, "/lasting", WatchMode::Persistent);
        }
        table.add(WatcherId(0), "/one", WatchMode::Data);
        let paths = ["/data", "/children", "/lasting", "/one", "/none"];
        let crowds = |kind| paths.map(|path| table.crowd_for(kind, path));
        assert_eq!(crowds(ChangeKind::DataChanged), [800, 0, 0, 0, 0]);
        assert_eq!(crowds(ChangeKind::Deleted), [800, 800, 0, 0, 0]);
    }

    #[test]
    fn a_crowd_on_the_children_is_claimed_once_until_its_watches_fire() {
        let mut table = WatchTable::new(1);
        for _ in 0..2 {
            for watcher in (0..800).map(WatcherId) {
                table.add(watcher, "/a", WatchMode::Data);
                table.add(watcher, "/a", WatchMode::Child);
                table.add(watcher, "/b", WatchMode::Data);
            }
            let claims = ["/a/x", "/a/y", "/b/x", "/a", "/"].map(|it| table.claim_crowd_above(it));
            assert_eq!(claims, [Some(800), Some(0), None, None, None]);
            table.trigger(ChangeKind::Created, "/a/y", &mut |_, _, _| {});
            assert_eq!(table.claim_crowd_above("/a/x"), None);
        }
    }
}
