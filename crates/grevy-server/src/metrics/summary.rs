//! Summaries of values: count, sum, least and greatest, with or without percentiles. Source:
//! `AvgMinMaxCounter`, `AvgMinMaxPercentileCounter`.

use super::histogram::{Buckets, Histogram};
use grevy_node::noted::Spread;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A summary of durations. Stored in µs, reported in ms.
#[derive(Debug)]
pub struct Times(Values);

/// A summary of sizes or counts.
#[derive(Debug)]
pub struct Sizes(Values);

impl Times {
    /// Creates a summary without percentiles.
    pub fn basic() -> Self {
        Self(Values::new(false))
    }

    /// Creates a summary with percentiles.
    pub fn advanced() -> Self {
        Self(Values::new(true))
    }

    /// Adds a duration.
    pub fn add(&self, time: Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.0.add(1, micros, micros);
    }

    /// Adds durations in µs. Equal ones in a row cost as much as one.
    pub fn add_each(&self, micros: impl IntoIterator<Item = u64>) {
        let mut micros = micros.into_iter().peekable();
        while let Some(time) = micros.next() {
            let count = 1 + std::iter::from_fn(|| micros.next_if_eq(&time)).count() as u64;
            self.0.add(count, time.saturating_mul(count), time);
        }
    }

    /// Adds `count` durations that took `total_micros` together. `sample` stands for each of them
    /// in the least and greatest value and in percentiles.
    pub fn add_batch(&self, count: u64, total_micros: u64, sample: u64) {
        self.0.add(count, total_micros, sample);
    }

    /// Returns the present summary.
    pub fn read(&self) -> Distribution {
        self.0.read(1000)
    }

    /// Resets the summary.
    pub fn reset(&self) {
        self.0.reset();
    }
}

impl Sizes {
    /// Creates a summary without percentiles.
    pub fn basic() -> Self {
        Self(Values::new(false))
    }

    /// Adds a size.
    pub fn add(&self, size: u64) {
        self.0.add(1, size, size);
    }

    /// Adds a size `count` times.
    pub fn add_batch(&self, count: u64, size: u64) {
        self.0.add(count, size.saturating_mul(count), size);
    }

    /// Adds several sizes.
    pub fn add_all(&self, sizes: Spread) {
        if sizes.count == 0 {
            return;
        }
        self.0.note_extremes(sizes.least, sizes.greatest);
        self.0.add(sizes.count, sizes.sum, sizes.least);
    }

    /// Returns the present summary.
    pub fn read(&self) -> Distribution {
        self.0.read(1)
    }

    /// Resets the summary.
    pub fn reset(&self) {
        self.0.reset();
    }
}

#[derive(Debug)]
struct Values {
    count: AtomicU64,
    sum: AtomicU64,
    min: AtomicU64,
    max: AtomicU64,
    histogram: Histogram,
    percentiles: bool,
}

impl Values {
    fn new(percentiles: bool) -> Self {
        Self {
            count: AtomicU64::new(0),
            sum: AtomicU64::new(0),
            min: AtomicU64::new(u64::MAX),
            max: AtomicU64::new(0),
            histogram: Histogram::default(),
            percentiles,
        }
    }

    fn add(&self, count: u64, sum: u64, sample: u64) {
        self.count.fetch_add(count, Relaxed);
        self.sum.fetch_add(sum, Relaxed);
        // A batch has values that are at most its average, and others that are at least that.
        let values = count.max(1);
        let (least, greatest) = (sample.min(sum / values), sample.max(sum.div_ceil(values)));
        self.note_extremes(least, greatest);
        self.histogram.add(sample, count);
    }

    fn note_extremes(&self, least: u64, greatest: u64) {
        // Avoid writing: usually neither changes.
        if least < self.min.load(Relaxed) {
            self.min.fetch_min(least, Relaxed);
        }
        if greatest > self.max.load(Relaxed) {
            self.max.fetch_max(greatest, Relaxed);
        }
    }

    fn read(&self, scale: u64) -> Distribution {
        let (count, max) = (self.count.load(Relaxed), self.max.load(Relaxed));
        Distribution {
            scale,
            count,
            sum: self.sum.load(Relaxed),
            min: self.min.load(Relaxed),
            max,
            buckets: match count {
                0 => Buckets::default(),
                _ => self.histogram.read(max),
            },
            recent: None,
            percentiles: self.percentiles,
        }
    }

    fn reset(&self) {
        self.count.store(0, Relaxed);
        self.sum.store(0, Relaxed);
        self.min.store(u64::MAX, Relaxed);
        self.max.store(0, Relaxed);
        self.histogram.reset();
    }
}

/// A summary at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct Distribution {
    /// The number of stored units in a reported one.
    scale: u64,
    count: u64,
    sum: u64,
    min: u64,
    max: u64,
    buckets: Buckets,
    /// The values of the last minute, if they are known.
    recent: Option<Buckets>,
    percentiles: bool,
}

impl Distribution {
    /// Creates a summary without values.
    pub fn empty(percentiles: bool) -> Self {
        Self {
            scale: 1,
            count: 0,
            sum: 0,
            min: u64::MAX,
            max: 0,
            buckets: Buckets::default(),
            recent: None,
            percentiles,
        }
    }

    /// Adds another summary of the same kind.
    pub fn merge(&mut self, other: &Self) {
        self.scale = other.scale;
        self.count += other.count;
        self.sum += other.sum;
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
        self.buckets.merge(&other.buckets);
    }

    /// The number of values.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The sum of all values, rounded down.
    pub fn sum(&self) -> u64 {
        self.sum / self.scale
    }

    /// The sum of all values.
    pub fn exact_sum(&self) -> f64 {
        self.sum as f64 / self.scale as f64
    }

    /// The average, rounded to four decimal places; 0 without values.
    pub fn avg(&self) -> f64 {
        match self.count {
            0 => 0.0,
            count => {
                let avg = self.exact_sum() / count as f64;
                (avg * 10_000.0).round() / 10_000.0
            }
        }
    }

    /// The least value, rounded down; 0 without values.
    pub fn min(&self) -> u64 {
        match self.count {
            0 => 0,
            _ => self.min / self.scale,
        }
    }

    /// The greatest value, rounded up, so that it is never below the average; 0 without values.
    pub fn max(&self) -> u64 {
        self.max.div_ceil(self.scale)
    }

    /// Whether ZooKeeper has several percentiles of the metric, and not only the median.
    pub fn has_percentiles(&self) -> bool {
        self.percentiles
    }

    /// All values in buckets, in stored units.
    pub fn buckets(&self) -> &Buckets {
        &self.buckets
    }

    /// Leaves out the values before `earlier` in [`Self::recent_quantile`].
    pub fn narrow(&mut self, earlier: &Buckets) {
        self.recent = Some(self.buckets.since(earlier));
    }

    /// The number of values up to `2^power` stored units, with that bound as reported.
    pub fn up_to_power(&self, power: u32) -> (f64, u64) {
        let bound = (1_u64 << power) as f64 / self.scale as f64;
        (bound, self.buckets.below_power(power))
    }

    /// Same as [`Self::quantile`], but of the last minute if its values are known.
    pub fn recent_quantile(&self, quantile: f64) -> Option<f64> {
        self.quantile_in(self.recent.as_ref().unwrap_or(&self.buckets), quantile)
    }

    /// The approximate value that the share `quantile` (0 to 1) of all values does not exceed.
    /// `None` without values.
    pub fn quantile(&self, quantile: f64) -> Option<f64> {
        self.quantile_in(&self.buckets, quantile)
    }

    fn quantile_in(&self, buckets: &Buckets, quantile: f64) -> Option<f64> {
        let value = buckets.quantile(quantile)?;
        // The middle of the bucket may be outside of the actual values.
        let value = value.max(self.min).min(self.max);
        Some(value as f64 / self.scale as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_reported_in_milliseconds() {
        let times = Times::advanced();
        for micros in [1500, 2500, 8900] {
            times.add(Duration::from_micros(micros));
        }
        let read = times.read();
        assert_eq!(
            (read.count(), read.sum(), read.min(), read.max()),
            (3, 12, 1, 9)
        );
        assert_eq!(read.avg(), 4.3);
        assert_eq!(read.quantile(1.0), Some(8.704));
        times.reset();
        assert_eq!(times.read().avg(), 0.0);
        assert_eq!(times.read().min(), 0);
        assert_eq!(times.read().quantile(0.5), None);
    }

    #[test]
    fn durations_count_the_same_one_by_one_and_together() {
        let (single, together) = (Times::advanced(), Times::advanced());
        let all = [9000, 9000, 0, 9000, 40, 40, 40];
        for micros in all {
            single.add(Duration::from_micros(micros));
        }
        together.add_each(all);
        assert_eq!(together.read(), single.read());
    }

    #[test]
    fn a_batch_counts_once_per_value() {
        let (reads, more) = (Times::advanced(), Times::advanced());
        reads.add_batch(10, 20_000, 3_000);
        more.add_batch(30, 30_000, 1_000);
        let mut both = Distribution::empty(true);
        both.merge(&reads.read());
        both.merge(&more.read());
        assert_eq!((both.count(), both.avg()), (40, 1.25));
        assert_eq!((both.min(), both.max()), (1, 3));
        assert_eq!(both.quantile(0.5), Some(1.0));
    }

    #[test]
    fn the_average_of_a_batch_is_between_the_least_and_the_greatest() {
        for (total, sample) in [(17_000, 2_000), (17_000, 9_000), (15_001, 5_000)] {
            let times = Times::basic();
            times.add_batch(3, total, sample);
            let read = times.read();
            assert!((read.min() as f64) <= read.avg() && read.avg() <= read.max() as f64);
        }
    }

    #[test]
    fn sizes_are_reported_unscaled() {
        let sizes = Sizes::basic();
        [4, 6].into_iter().for_each(|size| sizes.add(size));
        let read = sizes.read();
        assert_eq!(
            (read.count(), read.sum(), read.min(), read.max()),
            (2, 10, 4, 6)
        );
        assert_eq!((read.avg(), read.has_percentiles()), (5.0, false));
    }
}
