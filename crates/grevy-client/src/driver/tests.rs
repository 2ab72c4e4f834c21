//! Tests that no source of work keeps the task from the others.

use super::*;
use crate::transport::{Opening, Stream, Transport};
use crate::{Client, Connector};
use grevy_proto::connect::ConnectResponse;
use grevy_proto::event::{EventType, encode_notification};
use grevy_proto::jute::frame;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, Encode, OpCode, Reader};
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, DuplexStream, ReadBuf};

/// A server's output in which the next event is always ready.
struct Events;

impl AsyncRead for Events {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // Lets other tasks run, as a socket does.
        ready!(tokio::task::coop::poll_proceed(context)).made_progress();
        let mut bytes = Vec::new();
        encode_notification(Zxid(-1), EventType::NodeDataChanged, "/a", &mut bytes);
        buffer.put_slice(&bytes);
        Poll::Ready(Ok(()))
    }
}

/// One connection to a server that opens a session, and then sends only events.
#[derive(Debug)]
struct Flood(Mutex<Option<DuplexStream>>);

impl Transport for Flood {
    fn open(&self, _: &HostPort) -> Opening {
        let requests = self.0.lock().expect("no panic").take();
        Box::pin(async {
            let requests = requests.ok_or(io::ErrorKind::ConnectionRefused)?;
            let mut accept = Vec::new();
            frame(&mut accept, |out| {
                ConnectResponse::accept(SessionId(1), 600).encode(out);
            });
            let answers = io::Cursor::new(accept).chain(Events);
            let stream: Box<dyn Stream> = Box::new(tokio::io::join(answers, requests));
            Ok(stream)
        })
    }
}

/// Returns a client that is flooded with events, and its requests after the handshake.
async fn flooded() -> (Client, DuplexStream) {
    let (near, mut far) = tokio::io::duplex(1 << 16);
    let connector = Connector::new("flood:2181").expect("a connection string");
    let connector = connector.transport(Flood(Mutex::new(Some(near))));
    let client = connector.connect().await.expect("a session");
    next_frame(&mut far).await;
    (client, far)
}

async fn next_frame(requests: &mut DuplexStream) -> Vec<u8> {
    let len = requests.read_u32().await.expect("a length");
    let mut bytes = vec![0; len as usize];
    requests.read_exact(&mut bytes).await.expect("a frame");
    bytes
}

async fn expect_request(requests: &mut DuplexStream, op: OpCode) {
    let sent = async {
        loop {
            let bytes = next_frame(requests).await;
            let header = RequestHeader::decode(&mut Reader::new(&bytes)).expect("a header");
            if header.op == op.wire() {
                break;
            }
        }
    };
    let sent = tokio::time::timeout(Duration::from_secs(10), sent).await;
    assert!(sent.is_ok(), "{op:?} was not sent");
}

#[tokio::test]
async fn pings_are_sent_during_a_flood_of_events() {
    let (_client, mut requests) = flooded().await;
    expect_request(&mut requests, OpCode::Ping).await;
}

#[tokio::test]
async fn requests_and_the_close_are_sent_during_a_flood_of_events() {
    let (client, mut requests) = flooded().await;
    drop(client.exists("/a"));
    expect_request(&mut requests, OpCode::Exists).await;
    drop(client);
    expect_request(&mut requests, OpCode::CloseSession).await;
}

#[tokio::test]
async fn a_timeout_that_is_due_comes_before_waiting_commands() {
    let options = Options::new(vec!["a:2181".parse().expect("an address")]);
    let (mut driver, controls) = Driver::new(options, None, Security::default(), 1, None);
    let due = driver.session.next_timeout().expect("an attempt");
    driver.start -= due.since(Time(0)) + Duration::from_secs(1);
    assert!(controls.commands.send(Command::Close).is_ok());
    let wake = driver.wait(&mut Vec::new(), true).await;
    assert!(matches!(wake, Wake::Timeout));
}

/// Opens no connection, and reports the servers that it is told to expect.
#[derive(Debug)]
struct Expecting(tokio::sync::mpsc::UnboundedSender<usize>);

impl Transport for Expecting {
    fn open(&self, _: &HostPort) -> Opening {
        Box::pin(std::future::pending())
    }

    fn expect(&self, servers: &[HostPort]) {
        self.0.send(servers.len()).expect("the test listens");
    }
}

#[tokio::test]
async fn all_servers_are_expected_before_the_first_connection() {
    let (sender, mut counts) = tokio::sync::mpsc::unbounded_channel();
    let connector = Connector::new("a:2181,b:2181,c:2181").expect("a connection string");
    let _client = connector.transport(Expecting(sender)).start();
    let count = tokio::time::timeout(Duration::from_secs(10), counts.recv()).await;
    assert_eq!(count, Ok(Some(3)));
}
