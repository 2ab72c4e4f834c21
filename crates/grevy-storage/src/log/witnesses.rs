//! Files that show holes in the log which a new epoch would hide.
//!
//! A Java server goes on in its old log after a leader's snapshot, and so does Grevy after a crash at the wrong moment.
//! Purging leaves a gap behind inherited logs. A running server remembers the snapshots of its start, and the last log that it has purged.

use grevy_proto::Zxid;

/// Transactions that the history is known to have.
#[derive(Debug, Default, Clone)]
pub(crate) struct Witnesses {
    /// The transactions at which there are snapshots now.
    pub(super) snapshots: Vec<Zxid>,
    /// The snapshots of the first look. Later ones stand in a log that this process has written.
    first_seen: Vec<Zxid>,
    /// The first transaction of the log that was purged last.
    pub(crate) purged_log: Option<Zxid>,
    /// The transaction from which on no snapshot had been purged before the first look.
    pub(super) complete_from: Zxid,
}

impl Witnesses {
    /// Takes a first look. Snapshots are purged oldest first, except for those of another server, up to the `inherited` zxid.
    pub(crate) fn new(snapshots: Vec<Zxid>, inherited: Option<Zxid>) -> Self {
        let own = snapshots.iter().filter(|at| Some(**at) > inherited);
        let oldest = own.min().or_else(|| snapshots.iter().min());
        Self {
            complete_from: oldest.copied().unwrap_or_default(),
            snapshots: Vec::new(),
            first_seen: snapshots,
            purged_log: None,
        }
    }

    /// Returns a copy with the `snapshots` that there are now.
    pub(crate) fn with(&self, snapshots: Vec<Zxid>) -> Self {
        Self {
            snapshots,
            ..self.clone()
        }
    }

    pub(super) fn zxids(&self) -> impl Iterator<Item = Zxid> {
        let snapshots = self.snapshots.iter().chain(&self.first_seen);
        snapshots.copied().chain(self.purged_log)
    }
}
