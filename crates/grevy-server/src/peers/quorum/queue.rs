//! The packets and snapshots that wait to be sent on one link.
//!
//! Packets are usually encoded at once. A long queue keeps them as they are, and so shares the bytes of their transactions with
//! the history and with all other queues. Many learners that lag then take hardly more memory than one.
//! Short transactions are still copied, and the queues with many copies divide one room among themselves.

use crate::budget::Budget;
use grevy_proto::quorum::Packet;
use grevy_proto::{Encode, Zxid};
use grevy_zab::MOST_LAG;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// Number of [huge](Queue::largest) packets that may wait beyond the limit. Each of seven servers may have one under way.
const HUGE_PACKETS: usize = 8;
/// Size of a piece, in bytes. Pieces save moving data when the queue grows.
const PIECE: usize = 128 << 10;
/// Extra bytes in a piece, for most packets that exceed its size.
const MARGIN: usize = 16 << 10;
/// Number of empty pieces to keep for later output.
const SPARE: usize = 4;
/// Bytes from which on a queue is long.
const LONG: usize = 2 << 20;
/// Fewest bytes of a transaction for which sharing begins. Shorter ones take less memory when they are encoded.
const WORTH_SHARING: usize = 256;
/// Bytes of a packet besides its transaction.
const HEADER: usize = 20;

/// Counts the queues of one server that have many copies. Each of these holds a weak reference.
pub(super) type Crowd = Arc<()>;

/// Adds up the [bytes](Queue::copied_and_shared) of several queues. All end with the newest transaction, so the longest has all shared ones.
pub(super) fn memory(queues: impl Iterator<Item = (usize, usize)>) -> usize {
    let add = |(all, most): (usize, usize), (copied, shared)| (all + copied, most.max(shared));
    let (copied, shared) = queues.fold((0, 0), add);
    copied + shared
}

/// The queue of one link.
#[derive(Debug, Default)]
pub(super) struct Queue {
    pub budget: Budget,
    crowd: Crowd,
    place_in_crowd: Option<Weak<()>>,
    pieces: VecDeque<Piece>,
    /// Empty pieces for later output.
    spare: Vec<Vec<u8>>,
    /// Bytes of the first piece that have been sent.
    sent: usize,
    /// Bytes that wait to be sent.
    len: usize,
    /// The part of these that other queues may share.
    shared: usize,
    /// Bytes that were added since the last turn of sending began.
    new: usize,
    open: Open,
    /// Whether a snapshot or missed transactions have raised the limit.
    is_catching_up: bool,
    /// Whether further missed transactions will come.
    is_in_diff: bool,
    join_lags: bool,
    /// All bytes behind a snapshot until UPTODATE, sent or not. The learner holds these in memory.
    behind_snapshot: Option<usize>,
    /// Bytes of the largest huge packet since the queue was last empty. Only a high `jute.maxbuffer` allows such packets.
    largest: usize,
}

/// The shared proposals for which no COMMIT has come yet.
#[derive(Debug, Default)]
struct Open {
    proposals: VecDeque<(Zxid, usize)>,
    bytes: usize,
}

impl Open {
    fn add(&mut self, zxid: Zxid, len: usize) {
        self.proposals.push_back((zxid, len));
        self.bytes += len;
    }

    fn commit(&mut self, zxid: Zxid) {
        while let Some(&(_, len)) = self.proposals.front().filter(|it| it.0 <= zxid) {
            self.bytes -= len;
            self.proposals.pop_front();
        }
    }
}

#[derive(Debug)]
enum Piece {
    Bytes(Vec<u8>),
    /// Packets that are not encoded yet, and the bytes that they count for.
    Packets(Vec<Packet>, usize),
    Snapshot(Zxid),
}

/// The next thing to send.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Front<'a> {
    Bytes(&'a [u8]),
    Snapshot(Zxid),
}

impl Queue {
    /// Returns an empty queue for a learner, beside the other queues of this server.
    pub fn to_learner(crowd: Crowd, budget: Budget) -> Self {
        Self {
            budget,
            crowd,
            ..Self::default()
        }
    }

    /// Returns an empty queue for the leader. Its requests have limits of their own, so little memory does not shorten this queue.
    pub fn to_leader() -> Self {
        Self {
            budget: Budget::of(0),
            ..Self::default()
        }
    }

    /// Number of bytes that wait to be sent.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Most bytes that a live server would leave unread.
    pub fn limit(&self) -> usize {
        match self.is_catching_up {
            true => self.budget.lag_behind_snapshot(),
            false => self.budget.lag(),
        }
    }

    /// Whether half of the usual limit has gathered behind the learner's history. That lasts while the queue is long,
    /// or the learner installs its snapshot.
    pub fn join_lags(&self) -> bool {
        self.join_lags
            || self
                .behind_snapshot
                .is_some_and(|len| len > self.budget.lag() / 2)
    }

    /// Whether the other end counts as lost.
    pub fn is_too_long(&self) -> bool {
        let exceeds = |len: usize, limit| len.saturating_sub(limit) / HUGE_PACKETS > self.largest;
        // The quorum may need this learner for the open proposals, and the history keeps these anyway.
        let limit = (self.limit() + self.open.bytes).min(self.limit().max(MOST_LAG));
        exceeds(self.len, limit) || self.share().is_some_and(|it| exceeds(self.copied(), it))
    }

    /// Most bytes of copies while this queue is in the crowd. The least share has room for a usual DIFF.
    fn share(&self) -> Option<usize> {
        let room = self.budget.lag_of_all().max(self.limit());
        let queues = self.place_in_crowd.as_ref()?.weak_count();
        Some((room / queues).max(self.limit() / 2))
    }

    fn copied(&self) -> usize {
        self.len - self.shared
    }

    /// Bytes that only this queue has, and bytes that others may share.
    pub fn copied_and_shared(&self) -> (usize, usize) {
        (self.copied(), self.shared)
    }

    /// Joins or leaves the crowd.
    fn recount(&mut self) {
        let has_many = self.copied() > self.budget.lag() / 3;
        if has_many != self.place_in_crowd.is_some() {
            self.place_in_crowd = has_many.then(|| Arc::downgrade(&self.crowd));
        }
    }

    /// Adds a packet behind all others.
    pub fn push(&mut self, packet: &Packet) {
        let keeps = match self.pieces.back() {
            _ if self.len < LONG / 2 => false,
            Some(Piece::Packets(..)) => true,
            _ => self.len >= LONG && saving(packet) > 0,
        };
        let len = match keeps {
            true => self.keep(packet),
            false => self.encode(packet),
        };
        match *packet {
            Packet::Proposal { zxid, .. } if keeps => self.open.add(zxid, len),
            Packet::Commit(zxid) => self.open.commit(zxid),
            Packet::Diff(_) | Packet::Trunc(_) => {
                (self.is_catching_up, self.is_in_diff) = (true, true)
            }
            Packet::NewLeader { .. } => self.is_in_diff = false,
            Packet::UpToDate => self.behind_snapshot = None,
            _ => {}
        }
        if let Some(behind) = &mut self.behind_snapshot {
            *behind = behind.saturating_add(len);
        }
        if self.len == 0 {
            self.largest = 0;
        }
        if len >= self.budget.lag() / 16 {
            self.largest = self.largest.max(len);
        }
        self.len += len;
        self.new += len;
        self.join_lags |= self.is_catching_up && self.len > self.budget.lag() / 2;
        self.recount();
    }

    /// Adds a packet as bytes. Returns their number.
    fn encode(&mut self, packet: &Packet) -> usize {
        if let Some(Piece::Bytes(bytes)) = self.pieces.back_mut()
            && bytes.len() < PIECE
        {
            let before = bytes.len();
            packet.encode(bytes);
            return bytes.len() - before;
        }
        let mut bytes = self.spare.pop().unwrap_or_default();
        // A queue with several pieces is likely to grow.
        bytes.reserve(self.pieces.back().map_or(0, |_| PIECE + MARGIN));
        packet.encode(&mut bytes);
        let len = bytes.len();
        self.pieces.push_back(Piece::Bytes(bytes));
        len
    }

    /// Adds a packet as it is. Returns the bytes that the packet counts for.
    fn keep(&mut self, packet: &Packet) -> usize {
        let len = shared_len(packet).map_or_else(|| packet.to_bytes().len(), |it| HEADER + it);
        self.shared += saving(packet);
        match self.pieces.back_mut() {
            Some(Piece::Packets(packets, counted)) if *counted < PIECE => {
                packets.push(packet.clone());
                *counted += len;
                if *counted >= PIECE {
                    packets.shrink_to_fit();
                }
            }
            _ => self
                .pieces
                .push_back(Piece::Packets(vec![packet.clone()], len)),
        }
        len
    }

    /// Adds the body of a snapshot.
    pub fn push_snapshot(&mut self, zxid: Zxid) {
        self.pieces.push_back(Piece::Snapshot(zxid));
        self.is_catching_up = true;
        self.behind_snapshot = Some(0);
    }

    /// Returns how many bytes to send at most, while the node may wait to add a packet. A long queue gives as many as
    /// are new, and one piece more. The queue then shrinks under any load, and no write pays for the backlog.
    pub fn begin_turn(&mut self) -> usize {
        let new = std::mem::take(&mut self.new);
        match self.len.saturating_sub(new) < LONG {
            true => usize::MAX,
            false => new + PIECE,
        }
    }

    /// Returns the next thing to send.
    pub fn front(&mut self) -> Option<Front<'_>> {
        let first = self.pieces.front_mut()?;
        if let Piece::Packets(packets, counted) = first {
            let mut bytes = self.spare.pop().unwrap_or_default();
            bytes.reserve(*counted);
            packets.iter().for_each(|packet| packet.encode(&mut bytes));
            self.len = self.len - *counted + bytes.len();
            self.shared -= packets.iter().map(saving).sum::<usize>();
            *first = Piece::Bytes(bytes);
        }
        match first {
            Piece::Bytes(bytes) => Some(Front::Bytes(&bytes[self.sent..])),
            Piece::Snapshot(zxid) => Some(Front::Snapshot(*zxid)),
            Piece::Packets(..) => unreachable!("the first piece has just been encoded"),
        }
    }

    /// Notes that so many bytes of the [front](Self::front) are sent.
    pub fn advance(&mut self, bytes: usize) {
        self.sent += bytes;
        self.len -= bytes;
        self.join_lags &= self.len >= LONG;
        self.recount();
        if matches!(self.pieces.front(), Some(Piece::Bytes(first)) if first.len() == self.sent) {
            self.pop();
        }
        // The usual limit must leave room for new packets.
        if self.is_catching_up && !self.is_in_diff && self.len <= self.budget.lag() / 2 {
            let is_snapshot = |piece: &Piece| matches!(piece, Piece::Snapshot(_));
            self.is_catching_up = self.pieces.iter().any(is_snapshot);
        }
    }

    /// Frees the queue, a long one in a thread of its own. That takes about 0.5 ms for each MiB.
    pub fn discard(self) {
        if self.len >= LONG {
            let pieces = self.pieces;
            let thread = std::thread::Builder::new().name("free-queue".to_owned());
            // If the system refuses the thread, the pieces are freed here.
            let _ = thread.spawn(move || drop(pieces));
        }
    }

    /// Removes the [front](Self::front), and keeps its memory for later output.
    pub fn pop(&mut self) {
        self.sent = 0;
        if let Some(Piece::Bytes(mut bytes)) = self.pieces.pop_front()
            && bytes.capacity() <= 2 * PIECE
            && self.spare.len() < SPARE
        {
            bytes.clear();
            self.spare.push(bytes);
        }
    }
}

/// The bytes that copies of the packet share; `None` unless the packet has only these and a header.
fn shared_len(packet: &Packet) -> Option<usize> {
    match packet {
        Packet::Proposal { entry, .. } | Packet::Inform { entry, .. } => Some(entry.len()),
        Packet::Commit(_) => Some(0),
        _ => None,
    }
}

/// The bytes that the packet saves while it is not encoded.
fn saving(packet: &Packet) -> usize {
    shared_len(packet)
        .filter(|len| *len >= WORTH_SHARING)
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// Returns a queue with a limit of 64 MiB, and of 128 MiB behind a snapshot.
    fn small() -> Queue {
        Queue {
            budget: Budget::of(256 << 20),
            ..Queue::default()
        }
    }

    /// Adds so many packets of `len` bytes with the same committed transaction, which is returned.
    fn inform(queue: &mut Queue, count: usize, len: usize) -> Arc<[u8]> {
        let shared: Arc<[u8]> = vec![0; len - HEADER].into();
        let (zxid, entry) = (Zxid(1), shared.clone());
        let packet = Packet::Inform { zxid, entry };
        (0..count).for_each(|_| queue.push(&packet));
        shared
    }

    /// Takes up to `most` bytes, as a socket does.
    fn send(queue: &mut Queue, most: usize) -> Vec<u8> {
        let mut sent = Vec::new();
        while sent.len() < most
            && let Some(Front::Bytes(bytes)) = queue.front()
        {
            let len = bytes.len().min(most - sent.len());
            sent.extend_from_slice(&bytes[..len]);
            queue.advance(len);
        }
        sent
    }

    #[test]
    fn a_long_queue_shares_its_transactions_until_they_are_sent() {
        let mut queue = small();
        let entry = inform(&mut queue, 10, MIB);
        assert_eq!(Arc::strong_count(&entry), 1 + 8);
        assert_eq!(send(&mut queue, usize::MAX).len(), 10 * MIB);
        assert_eq!(Arc::strong_count(&entry), 1);
    }

    #[test]
    fn transactions_that_several_queues_share_count_once() {
        let mut queues = [small(), small()];
        inform(&mut queues[0], 10, MIB);
        inform(&mut queues[1], 30, MIB);
        let all = memory(queues.iter().map(Queue::copied_and_shared));
        assert_eq!(all / MIB, 2 + 2 + 28);
    }

    #[test]
    fn packets_keep_their_bytes_and_order_while_the_queue_grows_and_shrinks() {
        let (mut queue, mut expected, mut sent) = (small(), Vec::new(), Vec::new());
        for number in 0..1200 {
            let len = [10, 300, 5000, 200_000][number % 4];
            let (zxid, entry) = (Zxid(number as _), vec![number as u8; len].into());
            let packet = match number % 3 {
                0 => Packet::Inform { zxid, entry },
                _ => Packet::Proposal { zxid, entry },
            };
            for packet in [packet, Packet::Commit(zxid), Packet::UpToDate] {
                queue.push(&packet);
                packet.encode(&mut expected);
            }
            sent.extend(send(&mut queue, [7001, 100_003][number / 100 % 2]));
            assert_eq!(queue.len(), expected.len() - sent.len());
        }
        sent.extend(send(&mut queue, usize::MAX));
        assert!(sent == expected && queue.len() == 0);
    }

    #[test]
    fn missed_transactions_raise_the_limit_until_most_of_them_are_sent() {
        for first in [Packet::Diff(Zxid(1)), Packet::Trunc(Zxid(1))] {
            let mut queue = small();
            queue.push(&first);
            send(&mut queue, usize::MAX);
            inform(&mut queue, 100, MIB);
            let (zxid, config) = (Zxid(1), Default::default());
            queue.push(&Packet::NewLeader { zxid, config });
            assert!(!queue.is_too_long());
            send(&mut queue, 70 * MIB);
            assert_eq!(queue.limit(), 64 * MIB);
        }
    }

    #[test]
    fn a_join_lags_from_half_of_the_usual_limit_until_the_queue_is_short() {
        let mut queue = small();
        queue.push_snapshot(Zxid(1));
        queue.pop();
        // Leaves only the queue's length as a cause.
        queue.behind_snapshot = None;
        for (added, sent, lags) in [
            (32, 0, false),
            (1, 0, true),
            (0, 30, true),
            (0, 2, false),
            (40, 0, false),
        ] {
            inform(&mut queue, added, MIB);
            send(&mut queue, sent * MIB);
            assert_eq!(queue.join_lags(), lags, "{} bytes", queue.len());
        }
    }

    #[test]
    fn a_join_lags_with_an_empty_queue_while_the_learner_installs_its_snapshot() {
        let mut queue = small();
        queue.push_snapshot(Zxid(1));
        queue.pop();
        let lags = [20, 12, 1].map(|added| {
            inform(&mut queue, added, MIB);
            send(&mut queue, usize::MAX);
            queue.join_lags()
        });
        assert_eq!(lags, [false, false, true]);
        queue.push(&Packet::UpToDate);
        assert!(!queue.join_lags());
    }

    #[test]
    fn queues_divide_their_room_only_for_short_transactions() {
        for (len, is_divided) in [(250, true), (1000, false)] {
            let (mut first, mut second) = (small(), small());
            second.crowd = first.crowd.clone();
            inform(&mut first, 40 * MIB / len, len);
            inform(&mut second, 25 * MIB / len, len);
            assert_eq!(
                [&first, &second].map(Queue::is_too_long),
                [is_divided, false]
            );
            send(&mut second, 10 * MIB);
            assert!(!first.is_too_long());
        }
    }

    #[test]
    fn proposals_count_against_a_small_limit_only_once_they_are_committed() {
        let (mut queue, entry) = (small(), Arc::<[u8]>::from(vec![0; MIB]));
        for zxid in (1..=100).map(Zxid) {
            let entry = entry.clone();
            queue.push(&Packet::Proposal { zxid, entry });
        }
        let is_too_long = [60, 70].map(|zxid| {
            queue.push(&Packet::Commit(Zxid(zxid)));
            queue.is_too_long()
        });
        assert_eq!(is_too_long, [false, true]);
    }

    #[test]
    fn a_huge_packet_has_room_beyond_the_limit_until_the_queue_is_empty() {
        let mut queue = small();
        inform(&mut queue, 1, 4 * MIB);
        inform(&mut queue, 65, MIB);
        assert!(!queue.is_too_long());
        send(&mut queue, usize::MAX);
        inform(&mut queue, 65, MIB);
        assert!(queue.is_too_long());
    }

    #[test]
    fn limit_is_higher_until_a_snapshot_and_most_behind_it_are_sent() {
        let mut queue = small();
        queue.push(&Packet::UpToDate);
        queue.push_snapshot(Zxid(1));
        send(&mut queue, usize::MAX);
        assert_eq!(queue.front(), Some(Front::Snapshot(Zxid(1))));
        queue.pop();
        inform(&mut queue, 70, MIB);
        let limits = [0, 37, 1].map(|mib| {
            send(&mut queue, mib * MIB);
            queue.limit() / MIB
        });
        assert_eq!(limits, [128, 128, 64]);
    }
}
