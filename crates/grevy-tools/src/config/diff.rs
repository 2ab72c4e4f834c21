//! `grevy config diff`.

use super::baseline::Baseline;
use super::get::{self, ServerZnode};
use super::local;
use crate::exit::{Exit, Failure, parent};
use crate::output;
use crate::znodes::connection::{Target, znode_path};
use crate::znodes::store::missing_parents;
use clap::Args;
use grevy_client::Zxid;
use grevy_client::blocking::Client;
use serde_json::json;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Options of `grevy config diff`.
#[derive(Debug, Args)]
#[command(after_help = "\
Shows the changes that `grevy config apply` would make with the same options. A line with + creates
a znode, ~ replaces its data, and - deletes it. The exit code is 1 if there are any changes.")]
pub struct Arguments {
    /// The subtree.
    #[arg(value_parser = znode_path)]
    path: String,
    /// The file or folder; - for standard input.
    local: PathBuf,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    target: Target,
}

/// Options that choose the znodes and files to compare.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Scope {
    /// Delete znodes that have no file.
    #[arg(long)]
    delete: bool,
    /// Include hidden files, editor backups and links to files.
    #[arg(long)]
    all: bool,
}

/// Shows the differences.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Arguments {
        path, local, scope, ..
    } = arguments;
    let connection = arguments.target.connect()?;
    let difference = difference(&connection.client, path, local, *scope)?;
    difference.write(arguments.target.is_json(), out)?;
    if difference.without_file > 0 {
        eprintln!(
            "grevy: {} znodes without a file are kept; --delete deletes them",
            difference.without_file
        );
    }
    Ok(match difference.changes.is_empty() {
        true => Exit::Done,
        false => Exit::Finding,
    })
}

/// A change that makes a znode like the local file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Create the znode with this data.
    Create(Vec<u8>),
    /// Replace the old data by the new, if the znode still has the old version.
    Set(ServerZnode, Vec<u8>),
    /// Delete the znode, because it has no file.
    Extra(ServerZnode),
}

impl Change {
    /// Prints the sign and the path. For changed text, also prints the removed and added lines.
    fn write(&self, path: &str, is_json: bool, out: &mut dyn Write) -> io::Result<()> {
        let (sign, word) = match self {
            Self::Create(_) => ('+', "create"),
            Self::Set(..) => ('~', "set"),
            Self::Extra(_) => ('-', "extra"),
        };
        if is_json {
            return output::line(out, &json!({"path": path, "change": word}));
        }
        writeln!(out, "{sign} {path}")?;
        let Self::Set(old, new) = self else {
            return Ok(());
        };
        let (Ok(old), Ok(new)) = (std::str::from_utf8(&old.data), std::str::from_utf8(new)) else {
            return Ok(());
        };
        let lines = changed_lines(old, new);
        if lines.is_empty() {
            writeln!(out, "    (only line breaks differ)")?;
        }
        lines
            .iter()
            .try_for_each(|line| writeln!(out, "    {line}"))
    }
}

/// The changes that `apply` makes.
#[derive(Debug, Default)]
pub struct Difference {
    /// Missing parents of the subtree. They are created without data.
    pub above: Vec<String>,
    /// Changes by path.
    pub changes: BTreeMap<String, Change>,
    /// Existing parents of new znodes, with the sequence number of their next child.
    pub parents: BTreeMap<String, u32>,
    /// The folder's new baseline after all changes, if the folder has one.
    pub baseline: Option<Baseline>,
    /// Number of znodes that are kept although they have no file.
    without_file: usize,
}

impl Difference {
    /// Returns the znodes that are changed or deleted, each with the transaction that created it.
    pub(super) fn existing(&self) -> Vec<(String, Zxid)> {
        let existing = self
            .changes
            .iter()
            .filter_map(|(path, change)| match change {
                Change::Create(_) => None,
                Change::Set(there, _) | Change::Extra(there) => Some((path.clone(), there.created)),
            });
        existing.collect()
    }

    /// Prints the changes.
    pub fn write(&self, is_json: bool, out: &mut dyn Write) -> io::Result<()> {
        let created = Change::Create(Vec::new());
        let mut above = self.above.iter();
        above.try_for_each(|path| created.write(path, is_json, out))?;
        let mut changes = self.changes.iter();
        changes.try_for_each(|(path, change)| change.write(path, is_json, out))
    }
}

/// Compares a subtree with a file or folder. If the top znode does not exist, everything is new.
pub fn difference(
    client: &Client,
    top: &str,
    local: &Path,
    scope: Scope,
) -> Result<Difference, Failure> {
    let mut wanted = local::read(local, top, scope.all)?;
    // A single file describes the top znode only, not its descendants.
    let depth = (!local.is_dir()).then_some(0);
    let mut there = match get::read_down_to(client, top, depth) {
        Err(failure) if failure.exit == Exit::NoNode => BTreeMap::new(),
        there => there?,
    };
    there.retain(|found, _| wanted.covers(found));
    there.retain(|path, now| {
        if now.is_ephemeral && wanted.data.remove(path).is_some() {
            eprintln!("grevy: {path} is ephemeral and is kept as it is");
        }
        !now.is_ephemeral
    });
    let is_empty = wanted.data.values().all(Option::is_none);
    let is_extra = |path: &&String| !wanted.data.contains_key(*path);
    let extra = there.keys().filter(is_extra).count();
    if scope.delete && is_empty && extra > 0 {
        // The folder was not mounted, not checked out, or is the wrong one.
        return Err(Failure::new(
            Exit::Conflict,
            format!(
                "{} has no files, and --delete would delete all {extra} znodes below {top}; if \
                 that is meant, use grevy rm -r",
                local.display()
            ),
        ));
    }
    if scope.delete && extra > 0 && local.is_dir() {
        local::refuse_wider(local, top, extra)?;
    }
    let mut found = Difference {
        above: match there.contains_key(top) {
            true => Vec::new(),
            false => missing_parents(client, top)?,
        },
        baseline: wanted.baseline.clone(),
        ..Difference::default()
    };
    for path in wanted.data.keys().filter(|path| !there.contains_key(*path)) {
        if let Some(above) = there.get(parent(path)) {
            found.parents.insert(parent(path).to_owned(), above.next);
        }
    }
    let has_top = there.contains_key(top);
    for (path, data) in wanted.data {
        match (there.remove(&path), data) {
            (None, data) => {
                let data = data.unwrap_or_default();
                found.changes.insert(path, Change::Create(data));
            }
            (Some(old), Some(data)) if old.data != data => {
                if mark(&data).is_some() && mark(&data) != mark(&old.data) {
                    eprintln!(
                        "grevy: {path}: the file begins with a byte-order mark that the znode's \
                         data did not have; if programs cannot read it, save the file as UTF-8 without \
                         a byte-order mark"
                    );
                }
                found.changes.insert(path, Change::Set(old, data));
            }
            (Some(_), _) => {}
        }
    }
    let stale = found.changes.keys();
    let stale = stale.filter(|path| has_top && wanted.unedited.contains(*path));
    let stale: Vec<String> = stale.cloned().collect();
    if !stale.is_empty() {
        eprintln!(
            "grevy: changed or deleted since the last config get, but not edited here: {}; apply would \
             undo that; config get brings it here, and keeps your edits as NAME~",
            local::list(&stale)
        );
    }
    match scope.delete {
        true => {
            let extra = there.into_iter();
            let extra = extra.map(|(path, there)| (path, Change::Extra(there)));
            found.changes.extend(extra);
        }
        false => found.without_file = there.len(),
    }
    Ok(found)
}

/// Returns the byte-order mark of UTF-8 or UTF-16 with which data begins.
fn mark(data: &[u8]) -> Option<&'static [u8]> {
    let marks: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];
    marks.into_iter().find(|mark| data.starts_with(mark))
}

/// Lists removed (`-`) and added (`+`) lines, without the equal lines at both ends.
fn changed_lines(old: &str, new: &str) -> Vec<String> {
    let (old, new): (Vec<_>, Vec<_>) = (old.lines().collect(), new.lines().collect());
    let same = |pairs: &mut dyn Iterator<Item = (&&str, &&str)>| {
        pairs.take_while(|(old, new)| old == new).count()
    };
    let head = same(&mut old.iter().zip(&new));
    let (old, new) = (&old[head..], &new[head..]);
    let tail = same(&mut old.iter().rev().zip(new.iter().rev()));
    let gone = old[..old.len() - tail]
        .iter()
        .map(|line| format!("- {line}"));
    let come = new[..new.len() - tail]
        .iter()
        .map(|line| format!("+ {line}"));
    gone.chain(come).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_and_added_lines_are_listed() {
        for (old, new, expected) in [
            ("a\nb\nc\n", "a\nx\nc\n", &["- b", "+ x"][..]),
            ("a\n", "a\nb\n", &["+ b"]),
            ("a\na\n", "a\n", &["- a"]),
            ("a", "a\n", &[]),
            ("", "x", &["+ x"]),
        ] {
            assert_eq!(changed_lines(old, new), expected, "{old:?} {new:?}");
        }
    }
}
