//! A worker's buffer for encoding replies. Connections borrow the buffer, so that idle ones hold none.

use crate::threads;
use std::cell::RefCell;
use std::sync::LazyLock;

/// The largest buffer that a worker keeps, in bytes. All workers together keep 16 MiB at most.
static KEPT_REPLIES: LazyLock<usize> = LazyLock::new(|| (16 << 20) / threads::workers().max(8));

thread_local! {
    /// The buffer; `None` in threads that only send.
    static REPLIES: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

/// Gives a connection the worker's reply buffer to write into.
pub(super) fn lend(output: &mut Vec<u8>) {
    if output.capacity() == 0 {
        *output = REPLIES.replace(Some(Vec::new())).unwrap_or_default();
    }
}

/// Takes the buffer back, so that an idle connection has none.
pub(super) fn give_back(output: &mut Vec<u8>) {
    let buffer = std::mem::take(output);
    REPLIES.with_borrow_mut(|kept| {
        if let Some(kept) = kept
            && (kept.capacity() + 1..=*KEPT_REPLIES).contains(&buffer.capacity())
        {
            *kept = buffer;
        }
    });
}
