//! The file with the origin of a history: its number, its voters, and the servers that were given up, in one line.

use crate::departure;
use crate::disk::{self, Disk, DiskError};
use crate::epochs::OURS;
use grevy_proto::{ServerId, Zxid};
use std::path::Path;

/// File that tells which history this is, and which voters had to agree on it. Java servers ignore it.
pub(crate) const ORIGIN: &str = "grevy.origin";
const ORIGIN_TEMPORARY: &str = "grevy.origin.tmp";
/// The longest text that is read back from it.
const MAX_ORIGIN: usize = 64 * 1024;
/// The field of an origin whose voters are unknown.
const UNKNOWN: &str = "-";

/// Reads the origin of the history in `dir`, as set by [`Epochs::set_origin`](crate::Epochs::set_origin). A damaged file counts
/// as none: callers then assume more voters, not fewer.
pub fn read_origin(disk: &dyn Disk, dir: &Path) -> Result<Option<String>, DiskError> {
    let content = disk::read_small(disk, &dir.join(ORIGIN), MAX_ORIGIN)?;
    let content = content.and_then(|content| String::from_utf8(content).ok());
    Ok(content.and_then(|content| {
        let (origin, _) = content.split_once('\n')?;
        (content == sealed(origin)).then(|| origin.to_owned())
    }))
}

/// Makes the origin durable.
pub(crate) fn write(disk: &dyn Disk, dir: &Path, origin: &str) -> Result<(), DiskError> {
    disk::replace_file(
        disk,
        dir,
        ORIGIN,
        ORIGIN_TEMPORARY,
        sealed(origin).as_bytes(),
    )
}

/// Marks the number and the voters of the history as unknown. The servers that were given up stay in the origin.
pub(crate) fn forget_voters(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    let Some(origin) = read_origin(disk, dir)? else {
        return Ok(());
    };
    write(disk, dir, &with_voters(&origin, UNKNOWN))?;
    departure::write(disk, dir, None)
}

/// Notes that `server` has run alone behind the transaction `last`, unless the origin has one voter already.
pub(crate) fn note_run_alone(
    disk: &dyn Disk,
    dir: &Path,
    server: ServerId,
    last: Zxid,
) -> Result<(), DiskError> {
    let Some(origin) = read_origin(disk, dir)?.filter(|it| names_no_single_voter(it)) else {
        return Ok(());
    };
    departure::write(disk, dir, Some(last))?;
    write(disk, dir, &with_voters(&origin, &format!("{}/1", server.0)))
}

/// Whether the origin in `dir` says that other servers may have the history, too.
pub(crate) fn may_be_shared(disk: &dyn Disk, dir: &Path) -> Result<bool, DiskError> {
    Ok(read_origin(disk, dir)?.is_some_and(|it| names_no_single_voter(&it)))
}

fn names_no_single_voter(origin: &str) -> bool {
    let voters = origin.split(' ').nth(1).unwrap_or(UNKNOWN);
    voters == UNKNOWN || voters.contains(':')
}

/// Returns the origin with an unknown number and these voters.
fn with_voters(origin: &str, voters: &str) -> String {
    let fields = ["0", voters].into_iter().chain(origin.split(' ').skip(2));
    fields.collect::<Vec<_>>().join(" ")
}

/// Forgets the origin of a history that is gone.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    disk::remove_file(disk, dir, ORIGIN)
}

/// Returns the content of the file of origin.
fn sealed(origin: &str) -> String {
    let covered = format!("origin {origin}");
    format!(
        "{origin}\n{OURS} {:08x}\n",
        crc32fast::hash(covered.as_bytes())
    )
}
