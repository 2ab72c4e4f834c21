//! A slow check whose result serves all requests that came before it began.
//!
//! One check runs at a time, however many ask. A request waits for two checks at most, and never gets an older result.

use super::apart;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Mutex;

/// The last result, with the beginning of its check.
pub(super) struct SharedCheck<R>(Arc<Mutex<Option<(Instant, R)>>>);

impl<R: Clone + Send + 'static> SharedCheck<R> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    /// Runs `check` on another thread, unless another request has begun one since this call.
    pub(super) async fn run(&self, check: impl FnOnce() -> R + Send + 'static) -> R {
        let asked = Instant::now();
        let mut last = self.0.clone().lock_owned().await;
        match &*last {
            Some((began, result)) if *began > asked => result.clone(),
            // The thread keeps the lock, even if the client hangs up.
            _ => apart(move || last.insert((Instant::now(), check())).1.clone()).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;
    use std::task::{Context, Waker};

    #[tokio::test]
    async fn requests_during_a_check_share_the_next_one() {
        let shared = SharedCheck::new();
        let ((begin, begun), (end, ended)) = (channel(), channel::<()>());
        let mut context = Context::from_waker(Waker::noop());
        let mut first = Box::pin(shared.run(move || {
            begin.send(()).unwrap();
            ended.recv().unwrap_err();
            1
        }));
        assert!(first.as_mut().poll(&mut context).is_pending());
        begun.recv().unwrap();
        let mut second = Box::pin(shared.run(|| 2));
        let mut third = Box::pin(shared.run(|| 3));
        assert!(second.as_mut().poll(&mut context).is_pending());
        assert!(third.as_mut().poll(&mut context).is_pending());
        drop((first, end));
        assert_eq!((second.await, third.await), (2, 2));
        assert_eq!(shared.run(|| 4).await, 4);
    }
}
