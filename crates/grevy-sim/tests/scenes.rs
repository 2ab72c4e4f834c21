//! Runs scenes of ensembles with several seeds, and again with a planted bug that they must show.

use grevy_sim::scenes::{
    Absence, Deafness, Failing, Loss, Order, Outage, Ports, RestoredFrom, Sessions, Spoiled,
    Trouble, Unrest, WithoutVote, all_restored, backup_and_down, bare_quorum, change_broken_off,
    change_half_heard, change_interrupted, changing_masters, counter_runs_out, deaf_servers,
    doubtful_voter, dying_clients, emptied_after_growth, emptied_and_down,
    emptied_beside_strange_data, frozen_before_newleader, full_together, heavy_server_restored,
    heir_that_stands_still, held_lock, interrupted_elections, java_learners, lagging,
    lagging_and_damaged, leader_cut_off, leader_removed, lost_for_good, lost_server_returns,
    member_ran_alone, missed_change, one_becomes_three, partial_partition, passing_data,
    promoted_behind_follower, restless_clients, restored_amid_faults, restored_and_down,
    restored_heir, restored_while_running, rolling_restart, short_reigns, short_reigns_in_turmoil,
    stranded_clients, stranded_clients_with, turmoil, two_emptied, two_voters_changed_at_once,
    unknown_epoch, unknown_epoch_after_restart, unreachable_heir, vote_given_back,
    voters_changed_by_files, with_other_data, wrong_data,
};
use grevy_sim::{Bug, Outcome};
use std::time::Duration;

const SEEDS: u64 = 3;

#[test]
fn lagging_and_damaged_servers_wait_for_the_third() {
    for loss in Loss::ALL {
        for seed in 1..=SEEDS {
            let outcome = lagging_and_damaged(seed, loss, None);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{loss:?} {failure}");
            assert!(outcome.counts.of("leaders") >= 2, "{loss:?} {failure}");
        }
    }
}

#[test]
fn a_bare_quorum_finds_a_leader_long_before_the_init_limit() {
    for absence in [Absence::Dead, Absence::Frozen] {
        for seed in 1..=4 * SEEDS {
            let outcome = bare_quorum(seed, absence);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{absence:?} {failure}");
        }
    }
}

#[test]
fn a_leader_that_freezes_before_newleader_is_replaced_long_before_the_init_limit() {
    for seed in 1..=SEEDS {
        let outcome = frozen_before_newleader(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        assert_eq!(outcome.counts.of("frozen before NEWLEADER"), 1, "{seed}");
    }
}

#[test]
fn interrupted_elections_end_long_before_the_init_limit() {
    // Each of these seeds meets a rare order of events, with at least one kind of outage.
    for seed in [4, 9, 86, 138, 194, 253, 314, 360, 695] {
        for outage in Outage::ALL {
            let outcome = interrupted_elections(seed, outage);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{outage:?} {failure}");
            // Servers served both without the absent ones and with them.
            assert_eq!(
                outcome.counts.checked.get("L1"),
                Some(&2),
                "{outage:?} {failure}"
            );
        }
    }
}

#[test]
fn faults_at_single_steps_of_elections_lose_nothing_and_leave_a_bare_quorum_its_leader() {
    let mut bare_quorums = 0;
    for seed in 1..=10 {
        let outcome = turmoil(seed, None, false);
        assert!(
            outcome.violations.is_empty(),
            "{} --turmoil",
            outcome.failure()
        );
        bare_quorums += outcome.counts.of("bare quorums");
    }
    assert!(bare_quorums >= 8);
}

#[test]
fn an_only_voter_may_repeat_the_commit_with_which_its_predecessor_handed_over() {
    let outcome = turmoil(751_774, None, false);
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    assert!(outcome.counts.of("bare quorums") > 0);
}

/// With this seed, the first log behind a member's snapshot is lost.
#[test]
fn a_member_that_has_skipped_a_log_serves_no_reads_without_a_leader() {
    let outcome = turmoil(9_861_465, None, false);
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
}

#[test]
fn a_vote_without_history_is_seen_in_turmoil() {
    let bug = Some(Bug::VotesWithoutHistory);
    let mut found = (1..=200).flat_map(|seed| turmoil(seed, bug, false).violations);
    assert!(found.any(|it| it.property == "P26"));
}

#[test]
fn a_survivor_with_proposals_of_an_unknown_epoch_completes_a_bare_quorum() {
    let mut met = 0;
    for seed in 1..=2 * SEEDS {
        let outcome = unknown_epoch(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        met += outcome.counts.of("unknown epochs");
    }
    assert!(met >= SEEDS);
}

#[test]
fn a_voter_without_epoch_files_keeps_its_copy_of_unapplied_transactions() {
    let mut met = 0;
    for seed in 1..=2 * SEEDS {
        let outcome = doubtful_voter(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        met += outcome.counts.of("doubtful voters");
    }
    assert!(met >= SEEDS);
    let found = (1..=4 * SEEDS).any(|seed| {
        let outcome = doubtful_voter(seed, Some(Bug::ForgetsDoubtfulLogs));
        outcome.violations.iter().any(|v| v.property == "P26")
    });
    assert!(found);
}

#[test]
fn a_restarted_voter_with_proposals_of_an_unknown_epoch_completes_a_bare_quorum() {
    let mut met = 0;
    for seed in 1..=2 * SEEDS {
        let outcome = unknown_epoch_after_restart(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        met += outcome.counts.of("states rebuilt");
    }
    assert!(met >= SEEDS / 2);
}

#[test]
fn a_bare_quorum_serves_after_many_short_reigns() {
    let mut truncations = 0;
    for seed in 1..=20 * SEEDS {
        let outcome = short_reigns(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        truncations += outcome.counts.of("truncations");
    }
    assert!(truncations >= SEEDS);
}

#[test]
fn short_reigns_in_turmoil_break_nothing() {
    for seed in 1..=4 * SEEDS {
        let outcome = short_reigns_in_turmoil(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

/// With these seeds, a voter loses its leader while it takes over the only write, which turns out to change nothing.
#[test]
fn an_interrupted_join_does_not_pass_for_a_backup_of_another_ensemble() {
    for seed in [9_830_353, 9_840_967, 9_841_206, 9_855_687, 9_858_002] {
        let outcome = short_reigns(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

/// With this seed, a follower restarts, and promises itself a later epoch while its leader goes on.
#[test]
fn a_former_follower_with_a_failed_promise_gets_in_again() {
    let outcome = short_reigns_in_turmoil(9_841_082);
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
}

#[test]
fn a_forgotten_truncation_is_seen_in_short_reigns() {
    let bug = Some(Bug::ForgetsTruncation);
    assert!((1..=40 * SEEDS).any(|seed| !short_reigns(seed, bug).violations.is_empty()));
}

#[test]
fn a_vote_without_history_is_seen() {
    let found = (1..=SEEDS).any(|seed| {
        let bug = Some(Bug::VotesWithoutHistory);
        let outcome = lagging_and_damaged(seed, Loss::EmptiedAndKnown, bug);
        outcome.violations.iter().any(|v| v.property == "P26")
    });
    assert!(found);
}

#[test]
fn one_server_becomes_three_in_every_order() {
    for order in Order::ALL {
        for seed in 1..=SEEDS {
            let outcome = one_becomes_three(seed, order);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{order:?} {failure}");
            assert!(outcome.void.is_none(), "{order:?} {failure}");
        }
    }
}

#[test]
fn an_ensemble_without_lasting_data_makes_way_for_an_old_server() {
    for seed in 1..=SEEDS {
        let outcome = passing_data(seed, None, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = passing_data(seed, None, Some(Bug::DeletesWhatItGivesUp));
        outcome.violations.iter().any(|v| v.property == "P33")
    });
    assert!(found);
}

/// The change takes between 10 ms and two seconds.
#[test]
fn both_histories_survive_a_crash_at_each_step_of_the_change() {
    for step in 0..16 {
        let after = Duration::from_micros(300 << (step * 4 / 5));
        let server = step as usize % 3;
        let outcome = passing_data(step, Some((server, after)), None);
        let failure = outcome.failure();
        let is_well = outcome.violations.is_empty();
        assert!(is_well, "s{server} after {after:?} {failure}");
        let outcome = change_broken_off(step, after);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{after:?} {failure}");
    }
}

#[test]
fn an_ensemble_makes_way_only_when_no_lock_is_held() {
    for seed in 1..=SEEDS {
        let outcome = held_lock(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn an_ensemble_goes_on_while_nobody_reaches_the_old_server() {
    let outcome = unreachable_heir(1);
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
}

#[test]
fn an_ensemble_goes_on_while_the_old_server_stands_still() {
    for seed in 1..=SEEDS {
        let outcome = heir_that_stands_still(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn two_emptied_servers_take_over_what_the_third_has() {
    for (seed, comes_late) in (1..=4).flat_map(|seed| [(seed, false), (seed, true)]) {
        let outcome = two_emptied(seed, comes_late);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn an_emptied_server_waits_for_one_that_may_have_more() {
    for seed in 1..=SEEDS {
        let outcome = emptied_and_down(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = emptied_and_down(seed, Some(Bug::TakesItselfForNew));
        !outcome.violations.is_empty()
    });
    assert!(found);
}

#[test]
fn a_server_that_crashed_while_growing_is_not_the_only_voter_any_more() {
    for seed in 1..=2 * SEEDS {
        let outcome = emptied_after_growth(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
    let found = (1..=2 * SEEDS).any(|seed| {
        let outcome = emptied_after_growth(seed, Some(Bug::TakesItselfForNew));
        !outcome.violations.is_empty()
    });
    assert!(found);
}

#[test]
fn an_emptied_server_votes_for_the_history_that_it_shared() {
    for seed in 1..=2 * SEEDS {
        let outcome = emptied_beside_strange_data(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        assert!(outcome.void.is_none(), "{}", outcome.failure());
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = emptied_beside_strange_data(seed, Some(Bug::MistakesHistories));
        !outcome.violations.is_empty()
    });
    assert!(found);
}

#[test]
fn an_ensemble_goes_on_without_a_lost_server_once() {
    for seed in 1..=SEEDS {
        let outcome = lost_for_good(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        assert!(outcome.void.is_none(), "{}", outcome.failure());
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = lost_for_good(seed, Some(Bug::GivesUpForEver));
        !outcome.violations.is_empty()
    });
    assert!(found);
}

#[test]
fn servers_that_are_all_restored_go_on_with_the_longest_history() {
    for seed in 1..=SEEDS {
        let outcome = all_restored(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        assert!(outcome.void.is_none(), "{}", outcome.failure());
    }
}

#[test]
fn a_restored_server_waits_for_one_that_may_have_more() {
    for from in [RestoredFrom::Incomplete, RestoredFrom::Running] {
        for seed in 1..=SEEDS {
            let outcome = restored_and_down(seed, from, None);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{from:?} {failure}");
        }
        let found = (1..=SEEDS).any(|seed| {
            let outcome = restored_and_down(seed, from, Some(Bug::VotesWithoutHistory));
            !outcome.violations.is_empty()
        });
        assert!(found, "{from:?}");
    }
}

#[test]
fn a_rolling_restart_fails_no_request() {
    for seed in 1..=SEEDS {
        let outcome = rolling_restart(seed, None);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{failure}");
        assert!(outcome.counts.of("orderly stops") >= 3, "{failure}");
    }
    // The bug only shows if clients have requests under way at that moment.
    let found = (1..=2 * SEEDS).any(|seed| {
        let outcome = rolling_restart(seed, Some(Bug::EndsWithoutAWord));
        outcome.violations.iter().any(|v| v.property == "L2")
    });
    assert!(found);
}

fn check_deaf_servers(deafness: Deafness, bug: Bug, property: &str) {
    for seed in 1..=SEEDS {
        let outcome = deaf_servers(seed, deafness, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
    // Some bugs show only with one voter, which even seeds have.
    let found = (1..=2 * SEEDS).any(|seed| {
        let outcome = deaf_servers(seed, deafness, Some(bug));
        outcome.violations.iter().any(|v| v.property == property)
    });
    assert!(found);
}

#[test]
fn a_frozen_leader_ends_no_session_of_a_live_client() {
    check_deaf_servers(Deafness::FrozenLeader, Bug::ForgetsPauses, "P17");
}

#[test]
fn starved_workers_end_no_session_of_a_live_client() {
    check_deaf_servers(Deafness::StarvedWorkers, Bug::OverlooksUnread, "P17");
}

#[test]
fn a_slow_learner_ends_no_session_of_a_live_client() {
    check_deaf_servers(Deafness::SlowLearner, Bug::EndsUnasked, "P17");
}

#[test]
fn a_busy_learner_ends_no_session_of_a_live_client() {
    check_deaf_servers(Deafness::BusyLearner, Bug::OverlooksBusyLearners, "P17");
}

#[test]
fn hanging_disks_end_no_session_of_a_client_that_waits_to_resume() {
    check_deaf_servers(Deafness::HangingDisks, Bug::ForgetsHandshakes, "P17");
}

#[test]
fn unread_handshakes_keep_the_sessions_of_their_clients() {
    check_deaf_servers(Deafness::UnreadHandshakes, Bug::OverlooksNewcomers, "P17");
}

/// A client of this run gives up its connection while all workers are starved.
#[test]
fn starved_workers_end_no_session_of_a_client_that_comes_back() {
    let outcome = deaf_servers(1_571_080, Deafness::StarvedWorkers, None);
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
}

#[test]
fn narrow_links_end_no_session_of_a_live_client() {
    check_deaf_servers(Deafness::NarrowLinks, Bug::AwaitsWholePackets, "L2");
}

#[test]
fn the_end_of_an_epoch_ends_no_connection() {
    for seed in 1..=2 * SEEDS {
        let outcome = counter_runs_out(seed);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{failure}");
        assert!(outcome.counts.of("epochs used up") >= 2, "{failure}");
    }
}

#[test]
fn a_removed_leader_hands_over_and_may_come_back() {
    for seed in 1..=SEEDS {
        let outcome = leader_removed(seed, None);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{failure}");
        assert!(outcome.counts.of("reconfigurations") >= 2, "{failure}");
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = leader_removed(seed, Some(Bug::CountsTheRemoved));
        outcome.violations.iter().any(|v| v.property == "P31")
    });
    assert!(found);
}

/// The scene crashes either server while it has no vote, and while it gets its vote back.
#[test]
fn a_vote_that_is_needed_can_be_given_back() {
    for way in [WithoutVote::Removed, WithoutVote::Observes] {
        for seed in 1..=SEEDS {
            let outcome = vote_given_back(seed, way);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{way:?} {failure}");
            assert!(outcome.counts.of("reconfigurations") >= 2, "{failure}");
        }
    }
}

#[test]
fn an_interrupted_change_leaves_one_configuration() {
    for seed in 1..=SEEDS {
        let outcome = change_interrupted(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn an_observer_behind_a_follower_joins_the_leader_that_needs_its_new_vote() {
    for seed in 1..=4 * SEEDS {
        let outcome = promoted_behind_follower(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn a_change_that_only_some_have_heard_of_loses_no_write() {
    for seed in 1..=2 * SEEDS {
        let outcome = change_half_heard(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn servers_whose_disks_were_full_together_come_back() {
    for seed in 1..=SEEDS {
        let outcome = full_together(seed, None);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{failure}");
        let counts = &outcome.counts;
        assert!(counts.of("commits that waited for room") >= 3, "{failure}");
        let anew = counts.of("starts after storage failures");
        assert!(anew >= 2, "{anew} started anew; {failure}");
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = full_together(seed, Some(Bug::CountsUnwritten));
        let mut properties = outcome.violations.iter().map(|v| v.property);
        properties.any(|property| ["P27", "P28", "P30"].contains(&property))
    });
    assert!(found);
}

#[test]
fn data_that_a_leader_does_not_have_is_set_aside() {
    for seed in 1..=SEEDS {
        let outcome = with_other_data(seed, None);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{failure}");
        assert_eq!(outcome.counts.of("histories set aside"), 1, "{failure}");
    }
    let found = (1..=SEEDS).any(|seed| {
        let outcome = with_other_data(seed, Some(Bug::DeletesWhatItGivesUp));
        outcome.violations.iter().any(|v| v.property == "P33")
    });
    assert!(found);
}

#[test]
fn a_server_that_lagged_sets_nothing_aside() {
    for seed in 1..=SEEDS {
        let outcome = lagging(seed);
        let failure = outcome.failure();
        assert!(outcome.violations.is_empty(), "{failure}");
        assert!(outcome.counts.of("snapshots installed") > 0, "{failure}");
        assert_eq!(outcome.counts.of("histories set aside"), 0, "{failure}");
    }
}

#[test]
fn a_restore_takes_effect_on_all_servers_or_on_none() {
    let (mut proposed, mut restored) = (0, 0);
    for failing in Failing::ALL {
        // Before the proposal, at once, and while it is on its way to disks and servers.
        for (seed, after) in (1..).zip([-1, 0, 700, 5_000]) {
            let outcome = restored_while_running(seed, failing, after, None);
            let failure = outcome.failure();
            let case = format!("{failing:?} {after} {failure}");
            assert!(outcome.violations.is_empty(), "{case}");
            let counts = &outcome.counts;
            proposed += counts.of("restores proposed");
            restored += counts.of("restores committed");
            if failing == Failing::None {
                assert!(counts.of("restores committed") > 0, "{case}");
            }
        }
    }
    assert!(
        restored < proposed,
        "{restored} of {proposed}: none was lost"
    );
}

#[test]
fn mistakes_in_a_restore_are_seen() {
    for (bug, properties) in [
        (Bug::ForgetsChangesMeanwhile, &["P34"][..]),
        (Bug::RestoresAlone, &["P29", "P4", "P9", "P10", "L4"]),
    ] {
        // A mistake shows only if a client changes the right znode at the right moment.
        let found = (1..=20).find_map(|seed| {
            let outcome = restored_while_running(seed, Failing::None, 0, Some(bug));
            outcome.violations.first().map(|v| v.property)
        });
        assert!(
            found.is_some_and(|p| properties.contains(&p)),
            "{bug:?}: {found:?}"
        );
    }
}

#[test]
fn a_leader_that_is_cut_off_answers_no_linearizable_reads() {
    for seed in 1..=6 {
        let outcome = leader_cut_off(seed, seed % 2 == 0, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

/// The search finds them without looking at zxids.
#[test]
fn stale_reads_are_seen() {
    for bug in [Bug::ForgetsToConfirm, Bug::TrustsItself] {
        let found = (1..=20).find_map(|seed| {
            let outcome = leader_cut_off(seed, false, Some(bug));
            Some(outcome.violations.first()?.property)
        });
        assert_eq!(found, Some("P8"), "{bug:?}");
    }
}

#[test]
fn requests_that_wait_at_the_leader_keep_all_guarantees() {
    let mut learners = 0;
    // In two of these worlds, a client waits in line to resume its session until that would expire.
    for seed in 43..=46 {
        let outcome = java_learners(seed);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        learners += outcome.counts.of("Java learners");
    }
    assert!(learners > 0);
}

#[test]
fn writes_keep_their_order_while_observers_change_their_masters() {
    for sessions in Sessions::ALL {
        for seed in 1..=3 {
            let outcome = changing_masters(seed, sessions, None);
            assert!(outcome.violations.is_empty(), "{}", outcome.failure());
            assert!(outcome.counts.of("changes of masters") > 10);
        }
    }
}

/// With this seed, the leader confirms a local session once, and later denies the same session.
#[test]
fn a_resumed_local_session_is_not_dated_by_an_earlier_check() {
    let outcome = changing_masters(910_032, Sessions::Upgraded, None);
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
}

#[test]
fn a_leader_that_accepts_writes_from_old_routes_is_found() {
    let found = (1..=SEEDS).any(|seed| {
        let outcome = changing_masters(seed, Sessions::Local, Some(Bug::ForgetsRoutes));
        outcome.violations.iter().any(|v| v.property == "P1")
    });
    assert!(found);
}

/// With this seed, a voter restarts while the leader's pause is extended.
#[test]
fn a_frozen_server_learns_of_lost_and_new_connections_in_order() {
    let outcome = partial_partition(7_004_286, Ports::Both, Duration::from_secs(40));
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
}

#[test]
fn sessions_of_restless_clients_begin_move_and_end_rightly() {
    let (mut moves, mut upgrades) = (0, 0);
    for unrest in Unrest::ALL {
        for seed in 1..=SEEDS {
            let outcome = restless_clients(seed, unrest);
            assert!(outcome.violations.is_empty(), "{}", outcome.failure());
            moves += outcome.counts.of("restless moves");
            upgrades += outcome.counts.of("sessions upgraded");
        }
    }
    assert!(moves > 100 && upgrades > 20, "{moves} {upgrades}");
}

#[test]
fn dead_sessions_end_on_time_beside_servers_in_trouble() {
    for trouble in Trouble::ALL {
        for seed in 1..=SEEDS {
            let outcome = dying_clients(seed, trouble, None);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{trouble:?} {failure}");
            assert!(
                outcome.counts.of("sessions expired") >= 4,
                "{trouble:?} {failure}"
            );
        }
    }
}

#[test]
fn a_dead_session_that_an_old_report_renews_is_seen() {
    let bug = Some(Bug::ForgetsAges);
    let mut found = (1..=20).flat_map(|seed| dying_clients(seed, Trouble::Absent, bug).violations);
    assert_eq!(found.next().map(|it| it.property), Some("L3"));
}

#[test]
fn sessions_outlive_a_follower_that_is_cut_off() {
    for seed in 1..=2 * SEEDS {
        let outcome = stranded_clients(seed, false);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn sessions_at_observers_outlive_a_frozen_follower() {
    for seed in 1..=2 * SEEDS {
        let outcome = stranded_clients(seed, true);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn a_follower_that_keeps_stranded_clients_is_found() {
    let mut outcomes =
        (1..=2 * SEEDS).map(|seed| stranded_clients_with(seed, false, Some(Bug::KeepsStranded)));
    assert!(outcomes.any(|it| !it.violations.is_empty()));
}

/// Checks that a scene passes with all `seeds`, and shows the planted `bug` with at least one.
fn passes_and_finds(scene: fn(u64, Option<Bug>) -> Outcome, seeds: &[u64], bug: Bug) {
    for &seed in seeds {
        let outcome = scene(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        assert!(outcome.void.is_none(), "{}", outcome.failure());
    }
    let mut outcomes = seeds.iter().map(|seed| scene(*seed, Some(bug)));
    assert!(outcomes.any(|it| !it.violations.is_empty()), "{bug:?}");
}

#[test]
fn sessions_outlive_a_change_of_leader_that_their_server_misses() {
    let seeds: Vec<u64> = (1..=10).collect();
    passes_and_finds(missed_change, &seeds, Bug::OverlooksStragglers);
}

#[test]
fn a_member_that_ran_alone_replaces_no_acknowledged_write() {
    // The member meets an emptied server, a restored one, and lost connections between the votes.
    let seeds = [1, 2, 3, 4, 13, 20, 26, 162];
    passes_and_finds(member_ran_alone, &seeds, Bug::ForgetsDeparture);
}

#[test]
fn a_server_that_was_given_up_replaces_no_acknowledged_write() {
    let seeds = [1, 2, 3, 4, 8, 52, 109, 356, 871];
    passes_and_finds(lost_server_returns, &seeds, Bug::MistakesHistories);
}

#[test]
fn voters_change_by_files_without_loss_although_disks_are_emptied() {
    // Each of the later seeds loses a disk while the servers' files differ.
    let seeds = [1, 2, 33, 221, 238, 263, 487];
    passes_and_finds(voters_changed_by_files, &seeds, Bug::VotesWithoutHistory);
}

#[test]
fn two_voters_change_by_files_without_a_second_leader() {
    // With 12 and 15, two of the three remaining voters have missed an epoch. With 234, both sides elect at once.
    let seeds = [12, 14, 15, 19, 20, 21, 234];
    passes_and_finds(two_voters_changed_at_once, &seeds, Bug::OverlooksRivals);
}

#[test]
fn a_restored_server_that_is_a_quorum_by_its_weight_waits_for_the_others() {
    passes_and_finds(heavy_server_restored, &[1, 2, 3], Bug::VotesWithoutHistory);
}

#[test]
fn a_server_with_a_backup_waits_for_one_that_may_have_more() {
    passes_and_finds(backup_and_down, &[1, 2], Bug::VotesWithoutHistory);
}

#[test]
fn restores_amid_faults_are_whole() {
    passes_and_finds(restored_amid_faults, &[1, 2, 3], Bug::RestoresAlone);
}

#[test]
fn a_restored_copy_that_comes_last_keeps_its_data() {
    for seed in 1..=4 * SEEDS {
        let outcome = restored_heir(seed, None);
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
    let mut outcomes =
        (1..=4 * SEEDS).map(|seed| restored_heir(seed, Some(Bug::MistakesHistories)));
    assert!(outcomes.any(|it| !it.violations.is_empty()));
}

#[test]
fn a_connected_quorum_elects_a_leader_beside_candidates_that_few_reach() {
    for (ports, seconds) in [(Ports::Both, 5), (Ports::Election, 5), (Ports::Quorum, 40)] {
        // With each seed, the best candidates are outside the quorum.
        for seed in [31, 71, 132, 198, 201, 233, 392] {
            let outcome = partial_partition(seed, ports, Duration::from_secs(seconds));
            assert!(
                outcome.violations.is_empty(),
                "{ports:?} {}",
                outcome.failure()
            );
        }
    }
}

/// With these seeds, the ensemble's first write reaches only a minority, whose best server too few others reach.
#[test]
fn a_candidate_that_few_reach_makes_way_although_most_voters_have_no_data() {
    for seed in [301_307, 9_801_263, 9_801_386] {
        let outcome = partial_partition(seed, Ports::Quorum, Duration::from_secs(40));
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn slow_votes_in_a_partial_partition_end_in_a_leader() {
    for (ports, seed) in [
        (Ports::Both, 300_252),
        (Ports::Both, 407_166),
        (Ports::Election, 301_684),
        // With these seeds, a voter that cannot reach the candidate begins new rounds while the others wait for slow votes.
        (Ports::Both, 9_802_278),
        (Ports::Both, 9_802_898),
    ] {
        let outcome = partial_partition(seed, ports, Duration::from_secs(5));
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    }
}

#[test]
fn wrong_data_is_replaced_or_leaves_a_copy_of_the_right_data() {
    for spoiled in Spoiled::ALL {
        // Seed 9 has wrong digests behind the first one. With seed 47, an observer learns from the former leader.
        // Seed 15 has five voters and a busy leader.
        for seed in [1, 2, 9, 15, 47] {
            let outcome = wrong_data(seed, spoiled, None);
            let failure = outcome.failure();
            assert!(outcome.violations.is_empty(), "{spoiled:?} {failure}");
            assert_eq!(outcome.counts.of("states spoiled"), 1, "{failure}");
        }
    }
}

#[test]
fn right_data_that_is_replaced_without_a_copy_is_seen() {
    // The seed must let the wrong data win. About two of three do.
    let outcome = wrong_data(2, Spoiled::NeededLeader, Some(Bug::TrustsWrongLeader));
    assert!(outcome.violations.iter().any(|it| it.property == "P33"));
}
