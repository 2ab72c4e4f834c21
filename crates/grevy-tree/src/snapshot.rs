//! Takes snapshots of exactly one zxid in slices, while further transactions are applied.
//!
//! A cursor walks over the znodes. If a znode is about to change before the cursor has reached it,
//! its old state is written first. In both cases its ancestors are written before it, because the
//! Java server wants parents before their children. Znodes created meanwhile are left out.
//!
//! Slices of znodes need only shared access to the tree, and go on beside reads. The head and the end need exclusive access.
//! Old states that fill whole slices or have long data wait in a backlog. Taking the backlog needs exclusive access, too.
//!
//! This module writes a snapshot's body: sessions, access control lists, znodes. The file around it
//! is written elsewhere.

mod backlog;
mod lineage;

pub use backlog::SnapshotBacklog;

use crate::acl_table::{self, AclTable};
use crate::arena::{Arena, NO_PARENT};
use crate::long_data::LongData;
use crate::tree::Tree;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::iter::repeat_with;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize};
use grevy_proto::{Encode, Zxid};
use lineage::Lineage;

/// Bytes after which a slice ends, however few znodes it has. The tree is locked during a slice.
const FULL: usize = 128 << 10;
/// Most places that a slice looks at. Millions may be vacant after large deletions.
const MOST_PLACES: u32 = 16 << 10;

/// The content of a snapshot that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The last transaction in the snapshot.
    pub zxid: Zxid,
    /// The tree's digest after that transaction; 0 if digests are off.
    pub digest: i64,
    /// The number of znodes, including the root.
    pub znodes: usize,
    /// The number of sessions.
    pub sessions: usize,
}

impl Tree {
    /// Starts a snapshot of the present tree. Abandons any snapshot in progress.
    pub fn start_snapshot(&mut self) -> SnapshotInfo {
        let mut head = Vec::with_capacity(8 + 12 * self.sessions.len());
        (self.sessions.len() as i32).encode(&mut head);
        for (session, timeout) in self.sessions.iter() {
            session.encode(&mut head);
            timeout.encode(&mut head);
        }
        (self.acls.start_listing() as i32).encode(&mut head);
        let words = self.arena.end().div_ceil(64) as usize;
        self.snapshot = Some(Box::new(Progress {
            head: Some(head),
            written: repeat_with(AtomicU64::default).take(words).collect(),
            end: self.arena.end(),
            cursor: AtomicU32::new(0),
            backlog: SnapshotBacklog::default(),
            buffer: Vec::new(),
            taken: AtomicUsize::new(0),
            line: Vec::new(),
        }));
        SnapshotInfo {
            zxid: self.last_zxid,
            digest: self.digest(),
            znodes: self.arena.len(),
            sessions: self.sessions.len(),
        }
    }

    /// Appends the next part of the body to `out`: about `max_znodes` znodes, fewer if they are large,
    /// and some that changed since the last slice. Returns whether more follows. Returns `false` also
    /// if no snapshot is in progress.
    pub fn snapshot_slice(&mut self, max_znodes: usize, out: &mut Vec<u8>) -> bool {
        let Some(progress) = &mut self.snapshot else {
            return false;
        };
        let full = out.len() + FULL;
        if progress.write_head(max_znodes.max(1), full, &mut self.acls, out) {
            return true;
        }
        if progress.backlog.write_slice(out)
            || progress.advance(max_znodes.max(1), full, &self.arena, out)
        {
            return true;
        }
        // The end mark, in place of a path.
        "/".encode(out);
        self.snapshot = None;
        false
    }

    /// Like [`Tree::snapshot_slice`], for the slices between the head and the end. Only one thread may take slices.
    /// Returns `false` if [`Tree::snapshot_slice`] has to go on; `out` may have grown even then.
    pub fn snapshot_znodes(&self, max_znodes: usize, out: &mut Vec<u8>) -> bool {
        let progress = self
            .snapshot
            .as_ref()
            .filter(|it| it.head.is_none() && it.backlog.is_empty());
        let full = out.len() + FULL;
        progress.is_some_and(|it| it.advance(max_znodes.max(1), full, &self.arena, out))
    }

    /// Takes the next slices at once, as far as changed znodes have filled them. Write all of these before any other slice.
    pub fn take_changed_for_snapshot(&mut self) -> SnapshotBacklog {
        self.backlog().map(core::mem::take).unwrap_or_default()
    }

    /// Like [`Tree::take_changed_for_snapshot`], up to the first znode with long data or a long path.
    pub fn take_snapshot_backlog(&mut self) -> VecDeque<Vec<u8>> {
        core::iter::from_fn(|| self.backlog()?.take_slice()).collect()
    }

    /// Returns the backlog, once the head is written.
    fn backlog(&mut self) -> Option<&mut SnapshotBacklog> {
        let progress = self.snapshot.as_mut().filter(|it| it.head.is_none())?;
        Some(&mut progress.backlog)
    }

    /// Whether a snapshot is in progress.
    pub fn is_taking_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Bytes that were copied for the next slices of a snapshot, because their znodes have changed. Long data are not copied.
    pub fn snapshot_ahead_len(&self) -> usize {
        self.snapshot
            .as_ref()
            .map_or(0, |it| it.backlog.copied() + it.ahead().len())
    }

    /// Abandons the snapshot in progress.
    pub fn abandon_snapshot(&mut self) {
        self.take_abandoned_snapshot();
    }

    /// Like [`Tree::abandon_snapshot`]. Returns everything that was saved for the snapshot, because dropping that can take long.
    pub fn take_abandoned_snapshot(&mut self) -> impl Sized + use<> {
        (self.acls.end_listing(), self.snapshot.take())
    }
}

/// The progress of a snapshot. Atomics only allow changes through shared access: a slice never runs beside another one,
/// or beside a transaction.
pub(crate) struct Progress {
    /// The sessions and the number of lists, until they are written. `None` once all lists are written, too.
    head: Option<Vec<u8>>,
    /// A bit for each id below `end`: its znode is written, or was created meanwhile. If a znode is
    /// written, its ancestors are, too.
    written: Vec<AtomicU64>,
    /// Znodes with ids from here on were created after the start.
    end: u32,
    /// Ids below this are done.
    cursor: AtomicU32,
    /// Znodes that have changed.
    backlog: SnapshotBacklog,
    /// Encoded znodes for the slice behind these.
    buffer: Vec<u8>,
    /// Bytes at the start of `buffer` that a slice has already.
    taken: AtomicUsize,
    /// Ancestors to write; empty between uses.
    line: Vec<u32>,
}

impl Progress {
    /// Marks a new znode, which does not belong to the snapshot.
    pub(crate) fn born(&mut self, id: u32) {
        self.mark(id);
    }

    /// Writes the znode and those of its ancestors that are not written yet.
    pub(crate) fn preserve(&mut self, id: u32, arena: &Arena) {
        let mut buffer = core::mem::take(&mut self.buffer);
        let mut line = core::mem::take(&mut self.line);
        buffer.drain(..core::mem::take(self.taken.get_mut()));
        self.find_unwritten(id, arena, &mut line);
        if is_long(&line, arena) {
            self.backlog.add_slice(&mut buffer);
            self.backlog.add_lineage(Lineage::of(&line, arena));
            line.drain(..).for_each(|id| self.mark(id));
        }
        while let Some(id) = line.pop() {
            self.write(id, arena, &mut buffer);
            if buffer.len() >= FULL {
                self.backlog.add_slice(&mut buffer);
            }
        }
        (self.buffer, self.line) = (buffer, line);
    }

    /// The znodes that were written ahead, and are in no slice yet.
    fn ahead(&self) -> &[u8] {
        &self.buffer[self.taken.load(Relaxed)..]
    }

    /// Writes what comes before the znodes, until `out` has `full` bytes, or `max` lists. Returns whether lists are left.
    fn write_head(
        &mut self,
        mut max: usize,
        full: usize,
        acls: &mut AclTable,
        out: &mut Vec<u8>,
    ) -> bool {
        let Some(head) = &mut self.head else {
            return false;
        };
        out.append(head);
        let mut places = acls.listed().take(MOST_PLACES as usize);
        while out.len() < full
            && max > 0
            && let Some((id, list)) = places.next()
        {
            if let Some(list) = list {
                id.0.encode(out);
                (**list).encode(out);
                max -= 1;
            }
        }
        drop(places);
        self.head.take_if(|_| acls.listed().len() == 0);
        self.head.is_some()
    }

    /// Writes the znodes that have changed, then up to `max` others, and a few more if ancestors are missing. Stops
    /// after the znode with which `out` has `full` bytes. Returns whether some may be left.
    fn advance(&self, max: usize, full: usize, arena: &Arena, out: &mut Vec<u8>) -> bool {
        out.extend_from_slice(self.ahead());
        self.taken.store(self.buffer.len(), Relaxed);
        let (mut count, mut line) = (0, Vec::new());
        let mut id = self.cursor.load(Relaxed);
        let end = self.end.min(id.saturating_add(MOST_PLACES));
        let has_room = |count, out: &Vec<u8>| count == 0 || out.len() < full;
        while count < max && has_room(count, out) && id < end {
            if self.word(id).load(Relaxed) == u64::MAX {
                id = (id / 64 + 1) * 64;
                continue;
            }
            if arena.contains(id) {
                self.find_unwritten(id, arena, &mut line);
            }
            while has_room(count, out)
                && let Some(next) = line.pop()
            {
                self.write(next, arena, out);
                count += 1;
            }
            // The next slice goes on with the ancestors that have had no room.
            id += u32::from(line.is_empty());
        }
        self.cursor.store(id, Relaxed);
        id < self.end
    }

    /// Adds a znode and then its ancestors to `line`, as far as they are not written.
    fn find_unwritten(&self, id: u32, arena: &Arena, line: &mut Vec<u32>) {
        let mut at = id;
        while at != NO_PARENT && !self.is_written(at) {
            line.push(at);
            at = arena.node(at).parent;
        }
    }

    fn write(&self, id: u32, arena: &Arena, out: &mut Vec<u8>) {
        write_znode(id, arena, out);
        self.mark(id);
    }

    /// The word of `written` that has a znode's bit.
    fn word(&self, id: u32) -> &AtomicU64 {
        &self.written[id as usize / 64]
    }

    fn is_written(&self, id: u32) -> bool {
        id >= self.end || self.word(id).load(Relaxed) & (1 << (id % 64)) != 0
    }

    fn mark(&self, id: u32) {
        if id < self.end {
            let word = self.word(id);
            word.store(word.load(Relaxed) | 1 << (id % 64), Relaxed);
        }
    }
}

/// Whether the paths in a line of znodes would fill a slice, or one of the znodes has long data.
fn is_long(line: &[u32], arena: &Arena) -> bool {
    let has_long_data = |&id: &u32| arena.node(id).data_len() >= LongData::SHORTEST;
    let has_long_paths = match line {
        [deepest, _, ..] => line.len().saturating_mul(arena.path_len(*deepest)) > FULL,
        _ => false,
    };
    has_long_paths || line.iter().any(has_long_data)
}

/// Source: `DataTree.serializeNodeData`.
fn write_znode(id: u32, arena: &Arena, out: &mut Vec<u8>) {
    let start = out.len();
    0i32.encode(out);
    let len = arena.write_path(id, out) as i32;
    out[start..start + 4].copy_from_slice(&len.to_be_bytes());
    arena.data(id).encode(out);
    write_metadata(id, arena, out);
}

/// Writes all that follows a znode's data.
fn write_metadata(id: u32, arena: &Arena, out: &mut Vec<u8>) {
    let node = arena.node(id);
    acl_table::id(node.acl).0.encode(out);
    node.stat().encode(out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl_table::OPEN;
    use crate::arena::ROOT;
    use crate::loader::Loader;
    use crate::tree::TreeConfig;
    use alloc::{format, vec};
    use grevy_proto::{Acl, StatPersisted};

    fn tree() -> Tree {
        Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: false,
            emulate_353_ttl: false,
            digest: true,
        })
    }

    /// Compares the body with the bytes that the Java server writes for an empty tree.
    #[test]
    fn an_empty_servers_snapshot() {
        let mut expected = vec![0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1];
        expected.extend(b"\0\0\0\x01\0\0\0\x05world\0\0\0\x06anyone");
        for (path, acl, aversion) in [
            ("", [0xff; 8], [0; 4]),
            ("/zookeeper", [0xff; 8], [0; 4]),
            ("/zookeeper/config", [0, 0, 0, 0, 0, 0, 0, 1], [0xff; 4]),
            ("/zookeeper/quota", [0xff; 8], [0; 4]),
        ] {
            expected.extend([0, 0, 0, path.len() as u8]);
            expected.extend(path.as_bytes());
            expected.extend([0; 4]);
            expected.extend(acl);
            expected.extend([0; 40]);
            expected.extend(aversion);
            expected.extend([0; 16]);
        }
        expected.extend(b"\0\0\0\x01/");
        // The length in the Java server's file from behind the header up to the seal.
        assert_eq!(expected.len(), 0x19b - 0x10);

        let mut tree = tree();
        let info = tree.start_snapshot();
        assert_eq!((info.zxid, info.digest), (Zxid(0), 1_371_985_504));
        assert_eq!((info.znodes, info.sessions), (4, 0));
        let mut body = Vec::new();
        let mut slices = 1;
        while tree.snapshot_slice(1, &mut body) {
            slices += 1;
        }
        assert_eq!((slices, body), (4, expected));
    }

    /// Takes a snapshot, and calls `between` after its first slice. Returns the loaded tree, and the bytes
    /// of the longest slice.
    fn copy(tree: &mut Tree, between: impl FnOnce(&mut Tree)) -> (Tree, usize) {
        tree.start_snapshot();
        let mut loader = Loader::new(tree.config().clone(), Zxid(1));
        let (mut between, mut longest, mut more) = (Some(between), 0, true);
        while more {
            let mut slice = Vec::new();
            more = tree.snapshot_slice(256, &mut slice);
            longest = longest.max(slice.len());
            loader.feed(&slice).unwrap();
            between.take().into_iter().for_each(|change| change(tree));
        }
        (loader.finish().unwrap(), longest)
    }

    #[test]
    fn slices_of_large_znodes_are_short() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        for n in 0..50 {
            tree.insert(ROOT, &format!("/{n}"), Some(&[7; FULL / 2]), OPEN, &stat);
        }
        let (loaded, longest) = copy(&mut tree, |_| {});
        assert!(longest < 2 * FULL, "{longest}");
        assert_eq!(loaded.digest(), tree.digest());
    }

    #[test]
    fn vacant_places_are_passed_in_several_slices() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let paths: Vec<_> = (0..3 * MOST_PLACES).map(|n| format!("/{n}")).collect();
        let ids = paths
            .iter()
            .map(|path| tree.insert(ROOT, path, None, OPEN, &stat));
        for (id, path) in ids.collect::<Vec<_>>().into_iter().zip(&paths) {
            tree.remove(id, path);
        }
        tree.start_snapshot();
        let more = || tree.snapshot_slice(256, &mut Vec::new()).then_some(());
        assert_eq!(core::iter::from_fn(more).count(), 3);
    }

    #[test]
    fn long_lists_are_written_in_slices_as_they_were_at_the_start() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let list = |n: i32| {
            vec![
                Acl {
                    perms: n,
                    ..Acl::READ
                };
                2000
            ]
        };
        for n in 0..30 {
            let acl = tree.acls.intern(&list(n));
            tree.insert(ROOT, &format!("/{n}"), None, acl, &stat);
        }
        let (loaded, longest) = copy(&mut tree, |tree| {
            // The second new list gets the number of the first old one.
            for (path, n) in [("/29", 100), ("/28", 101)] {
                let id = tree.find(path).unwrap();
                tree.preserve(id);
                tree.replace_acl(id, &list(n));
            }
        });
        assert!(longest < 2 * FULL, "{longest}");
        for n in 0..30 {
            assert!(
                loaded.get(&format!("/{n}")).unwrap().acl() == list(n),
                "{n}"
            );
        }
    }

    #[test]
    fn slices_are_short_and_skip_what_is_done() {
        let mut tree = tree();
        tree.start_snapshot();
        let mut out = Vec::new();
        assert!(tree.snapshot_slice(0, &mut out));
        tree.set_config(b"new", Zxid(1), 1);
        let before = out.len();
        assert!(!tree.snapshot_slice(1, &mut out));
        let slice = alloc::string::String::from_utf8_lossy(&out[before..]).into_owned();
        // The slice holds the znode that changed and one that the cursor reached.
        assert!(slice.contains("/zookeeper/config") && slice.contains("/zookeeper/quota"));
        assert!(!slice.contains("new"));
        assert!(out.ends_with(b"\0\0\0\x01/"));
        let len = out.len();
        assert!(!tree.snapshot_slice(1, &mut out) && out.len() == len);
    }

    #[test]
    fn much_deleted_data_comes_in_short_slices_with_parents_first() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let top = tree.insert(ROOT, "/a", None, OPEN, &stat);
        let paths: Vec<_> = (0..120).map(|n| format!("/a/{n}")).collect();
        for path in &paths {
            tree.insert(top, path, Some(&[7; FULL / 3]), OPEN, &stat);
        }
        let (info, mut slices) = (tree.start_snapshot(), Vec::new());
        let mut deletions = paths.rchunks(20);
        for round in 0.. {
            for path in deletions.next().unwrap_or_default() {
                let id = tree.find(path).unwrap();
                tree.preserve(id);
                tree.remove(id, path);
            }
            if round % 3 == 0 {
                slices.extend(tree.take_snapshot_backlog());
            }
            let mut slice = Vec::new();
            let more = tree.snapshot_znodes(1, &mut slice) || tree.snapshot_slice(1, &mut slice);
            slices.push(slice);
            if !more {
                break;
            }
        }
        assert!(slices.iter().all(|slice| slice.len() < 2 * FULL));
        let mut loader = Loader::new(tree.config().clone(), Zxid(0));
        loader.feed(&slices.concat()).unwrap();
        assert_eq!(loader.finish().unwrap().digest(), info.digest);
    }

    /// Returns a tree with a hundred levels below a long name, and the deepest znode. Children have lower ids than their parents.
    fn deep_tree() -> (Tree, u32) {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let paths: Vec<_> = (0..100).map(|n| format!("/{n}")).collect();
        let insert = |path: &alloc::string::String| tree.insert(ROOT, path, None, OPEN, &stat);
        for (id, path) in paths
            .iter()
            .map(insert)
            .collect::<Vec<_>>()
            .into_iter()
            .zip(&paths)
        {
            tree.remove(id, path);
        }
        let (mut id, mut path) = (ROOT, format!("/{}", "p".repeat(FULL / 4)));
        for level in 0..100 {
            id = tree.insert(id, &path, Some(&[level]), OPEN, &stat);
            path += "/a";
        }
        (tree, id)
    }

    #[test]
    fn many_ancestors_with_long_paths_are_written_in_short_slices() {
        let (mut tree, _) = deep_tree();
        let (loaded, longest) = copy(&mut tree, |_| {});
        assert!(longest < 2 * FULL, "{longest}");
        assert_eq!(loaded.digest(), tree.digest());
    }

    #[test]
    fn the_long_data_above_a_changed_znode_are_kept_without_a_copy() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let (mut ids, mut path) = (vec![ROOT], alloc::string::String::new());
        for level in 0..200 {
            path += "/a";
            let data = vec![level; [FULL / 2, 10][usize::from(level % 2)]];
            ids.push(tree.insert(ids[ids.len() - 1], &path, Some(&data), OPEN, &stat));
        }
        let digest = tree.digest();
        let (loaded, longest) = copy(&mut tree, |tree| {
            for &id in ids[1..].iter().rev() {
                tree.preserve(id);
                tree.replace_data(id, Some(&[255; FULL / 2]));
            }
            assert!(tree.snapshot_ahead_len() < FULL / 2);
        });
        assert!(longest < 2 * FULL, "{longest}");
        assert_eq!(loaded.digest(), digest);
    }

    #[test]
    fn long_data_that_are_replaced_or_deleted_are_kept_without_a_copy() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let paths: Vec<_> = (0..40).map(|n| format!("/{n}")).collect();
        for (path, n) in paths.iter().zip(0..) {
            tree.insert(ROOT, path, Some(&[n; FULL / 4]), OPEN, &stat);
        }
        let digest = tree.digest();
        let (loaded, _) = copy(&mut tree, |tree| {
            for (n, path) in paths.iter().enumerate().rev() {
                let id = tree.find(path).unwrap();
                tree.preserve(id);
                if n % 2 == 0 {
                    tree.replace_data(id, Some(&[255; FULL / 4]));
                } else {
                    tree.remove(id, path);
                }
            }
            assert!(tree.snapshot_ahead_len() < FULL / 4);
        });
        assert_eq!(loaded.digest(), digest);
    }

    #[test]
    fn a_backlog_that_is_taken_counts_long_data_and_needs_no_tree() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let top = tree.insert(ROOT, "/a", Some(&[1; FULL]), OPEN, &stat);
        let paths: Vec<_> = (0..30).map(|n| format!("/a/{n}")).collect();
        for (path, len) in paths.iter().zip([10, FULL, 10].into_iter().cycle()) {
            tree.insert(top, path, Some(&vec![7; len]), OPEN, &stat);
        }
        let (info, mut body) = (tree.start_snapshot(), Vec::new());
        for path in &paths {
            let id = tree.find(path).unwrap();
            tree.preserve(id);
            tree.remove(id, path);
        }
        assert!(tree.take_changed_for_snapshot().is_empty());
        assert!(tree.snapshot_slice(1, &mut body));
        let mut backlog = tree.take_changed_for_snapshot();
        assert_eq!(backlog.bytes() / FULL, 11);
        while backlog.write_slice(&mut body) {}
        assert!(backlog.is_empty() && backlog.bytes() == 0);
        while tree.snapshot_slice(1, &mut body) {}
        let mut loader = Loader::new(tree.config().clone(), Zxid(0));
        loader.feed(&body).unwrap();
        assert_eq!(loader.finish().unwrap().digest(), info.digest);
    }

    #[test]
    fn a_slice_has_no_more_lists_than_it_may_have_znodes() {
        let mut tree = tree();
        for number in 0..1000 {
            let id = grevy_proto::Id::new("digest", alloc::format!("{number}:x"));
            tree.acls.intern(&[grevy_proto::Acl { perms: 1, id }]);
        }
        tree.start_snapshot();
        let slices = core::iter::repeat_with(|| tree.snapshot_slice(100, &mut Vec::new()));
        assert!(slices.take_while(|more| *more).count() >= 10);
    }

    #[test]
    fn the_long_paths_above_a_changed_znode_are_kept_once() {
        let (mut tree, deepest) = deep_tree();
        let info = tree.start_snapshot();
        tree.set_config(b"new", Zxid(1), 1);
        let mut id = deepest;
        while id != ROOT {
            let (path, parent) = (
                crate::Znode::new(&tree, id).path(),
                tree.arena.node(id).parent,
            );
            tree.preserve(id);
            tree.remove(id, &path);
            id = parent;
        }
        assert!(tree.snapshot_ahead_len() < FULL);
        let (mut slices, mut more) = (Vec::new(), true);
        while more {
            slices.extend(tree.take_snapshot_backlog());
            let mut slice = Vec::new();
            more = tree.snapshot_znodes(1, &mut slice) || tree.snapshot_slice(1, &mut slice);
            slices.push(slice);
        }
        assert!(slices.iter().all(|slice| slice.len() < 2 * FULL));
        let mut loader = Loader::new(tree.config().clone(), Zxid(0));
        loader.feed(&slices.concat()).unwrap();
        assert_eq!(loader.finish().unwrap().digest(), info.digest);
    }

    #[test]
    fn shared_slices_follow_the_head_and_have_each_changed_znode_once() {
        let (mut tree, stat) = (tree(), StatPersisted::default());
        let paths: Vec<_> = (0..20).map(|n| format!("/{n}")).collect();
        for path in &paths {
            tree.insert(ROOT, path, None, OPEN, &stat);
        }
        let (info, mut body) = (tree.start_snapshot(), Vec::new());
        assert!(!tree.snapshot_znodes(1, &mut body) && body.is_empty());
        assert!(tree.snapshot_slice(1, &mut body));
        for path in &paths[15..] {
            let id = tree.find(path).unwrap();
            tree.preserve(id);
            tree.remove(id, path);
            for _ in 0..2 {
                assert!(tree.snapshot_znodes(1, &mut body));
                assert_eq!(tree.snapshot_ahead_len(), 0);
            }
        }
        assert!(!tree.snapshot_znodes(99, &mut body) && !tree.snapshot_slice(1, &mut body));
        let mut loader = Loader::new(tree.config().clone(), Zxid(0));
        loader.feed(&body).unwrap();
        assert_eq!(loader.finish().unwrap().digest(), info.digest);
        assert_eq!(body.windows(3).filter(|it| it == b"/19").count(), 1);
    }
}
