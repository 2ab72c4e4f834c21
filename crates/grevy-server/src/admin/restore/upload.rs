//! Reads a snapshot from the body of a request.

use super::super::apart;
use super::Refusal;
use crate::budget::Budget;
use crate::parts::Parts;
use crate::storage::options::field_limit;
use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use grevy_proto::Zxid;
use grevy_storage::Rejected;
use grevy_storage::snapshot::{self, DigestValue, Fed, SnapshotInfo};
use grevy_tree::{Loader, Tree};
use hyper::body::Body as _;
use std::fmt::Display;
use std::future::poll_fn;
use std::io::{self, Read};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Pieces of the body that may wait to be read.
const AHEAD: usize = 16;
/// Longest time without a piece.
const PATIENCE: Duration = Duration::from_secs(60);

/// The state in a snapshot.
pub(super) struct Loaded {
    pub(super) tree: Tree,
    /// The last transaction in the state.
    pub(super) zxid: Zxid,
    /// A doubt that the operator should know of.
    pub(super) warning: Option<String>,
}

/// Loads the snapshot in `body`, in memory.
///
/// # Errors
/// The reason why the body is no snapshot, or does not fit into memory.
pub(super) async fn load(parts: &Arc<Parts>, mut body: Body) -> Result<Loaded, Refusal> {
    let (sender, pieces) = mpsc::channel(AHEAD);
    let parts = parts.clone();
    let read = apart(move || read(&parts, pieces));
    // Takes the sender along, so that the reader sees the end.
    let pass_on = async move {
        loop {
            let frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx));
            let frame = tokio::time::timeout(PATIENCE, frame).await;
            let piece = match frame {
                Err(_) => Err("no more of the request came for a minute".to_owned()),
                Ok(None) => return,
                Ok(Some(Err(error))) => Err(error.to_string()),
                Ok(Some(Ok(frame))) => Ok(frame.into_data().unwrap_or_default()),
            };
            let is_last = piece.is_err();
            // The reader has ended if it takes no more.
            if sender.send(piece).await.is_err() || is_last {
                return;
            }
        }
    };
    let (loaded, ()) = tokio::join!(read, pass_on);
    loaded
}

fn unusable(why: impl Display) -> Refusal {
    let text = format!(
        "Nothing has changed: the request is no usable snapshot: {why}. Check the file with \
         `grevy verify`, or take an earlier backup"
    );
    Refusal(StatusCode::INTERNAL_SERVER_ERROR, text)
}

fn too_large(room: usize) -> Refusal {
    let text = format!(
        "Nothing has changed: the backup needs more than the {} MiB of memory that this server has beside its data. \
         Give the servers more memory, or restore offline",
        room >> 20
    );
    Refusal(StatusCode::INSUFFICIENT_STORAGE, text)
}

fn read(parts: &Parts, pieces: mpsc::Receiver<Result<Bytes, String>>) -> Result<Loaded, Refusal> {
    let room = Budget::default().backup(parts.tree.read().memory());
    let config = parts.tree.read().config().clone();
    let mut loader = Loader::new(config, Zxid::ZERO).field_limit(field_limit(&parts.config));
    let upload = Upload {
        pieces,
        piece: Bytes::new(),
    };
    let info = snapshot::read_from(upload, &mut |chunk| {
        if loader.memory() > room {
            return Err(Rejected("it has no room".to_owned()));
        }
        let fed = loader.feed(chunk);
        Ok(match fed.map_err(|error| Rejected(error.to_string()))? {
            grevy_tree::Fed::More => Fed::More,
            grevy_tree::Fed::Done(used) => Fed::Done(used),
        })
    });
    if loader.memory() > room {
        return Err(too_large(room));
    }
    let info = info.map_err(unusable)?;
    let mut tree = loader.finish().map_err(unusable)?;
    if let Some(path) = tree.finish_recovery().first() {
        return Err(unusable(format!(
            "it lacks the access control list of {path}"
        )));
    }
    let warning = doubt(&tree, &info);
    let newest = || tree.znodes().map(|znode| znode.persisted().mzxid).max();
    // ZooKeeper writes a digest with zxid 0 if it has none.
    let of_digest = info.digest.map(|digest| digest.zxid);
    let told = info
        .last_zxid
        .or(of_digest.filter(|zxid| *zxid > Zxid::ZERO));
    let zxid = told.or_else(newest).unwrap_or(Zxid::ZERO);
    Ok(Loaded {
        tree,
        zxid,
        warning,
    })
}

/// Compares the state with the digest in the snapshot.
fn doubt(tree: &Tree, info: &SnapshotInfo) -> Option<String> {
    let told = match &info.digest.as_ref()?.value {
        DigestValue::Number(told) if tree.config().digest => *told,
        _ => return None,
    };
    (told != tree.digest()).then(|| {
        "the snapshot was taken by a ZooKeeper server during writes, so it mixes states of some \
         moments"
            .to_owned()
    })
}

/// The body as a stream, for another thread.
struct Upload {
    pieces: mpsc::Receiver<Result<Bytes, String>>,
    piece: Bytes,
}

impl Read for Upload {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.pieces.blocking_recv() {
                None => return Ok(0),
                Some(piece) => self.piece = piece.map_err(io::Error::other)?,
            }
        }
        let len = into.len().min(self.piece.len());
        into[..len].copy_from_slice(&self.piece.split_to(len));
        Ok(len)
    }
}
