//! The allocator of the packages: mimalloc.

use std::ffi::{c_int, c_long};

pub use mimalloc::MiMalloc as Heap;

/// From `mimalloc.h`: after how many milliseconds free memory is returned.
const PURGE_DELAY: c_int = 15;

/// Milliseconds for which mimalloc keeps free memory. Without any, writes of 10 KB took twice the processor time.
/// With a second, 1,000 clients that did not read cost 320 MiB instead of 180.
const MOMENT: c_long = 100;

unsafe extern "C" {
    safe fn mi_option_set(option: c_int, value: c_long);
    safe fn mi_thread_init();
    safe fn mi_collect(force: bool);
}

/// Has memory returned to the system a moment after it is free.
pub fn return_when_free() {
    mi_option_set(PURGE_DELAY, MOMENT);
}

/// Returns a function for once a second, which returns the free pages that no thread owns. By itself, mimalloc looks at
/// the time only while it is in use.
pub fn overdue_returner() -> impl FnMut() {
    || {
        // Threads that mimalloc does not know yet cannot collect.
        mi_thread_init();
        mi_collect(true);
    }
}
