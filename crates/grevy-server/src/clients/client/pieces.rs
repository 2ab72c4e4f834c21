//! Writes output that is in several pieces: long data of znodes, and events that are shared or behind much other output.

use super::SENT_AT_ONCE;
use grevy_node::connection::OutputBuffer;
use std::io::{self, IoSlice};

/// Most pieces for one write.
const AT_ONCE: usize = 256;

/// Hands the output behind its first `sent` bytes to `write`, which may take a part. Drops the pieces that are sent.
/// Afterwards, `sent` counts the sent bytes of what is left. Returns the result of `write`.
pub(super) fn write(
    output: &mut OutputBuffer,
    sent: &mut usize,
    write: impl FnOnce(&[IoSlice<'_>]) -> io::Result<usize>,
) -> io::Result<usize> {
    if let Some(tail) = output.only_tail() {
        return write(&[IoSlice::new(share(&tail[*sent..]))]).inspect(|written| *sent += written);
    }
    let written = write(&shares(output.pieces(), *sent))?;
    *sent += written;
    *sent -= output.drop_pieces(*sent);
    Ok(written)
}

/// Returns the first bytes for one write. While a fast reader empties the socket, a write goes on for as long as it has bytes.
#[inline]
pub(super) fn share(unsent: &[u8]) -> &[u8] {
    &unsent[..unsent.len().min(SENT_AT_ONCE)]
}

/// Like [`share`] for the pieces behind their first `sent` bytes.
fn shares<'a>(pieces: impl Iterator<Item = &'a [u8]>, mut sent: usize) -> Vec<IoSlice<'a>> {
    let mut room = SENT_AT_ONCE;
    let cut = |piece: &'a [u8]| {
        let (before, unsent) = piece.split_at(sent.min(piece.len()));
        let len = (room > 0).then_some(unsent.len().min(room))?;
        (sent, room) = (sent - before.len(), room - len);
        Some(IoSlice::new(&unsent[..len]))
    };
    pieces.take(AT_ONCE).map_while(cut).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lengths in the first write of an output whose tail has `len` bytes.
    fn offered(len: usize, is_cut: bool, mut sent: usize) -> Vec<usize> {
        let (mut output, mut lengths) = (OutputBuffer::default(), Vec::new());
        output.tail().resize(len, 7);
        while is_cut && output.cut_piece() {}
        let note = |slices: &[IoSlice<'_>]| {
            lengths.extend(slices.iter().map(|it| it.len()));
            Ok(0)
        };
        write(&mut output, &mut sent, note).unwrap();
        lengths
    }

    #[test]
    fn one_write_gets_no_more_than_a_share_of_a_very_long_output() {
        for (is_cut, sent) in [(false, 0), (false, 5), (true, 0), (true, 5)] {
            let lengths = offered(10 * SENT_AT_ONCE, is_cut, sent);
            assert_eq!(lengths.iter().sum::<usize>(), SENT_AT_ONCE);
        }
        assert_eq!(offered(100, false, 5), [95]);
    }

    #[test]
    fn a_write_begins_behind_the_sent_bytes_of_several_pieces() {
        let pieces = [&b"ab"[..], b"", b"cde", b"f"];
        for sent in 0..=6 {
            let slices = shares(pieces.into_iter(), sent);
            let bytes: Vec<u8> = slices.iter().flat_map(|it| it.to_vec()).collect();
            assert_eq!(bytes, b"abcdef"[sent..]);
        }
    }
}
