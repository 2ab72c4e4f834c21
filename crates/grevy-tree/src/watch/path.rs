//! Watched paths, each stored once with its watches.

use super::{Modes, WatcherId};
use crate::index::{Index, shorten};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hasher};
use core::slice;
use foldhash::fast::FixedState;

/// The number of a watched path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct PathId(u32);

/// One watcher's watches on one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Watch {
    pub(super) watcher: WatcherId,
    pub(super) modes: Modes,
}

/// The watches on a path, in ascending order of watchers. A single watcher, the usual case, needs
/// no allocation.
#[derive(Debug)]
pub(super) enum Watches {
    One(Watch),
    Many(Vec<Watch>),
}

struct Watched {
    path: Box<str>,
    watches: Watches,
    recursive: u32,
    /// The hash under which the index has the path.
    hash: u32,
}

/// Watched paths by number, and numbers by path.
pub(super) struct Paths {
    watched: Vec<Watched>,
    /// Unused numbers.
    free: Vec<PathId>,
    index: Index,
    /// The numbers of recursively watched paths, by their [`hashes`], and how many there are.
    recursive: Index,
    recursive_count: usize,
    hasher: FixedState,
}

impl Paths {
    pub(super) fn new(hasher: FixedState) -> Self {
        Self {
            watched: Vec::new(),
            free: Vec::new(),
            index: Index::default(),
            recursive: Index::default(),
            recursive_count: 0,
            hasher,
        }
    }

    pub(super) fn find(&self, path: &str) -> Option<PathId> {
        self.find_hashed(self.hash(path), path)
    }

    fn hash(&self, path: &str) -> u32 {
        shorten(self.hasher.hash_one(path))
    }

    fn find_hashed(&self, hash: u32, path: &str) -> Option<PathId> {
        let is_it = |id| self.path(PathId(id)) == path;
        self.index.find(hash, is_it).map(PathId)
    }

    /// Returns the path's number. A new path has no watches yet; the caller must add one.
    pub(super) fn intern(&mut self, path: &str) -> PathId {
        let hash = self.hash(path);
        if let Some(id) = self.find_hashed(hash, path) {
            return id;
        }
        let id = self.free.pop().unwrap_or_else(|| {
            let id = PathId(self.watched.len() as u32);
            self.watched.push(Watched::default());
            id
        });
        let new = &mut self.watched[id.0 as usize];
        (new.path, new.hash) = (path.into(), hash);
        self.index.insert(hash, id.0);
        id
    }

    pub(super) fn path(&self, id: PathId) -> &str {
        &self.watched[id.0 as usize].path
    }

    pub(super) fn watches(&self, id: PathId) -> &Watches {
        &self.watched[id.0 as usize].watches
    }

    pub(super) fn watches_mut(&mut self, id: PathId) -> &mut Watches {
        &mut self.watched[id.0 as usize].watches
    }

    /// The ancestors of `path` that are watched recursively. Reads each byte of the path once,
    /// however deep it is.
    pub(super) fn recursive_above(&self, path: &str) -> impl Iterator<Item = PathId> {
        let is_searched = self.recursive_count > 0 && path != "/";
        let path = if is_searched { path } else { "" };
        let ancestors = hashes(&self.hasher, path).filter(|(end, _)| *end < path.len());
        ancestors.filter_map(move |(end, hash)| {
            let ancestor = if end == 0 { "/" } else { &path[..end] };
            let is_it = |id| self.path(PathId(id)) == ancestor;
            self.recursive.find(hash, is_it).map(PathId)
        })
    }

    /// The number of paths that are watched recursively.
    #[cfg(test)]
    pub(super) fn recursive_count(&self) -> usize {
        self.recursive_count
    }

    /// The number of recursive watches on a path.
    pub(super) fn recursive_at(&self, id: PathId) -> usize {
        self.watched[id.0 as usize].recursive as usize
    }

    /// Updates the number of recursive watches on a path.
    pub(super) fn add_recursive(&mut self, id: PathId, more: usize, less: usize) {
        let watched = &mut self.watched[id.0 as usize];
        let before = watched.recursive;
        let after = before + more as u32 - less as u32;
        watched.recursive = after;
        if (before == 0) == (after == 0) {
            return;
        }
        let hash = whole_hash(&self.hasher, &watched.path);
        if before == 0 {
            self.recursive.insert(hash, id.0);
            self.recursive_count += 1;
        } else {
            self.recursive.remove(hash, id.0);
            self.recursive_count -= 1;
        }
    }

    pub(super) fn free_if_unwatched(&mut self, id: PathId) {
        if !self.watches(id).as_slice().is_empty() {
            return;
        }
        let watched = core::mem::take(&mut self.watched[id.0 as usize]);
        self.index.remove(watched.hash, id.0);
        self.free.push(id);
    }

    /// All watched paths, in arbitrary order.
    #[cfg(test)]
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Watches)> {
        self.slice(0, usize::MAX).into_iter().flatten()
    }

    /// The watched paths among `most` numbers from `from` on. `None`: there are no such numbers.
    pub(super) fn slice(
        &self,
        from: usize,
        most: usize,
    ) -> Option<impl Iterator<Item = (&str, &Watches)>> {
        let slice = self.watched.get(from..).filter(|rest| !rest.is_empty())?;
        let slice = slice.iter().take(most);
        let watched = slice.filter(|watched| !watched.watches.as_slice().is_empty());
        Some(watched.map(|watched| (&*watched.path, &watched.watches)))
    }
}

/// Hashes a path and all its ancestors in one pass, the root first. Returns each length with its
/// hash; the root's length is 0.
fn hashes(hasher: &FixedState, path: &str) -> impl Iterator<Item = (usize, u32)> {
    let mut state = hasher.build_hasher();
    let mut end = 0;
    // Searching for a character takes three times as long if the names are short.
    let names = path.as_bytes().split(|byte| *byte == b'/');
    names.enumerate().map(move |(n, name)| {
        end += name.len() + usize::from(n > 0);
        state.write(name);
        (end, shorten(state.finish()))
    })
}

fn whole_hash(hasher: &FixedState, path: &str) -> u32 {
    let path = if path == "/" { "" } else { path };
    hashes(hasher, path).last().map_or(0, |(_, hash)| hash)
}

impl Default for Watched {
    fn default() -> Self {
        Self {
            path: Box::default(),
            watches: Watches::Many(Vec::new()),
            recursive: 0,
            hash: 0,
        }
    }
}

impl Watches {
    pub(super) fn as_slice(&self) -> &[Watch] {
        match self {
            Self::One(watch) => slice::from_ref(watch),
            Self::Many(watches) => watches,
        }
    }

    pub(super) fn as_mut_slice(&mut self) -> &mut [Watch] {
        match self {
            Self::One(watch) => slice::from_mut(watch),
            Self::Many(watches) => watches,
        }
    }

    /// The modes of a watcher; 0 if it does not watch this path.
    pub(super) fn get(&self, watcher: WatcherId) -> Modes {
        let watches = self.as_slice();
        watches
            .binary_search_by_key(&watcher, |watch| watch.watcher)
            .map_or(0, |at| watches[at].modes)
    }

    /// Sets the modes of a watcher; 0 removes it.
    pub(super) fn set(&mut self, watcher: WatcherId, modes: Modes) {
        let slice = self.as_slice();
        let found = slice.binary_search_by_key(&watcher, |watch| watch.watcher);
        let watch = Watch { watcher, modes };
        match (found, modes, &mut *self) {
            (Err(_), 0, _) => {}
            (Ok(at), 0, Self::Many(watches)) if watches.len() > 1 => {
                watches.remove(at);
            }
            (Ok(_), 0, _) => *self = Self::Many(Vec::new()),
            (Ok(at), _, _) => {
                if let Some(old) = self.as_mut_slice().get_mut(at) {
                    *old = watch;
                }
            }
            (Err(_), _, Self::Many(watches)) if watches.is_empty() => *self = Self::One(watch),
            (Err(at), _, Self::Many(watches)) => watches.insert(at, watch),
            (Err(at), _, Self::One(other)) => {
                let mut both = Vec::from([*other]);
                both.insert(at, watch);
                *self = Self::Many(both);
            }
        }
    }

    /// Removes entries without modes.
    pub(super) fn drop_empty(&mut self) {
        match self {
            Self::One(watch) if watch.modes == 0 => *self = Self::Many(Vec::new()),
            Self::One(_) => {}
            Self::Many(watches) => watches.retain(|watch| watch.modes != 0),
        }
    }
}
