//! One table of the index.
//!
//! The table has linear probing, and keeps 32 bits of the hash beside each id. A lookup mostly touches one
//! cache line, and growing looks at no znode. The table knows neither paths nor znodes: callers compare them.

use crate::prefetch::prefetch;
use alloc::vec;
use alloc::vec::Vec;

/// Ids by hash.
pub(super) struct Table {
    entries: Vec<Slot>,
    len: u32,
    /// Entries that each growth adds beyond half of the present ones.
    step: u32,
}

#[derive(Clone, Copy)]
struct Slot {
    hash: u32,
    id: u32,
}

const VACANT: Slot = Slot {
    hash: 0,
    id: u32::MAX,
};

impl Slot {
    fn is_vacant(self) -> bool {
        self.id == VACANT.id
    }
}

impl Table {
    /// Creates an empty table. Tables with different `step`s become full at different sizes.
    pub(super) const fn new(step: u32) -> Self {
        Self {
            entries: Vec::new(),
            len: 0,
            step,
        }
    }

    /// Finds the id with this hash that `is_it` accepts.
    #[inline]
    pub(super) fn find(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        if self.entries.is_empty() {
            return None;
        }
        let mut at = self.home(hash);
        loop {
            let entry = self.entries[at];
            if entry.is_vacant() {
                return None;
            }
            if entry.hash == hash && is_it(entry.id) {
                return Some(entry.id);
            }
            at = self.after(at);
        }
    }

    /// The memory that the table takes up, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.entries.capacity() * size_of::<Slot>()
    }

    /// Brings the entry of a hash into the processor's cache. Touching many hashes in a row lets
    /// the waits for memory overlap.
    pub(super) fn touch(&self, hash: u32) {
        if !self.entries.is_empty() {
            prefetch(&self.entries[self.home(hash)]);
        }
    }

    /// Adds an id unless the table has one with this hash that `is_it` accepts. Returns whether the id was
    /// added.
    pub(super) fn insert_new(&mut self, hash: u32, id: u32, is_it: impl Fn(u32) -> bool) -> bool {
        if self.is_full(self.len as usize) {
            self.resize(self.entries.len() + self.entries.len() / 2 + self.step as usize);
        }
        let mut at = self.home(hash);
        loop {
            let entry = self.entries[at];
            if entry.is_vacant() {
                break;
            }
            if entry.hash == hash && is_it(entry.id) {
                return false;
            }
            at = self.after(at);
        }
        self.entries[at] = Slot { hash, id };
        self.len += 1;
        true
    }

    /// Removes an id. Later members of its run move up, so that removed entries need no marks.
    pub(super) fn remove(&mut self, hash: u32, id: u32) {
        if self.entries.is_empty() {
            return;
        }
        let mut hole = self.home(hash);
        while self.entries[hole].id != id {
            if self.entries[hole].is_vacant() {
                return;
            }
            hole = self.after(hole);
        }
        let mut at = hole;
        loop {
            at = self.after(at);
            let entry = self.entries[at];
            if entry.is_vacant() {
                break;
            }
            // The entry may move up to the hole unless the hole is before its home.
            if self.distance(self.home(entry.hash), at) >= self.distance(hole, at) {
                self.entries[hole] = entry;
                hole = at;
            }
        }
        self.entries[hole] = VACANT;
        self.len -= 1;
    }

    /// Makes room for this many ids in total.
    pub(super) fn reserve(&mut self, ids: usize) {
        if self.is_full(ids) {
            self.resize(ids + ids / 3 + 16);
        }
    }

    /// Frees most of the table if less than a sixteenth is used, unless it is small.
    pub(super) fn shrink(&mut self) {
        let len = self.len as usize;
        if self.entries.len() > 16 * len.max(16) {
            self.resize(2 * len + self.step as usize);
        }
    }

    /// Whether one more id besides `ids` would fill more than three quarters of the table. Runs
    /// stay short below that.
    fn is_full(&self, ids: usize) -> bool {
        (ids + 1) * 4 > self.entries.len() * 3
    }

    fn resize(&mut self, len: usize) {
        let old = core::mem::replace(&mut self.entries, vec![VACANT; len]);
        for entry in old.into_iter().filter(|entry| !entry.is_vacant()) {
            self.place(entry);
        }
    }

    fn place(&mut self, entry: Slot) {
        let mut at = self.home(entry.hash);
        while !self.entries[at].is_vacant() {
            at = self.after(at);
        }
        self.entries[at] = entry;
    }

    /// Scales the hash to the table. This works for any table size, and growing keeps the order.
    fn home(&self, hash: u32) -> usize {
        ((u64::from(hash) * self.entries.len() as u64) >> 32) as usize
    }

    fn after(&self, at: usize) -> usize {
        if at + 1 == self.entries.len() {
            0
        } else {
            at + 1
        }
    }

    fn distance(&self, from: usize, to: usize) -> usize {
        if to >= from {
            to - from
        } else {
            to + self.entries.len() - from
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use proptest::prelude::*;

    #[test]
    fn inserting_reserved_ids_does_not_grow_the_table() {
        for ids in 0..100 {
            let mut table = Table::new(16);
            table.reserve(ids);
            let len = table.entries.len();
            assert!((0..ids as u32).all(|id| table.insert_new(id << 20, id, |_| false)));
            assert_eq!(table.entries.len(), len);
        }
    }

    proptest! {
        /// Uses few hashes, at both ends of the range, so that runs form, collide and wrap around.
        #[test]
        fn behaves_like_a_map(
            steps in prop::collection::vec((any::<bool>(), 0..60u32), 0..300),
            high in any::<bool>(),
            reserve in 0..100usize,
        ) {
            let hash = |id: u32| if high { u32::MAX - id / 3 } else { (id / 3).wrapping_mul(0x0800_0000) };
            let mut table = Table::new(16);
            let mut model = BTreeMap::new();
            for (step, (insert, id)) in steps.into_iter().enumerate() {
                if step == reserve {
                    table.reserve(reserve);
                }
                match (insert, model.contains_key(&id)) {
                    (true, false) => {
                        table.insert_new(hash(id), id, |_| false);
                        model.insert(id, ());
                    }
                    (false, _) => {
                        table.remove(hash(id), id);
                        model.remove(&id);
                    }
                    _ => {}
                }
                for id in 0..60 {
                    let found = table.find(hash(id), |other| other == id);
                    prop_assert_eq!(found, model.contains_key(&id).then_some(id));
                }
                prop_assert_eq!(table.len as usize, model.len());
            }
        }
    }
}
