//! Remembers who could read a znode when it changed, for clients that ask what they have missed.
//!
//! The log names the znodes that have changed, but not always their access control lists. So the
//! tree notes the lists of changed znodes that not everybody could read. A change without a note was
//! for everybody.
//!
//! A transaction's effect can differ from its record: a closeSession of older servers does not list
//! the znodes that it deletes, and a Java server's snapshot has parts of later transactions. Nothing
//! is known about the time before such a transaction.

use crate::change::ChangeKind;
use crate::permission::{AccessList, LONG, OPEN};
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::Zxid;
use grevy_proto::txn::Txn;

/// Most changes to note. Each takes 32 bytes.
const NOTES: usize = 1 << 16;
/// Most bytes of noted lists, by default. Lists of deleted znodes would be gone without the notes.
const LIST_BYTES: usize = 64 << 20;
/// Most outdated notes that one change frees. Each may be the last user of its lists.
const FREED_AT_ONCE: usize = 32;

/// Notes about past changes of a [`Tree`](crate::Tree).
pub struct Hindsight {
    /// The transaction behind which everything is known.
    since: Zxid,
    /// The latest transaction, and the number of its changes so far.
    latest: (Zxid, u32),
    /// Notes in the order of the changes.
    notes: VecDeque<Note>,
    most: usize,
    /// How often the notes have each list, by the list's address.
    uses: BTreeMap<usize, u32>,
    /// Bytes of these lists, and their limit.
    list_bytes: usize,
    pub(crate) most_list_bytes: usize,
}

/// A change that not everybody could hear of.
struct Note {
    /// The transaction, and the place of the change among those of the transaction.
    at: (Zxid, u32),
    list: Option<Arc<AccessList>>,
    parent_list: Option<Arc<AccessList>>,
}

impl Note {
    fn lists(&self) -> impl Iterator<Item = &Arc<AccessList>> {
        self.list.iter().chain(&self.parent_list)
    }
}

impl Hindsight {
    pub(crate) fn new() -> Self {
        Self {
            since: Zxid::ZERO,
            latest: (Zxid::ZERO, 0),
            notes: VecDeque::new(),
            most: NOTES,
            uses: BTreeMap::new(),
            list_bytes: 0,
            most_list_bytes: LIST_BYTES,
        }
    }

    /// Bytes of the notes and their lists. Znodes may still use some of these lists.
    pub fn memory(&self) -> usize {
        self.notes.capacity() * size_of::<Note>() + self.list_bytes
    }

    /// Whether everything is known about the changes after `zxid`.
    pub fn reaches(&self, zxid: Zxid) -> bool {
        zxid >= self.since
    }

    /// Returns the access control lists that the znode and its parent had when the znode changed.
    /// `number`: the place of the change among those of the transaction, from 0. A list that let
    /// everybody read is replaced by an open one.
    pub fn lists(&self, zxid: Zxid, number: u32) -> (&AccessList, &AccessList) {
        let found = self
            .notes
            .binary_search_by_key(&(zxid, number), |note| note.at);
        let note = found.ok().and_then(|at| self.notes.get(at));
        let list = note.and_then(|note| note.list.as_deref());
        let parent_list = note.and_then(|note| note.parent_list.as_deref());
        (list.unwrap_or(&OPEN), parent_list.unwrap_or(&OPEN))
    }

    /// Begins a transaction.
    pub(crate) fn begin(&mut self, zxid: Zxid) {
        if zxid > self.latest.0 {
            self.latest = (zxid, 0);
        }
    }

    /// Notes a change of the latest transaction. `None` stands for a list that lets everybody read.
    /// Returns the long lists of the notes that have made room. Freeing these may take milliseconds.
    pub(crate) fn note(
        &mut self,
        list: Option<&Arc<AccessList>>,
        parent_list: Option<&Arc<AccessList>>,
    ) -> Vec<Arc<AccessList>> {
        let mut given_up = Vec::new();
        let at = self.latest;
        self.latest.1 += 1;
        if list.is_none() && parent_list.is_none() {
            return given_up;
        }
        let note = Note {
            at,
            list: list.cloned(),
            parent_list: parent_list.cloned(),
        };
        for list in note.lists() {
            let uses = self.uses.entry(Arc::as_ptr(list).addr()).or_default();
            if *uses == 0 {
                self.list_bytes += list.size();
            }
            *uses += 1;
        }
        while (self.notes.len() >= self.most || self.list_bytes > self.most_list_bytes)
            && let Some(oldest) = self.take_oldest()
        {
            self.since = self.since.max(oldest.at.0);
            let is_last =
                |list: &&Arc<AccessList>| !self.uses.contains_key(&Arc::as_ptr(list).addr());
            let long = oldest.lists().filter(|list| list.len() >= LONG);
            given_up.extend(long.filter(is_last).cloned());
        }
        self.notes.push_back(note);
        given_up
    }

    fn take_oldest(&mut self) -> Option<Note> {
        let note = self.notes.pop_front()?;
        for list in note.lists() {
            if let Entry::Occupied(mut uses) = self.uses.entry(Arc::as_ptr(list).addr()) {
                *uses.get_mut() -= 1;
                if *uses.get() == 0 {
                    uses.remove();
                    self.list_bytes -= list.size();
                }
            }
        }
        Some(note)
    }

    /// Forgets everything up to `zxid`, because the log does not tell it right. Further notes of that time
    /// stay until new ones need their room.
    pub(crate) fn forget(&mut self, zxid: Zxid) {
        self.since = self.since.max(zxid);
        let outdated = self.notes.partition_point(|note| note.at.0 <= zxid);
        for _ in 0..outdated.min(FREED_AT_ONCE) {
            self.take_oldest();
        }
    }
}

/// Calls `hear` with the changes that a transaction makes by its record, in the order in which
/// [`Tree::apply`](crate::Tree::apply) reports them. [`Hindsight`] does not reach behind a
/// transaction that made others.
pub fn changes_of(txn: &Txn<'_>, hear: &mut dyn FnMut(ChangeKind, &str)) {
    match txn {
        Txn::Create(create) => hear(ChangeKind::Created, &create.path),
        Txn::Delete(delete) => hear(ChangeKind::Deleted, &delete.path),
        Txn::SetData(set) => {
            let path = if set.path.is_empty() { "/" } else { &set.path };
            hear(ChangeKind::DataChanged, path);
        }
        Txn::Multi(parts) if !parts.iter().any(|part| matches!(part, Txn::Error(_))) => {
            parts.iter().for_each(|part| changes_of(part, hear));
        }
        Txn::CloseSession(paths) => {
            for path in paths.iter().flatten() {
                hear(ChangeKind::Deleted, path);
            }
        }
        Txn::Multi(_) | Txn::SetAcl(_) | Txn::Check(_) | Txn::Error(_) | Txn::CreateSession(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::permission::NOBODY;
    use alloc::vec;
    use grevy_proto::{Acl, Id};

    fn long() -> Arc<AccessList> {
        let name = "x".repeat(LIST_BYTES / 4);
        let entries = vec![Acl {
            perms: 31,
            id: Id::new("digest", name),
        }];
        Arc::new(AccessList::new(entries, 1))
    }

    #[test]
    fn notes_reach_back_as_far_as_there_is_room() {
        let mut hindsight = Hindsight {
            most: 2,
            ..Hindsight::new()
        };
        let closed = Arc::new(AccessList::new(NOBODY.to_vec(), 1));
        for zxid in 1..=4 {
            hindsight.begin(Zxid(zxid));
            hindsight.note(None, None);
            hindsight.note(Some(&closed), None);
        }
        assert!(hindsight.reaches(Zxid(2)) && !hindsight.reaches(Zxid(1)));
        assert_eq!(hindsight.lists(Zxid(3), 0), (&OPEN, &OPEN));
        assert_eq!(hindsight.lists(Zxid(3), 1), (&*closed, &OPEN));
        hindsight.forget(Zxid(3));
        assert!(hindsight.reaches(Zxid(3)) && !hindsight.reaches(Zxid(2)));
        assert_eq!(hindsight.lists(Zxid(4), 1).0, &*closed);
        assert_eq!(hindsight.notes.len(), 1);
    }

    #[test]
    fn notes_of_very_long_lists_reach_back_less_far() {
        let mut hindsight = Hindsight::new();
        let shared = long();
        for zxid in 1..=10 {
            hindsight.begin(Zxid(zxid));
            hindsight.note(Some(&shared), Some(&shared));
        }
        assert!(hindsight.reaches(Zxid(0)));
        for zxid in 11..=20 {
            hindsight.begin(Zxid(zxid));
            hindsight.note(Some(&long()), None);
        }
        assert_eq!(hindsight.notes.len(), 3);
        assert!(hindsight.reaches(Zxid(17)) && !hindsight.reaches(Zxid(16)));
    }

    #[test]
    fn a_long_list_is_handed_back_with_its_last_note() {
        let mut hindsight = Hindsight {
            most: 1,
            ..Hindsight::new()
        };
        let entries = |len| vec![NOBODY[0].clone(); len];
        let [short, long] = [1, LONG].map(|len| Arc::new(AccessList::new(entries(len), 1)));
        let given_up = [&long, &long, &short, &long].map(|list| hindsight.note(Some(list), None));
        assert_eq!(given_up.map(|lists| lists.len()), [0, 0, 1, 0]);
    }

    #[test]
    fn lists_that_take_turns_count_once_each() {
        let mut hindsight = Hindsight::new();
        let lists = [(); 2].map(|()| long());
        for zxid in 1..=10 {
            hindsight.begin(Zxid(zxid));
            hindsight.note(Some(&lists[zxid as usize % 2]), None);
        }
        assert!(hindsight.reaches(Zxid(0)));
        hindsight.forget(Zxid(9));
        assert_eq!(hindsight.list_bytes, lists[0].size());
    }

    #[test]
    fn many_notes_are_forgotten_at_once_and_freed_bit_by_bit() {
        let mut hindsight = Hindsight::new();
        let closed = Arc::new(AccessList::new(NOBODY.to_vec(), 1));
        hindsight.begin(Zxid(1));
        (0..1000).for_each(|_| drop(hindsight.note(Some(&closed), None)));
        hindsight.forget(Zxid(1));
        assert!(!hindsight.reaches(Zxid(0)));
        assert_eq!(hindsight.notes.len(), 1000 - FREED_AT_ONCE);
    }
}
