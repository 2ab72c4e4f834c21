//! The old states of a znode and its ancestors, with one path for all.
//!
//! A snapshot has the whole path of each znode. Thousands of levels below a long name would take gigabytes at once.
//! Long data are shared with the tree, because copies would keep writers waiting.

use super::write_metadata;
use crate::arena::Arena;
use crate::long_data::LongData;
use alloc::vec::Vec;
use grevy_proto::Encode;

/// Znodes that wait to be written. Each is the parent of the one before it.
pub(super) struct Lineage {
    /// The path of the deepest znode. All other paths are its beginnings.
    path: Vec<u8>,
    znodes: Vec<OldZnode>,
    copied: usize,
    shared: usize,
}

struct OldZnode {
    path_len: usize,
    long_data: Option<LongData>,
    /// All else that follows the path in a snapshot.
    rest: Vec<u8>,
}

impl Lineage {
    /// Saves these znodes, of which the deepest comes first.
    pub fn of(ids: &[u32], arena: &Arena) -> Self {
        let mut path = Vec::new();
        let mut len = ids.first().map_or(0, |&id| arena.write_path(id, &mut path));
        let (mut copied, mut shared) = (len, 0);
        let save = |&id: &u32| {
            let (path_len, long_data, mut rest) = (len, arena.long_data(id), Vec::new());
            match &long_data {
                Some(data) => shared += data.bytes().len(),
                None => arena.data(id).encode(&mut rest),
            }
            write_metadata(id, arena, &mut rest);
            len = len.saturating_sub(arena.name(id).len() + 1);
            copied += rest.len();
            OldZnode {
                path_len,
                long_data,
                rest,
            }
        };
        let znodes = ids.iter().map(save).collect();
        Self {
            path,
            znodes,
            copied,
            shared,
        }
    }

    /// The bytes that were copied.
    pub fn copied(&self) -> usize {
        self.copied
    }

    /// The bytes of long data, which were not copied.
    pub fn shared(&self) -> usize {
        self.shared
    }

    /// Writes znodes from the top, up to the one with which `out` has `full` bytes. Returns whether some are left.
    pub fn write(&mut self, full: usize, out: &mut Vec<u8>) -> bool {
        while let Some(znode) = self.znodes.pop() {
            (znode.path_len as i32).encode(out);
            out.extend_from_slice(&self.path[..znode.path_len]);
            if let Some(data) = &znode.long_data {
                Some(data.bytes()).encode(out);
            }
            out.extend_from_slice(&znode.rest);
            if out.len() >= full {
                break;
            }
        }
        !self.znodes.is_empty()
    }
}
