//! Notices a disk that has work and finishes none, or takes no snapshot.

use crate::common::{Common, Epochs};
use crate::time::Time;
use core::time::Duration;
use grevy_proto::Zxid;

/// Most time that counts between two looks. A longer gap may be a pause of the whole process.
const LONGEST_GAP: Duration = Duration::from_secs(2);
/// Number of snapshots for learners that must fail in a row before a leader first makes way.
const FAILURES: u32 = 3;

/// The outcome of regular [looks](crate::Peer::look_at_disk) at a server's disk.
#[derive(Debug, Default)]
pub struct Stall {
    /// The durable state at the last look, if the disk had work then.
    durable: Option<(Zxid, Epochs)>,
    looked: Time,
    lasted: Duration,
}

impl Stall {
    /// Returns the time for which the looks have found no progress. Replacing the history may take long, and does not count.
    pub(crate) fn look(&mut self, common: &Common, now: Time) -> Duration {
        let has_work = !common.rewriting && !common.is_settled();
        let durable = has_work.then_some((common.durable, common.epochs));
        self.lasted = match has_work && durable == self.durable {
            true => self.lasted + LONGEST_GAP.min(now - self.looked),
            false => Duration::ZERO,
        };
        (self.durable, self.looked) = (durable, now);
        self.lasted
    }
}

/// The disk of the snapshots, as the shell [reports](crate::Peer::snapshot_stalled) it.
#[derive(Debug, Default)]
pub(crate) struct SnapshotStall {
    pub lasted: Duration,
    /// Whether this server has just ended its role because of this disk.
    pub has_made_way: bool,
    /// Whether a stall has outlasted the first limit since the last snapshot for learners was written.
    pub is_slow: bool,
    /// Number of times that this server has made way since it last wrote such a snapshot in time.
    times: u32,
    /// Number of snapshots for learners that have failed in a row.
    failures: u32,
    /// Whether the last one of these has failed since the last look.
    has_just_failed: bool,
}

impl SnapshotStall {
    /// Whether the stall has outlasted `limit`. That doubles each time this server makes way, because all disks may be as slow.
    pub fn exceeds(&self, limit: Duration) -> bool {
        self.lasted > limit.saturating_mul(2u32.saturating_pow(self.times))
    }

    /// Notes the end of a snapshot for learners.
    pub fn note_end(&mut self, written: bool) {
        self.failures = if written { 0 } else { self.failures + 1 };
        self.has_just_failed = !written;
        if written && !core::mem::take(&mut self.is_slow) {
            self.times = 0;
        }
    }

    /// Returns the number of failures in a row, if a new one has made them too many. The limit doubles like that for a stall.
    pub fn look_at_failures(&mut self) -> Option<u32> {
        let limit = FAILURES.saturating_mul(2u32.saturating_pow(self.times));
        let is_new = core::mem::take(&mut self.has_just_failed);
        (is_new && self.failures >= limit).then_some(self.failures)
    }

    pub fn make_way(&mut self) {
        (self.has_made_way, self.failures) = (true, 0);
        self.times += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_is_written_in_time_restores_the_first_limit() {
        let limit = Duration::from_secs(10);
        let mut stall = SnapshotStall::default();
        stall.make_way();
        stall.make_way();
        (stall.lasted, stall.is_slow) = (limit * 2, true);
        let is_exceeded = [true, false, true].map(|written| {
            stall.note_end(written);
            stall.exceeds(limit)
        });
        assert_eq!(is_exceeded, [false, false, true]);
    }
}
