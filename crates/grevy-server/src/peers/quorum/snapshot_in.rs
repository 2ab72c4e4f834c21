//! Receives a snapshot from the leader, and writes and loads it at the same time. Beside a large tree, the snapshot is loaded
//! only when it is installed. Source: `Learner.syncWithLeader`, case SNAP.

use crate::config::Storage;
use crate::storage::arrived::{Arrived, State};
use crate::storage::{copies, options, recovery, replaced};
use crate::tree_lock::TreeLock;
use grevy_proto::quorum::SNAPSHOT_SIGNATURE;
use grevy_proto::{Encode, Zxid};
use grevy_storage::{Compression, DiskError, SnapshotWriter, Store};
use grevy_tree::loader::{LoadError, Preview};
use grevy_tree::{Fed, Loader, TreeConfig};
use std::fmt;
use std::io;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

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
    done: oneshot::Receiver<Outcome>,
}

/// The result of the receiving thread. Removes a snapshot that nobody takes because its link has ended.
struct Outcome(Result<(Arrived, Vec<u8>), ReceiveError>);

impl Outcome {
    fn take(&mut self) -> Result<(Arrived, Vec<u8>), ReceiveError> {
        std::mem::replace(&mut self.0, Err(ReceiveError::CutShort))
    }
}

impl Drop for Outcome {
    fn drop(&mut self) {
        if let Ok((arrived, _)) = self.take() {
            arrived.discard();
        }
    }
}

impl Incoming {
    /// Starts a thread that receives the snapshot at `zxid`. Each needs a different `number`.
    /// `large`: this server's tree, if that leaves no room for another one.
    ///
    /// # Errors
    /// If no thread can be started.
    pub(super) fn begin(
        snapshots: SnapshotSettings,
        large: Option<Arc<TreeLock>>,
        zxid: Zxid,
        number: u32,
    ) -> io::Result<Self> {
        let (chunks, received) = mpsc::channel(AHEAD);
        let (report, done) = oneshot::channel();
        std::thread::Builder::new()
            .name("take-snapshot".to_owned())
            .spawn(move || {
                let taken = snapshots.take_up(large.as_deref(), zxid, number, received);
                // An error means that the link has ended.
                let _ = report.send(Outcome(taken.map_err(|error| snapshots.make_room(error))));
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
    pub(super) async fn finish(self) -> Result<(Arrived, Vec<u8>), ReceiveError> {
        drop(self.chunks);
        self.done.await.map_err(|_| ReceiveError::CutShort)?.take()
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
        large: Option<&TreeLock>,
        zxid: Zxid,
        number: u32,
        mut chunks: mpsc::Receiver<Vec<u8>>,
    ) -> Result<(Arrived, Vec<u8>), ReceiveError> {
        let mut writer = self
            .store
            .receive_snapshot(zxid, self.compression, number)?;
        let mut rest = Vec::new();
        let read = self.read_body(large, zxid, |feed| {
            rest = copy(&mut chunks, &mut writer, feed)?;
            Ok(())
        });
        match read {
            Ok((state, digest)) => {
                let file = writer.seal(options::trailers(&self.storage, zxid, digest))?;
                Ok((Arrived { zxid, file, state }, rest))
            }
            Err(error) => {
                // Best effort: the next start removes it, too.
                let _ = writer.abort();
                Err(error)
            }
        }
    }

    /// Returns the state in the body that `source` feeds, and its digest.
    fn read_body(
        &self,
        large: Option<&TreeLock>,
        zxid: Zxid,
        source: impl FnOnce(Feed<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(State, i64), ReceiveError> {
        if let Some(own) = large {
            let mut preview = Preview::new(&own.read(), zxid, self.field_limit);
            source(&mut |chunk| preview.feed(&own.read(), chunk))?;
            return Ok((State::InFile(preview.kinship()), preview.digest()));
        }
        let mut loader = Loader::new(self.tree.clone(), zxid).field_limit(self.field_limit);
        source(&mut |chunk| loader.feed(chunk))?;
        let tree = recovery::finish_received(loader.finish().map_err(ReceiveError::Load)?);
        let digest = tree.digest();
        Ok((State::Loaded(Box::new(tree)), digest))
    }
}

/// Takes the next bytes, and tells where the body ends.
type Feed<'a> = &'a mut dyn FnMut(&[u8]) -> Result<Fed, LoadError>;

/// Copies the body to `writer` and `feed`, and checks the signature. Returns the bytes that came after both.
fn copy(
    chunks: &mut mpsc::Receiver<Vec<u8>>,
    writer: &mut SnapshotWriter,
    feed: Feed<'_>,
) -> Result<Vec<u8>, ReceiveError> {
    let mut rest = loop {
        let mut chunk = chunks.blocking_recv().ok_or(ReceiveError::CutShort)?;
        match feed(&chunk).map_err(ReceiveError::Load)? {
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
    Ok(rest)
}
