//! The ordinary clients, whose waits are measured beside others.

use crate::client::Client;
use crate::failure::Result;
use crate::load::fixed::{self, Stream, histogram};
use crate::load::{Mix, Work, closed, keys};
use crate::server::Target;
use std::time::Duration;

/// Requests per second.
const GETS: u64 = 1000;
const SETS: u64 = 200;
/// Number of znodes that these clients read and write.
const KEYS: u64 = 1000;

/// Creates the znodes.
pub fn prepare(target: &Target) -> Result<()> {
    let mut client = Client::connect(target.address, Duration::from_secs(60))?;
    keys::make_directories(&mut client, KEYS)?;
    closed::fill(target, KEYS).map(drop)
}

/// Sends requests until `done(now)` is true. Returns a quantile of the waits of gets and of sets from the time `warm` on, in ms.
pub fn waits(
    target: &Target,
    quantile: f64,
    warm: u64,
    done: impl FnMut(u64) -> bool,
) -> Result<[f64; 2]> {
    let stream = |mix, rate, connections| Stream {
        work: Work::new(mix, KEYS, ""),
        rate,
        connections,
    };
    let streams = vec![stream(Mix::Get, GETS, 10), stream(Mix::Set, SETS, 5)];
    let ran = fixed::run(target, streams, warm, done)?;
    let wait = |samples| histogram(samples).quantile(quantile).unwrap_or_default() as f64 / 1e6;
    Ok([wait(&ran.samples[0]), wait(&ran.samples[1])])
}
