//! Tests that each planted bug is found within a few seeds, by a rule that it breaks.

mod support;

use grevy_sim_recipes::{Bug, Options, Recipe, run};
use support::paused;

/// Number of seeds within which a bug must be found.
const SEEDS: u64 = 20;

/// Returns the first broken rule, with the seeds from 1 on. Many bugs have somebody wait for ever (R5),
/// which does not tell them apart, so later seeds decide then.
fn found(bug: Bug, recipe: Recipe) -> Option<&'static str> {
    (1..=SEEDS).find_map(|seed| {
        let options = Options {
            bug: Some(bug),
            ..Options::draw(recipe, seed)
        };
        let outcome = run(options, paused);
        let first = outcome.violations.first();
        let rule = first.map(|violation| violation.property);
        rule.filter(|rule| *rule != "R5")
    })
}

#[test]
fn every_bug_is_found() {
    for (bug, recipe) in Bug::ALL {
        let rules: &[&str] = match bug {
            Bug::TakesAnyName => &["R1"],
            // A process that does not ask the server again may begin while it is disconnected.
            Bug::TrustsThePredecessor => &["R1", "R3"],
            // A process that holds nothing does not lose it when its session ends.
            Bug::CountsBeforeItLeases => &["R1", "R3"],
            Bug::BelievesOnReconnect => &["R3"],
            Bug::PassesAtAnyEvent => &["R8"],
            Bug::TakesWhatIsGone => &["R9"],
            Bug::CountsAgain => &["R10"],
            Bug::MissesWhatWasMissed => &["R12"],
            Bug::CountsFromTheLoss => &["R14"],
            Bug::StaysAway => &["R11"],
            Bug::LosesWork => &["R16"],
        };
        let found = found(*bug, *recipe);
        assert!(
            found.is_some_and(|rule| rules.contains(&rule)),
            "{bug:?}: {found:?}"
        );
    }
}
