//! The rows about ensembles of three servers.

mod join;
mod loss;

use super::{Bench, beside, fleet, throughput};
use crate::client::Client;
use crate::clock::{self, SECOND};
use crate::failure::{Failure, Result};
use crate::load::closed::{self, Closed};
use crate::load::fixed::{self, Stream};
use crate::load::{Mix, Work, keys};
use crate::report::Figure;
use crate::server::{Ensemble, Kind};
use rustix::process::Signal;
use std::time::Duration;

/// A number of connections, and of requests in flight on each.
type Shape = (usize, usize);

/// The throughput rows: name, description, mix, shape, and whether clients connect to the leader.
const THROUGHPUT: [(&str, &str, Mix, Shape, bool); 10] = [
    (
        "ens-get-leader",
        "getData 10x100 at the leader",
        Mix::Get,
        (10, 100),
        true,
    ),
    (
        "ens-get-follower",
        "getData 10x100 at a follower",
        Mix::Get,
        (10, 100),
        false,
    ),
    (
        "ens-set-leader",
        "setData 10x100 at the leader",
        Mix::Set,
        (10, 100),
        true,
    ),
    (
        "ens-set-follower",
        "setData 10x100 through a follower",
        Mix::Set,
        (10, 100),
        false,
    ),
    (
        "ens-single-leader",
        "setData 1x1 at the leader",
        Mix::Set,
        (1, 1),
        true,
    ),
    (
        "ens-single-follower",
        "setData 1x1 through a follower",
        Mix::Set,
        (1, 1),
        false,
    ),
    (
        "ens-mixed-leader",
        "90/10 10x100 at the leader",
        Mix::Mixed,
        (10, 100),
        true,
    ),
    (
        "ens-mixed-follower",
        "90/10 10x100 through a follower",
        Mix::Mixed,
        (10, 100),
        false,
    ),
    (
        "ens-multi",
        "multi of ten setData 10x10 at the leader",
        Mix::Multi,
        (10, 10),
        true,
    ),
    (
        "ens-multi-100",
        "multi of ten setData 10x100 at the leader",
        Mix::Multi,
        (10, 100),
        true,
    ),
];

/// The rows about reads that are never stale: name, description, and whether clients connect to the
/// leader. Their load is that of `ens-get`.
const LATEST: [(&str, &str, bool); 2] = [
    (
        "ens-latest-leader",
        "getData 10x100 at the leader's port for linearizable reads",
        true,
    ),
    (
        "ens-latest-follower",
        "getData 10x100 at a follower's port for linearizable reads",
        false,
    ),
];

const RATE: &str = "ens-rate";
const KILL: &str = "ens-kill";
const HANDOVER: &str = "ens-handover";
const FREEZE: &str = "ens-freeze";
const JOIN: &str = "ens-join";
const JOINING: &str = "ens-joining";
const BESIDE: &str = "ens-beside";
const FLEET: &str = "ens-fleet";

const PATIENCE: Duration = Duration::from_secs(60);

/// The other rows, with descriptions.
const OTHERS: [(&str, &str); 8] = [
    (RATE, "setData through a follower at a fixed rate"),
    (
        KILL,
        "kill -9 of the leader: the pause of writes through another server",
    ),
    (
        HANDOVER,
        "SIGTERM to the leader: the pause of writes through another server",
    ),
    (
        FREEZE,
        "SIGSTOP to the leader: the pause of writes through another server",
    ),
    (
        JOIN,
        "an empty server joins an ensemble with a million znodes",
    ),
    (
        JOINING,
        "setData at the leader at a fixed rate, while an empty server joins",
    ),
    (
        BESIDE,
        "gets and sets at a follower, while each server has a client that sends the largest requests",
    ),
    (
        FLEET,
        "the longest get and set at a follower whose 10,000 other clients all do the same",
    ),
];

/// Returns names and descriptions of all rows, in the order of measuring and printing.
pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    let throughput = THROUGHPUT.iter().map(|&(name, about, ..)| (name, about));
    let latest = LATEST.iter().map(|&(name, about, _)| (name, about));
    throughput.chain(latest).chain(OTHERS)
}

/// Returns the rows whose names match one of `patterns`: the whole name, or the part before a dash,
/// with or without "ens-". Returns all rows if there are no patterns.
pub fn select(patterns: &[String]) -> Result<Vec<&'static str>> {
    let fits = |name: &str, pattern: &str| {
        let short = pattern.strip_prefix("ens-").unwrap_or(pattern);
        let rest = name.trim_start_matches("ens-").strip_prefix(short);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    };
    if let Some(stranger) = patterns
        .iter()
        .find(|pattern| !all().any(|(name, _)| fits(name, pattern)))
    {
        return Err(Failure::new(format!(
            "there is no ensemble row {stranger}; see `list`"
        )));
    }
    let wanted =
        |name: &&str| patterns.is_empty() || patterns.iter().any(|pattern| fits(name, pattern));
    Ok(all().map(|(name, _)| name).filter(wanted).collect())
}

/// Measures the named rows with ensembles of each of `kinds`, one after another.
pub fn run(bench: &mut Bench<'_>, names: &[&'static str], kinds: &[Kind]) {
    let has = |name: &str| names.contains(&name);
    // Leaves out the floor, which has no followers for clients and no elections.
    let servers: Vec<Kind> = kinds
        .iter()
        .copied()
        .filter(|kind| *kind != Kind::Echo)
        .collect();
    for &kind in kinds {
        let reads_latest = kind == Kind::Grevy && LATEST.iter().any(|row| has(row.0));
        if THROUGHPUT.iter().any(|row| has(row.0)) || reads_latest || has(RATE) {
            bench.attempt("ensemble", kind, |bench| load(bench, kind, names));
        }
    }
    for (row, signal, rounds) in [
        (KILL, Signal::KILL, 5),
        (HANDOVER, Signal::TERM, 5),
        // One round only: the other servers wait a long time for a silent leader.
        (FREEZE, Signal::STOP, 1),
    ] {
        for &kind in &servers {
            if has(row) {
                bench.attempt(row, kind, |bench| {
                    loss::measure(bench, kind, row, signal, rounds)
                });
            }
        }
    }
    for &kind in &servers {
        if has(JOIN) {
            bench.attempt(JOIN, kind, |bench| join::idle(bench, kind, JOIN));
        }
        if has(JOINING) {
            bench.attempt(JOINING, kind, |bench| {
                join::under_load(bench, kind, JOINING)
            });
        }
        if has(BESIDE) {
            bench.attempt(BESIDE, kind, |bench| {
                beside::measure_ensemble(bench, kind, BESIDE)
            });
        }
        if has(FLEET) {
            bench.attempt(FLEET, kind, |bench| {
                fleet::measure_ensemble(bench, kind, FLEET)
            });
        }
    }
}

fn load(bench: &mut Bench<'_>, kind: Kind, names: &[&'static str]) -> Result<()> {
    let mut ensemble = Ensemble::new(bench.launcher, kind, "ensemble")?;
    ensemble.start_all()?;
    let leader = ensemble.leader()?;
    let follower = ensemble.others(leader)[0];
    let target = ensemble.target(leader);
    let keys = bench.settings.keys;
    keys::make_directories(&mut Client::connect(target.address, PATIENCE)?, keys)?;
    closed::fill(&target, keys)?;
    let is_floor = kind == Kind::Echo;
    for member in [leader, follower] {
        if is_floor && member == follower {
            continue;
        }
        let plan = Closed {
            connections: 10,
            depth: 20,
            warmup: Duration::from_secs(2),
            measure: Duration::ZERO,
        };
        closed::run(
            &ensemble.target(member),
            plan,
            &mut Work::new(Mix::Mixed, keys, ""),
            || {},
        )?;
    }
    for (row, _, mix, (connections, depth), at_leader) in THROUGHPUT {
        if !names.contains(&row) || (is_floor && !at_leader) {
            continue;
        }
        let plan = Closed {
            connections,
            depth,
            warmup: bench.settings.warmup,
            measure: bench.settings.measure,
        };
        let target = ensemble.target(if at_leader { leader } else { follower });
        throughput::measure_row(
            bench,
            kind,
            row,
            &target,
            plan,
            &mut Work::new(mix, keys, ""),
        )?;
    }
    for (row, _, at_leader) in LATEST {
        if !names.contains(&row) || kind != Kind::Grevy {
            continue;
        }
        let plan = Closed {
            connections: 10,
            depth: 100,
            warmup: bench.settings.warmup,
            measure: bench.settings.measure,
        };
        let target = ensemble.linearizable(if at_leader { leader } else { follower });
        let work = &mut Work::new(Mix::Get, keys, "");
        throughput::measure_row(bench, kind, row, &target, plan, work)?;
    }
    if names.contains(&RATE) && !is_floor {
        rate(bench, kind, &ensemble, follower)?;
    }
    ensemble.remove()
}

/// Measures latencies of writes at a fixed rate.
fn rate(bench: &mut Bench<'_>, kind: Kind, ensemble: &Ensemble, follower: usize) -> Result<()> {
    const WARMUP: u64 = 2;
    const SECONDS: u64 = 8;
    bench.wait_until_idle();
    let rate = bench.settings.rate;
    let target = ensemble.target(follower);
    let stream = Stream {
        work: Work::new(Mix::Set, bench.settings.keys, ""),
        rate,
        connections: 10,
    };
    let warm = clock::now() + WARMUP * SECOND;
    let end = warm + SECONDS * SECOND;
    let before = target.cpu()?;
    let ran = fixed::run(&target, vec![stream], warm, |now| now >= end)?;
    let after = target.cpu()?;
    bench.add_latencies(kind, RATE, &fixed::histogram(&ran.samples[0]));
    if let Some((before, after)) = before.zip(after) {
        let microseconds = after.since(before) as f64 / 1e3 / (rate * (WARMUP + SECONDS)) as f64;
        bench.report.add(
            kind,
            RATE,
            Figure::lower("server cpu", "µs/op"),
            microseconds,
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_selected_with_and_without_the_prefix() {
        let names = |patterns: &[&str]| {
            let patterns: Vec<String> =
                patterns.iter().map(|&pattern| pattern.to_owned()).collect();
            select(&patterns)
        };
        assert_eq!(names(&[]).unwrap().len(), all().count());
        assert_eq!(
            names(&["ens-set", "kill"]).unwrap(),
            ["ens-set-leader", "ens-set-follower", "ens-kill"]
        );
        assert!(names(&["get-1x1"]).is_err());
    }
}
