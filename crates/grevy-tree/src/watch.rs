//! Watches: the znodes that connections want to hear about. Source: `WatchManager`, `DataTree`.
//!
//! The Java server has one table for data watches and one for child watches. Here, each path
//! is stored once, with all its watches. The caller that delivers an event checks whether its receiver
//! may READ the znode.

mod above;
mod catch_up;
mod crowd;
mod forecast;
mod leaving;
mod memory;
mod merge;
mod pages;
mod path;
mod path_set;
mod report;
mod watcher_set;
mod watches;

pub use catch_up::CatchUp;
pub use grevy_proto::watch::WatcherType;
pub use leaving::Leaving;
pub use report::WatchedPaths;

use crate::change::ChangeKind;
use above::Above;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use foldhash::fast::FixedState;
use grevy_proto::event::EventType;
use grevy_proto::path::split_last;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use memory::Share;
use merge::merge;
use pages::PathId;
use path::Paths;
use path_set::PathSet;

/// The id of a connection that watches. Once the connection has no watches left, the id may be
/// reused for another connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatcherId(pub u32);

/// The kind of a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WatchMode {
    /// Set by exists or getData: fires once, for the znode itself.
    Data,
    /// Set by getChildren: fires once, for changes of the children or the znode's deletion.
    Child,
    /// Set by addWatch: fires for both of these until it is removed.
    Persistent,
    /// Set by addWatch: fires for the znode and everything below, but not for changes of children.
    PersistentRecursive,
}

impl WatchMode {
    /// Decodes the mode of addWatch (`ZooDefs.AddWatchModes`).
    pub fn from_wire(mode: i32) -> Option<Self> {
        match mode {
            0 => Some(Self::Persistent),
            1 => Some(Self::PersistentRecursive),
            _ => None,
        }
    }

    fn bits(self) -> Modes {
        match self {
            Self::Data => DATA,
            Self::Child => CHILD,
            Self::Persistent => PERSISTENT,
            Self::PersistentRecursive => RECURSIVE,
        }
    }
}

/// The modes that a type in checkWatches and removeWatches covers.
fn modes_of(which: WatcherType) -> Modes {
    match which {
        WatcherType::Children => CHILD,
        WatcherType::Data => DATA,
        WatcherType::Any => ALL,
        WatcherType::Persistent => PERSISTENT,
        WatcherType::PersistentRecursive => RECURSIVE,
    }
}

/// A set of the bits below: all watches of one watcher on one path.
type Modes = u8;

const DATA: Modes = 1;
const CHILD: Modes = 2;
const PERSISTENT: Modes = 4;
const RECURSIVE: Modes = 8;
const ALL: Modes = DATA | CHILD | PERSISTENT | RECURSIVE;
/// Modes that the Java server keeps in its table of data watches, and those in its table of child
/// watches.
const IN_DATA_TABLE: Modes = DATA | PERSISTENT | RECURSIVE;
const IN_CHILD_TABLE: Modes = CHILD | PERSISTENT;

/// Paths longer than this count as long, in bytes. Programs have no need for them.
pub const LONG_PATH: usize = 1 << 10;

type Watchers = HashMap<WatcherId, Watched, FixedState>;

/// The paths that one watcher watches.
struct Watched {
    paths: PathSet,
    /// Bytes of the long ones.
    long: usize,
    share: Share,
}

/// All watches of a server's connections.
pub struct WatchTable {
    /// The watched paths, each with its watchers in ascending order.
    paths: Paths,
    /// The paths that each watcher watches.
    watchers: Watchers,
    /// The number of entries that the Java server would have in each of its tables.
    in_data_table: usize,
    in_child_table: usize,
    /// The number of persistent and recursive watches.
    lasting: usize,
    /// The number of persistent watches on each path that has any. A hash table would move all of them when it grows.
    persistent: BTreeMap<PathId, usize>,
    /// The number of watchers of all paths together.
    entries: usize,
    /// Bytes of the shares of all watchers that are [leaving](Leaving).
    leaving: usize,
    /// The number of entries that changes have looked at.
    examined: usize,
    /// Memory for the watchers of an event; empty between two changes.
    hearers: Vec<WatcherId>,
    /// Dropped whenever a recursive watch comes or goes.
    above: Option<Above>,
}

impl WatchTable {
    /// Creates an empty table. `hash_seed`: random, new for each process, so that strangers cannot
    /// choose paths that collide.
    pub fn new(hash_seed: u64) -> Self {
        let hasher = FixedState::with_seed(hash_seed);
        Self {
            paths: Paths::new(hasher.clone()),
            watchers: HashMap::with_hasher(hasher),
            in_data_table: 0,
            in_child_table: 0,
            lasting: 0,
            persistent: BTreeMap::new(),
            entries: 0,
            leaving: 0,
            examined: 0,
            hearers: Vec::new(),
            above: None,
        }
    }

    /// The number of watches, counted as the Java server does: per watcher and path, one for data
    /// and one for children.
    pub fn count(&self) -> usize {
        self.in_data_table + self.in_child_table
    }

    /// Counts the watches that changes have looked at, also those that got no event. The number wraps around.
    pub fn examined(&self) -> usize {
        self.examined
    }

    /// Sets a watch. Returns `false` if it was already set.
    pub fn add(&mut self, watcher: WatcherId, path: &str, mode: WatchMode) -> bool {
        let owner = || match self.watchers.get(&watcher) {
            Some(watched) if watched.share.paths >= pages::PAGE => pages::Owner::Large,
            _ => pages::Owner::Small,
        };
        let id = self.paths.intern(path, owner);
        let watches = self.paths.watches_mut(id);
        let old = watches.get(watcher);
        let new = old | mode.bits();
        if new == old {
            return false;
        }
        watches.set(watcher, new);
        if old == 0 {
            let watched = self.watchers.entry(watcher).or_insert(Watched {
                paths: PathSet::One(id),
                long: 0,
                share: Share::default(),
            });
            watched.paths.insert(id);
            watched.long += long(path.len());
            watched.share.paths += 1;
            watched.share.text += path.len();
        }
        self.account(id, old, new);
        true
    }

    /// Whether the watcher has such a watch.
    pub fn contains(&self, watcher: WatcherId, path: &str, kind: WatcherType) -> bool {
        self.paths
            .find(path)
            .is_some_and(|id| self.paths.watches(id).get(watcher) & modes_of(kind) != 0)
    }

    /// Bytes of the [long paths](LONG_PATH) that the watcher watches.
    pub fn long_paths(&self, watcher: WatcherId) -> usize {
        self.watchers.get(&watcher).map_or(0, |it| it.long)
    }

    /// Removes a watch. Returns `false` if there was none.
    pub fn remove(&mut self, watcher: WatcherId, path: &str, kind: WatcherType) -> bool {
        let Some(id) = self.paths.find(path) else {
            return false;
        };
        let watches = self.paths.watches_mut(id);
        let old = watches.get(watcher);
        let new = old & !modes_of(kind);
        if new == old {
            return false;
        }
        watches.set(watcher, new);
        if new == 0 {
            self.forget(watcher, id);
        }
        self.account(id, old, new);
        self.paths.free_if_unwatched(id);
        true
    }

    /// Triggers the watches for a change of the znode `path`: calls `emit` with the watcher, the
    /// event and the event's path. Removes watches that fire once, whether or not the event is
    /// delivered.
    ///
    /// Events of the znode come before those of its parent, and equal events come in ascending
    /// order of watchers. A watcher gets one event for a deletion, even if it watches data and
    /// children.
    pub fn trigger(
        &mut self,
        kind: ChangeKind,
        path: &str,
        emit: &mut dyn FnMut(WatcherId, EventType, &str),
    ) {
        self.trigger_each(kind, path, &mut |watchers, event, path| {
            for watcher in watchers {
                emit(*watcher, event, path);
            }
        });
    }

    /// Like [`WatchTable::trigger`], but calls `emit` once for each event, with all its watchers.
    pub fn trigger_together(
        &mut self,
        kind: ChangeKind,
        path: &str,
        emit: &mut dyn FnMut(Vec<WatcherId>, EventType, &str),
    ) {
        self.trigger_each(kind, path, &mut |watchers, event, path| {
            emit(watchers.to_vec(), event, path);
        });
    }

    /// Like [`WatchTable::trigger_together`], without new memory for each event.
    pub fn trigger_each(
        &mut self,
        kind: ChangeKind,
        path: &str,
        emit: &mut dyn FnMut(&[WatcherId], EventType, &str),
    ) {
        if self.watchers.is_empty() {
            return;
        }
        let (event, wanted) = match kind {
            ChangeKind::Created => (EventType::NodeCreated, IN_DATA_TABLE),
            ChangeKind::DataChanged => (EventType::NodeDataChanged, IN_DATA_TABLE),
            ChangeKind::Deleted => (EventType::NodeDeleted, IN_DATA_TABLE | IN_CHILD_TABLE),
        };
        let mut hearers = core::mem::take(&mut self.hearers);
        self.watchers_above(path, &mut hearers);
        let is_watched_above = !hearers.is_empty();
        if let Some(id) = self.paths.find(path)
            && self.fire(id, wanted, &mut hearers)
            && is_watched_above
        {
            hearers = merge(&hearers);
        }
        if !hearers.is_empty() {
            emit(&hearers, event, path);
        }
        hearers.clear();
        if kind != ChangeKind::DataChanged
            && let Some(parent) = parent(path)
            && let Some(id) = self.paths.find(parent)
            && self.fire(id, IN_CHILD_TABLE, &mut hearers)
        {
            emit(&hearers, EventType::NodeChildrenChanged, parent);
        }
        hearers.clear();
        self.hearers = hearers;
    }

    /// Adds the path's watchers with a mode in `wanted` to `hearers`, and removes those of the
    /// watches that fire once. Returns whether there are such watchers.
    fn fire(&mut self, id: PathId, wanted: Modes, hearers: &mut Vec<WatcherId>) -> bool {
        let before = hearers.len();
        let examined = self.paths.watches(id).append(wanted, hearers);
        self.examined = self.examined.wrapping_add(examined);
        let has_fired = hearers.len() > before;
        if has_fired {
            self.spend(id, wanted & (DATA | CHILD));
        }
        has_fired
    }

    /// Removes the watches with a mode in `spent` from a path.
    fn spend(&mut self, id: PathId, spent: Modes) {
        let len = self.paths.path(id).len();
        self.paths.watches_mut(id).take(spent, |watcher, old, new| {
            self.in_data_table -= lost(old, new, IN_DATA_TABLE);
            self.in_child_table -= lost(old, new, IN_CHILD_TABLE);
            if new == 0 {
                self.entries -= 1;
                forget(&mut self.watchers, watcher, id, len);
            }
        });
        self.paths.free_if_unwatched(id);
    }

    /// Updates the counts when an entry's bits change.
    fn account(&mut self, id: PathId, old: Modes, new: Modes) {
        self.entries = self.entries + lost(new, old, ALL) - lost(old, new, ALL);
        self.in_data_table += lost(new, old, IN_DATA_TABLE);
        self.in_data_table -= lost(old, new, IN_DATA_TABLE);
        self.in_child_table += lost(new, old, IN_CHILD_TABLE);
        self.in_child_table -= lost(old, new, IN_CHILD_TABLE);
        let (more, less) = (lost(new, old, RECURSIVE), lost(old, new, RECURSIVE));
        self.paths.add_recursive(id, more, less);
        self.above.take_if(|_| more != less);
        self.lasting = self.lasting + more - less;
        let (more, less) = (lost(new, old, PERSISTENT), lost(old, new, PERSISTENT));
        self.add_persistent(id, more, less);
        self.lasting = self.lasting + more - less;
    }

    fn forget(&mut self, watcher: WatcherId, id: PathId) {
        let len = self.paths.path(id).len();
        forget(&mut self.watchers, watcher, id, len);
    }
}

/// Removes a path of `len` bytes from those of a watcher.
fn forget(watchers: &mut Watchers, watcher: WatcherId, id: PathId, len: usize) {
    if let Entry::Occupied(mut entry) = watchers.entry(watcher) {
        let watched = entry.get_mut();
        watched.long -= long(len);
        watched.share.paths -= 1;
        watched.share.text -= len;
        if !watched.paths.remove(id) {
            entry.remove();
        }
    }
}

/// Returns the length of a path if it is long, otherwise 0.
pub(crate) fn long(len: usize) -> usize {
    if len > LONG_PATH { len } else { 0 }
}

/// Returns 1 if `old` had any bit of `table` and `new` has none, otherwise 0.
fn lost(old: Modes, new: Modes, table: Modes) -> usize {
    usize::from(old & table != 0 && new & table == 0)
}

/// Returns the parent's path, if any. Clients may watch any string, also malformed paths.
fn parent(path: &str) -> Option<&str> {
    match split_last(path)? {
        ("", "") => None,
        ("", _) => Some("/"),
        (parent, _) => Some(parent),
    }
}

#[cfg(test)]
mod tests;
