//! Members that have run alone while their ensemble went on. Their zxids may be the highest, although they lack acknowledged writes.

use super::Election;
use crate::past::{Holds, Past};
use alloc::collections::BTreeSet;
use grevy_proto::ServerId;

impl Election {
    /// The voters that have run alone, and may lack writes that the others have acknowledged.
    pub(crate) fn ran_alone(&self) -> BTreeSet<ServerId> {
        let mut voters = self.memberships.voters();
        voters.retain(|voter| self.has_run_alone(*voter));
        voters
    }

    /// Whether `server` is one of [these voters](Self::ran_alone). Such a server also refuses its own election, because its
    /// electors may have taken up the vote without hearing its summary.
    pub(super) fn has_run_alone(&self, server: ServerId) -> bool {
        self.past_of(server)
            .is_some_and(|it| self.is_outweighed(it))
    }

    /// Whether this server, with the history `own`, must not vote for a server with `past`.
    pub(super) fn is_disputed(&self, own: &Past, past: &Past) -> bool {
        // A server that may have lost data leaves the choice to the operator.
        let is_unsure = matches!(own.holds, Holds::Nothing | Holds::Remains);
        let has_rival = || self.pasts.values().any(|it| self.outweighs(past, it));
        self.is_outweighed(past) || is_unsure && has_rival()
    }

    /// Forgets the vote of a disconnected server during a dispute. Without the server's summary, its vote would look harmless.
    pub(super) fn forget_disputed_vote(&mut self, server: ServerId) {
        if !self.ran_alone().is_empty() {
            self.votes.remove(&server);
            self.established.remove(&server);
        }
    }

    fn is_outweighed(&self, alone: &Past) -> bool {
        let mut all = self.pasts.values().chain(&self.past);
        all.any(|ensemble| self.outweighs(ensemble, alone))
    }

    /// Whether `ensemble` may have acknowledged writes that `alone` lacks.
    fn outweighs(&self, ensemble: &Past, alone: &Past) -> bool {
        // Transactions that too few servers have were never acknowledged.
        let lacks_them = |it: &Past| it.is_written() && it.shared_end() <= alone.shared_end();
        let may_have = |server| !self.past_of(server).is_some_and(lacks_them);
        ensemble.went_on_without(alone) && self.memberships.committed().quorum.is_quorum(may_have)
    }
}
