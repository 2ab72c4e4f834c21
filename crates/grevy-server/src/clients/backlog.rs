//! Limits the memory that clients take up: answers and events that they do not read, and requests
//! that they have sent in part or that queue. One limit holds for the whole server.
//!
//! Clients may read slowly while there is memory. When memory is short, clients are answered one
//! request at a time. A client that has made no progress for a while and takes more than its share
//! is disconnected: after ten seconds, or sooner if others need the room. When memory is used up, a moment without progress is enough.
//!
//! Before answers use it up, requests for further long answers wait in line. Long answers therefore
//! stay within the limit, however late a client is disconnected. Only a very long list or multiRead can exceed the limit. Its *excess* keeps
//! further long answers waiting. Pauses get shorter only when the excess threatens the server's memory.
//!
//! Long data of znodes are sent from the tree's memory. Their readers share the count, because a write may leave the
//! old data to them. The count of a client that stops reading is waived until such a write.
//!
//! Many clients may send long requests at once, and then wait for the server. They may take up more
//! than those that do not read. [Long writes](super::uploads) wait in a line of their own.
//!
//! A busy network loses packets, and TCP then rests for seconds. Its clients get more time, as long as
//! the limit holds.

mod held;
#[cfg(test)]
mod tests;

pub use held::Held;

use super::bound::Bound;
use super::fair_line::FairLine;
use super::logins::Logins;
use super::received::Received;
use super::socket_memory::SocketMemory;
use super::spill::SpillRoom;
use super::uploads::{Kind, Uploads};
use crate::budget::Budget;
use grevy_node::{ClientId, Time};
use parking_lot::{Mutex, MutexGuard};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// While memory is short, a batch of answers ends at this many bytes at the latest. Answers
/// that are shorter together never wait in line.
pub const LARGE_OUTPUT: usize = 64 << 10;
/// Bytes of one client's output from which on writers wait for it. At eight times as much, events get it cut off.
const MUCH: usize = 4 << 20;
/// Bytes of output that are much for all clients together, whatever the limit.
const MUCH_FOR_ALL: usize = 32 << 20;
/// Most bytes by which windows grow. Buffers of twice the size stay below [`MUCH_FOR_ALL`].
const WIDEST: usize = 12 << 20;
/// Answers with this many bytes or more have the same place in line, so that none waits for many rounds of others.
const LAST: usize = 1 << 20;
/// Bytes of one client's output beyond which the rest is an excess, unless the limit is raised. Events end a connection before that.
const USUAL: usize = 32 << 20;
/// Fewer bytes than this are not counted: most connections hold them only for a moment.
const SMALL: usize = 16 << 10;
/// Time without progress after which a client counts as not reading.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);
/// Time without progress after which a client counts as not reading while others wait in line. TCP
/// needs 200 ms to send a lost packet again.
pub(super) const SHORT_PATIENCE: Duration = Duration::from_millis(300);
/// Time without progress for which the network may be to blame, or for which a client may pause while nobody lacks room.
const LONG_PATIENCE: Duration = Duration::from_secs(10);
/// Time without progress after which a client counts as not reading when memory is used up.
const MOMENT: Duration = Duration::from_millis(20);
/// Fewest bytes that count as progress when they leave a full socket, or arrive for a long write.
pub(super) const STEP: u32 = 32 << 10;

/// Memory that all connections take up.
#[derive(Debug)]
pub struct Backlog {
    /// Most bytes for all clients together.
    limit: usize,
    /// The part of the limit that the [bound](super::bound) leaves at present.
    room: AtomicUsize,
    bytes: AtomicUsize,
    /// Bytes of output, and of answers that are still to be made.
    output: AtomicUsize,
    /// The [excess](Backlog::excess_of) among these bytes.
    excess: AtomicUsize,
    /// Connections that have output or expect some.
    with_output: AtomicUsize,
    /// Bytes of shared output, counted for each connection. They take time to send, but hardly any memory.
    shared: AtomicUsize,
    connections: AtomicUsize,
    /// Connections that wait for room for a long answer, each with its expected bytes.
    line: Mutex<FairLine<(ClientId, usize)>>,
    has_line: AtomicBool,
    line_has_formed: Notify,
    /// Connections with long data of znodes behind a full socket.
    to_recount: Mutex<Vec<ClientId>>,
    /// Most bytes that clients may take up while they wait for the server, unless their lines have [admitted more](Self::is_exhausted).
    most: usize,
    long_reads: Mutex<Uploads>,
    long_writes: Mutex<Uploads>,
    /// The requests that are received and not handled yet.
    pub(super) received: Received,
    /// The requests that are taken from sockets to unblock their clients.
    pub(super) spills: SpillRoom,
    /// The logins of all connections.
    pub(super) logins: Logins,
    /// The memory that the system keeps for their sockets.
    pub(crate) sockets: SocketMemory,
    /// The sum of all this and of the watches.
    pub(crate) bound: Bound,
}

impl Default for Backlog {
    fn default() -> Self {
        Self::new(0)
    }
}

impl Backlog {
    /// Returns an empty one, for a server that may use so many bytes of memory; 0 if that is unknown.
    pub fn new(memory: u64) -> Self {
        let budget = Budget::of(memory);
        let (limit, most) = (budget.output(), budget.waiting());
        Self {
            limit,
            room: AtomicUsize::new(limit),
            bytes: AtomicUsize::new(0),
            output: AtomicUsize::new(0),
            excess: AtomicUsize::new(0),
            with_output: AtomicUsize::new(0),
            shared: AtomicUsize::new(0),
            connections: AtomicUsize::new(0),
            line: Mutex::default(),
            has_line: AtomicBool::new(false),
            line_has_formed: Notify::new(),
            to_recount: Mutex::default(),
            most,
            long_reads: Mutex::new(Uploads::within(limit / 8)),
            // The buffers of senders that wait for their next turn take as much again.
            long_writes: Mutex::new(Uploads::within((limit / 2).min(most / 4))),
            // Together with the passes, this stays below the amount from which on waiting clients are disconnected.
            received: Received::within((most / 4).min(limit / 4 * 3)),
            spills: SpillRoom::within(budget.spills()),
            logins: Logins::within(most / 4),
            sockets: SocketMemory::within(budget.socket_loans()),
            bound: Bound::default(),
        }
    }

    /// Like [`Backlog::new`], for a server with this `jute.maxbuffer`. A few long answers must not make memory short.
    pub(crate) fn with_max_buffer(memory: u64, max_buffer: usize) -> Self {
        let limit = Budget::of(memory).output_with(max_buffer);
        let room = AtomicUsize::new(limit);
        Self {
            limit,
            room,
            ..Self::new(memory)
        }
    }

    /// Notes how many bytes the other uses leave. With few, long answers wait sooner. A quarter of the room always stays.
    pub(super) fn fit_into(&self, bytes: usize) {
        // Buffers that grow take half as much again.
        let room = (bytes / 3 * 2).clamp(self.limit / 4, self.limit);
        self.room.store(room, Ordering::Relaxed);
    }

    fn room(&self) -> usize {
        self.room.load(Ordering::Relaxed)
    }

    /// The number of bytes beyond which memory counts as short.
    fn short(&self) -> usize {
        self.room() / 2
    }

    /// Whether memory is short, so that clients that do not read must go.
    pub fn is_short(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > self.short()
    }

    /// Whether so many bytes of output must be sent before their client gets further answers. In a crowd, larger
    /// batches would take a client beyond its share as soon as its socket is full.
    #[inline]
    pub(super) fn ends_batch(&self, output: usize) -> bool {
        output > SMALL / 2 && self.is_short() && output > LARGE_OUTPUT.min(self.share() / 4)
    }

    /// Whether so many unsent bytes of one client are a reason to slow down the writers that add more. Few are enough
    /// if all clients together have much output.
    pub(crate) fn is_much(&self, unsent: usize) -> bool {
        unsent > MUCH || unsent > SMALL && self.has_much_output()
    }

    /// Whether all clients together have much output. Shared bytes count for each that reads.
    pub(super) fn has_much_output(&self) -> bool {
        let bytes = self.output.load(Ordering::Relaxed) + self.shared.load(Ordering::Relaxed);
        bytes > MUCH_FOR_ALL.min(self.short() / 2)
    }

    /// The bytes that slow clients take up, and the most that they may.
    pub fn used(&self) -> (usize, usize) {
        (self.bytes.load(Ordering::Relaxed), self.limit)
    }

    /// Whether clients must be looked after at short intervals.
    pub fn needs_care(&self) -> bool {
        let lacks_passes = |kind| self.uploads(kind).waiting() > 0;
        self.is_short() || self.has_line() || Kind::ALL.into_iter().any(lacks_passes)
    }

    /// Locks the passes for one kind of long requests. No other lock may be taken meanwhile.
    pub(super) fn uploads(&self, kind: Kind) -> MutexGuard<'_, Uploads> {
        match kind {
            Kind::Read => self.long_reads.lock(),
            Kind::Write => self.long_writes.lock(),
        }
    }

    /// Gives the passes of slow senders to those who wait, and lets all go on that need none any more.
    pub(crate) fn pass_over_slow(&self, now: Time) {
        for kind in Kind::ALL {
            let mut uploads = self.uploads(kind);
            uploads.pass_over_slow(now);
            uploads.wake_unless(|upload| self.received.needs_pass(kind, upload));
        }
    }

    /// Returns the `bytes` of an answer if it must wait in line. Answers up to [`LARGE_OUTPUT`], or up
    /// to an eighth of a share, never wait.
    pub fn lacks_room(&self, bytes: impl FnOnce() -> usize) -> Option<usize> {
        let bytes = (self.has_line() || self.is_full()).then(bytes)?;
        let share = self.short() / self.with_output.load(Ordering::Relaxed).max(1);
        (bytes > LARGE_OUTPUT.max(share / 8)).then_some(bytes)
    }

    /// Whether an answer of so many bytes fits into the room beyond the line's, which is kept for quick clients.
    pub(super) fn has_reserve_for(&self, bytes: usize) -> bool {
        self.output.load(Ordering::Relaxed).saturating_add(bytes) <= self.room() / 8 * 7
    }

    /// Returns the part of the `wanted` bytes by which a connection's window may grow. All connections share the same amount.
    #[inline]
    pub(super) fn extra_window(&self, wanted: usize) -> usize {
        if wanted == 0 {
            return 0;
        }
        let granted = wanted.min(WIDEST).min(self.room() / 8);
        match self.output.load(Ordering::Relaxed) < granted {
            true => granted,
            false => 0,
        }
    }

    /// Puts a connection in line whose answer takes so many bytes.
    pub fn wait(&self, id: ClientId, bytes: usize) {
        let mut line = self.line.lock();
        line.push((id, bytes), bytes.min(LAST));
        if !self.has_line.swap(true, Ordering::Relaxed) {
            self.line_has_formed.notify_one();
        }
    }

    /// Tells whoever looks after clients that a connection waits for a pass.
    pub(crate) fn ask_for_care(&self) {
        self.line_has_formed.notify_one();
    }

    /// Asks for the long data in a connection's output to be counted anew soon.
    pub(super) fn ask_for_recount(&self, id: ClientId) {
        self.to_recount.lock().push(id);
    }

    /// Takes the connections that have asked for a recount.
    pub(super) fn take_recounts(&self) -> Vec<ClientId> {
        std::mem::take(&mut self.to_recount.lock())
    }

    /// Waits until a connection has joined a line.
    pub async fn line_forms(&self) {
        self.line_has_formed.notified().await;
    }

    /// Takes the first connection out of the line, if there is room. The caller reserves the bytes.
    pub fn let_in(&self) -> Option<(ClientId, usize)> {
        if self.is_full() {
            return None;
        }
        let mut line = self.line.lock();
        let first = line.pop();
        self.has_line.store(!line.is_empty(), Ordering::Relaxed);
        first
    }

    /// Whether there is so much output that long answers wait in line.
    fn is_full(&self) -> bool {
        self.output.load(Ordering::Relaxed) > self.full()
    }

    fn full(&self) -> usize {
        self.room() / 4 * 3
    }

    /// Whether memory is used up, and not because of unfinished requests or a few very long answers.
    pub(super) fn has_too_much_output(&self) -> bool {
        self.exceeds(self.limit) && self.usual_output() > self.limit
    }

    /// The bytes of all output without its excess.
    fn usual_output(&self) -> usize {
        let [output, excess] = [&self.output, &self.excess].map(|it| it.load(Ordering::Relaxed));
        output.saturating_sub(excess)
    }

    /// Returns the part of one client's output for which the line has kept no room.
    fn excess_of(&self, output: usize) -> usize {
        output.saturating_sub(USUAL.max(self.limit / 4))
    }

    /// Whether clients take up more than the lines for long answers and long requests admit together.
    fn is_exhausted(&self) -> bool {
        let answers = || self.output.load(Ordering::Relaxed).min(self.limit / 4 * 3);
        self.exceeds(self.most) && self.exceeds(self.limit + answers())
    }

    /// Whether senders that pause must go soon, so that steady ones need not.
    fn is_nearly_exhausted(&self) -> bool {
        self.exceeds(self.limit.clamp(self.most / 2, self.most / 4 * 3))
    }

    fn has_line(&self) -> bool {
        self.has_line.load(Ordering::Relaxed)
    }

    fn exceeds(&self, limit: usize) -> bool {
        self.bytes.load(Ordering::Relaxed) > limit
    }

    fn share(&self) -> usize {
        self.short() / self.connections.load(Ordering::Relaxed).max(1)
    }
}
