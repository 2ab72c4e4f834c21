//! Limits the memory that the system keeps for clients' sockets.
//!
//! Linux lets each socket grow to several MB in both directions. That memory is no part of the process, but counts for its
//! container. A shortage slows down every connection of the machine, also those between servers.
//!
//! A socket therefore takes only a little output, and borrows room for more. Only some sockets may enlarge their buffers for input.
//! A connection that gets no loan is still served, in smaller steps.

use super::unsent::{round_trip, unsent};
use crate::sockets::limit_output;
use grevy_node::{ClientId, Time};
use parking_lot::Mutex;
use socket2::{SockRef, Socket};
use std::net::Shutdown;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;

/// Bytes of output that may wait in each socket. The system adds up to one packet of 64 KiB, and the bytes that are on their way.
const OWN: u32 = 32 << 10;
/// Fewer bytes of output in a socket are not worth a look.
const TRIFLE: u32 = 4 << 10;
/// Loans are multiples of this many bytes.
const UNIT: u32 = 64 << 10;
/// Largest loan, in bytes. Linux allows as much by default.
const LARGEST: u32 = 4 << 20;
/// Most bytes of all loans that are given for events. Connections can share these in the server's own memory, but not in sockets.
const MOST_FOR_EVENTS: usize = 32 << 20;
/// One buffer for input may grow for each so many bytes of the room.
const ROOM_PER_GROWING: usize = 16 << 20;
/// Bytes that a fixed buffer for input gets for each ms of a round trip, and its limit.
const INPUT_PER_MS: usize = 32 << 10;
const MOST_INPUT: usize = 512 << 10;
/// Time for which the system keeps the output of an ended connection whose client takes none.
const AFTER_END: Duration = Duration::from_secs(120);
/// Replaces [`AFTER_END`] if the output is incomplete anyway.
const AFTER_CUT: Duration = Duration::from_secs(10);

/// Most sockets of ended connections that stay open to show when their output has left. Each takes a file descriptor.
const MOST_OPEN: usize = 16;

/// The loan of an ended connection.
#[derive(Debug)]
struct Ended {
    loan: u32,
    /// The time by which the system has dropped the output.
    due: Time,
    socket: Option<Socket>,
}

impl Ended {
    fn is_over(&self, now: Time) -> bool {
        // A socket that its client has reset has no address, and holds nothing.
        let is_empty = |it: &Socket| it.peer_addr().is_err() || unsent(it).unwrap_or(0) <= OWN;
        self.due <= now || self.socket.as_ref().is_some_and(is_empty)
    }
}

/// The room for all sockets.
#[derive(Debug)]
pub struct SocketMemory {
    room: usize,
    lent: AtomicUsize,
    /// Number of sockets whose buffers for input may grow.
    growing: AtomicUsize,
    borrowers: Mutex<Vec<ClientId>>,
    ended: Mutex<Vec<Ended>>,
}

impl SocketMemory {
    /// Begins with so many bytes of `room`.
    pub fn within(room: usize) -> Self {
        Self {
            room,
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

    /// Takes back the loans that are no longer needed. `still_owes` calls [`Buffers::repay`] for one connection.
    pub fn collect(&self, now: Time, still_owes: impl FnMut(&ClientId) -> bool) {
        // Connections are locked before the list.
        let mut borrowers = std::mem::take(&mut *self.borrowers.lock());
        borrowers.retain(still_owes);
        self.borrowers.lock().append(&mut borrowers);
        let mut ended = self.ended.lock();
        for Ended { loan, .. } in ended.extract_if(.., |it| it.is_over(now)) {
            self.take_back(loan);
        }
    }

    /// Keeps a loan until the output has left the `socket`, or is `due` to be dropped.
    fn keep(&self, loan: u32, due: Time, socket: Option<&TcpStream>) {
        let mut ended = self.ended.lock();
        let has_place = ended.iter().filter(|it| it.socket.is_some()).count() < MOST_OPEN;
        let socket = socket.filter(|_| has_place);
        let socket = socket.and_then(|it| SockRef::from(it).try_clone().ok());
        // The connection must end for the client in both directions, although the socket stays open.
        let socket = socket.filter(|it| it.shutdown(Shutdown::Both).is_ok());
        ended.push(Ended { loan, due, socket });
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
    /// Whether most of these bytes are events.
    pub is_events: bool,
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
        let room = match output.is_events {
            true => all.room.min(MOST_FOR_EVENTS),
            false => all.room,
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

    /// Returns the bytes of output in the socket; 0 if there can be only few.
    pub fn measure_output(&mut self, socket: &TcpStream) -> usize {
        if self.content < TRIFLE {
            return 0;
        }
        self.content = unsent(socket).unwrap_or(0);
        self.content as usize
    }

    /// Gives back the room of output that has left. Returns whether a part of the loan remains.
    pub fn repay(&mut self, all: &SocketMemory, socket: &TcpStream) -> bool {
        let needed = self.needed(socket, 0);
        if needed < self.loan {
            all.take_back(self.loan - needed);
            self.set_loan(socket, needed);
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

    /// Gives up everything at the connection's end. Output that is left keeps its room for as long as the system keeps that output.
    pub fn end(&mut self, all: &SocketMemory, socket: &TcpStream, now: Time) {
        if self.may_grow.replace(false) == Some(true) {
            all.growing.fetch_sub(1, Ordering::Relaxed);
        }
        if !self.has_limit {
            return;
        }
        let kept = if self.is_full { AFTER_CUT } else { AFTER_END };
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(socket).set_tcp_user_timeout(Some(kept));
        if self.repay(all, socket) {
            let loan = std::mem::take(&mut self.loan);
            match ends_with_reset(socket) {
                true => all.keep(loan, now, None),
                false => all.keep(loan, now + kept, (!self.is_full).then_some(socket)),
            }
        }
    }

    /// Looks into the socket. Returns the loan that its content needs together with so many `more` bytes.
    fn needed(&mut self, socket: &TcpStream, more: usize) -> u32 {
        self.content = unsent(socket).unwrap_or(0);
        let lacking = (self.content as usize + more).saturating_sub(OWN as usize);
        (lacking.min(LARGEST as usize) as u32).next_multiple_of(UNIT)
    }

    fn set_loan(&mut self, socket: &TcpStream, loan: u32) {
        (self.loan, self.has_limit) = (loan, true);
        limit_output(socket, OWN + loan);
    }
}

/// Whether the client has reset the socket, or the server's close will. A reset drops all output.
fn ends_with_reset(socket: &TcpStream) -> bool {
    let linger = SockRef::from(socket).linger();
    socket.peer_addr().is_err()
        || linger.is_ok_and(|it| it == Some(Duration::ZERO))
        || rustix::io::ioctl_fionread(socket).is_ok_and(|unread| unread > 0)
}

/// Adds `more` to a sum unless the result exceeds `most`. Returns whether the sum has grown.
pub(super) fn add_within(sum: &AtomicUsize, more: usize, most: usize) -> bool {
    let add = |sum: usize| Some(sum + more).filter(|sum| *sum <= most);
    sum.try_update(Ordering::Relaxed, Ordering::Relaxed, add)
        .is_ok()
}

#[cfg(all(
    test,
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod tests {
    use super::*;
    use crate::clients::unsent::tests::pair;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// Offers a socket so many bytes of an answer. Returns its buffers, and the bytes that were taken.
    fn offer(all: &SocketMemory, socket: &TcpStream, bytes: usize) -> (Buffers, usize) {
        let (mut buffers, is_events) = (Buffers::default(), false);
        buffers.prepare(all, ClientId(1), socket, Output { bytes, is_events });
        let taken = SockRef::from(socket).send(&vec![0; bytes]).unwrap();
        buffers.sent(taken, false);
        (buffers, taken)
    }

    #[tokio::test]
    async fn a_socket_takes_little_while_another_one_has_the_room() {
        let all = SocketMemory::within(4 << 20);
        let ((mut reader, first), (_idle, second)) = (pair().await, pair().await);
        let (mut buffers, taken) = offer(&all, &first, 3 << 20);
        assert!(offer(&all, &second, 3 << 20).1 < 256 << 10);
        assert_eq!(all.lent(), 3 << 20);
        reader.read_exact(&mut vec![0; taken]).await.unwrap();
        // This byte brings the last acknowledgement.
        reader.write_all(&[0]).await.unwrap();
        first.readable().await.unwrap();
        all.collect(Time(0), |_| buffers.repay(&all, &first));
        assert_eq!((all.lent(), all.borrowers.lock().len()), (0, 0));
    }

    #[tokio::test]
    async fn output_of_an_ended_connection_keeps_its_room_until_the_system_drops_it() {
        let (all, (_idle, socket)) = (SocketMemory::within(4 << 20), pair().await);
        offer(&all, &socket, 1 << 20).0.end(&all, &socket, Time(0));
        assert_eq!(
            SockRef::from(&socket).tcp_user_timeout().unwrap(),
            Some(AFTER_END)
        );
        let is_lent = [AFTER_END / 2, AFTER_END].map(|time| {
            all.collect(Time(0) + time, |_| false);
            all.lent() > 0
        });
        assert_eq!(is_lent, [true, false]);
    }

    #[tokio::test]
    async fn an_ended_connection_gives_its_room_back_once_the_client_has_read() {
        let (all, (mut reader, socket)) = (SocketMemory::within(4 << 20), pair().await);
        let (mut buffers, taken) = offer(&all, &socket, 1 << 20);
        buffers.end(&all, &socket, Time(0));
        drop(socket);
        assert_eq!(reader.read_to_end(&mut Vec::new()).await.unwrap(), taken);
        // This brings the last acknowledgement.
        reader.shutdown().await.unwrap();
        all.collect(Time(0), |_| false);
        assert_eq!(all.lent(), 0);
    }

    #[tokio::test]
    async fn a_connection_that_the_server_resets_gives_its_room_back_at_once() {
        for has_unread in [false, true] {
            let (all, (mut client, socket)) = (SocketMemory::within(4 << 20), pair().await);
            if has_unread {
                client.write_all(&[0]).await.unwrap();
                socket.readable().await.unwrap();
            } else {
                let linger = Some(Duration::ZERO);
                SockRef::from(&socket).set_linger(linger).unwrap();
            }
            offer(&all, &socket, 1 << 20).0.end(&all, &socket, Time(0));
            all.collect(Time(0), |_| false);
            assert_eq!(all.lent(), 0, "{has_unread}");
        }
    }

    #[tokio::test]
    async fn a_buffer_for_input_grows_only_with_a_free_place() {
        let all = SocketMemory::within(ROOM_PER_GROWING);
        let ((_idle, first), (mut writer, mut second)) = (pair().await, pair().await);
        let [mut growing, mut fixed, mut later] = [(); 3].map(|()| Buffers::default());
        growing.limit_input(&all, &first);
        fixed.limit_input(&all, &second);
        let size = SockRef::from(&second).recv_buffer_size().unwrap();
        let (bytes, mut received) = (vec![0; 16 << 20], vec![0; 16 << 20]);
        tokio::try_join!(writer.write_all(&bytes), second.read_exact(&mut received)).unwrap();
        assert_eq!(SockRef::from(&second).recv_buffer_size().unwrap(), size);
        growing.end(&all, &first, Time(0));
        later.limit_input(&all, &writer);
        assert_eq!(later.may_grow, Some(true));
    }
}
