//! All connections of a server, and the node's way to them.

use crate::audit::AuditLog;
use crate::clients::client::Client;
use crate::clients::dispatch::Dispatch;
use crate::clients::farewells::Expired;
use crate::clients::handshakes::Handshakes;
use crate::clients::intake::Intake;
use crate::clients::places::Wanted;
use crate::clients::room::Trip;
use crate::clients::unread::Unread;
use crate::load::Load;
use crate::stats::{Batch, Sent, Stats};
use grevy_node::auth::ip_id;
use grevy_node::session_clock::Owner;
use grevy_node::{ClientId, Clients, Connection, Time};
use grevy_proto::{Id, SessionId};
use hashbrown::HashMap;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use rustix::time::{ClockId, clock_gettime};
use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Most connections to which the thread that applied their writes sends the replies itself. More
/// are left to their own threads, so that the next writes need not wait.
const DIRECT_SENDS: usize = 4;
/// Time for which the events of many watchers are collected while transactions are applied. One call of the system
/// takes as long as thirty events.
const COLLECTING: Duration = Duration::from_millis(10);
/// Number of watchers for which [`COLLECTING`] is enough. More watchers get a multiple, up to [`MOST_COLLECTING`].
const COLLECTED_WATCHERS: u32 = 1000;
/// Longest time for which events are collected.
const MOST_COLLECTING: Duration = Duration::from_millis(50);
/// Bytes of events from which on their memory counts even before the first attempt to send them.
const COUNTED_EVENTS: usize = 1 << 10;

type ById = HashMap<ClientId, Arc<Client>>;

/// All connections by id.
#[derive(Debug, Default)]
pub struct ClientMap {
    /// Hands connections with replies to their threads.
    pub replies: Dispatch,
    /// Hands over connections with nothing but events. There may be thousands, and replies need not
    /// wait for them.
    pub events: Dispatch,
    /// The writes that all connections have under way.
    pub intake: Intake,
    /// The steps of TLS handshakes that wait.
    pub(super) handshakes: Arc<Handshakes>,
    pub(super) wanted: Wanted,
    pub(crate) unread: Unread,
    map: RwLock<ById>,
    /// When each client was last heard whose connection has ended, until the node knows of the end.
    /// Otherwise, its session could expire in between.
    ended: Mutex<HashMap<ClientId, Time>>,
    /// The times at which tasks want to be woken. A timer in each task would double its memory.
    alarms: Mutex<HashMap<(ClientId, Alarm), Time>>,
    per_address: RwLock<HashMap<IpAddr, Origin>>,
    /// Number of connections let in. The newest may not be in the map yet.
    present: AtomicUsize,
    next: AtomicU32,
}

/// Data that all connections from one address share.
#[derive(Debug)]
struct Origin {
    connections: usize,
    ids: Arc<[Id]>,
}

/// A reason for a connection's task to be woken later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Alarm {
    /// Pings may wait behind requests that are held back.
    Pings,
    /// The client may be [blocked in a write](super::spill).
    Standstill,
}

impl ClientMap {
    /// Returns an id that no connection has.
    pub fn next_id(&self) -> ClientId {
        loop {
            let id = ClientId(self.next.fetch_add(1, Ordering::Relaxed));
            if !self.map.read().contains_key(&id) {
                return id;
            }
        }
    }

    /// Counts a connection from `address`. Returns the identity that all connections from there
    /// share.
    pub fn arrive(&self, address: IpAddr) -> Arc<[Id]> {
        let mut per_address = self.per_address.write();
        let origin = per_address.entry(address).or_insert_with(|| Origin {
            connections: 0,
            ids: [ip_id(address)].into(),
        });
        origin.connections += 1;
        self.present.fetch_add(1, Ordering::Relaxed);
        origin.ids.clone()
    }

    /// Adds a connection that has been counted.
    pub fn insert(&self, client: Arc<Client>) {
        self.map.write().insert(client.id(), client);
    }

    /// Removes a connection that has ended. The node must learn of that, and [`ClientMap::forget`] be
    /// called then. `heard`: when the client was last heard.
    pub fn remove(&self, client: &Client, heard: Time) {
        self.ended.lock().insert(client.id(), heard);
        self.unread.forget(client.id());
        if self.map.write().remove(&client.id()).is_some() {
            self.depart(client.peer().ip());
        }
    }

    /// Returns when a client was last heard whose connection has ended, as long as the node does not know of that end.
    fn heard_before_end(&self, id: ClientId) -> Option<Time> {
        self.ended.lock().get(&id).copied()
    }

    /// Forgets a connection that has ended, because the node knows of that.
    pub fn forget(&self, id: ClientId) {
        self.ended.lock().remove(&id);
    }

    /// Stops counting a connection that is gone.
    pub fn depart(&self, address: IpAddr) {
        self.present.fetch_sub(1, Ordering::Relaxed);
        let mut per_address = self.per_address.write();
        if let Some(origin) = per_address.get_mut(&address) {
            origin.connections -= 1;
            if origin.connections == 0 {
                per_address.remove(&address);
            }
        }
    }

    /// Number of connections.
    pub fn len(&self) -> usize {
        self.map.read().len()
    }

    /// Whether there are no connections.
    pub fn is_empty(&self) -> bool {
        self.map.read().is_empty()
    }

    /// Number of connections that have been let in and are not gone.
    pub fn present(&self) -> usize {
        self.present.load(Ordering::Relaxed)
    }

    /// Number of connections from `address`.
    pub fn from_address(&self, address: IpAddr) -> usize {
        let per_address = self.per_address.read();
        per_address.get(&address).map_or(0, |o| o.connections)
    }

    /// The address with the most connections, and their number.
    pub fn busiest_address(&self) -> Option<(IpAddr, usize)> {
        let per_address = self.per_address.read();
        let each = per_address.iter().map(|(ip, o)| (*ip, o.connections));
        each.max_by_key(|(_, connections)| *connections)
    }

    /// The connection, if that has not ended.
    pub fn get(&self, id: ClientId) -> Option<Arc<Client>> {
        self.map.read().get(&id).cloned()
    }

    /// The client's address, if the connection has not ended.
    pub fn peer(&self, id: ClientId) -> Option<SocketAddr> {
        Some(self.map.read().get(&id)?.peer())
    }

    /// Lets connections go on that have waited for another thread; see [`Client::resume`].
    pub fn resume(&self, ids: Vec<ClientId>) {
        if ids.is_empty() {
            return;
        }
        let map = self.map.read();
        for client in ids.iter().filter_map(|id| map.get(id)) {
            client.resume();
        }
    }

    /// Has a connection's task woken soon after this time, instead of the last time for the same alarm.
    pub(super) fn wake_at(&self, id: ClientId, alarm: Alarm, time: Time) {
        self.alarms.lock().insert((id, alarm), time);
    }

    /// Wakes the tasks whose time has come.
    pub(crate) fn wake_due(&self, now: Time) {
        let due: Vec<_> = self.alarms.lock().extract_if(|_, at| *at <= now).collect();
        for client in due.into_iter().filter_map(|((id, _), _)| self.get(id)) {
            client.wake();
        }
    }

    /// Lets connections go on whose writes have waited in line, as far as there is room.
    pub fn let_in(&self) {
        while let Some(id) = self.intake.throng.let_in() {
            if !self.get(id).is_some_and(|client| client.let_in()) {
                self.intake.throng.give_back();
            }
        }
        // The room for connections that have gone goes to the next ones.
        let mut is_room_left = true;
        while std::mem::take(&mut is_room_left) {
            for (id, bytes) in self.intake.let_in() {
                if !self.get(id).is_some_and(|client| client.let_in()) {
                    self.intake.give_back(bytes);
                    is_room_left = true;
                }
            }
        }
    }

    /// All connections, in the order of their arrival.
    pub fn all(&self) -> Vec<Arc<Client>> {
        let mut all: Vec<_> = self.map.read().values().cloned().collect();
        all.sort_by_cached_key(|client| client.id());
        all
    }

    /// Like [`ClientMap::all`], but keeps no socket open. Others take the file descriptors of ended connections at once.
    pub(super) fn all_for_later(&self) -> Vec<Weak<Client>> {
        self.all().iter().map(Arc::downgrade).collect()
    }

    /// Looks at all connections. The thread's other tasks have their turn after each `at_once` of them.
    pub(crate) async fn visit(&self, at_once: usize, mut look: impl FnMut(&Client)) {
        for some in self.all_for_later().chunks(at_once) {
            some.iter()
                .filter_map(Weak::upgrade)
                .for_each(|it| look(&it));
            tokio::task::yield_now().await;
        }
    }
}

/// The node's access to the connections during one call. Afterwards, sends the output.
#[derive(Debug)]
pub struct ClientAccess<'a> {
    clients: &'a ClientMap,
    /// Locked at the first use and then kept until the output is sent: otherwise, a change that many
    /// watch would lock it many times.
    map: RefCell<Option<RwLockReadGuard<'a, ById>>>,
    stats: &'a Stats,
    /// Output that `stats` does not have yet. Counting each reply by itself takes five atomic operations.
    uncounted: RefCell<Sent>,
    load: &'a Load,
    audit: Option<&'a AuditLog>,
    /// Connections with replies, for which clients wait.
    replied: RefCell<Vec<Arc<Client>>>,
    /// Connections with nothing but events.
    notified: RefCell<Vec<Arc<Client>>>,
    /// The first pause at which these connections were not handed over.
    collecting: Cell<Option<Instant>>,
    /// The last write that was answered.
    last_write: Cell<Option<Trip>>,
    /// Sessions whose log lines wait until the node is unlocked.
    expired: RefCell<Vec<Expired>>,
}

impl<'a> ClientAccess<'a> {
    /// Makes the access for one call of the node.
    pub fn new(
        clients: &'a ClientMap,
        stats: &'a Stats,
        load: &'a Load,
        audit: Option<&'a AuditLog>,
    ) -> Self {
        Self {
            clients,
            map: RefCell::default(),
            stats,
            uncounted: RefCell::default(),
            load,
            audit,
            replied: RefCell::default(),
            expired: RefCell::default(),
            notified: RefCell::default(),
            collecting: Cell::new(None),
            last_write: Cell::new(None),
        }
    }

    /// Calls `f` with a connection, if that has not ended.
    fn at<R>(&self, id: ClientId, f: impl FnOnce(&Arc<Client>) -> R) -> Option<R> {
        if self.map.borrow().is_none() {
            *self.map.borrow_mut() = Some(self.clients.map.read());
        }
        let map = self.map.borrow();
        map.as_ref().and_then(|map| map.get(&id)).map(f)
    }

    /// Lets connections come and go until the next use. Call this before locking the tree: others lock
    /// the tree first, and then the connections.
    pub fn release(&self) {
        self.map.take();
    }

    /// The client's address, if the connection has not ended.
    pub fn peer(&self, id: ClientId) -> Option<SocketAddr> {
        self.at(id, |client| client.peer())
    }

    /// Takes the sessions that have expired during this call of the node.
    pub(crate) fn take_expired(&self) -> Vec<Expired> {
        self.expired.take()
    }

    /// Adds the output so far to the server's counters.
    pub(crate) fn count(&self) {
        self.stats.count_sent(Batch::Applied, self.uncounted.take());
    }

    /// Tells the intake how long the last write of a client took, because transactions were applied.
    pub(crate) fn time_writes(&self) {
        if let Some(trip) = self.last_write.take() {
            let used = || clock_gettime(ClockId::ProcessCPUTime).try_into();
            let intake = &self.clients.intake;
            intake.answered(trip, || used().unwrap_or_default());
        }
    }

    /// Sends the output so far or hands it over: replies before events.
    pub fn deliver(&self) {
        self.deliver_replies();
        self.collecting.set(None);
        let mut notified = self.notified.take();
        // The node's next events go the same way as these. Behind a thread that sends, it would wait at each connection.
        notified.reverse();
        self.clients.events.hand_over(notified);
        self.clients.let_in();
    }

    /// Like [`ClientAccess::deliver`], when more output may follow. The events of many watchers wait a while for that.
    pub(crate) fn deliver_in_pause(&self) {
        let watchers = self.notified.borrow().len();
        if watchers <= DIRECT_SENDS {
            return self.deliver();
        }
        let since = self.collecting.get().unwrap_or_else(Instant::now);
        let times = u32::try_from(watchers).unwrap_or(u32::MAX) / COLLECTED_WATCHERS;
        if since.elapsed() >= MOST_COLLECTING.min(COLLECTING * times.max(1)) {
            return self.deliver();
        }
        self.collecting.set(Some(since));
        self.deliver_replies();
        self.clients.let_in();
    }

    fn deliver_replies(&self) {
        self.count();
        self.release();
        let replied = self.replied.take();
        match replied.len() <= DIRECT_SENDS {
            true => replied.iter().for_each(|client| client.send_now()),
            false => self.clients.replies.hand_over(replied),
        }
    }

    /// Calls `f` with the connection, and notes what there is to send.
    pub fn call<R>(&self, client: &Arc<Client>, f: impl FnOnce(&mut Connection) -> R) -> R {
        let mut wire = client.wire();
        let was_open = wire.conn.closing().is_none();
        let was_idle = !wire.has_output() && was_open;
        let before = *wire.conn.stats();
        let output_before = wire.conn.buffer().len();
        let expected_before = wire.conn.bytes_expected();
        let awaited = wire.conn.awaited_write();
        let had_waited = waits_without_output(&wire.conn);
        let had_reads = wire.conn.has_waiting_reads();
        wire.conn.lend_notebook(self.load.lend());
        let result = f(&mut wire.conn);
        let notebook = wire.conn.take_notebook();
        self.load.take_back(notebook, client.asker(&wire.conn));
        if let Some(audit) = self.audit {
            audit.answered(wire.conn.take_answered_changes());
        }
        wire.count_under_way(&self.clients.intake);
        let output = wire.conn.buffer().len().saturating_sub(output_before);
        let is_open = wire.conn.closing().is_none();
        let is_idle = !wire.has_output() && is_open;
        let has_replies = wire.conn.stats().replies > before.replies;
        if has_replies && let Some(accepted) = awaited {
            let (stats, intake) = (wire.conn.stats(), &self.clients.intake);
            let is_only = wire.conn.writes_under_way() == 0 && before.last_response <= accepted;
            self.last_write.set(Some(Trip {
                accepted,
                answered: stats.last_response,
                epoch: stats.last_zxid.epoch(),
                is_alone: is_only && intake.is_unused(),
            }));
        }
        let sent = Sent::between(&before, wire.conn.stats(), output);
        if !self.uncounted.borrow_mut().join(sent) {
            self.stats
                .count_sent(Batch::Applied, self.uncounted.replace(sent));
        }
        let has_kept_events = wire.conn.bytes_expected() > expected_before;
        if !was_idle || has_kept_events || !has_replies && output >= COUNTED_EVENTS {
            client.account(&mut wire);
            client.enforce_share(&mut wire);
        }
        let is_parked = wire.is_parked_behind_events();
        let may_go_on = had_waited && !waits_without_output(&wire.conn)
            || !had_reads && wire.conn.has_waiting_reads();
        drop(wire);
        // A connection that is busy sending must also learn that it has to end: its client may
        // never read.
        if was_idle && !is_idle || was_open && !is_open || may_go_on {
            let list = match has_replies || may_go_on {
                true => &self.replied,
                false => &self.notified,
            };
            list.borrow_mut().push(client.clone());
        } else if has_replies && (is_parked || !self.notified.borrow().is_empty()) {
            // A reply behind an event does not wait while events are collected, nor does the next request.
            let mut replied = self.replied.borrow_mut();
            if replied.last().is_none_or(|last| !Arc::ptr_eq(last, client)) {
                replied.push(client.clone());
            }
        }
        result
    }
}

/// Whether the connection's next frame waits for something whose end adds no output.
fn waits_without_output(conn: &Connection) -> bool {
    conn.awaits_confirmation() || conn.awaits_earlier_writes()
}

impl Clients for ClientAccess<'_> {
    fn with<R>(&self, id: ClientId, f: impl FnOnce(&mut Connection) -> R) -> Option<R> {
        self.at(id, |client| self.call(client, f))
    }

    fn drops_stale(&self, id: ClientId) -> bool {
        self.with(id, |it| it.closing().is_some()) != Some(false)
            || self.at(id, |client| client.drops_stale_handshake()) != Some(false)
    }

    fn heard(&self, id: ClientId) -> Option<Time> {
        let heard = self.at(id, |client| client.heard());
        heard.or_else(|| self.clients.heard_before_end(id))
    }

    fn last_frame(&self, id: ClientId) -> Option<Time> {
        let last = self.at(id, |client| client.last_frame());
        last.or_else(|| self.clients.heard_before_end(id))
    }

    fn lags(&self, id: ClientId) -> bool {
        self.at(id, |client| client.lags()).unwrap_or(false)
    }

    fn expired(&self, session: SessionId, timeout: Duration, home: Owner) {
        let (address, server) = match home {
            Owner::Client(id) => (self.peer(id), None),
            Owner::Learner(server) => (None, Some(server)),
            Owner::Gone => (None, None),
        };
        // The end of a session with many ephemeral znodes may be decided next.
        self.release();
        self.expired.borrow_mut().push(Expired {
            session,
            timeout,
            address,
            server,
        });
    }

    fn hurry(&self, id: ClientId) {
        self.count();
        self.at(id, |client| client.send_now());
    }

    fn release(&self) {
        ClientAccess::release(self);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;
    use crate::config::LoadSettings;

    fn load() -> Load {
        let settings = LoadSettings {
            is_on: false,
            slow: None,
        };
        Load::new(&settings, 0, Clock::new(), Arc::default())
    }

    #[test]
    fn a_client_that_has_left_counts_as_heard_until_the_node_knows() {
        let (clients, stats, load) = (ClientMap::default(), Stats::default(), load());
        let access = ClientAccess::new(&clients, &stats, &load, None);
        clients.ended.lock().insert(ClientId(1), Time(5));
        assert_eq!(access.heard(ClientId(1)), Some(Time(5)));
        assert_eq!(access.last_frame(ClientId(1)), Some(Time(5)));
        clients.forget(ClientId(1));
        assert_eq!(access.heard(ClientId(1)), None);
    }

    #[test]
    fn released_access_keeps_no_connection_from_coming() {
        let (clients, stats, load) = (ClientMap::default(), Stats::default(), load());
        let access = ClientAccess::new(&clients, &stats, &load, None);
        assert_eq!(access.peer(ClientId(1)), None);
        assert!(clients.map.try_write().is_none());
        access.release();
        assert!(clients.map.try_write().is_some());
    }
}
