use super::*;
use crate::Peer;
use crate::output::LinkId;
use crate::past::Past;
use crate::testing::{
    agreed_member, at, empty_in, follower, follower_ahead, incomplete, member, member_among,
    outputs, promise, promise_to, save, says,
};
use crate::time::Time;
use alloc::vec::Vec;
use grevy_proto::election::PeerState;
use grevy_proto::quorum::{Packet, UNASKED};

const LINK: LinkId = LinkId(7);

#[test]
fn a_configuration_is_forgotten_with_the_transaction_that_brings_it() {
    let text = "server.1=a:1:2\nserver.4=d:1:2\nversion=100000006";
    for (packet, kept) in [
        (Packet::Trunc(at(1, 6)), true),
        (Packet::Trunc(at(1, 5)), false),
    ] {
        let mut peer = follower_ahead(at(1, 3), at(1, 7), at(1, 5), LINK);
        peer.configuration_proposed(Time(0), Arc::new(EnsembleMembers::parse(text).unwrap()));
        assert!(peer.members().proposed().is_some());
        outputs(&mut peer);
        peer.handle_packet(Time(0), LINK, packet);
        assert_eq!(peer.members().proposed().is_some(), kept);
        let configured = |output: &Output| matches!(output, Output::Configured { .. });
        assert_eq!(outputs(&mut peer).iter().any(configured), !kept);
    }
}

/// The configuration's zxid may be lower than the snapshot's, which does not contain it all the
/// same.
#[test]
fn a_snapshot_replaces_a_proposed_configuration_too() {
    let members = "server.1=a:1:2\nserver.4=d:1:2";
    let own = EnsembleMembers::parse(&format!("{members}\nversion=100000006")).unwrap();
    for (theirs, kept) in [("0", None), ("100000006", Some(0x1_0000_0006))] {
        let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
        peer.configuration_proposed(Time(0), Arc::new(own.clone()));
        let config = format!("{members}\nversion={theirs}").into();
        let zxid = at(2, 0);
        peer.handle_packet(Time(0), LINK, Packet::Snap(at(1, 9)));
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        outputs(&mut peer);
        peer.snapshot_received(Time(0), LINK, at(1, 9));
        let proposed = peer.members().proposed();
        assert_eq!(proposed.map(|proposed| proposed.version), kept);
        let configured = |output: &Output| matches!(output, Output::Configured { .. });
        assert_eq!(outputs(&mut peer).iter().any(configured), kept.is_none());
    }
}

/// The ends of its history that this server has told.
fn said(outputs: &[Output]) -> Vec<Zxid> {
    let said = |output: &Output| match output {
        Output::Send {
            packet: Packet::AckEpoch { last_zxid, .. },
            ..
        } => Some(*last_zxid),
        _ => None,
    };
    outputs.iter().filter_map(said).collect()
}

/// The transactions that this server acknowledges, in order.
fn acknowledges(outputs: &[Output]) -> Vec<Zxid> {
    let acknowledged = |output: &Output| match output {
        Output::Send {
            packet: Packet::Ack(zxid),
            ..
        } => Some(*zxid),
        _ => None,
    };
    outputs.iter().filter_map(acknowledged).collect()
}

fn looks(outputs: &[Output]) -> bool {
    let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
    outputs.iter().any(looks)
}

#[test]
fn a_server_that_cannot_truncate_asks_for_a_snapshot() {
    let last = at(1, 7);
    // Memory shows the first case at once, only the disk shows the second.
    for (to, refused) in [(at(1, 9), false), (at(1, 2), true)] {
        let mut peer = follower_ahead(at(1, 3), last, to, LINK);
        outputs(&mut peer);
        peer.handle_packet(Time(0), LINK, Packet::Trunc(to));
        let truncates = outputs(&mut peer).contains(&Output::Truncate { to });
        assert_eq!(truncates, refused);
        if refused {
            let proposal = Packet::Proposal {
                zxid: to.next(),
                entry: [].into(),
            };
            peer.handle_packet(Time(0), LINK, proposal);
            assert!(!looks(&outputs(&mut peer)));
            peer.truncation_refused(Time(0), last, "nothing leads there");
        }
        assert_eq!(peer.last(), last, "nothing is lost");
        // The epoch is the same, and this server does not count in it any more.
        let outputs = promise(&mut peer, 2, LinkId(8));
        assert_eq!(said(&outputs), [Zxid::ZERO]);
        // Anything but a snapshot would leave what the leader does not have.
        peer.handle_packet(Time(0), LinkId(8), Packet::Diff(at(1, 9)));
        assert!(looks(&crate::testing::outputs(&mut peer)));
        let outputs = promise(&mut peer, 2, LinkId(9));
        assert_eq!(said(&outputs), [Zxid::ZERO]);
        peer.handle_packet(Time(0), LinkId(9), Packet::Snap(at(1, 9)));
        assert!(!looks(&crate::testing::outputs(&mut peer)));
    }
}

/// Some of these may be committed with this server's help, though the leader's state was older.
/// They must outlive a crash in between.
#[test]
fn transactions_behind_a_snapshot_stay_on_the_disk() {
    let same = |counter| (at(1, counter), &b""[..]);
    for (zxid, behind, durable) in [
        (
            at(1, 4),
            &[same(5), same(6), same(7), (at(2, 1), b"")][..],
            3,
        ),
        (at(1, 4), &[same(5)], 1),
        // Another transaction, of another history.
        (at(1, 4), &[same(5), (at(1, 6), b"other"), same(7)], 1),
        (at(1, 4), &[(at(2, 1), b"")], 0),
        (at(1, 2), &[same(3), same(4)], 0),
        (at(1, 7), &[same(8)], 0),
    ] {
        let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
        peer.handle_packet(Time(0), LINK, Packet::Snap(zxid));
        for (zxid, bytes) in behind {
            let (zxid, entry) = (*zxid, (*bytes).into());
            peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid, entry });
        }
        let (config, newest) = ("".into(), at(2, 0));
        let newleader = Packet::NewLeader {
            zxid: newest,
            config,
        };
        peer.handle_packet(Time(0), LINK, newleader);
        peer.snapshot_received(Time(0), LINK, zxid);
        let outputs = outputs(&mut peer);
        let kept = outputs.iter().find_map(|output| match output {
            Output::InstallSnapshot { kept, .. } => Some(kept.iter().map(|e| e.zxid)),
            _ => None,
        });
        let appended = outputs.iter().filter_map(|output| match output {
            Output::Append { zxid, .. } => Some(*zxid),
            _ => None,
        });
        let all = behind.iter().map(|(zxid, _)| *zxid);
        assert_eq!(kept.clone().unwrap().count(), durable, "{zxid} {behind:?}");
        assert!(kept.unwrap().chain(appended).eq(all), "{zxid} {behind:?}");
    }
}

#[test]
fn a_snapshot_that_the_leader_cannot_have_is_not_taken() {
    for (zxid, taken) in [
        (Zxid(-1), false),
        (Zxid(i64::MAX), false),
        (at(3, 0), false),
        (at(2, 9), true),
        (Zxid::ZERO, true),
    ] {
        let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
        outputs(&mut peer);
        peer.handle_packet(Time(0), LINK, Packet::Snap(zxid));
        assert_eq!(looks(&outputs(&mut peer)), !taken, "{zxid}");
    }
}

/// Java learners send the same: NEWLEADER, UPTODATE, and then what was proposed meanwhile.
#[test]
fn proposals_behind_newleader_are_acknowledged_behind_uptodate() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    let (zxid, config, entry) = (at(2, 0), "".into(), [].into());
    peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    let next = at(2, 1);
    peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid: next, entry });
    peer.log_synced(Time(0), next);
    assert_eq!(acknowledges(&save(&mut peer)), [zxid]);
    peer.handle_packet(Time(0), LINK, Packet::UpToDate);
    assert_eq!(acknowledges(&outputs(&mut peer)), [zxid, next]);
}

/// A server that learns with UPTODATE that it was removed follows on. Its acknowledgements count
/// for nothing until a configuration gives it a vote, which may need them.
#[test]
fn a_removed_server_follows_on() {
    for members in [
        "server.1=a:1:2\nserver.2=b:1:2",
        "server.2=b:1:2\nserver.3=c:1:2",
    ] {
        let mut peer = agreed_member(at(1, 3), at(1, 7));
        promise(&mut peer, 2, LINK);
        let config = format!("{members}\nversion=100000007").into();
        let (zxid, next, entry) = (at(2, 0), at(2, 1), [].into());
        peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid: next, entry });
        peer.log_synced(Time(0), next);
        save(&mut peer);
        peer.handle_packet(Time(0), LINK, Packet::UpToDate);
        let outputs = outputs(&mut peer);
        assert_eq!(acknowledges(&outputs), [zxid, next], "{members}");
        assert!(!looks(&outputs), "{members}");
    }
}

/// A quorum may have agreed without this server's acknowledgement.
#[test]
fn uptodate_may_come_before_newleader_is_acknowledged() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    outputs(&mut peer);
    let (entry, config) = ([].into(), "".into());
    let (transaction, zxid) = (at(1, 8), at(2, 0));
    for packet in [
        Packet::Diff(at(1, 7)),
        Packet::Proposal {
            zxid: transaction,
            entry,
        },
        Packet::Commit(transaction),
        Packet::NewLeader { zxid, config },
        Packet::UpToDate,
    ] {
        peer.handle_packet(Time(0), LINK, packet);
    }
    let before = outputs(&mut peer);
    assert!(!looks(&before), "it goes on");
    assert_eq!(acknowledges(&before), []);
    peer.log_synced(Time(0), transaction);
    let after = save(&mut peer);
    assert_eq!(acknowledges(&after), [zxid, zxid]);
    let serves = |output: &Output| matches!(output, Output::Became(Part::Following { .. }));
    assert!(after.iter().any(serves));
    assert_eq!(peer.committed(), transaction);
}

/// A healing server promises nothing, and still accepts no epoch before its own.
#[test]
fn a_healing_server_does_not_go_back_in_epochs() {
    for (epoch, goes_back) in [(1, false), (3, true)] {
        let mut peer = empty_in(Epoch(epoch));
        outputs(&mut peer);
        let said = said(&promise(&mut peer, 2, LINK));
        assert_eq!(said.is_empty(), goes_back, "{epoch}: {said:?}");
    }
}

/// A hole in the middle of a history would stay if the leader sent only what comes behind its end.
#[test]
fn a_server_with_an_incomplete_history_asks_for_a_snapshot() {
    let mut peer = incomplete(at(1, 1), at(1, 5));
    assert_eq!(said(&promise(&mut peer, 3, LINK)), [Zxid::ZERO]);
}

/// Hands `peer` the vote of a Grevy server.
fn tell(peer: &mut crate::Peer, from: i64, state: PeerState, round: i64) {
    let grevy = Past {
        run: 5,
        ..Past::default()
    };
    let mut message = says(state, from, at(1, 7));
    let members = peer.members().committed();
    (message.round, message.config) = (round, Some(format!("{members}\n{}", grevy.line()).into()));
    peer.handle_notification(Time(0), ServerId(from), &message);
}

#[test]
fn a_grevy_leader_may_not_be_silent_for_init_limit_inside_a_snapshot() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    tell(&mut peer, 2, PeerState::Leading, 1);
    peer.handle_packet(Time(0), LINK, Packet::Snap(at(1, 9)));
    let (link, timeout) = (LINK, core::time::Duration::from_millis(7500));
    assert!(outputs(&mut peer).contains(&Output::LinkTimeout { link, timeout }));
}

#[test]
fn a_learner_that_is_kept_waiting_leaves_when_another_voter_needs_it() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    tell(&mut peer, 2, PeerState::Leading, 1);
    assert_eq!(peer.next_timeout(), None);
    tell(&mut peer, 3, PeerState::Looking, 9);
    assert_eq!(peer.next_timeout(), Some(Time(7_500_000)));
    outputs(&mut peer);
    peer.handle_timeout(Time(7_500_000));
    assert!(looks(&outputs(&mut peer)));
}

/// Returns server 1 of five, which has the history of server 2 and waits for UPTODATE. Servers 4 and 5 look for a leader.
fn entered_beside_two_that_look() -> Peer {
    let mut peer = member_among(5, at(1, 3), at(1, 7));
    for server in [4, 5, 3] {
        let said = says(PeerState::Following, 2, at(1, 7));
        peer.handle_notification(Time(0), ServerId(server), &said);
    }
    promise_to(&mut peer, 2, LINK, true);
    let (zxid, config) = (at(2, 0), format!("{}", peer.members().committed()).into());
    peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    save(&mut peer);
    tell(&mut peer, 2, PeerState::Leading, 1);
    for server in [4, 5] {
        assert_eq!(peer.next_timeout(), None);
        tell(&mut peer, server, PeerState::Looking, 9);
    }
    peer
}

#[test]
fn a_learner_with_the_history_leaves_a_leader_without_a_quorum_for_one_that_looks() {
    let mut peer = entered_beside_two_that_look();
    assert_eq!(peer.next_timeout(), Some(Time(7_500_000)));
    outputs(&mut peer);
    peer.handle_timeout(Time(7_500_000));
    assert!(looks(&outputs(&mut peer)));
}

#[test]
fn a_learner_with_the_history_stays_if_another_election_would_not_help() {
    let changes: [fn(&mut Peer); 4] = [
        |peer| {
            peer.common.overdue = 1;
            tell(peer, 4, PeerState::Looking, 9);
        },
        |peer| tell(peer, 4, PeerState::Following, 1),
        |peer| peer.handle_peer(Time(0), ServerId(4), false),
        |peer| peer.handle_packet(Time(0), LINK, Packet::UpToDate),
    ];
    for change in changes {
        let mut peer = entered_beside_two_that_look();
        change(&mut peer);
        outputs(&mut peer);
        peer.handle_timeout(Time(60_000_000));
        assert!(!looks(&outputs(&mut peer)));
    }
}

fn configuration(version: Zxid) -> Arc<EnsembleMembers> {
    let text = format!("server.1=a:1:2\nserver.2=b:1:2\nversion={:x}", version.0);
    Arc::new(EnsembleMembers::parse(&text).unwrap())
}

#[test]
fn a_refused_truncation_leaves_the_proposed_configuration_of_the_log() {
    let mut peer = follower_ahead(at(1, 3), at(1, 7), at(1, 5), LINK);
    peer.configuration_proposed(Time(0), configuration(at(1, 6)));
    peer.handle_packet(Time(0), LINK, Packet::Trunc(at(1, 5)));
    peer.configuration_proposed(Time(0), configuration(at(2, 1)));
    peer.truncation_refused(Time(0), at(1, 7), "no snapshot leads there");
    assert_eq!(peer.members().proposed(), Some(&configuration(at(1, 6))));
}

#[test]
fn a_proposed_configuration_beyond_the_log_is_forgotten_at_a_diff() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    peer.configuration_proposed(Time(0), configuration(at(1, 8)));
    peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
    assert_eq!(peer.members().proposed(), None);
}

#[test]
fn a_proposal_of_the_epoch_puts_the_configuration_of_its_start_in_force() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    let (zxid, config) = (at(2, 0), format!("{}", configuration(at(2, 0))).into());
    peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    assert_ne!(peer.members().committed().version, zxid.0);
    let (next, entry) = (at(2, 1), [].into());
    peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid: next, entry });
    assert_eq!(peer.members().committed().version, zxid.0);
}

/// A Java leader tells its newest configuration, even if that is only proposed.
#[test]
fn uptodate_puts_no_outstanding_configuration_in_force() {
    for (version, is_in_force) in [(at(2, 0), true), (at(2, 1), false)] {
        let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
        let (zxid, config) = (at(2, 0), format!("{}", configuration(version)).into());
        peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        save(&mut peer);
        peer.handle_packet(Time(0), LINK, Packet::UpToDate);
        assert_eq!(peer.members().committed().version == version.0, is_in_force);
    }
}

/// Sends a snapshot at `zxid`, which the server then begins to install.
fn send_snapshot(peer: &mut Peer, zxid: Zxid) {
    peer.handle_packet(Time(0), LINK, Packet::Snap(zxid));
    peer.snapshot_received(Time(0), LINK, zxid);
    let (zxid, config) = (at(2, 0), "".into());
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    outputs(peer);
}

#[test]
fn an_installed_snapshot_is_not_asked_for_again() {
    for loses_link in [false, true] {
        let mut peer = incomplete(at(1, 1), at(1, 5));
        assert_eq!(said(&promise(&mut peer, 2, LINK)), [Zxid::ZERO]);
        send_snapshot(&mut peer, at(1, 9));
        match loses_link {
            true => peer.link_lost(Time(0), LINK),
            false => peer.handle_packet(Time(0), LINK, Packet::UpToDate),
        }
        peer.snapshot_installed(Time(0));
        save(&mut peer);
        assert_eq!(said(&promise(&mut peer, 2, LinkId(8))), [at(1, 9)]);
    }
}

#[test]
fn only_the_snapshot_of_a_java_leader_is_fuzzy_and_only_until_uptodate() {
    for is_grevy in [true, false] {
        let mut peer = member(1, at(1, 3), at(1, 7));
        promise_to(&mut peer, 2, LINK, is_grevy);
        send_snapshot(&mut peer, at(2, 9));
        peer.snapshot_installed(Time(0));
        save(&mut peer);
        assert_eq!(peer.is_fuzzy_at(at(2, 10)), !is_grevy);
        assert!(!peer.is_fuzzy_at(at(3, 1)));
        peer.handle_packet(Time(0), LINK, Packet::UpToDate);
        assert!(!peer.is_fuzzy_at(at(2, 10)));
    }
}

#[test]
fn only_a_grevy_leader_hears_that_a_load_advances() {
    for is_grevy in [true, false] {
        let mut peer = member(1, at(1, 3), at(1, 7));
        promise_to(&mut peer, 2, LINK, is_grevy);
        send_snapshot(&mut peer, at(1, 9));
        peer.load_advanced();
        let (zxid, heard) = (UNASKED, Some(Vec::new()));
        let packet = Packet::Ping { zxid, heard };
        let report = is_grevy.then_some(Output::Send { link: LINK, packet });
        assert_eq!(outputs(&mut peer), report.as_slice());
    }
}

#[test]
fn a_grevy_leader_gets_one_acknowledgement_for_a_sync_and_a_java_leader_all() {
    for (is_grevy, first, last) in [(true, 1, 1), (true, 5, 5), (false, 1, 5)] {
        let mut peer = member(1, at(1, 3), at(1, 7));
        promise_to(&mut peer, 2, LINK, is_grevy);
        let (zxid, config) = (at(2, 0), "".into());
        peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        peer.handle_packet(Time(0), LINK, Packet::UpToDate);
        save(&mut peer);
        for counter in 1..=last + 1 {
            let (zxid, entry) = (at(2, counter), [].into());
            peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid, entry });
        }
        peer.log_synced(Time(0), at(2, last));
        let expected: Vec<_> = (first..=last).map(|counter| at(2, counter)).collect();
        assert_eq!(acknowledges(&outputs(&mut peer)), expected);
        peer.log_synced(Time(0), at(2, last + 1));
        assert_eq!(acknowledges(&outputs(&mut peer)), [at(2, last + 1)]);
    }
}

#[test]
fn the_memory_for_a_backlog_is_given_up_once_the_learner_serves() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
    let (zxid, config) = (at(2, 0), "".into());
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    for counter in 1..=70_000 {
        let (zxid, entry) = (at(2, counter), [].into());
        peer.handle_packet(Time(0), LINK, Packet::Inform { zxid, entry });
        save(&mut peer);
    }
    assert!(peer.take_surplus().is_empty());
    peer.handle_packet(Time(0), LINK, Packet::UpToDate);
    assert_eq!(
        [(); 2].map(|()| peer.take_surplus().is_empty()),
        [false, true]
    );
    assert_eq!(peer.committed(), at(2, 70_000));
}

#[test]
fn an_observer_leaves_a_follower_that_keeps_it_waiting() {
    for (master, expected) in [(Some(ServerId(3)), Some(Time(7_500_000))), (None, None)] {
        let mut peer = member(1, at(1, 3), at(1, 7));
        let (common, kind) = (&mut peer.common, LearnerKind::Observer);
        let mut learner = Learner::new(ServerId(2), master, (1, at(1, 7)), kind, false, common);
        learner.link_dialled(common, LINK);
        assert!(learner.promise(common, Epoch(1)).is_ok());
        learner.note_wait(common, Time(0));
        assert_eq!(learner.gives_up_at(common), expected);
        assert!(
            learner
                .handle_packet(common, Packet::Snap(at(1, 9)))
                .is_ok()
        );
        learner.note_wait(common, Time(0));
        assert_eq!(learner.gives_up_at(common), None);
    }
}

/// Without the note, the server would vote like one with a whole history after a crash.
#[test]
fn an_empty_learner_notes_the_voters_of_a_leader_whose_vote_hid_its_history() {
    let common = &mut member(1, Zxid::ZERO, Zxid::ZERO).common;
    (common.epochs, common.ordered, common.voters) = Default::default();
    assert!(common.has_nothing());
    let past = Past {
        end: Some(at(1, 13)),
        ..Past::default()
    };
    common.pasts.insert(ServerId(3), past);
    let mut learner = Learner::new(
        ServerId(3),
        None,
        (0, Zxid::ZERO),
        LearnerKind::Follower,
        true,
        common,
    );
    assert!(learner.promise(common, Epoch(2)).is_ok());
    assert!(common.voters.is_some());
}

/// Returns a follower with three proposals, and whether it has asked for runs.
fn with_three_proposals(is_grevy: bool, relays: bool) -> (Peer, bool) {
    let mut peer = member(1, at(1, 3), at(1, 7));
    peer.common.limits.observer_masters = relays;
    promise_to(&mut peer, 2, LINK, is_grevy);
    let (zxid, config) = (at(2, 0), "".into());
    peer.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    peer.handle_packet(Time(0), LINK, Packet::UpToDate);
    let packet = Packet::TAKES_RUNS;
    let has_asked = save(&mut peer).contains(&Output::Send { link: LINK, packet });
    for counter in 1..=3 {
        let (zxid, entry) = (at(2, counter), [].into());
        peer.handle_packet(Time(0), LINK, Packet::Proposal { zxid, entry });
    }
    (peer, has_asked)
}

#[test]
fn a_grevy_leader_may_commit_a_run_with_one_packet() {
    let (mut peer, has_asked) = with_three_proposals(true, false);
    assert!(has_asked);
    assert_eq!(peer.run_up_to(at(2, 2)), 2);
    peer.handle_packet(Time(0), LINK, Packet::Commit(at(2, 2)));
    assert_eq!(peer.committed(), at(2, 2));
    assert_eq!(peer.run_up_to(at(2, 3)), 1);
}

#[test]
fn a_run_of_a_java_leader_or_beyond_the_proposals_ends_the_connection() {
    for (is_grevy, end) in [(false, at(2, 2)), (true, at(2, 4)), (true, at(2, 0))] {
        let (mut peer, has_asked) = with_three_proposals(is_grevy, false);
        assert_eq!(has_asked, is_grevy);
        peer.handle_packet(Time(0), LINK, Packet::Commit(end));
        assert_eq!((peer.committed(), peer.leader_link()), (at(1, 7), None));
    }
}

#[test]
fn a_follower_that_serves_observers_asks_for_no_runs() {
    let (_, has_asked) = with_three_proposals(true, true);
    assert!(!has_asked);
}
