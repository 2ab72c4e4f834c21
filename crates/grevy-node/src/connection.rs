//! One client's connection: the handshake, the order of its requests, and its output.
//!
//! Frames go in with [`Connection::handle_frame`]. Reads are answered at once from the tree. Writes
//! come out as an [`Action`] for the [`Node`](crate::Node), which completes them with
//! [`Connection::complete`]. A read behind a write of the same connection waits for it, and is
//! answered before the connection's next write takes effect. So a client's requests take effect in
//! the order in which it sent them.
//!
//! A client that asks for more than it reads is not cut off; its requests wait. Frames are accepted
//! as long as the expected answers have room in the output. Reads behind a write are answered as
//! the output drains ([`Connection::answer_waiting`]). Long ones may be [deferred](Connection::defer_long_answers).
//!
//! Replies and events are appended to one buffer, in the order of the states that they describe.
//! Only a holder of the tree's lock (shared to read, exclusive to apply) may touch a connection.
//! Therefore an event always comes before the data that it announces. Only [early answers to
//! pings](Connection::answer_ping_ahead) need no lock, because they describe no state.

mod answers;
mod buffer;
mod confirming;
mod dialect;
mod draft;
mod earlier;
mod handshake;
mod identities;
mod looking_back;
pub mod notebook;
mod own_writes;
mod pings;
mod reason;
mod restoring;
mod sasl;
mod stats;
mod unanswered;
mod unsent;
mod watching;
mod window;
mod writing;

pub use buffer::{Chunk, OutputBuffer};
pub use handshake::Connect;
pub use pings::is_ping;
pub use reason::CloseReason;
pub use stats::ConnectionStats;
pub(crate) use watching::{Frames, Lag};

use crate::audit::{self, Audit, Audited};
use crate::auth::{self, Exchange};
use crate::config::NodeConfig;
use crate::dialect::SpokenDialect;
use crate::effort;
use crate::missed::Ask;
use crate::reads;
use crate::reads::Drafted;
use crate::request::{Request, named_path};
use crate::time::Time;
use crate::watches::Watches;
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use confirming::Ahead;
use core::net::IpAddr;
use core::time::Duration;
use grevy_proto::reply::{ReplyHeader, encode_reply};
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, ErrorCode, Id, OpCode, Reader, SessionId, Xid, Zxid};
use grevy_tree::Tree;
use looking_back::LookingBack;
use notebook::Notebook;
use restoring::Restoring;
use unanswered::{Submitted, Unanswered};
use unsent::UnsentAnswers;
use writing::Writing;

/// Identifies one connection of a server for as long as anything may refer to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u32);

/// Everything that a connection needs to answer.
pub struct View<'a, W> {
    /// The present.
    pub now: Time,
    /// The tree to answer from.
    pub tree: &'a Tree,
    /// The table in which watches are registered.
    pub watches: &'a W,
    /// The node's settings.
    pub config: &'a NodeConfig,
}

impl<W> Clone for View<'_, W> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<W> Copy for View<'_, W> {}

/// The caller's next step after a frame.
#[derive(Debug)]
pub enum Action<'f> {
    /// Nothing.
    None,
    /// Pass to [`Node::open_session`](crate::Node::open_session); hand in no frame until then.
    Connect(Connect),
    /// Pass to [`Node::submit`](crate::Node::submit).
    Submit(Request<'f>),
    /// Search the log, and call [`Connection::looked_back`] in any case.
    LookBack(Ask),
    /// Hand in the same frame again, once the connection accepts frames and the tree is no longer
    /// [half applied](Tree::is_half_applied).
    Later,
    /// Close the connection without sending anything, and log the reason.
    Close(CloseReason),
}

#[derive(Debug)]
enum State {
    /// Nothing received yet.
    New,
    /// Waits for the node to open or refuse the session.
    Opening {
        /// The last zxid that the client has seen.
        seen: Zxid,
    },
    Open(SessionId),
    /// Sends what is in the output buffer, and nothing more.
    Closing(CloseReason),
}

/// One client's connection. Its requests take effect in the order sent.
#[derive(Debug)]
pub struct Connection {
    id: ClientId,
    /// The client's identities; the first is its address.
    ids: Arc<[Id]>,
    /// The exchange of SASL tokens, once the client has begun one.
    sasl: Option<Box<Exchange>>,
    state: State,
    /// The session that was opened here, kept while the connection closes.
    session: SessionId,
    /// Whether reads wait until a quorum has confirmed the leader, so that none is stale.
    confirms: bool,
    ahead: Ahead,
    /// Whether the client sent the read-only byte, and so expects one back.
    read_only_byte: bool,
    /// How to speak with the client.
    speaks: SpokenDialect,
    /// Whether the client has asked for the features of a ClickHouse Keeper.
    is_clickhouse: bool,
    timeout_ms: u32,
    unanswered: Unanswered,
    /// A request that waits for a search in the log.
    looking_back: Option<Box<LookingBack>>,
    /// Whether the next frame has to wait until all requests before it are answered.
    is_patient: bool,
    /// See [`Connection::awaits_earlier_writes`].
    awaits_earlier: bool,
    /// See [`Connection::defer_long_answers`].
    defers: bool,
    /// See [`Connection::widen_window`].
    extra_window: u32,
    /// The largest such amount so far. Its reads may still be unanswered.
    widest_window: u32,
    output: OutputBuffer,
    /// Bytes of events in the output, or more: sent events are not subtracted at once.
    events: usize,
    answers: UnsentAnswers,
    /// The transaction of the latest event.
    told: Zxid,
    lag: Lag,
    writing: Writing,
    heard: Time,
    stats: ConnectionStats,
    /// The client's changes for the audit log, if that is on.
    audit: Option<Box<Audit>>,
    /// Notes for the shell's statistics, while the shell lends them.
    notebook: Option<Box<Notebook>>,
    /// See [`Connection::lend_draft`].
    drafted: Option<Box<Drafted>>,
    /// See [`Connection::restore_watches_ahead`].
    restoring: Option<Box<Restoring>>,
}

impl Connection {
    /// Creates a connection from `address`, accepted at `now`.
    pub fn new(id: ClientId, address: IpAddr, now: Time) -> Self {
        Self::with_ids(id, [auth::ip_id(address)].into(), now)
    }

    /// Creates a connection with the identity of its address, which connections may share.
    pub fn with_ids(id: ClientId, ids: Arc<[Id]>, now: Time) -> Self {
        Self {
            id,
            ids,
            sasl: None,
            state: State::New,
            session: SessionId::NONE,
            confirms: false,
            ahead: Ahead::None,
            read_only_byte: false,
            speaks: SpokenDialect::ZooKeeper,
            is_clickhouse: false,
            timeout_ms: 0,
            unanswered: Unanswered::default(),
            looking_back: None,
            is_patient: false,
            awaits_earlier: false,
            defers: false,
            extra_window: 0,
            widest_window: 0,
            output: OutputBuffer::default(),
            events: 0,
            answers: UnsentAnswers::default(),
            told: Zxid::ZERO,
            lag: Lag::No,
            writing: Writing::default(),
            heard: now,
            stats: ConnectionStats::default(),
            audit: None,
            notebook: None,
            drafted: None,
            restoring: None,
        }
    }

    /// The connection's id.
    pub fn id(&self) -> ClientId {
        self.id
    }

    /// Whether the connection's first frame is still to come.
    pub fn awaits_handshake(&self) -> bool {
        matches!(self.state, State::New)
    }

    /// The session, once it is open.
    pub fn session(&self) -> Option<SessionId> {
        match self.state {
            State::Open(session) => Some(session),
            _ => None,
        }
    }

    /// The session that was opened here, even if the connection is closing now.
    pub fn last_session(&self) -> Option<SessionId> {
        Some(self.session).filter(|session| *session != SessionId::NONE)
    }

    /// Whether the client would resume its session after the end of this connection. ClickHouse never does.
    /// A client with Kerberos may have no valid ticket by now.
    pub fn would_resume(&self) -> bool {
        !self.is_clickhouse && !matches!(self.sasl.as_deref(), Some(Exchange::Kerberos(_)))
    }

    /// How the server speaks with the client.
    pub fn speaks(&self) -> SpokenDialect {
        self.speaks
    }

    /// The session's negotiated timeout.
    pub fn timeout(&self) -> Duration {
        Duration::from_millis(u64::from(self.timeout_ms))
    }

    /// When the last frame came.
    pub fn heard(&self) -> Time {
        self.heard
    }

    /// The client's identities.
    pub fn ids(&self) -> &Arc<[Id]> {
        &self.ids
    }

    /// Adds identities that the shell has verified, such as that of a certificate.
    pub fn identify(&mut self, ids: impl IntoIterator<Item = Id>) {
        self.ids = self.ids.iter().cloned().chain(ids).collect();
    }

    /// The connection's counters.
    pub fn stats(&self) -> &ConnectionStats {
        &self.stats
    }

    /// Takes the changes for the audit log whose outcome is known.
    pub fn take_audited(&mut self) -> Vec<Audited> {
        let answered = self.take_answered_changes().into_iter();
        answered.flat_map(audit::Answered::changes).collect()
    }

    /// Like [`Connection::take_audited`], but leaves listing the changes of long multis to the caller.
    pub fn take_answered_changes(&mut self) -> Vec<audit::Answered> {
        self.audit.as_mut().map_or(Vec::new(), |audit| audit.take())
    }

    /// Takes all changes for the audit log, because the client has left.
    pub fn take_all_audited(&mut self) -> Vec<Audited> {
        self.audit
            .take()
            .map_or(Vec::new(), |audit| audit.take_all())
    }

    /// Lends a notebook for the next calls. Without one, no request is noted.
    pub fn lend_notebook(&mut self, notebook: Option<Box<Notebook>>) {
        self.notebook = notebook;
    }

    /// Takes the notebook back.
    pub fn take_notebook(&mut self) -> Option<Box<Notebook>> {
        self.notebook.take()
    }

    /// The notebook, if there are new notes in it.
    pub fn new_notes(&mut self) -> Option<&mut Notebook> {
        let notebook = self.notebook.as_deref_mut();
        notebook.filter(|notebook| !notebook.notes.is_empty())
    }

    /// Adds a delay to the times of the last `replies` requests, because their answers were sent
    /// together.
    pub fn delayed(&mut self, replies: u64, delay: Duration) {
        let micros = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX);
        self.stats.delay(replies, micros);
    }

    /// Resets the counters.
    pub fn reset_stats(&mut self) {
        self.stats = ConnectionStats::default();
    }

    /// Number of unanswered requests.
    pub fn outstanding(&self) -> usize {
        self.unanswered.len() + usize::from(self.looking_back.is_some())
    }

    /// Number of the client's requests that the node has.
    #[inline]
    pub fn writes_under_way(&self) -> usize {
        self.unanswered.submitted()
    }

    /// The time at which the oldest unanswered request was accepted, if that is a write.
    #[inline]
    pub fn awaited_write(&self) -> Option<Time> {
        self.unanswered.first_write()
    }

    /// Bytes of the requests that the node has, and of the identities that other servers get with them.
    /// Reads do not count: they may wait until the client reads.
    pub fn bytes_under_way(&self) -> usize {
        self.unanswered.submitted_bytes()
    }

    /// The [weight](effort::weight) of the requests that the node has, and of their events at this server.
    pub fn weight_under_way(&self) -> usize {
        self.unanswered.weight()
    }

    /// Bytes of the reads that are accepted but wait, and expected bytes of their answers. Includes a question
    /// for missed events, and the events that are kept back meanwhile.
    pub fn bytes_expected(&self) -> usize {
        self.unanswered.expected() + self.held_memory()
    }

    /// The part of [`Connection::bytes_expected`] that the waiting reads take up themselves.
    pub fn bytes_of_reads(&self) -> usize {
        self.unanswered.bytes() - self.unanswered.submitted_bytes()
    }

    /// Bytes of memory for the output, for all requests without an answer, and for the events that are kept back.
    pub fn memory(&self) -> usize {
        self.output.memory() + self.unanswered.memory() + self.held_memory()
    }

    /// Bytes of answers in the output, or more. All other output is events.
    #[inline]
    pub fn unsent_answers(&self) -> usize {
        self.answers.among(self.output.len())
    }

    /// Makes the next frame wait until all requests before it are answered. Returns whether it has to.
    pub fn wait_for_answers(&mut self) -> bool {
        self.is_patient = !self.unanswered.is_empty();
        self.is_patient
    }

    /// Whether [`Connection::answer_waiting`] must be called once the output is sent.
    pub fn has_waiting_reads(&self) -> bool {
        self.unanswered.begins_with_read()
    }

    /// Reason why the connection is to be closed once the output is sent.
    pub fn closing(&self) -> Option<&CloseReason> {
        match &self.state {
            State::Closing(reason) => Some(reason),
            _ => None,
        }
    }

    /// The output in one piece, to be sent. Copies the events that are shared with other connections.
    pub fn output(&mut self) -> &mut Vec<u8> {
        self.output.joined()
    }

    /// The output in its pieces, to be sent without copying.
    #[inline]
    pub fn buffer(&mut self) -> &mut OutputBuffer {
        &mut self.output
    }

    /// Handles one frame, given without its length.
    pub fn handle_frame<'f, W: Watches>(
        &mut self,
        frame: &'f [u8],
        view: View<'_, W>,
    ) -> Action<'f> {
        self.heard = view.now;
        self.stats.received += 1;
        self.is_patient = false;
        match self.state {
            State::New => self.handle_connect(frame, view),
            State::Open(session) => self.handle_request(session, frame, view),
            State::Opening { .. } | State::Closing(_) => Action::None,
        }
    }

    fn handle_request<'f, W: Watches>(
        &mut self,
        session: SessionId,
        frame: &'f [u8],
        view: View<'_, W>,
    ) -> Action<'f> {
        let mut reader = Reader::new(frame);
        let header = match RequestHeader::decode(&mut reader) {
            Ok(header) => header,
            Err(error) => return Action::Close(CloseReason::BadHeader(error)),
        };
        let op = self.known(header.op);
        if let Some(op @ (OpCode::GetData | OpCode::Exists | OpCode::Ping)) = op
            && self.answers_at_once(view)
        {
            self.answer_read(op, header.xid, reader, view.now, view);
            return Action::None;
        }
        let action = self.handle_in_turn(session, header, op, frame, reader, view);
        debug_assert!(
            self.restoring.is_none() || matches!(action, Action::Later),
            "a setWatches is begun and not finished"
        );
        action
    }

    /// Whether nothing stands between a read and its answer. The most frequent reads then skip all further checks.
    fn answers_at_once<W>(&self, view: View<'_, W>) -> bool {
        self.unanswered.is_empty()
            && !self.confirms
            && !view.tree.is_half_applied()
            && self.is_authenticated(&view.config.auth)
    }

    /// Handles any request, behind those that came before it.
    fn handle_in_turn<'f, W: Watches>(
        &mut self,
        session: SessionId,
        header: RequestHeader,
        op: Option<OpCode>,
        frame: &'f [u8],
        reader: Reader<'f>,
        view: View<'_, W>,
    ) -> Action<'f> {
        // All events of a transaction go by the same identities.
        if matches!(op, Some(OpCode::Auth | OpCode::Sasl)) && view.tree.is_half_applied() {
            return self.put_off();
        }
        if op == Some(OpCode::Auth) {
            return self.handle_auth(header.xid, reader, view.config);
        }
        if op == Some(OpCode::Sasl) {
            return self.handle_sasl(header.xid, reader, view.config);
        }
        if !self.is_authenticated(&view.config.auth) {
            self.reply(
                header.xid,
                Zxid::ZERO,
                ErrorCode::SessionClosedRequireSaslAuth,
            );
            self.close(CloseReason::AuthRequired);
            return Action::None;
        }
        if view.tree.is_half_applied() && !self.may_go_between(op, reader, view.tree) {
            return self.put_off();
        }
        if op == Some(OpCode::SetWatches2)
            && let Some(request) = looking_back::parse(reader.rest(), view.config)
        {
            if self.wait_for_answers() {
                return self.put_off();
            }
            return self.look_back(header.xid, request, frame.len(), view);
        }
        match op {
            Some(op) if is_submitted(op) => {
                // Reads that waited for room come before it, whether there is room or not.
                while self.has_waiting_reads() {
                    self.answer_first(view);
                }
                if view.config.audit {
                    let audit = self.audit.get_or_insert_default();
                    audit.ask(session, &self.ids, op, reader.rest());
                }
                let path = match self.notebook {
                    Some(_) => self.unanswered.keep_path(named_path(op, reader.rest())),
                    None => 0,
                };
                let translated = match self.speaks {
                    SpokenDialect::Keeper => dialect::translate(op, reader.rest()),
                    _ => None,
                };
                let (dialect, submitted, record) = match translated {
                    Some((asked, record)) => (Some(asked), OpCode::DialectMulti, record),
                    None => (None, op, reader.rest().into()),
                };
                let ids = auth::len(&self.ids);
                let events = self.note_write(op, reader.rest(), view);
                self.unanswered.writes.add(op, reader.rest(), &self.ids);
                self.unanswered.submit(Submitted {
                    xid: header.xid,
                    op,
                    received: view.now,
                    len: frame.len(),
                    bytes: frame.len() + ids,
                    weight: effort::weight(op, reader.rest(), ids) + events,
                    names: effort::of_new_names(op, reader.rest()),
                    path,
                    dialect: dialect.map(Box::new),
                    confirms: false,
                });
                Action::Submit(Request {
                    session,
                    xid: header.xid,
                    op: submitted,
                    record,
                    ids: self.ids.clone(),
                    confirms: false,
                })
            }
            _ => {
                let confirmation = match core::mem::take(&mut self.ahead) {
                    Ahead::Answered(ErrorCode::Ok) => None,
                    Ahead::Answered(code) => {
                        self.reply(header.xid, view.tree.last_zxid(), code);
                        return Action::None;
                    }
                    Ahead::None | Ahead::Asked => self.confirm_for(session, header.xid, op, view),
                };
                if self.unanswered.is_empty() {
                    self.answer(header, reader, view.now, view);
                    return Action::None;
                }
                let expected = op.map_or(0, |op| self.expected_len(op, reader, view));
                self.unanswered.wait(frame, view.now, expected);
                confirmation.map_or(Action::None, Action::Submit)
            }
        }
    }

    /// Leaves a frame unhandled. The shell hands it in again.
    fn put_off(&mut self) -> Action<'static> {
        self.stats.received -= 1;
        Action::Later
    }

    /// Whether a request can be handled while the tree has only a part of a transaction: it does not
    /// look at the tree now, or at nothing that the transaction has changed so far. A client that has
    /// got an event of the transaction gets no answer from the state before it (P3).
    fn may_go_between(&self, op: Option<OpCode>, reader: Reader<'_>, tree: &Tree) -> bool {
        let waits = !self.unanswered.is_empty() || op.is_some_and(is_submitted);
        match waits {
            true => !self.unanswered.begins_with_read(),
            false if self.told > tree.last_zxid() => false,
            false => op.is_some_and(|op| reads::sees_no_change(op, reader, tree)),
        }
    }

    /// The operation with this number, if there is one for this client.
    #[inline]
    fn known(&self, op: i32) -> Option<OpCode> {
        match OpCode::from_wire(op)? {
            // Only servers send it.
            OpCode::DialectMulti => None,
            op if op.is_dialect() && self.speaks != SpokenDialect::Keeper => None,
            op => Some(op),
        }
    }

    fn is_read(&self, op: OpCode) -> bool {
        reads::is_read(op) || self.speaks == SpokenDialect::Keeper && reads::dialect::is_read(op)
    }

    /// Closes the connection because `waiting` bytes are too many, and drops them.
    fn cut_off(&mut self, waiting: usize) {
        self.output = OutputBuffer::default();
        self.close(CloseReason::OutputLimit(waiting));
    }

    /// Closes the connection after sending what is in the output buffer. Forgets unanswered
    /// requests.
    pub fn close(&mut self, reason: CloseReason) {
        if !matches!(self.state, State::Closing(_)) {
            self.state = State::Closing(reason);
            self.unanswered = Unanswered::default();
            self.looking_back = None;
            self.restoring = None;
        }
    }

    fn reply(&mut self, xid: Xid, zxid: Zxid, code: ErrorCode) {
        let header = ReplyHeader {
            xid,
            zxid,
            err: code.wire(),
        };
        self.append_reply(header, |_| {});
    }

    /// Appends a reply that the statistics of requests leave out.
    fn append_reply(&mut self, header: ReplyHeader, record: impl FnOnce(&mut Vec<u8>)) {
        let before = self.output.len();
        encode_reply(header, self.output.tail(), record);
        self.count_answer(before);
        self.stats.sent += 1;
    }
}

/// Whether an operation goes through the node: writes, and operations that must wait for them.
pub fn is_submitted(op: OpCode) -> bool {
    op.is_change() || matches!(op, OpCode::Sync | OpCode::CloseSession)
}
