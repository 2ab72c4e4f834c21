//! Watch events, from the change until the connections have them.
//!
//! Connections get their events before others may read the tree, so that nobody reads the new state before
//! hearing of it. The client that made the change gets its event and its reply first, because there
//! may be thousands of others. If there are very many events, its reply comes last: others may read
//! between two events, but nobody the new state before all are sent.
//!
//! Events that follow each other and have the same watchers form a *run*, also [across transactions](collector).
//! Each watcher gets a run in one step. Many watchers [share](shared) its bytes. The work for a thousand
//! events with a thousand watchers is then little more than finding these watchers.

mod collector;
mod delivery;
mod reader;
mod shared;

pub(crate) use collector::Collector;
pub(crate) use shared::{Pool, SharedFrames};

use crate::config::NodeConfig;
use crate::connection::{Connection, Frames};
use crate::noted::Noted;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::acl::perms;
use grevy_proto::event::{EventType, encode_notification};
use grevy_tree::permission::AccessList;
use grevy_tree::watch::WatcherId;
use grevy_tree::{Change, WatchTable};
use reader::Reader;

/// Bytes from which on a run takes no further events. A connection also sends so many copied bytes before it gets
/// more. Otherwise, events would take up memory faster than other threads can send them.
const BURST: usize = 16 << 10;
/// Number of watchers from which on runs are shared. Small in builds with assertions, so that tests often share.
const SHARERS: usize = if cfg!(debug_assertions) { 3 } else { 16 };
/// Copying so many bytes to a connection takes about as long as sharing them.
const COPY: usize = if cfg!(debug_assertions) { 48 } else { 256 };
/// Removing a watch that has fired once takes as long as finding so many watchers.
const SPENT: usize = 32;
/// Comparing so many bytes of paths takes as long as finding a watcher.
const COMPARED: usize = 64;

/// Events to send, in order.
#[derive(Default)]
pub(crate) struct Events {
    runs: Vec<Run>,
    /// Number of watches that have fired for the last time.
    spent: usize,
}

/// Events that follow each other, with the same watchers and the same access control list.
struct Run {
    /// The watchers in ascending order, each once.
    watchers: Vec<WatcherId>,
    /// The znodes' access control list, if not everybody may read the znodes.
    acl: Option<Arc<AccessList>>,
    /// The encoded events.
    frames: Vec<u8>,
    /// Number of events.
    count: usize,
    /// The transaction of the last event.
    zxid: Zxid,
}

/// A place between two events.
#[derive(Debug, Default, Clone, Copy)]
struct Mark {
    /// The index of a run.
    run: usize,
    /// Bytes and number of the run's events before the place.
    bytes: usize,
    count: usize,
}

impl Events {
    /// Records the watchers of a change that the transaction `zxid` makes. Returns the work for this, in
    /// watchers that were looked at.
    pub(crate) fn note(
        &mut self,
        zxid: Zxid,
        change: Change<'_>,
        config: &NodeConfig,
        table: &mut WatchTable,
        noted: &mut Noted,
    ) -> usize {
        let (before, examined) = (table.count(), table.examined());
        table.trigger_each(change.kind, change.path, &mut |watchers, kind, path| {
            noted.watched(kind, watchers.len());
            let acl = match kind {
                EventType::NodeChildrenChanged => change.parent_acl,
                _ => change.acl,
            };
            let is_open = config.permits(acl, perms::READ, &[]);
            let run = self.run_for(watchers, (!is_open).then_some(acl));
            encode_notification(zxid, kind, path, &mut run.frames);
            run.count += 1;
            run.zxid = zxid;
        });
        let spent = before - table.count();
        self.spent += spent;
        let examined = table.examined().wrapping_sub(examined);
        examined + spent * SPENT + table.most_compared(change.path) / COMPARED
    }

    /// Returns the last run if it takes an event for these watchers, and otherwise a new one.
    fn run_for(&mut self, watchers: &[WatcherId], acl: Option<&Arc<AccessList>>) -> &mut Run {
        if !self.runs.last().is_some_and(|run| run.takes(watchers, acl)) {
            self.runs.push(Run {
                watchers: watchers.to_vec(),
                acl: acl.cloned(),
                frames: Vec::new(),
                count: 0,
                zxid: Zxid::ZERO,
            });
        }
        let last = self.runs.len() - 1;
        &mut self.runs[last]
    }

    /// The number of events, counted for each watcher.
    pub(crate) fn count(&self) -> usize {
        let each = self.runs.iter().map(|run| run.count * run.watchers.len());
        each.sum()
    }

    /// Whether most of the watchers may get further events.
    pub(crate) fn have_lasting_watchers(&self) -> bool {
        self.spent * 2 < self.count()
    }

    /// Whether the events of a later transaction would only make the last run longer.
    fn go_on_with(&self, later: &Self) -> bool {
        matches!((self.runs.last(), &later.runs[..]), (Some(last), [next]) if last.goes_on_with(next))
    }

    /// Adds a run, or makes the last one longer.
    fn push(&mut self, run: Run) {
        match self.runs.last_mut().filter(|last| last.goes_on_with(&run)) {
            Some(last) => {
                last.frames.extend_from_slice(&run.frames);
                last.count += run.count;
                last.zxid = run.zxid;
            }
            None => self.runs.push(run),
        }
    }

    /// Adds the events of a later transaction.
    fn append(&mut self, later: Self) {
        match self.runs.is_empty() {
            true => *self = later,
            false => later.runs.into_iter().for_each(|run| self.push(run)),
        }
    }

    /// The place behind the last event.
    fn end(&self) -> Mark {
        self.runs.last().map_or(Mark::default(), |last| Mark {
            run: self.runs.len() - 1,
            bytes: last.frames.len(),
            count: last.count,
        })
    }
}

impl Run {
    fn goes_on_with(&self, next: &Self) -> bool {
        self.takes(&next.watchers, next.acl.as_ref())
    }

    /// Whether the run may get further events with these watchers and this access control list.
    fn takes(&self, watchers: &[WatcherId], acl: Option<&Arc<AccessList>>) -> bool {
        self.frames.len() < BURST
            && self.acl.as_ref().map(Arc::as_ptr) == acl.map(Arc::as_ptr)
            && self.watchers == watchers
    }

    fn is_worth_sharing(&self) -> bool {
        self.watchers.len() >= SHARERS && self.frames.len() > COPY
    }

    /// The work of giving the run to one watcher, in short events.
    fn work(&self, may_share: bool) -> usize {
        match may_share && self.is_worth_sharing() {
            true => 1,
            false => self.frames.len().div_ceil(COPY),
        }
    }

    /// Gives a connection the events behind `from`, if its client may read the znodes. `index`: this run's index.
    /// Returns the number of bytes that count towards a [`BURST`].
    fn send(
        &self,
        (index, from): (usize, Mark),
        shared: Option<&Arc<SharedFrames>>,
        reader: &mut Reader<'_>,
        to: &mut Connection,
    ) -> usize {
        let (bytes, count) = match index.cmp(&from.run) {
            core::cmp::Ordering::Less => return 0,
            core::cmp::Ordering::Equal => (from.bytes, from.count),
            core::cmp::Ordering::Greater => (0, 0),
        };
        let config = reader.config;
        let may_read = |acl| reader.may_read(acl, to.ids());
        if count == self.count || !self.acl.as_deref().is_none_or(may_read) {
            return 0;
        }
        let frames = Frames {
            bytes: &self.frames[bytes..],
            shared: shared.filter(|_| bytes == 0),
            count: self.count - count,
            zxid: self.zxid,
        };
        to.send_events(frames, config.output_limit);
        // Shared events take up no memory, but too many get the client cut off.
        let counts = frames.shared.is_none() || to.buffer().len() > config.output_limit / 4;
        if counts { frames.bytes.len() } else { 0 }
    }
}
