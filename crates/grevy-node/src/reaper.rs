//! Deletes containers that have lost their last child, and TTL znodes whose time is over. Source:
//! `ContainerManager`.

use crate::config::NodeConfig;
use crate::time::{Now, Time};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_tree::{EphemeralType, Tree, Znode};

/// Most znodes that one step of a search finds.
const AT_ONCE: usize = if cfg!(debug_assertions) { 2 } else { 256 };
/// Bytes of paths that end a step.
const PATHS_LEN: usize = 64 << 10;
/// Most znodes that a step looks at.
const LOOKS: usize = AT_ONCE * 16;
/// Time between two steps, in which the node serves others.
const PAUSE: Duration = Duration::from_millis(10);

/// Finds znodes to delete from time to time, a bounded number a minute.
#[derive(Debug)]
pub struct Reaper {
    interval: Duration,
    per_search: usize,
    never_used_ms: i64,
    due: Time,
    search: Search,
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
        let minutes = interval.as_secs_f64() / 60.0;
        Self {
            interval,
            per_search: ((f64::from(config.reap_per_minute) * minutes) as usize).max(1),
            never_used_ms: i64::try_from(config.reap_never_used.as_millis()).unwrap_or(i64::MAX),
            due: now + interval,
            search: Search::default(),
        }
    }

    /// When the next step of a search is due.
    pub fn due(&self) -> Time {
        self.due
    }

    /// Returns some of the paths that may be deleted, if a step of a search is due. They are checked
    /// again when their deletion is prepared.
    pub fn reap(&mut self, now: Now, tree: &Tree) -> Vec<Box<str>> {
        if now.time < self.due {
            return Vec::new();
        }
        let mut search = core::mem::take(&mut self.search);
        let most = AT_ONCE.min(self.per_search - search.found);
        let containers = tree.containers(search.containers);
        let mut znodes = containers.chain(tree.ttl_znodes(search.ttl_znodes));
        let (mut paths, mut len) = (Vec::new(), 0);
        for znode in znodes.by_ref().take(LOOKS) {
            let is_due = match znode.kind() {
                EphemeralType::Ttl(ttl) => {
                    search.ttl_znodes = znode.number() + 1;
                    is_expired(&znode, ttl, now.wall_ms)
                }
                _ => {
                    search.containers = znode.number() + 1;
                    self.is_abandoned(&znode, now.wall_ms)
                }
            };
            if is_due {
                let path = String::into_boxed_str(znode.path());
                len += path.len();
                paths.push(path);
            }
            if paths.len() == most || len >= PATHS_LEN {
                break;
            }
        }
        search.found += paths.len();
        let is_over = search.found == self.per_search || znodes.next().is_none();
        self.due = now.time + if is_over { self.interval } else { PAUSE };
        if !is_over {
            self.search = search;
        }
        paths
    }

    /// Whether a container has lost its last child, or has never had one for the configured time.
    fn is_abandoned(&self, znode: &Znode<'_>, wall_ms: i64) -> bool {
        if znode.child_count() > 0 {
            return false;
        }
        let stat = znode.persisted();
        stat.cversion > 0
            || (self.never_used_ms > 0 && wall_ms.saturating_sub(stat.mtime) > self.never_used_ms)
    }
}

fn is_expired(znode: &Znode<'_>, ttl: i64, wall_ms: i64) -> bool {
    znode.child_count() == 0 && wall_ms.saturating_sub(znode.persisted().mtime) > ttl
}
