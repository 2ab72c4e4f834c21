//! Measures how long proposals take: until each voter has them, until a quorum has them, and until
//! they reach a learner.
//!
//! The zxids of an epoch have no gaps, so a queue of times is enough. A leader measures with its
//! own clock, in µs. A learner uses the time in the transaction. Its results are therefore in whole
//! ms, and only as exact as the servers' clocks agree (as with `Request.logLatency`).

use crate::metrics::ServerMetrics;
use grevy_node::{Peer, Time};
use grevy_proto::{ServerId, Zxid};
use std::collections::{BTreeMap, VecDeque};

/// Number of proposals to remember. Servers that lag further behind are not measured.
const REMEMBERED: usize = 1 << 14;

/// The times of recent proposals.
#[derive(Debug, Default)]
pub(super) struct Flow {
    /// The zxid that belongs to the first time in the queue.
    first: Zxid,
    /// The time at which each proposal was made, in µs.
    made: VecDeque<u64>,
    /// The last zxid measured for each voter and, without an id, for the quorum.
    measured: BTreeMap<Option<ServerId>, Zxid>,
    pub sizes: ProposalSizes,
}

/// Sizes of proposals, in bytes; -1 if there were none. Source: `BufferStats`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProposalSizes {
    /// The size of the last proposal.
    pub last: i64,
    /// The smallest.
    pub min: i64,
    /// The greatest.
    pub max: i64,
}

impl Default for ProposalSizes {
    fn default() -> Self {
        Self {
            last: -1,
            min: -1,
            max: -1,
        }
    }
}

impl ProposalSizes {
    fn add(&mut self, size: usize) {
        let size = i64::try_from(size).unwrap_or(i64::MAX);
        self.last = size;
        self.max = self.max.max(size);
        self.min = match self.min {
            -1 => size,
            min => min.min(size),
        };
    }
}

impl Flow {
    /// Notes that this leader proposes a transaction.
    pub fn proposed(&mut self, zxid: Zxid, size: usize, now: Time) {
        self.sizes.add(size);
        self.push(zxid, now.0);
    }

    /// Notes that proposals have come from the leader, each with the time when it was made, in ms since 1970.
    pub fn received(
        &mut self,
        proposals: impl IntoIterator<Item = (Zxid, i64)>,
        now_ms: i64,
        metrics: &ServerMetrics,
    ) {
        let latencies = proposals.into_iter().filter_map(|(zxid, made_ms)| {
            self.push(zxid, micros(made_ms));
            micros(now_ms).checked_sub(micros(made_ms))
        });
        metrics.proposal_latency.add_each(latencies);
    }

    fn push(&mut self, zxid: Zxid, made: u64) {
        let expected = Zxid(self.first.0 + self.made.len() as i64);
        if self.made.is_empty() || zxid != expected {
            self.made.clear();
            self.first = zxid;
        }
        if self.made.len() == REMEMBERED {
            self.forget(1);
        }
        self.made.push_back(made);
    }

    fn forget(&mut self, count: usize) {
        self.made.drain(..count);
        self.first = Zxid(self.first.0 + count as i64);
    }

    /// Whether there is anything to measure.
    pub fn is_under_way(&self) -> bool {
        !self.made.is_empty()
    }

    /// Measures what voters, and a quorum of them, have acknowledged since the last call.
    pub fn advance(&mut self, peer: &Peer, now: Time, metrics: &ServerMetrics) {
        let committed = peer.committed();
        for (server, zxid) in peer.acked() {
            if let Some((count, total)) = self.measure(Some(server), zxid, now.0) {
                let key = server.0;
                metrics.ack_latency.add_batch(key, count, total);
                if server == peer.id() {
                    let latency = &metrics.ack_creation_latency;
                    latency.add_batch(count, total, total / count);
                }
            }
        }
        if let Some((count, total)) = self.measure(None, committed, now.0) {
            let latency = &metrics.quorum_ack_latency;
            latency.add_batch(count, total, total / count);
        }
        // Servers that are gone are not waited for.
        let everywhere = peer.acked().map(|(_, zxid)| zxid).min();
        self.drop_until(everywhere.unwrap_or(committed).min(committed));
    }

    /// Notes that this learner acknowledges everything up to `zxid`.
    pub fn acknowledged(&mut self, zxid: Zxid, now_ms: i64, metrics: &ServerMetrics) {
        if let Some(latencies) = self.latencies(None, zxid, micros(now_ms)) {
            metrics.ack_creation_latency.add_each(latencies);
        }
        self.drop_until(zxid);
    }

    fn drop_until(&mut self, zxid: Zxid) {
        if zxid >= self.first {
            let count = usize::try_from(zxid.0 - self.first.0 + 1).unwrap_or(usize::MAX);
            self.forget(count.min(self.made.len()));
        }
    }

    /// The number of proposals that `who` has acknowledged since the last call, and their total
    /// time in µs.
    fn measure(&mut self, who: Option<ServerId>, until: Zxid, now: u64) -> Option<(u64, u64)> {
        let latencies = self.latencies(who, until, now)?;
        let count = latencies.len() as u64;
        (count > 0).then(|| (count, latencies.sum()))
    }

    /// The time of each proposal that `who` has acknowledged since the last call, in µs.
    fn latencies(
        &mut self,
        who: Option<ServerId>,
        until: Zxid,
        now: u64,
    ) -> Option<impl ExactSizeIterator<Item = u64>> {
        let before = self.measured.entry(who).or_insert(Zxid(-1));
        if until <= *before {
            return None;
        }
        let from = Zxid(before.0 + 1).max(self.first);
        *before = until;
        let index = |zxid: Zxid| usize::try_from(zxid.0 - self.first.0).ok();
        let start = index(from)?.min(self.made.len());
        let end = index(Zxid(until.0 + 1))?.min(self.made.len());
        let made = self.made.range(start..end.max(start));
        Some(made.map(move |made| now.saturating_sub(*made)))
    }

    /// Forgets everything, because the server plays another part.
    pub fn end(&mut self) {
        *self = Self::default();
    }
}

fn micros(ms: i64) -> u64 {
    u64::try_from(ms).unwrap_or(0).saturating_mul(1000)
}
