//! `grevy restore`: brings a running ensemble back to a backup.

use super::admin::{self, Admin};
use super::admin_server::{AdminServer, UNREACHED};
use super::source::Source;
use crate::exit::{Exit, Failure};
use crate::output;
use crate::prompt;
use crate::replace::Replacement;
use crate::znodes::connection::znode_path;
use clap::Args;
use serde_json::{Map, Value};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Options of `grevy restore`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy restore backups/snapshot.100000c35 --dry-run
  grevy restore backups/snapshot.100000c35 --subtree /kafka --server zk1:2181
  grevy restore s3://bucket/zookeeper --at 03:12 --subtree /kafka --dry-run
  grevy restore /backups --list
  grevy restore snapshot.5 --admin zk1:8080,zk2:8080,zk3:8080 --auth digest:super:password --yes

The servers go on running, and so do their clients. All servers restore the backup in one step, or
none does. Sessions and their ephemeral znodes stay as they are now. Without --yes, the command first
shows what will change, and asks. The file is a snapshot, as `grevy backup`, the admin command
snapshot or a server writes it; it may be compressed. --at goes back to any moment that the log beside
the backups covers.")]
pub struct Arguments {
    #[command(flatten)]
    source: Source,
    /// Write the snapshot to this file, and restore nothing.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dry_run", "yes", "list"])]
    save: Option<PathBuf>,
    /// Restore only this znode and everything below it.
    #[arg(long, value_name = "PATH", value_parser = znode_path, default_value = "/")]
    subtree: String,
    /// Show what would change, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short, conflicts_with = "dry_run")]
    yes: bool,
    /// Take the backup although it is of another ensemble.
    #[arg(long)]
    other_ensemble: bool,
    #[command(flatten)]
    admin: Admin,
}

/// Time to wait for another leader.
const PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// Kinds of changes: the name in the answer, and the words for people.
const KINDS: [(&str, &str); 6] = [
    ("created", "created"),
    ("deleted", "deleted"),
    ("data", "with other data"),
    ("acl", "with another access control list"),
    ("kept", "kept, because sessions are using them"),
    ("counters", "with a higher next sequence number"),
];

/// Shows the changes, asks, and restores.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let is_json = arguments.admin.target.is_json();
    if arguments.source.list {
        return arguments.source.show(is_json, out);
    }
    let found = arguments.source.find()?;
    let file = &*found.file;
    if let Some(path) = &arguments.save {
        return save(file, path, out);
    }
    let leader = arguments.admin.leader()?;
    if !arguments.yes {
        let changes = send(arguments, file, &leader, true)?;
        if arguments.dry_run && is_json {
            output::line(out, &Value::Object(changes))?;
            return Ok(Exit::Done);
        }
        let is_needed = has_other_znodes(&changes) || count(&changes, "counters") > 0;
        let mut lines = lines(&changes, "would be");
        if let Some(moment) = found.moment {
            lines.insert(0, moment);
        }
        if !is_needed {
            lines.push("nothing to restore: the data is as in the backup".to_owned());
        }
        if arguments.dry_run || !is_needed {
            lines.iter().try_for_each(|line| writeln!(out, "{line}"))?;
            return Ok(Exit::Done);
        }
        lines.iter().for_each(|line| eprintln!("{line}"));
        let question = format!("Restore {} on all servers?", arguments.subtree);
        if !prompt::confirm(&question)? {
            return Err(Failure::new(Exit::Finding, "nothing was changed"));
        }
    }
    let done = restore(arguments, file, leader)?;
    if is_json {
        output::line(out, &Value::Object(done))?;
        return Ok(Exit::Done);
    }
    for line in lines(&done, "") {
        writeln!(out, "{line}")?;
    }
    match done.get("zxid").and_then(Value::as_str) {
        Some(zxid) => writeln!(out, "restored {} as transaction {zxid}", arguments.subtree)?,
        None => writeln!(out, "nothing to restore: the data is as in the backup")?,
    }
    Ok(Exit::Done)
}

/// Restores the backup. If the leader changes, which it does for a backup of a later epoch, sends it
/// to the next one. Does not repeat a restore that may have taken effect, because that would revert
/// what clients have written since.
fn restore(
    arguments: &Arguments,
    file: &Path,
    leader: AdminServer,
) -> Result<Map<String, Value>, Failure> {
    let end = Instant::now() + PATIENCE;
    let mut leader: Result<AdminServer, Failure> = Ok(leader);
    loop {
        let failure = match leader {
            Ok(leader) => match send(arguments, file, &leader, false) {
                Err(failure) if failure.exit == Exit::NoServer => match outcome(&failure.message) {
                    Outcome::Unchanged => failure,
                    Outcome::Refused => return Err(failure),
                    Outcome::Unknown => return Err(unknown(failure)),
                },
                done => return done,
            },
            Err(failure) if failure.exit == Exit::NoServer => failure,
            Err(failure) => return Err(failure),
        };
        if Instant::now() >= end {
            return Err(failure);
        }
        std::thread::sleep(PAUSE);
        leader = arguments.admin.leader();
    }
}

/// Effect of a restore that a server has not finished.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    /// None; another attempt may succeed.
    Unchanged,
    /// None, and the next attempt would fail, too.
    Refused,
    /// The servers may have restored the backup.
    Unknown,
}

fn outcome(message: &str) -> Outcome {
    if message.contains("Nothing has changed") || message.starts_with(UNREACHED) {
        Outcome::Unchanged
    } else if message.contains("turned off") {
        Outcome::Refused
    } else {
        Outcome::Unknown
    }
}

fn unknown(failure: Failure) -> Failure {
    // The server's own advice names no options of this command.
    let why = failure.message.split(". All servers").next();
    let text = format!(
        "{}. All servers have restored the backup, or none has. See with --dry-run what differs from \
         it now, before you restore it again: that reverts what clients have written since",
        why.unwrap_or_default()
    );
    Failure::new(Exit::SessionLost, text)
}

/// Writes the snapshot to a file.
fn save(file: &Path, path: &Path, out: &mut dyn Write) -> Result<Exit, Failure> {
    let open = File::open(file);
    let mut open = open.map_err(|error| Failure::file(file, "read", &error))?;
    let mut copy = || {
        let mut copy = Replacement::of(path)?;
        io::copy(&mut open, &mut copy)?;
        copy.finish()
    };
    copy().map_err(|error| Failure::file(path, "write", &error))?;
    writeln!(out, "{}", path.display())?;
    Ok(Exit::Done)
}

fn send(
    arguments: &Arguments,
    path: &Path,
    leader: &AdminServer,
    only_asks: bool,
) -> Result<Map<String, Value>, Failure> {
    let failed = |error| Failure::file(path, "read", &error);
    let mut file = File::open(path).map_err(failed)?;
    let len = file.metadata().map_err(failed)?.len();
    let command = format!(
        "restore?subtree={}&dryRun={only_asks}&otherEnsemble={}",
        encoded(&arguments.subtree),
        arguments.other_ensemble
    );
    let (status, facts) = leader.post(&command, &mut file, len)?;
    if status != 200 {
        let mut failure = admin::refusal(leader, status, &facts);
        failure.message = failure
            .message
            .replace("add ?otherEnsemble=true", "add --other-ensemble");
        return Err(failure);
    }
    if let Some(warning) = facts.get("warning").and_then(Value::as_str) {
        eprintln!("grevy: warning: {warning}");
    }
    Ok(facts)
}

fn count(changes: &Map<String, Value>, kind: &str) -> u64 {
    let count = changes.get(kind).and_then(|changed| changed.get("count"));
    count.and_then(Value::as_u64).unwrap_or(0)
}

/// Describes the changes, a line for each kind.
fn lines(changes: &Map<String, Value>, mood: &str) -> Vec<String> {
    let line = |(kind, words): &(&str, &str)| {
        let count = count(changes, kind);
        let first = changes.get(*kind)?.get("first")?.as_array()?;
        let first: Vec<&str> = first.iter().filter_map(Value::as_str).collect();
        let more = if count > first.len() as u64 {
            ", …"
        } else {
            ""
        };
        let mood = match (*kind, mood) {
            ("created" | "deleted" | "kept", "would be") => "would be ",
            _ => "",
        };
        let znodes = if count == 1 { "znode" } else { "znodes" };
        let text = format!("{count} {znodes} {mood}{words}: {}{more}", first.join(", "));
        (count > 0).then_some(text)
    };
    // Counters rise beside most other changes, and are then of no interest.
    let is_told = |(kind, _): &&(&str, &str)| *kind != "counters" || !has_other_znodes(changes);
    KINDS.iter().filter(is_told).filter_map(line).collect()
}

/// Whether znodes come, go, or get other content.
fn has_other_znodes(changes: &Map<String, Value>) -> bool {
    let mut kinds = KINDS.iter().take(4);
    kinds.any(|(kind, _)| count(changes, kind) > 0)
}

/// Writes a path so that it can stand in a query.
fn encoded(path: &str) -> String {
    let mut text = String::new();
    for byte in path.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'/' | b'-' | b'_' | b'.' => {
                text.push(char::from(byte));
            }
            _ => text += &format!("%{byte:02X}"),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn changes_are_told_in_lines() {
        let Value::Object(changes) = json!({
            "created": { "count": 12, "first": ["/a", "/b"] },
            "deleted": { "count": 0, "first": [] },
            "data": { "count": 1, "first": ["/c"] },
        }) else {
            panic!("no object");
        };
        let expected = [
            "12 znodes would be created: /a, /b, …",
            "1 znode with other data: /c",
        ];
        assert_eq!(lines(&changes, "would be"), expected);
        assert_eq!(lines(&changes, "")[0], "12 znodes created: /a, /b, …");
    }

    #[test]
    fn only_restores_without_effect_are_repeated() {
        for (message, expected) in [
            (
                "a:8080: Nothing has changed: a backup of a later epoch is to be restored",
                Outcome::Unchanged,
            ),
            (
                "cannot connect to the admin server at a:8080: connection refused",
                Outcome::Unchanged,
            ),
            (
                "a:8080: Restores are turned off by admin.restore.enabled",
                Outcome::Refused,
            ),
            ("a:8080: The server is stopping", Outcome::Unknown),
            (
                "a:8080: the leader was lost while the backup was being restored",
                Outcome::Unknown,
            ),
            (
                "the admin server at a:8080 fails: connection reset",
                Outcome::Unknown,
            ),
        ] {
            assert_eq!(outcome(message), expected, "{message}");
        }
    }

    #[test]
    fn paths_can_stand_in_a_query() {
        assert_eq!(encoded("/a b/ä&x"), "/a%20b/%C3%A4%26x");
    }
}
