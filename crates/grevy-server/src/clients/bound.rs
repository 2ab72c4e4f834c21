//! The one bound on all memory that clients occupy.
//!
//! Each use has a [share](crate::budget) at which requests begin to wait. Those limits neither know of each other, nor count the
//! little that every connection and its socket may hold. Therefore a task adds up everything from time to time.
//!
//! Long answers wait sooner while the tree, lagging learners, watches or logins take much.
//! Clients that have stopped reading get the room that all others leave. Beyond that, those are disconnected that have held
//! most for longest. A client whose system takes output every second, or that waits for the server, is never disconnected here.
//! An unusually long TLS handshake that is not finished counts like a client that does not read.

use super::client::Client;
use super::shared::Shared;
use crate::budget::Budget;
use grevy_node::{ClientId, Watches as _};
use grevy_tree::Tree;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Time between two counts while clients occupy less than half of the bound, and while they occupy more.
const CALM: Duration = Duration::from_millis(500);
const CROWDED: Duration = Duration::from_millis(100);
/// Number of connections for each further multiple of these times.
const MANY: usize = 5000;
/// Number of connections after which the thread's other tasks have their turn.
const AT_ONCE: usize = 64;
/// Bytes of a session without a connection, in the table of sessions and in the clock.
const SESSION: usize = 170;

/// The memory that one connection occupies.
#[derive(Debug, Clone, Copy)]
pub(super) struct Footprint {
    pub bytes: usize,
    /// The time for which the client has taken no output; `None` if the client counts as reading.
    pub stall: Option<Duration>,
}

/// The state of the bound.
#[derive(Debug, Default)]
pub(crate) struct Bound {
    /// Bytes of [equal output](super::equal_output), which no connection counts.
    pub(super) equal_output: AtomicUsize,
    last: Mutex<Option<(usize, usize)>>,
}

impl Bound {
    /// The bytes that clients occupied at the last count, and the bound. `None` if the server's memory is unknown.
    pub fn used(&self) -> Option<(usize, usize)> {
        *self.last.lock()
    }
}

/// The contents of the tree that matter for the bound.
#[derive(Debug, Default, Clone, Copy)]
struct InTree {
    /// Bytes of the znodes.
    znodes: usize,
    sessions: usize,
    /// Bytes that are kept for clients which ask what they have missed.
    past: usize,
}

impl InTree {
    fn of(tree: &Tree) -> Self {
        Self {
            znodes: tree.memory(),
            sessions: tree.sessions().len(),
            past: tree.hindsight().memory(),
        }
    }

    /// Bytes that count for clients. Each of the `connections` counts its own session.
    fn of_clients(self, connections: usize) -> usize {
        self.sessions.saturating_sub(connections) * SESSION + self.past
    }
}

#[derive(Debug)]
struct Stalled {
    id: ClientId,
    bytes: usize,
    time: Duration,
}

/// One count of everything.
#[derive(Debug, Default)]
struct Count {
    /// The connections whose clients have stopped reading.
    stalled: Vec<Stalled>,
    /// Bytes of everything else.
    others: usize,
}

impl Count {
    /// Counts all connections. `waives`: long values of stalled clients stop counting while the tree has them anyway.
    async fn of_connections(shared: &Shared, waives: bool) -> Self {
        let mut count = Self::default();
        let add = |client: &Client| {
            let (id, Footprint { bytes, stall }) = (client.id(), client.footprint(waives));
            match stall {
                Some(time) => count.stalled.push(Stalled { id, bytes, time }),
                None => count.others += bytes,
            }
        };
        shared.clients.visit(AT_ONCE, add).await;
        count
    }

    fn stalled_bytes(&self) -> usize {
        self.stalled.iter().map(|it| it.bytes).sum()
    }

    /// Returns the connections that must go. A quarter of the bound is always left for clients that pause.
    fn beyond(mut self, bound: usize) -> Vec<Stalled> {
        let room = bound.saturating_sub(self.others).max(bound / 4);
        let mut left = self.stalled_bytes();
        // A very slow reader looks stalled, too, but only for seconds at a time.
        self.stalled
            .sort_by_key(|it| Reverse(it.time.as_millis() * it.bytes as u128));
        self.stalled.retain(|it| {
            let must_go = left > room;
            left -= it.bytes;
            must_go
        });
        self.stalled
    }
}

/// Enforces the bound until the server stops. `shared_events` returns the bytes of the events that connections share,
/// and `for_learners` those that wait for other servers.
pub(crate) async fn enforce(
    shared: Arc<Shared>,
    shared_events: impl Fn() -> usize,
    for_learners: impl Fn() -> usize,
) {
    let (mut in_tree, mut was_beyond) = (InTree::default(), false);
    let state = &shared.backlog.bound;
    loop {
        // This thread also accepts connections, and must not wait for a long write.
        in_tree = shared
            .tree
            .try_glance()
            .map_or(in_tree, |it| InTree::of(&it));
        let Some(bound) = Budget::default().clients(in_tree.znodes + for_learners()) else {
            return;
        };
        let mut count = Count::of_connections(&shared, was_beyond).await;
        let common = shared.watches.with(|table| table.bytes())
            + shared.backlog.logins.bytes()
            + state.equal_output.load(Ordering::Relaxed)
            + shared_events()
            + in_tree.of_clients(shared.clients.len())
            + shared.audit.as_ref().map_or(0, |it| it.memory());
        shared.backlog.fit_into(bound.saturating_sub(common));
        count.others += common;
        let used = count.others + count.stalled_bytes();
        *state.last.lock() = Some((used, bound));
        let beyond = count.beyond(bound);
        // Only the second count leaves out the values that a disconnection would not free.
        if std::mem::replace(&mut was_beyond, !beyond.is_empty()) {
            disconnect(&shared, &beyond, bound).await;
        }
        let rest = if used > bound / 2 { CROWDED } else { CALM };
        tokio::time::sleep(rest * (1 + shared.clients.len() / MANY) as u32).await;
    }
}

async fn disconnect(shared: &Shared, beyond: &[Stalled], bound: usize) {
    for some in beyond.chunks(AT_ONCE) {
        for Stalled { id, bytes, .. } in some {
            if let Some(client) = shared.clients.get(*id) {
                client.end_if_stalled(*bytes, bound);
            }
        }
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sessions_without_a_connection_count_by_themselves() {
        let (znodes, sessions, past) = (1000, 10, 7);
        let in_tree = InTree {
            znodes,
            sessions,
            past,
        };
        assert_eq!(
            [4, 12].map(|it| in_tree.of_clients(it)),
            [6 * SESSION + 7, 7]
        );
    }

    /// Bytes of stalled connections, each with its seconds.
    const ALIKE: [(usize, u64); 4] = [(5, 2), (40, 2), (20, 2), (30, 2)];

    /// Returns the bytes of the stalled connections that must go with a bound of 100.
    fn beyond(others: usize, stalled: &[(usize, u64)]) -> Vec<usize> {
        let each = |&(bytes, seconds)| Stalled {
            id: ClientId(1),
            bytes,
            time: Duration::from_secs(seconds),
        };
        let stalled = stalled.iter().map(each).collect();
        let beyond = Count { stalled, others }.beyond(100);
        beyond.into_iter().map(|it| it.bytes).collect()
    }

    #[test]
    fn the_largest_stalled_clients_go_until_the_bound_holds() {
        assert!(beyond(5, &ALIKE).is_empty());
        assert_eq!(
            [6, 45, 46].map(|others| beyond(others, &ALIKE)),
            [&[40][..], &[40], &[40, 30]]
        );
    }

    #[test]
    fn small_clients_may_pause_although_others_fill_the_bound() {
        assert_eq!(beyond(1000, &ALIKE), [40, 30]);
    }

    #[test]
    fn a_client_that_has_long_been_frozen_goes_before_a_larger_slow_one() {
        assert_eq!(beyond(50, &[(40, 2), (20, 60)]), [20]);
    }
}
