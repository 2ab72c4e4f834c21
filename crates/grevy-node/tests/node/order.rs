//! Guarantees to a client: durability before acknowledgement, requests in order, events before
//! data.

use crate::world;
use crate::world::World;
use grevy_node::{ClientId, NodeConfig, Shell as _};
use grevy_proto::acl::perms;
use grevy_proto::request::{Create, PathOnly, SetAcl, WatchOf};
use grevy_proto::{Acl, Id, OpCode, Zxid};
use grevy_tree::Backup;

#[test]
fn nothing_is_acknowledged_or_visible_before_it_is_durable() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let (other, _) = world.connect();
    world.create(client, "/a", 0);
    world.read(other, OpCode::Exists, "/a", false);
    assert_eq!(world.received(client), [""; 0]);
    assert_eq!(world.received(other), ["2 NoNode @0x2"]);
    world.sync();
    assert_eq!(world.received(client), ["1 Ok @0x3"]);
    world.read(other, OpCode::Exists, "/a", false);
    assert_eq!(world.received(other), ["3 Ok @0x3"]);
}

#[test]
fn reads_wait_for_the_writes_before_them_and_not_for_those_behind() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    world.set(client, "/a", b"1");
    let read = world.read(client, OpCode::GetData, "/a", false);
    world.set(client, "/a", b"2");
    world.delete(client, "/a");
    world.read(client, OpCode::GetData, "/a", false);
    assert_eq!(world.received(client), [""; 0]);
    world.sync();
    let frames = world.frames(client);
    let short: Vec<_> = frames.iter().map(world::Frame::short).collect();
    assert_eq!(
        short,
        [
            "1 Ok @0x2",
            "2 Ok @0x3",
            "3 Ok @0x3",
            "4 Ok @0x4",
            "5 Ok @0x5",
            "6 NoNode @0x5"
        ]
    );
    let answer = frames.iter().find(|frame| frame.xid.0 == read).unwrap();
    assert_eq!(answer.body[..5], *b"\0\0\0\x011");
}

#[test]
fn the_event_comes_before_the_data_and_before_the_reply_of_the_write() {
    let mut world = World::new();
    let (writer, _) = world.connect();
    let (watcher, _) = world.connect();
    world.read(writer, OpCode::Exists, "/a", true);
    world.read(watcher, OpCode::Exists, "/a", true);
    world.received(writer);
    world.received(watcher);
    world.create(writer, "/a", 0);
    world.sync();
    world.read(watcher, OpCode::GetData, "/a", true);
    assert_eq!(world.received(writer), ["event 1 /a @0x3", "3 Ok @0x3"]);
    assert_eq!(world.received(watcher), ["event 1 /a @0x3", "4 Ok @0x3"]);
}

#[test]
fn setter_gets_reply_before_other_watchers_get_events() {
    let mut world = World::new();
    let clients: Vec<_> = (0..=100).map(|_| world.connect().0).collect();
    let writer = clients[50];
    world.create(writer, "/a", 0);
    world.sync();
    for client in &clients {
        world.read(*client, OpCode::GetData, "/a", true);
        world.take_output(*client);
    }
    let xid = world.set(writer, "/a", b"1");
    world.read(writer, OpCode::GetData, "/a", true);
    world.sync();
    assert_eq!(world.hurried.take(), [(writer, 1)]);
    let zxid = world.tree.last_zxid();
    for client in clients {
        let event = format!("event 3 /a @{zxid}");
        let expected = match client == writer {
            true => vec![
                event,
                format!("{xid} Ok @{zxid}"),
                format!("{} Ok @{zxid}", xid + 1),
            ],
            false => vec![event],
        };
        assert_eq!(world.received(client), expected);
    }
    // The read behind it has set the only watch that there is.
    world.set(writer, "/a", b"2");
    world.sync();
    assert_eq!(world.hurried.take(), []);
}

#[test]
fn very_many_events_come_before_anybody_reads_the_change() {
    let mut world = World::with(NodeConfig {
        events_at_once: 2,
        ..NodeConfig::default()
    });
    let clients: Vec<_> = (0..5).map(|_| world.connect().0).collect();
    for client in &clients {
        world.read(*client, OpCode::Exists, "/a", true);
        world.take_output(*client);
    }
    let xid = world.create(clients[2], "/a", 0);
    world.sync();
    assert_eq!(world.halves, 2, "pauses between the events");
    for client in &clients {
        let mut expected = vec!["event 1 /a @0x6".to_owned()];
        if *client == clients[2] {
            expected.push(format!("{xid} Ok @0x6"));
        }
        assert_eq!(world.received(*client), expected);
    }
}

/// Has a new session create these ephemeral znodes. Returns its connection.
fn owner_of(world: &mut World, paths: &[String]) -> ClientId {
    let (owner, _) = world.connect();
    for path in paths {
        world.create(owner, path, 1);
        world.sync();
    }
    owner
}

/// Connects a client that watches these paths recursively.
fn watcher_of(world: &mut World, paths: &[&String]) -> ClientId {
    let (watcher, _) = world.connect();
    for path in paths {
        let path = path.as_str().into();
        world.send(watcher, OpCode::AddWatch, &WatchOf { path, kind: 1 });
    }
    world.take_output(watcher);
    watcher
}

#[test]
fn each_watcher_gets_its_own_events_of_a_transaction_in_order() {
    for events_at_once in [1, 3, 100] {
        let mut world = World::with(NodeConfig {
            events_at_once,
            ..NodeConfig::default()
        });
        let paths = ["/a", "/b", "/c", "/d", "/e"].map(String::from);
        let owner = owner_of(&mut world, &paths);
        let [a, b, c, d, e] = &paths;
        // The first two events have the same watchers, and so have the last two.
        let wishes = [&[a, b, d, e][..], &[c], &[a, b, c, d, e], &[d, e]];
        let watchers = wishes.map(|paths| watcher_of(&mut world, paths));
        world.send(owner, OpCode::CloseSession, &());
        world.sync();
        let zxid = world.tree.last_zxid();
        for (watcher, paths) in watchers.into_iter().zip(wishes) {
            let expected = paths.iter().map(|path| format!("event 2 {path} @{zxid}"));
            assert_eq!(world.received(watcher), expected.collect::<Vec<_>>());
        }
    }
}

#[test]
fn many_events_for_one_watcher_are_sent_before_more_are_added() {
    let mut world = World::new();
    // Four of these events are a burst.
    let paths = (0..9).map(|number| format!("/{number}{}", "x".repeat(4096)));
    let owner = owner_of(&mut world, &paths.collect::<Vec<_>>());
    let watchers = [(); 2].map(|()| watcher_of(&mut world, &[&"/".to_owned()]));
    world.send(owner, OpCode::CloseSession, &());
    world.sync();
    let hurried: Vec<_> = world.hurried.take().iter().map(|(id, _)| *id).collect();
    let [first, second] = watchers;
    assert_eq!(hurried, [first, first, second, second]);
    assert_eq!(watchers.map(|id| world.received(id).len()), [9, 9]);
}

#[test]
fn sync_and_ping_wait_for_the_writes_before_them() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    world.send(client, OpCode::Sync, &PathOnly { path: "/".into() });
    world.send(client, OpCode::Ping, &());
    assert_eq!(world.received(client), [""; 0]);
    world.sync();
    assert_eq!(
        world.received(client),
        ["1 Ok @0x2", "2 Ok @0x2", "-2 Ok @0x2"]
    );
    world.send(client, OpCode::Sync, &PathOnly { path: "/".into() });
    assert_eq!(world.received(client), ["4 Ok @0x2"]);
}

#[test]
fn after_a_failure_of_the_storage_nothing_more_is_acknowledged() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    world.node.storage_failed(world.now, "disk full".into());
    world.sync();
    assert_eq!(world.received(client), [""; 0]);
    world.create(client, "/b", 0);
    assert_eq!(world.unsynced(), []);
}

#[test]
fn a_snapshot_has_everything_before_the_log_file_behind_it() {
    let mut world = World::with(NodeConfig {
        snap_count: 8,
        ..NodeConfig::default()
    });
    let (client, _) = world.connect();
    for _ in 0..12 {
        world.create(client, "/a", 0);
    }
    while world.ends.is_empty() {
        assert_eq!(world.snapshots, []);
        world.sync_one();
    }
    // These go into the next file.
    for _ in 0..3 {
        world.create(client, "/a", 0);
    }
    assert_eq!(world.snapshots, [], "some transactions are under way");
    while !world.unsynced().is_empty() {
        world.sync_one();
    }
    assert_eq!(world.ends, [Zxid(13)]);
    assert_eq!(world.snapshots, world.ends);
}

#[test]
fn a_required_snapshot_follows_a_running_one_without_a_further_write() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.node.take_snapshot(&mut world.tree);
    world.create(client, "/a", 0);
    world.sync();
    // A restore requires a snapshot in the same way.
    world.node.files_lost(&mut world.tree);
    for _ in 0..2 {
        while world.tree.snapshot_slice(usize::MAX, &mut Vec::new()) {}
        world.node.snapshot_done(world.now, true);
        world.sync();
    }
    assert_eq!(world.snapshots, [Zxid(1), Zxid(2)]);
}

#[test]
fn only_the_frame_that_needs_them_waits_for_answers() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.set(client, "/", b"1");
    assert!(world.wait_for_answers(client));
    assert!(!world.is_receptive(client));
    world.sync();
    assert!(world.is_receptive(client));
    world.set(client, "/", b"2");
    assert!(world.is_receptive(client));
}

/// Changes two znodes by a restore. Returns how often others could read in between.
fn halves_of_restore(data: &[u8], perms: i32) -> usize {
    let mut worlds = [(&b"x"[..], perms::ALL), (data, perms)].map(|(data, perms)| {
        let mut world = World::new();
        let (client, _) = world.connect();
        for path in ["/a", "/b"] {
            let acl = Acl { perms, ..Acl::OPEN };
            let record = Create {
                path: path.into(),
                data: Some(data),
                acl: vec![acl],
                flags: 0,
            };
            world.send(client, OpCode::Create, &record);
        }
        world.sync();
        world
    });
    let [world, other] = &mut worlds;
    let tree = std::mem::replace(&mut other.tree, World::new().tree);
    let backup = Backup::new(tree, "/").unwrap();
    let mut comparison = world.node.begin_restore().unwrap();
    while comparison.advance(&world.tree, &backup, 100) {}
    let restored = world
        .node
        .restore(world.now, &world.tree, &backup, comparison, false);
    let zxid = restored.unwrap().zxid.expect("a change");
    world.settle();
    world.sync();
    assert!(world.tree.last_zxid() >= zxid);
    world.halves
}

#[test]
fn new_access_control_lists_are_never_seen_early() {
    assert_eq!(halves_of_restore(b"x", perms::READ), 0);
    // Other changes are told from the state before them.
    assert!(halves_of_restore(b"y", perms::ALL) > 0);
}

#[test]
fn others_may_read_between_transactions_that_are_applied_together() {
    let mut world = World::new();
    let (client, _) = world.connect();
    for path in ["/a", "/b", "/c"] {
        world.create(client, path, 0);
    }
    world.sync();
    assert_eq!(world.wholes, [Zxid(2), Zxid(3)]);
}

#[test]
fn others_may_read_between_long_answers_behind_syncs() {
    for (len, pauses) in [(1, 2), (1000, 3)] {
        let mut world = World::new();
        let readers = [(); 3].map(|()| world.connect().0);
        let (writer, _) = world.connect();
        world.set(writer, "/", &vec![b'x'; len]);
        for reader in readers {
            world.send(reader, OpCode::Sync, &PathOnly { path: "/".into() });
            world.read(reader, OpCode::GetData, "/", false);
        }
        world.wholes.clear();
        world.sync();
        assert_eq!(world.wholes.len(), pauses, "{len} bytes");
        assert_eq!(readers.map(|reader| world.frames(reader).len()), [2; 3]);
    }
}

#[test]
fn others_may_read_between_the_answers_to_many_syncs() {
    let mut world = World::new();
    let [reader, writer] = [(); 2].map(|()| world.connect().0);
    world.set(writer, "/", b"x");
    for _ in 0..100 {
        world.send(reader, OpCode::Sync, &PathOnly { path: "/".into() });
    }
    world.wholes.clear();
    world.sync();
    assert!(world.wholes.len() >= 20, "{} pauses", world.wholes.len());
    assert_eq!(world.frames(reader).len(), 100);
}

#[test]
fn others_may_read_while_a_long_access_control_list_is_built_and_freed() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let entry = |n: u32| Acl {
        perms: perms::READ,
        id: Id::new("ip", std::net::Ipv4Addr::from_bits(n).to_string()),
    };
    let set = SetAcl {
        path: "/".into(),
        acl: (0..5000).map(entry).collect(),
        version: -1,
    };
    world.wholes.clear();
    world.send(client, OpCode::SetAcl, &set);
    world.sync();
    assert_eq!((world.wholes, world.halves), (vec![Zxid(1), Zxid(2)], 0));
    assert_eq!(*world.tree.get("/").unwrap().acl(), *set.acl);
}
