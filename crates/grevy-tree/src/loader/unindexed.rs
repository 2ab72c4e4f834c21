//! Znodes that are loaded, but not in the index yet.
//!
//! The index of a large tree has more pages than the processor can remember. Adding each znode at once made the
//! processor look up a page each time, which took a sixth of a restart. Here each table gets many znodes together.

use crate::arena::Arena;
use crate::index::{Index, TABLES, table_of};
use crate::prefetch::prefetch;
use alloc::vec;
use alloc::vec::Vec;

/// Most znodes that wait for one table. Small in builds with assertions, so that tests reach the limit.
const MOST: usize = if cfg!(debug_assertions) { 8 } else { 2048 };
/// Number of znodes by which entries of the index are asked for ahead.
const AHEAD: usize = 16;

/// The hashes and ids of the znodes that wait, for each table of the index.
pub(super) struct Unindexed {
    tables: Vec<Vec<(u32, u32)>>,
    /// The lowest id whose path was in the index already.
    duplicate: Option<u32>,
}

impl Unindexed {
    pub(super) fn new() -> Self {
        Self {
            tables: vec![Vec::new(); TABLES],
            duplicate: None,
        }
    }

    /// Notes a znode of the arena. Ids must ascend.
    pub(super) fn add(&mut self, hash: u32, id: u32, index: &mut Index, arena: &Arena) {
        let waiting = &mut self.tables[table_of(hash)];
        waiting.push((hash, id));
        // The processor cannot follow so many lists by itself.
        waiting
            .spare_capacity_mut()
            .first()
            .into_iter()
            .for_each(prefetch);
        if waiting.len() == MOST {
            self.settle(table_of(hash), index, arena);
        }
    }

    /// Finds the znode with this path and its hash, whether it waits or not.
    pub(super) fn find(
        &mut self,
        hash: u32,
        path: &[u8],
        index: &mut Index,
        arena: &Arena,
    ) -> Option<u32> {
        let is_it = |id| arena.is_at(id, path);
        index.find(hash, is_it).or_else(|| {
            self.settle(table_of(hash), index, arena);
            index.find(hash, is_it)
        })
    }

    /// Whether a path is known to occur twice.
    pub(super) fn has_duplicate(&self) -> bool {
        self.duplicate.is_some()
    }

    /// Adds all znodes to the index. Returns the first one that has the path of an earlier one.
    pub(super) fn settle_all(&mut self, index: &mut Index, arena: &Arena) -> Option<u32> {
        (0..TABLES).for_each(|table| self.settle(table, index, arena));
        self.duplicate
    }

    /// Adds the znodes that wait for one table.
    fn settle(&mut self, table: usize, index: &mut Index, arena: &Arena) {
        let waiting = &mut self.tables[table];
        let mut ahead = waiting.iter();
        for (hash, _) in ahead.by_ref().take(AHEAD) {
            index.touch(*hash);
        }
        for &(hash, id) in waiting.iter() {
            if let Some((later, _)) = ahead.next() {
                index.touch(*later);
            }
            let place = |id| (arena.node(id).parent, arena.name(id));
            if !index.insert_new(hash, id, |other| place(other) == place(id)) {
                self.duplicate = Some(self.duplicate.map_or(id, |first| first.min(id)));
            }
        }
        waiting.clear();
    }
}
