//! `grevy import`: writes what `grevy export` wrote.

use super::connection::{Target, znode_path};
use super::counters::Counters;
use super::plan::Plan;
use super::records::{Line, read};
use super::steps::Hints;
use super::store::{Existing, moved, plan, plan_all_parents};
use crate::exit::{Exit, Failure};
use crate::input;
use crate::interrupt;
use crate::output;
use crate::progress::Progress;
use clap::Args;
use serde_json::json;
use std::collections::HashMap;
use std::io::Write;
use std::path::PathBuf;

/// Options of `grevy import`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy import app.jsonl --dry-run
  grevy import app.jsonl --to /copy/of/app --existing overwrite

The top of the export is the znode above all others; --to moves everything to another path. Without
--to, a file may have several tops. Missing parents of a top are created. The order of the lines does
not matter. The whole file is read and checked before anything is written: an unknown key or a value
of a wrong type ends the command. An existing znode keeps its ACL if the file has none for it. The root
always exists: without --existing, its data and ACL are replaced only if it has the defaults. Writes
everything, or nothing. An import of more than about 900 KiB needs several transactions; before the
first one, the servers are asked whether they would accept all of them.")]
pub struct Arguments {
    /// The exported file; standard input if not given, or -.
    file: Option<PathBuf>,
    /// New path for the top of the export; the original path if not given.
    #[arg(long, value_name = "PATH", value_parser = znode_path)]
    to: Option<String>,
    /// Action for znodes that exist already.
    #[arg(long, value_enum, default_value_t)]
    existing: Existing,
    #[command(flatten)]
    counters: Counters,
    /// Check the file and ask the servers whether the import would succeed, without writing
    /// anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Imports the file.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let (name, text) = input::text(arguments.file.as_deref())?;
    let wrong = |why| Failure::usage(format!("{name}, {why}; nothing was written"));
    let mut lines = read(&text).map_err(wrong)?;
    drop(text);
    // Somebody may have sorted the file. Here, parents come before their children.
    lines.sort_by(|a, b| a.record.path.cmp(&b.record.path));
    let Some(top) = lines.first().map(|line| line.record.path.clone()) else {
        return Err(Failure::usage(format!(
            "{name} contains no znodes to import"
        )));
    };
    let mut records = Vec::with_capacity(lines.len());
    // Lines without data, by path. They may create a znode, but not empty an existing one.
    let mut without_data = HashMap::new();
    for Line {
        place,
        mut record,
        has_data,
    } in lines
    {
        if let Some(to) = &arguments.to {
            record.path = moved(&record.path, &top, to)?;
        }
        if !has_data {
            without_data.insert(record.path.clone(), place);
        }
        records.push(record);
    }
    let connection = arguments.target.connect()?;
    let client = &connection.client;
    let hints = Hints {
        no_parent: "add a line for the parent",
        ..arguments.existing.hints()
    };
    interrupt::listen_for(hints.go_on)?;
    let mut planned = Plan::on(arguments.target.route());
    let paths: Vec<&str> = records.iter().map(|record| &*record.path).collect();
    plan_all_parents(client, &paths, &mut planned)?;
    let written = plan(
        client,
        records,
        arguments.existing,
        &mut planned,
        &|record| match without_data.get(&record.path) {
            None => Ok(true),
            // The root has to be named to be the top.
            Some(_) if record.path == "/" => Ok(false),
            Some(place) => Err(wrong(format!(
                "{place}: {} exists, but this line has no data for it; add \"data\", or \
                 \"data\":\"\" to empty it",
                record.path
            ))),
        },
    )?;
    let steps = planned.arrange(arguments.counters.which())?;
    let dry_run = arguments.dry_run;
    if dry_run {
        steps.try_out(client, hints)?;
    } else {
        let mut progress = Progress::new("imported", Some(steps.len()));
        steps.carry_out(client, hints, &mut || progress.step())?;
    }
    match arguments.target.is_json() {
        true => output::line(out, &json!({"written": written, "dryRun": dry_run}))?,
        false if dry_run => writeln!(out, "{written} znodes would be written")?,
        false => writeln!(out, "{written} znodes written")?,
    }
    Ok(Exit::Done)
}
