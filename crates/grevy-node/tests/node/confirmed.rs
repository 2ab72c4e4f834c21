//! Reads that wait until a quorum has confirmed the leader, so that none is stale.

use crate::cluster::Cluster;
use grevy_node::{ClientId, CloseReason, Part};
use grevy_proto::request::{RequestHeader, SetWatches};
use grevy_proto::{Encode, ErrorCode, OpCode, SessionId, Xid, Zxid};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

/// Starts three servers, each with a client whose reads are confirmed.
fn started(seed: u64, java: bool) -> (Cluster, [ClientId; 3]) {
    let mut cluster = Cluster::new(3, 0, seed);
    cluster.confirm_reads = true;
    cluster.leaders_are_java = java;
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let clients = [0, 1, 2].map(|at| cluster.connect(at));
    cluster.run_until("sessions", SECONDS, |c| {
        (0..3).all(|at| c.session(at, clients[at]).is_some())
    });
    cluster.run_for(Duration::from_secs(1));
    (0..3).for_each(|at| drop(cluster.replies(at, clients[at])));
    (cluster, clients)
}

fn exists(cluster: &mut Cluster, at: usize, client: ClientId, path: &str) -> Xid {
    let mut record = path.to_bytes();
    false.encode(&mut record);
    cluster.request(at, client, OpCode::Exists, &record)
}

#[test]
fn reads_are_answered_once_a_quorum_has_answered() {
    let (mut cluster, clients) = started(1, false);
    let logged = cluster.logged(0);
    for (at, client) in clients.into_iter().enumerate() {
        let first = exists(&mut cluster, at, client, "/zookeeper");
        let second = exists(&mut cluster, at, client, "/missing");
        assert_eq!(cluster.replies(at, client), []);
        cluster.run_for(Duration::from_secs(1));
        let expected = [(first, ErrorCode::Ok), (second, ErrorCode::NoNode)];
        assert_eq!(cluster.replies(at, client), expected);
    }
    assert_eq!(cluster.logged(0), logged, "reads are no transactions");
}

/// Returns a read of a missing znode, with its number.
fn read_to_confirm_ahead() -> (Xid, Vec<u8>) {
    let (xid, op) = (Xid(1000), OpCode::Exists.wire());
    let mut frame = RequestHeader { xid, op }.to_bytes();
    "/missing".encode(&mut frame);
    false.encode(&mut frame);
    (xid, frame)
}

#[test]
fn a_confirmation_ahead_holds_for_one_read() {
    let (xid, frame) = read_to_confirm_ahead();
    for (seed, java) in [(7, false), (8, true)] {
        let (mut cluster, clients) = started(seed, java);
        for (at, client) in clients.into_iter().enumerate() {
            assert!(cluster.confirm_ahead(at, client, &frame));
            assert!(!cluster.is_receptive(at, client));
            cluster.run_until("the confirmation", SECONDS, |c| c.is_receptive(at, client));
            assert!(!cluster.confirm_ahead(at, client, &frame), "one is enough");
            cluster.frame(at, client, &frame);
            assert_eq!(cluster.replies(at, client), [(xid, ErrorCode::NoNode)]);
            exists(&mut cluster, at, client, "/missing");
            assert_eq!(cluster.replies(at, client), [], "the next read waits");
        }
    }
}

#[test]
fn a_read_whose_confirmation_ahead_has_failed_gets_no_old_state() {
    let (xid, frame) = read_to_confirm_ahead();
    let (mut cluster, clients) = started(1, false);
    let leader = cluster.leader().unwrap();
    let client = clients[leader];
    cluster.isolate(leader, true);
    assert!(cluster.confirm_ahead(leader, client, &frame));
    cluster.run_within("it gives up", SECONDS, |c| !c.serves(leader));
    cluster.isolate(leader, false);
    cluster.run_within("its return", SECONDS, |c| c.serves(leader));
    cluster.frame(leader, client, &frame);
    let replies = cluster.replies(leader, client);
    assert_eq!(replies, [(xid, ErrorCode::ConnectionLoss)]);
}

#[test]
fn pings_and_watches_need_no_confirmation() {
    let (mut cluster, clients) = started(2, false);
    for (at, client) in clients.into_iter().enumerate() {
        let ping = cluster.request(at, client, OpCode::Ping, &[]);
        let watches = SetWatches {
            relative_zxid: Zxid(0),
            data: vec!["/zookeeper".into()],
            exist: Vec::new(),
            child: Vec::new(),
        };
        let set = cluster.request(at, client, OpCode::SetWatches, &watches.to_bytes());
        let replies = cluster.replies(at, client);
        assert_ne!(ping, set);
        assert_eq!(replies.len(), 2, "{replies:?}");
    }
}

/// The answers come in the order of the requests, each from the state between the writes around it.
#[test]
fn reads_between_writes_show_what_came_before() {
    for (seed, java) in [(3, false), (4, true)] {
        let (mut cluster, clients) = started(seed, java);
        for (at, client) in clients.into_iter().enumerate() {
            let (one, two) = (format!("/one-{at}"), format!("/two-{at}"));
            let expected = [
                (cluster.create(at, client, &one), ErrorCode::Ok),
                (exists(&mut cluster, at, client, &one), ErrorCode::Ok),
                (exists(&mut cluster, at, client, &two), ErrorCode::NoNode),
                (cluster.create(at, client, &two), ErrorCode::Ok),
                (exists(&mut cluster, at, client, &two), ErrorCode::Ok),
            ];
            cluster.run_for(Duration::from_secs(2));
            assert_eq!(cluster.replies(at, client), expected, "server {at}");
        }
    }
}

/// ZooKeeper's leaders answer a sync without asking anybody.
#[test]
fn a_transaction_confirms_leaders_whose_syncs_prove_nothing() {
    let (mut cluster, clients) = started(5, true);
    let leader = cluster.leader().unwrap();
    let follower = (leader + 1) % 3;
    let logged = cluster.logged(leader);
    let read = exists(&mut cluster, follower, clients[follower], "/zookeeper");
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(
        cluster.replies(follower, clients[follower]),
        [(read, ErrorCode::Ok)]
    );
    assert_eq!(cluster.logged(leader), logged + 1);
}

#[test]
fn a_read_that_waits_for_an_election_becomes_no_transaction() {
    let (mut cluster, clients) = started(6, false);
    let leader = cluster.leader().unwrap();
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let logged = cluster.logged(others[0]);
    cluster.kill(leader);
    cluster.run_until("an election", SECONDS, |c| {
        others.iter().all(|at| !c.serves(*at))
    });
    let reads = others.map(|at| exists(&mut cluster, at, clients[at], "/zookeeper"));
    cluster.run_for(Duration::from_secs(1));
    for (at, read) in others.into_iter().zip(reads) {
        assert_eq!(cluster.replies(at, clients[at]), [(read, ErrorCode::Ok)]);
    }
    assert_eq!(cluster.logged(others[0]), logged);
}

#[test]
fn a_read_does_not_show_the_next_write_whose_leader_has_died() {
    let (mut cluster, clients) = started(5, false);
    let leader = cluster.leader().unwrap();
    let (at, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let read = exists(&mut cluster, at, clients[at], "/new");
    let write = cluster.create(at, clients[at], "/new");
    // The other follower logs the write, and the leader hears nothing of that.
    let logged = cluster.logged(other);
    cluster.behind.extend([at, other]);
    cluster.finish_all();
    cluster.behind = [at, leader].into();
    cluster.finish_all();
    assert_eq!(cluster.logged(other), logged + 1);
    cluster.kill(leader);
    cluster.behind.clear();
    cluster.run_for(Duration::from_secs(5));
    let expected = [(read, ErrorCode::NoNode), (write, ErrorCode::Ok)];
    assert_eq!(cluster.replies(at, clients[at]), expected);
}

/// A leader that is cut off cannot know whether another one has changed the znode meanwhile.
#[test]
fn a_leader_without_a_quorum_answers_no_reads() {
    for seed in 10..30 {
        let (mut cluster, clients) = started(seed, false);
        let leader = cluster.leader().unwrap();
        cluster.isolate(leader, true);
        let client = clients[leader];
        let read = exists(&mut cluster, leader, client, "/new");
        let others = [(leader + 1) % 3, (leader + 2) % 3];
        cluster.run_until("another leader", SECONDS, |c| {
            let leads = |at: &usize| matches!(c.part(*at), Some(Part::Leading { .. }));
            others.iter().any(leads) && others.iter().all(|at| c.serves(*at))
        });
        let writer = cluster.resume(others[0], SessionId::NONE);
        cluster.run_until("a session", SECONDS, |c| {
            c.session(others[0], writer).is_some()
        });
        cluster.create(others[0], writer, "/new");
        cluster.run_until("the write", SECONDS, |c| c.exists(others[0], "/new"));
        cluster.isolate(leader, false);
        cluster.all_serve(SECONDS);
        cluster.run_for(Duration::from_secs(1));
        for (xid, code) in cluster.replies(leader, client) {
            assert_eq!(xid, read);
            assert_ne!(code, ErrorCode::NoNode, "seed {seed}: a stale answer");
        }
    }
}

/// Many clients send a sync and a read together, and never look at the sync's result.
#[test]
fn a_read_behind_a_sync_that_failed_gets_no_old_state() {
    let (mut cluster, _) = started(1, false);
    cluster.confirm_reads = false;
    let leader = cluster.leader().unwrap();
    let client = cluster.connect(leader);
    cluster.finish_all();
    cluster.replies(leader, client);
    cluster.isolate(leader, true);
    cluster.sync(leader, client);
    exists(&mut cluster, leader, client, "/new");
    cluster.run_within("it gives up", SECONDS, |c| !c.serves(leader));
    cluster.isolate(leader, false);
    cluster.run_within("its return", SECONDS, |c| c.serves(leader));
    assert_eq!(cluster.replies(leader, client), []);
    let closing = cluster.closing(leader, client);
    assert_eq!(closing, Some(CloseReason::RequestLost));
}
