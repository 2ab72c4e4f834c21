//! Time until an ensemble has a leader again. In whatever order servers learn things, none waits
//! for anything but messages and its disk.

use crate::cluster::{Cluster, TICK};
use crate::turns::open;
use grevy_proto::Zxid;
use grevy_proto::txn::Txn;
use grevy_zab::Part;
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);
/// Limit for an election: the first short pauses of a server that leader after leader turns away.
/// Far less than the wait for votes.
const PAUSES: Duration = Duration::from_millis(40);

fn started(voters: usize, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(voters, 0, seed);
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| {
        (0..c.len()).all(|at| c.serves(at))
    });
    cluster
}

#[test]
fn after_a_crash_of_the_leader_nobody_waits() {
    for seed in 1..=150 {
        let voters = [3, 5, 7][seed as usize % 3];
        let mut cluster = started(voters, seed);
        for crash in 0..3 {
            cluster.run_for(Duration::from_secs(1));
            let leader = cluster.leader().unwrap();
            cluster.kill(leader);
            let what = format!("seed {seed}, crash {crash} of server {}", leader + 1);
            cluster.run_within(&what, PAUSES, |c| {
                c.leader().is_some() && (0..c.len()).all(|at| at == leader || c.serves(at))
            });

            cluster.start(leader);
            cluster.run_until("it is back", SECONDS, |c| c.serves(leader));
        }
        cluster.check_agreement();
    }
}

/// Such a server votes for nobody and joins nobody, whatever it still had to do. Its promises would
/// not be durable, and it might lead without being able to write.
#[test]
fn server_with_failed_disk_leaves_the_ensemble() {
    for failing in 0..3 {
        let mut cluster = started(3, 7 + failing as u64);
        cluster.run_for(Duration::from_secs(1));
        cluster.fail_storage(failing);
        cluster.run_until("the others serve", SECONDS, |c| {
            (0..3).all(|at| at == failing || c.serves(at))
        });
        // There is no quorum without another server.
        let other = (failing + 1) % 3;
        cluster.kill(other);
        cluster.run_for(SECONDS);
        assert_eq!(cluster.leader(), None, "with the help of {failing}");
        for at in [failing, (failing + 2) % 3] {
            let is_looking = matches!(cluster.part(at), Some(Part::Looking { .. }));
            assert!(is_looking, "{at} when {failing} failed");
        }
        cluster.start(other);
        cluster.run_until("the others serve", SECONDS, |c| {
            (0..3).all(|at| at == failing || c.serves(at))
        });
    }
}

/// Two emptied servers may have lost what they acknowledged together, so they wait for each other
/// (P30). Once no absent server could have more than the third, they elect the third.
#[test]
fn one_with_data_and_two_emptied_ones_elect_and_keep_the_data() {
    for seed in 1..20 {
        let mut cluster = started(3, seed);
        let client = cluster.connect(0);
        cluster.run_until("a session", SECONDS, |c| c.session(0, client).is_some());
        cluster.create(0, client, "/data");
        cluster.run_for(Duration::from_secs(1));
        (0..3).for_each(|at| cluster.kill(at));
        [1, 2].into_iter().for_each(|at| cluster.wipe(at));
        // The server with the data starts first: the others must hear of it before they agree.
        cluster.start(0);
        cluster.start(1);
        cluster.run_for(SECONDS);
        let notes = cluster.notes().join("\n");
        assert_eq!(cluster.leader(), None, "{seed}: {notes}");
        cluster.start(2);
        cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
        assert_eq!(cluster.leader(), Some(0), "{seed}");
        assert!((0..3).all(|at| cluster.exists(at, "/data")), "{seed}");
        cluster.check_agreement();
    }
}

/// A wrong port in a file must not cost the others their service.
#[test]
fn one_that_can_be_elected_and_not_be_joined_does_not_stop_the_others() {
    for seed in 1..30 {
        let mut cluster = Cluster::new(3, 0, seed);
        cluster.deaf = [2].into();
        cluster.start_all();
        let limit = TICK * 10;
        cluster.run_until("the others serve", limit, |c| c.serves(0) && c.serves(1));
        cluster.run_until("it follows them", SECONDS, |c| c.serves(2));
        cluster.check_agreement();
    }
}

/// The follower makes way for the leader's history, in the epoch that it was in before. It has acknowledged as a voter
/// by then, so it must not come again as a server that counts for nothing.
#[test]
fn a_follower_that_missed_the_first_write_joins_once_and_votes() {
    for seed in 1..=10 {
        let mut cluster = started(3, seed);
        let leader = cluster.leader().unwrap();
        let follower = (leader + 1) % 3;
        let client = open(&mut cluster, leader);
        cluster.finish_all();
        cluster.kill(follower);
        cluster.create(leader, client, "/first");
        cluster.run_for(Duration::from_secs(1));
        cluster.start(follower);
        cluster.run_until("it is back", SECONDS, |c| c.serves(follower));
        let notes = cluster.notes().join("\n");
        assert!(!notes.contains("another role"), "seed {seed}: {notes}");
        cluster.kill(leader);
        cluster.run_until("another leader", SECONDS, |c| {
            c.leader().is_some() && c.serves(follower)
        });
        assert!(cluster.exists(follower, "/first"));
    }
}

/// Starts servers, with data that a client has written.
fn with_data(voters: usize, seed: u64, sync_limit: u32) -> Cluster {
    let mut cluster = Cluster::new(voters, 0, seed);
    cluster.sync_limit = sync_limit;
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let client = open(&mut cluster, 0);
    cluster.create(0, client, "/data");
    cluster.run_for(Duration::from_secs(1));
    cluster
}

fn has_leader(cluster: &Cluster) -> bool {
    cluster.leader().is_some()
}

/// Gives a follower a proposal that no other server has.
fn propose_to(cluster: &mut Cluster, leader: usize, follower: usize) {
    let zxid = Zxid(cluster.last_zxid(follower).0 + 1);
    cluster.forge_proposal(leader, follower, zxid, &Txn::Error(-101));
    cluster.finish_all();
}

/// The new leader has a later epoch and no transaction of it, so the former leader needs a snapshot. The third server
/// is awaited for five ticks, and `initLimit` is ten.
#[test]
fn a_former_leader_whose_epoch_left_no_trace_makes_a_quorum() {
    for seed in 1..=10 {
        let mut cluster = with_data(3, seed, 5);
        let clients = [0, 1, 2].map(|at| open(&mut cluster, at));
        cluster.finish_all();
        let first = cluster.leader().unwrap();
        cluster.kill(first);
        cluster.run_within("a second leader", PAUSES, has_leader);
        cluster.start(first);
        cluster.all_serve(SECONDS);
        let former = cluster.leader().unwrap();
        cluster.isolate(former, true);
        cluster.create(former, clients[former], "/alone");
        cluster.finish_all();
        cluster.kill(former);
        cluster.run_within("a third leader", PAUSES, has_leader);
        cluster.finish_all();
        let other = (former + 1) % 3;
        [other, (former + 2) % 3]
            .into_iter()
            .for_each(|at| cluster.kill(at));
        cluster.isolate(former, false);
        [former, other].into_iter().for_each(|at| cluster.start(at));
        cluster.run_within("a quorum", 6 * TICK, |c| c.serves(former));
        assert!(cluster.exists(former, "/data") && !cluster.exists(former, "/alone"));
    }
}

#[test]
fn a_late_survivor_with_the_longest_log_keeps_its_clients() {
    // From six writes on, the leader has the end of the old epoch only in its files.
    for (seed, writes) in (1..=10).flat_map(|seed| [0, 2, 40].map(|writes| (seed, writes))) {
        let mut cluster = with_data(5, seed, 5);
        let leader = cluster.leader().unwrap();
        let late = (leader + 1) % 5;
        let client = open(&mut cluster, late);
        cluster.finish_all();
        cluster.stuck.insert(late);
        propose_to(&mut cluster, leader, late);
        cluster.kill(leader);
        cluster.run_within("a leader", TICK, has_leader);
        if writes > 0 {
            let leader = cluster.leader().unwrap();
            let writer = open(&mut cluster, leader);
            for number in 1..writes {
                cluster.create(leader, writer, &format!("/meanwhile{number}"));
            }
            cluster.finish_all();
            // The survivor's vote tells that it has served. The vote arrives while the new epoch is saved.
            cluster.stuck.clear();
            let joins = |c: &Cluster| c.notes().iter().filter(|it| it.contains("Joining")).count();
            let before = joins(&cluster);
            cluster.run_within("its vote", PAUSES, |c| joins(c) > before);
            cluster.stuck.insert(late);
            cluster.finish_all();
        }
        cluster.stuck.clear();
        cluster.run_within("its return", PAUSES, |c| c.serves(late));
        assert!(
            cluster.session(late, client).is_some(),
            "seed {seed}, {writes} writes"
        );
        cluster.check_agreement();
    }
}

/// The others go through the same epoch again, and give its zxids to other writes.
#[test]
fn a_server_that_was_down_while_the_others_were_restored_takes_over_all_their_data() {
    for seed in 1..=10 {
        let mut cluster = with_data(3, seed, 5);
        let write = |cluster: &mut Cluster, name: &str, count| {
            cluster.run_within("a leader", SECONDS, |c| c.serves(0) && c.serves(1));
            let client = open(cluster, 0);
            for number in 0..count {
                cluster.create(0, client, &format!("/{name}{number}"));
            }
            cluster.finish_all();
        };
        (0..3).for_each(|at| cluster.kill(at));
        let volumes = [0, 1].map(|at| cluster.copy_disk(at));
        cluster.start_all();
        cluster.all_serve(SECONDS);
        write(&mut cluster, "before", 4);
        (0..3).for_each(|at| cluster.kill(at));
        for (at, volume) in volumes.into_iter().enumerate() {
            cluster.put_back(at, volume);
            cluster.start(at);
        }
        write(&mut cluster, "after", 2);
        cluster.start(2);
        cluster.all_serve(SECONDS);
        assert!(cluster.exists(2, "/after0") && !cluster.exists(2, "/before0"));
    }
}

#[test]
fn an_elected_server_does_not_wait_for_an_elector_that_has_died() {
    for seed in 1..=30 {
        let mut cluster = with_data(3, seed, 5);
        let old = cluster.leader().unwrap();
        if seed % 3 == 0 {
            // The old leader returns with the longest log.
            let client = open(&mut cluster, old);
            cluster.finish_all();
            cluster.behind.extend(0..3);
            cluster.isolate(old, true);
            cluster.create(old, client, "/alone");
            cluster.finish_all();
            cluster.behind.clear();
        }
        cluster.kill(old);
        cluster.isolate(old, false);
        let is_elected = |c: &Cluster, at| c.part(at) == Some(Part::PreparingToLead);
        cluster.run_within("an election", PAUSES, |c| {
            (0..3).any(|at| is_elected(c, at))
        });
        let elector = (0..3).find(|at| *at != old && !is_elected(&cluster, *at));
        let elector = elector.unwrap();
        cluster.kill(elector);
        cluster.finish_all();
        cluster.start(if seed % 2 == 0 { old } else { elector });
        cluster.run_within(&format!("seed {seed}"), TICK, has_leader);
    }
}

/// After a start of all servers, the restarted elector is in the same round again.
#[test]
fn an_elector_that_restarts_at_any_step_of_the_first_election_is_not_waited_for() {
    for steps in 0..60 {
        let mut cluster = with_data(3, 1, 5);
        (0..3).for_each(|at| cluster.kill(at));
        [0, 2].into_iter().for_each(|at| cluster.start(at));
        let is_elected = |c: &Cluster| c.part(2) == Some(Part::PreparingToLead);
        cluster.run_within("an election", TICK, is_elected);
        (0..steps).for_each(|_| cluster.step());
        cluster.isolate(0, true);
        cluster.kill(0);
        cluster.isolate(0, false);
        cluster.start(0);
        cluster.run_within(&format!("{steps} steps"), 2 * TICK, |c| c.serves(0));
    }
}

#[test]
fn a_follower_returns_to_its_leader_while_the_other_follower_is_frozen() {
    for seed in 1..=10 {
        let mut cluster = with_data(3, seed, 20);
        let leader = cluster.leader().unwrap();
        let [frozen, back] = [1, 2].map(|step| (leader + step) % 3);
        cluster.hang(frozen);
        cluster.kill(back);
        cluster.start(back);
        cluster.run_within("its return", TICK, |c| c.serves(back));
        assert_eq!(cluster.leader(), Some(leader));
    }
}

#[test]
fn a_voter_that_has_missed_an_epoch_serves_while_the_only_follower_is_frozen() {
    for seed in 1..=10 {
        let mut cluster = with_data(3, seed, 1000);
        let first = cluster.leader().unwrap();
        let [back, other] = [1, 2].map(|step| (first + step) % 3);
        cluster.kill(back);
        cluster.kill(first);
        cluster.start(first);
        cluster.finish_all();
        cluster.run_until("a later epoch", SECONDS, |c| {
            c.serves(first) && c.serves(other)
        });
        cluster.hang(first + other - cluster.leader().unwrap());
        cluster.start(back);
        cluster.run_within("its return", 6 * TICK, |c| c.serves(back));
    }
}

/// The other survivor repeats its vote only once a second by then.
#[test]
fn a_survivor_whose_disk_stood_still_hears_the_better_vote_at_once() {
    for stall in (3000..4000).step_by(100).map(Duration::from_millis) {
        let mut cluster = with_data(3, 1, 1);
        let leader = cluster.leader().unwrap();
        let mut others = (0..3).filter(|at| *at != leader);
        let [slow, better] = [(); 2].map(|()| others.next().unwrap());
        cluster.stuck.insert(slow);
        propose_to(&mut cluster, leader, slow);
        propose_to(&mut cluster, leader, better);
        cluster.kill(leader);
        cluster.run_for(stall);
        cluster.stuck.clear();
        cluster.run_within(&format!("{stall:?}"), PAUSES, has_leader);
    }
}

#[test]
fn a_server_that_refuses_its_learners_is_not_elected_for_ever() {
    for seed in 1..10 {
        let mut cluster = Cluster::new(5, 0, seed);
        cluster.refusing.insert(4);
        cluster.start_all();
        cluster.all_serve(Duration::from_secs(10));
        assert_ne!(cluster.leader(), Some(4));
    }
}
