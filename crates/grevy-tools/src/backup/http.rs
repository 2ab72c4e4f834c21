//! Requests to HTTP servers. Each has a connection of its own.

use crate::exit::Failure;
use grevy_client::blocking::Thread;
use grevy_client::{Connector, Stream, Tcp, Tls};
use std::fmt;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};

/// Bytes to read or write at a time.
const CHUNK: usize = 64 << 10;
/// Largest head of an answer, in bytes.
const MAX_HEAD: usize = 64 << 10;
/// Bytes of an answer's content that are kept to explain a refusal.
const START: usize = 4096;

/// A way to talk to one HTTP server.
#[derive(Clone)]
pub struct HttpServer {
    connector: Connector,
    /// Time limit for connecting, and for the answer to a probe.
    patience: Duration,
    thread: Arc<Thread>,
}

/// A request.
pub struct Request<'a> {
    /// The method.
    pub method: &'a str,
    /// Path and query.
    pub target: &'a str,
    /// The server's name in the header `Host`.
    pub host: &'a str,
    /// More headers, with their values.
    pub headers: &'a [(&'a str, &'a str)],
    /// The content.
    pub body: &'a mut dyn Read,
    /// Its length in bytes.
    pub len: u64,
    /// A target that the server answers at once. During a silence, its answer tells a slow server from a frozen one.
    pub probe: Option<&'a str>,
}

/// The reason why there is no answer.
#[derive(Debug)]
pub enum Trouble {
    /// No connection could be opened, so nothing was sent.
    Unreached(String),
    /// The connection failed later.
    Lost(String),
    /// The server has fallen silent, and does not answer a probe either.
    Silent,
}

/// The error for [`Trouble::Silent`].
#[derive(Debug)]
struct Silence;

impl fmt::Display for Silence {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the server has stopped answering")
    }
}

impl std::error::Error for Silence {}

/// The limits for each step of a request.
#[derive(Clone, Copy)]
struct Limit<'a> {
    /// Longest time without any progress.
    time: Duration,
    /// The server, and the whole text of a probe.
    probe: Option<(&'a HttpServer, &'a str)>,
}

impl Limit<'_> {
    /// Waits for one read or write.
    async fn wait<T>(self, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let Some((server, probe)) = self.probe else {
            return timeout(self.time, step).await?;
        };
        tokio::select! {
            biased;
            done = timeout(self.time, step) => done?,
            () = server.await_silence(probe) => Err(io::Error::other(Silence)),
        }
    }
}

/// A place for an answer's content. Keeps the beginning, which may be an error instead.
pub struct Output<W> {
    /// The place.
    pub into: W,
    /// The first bytes.
    pub start: Vec<u8>,
    /// The reason why the place took no more, so that this is not taken for the server's failure.
    pub failure: Option<io::Error>,
}

impl<W: Write> Output<W> {
    /// Begins without content.
    pub fn new(into: W) -> Self {
        Self {
            into,
            start: Vec::new(),
            failure: None,
        }
    }
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = START.saturating_sub(self.start.len());
        let len = bytes.len().min(room);
        self.start.extend_from_slice(&bytes[..len]);
        self.into.write_all(bytes).map_err(|error| {
            let kind = error.kind();
            self.failure.get_or_insert(error);
            io::Error::from(kind)
        })?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.into.flush()
    }
}

/// The beginning of an answer.
pub struct Head {
    /// The status.
    pub status: u16,
    headers: Vec<(String, String)>,
}

impl Head {
    /// Returns the value of a header. `name` is in lower case.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.split("\r\n");
        let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
        let headers = lines.filter_map(|line| line.split_once(':'));
        let headers =
            headers.map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()));
        Some(Self {
            status,
            headers: headers.collect(),
        })
    }
}

impl HttpServer {
    /// Prepares requests. `patience`: time limit for connecting, and for the answer to a probe.
    pub fn new(address: &str, tls: Option<Tls>, patience: Duration) -> Result<Self, Failure> {
        let connector = Connector::new(address);
        let mut connector = connector.map_err(|why| Failure::usage(format!("{address}: {why}")))?;
        if let Some(tls) = tls {
            connector = connector.tls(tls);
        }
        let thread = Thread::start().map(Arc::new);
        Ok(Self {
            connector,
            patience,
            thread: thread
                .map_err(|error| Failure::usage(format!("cannot start a thread: {error}")))?,
        })
    }

    /// Sends all requests to this one of the server's addresses.
    pub fn at(mut self, address: SocketAddr) -> Self {
        self.connector = self.connector.transport(Tcp::at(vec![address]));
        self
    }

    /// Sends a request, and writes the answer's body into `into`. `limit`: longest time without any
    /// progress.
    pub fn exchange(
        &self,
        request: Request<'_>,
        into: &mut dyn Write,
        limit: Duration,
    ) -> Result<Head, Trouble> {
        let Request {
            method,
            target,
            host,
            headers,
            body,
            len,
            probe,
        } = request;
        let head_of = |method: &str, target: &str, len: u64| {
            let mut head =
                format!("{method} {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n");
            for (name, value) in headers {
                head += &format!("{name}: {value}\r\n");
            }
            head + &format!("Content-Length: {len}\r\n\r\n")
        };
        let head = head_of(method, target, len);
        let probe = probe.map(|target| head_of("GET", target, 0));
        let limit = Limit {
            time: limit,
            probe: probe.as_deref().map(|probe| (self, probe)),
        };
        let opened = self
            .thread
            .wait(async { timeout(self.patience, self.connector.open_stream()).await? });
        let mut stream = opened.map_err(|error| Trouble::Unreached(reason(&error)))?;
        let done = self.thread.wait(async {
            let sent = send(&mut stream, &head, body, limit).await;
            match receive(&mut stream, into, limit).await {
                Ok(head) => Ok(head),
                // The server may have closed the connection before it had everything.
                Err(error) => Err(sent.err().unwrap_or(error)),
            }
        });
        done.map_err(|error| match is_silence(&error) {
            true => Trouble::Silent,
            false => Trouble::Lost(reason(&error)),
        })
    }

    /// Sends `probe` after each pause, and returns once the server does not answer.
    async fn await_silence(&self, probe: &str) {
        loop {
            sleep(self.patience).await;
            let ask = async {
                let mut stream = self.connector.open_stream().await?;
                stream.write_all(probe.as_bytes()).await?;
                stream.flush().await?;
                stream.read_u8().await
            };
            if !matches!(timeout(self.patience, ask).await, Ok(Ok(_))) {
                return;
            }
        }
    }
}

fn is_silence(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<Silence>())
}

fn reason(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut => "no answer in time".to_owned(),
        _ => error.to_string(),
    }
}

async fn send(
    stream: &mut Box<dyn Stream>,
    head: &str,
    body: &mut dyn Read,
    limit: Limit<'_>,
) -> io::Result<()> {
    stream.write_all(head.as_bytes()).await?;
    let mut chunk = vec![0; CHUNK];
    loop {
        let len = body.read(&mut chunk)?;
        if len == 0 {
            return limit.wait(stream.flush()).await;
        }
        limit.wait(stream.write_all(&chunk[..len])).await?;
    }
}

async fn receive(
    stream: impl AsyncRead + Unpin,
    into: &mut dyn Write,
    limit: Limit<'_>,
) -> io::Result<Head> {
    let mut reader = BufReader::with_capacity(CHUNK, stream);
    let head = loop {
        let head = read_head(&mut reader, limit).await?;
        // Lower ones only announce the answer.
        if head.status >= 200 {
            break head;
        }
    };
    if head.status == 204 {
        return Ok(head);
    }
    let is_chunked = head.get("transfer-encoding");
    if is_chunked.is_some_and(|encoding| encoding.eq_ignore_ascii_case("chunked")) {
        loop {
            let line = read_line(&mut reader, limit).await?;
            let len = line.split(';').next().unwrap_or_default().trim();
            let len = u64::from_str_radix(len, 16).map_err(io::Error::other)?;
            if len == 0 {
                return Ok(head);
            }
            if copy(&mut reader, into, len, limit).await? > 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            read_line(&mut reader, limit).await?;
        }
    }
    let told = head.get("content-length").and_then(|len| len.parse().ok());
    let missing = copy(&mut reader, into, told.unwrap_or(u64::MAX), limit).await?;
    match told {
        Some(_) if missing > 0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(head),
    }
}

async fn read_head(reader: &mut (impl AsyncBufRead + Unpin), limit: Limit<'_>) -> io::Result<Head> {
    let no_http = || io::Error::other("it does not answer with HTTP; check the port");
    let mut text = String::new();
    while text.len() < MAX_HEAD {
        let line = read_line(reader, limit).await?;
        match line.trim_end() {
            "" if line.is_empty() && text.is_empty() => {
                return Err(io::Error::other(
                    "it closed the connection without an answer",
                ));
            }
            "" if line.is_empty() => break,
            "" => return Head::parse(&text).ok_or_else(no_http),
            _ => text += &line,
        }
    }
    Err(no_http())
}

/// Reads a line with its end. It is empty at the end of the stream.
async fn read_line(
    reader: &mut (impl AsyncBufRead + Unpin),
    limit: Limit<'_>,
) -> io::Result<String> {
    let mut line = Vec::new();
    let mut rest = reader.take(MAX_HEAD as u64);
    limit.wait(rest.read_until(b'\n', &mut line)).await?;
    Ok(String::from_utf8_lossy(&line).into_owned())
}

/// Copies the rest of an answer, or a part of it. Returns how many bytes are missing.
async fn copy(
    reader: &mut (impl AsyncRead + Unpin),
    into: &mut dyn Write,
    len: u64,
    limit: Limit<'_>,
) -> io::Result<u64> {
    let mut left = len;
    let mut chunk = vec![0; CHUNK];
    while left > 0 {
        let most = usize::try_from(left).map_or(CHUNK, |left| left.min(CHUNK));
        match limit.wait(reader.read(&mut chunk[..most])).await? {
            0 => break,
            len => {
                into.write_all(&chunk[..len])?;
                left -= len as u64;
            }
        }
    }
    Ok(left)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_end_where_they_say() {
        for (answer, expected) in [
            (
                "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nabc",
                Ok((200, "ab")),
            ),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabc", Err(())),
            ("HTTP/1.0 200 OK\r\n\r\nabc", Ok((200, "abc"))),
            (
                "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 403 No\r\ntransfer-encoding: Chunked\r\n\r\n\
                 2\r\nab\r\n1;x=y\r\nc\r\n0\r\n\r\n",
                Ok((403, "abc")),
            ),
            (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n",
                Err(()),
            ),
            ("HTTP/1.1 204 Gone\r\n\r\nabc", Ok((204, ""))),
            ("HTTP/1.1 200 OK\r\nContent-Le", Err(())),
            ("SSH-2.0-server\r\n\r\n", Err(())),
            ("", Err(())),
        ] {
            let thread = Thread::start().expect("a thread");
            let mut into = Vec::new();
            let limit = Limit {
                time: Duration::from_secs(5),
                probe: None,
            };
            let received = receive(answer.as_bytes(), &mut into, limit);
            let head = thread.wait(received);
            let text = String::from_utf8(into).expect("text");
            let found = head.map(|head| (head.status, &*text)).map_err(drop);
            assert_eq!(found, expected, "{answer}");
        }
    }
}
