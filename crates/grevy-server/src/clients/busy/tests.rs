//! Tests of the order in which a worker serves its connections.

use super::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const IDLE: Idle = Idle {
    time: REST,
    patience: Duration::from_secs(60),
};

/// Waits for a turn, and handles so many bytes in it.
async fn turn(busyness: &mut Busyness, id: u32, bytes: usize) {
    let before =
        std::future::poll_fn(|cx| busyness.poll_turn(ClientId(id), cx, Duration::default)).await;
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
    std::future::poll_fn(|cx| busyness.poll_turn(ClientId(u32::MAX), cx, Duration::default)).await;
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
        let turn = busyness.poll_turn(ClientId(100), &cx, Duration::default);
        assert_eq!(turn.is_ready(), has_rested);
    }
}

#[test]
fn watchers_with_many_events_wait_in_line_and_those_with_few_pass() {
    let cx = Context::from_waker(Waker::noop());
    let has_turn = |id, events| {
        let mut busyness = Busyness::default();
        busyness.expect_events(events);
        let turn = busyness.poll_turn(ClientId(id), &cx, Duration::default);
        turn.is_ready()
    };
    // A long backlog takes no more of a round than a short one, so that a slow watcher's pings are answered soon.
    let at_once = (0..300).filter(|id| has_turn(*id, MANY_EVENTS << (id % 10)));
    assert_eq!(at_once.count(), ROUND / BUSY);
    assert!(has_turn(300, MANY_EVENTS - 1));
}

#[tokio::test]
async fn ends_that_come_together_wait_in_line() {
    let cx = Context::from_waker(Waker::noop());
    let mut all = [Busyness::default(); 100];
    let mut end = |(busyness, id): (&mut Busyness, u32)| {
        // The limit for ends holds even if the herd's line lets everybody through.
        BUSY_LINE.with_borrow_mut(|busy| busy.herd = Herd::default());
        // A connection that ends has received nothing, and so looks idle.
        busyness.wake_up(ClientId(id), cx.waker(), || Some(IDLE));
        busyness
            .poll_turn(ClientId(id), &cx, Duration::default)
            .is_ready()
            && busyness.may_end()
    };
    let at_once = [(); 2].map(|()| {
        let each = all.iter_mut().zip(0..).map(&mut end);
        each.filter(|is_done| *is_done).count()
    });
    assert_eq!(at_once, [ROUND / ENDING; 2]);
    let in_line = all.iter().filter(|it| it.standing == Standing::InLine);
    assert_eq!(in_line.count(), 100 - 2 * ROUND / ENDING);
}

#[tokio::test]
async fn an_active_connection_does_not_wait_for_thousands_that_wake_up_together() {
    tokio::spawn(keep_serving());
    let served = Arc::new(AtomicUsize::new(0));
    for (id, served) in (0..5000).zip(std::iter::repeat(served.clone())) {
        let mut busyness = Busyness::default();
        tokio::spawn(std::future::poll_fn(move |cx| {
            busyness.wake_up(ClientId(id), cx.waker(), || Some(IDLE));
            let turn = busyness.poll_turn(ClientId(id), cx, Duration::default);
            turn.map(|_| served.fetch_add(1, Relaxed))
        }));
    }
    until(&crowd(5000..5001, 30), 3).await;
    assert!(served.load(Relaxed) < 2500);
    until(&served, 5000).await;
}

/// Wakes up a connection, and handles a short request.
async fn first_turn(busyness: &mut Busyness, id: u32) {
    let waker = std::future::poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    busyness.wake_up(ClientId(id), &waker, || Some(IDLE));
    turn(busyness, id, 30).await;
}

#[tokio::test]
async fn an_active_connection_does_not_wait_for_a_herd_that_goes_on_sending() {
    const SIZE: usize = 3000;
    tokio::spawn(keep_serving());
    // The herd must not end if this thread stands still.
    let later = Instant::now() + IDLE.patience;
    BUSY_LINE.with_borrow_mut(|busy| while !busy.active_herd.wake_up(later) {});
    let [awake, turns] = [(); 2].map(|()| Arc::new(AtomicUsize::new(0)));
    for id in 0..SIZE as u32 {
        let (awake, turns) = (awake.clone(), turns.clone());
        tokio::spawn(async move {
            let mut busyness = Busyness::default();
            first_turn(&mut busyness, id).await;
            awake.fetch_add(1, Relaxed);
            loop {
                tokio::task::yield_now().await;
                turn(&mut busyness, id, 30).await;
                turns.fetch_add(1, Relaxed);
            }
        });
    }
    until(&awake, SIZE).await;
    turns.store(0, Relaxed);
    until(&crowd(5000..5001, 30), 20).await;
    assert!((20..20 * SIZE / 2).contains(&turns.load(Relaxed)));
}

#[test]
fn a_member_leaves_its_herd_only_after_a_long_rest() {
    for (time, stays) in [(REST, true), (CALM, false)] {
        let mut busyness = Busyness {
            is_member: true,
            ..Busyness::default()
        };
        busyness.wake_up(ClientId(0), Waker::noop(), || Some(Idle { time, ..IDLE }));
        assert_eq!(busyness.is_member, stays);
    }
}

#[test]
fn ends_that_come_together_wait_in_line_and_keep_up_with_newcomers() {
    let cx = Context::from_waker(Waker::noop());
    let mut open: Vec<_> = (0..500)
        .map(|id| (ClientId(id), Busyness::default()))
        .collect();
    let mut end_some = || {
        let before = open.len();
        open.retain_mut(|(id, it)| {
            !(it.poll_turn(*id, &cx, Duration::default).is_ready() && it.may_end())
        });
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

#[test]
fn members_that_are_late_do_not_make_a_newcomer_a_member() {
    let mut busy = BusyLine::default();
    for id in 0..=1000 {
        let was_member = id < 1000;
        let woken = busy.wake_up(ClientId(id), IDLE, was_member, Waker::noop());
        assert_eq!(woken.is_member, was_member);
    }
}

#[tokio::test]
async fn a_new_connection_does_not_wait_for_a_crowd_that_did_not_wake_up_together() {
    const SIZE: usize = 3000;
    tokio::spawn(keep_serving());
    let turns = crowd(0..SIZE as u32, 30);
    until(&turns, 10 * SIZE).await;
    turns.store(0, Relaxed);
    for id in 5000..5020 {
        until(&crowd(id..id + 1, 30), 1).await;
    }
    assert!((20..20 * SIZE / 4).contains(&turns.load(Relaxed)));
}
