//! A learner takes over a leader's history in an order that loses nothing: the history is durable,
//! then `currentEpoch` is, then NEWLEADER is acknowledged (ZOOKEEPER-3911, -4643, -4646, -4785).
//! Transactions that come meanwhile are applied when the leader says UPTODATE, because only then
//! are they known to be committed. So the state in memory never runs ahead of what a quorum holds
//! (ZOOKEEPER-5094).

use super::discovery::given_up;
use super::replaced::{lost, warn_of_replacement};
use super::{Learner, LearnerKind, Phase, Snapshot};
use crate::common::{Common, RoleEnded};
use crate::history::LogEntry;
use crate::membership::EnsembleMembers;
use crate::output::{LinkId, Output, Part};
use crate::past::lost_in;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;

impl Learner {
    /// Keeps all of the history, because it is part of the leader's.
    pub(super) fn keep(&mut self, common: &mut Common) -> Result<(), RoleEnded> {
        let last = common.history.last();
        if self.said < last {
            return Err(RoleEnded(
                "the leader sent DIFF, but this server needs a snapshot".into(),
            ));
        }
        // A Java leader's snapshot may have brought a proposed configuration without its transaction.
        common.take_back_configuration(last);
        self.begin(last);
        Ok(())
    }

    /// Begins to synchronise: the history up to `zxid` is part of the leader's.
    fn begin(&mut self, zxid: Zxid) {
        self.phase = Phase::Synchronising;
        self.committed = zxid;
    }

    /// Removes what the leader does not have. If that is impossible, changes nothing and asks for a
    /// snapshot the next time: some leaders remember transactions that their history never had
    /// (ZOOKEEPER-3526).
    pub(super) fn truncate(&mut self, common: &mut Common, asked: Zxid) -> Result<(), RoleEnded> {
        let to = match end_at(common, asked) {
            Ok(to) => to,
            Err(ended) => {
                common.distrusted = true;
                return Err(ended);
            }
        };
        let lost = lost(&common.history, to);
        if let Some(lost) = lost.as_ref().filter(|_| common.keeps_own_data()) {
            common.is_kept_out = true;
            return Err(RoleEnded(format!("the leader does not have {lost}")));
        }
        self.refuse_cut(common, asked)?;
        if let Some(lost) = lost {
            common.warn(format!(
                "taking back {lost}, which the leader does not have"
            ));
        }
        common.history.truncate(to);
        common.proposed_before_truncation = common.members.proposed().cloned();
        common.take_back_configuration(to);
        common.durable = common.durable.min(to);
        common.rewriting = true;
        common.output(Output::Truncate { to });
        self.begin(to);
        Ok(())
    }

    pub(super) fn expect_snapshot(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
    ) -> Result<(), RoleEnded> {
        if zxid < Zxid::ZERO || zxid.epoch() > self.epoch {
            return Err(RoleEnded(format!(
                "the leader of epoch {} sent a snapshot of {zxid}, which it cannot have",
                self.epoch.0
            )));
        }
        self.snapshot = Some(Snapshot {
            zxid,
            received: false,
            behind: Vec::new(),
        });
        self.begin(zxid);
        self.limit_silence(common);
        Ok(())
    }

    /// The end of the history that the leader has sent so far.
    pub(super) fn told(&self, common: &Common) -> Zxid {
        match &self.snapshot {
            Some(snapshot) => snapshot.behind.last().map_or(snapshot.zxid, |e| e.zxid),
            None => common.history.last(),
        }
    }

    /// Notes that the snapshot was received completely.
    pub fn snapshot_received(&mut self, common: &mut Common, zxid: Zxid) {
        if let Some(snapshot) = &mut self.snapshot
            && snapshot.zxid == zxid
        {
            snapshot.received = true;
            self.settle(common);
        }
    }

    pub(super) fn handle_new_leader(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
        config: &str,
    ) -> Result<(), RoleEnded> {
        if zxid.epoch() != self.epoch {
            return Err(RoleEnded(format!(
                "NEWLEADER has epoch {}, but epoch {} was agreed on",
                zxid.epoch().0,
                self.epoch.0
            )));
        }
        // The snapshot of a leader that does not serve yet has only what is applied; more comes
        // behind it.
        let told = self.told(common);
        refuse_loss(common, told)?;
        self.refuse_gap(common, told, zxid)?;
        self.lost = match lost_in(config) {
            // A Java leader knows of none, and its history may be this one.
            None if !common.pasts.contains_key(&self.leader) => common.lost.clone(),
            told => told.unwrap_or_default(),
        };
        // The leader's summary on the election port may have been an old one.
        if self.brought_data && self.lost.leaves_out(common.me, &common.lost) {
            return Err(given_up(common));
        }
        // Leaders before 3.5 send no configuration.
        if config.len() > 1 {
            match EnsembleMembers::parse(config) {
                Ok(config) => self.config = Some(Arc::new(config)),
                Err(error) => common.note(format!(
                    "ignoring the leader's configuration, which cannot be read: {error}"
                )),
            }
        }
        self.phase = Phase::Settling;
        self.settles_at = common.history.last();
        self.settle(common);
        Ok(())
    }

    /// Goes on as far as the disk has come: first the history, then the epoch.
    pub fn settle(&mut self, common: &mut Common) {
        if self.phase != Phase::Settling || common.rewriting {
            return;
        }
        if let Some(snapshot) = &mut self.snapshot {
            if !snapshot.received {
                return;
            }
            let zxid = snapshot.zxid;
            let behind = core::mem::take(&mut snapshot.behind);
            self.snapshot = None;
            let end = behind.last().map_or(zxid, |entry| entry.zxid);
            warn_of_replacement(common, end, self.config.as_deref());
            let kept = kept(common, zxid, &behind);
            let has_no_other_history = common.has_nothing() || common.number == self.history;
            common.history.restart(zxid);
            common.fuzzy_until = match common.leader_confirms {
                true => zxid,
                // Only UPTODATE comes behind all that the snapshot holds (ZOOKEEPER-3104).
                false => Zxid::new(self.epoch, u32::MAX),
            };
            common.replace_configuration(self.config.clone());
            common.durable = kept.last().map_or(zxid, |entry| entry.zxid);
            common.rewriting = true;
            let (mut behind, count) = (behind.into_iter(), kept.len());
            for entry in behind.by_ref().take(count) {
                // They were checked when they came.
                let _ = common.history.append(entry.zxid, entry.bytes);
                self.unacknowledged.push_back(entry.zxid);
            }
            if common.makes_way {
                // Until the epoch is entered, the data here belongs to neither of two histories. The installation
                // saves that. A single history has its number at once, or its servers would make way for this one as for a backup.
                common.number = if has_no_other_history {
                    self.history
                } else {
                    0
                };
                // Known commits are given up, too.
                common.witnessed = Zxid(-1);
            }
            common.output(Output::InstallSnapshot { zxid, kept });
            for entry in behind {
                let _ = self.append(common, entry.zxid, entry.bytes);
            }
            self.settles_at = common.history.last();
            return;
        }
        if common.durable < self.settles_at {
            return;
        }
        self.phase = Phase::Entering;
        common.makes_way = false;
        common.lost = core::mem::take(&mut self.lost);
        common.enter(self.epoch, self.history);
    }

    /// Acknowledges NEWLEADER.
    pub(super) fn enter(&mut self, common: &mut Common) {
        self.phase = Phase::Entered;
        self.send(common, Packet::Ack(Zxid::new(self.epoch, 0)));
        if let Some(link) = self.link {
            let timeout = common.silence();
            common.output(Output::LinkTimeout { link, timeout });
        }
        // Committed transactions need no acknowledgement, but the leader's time limit waits for the newest one of its epoch.
        // A Java follower disconnects an observer that sends one.
        let count = self
            .unacknowledged
            .partition_point(|it| *it <= self.committed);
        let newest = self.unacknowledged.drain(..count).next_back();
        let is_follower = self.kind == LearnerKind::Follower;
        if let Some(newest) = newest.filter(|it| is_follower && it.epoch() == self.epoch) {
            self.unacknowledged.push_front(newest);
        }
    }

    /// Returns the connection if UPTODATE came on it too early, and can be handled now.
    pub fn take_early_uptodate(&mut self) -> Option<LinkId> {
        let hears = self.phase == Phase::Entered && core::mem::take(&mut self.is_established);
        hears.then_some(self.link).flatten()
    }

    /// Returns the configuration of NEWLEADER if it is in force. The leader must be established, which commits all that it
    /// began with. A Java leader also tells a configuration that it has only proposed since.
    pub(super) fn committed_config(&self) -> Option<Arc<EnsembleMembers>> {
        let committed = self.committed.max(Zxid::new(self.epoch, 0));
        let is_proposed = |version: Zxid| version.epoch() == self.epoch && version > committed;
        let config = self.config.clone();
        config.filter(|config| !is_proposed(Zxid(config.version)))
    }

    pub(super) fn serve(&mut self, common: &mut Common) {
        self.phase = Phase::Serving;
        self.limit_silence_of_master(common);
        common.served_in = self.epoch;
        common.distrusted = false;
        common.fuzzy_until = common
            .fuzzy_until
            .min(self.committed)
            .min(common.history.last());
        self.send(common, Packet::Ack(Zxid::new(self.epoch, 0)));
        if self.takes_runs(common) {
            self.send(common, Packet::TAKES_RUNS);
        }
        common.commit(self.committed.min(common.history.last()));
        common.activate(self.committed_config());
        self.config = None;
        self.acknowledge(common);
        let (leader, epoch) = (self.leader, self.epoch);
        common.output(Output::Became(match self.kind {
            LearnerKind::Follower => Part::Following { leader, epoch },
            _ => Part::Observing { leader, epoch },
        }));
    }
}

/// Returns the transaction that the history ends with once everything above `to` is removed.
fn end_at(common: &Common, to: Zxid) -> Result<Zxid, RoleEnded> {
    let history = &common.history;
    let last = history.last();
    // An epoch's first zxid has no transaction. If the epoch begins right after it, everything
    // before belongs to earlier epochs.
    let begins_epoch = to.counter() == 0 && history.next_after(to) == Some(to.next());
    let end = match history.newest_up_to(to) {
        _ if to > last => None,
        // The log's files decide.
        None => Some(to),
        Some(newest) => (newest == to || begins_epoch).then_some(newest),
    };
    let Some(end) = end else {
        return Err(RoleEnded(format!(
            "the leader wants everything above {to} removed, which is not in the history here; \
             that ends at {last}"
        )));
    };
    refuse_loss(common, end)?;
    Ok(end)
}

/// Returns the first entries `behind` the snapshot `zxid` that are on this server's disk already.
/// Some may have been committed with its help, though the leader's state did not have them yet, so
/// they must outlive a crash. They are compared by their bytes, because another history may have
/// the same zxids.
fn kept(common: &Common, zxid: Zxid, behind: &[LogEntry]) -> Vec<LogEntry> {
    if !common.history.contains(zxid) {
        return Vec::new();
    }
    let here = common.history.between(zxid, common.durable);
    let same = behind
        .iter()
        .zip(here)
        .take_while(|(told, here)| told == here);
    same.map(|(told, _)| told.clone()).collect()
}

/// Refuses a leader that would take back what this server knows to be committed: it has lost that.
fn refuse_loss(common: &Common, to: Zxid) -> Result<(), RoleEnded> {
    match to < common.witnessed && !common.makes_way {
        false => Ok(()),
        true => Err(RoleEnded(format!(
            "the leader's history ends at {to}, but {} is committed; it has lost \
             transactions, so nothing is taken over from it",
            common.witnessed
        ))),
    }
}
