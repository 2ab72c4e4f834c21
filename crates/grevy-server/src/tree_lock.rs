//! The tree, behind a lock.

use grevy_node::{ClientId, Exclusive};
use grevy_tree::Tree;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

/// Number of slices in a row for which readers have waited, from which on more readers are likely behind them.
const QUEUED: u32 = 4;
/// Time for these readers between two slices. Otherwise, a worker would serve just one connection there.
const FOR_READERS: Duration = Duration::from_micros(100);

/// The tree behind a lock that lets others read between two slices of a long transaction.
pub struct TreeLock {
    tree: RwLock<Tree>,
    /// Locked while others may see a half applied tree.
    half: Mutex<()>,
    /// How many hold the lock for long to read.
    long_readers: AtomicUsize,
    /// Whether a short reader has had to wait since the last pause in applying.
    has_waited: AtomicBool,
    /// Connections with a request that needs a whole tree.
    waiting: Mutex<Vec<ClientId>>,
}

impl TreeLock {
    /// Puts a tree behind a lock.
    pub fn new(tree: Tree) -> Self {
        Self {
            tree: RwLock::new(tree),
            half: Mutex::default(),
            long_readers: AtomicUsize::new(0),
            has_waited: AtomicBool::new(false),
            waiting: Mutex::default(),
        }
    }

    /// Locks the tree for reading. Waits until no transaction is half applied.
    pub fn read(&self) -> RwLockReadGuard<'_, Tree> {
        loop {
            let tree = self.tree.read();
            if !tree.is_half_applied() {
                return tree;
            }
            drop(tree);
            drop(self.half.lock());
        }
    }

    /// Locks the tree to change it without a transaction, or to write a part of a snapshot. Waits until
    /// no transaction is half applied.
    pub fn write(&self) -> RwLockWriteGuard<'_, Tree> {
        loop {
            let tree = self.tree.write();
            if !tree.is_half_applied() {
                return tree;
            }
            drop(tree);
            drop(self.half.lock());
        }
    }

    /// Locks the tree for reading, for a short time only. It may [be half
    /// applied](Tree::is_half_applied).
    pub fn glance(&self) -> RwLockReadGuard<'_, Tree> {
        if let Some(tree) = self.try_glance() {
            return tree;
        }
        self.has_waited.store(true, Ordering::Relaxed);
        match self.long_readers.load(Ordering::Relaxed) {
            0 => self.tree.read(),
            // Writers have to wait for the long reader anyway.
            _ => self.tree.read_recursive(),
        }
    }

    /// Like [`TreeLock::glance`]; `None` if that would have to wait.
    pub fn try_glance(&self) -> Option<RwLockReadGuard<'_, Tree>> {
        self.tree.try_read()
    }

    /// Like [`TreeLock::read`], for a caller who may [keep](TreeLock::keep_long) the tree for long.
    pub fn read_long(&self) -> (RwLockReadGuard<'_, Tree>, LongRead<'_>) {
        (self.read(), self.keep_long())
    }

    /// Notes that the caller, who has the tree locked for reading, keeps it for long. Until the
    /// result is dropped, short readers do not queue behind those who wait to write.
    pub fn keep_long(&self) -> LongRead<'_> {
        self.long_readers.fetch_add(1, Ordering::Relaxed);
        LongRead(&self.long_readers)
    }

    /// Notes that a connection needs a whole tree. The caller has a [half
    /// applied](Tree::is_half_applied) one locked for reading.
    pub fn wait_for_whole(&self, client: ClientId) {
        self.waiting.lock().push(client);
    }

    /// Locks the tree to apply transactions.
    pub fn apply(&self) -> Applying<'_> {
        Applying {
            tree: self.tree.write(),
            half: None,
            waited_for: 0,
            lock: self,
        }
    }
}

/// The tree, locked to apply transactions.
pub struct Applying<'a> {
    // Unlocked first, so that whoever waits for the other lock finds a whole tree.
    tree: RwLockWriteGuard<'a, Tree>,
    half: Option<MutexGuard<'a, ()>>,
    /// Number of slices in a row for which a short reader has waited.
    waited_for: u32,
    lock: &'a TreeLock,
}

impl Applying<'_> {
    /// Notes the end of a slice. Returns whether readers queue up.
    fn are_readers_queued(&mut self) -> bool {
        self.waited_for = match self.lock.has_waited.swap(false, Ordering::Relaxed) {
            true => self.waited_for.saturating_add(1),
            false => 0,
        };
        self.waited_for >= QUEUED
    }

    /// Takes the connections that waited for a whole tree, which is there now.
    pub fn take_waiting(&mut self) -> Vec<ClientId> {
        std::mem::take(&mut self.lock.waiting.lock())
    }
}

impl Exclusive for Applying<'_> {
    fn tree(&mut self) -> &mut Tree {
        &mut self.tree
    }

    fn apart<R>(&mut self, work: impl FnOnce() -> R) -> R {
        match self.tree.is_half_applied() {
            true if self.half.is_none() => self.half = Some(self.lock.half.lock()),
            true => {}
            false => self.half = None,
        }
        let are_readers_queued = self.are_readers_queued();
        RwLockWriteGuard::unlocked_fair(&mut self.tree, || {
            let result = work();
            if are_readers_queued {
                std::thread::sleep(FOR_READERS);
            }
            result
        })
    }
}

/// The time for which somebody reads for long.
pub struct LongRead<'a>(&'a AtomicUsize);

impl Drop for LongRead<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
