//! Stores many short byte strings.
//!
//! A znode's name and data are one string here. A separate allocation for each would cost a header,
//! a fat pointer and a call of the allocator per znode. Slots of a few sizes avoid that: 256 of
//! them share an allocation. Strings longer than the largest slot get their own allocation.
//! Readers may [share](crate::LongData) the longest ones. Strings [leave](Blobs::relocate) chunks that are mostly vacant.

use crate::long_data::{LongData, LongString};
use crate::prefetch::prefetch_room;
use crate::short::copy;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The place of a string. Reading the string also needs its length, which the owner keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Blob(u32);

/// All strings of a tree.
#[derive(Default)]
pub(crate) struct Blobs {
    classes: [Class; CLASSES],
    large: Vec<Large>,
    vacant_large: Vec<u32>,
    /// Bytes of all large strings. Adding up millions for each report would keep clients waiting.
    large_len: usize,
    /// Number of slots that were given back since the last [look](Blobs::take_vacated).
    vacated: usize,
}

impl Blobs {
    /// Stores `head` and `tail` as one string.
    pub(crate) fn insert(&mut self, head: &[u8], tail: &[u8]) -> Blob {
        let len = head.len() + tail.len();
        match class_of(len) {
            Allocation::Empty => Blob(0),
            Allocation::Slot(class, size) => Blob(self.classes[class].insert(head, tail, size)),
            Allocation::Large => {
                let bytes = Large::new([head, tail].concat().into());
                self.large_len += len;
                match self.vacant_large.pop() {
                    Some(index) => {
                        self.large[index as usize] = bytes;
                        Blob(index)
                    }
                    None => {
                        self.large.push(bytes);
                        Blob((self.large.len() - 1) as u32)
                    }
                }
            }
        }
    }

    /// The memory that all strings take up, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let chunks: usize = self.classes.iter().map(|class| class.memory).sum();
        chunks + self.large_len
    }

    /// Returns the string at `blob`, which is `len` bytes long.
    #[inline]
    pub(crate) fn get(&self, blob: Blob, len: usize) -> &[u8] {
        match class_of(len) {
            Allocation::Empty => &[],
            Allocation::Slot(class, size) => self.classes[class].slot(blob.0, size, len),
            Allocation::Large => self.large[blob.0 as usize].bytes(),
        }
    }

    /// Shares the string at `blob` without its first `skip` of `len` bytes, if the rest is long enough.
    #[inline]
    pub(crate) fn share(&self, blob: Blob, len: usize, skip: usize) -> Option<LongData> {
        if len - skip < LongData::SHORTEST {
            return None;
        }
        match &self.large[blob.0 as usize] {
            Large::Own(_) => None,
            Large::Shared(string) => Some(string.share(skip)),
        }
    }

    /// Replaces everything after the first `keep` bytes of a string with `tail`, in place if it
    /// fits. The string at `blob` is `len` bytes long.
    pub(crate) fn replace_tail(
        &mut self,
        blob: Blob,
        len: usize,
        keep: usize,
        tail: &[u8],
    ) -> Blob {
        let new_len = keep + tail.len();
        let bytes = match (class_of(len), class_of(new_len)) {
            (Allocation::Slot(class, size), Allocation::Slot(new_class, _))
                if class == new_class =>
            {
                Some(self.classes[class].slot_mut(blob.0, size))
            }
            (Allocation::Large, Allocation::Large) => {
                let bytes = self.large[blob.0 as usize].resize(new_len);
                bytes.inspect(|_| self.large_len = self.large_len - len + new_len)
            }
            _ => None,
        };
        let Some(bytes) = bytes else {
            let head: Box<[u8]> = self.get(blob, len)[..keep].into();
            self.remove(blob, len);
            return self.insert(&head, tail);
        };
        copy(tail, &mut bytes[keep..]);
        blob
    }

    /// Removes the string at `blob`, which is `len` bytes long.
    pub(crate) fn remove(&mut self, blob: Blob, len: usize) {
        match class_of(len) {
            Allocation::Empty => {}
            Allocation::Slot(class, size) => {
                self.classes[class].give_back(blob.0, size);
                self.vacated += 1;
            }
            Allocation::Large => {
                self.large[blob.0 as usize] = Large::Own(Box::default());
                self.vacant_large.push(blob.0);
                self.large_len -= len;
            }
        }
    }

    /// Whether `count` slots were given back since this last returned `true`.
    #[inline]
    pub(crate) fn take_vacated(&mut self, count: usize) -> bool {
        let is_reached = self.vacated >= count;
        if is_reached {
            self.vacated = 0;
        }
        is_reached
    }

    /// Whether more than half of the chunks' memory is vacant, beyond a tolerated amount.
    pub(crate) fn is_sparse(&self) -> bool {
        let classes = self.classes.iter();
        let (memory, used) = classes.fold((0, 0), |(memory, used), it| {
            (memory + it.memory, used + it.used)
        });
        memory > 2 * used + TOLERATED
    }

    /// Moves a string out of its chunk if less than half of that is in use. Returns the string's place.
    pub(crate) fn relocate(&mut self, blob: Blob, len: usize) -> Blob {
        match class_of(len) {
            Allocation::Slot(class, size) => Blob(self.classes[class].relocate(blob.0, size)),
            Allocation::Empty | Allocation::Large => blob,
        }
    }
}

/// A string with an allocation of its own.
enum Large {
    Own(Box<[u8]>),
    Shared(LongString),
}

impl Large {
    fn new(bytes: Box<[u8]>) -> Self {
        match bytes.len() {
            ..LongData::SHORTEST => Self::Own(bytes),
            _ => Self::Shared(LongString::new(bytes)),
        }
    }

    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Own(bytes) => bytes,
            Self::Shared(string) => string.bytes(),
        }
    }

    /// Returns the string with `len` bytes for changing; `None` if that takes a new string.
    fn resize(&mut self, len: usize) -> Option<&mut [u8]> {
        match self {
            // A resized block stays in its heap. Other threads could not use the room of a freed one with glibc.
            Self::Own(bytes) if len < LongData::SHORTEST => {
                let mut resized = core::mem::take(bytes).into_vec();
                resized.reserve_exact(len.saturating_sub(resized.len()));
                resized.resize(len, 0);
                *bytes = resized.into();
                Some(bytes)
            }
            Self::Shared(string) if string.bytes().len() == len => string.bytes_mut(),
            _ => None,
        }
    }
}

/// Slots of one size.
#[derive(Default)]
struct Class {
    chunks: Vec<Chunk>,
    /// Chunks with vacant slots. Some may have lost their memory since they were added.
    with_room: Vec<u32>,
    /// Chunks without memory.
    without_memory: Vec<u32>,
    /// The chunk that became empty last; it keeps its memory.
    spare: u32,
    /// Bytes of all chunks.
    memory: usize,
    /// Bytes of the slots in use.
    used: usize,
}

/// Memory for 256 slots; none after all became vacant and the memory was freed.
#[derive(Default)]
struct Chunk {
    /// The slots that were ever used. The rest of the memory is written when it is first needed,
    /// not cleared beforehand.
    bytes: Vec<u8>,
    used: u16,
    /// The first vacant slot among the used ones. Each vacant slot holds the number of the next
    /// one.
    vacant: u16,
}

const SLOTS: usize = 256;
const LARGEST_SLOT: usize = 512;
/// Vacant bytes that are not worth moving strings. Each class may have an empty chunk, and one that is being filled.
const TOLERATED: usize = 4 << 20;
const NO_SLOT: u16 = u16::MAX;

impl Class {
    fn insert(&mut self, head: &[u8], tail: &[u8], size: usize) -> u32 {
        let number = self.roomy_chunk(size);
        let chunk = &mut self.chunks[number as usize];
        let slot = match chunk.vacant {
            NO_SLOT => {
                let end = chunk.bytes.len() + size;
                chunk.bytes.extend_from_slice(head);
                chunk.bytes.extend_from_slice(tail);
                chunk.bytes.resize(end, 0);
                prefetch_room(&mut chunk.bytes);
                chunk.used
            }
            slot => {
                let at = usize::from(slot) * size;
                chunk.vacant = u16::from_le_bytes([chunk.bytes[at], chunk.bytes[at + 1]]);
                copy(head, &mut chunk.bytes[at..]);
                copy(tail, &mut chunk.bytes[at + head.len()..]);
                slot
            }
        };
        chunk.used += 1;
        self.used += size;
        if usize::from(chunk.used) == SLOTS {
            self.with_room.pop();
        }
        number * SLOTS as u32 + u32::from(slot)
    }

    /// Returns a chunk with memory and a vacant slot: the last one in `with_room`.
    fn roomy_chunk(&mut self, size: usize) -> u32 {
        while let Some(&number) = self.with_room.last() {
            if self.chunks[number as usize].bytes.capacity() > 0 {
                return number;
            }
            self.with_room.pop();
            self.without_memory.push(number);
        }
        let number = self.without_memory.pop().unwrap_or_else(|| {
            self.chunks.push(Chunk::default());
            (self.chunks.len() - 1) as u32
        });
        self.chunks[number as usize] = Chunk {
            bytes: Vec::with_capacity(size * SLOTS),
            used: 0,
            vacant: NO_SLOT,
        };
        self.memory += self.chunks[number as usize].bytes.capacity();
        self.with_room.push(number);
        number
    }

    fn give_back(&mut self, index: u32, size: usize) {
        let number = index / SLOTS as u32;
        let slot = (index % SLOTS as u32) as u16;
        let chunk = &mut self.chunks[number as usize];
        if usize::from(chunk.used) == SLOTS {
            self.with_room.push(number);
        }
        chunk.used -= 1;
        self.used -= size;
        let at = usize::from(slot) * size;
        chunk.bytes[at..at + 2].copy_from_slice(&chunk.vacant.to_le_bytes());
        chunk.vacant = slot;
        // Let one empty chunk keep its memory, so that a znode that comes and goes does not
        // allocate and free it each time.
        if chunk.used == 0 && self.spare != number {
            let spare = &mut self.chunks[self.spare as usize];
            if spare.used == 0 {
                self.memory -= core::mem::take(&mut spare.bytes).capacity();
            }
            self.spare = number;
        }
    }

    fn relocate(&mut self, index: u32, size: usize) -> u32 {
        let number = index / SLOTS as u32;
        let is_dense = usize::from(self.chunks[number as usize].used) >= SLOTS / 2;
        if is_dense || self.roomy_chunk(size) == number {
            return index;
        }
        let mut bytes = [0; LARGEST_SLOT];
        bytes[..size].copy_from_slice(self.slot(index, size, size));
        let moved = self.insert(&bytes[..size], &[], size);
        self.give_back(index, size);
        moved
    }

    #[inline]
    fn slot(&self, index: u32, size: usize, len: usize) -> &[u8] {
        let at = index as usize % SLOTS * size;
        &self.chunks[index as usize / SLOTS].bytes[at..at + len]
    }

    fn slot_mut(&mut self, index: u32, size: usize) -> &mut [u8] {
        let at = index as usize % SLOTS * size;
        &mut self.chunks[index as usize / SLOTS].bytes[at..at + size]
    }
}

enum Allocation {
    Empty,
    /// The class and the size of its slots in bytes.
    Slot(usize, usize),
    Large,
}

const CLASSES: usize = 32;

/// Chooses a class. Sizes grow by 8 bytes up to 128, by 16 up to 256 and by 32 up to 512, which
/// leaves about 5% unused.
fn class_of(len: usize) -> Allocation {
    match len {
        0 => Allocation::Empty,
        1..=128 => {
            let step = (len - 1) / 8;
            Allocation::Slot(step, (step + 1) * 8)
        }
        129..=256 => {
            let step = (len - 129) / 16;
            Allocation::Slot(16 + step, 128 + (step + 1) * 16)
        }
        257..=LARGEST_SLOT => {
            let step = (len - 257) / 32;
            Allocation::Slot(24 + step, 256 + (step + 1) * 32)
        }
        _ => Allocation::Large,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use alloc::vec;
    use proptest::prelude::*;

    #[test]
    fn every_length_fits_its_slot() {
        let mut sizes = [0; CLASSES];
        for len in 1..=512 {
            let Allocation::Slot(class, size) = class_of(len) else {
                panic!("{len} has no slot");
            };
            assert!(
                len <= size && size <= len + len / 16 + 16,
                "{len} in {size}"
            );
            assert!(sizes[class] == 0 || sizes[class] == size);
            sizes[class] = size;
        }
        assert!(sizes.is_sorted() && sizes[0] == 8);
    }

    #[test]
    fn memory_follows_the_length_of_large_strings() {
        let mut blobs = Blobs::default();
        let blob = blobs.insert(b"name", &[0; 996]);
        assert_eq!(blobs.memory(), 1000);
        let blob = blobs.replace_tail(blob, 1000, 4, &[0; 1996]);
        assert_eq!(blobs.memory(), 2000);
        blobs.remove(blob, 2000);
        assert_eq!(blobs.memory(), 0);
    }

    #[test]
    fn shared_data_keep_their_bytes_and_become_outdated_with_the_next_change() {
        const LEN: usize = LongData::SHORTEST + 4;
        let mut blobs = Blobs::default();
        let blob = blobs.insert(b"name", &[1; LEN - 4]);
        assert!(blobs.share(blob, LEN, 5).is_none());
        let [old, other] = [(); 2].map(|()| blobs.share(blob, LEN, 4).unwrap());
        assert_eq!((old.is_outdated(), old.share_of_memory()), (false, LEN / 2));
        let blob = blobs.replace_tail(blob, LEN, 4, &[2; LEN - 4]);
        let new = blobs.share(blob, LEN, 4).unwrap();
        drop(other);
        assert_eq!((old.is_outdated(), old.share_of_memory()), (true, LEN));
        assert!(!new.is_outdated());
        blobs.remove(blob, LEN);
        assert!(new.is_outdated());
        assert!(old.bytes() == [1; LEN - 4] && new.bytes() == [2; LEN - 4]);
    }

    #[test]
    fn memory_of_empty_chunks_is_given_back() {
        let mut blobs = Blobs::default();
        let all: Vec<Blob> = (0..4 * SLOTS).map(|_| blobs.insert(b"ab", b"cd")).collect();
        for blob in all {
            blobs.remove(blob, 4);
        }
        let chunks = &blobs.classes[0].chunks;
        let kept = chunks.iter().filter(|chunk| chunk.bytes.capacity() > 0);
        assert_eq!((chunks.len(), kept.count()), (4, 1));
        assert_eq!(
            blobs.memory(),
            chunks.iter().map(|it| it.bytes.capacity()).sum()
        );
    }

    fn length() -> impl Strategy<Value = usize> {
        prop_oneof![0..40usize, 100..140usize, 240..300usize, 500..600usize]
    }

    #[derive(Debug, Clone)]
    enum Step {
        Insert(usize, usize),
        Replace(prop::sample::Index, usize, usize),
        Remove(prop::sample::Index),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            3 => (length(), length()).prop_map(|(head, tail)| Step::Insert(head, tail)),
            1 => (any::<prop::sample::Index>(), length(), length())
                .prop_map(|(which, keep, tail)| Step::Replace(which, keep, tail)),
            2 => any::<prop::sample::Index>().prop_map(Step::Remove),
        ]
    }

    proptest! {
        #[test]
        fn strings_stay_as_they_are(steps in prop::collection::vec(step(), 0..600)) {
            let mut blobs = Blobs::default();
            let mut model: BTreeMap<usize, (Blob, Vec<u8>)> = BTreeMap::new();
            let pick = |model: &BTreeMap<usize, _>, which: prop::sample::Index| {
                (!model.is_empty()).then(|| *model.keys().nth(which.index(model.len())).unwrap())
            };
            for (n, step) in steps.into_iter().enumerate() {
                let fill = |len| vec![n as u8; len];
                match step {
                    Step::Insert(head, tail) => {
                        let blob = blobs.insert(&fill(head), &fill(tail));
                        model.insert(n, (blob, fill(head + tail)));
                    }
                    Step::Replace(which, keep, tail) => {
                        let Some(key) = pick(&model, which) else { continue };
                        let (blob, bytes) = model.get_mut(&key).unwrap();
                        let keep = keep.min(bytes.len());
                        *blob = blobs.replace_tail(*blob, bytes.len(), keep, &fill(tail));
                        bytes.truncate(keep);
                        bytes.extend(fill(tail));
                    }
                    Step::Remove(which) => {
                        let Some(key) = pick(&model, which) else { continue };
                        let (blob, bytes) = model.remove(&key).unwrap();
                        blobs.remove(blob, bytes.len());
                    }
                }
                for (blob, bytes) in model.values() {
                    prop_assert_eq!(blobs.get(*blob, bytes.len()), &bytes[..]);
                }
            }
        }
    }
}
