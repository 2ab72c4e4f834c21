//! Watch events of one transaction, from the change until they are sent.
//!
//! Events are sent before the tree's lock is released, so that nobody reads the new state before
//! hearing of it. The client that made the change gets its event and its reply first, because there
//! may be thousands of others. If there are very many events, its reply comes last: others may read
//! between two events, but nobody the new state before all are sent.
//!
//! Each watcher gets many of its events together. Going from event to event takes twenty times as long for
//! a thousand changes with a thousand watchers.

use crate::clients::Clients;
use crate::config::NodeConfig;
use crate::connection::{ClientId, Connection, Lag};
use crate::exclusive::Exclusive;
use crate::slow_watchers::{Flood, MOST_WATCHERS};
use crate::watches::Watches;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::acl::perms;
use grevy_proto::event::{EventType, encode_notification};
use grevy_tree::Change;
use grevy_tree::permission::AccessList;
use grevy_tree::watch::WatcherId;

/// Number of watchers from which on the writer's reply is sent ahead of their events.
const MANY: usize = 100;
/// Number of watchers that fit into the smallest allocation.
const FEW: usize = 6;
/// Most connections that get events before others may read the tree.
const CONNECTIONS_AT_ONCE: usize = 1024;
/// Deliveries from which on a round takes no further events. This bounds the memory and the time for sorting.
const ROUND: usize = if cfg!(debug_assertions) { 4 } else { 1 << 16 };
/// Bytes of a watcher's events that are sent before more are added. Otherwise, events would take up memory
/// faster than other threads can send them.
const BURST: usize = 16 << 10;

/// Events to send, in order.
pub(crate) struct Events {
    zxid: Zxid,
    events: Vec<Event>,
    flood: Option<Flood>,
    /// Number of events that were sent, without those sent first.
    sent: usize,
}

struct Event {
    kind: EventType,
    /// The encoded event, the same for all watchers.
    frame: Vec<u8>,
    /// The znode's access control list, if not everybody may read the znode.
    acl: Option<Arc<AccessList>>,
    watchers: Vec<WatcherId>,
}

impl Events {
    /// Creates an empty list for the transaction `zxid`.
    pub(crate) fn new(zxid: Zxid) -> Self {
        Self {
            zxid,
            events: Vec::new(),
            flood: None,
            sent: 0,
        }
    }

    /// Records the watchers of a change. Returns the number of new events, counted for each watcher.
    pub(crate) fn note(
        &mut self,
        change: Change<'_>,
        config: &NodeConfig,
        watches: &impl Watches,
    ) -> usize {
        let before = self.events.len();
        watches.with(|table| {
            table.trigger(change.kind, change.path, &mut |watcher, kind, path| {
                if let Some(event) = self.events[before..].last_mut()
                    && event.kind == kind
                {
                    event.watchers.push(watcher);
                    return;
                }
                let acl = match kind {
                    EventType::NodeChildrenChanged => change.parent_acl,
                    _ => change.acl,
                };
                let mut frame = Vec::new();
                encode_notification(self.zxid, kind, path, &mut frame);
                let is_open = config.permits(acl, perms::READ, &[]);
                let mut watchers = Vec::with_capacity(FEW);
                watchers.push(watcher);
                self.events.push(Event {
                    kind,
                    frame,
                    acl: (!is_open).then(|| acl.clone()),
                    watchers,
                });
            });
        });
        self.events[before..].iter().map(|e| e.watchers.len()).sum()
    }

    /// The events, each with its number of watchers.
    pub(crate) fn watched(&self) -> impl Iterator<Item = (EventType, usize)> {
        self.events.iter().map(|e| (e.kind, e.watchers.len()))
    }

    /// The number of events to send, counted for each watcher.
    pub(crate) fn count(&self) -> usize {
        self.events.iter().map(|e| e.watchers.len()).sum()
    }

    /// Whether there are so many watchers that sending takes long.
    pub(crate) fn are_many(&self) -> bool {
        self.count() >= MANY
    }

    /// The events that were sent to watchers that lag, if there are any.
    pub(crate) fn flood(&self) -> Option<Flood> {
        self.flood
    }

    /// The number of events that were sent, if these are many.
    pub(crate) fn many_sent(&self) -> Option<usize> {
        (self.sent >= MANY).then_some(self.sent)
    }

    /// Sends one connection its events now.
    pub(crate) fn tell_first(
        &mut self,
        client: ClientId,
        config: &NodeConfig,
        clients: &impl Clients,
    ) {
        for event in &mut self.events {
            // Watchers are in ascending order, each once.
            if let Ok(at) = event.watchers.binary_search(&WatcherId(client.0)) {
                event.watchers.remove(at);
                clients.with(client, |c| event.send(self.zxid, config, c));
            }
        }
    }

    /// Sends the events to all remaining watchers.
    pub(crate) fn tell(&mut self, config: &NodeConfig, clients: &impl Clients) {
        self.tell_with(config, clients, || ());
    }

    /// Sends the events to all watchers. Others may read the tree after some events, so it must be
    /// [half applied](grevy_tree::Tree::is_half_applied): nobody then sees the change before its event.
    pub(crate) fn tell_in_slices(
        &mut self,
        config: &NodeConfig,
        clients: &impl Clients,
        access: &mut impl Exclusive,
    ) {
        self.tell_with(config, clients, || access.apart(|| ()));
    }

    fn tell_with(&mut self, config: &NodeConfig, clients: &impl Clients, mut pause: impl FnMut()) {
        self.sent += self.count();
        let events = core::mem::take(&mut self.events);
        let mut runs = events.chunk_by(|a, b| a.watchers == b.watchers).peekable();
        let mut slice = Slice::default();
        while runs.peek().is_some() {
            let round = next_round(&mut runs);
            for own in round.chunk_by(|a, b| a.watcher == b.watcher) {
                let client = ClientId(own[0].watcher.0);
                let mut left = own.iter().flat_map(|delivery| delivery.run).peekable();
                while left.peek().is_some() {
                    if slice.is_full(config) {
                        slice = Slice::default();
                        pause();
                    }
                    let send = |to: &mut Connection| {
                        (slice.send_burst(&mut left, self.zxid, config, to), to.lag())
                    };
                    let Some((bytes, lag)) = clients.with(client, send) else {
                        break;
                    };
                    if bytes >= BURST {
                        clients.hurry(client);
                    }
                    if lags(client, lag, clients) {
                        self.flood = Some(Flood {
                            bytes: bytes + self.flood.map_or(0, |flood| flood.bytes),
                            watcher: client,
                        });
                    }
                }
            }
        }
        if let Some(flood) = self.flood.as_mut().filter(|_| !events.is_empty()) {
            let for_one: usize = events.iter().map(|event| event.frame.len()).sum();
            flood.bytes = flood.bytes.min(MOST_WATCHERS * for_one);
        }
    }
}

/// Whether a watcher lags. Asks the shell if the connection's `known` answer is too old.
fn lags(watcher: ClientId, known: Lag, clients: &impl Clients) -> bool {
    if known != Lag::Unknown {
        return known == Lag::Yes;
    }
    let lags = clients.lags(watcher);
    clients.with(watcher, |connection| connection.set_lag(lags));
    lags
}

/// A run of events with the same watchers, for one of these.
struct Delivery<'e> {
    watcher: WatcherId,
    run: &'e [Event],
}

/// Takes the next runs. Returns their deliveries in ascending order of watchers, and then of events.
fn next_round<'e>(runs: &mut impl Iterator<Item = &'e [Event]>) -> Vec<Delivery<'e>> {
    let mut round = Vec::new();
    while round.len() < ROUND
        && let Some(run) = runs.next()
    {
        let watchers = run[0].watchers.iter();
        round.extend(watchers.map(|&watcher| Delivery { watcher, run }));
    }
    round.sort_by_key(|delivery| delivery.watcher);
    round
}

/// The work since others could read the tree.
#[derive(Default)]
struct Slice {
    events: usize,
    connections: usize,
}

impl Slice {
    fn is_full(&self, config: &NodeConfig) -> bool {
        self.events >= config.events_at_once || self.connections >= CONNECTIONS_AT_ONCE
    }

    /// Gives a connection its next events, until they are a burst or the slice is full. Returns their bytes.
    fn send_burst<'e>(
        &mut self,
        events: impl Iterator<Item = &'e Event>,
        zxid: Zxid,
        config: &NodeConfig,
        to: &mut Connection,
    ) -> usize {
        let mut bytes = 0;
        for event in events {
            event.send(zxid, config, to);
            bytes += event.frame.len();
            self.events += 1;
            if bytes >= BURST || self.is_full(config) {
                break;
            }
        }
        self.connections += 1;
        bytes
    }
}

impl Event {
    /// Sends the event to a connection whose client may read the znode.
    fn send(&self, zxid: Zxid, config: &NodeConfig, to: &mut Connection) {
        let may_read = |acl| config.permits(acl, perms::READ, to.ids());
        if self.acl.as_deref().is_none_or(may_read) {
            to.send_event(zxid, &self.frame, config.output_limit);
        }
    }
}
