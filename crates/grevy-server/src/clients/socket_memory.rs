//! Limits the memory that the system keeps for clients' sockets.
//!
//! Linux lets each socket grow to several MB in both directions. That memory is no part of the process, but counts for its
//! container. A shortage slows down every connection of the machine, also those between servers.
//!
//! So a socket takes only a little output, and borrows room for more. Only some sockets may enlarge their buffers for input.
//! A connection that gets no loan is still served, in smaller steps.

use super::unsent::{round_trip, unsent};
use grevy_node::{ClientId, Time};
use parking_lot::Mutex;
use socket2::SockRef;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;

/// Bytes of output that may wait in each socket. The system adds up to one packet of 64 KiB, and the bytes that are on their way.
const OWN: u32 = 32 << 10;
/// Loans are multiples of this many bytes.
const UNIT: u32 = 64 << 10;
/// Largest loan, in bytes. Linux allows as much by default.
const LARGEST: u32 = 4 << 20;
/// Most bytes of all loans together.
const MOST: usize = 512 << 20;
/// Replaces [`MOST`] for events. Connections can share these in the server's own memory, but not in sockets.
const MOST_FOR_EVENTS: usize = 32 << 20;
/// One buffer for input may grow for each so many bytes of the room.
const ROOM_PER_GROWING: usize = 16 << 20;
/// Bytes that a fixed buffer for input gets for each ms of a round trip, and its limit.
const INPUT_PER_MS: usize = 32 << 10;
const MOST_INPUT: usize = 512 << 10;
/// Time for which the system keeps the output of an ended connection whose client takes none.
const AFTER_END: Duration = Duration::from_secs(10);

/// The room for all sockets.
#[derive(Debug)]
pub struct SocketMemory {
    room: usize,
    lent: AtomicUsize,
    /// Number of sockets whose buffers for input may grow.
    growing: AtomicUsize,
    borrowers: Mutex<Vec<ClientId>>,
    /// Loans of ended connections, each with the time of its return.
    ended: Mutex<VecDeque<(Time, u32)>>,
}

impl SocketMemory {
    /// Returns the room for a server that may use so many bytes of `memory`. Linux runs short at twice this share.
    pub fn new(memory: usize) -> Self {
        Self {
            room: (memory / 32).clamp(LARGEST as usize, MOST),
            lent: AtomicUsize::new(0),
            growing: AtomicUsize::new(0),
            borrowers: Mutex::default(),
            ended: Mutex::default(),
        }
    }

    /// The bytes of all loans.
    pub fn lent(&self) -> usize {
        self.lent.load(Ordering::Relaxed)
    }

    /// Takes back the loans that are no longer needed. `still_owes` has a connection [repay](Buffers::repay).
    pub fn collect(&self, now: Time, still_owes: impl FnMut(&ClientId) -> bool) {
        // Connections are locked before the list.
        let mut borrowers = std::mem::take(&mut *self.borrowers.lock());
        borrowers.retain(still_owes);
        self.borrowers.lock().append(&mut borrowers);
        let mut ended = self.ended.lock();
        let due = ended.iter().take_while(|(at, _)| *at <= now).count();
        for (_, loan) in ended.drain(..due) {
            self.take_back(loan);
        }
    }

    fn take_back(&self, bytes: u32) {
        self.lent.fetch_sub(bytes as usize, Ordering::Relaxed);
    }
}

/// Output that is about to be sent.
#[derive(Debug, Clone, Copy)]
pub struct Output {
    /// Its length.
    pub bytes: usize,
    /// The part that is not events.
    pub answers: usize,
}

/// The buffers of one socket.
#[derive(Debug, Default)]
pub struct Buffers {
    /// Bytes of output in the socket at the last look, and all that were added since.
    content: u32,
    loan: u32,
    has_limit: bool,
    /// Whether the socket has refused output at the last attempt.
    pub is_full: bool,
    /// Whether the buffer for input may grow; `None` until the client sends much.
    may_grow: Option<bool>,
}

impl Buffers {
    /// Borrows room for `output` if necessary. A full socket gets none, because taking more would look like a client that reads.
    #[inline]
    pub fn prepare(
        &mut self,
        all: &SocketMemory,
        id: ClientId,
        socket: &TcpStream,
        output: Output,
    ) {
        if self.content as usize + output.bytes > (OWN + self.loan) as usize && !self.is_full {
            self.borrow(all, id, socket, output);
        }
    }

    fn borrow(&mut self, all: &SocketMemory, id: ClientId, socket: &TcpStream, output: Output) {
        let more = self.needed(socket, output.bytes).saturating_sub(self.loan);
        let room = match output.answers > output.bytes / 2 {
            true => all.room,
            false => all.room.min(MOST_FOR_EVENTS),
        };
        if more > 0 && add_within(&all.lent, more as usize, room) {
            if self.loan == 0 {
                all.borrowers.lock().push(id);
            }
            self.set_loan(socket, self.loan + more);
        } else if !self.has_limit {
            self.set_loan(socket, 0);
        }
    }

    /// Notes that the socket has taken so many bytes, and whether it has refused further ones.
    #[inline]
    pub fn sent(&mut self, bytes: usize, is_full: bool) {
        self.content = u32::try_from(self.content as usize + bytes).unwrap_or(u32::MAX);
        self.is_full = is_full;
    }

    /// Gives back the room of output that has left. Returns whether a part of the loan remains.
    pub fn repay(&mut self, all: &SocketMemory, socket: &TcpStream) -> bool {
        if !self.is_full {
            let needed = self.needed(socket, 0);
            if needed < self.loan {
                all.take_back(self.loan - needed);
                self.set_loan(socket, needed);
            }
        }
        self.loan > 0
    }

    /// Decides whether the buffer for input may grow, once a client sends much. A fixed buffer is larger for a far client.
    pub fn limit_input(&mut self, all: &SocketMemory, socket: &TcpStream) {
        if self.may_grow.is_some() {
            return;
        }
        let may_grow = add_within(&all.growing, 1, all.room / ROOM_PER_GROWING);
        self.may_grow = Some(may_grow);
        if !may_grow && let Some(round_trip) = round_trip(socket) {
            let wanted = INPUT_PER_MS.saturating_mul(round_trip.as_millis() as usize);
            let socket = SockRef::from(socket);
            // A buffer that shrinks drops packets. Linux doubles the given size.
            let fix = |size| socket.set_recv_buffer_size(wanted.min(MOST_INPUT).max(size) / 2);
            // After a refusal, the system's own limit holds.
            let _ = socket.recv_buffer_size().and_then(fix);
        }
    }

    /// Gives up everything at the connection's end. Output that is left keeps its room for [`AFTER_END`].
    pub fn end(&mut self, all: &SocketMemory, socket: &TcpStream, now: Time) {
        if self.may_grow.replace(false) == Some(true) {
            all.growing.fetch_sub(1, Ordering::Relaxed);
        }
        if !self.has_limit {
            return;
        }
        self.is_full = false;
        if self.repay(all, socket) {
            let loan = std::mem::take(&mut self.loan);
            all.ended.lock().push_back((now + AFTER_END, loan));
        }
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(socket).set_tcp_user_timeout(Some(AFTER_END));
    }

    /// Looks into the socket. Returns the loan that its content needs together with so many `more` bytes.
    fn needed(&mut self, socket: &TcpStream, more: usize) -> u32 {
        self.content = unsent(socket).unwrap_or(0);
        let lacking = (self.content as usize + more).saturating_sub(OWN as usize);
        (lacking.min(LARGEST as usize) as u32).next_multiple_of(UNIT)
    }

    fn set_loan(&mut self, socket: &TcpStream, loan: u32) {
        (self.loan, self.has_limit) = (loan, true);
        // After a refusal, and on other systems, the system's own limit holds.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(socket).set_tcp_notsent_lowat(OWN + loan);
        #[cfg(not(target_os = "linux"))]
        let _ = socket;
    }
}

/// Adds `more` to a sum unless the result exceeds `most`. Returns whether the sum has grown.
fn add_within(sum: &AtomicUsize, more: usize, most: usize) -> bool {
    let add = |sum: usize| Some(sum + more).filter(|sum| *sum <= most);
    sum.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add)
        .is_ok()
}
