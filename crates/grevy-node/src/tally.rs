//! Counters since the node's start. The shell measures durations, because it has clocks.

use grevy_proto::quorum::Packet;
use grevy_proto::txn::{CreateKind, Txn};
use grevy_zab::Peer;

/// The counters. Source: `ServerMetrics`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Transactions that were applied.
    pub applied: u64,
    /// Sum of their times, in ms since 1970, wrapping around. With the present time it tells how
    /// long ago the leader made them.
    pub applied_times: u64,
    /// Applied transactions that this server committed itself, alone or as the leader.
    pub committed: u64,
    /// Transactions that this server proposed.
    pub proposed: u64,
    /// Times that the state after a transaction did not match the leader's digest.
    pub digest_mismatches: u64,
    /// Proposals received from the leader that this server follows.
    pub proposals_received: u64,
    /// Commits received from the leader that this server follows or observes.
    pub commits_received: u64,
    /// Questions of learners whether a session is open.
    pub revalidations: u64,
    /// Created znodes with a time to live.
    pub ttl_created: u64,
    /// Deleted znodes with a time to live.
    pub ttl_deleted: u64,
}

impl Tally {
    pub(crate) fn apply(&mut self, time_ms: i64, leads: bool) {
        self.applied += 1;
        self.committed += u64::from(leads);
        self.applied_times = self.applied_times.wrapping_add(time_ms.cast_unsigned());
    }

    /// Counts the znodes with a time to live that a transaction created and deleted. `before` and
    /// `after`: how many there were.
    pub(crate) fn count_ttl(&mut self, txn: &Txn<'_>, before: usize, after: usize) {
        let created = match txn {
            _ if txn.is_failed_multi() => 0,
            Txn::Multi(parts) => parts.iter().filter(|part| creates_ttl(part)).count(),
            txn => usize::from(creates_ttl(txn)),
        };
        self.ttl_created += created as u64;
        self.ttl_deleted += (before + created).saturating_sub(after) as u64;
    }

    /// Counts a packet from the leader. A COMMIT for a run of transactions counts once for each.
    pub(crate) fn receive(&mut self, packet: &Packet, peer: &Peer) {
        match packet {
            Packet::Proposal { .. } => self.proposals_received += 1,
            Packet::Commit(zxid) => self.commits_received += peer.run_up_to(*zxid).max(1) as u64,
            Packet::CommitAndActivate { .. }
            | Packet::Inform { .. }
            | Packet::InformAndActivate { .. } => self.commits_received += 1,
            _ => {}
        }
    }

    /// Average age in ms of the transactions applied since `before`, and their number. `None` if
    /// there are none, or clocks disagree.
    pub fn lag_since(&self, before: &Self, now_ms: i64) -> Option<(u64, u64)> {
        let count = self.applied.checked_sub(before.applied)?;
        let times = self.applied_times.wrapping_sub(before.applied_times);
        let average = times.checked_div(count)?;
        let lag = u64::try_from(now_ms).ok()?.checked_sub(average)?;
        Some((count, lag))
    }
}

fn creates_ttl(txn: &Txn<'_>) -> bool {
    matches!(txn, Txn::Create(create) if matches!(create.kind, CreateKind::Ttl(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use grevy_proto::txn::{CreateTxn, DeleteTxn};

    #[test]
    fn znodes_with_a_time_to_live_are_counted() {
        let create = Txn::Create(CreateTxn {
            path: "/a".into(),
            data: None,
            acl: vec![],
            kind: CreateKind::Ttl(5),
            parent_cversion: 1,
        });
        let delete = Txn::Delete(DeleteTxn {
            path: "/a".into(),
            container: false,
        });
        let mut tally = Tally::default();
        tally.count_ttl(&create, 2, 3);
        tally.count_ttl(&delete, 3, 2);
        tally.count_ttl(&delete, 2, 2);
        let failed = Txn::Multi(vec![create.clone(), Txn::Error(-101)]);
        tally.count_ttl(&failed, 2, 2);
        tally.count_ttl(&Txn::Multi(vec![create, delete]), 2, 2);
        assert_eq!((tally.ttl_created, tally.ttl_deleted), (2, 2));
    }

    #[test]
    fn lag_is_told_on_average() {
        let before = Tally {
            applied: 3,
            applied_times: u64::MAX,
            ..Tally::default()
        };
        let mut after = before;
        assert_eq!(after.lag_since(&before, 1000), None);
        [900, 800, 1000]
            .into_iter()
            .for_each(|ms| after.apply(ms, true));
        assert_eq!(after.lag_since(&before, 1000), Some((3, 100)));
        assert_eq!(after.lag_since(&before, 800), None, "the clock is behind");
    }
}
