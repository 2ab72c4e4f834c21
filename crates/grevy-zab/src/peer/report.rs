//! Reports for operators on a server's part in its ensemble. Nothing here changes anything.

use super::{Peer, Role};
use crate::election::VoterStatus;
use crate::learner::LearnerKind;
use crate::output::LinkId;
use crate::stall::Stall;
use crate::time::Time;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

/// Phase of a server in the protocol, or of a learner in the eyes of its leader. Source:
/// `QuorumPeer.ZabState`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// It looks for a leader.
    Election,
    /// A quorum agrees on an epoch.
    Discovery,
    /// A quorum takes over the leader's history.
    Synchronisation,
    /// Transactions are proposed and committed.
    Broadcast,
}

/// Writes ZooKeeper's word for the phase.
impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Election => "election",
            Self::Discovery => "discovery",
            Self::Synchronisation => "synchronization",
            Self::Broadcast => "broadcast",
        })
    }
}

/// A learner as its leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LearnerReport {
    /// Its connection.
    pub link: LinkId,
    /// Its number; `None` if it has not told it, or will not before its lost history is replaced.
    pub server: Option<ServerId>,
    /// Whether it gets committed transactions only.
    pub observer: bool,
    /// Its phase.
    pub phase: Phase,
    /// The last transaction that it says is durable; -1 if it has not said, as observers never do.
    pub acked: Zxid,
    /// Traffic on its connection.
    pub traffic: Traffic,
}

/// Traffic on a connection to a learner. Source: `LearnerHandler.getLearnerHandlerInfo`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Traffic {
    /// When the connection began.
    pub since: Time,
    /// Packets to the learner.
    pub sent: u64,
    /// Packets from it.
    pub received: u64,
    /// Those of them that were requests of its clients, or questions about their sessions.
    pub requests: u64,
    /// Zxid of the last packet to it; -1 before the first.
    pub last_zxid: Zxid,
}

impl Traffic {
    pub(crate) fn since(since: Time) -> Self {
        Self {
            since,
            sent: 0,
            received: 0,
            requests: 0,
            last_zxid: Zxid(-1),
        }
    }

    pub(crate) fn sent(&mut self, packet: &Packet) {
        self.sent += 1;
        match packet {
            Packet::Proposal { zxid, .. }
            | Packet::Commit(zxid)
            | Packet::CommitAndActivate { zxid, .. }
            | Packet::Inform { zxid, .. }
            | Packet::InformAndActivate { zxid, .. }
            | Packet::Ping { zxid, .. }
            | Packet::NewLeader { zxid, .. }
            | Packet::Diff(zxid)
            | Packet::Trunc(zxid)
            | Packet::Snap(zxid) => self.last_zxid = *zxid,
            _ => {}
        }
    }

    pub(crate) fn reset(&mut self) {
        *self = Self::since(self.since);
    }
}

/// Another voter, as far as is known here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoterReport {
    /// Its number.
    pub server: ServerId,
    /// Whether the election connection is up; `None` before the first attempt has ended.
    pub connected: Option<bool>,
    /// The server that it votes for in the present election, or follows already.
    pub supports: Option<ServerId>,
    /// Whether it says that it looks for a leader, but does not vote, as it may have lost something.
    pub abstains: bool,
}

impl Peer {
    /// The server's present phase.
    pub fn phase(&self) -> Phase {
        match &self.role {
            Role::Draining { .. } | Role::Looking(_) | Role::Retired => Phase::Election,
            Role::Leading(leader) => leader.report_phase(),
            Role::Learning(learner) => learner.report_phase(),
        }
    }

    /// Whether this server takes no part, because its data is another ensemble's.
    pub fn is_refuted(&self) -> bool {
        self.voter_status == VoterStatus::Refuted
    }

    /// Whether this server does not vote because it had no data when it started, although it may
    /// have acknowledged some before.
    pub fn abstains(&self) -> bool {
        let heals = matches!(&self.role, Role::Learning(it) if it.kind() == LearnerKind::Healing);
        self.voter_status == VoterStatus::Abstaining || heals
    }

    /// Whether this server takes no part, because both it and its ensemble have data.
    pub fn is_kept_out(&self) -> bool {
        self.common.is_kept_out
    }

    /// The server that this one votes for, tries to follow or follows; itself if it leads.
    pub fn candidate(&self) -> Option<ServerId> {
        match &self.role {
            Role::Draining { .. } | Role::Retired => None,
            Role::Looking(election) => election.votes_for(),
            Role::Leading(_) => Some(self.common.me),
            Role::Learning(learner) => Some(learner.leader),
        }
    }

    /// The server that this learner is connected to, or tries to be: the leader, or a follower that
    /// serves observers.
    pub fn master(&self) -> Option<ServerId> {
        match &self.role {
            Role::Learning(learner) => Some(learner.dials()),
            _ => None,
        }
    }

    /// Whether the state after `zxid` may hold parts of later transactions, because a Java server has sent its snapshot during writes.
    pub fn is_fuzzy_at(&self, zxid: Zxid) -> bool {
        zxid < self.common.fuzzy_until
    }

    /// Whether the leader that this learner follows tells others of its history, as only Grevy does.
    pub fn leader_tells_its_past(&self) -> bool {
        let pasts = &self.common.pasts;
        matches!(&self.role, Role::Learning(learner) if pasts.contains_key(&learner.leader))
    }

    /// Whether this learner is connected to the leader itself, or tries to be.
    pub fn learns_from_leader(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.dials() == learner.leader)
    }

    /// The epoch that this server serves in, or that its history is from.
    pub fn epoch(&self) -> Epoch {
        match &self.role {
            Role::Leading(leader) if leader.is_established() => leader.epoch(),
            Role::Learning(learner) if learner.serves() => learner.epoch(),
            _ => self.common.epochs.current,
        }
    }

    /// Reports on the learners of this leader, or on the observers of this follower.
    pub fn learner_reports(&self) -> Vec<LearnerReport> {
        let serving = match &self.role {
            Role::Leading(leader) => Some(leader),
            _ => self.relay.as_ref(),
        };
        serving.map_or(Vec::new(), |serving| serving.report_learners().collect())
    }

    /// Whether observers may be connected to it: it leads, or follows and serves them.
    pub fn serves_observers(&self) -> bool {
        matches!(self.role, Role::Leading(_)) || self.relay.is_some()
    }

    /// Number of connections to this leader, or to this follower that serves observers.
    pub fn link_count(&self) -> usize {
        match &self.role {
            Role::Leading(leader) => leader.link_count(),
            _ => self.relay.as_ref().map_or(0, |relay| relay.link_count()),
        }
    }

    /// Last durable transaction of each voter, as this leader knows it.
    pub fn acked(&self) -> impl Iterator<Item = (ServerId, Zxid)> {
        let acked = match &self.role {
            Role::Leading(leader) => Some(leader.acked()),
            _ => None,
        };
        acked.into_iter().flatten()
    }

    /// Restarts the count of the observers' traffic.
    pub fn reset_observer_traffic(&mut self) {
        if let Some((serving, _)) = self.serving() {
            serving.reset_observer_traffic();
        }
    }

    /// Whether a quorum confirms the present leader before a sync is answered. ZooKeeper's leaders
    /// ask nobody, so that a read behind the sync may miss what another leader has committed.
    pub fn confirms_syncs(&self) -> bool {
        match &self.role {
            Role::Leading(_) => true,
            Role::Learning(_) => self.common.leader_confirms,
            Role::Draining { .. } | Role::Looking(_) | Role::Retired => false,
        }
    }

    /// Whether this leader serves one of ZooKeeper's servers at this link. The first release of Grevy looks like these.
    pub fn serves_java(&self, link: LinkId) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_java(link))
    }

    /// The followers among [such servers](Peer::serves_java).
    pub fn java_followers(&self) -> Vec<(LinkId, ServerId)> {
        let learners = self.learners().into_iter();
        let followers = learners.filter(|(link, _, observes)| !observes && self.serves_java(*link));
        followers.map(|(link, server, _)| (link, server)).collect()
    }

    /// Returns the time for which the disk has had work and finished none. Call this about once a second with the same `stall`.
    pub fn look_at_disk(&self, stall: &mut Stall, now: Time) -> Duration {
        stall.look(&self.common, now)
    }

    /// Number of syncs that wait for this leader to be confirmed.
    pub fn pending_syncs(&self) -> usize {
        match &self.role {
            Role::Leading(leader) => leader.pending_syncs(),
            _ => 0,
        }
    }

    /// The other voters, in the configuration in force or the proposed one.
    pub fn voter_reports(&self) -> Vec<VoterReport> {
        let me = self.common.me;
        let voters = self.common.members.voters().into_iter();
        voters
            .filter(|server| *server != me)
            .map(|server| VoterReport {
                server,
                connected: self.common.connected.get(&server).copied(),
                supports: match &self.role {
                    Role::Looking(election) => election.supports(server),
                    Role::Leading(leader) if leader.is_supported_by(server) => Some(me),
                    _ => None,
                },
                abstains: match &self.role {
                    Role::Looking(election) => election.abstains(server),
                    _ => false,
                },
            })
            .collect()
    }
}
