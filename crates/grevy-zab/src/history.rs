//! The newest part of a server's history: committed transactions that learners may have missed, and
//! later ones that are not known to be committed. Source: `ZKDatabase.addCommittedProposal`,
//! `Leader.outstandingProposals`.
//!
//! Everything here has been handed to the log, in this order and without a hole.

use crate::surplus::Surplus;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use core::fmt;
use grevy_proto::Zxid;

/// Most bytes of committed transactions to keep, whatever their number.
pub const MAX_HISTORY_BYTES: usize = 64 << 20;

/// A zxid that does not follow the end of the history (P22: no holes).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutOfOrder {
    /// The end of the history.
    pub last: Zxid,
    /// The zxid that came.
    pub got: Zxid,
}

impl fmt::Display for OutOfOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { last, got } = self;
        write!(f, "transaction {got} does not follow {last}")
    }
}

impl core::error::Error for OutOfOrder {}

/// One transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    /// Its number.
    pub zxid: Zxid,
    /// Its bytes, as they stand in the log.
    pub bytes: Arc<[u8]>,
}

/// The newest part of the history.
#[derive(Debug)]
pub struct History {
    /// The transaction before the first entry.
    base: Zxid,
    entries: VecDeque<LogEntry>,
    /// Number of entries that are committed.
    committed_entries: usize,
    committed: Zxid,
    committed_bytes: usize,
    /// Most committed entries to keep (`commitLogCount`).
    limit: usize,
    /// Most bytes of these.
    most_bytes: usize,
    /// Entries after this one must be kept.
    pin: Option<Zxid>,
    /// Entries that were kept for a learner, and wait to be freed.
    pub(crate) discarded: Surplus,
}

impl History {
    /// Creates a history that ends at `last`, without any entry yet.
    pub fn new(last: Zxid, limit: usize) -> Self {
        Self {
            base: last,
            entries: VecDeque::new(),
            committed_entries: 0,
            committed: last,
            committed_bytes: 0,
            limit,
            most_bytes: MAX_HISTORY_BYTES,
            pin: None,
            discarded: Surplus::default(),
        }
    }

    /// The newest transaction.
    pub fn last(&self) -> Zxid {
        self.entries.back().map_or(self.base, |entry| entry.zxid)
    }

    /// The newest transaction that is known to be committed.
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// The oldest zxid after which no transaction is missing here.
    pub fn base(&self) -> Zxid {
        self.base
    }

    /// Number of transactions that are not known to be committed.
    pub fn outstanding(&self) -> usize {
        self.entries.len() - self.committed_entries
    }

    /// Like [`History::outstanding`], without the transactions behind `zxid`.
    pub(crate) fn outstanding_up_to(&self, zxid: Zxid) -> usize {
        self.index_after(zxid)
            .saturating_sub(self.committed_entries)
    }

    /// Whether `zxid` may come next: one more than the last, or the first of a later epoch.
    pub fn accepts(&self, zxid: Zxid) -> bool {
        follows(self.last(), zxid)
    }

    /// Adds a transaction at the end.
    pub fn append(&mut self, zxid: Zxid, bytes: Arc<[u8]>) -> Result<(), OutOfOrder> {
        if !self.accepts(zxid) {
            let last = self.last();
            return Err(OutOfOrder { last, got: zxid });
        }
        self.entries.push_back(LogEntry { zxid, bytes });
        Ok(())
    }

    /// Notes that everything up to `zxid` is committed.
    pub fn commit(&mut self, zxid: Zxid) {
        self.committed = zxid.max(self.committed);
        while let Some(entry) = self.entries.get(self.committed_entries)
            && entry.zxid <= zxid
        {
            self.committed_entries += 1;
            self.committed_bytes += entry.bytes.len();
        }
        self.trim();
    }

    /// Keeps all entries after `zxid` until the next call; `None` keeps none.
    pub fn pin(&mut self, zxid: Option<Zxid>) {
        self.pin = zxid;
        // A pin may have kept a gibibyte. The shorter part of the queue is moved.
        let count = self.give_up_oldest();
        let oldest = match count > self.entries.len() / 2 {
            true => {
                let rest = self.entries.split_off(count);
                core::mem::replace(&mut self.entries, rest)
            }
            false => self.entries.drain(..count).collect(),
        };
        self.discarded.discard_entries(oldest);
    }

    /// Keeps at most so many bytes of committed entries from now on.
    pub(crate) fn limit_bytes(&mut self, bytes: usize) {
        self.most_bytes = bytes;
        self.trim();
    }

    /// Whether a pin keeps more than so many bytes of committed entries.
    pub(crate) fn is_pinned_beyond(&self, bytes: usize) -> bool {
        self.pin.is_some() && self.committed_bytes > bytes
    }

    /// Gives up the memory that a backlog has needed.
    pub(crate) fn shrink(&mut self, surplus: &mut Surplus) {
        surplus.take_from(&mut self.entries);
        surplus.append(&mut self.discarded);
    }

    fn trim(&mut self) {
        for _ in 0..self.give_up_oldest() {
            self.entries.pop_front();
        }
    }

    /// Stops counting the entries beyond the limits. Returns their number; the caller must remove them from the front.
    fn give_up_oldest(&mut self) -> usize {
        let mut count = 0;
        // The newest committed one stays, however long it is: learners may have to hear of it.
        while self.committed_entries > self.limit
            || (self.committed_bytes > self.most_bytes && self.committed_entries > 1)
        {
            let Some(first) = self.entries.get(count) else {
                break;
            };
            if self.committed_entries == 0 || self.pin.is_some_and(|pin| first.zxid > pin) {
                break;
            }
            self.base = first.zxid;
            self.committed_bytes -= first.bytes.len();
            self.committed_entries -= 1;
            count += 1;
        }
        count
    }

    /// Returns the transaction after `zxid`, if it is here.
    pub fn next_after(&self, zxid: Zxid) -> Option<Zxid> {
        self.entries.get(self.index_after(zxid)).map(|e| e.zxid)
    }

    /// All transactions after `zxid` up to `until`, oldest first.
    pub fn between(&self, zxid: Zxid, until: Zxid) -> impl Iterator<Item = &LogEntry> {
        self.entries
            .range(self.index_after(zxid)..)
            .take_while(move |entry| entry.zxid <= until)
    }

    /// Whether the transaction `zxid` is here, or just before the first entry.
    pub fn contains(&self, zxid: Zxid) -> bool {
        zxid == self.base || self.newest_up_to(zxid) == Some(zxid)
    }

    /// Returns the newest transaction that is not above `zxid`; `None` if it is older than all
    /// entries.
    pub fn newest_up_to(&self, zxid: Zxid) -> Option<Zxid> {
        match self.index_after(zxid) {
            0 if zxid < self.base => None,
            0 => Some(self.base),
            n => self.entries.get(n - 1).map(|entry| entry.zxid),
        }
    }

    /// Number of entries that are not above `zxid`.
    fn index_after(&self, zxid: Zxid) -> usize {
        let Some(last) = self.entries.back().filter(|last| zxid < last.zxid) else {
            return self.entries.len();
        };
        if zxid.epoch() != last.zxid.epoch() {
            return self.entries.partition_point(|entry| entry.zxid <= zxid);
        }
        // An epoch has no holes, so no search is needed.
        let later = last.zxid.counter() - zxid.counter();
        self.entries.len().saturating_sub(later as usize)
    }

    /// Removes everything above `to`.
    pub fn truncate(&mut self, to: Zxid) {
        while self.entries.back().is_some_and(|entry| entry.zxid > to) {
            let entry = self.entries.pop_back();
            if self.entries.len() < self.committed_entries {
                self.committed_entries = self.entries.len();
                self.committed_bytes -= entry.map_or(0, |entry| entry.bytes.len());
            }
        }
        if self.base > to {
            self.restart(to);
        }
        self.committed = self.committed.min(to);
    }

    /// Starts again behind a snapshot of the state at `zxid`.
    pub fn restart(&mut self, zxid: Zxid) {
        *self = Self {
            most_bytes: self.most_bytes,
            discarded: core::mem::take(&mut self.discarded),
            ..Self::new(zxid, self.limit)
        };
    }

    /// Most committed transactions to keep.
    pub fn limit(&self) -> usize {
        self.limit
    }
}

/// Whether `next` may follow `last`.
pub(crate) fn follows(last: Zxid, next: Zxid) -> bool {
    match next.epoch() == last.epoch() {
        true => next.counter() > 0 && next.counter() - 1 == last.counter(),
        false => next.epoch() > last.epoch() && next.counter() == 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use grevy_proto::Epoch;

    fn at(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch(epoch), counter)
    }

    fn history(limit: usize) -> History {
        let mut history = History::new(at(1, 5), limit);
        for zxid in [at(1, 6), at(1, 7), at(2, 1), at(2, 2)] {
            history.append(zxid, Arc::from([0u8; 4])).unwrap();
        }
        history
    }

    fn zxids(history: &History, after: Zxid, until: Zxid) -> Vec<Zxid> {
        history.between(after, until).map(|e| e.zxid).collect()
    }

    #[test]
    fn holes_and_repeats_are_refused() {
        let mut history = history(10);
        for zxid in [at(2, 2), at(2, 4), at(3, 2), at(1, 8), at(3, 0), at(2, 0)] {
            assert!(history.append(zxid, Arc::from([])).is_err(), "{zxid}");
        }
        history.append(at(3, 1), Arc::from([])).unwrap();
    }

    #[test]
    fn committed_transactions_are_kept_up_to_the_limit() {
        let mut history = history(1);
        assert_eq!(history.outstanding(), 4);
        history.commit(at(2, 1));
        assert_eq!((history.base(), history.outstanding()), (at(1, 7), 1));
        assert_eq!(zxids(&history, at(1, 7), at(9, 9)), [at(2, 1), at(2, 2)]);
        assert_eq!(history.newest_up_to(at(1, 6)), None);
        assert!(history.contains(at(1, 7)));
        assert!(!history.contains(at(1, 8)));
        assert_eq!(history.newest_up_to(at(1, 8)), Some(at(1, 7)));
    }

    #[test]
    fn the_next_transaction_is_found_behind_any_zxid() {
        for limit in 0..5 {
            let mut history = history(limit);
            history.commit(at(2, 2));
            for zxid in (0..4).flat_map(|epoch| (0..9).map(move |counter| at(epoch, counter))) {
                let mut kept = history.entries.iter().map(|entry| entry.zxid);
                assert_eq!(history.next_after(zxid), kept.find(|next| *next > zxid));
            }
        }
    }

    /// A restore can be longer than everything that is usually kept.
    #[test]
    fn the_newest_committed_transaction_is_kept_however_long() {
        let mut history = History::new(at(1, 5), 10);
        for zxid in [at(1, 6), at(1, 7)] {
            let bytes = alloc::vec![0; MAX_HISTORY_BYTES + 1];
            history.append(zxid, bytes.into()).unwrap();
        }
        history.commit(at(1, 7));
        assert_eq!(zxids(&history, at(1, 5), at(9, 9)), [at(1, 7)]);
    }

    #[test]
    fn a_pin_keeps_what_comes_after_it() {
        let mut history = history(0);
        history.pin(Some(at(1, 6)));
        history.commit(at(2, 2));
        assert_eq!(history.base(), at(1, 6));
        history.pin(None);
        assert_eq!(history.base(), at(2, 2));
    }

    #[test]
    fn truncation_takes_back_the_end() {
        let mut history = history(10);
        history.commit(at(2, 1));
        history.truncate(at(1, 7));
        assert_eq!((history.last(), history.committed()), (at(1, 7), at(1, 7)));
        assert_eq!(history.outstanding(), 0);
        history.truncate(at(1, 2));
        assert_eq!((history.last(), history.base()), (at(1, 2), at(1, 2)));
    }
}
