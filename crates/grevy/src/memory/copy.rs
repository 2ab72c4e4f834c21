//! Replaces `memcpy` and `memmove` of musl on x86-64, which the packages would use otherwise.
//!
//! musl moves single bytes until the target is aligned, and then uses an instruction that takes long to start. Making room in a
//! list goes byte by byte altogether. With this code, loading a large snapshot takes a fifth less time, and a long setACL a third less.
//!
//! The code is in assembly, because the compiler may turn any copy in Rust into a call of these very functions.
//! It needs only SSE2, which each x86-64 processor has.

use std::arch::naked_asm;
use std::ffi::c_void;

/// Length from which on `rep movsq` is faster than a loop, in bytes.
const LONG: usize = 1024;

/// Copies `len` bytes, and returns `to`.
///
/// # Safety
/// As for [`std::ptr::copy`].
#[cfg(target_env = "musl")]
#[unsafe(no_mangle)]
#[unsafe(naked)]
unsafe extern "C" fn memcpy(to: *mut c_void, from: *const c_void, len: usize) -> *mut c_void {
    naked_asm!("jmp {}", sym memmove)
}

/// Copies `len` bytes, also between ranges that overlap, and returns `to`. Touches no byte outside of the two ranges.
///
/// Both ends of the source are read first and written last. They may overlap each other and the middle, so no length needs single bytes.
///
/// # Safety
/// As for [`std::ptr::copy`].
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
#[unsafe(naked)]
unsafe extern "C" fn memmove(to: *mut c_void, from: *const c_void, len: usize) -> *mut c_void {
    // The arguments are in rdi, rsi and rdx.
    naked_asm!(
        "   mov rax, rdi
            cmp rdx, 16
            jb .Lbelow_16
            movups xmm0, [rsi]
            movups xmm1, [rsi + rdx - 16]
            cmp rdx, 32
            jbe .Lends_of_16
            movups xmm2, [rsi + 16]
            movups xmm3, [rsi + rdx - 32]
            cmp rdx, 64
            ja .Lmiddle
        .Lends_of_32:
            movups [rax + 16], xmm2
            movups [rax + rdx - 32], xmm3
        .Lends_of_16:
            movups [rax], xmm0
            movups [rax + rdx - 16], xmm1
            ret",
        // The middle goes from the offset in rcx to the one in r8. A target that begins within the source is filled from its end.
        ".Lmiddle:
            mov ecx, 32
            lea r8, [rdx - 32]
            mov r9, rdi
            sub r9, rsi
            cmp r9, rdx
            jb .Lbackwards
            cmp rdx, {long}
            jb .Lforwards
            neg r9
            cmp r9, rdx
            jae .Llong_and_apart
        .Lforwards:
            movups xmm4, [rsi + rcx]
            movups xmm5, [rsi + rcx + 16]
            movups [rdi + rcx], xmm4
            movups [rdi + rcx + 16], xmm5
            add rcx, 32
            cmp rcx, r8
            jb .Lforwards
            jmp .Lends_of_32
        .Lbackwards:
            sub r8, 32
            movups xmm4, [rsi + r8]
            movups xmm5, [rsi + r8 + 16]
            movups [rdi + r8], xmm4
            movups [rdi + r8 + 16], xmm5
            cmp rcx, r8
            jb .Lbackwards
            jmp .Lends_of_32",
        // Whole words are copied from an aligned target on. r9 has the distance from the target to the source.
        ".Llong_and_apart:
            add rdi, 32
            and rdi, -32
            lea rsi, [rdi + r9]
            lea rcx, [rax + rdx]
            sub rcx, rdi
            shr rcx, 3
            rep movsq
            jmp .Lends_of_32",
        ".Lbelow_16:
            cmp edx, 8
            jb .Lbelow_8
            mov rcx, [rsi]
            mov rsi, [rsi + rdx - 8]
            mov [rdi], rcx
            mov [rdi + rdx - 8], rsi
            ret
        .Lbelow_8:
            cmp edx, 4
            jb .Lbelow_4
            mov ecx, [rsi]
            mov esi, [rsi + rdx - 4]
            mov [rdi], ecx
            mov [rdi + rdx - 4], esi
            ret
        .Lbelow_4:
            cmp edx, 1
            jb .Ldone
            movzx ecx, byte ptr [rsi]
            je .Lfirst_byte
            movzx esi, word ptr [rsi + rdx - 2]
            mov [rdi + rdx - 2], si
        .Lfirst_byte:
            mov [rdi], cl
        .Ldone:
            ret",
        long = const LONG,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ptr;

    /// Lengths around every limit between two ways of copying.
    fn lengths() -> impl Iterator<Item = usize> {
        (0..200).chain(LONG - 40..LONG + 40)
    }

    #[test]
    fn any_length_alignment_and_overlap_is_copied_and_nothing_else_changes() {
        let before: Vec<u8> = (0..4 * LONG).map(|at| (at % 251) as u8).collect();
        for len in lengths() {
            let distances = (0..70).chain([len / 2, len.saturating_sub(1), len, len + 1, len + 37]);
            let pairs = distances.flat_map(|it| (32..64).map(move |low| (low, low + it)));
            for (to, from) in pairs.flat_map(|(low, high)| [(low, high), (high, low)]) {
                let mut after = before.clone();
                let start = after.as_mut_ptr();
                // SAFETY: both ranges lie within `after`.
                let returned =
                    unsafe { memmove(start.add(to).cast(), start.add(from).cast(), len) };
                assert!(
                    returned.cast() == start.wrapping_add(to)
                        && after[..to] == before[..to]
                        && after[to..][..len] == before[from..][..len]
                        && after[to + len..] == before[to + len..],
                    "{len} bytes from {from} to {to}"
                );
            }
        }
    }

    #[test]
    fn ranges_beside_forbidden_pages_are_copied() {
        use rustix::mm::{MapFlags, MprotectFlags, ProtFlags, mmap_anonymous, mprotect, munmap};
        let page = rustix::param::page_size();
        // SAFETY: the pages are new, and all ranges lie within the middle one.
        unsafe {
            let pages = mmap_anonymous(
                ptr::null_mut(),
                3 * page,
                ProtFlags::empty(),
                MapFlags::PRIVATE,
            )
            .unwrap();
            mprotect(
                pages.add(page),
                page,
                MprotectFlags::READ | MprotectFlags::WRITE,
            )
            .unwrap();
            let first = pages.add(page).cast::<u8>();
            for len in lengths() {
                let last = first.add(page - len);
                let pairs = [(first, last), (first, first.add(1)), (last.sub(1), last)];
                for (to, from) in pairs
                    .into_iter()
                    .flat_map(|(low, high)| [(low, high), (high, low)])
                {
                    first.write_bytes(0, page);
                    from.write_bytes(1, len);
                    memmove(to.cast(), from.cast(), len);
                    assert_eq!(std::slice::from_raw_parts(to, len), vec![1; len]);
                }
            }
            munmap(pages, 3 * page).unwrap();
        }
    }
}
