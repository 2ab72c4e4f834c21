//! Limits the writes of all clients that have only some under way.
//!
//! The [intake](super::intake) lets each client have thirty short writes under way. With thousands of such clients, any
//! further write would wait for a hundred thousand. Beyond a limit, these clients therefore take turns in a line of their
//! own. The first two writes of a client never wait here.

use grevy_node::ClientId;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Writes under way from which on connections wait. The intake has room for as many.
const LIMIT: usize = 4000;
/// A connection's writes are counted in steps of this many. Fewer do not count and do not wait.
const STEP: usize = 3;
/// Writes for which a connection gets room when it leaves the line.
const TURN: usize = 30;

/// The writes under way, and the connections that wait.
#[derive(Debug, Default)]
pub(crate) struct Throng {
    /// Writes under way, and reserved room.
    writes: AtomicUsize,
    line: Mutex<VecDeque<ClientId>>,
    /// Length of the line.
    waiting: AtomicUsize,
    /// The multiple of the limit that holds on a slow disk; 0 on a quick one.
    times: AtomicUsize,
}

impl Throng {
    /// Allows a multiple of the limit, because the disk is slow.
    pub fn allow(&self, times: usize) {
        self.times.store(times, Ordering::Relaxed);
    }

    /// Updates the writes that a connection has under way. `counted`: the number that was counted last.
    #[inline]
    pub fn count(&self, counted: &mut u8, writes: usize) {
        let writes = writes.min(u8::MAX.into()) / STEP * STEP;
        let before = usize::from(*counted);
        if writes != before {
            let more = writes.wrapping_sub(before);
            self.writes.fetch_add(more, Ordering::SeqCst);
            *counted = writes as u8;
        }
    }

    /// Number of connections that wait in line.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::SeqCst)
    }

    /// Whether a connection would have to wait that is about to have so many writes under way.
    #[inline]
    pub fn is_full_for(&self, writes: usize) -> bool {
        writes >= STEP && (self.waiting() > 0 || self.is_full())
    }

    fn is_full(&self) -> bool {
        self.writes.load(Ordering::SeqCst) >= LIMIT * self.times.load(Ordering::Relaxed).max(1)
    }

    /// Puts a connection in line. Returns `false` if nobody else waits and there is room by now.
    pub fn wait(&self, id: ClientId) -> bool {
        let mut line = self.line.lock();
        self.waiting.store(line.len() + 1, Ordering::SeqCst);
        // If writes are answered from now on, their thread sees the line.
        let waits = !line.is_empty() || self.is_full();
        match waits {
            true => line.push_back(id),
            false => self.waiting.store(0, Ordering::SeqCst),
        }
        waits
    }

    /// Takes the next connection out of the line if there is room, and reserves that room.
    pub fn let_in(&self) -> Option<ClientId> {
        if self.waiting() == 0 || self.is_full() {
            return None;
        }
        let mut line = self.line.lock();
        let next = line.pop_front()?;
        self.writes.fetch_add(TURN, Ordering::SeqCst);
        self.waiting.store(line.len(), Ordering::SeqCst);
        Some(next)
    }

    /// Gives back the room that was reserved for a connection.
    pub fn give_back(&self) {
        self.writes.fetch_sub(TURN, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a throng that has just become full, and the counts of its connections.
    fn full() -> (Throng, Vec<u8>) {
        let (throng, mut counts) = (Throng::default(), vec![0; LIMIT.div_ceil(TURN)]);
        counts.iter_mut().for_each(|it| throng.count(it, TURN));
        (throng, counts)
    }

    #[test]
    fn clients_with_two_writes_neither_count_nor_wait() {
        let throng = Throng::default();
        (0..LIMIT).for_each(|_| throng.count(&mut 0, 2));
        assert!(!throng.is_full_for(3));
        let (throng, _) = full();
        assert_eq!([2, 3].map(|it| throng.is_full_for(it)), [false, true]);
    }

    #[test]
    fn clients_are_let_in_in_their_order_as_room_becomes_free() {
        let (throng, mut counts) = full();
        assert!((1..=2).all(|id| throng.wait(ClientId(id))));
        assert_eq!(throng.let_in(), None);
        throng.count(&mut counts[0], 0);
        assert!(throng.is_full_for(3), "nobody overtakes the line");
        assert_eq!([(); 2].map(|()| throng.let_in()), [Some(ClientId(1)), None]);
        throng.give_back();
        assert_eq!(throng.let_in(), Some(ClientId(2)));
        throng.give_back();
        assert!(!throng.wait(ClientId(3)), "there is room by now");
    }

    #[test]
    fn a_slow_disk_makes_more_room() {
        let (throng, _) = full();
        throng.allow(2);
        assert!(!throng.is_full_for(3));
    }
}
