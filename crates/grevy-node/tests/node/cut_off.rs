//! Clients of a learner that hears nothing from its leader.

use crate::cluster::{Cluster, TICK};
use crate::turns::{OBSERVER, started};
use grevy_node::ClientId;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::quorum::{ECHO, Packet};
use grevy_proto::{OpCode, ServerId, SessionId, Zxid};

/// Opens a session with a timeout of so many ticks.
pub fn open(cluster: &mut Cluster, at: usize, ticks: u32) -> (ClientId, SessionId) {
    let timeout = (TICK * ticks).as_millis() as i32;
    let client = cluster.ask_with_timeout(at, SessionId::NONE, false, timeout);
    cluster.finish_all();
    (client, cluster.session(at, client).unwrap())
}

/// Sends pings for so many ticks. Returns whether the connection has lasted.
pub fn lasts(cluster: &mut Cluster, at: usize, client: ClientId, ticks: u32) -> bool {
    let end = cluster.now.time + TICK * ticks;
    while cluster.now.time < end && cluster.closing(at, client).is_none() {
        cluster.request(at, client, OpCode::Ping, &[]);
        cluster.run_for(TICK / 4);
    }
    cluster.closing(at, client).is_none()
}

#[test]
fn clients_of_a_learner_that_is_cut_off_are_sent_away_in_time() {
    for (is_observer, ticks) in [(false, 2), (false, 5), (false, 20), (true, 3)] {
        let (mut cluster, [leader, follower, _]) = started(|it| it.sync_limit = 60);
        let at = if is_observer { OBSERVER } else { follower };
        let (client, session) = open(&mut cluster, at, ticks);
        cluster.held_up.extend([(leader, at), (at, leader)]);
        assert!(lasts(&mut cluster, at, client, 2 * ticks - 3), "{ticks}");
        assert!(!lasts(&mut cluster, at, client, 2), "{ticks}");
        let again = cluster.resume(at, session);
        cluster.run_for(TICK / 2);
        assert!(cluster.closing(at, again).is_some());
        let moved = cluster.resume(leader, session);
        assert_eq!(cluster.session(leader, moved), Some(session), "{ticks}");
    }
}

#[test]
fn a_session_shorter_than_a_tick_outlasts_its_connection_to_a_learner_that_is_cut_off() {
    let timeout = TICK / 2;
    for offset in (0..10).map(|number| TICK * number / 10) {
        let (mut cluster, [leader, at, _]) = started(|it| {
            it.sync_limit = 60;
            it.configure(|config| config.min_session_timeout = timeout);
        });
        cluster.run_for(offset);
        let client =
            cluster.ask_with_timeout(at, SessionId::NONE, false, timeout.as_millis() as i32);
        cluster.finish_all();
        let session = cluster.session(at, client).unwrap();
        assert!(lasts(&mut cluster, at, client, 1));
        cluster.held_up.extend([(leader, at), (at, leader)]);
        assert!(!lasts(&mut cluster, at, client, 3), "{offset:?}");
        cluster.run_for(timeout);
        assert!(cluster.knows_session(leader, session), "{offset:?}");
        cluster.run_for(TICK * 3);
        assert!(!cluster.knows_session(leader, session), "{offset:?}");
    }
}

#[test]
fn a_session_shorter_than_a_tick_outlasts_a_cut_between_an_observer_and_its_follower() {
    let timeout = TICK / 2;
    for offset in (0..10).map(|number| TICK * number / 10) {
        let (mut cluster, [leader, ..]) = started(|it| {
            (it.sync_limit, it.limits.observer_masters) = (60, true);
            it.configure(|config| config.min_session_timeout = timeout);
        });
        cluster.run_for(offset);
        let millis = timeout.as_millis() as i32;
        let client = cluster.ask_with_timeout(OBSERVER, SessionId::NONE, false, millis);
        cluster.finish_all();
        let session = cluster.session(OBSERVER, client).unwrap();
        assert!(lasts(&mut cluster, OBSERVER, client, 2));
        let master = *cluster.linked(OBSERVER).first().unwrap();
        cluster
            .held_up
            .extend([(OBSERVER, master), (master, OBSERVER)]);
        // A real observer leaves its silent follower within this time. Links here have no time limits.
        cluster.run_for(TICK * 2);
        assert!(cluster.knows_session(leader, session), "{offset:?}");
        cluster.run_for(TICK * 3);
        assert!(!cluster.knows_session(leader, session), "{offset:?}");
    }
}

#[test]
fn clients_stay_while_the_leader_is_silent_for_all() {
    for (is_observer, has_died) in [(false, false), (false, true), (true, false)] {
        let (mut cluster, [leader, follower, other]) = started(|it| it.sync_limit = 60);
        let at = if is_observer { OBSERVER } else { follower };
        let (client, _) = open(&mut cluster, at, 2);
        if has_died {
            cluster.kill(other);
        }
        cluster.held_up.extend((0..4).map(|to| (leader, to)));
        assert!(lasts(&mut cluster, at, client, 20), "{at} {has_died}");
    }
}

#[test]
fn a_follower_that_misses_its_leader_s_end_keeps_its_clients_under_the_next_one() {
    for (seed, silent_ticks) in (1..10).flat_map(|seed| [(seed, 0), (seed, 1)]) {
        let mut cluster = Cluster::new(5, 0, seed);
        cluster.sync_limit = 60;
        cluster.start_all();
        cluster.all_serve(60 * TICK);
        let old = cluster.leader().unwrap();
        let at = (old + 1) % 5;
        let (client, session) = open(&mut cluster, at, 3);
        cluster.held_up.extend([(old, at), (at, old)]);
        assert!(lasts(&mut cluster, at, client, silent_ticks));
        cluster.kill(old);
        assert!(lasts(&mut cluster, at, client, 10), "{seed}");
        let leader = cluster.leader().unwrap();
        assert!(cluster.knows_session(leader, session), "{seed}");
    }
}

#[test]
fn a_follower_that_misses_its_leader_s_restart_keeps_its_clients() {
    let (mut cluster, [leader, at, _]) = started(|it| it.sync_limit = 60);
    let (client, session) = open(&mut cluster, at, 3);
    cluster.held_up.extend([(leader, at), (at, leader)]);
    cluster.kill(leader);
    cluster.start(leader);
    cluster.run_for(TICK / 4);
    assert_eq!(cluster.leader(), Some(leader));
    cluster.run_within("its pause", TICK, |it| !it.serves(at));
    cluster.held_up.clear();
    assert!(lasts(&mut cluster, at, client, 10));
    assert!(cluster.knows_session(leader, session));
}

#[test]
fn a_client_that_was_not_reported_since_a_rejoin_is_sent_away_in_time() {
    let (mut cluster, [leader, at, _]) = started(|it| it.sync_limit = 60);
    let (client, session) = open(&mut cluster, at, 10);
    assert!(lasts(&mut cluster, at, client, 1));
    cluster.run_for(2 * TICK);
    cluster.isolate(at, true);
    cluster.isolate(at, false);
    cluster.run_within("its service", TICK, |it| it.serves(at));
    cluster.finish_all();
    cluster.held_up.extend([(leader, at), (at, leader)]);
    assert!(!lasts(&mut cluster, at, client, 20));
    let moved = cluster.resume(leader, session);
    assert_eq!(cluster.session(leader, moved), Some(session));
}

#[test]
fn clients_stay_after_a_short_interruption() {
    let (mut cluster, [leader, at, _]) = started(|it| it.sync_limit = 60);
    let (client, _) = open(&mut cluster, at, 5);
    cluster.held_up.insert((leader, at));
    assert!(lasts(&mut cluster, at, client, 5));
    cluster.held_up.clear();
    assert!(lasts(&mut cluster, at, client, 20));
}

#[test]
fn an_observer_leaves_a_follower_that_is_cut_off() {
    let (mut cluster, [leader, ..]) = started(|it| {
        (it.sync_limit, it.limits.observer_masters) = (60, true);
    });
    let master = *cluster.linked(OBSERVER).first().unwrap();
    let (client, session) = open(&mut cluster, OBSERVER, 3);
    cluster.held_up.extend([(leader, master), (master, leader)]);
    assert!(lasts(&mut cluster, OBSERVER, client, 20));
    assert!(cluster.knows_session(leader, session));
}

#[test]
fn a_leader_that_hears_no_quorum_ends_no_session() {
    let (mut cluster, [leader, ..]) = started(|it| it.sync_limit = 60);
    let [(client, live), (_, dead)] = [(); 2].map(|()| open(&mut cluster, leader, 2));
    cluster.disconnect(leader, client);
    cluster.held_up.extend((0..4).map(|from| (from, leader)));
    cluster.run_for(10 * TICK);
    cluster.held_up.clear();
    cluster.run_for(TICK);
    let client = cluster.resume(leader, live);
    assert_eq!(cluster.session(leader, client), Some(live));
    cluster.run_for(5 * TICK / 2);
    assert!(!cluster.knows_session(leader, dead));
}

#[test]
fn a_leader_that_hears_only_a_joining_voter_ends_no_session() {
    let (mut cluster, [leader, follower, joiner]) = started(|it| it.sync_limit = 60);
    cluster.kill(joiner);
    let [(client, live), (_, dead)] = [(); 2].map(|()| open(&mut cluster, leader, 2));
    cluster.disconnect(leader, client);
    cluster.stuck.insert(joiner);
    cluster.start(joiner);
    cluster.run_within("its link", TICK, |it| it.linked(leader).contains(&joiner));
    cluster.held_up.insert((follower, leader));
    for _ in 0..32 {
        cluster.flow_with(leader, joiner);
        cluster.run_for(TICK / 4);
    }
    assert!(cluster.serves(leader) && !cluster.serves(joiner));
    cluster.stuck.clear();
    cluster.run_within("the join", TICK, |it| it.serves(joiner));
    cluster.run_for(TICK / 2);
    let client = cluster.resume(joiner, live);
    cluster.finish_all();
    assert_eq!(cluster.session(joiner, client), Some(live));
    cluster.run_for(2 * TICK);
    assert!(!cluster.knows_session(leader, dead));
}

#[test]
fn a_server_that_was_cut_off_holds_its_clients_only_briefly() {
    for leads in [false, true] {
        let (mut cluster, [leader, follower, _]) = started(|it| it.sync_limit = 60);
        let at = if leads { leader } else { follower };
        let (client, _) = open(&mut cluster, at, 20);
        cluster.held_up.extend((0..4).map(|from| (from, at)));
        assert!(lasts(&mut cluster, at, client, 5));
        cluster.isolate(at, true);
        cluster.run_for(3 * TICK / 4);
        assert_eq!(cluster.session(at, client), None, "{leads}");
    }
}

#[test]
fn short_sessions_outlast_the_hold_of_a_leader_that_fell_silent() {
    let (mut cluster, [old, follower, _]) = started(|it| it.sync_limit = 60);
    let (client, session) = open(&mut cluster, old, 2);
    cluster.held_up.extend((0..4).map(|to| (old, to)));
    assert!(lasts(&mut cluster, old, client, 5));
    cluster.isolate(old, true);
    cluster.kill(old);
    cluster.run_within("a leader", TICK, |it| it.leader().is_some());
    let is_open = [5 * TICK / 2, TICK].map(|time| {
        cluster.run_for(time);
        cluster.knows_session(follower, session)
    });
    assert_eq!(is_open, [true, false]);
}

#[test]
fn a_learner_closes_the_silent_connection_of_a_session_that_lives_elsewhere() {
    let (mut cluster, [leader, follower, _]) = started(|_| ());
    let (left_behind, session) = open(&mut cluster, follower, 4);
    let moved = cluster.resume(leader, session);
    assert!(lasts(&mut cluster, leader, moved, 5));
    assert!(cluster.closing(follower, left_behind).is_none());
    assert!(lasts(&mut cluster, leader, moved, 3));
    assert!(cluster.closing(follower, left_behind).is_some());
}

#[test]
fn sessions_outlast_a_cut_before_the_first_ping_of_a_new_leader() {
    let (mut cluster, [old, one, other]) = started(|it| it.sync_limit = 60);
    let clients = [one, other].map(|at| (at, open(&mut cluster, at, 4)));
    cluster.kill(old);
    cluster.start(old);
    cluster.all_serve(TICK);
    let leader = cluster.leader().unwrap();
    cluster.finish_all();
    let (at, (client, session)) = clients.into_iter().find(|it| it.0 != leader).unwrap();
    cluster.held_up.extend([(leader, at), (at, leader)]);
    assert!(!lasts(&mut cluster, at, client, 8));
    assert!(cluster.knows_session(leader, session));
}

#[test]
fn a_half_open_connection_at_a_new_leader_does_not_shorten_the_wait_for_a_follower() {
    let (mut cluster, [old, one, other]) = started(|it| it.sync_limit = 60);
    // Either follower may win, so each keeps a connection whose client has moved to the other one.
    let moves = [(one, other), (other, one)].map(|(left, at)| {
        let (_, session) = open(&mut cluster, left, 4);
        let client = cluster.ask_with_timeout(at, session, false, 4 * TICK.as_millis() as i32);
        cluster.finish_all();
        (left, at, client, session)
    });
    cluster.kill(old);
    cluster.run_within("a leader", TICK, |it| it.leader().is_some());
    cluster.start(old);
    cluster.run_within("the old leader", TICK, |it| it.serves(old));
    cluster.finish_all();
    let has_won = |it: &(usize, _, _, _)| cluster.leader() == Some(it.0);
    let (leader, at, client, session) = moves.into_iter().find(has_won).unwrap();
    cluster.held_up.extend([(leader, at), (at, leader)]);
    assert!(!lasts(&mut cluster, at, client, 8));
    assert!(cluster.knows_session(leader, session));
}

/// A learner sends nothing while it applies the transactions that it has missed.
#[test]
fn sessions_wait_for_the_first_report_of_a_learner_that_has_come_back() {
    let (mut cluster, [leader, at, _]) = started(|it| it.sync_limit = 60);
    let [(client, live), (_, dead)] = [(); 2].map(|()| open(&mut cluster, at, 4));
    assert!(lasts(&mut cluster, at, client, 1));
    cluster.isolate(at, true);
    cluster.isolate(at, false);
    let is_back = |it: &Cluster| it.node(leader).peer().learners().len() == 3;
    cluster.run_within("its return", TICK, is_back);
    cluster.held_up.insert((at, leader));
    cluster.run_within("its service", TICK, |it| it.serves(at));
    assert!(lasts(&mut cluster, at, client, 6));
    cluster.held_up.clear();
    assert!(lasts(&mut cluster, at, client, 6));
    let are_open = [live, dead].map(|session| cluster.knows_session(leader, session));
    assert_eq!(are_open, [true, false]);
}

/// The leader here is a Grevy server, which ends sessions only while reports of a quorum arrive.
#[test]
fn a_silent_java_leader_is_told_of_live_sessions_only() {
    let (mut cluster, [leader, at, _]) = started(|it| {
        (it.sync_limit, it.leaders_are_java) = (60, true);
    });
    let [(client, live), (_, dead)] = [(); 2].map(|()| open(&mut cluster, at, 4));
    let (session, valid) = (ECHO, true);
    cluster.forge(leader, at, &Packet::Revalidated { session, valid });
    cluster.finish_all();
    cluster.held_up.extend((0..4).map(|to| (leader, to)));
    assert!(lasts(&mut cluster, at, client, 20));
    cluster.held_up.clear();
    cluster.finish_all();
    let is_open = [live, dead].map(|it| cluster.knows_session(leader, it));
    assert_eq!(is_open, [true, false]);
}

/// The leader's machine may have vanished, or a second server may have got its id by mistake.
#[test]
fn a_follower_leaves_a_leader_whose_server_looks_again_only_if_that_leader_is_silent() {
    for is_silent in [false, true] {
        let (mut cluster, [leader, at, _]) = started(|it| it.sync_limit = 60);
        if is_silent {
            cluster.held_up.insert((leader, at));
        }
        let id = ServerId(leader as i64 + 1);
        let looks = Notification {
            state: PeerState::Looking,
            leader: id,
            zxid: Zxid::ZERO,
            round: 1,
            epoch: 1,
            version: 2,
            config: None,
        };
        cluster.call(at, |node, now, _, _| node.election_message(now, id, &looks));
        cluster.run_for(TICK * 2);
        assert_eq!(cluster.serves(at), !is_silent);
    }
}
