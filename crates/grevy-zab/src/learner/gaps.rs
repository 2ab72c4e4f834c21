//! Refuses a history that lacks transactions with which a Java leader was elected.
//!
//! Such a leader votes with the zxid of its tree, but sends transactions from its log or from a list in memory. These may have
//! gaps (ZOOKEEPER-2418, -4925, -5094). Zxids show no gap before a new epoch, so the leader's vote is the only evidence.
//! A learner that entered the epoch all the same would win the next election, and the missing transactions would be lost.

use super::Learner;
use crate::common::{Common, RoleEnded};
use alloc::format;
use grevy_proto::Zxid;

impl Learner {
    /// Checks that the leader's packets do not pass from the transaction `last` to `next` without the one that it was elected with.
    pub(super) fn refuse_gap(
        &self,
        common: &mut Common,
        last: Zxid,
        next: Zxid,
    ) -> Result<(), RoleEnded> {
        match self.elected_with(common) {
            Some(elected) if last < elected && elected < next => Err(ask_for_snapshot(
                common,
                &format!(
                    "the leader was elected with {elected}, but sent nothing between {last} and {next}"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Checks that TRUNC removes no transaction that the leader was elected with.
    pub(super) fn refuse_cut(&self, common: &mut Common, to: Zxid) -> Result<(), RoleEnded> {
        let last = common.history.last();
        // The last transactions of an earlier epoch may never have been committed.
        let elected = self
            .elected_with(common)
            .filter(|it| it.epoch() <= last.epoch());
        match elected {
            Some(elected) if to < elected.min(last) => Err(ask_for_snapshot(
                common,
                &format!(
                    "the leader was elected with {elected}, but wants everything above {to} removed"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// The last transaction in the vote of a Java leader, unless a snapshot brings that leader's tree.
    fn elected_with(&self, common: &Common) -> Option<Zxid> {
        let (_, zxid) = self.advertised;
        // An epoch's first zxid has no transaction.
        let is_known = !common.leader_confirms && zxid > Zxid::ZERO && zxid.counter() > 0;
        (is_known && self.snapshot.is_none()).then_some(zxid)
    }
}

/// Leaves the leader, and has the next attempt ask for a snapshot.
pub(super) fn ask_for_snapshot(common: &mut Common, why: &str) -> RoleEnded {
    common.distrusted = true;
    RoleEnded(format!("{why}; this server asks for a snapshot instead"))
}
