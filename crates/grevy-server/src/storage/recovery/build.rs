//! Recovers a state with two threads: one reads and decodes the files, the other builds the tree.
//! Allocations go back to the thread that made them, so neither waits for the allocator.

use crate::budget::Budget;
use grevy_proto::txn::TxnEntry;
use grevy_proto::{Decode, Zxid};
use grevy_storage::snapshot::Fed;
use grevy_storage::{Recover, Rejected};
use grevy_tree::loader::{Batch, BodyDecoder, Builder, Decoded};
use grevy_tree::{LoadError, Replay, Tree, TreeConfig};
use grevy_zab::LogEntry;
use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread;
use std::time::Instant;

/// Batches that may wait to be built. With only a few, the threads often wait for each other to wake up.
const AHEAD: usize = 32;
/// Most transactions in a batch.
const MOST_TXNS: usize = 256;
/// Bytes of transactions that fill a batch.
const FULL: usize = 1 << 18;
/// Bytes of batches that may wait to be built, if all are as long as the last one.
const AHEAD_BYTES: usize = 16 * FULL;

/// Settings for building the tree.
pub(super) struct Plan {
    pub(super) tree: TreeConfig,
    /// The longest field in a snapshot, in bytes.
    pub(super) field_limit: usize,
    /// Number of latest transactions to keep for learners.
    pub(super) keep: usize,
}

/// The result of building.
pub(super) struct Built {
    /// The tree, if the files hold a state, and whether it matches the last digest in the log.
    pub(super) tree: Option<(Tree, bool)>,
    /// Time at which the snapshot was read completely.
    pub(super) loaded: Option<Instant>,
    /// The latest transactions.
    pub(super) recent: VecDeque<LogEntry>,
}

/// Runs `read` in its own thread, and builds the tree here from what it finds.
///
/// # Errors
/// If the thread cannot be started.
pub(super) fn build<T: Send>(
    plan: Plan,
    read: impl FnOnce(&mut dyn Recover) -> T + Send,
) -> io::Result<(T, Built)> {
    let tree = plan.tree.clone();
    let (work, works) = mpsc::sync_channel(AHEAD);
    let (used, back) = mpsc::channel();
    let mut reading = Reading::new(plan, work, back);
    thread::scope(|scope| {
        let reader = thread::Builder::new()
            .name("read-files".to_owned())
            .spawn_scoped(scope, move || {
                let read = read(&mut reading);
                let (loaded, recent) = reading.finish();
                (read, loaded, recent)
            })?;
        let mut state = State::None;
        for work in works {
            let rest = state.take(work, &tree);
            // An error means that the reader has ended.
            let _ = used.send(rest);
        }
        let read = reader.join();
        let (read, loaded, recent) = read.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let tree = match state {
            State::Loaded(replay) => Some(replay.finish()),
            State::None | State::Loading(..) => None,
        };
        let built = Built {
            tree,
            loaded,
            recent,
        };
        Ok((read, built))
    })
}

/// Work for the thread that builds the tree.
enum Work {
    /// Starts a tree, empty or from the snapshot with this zxid.
    Begin(Option<(Zxid, Verdict)>),
    Body(Batch),
    Txns(Vec<TxnEntry<'static>>),
}

/// Allocations left over from finished work, which go back to the thread that made them.
#[derive(Default)]
struct Used {
    batch: Option<Batch>,
    txns: Option<Vec<TxnEntry<'static>>>,
}

/// Tells once whether a snapshot can be loaded: at its end, or at the first error.
type Verdict = Sender<Result<(), LoadError>>;

/// The tree as far as it is built.
enum State {
    None,
    Loading(Box<Builder>, Verdict),
    Loaded(Box<Replay>),
}

impl State {
    fn take(&mut self, work: Work, config: &TreeConfig) -> Used {
        let mut used = Used::default();
        match work {
            Work::Begin(snapshot) => {
                // Free the tree of an earlier attempt first, so that both never take memory at
                // once.
                *self = Self::None;
                *self = match snapshot {
                    Some((zxid, verdict)) => {
                        let builder = Builder::new(config.clone(), zxid);
                        Self::Loading(Box::new(builder), verdict)
                    }
                    None => Self::Loaded(Box::new(Replay::new(Tree::new(config.clone())))),
                };
            }
            Work::Body(mut batch) => {
                self.body(&mut batch);
                used.batch = Some(batch);
            }
            Work::Txns(txns) => {
                if let Self::Loaded(replay) = self {
                    replay.extend(&txns);
                }
                used.txns = Some(txns);
            }
        }
        used
    }

    fn body(&mut self, batch: &mut Batch) {
        let Self::Loading(builder, verdict) = self else {
            // This snapshot cannot be loaded, as the reader is about to learn.
            return;
        };
        let last = batch.is_last();
        let result = builder.build(batch);
        if result.is_ok() && !last {
            return;
        }
        let failed = result.is_err();
        // An error means that the reader has given up.
        let _ = verdict.send(result);
        if let Self::Loading(builder, _) = std::mem::replace(self, Self::None)
            && !failed
        {
            *self = Self::Loaded(Box::new(Replay::new(builder.finish())));
        }
    }
}

/// Decodes the files and sends the work to the thread that builds the tree.
struct Reading {
    plan: Plan,
    work: SyncSender<Work>,
    back: Receiver<Used>,
    /// Number of pieces of work that have not come back.
    under_way: usize,
    part: Part,
    batch: Batch,
    txns: Vec<TxnEntry<'static>>,
    /// Size of `txns` in bytes.
    txns_len: usize,
    loaded: Option<Instant>,
    recent: VecDeque<LogEntry>,
    /// Size of `recent` in bytes.
    recent_len: usize,
    most_recent_len: usize,
    spare_batches: Vec<Batch>,
    spare_txns: Vec<Vec<TxnEntry<'static>>>,
}

/// The part that must come next.
enum Part {
    Begin,
    Body(Box<BodyDecoder>, Receiver<Result<(), LoadError>>),
    Txns,
}

impl Reading {
    fn new(plan: Plan, work: SyncSender<Work>, back: Receiver<Used>) -> Self {
        Self {
            plan,
            work,
            back,
            under_way: 0,
            part: Part::Begin,
            batch: Batch::default(),
            txns: Vec::new(),
            txns_len: 0,
            loaded: None,
            recent: VecDeque::new(),
            recent_len: 0,
            most_recent_len: Budget::default().read_back(),
            spare_batches: Vec::new(),
            spare_txns: Vec::new(),
        }
    }

    fn finish(mut self) -> (Option<Instant>, VecDeque<LogEntry>) {
        self.send_txns();
        (self.loaded, self.recent)
    }

    fn send(&mut self, work: Work) {
        // The builder stops before the reader only if it panics, and then its thread passes that
        // on.
        let _ = self.work.send(work);
        self.under_way += 1;
        while let Ok(used) = self.back.try_recv() {
            self.take_back(used);
        }
    }

    fn take_back(&mut self, used: Used) {
        self.under_way -= 1;
        self.spare_batches.extend(used.batch);
        if let Some(mut txns) = used.txns {
            txns.clear();
            self.spare_txns.push(txns);
        }
    }

    fn send_batch(&mut self) {
        let next = self.spare_batches.pop().unwrap_or_default();
        let batch = std::mem::replace(&mut self.batch, next);
        let len = batch.text_len();
        self.send(Work::Body(batch));
        self.await_room(len);
    }

    fn send_txns(&mut self) {
        if self.txns.is_empty() {
            return;
        }
        let next = self.spare_txns.pop().unwrap_or_default();
        let len = std::mem::take(&mut self.txns_len);
        let txns = std::mem::replace(&mut self.txns, next);
        self.send(Work::Txns(txns));
        self.await_room(len);
    }

    /// Waits for the builder after a batch of `len` bytes, so that long batches do not pile up.
    fn await_room(&mut self, len: usize) {
        while self.under_way * len >= AHEAD_BYTES
            && let Ok(used) = self.back.recv()
        {
            self.take_back(used);
        }
    }

    /// Keeps a transaction for learners, within the limits of the history.
    fn remember(&mut self, zxid: Zxid, entry: &[u8]) {
        if self.plan.keep == 0 {
            return;
        }
        self.recent_len += entry.len();
        while (self.recent.len() == self.plan.keep || self.recent_len > self.most_recent_len)
            && let Some(oldest) = self.recent.pop_front()
        {
            self.recent_len -= oldest.bytes.len();
        }
        let bytes = entry.into();
        self.recent.push_back(LogEntry { zxid, bytes });
    }
}

fn rejected(error: impl ToString) -> Rejected {
    Rejected(error.to_string())
}

impl Recover for Reading {
    fn begin(&mut self, zxid: Option<Zxid>) {
        self.batch = Batch::default();
        self.txns.clear();
        self.txns_len = 0;
        self.recent.clear();
        self.recent_len = 0;
        let snapshot;
        (self.part, snapshot) = match zxid {
            Some(zxid) => {
                let decoder = BodyDecoder::new(&self.plan.tree);
                let decoder = decoder.field_limit(self.plan.field_limit);
                let (sender, verdict) = mpsc::channel();
                (Part::Body(Box::new(decoder), verdict), Some((zxid, sender)))
            }
            None => (Part::Txns, None),
        };
        self.send(Work::Begin(snapshot));
    }

    fn snapshot_len(&mut self, len: u64) {
        if let Part::Body(decoder, _) = &mut self.part {
            decoder.expect(len);
        }
    }

    fn snapshot_chunk(&mut self, chunk: &[u8]) -> Result<Fed, Rejected> {
        let mut used = 0;
        loop {
            let Part::Body(decoder, verdict) = &mut self.part else {
                return Err(rejected("bytes behind the end of the body"));
            };
            let decoded = decoder.feed(&chunk[used..], &mut self.batch);
            match decoded {
                Decoded::More => return Ok(Fed::More),
                Decoded::Full(more) => {
                    used += more;
                    if let Ok(Err(error)) = verdict.try_recv() {
                        return Err(rejected(error));
                    }
                    self.send_batch();
                }
                Decoded::Last(more) => {
                    self.send_batch();
                    let Part::Body(_, verdict) = std::mem::replace(&mut self.part, Part::Begin)
                    else {
                        continue;
                    };
                    // The next file to read depends on whether this snapshot is good.
                    return match verdict.recv() {
                        Ok(Ok(())) => {
                            self.loaded = Some(Instant::now());
                            self.part = Part::Txns;
                            Ok(Fed::Done(used + more))
                        }
                        Ok(Err(error)) => Err(rejected(error)),
                        Err(_) => Err(rejected("the thread that builds the state has ended")),
                    };
                }
            }
        }
    }

    fn txn(&mut self, zxid: Zxid, entry: &[u8]) -> Result<(), Rejected> {
        self.remember(zxid, entry);
        if !matches!(self.part, Part::Txns) {
            return Err(rejected("a transaction before the state it changes"));
        }
        let txn = TxnEntry::from_bytes(entry).map_err(rejected)?;
        self.txns.push(txn.into_owned());
        self.txns_len += entry.len();
        if self.txns.len() >= MOST_TXNS || self.txns_len >= FULL {
            self.send_txns();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
