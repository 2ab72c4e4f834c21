//! Empty servers, and histories that count for nothing beside others.

use super::*;
use crate::past::{Holds, Origin, Past, Voters};

const RUN: u64 = 7;

fn past(holds: Holds, epoch: i64, voters: &str) -> Past {
    Past {
        holds,
        epoch,
        origin: Origin {
            number: 0,
            voters: voters.parse().ok(),
            ..Origin::default()
        },
        run: 100,
        to: RUN,
        ..Past::default()
    }
}

/// A history that may lack something, and ends at `end`.
fn remains(epoch: i64, end: i64) -> Past {
    Past {
        end: Some(Zxid(end)),
        ..past(Holds::Remains, epoch, "1:2:3/2")
    }
}

fn past_end(holds: Holds, epoch: i64, end: i64) -> Past {
    Past {
        holds,
        ..remains(epoch, end)
    }
}

fn numbered(number: u64, holds: Holds, epoch: i64, end: i64) -> Past {
    let mut past = past_end(holds, epoch, end);
    past.origin.number = number;
    past
}

/// Server 1 of three, which is empty.
fn empty() -> Election {
    let mut election = start(3, VoterStatus::Empty);
    let own = Past {
        run: RUN,
        ..Past::default()
    };
    election.know(own, []);
    outputs(&mut election);
    election
}

fn hear(election: &mut Election, from: i64, vote: &str, past: &Past) {
    hear_state(election, from, Looking, vote, past);
}

fn hear_state(election: &mut Election, from: i64, state: PeerState, vote: &str, past: &Past) {
    let mut message = said(state, vote);
    message.config = Some(alloc::format!("server.1=a:1:2\n{}", past.line()).into());
    election.handle_notification(at(0), ServerId(from), &message);
}

#[test]
fn a_new_server_elects_one_that_ran_alone() {
    let mut election = empty();
    hear(&mut election, 2, "0.7.2@1", &past(Holds::Data, 0, "2/1"));
    // Server 3 may have a history in which this one had a say.
    assert!(!election.trusts());
    election.handle_peer(at(0), ServerId(3), false);
    assert!(election.trusts() && election.waits_for().is_empty());
    assert_eq!(election.proposal(), &vote("0.7.2@1"));
    let told = outputs(&mut election);
    assert_eq!(told.last().map(String::as_str), Some("=0.7.2@1 by 1,2"));
}

#[test]
fn an_emptied_server_votes_once_nobody_can_have_more() {
    for (third, expected) in [
        (past(Holds::Nothing, 0, "-"), true),
        // The third server has lost something, too, and cannot say what.
        (past(Holds::Remains, 1, "1:2:3/2"), false),
        // The message was meant for another process, so the sender may have taken up much since.
        (
            Past {
                to: RUN + 1,
                ..past(Holds::Nothing, 0, "-")
            },
            false,
        ),
    ] {
        let mut election = empty();
        let whole = past(Holds::Data, 1, "1:2:3/2");
        hear(&mut election, 2, "1.7.2@1", &whole);
        assert!(!election.trusts());
        assert_eq!(election.waits_for(), [ServerId(3)].into());
        hear(&mut election, 3, "0.-1.-1@1", &third);
        assert_eq!(election.trusts(), expected, "{third:?}");
    }
}

/// A new connection begins with the last message of the one before. That may be from when the ensemble
/// was new, and tell of no data.
#[test]
fn an_emptied_server_is_no_elector_by_an_old_message() {
    let mut election = empty();
    let old = Past {
        to: RUN + 1,
        ..past(Holds::Nothing, 0, "-")
    };
    hear_state(&mut election, 2, Leading, "0.0.2@1", &old);
    let whole = past(Holds::Data, 1, "1:2:3/2");
    hear_state(&mut election, 2, Leading, "1.0.2@1", &whole);
    let told = outputs(&mut election);
    assert!(
        !told.iter().any(|output| output.starts_with('=')),
        "{told:?}"
    );
    assert!(election.is_in_doubt() && !election.trusts());
}

#[test]
fn a_server_that_is_lost_for_good_is_not_waited_for() {
    let whole = past(Holds::Data, 1, "1:2:3/2");
    let mut election = empty();
    hear(&mut election, 2, "1.7.2@1", &whole);
    assert_eq!(election.waits_for(), [ServerId(3)].into());
    election.go_on_without(at(0), [ServerId(3)].into());
    assert!(election.trusts() && election.waits_for().is_empty());
    assert_eq!(election.proposal(), &vote("1.7.2@1"));
    // The lost server is there after all, and has more.
    let mut election = empty();
    election.go_on_without(at(0), [ServerId(3)].into());
    hear(&mut election, 3, "1.9.3@1", &whole);
    hear(&mut election, 2, "1.7.2@1", &whole);
    assert_eq!(election.proposal(), &vote("1.9.3@1"));
    // Nobody is sure of anything.
    let mut election = in_doubt();
    hear(&mut election, 2, "0.-1.-1@1", &remains(1, 7));
    election.go_on_without(at(0), [ServerId(3)].into());
    assert_eq!(election.proposal(), &vote("1.7.2@1"));
}

#[test]
fn an_emptied_server_supports_the_best_of_all() {
    let mut election = empty();
    let whole = past(Holds::Data, 1, "1:2:3/2");
    hear(&mut election, 2, "1.7.2@1", &whole);
    hear(&mut election, 3, "1.9.3@1", &whole);
    assert_eq!(election.proposal(), &vote("1.9.3@1"));
}

#[test]
fn a_history_in_which_nobody_wrote_counts_for_nothing_beside_strange_data() {
    for (voters, is_strange) in [("3/1", true), ("1:2:3/2", false)] {
        let mut election = start(5, VoterStatus::Normal);
        election.know(past(Holds::Sessions, 1, "1:2:3/2"), []);
        hear(
            &mut election,
            2,
            "1.5.2@1",
            &past(Holds::Sessions, 1, "1:2:3/2"),
        );
        assert_eq!(election.proposal(), &vote("1.5.2@1"));
        hear(&mut election, 3, "0.7.3@1", &past(Holds::Data, 0, voters));
        let expected = if is_strange { "0.7.3@1" } else { "1.5.2@1" };
        assert_eq!(election.proposal(), &vote(expected), "{voters}");
        assert_eq!(election.is_outdone(ServerId(1)), is_strange);
        // Server 3 is gone again, and nobody else has anything better.
        election.handle_peer(at(0), ServerId(3), false);
        assert!(!election.is_outdone(ServerId(1)));
    }
}

#[test]
fn a_server_that_knows_of_a_history_elects_nobody_without_one() {
    let mut election = start(3, VoterStatus::New);
    let own = Past {
        origin: Origin {
            number: 0,
            voters: Some(Voters::alone(ServerId(3))),
            ..Origin::default()
        },
        run: RUN,
        ..Past::default()
    };
    election.know(own, []);
    assert_eq!(outputs(&mut election), [">2 none@1", ">3 none@1"]);
    hear(&mut election, 2, "0.0.2@1", &past(Holds::Nothing, 0, "-"));
    assert_eq!(election.proposal().leader, ServerId(i64::MIN));
    hear(&mut election, 3, "0.7.3@1", &past(Holds::Data, 0, "3/1"));
    assert_eq!(election.proposal(), &vote("0.7.3@1"));
}

/// Server 1 of three, which has a history up to 5 of epoch 1, and perhaps had more.
fn in_doubt() -> Election {
    in_doubt_among(members(3))
}

fn in_doubt_among(members: Memberships) -> Election {
    let candidate = Candidate {
        id: ServerId(1),
        zxid: Zxid(5),
        epoch: 1,
        voter_status: VoterStatus::Abstaining,
    };
    let mut election = Election::start(at(0), candidate, members, 0, CONFIG);
    election.know(
        Past {
            run: RUN,
            ..remains(1, 5)
        },
        [],
    );
    outputs(&mut election);
    election
}

#[test]
fn servers_that_may_all_lack_something_agree_on_the_longest_history() {
    const NOBODY: &str = "0.-1.-1@1";
    for (second, third, expected) in [
        (remains(1, 7), remains(1, 6), "1.7.2@1"),
        (remains(1, 3), remains(1, 5), "1.5.3@1"),
        (remains(1, 3), remains(1, 4), "1.5.1@1"),
        // One has nothing at all.
        (remains(1, 3), past_end(Holds::Nothing, 0, 0), "1.5.1@1"),
        // One is sure of its history, which is shorter.
        (past_end(Holds::Data, 1, 4), remains(1, 3), "1.5.1@1"),
        (past_end(Holds::Data, 2, 4), remains(1, 3), "2.4.2@1"),
    ] {
        let mut election = in_doubt();
        hear(&mut election, 2, NOBODY, &second);
        // The third may have more.
        assert!(!election.trusts());
        assert_eq!(election.waits_for(), [ServerId(3)].into());
        hear(&mut election, 3, NOBODY, &third);
        assert!(election.trusts(), "{second:?} {third:?}");
        assert_eq!(election.proposal(), &vote(expected), "{second:?} {third:?}");
        // It is gone, and may come back with more.
        election.handle_peer(at(0), ServerId(3), false);
        assert!(!election.trusts());
    }
}

#[test]
fn servers_that_take_no_part_or_have_a_leader_may_have_more() {
    let refuted = past(Holds::Remains, 1, "1:2:3/2");
    for (state, third) in [(Looking, refuted), (Following, remains(1, 4))] {
        let mut election = in_doubt();
        hear(&mut election, 2, "0.-1.-1@1", &remains(1, 7));
        hear_state(&mut election, 3, state, "1.4.3@1", &third);
        assert!(!election.trusts(), "{state:?}");
    }
}

#[test]
fn servers_with_data_of_different_histories_elect_nobody_together() {
    for (number, expected) in [(98, false), (99, true), (0, true)] {
        let of = |number| Past {
            origin: Origin {
                number,
                voters: "1:2:3/2".parse().ok(),
                ..Origin::default()
            },
            ..past(Holds::Data, 1, "-")
        };
        let mut election = start(5, VoterStatus::Normal);
        election.know(of(99), []);
        hear(&mut election, 2, "1.9.2@1", &of(number));
        let leader = election.proposal().leader;
        assert_eq!(leader == ServerId(2), expected, "{number}");
    }
}

/// Server 1 was away when clients wrote. Server 3 has got the data of another ensemble.
#[test]
fn a_server_that_was_away_votes_for_the_data_of_its_own_history() {
    for holds in [Holds::Sessions, Holds::Traces] {
        let numbered = |holds, epoch, number| {
            let mut past = past(holds, epoch, "1:2:3/2");
            past.origin.number = number;
            past
        };
        let mut election = start(3, VoterStatus::Normal);
        let own = Past {
            run: RUN,
            ..numbered(holds, 1, 98)
        };
        election.know(own, []);
        hear(&mut election, 2, "1.9.2@1", &numbered(Holds::Data, 1, 98));
        hear(&mut election, 3, "5.9.3@1", &numbered(Holds::Data, 5, 99));
        assert_eq!(election.proposal(), &vote("1.9.2@1"), "{holds:?}");
    }
}

#[test]
fn a_leader_that_only_its_follower_tells_of_is_not_elected() {
    let mut election = start(3, VoterStatus::Normal);
    let whole = past(Holds::Data, 1, "1:2:3/2");
    election.know(whole.clone(), []);
    // The connection to server 2 breaks, and comes back.
    for connected in [true, false, true] {
        election.handle_peer(at(0), ServerId(2), connected);
        if connected {
            hear_state(&mut election, 2, Following, "1.9.3@1", &whole);
        }
    }
    outputs(&mut election);
    election.handle_timeout(at(200));
    assert!(outputs(&mut election).is_empty());
    assert_eq!(election.proposal(), &vote("1.5.1@1"));
    // The leader itself is heard.
    hear_state(&mut election, 3, Leading, "1.9.3@1", &whole);
    let told = outputs(&mut election);
    assert_eq!(told.last().map(String::as_str), Some("=1.9.3@1 by 1,2,3"));
}

#[test]
fn data_of_a_server_without_a_vote_outdoes_nobody() {
    let mut election = start(3, VoterStatus::Normal);
    let blank = past(Holds::Sessions, 1, "1:2:3/2");
    let strange = past(Holds::Data, 0, "9/1");
    election.know(blank.clone(), [(ServerId(9), strange)]);
    hear(&mut election, 2, "1.5.2@1", &blank);
    assert_eq!(election.proposal(), &vote("1.5.2@1"));
}

/// The others vote for this server, and tell of their own histories beside the vote.
#[test]
fn a_restored_server_abstains_once_others_tell_of_a_history() {
    let candidate = Candidate {
        id: ServerId(1),
        zxid: Zxid(5),
        epoch: 1,
        voter_status: VoterStatus::Empty,
    };
    let mut election = Election::start(at(0), candidate, members(3), 0, CONFIG);
    election.know(past_end(Holds::Data, 1, 5), []);
    hear(&mut election, 2, "1.5.1@1", &past_end(Holds::Data, 1, 4));
    assert_eq!(election.voter_status(), VoterStatus::Abstaining);
}

#[test]
fn a_server_without_weight_gives_way_to_an_equal_history() {
    let mut election = in_doubt_among(weighted([1, 1, 0]));
    for server in [2, 3] {
        hear(&mut election, server, "0.-1.-1@1", &remains(1, 5));
    }
    assert_eq!(election.proposal(), &vote("1.5.2@1"));
}

/// Three servers with these weights.
fn weighted(weights: [u32; 3]) -> Memberships {
    let mut text = String::from("group.1=1:2:3\n");
    for (id, weight) in (1..).zip(weights) {
        text += &alloc::format!("server.{id}=s{id}:1:2\nweight.{id}={weight}\n");
    }
    Memberships::new(EnsembleMembers::parse(&text).unwrap())
}

#[test]
fn a_restored_server_that_is_a_quorum_by_itself_waits_for_the_others() {
    let candidate = Candidate {
        id: ServerId(1),
        zxid: Zxid(5),
        epoch: 1,
        voter_status: VoterStatus::Empty,
    };
    let mut election = Election::start(at(0), candidate, weighted([3, 1, 1]), 0, CONFIG);
    let own = Past {
        run: RUN,
        ..remains(1, 5)
    };
    election.know(own, []);
    for server in [2, 3] {
        election.handle_peer(at(0), ServerId(server), false);
    }
    let told = outputs(&mut election);
    assert!(!told.iter().any(|it| it.starts_with('=')), "{told:?}");
    assert_eq!(election.waits_for(), [2, 3].map(ServerId).into());
    for server in [2, 3] {
        election.handle_peer(at(0), ServerId(server), true);
        hear(
            &mut election,
            server,
            "1.9.3@1",
            &past_end(Holds::Data, 1, 9),
        );
    }
    assert_eq!(election.proposal(), &vote("1.9.3@1"));
}

#[test]
fn a_server_without_weight_gives_way_to_the_same_transactions_of_an_earlier_epoch() {
    let mut election = in_doubt_among(weighted([1, 0, 0]));
    for server in [2, 3] {
        hear(
            &mut election,
            server,
            "0.-1.-1@1",
            &past_end(Holds::Data, 2, 5),
        );
    }
    assert_eq!(election.proposal(), &vote("1.5.1@1"));
}

/// Server 2 is in each quorum, so it has all acknowledged writes unless it may lack something, too.
#[test]
fn the_longest_history_without_weight_is_passed_over_only_if_nothing_is_lost() {
    for (holds, expected) in [(Holds::Data, true), (Holds::Remains, false)] {
        let mut election = in_doubt_among(weighted([1, 1, 0]));
        hear(&mut election, 2, "1.6.2@1", &past_end(holds, 1, 6));
        hear(&mut election, 3, "1.7.3@1", &past_end(Holds::Data, 1, 7));
        assert_eq!(election.trusts(), expected);
        assert_eq!(election.proposal().leader == ServerId(2), expected);
        let holder = election.weightless_holder();
        assert_eq!(holder, (!expected).then_some(ServerId(3)));
    }
}

/// Server 2 lags, has only sessions, and hears of data at server 3. The emptied server may have acknowledged that data.
#[test]
fn an_emptied_server_elects_nobody_with_a_server_that_makes_way() {
    for (vote, end) in [("0.0.2@1", 13), ("0.0.1@1", 13), ("0.0.2@1", 0)] {
        let mut election = empty();
        election.handle_peer(at(0), ServerId(3), false);
        hear(&mut election, 2, vote, &past_end(Holds::Sessions, 1, end));
        let told = outputs(&mut election);
        assert!(!told.iter().any(|it| it.starts_with('=')), "{told:?}");
        assert_eq!(election.voter_status(), VoterStatus::Abstaining);
    }
}

#[test]
fn an_empty_server_abstains_if_a_voter_told_of_a_history_before_the_election() {
    for (teller, expected) in [(2, VoterStatus::Abstaining), (9, VoterStatus::Empty)] {
        let mut election = start(3, VoterStatus::Empty);
        election.know(
            Past::default(),
            [(ServerId(teller), past_end(Holds::Sessions, 1, 13))],
        );
        assert_eq!(election.voter_status(), expected);
    }
}

/// The others have restarted, and would never take up the round of a server that names nobody.
#[test]
fn a_new_server_that_awaits_a_history_goes_back_to_an_earlier_round() {
    let mut election = start(3, VoterStatus::New);
    election.know(past(Holds::Nothing, 0, "2:3/2"), []);
    election.handle_peer(at(0), ServerId(3), false);
    hear(&mut election, 2, "1.7.2@0", &past(Holds::Data, 1, "2:3/2"));
    let told = outputs(&mut election);
    assert_eq!(told.last().map(String::as_str), Some("=1.7.2@0 by 1,2"));
}

/// Server 3 alone has logged the first write, and is frozen since an earlier round.
#[test]
fn blank_servers_stop_waiting_for_a_silent_one_only_if_that_has_their_history() {
    for (number, expected) in [(77, true), (78, false)] {
        let mut election = start(3, VoterStatus::Normal);
        let blank = numbered(77, Holds::Sessions, 1, 5);
        election.know(blank.clone(), []);
        hear(
            &mut election,
            3,
            "1.6.3@0",
            &numbered(number, Holds::Data, 1, 6),
        );
        hear(&mut election, 2, "1.5.2@1", &blank);
        let end = at(0) + CONFIG.begin_wait + CONFIG.finalize_wait;
        while let Some(now) = election.next_timeout().filter(|it| *it <= end) {
            election.handle_timeout(now);
        }
        let told = outputs(&mut election);
        assert_eq!(
            told.contains(&"=1.5.2@1 by 1,2".into()),
            expected,
            "{told:?}"
        );
    }
}

/// Server 3 has logged the first write, and is silent. Server 2 has logged another one in an earlier epoch.
#[test]
fn a_blank_server_that_makes_way_elects_nobody_who_lacks_its_sessions() {
    let mut election = start(3, VoterStatus::Normal);
    election.know(past_end(Holds::Sessions, 1, 5), []);
    hear(&mut election, 3, "1.6.3@0", &past_end(Holds::Data, 1, 6));
    hear(&mut election, 2, "0.4.2@1", &past_end(Holds::Data, 0, 4));
    assert_eq!(*election.proposal(), vote("0.0.1@1"));
    hear(&mut election, 3, "1.6.3@1", &past_end(Holds::Data, 1, 6));
    assert_eq!(*election.proposal(), vote("1.6.3@1"));
}

/// Server 3 has logged the first write. Server 2 is blank, and has entered a later epoch.
#[test]
fn within_one_history_a_blank_server_claims_to_have_nothing_only_before_an_heir() {
    for (number, expected) in [(77, false), (78, true)] {
        let mut election = start(3, VoterStatus::Normal);
        election.know(numbered(77, Holds::Sessions, 1, 5), []);
        let later = numbered(number, Holds::Sessions, 2, 5);
        hear(
            &mut election,
            3,
            "1.6.3@0",
            &numbered(77, Holds::Data, 1, 6),
        );
        hear(&mut election, 2, "2.5.2@0", &later);
        assert!(election.makes_way_for(&vote("1.6.3@1")));
        assert_eq!(election.makes_way_for(&vote("2.5.2@1")), expected);
    }
}

/// Server 3 makes way for a server that only it hears, and so hides its history in its vote.
#[test]
fn an_emptied_server_elects_nobody_who_lacks_the_sessions_of_a_blank_one() {
    for (end, expected) in [(4, true), (5, false)] {
        let mut election = empty();
        hear(
            &mut election,
            2,
            "1.4.2@1",
            &numbered(77, Holds::Sessions, 1, 4),
        );
        hear(
            &mut election,
            3,
            "0.0.3@1",
            &numbered(77, Holds::Sessions, 1, end),
        );
        assert_eq!(election.proposal().leader == ServerId(2), expected, "{end}");
    }
}

/// Server 3 was empty, got the data, and froze after telling only server 2.
#[test]
fn a_vote_for_a_filled_server_outweighs_only_a_summary_from_before_the_election() {
    let (whole, nothing) = (past_end(Holds::Data, 1, 5), past_end(Holds::Nothing, 0, 0));
    for (is_repeated, expected) in [(false, "1.5.3@1"), (true, "1.5.1@1")] {
        let mut election = start(3, VoterStatus::Normal);
        election.know(whole.clone(), [(ServerId(3), nothing.clone())]);
        if is_repeated {
            hear(&mut election, 3, "0.-1.-1@1", &nothing);
        }
        hear(&mut election, 2, "1.5.3@1", &whole);
        assert_eq!(election.proposal(), &vote(expected), "{is_repeated}");
    }
}
