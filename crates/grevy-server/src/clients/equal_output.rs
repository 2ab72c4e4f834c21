//! Stores equal output of slow clients once, so that these need not be disconnected or keep others waiting for room.
//!
//! Crowds mostly wait for the same large value or the same events. Yet their answers have different headers, and their sockets
//! have taken different amounts. So the output is cut at places that depend only on the bytes before them. Equal
//! stretches then yield equal chunks. Two chunks count as equal only after comparing all their bytes.

use fastcdc::v2020::FastCDC;
use grevy_node::connection::{Chunk, OutputBuffer};
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Lengths of chunks, in bytes.
const SHORTEST: usize = 2 << 10;
const USUAL: usize = 8 << 10;
const LONGEST: usize = 16 << 10;
/// Bytes of one connection that are compared at once. More would keep the connection locked for too long.
const COMPARED: RangeInclusive<usize> = LONGEST + USUAL..=4 << 20;
/// Number of chunks that are remembered after their first appearance.
const REMEMBERED: usize = 1 << 14;

/// Whether the output has bytes that [`EqualOutput::merge`] would look at.
pub fn may_shrink(output: &OutputBuffer) -> bool {
    COMPARED.contains(&output.uncompared())
}

/// The chunks that connections share.
#[derive(Debug, Default)]
pub struct EqualOutput {
    /// Bytes that further chunks may take.
    room: usize,
    /// The part of the room that is kept for chunks which have appeared before.
    reserve: usize,
    hasher: foldhash::quality::RandomState,
    chunks: HashMap<u64, Arc<[u8]>>,
    /// Hashes of chunks that have appeared once. A later hash replaces an earlier one at its place.
    seen: Vec<u64>,
}

impl EqualOutput {
    /// Begins with so many bytes of `room`.
    pub fn within(room: usize) -> Self {
        Self {
            room,
            reserve: room / 2,
            ..Self::default()
        }
    }

    /// The bytes that further chunks may take.
    pub fn room(&self) -> usize {
        self.room
    }

    /// Replaces the parts of `output` by shared chunks, as far as these exist or have room.
    pub fn merge(&mut self, output: &mut OutputBuffer) {
        self.seen.resize(REMEMBERED, 0);
        output.compare(|rest| {
            let len = FastCDC::new(rest, SHORTEST, USUAL, LONGEST).next()?.length;
            // The end of the last chunk depends on output that is still to come.
            (len < rest.len()).then(|| self.find(&rest[..len]))
        });
    }

    /// Frees the chunks that all connections have sent.
    pub fn free_unused(&mut self) {
        let unused = self.chunks.extract_if(|_, it| Arc::strong_count(it) == 1);
        self.room += unused.map(|(_, it)| it.len()).sum::<usize>();
    }

    fn find(&mut self, bytes: &[u8]) -> Chunk {
        let hash = self.hasher.hash_one(bytes);
        let was_seen = std::mem::replace(&mut self.seen[hash as usize % REMEMBERED], hash) == hash;
        let reserve = if was_seen { 0 } else { self.reserve };
        match self.chunks.get(&hash) {
            Some(chunk) if **chunk == *bytes => Chunk::Equal(chunk.clone()),
            None if bytes.len() + reserve <= self.room => {
                self.room -= bytes.len();
                Chunk::Equal(self.chunks.entry(hash).or_insert(bytes.into()).clone())
            }
            _ => Chunk::Unique(bytes.len()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hash::{BuildHasherDefault, DefaultHasher};

    const LEN: usize = 400_000;

    fn noise(seed: u8) -> Vec<u8> {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let word = |at| hasher.hash_one((seed, at)).to_le_bytes();
        (0..LEN / 8).flat_map(word).collect()
    }

    /// Returns a buffer that was merged after each `step` of these bytes. Checks that none has changed.
    fn merged(all: &mut EqualOutput, bytes: &[u8], step: usize) -> OutputBuffer {
        let mut output = OutputBuffer::default();
        for more in bytes.chunks(step) {
            output.tail().extend(more);
            all.merge(&mut output);
            assert!(!may_shrink(&output));
        }
        assert!(output.pieces().flatten().eq(bytes) && output.len() == bytes.len());
        output
    }

    #[test]
    fn equal_bytes_are_shared_wherever_they_begin_and_however_they_arrive() {
        for bytes in [noise(1), vec![0; LEN]] {
            let mut all = EqualOutput::within(LEN);
            merged(&mut all, &bytes, LEN);
            for (start, step) in [(1, LEN), (33_333, 30_000), (70_001, 999)] {
                assert!(merged(&mut all, &bytes[start..], step).memory() < LEN / 8);
            }
        }
    }

    #[test]
    fn bytes_that_nobody_else_has_take_half_of_the_room_at_most() {
        let mut all = EqualOutput::within(LEN);
        let [first, second] = [1, 2].map(|seed| merged(&mut all, &noise(seed), LEN).memory());
        assert!(first < LEN * 2 / 3 && second > LEN - LONGEST);
        assert!(all.room >= LEN / 2);
    }

    #[test]
    fn chunks_stay_within_their_room_and_are_freed_once_sent() {
        let mut all = EqualOutput::within(LEN / 4);
        merged(&mut all, &noise(1), LEN);
        let mut output = merged(&mut all, &noise(1), LEN);
        all.free_unused();
        assert!(all.room < LONGEST);
        assert_eq!(output.shared_len() + all.room, LEN / 4);
        output.drop_pieces(LEN);
        all.free_unused();
        assert_eq!(all.room, LEN / 4);
    }
}
