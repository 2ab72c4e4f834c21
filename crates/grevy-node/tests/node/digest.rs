//! A learner whose state differs from the leader's.

use crate::cluster::Cluster;
use grevy_node::ClientId;
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

fn started(seed: u64) -> (Cluster, usize, ClientId) {
    let mut cluster = Cluster::new(3, 1, seed);
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| (0..4).all(|at| c.serves(at)));
    let leader = cluster.leader().unwrap();
    let writer = cluster.connect(leader);
    cluster.run_until("a session", SECONDS, |c| {
        c.session(leader, writer).is_some()
    });
    (cluster, leader, writer)
}

fn five_voters(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(5, 0, seed);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    cluster
}

#[test]
fn a_learner_s_wrong_state_is_replaced_by_the_leader_s() {
    for seed in 1..20 {
        let (mut cluster, leader, writer) = started(seed);
        for at in (0..4).filter(|at| *at != leader) {
            let reader = cluster.connect(at);
            cluster.run_until("a session", SECONDS, |c| c.session(at, reader).is_some());
            let rot = format!("/rot-{at}");
            cluster.corrupt(at, &rot);
            cluster.create(leader, writer, &format!("/{at}"));
            cluster.run_until("it stops serving", SECONDS, |c| !c.serves(at));
            assert_eq!(
                cluster.session(at, reader),
                None,
                "its reader's connection is gone"
            );
            cluster.run_until("it serves again", SECONDS, |c| c.serves(at));
            assert!(!cluster.exists(at, &rot));
            assert_eq!(cluster.leader(), Some(leader), "the others went on");
        }
        cluster.create(leader, writer, "/end");
        cluster.run_until("all have it", SECONDS, |c| {
            (0..4).all(|at| c.exists(at, "/end"))
        });
        cluster.check_agreement();
    }
}

#[test]
fn a_second_wrong_state_soon_after_is_not_replaced() {
    let (mut cluster, leader, writer) = started(1);
    let at = (leader + 1) % 3;
    cluster.corrupt(at, "/first");
    cluster.create(leader, writer, "/a");
    cluster.run_until("it stops serving", SECONDS, |c| !c.serves(at));
    cluster.run_until("it serves again", SECONDS, |c| c.serves(at));
    cluster.corrupt(at, "/second");
    cluster.create(leader, writer, "/b");
    cluster.run_until("it is there", SECONDS, |c| c.exists(at, "/b"));
    assert!(cluster.serves(at) && cluster.exists(at, "/second"));
}

#[test]
fn a_leader_with_a_wrong_state_is_replaced_and_gets_that_of_the_others() {
    for seed in 1..40 {
        let (mut cluster, leader, writer) = started(seed);
        cluster.corrupt(leader, "/rot");
        cluster.create(leader, writer, "/a");
        cluster.run_for(Duration::from_secs(1));
        let next = cluster.leader().filter(|it| *it != leader);
        let next = next.unwrap_or_else(|| panic!("seed {seed}: no other leader"));
        cluster.connect(next);
        cluster.run_for(Duration::from_secs(5));
        let is_right = |at| cluster.serves(at) && !cluster.exists(at, "/rot");
        assert!((0..4).all(is_right), "seed {seed}");
    }
}

#[test]
fn a_busy_leader_of_five_with_a_wrong_state_does_not_come_back_to_spread_it() {
    for seed in 1..40 {
        let mut cluster = five_voters(seed);
        for round in 0..3 {
            let leader = cluster.leader().unwrap();
            let writer = cluster.connect(leader);
            cluster.finish_all();
            cluster.corrupt(leader, "/rot");
            for number in 0..20 {
                cluster.create(leader, writer, &format!("/{round}-{number}"));
                cluster.take_some_steps(12);
            }
            cluster.run_for(Duration::from_secs(1));
            cluster.connect(cluster.leader().unwrap());
            cluster.run_for(Duration::from_secs(5));
            let is_right = |at| cluster.serves(at) && !cluster.exists(at, "/rot");
            assert!((0..5).all(is_right), "seed {seed}, round {round}");
        }
    }
}

#[test]
fn a_wrong_learner_that_meets_another_leader_is_repaired_by_that_one() {
    for seed in 1..40 {
        let mut cluster = five_voters(seed);
        let leader = cluster.leader().unwrap();
        let writer = cluster.connect(leader);
        cluster.finish_all();
        // The lowest number wins no election.
        let at = usize::from(leader == 0);
        cluster.corrupt(at, "/rot");
        cluster.create(leader, writer, "/a");
        cluster.run_until("it stops serving", SECONDS, |c| !c.serves(at));
        cluster.kill(leader);
        cluster.expect_another_mismatch(at);
        cluster.run_for(Duration::from_secs(1));
        cluster.connect(cluster.leader().unwrap());
        cluster.run_for(Duration::from_secs(5));
        assert!(
            cluster.serves(at) && !cluster.exists(at, "/rot"),
            "seed {seed}"
        );
    }
}

#[test]
fn a_learner_that_the_quorum_needs_is_repaired_at_once() {
    let (mut cluster, leader, writer) = started(1);
    let at = (leader + 1) % 3;
    cluster.kill((leader + 2) % 3);
    cluster.finish_all();
    cluster.corrupt(at, "/rot");
    cluster.create(leader, writer, "/a");
    cluster.run_until("it stops serving", SECONDS, |c| !c.serves(at));
    cluster.run_within("it serves", Duration::from_secs(1), |c| c.serves(at));
}

#[test]
fn a_former_leader_s_wrong_digest_drives_nobody_from_the_next_leader() {
    let (mut cluster, leader, writer) = started(1);
    let late = 3;
    cluster.create(leader, writer, "/before");
    cluster.run_until("it is there", SECONDS, |c| c.exists(late, "/before"));
    cluster.finish_all();
    cluster.kill(late);
    cluster.corrupt(leader, "/before/rot");
    cluster.create(leader, writer, "/a");
    cluster.run_for(Duration::from_secs(1));
    assert!(cluster.leader().is_some_and(|next| next != leader));
    cluster.start(late);
    cluster.run_for(Duration::from_secs(5));
    assert!(cluster.exists(late, "/a"));
    assert_eq!(cluster.node(late).digest_mismatches(), 1);
    assert!(!cluster.node(late).differs_from_leader());
}
