//! Tests busy writers whose znodes have slow watchers, or many.

use crate::client::{Client, receive, request_frame};
use crate::ensemble::Ensemble;
use crate::test_server::TestServer;
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::{SetData, WatchOf};
use grevy_proto::{Decode as _, Encode as _, ErrorCode, OpCode, Reader, Xid, Zxid};
use grevy_server::clients::watch_limit::WatchLimit;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::thread;
use std::time::Duration;

/// Causes 100 MB of events as quickly as possible, which is three times as much as may wait for a client.
/// The watcher reads 20 MB a second.
fn check_slow_watcher(mut writer: Client, mut watcher: Client) {
    const WRITES: usize = 1000;
    let path = format!("/{}", "p".repeat(100_000));
    writer.create(&path, b"", 0);
    watcher.sync();
    watcher.watch_on(&path);
    let set = Client::set_frame(&path, b"");
    thread::scope(|scope| {
        scope.spawn(|| {
            (0..WRITES).for_each(|_| writer.stream.write_all(&set).expect("the server takes it"));
            (0..WRITES).for_each(|_| drop(writer.receive()));
        });
        for _ in 0..WRITES {
            assert!(watcher.receive().ends_with(path.as_bytes()));
            thread::sleep(Duration::from_millis(5));
        }
    });
}

#[test]
fn a_slow_watcher_gets_all_events() {
    let server = TestServer::new("slow-watcher", "forceSync=no\n");
    let connect = || Client::connect(server.address);
    check_slow_watcher(connect(), connect());
}

#[test]
fn a_slow_watcher_gets_all_events_of_a_writer_at_another_follower() {
    let ensemble = Ensemble::new("slow-watcher", "forceSync=no\nsyncLimit=60\n");
    let (leader, follower) = ensemble.roles();
    let other = 1 + 2 + 3 - leader - follower;
    check_slow_watcher(ensemble.client(follower), ensemble.client(other));
}

#[test]
fn requests_of_a_reading_watcher_do_not_wait_for_the_end_of_its_events() {
    const WRITES: usize = 300;
    let server = TestServer::new("lagging-asker", "forceSync=no\n");
    let [mut writer, mut watcher] = [(); 2].map(|()| Client::connect(server.address));
    let path = format!("/{}", "p".repeat(100_000));
    writer.create(&path, b"", 0);
    writer.create("/asked", b"", 0);
    writer.watch(OpCode::GetData, "/asked");
    watcher.watch_on(&path);
    let mut other = Client::connect(server.address);
    (0..WRITES).for_each(|_| assert_eq!(other.set(&path, b""), ErrorCode::Ok));
    let requests = [Client::get_frame("/"), Client::set_frame("/asked", b"")];
    let sent = watcher.stream.write_all(&requests.concat());
    sent.expect("the server takes it");
    // The sockets take less than the 20 MB that are left.
    (0..WRITES / 3).for_each(|_| assert_eq!(watcher.event(), path));
    assert_eq!(writer.event(), "/asked");
    let ended = watcher.stream.shutdown(Shutdown::Write);
    ended.expect("the connection is open");
    (WRITES / 3..WRITES).for_each(|_| assert_eq!(watcher.event(), path));
    assert!(requests.iter().all(|_| watcher.receive().len() < 100));
}

/// Lets the watchers get 10 MB of shared events, which is more than their sockets take. A ping of each comes in between.
/// Each watcher must then read all in order.
pub fn check_shared_events<S: Read + Write>(server: &TestServer, watchers: &mut [S]) {
    const WRITES: usize = 2000;
    let path = format!("/{}", "p".repeat(5000));
    let mut writer = Client::connect(server.address);
    writer.create(&path, b"", 0);
    let watch = WatchOf {
        path: path.as_str().into(),
        kind: 0,
    };
    let mut send_all = |frame: Vec<u8>| {
        for watcher in &mut *watchers {
            watcher.write_all(&frame).expect("the server takes it");
        }
    };
    send_all(request_frame(Xid(1), OpCode::AddWatch, |out| {
        watch.encode(out)
    }));
    let connections = server.parts.serving.clients.all();
    let replies = || connections.iter().map(|it| it.wire().conn.stats().last_op);
    let watching = || replies().filter(|op| *op == Some(OpCode::AddWatch)).count();
    server.wait_until(|| watching() + 1 == connections.len(), "all watch");
    let sets = Client::set_frame(&path, b"").repeat(10);
    for round in 0..WRITES / 10 {
        writer.stream.write_all(&sets).expect("the server takes it");
        if round % 20 == 0 {
            send_all(request_frame(Xid::PING, OpCode::Ping, |_| {}));
        }
        (0..10).for_each(|_| drop(writer.receive()));
    }
    let shared = connections
        .iter()
        .map(|it| it.wire().conn.buffer().shared_len());
    assert!(shared.sum::<usize>() > 0);
    for watcher in watchers {
        let (mut events, mut replies, mut last) = (0, 0, Zxid::ZERO);
        while (events, replies) != (WRITES, 11) {
            let frame = receive(watcher);
            let header = ReplyHeader::decode(&mut Reader::new(&frame)).expect("a header");
            let is_event = header.xid == Xid::NOTIFICATION;
            assert!(!is_event || frame.ends_with(path.as_bytes()));
            assert!(header.zxid.0 >= last.0 + i64::from(is_event));
            last = header.zxid;
            events += usize::from(is_event);
            replies += usize::from(!is_event);
        }
    }
}

#[test]
fn watchers_that_read_late_get_all_shared_events_in_order() {
    let server = TestServer::new("shared-events", "forceSync=no\n");
    let mut watchers = [(); 16].map(|()| Client::connect(server.address).stream);
    check_shared_events(&server, &mut watchers);
}

/// Sends a write a thousand times while the disk hangs. Fifty clients watch its znode. Returns the number of
/// writes that the server has accepted when the others wait in line.
fn accepted(name: &str, write: &[u8]) -> usize {
    accepted_with(name, write, 50, |watcher| watcher.watch_on("/a"))
}

/// Like [`accepted`], with so many clients that set a watch like this.
fn accepted_with(name: &str, write: &[u8], watchers: usize, watch: fn(&mut Client)) -> usize {
    let (server, gate) = TestServer::gated(name, "maxClientCnxns=0\n");
    let mut writer = Client::connect(server.address);
    writer.create("/a", b"", 0);
    let watchers = (0..watchers).map(|_| Client::connect(server.address));
    let mut watchers: Vec<_> = watchers.collect();
    watchers.iter_mut().for_each(watch);
    gate.set(true);
    let intake = &server.parts.serving.clients.intake;
    // The syncs so far may have been slow.
    intake.synced(Duration::ZERO);
    let writes = write.repeat(1000);
    let mut stream = writer.stream.try_clone().expect("a socket");
    let sender = thread::spawn(move || stream.write_all(&writes));
    server.wait_until(|| intake.waiting() == 1, "the writer waits");
    let connections = server.parts.serving.clients.all();
    let accepted = connections.iter().map(|it| it.wire().conn.outstanding());
    let accepted = accepted.sum();
    gate.set(false);
    (0..1000).for_each(|_| drop(writer.receive()));
    let sent = sender.join().expect("no panic");
    sent.expect("the server takes it");
    accepted
}

/// Otherwise, each write of other clients would wait for all their events.
#[test]
fn few_writes_with_many_watchers_are_under_way_at_once() {
    let accepted = accepted("watched-sets", &Client::set_frame("/a", b""));
    assert!((500..700).contains(&accepted), "{accepted}");
}

#[test]
fn a_crowd_of_watches_that_fire_once_lets_few_writes_be_under_way() {
    let set = Client::set_frame("/a", b"");
    let accepted = accepted_with("crowd", &set, 80, |it| it.watch(OpCode::GetData, "/a"));
    assert!((300..450).contains(&accepted), "{accepted}");
}

#[test]
fn each_part_of_a_multi_counts_with_its_watchers() {
    let set = MultiOp::SetData(SetData {
        path: "/a".into(),
        data: None,
        version: -1,
    });
    let sets = vec![set; 5];
    let multi = request_frame(Xid(1), OpCode::Multi, |out| encode_multi(&sets, out));
    let accepted = accepted("watched-multis", &multi);
    assert!((100..150).contains(&accepted), "{accepted}");
}

#[test]
fn the_client_with_the_most_watches_is_disconnected_when_all_take_too_much_memory() {
    let server = TestServer::new("watch-limit", "");
    let [mut modest, mut hoarder] = [(); 2].map(|()| Client::connect(server.address));
    modest.watch_on("/");
    for number in 0..100 {
        hoarder.watch_on(&format!("/{number:01000}"));
    }
    let serving = &server.parts.serving;
    WatchLimit::new(1 << 20).enforce(serving);
    hoarder.ping();
    WatchLimit::new(100 << 10).enforce(serving);
    hoarder.wait_for_end();
    Client::connect(server.address).create("/new", b"", 0);
    assert_eq!(modest.event(), "/");
}
