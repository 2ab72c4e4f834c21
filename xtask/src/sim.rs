//! `cargo xtask sim`: runs the simulation with many seeds, or one seed in detail.

use grevy_sim::counts::Counts;
use grevy_sim::scenes::Scene;
use grevy_sim::{Bug, Options, Outcome};
use grevy_sim_recipes::Recipe;
use std::process::ExitCode;
use std::time::{Duration, Instant};

const USAGE: &str = "\
usage: cargo xtask sim [KIND] [--minutes N | --seeds N] [--from SEED] [--bug NAME] [--keep-going]
       cargo xtask sim [KIND] --seed SEED [--trace] [--bug NAME]
KIND:  --turmoil | --scenes [--scene NAME] | --recipes [--recipe NAME]

Runs the simulation with one seed after another, until the time is up or a run fails.
  --turmoil      aim many faults at single steps of elections
  --scenes       play the scenes, one for each seed
  --scene NAME   play only the scenes whose names begin like this
  --recipes      simulate recipes and servers, instead of servers alone
  --recipe NAME  simulate one recipe, such as Lock; all in turn if not given
  --minutes N    run for N minutes; 1 if not given
  --seeds N      run N seeds instead
  --from SEED    start with this seed; taken from the clock if not given
  --seed SEED    run only this seed, twice, to check that both runs are the same
  --trace        print all events on standard error
  --bug NAME     plant this bug
  --keep-going   continue after a failure";

struct Args {
    kind: Kind,
    minutes: f64,
    seeds: Option<u64>,
    from: Option<u64>,
    seed: Option<u64>,
    trace: bool,
    keep_going: bool,
}

/// Kinds of simulations.
enum Kind {
    Servers(Option<Bug>),
    Turmoil(Option<Bug>),
    Scenes(Vec<Scene>),
    Recipes(Option<Recipe>, Option<grevy_sim_recipes::Bug>),
}

/// The result of a run.
struct Report {
    seed: u64,
    drawn: String,
    counts: Counts,
    hash: u64,
    void: Option<String>,
    /// Short descriptions of the broken guarantees.
    broken: Vec<String>,
    /// Full report about the broken guarantees.
    failure: String,
}

impl From<Outcome> for Report {
    fn from(outcome: Outcome) -> Self {
        Self {
            seed: outcome.options.seed,
            drawn: format!("{:?}", outcome.options),
            failure: outcome.failure(),
            broken: in_short(&outcome.violations),
            counts: outcome.counts,
            hash: outcome.hash,
            void: outcome.void.map(str::to_owned),
        }
    }
}

impl Kind {
    fn run(&self, seed: u64, print: bool) -> Report {
        match self {
            Self::Servers(bug) => Report::from(grevy_sim::run(Options {
                bug: *bug,
                print,
                ..Options::draw(seed)
            })),
            Self::Turmoil(bug) => {
                let mut report = Report::from(grevy_sim::scenes::turmoil(seed, *bug, print));
                // The text ends with the command that repeats the run.
                report.failure += " --turmoil";
                report
            }
            Self::Scenes(scenes) => {
                let (name, outcome) = Scene::run_one_of(scenes, seed, print);
                let mut report = Report::from(outcome);
                report.failure += &format!(" --scene {name}");
                // Scenes check by themselves that their story has happened, and many need few requests.
                report.void = None;
                for broken in &mut report.broken {
                    *broken = format!("{name}: {broken}");
                }
                report
            }
            Self::Recipes(recipe, bug) => {
                let recipe = recipe.unwrap_or(Recipe::of_seed(seed));
                let mut options = grevy_sim_recipes::Options::draw(recipe, seed);
                options.bug = *bug;
                options.world.print = print;
                let outcome = grevy_sim_recipes::run(options, paused_runtime);
                Report {
                    seed,
                    drawn: format!("{:?}", outcome.options),
                    failure: outcome.failure(),
                    broken: in_short(&outcome.violations),
                    counts: outcome.counts,
                    hash: outcome.hash,
                    void: outcome.void,
                }
            }
        }
    }
}

fn in_short(violations: &[grevy_sim::history::Violation]) -> Vec<String> {
    let short = |what: &str| what.chars().take(300).collect::<String>();
    let violations = violations.iter();
    violations
        .map(|violation| format!("{} {}", violation.property, short(&violation.what)))
        .collect()
}

/// Makes a runtime whose clock advances only when all tasks are idle.
fn paused_runtime() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build();
    runtime.expect("a runtime without input and output")
}

/// Runs the simulations that `args` describe.
pub fn main(args: Vec<String>) -> ExitCode {
    let args = match parse(&args) {
        Ok(args) => args,
        Err(what) => {
            eprintln!("{what}\n{USAGE}");
            return ExitCode::FAILURE;
        }
    };
    match args.seed {
        Some(seed) => one(seed, &args),
        None => many(&args),
    }
}

fn parse(args: &[String]) -> Result<Args, String> {
    let (mut turmoil, mut recipes, mut recipe, mut bug) = (false, false, None, None);
    let (mut scenes, mut scene) = (false, None);
    let mut parsed = Args {
        kind: Kind::Servers(None),
        minutes: 1.0,
        seeds: None,
        from: None,
        seed: None,
        trace: false,
        keep_going: false,
    };
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or(format!("{arg} needs a value"));
        let number = |text: &String| text.parse().map_err(|_| format!("{text} is not a number"));
        match &**arg {
            "--minutes" => {
                let text = value()?;
                parsed.minutes = text
                    .parse()
                    .map_err(|_| format!("{text} is not a number"))?;
            }
            "--seeds" => parsed.seeds = Some(number(value()?)?),
            "--from" => parsed.from = Some(number(value()?)?),
            "--seed" => parsed.seed = Some(number(value()?)?),
            "--trace" => parsed.trace = true,
            "--keep-going" => parsed.keep_going = true,
            "--turmoil" => turmoil = true,
            "--scenes" => scenes = true,
            "--scene" => scene = Some(value()?),
            "--recipes" => recipes = true,
            "--recipe" => recipe = Some(value()?),
            "--bug" => bug = Some(value()?),
            _ => return Err(format!("unknown argument {arg}")),
        }
    }
    let (scenes, recipes) = (scenes || scene.is_some(), recipes || recipe.is_some());
    parsed.kind = match (turmoil, scenes, recipes) {
        (false, false, false) => Kind::Servers(bug_of(bug)?),
        (true, false, false) => Kind::Turmoil(bug_of(bug)?),
        (false, true, false) if bug.is_some() => {
            return Err("only tests plant bugs in scenes; leave --bug out".to_owned());
        }
        (false, true, false) => scenes_of(scene.map_or("", String::as_str))?,
        (false, false, true) => recipes_of(recipe, bug)?,
        _ => return Err("choose only one of --turmoil, --scenes and --recipes".to_owned()),
    };
    Ok(parsed)
}

fn bug_of(name: Option<&String>) -> Result<Option<Bug>, String> {
    let names = || Bug::ALL.iter().map(|bug| bug.name());
    name.map(|name| Bug::parse(name).ok_or_else(|| none_of(name, names())))
        .transpose()
}

fn scenes_of(prefix: &str) -> Result<Kind, String> {
    let names = || Scene::named("").into_iter().map(|it| it.name.to_owned());
    let scenes = Scene::named(prefix);
    match scenes.is_empty() {
        true => Err(none_of(prefix, names())),
        false => Ok(Kind::Scenes(scenes)),
    }
}

fn recipes_of(recipe: Option<&String>, bug: Option<&String>) -> Result<Kind, String> {
    let recipe = match recipe {
        Some(name) => Some(Recipe::parse(name).ok_or_else(|| {
            let names = Recipe::ALL.iter().map(|recipe| recipe.name());
            none_of(name, names)
        })?),
        None => None,
    };
    let Some(name) = bug else {
        return Ok(Kind::Recipes(recipe, None));
    };
    let (bug, of) = grevy_sim_recipes::Bug::parse(name).ok_or_else(|| {
        let bugs = grevy_sim_recipes::Bug::ALL.iter();
        none_of(name, bugs.map(|(bug, _)| bug.name()))
    })?;
    Ok(Kind::Recipes(Some(recipe.unwrap_or(of)), Some(bug)))
}

fn none_of(name: &str, names: impl Iterator<Item = String>) -> String {
    let names: Vec<String> = names.collect();
    format!("{name} is unknown; choose one of {}", names.join(", "))
}

fn one(seed: u64, args: &Args) -> ExitCode {
    let first = args.kind.run(seed, args.trace);
    println!("{}", first.drawn);
    let second = args.kind.run(seed, false);
    println!("{}\ntrace hash: {:016x}", first.counts, first.hash);
    if first.hash != second.hash {
        println!("the second run of the same seed differed from the first");
        return ExitCode::FAILURE;
    }
    if let Some(why) = &first.void {
        println!("void: {why}");
    }
    if first.broken.is_empty() {
        return ExitCode::SUCCESS;
    }
    println!("{}", first.failure);
    ExitCode::FAILURE
}

fn many(args: &Args) -> ExitCode {
    let start = Instant::now();
    let end = start + Duration::from_secs_f64(args.minutes * 60.0);
    let clock = || {
        std::time::UNIX_EPOCH
            .elapsed()
            .map_or(1, |now| now.as_secs())
    };
    let mut seed = args.from.unwrap_or_else(clock);
    let mut total = Counts::default();
    let (mut runs, mut void, mut failed) = (0u64, 0u64, 0u64);
    while args
        .seeds
        .map_or(Instant::now() < end, |seeds| runs < seeds)
    {
        let report = args.kind.run(seed, false);
        runs += 1;
        seed += 1;
        total.add(&report.counts);
        void += u64::from(report.void.is_some());
        if !report.broken.is_empty() {
            failed += 1;
            if !args.keep_going {
                print_summary(&total, runs, void, start.elapsed());
                println!("{}", report.failure);
                return ExitCode::FAILURE;
            }
            // Later violations mostly follow from the first ones.
            for broken in report.broken.iter().take(3) {
                println!("seed {}: {broken}", report.seed);
            }
        }
    }
    print_summary(&total, runs, void, start.elapsed());
    match failed {
        0 if void * 2 > runs => {
            println!("{void} of {runs} runs were void, because too little happened in them");
            ExitCode::FAILURE
        }
        0 => ExitCode::SUCCESS,
        _ => {
            println!("{failed} of {runs} runs failed");
            ExitCode::FAILURE
        }
    }
}

fn print_summary(total: &Counts, runs: u64, void: u64, took: Duration) {
    println!("{total}");
    println!(
        "{runs} runs, {void} void, in {:.1} s: {:.0} times real time",
        took.as_secs_f64(),
        total.simulated.as_secs_f64() / took.as_secs_f64()
    );
}
