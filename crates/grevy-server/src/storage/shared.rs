//! The parts of the server that reading and writing files takes.

use super::Reports;
use super::deleted::{self, Needed};
use super::disk_watch;
use super::log_queue::LogQueue;
use super::looking_back::Questions;
use super::purging;
use super::recovery;
use super::snapshot_board::SnapshotBoard;
use crate::clock::Clock;
use crate::config::Config;
use crate::load::Load;
use crate::metrics::{Counter, ServerMetrics};
use crate::tree_lock::TreeLock;
use grevy_node::Time;
use grevy_storage::Store;
use grevy_tree::Tree;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// The state that the threads which read and write files share. They touch nothing else.
pub struct Shared {
    /// The configuration.
    pub config: Arc<Config>,
    /// The clocks.
    pub clock: Clock,
    /// Counters.
    pub metrics: Arc<ServerMetrics>,
    /// Finds out why requests are slow.
    pub load: Arc<Load>,
    /// Syncs of the log that took longer than `fsync.warningthresholdms`; `srst` leaves it alone.
    pub slow_syncs: Counter,
    /// The tree, for snapshots of it, and to replace it.
    pub tree: Arc<TreeLock>,
    /// The queue of the log thread.
    pub log: Arc<LogQueue>,
    /// Clients that wait for a search in the log.
    pub questions: Arc<Questions>,
    /// The data directories.
    pub store: Store,
    /// The outcome of snapshots.
    pub snapshots: SnapshotBoard,
    /// The files that the next start needs.
    pub needed: Mutex<Needed>,
    /// Held while a snapshot is written, so that the history is not rewritten meanwhile.
    pub snapshot_lock: Mutex<()>,
    /// The node, which waits for what is durable.
    pub node: Arc<dyn Reports>,
    /// Whether the server is about to end.
    pub stopping: AtomicBool,
    /// Signals that nothing can be written any more.
    pub lost: Notify,
    /// Whether a full disk is the only reason for that.
    pub is_full: AtomicBool,
}

impl Shared {
    /// Whether the server runs alone.
    pub fn is_alone(&self) -> bool {
        self.config.member.is_none()
    }

    /// Replaces the tree.
    pub fn replace_tree(&self, tree: Tree) {
        recovery::free(self.tree.replace(tree));
    }

    /// Makes the tree forget a snapshot. Frees the saved znodes and lists while others may use the tree.
    pub(super) fn abandon_snapshot(&self) {
        let saved = self.tree.write().take_abandoned_snapshot();
        drop(saved);
    }

    /// Gives up a snapshot that is being written, and keeps others from starting until the guard is
    /// dropped.
    pub fn stop_snapshot(&self) -> MutexGuard<'_, ()> {
        self.abandon_snapshot();
        self.snapshot_lock.lock()
    }

    /// Reacts to a storage failure: nothing more is acknowledged, and every client is disconnected.
    pub fn failed(&self, why: String) {
        self.node.storage_failed(why);
        self.lost.notify_one();
    }

    /// Reacts to a storage failure whose only cause is a full disk.
    pub fn filled(&self, why: String) {
        self.is_full.store(true, Ordering::Relaxed);
        self.failed(why);
    }

    /// Waits until the storage has failed and its disk accepts writes again. Only a restart helps
    /// then.
    pub async fn returned(self: &Arc<Self>) {
        self.lost.notified().await;
        let is_full = self.is_full.load(Ordering::Relaxed);
        if !is_full && self.clock.time() < Time(0) + disk_watch::SOON {
            // The disk may fail again and again, and each restart would disturb the ensemble.
            tokio::time::sleep(disk_watch::SOON).await;
        }
        let (store, config) = (self.store.clone(), self.config.clone());
        let purge = move || purging::make_room(&config.storage, |order| store.purge_by(order));
        let purge = Arc::new(purge);
        loop {
            disk_watch::store_takes_writes(self.store.clone(), purge.clone()).await;
            // Somebody may have made room by deleting what the next start needs. Until that is written,
            // it is in this process only.
            let shared = self.clone();
            let saved = tokio::task::spawn_blocking(move || deleted::save(&shared)).await;
            if saved.unwrap_or(false) {
                return;
            }
            tokio::time::sleep(deleted::RETRY).await;
        }
    }

    /// Notes that the server is about to end.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// Whether the server is about to end.
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}
