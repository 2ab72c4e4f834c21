//! `grevy rm`.

use super::connection::{Target, znode_path};
use super::counters::Parents;
use super::plan::Plan;
use super::steps::Hints;
use super::walk::{Want, users_own, walk};
use super::write::require_version;
use crate::exit::{At, Exit, Failure};
use crate::interrupt;
use crate::output;
use crate::progress::Progress;
use clap::Args;
use grevy_client::ErrorCode;
use grevy_client::blocking::Client;
use serde_json::json;
use std::io::Write;

/// Advice after an interruption.
pub const AGAIN: &str = "run it again to go on";

/// Advice in error messages.
const HINTS: Hints = Hints {
    no_parent: "",
    go_on: AGAIN,
    tells_opened: false,
};

/// Attempts to delete a subtree as a whole, if other clients create znodes there.
const WHOLE: usize = 3;
/// Total number of attempts. Those after the first few delete as much as possible.
const ATTEMPTS: usize = 20;

/// Options of `grevy rm`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy rm /app/old
  grevy rm -r /app/old --dry-run
  grevy rm -r /app/old /app/older

With -r, the whole subtree is deleted, or nothing. More than about 900 KiB of paths need several
transactions; before the first one, the servers are asked whether they would accept all of them. The
same holds while other clients keep deleting znodes there. If other clients keep creating znodes
there, as many znodes as possible are deleted and the exit code is 4: run the command again. If a
PATH cannot be deleted, a message is printed and the next one is tried; the exit code is that of the
first failure.")]
pub struct Arguments {
    /// The znodes to delete.
    #[arg(required = true, value_name = "PATH", value_parser = znode_path)]
    paths: Vec<String>,
    /// Delete everything below them too.
    #[arg(long, short)]
    recursive: bool,
    /// Print the znodes that would be deleted, without deleting them.
    #[arg(long)]
    dry_run: bool,
    /// Delete the znode only if its data has this version.
    #[arg(long, short = 'v', default_value_t = -1, hide_default_value = true)]
    #[arg(conflicts_with = "recursive")]
    version: i32,
    /// Ignore znodes that do not exist.
    #[arg(long, short)]
    force: bool,
    #[command(flatten)]
    target: Target,
}

/// Deletes the znodes.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    if arguments.paths.iter().any(|path| path == "/") {
        return Err(Failure::usage(
            "the root cannot be deleted; name the znodes below it",
        ));
    }
    let connection = arguments.target.connect()?;
    interrupt::listen_for(AGAIN)?;
    let client = &connection.client;
    let mut exit = Exit::Done;
    for path in &arguments.paths {
        let deleted = match arguments.recursive || arguments.dry_run {
            true => remove_all(arguments, client, path, out),
            false => {
                let deleted = client.delete(path, Some(arguments.version)).wait();
                deleted.map(|()| 1).at(path)
            }
        };
        let deleted = match deleted {
            Err(failure) if failure.exit == Exit::NoNode && arguments.force => 0,
            // Goes on with the other paths. Failures of the connection end the command.
            Err(failure)
                if matches!(failure.exit, Exit::NoNode | Exit::Conflict | Exit::Denied) =>
            {
                eprintln!("grevy: {failure}");
                exit = match exit {
                    Exit::Done => failure.exit,
                    first => first,
                };
                continue;
            }
            deleted => deleted?,
        };
        if arguments.target.is_json() && !arguments.dry_run {
            output::line(out, &json!({"path": path, "deleted": deleted}))?;
        }
    }
    Ok(exit)
}

fn remove_all(
    arguments: &Arguments,
    client: &Client,
    path: &str,
    out: &mut dyn Write,
) -> Result<u64, Failure> {
    let mut deleted = 0;
    for attempt in 1..=ATTEMPTS {
        let plan = match plan(arguments, client, path, out) {
            // The previous attempt deleted the rest.
            Err(failure) if failure.exit == Exit::NoNode && deleted > 0 => return Ok(deleted),
            plan => plan?,
        };
        let mut steps = plan.arrange(Parents::None)?.divisible();
        if arguments.dry_run {
            steps.try_out(client, HINTS)?;
            return Ok(0);
        }
        let in_parts = attempt > WHOLE;
        if in_parts {
            steps = steps.in_parts();
        }
        let mut progress = Progress::new("deleted", Some(steps.len()));
        let carried_out = steps.carry_out(client, HINTS, &mut || {
            deleted += 1;
            progress.step();
        });
        match carried_out {
            Err(failure) if failure.exit == Exit::Conflict => {}
            // Znodes with new children are left: search again.
            Ok(()) if in_parts => {}
            carried_out => return carried_out.map(|()| deleted),
        }
    }
    Err(Failure::new(
        Exit::Conflict,
        format!("{path}: other clients keep creating znodes there; {deleted} deleted, {AGAIN}"),
    ))
}

/// Finds the znodes to delete, and prints them for a dry run.
fn plan(
    arguments: &Arguments,
    client: &Client,
    path: &str,
    out: &mut dyn Write,
) -> Result<Plan, Failure> {
    let mut paths = Vec::new();
    let mut counted = Progress::new("znodes found", None);
    let want = Want {
        depth: (!arguments.recursive).then_some(0),
        ..Want::default()
    };
    let found = walk(client, path, want, &users_own, &mut |found| {
        if !arguments.recursive && found.stat.num_children > 0 {
            return Err(Failure::refused(ErrorCode::NotEmpty, &found.path));
        }
        require_version(arguments.version, Some(found.stat.version), &found.path)?;
        paths.push(found.path);
        counted.step();
        Ok(())
    });
    found.map_err(|failure| interrupt::with_count(failure, 0, "deleted", AGAIN))?;
    drop(counted);
    let mut plan = Plan::on(arguments.target.route());
    for path in paths.into_iter().rev() {
        if arguments.dry_run {
            match arguments.target.is_json() {
                true => output::line(out, &json!({"path": path, "deleted": 0, "dryRun": true}))?,
                false => writeln!(out, "{path}")?,
            }
        }
        plan.delete(path, arguments.version);
    }
    Ok(plan)
}
