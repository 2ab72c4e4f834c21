//! Finds connections that miss a time limit.

use grevy_node::ClientId;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Connections that have the same time limit. Only their ids are kept, so those that end early leave little behind.
#[derive(Debug)]
pub struct Deadlines {
    limit: Duration,
    start: Instant,
    /// The end of each connection's time, in µs after `start`.
    queue: Mutex<VecDeque<(u64, ClientId)>>,
}

impl Deadlines {
    /// Each connection has `limit`, counted from [`Deadlines::push`].
    pub fn new(limit: Duration) -> Self {
        Self {
            limit,
            start: Instant::now(),
            queue: Mutex::default(),
        }
    }

    /// Starts the connection's time.
    pub fn push(&self, client: ClientId) {
        let at = self.micros(Instant::now() + self.limit);
        self.queue.lock().push_back((at, client));
    }

    /// Takes the connections whose time is over. Most of them may have ended.
    pub fn take_due(&self, now: Instant) -> Vec<ClientId> {
        let now = self.micros(now);
        let mut queue = self.queue.lock();
        let count = queue.iter().take_while(|(at, _)| *at <= now).count();
        let due = queue.drain(..count).map(|(_, client)| client).collect();
        // Give back the memory that a burst of connections took.
        if queue.capacity() > 64 && queue.len() < queue.capacity() / 4 {
            let room = queue.len() * 2;
            queue.shrink_to(room);
        }
        due
    }

    fn micros(&self, at: Instant) -> u64 {
        let since = at.saturating_duration_since(self.start);
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    }
}
