//! Tests of the election port over real sockets. The other servers are played by the tests.

use super::*;
use crate::peers::LearnerPort;
use crate::peers::quorum::Dial;
use crate::storage::log_queue::Received;
use grevy_proto::Zxid;
use grevy_proto::election::{PeerState, split_message};
use grevy_proto::quorum::Packet;
use grevy_zab::{EnsembleMembers, LinkId};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

const LONG: Duration = Duration::from_secs(10);

#[derive(Debug, PartialEq)]
enum Event {
    Message(i64, Notification),
    Peer(i64, bool),
}

struct Heard(UnboundedSender<Event>);

impl Events for Heard {
    fn election_message(&self, from: ServerId, message: Notification) {
        let _ = self.0.send(Event::Message(from.0, message));
    }

    fn election_peer(&self, server: ServerId, connected: bool) {
        let _ = self.0.send(Event::Peer(server.0, connected));
    }

    fn link_dialled(&self, _: Dial, _: LinkId) {}
    fn dial_failed(&self, _: Dial) {}
    fn link_packets(&self, _: LinkId, _: Option<LearnerPort>, _: Vec<Packet>) {}
    fn snapshot_received(&self, _: LinkId, _: Received) {}
    fn snapshot_without_room(&self, _: LinkId, _: String) {}
    fn link_lost(&self, _: LinkId) {}
}

/// A server under test.
struct Subject {
    election: Election,
    events: UnboundedReceiver<Event>,
    address: SocketAddr,
}

impl Subject {
    fn new(me: i64, members: &[(i64, SocketAddr)]) -> Self {
        Self::with(me, members, LONG)
    }

    fn with(me: i64, members: &[(i64, SocketAddr)], hello_timeout: Duration) -> Self {
        Self::secured(me, members, hello_timeout, Arc::default())
    }

    fn secured(
        me: i64,
        members: &[(i64, SocketAddr)],
        hello_timeout: Duration,
        security: Arc<Security>,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let (sender, events) = unbounded_channel();
        let settings = Settings {
            me: ServerId(me),
            connect_timeout: LONG,
            hello_timeout,
            listen_everywhere: false,
            silence: LONG,
            several_addresses: false,
            init_limit: LONG,
            connect_pause: LONG,
            observer_port: None,
        };
        let election = Election::new(Arc::new(settings), security, Arc::new(Heard(sender)));
        let mut all = members.to_vec();
        all.push((me, address));
        election.configure(&roster(&all));
        tokio::spawn(election.clone().accept(listener));
        Self {
            election,
            events,
            address,
        }
    }

    async fn hears(&mut self, expected: Event) {
        let event = tokio::time::timeout(LONG, self.events.recv()).await;
        assert_eq!(event.unwrap(), Some(expected));
    }

    async fn dial(&self) -> Connection {
        Connection {
            wire: TcpStream::connect(self.address).await.unwrap().into(),
            received: Vec::new(),
        }
    }

    /// Connects as server `id`, which gives `at` as its address.
    async fn call(&self, id: i64, at: &str) -> Connection {
        let connection = self.dial().await;
        connection
            .wire
            .writer
            .write_all(&hello(id, at))
            .await
            .unwrap();
        connection
    }
}

impl Drop for Subject {
    fn drop(&mut self) {
        self.election.stop();
    }
}

fn roster(members: &[(i64, SocketAddr)]) -> Roster {
    let line = |(id, address): &(i64, SocketAddr)| {
        format!("server.{id}={}:1:{}\n", address.ip(), address.port())
    };
    let text: String = members.iter().map(line).collect();
    Roster::of(&EnsembleMembers::parse(&text).unwrap(), None)
}

fn hello(id: i64, at: &str) -> Vec<u8> {
    let hello = Hello {
        server: ServerId(id),
        addresses: vec![at.parse().unwrap()],
    };
    hello.encode_v1()
}

fn vote(round: i64) -> Notification {
    Notification {
        state: PeerState::Looking,
        leader: ServerId(7),
        zxid: Zxid(5),
        round,
        epoch: 3,
        version: 2,
        config: Some("version=0".into()),
    }
}

async fn bind() -> (tokio::net::TcpListener, SocketAddr) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

async fn read_vote(connection: &mut Connection) -> Notification {
    let Connection { wire, received } = connection;
    loop {
        if let Some((message, used)) = split_message(received).unwrap() {
            let vote = Notification::decode(message).unwrap();
            received.drain(..used);
            return vote;
        }
        let read = tokio::time::timeout(LONG, wire.reader.read_buf(received)).await;
        assert_ne!(read.unwrap().unwrap(), 0);
    }
}

/// Accepts a connection, and reads its hello.
async fn accept(listener: &tokio::net::TcpListener) -> (Hello, Connection) {
    let accepted = tokio::time::timeout(LONG, listener.accept()).await;
    let (stream, _) = accepted.unwrap().unwrap();
    hello::read(&Security::default(), stream, LONG)
        .await
        .unwrap()
        .unwrap()
}

async fn is_closed(mut connection: Connection) {
    let mut rest = Vec::new();
    let end = async {
        while connection.wire.reader.read_buf(&mut rest).await? > 0 {}
        io::Result::Ok(())
    };
    match tokio::time::timeout(LONG, end).await.unwrap() {
        Ok(()) => {}
        Err(error) => assert_eq!(error.kind(), io::ErrorKind::ConnectionReset),
    }
}

#[tokio::test]
async fn a_larger_server_calls_and_keeps_the_connection() {
    let mut subject = Subject::new(2, &[]);
    let mut first = subject.call(3, "127.0.0.1:1").await;
    subject.hears(Event::Peer(3, true)).await;
    for round in 1..3 {
        let bytes = vote(round).to_message();
        first.wire.writer.write_all(&bytes).await.unwrap();
        subject.hears(Event::Message(3, vote(round))).await;
        subject.election.notify(ServerId(3), &vote(10 + round));
        assert_eq!(read_vote(&mut first).await, vote(10 + round));
    }
    // The server has lost that connection unnoticed, and calls again. Its first message comes with
    // the hello.
    let mut second = subject.dial().await;
    let both = [hello(3, "127.0.0.1:1"), vote(4).to_message()].concat();
    second.wire.writer.write_all(&both).await.unwrap();
    subject.hears(Event::Peer(3, true)).await;
    subject.hears(Event::Message(3, vote(4))).await;
    assert_eq!(read_vote(&mut second).await, vote(12), "sent again");
    is_closed(first).await;
    drop(second);
    subject.hears(Event::Peer(3, false)).await;
}

#[tokio::test]
async fn a_smaller_server_is_called_back() {
    let mut subject = Subject::new(2, &[]);
    let (listener, address) = bind().await;
    is_closed(subject.call(1, &address.to_string()).await).await;
    let (hello, mut first) = accept(&listener).await;
    assert_eq!(hello.server, ServerId(2));
    assert_eq!(hello.addresses[0].port, subject.address.port());
    subject.hears(Event::Peer(1, true)).await;
    subject.election.notify(ServerId(1), &vote(1));
    assert_eq!(read_vote(&mut first).await, vote(1));
    // A new connection replaces the old one. The first call may have been sent before the old one
    // was made, and is not answered.
    for _ in 0..2 {
        is_closed(subject.call(1, &address.to_string()).await).await;
    }
    let (_, mut second) = accept(&listener).await;
    subject.hears(Event::Peer(1, true)).await;
    assert_eq!(read_vote(&mut second).await, vote(1));
    is_closed(first).await;
    drop(second);
    subject.hears(Event::Peer(1, false)).await;
}

#[tokio::test]
async fn a_server_that_calls_from_a_new_address_does_not_wait_for_the_attempt_at_its_old_one() {
    // A port whose queue is full answers nothing, like a machine that is gone.
    let gone = tokio::net::TcpSocket::new_v4().unwrap();
    gone.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let gone = gone.listen(0).unwrap();
    let old = gone.local_addr().unwrap();
    let _queued = TcpStream::connect(old).await.unwrap();
    let subject = Subject::new(2, &[(1, old)]);
    let (listener, new) = bind().await;
    tokio::task::yield_now().await;
    let moved = roster(&[(1, new), (2, subject.address)]);
    subject.election.configure(&moved);
    is_closed(subject.call(1, &new.to_string()).await).await;
    let called = tokio::time::timeout(LONG / 2, accept(&listener)).await;
    assert_eq!(called.unwrap().0.server, ServerId(2));
}

#[tokio::test]
async fn an_address_that_a_server_gave_is_forgotten_when_the_configuration_moves_it() {
    let (listener, old) = bind().await;
    let mut subject = Subject::new(2, &[]);
    is_closed(subject.call(1, &old.to_string()).await).await;
    let connection = accept(&listener).await;
    subject.hears(Event::Peer(1, true)).await;
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind((old.ip(), 0).into()).unwrap();
    let moved = [(1, refusing.local_addr().unwrap()), (2, subject.address)];
    subject.election.configure(&roster(&moved));
    drop(connection);
    // The end of the connection, and then a failed call.
    for _ in 0..2 {
        subject.hears(Event::Peer(1, false)).await;
    }
}

#[tokio::test]
async fn members_are_dialled_and_dialled_again() {
    let (listener, address) = bind().await;
    let mut subject = Subject::new(2, &[(1, address)]);
    subject.election.notify(ServerId(1), &vote(1));
    subject.election.notify(ServerId(1), &vote(2));
    for _ in 0..3 {
        let (hello, mut connection) = accept(&listener).await;
        assert_eq!(hello.server, ServerId(2));
        subject.hears(Event::Peer(1, true)).await;
        assert_eq!(read_vote(&mut connection).await, vote(2));
        drop(connection);
        subject.hears(Event::Peer(1, false)).await;
    }
    drop(listener);
    subject.hears(Event::Peer(1, false)).await;
}

/// A Java server refuses callers that do not give their address.
#[tokio::test]
async fn removed_server_still_gives_its_address() {
    let (listener, address) = bind().await;
    let mut subject = Subject::new(2, &[(1, address)]);
    let (named, connection) = accept(&listener).await;
    subject.hears(Event::Peer(1, true)).await;
    subject.election.configure(&roster(&[(1, address)]));
    drop(connection);
    let (nameless, _connection) = accept(&listener).await;
    assert_eq!(nameless, named);
    assert_eq!(nameless.addresses[0].port, subject.address.port());
}

#[tokio::test]
async fn unreachable_servers_do_not_delay_others() {
    let (silent, silent_address) = bind().await;
    let (listener, address) = bind().await;
    // A port whose queue is full does not answer.
    let full = tokio::net::TcpSocket::new_v4().unwrap();
    full.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let full = full.listen(0).unwrap();
    let nowhere = full.local_addr().unwrap();
    let _queued = std::net::TcpStream::connect(nowhere).unwrap();
    let mut subject = Subject::new(4, &[(1, nowhere), (2, silent_address), (3, address)]);
    subject.election.notify(ServerId(1), &vote(1));
    subject.election.notify(ServerId(3), &vote(3));
    let (_, mut connection) = accept(&listener).await;
    assert_eq!(read_vote(&mut connection).await, vote(3));
    let heard = async { while subject.events.recv().await != Some(Event::Peer(3, true)) {} };
    tokio::time::timeout(LONG, heard).await.unwrap();
    drop(silent);
}

#[tokio::test]
async fn larger_members_are_asked_to_call() {
    let (listener, address) = bind().await;
    let mut subject = Subject::new(2, &[(3, address)]);
    for _ in 0..2 {
        let (hello, connection) = accept(&listener).await;
        assert_eq!(hello.server, ServerId(2));
        is_closed(connection).await;
    }
    let stream = subject.call(3, &address.to_string()).await;
    subject.hears(Event::Peer(3, true)).await;
    drop(stream);
    subject.hears(Event::Peer(3, false)).await;
    let (hello, _) = accept(&listener).await;
    assert_eq!(hello.server, ServerId(2));
}

#[tokio::test]
async fn a_larger_server_that_becomes_a_voter_again_is_asked_to_call() {
    for meanwhile in ["", "server.3=127.0.0.1:1:2:observer\n"] {
        let (listener, address) = bind().await;
        let subject = Subject::new(2, &[(3, address)]);
        let text = format!("server.2=127.0.0.1:3:4\n{meanwhile}");
        let members = EnsembleMembers::parse(&text).unwrap();
        subject.election.configure(&Roster::of(&members, None));
        tokio::task::yield_now().await;
        let voters = [(2, subject.address), (3, address)];
        subject.election.configure(&roster(&voters));
        assert_eq!(accept(&listener).await.0.server, ServerId(2));
    }
}

#[tokio::test]
async fn removed_servers_leave_room_for_unknown_ones() {
    let (_listener, address) = bind().await;
    let removed = (100..).map(|id| (id, address)).take(MAX_STRANGERS);
    let mut subject = Subject::new(2, &removed.collect::<Vec<_>>());
    subject.election.configure(&roster(&[(2, subject.address)]));
    let _stream = subject.call(200, "a:1").await;
    subject.hears(Event::Peer(200, true)).await;
}

#[tokio::test]
async fn two_servers_find_each_other_again() {
    let (listener, address) = bind().await;
    let listener = listener.into_std().unwrap();
    let mut large = Subject::new(9, &[(1, address)]);
    let mut small = Subject::new(1, &[(9, large.address)]);
    tokio::spawn(small.election.clone().accept(listener));
    small.hears(Event::Peer(9, true)).await;
    large.hears(Event::Peer(1, true)).await;
    small.election.notify(ServerId(9), &vote(1));
    large.election.notify(ServerId(1), &vote(2));
    // They may have called each other at the same time, and thus made another connection.
    let deadline = tokio::time::Instant::now() + LONG;
    for (subject, from, round) in [(&mut small, 9, 2), (&mut large, 1, 1)] {
        loop {
            let event = tokio::time::timeout_at(deadline, subject.events.recv()).await;
            match event.unwrap().unwrap() {
                Event::Message(sender, message) => {
                    assert_eq!((sender, message), (from, vote(round)));
                    break;
                }
                Event::Peer(peer, _) => assert_eq!(peer, from),
            }
        }
    }
}

#[tokio::test]
async fn connections_that_are_not_from_servers_are_closed() {
    let mut subject = Subject::with(2, &[], LONG);
    let old = 3i64.to_be_bytes();
    for (what, bytes) in [
        ("garbage", b"GET / HTTP/1.1\r\n\r\n".to_vec()),
        ("this server's number", hello(2, "a:1")),
        ("no number", hello(i64::MAX, "a:1")),
        ("an unknown form", (-7i64).to_be_bytes().to_vec()),
        ("a frame too long", [&old[..], &[0x7f, 0, 0, 0]].concat()),
        ("an empty frame", [&old[..], &[0; 4]].concat()),
    ] {
        eprintln!("{what}");
        let connection = subject.dial().await;
        connection.wire.writer.write_all(&bytes).await.unwrap();
        is_closed(connection).await;
    }
    for connected in [true, false, true, false] {
        subject.hears(Event::Peer(3, connected)).await;
    }
    // An incomplete hello does no harm either.
    let half = subject.dial().await;
    half.wire
        .writer
        .write_all(&hello(3, "a:1")[..12])
        .await
        .unwrap();
    let connection = subject.call(3, "a:1").await;
    subject.hears(Event::Peer(3, true)).await;
    // A message that cannot be read does no harm either.
    let unreadable = [&[0, 0, 0, 1, 9][..], &vote(1).to_message()].concat();
    for byte in unreadable {
        connection.wire.writer.write_all(&[byte]).await.unwrap();
    }
    subject.hears(Event::Message(3, vote(1))).await;
}

/// The reason why server 1 of these members refuses a connection that begins with `bytes`.
async fn refused(members: &[(i64, &str)], bytes: &[u8]) -> String {
    let (listener, address) = bind().await;
    let context = Subject::new(1, &[]).election.context.clone();
    let members: Vec<_> = members
        .iter()
        .map(|(id, at)| (*id, at.parse().unwrap()))
        .collect();
    *context.roster.write() = roster(&members);
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    let (stream, from) = listener.accept().await.unwrap();
    let (hello, connection) = hello::read(&Security::default(), stream, LONG)
        .await
        .unwrap()
        .unwrap();
    let result = context.keep_or_call_back(hello, connection, from);
    result.unwrap_err().to_string()
}

#[tokio::test]
async fn refusals_name_the_likely_mistake() {
    let learner = [&11i32.to_be_bytes()[..], &[0; 20]].concat();
    let (here, there) = ("10.0.0.1:3888", "10.0.0.2:3888");
    for (members, bytes, expected) in [
        (
            [(1, here), (2, there)],
            hello(1, here),
            "it is from another server with the number 1; give each server its own myid",
        ),
        (
            [(1, here), (2, here)],
            hello(1, here),
            "it is from this server itself, which called server 2: both have the same election \
             address in the configuration; give each its own",
        ),
        (
            [(1, here), (2, there)],
            learner,
            "it is a quorum connection; are the quorum port and the election port of a server.N \
             line swapped?",
        ),
        (
            [(1, here), (2, there)],
            b"GET / HTTP/1.1\r\n\r\n".to_vec(),
            "an HTTP request came, but this port is for the servers of the ensemble; HTTP is \
             served at admin.serverPort",
        ),
        (
            [(1, here), (2, there)],
            hello(1000, there),
            "server 1000 is not in the configuration",
        ),
    ] {
        assert_eq!(refused(&members, &bytes).await, expected);
    }
}

#[tokio::test]
async fn a_hello_must_come_in_time() {
    let subject = Subject::with(2, &[], Duration::from_millis(20));
    let half = subject.dial().await;
    half.wire
        .writer
        .write_all(&hello(3, "a:1")[..12])
        .await
        .unwrap();
    is_closed(half).await;
}

#[tokio::test]
async fn silent_connections_do_not_keep_others_out() {
    let mut subject = Subject::new(2, &[]);
    let mut silent = Vec::new();
    for _ in 0..150 {
        silent.push(subject.dial().await);
    }
    let _stream = subject.call(3, "a:1").await;
    subject.hears(Event::Peer(3, true)).await;
    is_closed(silent.swap_remove(0)).await;
}

#[tokio::test]
async fn connections_with_unknown_servers_are_limited() {
    let mut subject = Subject::new(2, &[]);
    let mut streams = Vec::new();
    for id in 0..MAX_STRANGERS as i64 {
        streams.push(subject.call(100 + id, "a:1").await);
        subject.hears(Event::Peer(100 + id, true)).await;
    }
    is_closed(subject.call(200, "a:1").await).await;
    streams.truncate(1);
    for _ in 1..MAX_STRANGERS {
        let event = tokio::time::timeout(LONG, subject.events.recv()).await;
        assert!(matches!(event.unwrap(), Some(Event::Peer(_, false))));
    }
    // Each closed connection has made room.
    let _stream = subject.call(200, "a:1").await;
    subject.hears(Event::Peer(200, true)).await;
}

#[tokio::test]
async fn two_servers_of_one_number_take_turns() {
    let mut subject = Subject::new(2, &[]);
    let mut present = subject.call(3, "a:1").await;
    subject.hears(Event::Peer(3, true)).await;
    for _ in 0..3 {
        let next = subject.call(3, "a:1").await;
        subject.hears(Event::Peer(3, true)).await;
        is_closed(present).await;
        present = next;
    }
    let waiting = subject.call(3, "a:1").await;
    for round in 1..3 {
        let bytes = vote(round).to_message();
        present.wire.writer.write_all(&bytes).await.unwrap();
        subject.hears(Event::Message(3, vote(round))).await;
    }
    // The waiting server takes over when the other one goes.
    drop(present);
    subject.hears(Event::Peer(3, false)).await;
    subject.hears(Event::Peer(3, true)).await;
    drop(waiting);
    subject.hears(Event::Peer(3, false)).await;
}

#[tokio::test]
async fn a_machine_that_is_gone_is_noticed() {
    let subject = Subject::new(2, &[]);
    let stream = TcpStream::connect(subject.address).await.unwrap();
    subject.election.context.set_options(&stream).unwrap();
    let socket = socket2::SockRef::from(&stream);
    assert!(socket.keepalive().unwrap());
    let (first, interval) = (socket.tcp_keepalive_time(), socket.tcp_keepalive_interval());
    let probes = interval.unwrap() * socket.tcp_keepalive_retries().unwrap();
    assert!(first.unwrap() + probes <= LONG);
    #[cfg(target_os = "linux")]
    assert_eq!(socket.tcp_user_timeout().unwrap(), Some(LONG));
}

#[tokio::test]
async fn handshakes_that_never_end_hold_up_no_other_server() {
    let security = Arc::new(crate::peers::secure::tests::encrypted_for_anybody());
    let mut called = Subject::secured(2, &[], LONG, security.clone());
    // These begin a handshake and say no more.
    let mut unfinished = Vec::new();
    for _ in 0..100 {
        let mut stream = TcpStream::connect(called.address).await.unwrap();
        stream.write_all(&[22, 3, 1, 2, 0, 1]).await.unwrap();
        unfinished.push(stream);
    }
    // This one accepts connections and never answers.
    let (_silent, silent) = bind().await;
    let members = [(1, silent), (2, called.address)];
    let mut caller = Subject::secured(3, &members, LONG, security);
    caller.hears(Event::Peer(2, true)).await;
    called.hears(Event::Peer(3, true)).await;
    caller.election.notify(ServerId(2), &vote(1));
    called.hears(Event::Message(3, vote(1))).await;
}

/// The port of a server that loads its data is open already.
#[tokio::test]
async fn a_server_that_answers_no_handshake_is_not_reported_as_gone() {
    let security = Arc::new(crate::peers::secure::tests::encrypted_for_anybody());
    let (loading, address) = bind().await;
    let mut caller = Subject::secured(3, &[(1, address)], Duration::from_millis(20), security);
    let _first = loading.accept().await.unwrap();
    let _second = loading.accept().await.unwrap();
    assert!(caller.events.try_recv().is_err());
    drop(loading);
    caller.hears(Event::Peer(1, false)).await;
}

#[tokio::test]
async fn a_server_whose_certificate_is_not_trusted_is_not_reported_as_gone() {
    let [own, foreign] = [(); 2].map(|()| crate::peers::secure::tests::encrypted_for_anybody());
    let (port, address) = bind().await;
    let mut caller = Subject::secured(3, &[(1, address)], LONG, Arc::new(own));
    for _ in 0..2 {
        let (stream, _) = port.accept().await.unwrap();
        assert!(foreign.accepted(stream).await.is_err());
    }
    assert!(caller.events.try_recv().is_err());
}

#[tokio::test]
async fn the_address_of_a_dialled_server_is_kept_for_its_quorum_port() {
    let (_listener, address) = bind().await;
    let mut subject = Subject::new(2, &[(1, address)]);
    subject.hears(Event::Peer(1, true)).await;
    assert_eq!(subject.election.seen(ServerId(1)), Some(address.ip()));
}

#[tokio::test]
async fn an_address_that_a_stopped_server_gave_is_not_dialled_once_another_one_has_it() {
    for knocks in [1, 2] {
        let ((listener, address), (_, gone)) = (bind().await, bind().await);
        let mut subject = Subject::new(3, &[(1, gone), (2, address)]);
        let _second = accept(&listener).await;
        let mut missing = vec![Event::Peer(1, false), Event::Peer(2, true)];
        while !missing.is_empty() {
            let event = subject.events.recv().await.unwrap();
            missing.retain(|it| *it != event);
        }
        is_closed(subject.call(1, &address.to_string()).await).await;
        let first = accept(&listener).await;
        while subject.events.recv().await != Some(Event::Peer(1, true)) {}
        // A further call counts as one that has crossed the connection.
        for _ in 1..knocks {
            is_closed(subject.call(1, &address.to_string()).await).await;
        }
        drop(first);
        for _ in 0..2 {
            subject.hears(Event::Peer(1, false)).await;
        }
    }
}

#[tokio::test]
async fn an_address_counts_as_taken_where_another_server_with_its_port_has_answered() {
    let (_listener, address) = bind().await;
    let mut subject = Subject::new(3, &[(2, address)]);
    subject.hears(Event::Peer(2, true)).await;
    let is_taken = |server, address: String| {
        let context = &subject.election.context;
        context.has_other_at(ServerId(server), &address.parse().unwrap())
    };
    assert!(is_taken(1, address.to_string()));
    assert!(!is_taken(2, address.to_string()));
    assert!(!is_taken(1, format!("{}:1", address.ip())));
    assert!(!is_taken(1, format!("127.0.0.2:{}", address.port())));
}
