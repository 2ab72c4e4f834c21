//! Stores each distinct access control list once. Source: `ReferenceCountedACLCache`.

use crate::index::{Index, shorten};
use crate::long_lists::LongLists;
use crate::permission::{self, AccessList, LONG};
use crate::znode::AclId;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::ops::Range;
use foldhash::quality::FixedState;
use grevy_proto::acl::perms;
use grevy_proto::{Acl, Id};

/// The number of the list that lets everybody do everything. The list is neither counted nor
/// written.
pub(crate) const OPEN: u32 = 0;

/// Access control lists by number, each with its number of users.
pub(crate) struct AclTable {
    /// The list with number n is at index n - 1.
    entries: Vec<SharedList>,
    by_list: Index,
    vacant: Vec<u32>,
    /// The number that `intern` returned last. Most new znodes get the same list as the one before.
    recent: u32,
    seed: u64,
    /// The number of lists whose content is known.
    known: usize,
    /// The [sizes](AccessList::size) of these lists.
    known_size: usize,
    listing: Listing,
    /// Long lists that were built for the present transaction.
    pub(crate) lent: Option<LongLists>,
    /// The lists for [`OPEN`] and for unknown ones.
    open: Arc<AccessList>,
    nobody: Arc<AccessList>,
}

struct SharedList {
    /// `None`: the snapshot named this list but did not contain it (or the entry is vacant).
    list: Option<Arc<AccessList>>,
    /// The hash under which the index has the list.
    hash: u32,
    users: u32,
    /// Whether everybody may READ.
    is_public: bool,
}

/// A walk over the lists that the table had at one moment.
#[derive(Default)]
struct Listing {
    /// The numbers that are still to come.
    ahead: Range<u32>,
    /// The earlier list of each number that has changed since that moment.
    earlier: BTreeMap<u32, Option<Arc<AccessList>>>,
}

impl Listing {
    /// Remembers the list that a number has before it changes.
    fn preserve(&mut self, number: u32, list: Option<&Arc<AccessList>>) {
        if self.ahead.contains(&number) {
            self.earlier.entry(number).or_insert_with(|| list.cloned());
        }
    }
}

impl AclTable {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            entries: Vec::new(),
            by_list: Index::default(),
            vacant: Vec::new(),
            recent: OPEN,
            seed,
            known: 0,
            known_size: 0,
            listing: Listing::default(),
            lent: None,
            open: Arc::new(AccessList::new(permission::OPEN.to_vec(), seed)),
            nobody: Arc::new(AccessList::new(permission::NOBODY.to_vec(), seed)),
        }
    }

    /// Returns the number of a list and counts one more user.
    pub(crate) fn intern(&mut self, list: &[Acl]) -> u32 {
        let recent = self.entries.get((self.recent as usize).wrapping_sub(1));
        let recent = recent.and_then(|entry| entry.list.as_deref());
        match list.len() < LONG && recent.is_some_and(|recent| **recent == *list) {
            true => self.retain(self.recent),
            false => self.recent = self.find_or_add(list),
        }
        self.recent
    }

    fn find_or_add(&mut self, list: &[Acl]) -> u32 {
        let (built, hash) = self.lent.as_mut().and_then(|lent| lent.take(list)).unzip();
        let hash = hash.unwrap_or_else(|| hash_of(list, self.seed));
        let entries = &self.entries;
        let found = self.by_list.find(hash, |number| {
            let other = entries[number as usize - 1].list.as_deref();
            other.is_some_and(|other| **other == *list)
        });
        match found {
            Some(number) => {
                self.retain(number);
                number
            }
            None => {
                let build = || Arc::new(AccessList::new(list.to_vec(), self.seed));
                let number = self.add(Some(built.unwrap_or_else(build)), hash);
                self.by_list.insert(hash, number);
                number
            }
        }
    }

    /// Reserves a number for a list whose content is unknown. No other list gets the number while
    /// it has users.
    pub(crate) fn add_unknown(&mut self) -> u32 {
        self.add(None, 0)
    }

    fn add(&mut self, list: Option<Arc<AccessList>>, hash: u32) -> u32 {
        self.known += usize::from(list.is_some());
        self.known_size += list.as_ref().map_or(0, |list| list.size());
        let entry = SharedList {
            is_public: list.as_deref().is_some_and(|list| is_public(list)),
            list,
            hash,
            users: 1,
        };
        match self.vacant.pop() {
            Some(number) => {
                self.listing.preserve(number, None);
                self.entries[number as usize - 1] = entry;
                number
            }
            None => {
                self.entries.push(entry);
                self.entries.len() as u32
            }
        }
    }

    /// Counts one more user of a list.
    pub(crate) fn retain(&mut self, number: u32) {
        if number != OPEN {
            self.entries[number as usize - 1].users += 1;
        }
    }

    /// Counts one user less; a list without users is removed.
    pub(crate) fn release(&mut self, number: u32) {
        if number == OPEN {
            return;
        }
        let entry = &mut self.entries[number as usize - 1];
        entry.users -= 1;
        if entry.users > 0 {
            return;
        }
        let list = entry.list.take();
        self.known -= usize::from(list.is_some());
        self.known_size -= list.as_ref().map_or(0, |list| list.size());
        self.listing.preserve(number, list.as_ref());
        self.by_list.remove(entry.hash, number);
        self.vacant.push(number);
        self.retire(list);
    }

    /// Frees a list, or leaves a long one to the [lent lists](crate::Tree::return_lists).
    pub(crate) fn retire(&mut self, list: Option<Arc<AccessList>>) {
        if let Some(lent) = &mut self.lent {
            lent.retire(list);
        }
    }

    /// Returns a list. An unknown list grants nothing (an empty list would grant everything).
    pub(crate) fn list(&self, number: u32) -> &Arc<AccessList> {
        match number {
            OPEN => &self.open,
            _ => {
                let list = self.entries[number as usize - 1].list.as_ref();
                list.unwrap_or(&self.nobody)
            }
        }
    }

    /// Whether the list lets everybody READ.
    pub(crate) fn is_public(&self, number: u32) -> bool {
        number == OPEN || self.entries[number as usize - 1].is_public
    }

    /// Whether the list is missing from the snapshot that named it.
    pub(crate) fn is_unknown(&self, number: u32) -> bool {
        number != OPEN && self.entries[number as usize - 1].list.is_none()
    }

    /// The memory that the lists take up, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let places = self.entries.len() * size_of::<SharedList>() + self.by_list.memory();
        places + self.known * size_of::<AccessList>() + self.known_size
    }

    /// Whether any list is unknown.
    pub(crate) fn has_unknown(&self) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.users > 0 && entry.list.is_none())
    }

    /// Starts a listing of the present lists, which later changes do not affect. Returns the number of lists whose
    /// content is known.
    pub(crate) fn start_listing(&mut self) -> usize {
        self.end_listing();
        self.listing.ahead = 1..self.entries.len() as u32 + 1;
        self.known
    }

    /// Ends the listing, however far it is. Returns the lists that were kept for it.
    pub(crate) fn end_listing(&mut self) -> impl Sized + use<> {
        core::mem::take(&mut self.listing)
    }

    /// Returns the next numbers of the listing as snapshots have them, each with its list if that was known.
    pub(crate) fn listed(
        &mut self,
    ) -> impl ExactSizeIterator<Item = (AclId, Option<Arc<AccessList>>)> {
        let Listing { ahead, earlier } = &mut self.listing;
        ahead.map(|number| {
            let present = || self.entries[number as usize - 1].list.clone();
            (id(number), earlier.remove(&number).unwrap_or_else(present))
        })
    }
}

/// Returns the hash under which a table with this seed has the list.
pub(crate) fn hash_of(list: &[Acl], seed: u64) -> u32 {
    shorten(FixedState::with_seed(seed).hash_one(list))
}

/// An empty list grants everything.
fn is_public(list: &[Acl]) -> bool {
    let lets_all_read = |entry: &Acl| entry.perms & perms::READ != 0 && entry.id == Id::ANYONE;
    list.is_empty() || list.iter().any(lets_all_read)
}

/// Converts a list's number to the one that snapshots contain.
pub(crate) fn id(number: u32) -> AclId {
    match number {
        OPEN => AclId::OPEN,
        _ => AclId(number.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_kept_while_they_are_used() {
        let mut table = AclTable::new(1);
        let read = table.intern(&[Acl::READ]);
        let open = table.intern(&[Acl::OPEN]);
        assert_eq!((read, open), (1, 2));
        assert_eq!(table.intern(&[Acl::READ]), read);
        table.release(read);
        assert_eq!(***table.list(read), [Acl::READ]);
        table.release(read);
        let unknown = table.add_unknown();
        assert_eq!(unknown, read);
        assert!(table.is_unknown(unknown) && table.has_unknown() && !table.is_unknown(open));
        assert_eq!(**table.list(unknown), permission::NOBODY);
        assert_eq!(table.intern(&[Acl::READ]), 3);
        assert_eq!(table.start_listing(), 2);
        let known = table.listed().filter_map(|(id, list)| list.and(Some(id)));
        assert!(known.eq([AclId(2), AclId(3)]));
        table.release(unknown);
        assert!(!table.has_unknown());
        assert_eq!(id(open), AclId(2));
    }

    #[test]
    fn a_listing_shows_no_later_change() {
        let list = |perms| [Acl { perms, ..Acl::READ }];
        let mut table = AclTable::new(1);
        let [first, vacant, replaced, removed] = [1, 2, 3, 4].map(|n| table.intern(&list(n)));
        table.release(vacant);
        assert_eq!(table.start_listing(), 3);
        assert_eq!(table.listed().next().unwrap().0, id(first));
        assert_eq!(table.intern(&list(5)), vacant);
        table.intern(&list(6));
        for perms in [7, 8] {
            table.release(replaced);
            assert_eq!(table.intern(&list(perms)), replaced);
        }
        table.release(removed);
        table.release(first);
        let rest = table.listed().map(|(_, list)| Some(list?[0].perms));
        assert!(rest.eq([None, Some(3), Some(4)]));
        assert!(table.listing.earlier.is_empty());
        assert_eq!(table.start_listing(), 3);
    }

    #[test]
    fn the_built_in_open_list_is_not_counted() {
        let mut table = AclTable::new(1);
        table.retain(OPEN);
        table.release(OPEN);
        table.release(OPEN);
        assert_eq!(**table.list(OPEN), permission::OPEN);
        assert_eq!(id(OPEN), AclId::OPEN);
    }
}
