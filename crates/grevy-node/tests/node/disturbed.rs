//! Servers restart at any step of a change of leader. No timer for silent servers delays the next leader.

use crate::cluster::{Cluster, TICK};
use crate::reconfiguration::{allow, join, voters};
use grevy_proto::ServerId;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Limit for the next leader. An elected server has 5 s at least. One whose epoch few have accepted may wait 3 s for an absent voter.
const SOON: Duration = Duration::from_secs(4);
const SEEDS: RangeInclusive<u64> = 1..=300;

/// An ensemble that lacks up to a minority of its voters.
struct Scene {
    cluster: Cluster,
    seed: u64,
    leader: usize,
    left: Vec<usize>,
    lost: Vec<usize>,
    /// Whether the lost servers are frozen, and so still take connections.
    are_frozen: bool,
}

impl Scene {
    fn new(seed: u64) -> Self {
        let count = [3, 5][seed as usize % 2];
        let mut cluster = Cluster::new(count, 0, seed);
        allow(&mut cluster);
        cluster.start_all();
        // After some elections, a restarted server is in an earlier round than the others.
        for _ in 0..3 {
            cluster.all_serve(30 * TICK);
            let leader = cluster.leader().unwrap();
            cluster.kill(leader);
            cluster.run_until("a leader", 30 * TICK, |it| it.leader().is_some());
            cluster.start(leader);
        }
        cluster.all_serve(30 * TICK);
        let leader = cluster.leader().unwrap();
        let mut lost: Vec<_> = (0..count / 2).map(|_| cluster.below(count)).collect();
        lost.retain(|at| *at != leader);
        lost.dedup();
        let are_frozen = cluster.below(2) == 0;
        for at in &lost {
            match are_frozen {
                true => cluster.hang(*at),
                false => cluster.kill(*at),
            }
        }
        cluster.finish_all();
        let left = (0..count).filter(|at| !lost.contains(at)).collect();
        Self {
            cluster,
            seed,
            leader,
            left,
            lost,
            are_frozen,
        }
    }

    fn start(&mut self, at: usize) {
        self.cluster.start(at);
        for lost in &self.lost {
            let (lost, is_connected) = (ServerId(*lost as i64 + 1), self.are_frozen);
            self.cluster.call(at, |node, now, _, _| {
                node.election_peer(now, lost, is_connected)
            });
        }
    }

    /// Gives the leader another quorum port, so that it hands over.
    fn begin_hand_over(&mut self) {
        let operator = self.cluster.connect(self.leader);
        self.cluster.finish_all();
        let line = voters(&[self.leader]).replace("2888", "2889");
        join(&mut self.cluster, self.leader, operator, &line);
    }

    /// Restarts one or two servers, each after some steps.
    fn disturb(&mut self) {
        for _ in 0..=self.cluster.below(2) {
            let at = self.left[self.cluster.below(self.left.len())];
            self.cluster.take_some_steps(12 * self.left.len());
            self.cluster.kill(at);
            self.cluster.take_some_steps(8 * self.left.len());
            self.start(at);
        }
    }

    fn assert_all_serve_within(&mut self, limit: Duration) {
        let all_serve =
            |it: &Cluster| it.leader().is_some() && self.left.iter().all(|at| it.serves(*at));
        self.cluster.finish_all();
        self.cluster
            .run_within(&format!("seed {}", self.seed), limit, all_serve);
    }
}

#[test]
fn restarts_during_a_hand_over_delay_no_leader() {
    for seed in SEEDS {
        let mut scene = Scene::new(seed);
        scene.begin_hand_over();
        scene.disturb();
        scene.assert_all_serve_within(SOON);
    }
}

#[test]
fn restarts_during_an_election_delay_no_leader() {
    for seed in SEEDS {
        let mut scene = Scene::new(seed);
        scene.cluster.kill(scene.leader);
        scene.start(scene.leader);
        scene.disturb();
        scene.assert_all_serve_within(SOON);
    }
}

#[test]
fn a_leader_without_followers_makes_way_for_a_voter_of_an_earlier_epoch() {
    for seed in 1..=20 {
        let mut cluster = Cluster::new(3, 0, seed);
        cluster.start_all();
        cluster.all_serve(30 * TICK);
        let away = cluster.leader().unwrap();
        cluster.kill(away);
        cluster.run_for(2 * TICK + TICK / 20 * seed as u32);
        let leader = cluster.leader().unwrap();
        cluster.kill(3 - leader - away);
        cluster.finish_all();
        cluster.start(away);
        cluster.run_within("the voter", TICK / 10, |it| it.serves(away));
    }
}
