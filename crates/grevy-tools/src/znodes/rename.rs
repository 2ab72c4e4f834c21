//! `grevy mv`: moves a subtree in one transaction.

use super::connection::{Target, znode_path};
use super::counters::{Counters, Parents, next};
use super::plan::{MAX_BYTES, Plan};
use super::quotas;
use super::steps::{Hints, Steps};
use super::store::{Record, moved, plan_parent, plan_parents};
use super::walk::{Want, everything, walk};
use crate::exit::{ADD_PARENTS, Exit, Failure};
use crate::files::filter::is_at_or_below;
use crate::output;
use clap::Args;
use grevy_proto::SessionId;
use serde_json::json;
use std::io::Write;

/// Advice in error messages.
const HINTS: Hints = Hints {
    no_parent: ADD_PARENTS,
    go_on: "run it again",
    tells_opened: true,
};

/// Options of `grevy mv`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy mv /app/confg /app/config
  grevy mv /app/confg /app/config --dry-run

Moves the znode and everything below it in one transaction: other clients see the subtree at the old
path or at the new one. Nothing is moved if another client sets data, or adds or deletes a znode, in
the meantime. A new access control list, or a znode that is deleted and created again, can be missed:
stop such clients first. A subtree that does not fit into one request (about 900 KiB) is refused: use
cp -r, then rm -r. Quotas in the subtree move with it, unless --server has a chroot. Versions and times
start anew; sequence numbers continue. Ephemeral znodes cannot be moved.")]
pub struct Arguments {
    /// The znode to move, with everything below it.
    #[arg(value_parser = znode_path)]
    from: String,
    /// Its new path.
    #[arg(value_parser = znode_path)]
    to: String,
    /// Create missing parents of TO.
    #[arg(long, short)]
    parents: bool,
    #[command(flatten)]
    counters: Counters,
    /// Ask the servers whether the move would succeed, without moving anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Moves the subtree.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Arguments { from, to, .. } = arguments;
    if is_at_or_below(from, to) {
        return Err(Failure::usage(format!(
            "{from} cannot be moved into itself: {to} is below it"
        )));
    }
    let connection = arguments.target.connect()?;
    let client = &connection.client;
    let too_large = || {
        let text = format!("{from} is too large for one transaction; use cp -r, then rm -r");
        Failure::new(Exit::Conflict, text)
    };
    let mut plan = Plan::on(arguments.target.route());
    match arguments.parents {
        true => plan_parents(client, to, &mut plan)?,
        false => plan_parent(client, to, &mut plan)?,
    }
    let (mut znodes, mut bytes) = (0_u64, 0);
    walk(client, from, Want::ALL, &everything, &mut |found| {
        if found.stat.ephemeral_owner != SessionId::NONE {
            return Err(Failure::new(
                Exit::Conflict,
                format!("{} is ephemeral and cannot be moved", found.path),
            ));
        }
        // Stops reading as soon as the subtree is too large.
        bytes += 2 * found.path.len() + found.data.as_ref().map_or(0, Vec::len);
        if bytes > MAX_BYTES {
            return Err(too_large());
        }
        znodes += 1;
        let number = next(&found.stat);
        plan.delete(found.path.clone(), found.stat.version);
        let record = Record::at(moved(&found.path, from, to)?, found)?;
        plan.count(record.path.clone(), 0, Some(number));
        plan.create(record.path, record.data, record.acl.unwrap_or_default());
        Ok(())
    })?;
    quotas::plan(client, from, to, &mut plan)?;
    let steps = one_transaction(from, plan, arguments.counters.which())?.ok_or_else(too_large)?;
    match arguments.dry_run {
        true => steps.try_out(client, HINTS)?,
        false => steps.carry_out(client, HINTS, &mut || {})?,
    }
    match arguments.target.is_json() {
        true if arguments.dry_run => output::line(
            out,
            &json!({"from": from, "to": to, "znodes": znodes, "dryRun": true}),
        )?,
        true => output::line(out, &json!({"from": from, "to": to, "znodes": znodes}))?,
        false if arguments.dry_run => writeln!(out, "{znodes} znodes would be moved")?,
        false => {}
    }
    Ok(Exit::Done)
}

/// Returns the steps of a move, if they fit into one transaction. If only raising the counters
/// takes too much, the sequence numbers start again, unless children have numbers.
fn one_transaction(from: &str, plan: Plan, which: Parents) -> Result<Option<Steps>, Failure> {
    let has_numbers = plan.has_numbers();
    let bare = plan.clone();
    let steps = plan.arrange(which)?;
    if steps.is_one() {
        return Ok(Some(steps));
    }
    let bare = bare.arrange(Parents::None)?;
    match (bare.is_one(), which) {
        (false, _) => Ok(None),
        (true, Parents::Auto) if !has_numbers => {
            eprintln!("grevy: {from}: sequence numbers start again from a lower number");
            Ok(Some(bare))
        }
        _ => Err(Failure::new(
            Exit::Conflict,
            format!(
                "{from}: continuing its sequence numbers takes more than one transaction; use cp \
                 -r, then rm -r, or add --counters none"
            ),
        )),
    }
}
