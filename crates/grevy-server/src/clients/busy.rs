//! Lets a worker serve quiet connections ahead of busy ones.
//!
//! Each turn of a connection is short, but a hundred busy connections would keep a quiet one waiting for a hundred
//! turns. Connections whose last turn was much work therefore wait in a line. After a few of them, the worker looks
//! for new requests of all others.
//!
//! Work is estimated from bytes, because a clock would also count waits for locks and for the processor. Its unit is
//! about half a microsecond.

use super::fair_line::FairLine;
use grevy_node::ClientId;
use hashbrown::HashSet;
use std::cell::RefCell;
use std::task::{Context, Poll, Waker};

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

thread_local! {
    static BUSY_LINE: RefCell<BusyLine> = RefCell::default();
}

/// The busy connections of one worker.
#[derive(Debug, Default)]
struct BusyLine {
    /// The connections, each with the work of its last turn.
    line: FairLine<(ClientId, usize, Waker)>,
    waiting: HashSet<ClientId>,
    /// Work for busy connections in this round.
    for_busy: usize,
    /// Work for quiet connections while busy ones waited in this round.
    for_quiet: usize,
    /// Wakes [`keep_serving`] while the line is empty.
    idle: Option<Waker>,
}

impl BusyLine {
    /// Returns whether a connection may have its turn now. If not, the connection waits in line.
    fn enter(&mut self, id: ClientId, work: usize, waker: &Waker) -> bool {
        let (work, is_empty) = (work.min(ROUND), self.line.is_empty());
        if work < BUSY {
            self.for_quiet += if is_empty { 0 } else { work + CALLS };
            return true;
        }
        if is_empty && self.for_busy < ROUND {
            self.for_busy += work;
            return true;
        }
        self.line.push((id, work, waker.clone()), work);
        self.waiting.insert(id);
        if let Some(idle) = self.idle.take() {
            idle.wake();
        }
        false
    }

    fn poll_filled(&mut self, cx: &Context<'_>) -> Poll<()> {
        if !self.line.is_empty() {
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
        // The reactor looks for new requests before this task goes on.
        tokio::task::yield_now().await;
        BUSY_LINE.with_borrow_mut(BusyLine::begin_round);
    }
}

/// How busy one connection is.
#[derive(Debug, Default, Clone, Copy)]
pub struct Busyness {
    /// Work in the present or last turn.
    work: u16,
    is_in_line: bool,
}

impl Busyness {
    /// Waits for the connection's turn. Returns the state to pass to [`Busyness::end_turn`].
    pub fn poll_turn(&mut self, id: ClientId, cx: &Context<'_>) -> Poll<Self> {
        self.is_in_line = BUSY_LINE.with_borrow_mut(|busy| match self.is_in_line {
            true => busy.waiting.contains(&id),
            false => !busy.enter(id, self.work.into(), cx.waker()),
        });
        match self.is_in_line {
            true => Poll::Pending,
            false => Poll::Ready(std::mem::take(self)),
        }
    }

    /// Ends a turn. One without any work tells nothing about the next.
    pub fn end_turn(&mut self, before: Self) {
        if self.work == 0 {
            *self = before;
        }
    }

    /// Counts so many bytes of requests, of which `submitted` go to the node.
    pub fn handled(&mut self, bytes: usize, submitted: usize) {
        self.add(bytes.div_ceil(HANDLED) + submitted * SUBMITTED);
    }

    /// Counts so many bytes that were sent or received.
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

    /// Waits for a turn, and handles so many bytes in it.
    async fn turn(busyness: &mut Busyness, id: u32, bytes: usize) {
        let before = std::future::poll_fn(|cx| busyness.poll_turn(ClientId(id), cx)).await;
        busyness.handled(bytes, 0);
        busyness.end_turn(before);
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
