//! Confirmation that this server still leads. A sync needs it, so that a read behind the sync
//! cannot miss what another leader has committed meanwhile (P8; ZOOKEEPER-1675).
//!
//! A quorum confirms it by acknowledging a transaction that was proposed after the sync came. If
//! there is none, a quorum answers a ping that was sent after the sync. One round of pings runs at
//! a time, for all waiting syncs.

use super::Leader;
use crate::common::Common;
use crate::output::LinkId;
use crate::time::Time;
use alloc::collections::{BTreeMap, VecDeque};
use core::ops::Range;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;

/// The waiting syncs, oldest first, and the confirmations so far.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    waiting: VecDeque<WaitingSync>,
    /// The last round of pings that was begun.
    round: u64,
    /// The last round that a quorum answered.
    confirmed: u64,
    /// Everything up to this zxid is committed.
    committed: Zxid,
    /// A quorum has acknowledged a transaction that was proposed after this one.
    acked_after: Zxid,
    /// Number of syncs of this server's own clients that are done.
    released: u64,
}

#[derive(Debug)]
struct WaitingSync {
    /// The newest proposal when the sync came.
    after: Zxid,
    /// The last round of pings then; a later one has to be answered.
    round: u64,
    /// The learner that asked; `None`: a client of this server.
    link: Option<LinkId>,
}

impl Confirmations {
    pub fn committed(&mut self, zxid: Zxid) {
        self.committed = self.committed.max(zxid);
    }

    /// Notes that a quorum has acknowledged `zxid`, which is about to be committed.
    pub fn committed_before(&mut self, zxid: Zxid) {
        self.acked_after = self.acked_after.max(zxid);
    }

    fn take_released(&mut self) -> Option<WaitingSync> {
        let first = self.waiting.front()?;
        let is_confirmed = self.confirmed > first.round || self.acked_after > first.after;
        match is_confirmed && self.committed >= first.after {
            true => self.waiting.pop_front(),
            false => None,
        }
    }
}

impl Leader {
    /// Handles a sync from a learner or (`None`) from a client of this server.
    pub fn sync(&mut self, common: &mut Common, link: Option<LinkId>) {
        self.confirmations.committed(common.history.committed());
        let waiting = WaitingSync {
            after: common.history.last(),
            round: self.confirmations.round,
            link,
        };
        self.confirmations.waiting.push_back(waiting);
        self.confirm(common);
        self.release_syncs(common);
    }

    /// Number of syncs of this server's own clients that are done.
    pub fn syncs_released(&self) -> u64 {
        self.confirmations.released
    }

    /// Number of waiting syncs.
    pub fn pending_syncs(&self) -> usize {
        self.confirmations.waiting.len()
    }

    /// Handles a learner's answer to a ping.
    pub fn ping_answered(&mut self, common: &mut Common, now: Time, link: LinkId) {
        let last = self.last_sent();
        if let Some(progress) = self.links.get_mut(&link) {
            progress.began_to_serve(last, now);
            progress.ping_answered();
            self.confirm(common);
            self.release_syncs(common);
        }
    }

    /// Counts the answers, and begins another round if a sync waits for it.
    fn confirm(&mut self, common: &mut Common) {
        let links = &self.links;
        let answered = |round: u64| {
            common.members.is_quorum(|server| {
                server == common.me
                    || links
                        .values()
                        .any(|p| p.server == Some(server) && p.answered >= round)
            })
        };
        let Confirmations {
            round, confirmed, ..
        } = self.confirmations;
        if round > confirmed && answered(round) {
            self.confirmations.confirmed = round;
        }
        let is_idle = self.confirmations.confirmed == self.confirmations.round;
        let is_needed = |waiting: &WaitingSync| waiting.round >= self.confirmations.round;
        if is_idle && self.confirmations.waiting.back().is_some_and(is_needed) {
            self.confirmations.round += 1;
            self.ping(common);
            // No other server is needed.
            if common.members.is_quorum(|server| server == common.me) {
                self.confirmations.confirmed = self.confirmations.round;
            }
        }
    }

    pub(super) fn release_syncs(&mut self, common: &mut Common) {
        while let Some(waiting) = self.confirmations.take_released() {
            match waiting.link {
                None => self.confirmations.released += 1,
                Some(link) if self.links.contains_key(&link) => common.send(link, Packet::Sync),
                Some(_) => {}
            }
        }
    }

    /// The numbers of the pings that each serving learner has yet to answer.
    pub fn open_pings(&self) -> BTreeMap<LinkId, Range<u64>> {
        let links = self.links.iter();
        let open = links.filter_map(|(link, progress)| Some((*link, progress.open_pings()?)));
        open.collect()
    }

    /// Pings every learner that takes pings.
    pub fn ping(&mut self, common: &mut Common) {
        let (zxid, round) = (self.last_proposed, self.confirmations.round);
        for (link, progress) in &mut self.links {
            if progress.takes_pings() {
                progress.pinged(round);
                common.send(*link, Packet::Ping { zxid, heard: None });
            }
        }
    }
}
