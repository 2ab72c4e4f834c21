//! Response bodies whose data comes from a separate thread.

use super::apart;
use axum::body::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use std::io::{self, Read};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;

/// Bytes per piece.
pub(super) const CHUNK: usize = 64 << 10;
/// Bytes per read of a file. Each read is a trip to a helper thread, which slows shorter ones down.
const READ: usize = 4 * CHUNK;
/// Chunks to read ahead of the client.
const AHEAD: usize = 2;

/// Creates a response body of unknown length, and the sender of its pieces. An error breaks the
/// connection off, so that the client notices that something is missing.
pub(super) fn channel() -> (mpsc::Sender<io::Result<Bytes>>, Pieces) {
    let (sender, pieces) = mpsc::channel(AHEAD);
    (sender, Pieces(pieces))
}

/// Creates a response body of unknown length, whose pieces a helper thread makes. An error is the last piece.
///
/// No thread waits for the client. At the system's limit of threads, a stalled download would otherwise keep all others' work waiting.
pub(super) fn made_apart(
    mut pieces: impl Iterator<Item = io::Result<Bytes>> + Send + 'static,
) -> Pieces {
    let (sender, body) = channel();
    tokio::spawn(async move {
        while let Ok(room) = sender.reserve().await {
            let piece;
            (piece, pieces) = apart(move || (pieces.next(), pieces)).await;
            let Some(piece) = piece else { break };
            let is_last = piece.is_err();
            room.send(piece);
            if is_last {
                break;
            }
        }
        // Closing a deleted file and freeing many names take long.
        apart(move || drop(pieces)).await;
    });
    body
}

/// A response body whose pieces are made while it is sent.
#[derive(Debug)]
pub(super) struct Pieces(mpsc::Receiver<io::Result<Bytes>>);

impl Body for Pieces {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let piece = self.0.poll_recv(cx);
        piece.map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }
}

/// A file as a response body.
#[derive(Debug)]
pub(super) struct FileBody {
    chunks: Pieces,
    left: u64,
}

impl FileBody {
    /// Sends the next `len` bytes of the file, which must not become shorter.
    pub(super) fn new(mut file: impl Read + Send + 'static, len: u64) -> Self {
        let chunks = (0..len).step_by(READ).map(move |start| {
            let mut chunk = vec![0; READ.min(usize::try_from(len - start).unwrap_or(READ))];
            file.read_exact(&mut chunk).map(|()| Bytes::from(chunk))
        });
        let chunks = made_apart(chunks);
        Self { chunks, left: len }
    }
}

impl Body for FileBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.chunks.0.poll_recv(cx).map(|chunk| {
            let chunk = chunk?;
            if let Ok(chunk) = &chunk {
                self.left = self.left.saturating_sub(chunk.len() as u64);
            }
            Some(chunk.map(Frame::data))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Cursor;
    use std::time::Duration;
    use tokio::runtime::Builder;
    use tokio::time::timeout;

    async fn read(body: FileBody) -> Result<Bytes, axum::Error> {
        axum::body::to_bytes(axum::body::Body::new(body), usize::MAX).await
    }

    #[test]
    fn a_stalled_download_leaves_the_only_helper_thread_to_others() {
        let mut runtime = Builder::new_current_thread();
        let runtime = runtime.enable_time().max_blocking_threads(1).build();
        let content: Vec<u8> = (0..=250).cycle().take(10 * READ + 1).collect();
        let download = || FileBody::new(Cursor::new(content.clone()), content.len() as u64);
        runtime.unwrap().block_on(async {
            let stalled = download();
            let other = timeout(Duration::from_secs(30), read(download())).await;
            assert_eq!(other.expect("a free thread").unwrap(), content);
            assert_eq!(read(stalled).await.unwrap(), content);
        });
    }

    #[tokio::test]
    async fn a_file_that_is_too_short_breaks_the_download_off() {
        let body = FileBody::new(Cursor::new(vec![7; READ + 1]), 3 * READ as u64);
        assert!(read(body).await.is_err());
    }
}
