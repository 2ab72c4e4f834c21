//! `grevy config apply` and `set`.

use super::diff::{Change, Difference, Scope, difference};
use super::get::is_replaced;
use crate::exit::{ADD_PARENTS, Exit, Failure};
use crate::output;
use crate::prompt;
use crate::znodes::connection::{Target, znode_path};
use crate::znodes::counters::Parents;
use crate::znodes::plan::{MAX_BYTES, Plan};
use crate::znodes::steps::{Hints, Steps};
use crate::znodes::store::plan_parents;
use crate::znodes::write::{AclList, acl_list};
use clap::Args;
use grevy_client::Zxid;
use grevy_client::blocking::Client;
use grevy_proto::Acl;
use serde_json::json;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;

/// Advice in error messages.
const HINTS: Hints = Hints {
    no_parent: ADD_PARENTS,
    go_on: "run it again",
    tells_opened: true,
};

/// Options of `grevy config apply`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy config apply /app app/ --dry-run
  grevy config apply /app app/ --delete --yes

All changes are made in one transaction, or none are. Nothing changes if another client modifies one
of these znodes in the meantime. Changes that do not fit into one request (about 900 KiB) are
refused. Existing znodes keep their access control lists. A znode whose folder has no .znode file
keeps its data. Hidden files, editor backups and links are skipped, and their names are printed.")]
pub struct Arguments {
    /// The subtree.
    #[arg(value_parser = znode_path)]
    path: String,
    /// The file or folder; - for standard input.
    local: PathBuf,
    #[command(flatten)]
    scope: Scope,
    /// Show the changes without making them.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Access control list for new znodes.
    #[arg(long, value_name = "SCHEME:ID:PERMS,…", value_parser = acl_list)]
    acl: Option<AclList>,
    #[command(flatten)]
    target: Target,
}

/// Options of `grevy config set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The znode.
    #[arg(value_parser = znode_path)]
    path: String,
    /// The file; - for standard input.
    #[arg(value_name = "FILE")]
    local: PathBuf,
    /// Show the changes without making them.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Shows the differences, asks for confirmation on a terminal, and makes the changes.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Arguments {
        path,
        local,
        scope,
        target,
        ..
    } = arguments;
    let acl = match &arguments.acl {
        Some(acl) => Some(acl.list()?),
        None => None,
    };
    let connection = target.connect()?;
    let client = &connection.client;
    let mut difference = difference(client, path, local, *scope)?;
    let shown = difference.write(target.is_json(), out);
    shown.and_then(|()| out.flush()).map_err(unseen)?;
    if difference.changes.is_empty() {
        return Ok(Exit::Done);
    }
    let baseline = difference.baseline.take();
    let existing = difference.existing();
    let steps = plan(target, client, path, difference, acl)?;
    if arguments.dry_run {
        steps.try_out(client, HINTS)?;
        return Ok(Exit::Done);
    }
    let asks = !arguments.yes && io::stdin().is_terminal();
    if asks {
        if !prompt::confirm("Apply this?")? {
            return Ok(Exit::Finding);
        }
        refuse_replaced(client, &existing)?;
    }
    steps.carry_out(client, HINTS, &mut || {})?;
    if let Some(Err(failure)) = baseline.map(|baseline| baseline.write(local)) {
        eprintln!("grevy: the changes were made, but {failure}");
    }
    Ok(Exit::Done)
}

/// Fails if one of these znodes was deleted and created again, which a check of versions may miss.
fn refuse_replaced(client: &Client, znodes: &[(String, Zxid)]) -> Result<(), Failure> {
    for (path, created) in znodes {
        if is_replaced(client, path, *created)? {
            let text = format!(
                "{path} was replaced by another client, so nothing was changed; run the command again"
            );
            return Err(Failure::new(Exit::Conflict, text));
        }
    }
    Ok(())
}

/// Describes why nothing was changed, although the command did not fail.
fn unseen(error: io::Error) -> Failure {
    let failure = Failure::from(error);
    match failure.exit {
        Exit::ClosedPipe => Failure::new(
            failure.exit,
            "the program that reads the output has closed it, so nothing was changed",
        ),
        _ => failure,
    }
}

/// Sets one znode.
pub fn set(arguments: &Set, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Set {
        path,
        local,
        dry_run,
        target,
    } = arguments;
    if local.is_dir() {
        let local = local.display();
        return Err(Failure::usage(format!(
            "{local} is a folder; use grevy config apply"
        )));
    }
    let connection = target.connect()?;
    let client = &connection.client;
    let difference = difference(client, path, local, Scope::default())?;
    let changed = !difference.changes.is_empty();
    if *dry_run {
        difference.write(target.is_json(), out)?;
    }
    if changed {
        let steps = plan(target, client, path, difference, None)?;
        match dry_run {
            true => steps.try_out(client, HINTS)?,
            false => steps.carry_out(client, HINTS, &mut || {})?,
        }
    }
    if target.is_json() && !dry_run {
        output::line(out, &json!({"path": path, "changed": changed}))?;
    }
    Ok(Exit::Done)
}

/// Plans the changes as one transaction, which fails if a znode's version has changed since it was
/// read.
fn plan(
    target: &Target,
    client: &Client,
    top: &str,
    difference: Difference,
    acl: Option<&[Acl]>,
) -> Result<Steps, Failure> {
    let mut plan = Plan::on(target.route());
    if matches!(difference.changes.get(top), Some(Change::Create(_))) {
        plan_parents(client, top, &mut plan)?;
    }
    for (path, next) in difference.parents {
        plan.count(path, next, None);
    }
    for (path, change) in difference.changes {
        match change {
            Change::Create(data) => match acl {
                Some(acl) => plan.create(path, Some(data), acl.to_vec()),
                None => plan.create_open(path, Some(data)),
            },
            Change::Set(there, data) => plan.set(path, Some(data), there.version),
            Change::Extra(there) => plan.delete(path, there.version),
        }
    }
    let steps = plan.arrange(Parents::Auto)?;
    let largest = steps.list().iter().max_by_key(|step| step.weight());
    match largest {
        Some(step) if !steps.is_one() => Err(Failure::new(
            Exit::Conflict,
            format!(
                "the changes do not fit into one transaction, which takes {} KiB; apply parts of the \
                 folder one after another; the largest change is {} with {} KiB",
                MAX_BYTES >> 10,
                step.path(),
                step.weight() >> 10
            ),
        )),
        _ => Ok(steps),
    }
}
