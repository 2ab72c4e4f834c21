//! Stores znodes, and names them by small ids.

mod compaction;
mod places;

use crate::blobs::{Blob, Blobs};
use crate::change_counts::ChangeCounts;
use crate::children::Children;
use crate::lengths::Lengths;
use crate::long_data::LongData;
use crate::prefetch::prefetch;
use crate::short::{are_equal, copy};
use alloc::boxed::Box;
use alloc::vec::Vec;
use grevy_proto::{StatPersisted, Zxid};
use places::Places;

/// The root's id: the first id that an arena assigns.
pub(crate) const ROOT: u32 = 0;
/// The root's parent.
pub(crate) const NO_PARENT: u32 = u32::MAX;
/// Marks null data, instead of a length.
const NULL: u32 = u32::MAX;

/// Number of places by which the loading of names is ahead of a walk through children. Znodes are twice as far ahead.
const AHEAD: usize = 8;
/// Number of first children that such a walk does not load ahead.
pub(crate) const UNLOADED: usize = 2 * AHEAD;

/// A znode. Takes 72 bytes; most znodes add only their name and data: see [`Extra`].
pub(crate) struct Node {
    pub(crate) czxid: Zxid,
    pub(crate) mzxid: Zxid,
    pub(crate) ctime: i64,
    pub(crate) mtime: i64,
    extra: Option<Box<Extra>>,
    pub(crate) version: i32,
    /// The znode's part of the tree's digest.
    pub(crate) digest: u32,
    /// The parent's id.
    pub(crate) parent: u32,
    /// The index among the parent's children. In a vacant place: the next vacant place.
    pub(crate) place: u32,
    /// The access control list's number.
    pub(crate) acl: u32,
    blob: Blob,
    name_len: u32,
    data_len: u32,
}

/// Fields that few znodes need: those with an owner, those that ever had children, and those whose
/// access control list was ever changed.
struct Extra {
    children: Children,
    /// Bytes of the children's names.
    names_len: usize,
    below: Content,
    pzxid: Zxid,
    owner: i64,
    cversion: i32,
    aversion: i32,
}

/// A new znode's name and data.
struct Text {
    blob: Blob,
    name_len: u32,
    data_len: u32,
}

/// A number of znodes and the size of their data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Content {
    /// The size of the data in bytes.
    pub(crate) bytes: u64,
    /// The number of znodes.
    pub(crate) znodes: u32,
}

impl Node {
    /// The content of all descendants. Every insertion, removal and change of data updates it.
    pub(crate) fn below(&self) -> Content {
        match &self.extra {
            Some(extra) => extra.below,
            None => Content::default(),
        }
    }

    /// The ids of the znode's children.
    pub(crate) fn children(&self) -> &[u32] {
        match &self.extra {
            Some(extra) => extra.children.ids(),
            None => &[],
        }
    }

    /// Bytes of the names of the znode's children.
    pub(crate) fn names_len(&self) -> usize {
        self.extra.as_ref().map_or(0, |extra| extra.names_len)
    }

    /// The znode's metadata.
    pub(crate) fn stat(&self) -> StatPersisted {
        let (pzxid, owner, cversion, aversion) = match self.extra.as_deref() {
            Some(extra) => (extra.pzxid, extra.owner, extra.cversion, extra.aversion),
            None => (self.czxid, 0, 0, 0),
        };
        StatPersisted {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion,
            aversion,
            ephemeral_owner: owner,
            pzxid,
        }
    }

    /// Sets the metadata.
    pub(crate) fn set_stat(&mut self, stat: &StatPersisted) {
        self.czxid = stat.czxid;
        self.mzxid = stat.mzxid;
        self.ctime = stat.ctime;
        self.mtime = stat.mtime;
        self.version = stat.version;
        let usual = (stat.czxid, 0, 0, 0);
        let rest = (
            stat.pzxid,
            stat.ephemeral_owner,
            stat.cversion,
            stat.aversion,
        );
        if self.extra.is_some() || rest != usual {
            let extra = self.extra();
            (extra.pzxid, extra.owner, extra.cversion, extra.aversion) = rest;
        }
    }

    /// The length of the data in bytes; 0 for null.
    pub(crate) fn data_len(&self) -> usize {
        match self.data_len {
            NULL => 0,
            len => len as usize,
        }
    }

    fn blob_len(&self) -> usize {
        self.name_len as usize + self.data_len()
    }

    fn extra(&mut self) -> &mut Extra {
        self.extra.get_or_insert_with(|| {
            Box::new(Extra {
                children: Children::default(),
                names_len: 0,
                below: Content::default(),
                pzxid: self.czxid,
                owner: 0,
                cversion: 0,
                aversion: 0,
            })
        })
    }
}

/// All znodes of a tree.
pub(crate) struct Arena {
    places: Places,
    blobs: Blobs,
    /// The place that the [`compaction`] has looked at last.
    walked: u32,
    data_lengths: Lengths<1024>,
    pub(crate) changes: ChangeCounts,
}

impl Arena {
    pub(crate) fn new() -> Self {
        Self {
            places: Places::default(),
            blobs: Blobs::default(),
            walked: ROOT,
            data_lengths: Lengths::default(),
            changes: ChangeCounts::default(),
        }
    }

    /// The number of znodes.
    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// Bytes of data that no znode exceeds.
    #[inline]
    pub(crate) fn longest(&self) -> usize {
        self.data_lengths.longest()
    }

    /// The memory that all znodes take up, in bytes. Lists of children are estimated.
    pub(crate) fn memory(&self) -> usize {
        // Each znode is in one list of children, which may have room for more.
        self.places.memory() + self.len() * 6 + self.blobs.memory()
    }

    /// The upper bound of all ids: each id is below it.
    pub(crate) fn end(&self) -> u32 {
        self.places.end()
    }

    /// Whether there is a znode with this id.
    pub(crate) fn contains(&self, id: u32) -> bool {
        self.places.contains(id)
    }

    /// Returns a znode.
    pub(crate) fn node(&self, id: u32) -> &Node {
        self.places.get(id)
    }

    /// Returns a znode for changing. Copies of the znode are outdated from now on.
    #[inline]
    pub(crate) fn node_mut(&mut self, id: u32) -> &mut Node {
        let node = self.places.get_mut(id);
        self.changes.note_change(id, node.parent, node.place);
        node
    }

    /// Sets a znode's part of the tree's digest, and returns the part before.
    pub(crate) fn replace_digest(&mut self, id: u32, digest: u32) -> u32 {
        core::mem::replace(&mut self.places.get_mut(id).digest, digest)
    }

    /// Returns a znode's name; empty for the root.
    #[inline]
    pub(crate) fn name(&self, id: u32) -> &[u8] {
        self.name_of(self.node(id))
    }

    #[inline]
    fn name_of(&self, node: &Node) -> &[u8] {
        let bytes = self.blobs.get(node.blob, node.blob_len());
        &bytes[..node.name_len as usize]
    }

    /// Returns a znode's data.
    #[inline]
    pub(crate) fn data(&self, id: u32) -> Option<&[u8]> {
        let node = self.node(id);
        let bytes = self.blobs.get(node.blob, node.blob_len());
        (node.data_len != NULL).then(|| &bytes[node.name_len as usize..])
    }

    /// Shares a znode's data, if these are long.
    #[inline]
    pub(crate) fn long_data(&self, id: u32) -> Option<LongData> {
        let node = self.node(id);
        self.blobs
            .share(node.blob, node.blob_len(), node.name_len as usize)
    }

    /// Brings a znode into the processor's cache, without its name and data: see
    /// [`Arena::touch_bytes`].
    pub(crate) fn touch(&self, id: u32) {
        prefetch(self.node(id));
    }

    /// Brings a znode's name and the beginning of its data into the processor's cache.
    pub(crate) fn touch_bytes(&self, id: u32) {
        let node = self.node(id);
        prefetch(self.blobs.get(node.blob, node.blob_len()));
    }

    /// Brings the fields that few znodes need into the processor's cache, among them the list of children.
    pub(crate) fn touch_extra(&self, id: u32) {
        if let Some(extra) = self.node(id).extra.as_deref() {
            prefetch(extra);
        }
    }

    /// Returns the ids, and meanwhile brings later znodes and their names into the processor's cache.
    #[inline]
    pub(crate) fn loading_ahead(&self, ids: &[u32]) -> impl ExactSizeIterator<Item = u32> {
        ids.iter().enumerate().map(move |(place, &id)| {
            // The processor finds znodes by itself that lie side by side.
            if let Some(&later) = ids.get(place + 2 * AHEAD)
                && later.abs_diff(id) as usize > 2 * AHEAD
            {
                self.touch(later);
                prefetch(self.name(ids[place + AHEAD]));
            }
            id
        })
    }

    /// Replaces a znode's data.
    pub(crate) fn set_data(&mut self, id: u32, data: Option<&[u8]>) {
        let node = self.places.get_mut(id);
        self.changes.note_change(id, node.parent, node.place);
        let (len, keep) = (node.blob_len(), node.name_len as usize);
        let tail = data.unwrap_or_default();
        self.data_lengths.replace(node.data_len(), tail.len());
        node.blob = self.blobs.replace_tail(node.blob, len, keep, tail);
        node.data_len = data.map_or(NULL, |data| data.len() as u32);
        let (parent, longer) = (node.parent, (keep + tail.len()) as u64);
        let longer = longer.wrapping_sub(len as u64);
        if longer != 0 {
            self.count_above(parent, 0, longer);
            self.compact();
        }
    }

    /// Adds to the counts of `id` and all its ancestors. To subtract, pass negated numbers: both
    /// counts wrap around.
    pub(crate) fn count_above(&mut self, mut id: u32, znodes: u32, bytes: u64) {
        while id != NO_PARENT {
            let node = self.places.get_mut(id);
            id = node.parent;
            let below = &mut node.extra().below;
            below.znodes = below.znodes.wrapping_add(znodes);
            below.bytes = below.bytes.wrapping_add(bytes);
        }
    }

    /// Adds a znode to its parent's children. The root comes first, with [`NO_PARENT`].
    pub(crate) fn insert(
        &mut self,
        parent: u32,
        name: &[u8],
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let text = Text {
            blob: self.blobs.insert(name, data.unwrap_or_default()),
            name_len: name.len() as u32,
            data_len: data.map_or(NULL, |data| data.len() as u32),
        };
        let id = self.add(parent, text, acl, stat);
        let bytes = self.node(id).data_len() as u64;
        self.count_above(parent, 1, bytes);
        id
    }

    /// Adds a znode like [`Arena::insert`], but leaves the counts of its ancestors to the caller. `text` is
    /// the name, `name_len` bytes long, with the data behind it.
    pub(crate) fn load(
        &mut self,
        parent: u32,
        text: &[u8],
        name_len: usize,
        is_null: bool,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let text = Text {
            blob: self.blobs.insert(text, &[]),
            name_len: name_len as u32,
            data_len: match is_null {
                true => NULL,
                false => (text.len() - name_len) as u32,
            },
        };
        self.add(parent, text, acl, stat)
    }

    fn add(&mut self, parent: u32, text: Text, acl: u32, stat: &StatPersisted) -> u32 {
        let mut node = Node {
            czxid: Zxid::ZERO,
            mzxid: Zxid::ZERO,
            ctime: 0,
            mtime: 0,
            extra: None,
            version: 0,
            digest: 0,
            parent,
            place: 0,
            acl,
            blob: text.blob,
            name_len: text.name_len,
            data_len: text.data_len,
        };
        node.set_stat(stat);
        self.data_lengths.add(node.data_len());
        let id = self.places.add(node);
        self.changes.note_creation();
        if parent != NO_PARENT {
            let family = self.node_mut(parent).extra();
            family.names_len += text.name_len as usize;
            let place = family.children.push(id);
            self.places.get_mut(id).place = place;
            self.changes.note_move(place as usize);
        }
        id
    }

    /// Removes a znode, which must have no children and not be the root.
    pub(crate) fn remove(&mut self, id: u32) {
        let node = self.node_mut(id);
        let (parent, place, blob, len) = (node.parent, node.place, node.blob, node.blob_len());
        let (name_len, bytes) = (node.name_len as usize, node.data_len() as u64);
        self.count_above(parent, 1u32.wrapping_neg(), bytes.wrapping_neg());
        self.data_lengths.remove(len - name_len);
        self.blobs.remove(blob, len);
        let family = self.node_mut(parent).extra();
        family.names_len -= name_len;
        let last = family.children.ids().len() - 1;
        if let Some(moved) = family.children.remove(place) {
            self.places.get_mut(moved).place = place;
            self.changes.note_move(place as usize);
        }
        self.changes.note_move(last);
        self.places.remove(id);
        self.compact();
    }

    /// Whether a znode has this path (empty for the root).
    #[inline]
    pub(crate) fn is_at(&self, mut id: u32, path: impl AsRef<[u8]>) -> bool {
        let mut rest = path.as_ref();
        while id != ROOT {
            let node = self.node(id);
            let name = self.name_of(node);
            match rest.split_at(rest.len().saturating_sub(name.len())) {
                ([head @ .., b'/'], last) if are_equal(last, name) => rest = head,
                _ => return false,
            }
            id = node.parent;
        }
        rest.is_empty()
    }

    /// Appends a znode's path, empty for the root, and returns its length.
    pub(crate) fn write_path(&self, id: u32, out: &mut Vec<u8>) -> usize {
        let len = self.path_len(id);
        let start = out.len();
        out.resize(start + len, b'/');
        let mut end = start + len;
        let mut at = id;
        while at != ROOT {
            let name = self.name(at);
            copy(name, &mut out[end - name.len()..]);
            end -= name.len() + 1;
            at = self.node(at).parent;
        }
        len
    }

    /// The length of a znode's path; 0 for the root.
    pub(crate) fn path_len(&self, mut id: u32) -> usize {
        let mut len = 0;
        while id != ROOT {
            let node = self.node(id);
            len += node.name_len as usize + 1;
            id = node.parent;
        }
        len
    }

    /// Counts the names in a znode's path beyond the first `depth` ones.
    pub(crate) fn levels_beyond(&self, depth: usize, id: u32) -> usize {
        let above = |&id: &u32| (id != ROOT).then(|| self.node(id).parent);
        let line = core::iter::successors(Some(id), above);
        line.count().saturating_sub(depth + 1)
    }

    /// Returns the ids of a znode and all its descendants, parents before their children.
    pub(crate) fn subtree(&self, id: u32) -> Vec<u32> {
        let mut ids = alloc::vec![id];
        let mut next = 0;
        while let Some(&id) = ids.get(next) {
            ids.extend_from_slice(self.node(id).children());
            next += 1;
        }
        ids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_small() {
        assert_eq!(size_of::<Node>(), 72);
    }

    #[test]
    fn places_are_used_again() {
        let stat = StatPersisted::default();
        let mut arena = Arena::new();
        let root = arena.insert(NO_PARENT, b"", Some(b""), 0, &stat);
        assert_eq!(root, ROOT);
        let a = arena.insert(root, b"a", None, 0, &stat);
        let b = arena.insert(root, b"b", Some(b"1"), 0, &stat);
        let c = arena.insert(b, b"c", Some(b"22"), 0, &stat);
        assert!(arena.is_at(c, "/b/c") && !arena.is_at(c, "/a/c") && !arena.is_at(c, "/c"));
        arena.remove(a);
        assert!(!arena.contains(a) && arena.contains(b));
        assert_eq!(arena.node(root).children(), [b]);
        let d = arena.insert(c, b"d", Some(b""), 0, &stat);
        assert_eq!((d, arena.end(), arena.len()), (a, 4, 4));
        let mut path = Vec::new();
        assert_eq!(arena.write_path(d, &mut path), 6);
        assert_eq!(path, b"/b/c/d");
        assert_eq!(arena.subtree(b), [b, c, d]);
        arena.set_data(c, None);
        assert_eq!((arena.name(c), arena.data(c)), (&b"c"[..], None));
        assert_eq!((arena.name(d), arena.data(d)), (&b"d"[..], Some(&b""[..])));
    }

    #[test]
    fn memory_of_deleted_znodes_is_given_back_in_any_order() {
        let stat = StatPersisted::default();
        let mut arena = Arena::new();
        let root = arena.insert(NO_PARENT, b"", None, 0, &stat);
        for order in [|id: u32| id, |id: u32| !id, u32::reverse_bits] {
            let add = |_| arena.insert(root, b"a", None, 0, &stat);
            let mut ids: Vec<u32> = (0..100_000).map(add).collect();
            assert!(ids.iter().all(|id| arena.contains(*id)));
            assert_eq!((arena.len(), arena.end()), (100_001, 100_001));
            let full = arena.memory();
            ids.sort_by_key(|id| order(*id));
            ids.iter().for_each(|id| arena.remove(*id));
            assert!(arena.memory() < full / 20);
            assert!(!ids.iter().any(|id| arena.contains(*id)));
        }
    }

    #[test]
    fn counts_of_subtrees_follow_every_change() {
        let stat = StatPersisted::default();
        let mut arena = Arena::new();
        let root = arena.insert(NO_PARENT, b"", Some(b"12345"), 0, &stat);
        let a = arena.insert(root, b"a", Some(b"1"), 0, &stat);
        let b = arena.insert(a, b"b", None, 0, &stat);
        let c = arena.insert(b, b"c", Some(b"22"), 0, &stat);
        let check = |arena: &Arena, expected: [(u32, u64); 4]| {
            let below = [root, a, b, c].map(|id| arena.node(id).below());
            assert_eq!(below.map(|below| (below.znodes, below.bytes)), expected);
        };
        check(&arena, [(3, 3), (2, 2), (1, 2), (0, 0)]);
        arena.set_data(c, Some(b"4444"));
        arena.set_data(root, None);
        check(&arena, [(3, 5), (2, 4), (1, 4), (0, 0)]);
        arena.set_data(c, None);
        check(&arena, [(3, 1), (2, 0), (1, 0), (0, 0)]);
        arena.set_data(c, Some(b"22"));
        let d = arena.insert(a, b"d", Some(b"333"), 0, &stat);
        arena.remove(c);
        check(&arena, [(3, 4), (2, 3), (0, 0), (0, 0)]);
        arena.remove(d);
        check(&arena, [(2, 1), (1, 0), (0, 0), (0, 0)]);
    }
}
