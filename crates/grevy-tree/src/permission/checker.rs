//! Many checks for one client. A client may have 256 identities, and one request may need 30,000 checks.

use super::{AccessList, Schemes};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::{Cell, OnceCell, RefCell};
use core::slice;
use grevy_proto::Id;
use hashbrown::HashTable;

/// Most identities that each check compares one by one.
const FEW: usize = 7;
/// Hashing one entry of a list takes as long as looking up this many hashes in the list.
const LOOKUPS: usize = 4;

/// Checks permissions in a time that hardly depends on the number or the length of identities. The second costly check indexes them.
///
/// The index only proposes identities, and [`Schemes::permits`] decides about each. A default checker that is used with
/// other identities than at first may therefore refuse too much, but never permits too much.
#[derive(Debug, Default)]
pub struct Checker {
    remembers: bool,
    /// The first costly check, and its answer. Most requests need no other.
    first: OnceCell<(Question, bool)>,
    checks: Cell<usize>,
    logins: OnceCell<Box<Logins>>,
}

/// A list's serial number, and a permission.
type Question = (u64, i32);

/// Places of a client's identities, and their permissions.
#[derive(Debug)]
struct Logins {
    /// The seed of the lists that have the same hashes.
    seed: u64,
    /// The identities that need an entry with their own name, each with its hash.
    named: HashTable<(u64, usize)>,
    /// All other identities.
    others: Vec<usize>,
    /// The named identity that last had a permission. Mostly, it has the next one, too.
    recent: Cell<Option<(u64, usize)>>,
    /// The answers after the first one.
    answers: RefCell<BTreeMap<Question, bool>>,
}

impl Checker {
    /// Makes a checker that repeats no costly check. All its checks must be for the same identities.
    pub fn for_one_client() -> Self {
        Self {
            remembers: true,
            ..Self::default()
        }
    }

    /// Returns the same as [`Schemes::permits`].
    #[inline]
    pub fn permits(&self, schemes: &Schemes, acl: &AccessList, perm: i32, ids: &[Id]) -> bool {
        let is_short = ids.len() <= FEW && acl.index().is_none();
        match acl.public & perm != 0 || is_short || acl.is_empty() {
            true => schemes.permits(acl, perm, ids),
            false => self.permits_costly(schemes, acl, perm, ids),
        }
    }

    /// Returns the number of costly checks since the last call, without those whose answers were known.
    pub fn take_checks(&self) -> usize {
        self.checks.take()
    }

    fn permits_costly(&self, schemes: &Schemes, acl: &AccessList, perm: i32, ids: &[Id]) -> bool {
        let count = || self.checks.update(|checks| checks + 1);
        let question = (acl.serial, perm);
        let Some(&(first, answer)) = self.first.get() else {
            count();
            let answer = schemes.permits(acl, perm, ids);
            return self.first.get_or_init(|| (question, answer)).1;
        };
        if self.remembers && question == first {
            return answer;
        }
        let logins = self.logins.get_or_init(|| Box::new(Logins::of(ids, acl)));
        let check = || {
            count();
            logins.permit(schemes, acl, perm, ids)
        };
        if !self.remembers {
            return check();
        }
        let mut answers = logins.answers.borrow_mut();
        *answers.entry(question).or_insert_with(check)
    }
}

impl Logins {
    /// Checks a permission by the index.
    fn permit(&self, schemes: &Schemes, acl: &AccessList, perm: i32, ids: &[Id]) -> bool {
        if self.seed != acl.seed {
            return schemes.permits(acl, perm, ids);
        }
        let may = |place: usize| {
            let id = ids.get(place);
            id.is_some_and(|id| schemes.permits(acl, perm, slice::from_ref(id)))
        };
        // Looking a long name up takes long, unless its hash rules that out.
        let is_permitted = |&&(hash, place): &&(u64, usize)| {
            acl.index().is_none_or(|index| index.may_give(hash, perm)) && may(place)
        };
        let recent = self.recent.get();
        if recent.iter().any(|it| is_permitted(&it)) || self.others.iter().any(|it| may(*it)) {
            return true;
        }
        let named = &self.named;
        let found = match acl.index().is_some() && acl.len() * LOOKUPS > named.len() {
            true => named.iter().find(is_permitted),
            false => acl
                .iter()
                .filter(|it| it.perms & perm != 0)
                .find_map(|entry| {
                    let hash = acl.hash(&entry.id);
                    let mut proposed = named.iter_hash(hash).filter(|(own, _)| *own == hash);
                    proposed.find(is_permitted)
                }),
        };
        self.recent.set(found.copied().or(recent));
        found.is_some()
    }

    /// Indexes the identities with the hashes that `acl` uses.
    fn of(ids: &[Id], acl: &AccessList) -> Self {
        let mut named = HashTable::with_capacity(ids.len());
        let mut others = Vec::new();
        let mut has_sasl = false;
        for (place, id) in ids.iter().enumerate() {
            let is_named = match &*id.scheme {
                "digest" | "x509" => true,
                // The first user stands for all at entries that are open to any SASL user.
                "sasl" => core::mem::replace(&mut has_sasl, true) && id.id != "super",
                _ => false,
            };
            if is_named {
                let hash = acl.hash(id);
                named.insert_unique(hash, (hash, place), |(hash, _)| *hash);
            } else {
                others.push(place);
            }
        }
        Self {
            answers: RefCell::default(),
            seed: acl.seed,
            named,
            others,
            recent: Cell::new(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{format, vec};
    use grevy_proto::Acl;
    use proptest::collection::vec as several;
    use proptest::prelude::*;

    fn any_id() -> impl Strategy<Value = Id> {
        let schemes = vec!["digest", "x509", "sasl", "unknown"];
        let named = (prop::sample::select(schemes), 0..300);
        let special = vec![
            Id::ANYONE,
            Id::new("super", ""),
            Id::new("sasl", "super"),
            Id::new("sasl", "anybody"),
            Id::new("ip", "10.0.0.1"),
            Id::new("ip", "10.0.0.0/8"),
        ];
        prop_oneof![
            60 => named.prop_map(|(scheme, number)| Id::new(scheme, format!("{number}"))),
            1 => prop::sample::select(special),
        ]
    }

    fn any_list() -> impl Strategy<Value = AccessList> {
        let entry = || (0..32, any_id()).prop_map(|(perms, id)| Acl { perms, id });
        let entries = prop_oneof![several(entry(), 0..10), several(entry(), 10..60)];
        let seed = prop_oneof![9 => Just(1), 1 => Just(2)];
        (entries, seed).prop_map(|(entries, seed)| AccessList::new(entries, seed))
    }

    proptest! {
        #[test]
        fn answers_equal_those_of_single_checks(
            ids in prop_oneof![several(any_id(), 0..8), several(any_id(), 0..120)],
            lists in several(any_list(), 1..20),
            (digest, x509, sasl) in any::<(bool, bool, bool)>(),
        ) {
            let schemes = Schemes { digest, x509, sasl, any_sasl_user: Some("anybody".into()) };
            let checkers = [Checker::default(), Checker::for_one_client()];
            for list in lists.iter().chain(&lists) {
                for perm in [1, 2, 4, 8, 16, 17] {
                    let expected = schemes.permits(list, perm, &ids);
                    for checker in &checkers {
                        prop_assert_eq!(checker.permits(&schemes, list, perm, &ids), expected);
                    }
                }
            }
        }
    }

    #[test]
    fn other_identities_than_at_first_get_no_permission_of_the_first_ones() {
        let ids = |user: &str| -> Vec<_> {
            let id = |number| Id::new("digest", format!("{user}{number}:hash"));
            (0..50).map(id).collect()
        };
        let id = ids("first").remove(40);
        let list = AccessList::new(vec![Acl { perms: 1, id }], 1);
        let (checker, schemes) = (Checker::default(), Schemes::default());
        assert!((0..2).all(|_| checker.permits(&schemes, &list, 1, &ids("first"))));
        assert!(!checker.permits(&schemes, &list, 1, &ids("second")));
        assert!(!checker.permits(&schemes, &list, 1, &ids("first")[..20]));
    }

    #[test]
    fn long_lists_that_come_in_turns_are_checked_once_and_a_new_list_gets_its_own_answer() {
        let ids = [Id::new("digest", "7:hash")];
        let list = |from: usize| {
            let id = |number| Id::new("digest", format!("{number}:hash"));
            let entries = (from..from + 20).map(|it| Acl {
                perms: 1,
                id: id(it),
            });
            AccessList::new(entries.collect(), 1)
        };
        let (checker, schemes) = (Checker::for_one_client(), Schemes::default());
        let mut lists = [list(0), list(8)];
        for _ in 0..100 {
            let answers = lists
                .each_ref()
                .map(|it| checker.permits(&schemes, it, 1, &ids));
            assert_eq!(answers, [true, false]);
        }
        assert_eq!(checker.take_checks(), 2);
        lists[0] = list(8);
        assert!(!checker.permits(&schemes, &lists[0], 1, &ids));
    }
}
