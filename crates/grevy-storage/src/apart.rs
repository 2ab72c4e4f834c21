//! Files that leave the history but stay on the disk, under names that no server reads.
//!
//! Another server wrote them, or a person made them by hand, or they are all that is left of a replaced
//! history, and somebody may still want them. Files whose content another such file also has are
//! deleted. The server deletes old histories if they take too much room.

use crate::aside;
use crate::disk::{Disk, DiskError, OpenMode};
use crate::inherited;
use crate::names::Name;
use crate::snapshot::{self, Compression};
use crate::store::{Dirs, list_or_nothing};
use grevy_proto::{Epoch, Zxid};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Prefix of their names.
const APART: &str = "grevy.apart.";
/// Number of bytes to compare at a time.
const CHUNK: usize = 1 << 20;

/// Takes `dir`/`name` out of the history: renames the file if it `stays`, and removes it otherwise. A
/// purge may have removed it already.
pub(crate) fn take_out(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    stays: bool,
) -> Result<(), DiskError> {
    let done = match stays {
        true => rename(disk, dir, name),
        false => disk.remove_gently(&dir.join(name)),
    };
    match done {
        Err(error) if error.is_not_found() => Ok(()),
        done => done,
    }
}

/// Renames `dir`/`name`. Replaces no file that was renamed before. The new name is durable after
/// the next sync of the directory.
pub(crate) fn rename(disk: &dyn Disk, dir: &Path, name: &str) -> Result<(), DiskError> {
    disk.rename(&dir.join(name), &dir.join(free_name(disk, dir, name)?))
}

/// Keeps `dir`/`name`, which another file is about to replace, also under a second name. It is durable
/// when this returns.
pub(crate) fn keep(disk: &dyn Disk, dir: &Path, name: &str) -> Result<(), DiskError> {
    let (from, to) = (dir.join(name), dir.join(free_name(disk, dir, name)?));
    if !disk.link(&from, &to)
        && let Err(error) = aside::copy(disk, &from, &to)
    {
        // Best effort: nobody takes a part of a file for the whole.
        let _ = disk.remove(&to);
        return Err(error);
    }
    disk.sync_dir(dir)
}

/// Returns the name for a file that was `dir`/`name`. No file has it yet.
pub(crate) fn free_name(disk: &dyn Disk, dir: &Path, name: &str) -> Result<String, DiskError> {
    unused(disk, dir, format!("{APART}{name}"))
}

/// Returns `first`, or `first` with a number behind it if there is such a file in `dir`.
pub(crate) fn unused(disk: &dyn Disk, dir: &Path, first: String) -> Result<String, DiskError> {
    // Listing the directory for each of many files would take the square of their number.
    if disk
        .open(&dir.join(&first), OpenMode::Read)
        .is_err_and(|error| error.is_not_found())
    {
        return Ok(first);
    }
    let names = disk.list(dir)?;
    let mut free = first.clone();
    let mut number = 1;
    while names.contains(&free) {
        number += 1;
        free = format!("{first}.{number}");
    }
    Ok(free)
}

/// Deletes renamed files in `dir` whose whole content is also in another one that had the same name. So a
/// history that is replaced again and again takes room only once. Returns their number.
pub(crate) fn merge(disk: &dyn Disk, dir: &Path) -> Result<usize, DiskError> {
    let mut names = disk.list(dir)?;
    names.retain(|name| is_apart(name));
    names.sort_unstable_by(|a, b| (old_name(a), a).cmp(&(old_name(b), b)));
    let mut merged = 0;
    for namesakes in names.chunk_by(|a, b| old_name(a) == old_name(b)) {
        merged += remove_twins(disk, dir, namesakes.to_vec())?;
    }
    if merged > 0 {
        disk.sync_dir(dir)?;
    }
    Ok(merged)
}

/// Deletes those of the files whose whole content is also in another of them. Returns their number.
fn remove_twins(disk: &dyn Disk, dir: &Path, mut names: Vec<String>) -> Result<usize, DiskError> {
    let mut merged = 0;
    let mut at = 0;
    while let Some(name) = names.get(at) {
        let mut is_twin = false;
        for other in names.iter().filter(|other| *other != name) {
            is_twin |= has_all_of(disk, &dir.join(other), &dir.join(name))?;
        }
        if is_twin {
            disk.remove_gently(&dir.join(name))?;
            names.remove(at);
            merged += 1;
        } else {
            at += 1;
        }
    }
    Ok(merged)
}

/// The name that a file had before, without the number that tells it from others.
fn old_name(name: &str) -> &str {
    let old = name.strip_prefix(APART).unwrap_or(name);
    match old.rsplit_once('.') {
        // The first number is the zxid.
        Some((first, number)) if first.contains('.') && number.parse::<u32>().is_ok() => first,
        _ => old,
    }
}

/// Whether one file begins with all of the other, apart from zeros at its end.
fn has_all_of(disk: &dyn Disk, one: &Path, other: &Path) -> Result<bool, DiskError> {
    let (one, other) = (
        disk.open(one, OpenMode::Read)?,
        disk.open(other, OpenMode::Read)?,
    );
    let mut chunks = [vec![0; CHUNK], vec![0; CHUNK]];
    let (mut offset, mut is_over) = (0, false);
    loop {
        let [left, right] = &mut chunks;
        let read = other.read_at(right, offset)?;
        if read == 0 {
            return Ok(true);
        }
        let mut same = 0;
        if !is_over {
            left.fill(0);
            one.read_at(left, offset)?;
            let pairs = left.iter().zip(&right[..read]);
            same = pairs.take_while(|(left, right)| left == right).count();
            is_over = same < read;
        }
        if right[same..read].iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        offset += read as u64;
    }
}

/// Returns the renamed snapshots and logs of histories that were replaced. Unless `inherited`, leaves out
/// files that another server wrote, and copies that people made by hand.
///
/// # Errors
/// If the disk fails.
pub fn replaced(disk: &dyn Disk, dirs: &Dirs, inherited: bool) -> Result<Vec<PathBuf>, DiskError> {
    let kept = match inherited {
        true => None,
        false => inherited::read(disk, &dirs.snapshots())?,
    };
    let is_later = |zxid| kept.is_none_or(|last| zxid > last);
    let mut found = Vec::new();
    for dir in BTreeSet::from([dirs.snapshots(), dirs.logs()]) {
        let mut names = list_or_nothing(disk, &dir)?;
        names.retain(|name| is_apart(name));
        for name in names {
            let path = dir.join(&name);
            let is_own = match Name::parse(old_name(&name)) {
                Name::Log(zxid) => is_later(zxid),
                name @ Name::Snapshot(zxid, _) => {
                    let last = Zxid(i64::MAX);
                    is_later(zxid) && (inherited || is_own_snapshot(disk, &path, name, last)?)
                }
                Name::UnnamedSnapshot(_) | Name::Odd | Name::Other => false,
            };
            found.extend(is_own.then_some(path));
        }
    }
    Ok(found)
}

/// Whether a file of that name was renamed.
pub(crate) fn is_apart(name: &str) -> bool {
    name.starts_with(APART)
}

/// Whether a snapshot is this server's own, and no copy under another name. `last` is the server's
/// last transaction.
pub(crate) fn is_own_snapshot(
    disk: &dyn Disk,
    path: &Path,
    name: Name,
    last: Zxid,
) -> Result<bool, DiskError> {
    let Name::Snapshot(zxid, compression) = name else {
        return Ok(false);
    };
    // Reading a compressed one to its end would take too long.
    let holds = match compression {
        Compression::None => match snapshot::glance(disk, path) {
            Ok(Some(found)) => found.holds,
            Ok(None) => return Ok(false),
            // A purge has removed it.
            Err(error) if error.is_not_found() => return Ok(true),
            Err(error) => return Err(error),
        },
        Compression::Gzip | Compression::Snappy => None,
    };
    // A name that is a date is below the first epoch or above the last transaction.
    let is_likely = zxid.epoch() > Epoch(0) && zxid <= last;
    Ok(holds.map_or(is_likely, |holds| holds == zxid))
}
