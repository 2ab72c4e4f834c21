//! Voters whose files name other voters.

use super::*;
use crate::past::Holds;
use PeerState::{Following, Leading, Looking};

/// Returns server 1 of so many `voters`, without `reconfig`.
fn by_files(voters: i64) -> Election {
    let mut election = start(voters, VoterStatus::Normal);
    election.config.reconfig = false;
    election
}

/// Has server `from` tell a vote, and files with so many `voters`.
fn tell(election: &mut Election, from: i64, voters: i64, state: PeerState, vote: &str) {
    let mut message = said(state, vote);
    message.config = Some(members(voters).committed().to_string().into());
    election.handle_notification(at(0), ServerId(from), &message);
}

#[test]
fn two_of_three_elect_nobody_if_the_third_can_go_on_without_them() {
    for (voters, state, vote, elects) in [
        (5, Following, "1.5.4@1", false),
        (5, Looking, "1.5.4@1", false),
        // Each quorum of four has one of the two.
        (4, Following, "1.5.4@1", true),
        (5, Looking, "1.4.3@1", true),
    ] {
        let mut election = by_files(3);
        tell(&mut election, 3, voters, state, vote);
        tell(&mut election, 2, 3, Looking, "1.5.2@1");
        election.handle_timeout(at(300));
        assert_eq!(election.over, elects, "{voters} {state:?} {vote}");
    }
}

#[test]
fn a_rival_is_awaited_while_it_restarts() {
    let mut election = by_files(3);
    tell(&mut election, 3, 5, Following, "1.5.4@1");
    tell(&mut election, 2, 3, Looking, "1.5.2@1");
    election.handle_peer(at(0), ServerId(3), false);
    election.handle_timeout(at(300));
    assert_eq!(election.awaited_rivals(), [ServerId(3)].into());
    tell(&mut election, 3, 3, Looking, "1.9.3@1");
    assert_eq!(outputs(&mut election).pop().unwrap(), "=1.9.3@1 by 1,3");
}

#[test]
fn a_leader_that_has_overlooked_a_rival_gets_no_quorum() {
    let mut election = by_files(3);
    election.handle_peer(at(0), ServerId(2), true);
    tell(&mut election, 3, 5, Following, "1.5.4@1");
    tell(&mut election, 2, 3, Looking, "1.5.2@1");
    election.handle_timeout(at(300));
    tell(&mut election, 2, 3, Leading, "1.5.2@1");
    assert!(!election.over);
}

#[test]
fn a_rival_that_votes_again_is_forgotten_unless_it_may_have_more() {
    // A vote of an earlier round is not taken up.
    for (vote, elects) in [("1.4.3@1", true), ("1.9.3@0", false)] {
        let mut election = by_files(3);
        tell(&mut election, 3, 5, Following, "1.5.4@1");
        tell(&mut election, 3, 5, Looking, vote);
        tell(&mut election, 2, 3, Looking, "1.5.2@1");
        election.handle_timeout(at(300));
        assert_eq!(election.over, elects, "{vote}");
    }
}

#[test]
fn a_rival_with_more_data_counts_again_when_its_vote_is_given_up() {
    let mut election = by_files(3);
    tell(&mut election, 3, 5, Following, "1.9.4@1");
    tell(&mut election, 3, 5, Looking, "1.9.3@1");
    election.handle_peer(at(0), ServerId(3), false);
    tell(&mut election, 2, 3, Looking, "1.5.2@2");
    election.handle_timeout(at(300));
    assert!(!election.over);
}

#[test]
fn a_rival_is_joined_only_by_servers_that_had_its_voters() {
    for (origin, vote, joins) in [
        ("7 1:2:3/2", "2.4.3@7", true),
        ("7 1:2:3/2", "0.9.3@7", false),
        ("7 1:2:3:4:5/3", "2.5.3@7", false),
    ] {
        let mut election = by_files(5);
        let (holds, origin) = (Holds::Data, origin.parse().unwrap());
        election.know(
            Past {
                holds,
                origin,
                ..Past::default()
            },
            [],
        );
        tell(&mut election, 3, 3, Leading, vote);
        assert!(!election.over);
        tell(&mut election, 2, 3, Following, vote);
        assert_eq!(election.over, joins, "{vote}");
    }
}
