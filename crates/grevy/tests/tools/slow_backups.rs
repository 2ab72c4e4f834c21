//! Tests backups from servers that are slow, or that fall silent.

use crate::backups::{start, znodes_at};
use crate::test_server::{PATIENCE, directory, exit_code, finish, grevy, terminate};
use jiff::Timestamp;
use serde_json::Value;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

/// A request to an admin server. The test decides when the answer arrives.
struct Request {
    head: String,
    client: TcpStream,
    server: String,
}

impl Request {
    fn is(&self, command: &str) -> bool {
        self.head.contains(&format!(" /commands/{command}"))
    }

    /// Returns the real server's answer.
    fn ask(&self) -> Vec<u8> {
        let mut answer = Vec::new();
        let mut server = TcpStream::connect(&self.server).expect("the server listens");
        server.write_all(self.head.as_bytes()).expect("it reads");
        server.read_to_end(&mut answer).expect("it answers");
        answer
    }

    fn send(&mut self, bytes: &[u8]) {
        // The command may have ended.
        let _ = self.client.write_all(bytes);
    }

    fn pass(mut self) {
        self.send(&self.ask());
    }
}

/// A port in front of a real admin server.
struct Relay {
    address: String,
    server: String,
    requests: Receiver<Request>,
}

impl Relay {
    /// Listens for the server with this option `--admin-port`.
    fn new(port: &str) -> Self {
        let server = port.replace("--admin-port=", "127.0.0.1:");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address").to_string();
        let (sender, requests) = channel();
        let behind = server.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (mut head, mut reader) = (String::new(), BufReader::new(&client));
                while reader.read_line(&mut head).is_ok_and(|len| len > 2) {}
                if head.ends_with("\r\n\r\n") {
                    let server = behind.clone();
                    let _ = sender.send(Request {
                        head,
                        client,
                        server,
                    });
                }
            }
        });
        Self {
            address,
            server,
            requests,
        }
    }

    /// Passes requests on, and returns the first one with this command instead.
    fn catch(&self, command: &str) -> Request {
        let end = Instant::now() + PATIENCE;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            match self.requests.recv_timeout(left) {
                Ok(request) if request.is(command) => return request,
                Ok(request) => request.pass(),
                Err(_) => panic!("no request for {command}"),
            }
        }
    }

    /// Passes all further requests on.
    fn open(self) {
        thread::spawn(move || self.requests.iter().for_each(Request::pass));
    }
}

/// A running command, which is killed if the test fails.
struct Running(Child);

impl Running {
    fn new(words: &[&str]) -> Self {
        let mut command = grevy(words);
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Self(child.spawn().expect("the command can be run"))
    }

    fn await_backup(&mut self) {
        let mut told = BufReader::new(self.0.stdout.as_mut().expect("it is piped"));
        told.read_line(&mut String::new()).expect("a backup");
    }

    /// Returns the exit code and stderr.
    fn end(mut self) -> (Option<i32>, String) {
        let code = exit_code(&mut self.0);
        let told = io::read_to_string(self.0.stderr.take().expect("it is piped"));
        (code, told.expect("it is text"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Fails if the command has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Freezes the first of two servers in the middle of its answer to `command`.
fn assert_next_server_takes_over(command: &str) {
    let (server, port) = start(&format!("backup-frozen-{command}"));
    let folder = directory(&format!("backups-frozen-{command}"));
    let folder = folder.display().to_string();
    server.ok(&["backup", &folder, &port]);
    server.ok(&["create", "/new-1"]);
    let relay = Relay::new(&port);
    let admin = format!("--admin={},{}", relay.address, relay.server);
    let backup = Running::new(&["backup", &folder, &admin, "--timeout=3000"]);
    let mut request = relay.catch(command);
    let answer = request.ask();
    request.send(&answer[..answer.len() - 1]);
    let (code, told) = backup.end();
    assert_eq!(code, Some(0), "{told}");
    let expected = format!("{} has stopped answering", relay.address);
    assert_eq!(told.matches(&expected).count(), 1, "{told}");
    assert_eq!(znodes_at(&folder, "0x4"), Ok([0, 1]));
    assert!(relay.requests.try_iter().all(|it| it.is("ensemble")));
}

#[test]
fn a_server_that_freezes_during_its_snapshot_is_left_for_the_next() {
    assert_next_server_takes_over("snapshot");
}

#[test]
fn a_server_that_freezes_during_its_log_is_left_for_the_next() {
    assert_next_server_takes_over("transactions");
}

/// Starts a dry run of a restore, with a file that no server is going to read.
fn begin_restore(name: &str, admin: &str) -> Running {
    let file = directory(name).join("snapshot.1");
    fs::write(&file, "no server reads this").expect("a file for the test");
    let (file, admin) = (file.display().to_string(), format!("--admin={admin}"));
    Running::new(&["restore", &file, "--dry-run", "--timeout=3000", &admin])
}

#[test]
fn a_restore_finds_the_leader_that_replaces_a_frozen_one() {
    let (_server, port) = start("restore-next-leader");
    let (next, frozen) = (Relay::new(&port), Relay::new(&port));
    let admin = format!("{},{}", next.address, frozen.address);
    let _restore = begin_restore("restore-next-leader-file", &admin);
    let facts = r#"{"member":true,"state":"following"}"#;
    let answer = format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{facts}",
        facts.len()
    );
    next.catch("ensemble").send(answer.as_bytes());
    assert!(next.catch("restore").head.contains("dryRun=true"));
}

#[test]
fn a_slow_server_that_answers_short_requests_keeps_its_time() {
    let (_server, port) = start("backup-slow");
    let folder = directory("backups-slow").display().to_string();
    let relay = Relay::new(&port);
    let admin = format!("--admin={}", relay.address);
    let backup = Running::new(&["backup", &folder, &admin, "--timeout=3000"]);
    let snapshot = relay.catch("snapshot");
    (0..2).for_each(|_| relay.catch("ensemble").pass());
    snapshot.pass();
    relay.open();
    assert_eq!(backup.end(), (Some(0), String::new()));
}

#[test]
fn a_regular_copy_tells_the_server_when_the_next_one_follows() {
    let (server, port) = start("backup-again");
    let folder = directory("backups-again").display().to_string();
    server.ok(&["backup", &folder, &port]);
    let relay = Relay::new(&port);
    let admin = format!("--admin={}", relay.address);
    let _backup = Running::new(&["backup", &folder, &admin, "--every=1d"]);
    let head = relay.catch("transactions").head;
    assert!(head.contains("?after=0x2&again=60 "), "{head}");
}

/// Starts regular backups. Returns the command, and its request for a snapshot.
fn begin_regular(folder: &str, relay: &Relay) -> (Running, Request) {
    let admin = format!("--admin={}", relay.address);
    let backup = Running::new(&["backup", folder, &admin, "--every=1d", "--log-every=1s"]);
    (backup, relay.catch("snapshot"))
}

/// Waits until the copied log leads to the state with one new znode.
fn await_copy(folder: &str) {
    let end = Instant::now() + PATIENCE;
    while znodes_at(folder, "0x7") != Ok([1, 1]) {
        assert!(Instant::now() < end, "the log was not copied");
        thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn the_log_is_copied_during_a_slow_backup() {
    let (server, port) = start("backup-meanwhile");
    let backups = directory("backups-meanwhile");
    let folder = backups.display().to_string();
    server.ok(&["create", "/old-1"]);
    server.ok(&["backup", &folder, &port]);
    let relay = Relay::new(&port);
    let (backup, _snapshot) = begin_regular(&folder, &relay);
    relay.open();
    server.ok(&["create", "/new-1"]);
    await_copy(&folder);
    // A signal removes the unfinished backup, although the copies had files of their own.
    terminate(&backup.0);
    assert_eq!(backup.end(), (Some(130), String::new()));
    let mut files = fs::read_dir(backups).expect("the folder").flatten();
    assert!(!files.any(|it| it.file_name().to_string_lossy().contains("unfinished")));
}

#[test]
fn servers_keep_their_log_ever_longer_during_a_slow_first_backup() {
    let (_server, port) = start("backup-first-slow");
    let folder = directory("backups-first-slow").display().to_string();
    let relay = Relay::new(&port);
    let _backup = begin_regular(&folder, &relay);
    let seconds = [(); 2].map(|()| {
        let request = relay.catch("transactions");
        let rest = request.head.split("again=").nth(1).expect("a time");
        let seconds = rest.split(' ').next().and_then(|it| it.parse::<u64>().ok());
        request.pass();
        seconds.expect("a number")
    });
    assert!(seconds[0] < seconds[1], "{seconds:?}");
}

#[test]
fn a_slow_backup_is_listed_before_its_end_and_hides_no_later_write() {
    let (server, port) = start("backup-late");
    let folder = directory("backups-late").display().to_string();
    server.ok(&["create", "/old-1"]);
    server.ok(&["backup", &folder, &port]);
    let relay = Relay::new(&port);
    let (mut backup, mut snapshot) = begin_regular(&folder, &relay);
    relay.open();
    let answer = snapshot.ask();
    server.ok(&["create", "/new-1"]);
    await_copy(&folder);
    snapshot.send(&answer);
    backup.await_backup();
    let (_, told, _) = finish(grevy(&["restore", &folder, "--list", "--output=json"]));
    let lines = told
        .lines()
        .map(|it| serde_json::from_str::<Value>(it).expect("JSON"));
    let newest = lines
        .rev()
        .find(|it| it["file"].is_string())
        .expect("a backup");
    let time = |name: &str| newest[name].as_str().expect("a time").to_owned();
    let parsed = |name| time(name).parse::<Timestamp>().expect("a time");
    assert!(parsed("time") < parsed("written"), "{told}");
    // The state at the time of the file has the write that the backup lacks.
    let end = Instant::now() + PATIENCE;
    let state = loop {
        match znodes_at(&folder, &time("written")) {
            Err(told) => assert!(Instant::now() < end, "{told}"),
            Ok(state) => break state,
        }
        thread::sleep(Duration::from_millis(100));
    };
    assert_eq!(state, [1, 1]);
}

#[test]
fn a_backup_does_not_wait_for_a_frozen_follower() {
    let (_server, port) = start("backup-frozen-follower");
    let folder = directory("backups-frozen-follower").display().to_string();
    let [frozen, leader, follower] = [(); 3].map(|()| Relay::new(&port));
    let admin = [&frozen, &leader, &follower].map(|relay| &*relay.address);
    let admin = format!("--admin={}", admin.join(","));
    let backup = Running::new(&["backup", &folder, &admin, "--timeout=600000"]);
    for (relay, id, state) in [(&leader, 2, "leading"), (&follower, 3, "following")] {
        let facts = serde_json::json!({
            "member": true, "myid": id, "state": state, "voting": true, "leader_id": 2, "epoch": 1,
            "quorum_size": 3, "committed_zxid": "0x1",
        });
        let answer = format!("HTTP/1.1 200 OK\r\n\r\n{facts}");
        relay.catch("ensemble").send(answer.as_bytes());
    }
    follower.catch("snapshot").pass();
    follower.open();
    assert_eq!(backup.end(), (Some(0), String::new()));
}
