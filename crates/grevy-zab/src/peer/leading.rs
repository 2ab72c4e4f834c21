//! Requests to a leader: proposals, syncs, and data for learners.

use super::{Peer, Role};
use crate::history::LogEntry;
use crate::leader::{Leader, ProposeError};
use crate::membership::EnsembleMembers;
use crate::output::LinkId;
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;
use grevy_proto::{Epoch, ServerId, Zxid};

/// Time for which a learner leaves out a leader with another state. Other learners may apply the same transaction later.
const TIME_TO_MEET: Duration = Duration::from_secs(2);

impl Peer {
    /// The zxid of the next proposal.
    pub fn next_zxid(&self) -> Zxid {
        match &self.role {
            Role::Leading(leader) => leader.next_zxid(),
            _ => self.common.history.last().next(),
        }
    }

    /// Proposes a transaction. A `configuration` takes effect once it is committed.
    ///
    /// # Errors
    /// This server does not lead, or `zxid` is not [`Peer::next_zxid`].
    pub fn propose(
        &mut self,
        now: Time,
        zxid: Zxid,
        entry: Arc<[u8]>,
        configuration: Option<Arc<EnsembleMembers>>,
    ) -> Result<(), ProposeError> {
        let Role::Leading(leader) = &mut self.role else {
            return Err(ProposeError::NotLeading);
        };
        leader.propose(&mut self.common, now, zxid, entry, configuration)
    }

    /// Whether this server leads, and has lately heard a quorum that has its data.
    pub fn hears_quorum(&self, now: Time) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.hears_quorum(&self.common, now))
    }

    /// Whether this server leads, and has lately heard `server`, or is that server.
    pub fn hears(&self, server: ServerId, now: Time) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.hears(server, &self.common, now))
    }

    /// Whether this server leads only until a proposed reconfiguration is committed. Later proposals would reach no learner.
    pub fn hands_over(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.hands_over(&self.common))
    }

    /// Whether the epoch's zxids are used up, so that nothing more can be proposed.
    pub fn is_exhausted(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_exhausted(&self.common))
    }

    /// Whether a leader may propose a [restore](grevy_proto::restore) that ZooKeeper's own servers
    /// cannot take: none of them follows.
    pub fn may_restore(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.may_restore())
    }

    /// Begins `epoch` or a later one. A server that runs alone does that at once. A leader steps
    /// down for it, and tells the next leader. If that one has begun an earlier epoch before it hears
    /// of this, the order has to be given again.
    pub fn begin_epoch(&mut self, now: Time, epoch: Epoch, why: &str) {
        self.common.least_epoch = self.common.least_epoch.max(epoch);
        let is_member = self.is_member();
        match &mut self.role {
            Role::Leading(leader) if !is_member => leader.skip_to(epoch),
            _ => self.step_down(now, why),
        }
    }

    /// Stops leading or following, and looks for a leader.
    pub fn step_down(&mut self, now: Time, why: &str) {
        self.look(now, why.into());
        self.advance(now);
    }

    /// Leaves the leader, because the state of this learner does not match its history. That leader
    /// or the next sends a snapshot. The leader's state may be the wrong one, so the learners that leave get time to elect another leader.
    pub fn distrust(&mut self, now: Time, why: &str) {
        if let Role::Learning(learner) = &self.role {
            self.common.distrusted = true;
            let (leader, until) = (learner.leader, now + TIME_TO_MEET);
            match self.votes() {
                true => self.unreachable.leave_out(leader, until),
                false => self.put_off = Some((leader, until)),
            }
            self.step_down(now, why);
        }
    }

    /// Like [`Peer::distrust`], but a voter keeps its state if another Grevy leader is elected at once. That leader's first digest decides then.
    ///
    /// A busy leader leaves unapplied transactions behind. The successor would have to reload its state for a quorum that
    /// asks for snapshots, and the leader with the wrong state would be elected again meanwhile.
    pub fn dissent(&mut self, now: Time, why: &str) {
        if let Role::Learning(learner) = &self.role
            && self.votes()
            && !self.common.distrusted
        {
            self.dissent = Some((learner.leader, now + TIME_TO_MEET));
        }
        self.distrust(now, why);
    }

    pub(super) fn end_dissent(&mut self, now: Time, elected: ServerId) {
        let is_replaced = |(left, until)| left != elected && now < until;
        // A Java leader's digest may differ because of its locale, and would hide wrong data here.
        let is_grevy = self.common.pasts.contains_key(&elected);
        if self.dissent.take().is_some_and(is_replaced) && is_grevy {
            self.common.distrusted = false;
        }
    }

    /// Handles a sync from a learner or (`None`) from a client of this server.
    pub fn sync(&mut self, link: Option<LinkId>) {
        if let Role::Leading(leader) = &mut self.role {
            leader.sync(&mut self.common, link);
        }
    }

    /// Pings a leader's learners now. [`Peer::open_pings`] shows who answers.
    pub fn ping_learners(&mut self) {
        if let Role::Leading(leader) = &mut self.role {
            leader.ping(&mut self.common);
        }
    }

    /// The numbers of the pings that each serving learner of a leader has yet to answer. Each link counts from 0.
    pub fn open_pings(&self) -> BTreeMap<LinkId, Range<u64>> {
        match &self.role {
            Role::Leading(leader) => leader.open_pings(),
            _ => BTreeMap::new(),
        }
    }

    /// Number of syncs of this server's own clients that are done since it began to lead.
    pub fn syncs_released(&self) -> u64 {
        match &self.role {
            Role::Leading(leader) => leader.syncs_released(),
            _ => 0,
        }
    }

    /// Reports that the snapshot for [`Output::TakeSnapshot`](crate::Output::TakeSnapshot) is of
    /// the state at `zxid`.
    pub fn snapshot_started(&mut self, zxid: Zxid) {
        if let Some((serving, common)) = self.serving() {
            serving.snapshot_started(common, zxid);
        }
    }

    /// Reports that the snapshot for learners can be sent while it is still being written. Without this call,
    /// learners wait for its end, which may take longer than `initLimit`.
    pub fn snapshot_readable(&mut self, now: Time) {
        if let Some((serving, common)) = self.serving() {
            serving.snapshot_readable(common, now);
        }
    }

    /// Whether a learner waits for a snapshot of which it cannot be sent anything yet.
    pub fn keeps_learner_waiting(&self) -> bool {
        match &self.role {
            Role::Leading(leader) => leader.keeps_learner_waiting(),
            _ => self
                .relay
                .as_ref()
                .is_some_and(Leader::keeps_learner_waiting),
        }
    }

    /// Reports the end of the snapshot for learners. `written`: it is durable.
    pub fn snapshot_ready(&mut self, now: Time, written: bool) {
        if let Some((serving, common)) = self.serving() {
            serving.snapshot_ready(common, now, written);
        }
    }

    /// Hands over entries for [`Output::ReadLog`](crate::Output::ReadLog); `None`: the files lack
    /// some.
    pub fn log_read(&mut self, now: Time, link: LinkId, entries: Option<Vec<LogEntry>>) {
        if let Some((serving, common)) = self.serving() {
            serving.log_read(common, now, link, entries);
        }
    }

    /// Notes a transaction with a new configuration in the history of this learner.
    pub fn configuration_proposed(&mut self, now: Time, membership: Arc<EnsembleMembers>) {
        let version = membership.version;
        let before = self.common.members.committed_before(&membership);
        self.common.activate(before);
        self.common.propose_configuration(membership);
        if let Role::Learning(learner) = &mut self.role
            && let Some((zxid, leader)) = learner.activates.take_if(|(zxid, _)| zxid.0 == version)
        {
            self.activated(now, zxid, leader);
            self.advance(now);
        }
    }

    /// Whether a reconfiguration that gives `server` a vote could count on it.
    pub fn is_in_sync(&self, server: ServerId) -> bool {
        match &self.role {
            _ if server == self.common.me => true,
            Role::Leading(leader) => leader.can_count_on(&self.common, server),
            _ => false,
        }
    }
}
