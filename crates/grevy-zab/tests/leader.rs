//! Packets that a leader sends, so that learners with ZooKeeper's known bugs come to no harm, and
//! its reactions to their packets.

mod support;

use grevy_proto::ServerId;
use grevy_zab::{EnsembleMembers, LogEntry};
use std::sync::Arc;
use support::{MEMBERS, SECOND, Server, entries};

/// Server 2, established in epoch 2 by server 1, with this history.
fn established(history: &[&str]) -> Server {
    let mut server = Server::leader(history);
    let last = history.last().unwrap();
    server.tell(&format!("1 ACKEPOCH 1 {last}"));
    server.tell("epochs durable");
    server.check(&[("1 ACK 2.0", &["leads", "1 UPTODATE"])]);
    server
}

/// Learners hear of a new epoch only after the promise is in its file (ZOOKEEPER-2307). They get
/// what belongs to the epoch only after `currentEpoch` is in its file.
#[test]
fn promises_are_durable_before_learners_hear_of_them() {
    let mut server = Server::new(2, &["1.1"]);
    server.lead();
    server.check(&[
        ("1 FOLLOWERINFO 4", &["save epochs 5 1"]),
        ("epochs durable", &["1 LEADERINFO 5"]),
        ("1 ACKEPOCH 1 1.1", &["save epochs 5 5"]),
        ("epochs durable", &["1 DIFF 1.1", "1 NEWLEADER 5"]),
    ]);
}

/// Observers raise the epoch, and are not counted (ZOOKEEPER-2959). Voters that lost their data are
/// not counted either.
#[test]
fn servers_without_a_vote_are_not_counted() {
    let mut server = Server::new(2, &["1.1"]);
    server.lead();
    server.check(&[
        ("4 OBSERVERINFO 7", &[]),
        ("1 FOLLOWERINFO 1", &["save epochs 8 1"]),
        ("epochs durable", &["1 LEADERINFO 8", "4 LEADERINFO 8"]),
        ("4 ACKEPOCH 1 1.1", &[]),
        ("1 ACKEPOCH 1 1.1", &["save epochs 8 8"]),
        (
            "epochs durable",
            &["1 DIFF 1.1", "1 NEWLEADER 8", "4 DIFF 1.1", "4 NEWLEADER 8"],
        ),
        ("4 ACK 8.0", &[]),
        ("1 ACK 8.0", &["leads", "1 UPTODATE", "4 UPTODATE"]),
        ("propose 8.1", &["1 PROPOSAL 8.1", "log 8.1"]),
        ("4 ACK 8.1", &[]),
        ("log durable 8.1", &[]),
        ("1 ACK 8.1", &["1 COMMIT 8.1", "4 INFORM 8.1"]),
    ]);
}

/// Committed transactions come in pairs before NEWLEADER, others behind it (ZOOKEEPER-3104, -4394).
/// From then on the learner gets everything, whether it has acknowledged NEWLEADER or not.
#[test]
fn newleader_stands_between_what_is_committed_and_what_is_not() {
    let mut server = established(&["1.1", "1.2"]);
    server.check(&[
        ("propose 2.1", &["1 PROPOSAL 2.1", "log 2.1"]),
        ("propose 2.2", &["1 PROPOSAL 2.2", "log 2.2"]),
        ("log durable 2.2", &[]),
        ("1 ACK 2.1", &["1 COMMIT 2.1"]),
        ("3 FOLLOWERINFO 1", &["3 LEADERINFO 2"]),
        (
            "3 ACKEPOCH 1 1.1",
            &[
                "3 DIFF 2.1",
                "3 PROPOSAL 1.2",
                "3 COMMIT 1.2",
                "3 PROPOSAL 2.1",
                "3 COMMIT 2.1",
                "3 NEWLEADER 2",
                "3 PROPOSAL 2.2",
            ],
        ),
        (
            "propose 2.3",
            &["1 PROPOSAL 2.3", "3 PROPOSAL 2.3", "log 2.3"],
        ),
        ("1 ACK 2.2", &["1 COMMIT 2.2", "3 COMMIT 2.2"]),
        ("3 ACK 2.0", &["3 UPTODATE"]),
    ]);
}

/// A snapshot has exactly the state of its zxid.
#[test]
fn a_snapshot_is_followed_by_what_it_lacks() {
    let mut server = established(&["1.8", "1.9"]);
    server.check(&[
        ("3 FOLLOWERINFO 0", &["3 LEADERINFO 2"]),
        ("3 ACKEPOCH 0 0.0", &["take a snapshot"]),
        ("snapshot started 1.9", &[]),
        ("propose 2.1", &["1 PROPOSAL 2.1", "log 2.1"]),
        ("log durable 2.1", &[]),
        ("1 ACK 2.1", &["1 COMMIT 2.1"]),
        ("propose 2.2", &["1 PROPOSAL 2.2", "log 2.2"]),
        (
            "snapshot ready",
            &[
                "3 SNAP 1.9",
                "3 snapshot 1.9",
                "3 PROPOSAL 2.1",
                "3 COMMIT 2.1",
                "3 NEWLEADER 2",
                "3 PROPOSAL 2.2",
            ],
        ),
    ]);
}

/// A Java learner would replay the end of its log behind an older snapshot.
#[test]
fn a_snapshot_that_is_older_than_a_java_learners_log_is_named_after_the_epoch() {
    for (last, named) in [("0.0", "1.9"), ("1.12", "2.0"), ("2.0", "2.0")] {
        let mut server = established(&["1.8", "1.9"]);
        server.check(&[
            ("3 FOLLOWERINFO 1", &["3 LEADERINFO 2"]),
            (&format!("3 ACKEPOCH 1 {last}"), &["take a snapshot"]),
            ("snapshot started 1.9", &[]),
            (
                "snapshot ready",
                &[
                    &format!("3 SNAP {named}"),
                    "3 snapshot 1.9",
                    "3 NEWLEADER 2",
                ],
            ),
        ]);
    }
}

/// Java followers acknowledge transactions before NEWLEADER (ZOOKEEPER-4685), and also some that
/// are committed already or not proposed yet.
#[test]
fn newleader_is_acknowledged_by_its_own_zxid() {
    let mut server = Server::leader(&["1.1", "1.2"]);
    server.check(&[
        ("1 ACKEPOCH 1 1.1", &["save epochs 2 2"]),
        (
            "epochs durable",
            &[
                "1 DIFF 1.2",
                "1 PROPOSAL 1.2",
                "1 COMMIT 1.2",
                "1 NEWLEADER 2",
            ],
        ),
        ("1 ACK 1.2", &[]),
        ("1 ACK 1.0", &[]),
        ("1 ACK 2.0", &["leads", "1 UPTODATE"]),
        ("1 ACK 1.2", &[]),
        ("1 ACK 2.0", &[]),
        ("1 ACK 2.7", &[]),
        ("propose 2.1", &["1 PROPOSAL 2.1", "log 2.1"]),
        ("log durable 2.1", &[]),
        ("1 ACK 2.1", &["1 COMMIT 2.1"]),
    ]);
}

/// Entries of the log's files are used if they join those in memory without a hole (ZOOKEEPER-2418,
/// -2846). Otherwise the learner is sent a snapshot.
#[test]
fn transactions_missing_in_the_files_are_sent_as_a_snapshot() {
    let base = ["1.5", "1.6"];
    for (what, read, expected) in [
        (
            "all of it",
            "1.3 1.4",
            vec!["3 DIFF 1.6", "3 PROPOSAL 1.3", "3 COMMIT 1.3"],
        ),
        ("a hole at the beginning", "1.4", vec!["take a snapshot"]),
        ("a hole at the end", "1.3", vec!["take a snapshot"]),
        ("a hole within", "1.3 1.5", vec!["take a snapshot"]),
    ] {
        let mut server = established(&base);
        server.check(&[
            ("3 FOLLOWERINFO 1", &["3 LEADERINFO 2"]),
            ("3 ACKEPOCH 1 1.2", &["read the log for 3 from 1.2 to 1.4"]),
        ]);
        let sent = server.tell(&format!("log read 3 {read}"));
        assert_eq!(sent[..expected.len()], expected[..], "{what}");
    }
}

/// A server can send as a leader what it took over as a learner, without a hole (ZOOKEEPER-4925).
#[test]
fn a_history_that_was_taken_over_is_passed_on() {
    let mut server = Server::learner(2, &["1.1"]);
    for step in [
        "DIFF 1.3",
        "PROPOSAL 1.2",
        "COMMIT 1.2",
        "PROPOSAL 1.3",
        "NEWLEADER 2",
        "log durable 1.3",
        "epochs durable",
        "COMMIT 1.3",
        "UPTODATE",
        "connection lost",
    ] {
        server.tell(step);
    }
    server.now = server.now + SECOND;
    server.lead();
    for step in ["1 FOLLOWERINFO 2", "epochs durable", "1 ACKEPOCH 1 1.1"] {
        server.tell(step);
    }
    server.check(&[(
        "epochs durable",
        &[
            "1 DIFF 1.3",
            "1 PROPOSAL 1.2",
            "1 COMMIT 1.2",
            "1 PROPOSAL 1.3",
            "1 COMMIT 1.3",
            "1 NEWLEADER 3",
        ],
    )]);
}

/// A Java learner may keep removed transactions in a snapshot that it wrote when it was elected
/// (ZOOKEEPER-1549), or lose what comes behind TRUNC (ZOOKEEPER-5094). An established leader has a
/// complete state to send instead.
#[test]
fn a_learner_with_transactions_that_the_leader_lacks_is_sent_a_snapshot() {
    for (what, last, expected) in [
        ("beyond the end", "2.9", vec!["take a snapshot"]),
        ("beyond an epoch's end", "1.4", vec!["take a snapshot"]),
        ("beyond another's", "0.9", vec!["take a snapshot"]),
        (
            "outstanding here, too",
            "2.2",
            vec!["3 TRUNC 2.1", "3 NEWLEADER 2", "3 PROPOSAL 2.2"],
        ),
    ] {
        let mut server = established(&["0.5", "1.1", "1.2", "1.3"]);
        for step in [
            "propose 2.1",
            "log durable 2.1",
            "1 ACK 2.1",
            "propose 2.2",
            "3 FOLLOWERINFO 1",
        ] {
            server.tell(step);
        }
        assert_eq!(
            server.tell(&format!("3 ACKEPOCH 1 {last}")),
            expected,
            "{what}"
        );
    }
    // Before that the leader has no such state, and may need the learner.
    let mut server = Server::leader(&["1.1", "1.2"]);
    server.check(&[
        ("1 ACKEPOCH 0 1.9", &["save epochs 2 2"]),
        ("epochs durable", &["1 TRUNC 1.2", "1 NEWLEADER 2"]),
    ]);
}

/// A leader that only absent servers have acknowledged would lose its role at once, and their disks
/// may be gone, too.
#[test]
fn a_server_that_has_gone_does_not_help_to_establish_a_leader() {
    let members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2";
    let mut server = Server::with(2, &["1.1"], members, |_| {});
    server.lead_by(&[1, 3]);
    for step in [
        "1 FOLLOWERINFO 1",
        "3 FOLLOWERINFO 1",
        "epochs durable",
        "1 ACKEPOCH 1 1.1",
        // Its promise still counts.
        "1 lost",
        "3 ACKEPOCH 1 1.1",
        "epochs durable",
        "1 FOLLOWERINFO 2",
        "1 ACKEPOCH 1 1.1",
    ] {
        server.tell(step);
    }
    server.check(&[
        ("1 ACK 2.0", &[]),
        ("1 lost", &[]),
        ("3 ACK 2.0", &[]),
        ("1 FOLLOWERINFO 2", &["1 LEADERINFO 2"]),
        ("1 ACKEPOCH 1 1.1", &["1 DIFF 1.1", "1 NEWLEADER 2"]),
        ("1 ACK 2.0", &["leads", "1 UPTODATE", "3 UPTODATE"]),
    ]);
}

/// Server 2, which leads server 1, and has proposed with 2.1 that servers 5 and 6 replace the others.
fn reconfiguring() -> Server {
    let members = format!("{MEMBERS}\nversion=1");
    let mut server = Server::with(2, &["1.1"], &members, |config| config.reconfig = true);
    server.lead();
    for step in [
        "1 FOLLOWERINFO 1",
        "epochs durable",
        "1 ACKEPOCH 1 1.1",
        "epochs durable",
        "1 ACK 2.0",
    ] {
        server.tell(step);
    }
    let next = "server.2=b:1:2\nserver.5=e:1:2\nserver.6=f:1:2\nversion=200000001";
    let LogEntry { zxid, bytes } = entries(&["2.1"]).remove(0);
    let next = Arc::new(EnsembleMembers::parse(next).unwrap());
    let proposed = server.peer.propose(server.now, zxid, bytes, Some(next));
    proposed.unwrap();
    server.outputs();
    server
}

/// From a reconfiguration on, the leader needs quorums of both configurations: to commit, and to
/// go on leading (ZOOKEEPER-1699).
#[test]
fn during_a_reconfiguration_both_quorums_are_needed() {
    let mut server = reconfiguring();
    server.check(&[("log durable 2.1", &[]), ("1 ACK 2.1", &[])]);
    // Server 1 goes on answering, and is a quorum of the old configuration.
    let mut told = Vec::new();
    for _ in 0..4 {
        server.now = server.now + SECOND / 2;
        server.tell("1 ACK 2.1");
        server.peer.handle_timeout(server.now);
        told.extend(server.outputs());
    }
    assert!(told.contains(&"looks".to_owned()), "{told:?}");
}

/// The new voters alone may commit such a proposal. They must know by then that they vote.
#[test]
fn proposals_behind_a_reconfiguration_are_sent_behind_its_commit() {
    let mut server = reconfiguring();
    server.check(&[
        ("propose 2.2", &["log 2.2"]),
        ("5 FOLLOWERINFO 1", &["5 LEADERINFO 2"]),
        (
            "5 ACKEPOCH 1 1.1",
            &["5 DIFF 1.1", "5 NEWLEADER 2", "5 PROPOSAL 2.1"],
        ),
        ("5 ACK 2.0", &["5 UPTODATE"]),
        ("log durable 2.2", &[]),
        ("1 ACK 2.1", &[]),
    ]);
    let mut told = server.tell("5 ACK 2.1");
    told.retain(|output| output.starts_with('5'));
    assert_eq!(told, ["5 COMMITANDACTIVATE", "5 PROPOSAL 2.2"]);
    server.check(&[("5 ACK 2.2", &["1 COMMIT 2.2", "5 COMMIT 2.2"])]);
}

/// Server 2, elected again while its reconfiguration is only proposed.
fn elected_again() -> Server {
    let mut server = reconfiguring();
    server.check(&[("log durable 2.1", &[])]);
    server.peer.step_down(server.now, "a test");
    server.tell("epochs durable");
    server.lead_by(&[1, 5]);
    server
}

/// The new voters may have committed more. With a later epoch, the shorter history would win the next election.
#[test]
fn a_leader_enters_no_epoch_before_a_quorum_of_the_proposed_voters_has_accepted() {
    let mut server = elected_again();
    for step in ["1 FOLLOWERINFO 2", "epochs durable"] {
        server.tell(step);
    }
    server.check(&[
        ("1 ACKEPOCH 2 2.1", &[]),
        ("6 FOLLOWERINFO 2", &["6 LEADERINFO 3"]),
        ("6 ACKEPOCH 2 2.2", &["6 hang up"]),
        ("5 FOLLOWERINFO 2", &["5 LEADERINFO 3"]),
        ("5 ACKEPOCH 2 2.1", &["save epochs 3 3"]),
    ]);
}

/// Server 5 has entered epoch 3 of a leader that died before anybody else did.
#[test]
fn a_future_voter_with_a_later_epoch_and_no_more_transactions_counts() {
    let mut server = elected_again();
    server.tell("1 FOLLOWERINFO 3");
    server.tell("epochs durable");
    server.check(&[
        ("1 ACKEPOCH 2 2.1", &[]),
        ("5 FOLLOWERINFO 3", &["5 LEADERINFO 4"]),
        ("5 ACKEPOCH 3 2.1", &["save epochs 4 4"]),
    ]);
}

#[test]
fn a_follower_owes_no_acknowledgement_of_a_proposal_that_is_held_back() {
    let mut server = reconfiguring();
    server.tell("propose 2.2");
    server.tell("1 ACK 2.1");
    // The new voter is still being brought up to date.
    server.tell("5 FOLLOWERINFO 1");
    server.tell("5 ACKEPOCH 1 1.1");
    for _ in 0..16 {
        server.now = server.now + SECOND / 2;
        server.tell("1 ACK 2.1");
        server.peer.handle_timeout(server.now);
        let told = server.outputs();
        assert!(told.iter().all(|it| it.ends_with("PING")), "{told:?}");
    }
}

/// Observers are asked to acknowledge proposals from the one that gives them a vote: a
/// configuration may need that. Java observers cannot be asked.
#[test]
fn an_observer_that_gets_a_vote_is_sent_proposals() {
    for (kind, acknowledges) in [("ACKNOWLEDGINGOBSERVERINFO", true), ("OBSERVERINFO", false)] {
        let members = "server.2=b:1:2\nserver.4=d:1:2:observer\nversion=1";
        let mut server = Server::with(2, &["1.1"], members, |config| config.reconfig = true);
        for step in [
            "epochs durable",
            "epochs durable",
            &format!("4 {kind} 1"),
            "4 ACKEPOCH 1 1.1",
            "4 ACK 2.0",
        ] {
            server.tell(step);
        }
        assert_eq!(server.peer.is_in_sync(ServerId(4)), acknowledges, "{kind}");
        server.check(&[("propose 2.1", &["log 2.1"])]);
        let next = "server.2=b:1:2\nserver.4=d:1:2\nversion=200000002";
        let LogEntry { zxid, bytes } = entries(&["2.2"]).remove(0);
        let next = Arc::new(EnsembleMembers::parse(next).unwrap());
        let proposed = server.peer.propose(server.now, zxid, bytes, Some(next));
        proposed.unwrap();
        let (asked, committed): (&[&str], &[&str]) = match acknowledges {
            true => (
                &[
                    "4 PROPOSAL 2.1",
                    "save epochs 2 2",
                    "4 PROPOSAL 2.2",
                    "log 2.2",
                ],
                &["4 COMMIT 2.1"],
            ),
            false => (&["save epochs 2 2", "log 2.2"], &["4 INFORM 2.1"]),
        };
        assert_eq!(server.outputs(), asked, "{kind}");
        server.check(&[("log durable 2.2", committed)]);
        if acknowledges {
            server.check(&[
                ("4 ACK 2.1", &[]),
                ("4 ACK 2.2", &["4 COMMITANDACTIVATE", "save epochs 2 2"]),
                ("propose 2.3", &["4 PROPOSAL 2.3", "log 2.3"]),
                ("log durable 2.3", &[]),
                ("4 ACK 2.3", &["4 COMMIT 2.3"]),
            ]);
        }
    }
}

/// A configuration that never had a version gets one from the first leader that may change it.
/// Otherwise a joiner's own configuration could win over it (ZOOKEEPER-1783).
#[test]
fn the_first_leader_gives_the_configuration_a_version() {
    for (reconfig, expected) in [(true, Some(2 << 32)), (false, None)] {
        let mut server = Server::with(2, &["1.1"], MEMBERS, |config| config.reconfig = reconfig);
        server.lead();
        for step in [
            "1 FOLLOWERINFO 1",
            "epochs durable",
            "1 ACKEPOCH 1 1.1",
            "epochs durable",
            "1 ACK 2.0",
        ] {
            server.tell(step);
        }
        let configured = server.configured.as_ref().map(|members| members.version);
        assert_eq!(configured, expected);
    }
}

/// The counter does not run over into the epoch (ZOOKEEPER-1277).
#[test]
fn an_epoch_ends_when_its_numbers_are_used_up() {
    for (last, expected) in [("1.4294967293", false), ("1.4294967294", true)] {
        let mut server = Server::new(2, &[last]);
        server.lead();
        assert_eq!(server.peer.is_exhausted(), expected, "{last}");
    }
}

/// ZooKeeper's own servers cannot take every restore. One that comes later is sent a snapshot
/// instead, and one that comes while a restore is under way has to come again.
#[test]
fn a_java_learner_gets_a_restore_as_a_snapshot() {
    let mut server = established(&["1.1"]);
    assert!(!server.peer.may_restore(), "server 1 is of ZooKeeper");
    let LogEntry { zxid, .. } = entries(&["2.1"]).remove(0);
    // A multi without a session.
    let mut restore = [0; 40];
    restore[31] = 14;
    let proposed = server.peer.propose(server.now, zxid, restore.into(), None);
    proposed.unwrap();
    server.check(&[
        ("log durable 2.1", &["1 PROPOSAL 2.1", "log 2.1"]),
        ("3 FOLLOWERINFO 1", &["3 LEADERINFO 2"]),
        ("3 ACKEPOCH 1 1.1", &["3 hang up"]),
        ("1 ACK 2.1", &["1 COMMIT 2.1"]),
        ("3 FOLLOWERINFO 1", &["3 LEADERINFO 2"]),
        ("3 ACKEPOCH 1 1.1", &["take a snapshot"]),
        ("4 ACKNOWLEDGINGOBSERVERINFO 1", &["4 LEADERINFO 2"]),
        (
            "4 ACKEPOCH 1 1.1",
            &[
                "4 DIFF 2.1",
                "4 PROPOSAL 2.1",
                "4 COMMIT 2.1",
                "4 NEWLEADER 2",
            ],
        ),
    ]);
}

/// The server gets only committed transactions, and then votes again without the proposal.
#[test]
fn acknowledgements_of_a_server_that_has_lost_its_history_count_no_longer() {
    for is_late in [false, true] {
        let mut server = established(&["1.1"]);
        server.tell("propose 2.1");
        if !is_late {
            server.tell("1 ACK 2.1");
        }
        server.tell("9 HEALS 1");
        server.tell("9 ACKEPOCH 0 1.1");
        if is_late {
            server.tell("1 ACK 2.1");
        }
        server.check(&[("log durable 2.1", &[])]);
    }
}

#[test]
fn an_empty_copy_of_a_connected_server_is_refused_after_a_few_returns() {
    let mut server = established(&["1.1"]);
    for _ in 0..3 {
        assert!(server.tell("9 HEALS 1").contains(&"1 hang up".into()));
        server.tell("9 lost");
        server.tell("1 FOLLOWERINFO 2");
    }
    server.check(&[("9 HEALS 1", &["9 hang up"])]);
}
