//! The table of [`Pending`](super::Pending): future znodes by path.

use super::PendingZnode;
use crate::prefetch::prefetch;
use crate::short::are_equal;
use crate::warm::AT_ONCE;
use alloc::vec::Vec;
use core::ops::{Index, IndexMut};
use grevy_proto::Zxid;
use hashbrown::HashTable;
use smallvec::SmallVec;

/// Largest number of records before settled ones are removed. Small in builds with assertions, so
/// that tests and simulations reach it.
pub(super) const KEPT: usize = match () {
    () if cfg!(test) => 4,
    () if cfg!(debug_assertions) => 64,
    () => 1 << 15,
};
/// Largest number of settled records. Up to here, later writes remove those of a long one, so that nobody waits for all removals.
pub(super) const MOST_KEPT: usize = 4 * KEPT;
/// Number of records to examine when looking for one to remove.
const TRIES: usize = 8;
/// Longest path whose record and memory are kept, in bytes.
const KEPT_PATH: usize = 256;
/// Longest path that needs no allocation, in bytes. The requests with the most znodes have such paths.
const SHORT_PATH: usize = 32;
/// The zxid of a vacant place; later than any real one.
const VACANT: Zxid = Zxid(i64::MAX);

/// Records by path. The place of a record is a small number, valid until the record is removed.
#[derive(Default)]
pub(super) struct Records {
    records: Vec<Record>,
    /// Vacant places.
    vacant: Vec<u32>,
    /// Places by the tree's hash of the path.
    index: HashTable<u32>,
    /// The place where the next search for a removable record starts.
    hand: usize,
    /// The number of records that were examined, as a measure of the work.
    #[cfg(test)]
    examined: core::sync::atomic::AtomicUsize,
}

pub(super) struct Record {
    /// The path. A vacant place keeps its memory for the next record.
    path: SmallVec<u8, SHORT_PATH>,
    /// The tree's hash of the path.
    hash: u32,
    /// Whether the path is one for a quota's limits or usage.
    pub(super) is_quota: bool,
    /// The last transaction that wrote the record.
    pub(super) zxid: Zxid,
    /// The future znode; `None` if it will not exist.
    pub(super) znode: Option<PendingZnode>,
}

impl Record {
    fn vacant() -> Self {
        Self {
            path: SmallVec::new(),
            hash: 0,
            is_quota: false,
            zxid: VACANT,
            znode: None,
        }
    }

    pub(super) fn path(&self) -> &str {
        // The bytes were copied from a string.
        str::from_utf8(&self.path).unwrap_or_default()
    }

    /// Whether the path is too long for the record to be kept.
    pub(super) fn has_long_path(&self) -> bool {
        self.path.len() > KEPT_PATH
    }
}

impl Records {
    /// The number of records.
    pub(super) fn len(&self) -> usize {
        self.index.len()
    }

    /// Whether the table has grown far beyond the records that are kept, as for the end of a large session.
    pub(super) fn is_oversized(&self) -> bool {
        self.records.capacity() > MOST_KEPT
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Record> {
        #[cfg(test)]
        self.examine(self.records.len());
        self.records.iter().filter(|record| record.zxid != VACANT)
    }

    /// Returns the place of the record for `path`.
    pub(super) fn find(&self, hash: u32, path: &str) -> Option<u32> {
        #[cfg(test)]
        self.examine(1);
        let is_it = |place: &u32| {
            let record = &self[*place];
            record.hash == hash && are_equal(&record.path, path.as_bytes())
        };
        self.index.find(spread(hash), is_it).copied()
    }

    /// Brings the records of paths with these hashes into the processor's cache, in steps like
    /// [`Tree::warm`](crate::Tree::warm). Returns the hashes without a record.
    pub(super) fn warm(&self, hashes: &[u32]) -> impl Iterator<Item = u32> {
        let mut places = [None; AT_ONCE];
        for (place, hash) in places.iter_mut().zip(hashes) {
            // A comparison would have to wait for the record. The first guess is mostly right.
            *place = self.index.find(spread(*hash), |_| true).copied();
        }
        for place in places.iter().flatten() {
            prefetch(&self[*place]);
        }
        hashes.iter().zip(places).filter_map(|(hash, place)| {
            let record = place.map(|place| &self[place]);
            let record = record.filter(|record| record.hash == *hash);
            let record = record.inspect(|record| prefetch(&*record.path));
            record.is_none().then_some(*hash)
        })
    }

    /// Adds a record for a path that has none, and returns its place.
    pub(super) fn add(&mut self, hash: u32, path: &str) -> u32 {
        let place = self.vacant.pop().unwrap_or_else(|| {
            self.records.push(Record::vacant());
            self.records.len() as u32 - 1
        });
        let record = &mut self[place];
        record.path.extend_from_slice_copy(path.as_bytes());
        record.hash = hash;
        record.is_quota = super::is_quota(path);
        let records = &self.records;
        let rehash = |place: &u32| spread(records[*place as usize].hash);
        self.index.insert_unique(spread(hash), place, rehash);
        place
    }

    /// Makes room for so many further records.
    pub(super) fn reserve(&mut self, more: usize) {
        self.records.reserve(more);
        let records = &self.records;
        let rehash = |place: &u32| spread(records[*place as usize].hash);
        self.index.reserve(more, rehash);
    }

    /// Writes to the room for further records, so that the system hands out its memory now.
    pub(super) fn touch_room(&mut self) {
        let (len, room) = (self.records.len(), self.records.capacity());
        self.records.resize_with(room, Record::vacant);
        core::hint::black_box(&mut self.records).truncate(len);
    }

    /// If the table is full, returns a record that can be removed: one that `settled` or an earlier
    /// transaction wrote last. Gives up after a few records.
    pub(super) fn surplus(&mut self, settled: Zxid) -> Option<u32> {
        if self.len() < KEPT {
            return None;
        }
        (0..TRIES).find_map(|_| {
            let place = self.hand;
            self.hand = (place + 1) % self.records.len().max(1);
            (self.records[place].zxid <= settled).then_some(place as u32)
        })
    }

    /// Removes a record.
    pub(super) fn remove(&mut self, place: u32) {
        let record = &mut self[place];
        let hash = spread(record.hash);
        match record.path.capacity() {
            0..=KEPT_PATH => record.path.clear(),
            _ => record.path = SmallVec::new(),
        }
        (record.zxid, record.znode) = (VACANT, None);
        if let Ok(entry) = self.index.find_entry(hash, |found| *found == place) {
            entry.remove();
        }
        self.vacant.push(place);
    }
}

#[cfg(test)]
impl Records {
    pub(super) fn examine(&self, count: usize) {
        let order = core::sync::atomic::Ordering::Relaxed;
        self.examined.fetch_add(count, order);
    }

    pub(super) fn examined(&self) -> usize {
        self.examined.load(core::sync::atomic::Ordering::Relaxed)
    }
}

impl Index<u32> for Records {
    type Output = Record;

    fn index(&self, place: u32) -> &Record {
        &self.records[place as usize]
    }
}

impl IndexMut<u32> for Records {
    fn index_mut(&mut self, place: u32) -> &mut Record {
        &mut self.records[place as usize]
    }
}

/// Fills both ends of the 64-bit hash, because the table uses both.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    /// Adds the records 1 to `count`, each written by the transaction of that number. All but the
    /// last `unsettled` are settled by then.
    fn filled(count: usize, unsettled: i64) -> Records {
        let mut records = Records::default();
        for n in 1..=count {
            let settled = Zxid(n as i64 - 1 - unsettled);
            if let Some(surplus) = records.surplus(settled) {
                records.remove(surplus);
            }
            let place = records.add(n as u32, &format!("/{n}"));
            records[place].zxid = Zxid(n as i64);
        }
        records
    }

    fn has(records: &Records, n: usize) -> bool {
        let place = records.find(n as u32, &format!("/{n}"));
        place.is_some_and(|place| records[place].zxid == Zxid(n as i64))
    }

    #[test]
    fn the_oldest_settled_records_are_replaced() {
        let count = KEPT + 100;
        let records = filled(count, KEPT as i64 / 2);
        assert_eq!(records.len(), KEPT);
        assert_eq!(records.iter().count(), KEPT);
        for n in [1, 99, 100, 101, KEPT, count] {
            assert_eq!(has(&records, n), n > 100, "{n}");
        }
    }

    #[test]
    fn unsettled_records_are_kept() {
        let count = KEPT + 100;
        let mut records = filled(count, i64::MAX / 2);
        assert_eq!(records.len(), count);
        assert!((1..=count).all(|n| has(&records, n)));
        for n in 1..=count {
            let place = records.find(n as u32, &format!("/{n}")).unwrap();
            records.remove(place);
            assert!(!has(&records, n));
        }
        assert_eq!((records.len(), records.iter().count()), (0, 0));
    }
}
