//! Limits the writes of all clients that have only some under way.
//!
//! The [intake](super::intake) lets each client have thirty short writes under way. With thousands of such clients, any
//! further write would wait for a hundred thousand. Beyond a limit, these clients therefore take turns in a line of their
//! own. A client with two writes or fewer does not join this line. The wait is limited, because a client's pings
//! wait behind its write. The limit [shrinks](super::room) with that of the intake.
//!
//! Clients with fewer writes go first. A steady writer has a third write as soon as answers are a little late. After a whole
//! round in line, that client would have as many as the others.

use super::fair_line::FairLine;
use grevy_node::ClientId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::from_fn;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

/// Writes under way from which on connections wait. The intake has room for as many.
const LIMIT: usize = 4000;
/// The smallest share of the limit. Less hardly shortens the waits of others, and a few reserved turns would fill it.
const LEAST: f32 = 0.25;
/// A connection's writes are counted in steps of this many. Fewer do not count and do not wait.
const STEP: usize = 3;
/// Writes for which a connection gets room when it leaves the line. No connection counts with more.
pub(super) const TURN: u8 = 30;

/// The writes under way, and the connections that wait.
#[derive(Debug, Default)]
pub(crate) struct Throng {
    /// Writes under way, and reserved room.
    writes: AtomicUsize,
    line: Mutex<Line>,
    /// Length of the line.
    waiting: AtomicUsize,
    /// The multiple of the limit that holds on a slow disk; 0 on a quick one.
    times: AtomicUsize,
    /// Writes by which the limit is below [`LIMIT`] at present.
    cut: AtomicUsize,
}

/// The connections that wait.
#[derive(Debug, Default)]
struct Line {
    /// Each connection with the time at which it is due, by its number.
    waiting: BTreeMap<u64, (ClientId, Instant)>,
    /// Their numbers, in the order in which they are due.
    due: BTreeSet<(Instant, u64)>,
    /// Their numbers, in the order in which they get room. May include some that have left because they were due.
    order: FairLine<u64>,
    joined: u64,
}

impl Line {
    fn push(&mut self, id: ClientId, writes: usize, due: Instant) {
        self.joined += 1;
        // The line divides a size by the number of connections, so sizes must be large.
        self.order
            .push(self.joined, writes.min(TURN.into()).pow(2) << 16);
        self.waiting.insert(self.joined, (id, due));
        self.due.insert((due, self.joined));
    }

    /// Takes a connection that is due, or else the first one if there is room.
    fn pop(&mut self, has_room: bool) -> Option<ClientId> {
        let number = match *self.due.first()? {
            (due, number) if due <= Instant::now() => number,
            _ if has_room => {
                from_fn(|| self.order.pop()).find(|it| self.waiting.contains_key(it))?
            }
            _ => return None,
        };
        let (id, due) = self.waiting.remove(&number)?;
        self.due.remove(&(due, number));
        // In a lasting overload, all leave because they are due.
        if self.order.len() > 2 * self.waiting.len() {
            self.order.retain(|it| self.waiting.contains_key(it));
        }
        Some(id)
    }
}

impl Throng {
    /// Allows a multiple of the limit, because the disk is slow.
    pub fn allow(&self, times: usize) {
        self.times.store(times, Ordering::Relaxed);
    }

    /// Allows only a share of the limit, because writes wait long behind each other.
    pub fn shrink_to(&self, share: f32) {
        let cut = (LIMIT as f32 * (1.0 - share.max(LEAST))) as usize;
        self.cut.store(cut, Ordering::SeqCst);
    }

    /// Updates the writes that a connection has under way. `counted`: the number that was counted last.
    #[inline]
    pub fn count(&self, counted: &mut u8, writes: usize) {
        let writes = writes.min(TURN.into()) / STEP * STEP;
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
        let limit = LIMIT - self.cut.load(Ordering::SeqCst);
        self.writes.load(Ordering::SeqCst) >= limit * self.times.load(Ordering::Relaxed).max(1)
    }

    /// Puts a connection with so many unanswered `writes` in line, until it is `due` at most. Returns `false` if nobody else waits and there is room by now.
    pub fn wait(&self, id: ClientId, writes: usize, due: Instant) -> bool {
        let mut line = self.line.lock();
        self.waiting.store(line.waiting.len() + 1, Ordering::SeqCst);
        // If writes are answered from now on, their thread sees the line.
        let waits = !line.waiting.is_empty() || self.is_full();
        match waits {
            true => line.push(id, writes, due),
            false => self.waiting.store(0, Ordering::SeqCst),
        }
        waits
    }

    /// Takes the next connection out of the line if there is room or one is due. Reserves room for its turn.
    pub fn let_in(&self) -> Option<ClientId> {
        if self.waiting() == 0 {
            return None;
        }
        let mut line = self.line.lock();
        let next = line.pop(!self.is_full())?;
        self.writes.fetch_add(TURN.into(), Ordering::SeqCst);
        self.waiting.store(line.waiting.len(), Ordering::SeqCst);
        Some(next)
    }

    /// Gives back the room that was reserved for a connection.
    pub fn give_back(&self) {
        self.writes.fetch_sub(TURN.into(), Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn never() -> Instant {
        Instant::now() + std::time::Duration::from_secs(3600)
    }

    /// Returns a throng that has just become full, and the counts of its connections.
    fn full() -> (Throng, Vec<u8>) {
        let (throng, mut counts) = (Throng::default(), vec![0; LIMIT.div_ceil(TURN.into())]);
        counts
            .iter_mut()
            .for_each(|it| throng.count(it, TURN.into()));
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
        assert!((1..=2).all(|id| throng.wait(ClientId(id), 25, never())));
        assert_eq!(throng.let_in(), None);
        throng.count(&mut counts[0], 0);
        assert!(throng.is_full_for(3), "nobody overtakes the line");
        assert_eq!([(); 2].map(|()| throng.let_in()), [Some(ClientId(1)), None]);
        throng.give_back();
        assert_eq!(throng.let_in(), Some(ClientId(2)));
        throng.give_back();
        assert!(
            !throng.wait(ClientId(3), 25, never()),
            "there is room by now"
        );
    }

    #[test]
    fn a_client_that_is_due_goes_on_without_room_and_ahead_of_others() {
        let (throng, _) = full();
        assert!(
            throng.wait(ClientId(1), 25, never()) && throng.wait(ClientId(2), 25, Instant::now())
        );
        assert_eq!([(); 2].map(|()| throng.let_in()), [Some(ClientId(2)), None]);
    }

    #[test]
    fn clients_that_leave_because_they_are_due_do_not_make_the_line_grow() {
        let mut line = Line::default();
        line.push(ClientId(0), 25, never());
        for id in (1..1000).map(ClientId) {
            line.push(id, 25, Instant::now());
            assert_eq!(line.pop(false), Some(id));
        }
        assert!(line.order.len() <= 2);
        assert_eq!(line.pop(true), Some(ClientId(0)));
    }

    #[test]
    fn clients_with_few_writes_pass_a_crowd_but_do_not_starve_it() {
        let mut line = Line::default();
        (1..=100).for_each(|id| line.push(ClientId(id), 25, never()));
        line.push(ClientId(0), 4, never());
        let mut passed = 0;
        while line.pop(true) == Some(ClientId(0)) && passed < 10_000 {
            passed += 1;
            line.push(ClientId(0), 4, never());
        }
        assert!((1..4000).contains(&passed), "{passed}");
    }

    #[test]
    fn the_limit_shrinks_to_a_quarter_and_grows_again() {
        let throng = Throng::default();
        let room = |share| {
            throng.shrink_to(share);
            let mut counts = Vec::new();
            while !throng.is_full_for(STEP) {
                let mut counted = 0;
                throng.count(&mut counted, TURN.into());
                counts.push(counted);
            }
            counts.iter_mut().for_each(|it| throng.count(it, 0));
            counts.len()
        };
        assert_eq!([0.5, 0.01, 1.0].map(room), [67, 34, 134]);
    }

    #[test]
    fn a_slow_disk_makes_more_room() {
        let (throng, _) = full();
        throng.allow(2);
        assert!(!throng.is_full_for(3));
    }
}
