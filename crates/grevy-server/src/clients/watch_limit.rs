//! Limits the memory of all watches together.
//!
//! Refusing new watches would let one client keep all others from watching. So the connections with the most
//! watches are closed instead. Their sessions go on.

use super::shared::Shared;
use crate::budget::Budget;
use grevy_node::{ClientId, Time, Watches as _};
use std::time::Duration;
use tracing::warn;

/// Least time between two lines in the log. A client that is cut off mostly comes back with all its watches.
const REMINDER: Duration = Duration::from_secs(60);
/// Bytes of watches that clients can add in a quarter of a second.
const NEAR: usize = 64 << 20;
/// Bytes between two looks from which on the watches grow quickly.
const QUICK: usize = 256 << 10;

/// The limit, and what the log has told of it.
#[derive(Debug)]
pub struct WatchLimit {
    budget: Budget,
    /// The limit at the last look.
    bytes: usize,
    /// Earliest time for the next line in the log.
    next_line: Time,
    /// Connections that were closed since the last line.
    closed: usize,
    /// Bytes of all watches at the last look.
    last_seen: usize,
    near_until: Time,
}

impl WatchLimit {
    /// Returns the limit for a server that may use so many bytes of memory; 0 if that is unknown.
    pub fn new(memory: u64) -> Self {
        let budget = Budget::of(memory);
        Self {
            budget,
            bytes: budget.watches(),
            next_line: Time(0),
            closed: 0,
            last_seen: 0,
            near_until: Time(0),
        }
    }

    /// Notes the size of the watches. Returns whether these have just grown, and could soon be far beyond the limit.
    pub(crate) fn note_growth(&mut self, shared: &Shared) -> bool {
        let bytes = shared.watches.with(|table| table.bytes());
        let growth = bytes.saturating_sub(std::mem::replace(&mut self.last_seen, bytes));
        let now = shared.clock.time();
        if growth > QUICK && self.bytes.saturating_sub(bytes) < NEAR {
            self.near_until = now + Duration::from_secs(1);
        }
        now < self.near_until
    }

    /// Closes the connections with the most watches, as far as all watches exceed the limit.
    pub fn enforce(&mut self, shared: &Shared) {
        // Does not wait for the tree's lock, because this thread also accepts connections.
        if let Some(tree) = shared.tree.try_glance() {
            self.bytes = self.budget.watches_beside(tree.memory());
        }
        let excess = shared.watches.with(|table| table.excess(self.bytes));
        for (watcher, paths) in excess {
            let Some(client) = shared.clients.get(ClientId(watcher.0)) else {
                continue;
            };
            client.abort();
            self.closed += 1;
            let now = shared.clock.time();
            if now >= self.next_line {
                self.next_line = now + REMINDER;
                warn!(
                    "closing connection: watches take up more than {} MiB, their share of the server's memory, and this \
                     client has the most, on {paths} paths; make it watch fewer, or give the server more memory \
                     peer={} closed_since_last_line={}",
                    self.bytes >> 20,
                    client.peer(),
                    std::mem::take(&mut self.closed),
                );
            }
        }
    }
}
