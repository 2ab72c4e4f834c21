//! The allocator of glibc, with two additions for servers.
//!
//! - Large blocks become [spares](super::spares) for a second or two. glibc would return them at once, or never.
//! - glibc keeps free blocks that lie between blocks in use: 150 MB after 1,000 clients had not read their events.
//!   Beyond a few of them, their pages are returned just before they become free. glibc's own way, `malloc_trim`,
//!   stops all allocations while it looks at every free block: 0.9 s for a million.

#![expect(
    unsafe_code,
    reason = "nothing safe does this; the comments above and in the parent module say what it saves"
)]

use super::spares::{LARGE, Spares};
use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::{c_int, c_void};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Blocks of fewer bytes are left to glibc. They have hardly a whole page.
const SMALL: usize = 16 << 10;
/// Most bytes of free blocks that keep their pages, apart from spares.
const RESIDENT: usize = 8 << 20;
/// Blocks of more bytes change their size without being copied, which could keep others waiting.
const COPIED: usize = 2 << 20;
/// The alignment that `malloc` gives to blocks of at least this size, in bytes. Hash tables need 16.
const ALIGNED: usize = 2 * size_of::<usize>();

/// From `malloc.h`: how much free memory at the end of a heap is kept.
const M_TRIM_THRESHOLD: c_int = -1;
/// From `malloc.h`: from which size on a block is mapped on its own.
const M_MMAP_THRESHOLD: c_int = -3;
/// From `mman.h`: the content of these pages is no longer needed.
const MADV_DONTNEED: c_int = 4;

unsafe extern "C" {
    safe fn getpagesize() -> c_int;
    safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    safe fn malloc(size: usize) -> *mut c_void;
    safe fn calloc(count: usize, size: usize) -> *mut c_void;
    fn realloc(block: *mut c_void, size: usize) -> *mut c_void;
    fn free(block: *mut c_void);
    fn malloc_usable_size(block: *mut c_void) -> usize;
    fn madvise(start: *mut c_void, len: usize, advice: c_int) -> c_int;
}

#[global_allocator]
static ALLOCATOR: Allocator = Allocator::new();

/// Turns the additions on if [`return_unused`] `is_called` from now on. Has glibc return large blocks in any case.
pub fn begin(is_called: bool) {
    mallopt(M_MMAP_THRESHOLD, LARGE as c_int);
    mallopt(M_TRIM_THRESHOLD, 1 << 20);
    ALLOCATOR.is_on.store(is_called, Relaxed);
}

/// Returns the spares that nobody has needed since the last call.
pub fn return_unused() {
    ALLOCATOR.return_unused();
}

struct Allocator {
    is_on: AtomicBool,
    spares: Mutex<Spares<Block>>,
    /// Bytes of free blocks that have kept their pages. An estimate: glibc does not tell which block it hands out.
    resident: AtomicUsize,
}

impl Allocator {
    const fn new() -> Self {
        Self {
            is_on: AtomicBool::new(false),
            spares: Mutex::new(Spares::new()),
            resident: AtomicUsize::new(0),
        }
    }

    fn spares(&self) -> MutexGuard<'_, Spares<Block>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn return_unused(&self) {
        // Holds the lock for one block at a time, and not while the system works.
        std::iter::from_fn(|| self.spares().take_old()).for_each(Block::free_with_pages);
        self.spares().age();
    }

    /// Counts a new block of so many bytes.
    fn count(&self, size: usize) {
        if (SMALL..LARGE).contains(&size) {
            let less = |bytes: usize| Some(bytes.saturating_sub(size));
            let _ = self.resident.fetch_update(Relaxed, Relaxed, less);
        }
    }

    #[inline(never)]
    fn take(&self, size: usize) -> *mut c_void {
        if size >= LARGE
            && let Some(block) = self.spares().take(size)
        {
            return block.0;
        }
        self.count(size);
        malloc(size)
    }

    /// Takes back a block that was asked for with `size`.
    #[inline(never)]
    fn take_back(&self, block: Block, size: usize) {
        if size >= LARGE {
            let bytes = block.bytes();
            let kept = self.spares().keep(block, bytes);
            return kept.unwrap_or_else(Block::free_with_pages);
        }
        let more = |bytes: usize| Some(bytes + size).filter(|bytes| *bytes <= RESIDENT);
        match self.resident.fetch_update(Relaxed, Relaxed, more) {
            Ok(_) => block.free(),
            Err(_) => block.free_with_pages(),
        }
    }

    fn cares_for(&self, size: usize) -> bool {
        size >= SMALL && self.is_on.load(Relaxed)
    }
}

// SAFETY: a block with more alignment than `malloc` gives comes from `System` and goes back there. Each other block
// comes from glibc, has at least the size that was asked for, and has one owner at a time.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match layout.size() {
            // SAFETY: the caller has the same duties towards `System`.
            _ if layout.align() > ALIGNED => unsafe { System.alloc(layout) },
            size if self.cares_for(size) => self.take(size).cast(),
            size => malloc(size.max(ALIGNED)).cast(),
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if layout.align() > ALIGNED {
            // SAFETY: as in `alloc`.
            return unsafe { System.alloc_zeroed(layout) };
        }
        self.count(layout.size());
        calloc(layout.size().max(ALIGNED), 1).cast()
    }

    #[inline]
    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        match layout.size() {
            // SAFETY: as in `alloc`.
            _ if layout.align() > ALIGNED => unsafe { System.dealloc(start, layout) },
            size if self.cares_for(size) => self.take_back(Block(start.cast()), size),
            _ => Block(start.cast()).free(),
        }
    }

    #[inline]
    unsafe fn realloc(&self, start: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if layout.align() > ALIGNED {
            // SAFETY: as in `alloc`.
            return unsafe { System.realloc(start, layout, size) };
        }
        let shared = layout.size().min(size);
        if shared > COPIED || !self.cares_for(layout.size().max(size)) {
            // SAFETY: the caller owns the block, which is from glibc.
            return unsafe { realloc(start.cast(), size.max(ALIGNED)) }.cast();
        }
        // glibc would use no spare, and keep the pages that the block leaves.
        let new: *mut u8 = self.take(size.max(ALIGNED)).cast();
        if !new.is_null() {
            // SAFETY: both blocks have at least `shared` bytes, and the caller gives up the old one.
            unsafe {
                new.copy_from_nonoverlapping(start, shared);
                self.dealloc(start, layout);
            }
        }
        new
    }
}

/// Owns memory from glibc that the program no longer uses.
struct Block(*mut c_void);

// SAFETY: any thread may use and free memory from glibc.
unsafe impl Send for Block {}

impl Block {
    fn bytes(&self) -> usize {
        // SAFETY: the block is from glibc and not yet free.
        unsafe { malloc_usable_size(self.0) }
    }

    fn free(self) {
        // SAFETY: the block is from glibc, and its only owner ends here.
        unsafe { free(self.0) }
    }

    /// Returns all whole pages in the block to the system, and frees the block.
    fn free_with_pages(self) {
        let page = getpagesize() as usize;
        let before = self.0.addr().next_multiple_of(page) - self.0.addr();
        let len = self.bytes().saturating_sub(before) / page * page;
        // SAFETY: the pages lie within the block, whose content nobody needs. After an error, they just stay.
        unsafe { madvise(self.0.wrapping_byte_add(before), len, MADV_DONTNEED) };
        self.free();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the allocator of this test program, as a server does.
    #[test]
    fn blocks_keep_their_content_while_their_neighbours_change_and_go() {
        begin(true);
        let sizes = [1, SMALL - 1, SMALL, 70_001, LARGE - 1, LARGE, COPIED + 1];
        let churn = |mark: u8| {
            let mut all: Vec<Vec<u8>> = Vec::new();
            for (from, to) in sizes.iter().flat_map(|from| sizes.map(|to| (*from, to))) {
                let mut bytes = vec![mark; from];
                bytes.reserve_exact(to.saturating_sub(from));
                bytes.resize(to, mark);
                bytes.shrink_to_fit();
                all.extend([bytes.clone(), bytes]);
                assert!(vec![0_u8; to] == [0].repeat(to), "{to} zeros");
            }
            // Frees every second block, with its pages.
            ALLOCATOR.resident.store(RESIDENT, Relaxed);
            let kept: Vec<_> = all.into_iter().step_by(2).collect();
            return_unused();
            return_unused();
            assert!(kept.iter().all(|it| *it == [mark].repeat(it.len())));
        };
        std::thread::scope(|scope| {
            for mark in 1..=3 {
                scope.spawn(move || churn(mark));
            }
        });
    }

    #[test]
    fn blocks_with_much_alignment_have_it() {
        #[repr(align(4096))]
        struct Page(u8);
        begin(true);
        let mut pages = Vec::new();
        for _ in 0..1000 {
            pages.push(Page(7));
            assert_eq!(pages.as_ptr().addr() % 4096, 0);
        }
        assert!(pages.iter().all(|page| page.0 == 7));
    }
}
