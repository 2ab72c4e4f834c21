//! Check that this ensemble can have agreed on the epoch of the leader's history. A server with
//! another ensemble's data may be elected because of its epoch, and its history would replace all
//! others.
//!
//! A server enters an epoch only with a quorum that has promised it, durably (P25). So if too few
//! voters have accepted the leader's epoch, its history is not this ensemble's. A server that has
//! not promised anything yet is no evidence. Neither are promises to this very server: only what
//! voters said first counts.
//!
//! A process that has served in the epoch needs no evidence: it was there when a quorum agreed.
//!
//! Voters without data of their own are no evidence either, because they make way for any data. Neither are restored copies,
//! which may be older than the epoch. A voter may tell of its history only after it has introduced itself. Nothing is refuted before that.

use crate::common::{Common, Timing};
use crate::past::{Holds, Origin, Past, Voters};
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;
use grevy_proto::{Epoch, ServerId};

/// Longest wait for a voter without a connection on the election port. It may be starting at this
/// moment, or its machine may be gone for good.
const PATIENCE_WITH_ABSENT: Duration = Duration::from_secs(3);

/// Epochs that voters had accepted when this server first claimed to lead with a history.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    epoch: Epoch,
    accepted: BTreeMap<ServerId, Epoch>,
}

/// The epoch that the leader's history claims, and the voters that could have objected.
#[derive(Debug)]
pub(super) struct Claim {
    /// The epoch of the leader's history.
    epoch: Epoch,
    /// Voters that have introduced themselves, and whether they tell of their histories.
    heard: BTreeMap<ServerId, bool>,
    /// When the claim was made.
    since: Time,
    /// Longest wait for connected voters, once there is doubt.
    patience: Duration,
}

/// Result of [`Claim::judge`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Nothing speaks against the claim, or nobody else can answer.
    Stands,
    /// A voter does not know the epoch, and others that may know it have not come yet. Or too few know
    /// it, and not all have told of their histories yet.
    Doubtful,
    /// No quorum can have accepted the epoch.
    Refuted,
}

impl Claim {
    pub fn new(epoch: Epoch, now: Time, timing: Timing) -> Self {
        Self {
            epoch,
            heard: BTreeMap::new(),
            since: now,
            patience: timing.sync.min(timing.init / 2),
        }
    }

    /// Notes the epoch that a voter has accepted, and whether it `tells` of its history on the election
    /// port, as ZooKeeper's servers do not.
    pub fn hear(&mut self, common: &mut Common, server: ServerId, accepted: Epoch, tells: bool) {
        self.heard.insert(server, tells);
        let evidence = &mut common.evidence;
        if evidence.epoch != self.epoch {
            *evidence = Evidence {
                epoch: self.epoch,
                accepted: BTreeMap::new(),
            };
        }
        let known = evidence.accepted.entry(server).or_insert(accepted);
        // An epoch of before this leader's history is another's, so it is evidence whenever it comes.
        // The voter had promised nothing yet, or nobody had written into its history: see `judge`.
        if *known == Epoch(0) && accepted < self.epoch {
            *known = accepted;
        }
    }

    fn accepted<'a>(&self, common: &'a Common) -> Option<&'a BTreeMap<ServerId, Epoch>> {
        let evidence = &common.evidence;
        (evidence.epoch == self.epoch).then_some(&evidence.accepted)
    }

    /// Whether another voter knew the epoch before this server could tell it.
    pub fn is_known(&self, common: &Common) -> bool {
        let accepted = self.accepted(common);
        self.was_lived_in(common)
            || accepted.is_some_and(|all| all.values().any(|accepted| *accepted >= self.epoch))
    }

    /// Whether the voters that have not told of an earlier epoch are a quorum, and no other voter is waited for. Copies
    /// of a history have the same number, so that alone proves too little. A frozen voter counts like a dead one: its word may be outdated.
    pub fn is_unopposed(&self, common: &Common, now: Time) -> bool {
        let is_earlier = |past: &Past| past.epoch < i64::from(self.epoch.0);
        let is_frozen = |server| {
            common.silent_voters.contains(&server)
                && !self.heard.contains_key(&server)
                && !self.waits_for(common, now, server)
        };
        let may_know =
            |server| !common.pasts.get(&server).is_some_and(is_earlier) || is_frozen(server);
        let is_awaited =
            |server| !common.pasts.contains_key(&server) && self.waits_for(common, now, server);
        common.members.committed().quorum.is_quorum(may_know)
            && !common.members.voters().into_iter().any(is_awaited)
    }

    /// Whether this process has served in the epoch.
    fn was_lived_in(&self, common: &Common) -> bool {
        self.epoch > Epoch(0) && common.served_in == self.epoch
    }

    /// Whether it is too early to go on without what `server` knows.
    fn waits_for(&self, common: &Common, now: Time, server: ServerId) -> bool {
        let patience = match common.connected.get(&server) {
            Some(true) => self.patience,
            _ => self.patience.min(PATIENCE_WITH_ABSENT),
        };
        server != common.me && now < self.since + patience
    }

    /// Whether a voter may still come and tell what it knows.
    fn may_come(&self, common: &Common, now: Time, server: ServerId) -> bool {
        !self.heard.contains_key(&server) && self.waits_for(common, now, server)
    }

    /// Whether a voter that is there may still tell of its history. A restored copy without transactions doubts its files only after hearing others.
    fn may_tell(&self, common: &Common, now: Time, server: ServerId) -> bool {
        let is_connected = common.connected.get(&server) == Some(&true);
        let tells = self.heard.get(&server).copied().unwrap_or(is_connected);
        let is_final = |past: &Past| past.run == 0 || past.to == common.run;
        let has_told = common.pasts.get(&server).is_some_and(is_final);
        tells && !has_told && self.waits_for(common, now, server)
    }

    /// Drops the objections of voters that have introduced themselves first, and then told that they may lack something.
    fn excuse_copies(&self, common: &mut Common) {
        let may_lack = |past: &Past| past.holds == Holds::Remains && past.end.is_some();
        for server in self.objectors(common) {
            if self.heard.contains_key(&server) && common.pasts.get(&server).is_some_and(may_lack) {
                common.evidence.accepted.insert(server, Epoch(0));
            }
        }
    }

    /// Returns the voters that had accepted an epoch, but not that of the leader's history.
    fn objectors(&self, common: &Common) -> BTreeSet<ServerId> {
        let accepted = self.accepted(common).into_iter().flatten();
        accepted
            .filter(|(_, accepted)| Epoch(0) < **accepted && **accepted < self.epoch)
            .map(|(server, _)| *server)
            .collect()
    }

    /// Judges the claim by what was heard.
    pub fn judge(&self, common: &mut Common, now: Time) -> Verdict {
        self.excuse_copies(common);
        let objectors = self.objectors(common);
        if self.was_lived_in(common) || objectors.is_empty() {
            return Verdict::Stands;
        }
        let mut voters = common.members.voters().into_iter();
        let quorum = &common.members.committed().quorum;
        if quorum.is_quorum(|server| !objectors.contains(&server))
            || may_have_missed(common, &objectors)
            || were_minority(common, &objectors)
        {
            return match voters.any(|server| self.may_come(common, now, server)) {
                true => Verdict::Doubtful,
                false => Verdict::Stands,
            };
        }
        let is_no_rival = |past: &Past| common.is_no_rival(past);
        let is_none = |server| common.pasts.get(server).is_some_and(is_no_rival);
        if common.has_undisputed_data() && objectors.iter().all(is_none) {
            // This also holds for later claims, when some of them may be gone.
            let none = objectors.into_iter().map(|server| (server, Epoch(0)));
            common.evidence.accepted.extend(none);
            return Verdict::Stands;
        }
        match voters.any(|server| self.may_tell(common, now, server)) {
            true => Verdict::Doubtful,
            false => Verdict::Refuted,
        }
    }
}

/// Whether one of the `objectors` shares this history, and they would be a minority with one voter more or less in `zoo.cfg`.
fn may_have_missed(common: &Common, objectors: &BTreeSet<ServerId>) -> bool {
    let shares = |server| {
        common
            .pasts
            .get(server)
            .is_some_and(|it| it.origin.number == common.number)
    };
    let voters = common.members.committed().quorum.voters().len();
    !common.reconfig
        && voters > 2
        && objectors.len() * 2 == voters
        && common.number > Origin::BEGUN_ALONE
        && objectors.iter().any(shares)
}

/// Whether the `objectors` were a minority of this history's voters, of which the operator has removed some since.
fn were_minority(common: &Common, objectors: &BTreeSet<ServerId>) -> bool {
    let Some(earlier) = common.voters.as_ref().map(Voters::servers) else {
        return false;
    };
    // Histories without a number are recognised by their voters.
    let shares = |past: &Past| {
        let voters = past.origin.voters.as_ref().map(Voters::servers);
        past.origin.number == common.number && voters == Some(earlier)
    };
    let mut pasts = objectors.iter().filter_map(|it| common.pasts.get(it));
    !earlier.is_subset(&common.members.voters())
        && objectors.is_subset(earlier)
        && objectors.len() * 2 < earlier.len()
        && pasts.any(shares)
}

#[cfg(test)]
mod tests;
