//! The watchers of a session: which of them an event concerns, and which watches to set again on a
//! new connection. Source: `ZKWatchManager`.
//!
//! Paths are the server's. A server keeps one watch for each path and kind, however many watchers
//! there are here.

use grevy_proto::event::EventType;
use grevy_proto::watch::{self, WatchKind, WatcherType};
use grevy_proto::{OpCode, Zxid, path};
use std::collections::{BTreeMap, HashMap, HashSet};

/// Number of a watcher. The driver assigns the numbers, each only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WatcherId(pub u64);

impl WatcherId {
    /// The session's listener, which may watch many paths, and hears of each event once.
    pub const LISTENER: Self = Self(u64::MAX);
}

/// The watchers of one kind and path, in the order of their registration.
#[derive(Debug, Default)]
struct Watchers {
    /// Each watcher with the number of its registration. A removed one leaves a gap, so that the others need not move.
    slots: Vec<(u64, Option<WatcherId>)>,
    gaps: usize,
}

impl Watchers {
    fn iter(&self) -> impl Iterator<Item = WatcherId> + '_ {
        self.slots.iter().filter_map(|(_, watcher)| *watcher)
    }

    fn is_empty(&self) -> bool {
        self.slots.len() == self.gaps
    }

    /// Returns the number of the listener's registration.
    fn listener(&self) -> Option<u64> {
        let mut slots = self.slots.iter();
        let found = slots.find(|(_, watcher)| *watcher == Some(WatcherId::LISTENER));
        found.map(|(number, _)| *number)
    }

    /// Removes the watcher with this number of registration. Closes the gaps once they fill half of the slots.
    fn remove(&mut self, number: u64) {
        if let Ok(at) = self.slots.binary_search_by_key(&number, |slot| slot.0) {
            self.slots[at].1 = None;
            self.gaps += 1;
        }
        if 2 * self.gaps > self.slots.len() {
            self.slots.retain(|(_, watcher)| watcher.is_some());
            self.gaps = 0;
        }
    }
}

/// Watchers by kind and path.
#[derive(Debug, Default)]
pub struct Watches {
    /// One table for each [`WatchKind`], sorted so that the same history yields the same requests.
    tables: [BTreeMap<String, Watchers>; 5],
    /// Each watcher's kind, path and number of registration.
    places: HashMap<WatcherId, (WatchKind, String, u64)>,
    /// Number of the last registration.
    registered: u64,
    /// Watchers of persistent watches that must miss no event.
    gapless: HashSet<WatcherId>,
}

impl Watches {
    /// Registers a watcher if a request with the result `code` left a watch; returns whether it
    /// did.
    pub fn register(&mut self, watcher: WatcherId, kind: WatchKind, path: &str, code: i32) -> bool {
        let Some(kind) = kind.kept(code) else {
            return false;
        };
        let watchers = self.tables[kind as usize]
            .entry(path.to_owned())
            .or_insert_with(|| Watchers {
                // Most paths have one watcher.
                slots: Vec::with_capacity(1),
                gaps: 0,
            });
        self.registered += 1;
        if watcher != WatcherId::LISTENER {
            self.places
                .insert(watcher, (kind, path.to_owned(), self.registered));
        } else if watchers.listener().is_some() {
            return true;
        }
        watchers.slots.push((self.registered, Some(watcher)));
        true
    }

    /// Removes the listener's watches of a type from a path; returns their kinds.
    pub fn forget(&mut self, which: WatcherType, path: &str) -> Vec<WatchKind> {
        let mut forgotten = Vec::new();
        for kind in WatchKind::ALL {
            let table = &mut self.tables[kind as usize];
            let Some(watchers) = table.get_mut(path).filter(|_| which.includes(kind)) else {
                continue;
            };
            if let Some(number) = watchers.listener() {
                watchers.remove(number);
                forgotten.push(kind);
            }
            if watchers.is_empty() {
                table.remove(path);
            }
        }
        forgotten
    }

    /// Marks a watcher as one that must miss no event.
    pub fn without_gaps(&mut self, watcher: WatcherId) {
        self.gapless.insert(watcher);
    }

    /// Whether the watcher must miss no event.
    pub fn is_gapless(&self, watcher: WatcherId) -> bool {
        self.gapless.contains(&watcher)
    }

    /// Whether there is such a watcher.
    pub fn has_gapless(&self) -> bool {
        !self.gapless.is_empty()
    }

    /// Returns what these watchers watch, each path once.
    pub fn gapless(&self) -> impl Iterator<Item = (WatchKind, &str)> {
        let kinds = [WatchKind::Persistent, WatchKind::PersistentRecursive];
        kinds.into_iter().flat_map(|kind| {
            let watched = self.tables[kind as usize].iter();
            let watched = watched
                .filter(|(_, watchers)| watchers.iter().any(|watcher| self.is_gapless(watcher)));
            watched.map(move |(path, _)| (kind, path.as_str()))
        })
    }

    /// Returns all these watchers, in the order of their numbers.
    pub fn all_gapless(&self) -> Vec<WatcherId> {
        let mut all: Vec<_> = self.gapless.iter().copied().collect();
        all.sort_unstable();
        all
    }

    /// Returns those of these watchers that an event concerns.
    pub fn gapless_at(&self, event: EventType, path: &str) -> Vec<WatcherId> {
        let concerned = self.staying(event, path).into_iter();
        concerned
            .filter(|watcher| self.is_gapless(*watcher))
            .collect()
    }

    /// Returns the watchers of persistent watches that an event concerns.
    fn staying(&self, event: EventType, path: &str) -> Vec<WatcherId> {
        let watchers = |kind: WatchKind, path: &str| {
            let watchers = self.tables[kind as usize].get(path);
            watchers.into_iter().flat_map(Watchers::iter)
        };
        let mut staying: Vec<_> = watchers(WatchKind::Persistent, path).collect();
        if event != EventType::NodeChildrenChanged {
            for path in path::upwards(path) {
                staying.extend(watchers(WatchKind::PersistentRecursive, path));
            }
        }
        staying
    }

    /// Returns the watchers that an event concerns, and whether the event used up their watches.
    pub fn fire(&mut self, event: EventType, path: &str) -> Vec<(WatcherId, bool)> {
        let mut fired = Vec::new();
        for kind in WatchKind::used_up_by(event) {
            let watchers = self.tables[*kind as usize].remove(path).unwrap_or_default();
            for watcher in watchers.iter() {
                self.places.remove(&watcher);
                fired.push((watcher, true));
            }
        }
        let staying = self.staying(event, path).into_iter();
        fired.extend(staying.map(|watcher| (watcher, false)));
        fired
    }

    /// Removes a watcher. If it was the last of its kind there, returns what it watched.
    pub fn remove(&mut self, watcher: WatcherId) -> Option<(WatchKind, String)> {
        self.gapless.remove(&watcher);
        let (kind, path, number) = self.places.remove(&watcher)?;
        let table = &mut self.tables[kind as usize];
        let watchers = table.get_mut(&path)?;
        watchers.remove(number);
        if !watchers.is_empty() {
            return None;
        }
        table.remove(&path);
        Some((kind, path))
    }

    /// Removes all watchers of a type from a path.
    pub fn remove_all(&mut self, which: WatcherType, path: &str) -> Vec<WatcherId> {
        let mut removed = Vec::new();
        for kind in WatchKind::ALL
            .into_iter()
            .filter(|kind| which.includes(*kind))
        {
            let watchers = self.tables[kind as usize].remove(path).unwrap_or_default();
            removed.extend(watchers.iter());
        }
        for watcher in &removed {
            self.places.remove(watcher);
            self.gapless.remove(watcher);
        }
        removed
    }

    /// Removes all watchers, at the end of the session.
    pub fn clear(&mut self) -> Vec<WatcherId> {
        let tables = std::mem::take(&mut self.tables);
        self.places.clear();
        self.gapless.clear();
        let all = tables.iter().flat_map(BTreeMap::values);
        all.flat_map(Watchers::iter).collect()
    }

    /// Whether exactly this path has a watcher of a kind that `which` includes.
    pub fn is_watched(&self, path: &str, which: WatcherType) -> bool {
        let mut kinds = WatchKind::ALL.into_iter();
        kinds.any(|kind| which.includes(kind) && self.tables[kind as usize].contains_key(path))
    }

    /// Returns the watchers of persistent watches that may miss events.
    pub fn persistent(&self) -> impl Iterator<Item = WatcherId> + '_ {
        let kinds = [WatchKind::Persistent, WatchKind::PersistentRecursive];
        let tables = kinds.into_iter().map(|kind| &self.tables[kind as usize]);
        let all = tables.flat_map(BTreeMap::values).flat_map(Watchers::iter);
        all.filter(|watcher| !self.is_gapless(*watcher))
    }

    /// Returns the requests that set all watches again on a new connection, each with its record.
    /// Leaves out watches that only watchers without gaps have. The client has seen everything up to
    /// `last_zxid`.
    pub fn set_again(&self, last_zxid: Zxid) -> Vec<(OpCode, Vec<u8>)> {
        let kinds = WatchKind::ALL.into_iter();
        let watches = kinds.flat_map(|kind| {
            let watched = self.tables[kind as usize].iter();
            let watched = watched
                .filter(|(_, watchers)| watchers.iter().any(|watcher| !self.is_gapless(watcher)));
            watched.map(move |(path, _)| (kind, path.as_str()))
        });
        watch::set_again(watches, last_zxid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use EventType::*;
    use WatchKind::*;

    #[test]
    fn events_fire_matching_watches_and_use_up_one_shot_ones() {
        // Columns: (kind, path, result of the request), event, its path, [fires at first, fires
        // again].
        for ((kind, path, code), event, at, fires) in [
            ((Data, "/a", 0), NodeDataChanged, "/a", [true, false]),
            ((Data, "/a", 0), NodeDeleted, "/a", [true, false]),
            ((Data, "/a", 0), NodeChildrenChanged, "/a", [false, false]),
            ((Data, "/a", -101), NodeCreated, "/a", [false, false]),
            ((Exists, "/a", -101), NodeCreated, "/a", [true, false]),
            ((Exists, "/a", 0), NodeDeleted, "/a", [true, false]),
            ((Child, "/a", 0), NodeChildrenChanged, "/a", [true, false]),
            ((Child, "/a", 0), NodeDeleted, "/a", [true, false]),
            ((Child, "/a", -102), NodeDeleted, "/a", [false, false]),
            (
                (Persistent, "/a", 0),
                NodeChildrenChanged,
                "/a",
                [true, true],
            ),
            ((Persistent, "/a", 0), NodeCreated, "/a/b", [false, false]),
            (
                (PersistentRecursive, "/a", 0),
                NodeCreated,
                "/a/b/c",
                [true, true],
            ),
            (
                (PersistentRecursive, "/", 0),
                NodeCreated,
                "/a",
                [true, true],
            ),
            (
                (PersistentRecursive, "/a", 0),
                NodeChildrenChanged,
                "/a",
                [false, false],
            ),
            (
                (PersistentRecursive, "/a", 0),
                NodeCreated,
                "/ab",
                [false, false],
            ),
        ] {
            let mut watches = Watches::default();
            watches.register(WatcherId(1), kind, path, code);
            let mut fire = || !watches.fire(event, at).is_empty();
            assert_eq!([fire(), fire()], fires, "{kind:?} {path} {event:?} {at}");
        }
    }

    #[test]
    fn the_last_watcher_of_a_kind_takes_the_watch_with_it() {
        let mut watches = Watches::default();
        watches.register(WatcherId(1), Data, "/a", 0);
        watches.register(WatcherId(2), Exists, "/a", 0);
        watches.register(WatcherId(3), Persistent, "/a", 0);
        assert_eq!(watches.remove(WatcherId(1)), None);
        assert_eq!(watches.remove(WatcherId(2)), Some((Data, "/a".to_owned())));
        assert_eq!(watches.remove(WatcherId(2)), None);
        assert!(watches.is_watched("/a", WatcherType::Any));
        assert!(!watches.is_watched("/a", WatcherType::Data));
        assert_eq!(watches.remove_all(WatcherType::Any, "/a"), [WatcherId(3)]);
        assert!(watches.set_again(Zxid(1)).is_empty());
    }
}
