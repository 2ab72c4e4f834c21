//! The allocator of glibc.

use std::ffi::c_int;
use std::num::NonZero;

pub use std::alloc::System as Heap;

/// From `malloc.h`: up to which size free blocks are merged only later.
const M_MXFAST: c_int = 1;
/// From `malloc.h`: how much free memory at the end of a heap is kept.
const M_TRIM_THRESHOLD: c_int = -1;
/// From `malloc.h`: from which size on a block is mapped on its own.
const M_MMAP_THRESHOLD: c_int = -3;

/// Has large blocks returned to the system as soon as they are free.
pub fn return_when_free() {
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    // Merging a million small blocks at once takes 120 ms, in a thread that may hold the tree.
    mallopt(M_MXFAST, 0);
    mallopt(M_MMAP_THRESHOLD, 256 << 10);
    // Each worker has a heap of its own, whose end serves the small blocks of its next batch.
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    let kept_mib = (16 / processors).clamp(1, 8) as c_int;
    mallopt(M_TRIM_THRESHOLD, kept_mib << 20);
}

/// Does nothing: glibc returns memory at once or never.
pub fn return_overdue() {}
