//! Reads a part of the history back, for a learner that is a little behind, for a backup, or for a
//! client that was away.

use super::bookmarks::{self, Bookmark};
use super::chain::Chain;
use super::files::files;
use super::witnesses::Witnesses;
use super::{Step, record};
use crate::disk::{Disk, DiskError};
use crate::header;
use crate::pace::Pieces;
use grevy_proto::Zxid;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Time after which a patient read no longer rests. A leader keeps all new transactions in memory meanwhile.
const PATIENCE: Duration = Duration::from_secs(1);

/// Transactions with their zxids, as they stand in the log.
pub type Entries = Vec<(Zxid, Arc<[u8]>)>;

/// The transactions to read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Range<'a> {
    /// The transaction before the first one to read.
    pub(crate) after: Zxid,
    /// The last one to read.
    pub(crate) until: Zxid,
    pub(crate) witnesses: &'a Witnesses,
    /// Most bytes that all entries may have together.
    pub(crate) max_bytes: u64,
    /// Whether to read in pieces, with a rest after each.
    pub(crate) is_patient: bool,
}

impl Range<'_> {
    /// The least number of transactions in the range. An epoch has no holes.
    fn least_count(&self) -> usize {
        let is_one_epoch = self.after.epoch() == self.until.epoch();
        let before = if is_one_epoch {
            self.after.counter()
        } else {
            0
        };
        self.until.counter().saturating_sub(before) as usize
    }
}

/// Reads the transactions of a range, each following the one before. `None` if the files in `dir`
/// do not show that, or if the entries exceed a limit. `max_entry`: most bytes of one entry. `max_count`: most entries.
pub(crate) fn read(
    disk: &dyn Disk,
    dir: &Path,
    max_entry: usize,
    max_count: usize,
    range: Range<'_>,
    bookmark: &mut Option<Bookmark>,
) -> Result<Option<Entries>, DiskError> {
    if range.least_count() > max_count {
        return Ok(None);
    }
    let mut bytes = 0;
    let mut entries = Entries::new();
    let walked = walk(disk, dir, range, bookmark, &mut |zxid, entry| {
        bytes += entry.len() as u64;
        let fits =
            entry.len() <= max_entry && bytes <= range.max_bytes && entries.len() < max_count;
        if fits {
            entries.push((zxid, entry.into()));
        }
        fits
    })?;
    Ok((walked == Walked::Whole).then_some(entries))
}

/// A part of the history, as a log of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The content of a log file.
    pub log: Vec<u8>,
    /// The last transaction in it. If there is none, the one before.
    pub last: Zxid,
    /// When `last` was decided, in ms since 1970, if the log has that transaction.
    pub time: Option<i64>,
}

/// Copies the transactions of a range, as many as fit into its limit, and at least one if there is
/// any. `None` if the files in `dir` do not show that each follows the one before. Begins at
/// `bookmark`, and moves it to the last one.
pub(crate) fn copy(
    disk: &dyn Disk,
    dir: &Path,
    range: Range<'_>,
    bookmark: &mut Option<Bookmark>,
) -> Result<Option<Part>, DiskError> {
    let mut part = Part {
        log: header::log_header().to_vec(),
        last: range.after,
        time: None,
    };
    if range.after == range.until {
        let last = last_until(disk, dir, range.after, bookmark)?;
        part.time = last.and_then(|(zxid, time)| (zxid == range.after).then_some(time));
        return Ok(Some(part));
    }
    let walked = walk(disk, dir, range, bookmark, &mut |zxid, entry| {
        let fits = part.time.is_none() || (part.log.len() + entry.len()) as u64 <= range.max_bytes;
        if fits {
            record::put(entry, &mut part.log);
            part.last = zxid;
            part.time = record::time(entry);
        }
        fits
    })?;
    Ok((walked != Walked::Broken).then_some(part))
}

/// Returns the zxid and the time of the last transaction up to `until` that the log has. Begins at `bookmark`,
/// and moves it to that transaction.
pub(crate) fn last_until(
    disk: &dyn Disk,
    dir: &Path,
    until: Zxid,
    bookmark: &mut Option<Bookmark>,
) -> Result<Option<(Zxid, i64)>, DiskError> {
    let mut last = None;
    let mut find = || -> Result<(), DiskError> {
        let Some(file) = files(disk, dir)?.into_iter().rfind(|&file| file <= until) else {
            return Ok(());
        };
        let mut reader = bookmarks::open(disk, dir, file, *bookmark)?;
        while let Step::Record(record) = reader.read()?
            && record.zxid <= until
        {
            let (offset, zxid) = (record.offset, record.zxid);
            *bookmark = Some(Bookmark { file, offset, zxid });
            last = record.time().map(|time| (zxid, time));
            if zxid == until {
                break;
            }
        }
        Ok(())
    };
    match find() {
        // The file was purged meanwhile, or may not be read.
        Err(error) if error.is_out_of_reach() => Ok(None),
        found => found.map(|()| last),
    }
}

/// The end of a walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Walked {
    /// At the end of the range.
    Whole,
    /// Before that: at the end of the files, or where the visitor wanted no more.
    Short,
    /// The files do not show that the next transaction follows the one before.
    Broken,
}

/// Hands the transactions of a range to `visit`, until that returns false. Begins at `bookmark`, and moves
/// it to the last one that was taken.
fn walk(
    disk: &dyn Disk,
    dir: &Path,
    range: Range<'_>,
    bookmark: &mut Option<Bookmark>,
    visit: &mut dyn FnMut(Zxid, &[u8]) -> bool,
) -> Result<Walked, DiskError> {
    match try_walk(disk, dir, range, bookmark, visit) {
        // The file was purged meanwhile, or may not be read.
        Err(error) if error.is_out_of_reach() => Ok(Walked::Broken),
        other => other,
    }
}

fn try_walk(
    disk: &dyn Disk,
    dir: &Path,
    range: Range<'_>,
    bookmark: &mut Option<Bookmark>,
    visit: &mut dyn FnMut(Zxid, &[u8]) -> bool,
) -> Result<Walked, DiskError> {
    let Range { after, until, .. } = range;
    let files = files(disk, dir)?;
    let start = files.iter().rposition(|&file| file <= after).unwrap_or(0);
    let snapshots = &range.witnesses.snapshots;
    let mut anchored = snapshots.contains(&after) || after == Zxid::ZERO && snapshots.is_empty();
    let mut chain = Chain::new(disk, dir, after, range.witnesses)?;
    let mut pieces = range.is_patient.then(|| Pieces::new(PATIENCE));
    for &file in files.get(start..).unwrap_or_default() {
        let mut reader = bookmarks::open(disk, dir, file, *bookmark)?;
        loop {
            let record = match reader.read()? {
                Step::Record(record) => record,
                Step::End(ending) => {
                    chain.file_ended(ending);
                    break;
                }
            };
            if let Some(pieces) = &mut pieces {
                pieces.count(record.entry.len());
            }
            if record.zxid <= after {
                anchored |= record.zxid == after;
                continue;
            }
            // A leader's first transaction shows how its epoch began.
            anchored |= after.counter() == 0 && record.zxid == after.next();
            if !anchored || !chain.goes_on_with(record.zxid) || record.zxid > until {
                return Ok(Walked::Broken);
            }
            if !visit(record.zxid, record.entry) {
                return Ok(Walked::Short);
            }
            let (offset, zxid) = (record.offset, record.zxid);
            if reader.abandoned() >= Some(after) {
                return Ok(Walked::Broken);
            }
            *bookmark = Some(Bookmark { file, offset, zxid });
            if zxid == until {
                return Ok(Walked::Whole);
            }
        }
        if reader.abandoned() >= Some(after) {
            return Ok(Walked::Broken);
        }
    }
    Ok(match anchored {
        true => Walked::Short,
        false => Walked::Broken,
    })
}

/// Calls `visit` with each transaction among `zxids`, from the first one that the log has. Each follows the one before.
/// Ends early where the log does not show that, or if `visit` returns false. Begins at `bookmark`, and moves it past all earlier ones.
pub(crate) fn visit(
    disk: &dyn Disk,
    dir: &Path,
    zxids: RangeInclusive<Zxid>,
    witnesses: &Witnesses,
    bookmark: &mut Option<Bookmark>,
    visit: &mut dyn FnMut(Zxid, &[u8]) -> bool,
) -> Result<(), DiskError> {
    match try_visit(disk, dir, zxids, witnesses, bookmark, visit) {
        // The file was purged meanwhile, or may not be read.
        Err(error) if error.is_out_of_reach() => Ok(()),
        other => other,
    }
}

fn try_visit(
    disk: &dyn Disk,
    dir: &Path,
    zxids: RangeInclusive<Zxid>,
    witnesses: &Witnesses,
    bookmark: &mut Option<Bookmark>,
    visit: &mut dyn FnMut(Zxid, &[u8]) -> bool,
) -> Result<(), DiskError> {
    let ((from, until), files) = (zxids.into_inner(), files(disk, dir)?);
    let start = files.iter().rposition(|&file| file <= from).unwrap_or(0);
    let mut chain = Chain::new(disk, dir, from, witnesses)?;
    let mut has_begun = false;
    for &file in files.get(start..).unwrap_or_default() {
        let mut reader = bookmarks::open(disk, dir, file, *bookmark)?;
        loop {
            let record = match reader.read()? {
                Step::Record(record) => record,
                Step::End(ending) => {
                    chain.file_ended(ending);
                    break;
                }
            };
            if record.zxid < from {
                let (offset, zxid) = (record.offset, record.zxid);
                *bookmark = Some(Bookmark { file, offset, zxid });
                continue;
            }
            // The log may have been purged up to here, but damage may hide what comes first.
            let may_begin = !has_begun && !chain.is_torn();
            let is_next = chain.goes_on_with(record.zxid) || may_begin;
            has_begun = true;
            let is_wanted = is_next && record.zxid <= until;
            if !is_wanted || !visit(record.zxid, record.entry) || record.zxid == until {
                return Ok(());
            }
        }
    }
    Ok(())
}
