//! Records each server's history as far as it can be seen from outside: the transactions handed to
//! its log, those reported as durable, and those applied.

use crate::checkers::acks::Acks;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

/// One server's history.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// Transactions handed to the server's log and not truncated, by zxid.
    pub known: BTreeMap<i64, Arc<[u8]>>,
    /// The zxid up to which a snapshot replaces the single transactions.
    pub base: i64,
    /// The zxid up to which the server has reported its log as durable.
    pub durable: i64,
    /// The history before a truncation or replacement that is under way.
    pub replaced: Option<Replaced>,
    /// Truncations and replacements that are ordered and not done.
    rewriting: u32,
    /// The newest accepted epoch that was durable.
    pub accepted: u32,
    /// The newest current epoch that was durable.
    pub current: u32,
    /// Whether the disk was damaged or emptied, and the server has not served since.
    pub is_damaged: bool,
    /// Whether the log has other transactions under the ensemble's zxids, because the server ran alone or was given up.
    pub(crate) has_parted: bool,
    /// The history on the last disk that was lost. A snapshot of that history may still be on its way.
    lost: Option<Box<Self>>,
}

/// A history that may still be on the disk, although the server is truncating or replacing it.
#[derive(Debug, Clone)]
pub struct Replaced {
    /// As in [`Evidence`].
    pub known: BTreeMap<i64, Arc<[u8]>>,
    /// As in [`Evidence`].
    pub base: i64,
    /// The zxid up to which the history survives in any case.
    pub floor: i64,
    /// The zxid of the snapshot that replaces the history, if one does.
    pub snapshot: Option<i64>,
}

/// Histories of all servers.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Histories by server.
    pub servers: Vec<Evidence>,
    /// All transactions that were ever proposed, by zxid.
    pub proposed: BTreeMap<i64, Arc<[u8]>>,
    /// The last zxid that the proposing server had certainly applied when each zxid was proposed.
    pub applied: BTreeMap<i64, i64>,
    /// The value of [`History::reached`](crate::history::History::reached) when each zxid was
    /// proposed.
    pub reached: BTreeMap<i64, u64>,
    /// Servers that have reported a transaction as durable, until it is committed.
    pub holders: BTreeMap<i64, BTreeSet<usize>>,
    /// The leader of each epoch, and that server's run.
    pub leaders: BTreeMap<u32, (usize, u32)>,
    /// The last committed zxid at each server's last election as leader.
    pub elected_after: BTreeMap<usize, i64>,
    /// Requests that servers have forwarded: the sender's run and epoch, the session and the request's number.
    /// Each has the value of [`History::reached`](crate::history::History::reached) when it was first sent.
    pub forwarded: BTreeMap<(u32, u32, i64, i32), u64>,
    /// Whether emptied servers may begin a history of their own now, as long as it has no transaction.
    pub may_begin_anew: bool,
    /// Acknowledgements to each server since it last began to lead.
    pub acks: BTreeMap<usize, Acks>,
    /// Transactions that a leader has committed with a quorum, until a server applies them.
    pub decided: BTreeSet<i64>,
}

impl Ledger {
    /// Makes the histories of servers that all begin with `base`.
    pub fn new(servers: usize, base: i64) -> Self {
        let evidence = || Evidence {
            base,
            durable: base,
            ..Evidence::default()
        };
        Self {
            servers: (0..servers).map(|_| evidence()).collect(),
            ..Self::default()
        }
    }

    /// Records a transaction that is handed to a server's log.
    pub fn appended(&mut self, server: usize, zxid: i64, entry: Arc<[u8]>) {
        self.servers[server].known.insert(zxid, entry);
    }

    /// Records that a server's log is durable up to `zxid`.
    pub fn synced(&mut self, server: usize, zxid: i64) {
        let evidence = &mut self.servers[server];
        if zxid <= evidence.durable {
            return;
        }
        for (at, _) in evidence.known.range(evidence.durable + 1..=zxid) {
            self.holders.entry(*at).or_default().insert(server);
        }
        evidence.durable = zxid;
    }

    /// Records that a server is about to truncate everything after `to`.
    pub fn truncating(&mut self, server: usize, to: i64) {
        self.rewriting(server, to);
        let evidence = &mut self.servers[server];
        evidence.known.split_off(&(to + 1));
        for (_, holders) in self.holders.range_mut(to + 1..) {
            holders.remove(&server);
        }
    }

    /// Records that a snapshot of the server `from` is about to replace a server's history.
    pub fn installing(&mut self, server: usize, zxid: i64, from: usize) {
        self.rewriting(server, zxid);
        let mut source = &self.servers[from];
        while let Some(lost) = source
            .lost
            .as_ref()
            .filter(|_| source.is_damaged && source.durable < zxid)
        {
            source = lost;
        }
        let known = source.known.range(..=zxid);
        let known = known.map(|(zxid, entry)| (*zxid, entry.clone())).collect();
        let base = source.base.min(zxid);
        let evidence = &mut self.servers[server];
        let before = std::mem::replace(&mut evidence.known, known);
        evidence.base = base;
        if let Some(replaced) = &mut evidence.replaced {
            replaced.snapshot = Some(zxid);
        }
        for (at, holders) in self.holders.iter_mut() {
            // A transaction of both histories is on the disk before and after.
            let in_snapshot = evidence.known.get(at);
            if in_snapshot.is_none() || in_snapshot != before.get(at) {
                holders.remove(&server);
            }
        }
    }

    fn rewriting(&mut self, server: usize, to: i64) {
        let evidence = &mut self.servers[server];
        evidence.rewriting += 1;
        match &mut evidence.replaced {
            Some(replaced) => replaced.floor = replaced.floor.min(to),
            None => {
                evidence.replaced = Some(Replaced {
                    known: evidence.known.clone(),
                    base: evidence.base,
                    floor: to,
                    snapshot: None,
                });
            }
        }
    }

    /// Records that a truncation or replacement is done, and the history on the disk ends at `to`.
    /// All transactions up to `committed` are committed.
    pub fn rewritten(&mut self, server: usize, to: i64, committed: i64) {
        let evidence = &mut self.servers[server];
        evidence.rewriting -= 1;
        if evidence.rewriting == 0 {
            evidence.replaced = None;
        }
        evidence.durable = to;
        for zxid in evidence.known.range(committed + 1..).map(|(zxid, _)| *zxid) {
            if zxid <= to {
                self.holders.entry(zxid).or_default().insert(server);
            }
        }
    }

    /// Records that a truncation was impossible, and the history on the disk still ends at `last`.
    pub(crate) fn not_truncated(&mut self, server: usize, last: i64, committed: i64) {
        let evidence = &mut self.servers[server];
        if let Some(replaced) = &evidence.replaced {
            evidence.known = replaced.known.clone();
        }
        self.rewritten(server, last, committed);
    }

    /// Records that a server has recovered the snapshot `loaded` and records of its logs up to
    /// `last`. All transactions up to `committed` are committed.
    pub fn recovered(
        &mut self,
        server: usize,
        loaded: i64,
        last: i64,
        on_disk: &BTreeMap<i64, Arc<[u8]>>,
        committed: i64,
    ) {
        let evidence = &mut self.servers[server];
        evidence.rewriting = 0;
        if let Some(replaced) = evidence.replaced.take() {
            if replaced.snapshot == Some(loaded) {
                evidence.known.split_off(&(loaded + 1));
            } else {
                evidence.base = replaced.base;
                evidence.known = replaced.known;
                evidence.known.split_off(&(loaded + 1));
            }
            let behind = on_disk.range((Excluded(loaded), Included(last.max(loaded + 1))));
            let behind = behind.map(|(zxid, entry)| (*zxid, entry.clone()));
            evidence.known.extend(behind);
        }
        evidence.known.split_off(&(last + 1));
        // No leader can know that a disk was lost after its acknowledgement. That counts until the server takes a snapshot, or serves.
        for holders in self.holders.values_mut().filter(|_| !evidence.is_damaged) {
            holders.remove(&server);
        }
        for zxid in evidence.known.range(committed + 1..).map(|(zxid, _)| *zxid) {
            self.holders.entry(zxid).or_default().insert(server);
        }
        evidence.durable = last;
    }

    /// Records that a server has lost all its data.
    pub fn emptied(&mut self, server: usize) {
        self.disk_replaced(server, Evidence::default());
    }

    /// Records that a server's disk is lost, and that the new one has this `history`.
    pub(crate) fn disk_replaced(&mut self, server: usize, history: Evidence) {
        let evidence = &mut self.servers[server];
        evidence.lost = Some(Box::new(std::mem::replace(evidence, history)));
        evidence.is_damaged = true;
    }

    /// Records that a server starts and reports that it may have lost data or a promised epoch.
    pub fn doubts(&mut self, server: usize) {
        let evidence = &mut self.servers[server];
        evidence.is_damaged = true;
        (evidence.accepted, evidence.current) = (0, 0);
    }

    /// Records that a server serves, and so has got over any damage.
    pub(crate) fn serves(&mut self, server: usize) {
        let evidence = &mut self.servers[server];
        if !std::mem::take(&mut evidence.is_damaged) {
            return;
        }
        for (zxid, holders) in &mut self.holders {
            if *zxid > evidence.durable || !evidence.known.contains_key(zxid) {
                holders.remove(&server);
            }
        }
    }

    /// Returns the servers that have reported `zxid` as durable.
    pub fn holders_of(&self, zxid: i64) -> BTreeSet<usize> {
        let mut holders = self.holders.get(&zxid).cloned().unwrap_or_default();
        let covered = |evidence: &Evidence| evidence.base >= zxid && evidence.durable >= zxid;
        let servers = self.servers.iter().enumerate();
        holders.extend(servers.filter(|(_, e)| covered(e)).map(|(at, _)| at));
        holders
    }
}
