//! A learner appends, acknowledges and commits the leader's transactions.

use super::gaps::ask_for_snapshot;
use super::{Learner, LearnerKind, Phase};
use crate::common::{Common, RoleEnded};
use crate::history::{LogEntry, follows};
use crate::output::Output;
use crate::surplus::Surplus;
use alloc::format;
use alloc::sync::Arc;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;

impl Learner {
    /// Accepts a transaction, in its order.
    pub(super) fn receive(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
        entry: Arc<[u8]>,
    ) -> Result<(), RoleEnded> {
        let last = self.told(common);
        // A leader may repeat itself; a repetition takes no effect.
        if zxid <= last {
            return Ok(());
        }
        if !follows(last, zxid) {
            let why = format!("the leader sent transaction {zxid}, which does not follow {last}");
            // The next DIFF would have the same gap.
            return Err(match self.phase {
                Phase::Synchronising => ask_for_snapshot(common, &why),
                _ => RoleEnded(why),
            });
        }
        if self.phase == Phase::Synchronising {
            self.refuse_gap(common, last, zxid)?;
        }
        // A leader proposes in its epoch only once it is established. Servers with such a proposal must know which configuration is in
        // force, even if UPTODATE never comes.
        if zxid.epoch() == self.epoch {
            common.activate(self.committed_config());
        }
        match &mut self.snapshot {
            Some(snapshot) => snapshot.behind.push(LogEntry { zxid, bytes: entry }),
            None => self.append(common, zxid, entry)?,
        }
        Ok(())
    }

    pub(super) fn append(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
        entry: Arc<[u8]>,
    ) -> Result<(), RoleEnded> {
        common
            .history
            .append(zxid, entry.clone())
            .map_err(|hole| RoleEnded(format!("{hole}")))?;
        self.unacknowledged.push_back(zxid);
        self.unwritten.count(zxid, entry.len());
        common.output(Output::Append { zxid, entry });
        Ok(())
    }

    pub(super) fn handle_commit(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
    ) -> Result<(), RoleEnded> {
        if self.phase != Phase::Serving {
            self.committed = zxid.max(self.committed);
            return match self.phase {
                // From NEWLEADER on, transactions pile up until the disk is done.
                Phase::Settling | Phase::Entering => {
                    self.unwritten.check_joining(common, self.committed)
                }
                _ => Ok(()),
            };
        }
        if zxid <= common.history.committed() {
            return Ok(());
        }
        let expected = common.history.next_after(common.history.committed());
        let ends_run = || self.takes_runs(common) && common.history.contains(zxid);
        if expected != Some(zxid) && !ends_run() {
            return Err(RoleEnded(format!(
                "the leader committed {zxid}, but the next transaction is {}",
                expected.map_or("none".into(), |zxid| format!("{zxid}"))
            )));
        }
        self.unwritten.check(common)?;
        common.commit(zxid);
        Ok(())
    }

    /// Whether this server lets its leader commit several transactions with one packet. A follower passes transactions
    /// on to its observers from memory, where the beginning of a long run would be gone after the commit.
    pub(super) fn takes_runs(&self, common: &Common) -> bool {
        common.leader_confirms
            && self.kind == LearnerKind::Follower
            && !common.limits.observer_masters
    }

    /// Goes on when more of the log is durable.
    pub fn log_synced(&mut self, common: &mut Common) {
        self.unwritten.synced(common.durable);
        self.settle(common);
        self.acknowledge(common);
    }

    /// Acknowledges the durable transactions. A Java leader waits for each, and a Grevy leader gets only the
    /// newest. Until UPTODATE no leader waits for any.
    pub(super) fn acknowledge(&mut self, common: &mut Common) {
        let Some(link) = self.link.filter(|_| self.serves()) else {
            return;
        };
        let waiting = &mut self.unacknowledged;
        let durable = waiting.partition_point(|it| *it <= common.durable);
        let implied = match common.leader_confirms {
            true => durable.saturating_sub(1),
            false => 0,
        };
        for zxid in waiting.drain(..durable).skip(implied) {
            common.send(link, Packet::Ack(zxid));
        }
    }

    /// Gives up the memory that a backlog has needed.
    pub fn shrink(&mut self, surplus: &mut Surplus) {
        surplus.take_from(&mut self.unacknowledged);
    }
}
