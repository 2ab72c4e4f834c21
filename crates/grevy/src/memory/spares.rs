//! Keeps large blocks of free memory for their next use. Allocates nothing, because the allocator calls it.

/// Blocks are large from this number of bytes on.
pub const LARGE: usize = 256 << 10;
/// Most bytes in all blocks. The largest multi needs 11 MiB.
const MOST: usize = 32 << 20;

/// Free blocks.
pub struct Spares<B> {
    /// The blocks at the start, the oldest first.
    places: [Option<Spare<B>>; MOST / LARGE],
    count: usize,
    bytes: usize,
    /// Number of blocks that have been here since the last call of [`Spares::age`].
    old: usize,
}

struct Spare<B> {
    block: B,
    bytes: usize,
}

impl<B> Spares<B> {
    pub const fn new() -> Self {
        Self {
            places: [const { None }; MOST / LARGE],
            count: 0,
            bytes: 0,
            old: 0,
        }
    }

    /// Keeps a block of so many `bytes`, or gives it back if it is not large or there is no room.
    pub fn keep(&mut self, block: B, bytes: usize) -> Result<(), B> {
        if !(LARGE..=MOST - self.bytes).contains(&bytes) {
            return Err(block);
        }
        self.places[self.count] = Some(Spare { block, bytes });
        self.count += 1;
        self.bytes += bytes;
        Ok(())
    }

    /// Takes the newest block that has so many `bytes`, and at most an eighth more. A znode may keep it for years.
    pub fn take(&mut self, bytes: usize) -> Option<B> {
        let sizes = bytes..=bytes.saturating_add(bytes / 8);
        let fits = |spare: &Spare<B>| sizes.contains(&spare.bytes);
        let mut places = self.places[..self.count].iter();
        let place = places.rposition(|spare| spare.as_ref().is_some_and(fits))?;
        self.remove(place)
    }

    /// Lets all present blocks count as old.
    pub fn age(&mut self) {
        self.old = self.count;
    }

    /// Takes a block that nobody has needed since the last call of [`Spares::age`].
    pub fn take_old(&mut self) -> Option<B> {
        (self.old > 0).then(|| self.remove(0))?
    }

    fn remove(&mut self, place: usize) -> Option<B> {
        let Spare { block, bytes } = self.places[place].take()?;
        self.places[place..self.count].rotate_left(1);
        self.count -= 1;
        self.bytes -= bytes;
        self.old -= usize::from(place < self.old);
        Some(block)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_block_that_wastes_little_is_taken() {
        let mut spares = Spares::new();
        for (block, bytes) in [('a', 8), ('b', 9), ('c', 10), ('d', 7)] {
            assert_eq!(spares.keep(block, bytes * LARGE), Ok(()));
        }
        let taken = [(); 3].map(|()| spares.take(8 * LARGE));
        assert_eq!(taken, [Some('b'), Some('a'), None]);
        assert_eq!(spares.take(usize::MAX), None);
    }

    #[test]
    fn small_blocks_and_those_beyond_the_limit_are_given_back() {
        let mut spares = Spares::new();
        assert_eq!(spares.keep(0, LARGE - 1), Err(0));
        assert_eq!(spares.keep(0, MOST + 1), Err(0));
        let kept = (0..1000).filter(|block| spares.keep(*block, LARGE).is_ok());
        assert_eq!(kept.count(), MOST / LARGE);
        assert!(spares.take(LARGE).is_some());
        assert_eq!(spares.keep(1, LARGE + 1), Err(1));
        assert_eq!(spares.keep(1, LARGE), Ok(()));
    }

    #[test]
    fn only_blocks_that_nobody_has_needed_become_old() {
        let mut spares = Spares::new();
        for block in ['a', 'b', 'c'] {
            spares.keep(block, LARGE).unwrap();
        }
        assert_eq!(spares.take_old(), None);
        spares.age();
        let used = spares.take(LARGE).unwrap();
        spares.keep(used, LARGE).unwrap();
        let old = [(); 3].map(|()| spares.take_old());
        assert_eq!(old, [Some('a'), Some('b'), None]);
        spares.age();
        assert_eq!(spares.take_old(), Some('c'));
        assert_eq!((spares.count, spares.bytes), (0, 0));
    }
}
