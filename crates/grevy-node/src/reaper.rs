//! Deletes containers that have lost their last child, and TTL znodes whose time is over. Source:
//! `ContainerManager`.

use crate::config::NodeConfig;
use crate::node::Node;
use crate::request::{Asker, Request};
use crate::time::{Now, Time};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::{Encode, OpCode, SessionId, Zxid};
use grevy_tree::{EphemeralType, Tree, Znode};

/// Most znodes that one step of a search finds.
const AT_ONCE: usize = if cfg!(debug_assertions) { 2 } else { 256 };
/// Bytes of paths that end a step.
const PATHS_LEN: usize = 64 << 10;
/// Watch events that end a step, and bytes of data. Later writes wait some milliseconds for either. Small in builds with assertions, for tests.
const EVENTS: usize = if cfg!(debug_assertions) { 500 } else { 16_000 };
const DATA_LEN: usize = if cfg!(debug_assertions) {
    256 << 10
} else {
    16 << 20
};
/// Most znodes that a step looks at.
const LOOKS: usize = AT_ONCE * 16;
/// Time between two steps, in which the node serves others.
const PAUSE: Duration = Duration::from_millis(10);
/// Time between two steps while a follower lags. This still allows six times the default number of deletions.
const LONG_PAUSE: Duration = Duration::from_millis(250);
const MINUTE: Duration = Duration::from_secs(60);

/// Finds znodes to delete from time to time, a bounded number a minute.
#[derive(Debug)]
pub struct Reaper {
    interval: Duration,
    per_search: usize,
    never_used_ms: i64,
    due: Time,
    search: Search,
    /// Whether a search begins with the TTL znodes. The kinds take turns when there is more to delete than allowed.
    ttl_first: bool,
    /// The node's newest transaction after the last step that found something.
    proposed: Zxid,
}

/// How far a search has come.
#[derive(Debug, Default)]
struct Search {
    /// How many znodes it has found.
    found: usize,
    /// The numbers from which on containers and TTL znodes are yet to be looked at.
    containers: u32,
    ttl_znodes: u32,
}

impl Reaper {
    /// Creates a reaper that searches for the first time one interval after `now`.
    pub fn new(config: &NodeConfig, now: Time) -> Self {
        let interval = config.reap_interval.max(Duration::from_millis(1));
        let minutes = interval.min(MINUTE).div_duration_f64(MINUTE);
        Self {
            interval,
            per_search: ((f64::from(config.reap_per_minute) * minutes) as usize).max(1),
            never_used_ms: i64::try_from(config.reap_never_used.as_millis()).unwrap_or(i64::MAX),
            due: now + interval,
            search: Search::default(),
            ttl_first: false,
            proposed: Zxid::ZERO,
        }
    }

    /// When the next step of a search is due.
    pub fn due(&self) -> Time {
        self.due
    }

    /// Returns some of the paths that may be deleted, as one step of a search. They are checked
    /// again when their deletion is prepared. `events` tells how many events a deletion causes.
    fn step(&mut self, now: Now, tree: &Tree, events: impl Fn(&str) -> usize) -> Vec<Box<str>> {
        let mut search = core::mem::take(&mut self.search);
        let most = AT_ONCE.min(self.per_search - search.found);
        let containers = tree.containers(search.containers);
        let ttl_znodes = |is_here: bool| {
            let znodes = is_here.then(|| tree.ttl_znodes(search.ttl_znodes));
            znodes.into_iter().flatten()
        };
        let [before, after] = [self.ttl_first, !self.ttl_first].map(ttl_znodes);
        let mut znodes = before.chain(containers).chain(after);
        let (mut paths, mut len, mut told, mut freed) = (Vec::new(), 0, 0, 0);
        // The next search goes on here if this one may find no more. A kind that was searched to its end begins anew then.
        let mut next = Search::default();
        for znode in znodes.by_ref().take(LOOKS) {
            let is_due = match znode.kind() {
                EphemeralType::Ttl(ttl) => {
                    search.ttl_znodes = znode.number() + 1;
                    next.ttl_znodes = search.ttl_znodes;
                    next.containers = if self.ttl_first { search.containers } else { 0 };
                    is_expired(&znode, ttl, now.wall_ms)
                }
                _ => {
                    search.containers = znode.number() + 1;
                    next.containers = search.containers;
                    next.ttl_znodes = if self.ttl_first { 0 } else { search.ttl_znodes };
                    self.is_abandoned(&znode, now.wall_ms)
                }
            };
            if is_due {
                let path = String::into_boxed_str(znode.path());
                len += path.len();
                told += events(&path);
                freed += znode.data_len();
                paths.push(path);
            }
            if paths.len() == most || len >= PATHS_LEN || told >= EVENTS || freed >= DATA_LEN {
                break;
            }
        }
        search.found += paths.len();
        self.due = now.time + self.interval;
        if search.found == self.per_search {
            (self.search, self.ttl_first) = (next, !self.ttl_first);
            self.due = now.time + self.interval.min(MINUTE);
        } else if znodes.next().is_some() {
            (self.search, self.due) = (search, now.time + PAUSE);
        }
        paths
    }

    /// Whether a container has lost its last child, or has never had one for the configured time.
    fn is_abandoned(&self, znode: &Znode<'_>, wall_ms: i64) -> bool {
        if znode.child_count() > 0 {
            return false;
        }
        let stat = znode.persisted();
        // The counter wraps around.
        stat.cversion != 0
            || (self.never_used_ms > 0 && wall_ms.saturating_sub(stat.mtime) > self.never_used_ms)
    }
}

impl Node {
    /// Does the next step of the reaper, if that is due. Its deletions pass the limits for clients' writes, and
    /// therefore wait for the last step's and for followers that lag. `events`: see [`Reaper::step`].
    pub(crate) fn reap(&mut self, now: Now, tree: &Tree, events: impl Fn(&str) -> usize) {
        if now.time < self.reaper.due {
            return;
        }
        // A later leader may have taken the last deletions back.
        if self.applied < self.reaper.proposed.min(self.queued) {
            self.reaper.due = now.time + PAUSE;
            return;
        }
        for path in self.reaper.step(now, tree, events) {
            if !self.pending.keeps(tree, &path) {
                continue;
            }
            let delete = Request::own(SessionId::NONE, OpCode::DeleteContainer, path.to_bytes());
            self.decide(now, tree, Asker::Node, &delete);
            self.reaper.proposed = self.queued;
        }
        if self.slows_writers() {
            self.reaper.due = self.reaper.due.max(now.time + LONG_PAUSE);
        }
    }
}

fn is_expired(znode: &Znode<'_>, ttl: i64, wall_ms: i64) -> bool {
    znode.child_count() == 0 && wall_ms.saturating_sub(znode.persisted().mtime) > ttl
}
