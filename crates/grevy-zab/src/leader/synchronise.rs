//! Bringing learners up to date. Source: `LearnerHandler.syncFollower`, `Leader.startForwarding`.
//!
//! Everything sent here is decided in one step, together with the registration for new
//! transactions, so that none is missed in between. The order is safe for every Java learner
//! (ZOOKEEPER-3104, -4394): committed transactions as pairs of PROPOSAL and COMMIT, then NEWLEADER,
//! then outstanding ones.

use super::introduce::STUCK;
use super::plan::{Plan, plan};
use super::progress::{Stage, Transfer};
use super::{Leader, Mode, Phase, Snapshotting};
use crate::common::Common;
use crate::history::LogEntry;
use crate::learner::who_heals;
use crate::output::{LinkId, Output};
use crate::past::{differ, with_lost};
use crate::time::Time;
use alloc::format;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;

/// Reason why a leader that is not established cannot replace a learner's history.
enum Obstacle {
    /// The learner's further transactions may be committed.
    NoProof,
    /// A snapshot would lack transactions that both have.
    Unapplied,
}

impl Leader {
    /// Brings a learner whose log ends at `last` up to date.
    pub(super) fn synchronise(&mut self, common: &mut Common, now: Time, link: LinkId, last: Zxid) {
        // A healing server does not tell what is left of its log. The snapshot could replace the only other
        // copy of transactions that this leader has not applied yet (P26). Such a server cannot help to establish it.
        if !self.is_established() && self.learner(link).and_then(who_heals).is_some() {
            return;
        }
        // The learner may be told to take back what it acknowledged on an earlier connection, or
        // lose it in a crash meanwhile.
        if let Some(server) = self.learner(link) {
            self.acked.remove(&server);
        }
        if let Some(progress) = self.links.get_mut(&link) {
            progress.came_with = last;
        }
        let end = self.agreed_end(common);
        if self.mode == Mode::Relays && last > end {
            let text = "it has transactions that this follower does not know to be committed";
            return self.hang_up(common, link, text);
        }
        let takes_back = self.phase < Phase::Broadcast && last > common.history.committed();
        // The learner's last zxids stand for other transactions than here.
        let has_parted =
            self.departure.is_some_and(|shared| shared < last) && last.epoch() < self.epoch;
        let plan = match (common.always_snapshot || has_parted) && !takes_back {
            true => Plan::Snapshot,
            false => plan(&common.history, end, last, common.read_log),
        };
        // A Java learner may keep removed transactions in a snapshot that it wrote when it was
        // elected (ZOOKEEPER-1549), or lose what comes behind TRUNC (ZOOKEEPER-5094). That does no
        // harm if they are all outstanding here, too. After a restore of the others, a learner may also have the same
        // zxids with other content. A process that has served in the epoch would refuse such a leader, and keeps its clients by TRUNC.
        let past = self.learner(link).and_then(|it| common.pasts.get(&it));
        let is_survivor = past.is_some_and(|it| it.has_served_in(last.epoch()));
        let may_harm = !is_survivor && !common.history.contains(last);
        // An election need not wait for a Grevy learner's snapshot.
        let prefers_snapshot =
            self.phase == Phase::Broadcast || !takes_back && !self.is_grevy(common, link);
        let plan = match plan {
            Plan::Trunc { .. } if may_harm && prefers_snapshot => Plan::Snapshot,
            Plan::Log { after } if is_survivor => Plan::Log {
                after: self.without_unaccepted(after),
            },
            Plan::Snapshot if takes_back => match self.plan_to_take_back(common, now, link, last) {
                Ok(plan) => plan,
                Err(obstacle) => return self.keep_waiting(common, link, last, obstacle),
            },
            Plan::Snapshot if last == Zxid::ZERO && self.may_hide_unapplied(common, link) => {
                return self.keep_waiting(common, link, last, Obstacle::Unapplied);
            }
            plan => plan,
        };
        let needs_files = matches!(plan, Plan::Snapshot | Plan::Log { .. });
        if needs_files && self.puts_off(common, now, link) {
            return;
        }
        let transfer = match plan {
            Plan::Snapshot => Transfer::Snapshot,
            _ => Transfer::Diff,
        };
        if !self.begin_transfer(common, now, link, transfer) {
            return;
        }
        match plan {
            Plan::Diff { after } | Plan::Trunc { to: after }
                if self.spares(common, link, after, &[]) => {}
            Plan::Diff { after } if self.is_established() => {
                self.send_from_memory(common, now, link, after);
            }
            Plan::Diff { after } => {
                common.send(link, Packet::Diff(end));
                self.send_history(common, now, link, after, &[]);
            }
            Plan::Trunc { to } => {
                common.send(link, Packet::Trunc(to));
                self.send_history(common, now, link, to, &[]);
            }
            Plan::Log { after } => self.order_log(common, link, after),
            Plan::Snapshot => {
                self.order_snapshot(common, link);
                self.pin_history(common);
            }
        }
        self.send_readable(common, now);
    }

    /// Whether a voter that reports no transactions may have some that a snapshot would lack (P26). A Grevy server that
    /// doubts its files reports zxid 0, and tells the true end of its log only on the election port.
    fn may_hide_unapplied(&self, common: &Common, link: LinkId) -> bool {
        let unapplied = common.history.next_after(common.history.committed());
        let grevy_learner = self.links.get(&link).filter(|it| it.acknowledges);
        let (Some(first), Some(server)) = (unapplied, grevy_learner.and_then(|it| it.server))
        else {
            return false;
        };
        let is_current = !common.silent_voters.contains(&server);
        let has_none = is_current
            && common.pasts.get(&server).is_some_and(|past| {
                past.end.is_some_and(|end| end < first) || differ(past.origin.number, common.number)
            });
        // A leader without its files cannot reload. Waiting would keep the only trusted state off all disks.
        !self.is_established() && common.is_voter(server) && !has_none && !common.lacks_files
    }

    /// Leaves a learner as it is until this leader is established. The learner cannot help with that.
    fn keep_waiting(&mut self, common: &mut Common, link: LinkId, last: Zxid, obstacle: Obstacle) {
        let server = self.learner(link);
        let number = server.map_or(-1, |server| server.0);
        match obstacle {
            Obstacle::NoProof => common.warn(format!(
                "server {number} has transactions up to {last} that this leader does not have, and \
                 keeps them until others have accepted this leader; if this server has the data \
                 of another ensemble, stop it and empty its data directory. Otherwise, if no \
                 quorum forms, start another voter"
            )),
            Obstacle::Unapplied if common.lacks_files => common.warn(format!(
                "server {number} needs a snapshot with transactions that this leader cannot load, \
                 because files were deleted here; if no quorum forms, start another voter, or put \
                 the files back and restart this server"
            )),
            Obstacle::Unapplied => {
                self.beyond_state
                    .extend(server.filter(|it| common.is_voter(*it)));
                common.note(format!(
                    "server {number} needs a snapshot with transactions that this leader has not \
                     applied yet; if no quorum forms without that server, this one loads them from \
                     its files and tries again"
                ));
            }
        }
    }

    /// Whether this leader might be established if it loaded all of its history from the files.
    pub fn lacks_state(&self, common: &Common) -> bool {
        !self.beyond_state.is_empty() && !self.is_established() && !common.lacks_files
    }

    /// Returns where a log that ends at `last` ends without the former leader's proposals that this leader never got.
    fn without_unaccepted(&self, last: Zxid) -> Zxid {
        let (_, end) = self.began_with;
        let has_ended_epoch = self.mode != Mode::Relays && end.epoch() < self.epoch();
        match has_ended_epoch && last.epoch() == end.epoch() && end.counter() > 0 {
            true => last.min(end),
            false => last,
        }
    }

    /// Plans for a learner that would get a snapshot before this leader is established. Its log
    /// ends at `last`, beyond what this leader has applied. The leader's history has everything
    /// that is committed; but the snapshot has only what is applied, and the rest comes behind it.
    /// A learner that crashes between the two has the snapshot alone (P26).
    ///
    /// - So the learner must have nothing of that rest. Some of it may be committed with the
    ///   learner's help, and if several learners lost it, nobody else might have it. A survivor
    ///   gets TRUNC instead: its last epoch began with exactly the earlier transactions of this leader.
    ///   A restarted learner could not tell these from others with the same zxids, after volumes were put back.
    ///   If this leader fails for lack of such a learner, it [reloads](Output::Reload) its state.
    /// - Its transactions that are not in the leader's history must be of an earlier epoch than
    ///   that history. With that epoch, a quorum promised to acknowledge nothing older, and its
    ///   leader had everything that was committed by then. So these transactions never were
    ///   committed, and never will be. Another voter must know that epoch, as proof that it is this
    ///   ensemble's (see `claim`). The voters that know it may be down. Then it is enough that the learner tells
    ///   of the same history, and that nobody opposes.
    /// - For later epochs there is no such proof: the learner or this server may be of another
    ///   ensemble. The learner has its turn if this leader fails, because the next epoch is a later
    ///   one.
    fn plan_to_take_back(
        &self,
        common: &Common,
        now: Time,
        link: LinkId,
        last: Zxid,
    ) -> Result<Plan, Obstacle> {
        let (epoch, _) = self.began_with;
        let past = self.learner(link).and_then(|it| common.pasts.get(&it));
        let is_covered = past.is_some_and(|it| common.covers(it));
        let is_proven =
            self.claim.is_known(common) || is_covered && self.claim.is_unopposed(common, now);
        if last.epoch() >= epoch || !is_proven {
            return Err(Obstacle::NoProof);
        }
        let rest = common.history.next_after(common.history.committed());
        if rest.is_none_or(|first| last < first) {
            return Ok(Plan::Snapshot);
        }
        let is_survivor = past.is_some_and(|it| it.has_served_in(last.epoch()));
        match common.history.newest_up_to(last) {
            Some(to) if is_survivor => Ok(Plan::Trunc { to }),
            _ => Err(Obstacle::Unapplied),
        }
    }

    /// The end of the history that a quorum agrees on, or will agree on once the leader is
    /// established.
    pub(super) fn agreed_end(&self, common: &Common) -> Zxid {
        match self.phase {
            Phase::Broadcast => common.history.committed(),
            _ => common.history.last(),
        }
    }

    pub(super) fn set_stage(&mut self, link: LinkId, stage: Stage) {
        if let Some(progress) = self.links.get_mut(&link) {
            progress.stage = stage;
        }
    }

    /// Orders a snapshot for a learner. The learner's log is cut behind the snapshot, and the rest
    /// comes again; after a crash in between, the learner has the snapshot alone. Everything
    /// committed by now may need the learner's copy, so no older snapshot will do.
    pub(super) fn order_snapshot(&mut self, common: &mut Common, link: LinkId) {
        let least = common.history.committed();
        self.set_stage(link, Stage::WaitsForSnapshot { least });
        if self.snapshot == Snapshotting::No {
            self.snapshot = Snapshotting::Ordered;
            common.output(Output::TakeSnapshot);
        }
    }

    /// Notes that a snapshot of the state at `zxid` is being written. Keeps all later transactions
    /// until it can be sent.
    pub fn snapshot_started(&mut self, common: &mut Common, zxid: Zxid) {
        if self.snapshot == Snapshotting::Ordered {
            self.snapshot = Snapshotting::Started(zxid);
            self.pin_history(common);
        }
    }

    /// Notes that the snapshot can be sent while it is still being written.
    pub fn snapshot_readable(&mut self, common: &mut Common, now: Time) {
        if let Snapshotting::Started(zxid) = self.snapshot {
            self.snapshot = Snapshotting::Readable(zxid);
            self.send_readable(common, now);
            self.pin_history(common);
        }
    }

    /// Sends a readable snapshot to waiting learners. Those for which it is too old go on waiting.
    pub(super) fn send_readable(&mut self, common: &mut Common, now: Time) {
        let Snapshotting::Readable(zxid) = self.snapshot else {
            return;
        };
        for (link, least) in self.waiting_for_snapshot(common) {
            if zxid >= least {
                self.send_snapshot(common, now, link, zxid);
            }
        }
    }

    /// Whether a learner waits for a snapshot of which it cannot be sent anything yet.
    pub fn keeps_learner_waiting(&self) -> bool {
        let mut stages = self.links.values().map(|progress| progress.stage);
        stages.any(|stage| matches!(stage, Stage::WaitsForSnapshot { .. }))
    }

    /// Handles the end of the snapshot. `written`: it is durable.
    pub fn snapshot_ready(&mut self, common: &mut Common, now: Time, written: bool) {
        let (Snapshotting::Started(zxid) | Snapshotting::Readable(zxid)) = self.snapshot else {
            return;
        };
        self.snapshot = Snapshotting::No;
        common.snapshot_stall.note_end(written);
        for (link, least) in self.waiting_for_snapshot(common) {
            match written {
                true if zxid < least => self.order_snapshot(common, link),
                true => self.send_snapshot(common, now, link, zxid),
                false => self.hang_up(common, link, "no snapshot could be written for it"),
            }
        }
        if self.snapshot == Snapshotting::No {
            self.retries.rest(now);
        }
        self.pin_history(common);
    }

    /// Returns the learners that wait for a snapshot, each with the oldest zxid that will do.
    fn waiting_for_snapshot(&self, common: &Common) -> Vec<(LinkId, Zxid)> {
        let waiting = self.links.iter().filter_map(|(link, progress)| {
            let Stage::WaitsForSnapshot { least } = progress.stage else {
                return None;
            };
            Some((*link, least.max(common.history.base())))
        });
        waiting.collect()
    }

    /// Sends the snapshot at `zxid`, and everything after it.
    fn send_snapshot(&mut self, common: &mut Common, now: Time, link: LinkId, zxid: Zxid) {
        if !self.spares(common, link, zxid, &[]) {
            let named = self.name_of_snapshot(common, link, zxid);
            common.send(link, Packet::Snap(named));
            common.output(Output::SendSnapshot { link, zxid });
            self.send_history(common, now, link, zxid, &[]);
        }
    }

    /// Returns the zxid that a learner is told for the snapshot at `zxid`. A Java learner keeps its log, and replays
    /// everything behind that zxid at its next start. The beginning of this epoch hides its uncommitted transactions.
    fn name_of_snapshot(&self, common: &Common, link: LinkId, zxid: Zxid) -> Zxid {
        let beginning = self.epoch_zxid();
        let java = self
            .links
            .get(&link)
            .filter(|_| !self.is_grevy(common, link));
        let keeps_more = java.is_some_and(|it| zxid < it.came_with && it.came_with <= beginning);
        let next = common.history.next_after(zxid);
        let has_earlier_epochs = self.is_established() && next.is_none_or(|next| next > beginning);
        match keeps_more && has_earlier_epochs {
            true => beginning,
            false => zxid,
        }
    }

    /// Whether the learner has shown itself as a Grevy server, on either port.
    fn is_grevy(&self, common: &Common, link: LinkId) -> bool {
        let has_told = |server| common.pasts.contains_key(&server);
        let learner = self.links.get(&link);
        learner.is_some_and(|it| it.restores || it.server.is_some_and(has_told))
    }

    /// The number of observers that are sent missed transactions.
    pub fn observers_with_diff(&self) -> usize {
        let observers = self.links.values().filter(|it| it.observer);
        observers
            .filter(|it| it.transfer == Some(Transfer::Diff))
            .count()
    }

    /// Notes what kind of data the learner is sent. Returns whether there is room for that: if too
    /// many observers are served, further ones are sent away, to come again. Source:
    /// `LearnerSyncThrottler`.
    pub(super) fn begin_transfer(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        transfer: Transfer,
    ) -> bool {
        let running = self.links.iter().filter(|(other, progress)| {
            // A frozen observer would keep its place for `initLimit`. Only snapshots tell of their progress.
            let is_sent = transfer == Transfer::Snapshot && progress.stage == Stage::Synchronising;
            let stands_still = is_sent && progress.is_stuck(now, STUCK);
            **other != link
                && progress.observer
                && progress.transfer == Some(transfer)
                && !stands_still
        });
        let limit = match transfer {
            Transfer::Snapshot => common.limits.snapshots,
            Transfer::Diff => common.limits.diffs,
        };
        let is_full = running.count() >= limit;
        let Some(progress) = self.links.get_mut(&link) else {
            return false;
        };
        progress.transfer = Some(transfer);
        if progress.observer && is_full {
            let text =
                "too many observers are being brought up to date (leader.maxConcurrent…Syncs)";
            self.hang_up(common, link, text);
            return false;
        }
        if transfer == Transfer::Snapshot {
            self.retries.begin(progress, now);
        }
        true
    }

    /// Sends everything after `after`, and registers the learner for new transactions. `first`: the
    /// first entries, which may not be in memory.
    pub(super) fn send_history(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        after: Zxid,
        first: &[LogEntry],
    ) {
        let end = self.agreed_end(common);
        let epoch_zxid = self.epoch_zxid();
        let after = first.last().map_or(after, |entry| entry.zxid);
        let agreed = first.iter().chain(common.history.between(after, end));
        let mut packets: Vec<Packet> = agreed.cloned().flat_map(pair).collect();
        // The learner takes this configuration for committed. A proposed one is not, unless
        // NEWLEADER itself is to establish it.
        let members = match self.phase {
            Phase::Broadcast => common.members.committed(),
            _ => common.members.last_seen(),
        };
        packets.push(Packet::NewLeader {
            zxid: epoch_zxid,
            config: with_lost(members, &common.all_lost()).into(),
        });
        let (relays, last_sent) = (self.mode == Mode::Relays, self.last_sent());
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        let votes = progress.server.is_some_and(|id| common.is_voter(id));
        if votes && !relays {
            progress.ask_to_acknowledge();
        }
        progress.stage = Stage::Synchronising;
        progress.missed(common.history.between(after, end));
        progress.synced_to = end;
        progress.acked = Zxid(-1);
        if !progress.observer {
            for entry in common.history.between(end, last_sent) {
                progress.proposed(entry.zxid, now);
                packets.push(Packet::Proposal {
                    zxid: entry.zxid,
                    entry: entry.bytes.clone(),
                });
            }
        }
        for packet in packets {
            common.send(link, packet);
        }
    }
}

/// Sends a transaction that needs no acknowledgement.
pub(super) fn send_committed(common: &mut Common, link: LinkId, entry: LogEntry) {
    for packet in pair(entry) {
        common.send(link, packet);
    }
}

fn pair(LogEntry { zxid, bytes }: LogEntry) -> [Packet; 2] {
    let proposal = Packet::Proposal { zxid, entry: bytes };
    [proposal, Packet::Commit(zxid)]
}

#[cfg(test)]
mod tests;
