//! Leaders and candidates whose disks stand still, or take no snapshot.

use crate::cluster::{Cluster, TICK};
use crate::turns::{OBSERVER, open, started};
use grevy_zab::Part;
use std::time::Duration;

fn times_made_way(cluster: &Cluster) -> usize {
    let notes = cluster.notes().into_iter();
    notes
        .filter(|it| it.contains("Looking") && it.contains("has finished no write"))
        .count()
}

#[test]
fn a_leader_with_a_stuck_disk_stays_while_its_followers_commit() {
    let (mut cluster, [leader, follower, _]) = started(|_| {});
    cluster.stuck.insert(leader);
    open(&mut cluster, follower);
    cluster.run_for(20 * TICK);
    assert_eq!(cluster.leader(), Some(leader));
}

#[test]
fn a_leader_with_a_stuck_disk_makes_way_once_a_voter_needs_its_files() {
    let (mut cluster, [leader, follower, away]) = started(|it| it.always_snapshot = true);
    cluster.kill(away);
    let client = open(&mut cluster, follower);
    cluster.finish_all();
    cluster.stuck.insert(leader);
    cluster.create(follower, client, "/waits");
    cluster.run_for(8 * TICK);
    assert_eq!(cluster.leader(), Some(leader));
    cluster.start(away);
    cluster.run_within("the write", 4 * TICK, |it| it.exists(away, "/waits"));
    assert_eq!(times_made_way(&cluster), 1);
    cluster.stuck.clear();
    cluster.all_serve(20 * TICK);
    cluster.run_for(TICK);
    cluster.check_agreement();
}

#[test]
fn a_leader_with_a_stuck_disk_makes_way_for_an_observer_or_an_emptied_voter() {
    for (voters, observers) in [(3, 1), (5, 0)] {
        let mut cluster = Cluster::new(voters, observers, 1);
        cluster.start_all();
        cluster.all_serve(60 * TICK);
        let leader = cluster.leader().unwrap();
        let mut others = (0..cluster.len()).filter(|at| *at != leader);
        let (follower, away) = (others.next().unwrap(), others.next_back().unwrap());
        let client = open(&mut cluster, follower);
        cluster.finish_all();
        cluster.kill(away);
        cluster.wipe(away);
        cluster.stuck.insert(leader);
        cluster.create(follower, client, "/new");
        cluster.run_for(8 * TICK);
        cluster.start(away);
        cluster.run_within("its return", 4 * TICK, |it| it.serves(away));
        assert!(cluster.exists(away, "/new") && cluster.session(follower, client).is_some());
        assert_eq!(times_made_way(&cluster), 1);
    }
}

/// Returns an ensemble whose leader does not finish the observer's snapshot. Its log has no work.
fn with_stuck_snapshot() -> (Cluster, [usize; 3]) {
    let (mut cluster, voters) = started(|it| it.always_snapshot = true);
    cluster.finish_all();
    cluster.kill(OBSERVER);
    cluster.stuck.insert(voters[0]);
    cluster.start(OBSERVER);
    cluster.run_for(8 * TICK);
    assert!(cluster.serves(voters[0]) && !cluster.serves(OBSERVER));
    (cluster, voters)
}

#[test]
fn a_leader_with_a_stuck_snapshot_makes_way_and_returns_later() {
    let (mut cluster, [leader, ..]) = with_stuck_snapshot();
    cluster.report_snapshot_stall(leader, 8 * TICK);
    cluster.run_within("the join", 3 * TICK, |it| it.serves(OBSERVER));
    assert_eq!(times_made_way(&cluster), 1);
    cluster.stuck.clear();
    cluster.report_snapshot_stall(leader, Duration::ZERO);
    cluster.all_serve(12 * TICK);
    cluster.check_agreement();
}

#[test]
fn a_leader_with_a_stuck_snapshot_stays_if_nobody_waits_or_the_quorum_needs_it() {
    for lacks_voter in [false, true] {
        let (mut cluster, [leader, follower, _]) = with_stuck_snapshot();
        cluster.kill(if lacks_voter { follower } else { OBSERVER });
        cluster.run_for(TICK);
        cluster.report_snapshot_stall(leader, 99 * TICK);
        cluster.run_for(8 * TICK);
        assert_eq!(
            (cluster.leader(), times_made_way(&cluster)),
            (Some(leader), 0)
        );
    }
}

/// Returns an ensemble whose observer needs a snapshot, and the voters. The first `full` of these can write none.
fn with_full_disks(full: usize) -> (Cluster, [usize; 3]) {
    let (mut cluster, voters) = started(|it| it.always_snapshot = true);
    cluster.finish_all();
    cluster.kill(OBSERVER);
    cluster.full.extend(&voters[..full]);
    (cluster, voters)
}

fn times_without_snapshot(cluster: &Cluster) -> usize {
    let notes = cluster.notes().into_iter();
    notes
        .filter(|it| it.contains("Looking") && it.contains("has failed to write"))
        .count()
}

#[test]
fn a_leader_whose_snapshots_fail_makes_way_for_a_member_that_needs_one() {
    let (mut cluster, [leader, ..]) = with_full_disks(1);
    cluster.start(OBSERVER);
    cluster.run_within("the join", 20 * TICK, |it| it.serves(OBSERVER));
    assert_ne!(cluster.leader(), Some(leader));
    assert_eq!(times_without_snapshot(&cluster), 1);
}

#[test]
fn a_leader_whose_snapshots_fail_stays_if_the_quorum_needs_it() {
    let (mut cluster, [leader, follower, _]) = with_full_disks(1);
    cluster.kill(follower);
    cluster.start(OBSERVER);
    cluster.run_for(100 * TICK);
    assert_eq!(
        (cluster.leader(), times_without_snapshot(&cluster)),
        (Some(leader), 0)
    );
}

/// Returns an ensemble of five whose leader is dead, and the server that has just been elected.
fn without_leader() -> (Cluster, usize) {
    let mut cluster = Cluster::new(5, 0, 1);
    cluster.sync_limit = 20;
    cluster.start_all();
    cluster.all_serve(60 * TICK);
    cluster.finish_all();
    let leader = cluster.leader().unwrap();
    cluster.kill(leader);
    let elected = |it: &Cluster| (0..5).find(|at| it.part(*at) == Some(Part::PreparingToLead));
    cluster.run_within("an election", 5 * TICK, |it| elected(it).is_some());
    let next = elected(&cluster).unwrap();
    (cluster, next)
}

#[test]
fn an_elected_server_with_a_stuck_disk_makes_way_soon() {
    let (mut cluster, next) = without_leader();
    cluster.stuck.insert(next);
    cluster.run_within("a leader", 5 * TICK, |it| it.leader().is_some());
    assert_eq!(times_made_way(&cluster), 1);
}

#[test]
fn servers_whose_disks_all_take_seconds_elect_a_leader() {
    let (mut cluster, _) = without_leader();
    let has_leader = (0..12).any(|_| {
        cluster.stuck.extend(0..5);
        cluster.run_for(3 * TICK);
        // Each disk finishes its work, and gets no more before it is stuck again.
        std::mem::swap(&mut cluster.stuck, &mut cluster.behind);
        cluster.finish_all();
        cluster.behind.clear();
        cluster.leader().is_some()
    });
    assert!(has_leader && times_made_way(&cluster) > 0);
    cluster.run_until("all survivors serve", 10 * TICK, |it| {
        (0..5).filter(|at| it.serves(*at)).count() == 4
    });
}

#[test]
fn a_snapshot_for_learners_becomes_urgent_when_too_few_voters_are_up_to_date() {
    let (mut cluster, [leader, follower, away]) = started(|it| it.always_snapshot = true);
    cluster.kill(away);
    open(&mut cluster, follower);
    cluster.finish_all();
    cluster.stuck.insert(leader);
    cluster.start(away);
    let waits = |it: &Cluster| it.node(leader).learners_wait_for_snapshot();
    cluster.run_within("the voter waits", TICK, waits);
    // A learner that has got nothing yet makes the snapshot urgent by itself.
    cluster.kill(away);
    cluster.finish_all();
    assert!(!cluster.node(leader).is_snapshot_urgent());
    cluster.kill(follower);
    cluster.finish_all();
    assert!(cluster.node(leader).is_snapshot_urgent());
}
