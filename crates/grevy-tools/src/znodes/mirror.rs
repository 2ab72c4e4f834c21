//! `grevy mirror`: copies a subtree to another cluster, writing only the differences.

use super::connection::{Target, znode_path};
use super::counters::{Counters, next};
use super::keeper::ServersOwn;
use super::plan::Plan;
use super::remove::AGAIN;
use super::steps::Hints;
use super::store::{Record, moved, plan_parents};
use super::walk::{WINDOW, Want, walk};
use crate::exit::{At, Exit, Failure, parent};
use crate::files::filter::is_at_or_below;
use crate::interrupt;
use crate::output;
use crate::progress::Progress;
use clap::Args;
use grevy_cli::address::ConnectString;
use grevy_client::SessionState;
use grevy_client::blocking::Client;
use grevy_client::{Acl, Answer, ErrorCode, SessionId, Stat};
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use std::io::Write;

/// Advice in error messages.
const HINTS: Hints = Hints {
    no_parent: AGAIN,
    go_on: AGAIN,
    tells_opened: true,
};

/// Options of `grevy mirror`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy mirror / --server old:2181 --to-server new:2181
  grevy mirror /app /backup/app --to-server backup:2181 --delete

Copies data and access control lists, and continues the sequence numbers of the original. Only
differences are written: all of them, or none. More than about 900 KiB of changes need several
transactions; before the first one, the servers are asked whether they would accept all of them. To
resume an interrupted run, run the command again. Ephemeral znodes and /zookeeper are ignored on
both sides, and so is /keeper if ClickHouse Keeper has made it. Identities given with --auth are used
on both sides. --delete refuses an original without children, which may be a new server or the copy.

The original is read znode by znode. If clients change the original meanwhile, the run may miss
znodes, and --delete removes those from the copy. Stop these clients before the last run.")]
pub struct Arguments {
    /// The subtree to copy, on the servers in --server.
    #[arg(value_name = "PATH", value_parser = znode_path)]
    from: String,
    /// Path on the other servers; the same path if not given.
    #[arg(value_name = "TO", value_parser = znode_path)]
    to: Option<String>,
    /// The servers to copy to.
    #[arg(long, value_name = "HOST:PORT[,HOST:PORT…][/CHROOT]")]
    to_server: String,
    /// Delete znodes at the destination that the original does not have.
    #[arg(long)]
    delete: bool,
    #[command(flatten)]
    counters: Counters,
    /// Count the changes and ask the servers whether they would succeed, without writing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Numbers of znodes by result.
#[derive(Debug, Default)]
struct Counts {
    same: u64,
    created: u64,
    changed: u64,
    deleted: u64,
}

/// Copies the differences.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let to = arguments.to.as_ref().unwrap_or(&arguments.from);
    let source = arguments.target.connect()?;
    let destination = arguments
        .target
        .session
        .connect_to(&arguments.to_server, "--to-server")?;
    let inner = refuse_overlap(arguments, &source.client, &destination.client, to)?;
    interrupt::listen_for(AGAIN)?;
    let counts = mirror(
        arguments,
        &source.client,
        &destination.client,
        to,
        inner.as_deref(),
    )?;
    let Counts {
        same,
        created,
        changed,
        deleted,
    } = counts;
    if arguments.target.is_json() {
        let object = json!({
            "same": same, "created": created, "changed": changed, "deleted": deleted,
            "dryRun": arguments.dry_run,
        });
        output::line(out, &object)?;
    } else {
        let would = if arguments.dry_run { "would be " } else { "" };
        writeln!(
            out,
            "{same} the same, {would}created {created}, {would}changed {changed}, \
             {would}deleted {deleted}"
        )?;
    }
    Ok(Exit::Done)
}

/// Fails if the original would be or contain the copy, or would be deleted, on the same servers. Returns the
/// original's path at the destination if the copy contains the original.
fn refuse_overlap(
    arguments: &Arguments,
    source: &Client,
    destination: &Client,
    to: &str,
) -> Result<Option<String>, Failure> {
    let from = &arguments.from;
    let roots = [&arguments.target.session.server, &arguments.to_server].map(|it| root_of(it));
    let (original, copy) = (moved(from, "/", &roots[0])?, moved(to, "/", &roots[1])?);
    let contains_copy = is_at_or_below(&original, &copy);
    if !contains_copy && !is_at_or_below(&copy, &original) {
        return Ok(None);
    }
    // Both sessions can see the deeper one of these paths.
    let shared = std::cmp::max_by_key(&original, &roots[1], |path| path.len());
    let look = |client: &Client, root| {
        let path = moved(shared, root, "/")?;
        client.exists(&path).wait().at(&path)
    };
    let seen = look(source, &roots[0])?.zip(look(destination, &roots[1])?);
    if !seen.is_some_and(|(here, there)| is_same_znode(&here, &there)) {
        return Ok(None);
    }
    let why = if original == copy {
        // Servers that began with a copy of the same files have the same znodes, too. One without a leader knows no new session.
        let session = &arguments.target.session;
        if source.state() == SessionState::ConnectedReadOnly
            || !session.is_ensemble_of(&arguments.to_server, "--to-server")?
        {
            return Ok(None);
        }
        "would be copied onto itself, which can undo other clients' writes"
    } else if contains_copy {
        "would be copied into itself"
    } else if arguments.delete {
        "would be deleted, because the copy contains it and --delete was given"
    } else {
        return moved(&original, &roots[1], "/").map(Some);
    };
    Err(overlap(from, why, &copy))
}

fn overlap(from: &str, why: &str, copy: &str) -> Failure {
    Failure::usage(format!(
        "--server and --to-server are the same ensemble, and {from} {why}; choose another \
         destination than {copy}"
    ))
}

/// Returns the path that a session with these servers sees as its root.
fn root_of(servers: &str) -> String {
    let chroot = ConnectString::parse(servers).ok().map(|it| it.chroot);
    chroot
        .filter(|it| !it.is_empty())
        .unwrap_or_else(|| "/".to_owned())
}

/// A znode may change between two looks. Only the root has the same creation in all ensembles.
fn is_same_znode(a: &Stat, b: &Stat) -> bool {
    a == b || a.czxid.0 > 0 && (a.czxid, a.ctime) == (b.czxid, b.ctime)
}

/// `inner`: the original's path at the destination, if the copy contains the original.
fn mirror(
    arguments: &Arguments,
    source: &Client,
    destination: &Client,
    to: &str,
    inner: Option<&str>,
) -> Result<Counts, Failure> {
    let from = &arguments.from;
    let servers_own = ServersOwn::below(source, from)?;
    servers_own.tell();
    let enter = |path: &str| servers_own.leaves(path);
    let mut there = znodes_there(destination, to)?;
    let mut plan = Plan::on(arguments.target.session.route(&arguments.to_server));
    if there.is_empty() {
        plan_parents(destination, to, &mut plan)?;
    }
    let mut progress = Progress::new("compared", None);
    let mut comparison = Comparison {
        client: destination,
        asked: VecDeque::new(),
        plan,
        counts: Counts::default(),
    };
    let walked = walk(source, from, Want::ALL, &enter, &mut |found| {
        progress.step();
        if found.stat.ephemeral_owner != SessionId::NONE {
            return Ok(());
        }
        let path = moved(&found.path, from, to)?;
        if inner == Some(&path) {
            let why = format!("would be overwritten by {}", found.path);
            let copy = moved(to, "/", &root_of(&arguments.to_server))?;
            return Err(overlap(from, &why, &copy));
        }
        let record = Record::at(path, found)?;
        match there.remove(&record.path) {
            Some(Kind::Ephemeral) => {
                eprintln!(
                    "grevy: {}: skipped, because the destination has an ephemeral znode there",
                    record.path
                );
                Ok(())
            }
            Some(Kind::Lasting(now)) => comparison.compare(record, now),
            None => comparison.create(record),
        }
    });
    let nothing = "nothing was written";
    walked
        .map_err(|failure| interrupt::with_count(failure, progress.done(), "compared", nothing))?;
    let (mut plan, mut counts) = comparison.finish()?;
    drop(progress);
    if arguments.delete {
        let held = parent_of_ephemeral(&there);
        there.retain(|_, kind| *kind != Kind::Ephemeral);
        // Refuses an original without children: it is probably a new server, or the copy.
        let is_empty = counts.same + counts.created + counts.changed <= 1;
        if is_empty && !there.is_empty() {
            let text = format!(
                "{from} has nothing below it at --server, so --delete would delete all {} znodes \
                 below {to} at --to-server; check that --server is the original and --to-server the \
                 copy. If the original is meant to be empty, delete these znodes with grevy rm",
                there.len()
            );
            return Err(Failure::new(Exit::Conflict, text));
        }
        if let Some(path) = held {
            let text = format!(
                "{path} cannot be deleted at --to-server, because it has ephemeral children; stop \
                 the clients that own them, or leave out --delete"
            );
            return Err(Failure::new(Exit::Conflict, text));
        }
        for path in there.into_keys() {
            counts.deleted += 1;
            plan.delete(path, -1);
        }
    }
    let steps = plan.arrange(arguments.counters.which())?;
    if arguments.dry_run {
        steps.try_out(destination, HINTS)?;
    } else {
        let mut progress = Progress::new("changes made", Some(steps.len()));
        steps.carry_out(destination, HINTS, &mut || progress.step())?;
    }
    Ok(counts)
}

/// A znode at the destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Ephemeral,
    /// Persistent, with the sequence number of its next sequential child.
    Lasting(u32),
}

/// Returns one of these znodes that has an ephemeral child among them.
fn parent_of_ephemeral(znodes: &BTreeMap<String, Kind>) -> Option<String> {
    let ephemerals = znodes.iter().filter(|(_, kind)| **kind == Kind::Ephemeral);
    let mut parents = ephemerals.map(|(path, _)| parent(path));
    parents
        .find(|path| znodes.contains_key(*path))
        .map(str::to_owned)
}

/// Lists the znodes at the destination, by path. Empty if the top does not exist.
fn znodes_there(client: &Client, to: &str) -> Result<BTreeMap<String, Kind>, Failure> {
    let mut there = BTreeMap::new();
    let mut progress = Progress::new("found at the destination", None);
    let servers_own = ServersOwn::below(client, to)?;
    let enter = |path: &str| servers_own.leaves(path);
    let read = walk(client, to, Want::default(), &enter, &mut |found| {
        progress.step();
        let kind = match found.stat.ephemeral_owner {
            SessionId::NONE => Kind::Lasting(next(&found.stat)),
            _ => Kind::Ephemeral,
        };
        there.insert(found.path, kind);
        Ok(())
    });
    match read {
        Err(failure) if failure.exit == Exit::NoNode && there.is_empty() => {}
        read => read?,
    }
    Ok(there)
}

/// Compares znodes at the destination with the originals, and plans the changes.
struct Comparison<'a> {
    client: &'a Client,
    /// Existing znodes, with requests for their data and lists in flight.
    asked: VecDeque<Asked>,
    plan: Plan,
    counts: Counts,
}

struct Asked {
    record: Record,
    data: Answer<(Option<Vec<u8>>, Stat)>,
    acl: Answer<(Vec<Acl>, Stat)>,
}

impl Comparison<'_> {
    fn create(&mut self, record: Record) -> Result<(), Failure> {
        self.counts.created += 1;
        if record.next.is_some_and(|next| next > 0) {
            self.plan.count(record.path.clone(), 0, record.next);
        }
        let acl = record.acl.unwrap_or_default();
        self.plan.create(record.path, record.data, acl);
        Ok(())
    }

    /// Requests data and list of an existing znode. The answer is handled later, so that many
    /// requests are in flight.
    fn compare(&mut self, record: Record, now: u32) -> Result<(), Failure> {
        self.plan.numbered(&record.path);
        self.plan.count(record.path.clone(), now, record.next);
        self.asked.push_back(Asked {
            data: self.client.get_data_or_null(&record.path),
            acl: self.client.get_acl(&record.path),
            record,
        });
        match self.asked.len() > WINDOW {
            true => self.settle_one(),
            false => Ok(()),
        }
    }

    fn settle_one(&mut self) -> Result<(), Failure> {
        let Some(Asked { record, data, acl }) = self.asked.pop_front() else {
            return Ok(());
        };
        let path = record.path.clone();
        let (data, acl) = match (data.wait(), acl.wait()) {
            // The znode was deleted in the meantime.
            (Err(error), _) | (_, Err(error)) if error.is(ErrorCode::NoNode) => {
                return self.create(record);
            }
            (data, acl) => (data.at(&path)?, acl.at(&path)?.0),
        };
        let has_data = data.0 == record.data;
        let has_acl = record.acl.as_ref() == Some(&acl);
        match has_data && has_acl {
            true => self.counts.same += 1,
            false => self.counts.changed += 1,
        }
        if !has_data {
            self.plan.set(path.clone(), record.data, data.1.version);
        }
        match record.acl {
            Some(acl) if !has_acl => self.plan.set_acl(path, acl),
            _ => {}
        }
        Ok(())
    }

    fn finish(mut self) -> Result<(Plan, Counts), Failure> {
        while !self.asked.is_empty() {
            self.settle_one()?;
        }
        Ok((self.plan, self.counts))
    }
}
