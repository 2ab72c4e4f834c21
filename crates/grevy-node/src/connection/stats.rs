//! Counters of a connection.

use crate::time::Time;
use grevy_proto::{OpCode, Xid, Zxid};

/// Figures about a connection, for operators.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConnectionStats {
    /// Frames received.
    pub received: u64,
    /// Frames sent.
    pub sent: u64,
    /// Bytes of the events among them, without their length fields.
    pub event_bytes: u64,
    /// The last operation.
    pub last_op: Option<OpCode>,
    /// Number of the last request that has its own; pings have none.
    pub last_cxid: Option<Xid>,
    /// The zxid of the last reply.
    pub last_zxid: Zxid,
    /// When the last reply was made.
    pub last_response: Time,
    /// How long the last request took, in µs.
    pub last_latency: u32,
    /// The shortest time that a request took, in µs.
    pub min_latency: u32,
    /// The longest, in µs.
    pub max_latency: u32,
    /// All requests' times, in µs.
    pub total_latency: u64,
    /// Number of requests in `total_latency`.
    pub replies: u64,
}

impl ConnectionStats {
    /// Adds the counters of another connection, or later ones of the same connection.
    pub fn add(&mut self, other: &Self) {
        self.received += other.received;
        self.sent += other.sent;
        self.event_bytes += other.event_bytes;
        if other.replies > 0 {
            self.min_latency = match self.replies {
                0 => other.min_latency,
                _ => self.min_latency.min(other.min_latency),
            };
            self.max_latency = self.max_latency.max(other.max_latency);
            self.total_latency += other.total_latency;
            self.replies += other.replies;
        }
    }

    /// Adds a delay to the times of the last `replies` requests, which were answered together.
    pub(crate) fn delay(&mut self, replies: u64, micros: u64) {
        if replies > 0 {
            let delay = u32::try_from(micros).unwrap_or(u32::MAX);
            self.last_latency = self.last_latency.saturating_add(delay);
            self.max_latency = self.max_latency.max(self.last_latency);
            self.last_response = Time(self.last_response.0.saturating_add(micros));
            self.total_latency += micros.saturating_mul(replies);
        }
    }

    /// Counts events whose frames have so many `bytes` together.
    pub(crate) fn count_events(&mut self, count: usize, bytes: usize) {
        self.sent += count as u64;
        self.event_bytes += bytes.saturating_sub(4 * count) as u64;
    }

    pub(super) fn count_reply(
        &mut self,
        op: OpCode,
        xid: Xid,
        zxid: Zxid,
        received: Time,
        now: Time,
    ) {
        let latency = u32::try_from(now.0.saturating_sub(received.0)).unwrap_or(u32::MAX);
        self.min_latency = match self.replies {
            0 => latency,
            _ => self.min_latency.min(latency),
        };
        self.max_latency = self.max_latency.max(latency);
        self.total_latency += u64::from(latency);
        self.replies += 1;
        self.sent += 1;
        self.last_op = Some(op);
        if xid.0 >= 0 {
            self.last_cxid = Some(xid);
        }
        self.last_zxid = zxid;
        self.last_response = now;
        self.last_latency = latency;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delayed_reply_has_the_time_at_which_it_was_made() {
        let mut stats = ConnectionStats::default();
        stats.count_reply(OpCode::MultiRead, Xid(1), Zxid(1), Time(100), Time(100));
        stats.delay(1, 300);
        assert_eq!((stats.last_response, stats.last_latency), (Time(400), 300));
    }
}
