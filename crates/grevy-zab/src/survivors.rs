//! The processes that were there when this server lost its last leader, or stopped leading.
//!
//! These may still hold clients, which a snapshot would cost them. Nobody can have changed their files meanwhile. Any other
//! server may have the same zxids with other content, for example because the ensemble was restored without that server.

use crate::past::Past;
use alloc::collections::BTreeMap;
use grevy_proto::{Epoch, ServerId};

/// The other servers at the end of the last epoch in which this server has served.
#[derive(Debug, Default)]
pub(crate) struct Survivors {
    epoch: Epoch,
    /// The number of each one's process. ZooKeeper's servers tell none.
    runs: BTreeMap<ServerId, u64>,
}

impl Survivors {
    /// Notes the servers that are connected at the end of `epoch`.
    pub fn new(epoch: Epoch, pasts: &BTreeMap<ServerId, Past>) -> Self {
        let told = pasts.iter().filter(|(_, past)| past.run != 0);
        let runs = told.map(|(server, past)| (*server, past.run)).collect();
        Self { epoch, runs }
    }

    /// Returns the epoch that ended, if `server` is still the same process by the present `pasts`.
    pub fn since(&self, server: ServerId, pasts: &BTreeMap<ServerId, Past>) -> Option<Epoch> {
        (*self.runs.get(&server)? == pasts.get(&server)?.run).then_some(self.epoch)
    }
}
