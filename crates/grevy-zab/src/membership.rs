//! The membership in force, and a proposed one.

mod reach;

pub use grevy_proto::membership::{EnsembleMembers, MembershipError, Quorum};

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use grevy_proto::{ServerId, Zxid};
use reach::{Replace, has_unreachable, share_an_address, with_hosts_of};

/// The committed membership, and a newer one while that is proposed and not committed. Everything
/// that is counted needs a quorum of both (`SyncedLearnerTracker`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Memberships {
    /// In force (Java: the quorum verifier).
    committed: Arc<EnsembleMembers>,
    /// Proposed, with a higher version than the committed one (Java: the last seen quorum
    /// verifier).
    proposed: Option<Arc<EnsembleMembers>>,
}

impl Memberships {
    /// Creates a pair with nothing proposed.
    pub fn new(committed: impl Into<Arc<EnsembleMembers>>) -> Self {
        Self {
            committed: committed.into(),
            proposed: None,
        }
    }

    /// The membership in force.
    pub fn committed(&self) -> &Arc<EnsembleMembers> {
        &self.committed
    }

    /// The proposed membership.
    pub fn proposed(&self) -> Option<&Arc<EnsembleMembers>> {
        self.proposed.as_ref()
    }

    /// The newest one: proposed if there is one, else committed (Java: last seen).
    pub fn last_seen(&self) -> &Arc<EnsembleMembers> {
        self.proposed.as_ref().unwrap_or(&self.committed)
    }

    /// Notes a proposed membership, unless a newer one is known. Returns whether it did.
    pub fn propose(&mut self, membership: impl Into<Arc<EnsembleMembers>>) -> bool {
        let membership = self.reachable(membership.into());
        let newer = membership.version > self.last_seen().version;
        if newer {
            self.proposed = Some(membership);
        }
        newer
    }

    /// The proposed membership, if a later transaction brings `next`. Only one is proposed at a time, so it is committed then.
    pub(crate) fn committed_before(&self, next: &EnsembleMembers) -> Option<Arc<EnsembleMembers>> {
        let before = self.proposed.clone();
        before.filter(|before| !is_epochs(before) && before.version < next.version)
    }

    /// Whether `server` votes for itself at first. A voter without weight does so, too, which tells empty servers of its
    /// history. It does not while a proposed membership gives it weight, because its vote for another may be needed.
    pub(crate) fn is_candidate(&self, server: ServerId) -> bool {
        let counts = |it: &EnsembleMembers| it.is_voter(server) && it.quorum.weight(server) > 0;
        let gets_weight = !counts(&self.committed) && self.proposed.as_deref().is_some_and(counts);
        self.committed.is_voter(server) && !gets_weight
    }

    /// Puts a membership in force, unless it or a newer one is already (ZOOKEEPER-2212). Forgets a
    /// proposed one that is not newer. Returns whether it did.
    pub fn adopt(&mut self, membership: impl Into<Arc<EnsembleMembers>>) -> bool {
        let membership = self.reachable(membership.into());
        let newer = membership.version > self.committed.version;
        if newer {
            self.committed = membership;
            let version = self.committed.version;
            self.proposed.take_if(|p| p.version <= version);
        }
        newer
    }

    /// Returns the membership that another server told. Takes hosts from here for members that
    /// cannot be reached at the told ones, and for all members as long as nobody has changed the
    /// ensemble while it ran.
    fn reachable(&self, told: Arc<EnsembleMembers>) -> Arc<EnsembleMembers> {
        let known = self.both();
        known.fold(told, |told, known| {
            let replace = match is_epochs(&told) && is_epochs(known) {
                true => Replace::Equal,
                false => Replace::Worse,
            };
            let better = with_hosts_of(&told, known, replace);
            better.map_or(told, Arc::new)
        })
    }

    /// Whether another server could tell a better address of some member.
    pub fn has_unreachable(&self) -> bool {
        self.both().any(has_unreachable)
    }

    /// Learns hosts from what another server `said`, whatever its version, for members whose
    /// addresses here lead nowhere. This server may be one of them: its own file may tell it to
    /// listen at every address. Returns whether anything changed.
    pub fn learn_hosts(&mut self, said: &EnsembleMembers) -> bool {
        let committed = with_hosts_of(&self.committed, said, Replace::Nowhere);
        let proposed = self.proposed.as_ref();
        let proposed =
            proposed.and_then(|proposed| with_hosts_of(proposed, said, Replace::Nowhere));
        let changed = committed.is_some() || proposed.is_some();
        if let Some(committed) = committed {
            self.committed = Arc::new(committed);
        }
        if let Some(proposed) = proposed {
            self.proposed = Some(Arc::new(proposed));
        }
        changed
    }

    /// Replaces the proposed membership, because another history replaces the one that brought it.
    /// `newest`: the new history's newest membership, used if it is newer than the one in force.
    /// Returns whether anything changed.
    pub fn replace_proposed(&mut self, newest: Option<Arc<EnsembleMembers>>) -> bool {
        let version = self.committed.version;
        let newest = newest.filter(|newest| newest.version > version);
        let newest = newest.map(|newest| self.reachable(newest));
        let changed = self.proposed != newest;
        self.proposed = newest;
        changed
    }

    /// Forgets a proposed membership that the history does not contain; `newest` is the version of
    /// the newest one that it does. A file may still have it if a crash came right after a leader's
    /// snapshot had replaced the history. Returns whether there was one.
    pub fn keep_proposed_if_brought(&mut self, newest: i64) -> bool {
        let forgotten = self
            .proposed
            .take_if(|proposed| !is_epochs(proposed) && proposed.version != newest);
        forgotten.is_some()
    }

    /// Adds memberships of the history that are missing in the files, which perhaps could not be
    /// written: an acknowledged change must not be forgotten (P31). The `newest` may not be
    /// committed. The one `before` it is, since only one is proposed at a time. Returns whether
    /// anything changed.
    ///
    /// A file without a version was written anew by the operator, perhaps because too few of the
    /// old members are left: then the file alone counts. Files also count, and not the history, in
    /// an epoch that gave them a version.
    pub fn catch_up(
        &mut self,
        before: Option<EnsembleMembers>,
        newest: Option<EnsembleMembers>,
    ) -> bool {
        let is_made_anew = self.committed.version == 0;
        let Some(newest) = newest.filter(|newest| !is_made_anew && !is_epochs(newest)) else {
            return false;
        };
        let before = before.filter(|before| before.version < newest.version);
        let adopted = before.is_some_and(|before| self.adopt(before));
        let proposed = self.propose(newest);
        adopted || proposed
    }

    /// Whether no transaction has changed the membership here or in `told`, which has the same voters and a later version.
    pub(crate) fn is_first_with_later_version(&self, told: &EnsembleMembers) -> bool {
        let own = &self.committed;
        let are_first = self.proposed.is_none() && is_epochs(own) && is_epochs(told);
        are_first && told.quorum == own.quorum && told.version > own.version
    }

    /// Whether any server of `other` has the same address here.
    pub fn shares_an_address(&self, other: &EnsembleMembers) -> bool {
        self.both().any(|known| share_an_address(other, known))
    }

    /// Forgets a proposed membership whose transaction comes after `last`, where the history ends
    /// now. Returns whether there was one.
    pub fn take_back(&mut self, last: Zxid) -> bool {
        let proposed = self
            .proposed
            .take_if(|proposed| !is_epochs(proposed) && Zxid(proposed.version) > last);
        proposed.is_some()
    }

    fn both(&self) -> impl Iterator<Item = &EnsembleMembers> {
        let proposed = self.proposed.as_deref();
        core::iter::once(&*self.committed).chain(proposed)
    }

    /// Whether `server` votes in either.
    pub fn is_voter(&self, server: ServerId) -> bool {
        self.both().any(|membership| membership.is_voter(server))
    }

    /// Whether `server` is in either.
    pub fn names(&self, server: ServerId) -> bool {
        self.both()
            .any(|membership| membership.members.contains_key(&server))
    }

    /// The servers that vote in either.
    pub fn voters(&self) -> BTreeSet<ServerId> {
        let voters = self.both().flat_map(|m| m.quorum.voters());
        voters.copied().collect()
    }

    /// Whether the voters for which `agrees` holds are a quorum of each.
    pub fn is_quorum(&self, agrees: impl Fn(ServerId) -> bool) -> bool {
        self.both().all(|m| m.quorum.is_quorum(&agrees))
    }

    /// Returns the newest zxid up to which quorums of each have acknowledged, given how far each
    /// server has; -1 if there is none.
    pub fn committed_zxid(&self, acked: &BTreeMap<ServerId, Zxid>) -> Zxid {
        let each = self.both().map(|m| m.quorum.committed(acked));
        each.min().unwrap_or(Zxid(-1))
    }
}

/// Whether a membership came with an epoch, and so without a transaction of its own.
fn is_epochs(membership: &EnsembleMembers) -> bool {
    Zxid(membership.version).counter() == 0
}

#[cfg(test)]
mod tests;
