//! `grevy export`: writes a subtree as JSON, one znode per line.

use super::connection::{Target, znode_path};
use super::counters::next;
use super::keeper::ServersOwn;
use super::records::NEXT;
use super::store::is_hidden;
use super::walk::{Found, Want, walk};
use crate::exit::{Exit, Failure};
use crate::input::is_dash;
use crate::interrupt;
use crate::output;
use crate::progress::Progress;
use crate::replace::Replacement;
use clap::Args;
use grevy_cli::acl;
use grevy_proto::SessionId;
use serde_json::{Map, Value};
use std::fs;
use std::io::Write;
use std::path::PathBuf;

/// Options of `grevy export`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy export /app > app.jsonl
  grevy export / --file all.jsonl
  grevy export /app | grevy import --server other:2181 --to /app

Each line is a JSON object with the keys path, data (or dataBase64, if the data is not text), acl (a
list of scheme:id:perms), and nextSequence, if the next sequence number does not follow from the
number of children. Parents come before their children. Ephemeral znodes and /zookeeper are skipped,
and so is /keeper if ClickHouse Keeper has made it.
Changes that other clients make during the export may or may not be included. Nothing is written
before everything has been read: after a failure or Ctrl-C, FILE is unchanged, and standard output is
empty.")]
pub struct Arguments {
    /// The subtree.
    #[arg(default_value = "/", value_parser = znode_path)]
    path: String,
    /// File to write; standard output if not given, or -. Name a file if the subtree is large: without
    /// one, the whole export is held in memory.
    #[arg(long, short, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

/// Writes the export.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let connection = arguments.target.connect()?;
    let mut file = match arguments.file.as_deref().filter(|file| !is_dash(file)) {
        None => None,
        Some(path) => {
            let file =
                Replacement::of(path).map_err(|error| Failure::file(path, "create", &error))?;
            let temporary = file.temporary();
            interrupt::listen(move || {
                if let Some(temporary) = temporary {
                    // Ignores errors, because the process ends. The old file is unchanged.
                    let _ = fs::remove_file(temporary);
                }
            })?;
            Some((path, file))
        }
    };
    let servers_own = ServersOwn::below(&connection.client, &arguments.path)?;
    servers_own.tell();
    let enter = |path: &str| servers_own.leaves(path);
    let mut progress = Progress::new("exported", None);
    let (mut hidden, mut unusable) = (None, None);
    // A reader of the output could take the beginning of an export for all of it.
    let mut text = Vec::new();
    walk(
        &connection.client,
        &arguments.path,
        Want::ALL,
        &enter,
        &mut |found| {
            if found.stat.ephemeral_owner != SessionId::NONE {
                return Ok(());
            }
            progress.step();
            if hidden.is_none() && found.acl.iter().any(is_hidden) {
                hidden = Some(found.path.clone());
            }
            if unusable.is_none() {
                let why = found.acl.iter().find_map(|entry| acl::check(entry).err());
                unusable = why.map(|why| format!("{}: {why}", found.path));
            }
            let line = Value::Object(object(&found));
            match &mut file {
                None => output::line(&mut text, &line)?,
                Some((path, file)) => {
                    output::line(file, &line)
                        .map_err(|error| Failure::file(path, "write", &error))?;
                }
            }
            Ok(())
        },
    )?;
    out.write_all(&text)?;
    if let Some((path, file)) = file {
        file.finish()
            .map_err(|error| Failure::file(path, "write", &error))?;
    }
    drop(progress);
    if let Some(path) = hidden {
        eprintln!(
            "grevy: {path}: the server hides the password hashes in its ACL, so import will refuse \
             this export; use --auth scheme:id with an identity that has the permission a there"
        );
    }
    if let Some(why) = unusable {
        eprintln!("grevy: import will refuse this export until an ACL in it is corrected: {why}");
    }
    Ok(Exit::Done)
}

fn object(found: &Found) -> Map<String, Value> {
    let mut object = Map::new();
    object.insert("path".to_owned(), found.path.as_str().into());
    output::put_data(&mut object, found.data.as_deref());
    object.insert("acl".to_owned(), output::acl_json(&found.acl));
    // The number is needed only if creating the children does not lead to it. The child /zookeeper of
    // the root is not exported.
    let next = next(&found.stat);
    let is_other = i64::from(next) != i64::from(found.stat.num_children);
    if is_other || (found.path == "/" && next > 0) {
        object.insert(NEXT.to_owned(), next.into());
    }
    object
}
