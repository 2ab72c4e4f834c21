//! Reports of the storage: what is durable, and what became of the history.

use super::{Peer, Role};
use crate::common::Epochs;
use crate::election::VoterStatus;
use crate::output::{LinkId, Output};
use crate::past::Written;
use crate::surplus::Surplus;
use crate::time::Time;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::Zxid;
use grevy_proto::quorum::{Packet, UNASKED};

impl Peer {
    /// Sets how many `bytes` of committed transactions may wait for the disk, and how many for a learner that needs files.
    /// The history in memory gets a quarter of `bytes`.
    pub fn limit_lag(&mut self, bytes: usize, behind_files: usize) {
        (self.common.most_lag, self.common.most_kept) = (bytes, behind_files);
        self.common.history.limit_bytes(bytes / 4);
    }

    /// Most bytes of committed transactions that may wait for the disk.
    pub fn most_lag(&self) -> usize {
        self.common.most_lag
    }

    /// Returns the memory that queues have needed for a backlog.
    pub fn take_surplus(&mut self) -> Surplus {
        let mut surplus = Surplus::default();
        surplus.take_from(&mut self.common.outputs);
        self.common.history.shrink(&mut surplus);
        if let Role::Learning(learner) = &mut self.role {
            learner.shrink(&mut surplus);
        }
        surplus
    }

    /// Reports for how long a snapshot has waited for one operation of its disk. Zero: the disk works again.
    pub fn snapshot_stalled(&mut self, lasted: Duration) {
        self.common.snapshot_stall.lasted = lasted;
        self.common.snapshot_stall.is_slow |= lasted > self.common.timing.sync;
    }

    /// Whether the storage is cutting or replacing the history. The state must not be read meanwhile.
    pub fn is_rewriting(&self) -> bool {
        self.common.rewriting
    }

    /// Reports that the log is durable up to `zxid`.
    pub fn log_synced(&mut self, now: Time, zxid: Zxid) {
        // The log may report transactions that were removed meanwhile.
        let zxid = zxid.min(self.common.history.last());
        self.common.durable = self.common.durable.max(zxid);
        match &mut self.role {
            Role::Leading(leader) => leader.log_synced(&mut self.common, now),
            Role::Learning(learner) => learner.log_synced(&mut self.common),
            Role::Draining { .. } | Role::Looking(_) => self.try_elect(now),
            Role::Retired => {}
        }
        self.advance(now);
    }

    /// Reports that the promises are durable.
    pub fn epochs_saved(&mut self, now: Time, epochs: Epochs) {
        // A server that has made way may enter the epoch that it was in before.
        let enters = matches!(&self.role, Role::Learning(learner) if learner.enters_as_follower(epochs.current));
        let is_filled = enters || epochs.current > self.common.epochs.current;
        self.common.epochs = epochs;
        self.common.kept = self.common.origin();
        self.voter_status = match self.voter_status {
            // A server that has promised an epoch is no beginner any more. Otherwise a new ensemble
            // would not get over a crash in which its leader had entered the first epoch.
            VoterStatus::Empty | VoterStatus::New => VoterStatus::Normal,
            // The server has the leader's history, which has everything that this server may have
            // lost.
            VoterStatus::Abstaining if self.emptied && (is_filled || self.never_had_a_say()) => {
                VoterStatus::Normal
            }
            other => other,
        };
        match &mut self.role {
            Role::Leading(leader) => leader.epochs_saved(&mut self.common, now),
            Role::Learning(learner) => {
                learner.epochs_saved(&mut self.common);
                if let Some(link) = learner.take_early_uptodate() {
                    self.handle_packet(now, link, Packet::UpToDate);
                }
            }
            Role::Draining { .. } | Role::Looking(_) => self.try_elect(now),
            Role::Retired => {}
        }
        self.advance(now);
    }

    /// Reports that the storage makes progress with loading the state, for a truncation or from a snapshot.
    /// A Grevy leader then keeps the connection. A Java leader would take the packet for a wrong answer to NEWLEADER.
    pub fn load_advanced(&mut self) {
        if let Role::Learning(learner) = &self.role
            && let Some(link) = learner.link()
            && self.common.leader_confirms
        {
            let (zxid, heard) = (UNASKED, Some(Vec::new()));
            self.common.send(link, Packet::Ping { zxid, heard });
        }
    }

    /// Sets whether a part of the history is only in memory, because files were deleted. No [`Output::Reload`] is ordered meanwhile.
    pub fn set_lacks_files(&mut self, lacks_files: bool) {
        self.common.lacks_files = lacks_files;
    }

    /// Orders a state with all of the history, as after a start. A leader may still take the further transactions back.
    pub(super) fn reload(&mut self) {
        let common = &mut self.common;
        let last = common.history.last();
        common.note(format!(
            "loading all transactions up to {last} from the files, for a voter that needs a snapshot; \
             clients of this server must connect again"
        ));
        common.history.commit(last);
        common.proposed_before_truncation = common.members.proposed().cloned();
        common.rewriting = true;
        common.output(Output::Reload);
    }

    /// Reports that [`Output::Truncate`] or [`Output::Reload`] is done.
    pub fn truncated(&mut self, now: Time) {
        self.rewritten(now);
    }

    /// Reports that [`Output::Truncate`] is impossible, and that the
    /// history still ends at `last`. Nothing that was to be appended behind the truncation may be.
    /// The server leaves its leader, and is sent a snapshot by it or the next.
    pub fn truncation_refused(&mut self, now: Time, last: Zxid, why: &str) {
        self.common.rewriting = false;
        self.doubt_traces();
        self.common.distrusted = true;
        self.common.history.restart(last);
        self.common.durable = last;
        let proposed = self.common.proposed_before_truncation.take();
        self.common.replace_configuration(proposed);
        match self.role {
            Role::Learning(_) => self.look(now, why.into()),
            _ => self.try_elect(now),
        }
        self.advance(now);
    }

    /// Reports that [`Output::InstallSnapshot`] is done.
    pub fn snapshot_installed(&mut self, now: Time) {
        // The state is the leader's now, also if the connection ends before UPTODATE.
        self.common.distrusted = false;
        if self.common.makes_way {
            // Transactions behind the snapshot may be missing until the epoch is entered.
            self.voter_status = VoterStatus::Abstaining;
            self.emptied = true;
        }
        self.rewritten(now);
    }

    fn rewritten(&mut self, now: Time) {
        self.common.rewriting = false;
        self.doubt_traces();
        match &mut self.role {
            Role::Learning(learner) => learner.settle(&mut self.common),
            _ => self.try_elect(now),
        }
        self.advance(now);
    }

    /// Reports that the snapshot after SNAP was received completely, and can be installed.
    pub fn snapshot_received(&mut self, now: Time, link: LinkId, zxid: Zxid) {
        if let Role::Learning(learner) = &mut self.role
            && learner.link() == Some(link)
        {
            learner.snapshot_received(&mut self.common, zxid);
        }
        self.advance(now);
    }

    /// Notes that something may be left of what clients have written: the transactions that were removed
    /// may have deleted it.
    fn doubt_traces(&mut self) {
        if let Written::Traces { .. } = self.common.written {
            self.common.written = Written::Data;
        }
    }
}
