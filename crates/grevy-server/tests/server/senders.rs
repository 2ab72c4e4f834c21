//! Tests that a client which sends is not taken for one that stands still, while memory is short.

use crate::client::{Client, request_frame};
use crate::pings::block_long_requests;
use crate::test_server::TestServer;
use grevy_node::Time;
use grevy_proto::request::WatchOf;
use grevy_proto::{Encode as _, OpCode, Xid};
use grevy_server::clients::backlog::{Backlog, Held};
use std::io::Write;
use std::time::Duration;

/// Time without progress after which a client counts as standing still.
const STANDSTILL: Duration = Duration::from_secs(1);

#[test]
fn a_client_stays_while_its_bytes_are_between_the_socket_and_their_handling() {
    let server = TestServer::new("receiving", "");
    let (serving, clock) = (&server.parts.serving, server.parts.clock);
    let mut client = Client::connect(server.address);
    let served = serving.clients.all().remove(0);
    // The connection's task empties the socket, and then waits for the tree.
    let tree = server.parts.tree.write();
    client.send_ping();
    served.wire().held.input(&serving.backlog, 65 << 20);
    let start = clock.time();
    server.wait_until(|| clock.time() - start > STANDSTILL, "time passes");
    served.enforce_share(&mut served.wire());
    served.wire().held.input(&serving.backlog, 0);
    drop(tree);
    client.receive();
    client.ping();
}

#[test]
fn a_few_bytes_for_a_large_buffer_count_as_progress() {
    let server = TestServer::new("progress", "");
    let mut client = Client::connect(server.address);
    let served = server.parts.serving.clients.all().remove(0);
    let crowded = Backlog::new(0);
    (0..1000).for_each(|_| Held::default().input(&crowded, 100_000));
    let stands_still = |since: Time| {
        let held = &served.wire().held;
        held.is_too_much(&crowded, since + STANDSTILL, || false)
    };
    // The start of the second request stays in the buffer of the first one.
    let long = Client::set_frame("/", &vec![0; 1_000_000]);
    let bytes = [&long[..], &long[..10]].concat();
    client.stream.write_all(&bytes).expect("it is taken");
    client.receive();
    let now = || server.parts.clock.time();
    server.wait_until(|| stands_still(now()), "the buffer is counted");
    let before = now();
    client.stream.write_all(&long[10..20]).expect("it is taken");
    server.wait_until(|| !stands_still(before), "the bytes count as progress");
    // The end of the connection would have freed the buffer, too.
    client.stream.write_all(&long[20..]).expect("it is taken");
    client.receive();
}

#[test]
fn a_long_request_stops_counting_as_unfinished_before_its_worker_is_back() {
    let server = TestServer::new("handled-apart", "");
    let mut clients = server.neighbours(2, || {
        let client = Client::connect(server.address);
        (client.local_address(), client)
    });
    let all = server.parts.serving.clients.all();
    let [served, neighbour] = [0, 1].map(|at| {
        let found = all
            .iter()
            .find(|it| it.peer() == clients[at].local_address());
        found.expect("a connection")
    });
    let go_on = block_long_requests(&server);
    let (path, kind) = ("/long".repeat(20_000).into(), 0);
    let watch = request_frame(Xid(1), OpCode::AddWatch, |out| {
        WatchOf { path, kind }.encode(out)
    });
    clients[0].stream.write_all(&watch).expect("it is taken");
    server.wait_until(|| served.wire().is_away, "the request is handed over");
    // The worker waits for this lock.
    let _locked = neighbour.wire();
    neighbour.wake();
    drop(go_on);
    clients[0].receive();
    assert!(!served.wire().held.has_input());
}
