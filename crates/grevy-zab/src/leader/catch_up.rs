//! Sends a learner the transactions that it has missed, from memory or from the log's files.
//!
//! These may be many megabytes, so they are sent in slices. The history keeps everything that is
//! committed meanwhile. Each slice grows by as much, so that the learner catches up under any load.

use super::progress::{Progress, Stage, Transfer};
use super::synchronise::send_committed;
use super::{Leader, Snapshotting};
use crate::common::Common;
use crate::history::{LogEntry, follows};
use crate::output::{LinkId, Output};
use crate::time::Time;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::Zxid;
use grevy_proto::quorum::Packet;

/// Most transactions in a slice, besides those that make up for new commits. A slice also has at most
/// twice as many as the history keeps, which lets simulations have short ones.
const SLICE: usize = 1000;
/// Bytes after which a slice ends early.
const SLICE_BYTES: usize = 512 << 10;
/// Time from one slice to the next.
const PAUSE: Duration = Duration::from_millis(1);

impl Leader {
    /// Has the transactions after `after` read that are no longer in memory.
    pub(super) fn order_log(&mut self, common: &mut Common, link: LinkId, after: Zxid) {
        let until = common.history.base();
        self.set_stage(link, Stage::WaitsForLog { after, until });
        self.pin_history(common);
        common.output(Output::ReadLog { link, after, until });
    }

    /// Keeps the transactions in memory that learners need behind a snapshot, or behind the log's files.
    pub(super) fn pin_history(&self, common: &mut Common) {
        let stages = self.links.values().map(|progress| progress.stage);
        let needed = stages.filter_map(|stage| match (stage, self.snapshot) {
            (Stage::WaitsForLog { until, .. } | Stage::CatchesUp { until }, _) => Some(until),
            (Stage::WaitsForSnapshot { least }, Snapshotting::Started(zxid)) if least <= zxid => {
                Some(zxid)
            }
            _ => None,
        });
        common.history.pin(needed.min());
    }

    /// Hands over entries from the log's files; `None` if these do not have them.
    pub fn log_read(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        entries: Option<Vec<LogEntry>>,
    ) {
        let learner = self.links.get(&link).map(|it| (it.stage, it.came_with));
        let mut entries = entries.unwrap_or_default();
        if let Some((Stage::WaitsForLog { after, .. }, last)) = learner {
            match end_of(&entries, after).filter(|end| *end >= common.history.base()) {
                Some(_) if self.spares(common, link, after, &entries) => {}
                Some(end) => {
                    let opening = match after < last {
                        true => Packet::Trunc(after),
                        false => Packet::Diff(self.agreed_end(common)),
                    };
                    common.send(link, opening);
                    self.begin_slices(common, now, link, core::mem::take(&mut entries), end);
                }
                None if self.begin_transfer(common, now, link, Transfer::Snapshot) => {
                    self.order_snapshot(common, link);
                }
                None => {}
            }
            self.send_readable(common, now);
        }
        common.history.discarded.discard_entries(entries);
        self.pin_history(common);
    }

    /// Begins to send the committed transactions after `after`, which are all in memory.
    pub(super) fn send_from_memory(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        after: Zxid,
    ) {
        common.send(link, Packet::Diff(self.agreed_end(common)));
        self.begin_slices(common, now, link, Vec::new(), after);
        self.pin_history(common);
    }

    /// Sends the first slice. `entries` end at `end`, and the history has all later ones.
    fn begin_slices(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        mut entries: Vec<LogEntry>,
        end: Zxid,
    ) {
        let later = common.history.between(end, common.history.committed());
        entries.extend(later.cloned());
        let until = entries.last().map_or(end, |entry| entry.zxid);
        if let Some(progress) = self.links.get_mut(&link) {
            progress.stage = Stage::CatchesUp { until };
            progress.missed(entries.iter());
            progress.backlog = entries.into();
        }
        self.send_slice(common, now, link);
    }

    /// Sends the next slice to each learner that is catching up, if that is due.
    pub(super) fn send_slices(&mut self, common: &mut Common, now: Time) {
        if self.next_slice.take_if(|due| *due <= now).is_none() {
            return;
        }
        for link in self.links.keys().copied().collect::<Vec<_>>() {
            self.send_slice(common, now, link);
        }
        self.pin_history(common);
    }

    /// Sends a slice if the learner is catching up. With the last one, registers it for new transactions.
    fn send_slice(&mut self, common: &mut Common, now: Time, link: LinkId) {
        let shares = |it: &&Progress| it.observer && matches!(it.stage, Stage::CatchesUp { .. });
        let observers = self.links.values().filter(shares).count();
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        let Stage::CatchesUp { until } = progress.stage else {
            return;
        };
        // Observers may come back by the dozen, and one call serves them all.
        let sharers = if progress.observer { observers } else { 1 };
        let backlog = &mut progress.backlog;
        let most = SLICE.min(2 * common.history.limit()) / sharers;
        let gain = slice_len(backlog, most, SLICE_BYTES.div_ceil(sharers));
        if gain == backlog.len() {
            let rest = Vec::from(core::mem::take(backlog));
            return self.send_history(common, now, link, until, &rest);
        }
        let before = backlog.len();
        let committed = common.history.between(until, common.history.committed());
        backlog.extend(committed.cloned());
        let until = backlog.back().map_or(until, |entry| entry.zxid);
        progress.stage = Stage::CatchesUp { until };
        for entry in backlog.drain(..gain + backlog.len() - before) {
            send_committed(common, link, entry);
        }
        self.next_slice.get_or_insert(now + PAUSE);
    }
}

/// Returns how many of the first entries make a slice within both limits. That is at least one, if there is any.
fn slice_len(entries: &VecDeque<LogEntry>, most: usize, most_bytes: usize) -> usize {
    let mut bytes = 0;
    let fitting = entries.iter().take(most.max(1)).take_while(|entry| {
        let has_room = bytes < most_bytes;
        bytes += entry.bytes.len();
        has_room
    });
    fitting.count()
}

/// Returns the last zxid of the entries if they follow `after` and each other. At the beginning of an
/// epoch, only the history behind them can tell.
fn end_of(entries: &[LogEntry], after: Zxid) -> Option<Zxid> {
    let next = |last, entry: &LogEntry| follows(last, entry.zxid).then_some(entry.zxid);
    let end = entries.iter().try_fold(after, next)?;
    (!entries.is_empty()).then_some(end)
}

#[cfg(test)]
mod tests;
