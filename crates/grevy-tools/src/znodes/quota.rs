//! `grevy quota`: shows, sets and deletes limits of subtrees.

use super::connection::{Target, znode_path};
use crate::exit::{Exit, Failure};
use crate::output;
use clap::{Args, Subcommand};
use grevy_cli::CliError;
use grevy_cli::quota::{self, Limit, Track};
use serde_json::{Map, Value, json};
use std::io::Write;

/// Options of `grevy quota`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy quota set /app --znodes-hard 1000 --bytes-hard 10000000
  grevy quota list /app --output json
  grevy quota delete /app

If a subtree exceeds a soft limit, the servers warn in their logs. Hard limits are enforced by
servers that have enforceQuota=true in zoo.cfg. A subtree with a quota cannot contain another one
with a quota.")]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show limits and use; the exit code is 3 if there is no quota.
    List(Subtree),
    /// Set the given limits, and keep the others.
    Set(Set),
    /// Delete all limits.
    Delete(Delete),
}

/// The subtree of a quota.
#[derive(Debug, Args)]
pub struct Subtree {
    /// The top of the subtree.
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    target: Target,
}

/// Options of `grevy quota delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// Show the limits that would be deleted, without deleting them.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    of: Subtree,
}

/// Options of `grevy quota set`.
#[derive(Debug, Args)]
pub struct Set {
    #[command(flatten)]
    limits: Limits,
    #[command(flatten)]
    of: Subtree,
}

/// Limits to set; at least one is required.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Limits {
    /// Soft limit for the number of znodes.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..=i32::MAX as i64))]
    znodes: Option<i64>,
    /// Soft limit for the bytes of data.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    bytes: Option<i64>,
    /// Hard limit for the number of znodes.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..=i32::MAX as i64))]
    znodes_hard: Option<i64>,
    /// Hard limit for the bytes of data.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    bytes_hard: Option<i64>,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    match &arguments.command {
        Command::List(of) => list(of, out),
        Command::Set(set) => self::set(set, out),
        Command::Delete(arguments) => delete(arguments, out),
    }
}

fn list(Subtree { path, target }: &Subtree, out: &mut dyn Write) -> Result<Exit, Failure> {
    refuse_root(path)?;
    let connection = target.connect()?;
    let (limits, used) = quota::of(&connection.client, path)
        .map_err(failed)?
        .ok_or_else(|| none(path))?;
    show(path, &limits, &used, target.is_json(), out)
}

fn set(Set { limits, of }: &Set, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Subtree { path, target } = of;
    refuse_root(path)?;
    let connection = target.connect()?;
    let mut now = None;
    for (limit, value) in [
        (Limit::Count, limits.znodes),
        (Limit::Bytes, limits.bytes),
        (Limit::CountHard, limits.znodes_hard),
        (Limit::BytesHard, limits.bytes_hard),
    ] {
        if let Some(value) = value {
            now = Some(quota::limit_to(&connection.client, path, limit, value).map_err(failed)?);
        }
    }
    if let Some((limits, used)) = &now {
        warn_if_exceeded(path, limits, used);
    }
    match now {
        Some((limits, used)) if target.is_json() => show(path, &limits, &used, true, out),
        _ => Ok(Exit::Done),
    }
}

/// Warns of hard limits that the subtree exceeds already.
fn warn_if_exceeded(path: &str, limits: &Track, used: &Track) {
    for (name, use_of, hard) in [
        ("znodes", Limit::Count, Limit::CountHard),
        ("bytes", Limit::Bytes, Limit::BytesHard),
    ] {
        let (limit, used) = (limits.get(hard), used.get(use_of));
        if limit >= 0 && used > limit {
            eprintln!(
                "grevy: warning: {path} has {used} {name} already, more than the hard limit of \
                 {limit}; servers that enforce quotas refuse any more"
            );
        }
    }
}

fn delete(Delete { dry_run, of }: &Delete, out: &mut dyn Write) -> Result<Exit, Failure> {
    if *dry_run {
        return list(of, out);
    }
    let Subtree { path, target } = of;
    let connection = target.connect()?;
    if !quota::remove(&connection.client, path, None).map_err(failed)? {
        return Err(none(path));
    }
    if target.is_json() {
        output::line(out, &json!({"path": path, "deleted": true}))?;
    }
    Ok(Exit::Done)
}

fn show(
    path: &str,
    limits: &Track,
    used: &Track,
    is_json: bool,
    out: &mut dyn Write,
) -> Result<Exit, Failure> {
    let limit = |limit| Some(limits.get(limit)).filter(|&value| value >= 0);
    let rows = [
        ("znodes", Limit::Count, Limit::CountHard),
        ("bytes", Limit::Bytes, Limit::BytesHard),
    ];
    if is_json {
        let mut object = Map::from_iter([("path".to_owned(), path.into())]);
        for (name, soft, hard) in rows {
            let value = json!({
                "used": used.get(soft), "limit": limit(soft), "hardLimit": limit(hard),
            });
            object.insert(name.to_owned(), value);
        }
        output::line(out, &Value::Object(object))?;
        return Ok(Exit::Done);
    }
    let shown = |value: Option<i64>| value.map_or("-".to_owned(), |value| value.to_string());
    writeln!(
        out,
        "{:<6}  {:>12}  {:>12}  {:>12}",
        "", "USED", "LIMIT", "HARD LIMIT"
    )?;
    for (name, soft, hard) in rows {
        let (now, soft, hard) = (used.get(soft), shown(limit(soft)), shown(limit(hard)));
        writeln!(out, "{name:<6}  {now:>12}  {soft:>12}  {hard:>12}")?;
    }
    Ok(Exit::Done)
}

fn refuse_root(path: &str) -> Result<(), Failure> {
    let text = "the root cannot have a quota; name znodes below it";
    match path {
        "/" => Err(Failure::new(Exit::Refused, text)),
        _ => Ok(()),
    }
}

fn none(path: &str) -> Failure {
    let text = format!("{path} has no quota; use grevy quota set to create one");
    Failure::new(Exit::NoNode, text)
}

fn failed(error: CliError) -> Failure {
    let exit = match error.exit_code {
        3 => Exit::NoNode,
        4 => Exit::Conflict,
        5 => Exit::Denied,
        6 => Exit::NoServer,
        7 => Exit::SessionLost,
        _ => Exit::Refused,
    };
    Failure::new(exit, error.message)
}
