//! Limits on the memory that one client can make a server use.

use crate::world::World;
use grevy_node::connection::OutputBuffer;
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::{Auth, PathOnly, Read, SetAcl, WatchOf};
use grevy_proto::{Acl, Encode, ErrorCode, Id, OpCode};

/// Bytes of data of the znodes in these tests.
const SIZE: usize = 10_000;

fn world() -> World {
    World::with(NodeConfig {
        max_pending_requests: 5,
        max_pending_bytes: 3 * SIZE,
        output_limit: 3 * SIZE,
        ..NodeConfig::default()
    })
}

#[test]
fn too_many_unanswered_requests_end_the_reading() {
    let mut world = world();
    let (client, _) = world.connect();
    for number in 0..5 {
        assert!(world.is_receptive(client), "{number}");
        world.create(client, "/a", 0);
    }
    assert!(!world.is_receptive(client));
    world.sync();
    assert!(world.is_receptive(client));
}

#[test]
fn too_many_bytes_of_unanswered_requests_end_the_reading() {
    let mut world = world();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    for number in 0..3 {
        assert!(world.is_receptive(client), "{number}");
        world.set(client, "/a", &[0; SIZE]);
    }
    assert!(!world.is_receptive(client));
    world.sync();
    assert!(world.is_receptive(client));
    // A read that waits for a write counts as well.
    world.delete(client, "/a");
    let long = format!("/{}", "x".repeat(3 * SIZE));
    world.read(client, OpCode::Exists, &long, false);
    assert!(!world.is_receptive(client));
    world.sync();
    assert!(world.is_receptive(client));
}

#[test]
fn fitted_long_answers_take_hardly_more_memory_than_their_length() {
    let mut world = World::new();
    let (writer, _) = world.connect();
    world.create(writer, "/a", 0);
    world.set(writer, "/a", &[0; 100_000]);
    for number in 0..130 {
        world.create(writer, &format!("/a/{number:01020}"), 0);
    }
    world.sync();
    let [lister, reader] = [(); 2].map(|()| world.connect().0);
    world.read(lister, OpCode::GetChildren2, "/a", false);
    world.send(reader, OpCode::MultiRead, &MultiRead(3));
    for client in [lister, reader] {
        world.with_output(client, OutputBuffer::fit_tail);
        let (memory, len) = world.with_output(client, |it| (it.memory(), it.len()));
        assert!(
            len > 100_000 && memory < len + len / 8,
            "{memory} for {len}"
        );
    }
}

struct MultiRead(usize);

impl Encode for MultiRead {
    fn encode(&self, out: &mut Vec<u8>) {
        let read = MultiOp::Read(
            OpCode::GetData,
            Read {
                path: "/a".into(),
                watch: false,
            },
        );
        encode_multi(&vec![read; self.0], out);
    }
}

#[test]
fn a_multi_read_cannot_ask_for_more_than_is_held_for_a_client() {
    let mut world = world();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    world.set(client, "/a", &[0; SIZE]);
    world.sync();
    world.frames(client);
    for (count, err) in [(3, ErrorCode::Ok), (4, ErrorCode::MarshallingError)] {
        world.send(client, OpCode::MultiRead, &MultiRead(count));
        let frames = world.frames(client);
        assert_eq!(frames.len(), 1);
        assert_eq!(frames[0].err, err);
        assert_eq!(frames[0].body.is_empty(), err != ErrorCode::Ok);
    }
}

#[test]
fn a_multi_read_gets_128_mib_of_long_values_without_copies() {
    for is_drafted in [false, true] {
        let mut world = World::new();
        let (client, _) = world.connect();
        let value: Vec<u8> = (0..1_000_000u32).map(|it| (it % 251) as u8).collect();
        world.create(client, "/a", 0);
        world.set(client, "/a", &value);
        world.sync();
        world.take_output(client);
        for (count, err) in [(130, ErrorCode::Ok), (140, ErrorCode::MarshallingError)] {
            if is_drafted {
                world.draft(client, OpCode::MultiRead, &MultiRead(count));
            }
            world.send(client, OpCode::MultiRead, &MultiRead(count));
            assert!(world.memory(client) < 2 * value.len());
            // The answer keeps the values of its moment.
            let (writer, _) = world.connect();
            world.set(writer, "/a", &vec![7; value.len()]);
            world.sync();
            let answer = world.frames(client).remove(0);
            assert_eq!(answer.err, err);
            // A result has a header, the data's length, the data and the metadata.
            let results = answer.body.chunks_exact(13 + value.len() + 68);
            let right = results.filter(|it| it[13..].starts_with(&value)).count();
            assert_eq!(right, if err == ErrorCode::Ok { count } else { 0 });
        }
    }
}

#[test]
fn a_multi_read_has_a_result_for_each_read_however_many_there_are() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    world.sync();
    world.frames(client);
    let mut answer = |count| {
        world.send(client, OpCode::MultiRead, &MultiRead(count));
        world.frames(client).remove(0).body
    };
    let (end, one) = (answer(0), answer(1));
    let result = one.strip_suffix(&end[..]).expect("the end of the list");
    assert!(!result.is_empty());
    for count in [2, 63, 64, 65, 128, 129] {
        assert_eq!(answer(count), [result.repeat(count), end.clone()].concat());
    }
}

#[test]
fn a_client_cannot_watch_any_number_of_very_long_paths() {
    let mut world = World::new();
    let (client, _) = world.connect();
    for number in 0..16 {
        assert_eq!(world.closing(client), None);
        let path = format!("/{number:02}{}", "x".repeat(1 << 20));
        world.read(client, OpCode::Exists, &path, true);
        world.take_output(client);
    }
    assert_eq!(world.closing(client), Some(CloseReason::LongWatches));
}

#[test]
fn watched_paths_that_become_long_by_decoding_count_as_long() {
    struct Exists(usize);

    impl Encode for Exists {
        fn encode(&self, out: &mut Vec<u8>) {
            let path = [format!("/{}", self.0).as_bytes(), &[0xff; 1000]].concat();
            Some(&path[..]).encode(out);
            true.encode(out);
        }
    }

    let mut world = World::new();
    let (client, _) = world.connect();
    let is_closed = |number| {
        world.send(client, OpCode::Exists, &Exists(number));
        world.take_output(client);
        world.closing(client) == Some(CloseReason::LongWatches)
    };
    assert!((0..6000).any(is_closed));
}

/// Creates a client that may have `SIZE` bytes of output, and `/a` with one byte less.
fn reader() -> (World, ClientId) {
    let mut world = World::with(NodeConfig {
        output_high_water: SIZE,
        output_limit: 5 * SIZE,
        ..NodeConfig::default()
    });
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    world.create(client, "/small", 0);
    world.set(client, "/a", &[0; SIZE - 1]);
    world.sync();
    world.take_output(client);
    (world, client)
}

#[test]
fn no_more_reads_are_taken_behind_a_write_than_there_is_room_for() {
    let (mut world, client) = reader();
    world.set(client, "/small", b"");
    for _ in 0..20 {
        assert!(world.is_receptive(client));
        world.read(client, OpCode::GetData, "/small", false);
    }
    world.read(client, OpCode::GetData, "/a", false);
    assert!(!world.is_receptive(client));
    world.sync();
    assert_eq!(world.frames(client).len(), 22);
    assert!(world.is_receptive(client));
    // The client may read what it is about to write.
    world.set(client, "/small", &[0; SIZE / 2]);
    for _ in 0..2 {
        assert!(world.is_receptive(client));
        world.read(client, OpCode::GetData, "/small", false);
    }
    assert!(!world.is_receptive(client));
}

#[test]
fn a_wide_window_takes_more_reads_only_between_writes() {
    for (reads_per_write, expected) in [(1, 8), (100, 2)] {
        let (mut world, client) = reader();
        world.set(client, "/a", &[0; SIZE / 2]);
        world.sync();
        world.take_output(client);
        world.widen_window(client, 3 * SIZE);
        let mut reads = 0;
        while world.is_receptive(client) {
            if reads % reads_per_write == 0 {
                world.set(client, "/small", b"");
            }
            world.read(client, OpCode::GetData, "/a", false);
            reads += 1;
        }
        assert_eq!(reads, expected);
        world.sync();
        assert_eq!(world.closing(client), None);
        assert!(!world.is_receptive(client), "the answers are unsent");
    }
}

#[test]
fn a_long_value_under_way_is_expected_only_in_answers_that_may_show_it() {
    for (op, path, expected) in [
        (OpCode::GetData, "/small", true),
        (OpCode::GetData, "/", false),
        (OpCode::GetChildren, "/small", false),
        (OpCode::GetAcl, "/small", false),
    ] {
        let (mut world, client) = reader();
        world.set(client, "/small", &[0; SIZE]);
        world.read(client, op, path, false);
        assert_eq!(
            world.bytes_expected(client) > SIZE,
            expected,
            "{op:?} {path}"
        );
    }
}

#[test]
fn lists_are_expected_to_have_the_names_of_all_own_creates_under_way() {
    for op in [OpCode::GetChildren, OpCode::GetEphemerals] {
        let (mut world, client) = reader();
        for number in 0..100 {
            world.create(client, &format!("/{number:0200}"), 1);
        }
        world.read(client, op, "/", false);
        assert!(world.bytes_expected(client) > 100 * 200, "{op:?}");
        assert!(!world.is_receptive(client));
    }
}

#[test]
fn lists_are_not_expected_to_have_the_names_of_answered_creates_twice() {
    let (mut world, client) = reader();
    world.create(client, "/a/first", 0);
    for number in 0..100 {
        world.create(client, &format!("/a/{number:0200}"), 0);
        world.sync_one();
        world.take_output(client);
    }
    world.read(client, OpCode::GetChildren, "/small", false);
    assert!(world.bytes_expected(client) < 1000);
}

#[test]
fn an_access_list_is_expected_to_have_the_logins_of_an_own_write_under_way() {
    let (mut world, client) = reader();
    let login = format!("{}:secret", "x".repeat(SIZE));
    let (kind, scheme, auth) = (0, "digest".into(), Some(login.as_bytes()));
    world.send(client, OpCode::Auth, &Auth { kind, scheme, auth });
    let id = Id::new("auth", "");
    let (path, acl, version) = ("/small".into(), vec![Acl { perms: 31, id }], -1);
    world.send(client, OpCode::SetAcl, &SetAcl { path, acl, version });
    world.read(client, OpCode::GetAcl, "/small", false);
    assert!(world.bytes_expected(client) > SIZE);
}

#[test]
fn answers_with_long_names_are_expected_to_be_long() {
    let name = "x".repeat(SIZE);
    let ops = [
        OpCode::GetChildren,
        OpCode::GetEphemerals,
        OpCode::GetAcl,
        OpCode::WhoAmI,
    ];
    for op in ops {
        let (mut world, client) = reader();
        let login = format!("{name}:secret");
        let (kind, scheme, auth) = (0, "digest".into(), Some(login.as_bytes()));
        world.send(client, OpCode::Auth, &Auth { kind, scheme, auth });
        world.create(client, &format!("/{name}"), 1);
        let id = Id::new("auth", "");
        let acl = vec![Acl::OPEN, Acl { perms: 1, id }];
        let (path, version) = ("/".into(), -1);
        world.send(client, OpCode::SetAcl, &SetAcl { path, acl, version });
        world.sync();
        world.take_output(client);
        world.set(client, "/small", b"");
        world.read(client, op, "/", false);
        assert!(world.bytes_expected(client) > SIZE, "{op:?}");
    }
}

/// Otherwise, clients that do not read could keep the writes of others waiting.
#[test]
fn reads_that_wait_for_room_do_not_count_as_under_way() {
    let (mut world, client) = reader();
    world.set(client, "/small", b"");
    let write = world.bytes_under_way(client);
    assert!(write > 0);
    for _ in 0..3 {
        world.read(client, OpCode::GetData, "/a", false);
    }
    assert_eq!(world.bytes_under_way(client), write);
    world.sync();
    assert!(!world.is_receptive(client), "a read waits");
    assert_eq!(world.bytes_under_way(client), 0);
}

/// Has another client make the data longer while the reads wait for a write.
fn ask_for_more_than_expected(world: &mut World, client: ClientId, reads: usize) {
    let (other, _) = world.connect();
    world.set(other, "/small", &[0; SIZE]);
    world.set(client, "/a", b"");
    for _ in 0..reads {
        world.read(client, OpCode::GetData, "/small", false);
    }
}

#[test]
fn reads_without_room_wait_until_the_client_has_read() {
    let (mut world, client) = reader();
    ask_for_more_than_expected(&mut world, client, 20);
    world.sync();
    assert_eq!(world.frames(client).len(), 2);
    for _ in 1..20 {
        assert!(!world.is_receptive(client));
        world.answer_waiting(client);
        let frames = world.frames(client);
        assert_eq!(frames.len(), 1);
        assert!(frames[0].body.len() > SIZE);
    }
    assert!(world.is_receptive(client));
}

#[test]
fn only_long_answers_behind_the_last_write_are_deferred() {
    for (len, writes_again, expected) in [
        (100, false, [2, 0]),
        (20_000, false, [1, 1]),
        (20_000, true, [3, 0]),
    ] {
        let mut world = World::new();
        let (client, _) = world.connect();
        world.defer_long_answers(client);
        world.set(client, "/", &vec![0; len]);
        world.read(client, OpCode::GetData, "/", false);
        if writes_again {
            world.set(client, "/", b"");
        }
        world.sync();
        let at_once = world.frames(client).len();
        world.answer_waiting(client);
        assert_eq!(
            [at_once, world.frames(client).len()],
            expected,
            "{len} bytes"
        );
    }
}

#[test]
fn reads_before_a_submitted_write_are_answered_without_room() {
    for (reads, is_cut_off) in [(5, false), (7, true)] {
        let (mut world, client) = reader();
        ask_for_more_than_expected(&mut world, client, reads);
        world.set(client, "/small", b"");
        world.sync();
        let closing = world.closing(client);
        let limited = matches!(closing, Some(CloseReason::OutputLimit(_)));
        assert_eq!(limited, is_cut_off, "{reads}: {closing:?}");
        if !is_cut_off {
            let frames = world.frames(client);
            let long = frames.iter().filter(|frame| frame.body.len() > SIZE);
            assert_eq!((frames.len(), long.count()), (reads + 2, reads));
        }
    }
}

#[test]
fn reads_before_a_sync_wait_until_the_client_has_read() {
    let (mut world, client) = reader();
    ask_for_more_than_expected(&mut world, client, 10);
    for _ in 0..3 {
        world.send(client, OpCode::Sync, &PathOnly { path: "/".into() });
        world.send(client, OpCode::Sync, &PathOnly { path: "/".into() });
        world.read(client, OpCode::GetData, "/small", false);
    }
    world.sync();
    assert_eq!(world.weight_under_way(client), 0);
    let mut frames = world.frames(client);
    while !world.is_receptive(client) {
        assert_eq!(world.closing(client), None);
        world.answer_waiting(client);
        let next = world.frames(client);
        assert!((1..=3).contains(&next.len()));
        frames.extend(next);
    }
    assert_eq!(frames.len(), 1 + 10 + 9);
    assert!(frames.is_sorted_by_key(|frame| frame.xid.0));
    assert_eq!(world.bytes_expected(client), 0);
}

#[test]
fn replies_to_syncs_behind_waiting_reads_count_as_memory() {
    let (mut world, client) = reader();
    ask_for_more_than_expected(&mut world, client, 3);
    let path = format!("/{}", "x".repeat(10 * SIZE)).into();
    world.send(client, OpCode::Sync, &PathOnly { path });
    world.sync();
    assert!(world.memory(client) > 10 * SIZE);
}

#[test]
fn reads_of_a_wide_window_keep_their_margin_after_it_has_narrowed() {
    for (reads, is_cut_off) in [(7, false), (9, true)] {
        let (mut world, client) = reader();
        world.widen_window(client, 2 * SIZE);
        ask_for_more_than_expected(&mut world, client, reads);
        world.set(client, "/small", b"");
        world.widen_window(client, 0);
        world.sync();
        assert_eq!(world.closing(client).is_some(), is_cut_off, "{reads}");
    }
}

/// Returns a client with a persistent watch for `/small`, and another one.
fn watcher_and_writer() -> (World, ClientId, ClientId) {
    let (mut world, client) = reader();
    let (writer, _) = world.connect();
    let watch = WatchOf {
        path: "/small".into(),
        kind: 0,
    };
    world.send(client, OpCode::AddWatch, &watch);
    (world, client, writer)
}

#[test]
fn events_that_a_client_has_read_do_not_count_while_a_long_answer_waits() {
    let (mut world, client, writer) = watcher_and_writer();
    for _ in 0..2 {
        for _ in 0..SIZE / 10 {
            world.set(writer, "/small", b"");
            world.sync();
        }
        assert_eq!(world.closing(client), None);
        world.take_output(client);
        world.send(client, OpCode::MultiRead, &MultiRead(5));
        world.send(client, OpCode::MultiRead, &MultiRead(5));
    }
}

#[test]
fn events_cut_off_a_client_that_does_not_read_them_but_none_that_reads_an_answer() {
    let (mut world, client, writer) = watcher_and_writer();
    // Twice what events may take.
    world.send(client, OpCode::MultiRead, &MultiRead(5));
    world.send(client, OpCode::MultiRead, &MultiRead(5));
    for _ in 0..10 {
        world.set(writer, "/small", b"");
        world.sync();
    }
    assert_eq!(world.closing(client), None);
    assert_eq!(world.frames(client).len(), 3 + 10);
    for _ in 0..5 * SIZE / 30 {
        world.set(writer, "/small", b"");
    }
    world.sync();
    let closing = world.closing(client);
    assert!(matches!(closing, Some(CloseReason::OutputLimit(_))));
}
