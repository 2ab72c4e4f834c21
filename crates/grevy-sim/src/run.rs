//! Runs a world, and judges it.

use crate::checkers;
use crate::counts::Counts;
use crate::history::Violation;
use crate::options::Options;
use crate::world::World;
use std::cell::Cell;
use std::panic::AssertUnwindSafe;

/// Result of a run.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    /// Options of the run.
    pub options: Options,
    /// Counts of events in the run.
    pub counts: Counts,
    /// Hash of the trace.
    pub hash: u64,
    /// Violations that the checkers found.
    pub violations: Vec<Violation>,
    /// Reason why the run proves nothing, if too little happened.
    pub void: Option<&'static str>,
}

impl Outcome {
    /// Returns the command that repeats the run.
    pub fn replay(&self) -> String {
        let bug = self
            .options
            .bug
            .map_or(String::new(), |bug| format!(" --bug {}", bug.name()));
        format!("cargo xtask sim --seed {}{bug}", self.options.seed)
    }

    /// Describes the violations. The last line is the command that repeats the run.
    pub fn failure(&self) -> String {
        let mut text = format!("{:?}\n{}\n", self.options, self.counts);
        for violation in &self.violations {
            text += &format!("{} is broken: {}\n", violation.property, violation.what);
        }
        text + &self.replay()
    }
}

/// Runs a world with these options, and judges it.
pub fn run(options: Options) -> Outcome {
    play(options, World::run)
}

thread_local! {
    /// Whether this thread's runs print their events, whatever their options say.
    static PRINTS: Cell<bool> = const { Cell::new(false) };
}

/// Runs a scene that draws its own options. `print`: all events go to standard error.
pub(crate) fn with_trace(print: bool, scene: impl FnOnce() -> Outcome) -> Outcome {
    PRINTS.set(print);
    let outcome = scene();
    PRINTS.set(false);
    outcome
}

/// Runs a scene in a world with these options, and judges it.
pub fn play(mut options: Options, scene: impl FnOnce(&mut World)) -> Outcome {
    options.print |= PRINTS.get();
    let mut world = World::new(options.clone());
    let outcome = std::panic::catch_unwind(AssertUnwindSafe(|| scene(&mut world)));
    let history = &mut world.ctx.history;
    let mut counts = world.ctx.counts.clone();
    let mut violations = history.violations.clone();
    if let Err(panic) = outcome {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        violations.push(Violation {
            property: "S5",
            what: format!("a panic: {}", text.unwrap_or_default()),
        });
    }
    if violations.is_empty() && options.believes_zxids {
        violations = checkers::check(history, options.digest, &mut counts);
    }
    // The search knows only requests of clients, and a restore changes registers, too.
    if violations.is_empty() && history.restores.is_empty() {
        violations = checkers::linearizable::check(history, &mut counts);
    }
    let void = match () {
        () if counts.of("replies") < 20 => Some("fewer than 20 requests succeeded"),
        () if counts.of("transactions") < 10 => Some("fewer than 10 transactions"),
        () => None,
    };
    Outcome {
        options,
        counts,
        hash: world.ctx.trace.hash(),
        violations,
        void,
    }
}
