//! Events that have many watchers: they are collected across transactions, and stored once.

use crate::world::World;
use grevy_node::{ClientId, NodeConfig};
use grevy_proto::acl::perms;
use grevy_proto::request::{Create, WatchOf};
use grevy_proto::{Acl, Id, OpCode, Zxid};

const WATCHERS: usize = 20;

/// Connects clients that watch everything.
fn crowd(world: &mut World) -> [ClientId; WATCHERS] {
    [(); WATCHERS].map(|()| {
        let (watcher, _) = world.connect();
        let path = "/".into();
        world.send(watcher, OpCode::AddWatch, &WatchOf { path, kind: 1 });
        world.take_output(watcher);
        watcher
    })
}

/// The zxids of the next transactions.
fn next_zxids(world: &World) -> impl Iterator<Item = Zxid> + use<> {
    (world.tree.last_zxid().0 + 1..).map(Zxid)
}

#[test]
fn events_of_writes_that_are_applied_together_are_stored_once() {
    let mut world = World::new();
    let (watchers, (writer, _)) = (crowd(&mut world), world.connect());
    let zxids = next_zxids(&world).take(20);
    let expected: Vec<_> = zxids.map(|zxid| format!("event 3 / @{zxid}")).collect();
    for _ in &expected {
        world.set(writer, "/", b"");
    }
    world.sync();
    for watcher in watchers {
        assert!(world.shared_output(watcher) > 500);
        assert_eq!(world.received(watcher), expected);
    }
}

#[test]
fn events_of_a_crowd_are_stored_once_although_each_znode_has_further_watchers() {
    let mut world = World::new();
    let [owner, lister, reader] = [(); 3].map(|()| world.connect().0);
    let paths: Vec<_> = (100..400).map(|number| format!("/{number}")).collect();
    for path in &paths {
        world.create(owner, path, 1);
        world.sync();
    }
    for path in paths.iter().step_by(2) {
        world.read(reader, OpCode::GetData, path, true);
    }
    let watchers = crowd(&mut world);
    for client in [lister, watchers[0]] {
        let path = "/".into();
        world.send(client, OpCode::AddWatch, &WatchOf { path, kind: 0 });
    }
    for client in [lister, reader, watchers[0]] {
        world.take_output(client);
    }
    world.send(owner, OpCode::CloseSession, &());
    world.sync();

    let zxid = world.tree.last_zxid();
    let deleted = |path: &String| format!("event 2 {path} @{zxid}");
    let listed = format!("event 4 / @{zxid}");
    let all: Vec<_> = paths.iter().map(deleted).collect();
    for watcher in &watchers[1..] {
        assert!(world.shared_output(*watcher) > 30 * paths.len());
        assert_eq!(world.received(*watcher), all);
    }
    let both = all.iter().flat_map(|it| [it.clone(), listed.clone()]);
    assert_eq!(world.received(watchers[0]), both.collect::<Vec<_>>());
    assert_eq!(world.received(lister), vec![listed; paths.len()]);
    let every_second: Vec<_> = all.into_iter().step_by(2).collect();
    assert_eq!(world.received(reader), every_second);
}

#[test]
fn watchers_that_write_get_each_reply_behind_the_events_so_far() {
    let mut world = World::new();
    let watchers = crowd(&mut world);
    let writers = [0, 0, 1, 0, 2, 2, 1, 3, 0, 0, 0, 4].map(|at| watchers[at]);
    let zxids = next_zxids(&world);
    let write = |(writer, zxid)| (writer, world.set(writer, "/", b""), zxid);
    let writes: Vec<_> = writers.into_iter().zip(zxids).map(write).collect();
    world.sync();
    for watcher in watchers {
        let mut expected = Vec::new();
        for (writer, xid, zxid) in &writes {
            expected.push(format!("event 3 / @{zxid}"));
            expected.extend((*writer == watcher).then(|| format!("{xid} Ok @{zxid}")));
        }
        assert_eq!(world.received(watcher), expected);
    }
}

#[test]
fn nobody_reads_a_state_whose_events_are_still_collected() {
    let mut world = World::new();
    let (_, (writer, _)) = (crowd(&mut world), world.connect());
    let (zxid, frames) = (world.tree.last_zxid(), world.frames_so_far());
    world.frames_at_wholes = Some(Vec::new());
    for _ in 0..1000 {
        world.set(writer, "/", b"");
    }
    world.sync();
    assert!((1..500).contains(&world.wholes.len()));
    for (state, sent) in world.wholes.iter().zip(world.frames_at_wholes.unwrap()) {
        let writes = (state.0 - zxid.0) as u64;
        assert_eq!(sent - frames, writes * (WATCHERS as u64 + 1));
    }
}

#[test]
fn collected_events_reach_only_those_who_may_read_each_znode() {
    let mut world = World::new();
    let (watchers, (writer, _)) = (crowd(&mut world), world.connect());
    let list = |address: &str| {
        let id = Id::new("ip", address.to_owned());
        vec![Acl {
            perms: perms::ALL,
            id,
        }]
    };
    let (here, elsewhere) = (list("127.0.0.1"), list("10.0.0.1"));
    let open = vec![Acl::OPEN];
    let lists = [&here, &elsewhere, &here, &here, &open, &elsewhere, &open];
    let mut expected = Vec::new();
    for (acl, zxid) in lists.into_iter().zip(next_zxids(&world)) {
        let path = format!("/{zxid}");
        expected.extend((*acl != elsewhere).then(|| format!("event 1 {path} @{zxid}")));
        let create = Create {
            path: path.into(),
            data: None,
            acl: acl.clone(),
            flags: 0,
        };
        world.send(writer, OpCode::Create, &create);
    }
    world.sync();
    for watcher in watchers {
        assert_eq!(world.received(watcher), expected);
    }
}

#[test]
fn a_watcher_that_reads_no_shared_events_is_cut_off_at_its_limit() {
    let mut world = World::with(NodeConfig {
        output_limit: 4000,
        ..NodeConfig::default()
    });
    let ([stuck, reader, ..], (writer, _)) = (crowd(&mut world), world.connect());
    for _ in 0..10 {
        for _ in 0..20 {
            world.set(writer, "/", b"");
        }
        world.sync();
        assert_eq!(world.received(reader).len(), 20);
    }
    assert!(world.closing(stuck).is_some());
    assert_eq!(world.shared_output(stuck), 0);
}

#[test]
fn shared_events_are_sent_before_one_transaction_brings_them_to_the_limit() {
    let mut world = World::with(NodeConfig {
        output_limit: 128 << 10,
        ..NodeConfig::default()
    });
    let (owner, _) = world.connect();
    for number in 0..24 {
        world.create(owner, &format!("/{number}{}", "x".repeat(4096)), 1);
        world.sync();
    }
    let [watcher, ..] = crowd(&mut world);
    world.send(owner, OpCode::CloseSession, &());
    world.sync();
    let hurried = world.hurried.take();
    let times = hurried.iter().filter(|(id, _)| *id == watcher).count();
    assert_eq!(times, 5, "each run of four events but the first");
}

#[test]
fn one_write_with_many_watchers_lets_no_more_other_writes_keep_readers_waiting() {
    let mut world = World::new();
    let (writer, _) = world.connect();
    for path in ["/watched", "/other"] {
        world.create(writer, path, 0);
        world.sync();
    }
    for _ in 0..500 {
        let (watcher, _) = world.connect();
        world.read(watcher, OpCode::GetData, "/watched", true);
    }
    let before = world.tree.last_zxid();
    world.set(writer, "/watched", b"");
    for _ in 0..100 {
        world.set(writer, "/other", b"");
    }
    world.sync();
    assert!(world.wholes[0].0 - before.0 <= 4);
}
