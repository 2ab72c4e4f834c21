//! Sessions at a learner that is late with its reports.

use crate::cluster::{Cluster, TICK};
use crate::turns::{OBSERVER, open, started};
use grevy_node::Now;
use grevy_proto::quorum::Packet;
use grevy_proto::{OpCode, SessionId};
use std::time::Duration;

/// The session's timeout is ten seconds.
#[test]
fn a_session_that_was_never_reported_waits_for_its_learner_for_twice_its_timeout() {
    for (is_observer, has_master) in [(false, false), (true, false), (true, true)] {
        let (mut cluster, [leader, follower, _]) = started(|cluster| {
            cluster.sync_limit = 60;
            cluster.limits.observer_masters = has_master;
        });
        let at = if is_observer { OBSERVER } else { follower };
        let client = open(&mut cluster, at);
        let session = cluster.session(at, client).unwrap();
        cluster.behind.insert(at);
        let is_open = [18, 4].map(|seconds| {
            cluster.run_for(Duration::from_secs(seconds));
            cluster.knows_session(leader, session)
        });
        assert_eq!(is_open, [true, false], "server {at}, {has_master}");
    }
}

#[test]
fn a_silent_session_waits_for_a_follower_that_is_busy_with_events_until_its_report() {
    let (mut cluster, [leader, follower, _]) = started(|cluster| cluster.sync_limit = 120);
    cluster.run_for(Duration::from_secs(1));
    let client = open(&mut cluster, follower);
    let session = cluster.session(follower, client).unwrap();
    cluster.run_for(Duration::from_secs(1));
    cluster.behind.insert(follower);
    let long_hold = Packet::Revalidated {
        session: SessionId(7),
        valid: true,
    };
    for _ in 0..40 {
        cluster.forge(follower, leader, &long_hold);
        cluster.run_for(Duration::from_secs(1));
    }
    assert!(cluster.knows_session(leader, session));
    cluster.behind.clear();
    cluster.run_for(Duration::from_secs(1));
    assert!(!cluster.knows_session(leader, session));
}

#[test]
fn a_new_leader_waits_for_a_late_follower_whose_client_was_idle_since_the_election() {
    let mut cluster = Cluster::new(5, 0, 1);
    cluster.sync_limit = 60;
    cluster.start_all();
    cluster.all_serve(Duration::from_secs(30));
    let old = cluster.leader().unwrap();
    let at = usize::from(old == 0);
    let client = open(&mut cluster, at);
    let session = cluster.session(at, client).unwrap();
    cluster.run_for(TICK);
    cluster.kill(old);
    let has_changed = |it: &Cluster| it.leader().is_some_and(|new| new != old) && it.serves(at);
    cluster.run_until("a new leader", Duration::from_secs(30), has_changed);
    cluster.run_for(2 * TICK);
    let leader = cluster.leader().unwrap();
    assert_ne!(leader, at);
    cluster.behind.insert(at);
    let is_open = [17, 5].map(|seconds| {
        cluster.run_for(Duration::from_secs(seconds));
        cluster.knows_session(leader, session)
    });
    assert_eq!(is_open, [true, false]);
}

#[test]
fn a_session_that_was_resumed_with_a_longer_timeout_keeps_it_under_a_new_leader() {
    for step in [1, 2] {
        let (mut cluster, roles) = started(|cluster| {
            cluster.configure(|config| config.min_session_timeout = 2 * TICK);
        });
        let (old, at) = (roles[0], roles[step]);
        let first = cluster.ask_with_timeout(at, SessionId::NONE, false, 1000);
        cluster.finish_all();
        let session = cluster.session(at, first).unwrap();
        let client = cluster.resume(at, session);
        cluster.finish_all();
        cluster.kill(old);
        let has_changed = |it: &Cluster| it.leader().is_some() && it.serves(at);
        cluster.run_within("a new leader", Duration::from_secs(30), has_changed);
        let is_open = [8, 4].map(|seconds| {
            cluster.run_for(Duration::from_secs(seconds));
            cluster.session(at, client).is_some()
        });
        assert_eq!(is_open, [true, false], "server {at}");
    }
}

/// The follower keeps the connection for two ticks. Its client gives up after two thirds of its timeout.
#[test]
fn a_session_outlasts_the_time_for_which_a_lost_follower_holds_its_client() {
    lose_learner(false, Duration::from_millis(870));
}

/// The observer's master can only report sessions as heard, so a dead one lasts its timeout longer.
#[test]
fn a_session_outlasts_the_time_for_which_an_observer_without_its_master_holds_its_client() {
    lose_learner(true, Duration::from_millis(1870));
}

/// Cuts a learner off. One client resumes its session, and that of another must end within `rest` afterwards.
fn lose_learner(is_observer: bool, rest: Duration) {
    for offset in (0..500).map(Duration::from_millis) {
        let (mut cluster, [leader, follower, _]) =
            started(|it| it.limits.observer_masters = is_observer);
        let at = if is_observer { OBSERVER } else { follower };
        cluster.run_for(offset);
        let clients = [(); 2].map(|()| cluster.ask_with_timeout(at, SessionId::NONE, false, 1000));
        cluster.finish_all();
        let [live, dead] = clients.map(|client| cluster.session(at, client).unwrap());
        for _ in 0..4 {
            cluster.run_for(Duration::from_millis(320));
            for client in clients {
                cluster.request(at, client, OpCode::Ping, &[]);
            }
        }
        assert_eq!(
            cluster.node(at).peer().master() != Some(cluster.node(leader).peer().id()),
            is_observer
        );
        cluster.isolate(at, true);
        cluster.run_for(Duration::from_millis(980));
        let client = cluster.resume(leader, live);
        assert_eq!(cluster.session(leader, client), Some(live), "{offset:?}");
        cluster.run_for(rest);
        assert!(!cluster.knows_session(leader, dead), "{offset:?}");
    }
}

#[test]
fn a_lost_report_is_repeated_for_a_session_whose_connection_has_ended() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    let client = open(&mut cluster, follower);
    let session = cluster.session(follower, client).unwrap();
    cluster.run_for(Duration::from_secs(4));
    cluster.behind.insert(leader);
    cluster.request(follower, client, OpCode::Ping, &[]);
    cluster.run_for(TICK * 3 / 4);
    cluster.disconnect(follower, client);
    cluster.isolate(follower, true);
    cluster.behind.clear();
    cluster.isolate(follower, false);
    let is_open = [9, 4].map(|seconds| {
        cluster.run_for(Duration::from_secs(seconds));
        cluster.knows_session(leader, session)
    });
    assert_eq!(is_open, [true, false]);
}

#[test]
fn a_follower_that_joined_during_the_last_write_is_kept() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    let client = open(&mut cluster, leader);
    cluster.finish_all();
    cluster.stuck.insert(follower);
    cluster.isolate(follower, true);
    cluster.isolate(follower, false);
    cluster.run_for(TICK);
    cluster.create(leader, client, "/last");
    cluster.finish_all();
    cluster.stuck.clear();
    cluster.run_for(Duration::from_secs(5));
    let notes = cluster.notes().join("\n");
    assert!(!notes.contains("has not acknowledged"), "{notes}");
}

#[test]
fn a_follower_that_returns_late_gives_no_second_timeout() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    let client = open(&mut cluster, follower);
    let session = cluster.session(follower, client).unwrap();
    cluster.run_for(Duration::from_secs(4));
    cluster.request(follower, client, OpCode::Ping, &[]);
    let spoke = cluster.now.time;
    cluster.isolate(follower, true);
    cluster.run_for(Duration::from_secs(3));
    cluster.isolate(follower, false);
    cluster.all_serve(Duration::from_secs(2));
    let is_open = [9900, 11_600].map(|millis| {
        cluster.run_for(spoke + Duration::from_millis(millis) - cluster.now.time);
        cluster.knows_session(leader, session)
    });
    assert_eq!(is_open, [true, false]);
}

#[test]
fn a_follower_that_returns_takes_no_session_for_a_client_that_has_left() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    let first = open(&mut cluster, leader);
    let session = cluster.session(leader, first).unwrap();
    let given_up = cluster.resume(follower, session);
    cluster.isolate(follower, true);
    cluster.disconnect(follower, given_up);
    let client = cluster.resume(leader, session);
    cluster.isolate(follower, false);
    cluster.run_for(2 * TICK);
    assert!(cluster.serves(follower));
    assert_eq!(cluster.session(leader, client), Some(session));
}

/// The client leaves its silent server two thirds of a timeout after the last answer, and needs the rest to find another one.
#[test]
fn a_ping_that_a_silent_learner_has_not_reported_still_counts() {
    let (mut cluster, [leader, at, _]) = started(|_| ());
    let third = Duration::from_secs(10);
    let [dead, live] = [third / 2, third].map(|time| {
        let client = cluster.ask_with_timeout(at, SessionId::NONE, false, 30_000);
        cluster.run_for(time);
        (client, cluster.session(at, client).unwrap())
    });
    cluster.request(at, live.0, OpCode::Ping, &[]);
    cluster.behind.insert(at);
    cluster.run_for(third / 2);
    cluster.kill(at);
    let are_open = [12, 12, 3].map(|seconds| {
        cluster.run_for(Duration::from_secs(seconds));
        [dead, live].map(|(_, session)| cluster.knows_session(leader, session))
    });
    assert_eq!(are_open, [[false, true], [false, true], [false, false]]);
}

#[test]
fn an_unreported_ping_counts_with_a_peer_timeout_below_a_tick() {
    let (mut cluster, [leader, at, _]) = started(|it| it.limits.silence = Some(TICK * 3 / 4));
    let client = cluster.ask_with_timeout(at, SessionId::NONE, false, 30_000);
    cluster.run_for(Duration::from_secs(10));
    let session = cluster.session(at, client).unwrap();
    cluster.request(at, client, OpCode::Ping, &[]);
    cluster.behind.insert(at);
    cluster.run_for(TICK * 3 / 4);
    cluster.kill(at);
    cluster.run_for(Duration::from_secs(28));
    assert!(cluster.knows_session(leader, session));
}

#[test]
fn a_session_that_is_shorter_than_the_interval_of_reports_lives_at_a_learner() {
    let step = Duration::from_millis(30);
    for offset in (0..20).map(|number| TICK * number / 20) {
        let (mut cluster, [leader, at, _]) =
            started(|it| it.configure(|config| config.min_session_timeout = step * 3));
        cluster.run_for(offset);
        let client = cluster.ask_with_timeout(at, SessionId::NONE, false, 90);
        cluster.finish_all();
        let session = cluster.session(at, client).unwrap();
        for _ in 0..60 {
            cluster.run_for(step);
            assert!(cluster.knows_session(leader, session), "{offset:?}");
            cluster.request(at, client, OpCode::Ping, &[]);
        }
        cluster.run_for(TICK * 3);
        assert!(!cluster.knows_session(leader, session), "{offset:?}");
    }
}

#[test]
fn a_learner_that_stops_in_order_reports_its_last_pings() {
    let (mut cluster, [leader, at, _]) = started(|_| ());
    let client = cluster.ask_with_timeout(at, SessionId::NONE, false, 30_000);
    cluster.run_for(Duration::from_secs(10));
    let session = cluster.session(at, client).unwrap();
    cluster.request(at, client, OpCode::Ping, &[]);
    cluster.disconnect(at, client);
    cluster.begin_stop(at);
    let is_open = [29, 4].map(|seconds| {
        cluster.run_for(Duration::from_secs(seconds));
        cluster.knows_session(leader, session)
    });
    assert_eq!(is_open, [true, false]);
}

/// The timer reads the clock before it waits for the node, so a later call may come first.
#[test]
fn an_overtaken_timer_ends_no_session_of_a_busy_follower() {
    for overtaken in [Duration::from_millis(2), TICK] {
        let (mut cluster, [leader, follower, _]) = started(|cluster| cluster.sync_limit = 120);
        let (_, session) = crate::cut_off::open(&mut cluster, follower, 4);
        cluster.run_for(TICK);
        cluster.behind.insert(follower);
        cluster.run_for(TICK * 5);
        cluster.now.time = cluster.now.time + TICK;
        cluster.call(leader, |node, now, tree, clients| {
            let time = now.time + overtaken;
            for (link, ..) in node.peer().learners() {
                node.link_flows(Now { time, ..now }, clients, link);
            }
            node.handle_timeout(now, tree, clients);
        });
        cluster.finish_all();
        assert!(cluster.knows_session(leader, session), "{overtaken:?}");
    }
}
