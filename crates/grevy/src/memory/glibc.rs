//! The allocator of glibc, with an addition for servers.
//!
//! glibc returns a free block at once or never. It keeps those that lie between blocks in use: 150 MB after 1,000
//! clients had not read their events. Its remedy, `malloc_trim`, stops allocations while it looks at every free block:
//! 0.9 s for a million.
//!
//! Most blocks therefore become [spares](super::spares) first. A spare that nobody needs for one or two seconds returns
//! its whole pages to the system. Only then does glibc get the block back.

#![expect(
    unsafe_code,
    reason = "nothing safe does this; the comments above and in the parent module say what it saves"
)]

use super::spares::{SIZES, Spares, rounded};
use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::{c_int, c_void};
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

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
static ALLOCATOR: Allocator = Allocator;
static KEEPS_SPARES: AtomicBool = AtomicBool::new(false);
static SPARES: Mutex<Spares<Block>> = Mutex::new(Spares::new());

/// Has glibc return large blocks. Also keeps spares from now on, if a thread calls [`return_unused`] for them.
pub fn begin(has_thread: bool) {
    mallopt(M_MMAP_THRESHOLD, 256 << 10);
    // Each worker has a heap of its own, whose end serves the small blocks of its next batch.
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    let kept_mib = (16 / processors).clamp(1, 8) as c_int;
    mallopt(M_TRIM_THRESHOLD, kept_mib << 20);
    KEEPS_SPARES.store(has_thread, Ordering::Relaxed);
}

/// Returns the spares that nobody has needed since the last call.
pub fn return_unused() {
    // Holds the lock for one block at a time, and not while the system works.
    std::iter::from_fn(|| spares().take_old()).for_each(Block::free_with_pages);
    spares().age();
}

fn spares() -> MutexGuard<'static, Spares<Block>> {
    SPARES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn can_be_spare(size: usize) -> bool {
    SIZES.contains(&size) && KEEPS_SPARES.load(Ordering::Relaxed)
}

#[inline(never)]
fn spare_or_new(size: usize) -> *mut c_void {
    let spare = spares().take(size);
    spare.map_or_else(|| malloc(rounded(size)), |block| block.0)
}

/// Keeps a block that was asked for with `size`, or returns it.
#[inline(never)]
fn keep_or_return(block: Block, size: usize) {
    // The block may be from before `begin`, and have less than the rounded size.
    let size = block.bytes().min(rounded(size));
    let kept = spares().keep(block, size);
    kept.unwrap_or_else(Block::free_with_pages);
}

struct Allocator;

// SAFETY: a block with more alignment than `malloc` gives comes from `System` and goes back there. Each other block
// comes from glibc, has at least the size that was asked for, and has one owner at a time.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match layout.size() {
            // SAFETY: the caller has the same duties towards `System`.
            _ if layout.align() > ALIGNED => unsafe { System.alloc(layout) },
            size if can_be_spare(size) => spare_or_new(size).cast(),
            size => malloc(size.max(ALIGNED)).cast(),
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if layout.align() > ALIGNED {
            // SAFETY: as in `alloc`.
            return unsafe { System.alloc_zeroed(layout) };
        }
        // Takes no spare: new pages are zero already, and need no memory until they are written.
        calloc(rounded(layout.size()).max(ALIGNED), 1).cast()
    }

    #[inline]
    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        match layout.size() {
            // SAFETY: as in `alloc`.
            _ if layout.align() > ALIGNED => unsafe { System.dealloc(start, layout) },
            size if can_be_spare(size) => keep_or_return(Block(start.cast()), size),
            _ => Block(start.cast()).free(),
        }
    }

    #[inline]
    unsafe fn realloc(&self, start: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if layout.align() > ALIGNED {
            // SAFETY: as in `alloc`.
            return unsafe { System.realloc(start, layout, size) };
        }
        let (old, shared) = (layout.size(), layout.size().min(size));
        if shared > COPIED || !can_be_spare(old) && !can_be_spare(size) {
            // SAFETY: the caller owns the block, which is from glibc.
            return unsafe { realloc(start.cast(), rounded(size).max(ALIGNED)) }.cast();
        }
        // glibc would use no spare, and keep the pages that the block leaves.
        // SAFETY: the caller promises a size that is valid with this alignment, and not zero.
        let new = unsafe { self.alloc(Layout::from_size_align_unchecked(size, layout.align())) };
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
        let small = *SIZES.start();
        let sizes = [1, small - 1, small, 70_001, 300_000, COPIED + 1, COPIED * 2];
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
