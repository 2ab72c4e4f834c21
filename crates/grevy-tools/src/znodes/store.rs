//! Writes znodes that were read elsewhere: from a file, another path or another cluster.

use super::counters::next;
use super::plan::Plan;
use super::steps::Hints;
use super::walk::{Found, WINDOW};
use crate::exit::{ADD_PARENTS, At, Exit, Failure, parent};
use crate::files::filter::is_at_or_below;
use crate::interrupt;
use clap::ValueEnum;
use grevy_cli::acl;
use grevy_client::blocking::Client;
use grevy_client::{Acl, Answer, Error, ErrorCode, Stat};
use std::collections::HashSet;

/// Handling of znodes that exist already.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Existing {
    /// Stop with an error, and write nothing.
    #[default]
    Fail,
    /// Keep the existing znode.
    Keep,
    /// Replace the data, and the access control list if the source has one.
    Overwrite,
}

impl Existing {
    /// Advice in error messages of commands that copy.
    pub fn hints(self) -> Hints {
        Hints {
            no_parent: ADD_PARENTS,
            go_on: match self {
                Self::Fail => "run it again with --existing keep to go on",
                Self::Keep | Self::Overwrite => "run it again to go on",
            },
            tells_opened: true,
        }
    }
}

const KEEPS_ROOT: &str = "grevy: / keeps its own data and ACL; --existing overwrite replaces them";

/// A znode to write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The path.
    pub path: String,
    /// The data; `None` for null.
    pub data: Option<Vec<u8>>,
    /// The access control list. `None`: an existing znode keeps its own, and a new one is open to
    /// everybody.
    pub acl: Option<Vec<Acl>>,
    /// Sequence number of the next sequential child, if known.
    pub next: Option<u32>,
}

impl Record {
    /// Makes a record for a found znode at another path. Fails if the server hides parts of its
    /// access control list.
    pub fn at(path: String, found: Found) -> Result<Self, Failure> {
        if let Some(hidden) = found.acl.iter().find(|entry| is_hidden(entry)) {
            return Err(Failure::new(
                Exit::Denied,
                format!(
                    "{}: the server hides the password hash in {}, and a copy would lock that user \
                     out; use --auth scheme:id with an identity that has the permission a there",
                    found.path,
                    acl::entry(hidden)
                ),
            ));
        }
        Ok(Self {
            path,
            next: Some(next(&found.stat)),
            data: found.data,
            acl: Some(found.acl),
        })
    }
}

/// Recognises the `x` that servers show instead of a hash to clients that may not change the list.
pub fn is_hidden(entry: &Acl) -> bool {
    entry.id.scheme == "digest" && entry.id.id.ends_with(":x")
}

/// A znode that exists already, as far as it may be read.
#[derive(Debug, Default)]
struct ExistingZnode {
    /// Its data and Stat. `None` if this client may not read the znode.
    read: Option<(Option<Vec<u8>>, Stat)>,
    /// Its access control list, if the command asked for it.
    acl: Option<Vec<Acl>>,
}

/// Plans to write records, in any order. Returns the number of znodes that are created or changed.
/// `overwrite` is called for each record whose znode exists. It tells whether to replace the data,
/// and can refuse that.
pub fn plan(
    client: &Client,
    records: Vec<Record>,
    existing: Existing,
    plan: &mut Plan,
    overwrite: &dyn Fn(&Record) -> Result<bool, Failure>,
) -> Result<u64, Failure> {
    let Some(top) = records.first().map(|record| record.path.clone()) else {
        return Ok(0);
    };
    // If the top does not exist, nothing below it exists.
    let is_new = client.exists(&top).wait().at(&top)?.is_none()
        && records
            .iter()
            .all(|record| is_at_or_below(&top, &record.path));
    let mut written = 0;
    let mut records = records.into_iter();
    loop {
        interrupt::check().map_err(interrupt::before_changes)?;
        let some: Vec<_> = records.by_ref().take(WINDOW).collect();
        if some.is_empty() {
            return Ok(written);
        }
        let asked = some.iter().map(|Record { path, acl, .. }| {
            let wants_acl = acl.is_some() && (existing == Existing::Overwrite || path == "/");
            let data = (!is_new).then(|| client.get_data_or_null(path));
            let acl = (!is_new && wants_acl).then(|| client.get_acl(path));
            (data, acl)
        });
        let asked: Vec<_> = asked.collect();
        for (record, (data, acl)) in some.into_iter().zip(asked) {
            let there = match data.map(Answer::wait) {
                None => None,
                Some(data) => settle(data, &record.path)?,
            };
            let acl = acl.map(Answer::wait).transpose();
            let there = there.map(|read| ExistingZnode {
                read,
                // Users without permission to read it are told when it cannot be replaced.
                acl: acl.ok().flatten().map(|(acl, _)| acl),
            });
            written += u64::from(write(record, there, existing, plan, overwrite)?);
        }
    }
}

/// Interprets an answer about a znode. Returns `None` if the znode does not exist, and `Some(None)`
/// if this client may not read the znode.
fn settle<T>(asked: Result<T, Error>, path: &str) -> Result<Option<Option<T>>, Failure> {
    match asked {
        Err(error) if error.is(ErrorCode::NoNode) => Ok(None),
        Err(error) if error.is(ErrorCode::NoAuth) => Ok(Some(None)),
        asked => Ok(Some(Some(asked.at(path)?))),
    }
}

/// Plans to write one record. Returns true if anything is to be written.
fn write(
    mut record: Record,
    there: Option<ExistingZnode>,
    existing: Existing,
    plan: &mut Plan,
    overwrite: &dyn Fn(&Record) -> Result<bool, Failure>,
) -> Result<bool, Failure> {
    let Some(there) = there else {
        if record.next.is_some_and(|next| next > 0) {
            plan.count(record.path.clone(), 0, record.next);
        }
        match record.acl {
            Some(acl) => plan.create(record.path, record.data, acl),
            None => plan.create_open(record.path, record.data),
        }
        return Ok(true);
    };
    // The root is always there.
    let is_root = record.path == "/";
    if existing == Existing::Fail && !is_root {
        return Err(Failure::refused(ErrorCode::NodeExists, &record.path));
    }
    plan.numbered(&record.path);
    if let Some((_, stat)) = &there.read {
        plan.count(record.path.clone(), next(stat), record.next);
    }
    if existing == Existing::Keep {
        // An interrupted import may have left the root open, because the root's own changes come last.
        if is_root && (lacks_data(&record, &there) || lacks_acl(&record, &there)) {
            eprintln!("{KEEPS_ROOT}");
        }
        return Ok(false);
    }
    let mut has_data = overwrite(&record)?;
    if existing == Existing::Fail {
        has_data &= fill(&mut record, &there);
    }
    let version = there.read.as_ref().map_or(-1, |(_, stat)| stat.version);
    has_data &= there.read.is_none_or(|(data, _)| data != record.data);
    let acl = record.acl.filter(|acl| there.acl.as_ref() != Some(acl));
    let is_changed = has_data || acl.is_some();
    if let Some(acl) = acl {
        plan.set_acl(record.path.clone(), acl);
    }
    if has_data {
        plan.set(record.path, record.data, version);
    }
    Ok(is_changed)
}

/// Takes out of a record what would replace something that somebody gave to the root, and says so.
/// Returns whether data is left.
fn fill(record: &mut Record, there: &ExistingZnode) -> bool {
    let is_empty = |data: &Option<Vec<u8>>| data.as_ref().is_none_or(Vec::is_empty);
    let has_data = !is_empty(&record.data);
    let is_free = there.read.as_ref().is_some_and(|(data, _)| is_empty(data));
    let is_open = there.acl.as_deref() == Some(&[Acl::OPEN]);
    if (!is_free && lacks_data(record, there)) || (!is_open && lacks_acl(record, there)) {
        eprintln!("{KEEPS_ROOT}");
    }
    if !is_open {
        record.acl = None;
    }
    has_data && is_free
}

/// Whether the record has data, and the existing znode has other ones.
fn lacks_data(record: &Record, there: &ExistingZnode) -> bool {
    let has_data = record.data.as_ref().is_some_and(|data| !data.is_empty());
    has_data
        && there
            .read
            .as_ref()
            .is_none_or(|(data, _)| *data != record.data)
}

/// Whether the record has an access control list, and the existing znode has another one.
fn lacks_acl(record: &Record, there: &ExistingZnode) -> bool {
    record.acl.is_some() && record.acl != there.acl
}

/// Plans to create missing parents of a path, without data and open to everybody.
pub fn plan_parents(client: &Client, path: &str, plan: &mut Plan) -> Result<(), Failure> {
    plan_all_parents(client, &[path], plan)
}

/// Plans to create missing parents of several new znodes, each once. A parent that is missing below one
/// of these znodes is left out, because its data would be missing, too.
pub fn plan_all_parents(client: &Client, paths: &[&str], plan: &mut Plan) -> Result<(), Failure> {
    let given: HashSet<&str> = paths.iter().copied().collect();
    let mut asked = HashSet::new();
    for path in paths {
        let mut missing = Vec::new();
        let mut above = parent(path);
        while !given.contains(above) && asked.insert(above) {
            match client.exists(above).wait().at(above)? {
                Some(stat) => {
                    // The znode below may have a sequence number.
                    plan.count(above.to_owned(), next(&stat), None);
                    break;
                }
                // The path in a server's address has to exist already.
                None if above == "/" => break,
                None => missing.push(above),
            }
            above = parent(above);
        }
        if !given.contains(above) {
            for path in missing {
                plan.create(path.to_owned(), Some(Vec::new()), vec![Acl::OPEN]);
            }
        }
    }
    Ok(())
}

/// Lists the missing parents of a path, from the top down.
pub fn missing_parents(client: &Client, path: &str) -> Result<Vec<String>, Failure> {
    let mut missing = Vec::new();
    for (at, _) in path.match_indices('/').skip(1) {
        let parent = &path[..at];
        if client.exists(parent).wait().at(parent)?.is_none() {
            missing.push(parent.to_owned());
        }
    }
    Ok(missing)
}

/// Records the counter of the parent of a copy, because the copy's name may have a sequence number.
pub fn plan_parent(client: &Client, path: &str, plan: &mut Plan) -> Result<(), Failure> {
    let above = parent(path);
    if let Some(stat) = client.exists(above).wait().at(above)? {
        plan.count(above.to_owned(), next(&stat), None);
    }
    Ok(())
}

/// Moves a path from below `from` to below `to`. Fails if the path is not below `from`.
pub fn moved(path: &str, from: &str, to: &str) -> Result<String, Failure> {
    let below = match from {
        "/" if path == "/" => Some(""),
        "/" => Some(path),
        from => path
            .strip_prefix(from)
            .filter(|rest| rest.is_empty() || rest.starts_with('/')),
    };
    let below = below.ok_or_else(|| Failure::usage(format!("{path} is not below {from}")))?;
    Ok(match (to, below) {
        ("/", "") => "/".to_owned(),
        ("/", below) => below.to_owned(),
        (to, below) => format!("{to}{below}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_move_with_their_top() {
        for (path, from, to, expected) in [
            ("/a/b", "/a", "/x", Some("/x/b")),
            ("/a", "/a", "/x/y", Some("/x/y")),
            ("/a/b", "/a", "/", Some("/b")),
            ("/", "/", "/x", Some("/x")),
            ("/a", "/", "/x", Some("/x/a")),
            ("/a", "/", "/", Some("/a")),
            ("/", "/", "/", Some("/")),
            ("/ab", "/a", "/x", None),
        ] {
            let got = moved(path, from, to).ok();
            assert_eq!(got.as_deref(), expected, "{path} {from} {to}");
        }
    }
}
