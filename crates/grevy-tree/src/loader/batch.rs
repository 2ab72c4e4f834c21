//! Batches: what the decoder hands to the builder.

use super::LoadError;
use crate::digest::META;
use alloc::vec::Vec;
use grevy_proto::{Acl, SessionId, StatPersisted};

/// Most znodes, sessions and lists in a batch; exceeded by a few at most.
const MOST: usize = 512;
/// Size of a full batch in bytes of text: small enough for a processor's cache.
const FULL: usize = 1 << 17;

/// A decoded piece of a snapshot's body. Building a batch empties it, so that it can be filled
/// again.
#[derive(Default)]
pub struct Batch {
    pub(super) sessions: Vec<(SessionId, i32)>,
    pub(super) acls: Vec<(i64, Vec<Acl>)>,
    pub(super) znodes: Vec<Record>,
    /// The path of each znode, with its data and its metadata behind it. A digest covers just these bytes.
    pub(super) text: Vec<u8>,
    /// The estimated number of znodes in the whole snapshot; given once.
    pub(super) expected: Option<usize>,
    pub(super) end: Option<Result<(), LoadError>>,
}

/// A znode without its path and data. Everything that needs no tree is already computed.
pub(super) struct Record {
    pub(super) path_len: u32,
    pub(super) name_len: u32,
    pub(super) data_len: u32,
    /// Whether the data is null.
    pub(super) is_null: bool,
    /// Whether the path [has a meaning](crate::tree::has_meaning).
    pub(super) has_meaning: bool,
    pub(super) parent: Parent,
    /// The hash of the path.
    pub(super) hash: u32,
    /// The znode's part of the tree's digest; 0 if digests are off.
    pub(super) digest: u32,
    pub(super) acl: i64,
    pub(super) stat: StatPersisted,
}

impl Record {
    /// The znode's bytes in the text of its batch.
    pub(super) fn text_len(&self) -> usize {
        self.path_len as usize + self.data_len as usize + META
    }
}

/// A znode's parent.
#[derive(Clone, Copy)]
pub(super) enum Parent {
    /// The parent of the znode before.
    Same,
    /// The one whose path has this hash. The znode may also be the root, or its path malformed.
    Other(u32),
}

impl Batch {
    /// Whether this is the last batch: it holds the end of the body or the error that ends it.
    pub fn is_last(&self) -> bool {
        self.end.is_some()
    }

    /// Bytes of the znodes' paths, data and metadata.
    pub fn text_len(&self) -> usize {
        self.text.len()
    }

    pub(super) fn is_full(&self) -> bool {
        let items = self.sessions.len() + self.acls.len() + self.znodes.len();
        items >= MOST || self.text.len() >= FULL
    }

    pub(super) fn clear(&mut self) {
        self.sessions.clear();
        self.acls.clear();
        self.znodes.clear();
        self.text.clear();
        self.expected = None;
        self.end = None;
        // Release the memory that one znode with much data needed.
        self.text.shrink_to(2 * FULL);
    }
}
