//! Runs a few worlds of each kind. `cargo xtask sim` runs more.

use grevy_sim::counts::Counts;
use grevy_sim::ensemble::Ensemble;
use grevy_sim::options::{Faults, Quotas};
use grevy_sim::{Options, run};
use std::time::Duration;

/// The first seed; fixed, so that failures can be repeated.
const FIRST: u64 = 1;

/// Runs `runs` worlds and asserts that no guarantee is broken.
fn worlds_hold(draw: fn(u64) -> Options, runs: u64) -> Counts {
    let mut total = Counts::default();
    let mut void = 0;
    for run_number in 0..runs {
        let outcome = run(draw(FIRST + run_number));
        assert!(outcome.violations.is_empty(), "{}", outcome.failure());
        void += u64::from(outcome.void.is_some());
        total.add(&outcome.counts);
    }
    println!("{total}");
    assert!(
        void * 2 < runs,
        "too little happened in {void} of {runs} runs"
    );
    total
}

fn assert_done(total: &Counts, done: &[&str], faults: &[&str]) {
    for what in done {
        assert!(total.of(what) > 0, "not once: {what}");
    }
    for kind in faults {
        assert!(total.faults.contains_key(kind), "not once: {kind}");
    }
}

#[test]
fn servers_hold() {
    // Seeds divisible by 4 draw a server that runs alone.
    let total = worlds_hold(|n| Options::draw(4 * n), 12);
    assert_done(
        &total,
        &[
            "events",
            "sessions resumed",
            "starts",
            "snapshots",
            "logs rolled",
        ],
        &[
            "power cut at a disk operation",
            "link reset",
            "kill",
            "bit flip",
        ],
    );
    assert!(total.checked.contains_key("P9 quotas"));
}

#[test]
fn ensembles_hold() {
    let draw = |n| Options::draw(4 * (n / 3) + n % 3 + 1);
    let total = worlds_hold(draw, 12);
    assert_done(
        &total,
        &["events", "leaders", "notifications", "snapshots installed"],
        &["power cut", "kill of all", "isolated leader"],
    );
}

#[test]
fn drafted_writes_and_answers_hold() {
    let draw = |seed| Options {
        draft_time: 10_000,
        ..Options::draw(seed)
    };
    let total = worlds_hold(draw, 8);
    assert_done(
        &total,
        &[
            "answers from drafts",
            "drafts adopted",
            "drafts void",
            "drafts for learners adopted",
            "drafts for learners void",
        ],
        &[],
    );
}

#[test]
fn ensembles_hold_with_batches_of_packets_and_overtaken_timers() {
    let draw = |seed| Options {
        is_loaded: true,
        ..Options::ensemble(seed)
    };
    let done = ["batches of packets", "timers that waited for the node"];
    assert_done(&worlds_hold(draw, 8), &done, &[]);
}

/// Runs ensembles with local sessions, and with observers behind followers.
#[test]
fn upgraded_sessions_and_relayed_histories_hold() {
    let draw = |seed| {
        let drawn = Options::ensemble(seed);
        let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
            voters: 3,
            observers: 2,
            grouped: false,
            local_sessions: true,
            upgrades: true,
            masters: true,
            ..ensemble
        });
        Options { ensemble, ..drawn }
    };
    let total = worlds_hold(draw, 18);
    for what in [
        "local sessions",
        "local sessions resumed",
        "sessions upgraded",
        "upgraded sessions moved",
        "observers behind followers",
    ] {
        assert!(total.of(what) > 3, "{what}: only {}", total.of(what));
    }
}

/// Runs ensembles whose servers are often cut off, and serve reads without a leader.
#[test]
fn reads_without_a_leader_hold() {
    let draw = |seed| {
        let drawn = Options::ensemble(seed);
        let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
            voters: 3,
            observers: 1,
            grouped: false,
            read_only: if seed % 3 == 0 { 0b101 } else { u16::MAX },
            ..ensemble
        });
        let faults = Faults {
            power: true,
            kill: true,
            partition: true,
            ..Faults::NONE
        };
        Options {
            ensemble,
            faults,
            clients: 8,
            duration: Duration::from_secs(60),
            timeout_ticks: 10,
            fault_every: 1_000,
            ..drawn
        }
    };
    let total = worlds_hold(draw, 20);
    for what in [
        "read-only times",
        "read-only sessions",
        "read-only clients back",
        "requests refused read-only",
    ] {
        assert!(total.of(what) > 3, "{what}: only {}", total.of(what));
    }
    assert!(total.checked.contains_key("P4 taken back"));
}

/// Runs ensembles with clients that ask for linearizable reads. Half of them have leaders that answer
/// syncs as ZooKeeper's do, without asking anybody: then transactions confirm the leader. These have
/// no request that the checkers with zxids know.
#[test]
fn linearizable_reads_hold() {
    let draw = |seed| {
        let drawn = Options::ensemble(seed);
        let asks_nobody = seed % 2 == 0;
        let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
            voters: 3,
            observers: 2,
            grouped: false,
            linearizable_port: true,
            asks_nobody,
            ..ensemble
        });
        Options {
            ensemble,
            believes_zxids: !asks_nobody,
            ..drawn
        }
    };
    let total = worlds_hold(draw, 6);
    assert!(total.of("connections with linearizable reads") > 10);
}

/// Runs servers and ensembles with clients that speak the dialect of ClickHouse Keeper.
#[test]
fn requests_in_keepers_dialect_hold() {
    let draw = |seed| {
        let drawn = Options::draw(seed);
        let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
            eager_acl_check: false,
            local_sessions: false,
            ..ensemble
        });
        Options {
            ensemble,
            speaks_keeper: true,
            ..drawn
        }
    };
    let total = worlds_hold(draw, 8);
    assert!(total.of("replies in Keeper's dialect") > 500);
}

/// Runs ensembles whose servers check permissions before they pass requests on.
#[test]
fn early_refusals_hold() {
    let draw = |seed| {
        let drawn = Options::ensemble(seed);
        let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
            eager_acl_check: true,
            ..ensemble
        });
        Options { ensemble, ..drawn }
    };
    let total = worlds_hold(draw, 10);
    assert!(total.checked.contains_key("P10 screened"));
}

#[test]
fn a_seed_repeats_itself() {
    for seed in [3, 4, 5, 8] {
        let (first, second) = (run(Options::draw(seed)), run(Options::draw(seed)));
        assert_eq!(first.hash, second.hash, "seed {seed}");
        assert_eq!(first.counts, second.counts, "seed {seed}");
    }
    assert_ne!(run(Options::draw(3)).hash, run(Options::draw(4)).hash);
}

/// Draws a seed's ensemble without quotas, read-only mode and eager checks, which came later.
fn as_before(seed: u64) -> Options {
    let drawn = Options::ensemble(seed);
    let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
        read_only: 0,
        eager_acl_check: false,
        ..ensemble
    });
    Options {
        ensemble,
        quotas: Quotas::None,
        ..drawn
    }
}

/// The leader sees a follower and its observers as one learner. Requests that a client sent to the
/// follower must not take effect after the client has moved to an observer behind that follower.
#[test]
fn a_session_that_moves_behind_its_follower_is_cut_off_there() {
    let draw = |seed| {
        let drawn = as_before(seed);
        let ensemble = drawn.ensemble.map(|ensemble| Ensemble {
            voters: 3,
            observers: 3,
            masters: true,
            ..ensemble
        });
        Options { ensemble, ..drawn }
    };
    let total = worlds_hold(draw, 4);
    assert!(total.of("observers behind followers") > 0);
}

/// Regression: a request sent after the end of a local session took effect.
#[test]
fn nothing_follows_the_end_of_a_local_session() {
    let outcome = run(as_before(900_243));
    assert!(outcome.violations.is_empty(), "{}", outcome.failure());
    assert!(outcome.counts.of("local sessions") > 0);
}
