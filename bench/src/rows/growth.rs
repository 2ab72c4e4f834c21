//! `growth`: measures how the processor time of a request grows with its size.

use super::{Bench, ready};
use crate::client::{Asker, LARGEST, Large, further, prepare};
use crate::clock;
use crate::failure::Result;
use crate::report::Figure;
use crate::server::{Kind, Target};

const ROW: &str = "growth";
/// Sizes of three orders of magnitude.
const SIZES: [usize; 4] = [LARGEST / 1000, LARGEST / 100, LARGEST / 10, LARGEST];
/// Number of requests of each size that are measured.
const ROUNDS: usize = 20;
/// Number of requests before, for which the Java virtual machine compiles the code.
const WARMUP: usize = 10;

pub fn measure(bench: &mut Bench<'_>, kind: Kind) -> Result<()> {
    let mut home = bench.launcher.home(kind, "growth", 1_000_000)?;
    if kind == Kind::Grevy {
        home.add(further::SETTINGS);
    }
    let mut child = home.start()?;
    let mut client = ready(&mut child)?;
    for size in SIZES {
        prepare(&mut client, size)?;
    }
    for work in Large::all(kind == Kind::Grevy) {
        let mut costs = Vec::new();
        for size in SIZES {
            // A session of its own, so that ephemeral znodes and watches end with it.
            let mut asker = Asker::connect(child.target.address, work, size)?;
            costs.push(cost(&child.target, &mut asker)?);
        }
        let exponents: Vec<f64> = costs
            .windows(2)
            .map(|pair| (pair[1] / pair[0]).log10())
            .collect();
        let steepest = exponents.into_iter().fold(f64::NEG_INFINITY, f64::max);
        let largest = costs[SIZES.len() - 1] / 1e6;
        let name = work.name();
        for (figure, value) in [
            (Figure::lower(name, "ms at the largest"), largest),
            (Figure::lower(name, "exponent"), steepest),
        ] {
            bench.report.add(kind, ROW, figure, value);
        }
    }
    drop(client);
    child.stop()?;
    home.remove();
    Ok(())
}

/// Nanoseconds of the server's processor time for one repetition of the work.
fn cost(target: &Target, asker: &mut Asker) -> Result<f64> {
    (0..WARMUP).try_for_each(|_| asker.repeat())?;
    let (start, before) = (clock::now(), target.cpu()?);
    (0..ROUNDS).try_for_each(|_| asker.repeat())?;
    let nanoseconds = match before.zip(target.cpu()?) {
        Some((before, after)) => after.since(before),
        // The process is not known.
        None => clock::now() - start,
    };
    Ok(nanoseconds as f64 / ROUNDS as f64)
}
