//! Tests requests about thousands of znodes, which another thread handles than those of other clients.

use crate::client::{Client, request_frame};
use crate::ensemble::Ensemble;
use crate::test_server::{NEIGHBOURS, TestServer};
use grevy_node::Node;
use grevy_proto::dialect::{FEATURE_FLAGS, FilteredList, Kind, ListWithStatAndData};
use grevy_proto::multi::{MultiHeader, MultiOp, encode_multi};
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::{Read, SetData, SetWatches};
use grevy_proto::{Decode, Encode, ErrorCode, OpCode, Reader, Stat, Xid, Zxid};
use grevy_server::clients::Requests as _;
use std::collections::BTreeSet;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;

const ZNODES: usize = 3_000;
const ROUNDS: u8 = 5;

fn path(number: usize) -> String {
    format!("/n/{number:04}")
}

fn set_all(xid: i32, data: &[u8]) -> Vec<u8> {
    let paths: Vec<String> = (0..ZNODES).map(path).collect();
    let set = |path| {
        MultiOp::SetData(SetData {
            path,
            data: Some(data),
            version: -1,
        })
    };
    let sets: Vec<_> = paths.iter().map(|path| set((&**path).into())).collect();
    request_frame(Xid(xid), OpCode::Multi, |out| encode_multi(&sets, out))
}

fn read(xid: i32, numbers: &[usize]) -> Vec<u8> {
    let read = |number: &usize| Read {
        path: path(*number).into(),
        watch: false,
    };
    let reads: Vec<_> = numbers
        .iter()
        .map(|number| MultiOp::Read(OpCode::GetData, read(number)))
        .collect();
    request_frame(Xid(xid), OpCode::MultiRead, |out| encode_multi(&reads, out))
}

/// Receives the answer with this number, and returns the data in it.
fn data(client: &mut Client, xid: i32, count: usize) -> Vec<Vec<u8>> {
    let answer = client.receive();
    let mut reader = Reader::new(&answer);
    let header = ReplyHeader::decode(&mut reader).expect("a header");
    assert_eq!((header.xid, header.err), (Xid(xid), 0));
    let each = (0..count).map(|_| {
        MultiHeader::decode(&mut reader).expect("a result");
        let data = reader.buffer().expect("data").unwrap_or_default().to_vec();
        Stat::decode(&mut reader).expect("metadata");
        data
    });
    each.collect()
}

#[test]
fn long_requests_are_seen_whole_and_answered_in_order() {
    let server = TestServer::new("long-requests", "");
    let mut client = Client::connect(server.address);
    client.create("/n", b"", 0);
    client.create_all("/n", (0..ZNODES).map(|number| format!("{number:04}")));
    assert_eq!(client.set("/n", b""), ErrorCode::Ok);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let other = scope.spawn(|| {
            let mut other = Client::connect(server.address);
            let mut seen = 0;
            while !is_over.load(Ordering::Relaxed) {
                let ends = [ZNODES - 1, 0];
                other
                    .stream
                    .write_all(&read(1, &ends))
                    .expect("it is taken");
                let both = data(&mut other, 1, 2);
                assert_eq!(both[0], both[1], "a part of a transaction was seen");
                for number in ends {
                    other
                        .stream
                        .write_all(&read(2, &[number]))
                        .expect("it is taken");
                    let now = data(&mut other, 2, 1)[0].first().copied().unwrap_or(0);
                    assert!(now >= seen, "an older state was seen");
                    seen = now;
                }
            }
        });
        let everything: Vec<usize> = (0..ZNODES).collect();
        let watches = SetWatches {
            relative_zxid: Zxid(i64::MAX),
            data: (0..ZNODES * 3)
                .map(|number| path(number % ZNODES).into())
                .collect(),
            exist: Vec::new(),
            child: Vec::new(),
        };
        for round in 1..=ROUNDS {
            // All in one go, so that requests wait behind the long ones.
            let frames = [
                set_all(1, &[round]),
                read(2, &[1_000]),
                request_frame(Xid(3), OpCode::SetWatches, |out| watches.encode(out)),
                read(4, &everything),
                read(5, &[2_000]),
            ];
            client
                .stream
                .write_all(&frames.concat())
                .expect("they are taken");
            for xid in 1..=5 {
                let count = [0, 1, 0, ZNODES, 1][xid as usize - 1];
                // Events of watches that the last round has set come before the answer.
                let events = if xid == 1 && round > 1 { ZNODES } else { 0 };
                (0..events).for_each(|_| drop(client.event()));
                let data = data(&mut client, xid, count);
                assert!(data.iter().all(|data| data == &[round]), "{xid}");
            }
        }
        is_over.store(true, Ordering::Relaxed);
        other
            .join()
            .expect("the other client saw only whole transactions");
    });
}

#[test]
fn reads_that_wait_for_a_long_write_are_counted_once() {
    let server = TestServer::new("counted-once", "4lw.commands.whitelist=mntr\n");
    let (mut writer, mut reader) = (
        Client::connect(server.address),
        Client::connect(server.address),
    );
    writer.create("/n", b"", 0);
    writer.create_all("/n", (0..ZNODES).map(|number| format!("{number:04}")));
    let mut gets = 0;
    std::thread::scope(|scope| {
        let writes = scope.spawn(|| {
            for round in 1..=4 * ROUNDS {
                let frame = set_all(1, &[round]);
                writer.stream.write_all(&frame).expect("it is taken");
                writer.receive();
            }
        });
        while !writes.is_finished() {
            assert_eq!(reader.get(&path(0)), ErrorCode::Ok);
            gets += 1;
        }
    });
    // A worker counts a batch before it answers the next one.
    reader.ping();
    let mntr = server.word(b"mntr");
    assert!(
        mntr.contains(&format!("zk_op_count_get_data\t{gets}\n")),
        "{gets} in {mntr}"
    );
}

#[test]
fn very_long_writes_at_all_servers_at_once_take_effect() {
    let ensemble = Ensemble::new("turns", "");
    let mut client = ensemble.client(1);
    client.create("/n", b"", 0);
    client.create_all("/n", (0..ZNODES).map(|number| format!("{number:04}")));
    std::thread::scope(|scope| {
        for id in 1..=3 {
            let mut client = ensemble.client(id);
            scope.spawn(move || {
                for round in 1..=ROUNDS {
                    let frame = set_all(1, &[round; 200]);
                    client.stream.write_all(&frame).expect("it is taken");
                    data(&mut client, 1, 0);
                }
            });
        }
    });
    client.sync();
    client
        .stream
        .write_all(&read(2, &[0]))
        .expect("it is taken");
    assert_eq!(data(&mut client, 2, 1), [[ROUNDS; 200]]);
    (2..=3).for_each(|id| ensemble.compare(id, 1));
}

#[test]
fn a_long_write_whose_client_has_left_passes_its_turn_on_to_the_next_one_of_its_server() {
    let ensemble = Ensemble::new("turn-kept", "");
    let (leader, follower) = ensemble.roles();
    let mut client = ensemble.client(follower);
    client.create("/n", b"", 0);
    client.create_all("/n", (0..ZNODES).map(|number| format!("{number:04}")));
    let (parts, line) = (&ensemble.get(leader).parts, &ensemble.get(follower).parts);
    let is_kept = |_| {
        let frame = set_all(1, &[1; 200]);
        client.stream.write_all(&frame).expect("it is taken");
        data(&mut client, 1, 0);
        let (sender, turns) = mpsc::sync_channel(0);
        for _ in 0..2 {
            let sender = sender.clone();
            let left = move || (0..2).for_each(|_| _ = sender.send(()));
            line.driver.do_apart(Box::new(left), true, 1);
        }
        let leader_has_turn = [(); 2].map(|()| {
            turns.recv().expect("a write has its turn");
            let now = parts.clock.now();
            let take = |node: &mut Node| node.take_turn(now, &parts.tree.glance());
            let has_turn = parts.driver.with_node(|node, _| take(node));
            turns.recv().expect("the write ends");
            has_turn
        });
        let now = parts.clock.now();
        let end = |node: &mut Node| node.end_turn(now, &parts.tree.glance());
        parts.driver.with_node(|node, _| end(node));
        leader_has_turn == [false, false]
    };
    // A turn also ends after half a second, which may pass on a busy machine.
    assert!((0..ROUNDS).any(is_kept));
}

#[test]
fn short_writes_beside_very_long_ones_all_take_effect() {
    let ensemble = Ensemble::new("drafts", "");
    let mut client = ensemble.client(1);
    client.create("/n", b"", 0);
    client.create_all("/n", (0..ZNODES).map(|number| format!("{number:04}")));
    // The first znode is none of the long writes'. Changes of the second one make their drafts void.
    for (at, target) in (1..=3).flat_map(|at| [(at, "/n".to_owned()), (at, path(0))]) {
        let (mut long, mut short) = (ensemble.client(at), ensemble.client(at));
        let version = |client: &mut Client| {
            client
                .stream
                .write_all(&Client::set_frame(&target, b""))
                .expect("it is taken");
            let answer = client.receive();
            let mut reader = Reader::new(&answer);
            assert_eq!(ReplyHeader::decode(&mut reader).expect("a header").err, 0);
            Stat::decode(&mut reader).expect("metadata").version
        };
        let mut expected = version(&mut short) + i32::from(target != "/n");
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                long.stream
                    .write_all(&set_all(1, &[7; 200]))
                    .expect("it is taken");
                data(&mut long, 1, 0);
            });
            while !writer.is_finished() {
                version(&mut short);
                expected += 1;
            }
        });
        assert_eq!(version(&mut short), expected + 1, "{target} at server {at}");
    }
    client.sync();
    (2..=3).for_each(|id| ensemble.compare(id, 1));
}

#[test]
fn long_linearizable_reads_show_the_latest_write_and_keep_their_order() {
    let ensemble = Ensemble::new("long-latest", "grevy.linearizableReads=true\n");
    let mut writer = ensemble.client(1);
    writer.create("/n", b"", 0);
    writer.create(&path(0), b"", 0);
    let mut readers = [1, 2, 3].map(|id| ensemble.client(id));
    let many = [0; 4_000];
    let frames = [
        read(1, &many),
        read(2, &[0]),
        read(3, &many),
        read(4, &many),
    ]
    .concat();
    for round in 1..=ROUNDS {
        for reader in &mut readers {
            assert_eq!(writer.set(&path(0), &[round]), ErrorCode::Ok);
            reader.stream.write_all(&frames).expect("they are taken");
            for xid in 1..=4 {
                assert_eq!(data(reader, xid, 1), [[round]], "{xid}");
            }
        }
    }
}

#[test]
fn deferred_linearizable_reads_are_answered_without_further_requests() {
    let ensemble = Ensemble::new("deferred-latest", "grevy.linearizableReads=true\n");
    let (mut writer, value) = (ensemble.client(1), vec![7; 20_000]);
    writer.create("/n", b"", 0);
    writer.create(&path(0), &value, 0);
    for mut reader in [1, 2, 3].map(|id| ensemble.client(id)) {
        reader
            .stream
            .write_all(&read(1, &[0]))
            .expect("it is taken");
        assert_eq!(data(&mut reader, 1, 1), [&value[..]]);
    }
}

/// Has the thread for long requests read the tree until the result is dropped.
fn begin_long_read(server: &TestServer) -> mpsc::Receiver<()> {
    let (sender, receiver) = mpsc::sync_channel(0);
    let tree = server.parts.tree.clone();
    let read = move || {
        let _long = tree.read_long();
        while sender.send(()).is_ok() {}
    };
    server.parts.driver.do_apart(Box::new(read), false, 1);
    receiver.recv().expect("the read begins");
    receiver
}

#[test]
fn a_sync_during_a_long_read_keeps_no_worker_from_answering_gets() {
    let server = TestServer::new("sync-beside-long-read", NEIGHBOURS);
    let mut pair = server.neighbours(2, || {
        let client = Client::connect(server.address);
        (client.local_address(), client)
    });
    let read = begin_long_read(&server);
    let sync = request_frame(Xid(1), OpCode::Sync, |out| "/".encode(out));
    pair[0].stream.write_all(&sync).expect("it is taken");
    let all = server.parts.serving.clients.all();
    let waits = || all.iter().any(|it| it.wire().conn.outstanding() > 0);
    server.wait_until(waits, "a worker has the sync");
    assert_eq!(pair[1].get("/"), ErrorCode::Ok);
    drop(read);
    data(&mut pair[0], 1, 0);
}

#[test]
fn a_very_long_list_is_that_of_one_moment_while_children_are_deleted() {
    const CHILDREN: usize = 10_000;
    let name = |number: usize| format!("{number:0400}");
    // Deletions jump through the list.
    let deleted = |turn: usize| name(turn * 997 % CHILDREN);
    let server = TestServer::new("very-long-list", "forceSync=no\n");
    let [mut writer, mut reader] = [(); 2].map(|()| Client::connect(server.address));
    writer.create("/n", b"", 0);
    for start in (0..CHILDREN).step_by(1000) {
        writer.create_all("/n", (start..start + 1000).map(name));
    }
    let (path, watch) = ("/n".into(), false);
    let list = request_frame(Xid(1), OpCode::GetChildren2, |out| {
        Read { path, watch }.encode(out)
    });
    std::thread::scope(|scope| {
        let turns = 0..CHILDREN / 4;
        let deleting =
            scope.spawn(|| turns.for_each(|it| writer.delete(&format!("/n/{}", deleted(it)))));
        while !deleting.is_finished() {
            reader.stream.write_all(&list).expect("it is taken");
            let answer = reader.receive();
            let mut record = Reader::new(&answer);
            ReplyHeader::decode(&mut record).expect("a header");
            let count = record.int().expect("a number");
            let mut next = || record.string().ok().flatten().expect("a name").into_owned();
            let names: BTreeSet<_> = (0..count).map(|_| next()).collect();
            let stat = Stat::decode(&mut record).expect("metadata");
            let gone = stat.cversion as usize - CHILDREN;
            assert!(
                names == (gone..CHILDREN).map(deleted).collect(),
                "after {gone} deletions"
            );
            assert_eq!(count, stat.num_children);
        }
    });
}

#[test]
fn a_very_long_list_with_data_is_that_of_one_moment_while_children_are_set() {
    const CHILDREN: usize = 400;
    // Sets jump through the list. Every third value is long enough to be shared with the tree.
    let child = |turn: usize| format!("{:03}", turn * 97 % CHILDREN);
    let value = |turn: usize| vec![turn as u8; [40_000, 9_000, 10][turn % 3]];
    let server = TestServer::new("very-long-data", "forceSync=no\ngrevy.clickhouse=true\n");
    let [mut writer, mut reader] = [(); 2].map(|()| Client::connect(server.address));
    assert_eq!(reader.get(FEATURE_FLAGS), ErrorCode::Ok);
    writer.create("/n", b"", 0);
    (0..CHILDREN).for_each(|turn| writer.create(&format!("/n/{}", child(turn)), &value(turn), 0));
    let (path, watch, kind, stat, data) = ("/n".into(), false, Kind::All, true, true);
    let list = FilteredList { path, watch, kind };
    let list = request_frame(Xid(1), OpCode::ListWithStatAndData, |out| {
        ListWithStatAndData { list, stat, data }.encode(out)
    });
    std::thread::scope(|scope| {
        let setting = scope.spawn(|| {
            for turn in CHILDREN..8 * CHILDREN {
                let code = writer.set(&format!("/n/{}", child(turn)), &value(turn));
                assert_eq!(code, ErrorCode::Ok);
            }
        });
        while !setting.is_finished() {
            reader.stream.write_all(&list).expect("it is taken");
            let answer = reader.receive();
            let mut record = Reader::new(&answer);
            ReplyHeader::decode(&mut record).expect("a header");
            let names = Vec::<Box<str>>::decode(&mut record).expect("names");
            Stat::decode(&mut record).expect("the parent's metadata");
            let stats = Vec::<Stat>::decode(&mut record).expect("metadata");
            assert_eq!(record.int(), Ok(CHILDREN as i32));
            let sets: usize = stats.iter().map(|it| it.version as usize).sum();
            // The children are in the order of their first turns.
            for (first, name) in names.iter().enumerate() {
                let turn = first + (sets + CHILDREN - 1 - first) / CHILDREN * CHILDREN;
                assert_eq!(**name, child(turn));
                assert!(record.buffer() == Ok(Some(&*value(turn))), "turn {turn}");
            }
        }
    });
}

#[test]
fn a_very_long_multi_read_is_that_of_one_moment_while_its_znodes_are_set() {
    // Sets jump through the request.
    let set_in = |turn: usize| turn * 997 % ZNODES;
    let server = TestServer::new("very-long-multi-read", "forceSync=no\n");
    let [mut writer, mut reader] = [(); 2].map(|()| Client::connect(server.address));
    writer.create("/n", b"", 0);
    writer.create_all("/n", (0..ZNODES).map(|number| format!("{number:04}")));
    let numbers: Vec<usize> = (0..8 * ZNODES).map(|part| part % ZNODES).collect();
    let request = read(1, &numbers);
    std::thread::scope(|scope| {
        let setting = scope.spawn(|| {
            for turn in 0..ZNODES {
                assert_eq!(writer.set(&path(set_in(turn)), b"set"), ErrorCode::Ok);
            }
        });
        while !setting.is_finished() {
            reader.stream.write_all(&request).expect("it is taken");
            let values = data(&mut reader, 1, numbers.len());
            let sets = values[..ZNODES].iter().filter(|it| *it == b"set").count();
            assert!((0..sets).all(|turn| values[set_in(turn)] == b"set"));
            assert!(values.chunks(ZNODES).all(|it| *it == values[..ZNODES]));
        }
    });
}
