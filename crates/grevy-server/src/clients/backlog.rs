//! Limits the memory that clients take up: answers and events that they do not read, and requests
//! that they have sent in part or that queue. One limit holds for the whole server.
//!
//! Clients may read slowly while there is memory. When memory is short, clients are answered one
//! request at a time. A client that has made no progress for a while and takes more than its share
//! is disconnected: after ten seconds, or sooner if others need the room. When memory is used up, a moment without progress is enough.
//!
//! Before answers use it up, requests for further long answers wait in line. Long answers therefore
//! stay within the limit, however late a client is disconnected. Only a very long list can exceed the limit. Its *excess* keeps
//! further long answers waiting, but shortens no client's time for a pause.
//!
//! Long data of znodes are sent from the tree's memory. Their readers share the count, because a write may leave the
//! old data to them. The count of a client that stops reading is waived until such a write.
//!
//! Many clients may send long requests at once, and then wait for the server. They may take up more
//! than those that do not read. [Long writes](super::uploads) wait in a line of their own.
//!
//! A busy network loses packets, and TCP then rests for seconds. Its clients get more time, as long as
//! the limit holds.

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

/// Memory that one connection takes up.
#[derive(Debug, Default)]
pub struct Held {
    output: usize,
    /// Answers to accepted reads that are not made yet.
    expected: usize,
    /// Output that waits to be sent, and is shared with other connections.
    shared: usize,
    input: usize,
    /// When the client last took or sent something while memory was taken up for it.
    progress: Time,
    /// Bytes that waited in the socket when it became full, or at the last progress since.
    unsent: u32,
    /// Whether the socket has ever been full.
    was_full: bool,
    /// When the client last made room in its full socket. Filling a socket takes no reader.
    has_read: Option<Time>,
    /// Whether the client has long taken nothing, so that its shared output costs no time either.
    is_dormant: bool,
}

impl Held {
    /// The bytes that count against the client. Expected answers count only if earlier ones are unread.
    pub fn bytes(&self) -> usize {
        match self.output {
            0 => self.input,
            _ => self.output + self.expected + self.input,
        }
    }

    /// Whether output is counted.
    pub fn has_output(&self) -> bool {
        self.output > 0
    }

    /// Whether received bytes are counted.
    pub fn has_input(&self) -> bool {
        self.input > 0
    }

    /// Records how many bytes wait to be sent, and how many the answers to accepted reads will take.
    pub fn output(&mut self, backlog: &Backlog, bytes: usize, expected: usize) {
        // An estimate may be far too high.
        let new = (counted(bytes), counted(expected).min(backlog.limit / 4));
        if new == (self.output, self.expected) {
            return;
        }
        let before = self.bytes();
        let output = (self.output + self.expected, new.0 + new.1);
        recount(&backlog.output, &backlog.with_output, output);
        let [old, excess] = [self.output, new.0].map(|bytes| backlog.excess_of(bytes));
        if excess != old {
            let more = excess.wrapping_sub(old);
            backlog.excess.fetch_add(more, Ordering::Relaxed);
        }
        (self.output, self.expected) = new;
        self.count(backlog, before);
    }

    /// Records how many bytes of shared output wait to be sent.
    pub(crate) fn shared(&mut self, backlog: &Backlog, bytes: usize) {
        let bytes = if self.is_dormant { 0 } else { counted(bytes) };
        let before = std::mem::replace(&mut self.shared, bytes);
        if self.shared != before {
            let more = self.shared.wrapping_sub(before);
            backlog.shared.fetch_add(more, Ordering::Relaxed);
        }
    }

    /// Stops counting shared output if the full socket has made no progress for a while.
    pub(super) fn note_dormancy(&mut self, backlog: &Backlog, now: Time) {
        self.is_dormant = now - self.progress > PATIENCE;
        self.shared(backlog, self.shared);
    }

    /// Records how many received bytes wait to be handled.
    pub fn input(&mut self, backlog: &Backlog, bytes: usize) {
        let before = self.bytes();
        self.input = counted(bytes);
        self.count(backlog, before);
    }

    fn count(&self, backlog: &Backlog, before: usize) {
        recount(&backlog.bytes, &backlog.connections, (before, self.bytes()));
    }

    /// Records that the client has taken or sent something.
    pub fn progress(&mut self, now: Time) {
        (self.progress, self.is_dormant) = (now, false);
    }

    /// Records that the socket takes no more. `has_sent`: it has just taken something.
    pub(crate) fn socket_is_full(&mut self, has_sent: bool, now: Time) {
        if has_sent {
            self.has_read = self.was_full.then_some(now);
            self.progress(now);
        }
        self.was_full = true;
    }

    /// Whether the client has made room in its full socket a moment ago.
    pub(crate) fn reads(&self, now: Time) -> bool {
        self.has_read.is_some_and(|at| now - at <= PATIENCE)
    }

    /// The time of the client's last progress.
    pub fn last_progress(&self) -> Time {
        self.progress
    }

    /// Records how many bytes wait in the full socket. Returns whether so many have left that this is
    /// progress.
    pub fn unsent(&mut self, bytes: u32, now: Time) -> bool {
        self.unsent = self.unsent.max(bytes);
        let has_drained = self.unsent - bytes >= STEP;
        if has_drained {
            self.unsent = bytes;
            self.has_read = Some(now);
            self.progress(now);
        }
        has_drained
    }

    /// Whether the client's output may wait for a busy network, even if memory is short.
    pub fn may_lag(&self, backlog: &Backlog, now: Time) -> bool {
        now - self.progress <= LONG_PATIENCE && !backlog.has_too_much_output()
    }

    /// Whether this connection must go so that others have memory. `is_served_late` tells whether the
    /// client waits for the server, and not the server for the client.
    pub fn is_too_much(
        &self,
        backlog: &Backlog,
        now: Time,
        is_served_late: impl FnOnce() -> bool,
    ) -> bool {
        let is_exhausted = backlog.is_exhausted();
        let is_full = || backlog.usual_output() > backlog.full();
        let patience = match self.output {
            _ if is_exhausted => MOMENT,
            // A request on its way over a network may pause for longer than a moment.
            0 if backlog.exceeds(backlog.most) => SHORT_PATIENCE,
            0 if backlog.is_nearly_exhausted() => PATIENCE,
            0 => LONG_PATIENCE,
            _ if backlog.has_too_much_output() => MOMENT,
            _ if backlog.exceeds(backlog.most) => SHORT_PATIENCE,
            // The client may first have to get memory for a very long answer.
            output if backlog.has_line() && backlog.excess_of(output) > 0 => PATIENCE,
            _ if backlog.has_line() => SHORT_PATIENCE,
            _ if is_full() || backlog.is_nearly_exhausted() => PATIENCE,
            _ => LONG_PATIENCE,
        };
        backlog.is_short()
            && self.bytes() > backlog.share()
            && now - self.progress > patience
            && (is_exhausted || !is_served_late())
    }
}

/// Updates a sum of bytes, and the number of connections that have a part of the sum.
fn recount(sum: &AtomicUsize, connections: &AtomicUsize, (before, after): (usize, usize)) {
    if after == before {
        return;
    }
    sum.fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
    match (before, after) {
        (0, _) => connections.fetch_add(1, Ordering::Relaxed),
        (_, 0) => connections.fetch_sub(1, Ordering::Relaxed),
        _ => 0,
    };
}

fn counted(bytes: usize) -> usize {
    if bytes > SMALL { bytes } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 128 << 20;
    const MOST: usize = 4 * LIMIT;
    const SHORT: usize = LIMIT / 2;
    const FULL: usize = LIMIT / 4 * 3;

    fn at(millis: u64) -> Time {
        Time(millis * 1000)
    }

    /// Spreads output over several clients, so that none has an excess.
    fn spread(backlog: &Backlog, bytes: usize) -> Vec<Held> {
        let mut helds = Vec::from_iter((0..bytes / USUAL).map(|_| Held::default()));
        (helds.iter_mut()).for_each(|held| held.output(backlog, USUAL, 0));
        helds
    }

    #[test]
    fn shared_output_of_a_client_that_does_not_read_slows_down_no_writer() {
        let (backlog, mut held) = (Backlog::new(0), Held::default());
        let is_much = [(0, 900), (0, 1100), (1200, 1300)].map(|(progress, now)| {
            held.progress(at(progress));
            held.shared(&backlog, LIMIT);
            held.note_dormancy(&backlog, at(now));
            backlog.is_much(2 * SMALL)
        });
        assert_eq!(is_much, [true, false, true]);
    }

    #[test]
    fn a_client_reads_only_once_it_has_made_room_in_its_full_socket() {
        let mut held = Held::default();
        held.socket_is_full(true, at(0));
        held.socket_is_full(false, at(5));
        assert!(!held.reads(at(5)));
        held.socket_is_full(true, at(10));
        assert_eq!([1000, 1020].map(|ms| held.reads(at(ms))), [true, false]);
        held.progress(at(1020));
        assert!(!held.reads(at(1020)), "sending is no reading");
    }

    #[test]
    fn little_output_slows_writers_down_only_if_all_clients_together_have_much() {
        let (backlog, mut other) = (Backlog::default(), Held::default());
        let sizes = [SMALL, SMALL + 1, MUCH + 1];
        assert_eq!(sizes.map(|it| backlog.is_much(it)), [false, false, true]);
        other.output(&backlog, SHORT, 0);
        assert_eq!(sizes.map(|it| backlog.is_much(it)), [false, true, true]);
    }

    #[test]
    fn shared_events_slow_writers_down_and_do_not_make_memory_short() {
        let (backlog, mut watcher) = (Backlog::default(), Held::default());
        watcher.shared(&backlog, LIMIT);
        assert!(backlog.is_much(SMALL + 1) && !backlog.is_short());
        watcher.shared(&backlog, 0);
        assert!(!backlog.is_much(SMALL + 1));
    }

    #[test]
    fn clients_get_a_quarter_of_a_small_container() {
        let backlogs = [32, 128, 512, 2048].map(|mib| Backlog::new(mib << 20));
        let limits = backlogs
            .each_ref()
            .map(|it| (it.used().1 >> 20, it.most >> 20));
        assert_eq!(limits, [(16, 16), (32, 32), (128, 128), (128, 256)]);
        for (backlog, expected) in backlogs.iter().zip([true, true, false, false]) {
            Held::default().output(backlog, 25 << 20, 0);
            let must_wait = backlog.lacks_room(|| SHORT).is_some();
            assert_eq!([backlog.is_short(), must_wait], [expected; 2]);
        }
    }

    #[test]
    fn long_answers_wait_sooner_while_other_uses_fill_the_bound() {
        let backlog = Backlog::new(0);
        let must_wait = |left| {
            backlog.fit_into(left);
            backlog.lacks_room(|| SHORT).is_some()
        };
        Held::default().output(&backlog, FULL / 4, 0);
        assert!(!must_wait(0));
        Held::default().output(&backlog, FULL / 4, 0);
        assert_eq!([SHORT, usize::MAX].map(must_wait), [true, false]);
    }

    #[test]
    fn batches_of_answers_shrink_as_more_clients_share_short_memory() {
        let backlog = Backlog::new(0);
        let ends = || [SMALL / 2, SMALL, LARGE_OUTPUT + 1].map(|it| backlog.ends_batch(it));
        assert_eq!(ends(), [false; 3]);
        Held::default().output(&backlog, SHORT + 1, 0);
        assert_eq!(ends(), [false, false, true]);
        (0..2000).for_each(|_| Held::default().output(&backlog, 2 * SMALL, 0));
        assert_eq!(ends(), [false, true, true]);
    }

    #[test]
    fn slow_readers_stay_until_memory_is_short() {
        let backlog = Backlog::new(0);
        let (mut idle, mut reading, mut modest) =
            (Held::default(), Held::default(), Held::default());
        let is_too_much = |held: &Held, millis| held.is_too_much(&backlog, at(millis), || false);
        idle.output(&backlog, SHORT - SMALL * 4, 0);
        modest.output(&backlog, SMALL + 1, 0);
        reading.progress(at(5000));
        assert!(!is_too_much(&idle, 5500));
        reading.output(&backlog, SHORT - SMALL, 0);
        assert!(is_too_much(&idle, 5500));
        assert!(!is_too_much(&reading, 5500));
        assert!(is_too_much(&reading, 7000));
        assert!(!is_too_much(&modest, 7000));
        // Memory is used up: a client without progress goes at once.
        modest.input(&backlog, SMALL * 8);
        assert!(is_too_much(&reading, 5500));
        assert!(!is_too_much(&reading, 5010));
        for held in [&mut idle, &mut reading, &mut modest] {
            held.output(&backlog, 0, 0);
            held.input(&backlog, 0);
        }
        assert_eq!(backlog.bytes.into_inner(), 0);
        assert_eq!(backlog.connections.into_inner(), 0);
    }

    #[test]
    fn a_reader_may_pause_for_ten_seconds_while_nobody_waits_for_its_room() {
        let (backlog, mut pausing) = (Backlog::new(0), Held::default());
        pausing.output(&backlog, SHORT, 0);
        Held::default().output(&backlog, SMALL + 1, 0);
        let must_go = |millis| pausing.is_too_much(&backlog, at(millis), || false);
        assert_eq!([9900, 10_100].map(must_go), [false, true]);
        Held::default().output(&backlog, FULL - SHORT, 0);
        assert_eq!([900, 1100].map(must_go), [false, true]);
    }

    #[test]
    fn readers_may_pause_although_very_long_answers_exceed_the_limit() {
        let (backlog, mut helds) = (Backlog::new(u64::MAX), <[Held; 3]>::default());
        for (held, bytes) in helds.iter_mut().zip([LIMIT / 2, LIMIT, LIMIT / 4]) {
            held.output(&backlog, bytes, 0);
        }
        let must_go = |ms| {
            helds
                .each_ref()
                .map(|it| it.is_too_much(&backlog, at(ms), || false))
        };
        assert_eq!([9000, 11_000].map(must_go), [[false; 3], [true; 3]]);
        assert_eq!(backlog.lacks_room(|| LIMIT), Some(LIMIT));
        backlog.wait(ClientId(1), LIMIT);
        assert_eq!(
            [200, 900, 1100].map(must_go),
            [[false; 3], [false, false, true], [true; 3]]
        );
        helds.iter_mut().for_each(|it| it.output(&backlog, 0, 0));
        let many = spread(&backlog, LIMIT + USUAL);
        assert!(many[0].is_too_much(&backlog, at(30), || false));
    }

    #[test]
    fn long_answers_wait_in_line_until_there_is_room() {
        let backlog = Backlog::new(0);
        let must_wait = |bytes| backlog.lacks_room(|| bytes).is_some();
        let (mut stuck, mut writing) = (spread(&backlog, FULL), Held::default());
        // Requests are limited in other ways.
        writing.input(&backlog, SHORT);
        assert!(!must_wait(SHORT));
        writing.input(&backlog, 0);
        writing.output(&backlog, 0, SMALL + 1);
        assert!(must_wait(SHORT));
        assert!(!must_wait(1 << 20), "one client does not hold up all");
        assert!(!stuck[0].is_too_much(&backlog, at(500), || false));
        backlog.wait(ClientId(2), SHORT);
        assert_eq!(backlog.let_in(), None);
        assert!(stuck[0].is_too_much(&backlog, at(500), || false));
        stuck.iter_mut().for_each(|it| it.output(&backlog, 0, 0));
        // Nobody overtakes those in line.
        assert!(must_wait(SHORT));
        backlog.wait(ClientId(1), FULL);
        assert_eq!(backlog.let_in(), Some((ClientId(2), SHORT)));
        assert_eq!(backlog.let_in(), Some((ClientId(1), FULL)));
        assert!(!must_wait(SHORT));
    }

    #[test]
    fn a_full_socket_that_drains_by_a_step_shows_progress() {
        let backlog = Backlog::new(0);
        let mut slow = Held::default();
        slow.output(&backlog, FULL + 1, 0);
        backlog.wait(ClientId(1), SHORT);
        for (millis, unsent, is_progress) in [
            (1000, 100 * STEP, false),
            (2000, 100 * STEP, false),
            (3000, 99 * STEP + 1, false),
            (4000, 99 * STEP, true),
            (5000, 99 * STEP, false),
        ] {
            assert_eq!(slow.unsent(unsent, at(millis)), is_progress, "at {millis}");
            let must_go = slow.is_too_much(&backlog, at(millis + 250), || false);
            assert_eq!(must_go, !is_progress, "at {millis}");
        }
    }

    #[test]
    fn a_busy_network_gets_ten_seconds_while_the_limit_holds() {
        let backlog = Backlog::new(u64::MAX);
        let (mut reading, mut sending) = (Held::default(), Held::default());
        reading.output(&backlog, SMALL + 1, 0);
        sending.input(&backlog, SHORT);
        let may_stay = |millis| {
            let must_go = sending.is_too_much(&backlog, at(millis), || false);
            [reading.may_lag(&backlog, at(millis)), !must_go]
        };
        assert_eq!([10_000, 10_001].map(may_stay), [[true; 2], [false; 2]]);
        spread(&backlog, LIMIT);
        assert_eq!(may_stay(2000), [false, true]);
        Held::default().input(&backlog, SHORT);
        assert_eq!(may_stay(2000), [false; 2]);
    }

    #[test]
    fn stalled_writers_do_not_shorten_the_time_of_readers() {
        let backlog = Backlog::new(u64::MAX);
        let reading = &spread(&backlog, SHORT)[0];
        Held::default().input(&backlog, LIMIT);
        assert!(!reading.is_too_much(&backlog, at(500), || false));
        spread(&backlog, SHORT);
        Held::default().output(&backlog, SMALL + 1, 0);
        assert!(reading.is_too_much(&backlog, at(500), || false));
    }

    #[test]
    fn full_rooms_for_answers_and_for_writes_end_no_steady_client_in_a_small_container() {
        let backlog = Backlog::new(1 << 30);
        let (mut reading, mut sending) = (Held::default(), Held::default());
        reading.output(&backlog, FULL, 0);
        sending.input(&backlog, FULL);
        for held in [&reading, &sending] {
            assert!(!held.is_too_much(&backlog, at(100), || false));
            assert!(!held.is_too_much(&backlog, at(5000), || true));
            assert!(held.is_too_much(&backlog, at(500), || false));
        }
        Held::default().input(&backlog, SHORT);
        assert!(sending.is_too_much(&backlog, at(100), || true));
    }

    #[test]
    fn paused_senders_go_before_a_small_container_is_exhausted() {
        let (backlog, mut paused) = (Backlog::new(1 << 30), Held::default());
        paused.input(&backlog, FULL + 1);
        let must_go = |millis| paused.is_too_much(&backlog, at(millis), || false);
        assert_eq!([900, 1100].map(must_go), [false, true]);
    }

    #[test]
    fn many_reads_behind_stalled_writes_make_further_ones_wait() {
        let backlog = Backlog::new(0);
        for _ in 0..100 {
            Held::default().output(&backlog, 0, 1 << 20);
        }
        assert_eq!(backlog.lacks_room(|| 1 << 20), Some(1 << 20));
        assert_eq!(backlog.lacks_room(|| LARGE_OUTPUT), None);
    }

    #[test]
    fn answers_that_are_not_made_yet_disconnect_nobody() {
        let backlog = Backlog::new(0);
        let (mut slow, mut writing) = (Held::default(), Held::default());
        slow.output(&backlog, SHORT, 0);
        writing.output(&backlog, 0, 10 * MOST);
        for held in [&slow, &writing] {
            assert!(!held.is_too_much(&backlog, at(5000), || false));
        }
    }

    #[test]
    fn clients_that_wait_for_the_server_stay_until_much_more_is_taken_up() {
        let backlog = Backlog::new(u64::MAX);
        let (mut sending, mut others) = (Held::default(), Held::default());
        sending.input(&backlog, MOST - SMALL * 8);
        others.input(&backlog, SMALL * 8);
        assert!(!sending.is_too_much(&backlog, at(5000), || true));
        assert!(sending.is_too_much(&backlog, at(5000), || false));
        // A request that comes over a network may pause for a moment.
        assert!(!sending.is_too_much(&backlog, at(500), || false));
        others.input(&backlog, MOST);
        assert!(sending.is_too_much(&backlog, at(500), || true));
        assert_eq!(Backlog::new(1 << 30).most, LIMIT);
        assert_eq!(Backlog::new(2 << 30).most, 2 * LIMIT);
    }

    #[test]
    fn a_large_jute_maxbuffer_raises_the_limit_as_far_as_there_is_memory() {
        let limit = |(gib, mib): (u64, usize)| Backlog::with_max_buffer(gib << 30, mib << 20).limit;
        let limits = [(16, 1), (16, 10), (16, 100), (2, 100), (1, 100), (0, 100)].map(limit);
        assert_eq!(limits.map(|it| it >> 20), [128, 320, 384, 192, 128, 128]);
    }

    #[test]
    fn windows_grow_only_until_all_connections_together_have_used_the_amount() {
        let backlog = Backlog::default();
        let granted = |backlog: &Backlog| [4, 32].map(|mib| backlog.extra_window(mib << 20) >> 20);
        assert_eq!(granted(&backlog), [4, 12]);
        Held::default().output(&backlog, 2 << 20, 0);
        Held::default().output(&backlog, 0, 2 << 20);
        assert_eq!(granted(&backlog), [0, 12]);
        assert_eq!(granted(&Backlog::new(64 << 20)), [2, 2]);
    }
}
