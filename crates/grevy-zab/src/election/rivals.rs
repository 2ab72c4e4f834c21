//! Voters whose `zoo.cfg` names other voters, as happens while an operator changes that file server by server.
//!
//! A quorum of three voters and one of five may have no server in common. Both would have a leader, and one side's writes would
//! be lost. Electors must therefore overlap each quorum of such a *rival*. Then the rival cannot go on, and they have all its writes.

use super::{Election, Vote};
use crate::membership::{EnsembleMembers, Quorum};
use crate::past::differ;
use alloc::collections::BTreeSet;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{ServerId, Zxid};

/// A voter with other files.
#[derive(Debug, Clone)]
pub(super) struct Rival {
    quorum: Quorum,
    /// Epoch and zxid of its candidate, if it has voted for one of this server's voters since then.
    voted_for: Option<(i64, Zxid)>,
}

/// Returns the voters by which the sender counts.
pub(super) fn told_quorum(said: &Notification) -> Option<Quorum> {
    let members = EnsembleMembers::parse(said.config.as_deref()?);
    members.ok().map(|it| it.quorum)
}

impl Election {
    /// Notes a voter that counts differently, and has a leader or a candidate that cannot be elected here.
    /// The note stays while that voter is down, because no other one may have its writes.
    pub(super) fn hear_of_rival(&mut self, from: ServerId, said: &Notification) {
        // With `reconfig`, the newest configuration wins.
        if self.config.reconfig {
            return;
        }
        let number = |server| self.past_of(server).map_or(0, |it| it.origin.number);
        let is_related = !differ(number(from), number(self.candidate.id));
        let own = &self.memberships.committed().quorum;
        let other = told_quorum(said).filter(|it| is_related && it != own);
        let may_agree = said.state == PeerState::Looking && own.voters().contains(&said.leader);
        self.peers.entry(from).or_default().may_become_rival = may_agree && other.is_some();
        if let Some(quorum) = other.filter(|it| !may_agree && it.voters().contains(&said.leader)) {
            let voted_for = None;
            self.rivals.insert(from, Rival { quorum, voted_for });
        }
    }

    /// Notes the vote of a rival that takes part here again. A negative zxid stands for no vote.
    pub(super) fn hear_rival_vote(&mut self, from: ServerId, said: &Notification) {
        let votes = self.memberships.is_voter(said.leader) && said.zxid >= Zxid::ZERO;
        if let Some(rival) = self.rivals.get_mut(&from).filter(|_| votes) {
            rival.voted_for = Some((said.epoch, said.zxid));
        }
    }

    /// The rivals with their quorums. Those that vote here again count only if their candidate has more data than this server's.
    pub(super) fn present_rivals(&self) -> impl Iterator<Item = (ServerId, &Quorum)> {
        let own = (self.proposal.epoch, self.proposal.zxid);
        let rivals = self.rivals.iter();
        let rivals = rivals.filter(move |(_, it)| it.voted_for.is_none_or(|data| data > own));
        rivals.map(|(server, it)| (*server, &it.quorum))
    }

    /// Whether a voter that counts differently may be electing another server at this moment.
    pub(super) fn rival_may_come(&self, electors: &BTreeSet<ServerId>) -> bool {
        let mut others = self.peers.iter().filter(|(it, _)| !electors.contains(it));
        others.any(|(_, peer)| peer.may_become_rival && peer.connected != Some(false))
    }

    /// Returns the rivals that can go on without these `electors`. Rivals that know none of them are another ensemble.
    pub(super) fn rivals_of(&self, electors: &BTreeSet<ServerId>) -> BTreeSet<ServerId> {
        let goes_on = |quorum: &Quorum| {
            !quorum.voters().is_disjoint(electors) && quorum.is_quorum(|it| !electors.contains(&it))
        };
        let rivals = self.present_rivals();
        let rivals =
            rivals.filter(|(server, quorum)| !electors.contains(server) && goes_on(quorum));
        rivals.map(|(server, _)| server).collect()
    }

    /// The rivals because of which a quorum with this server elects nobody.
    pub(crate) fn awaited_rivals(&self) -> BTreeSet<ServerId> {
        let electors = self.electors();
        match self.memberships.is_quorum(|it| electors.contains(&it)) {
            true => self.rivals_of(&electors),
            false => BTreeSet::new(),
        }
    }

    /// Whether the leader of `vote` is a rival with a quorum of its own `followers`, and this server has last followed the same voters.
    /// Other voters may have acknowledged writes that the rival lacks.
    pub(super) fn may_join_rival(&self, vote: &Vote, followers: &BTreeSet<ServerId>) -> bool {
        let earlier = self.past.as_ref().and_then(|it| it.origin.voters.as_ref());
        let rival = self
            .rivals
            .get(&vote.leader)
            .filter(|it| it.voted_for.is_none());
        rival
            .zip(earlier)
            .is_some_and(|(Rival { quorum, .. }, earlier)| {
                quorum.voters() == earlier.servers()
                    && self.candidate.epoch <= vote.epoch
                    && quorum.is_quorum(|it| followers.contains(&it))
            })
    }
}
