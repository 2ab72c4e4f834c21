//! Requests of Java followers, which know no limit for the work under way.

use crate::cluster::{Cluster, TICK};
use crate::pace::megabyte;
use crate::turns::{crowd, open, send_very_long_write, started};
use grevy_node::ClientId;
use grevy_proto::quorum::{Forwarded, Packet};
use grevy_proto::{Encode as _, ErrorCode, OpCode, SessionId, Xid};
use std::time::Duration;

/// An ensemble whose disks stand still, while a follower has forwarded ten megabytes, a sync and the creation of `/last`.
struct Flooded {
    cluster: Cluster,
    leader: usize,
    java: usize,
    writer: ClientId,
    xids: Vec<Xid>,
    /// A client at the same follower without requests.
    idle: ClientId,
}

fn with_java_followers(seed: u64) -> (Cluster, [usize; 3]) {
    started(|cluster| {
        *cluster = Cluster::new(3, 1, seed);
        cluster.learners_are_java = true;
        cluster.sync_limit = 20;
    })
}

impl Flooded {
    fn new(seed: u64) -> Self {
        let (mut cluster, [leader, java, _]) = with_java_followers(seed);
        let [writer, idle] = [(); 2].map(|()| open(&mut cluster, java));
        let bulk = [(); 10].map(|()| open(&mut cluster, java));
        cluster.finish_all();
        cluster.stuck.extend(0..3);
        for client in bulk {
            cluster.request(java, client, OpCode::SetData, &megabyte());
        }
        let xids = vec![
            cluster.sync(java, writer),
            cluster.create(java, writer, "/last"),
        ];
        cluster.finish_all();
        Self {
            cluster,
            leader,
            java,
            writer,
            xids,
            idle,
        }
    }

    fn drain(&mut self) {
        self.cluster.stuck.clear();
        self.cluster.run_for(3 * TICK);
    }

    fn assert_answered_in_order(&mut self) {
        self.drain();
        let expected: Vec<_> = self.xids.iter().map(|xid| (*xid, ErrorCode::Ok)).collect();
        assert_eq!(self.cluster.replies(self.java, self.writer), expected);
        self.cluster.check_agreement();
    }
}

#[test]
fn the_requests_of_a_follower_that_dies_are_freed_outside_the_node() {
    let mut it = Flooded::new(1);
    for (dies, has_surplus) in [(false, false), (true, true)] {
        if dies {
            it.cluster.kill(it.java);
            it.cluster.finish_all();
        }
        it.cluster.call(it.leader, |node, _, _, _| {
            assert_eq!(!node.take_surplus().is_empty(), has_surplus);
            assert!(node.take_surplus().is_empty());
        });
    }
}

#[test]
fn only_the_first_requests_of_a_flood_are_decided_at_once() {
    let mut it = Flooded::new(1);
    assert_eq!(it.cluster.node(it.leader).outstanding(), 3);
    it.assert_answered_in_order();
}

#[test]
fn requests_that_wait_at_a_lost_leader_take_effect_once() {
    for seed in 1..6 {
        let mut it = Flooded::new(seed);
        it.cluster.stuck.clear();
        (0..seed * 20).for_each(|_| it.cluster.step());
        it.cluster.kill(it.leader);
        it.assert_answered_in_order();
    }
}

#[test]
fn waiting_requests_are_lost_with_their_link() {
    let mut it = Flooded::new(1);
    it.cluster.kill(it.java);
    it.cluster.finish_all();
    it.drain();
    assert!(!it.cluster.exists(it.leader, "/last"));
}

#[test]
fn a_waiting_write_has_no_effect_after_its_session_has_left_and_come_back() {
    let mut it = Flooded::new(1);
    let session = it.cluster.session(it.java, it.writer).unwrap();
    let [_, back] = [it.leader, it.java].map(|at| {
        let client = it.cluster.resume(at, session);
        it.cluster.finish_all();
        client
    });
    it.drain();
    assert_eq!(it.cluster.session(it.java, back), Some(session));
    assert!(!it.cluster.exists(it.leader, "/last"));
}

#[test]
fn an_attempt_behind_waiting_requests_does_not_take_a_session_from_its_next_server() {
    for step in 1..3 {
        let mut it = Flooded::new(1);
        let session = it.cluster.session(it.java, it.writer).unwrap();
        let next = (it.java + step) % 3;
        let [given_up, live] = [it.java, next].map(|at| {
            let client = it.cluster.resume(at, session);
            it.cluster.finish_all();
            client
        });
        it.cluster.disconnect(it.java, given_up);
        it.drain();
        it.cluster.create(next, live, "/moved");
        it.drain();
        assert!(it.cluster.exists(it.leader, "/moved"));
        assert!(!it.cluster.exists(it.leader, "/last"));
    }
}

#[test]
fn sessions_move_at_once_although_requests_wait() {
    let mut it = Flooded::new(1);
    for client in [it.writer, it.idle] {
        let session = it.cluster.session(it.java, client).unwrap();
        let left = it.cluster.resume(it.leader, session);
        it.cluster.resume(it.java, session);
        it.cluster.finish_all();
        assert!(it.cluster.closing(it.leader, left).is_some());
    }
}

#[test]
fn long_writes_of_a_java_follower_take_turns_with_those_of_the_leader() {
    let (mut cluster, [leader, java, _]) = with_java_followers(1);
    let writer = crowd(&mut cluster, java);
    cluster.replies(java, writer);
    assert!(cluster.take_turn(leader));
    (0..2).for_each(|_| send_very_long_write(&mut cluster, java, writer));
    cluster.finish_all();
    assert_eq!(cluster.replies(java, writer), []);
    cluster.end_turn(leader);
    assert!(!cluster.take_turn(leader));
    cluster.run_for(TICK / 2);
    assert!(cluster.take_turn(leader));
    assert_eq!(cluster.replies(java, writer).len(), 1);
}

#[test]
fn waits_for_turns_do_not_add_up_before_a_short_write_of_a_java_follower() {
    let (mut cluster, [leader, java, _]) = with_java_followers(1);
    crowd(&mut cluster, java);
    let [light, writers @ ..] = [(); 13].map(|()| open(&mut cluster, java));
    assert!(cluster.take_turn(leader));
    for writer in writers {
        send_very_long_write(&mut cluster, java, writer);
    }
    cluster.create(java, light, "/short");
    // The leader uses each of its turns for as long as it may.
    for _ in 0..7 {
        cluster.run_for(Duration::from_millis(400));
        cluster.end_turn(leader);
        cluster.take_turn(leader);
        cluster.finish_all();
    }
    assert!(cluster.exists(leader, "/short"));
}

#[test]
fn the_oldest_requests_of_an_overlong_line_go_on() {
    let Flooded {
        mut cluster,
        leader,
        java,
        ..
    } = Flooded::new(1);
    let sync = Packet::Request(Box::new(Forwarded {
        session: SessionId(1),
        cxid: Xid(1),
        op: OpCode::Sync.wire(),
        record: "/".to_bytes().into(),
        ids: [].into(),
    }));
    // Nine requests wait already.
    (9..4096 + 2).for_each(|_| cluster.forge(java, leader, &sync));
    cluster.finish_all();
    assert_eq!(cluster.node(leader).outstanding(), 3 + 2);
}

#[test]
fn a_session_lasts_while_its_client_waits_in_line_to_resume_it() {
    let mut it = Flooded::new(1);
    let session = it.cluster.session(it.java, it.writer).unwrap();
    it.cluster.disconnect(it.java, it.writer);
    let left = it.cluster.ask_with_timeout(it.leader, session, false, 1000);
    it.cluster.disconnect(it.leader, left);
    it.cluster.ask_with_timeout(it.java, session, false, 1000);
    it.cluster.run_for(16 * TICK);
    assert!(it.cluster.node(it.leader).clock().is_open(session));
}

/// A Java follower's REVALIDATE can pass requests of the old connection. Refusing only earlier ones would leave a hole.
#[test]
fn waiting_writes_stay_valid_if_the_client_comes_back_to_the_same_server() {
    let mut it = Flooded::new(1);
    let session = it.cluster.session(it.java, it.writer).unwrap();
    it.cluster.resume(it.java, session);
    it.cluster.finish_all();
    it.drain();
    assert!(it.cluster.exists(it.leader, "/last"));
}
