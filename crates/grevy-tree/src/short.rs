//! Compares and copies short byte strings, such as names and paths, without calling the C library.
//!
//! A call takes longer than the work itself, and the packages use musl, which compares byte by byte.

/// Compares two strings. Calling `memcmp` for short ones took a twentieth of the time of a pipelined read.
#[inline]
pub(crate) fn are_equal(one: &[u8], other: &[u8]) -> bool {
    fn ends<const N: usize>(bytes: &[u8]) -> (Option<&[u8; N]>, Option<&[u8; N]>) {
        (bytes.first_chunk(), bytes.last_chunk())
    }
    match one.len() {
        len if len != other.len() => false,
        2..4 => ends::<2>(one) == ends(other),
        4..8 => ends::<4>(one) == ends(other),
        8..16 => ends::<8>(one) == ends(other),
        16..=32 => ends::<16>(one) == ends(other),
        33..=64 => ends::<32>(one) == ends(other),
        _ => one == other,
    }
}

/// Copies a string to the start of `to`, which must be long enough.
#[inline]
pub(crate) fn copy(from: &[u8], to: &mut [u8]) {
    fn ends<const N: usize>(from: &[u8], to: &mut [u8]) {
        if let (Some(from), Some(to)) = (from.first_chunk::<N>(), to.first_chunk_mut()) {
            *to = *from;
        }
        if let (Some(from), Some(to)) = (from.last_chunk::<N>(), to.last_chunk_mut()) {
            *to = *from;
        }
    }
    let to = &mut to[..from.len()];
    match from.len() {
        0 => {}
        1 => to[0] = from[0],
        2..4 => ends::<2>(from, to),
        4..8 => ends::<4>(from, to),
        8..16 => ends::<8>(from, to),
        16..32 => ends::<16>(from, to),
        32..64 => ends::<32>(from, to),
        64..=128 => ends::<64>(from, to),
        _ => to.copy_from_slice(from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_differ_in_any_byte_or_in_length_are_not_equal() {
        let all = [b'a'; 70];
        for len in 1..all.len() {
            assert!(are_equal(&all[..len], &all[1..=len]));
            assert!(!are_equal(&all[..len], &all[..=len]));
            for at in 0..len {
                let mut other = all;
                other[at] = b'b';
                assert!(!are_equal(&all[..len], &other[..len]), "{at} of {len}");
            }
        }
    }

    #[test]
    fn strings_of_any_length_are_copied_whole_and_nothing_else_changes() {
        let all: [u8; 140] = core::array::from_fn(|at| at as u8 + 1);
        for len in 0..=all.len() {
            let mut to = [0; 140];
            copy(&all[..len], &mut to);
            assert_eq!(to[..len], all[..len]);
            assert!(to[len..].iter().all(|byte| *byte == 0), "{len}");
        }
    }
}
