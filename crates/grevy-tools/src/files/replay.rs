//! Rebuilds the tree from files, and compares it with the digests in them.

use grevy_proto::txn::{DIGEST_VERSION, TxnEntry};
use grevy_proto::{Decode, Zxid};
use grevy_storage::snapshot::Fed;
use grevy_storage::{Recover, Rejected};
use grevy_tree::{Loader, Tree, TreeConfig};

/// A tree that is being rebuilt.
#[derive(Default)]
pub struct Replay {
    state: State,
    /// First transaction whose digest differs from the tree's. Reset when a later digest is right:
    /// a Java server's snapshot may contain parts of later transactions.
    differs_since: Option<Zxid>,
    /// The digest of the last transaction.
    last_digest: Option<i64>,
}

#[derive(Default)]
enum State {
    #[default]
    None,
    Loading(Box<Loader>),
    Loaded(Box<Tree>),
}

impl Replay {
    /// Returns the tree, if a snapshot or an empty tree was loaded.
    pub fn tree(&mut self) -> Option<&mut Tree> {
        match &mut self.state {
            State::Loaded(tree) => Some(tree),
            State::None | State::Loading(_) => None,
        }
    }

    /// Returns the first transaction from which on the tree differs from the digests in the log.
    pub fn differs_since(&self) -> Option<Zxid> {
        self.differs_since
    }

    /// Like [`Self::differs_since`], but accepts the digests of a Java leader without a UTF-8 locale.
    pub fn differs_in_all_charsets_since(&mut self) -> Option<Zxid> {
        let (since, last) = (self.differs_since()?, self.last_digest);
        let charset = last.and_then(|digest| self.tree()?.find_charset(digest));
        charset.is_none().then_some(since)
    }
}

impl Recover for Replay {
    fn begin(&mut self, zxid: Option<Zxid>) {
        // Frees the tree of an earlier attempt first, to save memory.
        self.state = State::None;
        self.differs_since = None;
        self.state = match zxid {
            Some(zxid) => State::Loading(Box::new(Loader::new(config(), zxid))),
            None => State::Loaded(Box::new(Tree::new(config()))),
        };
    }

    fn snapshot_chunk(&mut self, chunk: &[u8]) -> Result<Fed, Rejected> {
        let State::Loading(loader) = &mut self.state else {
            return Err(Rejected(
                "there are bytes after the end of the snapshot".to_owned(),
            ));
        };
        let rejected = |error: grevy_tree::LoadError| Rejected(error.to_string());
        match loader.feed(chunk).map_err(rejected)? {
            grevy_tree::Fed::More => Ok(Fed::More),
            grevy_tree::Fed::Done(used) => {
                if let State::Loading(loader) = std::mem::take(&mut self.state) {
                    self.state = State::Loaded(Box::new(loader.finish().map_err(rejected)?));
                }
                Ok(Fed::Done(used))
            }
        }
    }

    fn txn(&mut self, zxid: Zxid, entry: &[u8]) -> Result<(), Rejected> {
        let State::Loaded(tree) = &mut self.state else {
            return Err(Rejected(
                "a transaction came before the snapshot was loaded".to_owned(),
            ));
        };
        let entry = TxnEntry::from_bytes(entry).map_err(|error| Rejected(error.to_string()))?;
        tree.apply(&entry.header, &entry.txn, &mut |_| {});
        let known = entry.digest.filter(|it| it.version == DIGEST_VERSION);
        self.last_digest = known.map(|it| it.digest);
        if let Some(digest) = self.last_digest {
            self.differs_since = match digest == tree.digest() {
                true => None,
                false => self.differs_since.or(Some(zxid)),
            };
        }
        Ok(())
    }
}

/// Settings for trees in tools. A constant hash seed is safe here: the process is short-lived and serves no clients.
pub fn config() -> TreeConfig {
    TreeConfig {
        hash_seed: 0,
        extended_types: true,
        emulate_353_ttl: false,
        digest: true,
    }
}
