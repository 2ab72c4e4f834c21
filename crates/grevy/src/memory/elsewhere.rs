//! Systems other than Linux are left to their allocators.

/// Does nothing.
pub fn return_when_unused() {}

/// Does nothing.
pub fn avoid_huge_pages() {}
