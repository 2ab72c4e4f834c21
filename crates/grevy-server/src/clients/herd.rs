//! Lets a worker serve active connections while thousands of idle ones wake up together.
//!
//! One event can make all its watchers read, and a failed proxy makes all its clients connect again. Each asks for little,
//! but a request behind them all would wait for a quarter of a second. Beyond the first few, these connections therefore
//! wait in a line before their sockets are read. Joining that line takes no call of the system.
//!
//! Other clients that have been idle look the same, and join the line, too. Mostly they are new, or have been idle for
//! another time than the herd. Some turns therefore rotate among groups with similar idle times, whatever their sizes.

use grevy_node::ClientId;
use hashbrown::HashMap;
use std::collections::BTreeSet;
use std::task::Waker;
use std::time::{Duration, Instant};

/// Connections that go on in each of the worker's [rounds](super::busy).
const AT_ONCE: usize = 16;
/// Others' work for which one more connection goes on. That gives the line about every fourth turn beside short reads.
const PRICE: usize = 32;
/// After this wait the price is a half, after twice as long a third, and so on.
const URGENCY: Duration = Duration::from_millis(250);
/// One of so many turns goes to the shortest idle time, and another one to the next group.
const BY_IDLE_TIME: usize = 6;
/// A group's idle times span its shortest one divided by this number.
const ALIKE: u32 = 4;

/// A connection that wakes up.
#[derive(Debug, Clone, Copy)]
pub(super) struct Idle {
    /// The time for which it has been idle.
    pub time: Duration,
    /// Its longest wait in the line. A ping must not wait until its client gives up.
    pub patience: Duration,
}

/// The connections of one worker that have woken up together.
#[derive(Debug, Default)]
pub(super) struct Herd {
    waiting: HashMap<ClientId, Waiting>,
    /// The connections by the end of their patience.
    by_due: BTreeSet<(Instant, ClientId)>,
    by_idle_time: BTreeSet<(Duration, ClientId)>,
    /// Turns since the last one for the shortest idle time.
    turns: usize,
    /// The shortest idle time of the next group.
    next_idle_time: Duration,
    /// The price of the connections that went on in this round, less others' work since then.
    debt: usize,
    /// The wait of the first connection at the beginning of this round, in multiples of [`URGENCY`].
    urgency: usize,
}

#[derive(Debug)]
struct Waiting {
    since: Instant,
    idle: Idle,
    waker: Waker,
}

impl Herd {
    /// Lets a connection go on that has been `idle`, or gives it a place in the line and returns `false`.
    pub fn enter(&mut self, id: ClientId, idle: Idle, now: Instant, waker: &Waker) -> bool {
        if self.needs_round() {
            let (since, waker) = (now, waker.clone());
            self.waiting.insert(id, Waiting { since, idle, waker });
            self.by_due.insert((since + idle.patience, id));
            self.by_idle_time.insert((idle.time, id));
            return false;
        }
        self.debt += PRICE;
        true
    }

    /// Whether the connection is in the line.
    pub fn holds(&self, id: ClientId) -> bool {
        self.waiting.contains_key(&id)
    }

    /// Whether the next connection would have to wait.
    pub fn needs_round(&self) -> bool {
        !self.waiting.is_empty() || self.debt >= AT_ONCE * PRICE
    }

    /// Counts work for an active connection.
    pub fn was_passed(&mut self, work: usize) {
        self.debt = self.debt.saturating_sub(work);
        self.wake_some();
    }

    /// Wakes the connections of the next round, and all whose patience is over.
    pub fn begin_round(&mut self, now: Instant) {
        while let Some(&(due, id)) = self.by_due.first()
            && due <= now
            && let Some(waker) = self.take(id)
        {
            waker.wake();
        }
        let first = self.by_due.first().and_then(|(_, id)| self.waiting.get(id));
        let waited = first.map(|it| now - it.since);
        self.urgency = waited.unwrap_or_default().div_duration_f32(URGENCY) as usize;
        self.debt = 0;
        self.wake_some();
    }

    fn wake_some(&mut self) {
        while self.debt < AT_ONCE * PRICE
            && let Some(waker) = self.take_next()
        {
            self.debt += PRICE / (1 + self.urgency);
            waker.wake();
        }
    }

    fn take_next(&mut self) -> Option<Waker> {
        let id = match self.turns {
            0 => self.by_idle_time.first()?.1,
            1 => self.next_by_idle_time()?,
            _ => self.by_due.first()?.1,
        };
        self.turns = (self.turns + 1) % BY_IDLE_TIME;
        self.take(id)
    }

    fn next_by_idle_time(&mut self) -> Option<ClientId> {
        let mut longer = self
            .by_idle_time
            .range((self.next_idle_time, ClientId(0))..);
        let &(time, id) = longer.next().or(self.by_idle_time.first())?;
        self.next_idle_time = time.checked_add(time / ALIKE).unwrap_or_default();
        Some(id)
    }

    fn take(&mut self, id: ClientId) -> Option<Waker> {
        let next = self.waiting.remove(&id)?;
        self.by_due.remove(&(next.since + next.idle.patience, id));
        self.by_idle_time.remove(&(next.idle.time, id));
        Some(next.waker)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u32 = 1000;
    const IDLE: Idle = Idle {
        time: Duration::from_secs(10),
        patience: Duration::from_secs(1),
    };

    /// Returns a herd, and the time at which it has woken up.
    fn woken() -> (Herd, Instant) {
        let (mut herd, now) = (Herd::default(), Instant::now());
        for id in 0..SIZE {
            assert_eq!(herd.enter(ClientId(id), IDLE, now, Waker::noop()), id < 16);
        }
        (herd, now)
    }

    fn first_in_line(herd: &Herd) -> Option<u32> {
        (0..SIZE).find(|id| herd.holds(ClientId(*id)))
    }

    #[test]
    fn each_round_takes_a_few() {
        let (mut herd, since) = woken();
        for first in [32, 48, 64] {
            herd.begin_round(since);
            assert_eq!(first_in_line(&herd), Some(first));
        }
    }

    #[test]
    fn connections_with_other_idle_times_pass_the_herd_without_stopping_it() {
        for (time, turns) in [(IDLE.time / 2, 5), (IDLE.time * 2, 1), (Duration::MAX, 1)] {
            let (mut herd, since) = woken();
            let (later, now) = ((SIZE..2 * SIZE).map(ClientId), since + URGENCY / 2);
            for id in later.clone() {
                herd.enter(id, Idle { time, ..IDLE }, now, Waker::noop());
            }
            herd.begin_round(now);
            assert_eq!(later.filter(|id| !herd.holds(*id)).count(), turns);
            assert_eq!(first_in_line(&herd), Some(32 - turns as u32));
        }
    }

    #[test]
    fn a_long_wait_makes_the_rounds_larger() {
        let (mut herd, since) = woken();
        herd.begin_round(since + URGENCY * 3);
        assert_eq!(first_in_line(&herd), Some(16 + 4 * 16));
    }

    #[test]
    fn no_connection_waits_beyond_its_patience() {
        let (mut herd, since) = woken();
        let (mut hurried, patience) = ((SIZE..2 * SIZE).map(ClientId), IDLE.patience / 10);
        for id in hurried.clone() {
            herd.enter(id, Idle { patience, ..IDLE }, since, Waker::noop());
        }
        herd.begin_round(since + patience);
        assert!(!hurried.any(|id| herd.holds(id)));
        assert_eq!(first_in_line(&herd), Some(32));
        herd.begin_round(since + IDLE.patience);
        assert_eq!(first_in_line(&herd), None);
    }

    #[test]
    fn the_line_advances_with_the_work_for_others() {
        let (mut herd, _) = woken();
        (0..400).for_each(|_| herd.was_passed(PRICE / 4));
        assert_eq!(first_in_line(&herd), Some(16 + 100));
    }

    #[test]
    fn connections_that_wake_up_among_many_active_ones_do_not_wait() {
        let mut herd = Herd::default();
        for id in 0..SIZE {
            assert!(herd.enter(ClientId(id), IDLE, Instant::now(), Waker::noop()));
            herd.was_passed(PRICE);
        }
    }
}
