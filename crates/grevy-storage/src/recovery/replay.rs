//! Reads the logs behind a snapshot and judges how each ends.

use super::strays::Strays;
use super::{Damage, Note, Recover, RecoveryError};
use crate::disk::{Disk, DiskError};
use crate::log::{Ending, Flaw, LogReader, LogRecord, Step, follows};
use crate::mark::{End, Mark};
use crate::names;
use grevy_proto::{Epoch, Zxid, restore};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The known facts before reading.
#[derive(Clone, Copy)]
pub(super) struct Logs<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) dir: &'a Path,
    /// The zxids in the names, ascending.
    pub(super) files: &'a [Zxid],
    /// Logs under names that no server gave them.
    pub(super) strays: Strays<'a>,
    /// The names of such logs among `files`.
    pub(super) renamed: &'a BTreeMap<Zxid, String>,
    pub(super) mark: Option<Mark>,
    pub(super) ends: &'a [End],
    /// Whether a Java server has established an epoch since the mark was made. It may have cut
    /// logs.
    pub(super) java_since: bool,
    /// Whether to cut an unmarked tail even if there is an intact record after the damage.
    pub(super) cut_unmarked: bool,
    /// Which missing ends are no damage.
    pub(super) tolerance: Tolerance,
    /// Whether the files were copied here. They may be only in the page cache.
    pub(super) is_copy: bool,
    /// Maximum length of an entry that counts. A longer one stops the start.
    pub(super) max_entry: usize,
    /// The first transaction of the log, if those between the snapshot and this one may be missing.
    pub(super) skips_to: Option<Zxid>,
}

/// Where a history may end although more of it had been durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tolerance {
    /// Nowhere.
    None,
    /// Where a file was copied before its end was written. If a later file was copied earlier than
    /// that, the two are not connected.
    Copying,
    /// Wherever it cannot be read any further.
    Anything,
}

/// Result of a replay, with the changes to make on disk before continuing.
#[derive(Debug)]
pub(super) struct Replayed {
    /// The last transaction.
    pub(super) last: Zxid,
    /// The last record, including those that the snapshot covers.
    pub(super) seen: Option<Zxid>,
    pub(super) txns: u64,
    /// The last epoch that was entered by counting beyond 32 bits, without an election.
    pub(super) counted_into: Option<Epoch>,
    /// The files that were read, oldest first, and how far each counts.
    pub(super) files: Vec<ReadFile>,
    /// Files at the end without a whole record.
    pub(super) removable: Vec<Zxid>,
    /// Files at the end that are not connected with what was read.
    pub(super) apart: Vec<Zxid>,
    /// The names of those that were read under another name than theirs.
    pub(super) strays: BTreeMap<Zxid, String>,
    /// Whether the last of these, or a log with repeats, may hold transactions that a leader had removed.
    pub(super) is_doubtful: bool,
    /// Whether transactions were missing between the snapshot and the log.
    pub(super) has_skipped: bool,
    pub(super) notes: Vec<Note>,
}

#[derive(Debug)]
pub(super) struct ReadFile {
    pub(super) end: End,
    /// Length that is certainly durable. No mark covers what follows.
    pub(super) durable: u64,
    /// Whether to set the file's length to `end.offset`.
    pub(super) cut: bool,
}

/// Result of reading a file.
enum Read {
    /// The next file continues from there.
    Through(ReadFile),
    /// The history ends in this file; `None`: it ends before this file.
    Ends(Option<ReadFile>),
}

/// How much of a file's length is known.
#[derive(Clone, Copy)]
pub(super) enum Known {
    /// Its exact length: nothing was written after that.
    Closed(End),
    /// Its minimum length: a write may have followed. 0: nothing is known.
    Marked(Mark),
    /// Nothing: another server wrote it.
    Unmarked,
}

impl Logs<'_> {
    /// Passes every transaction above `base` to `visitor`.
    pub(super) fn replay(
        &self,
        base: Zxid,
        visitor: &mut dyn Recover,
    ) -> Result<Replayed, RecoveryError> {
        if self.strays.found.is_empty() {
            return self.replay_files(base, visitor).map_err(link_to_nowhere);
        }
        let mut plan = self.plan(base)?;
        let logs = Logs {
            files: &plan.files,
            renamed: &plan.strays,
            ..*self
        };
        let mut replayed = logs.replay_files(base, visitor).map_err(link_to_nowhere)?;
        let is_read = |file: &Zxid| replayed.files.iter().any(|read| read.end.file == *file);
        plan.strays.retain(|file, _| is_read(file));
        replayed.is_doubtful |= plan.is_doubtful && !plan.strays.is_empty();
        replayed.strays = plan.strays;
        Ok(replayed)
    }

    fn replay_files(
        &self,
        base: Zxid,
        visitor: &mut dyn Recover,
    ) -> Result<Replayed, RecoveryError> {
        let files = self.needed(base);
        self.check_present(base, files)?;
        let mut removable = Vec::new();
        let files = self.without_empty_tail(base, files, &mut removable)?;
        let mut notes = Vec::new();
        let mut run = Run {
            visitor,
            base,
            last: base,
            seen: None,
            txns: 0,
            counted_into: None,
            skips_to: self.skips_to,
            has_skipped: false,
            is_doubtful: false,
        };
        for &file in &removable {
            let path = self.path(file);
            notes.push(Note::LogRemoved { path });
        }
        let mut read: Vec<ReadFile> = Vec::new();
        let mut apart = Vec::new();
        for (i, &file) in files.iter().enumerate() {
            let later = files.get(i + 1..).unwrap_or_default();
            let found = match read.last() {
                Some(before) if !self.connects(before, file)? => Read::Ends(None),
                _ => self.read_file(file, later, &mut run, &mut notes)?,
            };
            match found {
                Read::Through(found) => read.push(found),
                Read::Ends(found) => {
                    apart.extend(found.is_none().then_some(file));
                    apart.extend(later);
                    read.extend(found);
                    break;
                }
            }
        }
        for file in &mut read {
            // Cutting makes the files durable, too.
            file.cut |= self.is_copy;
        }
        // Such a file has a name already that no server reads.
        apart.retain(|file| !self.renamed.contains_key(file));
        for &file in &apart {
            let path = self.path(file);
            notes.push(Note::SetAside { path });
        }
        Ok(Replayed {
            last: run.last,
            seen: run.seen,
            txns: run.txns,
            counted_into: run.counted_into,
            files: read,
            removable,
            apart,
            strays: BTreeMap::new(),
            is_doubtful: run.is_doubtful,
            has_skipped: run.has_skipped,
            notes,
        })
    }

    /// The files that may hold transactions above `base`.
    fn needed(&self, base: Zxid) -> &[Zxid] {
        let start = self.files.iter().rposition(|&file| file <= base);
        match self.files.get(start.unwrap_or(0)..).unwrap_or_default() {
            // The mark says that the first one ends before them. Usually a snapshot begins a new file.
            [first, later @ ..]
                if !later.is_empty()
                    && self.tolerance == Tolerance::None
                    && !self.java_since
                    && matches!(self.known(*first), Known::Closed(end) if end.zxid <= base) =>
            {
                later
            }
            files => files,
        }
    }

    /// Whether `file` may follow the one before. In a directory that was copied during writes, a
    /// new epoch can hide that the end of the file before is missing.
    fn connects(&self, before: &ReadFile, file: Zxid) -> Result<bool, DiskError> {
        if self.tolerance != Tolerance::Copying || self.mark.is_none() {
            return Ok(true);
        }
        let is_complete = self.ends.contains(&before.end);
        let next = self.first_record(&[file])?;
        Ok(is_complete || next.is_none_or(|next| next.epoch() == before.end.zxid.epoch()))
    }

    /// Checks that no file with transactions above `base` is missing.
    fn check_present(&self, base: Zxid, files: &[Zxid]) -> Result<(), RecoveryError> {
        if self.java_since || self.tolerance != Tolerance::None {
            return Ok(());
        }
        let marked = self.mark.and_then(|mark| {
            let file = mark.file.filter(|_| mark.offset > 0)?;
            Some((file, mark.zxid))
        });
        let ended = self.ends.iter().map(|end| (end.file, end.zxid));
        let is_needed = |zxid| zxid > base && self.skips_to.is_none_or(|next| zxid >= next);
        for (file, zxid) in ended.chain(marked) {
            if is_needed(zxid) && !files.contains(&file) {
                let what = match self.files.contains(&file) {
                    true => Damage::Mixed,
                    false => Damage::Missing,
                };
                return Err(self.damage(file, 0, what));
            }
        }
        Ok(())
    }

    /// Leaves out the files at the end that contain no whole record. A crash came before their
    /// first record was whole.
    fn without_empty_tail<'f>(
        &self,
        base: Zxid,
        mut files: &'f [Zxid],
        removable: &mut Vec<Zxid>,
    ) -> Result<&'f [Zxid], RecoveryError> {
        while let Some((&file, before)) = files.split_last() {
            let mut reader = self.reader(file)?;
            let Step::End(ending) = reader.read()? else {
                break;
            };
            let known = self.known(file);
            if let Some(required) = known.required()
                && known.zxid() > base
                && !(self.java_since && ending.flaw.is_none())
                && !self.may_end(&mut reader, ending)?
            {
                return Err(self.ends_early(file, ending, required));
            }
            if let Some(flaw) = ending.flaw {
                self.check_unmarked(file, &mut reader, known, flaw, Zxid(i64::MIN))?;
            }
            removable.push(file);
            files = before;
        }
        Ok(files)
    }

    fn read_file(
        &self,
        file: Zxid,
        later: &[Zxid],
        run: &mut Run<'_>,
        notes: &mut Vec<Note>,
    ) -> Result<Read, RecoveryError> {
        let known = self.known(file);
        let mut reader = self.reader(file)?;
        let mut at = 0;
        let ending = loop {
            if let Known::Closed(end) = known
                && at == end.offset
            {
                notes.extend(run.doubt(&reader));
                let cut = later.is_empty();
                return Ok(run.through(file, at, at, cut));
            }
            match reader.read()? {
                Step::Record(record) => {
                    let (offset, len) = (record.offset, record.entry.len());
                    if self.tolerance == Tolerance::None {
                        self.check_place(file, known, &record)?;
                    }
                    let limit = restore::longest(record.entry, self.max_entry);
                    if len > limit && record.zxid > run.base {
                        return Err(self.too_long(file, offset, len, reader, later));
                    }
                    let end = record.end;
                    if let Err(what) = run.take(&record) {
                        let may_end = match self.tolerance {
                            Tolerance::None => false,
                            Tolerance::Copying => at == 0,
                            Tolerance::Anything => true,
                        };
                        if !may_end {
                            return Err(self.damage(file, offset, what));
                        }
                        return Ok(match at {
                            0 => Read::Ends(None),
                            _ => run.ends(file, at),
                        });
                    }
                    at = end;
                }
                Step::End(ending) => break ending,
            }
        };
        notes.extend(run.doubt(&reader));
        let required = known.required().unwrap_or(0);
        // In a copy, a snapshot may contain what a log lacks.
        let is_covered = self.tolerance != Tolerance::None && known.zxid() <= run.base;
        if at < required && !is_covered {
            if self.may_end(&mut reader, ending)? {
                notes.extend(self.cut_note(file, &reader, ending)?);
                return Ok(run.ends(file, ending.offset));
            }
            if !self.java_since || ending.flaw.is_some() {
                return Err(self.ends_early(file, ending, required));
            }
            notes.push(Note::CutByJava {
                path: self.path(file),
                offset: ending.offset,
            });
        }
        let durable = required.min(ending.offset);
        let Some(flaw) = ending.flaw else {
            let cut = later.is_empty() && !matches!(known, Known::Marked(_));
            return Ok(run.through(file, ending.offset, durable, cut));
        };
        if let Some(next) = self.first_record(later)? {
            let last = run.seen.map_or(run.last, |seen| seen.max(run.last));
            if next > last.next() && next.epoch() <= last.epoch() {
                if self.may_end(&mut reader, ending)? {
                    notes.extend(self.cut_note(file, &reader, ending)?);
                    return Ok(run.ends(file, ending.offset));
                }
                return Err(self.damage(file, ending.offset, Damage::Flaw(flaw)));
            }
            notes.push(Note::TornBeforeNext {
                path: self.path(file),
                offset: ending.offset,
                flaw,
            });
            return Ok(run.through(file, ending.offset, durable, false));
        }
        self.check_unmarked(file, &mut reader, known, flaw, run.last)?;
        notes.extend(self.cut_note(file, &reader, ending)?);
        Ok(run.through(file, ending.offset, durable, true))
    }

    /// Returns a note about the bytes after the last record, if they are more than zeros.
    fn cut_note(
        &self,
        file: Zxid,
        reader: &LogReader,
        ending: Ending,
    ) -> Result<Option<Note>, DiskError> {
        let Some(flaw) = ending.flaw else {
            return Ok(None);
        };
        Ok(Some(Note::TailCut {
            path: self.path(file),
            offset: ending.offset,
            flaw,
            bytes: reader.bytes_behind()?,
        }))
    }

    /// Whether a history may end where the records of a file do, although it had been longer.
    fn may_end(&self, reader: &mut LogReader, ending: Ending) -> Result<bool, DiskError> {
        match self.tolerance {
            Tolerance::None => Ok(false),
            Tolerance::Copying => Ok(ending.flaw.is_none() || reader.is_half_written()?),
            Tolerance::Anything => Ok(true),
        }
    }

    /// Checks that a record ends at the known end of the records, and that it is the expected one.
    fn check_place(
        &self,
        file: Zxid,
        known: Known,
        record: &LogRecord<'_>,
    ) -> Result<(), RecoveryError> {
        let Some(required) = known.required() else {
            return Ok(());
        };
        let across = record.offset < required && record.end > required;
        let expected = known.zxid();
        if across || (record.end == required && record.zxid != expected) {
            let found = record.zxid;
            let what = Damage::Misplaced { expected, found };
            return Err(self.damage(file, record.offset, what));
        }
        Ok(())
    }

    /// Refuses to cut a file of another server if there is an intact record after the damage.
    fn check_unmarked(
        &self,
        file: Zxid,
        reader: &mut LogReader,
        known: Known,
        flaw: Flaw,
        last: Zxid,
    ) -> Result<(), RecoveryError> {
        if !matches!(known, Known::Unmarked) || self.cut_unmarked {
            return Ok(());
        }
        match reader.intact_behind(last)? {
            Some(_) if self.tolerance != Tolerance::None && reader.is_half_written()? => Ok(()),
            Some(at) => Err(self.damage(file, reader.offset(), Damage::IntactBehind(flaw, at))),
            None => Ok(()),
        }
    }

    /// Returns the first transaction of the log if others are missing between it and the snapshot at
    /// `base`.
    pub(super) fn behind_hole(&self, base: Zxid) -> Result<Option<Zxid>, DiskError> {
        if self.files.first().is_none_or(|&first| first <= base) {
            return Ok(None);
        }
        let next = self.first_record(self.files)?;
        Ok(next.filter(|&next| next > base && !follows(base, next)))
    }

    fn first_record(&self, files: &[Zxid]) -> Result<Option<Zxid>, DiskError> {
        for &file in files {
            if let Step::Record(record) = self.reader(file)?.read()? {
                return Ok(Some(record.zxid));
            }
        }
        Ok(None)
    }

    pub(super) fn known(&self, file: Zxid) -> Known {
        if let Some(mark) = self.mark.filter(|mark| mark.file == Some(file)) {
            // If the file had not been begun yet, another server's file may have the same name.
            return match mark.offset == 0 && self.java_since {
                true => Known::Unmarked,
                false => Known::Marked(mark),
            };
        }
        match self.ends.iter().find(|end| end.file == file) {
            Some(end) => Known::Closed(*end),
            None => Known::Unmarked,
        }
    }

    /// Returns the error for a record in `file` that exceeds the limit. It also names the longest
    /// record there and in later files, so that one change of the setting is enough.
    fn too_long(
        &self,
        file: Zxid,
        offset: u64,
        len: usize,
        mut reader: LogReader,
        later: &[Zxid],
    ) -> RecoveryError {
        let mut longest = len;
        let mut measure = |reader: &mut LogReader| {
            while let Ok(Step::Record(record)) = reader.read() {
                longest = longest.max(record.entry.len());
            }
        };
        measure(&mut reader);
        for reader in later.iter().map(|&file| self.reader(file)) {
            reader
                .into_iter()
                .for_each(|mut reader| measure(&mut reader));
        }
        RecoveryError::TooLong {
            path: self.path(file),
            offset,
            len,
            limit: self.max_entry,
            longest,
        }
    }

    fn ends_early(&self, file: Zxid, ending: Ending, required: u64) -> RecoveryError {
        let what = match ending.flaw {
            Some(flaw) => Damage::Flaw(flaw),
            None => Damage::EndsEarly(required),
        };
        self.damage(file, ending.offset, what)
    }

    fn damage(&self, file: Zxid, offset: u64, what: Damage) -> RecoveryError {
        RecoveryError::Log {
            path: self.path(file),
            offset,
            what,
        }
    }

    fn reader(&self, file: Zxid) -> Result<LogReader, DiskError> {
        LogReader::without_repeats(self.disk, &self.path(file))
    }

    fn path(&self, file: Zxid) -> PathBuf {
        let renamed = self.renamed.get(&file).cloned();
        self.dir.join(renamed.unwrap_or_else(|| names::log(file)))
    }
}

/// Names the reason why a log cannot be found although its directory lists it.
fn link_to_nowhere(error: RecoveryError) -> RecoveryError {
    match error {
        RecoveryError::Disk(error) if error.is_not_found() => RecoveryError::Log {
            path: error.path,
            offset: 0,
            what: Damage::LinkCut,
        },
        other => other,
    }
}

impl Known {
    /// Returns the offset at which a record is known to end; `None` if nothing is known.
    pub(super) fn required(self) -> Option<u64> {
        match self {
            Self::Closed(end) => Some(end.offset),
            Self::Marked(mark) => (mark.offset > 0).then_some(mark.offset),
            Self::Unmarked => None,
        }
    }

    /// Returns the zxid of that record.
    fn zxid(self) -> Zxid {
        match self {
            Self::Closed(end) => end.zxid,
            Self::Marked(mark) => mark.zxid,
            Self::Unmarked => Zxid(i64::MIN),
        }
    }
}

/// A replay in progress.
struct Run<'a> {
    visitor: &'a mut dyn Recover,
    base: Zxid,
    /// The last transaction of the history so far.
    last: Zxid,
    /// The last record, including those that the snapshot covers.
    seen: Option<Zxid>,
    txns: u64,
    counted_into: Option<Epoch>,
    skips_to: Option<Zxid>,
    has_skipped: bool,
    /// Whether transactions were replayed that a later leader may not have had.
    is_doubtful: bool,
}

impl Run<'_> {
    fn take(&mut self, record: &LogRecord<'_>) -> Result<(), Damage> {
        let next = record.zxid;
        if let Some(last) = self.seen.filter(|&last| next <= last) {
            return Err(Damage::Backwards { last, next });
        }
        self.seen = Some(next);
        if next <= self.base {
            return Ok(());
        }
        if !follows(self.last, next) {
            let last = self.last;
            if self.txns > 0 || self.skips_to != Some(next) {
                return Err(Damage::Hole { last, next });
            }
            self.has_skipped = true;
        }
        self.visitor
            .txn(next, record.entry)
            .map_err(Damage::Content)?;
        if next.counter() == 0 {
            self.counted_into = Some(next.epoch());
        }
        self.last = next;
        self.txns += 1;
        Ok(())
    }

    /// Returns a note if the file has brought transactions that a later leader may not have had.
    fn doubt(&mut self, reader: &LogReader) -> Option<Note> {
        let last = reader.abandoned().filter(|last| *last > self.base)?;
        self.is_doubtful = true;
        let path = reader.path().into();
        Some(Note::Abandoned { path, last })
    }

    /// Reports that the next file continues from `offset` of this one.
    fn through(&self, file: Zxid, offset: u64, durable: u64, cut: bool) -> Read {
        Read::Through(ReadFile {
            end: End {
                file,
                offset,
                zxid: self.seen.unwrap_or(self.base),
            },
            durable,
            cut,
        })
    }

    /// Reports that the history ends at `offset` of this file.
    fn ends(&self, file: Zxid, offset: u64) -> Read {
        match self.through(file, offset, 0, true) {
            Read::Through(read) => Read::Ends(Some(read)),
            ends => ends,
        }
    }
}
