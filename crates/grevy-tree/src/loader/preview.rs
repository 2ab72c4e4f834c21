//! Compares a snapshot's body with a tree, without building a second tree.

use super::{BodyDecoder, Fed, LoadError, Tally};
use crate::descent::{Descent, Kinship};
use crate::tree::Tree;
use grevy_proto::Zxid;

/// Reads a leader's snapshot piece by piece. Only a [`Loader`](super::Loader) notices znodes that come twice or before their parents.
pub struct Preview {
    tally: Tally,
    descent: Descent,
}

impl Preview {
    /// Begins the body of the snapshot at `zxid`. `field_limit`: the longest field that is accepted, in bytes.
    pub fn new(own: &Tree, zxid: Zxid, field_limit: usize) -> Self {
        Self {
            tally: Tally::with(BodyDecoder::new(own.config()).field_limit(field_limit)),
            descent: Descent::new(own, zxid),
        }
    }

    /// Reads the next bytes, however the input is cut. `own` must not change between calls. After an error, the results are unusable.
    pub fn feed(&mut self, own: &Tree, chunk: &[u8]) -> Result<Fed, LoadError> {
        self.tally.feed_and(chunk, |batch| {
            let mut text = &*batch.text;
            for record in &batch.znodes {
                let path = &text[..record.path_len as usize];
                self.descent.look_at(own, path, &record.stat);
                text = &text[record.text_len()..];
            }
        })
    }

    /// The digest of the complete snapshot's tree; 0 if digests are off.
    pub fn digest(&self) -> i64 {
        self.tally.digest()
    }

    /// The relation of the complete snapshot to the own state.
    pub fn kinship(&self) -> Kinship {
        self.descent.kinship()
    }
}
