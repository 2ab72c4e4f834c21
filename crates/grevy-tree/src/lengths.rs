//! Upper bounds for the lengths of all data or paths, which fall again when long ones are deleted.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

/// Lengths in bytes. Only those above `SHORT` are counted one by one, so that usual znodes cost nothing.
#[derive(Debug, Default)]
pub(crate) struct Lengths<const SHORT: usize> {
    /// The greatest short length that there has ever been.
    short: usize,
    /// The number of present items for each greater length.
    long: BTreeMap<usize, u32>,
    /// Their sum.
    long_sum: usize,
}

impl<const SHORT: usize> Lengths<SHORT> {
    #[inline]
    pub fn add(&mut self, len: usize) {
        if len <= SHORT {
            self.short = self.short.max(len);
        } else {
            *self.long.entry(len).or_default() += 1;
            self.long_sum += len;
        }
    }

    /// Takes back a length that was added.
    #[inline]
    pub fn remove(&mut self, len: usize) {
        if len > SHORT
            && let Entry::Occupied(mut count) = self.long.entry(len)
        {
            self.long_sum -= len;
            match count.get_mut() {
                1 => _ = count.remove(),
                more => *more -= 1,
            }
        }
    }

    #[inline]
    pub fn replace(&mut self, old: usize, new: usize) {
        if old != new {
            self.remove(old);
            self.add(new);
        }
    }

    /// A length that no item exceeds. Exact if there is a long item.
    #[inline]
    pub fn longest(&self) -> usize {
        let long = self.long.last_key_value();
        long.map_or(self.short, |(len, _)| *len)
    }

    /// A length that no `count` items exceed together.
    pub fn most_of(&self, count: usize) -> usize {
        let with_all_long = count.saturating_mul(self.short);
        let with_all_long = with_all_long.saturating_add(self.long_sum);
        with_all_long.min(count.saturating_mul(self.longest()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_fall_with_the_last_long_item_of_a_length() {
        let mut lengths = Lengths::<10>::default();
        for len in [7, 500, 900, 900] {
            lengths.add(len);
        }
        assert_eq!([1, 100].map(|it| lengths.most_of(it)), [900, 700 + 2300]);
        let left = [900, 900, 500, 7].map(|len| {
            lengths.remove(len);
            lengths.longest()
        });
        assert_eq!(left, [900, 500, 7, 7]);
        assert_eq!(lengths.most_of(100), 700);
    }
}
