//! Receives a snapshot from the leader, and writes and loads it at the same time. Source:
//! `Learner.syncWithLeader`, case SNAP.

use crate::config::Storage;
use crate::printable::first_of;
use crate::storage::log_queue::Received;
use crate::storage::options;
use crate::storage::{copies, replaced};
use grevy_proto::quorum::SNAPSHOT_SIGNATURE;
use grevy_proto::{Encode, Zxid};
use grevy_storage::{Compression, DiskError, SnapshotWriter, Store};
use grevy_tree::loader::LoadError;
use grevy_tree::{Fed, Loader, Tree, TreeConfig};
use std::fmt;
use std::io;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

/// Chunks that may wait to be loaded. More stay in the socket.
const AHEAD: usize = 8;

/// The settings for receiving snapshots.
#[derive(Clone)]
pub struct SnapshotSettings {
    /// The directories for the snapshots.
    pub store: Store,
    /// Their compression.
    pub compression: Compression,
    /// The settings for the blocks after a snapshot's body.
    pub storage: Storage,
    /// The settings of their trees.
    pub tree: TreeConfig,
    /// The longest string or buffer, in bytes.
    pub field_limit: usize,
}

/// The reason why a snapshot was not received.
#[derive(Debug)]
pub enum ReceiveError {
    /// The snapshot cannot be written.
    Disk(DiskError),
    /// There is no room for the snapshot beside this server's own data, which stays.
    Full(DiskError),
    /// The snapshot is damaged, or of another format.
    Load(LoadError),
    /// The signature after it is missing.
    Signature,
    /// The snapshot ends too early.
    CutShort,
}

impl fmt::Display for ReceiveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(error) => write!(f, "the leader's snapshot cannot be stored: {error}"),
            Self::Full(error) => write!(
                f,
                "there is no room for the leader's snapshot beside the data of this server, which \
                 keeps it and does not serve until then; free space: {error}"
            ),
            Self::Load(error) => write!(f, "the leader's snapshot cannot be loaded: {error}"),
            Self::Signature => f.write_str("the leader's snapshot lacks its signature"),
            Self::CutShort => f.write_str("the leader's snapshot ends too early"),
        }
    }
}

impl std::error::Error for ReceiveError {}

impl From<DiskError> for ReceiveError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

/// A snapshot that is being received.
pub(super) struct Incoming {
    chunks: mpsc::Sender<Vec<u8>>,
    done: oneshot::Receiver<Result<(Received, Vec<u8>), ReceiveError>>,
}

impl Incoming {
    /// Starts a thread that receives the snapshot at `zxid`. Each needs a different `number`.
    ///
    /// # Errors
    /// If no thread can be started.
    pub(super) fn begin(snapshots: SnapshotSettings, zxid: Zxid, number: u32) -> io::Result<Self> {
        let (chunks, received) = mpsc::channel(AHEAD);
        let (report, done) = oneshot::channel();
        std::thread::Builder::new()
            .name("take-snapshot".to_owned())
            .spawn(move || {
                // An error means that the link has ended.
                let taken = snapshots.take_up(zxid, number, received);
                let _ = report.send(taken.map_err(|error| snapshots.make_room(error)));
            })?;
        Ok(Self { chunks, done })
    }

    /// Hands over received bytes. The error returns them if the snapshot is complete, because they
    /// belong to something else.
    pub(super) async fn feed(&self, chunk: Vec<u8>) -> Result<(), Vec<u8>> {
        self.chunks.send(chunk).await.map_err(|refused| refused.0)
    }

    /// Waits until the snapshot is complete or has failed.
    pub(super) async fn is_full(&self) {
        self.chunks.closed().await;
    }

    /// Waits until the snapshot is durable. Also returns the bytes that came after it.
    pub(super) async fn finish(self) -> Result<(Received, Vec<u8>), ReceiveError> {
        drop(self.chunks);
        self.done.await.unwrap_or(Err(ReceiveError::CutShort))
    }
}

impl SnapshotSettings {
    /// Deletes an old copy of replaced data if the disk was full. If there is none, says so.
    fn make_room(&self, error: ReceiveError) -> ReceiveError {
        match error {
            ReceiveError::Disk(error) if error.is_full() => {
                let has_room = copies::make_room(&**self.store.disk(), self.store.dirs(), &error)
                    || replaced::make_room(&self.storage, |dir| {
                        copies::is_on_the_volume_of(dir, &error.path)
                    });
                match has_room {
                    true => ReceiveError::Disk(error),
                    false => ReceiveError::Full(error),
                }
            }
            other => other,
        }
    }

    fn take_up(
        &self,
        zxid: Zxid,
        number: u32,
        mut chunks: mpsc::Receiver<Vec<u8>>,
    ) -> Result<(Received, Vec<u8>), ReceiveError> {
        let mut writer = self
            .store
            .receive_snapshot(zxid, self.compression, number)?;
        match self.load(zxid, &mut writer, &mut chunks) {
            Ok((tree, rest)) => {
                let trailers = options::trailers(&self.storage, zxid, tree.digest());
                let file = writer.seal(trailers)?;
                Ok((Received { zxid, tree, file }, rest))
            }
            Err(error) => {
                // Best effort: the next start removes it, too.
                let _ = writer.abort();
                Err(error)
            }
        }
    }

    /// Reads the body and the signature. Also returns the bytes that came after them.
    fn load(
        &self,
        zxid: Zxid,
        writer: &mut SnapshotWriter,
        chunks: &mut mpsc::Receiver<Vec<u8>>,
    ) -> Result<(Tree, Vec<u8>), ReceiveError> {
        let mut loader = Loader::new(self.tree.clone(), zxid).field_limit(self.field_limit);
        let mut rest = loop {
            let mut chunk = chunks.blocking_recv().ok_or(ReceiveError::CutShort)?;
            match loader.feed(&chunk).map_err(ReceiveError::Load)? {
                Fed::More => writer.write(&chunk)?,
                Fed::Done(used) => {
                    writer.write(&chunk[..used])?;
                    break chunk.split_off(used);
                }
            }
        };
        let signature = SNAPSHOT_SIGNATURE.to_bytes();
        while rest.len() < signature.len() {
            rest.extend(chunks.blocking_recv().ok_or(ReceiveError::CutShort)?);
        }
        if !rest.starts_with(&signature) {
            return Err(ReceiveError::Signature);
        }
        rest.drain(..signature.len());
        chunks.close();
        while let Some(chunk) = chunks.blocking_recv() {
            rest.extend(chunk);
        }
        let mut tree = loader.finish().map_err(ReceiveError::Load)?;
        if let Some(paths) = first_of(tree.finish_recovery().iter()) {
            warn!(
                "the leader's snapshot lacks the access control list of {paths}; nobody may access such a znode"
            );
        }
        Ok((tree, rest))
    }
}
