//! Requests that take long. A thread of its own handles them, one after another. So clients that send
//! nothing else share this thread, whatever their number. With many processors, up to three further threads help
//! with the reads. Smaller requests go ahead of larger ones.
//!
//! All writes are applied in one order, so a short one behind long ones has to wait. A very long write
//! is therefore decided only when the one before it is applied, and also all that came meanwhile. In an
//! ensemble, the servers also take turns with such writes. A server that runs alone treats all slow writes like that, while others write, too.
//! A long read keeps writes from being applied. No other one then begins for a moment, until these writes are through.

use super::Driver;
use super::drafts::Job;
use crate::clients::fair_line::FairLine;
use grevy_node::Node;
use grevy_proto::Zxid;
use parking_lot::{Condvar, Mutex};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// How often to look whether earlier writes are applied.
const BEAT: Duration = Duration::from_millis(1);
/// After this time for each turn of a round, the next long write is decided in any case, because there may be no leader.
const PATIENCE: Duration = Duration::from_millis(500);
/// The patience while this server's last long write is under way. Further ones would pile up before a narrow link or a slow leader.
const OWN_PATIENCE: Duration = Duration::from_secs(10);
/// Shortest and longest gap behind a long write while a follower lags. Leaves some [`PATIENCE`] to ask for a turn.
const GAPS: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];
/// That gap for each unit of the write's size: the longest for a multi of 1 MB.
const GAP: Duration = Duration::from_nanos(13);
/// Writes that have waited so long no longer wait for a follower, because their clients may give up.
const OVERDUE: Duration = Duration::from_secs(3);
/// Requests that take less time keep no write waiting for long.
const NOTICED: Duration = Duration::from_millis(2);
/// Time for which long writes make room for others, after the last of these.
const LATELY: Duration = Duration::from_secs(1);
/// The next long write makes room for at most this many times as long as the last one took. Others gain little
/// from a longer wait for a slow disk.
const STRICT: u32 = 8;
/// Longest wait of reads for the writes that came during the last one.
const MOST_REST: Duration = Duration::from_millis(100);
/// Longest rest while long writes wait for the thread. These may hold the turn of the whole ensemble.
const SHORT_REST: Duration = Duration::from_millis(20);

/// A request that takes long, with everything that is needed to handle it.
pub type Work = Box<dyn FnOnce() + Send>;

/// The requests that wait for their thread.
#[derive(Default)]
pub struct LongRequests(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Number of reads that are being handled.
    reading: AtomicUsize,
    /// Whether the node has got anything since the present write began.
    has_submitted: AtomicBool,
}

#[derive(Default)]
struct Queue {
    reads: FairLine<Work>,
    /// Each with the time when it came, and its size.
    writes: FairLine<(Instant, usize, Work)>,
    /// The draft for a learner's request. It goes first, because that request has its turn already.
    held: Option<Job>,
    /// Whether a write came last, so that a read comes next.
    has_written: bool,
    /// Number of threads that rest after a read.
    resting: usize,
    is_over: bool,
}

impl Queue {
    fn is_empty(&self) -> bool {
        self.reads.is_empty() && self.writes.is_empty() && self.held.is_none()
    }

    /// Whether a read may begin. During any rest, that read would keep the writes waiting instead.
    fn may_read(&self) -> bool {
        !self.reads.is_empty() && self.resting == 0
    }

    /// Takes the next request: reads and writes in turns, as long as writes are allowed. Also returns
    /// the size of a write.
    fn take(&mut self, may_write: bool) -> Option<(Work, Option<usize>)> {
        let is_write =
            may_write && !self.writes.is_empty() && (!self.may_read() || !self.has_written);
        let next = match is_write {
            true => self.writes.pop().map(|(_, size, work)| (work, Some(size))),
            false if self.may_read() => self.reads.pop().map(|work| (work, None)),
            false => None,
        };
        next.inspect(|_| self.has_written = is_write)
    }
}

impl LongRequests {
    /// Starts the threads, which end with the driver.
    ///
    /// # Errors
    /// If the system refuses a thread.
    pub fn start(&self, driver: Weak<Driver>) -> io::Result<()> {
        for _ in 1..crate::threads::long_readers() {
            let (shared, driver) = (self.0.clone(), driver.clone());
            let thread = thread::Builder::new().name("long-reads".to_owned());
            thread.spawn(move || help(&shared, &driver))?;
        }
        let shared = self.0.clone();
        let thread = thread::Builder::new().name("long-requests".to_owned());
        thread.spawn(move || run(&shared, &driver)).map(drop)
    }

    /// Whether a read is being handled. A read waits up to [`NOTICED`] for a call of the node that began before.
    pub fn is_reading(&self) -> bool {
        self.0.reading.load(Ordering::SeqCst) > 0
    }

    /// Adds a request. `size`: its work, in the same unit for all.
    pub fn push(&self, work: Work, is_write: bool, size: usize) {
        let mut queue = self.0.queue.lock();
        match is_write {
            true => queue.writes.push((Instant::now(), size, work), size),
            false => queue.reads.push(work, size),
        }
        drop(queue);
        self.0.changed.notify_all();
    }

    /// Notes that a long request has reached the node, and has not been dropped with its client.
    pub(super) fn note_submission(&self) {
        self.0.has_submitted.store(true, Ordering::Relaxed);
    }

    /// Adds the draft for a learner's request. The node holds one request at most, so an earlier draft is of no use.
    pub(super) fn push_held(&self, held: Job) {
        self.0.queue.lock().held = Some(held);
        self.0.changed.notify_all();
    }
}

impl Drop for LongRequests {
    fn drop(&mut self) {
        self.0.queue.lock().is_over = true;
        self.0.changed.notify_all();
    }
}

/// Handles reads only.
fn help(shared: &Shared, driver: &Weak<Driver>) {
    loop {
        let mut queue = shared.queue.lock();
        while !queue.may_read() && !queue.is_over {
            shared.changed.wait(&mut queue);
        }
        if queue.is_over {
            return;
        }
        let work = queue.reads.pop();
        drop(queue);
        if let Some((work, driver)) = work.zip(driver.upgrade()) {
            read(work, &driver, MOST_REST);
        }
    }
}

/// Handles a read, and then rests until writes have caught up, or the time is up.
pub(super) fn read(work: impl FnOnce(), driver: &Driver, most_rest: Duration) {
    let Shared {
        queue,
        changed,
        reading,
        ..
    } = &*driver.long_requests.0;
    reading.fetch_add(1, Ordering::SeqCst);
    // A worker that has the node already may be about to apply something.
    drop(driver.node.try_lock_for(NOTICED));
    let began = Instant::now();
    work();
    let took = began.elapsed();
    reading.fetch_sub(1, Ordering::SeqCst);
    driver.clients.intake.long_read(driver.clock.time(), took);
    let rest = rest_after(took, most_rest);
    if !rest.is_zero() {
        queue.lock().resting += 1;
        await_writes(driver, Instant::now() + rest);
        queue.lock().resting -= 1;
        changed.notify_all();
    }
}

/// Waits until all writes are applied, or the time is up.
fn await_writes(driver: &Driver, until: Instant) {
    let mut last = None;
    let mut have_caught_up = || {
        let node = driver.node.try_lock_until(until);
        let node = node.filter(|_| driver.waiting.is_empty());
        // Further writes may wait in sockets. Two looks in a row must find nothing to do.
        node.is_some_and(|node| last.replace(node.applied()) >= Some(node.decided()))
    };
    while Instant::now() < until && !have_caught_up() {
        thread::sleep(BEAT / 4);
    }
}

/// The longest wait after a read. Reads get about half of the time or more, however slow writes are.
fn rest_after(took: Duration, most: Duration) -> Duration {
    match took < NOTICED {
        true => Duration::ZERO,
        false => took.min(most),
    }
}

/// The least time between a write of this size and the next one, while a follower lags.
fn gap_behind(size: usize) -> Duration {
    (GAP * u32::try_from(size).unwrap_or(u32::MAX)).clamp(GAPS[0], GAPS[1])
}

fn run(shared: &Shared, driver: &Weak<Driver>) {
    let mut turn = Turn::default();
    let mut others = Others::default();
    loop {
        let mut queue = shared.queue.lock();
        while queue.is_empty() && !queue.is_over {
            shared.changed.wait(&mut queue);
        }
        let since = queue.writes.iter().map(|(since, ..)| *since).min();
        let (held, is_over) = (queue.held.take(), queue.is_over);
        drop(queue);
        let Some(running) = driver.upgrade().filter(|_| !is_over) else {
            return;
        };
        if let Some(held) = held {
            running.draft_held(held);
            continue;
        }
        let may_write = since.is_some_and(|since| turn.has_come(&running, since));
        drop(running);
        let mut queue = shared.queue.lock();
        let Some((work, write_size)) = queue.take(may_write) else {
            shared.changed.wait_for(&mut queue, BEAT);
            continue;
        };
        let most_rest = match queue.writes.is_empty() {
            true => MOST_REST,
            false => SHORT_REST,
        };
        drop(queue);
        if let Some(size) = write_size {
            let began = Instant::now();
            if passes_turn_on(shared, work) {
                continue;
            }
            let took = began.elapsed();
            let Some(driver) = driver.upgrade() else {
                return;
            };
            let now = driver.clock.now();
            let decided = driver.with_node(|node, _| {
                node.end_turn(now, &driver.tree.glance());
                node.decided()
            });
            let is_strict =
                others.write_too(decided, began) && took >= NOTICED && driver.is_alone();
            turn = Turn {
                after: Some(began),
                gap: gap_behind(size),
                round: turn.round,
                last: decided,
                is_behind_own: true,
                strict_until: is_strict.then(|| Instant::now() + took * STRICT),
                ..Turn::default()
            };
        } else if let Some(driver) = driver.upgrade() {
            read(work, &driver, most_rest);
        }
    }
}

/// Handles a write. Returns whether the next one gets its turn, because the client has left. Clients that give up and try again
/// would otherwise fill the line faster than turns come.
fn passes_turn_on(shared: &Shared, write: Work) -> bool {
    shared.has_submitted.store(false, Ordering::Relaxed);
    write();
    !shared.has_submitted.load(Ordering::Relaxed) && !shared.queue.lock().writes.is_empty()
}

/// Notices writes between the long ones. Without any, nobody gains if long writes wait for each other.
#[derive(Default)]
struct Others {
    /// The last write that was decided after the last long one.
    decided: Option<Zxid>,
    seen: Option<Instant>,
}

impl Others {
    /// Takes the last decided write after each long one. Returns whether there were others lately.
    fn write_too(&mut self, decided: Zxid, now: Instant) -> bool {
        let before = self.decided.replace(decided);
        if before.is_some_and(|before| decided.0 - before.0 > 1) {
            self.seen = Some(now);
        }
        self.seen.is_some_and(|seen| now - seen < LATELY)
    }
}

/// The turn of the next long write.
#[derive(Default)]
struct Turn {
    /// Whether the write has waited for others that are long.
    has_waited: bool,
    /// Until then, the write waits for all earlier ones in any case. Short writes could otherwise wait for two slow ones.
    strict_until: Option<Instant>,
    /// The last write that was decided when these were applied.
    behind: Option<Zxid>,
    /// The start of the long write before it.
    after: Option<Instant>,
    /// The least time from then on while a follower lags.
    gap: Duration,
    /// The number of turns that may pass until this one is over.
    round: usize,
    /// The newest transaction after the last long write. At a leader, the write is this one or an earlier one.
    last: Zxid,
    /// Whether this server's own long writes were still under way at the last look.
    is_behind_own: bool,
}

impl Turn {
    /// The time at which the next write goes on without its turn. Such writes must stay rare in the whole ensemble, or
    /// they pile up before the short ones. Each write of a long line therefore waits anew, and for all turns of a round.
    fn deadline(&self, since: Instant) -> Instant {
        let began = self.after.map_or(since, |after| after.max(since));
        match self.is_behind_own {
            true => began + OWN_PATIENCE,
            false => began + PATIENCE * self.round.max(1) as u32,
        }
    }

    /// Whether the write that came at `since` waits for a follower that lags.
    fn spares_follower(&self, since: Instant, now: Instant) -> bool {
        self.after.is_some_and(|after| now < after + self.gap) && now < since + OVERDUE
    }

    /// Whether all writes are applied that should come before the one that came at `since`.
    fn has_come(&mut self, driver: &Driver, since: Instant) -> bool {
        if Instant::now() > self.deadline(since) {
            return true;
        }
        if driver.clients.intake.is_slowed() && self.spares_follower(since, Instant::now()) {
            return false;
        }
        let Some(node) = driver.node.try_lock_for(BEAT) else {
            return false;
        };
        driver.with_locked(node, |node, _| self.is_next(driver, node))
    }

    fn is_next(&mut self, driver: &Driver, node: &mut Node) -> bool {
        let tree = driver.tree.glance();
        let has_turn = node.take_turn(driver.clock.now(), &tree);
        self.round = node.turns_in_round();
        let room = driver.clients.intake.room_for_long_writes();
        self.is_behind_own = self.is_behind_own && node.awaits_own_long_writes(self.last);
        // Counting looks at all requests under way.
        let under_way = has_turn.then(|| node.long_writes_ahead(&tree));
        let Some(under_way) = under_way.filter(|effort| *effort < room) else {
            self.has_waited = true;
            return false;
        };
        // Messages that came while the node was busy go first.
        if !driver.waiting.is_empty() {
            return false;
        }
        let is_strict = self.strict_until.is_some_and(|end| Instant::now() < end);
        if under_way > 0 {
            return !is_strict;
        }
        if !self.has_waited && !is_strict {
            return true;
        }
        let behind = *self.behind.get_or_insert_with(|| node.decided());
        node.applied() >= behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_between_long_ones_are_remembered_for_a_second() {
        let (mut others, start) = (Others::default(), Instant::now());
        let steps = [(7, 0), (8, 10), (10, 20), (11, 1000), (12, 1020)];
        let at = |ms| start + Duration::from_millis(ms);
        let found = steps.map(|(zxid, ms)| others.write_too(Zxid(zxid), at(ms)));
        assert_eq!(found, [false, false, true, true, false]);
    }

    #[test]
    fn writes_that_have_waited_long_in_line_still_wait_for_their_turns() {
        let since = Instant::now();
        let at = |ms| since + Duration::from_millis(ms);
        assert_eq!(Turn::default().deadline(since), at(500));
        let turn = Turn {
            after: Some(at(3000)),
            ..Turn::default()
        };
        assert_eq!(turn.deadline(since), at(3500));
        assert_eq!(turn.deadline(at(3010)), at(3510));
        assert_eq!(Turn { round: 7, ..turn }.deadline(since), at(6500));
    }

    #[test]
    fn a_write_waits_far_longer_behind_its_own_server_s_last_one() {
        let turn = Turn {
            is_behind_own: true,
            ..Turn::default()
        };
        let since = Instant::now();
        assert_eq!(turn.deadline(since) - since, Duration::from_secs(10));
    }

    #[test]
    fn only_writes_begin_while_another_thread_rests() {
        let mut queue = Queue {
            resting: 1,
            has_written: true,
            ..Queue::default()
        };
        queue.reads.push(Box::new(|| ()), 1);
        queue.writes.push((Instant::now(), 7, Box::new(|| ())), 7);
        assert!(matches!(queue.take(true), Some((_, Some(7)))));
        assert!(queue.take(true).is_none());
        queue.resting = 0;
        assert!(matches!(queue.take(true), Some((_, None))));
    }

    #[test]
    fn reads_rest_no_longer_than_they_took_and_not_after_quick_ones() {
        let ms = Duration::from_millis;
        let rests = [1, 2, 8, 8000].map(|took| rest_after(ms(took), MOST_REST));
        assert_eq!(rests, [0, 2, 8, 100].map(ms));
        assert_eq!(rest_after(ms(8000), SHORT_REST), ms(20));
    }

    #[test]
    fn writes_in_a_long_line_wait_for_a_lagging_follower_until_they_are_overdue() {
        let since = Instant::now();
        let at = |ms| since + Duration::from_millis(ms);
        let waits = [(2000, 2399), (2000, 2400), (2900, 3000)].map(|(last, now)| {
            let turn = Turn {
                after: Some(at(last)),
                gap: gap_behind(32 << 20),
                ..Turn::default()
            };
            turn.spares_follower(since, at(now))
        });
        assert_eq!(waits, [true, false, false]);
        assert_eq!(gap_behind(2 << 20), Duration::from_millis(100));
    }
}
