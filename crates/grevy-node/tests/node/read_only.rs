//! Reads without a leader, for clients that accept that.

use crate::cluster;
use crate::cluster::Cluster;
use grevy_node::{CloseReason, Status};
use grevy_proto::{Encode, ErrorCode, OpCode, SessionId};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

/// Leaves server 0 of three alone without a leader, with `/before` in its state.
fn left_alone() -> Cluster {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.configure(|config| config.read_only = true);
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
    let client = cluster.connect(0);
    cluster.run_until("a session", SECONDS, |c| c.session(0, client).is_some());
    cluster.create(0, client, "/before");
    cluster.run_until("its state", SECONDS, |c| c.exists(0, "/before"));
    cluster.kill(1);
    cluster.kill(2);
    cluster.run_until("read-only", SECONDS, |c| {
        c.status(0) == Some(Status::ReadOnly)
    });
    assert_eq!(cluster.session(0, client), None, "it is gone");
    cluster
}

fn exists(path: &str) -> Vec<u8> {
    let mut record = path.to_bytes();
    false.encode(&mut record);
    record
}

#[test]
fn clients_keep_their_connections_for_two_ticks_before_the_mode_begins() {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.configure(|config| (config.read_only, config.tick) = (true, Duration::from_secs(2)));
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
    let at = (cluster.leader().unwrap() + 1) % 3;
    let client = cluster.connect(at);
    cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
    (0..3)
        .filter(|it| *it != at)
        .for_each(|it| cluster.kill(it));
    cluster.run_for(Duration::from_millis(3900));
    assert!(cluster.session(at, client).is_some());
    cluster.run_for(Duration::from_millis(200));
    assert_eq!(cluster.status(at), Some(Status::ReadOnly));
}

#[test]
fn reads_are_served_and_nothing_else() {
    let mut cluster = left_alone();
    let (zxid, logged) = (cluster.last_zxid(0), cluster.logged(0));
    let client = cluster.ask_session(0, SessionId::NONE, true);
    assert!(cluster.is_told_read_only(0, client));
    let session = cluster.session(0, client).unwrap();
    let asked = [
        (OpCode::Exists, exists("/before"), ErrorCode::Ok),
        (OpCode::Exists, exists("/after"), ErrorCode::NoNode),
        (OpCode::Sync, "/".to_bytes(), ErrorCode::NotReadOnly),
        (
            OpCode::Create,
            cluster::create_record("/after", 0),
            ErrorCode::NotReadOnly,
        ),
        (OpCode::Multi, Vec::new(), ErrorCode::NotReadOnly),
        (OpCode::Exists, exists("/before"), ErrorCode::Ok),
        (OpCode::CloseSession, Vec::new(), ErrorCode::Ok),
    ];
    let expected = asked.map(|(op, record, code)| {
        let xid = cluster.request(0, client, op, &record);
        (xid, code)
    });
    assert_eq!(cluster.replies(0, client), expected);
    let closed = Some(CloseReason::SessionClosed(session));
    assert_eq!(cluster.closing(0, client), closed);
    cluster.run_for(Duration::from_secs(3));
    assert_eq!((cluster.last_zxid(0), cluster.logged(0)), (zxid, logged));
    assert!(!cluster.knows_session(0, session));
}

#[test]
fn read_only_sessions_are_resumed_and_expire_and_others_are_sent_away() {
    let mut cluster = left_alone();
    let refused = Some(CloseReason::ReadOnly);
    let demanding = cluster.ask_session(0, SessionId::NONE, false);
    assert_eq!(cluster.closing(0, demanding), refused);
    let stranger = cluster.ask_session(0, SessionId(1 << 56 | 77), true);
    assert_eq!(cluster.closing(0, stranger), refused);

    let client = cluster.ask_session(0, SessionId::NONE, true);
    let session = cluster.session(0, client).unwrap();
    cluster.disconnect(0, client);
    let back = cluster.ask_session(0, session, true);
    assert_eq!(cluster.session(0, back), Some(session));
    cluster.run_until("its end", SECONDS, |c| {
        c.closing(0, back) == Some(CloseReason::SessionExpired(session))
    });
}

#[test]
fn a_client_is_told_that_its_read_only_session_has_expired() {
    let mut cluster = left_alone();
    let client = cluster.ask_session(0, SessionId::NONE, true);
    let session = cluster.session(0, client).unwrap();
    cluster.run_until("its end", SECONDS, |c| c.closing(0, client).is_some());
    let back = cluster.ask_session(0, session, true);
    let refused = Some(CloseReason::SessionRefused(session));
    assert_eq!(cluster.closing(0, back), refused);
}

/// Leaves server 0 alone with a local session, which has asked for a znode with these flags at the last moment.
fn left_with_local_session(flags: i32) -> (Cluster, SessionId) {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.configure(|config| {
        config.read_only = true;
        (config.local_sessions, config.upgrade_local_sessions) = (true, true);
    });
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let client = cluster.connect(0);
    let session = cluster.session(0, client).unwrap();
    let create = cluster::create_record("/last", flags);
    cluster.request(0, client, OpCode::Create, &create);
    cluster.kill(1);
    cluster.kill(2);
    cluster.run_until("read-only", SECONDS, |c| {
        c.status(0) == Some(Status::ReadOnly)
    });
    (cluster, session)
}

#[test]
fn a_local_session_reads_on_without_a_leader_and_writes_again_afterwards() {
    let (mut cluster, session) = left_with_local_session(0);
    let client = cluster.ask_session(0, session, true);
    assert!(cluster.is_told_read_only(0, client));
    for _ in 0..10 {
        let xid = cluster.request(0, client, OpCode::Exists, &exists("/"));
        assert_eq!(cluster.replies(0, client), [(xid, ErrorCode::Ok)]);
        cluster.run_for(Duration::from_secs(3));
    }
    cluster.start(1);
    cluster.run_until("service", SECONDS, |c| c.serves(0) && c.serves(1));
    cluster.run_for(Duration::from_secs(5));
    let back = cluster.resume(0, session);
    cluster.run_until("it is back", SECONDS, |c| c.session(0, back).is_some());
    cluster.create(0, back, "/after");
    cluster.run_until("it is there", SECONDS, |c| c.exists(1, "/after"));
}

#[test]
fn a_local_session_that_ends_without_a_leader_stays_ended() {
    for is_closed in [false, true] {
        let (mut cluster, session) = left_with_local_session(0);
        let client = cluster.ask_session(0, session, true);
        assert_eq!(cluster.session(0, client), Some(session));
        if is_closed {
            cluster.request(0, client, OpCode::CloseSession, &[]);
        }
        cluster.run_until("its end", SECONDS, |c| c.closing(0, client).is_some());
        cluster.start(1);
        cluster.run_until("service", SECONDS, |c| c.serves(0) && c.serves(1));
        let back = cluster.resume(0, session);
        cluster.run_until("an answer", SECONDS, |c| c.closing(0, back).is_some());
        let refused = Some(CloseReason::SessionRefused(session));
        assert_eq!(cluster.closing(0, back), refused);
    }
}

#[test]
fn a_local_session_that_may_have_become_global_is_sent_away_without_a_leader() {
    let (mut cluster, session) = left_with_local_session(1);
    let client = cluster.ask_session(0, session, true);
    assert_eq!(cluster.closing(0, client), Some(CloseReason::ReadOnly));
}

#[test]
fn read_only_mode_ends_when_there_is_a_leader() {
    let mut cluster = left_alone();
    let client = cluster.ask_session(0, SessionId::NONE, true);
    let session = cluster.session(0, client).unwrap();
    cluster.start(1);
    cluster.run_until("service", SECONDS, |c| c.serves(0) && c.serves(1));
    assert_eq!(cluster.session(0, client), None, "its connection is gone");
    let notes = cluster.notes().join("\n");
    for line in ["serving reads to clients", "read-only mode ended"] {
        assert!(notes.contains(line), "{notes}");
    }
    let back = cluster.ask_session(0, session, true);
    cluster.run_until("an answer", SECONDS, |c| c.closing(0, back).is_some());
    let refused = Some(CloseReason::SessionRefused(session));
    assert_eq!(cluster.closing(0, back), refused);
    let writer = cluster.ask_session(0, SessionId::NONE, true);
    cluster.run_until("a session", SECONDS, |c| c.session(0, writer).is_some());
    assert!(!cluster.is_told_read_only(0, writer));
    cluster.create(0, writer, "/after");
    cluster.run_until("it is there", SECONDS, |c| c.exists(1, "/after"));
    cluster.run_for(Duration::from_secs(1));
    cluster.check_agreement();
}

/// Leaves server 0 alone while its disk stands still in the installation of a snapshot.
fn left_while_installing(leaders_are_java: bool) -> Cluster {
    let mut cluster = left_alone();
    cluster.leaders_are_java = leaders_are_java;
    cluster.start(1);
    cluster.start(2);
    cluster.all_serve(SECONDS);
    cluster.kill(0);
    cluster.wipe(0);
    cluster.start(0);
    cluster.run_until("a snapshot", SECONDS, |c| c.node(0).peer().is_rewriting());
    cluster.stuck.insert(0);
    cluster.kill(1);
    cluster.kill(2);
    cluster.run_for(SECONDS);
    cluster
}

#[test]
fn no_read_is_served_from_a_java_snapshot_without_the_transactions_behind_it() {
    let mut cluster = left_while_installing(true);
    cluster.stuck.clear();
    cluster.run_for(SECONDS);
    assert_eq!(cluster.status(0), Some(Status::Joining));
}

#[test]
fn a_state_with_a_hole_is_not_served_before_the_server_has_had_a_leader() {
    let mut cluster = left_alone();
    cluster.kill(0);
    cluster.start(0);
    cluster.call(0, |node, _, _, _| node.note_hole());
    cluster.run_for(SECONDS);
    assert_eq!(cluster.status(0), Some(Status::Joining));
    [1, 2].into_iter().for_each(|at| cluster.start(at));
    cluster.all_serve(SECONDS);
    [1, 2].into_iter().for_each(|at| cluster.kill(at));
    cluster.run_until("read-only", SECONDS, |c| {
        c.status(0) == Some(Status::ReadOnly)
    });
}

#[test]
fn no_read_is_served_before_the_snapshot_of_a_lost_leader_is_installed() {
    let mut cluster = left_while_installing(false);
    assert_eq!(cluster.status(0), Some(Status::Joining));
    cluster.stuck.clear();
    cluster.run_until("read-only", SECONDS, |c| {
        c.status(0) == Some(Status::ReadOnly)
    });
}
