//! The steps of a recovery, in order.

use super::history::History;
use super::repair::{rename_strays, repair};
use super::survey::{Recovery, Survey, Trust};
use super::{Note, Recover, Recovered, RecoveryError, Start, strays};
use crate::disk::{DiskError, OpenMode};
use crate::epochs::{EpochFile, Epochs, Stored};
use crate::log::{Log, Resume};
use crate::mark::{self, End, MARK_FILE, MarkFound};
use crate::{apart, incomplete, inherited, names, own_logs, snapshot};
use crate::{entered, origin};
use grevy_proto::{Epoch, Zxid};
use std::path::{Path, PathBuf};

/// Restores the history and makes the directories ready for writing.
pub(crate) fn recover(
    recovery: &Recovery<'_>,
    visitor: &mut dyn Recover,
) -> Result<(Log, Epochs, Recovered), RecoveryError> {
    let judged = recovery.judged(visitor)?;
    // The server may start. From here on, the disk is changed.
    recovery.settle(&judged)?;
    let (log, epochs) = recovery.resume(&judged)?;
    Ok((log, epochs, judged.recovered()))
}

/// Restores the history and leaves the directories unchanged.
pub(crate) fn examine(
    recovery: &Recovery<'_>,
    visitor: &mut dyn Recover,
) -> Result<Recovered, RecoveryError> {
    Ok(recovery.judged(visitor)?.recovered())
}

/// A history from which a server may start.
struct Judged {
    survey: Survey,
    history: History,
    start: Start,
    accepted: Epoch,
    current: Epoch,
    /// Whether an ensemble's history may lack transactions, and the server goes on with it because it runs alone.
    lacks_alone: bool,
}

impl Judged {
    fn recovered(self) -> Recovered {
        let mut notes = self.survey.notes;
        notes.extend(self.history.replayed.notes);
        Recovered {
            is_new: false,
            start: self.start,
            current: self.current,
            txns: self.history.replayed.txns,
            is_incomplete: self.survey.incomplete,
            is_fuzzy: self.history.is_fuzzy,
            notes,
        }
    }

    /// Whether another server has begun a log since the mark was made. Grevy notes a file in the mark before beginning it.
    fn has_foreign_log(&self) -> bool {
        let mark = self.survey.mark.filter(|_| !self.survey.is_copy);
        let mut read = self.history.replayed.files.iter().map(|it| it.end.file);
        mark.is_some_and(|mark| read.any(|file| file > mark.zxid && mark.file != Some(file)))
    }

    /// The last transaction before a Java server ran alone, or an earlier one. Such a server stays in the epoch,
    /// writes no epoch file, and takes a snapshot when it starts.
    fn java_departure(&self) -> Option<Zxid> {
        let (survey, replayed) = (&self.survey, &self.history.replayed);
        let (mark, current) = survey.mark.zip(survey.current)?;
        // A learner leaves later logs, too, if it ends while it cuts its history. It has promised a later epoch then.
        let is_settled = current.marked == Some(true) && survey.accepted == Some(current);
        let has_snapshot = self
            .history
            .snapshot
            .iter()
            .any(|(_, at, _)| *at >= mark.zxid);
        let is_same_epoch = mark.zxid.epoch() == replayed.last.epoch();
        if !(is_settled && has_snapshot && is_same_epoch && self.has_foreign_log()) {
            return None;
        }
        let mut ends = replayed.files.iter().map(|it| it.end);
        let own = ends.find(|end| Some(end.file) == mark.file);
        Some(own.map_or(mark.zxid, |end| end.zxid))
    }
}

impl Recovery<'_> {
    fn judged(&self, visitor: &mut dyn Recover) -> Result<Judged, RecoveryError> {
        let mut survey = self.survey()?;
        if self.options.accept_lost_mark && survey.may_lack() {
            survey.trust = Trust::Waived;
        }
        let is_waived = self.options.accept_lost_mark || self.options.cut_unmarked_tail;
        match self.judge(survey, visitor) {
            Err(error) if is_waived && error.is_of_history() => {
                let mut survey = self.survey()?;
                survey.incomplete |= survey.may_lack();
                survey.trust = Trust::Waived;
                self.judge(survey, visitor)
            }
            judged => judged,
        }
    }

    fn judge(
        &self,
        mut survey: Survey,
        visitor: &mut dyn Recover,
    ) -> Result<Judged, RecoveryError> {
        let history = match self.read_history(&mut survey, visitor) {
            Ok(history) => history,
            Err(error) => return Err(survey.blame_compressed(self.logs, error)),
        };
        survey.check_compressed(self.logs, &history.replayed)?;
        let start = self.begin_with(&mut survey, &history)?;
        self.judge_names(&mut survey, &history, &start);
        let (accepted, mut current) = self.check_epochs(&mut survey, &history, &start)?;
        let lacks_alone = survey.incomplete
            && !self.options.member
            && !self.options.accept_lost_mark
            && matches!(start, Start::History { .. })
            && origin::may_be_shared(&**self.disk, self.snapshots)?;
        // A server that runs alone has nobody to ask; a member has the others.
        survey.incomplete &= self.options.member && start != Start::Empty;
        if let Start::History { zxid, .. } = start {
            let may_lack =
                survey.incomplete || self.options.member && survey.trust == Trust::Waived;
            if may_lack && self.options.accept_lost_mark {
                // The member votes by the transactions that are left. A later epoch would beat longer histories.
                // Epoch 0 would stand for a server that has never been a member.
                current = current.min(zxid.max(Zxid::ZERO).epoch().max(Epoch(1)));
                survey.current.take_if(|stored| stored.epoch != current);
                survey.incomplete = false;
            }
            survey
                .notes
                .extend(survey.incomplete.then_some(Note::Incomplete));
        }
        Ok(Judged {
            survey,
            history,
            start,
            accepted,
            current,
            lacks_alone,
        })
    }

    /// Reports logs and snapshots whose names no server gave them.
    fn judge_names(&self, survey: &mut Survey, history: &History, start: &Start) {
        let last = match start {
            Start::History { zxid, .. } => *zxid,
            // There is no history that they could continue.
            Start::Empty | Start::Unknown => Zxid(i64::MAX),
        };
        for note in &mut survey.notes {
            if let Note::SnapshotSkipped { path, why } = note
                && let Some(name) = history.abandoned.iter().find(|name| path.ends_with(name))
            {
                *why = format!(
                    "{why}. A start renames the file to grevy.apart.{name}. If it was cut short by a copy, put the whole \
                     file back, because the log does not lead to its zxid"
                );
            }
        }
        // Only a leader can tell whether it had removed their transactions.
        survey.incomplete |= history.replayed.is_doubtful || history.replayed.has_skipped;
        let is_in_the_way = |name: &String| {
            let mut renamed = history.replayed.strays.keys();
            renamed.any(|file| names::log(*file) == *name)
        };
        for stray in &survey.strays {
            let path = self.logs.join(&stray.name);
            let counts = history.replayed.strays.get(&stray.first) == Some(&stray.name);
            survey.notes.push(match counts {
                true => Note::LogRenamed {
                    path,
                    name: names::log(stray.first),
                },
                false if is_in_the_way(&stray.name) => Note::Displaced { path },
                false if stray.first > last => Note::LeftOut {
                    path,
                    last,
                    name: names::log(stray.first),
                },
                false => Note::Ignored { path },
            });
        }
        for copy in survey.copies.iter().filter(|copy| copy.zxid > last) {
            survey.notes.push(Note::LeftOut {
                path: self.snapshots.join(&copy.name),
                last,
                name: names::snapshot(copy.zxid, copy.compression),
            });
        }
        let elsewhere = self.data_elsewhere().into_iter();
        if let Some((path, _)) = elsewhere
            .max_by_key(|(_, zxid)| *zxid)
            .filter(|(_, zxid)| *zxid > last)
        {
            survey.notes.push(Note::Elsewhere { path, last });
        }
    }

    /// Checks that the history reaches as far as it ever did.
    fn begin_with(&self, survey: &mut Survey, history: &History) -> Result<Start, RecoveryError> {
        let last = history.replayed.last;
        let mark_file = self.logs.join(MARK_FILE);
        if history.snapshot.is_none() && history.replayed.txns == 0 {
            let marked = survey.mark.is_some_and(|mark| mark.zxid > Zxid::ZERO);
            let led = survey.current.is_some_and(|stored| stored.epoch > Epoch(0));
            let epoch_file = self.snapshots.join(EpochFile::Current.name());
            // A copy that was cut short may be all that there is.
            let had_state = || {
                let names = history
                    .unfit
                    .iter()
                    .filter_map(|(path, _)| path.file_name());
                let names: Vec<String> = names.map(|name| name.to_string_lossy().into()).collect();
                let mut candidates = snapshot::candidates(&names).into_iter();
                survey.trust != Trust::Waived && candidates.any(|found| found.zxid > Zxid::ZERO)
            };
            if (marked || led || had_state()) && !history.unfit.is_empty() {
                let tried = history.unfit.clone();
                return Err(RecoveryError::NoSnapshotLoads { tried });
            }
            // The epoch files tell of a mark, and nothing is left of all else.
            let is_wiped = survey.trust == Trust::Lost;
            let had_history = marked || led || is_wiped || survey.incomplete;
            if had_history && !self.initialize && !self.options.member {
                let witness = if marked { mark_file } else { epoch_file };
                return Err(RecoveryError::Vanished { witness });
            }
            self.check_not_elsewhere()?;
            survey.begins_anew = had_history && self.initialize;
            survey.incomplete = had_history;
            let promised = survey
                .accepted
                .is_some_and(|stored| stored.epoch > Epoch(0));
            // The file is newer than all promises: the first one removes it.
            let is_new = self.options.create_db && !promised && !had_history;
            let may_begin = self.initialize || is_new;
            return Ok(match may_begin {
                true => Start::Empty,
                false => Start::Unknown,
            });
        }
        self.check_log_not_elsewhere(survey, last)?;
        // An emptied Java member writes an empty snapshot and its promise before it has the leader's state.
        let by_java = |stored: Option<Stored>| stored.filter(|it| it.marked.is_none());
        let has_promised = by_java(survey.accepted).is_some_and(|it| it.epoch > Epoch(0));
        let has_joined = survey.current.is_some_and(|it| it.epoch > Epoch(0));
        survey.incomplete |= last == Zxid::ZERO && has_promised && !has_joined && !self.initialize;
        let marked = survey.mark.filter(|_| !survey.java_since);
        let marked = marked.map(|mark| (mark.zxid, mark_file));
        // A damaged snapshot comes first, because the refusal must name the file to put back.
        for (reached, witness) in history.passed_over.clone().into_iter().chain(marked) {
            if reached <= last {
                continue;
            }
            if survey.trust != Trust::Full {
                survey.notes.push(Note::Behind {
                    last,
                    reached,
                    witness,
                });
                survey.incomplete = true;
                continue;
            }
            if !history.unfit.is_empty() {
                let tried = history.unfit.clone();
                return Err(RecoveryError::NoSnapshotLoads { tried });
            }
            return Err(RecoveryError::TooShort {
                last,
                reached,
                witness,
            });
        }
        // Files in one directory were copied without their log. A directory of its own may be a volume
        // that is not mounted.
        let has_no_log = survey.trust == Trust::Lost && survey.logs.is_empty();
        if has_no_log && self.snapshots != self.logs {
            let dir = self.logs.to_path_buf();
            return Err(RecoveryError::NoLog { dir });
        }
        let is_alone = survey.logs.is_empty() && survey.strays.is_empty() && last > Zxid::ZERO;
        if is_alone && survey.is_foreign() {
            let dir = self.logs.to_path_buf();
            survey.notes.push(Note::WithoutLog { dir, last });
        }
        self.check_log_is_current(survey, history);
        // The original may have acknowledged more since it was copied. An older mark, or none, does
        // not show that.
        survey.incomplete |= survey.may_lack() || survey.is_backup(last);
        Ok(Start::History {
            zxid: last,
            snapshot: history.snapshot.clone(),
        })
    }

    /// Notes that the log is older than the snapshot, as it is after its volume alone was put back from an
    /// older copy. A server takes snapshots only of what its log has. In one directory, a crash leaves such
    /// files while a leader's snapshot is put in place.
    fn check_log_is_current(&self, survey: &mut Survey, history: &History) {
        if self.snapshots == self.logs {
            return;
        }
        let (Some(mark), Some((snapshot, begins, _))) = (survey.mark, &history.snapshot) else {
            return;
        };
        let ended = survey.ends.iter().map(|end| end.zxid);
        let last = ended
            .chain(history.replayed.seen)
            .fold(mark.zxid, Zxid::max);
        if last < *begins && !survey.java_since {
            survey.incomplete = true;
            survey.notes.push(Note::OldLog {
                dir: self.logs.to_path_buf(),
                last,
                snapshot: snapshot.clone(),
            });
        }
    }

    /// Refuses to begin without data if `dataDir` names the directory with the files, or if that was
    /// copied into another one of its name.
    fn check_not_elsewhere(&self) -> Result<(), RecoveryError> {
        if self.initialize {
            return Ok(());
        }
        match self.data_elsewhere().first() {
            Some((path, _)) => Err(RecoveryError::Elsewhere {
                path: path.clone(),
                dir: self.snapshots.to_path_buf(),
            }),
            None => Ok(()),
        }
    }

    /// Refuses to start from snapshots alone if the log that continues them is in another directory.
    fn check_log_not_elsewhere(&self, survey: &Survey, last: Zxid) -> Result<(), RecoveryError> {
        let has_log = !(survey.logs.is_empty() && survey.strays.is_empty());
        if has_log || survey.trust == Trust::Waived {
            return Ok(());
        }
        let known = own_logs::read(&**self.disk, self.snapshots)?;
        let known = known.filter(|known| known != self.logs);
        // `dataLogDir` may name the directory with the logs instead of the one above.
        let above = self.logs.parent().filter(|_| self.logs != self.snapshots);
        let mut others = known.as_deref().into_iter().chain(above);
        if let Some(path) = others.find_map(|other| self.log_beyond(other, last)) {
            let dir = self.logs.to_path_buf();
            return Err(RecoveryError::LogElsewhere { path, dir, last });
        }
        match known {
            // Its volume may be missing as well.
            Some(dir) if survey.trust == Trust::Lost && self.newest_log(&dir).is_none() => {
                Err(RecoveryError::NoLog { dir })
            }
            _ => Ok(()),
        }
    }

    /// Finds the newest log in `dir`, by its content and its name. A directory that cannot be read counts
    /// as one without logs.
    fn newest_log(&self, dir: &Path) -> Option<Zxid> {
        let logs = names::logs(&self.disk.list(dir).ok()?);
        let begins = |log: Zxid| strays::first_record(&**self.disk, &dir.join(names::log(log)));
        let is_log = |log: &Zxid| begins(*log).is_ok_and(|first| first == Some(*log));
        logs.into_iter().rev().find(is_log)
    }

    /// Returns the newest log in `dir` if it has transactions after `last`.
    fn log_beyond(&self, dir: &Path, last: Zxid) -> Option<PathBuf> {
        let newest = self.newest_log(dir)?;
        let reached = match mark::read(&**self.disk, dir) {
            Ok(MarkFound::Whole(mark, _)) => mark.zxid.max(newest),
            _ => newest,
        };
        (reached > last).then(|| dir.join(names::log(newest)))
    }

    /// Returns snapshots and logs in the directories above and below the right one, each with the zxid
    /// in its name. A copy may have ended up there.
    fn data_elsewhere(&self) -> Vec<(PathBuf, Zxid)> {
        let below = self
            .snapshots
            .file_name()
            .map(|name| self.snapshots.join(name));
        let above = self.snapshots.parent().map(Path::to_path_buf);
        let mut found = Vec::new();
        for dir in above.into_iter().chain(below) {
            // A directory that cannot be read counts as one without data.
            let names = self.disk.list(&dir).unwrap_or_default();
            let snapshots = snapshot::candidates(&names).into_iter();
            let snapshots = snapshots.map(|snapshot| (snapshot.name, snapshot.zxid));
            let logs = names::logs(&names).into_iter();
            let logs = logs.map(|log| (names::log(log), log));
            found.extend(
                snapshots
                    .chain(logs)
                    .map(|(name, zxid)| (dir.join(name), zxid)),
            );
        }
        found
    }

    /// Removes leftovers, repairs the log, and makes everything durable that was only read.
    fn settle(&self, judged: &Judged) -> Result<(), RecoveryError> {
        let Judged {
            survey, history, ..
        } = judged;
        let disk = &**self.disk;
        for leftover in &survey.leftovers {
            // During a reload, the thread of an ended link may have removed its snapshot itself.
            match disk.remove(leftover) {
                Err(error) if error.is_not_found() => {}
                removed => removed?,
            }
        }
        // The files and the mark are about to change. They will no longer show that something is missing.
        if survey.incomplete || judged.lacks_alone {
            incomplete::write(disk, self.snapshots)?;
        }
        for name in &history.abandoned {
            apart::rename(disk, self.snapshots, name)?;
            disk.sync_dir(self.snapshots)?;
        }
        for &file in &history.replayed.apart {
            apart::rename(disk, self.logs, &names::log(file))?;
        }
        rename_strays(disk, self.logs, &history.replayed.strays)?;
        repair(disk, self.logs, &history.replayed)?;
        if let Some((path, ..)) = &history.snapshot {
            // The file may belong to another user.
            disk.open(path, OpenMode::Read)?.sync()?;
        }
        if self.snapshots != self.logs {
            disk.sync_dir(self.snapshots)?;
        }
        self.note_origin(judged)?;
        own_logs::note(disk, self.snapshots, self.logs)?;
        if survey.begins_anew {
            origin::remove(disk, self.snapshots)?;
        } else if survey.other_entered {
            origin::forget_voters(disk, self.snapshots)?;
        }
        if let Some((server, last)) = self.options.server.zip(judged.java_departure()) {
            origin::note_run_alone(disk, self.snapshots, server, last)?;
        }
        if let Some(current) = survey.current {
            entered::write(disk, self.snapshots, current.epoch)?;
        }
        Ok(())
    }

    /// Notes which files another server wrote. They are deleted only if somebody asks for it.
    fn note_origin(&self, judged: &Judged) -> Result<(), DiskError> {
        let Start::History { zxid, .. } = judged.start else {
            return Ok(());
        };
        let survey = &judged.survey;
        match survey.is_foreign() || judged.has_foreign_log() {
            true if survey.inherited.is_none_or(|known| known < zxid) => {
                inherited::write(&**self.disk, self.snapshots, zxid)
            }
            _ => Ok(()),
        }
    }

    /// Opens the log for writing. The epoch files say that there is a mark only while there is one.
    fn resume(&self, judged: &Judged) -> Result<(Log, Epochs), RecoveryError> {
        let survey = &judged.survey;
        let dir = self.snapshots.to_path_buf();
        let (accepted, current) = (judged.accepted, judged.current);
        let mut epochs = Epochs::new(self.disk.clone(), dir, accepted, current, false);
        epochs.read_origin()?;
        let marked = self.options.log.force_sync;
        let stored = [survey.accepted, survey.current];
        let all = |wanted| {
            stored
                .iter()
                .all(|s| s.is_some_and(|s| s.marked == Some(wanted)))
        };
        // A Java server's epoch files show that the old mark is outdated. They must stay until the new mark is there.
        let awaits_mark = marked && survey.java_since;
        if !(all(marked) || all(false) || awaits_mark) {
            epochs.write_both()?;
        }
        let log = Log::resume(
            self.disk.clone(),
            self.logs.into(),
            self.options.log.clone(),
            self.resume_at(survey, &judged.history, &judged.start),
        )?;
        if awaits_mark {
            // A crash between two marked files would make the Java server's look cut short.
            epochs.write_both()?;
        }
        epochs.set_marked(marked);
        match marked {
            true if all(true) => {}
            true => epochs.write_both()?,
            false => self.remove_mark()?,
        }
        // The note goes last, because the epoch may have been lowered in its place.
        if survey.incomplete {
            epochs.complete_with_next_epoch();
        } else if judged.lacks_alone {
            epochs.complete_with_next_origin();
        } else if incomplete::is_there(&**self.disk, self.snapshots)? {
            incomplete::remove(&**self.disk, self.snapshots)?;
        }
        Ok((log, epochs))
    }

    fn resume_at(&self, survey: &Survey, history: &History, start: &Start) -> Resume {
        let mut ends: Vec<End> = history.replayed.files.iter().map(|file| file.end).collect();
        let newest = ends.pop();
        // Keep the ends of files that need not be read now, in case an older snapshot needs them
        // later.
        let first = ends.first().or(newest.as_ref()).map(|end| end.file);
        let is_older = |end: &&End| first.is_none_or(|first| end.file < first);
        let older: Vec<End> = survey.ends.iter().filter(is_older).copied().collect();
        let base = history.snapshot.as_ref().map(|(_, zxid, _)| *zxid);
        let mut all = needed_ends(&older, &survey.logs, base);
        all.extend(ends);
        let last = start.zxid().max(Zxid::ZERO);
        let file = match newest {
            // A file has no gap between two transactions.
            Some(end) if end.zxid == last => Some((end.file, end.offset)),
            other => {
                all.extend(other);
                None
            }
        };
        Resume {
            file,
            last,
            ends: all,
        }
    }

    fn remove_mark(&self) -> Result<(), DiskError> {
        match self.disk.remove(&self.logs.join(MARK_FILE)) {
            Err(error) if !error.is_not_found() => Err(error),
            _ => self.disk.sync_dir(self.logs),
        }
    }
}

/// Returns the `ends` of the `logs` that exist, and the last end in each gap behind one of these, up to the snapshot at `base`.
/// Purging leaves such a gap behind inherited logs, and a new epoch would hide the gap.
fn needed_ends(ends: &[End], logs: &[Zxid], base: Option<Zxid>) -> Vec<End> {
    let is_there = |end: &End| logs.binary_search(&end.file).is_ok();
    let is_in_gap = |end: &End| logs.first().is_some_and(|oldest| *oldest < end.file);
    let is_needed = |(at, end): &(usize, &End)| {
        let ends_gap = is_in_gap(end) && ends.get(at + 1).is_none_or(is_there);
        is_there(end) || ends_gap && Some(end.zxid) <= base
    };
    let needed = ends.iter().enumerate().filter(is_needed);
    needed.map(|(_, end)| *end).collect()
}
