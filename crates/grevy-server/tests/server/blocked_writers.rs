//! Tests clients that read nothing while they write a request, as kazoo does.

use crate::client::{Client, connect_frame, receive};
use crate::test_server::{PATIENCE, TestServer};
use crate::tls::Scene;
use socket2::SockRef;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const LEN: usize = 500_000;

/// Gives a socket small buffers, so that few requests and answers fill these.
fn narrow(stream: &TcpStream, patience: Duration) {
    let socket = SockRef::from(stream);
    socket.set_recv_buffer_size(64 << 10).expect("a socket");
    socket.set_send_buffer_size(64 << 10).expect("a socket");
    socket.set_write_timeout(Some(patience)).expect("a socket");
}

fn ask_for_long_values(stream: &mut (impl Read + Write), count: usize) {
    let set = Client::set_frame("/", &vec![7; LEN]);
    let requests = [set, Client::get_frame("/").repeat(count)].concat();
    stream.write_all(&requests).expect("the server takes them");
    receive(stream);
}

/// Asks for many values at once, and writes one for each answer.
fn check_copying(stream: &mut (impl Read + Write)) {
    const COUNT: u8 = 30;
    ask_for_long_values(stream, COUNT.into());
    for number in 0..COUNT {
        assert!(receive(stream).len() > LEN);
        let set = Client::set_frame("/", &vec![number; LEN]);
        stream.write_all(&set).expect("the server takes the set");
    }
    let get = Client::get_frame("/");
    stream.write_all(&get).expect("the server takes the get");
    (0..COUNT).for_each(|_| assert!(receive(stream).len() < 100));
    assert!(receive(stream)[20..].starts_with(&vec![COUNT - 1; LEN]));
}

#[test]
fn a_client_that_writes_between_long_answers_gets_all_of_them() {
    let server = TestServer::new("copying", "");
    let mut client = Client::connect(server.address);
    narrow(&client.stream, PATIENCE);
    check_copying(&mut client.stream);
}

#[test]
fn a_client_that_writes_between_long_encrypted_answers_gets_all_of_them() {
    let scene = Scene::new();
    let server = TestServer::new("tls-copying", &scene.lines());
    let mut stream = scene.connect("alice", server.address);
    narrow(&stream.sock, PATIENCE);
    let connect = connect_frame(PATIENCE);
    stream.write_all(&connect).expect("the server takes it");
    receive(&mut stream);
    check_copying(&mut stream);
}

#[test]
fn a_client_that_only_writes_is_no_longer_read() {
    let server = TestServer::new("only-writing", "");
    let mut client = Client::connect(server.address);
    narrow(&client.stream, Duration::from_secs(1));
    ask_for_long_values(&mut client.stream, 100);
    let sets = Client::set_frame("/", &vec![7; LEN]).repeat(100);
    assert!(client.stream.write_all(&sets).is_err());
}

#[test]
fn a_client_that_pauses_before_its_long_write_is_unblocked() {
    let server = TestServer::new("pausing-writer", "");
    let mut client = Client::connect(server.address);
    let served = server.parts.serving.clients.all().remove(0);
    narrow(&client.stream, PATIENCE);
    ask_for_long_values(&mut client.stream, 30);
    let pause = |seconds| {
        let since = || served.wire().held.last_progress() + Duration::from_secs(seconds);
        server.wait_until(
            || server.parts.clock.time() > since(),
            "the output stands still",
        );
    };
    pause(1);
    client.send_ping();
    pause(2);
    let sets = Client::set_frame("/", &vec![7; LEN]).repeat(8);
    client.stream.write_all(&sets).expect("the server takes it");
    assert_eq!(client.get("/"), grevy_proto::ErrorCode::Ok);
}
