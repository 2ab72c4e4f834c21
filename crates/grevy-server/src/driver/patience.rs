//! The time for which a worker waits for the node.
//!
//! Each wait is short, but a thousand writers would keep a reader waiting for a thousand of them. A worker
//! therefore waits for half of its time at most. Beyond that, [another thread](super::waiting) passes its messages on.

use parking_lot::{Mutex, MutexGuard};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Longest single wait.
pub const PATIENCE: Duration = Duration::from_millis(2);

thread_local! {
    /// The time by which this thread will have done other things for as long as it has waited.
    static EVEN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Locks a mutex. Waits for `most`, unless this thread has waited much of late.
pub fn lock<T>(mutex: &Mutex<T>, most: Duration) -> Option<MutexGuard<'_, T>> {
    mutex.try_lock().or_else(|| {
        let began = Instant::now();
        let even = EVEN.get().map_or(began, |even| even.max(began));
        if even > began + PATIENCE {
            return None;
        }
        let guard = mutex.try_lock_for(most);
        EVEN.set(Some(even + 2 * began.elapsed().min(most)));
        guard
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_has_waited_much_takes_only_a_free_lock() {
        let (mutex, hour) = (Mutex::new(()), Duration::from_secs(3600));
        EVEN.set(Some(Instant::now() + hour));
        let held = lock(&mutex, hour).expect("it is free");
        assert!(lock(&mutex, hour).is_none());
        drop(held);
    }

    #[test]
    fn a_wait_counts_twice() {
        let mutex = Mutex::new(());
        let (_held, began) = (mutex.lock(), Instant::now());
        assert!(lock(&mutex, PATIENCE).is_none());
        assert!(EVEN.get() >= Some(began + 2 * PATIENCE));
    }
}
