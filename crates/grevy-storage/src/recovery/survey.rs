//! Lists the content of the directories, before any log or snapshot is read.

use super::compressed::{self, Compressed};
use super::strays::{self, Stray};
use super::{Note, RecoveryError};
use crate::disk::{Disk, DiskError, OpenMode};
use crate::entered;
use crate::epochs::{self, EpochError, EpochFile, Stored};
use crate::log::{self, NEXT};
use crate::mark::{self, End, MARK_TEMPORARY, Mark, MarkFound, Origin};
use crate::names::{self, Name};
use crate::room::PROBE;
use crate::snapshot::{self, Candidate, Compression};
use crate::store::{OpenOptions, list_or_nothing};
use crate::{incomplete, inherited};
use grevy_proto::{Epoch, Zxid};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The files to recover from, and the options for that.
pub(crate) struct Recovery<'a> {
    pub(crate) disk: &'a Arc<dyn Disk>,
    pub(crate) snapshots: &'a Path,
    pub(crate) logs: &'a Path,
    /// Whether there is a marker file that lets an empty server begin.
    pub(crate) initialize: bool,
    pub(crate) options: &'a OpenOptions,
}

/// How far the mark beside the log can be relied on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    /// Everything that it calls durable must be there. Without a mark, nothing is known.
    Full,
    /// The files were copied one by one during writes. Each is of another moment.
    Copied,
    /// There had been a mark, and it is lost.
    Lost,
    /// The operator has said that nothing is missing.
    Waived,
}

/// Content of the directories.
pub(super) struct Survey {
    /// Snapshots, the newest first.
    pub(super) candidates: Vec<Candidate>,
    /// Snapshots under names that no server gives, as a last resort.
    pub(super) copies: Vec<Candidate>,
    pub(super) logs: Vec<Zxid>,
    /// Logs under names that no server gave them.
    pub(super) strays: Vec<Stray>,
    /// Logs that are compressed, so that nothing can read them.
    pub(super) compressed: Vec<Compressed>,
    pub(super) mark: Option<Mark>,
    pub(super) ends: Vec<End>,
    pub(super) trust: Trust,
    /// Whether the mark was written elsewhere, and so everything else too.
    pub(super) is_copy: bool,
    pub(super) accepted: Option<Stored>,
    pub(super) current: Option<Stored>,
    /// Epoch files that are missing or damaged, with the reason.
    pub(super) lost_epochs: Vec<(EpochFile, String)>,
    /// Whether an earlier start found transactions missing that no leader has supplied yet.
    pub(super) incomplete: bool,
    /// Whether the operator lets the server begin anew, although it had a history.
    pub(super) begins_anew: bool,
    /// Whether a Java server or version 0.1.0 has entered the current epoch, and so may have outdated the notes on the history.
    pub(super) other_entered: bool,
    /// Whether a Java member has run since the mark was made, and may have cut the log.
    pub(super) java_since: bool,
    /// The last zxid that another server wrote, if that has been noted.
    pub(super) inherited: Option<Zxid>,
    pub(super) leftovers: Vec<PathBuf>,
    pub(super) notes: Vec<Note>,
}

impl Recovery<'_> {
    pub(super) fn survey(&self) -> Result<Survey, RecoveryError> {
        let disk = &**self.disk;
        // Opening has created missing directories; `examine` may find none.
        let in_snapshots = list_or_nothing(disk, self.snapshots)?;
        let in_logs = list_or_nothing(disk, self.logs)?;
        self.check_not_mixed_up(&in_snapshots, &in_logs)?;
        let mut survey = Survey {
            candidates: snapshot::candidates(&in_snapshots),
            copies: Vec::new(),
            logs: names::logs(&in_logs),
            strays: Vec::new(),
            compressed: Vec::new(),
            mark: None,
            ends: Vec::new(),
            trust: Trust::Full,
            is_copy: false,
            accepted: None,
            current: None,
            lost_epochs: Vec::new(),
            incomplete: incomplete::is_there(disk, self.snapshots)?,
            begins_anew: false,
            other_entered: false,
            java_since: false,
            inherited: inherited::read(disk, self.snapshots)?,
            leftovers: Vec::new(),
            notes: Vec::new(),
        };
        for file in [EpochFile::Accepted, EpochFile::Current] {
            self.read_epoch(file, &mut survey)?;
        }
        let noted = entered::read(disk, self.snapshots)?.zip(survey.current);
        survey.other_entered =
            survey.has_java_epoch() || noted.is_some_and(|(noted, current)| noted < current.epoch);
        for name in &in_logs {
            match Name::parse(name) {
                _ if [MARK_TEMPORARY, PROBE, log::COPY].contains(&name.as_str()) => {
                    survey.discard(self.logs.join(name));
                }
                _ if name == NEXT => survey.leftovers.push(self.logs.join(name)),
                Name::Odd if name.starts_with("log.") => {
                    let found = compressed::recognise(disk, self.logs, name)?;
                    survey.compressed.extend(found);
                    self.add_stray(name, &mut survey);
                }
                Name::Other if names::may_be_anything(name) => self.add_stray(name, &mut survey),
                _ => {}
            }
        }
        for name in &in_snapshots {
            if snapshot::is_leftover(name) || (name == PROBE && self.snapshots != self.logs) {
                survey.discard(self.snapshots.join(name));
            } else if Name::parse(name) == Name::Odd && name.starts_with("snapshot.")
                || names::may_be_anything(name)
            {
                self.add_copy(name, &mut survey);
            }
        }
        self.read_mark(&mut survey)?;
        self.look_for_java(&mut survey)?;
        self.find_strays(&mut survey)?;
        self.name_by_content(&mut survey)?;
        Ok(survey)
    }

    fn check_not_mixed_up(
        &self,
        in_snapshots: &[String],
        in_logs: &[String],
    ) -> Result<(), RecoveryError> {
        if self.snapshots == self.logs {
            return Ok(());
        }
        let logs = in_snapshots.iter().filter(|name| name.starts_with("log."));
        let snapshots = in_logs.iter().filter(|name| name.starts_with("snapshot."));
        let wrong = logs
            .map(|name| self.snapshots.join(name))
            .chain(snapshots.map(|name| self.logs.join(name)))
            .next();
        match wrong {
            Some(path) => Err(RecoveryError::MixedUp { path }),
            None => Ok(()),
        }
    }

    fn read_epoch(&self, file: EpochFile, survey: &mut Survey) -> Result<(), DiskError> {
        let stored = match epochs::read(&**self.disk, self.snapshots, file) {
            Ok(stored) => stored,
            Err(EpochError::Disk(error)) => return Err(error),
            Err(error) => {
                survey.lost_epochs.push((file, error.to_string()));
                None
            }
        };
        match file {
            EpochFile::Accepted => survey.accepted = stored,
            EpochFile::Current => survey.current = stored,
        }
        Ok(())
    }

    /// Reads the mark and decides how far to rely on it.
    fn read_mark(&self, survey: &mut Survey) -> Result<(), RecoveryError> {
        let disk = &**self.disk;
        let promised = [survey.accepted, survey.current]
            .into_iter()
            .flatten()
            .any(|stored| stored.marked == Some(true));
        survey.trust = match mark::read(disk, self.logs)? {
            MarkFound::Whole(mark, ends) => {
                survey.mark = Some(mark);
                survey.ends = ends;
                self.miss_epochs(survey);
                let origin = mark::origin(disk, self.logs, mark)?;
                survey.is_copy = origin != Origin::Here;
                match origin {
                    Origin::Copied { closed: false } => Trust::Copied,
                    Origin::Copied { closed: true } | Origin::Here => Trust::Full,
                }
            }
            MarkFound::Missing if !promised => Trust::Full,
            MarkFound::Missing | MarkFound::Damaged => Trust::Lost,
        };
        match survey.trust {
            Trust::Copied => survey.notes.push(Note::Copied {
                dir: self.logs.into(),
            }),
            Trust::Lost => survey.notes.push(Note::WithoutMark),
            Trust::Full | Trust::Waived => {}
        }
        Ok(())
    }

    /// Finds out whether a Java member has run since the mark was made. Where there is a mark, Grevy had written both epoch files.
    fn look_for_java(&self, survey: &mut Survey) -> Result<(), DiskError> {
        let (Some(mark), Some(current)) = (survey.mark, survey.current) else {
            return Ok(());
        };
        survey.java_since = current.marked.is_none();
        let has_promised = |it: Stored| it.marked.is_none() && it.epoch > current.epoch;
        if let Some(file) = mark.file.filter(|_| !survey.java_since)
            && survey.accepted.is_some_and(has_promised)
        {
            // A Java learner cuts its log between its promise and entering the epoch. Nothing proves that a leader ordered this cut.
            let path = self.logs.join(names::log(file));
            survey.java_since = !survey.logs.contains(&file)
                || self.disk.open(&path, OpenMode::Read)?.len()? < mark.offset;
            survey.incomplete |= survey.java_since;
        }
        Ok(())
    }

    /// Reports missing epoch files. A mark is written only after them.
    fn miss_epochs(&self, survey: &mut Survey) {
        for (file, stored) in [
            (EpochFile::Accepted, survey.accepted),
            (EpochFile::Current, survey.current),
        ] {
            if stored.is_none() && survey.lost_epochs.iter().all(|(lost, _)| *lost != file) {
                let path = self.snapshots.join(file.name());
                let why = format!("{} is missing", path.display());
                survey.lost_epochs.push((file, why));
            }
        }
    }

    /// Takes out logs that do not begin as their names say, unless the mark lists them. Their content
    /// decides whether they count.
    fn find_strays(&self, survey: &mut Survey) -> Result<(), DiskError> {
        let ended = survey.ends.iter().map(|end| end.file);
        let known: BTreeSet<Zxid> = ended
            .chain(survey.mark.and_then(|mark| mark.file))
            .collect();
        let mut misnamed = Vec::new();
        let mut out_of_reach = Vec::new();
        for &file in &survey.logs {
            if known.contains(&file) {
                continue;
            }
            match log::is_named_right(&**self.disk, self.logs, file) {
                Ok(true) => {}
                Ok(false) => misnamed.push(file),
                // If the history needs the file, reading it fails.
                Err(error) if error.is_out_of_reach() => out_of_reach.push(error),
                Err(error) => return Err(error),
            }
        }
        survey.leave_out(out_of_reach);
        survey.logs.retain(|file| !misnamed.contains(file));
        for file in misnamed {
            self.add_stray(&names::log(file), survey);
        }
        // The right name decides between two copies of a log, unless that file is void.
        for stray in std::mem::take(&mut survey.strays) {
            let path = self.logs.join(names::log(stray.first));
            let has_twin = survey.logs.contains(&stray.first);
            let is_void = || match strays::is_void(&**self.disk, &path) {
                Err(error) if error.is_out_of_reach() => Ok(false),
                other => other,
            };
            if has_twin && !is_void()? {
                survey.ignore(self.logs.join(stray.name));
                continue;
            }
            if has_twin {
                survey.logs.retain(|file| *file != stray.first);
                survey.discard(path);
            }
            survey.strays.push(stray);
        }
        Ok(())
    }

    /// Adds a file with the content of a log and a name that no server gives it.
    fn add_stray(&self, name: &str, survey: &mut Survey) {
        let path = self.logs.join(name);
        match strays::first_record(&**self.disk, &path) {
            Ok(Some(first)) => survey.strays.push(Stray {
                name: name.to_owned(),
                first,
            }),
            // It may be a link to nowhere, or somebody else's.
            Ok(None) | Err(_) if name.starts_with("log.") => survey.ignore(path),
            Ok(None) | Err(_) => {}
        }
    }

    /// Sorts snapshots by their content, because a copy may be named by its date. Compressed ones
    /// are checked when they are read.
    fn name_by_content(&self, survey: &mut Survey) -> Result<(), DiskError> {
        let mut out_of_reach = Vec::new();
        for candidate in &mut survey.candidates {
            if candidate.compression != Compression::None || !candidate.named {
                continue;
            }
            let path = self.snapshots.join(&candidate.name);
            let holds = match snapshot::glance(&**self.disk, &path) {
                Ok(found) => found.and_then(|found| found.holds),
                // If it is the newest, it is passed over later.
                Err(error) if error.is_out_of_reach() => {
                    out_of_reach.push(error);
                    continue;
                }
                Err(error) => return Err(error),
            };
            if let Some(holds) = holds
                && snapshot::claims_too_much(candidate.zxid, holds)
            {
                survey.notes.push(Note::Misnamed { path, holds });
                candidate.rename(holds);
            }
        }
        survey.leave_out(out_of_reach);
        survey.candidates.sort_unstable_by(|a, b| b.cmp(a));
        Ok(())
    }

    /// Adds a file with the content of a snapshot and a name that no server gives.
    fn add_copy(&self, name: &str, survey: &mut Survey) {
        let path = self.snapshots.join(name);
        match snapshot::recognise(&**self.disk, &path) {
            Ok(Some((compression, holds))) => survey.copies.push(Candidate {
                zxid: holds.unwrap_or(Zxid::ZERO),
                named: false,
                compression,
                name: name.to_owned(),
            }),
            // It may be a link to nowhere, or somebody else's.
            Ok(None) | Err(_) if name.starts_with("snapshot.") => survey.ignore(path),
            Ok(None) | Err(_) => {}
        }
    }
}

impl Survey {
    /// Whether Grevy has certainly written a snapshot.
    pub(super) fn has_written(&self, snapshot: &Candidate) -> bool {
        self.mark.is_some_and(|mark| mark.zxid >= snapshot.zxid)
            && !self.java_since
            && self.inherited.is_none_or(|last| last < snapshot.zxid)
    }

    /// Whether another server created the directory and Grevy has never written to it.
    pub(super) fn is_foreign(&self) -> bool {
        let stored = [self.accepted, self.current];
        let ours = stored
            .iter()
            .flatten()
            .any(|stored| stored.marked.is_some());
        self.mark.is_none() && !ours
    }

    /// Whether transactions may be missing at the end that this server had acknowledged.
    pub(super) fn may_lack(&self) -> bool {
        matches!(self.trust, Trust::Copied | Trust::Lost)
    }

    /// Whether an ensemble's history up to `last` was put here without the epoch files, which every member has.
    pub(super) fn is_backup(&self, last: Zxid) -> bool {
        self.accepted.is_none() && self.current.is_none() && last.epoch() > Epoch(0)
    }

    /// Marks a file for removal.
    pub(super) fn discard(&mut self, path: PathBuf) {
        self.notes
            .push(Note::LeftoverRemoved { path: path.clone() });
        self.leftovers.push(path);
    }

    /// Notes that the state comes from a snapshot that may lack changes.
    pub(super) fn doubt(&mut self, path: &Path) {
        self.incomplete = true;
        let path = path.to_path_buf();
        self.notes.push(Note::UnknownBegin { path });
    }

    /// Notes files that cannot be opened. The note is seen only if the server starts without them.
    fn leave_out(&mut self, files: Vec<DiskError>) {
        let count = files.len();
        let newest = files.into_iter().next_back();
        self.notes.extend(newest.map(|error| Note::OutOfReach {
            path: error.path,
            why: error.cause.to_string(),
            count,
        }));
    }

    fn ignore(&mut self, path: PathBuf) {
        self.notes.push(Note::Ignored { path });
    }
}
