//! The results of a recovery.

use crate::log::Flaw;
use crate::snapshot::SnapshotInfo;
use grevy_proto::{Epoch, Zxid};
use std::fmt;
use std::path::{Path, PathBuf};

/// Result of a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovered {
    /// The state from which the server starts.
    pub start: Start,
    /// Whether an `initialize` file says that this server, without transactions and promises, never
    /// had any. The file is removed with the first promise, or by
    /// [`Store::created`](crate::Store::created).
    pub is_new: bool,
    /// The epoch of the last leader whose history this server has taken over.
    pub current: Epoch,
    /// Number of replayed transactions.
    pub txns: u64,
    /// Whether the server may have acknowledged transactions that it lacks. Such a member must not
    /// vote until it has taken over the history of a leader.
    pub is_incomplete: bool,
    /// Whether no snapshot and log on the disk contain exactly this state. Then write a snapshot of
    /// it before appending anything.
    pub is_fuzzy: bool,
    /// Messages for the operator.
    pub notes: Vec<Note>,
}

/// The state from which a server starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// A history.
    History {
        /// Its last transaction.
        zxid: Zxid,
        /// The loaded snapshot with its zxid; `None`: records on an empty tree.
        snapshot: Option<(PathBuf, Zxid, SnapshotInfo)>,
    },
    /// There are no data, and none are missing: the server begins at zxid 0. Write `snapshot.0` and
    /// call [`Store::created`](crate::store::Store::created) before telling anybody.
    Empty,
    /// There are no data, and nothing says that this server is new. It may have acknowledged
    /// transactions. So it starts with zxid -1 and without a vote, and needs a snapshot from an
    /// established leader.
    Unknown,
}

impl Start {
    /// Returns the last zxid; -1 if it is unknown.
    pub fn zxid(&self) -> Zxid {
        match self {
            Self::History { zxid, .. } => *zxid,
            Self::Empty => Zxid::ZERO,
            Self::Unknown => Zxid(-1),
        }
    }
}

/// Something that recovery found and that did not stop it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// A snapshot was skipped.
    SnapshotSkipped {
        /// The snapshot.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// A crash had torn the end of the last log, which has been cut off. If the mark says how far
    /// the log was durable, that end was never acknowledged.
    TailCut {
        /// The log.
        path: PathBuf,
        /// Its new length.
        offset: u64,
        /// The flaw at that offset.
        flaw: Flaw,
        /// Number of bytes cut off, without the zeros after them.
        bytes: u64,
    },
    /// A log without any whole record was removed.
    LogRemoved {
        /// The log.
        path: PathBuf,
    },
    /// A log ends in a torn record, and the next log continues there: a Java server took over after
    /// a crash.
    TornBeforeNext {
        /// The log.
        path: PathBuf,
        /// Offset at which its records end.
        offset: u64,
        /// The flaw at that offset.
        flaw: Flaw,
    },
    /// A Java server has used the directory since then, and cut the log.
    CutByJava {
        /// The log.
        path: PathBuf,
        /// Its new length.
        offset: u64,
    },
    /// A Java follower has logged transactions a second time, but not all of them.
    Abandoned {
        /// The log.
        path: PathBuf,
        /// The last transaction that was not logged again.
        last: Zxid,
    },
    /// A file that an interrupted run left behind was removed.
    LeftoverRemoved {
        /// The file.
        path: PathBuf,
    },
    /// A file is neither log nor snapshot, although its name begins like one. It stays.
    Ignored {
        /// The file.
        path: PathBuf,
    },
    /// Files cannot be opened, and the history does not need them.
    OutOfReach {
        /// One of them.
        path: PathBuf,
        /// The system's error.
        why: String,
        /// Their number.
        count: usize,
    },
    /// A log that the history needs had another name, and has got its own.
    LogRenamed {
        /// The log, by its old name.
        path: PathBuf,
        /// Its new name.
        name: String,
    },
    /// A log or snapshot goes on behind the end of the history, under a name that no server gives.
    /// Nothing shows that it belongs there.
    LeftOut {
        /// The file.
        path: PathBuf,
        /// The end of the history.
        last: Zxid,
        /// The name under which the file would count.
        name: String,
    },
    /// There is later data in the directory above or below the right one.
    Elsewhere {
        /// The newest file there.
        path: PathBuf,
        /// The end of the history.
        last: Zxid,
    },
    /// `currentEpoch` has been raised. A crash had come after the history of the new epoch and
    /// before the epoch file.
    EpochRaised {
        /// The epoch.
        epoch: Epoch,
    },
    /// The mark is missing or damaged, although there had been one.
    WithoutMark,
    /// The files were copied while a server wrote to them.
    Copied {
        /// The directory.
        dir: PathBuf,
    },
    /// The history ends before a point that it had reached. Its files are copies of different
    /// moments, or the options allow it.
    Behind {
        /// The last transaction.
        last: Zxid,
        /// The transaction that it had reached.
        reached: Zxid,
        /// The file that proves it.
        witness: PathBuf,
    },
    /// A log that is not connected with the history has been renamed.
    SetAside {
        /// The log, by its old name.
        path: PathBuf,
    },
    /// A log that is no part of the history had the name of another one, and has been renamed.
    Displaced {
        /// The log, by its old name.
        path: PathBuf,
    },
    /// A snapshot has the state at another zxid than its name says. It counts by its content.
    Misnamed {
        /// The snapshot.
        path: PathBuf,
        /// The last transaction in it.
        holds: Zxid,
    },
    /// A snapshot was taken during writes, and the log after it is missing.
    SnapshotAlone {
        /// The snapshot.
        path: PathBuf,
        /// The last transaction that it contains completely.
        name: Zxid,
        /// The last transaction of which it contains any part.
        end: Zxid,
    },
    /// Another server's snapshots have no log beside them.
    WithoutLog {
        /// The directory for logs.
        dir: PathBuf,
        /// The end of the history.
        last: Zxid,
    },
    /// The log ends before the snapshot, although this server had written both.
    OldLog {
        /// The directory for logs.
        dir: PathBuf,
        /// The last transaction there.
        last: Zxid,
        /// The snapshot.
        snapshot: PathBuf,
    },
    /// A snapshot under a name that does not tell when writing it began.
    UnknownBegin {
        /// The snapshot.
        path: PathBuf,
    },
    /// The logs between a snapshot and the first log are missing.
    Skipped {
        /// The snapshot.
        path: PathBuf,
        /// Its zxid.
        last: Zxid,
        /// The first transaction of the log.
        next: Zxid,
    },
    /// An epoch file was missing, damaged or behind the other one, and has been rewritten.
    EpochLost {
        /// Its fault.
        why: String,
        /// Its new epoch.
        epoch: Epoch,
    },
    /// A member may have acknowledged transactions that it lacks.
    Incomplete,
    /// A setting that accepts a loss is still there, and has no effect any more.
    Spent {
        /// The setting.
        setting: &'static str,
    },
    /// The file system has no locks.
    WithoutLock {
        /// The directory.
        dir: PathBuf,
    },
    /// The file system cannot make new names durable.
    WithoutDirSync {
        /// The directory.
        dir: PathBuf,
    },
}

impl Note {
    /// Returns a note for each of these settings, which an earlier start has used.
    pub(crate) fn of_used(settings: &[&'static str]) -> impl Iterator<Item = Self> {
        settings.iter().map(|setting| Self::Spent { setting })
    }

    /// Returns the file or directory that the note names, if any, and the offset in it.
    pub fn place(&self) -> Option<(&Path, Option<u64>)> {
        Some(match self {
            Self::SnapshotSkipped { path, .. }
            | Self::LogRemoved { path }
            | Self::LeftoverRemoved { path }
            | Self::Ignored { path }
            | Self::OutOfReach { path, .. }
            | Self::LogRenamed { path, .. }
            | Self::LeftOut { path, .. }
            | Self::Elsewhere { path, .. }
            | Self::SetAside { path }
            | Self::Displaced { path }
            | Self::Misnamed { path, .. }
            | Self::UnknownBegin { path }
            | Self::Skipped { path, .. }
            | Self::Abandoned { path, .. }
            | Self::SnapshotAlone { path, .. } => (path, None),
            Self::TailCut { path, offset, .. }
            | Self::TornBeforeNext { path, offset, .. }
            | Self::CutByJava { path, offset } => (path, Some(*offset)),
            Self::Copied { dir }
            | Self::WithoutLog { dir, .. }
            | Self::OldLog { dir, .. }
            | Self::WithoutLock { dir }
            | Self::WithoutDirSync { dir } => (dir, None),
            Self::Behind { witness, .. } => (witness, None),
            Self::EpochRaised { .. }
            | Self::EpochLost { .. }
            | Self::WithoutMark
            | Self::Spent { .. }
            | Self::Incomplete => return None,
        })
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SnapshotSkipped { path, why } => {
                write!(f, "passed over {}: {why}", path.display())
            }
            Self::TailCut {
                path,
                offset,
                flaw,
                bytes,
            } => write!(
                f,
                "cut {bytes} bytes off the end of {} at offset {offset}, where a write was torn: {flaw}",
                path.display()
            ),
            Self::LogRemoved { path } => {
                write!(f, "removed {}, which holds no whole record", path.display())
            }
            Self::TornBeforeNext { path, offset, flaw } => write!(
                f,
                "{} ends at offset {offset}: {flaw}; the next log goes on from there",
                path.display()
            ),
            Self::CutByJava { path, offset } => write!(
                f,
                "a Java server has cut {} at offset {offset}",
                path.display()
            ),
            Self::Abandoned { path, last } => write!(
                f,
                "{} has transactions up to {last} that the next leader may have dropped; they are applied, as by \
                 ZooKeeper. A member takes its leader's data instead. If this server runs alone, prefer another member's files",
                path.display()
            ),
            Self::LeftoverRemoved { path } => write!(f, "removed the leftover {}", path.display()),
            Self::Ignored { path } => write!(f, "ignored {}", path.display()),
            Self::OutOfReach { path, why, count } => {
                write!(f, "left out {}", path.display())?;
                if *count > 1 {
                    write!(f, " and {} more like it", count - 1)?;
                }
                write!(f, ", which this start does not need: {why}")
            }
            Self::LogRenamed { path, name } => write!(
                f,
                "renamed {} to {name}: transactions would be missing without it",
                path.display()
            ),
            Self::LeftOut { path, last, name } => write!(
                f,
                "left out {}, which holds later transactions than {last}, the end of the history; if \
                 they belong to this server, stop it and rename the file to {name}",
                path.display()
            ),
            Self::Elsewhere { path, last } => write!(
                f,
                "by its name, {} is newer than {last}, the end of the history, but it is not in the \
                 directory for data; if this server's data ended up there, stop the server and move \
                 all these files into an empty version-2",
                path.display()
            ),
            Self::EpochRaised { epoch } => {
                write!(
                    f,
                    "raised currentEpoch to {}, as a crash had prevented",
                    epoch.0
                )
            }
            Self::WithoutMark => f.write_str(
                "started without the mark beside the log, grevy.durable, so that damage at the end of \
                 the log would pass for a torn tail",
            ),
            Self::Copied { dir } => write!(
                f,
                "{} was copied while a server wrote to it: each file is of another moment, and the \
                 history goes as far as they fit together",
                dir.display()
            ),
            Self::Behind {
                last,
                reached,
                witness,
            } => write!(
                f,
                "the history ends at {last}; according to {} it had reached {reached} when that was \
                 copied",
                witness.display()
            ),
            Self::SetAside { path } => write!(
                f,
                "renamed {}, because transactions are missing before it: grevy.apart. is in front of \
                 its name now",
                path.display()
            ),
            Self::Displaced { path } => write!(
                f,
                "renamed {}, which is no part of the history, because another log belongs under that \
                 name: grevy.apart. is in front of its name now",
                path.display()
            ),
            Self::Misnamed { path, holds } => write!(
                f,
                "{} is a copy of the state at {holds}, whatever its name says, and counts as that",
                path.display()
            ),
            Self::SnapshotAlone { path, name, end } => write!(
                f,
                "{} was taken while a server wrote, and the log behind it is missing: everything up \
                 to {name} is there, and of what followed up to {end} perhaps not all",
                path.display()
            ),
            Self::WithoutLog { dir, last } => write!(
                f,
                "there is no log in {}, so the data is that of the newest snapshot, at {last}; if this \
                 server had a dataLogDir, stop it, move the snapshots and logs that were written since \
                 this start out of {0}, but never into dataLogDir, and set dataLogDir again",
                dir.display()
            ),
            Self::OldLog {
                dir,
                last,
                snapshot,
            } => write!(
                f,
                "the log in {} ends at {last}, before {}: if it was put back from an older copy, all that \
                 was written after that snapshot is missing; if you still have the newer log, stop the \
                 server, and start again from the same snapshots with that log",
                dir.display(),
                snapshot.display()
            ),
            Self::UnknownBegin { path } => write!(
                f,
                "started from {}, a copy under a name that does not tell when writing it began: of the \
                 changes made while it was written, some may be missing",
                path.display()
            ),
            Self::Skipped { path, last, next } => write!(
                f,
                "the log with the transactions after {last} and before {next} is missing; {} has their \
                 changes only if they were made while it was written; if you have that log, stop the \
                 server, and start again from the same files with that log among them",
                path.display()
            ),
            Self::EpochLost { why, epoch } => write!(f, "{why}; wrote it anew with {}", epoch.0),
            Self::Incomplete => f.write_str(
                "this server may have acknowledged more than it has: if other servers have a history, it \
                 does not vote before it has that of a leader; if theirs is no newer, start it once \
                 with grevy.acceptLostMark=true",
            ),
            Self::Spent { setting } => write!(
                f,
                "ignored {setting}=true, which counted for an earlier start only: remove it from the \
                 configuration"
            ),
            Self::WithoutLock { dir } => write!(
                f,
                "the file system of {} has no locks; see to it that no other server uses the \
                 directory",
                dir.display()
            ),
            Self::WithoutDirSync { dir } => write!(
                f,
                "the file system of {} cannot sync directories; a power cut may lose new files",
                dir.display()
            ),
        }
    }
}
