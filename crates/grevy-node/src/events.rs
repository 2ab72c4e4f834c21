//! Watch events, from the change until the connections have them.
//!
//! Connections get their events before others may read the tree, so that nobody reads the new state before
//! hearing of it. The client that made the change gets its event and its reply first, because there
//! may be thousands of others. If there are very many events, its reply comes last: others may read
//! between two events, but nobody the new state before all are sent.
//!
//! Events that follow each other and have the same watchers form a *run*, also [across transactions](collector).
//! Each watcher gets a run in one step. Many watchers [share](shared) its bytes. The work for a thousand
//! events with a thousand watchers is then little more than finding these watchers. Within a transaction, the run of
//! a [crowd] also goes on past the events of other watchers.

mod collector;
mod crowd;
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
use crowd::Crowd;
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
/// Number of runs in a transaction from which on a crowd is looked for. Small in builds with assertions, so that tests often have one.
const FEW_RUNS: usize = if cfg!(debug_assertions) { 1 } else { 4 };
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
    /// The crowd of the transaction whose events are being recorded.
    crowd: Option<Crowd>,
}

/// An event that is recorded.
#[derive(Clone, Copy)]
struct Event<'a> {
    zxid: Zxid,
    kind: EventType,
    path: &'a str,
    /// The znode's access control list, if not everybody may read the znode.
    acl: Option<&'a Arc<AccessList>>,
}

/// Events that follow each other, with the same watchers and the same access control list.
struct Run {
    /// The watchers in ascending order, each once.
    watchers: Arc<[WatcherId]>,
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
            let acl = (!is_open).then_some(acl);
            let event = Event {
                zxid,
                kind,
                path,
                acl,
            };
            self.record(event, watchers);
        });
        let spent = before - table.count();
        self.spent += spent;
        let examined = table.examined().wrapping_sub(examined);
        examined + spent * SPENT + table.most_compared(change.path) / COMPARED
    }

    /// Records an event for the crowd, if that gets the event, and for all other watchers.
    fn record(&mut self, event: Event<'_>, watchers: &[WatcherId]) {
        let may_gather = self.runs.len() >= FEW_RUNS;
        let gather = || may_gather.then(|| Crowd::of(watchers))?;
        let Some(crowd) = self.crowd.take().or_else(gather) else {
            return self.record_last(event, watchers);
        };
        let (mut crowd, others) = crowd.meet(watchers);
        if let Some(crowd) = crowd.as_mut().filter(|_| others.len() < watchers.len()) {
            let open = crowd.run.filter(|run| self.runs[*run].has_room(event.acl));
            let open = open.or_else(|| self.last_run_for(event, &crowd.watchers));
            let run = open.unwrap_or_else(|| self.begin_run(crowd.watchers.clone(), event));
            self.runs[run].add(event);
            crowd.run = Some(run);
        }
        if !others.is_empty() {
            self.record_last(event, &others);
        }
        self.crowd = crowd;
    }

    /// Adds an event to the last run if that takes it, and otherwise to a new one.
    fn record_last(&mut self, event: Event<'_>, watchers: &[WatcherId]) {
        let open = self.last_run_for(event, watchers);
        let run = open.unwrap_or_else(|| self.begin_run(watchers.into(), event));
        self.runs[run].add(event);
    }

    /// The index of the last run, if that takes the event.
    fn last_run_for(&self, event: Event<'_>, watchers: &[WatcherId]) -> Option<usize> {
        let last = self.runs.len().checked_sub(1);
        last.filter(|run| self.runs[*run].takes(watchers, event.acl))
    }

    /// Adds an empty run that takes the event. Returns its index.
    fn begin_run(&mut self, watchers: Arc<[WatcherId]>, event: Event<'_>) -> usize {
        self.runs.push(Run {
            watchers,
            acl: event.acl.cloned(),
            frames: Vec::new(),
            count: 0,
            zxid: event.zxid,
        });
        self.runs.len() - 1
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
    fn add(&mut self, event: Event<'_>) {
        encode_notification(event.zxid, event.kind, event.path, &mut self.frames);
        self.count += 1;
        self.zxid = event.zxid;
    }

    fn goes_on_with(&self, next: &Self) -> bool {
        self.takes(&next.watchers, next.acl.as_ref())
    }

    /// Whether the run may get further events with these watchers and this access control list.
    fn takes(&self, watchers: &[WatcherId], acl: Option<&Arc<AccessList>>) -> bool {
        self.has_room(acl) && *self.watchers == *watchers
    }

    /// Whether the run may get further events of its watchers with this access control list.
    fn has_room(&self, acl: Option<&Arc<AccessList>>) -> bool {
        self.frames.len() < BURST && self.acl.as_ref().map(Arc::as_ptr) == acl.map(Arc::as_ptr)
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
    /// Returns the number of bytes that count towards a [`BURST`]; `None` if the client may not read the znodes.
    fn send(
        &self,
        (index, from): (usize, Mark),
        shared: Option<&Arc<SharedFrames>>,
        reader: &mut Reader<'_>,
        to: &mut Connection,
    ) -> Option<usize> {
        let (bytes, count) = match index.cmp(&from.run) {
            core::cmp::Ordering::Less => (self.frames.len(), self.count),
            core::cmp::Ordering::Equal => (from.bytes, from.count),
            core::cmp::Ordering::Greater => (0, 0),
        };
        let config = reader.config;
        let may_read = |acl| reader.may_read(acl, to.ids());
        if !self.acl.as_deref().is_none_or(may_read) {
            return None;
        }
        if count == self.count {
            return Some(0);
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
        Some(if counts { frames.bytes.len() } else { 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use alloc::format;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    /// Records one event for each list of watchers. An event's path is its number.
    fn recorded(lists: &[BTreeSet<u32>]) -> Events {
        let mut events = Events::default();
        for (number, list) in lists.iter().enumerate() {
            let watchers: Vec<_> = list.iter().copied().map(WatcherId).collect();
            let event = Event {
                zxid: Zxid(1),
                kind: EventType::NodeDeleted,
                path: &format!("/{number}"),
                acl: None,
            };
            events.record(event, &watchers);
        }
        events
    }

    /// Mostly the same watchers, with a few more or fewer. Some lists are short.
    fn list() -> impl Strategy<Value = BTreeSet<u32>> {
        let crowd = prop_oneof![4 => Just(0..20), 1 => Just(15..40), 3 => Just(0..0)];
        let lists = (crowd, btree_set(0..40u32, 0..3));
        let lists = lists.prop_map(|(crowd, few)| &crowd.collect::<BTreeSet<_>>() ^ &few);
        lists.prop_filter("an event has a watcher", |list| !list.is_empty())
    }

    proptest! {
        #[test]
        fn each_watcher_has_its_own_events_once_and_in_order(lists in vec(list(), 1..60)) {
            let events = recorded(&lists);
            for watcher in 0..40 {
                let mut expected = Vec::new();
                for (number, _) in lists.iter().enumerate().filter(|it| it.1.contains(&watcher)) {
                    encode_notification(Zxid(1), EventType::NodeDeleted, &format!("/{number}"), &mut expected);
                }
                let own = events.runs.iter().filter(|run| run.watchers.contains(&WatcherId(watcher)));
                let frames: Vec<u8> = own.flat_map(|run| run.frames.iter().copied()).collect();
                prop_assert_eq!(frames, expected);
            }
        }
    }

    #[test]
    fn watchers_of_one_subtree_after_another_are_listed_only_a_few_times() {
        let of_subtree = |crowd: core::ops::Range<u32>| {
            (5000..5300).map(move |own| crowd.clone().chain([own]).collect())
        };
        let lists: Vec<_> = [0..1000, 1000..1500]
            .into_iter()
            .flat_map(of_subtree)
            .collect();
        let events = recorded(&lists);
        let listed: usize = events.runs.iter().map(|run| run.watchers.len()).sum();
        assert!(listed < 15_000, "{listed}");
    }
}
