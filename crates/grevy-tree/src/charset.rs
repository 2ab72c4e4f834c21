//! Compares digests with servers that do not encode paths in UTF-8.
//!
//! A Java server encodes paths as its locale says, so that equal trees have different digests. Without
//! a locale it knows only ASCII, and writes `?` for every other character. Once that is recognised, the
//! other server's digest is kept beside the tree's own.
//!
//! Other encodings cannot be computed here. There, the difference between the two digests is taken as
//! given whenever a path that is not ASCII has changed. It must stay the same while only others change,
//! so a state that becomes wrong there is still noticed.

use crate::digest;
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;

/// The encoding that a server uses for paths, other than UTF-8.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Charset {
    /// US-ASCII, as in the locales C and POSIX.
    Ascii,
    /// ISO 8859-1.
    Latin1,
}

impl Charset {
    /// All encodings that are recognised.
    pub const ALL: [Self; 2] = [Self::Ascii, Self::Latin1];

    fn bytes(self, path: &str) -> Vec<u8> {
        let last = match self {
            Self::Ascii => 0x7f,
            Self::Latin1 => 0xff,
        };
        let byte = |char| u8::try_from(u32::from(char)).ok();
        path.chars()
            .map(|char| byte(char).filter(|&byte| byte <= last).unwrap_or(b'?'))
            .collect()
    }
}

impl fmt::Display for Charset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ascii => "US-ASCII",
            Self::Latin1 => "ISO-8859-1",
        })
    }
}

/// Reason why a digest may differ although the znodes are the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// The other server uses this encoding for paths. The data is the same.
    Known(Charset),
    /// The other server probably uses an encoding that cannot be computed here. Or the data differs.
    Unknown,
}

/// The tree's digest in another encoding.
pub(crate) struct Foreign {
    encoding: Encoding,
    /// Differences between a znode's checksum in this encoding and in UTF-8, by id; 0 if the encoding
    /// is unknown. Only znodes whose paths are not ASCII have one.
    differences: BTreeMap<u32, i64>,
    /// The sum of all differences. `None`: the next digest tells.
    difference: Option<i64>,
}

impl Foreign {
    fn new(encoding: Encoding) -> Self {
        Self {
            encoding,
            differences: BTreeMap::new(),
            difference: Some(0),
        }
    }

    fn set(&mut self, id: u32, difference: i64) {
        let before = self.differences.insert(id, difference);
        self.change(difference - before.unwrap_or(0));
    }

    fn remove(&mut self, id: u32) {
        if let Some(before) = self.differences.remove(&id) {
            self.change(-before);
        }
    }

    /// Notes that a znode has changed whose path is not ASCII.
    fn change(&mut self, by: i64) {
        self.difference = match self.encoding {
            Encoding::Known(_) => self.difference.map(|difference| difference + by),
            // Without such paths, all encodings are the same.
            Encoding::Unknown if self.differences.is_empty() => Some(0),
            Encoding::Unknown => None,
        };
    }
}

impl Tree {
    /// Whether a server with the same znodes may have this digest: the tree's own, or the one in the
    /// encoding that was found last. Digests must come in the order of the changes.
    pub fn agrees(&mut self, digest: i64) -> bool {
        let difference = digest.wrapping_sub(self.digest());
        let foreign = self.foreign.as_mut();
        let expected = foreign.map_or(0, |foreign| *foreign.difference.get_or_insert(difference));
        let agrees = difference == 0 || difference == expected;
        self.has_strange_changes &= !agrees;
        // Equal digests alone do not show UTF-8, because the differences of two znodes may cancel out.
        if difference == 0 && expected != 0 && self.charset().is_none() {
            self.foreign = None;
        }
        agrees
    }

    /// Forgets how the last leader encoded paths, as far as that was not recognised.
    pub fn expect_other_digests(&mut self) {
        self.has_strange_changes = true;
        if self.charset().is_none() {
            self.foreign = None;
        }
    }

    /// Looks for an encoding of paths that explains why the tree does not [agree](Self::agrees) with a
    /// digest, and remembers it. There is none if the last digest agreed, and only znodes with ASCII
    /// paths have changed since. Otherwise, this takes as long as looking at every znode.
    pub fn explain(&mut self, digest: i64) -> Option<Encoding> {
        if !core::mem::take(&mut self.has_strange_changes) {
            return None;
        }
        if let Some(charset) = self.find_charset(digest) {
            return Some(Encoding::Known(charset));
        }
        let strange = self.strange_paths();
        if strange.is_empty() || !self.config().digest {
            return None;
        }
        self.foreign = Some(Foreign {
            encoding: Encoding::Unknown,
            differences: strange.into_iter().map(|id| (id, 0)).collect(),
            difference: Some(digest - self.digest()),
        });
        Some(Encoding::Unknown)
    }

    /// Finds the encoding in which this tree has the digest, and remembers it. Takes as long as
    /// looking at every znode.
    pub fn find_charset(&mut self, digest: i64) -> Option<Charset> {
        if !self.config().digest {
            return None;
        }
        let strange = self.strange_paths();
        let before = self.foreign.take();
        for charset in Charset::ALL {
            let mut foreign = Foreign::new(Encoding::Known(charset));
            for &id in &strange {
                let path = Znode::new(self, id).path();
                foreign.set(id, self.difference(id, &path, charset));
            }
            let difference = foreign.difference.unwrap_or(0);
            if !strange.is_empty() && self.digest() + difference == digest {
                self.foreign = Some(foreign);
                return Some(charset);
            }
        }
        self.foreign = before;
        None
    }

    /// Whether any path is not ASCII. Takes as long as looking at every znode.
    pub fn has_strange_paths(&self) -> bool {
        !self.strange_paths().is_empty()
    }

    /// The znodes whose paths are not ASCII.
    fn strange_paths(&self) -> BTreeSet<u32> {
        let ids = 0..self.arena.end();
        let named = ids.filter(|&id| self.arena.contains(id) && !self.arena.name(id).is_ascii());
        let (mut strange, mut next) = (BTreeSet::new(), named.collect::<Vec<_>>());
        // Such names may lie below each other, and no subtree is visited twice.
        while let Some(id) = next.pop() {
            if strange.insert(id) {
                next.extend_from_slice(self.arena.node(id).children());
            }
        }
        strange
    }

    /// The encoding that was found last.
    pub fn charset(&self) -> Option<Charset> {
        match self.foreign.as_ref()?.encoding {
            Encoding::Known(charset) => Some(charset),
            Encoding::Unknown => None,
        }
    }

    /// Updates the other digest after the znode `id` at `path` was created or changed. The znode's
    /// own checksum must be up to date.
    pub(crate) fn update_foreign(&mut self, id: u32, path: &str) {
        if path.is_ascii() {
            return;
        }
        self.has_strange_changes = true;
        let charset = self.charset();
        let difference = charset.map_or(0, |charset| self.difference(id, path, charset));
        if let Some(foreign) = &mut self.foreign {
            foreign.set(id, difference);
        }
    }

    /// Like [`Tree::update_foreign`], after these bits of the checksum have `flipped` with the metadata.
    /// They are the same in each encoding, so long data need not be read again for each change of a child.
    pub(crate) fn update_foreign_metadata(&mut self, id: u32, path: &str, flipped: u32) {
        let known = self.charset().and(self.foreign.as_mut());
        let known = known.and_then(|foreign| Some((*foreign.differences.get(&id)?, foreign)));
        let Some((difference, foreign)) = known else {
            return self.update_foreign(id, path);
        };
        let own = self.arena.node(id).digest;
        let before = i64::from(own ^ flipped) + difference;
        foreign.set(id, (before ^ i64::from(flipped)) - i64::from(own));
        self.has_strange_changes = true;
    }

    /// Updates the other digest before the znode `id` at `path` is removed.
    pub(crate) fn remove_foreign(&mut self, id: u32, path: &str) {
        self.has_strange_changes |= !path.is_ascii();
        if let Some(foreign) = &mut self.foreign {
            foreign.remove(id);
        }
    }

    fn difference(&self, id: u32, path: &str, charset: Charset) -> i64 {
        if !digest::counts(path) {
            return 0;
        }
        let node = self.arena.node(id);
        let digest = digest::sum(&charset.bytes(path), self.arena.data(id), &node.stat());
        i64::from(digest) - i64::from(node.digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::TreeConfig;
    use grevy_proto::{StatPersisted, Zxid};

    fn tree() -> Tree {
        Tree::new(TreeConfig {
            hash_seed: 1,
            extended_types: true,
            emulate_353_ttl: false,
            digest: true,
        })
    }

    fn insert(tree: &mut Tree, path: &str) -> u32 {
        let parent = crate::tree::split_path(path).map_or("", |(parent, _)| parent);
        let parent = tree.find(parent).unwrap();
        let stat = StatPersisted::default();
        tree.insert(parent, path, Some(b"data"), crate::acl_table::OPEN, &stat)
    }

    /// Returns the digest of the same znodes with the names that a server without a locale encodes.
    fn seen(paths: &[&str]) -> i64 {
        let mut tree = tree();
        for path in paths {
            insert(&mut tree, path);
        }
        tree.digest()
    }

    #[test]
    fn characters_that_are_missing_become_question_marks() {
        let path = "/größe/\u{1f600}";
        assert_eq!(Charset::Ascii.bytes(path), b"/gr??e/?");
        assert_eq!(Charset::Latin1.bytes(path), b"/gr\xf6\xdfe/?");
    }

    #[test]
    fn the_digest_of_a_server_without_a_locale_is_recognised_and_kept() {
        let mut tree = tree();
        insert(&mut tree, "/a");
        insert(&mut tree, "/größe");
        let below = insert(&mut tree, "/größe/b");
        let expected = seen(&["/a", "/gr??e", "/gr??e/b"]);
        assert!(!tree.agrees(expected));
        assert_eq!(tree.find_charset(expected), Some(Charset::Ascii));
        assert!(tree.agrees(expected) && tree.agrees(tree.digest()));
        // The digest follows every change.
        insert(&mut tree, "/ä");
        assert!(tree.agrees(seen(&["/a", "/gr??e", "/gr??e/b", "/?"])));
        tree.update_stat(below, "/größe/b", |stat| stat.pzxid = Zxid(9));
        assert!(!tree.agrees(seen(&["/a", "/gr??e", "/gr??e/b", "/?"])));
        tree.remove(below, "/größe/b");
        assert!(tree.agrees(seen(&["/a", "/gr??e", "/?"])));
    }

    #[test]
    fn the_other_digest_follows_changes_of_metadata() {
        let (mut tree, mut other) = (tree(), tree());
        let ids = (insert(&mut tree, "/größe"), insert(&mut other, "/gr??e"));
        assert_eq!(tree.find_charset(other.digest()), Some(Charset::Ascii));
        for zxid in (1..50).map(Zxid) {
            tree.update_stat(ids.0, "/größe", |stat| stat.pzxid = zxid);
            other.update_stat(ids.1, "/gr??e", |stat| stat.pzxid = zxid);
            assert!(tree.agrees(other.digest()), "{zxid}");
        }
    }

    #[test]
    fn another_state_has_no_character_set() {
        let mut tree = tree();
        insert(&mut tree, "/a");
        assert_eq!(tree.find_charset(seen(&["/?"])), None);
        insert(&mut tree, "/größe");
        assert_eq!(tree.find_charset(seen(&["/gr??e"])), None);
        assert_eq!(tree.charset(), None);
    }

    /// The digest of a server whose encoding is not known here, so that it writes `xx` for `größe`.
    #[test]
    fn an_unknown_encoding_is_no_wrong_state() {
        let mut tree = tree();
        insert(&mut tree, "/a");
        assert!(tree.agrees(seen(&["/a"])));
        let strange = insert(&mut tree, "/größe");
        let expected = seen(&["/a", "/xx"]);
        assert!(!tree.agrees(expected));
        assert_eq!(tree.explain(expected), Some(Encoding::Unknown));
        assert!(tree.agrees(expected));
        insert(&mut tree, "/b");
        assert!(tree.agrees(seen(&["/a", "/b", "/xx"])));
        insert(&mut tree, "/größe/c");
        assert!(tree.agrees(seen(&["/a", "/b", "/xx", "/xx/c"])));
        // A difference that comes with an ASCII path has another cause.
        insert(&mut tree, "/d");
        let wrong = seen(&["/a", "/b", "/e", "/xx", "/xx/c"]);
        assert!(!tree.agrees(wrong));
        assert_eq!(tree.explain(wrong), None);
        // Without such znodes, all encodings are the same.
        let below = tree.find("/größe/c").unwrap();
        tree.remove(below, "/größe/c");
        tree.remove(strange, "/größe");
        assert!(!tree.agrees(seen(&["/a", "/b", "/e"])));
        assert!(tree.agrees(seen(&["/a", "/b", "/d"])));
        insert(&mut tree, "/größe");
        assert!(tree.agrees(seen(&["/a", "/b", "/d", "/xx"])));
    }

    /// Checksums of similar paths differ in the same bits, so their differences often add up to zero.
    #[test]
    fn an_unknown_encoding_is_kept_when_its_differences_cancel_out() {
        let mut tree = tree();
        insert(&mut tree, "/ä");
        assert_eq!(tree.explain(seen(&["/x"])), Some(Encoding::Unknown));
        insert(&mut tree, "/ö");
        assert!(tree.agrees(tree.digest()));
        insert(&mut tree, "/a");
        assert!(tree.agrees(tree.digest()));
        insert(&mut tree, "/ü");
        assert!(tree.agrees(seen(&["/a", "/x", "/y", "/z"])));
    }

    #[test]
    fn a_leader_that_has_agreed_on_strange_paths_uses_utf8() {
        let mut tree = tree();
        insert(&mut tree, "/größe");
        assert!(tree.agrees(seen(&["/größe"])));
        insert(&mut tree, "/a");
        let wrong = seen(&["/größe", "/b"]);
        assert!(!tree.agrees(wrong));
        assert_eq!(tree.explain(wrong), None);
        // The next leader may use another encoding.
        tree.expect_other_digests();
        assert!(!tree.agrees(seen(&["/xx", "/a"])));
        let explained = tree.explain(seen(&["/xx", "/a"]));
        assert_eq!(explained, Some(Encoding::Unknown));
        // The one after that uses UTF-8 again.
        assert!(tree.agrees(seen(&["/größe", "/a"])));
        insert(&mut tree, "/b");
        assert!(!tree.agrees(seen(&["/größe", "/a", "/c"])));
    }
}
