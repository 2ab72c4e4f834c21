//! Keeps blocks of free memory for their next use.
//!
//! The allocator calls this module, which therefore allocates only blocks that cannot become spares.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// Sizes of blocks that can become spares, in bytes. Smaller ones have hardly a whole page.
pub const SIZES: RangeInclusive<usize> = SMALLEST..=MOST / 2;
const SMALLEST: usize = 16 << 10;
/// Most bytes in all spares on a large machine. The largest multi needs 11 MiB.
const MOST: usize = 32 << 20;
/// Most spares of one size.
const MOST_ALIKE: usize = 1024;
/// Number of sizes from one power of two to the next. A block wastes at most an eighth, then.
const STEPS: usize = 8;
const CLASSES: usize = class_of(MOST / 2) + 1;

/// Returns the size to ask the system for, so that the block can serve all similar requests later.
pub fn rounded(size: usize) -> usize {
    match SIZES.contains(&size) {
        true => size.next_multiple_of(step_at(size)),
        false => size,
    }
}

const fn step_at(size: usize) -> usize {
    (1 << size.ilog2()) / STEPS
}

/// The number of the class with this [`rounded`] size.
const fn class_of(size: usize) -> usize {
    (size / SMALLEST).ilog2() as usize * STEPS + size / step_at(size) - STEPS
}

/// The size of the blocks in a class, in bytes.
const fn size_in(class: usize) -> usize {
    (SMALLEST << (class / STEPS)) / STEPS * (STEPS + class % STEPS)
}

/// Free blocks.
pub struct Spares<B> {
    classes: [Class<B>; CLASSES],
    bytes: usize,
    /// Most bytes in all blocks.
    pub room: usize,
}

/// Free blocks of one size.
struct Class<B> {
    /// The blocks, the oldest first.
    blocks: VecDeque<B>,
    /// Number of blocks that have been here since the last call of [`Spares::age`].
    old: usize,
    /// Number of requests since the last call of [`Spares::demand`], whether there was a block or not.
    asked: usize,
}

/// The recent use of blocks of one size.
#[cfg(any(target_env = "musl", test))]
#[derive(Clone, Copy)]
pub struct Demand {
    /// The size in bytes.
    pub size: usize,
    /// Number of requests.
    pub asked: usize,
    /// Number of blocks that are left.
    pub kept: usize,
}

impl<B> Spares<B> {
    pub const fn new() -> Self {
        const { assert!(MOST_ALIKE * size_of::<B>() < SMALLEST) };
        Self {
            classes: [const { Class::new() }; CLASSES],
            bytes: 0,
            room: MOST,
        }
    }

    /// Whether another block of this size would be kept.
    pub fn has_room(&self, size: usize) -> bool {
        self.bytes + size <= self.room && self.classes[class_of(size)].blocks.len() < MOST_ALIKE
    }

    /// Keeps a block, or gives it back if there is no room. `size` must be one of the [`SIZES`], and [`rounded`].
    pub fn keep(&mut self, block: B, size: usize) -> Result<(), B> {
        let has_room = self.has_room(size);
        let blocks = &mut self.classes[class_of(size)].blocks;
        if !has_room || blocks.try_reserve(1).is_err() {
            return Err(block);
        }
        blocks.push_back(block);
        self.bytes += size;
        Ok(())
    }

    /// Takes the newest block that was kept with `size`.
    pub fn take(&mut self, size: usize) -> Option<B> {
        let Class { blocks, old, asked } = &mut self.classes[class_of(size)];
        *asked = asked.saturating_add(1);
        let block = blocks.pop_back()?;
        *old = blocks.len().min(*old);
        self.bytes -= size;
        Some(block)
    }

    /// Tells for each size how many blocks were asked for since the last call.
    #[cfg(any(target_env = "musl", test))]
    pub fn demand(&mut self) -> [Demand; CLASSES] {
        std::array::from_fn(|class| Demand {
            size: size_in(class),
            asked: std::mem::take(&mut self.classes[class].asked),
            kept: self.classes[class].blocks.len(),
        })
    }

    /// Lets all present blocks count as old.
    pub fn age(&mut self) {
        for class in &mut self.classes {
            class.old = class.blocks.len();
        }
    }

    /// Takes a block that nobody has needed since the last call of [`Spares::age`]. Also returns its size.
    pub fn take_old(&mut self) -> Option<(B, usize)> {
        let class = self.classes.iter().position(|class| class.old > 0)?;
        self.classes[class].old -= 1;
        self.bytes -= size_in(class);
        Some((self.classes[class].blocks.pop_front()?, size_in(class)))
    }
}

impl<B> Class<B> {
    const fn new() -> Self {
        Self {
            blocks: VecDeque::new(),
            old: 0,
            asked: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rounded_size_has_a_class_of_its_own_and_wastes_little() {
        let edges = SIZES
            .step_by(1024)
            .flat_map(|size| [size - 1, size, size + 1]);
        for size in edges.filter(|size| SIZES.contains(size)) {
            let block = rounded(size);
            assert!((size..=size + size / 8).contains(&block), "{size}");
            assert!(class_of(block) < CLASSES, "{size}");
            assert_eq!(size_in(class_of(block)), block);
        }
        for size in [1, SMALLEST - 1, SIZES.end() + 1, usize::MAX] {
            assert_eq!(rounded(size), size);
        }
    }

    #[test]
    fn blocks_beyond_the_limits_are_given_back() {
        for (size, room) in [(SMALLEST, MOST_ALIKE), (1 << 20, MOST >> 20)] {
            let mut spares = Spares::new();
            let kept = (0..2000_usize).filter(|block| spares.keep(*block, size).is_ok());
            assert_eq!(kept.count(), room);
            let capacity = spares.classes[class_of(size)].blocks.capacity();
            assert!(capacity <= MOST_ALIKE);
            assert_eq!(spares.take(size), Some(room - 1));
            assert_eq!(spares.keep(1, size), Ok(()));
        }
    }

    #[test]
    fn each_request_is_told_once_with_or_without_a_block() {
        let mut spares = Spares::new();
        spares.keep('a', SMALLEST).unwrap();
        let taken = [(); 3].map(|()| spares.take(SMALLEST));
        assert_eq!(taken, [Some('a'), None, None]);
        spares.keep('b', SMALLEST).unwrap();
        for expected in [3, 0] {
            let [Demand { size, asked, kept }, rest @ ..] = spares.demand();
            assert_eq!((size, asked, kept), (SMALLEST, expected, 1));
            assert!(rest.iter().all(|other| other.asked == 0));
        }
    }

    #[test]
    fn only_blocks_that_nobody_has_needed_become_old() {
        let mut spares = Spares::new();
        for block in ['a', 'b', 'c'] {
            spares.keep(block, SMALLEST).unwrap();
        }
        assert_eq!(spares.take_old(), None);
        spares.age();
        let used = spares.take(SMALLEST).unwrap();
        spares.keep(used, SMALLEST).unwrap();
        let old = [(); 3].map(|()| spares.take_old().map(|(block, _)| block));
        assert_eq!(old, [Some('a'), Some('b'), None]);
        spares.age();
        assert_eq!(spares.take_old(), Some(('c', SMALLEST)));
        assert_eq!(spares.bytes, 0);
    }
}
