//! Brings znodes into the processor's cache before transactions need them.
//!
//! In a large tree, an operation on a znode mostly waits for memory: for the index, the znode, its
//! name and its data, in turn. Loading many znodes together takes hardly longer than loading one.

use crate::arena::UNLOADED;
use crate::prefetch::prefetch;
use crate::tree::Tree;
use crate::znode::Znode;

/// Number of znodes that are asked for together.
pub(crate) const AT_ONCE: usize = 32;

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
        let (mut asked, mut ids) = ([0; AT_ONCE], [0; AT_ONCE]);
        let asked = fill(&mut asked, hashes.inspect(|hash| self.index.touch(*hash)));
        let guesses = asked.iter().filter_map(|hash| self.index.guess(*hash));
        for id in fill(&mut ids, guesses.inspect(|id| self.arena.touch(*id))) {
            self.arena.touch_bytes(*id);
        }
    }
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
