use super::*;
use crate::output::{LinkId, Output, Part};
use crate::testing::{at, elected, follower, member, only_voter, outputs, save, says, warnings};
use alloc::vec::Vec;
use grevy_proto::quorum::Packet;

const LINK: LinkId = LinkId(7);

/// The vote of server 3 for itself, with a history of this `origin`.
fn vote_of_3(epoch: i64, zxid: Zxid, origin: &str) -> Notification {
    let mut message = says(PeerState::Looking, 3, zxid);
    message.epoch = epoch;
    message.config = Some(format!("version=0\n#history data {epoch} 1 0 -1 {origin}").into());
    message
}

fn looks(outputs: &[Output]) -> bool {
    let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
    outputs.iter().any(looks)
}

#[test]
fn a_leader_without_data_makes_way_for_strange_data() {
    for (written, epoch, origin, expected) in [
        (Written::Nothing, 0, "0 3/1", true),
        (Written::Data, 0, "0 3/1", false),
        // Server 3 may have been a follower here, and have more than was agreed on.
        (Written::Nothing, 1, "98 1:2:3/2", false),
        // Nobody here has promised that epoch.
        (Written::Nothing, 5, "98 1:2:3/2", true),
        // Another ensemble began with the same epoch.
        (Written::Nothing, 1, "99 1:2:3/2", true),
        // Deleted znodes may still be there in an older state of the same history.
        (Written::Traces { created: 0 }, 0, "0 3/1", false),
        (Written::Traces { created: 0 }, 5, "98 1:2:3/2", false),
        (Written::Traces { created: 0 }, 0, "1 3/1", true),
        (Written::Traces { created: 0 }, 1, "99 1:2:3/2", true),
        (Written::Data, 1, "99 1:2:3/2", false),
    ] {
        let mut peer = elected(at(1, 3), at(1, 5));
        peer.common.number = 98;
        peer.common.served_in = Epoch(1);
        peer.set_written(written);
        let vote = vote_of_3(epoch, Zxid(7), origin);
        peer.handle_notification(Time(1), ServerId(3), &vote);
        let outputs = outputs(&mut peer);
        assert_eq!(looks(&outputs), expected, "{written:?} {epoch} {origin}");
    }
}

/// Others may have written since its files were last in use.
#[test]
fn a_server_that_has_not_served_yet_gives_up_no_history() {
    for (served_in, expected) in [(Epoch(0), Holds::Data), (Epoch(1), Holds::Traces)] {
        let mut peer = elected(at(1, 3), at(1, 5));
        peer.set_written(Written::Traces { created: 1 });
        peer.common.served_in = served_in;
        assert_eq!(peer.past().holds, expected);
    }
}

#[test]
fn an_ensemble_that_waited_in_vain_for_another_leader_goes_on() {
    let mut peer = elected(at(1, 3), at(1, 5));
    peer.common.number = 98;
    peer.common.served_in = Epoch(1);
    peer.set_written(Written::Traces { created: 1 });
    let vote = vote_of_3(1, Zxid(7), "99 1:2:3/2");
    peer.common.timing.init *= 3000;
    let arrival = Time(600_000_000);
    peer.handle_notification(arrival, ServerId(3), &vote);
    assert!(looks(&outputs(&mut peer)));
    let until = peer.waits_until().unwrap();
    assert_eq!((until - arrival).as_secs(), 120);
    peer.handle_timeout(until);
    assert!(looks(&outputs(&mut peer)));
    assert_eq!(peer.past().holds, Holds::Data);
    assert_eq!(peer.waits_until(), None);
}

/// A copy was put back into an ensemble that had begun anew meanwhile, with the same epoch.
#[test]
fn a_leader_without_data_makes_way_for_more_than_it_has_proposed() {
    for (end, expected) in [(at(1, 5), false), (at(1, 6), true)] {
        let mut peer = elected(at(1, 3), at(1, 5));
        peer.common.epochs.accepted = Epoch(1);
        peer.set_written(Written::Nothing);
        let mut vote = vote_of_3(1, end, "0 1:2:3/2");
        let config = format!("version=0\n#history data 1 1 0 {} 0 1:2:3/2", end.0);
        vote.config = Some(config.into());
        peer.handle_notification(Time(1), ServerId(3), &vote);
        assert_eq!(looks(&outputs(&mut peer)), expected, "{end}");
    }
}

#[test]
fn a_server_that_makes_way_says_that_it_has_nothing() {
    let mut peer = member(1, at(1, 3), at(1, 7));
    peer.set_written(Written::Nothing);
    peer.step_down(Time(0), "its leader makes way");
    peer.handle_peer(Time(0), ServerId(2), false);
    let mut vote = vote_of_3(0, Zxid(9), "0 3/1");
    vote.round = 2;
    peer.handle_notification(Time(0), ServerId(3), &vote);
    let dials = |output: &Output| matches!(output, Output::Dial { leader, .. } if leader.0 == 3);
    assert!(outputs(&mut peer).iter().any(dials));
    peer.link_dialled(Time(0), LINK);
    peer.handle_packet(
        Time(0),
        LINK,
        Packet::LeaderInfo {
            epoch: Epoch(2),
            history: 0,
            dialect: false,
            confirms: false,
        },
    );
    let says_nothing = |output: &Output| match output {
        Output::Send { packet, .. } => matches!(
            packet,
            Packet::AckEpoch {
                last_zxid: Zxid::ZERO,
                current_epoch: Some(Epoch(0))
            }
        ),
        _ => false,
    };
    assert!(save(&mut peer).iter().any(says_nothing));
    // A snapshot of less than this server had replaces its history.
    peer.handle_packet(Time(0), LINK, Packet::Snap(Zxid(9)));
    let (zxid, config) = (at(2, 0), "".into());
    peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
    peer.snapshot_received(Time(0), LINK, Zxid(9));
    let installs = |output: &Output| matches!(output, Output::InstallSnapshot { .. });
    assert!(outputs(&mut peer).iter().any(installs));
}

#[test]
fn a_server_that_makes_way_has_no_number_only_between_two_histories() {
    for (is_empty, history, kept) in [
        (false, 98, 98),
        (false, 99, 0),
        (false, 0, 0),
        (true, 99, 99),
    ] {
        let mut peer = match is_empty {
            true => crate::testing::empty_among(3),
            false => member(1, at(1, 3), at(1, 7)),
        };
        peer.set_written(Written::Nothing);
        for (from, state) in [(2, PeerState::Leading), (3, PeerState::Following)] {
            peer.handle_notification(Time(0), ServerId(from), &says(state, 2, at(1, 9)));
        }
        (peer.common.number, peer.common.makes_way) = (98, true);
        peer.link_dialled(Time(0), LINK);
        let info = Packet::LeaderInfo {
            epoch: Epoch(2),
            history,
            dialect: false,
            confirms: false,
        };
        peer.handle_packet(Time(0), LINK, info);
        save(&mut peer);
        peer.handle_packet(Time(0), LINK, Packet::Snap(at(1, 9)));
        let (zxid, config) = (at(2, 0), "".into());
        peer.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        peer.snapshot_received(Time(0), LINK, at(1, 9));
        assert_eq!((peer.last(), peer.origin().number), (at(1, 9), kept));
    }
}

/// The server has crashed after it had saved its leader's number, and before it had installed the snapshot.
#[test]
fn a_new_history_does_not_get_the_number_of_an_interrupted_join() {
    let mut peer = crate::testing::empty_among(3);
    (peer.common.number, peer.common.run) = (98, 7);
    peer.common.number_history();
    assert_eq!(peer.origin().number, 7);
}

#[test]
fn data_of_a_server_that_ran_alone_is_not_taken_back() {
    let mut peer = follower(at(1, 3), at(1, 7), 2, LINK);
    peer.common.voters = Some(Voters::alone(ServerId(1)));
    peer.handle_packet(Time(0), LINK, Packet::Trunc(at(1, 5)));
    let outputs = outputs(&mut peer);
    assert!(
        !outputs
            .iter()
            .any(|output| matches!(output, Output::Truncate { .. }))
    );
    let told: Vec<_> = warnings(&outputs);
    assert!(
        told.iter().any(|text| text.contains("keeps all its files")),
        "{told:?}"
    );
    assert!(peer.is_refuted() && peer.is_kept_out());
}

#[test]
fn an_emptied_server_that_was_not_filled_abstains_after_a_restart() {
    for (voters, expected) in [
        ("1:2:3/2", VoterStatus::Abstaining),
        ("3/1", VoterStatus::Normal),
        ("-", VoterStatus::Normal),
    ] {
        let mut peer = member(1, Zxid::ZERO, Zxid::ZERO);
        peer.common.epochs.current = Epoch(0);
        peer.common.ordered.current = Epoch(0);
        peer.common.voters = voters.parse().ok();
        let voter_status = peer.recovered_status(VoterStatus::Normal);
        assert_eq!(voter_status, expected, "{voters}");
    }
}

/// A server that has `written` and joins the leader of epoch 2. The leader has a history of this `number`,
/// and told what it `holds` when it was in `epoch`.
fn joined(written: Written, epoch: i64, number: u64, holds: &str) -> Peer {
    let mut peer = member(1, at(1, 3), at(1, 7));
    peer.common.number = 98;
    peer.set_written(written);
    peer.step_down(Time(0), "it starts");
    for (server, state) in [(2, PeerState::Leading), (3, PeerState::Following)] {
        let mut message = says(state, 2, at(1, 9));
        message.epoch = epoch;
        let line = format!("version=0\n#history {holds} {epoch} 5 0 -1 {number} 1:2:3/2");
        message.config = Some(line.into());
        peer.handle_notification(Time(0), ServerId(server), &message);
    }
    outputs(&mut peer);
    peer.link_dialled(Time(0), LINK);
    let info = Packet::LeaderInfo {
        epoch: Epoch(2),
        history: number,
        dialect: false,
        confirms: false,
    };
    peer.handle_packet(Time(0), LINK, info);
    peer
}

#[test]
fn data_of_another_history_is_not_replaced() {
    for (epoch, number, holds, kept_out, goes_on) in [
        (2, 99, "data", true, false),
        // The leader does not serve yet. Then it may turn out that nothing is left of its data.
        (1, 99, "data", false, false),
        // The server waits: that leader makes way once it hears of the data here.
        (2, 99, "sessions", false, true),
        (2, 98, "data", false, true),
        // Java servers tell no number.
        (2, 0, "data", false, true),
    ] {
        let mut peer = joined(Written::Data, epoch, number, holds);
        assert_eq!(peer.is_kept_out(), kept_out, "{number} {holds}");
        assert_eq!(!looks(&outputs(&mut peer)), goes_on, "{number} {holds}");
    }
}

#[test]
fn a_cleared_history_makes_way_for_another_one_only() {
    for (number, expected) in [(99, true), (98, false), (0, false)] {
        let peer = joined(Written::Traces { created: 0 }, 2, number, "data");
        assert_eq!(peer.makes_way(), expected, "{number}");
        assert!(!peer.is_kept_out(), "{number}");
    }
}

#[test]
fn new_servers_do_not_refute_data_that_two_servers_have() {
    let mut peer = crate::testing::member_of(2, at(9, 3), at(9, 7), Epoch(9));
    crate::testing::elect(&mut peer, 1);
    let told = [
        (1, Holds::Sessions, 1),
        (3, Holds::Sessions, 1),
        (4, Holds::Data, 9),
    ];
    for (id, holds, epoch) in told {
        let past = Past {
            holds,
            epoch,
            ..Past::default()
        };
        peer.common.pasts.insert(ServerId(id), past);
    }
    for id in [1u32, 3] {
        crate::testing::introduce_from(&mut peer, Time(0), LinkId(id), id.into(), 1);
    }
    assert!(!peer.is_refuted());
}

#[test]
fn data_of_a_server_that_ran_alone_is_compared_with_a_snapshot() {
    let mut peer = crate::testing::member_of(1, Zxid(3), Zxid(7), Epoch(0));
    let asks = |output: &Output| match output {
        Output::Send { packet, .. } => matches!(
            packet,
            Packet::AckEpoch {
                last_zxid: Zxid::ZERO,
                ..
            }
        ),
        _ => false,
    };
    let outputs = crate::testing::promise(&mut peer, 2, LINK);
    assert!(outputs.iter().any(asks), "{outputs:?}");
}

#[test]
fn a_restored_server_abstains_until_it_is_filled() {
    let mut peer = member(1, at(1, 3), at(1, 7));
    peer.voter_status = VoterStatus::Abstaining;
    peer.emptied = true;
    // The copy is from a time at which this server had no vote.
    peer.common.voters = "2:3/2".parse().ok();
    for (current, expected) in [(1, true), (2, false)] {
        let epochs = crate::common::Epochs {
            accepted: Epoch(2),
            current: Epoch(current),
        };
        peer.epochs_saved(Time(1), epochs);
        assert_eq!(peer.abstains(), expected, "{current}");
    }
}

#[test]
fn an_only_voter_saves_the_new_voters_before_it_logs_their_configuration() {
    let (mut peer, zxid) = (only_voter(), at(2, 1));
    assert!(peer.keeps_own_data());
    let two = crate::EnsembleMembers::parse("server.1=a:1:2\nserver.2=b:1:2").unwrap();
    let two = Some(two.with_version(zxid.0).into());
    peer.propose(Time(0), zxid, [].into(), two).unwrap();
    assert!(!peer.keeps_own_data());
    let ordered = outputs(&mut peer);
    assert!(matches!(
        ordered[..],
        [.., Output::SaveEpochs { .. }, Output::Append { .. }]
    ));
}

#[test]
fn an_empty_server_waits_for_those_that_may_have_counted_on_it_since_a_growth() {
    // Each case has the size, the voters that servers 2, 3 and 4 tell, and the awaited servers.
    let cases: [(i64, &[&str], &[i64]); 8] = [
        (3, &["2/1"], &[]),
        (3, &["2/0"], &[3]),
        (3, &["2:3/2"], &[3]),
        // Server 1 replaces server 9.
        (3, &["2:3:9/2"], &[3]),
        (4, &["2:3:4/2"; 2], &[]),
        (5, &["2:3:4/2"; 2], &[4, 5]),
        (5, &["2:3/2"; 2], &[]),
        (5, &["1:2:3:4:5/3", "2:3/2"], &[4, 5]),
    ];
    for (size, told, expected) in cases {
        let mut peer = crate::testing::empty_among(size);
        peer.common.run = 7;
        peer.step_down(Time(0), "it starts");
        for (from, voters) in (2..).zip(told) {
            let mut vote = says(PeerState::Looking, from, at(1, 5));
            let summary = format!("version=0\n#history data 1 5 7 {} 98 {voters}", vote.zxid.0);
            (vote.round, vote.config) = (2, Some(summary.into()));
            peer.handle_notification(Time(0), ServerId(from), &vote);
        }
        let awaited: Vec<i64> = peer.waits_for().iter().map(|it| it.0).collect();
        assert_eq!(awaited, expected, "{size} {told:?}");
    }
}

#[test]
fn a_member_that_ran_alone_gets_votes_only_if_it_has_missed_nothing_acknowledged() {
    // Server 3 has left at 5. Each case has the ends of this server and of server 2, and this server's choice.
    for (own, other, expected) in [
        (Some(5), None, Some(3)),
        (Some(6), None, Some(1)),
        (Some(6), Some(5), Some(3)),
        (Some(6), Some(6), Some(2)),
        (None, Some(6), None),
    ] {
        let mut peer = match own {
            Some(end) => member(1, at(1, 3), at(1, end)),
            None => crate::testing::empty_among(3),
        };
        (peer.common.number, peer.common.run) = (own.map_or(0, |_| 98), 7);
        peer.step_down(Time(0), "it starts");
        let alone = format!("0 3/1\n#alone {}", at(1, 5).0);
        let other = other.map(|end| (2, end, "98 1:2:3/2"));
        for (from, end, origin) in [(3, 9, &*alone)].into_iter().chain(other) {
            let mut vote = says(PeerState::Looking, from, at(1, end));
            let summary = format!("version=0\n#history data 1 5 7 {} {origin}", vote.zxid.0);
            (vote.round, vote.config) = (2, Some(summary.into()));
            peer.handle_notification(Time(0), ServerId(from), &vote);
        }
        assert_eq!(
            peer.candidate(),
            expected.map(ServerId),
            "{own:?} {other:?}"
        );
    }
}

#[test]
fn a_leader_enters_its_epoch_with_the_voters_of_the_last_change() {
    let mut peer = crate::testing::agreed_member(at(1, 3), at(1, 7));
    peer.common.voters = "1:3/2".parse().ok();
    crate::testing::elect(&mut peer, 2);
    crate::testing::introduce_from(&mut peer, Time(0), LINK, 2, 1);
    save(&mut peer);
    let (last_zxid, current_epoch) = (at(1, 7), Some(Epoch(1)));
    peer.handle_packet(
        Time(0),
        LINK,
        Packet::AckEpoch {
            last_zxid,
            current_epoch,
        },
    );
    assert_eq!(peer.common.ordered.current, Epoch(2));
    assert_eq!(peer.past().origin.voters, "1:2:3/2".parse().ok());
}

#[test]
fn empty_servers_elect_a_java_server_if_nobody_else_can_have_data() {
    for (third, expected) in [
        ("nothing 0 5 7 0", Some(ServerId(2))),
        ("remains 1 5 7 9", None),
        // This summary was for an earlier process.
        ("nothing 0 5 6 0", None),
    ] {
        let mut peer = crate::testing::empty_among(3);
        peer.common.run = 7;
        peer.step_down(Time(0), "it starts");
        let mut java = says(PeerState::Looking, 2, at(1, 5));
        java.round = 2;
        peer.handle_notification(Time(0), ServerId(2), &java);
        assert_eq!(peer.candidate(), None);
        let mut abstention = says(PeerState::Looking, i64::MIN, Zxid(-1));
        abstention.config = Some(format!("version=0\n#history {third} 0 -").into());
        peer.handle_notification(Time(0), ServerId(3), &abstention);
        assert_eq!(peer.candidate(), expected, "{third}");
    }
}

#[test]
fn a_restored_server_with_later_transactions_disputes_a_member_that_ran_alone() {
    for (departure, disputed) in [(at(1, 5), 1), (at(1, 7), 0)] {
        let mut peer = member(1, at(1, 3), at(1, 7));
        (peer.common.number, peer.voter_status) = (98, VoterStatus::Abstaining);
        peer.step_down(Time(0), "it starts");
        let vote = vote_of_3(1, at(1, 9), &format!("0 3/1\n#alone {}", departure.0));
        peer.handle_notification(Time(0), ServerId(3), &vote);
        assert_eq!(peer.parted().len(), disputed);
    }
}

#[test]
fn only_a_current_note_of_the_same_history_gives_up_a_server() {
    for (origin, parted) in [
        ("98 -", 1),
        ("98 - 3@7", 0),
        ("98 - 3@8", 0),
        ("98 - 1@8", 0),
        ("99 -", 0),
    ] {
        let mut peer = member(1, at(1, 3), at(1, 7));
        (peer.common.number, peer.common.lost) = (98, "3@7".parse().unwrap());
        peer.set_written(Written::Data);
        peer.step_down(Time(0), "it starts");
        peer.handle_notification(Time(0), ServerId(3), &vote_of_3(2, at(2, 9), origin));
        assert_eq!(peer.parted().len(), parted, "{origin}");
    }
}

#[test]
fn an_empty_server_votes_beside_a_given_up_one_unless_that_has_the_longer_history() {
    for (given_up, expected) in [(at(1, 4), Some(ServerId(2))), (at(1, 6), None)] {
        let mut peer = crate::testing::empty_among(3);
        peer.common.run = 7;
        peer.step_down(Time(0), "it starts");
        for (from, end, origin) in [(2, at(1, 5), "98 - 3@7"), (3, given_up, "98 -")] {
            let mut vote = says(PeerState::Looking, from, end);
            let summary = format!("version=0\n#history data 1 5 7 {} {origin}", end.0);
            (vote.round, vote.config) = (2, Some(summary.into()));
            peer.handle_notification(Time(0), ServerId(from), &vote);
        }
        assert_eq!(peer.candidate(), expected, "{given_up}");
    }
}

#[test]
fn only_lasting_service_in_an_earlier_epoch_keeps_a_server_out() {
    for (served, attempts, pause, expected) in [
        (2, 30, 1_000_000, true),
        // The leader is deposed, and has not noticed yet, or was frozen.
        (2, 30, 1_000, false),
        (2, 2, 60_000_000, false),
        (1, 30, 1_000_000, false),
    ] {
        let mut peer = joined(Written::Data, 2, 98, "data");
        peer.common.epochs.current = Epoch(3);
        peer.common.pasts.get_mut(&ServerId(2)).unwrap().served_in = Epoch(served);
        let keeps_out = (0..attempts).any(|it| peer.stays_ahead_of(Time(it * pause), Epoch(2)));
        assert_eq!(keeps_out, expected, "{served} {attempts} {pause}");
    }
}
