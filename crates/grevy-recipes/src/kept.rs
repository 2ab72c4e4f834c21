//! Work that outlasts a cancelled call.
//!
//! A `select!` in a loop may cancel a call more often than a server answers. A call that began anew each time would never end, and
//! would flood the session with requests.

use std::fmt;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A future that has begun, or none. It goes on only while it is awaited. The mutex is never locked, and only keeps the owner `Sync`.
pub(crate) struct Kept<T>(Option<Mutex<Work<T>>>);

impl<T> Kept<T> {
    pub fn none() -> Self {
        Self(None)
    }

    pub fn new(work: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Some(Mutex::new(Box::pin(work))))
    }

    pub fn has_begun(&self) -> bool {
        self.0.is_some()
    }

    /// Waits for the work, or for ever if there is none.
    pub async fn finish(&mut self) -> T {
        let Some(work) = &mut self.0 else {
            return std::future::pending().await;
        };
        let result = work.get_mut().unwrap_or_else(PoisonError::into_inner).await;
        self.0 = None;
        result
    }

    /// Waits for the work, which `begin` returns if there is none.
    pub async fn finish_or<F>(&mut self, begin: impl FnOnce() -> F) -> T
    where
        F: Future<Output = T> + Send + 'static,
    {
        if !self.has_begun() {
            *self = Self::new(begin());
        }
        self.finish().await
    }
}

impl<T> fmt::Debug for Kept<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kept").field(&self.has_begun()).finish()
    }
}
