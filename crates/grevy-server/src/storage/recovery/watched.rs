//! Tells whether loading a state makes progress. Others can then tell a long load from a disk that hangs.

use grevy_proto::Zxid;
use grevy_storage::snapshot::Fed;
use grevy_storage::{Recover, Rejected};
use std::time::{Duration, Instant};

/// Least time between two reports.
const INTERVAL: Duration = Duration::from_millis(100);

/// Takes the reports, in the thread that reads the files. An error ends the reading like damaged data.
pub(super) type Advanced<'a> = &'a (dyn Fn() -> Result<(), Rejected> + Sync);

/// Passes everything on to a visitor, and reports as long as something comes.
pub(super) struct Watched<'a> {
    visitor: &'a mut dyn Recover,
    advanced: Advanced<'a>,
    reported: Option<Instant>,
}

impl<'a> Watched<'a> {
    pub(super) fn new(visitor: &'a mut dyn Recover, advanced: Advanced<'a>) -> Self {
        Self {
            visitor,
            advanced,
            reported: None,
        }
    }

    fn report(&mut self) -> Result<(), Rejected> {
        if self.reported.is_none_or(|at| at.elapsed() >= INTERVAL) {
            (self.advanced)()?;
            self.reported = Some(Instant::now());
        }
        Ok(())
    }
}

impl Recover for Watched<'_> {
    fn begin(&mut self, zxid: Option<Zxid>) {
        self.visitor.begin(zxid);
    }

    fn snapshot_len(&mut self, len: u64) {
        self.visitor.snapshot_len(len);
    }

    fn snapshot_chunk(&mut self, chunk: &[u8]) -> Result<Fed, Rejected> {
        self.report()?;
        self.visitor.snapshot_chunk(chunk)
    }

    fn txn(&mut self, zxid: Zxid, entry: &[u8]) -> Result<(), Rejected> {
        self.report()?;
        self.visitor.txn(zxid, entry)
    }
}
