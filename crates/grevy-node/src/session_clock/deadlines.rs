//! Sessions in the order of their deadlines.

use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use grevy_proto::SessionId;

/// The sessions of each deadline. No set is empty.
#[derive(Debug, Default)]
pub(super) struct Deadlines(BTreeMap<Time, BTreeSet<SessionId>>);

impl Deadlines {
    /// Lists all these sessions at once.
    pub fn of(sessions: impl Iterator<Item = (SessionId, Time)>) -> Self {
        let mut lists = BTreeMap::<Time, Vec<SessionId>>::new();
        for (session, deadline) in sessions {
            lists.entry(deadline).or_default().push(session);
        }
        let sets = lists.into_iter();
        Self(
            sets.map(|(time, ids)| (time, ids.into_iter().collect()))
                .collect(),
        )
    }

    pub fn insert(&mut self, session: SessionId, deadline: Time) {
        self.0.entry(deadline).or_default().insert(session);
    }

    pub fn remove(&mut self, session: SessionId, deadline: Time) {
        if let Some(sessions) = self.0.get_mut(&deadline) {
            sessions.remove(&session);
            if sessions.is_empty() {
                self.0.remove(&deadline);
            }
        }
    }

    /// The sessions whose deadline is `time` or earlier, the earliest first.
    pub fn up_to(&self, time: Time) -> impl Iterator<Item = SessionId> {
        self.0.range(..=time).flat_map(|(_, ids)| ids).copied()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Time, &BTreeSet<SessionId>)> {
        self.0.iter().map(|(time, ids)| (*time, ids))
    }
}
