//! Observers that are served by followers.

use crate::cluster::{Cluster, TICK};
use grevy_node::{ClientId, CloseReason, Part};
use grevy_proto::{ErrorCode, OpCode, SessionId, Xid};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

fn started(voters: usize, observers: usize, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(voters, observers, seed);
    cluster.limits.observer_masters = true;
    cluster.start_all();
    cluster.all_serve(SECONDS * 2);
    cluster
}

fn open(cluster: &mut Cluster, at: usize) -> (ClientId, SessionId) {
    let client = cluster.connect(at);
    cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
    (client, cluster.session(at, client).unwrap())
}

fn await_replies(cluster: &mut Cluster, at: usize, client: ClientId, asked: &[Xid]) {
    let mut replies = Vec::new();
    let end = cluster.now.time + SECONDS;
    while replies.len() < asked.len() {
        assert!(cluster.now.time < end, "{}", cluster.notes().join("\n"));
        cluster.step();
        replies.extend(cluster.replies(at, client));
    }
    let expected: Vec<_> = asked.iter().map(|xid| (*xid, ErrorCode::Ok)).collect();
    assert_eq!(replies, expected);
}

fn agree(cluster: &mut Cluster) {
    cluster.run_until("the same state", SECONDS, |c| {
        (0..c.len()).all(|at| c.last_zxid(at) == c.last_zxid(0))
    });
    cluster.check_agreement();
}

#[test]
fn observers_are_served_by_followers() {
    for seed in 1..20 {
        let mut cluster = started(3, 3, seed);
        let leader = cluster.leader().unwrap();
        for at in 3..6 {
            let linked = cluster.linked(at);
            assert!(linked.len() == 1 && !linked.contains(&leader));
            let master = linked.first().map(|master| *master as i64 + 1);
            assert_eq!(cluster.master(at), master);
            let (client, _) = open(&mut cluster, at);
            let asked: Vec<Xid> = (0..9)
                .map(|n| match n % 3 {
                    2 => cluster.sync(at, client),
                    _ => cluster.create(at, client, &format!("/{at}-{n}")),
                })
                .collect();
            await_replies(&mut cluster, at, client, &asked);
        }
        agree(&mut cluster);
    }
}

#[test]
fn sessions_live_and_move_behind_followers() {
    let mut cluster = started(3, 2, 1);
    let (client, session) = open(&mut cluster, 3);
    cluster.disconnect(3, client);
    let master = *cluster.linked(3).first().unwrap();
    for at in [4, master, 3] {
        let client = cluster.resume(at, session);
        cluster.run_until("it is back", SECONDS, |c| c.session(at, client).is_some());
        let xid = cluster.create(at, client, &format!("/{at}"));
        await_replies(&mut cluster, at, client, &[xid]);
        cluster.disconnect(at, client);
    }
    // Nobody hears of it any more.
    cluster.run_until("its end", SECONDS, |c| !c.knows_session(0, session));
    let late = cluster.resume(4, session);
    cluster.run_until("a refusal", SECONDS, |c| c.closing(4, late).is_some());
}

#[test]
fn a_session_shorter_than_a_tick_outlasts_an_election_behind_a_follower() {
    let (at, step) = (crate::turns::OBSERVER, TICK / 20);
    for offset in (0..10).map(|number| TICK * number / 10) {
        let (mut cluster, [leader, ..]) = crate::turns::started(|it| {
            it.limits.observer_masters = true;
            it.configure(|config| config.min_session_timeout = TICK / 4);
        });
        cluster.run_for(offset);
        let timeout = (TICK * 2 / 5).as_millis() as i32;
        let client = cluster.ask_with_timeout(at, SessionId::NONE, false, timeout);
        cluster.finish_all();
        let session = cluster.session(at, client).unwrap();
        cluster.kill(leader);
        for _ in 0..80 {
            assert_eq!(cluster.closing(at, client), None, "{offset:?}");
            cluster.request(at, client, OpCode::Ping, &[]);
            cluster.run_for(step);
        }
        cluster.run_for(TICK * 4);
        assert!(!cluster.knows_session(at, session), "{offset:?}");
    }
}

/// The leader sees both as one learner, so the follower has to tell them apart (P20).
#[test]
fn a_session_has_one_home_among_a_follower_and_its_observers() {
    for seed in 1..20 {
        let mut cluster = started(3, 1, seed);
        let observer = 3;
        let master = *cluster.linked(observer).first().unwrap();
        for (old, new) in [(master, observer), (observer, master)] {
            let (left_behind, session) = open(&mut cluster, old);
            let client = cluster.resume(new, session);
            // Requests through the old server are on their way while the session moves.
            while cluster.session(new, client).is_none() {
                cluster.step();
            }
            if cluster.closing(old, left_behind).is_none() {
                cluster.create(old, left_behind, &format!("/late-{old}"));
            }
            let xid = cluster.create(new, client, &format!("/in-time-{new}"));
            await_replies(&mut cluster, new, client, &[xid]);
            cluster.run_for(Duration::from_secs(1));
            assert!(!cluster.exists(new, &format!("/late-{old}")), "seed {seed}");
            let moved = CloseReason::SessionMoved(session);
            assert_eq!(cluster.closing(old, left_behind), Some(moved));
        }
    }
}

#[test]
fn a_resumed_session_goes_on_writing_after_its_observer_has_returned_to_the_same_follower() {
    let mut cluster = started(2, 1, 1);
    let (_, session) = open(&mut cluster, 2);
    let client = cluster.resume(2, session);
    cluster.finish_all();
    let master = cluster.master(2);
    // The observer tries the leader in between.
    for _ in 0..2 {
        cluster.isolate(2, true);
        cluster.finish_all();
        cluster.isolate(2, false);
        cluster.run_within("its return", 2 * TICK, |c| c.serves(2));
    }
    assert_eq!(cluster.master(2), master);
    let xid = cluster.create(2, client, "/a");
    await_replies(&mut cluster, 2, client, &[xid]);
}

#[test]
fn a_session_behind_a_follower_is_kept_alive() {
    let mut cluster = started(3, 1, 1);
    let (client, session) = open(&mut cluster, 3);
    for _ in 0..30 {
        // Reads do not reach the leader; the session lives because the follower reports it.
        cluster.request(3, client, OpCode::Ping, &[]);
        cluster.run_for(Duration::from_secs(1));
    }
    assert_eq!(cluster.session(3, client), Some(session));
    assert!(cluster.knows_session(0, session));
}

/// The leader does not notice that the observer is late, because the follower is not.
#[test]
fn a_session_at_an_observer_that_stands_still_gets_twice_its_timeout() {
    let mut cluster = Cluster::new(3, 1, 1);
    cluster.limits.observer_masters = true;
    cluster.configure(|config| config.max_session_timeout = Duration::from_secs(2));
    cluster.start_all();
    cluster.all_serve(SECONDS * 2);
    let (client, session) = open(&mut cluster, 3);
    cluster.request(3, client, OpCode::Ping, &[]);
    cluster.run_for(TICK);
    cluster.hang(3);
    cluster.run_for(Duration::from_secs(3));
    assert!(cluster.knows_session(0, session));
    cluster.run_for(Duration::from_secs(2));
    assert!(!cluster.knows_session(0, session));
}

#[test]
fn a_session_gets_twice_its_timeout_also_at_a_follower_where_it_has_been_before() {
    let mut cluster = Cluster::new(3, 1, 1);
    cluster.limits.observer_masters = true;
    cluster.configure(|config| config.max_session_timeout = Duration::from_secs(2));
    cluster.start_all();
    cluster.all_serve(SECONDS * 2);
    let (leader, master) = (
        cluster.leader().unwrap(),
        *cluster.linked(3).first().unwrap(),
    );
    let (other, (_, session)) = (3 - leader - master, open(&mut cluster, leader));
    let [_, client] = [other, 3].map(|at| {
        let client = cluster.resume(at, session);
        cluster.finish_all();
        client
    });
    cluster.kill(master);
    cluster.run_until("the other follower", SECONDS, |it| {
        it.serves(3) && it.linked(3).contains(&other)
    });
    for _ in 0..6 {
        cluster.request(3, client, OpCode::Ping, &[]);
        cluster.run_for(TICK);
    }
    cluster.hang(3);
    let is_open = [3, 2].map(|seconds| {
        cluster.run_for(Duration::from_secs(seconds));
        cluster.knows_session(leader, session)
    });
    assert_eq!(is_open, [true, false]);
}

/// Locks of a client that is dead must not stay for longer.
#[test]
fn a_session_that_fell_silent_before_its_observer_gets_no_third_timeout() {
    let mut cluster = Cluster::new(3, 1, 1);
    cluster.limits.observer_masters = true;
    cluster.configure(|config| config.max_session_timeout = Duration::from_secs(4));
    cluster.start_all();
    cluster.all_serve(SECONDS * 2);
    let (client, session) = open(&mut cluster, 3);
    cluster.request(3, client, OpCode::Ping, &[]);
    cluster.run_for(Duration::from_millis(3500));
    assert!(cluster.knows_session(0, session));
    cluster.hang(3);
    cluster.run_for(Duration::from_secs(6));
    assert!(!cluster.knows_session(0, session));
}

#[test]
fn an_observer_finds_another_follower() {
    for seed in 1..20 {
        let mut cluster = started(3, 2, seed);
        let leader = cluster.leader().unwrap();
        let master = *cluster.linked(3).first().unwrap();
        cluster.kill(master);
        let other = (0..3).find(|at| *at != master && *at != leader).unwrap();
        cluster.run_until("it observes again", SECONDS, |c| {
            c.serves(3) && c.linked(3).contains(&other)
        });
        assert_eq!(cluster.leader(), Some(leader));
        let (client, _) = open(&mut cluster, 3);
        let xid = cluster.create(3, client, "/a");
        await_replies(&mut cluster, 3, client, &[xid]);
        cluster.start(master);
        cluster.all_serve(SECONDS * 2);
        agree(&mut cluster);
    }
}

#[test]
fn without_a_follower_that_serves_the_leader_does() {
    let cluster = started(1, 1, 1);
    assert!(matches!(cluster.part(1), Some(Part::Observing { .. })));
    assert_eq!(cluster.linked(1).first(), Some(&0));
}

/// Kills, isolates and restarts servers at random; in the end all have the same state.
#[test]
fn servers_agree_after_random_failures() {
    for seed in 1..60 {
        let mut cluster = Cluster::new(3, 2, seed);
        cluster.limits.observer_masters = true;
        cluster.start_all();
        let mut clients = Vec::new();
        for n in 0..60 {
            for _ in 0..cluster.below(200) {
                cluster.step();
            }
            let at = cluster.below(cluster.len());
            match cluster.below(8) {
                0 if cluster.is_up(at) => cluster.kill(at),
                1 if cluster.is_up(at) => cluster.isolate(at, true),
                2 if cluster.is_up(at) => cluster.isolate(at, false),
                3 | 4 if !cluster.is_up(at) => {
                    cluster.isolate(at, false);
                    cluster.start(at);
                }
                _ if cluster.serves(at) => clients.push((at, cluster.connect(at))),
                _ => {}
            }
            for (at, client) in clients.clone() {
                if cluster.is_up(at) && cluster.session(at, client).is_some() {
                    cluster.create(at, client, &format!("/{n}-{}", client.0));
                    cluster.sync(at, client);
                }
            }
        }
        for at in 0..cluster.len() {
            cluster.isolate(at, false);
            if !cluster.is_up(at) {
                cluster.start(at);
            }
        }
        cluster.all_serve(SECONDS * 2);
        agree(&mut cluster);
    }
}

#[test]
fn a_follower_that_rejoins_remembers_the_session_that_has_left_its_observer() {
    let mut cluster = started(3, 1, 1);
    let observer = 3;
    let master = *cluster.linked(observer).first().unwrap();
    let (left_behind, session) = open(&mut cluster, observer);
    cluster.resume(master, session);
    cluster.finish_all();
    let mut away = master;
    while away == master || !cluster.linked(observer).contains(&master) {
        cluster.isolate(away, true);
        cluster.finish_all();
        cluster.isolate(away, false);
        cluster.run_within("the return", 2 * TICK, |c| {
            c.serves(master) && c.serves(observer)
        });
        away = observer;
    }
    assert_eq!(cluster.closing(observer, left_behind), None);
    cluster.create(observer, left_behind, "/late");
    cluster.finish_all();
    assert!(!cluster.exists(master, "/late"));
}

#[test]
fn an_observer_soon_passes_over_a_frozen_voter() {
    for seed in 1..8 {
        let mut cluster = started(3, 1, seed);
        cluster.kill(3);
        cluster.behind.insert((cluster.leader().unwrap() + 1) % 3);
        cluster.start(3);
        cluster.run_within("its service", TICK, |c| c.serves(3));
    }
}

#[test]
fn an_observer_soon_passes_over_a_voter_that_froze_during_a_long_election() {
    for seed in 1..8 {
        let mut cluster = started(3, 1, seed);
        cluster.kill(1);
        cluster.kill(2);
        cluster.run_for(20 * TICK);
        cluster.behind.insert(0);
        cluster.start(1);
        cluster.start(2);
        cluster.run_until("a leader", SECONDS, |c| c.serves(1) && c.serves(2));
        cluster.run_within("its service", 2 * TICK, |c| c.serves(3));
    }
}

#[test]
fn an_observer_keeps_its_clients_beside_a_voter_that_is_slow_to_join() {
    for seed in 1..12 {
        let mut cluster = started(5, 1, seed);
        let (client, session) = open(&mut cluster, 5);
        cluster.finish_all();
        let old = cluster.leader().unwrap();
        // The voter with the lowest number does not win.
        cluster.stuck.insert(usize::from(old == 0));
        cluster.kill(old);
        cluster.run_for(3 * TICK);
        assert!(cluster.serves(5), "seed {seed}");
        assert_eq!(cluster.session(5, client), Some(session), "seed {seed}");
    }
}

#[test]
fn an_observer_waits_for_a_slow_follower_that_the_quorum_needs() {
    let mut cluster = started(3, 1, 1);
    cluster.finish_all();
    let old = cluster.leader().unwrap();
    let slow = usize::from(old == 0);
    cluster.stuck.insert(slow);
    cluster.kill(old);
    cluster.run_for(3 * TICK / 2);
    cluster.stuck.clear();
    cluster.run_within("its service", TICK, |it| it.serves(3));
    assert_eq!(cluster.linked(3), [slow].into());
}

#[test]
fn an_observer_tries_the_dead_leader_after_the_live_followers() {
    for seed in 1..12 {
        let mut cluster = started(3, 1, seed);
        let old = cluster.leader().unwrap();
        cluster.kill(old);
        cluster.run_for(2 * TICK);
        assert!(cluster.serves(3), "seed {seed}");
        let notes = cluster.notes().join("\n");
        let in_vain = format!("{} cannot be reached on its port for observers", old + 1);
        assert!(!notes.contains(&in_vain), "seed {seed}: {notes}");
    }
}

#[test]
fn observers_stay_at_followers_over_many_elections() {
    let mut cluster = started(3, 3, 1);
    for _ in 0..6 {
        let old = cluster.leader().unwrap();
        cluster.kill(old);
        cluster.run_for(2 * TICK);
        cluster.start(old);
        cluster.all_serve(SECONDS);
        assert!(
            cluster
                .linked(cluster.leader().unwrap())
                .iter()
                .all(|at| *at < 3)
        );
    }
}
