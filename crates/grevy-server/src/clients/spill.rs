//! Bytes that are taken from a socket only to unblock its client. They count as if they still waited in the socket.
//!
//! Some clients, such as kazoo, read nothing while they write a request. The server receives nothing while answers wait.
//! With full sockets in both directions, each would wait for the other until the client gives up.
//!
//! The server therefore takes one [`PORTION`] when the output stands still. The client finishes its request and reads again,
//! which earns it the next portion. A client that does not read gets only one.

use super::socket_memory::add_within;
use grevy_node::Time;
use std::collections::VecDeque;
use std::io::Read as _;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Bytes of a portion besides one request. Linux wakes a writer only when a third of its buffer of 4 MiB is free.
pub(super) const PORTION: usize = 3 << 20;
/// Memory is taken in chunks of this many bytes, so that no bytes have to move.
const CHUNK: usize = 64 << 10;

/// The room for the spills of all connections.
#[derive(Debug)]
pub(super) struct SpillRoom {
    most: usize,
    used: AtomicUsize,
}

impl SpillRoom {
    /// Begins with room for so many bytes.
    pub fn within(most: usize) -> Self {
        let used = AtomicUsize::new(0);
        Self { most, used }
    }

    fn give_back(&self, chunks: usize) {
        self.used.fetch_sub(chunks * CHUNK, Ordering::Relaxed);
    }
}

/// The spilled bytes of one connection.
#[derive(Debug, Default)]
pub(super) struct Spill {
    chunks: VecDeque<VecDeque<u8>>,
    /// Bytes that are left of the present portion.
    allowed: usize,
    /// The progress of the output that has earned the last portion.
    earned_by: Option<Time>,
}

impl Spill {
    /// Allows so many further bytes, unless this `progress` of the output has earned a portion before.
    pub fn allow(&mut self, portion: usize, progress: Time) {
        if self.earned_by.replace(progress) != Some(progress) {
            self.allowed = portion;
        }
    }

    /// Returns the number of bytes that the next [`Spill::push`] may have. The portion ends if the room is used up.
    pub fn reserve(&mut self, room: &SpillRoom) -> usize {
        if self.allowed > 0 && self.free() == 0 {
            // The last quarter is kept for clients that have spilled little.
            let most = match self.chunks.len() * CHUNK > 2 * PORTION {
                true => room.most / 4 * 3,
                false => room.most,
            };
            match add_within(&room.used, CHUNK, most) {
                true => self.chunks.push_back(VecDeque::with_capacity(CHUNK)),
                false => self.allowed = 0,
            }
        }
        self.free().min(self.allowed)
    }

    fn free(&self) -> usize {
        self.chunks.back().map_or(0, |last| CHUNK - last.len())
    }

    /// Appends bytes that have been reserved.
    pub fn push(&mut self, bytes: &[u8]) {
        if let Some(last) = self.chunks.back_mut() {
            last.extend(bytes);
            self.allowed -= bytes.len();
        }
    }

    /// Moves the oldest bytes into `buffer`, and returns their number.
    pub fn pop(&mut self, room: &SpillRoom, buffer: &mut [u8]) -> usize {
        let Some(first) = self.chunks.front_mut() else {
            return 0;
        };
        // Reading from memory cannot fail.
        let moved = first.read(buffer).unwrap_or(0);
        if first.is_empty() {
            self.chunks.pop_front();
            room.give_back(1);
        }
        moved
    }

    /// Drops all bytes.
    pub fn end(self, room: &SpillRoom) {
        room.give_back(self.chunks.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pushes as many bytes as the spill takes, in odd pieces. Returns their number.
    fn fill(spill: &mut Spill, room: &SpillRoom, bytes: &mut impl Iterator<Item = u8>) -> usize {
        let mut pushed = 0;
        while let len @ 1.. = spill.reserve(room).min(7777) {
            spill.push(&bytes.take(len).collect::<Vec<_>>());
            pushed += len;
        }
        pushed
    }

    #[test]
    fn only_new_progress_earns_another_portion() {
        let (room, mut spill) = (SpillRoom::within(CHUNK), Spill::default());
        let taken = [1, 1, 2].map(|progress| {
            spill.allow(100, Time(progress));
            fill(&mut spill, &room, &mut std::iter::repeat(7))
        });
        assert_eq!(taken, [100, 0, 100]);
    }

    #[test]
    fn bytes_come_back_in_order_and_free_their_room() {
        let (room, mut spill) = (SpillRoom::within(4 * CHUNK), Spill::default());
        let (mut source, mut back, mut buffer) = ((0..251).cycle(), Vec::new(), [0; 30_001]);
        for round in 0..30 {
            if round < 10 {
                spill.allow(40_000, Time(round));
                fill(&mut spill, &room, &mut source);
            }
            let len = spill.pop(&room, &mut buffer);
            back.extend_from_slice(&buffer[..len]);
        }
        assert!(back.into_iter().eq((0..251).cycle().take(400_000)));
        assert_eq!(room.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn a_slow_reader_leaves_room_for_another_client() {
        let (room, bytes) = (SpillRoom::within(4 * PORTION), &mut std::iter::repeat(7));
        let [mut slow, mut other] = [(); 2].map(|()| Spill::default());
        for progress in 0..5 {
            slow.allow(PORTION, Time(progress));
            fill(&mut slow, &room, bytes);
        }
        other.allow(PORTION, Time(0));
        assert_eq!(fill(&mut other, &room, bytes), PORTION);
    }

    /// Bytes that arrive late would count as a sign of life of a frozen client.
    #[test]
    fn a_portion_without_room_is_not_taken_later() {
        let (room, bytes) = (SpillRoom::within(CHUNK), &mut std::iter::repeat(7));
        let [first, mut second] = [CHUNK, 0].map(|expected| {
            let mut spill = Spill::default();
            spill.allow(PORTION, Time(1));
            assert_eq!(fill(&mut spill, &room, bytes), expected);
            spill
        });
        first.end(&room);
        assert_eq!(fill(&mut second, &room, bytes), 0);
        second.allow(PORTION, Time(2));
        assert_eq!(fill(&mut second, &room, bytes), CHUNK);
    }
}
