//! Lets a leader's last COMMIT share its packet with the next proposal, as long as that pays.
//!
//! A client that waits for each answer sends its next write some microseconds later. A COMMIT of its own would wake
//! each follower just before the proposal does. The thread that has answered therefore looks for the next write for a
//! moment. No request under way waits for such a COMMIT, and any other packet takes it along at once.
//!
//! The price: followers apply the last write of a series later by that moment, and the thread reads no link meanwhile.

use crate::storage::log_queue::Vigil;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The experience with waiting for the next proposal.
#[derive(Debug)]
pub struct LastCommit {
    vigil: Mutex<Vigil>,
    /// Counts the times that entries were proposed.
    proposals: AtomicU64,
}

/// The state of proposals when a COMMIT was queued.
#[derive(Debug, Clone, Copy)]
pub struct Queued(u64);

impl Default for LastCommit {
    fn default() -> Self {
        Self {
            vigil: Mutex::new(Vigil::doubtful()),
            proposals: AtomicU64::new(0),
        }
    }
}

impl LastCommit {
    /// Notes that proposals are queued for the followers.
    pub fn proposed(&self) {
        self.proposals.fetch_add(1, Relaxed);
    }

    /// Notes that the last COMMIT is queued. The node must still be locked.
    pub fn queued(&self) -> Queued {
        Queued(self.proposals.load(Relaxed))
    }

    /// Returns when the next proposal is queued, or when the COMMIT should be sent alone. The node must not be locked.
    pub fn wait(&self, queued: Queued) {
        if let Some(mut vigil) = self.vigil.try_lock() {
            vigil.keep(|| self.proposals.load(Relaxed) != queued.0);
        }
    }
}
