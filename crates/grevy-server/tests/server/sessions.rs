//! Tests sessions, and znodes that expire, in real time.

use crate::client::{Client, receive, resume_frame};
use crate::test_server::{PATIENCE, SHORT_TICKS, TestServer};
use grevy_node::NodeConfig;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::{Decode as _, ErrorCode, Reader, Xid};
use socket2::SockRef;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

#[test]
fn silent_client_loses_its_session_and_znodes() {
    let server = TestServer::new("expiry", SHORT_TICKS);
    let timeout = Duration::from_secs(2);
    let mut watcher = Client::connect(server.address);
    watcher.watch_on("/e");
    let mut silent = Client::connect_for(server.address, timeout);
    let start = Instant::now();
    silent.create("/e", b"", 1);
    assert_eq!([watcher.event(), watcher.event()], ["/e", "/e"]);
    // The session never ends sooner than promised. How much later it ends depends on the machine.
    assert!(start.elapsed() >= timeout);
    silent.wait_for_end();
    assert_eq!(watcher.get("/e"), ErrorCode::NoNode);
}

/// Containers are deleted between two ticks, too.
#[test]
fn containers_are_deleted_at_the_configured_interval() {
    let arguments = [
        "-Dznode.container.checkIntervalMs=1",
        "-Dznode.container.maxNeverUsedIntervalMs=1",
    ];
    let server = TestServer::with_arguments("containers", "tickTime=300000\n", &arguments);
    let mut client = Client::connect(server.address);
    client.create_container("/c");
    let is_gone = || server.parts.tree.read().get("/c").is_none();
    server.wait_until(is_gone, "the container goes");
}

/// The tree is locked for longer than the session lasts, so that no request can be handled.
#[test]
fn pings_keep_a_session_even_if_they_are_not_handled() {
    let server = TestServer::new("starved", SHORT_TICKS);
    let mut client = Client::connect_for(server.address, Duration::from_millis(1500));
    client.create("/e", b"", 1);
    let parts = server.parts.clone();
    std::thread::scope(|scope| {
        let (held, is_held) = std::sync::mpsc::channel();
        let holder = scope.spawn(move || {
            let tree = parts.tree.write();
            held.send(()).expect("the test waits");
            std::thread::sleep(Duration::from_millis(4500));
            drop(tree);
        });
        is_held.recv().expect("the tree is held");
        while !holder.is_finished() {
            client.send_ping();
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    assert_eq!(client.get("/e"), ErrorCode::Ok);
}

/// The disk hangs for longer than the session lasts, and the client's pings do not fit into the socket.
#[test]
fn a_writer_whose_socket_the_server_does_not_read_keeps_its_session() {
    let (server, gate) = TestServer::gated("clogged", "tickTime=50\nmaxSessionTimeout=60000\n");
    gate.omit_syncs();
    let _silent = Client::connect_for(server.address, Duration::from_secs(6));
    // The large writes wait in line, the short ones for earlier answers.
    let writers = [(100, 50_000), (1_000_000, 50)].map(|(len, count)| {
        let sets = Client::set_frame("/", &vec![7; len]).repeat(count);
        (sets, count)
    });
    let writers = writers.map(|(sets, count)| {
        let writer = Client::connect_for(server.address, Duration::from_millis(1500));
        (writer, sets, count)
    });
    gate.shut_for_logs();
    let has_expired = || server.parts.metrics.sessions_expired.get() > 0;
    std::thread::scope(|scope| {
        for (mut writer, sets, count) in writers {
            let mut stream = writer.stream.try_clone().expect("a second handle");
            let reader = scope.spawn(move || {
                let frames = std::iter::repeat_with(|| receive(&mut stream));
                let answers = frames.filter(|it| !it.starts_with(&Xid::PING.0.to_be_bytes()));
                answers.take(count).for_each(drop);
            });
            scope.spawn(move || {
                writer
                    .stream
                    .write_all(&sets)
                    .expect("the server takes all");
                // The last writes may take longer than the timeout, while the socket has room again.
                while !reader.is_finished() {
                    writer.send_ping();
                    std::thread::sleep(Duration::from_millis(50));
                }
                reader.join().expect("all answers come");
                assert_eq!(writer.set("/", b""), ErrorCode::Ok);
            });
        }
        server.wait_until(has_expired, "the silent client's session ends");
        gate.set(false);
    });
}

/// The pings of both clients would wait behind requests that fill the socket.
#[test]
fn a_slow_reader_with_many_requests_keeps_its_session_and_a_stuck_one_does_not() {
    let server = TestServer::new("slow-reader", SHORT_TICKS);
    let mut other = Client::connect_for(server.address, Duration::from_secs(60));
    other.create("/large", &vec![7; 1_000_000], 0);
    let gets = [("/large", 20), ("/", 50_000)];
    let gets = gets.map(|(path, count)| Client::get_frame(path).repeat(count));
    let [mut slow, _stuck] = [("/slow", 2), ("/stuck", 4)].map(|(path, seconds)| {
        let mut client = Client::connect_for(server.address, Duration::from_secs(seconds));
        client.create(path, b"", 1);
        // The system asks for more whenever a part of this buffer is free.
        let limited = SockRef::from(&client.stream).set_recv_buffer_size(64 << 10);
        limited.expect("a socket");
        let mut stream = client.stream.try_clone().expect("a second handle");
        let gets = gets.concat();
        std::thread::spawn(move || stream.write_all(&gets));
        client
    });
    let end = Instant::now() + PATIENCE;
    while other.get("/stuck") == ErrorCode::Ok {
        assert!(Instant::now() < end, "the stuck client's session goes on");
        let read = slow.stream.read_exact(&mut [0; 8 << 10]);
        read.expect("more answers come");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(other.get("/slow"), ErrorCode::Ok);
}

/// Each byte would tell the client that its server is well, and that it still holds its locks.
#[test]
fn answers_stop_soon_when_their_session_is_no_longer_served_here() {
    let server = TestServer::new("no-longer-served", "");
    assert_answer_is_cut(&server, 30 << 20, 32 << 10);
}

#[test]
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
fn answers_that_fit_into_the_socket_stop_soon_too() {
    let server = TestServer::new("no-longer-served-short", "");
    assert_answer_is_cut(&server, 400 << 10, 1 << 10);
}

/// Sends a client away that has `len` bytes to read, and takes them by the `piece`.
fn assert_answer_is_cut(server: &TestServer, len: usize, piece: usize) {
    let mut slow = Client::connect_for(server.address, Duration::from_secs(40));
    let served = server.parts.serving.clients.all().remove(0);
    let limited = SockRef::from(&slow.stream).set_recv_buffer_size(64 << 10);
    limited.expect("a socket");
    served.wire().conn.output().extend(vec![0; len]);
    let reason = grevy_node::CloseReason::NotServing;
    served.wire().conn.close(reason);
    served.send_now();
    if len < 1 << 20 {
        server.wait_until(|| !served.wire().has_output(), "the socket has it all");
    }
    drop(served);
    let end = (0..300).find_map(|_| {
        std::thread::sleep(Duration::from_millis(30));
        slow.stream.read_exact(&mut vec![0; piece]).err()
    });
    let end = end.expect("the answer does not go on");
    assert_eq!(end.kind(), std::io::ErrorKind::ConnectionReset);
}

#[test]
#[cfg(target_os = "linux")]
fn cutting_off_a_frozen_client_is_no_sign_of_its_life() {
    let server = TestServer::new("cut-off", "");
    let (serving, clock) = (&server.parts.serving, server.parts.clock);
    let mut client = Client::connect(server.address);
    let served = serving.clients.all().remove(0);
    client.set("/", &[7; 20_000]);
    let gets = Client::get_frame("/").repeat(1_000_000);
    let mut stream = client.stream.try_clone().expect("a second handle");
    std::thread::spawn(move || stream.write_all(&gets));
    let is_silent = || clock.time() - served.heard() > Duration::from_secs(2);
    server.wait_until(is_silent, "the client counts as silent");
    let more = vec![0; 130 << 20];
    served.wire().conn.output().extend(more);
    served.send_now();
    server.wait_until(|| served.wire().is_over, "the client is cut off");
    let reason = served.wire().conn.closing().cloned();
    assert!(matches!(
        reason,
        Some(grevy_node::CloseReason::OutputLimit(_))
    ));
    assert!(is_silent());
}

#[test]
#[cfg(target_os = "linux")]
fn a_ping_that_waits_in_the_socket_counts_although_events_get_its_client_cut_off() {
    let server = TestServer::new("cut-pings", "forceSync=no\n");
    let (serving, clock) = (&server.parts.serving, server.parts.clock);
    let mut slow = Client::connect(server.address);
    let served = serving.clients.all().remove(0);
    let path = format!("/{}", "long".repeat(100_000));
    slow.create(&path, b"", 0);
    slow.watch_on(&path);
    let mut writer = Client::connect(server.address);
    let mut cause_events = |count| {
        (0..count).for_each(|_| assert_eq!(writer.set(&path, b""), ErrorCode::Ok));
    };
    cause_events(50);
    // The server stops reading at the first request behind the full socket.
    let before = served.heard();
    let has_passed = |since, millis| clock.time() - since > Duration::from_millis(millis);
    server.wait_until(|| has_passed(before, 1500), "the client counts as paused");
    slow.send_ping();
    let asked = clock.time();
    server.wait_until(|| has_passed(asked, 1000), "the next ping is due");
    slow.send_ping();
    cause_events(60);
    let is_closed = || served.wire().conn.closing().is_some();
    server.wait_until(is_closed, "the client is cut off");
    let cut = clock.time();
    server.wait_until(|| has_passed(cut, 300), "the socket is drained");
    assert!(served.heard() - asked > Duration::from_millis(500));
}

#[test]
fn a_stopping_server_ends_no_session_while_it_waits_for_another_client() {
    let server = TestServer::new("parting-expiry", SHORT_TICKS);
    let mut slow = Client::connect(server.address);
    slow.stream.write_all(&[0]).expect("a part of a request");
    let mut owner = Client::connect_for(server.address, Duration::from_millis(1500));
    owner.create("/lock", b"", 1);
    let tree = server.parts.tree.clone();
    drop(server);
    assert!(tree.read().get("/lock").is_some());
}

#[test]
fn sessions_of_before_a_restart_have_their_whole_timeout_once_clients_are_heard() {
    let server = TestServer::new("whole-timeout", "tickTime=200\nforceSync=no\n");
    let timeout = Duration::from_secs(3);
    Client::connect_for(server.address, timeout).create("/lock", b"", 1);
    drop(server);
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("server-whole-timeout/zoo.cfg");
    let recovered = TestServer::recover(&file, &[]);
    std::thread::sleep(timeout / 3);
    let start = Instant::now();
    let server = TestServer::run(recovered);
    let mut watcher = Client::connect(server.address);
    watcher.watch_on("/lock");
    assert_eq!(watcher.event(), "/lock");
    assert!(start.elapsed() >= timeout, "{:?}", start.elapsed());
}

#[test]
fn sessions_outlast_a_slow_start_behind_the_recovery() {
    let server = TestServer::new("slow-start", "tickTime=1000\nforceSync=no\n");
    let timeout = Duration::from_secs(2);
    Client::connect_for(server.address, timeout).create("/lock", b"", 1);
    drop(server);
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("server-slow-start/zoo.cfg");
    let recovered = TestServer::recover(&file, &[]);
    std::thread::sleep(timeout * 3 / 2);
    let server = TestServer::run(recovered);
    let mut client = Client::connect(server.address);
    client.sync();
    assert_eq!(client.get("/lock"), ErrorCode::Ok);
}

/// A process may start and stop many servers, as tests of applications do.
#[test]
fn a_stopped_server_frees_its_data() {
    let server = TestServer::new("freed", "");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    let tree = Arc::downgrade(&server.parts.tree);
    drop(server);
    client.wait_for_end();
    assert!(tree.upgrade().is_none(), "something still has the tree");
}

/// A very long request waits outside the connection, and no output tells its task to go on.
#[test]
fn short_and_long_reads_of_a_resumed_session_wait_for_its_earlier_write() {
    let (server, gate) = TestServer::gated("resumed-behind-write", "");
    let newest = || {
        let all = server.parts.serving.clients.all().into_iter();
        all.max_by_key(|it| it.id()).expect("a connection")
    };
    let has_request = || {
        let connection = newest();
        let conn = &connection.wire().conn;
        conn.outstanding() > 0 || !conn.is_receptive(&NodeConfig::default())
    };
    let await_request = || {
        let end = Instant::now() + PATIENCE;
        while !has_request() && Instant::now() < end {
            std::thread::yield_now();
        }
    };
    for path in ["/".to_owned(), format!("/{}", "p".repeat(900_000))] {
        let mut old = Client::connect(server.address);
        gate.set(true);
        let set = Client::set_frame("/", b"");
        old.stream.write_all(&set).expect("it is sent");
        while server.parts.driver.look_at_node(|it| it.outstanding()) == 0 {
            std::thread::yield_now();
        }
        let before = server.parts.tree.read().last_zxid();
        let mut stream = TcpStream::connect(server.address).expect("the port is open");
        let handshake = resume_frame(old.session, PATIENCE);
        stream.write_all(&handshake).expect("it is sent");
        let mut new = Client::connected(stream);
        let get = Client::get_frame(&path);
        new.stream.write_all(&get).expect("it is sent");
        await_request();
        gate.set(false);
        let header = ReplyHeader::decode(&mut Reader::new(&new.receive()));
        assert!(header.expect("a header").zxid > before);
    }
}
