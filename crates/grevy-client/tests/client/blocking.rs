//! Clients without an async runtime.

use grevy_client::blocking::{Client, pipelined};
use grevy_client::{CreateOptions, Error, SessionState};
use grevy_testing::TestServer;
use std::cell::{Cell, OnceCell};
use std::net::TcpListener;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

fn connect(server: &TestServer) -> Client {
    Client::connect(&server.address.to_string()).expect("a session")
}

#[test]
fn requests_of_many_threads_are_answered_in_order() {
    let server = TestServer::new("blocking-order");
    let client = connect(&server);
    client
        .wait(client.create("/n", b"", &CreateOptions::persistent()))
        .expect("it is created");
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let writes: Vec<_> = (0..50).map(|_| client.set_data("/n", b"", None)).collect();
                let versions: Vec<_> = writes
                    .into_iter()
                    .map(|write| client.wait(write).expect("it is written").version)
                    .collect();
                assert!(versions.is_sorted());
            });
        }
    });
    let (_, stat) = client.wait(client.get_data("/n")).expect("it is read");
    assert_eq!(stat.version, 200);
}

#[test]
fn a_client_in_a_thread_local_ends_its_session_with_the_thread() {
    thread_local!(static CLIENT: OnceCell<Client> = const { OnceCell::new() });
    let server = TestServer::new("blocking-thread-local");
    // Thread-local values end in the reverse order of their first use.
    for has_looked_for_a_runtime in [false, true] {
        let address = server.address.to_string();
        let work = move || {
            assert!(!has_looked_for_a_runtime || Handle::try_current().is_err());
            CLIENT.with(|cell| {
                let client = cell.get_or_init(|| Client::connect(&address).expect("a session"));
                let created = client.create("/e", b"", &CreateOptions::ephemeral());
                client.wait(created).expect("it is created");
            });
        };
        std::thread::spawn(work).join().expect("no panic");
        let other = connect(&server);
        assert_eq!(other.wait(other.exists("/e")), Ok(None));
    }
}

#[test]
fn dropping_the_last_clone_ends_the_session() {
    let server = TestServer::new("blocking-drop");
    let (client, other) = (connect(&server), connect(&server));
    client
        .wait(client.create("/e", b"", &CreateOptions::ephemeral()))
        .expect("it is created");
    let clone = client.clone();
    drop(client);
    assert_eq!(clone.state(), SessionState::Connected);
    drop(clone);
    assert_eq!(other.wait(other.exists("/e")).expect("an answer"), None);
}

#[test]
fn a_silent_server_costs_no_more_than_the_deadline() {
    // The system accepts the connection, but nobody answers.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("its address").to_string();
    let start = Instant::now();
    let connector = grevy_client::Connector::new(&address).expect("an address");
    let limit = Duration::from_millis(100);
    let error = Client::with(connector.connect_timeout(limit)).expect_err("no session");
    assert!(matches!(error, Error::ConnectionLoss { .. }), "{error}");
    assert!(start.elapsed() < Duration::from_secs(5));
}

#[test]
fn pipelined_requests_are_bounded_and_answered_in_order() {
    let server = TestServer::new("blocking-pipelined");
    let client = connect(&server);
    let made = Cell::new(0);
    let requests = (0..200).map(|n| {
        made.set(made.get() + 1);
        let options = CreateOptions::persistent();
        (n, client.create(&format!("/{n}"), b"", &options))
    });
    for (at, (n, created)) in pipelined(requests, 20).enumerate() {
        assert_eq!(
            (n, created.expect("it is created").path),
            (at, format!("/{at}"))
        );
        assert!(made.get() <= at + 20);
    }
    assert_eq!(made.get(), 200);
}
