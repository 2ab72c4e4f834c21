//! Tests pings behind requests that the server holds back.

use crate::client::{Client, connect_frame, receive, request_frame};
use crate::test_server::TestServer;
use crate::tls::Scene;
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::SetData;
use grevy_proto::{Decode as _, OpCode, Reader, Xid, Zxid};
use grevy_server::clients::backlog::Held;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::sync::mpsc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(8);

fn ping() -> Vec<u8> {
    request_frame(Xid::PING, OpCode::Ping, |_| {})
}

fn send(stream: &mut impl Write, bytes: &[u8]) {
    stream.write_all(bytes).expect("the server takes it");
}

fn next_header(stream: &mut impl Read) -> ReplyHeader {
    ReplyHeader::decode(&mut Reader::new(&receive(stream))).expect("a header")
}

/// Creates `/long`, and runs `meanwhile` while its data has no room among the answers.
fn without_room(server: &TestServer, meanwhile: impl FnOnce()) {
    Client::connect(server.address).create("/long", &vec![7; 500_000], 0);
    with_full_backlog(server, meanwhile);
}

/// Runs `meanwhile` while long answers have no room.
pub fn with_full_backlog(server: &TestServer, meanwhile: impl FnOnce()) {
    let backlog = &server.parts.serving.backlog;
    let mut others: Vec<_> = (0..100).map(|_| Held::default()).collect();
    others
        .iter_mut()
        .for_each(|it| it.output(backlog, 0, 1 << 20));
    meanwhile();
    others.iter_mut().for_each(|it| it.output(backlog, 0, 0));
}

/// Sends one ping together with a read that has to wait, and another one behind more than one buffer of requests.
fn check_pings_pass(server: &TestServer, stream: &mut (impl Read + Write)) {
    let numbers = (1..=6000).map(Xid);
    let question = |xid| request_frame(xid, OpCode::WhoAmI, |_| {});
    without_room(server, || {
        for requests in [
            Client::get_frame("/long"),
            numbers.clone().flat_map(question).collect(),
        ] {
            send(stream, &[requests, ping()].concat());
            let ReplyHeader { xid, zxid, err } = next_header(stream);
            assert_eq!((xid, zxid, err), (Xid::PING, Zxid::ZERO, 0));
        }
    });
    assert!(receive(stream).len() > 500_000);
    numbers.for_each(|xid| assert_eq!(next_header(stream).xid, xid));
    // No ping has a second answer.
    send(stream, &question(Xid(1)));
    assert_eq!(next_header(stream).xid, Xid(1));
}

#[test]
fn pings_pass_a_read_that_waits_for_room() {
    let server = TestServer::new("pings-pass", "");
    check_pings_pass(
        &server,
        &mut Client::connect_for(server.address, TIMEOUT).stream,
    );
}

#[test]
fn encrypted_pings_pass_a_read_that_waits_for_room() {
    let scene = Scene::new();
    let server = TestServer::new("tls-pings-pass", &scene.lines());
    let mut stream = scene.connect("alice", server.address);
    send(&mut stream, &connect_frame(TIMEOUT));
    receive(&mut stream);
    check_pings_pass(&server, &mut stream);
}

#[test]
fn a_look_for_pings_loses_no_request_before_the_end_of_the_stream() {
    let server = TestServer::new("pings-at-end", "");
    let mut stream = Client::connect_for(server.address, TIMEOUT).stream;
    without_room(&server, || {
        send(&mut stream, &[Client::get_frame("/long"), ping()].concat());
        stream.shutdown(Shutdown::Write).expect("an open stream");
        assert_eq!(next_header(&mut stream).xid, Xid::PING);
    });
    assert!(receive(&mut stream).len() > 500_000);
}

#[test]
fn a_short_read_waits_for_no_room_once_the_answers_before_it_have_left() {
    let (server, gate) = TestServer::gated("short-read-without-room", "");
    let mut client = Client::connect(server.address);
    client.create("/short", &vec![7; 60_000], 0);
    without_room(&server, || {
        gate.set(true);
        let gets = Client::get_frame("/short").repeat(2);
        send(
            &mut client.stream,
            &[Client::set_frame("/", b""), gets].concat(),
        );
        server.wait_until(|| gate.has_held(), "the write waits for the disk");
        gate.set(false);
        let lens = [(); 3].map(|()| client.receive().len() / 10_000);
        assert_eq!(lens, [0, 6, 6]);
    });
}

#[test]
fn a_write_behind_reads_that_wait_for_room_leaves_its_own_room_to_others() {
    let (server, gate) = TestServer::gated("write-behind-waiting-reads", "");
    let clients = &server.parts.serving.clients;
    let mut client = Client::connect(server.address);
    let connection = clients.all().remove(0);
    client.create("/a", &vec![7; 40_000], 0);
    let long = Client::set_frame("/a", &vec![7; 1_000_000]);
    let mut other = Client::connect(server.address).stream;
    gate.set(true);
    send(&mut other, &long);
    server.wait_until(|| gate.has_held(), "the write waits for the disk");
    clients.intake.reserve(1 << 30);
    let gets = Client::get_frame("/a").repeat(20);
    let requests = [Client::set_frame("/", b""), gets, long].concat();
    send(&mut client.stream, &requests);
    server.wait_until(|| clients.intake.waiting() == 1, "the last write waits");
    gate.set(false);
    let reads_wait = |has_output| {
        let conn = &mut connection.wire().conn;
        conn.has_waiting_reads() && conn.buffer().is_empty() != has_output
    };
    server.wait_until(|| reads_wait(true), "the socket is full");
    std::thread::scope(|scope| {
        with_full_backlog(&server, || {
            scope.spawn(|| (0..22).for_each(|_| drop(client.receive())));
            server.wait_until(|| reads_wait(false), "the reads wait for room");
            clients.intake.give_back(1 << 30);
            clients.let_in();
            let is_free = || clients.intake.waiting() == 0 && clients.intake.bytes() == 0;
            server.wait_until(is_free, "the room for writes is free");
        });
    });
}

#[test]
fn pings_pass_a_write_in_line_but_none_that_waits_for_the_disk() {
    let (server, gate) = TestServer::gated("pings-of-writers", "");
    let connect = || Client::connect_for(server.address, TIMEOUT * 2).stream;
    let (mut stuck, mut in_line) = (connect(), connect());
    Client::connect(server.address).create("/line-has-moved", b"", 0);
    gate.set(true);
    let intake = &server.parts.serving.clients.intake;
    // The syncs so far may have been slow.
    intake.synced(Duration::ZERO);
    let write = Client::set_frame("/", &vec![0; 1_000_000]);
    send(&mut stuck, &[write.repeat(4), ping()].concat());
    server.wait_until(|| intake.waiting() == 1, "the fourth write waits");
    send(&mut in_line, &write);
    for _ in 0..2 {
        send(&mut in_line, &ping());
        assert_eq!(next_header(&mut in_line).xid, Xid::PING);
    }
    gate.set(false);
    assert_ne!(next_header(&mut stuck).xid, Xid::PING);
    assert_ne!(next_header(&mut in_line).xid, Xid::PING);
}

/// Keeps the thread for long requests busy until the result is dropped.
pub fn block_long_requests(server: &TestServer) -> mpsc::SyncSender<()> {
    let (go_on, blocked) = mpsc::sync_channel(0);
    let block = Box::new(move || blocked.iter().for_each(drop));
    server.parts.serving.node.do_apart(block, false, 0);
    go_on.send(()).expect("the thread has begun to wait");
    go_on
}

fn multi_of(sets: usize) -> Vec<u8> {
    let set = MultiOp::SetData(SetData {
        path: "/".into(),
        data: None,
        version: -1,
    });
    let sets = vec![set; sets];
    request_frame(Xid(1), OpCode::Multi, |out| encode_multi(&sets, out))
}

#[test]
fn pings_and_smaller_requests_pass_one_that_waits_for_the_thread_for_long_requests() {
    let server = TestServer::new("pings-beside-long", "");
    let go_on = block_long_requests(&server);
    let question = request_frame(Xid(2), OpCode::WhoAmI, |_| {});
    let (start, end) = question.split_at(5);
    let streams = [8000, 4000].map(|parts| {
        let mut stream = Client::connect_for(server.address, TIMEOUT * 2).stream;
        let multi = multi_of(parts);
        // The second ping comes behind the end of a request whose start is handed over already.
        for bytes in [[&multi, &ping(), start].concat(), [end, &ping()].concat()] {
            send(&mut stream, &bytes);
            assert_eq!(next_header(&mut stream).xid, Xid::PING);
        }
        stream
    });
    drop(go_on);
    let [large, small] = streams.map(|mut stream| {
        let replies = [(); 2].map(|()| next_header(&mut stream));
        assert_eq!(replies.map(|it| (it.xid.0, it.err)), [(1, 0), (2, 0)]);
        replies[0].zxid
    });
    assert!(small < large);
}

#[test]
fn a_read_behind_a_write_does_not_wait_for_the_turn_of_the_next_long_write() {
    let (server, gate) = TestServer::gated("read-before-long", "");
    let mut stream = Client::connect_for(server.address, TIMEOUT * 2).stream;
    let go_on = block_long_requests(&server);
    gate.set(true);
    let set = Client::set_frame("/", &[0; 20_000]);
    send(
        &mut stream,
        &[set, Client::get_frame("/"), multi_of(8000)].concat(),
    );
    let client = server.parts.serving.clients.all().remove(0);
    server.wait_until(|| client.wire().is_away, "the multi is handed over");
    gate.set(false);
    assert_eq!(next_header(&mut stream).err, 0);
    assert!(receive(&mut stream).len() > 20_000);
    send(&mut stream, &ping());
    assert_eq!(next_header(&mut stream).xid, Xid::PING);
    drop(go_on);
    assert_eq!(next_header(&mut stream).err, 0);
}
