//! Builds a tree from a snapshot's body: sessions, access control lists, znodes. Source:
//! `SerializeUtils.deserializeSnapshot`, `DataTree.deserialize`.
//!
//! The Java server writes fuzzy bodies: such a tree is a state that existed only after the log has
//! been replayed on it.
//!
//! Loading has two steps. A [`BodyDecoder`] turns bytes into [`Batch`]es without needing a tree,
//! and a [`Builder`] builds the tree from the batches. A [`Loader`] does both in turn; a caller
//! with two threads gives each thread a step.

mod batch;
mod builder;
mod decoder;
mod preview;
mod tally;
mod unindexed;

pub use batch::Batch;
pub use builder::Builder;
pub use decoder::{BodyDecoder, Decoded};
pub use preview::Preview;
pub use tally::Tally;

use crate::tree::{Tree, TreeConfig};
use alloc::boxed::Box;
use core::fmt;
use grevy_proto::{DecodeError, Zxid};

/// Reads a snapshot's body piece by piece.
pub struct Loader {
    decoder: BodyDecoder,
    batch: Batch,
    builder: Builder,
    failure: Option<LoadError>,
}

/// The result of feeding bytes to a [`Loader`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fed {
    /// All bytes are used, and the body goes on.
    More,
    /// The body is complete. This many of the bytes belong to it; the rest follows it.
    Done(usize),
}

impl Loader {
    /// Starts with an empty tree. `zxid`: the last transaction that is wholly in the snapshot.
    pub fn new(config: TreeConfig, zxid: Zxid) -> Self {
        Self {
            decoder: BodyDecoder::new(&config),
            batch: Batch::default(),
            builder: Builder::new(config, zxid),
            failure: None,
        }
    }

    /// Sets the longest field that is accepted, in bytes (`jute.maxbuffer`). The default is no
    /// limit.
    #[must_use]
    pub fn field_limit(mut self, limit: usize) -> Self {
        self.decoder = self.decoder.field_limit(limit);
        self
    }

    /// Reads the next bytes, however the input is cut. After an error, each further call returns
    /// that error.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<Fed, LoadError> {
        match &self.failure {
            Some(error) => Err(error.clone()),
            None => self
                .read(chunk)
                .inspect_err(|error| self.failure = Some(error.clone())),
        }
    }

    fn read(&mut self, chunk: &[u8]) -> Result<Fed, LoadError> {
        let mut used = 0;
        loop {
            let decoded = self.decoder.feed(&chunk[used..], &mut self.batch);
            self.builder.build(&mut self.batch)?;
            match decoded {
                Decoded::Full(more) => used += more,
                Decoded::More => return Ok(Fed::More),
                Decoded::Last(more) => return Ok(Fed::Done(used + more)),
            }
        }
    }

    /// The [memory](Tree::memory) of the tree so far.
    pub fn memory(&self) -> usize {
        self.builder.memory()
    }

    /// Returns the tree. After the log has been replayed on the tree, call
    /// [`Tree::finish_recovery`].
    pub fn finish(mut self) -> Result<Tree, LoadError> {
        match self.failure {
            Some(error) => Err(error),
            None if !self.decoder.is_done() => {
                self.builder.complete_index()?;
                let offset = self.decoder.offset();
                Err(LoadError::Incomplete { offset })
            }
            None => Ok(self.builder.finish()),
        }
    }
}

/// The reason why a snapshot's body could not be loaded. Try another snapshot, with a new loader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoadError {
    /// A field is malformed.
    Field {
        /// Start of the record with the field, in bytes from the start of the body.
        offset: u64,
        /// The decoder's error.
        error: DecodeError,
    },
    /// A field is longer than the limit.
    TooLong {
        /// Start of the record with the field, in bytes from the start of the body.
        offset: u64,
        /// The field's length in bytes.
        len: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// There are no znodes, not even the root.
    NoRoot,
    /// A znode comes before its parent, or its path is malformed.
    NoParent(Box<str>),
    /// A znode occurs twice.
    Duplicate(Box<str>),
    /// The input ends before the body does.
    Incomplete {
        /// The number of bytes that were read.
        offset: u64,
    },
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field { offset, error } => {
                write!(
                    f,
                    "the snapshot's record at byte {offset} is damaged: {error}"
                )
            }
            Self::TooLong { offset, len, limit } => write!(
                f,
                "a field of {len} bytes in the snapshot's record at byte {offset} is longer than \
                 {limit} bytes; raise jute.maxbuffer if the data is right"
            ),
            Self::NoRoot => f.write_str("the snapshot has no znodes"),
            Self::NoParent(path) => {
                write!(f, "the snapshot's znode {path:?} has no parent before it")
            }
            Self::Duplicate(path) => write!(f, "the znode {path:?} is in the snapshot twice"),
            Self::Incomplete { offset } => {
                write!(
                    f,
                    "the snapshot ends early, after {offset} bytes of its body"
                )
            }
        }
    }
}

impl core::error::Error for LoadError {}
