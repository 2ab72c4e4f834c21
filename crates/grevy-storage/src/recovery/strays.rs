//! Finds out where logs belong whose names no server gave them, such as `log.20240131`.
//!
//! Files are what they contain, not what they are called. Such a log counts where transactions would
//! be missing without it. It counts nowhere else, because it may be a copy of a log that is there,
//! or of a history that was replaced.

use super::replay::{Logs, Tolerance};
use crate::disk::{Disk, DiskError};
use crate::log::{self, LogReader, Step, follows};
use crate::names;
use crate::snapshot::{self, Compression};
use grevy_proto::{Epoch, Zxid};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

/// Time in ms by which the clocks of successive leaders may differ.
const CLOCK_SKEW: i64 = 60_000;

/// A log whose name is not that of its first transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stray {
    pub(super) name: String,
    pub(super) first: Zxid,
}

/// Facts that decide whether strays may count.
#[derive(Clone, Copy)]
pub(super) struct Strays<'a> {
    pub(super) found: &'a [Stray],
    /// Nothing tells how the history went on behind this transaction. `None`: that is known, so only
    /// a hole or the mark can show that a log is missing.
    pub(super) unknown_behind: Option<Zxid>,
    /// The snapshot that is being tried.
    pub(super) snapshot: Option<(&'a Path, Compression)>,
    /// The last epoch that the server has heard of.
    pub(super) epoch: Epoch,
}

/// The logs to read.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The zxids of their first transactions, ascending.
    pub(super) files: Vec<Zxid>,
    /// The names of the strays among them.
    pub(super) strays: BTreeMap<Zxid, String>,
    /// Whether a leader may have removed the transactions at the end before the log got its name.
    pub(super) is_doubtful: bool,
}

/// The records of a log behind a certain transaction.
struct Extent {
    /// The last record of all.
    last: Zxid,
    time: i64,
    /// The first one behind that transaction.
    next: Option<(Zxid, i64)>,
}

/// Returns the zxid of the first record in a file; `None` if that is no log.
pub(super) fn first_record(disk: &dyn Disk, path: &Path) -> Result<Option<Zxid>, DiskError> {
    Ok(match LogReader::open(disk, path)?.read()? {
        Step::Record(record) => Some(record.zxid),
        Step::End(_) => None,
    })
}

/// Whether a log has no intact record at all.
pub(super) fn is_void(disk: &dyn Disk, path: &Path) -> Result<bool, DiskError> {
    let mut reader = LogReader::open(disk, path)?;
    if let Step::Record(_) = reader.read()? {
        return Ok(false);
    }
    Ok(reader.intact_behind(Zxid(i64::MIN))?.is_none())
}

impl Logs<'_> {
    /// Returns the logs behind a snapshot at `base`, with the strays that the history needs.
    pub(super) fn plan(&self, base: Zxid) -> Result<Plan, DiskError> {
        let mut plan = Plan {
            files: self.files.to_vec(),
            ..Plan::default()
        };
        let mut waiting = Vec::new();
        for stray in self.strays.found {
            // A log that begins at the snapshot or before has everything behind that.
            let mut later = self.files.iter().filter(|file| **file > stray.first);
            if later.next().is_some_and(|&next| next <= base.next()) {
                continue;
            }
            if let Some(extent) = self.extent(&stray.name, base)?
                && extent.last > base
            {
                waiting.push((stray, extent.last));
            }
        }
        // The longest copy of a log has everything that the others have.
        waiting.sort_by_key(|(stray, last)| (stray.first, Reverse(*last)));
        for (stray, _) in waiting {
            if self.is_needed(stray, base, &plan)? {
                let at = plan.files.partition_point(|file| *file < stray.first);
                plan.files.insert(at, stray.first);
                plan.strays.insert(stray.first, stray.name.clone());
            }
        }
        let last = plan.files.last();
        plan.is_doubtful = last.is_some_and(|last| {
            let is_known = self.known(*last).required().is_some();
            plan.strays.contains_key(last) && !is_known && last.epoch() < self.strays.epoch
        });
        Ok(plan)
    }

    /// Whether a stray fits exactly between what precedes it and what follows, and something shows
    /// that it may be missing there.
    fn is_needed(&self, stray: &Stray, base: Zxid, plan: &Plan) -> Result<bool, DiskError> {
        let at = plan.files.partition_point(|file| *file < stray.first);
        let after = plan.files.get(at).copied();
        let before = at.checked_sub(1).and_then(|at| plan.files.get(at));
        let before = match before {
            Some(file) => {
                let name = plan.strays.get(file).cloned();
                self.extent(&name.unwrap_or_else(|| names::log(*file)), base)?
            }
            None => None,
        };
        let end = before.as_ref().map_or(base, |before| before.last.max(base));
        let Some(extent) = self.extent(&stray.name, end)? else {
            return Ok(false);
        };
        let Some((next, time)) = extent.next else {
            return Ok(false);
        };
        let overlaps = before.as_ref().is_some_and(|b| b.last >= stray.first)
            || after.is_some_and(|after| extent.last >= after);
        if overlaps || !follows(end, next) {
            return Ok(false);
        }
        let is_hole = after.is_some_and(|after| !follows(end, after));
        let is_known = self.known(stray.first).required().is_some();
        let unknown = self.strays.unknown_behind;
        if !is_hole && !is_known && unknown.is_none_or(|behind| stray.first <= behind) {
            return Ok(false);
        }
        // A copy of an older history may fit by chance.
        let since = match (before, self.strays.snapshot) {
            (Some(before), _) => Some(before.time),
            (None, Some((path, compression))) => {
                snapshot::newest_change(self.disk, path, compression)?.map(|newest| newest.time)
            }
            (None, None) => None,
        };
        Ok(since.is_none_or(|since| time.saturating_add(CLOCK_SKEW) >= since))
    }

    /// Reads a log to its end. Returns `None` if there is no record, or an intact one behind damage:
    /// somebody may have moved such a file out of the way.
    fn extent(&self, name: &str, behind: Zxid) -> Result<Option<Extent>, DiskError> {
        let mut reader = match LogReader::without_repeats(self.disk, &self.dir.join(name)) {
            Err(error) if error.is_out_of_reach() => return Ok(None),
            reader => reader?,
        };
        let mut extent: Option<Extent> = None;
        let flaw = loop {
            match reader.read()? {
                Step::Record(record) => {
                    let time = log::time(record.entry).unwrap_or_default();
                    let next = (record.zxid > behind).then_some((record.zxid, time));
                    extent = Some(Extent {
                        last: record.zxid,
                        time,
                        next: extent.and_then(|extent| extent.next).or(next),
                    });
                }
                Step::End(ending) => break ending.flaw,
            }
        };
        let is_cut = self.cut_unmarked || self.tolerance == Tolerance::Anything;
        Ok(match extent {
            Some(extent)
                if flaw.is_some() && !is_cut && reader.intact_behind(extent.last)?.is_some() =>
            {
                None
            }
            extent => extent,
        })
    }
}
