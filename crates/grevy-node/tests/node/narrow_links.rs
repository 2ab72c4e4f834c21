//! Links between servers on which data arrives slowly. `syncLimit` is five ticks.

use crate::cluster::{Cluster, TICK};
use crate::turns::{OBSERVER, open, send_very_long_write, started};
use grevy_node::ClientId;
use grevy_proto::quorum::{ECHO, Packet};
use grevy_proto::{ErrorCode, OpCode, SessionId, Zxid};
use grevy_zab::Phase;
use std::time::Duration;

/// Opens a session that lasts two ticks.
fn open_short(cluster: &mut Cluster, at: usize) -> (ClientId, SessionId) {
    let client = cluster.ask_with_timeout(at, SessionId::NONE, false, 1000);
    cluster.finish_all();
    (client, cluster.session(at, client).unwrap())
}

/// Lets a tick pass, in which these servers get bytes and no whole packet.
fn trickle(cluster: &mut Cluster, servers: &[usize]) {
    cluster.behind.extend(servers);
    for _ in 0..10 {
        cluster.run_for(TICK / 10);
        servers.iter().for_each(|at| cluster.flow(*at));
    }
}

fn has_note(cluster: &Cluster, text: &str) -> bool {
    cluster.notes().iter().any(|note| note.contains(text))
}

#[test]
fn only_dead_sessions_end_while_pings_wait_behind_data() {
    for has_master in [false, true] {
        let (mut cluster, [leader, ..]) = started(|it| it.limits.observer_masters = has_master);
        let [(client, live), (_, dead)] = [(); 2].map(|()| open_short(&mut cluster, OBSERVER));
        for _ in 0..8 {
            cluster.request(OBSERVER, client, OpCode::Ping, &[]);
            trickle(&mut cluster, &[OBSERVER]);
        }
        let is_open = [live, dead].map(|it| cluster.knows_session(leader, it));
        assert_eq!(is_open, [true, false], "{has_master}");
    }
}

#[test]
fn an_unasked_report_confirms_no_sync() {
    let (mut cluster, [leader, followers @ ..]) = started(|_| {});
    let client = open(&mut cluster, leader);
    cluster.finish_all();
    cluster.sync(leader, client);
    (0..4).for_each(|_| trickle(&mut cluster, &followers));
    assert_eq!(cluster.replies(leader, client), []);
}

#[test]
fn a_write_that_takes_longer_than_the_sync_limit_to_arrive_keeps_its_leader() {
    let (mut cluster, [leader, followers @ ..]) = started(|_| {});
    let client = open(&mut cluster, leader);
    cluster.finish_all();
    let xid = cluster.create(leader, client, "/a");
    (0..15).for_each(|_| trickle(&mut cluster, &followers));
    assert_eq!(cluster.leader(), Some(leader));
    cluster.behind.clear();
    cluster.finish_all();
    assert_eq!(cluster.replies(leader, client), [(xid, ErrorCode::Ok)]);
}

#[test]
fn a_leader_stays_while_long_requests_of_its_followers_arrive() {
    let (mut cluster, [leader, ..]) = started(|_| {});
    (0..15).for_each(|_| trickle(&mut cluster, &[leader]));
    assert_eq!(cluster.leader(), Some(leader));
}

#[test]
fn a_follower_behind_the_quorum_is_dropped_and_its_sessions_get_time_to_move() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    let (client, session) = open_short(&mut cluster, follower);
    cluster.connect(leader);
    let is_dropped = (0..7).any(|_| {
        cluster.request(follower, client, OpCode::Ping, &[]);
        trickle(&mut cluster, &[follower]);
        has_note(&cluster, "has not acknowledged")
    });
    assert!(is_dropped);
    let is_open = [3, 3].map(|ticks| {
        cluster.run_for(ticks * TICK);
        cluster.knows_session(leader, session)
    });
    assert_eq!(is_open, [true, false]);
}

#[test]
fn sessions_wait_for_the_report_of_a_follower_that_only_acknowledges() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    let (_, session) = open_short(&mut cluster, follower);
    cluster.behind.insert(follower);
    for _ in 0..10 {
        cluster.run_for(TICK);
        cluster.forge(follower, leader, &Packet::Ack(cluster.last_zxid(leader)));
    }
    assert!(cluster.knows_session(leader, session));
}

#[test]
fn sessions_wait_for_the_report_of_an_observer_whose_writes_still_arrive() {
    let (mut cluster, [leader, ..]) = started(|_| {});
    // With a short timeout, the writer would be sent to another server.
    let writer = crate::turns::open(&mut cluster, OBSERVER);
    let (_, idle) = open_short(&mut cluster, OBSERVER);
    cluster.behind.insert(OBSERVER);
    for _ in 0..10 {
        cluster.create(OBSERVER, writer, "/a");
        cluster.run_for(TICK);
    }
    assert!(cluster.knows_session(leader, idle));
}

/// Returns an ensemble in which the probes of so many followers have waited three ticks behind a long write.
/// `have_paused`: these followers are told that they stood still meanwhile.
fn after_slow_probes(
    slow: usize,
    leaders_are_java: bool,
    have_paused: bool,
) -> (Cluster, [usize; 3]) {
    let (mut cluster, roles) = started(|it| it.leaders_are_java = leaders_are_java);
    let (leader, slow) = (roles[0], &roles[1..=slow]);
    let client = open(&mut cluster, leader);
    cluster.finish_all();
    cluster.behind.extend(slow);
    cluster.run_for(TICK);
    // The first write causes a probe, whose answer is behind the second write.
    for _ in 0..2 {
        send_very_long_write(&mut cluster, leader, client);
        cluster.behind = slow.iter().copied().collect();
        cluster.run_for(3 * TICK);
        for at in slow.iter().filter(|_| have_paused) {
            cluster.call(*at, |node, _, _, _| node.spoil_probe());
        }
        cluster.behind = [leader].into();
        cluster.finish_all();
    }
    cluster.behind = slow.iter().copied().collect();
    cluster.finish_all();
    (cluster, roles)
}

#[test]
fn a_leader_has_a_delay_only_if_its_quorum_has_one() {
    for (slow, expected) in [(1, [false, true, false]), (2, [true; 3])] {
        let (cluster, roles) = after_slow_probes(slow, false, false);
        let is_delayed = roles.map(|at| cluster.node(at).link_delay() > 2 * TICK);
        assert_eq!(is_delayed, expected);
        assert!(has_note(&cluster, "check the network"));
    }
}

#[test]
fn followers_that_stood_still_do_not_blame_the_network() {
    let (cluster, roles) = after_slow_probes(2, false, true);
    let delays = roles.map(|at| cluster.node(at).link_delay());
    assert_eq!(delays, [Duration::ZERO; 3]);
    assert!(!has_note(&cluster, "check the network"));
}

#[test]
fn a_java_leader_gets_no_probes() {
    let (cluster, [_, follower, _]) = after_slow_probes(2, true, false);
    assert_eq!(cluster.node(follower).link_delay(), Duration::ZERO);
}

#[test]
fn a_server_awaits_its_own_long_write_until_that_is_applied() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    for at in [leader, follower] {
        let client = open(&mut cluster, at);
        send_very_long_write(&mut cluster, at, client);
        let decided = cluster.node(at).decided();
        assert!(cluster.node(at).awaits_own_long_writes(decided));
        cluster.finish_all();
        assert!(!cluster.node(at).awaits_own_long_writes(decided));
    }
}

#[test]
fn a_new_leader_waits_beyond_the_init_limit_for_megabytes_of_transactions() {
    let (mut cluster, [leader, follower, other]) = started(|_| {});
    let client = open(&mut cluster, leader);
    cluster.kill(follower);
    (0..2).for_each(|_| send_very_long_write(&mut cluster, leader, client));
    cluster.finish_all();
    cluster.kill(leader);
    cluster.start(follower);
    let has_begun = |it: &Cluster| {
        let mut learners = it.node(other).peer().learner_reports().into_iter();
        learners.any(|it| !it.observer && it.phase == Phase::Synchronisation)
    };
    cluster.run_within("the transfer", 20 * TICK, has_begun);
    (0..12).for_each(|_| trickle(&mut cluster, &[follower]));
    assert!(has_note(&cluster, "(initLimit), and goes on"));
    cluster.behind.clear();
    cluster.finish_all();
    assert_eq!(cluster.leader(), Some(other));
}

#[test]
fn a_leader_that_says_nothing_about_itself_gets_unasked_reports_only_after_an_echo() {
    for valid in [false, true] {
        let (mut cluster, [leader, follower, _]) = started(|it| it.leaders_are_java = true);
        let (client, live) = open_short(&mut cluster, follower);
        let session = ECHO;
        cluster.forge(leader, follower, &Packet::Revalidated { session, valid });
        cluster.finish_all();
        for _ in 0..8 {
            cluster.request(follower, client, OpCode::Ping, &[]);
            trickle(&mut cluster, &[follower]);
        }
        assert_eq!(cluster.knows_session(leader, live), valid);
    }
}

#[test]
fn a_follower_that_the_quorum_needs_stays_while_it_acknowledges() {
    let (mut cluster, [leader, follower, other]) = started(|_| {});
    let client = open(&mut cluster, leader);
    cluster.kill(other);
    cluster.finish_all();
    cluster.behind.insert(follower);
    let last = cluster.last_zxid(leader);
    for _ in 0..10 {
        cluster.create(leader, client, "/a");
    }
    for step in 1..10 {
        cluster.forge(follower, leader, &Packet::Ack(Zxid(last.0 + step)));
        cluster.run_for(TICK);
        assert!(!has_note(&cluster, "has not acknowledged"));
    }
}
