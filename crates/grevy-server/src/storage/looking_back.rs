//! Searches the log for what clients have missed, in a thread of its own. Clients that ask meanwhile
//! wait for the next search, which serves them all.

use super::shared::Shared;
use crate::budget::Budget;
use grevy_node::ClientId;
use grevy_node::missed::{Ask, Found, Search};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::warn;

/// Longest time for a search. Whoever needs more log than that reads anew, which is faster then.
const PATIENCE: Duration = Duration::from_millis(500);
/// Longest time for which the answers of one round wait for room, and the time between two looks.
const WAIT_FOR_ROOM: Duration = Duration::from_millis(250);
const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// Bytes of records between two looks at the clock.
const MUCH: usize = 4096;
/// Most searches of one round that may use up their time.
const LATE_SEARCHES: usize = 2;

/// The questions that wait for a search.
#[derive(Debug, Default)]
pub struct Questions(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    /// Questions about transactions that may not be in the log yet.
    early: BTreeMap<ClientId, Ask>,
    ready: BTreeMap<ClientId, Ask>,
    is_searching: bool,
}

impl Questions {
    /// Keeps a question until the log's thread has it [answered](answer).
    pub fn add(&self, ask: Ask) {
        self.0.lock().early.insert(ask.client, ask);
    }

    /// Drops the question of a connection that has ended. Its memory no longer counts for any client.
    pub fn forget(&self, client: ClientId) {
        let mut waiting = self.0.lock();
        waiting.early.remove(&client);
        waiting.ready.remove(&client);
    }

    /// The number of questions.
    pub fn count(&self) -> usize {
        let waiting = self.0.lock();
        waiting.early.len() + waiting.ready.len()
    }

    /// Takes the next questions; ends the search if there are none.
    fn take(&self) -> Vec<Ask> {
        let mut waiting = self.0.lock();
        waiting.is_searching = !waiting.ready.is_empty();
        std::mem::take(&mut waiting.ready).into_values().collect()
    }
}

/// Has the questions of these clients answered. The log must have all transactions that they concern.
pub fn answer(shared: &Arc<Shared>, clients: Vec<ClientId>) {
    if clients.is_empty() {
        return;
    }
    let is_searching = {
        let Waiting {
            early,
            ready,
            is_searching,
        } = &mut *shared.questions.0.lock();
        ready.extend(clients.iter().filter_map(|it| early.remove_entry(it)));
        std::mem::replace(is_searching, true)
    };
    if is_searching {
        return;
    }
    let own = shared.clone();
    let thread = std::thread::Builder::new().name("look-back".to_owned());
    if let Err(error) = thread.spawn(move || run(&own)) {
        warn!("cannot start a thread to look for missed events: {error}; clients read anew");
        let asks = || Some(shared.questions.take()).filter(|asks| !asks.is_empty());
        for ask in std::iter::from_fn(asks).flatten() {
            shared.node.looked_back(Found {
                client: ask.client,
                events: None,
            });
        }
    }
}

fn run(shared: &Shared) {
    let hash_seed = shared.tree.read().config().hash_seed;
    let begin = |asks| Search::within(Budget::default().missed_events(), asks, hash_seed);
    loop {
        let mut asks = shared.questions.take();
        if asks.is_empty() {
            return;
        }
        let start = Instant::now();
        let (mut waited, mut late) = (Duration::ZERO, 0);
        while !asks.is_empty() {
            // Each further search may read the beginning of a file again.
            let may_skip = start.elapsed() < PATIENCE;
            let (mut done, stop) = search(shared, begin(asks), may_skip);
            late += usize::from(stop == Some(Stop::Late));
            // Clients that were away for a moment do not pay for those that are far behind.
            let goes_on = stop.is_some() && late < LATE_SEARCHES;
            asks = if goes_on {
                done.take_unreached()
            } else {
                Vec::new()
            };
            waited += tell(shared, done, WAIT_FOR_ROOM - waited);
        }
        // Half of the time is for others, however often clients ask.
        std::thread::sleep(start.elapsed().saturating_sub(waited).min(2 * PATIENCE));
    }
}

/// The reason why a search has ended before its last transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// The time has run out.
    Late,
    /// The next transactions [concern nobody](Search::is_idle).
    Idle,
}

/// Reads the log for a search. `may_skip`: whether to stop at transactions that concern nobody.
fn search(shared: &Shared, mut search: Search, may_skip: bool) -> (Search, Option<Stop>) {
    let (from, until) = search.range();
    // Older transactions in the same file cost the client none of its time.
    let mut end = None;
    let (mut bytes, mut stop) = (0, None);
    let visited = shared.store.visit_log(from, until, &mut |zxid, entry| {
        let end = *end.get_or_insert_with(|| Instant::now() + PATIENCE);
        search.take(zxid, entry);
        bytes += entry.len();
        if may_skip && search.is_idle() {
            stop = Some(Stop::Idle);
        } else if bytes >= MUCH {
            (bytes, stop) = (0, (Instant::now() >= end).then_some(Stop::Late));
        }
        stop.is_none()
    });
    if let Err(error) = visited {
        warn!("cannot read the log for missed events: {error}; clients read anew");
    }
    (search, stop)
}

/// Hands out the answers, the shortest first. Each is a copy, so that all together can be far larger than the search.
/// Returns the part of the `patience` that has gone into waiting for room.
fn tell(shared: &Shared, search: Search, patience: Duration) -> Duration {
    let mut waited = Duration::ZERO;
    let mut answers = search.finish();
    answers.sort_by_cached_key(Found::bytes);
    for mut found in answers {
        let bytes = found.bytes();
        while !shared.node.has_room_for(found.client, bytes) {
            if waited + LOOK_AGAIN > patience {
                // The client reads anew, and waits in line like any reader.
                found.events = None;
                break;
            }
            std::thread::sleep(LOOK_AGAIN);
            waited += LOOK_AGAIN;
        }
        shared.node.looked_back(found);
    }
    waited
}
