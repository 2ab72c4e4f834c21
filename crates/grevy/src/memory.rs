//! Returns a server's free memory to the system, a moment after its last use.
//!
//! Allocators keep free memory by default: 200 clients that wrote 1 MB values left 236 MB behind. If they
//! return it at once, writing such a value takes four times the processor time. They are set to return it
//! quickly all the same, and a [layer](allocator) above them keeps a bounded amount for a second or two.

#![expect(
    unsafe_code,
    reason = "nothing safe does this; see above for what it saves"
)]

mod ahead;
mod allocator;
#[cfg(all(target_arch = "x86_64", any(target_env = "musl", test)))]
mod copy;
#[cfg(target_env = "gnu")]
mod glibc;
#[cfg(target_env = "musl")]
mod musl;
mod spares;
#[cfg(any(target_env = "musl", test))]
mod stock;

pub use ahead::with_pages_ahead;
#[cfg(target_env = "gnu")]
use glibc as library;
#[cfg(target_env = "musl")]
use musl as library;

/// Has free memory returned from now on.
pub fn return_when_unused() {
    avoid_huge_pages();
    library::return_when_free();
    allocator::keep_spares(grevy_server::budget::Budget::default().spares());
}

/// Has the system hand out no huge pages. They hold on to free memory: with them, 1,000 clients that did not read
/// cost the packaged server 230 MiB instead of 160. Ten million znodes took a sixth more memory, and longer to load.
fn avoid_huge_pages() {
    // A system that refuses this has no huge pages, or keeps them.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
