//! Tells ahead of a change how many events it will cause. Only persistent and recursive watches count, because
//! the others fire once, however many changes follow.

use super::{LONG_PATH, PathId, WatchTable, parent};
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
