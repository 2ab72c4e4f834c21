//! The task of a connection: receives bytes, has frames handled, and sends replies.

use super::frames::{CONNECT_LIMIT, Most, Next, has_whole_frame, takes_frames, unfinished};
use super::input::Spilled;
use super::{Client, Protocol, Sent, Wire, pings, replies};
use crate::clients::busy::{Busyness, Handled, TRIAL};
use crate::clients::shared::Shared;
use crate::clients::word::{Parsed, Word};
use crate::clients::workers::Accepted;
use crate::clients::{rush, uploads};
use crate::clock::Clock;
use crate::peers::quorum::outbox;
use crate::stranger::{self, Stranger};
use grevy_node::connection::CloseReason;
use grevy_node::{Connection, Time};
use parking_lot::Mutex;
use socket2::SockRef;
use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::net::TcpStream;
use tracing::debug;

/// Most bytes that one read from a socket takes.
const READ_BUFFER: usize = 64 << 10;
/// How long one connection is served behind its first two batches of frames, before the worker turns to its others.
const TURN: Duration = Duration::from_micros(200);

thread_local! {
    /// A worker's buffer for received bytes, so that idle connections hold none.
    static READ: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BUFFER]);
}

/// The task of one connection. Ends when the connection does.
pub struct Serve {
    pub(super) client: Arc<Client>,
    /// Received bytes that are not handled: a part of a frame, or frames that have to wait. Seldom
    /// present.
    #[expect(
        clippy::box_collection,
        reason = "the task just fits into two cache lines"
    )]
    pub(super) unhandled: Option<Box<Vec<u8>>>,
    pub(super) state: State,
    /// Whether the time limit for sending the last output has started.
    is_ending: bool,
    /// The needs of the first unhandled frame.
    next: Next,
    /// Whether the unhandled bytes were handed over to the thread for long requests.
    pub(super) is_away: bool,
    pub(super) busyness: Busyness,
}

/// With the runtime's own data, the task takes exactly 128 bytes. One more byte would double that.
const _: () = assert!(size_of::<Serve>() <= 24);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Nothing received: a four-letter word may come.
    Fresh,
    /// Another thread does a step of the TLS handshake.
    Shaking,
    Serving,
    /// Another thread makes the answer to a four-letter word.
    Asked,
    /// A four-letter word is answered. Nothing more is sent after the answer.
    Answered,
    /// All output and the end of the stream are sent. Input is received and dropped, so that the
    /// client reads the last reply before it learns of the end.
    Draining,
    /// The client is gone, and the task waits for its turn to end.
    Over,
}

/// The work that is left after sending.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Left {
    /// Whether events wait for room in the socket. The task is woken when there is some.
    events: bool,
    /// Whether reads are deferred, or have waited for the output to be sent.
    reads: bool,
}

impl Serve {
    /// Takes over an accepted socket on the thread `worker`.
    ///
    /// # Errors
    /// If the reactor cannot watch the socket.
    pub fn new(shared: Arc<Shared>, worker: u16, accepted: Accepted) -> io::Result<Self> {
        let Accepted {
            stream,
            peer,
            ids,
            protocol,
            is_linearizable,
        } = accepted;
        shared.clients.unread.take_over(&stream);
        let stream = TcpStream::from_std(stream)?;
        let now = shared.clock.now();
        let id = shared.clients.next_id();
        let mut conn = Connection::with_ids(id, ids, now.time);
        conn.defer_long_answers();
        // A server that runs alone has the newest state anyway.
        let is_member = shared.config.member.is_some();
        if is_member && (is_linearizable || shared.config.clients.linearizable_everywhere) {
            conn.confirm_reads();
        }
        let client = Arc::new(Client {
            shared,
            id,
            peer,
            established_ms: now.wall_ms,
            wire: Mutex::new(Wire::new(conn, now.time)),
            at_work: Mutex::default(),
            socket: stream,
            spilled: Spilled::default(),
            waker: atomic_waker::AtomicWaker::new(),
            aborted: AtomicBool::new(false),
            pauses: AtomicU8::new(0),
            is_in_line: AtomicBool::new(false),
            waits_for_room: AtomicBool::new(false),
            awaits_turn: AtomicBool::new(false),
            received: AtomicU64::new(now.time.0),
            dispatched: AtomicU64::new(now.time.0),
            buffered: AtomicUsize::new(0),
            next_look: AtomicU64::new(pings::NO_LOOK),
            is_receiving: AtomicBool::new(false),
            worker,
            protocol,
        });
        client.shared.clients.insert(client.clone());
        client.shared.clients.unread.watch(id);
        client.shared.newcomers.push(&client);
        Ok(Self {
            client,
            unhandled: None,
            state: State::Fresh,
            is_ending: false,
            next: Next::Ready,
            is_away: false,
            busyness: Busyness::of_newcomer(),
        })
    }

    /// Serves the connection when its turn has come. An aborted one frees its memory at once.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let client = &*self.client;
        // Draining connections hold no buffers, and thousands may reach their time limit together.
        if client.aborted.load(Ordering::Relaxed) && self.state != State::Draining {
            // The worker would wait for the connection until its long request is done.
            return match client.at_work.is_locked() {
                true => Poll::Pending,
                false => Poll::Ready(()),
            };
        }
        let mut busyness = self.busyness;
        busyness.wake_up(client.id, cx.waker(), || self.idle(cx));
        self.busyness = busyness;
        self.busyness.expect_events(client.unsent_events());
        let turn = self.busyness.poll_turn(client.id, cx, || client.silence());
        client
            .awaits_turn
            .store(turn.is_pending(), Ordering::Relaxed);
        let before = ready!(turn);
        if self.state == State::Over {
            return Poll::Ready(());
        }
        let mut served = self.poll_serve(cx);
        if let Poll::Ready(Err(error)) = &served {
            debug!(peer = %self.client.peer, "connection ended: {error}");
            if self.state == State::Serving && self.unhandled.is_none() && !self.busyness.may_end()
            {
                self.state = State::Over;
                served = give_way(cx);
            }
        }
        self.count_received();
        self.busyness.end_turn(before);
        served.map(drop)
    }

    fn poll_serve(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut turn = Turn::default();
        loop {
            if self.client.aborted.load(Ordering::Relaxed) {
                return Poll::Ready(Ok(()));
            }
            if self.state == State::Shaking {
                if self.client.is_paused() {
                    return Poll::Pending;
                }
                self.end_step()?;
                continue;
            }
            if self.state == State::Asked {
                if self.client.is_paused() {
                    return Poll::Pending;
                }
                self.state = State::Answered;
            }
            if self.is_still_away() {
                if self.state == State::Draining {
                    return Poll::Pending;
                }
                // The client should move to another server, and not wait for its turn.
                if let Some(reason) = self.send_away(cx) {
                    self.finish(&reason)?;
                    continue;
                }
                if self.answer_reads_away() {
                    return give_way(cx);
                }
                // An error comes again when the bytes are back.
                let _ = ready!(self.poll_pings(cx));
                continue;
            }
            let left = match self.state {
                State::Draining => Left::default(),
                _ => ready!(self.poll_send(cx))?,
            };
            if left.reads && !self.client.is_paused() && self.may_answer() {
                if self.busyness.is_on_trial() {
                    self.busyness.outgrow_trial(Handled::default(), 0);
                    return give_way(cx);
                }
                self.answer_reads();
                if turn.is_over(&self.client.shared.clock) {
                    return give_way(cx);
                }
                continue;
            }
            if self.state == State::Answered {
                self.half_close()?;
            }
            if self.client.is_paused() {
                return Poll::Pending;
            }
            if self.busyness.has_outgrown_trial() {
                return give_way(cx);
            }
            // A connection that was not receptive stays parked. A second look could miss the frames that wait.
            let has_frames = self.unhandled.is_some();
            let handles = has_frames && self.is_receptive();
            if has_frames && !handles && self.state != State::Draining {
                ready!(self.poll_pings(cx))?;
                continue;
            }
            if handles && let Some(mut bytes) = self.unhandled.take() {
                let now = self.client.shared.clock.time();
                let handled = self.handle(&bytes, now)?;
                bytes.drain(..handled);
                self.client.wire().is_incomplete = !bytes.is_empty();
                if !bytes.is_empty() {
                    self.unhandled = Some(bytes);
                }
                if self.client.is_paused() || self.client.is_held_back() {
                    self.shrink();
                    self.account();
                    continue;
                }
                // Earlier answers are sent first.
                if handled == 0 && matches!(self.next, Next::LongRead | Next::LongWrite) {
                    self.hand_over(self.next == Next::LongWrite);
                    return Poll::Pending;
                }
                // Nobody would wake a connection that has just decided to close, or that has got the
                // answers for which its next request waits.
                if handled > 0
                    || self.busyness.has_outgrown_trial()
                    || self.client.wire().conn.closing().is_some()
                    || self.next == Next::Later && self.is_receptive()
                {
                    self.account();
                    if turn.is_over(&self.client.shared.clock) {
                        return give_way(cx);
                    }
                    continue;
                }
            }
            if self.state != State::Draining && !self.is_receptive() {
                ready!(self.poll_pings(cx))?;
                continue;
            }
            // Another thread has just let a request go on, which must not be lost at the end of the stream.
            if self
                .unhandled
                .as_ref()
                .is_some_and(|it| has_whole_frame(it))
            {
                return give_way(cx);
            }
            if self.state == State::Serving && self.client.has_ended_tls() {
                return match left.events {
                    true => Poll::Pending,
                    false => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                };
            }
            ready!(self.poll_pass(cx))?;
            let received = self.poll_receive(cx, left);
            if received.is_pending() && self.unhandled.is_none() {
                self.client.end_looks();
            }
            ready!(received)?;
            if turn.is_over(&self.client.shared.clock) {
                return give_way(cx);
            }
        }
    }

    /// Counts the memory of received bytes that cannot be handled yet. A request that the server holds
    /// back does not count: its client must not be cut off for that.
    pub(super) fn account(&self) {
        // Bytes keep their count until they are back from the thread for long requests.
        if self.is_away {
            return;
        }
        let unhandled = self.unhandled.as_ref();
        let unhandled = unhandled.filter(|_| !self.client.is_held_back());
        let bytes = unhandled.map_or(0, |bytes| bytes.capacity());
        let shared = &self.client.shared;
        let mut wire = self.client.wire();
        wire.held.progress(shared.clock.time());
        wire.held.input(&shared.backlog, bytes);
    }

    /// Shrinks a buffer that an earlier long request has left nearly empty. Returns whether the buffer has shrunk.
    pub(super) fn shrink(&mut self) -> bool {
        let is_roomy = |bytes: &&mut Box<Vec<u8>>| bytes.capacity() > 3 * bytes.len();
        let bytes = self.unhandled.as_mut().filter(is_roomy);
        bytes.map(|bytes| bytes.shrink_to_fit()).is_some()
    }

    /// Whether the connection accepts more frames. If not, the thread that changes that wakes this
    /// task.
    fn is_receptive(&self) -> bool {
        let mut wire = self.client.wire();
        wire.parked = self.client.is_held_back() || !takes_frames(&self.client.shared, &wire.conn);
        !wire.parked
    }

    /// Sends all output, except events that need not keep requests waiting. After the last output of a closing connection,
    /// ends the stream.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Left>> {
        loop {
            let mut wire = self.client.wire();
            let unsent = wire.unsent();
            let sent = self.client.send(&mut wire)?;
            self.busyness
                .transferred(unsent.saturating_sub(wire.unsent()));
            if sent == Sent::Share {
                return give_way(cx);
            }
            if self.client.reads_await_room(&wire) && self.client.release_write(&mut wire) {
                drop(wire);
                self.client.shared.clients.let_in();
                continue;
            }
            let reason = wire.conn.closing().cloned();
            if let Some(reason) = reason.as_ref().filter(|_| sent == Sent::Some) {
                let shared = &self.client.shared;
                // The last output has the same time limit as a new connection, unless it would hide the loss of a session.
                let deadlines = match reason.leaves_session_unserved() {
                    true => &shared.lingering,
                    false => &shared.newcomers,
                };
                if !std::mem::replace(&mut self.is_ending, true) {
                    deadlines.push(&self.client);
                }
            }
            let left = Left {
                events: sent == Sent::Some,
                reads: self.client.has_due_reads(&wire),
            };
            if left.events && self.client.only_lags(&mut wire) {
                match self.client.socket.poll_write_ready(cx)? {
                    Poll::Ready(()) => continue,
                    Poll::Pending => return Poll::Ready(Ok(left)),
                }
            }
            if sent == Sent::Some {
                // Room for an answer is not kept until this client reads.
                if std::mem::take(&mut wire.room) > 0 {
                    self.client.account(&mut wire);
                }
                let has_room = self.client.release_write(&mut wire);
                drop(wire);
                if has_room {
                    // Others need not wait until this client reads.
                    self.client.shared.clients.let_in();
                }
                // The buffer of an earlier long request would count against a client that reads.
                if self.shrink() || has_room {
                    self.account();
                }
                if self.client.socket.poll_write_ready(cx)?.is_ready() {
                    continue;
                }
                let spilled = READ.with_borrow_mut(|buffer| self.client.poll_spill(cx, buffer));
                self.busyness.transferred(ready!(spilled)?);
                return give_way(cx);
            }
            replies::give_back(wire.conn.output());
            drop(wire);
            if let Some(reason) = reason {
                self.finish(&reason)?;
            }
            return Poll::Ready(Ok(left));
        }
    }

    fn finish(&mut self, reason: &CloseReason) -> io::Result<()> {
        let peer = self.client.peer;
        let shared = &self.client.shared;
        match reason {
            _ if reason.is_refused_login() => shared.auth_failures.add(1),
            CloseReason::WrongEnsemble => shared.metrics.ensemble_auth_failures.add(1),
            CloseReason::NotServing => shared.metrics.connections_not_served.add(1),
            // Pings may wait in the socket, and must count before they are drained.
            CloseReason::OutputLimit(_) => _ = self.client.heard(),
            _ => {}
        }
        match reason {
            CloseReason::SessionClosed(_) => debug!(%peer, "closing connection: {reason}"),
            // The log line about the session names the address already.
            CloseReason::SessionExpired(_) if shared.config.member.is_none() => {}
            _ => self.client.tell_closing(reason),
        }
        self.half_close()
    }

    fn half_close(&mut self) -> io::Result<()> {
        self.state = State::Draining;
        self.unhandled = None;
        self.account();
        self.client.shared.clients.unread.forget(self.client.id);
        self.client.shared.lingering.push(&self.client);
        let mut wire = self.client.wire();
        self.client.leave_line(&mut wire);
        wire.room = 0;
        self.client.account(&mut wire);
        if let Some(tls) = &mut wire.tls {
            tls.end(&self.client.socket);
        }
        drop(wire);
        SockRef::from(&self.client.socket).shutdown(std::net::Shutdown::Write)
    }

    /// Receives once, and handles what came. The end of the stream waits until no events are `left`.
    pub(super) fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        left: Left,
    ) -> Poll<io::Result<()>> {
        self.client.is_receiving.store(true, Ordering::Release);
        let polled = READ.with_borrow_mut(|buffer| {
            let buffer = match self.busyness.is_on_trial() {
                true => &mut buffer[..TRIAL],
                false => &mut buffer[..READ_BUFFER.min(self.most_to_receive())],
            };
            let received = ready!(self.client.poll_receive(cx, buffer))?;
            self.busyness.transferred(received);
            let bytes = &buffer[..received];
            if bytes.is_empty() && left.events {
                return Poll::Pending;
            }
            if bytes.is_empty() {
                if self.state != State::Draining {
                    self.client.shared.metrics.connections_dropped.add(1);
                }
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
            if self.state == State::Draining {
                return Poll::Ready(Ok(()));
            }
            self.limit_input(received);
            let now = self.client.shared.clock.time();
            self.client.received.store(now.0, Ordering::Relaxed);
            Poll::Ready(match self.client.protocol {
                Protocol::Plain => self.take(bytes, now),
                Protocol::Tls | Protocol::Either => self.take_with_tls(bytes, now),
            })
        });
        self.client.is_receiving.store(false, Ordering::Release);
        polled
    }

    /// Handles requests, and keeps those that have to wait.
    pub(super) fn take(&mut self, bytes: &[u8], now: Time) -> io::Result<()> {
        let handled = match self.unhandled {
            None => self.handle(bytes, now)?,
            Some(_) => 0,
        };
        if handled < bytes.len() {
            let unhandled = self.unhandled.get_or_insert_default();
            append(unhandled, &bytes[handled..]);
            let mut wire = self.client.wire();
            wire.is_incomplete = true;
            self.client.note_upload(&wire, unhandled.len(), now);
            // A buffer that is counted already may be nearly empty. Its client has made progress all the same.
            if unhandled.len() > READ_BUFFER || wire.held.has_input() {
                drop(wire);
                self.account();
            }
        }
        Ok(())
    }

    /// Handles the whole frames at the start of `bytes`; returns how many bytes that were.
    fn handle(&mut self, bytes: &[u8], now: Time) -> io::Result<usize> {
        if self.state == State::Fresh {
            let words = &self.client.shared.config.administration.words;
            match Word::parse(bytes, |word| words.allows(word)) {
                Parsed::NotYet => return Ok(0),
                Parsed::Word(word) => {
                    self.ask_apart(word);
                    return Ok(bytes.len());
                }
                Parsed::None => {
                    if let Some(first) = bytes.first_chunk()
                        && !self.is_client(*first)
                    {
                        return Ok(bytes.len());
                    }
                    self.state = State::Serving;
                }
            }
        }
        outbox::pass();
        let most = match self.busyness.is_on_trial() {
            true => Most::Few,
            false => Most::Slice,
        };
        let asked = self.client.handle_frames(bytes, now, most);
        let handled = Handled {
            bytes: asked.handled,
            submitted: asked.requests.len(),
            answered: asked.answered,
        };
        self.next = asked.next;
        self.busyness.handled(handled);
        self.busyness.transferred(asked.hidden);
        let left = bytes.len() - handled.bytes;
        if most == Most::Few && (left > 0 || bytes.len() >= TRIAL) {
            let more = left + self.client.unreceived();
            let sample = asked.too_large.unwrap_or(handled);
            self.busyness.outgrow_trial(sample, more);
        }
        rush::note(self.client.id, now, !asked.requests.is_empty());
        self.client.pass_on(asked, now, false);
        Ok(handled.bytes)
    }

    /// Whether a ZooKeeper client may begin with these bytes. If not, logs advice for the operator,
    /// and also answers programs that speak HTTP.
    fn is_client(&mut self, first: [u8; 4]) -> bool {
        let len = i32::from_be_bytes(first);
        let stranger = Stranger::recognise(first).filter(|it| *it != Stranger::Client);
        let is_frame = usize::try_from(len).is_ok_and(|len| len <= CONNECT_LIMIT);
        if stranger.is_none() && is_frame {
            return true;
        }
        let Client { shared, peer, .. } = &*self.client;
        let administration = &shared.config.administration;
        let (what, advice) = match stranger {
            Some(stranger) => {
                let advice = stranger.advice_at_client_port(administration);
                (stranger.name(), advice)
            }
            None => (
                "data that is not from a ZooKeeper client",
                "find the program at that address".to_owned(),
            ),
        };
        // The Java server logs this number, and people search for it.
        shared.refusals.tell(
            Some(peer.ip()),
            what,
            format_args!("{what} came to the client port from {peer} (Len error {len}); {advice}"),
        );
        let answer = match stranger {
            Some(Stranger::Http) => stranger::http_answer(&format!(
                "This is the client port of a ZooKeeper server, which does not speak HTTP: {advice}."
            )),
            _ => String::new(),
        };
        self.answer(&answer);
        false
    }

    /// Sends a text, and nothing more after it.
    fn answer(&mut self, text: &str) {
        let mut wire = self.client.wire();
        wire.conn.output().extend_from_slice(text.as_bytes());
        drop(wire);
        self.state = State::Answered;
    }
}

impl Future for Serve {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.client.waker.register(cx.waker());
        self.poll_turn(cx)
    }
}

/// Appends received bytes. The buffer doubles as usual, but hardly beyond the end of a long request.
fn append(unhandled: &mut Vec<u8>, bytes: &[u8]) {
    if let Some((_, upload)) = unfinished(unhandled)
        && upload.len >= uploads::LONG
        && unhandled.len() + bytes.len() > unhandled.capacity()
        && unhandled.capacity() * 2 > upload.len
    {
        unhandled.reserve_exact(upload.len - upload.received + READ_BUFFER);
    }
    unhandled.extend_from_slice(bytes);
}

/// How long a connection has been served without a pause.
#[derive(Default)]
struct Turn {
    has_begun: bool,
    /// When the second of several batches was done. Most turns have one, and need no clock.
    since: Option<Time>,
}

impl Turn {
    /// Notes that a batch of frames is done. Returns whether other connections should have their
    /// turn.
    fn is_over(&mut self, clock: &Clock) -> bool {
        if !std::mem::replace(&mut self.has_begun, true) {
            return false;
        }
        let now = clock.time();
        now - *self.since.get_or_insert(now) > TURN
    }
}

/// Lets the worker serve its other connections, also those that have just become ready.
pub(super) fn give_way<T>(cx: &mut Context<'_>) -> Poll<T> {
    // The first poll returns pending. The task is woken after the others have had their turn.
    let mut turn_of_others = pin!(tokio::task::yield_now());
    let _ = turn_of_others.as_mut().poll(cx);
    Poll::Pending
}

impl Drop for Serve {
    fn drop(&mut self) {
        self.client.count_buffer(0);
        self.client.end_spill();
        self.client.shared.client_ended(&self.client);
    }
}
