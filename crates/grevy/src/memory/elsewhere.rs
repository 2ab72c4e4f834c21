//! Systems other than Linux are left to their allocators.

/// Does nothing.
pub fn return_when_unused() {}

/// Only runs `start`.
pub fn with_pages_ahead<T>(start: impl FnOnce() -> T) -> T {
    start()
}
