//! Compares the present tree with that of a backup, to restore it.
//!
//! The comparison takes its time, and other changes go on meanwhile. [`Pending`](crate::Pending)
//! remembers what they touch. At the end, it decides one transaction, which looks only at znodes
//! that differed or were touched.
//!
//! Some things stay as they are, whatever the backup says: znodes of sessions, with everything above
//! them, and the ensemble's configuration. Sessions of the past do not come back.

use crate::ephemeral_type::EphemeralType;
use crate::prepare::Changed;
use crate::quota;
use crate::tree::Tree;
use crate::znode::Znode;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;

/// Znodes that every server has. Only the root's data and access control list are restored.
const BUILT_IN: [&str; 3] = ["/zookeeper", "/zookeeper/config", "/zookeeper/quota"];

/// Bytes of the shortest part of a multi, without its path: its kind, its length, and that of the path.
const PART_LEN: usize = 12;
/// Bytes of an entry of an access control list, without its scheme and its id.
const ENTRY_LEN: usize = 12;
/// Bytes of paths, data and access control lists after which a slice of a comparison or of a decision ends early.
pub(crate) const SLICE_BYTES: usize = 256 << 10;

/// The tree of a backup, and the part of it to restore.
pub struct Backup {
    tree: Tree,
    /// The path of the subtree; empty for everything.
    top: Box<str>,
}

impl Backup {
    /// Chooses the subtree at `top` of a backup; `/` means everything. `None`: the backup has no
    /// such znode, or only one of a session.
    pub fn new(tree: Tree, top: &str) -> Option<Self> {
        let is_lasting = |znode: Znode<'_>| !is_ephemeral(&znode);
        let top = top.trim_end_matches('/');
        tree.get(top).is_some_and(is_lasting).then(|| Self {
            tree,
            top: top.into(),
        })
    }

    /// The whole tree of the backup.
    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Whether the backup has a znode of `tree` as another kind. Znodes of sessions do not count.
    pub fn has_as_other_kind(&self, tree: &Tree, path: &str) -> bool {
        let both = tree.get(path).zip(self.wanted(path));
        both.is_some_and(|(present, wanted)| {
            !is_ephemeral(&present) && present.kind() != wanted.kind()
        })
    }

    /// Whether a znode at this path is to become as in the backup, or to be deleted.
    pub(crate) fn covers(&self, path: &str) -> bool {
        let below = path.strip_prefix(&*self.top);
        below.is_some_and(|below| below.is_empty() || below.starts_with('/'))
            && !BUILT_IN.contains(&path)
    }

    /// Returns the znode as it is to be; `None` if it is not to exist, or is not covered. The
    /// ancestors of the subtree count, too: they are created if they are missing.
    pub(crate) fn wanted(&self, path: &str) -> Option<Znode<'_>> {
        let is_above = || {
            let rest = self.top.strip_prefix(path);
            rest.is_some_and(|rest| rest.starts_with('/')) && !BUILT_IN.contains(&path)
        };
        let znode = self.tree.get(path)?;
        ((self.covers(path) || is_above()) && !is_ephemeral(&znode)).then_some(znode)
    }

    /// Whether the present znode at `path` has to change.
    fn differs(&self, path: &str, present: Option<&Znode<'_>>) -> bool {
        match (present, self.wanted(path)) {
            (None, wanted) => wanted.is_some(),
            (Some(present), None) => self.covers(path) && !is_ephemeral(present),
            (Some(_), Some(_)) if !self.covers(path) => false,
            (Some(present), Some(wanted)) => {
                present.kind() != wanted.kind()
                    || !has_same_data(path, present, &wanted)
                    || present.acl() != wanted.acl()
                    || has_low_counter(present, &wanted)
            }
        }
    }
}

fn is_ephemeral(znode: &Znode<'_>) -> bool {
    matches!(znode.kind(), EphemeralType::Ephemeral(_))
}

fn has_low_counter(present: &Znode<'_>, wanted: &Znode<'_>) -> bool {
    is_ahead(wanted.persisted().cversion, present.persisted().cversion)
}

/// Whether two znodes at this path have the same data. Servers count the usage of quotas, so that
/// always counts as the same.
pub(crate) fn has_same_data(path: &str, a: &Znode<'_>, b: &Znode<'_>) -> bool {
    a.data() == b.data() || quota::is_usage(path)
}

/// Whether the counter `a` is ahead of `b`. Counters wrap around.
pub(crate) fn is_ahead(a: i32, b: i32) -> bool {
    a.wrapping_sub(b) > 0
}

/// A comparison in progress, from [`Pending::compare`](crate::Pending::compare). Gives up if
/// another one begins or this server no longer leads.
pub struct Comparison {
    /// While this is held, changes are remembered.
    pub(crate) token: Arc<()>,
    /// Znodes that differ.
    pub(crate) found: BTreeSet<Box<str>>,
    /// Bytes that the restore takes at least.
    least_len: usize,
    low_counters: Changed,
    /// The next znode to look at: first those of the tree, then those of the backup.
    cursor: (Side, u32),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Side {
    Tree,
    Backup,
}

impl Comparison {
    pub(crate) fn new(token: Arc<()>) -> Self {
        Self {
            token,
            found: BTreeSet::new(),
            least_len: 0,
            low_counters: Changed::default(),
            cursor: (Side::Tree, 0),
        }
    }

    /// The number of bytes that the restore takes at least, by what was looked at so far.
    pub fn least_len(&self) -> usize {
        self.least_len
    }

    /// The znodes that have had fewer children than in the backup. The restore raises their next sequence numbers.
    pub fn low_counters(&self) -> &Changed {
        &self.low_counters
    }

    /// Looks at the next znodes, at most `count`. Returns whether more are left. The tree may change
    /// between two calls.
    pub fn advance(&mut self, tree: &Tree, backup: &Backup, count: u32) -> bool {
        let (side, at) = self.cursor;
        let looked_at = match side {
            Side::Tree => tree,
            Side::Backup => &backup.tree,
        };
        let most = looked_at.arena.end().min(at.saturating_add(count));
        let (mut end, mut bytes) = (at, 0);
        while end < most && bytes < SLICE_BYTES {
            if looked_at.arena.contains(end) {
                let znode = Znode::new(looked_at, end);
                let path = znode.path();
                let path = if path == "/" { "" } else { &*path };
                bytes += path.len();
                let present = match side {
                    Side::Tree => Some(znode),
                    Side::Backup => tree.get(path),
                };
                // Znodes that both have were compared already.
                if side == Side::Tree || present.is_none() {
                    bytes += content_len(&znode);
                    self.look_at(backup, path, present.as_ref());
                }
            }
            end += 1;
        }
        self.cursor = match (side, end < looked_at.arena.end()) {
            (side, true) => (side, end),
            (Side::Tree, false) => (Side::Backup, 0),
            (Side::Backup, false) => return false,
        };
        true
    }

    /// Notes the znode at `path` if it has to change.
    fn look_at(&mut self, backup: &Backup, path: &str, present: Option<&Znode<'_>>) {
        if !backup.differs(path, present) {
            return;
        }
        self.least_len += PART_LEN + path.len();
        if let Some(wanted) = backup.wanted(path) {
            if !present.is_some_and(|present| has_same_data(path, present, &wanted)) {
                self.least_len += data_len(&wanted);
            }
            if present.is_none_or(|present| present.acl() != wanted.acl()) {
                self.least_len += acl_len(&wanted);
            }
            if present.is_some_and(|it| !is_ephemeral(it) && has_low_counter(it, &wanted)) {
                self.low_counters.add(path);
            }
        }
        self.found.insert(path.into());
    }
}

/// Bytes of the znode's data and access control list in a transaction, at least.
pub(crate) fn content_len(znode: &Znode<'_>) -> usize {
    data_len(znode) + acl_len(znode)
}

fn data_len(znode: &Znode<'_>) -> usize {
    znode.data().map_or(0, <[u8]>::len)
}

/// Bytes that the entries of the znode's access control list take in a transaction, at least.
fn acl_len(znode: &Znode<'_>) -> usize {
    let list = znode.access();
    list.len() * ENTRY_LEN + list.names_len()
}
