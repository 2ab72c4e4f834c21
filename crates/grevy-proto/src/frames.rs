//! Splits a stream of bytes into frames, for clients.

use alloc::vec::Vec;
use core::fmt;

/// Largest amount of consumed input to keep before the rest is moved to the front, in bytes.
const SLACK: usize = 64 << 10;
/// Largest buffer to keep once all input is consumed, in bytes.
const KEPT: usize = 16 << 20;

/// The error for a frame with a negative length or one above the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BadLength {
    /// The length that the frame announces, in bytes.
    pub claimed: i32,
    /// The limit in bytes.
    pub max: usize,
}

impl fmt::Display for BadLength {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { claimed, max } = self;
        match &claimed.to_be_bytes() {
            b"HTTP" => f.write_str(
                "an HTTP server is at this port; use the port that clientPort names, mostly 2181",
            ),
            // An alert, because the other side expected a handshake.
            [0x15, 3, ..] => f.write_str("the server at this port expects TLS"),
            _ => write!(
                f,
                "a frame claims {claimed} bytes, the limit is {max}; is this a ZooKeeper server?"
            ),
        }
    }
}

impl core::error::Error for BadLength {}

/// Received bytes that are not consumed yet.
#[derive(Debug, Default)]
pub struct Frames {
    buffer: Vec<u8>,
    /// The start of the unread bytes.
    start: usize,
}

impl Frames {
    /// Adds received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.start == self.buffer.len() || self.start > SLACK {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete frame without its length, of at most `max` bytes. `None`: the
    /// frame is not complete yet.
    ///
    /// # Errors
    /// The frame's length is negative or above `max`. The rest of the stream cannot be read.
    pub fn next(&mut self, max: usize) -> Result<Option<Vec<u8>>, BadLength> {
        let rest = self.buffer.get(self.start..).unwrap_or_default();
        let Some((prefix, rest)) = rest.split_first_chunk::<4>() else {
            return Ok(None);
        };
        let claimed = i32::from_be_bytes(*prefix);
        let len = usize::try_from(claimed)
            .ok()
            .filter(|len| *len <= max)
            .ok_or(BadLength { claimed, max })?;
        let Some(frame) = rest.get(..len) else {
            return Ok(None);
        };
        let frame = frame.to_vec();
        self.start += 4 + len;
        if self.is_empty() {
            self.clear();
        }
        Ok(Some(frame))
    }

    /// Whether all received bytes are consumed. Otherwise, a part of a frame is here.
    pub fn is_empty(&self) -> bool {
        self.start == self.buffer.len()
    }

    /// The bytes of the next frame that are here, without its length.
    pub fn begun(&self) -> &[u8] {
        self.buffer.get(self.start + 4..).unwrap_or_default()
    }

    /// Discards everything, for example after the connection was closed.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.buffer.shrink_to(KEPT);
        self.start = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use alloc::vec;

    #[test]
    fn frames_are_found_however_the_stream_is_cut() {
        let stream = [&[0, 0, 0, 1, 7][..], &[0, 0, 0, 0], &[0, 0, 0, 2, 8, 9]].concat();
        for cut in 1..stream.len() {
            let mut frames = Frames::default();
            let mut seen = Vec::new();
            for part in stream.chunks(cut) {
                frames.push(part);
                while let Some(frame) = frames.next(2).expect("good lengths") {
                    seen.push(frame);
                }
            }
            assert_eq!(seen, [vec![7], vec![], vec![8, 9]]);
        }
    }

    #[test]
    fn the_memory_for_a_very_long_frame_is_not_kept() {
        let mut frames = Frames::default();
        frames.push(&(2 * KEPT as u32).to_be_bytes());
        frames.push(&vec![0; 2 * KEPT]);
        assert!(frames.next(usize::MAX).expect("a good length").is_some());
        assert!(frames.buffer.capacity() <= KEPT);
    }

    #[test]
    fn other_protocols_are_named() {
        for (answer, expected) in [
            (*b"HTTP", "an HTTP server is at this port"),
            ([0x15, 3, 3, 0], "expects TLS"),
            ([0x7f; 4], "a frame claims 2139062143 bytes"),
        ] {
            let mut frames = Frames::default();
            frames.push(&answer);
            let refused = frames.next(2).expect_err("it is too long");
            assert!(refused.to_string().contains(expected), "{refused}");
        }
    }

    #[test]
    fn a_bad_length_is_refused() {
        for length in [[0xff; 4], [0, 0, 0, 3]] {
            let mut frames = Frames::default();
            frames.push(&length);
            let claimed = i32::from_be_bytes(length);
            assert_eq!(frames.next(2), Err(BadLength { claimed, max: 2 }));
        }
    }
}
