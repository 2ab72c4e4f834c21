//! One connection to a server: opening it, and moving bytes.

use crate::address::HostPort;
use crate::security::Security;
use crate::transport::{Opening, Stream, Turn, random};
use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// Largest number of bytes to read at once.
const CHUNK: usize = 64 << 10;

/// Largest answer to a four-letter word, in bytes; `mntr` needs about 30 KiB.
const MAX_ANSWER: u64 = 4 << 20;

/// Longest time that a server may take to say whether it is read-only.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The current connection, if there is one.
pub(crate) struct Link {
    security: Security,
    /// The last attempt with each server, counted from a random number.
    turns: HashMap<HostPort, Turn>,
    phase: Phase,
    output: Vec<u8>,
    /// Number of bytes of the output that have been written.
    written: usize,
    input: Box<[u8]>,
}

enum Phase {
    Closed,
    Opening(Opening),
    Open(Box<dyn Stream>),
}

/// An event of the connection.
pub(crate) enum Event<'a> {
    Opened,
    Received(&'a [u8]),
    Lost(String),
}

impl Link {
    pub fn new(security: Security) -> Self {
        Self {
            security,
            turns: HashMap::new(),
            phase: Phase::Closed,
            output: Vec::new(),
            written: 0,
            input: vec![0; CHUNK].into(),
        }
    }

    /// Starts to open a connection, and drops any other.
    pub fn open(&mut self, server: HostPort) {
        self.close();
        let security = self.security.clone();
        let last = self.turns.entry(server.clone());
        let turn = last.or_insert_with(|| Turn::new(random())).advance();
        let opening = async move { security.open_next(&server, turn).await };
        self.phase = Phase::Opening(Box::pin(opening));
    }

    /// Drops the connection.
    pub fn close(&mut self) {
        self.phase = Phase::Closed;
        self.output = Vec::new();
        self.written = 0;
    }

    /// Queues bytes to send.
    pub fn send(&mut self, bytes: Vec<u8>) {
        match self.output.is_empty() {
            true => self.output = bytes,
            false => self.output.extend_from_slice(&bytes),
        }
    }

    /// Writes the queued output, and waits for the next event. The caller can stop waiting without
    /// losing anything.
    pub async fn event(&mut self) -> Event<'_> {
        let happened = std::future::poll_fn(|context| self.poll(context)).await;
        match happened {
            Ok(None) => Event::Opened,
            Ok(Some(len)) => Event::Received(self.input.get(..len).unwrap_or_default()),
            Err(error) => {
                self.close();
                Event::Lost(reason(&error))
            }
        }
    }

    /// Writes as much as the connection accepts at once, for a caller that cannot wait.
    pub fn write_last(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        if let Phase::Open(socket) = &mut self.phase {
            // Nobody is left to hear of an error.
            let _ = write(socket, &mut self.output, &mut self.written, &mut context);
            let _ = Pin::new(socket).poll_shutdown(&mut context);
        }
    }

    /// Returns `None` when the connection has opened, and later the number of bytes received.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Option<usize>>> {
        let socket = match &mut self.phase {
            Phase::Closed => return Poll::Pending,
            Phase::Opening(opening) => {
                let socket = ready!(opening.as_mut().poll(context))?;
                self.phase = Phase::Open(socket);
                return Poll::Ready(Ok(None));
            }
            Phase::Open(socket) => socket,
        };
        write(socket, &mut self.output, &mut self.written, context)?;
        let mut buffer = ReadBuf::new(&mut self.input);
        ready!(Pin::new(socket).poll_read(context, &mut buffer))?;
        match buffer.filled().len() {
            0 => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
            len => Poll::Ready(Ok(Some(len))),
        }
    }
}

/// Writes as much of the output as the stream accepts now.
fn write(
    socket: &mut Box<dyn Stream>,
    output: &mut Vec<u8>,
    written: &mut usize,
    context: &mut Context<'_>,
) -> io::Result<()> {
    while let Some(rest @ [_, ..]) = output.get(*written..) {
        match Pin::new(&mut *socket).poll_write(context, rest) {
            Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
            Poll::Ready(Ok(n)) => *written += n,
            Poll::Ready(Err(error)) => return Err(error),
            Poll::Pending => break,
        }
    }
    // Frees the written bytes once they are half of the output. Copying the rest then costs no more
    // than writing did.
    if *written >= output.len() - *written {
        *output = output.split_off(*written);
        *written = 0;
    }
    // A stream with its own buffer, as TLS has, may hold back a part.
    match Pin::new(socket).poll_flush(context) {
        Poll::Ready(result) => result,
        Poll::Pending => Ok(()),
    }
}

/// Asks a server with the four-letter word `isro` whether it accepts writes. Returns `false` if the
/// server does not answer.
pub(crate) async fn takes_writes(server: HostPort, security: Security) -> bool {
    let ask = async {
        let mut stream = security.open(&server).await?;
        stream.write_all(b"isro").await?;
        let mut answer = [0; 2];
        stream.read_exact(&mut answer).await?;
        io::Result::Ok(&answer == b"rw")
    };
    matches!(timeout(PROBE_TIMEOUT, ask).await, Ok(Ok(true)))
}

/// Asks a server with a four-letter word. The answer ends with the connection.
pub(crate) async fn ask(server: &HostPort, security: &Security, word: &str) -> io::Result<String> {
    let mut stream = security.open(server).await?;
    stream.write_all(word.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = Vec::new();
    match stream.take(MAX_ANSWER).read_to_end(&mut answer).await {
        // Some servers close a connection with TLS without announcing it.
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(String::from_utf8_lossy(&answer).into_owned()),
    }
}

fn reason(error: &io::Error) -> String {
    match error.kind() {
        // A server that closes without reading the handshake resets the connection.
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            "the server closed the connection; it may have no quorum, or be stopping, or expect TLS, \
             or have too many connections (maxClientCnxns)"
                .to_owned()
        }
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_of_closing_names_the_limit_on_connections() {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        for kind in [UnexpectedEof, ConnectionReset, BrokenPipe] {
            assert!(reason(&kind.into()).contains("maxClientCnxns"), "{kind}");
        }
    }

    #[tokio::test]
    async fn a_constant_backlog_keeps_the_output_small_and_in_order() {
        const PART: usize = 100;
        let (near, mut far) = tokio::io::duplex(PART);
        let mut link = Link::new(Security::default());
        link.phase = Phase::Open(Box::new(near));
        let mut context = Context::from_waker(Waker::noop());
        link.send(vec![0; PART]);
        for number in 0..200 {
            link.send(vec![number + 1; PART]);
            tokio::task::yield_now().await;
            assert!(link.poll(&mut context).is_pending());
            let mut part = [0; PART];
            far.read_exact(&mut part).await.expect("a part");
            assert_eq!(part, [number; PART]);
            assert!(link.output.len() <= 4 * PART, "{}", link.output.len());
        }
        assert!(link.poll(&mut context).is_pending());
        assert_eq!(link.output.capacity(), 0);
    }
}
