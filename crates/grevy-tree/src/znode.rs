//! Read access to a znode.

use crate::acl_table;
use crate::change_counts::ChangeCounts;
use crate::ephemeral_type::EphemeralType;
use crate::long_data::LongData;
use crate::permission::AccessList;
use crate::tree::Tree;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use grevy_proto::{Acl, Encode, SessionId, Stat, StatPersisted};

/// The number of an access control list in this tree. Equal numbers mean equal lists as long as no
/// transaction is applied in between.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclId(pub i64);

impl AclId {
    /// The list of built-in znodes, which lets everybody do everything.
    pub const OPEN: Self = Self(-1);
}

/// A znode of a tree.
#[derive(Clone, Copy)]
pub struct Znode<'a> {
    tree: &'a Tree,
    id: u32,
}

impl<'a> Znode<'a> {
    pub(crate) fn new(tree: &'a Tree, id: u32) -> Self {
        Self { tree, id }
    }

    /// The znode's number in this tree. After the znode is deleted, another may get the number.
    pub fn number(&self) -> u32 {
        self.id
    }

    /// The znode's data; `None` is null, which differs from empty.
    #[inline]
    pub fn data(&self) -> Option<&'a [u8]> {
        self.tree.arena.data(self.id)
    }

    /// The znode's data for use without the tree; `None` below [`LongData::SHORTEST`] bytes.
    #[inline]
    pub fn long_data(&self) -> Option<LongData> {
        self.tree.arena.long_data(self.id)
    }

    /// The length of the data in bytes.
    pub fn data_len(&self) -> usize {
        self.tree.arena.node(self.id).data_len()
    }

    /// The metadata as clients see it. Source: `DataNode.copyStat`.
    #[inline]
    pub fn stat(&self) -> Stat {
        let node = self.tree.arena.node(self.id);
        let stat = node.stat();
        let num_children = node.children().len() as i32;
        let ephemeral_owner = match self.kind() {
            EphemeralType::Ephemeral(session) => session,
            _ => SessionId::NONE,
        };
        Stat {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime: stat.ctime,
            mtime: stat.mtime,
            version: stat.version,
            // The tree counts creates; clients see creates and deletes. Each child was created
            // once, and deleted unless it still exists.
            cversion: stat.cversion.wrapping_mul(2).wrapping_sub(num_children),
            aversion: stat.aversion,
            ephemeral_owner,
            data_length: node.data_len() as i32,
            num_children,
            pzxid: stat.pzxid,
        }
    }

    /// The metadata as the tree stores it.
    pub fn persisted(&self) -> StatPersisted {
        self.tree.arena.node(self.id).stat()
    }

    /// The znode's access control list. If the snapshot that the tree was loaded from lacks the
    /// list, it grants nothing (ZOOKEEPER-4689).
    pub fn acl(&self) -> &'a [Acl] {
        self.access()
    }

    /// The znode's access control list, to check permissions.
    #[inline]
    pub fn access(&self) -> &'a AccessList {
        self.tree.acls.list(self.acl_number())
    }

    /// The number of the access control list.
    pub fn acl_id(&self) -> AclId {
        acl_table::id(self.acl_number())
    }

    pub(crate) fn acl_number(&self) -> u32 {
        self.tree.arena.node(self.id).acl
    }

    /// The names of the children. Their order depends only on the history of the tree.
    pub fn children(&self) -> impl ExactSizeIterator<Item = &'a str> + use<'a> {
        self.child_znodes().map(|child| child.name())
    }

    /// Appends the list of the children's [names](Self::children), as jute has it.
    pub fn encode_children(&self, out: &mut Vec<u8>) {
        let arena = &self.tree.arena;
        let ids = arena.node(self.id).children();
        i32::try_from(ids.len()).unwrap_or(i32::MAX).encode(out);
        for id in arena.loading_ahead(ids) {
            arena.name(id).encode(out);
        }
    }

    /// Returns the names of the children at these places, as a list has them.
    pub(crate) fn encoded_names(&self, places: Range<usize>) -> Vec<u8> {
        let arena = &self.tree.arena;
        let ids = &arena.node(self.id).children()[places];
        let names = || arena.loading_ahead(ids).map(|id| arena.name(id));
        let len = names().map(|name| size_of::<i32>() + name.len()).sum();
        let mut out = Vec::with_capacity(len);
        names().for_each(|name| name.encode(&mut out));
        out
    }

    pub(crate) fn changes(&self) -> &'a ChangeCounts {
        &self.tree.arena.changes
    }

    /// The children, in the order of their [names](Self::children).
    pub fn child_znodes(&self) -> impl ExactSizeIterator<Item = Self> + use<'a> {
        self.children_loaded_ahead(0..self.child_count())
    }

    /// Returns the children at these places, and meanwhile brings later ones into the processor's cache.
    pub(crate) fn children_loaded_ahead(
        &self,
        places: Range<usize>,
    ) -> impl ExactSizeIterator<Item = Self> + use<'a> {
        let tree = self.tree;
        let ids = &tree.arena.node(self.id).children()[places];
        tree.arena.loading_ahead(ids).map(|id| Znode { tree, id })
    }

    /// The children at these places, which end before [`Znode::child_count`]. When a child is removed,
    /// the last one takes its place. So whoever looks at a few places at a time should begin with the
    /// last ones, or may miss a child.
    pub fn children_at(
        &self,
        places: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = Self> + use<'a> {
        let tree = self.tree;
        let ids = tree.arena.node(self.id).children().get(places);
        let ids = ids.unwrap_or_default().iter();
        ids.map(move |&id| Znode { tree, id })
    }

    /// The number of children.
    pub fn child_count(&self) -> usize {
        self.tree.arena.node(self.id).children().len()
    }

    /// Bytes of the children's names.
    pub fn child_names_len(&self) -> usize {
        self.tree.arena.node(self.id).names_len()
    }

    /// The bytes of data in all descendants.
    pub fn descendant_data_len(&self) -> usize {
        usize::try_from(self.tree.arena.node(self.id).below().bytes).unwrap_or(usize::MAX)
    }

    /// The number of descendants.
    pub fn descendant_count(&self) -> usize {
        self.tree.arena.node(self.id).below().znodes as usize
    }

    /// The CRC-32 that the znode adds to the tree's digest; 0 below `/zookeeper` and if digests are
    /// off.
    pub fn node_digest(&self) -> u32 {
        self.tree.arena.node(self.id).digest
    }

    /// The kind of the znode.
    #[inline]
    pub fn kind(&self) -> EphemeralType {
        let owner = self.persisted().ephemeral_owner;
        self.tree.ephemeral_type(owner)
    }

    /// The last part of the path; empty for the root.
    pub fn name(&self) -> &'a str {
        // Names were cut from strings, so they are always well-formed.
        core::str::from_utf8(self.name_bytes()).unwrap_or_default()
    }

    /// The bytes of the [name](Self::name), which are quicker to get.
    #[inline]
    pub fn name_bytes(&self) -> &'a [u8] {
        self.tree.arena.name(self.id)
    }

    /// Appends the znode's path, empty for the root, and returns its length.
    pub fn write_path(&self, out: &mut Vec<u8>) -> usize {
        self.tree.arena.write_path(self.id, out)
    }

    /// The znode's path; `/` for the root.
    pub fn path(&self) -> String {
        let mut path = Vec::new();
        if self.tree.arena.write_path(self.id, &mut path) == 0 {
            path.push(b'/');
        }
        String::from_utf8(path).unwrap_or_default()
    }
}

/// Makes the paths of many znodes in one state of a tree. Siblings that follow each other share the walk to the root.
#[derive(Debug, Default)]
pub struct PathMaker {
    /// The last znode's parent, and the length of its path with a slash.
    parent: Option<(u32, usize)>,
    path: Vec<u8>,
}

impl PathMaker {
    /// Returns a znode's path, empty for the root.
    pub fn path_of(&mut self, znode: &Znode<'_>) -> &[u8] {
        let arena = &znode.tree.arena;
        let (parent, name) = (arena.node(znode.id).parent, arena.name(znode.id));
        if let Some((_, len)) = self.parent.filter(|(last, _)| *last == parent) {
            self.path.truncate(len);
            self.path.extend_from_slice(name);
        } else {
            self.path.clear();
            self.parent = Some((parent, znode.write_path(&mut self.path) - name.len()));
        }
        &self.path
    }

    /// Returns that path as text.
    pub(crate) fn text_of(&mut self, znode: &Znode<'_>) -> &str {
        // Names were cut from strings, so they are always well-formed.
        str::from_utf8(self.path_of(znode)).unwrap_or_default()
    }
}
