//! Voters whose files name other voters.

use super::*;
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
fn a_server_with_more_voters_joins_the_leader_of_the_earlier_ones() {
    let mut election = by_files(5);
    tell(&mut election, 3, 3, Leading, "2.5.3@7");
    assert!(!election.over);
    tell(&mut election, 2, 3, Following, "2.5.3@7");
    assert!(election.over && election.proposal().leader == ServerId(3));
}
