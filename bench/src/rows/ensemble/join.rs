//! Measures how long an empty server takes to join an ensemble, and whether clients feel that.

use super::PATIENCE;
use crate::client::{Client, first_read};
use crate::clock::{self, SECOND};
use crate::failure::{Failure, Result};
use crate::load::fixed::{self, Ran, Stream};
use crate::load::{Mix, Work, closed, keys};
use crate::report::Figure;
use crate::rows::Bench;
use crate::server::{Ensemble, Kind, Target};
use std::net::SocketAddr;
use std::time::Duration;

/// The server that joins.
const NEW: usize = 2;
/// Time limit for a new server to get all data.
const JOIN_PATIENCE: Duration = Duration::from_secs(300);
/// Joins under load. One pause of a virtual machine decides the p99.9 of one.
const ROUNDS: usize = 3;
/// Shortest measurement without a join.
const LEAST: u64 = 5 * SECOND;

const DURING: [Figure; 3] = [
    Figure::lower("set p99 during", "µs"),
    Figure::lower("set p99.9 during", "µs"),
    Figure::lower("set worst during", "µs"),
];
const OUTSIDE: [Figure; 3] = [
    Figure::lower("set p99 outside", "µs"),
    Figure::lower("set p99.9 outside", "µs"),
    Figure::lower("set worst outside", "µs"),
];

/// Measures the time to the new server's first answer in an idle ensemble.
pub fn idle(bench: &mut Bench<'_>, kind: Kind, row: &'static str) -> Result<()> {
    let mut ensemble = Ensemble::new(bench.launcher, kind, row)?;
    let count = fill_pair(bench, &mut ensemble)?;
    bench.wait_until_idle();
    ensemble.start(NEW)?;
    let (address, started) = (ensemble.target(NEW).address, ensemble.started(NEW)?);
    let read = await_data(address, count, || ensemble.started(NEW).map(drop))?;
    add_time(bench, kind, row, read - started);
    ensemble.remove()
}

/// Measures sets at the leader while a server joins, for equally long after the join, and at the floor.
pub fn under_load(bench: &mut Bench<'_>, kind: Kind, row: &'static str) -> Result<()> {
    // Three servers would write snapshots to one disk all the time. `million-snapshot` measures those.
    let mut ensemble = Ensemble::new(bench.launcher, kind, row)?.without_routine_snapshots();
    let count = fill_pair(bench, &mut ensemble)?;
    let leader = ensemble.target(ensemble.leader()?);
    let rate = bench.settings.rate;
    let sets = || Stream {
        work: Work::new(Mix::Set, count, ""),
        rate,
        connections: 10,
    };
    for _ in 0..ROUNDS {
        ensemble.empty(NEW)?;
        // Lets the disk finish the deletion, which is no part of a join.
        run_for(&leader, sets(), LEAST)?;
        let (during, took) = join(&mut ensemble, &leader, sets(), count)?;
        add_time(bench, kind, row, took);
        add_latencies(bench, kind, row, DURING, &during);
        let length = took.max(LEAST);
        let outside = run_for(&leader, sets(), length)?;
        add_latencies(bench, kind, row, OUTSIDE, &outside);

        let mut floor = Ensemble::new(bench.launcher, Kind::Echo, "same-load")?;
        floor.start_all()?;
        bench.wait_until_idle();
        let alone = run_for(&floor.target(floor.leader()?), sets(), length)?;
        floor.remove()?;
        for figures in [DURING, OUTSIDE] {
            add_latencies(bench, Kind::Echo, row, figures, &alone);
        }
    }
    ensemble.remove()
}

/// Starts the two other servers and fills them. Returns the number of their znodes.
fn fill_pair(bench: &Bench<'_>, ensemble: &mut Ensemble) -> Result<u64> {
    let pair = ensemble.others(NEW);
    for &member in &pair {
        ensemble.start(member)?;
    }
    ensemble.await_serving(&pair)?;
    let count = bench.settings.millions * 1_000_000;
    let target = ensemble.target(ensemble.leader()?);
    keys::make_directories(&mut Client::connect(target.address, PATIENCE)?, count)?;
    closed::fill(&target, count)?;
    Ok(count)
}

/// Starts the new server, and runs `sets` until its first answer. Also returns the time of the join, in ns.
fn join(ensemble: &mut Ensemble, leader: &Target, sets: Stream, count: u64) -> Result<(Ran, u64)> {
    ensemble.start(NEW)?;
    let (address, started) = (ensemble.target(NEW).address, ensemble.started(NEW)?);
    std::thread::scope(|scope| {
        let probe = scope.spawn(|| await_data(address, count, || ensemble.started(NEW).map(drop)));
        let ran = fixed::run(leader, vec![sets], started, |_| probe.is_finished())?;
        let read = probe.join();
        let read = read.map_err(|_| Failure::new("the wait for the new server has panicked"))??;
        Ok((ran, read - started))
    })
}

/// Waits until a server answers a read of the last znode, and returns that time. An error of `check` ends the wait.
fn await_data(server: SocketAddr, count: u64, check: impl FnMut() -> Result<()>) -> Result<u64> {
    let look = Duration::from_millis(5);
    first_read(server, &keys::key(count - 1), look, JOIN_PATIENCE, check)
}

/// Runs `sets` for `length` ns, behind one second that does not count.
fn run_for(target: &Target, sets: Stream, length: u64) -> Result<Ran> {
    let warm = clock::now() + SECOND;
    fixed::run(target, vec![sets], warm, |now| now >= warm + length)
}

fn add_time(bench: &mut Bench<'_>, kind: Kind, row: &'static str, nanoseconds: u64) {
    let seconds = nanoseconds as f64 / SECOND as f64;
    let figure = Figure::lower("first read", "s");
    bench.report.add(kind, row, figure, seconds);
}

fn add_latencies(
    bench: &mut Bench<'_>,
    kind: Kind,
    row: &'static str,
    figures: [Figure; 3],
    ran: &Ran,
) {
    let latencies = fixed::histogram(ran.samples.iter().flatten());
    for (figure, quantile) in figures.into_iter().zip([0.99, 0.999, 1.0]) {
        if let Some(nanoseconds) = latencies.quantile(quantile) {
            bench
                .report
                .add(kind, row, figure, nanoseconds as f64 / 1e3);
        }
    }
}
