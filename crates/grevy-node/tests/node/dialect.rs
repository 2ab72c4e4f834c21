//! The dialect of ClickHouse Keeper, byte by byte.

mod drafts;
mod long_lists;
mod reads;
mod writes;

use crate::world::{Frame, World};
use grevy_node::dialect::Dialect;
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::dialect::{
    API_VERSION, AVAILABILITY_ZONE, CheckStat, FEATURE_FLAGS, FilteredList, Kind,
    ListWithStatAndData, MAX_REQUEST_SIZE, Recursive,
};
use grevy_proto::multi::MultiHeader;
use grevy_proto::request::{Check, Create, Delete, Read, SetAcl};
use grevy_proto::txn::{Txn, TxnEntry};
use grevy_proto::{Acl, Decode, Encode, ErrorCode, Id, OpCode, Reader, Stat};
use std::collections::BTreeMap;

/// A server with the setting on, and a ClickHouse at it that has read the flags.
fn world() -> (World, ClientId) {
    let mut world = World::with(NodeConfig {
        dialect: Some(Dialect::new(true, 1_048_575)),
        output_limit: 100_000,
        ..NodeConfig::default()
    });
    let client = clickhouse(&mut world);
    (world, client)
}

fn clickhouse(world: &mut World) -> ClientId {
    let (client, _) = world.connect();
    world.read(client, OpCode::GetData, FEATURE_FLAGS, false);
    assert_eq!(world.frames(client).len(), 1);
    client
}

/// Sends a request and returns the answer.
fn ask(world: &mut World, client: ClientId, op: OpCode, record: &impl Encode) -> Frame {
    world.send(client, op, record);
    world.sync();
    world.frames(client).pop().expect("an answer")
}

fn outcome(world: &mut World, client: ClientId, op: OpCode, record: &impl Encode) -> ErrorCode {
    ask(world, client, op, record).err
}

fn create(world: &mut World, paths: &[&str]) {
    let (client, _) = world.connect();
    for path in paths {
        let ephemeral = i32::from(path.ends_with('~'));
        world.create(client, path, ephemeral);
    }
    world.sync();
    let frames = world.frames(client);
    assert!(frames.iter().all(|frame| frame.err == ErrorCode::Ok));
}

/// Lets nobody read a znode.
fn hide(world: &mut World, path: &str) {
    let (client, _) = world.connect();
    let acl = vec![Acl {
        perms: 31,
        id: Id::new("digest", "somebody:else"),
    }];
    let version = -1;
    let path = path.into();
    let request = SetAcl { path, acl, version };
    assert_eq!(
        outcome(world, client, OpCode::SetAcl, &request),
        ErrorCode::Ok
    );
}

fn list(path: &str, kind: Kind) -> FilteredList<'_> {
    FilteredList {
        path: path.into(),
        watch: false,
        kind,
    }
}

fn names(body: &[u8]) -> Vec<String> {
    let mut reader = Reader::new(body);
    let count = reader.int().expect("a number of names");
    let name = |_| reader.string().unwrap().unwrap().into_owned();
    (0..count).map(name).collect()
}

/// The parts of a request with several reads or writes, written as ClickHouse does.
#[derive(Default)]
struct Parts(Vec<u8>);

impl Parts {
    fn and(mut self, op: OpCode, record: &impl Encode) -> Self {
        let op = op.wire();
        let (done, err) = (false, -1);
        MultiHeader { op, done, err }.encode(&mut self.0);
        record.encode(&mut self.0);
        self
    }
}

impl Encode for Parts {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
        MultiHeader::END.encode(out);
    }
}

fn read(path: &str) -> Read<'_> {
    let watch = false;
    let path = path.into();
    Read { path, watch }
}
