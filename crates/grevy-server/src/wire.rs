//! A connection, plain or with TLS, with another server or a client of the admin server. Two threads
//! can use its two halves.

use crate::records;
use bytes::BufMut as _;
use grevy_tls::rustls::{Connection, Error};
use parking_lot::Mutex;
use socket2::SockRef;
use std::io::{self, Write as _};
use std::net::{Shutdown, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Semaphore;

/// Most encrypted bytes that one read takes.
const READ: usize = 32 << 10;

/// A connection.
#[derive(Debug)]
pub struct Wire {
    /// The address of the other end; `None` if the connection ended before it could be asked for.
    pub address: Option<SocketAddr>,
    /// The half that receives.
    pub reader: Reader,
    /// The half that sends.
    pub writer: Writer,
}

/// The half of a connection that receives.
#[derive(Debug)]
pub struct Reader {
    socket: OwnedReadHalf,
    /// Bytes that were received before anybody asked for them.
    ahead: Vec<u8>,
    tls: Option<Box<Decrypting>>,
}

/// The half of a connection that sends.
#[derive(Debug)]
pub struct Writer {
    socket: OwnedWriteHalf,
    tls: Option<Arc<Mutex<Connection>>>,
}

#[derive(Debug)]
struct Decrypting {
    session: Arc<Mutex<Connection>>,
    /// Received bytes that are not decrypted yet.
    encrypted: Vec<u8>,
    /// Whether the other end sends nothing more. Its socket may stay open.
    has_ended: bool,
}

impl From<TcpStream> for Wire {
    fn from(stream: TcpStream) -> Self {
        let address = stream.peer_addr().ok();
        let (reader, writer) = stream.into_split();
        Self {
            address,
            reader: Reader {
                socket: reader,
                ahead: Vec::new(),
                tls: None,
            },
            writer: Writer {
                socket: writer,
                tls: None,
            },
        }
    }
}

impl Wire {
    /// Receives until there are `count` bytes, or the other end sends no more. The bytes stay for
    /// the next reader.
    ///
    /// # Errors
    /// If the connection breaks.
    pub async fn peek(&mut self, count: usize) -> io::Result<&[u8]> {
        let mut received = Vec::new();
        while self.reader.ahead.len() < count {
            received.clear();
            received.reserve(READ);
            if self.reader.receive(&mut received).await? == 0 {
                break;
            }
            self.reader.ahead.append(&mut received);
        }
        Ok(&self.reader.ahead)
    }

    /// Removes bytes that [`Self::peek`] has found.
    pub fn take(&mut self, count: usize) -> Vec<u8> {
        let rest = self.reader.ahead.split_off(count);
        std::mem::replace(&mut self.reader.ahead, rest)
    }

    /// Begins to use TLS, and waits for the end of the handshake. Each step of it waits for its
    /// `turn`. Handshakes need signatures, which take long, and strangers can ask for many.
    ///
    /// # Errors
    /// If the handshake fails. The other end is told why.
    pub async fn start_tls(
        &mut self,
        mut session: Connection,
        turn: Option<&'static Semaphore>,
    ) -> io::Result<()> {
        let (mut encrypted, mut plain) = (Vec::new(), Vec::new());
        loop {
            self.send_output(&mut session).await?;
            if !session.is_handshaking() {
                break;
            }
            encrypted.clear();
            encrypted.reserve(READ);
            if self.reader.read_buf(&mut encrypted).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let result;
            (session, result) = shake(session, &mut encrypted, &mut plain, turn).await?;
            if let Err(error) = result {
                // The reason is sent if possible.
                let _ = self.send_output(&mut session).await;
                return Err(io::Error::new(io::ErrorKind::InvalidData, error));
            }
        }
        let session = Arc::new(Mutex::new(session));
        self.reader.ahead = plain;
        self.writer.tls = Some(session.clone());
        self.reader.tls = Some(Box::new(Decrypting {
            session,
            encrypted: Vec::new(),
            has_ended: false,
        }));
        Ok(())
    }

    /// Looks at the TLS session, if there is one.
    pub fn with_session<T>(&self, look: impl FnOnce(&Connection) -> T) -> Option<T> {
        self.writer
            .tls
            .as_ref()
            .map(|session| look(&session.lock()))
    }

    async fn send_output(&self, session: &mut Connection) -> io::Result<()> {
        let mut output = Vec::new();
        while session.wants_write() {
            session.write_tls(&mut output)?;
        }
        self.writer.write_all(&output).await
    }
}

/// Handles received records of a handshake on a helper thread. The thread of this task has other
/// connections, which must not wait.
async fn shake(
    mut session: Connection,
    encrypted: &mut Vec<u8>,
    plain: &mut Vec<u8>,
    turn: Option<&'static Semaphore>,
) -> io::Result<(Connection, Result<bool, Error>)> {
    let turn = match turn {
        Some(turn) => Some(turn.acquire().await.map_err(io::Error::other)?),
        None => None,
    };
    let (records, mut content) = (std::mem::take(encrypted), std::mem::take(plain));
    let work = move || {
        let result = records::receive(&mut session, &records, &mut content);
        drop(turn);
        (session, result, content)
    };
    let done = tokio::task::spawn_blocking(work).await;
    let (session, result, content) = done.map_err(io::Error::other)?;
    *plain = content;
    Ok((session, result))
}

impl Reader {
    /// Receives some bytes and appends them. Returns their number, which is 0 at the end. Nothing is
    /// lost if the future is dropped.
    ///
    /// # Errors
    /// If the connection breaks.
    pub async fn read_buf(&mut self, into: &mut Vec<u8>) -> io::Result<usize> {
        if self.ahead.is_empty() {
            return self.receive(into).await;
        }
        let ahead = std::mem::take(&mut self.ahead);
        into.extend_from_slice(&ahead);
        Ok(ahead.len())
    }

    async fn receive(&mut self, into: &mut Vec<u8>) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else {
            // A buffer that has held a long packet would take thousands of short ones at once.
            let most = into.len().max(8 * READ);
            return self.socket.read_buf(&mut into.limit(most)).await;
        };
        let before = into.len();
        while !tls.has_ended && into.len() == before {
            tls.encrypted.reserve(READ);
            if self.socket.read_buf(&mut tls.encrypted).await? == 0 {
                return Ok(0);
            }
            let ended = records::receive(&mut tls.session.lock(), &tls.encrypted, into);
            tls.encrypted.clear();
            tls.has_ended = ended.map_err(|it| io::Error::new(io::ErrorKind::InvalidData, it))?;
        }
        Ok(into.len() - before)
    }
}

impl Writer {
    /// Sends as much as the socket takes. With TLS, some of that may wait for [`Self::try_flush`].
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if the socket takes nothing, or the reason why it never will.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let Some(session) = &self.tls else {
            return self.socket.try_write(bytes);
        };
        let mut session = session.lock();
        records::send(&mut session, self.socket.as_ref())?;
        let taken = session.writer().write(bytes)?;
        match records::send(&mut session, self.socket.as_ref()) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Sends what [`Self::try_write`] has left.
    ///
    /// # Errors
    /// As for [`Self::try_write`].
    pub fn try_flush(&self) -> io::Result<()> {
        match &self.tls {
            None => Ok(()),
            Some(session) => records::send(&mut session.lock(), self.socket.as_ref()),
        }
    }

    /// Sends everything.
    ///
    /// # Errors
    /// If the connection breaks.
    pub async fn write_all(&self, mut bytes: &[u8]) -> io::Result<()> {
        loop {
            let sent = match bytes.is_empty() {
                true => self.try_flush().map(|()| 0),
                false => self.try_write(bytes),
            };
            match sent {
                Ok(_) if bytes.is_empty() => return Ok(()),
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(sent) => bytes = &bytes[sent..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable().await?,
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the socket takes more.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn writable(&self) -> io::Result<()> {
        self.socket.writable().await
    }

    /// Tells the other end that nothing more comes.
    ///
    /// # Errors
    /// If the connection has ended.
    pub fn end(&self) -> io::Result<()> {
        if let Some(session) = &self.tls {
            let mut session = session.lock();
            session.send_close_notify();
            // The end of the stream follows, so that a full socket does no harm.
            let _ = records::send(&mut session, self.socket.as_ref());
        }
        SockRef::from(self.socket.as_ref()).shutdown(Shutdown::Write)
    }

    /// Has the system end the connection if the other machine takes nothing for this long. Only Linux does that.
    pub(crate) fn limit_delivery(&self, time: Duration) {
        // An error means that the connection has ended.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(self.socket.as_ref()).set_tcp_user_timeout(Some(time));
        #[cfg(not(target_os = "linux"))]
        let _ = time;
    }

    /// Ends the connection in both directions.
    pub fn close(&self) {
        // An error means that the connection has ended.
        let _ = SockRef::from(self.socket.as_ref()).shutdown(Shutdown::Both);
    }
}

impl AsyncRead for Wire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let reader = &mut self.reader;
        if reader.ahead.is_empty() {
            if reader.tls.is_none() {
                return Pin::new(&mut reader.socket).poll_read(cx, buf);
            }
            let mut received = Vec::new();
            // Dropping this future loses nothing, so the next call can begin anew.
            ready!(pin!(reader.receive(&mut received)).poll(cx))?;
            reader.ahead = received;
        }
        let count = reader.ahead.len().min(buf.remaining());
        buf.put_slice(&reader.ahead[..count]);
        reader.ahead.drain(..count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.writer.poll(cx, |writer| writer.try_write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer.poll(cx, Writer::try_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.writer.poll(cx, Writer::try_flush))?;
        Poll::Ready(self.writer.end())
    }
}

impl Writer {
    /// Tries until the socket takes something.
    fn poll<T>(
        &self,
        cx: &mut Context<'_>,
        attempt: impl Fn(&Self) -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        loop {
            match attempt(self) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    ready!(self.socket.as_ref().poll_write_ready(cx))?;
                }
                result => return Poll::Ready(result),
            }
        }
    }
}
