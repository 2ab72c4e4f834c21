//! Limits the writes that all clients together have under way.
//!
//! Each write waits for all that were accepted before it. It also takes up memory until a quorum of servers has it.
//! A server counts as lost if the queue to it grows too long. When clients send more than the ensemble gets done,
//! those with much under way therefore wait in line. Clients with a few light writes wait in this line only while nothing gets done, and in
//! [another](super::throng) if they are very many. While a follower
//! lags behind, all busy clients join the line, which moves only [slowly](super::trickle). The limit
//! [shrinks](super::room) while writes wait long behind each other.
//!
//! All bytes here are [weighted](grevy_node::effort::weight) by the time that they take. Only smaller requests overtake
//! those in line. A connection that is let in has room reserved for one request.

use super::fair_line::FairLine;
use super::room::{Room, Trip};
use super::throng::Throng;
use super::trickle::Trickle;
use crate::budget::Budget;
use grevy_node::effort::VERY_LONG;
use grevy_node::{ClientId, Time};
use grevy_proto::Zxid;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// Bytes under way from which on busy connections wait: 2 MiB of data, or 4,000 short writes. Seven servers that
/// are all at this limit with long writes still leave each queue between servers shorter than it may be.
const LIMIT: usize = 32 << 20;
/// Fewer bytes of one connection are not counted and do not wait: 15 KB of data, 4 KB of multis, or 30 short writes.
const SMALL: usize = 256 << 10;
/// Bytes of [abandoned](Intake::abandon) writes from which on all writers wait: 16 MiB of data, or 32,000 short writes.
const MOST_ABANDONED: usize = 8 * LIMIT;
/// Requests with this many bytes or more have the same place in line, so that none waits for many rounds of others.
const LAST: usize = 4 * SMALL;
/// Least change of a connection's bytes that is counted, because all threads share the counter.
const STEP: usize = SMALL / 4;
/// Time of a sync for each further multiple of the limit. Others wait for a slow disk anyway, and small batches would
/// waste it.
const SLOW_SYNC: Duration = Duration::from_millis(12);
/// Bytes of data that fill the limit.
const DATA: usize = 2 << 20;

/// The requests under way, and those that wait.
#[derive(Debug, Default)]
pub struct Intake {
    bytes: AtomicUsize,
    /// Bytes by which the limit is below [`LIMIT`] at present.
    cut: AtomicUsize,
    room: Mutex<Room>,
    /// When a write was last answered, in µs on the server's clock.
    last_answer: AtomicU64,
    /// Connections that wait, each with the bytes of its next request and the time when it is due.
    line: Mutex<FairLine<(ClientId, usize, Time)>>,
    /// Length of the line.
    waiting: AtomicUsize,
    /// Bytes of connections that have ended, oldest first. Each with the last transaction that was
    /// decided by then, once that is known.
    ended: Mutex<VecDeque<(Option<Zxid>, usize)>>,
    /// Bytes of light connections that have ended since a write was last applied.
    abandoned: AtomicUsize,
    /// Time of the quicker one of the last two syncs, in [`SLOW_SYNC`].
    slowness: AtomicUsize,
    /// Whether all busy connections wait in line, because a follower lags behind.
    is_slowed: AtomicBool,
    /// The rate of the line meanwhile. Locked after the line.
    trickle: Mutex<Trickle>,
    /// The writes of connections that have too few bytes under way to count here.
    pub(crate) throng: Throng,
}

impl Intake {
    /// Notes how long a sync of the log took. A single slow one changes nothing.
    pub fn synced(&self, took: Duration) {
        let sync = self.room.lock().note_sync(took);
        let slowest = Budget::default().under_way() / DATA;
        let slowness = (sync.div_duration_f32(SLOW_SYNC) as usize).min(slowest);
        // Only the log's thread writes these, and spares the others' caches.
        if slowness != self.slowness.load(Ordering::Relaxed) {
            self.slowness.store(slowness, Ordering::Relaxed);
            self.throng.allow(slowness);
        }
    }

    /// Notes that the log's disk has been busy with data for this time.
    pub(crate) fn disk_worked(&self, time: Duration) {
        self.room.lock().note_disk_work(time);
    }

    /// The effort of long writes under way from which on no further one begins. On a slow disk, their work may take
    /// about as long as a sync.
    pub(crate) fn room_for_long_writes(&self) -> usize {
        VERY_LONG * (self.slowness.load(Ordering::Relaxed) / 2).max(1)
    }

    /// Further bytes that connections need under way to make use of a slow disk's syncs.
    #[inline]
    pub(super) fn extra_window(&self) -> usize {
        DATA * self.slowness.load(Ordering::Relaxed)
    }

    /// Adapts the limit to the time that a write has taken. `used` returns the server's processor time so far.
    pub(crate) fn answered(&self, trip: Trip, used: impl FnOnce() -> Duration) {
        self.last_answer.store(trip.answered.0, Ordering::Relaxed);
        let mut room = self.room.lock();
        room.note(trip, used);
        self.publish(&room);
    }

    /// The time at which a write of any client was last answered.
    pub(super) fn last_answer(&self) -> Time {
        Time(self.last_answer.load(Ordering::Relaxed))
    }

    fn publish(&self, room: &Room) {
        let cut = (LIMIT as f32 * (1.0 - room.share())) as usize;
        // Spares the caches of the other threads.
        if cut != self.cut.load(Ordering::Relaxed) {
            self.cut.store(cut, Ordering::SeqCst);
            self.throng.shrink_to(room.share());
        }
    }

    /// Notes the [time](grevy_node::Node::link_delay) for which writes wait behind other packets between servers.
    pub(crate) fn set_link_delay(&self, delay: Duration) {
        self.room.lock().link_delay = delay;
    }

    /// Notes that a long write has come, for which others will wait.
    pub(crate) fn long_write(&self, now: Time) {
        self.room.lock().note_long(now);
    }

    /// Notes that a long read has kept writes from being applied.
    pub(crate) fn long_read(&self, now: Time, took: Duration) {
        self.room.lock().note_long_read(now, took);
    }

    /// Bytes under way from which on busy connections wait at present.
    fn limit(&self) -> usize {
        LIMIT - self.cut.load(Ordering::SeqCst)
    }

    /// Notes whether the ensemble waits for a follower at this time.
    pub fn pace(&self, now: Time, is_slowed: bool) {
        if is_slowed || self.is_slowed() {
            self.is_slowed.store(is_slowed, Ordering::SeqCst);
            self.trickle.lock().set(is_slowed.then_some(now));
        }
    }

    /// Notes how many servers share the rate at which writers go on while the ensemble waits for a follower.
    pub(crate) fn share_pace(&self, servers: usize) {
        self.trickle.lock().share(servers);
    }

    /// Whether the ensemble waits for a follower.
    pub fn is_slowed(&self) -> bool {
        self.is_slowed.load(Ordering::SeqCst)
    }

    /// Whether no further busy connection may go on without joining the line.
    fn is_full(&self) -> bool {
        self.bytes() >= self.limit() || self.is_slowed() || self.is_clogged()
    }

    /// Notes the writes under way of a light connection that ends. While the disk hangs, clients would otherwise
    /// fill the memory by giving up, coming back and writing again.
    pub(super) fn abandon(&self, bytes: usize) {
        if bytes > 0 {
            self.abandoned.fetch_add(bytes, Ordering::SeqCst);
        }
    }

    /// Whether so many writes are abandoned that light connections have to wait, too.
    #[inline]
    pub(super) fn is_clogged(&self) -> bool {
        self.abandoned.load(Ordering::SeqCst) >= MOST_ABANDONED
    }

    /// Notes that a write has been applied, or that none is under way.
    pub(crate) fn has_moved(&self) {
        // Spares the caches of the other threads.
        if self.abandoned.load(Ordering::SeqCst) > 0 {
            self.abandoned.store(0, Ordering::SeqCst);
        }
    }

    /// Returns the bytes to count for writes with this weight: fewer on a slow disk, but at least their own `bytes`.
    /// No further writes pass uncounted on such a disk.
    #[inline]
    pub fn weigh(&self, weight: usize, bytes: usize) -> usize {
        match self.slowness.load(Ordering::Relaxed) {
            0 => weight,
            slowness => bytes.max(weight / slowness).max(weight.min(SMALL + 1)),
        }
    }

    /// Bytes of requests under way, without those of connections that have few. Includes reserved room.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::SeqCst)
    }

    /// Whether no busy connection has writes under way or waits.
    pub(super) fn is_unused(&self) -> bool {
        self.bytes() == 0 && self.waiting() == 0 && self.throng.waiting() == 0
    }

    /// Number of connections that wait in line.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::SeqCst)
    }

    /// Updates the bytes that a connection has under way. `counted`: the number that was counted last.
    pub fn count(&self, counted: &mut usize, bytes: usize) {
        self.update(counted, if Self::is_light(bytes) { 0 } else { bytes });
    }

    /// Like [`Intake::count`], for a connection that has come out of the line. Its few bytes count, too: many such
    /// connections together would exceed the limit by far.
    pub(super) fn count_busy(&self, counted: &mut usize, bytes: usize) {
        self.update(counted, if bytes < STEP { 0 } else { bytes });
    }

    fn update(&self, counted: &mut usize, bytes: usize) {
        if bytes.abs_diff(*counted) >= STEP {
            let difference = bytes.wrapping_sub(*counted);
            self.bytes.fetch_add(difference, Ordering::SeqCst);
            *counted = bytes;
        }
    }

    /// Notes the end of a connection. Its writes are still on their way to other servers, so its bytes
    /// count until these writes are applied.
    pub fn end(&self, counted: &mut usize) {
        let bytes = std::mem::take(counted);
        if bytes > 0 {
            self.ended.lock().push_back((None, bytes));
        }
    }

    /// Forgets the bytes of ended connections whose writes are applied. `is_idle`: no write at all is
    /// under way, so the whole limit holds again. Only the leader knows what is decided, so other servers forget too early.
    pub fn applied(&self, decided: Zxid, applied: Zxid, is_idle: bool) {
        let mut ended = self.ended.lock();
        while let Some((last, bytes)) = ended.front_mut() {
            if *last.get_or_insert(decided) > applied && !is_idle {
                break;
            }
            self.give_back(*bytes);
            ended.pop_front();
        }
        for (last, _) in ended
            .iter_mut()
            .rev()
            .take_while(|(last, _)| last.is_none())
        {
            *last = Some(decided);
        }
        drop(ended);
        if is_idle && self.limit() < LIMIT && self.is_unused() {
            let mut room = self.room.lock();
            room.refill();
            self.publish(&room);
        }
    }

    /// Whether a connection with so many bytes under way belongs to the [throng](Throng).
    #[inline]
    pub(super) fn is_light(bytes: usize) -> bool {
        bytes <= SMALL
    }

    /// Whether a connection would have to wait that is about to have so many bytes under way.
    pub fn is_full_for(&self, bytes: usize) -> bool {
        !Self::is_light(bytes) && self.is_crowded() || self.is_clogged()
    }

    /// Whether busy connections have to wait.
    pub(super) fn is_crowded(&self) -> bool {
        self.waiting() > 0 || self.is_full()
    }

    /// Reserves room for a request of so many bytes.
    pub fn reserve(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::SeqCst);
    }

    /// Gives reserved room back.
    pub fn give_back(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::SeqCst);
    }

    /// Like [`Intake::wait_until`], for a connection that is due a second after the last call of [`Intake::pace`].
    /// The server does not call this function; it stays for programs written against earlier versions.
    pub fn wait(&self, id: ClientId, bytes: usize) -> bool {
        let due = self.trickle.lock().now() + Duration::from_secs(1);
        self.wait_until(id, bytes, due)
    }

    /// Puts a connection in line, whose next request has so many bytes. A follower that lags holds it back until it is
    /// `due` at most. Returns `false` if nobody else waits and there is room by now.
    pub fn wait_until(&self, id: ClientId, bytes: usize, due: Time) -> bool {
        let mut line = self.line.lock();
        self.waiting.store(line.len() + 1, Ordering::SeqCst);
        // If requests are answered from now on, their thread sees the line.
        let waits = !line.is_empty() || self.is_full();
        if waits {
            self.trickle.lock().join(due);
            // A connection that is let in goes on with as many requests as need not wait.
            line.push((id, bytes, due), bytes.min(LAST) + SMALL);
        } else {
            self.waiting.store(0, Ordering::SeqCst);
        }
        waits
    }

    /// Takes the connections out of the line for which there is room. Reserves the returned bytes for
    /// each.
    pub fn let_in(&self) -> Vec<(ClientId, usize)> {
        let mut next = Vec::new();
        if self.waiting() == 0 || self.bytes() >= self.limit() || self.is_clogged() {
            return next;
        }
        let mut line = self.line.lock();
        let mut trickle = self.trickle.lock();
        // Each connection goes on with a whole turn.
        while self.bytes() + next.len() * SMALL < self.limit()
            && trickle.has_room()
            && let Some((id, bytes, due)) = line.pop()
        {
            trickle.pass(due, bytes + SMALL);
            self.reserve(bytes);
            next.push((id, bytes));
        }
        self.waiting.store(line.len(), Ordering::SeqCst);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_requests_wait_until_there_is_room_and_short_ones_never() {
        let intake = Intake::default();
        let (mut first, mut second) = (0, 0);
        intake.count(&mut first, LIMIT - 1);
        assert!(!intake.is_full_for(LIMIT));
        // A longer request than the limit may still be made, alone or as the last one.
        intake.count(&mut second, LIMIT);
        assert!(intake.is_full_for(SMALL + 1) && !intake.is_full_for(SMALL));
        let half = LIMIT / 2;
        for id in 1..=3 {
            assert!(intake.wait(ClientId(id), half));
        }
        assert_eq!(intake.let_in(), []);
        intake.count(&mut second, 0);
        assert_eq!(intake.let_in(), [(ClientId(1), half)]);
        intake.count(&mut first, SMALL);
        assert_eq!(intake.let_in(), [(ClientId(2), half)]);
        intake.give_back(2 * half);
        assert_eq!(intake.let_in(), [(ClientId(3), half)]);
        intake.give_back(half);
        assert_eq!((intake.bytes(), intake.let_in()), (0, vec![]));
        assert!(!intake.wait(ClientId(4), LIMIT), "there is room by now");
    }

    /// Returns an intake whose writes have just waited behind a long queue, with a quarter of the limit.
    fn shrunk() -> Intake {
        let intake = Intake::default();
        for round in 0..2 {
            let trip = Trip {
                accepted: Time(round * 50_000),
                answered: Time((round + 1) * 50_000),
                epoch: grevy_proto::Epoch(1),
                is_alone: false,
            };
            intake.answered(trip, || trip.answered - Time(0));
        }
        intake
    }

    #[test]
    fn slow_writes_lower_the_limit_for_busy_connections_only() {
        let intake = shrunk();
        intake.reserve(LIMIT / 4 - 1);
        assert!(!intake.is_full_for(SMALL + 1));
        intake.reserve(1);
        assert!(intake.is_full_for(SMALL + 1) && !intake.is_full_for(SMALL));
    }

    #[test]
    fn the_whole_limit_returns_when_no_write_is_under_way_or_has_room() {
        let intake = shrunk();
        let limit_after = |is_idle| {
            intake.applied(Zxid(1), Zxid(1), is_idle);
            intake.limit()
        };
        assert_eq!(limit_after(false), LIMIT / 4);
        intake.reserve(1);
        assert_eq!(limit_after(true), LIMIT / 4);
        intake.give_back(1);
        assert_eq!(limit_after(true), LIMIT);
    }

    #[test]
    fn the_room_of_the_throng_shrinks_and_returns_with_the_limit() {
        let intake = shrunk();
        (0..50).for_each(|_| intake.throng.count(&mut 0, 30));
        assert!(intake.throng.is_full_for(30));
        intake.applied(Zxid(1), Zxid(1), true);
        assert!(!intake.throng.is_full_for(30));
    }

    #[test]
    fn no_more_connections_are_let_in_than_have_room_for_their_turns() {
        let intake = shrunk();
        intake.reserve(LIMIT);
        assert!((0..100).all(|id| intake.wait(ClientId(id), 1)));
        intake.give_back(LIMIT);
        let mut counts = vec![0; intake.let_in().len()];
        assert_eq!(counts.len(), LIMIT / 4 / SMALL);
        for counted in &mut counts {
            intake.give_back(1);
            intake.count_busy(counted, SMALL);
        }
        assert_eq!(intake.let_in(), []);
        for counted in &mut counts {
            intake.count_busy(counted, STEP / 2);
            intake.count(counted, 0);
        }
        assert_eq!(intake.bytes(), 0);
    }

    #[test]
    fn writes_count_less_while_syncs_are_slow_but_never_less_than_their_bytes() {
        let intake = Intake::default();
        let counted = [1, 900, 50, 50, 900, 900, 1].map(|ms| {
            intake.synced(Duration::from_millis(ms));
            [1, 5].map(|bytes| intake.weigh(32 * SMALL, bytes * SMALL) / SMALL)
        });
        let (fast, slow) = ([32, 32], [8, 8]);
        assert_eq!(counted, [fast, fast, slow, slow, slow, [2, 5], fast]);
    }

    #[test]
    fn a_slow_disk_lets_no_larger_writes_pass_a_full_line() {
        let intake = Intake::default();
        intake.reserve(LIMIT);
        for _ in 0..2 {
            intake.synced(Duration::from_secs(1));
        }
        let waits = |bytes| intake.is_full_for(intake.weigh(16 * bytes, bytes));
        assert_eq!([10_000, 20_000].map(waits), [false, true]);
    }

    #[test]
    fn the_line_moves_slowly_while_a_follower_lags_and_short_writes_pass_it() {
        let intake = Intake::default();
        intake.pace(Time(0), true);
        assert!(intake.is_full_for(SMALL + 1) && !intake.is_full_for(SMALL));
        assert!((1..=5).all(|id| intake.wait(ClientId(id), LAST)));
        let steps = [(0, true), (5, true), (15, true), (16, false)];
        let passed = steps.map(|(millis, is_slowed)| {
            intake.pace(Time(millis * 1000), is_slowed);
            intake.let_in().len()
        });
        assert_eq!(passed, [1, 0, 1, 3]);
    }

    #[test]
    fn a_slow_line_holds_nobody_back_for_more_than_a_second() {
        let intake = Intake::default();
        let passing = |millis: u64| {
            intake.pace(Time(millis * 1000), true);
            intake.let_in().len()
        };
        let join = |mut ids: std::ops::Range<u32>| {
            assert!(ids.all(|id| intake.wait(ClientId(id), LAST)));
        };
        assert_eq!(passing(5000), 0);
        join(0..20);
        assert_eq!(passing(5500), 1);
        join(20..25);
        let passed = [5999, 6000, 6010, 6500].map(passing);
        assert_eq!(passed, [1, 18, 1, 4]);
    }

    #[test]
    fn a_connection_is_due_in_time_although_the_pace_is_switched_off_and_on() {
        let intake = Intake::default();
        intake.pace(Time(0), true);
        assert!((0..20).all(|id| intake.wait_until(ClientId(id), LAST, Time(300_000))));
        let passed = [100, 200, 300].map(|millis| {
            intake.pace(Time(millis * 1000 - 1), false);
            intake.pace(Time(millis * 1000), true);
            intake.let_in().len()
        });
        assert_eq!(passed, [1, 1, 18]);
    }

    #[test]
    fn large_writes_keep_their_order_whatever_they_weigh() {
        let intake = Intake::default();
        intake.reserve(LIMIT);
        let writes = [(ClientId(1), 16 << 20), (ClientId(2), 1 << 20)];
        assert!(writes.iter().all(|&(id, bytes)| intake.wait(id, bytes)));
        intake.give_back(LIMIT);
        assert_eq!(intake.let_in(), writes);
    }

    #[test]
    fn a_smaller_write_is_let_in_before_larger_ones() {
        let intake = Intake::default();
        intake.reserve(LIMIT);
        for (id, bytes) in [(1, LIMIT), (2, LIMIT), (3, 2 * SMALL)] {
            assert!(intake.wait(ClientId(id), bytes));
        }
        intake.give_back(LIMIT);
        let expected = [(ClientId(3), 2 * SMALL), (ClientId(1), LIMIT)];
        assert_eq!(intake.let_in(), expected);
    }

    #[test]
    fn writes_of_clients_that_give_up_count_until_they_are_applied() {
        let intake = Intake::default();
        for mut bytes in [LIMIT, LIMIT / 2] {
            intake.reserve(bytes);
            intake.end(&mut bytes);
            assert_eq!(bytes, 0);
        }
        intake.applied(Zxid(5), Zxid(4), false);
        assert_eq!(intake.bytes(), LIMIT + LIMIT / 2);
        let mut late = LIMIT;
        intake.reserve(late);
        intake.end(&mut late);
        intake.applied(Zxid(7), Zxid(5), false);
        assert_eq!(intake.bytes(), LIMIT);
        // A new leader may never apply what was decided.
        intake.applied(Zxid(7), Zxid(5), true);
        assert_eq!(intake.bytes(), 0);
    }

    #[test]
    fn no_equal_write_overtakes_those_who_wait_or_have_just_been_let_in() {
        let intake = Intake::default();
        let mut bulk = 0;
        intake.count(&mut bulk, LIMIT);
        assert!(intake.wait(ClientId(1), LIMIT));
        intake.count(&mut bulk, 0);
        // The client that was answered is the first to ask again.
        assert!(intake.is_full_for(LIMIT) && intake.wait(ClientId(2), LIMIT));
        assert_eq!(intake.let_in(), [(ClientId(1), LIMIT)]);
        assert!(intake.is_full_for(LIMIT) && intake.wait(ClientId(3), LIMIT));
        assert_eq!(intake.let_in(), []);
        intake.give_back(LIMIT);
        assert_eq!(intake.let_in(), [(ClientId(2), LIMIT)]);
    }

    #[test]
    fn slow_syncs_make_room_for_up_to_eight_very_long_writes() {
        let intake = Intake::default();
        let rooms = [1, 40, 100, 9000].map(|ms| {
            (0..2).for_each(|_| intake.synced(Duration::from_millis(ms)));
            intake.room_for_long_writes() / VERY_LONG
        });
        assert_eq!(rooms, [1, 1, 4, 8]);
    }
}
