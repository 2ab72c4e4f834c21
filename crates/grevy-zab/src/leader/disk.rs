//! A leader whose own disk does not keep up.
//!
//! Followers can commit without that disk. So the leader stays until too much waits in memory, or other members wait for the disk. It then
//! takes no part in elections until everything is written.

use super::progress::{Progress, Stage};
use super::{Leader, Phase};
use crate::common::{Common, RoleEnded};
use crate::learner::who_heals;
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
        while let Some((&link, _)) = self.links.iter().find(|(_, it)| it.waits_for_files()) {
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

    /// Ends the role if members wait for a disk that stands still, and the voters can do without this server.
    pub(super) fn check_stall(&mut self, common: &Common, now: Time) -> Result<(), RoleEnded> {
        let lasted = self.stall.look(common, now);
        let joins = |it: &Progress| match is_voter(common, it) {
            true => it.stage < Stage::Synchronised,
            false => it.waits_for_files(),
        };
        // Any other leader takes at least the next epoch. A later one that is promised in vain could keep this server out.
        // Later attempts also get the usual time because all disks may be slow.
        let is_first_attempt = common.epochs.current.next() == Some(self.epoch);
        let is_awaited = match self.phase {
            Phase::Promising => lasted >= FIRST_WRITE && is_first_attempt,
            _ => lasted >= common.timing.sync && self.holds_up(common, joins),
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

    /// Does the same for the disk of the snapshots, which may not be that of the log. Writes still go on then,
    /// so the next quorum must not depend on a server that has yet to join.
    pub(super) fn check_snapshot_stall(
        &self,
        common: &mut Common,
        now: Time,
    ) -> Result<(), RoleEnded> {
        let limit = common.timing.sync;
        let is_awaited = common.snapshot_stall.exceeds(limit)
            && self.holds_up(common, |it| it.lacks_snapshot(now, limit));
        if !is_awaited || !self.are_followers_a_quorum(common) {
            return Ok(());
        }
        common.snapshot_stall.make_way();
        Err(RoleEnded(format!(
            "this server's disk has finished no write of a snapshot for {} ms, and another server needs one; \
             check the disk of dataDir",
            common.snapshot_stall.lasted.as_millis()
        )))
    }

    /// Does the same if that disk keeps failing to take a snapshot, mostly for lack of room. The member that needs one is
    /// disconnected by then.
    pub(super) fn check_failed_snapshots(&self, common: &mut Common) -> Result<(), RoleEnded> {
        let Some(failures) = common.snapshot_stall.look_at_failures() else {
            return Ok(());
        };
        let is_awaited = self.retries.servers().any(|it| common.members.names(it));
        if !is_awaited || !self.has_successor(common) || !self.are_followers_a_quorum(common) {
            return Ok(());
        }
        common.snapshot_stall.make_way();
        Err(RoleEnded(format!(
            "this server has failed to write {failures} snapshots in a row, and another server needs one; \
             free space on the disk of dataDir, or repair that disk"
        )))
    }

    fn are_followers_a_quorum(&self, common: &Common) -> bool {
        let follows = |server| self.learners().any(|(_, it, _)| it == server);
        common.members.is_quorum(follows)
    }

    /// Whether a member `waits` for this leader, and could get all data from another voter.
    fn holds_up(&self, common: &Common, waits: impl Fn(&Progress) -> bool) -> bool {
        let is_member = |id| common.members.names(who_heals(id).unwrap_or(id));
        let mut learners = self.links.values();
        learners.any(|it| it.server.is_some_and(is_member) && waits(it))
            && self.has_successor(common)
    }

    /// Whether this leader is established, and another voter has everything that is committed.
    fn has_successor(&self, common: &Common) -> bool {
        let has_all = |it: &Progress| {
            is_voter(common, it)
                && it.stage >= Stage::Synchronised
                && it.acked.max(it.synced_to) >= common.history.committed()
        };
        self.is_established() && self.links.values().any(has_all)
    }
}

fn is_voter(common: &Common, learner: &Progress) -> bool {
    learner.server.is_some_and(|id| common.is_voter(id))
}
