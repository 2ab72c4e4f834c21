//! A server whose history has a later epoch than its serving leader, because the others were restored from older copies.
//! The server cannot join, and would win the next election with data that lacks everything acknowledged since.
//!
//! A deposed leader looks the same at first, but notices its loss within `syncLimit`.

use super::Peer;
use crate::past::Holds;
use crate::time::Time;
use grevy_proto::Epoch;

/// Least number of refusals. A deposed leader that was frozen may answer once more.
const REFUSALS: u32 = 10;

/// Refusals in a row of one leader's epoch.
#[derive(Debug)]
pub(super) struct Refusals {
    epoch: Epoch,
    since: Time,
    count: u32,
}

impl Peer {
    /// Notes the `epoch` that the leader offers. Returns whether the ensemble has served in that earlier epoch for too long to be outdated.
    pub(super) fn stays_ahead_of(&mut self, now: Time, epoch: Epoch) -> bool {
        let common = &self.common;
        let told = common.pasts.get(&self.vote.leader);
        let serves = told.is_some_and(|it| it.holds == Holds::Data && it.has_served_in(epoch));
        let before = self.refusals.take().filter(|it| it.epoch == epoch);
        if !serves || epoch >= common.epochs.current || !common.is_written() {
            return false;
        }
        let (since, count) = before.map_or((now, 1), |it| (it.since, it.count + 1));
        self.refusals = Some(Refusals {
            epoch,
            since,
            count,
        });
        count >= REFUSALS && now - since >= common.timing.sync * 2
    }
}
