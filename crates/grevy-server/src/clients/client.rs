//! One client's socket. The task that serves it is in `serve`.
//!
//! The task lives on one worker thread, which answers reads by itself. Bytes come from the socket
//! into the worker's buffer, and replies go straight back into the socket. Writes go to the node.
//! The thread that applies them appends the reply to the connection. It sends the reply at once, or
//! leaves that to the connection's thread.

mod apart;
mod cost;
mod deferred;
mod download;
pub(crate) mod footprint;
mod frames;
mod handshake;
mod hearing;
mod idle;
mod input;
mod memory;
mod pieces;
mod pings;
mod replies;
mod serve;
mod stale;
mod tls;
mod upload;

pub use serve::Serve;
pub use tls::Protocol;

use crate::clients::backlog::Held;
use crate::clients::intake::Intake;
use crate::clients::shared::Shared;
use crate::clients::socket_memory::{Buffers, Output};
use crate::clients::unsent::unsent;
use crate::clients::uploads::Kind;
use crate::load::Asker;
use crate::printable::shortened;
use grevy_node::connection::CloseReason;
use grevy_node::{ClientId, Connection, Time};
use grevy_proto::SessionId;
use parking_lot::{Mutex, MutexGuard};
use socket2::SockRef;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;

/// Longest wait for a connection that the thread for long requests may have.
const SOON: Duration = Duration::from_millis(1);

/// A connection and its socket, which all threads share.
pub struct Client {
    shared: Arc<Shared>,
    id: ClientId,
    peer: SocketAddr,
    /// When it was accepted, in ms since 1970.
    established_ms: i64,
    wire: Mutex<Wire>,
    /// Keeps the thread for long requests and a look for pings apart. Locked before the node; workers never wait for it.
    at_work: Mutex<()>,
    socket: TcpStream,
    spilled: input::Spilled,
    waker: atomic_waker::AtomicWaker,
    /// Ends the task, whatever the connection is about to do.
    aborted: AtomicBool,
    /// When bytes last came, in µs on the server's clock. They may not have been handled yet.
    received: AtomicU64,
    /// When replies to writes, or events, were last sent, on the same clock.
    dispatched: AtomicU64,
    /// The size of the task's buffer, as [counted for all connections](crate::clients::received).
    buffered: AtomicUsize,
    /// When the task next looks for [pings], in µs on the server's clock.
    next_look: AtomicU64,
    /// Whether the task is taking bytes from the socket, which do not count as progress or as heard yet.
    is_receiving: AtomicBool,
    /// Number of things that other threads have to do before more frames are handled; see
    /// [`Client::resume`].
    pauses: AtomicU8,
    /// Whether its next request waits until others are answered; see [`Intake`].
    is_in_line: AtomicBool,
    /// Whether its next request waits for room for a long answer.
    waits_for_room: AtomicBool,
    /// Whether its task waits in one of its worker's lines.
    awaits_turn: AtomicBool,
    /// The number of the thread that serves the connection.
    worker: u16,
    /// The protocol that its port expects.
    protocol: Protocol,
}

/// A connection and how far its output has been sent.
#[derive(Debug)]
pub struct Wire {
    /// The connection.
    pub conn: Connection,
    /// The TLS session, if the client uses TLS.
    tls: Option<Box<tls::Session>>,
    /// Bytes of its output that have been sent.
    sent: usize,
    /// Memory taken up because the client does not read, or has sent only a part of a request.
    pub held: Held,
    download: download::Download,
    buffers: Buffers,
    /// Weighted bytes of its requests under way, as counted for all clients; see [`Intake`].
    pub under_way: usize,
    /// Weighted bytes of its next write, if that waits in line or has room reserved; see [`Intake`].
    next_write: usize,
    /// The time at which a write last joined a line or reserved room.
    joined: Time,
    /// Weighted bytes of its requests under way, if these are too few for the intake's count.
    uncounted: u32,
    /// Its writes under way and the rest of its turn, as counted for the [throng](crate::clients::throng).
    in_throng: u8,
    /// Whether it waits in the throng's line, or has room reserved there.
    has_place: bool,
    /// Number of further writes that need not join that line, because an earlier one has just got room in either line.
    turn: u8,
    /// Whether its writes under way are from a turn that it has got in the intake's line.
    is_busy: bool,
    /// The kind of its next request, and when that first needed a [pass](crate::clients::uploads).
    upload: Option<(Kind, Time)>,
    /// Bytes of its logins, as [counted for all connections](crate::clients::logins).
    pub(super) logins: usize,
    /// Bytes that are reserved for its next answer, which has waited for room.
    room: usize,
    /// The time at which its next request first had to wait for such room.
    room_wanted: Option<Time>,
    /// Whether its [deferred] reads have given up the room for their answers.
    has_yielded: bool,
    /// Whether the long data in its output are listed to be counted anew.
    awaits_recount: bool,
    /// Whether the task has frames to handle and waits for the connection to accept them.
    parked: bool,
    /// Whether the task has received a part of a frame.
    is_incomplete: bool,
    /// While clients are parted: when the latest answer was made that did not part this one.
    parting: Option<Time>,
    /// Whether other requests were under way when the client should have been parted.
    is_never_idle: bool,
    /// When the client had last been heard, and how many bytes lay in the socket, at the latest
    /// call of [`Client::heard`].
    unreceived: (Time, usize),
    /// Received bytes that wait for the thread for long requests, or that this thread has left over.
    #[expect(
        clippy::box_collection,
        reason = "the connection's task has the same box"
    )]
    pub(super) handed: Option<Box<Vec<u8>>>,
    /// The work of the request that is about to go to this thread.
    long_work: u32,
    /// Whether the thread for long requests has received bytes, or will have them.
    pub is_away: bool,
    /// Whether the connection's task has ended.
    pub is_over: bool,
}

impl Wire {
    fn new(conn: Connection, now: Time) -> Self {
        Self {
            conn,
            tls: None,
            sent: 0,
            held: Held::default(),
            download: download::Download::default(),
            buffers: Buffers::default(),
            under_way: 0,
            next_write: 0,
            joined: now,
            uncounted: 0,
            in_throng: 0,
            has_place: false,
            turn: 0,
            is_busy: false,
            upload: None,
            logins: 0,
            room: 0,
            room_wanted: None,
            has_yielded: false,
            awaits_recount: false,
            parked: false,
            is_incomplete: false,
            parting: None,
            is_never_idle: false,
            unreceived: (now, 0),
            handed: None,
            long_work: 0,
            is_away: false,
            is_over: false,
        }
    }

    /// Whether there is something to send.
    pub fn has_output(&mut self) -> bool {
        self.unsent() > 0 || self.tls.as_ref().is_some_and(|tls| tls.has_output())
    }

    /// Bytes of the connection's output that are not sent or encrypted yet.
    fn unsent(&mut self) -> usize {
        self.conn.buffer().len().saturating_sub(self.sent)
    }

    /// Whether a session is open, and events are known to wait for it.
    fn has_unsent_events(&mut self) -> bool {
        self.conn.session().is_some() && self.unsent_events() > 0
    }

    /// Bytes of unsent output that are no answers.
    fn unsent_events(&mut self) -> usize {
        self.unsent().saturating_sub(self.conn.unsent_answers())
    }

    /// Whether the task waits for an answer, and may go on before the events are sent.
    pub(super) fn is_parked_behind_events(&mut self) -> bool {
        self.parked && self.has_unsent_events()
    }

    /// Counts the bytes of its requests under way. A closing connection has forgotten them, and nobody
    /// would subtract those of an ended one.
    pub fn count_under_way(&mut self, intake: &Intake) {
        let mut light = 0;
        if self.is_over || self.conn.closing().is_some() {
            intake.end(&mut self.under_way);
            intake.abandon(std::mem::take(&mut self.uncounted) as usize);
        } else {
            let bytes = self.weigh_under_way(intake);
            let writes = self.conn.writes_under_way();
            if writes == 0 {
                (self.turn, self.is_busy) = (0, false);
            }
            match self.is_busy {
                true => intake.count_busy(&mut self.under_way, bytes),
                false => intake.count(&mut self.under_way, bytes),
            }
            self.uncounted = 0;
            if Intake::is_light(bytes) {
                light = writes + usize::from(self.turn);
                self.uncounted = bytes as u32;
            }
        }
        intake.throng.count(&mut self.in_throng, light);
    }

    /// Whether the next write waits in a line, or has room reserved.
    fn has_joined(&self) -> bool {
        self.next_write > 0 || self.has_place
    }

    /// Whether the next write has waited for a whole timeout, in which no write of any client was answered.
    fn is_stuck(&self, last_answer: Time, now: Time) -> bool {
        self.has_joined() && now > last_answer.max(self.joined) + self.conn.timeout()
    }

    fn weigh_under_way(&self, intake: &Intake) -> usize {
        intake.weigh(self.conn.weight_under_way(), self.conn.bytes_under_way())
    }

    /// Sends as much as a socket without TLS takes, up to about [`SENT_AT_ONCE`].
    #[inline]
    fn send_plain(&mut self, socket: &TcpStream) -> io::Result<Sent> {
        let for_later = self.unsent().saturating_sub(SENT_AT_ONCE);
        while self.unsent() > 0 {
            if self.unsent() <= for_later {
                return Ok(Sent::Share);
            }
            match self.write_to(socket) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::Some),
                Err(error) => return Err(error),
            }
        }
        Ok(Sent::All)
    }

    /// Writes once to a socket without TLS.
    #[inline]
    fn write_to(&mut self, socket: &TcpStream) -> io::Result<usize> {
        let output = self.conn.buffer();
        let Some(tail) = output.only_tail() else {
            return pieces::write(output, &mut self.sent, |it| socket.try_write_vectored(it));
        };
        let written = socket.try_write(pieces::share(&tail[self.sent..]))?;
        self.sent += written;
        Ok(written)
    }

    /// Moves the unsent output to a buffer of its own size, if the present one is far too large for it.
    fn drop_sent(&mut self) {
        let buffer = self.conn.buffer();
        // A connection that is cut off drops its output, of which a part may be sent.
        self.sent = self.sent.min(buffer.len());
        // Sending has not reached the tail if there are pieces before it.
        let sent = buffer.only_tail().map_or(0, |_| self.sent);
        let tail = buffer.tail();
        if sent > tail.len() / 2 || tail.capacity() > tail.len() * 2 {
            let rest = tail[sent..].to_vec();
            tail.clear();
            replies::give_back(tail);
            *tail = rest;
            self.sent -= sent;
        }
    }
}

/// Bytes after which an attempt to send ends. The socket of a fast reader may never become full.
const SENT_AT_ONCE: usize = 2 << 20;

/// The result of an attempt to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    All,
    /// The socket takes no more for now.
    Some,
    /// The socket may take more, but other connections have their turn first.
    Share,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, peer, .. } = self;
        write!(f, "{id:?} from {peer}")
    }
}

impl Client {
    /// The connection's id.
    pub fn id(&self) -> ClientId {
        self.id
    }

    /// The number of the thread that serves the connection.
    pub fn worker(&self) -> usize {
        self.worker.into()
    }

    /// The client's address.
    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// The server's port at which the client has connected.
    pub(super) fn local_port(&self) -> Option<u16> {
        Some(self.socket.local_addr().ok()?.port())
    }

    /// The client, for statistics.
    pub fn asker(&self, conn: &Connection) -> Asker {
        Asker {
            session: conn.last_session().unwrap_or(SessionId::NONE),
            client: self.peer,
        }
    }

    /// Whether it came to the port for TLS alone.
    pub fn is_at_secure_port(&self) -> bool {
        self.protocol == Protocol::Tls
    }

    /// When it was accepted, in ms since 1970.
    pub fn established_ms(&self) -> i64 {
        self.established_ms
    }

    /// Locks the connection, for a short time only. The [driver](crate::driver) has the order of
    /// locks.
    pub fn wire(&self) -> MutexGuard<'_, Wire> {
        self.wire.lock()
    }

    /// Like [`Client::wire`]; `None` if a long request of this client is being handled.
    fn wire_soon(&self) -> Option<MutexGuard<'_, Wire>> {
        match self.is_paused() {
            true => self.wire.try_lock_for(SOON),
            false => Some(self.wire()),
        }
    }

    /// Bytes of events that are known to wait; none while another thread has the connection.
    fn unsent_events(&self) -> usize {
        self.wire
            .try_lock()
            .map_or(0, |mut wire| wire.unsent_events())
    }

    /// Keeps the task from handling frames until [`Client::resume`] is called as often.
    fn pause(&self) {
        self.pauses.fetch_add(1, Ordering::Relaxed);
    }

    /// Ends a pause. The task has waited for the thread for long requests, for the busy node, or for a
    /// whole tree.
    pub fn resume(&self) {
        self.pauses.fetch_sub(1, Ordering::Release);
        self.wake();
    }

    /// Whether the task waits for other threads. The connection may be locked for milliseconds then.
    pub fn is_paused(&self) -> bool {
        self.pauses.load(Ordering::Acquire) > 0
    }

    /// Makes the task look at the connection again.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// Wakes the task if that may wait for the connection to accept frames.
    pub(crate) fn wake_if_parked(&self) {
        if self.wire.try_lock().is_none_or(|wire| wire.parked) {
            self.wake();
        }
    }

    /// Whether no session is open. A client with a long request has one.
    pub fn lacks_session(&self) -> bool {
        let wire = self.wire_soon();
        wire.is_some_and(|wire| wire.conn.session().is_none())
    }

    /// Whether the last output of a connection deserves more time: the client has taken some since the last look or within this `time`.
    /// Output that would hide the loss of a session gets none, and the socket drops its part at the end.
    pub(super) fn may_read_on(&self, time: Duration) -> bool {
        let Some(mut wire) = self.wire_soon() else {
            return false;
        };
        // A stopping server parts its clients with an answer, and is gone soon.
        let reason = wire.conn.closing().filter(|_| wire.parting.is_none());
        if reason.is_some_and(CloseReason::leaves_session_unserved) {
            if wire.has_output() || unsent(&self.socket).is_some_and(|bytes| bytes > 0) {
                self.end_with_reset();
            }
            return false;
        }
        if !wire.has_output() {
            return false;
        }
        self.look_at_socket(&mut wire)
            || self.shared.clock.time() - wire.held.last_progress() < time
    }

    /// The session, if the client would resume it after the end of this connection, as far as that is known at once.
    pub fn movable_session(&self) -> Option<SessionId> {
        let wire = self.wire_soon()?;
        // Many clients read their certificate only once.
        let is_shut_out =
            (wire.tls.as_ref()).is_some_and(|it| it.expires_within(wire.conn.timeout()));
        let would_resume = wire.conn.would_resume() && !is_shut_out;
        wire.conn.session().filter(|_| would_resume)
    }

    /// Whether a session is open and the connection goes on.
    pub fn is_served(&self) -> bool {
        self.wire().conn.session().is_some()
    }

    /// Ends the connection behind the next answer after which the client waits for no other one.
    pub fn begin_parting(&self) {
        let mut wire = self.wire();
        let last = wire.conn.stats().last_response;
        wire.parting.get_or_insert(last);
    }

    /// Whether waiting for a moment without requests is in vain: the client always sends more, or does
    /// not read.
    pub fn is_never_idle(&self) -> bool {
        let mut wire = self.wire();
        wire.is_never_idle || wire.has_output()
    }

    /// Closes the connection if a session is open that `may` go, and that had no request or answer for the time
    /// `quiet`. Returns the session, which goes on.
    pub fn close_if_idle(
        &self,
        now: Time,
        quiet: Duration,
        reason: CloseReason,
        may: impl FnOnce(SessionId) -> bool,
    ) -> Option<SessionId> {
        if self.is_paused() {
            return None;
        }
        let mut wire = self.wire();
        let session = wire.conn.session()?;
        // The next request of a busy client may be on its way.
        let received = Time(self.received.load(Ordering::Relaxed));
        let last = received.max(wire.conn.stats().last_response);
        let is_busy = now < last + quiet || wire.has_output() || self.has_requests(&wire);
        if is_busy || !may(session) {
            return None;
        }
        wire.conn.close(reason);
        drop(wire);
        self.wake();
        Some(session)
    }

    /// Whether requests of the client are not answered yet, as far as the server can know.
    fn has_requests(&self, wire: &Wire) -> bool {
        self.unreceived() > 0 || wire.parked || wire.is_incomplete || wire.conn.outstanding() > 0
    }

    /// Whether the output ends with the answer that [parts](crate::clients::parting) the client. If so,
    /// holds it back until the end of the stream can share its packet.
    fn begins_to_part(&self, wire: &mut Wire) -> bool {
        let Some(before) = wire.parting else {
            return false;
        };
        let last = wire.conn.stats().last_response;
        // Events come at any time, also while a request is on its way.
        if last <= before || wire.conn.session().is_none() {
            return false;
        }
        wire.parting = Some(last);
        wire.is_never_idle = self.has_requests(wire);
        if !wire.is_never_idle {
            self.cork(true);
        }
        !wire.is_never_idle
    }

    /// Ends the stream. Does not leave that to the task, because the client may send its next request at
    /// once.
    fn part(&self, wire: &mut Wire) {
        wire.conn.close(CloseReason::NotServing);
        if let Some(tls) = &mut wire.tls {
            tls.end(&self.socket);
        }
        // An error means that the client has gone already.
        let _ = SockRef::from(&self.socket).shutdown(std::net::Shutdown::Write);
    }

    /// Lets the system wait for more before it sends a packet that is not full, or no longer.
    fn cork(&self, waits: bool) {
        // Other systems send the end of the stream by itself, a moment later.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(&self.socket).set_tcp_cork(waits);
        #[cfg(not(target_os = "linux"))]
        let _ = waits;
    }

    /// Makes the end of the connection drop all output that is still in the socket.
    fn end_with_reset(&self) {
        // If the system refuses this option, the socket's own time limit drops the output later.
        let _ = SockRef::from(&self.socket).set_linger(Some(Duration::ZERO));
    }

    /// Ends the connection without sending anything more.
    pub fn abort(&self) {
        self.aborted.store(true, Ordering::Relaxed);
        self.wake();
    }

    /// Sends the output, from any thread. The task sends the rest if the socket does not take
    /// everything now.
    pub fn send_now(&self) {
        self.send_counted();
    }

    /// Like [`Client::send_now`]. Returns the number of bytes that there were to send.
    pub(super) fn send_counted(&self) -> usize {
        let Some(mut wire) = self.wire_soon() else {
            self.wake();
            return 0;
        };
        let unsent = wire.unsent();
        self.dispatched
            .store(self.shared.clock.time().0, Ordering::Relaxed);
        let sent = self.send(&mut wire);
        if sent == Ok(Sent::All) {
            // An idle connection holds no buffer.
            *wire.conn.output() = Vec::new();
        }
        let has_more = wire.parked || wire.conn.has_waiting_reads();
        if sent != Ok(Sent::All) || has_more || wire.conn.closing().is_some() {
            self.wake();
        }
        unsent
    }

    fn send(&self, wire: &mut Wire) -> Result<Sent, io::ErrorKind> {
        let now = || self.shared.clock.time();
        let parts = wire.parting.is_some() && self.begins_to_part(wire);
        let before = wire.unsent();
        let answers = wire.conn.unsent_answers().saturating_sub(wire.sent);
        wire.download.begin(before, answers, now);
        // Other threads may still try to send when the task has ended.
        if !wire.is_over {
            let output = Output {
                bytes: before,
                is_events: wire.conn.session().is_some() && answers <= before / 2,
            };
            let sockets = &self.shared.backlog.sockets;
            wire.buffers.prepare(sockets, self.id, &self.socket, output);
        }
        let sent = match &mut wire.tls {
            Some(tls) => {
                tls.save_memory(self.shared.backlog.is_short());
                tls.send(&self.socket, wire.conn.buffer(), &mut wire.sent)
            }
            None => wire.send_plain(&self.socket),
        };
        let taken = before.saturating_sub(wire.unsent());
        wire.download.sent(taken, now);
        let sent = sent.map_err(|error| error.kind())?;
        let is_full = sent == Sent::Some;
        if is_full != wire.buffers.is_full || sent == Sent::Share {
            wire.held.progress(now());
        }
        wire.buffers.sent(taken, is_full);
        if is_full {
            wire.held.socket_is_full(taken > 0, now());
        }
        if sent != Sent::All {
            if parts {
                self.cork(false);
            }
            self.look_at_socket(wire);
            wire.drop_sent();
            self.account(wire);
            return Ok(sent);
        }
        wire.sent = 0;
        wire.conn.output().clear();
        self.hold_output(wire, 0);
        if parts {
            self.part(wire);
        }
        Ok(Sent::All)
    }

    fn tell_closing(&self, reason: &CloseReason) {
        let line = format!(
            "closing connection: {} peer={}",
            shortened(&reason.to_string()),
            self.peer
        );
        self.shared.farewells.tell(reason, line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_node::{NodeConfig, View};
    use grevy_proto::{Encode as _, OpCode};
    use grevy_tree::{Tree, TreeConfig, WatchTable};
    use std::cell::RefCell;
    use std::net::Ipv4Addr;

    /// Returns a connection with an unanswered write of 500 KB.
    fn with_long_write() -> Connection {
        let tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: false,
        });
        let view = View {
            now: Time(0),
            tree: &tree,
            watches: &RefCell::new(WatchTable::new(1)),
            config: &NodeConfig::default(),
        };
        let mut conn = Connection::new(ClientId(1), Ipv4Addr::LOCALHOST.into(), Time(0));
        // Zeros ask for a new session.
        conn.handle_frame(&[0; 28], view);
        assert!(conn.session_opened(SessionId(1), Time(0)));
        let header = [1, OpCode::SetData.wire()].map(|number| number.to_bytes());
        conn.handle_frame(&[header.concat(), vec![0; 500_000]].concat(), view);
        conn
    }

    /// TLS records of the old output may still wait for the socket.
    #[test]
    fn output_that_is_dropped_while_a_part_was_sent_leaves_nothing_to_move() {
        let mut wire = Wire::new(with_long_write(), Time(0));
        wire.sent = wire.conn.buffer().len();
        *wire.conn.buffer() = Default::default();
        wire.drop_sent();
        assert_eq!((wire.sent, wire.unsent()), (0, 0));
    }

    #[test]
    fn a_time_without_writes_is_no_standstill_of_the_line() {
        let mut wire = Wire::new(with_long_write(), Time(0));
        let timeout = wire.conn.timeout();
        let after = |timeouts| Time(0) + timeout * timeouts;
        (wire.has_place, wire.joined) = (true, after(9));
        assert_eq!(
            [10, 11].map(|now| wire.is_stuck(after(0), after(now))),
            [false, true]
        );
        assert!(!wire.is_stuck(after(10), after(11)));
    }

    #[test]
    fn writes_of_an_ended_connection_are_not_counted_again() {
        let intake = Intake::default();
        let mut wire = Wire::new(with_long_write(), Time(0));
        wire.count_under_way(&intake);
        assert!(wire.under_way >= 500_000);
        wire.is_over = true;
        intake.end(&mut wire.under_way);
        // The thread for long requests may still have a frame of this client.
        wire.count_under_way(&intake);
        assert_eq!(wire.under_way, 0);
    }
}
