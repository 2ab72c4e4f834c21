//! Reports of an election for operators.

use super::Election;
use grevy_proto::ServerId;

impl Election {
    /// Whether another server says that it looks for a leader, but casts no vote.
    pub fn abstains(&self, server: ServerId) -> bool {
        let peer = self.peers.get(&server).filter(|peer| !peer.has_withdrawn);
        peer.is_some_and(|peer| peer.connected != Some(false) && peer.looks && peer.casts_no_vote)
    }

    /// The server that this one votes for; `None` if it only waits for the others.
    pub fn votes_for(&self) -> Option<ServerId> {
        self.counts().then_some(self.proposal.leader)
    }

    /// The server that another voter votes for in this round, or follows; itself if it leads.
    pub fn supports(&self, server: ServerId) -> Option<ServerId> {
        let of = |records: &alloc::collections::BTreeMap<ServerId, super::vote::Record>| {
            records.get(&server).map(|record| record.vote.leader)
        };
        of(&self.established).or_else(|| of(&self.votes))
    }
}
