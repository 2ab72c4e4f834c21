//! The allocator of the packages: mimalloc.

use std::ffi::{c_int, c_long};

pub use mimalloc::MiMalloc as Heap;

/// From `mimalloc.h`: after how many milliseconds free memory is returned.
const PURGE_DELAY: c_int = 15;

/// Has memory returned to the system as soon as it is free. A delay bounds nothing: with one second, 1,000 clients
/// that did not read cost 320 MiB instead of 190.
pub fn return_when_free() {
    unsafe extern "C" {
        safe fn mi_option_set(option: c_int, value: c_long);
    }
    mi_option_set(PURGE_DELAY, 0);
}
