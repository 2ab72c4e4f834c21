//! Proposals and commits. Source: `Leader.propose`, `Leader.processAck`, `Leader.tryToCommit`.

use super::progress::{Progress, Stage};
use super::{Leader, Mode, Phase};
use crate::common::Common;
use crate::history::{LogEntry, OutOfOrder};
use crate::membership::EnsembleMembers;
use crate::output::{LinkId, Output};
use crate::past::Voters;
use crate::time::Time;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use grevy_proto::quorum::Packet;
use grevy_proto::{ServerId, Zxid};

/// A broken rule of the protocol. Going on would spread it: the server must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProposeError {
    /// A zxid that is not the next one (P22: no holes).
    OutOfOrder(OutOfOrder),
    /// This server does not lead.
    NotLeading,
}

impl fmt::Display for ProposeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfOrder(hole) => write!(f, "proposal out of order: {hole}"),
            Self::NotLeading => f.write_str("this server proposed a transaction without leading"),
        }
    }
}

impl core::error::Error for ProposeError {}

impl Leader {
    /// The zxid of the next proposal.
    pub fn next_zxid(&self) -> Zxid {
        self.last_proposed.next()
    }

    /// Whether the epoch's zxids are used up. The leader then has to step down, so that another
    /// epoch begins (ZOOKEEPER-1277). A server that runs alone goes on with the next epoch.
    pub fn is_exhausted(&self, common: &Common) -> bool {
        self.last_proposed.counter() >= common.limits.last_counter && self.mode != Mode::Alone
    }

    /// Proposes a transaction: writes it to the log and sends it to the learners. `configuration`:
    /// the one that the transaction proposes.
    pub fn propose(
        &mut self,
        common: &mut Common,
        now: Time,
        zxid: Zxid,
        entry: Arc<[u8]>,
        configuration: Option<Arc<EnsembleMembers>>,
    ) -> Result<(), ProposeError> {
        if zxid != self.next_zxid() {
            let last = self.last_proposed;
            return Err(ProposeError::OutOfOrder(OutOfOrder { last, got: zxid }));
        }
        if let Some(configuration) = &configuration {
            self.ask_future_voters(common, now, configuration);
        }
        common
            .history
            .append(zxid, entry.clone())
            .map_err(ProposeError::OutOfOrder)?;
        self.last_proposed = zxid;
        self.unwritten.count(zxid, entry.len());
        if let Some(configuration) = configuration {
            self.reconfiguration = Some((zxid, configuration.clone()));
            common.propose_configuration(configuration);
            // After a crash, an only voter would defend its data against a leader among the new ones.
            if common.voters.as_ref().is_some_and(Voters::is_one) {
                common.keep_voters();
            }
        }
        if zxid == self.last_sent() {
            self.send_proposal(common, now, zxid, &entry);
        }
        common.output(Output::Append { zxid, entry });
        Ok(())
    }

    /// The last proposal that learners get. Proposals behind a reconfiguration wait for its commit, because the new
    /// voters alone may commit them. After a crash of this leader, those voters must know that they can be elected.
    pub(super) fn last_sent(&self) -> Zxid {
        let reconfiguration = self.reconfiguration.as_ref();
        reconfiguration.map_or(self.last_proposed, |(zxid, _)| *zxid)
    }

    fn send_proposal(&mut self, common: &mut Common, now: Time, zxid: Zxid, entry: &Arc<[u8]>) {
        for (link, progress) in &mut self.links {
            if progress.is_registered() && !progress.observer {
                progress.proposed(zxid, now);
                let entry = entry.clone();
                common.send(*link, Packet::Proposal { zxid, entry });
            }
        }
    }

    /// Sends the proposals that have waited for the commit of the reconfiguration `after`.
    fn send_held(&mut self, common: &mut Common, now: Time, after: Zxid) {
        let held = common.history.between(after, self.last_proposed);
        for LogEntry { zxid, bytes } in held.cloned().collect::<Vec<_>>() {
            self.send_proposal(common, now, zxid, &bytes);
        }
    }

    /// Has observers acknowledge proposals if `next` gives them a vote, so that their
    /// acknowledgements can count for it. Sends them the outstanding proposals first.
    fn ask_future_voters(&mut self, common: &mut Common, now: Time, next: &EnsembleMembers) {
        let committed = common.history.committed();
        let outstanding = common.history.between(committed, self.last_proposed);
        let outstanding: Vec<LogEntry> = outstanding.cloned().collect();
        for (link, progress) in &mut self.links {
            let votes = progress.server.is_some_and(|id| next.is_voter(id));
            if !votes || !progress.is_registered() || !progress.ask_to_acknowledge() {
                continue;
            }
            for LogEntry { zxid, bytes } in &outstanding {
                progress.proposed(*zxid, now);
                let (zxid, entry) = (*zxid, bytes.clone());
                common.send(*link, Packet::Proposal { zxid, entry });
            }
        }
    }

    /// Whether a configuration that gives `server` a vote could count on it: it is up to date, and
    /// acknowledges proposals. A Java follower stops that when it is made an observer, perhaps
    /// before it seems to be one here.
    pub fn can_count_on(&self, common: &Common, server: ServerId) -> bool {
        let committed = common.members.committed();
        let goes_on = committed.is_voter(server) || !committed.members.contains_key(&server);
        self.links.values().any(|progress| {
            progress.server == Some(server)
                && progress.stage >= Stage::Synchronised
                && (progress.acknowledges || (goes_on && !progress.observer))
        })
    }

    /// Counts this server's own log, which is durable further on.
    pub fn log_synced(&mut self, common: &mut Common, now: Time) {
        self.unwritten.synced(common.durable);
        if self.phase >= Phase::Synchronisation {
            self.acked.insert(common.me, common.durable);
            self.try_commit(common, now);
        }
    }

    pub(super) fn handle_ack(&mut self, common: &mut Common, now: Time, link: LinkId, zxid: Zxid) {
        let (epoch_zxid, last) = (self.epoch_zxid(), self.last_sent());
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        if zxid.counter() == 0 {
            if zxid == epoch_zxid && progress.stage == Stage::Synchronising {
                self.new_leader_acknowledged(common, now, link);
            } else {
                progress.began_to_serve(last, now);
            }
            return;
        }
        // No learner can have a proposal that was never made.
        if zxid > last {
            return;
        }
        let has_advanced = zxid > progress.acked;
        progress.acknowledged(zxid, last, now);
        if has_advanced {
            progress.excuse_while_needed(common.history.committed(), now);
        }
        if progress.stage >= Stage::Synchronised
            && let Some(server) = progress.server
        {
            let acked = self.acked.entry(server).or_insert(zxid);
            *acked = zxid.max(*acked);
            // Committed transactions need no more acknowledgements.
            if zxid > common.history.committed() {
                self.try_commit(common, now);
            }
        }
    }

    fn new_leader_acknowledged(&mut self, common: &mut Common, now: Time, link: LinkId) {
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        progress.stage = Stage::Synchronised;
        progress.transfer = None;
        self.retries.succeed(progress);
        progress.deadline = now + common.silence();
        progress.took_history(now);
        let timeout = common.silence();
        common.output(Output::LinkTimeout { link, timeout });
        if let Some(server) = progress.server {
            let acked = progress.synced_to.max(progress.acked);
            self.acked.insert(server, acked);
            if common.is_voter(server) {
                self.support.insert(server);
            }
        }
        match self.phase {
            Phase::Broadcast => {
                self.serve_learner(common, link);
                self.try_commit(common, now);
            }
            _ => self.try_establish(common, now),
        }
    }

    fn serve_learner(&mut self, common: &mut Common, link: LinkId) {
        if let Some(progress) = self.links.get_mut(&link) {
            progress.stage = Stage::Serving;
            common.send(link, Packet::UpToDate);
        }
    }

    /// Commits everything that a quorum has acknowledged.
    fn try_commit(&mut self, common: &mut Common, now: Time) {
        if self.phase != Phase::Broadcast || self.mode == Mode::Relays {
            return;
        }
        let end = self.quorum_acked(common);
        let mut committed = common.history.committed();
        if end <= committed {
            return;
        }
        // The answer to a sync, and a new configuration, have their places between two transactions.
        let is_plain = self.pending_syncs() == 0 && self.successor.is_none();
        if self.reconfiguration.is_none() && (is_plain || self.links.is_empty()) {
            return self.commit_run(common, end);
        }
        while let Some(zxid) = common.history.next_after(committed)
            && zxid <= end
            && self.successor.is_none()
        {
            committed = zxid;
            // A quorum has seen a proposal made after the sync, so this server still led then. The
            // answer must come before the COMMIT, or learners would mix up their requests.
            self.confirmations.committed_before(zxid);
            self.release_syncs(common);
            self.announce(common, now, zxid);
            common.commit(zxid);
            self.confirmations.committed(zxid);
            self.release_syncs(common);
            if self.activates == Some(zxid) {
                // From here on another quorum counts.
                return self.try_commit(common, now);
            }
        }
    }

    /// Commits all transactions up to `end` in one step.
    fn commit_run(&mut self, common: &mut Common, end: Zxid) {
        let mut zxid = common.history.committed();
        let Some(end) = common.history.newest_up_to(end).filter(|end| *end > zxid) else {
            return;
        };
        let needs_each = |progress: &Progress| !progress.takes_runs;
        if self.links.values().any(needs_each) {
            while let Some(next) = common.history.next_after(zxid).filter(|next| *next < end) {
                zxid = next;
                self.tell_some(common, zxid, None, needs_each);
            }
        }
        self.tell(common, end, None);
        common.commit(end);
        self.confirmations.committed(end);
        self.release_syncs(common);
    }

    fn announce(&mut self, common: &mut Common, now: Time, zxid: Zxid) {
        let activated = self
            .reconfiguration
            .take_if(|(proposed, _)| *proposed == zxid)
            .map(|(_, membership)| {
                let leader = self.designated(common, &membership);
                (membership, leader)
            });
        let leader = activated.as_ref().map(|(_, leader)| *leader);
        self.tell(common, zxid, leader);
        if let Some((membership, leader)) = activated {
            self.activates = Some(zxid);
            common.activate(Some(membership));
            common.keep_voters();
            match leader == common.me {
                true => self.send_held(common, now, zxid),
                false => self.successor = Some(leader),
            }
        }
    }

    /// Tells learners that `zxid` is committed. `leader`: the leader in the configuration that the
    /// transaction brings, if it brings one.
    pub(super) fn tell(&self, common: &mut Common, zxid: Zxid, leader: Option<ServerId>) {
        self.tell_some(common, zxid, leader, |_| true);
    }

    fn tell_some(
        &self,
        common: &mut Common,
        zxid: Zxid,
        leader: Option<ServerId>,
        is_meant: impl Fn(&Progress) -> bool,
    ) {
        let mut entry: Option<Arc<[u8]>> = None;
        for (link, progress) in &self.links {
            if !progress.is_registered() || !is_meant(progress) {
                continue;
            }
            let mut inform = || {
                entry
                    .get_or_insert_with(|| {
                        let before = Zxid(zxid.0 - 1);
                        let found = common.history.between(before, zxid).next();
                        found.map_or_else(|| Arc::from([]), |e| e.bytes.clone())
                    })
                    .clone()
            };
            let packet = match (progress.observer, leader) {
                (false, None) => Packet::Commit(zxid),
                (false, Some(leader)) => Packet::CommitAndActivate { zxid, leader },
                (true, None) => Packet::Inform {
                    zxid,
                    entry: inform(),
                },
                (true, Some(leader)) => Packet::InformAndActivate {
                    zxid,
                    leader,
                    entry: inform(),
                },
            };
            common.outputs.push_back(Output::Send {
                link: *link,
                packet,
            });
        }
    }

    /// Whether the proposed reconfiguration will name another leader.
    pub fn hands_over(&self, common: &Common) -> bool {
        let next = self.reconfiguration.as_ref();
        next.is_some_and(|(_, next)| self.designated(common, next) != common.me)
    }

    /// Returns the leader for `membership`: this server, if it still votes there and learners reach
    /// it at the same place; otherwise the voter with the longest history.
    fn designated(&self, common: &Common, membership: &EnsembleMembers) -> ServerId {
        if membership.keeps(common.members.committed(), common.me) {
            return common.me;
        }
        self.successor_in(common, membership).unwrap_or(common.me)
    }

    /// Returns another voter of a configuration: if possible one that is connected and has a weight, with the longest history.
    pub(super) fn successor_in(
        &self,
        common: &Common,
        membership: &EnsembleMembers,
    ) -> Option<ServerId> {
        let voters = membership.quorum.voters().iter().copied();
        voters
            .filter(|server| *server != common.me)
            .max_by_key(|server| {
                let has_weight = membership.quorum.weight(*server) > 0;
                (self.is_linked(*server), has_weight, self.acked.get(server))
            })
    }

    /// The zxid up to which quorums of all configurations concerned have acknowledged.
    fn quorum_acked(&self, common: &Common) -> Zxid {
        let end = common.members.committed().quorum.committed(&self.acked);
        match &self.reconfiguration {
            Some((zxid, next)) if end >= *zxid => {
                let both = end.min(next.quorum.committed(&self.acked));
                both.max(Zxid(zxid.0 - 1))
            }
            _ => end,
        }
    }
}

#[cfg(test)]
mod tests;
