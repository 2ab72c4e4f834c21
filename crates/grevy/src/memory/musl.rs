//! The allocator of the packages: mimalloc, and musl's own for huge blocks.

use mimalloc::MiMalloc;
use mimalloc::sys::{
    mi_option_allow_thp, mi_option_arena_purge_mult, mi_option_purge_delay, mi_thread_init,
};
use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::c_long;

/// Nothing tells which pages mimalloc will use next, and it leaves gaps between its blocks.
pub use super::stock::Stock as Filler;

/// Size from which on a block comes from musl, which resizes it without a copy. mimalloc copies: that stopped all clients for
/// 260 ms when a table of the tree outgrew four million znodes.
const HUGE: usize = 4 << 20;

/// Milliseconds for which mimalloc keeps free memory. Without any, writes of 10 KB took twice the processor time.
/// With a second, 1,000 clients that did not read cost 320 MiB instead of 180.
const MOMENT: c_long = 100;

/// Both allocators together.
pub struct Heap;

// SAFETY: the size of a block tells its allocator, which gets the caller's promises unchanged.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match layout.size() {
            ..HUGE => unsafe { MiMalloc.alloc(layout) },
            _ => unsafe { System.alloc(layout) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        match layout.size() {
            ..HUGE => unsafe { MiMalloc.alloc_zeroed(layout) },
            _ => unsafe { System.alloc_zeroed(layout) },
        }
    }

    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        match layout.size() {
            ..HUGE => unsafe { MiMalloc.dealloc(start, layout) },
            _ => unsafe { System.dealloc(start, layout) },
        }
    }

    unsafe fn realloc(&self, start: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        match (layout.size(), size) {
            (..HUGE, ..HUGE) => unsafe { MiMalloc.realloc(start, layout, size) },
            (HUGE.., HUGE..) => unsafe { System.realloc(start, layout, size) },
            _ => unsafe { super::allocator::resize_by_copy(self, start, layout, size) },
        }
    }
}

/// Has memory returned to the system a moment after it is free.
pub fn return_when_free() {
    mimalloc::option_set(mi_option_purge_delay, MOMENT);
    // By default, mimalloc waits four times as long for its large areas.
    mimalloc::option_set(mi_option_arena_purge_mult, 1);
    // To keep huge pages whole, mimalloc would return no gap below 2 MiB. This process has no huge pages.
    mimalloc::option_set_enabled(mi_option_allow_thp, false);
}

/// Returns a function for once a second, which returns the free pages that no thread owns. By itself, mimalloc looks at
/// the time only while it is in use.
pub fn overdue_returner() -> impl FnMut() {
    || {
        // Threads that mimalloc does not know yet cannot collect.
        // SAFETY: the call has no preconditions, and does nothing for a known thread.
        unsafe { mi_thread_init() };
        mimalloc::collect(true);
    }
}
