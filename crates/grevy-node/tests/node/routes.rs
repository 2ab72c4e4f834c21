//! Requests that reach the leader late, on a route that their session has left.

use crate::cluster::{Cluster, TICK, create_record};
use grevy_node::{ClientId, CloseReason};
use grevy_proto::{ErrorCode, OpCode, SessionId};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(60);
const OBSERVER: usize = 3;
const EPHEMERAL: i32 = 1;

fn started(prepare: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::new(3, 1, 1);
    cluster.limits.observer_masters = true;
    prepare(&mut cluster);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    cluster
}

fn with_local_sessions(cluster: &mut Cluster) {
    cluster.configure(|it| (it.local_sessions, it.upgrade_local_sessions) = (true, true));
}

fn master(cluster: &Cluster) -> usize {
    *cluster.linked(OBSERVER).first().unwrap()
}

fn open(cluster: &mut Cluster, at: usize) -> (ClientId, SessionId) {
    let client = resume(cluster, at, SessionId::NONE);
    (client, cluster.session(at, client).unwrap())
}

fn resume(cluster: &mut Cluster, at: usize, session: SessionId) -> ClientId {
    let client = cluster.resume(at, session);
    cluster.finish_all();
    client
}

/// Sends a create of `/late` with these flags, which gets as far as the observer's master.
fn strand(cluster: &mut Cluster, client: ClientId, flags: i32) {
    cluster
        .held_up
        .insert((master(cluster), cluster.leader().unwrap()));
    cluster.request(
        OBSERVER,
        client,
        OpCode::Create,
        &create_record("/late", flags),
    );
    cluster.finish_all();
}

fn release(cluster: &mut Cluster) {
    cluster.held_up.clear();
    cluster.finish_all();
}

fn change_master(cluster: &mut Cluster) {
    let before = master(cluster);
    while master(cluster) == before {
        cluster.isolate(OBSERVER, true);
        cluster.finish_all();
        cluster.isolate(OBSERVER, false);
        cluster.run_within("its return", 2 * TICK, |c| c.serves(OBSERVER));
        cluster.finish_all();
    }
}

fn writes(cluster: &mut Cluster, at: usize, client: ClientId, path: &str) -> bool {
    let xid = cluster.create(at, client, path);
    cluster.finish_all();
    cluster.replies(at, client).contains(&(xid, ErrorCode::Ok))
}

#[test]
fn a_write_or_upgrade_of_a_local_session_on_the_old_route_takes_no_effect() {
    for flags in [0, EPHEMERAL] {
        let mut cluster = started(with_local_sessions);
        let (client, session) = open(&mut cluster, OBSERVER);
        strand(&mut cluster, client, flags);
        change_master(&mut cluster);
        let client = resume(&mut cluster, OBSERVER, session);
        assert!(writes(&mut cluster, OBSERVER, client, "/new"));
        release(&mut cluster);
        assert!(!cluster.exists(0, "/late") && !cluster.knows_session(0, session));
        assert!(writes(&mut cluster, OBSERVER, client, "/next"));
    }
}

#[test]
fn an_upgrade_on_the_new_route_does_not_reopen_the_old_one() {
    let mut cluster = started(with_local_sessions);
    let leader = cluster.leader().unwrap();
    let (client, session) = open(&mut cluster, OBSERVER);
    strand(&mut cluster, client, 0);
    change_master(&mut cluster);
    let client = resume(&mut cluster, OBSERVER, session);
    cluster.request(
        OBSERVER,
        client,
        OpCode::Create,
        &create_record("/new", EPHEMERAL),
    );
    cluster.run_within("the upgrade", TICK, |c| {
        c.node(leader).clock().knows(session)
    });
    cluster.held_up = [(master(&cluster), leader), (OBSERVER, leader)].into();
    cluster.finish_all();
    release(&mut cluster);
    assert!(cluster.exists(leader, "/new") && !cluster.exists(leader, "/late"));
}

/// Opens a session whose check is held up at the observer's master. The observer has had another master meanwhile.
fn behind_a_late_check(cluster: &mut Cluster) -> (ClientId, SessionId) {
    let leader = cluster.leader().unwrap();
    let (_, session) = open(cluster, OBSERVER);
    cluster.held_up.insert((master(cluster), leader));
    let client = resume(cluster, OBSERVER, session);
    change_master(cluster);
    assert_eq!(cluster.session(OBSERVER, client), Some(session));
    change_master(cluster);
    (client, session)
}

/// The first master's check of the session would bring the session back there, right before the write.
#[test]
fn a_write_behind_a_late_check_of_its_session_takes_no_effect() {
    for (kind, mut cluster) in [
        ("global", started(|_| {})),
        ("local", started(with_local_sessions)),
    ] {
        let leader = cluster.leader().unwrap();
        let (client, session) = behind_a_late_check(&mut cluster);
        strand(&mut cluster, client, 0);
        change_master(&mut cluster);
        let client = resume(&mut cluster, OBSERVER, session);
        // An ephemeral znode makes a local session global, so that its route no longer counts.
        let record = create_record("/new", EPHEMERAL);
        let xid = cluster.request(OBSERVER, client, OpCode::Create, &record);
        cluster.finish_all();
        let replies = cluster.replies(OBSERVER, client);
        assert!(replies.contains(&(xid, ErrorCode::Ok)), "{kind}");
        release(&mut cluster);
        assert!(!cluster.exists(leader, "/late"), "{kind}");
    }
}

/// The observer cannot take back an upgrade that it has sent, so a dropped one would end the session.
#[test]
fn a_local_session_survives_its_upgrade_behind_a_late_check() {
    let mut cluster = started(with_local_sessions);
    let (client, session) = behind_a_late_check(&mut cluster);
    strand(&mut cluster, client, EPHEMERAL);
    release(&mut cluster);
    let client = resume(&mut cluster, OBSERVER, session);
    assert_eq!(cluster.session(OBSERVER, client), Some(session));
    assert!(writes(&mut cluster, OBSERVER, client, "/new"));
}

#[test]
fn an_idle_local_session_goes_on_writing_through_each_new_master() {
    let mut cluster = started(with_local_sessions);
    let (client, _) = open(&mut cluster, OBSERVER);
    for round in 0..6 {
        assert!(writes(&mut cluster, OBSERVER, client, &format!("/{round}")));
        change_master(&mut cluster);
    }
}

#[test]
fn under_a_java_leader_the_local_session_with_a_lost_write_ends_and_the_idle_one_stays() {
    let mut cluster = started(|cluster| {
        with_local_sessions(cluster);
        cluster.leaders_are_java = true;
    });
    let [(client, session), (idle, _)] = [(); 2].map(|()| open(&mut cluster, OBSERVER));
    strand(&mut cluster, client, 0);
    change_master(&mut cluster);
    let client = resume(&mut cluster, OBSERVER, session);
    assert!(cluster.closing(OBSERVER, client).is_some());
    assert!(cluster.notes().concat().contains("have ended (1)"));
    assert!(writes(&mut cluster, OBSERVER, idle, "/a"));
}

#[test]
fn a_local_session_writes_again_after_its_client_has_tried_the_master() {
    let mut cluster = started(with_local_sessions);
    let (client, session) = open(&mut cluster, OBSERVER);
    cluster.resume(master(&cluster), session);
    strand(&mut cluster, client, 0);
    release(&mut cluster);
    let client = resume(&mut cluster, OBSERVER, session);
    assert!(writes(&mut cluster, OBSERVER, client, "/a"));
}

#[test]
fn the_error_of_a_late_write_answers_no_write_of_the_next_connection() {
    let mut cluster = started(|_| {});
    let (client, session) = open(&mut cluster, OBSERVER);
    let leader = cluster.leader().unwrap();
    let other = 3 - leader - master(&cluster);
    cluster.restart_xids();
    let unknown_flags = 99;
    strand(&mut cluster, client, unknown_flags);
    let client = resume(&mut cluster, other, session);
    cluster.restart_xids();
    let xid = cluster.create(other, client, "/new");
    cluster.held_up = [(other, leader)].into();
    cluster.finish_all();
    release(&mut cluster);
    assert!(cluster.exists(other, "/new"));
    let replies = cluster.replies(other, client);
    assert!(!replies.contains(&(xid, ErrorCode::BadArguments)));
}

#[test]
fn a_follower_and_its_observer_do_not_both_write_for_a_session_under_a_new_leader() {
    let mut cluster = started(|_| {});
    let (left_behind, session) = open(&mut cluster, OBSERVER);
    let leader = cluster.leader().unwrap();
    // The other one of the two has the higher number, and will lead.
    let follower = usize::from(leader == 0);
    let client = resume(&mut cluster, follower, session);
    cluster.kill(leader);
    cluster.finish_all();
    cluster.run_within("a leader", 2 * TICK, |c| {
        c.serves(follower) && c.serves(OBSERVER)
    });
    assert_ne!(cluster.leader(), Some(follower));
    if master(&cluster) != follower {
        change_master(&mut cluster);
    }
    assert!(writes(&mut cluster, follower, client, "/new"));
    assert!(!writes(&mut cluster, OBSERVER, left_behind, "/late"));
    let moved = CloseReason::SessionMoved(session);
    assert_eq!(cluster.closing(OBSERVER, left_behind), Some(moved));
}

#[test]
fn a_handshake_for_a_session_that_never_was_passes_for_no_announcement() {
    let mut cluster = started(|it| it.limits.observer_masters = false);
    let leader = cluster.leader().unwrap();
    let [first, second] = [1, 2].map(|it| (leader + it) % 3);
    let (_, session) = open(&mut cluster, first);
    resume(&mut cluster, second, SessionId(session.0 | 0x3fff_ffff));
    let client = resume(&mut cluster, first, SessionId::NONE);
    assert!(cluster.session(first, client).is_some());
}

#[test]
fn a_handshake_with_a_marker_for_its_session_is_refused_without_the_leader() {
    let mut cluster = started(|_| {});
    let leader = cluster.leader().unwrap();
    let at = (leader + 1) % 3;
    cluster.held_up.insert((at, leader));
    for id in -7..0 {
        let client = resume(&mut cluster, at, SessionId(id));
        assert!(cluster.closing(at, client).is_some(), "{id}");
    }
}
