//! Lets the main thread's heap grow in large steps, and asks for the pages of each step [ahead](crate::memory::ahead).

use super::{malloc_trim, mallopt, resident};
use crate::memory::ahead::populate;
use grevy_server::metrics::process::memory_limit;
use std::ffi::{c_int, c_void};

/// From `malloc.h`: by how much more than needed the heap grows.
const M_TOP_PAD: c_int = -2;
/// The usual value of that setting, and the largest step, in bytes.
const USUAL: c_int = 128 << 10;
const LARGEST: usize = 64 << 20;
/// A step is this part of the heap's growth so far, and at most this part of the memory that is left.
const PART: usize = 8;
/// Bytes to ask for at a time. The heap cannot grow meanwhile.
const PIECE: usize = 1 << 20;

/// The heap while it grows in large steps.
pub struct Steps {
    /// The heap's end at the first look, and at the last one.
    first: usize,
    last: usize,
    /// The memory that the process may use; 0 if unknown.
    limit: u64,
    has_begun: bool,
}

impl Default for Steps {
    fn default() -> Self {
        let end = end();
        Self {
            first: end,
            last: end,
            limit: memory_limit(),
            has_begun: false,
        }
    }
}

impl Steps {
    /// Asks for the pages by which the heap has grown since the last call.
    pub fn fill(&mut self) {
        let before = std::mem::replace(&mut self.last, end());
        if self.last <= before {
            return;
        }
        let Some(step) = step(self.last.saturating_sub(self.first), resident(), self.limit) else {
            mallopt(M_TOP_PAD, USUAL);
            return;
        };
        self.has_begun = true;
        mallopt(M_TOP_PAD, step as c_int);
        // Begins at the end, because the tree takes the step from its start.
        for start in (before..self.last).step_by(PIECE).rev() {
            populate(start..self.last.min(start + PIECE));
        }
    }
}

impl Drop for Steps {
    /// Returns the rest of the last step to the system.
    fn drop(&mut self) {
        if self.has_begun {
            mallopt(M_TOP_PAD, USUAL);
            malloc_trim(0);
        }
    }
}

/// The size of the next step after the heap has `grown`; `None` if that is too small to gain by.
fn step(grown: usize, resident: u64, limit: u64) -> Option<usize> {
    let left = match limit {
        0 => usize::MAX,
        _ => usize::try_from(limit.saturating_sub(resident)).unwrap_or(usize::MAX),
    };
    Some((grown.min(left) / PART).min(LARGEST)).filter(|step| *step >= PIECE)
}

fn end() -> usize {
    unsafe extern "C" {
        fn sbrk(increment: isize) -> *mut c_void;
    }
    // SAFETY: without an increment, the call changes nothing. An outdated result is good enough.
    unsafe { sbrk(0) }.addr()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_grow_with_the_heap_and_shrink_near_the_limit_of_the_memory() {
        for (grown, limit, expected) in [
            (7, 0, None),
            (80, 0, Some(10)),
            (2000, 0, Some(64)),
            (224, 256, Some(4)),
            (250, 256, None),
            (300, 256, None),
        ] {
            let step = step(grown << 20, (grown as u64) << 20, limit << 20);
            assert_eq!(step.map(|it| it >> 20), expected, "{grown} of {limit} MiB");
        }
    }
}
