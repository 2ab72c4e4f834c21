//! Tests that old snapshots and logs do not pile up, however fast they are written.

use crate::client::Client;
use crate::test_server::{PATIENCE, TestServer};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

#[test]
fn purging_keeps_pace_with_snapshots() {
    let server = TestServer::new("purging", "snapCount=20\n");
    let mut client = Client::connect(server.address);
    for number in 0..300 {
        client.create(&format!("/n{number}"), b"", 0);
    }
    // No snapshot begins while another one is written, however long that takes.
    let end = Instant::now() + PATIENCE;
    while server.parts.storage.snapshots.outcome().tries < 5 {
        assert!(Instant::now() < end, "too few snapshots are written");
        client.set("/n0", b"");
    }
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("server-purging/data/version-2");
    let count = |prefix: &str| {
        let entries = fs::read_dir(&directory).expect("the data");
        let names = entries.map(|entry| entry.expect("an entry").file_name());
        names
            .filter(|name| name.to_string_lossy().starts_with(prefix))
            .count()
    };
    let end = Instant::now() + PATIENCE;
    while count("snapshot.") > 3 || count("log.") > 4 {
        assert!(Instant::now() < end, "{} snapshots", count("snapshot."));
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(count("snapshot."), 3);
}

#[test]
fn a_server_that_restarts_often_takes_snapshots_all_the_same() {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("server-restarts-often/zoo.cfg");
    let mut server = TestServer::new("restarts-often", "snapCount=100\n");
    for round in 0..4 {
        let mut client = Client::connect(server.address);
        client.create_all("", (0..30).map(|number| format!("n{round}-{number}")));
        drop((client, server));
        server = TestServer::start(&file);
    }
    Client::connect(server.address).create("/last", b"", 0);
    let newest = || server.parts.storage.snapshots.outcome().newest;
    let has_data = || newest().is_some_and(|newest| newest.zxid.0 > 0);
    server.wait_until(has_data, "a snapshot is written");
}
