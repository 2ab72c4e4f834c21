//! Tests answers of many MB, which are sent in pieces and in several turns.

use crate::client::{Client, connect_frame, receive, request_frame};
use crate::test_server::{PATIENCE, TestServer};
use crate::tls::Scene;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::{Decode as _, Encode as _, OpCode, Reader, Xid, request};
use std::io::{Read, Write};

const NAMES: usize = 100;

fn name(number: usize) -> String {
    format!("{number:03}").repeat(33_333)
}

/// Asks twice for a list of 10 MB, each time with a get behind it.
fn check_lists(server: &TestServer, stream: &mut (impl Read + Write)) {
    let mut writer = Client::connect(server.address);
    writer.create("/list", b"", 0);
    (0..NAMES).for_each(|number| writer.create(&format!("/list/{}", name(number)), b"", 0));
    let (path, watch) = ("/list".into(), false);
    let list = request_frame(Xid(1), OpCode::GetChildren, |out| {
        request::Read { path, watch }.encode(out);
    });
    let requests = [list, Client::get_frame("/list")].concat().repeat(2);
    stream.write_all(&requests).expect("the server takes them");
    for _ in 0..2 {
        let answer = receive(stream);
        let mut reader = Reader::new(&answer);
        assert_eq!(ReplyHeader::decode(&mut reader).expect("a header").err, 0);
        assert_eq!(reader.int(), Ok(NAMES as i32));
        for number in 0..NAMES {
            let listed = reader.string().expect("a name").unwrap_or_default();
            assert!(listed == name(number), "name {number} differs");
        }
        assert!(reader.rest().is_empty());
        assert!(receive(stream).len() < 100);
    }
}

#[test]
fn very_long_lists_arrive_whole_and_in_order() {
    let server = TestServer::new("very-long-lists", "");
    check_lists(&server, &mut Client::connect(server.address).stream);
}

#[test]
fn very_long_encrypted_lists_arrive_whole_and_in_order() {
    let scene = Scene::new();
    let server = TestServer::new("tls-very-long-lists", &scene.lines());
    let mut stream = scene.connect("alice", server.address);
    let connect = connect_frame(PATIENCE);
    stream.write_all(&connect).expect("the server takes it");
    receive(&mut stream);
    check_lists(&server, &mut stream);
}
