//! Authentication of clients.

use crate::world::World;
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::request::Auth;
use grevy_proto::{Encode, ErrorCode, OpCode, Zxid};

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
