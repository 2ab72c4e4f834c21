//! Clients that authenticate with SASL.

use crate::world::World;
use grevy_node::auth::{Mechanism, Nonces, SaslConfig};
use grevy_node::{ClientId, CloseReason, NodeConfig};
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, Xid, Zxid};
use grevy_sasl::digest_md5::{Accounts, Refusal, Service, respond};
use std::sync::Arc;

/// Settings with the users `bob` and `root`, who is the super user.
fn config(required: &[&str], failed_clients_stay: bool) -> NodeConfig {
    let mut config = NodeConfig::default();
    config.prepare.schemes.sasl = true;
    config.auth.required_schemes = required.iter().map(ToString::to_string).collect();
    config.auth.sasl = Some(Arc::new(SaslConfig {
        mechanism: Mechanism::DigestMd5(Accounts::new(
            Service::CLIENTS,
            [("bob", "secret"), ("root", "r00t")],
        )),
        super_users: vec!["root".to_owned()],
        failed_clients_stay,
        nonces: Nonces::new([5; 32]),
    }));
    config
}

/// Sends a token, and returns the error code and token of the answer.
fn send(world: &mut World, client: ClientId, token: &[u8]) -> (ErrorCode, Option<Vec<u8>>) {
    let xid = world.send(client, OpCode::Sasl, &Some(token));
    let frames = world.frames(client);
    assert_eq!(frames.len(), 1);
    assert_eq!((frames[0].xid, frames[0].zxid), (Xid(xid), Zxid::ZERO));
    let token = Option::<&[u8]>::decode(&mut Reader::new(&frames[0].body)).expect("a token");
    (frames[0].err, token.map(<[u8]>::to_vec))
}

/// Runs a whole exchange, and returns the last answer.
fn log_in(
    world: &mut World,
    client: ClientId,
    credentials: (&str, &str),
) -> (ErrorCode, Option<Vec<u8>>) {
    let (code, challenge) = send(world, client, b"");
    assert_eq!(code, ErrorCode::Ok);
    let challenge = challenge.expect("a challenge");
    let response = respond(Service::CLIENTS, credentials, &challenge, &[1; 30]).expect("good");
    let (code, token) = send(world, client, &response.token);
    if let Some(token) = &token {
        assert!(response.proof.accepts(token));
    }
    (code, token)
}

fn identities(world: &mut World, client: ClientId) -> Vec<String> {
    world.send(client, OpCode::WhoAmI, &());
    let frames = world.frames(client);
    let mut reader = Reader::new(&frames[0].body);
    let count = reader.int().expect("a count");
    let mut text = || {
        reader
            .string()
            .expect("text")
            .unwrap_or_default()
            .to_string()
    };
    (0..count)
        .map(|_| format!("{}:{}", text(), text()))
        .collect()
}

#[test]
fn users_get_their_name_as_identity() {
    let mut world = World::with(config(&["sasl"], false));
    for (credentials, expected) in [
        (("bob", "secret"), &["ip:127.0.0.1", "sasl:bob"][..]),
        (("root", "r00t"), &["ip:127.0.0.1", "sasl:root", "super:"]),
    ] {
        let (client, _) = world.connect();
        let (code, token) = log_in(&mut world, client, credentials);
        assert!(code == ErrorCode::Ok && token.is_some());
        assert_eq!(identities(&mut world, client), expected);
        assert!(world.would_resume(client));
    }
}

#[test]
fn wrong_passwords_and_unknown_users_look_the_same() {
    let stay = (ErrorCode::Ok, None);
    let failed = (ErrorCode::AuthFailed, None);
    let required = (ErrorCode::SessionClosedRequireSaslAuth, None);
    for (config, expected) in [
        (config(&[], false), &failed),
        (config(&["digest"], false), &failed),
        (config(&[], true), &stay),
        (config(&["sasl"], false), &required),
        (config(&["digest", "sasl"], true), &required),
    ] {
        let mut world = World::with(config);
        for user in ["bob", "eve"] {
            let (client, _) = world.connect();
            let answer = log_in(&mut world, client, (user, "guess"));
            assert_eq!(answer, *expected, "{user}");
            let closing = world.closing(client);
            assert_eq!(closing.is_some(), expected != &stay, "{closing:?}");
            if expected == &stay {
                assert_eq!(identities(&mut world, client), ["ip:127.0.0.1"]);
                // The nonce was used up.
                assert_eq!(send(&mut world, client, b""), stay);
            }
        }
    }
}

#[test]
fn a_second_exchange_ends_the_connection() {
    let mut world = World::with(config(&[], false));
    let (client, _) = world.connect();
    log_in(&mut world, client, ("bob", "secret"));
    assert_eq!(send(&mut world, client, b""), (ErrorCode::AuthFailed, None));
    let reason = CloseReason::SaslFailed(Refusal::Over.into());
    assert_eq!(world.closing(client), Some(reason));
}

#[test]
fn a_null_token_ends_the_connection() {
    let mut world = World::with(config(&[], false));
    let (client, _) = world.connect();
    world.send(client, OpCode::Sasl, &None::<&[u8]>);
    assert_eq!(world.closing(client), Some(CloseReason::NoSaslToken));
}

/// Nobody can use a response on another connection.
#[test]
fn each_connection_gets_its_own_challenge() {
    let mut world = World::with(config(&[], false));
    let (one, _) = world.connect();
    let (other, _) = world.connect();
    let (_, challenge) = send(&mut world, one, b"");
    assert_ne!(send(&mut world, other, b"").1, challenge);
    let challenge = challenge.expect("a challenge");
    let credentials = ("bob", "secret");
    let response = respond(Service::CLIENTS, credentials, &challenge, &[1; 30]).expect("good");
    let answer = send(&mut world, other, &response.token);
    assert_eq!(answer, (ErrorCode::AuthFailed, None));
}

#[test]
fn requests_are_refused_until_the_exchange_is_done() {
    let mut world = World::with(config(&["sasl"], false));
    let (client, _) = world.connect();
    send(&mut world, client, b"");
    world.send(client, OpCode::Ping, &());
    let refused = ErrorCode::SessionClosedRequireSaslAuth;
    assert_eq!(world.frames(client)[0].err, refused);
    assert_eq!(world.closing(client), Some(CloseReason::AuthRequired));
}

#[test]
fn tickets_give_the_principal_as_identity() {
    use grevy_kerberos::testing::{Kdc, TestHost};
    use grevy_kerberos::{Answer, Initiator, Rules, Time};
    let kdc = Kdc::new("EX", Time::from_seconds(1_800_000_000));
    let mut config = config(&["sasl"], false);
    config.auth.sasl = Some(Arc::new(SaslConfig {
        mechanism: Mechanism::Kerberos {
            host: Arc::new(TestHost::new(&kdc, &["zookeeper/zk1"])),
            rules: Rules::parse("DEFAULT", "EX").expect("a rule"),
        },
        super_users: vec!["root/h1@EX".to_owned()],
        failed_clients_stay: false,
        nonces: Nonces::new([5; 32]),
    }));
    let mut world = World::with(config);
    let service = kdc.principal("zookeeper/zk1");
    for (name, expected) in [
        ("bob", &["ip:127.0.0.1", "sasl:bob@EX"][..]),
        ("root/h1", &["ip:127.0.0.1", "sasl:root/h1@EX", "super:"]),
    ] {
        let (client, _) = world.connect();
        let ticket = kdc.ticket(&kdc.principal(name), &service);
        let (mut exchange, mut token) = Initiator::new(&ticket, kdc.now, b"client");
        loop {
            let (code, answer) = send(&mut world, client, &token);
            assert_eq!(code, ErrorCode::Ok);
            match exchange.step(answer.as_deref()).expect("a good answer") {
                Answer::Send(next) => token = next,
                Answer::Done => {
                    // Java's client hangs if the last token is empty.
                    assert_eq!(answer, None);
                    break;
                }
            }
        }
        assert_eq!(identities(&mut world, client), expected);
        assert!(!world.would_resume(client));
    }
    // A client that speaks DIGEST-MD5.
    let (client, _) = world.connect();
    assert_eq!(
        send(&mut world, client, b"").0,
        ErrorCode::SessionClosedRequireSaslAuth
    );
}

/// A server that remembers too many logins to accept another one.
#[derive(Debug)]
struct Crowded(grevy_kerberos::testing::TestHost);

impl grevy_kerberos::Host for Crowded {
    fn now(&self) -> grevy_kerberos::Time {
        self.0.now()
    }

    fn service(&self) -> Arc<grevy_kerberos::Service> {
        self.0.service()
    }

    fn remember(
        &self,
        _: grevy_kerberos::Mark,
        _: grevy_kerberos::Time,
    ) -> Result<(), grevy_kerberos::Refusal> {
        Err(grevy_kerberos::Refusal::TooMany)
    }
}

/// An error code would tell the client that its session is over.
#[test]
fn a_login_that_comes_too_soon_ends_only_the_connection() {
    use grevy_kerberos::testing::{Kdc, TestHost, first_token_of_java};
    use grevy_kerberos::{Refusal, Rules, Time};
    let kdc = Kdc::new("EX", Time::from_seconds(1_800_000_000));
    for required in [&[][..], &["sasl"]] {
        let mut config = config(required, false);
        config.auth.sasl = Some(Arc::new(SaslConfig {
            mechanism: Mechanism::Kerberos {
                host: Arc::new(Crowded(TestHost::new(&kdc, &["zookeeper/zk1"]))),
                rules: Rules::parse("DEFAULT", "EX").expect("a rule"),
            },
            super_users: Vec::new(),
            failed_clients_stay: false,
            nonces: Nonces::new([5; 32]),
        }));
        let mut world = World::with(config);
        let (client, _) = world.connect();
        let ticket = kdc.ticket(&kdc.principal("bob"), &kdc.principal("zookeeper/zk1"));
        let token = first_token_of_java(&ticket, kdc.now);
        world.send(client, OpCode::Sasl, &Some(token.as_slice()));
        assert!(world.frames(client).is_empty());
        let reason = CloseReason::SaslFailed(Refusal::TooMany.into());
        assert_eq!(world.closing(client), Some(reason));
    }
}
