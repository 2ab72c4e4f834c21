//! `grevy inspect compare`: shows the differences between two snapshots. Source:
//! `SnapshotComparer`.

use super::sizes::levels;
use super::snapshot::{client_path, each_item};
use crate::exit::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use grevy_proto::{Acl, path};
use grevy_storage::snapshot::Item;
use serde_json::json;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::io::Write;
use std::path::{Path, PathBuf};

/// Options of `grevy inspect compare`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy inspect compare snapshot.0 snapshot.1f
  grevy inspect compare a/snapshot.1f b/snapshot.1f --znodes
  grevy inspect compare monday.gz friday.gz --min-znodes 1000 --min-bytes 1000000

Shows each subtree in which znodes were added, removed or changed, with the change in number of
znodes and bytes of data from A to B. Data, access control lists and ephemeral owners are compared;
the order in the files does not matter. The exit code is 1 if anything is shown.")]
pub struct Arguments {
    /// The first snapshot (the old state).
    a: PathBuf,
    /// The second snapshot (the new state).
    b: PathBuf,
    /// Show only subtrees whose number of znodes differs by at least N; --min-bytes applies too.
    #[arg(long, value_name = "N", default_value_t = 0)]
    min_znodes: u64,
    /// Show only subtrees whose bytes of data differ by at least N; --min-znodes applies too.
    #[arg(long, value_name = "N", default_value_t = 0)]
    min_bytes: u64,
    /// Show single znodes instead: added (+), removed (-) or changed (~).
    #[arg(long, conflicts_with_all = ["min_znodes", "min_bytes", "depth"])]
    znodes: bool,
    /// Number of levels of subtrees to show; all levels if not given.
    #[arg(long, value_name = "LEVELS")]
    depth: Option<usize>,
    #[command(flatten)]
    output: Output,
}

/// A short summary of a znode, to compare it with the other snapshot's.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Print {
    len: u64,
    /// A [`hash`] of the data and of the access control list.
    content: u64,
    owner: i64,
}

/// The change of a znode from the first snapshot to the second.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Added,
    Removed,
    Changed,
}

/// Difference of a subtree: second snapshot minus first.
#[derive(Debug, Clone, Copy, Default)]
struct Delta {
    znodes: i64,
    bytes: i64,
    /// Number of znodes that were added, removed or changed.
    differing: u64,
}

/// Compares the snapshots and prints the differences.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let mut before: HashMap<Box<str>, Print> = HashMap::new();
    each_znode(&arguments.a, &mut |path, print| {
        before.insert(path.into(), print);
    })?;
    let mut changes: BTreeMap<Box<str>, (Change, i64)> = BTreeMap::new();
    each_znode(&arguments.b, &mut |path, print| {
        let len = print.len.cast_signed();
        match before.remove(path) {
            None => changes.insert(path.into(), (Change::Added, len)),
            Some(old) if old != print => {
                let grown = len - old.len.cast_signed();
                changes.insert(path.into(), (Change::Changed, grown))
            }
            Some(_) => None,
        };
    })?;
    for (path, print) in before {
        changes.insert(path, (Change::Removed, -print.len.cast_signed()));
    }
    let shown = match arguments.znodes {
        true => show_znodes(&changes, arguments.output.is_json(), out)?,
        false => show_subtrees(arguments, &changes, out)?,
    };
    Ok(match shown {
        true => Exit::Finding,
        false => Exit::Done,
    })
}

/// Hands a summary of each znode to `take`. Access control lists are compared by content, because
/// their numbers differ between files.
fn each_znode(file: &Path, take: &mut dyn FnMut(&str, Print)) -> Result<(), Failure> {
    // The open list has the number -1, and is not written down.
    let mut lists = HashMap::from([(-1, hash(output::acl_text(&[Acl::OPEN])))]);
    each_item(file, &mut |item| {
        match item {
            Item::Session { .. } => {}
            Item::Acl { id, list } => {
                lists.insert(id, hash(output::acl_text(&list)));
            }
            Item::Node {
                path,
                data,
                acl,
                stat,
            } => {
                let data = data.unwrap_or_default();
                let print = Print {
                    len: data.len() as u64,
                    content: hash((data, lists.get(&acl))),
                    owner: stat.ephemeral_owner,
                };
                take(client_path(&path), print);
            }
        }
        Ok(())
    })?;
    Ok(())
}

/// Returns a hash. A checksum would be the same for all data that ends in its own checksum.
fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

fn show_znodes(
    changes: &BTreeMap<Box<str>, (Change, i64)>,
    is_json: bool,
    out: &mut dyn Write,
) -> Result<bool, Failure> {
    for (path, (change, bytes)) in changes {
        let (sign, word) = match change {
            Change::Added => ('+', "added"),
            Change::Removed => ('-', "removed"),
            Change::Changed => ('~', "changed"),
        };
        match is_json {
            true => output::line(out, &json!({"path": path, "change": word, "bytes": bytes}))?,
            false => writeln!(out, "{sign} {path} {bytes:+} bytes")?,
        }
    }
    Ok(!changes.is_empty())
}

fn show_subtrees(
    arguments: &Arguments,
    changes: &BTreeMap<Box<str>, (Change, i64)>,
    out: &mut dyn Write,
) -> Result<bool, Failure> {
    let mut shown = false;
    for (path, delta) in deltas(changes, arguments.depth.unwrap_or(usize::MAX)) {
        if delta.znodes.unsigned_abs() < arguments.min_znodes
            || delta.bytes.unsigned_abs() < arguments.min_bytes
        {
            continue;
        }
        let Delta {
            znodes,
            bytes,
            differing,
        } = delta;
        if arguments.output.is_json() {
            let object = json!({
                "path": path, "znodes": znodes, "bytes": bytes, "differing": differing,
            });
            output::line(out, &object)?;
        } else {
            if !shown {
                writeln!(
                    out,
                    "{:>10} {:>12} {:>10}  PATH",
                    "ZNODES", "BYTES", "DIFFERING"
                )?;
            }
            writeln!(out, "{znodes:>+10} {bytes:>+12} {differing:>10}  {path}")?;
        }
        shown = true;
    }
    Ok(shown)
}

/// Adds up the changes in each subtree that has any.
fn deltas(changes: &BTreeMap<Box<str>, (Change, i64)>, depth: usize) -> BTreeMap<String, Delta> {
    let mut deltas: BTreeMap<String, Delta> = BTreeMap::new();
    for (path, (change, bytes)) in changes {
        let mut next = Some(&**path);
        while let Some(at) = next {
            next = path::split(at).map(|(parent, _)| parent);
            if levels(at) > depth {
                continue;
            }
            let delta = deltas.entry(at.to_owned()).or_default();
            delta.bytes += bytes;
            delta.differing += 1;
            delta.znodes += match change {
                Change::Added => 1,
                Change::Removed => -1,
                Change::Changed => 0,
            };
        }
    }
    deltas
}
