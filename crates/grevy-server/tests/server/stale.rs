//! Tests long requests whose connections end.

use crate::client::{Client, request_frame};
use crate::pings::{block_long_requests, with_full_backlog};
use crate::test_server::TestServer;
use grevy_node::{Clients as _, CloseReason};
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::{Read, SetData};
use grevy_proto::{Decode as _, ErrorCode, OpCode, Stat, Xid};
use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::time::Duration;

/// Sessions with this timeout have waiting pings answered after 1.5 s.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a multi of 4,000 sets of the root.
fn long_multi() -> Vec<u8> {
    let set = MultiOp::SetData(SetData {
        path: "/".into(),
        data: None,
        version: -1,
    });
    request_frame(Xid(1), OpCode::Multi, |out| {
        encode_multi(&vec![set; 4000], out)
    })
}

fn send(client: &mut Client, bytes: &[u8]) {
    client.stream.write_all(bytes).expect("the server takes it");
}

fn hang_up(client: &Client) {
    client
        .stream
        .shutdown(Shutdown::Write)
        .expect("an open stream");
}

/// Sends requests that are held back, and hangs up once they have waited for more than a second.
fn give_up(client: &mut Client, requests: &[u8]) {
    send(client, requests);
    client.send_ping();
    client.receive();
    hang_up(client);
}

/// Counts the sets of the root that have taken effect, once the connection of `gone` has ended.
fn sets_after(server: &TestServer, gone: Client) -> i32 {
    gone.wait_for_end();
    let mut client = Client::connect(server.address);
    send(&mut client, &Client::get_frame("/"));
    let reply = client.receive();
    let stat = reply.last_chunk::<68>().expect("a whole reply");
    Stat::from_bytes(stat).expect("a Stat").version
}

#[test]
fn a_long_request_that_has_not_waited_takes_effect_although_its_client_hangs_up() {
    let server = TestServer::new("stale-none", "");
    let mut client = Client::connect(server.address);
    send(&mut client, &long_multi());
    hang_up(&client);
    assert_eq!(sets_after(&server, client), 4000);
}

#[test]
fn a_long_request_that_is_given_up_is_dropped_unless_it_ends_the_session() {
    let server = TestServer::new("stale-long", "");
    let connect = || Client::connect_for(server.address, TIMEOUT);
    let (mut patient, mut gone, mut closing) = (connect(), connect(), connect());
    closing.create("/many", b"", 0);
    closing.create_all_with("/many", (0..2000).map(|it| it.to_string()), 1);
    let go_on = block_long_requests(&server);
    send(&mut patient, &long_multi());
    give_up(
        &mut gone,
        &[long_multi(), Client::set_frame("/", b"later")].concat(),
    );
    give_up(
        &mut closing,
        &request_frame(Xid(1), OpCode::CloseSession, |_| {}),
    );
    drop(go_on);
    patient.receive();
    closing.wait_for_end();
    assert_eq!(sets_after(&server, gone), 4000);
    assert_eq!(connect().get("/many/0"), ErrorCode::NoNode);
}

#[test]
fn a_large_write_that_is_given_up_in_a_crowd_is_dropped() {
    let server = TestServer::new("stale-large", "");
    let [mut gone, mut patient] = [(); 2].map(|()| Client::connect_for(server.address, TIMEOUT));
    let intake = &server.parts.serving.clients.intake;
    // Fills the room, in which a single byte becomes free later.
    intake.reserve(32 << 20);
    let write = Client::set_frame("/", &vec![0; 500_000]);
    give_up(&mut gone, &write);
    send(&mut patient, &write);
    server.wait_until(|| intake.waiting() == 2, "both writes wait");
    intake.give_back(1);
    patient.receive();
    assert_eq!(sets_after(&server, gone), 1);
    server.wait_until(
        || intake.bytes() == (32 << 20) - 1,
        "both have given their room back",
    );
}

#[test]
fn a_long_read_that_is_given_up_while_it_waits_for_room_is_dropped() {
    let server = TestServer::new("stale-read", "");
    let [mut gone, mut patient] = [(); 2].map(|()| Client::connect_for(server.address, TIMEOUT));
    patient.create("/long", &vec![7; 500_000], 0);
    let (path, watch) = ("/long".into(), false);
    let part = MultiOp::Read(OpCode::GetData, Read { path, watch });
    let read = request_frame(Xid(1), OpCode::MultiRead, |out| {
        encode_multi(&vec![part; 20], out)
    });
    with_full_backlog(&server, || {
        send(&mut patient, &read);
        give_up(&mut gone, &read);
    });
    assert!(patient.receive().len() > 10_000_000);
    assert_eq!(gone.stream.read(&mut [0]).unwrap_or(0), 0);
}

#[test]
fn a_connection_that_the_server_closes_ends_although_its_long_request_waits() {
    let server = TestServer::new("closed-while-away", "");
    let mut client = Client::connect(server.address);
    let served = server.parts.serving.clients.all().remove(0);
    let go_on = block_long_requests(&server);
    send(&mut client, &long_multi());
    server.wait_until(|| served.wire().is_away, "the request waits");
    served.wire().conn.close(CloseReason::NotServing);
    served.wake();
    assert_eq!(client.stream.read(&mut [0]).ok(), Some(0));
    drop(go_on);
    server.wait_until(|| !served.is_paused(), "the request has had its turn");
    assert_eq!(sets_after(&server, client), 0);
}

#[test]
fn an_ended_connection_loses_its_socket_although_its_long_request_waits() {
    let server = TestServer::new("freed-while-away", "");
    let mut client = Client::connect(server.address);
    let served = server.parts.serving.clients.all().remove(0);
    let _go_on = block_long_requests(&server);
    send(&mut client, &long_multi());
    server.wait_until(|| served.wire().is_away, "the request waits");
    served.abort();
    drop(served);
    client.wait_for_end();
}

/// The node would ask the leader for the session of such a connection, and take the session from its next server.
#[test]
fn a_closing_connection_counts_as_over_although_its_client_has_not_hung_up() {
    let server = TestServer::new("stale-closing", "");
    let _client = Client::connect(server.address);
    let served = server.parts.serving.clients.all().remove(0);
    let driver = &server.parts.driver;
    let is_over = || driver.with_node(|_, clients| clients.drops_stale(served.id()));
    assert!(!is_over());
    served.wire().conn.close(CloseReason::NotServing);
    assert!(is_over());
}
