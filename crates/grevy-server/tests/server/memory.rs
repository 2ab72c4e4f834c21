//! Tests memory that clients occupy without an unread answer to show for it.

use crate::client::{Client, request_frame, resume_frame};
use crate::pings::with_full_backlog;
use crate::test_server::{PATIENCE, TestServer};
use grevy_proto::missed::{Missed, QUESTION};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::{SetWatches, SetWatches2};
use grevy_proto::{Decode as _, Encode as _, ErrorCode, OpCode, Reader, Xid, Zxid};
use std::io::Write as _;
use std::net::TcpStream;
use std::time::Instant;

#[test]
fn writes_of_a_client_that_keeps_coming_back_wait_in_line_while_the_disk_hangs() {
    let (server, gate) = TestServer::gated("abandoned-writes", "");
    let clients = &server.parts.serving.clients;
    let session = Client::connect(server.address).session;
    let set = Client::set_frame("/", &[7; 14_000]);
    gate.set(true);
    let end = Instant::now() + PATIENCE;
    let waiting = (0..2000).find_map(|_| {
        let mut stream = TcpStream::connect(server.address).expect("the port is open");
        let handshake = resume_frame(session, PATIENCE);
        stream.write_all(&handshake).expect("it is sent");
        let mut client = Client::connected(stream);
        let connection = clients.all().into_iter().max_by_key(|it| it.id());
        let connection = connection.expect("the newest connection");
        client.stream.write_all(&set).expect("it is sent");
        while connection.wire().conn.outstanding() == 0 && clients.intake.waiting() == 0 {
            assert!(Instant::now() < end, "the write does not arrive");
            std::thread::yield_now();
        }
        (clients.intake.waiting() > 0).then_some(client)
    });
    gate.set(false);
    let mut client = waiting.expect("a write waits in line");
    client.receive();
    assert_eq!(client.set("/", b""), ErrorCode::Ok);
}

#[test]
fn questions_of_a_client_that_keeps_coming_back_do_not_pile_up_while_the_disk_hangs() {
    let (server, gate) = TestServer::gated("abandoned-questions", "");
    let questions = &server.parts.driver.questions;
    let mut writer = Client::connect(server.address);
    let since = server.parts.tree.read().last_zxid();
    let session = Client::connect(server.address).session;
    gate.set(true);
    let set = Client::set_frame("/", b"");
    writer.stream.write_all(&set).expect("it is sent");
    server.wait_until(|| gate.has_held(), "the log waits for the disk");
    for _ in 0..3 {
        let mut stream = TcpStream::connect(server.address).expect("the port is open");
        let handshake = resume_frame(session, PATIENCE);
        stream.write_all(&handshake).expect("it is sent");
        let mut client = Client::connected(stream);
        server.wait_until(|| questions.count() == 0, "the last question is gone");
        ask(&mut client, "/", since);
        server.wait_until(|| questions.count() == 1, "the question waits");
    }
    gate.set(false);
}

/// Asks what a recursive watch for `path` has missed.
fn ask(client: &mut Client, path: &str, since: Zxid) {
    let watches = SetWatches2 {
        standard: SetWatches {
            relative_zxid: since,
            data: Vec::new(),
            exist: Vec::new(),
            child: Vec::new(),
        },
        persistent: Vec::new(),
        persistent_recursive: vec![path.into()],
    };
    let question = request_frame(Xid(1), OpCode::SetWatches2, |out| {
        watches.encode(out);
        out.extend_from_slice(&QUESTION);
    });
    client.stream.write_all(&question).expect("it is sent");
}

/// Like [`ask`]. Returns the number of events, if the server tells them.
fn missed(client: &mut Client, path: &str, since: Zxid) -> Option<usize> {
    ask(client, path, since);
    let answer = client.receive();
    let mut reader = Reader::new(&answer);
    ReplyHeader::decode(&mut reader).expect("a header");
    let missed = Missed::decode(&mut reader).expect("an answer");
    missed.is_known.then_some(missed.events.len())
}

#[test]
fn many_missed_events_are_told_only_if_they_have_room() {
    let server = TestServer::new("missed-without-room", "");
    let mut client = Client::connect(server.address);
    let since = server.parts.tree.read().last_zxid();
    client.create("/few", b"", 0);
    client.create("/many", b"", 0);
    client.create_all("/many", (0..500).map(|number| format!("{number:01000}")));
    with_full_backlog(&server, || {
        assert_eq!(missed(&mut client, "/few", since), Some(1));
        assert_eq!(missed(&mut client, "/many", since), None);
    });
    assert_eq!(missed(&mut client, "/many", since), Some(501));
}
