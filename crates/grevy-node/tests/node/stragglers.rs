//! Sessions at learners that have missed a change of leader.

use crate::cluster::{Cluster, TICK};
use crate::cut_off::{lasts, open};
use crate::turns::{OBSERVER, started};

/// Starts five voters and an observer. Returns the leader.
fn five_voters(seed: u64) -> (Cluster, usize) {
    let mut cluster = Cluster::new(5, 1, seed);
    cluster.sync_limit = 60;
    cluster.start_all();
    cluster.all_serve(60 * TICK);
    let leader = cluster.leader().unwrap();
    (cluster, leader)
}

#[test]
fn sessions_last_until_a_learner_that_hears_nobody_has_sent_their_clients_away() {
    for (seed, is_observer) in (1..5).flat_map(|seed| [(seed, false), (seed, true)]) {
        let (mut cluster, old) = five_voters(seed);
        let at = if is_observer { 5 } else { (old + 1) % 5 };
        let (client, session) = open(&mut cluster, at, 6);
        cluster.behind.insert(at);
        cluster.kill(old);
        assert!(!lasts(&mut cluster, at, client, 12), "{seed} {at}");
        cluster.run_for(TICK);
        let leader = cluster.leader().unwrap();
        let moved = cluster.resume(leader, session);
        assert_eq!(cluster.session(leader, moved), Some(session), "{seed} {at}");
    }
}

#[test]
fn a_dead_session_waits_for_a_straggler_twice_its_timeout_or_the_sync_limit() {
    for (sync_limit, most) in [(60, 8), (6, 6)] {
        let (mut cluster, [old, follower, _]) = started(|it| it.sync_limit = sync_limit);
        let (client, dead) = open(&mut cluster, follower, 4);
        cluster.disconnect(follower, client);
        cluster.run_for(TICK);
        cluster.behind.insert(OBSERVER);
        cluster.kill(old);
        let is_open = [TICK * most - TICK / 2, TICK].map(|time| {
            cluster.run_for(time);
            cluster.knows_session(follower, dead)
        });
        assert_eq!(is_open, [true, false], "{sync_limit}");
    }
}

#[test]
fn a_dead_session_ends_on_time_once_the_straggler_has_joined_or_died() {
    for dies in [false, true] {
        let (mut cluster, [old, follower, _]) = started(|it| it.sync_limit = 60);
        let (client, dead) = open(&mut cluster, follower, 4);
        cluster.disconnect(follower, client);
        cluster.run_for(TICK);
        cluster.behind.insert(OBSERVER);
        cluster.kill(old);
        cluster.run_for(2 * TICK);
        match dies {
            true => cluster.kill(OBSERVER),
            false => cluster.behind.clear(),
        }
        cluster.run_for(5 * TICK / 2);
        assert!(!cluster.knows_session(follower, dead), "{dies}");
    }
}

#[test]
fn a_session_that_another_learner_has_reported_waits_for_no_straggler() {
    let (mut cluster, [old, one, other]) = started(|it| it.sync_limit = 60);
    let clients = [one, other].map(|at| (at, open(&mut cluster, at, 6)));
    cluster.behind.insert(OBSERVER);
    cluster.kill(old);
    cluster.run_for(TICK);
    for (at, (client, _)) in clients {
        cluster.disconnect(at, client);
    }
    cluster.run_for(7 * TICK);
    for (at, (_, session)) in clients {
        assert!(!cluster.knows_session(at, session));
    }
}

#[test]
fn a_restarted_leader_waits_for_a_straggler_only_until_that_has_joined() {
    for joins in [false, true] {
        let (mut cluster, [old, follower, _]) = started(|it| it.sync_limit = 60);
        let (client, dead) = open(&mut cluster, follower, 4);
        cluster.disconnect(follower, client);
        cluster.run_for(TICK);
        cluster.behind.insert(OBSERVER);
        cluster.kill(old);
        cluster.start(old);
        cluster.run_for(2 * TICK);
        assert_eq!(cluster.leader(), Some(old));
        if joins {
            cluster.behind.clear();
        }
        let is_open = [3 * TICK, 4 * TICK].map(|time| {
            cluster.run_for(time);
            cluster.knows_session(follower, dead)
        });
        assert_eq!(is_open, [!joins, false], "{joins}");
    }
}

#[test]
fn a_leader_that_has_restarted_and_followed_since_the_cut_waits_for_the_straggler() {
    let (mut cluster, [old, one, other]) = started(|it| it.sync_limit = 60);
    let (_, session) = open(&mut cluster, OBSERVER, 6);
    let next = one.max(other);
    cluster.behind.insert(OBSERVER);
    cluster.kill(next);
    cluster.start(next);
    cluster.run_for(TICK);
    cluster.kill(old);
    cluster.run_for(9 * TICK);
    assert_eq!(cluster.leader(), Some(next));
    assert!(cluster.knows_session(next, session));
}
