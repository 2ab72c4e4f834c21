//! All connections of the quorum port.

use super::link::Link;
use super::queue::{self, Crowd, Queue};
use crate::budget::Budget;
use crate::wire::{Reader, Wire};
use grevy_zab::LinkId;
use hashbrown::HashMap;
use parking_lot::{Mutex, RwLock};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// The connections by id.
#[derive(Debug, Default)]
pub struct Links {
    map: RwLock<HashMap<LinkId, Arc<Link>>>,
    next: AtomicU32,
    removed: Notify,
    crowd: Crowd,
    /// The limits of the queues for learners.
    budget: Mutex<Budget>,
}

impl Links {
    /// Adds a connection. Its other end may be silent for `patience`.
    pub(super) fn add(
        &self,
        wire: Wire,
        address: SocketAddr,
        dialled: bool,
        patience: Duration,
    ) -> (Arc<Link>, Reader) {
        let Wire { reader, writer, .. } = wire;
        let mut map = self.map.write();
        let id = loop {
            let id = LinkId(self.next.fetch_add(1, Ordering::Relaxed));
            if !map.contains_key(&id) {
                break id;
            }
        };
        let queue = match dialled {
            true => Queue::to_leader(),
            false => Queue::to_learner(self.crowd.clone(), *self.budget.lock()),
        };
        let link = Arc::new(Link::new(id, writer, queue, address, dialled, patience));
        map.insert(id, link.clone());
        (link, reader)
    }

    /// Sets the limits of all present and later queues for learners.
    pub(crate) fn set_budget(&self, budget: Budget) {
        *self.budget.lock() = budget;
        for link in self.map.read().values().filter(|link| !link.is_dialled()) {
            link.set_budget(budget);
        }
    }

    pub(super) fn remove(&self, id: LinkId) {
        self.map.write().remove(&id);
        self.removed.notify_one();
    }

    /// Closes all connections and waits for their end, which takes a limited time.
    pub(crate) async fn are_gone(&self) {
        for link in self.map.read().values() {
            link.hang_up();
        }
        while !self.is_empty() {
            self.removed.notified().await;
        }
    }

    /// A connection, unless it has ended.
    pub fn get(&self, id: LinkId) -> Option<Arc<Link>> {
        self.map.read().get(&id).cloned()
    }

    /// Whether much output waits behind a snapshot on some connection.
    pub(crate) fn have_long_queue(&self) -> bool {
        self.map.read().values().any(|link| link.has_long_queue())
    }

    /// Bytes of memory in all queues. Shared transactions count once.
    pub(crate) fn memory(&self) -> usize {
        let map = self.map.read();
        queue::memory(map.values().map(|link| link.copied_and_shared()))
    }

    /// Number of connections.
    pub fn len(&self) -> usize {
        self.map.read().len()
    }

    /// Whether there are no connections.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
