//! Systems other than Linux are left to their allocators.

/// Does nothing.
pub fn return_when_unused() {}
