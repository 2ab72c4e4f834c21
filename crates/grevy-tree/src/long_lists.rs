//! Long access control lists, built and freed without access to the tree.
//!
//! Copying and indexing 25,000 entries takes milliseconds, in which nobody could read the tree. The result of a
//! transaction is the same with and without these lists.

use crate::acl_table::hash_of;
use crate::permission::{AccessList, LONG};
use crate::tree::Tree;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::Acl;
use grevy_proto::txn::Txn;

/// Most entries that are built for one transaction. A restore may repeat a list for each of its znodes.
const MOST: usize = 100_000;

/// The long lists of one transaction.
#[derive(Debug, Default)]
pub struct LongLists {
    /// Lists that the transaction has yet to ask for, in its order. Each with its hash.
    built: VecDeque<(Arc<AccessList>, u32)>,
    /// Lists that the tree does not need any more.
    spare: Vec<Arc<AccessList>>,
}

impl LongLists {
    /// Builds the long lists of a transaction, for a tree with this [seed](crate::TreeConfig::hash_seed).
    pub fn of(txn: &Txn<'_>, seed: u64) -> Self {
        Self::reusing(txn, seed, None)
    }

    /// Like [`LongLists::of`]. Uses the list that a leader [has built already](crate::Pending::new_list), if that has the same entries.
    pub fn reusing(txn: &Txn<'_>, seed: u64, mut decided: Option<Arc<AccessList>>) -> Self {
        let parts = match txn {
            Txn::Multi(parts) => parts.as_slice(),
            single => core::slice::from_ref(single),
        };
        let lists = parts.iter().filter_map(|part| match part {
            Txn::Create(create) => Some(&create.acl),
            Txn::SetAcl(set) => Some(&set.acl),
            _ => None,
        });
        let build = |list: &Vec<Acl>| {
            let same = decided.take_if(|decided| ***decided == **list);
            let built = same.unwrap_or_else(|| Arc::new(AccessList::new(list.clone(), seed)));
            (built, hash_of(list, seed))
        };
        let mut entries = 0;
        let long = lists.filter(|list| list.len() >= LONG).take_while(|list| {
            entries += list.len();
            entries <= MOST
        });
        Self {
            built: long.map(build).collect(),
            spare: Vec::new(),
        }
    }

    /// Whether there is no list to use or to free.
    pub fn is_empty(&self) -> bool {
        self.built.is_empty() && self.spare.is_empty()
    }

    /// Returns the next list with its hash, if it has these entries.
    pub(crate) fn take(&mut self, entries: &[Acl]) -> Option<(Arc<AccessList>, u32)> {
        if entries.len() < LONG {
            return None;
        }
        let (list, hash) = self.built.pop_front()?;
        // The tree may have an equal list already, and drop this one.
        self.spare.push(list.clone());
        (**list == *entries).then_some((list, hash))
    }

    /// Keeps a long list that the tree has given up, so that it is freed later.
    pub(crate) fn retire(&mut self, list: Option<Arc<AccessList>>) {
        self.spare.extend(list.filter(|list| list.len() >= LONG));
    }
}

impl Tree {
    /// Lends the tree the lists of the next transaction.
    pub fn lend_lists(&mut self, lists: LongLists) {
        self.acls.lent = Some(lists);
    }

    /// Ends [`Tree::lend_lists`]. Dropping the result frees the long lists that the tree has given up meanwhile.
    pub fn return_lists(&mut self) -> LongLists {
        self.acls.lent.take().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl_table::AclTable;
    use alloc::{format, vec};
    use grevy_proto::Id;
    use grevy_proto::txn::SetAclTxn;

    fn list(user: &str, len: usize) -> Vec<Acl> {
        let id = |n| Id {
            scheme: "sasl".into(),
            id: format!("{user}{n}").into(),
        };
        (0..len)
            .map(|n| Acl {
                perms: 1,
                id: id(n),
            })
            .collect()
    }

    /// Returns a table that is lent these lists.
    fn table(lists: &[&Vec<Acl>]) -> AclTable {
        let set = |list: &&Vec<Acl>| {
            let (path, acl, version) = ("/".into(), list.to_vec(), 1);
            Txn::SetAcl(SetAclTxn { path, acl, version })
        };
        let mut table = AclTable::new(1);
        let txn = Txn::Multi(lists.iter().map(set).collect());
        table.lent = Some(LongLists::of(&txn, 1));
        table
    }

    #[test]
    fn a_lent_list_is_stored_as_it_is_and_found_again_later() {
        let (short, long) = (list("a", LONG - 1), list("a", LONG));
        let mut table = table(&[&short, &long]);
        let built = table.lent.as_ref().unwrap().built[0].0.clone();
        let numbers = [&short, &long].map(|list| table.intern(list));
        assert!(Arc::ptr_eq(table.list(numbers[1]), &built));
        table.lent = None;
        assert_eq!([&short, &long].map(|list| table.intern(list)), numbers);
    }

    #[test]
    fn a_decided_list_is_used_only_if_it_has_the_same_entries() {
        let (path, acl, version) = ("/".into(), list("a", LONG), 1);
        let txn = Txn::SetAcl(SetAclTxn { path, acl, version });
        for (user, is_used) in [("a", true), ("b", false)] {
            let decided = Arc::new(AccessList::new(list(user, LONG), 1));
            let lists = LongLists::reusing(&txn, 1, Some(decided.clone()));
            assert_eq!(Arc::ptr_eq(&lists.built[0].0, &decided), is_used);
            assert_eq!(**lists.built[0].0, *list("a", LONG));
        }
    }

    #[test]
    fn a_lent_list_with_other_entries_is_not_stored() {
        let (lent, asked) = (list("a", LONG), list("b", LONG));
        let mut table = table(&[&lent]);
        let number = table.intern(&asked);
        assert_eq!(***table.list(number), *asked);
    }

    #[test]
    fn a_list_without_users_is_freed_with_the_lent_ones() {
        let mut table = table(&[]);
        let number = table.intern(&list("a", LONG));
        let stored = Arc::downgrade(table.list(number));
        table.release(number);
        let mut users = vec![stored.strong_count()];
        table.lent = None;
        users.push(stored.strong_count());
        assert_eq!(users, [1, 0]);
    }
}
