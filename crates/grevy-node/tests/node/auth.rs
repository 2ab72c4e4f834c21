//! Authentication of clients.

use crate::world::World;
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::request::Auth;
use grevy_proto::txn::{Txn, TxnHeader};
use grevy_proto::{Encode, ErrorCode, OpCode, Xid, Zxid};

/// A client with SASL finds out that this server has none.
#[test]
fn sasl_is_declined_and_the_connection_stays() {
    let mut config = NodeConfig::default();
    config.auth.required_schemes = vec!["digest".to_owned()];
    for config in [NodeConfig::default(), config] {
        let mut world = World::with(config);
        let (client, _) = world.connect();
        world.send(client, OpCode::Sasl, &Some(&b"token"[..]));
        let frames = world.frames(client);
        assert_eq!(frames.len(), 1);
        assert_eq!((frames[0].zxid, frames[0].err), (Zxid::ZERO, ErrorCode::Ok));
        assert_eq!(frames[0].body, None::<&[u8]>.to_bytes());
        assert_eq!(world.closing(client), None);
    }
}

#[test]
fn a_sasl_packet_without_a_token_ends_the_connection() {
    let mut world = World::new();
    let (client, _) = world.connect();
    world.send(client, OpCode::Sasl, &());
    assert!(matches!(
        world.closing(client),
        Some(CloseReason::BadHeader(_))
    ));
}

/// Authenticates the client as a user whose name has `len` bytes. Returns the answer's code.
fn authenticate(world: &mut World, client: ClientId, len: usize) -> ErrorCode {
    let packet = Auth {
        kind: 0,
        scheme: "digest".into(),
        auth: Some(&vec![0xff; len]),
    };
    world.send(client, OpCode::Auth, &packet);
    world.frames(client)[0].err
}

/// The transaction's events may have been withheld already, and a read behind the login would show the state before it.
#[test]
fn a_login_waits_for_the_end_of_a_half_applied_transaction() {
    let mut world = World::new();
    let (client, session) = world.connect();
    let header = TxnHeader {
        session,
        cxid: Xid(1),
        zxid: Zxid(world.tree.last_zxid().0 + 1),
        time: 0,
        op: -1,
    };
    let mut progress = Default::default();
    (world.tree).apply_slice(&header, &Txn::Error(-101), &mut progress, 1, &mut |_| {});
    let packet = Auth {
        kind: 0,
        scheme: "digest".into(),
        auth: Some(b"ann:secret"),
    };
    world.send(client, OpCode::Auth, &packet);
    assert!(world.frames(client).is_empty());
    world.tree.finish(&header);
    let (_, frame) = world.later.pop().unwrap();
    world.frame(client, &frame);
    assert_eq!(world.frames(client)[0].err, ErrorCode::Ok);
}

#[test]
fn identities_are_refused_that_are_too_long_to_be_passed_on_with_each_write() {
    let mut world = World::new();
    let (client, _) = world.connect();
    // Bytes that are not UTF-8 triple in length.
    assert_eq!(authenticate(&mut world, client, 10_000), ErrorCode::Ok);
    assert_eq!(authenticate(&mut world, client, 9_999), ErrorCode::Ok);
    assert_eq!(
        authenticate(&mut world, client, 9_000),
        ErrorCode::AuthFailed
    );
    assert_eq!(world.closing(client), Some(CloseReason::TooManyIds));
}

#[test]
fn writes_count_with_the_identities_that_are_passed_on_with_them() {
    let mut world = World::with(NodeConfig {
        max_pending_bytes: 100_000,
        ..NodeConfig::default()
    });
    let (client, _) = world.connect();
    assert_eq!(authenticate(&mut world, client, 10_000), ErrorCode::Ok);
    for _ in 0..4 {
        assert!(world.is_receptive(client));
        world.create(client, "/a", 0);
    }
    assert!(!world.is_receptive(client));
    world.sync();
    assert!(world.is_receptive(client));
}
