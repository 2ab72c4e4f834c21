//! When the node wants to be woken.

use crate::clock::Clock;
use grevy_node::Time;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub use crate::pulse::Pulse;

/// When the node wants to be woken, as far as is known.
#[derive(Debug, Default)]
pub struct Alarm {
    at: Mutex<Option<Time>>,
    changed: Notify,
}

impl Alarm {
    /// Sets the time that the node asks for. To be called while the node is locked.
    pub fn set(&self, at: Option<Time>) {
        let mut current = self.at.lock();
        // A wake-up that is too early does no harm: the task asks again.
        let is_earlier = at.is_some_and(|at| current.is_none_or(|current| at < current));
        *current = at;
        if is_earlier {
            self.changed.notify_one();
        }
    }

    /// Waits for the node's next deadline, also if that changes meanwhile.
    pub async fn ring(&self, clock: &Clock) {
        loop {
            let at = *self.at.lock();
            let changed = self.changed.notified();
            match at {
                None => changed.await,
                Some(at) => tokio::select! {
                    () = tokio::time::sleep_until(clock.instant(at).into()) => return,
                    () = changed => {}
                },
            }
        }
    }
}
