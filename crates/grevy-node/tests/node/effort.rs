//! Writes that take long. The shell decides the next one only when these are applied.

use crate::cluster::{Cluster, create_record};
use crate::world::World;
use grevy_node::effort::LONG;
use grevy_node::{ClientId, NodeConfig};
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::{Create, Delete, SetAcl, SetData, WatchOf};
use grevy_proto::{Acl, Encode, Id, OpCode};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

/// A list of more than [`LONG`] bytes.
fn long_list() -> Vec<Acl> {
    let entry = |number: usize| Acl {
        perms: 1,
        id: Id::new("ip", format!("10.0.{}.{}", number / 256, number % 256)),
    };
    (0..4000).map(entry).chain([Acl::OPEN]).collect()
}

/// Starts three servers, and opens a session at a follower.
fn client_at_follower() -> (Cluster, usize, ClientId) {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.start_all();
    cluster.all_serve(PATIENCE);
    let follower = (cluster.leader().unwrap() + 1) % 3;
    let client = cluster.connect(follower);
    cluster.run_until("a session", PATIENCE, |c| {
        c.session(follower, client).is_some()
    });
    (cluster, follower, client)
}

fn assert_long_until_applied(world: &mut World) {
    assert!(world.node.long_writes() >= LONG);
    world.sync();
    assert_eq!(world.node.long_writes(), 0);
}

#[test]
fn others_may_read_while_the_long_list_of_a_deleted_znode_is_freed() {
    for (acl, pauses) in [(vec![Acl::OPEN], 0), (long_list(), 1)] {
        let mut world = World::new();
        let (client, _) = world.connect();
        let create = Create {
            path: "/a".into(),
            data: None,
            acl,
            flags: 0,
        };
        world.send(client, OpCode::Create, &create);
        world.sync();
        world.wholes.clear();
        world.delete(client, "/a");
        world.sync();
        assert!(world.tree.get("/a").is_none());
        assert_eq!(world.wholes.len(), pauses);
    }
}

#[test]
fn long_access_control_lists_make_long_writes() {
    let mut world = World::new();
    let (client, _) = world.connect();
    for (path, op) in [("/a", OpCode::Create), ("/b", OpCode::Create2)] {
        let create = Create {
            path: path.into(),
            data: None,
            acl: long_list(),
            flags: 0,
        };
        world.send(client, op, &create);
        assert_long_until_applied(&mut world);
    }
    let set = SetAcl {
        path: "/a".into(),
        acl: long_list(),
        version: -1,
    };
    world.send(client, OpCode::SetAcl, &set);
    assert_long_until_applied(&mut world);
}

#[test]
fn long_data_makes_no_long_write() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let data = vec![7; 4 * LONG];
    let create = Create {
        path: "/a".into(),
        data: Some(&data),
        acl: vec![Acl::OPEN],
        flags: 0,
    };
    world.send(client, OpCode::Create, &create);
    world.set(client, "/a", &data);
    assert_eq!(world.unsynced().len(), 2);
    assert_eq!(world.node.long_writes(), 0);
}

#[test]
fn the_end_of_a_session_with_many_ephemeral_znodes_is_a_long_write() {
    let mut world = World::new();
    let (client, _) = world.connect();
    for number in 0..2000 {
        world.create(client, &format!("/{number:08}"), 1);
        world.sync();
    }
    world.send(client, OpCode::CloseSession, &());
    assert_long_until_applied(&mut world);
}

#[test]
fn the_end_of_a_large_session_is_long_if_its_transaction_lists_no_paths() {
    let mut config = NodeConfig::default();
    config.prepare.close_session_paths = false;
    let mut world = World::with(config);
    for (ephemerals, len, is_long) in [(10, 1, false), (2000, 1, true), (10, 60_000, true)] {
        let (client, _) = world.connect();
        for number in 0..ephemerals {
            world.create(client, &format!("/{number:x>len$}"), 1);
            world.sync();
        }
        world.send(client, OpCode::CloseSession, &());
        assert_eq!(world.node.long_ends(&world.tree) >= LONG, is_long);
        world.sync();
        assert_eq!(world.node.long_ends(&world.tree), 0);
    }
}

#[test]
fn a_follower_counts_the_end_of_a_large_session_before_its_leader_answers() {
    let (mut cluster, follower, client) = client_at_follower();
    for path in (0..2000).map(|number| format!("/{number}")) {
        cluster.request(follower, client, OpCode::Create, &create_record(&path, 1));
        cluster.run_until("the znode", PATIENCE, |c| c.exists(follower, &path));
    }
    cluster.request(follower, client, OpCode::CloseSession, &[]);
    assert!(cluster.long_ends(follower) >= LONG);
    cluster.run_until("the end", PATIENCE, |c| !c.exists(follower, "/0"));
    assert_eq!(cluster.long_ends(follower), 0);
}

#[test]
fn a_follower_counts_long_lists_and_no_long_data_before_its_leader_answers() {
    let (mut cluster, follower, client) = client_at_follower();
    let data = vec![7; 2 * LONG];
    let set = SetData {
        path: "/".into(),
        data: Some(&data),
        version: -1,
    };
    cluster.request(follower, client, OpCode::SetData, &set.to_bytes());
    assert_eq!(cluster.long_writes(follower), 0);
    let set = SetAcl {
        path: "/".into(),
        acl: long_list(),
        version: -1,
    };
    cluster.request(follower, client, OpCode::SetAcl, &set.to_bytes());
    assert!(cluster.long_writes(follower) >= LONG);
}

/// Returns two sessions without clients, whose ends cause 8,000 events each. Both are due after three ticks.
fn with_many_watchers(are_lasting: bool) -> (World, Duration) {
    let (mut world, tick) = (World::new(), NodeConfig::default().tick);
    for name in ["a", "b"] {
        let (client, _) = world.connect_for(2 * tick);
        for number in 0..10 {
            world.create(client, &format!("/{name}{number}"), 1);
            world.sync();
        }
        world.disconnect(client);
    }
    for _ in 0..800 {
        let (watcher, _) = world.connect_for(10 * tick);
        if are_lasting {
            let path = "/".into();
            world.send(watcher, OpCode::AddWatch, &WatchOf { path, kind: 1 });
            continue;
        }
        for number in 0..10 {
            world.read(watcher, OpCode::Exists, &format!("/a{number}"), true);
            world.read(watcher, OpCode::Exists, &format!("/b{number}"), true);
        }
    }
    (world, tick)
}

#[test]
fn sessions_with_many_watchers_that_are_due_together_expire_one_after_another() {
    for are_lasting in [true, false] {
        let (mut world, tick) = with_many_watchers(are_lasting);
        world.expire(3 * tick);
        world.expire(Duration::from_millis(1));
        assert_eq!(world.unsynced().len(), 1, "other writes may go in between");
        world.advance(Duration::from_millis(10));
        assert!(world.tree.get("/a0").is_none() && world.tree.get("/b0").is_none());
    }
}

/// Returns the weight of a request, and lets it take effect.
fn weight_of(world: &mut World, client: ClientId, send: impl FnOnce(&mut World) -> i32) -> usize {
    send(world);
    let weight = world.weight_under_way(client);
    world.sync();
    weight
}

/// A multi that deletes two znodes.
struct Deletions([&'static str; 2]);

impl Encode for Deletions {
    fn encode(&self, out: &mut Vec<u8>) {
        let delete = |path: &'static str| {
            let (path, version) = (path.into(), -1);
            MultiOp::Delete(Delete { path, version })
        };
        encode_multi(&self.0.map(delete), out);
    }
}

/// Returns a client with three ephemeral znodes below `/d`, whose children 800 others watch.
fn with_watched_children() -> (World, ClientId) {
    let mut world = World::new();
    let (client, _) = world.connect();
    for (path, flags) in [("/d", 0), ("/d/a", 1), ("/d/b", 1), ("/d/c", 1)] {
        world.create(client, path, flags);
    }
    world.sync();
    for _ in 0..800 {
        let (watcher, _) = world.connect();
        world.read(watcher, OpCode::GetChildren, "/d", true);
    }
    (world, client)
}

#[test]
fn a_crowd_that_watches_the_children_of_a_znode_adds_weight_once_to_a_request() {
    type Send = fn(&mut World, ClientId) -> i32;
    let cases: [(Send, usize); 5] = [
        (|it, client| it.set(client, "/d/a", b""), 0),
        (|it, client| it.create(client, "/d/new", 0), 1),
        (|it, client| it.delete(client, "/d/a"), 1),
        (
            |it, client| it.send(client, OpCode::Multi, &Deletions(["/d/a", "/d/b"])),
            1,
        ),
        (|it, client| it.send(client, OpCode::CloseSession, &()), 1),
    ];
    for (number, (send, crowds)) in cases.into_iter().enumerate() {
        let (mut world, client) = with_watched_children();
        let weight = weight_of(&mut world, client, |it| send(it, client));
        assert_eq!(weight / 800_000, crowds, "case {number}: {weight}");
    }
}

#[test]
fn only_the_first_of_many_writers_below_a_watched_znode_pays_for_its_crowd() {
    let (mut world, _) = with_watched_children();
    let clients = [(); 3].map(|()| world.connect().0);
    let crowds = clients.map(|client| {
        (0..2).for_each(|_| _ = world.create(client, "/d/member", 2));
        world.weight_under_way(client) / 800_000
    });
    assert_eq!(crowds, [1, 0, 0]);
}

#[test]
fn a_deletion_weighs_as_much_as_the_data_that_it_frees() {
    let mut world = World::new();
    let (client, _) = world.connect();
    for path in ["/a", "/b", "/c"] {
        world.create(client, path, 0);
        world.set(client, path, &vec![7; 500_000]);
        world.sync();
    }
    let alone = weight_of(&mut world, client, |it| it.delete(client, "/a"));
    let multi = Deletions(["/b", "/c"]);
    let in_multi = weight_of(&mut world, client, |it| {
        it.send(client, OpCode::Multi, &multi)
    });
    let missing = weight_of(&mut world, client, |it| it.delete(client, "/a"));
    assert_eq!([alone, in_multi, missing].map(|it| it / 500_000), [1, 2, 0]);
}

#[test]
fn shorter_deletions_and_ends_of_sessions_weigh_their_data_too() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let fill = |world: &mut World, path, flags, len| {
        world.create(client, path, flags);
        world.set(client, path, &vec![7; len]);
        world.sync();
    };
    fill(&mut world, "/a", 0, 60_000);
    assert!(weight_of(&mut world, client, |it| it.delete(client, "/a")) > 60_000);
    fill(&mut world, "/c", 1, 500_000);
    let close = |it: &mut World| it.send(client, OpCode::CloseSession, &());
    assert!(weight_of(&mut world, client, close) > 500_000);
}

#[test]
fn sessions_with_much_data_that_are_due_together_leave_room_for_other_writes() {
    let (mut world, tick) = (World::new(), NodeConfig::default().tick);
    for number in 0..12 {
        let (client, _) = world.connect_for(2 * tick);
        for path in ["a", "b", "c"].map(|name| format!("/{name}{number}")) {
            world.create(client, &path, 1);
            world.set(client, &path, &vec![7; 1_000_000]);
            world.sync();
        }
        world.disconnect(client);
    }
    world.expire(3 * tick);
    let first = world.unsynced().len();
    world.expire(Duration::ZERO);
    assert!((1..12).contains(&first) && world.unsynced().len() == first);
}

#[test]
fn sessions_that_are_a_tick_late_expire_at_once_whatever_their_events() {
    let (mut world, tick) = with_many_watchers(true);
    world.expire(5 * tick);
    world.expire(Duration::ZERO);
    assert_eq!(world.unsynced().len(), 2);
}

#[test]
fn large_sessions_that_are_due_together_expire_one_after_another() {
    let (mut world, tick) = with_two_left_sessions(1);
    world.expire(4 * tick);
    world.expire(Duration::from_millis(1));
    assert_eq!(world.unsynced().len(), 1, "other writes may go in between");
    world.advance(Duration::from_millis(10));
    assert!(world.tree.get("/a0").is_none() && world.tree.get("/b0").is_none());
}

/// Returns two sessions without clients, each with 3,000 znodes whose names have this length. Both are due after three ticks.
fn with_two_left_sessions(len: usize) -> (World, Duration) {
    let (mut world, tick) = (World::new(), NodeConfig::default().tick);
    for name in ["a", "b"] {
        let (client, _) = world.connect_for(2 * tick);
        for number in 0..3000 {
            world.create(client, &format!("/{name}{number:x>len$}"), 1);
            world.sync();
        }
        world.disconnect(client);
    }
    (world, tick)
}

#[test]
fn a_very_large_session_expires_only_when_the_end_of_the_last_one_is_applied() {
    let (mut world, tick) = with_two_left_sessions(100);
    world.expire(3 * tick);
    world.expire(tick / 4);
    assert_eq!(world.unsynced().len(), 1);
    world.sync();
    world.advance(Duration::from_millis(10));
    assert_eq!(world.tree.ephemeral_owners().count(), 0);
}

#[test]
fn a_small_session_expires_on_time_behind_large_ones() {
    let (mut world, tick) = with_two_left_sessions(100);
    let (_, small) = world.connect_for(3 * tick);
    world.expire(3 * tick);
    world.expire(tick);
    assert_eq!(world.expired[1..], [small]);
}

#[test]
fn a_large_session_that_is_resumed_while_it_waits_for_its_end_gets_a_new_timeout() {
    let (mut world, tick) = with_two_left_sessions(100);
    world.expire(3 * tick);
    world.sync();
    let session = world.tree.ephemeral_owners().next().unwrap();
    let client = world.accept();
    world.handshake(client, session, session.password(), 2 * tick);
    let has_expired = [1, 2].map(|ticks| {
        world.advance(ticks * tick);
        world.expired.contains(&session)
    });
    assert_eq!(has_expired, [false, true]);
}
