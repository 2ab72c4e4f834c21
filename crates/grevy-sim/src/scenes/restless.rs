//! Clients move, close their sessions and are replaced all the time. Other runs have few sessions, so their faults
//! hardly ever meet the beginning, the upgrade or the end of one.

use super::routes::{self, Sessions};
use super::turmoil;
use crate::options::Options;
use crate::random::Random;
use crate::run::{Outcome, run};

/// The faults around restless clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unrest {
    /// The faults of a random run.
    Faults,
    /// Faults at single steps of elections.
    Turmoil,
    /// Observers change their masters.
    ChangingMasters,
}

impl Unrest {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Faults, Self::Turmoil, Self::ChangingMasters];
}

/// Runs the scene. Most runs have local sessions that are upgraded, and learners that often get snapshots.
pub fn restless_clients(seed: u64, unrest: Unrest) -> Outcome {
    let mut options = match unrest {
        Unrest::Faults => Options::ensemble(seed),
        Unrest::Turmoil => turmoil::draw(seed),
        Unrest::ChangingMasters => routes::draw(seed, Sessions::Upgraded, None),
    };
    let random = &mut Random::new(seed ^ 0x4e57);
    options.restless = *random.pick(&[2, 5, 15]);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.local_sessions = random.percent(75);
        ensemble.upgrades = random.percent(90);
        ensemble.always_snapshot |= random.one_in(3);
    }
    match unrest {
        Unrest::Faults => run(options),
        Unrest::Turmoil => turmoil::run(options, false),
        Unrest::ChangingMasters => routes::run(options),
    }
}
