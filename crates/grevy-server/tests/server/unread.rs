//! Tests sessions while handshakes wait unread.

use crate::client::{Client, connect_frame, resume_frame};
use crate::test_server::{PATIENCE, SHORT_TICKS, TestServer};
use grevy_proto::{ErrorCode, SessionId};
use std::io::Write as _;
use std::net::TcpStream;
use std::num::NonZero;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(4);

fn start(name: &str) -> TestServer {
    TestServer::new(name, &format!("{SHORT_TICKS}maxClientCnxns=0\n"))
}

/// Returns a client for each worker, whose session outlasts the test.
fn one_for_each_worker(server: &TestServer) -> Vec<Client> {
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    // Each of the four listening sockets serves the workers in turn.
    let connect = |_| Client::connect_for(server.address, 15 * TIMEOUT);
    (0..4 * processors).map(connect).collect()
}

/// Runs `meanwhile`, while each worker waits for the connection of one of these `clients`.
fn with_stuck_workers(server: &TestServer, clients: &mut [Client], meanwhile: impl FnOnce()) {
    let mut stuck = server.parts.serving.clients.all();
    stuck.retain(|it| clients.iter().any(|own| own.local_address() == it.peer()));
    let _locked: Vec<_> = stuck.iter().map(|it| it.wire()).collect();
    clients.iter_mut().for_each(Client::send_ping);
    meanwhile();
}

/// Returns a session that has the znode `/e`, and whose client has lost its connection.
fn left_session(server: &TestServer) -> SessionId {
    let mut client = Client::connect_for(server.address, TIMEOUT);
    client.create("/e", b"", 1);
    client.session
}

fn resume_behind_stuck_workers(name: &str, is_taken_over: bool) {
    let server = start(name);
    let mut others = one_for_each_worker(&server);
    let connect = || TcpStream::connect(server.address).expect("the port is open");
    let mut stream = is_taken_over.then(connect);
    let count = others.len() + stream.iter().len();
    server.wait_until(
        || server.parts.serving.clients.len() == count,
        "a worker has the connection",
    );
    let session = left_session(&server);
    with_stuck_workers(&server, &mut others, || {
        // All workers have met their pings by then, and the handshake still comes long before the deadline.
        std::thread::sleep(TIMEOUT / 3);
        let stream = stream.get_or_insert_with(connect);
        stream
            .write_all(&resume_frame(session, TIMEOUT))
            .expect("the socket takes it");
        std::thread::sleep(TIMEOUT);
    });
    let mut client = Client::connected(stream.expect("a connection"));
    assert_eq!(client.session, session);
    assert_eq!(client.get("/e"), ErrorCode::Ok);
}

#[test]
fn a_session_lasts_while_no_worker_takes_its_new_connection() {
    resume_behind_stuck_workers("unread-admitted", false);
}

#[test]
fn a_session_lasts_while_its_handshake_waits_in_the_socket() {
    resume_behind_stuck_workers("unread-in-socket", true);
}

#[test]
fn connections_to_which_the_server_owes_nothing_keep_no_session() {
    let server = start("unread-silent");
    let connect = || TcpStream::connect(server.address).expect("the port is open");
    let _idle = Client::connect_for(server.address, 15 * TIMEOUT);
    let [_silent, mut slow] = [connect(), connect()];
    slow.write_all(&connect_frame(TIMEOUT)[..9])
        .expect("the socket takes it");
    left_session(&server);
    let (since, mut last_look, mut stood_still) = (Instant::now(), Instant::now(), false);
    while server.parts.tree.read().get("/e").is_some() {
        // A standstill of the machine rightly gives the session more time.
        assert!(
            since.elapsed()
                < if stood_still {
                    PATIENCE
                } else {
                    TIMEOUT * 7 / 4
                }
        );
        std::thread::sleep(Duration::from_millis(10));
        stood_still |= last_look.elapsed() > TIMEOUT / 8;
        last_look = Instant::now();
    }
}
