//! Limits the reports on all watches, ephemeral znodes or connections, which may take seconds and hundreds of megabytes.
//! Copies of the log are limited in the same way.
//!
//! One is made at a time, and only while the earlier ones that are not sent yet leave room.

use super::body::CHUNK;
use super::reply::{self, Facts};
use crate::budget::Budget;
use crate::clients::hasty_line::LONG_WAIT;
use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak, mpsc};
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout_at};

/// Longest wait for room. A waiting request keeps one of the port's few connections.
const PATIENCE: Duration = Duration::from_secs(5);

/// The line for long reports.
#[derive(Debug)]
pub(super) struct Reports {
    /// The turn to make a report, with the time when the last one was made.
    turn: Arc<Mutex<Instant>>,
    /// The requests that wait for the turn, oldest first.
    waiting: parking_lot::Mutex<Vec<Weak<()>>>,
    /// One permit for each free byte.
    room: Arc<Semaphore>,
    /// The thread that makes the reports, from the first one on. Each other thread would keep their memory in a heap of its own.
    maker: OnceLock<Option<mpsc::Sender<Job>>>,
}

type Job = Box<dyn FnOnce() + Send>;

/// A report that keeps its room until it is sent, or its connection has ended.
struct Unsent {
    rest: Bytes,
    _room: Option<OwnedSemaphorePermit>,
}

impl Body for Unsent {
    type Data = Bytes;
    type Error = Infallible;

    /// Hands out pieces, because the connection copies all that it gets.
    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let len = self.rest.len().min(CHUNK);
        Poll::Ready((len > 0).then(|| Ok(Frame::data(self.rest.split_to(len)))))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}

impl Default for Reports {
    fn default() -> Self {
        Self {
            turn: Arc::new(Mutex::new(Instant::now())),
            waiting: parking_lot::Mutex::default(),
            room: Arc::new(Semaphore::new(Budget::default().reports())),
            maker: OnceLock::new(),
        }
    }
}

impl Reports {
    /// Answers a command with the facts that `look_up` returns, or refuses it if no room becomes free.
    pub(super) async fn answer(
        &self,
        command: &'static str,
        look_up: impl FnOnce() -> Facts + Send + 'static,
    ) -> Response {
        let write = move || (reply::text_of_facts(command, look_up()).into(), ());
        match self.make(write).await {
            Ok((body, ())) => reply::json_text(StatusCode::OK, body),
            Err(why) => reply::error(StatusCode::SERVICE_UNAVAILABLE, command, why),
        }
    }

    /// Returns the bytes from `write` as a body, with its other result. Tells the reason if `write` cannot be called.
    pub(super) async fn make<R: Send + 'static>(
        &self,
        write: impl FnOnce() -> (Bytes, R) + Send + 'static,
    ) -> Result<(axum::body::Body, R), &'static str> {
        let Some(turn) = self.take_turn().await else {
            return Err("other clients have not read their answers yet; try again later");
        };
        // The turn lasts until the report is made, even if the client hangs up.
        let Some((mut turn, (rest, result))) = self.run(move || (turn, write())).await else {
            let why = "the server cannot start a thread for reports; check its limit of processes and restart it";
            return Err(why);
        };
        *turn = Instant::now();
        // Nobody else takes room during this turn.
        let bytes = rest.len().min(self.room.available_permits()) as u32;
        let _room = self.room.clone().try_acquire_many_owned(bytes).ok();
        Ok((axum::body::Body::new(Unsent { rest, _room }), result))
    }

    /// Has the thread for reports call `make`. Returns `None` if there is no such thread.
    async fn run<R: Send + 'static>(&self, make: impl FnOnce() -> R + Send + 'static) -> Option<R> {
        let maker = self.maker.get_or_init(|| {
            let (sender, jobs) = mpsc::channel::<Job>();
            let thread = thread::Builder::new().name("reports".to_owned());
            let started = thread.spawn(move || jobs.into_iter().for_each(|job| job()));
            started.is_ok().then_some(sender)
        });
        let (sender, result) = oneshot::channel();
        maker
            .as_ref()?
            .send(Box::new(move || drop(sender.send(make()))))
            .ok()?;
        result.await.ok()
    }

    /// After a [long wait](crate::clients::hasty_line), leaves the turn to newer requests. A client that is still there after
    /// [`PATIENCE`] has its turn in order.
    async fn await_turn(&self, asked: Instant) -> OwnedMutexGuard<Instant> {
        let own = Arc::new(());
        let is_there = |it: &Weak<()>| it.strong_count() > 0;
        {
            let mut waiting = self.waiting.lock();
            waiting.retain(is_there);
            waiting.push(Arc::downgrade(&own));
        }
        loop {
            let turn = self.turn.clone().lock_owned().await;
            let newest = self.waiting.lock().iter().rev().find_map(Weak::upgrade);
            if !(LONG_WAIT..PATIENCE).contains(&asked.elapsed())
                || newest.is_some_and(|it| Arc::ptr_eq(&it, &own))
            {
                return turn;
            }
            drop(turn);
            tokio::task::yield_now().await;
        }
    }

    async fn take_turn(&self) -> Option<OwnedMutexGuard<Instant>> {
        let asked = Instant::now();
        let turn = self.await_turn(asked).await;
        // The reader of the last report gets the whole time, however long this request has waited for its turn.
        let deadline = asked.max(*turn) + PATIENCE;
        let room = timeout_at(deadline, self.room.acquire()).await;
        room.is_ok().then_some(turn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn long() -> Facts {
        Facts::from_iter([(
            "text".to_owned(),
            "x".repeat(Budget::default().reports() / 2).into(),
        )])
    }

    #[tokio::test(start_paused = true)]
    async fn the_newest_request_goes_first_after_a_long_wait_but_not_for_ever() {
        for (wait, expected) in [
            (LONG_WAIT / 2, [1, 2, 3]),
            (LONG_WAIT, [3, 2, 1]),
            (PATIENCE, [1, 2, 3]),
        ] {
            let (reports, order) = (Reports::default(), parking_lot::Mutex::new(Vec::new()));
            let ask = async |number| {
                let _turn = reports.take_turn().await;
                order.lock().push(number);
            };
            let first = reports.take_turn().await;
            let report = async move {
                tokio::time::sleep(wait).await;
                drop(first);
            };
            tokio::join!(biased; ask(1), ask(2), ask(3), report);
            assert_eq!(*order.lock(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_report_is_made_while_unsent_ones_fill_the_room() {
        let reports = Reports::default();
        let first = reports.answer("dump", long).await;
        let second = reports.answer("dump", long).await;
        assert_eq!([first.status(), second.status()], [StatusCode::OK; 2]);
        let third = reports.answer("dump", || panic!("there is no room")).await;
        assert_eq!(third.status(), StatusCode::SERVICE_UNAVAILABLE);
        drop(first);
        assert_eq!(reports.answer("dump", long).await.status(), StatusCode::OK);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_wait_for_the_turn_leaves_the_last_reader_its_time() {
        let reports = Reports::default();
        let mut turn = reports.take_turn().await.expect("there is room");
        let room = reports
            .room
            .try_acquire_many(Budget::default().reports() as u32);
        let earlier = async {
            tokio::time::sleep(PATIENCE * 2).await;
            *turn = Instant::now();
            drop(turn);
            tokio::time::sleep(PATIENCE / 2).await;
            drop(room);
        };
        assert!(tokio::join!(reports.take_turn(), earlier).0.is_some());
    }
}
