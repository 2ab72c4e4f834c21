//! A follower that serves observers, so that a leader does not have to serve them all. Source:
//! `ObserverMaster`.
//!
//! To an observer it is the leader, with the leader's epoch and the history that the follower knows
//! to be committed. It takes no part in agreeing on anything.

use super::{Leader, Mode};
use crate::common::Common;
use crate::history::LogEntry;
use crate::time::Time;
use alloc::vec::Vec;
use grevy_proto::{Epoch, ServerId, Zxid};

impl Leader {
    /// Begins to serve observers in the epoch of the leader that is followed.
    pub fn relay(common: &Common, now: Time, epoch: Epoch) -> Self {
        Self {
            epoch,
            last_proposed: common.history.committed(),
            next_ping: now + common.ping_interval(),
            mode: Mode::Relays,
            ..Self::alone(common)
        }
    }

    /// Ends the connections of all observers.
    pub fn dismiss_all(&mut self, common: &mut Common, why: &str) {
        while let Some(link) = self.links.keys().next().copied() {
            self.hang_up(common, link, why);
        }
    }

    /// Tells observers which transactions after `before` have become committed. `activated`: the
    /// one that put a configuration in force, and the leader in that.
    pub fn relay_commits(
        &mut self,
        common: &mut Common,
        before: Zxid,
        activated: Option<(Zxid, ServerId)>,
    ) {
        let committed = common.history.committed();
        let entries = common.history.between(before, committed);
        let entries: Vec<LogEntry> = entries.cloned().collect();
        for LogEntry { zxid, bytes } in entries {
            self.last_proposed = zxid;
            self.spare_all(common, &bytes);
            let leader = activated.filter(|(of, _)| *of == zxid);
            self.tell(common, zxid, leader.map(|(_, leader)| leader));
        }
    }
}
