//! Counters over all connections of a server. Source: `ServerStats`.

use crate::metrics::{
    Counter, Distribution, Info, Kind, Operations, PerThread, Row, Run, Times, Value,
};
use grevy_node::connection::ConnectionStats;

/// Counters that every thread adds to, once a batch; each thread has its own.
#[derive(Debug, Default)]
pub struct Stats {
    threads: PerThread<Counters>,
}

#[derive(Debug)]
struct Counters {
    received: Counter,
    sent: Counter,
    bytes_received: Counter,
    bytes_sent: Counter,
    event_bytes: Counter,
    reads: Times,
    updates: Times,
    operations: Operations,
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            received: Counter::default(),
            sent: Counter::default(),
            bytes_received: Counter::default(),
            bytes_sent: Counter::default(),
            event_bytes: Counter::default(),
            reads: Times::advanced(),
            updates: Times::advanced(),
            operations: Operations::default(),
        }
    }
}

/// The metrics that [`Stats`] has, in the order of the output.
pub const METRICS: &[Row<Stats>] = &[
    Row {
        info: Info {
            name: "bytes_received_count",
            kind: Kind::Counter,
            about: "Bytes of requests received from clients.",
        },
        read: |stats| Value::integer(stats.sum(|counters| &counters.bytes_received)),
    },
    Row {
        info: Info {
            name: "response_bytes",
            kind: Kind::Counter,
            about: "Bytes of replies and events for clients.",
        },
        read: |stats| Value::integer(stats.sum(|counters| &counters.bytes_sent)),
    },
    Row {
        info: Info {
            name: "watch_bytes",
            kind: Kind::Counter,
            about: "Bytes of events for clients.",
        },
        read: |stats| Value::integer(stats.sum(|counters| &counters.event_bytes)),
    },
    Row {
        info: Info {
            name: "readlatency",
            kind: Kind::AdvancedSummary,
            about: "Time to answer a read or a ping, in ms.",
        },
        read: |stats| Value::Distribution(stats.merge(|counters| &counters.reads)),
    },
    Row {
        info: Info {
            name: "updatelatency",
            kind: Kind::AdvancedSummary,
            about: "Time to answer a write, or a read that waited for one, in ms.",
        },
        read: |stats| Value::Distribution(stats.merge(|counters| &counters.updates)),
    },
];

/// A kind of batch of requests or replies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Batch {
    /// Requests that came in, and the replies to those that could be answered at once.
    Received {
        /// Length of the requests, in bytes.
        bytes: usize,
    },
    /// Replies to writes, to reads behind them, and events.
    Applied,
}

/// Replies and events that are counted together.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sent {
    frames: u64,
    bytes: u64,
    event_bytes: u64,
    replies: u64,
    /// The times of all replies, in µs.
    total_latency: u64,
    /// The time of the last reply, in µs. It stands for all of them in percentiles.
    last_latency: u64,
}

impl Sent {
    /// Takes the difference between two states of a connection. `output`: bytes of its new replies and
    /// events.
    pub(crate) fn between(
        before: &ConnectionStats,
        after: &ConnectionStats,
        output: usize,
    ) -> Self {
        let frames = after.sent.saturating_sub(before.sent);
        Self {
            frames,
            bytes: if frames > 0 { output as u64 } else { 0 },
            event_bytes: after.event_bytes.saturating_sub(before.event_bytes),
            replies: after.replies.saturating_sub(before.replies),
            total_latency: after.total_latency.saturating_sub(before.total_latency),
            last_latency: after.last_latency.into(),
        }
    }

    /// Adds `more`, unless its replies took another time. Returns whether it is added.
    pub(crate) fn join(&mut self, more: Self) -> bool {
        if more.replies > 0 {
            if self.replies > 0 && self.last_latency != more.last_latency {
                return false;
            }
            self.last_latency = more.last_latency;
        }
        self.frames += more.frames;
        self.bytes += more.bytes;
        self.event_bytes += more.event_bytes;
        self.replies += more.replies;
        self.total_latency += more.total_latency;
        true
    }
}

/// The counters at one time.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Snapshot {
    /// Frames received.
    pub received: u64,
    /// Frames sent.
    pub sent: u64,
    /// The shortest time that a request took, in ms.
    pub min_latency_ms: u64,
    /// The average, in ms.
    pub avg_latency_ms: f64,
    /// The longest, in ms.
    pub max_latency_ms: u64,
}

impl Stats {
    /// Adds what a connection has counted since `before`. `output`: bytes of its new replies and
    /// events.
    pub fn count(
        &self,
        batch: Batch,
        before: &ConnectionStats,
        after: &ConnectionStats,
        output: usize,
    ) {
        if let Batch::Received { bytes } = batch {
            let counters = self.threads.local();
            let received = after.received.saturating_sub(before.received);
            counters.received.add(received);
            counters.bytes_received.add(bytes as u64);
        }
        self.count_sent(batch, Sent::between(before, after, output));
    }

    /// Adds replies and events.
    pub(crate) fn count_sent(&self, batch: Batch, sent: Sent) {
        if sent.frames == 0 {
            return;
        }
        let counters = self.threads.local();
        counters.sent.add(sent.frames);
        counters.bytes_sent.add(sent.bytes);
        if sent.event_bytes > 0 {
            counters.event_bytes.add(sent.event_bytes);
        }
        if sent.replies == 0 {
            return;
        }
        let times = match batch {
            Batch::Received { .. } => &counters.reads,
            Batch::Applied => &counters.updates,
        };
        times.add_batch(sent.replies, sent.total_latency, sent.last_latency);
    }

    /// The counters now.
    pub fn snapshot(&self) -> Snapshot {
        let mut latency = self.merge(|counters| &counters.reads);
        latency.merge(&self.merge(|counters| &counters.updates));
        Snapshot {
            received: self.sum(|counters| &counters.received),
            sent: self.sum(|counters| &counters.sent),
            min_latency_ms: latency.min(),
            avg_latency_ms: latency.avg(),
            max_latency_ms: latency.max(),
        }
    }

    /// Begins to count the operations of a batch.
    pub fn operations(&self) -> Run<'_> {
        Run::new(&self.threads.local().operations)
    }

    /// The present values of [`METRICS`], then those of [`OPERATIONS`](crate::metrics::OPERATIONS).
    pub fn metrics(&self) -> impl Iterator<Item = (&'static Info, Value)> {
        let threads: Vec<_> = self.threads.iter().map(|c| &c.operations).collect();
        let operations = Operations::sum(threads.into_iter());
        let metrics = METRICS.iter().map(|row| (&row.info, (row.read)(self)));
        metrics.chain(operations)
    }

    fn sum(&self, counter: impl Fn(&Counters) -> &Counter) -> u64 {
        self.threads.iter().map(|c| counter(c).get()).sum()
    }

    fn merge(&self, times: impl Fn(&Counters) -> &Times) -> Distribution {
        let mut all = Distribution::empty(true);
        for counters in self.threads.iter() {
            all.merge(&times(counters).read());
        }
        all
    }

    /// Sets all counters to zero.
    pub fn reset(&self) {
        for counters in self.threads.iter() {
            counters.received.reset();
            counters.sent.reset();
            counters.bytes_received.reset();
            counters.bytes_sent.reset();
            counters.event_bytes.reset();
            counters.reads.reset();
            counters.updates.reset();
            counters.operations.reset();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_replies_that_took_equally_long_are_counted_together() {
        let sent = |replies: u64, micros: u32| {
            let after = ConnectionStats {
                sent: 1,
                replies,
                total_latency: replies * u64::from(micros),
                last_latency: micros,
                ..ConnectionStats::default()
            };
            Sent::between(&ConnectionStats::default(), &after, 20)
        };
        let mut all = Sent::default();
        assert!(all.join(sent(1, 3_000)) && all.join(sent(1, 3_000)));
        // An event takes no time, whatever the last reply of its connection took.
        assert!(all.join(sent(0, 9_000)));
        assert!(!all.join(sent(1, 9_000)));
        let stats = Stats::default();
        stats.count_sent(Batch::Applied, all);
        let expected = Snapshot {
            received: 0,
            sent: 3,
            min_latency_ms: 3,
            avg_latency_ms: 3.0,
            max_latency_ms: 3,
        };
        assert_eq!(stats.snapshot(), expected);
        assert_eq!(stats.sum(|counters| &counters.bytes_sent), 60);
    }

    #[test]
    fn reads_and_updates_add_up() {
        let stats = Stats::default();
        let before = ConnectionStats::default();
        let read = ConnectionStats {
            received: 4,
            sent: 3,
            event_bytes: 10,
            replies: 3,
            total_latency: 6_000,
            last_latency: 2_000,
            ..before
        };
        stats.count(Batch::Received { bytes: 100 }, &before, &read, 60);
        let written = ConnectionStats {
            sent: 5,
            event_bytes: 30,
            replies: 4,
            total_latency: 16_000,
            last_latency: 10_000,
            ..read
        };
        std::thread::scope(|scope| {
            scope.spawn(|| stats.count(Batch::Applied, &read, &written, 40));
        });
        let expected = Snapshot {
            received: 4,
            sent: 5,
            min_latency_ms: 2,
            avg_latency_ms: 4.0,
            max_latency_ms: 10,
        };
        assert_eq!(stats.snapshot(), expected);
        let metrics = stats.metrics().take(METRICS.len());
        let metrics = metrics.map(|(info, value)| match value {
            Value::Distribution(values) => (info.name, Value::integer(values.count())),
            value => (info.name, value),
        });
        let expected = [
            ("bytes_received_count", 100),
            ("response_bytes", 100),
            ("watch_bytes", 30),
            ("readlatency", 3),
            ("updatelatency", 1),
        ];
        let expected = expected.map(|(name, value)| (name, Value::Integer(value)));
        assert_eq!(metrics.collect::<Vec<_>>(), expected);
        stats.reset();
        assert_eq!(stats.snapshot().avg_latency_ms, 0.0);
        assert_eq!(stats.snapshot().sent, 0);
    }
}
