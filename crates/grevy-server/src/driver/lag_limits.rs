//! Fits the limits for waiting transactions to the memory that the tree leaves, and frees the room that they have needed.

use super::Driver;
use crate::budget::Budget;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(500);
/// Longest wait for the node. The surplus may be large, and counts for no limit.
const PATIENCE: Duration = Duration::from_millis(10);

impl Driver {
    /// Follows the size of the tree until the server stops.
    pub(crate) async fn fit_lag_limits(self: Arc<Self>) {
        let mut fitted = Budget::default();
        loop {
            if let Some(peers) = &self.peers
                && let Some(budget) = self.budget_beside_tree().filter(|it| *it != fitted)
            {
                fitted = budget;
                self.node
                    .lock()
                    .limit_lag(budget.lag(), budget.lag_behind_snapshot());
                peers.links().set_budget(budget);
            }
            self.free_surplus();
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Returns a function that tells the memory of all that waits to be sent to other servers.
    pub(crate) fn gauge_of_queues(self: &Arc<Self>) -> impl Fn() -> usize + Send + use<> {
        let driver = self.clone();
        move || driver.peers.as_ref().map_or(0, |it| it.links().memory())
    }

    /// Does nothing while the node is busy for long. A server that runs alone has little surplus, and does not wait at all.
    fn free_surplus(&self) {
        let patience = self.peers.as_ref().map_or(Duration::ZERO, |_| PATIENCE);
        let node = self.node.try_lock_for(patience);
        let surplus = node.map(|mut node| node.take_surplus());
        if let Some(surplus) = surplus.filter(|it| !it.is_empty()) {
            tokio::task::spawn_blocking(move || drop(surplus));
        }
    }

    /// Returns `None` while a long write has the tree, or the next tree is loaded.
    fn budget_beside_tree(&self) -> Option<Budget> {
        let tree = self.tree.try_glance()?;
        (!self.tree.is_withdrawn()).then(|| Budget::default().beside(tree.memory()))
    }
}
