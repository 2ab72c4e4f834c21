//! Asks the processor to load memory into its cache, without waiting for the result.

use alloc::vec::Vec;

/// The distance at which free memory is asked for, in bytes.
const ROOM_AHEAD: usize = 1024;
/// The number of bytes that a processor loads from memory at once.
const CACHE_LINE: usize = 64;
/// Most bytes of a value to ask for. The processor finds out by itself that more will follow.
const MOST: usize = 4 * CACHE_LINE;

/// Asks for the memory of a value, or for the beginning of a long one. Only affects speed.
#[inline]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = core::ptr::from_ref(value).cast::<u8>();
    let last = size_of_val(value).min(MOST).saturating_sub(1);
    // A value need not begin with a line. Asking for one line twice is cheaper than looking at the address.
    for number in 0..last.div_ceil(CACHE_LINE) {
        line(start.wrapping_add(number * CACHE_LINE));
    }
    line(start.wrapping_add(last));
}

/// Asks for as many bytes as [`prefetch`] does at most, `ahead` bytes into a text that is read in order.
#[inline]
pub(crate) fn prefetch_text(text: &[u8], ahead: usize) {
    if let Some(soon) = text.get(ahead..ahead + MOST) {
        prefetch(soon);
    }
}

/// Asks for the free memory of a list that will be written soon, if the list keeps growing.
#[inline]
pub(crate) fn prefetch_room<T>(list: &mut Vec<T>) {
    let each = size_of::<T>();
    let room = list.spare_capacity_mut();
    if let Some(soon) = room.get(ROOM_AHEAD / each..(ROOM_AHEAD + 2 * CACHE_LINE) / each) {
        prefetch(soon);
    }
}

/// Asks for the line with this address.
#[cfg(target_arch = "x86_64")]
#[expect(
    unsafe_code,
    reason = "plain loads wait for each other; loading znodes ahead took twice the time with them"
)]
#[inline]
fn line(address: *const u8) {
    use core::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: the instruction changes nothing and never faults. Each x86-64 processor has it.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) }
}

/// Asks for the line with this address.
#[cfg(target_arch = "aarch64")]
#[expect(unsafe_code, reason = "as for x86-64")]
#[inline]
fn line(address: *const u8) {
    // SAFETY: the instruction changes nothing and never faults. Each AArch64 processor has it.
    unsafe {
        core::arch::asm!(
            "prfm pldl1keep, [{}]",
            in(reg) address,
            options(nostack, readonly, preserves_flags)
        );
    }
}

/// Does nothing.
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn line(_: *const u8) {}
