//! Finds ids by hash: those of znodes and watched paths by the path, and access control lists by their content.
//!
//! A table that grows moves all its entries while the tree is locked. One table for ten million znodes would keep
//! all clients waiting for a tenth of a second. So the index consists of many tables, which grow one by one.

mod table;

use alloc::boxed::Box;
use core::hash::{BuildHasher, Hasher};
use foldhash::quality::FixedState;
use table::Table;

/// The number of tables.
pub(crate) const TABLES: usize = 256;
/// The number of groups of tables. All tables fill equally fast, but the groups become full at different times.
const GROUPS: usize = 16;

/// Hashes paths for the index.
#[derive(Clone)]
pub(crate) struct PathHasher(FixedState);

impl PathHasher {
    pub(crate) fn new(seed: u64) -> Self {
        Self(FixedState::with_seed(seed))
    }

    pub(crate) fn hash(&self, path: &[u8]) -> u32 {
        let mut hasher = self.0.build_hasher();
        hasher.write(path);
        shorten(hasher.finish())
    }
}

/// Makes a hash for the index from a longer one.
pub(crate) fn shorten(hash: u64) -> u32 {
    (hash ^ (hash >> 32)) as u32
}

/// Returns the number of the table for a hash.
pub(crate) fn table_of(hash: u32) -> usize {
    hash as usize % TABLES
}

/// Ids by hash. The lowest bits of a hash choose the table, and the highest ones the place in the table.
pub(crate) struct Index(Box<[Table; TABLES]>);

impl Default for Index {
    fn default() -> Self {
        let table = |number| Table::new((GROUPS + number % GROUPS) as u32);
        Self(Box::new(core::array::from_fn(table)))
    }
}

impl Index {
    /// Finds the id with this hash that `is_it` accepts.
    pub(crate) fn find(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        self.table(hash).find(hash, is_it)
    }

    /// Returns an id with this hash, most likely the only one.
    pub(crate) fn guess(&self, hash: u32) -> Option<u32> {
        self.find(hash, |_| true)
    }

    /// Brings the entry of a hash into the processor's cache. Touching many hashes in a row lets
    /// the waits for memory overlap.
    pub(crate) fn touch(&self, hash: u32) {
        self.table(hash).touch(hash);
    }

    /// Adds an id, which must not be in the index.
    pub(crate) fn insert(&mut self, hash: u32, id: u32) {
        self.insert_new(hash, id, |_| false);
    }

    /// Adds an id unless the index has one with this hash that `is_it` accepts. Returns whether the id was
    /// added.
    pub(crate) fn insert_new(&mut self, hash: u32, id: u32, is_it: impl Fn(u32) -> bool) -> bool {
        self.table_mut(hash).insert_new(hash, id, is_it)
    }

    /// Removes an id, and frees most of its table if that has become nearly empty.
    pub(crate) fn remove(&mut self, hash: u32, id: u32) {
        let table = self.table_mut(hash);
        table.remove(hash, id);
        table.shrink();
    }

    /// Makes room for this many ids in total. Each group of tables gets a different surplus.
    pub(crate) fn reserve(&mut self, ids: usize) {
        let share = ids / TABLES;
        for (number, table) in self.0.iter_mut().enumerate() {
            table.reserve(share + share * (1 + number % GROUPS) / (4 * GROUPS));
        }
    }

    /// The memory that the index takes up, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.0.iter().map(Table::memory).sum()
    }

    fn table(&self, hash: u32) -> &Table {
        &self.0[table_of(hash)]
    }

    fn table_mut(&mut self, hash: u32) -> &mut Table {
        &mut self.0[table_of(hash)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::ops::Range;

    fn hash(id: u32) -> u32 {
        PathHasher::new(1).hash(&id.to_be_bytes())
    }

    /// Adds ids, a thousand at a time. Returns by how many percent the index has grown at most at a time.
    fn largest_growth(index: &mut Index, ids: Range<u32>) -> usize {
        let grow = |first: u32| {
            let before = index.memory();
            (first..first + 1000).for_each(|id| index.insert(hash(id), id));
            (index.memory() - before) * 100 / before.max(1)
        };
        ids.step_by(1000).map(grow).max().unwrap()
    }

    #[test]
    fn a_large_index_grows_in_small_steps() {
        let mut index = Index::default();
        largest_growth(&mut index, 0..200_000);
        assert!(largest_growth(&mut index, 200_000..600_000) < 3);
        assert!((0..600_000).all(|id| index.find(hash(id), |other| other == id).is_some()));
    }

    #[test]
    fn an_index_that_shrinks_keeps_its_other_ids() {
        let mut index = Index::default();
        (0..600_000).for_each(|id| index.insert(hash(id), id));
        let before = index.memory();
        (1000..600_000).for_each(|id| index.remove(hash(id), id));
        assert!(index.memory() < before / 10);
        assert!((0..1000).all(|id| index.find(hash(id), |other| other == id).is_some()));
    }

    #[test]
    fn an_index_grows_in_small_steps_beyond_its_reserved_room() {
        let mut index = Index::default();
        index.reserve(400_000);
        assert!(largest_growth(&mut index, 0..600_000) < 3);
    }
}
