//! Writes output that is in several pieces: long data of znodes, and events that are shared or behind much other output.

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
        return write(&[IoSlice::new(&tail[*sent..])]).inspect(|written| *sent += written);
    }
    let mut slices: Vec<_> = output.pieces().take(AT_ONCE).map(IoSlice::new).collect();
    let mut unsent = &mut slices[..];
    IoSlice::advance_slices(&mut unsent, *sent);
    let written = write(unsent)?;
    *sent += written;
    *sent -= output.drop_pieces(*sent);
    Ok(written)
}
