//! Candidates that too few voters reach.

use super::*;
use crate::past::Holds;
use PeerState::{Leading, Looking};

/// Returns server 1 of five, which is connected only to server 2.
fn with_one_neighbour() -> Election {
    let mut election = start(5, VoterStatus::Normal);
    for server in 2..=5 {
        election.handle_peer(at(0), ServerId(server), server == 2);
    }
    election
}

fn withdrawal(round: i64) -> Notification {
    said(Looking, &alloc::format!("0.-2.{}@{round}", i64::MIN))
}

fn last_output(election: &mut Election) -> String {
    outputs(election).pop().unwrap_or_default()
}

#[test]
fn a_candidate_withdraws_until_it_is_connected_to_a_quorum() {
    let mut election = with_one_neighbour();
    assert!(!election.has_withdrawn(), "connections may be coming up");
    election.handle_timeout(at(300));
    assert_eq!(last_output(&mut election), ">5 none@1");
    election.handle_peer(at(400), ServerId(3), true);
    assert_eq!(last_output(&mut election), ">5 1.5.1@1");
}

#[test]
fn a_voter_whose_candidate_withdraws_begins_another_round() {
    let mut election = start(5, VoterStatus::Normal);
    election.handle_notification(at(0), ServerId(2), &said(Looking, "1.5.2@1"));
    election.handle_notification(at(0), ServerId(2), &withdrawal(1));
    election.handle_notification(at(0), ServerId(3), &said(Looking, "1.5.2@2"));
    assert_eq!(*election.proposal(), vote("1.5.1@2"));
    assert!(!election.abstains(ServerId(2)), "server 2 has lost nothing");
}

#[test]
fn a_voter_that_hears_no_quorum_joins_only_a_leader_that_it_voted_for() {
    for (leading, voters, expected) in [
        ("1.5.2@1", 5, "=1.5.2@1 by 1,2"),
        ("2.5.2@1", 5, ">5 1.5.2@1"),
        // The leader has counted by an outdated file.
        ("1.5.2@1", 3, ">5 1.5.2@1"),
    ] {
        let mut leads = said(Leading, leading);
        leads.config = Some(members(voters).committed().to_string().into());
        let mut election = with_one_neighbour();
        election.handle_notification(at(0), ServerId(2), &said(Looking, "1.5.2@1"));
        election.handle_notification(at(0), ServerId(2), &leads);
        election.handle_timeout(at(300));
        assert_eq!(last_output(&mut election), expected);
    }
}

#[test]
fn the_later_round_of_a_withdrawal_is_taken_up() {
    let mut election = start(5, VoterStatus::Normal);
    election.handle_notification(at(0), ServerId(2), &withdrawal(7));
    assert_eq!(*election.proposal(), vote("1.5.1@7"));
}

#[test]
fn nobody_waits_for_slow_votes_while_a_better_candidate_has_withdrawn() {
    for (end, is_over) in [(9, true), (4, false)] {
        let mut election = start(3, VoterStatus::Normal);
        election.wait_at_least(Duration::from_secs(3));
        let mut message = withdrawal(1);
        message.config = Some(alloc::format!("version=0\n#history data 1 7 0 {end} 0 -").into());
        election.handle_notification(at(0), ServerId(3), &message);
        election.handle_notification(at(0), ServerId(2), &said(Looking, "1.5.2@1"));
        election.handle_timeout(at(200));
        let is_elected = last_output(&mut election) == "=1.5.2@1 by 1,2";
        assert_eq!(is_elected, is_over, "server 3 has transactions up to {end}");
    }
}

#[test]
fn the_wait_for_slow_votes_outlasts_rounds_unless_a_better_vote_comes() {
    for (between, ends_at) in [("1.5.2@2", 3_000), ("1.9.3@2", 5_000)] {
        let mut election = start(3, VoterStatus::Normal);
        election.wait_at_least(Duration::from_secs(3));
        for (time, vote) in [(0, "1.5.2@1"), (1_000, between), (2_000, "1.5.2@3")] {
            election.handle_notification(at(time), ServerId(2), &said(Looking, vote));
        }
        let is_elected = |time: &u64| {
            election.handle_timeout(at(*time));
            last_output(&mut election) == "=1.5.2@3 by 1,2"
        };
        let end = (2_500..9_000).step_by(500).find(is_elected);
        assert_eq!(end, Some(ends_at), "{between}");
    }
}

/// Returns server 1 of three, which its electors did not reach. Both others have `told` what they hold, and in which epoch.
fn yielding(told: Option<(Holds, i64)>) -> Election {
    let past = |(holds, epoch)| Past {
        holds,
        epoch,
        run: 7,
        ..Past::default()
    };
    let others = [2, 3].map(ServerId);
    let mut election = start(3, VoterStatus::Normal);
    election.yield_until(at(60_000));
    election.know(
        past((Holds::Data, 1)),
        others.iter().filter_map(|it| Some((*it, past(told?)))),
    );
    for server in others {
        election.handle_peer(at(0), server, true);
    }
    election
}

#[test]
fn a_candidate_yields_only_to_servers_that_are_known_to_have_the_data() {
    for told in [
        None,
        Some((Holds::Nothing, 1)),
        Some((Holds::Remains, 1)),
        Some((Holds::Data, 0)),
    ] {
        assert!(!yielding(told).has_withdrawn(), "{told:?}");
    }
}

#[test]
fn a_candidate_that_yields_stands_again_if_the_others_elect_nobody() {
    let mut election = yielding(Some((Holds::Data, 1)));
    assert_eq!(outputs(&mut election), [">2 none@1", ">3 none@1"]);
    election.handle_timeout(at(2_000));
    assert_eq!(last_output(&mut election), ">3 1.5.1@1");
}

#[test]
fn an_emptied_server_names_the_missing_voters_beside_one_that_has_withdrawn() {
    let mut election = start(5, VoterStatus::Abstaining);
    let mut message = withdrawal(1);
    message.config = Some("version=0\n#history data 1 7 0 5 9 1:2:3:4:5/3".into());
    election.handle_notification(at(0), ServerId(2), &message);
    assert_eq!(election.waits_for(), [3, 4, 5].map(ServerId).into());
}
