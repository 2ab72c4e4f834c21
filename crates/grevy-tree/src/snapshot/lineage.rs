//! The old states of a znode and its ancestors, with one path for all.
//!
//! A snapshot has the whole path of each znode. Thousands of levels below a long name would take gigabytes at once.

use super::write_state;
use crate::arena::Arena;
use alloc::vec::Vec;
use grevy_proto::Encode;

/// Znodes that wait to be written. Each is the parent of the one before it.
pub(super) struct Lineage {
    /// The path of the deepest znode. All other paths are its beginnings.
    path: Vec<u8>,
    /// The length of each path, with all that follows the path in a snapshot.
    znodes: Vec<(usize, Vec<u8>)>,
    bytes: usize,
}

impl Lineage {
    /// Copies these znodes, of which the deepest comes first.
    pub fn of(ids: &[u32], arena: &Arena) -> Self {
        let mut path = Vec::new();
        let mut len = ids.first().map_or(0, |&id| arena.write_path(id, &mut path));
        let mut bytes = len;
        let copy = |&id: &u32| {
            let (own_len, mut state) = (len, Vec::new());
            write_state(id, arena, &mut state);
            len = len.saturating_sub(arena.name(id).len() + 1);
            bytes += state.len();
            (own_len, state)
        };
        let znodes = ids.iter().map(copy).collect();
        Self {
            path,
            znodes,
            bytes,
        }
    }

    /// The bytes that were copied.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Writes znodes from the top, up to the one with which `out` has `full` bytes. Returns whether some are left.
    pub fn write(&mut self, full: usize, out: &mut Vec<u8>) -> bool {
        while let Some((len, state)) = self.znodes.pop() {
            (len as i32).encode(out);
            out.extend_from_slice(&self.path[..len]);
            out.extend_from_slice(&state);
            if out.len() >= full {
                break;
            }
        }
        !self.znodes.is_empty()
    }
}
