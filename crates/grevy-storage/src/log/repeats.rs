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
        let run = self.run.take();
        // A server that has never been a member has had no leader.
        if zxid <= self.highest && zxid.epoch() > Epoch(0) {
            self.run = Some((zxid, run.map_or(offset, |(_, start)| start)));
            return true;
        }
        if run.is_some_and(|(last, _)| last < self.highest) {
            self.abandoned = Some(self.highest);
        }
        self.highest = self.highest.max(zxid);
        false
    }

    /// The offset at which the repeats begin, if the last record was one.
    pub fn start(&self) -> Option<u64> {
        self.run.map(|(_, start)| start)
    }
}
