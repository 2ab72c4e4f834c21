//! A client's connection from the admin server to the server itself.
//!
//! Changes and watches of visitors go the way of every client, with the same checks, logs and limits.
//! The connection has the visitor's address and identities.

use super::{Refused, Visitor};
use crate::clients::client::Protocol;
use crate::clients::workers::Accepted;
use crate::parts::Parts;
use axum::http::StatusCode;
use bytes::{Buf as _, BytesMut};
use grevy_proto::connect::{ConnectRequest, ConnectResponse};
use grevy_proto::jute::frame;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, SessionId, Xid, Zxid};
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::timeout;

/// The timeout that is asked for the session.
const SESSION: Duration = Duration::from_secs(10);
/// Longest time until a session is open, and until a request is answered.
const PATIENCE: Duration = Duration::from_secs(15);

/// A connection with a session.
pub(super) struct OwnClient {
    stream: TcpStream,
    /// Bytes that have come and are not handled.
    received: BytesMut,
    xid: i32,
    /// The timeout that the session got.
    pub(super) timeout: Duration,
}

impl OwnClient {
    /// Opens a session for a visitor. `reads`: a server without a leader will do.
    pub(super) async fn open(
        parts: &Parts,
        workers: &[UnboundedSender<Accepted>],
        visitor: &Visitor,
        reads: bool,
    ) -> Result<Self, Refused> {
        let opened = timeout(PATIENCE, Self::connect(parts, workers, visitor, reads)).await;
        let opened = opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        opened.map_err(|error| {
            let text = format!(
                "This server could not open a session, so nothing has changed: {error}. Try again"
            );
            Refused(StatusCode::SERVICE_UNAVAILABLE, text)
        })
    }

    async fn connect(
        parts: &Parts,
        workers: &[UnboundedSender<Accepted>],
        visitor: &Visitor,
        reads: bool,
    ) -> io::Result<Self> {
        let (near, far) = pair().await?;
        let peer = visitor.address;
        let turn = usize::from(far.local_addr()?.port());
        let worker = workers.get(turn % workers.len().max(1));
        let worker = worker.ok_or_else(|| io::Error::other("the server is stopping"))?;
        let accepted = Accepted {
            stream: far.into_std()?,
            peer,
            ids: visitor.ids.clone(),
            protocol: Protocol::Plain,
            is_linearizable: false,
        };
        parts.serving.clients.arrive(peer.ip());
        if worker.send(accepted).is_err() {
            parts.serving.clients.depart(peer.ip());
            return Err(io::Error::other("the server is stopping"));
        }
        let mut client = Self {
            stream: near,
            received: BytesMut::new(),
            xid: 0,
            timeout: SESSION,
        };
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout: SESSION.as_millis() as i32,
            session: SessionId::NONE,
            password: None,
            read_only: Some(reads),
        };
        client.send(|out| request.encode(out)).await?;
        let answer = client.next().await?;
        let response = ConnectResponse::decode(&mut Reader::new(&answer));
        let granted = response.map_or(0, |response| response.timeout);
        if granted <= 0 {
            return Err(io::Error::other("it was refused"));
        }
        client.timeout = Duration::from_millis(granted.unsigned_abs().into());
        Ok(client)
    }

    /// Sends a request and waits for its answer: the code, and the record. Passes over events.
    ///
    /// # Errors
    /// No answer came. A change may have been made.
    pub(super) async fn request(
        &mut self,
        op: OpCode,
        record: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<(ErrorCode, Vec<u8>)> {
        self.xid += 1;
        let header = RequestHeader {
            xid: Xid(self.xid),
            op: op.wire(),
        };
        self.send(|out| {
            header.encode(out);
            record(out);
        })
        .await?;
        loop {
            let answer = timeout(PATIENCE, self.next()).await??;
            let mut reader = Reader::new(&answer);
            let reply = ReplyHeader::decode(&mut reader).map_err(io::Error::other)?;
            if reply.xid == header.xid {
                let code = ErrorCode::from_wire(reply.err).unwrap_or(ErrorCode::SystemError);
                return Ok((code, reader.rest().to_vec()));
            }
        }
    }

    /// Keeps the session open.
    pub(super) async fn ping(&mut self) -> io::Result<()> {
        let header = RequestHeader {
            xid: Xid::PING,
            op: OpCode::Ping.wire(),
        };
        self.send(|out| header.encode(out)).await
    }

    /// Ends the session.
    pub(super) async fn close(mut self) {
        // Without an answer, the session expires.
        let _ = self.request(OpCode::CloseSession, |_| {}).await;
    }

    async fn send(&mut self, body: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut bytes = Vec::new();
        frame(&mut bytes, body);
        self.stream.write_all(&bytes).await
    }

    /// Waits for the next frame. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> io::Result<Vec<u8>> {
        // One read may bring thousands of events, and the thread also runs the server's timers.
        tokio::task::coop::consume_budget().await;
        loop {
            if let Some((len, rest)) = self.received.split_first_chunk::<4>() {
                let len = usize::try_from(i32::from_be_bytes(*len)).map_err(io::Error::other)?;
                if let Some(frame) = rest.get(..len) {
                    let frame = frame.to_vec();
                    self.received.advance(4 + len);
                    return Ok(frame);
                }
            }
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

/// Two ends of a connection within this machine.
async fn pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let near = TcpStream::connect(listener.local_addr()?).await?;
    near.set_nodelay(true)?;
    loop {
        let (far, peer) = listener.accept().await?;
        // Another program may have been quicker.
        if peer == near.local_addr()? {
            far.set_nodelay(true)?;
            return Ok((near, far));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_frames_that_came_together() {
        const FRAMES: u32 = 1000;
        let (stream, _far) = pair().await.unwrap();
        let mut bytes = Vec::new();
        (0..FRAMES).for_each(|number| frame(&mut bytes, |out| out.extend(number.to_be_bytes())));
        let mut client = OwnClient {
            stream,
            received: bytes[..].into(),
            xid: 0,
            timeout: SESSION,
        };
        let other = tokio::spawn(async {});
        for number in 0..FRAMES {
            assert_eq!(client.next().await.unwrap(), number.to_be_bytes());
        }
        assert!(other.is_finished());
    }
}
