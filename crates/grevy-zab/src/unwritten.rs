//! Transactions that wait in memory for a server's disk.
//!
//! A quorum commits without the observers and the slowest voters, which may include the leader. Such a server's disk may be too slow
//! for good, or stand still. The server then leaves before its memory runs out, and returns once its disk has everything.

use crate::common::{Common, RoleEnded};
use alloc::collections::VecDeque;
use alloc::format;
use grevy_proto::Zxid;

/// Least bytes between two marks.
const STEP: u64 = 1 << 20;

/// The count of bytes that are not durable yet.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    /// Bytes of all transactions that were handed to the log.
    total: u64,
    /// The total at the newest mark.
    marked: u64,
    /// Some of the transactions that are not durable, each with the total up to it. The oldest is first.
    marks: VecDeque<(Zxid, u64)>,
    /// The fewest bytes that have waited while this server served. A learner may begin with a backlog, and work that off.
    least: Option<u64>,
}

impl Unwritten {
    /// Counts a transaction that is handed to the log.
    pub fn count(&mut self, zxid: Zxid, bytes: usize) {
        self.total += bytes as u64;
        if self.total - self.marked >= STEP {
            self.marked = self.total;
            self.marks.push_back((zxid, self.total));
        }
    }

    /// Forgets the transactions up to `zxid`, which are durable.
    pub fn synced(&mut self, zxid: Zxid) {
        self.marks.drain(..self.marks_up_to(zxid));
    }

    /// Ends the role if too much waits for the disk.
    pub fn check(&mut self, common: &Common) -> Result<(), RoleEnded> {
        let waiting = self.waiting(common.history.committed());
        let least = self.least.map_or(waiting, |least| least.min(waiting));
        self.least = Some(least);
        within(
            waiting - least,
            common.most_lag,
            "check the disk of the log",
        )
    }

    /// Like [`Unwritten::check`], for a learner that joins. All that has waited behind its snapshot may come at once.
    pub fn check_joining(&self, common: &Common, committed: Zxid) -> Result<(), RoleEnded> {
        let advice = "pause bulk writes until this server has joined, and check its disks";
        within(self.waiting(committed), common.most_kept, advice)
    }

    /// Bytes that wait for the disk. The oldest mark does not count: one transaction may have any size.
    /// Proposals do not count before their commit, because the quorum may need this server for them.
    fn waiting(&self, committed: Zxid) -> u64 {
        match self.marks_up_to(committed) {
            0 => 0,
            count => self.marks[count - 1].1 - self.marks[0].1,
        }
    }

    fn marks_up_to(&self, zxid: Zxid) -> usize {
        self.marks.partition_point(|(mark, _)| *mark <= zxid)
    }
}

fn within(waiting: u64, limit: usize, advice: &str) -> Result<(), RoleEnded> {
    match waiting <= limit as u64 {
        true => Ok(()),
        false => Err(RoleEnded(format!(
            "more than {} MiB of transactions wait for this server's disk; {advice}",
            limit >> 20
        ))),
    }
}

#[cfg(test)]
mod tests {
    use crate::Peer;
    use crate::output::{LinkId, Output, Part};
    use crate::testing::{at, follower, outputs, save};
    use crate::time::Time;
    use alloc::sync::Arc;
    use alloc::vec;
    use core::ops::RangeInclusive;
    use grevy_proto::quorum::Packet;

    const LINK: LinkId = LinkId(7);

    /// Returns a learner that is saving its entry into epoch 2.
    fn joining() -> Peer {
        let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
        let (zxid, config) = (at(2, 0), "".into());
        peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        peer
    }

    /// Returns a learner that serves in epoch 2. So many mebibytes wait for its disk from the start.
    fn serving(backlog: u32) -> Peer {
        let mut peer = joining();
        save(&mut peer);
        assert_eq!(leaves_at(&mut peer, 1..=backlog, informs(1 << 20)), None);
        peer.handle_packet(Time(0), LINK, Packet::UpToDate);
        outputs(&mut peer);
        peer
    }

    /// Sends a packet for each counter. Returns the counter at which the learner has left because of its disk.
    fn leaves_at(
        peer: &mut Peer,
        mut counters: RangeInclusive<u32>,
        packet: impl Fn(u32) -> Packet,
    ) -> Option<u32> {
        let leaves = |output: &Output| match output {
            Output::Became(Part::Looking { why }) => why.contains("wait for this server's disk"),
            _ => false,
        };
        counters.find(|counter| {
            peer.handle_packet(Time(0), LINK, packet(*counter));
            outputs(peer).iter().any(leaves)
        })
    }

    /// Returns a maker of committed transactions with this many bytes.
    fn informs(bytes: usize) -> impl Fn(u32) -> Packet {
        let entry: Arc<[u8]> = vec![0; bytes].into();
        move |counter| Packet::Inform {
            zxid: at(2, counter),
            entry: entry.clone(),
        }
    }

    #[test]
    fn a_learner_whose_disk_stands_still_leaves_until_everything_is_durable() {
        let mut peer = serving(0);
        let left = leaves_at(&mut peer, 1..=9000, informs(64 << 10));
        let last = 258 * 16 + 1;
        assert_eq!(left, Some(last));
        let mut votes_after = |counter| {
            peer.log_synced(Time(0), at(2, counter));
            let votes = |output: &Output| matches!(output, Output::Notify { .. });
            outputs(&mut peer).iter().any(votes)
        };
        assert_eq!([last - 1, last].map(&mut votes_after), [false, true]);
    }

    #[test]
    fn a_learner_whose_disk_stands_still_while_it_joins_leaves_after_a_gibibyte() {
        let mut peer = joining();
        assert_eq!(leaves_at(&mut peer, 1..=9000, informs(1 << 20)), Some(1026));
    }

    #[test]
    fn a_learner_whose_disk_is_late_and_keeps_up_stays() {
        let (mut peer, inform) = (serving(0), informs(1 << 20));
        for first in (1..1000).step_by(100) {
            assert_eq!(leaves_at(&mut peer, first..=first + 99, &inform), None);
            peer.log_synced(Time(0), at(2, first));
        }
    }

    #[test]
    fn a_learner_may_work_off_the_backlog_with_which_it_joined() {
        let (mut peer, inform) = (serving(500), informs(1 << 20));
        assert_eq!(leaves_at(&mut peer, 501..=700, &inform), None);
        peer.log_synced(Time(0), at(2, 700));
        assert_eq!(leaves_at(&mut peer, 701..=2000, &inform), Some(959));
    }

    #[test]
    fn proposals_count_only_from_their_commit_on() {
        let mut peer = serving(0);
        let entry: Arc<[u8]> = vec![0; 1 << 20].into();
        let proposal = |counter| Packet::Proposal {
            zxid: at(2, counter),
            entry: entry.clone(),
        };
        assert_eq!(leaves_at(&mut peer, 1..=1000, proposal), None);
        let commit = |counter| Packet::Commit(at(2, counter));
        assert_eq!(leaves_at(&mut peer, 1..=1000, commit), Some(259));
    }
}
