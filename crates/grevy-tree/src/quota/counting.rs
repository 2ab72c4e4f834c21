//! Counts changes in the usage znodes of their quotas.
//!
//! The usage is text, and rewriting that takes as long as a small change itself. Changes that follow each other below
//! one quota are therefore summed up. The sum is stored before anybody can look at the usage.

use super::{QUOTA, StatsTrack, added, usage_of, usage_path};
use crate::tree::Tree;
use alloc::boxed::Box;
use alloc::string::ToString;

/// Changes below one quota that its usage znode does not show yet.
#[derive(Debug)]
pub(crate) struct Uncounted {
    subject: Box<str>,
    count: Sum,
    bytes: Sum,
}

/// The changes to one number of a usage.
#[derive(Debug, Default)]
struct Sum {
    total: i64,
    /// The highest total right after an increase.
    peak: Option<i64>,
}

impl Sum {
    fn add(&mut self, more: i64) {
        self.total += more;
        if more > 0 {
            self.peak = self.peak.max(Some(self.total));
        }
    }

    /// Whether an increase went beyond the limit. `used`: the number after all changes.
    fn has_exceeded(&self, used: i64, limit: Option<i64>) -> bool {
        let highest = self.peak.map(|peak| used.wrapping_add(peak - self.total));
        limit.is_some() && highest > limit
    }
}

impl Tree {
    /// Updates quotas after a create: counts the new znode, and fills it if it is a usage znode.
    pub(crate) fn count_created(&mut self, path: &str, bytes: usize) {
        if let Some(subject) = usage_of(path) {
            self.recount(subject);
        }
        self.add_usage(path, bytes as i64, 1);
    }

    /// Adds to the usage of the quota that applies to `path`. [`Tree::settle_usage`] must follow.
    pub(crate) fn add_usage(&mut self, path: &str, bytes: i64, count: i64) {
        let Some(subject) = self.quotas.nearest(path) else {
            return;
        };
        if let Some(other) = self.uncounted.take_if(|it| *it.subject != *subject) {
            self.store_changes(other);
        }
        let uncounted = self.uncounted.get_or_insert_with(|| Uncounted {
            subject: subject.into(),
            count: Sum::default(),
            bytes: Sum::default(),
        });
        uncounted.count.add(count);
        uncounted.bytes.add(bytes);
        // A quota on `/zookeeper` covers its own usage znode, whose length the reply tells.
        self.settle_usage_for(path);
    }

    /// Brings the usage znodes up to date.
    #[inline]
    pub(crate) fn settle_usage(&mut self) {
        if let Some(uncounted) = self.uncounted.take() {
            self.store_changes(uncounted);
        }
    }

    /// Brings the usage znodes up to date if a change at `path` may concern a quota itself.
    #[inline]
    pub(crate) fn settle_usage_for(&mut self, path: &str) {
        if let Some(uncounted) = self.uncounted.take_if(|_| path.starts_with(QUOTA)) {
            self.store_changes(uncounted);
        }
    }

    /// Changes only the usage znode's data, without a new version or an event: each server does this for itself.
    fn store_changes(&mut self, uncounted: Uncounted) {
        let Uncounted {
            subject,
            count,
            bytes,
        } = uncounted;
        let Some(id) = self.find(&usage_path(&subject)) else {
            return;
        };
        let (usage, text) = added(self.arena.data(id), count.total, bytes.total);
        self.store_usage(id, &text);
        if count.peak.or(bytes.peak).is_none() || self.exceeded.contains(&subject) {
            return;
        }
        let limits = self.limits(&subject);
        if count.has_exceeded(usage.count, limits.count_hard.or(limits.count))
            || bytes.has_exceeded(usage.bytes, limits.bytes_hard.or(limits.bytes))
        {
            self.exceeded.insert(subject);
        }
    }

    /// Recounts the usage of all quotas.
    pub(crate) fn recount_all(&mut self) {
        let quotas = core::mem::take(&mut self.quotas);
        for subject in quotas.paths() {
            self.recount(subject);
        }
        self.quotas = quotas;
    }

    fn recount(&mut self, subject: &str) {
        let Some(id) = self.find(&usage_path(subject)) else {
            return;
        };
        let mut usage = StatsTrack::default();
        let (count, bytes) = match self.find(subject).map(|id| self.arena.node(id)) {
            Some(top) => {
                let below = top.below();
                let bytes = below.bytes + top.data_len() as u64;
                (i64::from(below.znodes) + 1, bytes.cast_signed())
            }
            None => (0, 0),
        };
        usage.set(StatsTrack::COUNT, count);
        usage.set(StatsTrack::BYTES, bytes);
        self.store_usage(id, &usage.to_string());
    }

    fn store_usage(&mut self, id: u32, text: &str) {
        self.preserve(id);
        self.replace_data(id, Some(text.as_bytes()));
    }
}
