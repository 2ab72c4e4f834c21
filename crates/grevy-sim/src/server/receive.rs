//! Receives a snapshot from the leader into a temporary file and a separate tree. Both replace the
//! server's data once the snapshot is complete. Each snapshot is also previewed, as by a server without memory for two trees.

use super::Server;
use super::snapshots::trailers;
use crate::builder::Builder;
use crate::net::LinkId;
use crate::world::Context;
use grevy_proto::quorum::SNAPSHOT_SIGNATURE;
use grevy_proto::{Encode, Zxid};
use grevy_storage::snapshot::{SealedSnapshot, SnapshotWriter};
use grevy_storage::{Compression, DiskError, Store};
use grevy_tree::loader::Preview;
use grevy_tree::{Fed, Kinship, Loader, Tree};

/// A snapshot that is being received.
pub struct Receiving {
    zxid: Zxid,
    loader: Loader,
    preview: Preview,
    writer: SnapshotWriter,
    /// Whether the body is complete, and only the signature is missing.
    is_loaded: bool,
    failure: Option<Failure>,
}

/// A complete snapshot that is not installed yet.
pub struct Received {
    pub(super) zxid: Zxid,
    pub(super) sealed: SealedSnapshot,
    pub(super) tree: Tree,
    /// Index of the server that sent the snapshot.
    pub(super) from: usize,
    /// The preview's verdict and digest.
    previewed: (Kinship, i64),
}

impl Received {
    /// Whether the preview agrees with a comparison of whole trees, at the time of the installation.
    pub(super) fn is_as_previewed(&self, own: &Tree) -> bool {
        self.previewed == (self.tree.kinship(own), self.tree.digest())
    }

    /// Builds the tree again from the file.
    pub(super) fn reload(&mut self) -> Result<(), String> {
        let mut builder = Builder::new(self.tree.config().clone());
        self.sealed.read(&mut builder).map_err(|e| e.to_string())?;
        self.tree = builder.finish();
        Ok(())
    }
}

/// Why a snapshot cannot be used.
pub(super) enum Failure {
    /// The snapshot cannot be decoded.
    Bad(String),
    /// The disk failed.
    Disk(DiskError),
}

/// Progress of a snapshot.
pub(super) enum Progress {
    /// The snapshot is incomplete.
    More,
    /// The snapshot is complete, or has failed.
    Done,
}

impl Receiving {
    pub(super) fn begin(
        store: &Store,
        own: &Tree,
        zxid: Zxid,
        number: u32,
        compression: Compression,
    ) -> Result<Self, DiskError> {
        Ok(Self {
            zxid,
            loader: Loader::new(own.config().clone(), zxid),
            preview: Preview::new(own, zxid, usize::MAX),
            writer: store.receive_snapshot(zxid, compression, number)?,
            is_loaded: false,
            failure: None,
        })
    }

    /// Whether only the signature is missing.
    pub(super) fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// Takes the snapshot's part of `bytes`, and returns its length.
    pub(super) fn feed(&mut self, own: &Tree, bytes: &[u8]) -> (Progress, usize) {
        if self.is_loaded {
            let signature = SNAPSHOT_SIGNATURE.to_bytes();
            return match bytes.get(..signature.len()) {
                None => (Progress::More, 0),
                Some(got) => {
                    if got != signature {
                        self.failure = Some(Failure::Bad("the signature is missing".into()));
                    }
                    (Progress::Done, signature.len())
                }
            };
        }
        let used = match self.loader.feed(bytes).and(self.preview.feed(own, bytes)) {
            Ok(Fed::More) => bytes.len(),
            Ok(Fed::Done(used)) => {
                self.is_loaded = true;
                used
            }
            Err(error) => {
                self.failure = Some(Failure::Bad(error.to_string()));
                return (Progress::Done, 0);
            }
        };
        match self.writer.write(&bytes[..used]) {
            Ok(()) => (Progress::More, used),
            Err(error) => {
                self.failure = Some(Failure::Disk(error));
                (Progress::Done, used)
            }
        }
    }

    fn finish(self, digests: bool, from: usize) -> Result<Received, Failure> {
        if let Some(failure) = self.failure {
            return Err(failure);
        }
        let tree = self.loader.finish();
        let tree = tree.map_err(|error| Failure::Bad(error.to_string()))?;
        let trailers = trailers(digests, self.zxid, tree.digest());
        let sealed = self.writer.seal(trailers).map_err(Failure::Disk)?;
        Ok(Received {
            zxid: self.zxid,
            sealed,
            tree,
            from,
            previewed: (self.preview.kinship(), self.preview.digest()),
        })
    }
}

impl Server {
    /// Handles progress of a snapshot. Returns whether more of the received bytes can be handled.
    pub(super) fn received(&mut self, ctx: &mut Context, link: LinkId, progress: Progress) -> bool {
        let now = self.now_of(ctx);
        let Some(end) = self.run.as_mut().and_then(|run| run.quorum.get_mut(&link)) else {
            return false;
        };
        let Progress::Done = progress else {
            return end.is_at_signature();
        };
        let Some(receiving) = end.receiving.take() else {
            return false;
        };
        let (zxid, from) = (receiving.zxid, end.other);
        match receiving.finish(ctx.options.digest, from) {
            Ok(received) => {
                ctx.counts.did("snapshots received");
                trace!(
                    ctx.trace,
                    ctx.schedule.now(),
                    "s{} received snapshot {zxid}",
                    self.index
                );
                if let Some(run) = &mut self.run {
                    if run.node.peer().keeps_own_data() && !received.tree.may_replace(&run.tree) {
                        ctx.counts.did("strange snapshots refused");
                        self.with_node(ctx, |node, _, _| node.strange_snapshot_received(now));
                        return false;
                    }
                    run.received = Some(received);
                }
                let name = super::quorum::name_of(link);
                self.with_node(ctx, |node, _, _| node.snapshot_received(now, name, zxid));
                true
            }
            Err(_) if self.power_is_off(ctx) => false,
            Err(failure) => {
                match failure {
                    Failure::Bad(why) => {
                        let what = format!("a snapshot that cannot be read: {why}");
                        ctx.history.violate("P29", what);
                    }
                    Failure::Disk(error) if !self.faulted => {
                        let what = format!("a snapshot was not received: {error}");
                        ctx.history.violate("P27", what);
                    }
                    Failure::Disk(_) => {}
                }
                ctx.reset(link);
                false
            }
        }
    }
}
