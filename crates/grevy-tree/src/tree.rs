//! The tree of znodes.

use crate::acl_table::{self, AclTable};
use crate::arena::{Arena, NO_PARENT, ROOT};
use crate::charset::Foreign;
use crate::digest::{self, metadata_change, node_digest};
use crate::ephemeral_type::EphemeralType;
use crate::ephemerals::{Ephemerals, Sizes};
use crate::hindsight::Hindsight;
use crate::index::{Index, PathHasher};
use crate::lengths::Lengths;
use crate::quota::{QUOTA, Quotas, Uncounted};
use crate::sessions::Sessions;
use crate::snapshot::Progress;
use crate::znode::Znode;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use core::cell::Cell;
use grevy_proto::{Acl, SessionId, StatPersisted, Zxid};

/// Settings of a tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreeConfig {
    /// Random seed of the index, new for each process, so that strangers cannot choose paths that
    /// collide.
    pub hash_seed: u64,
    /// Enables TTL znodes (`zookeeper.extendedTypesEnabled`).
    pub extended_types: bool,
    /// Recognises TTL znodes of 3.5.3 (`zookeeper.emulate353TTLNodes`).
    pub emulate_353_ttl: bool,
    /// Maintains the tree's digest (`zookeeper.digest.enabled`).
    pub digest: bool,
}

/// The replicated state: znodes, their access control lists, sessions.
///
/// Znodes live in an arena and know their parent, their own name and their children. An index over
/// whole paths finds them, although no whole path is stored. The root's path is empty here, as in
/// snapshots; callers may also pass `/`.
pub struct Tree {
    config: TreeConfig,
    hasher: PathHasher,
    pub(crate) last_zxid: Zxid,
    /// Whether a transaction behind `last_zxid` is applied in part.
    pub(crate) half_applied: bool,
    /// The znodes to which that part has given other access control lists. Their zxids do not show this.
    pub(crate) with_new_lists: BTreeSet<u32>,
    digest: i64,
    pub(crate) foreign: Option<Foreign>,
    /// Whether a znode whose path is not ASCII has changed since a digest agreed with another server's.
    pub(crate) has_strange_changes: bool,
    pub(crate) arena: Arena,
    pub(crate) index: Index,
    pub(crate) acls: AclTable,
    pub(crate) sessions: Sessions,
    pub(crate) ephemerals: Ephemerals,
    containers: BTreeSet<u32>,
    ttl_znodes: BTreeSet<u32>,
    pub(crate) quotas: Quotas,
    /// Quotas that a change has exceeded since the last [`Tree::take_exceeded_quotas`].
    pub(crate) exceeded: BTreeSet<Box<str>>,
    /// Changes of usage that are not stored yet. Present only while a slice is applied.
    pub(crate) uncounted: Option<Uncounted>,
    data_size: i64,
    path_lengths: Lengths<256>,
    /// The highest number of created children, and the znode that has it.
    most_created: (u32, u32),
    /// Data and zxid of `/zookeeper/config` before the last reconfiguration that was applied.
    pub(crate) config_before: Option<(Zxid, Box<[u8]>)>,
    pub(crate) snapshot: Option<Box<Progress>>,
    pub(crate) hindsight: Hindsight,
}

/// Most names in a path that is not deep. Each name adds to the time of a deletion.
pub(crate) const USUAL_DEPTH: usize = 32;

impl Tree {
    /// Creates the tree of an empty server, with its built-in znodes.
    pub fn new(config: TreeConfig) -> Self {
        let mut tree = Self::without_znodes(config);
        let stat = StatPersisted::default();
        tree.insert(NO_PARENT, "", Some(b""), acl_table::OPEN, &stat);
        tree.insert(ROOT, ZOOKEEPER, Some(b""), acl_table::OPEN, &stat);
        tree.add_config();
        if let Some(parent) = tree.find(ZOOKEEPER) {
            tree.insert(
                parent,
                "/zookeeper/quota",
                Some(b""),
                acl_table::OPEN,
                &stat,
            );
        }
        tree
    }

    /// Creates a tree that takes the place of this one while another is loaded. It has only a root, which nobody may access.
    pub fn stand_in(&self) -> Self {
        let mut tree = Self::without_znodes(self.config.clone());
        tree.last_zxid = self.last_zxid;
        let closed = tree.acls.add_unknown();
        tree.insert(NO_PARENT, "", Some(b""), closed, &StatPersisted::default());
        tree
    }

    /// Creates a tree without any znode. The root has to be inserted first.
    pub(crate) fn without_znodes(config: TreeConfig) -> Self {
        Self {
            hasher: PathHasher::new(config.hash_seed),
            last_zxid: Zxid::ZERO,
            half_applied: false,
            with_new_lists: BTreeSet::new(),
            digest: 0,
            foreign: None,
            has_strange_changes: true,
            arena: Arena::new(),
            index: Index::default(),
            acls: AclTable::new(config.hash_seed),
            sessions: Sessions::default(),
            ephemerals: Ephemerals::default(),
            containers: BTreeSet::new(),
            ttl_znodes: BTreeSet::new(),
            quotas: Quotas::default(),
            exceeded: BTreeSet::new(),
            uncounted: None,
            data_size: 0,
            path_lengths: Lengths::default(),
            most_created: (0, ROOT),
            config_before: None,
            snapshot: None,
            hindsight: Hindsight::new(),
            config,
        }
    }

    /// The settings that the tree was created with.
    pub fn config(&self) -> &TreeConfig {
        &self.config
    }

    /// The last transaction that was applied.
    pub fn last_zxid(&self) -> Zxid {
        self.last_zxid
    }

    /// Notes about past changes, beside the log.
    pub fn hindsight(&self) -> &Hindsight {
        &self.hindsight
    }

    /// Limits the bytes of access control lists in these notes, from the next note on.
    pub fn limit_past_lists(&mut self, bytes: usize) {
        self.hindsight.most_list_bytes = bytes;
    }

    /// The tree's digest; 0 if digests are off.
    pub fn digest(&self) -> i64 {
        self.digest
    }

    /// The number of znodes, counted as the Java server does: the root twice.
    pub fn znode_count(&self) -> usize {
        self.arena.len() + 1
    }

    /// The number of znodes with a time to live.
    pub fn ttl_znodes_count(&self) -> usize {
        self.ttl_znodes.len()
    }

    /// The number of ephemeral znodes.
    pub fn ephemerals_count(&self) -> usize {
        self.ephemerals.total().count
    }

    /// The total length of the paths of all ephemeral znodes, in UTF-16 units.
    pub fn all_ephemeral_paths_len(&self) -> usize {
        self.ephemerals.total().paths_len
    }

    /// The total length of all paths (in UTF-16 units) and data. The root counts twice: as empty
    /// path and as `/`.
    pub fn approximate_data_size(&self) -> i64 {
        self.data_size + 1 + self.arena.node(ROOT).data_len() as i64
    }

    /// The znode that is nearest to the end of its children's sequence numbers, and the next number.
    /// Numbers from 2147483648 on are beyond the end, and negative in names.
    pub fn highest_sequence(&self) -> (String, u32) {
        let (next, id) = self.most_created;
        (Znode::new(self, id).path(), next)
    }

    /// The memory that the znodes and their access control lists take up, in bytes.
    pub fn memory(&self) -> usize {
        self.arena.memory() + self.index.memory() + self.acls.memory()
    }

    /// Counts the ephemeral znodes of a session.
    pub fn ephemerals_count_of(&self, session: SessionId) -> usize {
        self.ephemerals.sizes(session).count
    }

    /// The total length of the paths of a session's ephemeral znodes, in UTF-16 units.
    pub fn ephemeral_paths_len(&self, session: SessionId) -> usize {
        self.ephemerals.sizes(session).paths_len
    }

    /// Like [`Tree::ephemeral_paths_len`], but only of the paths that are [long](crate::watch::LONG_PATH).
    pub(crate) fn long_ephemeral_paths_len(&self, session: SessionId) -> usize {
        self.ephemerals.sizes(session).long_paths_len
    }

    /// Counts the names beyond the first 32 in each path of a session's ephemeral znodes.
    pub fn deep_ephemeral_levels(&self, session: SessionId) -> usize {
        self.ephemerals.sizes(session).deep_levels
    }

    /// Bytes of data that no znode exceeds. Above 1,024, a present znode has so many.
    #[inline]
    pub fn longest_data(&self) -> usize {
        self.arena.longest()
    }

    /// Bytes that no znode's path exceeds. Above 256, a present path has so many.
    pub fn longest_path(&self) -> usize {
        self.path_lengths.longest()
    }

    /// Bytes that the paths of no `count` znodes exceed together.
    pub fn longest_paths(&self, count: usize) -> usize {
        self.path_lengths.most_of(count)
    }

    /// Finds the znode with this path; both `/` and the empty path mean the root.
    #[inline]
    pub fn get(&self, path: &str) -> Option<Znode<'_>> {
        let path = if path == "/" { "" } else { path };
        Some(Znode::new(self, self.find(path)?))
    }

    /// Returns at least the `measure` of the znode with this path, faster than [`Tree::get`]. Does not compare
    /// paths, so another znode with the same hash may make the result too high.
    #[inline]
    pub fn at_most(&self, path: &str, measure: impl Fn(Znode<'_>) -> usize) -> usize {
        let path = if path == "/" { "" } else { path };
        let most = Cell::new(0);
        self.index.find(self.hash(path), |id| {
            most.set(most.get().max(measure(Znode::new(self, id))));
            false
        });
        most.get()
    }

    /// All znodes. Their order depends only on the history of the tree.
    pub fn znodes(&self) -> impl Iterator<Item = Znode<'_>> {
        let ids = (0..self.arena.end()).filter(|&id| self.arena.contains(id));
        ids.map(|id| Znode::new(self, id))
    }

    /// The replicated session table.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The paths of a session's ephemeral znodes. Their order depends only on the history of the
    /// tree.
    pub fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = String> + '_ {
        self.ephemeral_znodes(session, 0).map(|znode| znode.path())
    }

    /// A session's ephemeral znodes from this [number](Znode::number) on, in the order of their
    /// [paths](Tree::ephemerals).
    pub fn ephemeral_znodes(
        &self,
        session: SessionId,
        from: u32,
    ) -> impl Iterator<Item = Znode<'_>> {
        let ids = self.ephemerals.ids(session, from);
        self.warming(ids).map(|id| Znode::new(self, id))
    }

    /// One in `step` of a session's ephemeral znodes. The others are not loaded.
    pub fn sample_of_ephemerals(
        &self,
        session: SessionId,
        step: usize,
    ) -> impl Iterator<Item = Znode<'_>> {
        let ids = self.ephemerals.ids(session, 0).step_by(step.max(1));
        self.warming(ids).map(|id| Znode::new(self, id))
    }

    /// All ephemeral znodes with their sessions, from this session and [number](Znode::number) on.
    pub fn all_ephemerals(
        &self,
        (first, from): (SessionId, u32),
    ) -> impl Iterator<Item = (SessionId, Znode<'_>)> {
        self.ephemerals.owners(first).flat_map(move |session| {
            let from = if session == first { from } else { 0 };
            let ids = self.ephemerals.ids(session, from);
            ids.map(move |id| (session, Znode::new(self, id)))
        })
    }

    /// The sessions that own ephemeral znodes, in ascending order.
    pub fn ephemeral_owners(&self) -> impl Iterator<Item = SessionId> + '_ {
        self.ephemerals.owners(SessionId(i64::MIN))
    }

    /// The container znodes from this [number](Znode::number) on. The numbers depend only on the
    /// history of the tree.
    pub fn containers(&self, from: u32) -> impl Iterator<Item = Znode<'_>> {
        self.containers
            .range(from..)
            .map(|&id| Znode::new(self, id))
    }

    /// The TTL znodes from this [number](Znode::number) on.
    pub fn ttl_znodes(&self, from: u32) -> impl Iterator<Item = Znode<'_>> {
        self.ttl_znodes
            .range(from..)
            .map(|&id| Znode::new(self, id))
    }

    /// Whether no client has ever written anything: all that there is came with the first tree, or
    /// with an epoch.
    pub fn is_untouched(&self) -> bool {
        // Each creation or deletion leaves its zxid at the parent.
        let is_old = |path: &str| {
            let stat = self.get(path)?.persisted();
            Some(self.is_first(stat.mzxid) && self.is_first(stat.pzxid) && stat.aversion <= 0)
        };
        FIRST.into_iter().all(|path| is_old(path) == Some(true))
    }

    /// Whether nothing is left of what clients have written: no znode, and no change of one of the first
    /// tree. Ephemeral znodes count as long as they exist, and [`TURNS`] does not count.
    pub fn is_cleared(&self) -> bool {
        let others = self.arena.len().saturating_sub(FIRST.len());
        let is_unchanged = |path: &str| {
            let stat = self.get(path)?.persisted();
            // This znode's list is made with the first tree.
            let first = if path == CONFIG { -1 } else { 0 };
            Some(self.is_first(stat.mzxid) && stat.aversion <= first)
        };
        (others == 0 || others == 1 && self.get(TURNS).is_some())
            && FIRST
                .into_iter()
                .all(|path| is_unchanged(path) == Some(true))
    }

    /// How many children the root has had. The next sequential znode there gets this number.
    pub fn root_count(&self) -> i32 {
        self.get("").map_or(0, |root| root.persisted().cversion)
    }

    /// Whether `zxid` is not that of a transaction. A configuration that is newer than the tree comes
    /// from a file that outlived its data.
    fn is_first(&self, zxid: Zxid) -> bool {
        zxid.counter() == 0 || zxid > self.last_zxid()
    }

    /// The data of `/zookeeper/config`, with the zxid of its last change.
    pub fn config_znode(&self) -> Option<(Zxid, &[u8])> {
        let znode = self.get(CONFIG)?;
        Some((znode.stat().mzxid, znode.data()?))
    }

    /// The data and zxid of `/zookeeper/config` before the last reconfiguration that was applied.
    pub fn config_znode_before(&self) -> Option<(Zxid, &[u8])> {
        let (zxid, data) = self.config_before.as_ref()?;
        Some((*zxid, data))
    }

    /// Sets `/zookeeper/config` to the configuration `version`, without a transaction. `time`: this
    /// server's wall clock in ms since 1970. Adds the znode if it is missing, as in data of 3.4.
    /// Source: `ZKDatabase.initConfigInZKDatabase`.
    pub fn set_config(&mut self, data: &[u8], version: Zxid, time: i64) {
        if self.find(CONFIG).is_none() {
            self.add_config();
        }
        let Some(id) = self.find(CONFIG) else {
            return;
        };
        self.preserve(id);
        self.replace_data(id, Some(data));
        let node = self.arena.node_mut(id);
        node.mzxid = version;
        node.mtime = time;
        node.version = -1;
    }

    fn add_config(&mut self) {
        let Some(parent) = self.find(ZOOKEEPER) else {
            return;
        };
        let stat = StatPersisted {
            aversion: -1,
            ..StatPersisted::default()
        };
        let acl = self.acls.intern(&[Acl::READ]);
        self.insert(parent, CONFIG, Some(b""), acl, &stat);
    }
}

const ZOOKEEPER: &str = "/zookeeper";
const CONFIG: &str = "/zookeeper/config";
/// Paths of the znodes that an empty server has.
const FIRST: [&str; 4] = ["", ZOOKEEPER, "/zookeeper/quota", CONFIG];
/// The znode with which `grevy may-stop` lets servers take turns.
pub const TURNS: &str = "/zookeeper/may-stop";

/// Operations for transactions and the loader. Call [`Tree::preserve`] before changing a znode, and
/// [`Tree::update_digest`] after changing its data.
impl Tree {
    /// Finds a znode by its path; the root's path is empty.
    #[inline]
    pub(crate) fn find(&self, path: &str) -> Option<u32> {
        self.find_hashed(self.hash(path), path)
    }

    /// Finds a znode by its path and the path's hash.
    pub(crate) fn find_hashed(&self, hash: u32, path: &str) -> Option<u32> {
        self.index.find(hash, |id| self.arena.is_at(id, path))
    }

    pub(crate) fn hash(&self, path: impl AsRef<[u8]>) -> u32 {
        self.hasher.hash(path.as_ref())
    }

    /// Decodes the stored owner of a znode.
    pub(crate) fn ephemeral_type(&self, owner: i64) -> EphemeralType {
        EphemeralType::of(
            owner,
            self.config.extended_types,
            self.config.emulate_353_ttl,
        )
    }

    /// Adds a znode, which must not exist, below its parent. The caller has already counted the
    /// znode as a user of the list `acl`. The parent's metadata do not change.
    pub(crate) fn insert(
        &mut self,
        parent: u32,
        path: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let digest = match self.config.digest {
            true => node_digest(path, data, stat),
            false => 0,
        };
        let name = split_path(path).map_or("", |(_, name)| name);
        let id = self.arena.insert(parent, name.as_bytes(), data, acl, stat);
        self.index.insert(self.hash(path), id);
        if let Some(progress) = &mut self.snapshot {
            progress.born(id);
        }
        self.register(id, stat, digest, size(path, data));
        self.register_path(id, path);
        id
    }

    /// Notes a new znode in everything that needs no path. `size`: that of its path and data.
    pub(crate) fn register(&mut self, id: u32, stat: &StatPersisted, digest: u32, size: i64) {
        self.note_created(id, stat.cversion);
        let path_len = size as usize - self.arena.node(id).data_len();
        self.path_lengths.add(path_len);
        match self.ephemeral_type(stat.ephemeral_owner) {
            EphemeralType::Persistent => {}
            EphemeralType::Ephemeral(session) => {
                let sizes = Sizes::of_one(path_len, self.arena.levels_beyond(USUAL_DEPTH, id));
                self.ephemerals.add(session, id, sizes);
                self.arena.changes.note_ephemeral(id);
            }
            EphemeralType::Container => _ = self.containers.insert(id),
            EphemeralType::Ttl(_) => _ = self.ttl_znodes.insert(id),
        }
        self.data_size += size;
        self.arena.replace_digest(id, digest);
        self.digest = self.digest.wrapping_add(digest.into());
    }

    /// Notes a new znode in everything that depends on its path. Does nothing unless [`has_meaning`].
    pub(crate) fn register_path(&mut self, id: u32, path: &str) {
        // The size of a path that is not ASCII is less than its bytes.
        self.path_lengths
            .replace(size(path, None) as usize, path.len());
        self.quotas.created(path, ());
        self.update_foreign(id, path);
    }

    /// Notes how many children a znode has had.
    pub(crate) fn note_created(&mut self, id: u32, cversion: i32) {
        // A counter that has passed all negative numbers begins anew.
        if cversion.cast_unsigned() > self.most_created.0 || id == self.most_created.1 {
            self.most_created = (cversion.cast_unsigned(), id);
        }
    }

    /// Removes a znode, which must have no children and not be the root. Returns the number of its
    /// access control list, which the caller has to release. The parent's metadata do not change.
    pub(crate) fn remove(&mut self, id: u32, path: &str) -> u32 {
        let node = self.arena.node(id);
        let acl = node.acl;
        self.digest = self.digest.wrapping_sub(node.digest.into());
        let owner = node.stat().ephemeral_owner;
        self.remove_foreign(id, path);
        match self.ephemeral_type(owner) {
            EphemeralType::Persistent => {}
            EphemeralType::Ephemeral(session) => {
                let path_len = size(path, None) as usize;
                let sizes = Sizes::of_one(path_len, self.arena.levels_beyond(USUAL_DEPTH, id));
                self.ephemerals.remove(session, id, sizes);
                self.arena.changes.note_ephemeral(id);
            }
            EphemeralType::Container => {
                self.containers.remove(&id);
            }
            EphemeralType::Ttl(_) => {
                self.ttl_znodes.remove(&id);
            }
        }
        self.data_size -= size(path, self.arena.data(id));
        self.path_lengths.remove(path.len());
        self.quotas.deleted(path);
        self.index.remove(self.hash(path), id);
        self.arena.remove(id);
        if id == self.most_created.1 {
            // The next znode that gets a child takes the place. Only those matter.
            self.most_created = (0, ROOT);
        }
        acl
    }

    /// Sets a znode's data and returns by how many bytes the length grew.
    pub(crate) fn replace_data(&mut self, id: u32, data: Option<&[u8]>) -> i64 {
        let old = self.arena.node(id).data_len() as i64;
        self.arena.set_data(id, data);
        let longer = data.unwrap_or_default().len() as i64 - old;
        self.data_size += longer;
        longer
    }

    /// Changes metadata of the znode `id` at `path`. The owner must stay the same.
    pub(crate) fn update_stat(
        &mut self,
        id: u32,
        path: &str,
        update: impl FnOnce(&mut StatPersisted),
    ) {
        let node = self.arena.node_mut(id);
        let (before, digest) = (node.stat(), node.digest);
        let mut stat = before;
        update(&mut stat);
        node.set_stat(&stat);
        if self.config.digest && digest::counts(path) {
            let change = metadata_change(&before, &stat);
            self.set_digest(id, digest ^ change);
            self.update_foreign_metadata(id, path, change);
        }
    }

    /// Gives a znode another access control list.
    pub(crate) fn replace_acl(&mut self, id: u32, list: &[Acl]) {
        let new = self.acls.intern(list);
        let old = core::mem::replace(&mut self.arena.node_mut(id).acl, new);
        self.acls.release(old);
    }

    /// Updates the digest after the data of the znode `id` at `path` changed.
    pub(crate) fn update_digest(&mut self, id: u32, path: &str, data: Option<&[u8]>) {
        if !self.config.digest {
            return;
        }
        let new = node_digest(path, data, &self.arena.node(id).stat());
        self.set_digest(id, new);
        self.update_foreign(id, path);
    }

    fn set_digest(&mut self, id: u32, new: u32) {
        let old = self.arena.replace_digest(id, new);
        self.digest = self.digest.wrapping_add(i64::from(new) - i64::from(old));
    }

    /// Writes the znode to the snapshot in progress, if any, unless it is already written. Must be
    /// called before the znode is changed or removed.
    pub(crate) fn preserve(&mut self, id: u32) {
        if let Some(progress) = &mut self.snapshot {
            progress.preserve(id, &self.arena);
        }
    }
}

/// Splits a path into the parent's path and the name. Compares byte by byte, because names are
/// short.
pub(crate) fn split_path(path: &str) -> Option<(&str, &str)> {
    let slash = path.bytes().rposition(|byte| byte == b'/')?;
    Some((&path[..slash], &path[slash + 1..]))
}

/// Whether a znode's path says more about it than where it is: it may be a quota's, or have several
/// encodings.
pub(crate) fn has_meaning(path: &[u8]) -> bool {
    !path.is_ascii() || path.starts_with(QUOTA.as_bytes())
}

/// The size of a path and data as [`Tree::approximate_data_size`] counts them.
pub(crate) fn size(path: &str, data: Option<&[u8]>) -> i64 {
    let path = match path.is_ascii() {
        true => path.len(),
        false => path.encode_utf16().count(),
    };
    (path + data.unwrap_or_default().len()) as i64
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    fn config() -> TreeConfig {
        TreeConfig {
            hash_seed: 1,
            extended_types: true,
            emulate_353_ttl: false,
            digest: true,
        }
    }

    #[test]
    fn a_znode_with_the_same_hash_makes_no_estimate_too_low() {
        let mut tree = Tree::new(config());
        let mut seen = BTreeMap::new();
        let mut paths = (0..).map(|number| alloc::format!("/{number}"));
        let same = |path: String| Some((seen.insert(tree.hash(&path), path.clone())?, path));
        let (short, long) = paths.find_map(same).unwrap();
        let stat = StatPersisted::default();
        tree.insert(ROOT, &short, Some(b"1"), acl_table::OPEN, &stat);
        assert_eq!(tree.at_most(&short, |it| it.data_len()), 1);
        tree.insert(ROOT, &long, Some(b"123"), acl_table::OPEN, &stat);
        assert_eq!(tree.at_most(&long, |it| it.data_len()), 3);
        assert_eq!(tree.at_most("/none", |it| it.data_len()), 0);
        assert_eq!(tree.at_most("/", |it| it.child_count()), 3);
    }

    #[test]
    fn a_new_tree_equals_the_java_servers() {
        let tree = Tree::new(config());
        assert_eq!(tree.digest(), 1_371_985_504);
        assert_eq!(tree.znode_count(), 5);
        assert_eq!(tree.approximate_data_size(), 44);
        assert_eq!(tree.ephemerals_count(), 0);
        assert_eq!(tree.last_zxid(), Zxid::ZERO);
        for (path, cversion, aversion, children, acl) in [
            ("/", -1, 0, 1, Acl::OPEN),
            ("", -1, 0, 1, Acl::OPEN),
            ("/zookeeper", -2, 0, 2, Acl::OPEN),
            ("/zookeeper/quota", 0, 0, 0, Acl::OPEN),
            ("/zookeeper/config", 0, -1, 0, Acl::READ),
        ] {
            let znode = tree.get(path).unwrap();
            let stat = znode.stat();
            assert_eq!(
                (stat.cversion, stat.aversion, stat.num_children),
                (cversion, aversion, children),
                "{path}"
            );
            assert_eq!((znode.data(), znode.acl()), (Some(&b""[..]), &[acl][..]));
        }
        for path in ["zookeeper", "/zookeeper/", "//zookeeper", "/none", "//"] {
            assert!(tree.get(path).is_none(), "{path}");
        }
        let names: Vec<&str> = tree.get("/zookeeper").unwrap().children().collect();
        assert_eq!(names, ["config", "quota"]);
    }

    #[test]
    fn the_configuration_before_a_reconfiguration_is_kept() {
        use grevy_proto::txn::{SetDataTxn, Txn, TxnHeader};
        use grevy_proto::{SessionId, Xid};
        let mut tree = Tree::new(config());
        tree.set_config(b"zero", Zxid(3), 1000);
        let held = |zxid, text: &'static str| Some((Zxid(zxid), text.as_bytes()));
        for (zxid, text, reconfig, before) in [
            (5, "one", true, held(3, "zero")),
            (7, "two", true, held(5, "one")),
            (8, "three", false, held(5, "one")),
        ] {
            let txn = Txn::SetData(SetDataTxn {
                path: CONFIG.into(),
                data: Some(text.as_bytes().into()),
                version: -1,
                reconfig,
            });
            let header = TxnHeader {
                session: SessionId(1),
                cxid: Xid(1),
                zxid: Zxid(zxid),
                time: 1,
                op: txn.op().wire(),
            };
            tree.apply(&header, &txn, &mut |_| {});
            assert_eq!(tree.config_znode(), held(zxid, text));
            assert_eq!(tree.config_znode_before(), before);
        }
    }

    #[test]
    fn the_configuration_is_set_without_a_transaction() {
        let mut tree = Tree::new(config());
        let digest = tree.digest();
        tree.set_config(b"version=5", Zxid(5), 1000);
        let znode = tree.get("/zookeeper/config").unwrap();
        assert_eq!(znode.data(), Some(&b"version=5"[..]));
        let stat = znode.persisted();
        assert_eq!((stat.version, stat.mzxid, stat.mtime), (-1, Zxid(5), 1000));
        assert_eq!(stat.czxid, Zxid(0));
        assert_eq!((tree.digest(), tree.last_zxid()), (digest, Zxid(0)));
        assert_eq!(tree.approximate_data_size(), 44 + 9);
    }

    #[test]
    fn digests_may_be_off() {
        let tree = Tree::new(TreeConfig {
            digest: false,
            ..config()
        });
        assert_eq!(tree.digest(), 0);
        assert_eq!(tree.get("/").unwrap().node_digest(), 0);
    }
}
