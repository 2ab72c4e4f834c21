//! Keeps a stock of new [spares](super::spares) whose pages the system has handed out [ahead](super::ahead).
//!
//! A growing tree asks for the same few sizes again and again. Blocks that are left over return like all unused spares.

use super::ahead::populate;
use super::allocator::{add_spare, spares};
use super::spares::Demand;

/// The stock lasts for so many times the requests since the last look.
const LOOKS: usize = 3;
/// Size of the largest blocks in stock, in bytes. The tree's chunks and its longest usual values are smaller.
const LARGEST: usize = 1 << 20;
/// Most bytes to add for one size at a time, so that the other sizes and the end of the start need not wait.
const MOST: usize = 4 << 20;

/// The stock.
#[derive(Default)]
pub struct Stock {}

impl Stock {
    /// Adds blocks of the sizes that were asked for since the last call.
    #[expect(clippy::unused_self, reason = "the filler for glibc has a state")]
    pub fn fill(&mut self) {
        let demands = spares().demand();
        for demand in demands {
            for _ in 0..lacking(demand) {
                if !add_spare(demand.size, populate) {
                    break;
                }
            }
        }
    }
}

/// The number of blocks to add. A single request says nothing about the next ones.
fn lacking(Demand { size, asked, kept }: Demand) -> usize {
    match asked > 1 && size <= LARGEST {
        true => (asked.saturating_mul(LOOKS).saturating_sub(kept)).min(MOST / size),
        false => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::allocator::{keep_spares, return_unused};

    #[test]
    fn only_repeated_requests_for_short_blocks_get_a_bounded_stock() {
        let short = 1 << 16;
        for (size, asked, kept, expected) in [
            (short, 1, 0, 0),
            (short, 10, 0, 30),
            (short, 10, 25, 5),
            (short, 10, 99, 0),
            (short, usize::MAX, 0, MOST / short),
            (2 * LARGEST, 10, 0, 0),
        ] {
            assert_eq!(lacking(Demand { size, asked, kept }), expected);
        }
    }

    #[test]
    fn blocks_that_are_in_use_are_followed_by_new_ones() {
        // No other test asks for this size.
        let size = 22 << 10;
        keep_spares(32 << 20);
        let mut used = Vec::new();
        // Other tests of this program may fill the spares, or return them.
        let has_stock = (0..1000).any(|_| {
            return_unused();
            used.extend([vec![1_u8; size], vec![2; size]]);
            Stock::default().fill();
            let demands = spares().demand();
            demands.iter().any(|it| it.size == size && it.kept >= 2)
        });
        assert!(has_stock);
        used.extend([vec![1; size], vec![2; size]]);
        let is_whole =
            |pair: &[Vec<u8>]| pair[0] == [1].repeat(size) && pair[1] == [2].repeat(size);
        assert!(used.chunks(2).all(is_whole));
    }
}
