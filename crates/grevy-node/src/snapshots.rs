//! Decides when snapshots are taken: after enough transactions, on request, and for learners.

use crate::node::{ForLearners, Node};
use crate::output::{Output, Service};
use crate::time::Now;
use core::time::Duration;
use grevy_tree::Tree;

impl Node {
    /// Reports that the requested snapshot can be sent to learners while it is still being written.
    /// Without this call, they wait for its end.
    pub fn snapshot_readable(&mut self, now: Now) {
        if self.snapshot_for_learners == ForLearners::Running {
            self.peer.snapshot_readable(now.time);
            self.follow_up(now);
        }
    }

    /// See [`Peer::snapshot_stalled`](crate::Peer::snapshot_stalled).
    pub fn snapshot_stalled(&mut self, lasted: Duration) {
        self.peer.snapshot_stalled(lasted);
    }

    /// Reports the end of the requested snapshot. `written`: it did not fail.
    pub fn snapshot_done(&mut self, now: Now, written: bool) {
        self.snapshot_running = false;
        self.snapshot_is_routine = false;
        if self.snapshot_for_learners == ForLearners::Running {
            self.snapshot_for_learners = ForLearners::No;
            self.peer.snapshot_ready(now.time, written);
            self.follow_up(now);
        }
    }

    /// Whether the snapshot that is being written is for learners, or they wait for the next one.
    pub fn learners_wait_for_snapshot(&self) -> bool {
        self.snapshot_for_learners != ForLearners::No
    }

    /// Whether the running snapshot should be finished soon, even if clients notice. That is so if learners
    /// wait for the next one, or if no client is served or no write is committed before they have this one.
    pub fn is_snapshot_urgent(&self) -> bool {
        match self.snapshot_for_learners {
            ForLearners::No => false,
            ForLearners::Wanted => true,
            ForLearners::Running => {
                self.service != Service::Open
                    || self.peer.keeps_learner_waiting()
                    || self.lacks_quorum()
            }
        }
    }

    /// Whether this server leads, and the voters that are up to date are no quorum.
    fn lacks_quorum(&self) -> bool {
        let quorum = &self.peer.members().committed().quorum;
        self.peer.leads() && !quorum.is_quorum(|server| self.peer.is_in_sync(server))
    }

    /// Whether the running snapshot may be given up. Nobody has asked for it, and learners wait for a
    /// newer one, which begins as soon as this one has ended.
    pub fn is_snapshot_superseded(&self) -> bool {
        self.snapshot_is_routine && self.snapshot_for_learners == ForLearners::Wanted
    }

    /// Begins a snapshot, unless one is being written. Returns whether it began.
    pub fn take_snapshot(&mut self, tree: &mut Tree) -> bool {
        if self.snapshot_running {
            return false;
        }
        self.snapshot_running = true;
        (self.snapshot_is_required, self.snapshot_is_put_off) = (false, false);
        self.snapshot_at = None;
        self.draw_snapshot_thresholds();
        let info = tree.start_snapshot();
        self.outputs.push_back(Output::Snapshot(info));
        // Learners need a snapshot of everything committed: they may have more than an older one
        // (P26).
        let is_recent = info.zxid >= self.peer.committed();
        if self.snapshot_for_learners == ForLearners::Wanted && is_recent {
            self.snapshot_for_learners = ForLearners::Running;
            self.peer.snapshot_started(info.zxid);
        }
        true
    }

    /// Has a snapshot taken of everything that is queued by now, because files were deleted.
    pub fn files_lost(&mut self, tree: &mut Tree) {
        self.txns_until_snapshot = 0;
        self.snapshot_is_required = true;
        self.count_towards_snapshot(tree);
    }

    /// See [`Peer::set_lacks_files`](crate::Peer::set_lacks_files).
    pub fn set_lacks_files(&mut self, lacks_files: bool) {
        self.peer.set_lacks_files(lacks_files);
    }

    /// Counts the transactions that the start has replayed from the log towards the next snapshot. Otherwise a server that
    /// restarts often would never take one.
    pub fn count_replayed(&mut self, txns: u64) {
        self.txns_until_snapshot = self.txns_until_snapshot.saturating_sub(txns);
    }

    /// Whether a snapshot for learners can begin.
    pub(crate) fn owes_snapshot(&self) -> bool {
        self.snapshot_for_learners == ForLearners::Wanted && !self.snapshot_running
    }

    /// Whether a required snapshot has waited for another one that has ended. No further transaction may come to begin it.
    pub(crate) fn has_overdue_snapshot(&self) -> bool {
        self.snapshot_is_put_off && !self.snapshot_running
    }

    pub(crate) fn count_towards_snapshot(&mut self, tree: &mut Tree) {
        self.txns_until_snapshot = self.txns_until_snapshot.saturating_sub(1);
        let is_due = self.txns_until_snapshot == 0 || self.bytes_until_snapshot == 0;
        if is_due && self.snapshot_at.is_none() && !self.snapshot_running {
            // The snapshot will be of the state before a log file. People copy the newest snapshot and
            // log alone, or delete all older ones.
            if self.queued > self.applied {
                self.outputs.push_back(Output::Roll);
            }
            self.snapshot_at = Some(self.queued);
        }
        let is_required = self.snapshot_is_required;
        self.snapshot_is_put_off = is_required && self.snapshot_running;
        let is_reached = |end| end <= self.applied && !self.peer.is_fuzzy_at(self.applied);
        if self.snapshot_at.is_some_and(is_reached) && self.take_snapshot(tree) {
            let is_for_learners = self.snapshot_for_learners == ForLearners::Running;
            self.snapshot_is_routine = !is_required && !is_for_learners;
        }
    }

    /// Draws the next thresholds: between half of `snapCount` and all of it, and likewise for the
    /// size. So the servers of an ensemble do not take their snapshots together. Source:
    /// `SyncRequestProcessor.resetSnapshotStats`.
    pub(crate) fn draw_snapshot_thresholds(&mut self) {
        self.txns_until_snapshot = self.draw(self.config.snap_count);
        self.bytes_until_snapshot = match self.config.snap_size {
            Some(limit) => self.draw(limit),
            None => u64::MAX,
        };
    }

    /// Draws a number from half of `limit` to all of it (xorshift).
    fn draw(&mut self, limit: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let half = (limit / 2).max(1);
        half + self.random % half
    }
}
