//! Clients that want to resume a session, and wait long for the answer.

use crate::cluster::{Cluster, TICK};
use crate::turns::{OBSERVER, open, started};
use grevy_node::{ClientId, CloseReason};
use grevy_proto::SessionId;

/// The timeout of the sessions, in ms: two ticks.
const TIMEOUT: i32 = 2 * TICK.as_millis() as i32;

fn with_local_sessions(cluster: &mut Cluster) {
    cluster.sync_limit = 60;
    cluster
        .configure(|config| (config.local_sessions, config.upgrade_local_sessions) = (true, true));
}

/// Returns a session whose client has lost its connection.
fn left_session(cluster: &mut Cluster, at: usize) -> SessionId {
    let client = cluster.ask_with_timeout(at, SessionId::NONE, false, TIMEOUT);
    cluster.finish_all();
    let session = cluster.session(at, client).unwrap();
    cluster.disconnect(at, client);
    session
}

/// Stops the followers' disks behind a write, and has a client resume a session.
fn resume_behind_stuck_write(
    cluster: &mut Cluster,
    [leader, one, other]: [usize; 3],
    at: usize,
) -> (ClientId, SessionId) {
    let writer = open(cluster, leader);
    let session = left_session(cluster, at);
    cluster.stuck.extend([one, other]);
    cluster.create(leader, writer, "/waits");
    let client = cluster.ask_with_timeout(at, session, false, TIMEOUT);
    (client, session)
}

/// Starts an ensemble. Returns its voters, and the server at which the `case` has its clients.
pub fn started_for(case: &str) -> (Cluster, [usize; 3], usize) {
    let (cluster, voters) = started(|it| {
        it.sync_limit = 60;
        it.limits.observer_masters = case == "behind a follower";
        it.configure(|config| {
            config.local_sessions = case == "local";
            config.upgrade_local_sessions = case == "local";
        });
    });
    let at = match case {
        "leader" => voters[0],
        "follower" | "local" => voters[1],
        _ => OBSERVER,
    };
    (cluster, voters, at)
}

#[test]
fn a_session_lasts_while_its_handshake_waits_for_a_commit() {
    for case in ["follower", "observer", "behind a follower", "local"] {
        let (mut cluster, voters, at) = started_for(case);
        let (client, session) = resume_behind_stuck_write(&mut cluster, voters, at);
        cluster.run_for(8 * TICK);
        assert_eq!(cluster.session(at, client), None, "{case}");
        cluster.stuck.clear();
        cluster.run_for(TICK / 2);
        assert_eq!(cluster.session(at, client), Some(session), "{case}");
        assert!(cluster.closing(at, client).is_none(), "{case}");
    }
}

#[test]
fn a_session_ends_on_time_after_its_waiting_client_has_hung_up() {
    let (mut cluster, voters @ [leader, at, _]) = started(|it| it.sync_limit = 60);
    let (client, session) = resume_behind_stuck_write(&mut cluster, voters, at);
    cluster.run_for(2 * TICK);
    cluster.disconnect(at, client);
    cluster.run_for(7 * TICK / 2);
    cluster.stuck.clear();
    cluster.finish_all();
    assert!(!cluster.knows_session(leader, session));
}

#[test]
fn a_server_that_has_just_started_holds_a_handshake_for_a_quarter_of_its_timeout() {
    let (mut cluster, [leader, at, _]) = started(|_| ());
    let session = left_session(&mut cluster, at);
    cluster.kill(at);
    cluster.stuck.insert(at);
    cluster.start(at);
    let [short, long] =
        [1, 10].map(|times| cluster.ask_with_timeout(at, session, false, times * TIMEOUT));
    let closed = [TICK / 4, TICK / 2].map(|time| {
        cluster.run_for(time);
        [short, long].map(|client| cluster.closing(at, client).is_some())
    });
    assert_eq!(closed, [[false, false], [true, false]]);
    let moved = cluster.resume(leader, session);
    assert_eq!(cluster.session(leader, moved), Some(session));
}

#[test]
fn a_server_that_has_lost_its_leader_holds_a_handshake_for_a_quarter_of_its_timeout() {
    let (mut cluster, [leader, at, _]) = started(|_| ());
    let session = left_session(&mut cluster, leader);
    cluster.run_for(TICK);
    cluster.isolate(at, true);
    let client = cluster.ask_with_timeout(at, session, false, TIMEOUT);
    cluster.run_for(3 * TICK / 4);
    assert!(cluster.closing(at, client).is_some());
    let moved = cluster.resume(leader, session);
    assert_eq!(cluster.session(leader, moved), Some(session));
}

#[test]
fn the_handshake_for_a_local_session_waits_for_the_next_leader() {
    let (mut cluster, [_, at, _]) = started(with_local_sessions);
    let session = left_session(&mut cluster, at);
    cluster.isolate(at, true);
    let client = cluster.ask_with_timeout(at, session, false, TIMEOUT);
    cluster.run_for(3 * TICK / 4);
    cluster.isolate(at, false);
    cluster.run_within("its session", TICK, |it| it.session(at, client).is_some());
}

#[test]
fn a_local_session_outlasts_the_pause_between_two_handshakes_that_wait() {
    for (pause, lasts) in [(3 * TICK / 2, true), (4 * TICK, false)] {
        let (mut cluster, voters @ [_, at, _]) = started(with_local_sessions);
        let (first, session) = resume_behind_stuck_write(&mut cluster, voters, at);
        cluster.run_for(2 * TICK);
        cluster.disconnect(at, first);
        cluster.run_for(pause);
        let second = cluster.ask_with_timeout(at, session, false, TIMEOUT);
        cluster.stuck.clear();
        cluster.finish_all();
        assert_eq!(cluster.closing(at, second).is_none(), lasts, "{pause:?}");
    }
}

#[test]
fn many_local_sessions_last_while_their_handshakes_wait_and_silent_ones_among_them_end() {
    let (mut cluster, voters @ [_, at, _]) = started(with_local_sessions);
    let sessions = [(); 60].map(|()| left_session(&mut cluster, at));
    resume_behind_stuck_write(&mut cluster, voters, at);
    let resumed: Vec<_> = sessions.iter().step_by(2).collect();
    for session in &resumed {
        cluster.ask_with_timeout(at, **session, false, TIMEOUT);
    }
    cluster.take_looks_for_hangups(at);
    cluster.run_for(7 * TICK / 2);
    let looks = cluster.take_looks_for_hangups(at);
    assert!(looks <= 2 * resumed.len(), "{looks} looks");
    cluster.stuck.clear();
    cluster.finish_all();
    let clients = sessions.map(|session| cluster.resume(at, session));
    cluster.finish_all();
    let open = clients
        .iter()
        .filter(|it| cluster.closing(at, **it).is_none());
    let open: Vec<_> = open.filter_map(|it| cluster.session(at, *it)).collect();
    assert!(open.iter().eq(resumed));
}

#[test]
fn a_session_is_refused_only_after_a_quorum_has_confirmed_the_leader() {
    let unknown = SessionId(4711);
    for leads in [false, true] {
        let (mut cluster, [leader, one, other]) = started(|it| it.sync_limit = 60);
        let at = if leads { leader } else { OBSERVER };
        cluster.held_up.extend([(one, leader), (other, leader)]);
        let client = cluster.resume(at, unknown);
        cluster.run_for(TICK);
        assert!(cluster.output(at, client).is_empty(), "{leads}");
        cluster.held_up.clear();
        cluster.finish_all();
        let refused = CloseReason::SessionRefused(unknown);
        assert_eq!(cluster.closing(at, client), Some(refused), "{leads}");
    }
}

#[test]
fn a_leader_that_is_replaced_refuses_no_session_whose_end_it_has_only_proposed() {
    let (mut cluster, [old, one, other]) = started(|it| it.sync_limit = 60);
    let session = left_session(&mut cluster, old);
    cluster.run_for(2 * TICK - TICK / 8);
    cluster.held_up.extend([(old, one), (old, other)]);
    cluster.run_for(TICK + TICK / 4);
    let client = cluster.resume(old, session);
    cluster.isolate(old, true);
    cluster.run_for(TICK);
    assert!(cluster.output(old, client).is_empty());
    let again = cluster.resume(one, session);
    cluster.finish_all();
    assert_eq!(cluster.session(one, again), Some(session));
}
