//! Builds a tree from batches.

use super::LoadError;
use super::batch::{Batch, Parent, Record};
use super::unindexed::Unindexed;
use crate::acl_table;
use crate::arena::{Content, NO_PARENT};
use crate::digest::META;
use crate::prefetch::{prefetch, prefetch_text};
use crate::tree::{Tree, TreeConfig, size};
use crate::znode::Znode;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use grevy_proto::Zxid;

/// Number of znodes by which the index entries of parents are asked for ahead.
const AHEAD: usize = 16;
/// Number of bytes by which a batch's text is asked for ahead.
const TEXT_AHEAD: usize = 4096;

/// Builds a tree from batches, in the order in which they were decoded.
pub struct Builder {
    tree: Tree,
    unindexed: Unindexed,
    /// The tree's list numbers, by the numbers in the file.
    acls: BTreeMap<i64, u32>,
    /// The last of these.
    acl: (i64, u32),
    /// The last znode's parent.
    parent: u32,
    /// The last siblings, which their ancestors do not count yet.
    below: Content,
}

impl Builder {
    /// Starts with an empty tree. `zxid`: the last transaction that is wholly in the snapshot.
    pub fn new(config: TreeConfig, zxid: Zxid) -> Self {
        let mut tree = Tree::without_znodes(config);
        tree.last_zxid = zxid;
        tree.hindsight.forget(zxid);
        Self {
            tree,
            unindexed: Unindexed::new(),
            acls: BTreeMap::new(),
            acl: (-1, acl_table::OPEN),
            parent: NO_PARENT,
            below: Content::default(),
        }
    }

    /// Adds the batch's content and empties the batch. After an error, the tree is unusable. A znode
    /// that occurs twice may be reported with a later batch, but before any later error.
    pub fn build(&mut self, batch: &mut Batch) -> Result<(), LoadError> {
        let is_last = batch.is_last();
        let result = self.add(batch);
        batch.clear();
        if result.is_ok() && !is_last && !self.unindexed.has_duplicate() {
            return Ok(());
        }
        self.complete_index().and(result)
    }

    pub(super) fn memory(&self) -> usize {
        self.tree.memory()
    }

    /// Adds all znodes so far to the index. Fails with the first one that occurs twice.
    pub(super) fn complete_index(&mut self) -> Result<(), LoadError> {
        let tree = &mut self.tree;
        match self.unindexed.settle_all(&mut tree.index, &tree.arena) {
            Some(id) => Err(LoadError::Duplicate(Znode::new(tree, id).path().into())),
            None => Ok(()),
        }
    }

    fn add(&mut self, batch: &mut Batch) -> Result<(), LoadError> {
        for (session, timeout) in batch.sessions.drain(..) {
            self.tree.sessions.insert(session, timeout);
        }
        for (id, list) in batch.acls.drain(..) {
            let number = self.tree.acls.intern(&list);
            if let Some(old) = self.acls.insert(id, number) {
                self.tree.acls.release(old);
            }
        }
        if let Some(znodes) = batch.expected {
            self.tree.index.reserve(znodes);
        }
        let mut text = &*batch.text;
        for (place, record) in batch.znodes.iter().enumerate() {
            self.prefetch(&batch.znodes[place..], text);
            let znode;
            (znode, text) = text.split_at(record.text_len());
            self.znode(&znode[..znode.len() - META], record)?;
        }
        match batch.end.take() {
            Some(Ok(())) if self.tree.arena.len() == 0 => Err(LoadError::NoRoot),
            Some(end) => end,
            None => Ok(()),
        }
    }

    /// Returns the tree, once the last batch has been built without an error.
    pub fn finish(mut self) -> Tree {
        self.count();
        // The last batch has reported any error.
        let _ = self.complete_index();
        // The file's lists were retained for znodes to come; release those that no znode uses.
        for &number in self.acls.values() {
            self.tree.acls.release(number);
        }
        self.tree
    }

    /// Asks for the memory that later znodes will need. Another processor may have written their records and text.
    fn prefetch(&self, records: &[Record], text: &[u8]) {
        if let Some(Parent::Other(hash)) = records.get(AHEAD).map(|record| record.parent) {
            self.tree.index.touch(hash);
        }
        records.get(2 * AHEAD).into_iter().for_each(prefetch);
        prefetch_text(text, TEXT_AHEAD);
    }

    /// Adds a znode. `text` is its path with its data behind it.
    fn znode(&mut self, text: &[u8], record: &Record) -> Result<(), LoadError> {
        let (path, data) = text.split_at(record.path_len as usize);
        if let Parent::Other(hash) = record.parent {
            self.count();
            self.parent = self.parent(path, hash)?;
        }
        let tree = &mut self.tree;
        let acl = match record.acl {
            -1 => acl_table::OPEN,
            id => {
                if self.acl.0 != id {
                    let acls = &mut tree.acls;
                    let number = self.acls.entry(id).or_insert_with(|| acls.add_unknown());
                    self.acl = (id, *number);
                }
                tree.acls.retain(self.acl.1);
                self.acl.1
            }
        };
        let name_len = record.name_len as usize;
        let name_and_data = &text[path.len() - name_len..];
        let (is_null, stat) = (record.is_null, &record.stat);
        let arena = &mut tree.arena;
        let id = arena.load(self.parent, name_and_data, name_len, is_null, acl, stat);
        self.unindexed.add(record.hash, id, &mut tree.index, arena);
        self.below.znodes += 1;
        self.below.bytes += data.len() as u64;
        if record.has_meaning {
            let path = path_of(path);
            tree.register(id, stat, record.digest, size(&path, Some(data)));
            tree.register_path(id, &path);
        } else {
            tree.register(id, stat, record.digest, text.len() as i64);
        }
        Ok(())
    }

    /// Finds the parent of the znode at `path`; `hash` is that of the parent's path.
    fn parent(&mut self, path: &[u8], hash: u32) -> Result<u32, LoadError> {
        let parent = match path.iter().rposition(|byte| *byte == b'/') {
            // The root has the empty path.
            None if path.is_empty() && self.tree.arena.len() == 0 => return Ok(NO_PARENT),
            None if path.is_empty() => return Err(LoadError::Duplicate(path_of(path))),
            Some(slash) if slash + 1 < path.len() => &path[..slash],
            _ => return Err(LoadError::NoParent(path_of(path))),
        };
        let Tree { index, arena, .. } = &mut self.tree;
        let found = self.unindexed.find(hash, parent, index, arena);
        found.ok_or_else(|| LoadError::NoParent(path_of(path)))
    }

    /// Adds the last siblings to the counts of their ancestors.
    fn count(&mut self) {
        let below = core::mem::take(&mut self.below);
        let arena = &mut self.tree.arena;
        arena.count_above(self.parent, below.znodes, below.bytes);
    }
}

fn path_of(path: &[u8]) -> Box<str> {
    String::from_utf8_lossy(path).into()
}

#[cfg(test)]
mod tests {
    use crate::acl_table::OPEN;
    use crate::arena::ROOT;
    use crate::loader::Loader;
    use crate::tree::{Tree, TreeConfig};
    use alloc::format;
    use alloc::vec::Vec;
    use grevy_proto::{StatPersisted, Zxid};

    #[test]
    fn a_loaded_tree_equals_the_written_one_however_siblings_are_scattered() {
        let config = TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: true,
        };
        let mut tree = Tree::new(config.clone());
        let stat = StatPersisted::default();
        let top = tree.insert(ROOT, "/a", None, OPEN, &stat);
        let deep = tree.insert(top, "/a/ä", Some(b"12"), OPEN, &stat);
        for n in 0..60 {
            let (parent, path) = match n % 20 {
                0..8 => (top, "/a"),
                8..14 => (deep, "/a/ä"),
                _ => [(top, "/a"), (deep, "/a/ä")][n % 2],
            };
            let data = alloc::vec![7; n * 11];
            tree.insert(parent, &format!("{path}/{n}"), Some(&data), OPEN, &stat);
        }
        tree.start_snapshot();
        let mut body = Vec::new();
        while tree.snapshot_slice(9, &mut body) {}
        let mut loader = Loader::new(config, Zxid(1));
        loader.feed(&body).unwrap();
        let loaded = loader.finish().unwrap();
        let sums = |tree: &Tree| (tree.digest(), tree.approximate_data_size());
        assert_eq!(sums(&loaded), sums(&tree));
        assert_eq!(loaded.znode_count(), tree.znode_count());
        for znode in tree.znodes() {
            let path = znode.path();
            let found = loaded.get(&path).unwrap();
            assert_eq!((found.data(), found.stat()), (znode.data(), znode.stat()));
            assert_eq!(found.descendant_count(), znode.descendant_count(), "{path}");
            assert!(found.children().eq(znode.children()), "{path}");
            let below = |tree: &Tree| tree.find(&path).map(|id| tree.arena.node(id).below());
            assert_eq!(below(&loaded), below(&tree), "{path}");
        }
    }
}
