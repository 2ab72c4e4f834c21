//! Tests the limits on frames and connections.

use crate::client::{Client, connect_frame, request_frame, resume_frame, wait_for_end};
use crate::test_server::{NEIGHBOURS, PATIENCE, TestServer};
use grevy_node::effort;
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::SetData;
use grevy_proto::{Decode as _, ErrorCode, OpCode, Reader, Xid};
use grevy_server::config::{self, Arguments, OnDisk};
use grevy_server::storage::recovery;
use grevy_storage::RealDisk;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Bytes of a setData request for "/a" besides its data: header, path, length, version.
const AROUND: usize = 8 + 6 + 4 + 4;

#[test]
fn a_frame_may_be_as_long_as_jute_maxbuffer() {
    let server = TestServer::new("frames", "jute.maxbuffer=100000\n");
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    let frame = Client::set_frame("/a", &vec![1; 100_000 - AROUND]);
    assert_eq!(frame.len(), 4 + 100_000);
    client
        .stream
        .write_all(&frame)
        .expect("the server takes it");
    assert_eq!(client.get("/a"), ErrorCode::Ok);
    // Requests before a frame that is too long still count.
    let small = Client::set_frame("/a", b"before");
    let frame = Client::set_frame("/a", &vec![2; 100_000 - AROUND + 1]);
    let both = [small, frame].concat();
    // The connection may end before all is sent.
    let _ = client.stream.write_all(&both);
    client.wait_for_end();
    let mut client = Client::connect(server.address);
    client.sync();
    let tree = server.parts.tree.read();
    let data = tree.get("/a").and_then(|znode| znode.data());
    assert_eq!(data.map(<[u8]>::len), Some(b"before".len()));
}

#[test]
fn log_holds_entries_as_long_as_jute_maxbuffer_allows() {
    const RAISED: &str = "jute.maxbuffer=4000000\n";
    let long = vec![7; 4_000_000 - AROUND];
    let server = TestServer::new("long-entries", RAISED);
    let mut client = Client::connect(server.address);
    client.create("/a", b"", 0);
    assert_eq!(client.set("/a", &long), ErrorCode::Ok);
    assert_eq!(client.set("/a", &long), ErrorCode::Ok);
    client.create("/last", b"", 0);
    drop(server);

    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("server-long-entries");
    let file = directory.join("zoo.cfg");
    let raised = fs::read_to_string(&file).expect("the configuration");
    fs::write(&file, raised.replace(RAISED, "")).expect("a new configuration");
    let arguments = Arguments::parse([file.display().to_string()]);
    let loaded = config::load(&arguments, &OnDisk).expect("a good configuration");
    let disk = Arc::new(RealDisk);
    let error = recovery::recover(&loaded.config, disk, 1).map(drop);
    let error = error.expect_err("it is too long").to_string();
    assert!(error.contains("set jute.maxbuffer to 40000"), "{error}");

    fs::write(&file, raised).expect("the old configuration");
    let server = TestServer::start(&file);
    assert_eq!(Client::connect(server.address).get("/last"), ErrorCode::Ok);
    let tree = server.parts.tree.read();
    let data = tree.get("/a").and_then(|znode| znode.data());
    assert!(data == Some(&*long));
}

/// Otherwise, what waits for the disks of other servers could cut these off.
#[test]
fn long_writes_wait_while_many_are_under_way() {
    let set = Client::set_frame("/a", &vec![7; 1_000_000]);
    // Three exceed 2 MiB.
    check_intake("intake", true, &set, 3);
}

/// Otherwise, each write of other clients would wait for all of these.
#[test]
fn few_multis_of_a_thousand_parts_are_under_way_at_once() {
    let set = |_| {
        MultiOp::SetData(SetData {
            path: "/a".into(),
            data: Some(&[7; 20]),
            version: -1,
        })
    };
    let sets: Vec<_> = (0..1000).map(set).collect();
    let multi = request_frame(Xid(1), OpCode::Multi, |out| encode_multi(&sets, out));
    // 13 exceed 512 KiB.
    check_intake("intake-parts", true, &multi, 13);
}

/// Another thread decides these, and not all at once.
#[test]
fn long_multis_wait_while_many_are_under_way() {
    let set = MultiOp::SetData(SetData {
        path: "/a".into(),
        data: Some(&vec![7; 1_000_000]),
        version: -1,
    });
    let multi = |out: &mut Vec<u8>| encode_multi(&[set], out);
    let multi = request_frame(Xid(1), OpCode::Multi, multi);
    // 34 exceed 32 MiB.
    check_intake("intake-multi", false, &multi, 34);
}

/// Otherwise, others would wait for all events when the members of a large group write together.
#[test]
fn single_writes_with_many_events_wait_while_many_are_under_way() {
    let path = format!("/{}", "g".repeat(999));
    let waiting = waiting_for("intake-events", &Client::set_frame(&path, b""), |server| {
        let mut clients: Vec<_> = (0..150).map(|_| Client::connect(server.address)).collect();
        clients[0].create(&path, b"", 0);
        for client in &mut clients {
            // The first of these writes find few watches.
            client.set("/", b"");
            client.watch_on(&path);
        }
        clients
    });
    // Each write weighs 322,000 bytes, and 105 exceed 32 MiB.
    assert_eq!(waiting, 150 - 105);
}

#[test]
fn ends_of_sessions_with_many_znodes_wait_while_many_are_under_way() {
    let close = request_frame(Xid(1), OpCode::CloseSession, |_| {});
    let waiting = waiting_for("intake-ends", &close, |server| {
        let owner = |number| {
            let mut client = Client::connect(server.address);
            client.create_all_with("", (0..1000).map(|name| format!("{number}-{name}")), 1);
            client
        };
        (0..16).map(owner).collect()
    });
    assert_eq!(waiting, 2);
}

/// Otherwise, a write would wait for thirty of each client.
#[test]
fn clients_with_some_writes_each_take_turns_when_they_are_very_many() {
    const WRITES: usize = 24;
    let (server, gate) = TestServer::gated("throng", "maxClientCnxns=0\n");
    let mut clients: Vec<_> = (0..220).map(|_| Client::connect(server.address)).collect();
    let mut quiet = Client::connect(server.address);
    quiet.create("/a", b"", 0);
    let serving = &server.parts.serving;
    let set = Client::set_frame("/a", b"");
    // The second round shows that no room is lost, although some clients leave while they wait.
    for _ in 0..2 {
        gate.set(true);
        serving.clients.intake.synced(std::time::Duration::ZERO);
        let connections = serving.clients.all();
        let accepted = || -> usize {
            let each = connections.iter().map(|it| it.wire().conn.outstanding());
            each.sum()
        };
        // The 167th client reaches the limit of 4,000. Further ones have two writes accepted, and one that waits.
        let further = clients.len() - 167;
        let groups = [
            (0..166, 166 * WRITES),
            (166..167, 4003),
            (167..clients.len(), 4003 + 3 * further),
        ];
        let sets = set.repeat(WRITES);
        for (group, outstanding) in groups {
            for client in &mut clients[group] {
                client.stream.write_all(&sets).expect("it is taken");
            }
            let line = format!("Outstanding: {outstanding}\n");
            server.wait_until(|| server.word(b"srvr").contains(&line), &line);
        }
        let before = accepted();
        quiet.stream.write_all(&set).expect("it is taken");
        server.wait_until(|| accepted() == before + 1, "a single write passes");
        clients.truncate(clients.len() - 10);
        gate.set(false);
        quiet.receive();
        for client in &mut clients {
            (0..WRITES).for_each(|_| drop(client.receive()));
        }
        let is_over = || serving.clients.len() == clients.len() + 1;
        server.wait_until(is_over, "those who left are gone");
        quiet.sync();
    }
}

/// Has each client send a request while the disk hangs. Returns how many waited in line, once all have answers.
fn waiting_for(name: &str, request: &[u8], clients: impl Fn(&TestServer) -> Vec<Client>) -> usize {
    let (server, gate) = TestServer::gated(name, "maxClientCnxns=0\n");
    let mut clients = clients(&server);
    gate.set(true);
    let intake = &server.parts.serving.clients.intake;
    intake.synced(std::time::Duration::ZERO);
    for (sent, client) in (1..).zip(&mut clients) {
        client.stream.write_all(request).expect("it is taken");
        let line = format!("Outstanding: {sent}\n");
        server.wait_until(|| server.word(b"srvr").contains(&line), "it is counted");
    }
    let waiting = intake.waiting();
    gate.set(false);
    for client in &mut clients {
        // Events come first.
        while client.receive().starts_with(&(-1_i32).to_be_bytes()) {}
    }
    waiting
}

/// Has 40 clients make a write each, while the disk hangs. There is `room` for so many. `at_once`: all that do not
/// wait in line are decided at once.
fn check_intake(name: &str, at_once: bool, write: &[u8], room: usize) {
    let op = OpCode::from_wire(write[11].into()).expect("an operation");
    let weight = effort::weight(op, &write[12..], 0);
    let (server, gate) = TestServer::gated(name, "");
    let mut clients: Vec<_> = (0..40).map(|_| Client::connect(server.address)).collect();
    clients[0].create("/a", b"", 0);
    gate.set(true);
    let intake = &server.parts.serving.clients.intake;
    // The syncs so far may have been slow.
    intake.synced(std::time::Duration::ZERO);
    for (sent, client) in (1..).zip(&mut clients) {
        client.stream.write_all(write).expect("the server takes it");
        // Two workers could each let the last write in that has room.
        let is_counted = || intake.bytes() / weight + intake.waiting() >= sent;
        server.wait_until(is_counted, "the write is counted");
    }
    server.wait_until(|| intake.waiting() == 40 - room, "the others wait");
    // Nor may they be taken for clients that do not read.
    let backlog = &server.parts.serving.backlog;
    let is_nobody_to_blame = || !at_once || backlog.used().0 == 0;
    server.wait_until(is_nobody_to_blame, "nobody is to blame");
    let are_all_told = || !at_once || server.word(b"srvr").contains("Outstanding: 40\n");
    server.wait_until(are_all_told, "those in line count as outstanding");
    let under_way = intake.bytes();
    // One that leaves keeps no room.
    clients.pop();
    gate.set(false);
    assert_eq!(under_way / weight, room);
    for client in &mut clients {
        let answer = client.receive();
        let reply = ReplyHeader::decode(&mut Reader::new(&answer)).expect("a reply");
        assert_eq!(reply.err, 0);
    }
    server.wait_until(|| intake.bytes() == 0, "nothing is under way");
}

#[test]
fn long_writes_stay_in_their_sockets_while_many_wait_in_the_server() {
    let (server, gate) = TestServer::gated("uploads", "maxClientCnxns=0\n");
    gate.omit_syncs();
    let mut clients: Vec<_> = (0..100).map(|_| Client::connect(server.address)).collect();
    let write = Client::set_frame("/", &vec![7; 1_000_000]);
    gate.shut_for_logs();
    let intake = &server.parts.serving.clients.intake;
    // The writes to the log so far may have been slow.
    intake.synced(std::time::Duration::ZERO);
    let are_all_told = || server.word(b"srvr").contains("Outstanding: 100\n");
    let received = std::thread::scope(|scope| {
        for client in &mut clients {
            scope.spawn(|| {
                client
                    .stream
                    .write_all(&write)
                    .expect("the server takes it");
                let reply = ReplyHeader::decode(&mut Reader::new(&client.receive()));
                assert_eq!(reply.expect("a reply").err, 0);
            });
        }
        server.wait_until(are_all_told, "all wait");
        let received = intake.waiting();
        gate.set(false);
        received
    });
    // 68 exceed 64 MiB. On a busy machine, a write may become whole just as it loses its pass.
    assert!((68..=70).contains(&received), "{received}");
}

#[test]
fn clients_that_stop_in_the_middle_of_long_writes_do_not_block_others() {
    let server = TestServer::new("stalled-uploads", "maxClientCnxns=0\nforceSync=no\n");
    let write = Client::set_frame("/", &vec![7; 1_000_000]);
    let stall = |_| {
        let mut client = Client::connect_for(server.address, PATIENCE);
        let begun = client.stream.write_all(&write[..200_000]);
        begun.expect("the server takes it");
        client
    };
    let mut stalled: Vec<_> = (0..100).map(stall).collect();
    let data = vec![8; 1_000_000];
    assert_eq!(
        Client::connect(server.address).set("/", &data),
        ErrorCode::Ok
    );
    for client in &mut stalled {
        let finished = client.stream.write_all(&write[200_000..]);
        finished.expect("the server takes it");
        let reply = ReplyHeader::decode(&mut Reader::new(&client.receive()));
        assert_eq!(reply.expect("a reply").err, 0);
    }
}

#[test]
fn programs_that_speak_another_protocol_are_turned_away() {
    let server = TestServer::new("strangers", "admin.serverPort=8099\n");
    let answer = |bytes: &[u8]| {
        let mut stream = TcpStream::connect(server.address).expect("the port is open");
        stream.write_all(bytes).expect("the server takes it");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an orderly end");
        answer
    };
    let http = answer(b"GET /metrics HTTP/1.1\r\nHost: zookeeper:2181\r\n\r\n");
    assert!(http.starts_with("HTTP/1.1 400 Bad Request\r\n"), "{http}");
    assert!(
        http.contains("metrics are at port 8099, /metrics"),
        "{http}"
    );
    for bytes in [
        &b"\x16\x03\x01\x00\xc8\x01"[..],
        b"SSH-2.0-x",
        b"\x7f\0\0\0",
    ] {
        assert_eq!(answer(bytes), "", "{bytes:?}");
    }
    assert_eq!(Client::connect(server.address).get("/"), ErrorCode::Ok);
}

#[test]
fn connections_of_one_address_are_counted() {
    let server = TestServer::new("connections", "maxClientCnxns=3\n");
    let mut clients: Vec<_> = (0..3).map(|_| Client::connect(server.address)).collect();
    let refused = TcpStream::connect(server.address).expect("the port is open");
    wait_for_end(refused);
    drop(clients.pop());
    server.wait_until(
        || server.parts.serving.clients.len() < 3,
        "the connection ends",
    );
    assert_eq!(Client::connect(server.address).get("/"), ErrorCode::Ok);
}

#[test]
fn a_full_server_answers_words_and_refuses_clients() {
    for limit in ["maxClientCnxns", "maxCnxns"] {
        let lines = format!("{limit}=2\n4lw.commands.whitelist=*\n");
        let server = TestServer::new(&format!("full-{limit}"), &lines);
        let _clients = [(); 2].map(|()| Client::connect(server.address));
        assert_eq!(server.word(b"ruok"), "imok");
        assert_eq!(server.word(b"cons\n").matches("sid=").count(), 2);
        let rejected = || server.parts.serving.metrics.connections_rejected.get();
        assert_eq!(rejected(), 0);

        let mut refused = TcpStream::connect(server.address).expect("the port is open");
        let hello = connect_frame(PATIENCE);
        refused.write_all(&hello).expect("the system takes it");
        wait_for_end(refused);
        assert_eq!(rejected(), 1);
        assert_eq!(server.word(b"cons").matches("sid=").count(), 2);
    }
}

#[test]
fn a_full_server_refuses_and_counts_all_silent_connections() {
    let server = TestServer::new("full-silent", "maxCnxns=1\n");
    let _client = Client::connect(server.address);
    let connect = |_| TcpStream::connect(server.address).expect("the port is open");
    let silent: Vec<_> = (0..100).map(connect).collect();
    silent.into_iter().for_each(wait_for_end);
    assert_eq!(server.parts.serving.metrics.connections_rejected.get(), 100);
}

#[test]
#[cfg(target_os = "linux")]
fn dead_connections_give_up_their_places_and_those_of_stalled_clients_do_not() {
    use socket2::{SockFilter, SockRef};
    /// The filter's instruction `ret #0`.
    const DROP_ALL: SockFilter = SockFilter::new(6, 0, 0, 0);
    for limit in ["maxClientCnxns", "maxCnxns"] {
        // Sessions expire on ticks, which leaves this test much time.
        let lines = format!("{limit}=2\ntickTime=600000\nminSessionTimeout=1000\n");
        let server = TestServer::new(&format!("dead-{limit}"), &lines);
        let connect = || Client::connect_for(server.address, Duration::from_secs(1));
        let (mut stalled, mut dead) = (connect(), connect());
        dead.create("/lock", b"", 1);
        let socket = SockRef::from(&dead.stream);
        // The system sends no probes while an answer lacks its acknowledgement.
        socket.set_tcp_quickack(true).expect("a socket");
        socket.attach_filter(&[DROP_ALL]).expect("a socket");
        let is_gone = || {
            drop(TcpStream::connect(server.address));
            let all = server.parts.serving.clients.all();
            all.iter().all(|it| it.peer() != dead.local_address())
        };
        server.wait_until(is_gone, "the dead connection ends");
        assert_eq!(stalled.get("/lock"), ErrorCode::Ok);
    }
}

/// Bytes of data that all threads of a client may ask for at once.
const LARGE: usize = 1_000_000;

#[test]
fn reads_behind_a_write_are_all_answered() {
    let server = TestServer::new("behind-a-write", "");
    let mut client = Client::connect(server.address);
    client.create("/large", &vec![1; LARGE], 0);
    client.create("/small", b"", 0);
    // More than is ever held for a client, and more behind the next write.
    let gets = Client::get_frame("/large").repeat(40);
    let set = Client::set_frame("/small", b"1");
    let all = [&set[..], &gets, &set, &gets].concat();
    client.stream.write_all(&all).expect("the server takes it");
    for number in 0..2 * 41 {
        let answer = client.receive();
        assert_eq!(answer.len() > LARGE, number % 41 != 0, "{number}");
    }
    assert_eq!(client.get("/small"), ErrorCode::Ok);
}

#[test]
fn quiet_clients_that_all_become_busy_get_all_answers_in_order() {
    let server = TestServer::new("all-become-busy", "");
    let mut clients: Vec<_> = (0..48).map(|_| Client::connect(server.address)).collect();
    let value = vec![1; 20_000];
    clients[0].create("/large", &value, 0);
    clients[0].create("/small", b"", 0);
    // Each burst is one request, its number of repeats, and whether the answers are long.
    let bursts = [
        (Client::get_frame("/small"), 2_000, false),
        (Client::get_frame("/large"), 3, true),
        (Client::set_frame("/small", b""), 200, false),
        (Client::set_frame("/large", &value), 1, false),
    ];
    for round in 0..bursts.len() {
        clients.iter_mut().for_each(Client::ping);
        let each = || bursts.iter().cycle().skip(round);
        for (client, (frame, count, _)) in clients.iter_mut().zip(each()) {
            let all = [frame.repeat(*count), Client::get_frame("/large")].concat();
            client.stream.write_all(&all).expect("the server takes it");
        }
        for (client, &(_, count, is_long)) in clients.iter_mut().zip(each()) {
            let mut answers = std::iter::repeat_with(|| client.receive().len() > value.len());
            assert!(answers.by_ref().take(count).all(|it| it == is_long));
            assert_eq!(answers.next(), Some(true));
        }
    }
}

#[test]
fn a_write_overtakes_most_of_the_bursts_that_came_just_before_it() {
    const BURST: usize = 200;
    let server = TestServer::new("overtakes-bursts", NEIGHBOURS);
    let mut clients = server.neighbours(15, || {
        let client = Client::connect(server.address);
        (client.local_address(), client)
    });
    let mut quiet = clients.pop().expect("there are several");
    quiet.create("/a", b"", 0);
    let set = Client::set_frame("/a", b"");
    // The worker waits here, and then finds all requests.
    let tree = server.parts.serving.tree.write();
    let before = tree.last_zxid();
    for client in &mut clients {
        let burst = set.repeat(BURST);
        client.stream.write_all(&burst).expect("it is taken");
    }
    quiet.stream.write_all(&set).expect("it is taken");
    drop(tree);
    let reply = ReplyHeader::decode(&mut Reader::new(&quiet.receive())).expect("a reply");
    let ahead = (reply.zxid.0 - before.0) as usize;
    assert!(ahead < 7 * BURST, "{ahead} writes went first");
}

#[test]
fn events_wait_behind_an_answer_that_is_longer_than_all_of_them_may_be() {
    let server = TestServer::new("long-answer", "");
    let mut client = Client::connect(server.address);
    client.create("/large", &vec![1; LARGE], 0);
    client.create("/small", b"", 0);
    client.watch_on("/small");
    let gets = Client::get_frame("/large").repeat(40);
    client.stream.write_all(&gets).expect("the server takes it");
    let mut writer = Client::connect(server.address);
    for _ in 0..100 {
        assert_eq!(writer.set("/small", b"1"), ErrorCode::Ok);
    }
    let answers: Vec<_> = (0..140).map(|_| client.receive().len()).collect();
    let large = answers.iter().filter(|len| **len > LARGE);
    assert_eq!(large.count(), 40);
}

#[test]
fn brief_connections_leave_no_memory_behind_until_their_time_limit() {
    let server = TestServer::new("brief", "nio.sessionlessCnxnTimeout=3600000\n");
    for _ in 0..400 {
        assert!(server.word(b"srvr").contains("Mode"));
    }
    let newcomers = &server.parts.serving.newcomers;
    server.wait_until(|| newcomers.entries() < 300, "most entries are gone");
}

#[test]
fn an_unfinished_request_stops_counting_when_its_connection_is_closed() {
    let server = TestServer::new("unfinished", "");
    let backlog = &server.parts.serving.backlog;
    let mut client = Client::connect(server.address);
    let frame = Client::set_frame("/", &vec![1; 500_000]);
    let stream = &mut client.stream;
    stream
        .write_all(&frame[..400_000])
        .expect("the server takes it");
    server.wait_until(|| backlog.used().0 >= 400_000, "the request counts");
    let mut moved = TcpStream::connect(server.address).expect("the port is open");
    let resume = resume_frame(client.session, PATIENCE);
    moved.write_all(&resume).expect("the server takes it");
    stream.read_to_end(&mut Vec::new()).expect("an orderly end");
    assert!(backlog.used().0 < 100_000);
}
