//! Changes for the audit log.

use crate::world::World;
use grevy_node::NodeConfig;
use grevy_node::audit::Outcome;
use grevy_proto::multi::{MultiOp, encode_multi};
use grevy_proto::request::{Check, Delete, PathOnly, RequestHeader, SetData};
use grevy_proto::{Encode, OpCode, Xid};

/// A multi that sets `/a` many times, and then the znode at `last`.
struct Sets {
    count: usize,
    last: &'static str,
}

impl Encode for Sets {
    fn encode(&self, out: &mut Vec<u8>) {
        let set = |path: &'static str| {
            MultiOp::SetData(SetData {
                path: path.into(),
                data: None,
                version: -1,
            })
        };
        let mut parts = vec![set("/a"); self.count];
        parts.push(set(self.last));
        encode_multi(&parts, out);
    }
}

#[test]
fn long_multis_are_audited_like_short_ones_and_in_order() {
    for count in [2, 4000] {
        let mut world = World::with(NodeConfig {
            audit: true,
            ..NodeConfig::default()
        });
        let (client, _) = world.connect();
        world.create(client, "/a", 0);
        for last in ["/a", "/missing"] {
            world.send(client, OpCode::Multi, &Sets { count, last });
            world.sync();
        }
        world.delete(client, "/a");
        world.sync();
        let mut expected = vec![("create", Outcome::Success)];
        expected.resize(count + 2, ("setData", Outcome::Success));
        expected.push(("multiOperation", Outcome::Failure));
        expected.push(("delete", Outcome::Success));
        let audited = world.audited(client).into_iter();
        let audited = audited.map(|it| (it.change.operation, it.outcome));
        assert!(audited.eq(expected), "{count}");
    }
}

#[test]
fn a_failed_multi_is_one_failure_whatever_its_parts_are() {
    let (path, version) = (|path: &'static str| path.into(), -1);
    let delete = |it| {
        MultiOp::Delete(Delete {
            path: path(it),
            version,
        })
    };
    let check = |it| {
        MultiOp::Check(Check {
            path: path(it),
            version,
        })
    };
    for parts in [
        vec![delete("/missing")],
        vec![check("/missing")],
        vec![delete("/a"), check("/missing")],
    ] {
        let mut world = World::with(NodeConfig {
            audit: true,
            ..NodeConfig::default()
        });
        let (client, _) = world.connect();
        world.create(client, "/a", 0);
        let (xid, op) = (Xid(7), OpCode::Multi.wire());
        let mut frame = RequestHeader { xid, op }.to_bytes();
        encode_multi(&parts, &mut frame);
        world.frame(client, &frame);
        world.sync();
        let audited = world.audited(client).into_iter().skip(1);
        let audited: Vec<_> = audited
            .map(|it| (it.change.operation, it.outcome))
            .collect();
        assert_eq!(audited, [("multiOperation", Outcome::Failure)], "{parts:?}");
    }
}

#[test]
fn a_delete_container_of_a_client_is_audited_as_a_delete() {
    let mut world = World::with(NodeConfig {
        audit: true,
        ..NodeConfig::default()
    });
    let (client, _) = world.connect();
    world.create(client, "/a", 0);
    for _ in 0..2 {
        world.send(
            client,
            OpCode::DeleteContainer,
            &PathOnly { path: "/a".into() },
        );
    }
    world.sync();
    let audited = world.audited(client).into_iter().skip(1);
    let audited: Vec<_> = audited
        .map(|it| (it.change.operation, it.change.path.unwrap(), it.outcome))
        .collect();
    let outcomes = [Outcome::Success, Outcome::Failure];
    assert_eq!(audited, outcomes.map(|it| ("delete", "/a".to_owned(), it)));
}
