//! The allocator of glibc.

mod steps;

use grevy_server::metrics::process::memory_limit;
use rustix::time::{ClockId, clock_gettime};
use std::ffi::c_int;
use std::num::NonZero;
use std::time::{Duration, Instant};

pub use std::alloc::System as Heap;
pub use steps::Steps as Filler;

/// From `malloc.h`: up to which size free blocks are merged only later.
const M_MXFAST: c_int = 1;
/// From `malloc.h`: how much free memory at the end of a heap is kept.
const M_TRIM_THRESHOLD: c_int = -1;
/// From `malloc.h`: from which size on a block is mapped on its own.
const M_MMAP_THRESHOLD: c_int = -3;

unsafe extern "C" {
    safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    safe fn malloc_trim(pad: usize) -> c_int;
}

/// Has large blocks returned to the system as soon as they are free.
pub fn return_when_free() {
    // Merging a million small blocks at once takes 120 ms, in a thread that may hold the tree.
    mallopt(M_MXFAST, 0);
    mallopt(M_MMAP_THRESHOLD, 256 << 10);
    // Each worker has a heap of its own, whose end serves the small blocks of its next batch.
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    let kept_mib = (16 / processors).clamp(1, 8) as c_int;
    mallopt(M_TRIM_THRESHOLD, kept_mib << 20);
}

/// Returns a function for once a second, which returns the free pages between small blocks in a quiet moment, or if memory runs short.
pub fn overdue_returner() -> impl FnMut() {
    let (mut lull, mut earliest) = (Lull::default(), Instant::now());
    let mut shortage = Shortage::within(memory_limit());
    move || {
        let is_quiet = lull.begins(processor_time()) && Instant::now() >= earliest;
        if shortage.grows(resident()) || is_quiet {
            earliest = trim();
            shortage.trimmed = resident();
            lull = Lull::since(processor_time());
        }
    }
}

/// Returns all free pages, which only glibc knows. That stops allocations: 70 ms for 730 MiB in large pieces, and
/// 165 ms for 490 MiB in 54,000 pieces. Returns the earliest time for the next call.
fn trim() -> Instant {
    /// Fewest bytes that are worth the stop.
    const WORTHWHILE: u64 = 16 << 20;
    /// A stop in vain is followed by a rest that is so many times as long. Each call looks at the same free blocks again.
    const REST: u32 = 2000;
    let (before, start) = (resident(), Instant::now());
    malloc_trim(0);
    let took = start.elapsed();
    match before.saturating_sub(resident()) >= WORTHWHILE {
        true => start,
        false => start + took * REST,
    }
}

/// The bytes that the process has; 0 if unknown.
fn resident() -> u64 {
    let sizes = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let resident = sizes.split(' ').nth(1);
    let pages: u64 = resident.and_then(|pages| pages.parse().ok()).unwrap_or(0);
    pages * rustix::param::page_size() as u64
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime)
        .try_into()
        .unwrap_or_default()
}

/// Notices that the process grows towards its limit. Each thread has a heap, and cannot use the free pages of the others.
struct Shortage {
    /// The memory that the process may use; 0 if unknown.
    limit: u64,
    /// The bytes that the process had after free pages were last returned.
    trimmed: u64,
}

impl Shortage {
    fn within(limit: u64) -> Self {
        Self { limit, trimmed: 0 }
    }

    /// Whether the process has three quarters of its limit, and has grown by a quarter of the room that it had left.
    fn grows(&self, resident: u64) -> bool {
        let step = (self.limit.saturating_sub(self.trimmed) / 4).max(self.limit / 64);
        self.limit > 0 && resident > (self.limit / 4 * 3).max(self.trimmed + step)
    }
}

/// Finds the first quiet second after much work.
#[derive(Default)]
struct Lull {
    /// The process's processor time a second ago.
    before: Duration,
    was_busy: bool,
}

impl Lull {
    /// Least processor time in a second of much work.
    const BUSY: Duration = Duration::from_millis(30);
    /// Most processor time in a quiet second. That is enough for a few hundred requests.
    const QUIET: Duration = Duration::from_millis(10);

    fn since(before: Duration) -> Self {
        Self {
            before,
            was_busy: false,
        }
    }

    fn begins(&mut self, processor_time: Duration) -> bool {
        let used =
            processor_time.saturating_sub(std::mem::replace(&mut self.before, processor_time));
        self.was_busy |= used >= Self::BUSY;
        self.was_busy && used <= Self::QUIET
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_near_its_limit_is_short_only_after_it_has_grown() {
        for (trimmed, most) in [(0, 96), (96, 104), (127, 129), (200, 202)] {
            let grows = |resident| {
                Shortage {
                    limit: 128,
                    trimmed,
                }
                .grows(resident)
            };
            assert_eq!([most, most + 1].map(grows), [false, true]);
        }
    }

    #[test]
    fn a_lull_is_a_quiet_second_after_a_busy_one() {
        let (mut lull, mut total) = (Lull::default(), Duration::ZERO);
        let begins = [1, 20, 1, 500, 20, 1].map(|used| {
            total += Duration::from_millis(used);
            lull.begins(total)
        });
        assert_eq!(begins, [false, false, false, false, false, true]);
    }
}
