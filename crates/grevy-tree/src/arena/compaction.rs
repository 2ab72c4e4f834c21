//! Moves names and data together after many deletions, so that a few remaining znodes do not keep the memory of all.
//!
//! Strings do not know their znodes. The deletions therefore pay for a walk through all znodes, which goes round.

use super::Arena;

/// Number of freed strings after which the walk goes on.
const FREED: usize = 32;
/// Number of places that the walk then looks at.
const STRETCH: usize = 16 * FREED;
/// Number of moved strings at which the walk ends sooner. A move takes far longer than a look.
const MOVES: usize = 2 * FREED;

impl Arena {
    /// Does the share of the walk for the strings that were freed lately.
    #[inline]
    pub(super) fn compact(&mut self) {
        if self.blobs.take_vacated(FREED) && self.blobs.is_sparse() {
            self.walk_on();
        }
    }

    #[cold]
    fn walk_on(&mut self) {
        let mut moves = 0;
        for _ in 0..STRETCH {
            self.walked = self.places.after(self.walked);
            if self.places.contains(self.walked) {
                let node = self.places.get_mut(self.walked);
                let place = self.blobs.relocate(node.blob, node.blob_len());
                moves += usize::from(core::mem::replace(&mut node.blob, place) != place);
            }
            if moves == MOVES {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{NO_PARENT, StatPersisted};
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn a_few_remaining_znodes_do_not_keep_the_room_of_all_data() {
        let stat = StatPersisted::default();
        let data = |id: u32| id.to_be_bytes().repeat(120);
        for order in [|id: u32| id, |id: u32| !id, u32::reverse_bits] {
            for is_deleted in [true, false] {
                let mut arena = Arena::new();
                let root = arena.insert(NO_PARENT, b"", None, 0, &stat);
                let add = |id| arena.insert(root, b"a", Some(&data(id)), 0, &stat);
                let ids = (1..100_000).map(add);
                let (kept, mut others): (Vec<_>, Vec<_>) = ids.partition(|id| id % 250 == 0);
                let full = arena.blobs.memory();
                others.sort_by_key(|id| order(*id));
                for id in others {
                    match is_deleted {
                        true => arena.remove(id),
                        false => arena.set_data(id, None),
                    }
                }
                let left = arena.blobs.memory();
                assert!(left < full / 5, "{left} of {full} bytes");
                assert!(kept.iter().all(|id| arena.data(*id) == Some(&data(*id))));
            }
        }
    }
}
