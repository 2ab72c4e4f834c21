//! The reasons why a server must not start.

use super::Rejected;
use crate::disk::DiskError;
use crate::log::Flaw;
use crate::mark::MARK_FILE;
use crate::store::VERSION;
use grevy_proto::Zxid;
use std::fmt;
use std::path::{Path, PathBuf};

/// Why a history could not be restored. Each message says what is wrong, where, and what to do.
#[derive(Debug, Clone)]
pub enum RecoveryError {
    /// The disk failed, or another process uses the directory.
    Disk(DiskError),
    /// A log is among the snapshots, or a snapshot among the logs. The configuration has the two
    /// directories the wrong way round.
    MixedUp {
        /// The file in the wrong directory.
        path: PathBuf,
    },
    /// There is no data where it belongs, but there is some above or below that directory.
    Elsewhere {
        /// A snapshot or log.
        path: PathBuf,
        /// The directory where it belongs.
        dir: PathBuf,
    },
    /// Part of the log is damaged or missing and had been acknowledged, or may have been.
    Log {
        /// The log file.
        path: PathBuf,
        /// Offset of the damage in bytes.
        offset: u64,
        /// Kind of damage.
        what: Damage,
    },
    /// A log that the history needs is compressed.
    Compressed {
        /// The file.
        path: PathBuf,
    },
    /// A transaction is longer than the settings allow. Nothing is damaged.
    TooLong {
        /// The log file.
        path: PathBuf,
        /// Offset of the transaction in bytes.
        offset: u64,
        /// Its length in bytes.
        len: usize,
        /// The limit in bytes.
        limit: usize,
        /// Length in bytes of the longest transaction from there on.
        longest: usize,
    },
    /// The log right behind the snapshot is missing, and no other server could supply its
    /// transactions.
    CutOff {
        /// The missing log, if its name is known.
        log: Option<PathBuf>,
        /// The snapshot.
        snapshot: PathBuf,
        /// Its zxid.
        last: Zxid,
        /// The first transaction of the log.
        next: Zxid,
    },
    /// The history ends before a point that it had reached.
    TooShort {
        /// The last transaction.
        last: Zxid,
        /// The transaction that it had reached.
        reached: Zxid,
        /// The file that proves it.
        witness: PathBuf,
    },
    /// None of the snapshots could be loaded.
    NoSnapshotLoads {
        /// Each snapshot with its error.
        tried: Vec<(PathBuf, String)>,
    },
    /// There is a log but no snapshot.
    NoSnapshot {
        /// The directory of the snapshots.
        dir: PathBuf,
    },
    /// The directory of the logs is empty, although this server had written there.
    NoLog {
        /// The directory.
        dir: PathBuf,
    },
    /// There is no log where it belongs, but one in another directory continues the snapshots.
    LogElsewhere {
        /// The log.
        path: PathBuf,
        /// The directory where it belongs.
        dir: PathBuf,
        /// The last transaction in the snapshots.
        last: Zxid,
    },
    /// A loss that the operator accepts, but by a setting that counted for an earlier start.
    Again {
        /// The loss.
        error: Box<RecoveryError>,
        /// The setting.
        setting: &'static str,
        /// The file that says that an earlier start has used the setting.
        used: PathBuf,
    },
    /// There is neither log nor snapshot, although there had been.
    Vanished {
        /// The file that proves it.
        witness: PathBuf,
    },
}

/// Kind of damage to a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Damage {
    /// A record is damaged.
    Flaw(Flaw),
    /// A record is damaged, but there is an intact one at that offset after it. If another server
    /// was the last to write there, only the operator can tell whether it matters.
    IntactBehind(Flaw, u64),
    /// The records end here, but had been durable up to that offset.
    EndsEarly(u64),
    /// The transaction here is not the expected one.
    Misplaced {
        /// The expected transaction.
        expected: Zxid,
        /// The transaction here.
        found: Zxid,
    },
    /// The zxid of a transaction is not above the one before.
    Backwards {
        /// The transaction before.
        last: Zxid,
        /// The transaction here.
        next: Zxid,
    },
    /// Transactions are missing between two.
    Hole {
        /// The transaction before the gap.
        last: Zxid,
        /// The transaction after the gap.
        next: Zxid,
    },
    /// A record is whole but cannot be understood.
    Content(Rejected),
    /// The file is missing.
    Missing,
    /// The file is a link to nowhere.
    LinkCut,
    /// Another file begins with a later transaction, although this one was written last.
    Mixed,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flaw(flaw) => flaw.fmt(f),
            Self::IntactBehind(flaw, at) => {
                write!(
                    f,
                    "{flaw}, yet an intact record stands behind it at offset {at}"
                )
            }
            Self::EndsEarly(durable) => {
                write!(f, "the records end here, but had reached offset {durable}")
            }
            Self::Misplaced { expected, found } => {
                write!(
                    f,
                    "transaction {found} stands where {expected} had been written"
                )
            }
            Self::Backwards { last, next } => {
                write!(f, "transaction {next} stands behind {last}{MIXED}")
            }
            Self::Hole { last, next } => {
                write!(f, "transactions are missing between {last} and {next}")
            }
            Self::Content(what) => write!(f, "a transaction cannot be understood: {what}"),
            Self::Missing => f.write_str("the file is missing"),
            Self::LinkCut => f.write_str("the file is a link, and what it leads to is missing"),
            Self::Mixed => write!(f, "it does not belong to the logs behind it{MIXED}"),
        }
    }
}

/// Probable cause of logs that overlap.
const MIXED: &str = " (if a backup was copied over other data, copy it into an empty directory \
                     instead)";

/// Advice for every damaged history.
const REMEDY: &str = "put an intact copy back, or, if a quorum of the other servers is healthy, \
                      move this server's data away so that it rejoins empty";

/// Advice if files are not those that the mark beside the log tells of.
fn restored(f: &mut fmt::Formatter<'_>, mark: &Path) -> fmt::Result {
    let mark = mark.display();
    write!(
        f,
        "if you have put a backup here, delete {mark}, too; otherwise "
    )
}

/// Advice if there is no other copy of the content of a damaged log.
const CUT: &str = "to give up what the damage took and all that follows, start once with \
                   grevy.cutUnmarkedTail=true";

/// Advice if there is no other copy of the missing part.
const ACCEPT: &str = "if an older state is better than none, start once with \
                      grevy.acceptLostMark=true";

impl RecoveryError {
    /// Whether transactions are missing between two logs, or between a snapshot and the log.
    pub(super) fn is_hole(&self) -> bool {
        match self {
            Self::CutOff { .. } => true,
            Self::Log { what, .. } => matches!(what, Damage::Hole { .. } | Damage::Missing),
            _ => false,
        }
    }

    /// Whether an operator may decide that the server starts all the same.
    pub(super) fn is_of_history(&self) -> bool {
        matches!(
            self,
            Self::Log { .. }
                | Self::Compressed { .. }
                | Self::CutOff { .. }
                | Self::TooShort { .. }
                | Self::LogElsewhere { .. }
                | Self::NoSnapshotLoads { .. }
        )
    }
}

impl RecoveryError {
    /// Adds that `settings` that would accept the loss have been used up, as the file `used` says.
    pub(crate) fn despite(self, settings: &[&'static str], used: PathBuf) -> Self {
        match settings.first() {
            Some(setting) if self.is_of_history() || matches!(self, Self::NoLog { .. }) => {
                Self::Again {
                    error: Box::new(self),
                    setting,
                    used,
                }
            }
            _ => self,
        }
    }
}

impl fmt::Display for RecoveryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(error) => error.fmt(f),
            Self::MixedUp { path } => write!(
                f,
                "{} is in the wrong directory: logs and the file grevy.durable belong into version-2 in \
                 dataLogDir, snapshots and everything else into version-2 in dataDir; stop the server \
                 and move the files, or correct the settings",
                path.display()
            ),
            Self::Elsewhere { path, dir } => write!(
                f,
                "there is no data in {}, but there is {}: set dataDir to the directory above the \
                 version-2 that holds the data, or move the files; to begin without them, put an empty \
                 file named initialize into dataDir",
                dir.display(),
                path.display()
            ),
            Self::Log { path, offset, what } => {
                write!(
                    f,
                    "{} is damaged at offset {offset}: {what}; ",
                    path.display()
                )?;
                match what {
                    Damage::IntactBehind(..) => write!(
                        f,
                        "if the server that wrote it had lost power, start once with \
                         grevy.cutUnmarkedTail=true, which cuts the file there, otherwise {REMEDY}"
                    ),
                    Damage::Missing | Damage::EndsEarly(_) | Damage::Misplaced { .. } => {
                        restored(f, &path.with_file_name(MARK_FILE))?;
                        write!(f, "{REMEDY}; {CUT}")
                    }
                    _ => write!(f, "{REMEDY}; {CUT}"),
                }
            }
            Self::Compressed { path } => write!(
                f,
                "{} is a compressed log, and transactions are missing without it: uncompress it, for \
                 example with gunzip, and start again; to give them up, move the file to another directory",
                path.display()
            ),
            Self::TooLong {
                path,
                offset,
                len,
                limit,
                longest,
            } => write!(
                f,
                "{} is sound, but its transaction at offset {offset} has {len} bytes, where \
                 jute.maxbuffer and jute.maxbuffer.extrasize together allow {limit}; set \
                 jute.maxbuffer to {longest} or more on every server, as it was when the file was \
                 written",
                path.display()
            ),
            Self::CutOff {
                log,
                snapshot,
                last,
                next,
            } => {
                match log {
                    Some(log) => write!(f, "{}", log.display())?,
                    None => f.write_str("the log")?,
                }
                write!(
                    f,
                    " with the transactions after {last} and before {next} is missing, and {} does not \
                     hold their changes: put that log back; {ACCEPT}",
                    snapshot.display()
                )
            }
            Self::TooShort {
                last,
                reached,
                witness,
            } => {
                write!(
                    f,
                    "the history ends at {last}, but according to {} it had reached {reached}; ",
                    witness.display()
                )?;
                if witness.ends_with(MARK_FILE) {
                    restored(f, witness)?;
                }
                write!(f, "{REMEDY}; {ACCEPT}")
            }
            Self::NoSnapshotLoads { tried } => {
                f.write_str("no snapshot can be loaded:")?;
                for (path, why) in tried {
                    write!(f, " {}: {why};", path.display())?;
                }
                write!(
                    f,
                    " unless one needs no more than a setting, {REMEDY}; {ACCEPT}"
                )
            }
            Self::NoSnapshot { dir } => write!(
                f,
                "there is a log, but no snapshot in {}; {REMEDY}. Only after an upgrade from \
                 ZooKeeper 3.4 is this in order, and snapshot.trust.empty=true accepts it",
                dir.display()
            ),
            Self::NoLog { dir } => write!(
                f,
                "there is a snapshot, but no log in {}, where this server had kept one: mount the \
                 volume of dataLogDir, or correct that setting. If the log is lost, or {MARK_FILE} is damaged: {REMEDY}; {ACCEPT}",
                dir.display()
            ),
            Self::LogElsewhere { path, dir, last } => {
                write!(
                    f,
                    "there is no log in {}, but {} has transactions after {last}, where the newest \
                     snapshot ends: ",
                    dir.display(),
                    path.display()
                )?;
                let found = path.parent().unwrap_or(path);
                let is_right = found.file_name().is_some_and(|name| name == VERSION);
                if let Some(right) = found.parent().filter(|_| is_right) {
                    let (right, dir) = (right.display(), dir.display());
                    write!(
                        f,
                        "set dataLogDir={right}; or, to keep the log in {dir} from now on, "
                    )?;
                }
                write!(
                    f,
                    "move log.* and grevy.durable there from {}. If that log is lost: {REMEDY}; {ACCEPT}",
                    found.display()
                )
            }
            Self::Again {
                error,
                setting,
                used,
            } => write!(
                f,
                "{error}. {setting}=true is set, but counted for an earlier start only: to use it again, \
                 delete {}",
                used.display()
            ),
            Self::Vanished { witness } => write!(
                f,
                "there is neither log nor snapshot, but according to {} there had been; put an intact \
                 copy back, or, to begin without data, put an empty file named initialize into dataDir",
                witness.display()
            ),
        }
    }
}

impl std::error::Error for RecoveryError {}

impl From<DiskError> for RecoveryError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}
