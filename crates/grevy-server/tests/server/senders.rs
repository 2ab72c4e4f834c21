//! Tests that a client which sends is not taken for one that stands still, while memory is short.

use crate::client::Client;
use crate::test_server::TestServer;
use grevy_node::Time;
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
