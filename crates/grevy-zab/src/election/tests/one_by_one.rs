//! Servers learn one by one that their leader is lost, and elect one after the other.

use super::*;

#[test]
fn an_elected_server_leads_though_it_has_heard_a_better_vote_since() {
    check(
        start(5, VoterStatus::Normal),
        &[
            (
                Says(4, Looking, "1.5.4@1"),
                &[">2 1.5.4@1", ">3 1.5.4@1", ">4 1.5.4@1", ">5 1.5.4@1"],
            ),
            (Says(2, Following, "1.5.1@1"), &[]),
            (Says(3, Following, "1.5.1@1"), &["=1.5.1@1 by 1,2,3"]),
        ],
    );
}

#[test]
fn an_elector_goes_back_to_the_server_that_it_has_elected() {
    let steps = |follows: &'static str| {
        [
            (
                Says(4, Looking, "1.5.4@1"),
                &[">2 1.5.4@1", ">3 1.5.4@1", ">4 1.5.4@1", ">5 1.5.4@1"] as &[&str],
            ),
            (Says(3, Following, follows), &[]),
        ]
    };
    let [first, second] = steps("1.5.2@1");
    let back = (Says(2, Leading, "1.5.2@1"), &["=1.5.2@1 by 1,2,3"] as &[_]);
    check(start(5, VoterStatus::Normal), &[first, second, back]);
    // No server votes for less than it has.
    let [first, second] = steps("1.4.2@1");
    let back = (Says(2, Leading, "1.4.2@1"), &[] as &[_]);
    check(start(5, VoterStatus::Normal), &[first, second, back]);
}

#[test]
fn a_server_that_looks_later_is_told_again_at_once() {
    check(
        start(5, VoterStatus::Normal),
        &[
            (Says(2, Following, "1.4.5@7"), &[]),
            (Says(2, Looking, "1.4.2@1"), &[">2 1.5.1@1"]),
            (Says(2, Looking, "1.4.2@1"), &[]),
            // Also in a round that is over, and again after it had a leader.
            (Says(3, Looking, "1.4.3@0"), &[">3 1.5.1@1"]),
            (Says(3, Following, "1.4.5@7"), &[]),
            (Says(3, Looking, "1.4.3@0"), &[">3 1.5.1@1"]),
            (Says(3, Looking, "1.4.3@0"), &[]),
        ],
    );
}

#[test]
fn followers_since_a_round_that_is_over_are_known() {
    for (steps, expected) in [
        (&[] as &[_], false),
        (&[(Following, "1.5.1@1")], false),
        (&[(Following, "1.5.1@0")], true),
        (&[(Following, "1.5.1@0"), (Looking, "1.5.1@1")], false),
        (&[(Following, "1.5.3@0")], false),
    ] {
        let mut election = start(5, VoterStatus::Normal);
        for (state, text) in steps {
            election.handle_notification(at(0), ServerId(2), &said(*state, text));
        }
        let known = election.is_followed_in_vain(ServerId(2));
        assert_eq!(known, expected, "{steps:?}");
    }
}

/// A Java server that a reconfiguration has named leads without a round and an epoch. This server may have missed the naming.
#[test]
fn a_successor_is_joined_only_if_the_present_configuration_has_named_it() {
    // The configuration has the version 0, which is of epoch 0.
    let joined: &[_] = &["=-1.0.2@-1 by 1,2 elsewhere"];
    for (epoch, says, expected) in [
        (0, "-1.0.2@-1", joined),
        (0, "-1.4.2@-1", &[]),
        (1, "-1.0.2@-1", &[]),
    ] {
        let candidate = Candidate {
            id: ServerId(1),
            zxid: Zxid(5),
            epoch,
            voter_status: VoterStatus::Normal,
        };
        let own = alloc::format!(">2 {epoch}.5.1@1");
        check(
            Election::start(at(0), candidate, members(2), 0, CONFIG),
            &[
                (Link(2, true), &[&own]),
                (At(300), &[&own]),
                (Says(2, Leading, says), expected),
            ],
        );
    }
}
