//! Keeps the events of many watchers in one run, although further watchers come and go between these events.
//!
//! Thousands of clients may watch a subtree while each znode also has a watcher of its own, or its parent has one. Every event of a long
//! transaction would then begin a run with its own list of watchers, and each connection would get a copy of each event.
//!
//! The *crowd* consists of watchers that have all got the same events lately. Its run goes on even if later runs exist.
//! None of those has a watcher of the crowd, so each watcher's events stay in order.

use super::SHARERS;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_tree::watch::WatcherId;

/// A crowd ends after so many events in a row that were for other watchers.
const MOST_MISSED: u8 = 8;

/// Many watchers with the same events.
pub(super) struct Crowd {
    /// The watchers in ascending order. All runs of the crowd share this list.
    pub watchers: Arc<[WatcherId]>,
    /// The index of the crowd's last run.
    pub run: Option<usize>,
    /// Number of events since the crowd's last one.
    missed: u8,
}

impl Crowd {
    /// Makes a crowd, if the watchers are many.
    pub fn of(watchers: &[WatcherId]) -> Option<Self> {
        (watchers.len() >= SHARERS).then(|| Self {
            watchers: watchers.into(),
            run: None,
            missed: 0,
        })
    }

    /// Prepares for an event of these watchers. Returns a crowd that gets the event as a whole or not at all, and
    /// the event's other watchers. The larger part remains of a crowd that the event divides.
    pub fn meet(mut self, watchers: &[WatcherId]) -> (Option<Self>, Vec<WatcherId>) {
        let others = without(watchers, &self.watchers);
        let common = watchers.len() - others.len();
        if common == self.watchers.len() {
            self.missed = 0;
            return (Some(self), others);
        }
        if common == 0 {
            self.missed += 1;
            return (Some(self).filter(|it| it.missed < MOST_MISSED), others);
        }
        let larger = match common * 2 > self.watchers.len() {
            true => without(watchers, &others),
            false => without(&self.watchers, watchers),
        };
        match Self::of(&larger) {
            Some(crowd) => crowd.meet(watchers),
            None => (None, watchers.to_vec()),
        }
    }
}

/// Returns the watchers that are not among the `excluded`. All lists are in ascending order.
fn without(watchers: &[WatcherId], mut excluded: &[WatcherId]) -> Vec<WatcherId> {
    let mut rest = Vec::new();
    // Comparing whole lists is many times as fast as the loop.
    if watchers == excluded {
        return rest;
    }
    for watcher in watchers {
        if excluded.first().is_some_and(|first| first < watcher) {
            excluded = &excluded[excluded.partition_point(|it| it < watcher)..];
        }
        match excluded.split_first() {
            Some((first, later)) if first == watcher => excluded = later,
            _ => rest.push(*watcher),
        }
    }
    rest
}
