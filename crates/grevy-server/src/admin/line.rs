//! Requests of which only a few may be worked on at a time.
//!
//! Each would otherwise get a thread, also after its client has hung up. Many such threads take the processors
//! from clients, and keep writers waiting for the tree.

use super::apart_in;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A number of places, for which requests wait in their order.
#[derive(Clone)]
pub(super) struct Line(Arc<Semaphore>);

impl Line {
    pub(super) fn new(places: usize) -> Self {
        Self(Arc::new(Semaphore::new(places)))
    }

    /// Runs code on another thread once a place is free. A request whose client hangs up before that leaves the line.
    pub(super) async fn run<R: Send + 'static>(&self, f: impl FnOnce() -> R + Send + 'static) -> R {
        match self.0.clone().acquire_owned().await {
            Ok(place) => apart_in(place, f).await.1,
            // Nobody closes the places.
            Err(_) => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;
    use std::task::{Context, Waker};

    #[tokio::test]
    async fn a_request_that_is_given_up_in_line_causes_no_work() {
        let line = Line::new(1);
        let (end, ended) = channel::<()>();
        let (tell, told) = channel();
        let mut context = Context::from_waker(Waker::noop());
        let mut first = Box::pin(line.run(move || ended.recv().is_err()));
        let mut second = Box::pin(line.run(move || tell.send(())));
        assert!(first.as_mut().poll(&mut context).is_pending());
        assert!(second.as_mut().poll(&mut context).is_pending());
        drop((first, second, end));
        assert_eq!(line.run(|| 3).await, 3);
        assert!(told.recv().is_err());
    }
}
