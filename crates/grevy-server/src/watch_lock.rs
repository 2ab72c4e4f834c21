//! The watches of all clients, behind a lock.

use grevy_node::Watches;
use grevy_tree::watch::WatchTable;
use parking_lot::Mutex;

/// The table of watches behind a lock. It is changed only while the tree is locked.
pub struct WatchLock(Mutex<WatchTable>);

impl WatchLock {
    /// Puts a table behind a lock.
    pub fn new(table: WatchTable) -> Self {
        Self(Mutex::new(table))
    }
}

impl Watches for WatchLock {
    fn with<R>(&self, f: impl FnOnce(&mut WatchTable) -> R) -> R {
        f(&mut self.0.lock())
    }
}
