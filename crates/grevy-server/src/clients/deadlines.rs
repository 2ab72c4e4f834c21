//! Ends connections that miss a time limit.

use crate::clients::client::Client;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Most entries that are never searched for ended connections.
const FEW: usize = 256;

/// Connections that have the same time limit.
#[derive(Debug)]
pub struct Deadlines {
    limit: Duration,
    start: Instant,
    /// The end of each connection's time, in µs after `start`.
    queue: Mutex<VecDeque<(u64, Weak<Client>)>>,
    /// The queue's length after the last removal of ended connections, or any smaller one since.
    weeded: AtomicUsize,
}

impl Deadlines {
    /// Each connection has `limit`, counted from [`Deadlines::push`].
    pub fn new(limit: Duration) -> Self {
        Self {
            limit,
            start: Instant::now(),
            queue: Mutex::default(),
            weeded: AtomicUsize::new(0),
        }
    }

    /// Starts the connection's time.
    pub fn push(&self, client: &Arc<Client>) {
        let at = self.micros(Instant::now() + self.limit);
        self.queue.lock().push_back((at, Arc::downgrade(client)));
    }

    /// Ends the connections whose time is over and for which `is_late` still holds. Returns their
    /// number. A client that [may read on](Client::may_read_on) gets the same time again.
    pub fn enforce(&self, now: Instant, is_late: impl Fn(&Client) -> bool) -> u64 {
        let mut ended = 0;
        let (now, next) = (self.micros(now), self.micros(now + self.limit));
        let mut queue = self.queue.lock();
        while queue.front().is_some_and(|(at, _)| *at <= now) {
            let client = queue.pop_front().and_then(|(_, client)| client.upgrade());
            let Some(client) = client else {
                continue;
            };
            let is_late = is_late(&client);
            // Another thread may have kept a paused connection from being judged.
            let gets_more = match is_late {
                true => client.may_read_on(self.limit / 2),
                false => client.is_paused(),
            };
            if gets_more && next > now {
                queue.push_back((next, Arc::downgrade(&client)));
            } else if is_late {
                client.abort();
                ended += 1;
            }
        }
        // The entry of an ended connection holds a kilobyte. Brief connections can come by the ten thousand in a second.
        let weeded = self.weeded.fetch_min(queue.len(), Ordering::Relaxed);
        if queue.len() > FEW + 2 * weeded {
            queue.retain(|(_, client)| client.strong_count() > 0);
            self.weeded.store(queue.len(), Ordering::Relaxed);
        }
        // Give back the memory that a burst of connections took.
        if queue.capacity() > 64 && queue.len() < queue.capacity() / 4 {
            let room = queue.len() * 2;
            queue.shrink_to(room);
        }
        ended
    }

    /// Number of entries, some of which may be of ended connections.
    pub fn entries(&self) -> usize {
        self.queue.lock().len()
    }

    fn micros(&self, at: Instant) -> u64 {
        let since = at.saturating_duration_since(self.start);
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    }
}
