//! `beside`: measures gets and sets of ordinary clients beside clients that ask for much.

use super::{Bench, ready};
use crate::client::{Asker, Client, LARGEST, Large, further, prepare};
use crate::clock::{self, SECOND};
use crate::failure::Result;
use crate::load::fixed::{self, Stream, histogram};
use crate::load::{Mix, Work, closed, keys};
use crate::report::Figure;
use crate::server::{Kind, Target};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const ROW: &str = "beside";
/// Number of neighbours that send their requests at the same time.
const NEIGHBOURS: usize = 3;
/// Ordinary requests per second.
const GETS: u64 = 1000;
const SETS: u64 = 200;
/// Number of znodes that ordinary clients read and write.
const KEYS: u64 = 1000;
/// Longest wait of a neighbour for an answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// Clients whose requests could disturb others.
#[derive(Clone, Copy, Debug)]
enum Neighbour {
    None,
    /// Sends the largest requests of a kind, one after another.
    Asks(Large),
    /// Opens sessions and leaves them.
    Reconnects,
}

impl Neighbour {
    const fn name(self) -> &'static str {
        match self {
            Neighbour::None => "nobody",
            Neighbour::Asks(work) => work.name(),
            Neighbour::Reconnects => "new sessions",
        }
    }

    /// Sends requests until `stop` is true.
    fn disturb(self, target: &Target, stop: &AtomicBool) -> Result<()> {
        match self {
            Neighbour::None => {}
            Neighbour::Asks(work) => {
                let mut asker = Asker::connect(target.address, work, LARGEST)?;
                while !stop.load(Ordering::Relaxed) {
                    asker.repeat()?;
                }
            }
            Neighbour::Reconnects => {
                while !stop.load(Ordering::Relaxed) {
                    drop(Client::connect(target.address, PATIENCE)?);
                }
            }
        }
        Ok(())
    }
}

pub fn measure(bench: &mut Bench<'_>, kind: Kind) -> Result<()> {
    let mut home = bench.launcher.home(kind, "beside", 1_000_000)?;
    if kind == Kind::Grevy {
        home.add(further::SETTINGS);
    }
    let mut child = home.start()?;
    let mut client = ready(&mut child)?;
    let target = child.target;
    prepare(&mut client, LARGEST)?;
    keys::make_directories(&mut client, KEYS)?;
    closed::fill(&target, KEYS)?;
    let asks = Large::all(kind == Kind::Grevy).map(Neighbour::Asks);
    // The first measurement only warms the server up.
    let mut is_warm = false;
    for neighbour in [Neighbour::None, Neighbour::None]
        .into_iter()
        .chain(asks)
        .chain([Neighbour::Reconnects])
    {
        let latencies = beside(bench, &target, neighbour)?;
        if !std::mem::replace(&mut is_warm, true) {
            continue;
        }
        let figures = [
            Figure::lower(neighbour.name(), "ms, p99 of gets"),
            Figure::lower(neighbour.name(), "ms, p99 of sets"),
        ];
        for (figure, latency) in figures.into_iter().zip(latencies) {
            bench.report.add(kind, ROW, figure, latency);
        }
    }
    drop(client);
    child.stop()?;
    home.remove();
    Ok(())
}

/// Measures ordinary clients beside `neighbour`. Returns the p99 of their gets and sets in ms.
fn beside(bench: &Bench<'_>, target: &Target, neighbour: Neighbour) -> Result<[f64; 2]> {
    let stream = |mix, rate, connections| Stream {
        work: Work::new(mix, KEYS, ""),
        rate,
        connections,
    };
    let streams = vec![stream(Mix::Get, GETS, 10), stream(Mix::Set, SETS, 5)];
    let stop = AtomicBool::new(false);
    let ran = std::thread::scope(|scope| {
        let neighbours: Vec<_> = (0..NEIGHBOURS)
            .map(|_| scope.spawn(|| neighbour.disturb(target, &stop)))
            .collect();
        let warm = clock::now() + SECOND;
        let end = warm + bench.settings.measure.as_nanos() as u64;
        let ran = fixed::run(target, streams, warm, |now| now > end);
        stop.store(true, Ordering::Relaxed);
        for neighbour in neighbours {
            if let Ok(result) = neighbour.join() {
                result?;
            }
        }
        ran
    })?;
    let p99 = |samples| histogram(samples).quantile(0.99).unwrap_or_default() as f64 / 1e6;
    Ok([p99(&ran.samples[0]), p99(&ran.samples[1])])
}
