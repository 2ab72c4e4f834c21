//! The bytes that a connection has to send.

use super::Frames;
use crate::events::SharedFrames;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Events do not make a tail grow that has so many bytes. A few bytes would double the memory of a long answer, and copy it.
const LONG_TAIL: usize = 64 << 10;

/// The output of a connection, in pieces. Most often, there is just one piece: the *tail*, to which all is appended.
/// Events that many connections share are pieces of their own, and end the tail before them.
#[derive(Debug, Default)]
pub struct OutputBuffer {
    earlier: Option<Box<Earlier>>,
    tail: Vec<u8>,
}

/// The pieces before the tail; at least one.
#[derive(Debug, Default)]
struct Earlier {
    pieces: VecDeque<Piece>,
    len: usize,
    /// Bytes of the shared pieces.
    shared: usize,
    /// Capacity of the other pieces.
    own: usize,
}

#[derive(Debug)]
enum Piece {
    Own(Vec<u8>),
    Shared(Arc<SharedFrames>),
}

impl Piece {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(frames) => frames.bytes(),
        }
    }
}

impl Earlier {
    fn push(&mut self, piece: Piece) {
        self.len += piece.bytes().len();
        match &piece {
            Piece::Own(bytes) => self.own += bytes.capacity(),
            Piece::Shared(frames) => self.shared += frames.bytes().len(),
        }
        self.pieces.push_back(piece);
    }

    /// Drops the first piece if it has `most` bytes at most. Returns their number.
    fn pop(&mut self, most: usize) -> Option<usize> {
        let len = self.pieces.front()?.bytes().len();
        if len > most {
            return None;
        }
        self.len -= len;
        match self.pieces.pop_front()? {
            Piece::Own(bytes) => self.own -= bytes.capacity(),
            Piece::Shared(_) => self.shared -= len,
        }
        Some(len)
    }
}

impl OutputBuffer {
    /// Number of bytes.
    #[inline]
    pub fn len(&self) -> usize {
        self.earlier.as_ref().map_or(0, |earlier| earlier.len) + self.tail.len()
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of bytes that are shared with other connections.
    pub fn shared_len(&self) -> usize {
        self.earlier.as_ref().map_or(0, |earlier| earlier.shared)
    }

    /// Bytes of memory that this connection alone takes up.
    pub fn memory(&self) -> usize {
        let memory = |it: &Earlier| it.own + it.pieces.capacity() * size_of::<Piece>();
        self.earlier.as_deref().map_or(0, memory) + self.tail.capacity()
    }

    /// The last piece.
    #[inline]
    pub fn tail(&mut self) -> &mut Vec<u8> {
        &mut self.tail
    }

    /// The tail, if there is no other piece.
    #[inline]
    pub fn only_tail(&mut self) -> Option<&mut Vec<u8>> {
        self.earlier.is_none().then_some(&mut self.tail)
    }

    /// All pieces, in order.
    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let earlier = self.earlier.iter().flat_map(|earlier| &earlier.pieces);
        earlier.map(Piece::bytes).chain([&self.tail[..]])
    }

    /// Drops the whole pieces among the first `sent` bytes, except for the tail. Returns the number of their bytes.
    pub fn drop_pieces(&mut self, sent: usize) -> usize {
        let Some(earlier) = &mut self.earlier else {
            return 0;
        };
        let mut dropped = 0;
        while let Some(len) = earlier.pop(sent - dropped) {
            dropped += len;
        }
        if earlier.pieces.is_empty() {
            self.earlier = None;
        }
        dropped
    }

    /// Copies all pieces into the tail, and returns the tail.
    pub(super) fn joined(&mut self) -> &mut Vec<u8> {
        if self.earlier.is_some() {
            self.tail = self.pieces().collect::<Vec<_>>().concat();
            self.earlier = None;
        }
        &mut self.tail
    }

    /// Appends events. Copies them unless they are shared.
    #[inline]
    pub(super) fn add_events(&mut self, frames: Frames<'_>) {
        match frames.shared {
            Some(shared) => self.share(shared.clone()),
            None => self.copy(frames.bytes),
        }
    }

    /// Appends a copy of events.
    #[inline]
    fn copy(&mut self, bytes: &[u8]) {
        let len = self.tail.len();
        if len >= LONG_TAIL && len + bytes.len() > self.tail.capacity() {
            let own = Piece::Own(core::mem::take(&mut self.tail));
            self.earlier.get_or_insert_default().push(own);
        }
        self.tail.extend_from_slice(bytes);
    }

    /// Appends another buffer, whose shared pieces stay shared.
    pub(super) fn append(&mut self, other: Self) {
        for piece in other.earlier.into_iter().flat_map(|it| it.pieces) {
            match piece {
                Piece::Own(bytes) => self.copy(&bytes),
                Piece::Shared(frames) => self.share(frames),
            }
        }
        self.copy(&other.tail);
    }

    /// Appends events without copying them.
    fn share(&mut self, frames: Arc<SharedFrames>) {
        let earlier = self.earlier.get_or_insert_default();
        if !self.tail.is_empty() {
            let mut own = core::mem::take(&mut self.tail);
            own.shrink_to_fit();
            earlier.push(Piece::Own(own));
        }
        earlier.push(Piece::Shared(frames));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Pool;

    /// Returns a buffer with the pieces `ab`, `CDE` (shared), `FG` (shared) and `h`.
    fn mixed() -> OutputBuffer {
        let (mut buffer, pool) = (OutputBuffer::default(), Pool::default());
        buffer.tail().extend(b"ab");
        buffer.share(pool.share(b"CDE"));
        buffer.share(pool.share(b"FG"));
        buffer.tail().push(b'h');
        buffer
    }

    #[test]
    fn own_and_shared_bytes_keep_their_order() {
        let mut buffer = mixed();
        assert_eq!((buffer.len(), buffer.shared_len()), (8, 5));
        assert_eq!(buffer.only_tail(), None);
        assert_eq!(buffer.joined(), b"abCDEFGh");
        assert_eq!((buffer.len(), buffer.shared_len()), (8, 0));
    }

    #[test]
    fn only_pieces_that_are_sent_in_full_are_dropped() {
        let mut buffer = mixed();
        assert_eq!([1, 4].map(|sent| buffer.drop_pieces(sent)), [0, 2]);
        assert_eq!(buffer.pieces().next(), Some(&b"CDE"[..]));
        assert_eq!(buffer.drop_pieces(6), 5);
        assert_eq!(buffer.only_tail().map(|tail| &tail[..]), Some(&b"h"[..]));
    }

    #[test]
    fn events_behind_a_long_answer_add_only_their_own_memory() {
        let mut buffer = OutputBuffer::default();
        *buffer.tail() = alloc::vec![7; 1_000_000];
        (0..10).for_each(|_| buffer.copy(b"event"));
        assert!(buffer.memory() < 1_001_000);
        assert_eq!(buffer.joined()[999_999..][..6], *b"\x07event");
    }

    #[test]
    fn shared_events_take_up_hardly_any_memory_of_a_connection() {
        let mut buffer = OutputBuffer::default();
        buffer.share(Pool::default().share(&[0; 1 << 16]));
        assert!(buffer.memory() < 200);
    }
}
