//! A layer above the allocator, which turns free blocks into [spares](super::spares).
//!
//! A spare that nobody needs for a second or two returns its whole pages to the system, and then becomes free. glibc
//! would keep the pages of blocks that lie between others: 150 MB after 1,000 clients had not read their events. Its
//! remedy, `malloc_trim`, stops allocations while it looks at every free block: 0.9 s for a million.
//! A busy server therefore never calls that function.

use super::library::{self, Heap};
use super::spares::{SIZES, Spares, rounded};
use std::alloc::{GlobalAlloc, Layout};
use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// Time between two looks for spares that nobody needs.
const INTERVAL: Duration = Duration::from_secs(1);
/// The alignment of spares, in bytes. Hash tables need so much.
const ALIGNED: usize = 16;
/// Blocks of more bytes are left to the heap when their size changes. A copy takes long, and the heap mostly needs none.
const COPIED: usize = 2 << 20;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;
static KEEPS_SPARES: AtomicBool = AtomicBool::new(false);
static SPARES: Mutex<Spares<Block>> = Mutex::new(Spares::new());

/// Keeps so many bytes of spares from now on, unless the system refuses the thread that returns them.
pub fn keep_spares(room: usize) {
    spares().room = room;
    let thread = thread::Builder::new().name("free-memory".to_owned());
    let started = thread.spawn(|| {
        let mut return_overdue = library::overdue_returner();
        loop {
            thread::sleep(INTERVAL);
            return_unused();
            return_overdue();
        }
    });
    KEEPS_SPARES.store(started.is_ok(), Ordering::Relaxed);
}

/// Returns the spares that nobody has needed since the last call.
pub(super) fn return_unused() {
    // Holds the lock for one block at a time, and not while the system works.
    for (block, size) in std::iter::from_fn(|| spares().take_old()) {
        // SAFETY: a spare has the size with which it was kept.
        unsafe { block.free_with_pages(size) };
    }
    spares().age();
}

pub(super) fn spares() -> MutexGuard<'static, Spares<Block>> {
    SPARES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the layout with which the heap knows a block. Similar blocks have equal ones, and can replace each other.
#[inline]
fn in_heap(layout: Layout) -> Layout {
    if layout.size() < *SIZES.start() {
        return layout;
    }
    let (size, align) = (rounded(layout.size()), layout.align().max(ALIGNED));
    // Fails only for sizes that no heap can hand out.
    Layout::from_size_align(size, align).unwrap_or(layout)
}

/// Whether a block with this layout in the heap can be a spare.
#[inline]
fn can_be_spare(layout: Layout) -> bool {
    SIZES.contains(&layout.size())
        && layout.align() == ALIGNED
        && KEEPS_SPARES.load(Ordering::Relaxed)
}

/// The layer. Its methods are not inlined, which would add 1.2 MB to the program.
struct Allocator;

// SAFETY: each block comes from the heap and goes back there with the layout of `in_heap`, which has room for the
// caller's. A spare has no other owner, and serves only requests with its own layout in the heap.
unsafe impl GlobalAlloc for Allocator {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let layout = in_heap(layout);
        if can_be_spare(layout)
            && let Some(Block(start)) = take_spare(layout.size())
        {
            return start;
        }
        // SAFETY: the caller promises a size above zero.
        unsafe { Heap.alloc(layout) }
    }

    /// Takes no spare: the heap need not clear pages that are new.
    #[inline(never)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller promises a size above zero.
        unsafe { Heap.alloc_zeroed(in_heap(layout)) }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        let layout = in_heap(layout);
        // SAFETY: the caller gives up the block, which has this layout in the heap.
        unsafe {
            match can_be_spare(layout) {
                true => Block(start).keep_or_free(layout.size()),
                false => Heap.dealloc(start, layout),
            }
        }
    }

    #[inline(never)]
    unsafe fn realloc(&self, start: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller promises a size that is valid with this alignment.
        let wanted = unsafe { Layout::from_size_align_unchecked(size, layout.align()) };
        let (old, new, shared) = (in_heap(layout), in_heap(wanted), layout.size().min(size));
        if old == new {
            return start;
        }
        let is_for_heap = shared > COPIED || !can_be_spare(old) && !can_be_spare(new);
        if is_for_heap && old.align() == new.align() {
            // SAFETY: the caller owns the block, which has the old layout in the heap.
            return unsafe { Heap.realloc(start, old, new.size()) };
        }
        // SAFETY: the caller's promises are passed on.
        unsafe { resize_by_copy(self, start, layout, size) }
    }
}

/// Moves the content of a block to a new one of `size` bytes.
///
/// # Safety
/// As for [`GlobalAlloc::realloc`].
pub(super) unsafe fn resize_by_copy(
    heap: &impl GlobalAlloc,
    start: *mut u8,
    layout: Layout,
    size: usize,
) -> *mut u8 {
    // SAFETY: the caller promises a valid size above zero, and gives up the old block. Both blocks have the copied bytes.
    unsafe {
        let moved = heap.alloc(Layout::from_size_align_unchecked(size, layout.align()));
        if !moved.is_null() {
            moved.copy_from_nonoverlapping(start, layout.size().min(size));
            heap.dealloc(start, layout);
        }
        moved
    }
}

#[inline(never)]
fn take_spare(size: usize) -> Option<Block> {
    spares().take(size)
}

/// Makes a spare from a new block, after `prepare` has got its addresses. `size` must be that of spares. Returns `false`
/// if the heap or the spares have no room.
#[cfg(any(target_env = "musl", test))]
pub(super) fn add_spare(size: usize, prepare: impl FnOnce(std::ops::Range<usize>)) -> bool {
    let layout = Layout::from_size_align(size, ALIGNED).ok();
    let Some(layout) = layout.filter(|it| can_be_spare(*it) && spares().has_room(size)) else {
        return false;
    };
    // SAFETY: the sizes of spares are above zero.
    let start = unsafe { Heap.alloc(layout) };
    if start.is_null() {
        return false;
    }
    prepare(start.addr()..start.addr() + size);
    // SAFETY: the heap has just handed out the block with this layout.
    unsafe { Block(start).keep_or_free(size) };
    true
}

/// Owns memory from the heap that the program no longer uses.
pub(super) struct Block(*mut u8);

// SAFETY: any thread may use and free memory from the heap.
unsafe impl Send for Block {}

impl Block {
    /// Makes the block a spare, or frees it if there is no room.
    ///
    /// # Safety
    /// The heap must know the block with `size` and the alignment of spares.
    #[inline(never)]
    unsafe fn keep_or_free(self, size: usize) {
        let kept = spares().keep(self, size);
        if let Err(block) = kept {
            // SAFETY: the caller promises this.
            unsafe { block.free_with_pages(size) };
        }
    }

    /// Returns all whole pages in the block to the system, and frees the block.
    ///
    /// # Safety
    /// As for [`Block::keep_or_free`].
    unsafe fn free_with_pages(self, size: usize) {
        /// From `mman.h`: the content of these pages is no longer needed.
        const MADV_DONTNEED: c_int = 4;
        unsafe extern "C" {
            safe fn getpagesize() -> c_int;
            fn madvise(start: *mut c_void, len: usize, advice: c_int) -> c_int;
        }
        let page = getpagesize() as usize;
        let before = self.0.addr().next_multiple_of(page) - self.0.addr();
        let len = size.saturating_sub(before) / page * page;
        // SAFETY: the pages lie within the block, whose content nobody needs. After an error, they just stay.
        unsafe {
            madvise(self.0.wrapping_add(before).cast(), len, MADV_DONTNEED);
            Heap.dealloc(self.0, Layout::from_size_align_unchecked(size, ALIGNED));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the allocator of this test program, as a server does.
    #[test]
    fn blocks_keep_their_content_while_their_neighbours_change_and_go() {
        keep_spares(32 << 20);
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
        keep_spares(32 << 20);
        let mut pages = Vec::new();
        for _ in 0..1000 {
            pages.push(Page(7));
            assert_eq!(pages.as_ptr().addr() % 4096, 0);
        }
        assert!(pages.iter().all(|page| page.0 == 7));
    }
}
