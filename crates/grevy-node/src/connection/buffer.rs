//! The bytes that a connection has to send.

use super::Frames;
use crate::events::SharedFrames;
use crate::reads::{Entries, Gap};
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_tree::{ListPiece, LongData};

/// Events do not make a tail grow that has so many bytes. A few bytes would double the memory of a long answer, and copy it.
const LONG_TAIL: usize = 64 << 10;
/// Long data are not copied behind so many bytes. Only answers that had no room get there, and a thousand may follow.
const MOST_BEFORE_COPY: usize = 2 << 20;
/// Longer pieces are [cut](OutputBuffer::cut_piece).
const LONGEST_UNCUT: usize = 4 << 20;
/// Bytes that are cut off at a time.
const CUT: usize = 1 << 20;

/// The output of a connection, in pieces. Most often, there is just one piece: the *tail*, to which all is appended.
/// Events that many connections share are pieces of their own, and end the tail before them. The same holds for long data of znodes, and for very long lists.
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
    /// Bytes of the pieces with long data.
    data: usize,
}

#[derive(Debug)]
enum Piece {
    Own(Vec<u8>),
    Shared(Arc<SharedFrames>),
    /// Bytes that were [compared](OutputBuffer::compare) in vain.
    Unique(Box<[u8]>),
    Equal(Arc<[u8]>),
    Data(Box<Data>),
}

/// Long data of a znode, which stay where the tree has stored them.
#[derive(Debug)]
struct Data {
    data: LongData,
    /// Bytes that count as the connection's own memory.
    counted: usize,
    /// Whether nothing counts until the data are outdated.
    is_waived: bool,
}

/// The result of comparing the start of some output with the output of other connections.
#[derive(Debug)]
pub enum Chunk {
    /// Number of bytes that stay with the connection.
    Unique(usize),
    /// These bytes equal the start, and replace it.
    Equal(Arc<[u8]>),
}

impl From<LongData> for Piece {
    fn from(data: LongData) -> Self {
        Self::Data(Box::new(Data {
            counted: data.share_of_memory(),
            data,
            is_waived: false,
        }))
    }
}

impl Piece {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(frames) => frames.bytes(),
            Self::Unique(bytes) => bytes,
            Self::Equal(bytes) => bytes,
            Self::Data(it) => it.data.bytes(),
        }
    }

    fn data_len(&self) -> usize {
        match self {
            Self::Data(it) => it.data.bytes().len(),
            _ => 0,
        }
    }

    /// Bytes of the connection's own memory, and bytes that are shared.
    fn sizes(&self) -> (usize, usize) {
        match self {
            Self::Own(bytes) => (bytes.capacity(), 0),
            Self::Unique(bytes) => (bytes.len(), 0),
            Self::Shared(_) | Self::Equal(_) => (0, self.bytes().len()),
            Self::Data(it) => (it.counted, self.bytes().len().saturating_sub(it.counted)),
        }
    }
}

impl Earlier {
    fn push(&mut self, piece: Piece) {
        self.len += piece.bytes().len();
        let (own, shared) = piece.sizes();
        self.own += own;
        self.shared += shared;
        self.data += piece.data_len();
        self.pieces.push_back(piece);
    }

    /// Drops the first piece if it has `most` bytes at most. Returns their number.
    fn pop(&mut self, most: usize) -> Option<usize> {
        let len = self.pieces.front()?.bytes().len();
        if len > most {
            return None;
        }
        let piece = self.pieces.pop_front()?;
        self.subtract(&piece);
        Some(len)
    }

    fn subtract(&mut self, piece: &Piece) {
        self.len -= piece.bytes().len();
        let (own, shared) = piece.sizes();
        self.own -= own;
        self.shared -= shared;
        self.data -= piece.data_len();
    }

    fn cut_piece(&mut self) -> bool {
        for (at, piece) in self.pieces.iter_mut().enumerate() {
            if let Piece::Own(long) = piece
                && long.len() > LONGEST_UNCUT
            {
                self.own -= long.capacity();
                let end = long.split_off(long.len() - CUT);
                long.shrink_to_fit();
                self.own += long.capacity() + end.capacity();
                self.pieces.insert(at + 1, Piece::Own(end));
                return true;
            }
        }
        false
    }

    /// Counts the memory of long data anew, after waiving it if `waives`.
    fn recount(&mut self, waives: bool) {
        for piece in &mut self.pieces {
            let before = piece.sizes();
            if let Piece::Data(it) = piece {
                it.is_waived |= waives;
                it.counted = match it.is_waived && !it.data.is_outdated() {
                    true => 0,
                    false => it.data.share_of_memory(),
                };
            }
            let (own, shared) = piece.sizes();
            self.own = self.own + own - before.0;
            self.shared = self.shared + shared - before.1;
        }
    }

    /// The pieces at the end that are neither shared nor compared, last first.
    fn uncompared(&self) -> impl Iterator<Item = &Piece> {
        let pieces = self.pieces.iter().rev();
        pieces.take_while(|it| matches!(it, Piece::Own(_)))
    }

    /// Removes the uncompared pieces, and returns their bytes with the `tail` behind them.
    fn take_uncompared(&mut self, tail: Vec<u8>) -> Vec<u8> {
        let kept = self.pieces.len() - self.uncompared().count();
        let taken = self.pieces.split_off(kept);
        if taken.is_empty() {
            return tail;
        }
        taken.iter().for_each(|piece| self.subtract(piece));
        let all: Vec<_> = taken.iter().map(Piece::bytes).chain([&tail[..]]).collect();
        all.concat()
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

    /// Bytes of memory that this connection alone takes up, and its share of long data.
    pub fn memory(&self) -> usize {
        let memory = |it: &Earlier| it.own + it.pieces.capacity() * size_of::<Piece>();
        self.earlier.as_deref().map_or(0, memory) + self.tail.capacity()
    }

    /// Frees most of the unused memory behind a long tail, which grows by doubling. That may take a copy.
    pub fn fit_tail(&mut self) {
        let len = self.tail.len();
        // Some memory stays, so that short replies do not cause one copy after another.
        if len >= LONG_TAIL && self.tail.capacity() > len + len / 8 {
            self.tail.shrink_to(len + len / 16);
        }
    }

    /// Whether there are long data of a znode, which need a [recount](Self::recount_data) from time to time.
    pub fn has_data(&self) -> bool {
        self.data_len() > 0
    }

    /// Number of bytes that are long data of znodes, and no copies.
    pub(super) fn data_len(&self) -> usize {
        self.earlier.as_ref().map_or(0, |it| it.data)
    }

    /// Updates the [memory](Self::memory) of long data. Other readers may have come or gone, or the znode may have changed.
    pub fn recount_data(&mut self) {
        self.earlier.iter_mut().for_each(|it| it.recount(false));
    }

    /// Stops counting the present long data, for as long as the tree has them anyway.
    pub fn waive_data(&mut self) {
        self.earlier.iter_mut().for_each(|it| it.recount(true));
    }

    /// Whether waived data count again, because only readers keep them.
    pub fn has_lapsed_waiver(&self) -> bool {
        let mut pieces = self.earlier.iter().flat_map(|it| &it.pieces);
        pieces.any(|piece| matches!(piece, Piece::Data(it) if it.is_waived && it.counted > 0))
    }

    /// Fills a gap in the tail with pieces.
    pub(super) fn fill(&mut self, gap: Gap) {
        match gap {
            Gap::Data { .. } if self.copies_data() => gap.copy_into(&mut self.tail),
            Gap::Lists(_) if self.copies_data() && gap.len() < MOST_BEFORE_COPY => {
                gap.copy_into(&mut self.tail)
            }
            Gap::Data { at, data } => self.split_tail(at).push(data.into()),
            Gap::Lists(lists) => {
                let (earlier, mut done) = (self.earlier.get_or_insert_default(), 0);
                for Entries { at, pieces } in lists {
                    earlier.push(Piece::Own(self.tail[done..at].to_vec()));
                    done = at;
                    for piece in pieces {
                        earlier.push(match piece {
                            ListPiece::Copied(bytes) => Piece::Own(bytes),
                            ListPiece::Shared(data) => data.into(),
                        });
                    }
                }
                self.tail.drain(..done);
                // The memory of many results that were not left out would count twice.
                if done >= LONG_TAIL {
                    self.tail.shrink_to_fit();
                }
            }
        }
    }

    /// Whether long data are copied, because much other output before them could not be compared otherwise.
    fn copies_data(&self) -> bool {
        (LongData::SHORTEST..MOST_BEFORE_COPY).contains(&self.uncompared())
    }

    /// Makes a piece of the tail's first `len` bytes.
    fn split_tail(&mut self, len: usize) -> &mut Earlier {
        let earlier = self.earlier.get_or_insert_default();
        // The tail keeps its memory, which may be a worker's buffer.
        earlier.push(Piece::Own(self.tail[..len].to_vec()));
        self.tail.drain(..len);
        earlier
    }

    /// Cuts a short piece off the end of a very long one. Returns whether there was such a piece.
    ///
    /// Each piece is freed once it is sent. The sending thread would otherwise copy and free the whole in long steps.
    pub fn cut_piece(&mut self) -> bool {
        if self.tail.len() > LONGEST_UNCUT {
            let own = Piece::Own(core::mem::take(&mut self.tail));
            self.earlier.get_or_insert_default().push(own);
        }
        self.earlier.as_deref_mut().is_some_and(Earlier::cut_piece)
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

    /// Number of bytes at the end that are neither shared nor [compared](Self::compare).
    pub fn uncompared(&self) -> usize {
        let pieces = self.earlier.iter().flat_map(|it| it.uncompared());
        pieces.map(|it| it.bytes().len()).sum::<usize>() + self.tail.len()
    }

    /// Cuts the [uncompared](Self::uncompared) bytes into chunks. `next` gets the rest and returns its first chunk, which is not empty.
    /// With `None`, the rest becomes the tail.
    pub fn compare(&mut self, mut next: impl FnMut(&[u8]) -> Option<Chunk>) {
        let earlier = self.earlier.get_or_insert_default();
        let bytes = earlier.take_uncompared(core::mem::take(&mut self.tail));
        let mut rest = &bytes[..];
        while let Some(chunk) = next(rest) {
            let piece = match chunk {
                Chunk::Unique(len) => Piece::Unique(rest[..len].into()),
                Chunk::Equal(bytes) => Piece::Equal(bytes),
            };
            debug_assert!(rest.starts_with(piece.bytes()));
            rest = &rest[piece.bytes().len()..];
            earlier.push(piece);
        }
        self.tail = rest.to_vec();
        self.earlier.take_if(|it| it.pieces.is_empty());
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

    /// Appends another buffer, whose shared events stay shared.
    pub(super) fn append(&mut self, other: Self) {
        for piece in other.earlier.into_iter().flat_map(|it| it.pieces) {
            match piece {
                Piece::Shared(frames) => self.share(frames),
                other => self.copy(other.bytes()),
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
    fn only_own_bytes_at_the_end_are_compared_and_all_keep_their_order() {
        let mut buffer = mixed();
        (0..200).for_each(|number| buffer.copy(&[number; 1000]));
        let before = buffer.pieces().collect::<Vec<_>>().concat();
        assert_eq!(buffer.uncompared(), 200_001);
        buffer.compare(|rest| match rest[0] {
            b'h' => Some(Chunk::Unique(1)),
            _ => Some(Chunk::Equal(rest.get(..199_000)?.into())),
        });
        assert_eq!((buffer.uncompared(), buffer.shared_len()), (1000, 199_005));
        assert!(buffer.memory() < 1500 && *buffer.joined() == before);
    }

    #[test]
    fn shared_events_take_up_hardly_any_memory_of_a_connection() {
        let mut buffer = OutputBuffer::default();
        buffer.share(Pool::default().share(&[0; 1 << 16]));
        assert!(buffer.memory() < 200);
    }

    #[test]
    fn a_very_long_tail_is_cut_and_frees_its_memory_while_it_is_sent() {
        let bytes: Vec<_> = (0..8 * CUT).map(|at| (at % 251) as u8).collect();
        let mut buffer = OutputBuffer::default();
        buffer.tail().extend(&bytes[..LONGEST_UNCUT]);
        assert!(!buffer.cut_piece() && buffer.only_tail().is_some());
        buffer.tail().extend(&bytes[LONGEST_UNCUT..]);
        assert!(buffer.cut_piece());
        buffer.tail().extend(b"event");
        while buffer.cut_piece() {}
        assert_eq!(buffer.drop_pieces(5 * CUT + 1), 5 * CUT);
        assert!(buffer.memory() < 3 * CUT + 1000);
        assert!(*buffer.joined() == [&bytes[5 * CUT..], b"event"].concat());
    }
}
