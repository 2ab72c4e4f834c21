//! Recognises records that a Java follower has logged twice.
//!
//! Such a follower logs a DIFF before it applies the transactions. If it loses its leader in between, it gets them again
//! from the next one, and appends them to the same file. ZooKeeper starts with such a log.

use grevy_proto::{Epoch, Zxid};

/// The progress of a reader that leaves out repeated records.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    /// The highest zxid so far.
    highest: Zxid,
    /// The last record's zxid and the offset at which the repeats begin, if the last record was one.
    run: Option<(Zxid, u64)>,
    /// See [`LogReader::abandoned`](super::LogReader::abandoned).
    pub abandoned: Option<Zxid>,
}

impl Repeats {
    /// Notes the record at `offset`. Returns whether the record is a repeat.
    pub fn note(&mut self, zxid: Zxid, offset: u64) -> bool {
        // A server that has never been a member has had no leader.
        let is_repeat = zxid <= self.highest && zxid.epoch() > Epoch(0);
        if is_repeat {
            self.run = Some((zxid, self.run.map_or(offset, |(_, start)| start)));
        } else {
            self.end();
            (self.run, self.highest) = (None, self.highest.max(zxid));
        }
        is_repeat
    }

    /// Notes that no further repeat follows. Returns the offset at which the repeats begin, if the last record was one.
    pub fn end(&mut self) -> Option<u64> {
        let (last, start) = self.run?;
        if last < self.highest {
            self.abandoned = Some(self.highest);
        }
        Some(start)
    }
}
