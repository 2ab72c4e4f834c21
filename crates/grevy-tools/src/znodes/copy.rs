//! `grevy cp`.

use super::connection::{Target, znode_path};
use super::counters::Counters;
use super::keeper::ServersOwn;
use super::plan::Plan;
use super::store::{Existing, Record, moved, plan, plan_parent, plan_parents};
use super::walk::{Want, walk};
use crate::exit::{Exit, Failure};
use crate::files::filter::is_at_or_below;
use crate::interrupt;
use crate::output;
use crate::progress::Progress;
use clap::Args;
use grevy_client::blocking::Client;
use grevy_proto::SessionId;
use serde_json::json;
use std::io::Write;

/// Options of `grevy cp`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy cp /app/config /app/config.old
  grevy cp -r /app /backup/app --parents
  grevy cp -r /app /backup/app --existing overwrite --dry-run

Copies data, access control lists and sequence numbers: everything, or nothing. A copy of more than
about 900 KiB needs several transactions; before the first one, the servers are asked whether they
would accept all of them. Ephemeral znodes are skipped, because they belong to their sessions.
Containers and znodes with a time to live become ordinary znodes, because servers do not tell
clients about these kinds.")]
pub struct Arguments {
    /// The znode to copy.
    #[arg(value_parser = znode_path)]
    from: String,
    /// Path of the copy.
    #[arg(value_parser = znode_path)]
    to: String,
    /// Copy everything below it too.
    #[arg(long, short)]
    recursive: bool,
    /// Create missing parents of TO.
    #[arg(long, short)]
    parents: bool,
    /// Action for znodes that exist already.
    #[arg(long, value_enum, default_value_t)]
    existing: Existing,
    #[command(flatten)]
    counters: Counters,
    /// Ask the servers whether the copy would succeed, without writing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Copies the znodes.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Arguments { from, to, .. } = arguments;
    if is_at_or_below(from, to) && arguments.recursive {
        return Err(Failure::usage(format!(
            "{from} cannot be copied into itself: {to} is below it"
        )));
    }
    let connection = arguments.target.connect()?;
    let hints = arguments.existing.hints();
    interrupt::listen_for(hints.go_on)?;
    let client = &connection.client;
    let records = read(client, from, to, arguments.recursive)?;
    // Parents come first, so a copy that reaches into the original begins at its top.
    if arguments.existing == Existing::Overwrite
        && records.iter().skip(1).any(|it| it.path == *from)
    {
        let inner = moved(from, to, from)?;
        return Err(Failure::usage(format!(
            "{from} would be overwritten by {inner}; copy it to another place first"
        )));
    }
    let mut planned = Plan::on(arguments.target.route());
    match arguments.parents {
        true => plan_parents(client, to, &mut planned)?,
        false => plan_parent(client, to, &mut planned)?,
    }
    let written = plan(client, records, arguments.existing, &mut planned, &|_| {
        Ok(true)
    })?;
    let steps = planned.arrange(arguments.counters.which())?;
    let dry_run = arguments.dry_run;
    if dry_run {
        steps.try_out(client, hints)?;
    } else {
        let mut progress = Progress::new("copied", Some(steps.len()));
        steps.carry_out(client, hints, &mut || progress.step())?;
    }
    match arguments.target.is_json() {
        true if dry_run => output::line(
            out,
            &json!({"from": from, "to": to, "written": written, "dryRun": true}),
        )?,
        true => output::line(out, &json!({"from": from, "to": to, "written": written}))?,
        false if dry_run => writeln!(out, "{written} znodes would be written")?,
        false => {}
    }
    Ok(Exit::Done)
}

/// Reads everything that is to be copied, before anything is written.
fn read(client: &Client, from: &str, to: &str, all: bool) -> Result<Vec<Record>, Failure> {
    let want = Want {
        depth: (!all).then_some(0),
        ..Want::ALL
    };
    let mut records = Vec::new();
    let mut progress = Progress::new("read", None);
    let servers_own = ServersOwn::below(client, from)?;
    if all {
        servers_own.tell();
    }
    let enter = |path: &str| servers_own.leaves(path);
    let walked = walk(client, from, want, &enter, &mut |found| {
        if found.level == 0 || found.stat.ephemeral_owner == SessionId::NONE {
            let path = moved(&found.path, from, to)?;
            let record = Record::at(path, found)?;
            // Sequence numbers matter only if the children are copied too.
            let next = record.next.filter(|_| all);
            records.push(Record { next, ..record });
        }
        progress.step();
        Ok(())
    });
    walked.map_err(|failure| interrupt::with_count(failure, 0, "written", "nothing was copied"))?;
    Ok(records)
}
