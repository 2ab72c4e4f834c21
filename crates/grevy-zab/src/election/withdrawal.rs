//! A candidate that too few voters reach, on its election port or its quorum port.
//!
//! Votes are passed on, so a quorum would elect such a server again and again. Each elector sees only its own connections. The
//! candidate therefore withdraws itself, and its electors begin another round. It still votes for better candidates.

use super::rivals::told_quorum;
use super::vote::{Record, Vote};
use super::{Election, ElectionOutput, Peer, VoterStatus};
use crate::past::{Holds, Past};
use crate::time::Time;
use core::time::Duration;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{ServerId, Zxid};

/// The zxid in the vote of a server that has withdrawn. Java servers and earlier versions ignore the vote, which names nobody.
const WITHDRAWN: Zxid = Zxid(-2);
/// Time in which the others must elect a leader. They may not reach each other, or be frozen.
const CHANCE: Duration = Duration::from_secs(2);

/// A time in which this server lets others lead.
#[derive(Debug, Clone, Copy)]
pub(super) struct Yield {
    until: Time,
    /// The time since which no other server has had a leader.
    idle_since: Option<Time>,
}

impl Yield {
    /// The time at which this server stands again, unless another one finds a leader first.
    pub fn ends_at(self) -> Time {
        self.idle_since
            .map_or(self.until, |since| self.until.min(since + CHANCE))
    }
}

/// Whether the sender tells that it is no candidate at present.
pub(crate) fn is_withdrawal(said: &Notification) -> bool {
    said.state == PeerState::Looking && said.zxid == WITHDRAWN
}

impl Election {
    /// Withdraws before `until` whenever the others can elect a leader among themselves.
    pub(crate) fn yield_until(&mut self, until: Time) {
        self.yields = Some(Yield {
            until,
            idle_since: None,
        });
    }

    /// Whether this server tells the others that it cannot be elected.
    pub(crate) fn has_withdrawn(&self) -> bool {
        self.has_withdrawn
    }

    /// The vote that the others are told.
    pub(super) fn told_vote(&self) -> Vote {
        match self.has_withdrawn {
            true => Vote {
                zxid: WITHDRAWN,
                ..self.candidate.vote(false, self.round())
            },
            false => self.proposal,
        }
    }

    /// Withdraws or stands again, as the connections demand.
    pub(super) fn review_candidacy(&mut self, now: Time) {
        if let Some(yields) = &mut self.yields {
            let has_leader = |it: &Peer| it.has_leader && it.connected == Some(true);
            let is_idle = !self.peers.values().any(has_leader);
            yields.idle_since = is_idle.then_some(yields.idle_since.unwrap_or(now));
        }
        self.yields.take_if(|it| now >= it.ends_at());
        let withdraws = self.proposal.leader == self.candidate.id
            && self.candidate.voter_status == VoterStatus::Normal
            && (self.is_cut_off() || self.yields.is_some() && self.is_dispensable());
        if core::mem::replace(&mut self.has_withdrawn, withdraws) != withdraws {
            self.outputs
                .retain(|it| !matches!(it, ElectionOutput::Send { .. }));
            self.send_all();
        }
    }

    /// Whether another server has withdrawn, and could tell if it stood again.
    pub(super) fn is_withdrawn(&self, server: ServerId) -> bool {
        let peer = self.peers.get(&server);
        peer.is_some_and(|it| it.has_withdrawn && it.connected != Some(false))
    }

    /// Begins another round if this server's candidate has withdrawn, because others may have taken up the vote. Also takes up
    /// the round of a server that has withdrawn, which ignores earlier votes.
    pub(super) fn hear_of_withdrawal(&mut self, from: ServerId, said: &Notification) {
        self.peers.entry(from).or_default().has_withdrawn = is_withdrawal(said);
        let was_chosen = self.proposal.leader == from;
        let round = self
            .round()
            .saturating_add(was_chosen.into())
            .max(said.round);
        if is_withdrawal(said) && round > self.round() && self.listens() {
            self.votes.clear();
            self.proposal.round = round;
            self.trusts = false;
            self.propose(self.own_vote());
        }
    }

    /// Returns a vote of this server with which another one was elected. That leader waits for this server, which may not hear the other electors.
    pub(super) fn winning_vote(&self) -> Option<Vote> {
        let has_won = |vote: &&Vote| {
            let leads = |it: &Record| it.state == PeerState::Leading && it.vote == **vote;
            let peer = self.peers.get(&vote.leader);
            self.votes.get(&vote.leader).is_some_and(leads)
                && peer.is_some_and(|it| it.connected == Some(true) && it.leads_alike)
                && self.electable(vote)
                && self.present_rivals().next().is_none()
        };
        let won = self.cast.values().find(has_won).copied();
        won.filter(|_| {
            self.is_stalled && self.counts() && self.candidate.voter_status == VoterStatus::Normal
        })
    }

    /// Whether each quorum of the sender is one here, too. The sender's `zoo.cfg` may name fewer voters.
    pub(super) fn counts_alike(&self, said: &Notification) -> bool {
        self.memberships.proposed().is_none()
            && told_quorum(said).is_some_and(|it| it == self.memberships.committed().quorum)
    }

    /// The server with the longest history among those that have withdrawn.
    pub(super) fn best_withdrawn(&self) -> Option<ServerId> {
        let withdrawn = self.pasts.iter().filter(|(it, _)| self.is_withdrawn(**it));
        Some(*withdrawn.max_by_key(|(_, it)| (it.epoch, it.end))?.0)
    }

    /// Whether a connected server with a better history has withdrawn.
    pub(super) fn better_one_has_withdrawn(&self) -> bool {
        let mut peers = self.peers.iter();
        peers.any(|(server, peer)| self.is_withdrawn(*server) && self.stays_out(*server, peer))
    }

    /// Whether this server has connections, but not to a quorum.
    fn is_cut_off(&self) -> bool {
        let may_vote = |server| {
            let peer = self.peers.get(&server);
            peer.is_none_or(|it| it.connected != Some(false) && !self.stays_out(server, it))
        };
        self.is_stalled
            && self.peers.values().any(|it| it.connected == Some(true))
            && !self.memberships.committed().quorum.is_quorum(may_vote)
    }

    /// Whether a quorum of the others is connected and has all its data, and one of them in this server's epoch may lead.
    /// A Java server does not count, because it votes with an emptied disk, too.
    fn is_dispensable(&self) -> bool {
        let counts = |server| {
            let takes_part = |it: &Peer| it.connected == Some(true) && !self.stays_out(server, it);
            let is_whole =
                |it: &Past| it.run != 0 && !matches!(it.holds, Holds::Nothing | Holds::Remains);
            self.peers.get(&server).is_some_and(takes_part)
                && self.pasts.get(&server).is_some_and(is_whole)
                && !self.is_excluded(server)
        };
        // A server that has missed the first write cannot lead, but votes.
        let may_lead = |(server, it): (&ServerId, &Past)| {
            counts(*server) && it.epoch >= self.candidate.epoch && !self.is_outdone(*server)
        };
        self.memberships.is_quorum(counts) && self.pasts.iter().any(may_lead)
    }

    /// Whether a better candidate has withdrawn. Worse ones depend on this server's decision, so no two servers wait for each other.
    fn stays_out(&self, server: ServerId, peer: &Peer) -> bool {
        let own = (
            self.candidate.epoch,
            Some(self.candidate.zxid),
            self.candidate.id,
        );
        let is_better = |it: &Past| (it.epoch, it.end, server) > own;
        peer.has_withdrawn && self.pasts.get(&server).is_some_and(is_better)
    }
}
