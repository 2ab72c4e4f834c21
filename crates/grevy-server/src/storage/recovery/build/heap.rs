//! Asks the system to prepare the memory for a large tree while the tree is built.
//!
//! The tree takes its memory in small pieces, and the system hands it out page by page. For ten million znodes, that
//! took longer than all other work of the building thread. So the heap grows in large steps, and another thread asks
//! for all pages of a step at once. This saves a third of the time of a restart. Huge pages were slower, in a virtual
//! machine that returns its free memory to the host.
//!
//! This works only with glibc, and only its main thread has such a heap.

/// The smallest snapshot for which this pays, in bytes.
pub(super) const LARGE: u64 = 128 << 20;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(super) use glibc::Heap;

/// Returns the pages of a freed tree to the system. glibc would keep them for the threads that built that tree.
pub fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::malloc_trim(0);
}

/// Does nothing.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(super) struct Heap;

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
impl Heap {
    pub(super) fn begin() -> Option<Self> {
        None
    }

    pub(super) fn follow(&mut self) {}
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(
    unsafe_code,
    reason = "nothing safe does this; see above for what it saves"
)]
mod glibc {
    use std::ffi::{c_int, c_void};
    use std::ops::Range;
    use std::sync::mpsc::{self, Sender};
    use std::thread::{self, JoinHandle};

    /// From `malloc.h`: by how much more than needed the heap grows.
    const M_TOP_PAD: c_int = -2;
    /// Values of that setting in bytes: while a tree is built, and otherwise.
    const STEP: c_int = 64 << 20;
    const USUAL: c_int = 128 << 10;
    /// From `mman.h`: asks for pages now.
    const MADV_POPULATE_WRITE: c_int = 23;
    /// Bytes to ask for at a time; a multiple of every size of pages. The heap cannot grow meanwhile.
    const PIECE: usize = 1 << 20;

    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        pub safe fn malloc_trim(pad: usize) -> c_int;
        fn sbrk(increment: isize) -> *mut c_void;
        fn madvise(start: *mut c_void, len: usize, advice: c_int) -> c_int;
    }

    /// The heap while it grows in large steps.
    pub struct Heap {
        /// Its end at the last look.
        end: usize,
        filler: Option<(Sender<Range<usize>>, JoinHandle<()>)>,
    }

    impl Heap {
        /// Begins with large steps; `None` in other threads than the main one, or if the system refuses a thread.
        pub fn begin() -> Option<Self> {
            if thread::current().name() != Some("main") {
                return None;
            }
            let (steps, new) = mpsc::channel::<Range<usize>>();
            let filler = thread::Builder::new().name("fill-heap".to_owned());
            let filler = filler.spawn(move || new.into_iter().for_each(fill)).ok()?;
            mallopt(M_TOP_PAD, STEP);
            Some(Self {
                end: end(),
                filler: Some((steps, filler)),
            })
        }

        /// Asks the system to prepare the memory by which the heap has grown since the last call.
        pub fn follow(&mut self) {
            let before = std::mem::replace(&mut self.end, end());
            let step = before.next_multiple_of(PIECE)..self.end - self.end % PIECE;
            if let Some((steps, _)) = &self.filler
                && !step.is_empty()
            {
                // The thread ends only after the sender is gone.
                let _ = steps.send(step);
            }
        }
    }

    impl Drop for Heap {
        /// Returns the rest of the last step to the system.
        fn drop(&mut self) {
            if let Some((steps, filler)) = self.filler.take() {
                drop(steps);
                let _ = filler.join();
            }
            mallopt(M_TOP_PAD, USUAL);
            malloc_trim(0);
        }
    }

    fn end() -> usize {
        // SAFETY: without an increment, the call changes nothing.
        unsafe { sbrk(0) }.addr()
    }

    /// Fills a step from its end, because the tree takes it from its start. Ignores errors: a system that does not
    /// know the request hands out pages as usual.
    fn fill(step: Range<usize>) {
        for start in step.step_by(PIECE).rev() {
            let start = std::ptr::without_provenance_mut(start);
            // SAFETY: the request changes the content of no memory, whoever has it by now.
            unsafe { madvise(start, PIECE, MADV_POPULATE_WRITE) };
        }
    }
}
