//! Lets a worker serve quiet connections ahead of busy ones.
//!
//! Each turn of a connection is short, but a hundred busy connections would keep a quiet one waiting for a hundred
//! turns. Connections whose last turn was much work therefore wait in a line. After a few of them, the worker looks
//! for new requests of all others.
//!
//! Many quiet connections may become busy at once, as when all clients come back and set their watches again. Once
//! a few have done so, the next quiet ones are on trial: each gets a very short turn, and joins the line if it has more.
//!
//! Work is estimated from bytes, because a clock would also count waits for locks and for the processor. Its unit is
//! about half a microsecond.

use super::active_herd::{ActiveHerd, CALM, Habit};
use super::fair_line::FairLine;
use super::herd::{Herd, Idle};
use crate::time_slice;
use grevy_node::ClientId;
use hashbrown::HashSet;
use std::cell::RefCell;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

/// Bytes of requests that are handled in a unit of work.
const HANDLED: usize = 64;
/// Bytes that are sent or received in a unit of work.
const TRANSFERRED: usize = 1024;
/// Further work for a request that goes to the node, which may have to be waited for.
const SUBMITTED: usize = 8;
/// Work of the system calls in each turn.
const CALLS: usize = 10;
/// A connection is busy from this much work in its last turn on.
const BUSY: usize = 64;
/// Work for busy connections after which the worker looks for new requests. No turn counts for more, so that no
/// connection waits for many turns of each other one.
const ROUND: usize = 1024;
/// Bytes of waiting events from which on a connection is busy. Hundreds of watchers get these at the same time.
const MANY_EVENTS: usize = 4 << 10;
/// Work for closing a socket and forgetting its connection.
const ENDING: usize = BUSY;
/// Work for one step of cleaning up after a connection.
const CLEANING: usize = 2 * BUSY;
/// Time after which each turn of cleaning up has one more step. Else new connections could leave more than gets done.
const URGENCY: Duration = Duration::from_millis(500);
/// Most bytes that a connection on trial receives at once.
pub const TRIAL: usize = BUSY * HANDLED;
/// Longest answer that a connection on trial gets, in bytes.
const TRIAL_ANSWER: usize = 16 << 10;
/// A busy connection is quiet again after it has had no request for so long. Any connection may then be part of a [`Herd`].
pub const REST: Duration = Duration::from_millis(100);

thread_local! {
    static BUSY_LINE: RefCell<BusyLine> = RefCell::default();
}

/// The busy connections of one worker.
#[derive(Debug, Default)]
struct BusyLine {
    /// The connections, each with the work of its last turn.
    line: FairLine<(ClientId, usize, Waker)>,
    /// The connections in this line and in those of the active herd.
    waiting: HashSet<ClientId>,
    herd: Herd,
    active_herd: ActiveHerd,
    /// Work for busy connections in this round.
    for_busy: usize,
    /// Work for quiet connections while busy ones waited in this round.
    for_quiet: usize,
    /// Work for connections that were taken for quiet and were busy in this round.
    unforeseen: usize,
    /// Wakes [`keep_serving`] while no new round is needed.
    idle: Option<Waker>,
}

impl BusyLine {
    /// Gives a connection its turn, or a place in the line.
    fn enter(&mut self, id: ClientId, work: usize, waker: &Waker) -> Standing {
        let (work, is_empty) = (work.min(ROUND), self.line.is_empty());
        if work < BUSY {
            self.for_quiet += if is_empty { 0 } else { work + CALLS };
            return match self.unforeseen < ROUND {
                true => Standing::Quiet,
                false => Standing::OnTrial,
            };
        }
        if is_empty && self.for_busy < ROUND {
            self.for_busy += work;
            return Standing::Busy;
        }
        self.line.push((id, work, waker.clone()), work);
        self.waiting.insert(id);
        self.ask_for_round();
        Standing::InLine
    }

    /// Like [`BusyLine::enter`], for a quiet member of the active herd.
    fn enter_with_herd(
        &mut self,
        id: ClientId,
        work: usize,
        pause: Duration,
        waker: &Waker,
    ) -> Standing {
        // Larger reads count like a write.
        let writes = work > SUBMITTED;
        if self
            .active_herd
            .enter(id, Habit { writes, pause }, Instant::now(), waker)
        {
            return self.enter(id, work, waker);
        }
        self.waiting.insert(id);
        self.ask_for_round();
        Standing::InHerd
    }

    /// Lets a connection go on that has been idle, or gives it a place in the herd's line.
    fn wake_up(&mut self, id: ClientId, idle: Idle, was_member: bool, waker: &Waker) -> Busyness {
        let now = Instant::now();
        let goes_on = self.herd.enter(id, idle, now, waker);
        if self.herd.needs_round() {
            self.ask_for_round();
        }
        Busyness {
            work: 0,
            standing: match goes_on {
                true => Standing::Quiet,
                false => Standing::InHerd,
            },
            // A herd's clients may be late with their next requests. Counting these again would make newcomers members.
            is_member: was_member && idle.time < CALM || self.active_herd.wake_up(now),
        }
    }

    /// Counts the work of a turn that was given to a quiet connection.
    fn was_busy(&mut self, work: usize) {
        self.unforeseen += work;
        if self.unforeseen >= ROUND {
            self.ask_for_round();
        }
    }

    /// Counts a turn of an active connection outside of the herds' lines. Returns whether the connection becomes a member.
    fn passed_herds(&mut self, work: usize) -> bool {
        self.herd.was_passed(work + CALLS);
        if self.active_herd.needs_count() {
            self.ask_for_round();
        }
        self.active_herd.was_passed(Instant::now)
    }

    fn ask_for_round(&mut self) {
        if let Some(idle) = self.idle.take() {
            idle.wake();
        }
    }

    fn poll_filled(&mut self, cx: &Context<'_>) -> Poll<()> {
        let has_herd = self.herd.needs_round() || self.active_herd.needs_round();
        if !self.line.is_empty()
            || self.unforeseen >= ROUND
            || has_herd
            || self.active_herd.needs_count()
        {
            return Poll::Ready(());
        }
        self.idle = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Wakes the connections of the next round. They get as much time as quiet ones had, so that a crowd of these
    /// does not starve them.
    fn begin_round(&mut self) {
        let most = std::mem::take(&mut self.for_quiet).max(ROUND);
        self.for_busy = 0;
        self.unforeseen = 0;
        let now = Instant::now();
        self.herd.begin_round(now);
        // Busy connections must not get more time than the whole herd.
        let least = if self.line.is_empty() {
            0
        } else {
            ROUND / CALLS
        };
        for (id, waker) in self.active_herd.begin_round(least, now) {
            self.waiting.remove(&id);
            waker.wake();
        }
        while self.for_busy < most
            && let Some((id, work, waker)) = self.line.pop()
        {
            self.for_busy += work;
            self.waiting.remove(&id);
            waker.wake();
        }
    }
}

/// Gives the busy connections of this thread their turns.
pub async fn keep_serving() {
    loop {
        std::future::poll_fn(|cx| BUSY_LINE.with_borrow_mut(|busy| busy.poll_filled(cx))).await;
        // An active herd's rounds are so short that offering the processor would slow the herd down by a tenth.
        if BUSY_LINE.with_borrow(|busy| !busy.line.is_empty() || !busy.active_herd.needs_round()) {
            time_slice::give_way();
        }
        BUSY_LINE.with_borrow_mut(|busy| busy.active_herd.begin_count());
        // The reactor looks for new requests before this task goes on.
        tokio::task::yield_now().await;
        BUSY_LINE.with_borrow_mut(BusyLine::begin_round);
    }
}

/// Cleans up after a closed connection, in that connection's turns. `step` returns whether more is left.
pub async fn clean_up(id: ClientId, mut step: impl FnMut() -> bool) {
    let since = Instant::now();
    loop {
        let mut busyness = Busyness::default();
        busyness.add(CLEANING);
        std::future::poll_fn(|cx| busyness.poll_turn(id, cx, Duration::default)).await;
        let further = since.elapsed().div_duration_f32(URGENCY) as usize;
        if !(0..=further).all(|_| step()) {
            return;
        }
    }
}

/// The reason why a connection has its present turn, or has none.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Standing {
    #[default]
    Quiet,
    /// Quiet so far, but so were others that have been busy just now.
    OnTrial,
    /// Has more than a trial allows, and ends its turn.
    Outgrown,
    Busy,
    InLine,
    /// Has woken up together with many others, and waits in one of their lines.
    InHerd,
}

/// Requests that were handled together.
#[derive(Debug, Default, Clone, Copy)]
pub struct Handled {
    /// Their bytes.
    pub bytes: usize,
    /// The number of those that go to the node.
    pub submitted: usize,
    /// Bytes of the answers that were made at once.
    pub answered: usize,
}

impl Handled {
    /// Whether a connection on trial may have this request handled.
    pub fn fits_trial(self) -> bool {
        self.bytes < TRIAL && self.answered <= TRIAL_ANSWER
    }

    fn work(self) -> usize {
        self.bytes.div_ceil(HANDLED) + self.submitted * SUBMITTED
    }

    /// Estimates the work for so many further bytes of the same connection.
    fn work_for(self, more: usize) -> usize {
        let work = self.work() + self.answered / TRANSFERRED;
        let alike = work.saturating_mul(more).checked_div(self.bytes);
        alike.unwrap_or(more / HANDLED)
    }
}

/// How busy one connection is.
#[derive(Debug, Default, Clone, Copy)]
pub struct Busyness {
    /// Work in the present or last turn.
    work: u16,
    standing: Standing,
    /// Whether the connection belongs to the [`ActiveHerd`].
    is_member: bool,
}

impl Busyness {
    /// Begins with a new connection. The next round gets time for one more end, so that ends keep up with arrivals.
    pub fn of_newcomer() -> Self {
        BUSY_LINE.with_borrow_mut(|busy| {
            busy.for_quiet += if busy.line.is_empty() { 0 } else { ENDING };
        });
        Self::default()
    }

    /// Waits for the connection's turn. Returns the state to pass to [`Busyness::end_turn`].
    /// `pause` tells the time since the connection's last request or answer.
    pub fn poll_turn(
        &mut self,
        id: ClientId,
        cx: &Context<'_>,
        pause: impl FnOnce() -> Duration,
    ) -> Poll<Self> {
        let work = usize::from(self.work);
        self.standing = BUSY_LINE.with_borrow_mut(|busy| match self.standing {
            Standing::InLine if busy.waiting.contains(&id) => Standing::InLine,
            Standing::InLine => Standing::Busy,
            Standing::InHerd if busy.herd.holds(id) || busy.waiting.contains(&id) => {
                Standing::InHerd
            }
            Standing::InHerd => busy.enter(id, work, cx.waker()),
            _ if self.is_member && (1..BUSY).contains(&work) => {
                busy.enter_with_herd(id, work, pause(), cx.waker())
            }
            _ => busy.enter(id, work, cx.waker()),
        });
        match self.standing {
            Standing::InLine | Standing::InHerd => Poll::Pending,
            _ => Poll::Ready(std::mem::replace(self, Self { work: 0, ..*self })),
        }
    }

    /// Ends a turn. One without any work tells nothing about the next.
    pub fn end_turn(&mut self, before: Self) {
        let work = usize::from(self.work);
        if work == 0 {
            *self = before;
            return;
        }
        BUSY_LINE.with_borrow_mut(|busy| {
            if work >= BUSY && self.standing == Standing::Quiet {
                busy.was_busy(work);
            }
            self.is_member &= !busy.active_herd.has_ended();
            let was_active = before.work > 0;
            let took_herds_turn = self.is_member && self.standing != Standing::Busy;
            if was_active && !took_herds_turn {
                self.is_member |= busy.passed_herds(work);
            }
        });
    }

    /// Prepares for [`Busyness::poll_turn`]. A connection that has been `idle` for at least [`REST`] begins anew, maybe in a [`Herd`].
    pub(super) fn wake_up(
        &mut self,
        id: ClientId,
        waker: &Waker,
        idle: impl FnOnce() -> Option<Idle>,
    ) {
        let has_more = matches!(
            self.standing,
            Standing::InLine | Standing::InHerd | Standing::Outgrown
        );
        if !has_more && let Some(idle) = idle() {
            *self = BUSY_LINE.with_borrow_mut(|busy| busy.wake_up(id, idle, self.is_member, waker));
        }
    }

    /// Prepares for [`Busyness::poll_turn`]. So many bytes of events wait, which the turn would have to send first.
    pub fn expect_events(&mut self, bytes: usize) {
        if bytes >= MANY_EVENTS {
            self.work = self.work.max(BUSY as u16);
        }
    }

    /// Whether the present turn is only for [`TRIAL`] bytes, and a few of their requests.
    pub fn is_on_trial(self) -> bool {
        self.standing == Standing::OnTrial
    }

    /// Ends a trial, after which `more` bytes of requests like `sample` wait. These decide the place in line.
    pub fn outgrow_trial(&mut self, sample: Handled, more: usize) {
        self.standing = Standing::Outgrown;
        self.add(sample.work_for(more).max(BUSY));
    }

    /// Counts the end of the connection. Returns `false` if the end has to wait in line. Thousands end together
    /// when a proxy or a host fails.
    pub fn may_end(&mut self) -> bool {
        match self.standing {
            Standing::OnTrial => {
                self.standing = Standing::Outgrown;
                self.add(ENDING);
            }
            Standing::Quiet => BUSY_LINE.with_borrow_mut(|busy| busy.was_busy(ENDING)),
            _ => {}
        }
        !self.has_outgrown_trial()
    }

    /// Whether the present turn has to end.
    pub fn has_outgrown_trial(self) -> bool {
        self.standing == Standing::Outgrown
    }

    /// Counts requests.
    pub fn handled(&mut self, handled: Handled) {
        self.add(handled.work());
    }

    /// Counts so many bytes that were sent or received, or other work that takes as long.
    pub fn transferred(&mut self, bytes: usize) {
        self.add(bytes.div_ceil(TRANSFERRED));
    }

    fn add(&mut self, work: usize) {
        self.work = self
            .work
            .saturating_add(work.try_into().unwrap_or(u16::MAX));
    }
}

#[cfg(test)]
mod tests;
