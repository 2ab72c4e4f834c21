//! Changes that are proposed but not yet applied. Source: `ZooKeeperServer.outstandingChanges`.
//!
//! Records of applied changes are kept for a while, as long as this server leads. Meanwhile only
//! decisions made here change the tree, so such a record equals the tree. It speeds up the next
//! write to the same znode or to another child of the same parent.

mod adoption;
mod records;

use super::draft::Meanwhile;
use super::restore::Touched;
use super::usage::ProposedUsage;
use crate::digest::metadata_change;
use crate::ephemeral_type::EphemeralType;
use crate::permission::{AccessList, NOBODY, OPEN};
use crate::quota::{Quotas, read_part};
use crate::tree::{Tree, TreeConfig};
use crate::znode::Znode;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::txn::{DIGEST_VERSION, TxnDigest};
use grevy_proto::{Acl, SessionId, StatPersisted, Zxid};
use records::{KEPT, MOST_KEPT, Record, Records};

/// The leader's view of the tree after all proposed transactions. Has a record of each znode that a
/// proposed transaction changes, and of some that recently applied ones changed. By default,
/// nothing is proposed.
#[derive(Default)]
pub struct Pending {
    records: Records,
    /// The last transaction passed to [`Pending::applied`]. A record is settled if this transaction
    /// or an earlier one wrote it last.
    applied: Zxid,
    /// The records that later transactions wrote, in order.
    order: VecDeque<Written>,
    /// The tree's digest after the last transaction in `order`; meaningless if `order` is empty.
    digest: i64,
    /// The unsettled records of ephemeral znodes, by owner.
    ephemerals: BTreeSet<(SessionId, u32)>,
    /// Quotas with a record of their limits, each with the record's place. Records of limits and usage are removed when they are
    /// settled, because usage is counted by applying transactions, not decided here.
    pub(super) quotas: Quotas<u32>,
    /// The changes of quotas' usage that the tree has yet to count.
    pub(super) usage: ProposedUsage,
    /// The state before the current multi.
    undo: Option<Undo>,
    /// Paths that were written since a comparison with a backup began.
    pub(super) touched: Option<Touched>,
    /// Changes that a draft may not know of, while there is one.
    pub(super) meanwhile: Option<Meanwhile>,
    /// Paths of the znodes with unsettled records, while a multi needs them in order.
    sorted: Option<BTreeSet<String>>,
    /// The current multi's calls of [`Pending::below`].
    searches: usize,
    /// Memory for the next multi's records.
    overwritten: Vec<Overwritten>,
}

#[derive(Clone, Copy)]
struct Written {
    zxid: Zxid,
    place: u32,
    /// Whether the record needs work once it is applied.
    must_settle: bool,
}

/// A path, empty for the root, and the tree's hash of it.
#[derive(Clone, Copy)]
pub(super) struct Hashed<'a> {
    path: &'a str,
    hash: u32,
}

impl<'a> Hashed<'a> {
    /// Hashes a path. The root may be given as `/` or as the empty path.
    pub(super) fn new(tree: &Tree, path: &'a str) -> Self {
        let path = if path == "/" { "" } else { path };
        let hash = tree.hash(path);
        Self { path, hash }
    }

    /// The path; empty for the root.
    pub(super) fn path(&self) -> &'a str {
        self.path
    }

    /// The tree's hash of the path.
    pub(super) fn hash(&self) -> u32 {
        self.hash
    }
}

/// A znode as it will be after the proposed transactions.
#[derive(Debug, Clone)]
pub(super) struct PendingZnode {
    pub(super) stat: StatPersisted,
    pub(super) child_count: usize,
    pub(super) acl: PendingAcl,
    /// The znode's part of the tree's digest.
    pub(super) digest: u32,
    pub(super) data_len: usize,
    /// The part of the data that is read, only for limits of quotas, and for usage that a client has overwritten.
    /// `None` for usage that only the tree counts.
    pub(super) data: Option<Arc<[u8]>>,
}

/// The future access control list of a znode.
#[derive(Debug, Clone)]
pub(super) enum PendingAcl {
    /// The list that the znode has in the tree.
    Applied,
    /// The list that lets everybody do everything, which is the most common one.
    Open,
    New(Arc<AccessList>),
}

struct Undo {
    /// The length of `order` at the start of the multi.
    order: usize,
    /// The length of `usage` at the start of the multi.
    usage: usize,
    digest: i64,
    overwritten: Vec<Overwritten>,
}

/// An unsettled record that a multi has overwritten. Settled ones need no copy, because they equal the tree.
struct Overwritten {
    place: u32,
    /// The last transaction that wrote the record, and its znode.
    before: (Zxid, Option<PendingZnode>),
}

/// A znode, with or without a proposed change.
#[derive(Clone, Copy)]
pub(super) enum View<'a> {
    Applied(Znode<'a>),
    /// A proposed change, and the tree's znode if the access control list is there.
    Pending(&'a PendingZnode, Option<Znode<'a>>),
}

/// Smallest and largest undo buffer to keep for reuse, in znodes. After a long multi, the next one
/// is often as long.
const KEPT_UNDO: usize = 256;
const MOST_KEPT_UNDO: usize = 1 << 15;
/// Sorting the unsettled records takes as long as this many looks at all of them.
const SORTING: usize = 16;

impl Pending {
    /// Notes that the tree has applied all transactions up to `zxid`.
    pub fn applied(&mut self, zxid: Zxid) {
        self.applied = self.applied.max(zxid);
        self.usage.applied(zxid);
        while let Some(&written) = self.order.front()
            && written.zxid <= zxid
        {
            self.order.pop_front();
            if written.must_settle || self.records.len() > MOST_KEPT {
                self.settle(written);
            }
        }
    }

    /// Takes the tables if they have grown very large and all changes are applied. Dropping the result takes long.
    pub fn take_oversized(&mut self) -> Option<impl Sized + use<>> {
        let is_due = self.order.is_empty() && self.records.is_oversized();
        is_due.then(|| {
            (
                core::mem::take(&mut self.records),
                core::mem::take(&mut self.order),
            )
        })
    }

    fn settle(&mut self, written: Written) {
        let place = written.place;
        let record = &self.records[place];
        if record.zxid != written.zxid {
            return;
        }
        if record.is_quota || record.has_long_path() || self.records.len() > MOST_KEPT {
            return self.remove(place);
        }
        if let Some(znode) = &mut self.records[place].znode {
            // The tree has the list now and shares it among znodes.
            if let PendingAcl::New(_) = znode.acl {
                znode.acl = PendingAcl::Applied;
            }
            let session = SessionId(znode.stat.ephemeral_owner);
            self.ephemerals.remove(&(session, place));
        }
    }

    /// Forgets everything. Needed when this server no longer leads or the tree changed in another
    /// way.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Counts the znodes with changes that are not applied. Looks at every record.
    pub fn len(&self) -> usize {
        let records = self.records.iter();
        records.filter(|record| record.zxid > self.applied).count()
    }

    /// Whether all changes are applied.
    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// The tree's digest after all proposed transactions.
    pub fn digest(&self, tree: &Tree) -> i64 {
        match self.order.is_empty() {
            true => tree.digest(),
            false => self.digest,
        }
    }

    /// That digest as a transaction carries it; `None` if the tree has no digest.
    pub(super) fn txn_digest(&self, tree: &Tree) -> Option<TxnDigest> {
        tree.config().digest.then(|| TxnDigest {
            version: DIGEST_VERSION,
            digest: self.digest(tree),
        })
    }

    /// Brings the records and znodes of these paths into the processor's cache. The paths need not
    /// be well-formed. Only affects speed; see [`Tree::warm`].
    pub fn warm<'a>(&self, tree: &Tree, paths: impl Iterator<Item = &'a [u8]>) {
        tree.in_groups(paths, |hashes| tree.warm_hashes(self.records.warm(hashes)));
    }

    /// Returns the access control list that the last proposed change of a znode has built, if any.
    pub fn new_list(&self, tree: &Tree, path: &str) -> Option<Arc<AccessList>> {
        let Hashed { path, hash } = Hashed::new(tree, path);
        let record = &self.records[self.records.find(hash, path)?];
        match &record.znode.as_ref()?.acl {
            PendingAcl::New(list) => Some(list.clone()),
            PendingAcl::Applied | PendingAcl::Open => None,
        }
    }

    /// Whether the proposed transactions leave the tree's znode at `path` in place. A successor with the same path does not count.
    pub fn keeps(&self, tree: &Tree, path: &str) -> bool {
        let proposed = self.look(tree, Hashed::new(tree, path));
        let both = proposed.zip(tree.get(path));
        both.is_some_and(|(proposed, applied)| proposed.stat().czxid == applied.persisted().czxid)
    }

    /// Makes room for so many further records, and for some of other writes. Growing at the adoption of a draft would stop those.
    pub(super) fn reserve(&mut self, records: usize) {
        self.records.reserve(records + KEPT / 16);
        self.order.reserve(records + KEPT / 16);
    }

    /// Like [`Pending::reserve`], and also writes to that memory once.
    pub(super) fn make_room(&mut self, records: usize) {
        self.reserve(records);
        self.records.touch_room();
    }

    pub(super) fn begin(&mut self, tree: &Tree) {
        self.digest = self.digest(tree);
    }

    /// Finds a znode as it will be after all proposed transactions.
    pub(super) fn look<'a>(&'a self, tree: &'a Tree, at: Hashed<'_>) -> Option<View<'a>> {
        self.look_with(at, || {
            let id = tree.find_hashed(at.hash, at.path)?;
            Some(Znode::new(tree, id))
        })
    }

    /// Like [`Pending::look`]. `applied` returns the tree's znode at the path.
    #[inline]
    pub(super) fn look_with<'a>(
        &'a self,
        Hashed { path, hash }: Hashed<'_>,
        applied: impl Fn() -> Option<Znode<'a>>,
    ) -> Option<View<'a>> {
        match self.records.find(hash, path) {
            None => applied().map(View::Applied),
            Some(place) => {
                let record = &self.records[place];
                let view = record.znode.as_ref().map(|znode| match znode.acl {
                    PendingAcl::Applied => View::Pending(znode, applied()),
                    PendingAcl::Open | PendingAcl::New(_) => View::Pending(znode, None),
                });
                debug_assert!(
                    record.zxid > self.applied || agree(applied().map(View::Applied), view),
                    "{path} differs from the decided change"
                );
                view
            }
        }
    }

    /// Returns `path` or its nearest ancestor that will have limits after all proposed transactions.
    pub(super) fn nearest_quota<'p>(&self, tree: &Tree, path: &'p str) -> Option<&'p str> {
        if self.quotas.paths().is_empty() {
            return tree.quotas.nearest(path);
        }
        let changed: Vec<_> = self.quotas.along(path).collect();
        let proposed = changed
            .iter()
            .rfind(|(_, place)| self.records[*place].znode.is_some());
        let is_unchanged = |len: &usize| changed.binary_search_by_key(len, |it| it.0).is_err();
        let applied = tree.quotas.along(path).map(|(len, ())| len);
        let len = applied
            .filter(is_unchanged)
            .last()
            .max(proposed.map(|it| it.0))?;
        path.get(..len)
    }

    /// Records the new state of a znode after the transaction `zxid`; `None` if it is deleted.
    /// `old_digest`: the znode's part of the tree's digest until then.
    pub(super) fn write(
        &mut self,
        tree: &Tree,
        at: Hashed<'_>,
        zxid: Zxid,
        old_digest: u32,
        znode: Option<PendingZnode>,
    ) {
        let new_digest = znode.as_ref().map_or(0, |znode| znode.digest);
        self.digest = self
            .digest
            .wrapping_add(i64::from(new_digest) - i64::from(old_digest));
        self.touched.take_if(|touched| !touched.add(at.path));
        if let Some(sorted) = &mut self.sorted {
            match znode {
                Some(_) => sorted.insert(at.path.into()),
                None => sorted.remove(at.path),
            };
        }
        let session = owner(tree.config(), znode.as_ref());
        self.meanwhile.take_if(|it| !it.note(at, zxid, session));
        let found = self.records.find(at.hash, at.path);
        let place = found.unwrap_or_else(|| self.add(at));
        let record = &mut self.records[place];
        let before = (
            core::mem::replace(&mut record.zxid, zxid),
            core::mem::replace(&mut record.znode, znode),
        );
        let is_large = record.has_long_path()
            || (record.znode.as_ref()).is_some_and(|znode| matches!(znode.acl, PendingAcl::New(_)));
        let must_settle = record.is_quota || is_large || session.is_some();
        if record.is_quota && found.is_none() {
            self.quotas.created(at.path, place);
        }
        let was_unsettled = found.is_some() && before.0 > self.applied;
        let old_session = owner(tree.config(), before.1.as_ref().filter(|_| was_unsettled));
        let is_first = before.0 != zxid;
        if is_first || must_settle {
            self.order.push_back(Written {
                zxid,
                place,
                must_settle,
            });
        }
        if is_first
            && was_unsettled
            && let Some(undo) = &mut self.undo
        {
            undo.overwritten.push(Overwritten { place, before });
        }
        self.set_owner(place, old_session, session);
    }

    /// Records new metadata and a new number of children for a znode, if that exists. Its owner must stay the same.
    pub(super) fn update_family(
        &mut self,
        tree: &Tree,
        at: Hashed<'_>,
        zxid: Zxid,
        update: impl FnOnce(&mut PendingZnode),
    ) {
        // Many parts of a multi have the same parent, and only its first change must go through `write`.
        if let Some(place) = self.records.find(at.hash, at.path)
            && let record = &mut self.records[place]
            && record.zxid == zxid
            && let Some(znode) = &mut record.znode
        {
            let before = znode.digest;
            update(znode);
            let change = i64::from(znode.digest) - i64::from(before);
            self.digest = self.digest.wrapping_add(change);
        } else if let Some(znode) = self.look(tree, at) {
            let (digest, mut znode) = (znode.digest(), znode.edit(at.path));
            update(&mut znode);
            self.write(tree, at, zxid, digest, Some(znode));
        }
    }

    fn add(&mut self, at: Hashed<'_>) -> u32 {
        // No record of a draft is settled, so a search would be in vain. The second removal shrinks the table after a long write.
        let mut removals = if self.applied > Zxid::ZERO { 2 } else { 0 };
        while removals > 0
            && let Some(place) = self.records.surplus(self.applied)
        {
            self.remove(place);
            removals -= 1;
        }
        self.records.add(at.hash, at.path)
    }

    /// The paths of all records with changes that are not applied.
    pub(super) fn unsettled(&self) -> impl Iterator<Item = &str> {
        let records = self.records.iter();
        let records = records.filter(|record| record.zxid > self.applied);
        records.map(Record::path)
    }

    /// Returns the paths of all znodes below `path` that have unsettled records. Looks at every such record.
    /// After [`SORTING`] calls, the records are sorted instead, until [`Pending::keep`].
    pub(super) fn below(&mut self, path: &str) -> BTreeSet<String> {
        self.searches += 1;
        if self.searches == SORTING {
            self.sorted = Some(self.proposed().map(String::from).collect());
        }
        let start = alloc::format!("{path}/");
        match &self.sorted {
            Some(sorted) => {
                let paths = sorted.range(start.clone()..);
                let below = paths.take_while(|path| path.starts_with(&start));
                below.cloned().collect()
            }
            None => {
                let below = self.proposed().filter(|path| path.starts_with(&start));
                below.map(String::from).collect()
            }
        }
    }

    /// The paths of all znodes that have unsettled records. One that a multi changes twice may come twice.
    fn proposed(&self) -> impl Iterator<Item = &str> {
        #[cfg(test)]
        self.records.examine(self.order.len());
        self.order.iter().filter_map(|written| {
            let record = &self.records[written.place];
            (record.zxid == written.zxid && record.znode.is_some()).then_some(record.path())
        })
    }

    /// Starts to remember the changes for [`Pending::roll_back`].
    pub(super) fn begin_undo(&mut self) {
        self.undo = Some(Undo {
            order: self.order.len(),
            usage: self.usage.len(),
            digest: self.digest,
            overwritten: core::mem::take(&mut self.overwritten),
        });
    }

    /// Keeps the changes since [`Pending::begin_undo`].
    pub(super) fn keep(&mut self) {
        (self.sorted, self.searches) = (None, 0);
        if let Some(mut undo) = self.undo.take() {
            let kept = (undo.overwritten.len() * 2).clamp(KEPT_UNDO, MOST_KEPT_UNDO);
            undo.overwritten.clear();
            undo.overwritten.shrink_to(kept);
            self.overwritten = undo.overwritten;
        }
    }

    /// Reverts all changes since [`Pending::begin_undo`].
    pub(super) fn roll_back(&mut self, tree: &Tree) {
        let Some(undo) = self.undo.take() else {
            return;
        };
        for Overwritten { place, before } in undo.overwritten.into_iter().rev() {
            let session = owner(tree.config(), before.1.as_ref());
            let record = &mut self.records[place];
            let undone = owner(tree.config(), record.znode.as_ref());
            (record.zxid, record.znode) = before;
            self.set_owner(place, undone, session);
        }
        // Remove the records that were new or settled. Restored and already removed ones have another zxid.
        while self.order.len() > undo.order
            && let Some(Written { zxid, place, .. }) = self.order.pop_back()
        {
            if self.records[place].zxid == zxid {
                self.remove(place);
            }
        }
        self.usage.truncate(undo.usage);
        self.digest = undo.digest;
    }

    /// The paths of the session's ephemeral znodes that have unsettled records.
    pub(super) fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = &str> {
        self.ephemerals
            .range((session, 0)..=(session, u32::MAX))
            .map(|&(_, place)| self.records[place].path())
    }

    fn remove(&mut self, place: u32) {
        let record = &self.records[place];
        if record.is_quota {
            self.quotas.deleted(record.path());
        }
        if let Some(znode) = &record.znode {
            let session = SessionId(znode.stat.ephemeral_owner);
            self.ephemerals.remove(&(session, place));
        }
        self.records.remove(place);
    }

    fn set_owner(&mut self, place: u32, old: Option<SessionId>, new: Option<SessionId>) {
        if old == new {
            return;
        }
        if let Some(session) = old {
            self.ephemerals.remove(&(session, place));
        }
        if let Some(session) = new {
            self.ephemerals.insert((session, place));
        }
    }
}

#[cfg(test)]
impl Pending {
    /// The number of records that were examined so far.
    pub(super) fn examined(&self) -> usize {
        self.records.examined()
    }

    /// The number of records, including settled ones.
    pub(super) fn kept(&self) -> usize {
        self.records.len()
    }

    /// Asserts that the lists beside the records are right, and that settled records equal the
    /// tree.
    pub(super) fn check(&self, tree: &Tree) {
        let mut ephemerals = BTreeSet::new();
        let mut quotas = Quotas::default();
        for record in self.records.iter() {
            let at = Hashed::new(tree, record.path());
            let place = self.records.find(at.hash, at.path).unwrap();
            quotas.created(record.path(), place);
            if record.zxid > self.applied {
                let session = owner(tree.config(), record.znode.as_ref());
                ephemerals.extend(session.map(|session| (session, place)));
            }
            self.look(tree, at);
        }
        assert_eq!(self.ephemerals, ephemerals);
        assert_eq!(self.quotas.paths(), quotas.paths());
        for path in quotas.paths() {
            assert!(self.quotas.along(path).eq(quotas.along(path)), "{path}");
        }
    }
}

impl<'a> View<'a> {
    pub(super) fn stat(&self) -> StatPersisted {
        match self {
            Self::Applied(znode) => znode.persisted(),
            Self::Pending(znode, _) => znode.stat,
        }
    }

    pub(super) fn child_count(&self) -> usize {
        match self {
            Self::Applied(znode) => znode.child_count(),
            Self::Pending(znode, _) => znode.child_count,
        }
    }

    pub(super) fn access(&self) -> &'a AccessList {
        match self {
            Self::Applied(znode) | Self::Pending(_, Some(znode)) => znode.access(),
            Self::Pending(znode, None) => match &znode.acl {
                PendingAcl::New(list) => list,
                PendingAcl::Open => &OPEN,
                // Only a rehearsal gets here, if its znode was deleted meanwhile.
                PendingAcl::Applied => &NOBODY,
            },
        }
    }

    pub(super) fn digest(&self) -> u32 {
        match self {
            Self::Applied(znode) => znode.node_digest(),
            Self::Pending(znode, _) => znode.digest,
        }
    }

    pub(super) fn data_len(&self) -> usize {
        match self {
            Self::Applied(znode) => znode.data_len(),
            Self::Pending(znode, _) => znode.data_len,
        }
    }

    /// The data of a quota's limits.
    pub(super) fn limits(&self) -> Option<&'a [u8]> {
        match self {
            Self::Applied(znode) => znode.data(),
            Self::Pending(znode, _) => znode.data.as_deref(),
        }
    }

    pub(super) fn kind(&self, config: &TreeConfig) -> EphemeralType {
        kind(config, &self.stat())
    }

    /// Copies the znode, to change the copy and write it.
    pub(super) fn edit(&self, path: &str) -> PendingZnode {
        match self {
            Self::Pending(znode, _) => (*znode).clone(),
            Self::Applied(znode) => PendingZnode {
                stat: znode.persisted(),
                child_count: znode.child_count(),
                acl: match znode.access().is_open() {
                    true => PendingAcl::Open,
                    false => PendingAcl::Applied,
                },
                digest: znode.node_digest(),
                data_len: self.data_len(),
                data: has_limits(path).then(|| read_part(znode.data()).into()),
            },
        }
    }
}

impl PendingAcl {
    pub(super) fn new(list: &[Acl], tree: &Tree) -> Self {
        match *list == *OPEN {
            true => Self::Open,
            false => {
                let list = AccessList::new(list.to_vec(), tree.config().hash_seed);
                Self::New(Arc::new(list))
            }
        }
    }
}

impl PendingZnode {
    /// Changes only metadata. `counts`: whether the tree's digest includes this znode.
    pub(super) fn update_stat(&mut self, counts: bool, update: impl FnOnce(&mut StatPersisted)) {
        let before = self.stat;
        update(&mut self.stat);
        if counts {
            self.digest ^= metadata_change(&before, &self.stat);
        }
    }
}

/// Whether the path is one for quotas' limits and usage.
pub(super) fn is_quota(path: &str) -> bool {
    path.starts_with("/zookeeper/quota/")
}

/// Whether the path may be one for a quota's limits. Usage is left to the tree, which counts it.
pub(super) fn has_limits(path: &str) -> bool {
    is_quota(path) && !path.ends_with("/zookeeper_stats")
}

fn kind(config: &TreeConfig, stat: &StatPersisted) -> EphemeralType {
    EphemeralType::of(
        stat.ephemeral_owner,
        config.extended_types,
        config.emulate_353_ttl,
    )
}

/// Returns the session that owns the znode, if it is ephemeral.
fn owner(config: &TreeConfig, znode: Option<&PendingZnode>) -> Option<SessionId> {
    match kind(config, &znode?.stat) {
        EphemeralType::Ephemeral(session) => Some(session),
        _ => None,
    }
}

/// Whether the tree's znode equals the decided one.
fn agree(applied: Option<View<'_>>, decided: Option<View<'_>>) -> bool {
    match (applied, decided) {
        (Some(applied), Some(decided)) => {
            applied.stat() == decided.stat()
                && applied.child_count() == decided.child_count()
                && applied.access() == decided.access()
                && applied.data_len() == decided.data_len()
                && applied.digest() == decided.digest()
        }
        (applied, decided) => applied.is_none() && decided.is_none(),
    }
}
