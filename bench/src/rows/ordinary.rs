//! The ordinary clients, whose waits are measured beside others.

use crate::client::Client;
use crate::failure::Result;
use crate::load::fixed::{self, Stream, histogram};
use crate::load::{Mix, Work, closed, keys};
use crate::server::Target;
use std::time::Duration;

/// A kind of request, the number of these in a second, and the number of connections that send them.
pub type Habit = (Mix, u64, usize);

pub const GETS: Habit = (Mix::Get, 1000, 10);
pub const SETS: Habit = (Mix::Set, 200, 5);
/// Clients that pause for half a second after each get.
pub const RARE_GETS: Habit = (Mix::Get, 50, 25);

/// Number of znodes that these clients read and write.
const KEYS: u64 = 1000;

/// Creates the znodes.
pub fn prepare(target: &Target) -> Result<()> {
    let mut client = Client::connect(target.address, Duration::from_secs(60))?;
    keys::make_directories(&mut client, KEYS)?;
    closed::fill(target, KEYS).map(drop)
}

/// Sends requests until `done(now)` is true. Returns a quantile of the waits for each habit from the time `warm` on, in ms.
pub fn waits<const N: usize>(
    target: &Target,
    habits: [Habit; N],
    quantile: f64,
    warm: u64,
    done: impl FnMut(u64) -> bool,
) -> Result<[f64; N]> {
    let stream = |(mix, rate, connections)| Stream {
        work: Work::new(mix, KEYS, ""),
        rate,
        connections,
    };
    let ran = fixed::run(target, habits.map(stream).into(), warm, done)?;
    let wait = |samples| histogram(samples).quantile(quantile).unwrap_or_default() as f64 / 1e6;
    Ok(std::array::from_fn(|at| wait(&ran.samples[at])))
}
