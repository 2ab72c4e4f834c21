//! The tree, behind a lock.
//!
//! Readers queue behind a writer that waits for the lock. Writers therefore wait for long readers at a gate before
//! the lock, which short readers do not pass through. The gate also keeps long readers out of the pauses in applying.

use grevy_node::{ClientId, Exclusive};
use grevy_tree::Tree;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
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
    /// Shared by long readers, and exclusive for a writer. Locked before the tree.
    gate: RwLock<()>,
    /// Whether a short reader has had to wait since the last pause in applying.
    has_waited: AtomicBool,
    /// Connections with a request that needs a whole tree.
    waiting: Mutex<Vec<ClientId>>,
    /// Number of times that the tree was replaced.
    replaced: AtomicU64,
    /// Whether the tree is only a [stand-in](Tree::stand_in).
    is_withdrawn: AtomicBool,
}

impl TreeLock {
    /// Puts a tree behind a lock.
    pub fn new(tree: Tree) -> Self {
        Self {
            tree: RwLock::new(tree),
            half: Mutex::default(),
            gate: RwLock::default(),
            has_waited: AtomicBool::new(false),
            waiting: Mutex::default(),
            replaced: AtomicU64::new(0),
            is_withdrawn: AtomicBool::new(false),
        }
    }

    /// Puts another tree in place. Returns the old one, which takes long to free.
    pub(crate) fn replace(&self, next: Tree) -> Tree {
        let mut tree = self.write();
        self.replaced.fetch_add(1, Ordering::Relaxed);
        self.is_withdrawn.store(false, Ordering::Relaxed);
        std::mem::replace(&mut tree, next)
    }

    /// Takes the tree out, and leaves a stand-in until the next [`replace`](Self::replace). No client may be served meanwhile.
    pub(crate) fn withdraw(&self) -> Tree {
        let mut tree = self.write();
        self.is_withdrawn.store(true, Ordering::Relaxed);
        let stand_in = tree.stand_in();
        std::mem::replace(&mut tree, stand_in)
    }

    /// Whether the tree is only a stand-in. The answer holds while the caller has the tree locked.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Ordering::Relaxed)
    }

    /// A number that changes when the tree is replaced.
    pub(crate) fn generation(&self) -> u64 {
        self.replaced.load(Ordering::Relaxed)
    }

    /// Like [`TreeLock::read`], for work in slices; `None` if the tree of this `generation` is gone.
    pub(crate) fn read_same(&self, generation: u64) -> Option<RwLockReadGuard<'_, Tree>> {
        let tree = self.read();
        (self.generation() == generation && !self.is_withdrawn()).then_some(tree)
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
        let _gate = self.gate.write();
        self.tree.write()
    }

    /// Locks the tree for reading, for a short time only. It may [be half
    /// applied](Tree::is_half_applied).
    pub fn glance(&self) -> RwLockReadGuard<'_, Tree> {
        if let Some(tree) = self.try_glance() {
            return tree;
        }
        self.has_waited.store(true, Ordering::Relaxed);
        self.tree.read()
    }

    /// Like [`TreeLock::glance`]; `None` if that would have to wait.
    pub fn try_glance(&self) -> Option<RwLockReadGuard<'_, Tree>> {
        self.tree.try_read()
    }

    /// Like [`TreeLock::read`], for a caller who may keep the tree for long. Short readers go on meanwhile, also
    /// while a writer waits.
    pub fn read_long(&self) -> (RwLockReadGuard<'_, Tree>, LongRead<'_>) {
        let _gate = Some(self.gate.read());
        (self.tree.read(), LongRead { _gate })
    }

    /// Turns the caller's read into a [long one](TreeLock::read_long), unless a writer is past the gate already.
    pub fn keep_long(&self) -> LongRead<'_> {
        let _gate = self.gate.try_read_recursive();
        LongRead { _gate }
    }

    /// Notes that a connection needs a whole tree. The caller has a [half
    /// applied](Tree::is_half_applied) one locked for reading.
    pub fn wait_for_whole(&self, client: ClientId) {
        self.waiting.lock().push(client);
    }

    /// Locks the tree to apply transactions.
    pub fn apply(&self) -> Applying<'_> {
        Applying {
            _gate: self.gate.write(),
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
    _gate: RwLockWriteGuard<'a, ()>,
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
pub struct LongRead<'a> {
    _gate: Option<RwLockReadGuard<'a, ()>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_tree::TreeConfig;

    fn lock() -> TreeLock {
        TreeLock::new(Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: false,
        }))
    }

    #[test]
    fn short_readers_pass_a_writer_that_waits_for_a_long_reader() {
        let writers: [fn(&TreeLock); 2] = [|lock| drop(lock.apply()), |lock| drop(lock.write())];
        for write in writers {
            let lock = lock();
            std::thread::scope(|scope| {
                let _long = lock.read_long();
                scope.spawn(|| write(&lock));
                while !lock.gate.is_locked_exclusive() && !lock.tree.is_locked_exclusive() {
                    std::thread::yield_now();
                }
                assert!(lock.try_glance().is_some());
            });
        }
    }

    #[test]
    fn a_pause_in_applying_lets_in_short_readers_only() {
        let lock = lock();
        let look = || (lock.try_glance().is_some(), lock.gate.try_read().is_some());
        assert_eq!(lock.apply().apart(look), (true, false));
        assert_eq!(look(), (true, true));
    }
}
