//! Clients that come back and ask what their persistent watches have missed.

use crate::world;
use crate::world::World;
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::missed::{Missed, QUESTION};
use grevy_proto::request::{Auth, Create, SetWatches, SetWatches2};
use grevy_proto::{Acl, Decode, Encode, Id, OpCode, Zxid};

/// A setWatches2 for one recursive watch, with or without the question.
pub struct Returning {
    since: Zxid,
    path: &'static str,
    asks: bool,
}

impl Returning {
    /// Asks what a watch on the root has missed.
    pub fn asking(since: Zxid) -> Self {
        let (path, asks) = ("/", true);
        Self { since, path, asks }
    }
}

impl Encode for Returning {
    fn encode(&self, out: &mut Vec<u8>) {
        let standard = SetWatches {
            relative_zxid: self.since,
            data: vec!["/a".into()],
            exist: Vec::new(),
            child: Vec::new(),
        };
        SetWatches2 {
            standard,
            persistent: Vec::new(),
            persistent_recursive: vec![self.path.into()],
        }
        .encode(out);
        if self.asks {
            out.extend_from_slice(&QUESTION);
        }
    }
}

fn back(world: &mut World, client: ClientId, since: Zxid, asks: bool) -> i32 {
    let path = "/";
    let returning = Returning { since, path, asks };
    world.send(client, OpCode::SetWatches2, &returning)
}

/// The events in the answer, in short; `None`: the server does not know.
fn told(world: &mut World, client: ClientId) -> Option<Vec<String>> {
    let frames = world.frames(client);
    let answer = frames.iter().find(|frame| frame.xid.0 > 0);
    let missed = Missed::from_bytes(&answer.expect("an answer").body).unwrap();
    let events = missed.events.iter();
    let events = events.map(|event| format!("{} {}{}", event.zxid.0, event.kind, event.path));
    missed.is_known.then(|| events.collect())
}

#[test]
fn missed_events_come_before_everything_that_is_new() {
    let mut world = World::new();
    let (writer, _) = world.connect();
    let (client, _) = world.connect();
    world.create(writer, "/a", 0);
    world.sync();
    let since = world.tree.last_zxid();
    world.set(writer, "/a", b"1");
    world.delete(writer, "/a");
    world.sync();
    let xid = back(&mut world, client, since, true);
    world.create(writer, "/b", 0);
    world.sync();
    assert!(!world.is_receptive(client));
    assert_eq!(world.received(client), [""; 0]);
    world.look_back();
    assert!(world.is_receptive(client));
    let zxid = since.0;
    let frames = world.frames(client);
    let short: Vec<String> = frames.iter().map(world::Frame::short).collect();
    let expected = [
        // The one-time watch on /a.
        "event 2 /a @0xffffffffffffffff".to_owned(),
        format!("{xid} Ok @0x{:x}", zxid + 2),
        format!("event 1 /b @0x{:x}", zxid + 3),
    ];
    assert_eq!(short, expected);
    let missed = Missed::from_bytes(&frames[1].body).unwrap();
    let kinds: Vec<_> = missed.events.iter().map(|e| (e.zxid.0, e.kind)).collect();
    assert_eq!(kinds, [(zxid + 1, 3), (zxid + 2, 2)]);
}

#[test]
fn events_that_are_kept_back_count_as_expected_output() {
    let mut world = World::new();
    let ((writer, _), (client, _)) = (world.connect(), world.connect());
    back(&mut world, client, Zxid(0), true);
    world.create(writer, &format!("/{}", "x".repeat(10_000)), 0);
    world.sync();
    assert!(world.bytes_expected(client) > 10_000);
    world.look_back();
    assert_eq!(world.bytes_expected(client), 0);
}

#[test]
fn short_waiting_reads_count_with_their_entries() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    for _ in 0..500 {
        world.read(client, OpCode::Exists, "/", false);
    }
    // Each frame has 14 bytes.
    assert!(world.memory(client) > 500 * 40);
}

#[test]
fn kept_events_and_waiting_reads_count_as_memory_of_their_connections() {
    let mut world = World::new();
    let ((writer, _), (client, _)) = (world.connect(), world.connect());
    back(&mut world, client, Zxid(0), true);
    let path = format!("/{}", "x".repeat(10_000));
    world.create(writer, &path, 0);
    let before = world.memory(writer);
    world.read(writer, OpCode::Exists, &path, false);
    assert!(world.memory(writer) > before + 10_000);
    world.sync();
    assert!(world.memory(client) > 10_000);
}

#[test]
fn events_that_are_kept_back_for_many_clients_are_stored_once() {
    let mut world = World::new();
    let (writer, _) = world.connect();
    let clients = [(); 20].map(|()| world.connect().0);
    for client in clients {
        back(&mut world, client, Zxid(0), true);
    }
    let paths = ["a", "b"].map(|name| format!("/{}", name.repeat(10_000)));
    for path in &paths {
        world.create(writer, path, 0);
        world.sync();
    }
    world.look_back();
    for client in clients {
        assert!(world.shared_output(client) > 20_000);
        let received = world.received(client);
        assert!(received[1].contains("Ok"), "the answer comes first");
        assert!(received[2].contains(&paths[0]) && received[3].contains(&paths[1]));
    }
}

#[test]
fn a_client_that_asks_cannot_watch_very_long_paths_either() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let returning = Returning {
        since: world.tree.last_zxid(),
        path: format!("/{}", "x".repeat(16 << 20)).leak(),
        asks: true,
    };
    world.send(client, OpCode::SetWatches2, &returning);
    assert_eq!(world.closing(client), Some(CloseReason::LongWatches));
}

#[test]
fn nobody_learns_of_znodes_that_it_could_not_read() {
    let mut world = World::new();
    let (writer, _) = world.connect();
    let auth = |secret: &'static [u8]| Auth {
        kind: 0,
        scheme: "digest".into(),
        auth: Some(secret),
    };
    world.send(writer, OpCode::Auth, &auth(b"ann:a"));
    let own = Create {
        path: "/own".into(),
        data: None,
        acl: vec![Acl {
            perms: 31,
            id: Id::new("auth", ""),
        }],
        flags: 0,
    };
    world.send(writer, OpCode::Create, &own);
    world.sync();
    let since = world.tree.last_zxid();
    world.create(writer, "/all", 0);
    world.delete(writer, "/own");
    world.sync();
    let last = world.tree.last_zxid().0;
    for (secret, expected) in [
        (&b"eve:e"[..], vec![format!("{} 1/all", last - 1)]),
        (
            b"ann:a",
            vec![format!("{} 1/all", last - 1), format!("{last} 2/own")],
        ),
    ] {
        let (client, _) = world.connect();
        world.send(client, OpCode::Auth, &auth(secret));
        world.frames(client);
        let until = world.tree.last_zxid();
        back(&mut world, client, since, true);
        assert_eq!(world.asks[0].until, until);
        world.look_back();
        assert_eq!(told(&mut world, client), Some(expected));
    }
}

#[test]
fn the_question_waits_for_earlier_writes() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let since = world.tree.last_zxid();
    world.create(client, "/a", 0);
    back(&mut world, client, since, true);
    assert!(!world.is_receptive(client));
    world.sync();
    assert!(world.is_receptive(client));
    world.frames(client);
    let (_, frame) = world.later.pop().expect("the question");
    world.frame(client, &frame);
    world.look_back();
    let last = world.tree.last_zxid().0;
    assert_eq!(told(&mut world, client), Some(vec![format!("{last} 1/a")]));
}

#[test]
fn a_log_that_begins_too_late_tells_nothing() {
    let mut world = World::new();
    let (client, _) = world.connect();
    let since = world.tree.last_zxid();
    for path in ["/a", "/b", "/c"] {
        world.create(client, path, 0);
    }
    world.sync();
    world.frames(client);
    world.log.drain(..world.log.len() - 2);
    back(&mut world, client, since, true);
    world.look_back();
    assert_eq!(told(&mut world, client), None);
    back(&mut world, client, Zxid(since.0 + 100), true);
    assert_eq!(
        told(&mut world, client),
        None,
        "the client has seen a later state"
    );
}

#[test]
fn clients_that_do_not_ask_get_events_if_the_server_is_told_so() {
    for tells_missed_events in [false, true] {
        let mut world = World::with(NodeConfig {
            tells_missed_events,
            ..NodeConfig::default()
        });
        let (client, _) = world.connect();
        world.create(client, "/a", 0);
        world.sync();
        let since = world.tree.last_zxid();
        world.set(client, "/a", b"1");
        world.create(client, "/b", 0);
        world.sync();
        world.frames(client);
        let xid = back(&mut world, client, since, false);
        world.look_back();
        let last = world.tree.last_zxid().0;
        let answer = format!("{xid} Ok @0x{last:x}");
        let expected = match tells_missed_events {
            false => vec!["event 3 /a @0xffffffffffffffff".to_owned(), answer],
            true => vec![
                format!("event 3 /a @0x{:x}", last - 1),
                format!("event 1 /b @0x{last:x}"),
                answer,
            ],
        };
        assert_eq!(world.received(client), expected);
    }
}
