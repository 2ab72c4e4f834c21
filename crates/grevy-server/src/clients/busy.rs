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
/// Work for a step of a TLS handshake.
const HANDSHAKE: usize = ROUND / 2;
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
    waiting: HashSet<ClientId>,
    herd: Herd,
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

    /// Lets a connection go on that has been idle, or gives it a place in the herd's line.
    fn wake_up(&mut self, id: ClientId, idle: Idle, waker: &Waker) -> Standing {
        let goes_on = self.herd.enter(id, idle, Instant::now(), waker);
        if self.herd.needs_round() {
            self.ask_for_round();
        }
        match goes_on {
            true => Standing::Quiet,
            false => Standing::InHerd,
        }
    }

    /// Counts the work of a turn that was given to a quiet connection.
    fn was_busy(&mut self, work: usize) {
        self.unforeseen += work;
        if self.unforeseen >= ROUND {
            self.ask_for_round();
        }
    }

    fn ask_for_round(&mut self) {
        if let Some(idle) = self.idle.take() {
            idle.wake();
        }
    }

    fn poll_filled(&mut self, cx: &Context<'_>) -> Poll<()> {
        if !self.line.is_empty() || self.unforeseen >= ROUND || self.herd.needs_round() {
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
        self.herd.begin_round(Instant::now());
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
        time_slice::give_way();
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
        std::future::poll_fn(|cx| busyness.poll_turn(id, cx)).await;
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
    /// Has woken up together with many others, and waits in their line.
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
    pub fn poll_turn(&mut self, id: ClientId, cx: &Context<'_>) -> Poll<Self> {
        self.standing = BUSY_LINE.with_borrow_mut(|busy| match self.standing {
            Standing::InLine if busy.waiting.contains(&id) => Standing::InLine,
            Standing::InLine => Standing::Busy,
            Standing::InHerd if busy.herd.holds(id) => Standing::InHerd,
            _ => busy.enter(id, self.work.into(), cx.waker()),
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
            let was_active = before.work > 0;
            if was_active {
                busy.herd.was_passed(work + CALLS);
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
            self.work = 0;
            self.standing = BUSY_LINE.with_borrow_mut(|busy| busy.wake_up(id, idle, waker));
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

    /// Counts a step of a TLS handshake, which tells nothing about later turns. Returns `false` if the step has to
    /// wait in line.
    pub fn may_shake_hands(&mut self) -> bool {
        self.may_do(HANDSHAKE)
    }

    /// Does the same for the end of the connection. Thousands end together when a proxy or a host fails.
    pub fn may_end(&mut self) -> bool {
        self.may_do(ENDING)
    }

    fn may_do(&mut self, work: usize) -> bool {
        match self.standing {
            Standing::OnTrial => {
                self.standing = Standing::Outgrown;
                self.add(work);
            }
            Standing::Quiet => BUSY_LINE.with_borrow_mut(|busy| busy.was_busy(work)),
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
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    const IDLE: Idle = Idle {
        time: REST,
        patience: Duration::from_secs(60),
    };

    /// Waits for a turn, and handles so many bytes in it.
    async fn turn(busyness: &mut Busyness, id: u32, bytes: usize) {
        let before = std::future::poll_fn(|cx| busyness.poll_turn(ClientId(id), cx)).await;
        busyness.handled(reads(bytes));
        busyness.end_turn(before);
    }

    fn reads(bytes: usize) -> Handled {
        Handled {
            bytes,
            ..Handled::default()
        }
    }

    /// Whether a new connection would be on trial.
    async fn is_trial_next() -> bool {
        let mut busyness = Busyness::default();
        std::future::poll_fn(|cx| busyness.poll_turn(ClientId(u32::MAX), cx)).await;
        busyness.is_on_trial()
    }

    #[tokio::test]
    async fn quiet_connections_are_on_trial_after_unforeseen_work_until_the_next_round() {
        tokio::spawn(keep_serving());
        for id in 0..100 {
            turn(&mut Busyness::default(), id, 30).await;
        }
        assert!(!is_trial_next().await);
        turn(&mut Busyness::default(), 0, ROUND * HANDLED).await;
        assert!(is_trial_next().await);
        for _ in 0..3 {
            tokio::task::yield_now().await;
        }
        assert!(!is_trial_next().await);
    }

    #[tokio::test]
    async fn a_busy_connection_that_has_rested_does_not_wait_in_line() {
        tokio::spawn(keep_serving());
        until(&crowd(0..100, ROUND * HANDLED), 300).await;
        let cx = Context::from_waker(Waker::noop());
        for has_rested in [true, false] {
            let mut busyness = Busyness::default();
            turn(&mut busyness, 100, ROUND * HANDLED).await;
            busyness.wake_up(ClientId(100), cx.waker(), || has_rested.then_some(IDLE));
            let turn = busyness.poll_turn(ClientId(100), &cx);
            assert_eq!(turn.is_ready(), has_rested);
        }
    }

    #[tokio::test]
    async fn handshakes_that_come_together_wait_in_line() {
        let cx = Context::from_waker(Waker::noop());
        let mut all = [Busyness::default(); 100];
        let mut shake_hands = |(busyness, id): (&mut Busyness, u32)| {
            // The limit for handshakes holds even if the herd's line lets everybody through.
            BUSY_LINE.with_borrow_mut(|busy| busy.herd = Herd::default());
            // A handshake that has to wait has not been received, so its connection looks idle.
            busyness.wake_up(ClientId(id), cx.waker(), || Some(IDLE));
            busyness.poll_turn(ClientId(id), &cx).is_ready() && busyness.may_shake_hands()
        };
        let at_once = [(); 2].map(|()| {
            let each = all.iter_mut().zip(0..).map(&mut shake_hands);
            each.filter(|is_done| *is_done).count()
        });
        assert_eq!(at_once, [2, 2]);
        let in_line = all.iter().filter(|it| it.standing == Standing::InLine);
        assert_eq!(in_line.count(), 96);
    }

    #[tokio::test]
    async fn an_active_connection_does_not_wait_for_thousands_that_wake_up_together() {
        tokio::spawn(keep_serving());
        let served = Arc::new(AtomicUsize::new(0));
        for (id, served) in (0..5000).zip(std::iter::repeat(served.clone())) {
            let mut busyness = Busyness::default();
            tokio::spawn(std::future::poll_fn(move |cx| {
                busyness.wake_up(ClientId(id), cx.waker(), || Some(IDLE));
                let turn = busyness.poll_turn(ClientId(id), cx);
                turn.map(|_| served.fetch_add(1, Relaxed))
            }));
        }
        until(&crowd(5000..5001, 30), 3).await;
        assert!(served.load(Relaxed) < 2500);
        until(&served, 5000).await;
    }

    #[test]
    fn ends_that_come_together_wait_in_line_and_keep_up_with_newcomers() {
        let cx = Context::from_waker(Waker::noop());
        let mut open: Vec<_> = (0..500)
            .map(|id| (ClientId(id), Busyness::default()))
            .collect();
        let mut end_some = || {
            let before = open.len();
            open.retain_mut(|(id, it)| !(it.poll_turn(*id, &cx).is_ready() && it.may_end()));
            before - open.len()
        };
        assert_eq!([(); 3].map(|()| end_some()), [16, 16, 0]);
        for _ in 0..100 {
            Busyness::of_newcomer();
        }
        BUSY_LINE.with_borrow_mut(BusyLine::begin_round);
        assert_eq!(end_some(), 100);
    }

    #[tokio::test]
    async fn a_quiet_connection_does_not_wait_for_the_cleaning_up_after_many_others() {
        tokio::spawn(keep_serving());
        let steps = Arc::new(AtomicUsize::new(0));
        for (id, steps) in (0..200).zip(std::iter::repeat(steps.clone())) {
            tokio::spawn(clean_up(ClientId(id), move || {
                steps.fetch_add(1, Relaxed);
                false
            }));
        }
        until(&crowd(200..201, 30), 10).await;
        assert!(steps.load(Relaxed) < 200);
        until(&steps, 200).await;
        let mut left = 0..100;
        clean_up(ClientId(0), || left.next().is_some()).await;
        assert!(left.is_empty());
    }

    #[test]
    fn work_that_waits_is_estimated_from_the_requests_before() {
        let with_long_answer = Handled {
            answered: 9 * TRANSFERRED,
            ..reads(HANDLED)
        };
        let samples = [reads(0), reads(HANDLED), with_long_answer];
        assert_eq!(samples.map(|it| it.work_for(5 * HANDLED)), [5, 5, 50]);
    }

    /// Starts connections that always have so many bytes to handle. Returns the count of their turns.
    fn crowd(ids: std::ops::Range<u32>, bytes: usize) -> Arc<AtomicUsize> {
        let turns = Arc::new(AtomicUsize::new(0));
        for (id, turns) in ids.zip(std::iter::repeat(turns.clone())) {
            tokio::spawn(async move {
                let mut busyness = Busyness::default();
                loop {
                    turn(&mut busyness, id, bytes).await;
                    turns.fetch_add(1, Relaxed);
                    // A task is also woken when there is nothing to do.
                    turn(&mut busyness, id, 0).await;
                    tokio::task::yield_now().await;
                }
            });
        }
        turns
    }

    async fn until(turns: &AtomicUsize, count: usize) {
        while turns.load(Relaxed) < count {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_quiet_connection_does_not_wait_for_all_busy_ones() {
        tokio::spawn(keep_serving());
        let busy = crowd(0..100, ROUND * HANDLED);
        until(&busy, 300).await;
        let before = busy.load(Relaxed);
        until(&crowd(100..101, 30), 100).await;
        assert!(busy.load(Relaxed) - before <= 200);
    }

    #[tokio::test]
    async fn a_connection_with_huge_requests_waits_for_few_turns_of_each_other_one() {
        tokio::spawn(keep_serving());
        let others = crowd(0..50, BUSY * HANDLED);
        until(&crowd(50..51, 4_000_000), 10).await;
        assert!(others.load(Relaxed) < 10 * 50 * 2 * ROUND / BUSY);
    }

    #[tokio::test]
    async fn a_crowd_of_quiet_connections_leaves_busy_ones_their_share() {
        tokio::spawn(keep_serving());
        let (busy, quiet) = (crowd(0..20, ROUND * HANDLED), crowd(20..1020, 30));
        until(&busy, 500).await;
        let (for_busy, for_quiet) = (500 * 2 * ROUND, quiet.load(Relaxed) * 2 * CALLS);
        assert!(for_quiet < 3 * for_busy, "{for_quiet} to {for_busy}");
    }
}
