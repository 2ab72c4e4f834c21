//! Gives runs of events to all their watchers, watcher by watcher. Going from run to run takes twenty times as long
//! for a thousand runs with a thousand watchers.

use super::shared::{Pool, SharedFrames};
use super::{BURST, Mark, Reader, Run};
use crate::clients::Clients;
use crate::config::NodeConfig;
use crate::connection::{ClientId, Connection, Lag};
use crate::slow_watchers::Behind;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_tree::watch::WatcherId;

/// Most connections that get events before others may read the tree.
const CONNECTIONS_AT_ONCE: usize = 1024;
/// Work for having a connection send, in short events.
const HURRY: usize = 256;
/// Steps from which on a round takes no further runs. This bounds the memory and the time for sorting.
const ROUND: usize = if cfg!(debug_assertions) { 4 } else { 1 << 16 };

/// The watchers of a run that [lag](Clients::lags).
#[derive(Debug, Clone, Copy)]
pub(super) struct Lagging {
    pub count: usize,
    /// The watcher that is furthest behind.
    pub slowest: Behind,
}

/// The delivery of some runs.
pub(super) struct Delivery<'a, C> {
    runs: &'a [Run],
    /// The shared frames of each run, if there are any; may end before the runs do.
    shared: Vec<Option<Arc<SharedFrames>>>,
    config: &'a NodeConfig,
    clients: &'a C,
    /// Work since others could read the tree, in short events.
    work: usize,
    /// Connections that got events since then.
    connections: usize,
    /// The runs of the last burst that its watcher may not read, in ascending order.
    hidden: Vec<usize>,
    lagging: BTreeMap<usize, Lagging>,
}

/// One run for one watcher.
struct Step {
    watcher: WatcherId,
    /// The index of the run.
    run: usize,
}

impl<'a, C: Clients> Delivery<'a, C> {
    pub(super) fn new(
        runs: &'a [Run],
        pool: &Pool,
        config: &'a NodeConfig,
        clients: &'a C,
    ) -> Self {
        let last = runs.iter().rposition(Run::is_worth_sharing);
        let end = last.filter(|_| pool.has_room()).map_or(0, |last| last + 1);
        let share = |run: &Run| run.is_worth_sharing().then(|| pool.share(&run.frames));
        Self {
            runs,
            shared: runs[..end].iter().map(share).collect(),
            config,
            clients,
            work: 0,
            connections: 0,
            hidden: Vec::new(),
            lagging: BTreeMap::new(),
        }
    }

    /// Gives each watcher its events, but none before its mark in `told`. Calls `pause` between slices of this work.
    /// Returns the watchers that lag, by the index of the run.
    pub(super) fn complete(
        mut self,
        told: &BTreeMap<WatcherId, Mark>,
        mut pause: impl FnMut(),
    ) -> BTreeMap<usize, Lagging> {
        let mut runs = self.runs.iter().enumerate().peekable();
        while runs.peek().is_some() {
            let round = next_round(&mut runs);
            for mut steps in round.chunk_by(|a, b| a.watcher == b.watcher) {
                let from = told.get(&steps[0].watcher).copied().unwrap_or_default();
                while !steps.is_empty() {
                    if self.is_slice_full() {
                        (self.work, self.connections) = (0, 0);
                        pause();
                    }
                    steps = &steps[self.send_burst(steps, from)..];
                }
            }
        }
        self.lagging
    }

    fn is_slice_full(&self) -> bool {
        self.work >= self.config.events_at_once || self.connections >= CONNECTIONS_AT_ONCE
    }

    /// Does the next steps of one watcher, and notes whether it lags. Returns the number of steps that are done.
    fn send_burst(&mut self, steps: &[Step], from: Mark) -> usize {
        let (client, clients) = (ClientId(steps[0].watcher.0), self.clients);
        let send =
            |to: &mut Connection| (self.fill(steps, from, to), to.lag(), to.waiting_events());
        let Some(((done, burst), lag, waiting)) = clients.with(client, send) else {
            return steps.len();
        };
        if burst >= BURST {
            clients.hurry(client);
            self.work += HURRY;
        }
        if lags(client, lag, clients) {
            let watcher = client;
            self.note_lag(&steps[..done], Behind { waiting, watcher });
        }
        done
    }

    /// Counts a watcher that lags for the runs that its last burst has brought.
    fn note_lag(&mut self, burst: &[Step], slowest: Behind) {
        let runs = burst.iter().map(|step| step.run);
        for run in runs.filter(|run| self.hidden.binary_search(run).is_err()) {
            let none = Lagging { count: 0, slowest };
            let lagging = self.lagging.entry(run).or_insert(none);
            lagging.count += 1;
            lagging.slowest = lagging.slowest.max(slowest);
        }
    }

    /// Gives a connection runs until they are a burst or the slice is full. Returns their number, and the bytes that
    /// count towards the burst.
    fn fill(&mut self, steps: &[Step], from: Mark, to: &mut Connection) -> (usize, usize) {
        let (mut done, mut burst) = (0, 0);
        let mut reader = Reader::new(self.config);
        self.hidden.clear();
        for step in steps {
            let run = &self.runs[step.run];
            let shared = self.shared.get(step.run).and_then(Option::as_ref);
            match run.send((step.run, from), shared, &mut reader, to) {
                Some(bytes) => burst += bytes,
                None => self.hidden.push(step.run),
            }
            self.work += run.work(shared.is_some()) + reader.take_work();
            done += 1;
            if burst >= BURST || self.is_slice_full() {
                break;
            }
        }
        self.connections += 1;
        (done, burst)
    }
}

/// Whether a watcher lags. Asks the shell if the connection's `known` answer is too old.
fn lags(watcher: ClientId, known: Lag, clients: &impl Clients) -> bool {
    if known != Lag::Unknown {
        return known == Lag::Yes;
    }
    let lags = clients.lags(watcher);
    clients.with(watcher, |connection| connection.set_lag(lags));
    lags
}

/// Takes the next runs. Returns their steps in ascending order of watchers, and then of runs.
fn next_round<'r>(runs: &mut impl Iterator<Item = (usize, &'r Run)>) -> Vec<Step> {
    let mut round = Vec::new();
    while round.len() < ROUND
        && let Some((index, run)) = runs.next()
    {
        round.extend(run.watchers.iter().map(|&watcher| Step {
            watcher,
            run: index,
        }));
    }
    round.sort_by_key(|step| step.watcher);
    round
}
