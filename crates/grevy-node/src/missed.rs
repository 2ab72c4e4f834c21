//! Searches the log for what persistent watches have missed while their clients were away.
//!
//! 1. A client comes back and asks. [`Connection`](crate::Connection) sets the watches again, and
//!    returns an [`Ask`]. From now on, it holds back everything for the client.
//! 2. The shell hands the log's transactions to a [`Search`], without any lock. One search serves all
//!    clients that wait.
//! 3. [`Connection::looked_back`](crate::Connection::looked_back) takes what was [`Found`], leaves out
//!    what the client could not have read at the time, and sends the rest.
//!
//! If there is no room for a client's events, it is told that the server does not know them.

use crate::connection::ClientId;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::event::EventType;
use grevy_proto::txn::TxnEntry;
use grevy_proto::{Decode, Zxid};
use grevy_tree::hindsight::changes_of;
use grevy_tree::watch::{WatchMode, WatchTable, WatcherId};

/// Most bytes of events that one search keeps, by default. Clients that missed the same event share it.
const ALL_EVENTS: usize = 32 << 20;
/// Bytes of an event's frame without the path.
const FRAME: usize = 36;

/// A client's question: which events did its watches miss?
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ask {
    /// The connection that waits for the answer.
    pub client: ClientId,
    /// The client has seen everything up to this transaction.
    pub since: Zxid,
    /// The last transaction before the watches were set again.
    pub until: Zxid,
    /// The watched paths.
    pub watches: Vec<(Box<str>, WatchMode)>,
    /// Most bytes of events to send.
    pub room: usize,
}

/// An event that somebody missed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastEvent {
    /// The transaction that caused the event.
    pub zxid: Zxid,
    /// The place of the change among those of the transaction.
    pub number: u32,
    /// The kind of the event.
    pub kind: EventType,
    /// The znode that the event names.
    pub path: Box<str>,
}

/// The answer to an [`Ask`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The connection that waits for the answer.
    pub client: ClientId,
    /// The missed events, in order, whether the client may read them or not. `None`: the log does not
    /// tell them all, or there is no room for them.
    pub events: Option<Vec<Arc<PastEvent>>>,
}

impl Found {
    /// Most bytes that the events take on the wire.
    pub fn bytes(&self) -> usize {
        let events = self.events.iter().flatten();
        events.map(|event| event.path.len() + FRAME).sum()
    }
}

/// One pass over the log for all clients that wait.
pub struct Search {
    /// The questions, those that reach back farthest first. Their places are the watchers' ids.
    seekers: Vec<Seeker>,
    /// The first question whose time has not come yet.
    next: usize,
    /// Only the watches that have missed the present transaction. Each change would visit all others in vain.
    watches: WatchTable,
    /// The watchers in this table, each with the last transaction that it has missed.
    ends: BTreeSet<(Zxid, u32)>,
    /// The last transaction that was taken.
    last: Option<Zxid>,
    room: usize,
    /// The part of the room that only clients with few events get.
    reserve: usize,
}

struct Seeker {
    ask: Ask,
    /// The events so far; `None` if the answer will be that nothing is known.
    events: Option<Vec<Arc<PastEvent>>>,
    /// Bytes of the search's room that these events have cost.
    spent: usize,
}

impl Seeker {
    /// Drops the events so far. Returns the bytes that become free.
    fn give_up(&mut self) -> usize {
        let events = self.events.take().into_iter().flatten();
        let freed = events.map(|event| cost_of(&event.path, Arc::strong_count(&event) > 1));
        freed.sum()
    }
}

/// Bytes that one client's event takes up, about.
fn cost_of(path: &str, is_shared: bool) -> usize {
    match is_shared {
        true => size_of::<usize>(),
        false => 2 * (path.len() + FRAME),
    }
}

impl Search {
    /// Begins a search for these questions. `hash_seed`: as for [`WatchTable::new`].
    pub fn new(asks: Vec<Ask>, hash_seed: u64) -> Self {
        Self::within(ALL_EVENTS, asks, hash_seed)
    }

    /// Like [`Search::new`], with `room` for so many bytes of events.
    pub fn within(room: usize, mut asks: Vec<Ask>, hash_seed: u64) -> Self {
        asks.sort_by_key(|ask| ask.since);
        let seekers = asks.into_iter().map(|ask| Seeker {
            ask,
            events: None,
            spent: 0,
        });
        Self {
            seekers: seekers.collect(),
            next: 0,
            watches: WatchTable::new(hash_seed),
            ends: BTreeSet::new(),
            last: None,
            room,
            reserve: room / 4,
        }
    }

    /// The transactions to read, from the first, which may be known already, to the last.
    pub fn range(&self) -> (Zxid, Zxid) {
        let from = self.seekers.first().map_or(Zxid::ZERO, |it| it.ask.since);
        let until = self.seekers.iter().map(|it| it.ask.until).max();
        (from, until.unwrap_or(Zxid::ZERO))
    }

    /// Sets the watches that have missed this transaction first, and removes those that have seen it.
    fn reach(&mut self, zxid: Zxid) {
        while let Some(seeker) = self.seekers.get_mut(self.next)
            && seeker.ask.since < zxid
        {
            // The log must have what the client has seen last, or the very next transaction.
            let since = seeker.ask.since;
            let is_told = self.last == Some(since) || zxid == since.next();
            seeker.events = is_told.then(Vec::new);
            if is_told {
                let place = self.next as u32;
                for (path, mode) in &seeker.ask.watches {
                    self.watches.add(WatcherId(place), path, *mode);
                }
                self.ends.insert((seeker.ask.until, place));
            }
            self.next += 1;
        }
        while let Some(&(until, place)) = self.ends.first()
            && until < zxid
        {
            self.ends.pop_first();
            self.watches.remove_watcher(WatcherId(place));
        }
    }

    /// Takes the next transaction of the log. Each must follow the one before.
    pub fn take(&mut self, zxid: Zxid, entry: &[u8]) {
        self.reach(zxid);
        self.last = Some(zxid);
        if self.ends.is_empty() {
            return;
        }
        let Ok(TxnEntry { txn, .. }) = TxnEntry::from_bytes(entry) else {
            self.seekers[..self.next]
                .iter_mut()
                .for_each(|seeker| seeker.events = None);
            return;
        };
        let mut number = 0;
        let Self {
            seekers,
            watches,
            ends,
            room,
            reserve,
            ..
        } = self;
        let (share, mut failed) = (*reserve / seekers.len(), Vec::new());
        changes_of(&txn, &mut |kind, path| {
            let mut shared: Option<Arc<PastEvent>> = None;
            watches.trigger(kind, path, &mut |watcher, kind, path| {
                let Some(seeker) = seekers.get_mut(watcher.0 as usize) else {
                    return;
                };
                let Some(events) = &mut seeker.events else {
                    return;
                };
                let is_same = |event: &&Arc<PastEvent>| event.kind == kind;
                let len = path.len() + FRAME;
                let known = shared.as_ref().filter(is_same).cloned();
                let cost = cost_of(path, known.is_some());
                seeker.spent += cost;
                let reserved = if seeker.spent > share { *reserve } else { 0 };
                if len > seeker.ask.room || cost + reserved > *room {
                    *room += seeker.give_up();
                    ends.remove(&(seeker.ask.until, watcher.0));
                    failed.push(watcher);
                    return;
                }
                *room -= cost;
                seeker.ask.room -= len;
                let event = known.unwrap_or_else(|| {
                    Arc::new(PastEvent {
                        zxid,
                        number,
                        kind,
                        path: path.into(),
                    })
                });
                events.push(event.clone());
                shared = Some(event);
            });
            failed.drain(..).for_each(|it| watches.remove_watcher(it));
            number += 1;
        });
    }

    /// Whether the next transaction concerns nobody, although some questions are settled. Another search can begin at the
    /// [others](Search::take_unreached).
    pub fn is_idle(&self) -> bool {
        let is_due = |it: &Seeker| Some(it.ask.since) <= self.last;
        self.next > 0
            && self.ends.last().is_none_or(|it| Some(it.0) <= self.last)
            && !self.seekers.get(self.next).is_some_and(is_due)
    }

    /// Takes the questions out that concern only later transactions than those taken so far.
    pub fn take_unreached(&mut self) -> Vec<Ask> {
        let unreached = self.seekers.split_off(self.next);
        unreached.into_iter().map(|seeker| seeker.ask).collect()
    }

    /// Ends the search, and returns the answers. Whoever needs transactions that were not taken learns
    /// that nothing is known.
    pub fn finish(self) -> Vec<Found> {
        let last = self.last;
        let answers = self
            .seekers
            .into_iter()
            .map(|Seeker { ask, events, .. }| Found {
                client: ask.client,
                events: events.filter(|_| last >= Some(ask.until)),
            });
        answers.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use alloc::string::String;
    use grevy_proto::txn::{DeleteTxn, SetDataTxn, Txn, TxnHeader, encode_entry};
    use grevy_proto::{SessionId, Xid};

    fn ask(client: u32, since: i64, until: i64, path: &str, room: usize) -> Ask {
        Ask {
            client: ClientId(client),
            since: Zxid(since),
            until: Zxid(until),
            watches: Vec::from([(path.into(), WatchMode::PersistentRecursive)]),
            room,
        }
    }

    fn entry(zxid: i64, txn: &Txn<'_>) -> Vec<u8> {
        let header = TxnHeader {
            session: SessionId(1),
            cxid: Xid(1),
            zxid: Zxid(zxid),
            time: 0,
            op: txn.op().wire(),
        };
        let mut out = Vec::new();
        encode_entry(&header, txn, None, &mut out);
        out
    }

    fn set(path: &str) -> Txn<'_> {
        Txn::SetData(SetDataTxn {
            path: path.into(),
            data: None,
            version: 1,
            reconfig: false,
        })
    }

    /// Searches a log of changes to /a and /b, from transaction 5 on.
    fn search(asks: Vec<Ask>) -> Vec<(u32, Option<String>)> {
        let mut search = Search::new(asks, 1);
        for zxid in 5..=8 {
            let delete = Txn::Delete(DeleteTxn {
                path: "/b".into(),
                container: false,
            });
            let txn = Txn::Multi(Vec::from([set("/a"), delete]));
            search.take(Zxid(zxid), &entry(zxid, &txn));
        }
        let told = |found: Found| {
            let events = found.events?;
            let each = events
                .iter()
                .map(|e| format!("{}#{}{}", e.zxid.0, e.number, e.path));
            Some(each.collect::<Vec<_>>().join(" "))
        };
        let found = search.finish().into_iter();
        let mut all: Vec<_> = found.map(|found| (found.client.0, told(found))).collect();
        all.sort();
        all
    }

    #[test]
    fn a_search_is_idle_while_nobody_can_use_the_next_transaction() {
        let idle = |asks: &[(i64, i64, usize)]| {
            let asks = asks.iter().map(|it| ask(1, it.0, it.1, "/", it.2));
            let mut search = Search::new(asks.collect(), 1);
            [5, 6, 7, 8].map(|zxid| {
                search.take(Zxid(zxid), &entry(zxid, &set("/a")));
                search.is_idle()
            })
        };
        // The log begins too late for the first client.
        assert_eq!(
            idle(&[(3, 8, 1000), (7, 8, 1000)]),
            [true, true, false, true]
        );
        // There is room for one event.
        assert_eq!(idle(&[(4, 8, 50)]), [false, true, true, true]);
        assert_eq!(idle(&[(5, 7, 1000)]), [false, false, true, true]);
    }

    #[test]
    fn a_change_visits_only_the_clients_that_have_missed_it() {
        let asks =
            [(2, 4), (4, 8), (6, 7), (6, 7)].map(|(since, until)| ask(1, since, until, "/", 1000));
        let mut search = Search::new(asks.into(), 1);
        let watches = [5, 6, 7, 8].map(|zxid| {
            search.take(Zxid(zxid), &entry(zxid, &set("/a")));
            search.watches.count()
        });
        assert_eq!(watches, [1, 1, 3, 1]);
    }

    #[test]
    fn each_client_gets_what_it_missed() {
        let found = search(Vec::from([
            ask(1, 7, 8, "/", 1000),
            ask(2, 5, 7, "/a", 1000),
            ask(3, 4, 5, "/b", 1000),
        ]));
        let expected = [(1, "8#0/a 8#1/b"), (2, "6#0/a 7#0/a"), (3, "5#1/b")];
        assert_eq!(
            found,
            expected.map(|(client, told)| (client, Some(told.into())))
        );
    }

    #[test]
    fn a_question_that_a_search_did_not_reach_is_left_for_the_next() {
        let asks = Vec::from([ask(1, 7, 8, "/a", 1000), ask(2, 0, 8, "/a", 1000)]);
        let mut first = Search::new(asks, 1);
        first.take(Zxid(1), &entry(1, &set("/a")));
        assert_eq!(search(first.take_unreached()), [(1, Some("8#0/a".into()))]);
        let (client, events) = (ClientId(2), None);
        assert_eq!(first.finish(), [Found { client, events }]);
    }

    #[test]
    fn clients_that_missed_much_leave_room_for_one_that_missed_little() {
        let path = |client: i64| format!("/{client}-{}", "x".repeat(10_000));
        let asks = (0..=40).map(|it| ask(it, 0, 4000, &path(it.into()), 1 << 20));
        let mut search = Search::new(asks.collect(), 1);
        for zxid in 1..=4000 {
            let client = if zxid % 500 == 0 { 40 } else { zxid % 40 };
            search.take(Zxid(zxid), &entry(zxid, &set(&path(client))));
        }
        let found = search.finish();
        assert_eq!(found[40].events.as_ref().map(Vec::len), Some(8));
        let all = found.iter().flat_map(|it| it.events.iter().flatten());
        let bytes: usize = all.map(|event| 2 * event.path.len()).sum();
        assert!((ALL_EVENTS / 2..=ALL_EVENTS).contains(&bytes), "{bytes}");
    }

    #[test]
    fn nothing_is_known_without_all_of_the_log_or_without_room() {
        for ask in [
            ask(1, 3, 8, "/a", 1000),
            ask(1, 7, 9, "/a", 1000),
            ask(1, 5, 8, "/a", 2 * (FRAME + 2)),
        ] {
            assert_eq!(search(Vec::from([ask.clone()])), [(1, None)], "{ask:?}");
        }
    }
}
