//! A stream whose writes time out.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The limit while a new connection waits for a place. That one may be a health check.
const WHILE_CROWDED: Duration = Duration::from_secs(5);

/// Fails a write if the peer accepts no data for too long.
pub(super) struct WriteTimeout<S> {
    stream: S,
    limit: Duration,
    /// Whether a new connection waits for a place.
    crowded: watch::Receiver<bool>,
    /// The timer of a waiting write.
    timer: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl<S> WriteTimeout<S> {
    /// Creates a stream whose writes fail after `limit` without progress, or sooner while the port is `crowded`.
    pub(super) fn new(stream: S, limit: Duration, crowded: watch::Receiver<bool>) -> Self {
        Self {
            stream,
            limit,
            crowded,
            timer: None,
        }
    }

    /// Returns the result of a write, or an error if it has waited for too long.
    fn bound<T>(
        &mut self,
        cx: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.timer = None;
            return polled;
        }
        let (limit, crowded) = (self.limit, &self.crowded);
        let timer = self
            .timer
            .get_or_insert_with(|| Box::pin(time_out(limit, crowded.clone())));
        match timer.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

/// Returns when a write has waited for too long.
async fn time_out(limit: Duration, mut crowded: watch::Receiver<bool>) {
    let is_in_the_way = async {
        sleep(WHILE_CROWDED).await;
        drop(crowded.wait_for(|is_crowded| *is_crowded).await);
    };
    let _ = timeout(limit, is_in_the_way).await;
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.bound(cx, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.bound(cx, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_flush(cx);
        self.bound(cx, polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.bound(cx, polled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_write_without_progress_times_out() {
        let limit = Duration::from_secs(30);
        let (near, mut far) = tokio::io::duplex(4);
        let (_port, crowded) = watch::channel(false);
        let mut stream = WriteTimeout::new(near, limit, crowded);
        let start = Instant::now();
        stream.write_all(b"1234").await.unwrap();
        let reader = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(20)).await;
            let mut taken = [0; 2];
            far.read_exact(&mut taken).await.unwrap();
            far
        });
        // Progress restarts the time limit; without further progress, the write fails.
        let error = stream.write_all(b"5678").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(start.elapsed(), Duration::from_secs(20) + limit);
        drop(reader.await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_without_progress_makes_way_for_a_new_connection() {
        for (crowded_after, ends_after) in [(0, 5), (12, 12)] {
            let ((near, _far), (port, crowded)) = (tokio::io::duplex(4), watch::channel(false));
            let mut stream = WriteTimeout::new(near, Duration::from_secs(30), crowded);
            let start = Instant::now();
            let crowd = async {
                sleep(Duration::from_secs(crowded_after)).await;
                port.send_replace(true);
            };
            let (written, ()) = tokio::join!(stream.write_all(b"12345"), crowd);
            assert_eq!(written.unwrap_err().kind(), io::ErrorKind::TimedOut);
            assert_eq!(start.elapsed(), Duration::from_secs(ends_after));
        }
    }
}
