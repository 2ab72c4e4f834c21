//! The rows of the table, grouped by the server that they share.

mod back;
mod backup;
mod beside;
mod clickhouse;
mod disk;
pub mod ensemble;
mod fleet;
mod floor;
mod growth;
mod million;
mod ordinary;
mod scrape;
mod sessions;
mod start;
mod statistics;
mod throughput;
mod tls;
mod watchers;

use crate::client::{Client, first_read};
use crate::clock::{self, SECOND};
use crate::failure::{Failure, Result};
use crate::histogram::Histogram;
use crate::load::Mix;
use crate::perf::Perf;
use crate::process_stat::Machine;
use crate::report::{Figure, Report};
use crate::server::{Child, Kind, Launcher};
use std::time::Duration;

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub name: &'static str,
    pub about: &'static str,
    work: RowWork,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RowWork {
    Throughput {
        mix: Mix,
        connections: usize,
        depth: usize,
    },
    DiskSync,
    EmptyStart,
    MillionLoad,
    MillionRestart,
    MillionSet,
    MillionSnapshot,
    Sessions,
    Watchers,
    Beside,
    Fleet,
    Growth,
    Statistics,
    Scrape,
    Backup,
    ClickHouse,
    Tls,
    ComingBack,
}

/// Sizes and durations, which are the same for all servers of a run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Duration of each throughput row.
    pub measure: Duration,
    pub warmup: Duration,
    /// Number of znodes in the throughput rows.
    pub keys: u64,
    /// Number of znodes in the million rows, in millions.
    pub millions: u64,
    pub sessions: usize,
    pub watchers: usize,
    /// Parts of the names of the neighbours in `beside`. Empty: all neighbours.
    pub neighbours: Vec<String>,
    /// Number of neighbours that send at the same time.
    pub at_once: usize,
    /// Parts of the names of further neighbours, which send in every line of `beside`.
    pub also: Vec<String>,
    /// Writes per second in `million-set`.
    pub rate: u64,
    /// Longest wait before each measurement until other processes are idle.
    pub wait_idle: Duration,
    /// Number of attempts to measure a throughput row without disturbance by others.
    pub attempts: usize,
}

/// Share of a core that other processes may use before their disturbance is reported.
const DISTURBING: f64 = 0.25;

/// State for measuring a group of rows.
pub struct Bench<'a> {
    pub settings: &'a Settings,
    pub launcher: &'a Launcher,
    pub report: &'a mut Report,
    pub perf: Perf,
    /// Failures so far.
    pub failed: Vec<String>,
    /// Groups of rows that other processes disturbed.
    pub disturbed: Vec<String>,
}

const fn throughput(
    name: &'static str,
    about: &'static str,
    mix: Mix,
    connections: usize,
    depth: usize,
) -> Row {
    Row {
        name,
        about,
        work: RowWork::Throughput {
            mix,
            connections,
            depth,
        },
    }
}

const fn row(name: &'static str, about: &'static str, work: RowWork) -> Row {
    Row { name, about, work }
}

/// All rows in the order of measuring and printing.
pub const ALL: [Row; 34] = [
    throughput(
        "get-1x1",
        "getData, 1 connection, 1 in flight",
        Mix::Get,
        1,
        1,
    ),
    throughput(
        "get-10x1",
        "getData, 10 connections, 1 in flight on each",
        Mix::Get,
        10,
        1,
    ),
    throughput(
        "get-100x1",
        "getData, 100 connections, 1 in flight on each",
        Mix::Get,
        100,
        1,
    ),
    throughput(
        "get-1x100",
        "getData, 1 connection, 100 in flight",
        Mix::Get,
        1,
        100,
    ),
    throughput(
        "get-10x100",
        "getData, 10 connections, 100 in flight on each",
        Mix::Get,
        10,
        100,
    ),
    throughput(
        "set-1x1",
        "setData, 1 connection, 1 in flight",
        Mix::Set,
        1,
        1,
    ),
    throughput(
        "set-10x1",
        "setData, 10 connections, 1 in flight on each",
        Mix::Set,
        10,
        1,
    ),
    throughput(
        "set-100x1",
        "setData, 100 connections, 1 in flight on each",
        Mix::Set,
        100,
        1,
    ),
    throughput(
        "set-10x100",
        "setData, 10 connections, 100 in flight on each",
        Mix::Set,
        10,
        100,
    ),
    throughput(
        "mixed-1x1",
        "90 % getData, 10 % setData; 1 connection, 1 in flight",
        Mix::Mixed,
        1,
        1,
    ),
    throughput(
        "mixed-10x1",
        "90/10, 10 connections, 1 in flight on each",
        Mix::Mixed,
        10,
        1,
    ),
    throughput(
        "mixed-100x1",
        "90/10, 100 connections, 1 in flight on each",
        Mix::Mixed,
        100,
        1,
    ),
    throughput(
        "mixed-1x100",
        "90/10, 1 connection, 100 in flight",
        Mix::Mixed,
        1,
        100,
    ),
    throughput(
        "mixed-10x100",
        "90/10, 10 connections, 100 in flight on each",
        Mix::Mixed,
        10,
        100,
    ),
    throughput(
        "mixed-100x100",
        "90/10, 100 connections, 100 in flight on each",
        Mix::Mixed,
        100,
        100,
    ),
    throughput(
        "create-1x1",
        "create, 1 connection, 1 in flight",
        Mix::Create,
        1,
        1,
    ),
    throughput(
        "create-10x100",
        "create, 10 connections, 100 in flight on each",
        Mix::Create,
        10,
        100,
    ),
    row(
        "disk-sync",
        "append 200 bytes and fdatasync, without a server",
        RowWork::DiskSync,
    ),
    row(
        "start-empty",
        "from exec to the first read, nothing on disk",
        RowWork::EmptyStart,
    ),
    row(
        "million-load",
        "create a million znodes; memory for them",
        RowWork::MillionLoad,
    ),
    row(
        "million-restart",
        "restart with a million znodes: from exec to the first read; memory",
        RowWork::MillionRestart,
    ),
    row(
        "million-set",
        "setData on a million znodes at a fixed rate",
        RowWork::MillionSet,
    ),
    row(
        "million-snapshot",
        "getData and setData during a snapshot of a million znodes",
        RowWork::MillionSnapshot,
    ),
    row(
        "idle-sessions",
        "10,000 sessions opened in one burst, then idle",
        RowWork::Sessions,
    ),
    row(
        "watchers",
        "one setData with 10,000 watchers on 10,000 connections",
        RowWork::Watchers,
    ),
    row(
        "beside",
        "gets and sets of ordinary clients beside three that send the largest requests",
        RowWork::Beside,
    ),
    row(
        "fleet",
        "the longest get and set while 10,000 other clients connect, write, leave or expire together",
        RowWork::Fleet,
    ),
    row(
        "growth",
        "processor time of large requests, and the exponent with which the time grows with the size",
        RowWork::Growth,
    ),
    row(
        "statistics",
        "what the statistics about the load cost a request (Grevy only)",
        RowWork::Statistics,
    ),
    row(
        "scrape",
        "answering Prometheus with 10,000 sessions open (Grevy only)",
        RowWork::Scrape,
    ),
    row(
        "backup",
        "gets and sets while a backup of a million znodes is taken, and without one (Grevy only)",
        RowWork::Backup,
    ),
    row(
        "clickhouse",
        "reading and dropping a replicated table's state with and without Keeper's requests (Grevy only)",
        RowWork::ClickHouse,
    ),
    row(
        "tls",
        "processor time for each request and handshake with TLS; 1,000 clients that come back at once",
        RowWork::Tls,
    ),
    row(
        "coming-back",
        "a client with a copy of 100,000 znodes after a restart of its server: asks what has changed, or \
         reads all (Grevy only)",
        RowWork::ComingBack,
    ),
];

/// Returns the rows whose names match one of `patterns`: the whole name, or the part before a dash.
/// Returns all rows if there are no patterns.
pub fn select(patterns: &[String]) -> Result<Vec<Row>> {
    let fits = |row: &Row, pattern: &str| {
        row.name == pattern
            || row
                .name
                .strip_prefix(pattern)
                .is_some_and(|rest| rest.starts_with('-'))
    };
    if let Some(stranger) = patterns
        .iter()
        .find(|pattern| !ALL.iter().any(|row| fits(row, pattern)))
    {
        return Err(Failure::new(format!(
            "there is no row {stranger}; see `list`"
        )));
    }
    let wanted =
        |row: &&Row| patterns.is_empty() || patterns.iter().any(|pattern| fits(row, pattern));
    Ok(ALL.iter().filter(wanted).copied().collect())
}

impl Bench<'_> {
    /// Measures `rows` with each of `kinds`, group by group, one server after another.
    pub fn run(&mut self, rows: &[Row], kinds: &[Kind]) {
        let of = |fits: &dyn Fn(RowWork) -> bool| -> Vec<Row> {
            rows.iter().filter(|row| fits(row.work)).copied().collect()
        };
        let throughput = of(&|work| matches!(work, RowWork::Throughput { .. }));
        let million = of(&|work| {
            use RowWork::*;
            matches!(
                work,
                MillionLoad | MillionRestart | MillionSet | MillionSnapshot
            )
        });
        let has = |work: RowWork| rows.iter().any(|row| row.work == work);
        if has(RowWork::DiskSync) {
            self.attempt("disk-sync", Kind::Echo, disk::measure);
        }
        for &kind in kinds {
            if !throughput.is_empty() {
                self.attempt("throughput", kind, |bench| {
                    throughput::measure(bench, kind, &throughput)
                });
            }
        }
        for &kind in kinds {
            if has(RowWork::EmptyStart) && matches!(kind, Kind::Java | Kind::Grevy) {
                self.attempt("start-empty", kind, |bench| start::measure(bench, kind));
            }
        }
        for &kind in kinds {
            if !million.is_empty() {
                self.attempt("million", kind, |bench| {
                    million::measure(bench, kind, &million)
                });
            }
        }
        for &kind in kinds {
            if has(RowWork::Sessions) {
                self.attempt("idle-sessions", kind, |bench| {
                    sessions::measure(bench, kind)
                });
            }
        }
        for &kind in kinds {
            if has(RowWork::Watchers) {
                self.attempt("watchers", kind, |bench| watchers::measure(bench, kind));
            }
        }
        for &kind in kinds {
            if has(RowWork::Beside) && kind != Kind::Echo {
                self.attempt("beside", kind, |bench| beside::measure(bench, kind));
            }
        }
        for &kind in kinds {
            if has(RowWork::Fleet) && matches!(kind, Kind::Java | Kind::Grevy) {
                self.attempt("fleet", kind, |bench| fleet::measure(bench, kind));
            }
        }
        for &kind in kinds {
            if has(RowWork::Growth) && kind != Kind::Echo {
                self.attempt("growth", kind, |bench| growth::measure(bench, kind));
            }
        }
        for &kind in kinds {
            if has(RowWork::Tls) && matches!(kind, Kind::Java | Kind::Grevy) {
                self.attempt("tls", kind, |bench| tls::measure(bench, kind));
            }
        }
        for &kind in kinds.iter().filter(|kind| **kind == Kind::Grevy) {
            if has(RowWork::Statistics) {
                self.attempt("statistics", kind, |bench| statistics::measure(bench, kind));
            }
            if has(RowWork::Scrape) {
                self.attempt("scrape", kind, |bench| scrape::measure(bench, kind));
            }
            if has(RowWork::Backup) {
                self.attempt("backup", kind, |bench| backup::measure(bench, kind));
            }
            if has(RowWork::ClickHouse) {
                self.attempt("clickhouse", kind, |bench| clickhouse::measure(bench, kind));
            }
            if has(RowWork::ComingBack) {
                self.attempt("coming-back", kind, |bench| back::measure(bench, kind));
            }
        }
    }

    /// Reports three quantiles of a histogram, in microseconds.
    fn add_latencies(&mut self, kind: Kind, row: &'static str, latency: &Histogram) {
        const FIGURES: [(f64, Figure); 3] = [
            (0.5, Figure::lower("p50", "µs")),
            (0.99, Figure::lower("p99", "µs")),
            (0.999, Figure::lower("p99.9", "µs")),
        ];
        for (quantile, figure) in FIGURES {
            if let Some(nanoseconds) = latency.quantile(quantile) {
                self.report.add(kind, row, figure, nanoseconds as f64 / 1e3);
            }
        }
    }

    /// Waits until the processor is idle, at most as long as the settings allow.
    fn wait_until_idle(&self) {
        const LOOK: Duration = Duration::from_millis(500);
        let deadline = clock::now() + self.settings.wait_idle.as_nanos() as u64;
        while clock::now() < deadline {
            let before = Machine::now();
            std::thread::sleep(LOOK);
            let busy = Machine::now().busy_since(before);
            if busy < LOOK.as_nanos() as u64 / 10 {
                return;
            }
        }
    }

    /// Measures one group. Prints and records a failure, so that the other groups can follow.
    fn attempt(&mut self, what: &str, kind: Kind, measure: impl FnOnce(&mut Self) -> Result<()>) {
        eprintln!("{what}, {kind}:");
        self.wait_until_idle();
        let (start, before) = (clock::now(), Machine::now());
        if let Err(error) = measure(self) {
            eprintln!("    FAILED: {error}");
            self.failed.push(format!("{what}, {kind}: {error}"));
        }
        let others = Machine::now().others_since(before) as f64 / (clock::now() - start) as f64;
        eprintln!("    other processes used {:.0} % of a core", others * 100.0);
        // Ignores servers that were already running, because they count as other processes. The
        // throughput rows check for disturbance themselves.
        if others > DISTURBING && what != "throughput" && !matches!(kind, Kind::Address { .. }) {
            self.disturbed
                .push(format!("{what}, {kind}: {:.0} % of a core", others * 100.0));
        }
    }
}

/// Waits until a started server answers a read of the root, and opens a session.
fn ready(child: &mut Child) -> Result<Client> {
    seconds_to_first_read(
        child,
        "/",
        Duration::from_millis(10),
        Duration::from_secs(60),
    )?;
    Client::connect(child.target.address, Duration::from_secs(30))
}

/// Waits until a started server answers a read. Returns the seconds since its start.
fn seconds_to_first_read(
    child: &mut Child,
    path: &str,
    pause: Duration,
    patience: Duration,
) -> Result<f64> {
    let (address, started) = (child.target.address, child.started);
    let read = first_read(address, path, pause, patience, || child.check())?;
    Ok((read - started) as f64 / SECOND as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_selected_by_name_or_group() {
        let names = |patterns: &[&str]| -> Vec<&str> {
            let patterns: Vec<String> =
                patterns.iter().map(|&pattern| pattern.to_owned()).collect();
            select(&patterns)
                .unwrap()
                .iter()
                .map(|row| row.name)
                .collect()
        };
        assert_eq!(names(&[]).len(), ALL.len());
        assert_eq!(
            names(&["set-1x1", "create"]),
            ["set-1x1", "create-1x1", "create-10x100"]
        );
        assert_eq!(names(&["watchers"]), ["watchers"]);
        assert!(select(&["nothing".to_owned()]).is_err());
    }
}
