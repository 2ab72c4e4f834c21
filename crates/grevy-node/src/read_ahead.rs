//! Loads the znodes of the next reads into the processor's cache together. With a million znodes, this halves the
//! time of a pipelined read.

use crate::request::named_path;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, OpCode, Reader};
use grevy_tree::Tree;

/// Number of requests that are looked at together.
const AT_ONCE: usize = 32;
/// A tree with fewer znodes is in the cache anyway. Small in builds with assertions, so that tests read ahead.
const LARGE_TREE: usize = if cfg!(debug_assertions) { 2 } else { 2 << 10 };
/// Longer requests are left out, because finding their znode twice would take long. In bytes.
const LONG: usize = 1024;

/// Counts the requests whose znodes are loaded already. Only affects speed.
#[derive(Debug, Default, Clone, Copy)]
pub struct ReadAhead(u8);

impl ReadAhead {
    /// Prepares for the first of `frames`, and for some behind it. Call this before each frame.
    #[inline]
    pub fn next<'a>(&mut self, tree: &Tree, frames: impl Iterator<Item = &'a [u8]>) {
        if self.0 == 0 {
            self.0 = load(tree, frames) as u8;
        }
        self.0 = self.0.saturating_sub(1);
    }
}

/// Returns the number of frames that need not be looked at again.
fn load<'a>(tree: &Tree, frames: impl Iterator<Item = &'a [u8]>) -> usize {
    if tree.znode_count() < LARGE_TREE {
        return AT_ONCE;
    }
    let (mut paths, mut reads, mut count) = ([&[][..]; AT_ONCE], 0, 0);
    for frame in frames.take(AT_ONCE) {
        count += 1;
        if let Some(path) = path_of_read(frame) {
            paths[reads] = path;
            reads += 1;
        }
    }
    if reads > 1 {
        tree.warm(paths[..reads].iter().copied());
    }
    count
}

fn path_of_read(frame: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader::new(frame);
    let op = OpCode::from_wire(RequestHeader::decode(&mut reader).ok()?.op)?;
    let is_wanted = matches!(op, OpCode::GetData | OpCode::Exists) && frame.len() <= LONG;
    is_wanted.then(|| named_path(op, reader.rest()))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::{Encode, Xid};

    #[test]
    fn only_whole_paths_of_short_reads_are_loaded() {
        let frame = |op: OpCode, path: &str| {
            let (xid, op) = (Xid(1), op.wire());
            [RequestHeader { xid, op }.to_bytes(), path.to_bytes()].concat()
        };
        let get = frame(OpCode::GetData, "/a");
        assert_eq!(path_of_read(&get), Some(&b"/a"[..]));
        assert!((0..get.len()).all(|len| path_of_read(&get[..len]).is_none()));
        assert_eq!(path_of_read(&frame(OpCode::SetData, "/a")), None);
        assert_eq!(
            path_of_read(&frame(OpCode::Exists, &"/a".repeat(LONG))),
            None
        );
    }
}
