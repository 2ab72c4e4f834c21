//! Applies committed transactions: to the tree, then as a reply, then as events for other clients.

use crate::audit::{self, Audited, Outcome};
use crate::clients::Clients;
use crate::connection::{ClientId, CloseReason, View};
use crate::events::{Collector, Events};
use crate::exclusive::Exclusive;
use crate::node::{Node, Queued, millis, written};
use crate::outcome::is_moved;
use crate::output::{Broken, Output, Service};
use crate::reply;
use crate::time::Now;
use crate::watches::Watches;
use alloc::vec::Vec;
use core::cell::Cell;
use grevy_proto::txn::{Txn, TxnEntry, TxnHeader, path_of};
use grevy_proto::{Decode, DecodeError, Encode, ErrorCode, OpCode, SessionId, Xid};
use grevy_tree::{
    Applied, Change, ChangeKind, LongLists, Pending, Progress, Tree, WatchTable, prefetch,
};

/// Number of transactions whose znodes are prefetched at once.
const AHEAD: usize = 32;
/// Most changes that are made before others may read the tree. Small in builds with assertions, so
/// that tests and simulations often meet half applied transactions.
const SLICE: usize = if cfg!(debug_assertions) { 1 } else { 1024 };
/// Changes after which the slice may end early.
const STEP: usize = if SLICE < 32 { SLICE } else { 32 };
/// Finding this many watchers takes about as long as a change.
const WATCHERS: usize = 256;
/// This many bytes of a path with short names take about as long as a change.
const PATH: usize = 64;
/// A whole transaction with its reply takes as long as this many changes of a long one, or longer.
const TXN: usize = 4;
/// Further changes in a slice while events are collected, so that even the smallest has a few transactions.
const COLLECTING: usize = 3 * TXN;
/// Sending this many events, each to another watcher, takes about as long as a change.
const EVENTS: usize = 2;
/// Storing this many bytes, returning them to the system, or copying them for a snapshot takes about as long as a change.
const MOVED: usize = 2048;
/// Answering reads with this many bytes takes about as long as a change.
const ANSWERED: usize = 512;
/// Number of events from which on the writer's reply is sent ahead of them.
const MANY: usize = 100;
/// An entry that is longer is decoded without the tree, in bytes.
const LONG: usize = 64 << 10;

/// A committed transaction.
struct Committed<'a> {
    header: TxnHeader,
    txn: &'a Txn<'a>,
    /// The request of this server's clients that it answers, if that is known already.
    origin: Option<(ClientId, OpCode)>,
}

/// The work for whole transactions since others could read the tree.
#[derive(Default)]
struct Slice {
    changes: usize,
    /// Further work for finding znodes and watchers, in changes.
    finding: usize,
    /// The work for sending the events that are collected, in short events.
    waiting: Option<usize>,
}

impl Slice {
    /// Whether others must read now. Sending costs the same for one collected event or many. Finding the
    /// watchers of more events may therefore take as long as sending will.
    fn is_full(&self) -> bool {
        let further = |work| COLLECTING + self.finding.min(work / EVENTS);
        self.changes + self.finding >= SLICE + self.waiting.map_or(0, further)
    }
}

/// A transaction that the tree has.
struct Changed {
    applied: Applied,
    /// The record of the reply, if that is long.
    long_record: Option<Vec<u8>>,
    /// Number of events, counted for each watcher.
    events: usize,
    /// The work for finding the znodes and their watchers, in changes.
    finding: usize,
}

impl Committed<'_> {
    /// The session that can be slowed down if the transaction causes too many events.
    fn writer(&self) -> Option<SessionId> {
        let goes_on = !matches!(self.txn, Txn::CloseSession(_));
        Some(self.header.session).filter(|session| *session != SessionId::NONE && goes_on)
    }
}

impl Node {
    /// Whether [`Node::apply_committed`] has something to do.
    pub fn has_committed(&self) -> bool {
        if self.starting || self.owes_snapshot() {
            return true;
        }
        if self.service == Service::ReadOnly {
            return self.read_only.has_asked();
        }
        self.service == Service::Open
            && (self.has_applicable()
                || self.has_answered_sync()
                || self.forwarding.has_due()
                || self.has_overdue_snapshot())
    }

    /// Whether [`Node::apply_committed`] may begin the service. Sessions get their timeouts from the time of that call,
    /// so read the clock after the wait for the tree.
    pub fn is_starting(&self) -> bool {
        self.starting
    }

    /// Whether [`Node::apply_committed`] has returned early since the last call of this function.
    pub(crate) fn take_interruption(&mut self) -> bool {
        core::mem::take(&mut self.is_interrupted)
    }

    fn has_applicable(&self) -> bool {
        match self.queue.front() {
            Some(Queued::Txn { header, .. }) => header.zxid <= self.peer.committed(),
            Some(Queued::Sync { number, .. } | Queued::Ended { number, .. }) => {
                *number <= self.peer.syncs_released()
            }
            Some(
                Queued::Resumed { .. }
                | Queued::Refused { .. }
                | Queued::LocalClose { .. }
                | Queued::Lost { .. },
            ) => true,
            None => false,
        }
    }

    /// Applies committed transactions in order: to the tree, then as a reply, then as events for
    /// other clients. The caller holds the tree exclusively, so nobody reads the new state before
    /// that is done. Many transactions and long ones are applied in slices; see
    /// [`Exclusive::apart`]. Returns early before the service begins, or if other servers must hear of a flood of events;
    /// [`Shell::settle`](crate::Shell::settle) then goes on.
    pub fn apply_committed(
        &mut self,
        now: Now,
        access: &mut impl Exclusive,
        watches: &impl Watches,
        clients: &impl Clients,
    ) {
        if self.service == Service::ReadOnly {
            self.answer_read_only(now, access.tree(), watches, clients);
        }
        // Transactions committed just as this server was named to lead wait for the service to
        // begin, as clients do. The service needs learners, and these need a snapshot of exactly
        // those transactions. Entries behind them, reads included, go on waiting.
        let serves = self.starting || self.service == Service::Open;
        if !serves && !self.owes_snapshot() {
            return;
        }
        if let Some(bytes) = self.past_lists {
            // The shell may have replaced the tree.
            access.tree().limit_past_lists(bytes);
        }
        let (config, pool) = (self.config.clone(), self.shared_events.clone());
        let collector = Collector::new(clients, &config, &pool);
        let before = self.applied;
        let goes_on = self.apply_queue(now, &mut collector.guard(access), watches, &collector);
        collector.send();
        self.charge_events(now, &collector);
        if !goes_on {
            return;
        }
        if self.starting && self.applied != before {
            // Applying may have taken seconds, which sessions must not lose. The next call has a new time.
            self.is_interrupted = true;
            return;
        }
        if self.starting {
            self.start_service(now, access.tree(), clients);
            // Some of the requests that waited may be answered at once.
            return self.apply_committed(now, access, watches, clients);
        }
        if self.owes_snapshot() {
            self.take_snapshot(access.tree());
        } else if self.has_overdue_snapshot() {
            self.count_towards_snapshot(access.tree());
        }
        let tree = access.tree();
        if tree.is_cleared() && tree.last_zxid() == self.peer.last() {
            self.peer.set_written(written(tree));
        }
        self.java_requests.applied(self.applied);
        if self.turns.has_line() {
            self.give_turn(now, tree);
            self.follow_up(now);
        }
        self.keep_pace(now);
        self.wait_for_watchers(now, clients);
        self.try_stop(now);
    }

    /// Works through the queue, as far as that is committed. Returns `false` if the state has turned out to be wrong.
    fn apply_queue(
        &mut self,
        now: Now,
        access: &mut impl Exclusive,
        watches: &impl Watches,
        clients: &Collector<'_, impl Clients>,
    ) -> bool {
        let serves = self.starting || self.service == Service::Open;
        let is_member = self.peer.is_member();
        let mut ahead = 0;
        let mut slice = Slice::default();
        loop {
            if serves {
                while self.has_answered_sync() {
                    self.pause_if_full(now, &mut slice, access, clients);
                    self.complete_sync(now, access.tree(), watches, clients);
                }
                self.refuse_all_due(now, access.tree(), watches, clients);
            }
            let has_more = serves || self.applied < self.peer.committed();
            if !has_more || !self.has_applicable() {
                break;
            }
            if self.slow_watchers.is_overdue() && !self.starting && !self.owes_snapshot() {
                self.is_interrupted = true;
                break;
            }
            self.pause_if_full(now, &mut slice, access, clients);
            if ahead == 0 {
                ahead = self.look_ahead(access.tree());
            }
            ahead -= 1;
            let Some(queued) = self.queue.pop_front() else {
                break;
            };
            match queued {
                Queued::Txn {
                    header,
                    entry,
                    origin,
                } => {
                    let decoded = match entry.len() > LONG {
                        true => decode_apart(&entry, &self.pending, access),
                        false => {
                            // A short transaction may still give up long lists.
                            access.tree().lend_lists(LongLists::default());
                            TxnEntry::from_bytes(&entry)
                        }
                    };
                    let TxnEntry { txn, digest, .. } = match decoded {
                        Ok(entry) => entry,
                        // The entry was decodable when it was queued.
                        Err(error) => {
                            let broken = Broken::Unreadable(header.zxid, error);
                            self.outputs.push_back(Output::Broken(broken));
                            return false;
                        }
                    };
                    let committed = Committed {
                        header,
                        txn: &txn,
                        origin,
                    };
                    let before = Sizes::of(access.tree());
                    let finding = self.apply(now, committed, access, watches, clients);
                    let lists = access.tree().return_lists();
                    self.crowd_by_entry(now.time, &entry);
                    if is_member {
                        self.pace.count(now.time, &header, &entry);
                    }
                    slice.waiting = clients.settle();
                    slice.finding += finding;
                    slice.changes += TXN + len(&txn) + before.work_until(access.tree());
                    slice.changes += entry.len() / MOVED + self.charge_events(now, clients);
                    if !self.compare_digest(now, header.zxid, digest, access.tree()) {
                        return false;
                    }
                    if !lists.is_empty() {
                        access.apart(|| drop((txn, lists)));
                    }
                    if let Some(tables) = self.pending.take_oversized() {
                        access.apart(|| drop(tables));
                    }
                }
                Queued::Sync { client, path, .. } => {
                    let view = self.view(now, access.tree(), watches);
                    clients.with(client, |c| {
                        c.complete(ErrorCode::Ok, |out| path.encode(out), view);
                    });
                }
                Queued::Ended {
                    client, session, ..
                } => drop(clients.with(client, |c| c.session_refused(session))),
                Queued::Resumed { client, session } => {
                    self.has_caught_up_here(session, client);
                    let view = self.view(now, access.tree(), watches);
                    clients.with(client, |c| c.earlier_writes_applied(view));
                }
                Queued::Refused { client, code } => {
                    let view = self.view(now, access.tree(), watches);
                    clients.with(client, |c| c.complete(code, |_| {}, view));
                }
                // Another connection may have resumed the session meanwhile.
                Queued::LocalClose { client, session }
                    if self
                        .serving(session)
                        .is_some_and(|serving| serving != client) =>
                {
                    clients.with(client, |c| c.close(CloseReason::SessionMoved(session)));
                }
                Queued::LocalClose { client, session } => {
                    self.end_local(session);
                    let view = self.view(now, access.tree(), watches);
                    clients.with(client, |c| {
                        c.complete(ErrorCode::Ok, |_| {}, view);
                        c.close(CloseReason::SessionClosed(session));
                    });
                }
                Queued::Lost { session, client } => self.lose_request(clients, session, client),
            }
        }
        true
    }

    /// Lets others read if the slice is full. Reads that were answered behind writes and syncs count, too.
    #[inline]
    fn pause_if_full(
        &mut self,
        now: Now,
        slice: &mut Slice,
        access: &mut impl Exclusive,
        clients: &Collector<'_, impl Clients>,
    ) {
        slice.changes += clients.take_answered(ANSWERED);
        if slice.is_full() {
            access.apart(|| ());
            self.charge_events(now, clients);
            *slice = Slice::default();
        }
    }

    /// Charges the writers for the events that were sent since the last call. Returns the work for these, in changes.
    fn charge_events(&mut self, now: Now, collector: &Collector<'_, impl Clients>) -> usize {
        let work = collector.take_work();
        if work > 0 {
            self.slow_watchers.worked(work);
            for (session, flood) in collector.take_floods() {
                self.slow_watchers.charge(now.time, session, flood);
            }
        }
        work / EVENTS
    }

    /// Prefetches the znodes of the next transactions. Returns their number, at least one.
    fn look_ahead(&self, tree: &Tree) -> usize {
        let committed = self.peer.committed();
        let entries = self.queue.iter().map_while(|queued| match queued {
            Queued::Txn { header, entry, .. } if header.zxid <= committed => Some(&**entry),
            _ => None,
        });
        // The paths of the next call are in these entries.
        entries.clone().skip(AHEAD).take(AHEAD).for_each(prefetch);
        let next = entries.take(AHEAD);
        let count = next.clone().count();
        if count > 1 {
            tree.warm(next.filter_map(path_of));
        }
        count.max(1)
    }

    /// Applies a transaction, answers the request that caused it, and collects the events. Returns the
    /// work for finding the znodes and their watchers, in changes.
    fn apply(
        &mut self,
        now: Now,
        mut committed: Committed<'_>,
        access: &mut impl Exclusive,
        watches: &impl Watches,
        clients: &Collector<'_, impl Clients>,
    ) -> usize {
        let Committed { header, txn, .. } = committed;
        let session = header.session;
        let origin = committed.origin.or_else(|| {
            let tree = access.tree();
            let (passed, waiting) = self.take_answered(&header, txn, tree, clients)?;
            // Reads behind these requests came before the transaction, and must not show it.
            for passed in passed {
                self.complete_passed(&passed, now, tree, watches, clients);
            }
            Some((waiting.client, waiting.request.op))
        });
        committed.origin = origin;
        let Changed {
            applied,
            long_record,
            events,
            finding,
        } = self.change_tree(&committed, access, watches, clients);
        let tree = access.tree();
        if header.cxid != Xid(0) && !is_moved(txn) {
            self.clock.asked(session, origin.is_some());
        }
        let view = self.view(now, tree, watches);
        match (txn, origin) {
            (Txn::CreateSession(timeout), origin) => {
                let timeout = millis(*timeout);
                self.upgraded(session, now.time);
                match self.clock.knows(session) {
                    true => self.clock.heard(session, now.time),
                    false => self.clock.open(session, timeout, now.time),
                }
                if let Some((client, _)) = origin
                    && !self.clock.is_open(session)
                {
                    // Opening took so long that the session's end is proposed already.
                    clients.with(client, |c| c.session_refused(session));
                } else if let Some((client, _)) = origin {
                    // The session of a client that is gone already will expire.
                    let opened = clients.with(client, |c| c.session_opened(session, now.time));
                    if opened == Some(true) {
                        self.clock.attach(session, client, timeout, now.time);
                    }
                }
            }
            (Txn::CloseSession(_), origin) => {
                if let Some((client, _)) = origin {
                    clients.with(client, |c| {
                        c.complete(ErrorCode::Ok, |_| {}, view);
                        c.close(CloseReason::SessionClosed(session));
                    });
                }
                let has_expired = origin.is_none() && header.cxid == Xid(0);
                if has_expired
                    && !self.peer.leads()
                    && let Some(home) = self.clock.recent_owner(session, now.time)
                {
                    clients.expired(session, self.clock.timeout(session), home);
                }
                self.global_ended(session);
                if let Some(client) = self.clock.remove(session) {
                    let reason = CloseReason::SessionExpired(session);
                    clients.with(client, |c| c.close(reason));
                }
            }
            // Nothing else would tell the client that its session has moved, for example when an
            // earlier attempt to connect elsewhere got through late (ZOOKEEPER-710).
            (txn, Some((client, _))) if is_moved(txn) => {
                clients.with(client, |c| c.close(CloseReason::SessionMoved(session)));
            }
            (Txn::Error(_), Some((client, OpCode::CreateSession))) => {
                clients.with(client, |c| c.session_refused(session));
            }
            (_, Some((client, OpCode::DialectMulti))) => {
                clients.with(client, |c| c.complete_dialect(txn, &applied, view));
            }
            (_, Some((client, op))) => {
                let code = reply::code(&applied);
                clients.with(client, |c| {
                    let record = |out: &mut Vec<u8>| match &long_record {
                        Some(record) => out.extend_from_slice(record),
                        None => reply::encode_record(op, txn, &applied, out),
                    };
                    c.complete(code, record, view);
                });
            }
            (_, None) => {}
        }
        if let Some(record) = long_record {
            self.keep_buffer(record);
        }
        match (origin, committed.writer()) {
            _ if events < MANY => {}
            (Some((client, _)), _) => clients.prefer(client),
            (None, Some(writer)) => self.slow_watchers.charge_remote(now.time, writer, events),
            (None, None) => {}
        }
        self.refuse_due(session, now, tree, watches, clients);
        self.count_towards_snapshot(tree);
        if session == SessionId::NONE && matches!(txn, Txn::Multi(_)) {
            // The next transaction begins a log file, and is followed by a snapshot. A server that
            // starts from there does not read the restore.
            self.bytes_until_snapshot = 0;
            self.snapshot_is_required = true;
            self.outputs.push_back(Output::Restored(header.zxid));
        }
        finding
    }

    /// Applies a transaction to the tree, and counts it. Gives its events to the collector, which sends
    /// very many in slices right away.
    fn change_tree(
        &mut self,
        committed: &Committed<'_>,
        access: &mut impl Exclusive,
        watches: &impl Watches,
        clients: &Collector<'_, impl Clients>,
    ) -> Changed {
        let Committed { header, txn, .. } = committed;
        let mut events = Events::default();
        let audits = self.config.audit && matches!(txn, Txn::CloseSession(_));
        let with_ttl = access.tree().ttl_znodes_count();
        let mut progress = Progress::default();
        let (mut changes, mut finding) = (0, 0);
        // Work since others could read, in changes.
        let work = Cell::new(0);
        let mut note = |change: Change<'_>, table: &mut WatchTable| {
            changes += 1;
            if audits && change.kind == ChangeKind::Deleted {
                self.outputs.push_back(Output::Audited(Audited {
                    session: header.session,
                    ids: None,
                    change: audit::Change::ephemeral_deleted(change.path),
                    outcome: Outcome::Success,
                }));
            }
            let of_path = change.path.len() / PATH;
            let watchers = events.note(header.zxid, change, &self.config, table, &mut self.noted);
            finding += of_path + watchers / WATCHERS;
            work.set(work.get() + of_path + watchers / WATCHERS);
        };
        let applied = loop {
            let tree = access.tree();
            let before = Sizes::of(tree);
            let applied = watches.with(|table| {
                let note = &mut |change: Change<'_>| note(change, table);
                // A single change with thousands of watchers fills a slice.
                let is_full = &|| work.get() >= SLICE;
                tree.apply_slice_until(header, txn, &mut progress, STEP, is_full, note)
            });
            if let Some(applied) = applied {
                break applied;
            }
            work.set(work.get() + STEP + before.work_until(tree));
            if work.get() >= SLICE {
                work.set(0);
                access.apart(|| ());
            }
        };
        let may_pause = progress.may_pause();
        let is_long = may_pause && changes.max(len(txn)) > SLICE;
        let long_record = match (is_long, committed.origin) {
            (true, Some((_, op @ OpCode::Multi))) => access.apart(|| {
                let mut record = core::mem::take(&mut self.encoded);
                reply::encode_record(op, txn, &applied, &mut record);
                Some(record)
            }),
            _ => None,
        };
        match is_long {
            true => access.apart(|| self.pending.applied(header.zxid)),
            false => self.pending.applied(header.zxid),
        }
        let count = events.count();
        // Many writes for the same thousands of watchers would each go through all of them.
        let joins_next =
            || self.has_applicable() && events.have_lasting_watchers() && clients.may_wait(&events);
        match may_pause && clients.takes_long(&events) && !joins_next() {
            true => clients.send_in_slices(events, committed.writer(), access),
            false => clients.add(events, committed.writer()),
        }
        let tree = access.tree();
        tree.finish(header);
        self.applied = header.zxid;
        self.applied_for_own_client = committed.origin.is_some();
        self.tally.apply(header.time, self.peer.leads());
        self.tally.count_ttl(txn, with_ttl, tree.ttl_znodes_count());
        if tree.config().digest && !self.peer.is_fuzzy_at(header.zxid) {
            self.digests.applied(header.zxid, || tree.digest());
        }
        Changed {
            applied,
            long_record,
            events: count,
            finding,
        }
    }

    pub(crate) fn view<'a, W>(&'a self, now: Now, tree: &'a Tree, watches: &'a W) -> View<'a, W> {
        View {
            now: now.time,
            tree,
            watches,
            config: &self.config,
        }
    }
}

/// Decodes a long entry and builds its long access control lists, while others may read the tree. Lends these to the tree.
fn decode_apart<'a>(
    entry: &'a [u8],
    pending: &Pending,
    access: &mut impl Exclusive,
) -> Result<TxnEntry<'a>, DecodeError> {
    let tree = access.tree();
    let seed = tree.config().hash_seed;
    let path = path_of(entry).and_then(|path| str::from_utf8(path).ok());
    let decided = path.and_then(|path| pending.new_list(tree, path));
    let (decoded, lists) = access.apart(|| {
        let decoded = TxnEntry::from_bytes(entry)?;
        let lists = LongLists::reusing(&decoded.txn, seed, decided);
        Ok((decoded, lists))
    })?;
    access.tree().lend_lists(lists);
    Ok(decoded)
}

/// The sizes that tell how much a short change has freed or copied.
struct Sizes {
    data: i64,
    ahead: usize,
}

impl Sizes {
    fn of(tree: &Tree) -> Self {
        Self {
            data: tree.approximate_data_size(),
            ahead: tree.snapshot_ahead_len(),
        }
    }

    /// The work for the data that the tree has lost or has copied for a snapshot since then, in changes.
    fn work_until(&self, tree: &Tree) -> usize {
        let now = Self::of(tree);
        let freed = usize::try_from(self.data - now.data).unwrap_or(0);
        (freed + now.ahead.saturating_sub(self.ahead)) / MOVED
    }
}

/// The number of parts that a transaction lists.
fn len(txn: &Txn<'_>) -> usize {
    match txn {
        Txn::Multi(parts) => parts.len(),
        Txn::CloseSession(paths) => paths.as_ref().map_or(0, Vec::len),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use grevy_proto::Zxid;
    use grevy_tree::TreeConfig;

    #[test]
    fn data_that_a_change_frees_or_copies_for_a_snapshot_counts_as_work() {
        let mut tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: true,
        });
        let set = |tree: &mut Tree, len| {
            let before = Sizes::of(tree);
            tree.set_config(&vec![0; len], Zxid(1), 0);
            before.work_until(tree)
        };
        assert_eq!(set(&mut tree, 100 * MOVED), 0);
        tree.start_snapshot();
        let works = [100, 100, 30].map(|len| set(&mut tree, len * MOVED));
        // The snapshot keeps long data without a copy.
        assert_eq!(works, [0, 0, 70]);
        assert_eq!(set(&mut tree, 15 * MOVED), 15);
        tree.start_snapshot();
        let works = [15, 15, 5].map(|len| set(&mut tree, len * MOVED));
        assert_eq!(works, [15, 0, 10]);
    }
}
