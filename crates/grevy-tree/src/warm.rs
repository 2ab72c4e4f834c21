//! Brings znodes into the processor's cache before transactions need them.
//!
//! In a large tree, an operation on a znode mostly waits for memory: for the index, the znode, its
//! name and its data, in turn. Loading many znodes together takes hardly longer than loading one.

use crate::arena::{NO_PARENT, ROOT, UNLOADED};
use crate::prefetch::prefetch;
use crate::tree::Tree;
use crate::znode::Znode;
use core::mem::replace;
use grevy_proto::path::above;

/// Number of znodes that are asked for together.
pub(crate) const AT_ONCE: usize = 32;
/// Most levels of ancestors that are loaded with their znodes.
const LEVELS: usize = 4;
/// Up to this many ancestors of a whole group are most likely in the cache already.
const SHARED: usize = 2;

impl Tree {
    /// Loads the znodes at these paths, which need not be well-formed. Only affects speed.
    pub fn warm<'a>(&self, paths: impl Iterator<Item = &'a [u8]>) {
        self.in_groups(paths, |hashes| self.warm_hashes(hashes.iter().copied()));
    }

    /// Loads the first children of these znodes. A walk through many children loads the others ahead by itself. Only affects speed.
    pub fn warm_children<'t>(&self, parents: impl Iterator<Item = Znode<'t>> + Clone) {
        let (arena, parents) = (&self.arena, parents.map(|parent| parent.number()));
        let lists = parents.clone().map(|parent| arena.node(parent).children());
        let children = lists.clone().flat_map(|ids| ids.iter().take(UNLOADED));
        parents.clone().for_each(|parent| arena.touch(parent));
        parents.for_each(|parent| arena.touch_extra(parent));
        lists.for_each(prefetch);
        children.clone().for_each(|id| arena.touch(*id));
        for &id in children {
            arena.touch_bytes(id);
            arena.touch_extra(id);
        }
    }

    /// Calls `warm` with the hashes of up to [`AT_ONCE`] paths at a time.
    pub(crate) fn in_groups<'a>(
        &self,
        mut paths: impl Iterator<Item = &'a [u8]>,
        warm: impl Fn(&[u32]),
    ) {
        loop {
            let mut hashes = [0; AT_ONCE];
            let hashes = fill(&mut hashes, paths.by_ref().map(|path| self.hash(path)));
            warm(hashes);
            if hashes.len() < AT_ONCE {
                return;
            }
        }
    }

    /// Loads the znodes whose paths have these hashes, up to [`AT_ONCE`] of them.
    pub(crate) fn warm_hashes(&self, hashes: impl Iterator<Item = u32>) {
        self.warm_ids(self.guess_ids(&mut [0; AT_ONCE], hashes));
    }

    /// Loads the parents of these paths, with all that a new or a removed child changes in them.
    pub(crate) fn warm_families<'a>(&self, paths: impl Iterator<Item = &'a str>) {
        self.in_groups(parents_of(paths), |hashes| {
            let (arena, mut room) = (&self.arena, [0; AT_ONCE]);
            let parents = self.guess_ids(&mut room, hashes.iter().copied());
            self.warm_ids(parents);
            // The last child takes the place of a removed one.
            let lasts = (parents.iter()).filter_map(|id| arena.node(*id).children().last());
            lasts.clone().for_each(prefetch);
            lasts.for_each(|id| arena.touch(*id));
        });
    }

    /// Returns the ids, and loads their znodes in groups.
    pub(crate) fn warming(&self, mut ids: impl Iterator<Item = u32>) -> impl Iterator<Item = u32> {
        let next_group = move || {
            let mut room = [0; AT_ONCE];
            let group = fill(&mut room, ids.by_ref());
            self.warm_ids(group);
            let len = group.len();
            (len > 0).then(|| room.into_iter().take(len))
        };
        core::iter::from_fn(next_group).flatten()
    }

    /// Returns the ids that most likely have these hashes.
    fn guess_ids<'r>(&self, room: &'r mut [u32], hashes: impl Iterator<Item = u32>) -> &'r [u32] {
        let mut asked = [0; AT_ONCE];
        let asked = fill(&mut asked, hashes.inspect(|hash| self.index.touch(*hash)));
        fill(
            room,
            asked.iter().filter_map(|hash| self.index.guess(*hash)),
        )
    }

    /// Loads up to [`AT_ONCE`] znodes. Comparing or making a path needs the ancestors, too.
    fn warm_ids(&self, ids: &[u32]) {
        let arena = &self.arena;
        ids.iter().for_each(|id| arena.touch(*id));
        for &id in ids {
            arena.touch_bytes(id);
            arena.touch_extra(id);
        }
        let mut level = [0; AT_ONCE];
        let mut len = fill(&mut level, ids.iter().copied()).len();
        for _ in 0..LEVELS {
            let (below, mut last) = (level, ROOT);
            let parents = below[..len].iter().map(|id| arena.node(*id).parent);
            let distinct = parents.filter(|id| *id != NO_PARENT && *id != replace(&mut last, *id));
            let parents = fill(&mut level, distinct);
            len = parents.len();
            if len <= SHARED {
                return;
            }
            parents.iter().for_each(|id| arena.touch(*id));
            for &id in parents {
                arena.touch_bytes(id);
                arena.touch_extra(id);
            }
        }
    }
}

/// Returns the parents' paths, once for siblings that follow each other.
pub(crate) fn parents_of<'a>(
    paths: impl Iterator<Item = &'a str>,
) -> impl Iterator<Item = &'a [u8]> {
    let mut last = "";
    let parents = paths
        .map(above)
        .filter(move |it| *it != replace(&mut last, it));
    parents.map(str::as_bytes)
}

/// Takes as many numbers as `room` has places for, and returns them.
fn fill(room: &mut [u32], numbers: impl Iterator<Item = u32>) -> &[u32] {
    let mut count = 0;
    for (place, number) in room.iter_mut().zip(numbers) {
        *place = number;
        count += 1;
    }
    &room[..count]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::TreeConfig;
    use alloc::format;
    use alloc::string::String;
    use alloc::vec::Vec;

    #[test]
    fn any_paths_will_do_and_nothing_changes() {
        let tree = Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: true,
        });
        let digest = tree.digest();
        let unknown: Vec<String> = (0..2 * AT_ONCE).map(|n| format!("/none/{n}")).collect();
        let known = ["", "/", "/zookeeper", "/zookeeper/config", "no path"];
        let paths: Vec<&str> = known
            .into_iter()
            .chain(unknown.iter().map(String::as_str))
            .collect();
        for count in 0..=paths.len() {
            tree.warm(paths[..count].iter().map(|path| path.as_bytes()));
        }
        assert_eq!(tree.digest(), digest);
    }
}
