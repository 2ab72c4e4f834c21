//! Collects changes of znodes, and puts them into an order that works.

use super::connection::Route;
use super::counters::{FAR, NEAR, Numbers, Parents, warn_if_late, warn_of_end};
use super::steps::{Late, Step, Steps};
use super::transaction::Node;
use crate::exit::{Exit, Failure, parent};
use grevy_client::Acl;
use std::collections::{BTreeMap, HashMap};

/// Largest transaction, in bytes. Servers whose `jute.maxbuffer` is not set accept requests of up
/// to 1 MiB.
pub const MAX_BYTES: usize = 900 << 10;

/// Changes, in any order.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    deletes: Vec<(String, i32)>,
    creates: Vec<(String, Node)>,
    sets: Vec<Step>,
    late: Vec<Late>,
    /// Parents of new znodes for which nobody named an access control list, each with such a child.
    opened: BTreeMap<String, String>,
    /// Counters of parents: the sequence number that the next child would get, and the one that it
    /// should get.
    counters: HashMap<String, (u32, Option<u32>)>,
    /// Numbers in the names of children, by parent.
    numbers: HashMap<String, Numbers>,
    route: Route,
}

impl Plan {
    /// Starts a plan whose requests take this route.
    pub(crate) fn on(route: Route) -> Self {
        Self {
            route,
            ..Self::default()
        }
    }

    /// Deletes a znode of the given version, or -1 for any.
    pub fn delete(&mut self, path: String, version: i32) {
        self.deletes.push((path, version));
    }

    /// Plans to create a persistent znode for which nobody named an access control list.
    pub fn create_open(&mut self, path: String, data: Option<Vec<u8>>) {
        let above = parent(&path).to_owned();
        self.opened.entry(above).or_insert_with(|| path.clone());
        self.create(path, data, vec![Acl::OPEN]);
    }

    /// Creates a persistent znode.
    pub fn create(&mut self, path: String, data: Option<Vec<u8>>, acl: Vec<Acl>) {
        self.numbered(&path);
        self.creates.push((path, Node { data, acl }));
    }

    /// Replaces the data of a znode of the given version, or -1 for any.
    pub fn set(&mut self, path: String, data: Option<Vec<u8>>, version: i32) {
        if data.is_none() {
            // A transaction cannot set null. So it sets empty data, which needs the same
            // permission, and null follows later.
            self.late.push(Late::Null(path.clone()));
        }
        let data = data.unwrap_or_default();
        self.sets.push(Step::Set(path, data, version));
    }

    /// Replaces an access control list.
    pub fn set_acl(&mut self, path: String, acl: Vec<Acl>) {
        self.late.push(Late::Acl(path, acl));
    }

    /// Records two sequence numbers for the next child of a znode: the one it would get (`now`, 0
    /// for a new znode) and the one it should get (`next`). `None` means one more than the highest
    /// copied number.
    pub fn count(&mut self, path: String, now: u32, next: Option<u32>) {
        self.counters.insert(path, (now, next));
    }

    /// Records the sequence number of a copied child.
    pub fn numbered(&mut self, path: &str) {
        let mut numbers = Numbers::default();
        numbers.add(path);
        if numbers != Numbers::default() {
            let above = self.numbers.entry(parent(path).to_owned());
            above.or_default().add(path);
        }
    }

    /// Returns true if any copied child has a sequence number.
    pub fn has_numbers(&self) -> bool {
        let mut parents = self.numbers.keys();
        parents.any(|path| self.highest(path).is_some())
    }

    /// Returns the highest sequence number of the copied children of a znode.
    fn highest(&self, path: &str) -> Option<u32> {
        let next = self.counters.get(path).and_then(|&(_, next)| next);
        self.numbers.get(path)?.highest(next)
    }

    /// Puts all changes into a working order, as one transaction if they fit.
    pub fn arrange(mut self, which: Parents) -> Result<Steps, Failure> {
        // A new list may forbid to set null.
        self.late.sort_by_key(|late| matches!(late, Late::Acl(..)));
        self.deletes.sort_by(|(a, _), (b, _)| by_name(b, a));
        self.creates.sort_by(|(a, _), (b, _)| by_name(a, b));
        let counts = self.counts(which)?;
        let deletes = self.deletes.into_iter();
        let mut list: Vec<_> = deletes.map(|(path, v)| Step::Delete(path, v)).collect();
        let creates = self.creates.into_iter();
        list.extend(creates.map(|(path, node)| Step::Create(path, node)));
        list.extend(self.sets);
        let exact = counts.iter().map(|count| count.step(count.exact));
        let weight = |step: &Step| step.weight_on(self.route);
        let bytes: usize = list.iter().map(weight).sum();
        let fits = bytes + exact.clone().map(|step| weight(&step)).sum::<usize>() <= MAX_BYTES;
        // A single write is one transaction anyway. The server may have a larger jute.maxbuffer.
        let is_one = fits || (list.len() == 1 && counts.is_empty());
        if is_one {
            list.extend(exact);
        } else {
            list = ahead(list, &counts);
        }
        for step in &list {
            if let Step::Create(path, _) = step {
                self.opened.remove(path);
            }
        }
        let steps = Steps::new(list, self.late, is_one);
        Ok(steps.opening(self.opened).on(self.route))
    }

    /// Computes the missing creations for each parent whose counter is behind.
    fn counts(&self, which: Parents) -> Result<Vec<Count>, Failure> {
        let mut created: HashMap<&str, u32> = HashMap::new();
        for (path, _) in &self.creates {
            *created.entry(parent(path)).or_default() += 1;
        }
        for (path, &(now, next)) in &self.counters {
            let numbers = self.numbers.get(path).copied().unwrap_or_default();
            match created.contains_key(path.as_str()) {
                true if numbers.has_ended(next) => warn_of_end(path),
                true => warn_if_late(path, now),
                false => {}
            }
        }
        if which == Parents::None {
            return Ok(Vec::new());
        }
        let is_new = |path: &str| {
            let found = self
                .creates
                .binary_search_by(|(created, _)| by_name(created, path));
            found.is_ok()
        };
        let known = self.counters.iter().map(|(path, &counter)| (path, counter));
        let unknown = self.numbers.keys();
        let unknown = unknown.filter(|path| !self.counters.contains_key(*path) && is_new(path));
        let mut counts = Vec::new();
        for (path, (now, next)) in known.chain(unknown.map(|path| (path, (0, None)))) {
            let highest = self.highest(path);
            let next = next.or_else(|| highest.map(|highest| highest + 1));
            let ahead = next.unwrap_or_default().saturating_sub(now);
            let own = created.get(path.as_str()).copied().unwrap_or_default();
            let exact = ahead.saturating_sub(own);
            if exact > 0 {
                counts.push(Count {
                    path: path.clone(),
                    highest,
                    exact,
                    // Without numbered children, new children may come in between.
                    ahead: if highest.is_some() { ahead } else { exact },
                });
            }
        }
        if which == Parents::Auto {
            counts = affordable(counts)?;
        }
        counts.sort_unstable_by(|a, b| by_name(&a.path, &b.path));
        Ok(counts)
    }
}

/// Leaves out counters that take long and whose parents have no numbered children. Fails if a
/// counter is needed but takes too long.
fn affordable(mut counts: Vec<Count>) -> Result<Vec<Count>, Failure> {
    let endless = |count: &&Count| count.highest.is_some() && count.exact > FAR;
    if let Some(Count { path, exact, .. }) = counts.iter().find(endless) {
        return Err(Failure::new(
            Exit::Conflict,
            format!(
                "{path}: continuing its sequence numbers takes {exact} creations, which need \
                 minutes to days, and gigabytes in the servers' logs; add --counters all to do this, or \
                 --counters none to let new sequential znodes get lower numbers than old ones"
            ),
        ));
    }
    counts.sort_unstable_by_key(|count| count.exact);
    let (mut total, mut left_out) = (0_u32, Vec::new());
    counts.retain(|count| {
        total = total.saturating_add(if count.highest.is_some() {
            0
        } else {
            count.exact
        });
        let is_kept = count.highest.is_some() || total <= NEAR;
        if !is_kept {
            left_out.push(count.path.clone());
        }
        is_kept
    });
    if let Some(first) = left_out.first() {
        eprintln!(
            "grevy: sequence numbers start again below {} znodes that have no numbered children, \
             such as {first}; add --counters all to continue them, which takes a while",
            left_out.len()
        );
    }
    Ok(counts)
}

/// A counter that is behind.
struct Count {
    path: String,
    /// Highest sequence number of a child.
    highest: Option<u32>,
    /// Missing creations, if the copied children are created too.
    exact: u32,
    /// Missing creations, if made before any child is copied.
    ahead: u32,
}

impl Count {
    fn step(&self, by: u32) -> Step {
        Step::count(&self.path, by, self.highest.is_some())
    }
}

/// Raises counters before the children are copied, for copies of several transactions. So a child
/// that another client adds in between gets a higher number than the copied ones.
fn ahead(list: Vec<Step>, counts: &[Count]) -> Vec<Step> {
    let mut waiting: HashMap<&str, &Count> = counts.iter().map(|c| (&*c.path, c)).collect();
    let mut all = Vec::with_capacity(list.len() + counts.len());
    for step in list {
        let count = match &step {
            Step::Create(path, _) => waiting.remove(path.as_str()),
            _ => None,
        };
        all.push(step);
        all.extend(count.map(|count| count.step(count.ahead)));
    }
    let there = counts.iter().filter(|c| waiting.contains_key(&*c.path));
    let first = there.map(|count| count.step(count.ahead));
    first.chain(all).collect()
}

/// Compares paths name by name, which keeps each subtree together.
fn by_name(a: &str, b: &str) -> std::cmp::Ordering {
    a.split('/').cmp(b.split('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open() -> Vec<Acl> {
        vec![Acl::OPEN]
    }

    #[test]
    fn parents_are_created_first_and_deleted_last() {
        let mut plan = Plan::default();
        for path in ["/a/b", "/a-b", "/a"] {
            plan.create(path.to_owned(), None, open());
            plan.delete(format!("/old{path}"), -1);
        }
        let steps = plan.arrange(Parents::Auto).expect("it can be done");
        let paths: Vec<_> = steps.list().iter().map(Step::path).collect();
        let expected = ["/old/a-b", "/old/a/b", "/old/a", "/a", "/a/b", "/a-b"];
        assert_eq!(paths, expected);
    }

    #[test]
    fn counters_catch_up_with_the_original() {
        for (number, next, which, expected) in [
            // The copy creates two children, so six creations are missing.
            (7, Some(8), Parents::Auto, Some(6)),
            (7, None, Parents::Auto, Some(6)),
            (7, Some(8), Parents::None, None),
            (1, Some(2), Parents::Auto, None),
        ] {
            let mut plan = Plan::default();
            plan.create("/q".to_owned(), None, open());
            plan.count("/q".to_owned(), 0, next);
            for number in [0, number] {
                plan.create(format!("/q/n-{number:010}"), None, open());
            }
            let steps = plan.arrange(which).expect("it can be done");
            let count = steps.list().iter().find_map(|step| match step {
                Step::Count(_, by, _) => Some(*by),
                _ => None,
            });
            assert_eq!(count, expected, "{number} {next:?}");
        }
    }

    #[test]
    fn large_copies_raise_counters_before_children_are_created() {
        let mut plan = Plan::default();
        plan.create("/q".to_owned(), None, open());
        plan.count("/q".to_owned(), 0, Some(8));
        plan.create(
            "/q/n-0000000007".to_owned(),
            Some(vec![0; MAX_BYTES]),
            open(),
        );
        let steps = plan.arrange(Parents::Auto).expect("it can be done");
        assert!(!steps.is_one());
        assert_eq!(steps.list()[1], Step::count("/q", 8, true));
    }

    #[test]
    fn counters_that_take_too_long_are_refused() {
        let mut plan = Plan::default();
        plan.create("/q/n-0900000000".to_owned(), None, open());
        plan.count("/q".to_owned(), 0, None);
        let refused = plan.arrange(Parents::Auto).expect_err("it takes too long");
        assert_eq!(refused.exit, Exit::Conflict);
        assert!(refused.message.starts_with("/q: "), "{refused}");
    }

    #[test]
    fn slow_counters_without_numbered_children_are_left_out() {
        for (which, expected) in [(Parents::Auto, 2), (Parents::All, 3), (Parents::None, 0)] {
            let mut plan = Plan::default();
            for (path, next) in [("/a", NEAR), ("/b", NEAR / 2), ("/c", NEAR / 2)] {
                plan.count(path.to_owned(), 0, Some(next));
            }
            let steps = plan.arrange(which).expect("it can be done");
            assert_eq!(steps.list().len(), expected, "{which:?}");
        }
    }
}
