//! A leader whose own disk does not keep up.
//!
//! Followers can commit without that disk. So the leader stays until too much waits in memory, or other voters wait for the disk. It then
//! takes no part in elections until everything is written.

use super::progress::{Progress, Stage};
use super::{Leader, Phase};
use crate::common::{Common, RoleEnded};
use crate::time::Time;
use alloc::format;
use core::time::Duration;
use grevy_proto::ServerId;

/// Time for an elected server's first write. The clients of all servers wait meanwhile.
const FIRST_WRITE: Duration = Duration::from_secs(1);

impl Leader {
    /// Disconnects the learners that wait for this server's files, if too many transactions have been kept for them meanwhile.
    pub fn limit_kept_history(&mut self, common: &mut Common) {
        if !common.history.is_pinned_beyond(common.most_kept) {
            return;
        }
        let waits = |it: &Progress| {
            matches!(
                it.stage,
                Stage::WaitsForLog { .. } | Stage::WaitsForSnapshot { .. }
            )
        };
        while let Some((&link, _)) = self.links.iter().find(|(_, it)| waits(it)) {
            let why = format!(
                "{} MiB were written while it waited for this server's files; check the disks of dataDir and dataLogDir here",
                common.most_kept >> 20
            );
            self.hang_up(common, link, &why);
        }
        self.pin_history(common);
    }

    /// Ends the role if the followers have committed too much without this server's disk.
    pub fn check_unwritten(&mut self, common: &Common) -> Result<(), RoleEnded> {
        self.unwritten.check(common)
    }

    /// Ends the role if voters wait for a disk that stands still, and can do without this server.
    pub(super) fn check_stall(&mut self, common: &Common, now: Time) -> Result<(), RoleEnded> {
        let lasted = self.stall.look(common, now);
        let is_voter = |it: &Progress| it.server.is_some_and(|id| common.is_voter(id));
        let joins = |it: &Progress| is_voter(it) && it.stage < Stage::Synchronised;
        let has_all = |it: &Progress| {
            is_voter(it) && !joins(it) && it.acked.max(it.synced_to) >= common.history.committed()
        };
        // Any other leader takes at least the next epoch. A later one that is promised in vain could keep this server out.
        // Later attempts also get the usual time because all disks may be slow.
        let is_first_attempt = common.epochs.current.next() == Some(self.epoch);
        let is_awaited = match self.phase {
            Phase::Promising => lasted >= FIRST_WRITE && is_first_attempt,
            Phase::Broadcast => {
                lasted >= common.timing.sync
                    && self.links.values().any(joins)
                    && self.links.values().any(has_all)
            }
            _ => false,
        };
        let is_other = |server: ServerId| server != common.me && self.is_linked(server);
        if !is_awaited || !common.members.is_quorum(is_other) {
            return Ok(());
        }
        Err(RoleEnded(format!(
            "this server's disk has finished no write for {} ms, and the other servers can do without it; \
             check the disks of dataDir and dataLogDir",
            lasted.as_millis()
        )))
    }
}
