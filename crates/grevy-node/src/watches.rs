//! Access to the table of watches for many connections at a time, each for a moment.

use core::cell::RefCell;
use grevy_tree::watch::WatchTable;

/// Access to the one table. The server puts a lock around it, the simulator a cell. Only a holder
/// of the tree's lock, shared or exclusive, may change it.
pub trait Watches {
    /// Calls `f` with the table.
    fn with<R>(&self, f: impl FnOnce(&mut WatchTable) -> R) -> R;
}

impl Watches for RefCell<WatchTable> {
    fn with<R>(&self, f: impl FnOnce(&mut WatchTable) -> R) -> R {
        f(&mut self.borrow_mut())
    }
}
