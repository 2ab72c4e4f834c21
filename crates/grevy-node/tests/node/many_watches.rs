//! A very long setWatches, whose watches are set in slices while others write.

use crate::world::World;
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::missed::QUESTION;
use grevy_proto::request::{SetWatches, SetWatches2};
use grevy_proto::{Encode, OpCode, Xid, Zxid};
use proptest::collection::vec as several;
use proptest::prelude::*;

/// Number of znodes at the start: the paths with the first numbers.
const EXISTING: usize = 6;

/// The bytes of a record.
struct Raw(Vec<u8>);

impl Encode for Raw {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

/// Returns a path that fills a slice. Builds without assertions have longer slices.
fn path(number: usize) -> String {
    let len = if cfg!(debug_assertions) { 40 } else { 40_000 };
    format!("/{number}{}", "x".repeat(len))
}

fn request(since: Zxid, lists: &[Vec<usize>; 5]) -> SetWatches2<'static> {
    let paths = |list: &Vec<usize>| list.iter().map(|it| path(*it).into()).collect();
    let [data, exist, child, persistent, persistent_recursive] = lists.each_ref().map(paths);
    SetWatches2 {
        standard: SetWatches {
            relative_zxid: since,
            data,
            exist,
            child,
        },
        persistent,
        persistent_recursive,
    }
}

/// Returns a request with a data watch for each existing znode.
fn for_all(since: Zxid) -> SetWatches2<'static> {
    request(
        since,
        &[(0..EXISTING).collect(), vec![], vec![], vec![], vec![]],
    )
}

/// Returns a world with some znodes, their writer, and another client.
fn world_with(config: NodeConfig) -> (World, ClientId, ClientId) {
    let mut world = World::with(config);
    let ((writer, _), (client, _)) = (world.connect(), world.connect());
    (0..EXISTING).for_each(|number| _ = world.create(writer, &path(number), 0));
    world.sync();
    (world, writer, client)
}

fn set(world: &mut World, writer: ClientId, number: usize) -> Zxid {
    world.set(writer, &path(number), b"new");
    world.sync();
    world.tree.last_zxid()
}

fn changed(number: usize, zxid: Zxid) -> String {
    format!("event 3 {} @{zxid}", path(number))
}

proptest! {
    #[test]
    fn slices_have_the_effect_of_one_step(
        lists in prop::array::uniform5(several(0..2 * EXISTING, 0..4)),
        missed in 0..EXISTING as i64,
        slices in 0..12usize,
        is_old_form in any::<bool>(),
    ) {
        let [expected, found] = [0, slices].map(|slices| {
            let (mut world, writer, client) = world_with(NodeConfig::default());
            let request = request(Zxid(world.tree.last_zxid().0 - missed), &lists);
            let (op, record) = match is_old_form {
                true => (OpCode::SetWatches, Raw(request.standard.to_bytes())),
                false => (OpCode::SetWatches2, Raw(request.to_bytes())),
            };
            (0..slices).for_each(|_| _ = world.restore_watches_ahead(client, op, &record));
            world.send(client, op, &record);
            for path in (0..2 * EXISTING).map(path) {
                world.create(writer, &path, 0);
                world.create(writer, &format!("{path}/child"), 0);
                world.set(writer, &path, b"new");
                world.sync();
            }
            world.received(client)
        });
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn events_between_slices_come_after_older_missed_ones_and_before_the_reply() {
    let (mut world, writer, client) = world_with(NodeConfig::default());
    let (op, request) = (OpCode::SetWatches2, for_all(world.tree.last_zxid()));
    set(&mut world, writer, 5);
    assert!((0..2).all(|_| world.restore_watches_ahead(client, op, &request)));
    let (first, last) = (set(&mut world, writer, 0), set(&mut world, writer, 4));
    assert_eq!(world.received(client), [""; 0]);
    assert!(world.bytes_expected(client) > path(0).len());
    let xid = world.send(client, op, &request);
    let later = set(&mut world, writer, 1);
    let expected = [
        changed(5, Zxid(-1)),
        changed(0, first),
        changed(4, Zxid(-1)),
        format!("{xid} Ok @{last}"),
        changed(1, later),
    ];
    assert_eq!(world.received(client), expected);
    assert_eq!(world.bytes_expected(client), 0);
}

#[test]
fn only_an_older_deletion_is_told_before_an_event_between_slices() {
    for is_older in [true, false] {
        let (mut world, writer, client) = world_with(NodeConfig::default());
        let (op, request) = (OpCode::SetWatches2, for_all(world.tree.last_zxid()));
        assert!(world.restore_watches_ahead(client, op, &request));
        if !is_older {
            world.set(writer, &path(0), b"new");
        }
        world.delete(writer, &path(5));
        set(&mut world, writer, 0);
        world.send(client, op, &request);
        let deletion = format!("event 2 {} @{}", path(5), Zxid(-1));
        assert_eq!(world.received(client)[usize::from(!is_older)], deletion);
    }
}

#[test]
fn unread_missed_events_do_not_hold_up_further_slices() {
    let (mut world, _, client) = world_with(NodeConfig {
        output_high_water: 50,
        ..NodeConfig::default()
    });
    let (op, request) = (OpCode::SetWatches2, for_all(Zxid(0)));
    for _ in 0..EXISTING - 1 {
        assert!(world.restore_watches_ahead(client, op, &request));
        assert!(world.is_receptive(client));
    }
    world.send(client, op, &request);
    assert!(!world.is_receptive(client));
    assert_eq!(world.frames(client).len(), EXISTING + 1);
}

#[test]
fn too_many_events_between_slices_end_the_connection() {
    let (mut world, writer, client) = world_with(NodeConfig {
        output_limit: 2 * path(0).len(),
        ..NodeConfig::default()
    });
    let (op, request) = (OpCode::SetWatches2, for_all(world.tree.last_zxid()));
    for number in 0..EXISTING - 1 {
        world.restore_watches_ahead(client, op, &request);
        set(&mut world, writer, number);
    }
    let reason = world.closing(client);
    assert!(matches!(reason, Some(CloseReason::OutputLimit(_))));
    assert!(!world.restore_watches_ahead(client, op, &request));
}

#[test]
fn a_malformed_end_sets_no_watch_ahead() {
    let (mut world, writer, client) = world_with(NodeConfig::default());
    let mut record = Raw(for_all(world.tree.last_zxid()).to_bytes());
    record.0.pop();
    assert!(!world.restore_watches_ahead(client, OpCode::SetWatches2, &record));
    world.send(client, OpCode::SetWatches2, &record);
    set(&mut world, writer, 0);
    let frames = world.frames(client);
    assert!(matches!(&frames[..], [it] if it.xid != Xid::NOTIFICATION && it.err.wire() != 0));
}

#[test]
fn a_question_and_a_request_behind_a_write_get_no_slices() {
    let (mut world, _, client) = world_with(NodeConfig::default());
    let (op, request) = (OpCode::SetWatches2, for_all(Zxid(0)));
    let question = Raw([&request.to_bytes()[..], &QUESTION].concat());
    assert!(!world.restore_watches_ahead(client, op, &question));
    world.create(client, "/new", 0);
    assert!(!world.restore_watches_ahead(client, op, &request));
    world.sync();
    assert!(world.restore_watches_ahead(client, op, &request));
}
