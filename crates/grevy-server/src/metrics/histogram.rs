//! A histogram, from which percentiles are computed.
//!
//! Values below 8 have a bucket each. Above, each power of two is divided into 8 buckets, so that a
//! percentile is at most an eighth off. ZooKeeper keeps 4096 random values instead
//! (`AvgMinMaxPercentileCounter`), which may miss rare slow ones.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Buckets in each power of two.
const PARTS: u64 = 8;
const PART_BITS: u32 = PARTS.trailing_zeros();
/// Values from 2^40 on (12 days in µs) are in the last bucket.
const LARGEST_POWER: u32 = 40;
/// The number of buckets.
const BUCKETS: usize = ((LARGEST_POWER - PART_BITS + 1) as usize) * PARTS as usize;

/// The buckets; every thread may add to them.
#[derive(Debug)]
pub struct Histogram(Box<[AtomicU64]>);

/// The counts of all buckets at one time, up to the last one that is not 0.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Buckets(Vec<u64>);

impl Default for Histogram {
    fn default() -> Self {
        Self((0..BUCKETS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl Histogram {
    /// Adds `value` the given number of times.
    pub fn add(&self, value: u64, times: u64) {
        if let Some(bucket) = self.0.get(index(value)) {
            bucket.fetch_add(times, Relaxed);
        }
    }

    /// Returns the present counts. No value was above `greatest`.
    pub fn read(&self, greatest: u64) -> Buckets {
        let mut possible = self.0[..=index(greatest)].iter();
        let last = possible.rposition(|bucket| bucket.load(Relaxed) > 0);
        let used = &self.0[..last.map_or(0, |last| last + 1)];
        Buckets(used.iter().map(|bucket| bucket.load(Relaxed)).collect())
    }

    /// Resets all counts to 0.
    pub fn reset(&self) {
        for bucket in &self.0 {
            bucket.store(0, Relaxed);
        }
    }
}

impl Buckets {
    fn trimmed(mut self) -> Self {
        let used = self.0.iter().rposition(|count| *count > 0);
        self.0.truncate(used.map_or(0, |last| last + 1));
        self.0.shrink_to_fit();
        self
    }

    /// Adds another histogram's counts.
    pub fn merge(&mut self, other: &Self) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), 0);
        }
        for (count, more) in self.0.iter_mut().zip(&other.0) {
            *count += more;
        }
    }

    /// Returns the counts that were added since `earlier`.
    pub fn since(&self, earlier: &Self) -> Self {
        let before = earlier.0.iter().copied().chain(std::iter::repeat(0));
        let counts = self.0.iter().zip(before);
        Self(counts.map(|(now, then)| now.saturating_sub(then)).collect()).trimmed()
    }

    /// The number of all values.
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The number of values below `2^power`. Exact, because a bucket begins there.
    pub fn below_power(&self, power: u32) -> u64 {
        let end = index(1 << power).min(self.0.len());
        self.0[..end].iter().sum()
    }

    /// The approximate value that the share `quantile` (0 to 1) of all values does not exceed.
    /// `None` without values.
    pub fn quantile(&self, quantile: f64) -> Option<u64> {
        let total = self.total();
        if total == 0 {
            return None;
        }
        let rank = ((total as f64 * quantile).ceil() as u64).clamp(1, total);
        let mut below = 0;
        let found = self.0.iter().position(|count| {
            below += count;
            below >= rank
        });
        found.map(middle)
    }
}

fn index(value: u64) -> usize {
    if value < PARTS {
        return value as usize;
    }
    let power = value.ilog2();
    if power >= LARGEST_POWER {
        return BUCKETS - 1;
    }
    let part = (value >> (power - PART_BITS)) & (PARTS - 1);
    ((power - PART_BITS + 1) as usize) * PARTS as usize + part as usize
}

/// The middle of the values in a bucket.
fn middle(index: usize) -> u64 {
    let (index, parts) = (index as u64, PARTS);
    if index < parts {
        return index;
    }
    let shift = (index / parts - 1) as u32;
    let lowest = (parts + index % parts) << shift;
    lowest + (1 << shift) / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_up_to_the_greatest_value_misses_nothing() {
        for greatest in [0, 7, 8, 1000, 1 << 39, u64::MAX] {
            let histogram = Histogram::default();
            histogram.add(greatest / 2, 1);
            histogram.add(greatest, 1);
            assert_eq!(histogram.read(greatest).total(), 2, "{greatest}");
        }
    }

    #[test]
    fn buckets_have_no_gaps() {
        let mut last = 0;
        for value in 0..100_000 {
            let index = index(value);
            assert!(index == last || index == last + 1, "{value}");
            last = index;
        }
        assert_eq!(index(u64::MAX), BUCKETS - 1);
        assert_eq!(index((1 << LARGEST_POWER) - 1), BUCKETS - 1);
    }

    #[test]
    fn a_buckets_middle_is_at_most_an_eighth_off() {
        for value in (0..100_000).chain([1 << 20, (1 << 39) + 12345]) {
            let middle = middle(index(value));
            assert!(middle.abs_diff(value) <= value / 8, "{value}: {middle}");
        }
    }

    #[test]
    fn quantiles() {
        let histogram = Histogram::default();
        assert_eq!(histogram.read(u64::MAX).quantile(0.5), None);
        histogram.add(1, 90);
        histogram.add(5, 9);
        histogram.add(1000, 1);
        let buckets = histogram.read(u64::MAX);
        for (quantile, expected) in [(0.0, 1), (0.5, 1), (0.9, 1), (0.95, 5), (0.99, 5)] {
            assert_eq!(buckets.quantile(quantile), Some(expected), "{quantile}");
        }
        assert!(
            buckets
                .quantile(0.999)
                .is_some_and(|v| v.abs_diff(1000) < 100)
        );
        let mut twice = buckets.clone();
        twice.merge(&buckets);
        assert_eq!(twice.quantile(0.95), Some(5));
        histogram.reset();
        assert_eq!(histogram.read(u64::MAX), Buckets::default());
    }

    #[test]
    fn later_values_are_told_apart_from_earlier_ones() {
        let histogram = Histogram::default();
        histogram.add(100, 1000);
        let before = histogram.read(u64::MAX);
        assert_eq!(histogram.read(u64::MAX).since(&before), Buckets::default());
        histogram.add(5000, 2);
        let recent = histogram.read(u64::MAX).since(&before);
        assert_eq!(recent.total(), 2);
        assert!(recent.quantile(0.5).is_some_and(|v| v.abs_diff(5000) < 700));
        let all = histogram.read(u64::MAX);
        let below = [6, 7, 12, 13, 30].map(|power| all.below_power(power));
        assert_eq!(below, [0, 1000, 1000, 1002, 1002]);
    }
}
