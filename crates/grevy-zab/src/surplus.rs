//! Memory that queues no longer need after a backlog, such as that of a join.

use crate::history::LogEntry;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::fmt;

/// Most items for which a queue keeps its memory. Usual load needs fewer.
const KEPT: usize = 1 << 16;
/// Most items to move.
const MOVED: usize = KEPT / 4;
/// Most items that are freed at once, and most bytes in these. Either takes less than a millisecond.
const FEW: usize = 4096;
const FEW_BYTES: usize = 1 << 20;

/// Queues that nobody needs. Freeing them takes milliseconds, so drop this where nobody waits.
#[derive(Default)]
#[must_use]
pub struct Surplus(Vec<Box<dyn Send>>);

impl fmt::Debug for Surplus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Surplus({} queues)", self.0.len())
    }
}

impl Surplus {
    /// Takes a queue with its items if these are many or long, and frees it otherwise. `len` tells the bytes of an item.
    pub fn discard<T: Send + 'static>(&mut self, queue: VecDeque<T>, len: impl Fn(&T) -> usize) {
        if queue.len() > FEW || queue.iter().map(len).sum::<usize>() > FEW_BYTES {
            self.0.push(Box::new(queue));
        }
    }

    /// Like [`Surplus::discard`], for transactions.
    pub(crate) fn discard_entries(&mut self, entries: impl Into<VecDeque<LogEntry>>) {
        self.discard(entries.into(), |entry| entry.bytes.len());
    }

    /// Takes all queues of `other`.
    pub fn append(&mut self, other: &mut Self) {
        self.0.append(&mut other.0);
    }

    /// Takes the memory of a queue that was long and is short now. The queue keeps its items.
    pub fn take_from<T: Send + 'static>(&mut self, queue: &mut VecDeque<T>) {
        if queue.capacity() > KEPT && queue.len() <= MOVED {
            let mut old = core::mem::take(queue);
            queue.append(&mut old);
            self.0.push(Box::new(old));
        }
    }

    /// Whether there is nothing to free.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_or_long_items_wait_to_be_freed() {
        for (count, len, waits) in [(FEW, 1, false), (FEW + 1, 0, true), (2, FEW_BYTES, true)] {
            let mut surplus = Surplus::default();
            surplus.discard((0..count).collect(), |_| len);
            assert_eq!(!surplus.is_empty(), waits, "{count} of {len} bytes");
        }
    }

    #[test]
    fn only_a_large_queue_with_few_items_shrinks_and_keeps_them() {
        for (room, len, shrinks) in [
            (2 * KEPT, MOVED, true),
            (2 * KEPT, MOVED + 1, false),
            (KEPT, 1, false),
        ] {
            let mut queue = VecDeque::with_capacity(room);
            queue.extend(0..len);
            let mut surplus = Surplus::default();
            surplus.take_from(&mut queue);
            assert_eq!([queue.capacity() < room, !surplus.is_empty()], [shrinks; 2]);
            assert!(queue.into_iter().eq(0..len));
        }
    }
}
