//! Access control lists as they are checked. One request may need thousands of checks, and a list may
//! have thousands of entries, so long lists are indexed.

use super::ip::{Network, parse_address};
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::ops::Deref;
use core::sync::atomic::{AtomicU64, Ordering};
use foldhash::quality::FixedState;
use grevy_proto::acl::perms;
use grevy_proto::{Acl, Id};
use hashbrown::HashTable;

/// Memory that one entry takes up with its place in the index, without its names, in bytes.
const ENTRY: usize = 128;
/// Building and freeing a list takes long from this many entries on.
pub(crate) const LONG: usize = 32;
/// Lists of fewer bytes are read from the start: about eight entries with short names. A check then
/// compares each entry with each of up to 256 logins.
const INDEXED: usize = 8 * ENTRY + 256;
/// Lists with this many bytes of addresses are indexed, too. Otherwise each check would parse the addresses anew.
const ADDRESSES: usize = 32;

static OPEN_ENTRIES: [Acl; 1] = [Acl::OPEN];
static NOBODY_ENTRIES: [Acl; 1] = [Acl {
    perms: 0,
    id: Id::ANYONE,
}];

/// The list that lets everybody do everything.
pub(crate) static OPEN: AccessList = AccessList::constant(&OPEN_ENTRIES, 0);
/// A list that grants nothing to anybody. An empty one would grant everything.
pub(crate) static NOBODY: AccessList = AccessList::constant(&NOBODY_ENTRIES, 1);
/// The serial number of the next list.
static NEXT_SERIAL: AtomicU64 = AtomicU64::new(2);

/// An access control list that is checked fast, however long it is.
#[derive(Debug)]
pub struct AccessList {
    entries: Cow<'static, [Acl]>,
    /// Present for long lists.
    index: Option<Index>,
    /// Bytes of memory, about.
    size: usize,
    /// The permissions that everybody has.
    pub(super) public: i32,
    /// The seed for hashes of identities.
    pub(super) seed: u64,
    /// Tells this list from all others. An address would not, because a multi may free a list and make another one.
    pub(super) serial: u64,
}

/// The permissions that a list gives, by identity.
#[derive(Debug)]
pub(super) struct Index {
    hasher: FixedState,
    /// Places in the list, each with all permissions of the identity that is first there.
    ids: HashTable<(usize, i32)>,
    /// A sorted map, because the hasher gives some sets of IPv6 addresses one value with every seed.
    networks: BTreeMap<Network, i32>,
    /// Numbers of leading bits that these networks have, each once.
    widths: Vec<u32>,
    /// The permissions of all SASL users together.
    pub(super) any_sasl_user: i32,
}

impl AccessList {
    /// Makes a list that can be checked. `seed`: random, so that strangers cannot choose identities
    /// that collide.
    pub fn new(entries: Vec<Acl>, seed: u64) -> Self {
        let size = |acl: &Acl| ENTRY + acl.id.scheme.len() + acl.id.id.len();
        let size = entries.iter().map(size).sum();
        let addresses = entries.iter().filter(|acl| acl.id.scheme == "ip");
        let addresses: usize = addresses.map(|acl| acl.id.id.len()).sum();
        let is_indexed = size >= INDEXED || addresses >= ADDRESSES;
        let public = entries.iter().filter(|acl| acl.id == Id::ANYONE);
        Self {
            public: public.fold(0, |all, acl| all | acl.perms),
            size,
            index: is_indexed.then(|| Index::new(&entries, seed)),
            entries: entries.into(),
            seed,
            serial: NEXT_SERIAL.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Makes a list whose only entry is for everybody.
    const fn constant(entries: &'static [Acl; 1], serial: u64) -> Self {
        Self {
            public: entries[0].perms,
            entries: Cow::Borrowed(entries),
            index: None,
            size: 0,
            seed: 0,
            serial,
        }
    }

    /// Whether the list equals [`OPEN`].
    pub(crate) fn is_open(&self) -> bool {
        self.public == perms::ALL && self.len() == 1
    }

    /// The memory that the list takes up, about, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Bytes of the schemes and names of all entries, about.
    pub fn names_len(&self) -> usize {
        self.size.saturating_sub(self.len() * ENTRY)
    }

    /// The index, if the list is long.
    pub(super) fn index(&self) -> Option<&Index> {
        self.index.as_ref()
    }

    /// Returns the hash under which the index has an identity.
    pub(super) fn hash(&self, id: &Id) -> u64 {
        FixedState::with_seed(self.seed).hash_one(named(id))
    }

    /// All permissions of an identity, by the index. Networks are left out.
    pub(super) fn given_to(&self, index: &Index, scheme: &str, id: &str) -> i32 {
        let is_it = |&(at, _): &(usize, i32)| named(&self.entries[at].id) == (scheme, id);
        let found = index.ids.find(index.hasher.hash_one((scheme, id)), is_it);
        found.map_or(0, |(_, perms)| *perms)
    }
}

impl Deref for AccessList {
    type Target = [Acl];

    fn deref(&self) -> &[Acl] {
        &self.entries
    }
}

impl PartialEq for AccessList {
    fn eq(&self, other: &Self) -> bool {
        core::ptr::eq(self, other) || self.entries == other.entries
    }
}

impl Eq for AccessList {}

impl Index {
    fn new(entries: &[Acl], seed: u64) -> Self {
        let hasher = FixedState::with_seed(seed);
        let networks = entries.iter().filter(|acl| acl.id.scheme == "ip").count();
        let mut index = Self {
            ids: HashTable::with_capacity(entries.len() - networks),
            networks: BTreeMap::new(),
            widths: Vec::new(),
            any_sasl_user: 0,
            hasher,
        };
        let hash = |at: usize| index.hasher.hash_one(named(&entries[at].id));
        for (at, Acl { perms, id }) in entries.iter().enumerate() {
            if id.scheme == "ip" {
                if let Some(network) = Network::parse(&id.id).and_then(Network::whole) {
                    *index.networks.entry(network).or_default() |= perms;
                }
                continue;
            }
            if id.scheme == "sasl" {
                index.any_sasl_user |= perms;
            }
            let is_it = |&(other, _): &(usize, i32)| entries[other].id == *id;
            let entry = index.ids.entry(hash(at), is_it, |(other, _)| hash(*other));
            entry.or_insert((at, 0)).into_mut().1 |= perms;
        }
        index.widths = index.networks.keys().map(Network::bits).collect();
        index.widths.sort_unstable();
        index.widths.dedup();
        index.widths.shrink_to_fit();
        index
    }

    /// Whether an identity with this hash may have one of the permissions `perm`. Only a no is certain.
    pub(super) fn may_give(&self, hash: u64, perm: i32) -> bool {
        let gives = |(_, perms): &(usize, i32)| perms & perm != 0;
        self.ids.find(hash, gives).is_some()
    }

    /// All permissions of the networks that an address is in.
    pub(super) fn given_at(&self, address: &str) -> i32 {
        let Some(address) = parse_address(address) else {
            return 0;
        };
        let widths = self.widths.iter();
        let around = widths.filter_map(|&bits| Network::around(address, bits));
        let found = around.filter_map(|network| self.networks.get(&network));
        found.fold(0, |all, perms| all | perms)
    }
}

fn named(id: &Id) -> (&str, &str) {
    (&id.scheme, &id.id)
}
