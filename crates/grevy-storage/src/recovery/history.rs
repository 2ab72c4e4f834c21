//! The newest state that the files lead to: a snapshot, and the log behind it.

use super::replay::{Logs, Replayed, Tolerance};
use super::strays::Strays;
use super::survey::{Recovery, Survey, Trust};
use super::{Damage, Note, Recover, RecoveryError, Rejected};
use crate::aside::MAX_UNDER_WAY;
use crate::disk::{DiskError, OpenMode};
use crate::incomplete;
use crate::log::follows;
use crate::snapshot::{self, Candidate, Compression, Fed, Looks, SnapshotInfo};
use grevy_proto::{Epoch, Zxid};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A snapshot and the records replayed on it.
pub(super) struct History {
    pub(super) snapshot: Option<(PathBuf, Zxid, SnapshotInfo)>,
    pub(super) replayed: Replayed,
    /// The newest snapshot that had been whole but does not load: its zxid and file.
    pub(super) passed_over: Option<(Zxid, PathBuf)>,
    /// Snapshots that were not tried, with the reason.
    pub(super) unfit: Vec<(PathBuf, String)>,
    /// Whether the snapshot contained parts of transactions that the log lacks. Then no snapshot on
    /// the disk has exactly this state.
    pub(super) is_fuzzy: bool,
    /// Names of snapshots that are unfinished, as a Java server may leave them, and whose zxids no replayed record has. Once the mark is
    /// beyond such a zxid, the file would look like damage that no log makes up for.
    pub(super) abandoned: Vec<String>,
}

/// Results so far.
#[derive(Default)]
struct Search {
    passed_over: Option<(Zxid, PathBuf)>,
    tried: Vec<(PathBuf, String)>,
    unfit: Vec<(PathBuf, String)>,
    /// The zxids of newer snapshots that do not load.
    newer: Vec<Zxid>,
    /// Newer snapshots that were never finished.
    unfinished: Vec<Candidate>,
    /// The newest snapshot, if there is a hole in the log behind it, which a copy under another name
    /// may bridge.
    hole: Option<Candidate>,
    /// Whether no copy bridges that hole.
    has_no_bridge: bool,
    /// The newest whole snapshot that lacks the log after it, and the zxid up to which it needs the
    /// log.
    fuzzy: Option<(Candidate, Zxid)>,
    /// Whether only copies under any name are left to try.
    is_last_resort: bool,
}

/// Result of loading a snapshot.
enum Loaded {
    /// The last part is [`History::abandoned`].
    Whole(SnapshotInfo, Box<Replayed>, Vec<String>),
    /// The snapshot contains parts of transactions up to the first zxid, and the log ends before,
    /// at the second.
    Fuzzy(Zxid, Zxid),
    /// Nothing tells when writing the snapshot began, so it may lack changes. An older one with the log
    /// behind it does not.
    Doubtful,
    /// The snapshot has the state at this zxid, and not at the one in its name.
    Other(Zxid),
    Useless(String),
}

impl Recovery<'_> {
    /// Tries the snapshots, newest first, each with the log after it.
    pub(super) fn read_history(
        &self,
        survey: &mut Survey,
        visitor: &mut dyn Recover,
    ) -> Result<History, RecoveryError> {
        let mut search = Search::default();
        let mut waiting = std::mem::take(&mut survey.candidates);
        waiting.reverse();
        loop {
            let Some(candidate) = waiting.pop() else {
                search.is_last_resort = true;
                // A copy under any name is better than nothing.
                waiting = std::mem::take(&mut survey.copies);
                if waiting.is_empty()
                    && let Some(candidate) = search.hole.take()
                {
                    search.has_no_bridge = true;
                    search.tried.clear();
                    search.passed_over = None;
                    waiting.push(candidate);
                }
                match waiting.is_empty() {
                    true => break,
                    false => continue,
                }
            };
            let path = self.snapshots.join(&candidate.name);
            let Some(len) = self.fit(survey, &mut search, &candidate, &path)? else {
                continue;
            };
            visitor.begin(Some(candidate.zxid));
            if let Some(len) = len {
                visitor.snapshot_len(len);
            }
            let loaded = match self.load(survey, &candidate, &path, &search, visitor) {
                Err(error) if search.has_no_bridge => return Err(error),
                Err(_) if search.hole.is_some() => continue,
                Err(error)
                    if error.is_hole() && search.tried.is_empty() && !survey.copies.is_empty() =>
                {
                    search.hole = Some(candidate);
                    waiting.clear();
                    continue;
                }
                // The log after an older snapshot need not exist. So the fault is that the newer
                // snapshot does not load.
                Err(error) if !search.tried.is_empty() => {
                    search.tried.push((path, error.to_string()));
                    break;
                }
                other => other?,
            };
            match loaded {
                Loaded::Whole(info, replayed, abandoned) => {
                    // An older state lacks changes that the newer snapshot contains.
                    let fuzzy = search.fuzzy.as_ref();
                    if fuzzy.is_some_and(|(_, needed)| *needed > replayed.last) {
                        break;
                    }
                    let is_doubtful = self.is_doubtful_copy(survey, &candidate);
                    if is_doubtful {
                        survey.doubt(&path);
                    }
                    return Ok(History {
                        snapshot: Some((path, candidate.zxid, info)),
                        is_fuzzy: replayed.has_skipped || is_doubtful,
                        replayed: *replayed,
                        abandoned,
                        passed_over: search.passed_over,
                        unfit: search.unfit,
                    });
                }
                Loaded::Other(holds) => {
                    survey.notes.push(Note::Misnamed { path, holds });
                    let mut candidate = candidate;
                    candidate.rename(holds);
                    let at = waiting.partition_point(|other| *other < candidate);
                    waiting.insert(at, candidate);
                }
                Loaded::Fuzzy(needed, last) => {
                    let why = format!(
                        "it holds parts of transactions up to {needed}, but the log ends at {last}"
                    );
                    search.pass_over(survey, &candidate, path, why);
                    search.fuzzy.get_or_insert((candidate, needed));
                }
                Loaded::Doubtful => {
                    let why = "nothing tells when writing it began".to_owned();
                    search.tried.push((path, why));
                    let needed = candidate.zxid;
                    search.fuzzy.get_or_insert((candidate, needed));
                }
                Loaded::Useless(why) => search.pass_over(survey, &candidate, path, why),
            }
        }
        if let Some((candidate, needed)) = search.fuzzy.take() {
            return self.load_alone(survey, search, &candidate, needed, visitor);
        }
        if !search.tried.is_empty() {
            let tried = search.unfit.into_iter().chain(search.tried).collect();
            return Err(RecoveryError::NoSnapshotLoads { tried });
        }
        self.read_log_alone(survey, search, visitor)
    }

    /// Replays the log without any snapshot. That is enough only if the options say so.
    fn read_log_alone(
        &self,
        survey: &Survey,
        search: Search,
        visitor: &mut dyn Recover,
    ) -> Result<History, RecoveryError> {
        let trusted = self.options.trust_empty;
        let mut logs = self.logs(survey, None);
        if !trusted {
            // There is no history that they could continue.
            logs.strays.found = &[];
        }
        if logs.files.is_empty() && logs.strays.found.is_empty() {
            // There is nothing that could be damaged.
            (logs.mark, logs.ends) = (None, &[]);
        }
        let replayed = match trusted {
            true => {
                visitor.begin(None);
                logs.replay(Zxid::ZERO, visitor)
            }
            false => logs.replay(Zxid::ZERO, &mut NoState),
        };
        // If records need a state below them, the snapshot is wrong and not the log.
        let has_records = replayed.as_ref().map_or(true, |replayed| replayed.txns > 0);
        if has_records && !trusted && !search.unfit.is_empty() {
            let tried = search.unfit;
            return Err(RecoveryError::NoSnapshotLoads { tried });
        }
        let replayed = replayed?;
        if replayed.txns > 0 && !trusted {
            let dir = self.snapshots.to_path_buf();
            return Err(RecoveryError::NoSnapshot { dir });
        }
        Ok(History {
            snapshot: None,
            abandoned: unfinished_after(&search.unfinished, replayed.last),
            replayed,
            passed_over: search.passed_over,
            unfit: search.unfit,
            is_fuzzy: false,
        })
    }

    /// Returns the snapshot's approximate length, if it is known; `None` if it need not be tried.
    fn fit(
        &self,
        survey: &mut Survey,
        search: &mut Search,
        candidate: &Candidate,
        path: &Path,
    ) -> Result<Option<Option<u64>>, DiskError> {
        let disk = &**self.disk;
        // If a Java server had acknowledged this snapshot, it would have set the epoch afterwards.
        let current = survey.current.map_or(Epoch(0), |stored| stored.epoch);
        let is_temporary = !candidate.named && candidate.name.ends_with(".tmp");
        let why = if is_temporary && candidate.zxid.epoch() > current {
            "it has not got its name yet"
        } else {
            match snapshot::looks(disk, path, candidate.compression) {
                Ok(Looks::Whole(len)) => return Ok(Some(len)),
                Ok(Looks::CutShort) => "writing it did not come to its end",
                Err(error) if error.is_out_of_reach() => {
                    let why = error.cause.to_string();
                    search.pass_over(survey, candidate, path.to_path_buf(), why);
                    return Ok(None);
                }
                Err(error) => return Err(error),
            }
        };
        let path = path.to_path_buf();
        search.unfit.push((path.clone(), why.to_owned()));
        // Grevy's snapshots are whole when they get their names. Java servers write theirs in place
        // while the log goes on. Copies may have been made during that.
        let was_whole = survey.trust == Trust::Full
            && survey.mark.is_some_and(|mark| mark.zxid >= candidate.zxid);
        if was_whole && candidate.named {
            search.newer.push(candidate.zxid);
        }
        match !was_whole && disk.open(&path, OpenMode::Read)?.is_empty()? {
            true => survey.discard(path),
            false => {
                let is_unfinished = !was_whole && candidate.named;
                search
                    .unfinished
                    .extend(is_unfinished.then(|| candidate.clone()));
                let why = why.to_owned();
                survey.notes.push(Note::SnapshotSkipped { path, why });
            }
        }
        Ok(None)
    }

    /// Loads a snapshot and replays the log on it. The visitor has begun with it already. An error
    /// means that the server must not start.
    fn load(
        &self,
        survey: &Survey,
        candidate: &Candidate,
        path: &Path,
        search: &Search,
        visitor: &mut dyn Recover,
    ) -> Result<Loaded, RecoveryError> {
        let disk = &**self.disk;
        let sink = &mut |chunk: &[u8]| visitor.snapshot_chunk(chunk);
        let info = match snapshot::read(disk, path, candidate.compression, sink) {
            Ok(info) => info,
            Err(error) => return Ok(Loaded::Useless(error.to_string())),
        };
        let digested = info.digest.as_ref().map(|digest| digest.zxid);
        let mut holds = info
            .last_zxid
            .or(digested.filter(|zxid| *zxid > Zxid::ZERO));
        let has_name = candidate.named || candidate.zxid > Zxid::ZERO;
        if let Some(holds) = holds.filter(|holds| *holds != candidate.zxid)
            && (!has_name || snapshot::claims_too_much(candidate.zxid, holds))
        {
            return Ok(Loaded::Other(holds));
        }
        if !search.is_last_resort && self.is_doubtful_copy(survey, candidate) {
            return Ok(Loaded::Doubtful);
        }
        let mut through = Through {
            visitor,
            stations: match survey.trust {
                Trust::Waived => Vec::new(),
                _ => search.newer.clone(),
            },
            unfinished: search.unfinished.clone(),
        };
        // An operator who accepts a loss has learnt before that no copy bridges the hole.
        let accepts = survey.trust == Trust::Waived && !self.options.member;
        let has_no_copies = survey.copies.is_empty() || accepts;
        let may_skip = search.tried.is_empty() && search.hole.is_none() && has_no_copies;
        let skips = may_skip.then_some(holds);
        let replayed = self.replay(survey, candidate, path, skips, &mut through)?;
        // No log leads up to a snapshot that came from a leader. If a new epoch begins right behind
        // it, the zxids in the log show no hole.
        let missed = through.stations.iter().find(|zxid| **zxid <= replayed.last);
        if let Some(missed) = missed {
            return Ok(Loaded::Useless(format!(
                "no log leads from it to {missed}, where a newer snapshot stands"
            )));
        }
        let abandoned = through.unfinished.into_iter().map(|it| it.name).collect();
        let is_own = survey.has_written(candidate) && has_name;
        if holds.is_none() && !is_own {
            // Servers before 3.6 do not write the snapshot's last zxid, but its znodes tell it.
            let newest = snapshot::newest_change(disk, path, candidate.compression)?;
            holds = newest.map(|newest| newest.zxid);
            if let Some(holds) = holds.filter(|holds| *holds != candidate.zxid)
                && (!has_name || self.is_doubtful(survey, candidate.zxid, holds, &replayed))
                && !incomplete::announces(disk, self.snapshots, candidate.zxid)?
            {
                return Ok(Loaded::Other(holds));
            }
            // A leader gives its configuration the first zxid of its epoch, which no transaction has.
            holds = holds.filter(|holds| !self.options.member || holds.counter() != 0);
        }
        // A snapshot taken during writes is consistent only once the last of these is replayed.
        Ok(match holds {
            Some(needed) if needed > replayed.last => Loaded::Fuzzy(needed, replayed.last),
            _ => Loaded::Whole(info, Box::new(replayed), abandoned),
        })
    }

    /// Whether a snapshot probably has a wrong name. Its newest change, `holds`, is far older than
    /// the name says, and neither the log nor an epoch confirms the name.
    fn is_doubtful(&self, survey: &Survey, name: Zxid, holds: Zxid, replayed: &Replayed) -> bool {
        /// More transactions than servers write without changing any znode.
        const FAR: i64 = 1 << 24;
        // A leader's snapshot is in place before its epoch is entered.
        let stored = survey.accepted.iter().chain(&survey.current);
        let epoch = stored.map(|it| it.epoch).max().unwrap_or(Epoch(0));
        let is_of_epoch = name.epoch() > Epoch(0) && name.epoch() <= epoch;
        let is_logged = replayed.txns > 0 || replayed.seen == Some(name);
        !is_logged && !is_of_epoch && name.0.saturating_sub(holds.0) > FAR
    }

    /// Whether a snapshot counts by its content, and another server may have written it. Such a server
    /// changes znodes that it has written already, and only the log has these changes.
    fn is_doubtful_copy(&self, survey: &Survey, candidate: &Candidate) -> bool {
        !candidate.tells_its_begin()
            && !survey.has_written(candidate)
            && candidate.zxid > Zxid::ZERO
    }

    /// Continues from a snapshot taken during writes, although the log after it is missing. The
    /// state gets the zxid of the last transaction of which it contains any part, so that no zxid
    /// is used twice.
    fn load_alone(
        &self,
        survey: &mut Survey,
        search: Search,
        candidate: &Candidate,
        needed: Zxid,
        visitor: &mut dyn Recover,
    ) -> Result<History, RecoveryError> {
        let disk = &**self.disk;
        let path = self.snapshots.join(&candidate.name);
        let newest = snapshot::newest_change(disk, &path, candidate.compression)?;
        let end = newest.map_or(needed, |newest| newest.zxid.max(needed));
        visitor.begin(Some(end));
        let sink = &mut |chunk: &[u8]| visitor.snapshot_chunk(chunk);
        let info = match snapshot::read(disk, &path, candidate.compression, sink) {
            Ok(info) => info,
            Err(error) => {
                let tried = vec![(path, error.to_string())];
                return Err(RecoveryError::NoSnapshotLoads { tried });
            }
        };
        let skips = Some(Some(end));
        let mut replayed = self.replay(survey, candidate, &path, skips, visitor)?;
        replayed.last = replayed.last.max(end);
        if candidate.tells_its_begin() {
            survey.incomplete = true;
            survey.notes.push(Note::SnapshotAlone {
                path: path.clone(),
                name: candidate.zxid,
                end,
            });
        } else {
            survey.doubt(&path);
        }
        Ok(History {
            snapshot: Some((path, end, info)),
            abandoned: unfinished_after(&search.unfinished, end.max(replayed.last)),
            replayed,
            passed_over: None,
            unfit: search.unfit,
            is_fuzzy: true,
        })
    }

    /// Replays the log behind a snapshot that is loaded. `skips`: allows a hole between the two, and
    /// tells the last transaction of which the snapshot holds any part, if that is known.
    ///
    /// People copy the newest snapshot with the newest log, or delete all older logs for room. But a
    /// server names the snapshot by what is applied, and begins the next log behind what is under way.
    /// A member gets the missing transactions from a leader. A server that runs alone has nobody who
    /// could supply them, so it skips only what the snapshot itself holds.
    fn replay(
        &self,
        survey: &Survey,
        candidate: &Candidate,
        path: &Path,
        skips: Option<Option<Zxid>>,
        visitor: &mut dyn Recover,
    ) -> Result<Replayed, RecoveryError> {
        let mut logs = self.logs(survey, Some((path, candidate.compression)));
        let base = match self.is_doubtful_copy(survey, candidate) {
            true => first_base(&logs, candidate.zxid),
            false => candidate.zxid,
        };
        let replayed = logs.replay(base, visitor);
        // Nothing has been replayed yet in any of these cases.
        let is_cut_off = match &replayed {
            Err(RecoveryError::Log { what, .. }) => match what {
                Damage::Missing => true,
                Damage::Hole { last, .. } => *last == base,
                _ => false,
            },
            Err(_) => false,
            Ok(replayed) => replayed.txns == 0 && !replayed.apart.is_empty(),
        };
        let next = match is_cut_off {
            true => logs.behind_hole(base)?,
            false => None,
        };
        let Some(next) = next else {
            return replayed;
        };
        let may_lack = self.options.member || survey.trust == Trust::Waived;
        let was_under_way = next.epoch() == base.epoch()
            && (next.counter() - base.counter()) as usize <= MAX_UNDER_WAY + 1;
        let skips = match skips {
            Some(_) if may_lack && was_under_way => true,
            Some(holds) => {
                let disk = &**self.disk;
                let holds = match holds {
                    Some(holds) => Some(holds),
                    None => snapshot::newest_change(disk, path, candidate.compression)?
                        .map(|newest| newest.zxid),
                };
                holds.is_some_and(|holds| next <= holds.next())
            }
            None => false,
        };
        if !skips {
            // The log right behind the snapshot is there, but was copied before its first record came.
            let was_early = survey.trust == Trust::Copied
                && survey
                    .logs
                    .iter()
                    .any(|&log| log < next && follows(base, log));
            if may_lack || was_early {
                return replayed;
            }
            let log = match replayed {
                Err(RecoveryError::Log {
                    path,
                    what: Damage::Missing,
                    ..
                }) => Some(path),
                _ => None,
            };
            return Err(RecoveryError::CutOff {
                log,
                snapshot: path.to_path_buf(),
                last: base,
                next,
            });
        }
        logs.skips_to = Some(next);
        let mut replayed = logs.replay(base, visitor)?;
        replayed.notes.push(Note::Skipped {
            path: path.to_path_buf(),
            last: base,
            next,
        });
        Ok(replayed)
    }

    /// Returns the logs for a replay on a snapshot.
    fn logs<'s>(
        &'s self,
        survey: &'s Survey,
        snapshot: Option<(&'s Path, Compression)>,
    ) -> Logs<'s> {
        const NONE: &BTreeMap<Zxid, String> = &BTreeMap::new();
        let others_wrote = match survey.mark {
            Some(_) => survey.java_since || survey.trust == Trust::Copied,
            None => survey.is_foreign() || survey.trust == Trust::Lost,
        };
        let marked = survey.mark.map_or(Zxid(i64::MIN), |mark| mark.zxid);
        let epochs = [survey.accepted, survey.current].into_iter().flatten();
        Logs {
            disk: &**self.disk,
            dir: self.logs,
            files: &survey.logs,
            strays: Strays {
                found: &survey.strays,
                unknown_behind: others_wrote.then_some(marked),
                snapshot,
                epoch: epochs.map(|stored| stored.epoch).max().unwrap_or(Epoch(0)),
            },
            renamed: NONE,
            mark: survey.mark,
            ends: &survey.ends,
            java_since: survey.java_since,
            cut_unmarked: self.options.cut_unmarked_tail,
            tolerance: match survey.trust {
                Trust::Full => Tolerance::None,
                Trust::Waived if self.options.cut_unmarked_tail => Tolerance::Anything,
                Trust::Copied | Trust::Lost | Trust::Waived => Tolerance::Copying,
            },
            is_copy: survey.is_copy,
            max_entry: self.options.log.max_entry,
            skips_to: None,
        }
    }
}

/// Returns where to replay the log from on a snapshot that ends at `holds`, if nothing tells when writing it
/// began: from the first log on after which no transaction is missing. Replaying too much does no harm.
fn first_base(logs: &Logs<'_>, holds: Zxid) -> Zxid {
    let base = |first: Zxid| Zxid(first.0 - 1);
    let leads = |first: &Zxid| {
        let replayed = logs.replay(base(*first), &mut NoState);
        replayed.is_ok_and(|replayed| replayed.last >= holds)
    };
    let until = logs.files.partition_point(|first| *first <= holds);
    // No log before a gap leads there, and all behind the last gap do.
    let first = logs.files[..until].partition_point(|first| !leads(first));
    logs.files[..until]
        .get(first)
        .map_or(holds, |first| base(*first))
}

impl Search {
    fn pass_over(
        &mut self,
        survey: &mut Survey,
        candidate: &Candidate,
        path: PathBuf,
        why: String,
    ) {
        self.passed_over
            .get_or_insert((candidate.zxid, path.clone()));
        self.newer.extend(candidate.named.then_some(candidate.zxid));
        survey.notes.push(Note::SnapshotSkipped {
            path: path.clone(),
            why: why.clone(),
        });
        self.tried.push((path, why));
    }
}

/// Passes the recovered history on, and checks that it contains the zxids of newer snapshots that
/// do not load.
struct Through<'a> {
    visitor: &'a mut dyn Recover,
    /// The zxids that have not come yet.
    stations: Vec<Zxid>,
    /// The unfinished snapshots whose zxids have not come yet.
    unfinished: Vec<Candidate>,
}

impl Recover for Through<'_> {
    fn begin(&mut self, zxid: Option<Zxid>) {
        self.visitor.begin(zxid);
    }

    fn snapshot_len(&mut self, len: u64) {
        self.visitor.snapshot_len(len);
    }

    fn snapshot_chunk(&mut self, chunk: &[u8]) -> Result<Fed, Rejected> {
        self.visitor.snapshot_chunk(chunk)
    }

    fn txn(&mut self, zxid: Zxid, entry: &[u8]) -> Result<(), Rejected> {
        self.stations.retain(|station| *station != zxid);
        self.unfinished.retain(|snapshot| snapshot.zxid != zxid);
        self.visitor.txn(zxid, entry)
    }
}

/// Returns the names of the `unfinished` snapshots behind the `last` transaction.
fn unfinished_after(unfinished: &[Candidate], last: Zxid) -> Vec<String> {
    let later = unfinished.iter().filter(|it| it.zxid > last);
    later.map(|it| it.name.clone()).collect()
}

/// Takes records only to count them.
struct NoState;

impl Recover for NoState {
    fn begin(&mut self, _: Option<Zxid>) {}

    fn snapshot_chunk(&mut self, _: &[u8]) -> Result<Fed, Rejected> {
        Ok(Fed::More)
    }

    fn txn(&mut self, _: Zxid, _: &[u8]) -> Result<(), Rejected> {
        Ok(())
    }
}
