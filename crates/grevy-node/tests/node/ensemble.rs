//! Ensembles of nodes: elections, writes through any server, and survival of crashes.

use crate::cluster;
use crate::cluster::Cluster;
use grevy_node::connection::CloseReason;
use grevy_proto::request::Delete;
use grevy_proto::{Encode, ErrorCode, OpCode};
use grevy_zab::EnsembleMembers;
use std::time::Duration;

const SECONDS: Duration = Duration::from_secs(30);

fn started(voters: usize, observers: usize, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(voters, observers, seed);
    cluster.start_all();
    cluster.run_until("all serve", SECONDS, |c| {
        (0..c.len()).all(|at| c.serves(at))
    });
    cluster
}

/// A client of `at` creates `path`.
fn create(cluster: &mut Cluster, at: usize, path: &str) -> ErrorCode {
    let client = cluster.connect(at);
    cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
    let xid = cluster.create(at, client, path);
    let mut replies = Vec::new();
    for _ in 0..100_000 {
        replies.extend(cluster.replies(at, client));
        if let Some((_, code)) = replies.iter().find(|(x, _)| *x == xid) {
            return *code;
        }
        cluster.step();
    }
    panic!("no reply to {path}\n{}", cluster.notes().join("\n"));
}

#[test]
fn every_server_takes_writes() {
    for seed in 1..20 {
        let mut cluster = started(3, 1, seed);
        for at in 0..4 {
            assert_eq!(create(&mut cluster, at, &format!("/{at}")), ErrorCode::Ok);
            assert_eq!(
                create(&mut cluster, at, &format!("/{at}")),
                ErrorCode::NodeExists
            );
        }
        cluster.run_for(Duration::from_secs(1));
        cluster.check_agreement();
    }
}

#[test]
fn a_connection_that_its_session_has_left_ends_at_the_next_write() {
    for seed in 1..10 {
        let mut cluster = started(3, 0, seed);
        let leader = cluster.leader().unwrap();
        let follower = (leader + 1) % 3;
        let left = cluster.connect(follower);
        cluster.run_until("a session", SECONDS, |c| {
            c.session(follower, left).is_some()
        });
        let session = cluster.session(follower, left).unwrap();
        cluster.run_for(Duration::from_secs(1));
        // The follower does not hear of it.
        let other = cluster.resume(leader, session);
        cluster.run_until("the session moves", SECONDS, |c| {
            c.session(leader, other).is_some()
        });
        cluster.replies(follower, left);
        cluster.create(follower, left, "/left");
        cluster.run_until("the connection ends", SECONDS, |c| {
            c.closing(follower, left) == Some(CloseReason::SessionMoved(session))
        });
        assert_eq!(cluster.replies(follower, left), []);
        assert!(!cluster.exists(leader, "/left"));
    }
}

/// A read behind a sync would be answered from a state that another leader may have replaced.
#[test]
fn clients_wait_for_the_leader_to_be_established_while_it_sends_a_snapshot() {
    let mut answered = 0;
    for seed in 1..20 {
        let mut cluster = Cluster::new(3, 0, seed);
        cluster.always_snapshot = true;
        cluster.start_all();
        cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
        let leader = cluster.leader().unwrap();
        let client = cluster.connect(leader);
        cluster.run_until("a session", SECONDS, |c| {
            c.session(leader, client).is_some()
        });
        let others = [leader, (leader + 1) % 3];
        others.into_iter().for_each(|at| cluster.isolate(at, true));
        cluster.sync(leader, client);
        cluster.run_until("nobody leads", SECONDS, |c| c.leader().is_none());
        others.into_iter().for_each(|at| cluster.isolate(at, false));
        for _ in 0..10_000 {
            if !cluster.replies(leader, client).is_empty() {
                assert!(cluster.serves(leader), "seed {seed}");
                answered += 1;
                break;
            }
            cluster.step();
        }
    }
    assert!(answered > 10, "{answered}");
}

#[test]
fn undecodable_requests_are_refused_in_their_turn() {
    for at in 0..2 {
        let mut cluster = started(2, 0, 1);
        let client = cluster.connect(at);
        cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
        let mut xids = Vec::new();
        for n in 0..3 {
            xids.push((cluster.request(at, client, OpCode::Create, b"?"), false));
            xids.push((cluster.create(at, client, &format!("/{n}")), true));
        }
        xids.push((cluster.request(at, client, OpCode::Create, b"?"), false));
        cluster.run_for(Duration::from_secs(1));
        let expected: Vec<_> = xids
            .into_iter()
            .map(|(xid, readable)| match readable {
                true => (xid, ErrorCode::Ok),
                false => (xid, ErrorCode::MarshallingError),
            })
            .collect();
        assert_eq!(cluster.replies(at, client), expected);
        // With nothing before it.
        let xid = cluster.request(at, client, OpCode::Create, b"?");
        let expected = [(xid, ErrorCode::MarshallingError)];
        assert_eq!(cluster.replies(at, client), expected);
    }
}

/// Also holds for a server that took over the state of another (ZOOKEEPER-2819, -3829).
#[test]
fn each_server_tells_the_configuration_that_it_has() {
    let mut cluster = started(3, 1, 1);
    let emptied = 1 - cluster.leader().unwrap().min(1);
    cluster.kill(emptied);
    cluster.wipe(emptied);
    cluster.start(emptied);
    cluster.run_until("it serves again", SECONDS, |c| c.serves(emptied));
    for at in 0..4 {
        assert_eq!(cluster.told_members(at), Some(cluster.members()));
    }
}

/// Learners refuse undecodable requests themselves, whatever a leader would do with them.
#[test]
fn a_learner_forwards_only_decodable_requests() {
    let mut cluster = started(2, 0, 1);
    let follower = 1 - cluster.leader().unwrap();
    let client = cluster.connect(follower);
    cluster.run_until("a session", SECONDS, |c| {
        c.session(follower, client).is_some()
    });
    let before = cluster.last_zxid(follower);
    let mut expected = Vec::new();
    for (op, code) in [
        (OpCode::Create, ErrorCode::MarshallingError),
        (OpCode::Multi, ErrorCode::MarshallingError),
        (OpCode::Reconfig, ErrorCode::MarshallingError),
        (OpCode::Check, ErrorCode::Unimplemented),
    ] {
        let xid = cluster.request(follower, client, op, b"?");
        expected.push((xid, code));
    }
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(cluster.replies(follower, client), expected);
    assert_eq!(cluster.last_zxid(follower), before);
}

#[test]
fn a_killed_leader_is_replaced_and_comes_back() {
    for seed in 1..20 {
        let mut cluster = started(3, 1, seed);
        assert_eq!(create(&mut cluster, 0, "/before"), ErrorCode::Ok);
        let leader = cluster.leader().unwrap();
        cluster.kill(leader);
        cluster.run_until("another leader", SECONDS, |c| {
            c.leader().is_some_and(|l| l != leader)
        });
        let other = cluster.leader().unwrap();
        for n in 0..12 {
            assert_eq!(create(&mut cluster, other, &format!("/{n}")), ErrorCode::Ok);
        }
        cluster.start(leader);
        cluster.run_until("it serves again", SECONDS, |c| c.serves(leader));
        assert!(cluster.exists(leader, "/before") && cluster.exists(leader, "/11"));
        cluster.run_for(Duration::from_secs(1));
        cluster.check_agreement();
    }
}

#[test]
fn clients_of_survivors_keep_their_connection_and_get_their_answers() {
    for seed in 1..40 {
        let mut cluster = started(3, 0, seed);
        let leader = cluster.leader().unwrap();
        let at = (leader + 1) % 3;
        let client = cluster.connect(at);
        cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
        let mut xids = Vec::new();
        for n in 0..10 {
            xids.push(cluster.create(at, client, &format!("/{n}")));
            if n % 3 == 0 {
                xids.push(cluster.sync(at, client));
            }
        }
        for _ in 0..cluster.below(60) {
            cluster.step();
        }
        cluster.kill(leader);
        let mut replies = Vec::new();
        let end = cluster.now.time + SECONDS;
        while replies.len() < xids.len() && cluster.now.time < end {
            cluster.step();
            replies.extend(cluster.replies(at, client));
        }
        let expected: Vec<_> = xids.into_iter().map(|xid| (xid, ErrorCode::Ok)).collect();
        assert_eq!(
            replies,
            expected,
            "seed {seed}\n{}",
            cluster.notes().join("\n")
        );
    }
}

#[test]
fn an_emptied_server_and_one_that_lags_do_not_forget_what_was_acknowledged() {
    for seed in 1..20 {
        let mut cluster = started(3, 0, seed);
        let leader = cluster.leader().unwrap();
        let (lagging, emptied) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.kill(lagging);
        for n in 0..20 {
            assert_eq!(
                create(&mut cluster, leader, &format!("/{n}")),
                ErrorCode::Ok
            );
        }
        cluster.kill(leader);
        cluster.kill(emptied);
        cluster.wipe(emptied);
        cluster.start(lagging);
        cluster.start(emptied);
        cluster.run_for(Duration::from_secs(5));
        assert_eq!(cluster.leader(), None, "two that lost elected each other");
        cluster.start(leader);
        cluster.run_until("all serve", SECONDS, |c| (0..3).all(|at| c.serves(at)));
        for at in 0..3 {
            assert!(cluster.exists(at, "/19"));
        }
        cluster.check_agreement();
    }
}

/// Kills, isolates and restarts servers at random; in the end all have the same state.
#[test]
fn servers_agree_after_random_failures() {
    for seed in 1..60 {
        let voters = [3, 3, 5, 1, 2][seed as usize % 5];
        let mut cluster = Cluster::new(voters, seed as usize % 2, seed);
        cluster.start_all();
        let mut clients = Vec::new();
        for n in 0..60 {
            for _ in 0..cluster.below(150) {
                cluster.step();
            }
            let at = cluster.below(cluster.len());
            match cluster.below(8) {
                0 if cluster.is_up(at) => cluster.kill(at),
                1 if cluster.is_up(at) => cluster.isolate(at, true),
                2 if cluster.is_up(at) => cluster.isolate(at, false),
                3 | 4 if !cluster.is_up(at) => {
                    cluster.isolate(at, false);
                    cluster.start(at);
                }
                _ if cluster.serves(at) => {
                    let client = cluster.connect(at);
                    clients.push((at, client));
                }
                _ => {}
            }
            for (at, client) in clients.clone() {
                if cluster.is_up(at) && cluster.session(at, client).is_some() {
                    cluster.create(at, client, &format!("/{n}-{}", client.0));
                }
            }
        }
        for at in 0..cluster.len() {
            cluster.isolate(at, false);
            if !cluster.is_up(at) {
                cluster.start(at);
            }
        }
        cluster.run_until(&format!("seed {seed}: all serve"), SECONDS * 2, |c| {
            (0..c.len()).all(|at| c.serves(at))
        });
        cluster.run_for(Duration::from_secs(2));
        // The end of a session may be under way.
        cluster.finish_all();
        cluster.check_agreement();
    }
}

/// A leader is elected again while its client waits, and finds a server with another history. Clients have
/// created and deleted sequential znodes there.
#[test]
fn waiting_creates_get_no_numbers_that_clients_have_seen_in_a_cleared_history() {
    let (cleared, emptied, old) = (0, 1, 2);
    let sequential = cluster::create_record("/s-", 2);
    let numbers = |cluster: &Cluster, at: usize| -> Vec<i32> {
        let exists = |number: &i32| cluster.exists(at, &format!("/s-{number:010}"));
        (0..100).filter(exists).collect()
    };
    let connect = |cluster: &mut Cluster, at: usize| {
        let client = cluster.connect(at);
        cluster.run_until("a session", SECONDS, |c| c.session(at, client).is_some());
        client
    };
    for seed in 1..20 {
        let mut cluster = Cluster::new(3, 0, seed);
        let alone = EnsembleMembers::parse("server.3=host3:2888:3888;2181").unwrap();
        cluster.own_members.insert(old, alone);
        // Each start begins an epoch, so the two histories have no zxid in common.
        for _ in 0..9 {
            cluster.kill(old);
            cluster.start(old);
            cluster.run_until("it serves", SECONDS, |c| c.serves(old));
        }
        assert_eq!(create(&mut cluster, old, "/data"), ErrorCode::Ok);
        cluster.kill(old);
        cluster.own_members.clear();

        cluster.limits.seed += 100;
        cluster.start(cleared);
        cluster.start(emptied);
        cluster.run_until("a new ensemble", SECONDS, |c| {
            c.serves(cleared) && c.serves(emptied)
        });
        let client = connect(&mut cluster, cleared);
        for _ in 0..5 {
            cluster.request(cleared, client, OpCode::Create, &sequential);
        }
        cluster.run_until("znodes", SECONDS, |c| numbers(c, cleared).len() == 5);
        let seen = numbers(&cluster, cleared);
        for number in &seen {
            let delete = Delete {
                path: format!("/s-{number:010}").into(),
                version: -1,
            };
            cluster.request(cleared, client, OpCode::Delete, &delete.to_bytes());
        }
        cluster.run_until("none", SECONDS, |c| numbers(c, cleared).is_empty());

        cluster.isolate(cleared, true);
        cluster.kill(emptied);
        cluster.wipe(emptied);
        cluster.start(old);
        cluster.start(emptied);
        cluster.run_until("the old data", SECONDS, |c| {
            c.leader() == Some(old) && c.serves(emptied)
        });
        let client = connect(&mut cluster, old);
        cluster.kill(emptied);
        cluster.run_until("nobody leads", SECONDS, |c| c.leader().is_none());
        cluster.request(old, client, OpCode::Create, &sequential);
        cluster.isolate(cleared, false);
        cluster.run_until("the znode", SECONDS, |c| !numbers(c, old).is_empty());
        let created = numbers(&cluster, old);
        assert!(
            created.first() > seen.last(),
            "seed {seed}: {created:?} after {seen:?}"
        );
    }
}

#[test]
fn states_behind_a_java_snapshot_leave_no_digests_until_the_join_ends() {
    for (leaders_are_java, expected) in [(false, 1), (true, 0)] {
        let mut cluster = Cluster::new(3, 0, 1);
        cluster.leaders_are_java = leaders_are_java;
        cluster.start(1);
        cluster.start(2);
        cluster.run_until("a leader", SECONDS, |c| c.serves(1) && c.serves(2));
        let client = cluster.connect(1);
        cluster.run_until("a session", SECONDS, |c| c.session(1, client).is_some());
        cluster.start(0);
        cluster.run_until("a snapshot", SECONDS, |c| c.node(0).peer().is_rewriting());
        cluster.stuck.insert(0);
        for number in 0..200 {
            cluster.create(1, client, &format!("/{number}"));
        }
        cluster.run_until("the writes", SECONDS, |c| c.exists(1, "/199"));
        cluster.stuck.clear();
        cluster.all_serve(SECONDS);
        assert_eq!(cluster.node(0).digests().to_vec().len(), expected);
    }
}

#[test]
fn learners_count_a_commit_for_each_transaction_of_a_run() {
    let (mut cluster, [leader, one, other]) = crate::turns::started(|_| ());
    let client = crate::turns::open(&mut cluster, leader);
    cluster.finish_all();
    let counts = |it: &Cluster| {
        [one, other, crate::turns::OBSERVER].map(|at| it.node(at).tally().commits_received)
    };
    let before = counts(&cluster);
    // One sync of each disk covers all ten writes, so the leader commits them together.
    cluster.stuck.extend([leader, one, other]);
    for number in 0..10 {
        cluster.create(leader, client, &format!("/{number}"));
    }
    cluster.finish_all();
    cluster.stuck.clear();
    cluster.finish_all();
    assert_eq!(counts(&cluster), before.map(|count| count + 10));
}

/// A server without data makes way for a leader with another history (P32).
#[test]
fn a_first_write_behind_the_snapshot_counts_as_data() {
    let mut cluster = Cluster::new(3, 0, 1);
    (cluster.always_snapshot, cluster.sync_limit) = (true, 60);
    cluster.start_all();
    cluster.all_serve(SECONDS);
    let leader = cluster.leader().unwrap();
    let [away, slow] = [1, 2].map(|it| (leader + it) % 3);
    let client = cluster.connect(leader);
    cluster.finish_all();
    cluster.kill(away);
    cluster.stuck.insert(slow);
    cluster.create(leader, client, "/a");
    cluster.start(away);
    cluster.run_until("the write", SECONDS, |c| c.exists(away, "/a"));
    assert_eq!(
        cluster.node(away).peer().written(),
        grevy_zab::Written::Data
    );
}
