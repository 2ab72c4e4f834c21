//! Sessions that have moved to another server, and their old connections.

use crate::cluster;
use crate::cluster::Cluster;
use crate::turns::{open, started};
use grevy_node::{ClientId, Clients as _, CloseReason};
use grevy_proto::{Encode as _, ErrorCode, OpCode, SessionId, Xid};
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

fn opened(cluster: &mut Cluster, at: usize, client: ClientId) -> SessionId {
    cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
    cluster.session(at, client).unwrap()
}

fn answer(cluster: &mut Cluster, at: usize, client: ClientId, xid: Xid) -> ErrorCode {
    for _ in 0..100_000 {
        let replies = cluster.replies(at, client);
        if let Some((_, code)) = replies.iter().find(|(x, _)| *x == xid) {
            return *code;
        }
        cluster.step();
    }
    panic!("no reply\n{}", cluster.notes().join("\n"));
}

/// A write through a session's old connection takes no effect after one through the newer
/// connection, whoever leads (P1).
#[test]
fn the_next_leader_ignores_requests_of_an_old_connection() {
    for seed in 1..30 {
        let mut cluster = Cluster::new(3, 0, seed);
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
        let leader = cluster.leader().unwrap();
        let (old, new) = ((leader + 1) % 3, (leader + 2) % 3);
        let left = cluster.connect(old);
        let session = opened(&mut cluster, old, left);
        let xid = cluster.create(old, left, "/before");
        assert_eq!(answer(&mut cluster, old, left, xid), ErrorCode::Ok);
        let moved = cluster.resume(new, session);
        opened(&mut cluster, new, moved);
        let xid = cluster.create(new, moved, "/moved");
        assert_eq!(answer(&mut cluster, new, moved, xid), ErrorCode::Ok);
        cluster.run_until("all have it", SECONDS, |c| c.exists(old, "/moved"));
        cluster.kill(leader);
        cluster.create(old, left, "/late");
        cluster.run_until("another leads", SECONDS, |c| c.serves(old) && c.serves(new));
        let xid = cluster.create(new, moved, "/again");
        assert_eq!(answer(&mut cluster, new, moved, xid), ErrorCode::Ok);
        let reason = CloseReason::SessionMoved(session);
        assert_eq!(cluster.closing(old, left), Some(reason));
        cluster.run_for(Duration::from_secs(1));
        assert!(!cluster.exists(old, "/late"), "{seed}");
    }
}

/// Lets a client move during changes of the leader, and restart its request numbers as kazoo does. The
/// client leaves creates of `first` and `/late` behind, and then creates `moved` with the number of `first`.
/// Returns the cluster, and the server and connection that the client has left.
fn move_and_count_anew(seed: u64, first: &str, moved: &str) -> (Cluster, usize, ClientId) {
    let mut cluster = Cluster::new(5, 0, seed);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let leader = cluster.leader().unwrap();
    let (old, new) = ((leader + 1) % 5, (leader + 2) % 5);
    let left = cluster.connect(old);
    let session = opened(&mut cluster, old, left);
    let xid = cluster.create(old, left, "/before");
    assert_eq!(answer(&mut cluster, old, left, xid), ErrorCode::Ok);
    cluster.run_for(Duration::from_secs(1));
    cluster.restart_xids();
    cluster.create(old, left, first);
    cluster.create(old, left, "/late");
    cluster.isolate(old, true);
    cluster.kill(leader);
    cluster.run_until("another leads", SECONDS, |c| c.leader().is_some());
    cluster.run_until("a follower serves", SECONDS, |c| c.serves(new));
    let client = cluster.resume(new, session);
    opened(&mut cluster, new, client);
    cluster.restart_xids();
    let xid = cluster.create(new, client, moved);
    answer(&mut cluster, new, client, xid);
    // The third leader does not know where the session is at home.
    cluster.kill(cluster.leader().unwrap());
    cluster.isolate(old, false);
    cluster.start(leader);
    cluster.run_until("the server is back", SECONDS, |c| c.serves(old));
    cluster.run_for(Duration::from_secs(1));
    (cluster, old, left)
}

/// A connection's writes take effect without a hole (P1).
#[test]
fn a_write_of_the_newer_connection_does_not_pass_for_a_waiting_one_with_its_number() {
    for seed in 1..10 {
        for moved in ["/moved", "/fails/below"] {
            let (mut cluster, old, left) = move_and_count_anew(seed, "/lost", moved);
            assert!(!cluster.exists(old, "/lost"), "{seed} {moved}");
            assert!(!cluster.exists(old, "/late"), "{seed} {moved}");
            assert_eq!(cluster.replies(old, left), [], "{seed} {moved}");
            assert!(cluster.closing(old, left).is_some(), "{seed} {moved}");
        }
    }
}

#[test]
fn a_refusal_in_the_next_leader_s_history_answers_a_write_that_had_to_fail() {
    for seed in 1..10 {
        let (mut cluster, old, left) = move_and_count_anew(seed, "/fails/below", "/fails/below");
        let first = cluster.replies(old, left).first().map(|(_, code)| *code);
        assert_eq!(first, Some(ErrorCode::NoNode), "{seed}");
    }
}

/// A session that has moved is not ended by its old connection (P20).
#[test]
fn a_session_does_not_end_through_a_connection_that_it_has_left() {
    for seed in 1..10 {
        let mut cluster = Cluster::new(3, 0, seed);
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
        let leader = cluster.leader().unwrap();
        for (old, new) in [
            ((leader + 1) % 3, (leader + 2) % 3),
            (leader, (leader + 1) % 3),
        ] {
            let left = cluster.connect(old);
            let session = opened(&mut cluster, old, left);
            let moved = cluster.resume(new, session);
            opened(&mut cluster, new, moved);
            if cluster.closing(old, left).is_none() {
                cluster.request(old, left, OpCode::CloseSession, &[]);
            }
            cluster.run_for(Duration::from_secs(1));
            let reason = CloseReason::SessionMoved(session);
            assert_eq!(cluster.closing(old, left), Some(reason), "{seed}");
            assert_eq!(cluster.session(new, moved), Some(session), "{seed}");
            let closing = cluster.request(new, moved, OpCode::CloseSession, &[]);
            assert_eq!(answer(&mut cluster, new, moved, closing), ErrorCode::Ok);
        }
    }
}

#[test]
fn a_session_that_has_come_back_stays() {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
    let leader = cluster.leader().unwrap();
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    let client = cluster.connect(first);
    let session = opened(&mut cluster, first, client);
    let moved = cluster.resume(second, session);
    opened(&mut cluster, second, moved);
    let xid = cluster.create(second, moved, "/moved");
    assert_eq!(answer(&mut cluster, second, moved, xid), ErrorCode::Ok);
    let back = cluster.resume(first, session);
    opened(&mut cluster, first, back);
    let xid = cluster.create(first, back, "/back");
    assert_eq!(answer(&mut cluster, first, back, xid), ErrorCode::Ok);
    cluster.run_for(Duration::from_secs(1));
    cluster.kill(leader);
    let xid = cluster.create(first, back, "/on");
    assert_eq!(answer(&mut cluster, first, back, xid), ErrorCode::Ok);
    assert_eq!(cluster.closing(first, back), None);
}

/// Some clients, such as kazoo, restart their request numbers on each connection. Replies to
/// requests of an earlier connection, here or at another server, must not answer new ones (P2).
#[test]
fn replies_to_an_earlier_connection_answer_no_later_request() {
    for seed in 1..60 {
        let mut cluster = Cluster::new(3, 1, seed);
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..4).all(|at| c.serves(at)));
        let leader = cluster.leader().unwrap();
        let at = |n: usize| (leader + 1 + n) % 3;
        let observer = 3;
        let (first, second) = [
            (at(0), at(0)),
            (at(0), at(1)),
            (observer, observer),
            (at(0), observer),
            (observer, at(0)),
            (leader, at(0)),
            (at(0), leader),
        ][seed as usize % 7];
        let client = cluster.connect(first);
        let session = opened(&mut cluster, first, client);
        cluster.restart_xids();
        // A later number than the first of the next connection.
        if seed % 3 == 0 {
            cluster.sync(first, client);
        }
        cluster.create(first, client, "/earlier");
        if seed % 2 == 0 {
            cluster.disconnect(first, client);
        }
        let client = cluster.resume(second, session);
        opened(&mut cluster, second, client);
        cluster.restart_xids();
        let xids = [(); 2].map(|()| cluster.create(second, client, "/none/below"));
        cluster.run_for(Duration::from_secs(1));
        let replies = cluster.replies(second, client);
        let expected = xids.map(|xid| (xid, ErrorCode::NoNode));
        match cluster.closing(second, client) {
            None => assert_eq!(replies, expected, "{seed}"),
            // The leader refused the late request from the other server.
            Some(reason) => {
                assert_eq!(reason, CloseReason::SessionMoved(session), "{seed}");
                assert!(
                    first != second && expected.starts_with(&replies),
                    "{seed}: {replies:?}"
                );
            }
        }
        cluster.check_agreement();
    }
}

/// One thread may have read a request of the earlier connection just before another thread hears of
/// the new connection.
#[test]
fn late_requests_of_an_earlier_connection_take_no_effect() {
    for seed in 1..20 {
        let mut cluster = Cluster::new(3, 1, seed);
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..4).all(|at| c.serves(at)));
        for at in 0..4 {
            let earlier = cluster.connect(at);
            let session = opened(&mut cluster, at, earlier);
            cluster.restart_xids();
            let path = format!("/{at}");
            let record = cluster::create_record(&path, 0);
            let mut client = earlier;
            cluster.late(at, earlier, OpCode::Create, &record, |c| {
                client = c.resume(at, session);
            });
            opened(&mut cluster, at, client);
            cluster.restart_xids();
            let xid = cluster.create(at, client, "/none/below");
            cluster.run_for(Duration::from_secs(1));
            let expected = [(xid, ErrorCode::NoNode)];
            assert_eq!(cluster.replies(at, client), expected, "{seed}");
            assert!(!cluster.exists(at, &path), "{seed}");
        }
    }
}

#[test]
fn a_late_write_takes_no_effect_if_the_one_before_was_dropped_with_the_leader() {
    let (mut cluster, [leader, at, _]) = crate::turns::started(|_| ());
    let client = crate::turns::open(&mut cluster, at);
    cluster.held_up.insert((at, leader));
    cluster.create(at, client, "/first");
    let second = cluster::create_record("/second", 0);
    cluster.late(at, client, OpCode::Create, &second, |cluster| {
        cluster.call(at, |_, _, _, clients| {
            clients.with(client, |it| it.close(CloseReason::NotServing));
        });
        cluster.kill(leader);
        cluster.run_for(Duration::from_secs(1));
        assert!(cluster.leader().is_some() && cluster.serves(at));
    });
    cluster.finish_all();
    assert_eq!(
        ["/first", "/second"].map(|it| cluster.exists(at, it)),
        [false; 2]
    );
}

/// If two connections name the same session at once, one gets it, and the other is told so.
#[test]
fn a_session_has_one_connection() {
    for seed in 1..10 {
        let mut cluster = Cluster::new(3, 1, seed);
        cluster.configure(|config| config.local_sessions = seed % 2 == 0);
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..4).all(|at| c.serves(at)));
        for at in 0..4 {
            let client = cluster.connect(at);
            let session = opened(&mut cluster, at, client);
            let one = cluster.resume(at, session);
            let two = cluster.resume(at, session);
            cluster.run_for(Duration::from_secs(1));
            let moved = Some(CloseReason::SessionMoved(session));
            let closed = [client, one, two].map(|client| cluster.closing(at, client));
            assert_eq!(closed, [moved.clone(), moved, None], "seed {seed}, {at}");
            let xid = cluster.create(at, two, &format!("/{at}"));
            assert_eq!(answer(&mut cluster, at, two, xid), ErrorCode::Ok);
        }
    }
}

/// The leader sees a follower and the observers behind it as one learner, and cannot tell them
/// apart.
#[test]
fn a_session_is_at_a_follower_or_behind_it() {
    for seed in 1..30 {
        let mut cluster = Cluster::new(3, 2, seed);
        cluster.limits.observer_masters = true;
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..5).all(|at| c.serves(at)));
        let observer = 3;
        let follower = cluster.master(observer).unwrap() as usize - 1;
        let client = cluster.connect(follower);
        let session = opened(&mut cluster, follower, client);
        cluster.disconnect(follower, client);
        let here = cluster.resume(follower, session);
        let there = cluster.resume(observer, session);
        cluster.run_for(Duration::from_secs(1));
        let has = |at, client| {
            cluster.session(at, client).is_some() && cluster.closing(at, client).is_none()
        };
        assert!(!(has(follower, here) && has(observer, there)), "{seed}");
    }
}

#[test]
fn a_refusal_that_is_committed_after_a_rejoin_answers_no_write_of_the_old_connection() {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let leader = cluster.leader().unwrap();
    let (old, new) = ((leader + 1) % 3, (leader + 2) % 3);
    let left = cluster.connect(old);
    let session = opened(&mut cluster, old, left);
    cluster.finish_all();
    cluster.replies(old, left);
    cluster.restart_xids();
    cluster.create(old, left, "/lost");
    cluster.isolate(old, true);
    let moved = cluster.resume(new, session);
    cluster.finish_all();
    cluster.stuck.extend([leader, new]);
    cluster.restart_xids();
    cluster.create(new, moved, "/fails/below");
    cluster.finish_all();
    cluster.isolate(old, false);
    cluster.run_within("its return", SECONDS, |c| c.serves(old));
    cluster.stuck.clear();
    cluster.finish_all();
    assert_eq!(cluster.replies(old, left), []);
    assert!(cluster.closing(old, left).is_some());
}

#[test]
fn one_proposal_is_the_outcome_of_only_one_of_two_equal_requests() {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let leader = cluster.leader().unwrap();
    let (at, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let client = cluster.connect(at);
    opened(&mut cluster, at, client);
    cluster.finish_all();
    cluster.stuck.extend([leader, other]);
    cluster.restart_xids();
    cluster.create(at, client, "/twice");
    cluster.finish_all();
    cluster.restart_xids();
    cluster.create(at, client, "/twice");
    cluster.isolate(at, true);
    cluster.run_until("it has left", SECONDS, |c| !c.serves(at));
    cluster.isolate(at, false);
    cluster.run_within("its return", SECONDS, |c| c.serves(at));
    assert_eq!(cluster.closing(at, client), Some(CloseReason::RequestLost));
}

/// Resumes a session at the leader, while a create of that session waits for the followers' disks. The create came in
/// at the voter with the number `first`, and 0 is the leader. Returns the leader and the new connection.
fn resume_behind_own_write(first: usize, is_local: bool) -> (Cluster, usize, ClientId) {
    let (mut cluster, voters) = started(|it| it.configure(|it| it.local_sessions = is_local));
    let (leader, first) = (voters[0], voters[first]);
    let left = open(&mut cluster, first);
    let session = opened(&mut cluster, first, left);
    cluster.stuck.extend(&voters[1..]);
    cluster.create(first, left, "/earlier");
    cluster.finish_all();
    cluster.disconnect(first, left);
    let client = cluster.resume(leader, session);
    assert_eq!(cluster.session(leader, client), Some(session));
    (cluster, leader, client)
}

fn look_for(cluster: &mut Cluster, at: usize, client: ClientId, path: &str) -> Xid {
    let record = [path.to_bytes(), false.to_bytes()].concat();
    cluster.request(at, client, OpCode::Exists, &record)
}

/// A client looks whether its unanswered create took effect, and would otherwise create a second znode for its lock.
#[test]
fn a_session_resumed_at_the_leader_waits_for_its_earlier_writes() {
    for (first, is_local) in [(0, false), (1, false), (0, true)] {
        let (mut cluster, leader, client) = resume_behind_own_write(first, is_local);
        let read = look_for(&mut cluster, leader, client, "/earlier");
        let write = cluster.create(leader, client, "/earlier");
        cluster.finish_all();
        cluster.stuck.clear();
        cluster.finish_all();
        let expected = [(read, ErrorCode::Ok), (write, ErrorCode::NodeExists)];
        assert_eq!(
            cluster.replies(leader, client),
            expected,
            "{first} {is_local}"
        );
    }
}

#[test]
fn a_session_resumed_at_the_leader_does_not_wait_for_writes_of_others() {
    let (mut cluster, [leader, one, other]) = started(|_| {});
    let (writer, left) = (open(&mut cluster, leader), open(&mut cluster, one));
    let session = opened(&mut cluster, one, left);
    cluster.stuck.extend([one, other]);
    cluster.create(leader, writer, "/waits");
    let client = cluster.resume(leader, session);
    let read = look_for(&mut cluster, leader, client, "/waits");
    assert_eq!(cluster.replies(leader, client), [(read, ErrorCode::NoNode)]);
}

#[test]
fn a_session_resumed_behind_its_write_keeps_its_connection_through_an_election() {
    let (mut cluster, leader, client) = resume_behind_own_write(1, false);
    cluster.stuck.clear();
    cluster.finish_all();
    let epoch = cluster.last_zxid(leader).epoch();
    let followers = [1, 2].map(|next| (leader + next) % 3);
    followers.iter().for_each(|at| cluster.kill(*at));
    cluster.run_until("no leader", SECONDS, |c| c.leader().is_none());
    followers.iter().for_each(|at| cluster.start(*at));
    cluster.all_serve(SECONDS);
    assert_eq!(cluster.closing(leader, client), None);
    let xid = cluster.create(leader, client, "/later");
    assert_eq!(answer(&mut cluster, leader, client, xid), ErrorCode::Ok);
    assert!(cluster.last_zxid(leader).epoch() > epoch);
}
