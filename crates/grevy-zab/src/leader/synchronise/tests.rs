use crate::common::Epochs;
use crate::membership::EnsembleMembers;
use crate::output::{LinkId, Output, Part};
use crate::past::Past;
use crate::testing::{
    at, elect, elected, established, follower, introduce_from, introduce_grevy, leader,
    leader_after, learner_info, member_of, outputs, save,
};
use crate::time::Time;
use alloc::format;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

/// Returns what the learner behind `link` is sent first; `None`: nothing yet.
fn answer(peer: &mut crate::Peer, link: LinkId, last_zxid: Zxid) -> Option<&'static str> {
    answer_of(peer, link, 3, last_zxid)
}

/// Returns what learner `server` is sent first.
fn answer_of(
    peer: &mut crate::Peer,
    link: LinkId,
    server: i64,
    last_zxid: Zxid,
) -> Option<&'static str> {
    introduce_from(peer, Time(0), link, server, 8);
    let current_epoch = None;
    let accepted = Packet::AckEpoch {
        last_zxid,
        current_epoch,
    };
    peer.handle_packet(Time(0), link, accepted);
    outputs(peer).into_iter().find_map(|output| match output {
        Output::TakeSnapshot => Some("SNAP"),
        Output::Send { packet, .. } => match packet {
            Packet::Diff(_) | Packet::Trunc(_) => Some(packet.name()),
            _ => None,
        },
        _ => None,
    })
}

#[test]
fn a_leader_that_is_not_established_replaces_no_later_history() {
    for (last, expected) in [
        (at(1, 7), Some("DIFF")),
        (at(1, 9), Some("TRUNC")),
        // This leader may itself be of another ensemble.
        (at(5, 2), None),
    ] {
        let mut peer = leader(elected(at(1, 3), at(1, 7)));
        assert_eq!(answer(&mut peer, LinkId(3), last), expected, "{last}");
    }
}

#[test]
fn unapplied_transactions_that_both_may_have_are_kept() {
    for (last, expected) in [
        (at(1, 7), Some("DIFF")),
        (at(2, 1), Some("DIFF")),
        (at(1, 9), Some("TRUNC")),
        (at(2, 9), Some("TRUNC")),
        (at(5, 2), None),
    ] {
        let mut peer = leader(with_proposals(2));
        assert_eq!(answer(&mut peer, LinkId(3), last), expected, "{last}");
    }
}

/// A Java learner applies the transactions behind TRUNC without logging them, and leaves them out when it leads (ZOOKEEPER-5094).
#[test]
fn a_leader_that_is_not_established_sends_a_java_learner_no_applied_transactions_behind_trunc() {
    for (is_grevy, expected) in [(false, "SNAP"), (true, "TRUNC")] {
        let mut peer = with_committed(2, 2);
        if is_grevy {
            peer.common.pasts.insert(ServerId(3), Past::default());
        }
        let mut peer = leader(peer);
        assert_eq!(answer(&mut peer, LinkId(3), at(1, 9)), Some(expected));
    }
}

#[test]
fn uncommitted_transactions_of_earlier_epochs_give_way_to_a_snapshot() {
    for (last, expected) in [
        (at(5, 2), Some("SNAP")),
        (at(8, 1), Some("SNAP")),
        // No quorum has promised yet to acknowledge nothing more of these epochs.
        (at(9, 1), None),
        (at(10, 1), None),
    ] {
        let mut peer = member_of(2, at(1, 3), at(1, 7), Epoch(9));
        elect(&mut peer, 1);
        let mut peer = leader_after(peer, Epoch(9));
        assert_eq!(answer(&mut peer, LinkId(3), last), expected, "{last}");
    }
}

/// The snapshot lacks some of these transactions, and the learner may crash before they come again.
#[test]
fn unapplied_transactions_that_both_may_have_outlive_a_crash_behind_a_snapshot() {
    for (last, expected) in [
        (at(1, 8), Some("TRUNC")),
        (at(2, 1), Some("DIFF")),
        (at(2, 9), Some("TRUNC")),
        (at(5, 2), None),
    ] {
        let mut peer = leader(with_proposals(2));
        // Nobody follows this leader. The epoch of its next attempt is later than any.
        peer.handle_timeout(Time(0) + Duration::from_secs(10));
        elect(&mut peer, 2);
        let mut peer = leader_after(peer, Epoch(9));
        assert_eq!(answer(&mut peer, LinkId(3), last), expected, "{last}");
    }
}

/// The server does not tell what is left of its log. That may be the only other copy of the unapplied transactions.
#[test]
fn a_healing_server_gets_its_snapshot_only_from_an_established_leader() {
    let mut peer = leader(with_proposals(2));
    assert_eq!(answer_of(&mut peer, LinkId(3), -1003, Zxid::ZERO), None);
    peer.handle_packet(Time(0), LinkId(1), Packet::Ack(at(9, 0)));
    assert!(outputs(&mut peer).contains(&Output::TakeSnapshot));
}

/// Returns a leader with two unapplied transactions, and its answer to a Grevy voter that reports zxid 0.
/// `told`: the number of the voter's history and the end of its log, as told on the election port.
fn answer_to_doubtful(told: Option<(u64, Zxid)>) -> (crate::Peer, bool) {
    answer_to_doubtful_after(told, |_| {})
}

/// Like [`answer_to_doubtful`], after a `change` of the leader.
fn answer_to_doubtful_after(
    told: Option<(u64, Zxid)>,
    change: impl FnOnce(&mut crate::Peer),
) -> (crate::Peer, bool) {
    let mut peer = with_proposals(2);
    peer.common.number = 98;
    let mut peer = leader(peer);
    if let Some((number, end)) = told {
        let mut past = Past::default();
        (past.origin.number, past.end) = (number, Some(end));
        peer.common.pasts.insert(ServerId(3), past);
        peer.common.silent_voters.remove(&ServerId(3));
    }
    change(&mut peer);
    introduce_grevy(&mut peer, Time(0), LinkId(3), 3, 8);
    let accepted = Packet::AckEpoch {
        last_zxid: Zxid::ZERO,
        current_epoch: None,
    };
    peer.handle_packet(Time(0), LinkId(3), accepted);
    let gets_snapshot = outputs(&mut peer).contains(&Output::TakeSnapshot);
    (peer, gets_snapshot)
}

#[test]
fn a_voter_that_doubts_its_files_keeps_its_copy_of_unapplied_transactions() {
    for (told, expected) in [
        (Some((98, at(2, 1))), false),
        (Some((0, at(2, 2))), false),
        (None, false),
        (Some((98, at(1, 7))), true),
        (Some((0, Zxid::ZERO)), true),
        // Another history has no copy.
        (Some((55, at(2, 1))), true),
    ] {
        let (_, gets_snapshot) = answer_to_doubtful(told);
        assert_eq!(gets_snapshot, expected, "{told:?}");
    }
}

#[test]
fn an_end_that_was_told_before_this_election_proves_nothing() {
    let (_, gets_snapshot) = answer_to_doubtful_after(Some((98, at(1, 7))), |peer| {
        peer.common.silent_voters.insert(ServerId(3));
    });
    assert!(!gets_snapshot);
}

#[test]
fn a_leader_whose_files_were_deleted_sends_a_doubtful_voter_its_state_at_once() {
    let (_, gets_snapshot) = answer_to_doubtful_after(None, |peer| peer.set_lacks_files(true));
    assert!(gets_snapshot);
}

#[test]
fn a_voter_that_doubts_its_files_is_served_once_the_leader_is_established_or_has_reloaded() {
    let (mut peer, _) = answer_to_doubtful(None);
    peer.handle_packet(Time(0), LinkId(1), Packet::Ack(at(9, 0)));
    assert!(save(&mut peer).contains(&Output::TakeSnapshot));

    let (mut peer, _) = answer_to_doubtful(None);
    peer.step_down(Time(0), "no quorum has formed");
    assert!(outputs(&mut peer).contains(&Output::Reload));
}

#[test]
fn a_leader_reloads_at_once_if_the_voter_beside_a_doubtful_one_heals() {
    for heals in [false, true] {
        let (mut peer, _) = answer_to_doubtful_after(None, |peer| {
            peer.link_lost(Time(0), LinkId(1));
            peer.common.connected.insert(ServerId(2), true);
            peer.common.silent_voters.remove(&ServerId(2));
            if heals {
                answer_of(peer, LinkId(4), -1002, Zxid::ZERO);
            }
        });
        peer.handle_timeout(Time(0) + Duration::from_millis(500));
        assert_eq!(outputs(&mut peer).contains(&Output::Reload), heals);
    }
}

#[test]
fn a_leader_reloads_its_state_only_from_complete_files() {
    for lacks_files in [false, true] {
        let mut peer = leader(with_proposals(2));
        peer.handle_timeout(Time(0) + Duration::from_secs(10));
        elect(&mut peer, 2);
        let mut peer = leader_after(peer, Epoch(9));
        peer.set_lacks_files(lacks_files);
        assert_eq!(answer(&mut peer, LinkId(3), at(5, 2)), None);
        peer.step_down(Time(0), "no quorum has formed");
        assert_eq!(outputs(&mut peer).contains(&Output::Reload), !lacks_files);
    }
}

/// Server 1, which has lost its leader while `count` proposals were not known to be committed, and
/// is elected.
fn with_proposals(count: u32) -> crate::Peer {
    with_committed(count, 0)
}

/// Like [`with_proposals`], but the first `committed` ones are known to be committed.
fn with_committed(count: u32, committed: u32) -> crate::Peer {
    let link = LinkId(7);
    let mut peer = follower(at(1, 3), at(1, 7), 2, link);
    let config = "".into();
    let zxid = at(2, 0);
    peer.handle_packet(Time(0), link, Packet::Diff(at(1, 7)));
    peer.handle_packet(Time(0), link, Packet::NewLeader { zxid, config });
    save(&mut peer);
    peer.handle_packet(Time(0), link, Packet::UpToDate);
    for counter in 1..=count {
        let zxid = at(2, counter);
        let entry = [].into();
        peer.handle_packet(Time(0), link, Packet::Proposal { zxid, entry });
        peer.log_synced(Time(0), zxid);
        if counter <= committed {
            peer.handle_packet(Time(0), link, Packet::Commit(zxid));
        }
    }
    peer.link_lost(Time(0), link);
    elect(&mut peer, 2);
    peer
}

/// A former leader may have proposed that this server becomes an observer.
#[test]
fn a_leader_without_a_vote_in_its_configuration_gives_way() {
    for (role, gives_way) in [("participant", false), ("observer", true)] {
        let mut peer = elected(at(1, 3), at(1, 7));
        let text = format!("server.1=a:1:2\nserver.2=b:1:2:{role}\nversion=100000007");
        let membership = EnsembleMembers::parse(&text).unwrap();
        peer.configuration_proposed(Time(0), membership.into());
        let mut peer = leader(peer);
        outputs(&mut peer);
        peer.handle_packet(Time(0), LinkId(1), Packet::Ack(at(9, 0)));
        let outputs = outputs(&mut peer);
        let serves = Output::Send {
            link: LinkId(1),
            packet: Packet::UpToDate,
        };
        assert!(outputs.contains(&serves));
        assert_eq!(peer.leads(), !gives_way);
    }
}

#[test]
fn only_an_observer_whose_snapshot_advances_keeps_others_waiting() {
    let is_let_in = |peer: &mut crate::Peer, server: u32, seconds| {
        let (now, link) = (Time(0) + Duration::from_secs(seconds), LinkId(server));
        let mut info = learner_info(server.into(), 9);
        (info.observer, info.acknowledges) = (true, true);
        peer.link_accepted(now, link);
        peer.handle_packet(now, link, Packet::LearnerInfo(info));
        let (last_zxid, current_epoch) = (Zxid::ZERO, None);
        peer.handle_packet(
            now,
            link,
            Packet::AckEpoch {
                last_zxid,
                current_epoch,
            },
        );
        outputs(peer).contains(&Output::TakeSnapshot)
    };
    for advances in [false, true] {
        let mut peer = established(0);
        peer.common.limits.snapshots = 1;
        assert!(is_let_in(&mut peer, 7, 0));
        peer.snapshot_started(at(1, 7));
        peer.snapshot_ready(Time(0), true);
        assert!(!is_let_in(&mut peer, 8, 19));
        if advances {
            peer.link_flows(Time(0) + Duration::from_secs(20), LinkId(7));
        }
        assert_eq!(is_let_in(&mut peer, 9, 21), !advances);
    }
}

/// The learner removes what it has acknowledged for the snapshot, and may crash before that comes
/// again.
#[test]
fn a_learner_that_waits_for_a_snapshot_helps_to_commit_nothing() {
    let mut peer = established(1);
    let (link, zxid) = (LinkId(1), at(9, 1));
    peer.handle_packet(Time(0), link, Packet::Ack(zxid));
    peer.link_lost(Time(0), link);
    assert_eq!(answer_of(&mut peer, LinkId(3), 1, zxid), Some("SNAP"));
    peer.log_synced(Time(0), zxid);
    assert_eq!(peer.committed(), at(1, 7));
}

#[test]
fn a_snapshot_that_was_begun_before_a_learner_came_may_be_too_old_for_it() {
    let mut peer = established(1);
    let (link, zxid) = (LinkId(1), at(9, 1));
    // Server 3 needs a snapshot.
    assert_eq!(answer(&mut peer, LinkId(3), at(0, 0)), Some("SNAP"));
    peer.snapshot_started(at(1, 7));
    peer.handle_packet(Time(0), link, Packet::Ack(zxid));
    peer.log_synced(Time(0), zxid);
    assert_eq!(peer.committed(), zxid);
    peer.link_lost(Time(0), link);
    // Server 1 needs one, too. It helped to commit the transaction, and does not trust its state.
    answer_of(&mut peer, LinkId(4), 1, at(0, 0));
    peer.snapshot_ready(Time(0), true);
    let sent = outputs(&mut peer);
    let to = |link| {
        sent.iter()
            .any(|output| matches!(output, Output::SendSnapshot { link: to, .. } if *to == link))
    };
    assert!(to(LinkId(3)) && !to(LinkId(4)));
    assert!(sent.contains(&Output::TakeSnapshot));
    peer.snapshot_started(zxid);
    peer.snapshot_ready(Time(0), true);
    let snapshot = Output::SendSnapshot {
        link: LinkId(4),
        zxid,
    };
    assert!(outputs(&mut peer).contains(&snapshot));
}

#[test]
fn a_readable_snapshot_is_sent_at_once_and_only_to_learners_for_which_it_is_recent() {
    let mut peer = established(1);
    let (link, zxid) = (LinkId(1), at(9, 1));
    let snapshots = |peer: &mut crate::Peer| {
        let mut sent = outputs(peer);
        sent.retain(|it| matches!(it, Output::SendSnapshot { .. } | Output::TakeSnapshot));
        sent
    };
    assert_eq!(answer(&mut peer, LinkId(3), at(0, 0)), Some("SNAP"));
    peer.snapshot_started(at(1, 7));
    peer.handle_packet(Time(0), link, Packet::Ack(zxid));
    peer.log_synced(Time(0), zxid);
    peer.link_lost(Time(0), link);
    // Server 1 has helped to commit a transaction that the snapshot lacks.
    answer_of(&mut peer, LinkId(4), 1, at(0, 0));
    peer.snapshot_readable(Time(0));
    let first = Output::SendSnapshot {
        link: LinkId(3),
        zxid: at(1, 7),
    };
    assert_eq!(snapshots(&mut peer), [first]);
    assert!(peer.keeps_learner_waiting());
    peer.snapshot_ready(Time(0), true);
    assert_eq!(snapshots(&mut peer), [Output::TakeSnapshot]);
    peer.snapshot_started(zxid);
    peer.snapshot_readable(Time(0));
    let link = LinkId(4);
    assert_eq!(snapshots(&mut peer), [Output::SendSnapshot { link, zxid }]);
    assert!(!peer.keeps_learner_waiting());
    // Server 3 comes again, and nothing was committed meanwhile.
    peer.link_lost(Time(0), LinkId(3));
    let link = LinkId(5);
    introduce_from(&mut peer, Time(0), link, 3, 8);
    let accepted = Packet::AckEpoch {
        last_zxid: at(0, 0),
        current_epoch: None,
    };
    peer.handle_packet(Time(0), link, accepted);
    assert_eq!(snapshots(&mut peer), [Output::SendSnapshot { link, zxid }]);
}

/// The learners of such a server have left it by then, and may have another leader.
#[test]
fn a_server_that_stood_still_before_it_led_does_not_lead() {
    for (seconds, expected) in [(0, true), (60, false)] {
        let mut peer = leader_after(elected(at(1, 3), at(1, 7)), Epoch(1));
        let now = Time(0) + Duration::from_secs(seconds);
        peer.handle_packet(now, LinkId(1), Packet::Ack(at(2, 0)));
        let mut leads = false;
        while let Some(output) = peer.poll() {
            match output {
                Output::SaveEpochs { accepted, current } => {
                    peer.epochs_saved(now, Epochs { accepted, current });
                }
                Output::Became(Part::Leading { .. }) => leads = true,
                _ => {}
            }
        }
        assert_eq!(leads, expected, "{seconds} s");
    }
}

/// A leader with one proposal each second, which its follower behind link 1 acknowledges at once. Server 3 has taken
/// over the history, and has yet to get what has gathered meanwhile. `syncLimit` is 5 s.
struct Backlog {
    peer: crate::Peer,
    second: u32,
}

impl Backlog {
    const LINK: LinkId = LinkId(3);

    fn new() -> Self {
        let mut peer = established(1);
        assert_eq!(answer(&mut peer, Self::LINK, at(1, 7)), Some("DIFF"));
        let mut backlog = Self { peer, second: 0 };
        backlog.acknowledge(0);
        backlog
    }

    fn now(&self) -> Time {
        Time(0) + Duration::from_secs(self.second.into())
    }

    fn acknowledge(&mut self, counter: u32) {
        let packet = Packet::Ack(at(9, counter));
        self.peer.handle_packet(self.now(), Self::LINK, packet);
    }

    /// Lets time pass until `end`. Returns the second in which server 3 was disconnected.
    fn cut_until(&mut self, end: u32) -> Option<u32> {
        while self.second < end {
            self.second += 1;
            let (now, zxid) = (self.now(), at(9, self.second + 1));
            self.peer.propose(now, zxid, [].into(), None).unwrap();
            self.peer.handle_packet(now, LinkId(1), Packet::Ack(zxid));
            self.peer.handle_timeout(now);
            let cuts = |output: &Output| matches!(output, Output::Hangup { .. });
            if outputs(&mut self.peer).iter().any(cuts) {
                return Some(self.second);
            }
        }
        None
    }
}

#[test]
fn a_learner_that_gains_on_its_backlog_is_kept_until_it_has_caught_up() {
    let mut backlog = Backlog::new();
    // UPTODATE arrives behind the backlog. Then each round takes half as long as the one before.
    for (second, counter) in [(32, 0), (48, 33), (56, 49), (60, 57)] {
        assert_eq!(backlog.cut_until(second), None);
        backlog.acknowledge(counter);
    }
    assert_eq!(backlog.cut_until(100), Some(66), "syncLimit holds again");
}

#[test]
fn a_learner_that_loses_ground_behind_its_backlog_is_disconnected() {
    let mut backlog = Backlog::new();
    assert_eq!(backlog.cut_until(20), None);
    backlog.acknowledge(0);
    assert_eq!(backlog.cut_until(100), Some(41));
}

#[test]
fn a_snapshot_that_no_learner_waits_for_keeps_no_transactions_in_memory() {
    let mut peer = established(0);
    assert_eq!(answer(&mut peer, LinkId(3), Zxid::ZERO), Some("SNAP"));
    peer.snapshot_started(at(1, 7));
    peer.link_lost(Time(0), LinkId(3));
    let now = Time(0) + Duration::from_secs(1);
    peer.handle_timeout(now);
    for zxid in (1..=1000).map(|counter| at(9, counter)) {
        peer.propose(now, zxid, [].into(), None).unwrap();
        peer.handle_packet(now, LinkId(1), Packet::Ack(zxid));
        peer.log_synced(now, zxid);
    }
    outputs(&mut peer);
    assert_ne!(answer(&mut peer, LinkId(4), at(9, 1)), Some("DIFF"));
}

/// Both others have promised the leader's epoch, and never entered it.
#[test]
fn promises_of_voters_with_the_same_history_prove_an_epoch() {
    let mut peer = member_of(2, at(1, 3), at(1, 7), Epoch(9));
    elect(&mut peer, 1);
    let mut past = Past::default();
    (past.holds, past.epoch) = (crate::past::Holds::Data, 5);
    (past.origin.number, peer.common.number) = (98, 98);
    let others = [1, 3].map(|id| (ServerId(id), past.clone()));
    peer.common.pasts.extend(others);
    let mut peer = leader_after(peer, Epoch(9));
    assert_eq!(answer(&mut peer, LinkId(3), at(5, 2)), Some("SNAP"));
}

#[test]
fn a_leader_that_ran_alone_sends_a_snapshot_to_those_that_went_further() {
    for (last, expected) in [(at(1, 5), false), (at(1, 6), true)] {
        // The members have changed in the same epoch.
        let mut peer = crate::testing::agreed_member(at(1, 3), at(1, 7));
        let origin: crate::Origin = "0 1/1".parse().unwrap();
        peer.common.voters = origin.with_departure(Some(at(1, 5))).voters;
        assert!(!peer.common.knows_newer_voters());
        elect(&mut peer, 2);
        introduce_from(&mut peer, Time(0), LinkId(2), 2, 1);
        save(&mut peer);
        let accepted = Packet::AckEpoch {
            last_zxid: last,
            current_epoch: Some(Epoch(1)),
        };
        peer.handle_packet(Time(0), LinkId(2), accepted);
        assert_eq!(save(&mut peer).contains(&Output::TakeSnapshot), expected);
    }
}
