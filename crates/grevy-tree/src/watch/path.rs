//! Finds watched paths, each stored once with its watches.

use super::memory::PATH;
use super::pages::{Owner, Pages, PathId};
use super::watches::Watches;
use crate::index::{Index, shorten};
use core::hash::{BuildHasher, Hasher};
use foldhash::fast::FixedState;

/// Watched paths by number, and numbers by path.
pub(super) struct Paths {
    pages: Pages,
    index: Index,
    /// The numbers of recursively watched paths, by their [`hashes`], and how many there are.
    recursive: Index,
    recursive_count: usize,
    hasher: FixedState,
}

impl Paths {
    pub(super) fn new(hasher: FixedState) -> Self {
        Self {
            pages: Pages::default(),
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
    pub(super) fn intern(&mut self, path: &str, owner: impl FnOnce() -> Owner) -> PathId {
        let hash = self.hash(path);
        if let Some(id) = self.find_hashed(hash, path) {
            return id;
        }
        let id = self.pages.insert(path, hash, owner());
        self.index.insert(hash, id.0);
        id
    }

    pub(super) fn path(&self, id: PathId) -> &str {
        self.pages.path(id)
    }

    pub(super) fn watches(&self, id: PathId) -> &Watches {
        &self.pages.entry(id).watches
    }

    /// The watches under a number that may no longer be in use.
    pub(super) fn watches_if_any(&self, id: PathId) -> Option<&Watches> {
        let watches = self.pages.get(id).map(|entry| &entry.watches);
        watches.filter(|watches| !watches.is_empty())
    }

    pub(super) fn watches_mut(&mut self, id: PathId) -> &mut Watches {
        &mut self.pages.entry_mut(id).watches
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
        self.pages.entry(id).recursive as usize
    }

    /// Updates the number of recursive watches on a path.
    pub(super) fn add_recursive(&mut self, id: PathId, more: usize, less: usize) {
        let watched = self.pages.entry_mut(id);
        let before = watched.recursive;
        let after = before + more as u32 - less as u32;
        watched.recursive = after;
        if (before == 0) == (after == 0) {
            return;
        }
        let hash = whole_hash(&self.hasher, self.pages.path(id));
        if before == 0 {
            self.recursive.insert(hash, id.0);
            self.recursive_count += 1;
        } else {
            self.recursive.remove(hash, id.0);
            self.recursive_count -= 1;
        }
    }

    pub(super) fn free_if_unwatched(&mut self, id: PathId) {
        if !self.watches(id).is_empty() {
            return;
        }
        self.index.remove(self.pages.entry(id).hash, id.0);
        self.pages.remove(id);
    }

    /// The bytes that the paths take up, about.
    pub(super) fn bytes(&self) -> usize {
        self.pages.len() * PATH + self.pages.text_len()
    }

    /// The memory of the pages, in bytes.
    #[cfg(test)]
    pub(super) fn allocated(&self) -> usize {
        self.pages.allocated()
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
        let end = self.pages.end();
        let ids = (from..end).take(most).map(|id| PathId(id as u32));
        let watched = ids.filter_map(|id| self.watches_if_any(id).map(|it| (self.path(id), it)));
        (from < end).then_some(watched)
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
