//! The names that a consumer of a queue has listed, and not used up yet.
//!
//! Emptying a queue needs one list instead of one for each element. The listing has every element that was put up to some
//! moment and is still there. It may also have elements that are gone.
//!
//! Without priorities, later elements have later names. The first listed element that is still there is then the first
//! of the queue. With priorities, a consumer must [catch up](Listing::catch_up) with the puts before it relies on that.

use crate::parents::child;
use crate::priority_queue::Priority;
use grevy_client::{Client, Error, Stat, Zxid};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of names in a list that are taken to cost as much as one look at an element.
const NAMES_PER_LOOK: usize = 32;
/// Number of elements that a consumer may look at together, however short the queue is.
const FEWEST_LOOKS: usize = 2;

/// The rest of the last list. Clones share the names.
#[derive(Clone, Default)]
pub(crate) struct Listing(Arc<Mutex<Rest>>);

#[derive(Default)]
struct Rest {
    /// Each name, with a transaction at which its element existed.
    names: BTreeMap<String, Zxid>,
    /// The queue's metadata at the moment up to which all puts are known. It never goes back, because clones rely on it.
    queue: Stat,
    /// The priorities in all lists so far.
    priorities: BTreeSet<Priority>,
}

/// The name of a listed element.
pub(crate) struct Listed {
    pub name: String,
    as_of: Zxid,
    /// The transaction that created the queue's znode.
    queue: Zxid,
}

impl Listed {
    /// Whether the znode with this name is still the listed one. Names come again if the queue's znode is made anew.
    pub async fn is(&self, znode: &Stat, client: &Client, path: &str) -> Result<bool, Error> {
        if znode.czxid <= self.as_of {
            return Ok(true);
        }
        // A new child does not always change `pzxid`, for example once ZooKeeper has stopped counting.
        let queue = client.exists(path).await?;
        Ok(queue.is_some_and(|queue| queue.czxid == self.queue))
    }
}

impl Listing {
    /// Replaces the names, unless a clone has newer ones. `queue`: the metadata that came with the list.
    pub fn replace(&self, names: &[String], queue: &Stat) {
        let mut rest = self.rest();
        if queue.pzxid >= rest.queue.pzxid {
            let listed = |name: &String| (name.clone(), queue.pzxid);
            rest.names = names.iter().map(listed).collect();
            rest.queue = *queue;
            let priorities = names.iter().filter_map(|name| Priority::of(name));
            rest.priorities.extend(priorities);
        }
    }

    /// Returns the first name, and keeps it: the attempt to take that element may fail, or be dropped.
    pub fn first(&self) -> Option<Listed> {
        self.front(1, &HashSet::new()).pop()
    }

    /// Forgets an element that is gone, unless its name was listed again since then.
    pub fn pass(&self, gone: &Listed) {
        let mut rest = self.rest();
        if rest.names.get(&gone.name) == Some(&gone.as_of) {
            rest.names.remove(&gone.name);
        }
    }

    /// Returns the first element that is still there and is not `skipped`. `None`: a new list is needed.
    ///
    /// Looks at twice as many elements in each round trip, so that it overtakes other consumers.
    /// Gives up only if no name is left to look at, or if listed elements are gone.
    pub async fn first_present(
        &self,
        client: &Client,
        path: &str,
        skipped: &HashSet<String>,
    ) -> Result<Option<String>, Error> {
        let mut count = FEWEST_LOOKS;
        while count <= self.rest().most_looks() {
            let front = self.front(count, skipped);
            let look = |listed: &Listed| client.exists(&child(path, &listed.name));
            let looks: Vec<_> = front.iter().map(look).collect();
            for (listed, look) in front.into_iter().zip(looks) {
                match look.await? {
                    Some(znode) if listed.is(&znode, client, path).await? => {
                        return Ok(Some(listed.name));
                    }
                    _ => self.pass(&listed),
                }
            }
            count *= 2;
        }
        Ok(None)
    }

    /// Adds the elements that were put into a queue with priorities before this call. `None`: a new list is needed.
    ///
    /// The queue's metadata tells the numbers of the new elements. Each number is tried with each known priority.
    /// That is a guess, which counts only if it finds as many new znodes as were created.
    /// A failed request only means that a new list is needed. The request for that list is repeated, or reports the error.
    pub async fn catch_up(&self, client: &Client, path: &str) -> Option<()> {
        self.first()?;
        let now = client.exists(path).await.ok()??;
        let (then, guesses) = {
            let rest = self.rest();
            (rest.queue, rest.guesses(&now)?)
        };
        let look = |name: &String| client.exists(&child(path, name));
        let looks: Vec<_> = guesses.iter().map(look).collect();
        let mut found = Vec::new();
        for (name, look) in guesses.into_iter().zip(looks) {
            if let Some(Stat { czxid, .. }) = look.await.ok()?
                && then.pzxid < czxid
                && czxid <= now.pzxid
            {
                found.push((name, czxid));
            }
        }
        if found.len() != (creations(&then)?..creations(&now)?).len() {
            return None;
        }
        let mut rest = self.rest();
        if now.pzxid > rest.queue.pzxid {
            rest.names.extend(found);
            rest.queue = now;
        }
        Some(())
    }

    /// Returns the first `count` names that are not `skipped`.
    fn front(&self, count: usize, skipped: &HashSet<String>) -> Vec<Listed> {
        let rest = self.rest();
        let names = rest.names.iter();
        let wanted = names.filter(|(name, _)| !skipped.contains(*name));
        let listed = |(name, &as_of): (&String, &Zxid)| Listed {
            name: name.clone(),
            as_of,
            queue: rest.queue.czxid,
        };
        wanted.take(count).map(listed).collect()
    }

    /// Ignores poisoning: no panic can leave the names half changed.
    fn rest(&self) -> MutexGuard<'_, Rest> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rest {
    /// Returns the number of looks that cost as much as a new list.
    fn most_looks(&self) -> usize {
        FEWEST_LOOKS.max(self.names.len() / NAMES_PER_LOOK)
    }

    /// Returns the likely names of the elements that were put up to `now`. `None`: a new list is needed, or cheaper.
    fn guesses(&self, now: &Stat) -> Option<Vec<String>> {
        let numbers = creations(&self.queue)?..creations(now)?;
        let is_same = now.czxid == self.queue.czxid;
        // A clone may be ahead of `now`. Otherwise, the counter has wrapped around.
        let has_wrapped = numbers.end < numbers.start && now.pzxid > self.queue.pzxid;
        let looks = numbers.len().saturating_mul(self.priorities.len());
        if !is_same || has_wrapped || looks > self.most_looks() {
            return None;
        }
        let names = self.priorities.iter().flat_map(|priority| {
            let name = |number| format!("{}{number:010}", priority.entry());
            numbers.clone().map(name)
        });
        Some(names.collect())
    }
}

/// Returns the number of children that a znode has ever had, which is the number of its next sequential child.
///
/// Servers report twice that number less the present children as `cversion`. `None`: the counter has its greatest value,
/// at which ZooKeeper may stop counting.
fn creations(znode: &Stat) -> Option<u32> {
    let twice = znode.cversion.wrapping_add(znode.num_children);
    Some(twice.cast_unsigned() / 2).filter(|count| *count < i32::MAX.cast_unsigned())
}

/// Leaves out the names, of which there may be many thousands.
impl fmt::Debug for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} names", self.rest().names.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the metadata of a queue with one element, after a number of puts.
    fn queue(puts: i32, pzxid: i64) -> Stat {
        Stat {
            cversion: puts.wrapping_mul(2).wrapping_sub(1),
            num_children: 1,
            pzxid: Zxid(pzxid),
            ..Stat::default()
        }
    }

    fn guesses(then: i32, now: i32) -> Option<Vec<String>> {
        let listing = Listing::default();
        listing.replace(&["entry-007-0000000000".to_owned()], &queue(then, 1));
        listing.rest().guesses(&queue(now, 2))
    }

    #[test]
    fn a_cversion_that_overflows_still_gives_the_next_names() {
        let names = ["entry-007-1073741823", "entry-007-1073741824"];
        assert_eq!(guesses((1 << 30) - 1, (1 << 30) + 1).unwrap(), names);
    }

    #[test]
    fn a_counter_that_stops_or_wraps_around_needs_a_list() {
        assert_eq!(guesses(i32::MAX, i32::MAX), None);
        assert_eq!(guesses(i32::MAX - 1, i32::MIN), None);
    }

    #[test]
    fn an_element_that_is_newer_than_the_pzxid_of_its_list_is_still_the_listed_one() {
        grevy_testing::run(async |client| {
            let options = grevy_client::CreateOptions::persistent();
            let without_element = client.create("/q", b"", &options).await?.stat;
            client.create("/q/qn-0", b"", &options).await?;
            let listing = Listing::default();
            listing.replace(&["qn-0".to_owned()], &without_element);
            let first = listing
                .first_present(&client, "/q", &HashSet::new())
                .await?;
            assert_eq!(first.as_deref(), Some("qn-0"));
            Ok(())
        });
    }

    #[test]
    fn many_puts_need_a_list() {
        assert_eq!(guesses(1, 1000), None);
    }

    #[test]
    fn an_older_list_does_not_replace_a_newer_one() {
        let listing = Listing::default();
        listing.replace(&["newer".to_owned()], &queue(2, 2));
        listing.replace(&["older".to_owned()], &queue(1, 1));
        assert_eq!(listing.first().unwrap().name, "newer");
    }
}
