//! Collects the events of transactions that are applied one after another, while nobody may read the tree.
//!
//! Clients cannot observe this delay. The collector stands between the node and the connections, and gives
//! a connection its events before anything else is done with it. The collector also [guards](Collector::guard) the
//! tree: all events are sent before others may read.

use super::delivery::{Delivery, Lagging};
use super::{Events, Mark, Pool, Reader};
use crate::clients::Clients;
use crate::config::NodeConfig;
use crate::connection::{ClientId, Connection};
use crate::exclusive::Exclusive;
use crate::session_clock::Owner;
use crate::slow_watchers::{Flood, MOST_WATCHERS};
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};
use core::time::Duration;
use grevy_proto::SessionId;
use grevy_tree::Tree;
use grevy_tree::watch::WatcherId;

/// Number of watchers from which on events are collected. Small in builds with assertions, so that simulations often collect.
const CROWD: usize = if cfg!(debug_assertions) { 2 } else { 16 };
/// Most runs that wait. Each reply searches all of them.
const RUNS: usize = 32;
/// Most work that waits, in short events. Nobody may read while it is done.
const WORK: usize = 16 << 10;
/// Most writers whose replies are sent ahead of the events.
const WRITERS: usize = 4;
/// Finding a connection and completing a request take about as long as making this many bytes of an answer.
const CALL: usize = 128;

/// The connections, together with the events that they have not got yet. [`Collector::send`] must be called at the end.
pub(crate) struct Collector<'a, C> {
    clients: &'a C,
    config: &'a NodeConfig,
    pool: &'a Pool,
    waiting: RefCell<Waiting>,
    /// Work that was done for events, in short ones.
    work: Cell<usize>,
    /// Bytes of the answers that connections have made, and [`CALL`] for each call of a connection.
    answered: Cell<usize>,
    /// Events that were sent to watchers that lag, for each transaction that has any.
    floods: RefCell<Vec<(SessionId, Flood)>>,
}

#[derive(Default)]
struct Waiting {
    events: Events,
    /// The transactions, each with its session and the end of its events.
    causes: Vec<(Option<SessionId>, Mark)>,
    /// Watchers that have got their events up to a mark.
    told: BTreeMap<WatcherId, Mark>,
    /// Connections whose replies are sent ahead of the events.
    writers: Vec<ClientId>,
}

impl<'a, C: Clients> Collector<'a, C> {
    pub(crate) fn new(clients: &'a C, config: &'a NodeConfig, pool: &'a Pool) -> Self {
        Self {
            clients,
            config,
            pool,
            waiting: RefCell::default(),
            work: Cell::new(0),
            answered: Cell::new(0),
            floods: RefCell::default(),
        }
    }

    /// Returns access to the tree that sends the waiting events before each pause.
    pub(crate) fn guard<'g>(&'g self, access: &'g mut impl Exclusive) -> impl Exclusive + 'g {
        Guard {
            access,
            collector: self,
        }
    }

    /// Takes the events of a whole transaction. `writer`: the session to slow down if watchers lag.
    #[inline]
    pub(crate) fn add(&self, events: Events, writer: Option<SessionId>) {
        if events.runs.is_empty() {
            return;
        }
        if !self.has_room_for(&events) {
            self.send();
        }
        let waiting = &mut *self.waiting.borrow_mut();
        waiting.events.append(events);
        waiting.causes.push((writer, waiting.events.end()));
    }

    /// Has a connection send its output ahead of the waiting events.
    pub(crate) fn prefer(&self, client: ClientId) {
        let Waiting {
            events, writers, ..
        } = &mut *self.waiting.borrow_mut();
        if !events.runs.is_empty() && writers.len() < WRITERS && !writers.contains(&client) {
            writers.push(client);
        }
    }

    /// Whether events have many watchers, and take little work to send.
    pub(crate) fn may_wait(&self, events: &Events) -> bool {
        let has_crowd = || events.runs.iter().any(|run| run.watchers.len() >= CROWD);
        events.runs.len() <= RUNS && has_crowd() && self.work_for(events) <= WORK
    }

    /// Whether others must be able to read while these events are sent.
    #[inline]
    pub(crate) fn takes_long(&self, events: &Events) -> bool {
        !events.runs.is_empty()
            && events.count().max(self.work_for(events)) > self.config.events_at_once
    }

    /// Sends the events, unless they gain by waiting for those of the next transaction. Returns the work that
    /// waits, in short events.
    #[inline]
    pub(crate) fn settle(&self) -> Option<usize> {
        let waiting = self.waiting.borrow();
        if self.may_wait(&waiting.events) {
            return Some(self.work_for(&waiting.events));
        }
        drop(waiting);
        self.send();
        None
    }

    /// Gives all watchers their events.
    #[inline]
    pub(crate) fn send(&self) {
        if !self.waiting.borrow().events.runs.is_empty() {
            self.send_with(|| ());
        }
    }

    /// Gives all watchers the events of one more transaction. Others may read the tree after some of these events, so it
    /// must be [half applied](Tree::is_half_applied): nobody then sees the change before its event.
    pub(crate) fn send_in_slices(
        &self,
        events: Events,
        writer: Option<SessionId>,
        access: &mut impl Exclusive,
    ) {
        self.send();
        self.add(events, writer);
        self.send_with(|| access.apart(|| ()));
    }

    /// Takes the work that was done for events since the last call, in short events.
    pub(crate) fn take_work(&self) -> usize {
        self.work.take()
    }

    /// Takes the answers that connections have made since the last call, in pieces of `len` bytes. Keeps the remainder.
    #[inline]
    pub(crate) fn take_answered(&self, len: usize) -> usize {
        self.answered.replace(self.answered.get() % len) / len
    }

    /// Takes the events that were sent to watchers that lag, for each transaction with its writer.
    pub(crate) fn take_floods(&self) -> Vec<(SessionId, Flood)> {
        self.floods.take()
    }

    fn has_room_for(&self, events: &Events) -> bool {
        let earlier = &self.waiting.borrow().events;
        earlier.runs.is_empty()
            || earlier.go_on_with(events)
            || self.work_for(earlier) + self.work_for(events) <= WORK
    }

    fn work_for(&self, events: &Events) -> usize {
        let may_share = self.pool.has_room();
        let runs = events.runs.iter();
        runs.map(|run| run.work(may_share) * run.watchers.len())
            .sum()
    }

    fn send_with(&self, pause: impl FnMut()) {
        let waiting = self.waiting.take();
        for writer in &waiting.writers {
            self.clients.hurry(*writer);
        }
        self.work
            .set(self.work.get() + self.work_for(&waiting.events));
        let delivery = Delivery::new(&waiting.events.runs, self.pool, self.config, self.clients);
        let lagging = delivery.complete(&waiting.told, pause);
        if !lagging.is_empty() {
            self.floods.borrow_mut().extend(waiting.floods(&lagging));
        }
    }
}

impl Waiting {
    /// Gives one connection its events.
    fn tell(&mut self, client: ClientId, config: &NodeConfig, to: &mut Connection) {
        let watcher = WatcherId(client.0);
        let from = self.told.get(&watcher).copied().unwrap_or_default();
        let (mut watches, mut reader) = (false, Reader::new(config));
        for (index, run) in self.events.runs.iter().enumerate().skip(from.run) {
            if run.watchers.binary_search(&watcher).is_ok() {
                run.send((index, from), None, &mut reader, to);
                watches = true;
            }
        }
        if watches {
            self.told.insert(watcher, self.events.end());
        }
    }

    /// Returns each transaction's writer with its part in the runs that have lagging watchers.
    fn floods(
        &self,
        lagging: &BTreeMap<usize, Lagging>,
    ) -> impl Iterator<Item = (SessionId, Flood)> {
        let mut next = Mark::default();
        self.causes.iter().filter_map(move |&(writer, end)| {
            let start = core::mem::replace(&mut next, end);
            let mut flood: Option<Flood> = None;
            for (&index, lagging) in lagging.range(start.run..=end.run) {
                let cut = |mark: Mark| (index == mark.run).then_some(mark.bytes);
                let len = self.events.runs[index].frames.len();
                let bytes = cut(end).unwrap_or(len) - cut(start).unwrap_or(0);
                if bytes > 0 {
                    let (bytes, slowest) =
                        (bytes * lagging.count.min(MOST_WATCHERS), lagging.slowest);
                    flood = Some(Flood {
                        bytes: flood.map_or(bytes, |flood| flood.bytes + bytes),
                        slowest: flood.map_or(slowest, |flood| flood.slowest.max(slowest)),
                    });
                }
            }
            writer.zip(flood)
        })
    }
}

impl<C: Clients> Clients for Collector<'_, C> {
    #[inline]
    fn with<R>(&self, client: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.clients.with(client, |connection| {
            let mut waiting = self.waiting.borrow_mut();
            if !waiting.events.runs.is_empty() {
                waiting.tell(client, self.config, connection);
            }
            drop(waiting);
            let before = connection.buffer().len();
            let result = f(connection);
            let grown = connection.buffer().len().saturating_sub(before);
            self.answered.set(self.answered.get() + CALL + grown);
            result
        })
    }

    fn heard(&self, client: ClientId) -> Option<Time> {
        self.clients.heard(client)
    }

    fn last_frame(&self, client: ClientId) -> Option<Time> {
        self.clients.last_frame(client)
    }

    fn drops_stale(&self, client: ClientId) -> bool {
        self.clients.drops_stale(client)
    }

    fn lags(&self, client: ClientId) -> bool {
        self.clients.lags(client)
    }

    fn hurry(&self, client: ClientId) {
        self.clients.hurry(client);
    }

    fn expired(&self, session: SessionId, timeout: Duration, home: Owner) {
        self.clients.expired(session, timeout, home);
    }
}

/// Access to the tree that lets nobody read while events wait.
struct Guard<'g, A, C> {
    access: &'g mut A,
    collector: &'g Collector<'g, C>,
}

impl<A: Exclusive, C: Clients> Exclusive for Guard<'_, A, C> {
    #[inline]
    fn tree(&mut self) -> &mut Tree {
        self.access.tree()
    }

    fn apart<R>(&mut self, work: impl FnOnce() -> R) -> R {
        self.collector.send();
        self.access.apart(work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Run;
    use crate::slow_watchers::Behind;
    use alloc::vec;
    use grevy_proto::Zxid;

    /// Returns the events of a transaction. Each has ten bytes and the given watcher.
    fn events_for(watchers: &[u32]) -> Events {
        let mut events = Events::default();
        for watcher in watchers {
            events.push(Run {
                watchers: [WatcherId(*watcher)].into(),
                acl: None,
                frames: vec![0; 10],
                count: 1,
                zxid: Zxid(1),
            });
        }
        events
    }

    #[test]
    fn each_writer_is_charged_for_its_own_events_to_lagging_watchers() {
        let (clients, config) = (RefCell::new(BTreeMap::new()), NodeConfig::default());
        let pool = Pool::default();
        let collector = Collector::new(&clients, &config, &pool);
        // Watcher 7 lags, and has the runs 0 and 2.
        let writes = [&[7][..], &[7, 7, 8], &[8], &[8, 7], &[7], &[8]];
        for (writer, watchers) in (0..).zip(writes) {
            collector.add(events_for(watchers), Some(SessionId(writer)));
        }
        let (waiting, watcher) = (0, ClientId(7));
        let slowest = Behind { waiting, watcher };
        let lagging = [(0, 1), (2, 99)].map(|(run, count)| (run, Lagging { count, slowest }));
        let (lagging, waiting) = (lagging.into(), collector.waiting.take());
        let floods = waiting.floods(&lagging);
        let bytes: Vec<_> = floods.map(|(id, flood)| (id.0, flood.bytes)).collect();
        let most = 10 * MOST_WATCHERS;
        assert_eq!(bytes, [(0, 10), (1, 20), (3, most), (4, most)]);
    }
}
