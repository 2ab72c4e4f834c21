//! Hands a client's frames to its connection, with the tree locked, and passes writes on to the node.

use super::cost::{self, answer_len, searches};
use super::{Client, Wire, apart, replies};
use crate::clients::busy::Handled;
use crate::clients::shared::Shared;
use crate::clients::uploads::{Kind, Upload};
use crate::stats::Batch;
use crate::watch_lock::WatchLock;
use bytes::Buf as _;
use grevy_node::connection::notebook::Note;
use grevy_node::connection::{CloseReason, Connect, is_submitted};
use grevy_node::dialect::SpokenDialect;
use grevy_node::missed::Ask;
use grevy_node::read_ahead::ReadAhead;
use grevy_node::reads::AnswerDraft;
use grevy_node::{Action, Connection, Request, Time, View};
use grevy_proto::{OpCode, SessionId};
use grevy_tree::Tree;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Longest frame before the handshake, in bytes.
pub(super) const CONNECT_LIMIT: usize = 16 << 10;
/// Bytes in a frame's length field.
pub(super) const PREFIX: usize = 4;
/// Bytes of a request's number and operation.
pub(super) const HEADER: usize = 8;
/// Time after which a worker unlocks the tree, although further frames wait.
const SLICE: Duration = Duration::from_micros(250);
/// The clock is read after this many bytes of requests and answers, or after [`MANY`] frames.
const LONG: usize = 4096;
const MANY: usize = 16;
/// Most requests that a connection on trial passes on to the node.
const FEW_WRITES: usize = 4;
/// Frames of up to this many bytes, such as pings, wait for room only if their answers show znodes.
const TINY: usize = 64;

impl Client {
    /// Lets the connection handle the whole frames at the start of `bytes`. Stops when it accepts
    /// no more, or when others have waited long enough for the tree. Also stops before a frame that
    /// takes long, unless this is the thread for such frames.
    pub(super) fn handle_frames<'b>(&self, bytes: &'b [u8], now: Time, most: Most) -> Asked<'b> {
        let shared = &*self.shared;
        // Locks are taken in this order: node, tree, connection, watches.
        let (tree, _long, waited) = if let Most::OneLong { spent } = most {
            let (tree, long) = shared.tree.read_long();
            let waited = (shared.clock.time() - now).saturating_sub(spent);
            (tree, Some(long), waited)
        } else if let Some(tree) = shared.tree.try_glance() {
            (tree, None, Duration::ZERO)
        } else {
            (shared.tree.glance(), None, shared.clock.time() - now)
        };
        let mut wire = self.wire();
        replies::lend(wire.conn.buffer().tail());
        wire.conn.lend_notebook(shared.load.lend());
        let before = *wire.conn.stats();
        let output_before = wire.conn.buffer().len();
        let expected_before = wire.conn.bytes_expected();
        let mut frames = Frames {
            client: self,
            wire: &mut wire,
            view: self.view(now, &tree),
            bytes,
            most,
            asked: Asked::default(),
            pieces: Pieces::new(now),
        };
        frames.handle_all(now + waited + SLICE);
        frames.finish(before.replies, waited);
        let mut asked = frames.asked;
        asked.answered = wire.conn.buffer().len().saturating_sub(output_before);
        asked.hidden += wire.conn.bytes_expected().saturating_sub(expected_before);
        let batch = Batch::Received {
            bytes: asked.handled,
        };
        shared
            .stats
            .count(batch, &before, wire.conn.stats(), asked.answered);
        asked
    }

    pub(super) fn view<'a>(&'a self, now: Time, tree: &'a Tree) -> View<'a, WatchLock> {
        View {
            now,
            tree,
            watches: &*self.shared.watches,
            config: &self.shared.node_config,
        }
    }

    /// Passes on what the connection asks of the node. If the node is busy, the connection pauses. The
    /// thread for long requests (`is_apart`) waits instead.
    pub(super) fn pass_on(&self, asked: Asked<'_>, now: Time, is_apart: bool) {
        let shared = &*self.shared;
        let Asked {
            requests,
            connect,
            look_back,
            ..
        } = asked;
        if let Some(ask) = look_back {
            // Only the answer lets the connection accept more frames.
            shared.node.look_back(ask);
        }
        if connect.is_none() && requests.is_empty() {
            return;
        }
        let now = shared.clock.now_at(now);
        if let Some(ask) = connect {
            shared.metrics.connection_requests.add(1);
            if ask.session != SessionId::NONE {
                shared.metrics.client_revalidations.add(1);
            }
            match shared.is_parting() {
                true => self.wire().conn.close(CloseReason::NotServing),
                false => shared.node.open_session(now, ask),
            }
        }
        if requests.is_empty() {
            return;
        }
        if is_apart {
            return shared.node.submit_patiently(now, self.id, requests);
        }
        // Begins first, because it may end at any moment.
        self.pause();
        if shared.node.submit(now, self.id, requests) {
            self.pauses.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// The most that is handled at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Most {
    /// Short frames with short answers until the clock is first read, for a connection [on trial](crate::clients::busy).
    Few,
    /// The frames of one [`SLICE`].
    Slice,
    /// One frame, on the thread for long requests.
    OneLong {
        /// The time of earlier work for this frame, which was no wait behind others.
        spent: Duration,
    },
}

/// Frames that arrived together, while they are handled.
struct Frames<'a, 'b> {
    client: &'a Client,
    wire: &'a mut Wire,
    view: View<'a, WatchLock>,
    bytes: &'b [u8],
    most: Most,
    asked: Asked<'b>,
    pieces: Pieces,
}

impl<'b> Frames<'_, 'b> {
    /// Whether this is the thread for long requests.
    fn is_apart(&self) -> bool {
        matches!(self.most, Most::OneLong { .. })
    }

    /// Handles frames until about the time `end`.
    fn handle_all(&mut self, end: Time) {
        let shared = &*self.client.shared;
        let mut operations = shared.stats.operations();
        // No frame is accepted behind the handshake until the node has opened the session.
        let has_session = self.wire.conn.session().is_some();
        let max_buffer = shared.config.limits.max_buffer as usize;
        let limit = match has_session {
            true => max_buffer,
            false => max_buffer.min(CONNECT_LIMIT),
        };
        // Work since the clock was read, in bytes.
        let mut unmeasured = 0;
        let mut ahead = ReadAhead::default();
        while let Some(frame) = self.next_frame(limit) {
            // Reads behind a write are answered later, and maybe by another processor.
            if self.wire.conn.outstanding() == 0 {
                let rest = &self.bytes[self.asked.handled..];
                ahead.next(self.view.tree, whole_frames(rest, limit));
            }
            let number = match has_session {
                true => operation(frame),
                false => OpCode::CreateSession.wire(),
            };
            let op = OpCode::from_wire(number);
            if let Some(next) = self.obstacle(op.unwrap_or(OpCode::Error), frame) {
                self.asked.next = next;
                break;
            }
            let searched = |op| cost::searched(op, frame, &self.wire.conn, self.view);
            self.asked.hidden += op.map_or(0, searched);
            let answered = self.wire.conn.buffer().len();
            let is_handled = self.handle(frame);
            if is_handled {
                operations.count(number);
            }
            let goes_on = is_handled && !self.is_apart();
            if matches!(op, Some(OpCode::Auth | OpCode::Sasl)) {
                self.client.count_logins(self.wire);
            }
            let is_enough = self.most == Most::Few && self.asked.requests.len() >= FEW_WRITES;
            if !goes_on || is_enough || shared.backlog.ends_batch(self.wire.conn.buffer().len()) {
                break;
            }
            let answer = self.wire.conn.buffer().len().saturating_sub(answered);
            unmeasured += frame.len() + answer + LONG / MANY;
            self.pass_notes(unmeasured);
            // A short answer may have taken a search through many znodes.
            if unmeasured > LONG || op.is_some_and(searches) {
                unmeasured = 0;
                let time = shared.clock.time();
                self.pieces.end(time);
                if self.most == Most::Few || time > end {
                    break;
                }
            }
        }
    }

    /// Returns the next frame, if all of it is there and the connection accepts it.
    fn next_frame(&mut self, limit: usize) -> Option<&'b [u8]> {
        let frame = first_frame(&self.bytes[self.asked.handled..], limit).transpose()?;
        if !takes_frames(&self.client.shared, &self.wire.conn) || self.wire.is_over {
            return None;
        }
        // Frames before one with a wrong length still count.
        let close = |len| {
            self.wire
                .conn
                .close(CloseReason::FrameLength { len, limit })
        };
        frame.map_err(close).ok()
    }

    /// Returns the needs of a request that cannot be handled here and now. Lets a request that waits
    /// for memory join its line.
    fn obstacle(&mut self, op: OpCode, frame: &[u8]) -> Option<Next> {
        if self.most == Most::Few {
            let request = cost::forecast(op, frame, &self.wire.conn, self.view);
            if !request.fits_trial() {
                self.asked.too_large = Some(request);
                return Some(Next::Ready);
            }
        }
        let (client, intake) = (self.client, &self.client.shared.clients.intake);
        // Each request that waits behind others takes up memory, even if its answer is short.
        let waits = self.wire.conn.outstanding() > 0 && frame.len() > TINY;
        if is_submitted(op) {
            let weight = cost::likely_weight(op, frame, &self.wire.conn, self.view, intake);
            let received = || (self.bytes.len() - self.asked.handled) / (PREFIX + frame.len());
            if !self.is_apart() && client.joins_line(self.wire, weight, received) {
                return Some(Next::Ready);
            }
        } else if self.is_apart() && op.shows_znodes() {
            let bytes = answer_len(op, frame, &self.wire.conn, self.view);
            if !client.takes_room(self.wire, bytes) {
                self.wire.room_wanted.get_or_insert(self.view.now);
                return Some(Next::Ready);
            }
        } else if waits || op.shows_znodes() {
            let conn = &self.wire.conn;
            let bytes =
                || usize::from(waits) * frame.len() + answer_len(op, frame, conn, self.view);
            if conn.bytes_expected() == 0 {
                if client.awaits_room(self.wire, bytes) {
                    self.wire.room_wanted.get_or_insert(self.view.now);
                    return Some(Next::Ready);
                }
            } else if client.lacks_room(self.wire, bytes).is_some() {
                // A place in line would outlast the earlier answers, which may be the only reason for waiting.
                self.wire.conn.wait_for_answers();
                return Some(Next::Later);
            }
        }
        if self.wire.conn.outstanding() > 0
            && apart::would_delay_writes(op, frame, &self.wire.conn, self.view)
            && (client.extra_window() == 0
                || !apart::fits_slow_sync(op, frame, &self.wire.conn, self.view))
            && self.wire.conn.wait_for_answers()
        {
            return Some(Next::Later);
        }
        if self.is_apart() {
            self.asked.is_sliced = self.wire.conn.restore_watches_ahead(frame, self.view);
            if self.asked.is_sliced {
                return Some(Next::LongRead);
            }
            // The room that was taken above has the expected length.
            let draft = self.wire.conn.begin_draft(frame, self.wire.room, self.view);
            self.asked.draft = draft.map(Box::new);
            return self.asked.draft.is_some().then_some(Next::LongRead);
        }
        if !apart::takes_long(op, frame, &self.wire.conn, self.view) {
            return None;
        }
        let is_write = op.is_change() || op == OpCode::CloseSession;
        // The thread that applies the write before this read would have to answer it.
        if !is_write && self.wire.conn.wait_for_answers() {
            return Some(Next::Later);
        }
        self.wire.long_work = apart::work(op, frame, &self.wire.conn, self.view);
        if !is_write {
            let Some(confirmation) = self.wire.conn.confirm_ahead(frame, self.view) else {
                return Some(Next::LongRead);
            };
            self.asked.requests.push(confirmation);
            // A stopping server must not take the client for idle.
            self.wire.is_incomplete = true;
            return Some(Next::Later);
        }
        let weight = cost::weight(op, frame, &self.wire.conn, self.view, intake);
        client.reserve(self.wire, weight);
        Some(Next::LongWrite)
    }

    /// Hands a frame to the connection. Returns `false` if the frame must come again later.
    fn handle(&mut self, frame: &'b [u8]) -> bool {
        let (client, asked) = (self.client, &mut self.asked);
        self.pieces.last = asked.handled;
        match self.wire.conn.handle_frame(frame, self.view) {
            Action::None => {}
            Action::Submit(request) => {
                asked.requests.push(request);
                self.wire.conn.widen_window(client.extra_window());
                self.wire.count_under_way(&client.shared.clients.intake);
            }
            Action::Connect(ask) => asked.connect = Some(ask),
            Action::LookBack(ask) => asked.look_back = Some(ask),
            Action::Later => {
                asked.next = Next::Later;
                if self.view.tree.is_half_applied() {
                    client.pause();
                    client.shared.tree.wait_for_whole(client.id);
                }
                return false;
            }
            Action::Close(reason) => self.wire.conn.close(reason),
        }
        asked.handled += PREFIX + frame.len();
        client.leave_line(self.wire);
        (self.wire.room, self.wire.room_wanted) = (0, None);
        true
    }

    /// Passes new notes on to the statistics. `work` is the size of the present piece, in bytes.
    fn pass_notes(&mut self, work: usize) {
        if self.wire.conn.new_notes().is_none() {
            return;
        }
        let shared = &*self.client.shared;
        let asker = self.client.asker(&self.wire.conn);
        let took = shared.clock.time() - self.pieces.since;
        let pace = took.as_micros() as f64 / work as f64;
        if let Some(notebook) = self.wire.conn.new_notes() {
            shared.load.read(notebook, asker, pace);
        }
    }

    /// Counts memory and time. `replies_before`: the connection's count of replies before these frames.
    /// `waited`: the time that this thread has waited for the tree.
    fn finish(&mut self, replies_before: u64, waited: Duration) {
        let (client, wire) = (self.client, &mut *self.wire);
        let (shared, now) = (&*client.shared, self.view.now);
        if wire.conn.speaks() == SpokenDialect::Misunderstood {
            shared.left_flags.tell(client.peer);
        }
        let notebook = wire.conn.take_notebook();
        let asker = client.asker(&wire.conn);
        shared.load.take_back(notebook, asker);
        if wire.turn > 0 && self.asked.handled == self.bytes.len() && client.unreceived() == 0 {
            wire.turn = 0;
        }
        wire.count_under_way(&shared.clients.intake);
        client.account_long(wire);
        let replies = wire.conn.stats().replies - replies_before;
        if replies == 0 {
            return;
        }
        // The answers are sent together, so each request has taken as long as all.
        let end = shared.clock.time();
        wire.conn.delayed(replies, end - now);
        if (end - now).as_micros() as u64 >= shared.load.slowest.floor() {
            self.pieces.end(end);
            let frame = first_frame(&self.bytes[self.pieces.slowest..], usize::MAX);
            let zxid = self.view.tree.last_zxid();
            let note = |frame| Note::of_frame(frame, now, end, zxid);
            let note = frame.ok().flatten().and_then(note);
            shared.load.slow_read(note, asker, waited);
        }
    }
}

/// The time that the frames of a batch took, in pieces of one or a few frames.
struct Pieces {
    /// The start of the present piece.
    since: Time,
    /// Place of the last frame that was handled.
    last: usize,
    /// Place of the last frame in the slowest piece, and the time of this piece.
    slowest: usize,
    longest: Duration,
}

impl Pieces {
    fn new(now: Time) -> Self {
        Self {
            since: now,
            last: 0,
            slowest: 0,
            longest: Duration::ZERO,
        }
    }

    /// Ends a piece. A frame that takes long ends its piece, so it is the last one there.
    fn end(&mut self, now: Time) {
        let took = now - self.since;
        self.since = now;
        if took > self.longest {
            self.longest = took;
            self.slowest = self.last;
        }
    }
}

/// The outcome of handling frames, with the requests for the node.
#[derive(Default)]
pub(super) struct Asked<'b> {
    /// Bytes that were handled, including length fields.
    pub(super) handled: usize,
    /// Bytes of the answers that were made at once.
    pub(super) answered: usize,
    /// Work that these bytes do not show, in bytes of answers: for searches, and for answers that are made later.
    pub(super) hidden: usize,
    /// The next request, if that is too much for a connection on trial.
    pub(super) too_large: Option<Handled>,
    pub(super) requests: Vec<Request<'b>>,
    /// The handshake.
    connect: Option<Connect>,
    /// A request for the events that the client has missed.
    look_back: Option<Ask>,
    /// The draft of the next request's very long answer, which is to be made first.
    pub(super) draft: Option<Box<AnswerDraft>>,
    /// Whether a slice of the next request is done. The request must come again for the next one.
    pub(super) is_sliced: bool,
    pub(super) next: Next,
}

/// The needs of the first frame that was not handled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Next {
    /// Nothing special.
    #[default]
    Ready,
    /// A whole tree, the answers to all requests before it, or a confirmation of the leader.
    Later,
    /// The thread for long requests.
    LongRead,
    /// The thread for long requests, once earlier long writes are applied.
    LongWrite,
}

/// Whether the connection's next frame may be handled. Sessions wait while there is no leader.
#[inline]
pub(super) fn takes_frames(shared: &Shared, conn: &Connection) -> bool {
    conn.is_receptive(&shared.node_config) && (conn.session().is_none() || shared.is_serving())
}

/// The first frame without its length field, if all of it is there.
///
/// # Errors
/// The frame's length, if that is negative or above `limit`.
fn first_frame(bytes: &[u8], limit: usize) -> Result<Option<&[u8]>, i32> {
    let Some((mut prefix, rest)) = bytes.split_at_checked(PREFIX) else {
        return Ok(None);
    };
    let len = prefix.get_i32();
    match usize::try_from(len) {
        Ok(length) if length <= limit => Ok(rest.get(..length)),
        _ => Err(len),
    }
}

/// Whether all of the first frame is there.
pub(super) fn has_whole_frame(bytes: &[u8]) -> bool {
    whole_frames(bytes, usize::MAX).next().is_some()
}

/// The frames at the start of `bytes` that are whole and within `limit`.
pub(super) fn whole_frames(mut bytes: &[u8], limit: usize) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let frame = first_frame(bytes, limit).ok()??;
        bytes = &bytes[PREFIX + frame.len()..];
        Some(frame)
    })
}

/// The first frame, if its header is there and a part of the rest is missing.
pub(super) fn unfinished(bytes: &[u8]) -> Option<(Kind, Upload)> {
    let (prefix, frame) = bytes.split_first_chunk()?;
    let len = PREFIX + usize::try_from(i32::from_be_bytes(*prefix)).ok()?;
    let received = bytes.len();
    let kind = match OpCode::from_wire(operation(frame.get(..HEADER)?)) {
        Some(op) if is_submitted(op) => Kind::Write,
        _ => Kind::Read,
    };
    (received < len).then_some((kind, Upload { len, received }))
}

/// The wire value of a request's operation; 0 if the frame is too short to have one.
fn operation(frame: &[u8]) -> i32 {
    let number = frame.get(4..HEADER).and_then(|op| op.try_into().ok());
    number.map_or(0, i32::from_be_bytes)
}
