//! Events that many connections send, stored once.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::sync::atomic::{AtomicUsize, Ordering};

/// Bytes of shared events from which on further ones are copied, and so count for each connection. This default is twice the
/// default [limit](crate::NodeConfig::output_limit) for one watcher that does not read.
const LIMIT: usize = 64 << 20;

/// Counts the memory of all shared events of a server.
#[derive(Debug, Clone)]
pub(crate) struct Pool {
    bytes: Arc<AtomicUsize>,
    pub(crate) limit: usize,
}

impl Default for Pool {
    fn default() -> Self {
        Self {
            bytes: Arc::default(),
            limit: LIMIT,
        }
    }
}

impl Pool {
    /// Whether further events may be shared.
    pub(super) fn has_room(&self) -> bool {
        self.bytes() < self.limit
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Stores frames until the last connection has sent them.
    pub(crate) fn share(&self, frames: &[u8]) -> Arc<SharedFrames> {
        self.bytes.fetch_add(frames.len(), Ordering::Relaxed);
        Arc::new(SharedFrames {
            bytes: frames.into(),
            pool: self.clone(),
        })
    }
}

/// Whole frames of events.
#[derive(Debug)]
pub(crate) struct SharedFrames {
    bytes: Box<[u8]>,
    pool: Pool,
}

impl SharedFrames {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for SharedFrames {
    fn drop(&mut self) {
        self.pool
            .bytes
            .fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_full_pool_has_room_again_when_the_last_holder_is_done() {
        let pool = Pool {
            limit: 1000,
            ..Pool::default()
        };
        let first = pool.share(&vec![0; 1000]);
        let second = first.clone();
        drop(first);
        assert!(!pool.has_room());
        drop(second);
        assert!(pool.has_room());
    }
}
