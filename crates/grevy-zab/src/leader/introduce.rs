//! Introduction of learners: whether they are let in, and what the operator is told. Source:
//! `LearnerHandler.run`.

use super::progress::Stage;
use super::{Leader, Mode, Phase};
use crate::common::{Common, RoleEnded};
use crate::learner::who_heals;
use crate::output::LinkId;
use crate::past::{Holds, Past, Written, differ};
use crate::time::Time;
use alloc::collections::BTreeMap;
use alloc::format;
use core::time::Duration;
use grevy_proto::quorum::LearnerInfo;
use grevy_proto::{Epoch, ServerId};

/// How often in a row a server may come back while this end still has a connection with it. More
/// often within [`Common::idle_init`] means two servers with one id, which would replace each other for ever.
const MAX_RETURNS: u32 = 3;
/// Time without progress after which even a long transfer gives way to such a server, or to another observer.
pub(super) const STUCK: Duration = Duration::from_secs(20);
/// Most epochs that a leader skips for a voter. More point to a damaged file, and epochs can run out.
const MOST_FAILED_EPOCHS: u32 = 1000;
/// Time between two warnings about the same server.
const TELL_EVERY: Duration = Duration::from_secs(60);

/// Servers that have introduced themselves in an unusual way.
#[derive(Debug, Default)]
pub(super) struct Introductions {
    returns: BTreeMap<ServerId, Returns>,
    told: BTreeMap<ServerId, Time>,
    /// A voter that can follow only from this later epoch on.
    locked_out: Option<(ServerId, Epoch)>,
}

/// How often a server came back in a row, and when it last did.
#[derive(Debug)]
struct Returns {
    times: u32,
    last: Time,
}

impl Introductions {
    /// Notes that a server comes back while there is a connection with it. Returns whether the new
    /// connection replaces the other.
    fn comes_back(&mut self, now: Time, server: ServerId, window: Duration) -> bool {
        self.returns
            .retain(|_, returns| now - returns.last < window);
        let new = Returns {
            times: 0,
            last: now,
        };
        let returns = self.returns.entry(server).or_insert(new);
        returns.times = returns.times.saturating_add(1);
        returns.last = now;
        returns.times <= MAX_RETURNS
    }

    /// Whether to tell the operator of a server, which has not happened for a while.
    fn tells(&mut self, now: Time, server: ServerId) -> bool {
        self.told.retain(|_, told| now - *told < TELL_EVERY);
        match self.told.contains_key(&server) {
            true => false,
            false => self.told.insert(server, now).is_none(),
        }
    }
}

impl Leader {
    pub(super) fn handle_learner_info(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        info: &LearnerInfo,
    ) {
        let version = common.members.committed().version;
        if info.config_version > version {
            let text = format!(
                "its configuration has version {:x}, newer than {version:x} here",
                info.config_version
            );
            return self.hang_up(common, link, &text);
        }
        let Some(next_epoch) = info.accepted_epoch.next() else {
            let text = "it has accepted the last possible epoch, after which nobody could lead; \
                        its data is invalid: empty its data directory";
            return self.hang_up(common, link, text);
        };
        if info.server == Some(common.me) {
            let text = "it has the same id as this leader; give each server its own id (myid)";
            return self.hang_up(common, link, text);
        }
        if self.mode == Mode::Relays && !info.observer {
            let text = "it wants to follow, but only observers are served here";
            return self.hang_up(common, link, text);
        }
        if let Some(server) = info.server {
            self.forget_vote(server);
            if !self.take_place(common, now, link, server) {
                return;
            }
            // A recovering member gets only committed transactions, so its acknowledgements of open proposals are void.
            // Further acknowledgements may still be under way on its earlier connection.
            if let Some(member) = who_heals(server).filter(|member| *member != common.me) {
                if !self.take_place(common, now, link, member) {
                    return;
                }
                self.acked.remove(&member);
            }
            if self.locks_out(common, server, info.accepted_epoch) {
                self.introductions.locked_out = Some((server, next_epoch));
            }
            // Members that have lost their data have numbers below 0.
            if server.0 >= 0
                && !common.members.names(server)
                && self.introductions.tells(now, server)
            {
                common.warn(format!(
                    "server {} joins, but is not in the configuration of this ensemble: it is sent \
                     the data, and has no vote; is it about to be added, was it removed, or does \
                     it belong elsewhere?",
                    server.0
                ));
            }
        }
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        progress.introduce(info);
        match self.phase {
            Phase::Discovery => {
                // All members must be able to follow in the new epoch.
                if info
                    .server
                    .is_some_and(|server| common.members.names(server))
                {
                    self.epoch = self.epoch.max(next_epoch).max(info.least_epoch);
                }
                let voter = info.server.filter(|server| common.is_voter(*server));
                if let Some(server) = voter {
                    self.support.insert(server);
                    // An ensemble in which nobody has written makes way for any data. A copy may be
                    // older than the epoch.
                    let may_lack = |past: &Past| past.holds == Holds::Remains;
                    let may_lack = common.pasts.get(&server).is_some_and(may_lack);
                    let is_same = |past: &Past| past.is_written() && common.covers(past);
                    let is_witness = info.accepted_epoch >= self.began_with.0
                        && common.pasts.get(&server).is_some_and(is_same);
                    let accepted = match may_lack || !is_witness && common.has_undisputed_data() {
                        true => Epoch(0),
                        false => info.accepted_epoch,
                    };
                    // Only Grevy's servers do either.
                    let tells = info.acknowledges;
                    self.claim.hear(common, server, accepted, tells);
                }
                self.try_promise(common, now);
            }
            Phase::Promising => {}
            _ => self.inform(common, link),
        }
    }

    /// Whether only its promise keeps a voter from following. Elections may have failed after it had `accepted` their epochs.
    /// Servers with a later history must stay out, and so must those with another one that does not make way.
    fn locks_out(&self, common: &Common, server: ServerId, accepted: Epoch) -> bool {
        let is_behind = |past: &Past| {
            let is_whole = past.run != 0 && past.holds != Holds::Remains;
            let makes_way = past.holds == Holds::Nothing
                || past.holds != Holds::Data && common.written == Written::Data;
            let epoch = i64::from(self.epoch.0);
            let has_followed =
                past.epoch == epoch && past.end.is_some_and(|end| end <= common.history.last());
            is_whole
                && (makes_way || !differ(past.origin.number, common.number))
                && (past.epoch < epoch || has_followed)
        };
        self.mode == Mode::Leads
            && self.phase >= Phase::Synchronisation
            && accepted > self.epoch
            && accepted >= common.least_epoch
            && accepted.0 - self.epoch.0 <= MOST_FAILED_EPOCHS
            && common.is_voter(server)
            && common.pasts.get(&server).is_some_and(is_behind)
    }

    /// Ends the role if a voter needs a later epoch, and asks the next leader for that epoch.
    pub(super) fn check_locked_out(&self, common: &mut Common) -> Result<(), RoleEnded> {
        let Some((server, epoch)) = self.introductions.locked_out else {
            return Ok(());
        };
        common.least_epoch = common.least_epoch.max(epoch);
        Err(RoleEnded(format!(
            "server {} can follow only from epoch {} on, after an election that failed",
            server.0, epoch.0
        )))
    }

    /// Replaces an earlier connection of the same server, which may have ended without this end
    /// knowing. Returns false if the new connection is refused.
    fn take_place(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        server: ServerId,
    ) -> bool {
        let is_it = |progress: &super::Progress| progress.server == Some(server);
        let Some(earlier) = self.links.iter().find(|(_, p)| is_it(p)).map(|(id, _)| *id) else {
            return true;
        };
        // A join that has fallen silent would keep its place for `initLimit`.
        let is_stale = |it: &super::Progress| {
            it.stage < Stage::Synchronised && (it.is_mute(now) || it.is_stuck(now, STUCK))
        };
        if self
            .introductions
            .comes_back(now, server, common.idle_init())
            || self.links.get(&earlier).is_some_and(is_stale)
        {
            self.hang_up(common, earlier, "the server has connected again");
            return true;
        }
        if self.introductions.tells(now, server) {
            common.warn(format!(
                "server {0} keeps connecting although it is connected already: do two \
                 servers have the id {0}? Only the first is let in",
                server.0
            ));
        }
        let text = "the server is connected already";
        self.hang_up(common, link, text);
        false
    }
}

#[cfg(test)]
mod tests;
