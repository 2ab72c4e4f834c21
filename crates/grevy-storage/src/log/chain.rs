//! Reads log files one after the other, and notices where transactions between them are missing.

use super::reader::Ending;
use super::witnesses::Witnesses;
use super::writer::follows;
use crate::disk::{Disk, DiskError};
use crate::mark::{self, MarkFound};
use grevy_proto::Zxid;
use std::path::Path;

/// The transactions read so far. A new epoch may follow any transaction, so its zxid does not show that
/// the old epoch had more of them. The ends of the files do, and so do snapshots.
pub(super) struct Chain {
    last: Zxid,
    /// Transactions that the history is known to have: the ends of files, by the mark, and those of snapshots.
    known: Vec<Zxid>,
    /// The transaction from which on these show every hole.
    known_from: Zxid,
    /// Whether a file ended in damage since the last transaction.
    is_torn: bool,
}

impl Chain {
    /// Begins behind `last`. A leader's snapshot is in place before the log is removed, so a crash may leave a hole
    /// that only one of the `witnesses` shows.
    pub(super) fn new(
        disk: &dyn Disk,
        dir: &Path,
        last: Zxid,
        witnesses: &Witnesses,
    ) -> Result<Self, DiskError> {
        let ends = match mark::read(disk, dir)? {
            MarkFound::Whole(_, ends) => ends,
            MarkFound::Missing | MarkFound::Damaged => Vec::new(),
        };
        let ends = ends.iter().map(|end| end.zxid);
        Ok(Self {
            last,
            known: ends.chain(witnesses.zxids()).collect(),
            known_from: witnesses.complete_from,
            is_torn: false,
        })
    }

    /// The last transaction.
    pub(super) fn last(&self) -> Zxid {
        self.last
    }

    /// Whether a file ended in damage since the last transaction.
    pub(super) fn is_torn(&self) -> bool {
        self.is_torn
    }

    /// Takes the next transaction. Returns whether none is missing before it.
    pub(super) fn goes_on_with(&mut self, next: Zxid) -> bool {
        let counts_on = self.last.0.checked_add(1) == Some(next.0);
        let is_between = |known: &Zxid| self.last < *known && *known < next;
        let is_whole =
            || !self.is_torn && self.last >= self.known_from && !self.known.iter().any(is_between);
        let goes_on = follows(self.last, next) && (counts_on || is_whole());
        self.last = next;
        self.is_torn = false;
        goes_on
    }

    /// Notes how a file ended.
    pub(super) fn file_ended(&mut self, ending: Ending) {
        self.is_torn |= ending.flaw.is_some();
    }
}
