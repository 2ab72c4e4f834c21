//! Answers whose data stay in the tree's memory.

use crate::world::World;
use grevy_node::ClientId;
use grevy_node::connection::OutputBuffer;
use grevy_proto::reply::GetDataResponse;
use grevy_proto::{Decode, OpCode};
use grevy_tree::LongData;

const LEN: usize = 100_000;

/// Returns a world in which `/a` has so many ones, and their writer.
fn with_value(len: usize) -> (World, ClientId) {
    let mut world = World::new();
    let (writer, _) = world.connect();
    world.create(writer, "/a", 0);
    world.set(writer, "/a", &vec![1; len]);
    world.sync();
    (world, writer)
}

fn reader(world: &mut World) -> ClientId {
    let (client, _) = world.connect();
    world.read(client, OpCode::GetData, "/a", false);
    client
}

/// Returns the memory of a client's output, in tenths of the value.
fn tenths(world: &World, client: ClientId) -> usize {
    world.with_output(client, OutputBuffer::recount_data);
    world.with_output(client, |output| output.memory() * 10 / LEN)
}

#[test]
fn unsent_answers_keep_the_value_of_their_time() {
    for len in [LongData::SHORTEST - 1, LongData::SHORTEST, LEN] {
        let (mut world, writer) = with_value(len);
        let client = reader(&mut world);
        world.set(writer, "/a", &vec![2; len]);
        world.sync();
        world.read(client, OpCode::GetData, "/a", false);
        world.delete(writer, "/a");
        world.sync();
        let frames = world.frames(client);
        assert_eq!(frames.len(), 2);
        for (frame, version) in frames.iter().zip(1..) {
            let answer = GetDataResponse::from_bytes(&frame.body).unwrap();
            assert!(answer.data == Some(&vec![version; len]));
            assert_eq!(answer.stat.version, version.into());
        }
    }
}

#[test]
fn readers_of_one_value_share_its_count() {
    let (mut world, _) = with_value(LEN);
    let [first, second] = [(); 2].map(|()| reader(&mut world));
    assert_eq!([first, second].map(|it| tenths(&world, it)), [5, 5]);
    world.take_output(first);
    assert_eq!(tenths(&world, second), 10);
}

#[test]
fn a_waived_value_counts_again_after_a_write() {
    let (mut world, writer) = with_value(LEN);
    let client = reader(&mut world);
    let has_lapsed = |world: &World| world.with_output(client, |it| it.has_lapsed_waiver());
    world.with_output(client, OutputBuffer::waive_data);
    assert_eq!((tenths(&world, client), has_lapsed(&world)), (0, false));
    world.set(writer, "/a", b"");
    world.sync();
    assert_eq!((tenths(&world, client), has_lapsed(&world)), (10, true));
}

#[test]
fn a_long_list_can_be_compared_although_a_long_value_follows() {
    let (mut world, writer) = with_value(LEN);
    world.create(writer, &format!("/a/{}", "x".repeat(LEN)), 0);
    world.sync();
    let (client, _) = world.connect();
    world.read(client, OpCode::GetChildren, "/a", false);
    world.read(client, OpCode::GetData, "/a", false);
    assert!(world.with_output(client, |it| it.uncompared()) > 2 * LEN);
    let frames = world.frames(client);
    let answer = GetDataResponse::from_bytes(&frames[1].body).unwrap();
    assert!(answer.data == Some(&[1; LEN]));
}

#[test]
fn reads_between_writes_are_all_answered_although_another_client_has_made_the_value_long() {
    // A list before the values makes the first ones copies.
    for name_len in [1, LEN] {
        let (mut world, writer) = with_value(10);
        world.create(writer, &format!("/a/{}", "x".repeat(name_len)), 0);
        world.sync();
        let (client, _) = world.connect();
        world.read(client, OpCode::GetChildren, "/a", false);
        world.set(writer, "/a", &vec![2; 10 * LEN]);
        for _ in 0..50 {
            world.set(client, "/", b"");
            world.read(client, OpCode::GetData, "/a", false);
        }
        world.set(client, "/", b"");
        world.sync();
        assert_eq!(world.closing(client), None);
        assert!(tenths(&world, client) < 2000);
        let frames = world.frames(client);
        assert_eq!(
            frames.iter().filter(|it| it.body.len() > 10 * LEN).count(),
            50
        );
    }
}
