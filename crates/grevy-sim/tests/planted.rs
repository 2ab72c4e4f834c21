//! Each planted bug is found within a few seeds, and by a property that it breaks.

use grevy_sim::ensemble::Ensemble;
use grevy_sim::options::Faults;
use grevy_sim::{Bug, Options, run};
use std::time::Duration;

/// Number of seeds within which each bug must be found.
const SEEDS: u64 = 20;
/// Number of seeds for a bug that shows only when a connection ends at the wrong moment.
const SEEDS_OF_RARE: u64 = 200;

fn seeds(bug: Bug) -> u64 {
    match bug {
        Bug::AnswersSyncsEarly => SEEDS_OF_RARE,
        _ => SEEDS,
    }
}

/// Returns the first property that `bug` breaks, with the seeds from 1 on.
fn found(bug: Bug, draw: fn(u64) -> Options) -> Option<&'static str> {
    (1..=seeds(bug)).find_map(|seed| {
        let outcome = run(Options {
            bug: Some(bug),
            ..draw(seed)
        });
        let first = outcome.violations.first();
        first.map(|violation| violation.property)
    })
}

fn check(bug: Bug, draw: fn(u64) -> Options, properties: &[&str]) {
    match found(bug, draw) {
        Some(property) => assert!(
            properties.contains(&property),
            "{bug:?} was found as {property}"
        ),
        None => panic!("{bug:?} was not found within {} seeds", seeds(bug)),
    }
}

const ALONE: &[(Bug, &[&str])] = &[
    (Bug::AckBeforeSync, &["P27", "P30"]),
    (Bug::EventAfterData, &["P13", "P15"]),
    // S5: a leader that looks up the znode's parent stops.
    (Bug::LosesEphemeral, &["P29", "P4", "P9", "P19", "S5"]),
    (Bug::KeepsEphemeral, &["P29", "P4", "P9", "P19", "S5"]),
    (Bug::LosesRecordOnRoll, &["P30"]),
    (Bug::WritesZerosLate, &["P27", "P30"]),
    (Bug::ReadBeforeOwnWrite, &["P3", "P4"]),
    (Bug::WatchFiresTwice, &["P14"]),
    (Bug::ExpiresEarly, &["P17", "L2"]),
    (Bug::WrongStat, &["P4", "P10"]),
    (Bug::RepeatsReads, &["P4", "P5"]),
    (Bug::ForgetsQuotas, &["P9", "P6", "P10"]),
    (Bug::ShowsHalves, &["P3", "P4", "P10"]),
];

/// Bugs of ensembles that need no scene. `tests/scenes.rs` finds the others.
const ENSEMBLES: &[(Bug, &[&str])] = &[
    (Bug::AckBeforeSync, &["P27", "P28", "P30"]),
    (
        Bug::ForgetsTruncation,
        &["L3", "L4", "P12", "P22", "P23", "P27", "P29"],
    ),
    (Bug::EventAfterData, &["P13", "P15", "P16"]),
    (Bug::BelievesAcks, &["P28"]),
    (Bug::CountsTwice, &["P28"]),
    (Bug::SyncsHistoryLate, &["P25", "P27", "P28", "P29"]),
    (Bug::SavesEpochsLate, &["P25"]),
    (Bug::ForgetsEpochs, &["P25"]),
    (Bug::KeepsOldLog, &["P12", "P22", "P23", "P27", "P30"]),
    (Bug::ServesWithoutLeader, &["L4"]),
    (Bug::StealsSessions, &["P1", "P20"]),
    (
        Bug::AnswersSyncsEarly,
        &["P1", "P6", "P7", "P9", "P10", "P12", "P21"],
    ),
    (Bug::ReadsBeforeOldWrites, &["P1"]),
    (Bug::ForgetsUpgrade, &["P19"]),
    (Bug::RelaysEarly, &["P28"]),
    (Bug::ServesAnybodyReadOnly, &["L4"]),
    (Bug::AcksReadOnly, &["P8", "P10"]),
];

/// Bugs in what a client is told that comes back.
const COMING_BACK: &[Bug] = &[
    Bug::LosesMissedEvents,
    Bug::RepeatsMissedEvents,
    Bug::BelievesPurgedLogs,
    Bug::ForgetsOldLists,
];

/// A server with clients that speak the dialect of ClickHouse Keeper.
fn speaking_keeper(seed: u64) -> Options {
    Options {
        speaks_keeper: true,
        ..Options::alone(seed)
    }
}

/// Three servers with frequent faults, for a short time.
fn brisk(seed: u64) -> Options {
    let drawn = Options::ensemble(seed);
    let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
        voters: 3,
        observers: 0,
        grouped: false,
        commit_log: 3,
        changes: false,
        local_sessions: false,
        read_only: 0,
        ..ensemble
    });
    Options {
        ensemble,
        duration: Duration::from_secs(12),
        clients: 5,
        requests: 400,
        think: 60_000,
        fault_every: 400,
        sync_time: 5_000,
        faults: Faults {
            power: true,
            kill: true,
            partition: true,
            network: true,
            ..Faults::NONE
        },
        ..drawn
    }
}

/// Like [`brisk`], with clients that often lose their connections.
fn wandering(seed: u64) -> Options {
    Options {
        fault_every: 60,
        faults: Faults {
            network: true,
            ..Faults::NONE
        },
        requests: 2_000,
        think: 20_000,
        depth: 20,
        max_pending: 4,
        ..brisk(seed)
    }
}

/// Like [`wandering`], with connections that end before most of their requests are committed.
fn restless(seed: u64) -> Options {
    Options {
        fault_every: 20,
        clients: 3,
        think: 10_000,
        sync_time: 60_000,
        ..wandering(seed)
    }
}

/// Like [`brisk`], with local sessions that become global ones.
fn upgrading(seed: u64) -> Options {
    let drawn = brisk(seed);
    let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
        local_sessions: true,
        upgrades: true,
        ..ensemble
    });
    Options { ensemble, ..drawn }
}

/// Like [`brisk`], with observers behind followers.
fn relaying(seed: u64) -> Options {
    let drawn = brisk(seed);
    let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
        observers: 2,
        masters: true,
        ..ensemble
    });
    Options { ensemble, ..drawn }
}

/// Like [`brisk`], with leaders that are lost together with their last proposals. The next leaders
/// know enough of the log to make learners truncate these proposals.
fn taking_back(seed: u64) -> Options {
    let drawn = brisk(seed);
    let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
        commit_log: 500,
        always_snapshot: false,
        ..ensemble
    });
    Options {
        ensemble,
        faults: Faults {
            partition: true,
            kill: true,
            ..Faults::NONE
        },
        ..drawn
    }
}

/// Like [`brisk`], with servers that often have no leader and then serve reads.
fn leaderless(seed: u64) -> Options {
    let drawn = brisk(seed);
    let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
        read_only: u16::MAX,
        ..ensemble
    });
    Options {
        ensemble,
        faults: Faults {
            partition: true,
            ..Faults::NONE
        },
        ..drawn
    }
}

#[test]
fn every_bug_of_a_server_is_found() {
    for (bug, properties) in ALONE {
        check(*bug, Options::alone, properties);
    }
}

/// The search finds repeated reads without looking at zxids.
#[test]
fn search_without_zxids_finds_repeated_reads() {
    let draw = |seed| Options {
        believes_zxids: false,
        ..Options::alone(seed)
    };
    check(Bug::RepeatsReads, draw, &["P8"]);
}

#[test]
fn mistakes_about_missed_events_are_found() {
    for bug in COMING_BACK {
        check(*bug, wandering, &["P35"]);
    }
}

#[test]
fn removals_beyond_their_limits_are_found() {
    check(Bug::ForgetsLimits, speaking_keeper, &["P6"]);
}

#[test]
fn outdated_drafts_are_found() {
    let drafting = |seed| Options {
        draft_time: 10_000,
        ..Options::alone(seed)
    };
    check(
        Bug::TrustsOldDrafts,
        drafting,
        &["P6", "P9", "P10", "P29", "S5"],
    );
}

#[test]
fn every_bug_of_an_ensemble_is_found() {
    for (bug, properties) in ENSEMBLES {
        let draw = match bug {
            Bug::ForgetsTruncation => taking_back,
            Bug::StealsSessions => wandering,
            Bug::AnswersSyncsEarly | Bug::ReadsBeforeOldWrites => restless,
            Bug::ForgetsUpgrade => upgrading,
            Bug::RelaysEarly => relaying,
            Bug::ServesAnybodyReadOnly | Bug::AcksReadOnly => leaderless,
            _ => brisk,
        };
        check(*bug, draw, properties);
    }
    let listed = |bug: &Bug| {
        ALONE
            .iter()
            .chain(ENSEMBLES)
            .any(|(listed, _)| listed == bug)
            || COMING_BACK.contains(bug)
    };
    let missing: Vec<&Bug> = Bug::ALL.iter().filter(|bug| !listed(bug)).collect();
    let elsewhere = [
        &Bug::VotesWithoutHistory,
        &Bug::TakesItselfForNew,
        &Bug::MistakesHistories,
        &Bug::OverlooksRivals,
        &Bug::EndsWithoutAWord,
        &Bug::CountsTheRemoved,
        &Bug::CountsUnwritten,
        &Bug::ForgetsPauses,
        &Bug::OverlooksUnread,
        &Bug::ForgetsHandshakes,
        &Bug::OverlooksNewcomers,
        &Bug::EndsUnasked,
        &Bug::DeletesWhatItGivesUp,
        &Bug::GivesUpForEver,
        &Bug::ForgetsChangesMeanwhile,
        &Bug::RestoresAlone,
        &Bug::ForgetsToConfirm,
        &Bug::TrustsItself,
        &Bug::ForgetsLimits,
        &Bug::AwaitsWholePackets,
        &Bug::OverlooksBusyLearners,
        &Bug::ForgetsRoutes,
        &Bug::ForgetsAges,
        &Bug::ForgetsDeparture,
        &Bug::KeepsStranded,
        &Bug::TrustsOldDrafts,
        &Bug::TrustsWrongLeader,
        &Bug::ForgetsDoubtfulLogs,
        &Bug::OverlooksStragglers,
    ];
    assert_eq!(missing, elsewhere);
}
