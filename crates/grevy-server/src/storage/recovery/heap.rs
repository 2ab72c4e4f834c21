//! Returns the memory of a freed tree to the system.

/// Returns all free pages. glibc would keep them for the threads that built the tree, and others could not use them.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(
    unsafe_code,
    reason = "nothing safe does this; the next tree would double the memory"
)]
pub(super) fn trim() {
    unsafe extern "C" {
        safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    malloc_trim(0);
}

/// Does nothing, because other allocators need no help.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(super) fn trim() {}
