//! Limits the time for which a Grevy leader that sends only pings may keep a joining server from an election.

use super::{Learner, LearnerKind, Phase};
use crate::common::{Common, RoleEnded};
use crate::time::Time;
use alloc::collections::BTreeSet;
use grevy_proto::ServerId;
use grevy_proto::election::{Notification, PeerState};

/// Signs that other voters need a server that joins.
#[derive(Debug, Default)]
pub(super) struct Demand {
    /// Whether another voter has looked for a leader in another round.
    is_needed: bool,
    /// The voters that look for a leader now, and can vote. Java servers are left out, because they do not tell when they stop.
    looking: BTreeSet<ServerId>,
    /// Since when this server waits for the leader although it is needed.
    kept_since: Option<Time>,
}

impl Learner {
    /// Notes whether a server looks for a leader. `round`: that of this server's last election.
    pub fn note_vote(&mut self, common: &Common, round: i64, from: ServerId, said: &Notification) {
        let looks = said.state == PeerState::Looking && common.is_voter(from);
        self.demand.is_needed |= looks && said.round != round;
        match looks && common.may_be_grevy(from) && common.is_voter(said.leader) {
            true => self.demand.looking.insert(from),
            false => self.demand.looking.remove(&from),
        };
    }

    /// Forgets the vote of a server that is gone.
    pub fn forget_vote(&mut self, server: ServerId) {
        self.demand.looking.remove(&server);
    }

    /// Starts or ends the time for which the leader may keep this server waiting.
    pub fn note_wait(&mut self, common: &Common, now: Time) {
        let demand = &self.demand;
        let is_free = |server| server == common.me || demand.looking.contains(&server);
        let waits = match self.phase {
            // An observer at a follower can try the other servers.
            Phase::Promised => demand.is_needed || self.master.is_some(),
            // Others may get a long snapshot meanwhile, which a single voter's election must not end.
            // After many attempts, the transfer gets all the time that it needs, as at the leader.
            Phase::Entered => {
                self.kind == LearnerKind::Follower
                    && common.members.is_quorum(is_free)
                    && common.agreement() < common.timing.init
            }
            _ => false,
        };
        let is_kept = waits && common.may_be_grevy(self.dials());
        self.demand.kept_since = is_kept.then(|| demand.kept_since.unwrap_or(now));
    }

    /// When this server leaves a leader that sends only pings.
    pub fn gives_up_at(&self, common: &Common) -> Option<Time> {
        Some(self.demand.kept_since? + common.agreement())
    }

    /// Ends the role if the leader has kept this server waiting for too long.
    pub fn check_wait(&self, common: &Common, now: Time) -> Result<(), RoleEnded> {
        if self.gives_up_at(common).is_none_or(|at| now < at) {
            return Ok(());
        }
        let why = match (self.phase, self.dials() == self.leader) {
            (Phase::Entered, _) => {
                "the leader has no quorum yet, and enough other voters look for a leader; \
                 check the network between these and the leader"
            }
            (_, true) => {
                "the leader has not begun to send its history, and another voter looks for a leader"
            }
            (_, false) => {
                "the follower that serves this observer has not begun to send its history"
            }
        };
        Err(RoleEnded(why.into()))
    }
}
