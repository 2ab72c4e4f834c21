//! Gives memory of lists back, so rarely that each removal takes constant time on average.

use alloc::vec::Vec;

/// Frees the room of a list that is mostly unused.
pub(crate) fn shrink<T>(list: &mut Vec<T>) {
    if list.len() < list.capacity() / 4 {
        list.shrink_to(list.len() * 2);
    }
}
