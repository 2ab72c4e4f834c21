//! A server's part in the ensemble, as its caller asks for it.

use super::{Peer, Role};
use crate::common::{Common, Epochs};
use crate::leader::Leader;
use crate::membership::Memberships;
use crate::output::{LinkId, Output, Part};
use crate::time::Time;
use alloc::vec::Vec;
use grevy_proto::{Epoch, ServerId, Zxid};

impl Peer {
    /// Returns the next task.
    pub fn poll(&mut self) -> Option<Output> {
        let Some(output) = self.common.outputs.pop_front() else {
            // The next tasks begin at the start of the queue's memory, which is in the processor's cache.
            self.common.outputs.clear();
            return None;
        };
        match (&output, &mut self.role) {
            (Output::Became(part), _) => self.part = part.clone(),
            (Output::Send { link, packet }, Role::Leading(leader)) => {
                leader.count_sent(*link, packet);
            }
            _ => {}
        }
        Some(output)
    }

    /// The server's role, as of the outputs that were taken.
    pub fn part(&self) -> &Part {
        &self.part
    }

    /// This server's number.
    pub fn id(&self) -> ServerId {
        self.common.me
    }

    /// The members of the ensemble.
    pub fn members(&self) -> &Memberships {
        &self.common.members
    }

    /// The newest transaction that is known to be committed, or that was recovered.
    pub fn committed(&self) -> Zxid {
        self.common.history.committed()
    }

    /// The newest transaction of this server's history.
    pub fn last(&self) -> Zxid {
        self.common.history.last()
    }

    /// Number of transactions that are not known to be committed.
    pub fn outstanding(&self) -> usize {
        self.common.history.outstanding()
    }

    /// Number of transactions that a COMMIT of `zxid` would commit now. A learner that still joins commits none.
    pub fn run_up_to(&self, zxid: Zxid) -> usize {
        let history = &self.common.history;
        match &self.role {
            Role::Learning(learner) if learner.serves() => history.outstanding_up_to(zxid),
            _ => 0,
        }
    }

    /// The promises, as they are on the disk.
    pub fn epochs(&self) -> Epochs {
        self.common.epochs
    }

    /// The first zxid of the epoch that this server serves in. Its state includes every state that
    /// an earlier epoch has shown.
    pub fn reached(&self) -> Zxid {
        match &self.role {
            Role::Leading(leader) if leader.is_established() => Zxid::new(leader.epoch(), 0),
            Role::Learning(learner) if learner.serves() => Zxid::new(learner.epoch(), 0),
            _ => Zxid(-1),
        }
    }

    /// The leader that this server follows or observes, unless a follower stands between them.
    pub fn direct_leader(&self) -> Option<ServerId> {
        match &self.role {
            Role::Learning(it) if it.serves() && it.dials() == it.leader => Some(it.leader),
            _ => None,
        }
    }

    /// The connection to the leader that this server follows or observes.
    pub fn leader_link(&self) -> Option<LinkId> {
        match &self.role {
            Role::Learning(learner) if learner.serves() => learner.link(),
            _ => None,
        }
    }

    /// Whether this server learns over this connection, also before it serves.
    pub fn learns_over(&self, link: LinkId) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.link() == Some(link))
    }

    /// Whether the leader, this server or another, decides writes in the dialect of ClickHouse Keeper.
    pub fn has_dialect(&self) -> bool {
        self.leads() || self.common.leader_has_dialect
    }

    /// Whether this server is the established leader.
    pub fn leads(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_established())
    }

    /// Whether a learner's requests are accepted.
    pub fn serves_learner(&self, link: LinkId) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.serves(link))
    }

    /// The learners that this leader serves, without ZooKeeper's own servers.
    pub fn grevy_learners(&self) -> Vec<LinkId> {
        match &self.role {
            Role::Leading(leader) => leader.grevy_learners().collect(),
            _ => Vec::new(),
        }
    }

    /// Whether this server belongs to an ensemble, and does not run alone.
    pub fn is_member(&self) -> bool {
        self.common.timing.tick > core::time::Duration::ZERO
    }

    /// The learners of a leader, or of a follower: connection, number, and whether each observes.
    pub fn learners(&self) -> Vec<(LinkId, ServerId, bool)> {
        let serving = match &self.role {
            Role::Leading(leader) => Some(leader),
            _ => self.relay.as_ref(),
        };
        serving.map_or(Vec::new(), |serving| serving.learners().collect())
    }

    /// The leader, or the part of a follower that serves observers, with the common state.
    pub(super) fn serving(&mut self) -> Option<(&mut Leader, &mut Common)> {
        let serving = match &mut self.role {
            Role::Leading(leader) => Some(leader),
            _ => self.relay.as_mut(),
        };
        Some((serving?, &mut self.common))
    }

    /// Returns the server behind a connection to this leader, if it has introduced itself.
    pub fn learner(&self, link: LinkId) -> Option<ServerId> {
        match &self.role {
            Role::Leading(leader) => leader.learner(link),
            _ => None,
        }
    }

    /// Whether the voter behind a connection to this leader has served since its start. It may still hold clients.
    pub fn is_survivor(&self, link: LinkId) -> bool {
        self.has_served(link)
            && self
                .learner(link)
                .is_some_and(|it| self.common.is_voter(it))
    }

    /// The number of observers that this leader brings up to date, if the learner behind a connection has served since its start.
    pub fn observers_with_survivor(&self, link: LinkId) -> Option<usize> {
        match &self.role {
            Role::Leading(leader) if self.has_served(link) => Some(leader.observers_with_diff()),
            _ => None,
        }
    }

    fn has_served(&self, link: LinkId) -> bool {
        let past = self.learner(link).and_then(|it| self.common.pasts.get(&it));
        past.is_some_and(|past| past.served_in > Epoch(0))
    }

    /// When [`Peer::handle_timeout`] is due next.
    pub fn next_timeout(&self) -> Option<Time> {
        let times = [self.next_of_role(), self.asking.as_ref().map(|it| it.next)];
        times.into_iter().flatten().min()
    }

    fn next_of_role(&self) -> Option<Time> {
        match &self.role {
            Role::Draining { until, .. } if self.common.is_settled() => Some(*until),
            Role::Learning(learner) => match &self.relay {
                Some(relay) => relay.next_timeout(),
                None => learner
                    .redials_at()
                    .or(learner.gives_up_at(&self.common))
                    .or(self.passes_over_at()),
            },
            Role::Draining { .. } | Role::Retired => None,
            Role::Looking(election) => {
                let times = [election.next_timeout(), self.waits_until()];
                times.into_iter().flatten().min()
            }
            Role::Leading(leader) => leader.next_timeout(),
        }
    }
}
