//! Has another thread ask the system for a large tree's memory, while the tree is built.
//!
//! The tree takes its memory in small pieces, and the system hands it out page by page. For ten million znodes, that
//! takes longer than all other work of the building thread. Asking for many pages at once is also a third cheaper.
//! Huge pages gained little in virtual machines that return their free memory to the host.

use super::library::Filler;
use rustix::mm::{Advice, madvise};
use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// A start that ends sooner has no large tree.
const SHORT: Duration = Duration::from_millis(30);
/// Time between two looks at the memory that the tree takes.
const INTERVAL: Duration = Duration::from_millis(2);

/// Runs `start`, and meanwhile prepares the memory that it will take. Only the main thread gains by that with glibc.
pub fn with_pages_ahead<T>(start: impl FnOnce() -> T) -> T {
    let (running, end) = mpsc::channel::<()>();
    let fill = move || {
        let goes_on = |wait| end.recv_timeout(wait) == Err(RecvTimeoutError::Timeout);
        if goes_on(SHORT) {
            let mut filler = Filler::default();
            while goes_on(INTERVAL) {
                filler.fill();
            }
        }
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new().name("fill-heap".to_owned());
        // Without the thread, the start only takes longer.
        let _ = thread.spawn_scoped(scope, fill);
        let _running = running;
        start()
    })
}

/// Asks for all pages that hold these addresses. A system that does not know the request hands them out as usual.
pub(super) fn populate(addresses: Range<usize>) {
    let first = addresses.start - addresses.start % rustix::param::page_size();
    let (start, len) = (
        std::ptr::without_provenance_mut(first),
        addresses.end - first,
    );
    // SAFETY: the request changes the content of no memory, whoever has it by now.
    let _ = unsafe { madvise(start, len, Advice::LinuxPopulateWrite) };
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt as _;

    /// Whether the system has handed out the page with this address.
    fn is_present(address: usize) -> bool {
        let (map, mut entry) = (std::fs::File::open("/proc/self/pagemap").unwrap(), [0; 8]);
        let page = (address / rustix::param::page_size()) as u64;
        map.read_exact_at(&mut entry, page * 8).unwrap();
        u64::from_ne_bytes(entry) >> 63 == 1
    }

    #[test]
    fn pages_at_both_ends_of_a_range_are_handed_out_and_keep_their_content() {
        // SAFETY: no memory is named. Linux knows the request from 5.14 on.
        if unsafe { madvise(std::ptr::null_mut(), 0, Advice::LinuxPopulateWrite) }.is_err() {
            return;
        }
        // A block of this size is mapped on its own, and has no pages until they are used.
        let mut block = vec![0_u8; 64 << 20];
        let (first, last) = ((8 << 20) + 100, (40 << 20) + 100);
        block[20 << 20] = 7;
        let start = std::hint::black_box(block.as_ptr()).addr();
        assert!(!is_present(start + first) && !is_present(start + last));
        populate(start + first..start + last + 1);
        assert!(is_present(start + first) && is_present(start + last));
        assert!(!is_present(start + (50 << 20)));
        assert_eq!(block[20 << 20], 7);
    }
}
