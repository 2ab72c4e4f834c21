//! The names that a consumer of a queue has listed, and not used up yet.
//!
//! Later elements have later names, unless the queue has priorities. The first listed element that is still there
//! is therefore the first of the queue, and emptying the queue needs one list instead of one for each element.

use grevy_client::{Stat, Zxid};
use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The rest of the last list. Clones share the names.
#[derive(Clone, Default)]
pub(crate) struct Listing(Arc<Mutex<Rest>>);

#[derive(Default)]
struct Rest {
    names: VecDeque<String>,
    /// The last change of the queue's children before the list.
    as_of: Zxid,
}

/// The name of a listed element.
pub(crate) struct Listed {
    pub name: String,
    as_of: Zxid,
}

impl Listed {
    /// Whether the znode with this name is still the listed one. Names come again if the queue's znode is made anew.
    pub fn is(&self, znode: &Stat) -> bool {
        znode.czxid <= self.as_of
    }
}

impl Listing {
    /// Replaces the names, which are in order. `queue`: the metadata that came with the list.
    pub fn replace(&self, names: impl Iterator<Item = String>, queue: &Stat) {
        let (names, as_of) = (names.collect(), queue.pzxid);
        *self.rest() = Rest { names, as_of };
    }

    /// Returns the first name, and keeps it: the attempt to take that element may fail, or be dropped.
    pub fn first(&self) -> Option<Listed> {
        let rest = self.rest();
        let (name, as_of) = (rest.names.front()?.clone(), rest.as_of);
        Some(Listed { name, as_of })
    }

    /// Forgets an element that is gone, if its name is still the first one of the same list.
    pub fn pass(&self, gone: &Listed) {
        let mut rest = self.rest();
        if rest.as_of == gone.as_of && rest.names.front() == Some(&gone.name) {
            rest.names.pop_front();
        }
    }

    /// Ignores poisoning: no panic can leave the names half changed.
    fn rest(&self) -> MutexGuard<'_, Rest> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Leaves out the names, of which there may be many thousands.
impl fmt::Debug for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} names", self.rest().names.len())
    }
}
