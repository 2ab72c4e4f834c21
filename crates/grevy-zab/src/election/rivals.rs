//! Voters whose `zoo.cfg` names other voters, as happens while an operator changes that file server by server.
//!
//! A quorum of three voters and one of five may have no server in common. Both would have a leader, and one side's writes would
//! be lost. Electors must therefore overlap each quorum of such a *rival*. Then the rival cannot go on, and they have all its writes.

use super::Election;
use crate::membership::{EnsembleMembers, Quorum};
use crate::past::differ;
use alloc::collections::BTreeSet;
use grevy_proto::ServerId;
use grevy_proto::election::{Notification, PeerState};

/// Returns the voters by which the sender counts.
pub(super) fn told_quorum(said: &Notification) -> Option<Quorum> {
    let members = EnsembleMembers::parse(said.config.as_deref()?);
    members.ok().map(|it| it.quorum)
}

impl Election {
    /// Notes a voter that counts differently, and has a leader or a candidate that cannot be elected here.
    /// The note stays for the whole election, because that voter may be the only one with some writes when it restarts.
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
            self.rivals.insert(from, quorum);
        }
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
        let rivals = self.rivals.iter();
        let rivals =
            rivals.filter(|(server, quorum)| !electors.contains(server) && goes_on(quorum));
        rivals.map(|(server, _)| *server).collect()
    }

    /// The rivals because of which a quorum with this server elects nobody.
    pub(crate) fn awaited_rivals(&self) -> BTreeSet<ServerId> {
        let electors = self.electors();
        match self.memberships.is_quorum(|it| electors.contains(&it)) {
            true => self.rivals_of(&electors),
            false => BTreeSet::new(),
        }
    }

    /// Whether `leader` is a rival with a quorum of its own `followers`, and counts this server as a voter.
    pub(super) fn may_join_rival(&self, leader: ServerId, followers: &BTreeSet<ServerId>) -> bool {
        self.rivals.get(&leader).is_some_and(|quorum| {
            quorum.voters().contains(&self.candidate.id)
                && quorum.is_quorum(|it| followers.contains(&it))
        })
    }
}
