//! `grevy config get`.

use super::baseline::{self, Baseline};
use super::local::{self, Layout, OWN_DATA, backup, is_by_the_way, names_in};
use super::single;
use crate::exit::{At, Exit, Failure};
use crate::input::is_dash;
use crate::output;
use crate::progress::Progress;
use crate::znodes::connection::{Target, znode_path};
use crate::znodes::counters::next;
use crate::znodes::walk::{Want, users_own, walk};
use clap::Args;
use grevy_client::blocking::Client;
use grevy_proto::{SessionId, Zxid};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::iter::successors;
use std::path::{Path, PathBuf};

/// Options of `grevy config get`.
#[derive(Debug, Args)]
#[command(after_help = "\
Files that an earlier get wrote are deleted when their znodes are gone. Your own files are kept. A
file that is in the way, or that you have edited since, is kept as NAME~. The file .grevy.json in
the folder lists the files that get wrote.")]
pub struct Arguments {
    /// The subtree.
    #[arg(value_parser = znode_path)]
    path: String,
    /// The folder to write to. For a znode without children, a file, or a folder if the name ends
    /// with /. - for standard output.
    local: PathBuf,
    #[command(flatten)]
    target: Target,
}

/// Writes the subtree to the file or folder.
pub fn run(arguments: &Arguments, out: &mut dyn Write) -> Result<Exit, Failure> {
    let Arguments {
        path,
        local,
        target,
    } = arguments;
    let connection = target.connect()?;
    let there = read(&connection.client, path)?;
    let znodes: BTreeMap<String, Vec<u8>> = there
        .into_iter()
        .filter(|(found, there)| !there.is_ephemeral || found == path)
        .map(|(path, there)| (path, there.data))
        .collect();
    let wants_folder = local.is_dir() || local.to_string_lossy().ends_with('/');
    match (znodes.get(path), znodes.len()) {
        (Some(data), 1) if is_dash(local) => {
            out.write_all(data)?;
            return Ok(Exit::Done);
        }
        _ if is_dash(local) => {
            let text = format!("{path} has children; name a folder instead of -");
            return Err(Failure::usage(text));
        }
        (Some(data), 1) if !wants_folder => {
            if let Some(kept) = single::write(local, data)? {
                eprintln!("grevy: kept your edited file as {}", kept.display());
            }
        }
        _ => write(local, path, &znodes)?,
    }
    if target.is_json() {
        let local = local.display().to_string();
        output::line(
            out,
            &json!({"path": path, "local": local, "znodes": znodes.len()}),
        )?;
    }
    Ok(Exit::Done)
}

/// A znode on the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerZnode {
    /// Data; empty for null.
    pub data: Vec<u8>,
    /// Version of the data.
    pub version: i32,
    /// Sequence number of its next sequential child.
    pub next: u32,
    /// True if it belongs to a session.
    pub is_ephemeral: bool,
    /// The transaction that created it.
    pub created: Zxid,
}

/// Whether the znode at `path` is another one than that which was `created` then. Its version may be the same.
pub(super) fn is_replaced(client: &Client, path: &str, created: Zxid) -> Result<bool, Failure> {
    let stat = client.exists(path).wait().at(path)?;
    Ok(stat.is_some_and(|stat| stat.czxid != created))
}

/// Reads `top` and all znodes below it, by path.
pub fn read(client: &Client, top: &str) -> Result<BTreeMap<String, ServerZnode>, Failure> {
    read_down_to(client, top, None)
}

/// Like [`read`], with at most `depth` levels below `top`.
pub(super) fn read_down_to(
    client: &Client,
    top: &str,
    depth: Option<usize>,
) -> Result<BTreeMap<String, ServerZnode>, Failure> {
    let mut there = BTreeMap::new();
    let mut progress = Progress::new("read", None);
    let want = Want {
        data: true,
        depth,
        ..Want::default()
    };
    walk(client, top, want, &users_own, &mut |found| {
        progress.step();
        let now = ServerZnode {
            data: found.data.unwrap_or_default(),
            version: found.stat.version,
            next: next(&found.stat),
            is_ephemeral: found.stat.ephemeral_owner != SessionId::NONE,
            created: found.stat.czxid,
        };
        there.insert(found.path, now);
        Ok(())
    })?;
    Ok(there)
}

/// Makes a folder equal to the znodes.
fn write(folder: &Path, top: &str, znodes: &BTreeMap<String, Vec<u8>>) -> Result<(), Failure> {
    let layout = Layout::of(top, znodes)?;
    let before = Baseline::read(folder)?.filter(|before| before.is_of(top));
    let before = before.unwrap_or_default();
    let mut kept = Vec::new();
    if folder.is_file() {
        keep(folder, &mut kept)?;
    }
    fs::create_dir_all(folder).map_err(|error| Failure::file(folder, "create", &error))?;
    if let Some((one, other)) = layout.alike()
        && ignores_case(folder)
    {
        return Err(Failure::usage(format!(
            "{one} and {other} differ only in the case of letters, which {} ignores, so one would replace \
             the other; name a folder on another file system, or use grevy export",
            folder.display()
        )));
    }
    before.unfinished(top).write(folder)?;
    for name in before.names() {
        if !layout.files.contains_key(name) {
            remove(folder, name, &before, &layout, &mut kept)?;
        }
    }
    keep_leftovers(folder, &before, &layout, &mut kept)?;
    for name in &layout.folders {
        let place = folder.join(name);
        if place.is_file() {
            keep(&place, &mut kept)?;
        }
        fs::create_dir_all(&place).map_err(|error| Failure::file(&place, "create", &error))?;
    }
    let mut now = Baseline::new(top);
    for (name, data) in &layout.files {
        let mut name = name.clone();
        if folder.join(&name).is_dir() {
            // The znode used to have children, and the user's own files are still in its folder.
            name = format!("{name}/{OWN_DATA}");
            if data.is_empty() {
                continue;
            }
        }
        let file = folder.join(&name);
        now.note(&name, data);
        match fs::read(&file) {
            Ok(old) if old == *data => continue,
            Ok(old) if !before.is_unchanged(&name, &old) => keep(&file, &mut kept)?,
            // The file is missing, or the write below reports the problem.
            _ => {}
        }
        fs::write(&file, data).map_err(|error| Failure::file(&file, "write", &error))?;
    }
    now.write(folder)?;
    if !kept.is_empty() {
        eprintln!("grevy: kept your edited files as {}", local::list(&kept));
    }
    let mut strangers = strangers(folder, &layout)?;
    if !strangers.is_empty() {
        strangers.sort_unstable();
        eprintln!(
            "grevy: these files have no znode: {}; grevy config apply would create znodes for them",
            local::list(&strangers)
        );
    }
    Ok(())
}

/// Tells whether the folder's file system takes names for the same that differ only in the case of
/// letters, as those of Windows and macOS do.
fn ignores_case(folder: &Path) -> bool {
    let name = |start| format!(".{start}-case-{}", std::process::id());
    let file = folder.join(name("grevy"));
    // If the file cannot be written, the next one tells why.
    let is_written = fs::write(&file, "").is_ok();
    let ignores = is_written && folder.join(name("GREVY")).exists();
    let _ = fs::remove_file(&file);
    ignores
}

/// Deletes a file whose znode is gone, unless the file was edited. Also deletes folders that become
/// empty.
fn remove(
    folder: &Path,
    name: &str,
    before: &Baseline,
    layout: &Layout<'_>,
    kept: &mut Vec<String>,
) -> Result<(), Failure> {
    let file = folder.join(name);
    // The file was deleted, or replaced by a folder.
    let Ok(data) = fs::read(&file) else {
        return Ok(());
    };
    if !before.is_unchanged(name, &data) {
        return keep(&file, kept);
    }
    fs::remove_file(&file).map_err(|error| Failure::file(&file, "delete", &error))?;
    let mut name = name;
    while let Some((parent, _)) = name.rsplit_once('/') {
        // A folder that is not empty stays.
        if layout.folders.contains(parent) || fs::remove_dir(folder.join(parent)).is_err() {
            break;
        }
        name = parent;
    }
    Ok(())
}

/// Renames the folders of deleted znodes that have only files which `apply` skips, such as backups. Otherwise,
/// `apply` would create these znodes again.
fn keep_leftovers(
    folder: &Path,
    before: &Baseline,
    layout: &Layout<'_>,
    kept: &mut Vec<String>,
) -> Result<(), Failure> {
    let above = |name| successors(Some(name), |name: &&str| Some(name.rsplit_once('/')?.0)).skip(1);
    let is_gone =
        |name: &&str| !layout.folders.contains(*name) && !layout.files.contains_key(*name);
    let gone: BTreeSet<&str> = before.names().flat_map(above).filter(is_gone).collect();
    // Folders come before those above them.
    for place in gone.into_iter().rev().map(|name| folder.join(name)) {
        let is_skipped = |name: &String| name != OWN_DATA && is_by_the_way(&place.join(name));
        let is_left = || names_in(&place).is_ok_and(|names| names.iter().all(is_skipped));
        if fs::remove_dir(&place).is_err() && is_left() {
            kept.retain(|file| !Path::new(file).starts_with(&place));
            keep(&place, kept)?;
        }
    }
    Ok(())
}

/// Renames an edited file to keep it.
fn keep(file: &Path, kept: &mut Vec<String>) -> Result<(), Failure> {
    let backup = backup(file);
    fs::rename(file, &backup).map_err(|error| Failure::file(file, "rename", &error))?;
    kept.push(backup.display().to_string());
    Ok(())
}

/// Tells whether `apply` reads this file or folder even without `--all`.
fn is_taken(file: &Path) -> bool {
    fs::symlink_metadata(file).is_ok_and(|there| there.is_file() || there.is_dir())
}

/// Lists files without a znode that `apply` would create znodes for.
fn strangers(folder: &Path, layout: &Layout<'_>) -> Result<Vec<String>, Failure> {
    let mut found = Vec::new();
    let mut folders = vec![String::new()];
    while let Some(parent) = folders.pop() {
        for name in names_in(&folder.join(&parent))? {
            let from_top = match parent.as_str() {
                "" => name.clone(),
                parent => format!("{parent}/{name}"),
            };
            let is_known = layout.files.contains_key(&from_top) || from_top == baseline::NAME;
            let is_folder = is_known && folder.join(&from_top).is_dir();
            if is_folder || layout.folders.contains(&from_top) {
                folders.push(from_top);
            } else if !is_known
                && !is_by_the_way(&folder.join(&from_top))
                && is_taken(&folder.join(&from_top))
            {
                found.push(from_top);
            }
        }
    }
    Ok(found)
}
