//! Searches the log for what clients have missed, in a thread of its own. Clients that ask meanwhile
//! wait for the next search, which serves them all.

use super::shared::Shared;
use crate::budget::Budget;
use grevy_node::missed::{Ask, Found, Search};
use parking_lot::Mutex;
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

/// The questions that wait for the next search.
#[derive(Debug, Default)]
pub struct Questions(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    asks: Vec<Ask>,
    is_searching: bool,
}

impl Questions {
    /// Takes the next questions; ends the search if there are none.
    fn take(&self) -> Vec<Ask> {
        let mut waiting = self.0.lock();
        waiting.is_searching = !waiting.asks.is_empty();
        std::mem::take(&mut waiting.asks)
    }
}

/// Has questions answered. The log must have all transactions that they concern.
pub fn answer(shared: &Arc<Shared>, asks: Vec<Ask>) {
    if asks.is_empty() {
        return;
    }
    let is_searching = {
        let mut waiting = shared.questions.0.lock();
        waiting.asks.extend(asks);
        std::mem::replace(&mut waiting.is_searching, true)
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
        let asks = shared.questions.take();
        if asks.is_empty() {
            return;
        }
        let start = Instant::now();
        let (mut first, is_late) = search(shared, begin(asks));
        // Clients that were away for a moment do not pay for those that are far behind.
        let unreached = is_late.then(|| first.take_unreached());
        let mut waited = tell(shared, first, WAIT_FOR_ROOM);
        if let Some(asks) = unreached.filter(|asks| !asks.is_empty()) {
            let (second, _) = search(shared, begin(asks));
            waited += tell(shared, second, WAIT_FOR_ROOM - waited);
        }
        // Half of the time is for others, however often clients ask.
        std::thread::sleep(start.elapsed().saturating_sub(waited).min(2 * PATIENCE));
    }
}

/// Reads the log for a search. Also returns whether the time has run out.
fn search(shared: &Shared, mut search: Search) -> (Search, bool) {
    let (from, until) = search.range();
    // Older transactions in the same file cost the client none of its time.
    let mut end = None;
    let (mut bytes, mut is_late) = (0, false);
    let visited = shared.store.visit_log(from, until, &mut |zxid, entry| {
        let end = *end.get_or_insert_with(|| Instant::now() + PATIENCE);
        search.take(zxid, entry);
        bytes += entry.len();
        if bytes >= MUCH {
            (bytes, is_late) = (0, Instant::now() >= end);
        }
        !is_late
    });
    if let Err(error) = visited {
        warn!("cannot read the log for missed events: {error}; clients read anew");
    }
    (search, is_late)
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
