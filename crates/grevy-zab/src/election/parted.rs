//! Voters whose history has parted from their ensemble's: they ran alone, or the operator gave them up. Their zxids may be
//! the highest, although they lack acknowledged writes.

use super::Election;
use crate::past::{Holds, Past};
use alloc::collections::BTreeSet;
use grevy_proto::ServerId;

impl Election {
    /// All voters that are known to have parted.
    pub(crate) fn parted(&self) -> BTreeSet<ServerId> {
        let mut voters = self.memberships.voters();
        voters.retain(|voter| self.has_parted(*voter));
        voters
    }

    /// Whether a known history went on without `server`. Such a server also refuses its own election, because its
    /// electors may have taken up the vote without hearing its summary.
    pub(super) fn has_parted(&self, server: ServerId) -> bool {
        let mut tellers = self.pasts.keys().chain([&self.candidate.id]);
        tellers.any(|teller| self.went_on_without(*teller, server))
    }

    /// Whether this server, with the history `own`, must not vote for `server`, which has `past`.
    pub(super) fn is_disputed(&self, own: &Past, server: ServerId, past: &Past) -> bool {
        // A server that may have lost data leaves the choice to the operator.
        let is_unsure = matches!(own.holds, Holds::Nothing | Holds::Remains);
        let is_rival = |(rival, its): (&ServerId, &Past)| {
            let may_have_more =
                its.origin.departure().is_some() || (its.epoch, its.end) > (past.epoch, past.end);
            its.is_written() && may_have_more && self.went_on_without(server, *rival)
        };
        self.has_parted(server) || is_unsure && self.pasts.iter().any(is_rival)
    }

    /// Forgets the vote of a disconnected server during a dispute. Without the server's summary, its vote would look harmless.
    pub(super) fn forget_disputed_vote(&mut self, server: ServerId) {
        if !self.parted().is_empty() {
            self.votes.remove(&server);
            self.established.remove(&server);
        }
    }

    /// Whether `teller` may have acknowledged writes that `server` lacks, however long that one's log is.
    fn went_on_without(&self, teller: ServerId, server: ServerId) -> bool {
        let takes_part = |it: &&Past| match it.holds {
            Holds::Nothing => false,
            Holds::Remains => it.end.is_some(),
            _ => true,
        };
        let Some((history, its)) = self
            .past_of(teller)
            .zip(self.past_of(server).filter(takes_part))
        else {
            return false;
        };
        // Transactions that too few servers have were never acknowledged.
        let lacks_them = |it: &Past| it.is_written() && it.shared_end() <= its.shared_end();
        let may_have = |voter| !self.past_of(voter).is_some_and(lacks_them);
        let quorum = &self.memberships.committed().quorum;
        // Two servers that have given up each other only refuse each other's votes.
        let is_given_up = has_given_up(history, server, its) && !has_given_up(its, teller, history);
        is_given_up || history.went_on_without(its) && quorum.is_quorum(may_have)
    }
}

/// Whether the operator has let `history` go on without `server`, which has `its` older state of that history.
fn has_given_up(history: &Past, server: ServerId, its: &Past) -> bool {
    let (decided, known) = (&history.origin.lost, &its.origin.lost);
    // A lagging voter may know only the first of two such decisions.
    let is_outdated = known.0.contains_key(&server) && history.epoch < its.epoch;
    history.is_written()
        && history.origin.number == its.origin.number
        && decided.leaves_out(server, known)
        && !is_outdated
}
