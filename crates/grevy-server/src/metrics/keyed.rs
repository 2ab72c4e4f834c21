//! Summaries of durations by server, and summaries and counters by topmost znode. Source:
//! `AvgMinMaxPercentileCounterSet`, `SimpleCounterSet`.

use super::summary::{Distribution, Sizes, Times};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Summaries of durations by server. Takes a lock: update it once per batch, not once per request.
#[derive(Debug, Default)]
pub struct TimesByServer(Mutex<BTreeMap<i64, Times>>);

impl TimesByServer {
    /// Adds `count` durations for a server, which took `total_micros` together.
    pub fn add_batch(&self, server: i64, count: u64, total_micros: u64) {
        let mut all = self.0.lock();
        let times = all.entry(server).or_insert_with(Times::advanced);
        times.add_batch(count, total_micros, total_micros / count.max(1));
    }

    /// Returns the summary of each server.
    pub fn read(&self) -> Vec<(String, Distribution)> {
        let all = self.0.lock();
        let each = all.iter();
        each.map(|(server, times)| (server.to_string(), times.read()))
            .collect()
    }

    /// Removes all values.
    pub fn reset(&self) {
        self.0.lock().clear();
    }
}

/// Most topmost znodes that get a counter. Further ones are left out.
const MAX_COUNTERS: usize = 10_000;
/// Characters of a name by which counters are told apart.
const LONGEST_NAME: usize = 256;

/// Counters by topmost znode. Takes a lock, so use it only for rare events.
#[derive(Debug, Default)]
pub struct CountsByZnode(Mutex<BTreeMap<String, u64>>);

impl CountsByZnode {
    /// Adds to a znode's counter.
    pub fn add(&self, topmost: &str, count: u64) {
        let mut all = self.0.lock();
        let key: String = topmost.chars().take(LONGEST_NAME).collect();
        if all.len() < MAX_COUNTERS || all.contains_key(&key) {
            *all.entry(key).or_default() += count;
        }
    }

    /// Returns the counter of each znode.
    pub fn read(&self) -> Vec<(String, i64)> {
        let all = self.0.lock();
        let each = all.iter();
        each.map(|(key, count)| (key.clone(), i64::try_from(*count).unwrap_or(i64::MAX)))
            .collect()
    }

    /// Removes all counters.
    pub fn reset(&self) {
        self.0.lock().clear();
    }
}

/// Most topmost znodes to tell apart. Further ones are left out.
const MAX_ZNODES: usize = 256;

/// Summaries of sizes by topmost znode. Takes a lock, so use it only for a sample of requests.
#[derive(Debug, Default)]
pub struct SizesByZnode(Mutex<BTreeMap<String, Sizes>>);

impl SizesByZnode {
    /// Adds `count` values of the same size.
    pub fn add(&self, topmost: &str, count: u64, size: u64) {
        let mut all = self.0.lock();
        if let Some(sizes) = all.get(topmost) {
            return sizes.add_batch(count, size);
        }
        if all.len() < MAX_ZNODES {
            let sizes = Sizes::basic();
            sizes.add_batch(count, size);
            all.insert(topmost.to_owned(), sizes);
        }
    }

    /// Returns the summary of each znode.
    pub fn read(&self) -> Vec<(String, Distribution)> {
        let all = self.0.lock();
        let each = all.iter();
        each.map(|(topmost, sizes)| (topmost.clone(), sizes.read()))
            .collect()
    }

    /// Removes all values.
    pub fn reset(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_znode_has_its_own_counter() {
        let counts = CountsByZnode::default();
        for (topmost, count) in [("b", 1), ("a", 2), ("b", 3)] {
            counts.add(topmost, count);
        }
        let expected = [("a".to_owned(), 2), ("b".to_owned(), 4)];
        assert_eq!(counts.read(), expected);
        counts.reset();
        assert!(counts.read().is_empty());
    }

    #[test]
    fn counters_take_bounded_memory_whatever_the_names_are() {
        let counts = CountsByZnode::default();
        for number in 0..=MAX_COUNTERS {
            counts.add(&format!("{number:x<300}"), 1);
        }
        let read = counts.read();
        assert_eq!(read.len(), MAX_COUNTERS);
        assert!(read.iter().all(|(name, _)| name.len() <= LONGEST_NAME));
    }

    #[test]
    fn each_server_has_its_own_summary() {
        let times = TimesByServer::default();
        times.add_batch(2, 3, 9000);
        times.add_batch(1, 1, 1000);
        times.add_batch(2, 1, 3000);
        let read = times.read();
        let told: Vec<_> = read
            .iter()
            .map(|(key, d)| (key.as_str(), d.count(), d.avg()))
            .collect();
        assert_eq!(told, [("1", 1, 1.0), ("2", 4, 3.0)]);
        times.reset();
        assert!(times.read().is_empty());
    }
    #[test]
    fn sizes_are_kept_for_a_bounded_number_of_znodes() {
        let sizes = SizesByZnode::default();
        for n in 0..1000 {
            sizes.add(&format!("{n:04}"), 2, 10);
        }
        sizes.add("0000", 1, 40);
        let read = sizes.read();
        assert_eq!(read.len(), MAX_ZNODES);
        assert_eq!((read[0].1.count(), read[0].1.sum()), (3, 60));
    }
}
