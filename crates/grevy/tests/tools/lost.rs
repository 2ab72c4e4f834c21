//! Tests `grevy continue` with the servers of an ensemble.

use crate::ensemble::free_ports;
use crate::test_server::{PATIENCE, TestServer, directory, finish, grevy};
use std::fs;
use std::time::{Duration, Instant};

/// Starts an ensemble of so many servers.
fn ensemble(name: &str, size: usize) -> Vec<TestServer> {
    let mut lines = "initLimit=50\nsyncLimit=30\n".to_owned();
    for id in 1..=size {
        let [quorum, election] = free_ports();
        lines += &format!("server.{id}=127.0.0.1:{quorum}:{election}\n");
    }
    let start = |id| {
        let directory = directory(&format!("{name}-{id}"));
        fs::create_dir_all(directory.join("data")).expect("a directory for the test");
        fs::write(directory.join("data/myid"), format!("{id}\n")).expect("a file for the test");
        TestServer::start(directory, &lines)
    };
    (1..=size).map(start).collect()
}

/// Waits until the server says that it does not serve for this reason.
pub fn wait_until_says(server: &TestServer, why: &str) {
    let end = Instant::now() + PATIENCE;
    loop {
        let (_, out, _) = server.run(&["status", "--listed", "--timeout", "2000"]);
        if out.contains(why) {
            return;
        }
        assert!(Instant::now() < end, "it does not say {why:?}: {out}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Runs a command as soon as the server serves.
fn when_serving(server: &TestServer, arguments: &[&str]) -> String {
    let end = Instant::now() + PATIENCE;
    while server.run(&["status", "--listed"]).0 != 0 {
        assert!(Instant::now() < end, "it does not serve");
        std::thread::sleep(Duration::from_millis(100));
    }
    server.ok(arguments)
}

fn empty(server: &TestServer) {
    fs::remove_dir_all(server.data().join("version-2")).expect("its data");
}

/// One server is emptied while others are down. These are lost for good, and come back all the same.
#[test]
fn an_ensemble_goes_on_without_servers_that_are_lost_for_good() {
    for (size, lost) in [(3, "3"), (5, "4,5")] {
        let mut servers = ensemble(&format!("lost-{size}"), size);
        when_serving(&servers[0], &["create", "/kept", "by all"]);
        for server in &servers {
            when_serving(server, &["sync"]);
        }
        let first_lost = size - lost.split(',').count();
        servers[first_lost..].iter_mut().for_each(TestServer::kill);
        servers[1].kill();
        empty(&servers[1]);
        servers[1].restart();
        let command = format!("grevy continue --without {lost}");
        wait_until_says(&servers[1], &command);
        wait_until_says(&servers[0], &command);

        let data = servers[1].data();
        let data = data.to_str().expect("it is text");
        let go_on = |without: &str, more: &[&str]| {
            let arguments = [&["continue", "--without", without, data], more].concat();
            finish(grevy(&arguments))
        };
        let (code, out, err) = go_on(lost, &[]);
        assert_eq!(code, 0, "{err}");
        for says in [
            "server 1: data up to zxid 0x1",
            "server 2 (asked): no data",
            "lost for good",
            "Nothing has changed",
        ] {
            assert!(out.contains(says), "{says:?} is not in {out}");
        }
        let (code, _, err) = go_on("1", &["--yes"]);
        assert_eq!(code, 1, "{err}");
        assert!(err.contains("server 1 is connected"), "{err}");
        let (code, _, err) = go_on(lost, &["--yes"]);
        assert_eq!(code, 0, "{err}");
        let kept = when_serving(&servers[1], &["get", "/kept"]);
        assert_eq!(kept.trim_end(), "by all");
        when_serving(&servers[0], &["create", "/later", "without it"]);

        let back = &mut servers[size - 1];
        back.restart();
        wait_until_says(back, "its ensemble has other data");
        back.await_log("move the folder version-2 out");
        back.kill();
        empty(back);
        back.restart();
        let later = when_serving(back, &["get", "/later"]);
        assert_eq!(later.trim_end(), "without it");
    }
}

#[test]
fn a_folder_without_a_server_is_refused() {
    let directory = directory("lost-nobody");
    let directory = directory.to_str().expect("it is text");
    let (code, _, err) = finish(grevy(&["continue", "--without", "3", directory]));
    assert_eq!(code, 1);
    assert!(err.contains("is not the dataDir of a server"), "{err}");
}
