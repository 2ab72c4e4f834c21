//! Memory that queues no longer need after a backlog, such as that of a join.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// Most items for which a queue keeps its memory. Usual load needs fewer.
const KEPT: usize = 1 << 16;
/// Most items to move.
const MOVED: usize = KEPT / 4;

/// Empty queues. Freeing them takes milliseconds, so drop this where nobody waits.
#[derive(Default)]
#[must_use]
pub struct Surplus(Vec<Box<dyn Send>>);

impl Surplus {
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
