//! `beside` and `ens-beside`: measure gets and sets of ordinary clients beside clients that ask for much.

use super::ordinary::{self, GETS, SETS};
use super::{Bench, ready};
use crate::client::{
    Asker, Client, Crowd, Heavy, LARGEST, Large, audience, further, prepare, prepare_children,
};
use crate::clock::{self, SECOND};
use crate::failure::Result;
use crate::report::Figure;
use crate::server::{Ensemble, Kind, Target};
use std::collections::BTreeSet;
use std::iter::zip;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Number of addresses over which the neighbours are spread.
const PLACES: usize = 3;
/// Longest wait of a neighbour for an answer.
const PATIENCE: Duration = Duration::from_secs(60);
/// Number of children in the longest list. No limit of the server bounds an answer.
const MILLION: usize = 1_000_000;

/// Clients whose requests could disturb others.
#[derive(Clone, Copy, Debug)]
enum Neighbour {
    None,
    /// Sends the largest requests of a kind, one after another.
    Asks(Large),
    /// Has many connections, which are all busy.
    Crowd(Crowd),
    /// Has one busy writer, whose znode many connections watch.
    Watched,
    /// Opens sessions and leaves them.
    Reconnects,
    /// Lists a [`MILLION`] children in the named way. Comes last, so that the other lines have a small tree.
    ListsMillion(&'static str, Large),
}

impl Neighbour {
    const LONGEST_LISTS: [Self; 2] = [
        Self::ListsMillion("a million names", Large::Compared(Heavy::GetChildren)),
        Self::ListsMillion(
            "a million with data",
            Large::Further(&further::LIST_WITH_DATA),
        ),
    ];

    /// Returns the neighbours for a kind of server whose names contain one of the `parts`; all without any.
    fn chosen(kind: Kind, parts: &[String]) -> Vec<Self> {
        Large::all(kind == Kind::Grevy)
            .map(Neighbour::Asks)
            .chain(Crowd::ALL.map(Neighbour::Crowd))
            .chain([Neighbour::Reconnects, Neighbour::Watched])
            .chain(
                Self::LONGEST_LISTS
                    .into_iter()
                    .filter(|_| kind == Kind::Grevy),
            )
            .filter(|it| parts.is_empty() || parts.iter().any(|part| it.name().contains(part)))
            .collect()
    }

    const fn name(self) -> &'static str {
        match self {
            Neighbour::None => "nobody",
            Neighbour::Asks(work) => work.name(),
            Neighbour::Crowd(crowd) => crowd.name,
            Neighbour::Watched => audience::NAME,
            Neighbour::Reconnects => "new sessions",
            Neighbour::ListsMillion(name, _) => name,
        }
    }

    /// Sends requests until `stop` is true. Each of the neighbours at work has another `number`.
    fn disturb(self, number: usize, server: SocketAddr, stop: &AtomicBool) -> Result<()> {
        let keep_asking = |work, size| -> Result<()> {
            let mut asker = Asker::connect(server, work, size)?;
            while !stop.load(Ordering::Relaxed) {
                asker.repeat()?;
            }
            Ok(())
        };
        match self {
            Neighbour::None => {}
            Neighbour::Asks(work) => keep_asking(work, LARGEST)?,
            Neighbour::ListsMillion(_, work) => keep_asking(work, MILLION)?,
            Neighbour::Crowd(crowd) => crowd.run(server, || stop.load(Ordering::Relaxed))?,
            Neighbour::Watched => {
                let path = format!("/watched-{number}");
                audience::run(server, &path, || stop.load(Ordering::Relaxed))?;
            }
            Neighbour::Reconnects => {
                while !stop.load(Ordering::Relaxed) {
                    drop(Client::connect(server, PATIENCE)?);
                }
            }
        }
        Ok(())
    }
}

/// The servers to which the clients of a row connect.
struct Places {
    ordinary: Target,
    neighbours: [SocketAddr; PLACES],
}

/// Measures a single server.
pub fn measure(bench: &mut Bench<'_>, kind: Kind) -> Result<()> {
    let mut home = bench.launcher.home(kind, "beside", 1_000_000)?;
    if kind == Kind::Grevy {
        home.add(further::SETTINGS);
    }
    let mut child = home.start()?;
    drop(ready(&mut child)?);
    let places = Places {
        ordinary: child.target,
        neighbours: [child.target.address; PLACES],
    };
    measure_all(bench, kind, "beside", &places)?;
    child.stop()?;
    home.remove();
    Ok(())
}

/// Measures ordinary clients at a follower, while the neighbours are spread over all servers.
pub fn measure_ensemble(bench: &mut Bench<'_>, kind: Kind, row: &'static str) -> Result<()> {
    let mut ensemble = Ensemble::new(bench.launcher, kind, "beside")?.without_routine_snapshots();
    if kind == Kind::Grevy {
        ensemble.add(further::SETTINGS);
    }
    ensemble.start_all()?;
    let follower = ensemble.others(ensemble.leader()?)[0];
    let places = Places {
        ordinary: ensemble.target(follower),
        neighbours: std::array::from_fn(|member| ensemble.target(member).address),
    };
    measure_all(bench, kind, row, &places)?;
    ensemble.remove()
}

/// Measures ordinary clients alone, and beside each kind of neighbour.
fn measure_all(
    bench: &mut Bench<'_>,
    kind: Kind,
    row: &'static str,
    places: &Places,
) -> Result<()> {
    let chosen = Neighbour::chosen(kind, &bench.settings.neighbours);
    let also = match bench.settings.also.as_slice() {
        [] => Vec::new(),
        parts => Neighbour::chosen(kind, parts),
    };
    let mut client = Client::connect(places.ordinary.address, PATIENCE)?;
    let sizes = Crowd::ALL.map(|crowd| crowd.size);
    for size in sizes.into_iter().chain([LARGEST]).collect::<BTreeSet<_>>() {
        prepare(&mut client, size)?;
    }
    ordinary::prepare(&places.ordinary)?;
    // The first measurement only warms the server up.
    let mut is_warm = false;
    let mut has_million = false;
    for neighbour in [Neighbour::None; 2].into_iter().chain(chosen) {
        let mut neighbours = vec![neighbour; bench.settings.at_once];
        neighbours.extend(also.iter().flat_map(|&further| [further; PLACES]));
        if !has_million
            && neighbours
                .iter()
                .any(|it| matches!(it, Neighbour::ListsMillion(..)))
        {
            prepare_children(
                &mut Client::connect(places.ordinary.address, PATIENCE)?,
                MILLION,
            )?;
            has_million = true;
        }
        let latencies = beside(bench, places, &neighbours)?;
        if !std::mem::replace(&mut is_warm, true) {
            continue;
        }
        let figures = [
            Figure::lower(neighbour.name(), "ms, p99 of gets"),
            Figure::lower(neighbour.name(), "ms, p99 of sets"),
        ];
        for (figure, latency) in figures.into_iter().zip(latencies) {
            bench.report.add(kind, row, figure, latency);
        }
    }
    Ok(())
}

/// Measures ordinary clients beside `neighbours`. Returns the p99 of their gets and sets in ms.
fn beside(bench: &Bench<'_>, places: &Places, neighbours: &[Neighbour]) -> Result<[f64; 2]> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stop = &stop;
        let servers = places.neighbours.into_iter().cycle();
        let neighbours: Vec<_> = zip(neighbours, servers)
            .enumerate()
            .map(|(number, (it, server))| scope.spawn(move || it.disturb(number, server, stop)))
            .collect();
        let warm = clock::now() + SECOND;
        let end = warm + bench.settings.measure.as_nanos() as u64;
        let waits = ordinary::waits(&places.ordinary, [GETS, SETS], 0.99, warm, |now| now > end);
        stop.store(true, Ordering::Relaxed);
        for neighbour in neighbours {
            if let Ok(result) = neighbour.join() {
                result?;
            }
        }
        waits
    })
}
