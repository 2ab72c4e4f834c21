//! The ephemeral znodes of each session, and the sizes of their paths.

use crate::watch::long;
use alloc::collections::{BTreeMap, BTreeSet};
use grevy_proto::SessionId;

/// The ephemeral znodes of all sessions.
#[derive(Default)]
pub(crate) struct Ephemerals {
    by_session: BTreeMap<SessionId, Owned>,
    /// The sizes for all sessions together. Monitors ask for these often.
    total: Sizes,
}

/// The ephemeral znodes of one session.
#[derive(Default)]
struct Owned {
    /// Their ids; none while these are [set aside](Ephemerals::set_aside).
    ids: BTreeSet<u32>,
    sizes: Sizes,
}

/// Sums over some ephemeral znodes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sizes {
    pub count: usize,
    /// The length of their paths in UTF-16 units.
    pub paths_len: usize,
    /// That length for the paths that are [`long`].
    pub long_paths_len: usize,
    /// The names in their paths beyond the [usual depth](crate::tree::USUAL_DEPTH).
    pub deep_levels: usize,
}

impl Sizes {
    /// Returns the sizes of a single znode.
    pub fn of_one(path_len: usize, deep_levels: usize) -> Self {
        Self {
            count: 1,
            paths_len: path_len,
            long_paths_len: long(path_len),
            deep_levels,
        }
    }

    fn combine(&mut self, other: Self, with: impl Fn(usize, usize) -> usize) {
        self.count = with(self.count, other.count);
        self.paths_len = with(self.paths_len, other.paths_len);
        self.long_paths_len = with(self.long_paths_len, other.long_paths_len);
        self.deep_levels = with(self.deep_levels, other.deep_levels);
    }
}

impl Ephemerals {
    pub fn total(&self) -> Sizes {
        self.total
    }

    pub fn sizes(&self, session: SessionId) -> Sizes {
        let own = self.by_session.get(&session);
        own.map_or(Sizes::default(), |own| own.sizes)
    }

    /// The sessions from `first` on that own znodes, in ascending order.
    pub fn owners(&self, first: SessionId) -> impl Iterator<Item = SessionId> {
        self.by_session.range(first..).map(|(session, _)| *session)
    }

    /// A session's ids from `first` on, in ascending order.
    pub fn ids(&self, session: SessionId, first: u32) -> impl Iterator<Item = u32> {
        let own = self.by_session.get(&session).into_iter();
        own.flat_map(move |own| own.ids.range(first..)).copied()
    }

    pub fn add(&mut self, session: SessionId, id: u32, sizes: Sizes) {
        let own = self.by_session.entry(session).or_default();
        own.ids.insert(id);
        own.sizes.combine(sizes, usize::saturating_add);
        self.total.combine(sizes, usize::saturating_add);
    }

    pub fn remove(&mut self, session: SessionId, id: u32, sizes: Sizes) {
        let Some(own) = self.by_session.get_mut(&session) else {
            return;
        };
        own.ids.remove(&id);
        own.sizes.combine(sizes, usize::saturating_sub);
        self.total.combine(sizes, usize::saturating_sub);
        if own.sizes.count == 0 {
            self.by_session.remove(&session);
        }
    }

    /// Takes a session's ids before most of its znodes are removed, so that none has to be searched for.
    pub fn set_aside(&mut self, session: SessionId) -> BTreeSet<u32> {
        let own = self.by_session.get_mut(&session);
        own.map_or(BTreeSet::new(), |own| core::mem::take(&mut own.ids))
    }

    /// Takes back the ids that were set aside, as far as their znodes still exist.
    pub fn put_back(
        &mut self,
        session: SessionId,
        ids: BTreeSet<u32>,
        exists: impl Fn(u32) -> bool,
    ) {
        if let Some(own) = self.by_session.get_mut(&session) {
            own.ids = ids.into_iter().filter(|id| exists(*id)).collect();
        }
    }
}
