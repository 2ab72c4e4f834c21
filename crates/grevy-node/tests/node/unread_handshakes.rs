//! Sessions that become due while a server has not read the handshakes of its new connections.

use crate::cluster::{Cluster, TICK};
use crate::waiting_resumes::started_for;
use grevy_node::unread_handshakes::LONG_WAIT;
use grevy_proto::SessionId;
use std::time::Duration;

const CASES: [&str; 5] = [
    "leader",
    "follower",
    "observer",
    "behind a follower",
    "local",
];
const TIMEOUT: Duration = Duration::from_secs(10);
/// Longest pause of a Java client between two attempts.
const RETRY: Duration = Duration::from_secs(2);

/// Resumes a session or opens one, and ends its connection. Returns the session; `None` if that has expired.
fn visit(cluster: &mut Cluster, at: usize, session: SessionId) -> Option<SessionId> {
    let client = cluster.ask_with_timeout(at, session, false, TIMEOUT.as_millis() as i32);
    cluster.finish_all();
    let session = cluster
        .session(at, client)
        .filter(|_| cluster.closing(at, client).is_none());
    cluster.disconnect(at, client);
    session
}

fn leave_unread(cluster: &mut Cluster, at: usize, time: Duration) {
    for _ in 0..time.div_duration_f32(LONG_WAIT) as usize {
        cluster.call(at, |node, now, _, _| node.handshakes_wait(now));
        cluster.run_for(LONG_WAIT);
    }
}

#[test]
fn a_session_outlasts_its_timeout_in_each_silence_while_handshakes_wait() {
    for case in CASES {
        let (mut cluster, _, at) = started_for(case);
        let session = visit(&mut cluster, at, SessionId::NONE).unwrap();
        for round in 0..3 {
            leave_unread(&mut cluster, at, 2 * TIMEOUT - TICK);
            assert_eq!(
                visit(&mut cluster, at, session),
                Some(session),
                "{case} {round}"
            );
        }
    }
}

#[test]
fn a_flood_that_brings_no_session_back_doubles_the_timeout_at_most() {
    for case in CASES {
        let (mut cluster, _, at) = started_for(case);
        let session = visit(&mut cluster, at, SessionId::NONE).unwrap();
        leave_unread(&mut cluster, at, 2 * TIMEOUT + 3 * TICK);
        assert_eq!(visit(&mut cluster, at, session), None, "{case}");
    }
}

#[test]
fn a_dead_session_ends_soon_after_the_last_handshake_is_read() {
    for case in CASES {
        for unread in [TIMEOUT / 2, TIMEOUT] {
            let (mut cluster, _, at) = started_for(case);
            let session = visit(&mut cluster, at, SessionId::NONE).unwrap();
            leave_unread(&mut cluster, at, unread);
            cluster.run_for(TIMEOUT - unread + 3 * TICK + RETRY);
            assert_eq!(visit(&mut cluster, at, session), None, "{case} {unread:?}");
        }
    }
}

#[test]
fn a_session_outlasts_the_pause_between_two_attempts_of_its_client() {
    for case in CASES {
        let (mut cluster, _, at) = started_for(case);
        let session = visit(&mut cluster, at, SessionId::NONE).unwrap();
        leave_unread(&mut cluster, at, TIMEOUT + 2 * TICK);
        cluster.run_for(RETRY);
        assert_eq!(visit(&mut cluster, at, session), Some(session), "{case}");
    }
}

#[test]
fn sessions_wait_for_two_minutes_at_most_while_others_keep_coming_back() {
    for case in CASES {
        let (mut cluster, _, at) = started_for(case);
        let sessions = [(); 26].map(|()| visit(&mut cluster, at, SessionId::NONE));
        leave_unread(&mut cluster, at, TIMEOUT);
        for (number, session) in sessions.into_iter().flatten().enumerate() {
            leave_unread(&mut cluster, at, TIMEOUT / 2);
            let lasts = visit(&mut cluster, at, session).is_some();
            // The 24th is at the limit.
            assert!(number == 23 || lasts == (number < 23), "{case} {number}");
        }
    }
}

#[test]
fn a_wait_that_was_not_reported_to_the_last_leader_delays_no_session_at_the_next() {
    let (mut cluster, [leader, one, other], _) = started_for("leader");
    let client = cluster.ask_with_timeout(leader, SessionId::NONE, false, 1500);
    cluster.finish_all();
    let session = cluster.session(leader, client).unwrap();
    for at in [one, other] {
        cluster.call(at, |node, now, _, _| node.handshakes_wait(now));
    }
    cluster.kill(leader);
    cluster.run_until("a leader", TIMEOUT, |it| {
        it.leader().is_some_and(|at| it.serves(at))
    });
    cluster.run_for(4 * TICK);
    assert!(!cluster.knows_session(one, session));
}
