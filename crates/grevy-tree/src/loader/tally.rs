//! Checks a snapshot's body without building a tree.

use super::{Batch, BodyDecoder, Decoded, Fed, LoadError};
use crate::tree::TreeConfig;

/// Counts the znodes in a snapshot's body and sums up their digests. That takes little memory, and
/// proves as much as a tree if the sum is the digest that the tree had.
pub struct Tally {
    decoder: BodyDecoder,
    batch: Batch,
    znodes: usize,
    digest: i64,
}

impl Tally {
    /// Begins a body.
    pub fn new(config: &TreeConfig) -> Self {
        Self::with(BodyDecoder::new(config))
    }

    pub(super) fn with(decoder: BodyDecoder) -> Self {
        Self {
            decoder,
            batch: Batch::default(),
            znodes: 0,
            digest: 0,
        }
    }

    /// Reads the next bytes, however the input is cut. After an error, the sums are unusable.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<Fed, LoadError> {
        self.feed_and(chunk, |_| {})
    }

    /// Like [`Tally::feed`], and shows each batch to `visit`.
    pub(super) fn feed_and(
        &mut self,
        chunk: &[u8],
        mut visit: impl FnMut(&Batch),
    ) -> Result<Fed, LoadError> {
        let mut used = 0;
        loop {
            let decoded = self.decoder.feed(&chunk[used..], &mut self.batch);
            visit(&self.batch);
            self.znodes += self.batch.znodes.len();
            let digests = self.batch.znodes.iter().map(|znode| znode.digest);
            self.digest = digests.fold(self.digest, |sum, digest| sum.wrapping_add(digest.into()));
            let end = self.batch.end.take();
            self.batch.clear();
            end.unwrap_or(Ok(()))?;
            match decoded {
                Decoded::Full(more) => used += more,
                Decoded::More => return Ok(Fed::More),
                Decoded::Last(more) => return Ok(Fed::Done(used + more)),
            }
        }
    }

    /// The number of znodes, counted like [`Tree::znode_count`](crate::Tree::znode_count).
    pub fn znode_count(&self) -> usize {
        self.znodes + 1
    }

    /// The digest of a tree with these znodes; 0 if digests are off.
    pub fn digest(&self) -> i64 {
        self.digest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Tree;
    use alloc::vec::Vec;
    use grevy_proto::Zxid;

    #[test]
    fn a_tally_agrees_with_the_tree() {
        let config = TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: true,
        };
        let mut tree = Tree::new(config.clone());
        tree.set_config(b"some data", Zxid(1), 1);
        tree.start_snapshot();
        let mut body = Vec::new();
        while tree.snapshot_slice(1, &mut body) {}
        for cut in [1, 7, body.len()] {
            let mut tally = Tally::new(&config);
            let mut last = Fed::More;
            for chunk in body.chunks(cut) {
                last = tally.feed(chunk).unwrap();
            }
            assert!(matches!(last, Fed::Done(_)), "{last:?}");
            assert_eq!(tally.znode_count(), tree.znode_count());
            assert_eq!(tally.digest(), tree.digest());
        }
        let end = body.len() - 5;
        body[end..].fill(0x80);
        assert!(Tally::new(&config).feed(&body).is_err());
    }
}
