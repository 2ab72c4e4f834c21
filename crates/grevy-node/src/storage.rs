//! Reports of the storage: which of the node's tasks are done, or have failed.

use crate::node::Node;
use crate::time::Now;
use alloc::vec::Vec;
use grevy_proto::{Epoch, Zxid};
use grevy_tree::Tree;
use grevy_zab::{Epochs, LinkId, LogEntry};

impl Node {
    /// Reports that the log is durable up to `zxid`.
    pub fn log_synced(&mut self, now: Now, zxid: Zxid) {
        if self.failure.is_none() {
            self.peer.log_synced(now.time, zxid);
            self.follow_up(now);
        }
    }

    /// Reports that the epochs are durable.
    pub fn epochs_saved(&mut self, now: Now, accepted: Epoch, current: Epoch) {
        if self.failure.is_none() {
            self.peer
                .epochs_saved(now.time, Epochs { accepted, current });
            self.follow_up(now);
        }
    }

    /// Reports that loading the state makes progress, for a truncation or from the leader's snapshot.
    /// Without such calls, the leader keeps the connection for `initLimit` only.
    pub fn load_advanced(&mut self, now: Now) {
        if self.failure.is_none() {
            self.peer.load_advanced();
            self.follow_up(now);
        }
    }

    /// Reports that [`Truncate`](crate::Output::Truncate) is done, and that the tree is at `zxid` at most.
    pub fn truncated(&mut self, now: Now, zxid: Zxid) {
        if self.failure.is_none() {
            self.applied = self.applied.min(zxid);
            self.peer.truncated(now.time);
            self.follow_up(now);
        }
    }

    /// Reports that [`Truncate`](crate::Output::Truncate) is impossible. The history still ends at `zxid`, and the
    /// tree was rebuilt from all of it.
    pub fn truncation_refused(&mut self, now: Now, zxid: Zxid, why: &str) {
        if self.failure.is_none() {
            self.forget_closed_upgrades();
            self.queue.clear();
            self.queued = zxid;
            self.applied = zxid;
            self.drop_clients();
            self.peer.truncation_refused(now.time, zxid, why);
            self.follow_up(now);
        }
    }

    /// Reports that the snapshot after SNAP was received completely. It is durable under another
    /// name, and its state can replace the tree.
    pub fn snapshot_received(&mut self, now: Now, link: LinkId, zxid: Zxid) {
        self.peer.snapshot_received(now.time, link, zxid);
        self.follow_up(now);
    }

    /// Reports that the snapshot after SNAP was received completely, but has nothing to do with the
    /// state here. A client wrote that while this server ran alone, so the snapshot does not
    /// replace it.
    pub fn strange_snapshot_received(&mut self, now: Now) {
        self.peer.keep_out(now.time);
        self.follow_up(now);
    }

    /// Reports that [`InstallSnapshot`](crate::PeerOutput::InstallSnapshot) is done, and that `tree` has taken the place of the
    /// old one.
    pub fn snapshot_installed(&mut self, now: Now, tree: &Tree) {
        if self.failure.is_none() {
            self.applied = tree.last_zxid();
            self.note_written_since(tree);
            self.note_source_of_state();
            self.peer.snapshot_installed(now.time);
            self.follow_up(now);
        }
    }

    /// Hands over the entries for [`ReadLog`](crate::PeerOutput::ReadLog); `None`: the files do not have all of them.
    pub fn log_read(&mut self, now: Now, link: LinkId, entries: Option<Vec<LogEntry>>) {
        self.peer.log_read(now.time, link, entries);
        self.follow_up(now);
    }
}
