//! Learners that cannot take [restores](grevy_proto::restore), as ZooKeeper's own servers. They are
//! sent a snapshot of the state after one, never the restore itself.

use super::{Leader, Mode};
use crate::common::Common;
use crate::history::LogEntry;
use crate::output::LinkId;
use grevy_proto::restore::is_restore;
use grevy_proto::{Epoch, Zxid};

impl Leader {
    /// Whether all learners that will be sent the next transaction take restores.
    pub fn may_restore(&self) -> bool {
        let mut learners = self
            .links
            .values()
            .filter(|learner| learner.gets_transactions());
        learners.all(|learner| learner.restores)
    }

    /// Goes on with the first zxid of `epoch`, which is a later one. Only a server that runs alone can
    /// do that by itself.
    pub fn skip_to(&mut self, epoch: Epoch) {
        if self.mode == Mode::Alone && epoch > self.last_proposed.epoch() {
            self.last_proposed = Zxid::new(Epoch(epoch.0 - 1), u32::MAX);
        }
    }

    /// Whether a learner must not be sent the history after `after`, because of a restore there. If
    /// so, it is sent a snapshot instead, or sent away until the restore is committed. `first`: the
    /// first entries, which may not be in memory.
    pub(super) fn spares(
        &mut self,
        common: &mut Common,
        link: LinkId,
        after: Zxid,
        first: &[LogEntry],
    ) -> bool {
        if self.links.get(&link).is_none_or(|learner| learner.restores) {
            return false;
        }
        let known = common.history.between(after, Zxid(i64::MAX));
        let restores = first.iter().chain(known).filter(|e| is_restore(&e.bytes));
        let Some(last) = restores.map(|entry| entry.zxid).max() else {
            return false;
        };
        match last <= common.history.committed() {
            true => self.order_snapshot(common, link),
            false => {
                let text = "it is a ZooKeeper server, and must wait until a restore is committed. If it is \
                            needed for that, restart this server";
                self.hang_up(common, link, text);
            }
        }
        true
    }

    /// Sends away learners that cannot take the restore `entry`. They come back for a snapshot.
    pub(super) fn spare_all(&mut self, common: &mut Common, entry: &[u8]) {
        if !is_restore(entry) {
            return;
        }
        let is_concerned =
            |learner: &super::Progress| learner.gets_transactions() && !learner.restores;
        let links = self.links.iter().filter(|(_, l)| is_concerned(l));
        let links: alloc::vec::Vec<LinkId> = links.map(|(link, _)| *link).collect();
        for link in links {
            let text = "it is a ZooKeeper server, which gets a restore as a snapshot";
            self.hang_up(common, link, text);
        }
    }
}
