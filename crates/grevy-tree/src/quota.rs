//! Quotas: limits and usage of subtrees, kept in znodes below `/zookeeper/quota`.
//! Source: `Quotas`, `StatsTrack`, `PathTrie`, `DataTree.updateQuotaStat`.

mod counting;
mod paths;
mod text;

pub(crate) use counting::Uncounted;
pub(crate) use paths::Quotas;
pub use text::StatsTrack;
pub(crate) use text::{added, limits_in, read_part, usage_in};

use crate::tree::Tree;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use core::ops::Bound;

pub(crate) const QUOTA: &str = "/zookeeper/quota";
const LIMITS: &str = "/zookeeper_limits";
const USAGE: &str = "/zookeeper_stats";

/// A subtree's quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quota<'a> {
    /// The topmost znode's path.
    pub path: &'a str,
    /// The limits.
    pub limits: QuotaLimits,
    /// The current usage. `None` if the usage znode is missing; then no limit can be checked.
    pub usage: Option<QuotaUsage>,
}

/// Limits of a subtree; `None` means no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QuotaLimits {
    /// Number of znodes, including the topmost one. Exceeding it is only logged.
    pub count: Option<i64>,
    /// Bytes of data. Exceeding it is only logged.
    pub bytes: Option<i64>,
    /// Number of znodes. If quotas are enforced, requests that would exceed it are refused. Takes
    /// precedence over `count`.
    pub count_hard: Option<i64>,
    /// Bytes of data, enforced in the same way. Takes precedence over `bytes`.
    pub bytes_hard: Option<i64>,
}

/// The usage of a subtree, as its usage znode records it; -1 for a missing number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QuotaUsage {
    /// Number of znodes, including the topmost one.
    pub count: i64,
    /// Bytes of data.
    pub bytes: i64,
}

impl Tree {
    /// Returns the quota that applies to a path: that of the znode itself or its nearest ancestor.
    pub fn quota(&self, path: &str) -> Option<Quota<'_>> {
        let subject = self.quotas.paths().get(self.quotas.nearest(path)?)?;
        Some(self.describe(subject))
    }

    /// Returns all quotas, in order of their paths.
    pub fn quotas(&self) -> impl Iterator<Item = Quota<'_>> {
        self.quotas_after("")
    }

    /// Returns the quotas whose paths come after this one, in order.
    pub fn quotas_after(&self, path: &str) -> impl Iterator<Item = Quota<'_>> + use<'_> {
        let later = (Bound::Excluded(path), Bound::Unbounded);
        let paths = self.quotas.paths().range::<str, _>(later);
        paths.map(|path| self.describe(path))
    }

    fn describe<'a>(&'a self, path: &'a str) -> Quota<'a> {
        let usage = self.find(&usage_path(path));
        Quota {
            path,
            limits: self.limits(path),
            usage: usage.map(|id| usage_in(self.arena.data(id))),
        }
    }

    fn limits(&self, subject: &str) -> QuotaLimits {
        let id = self.find(&limits_path(subject));
        limits_in(id.and_then(|id| self.arena.data(id)))
    }

    /// Returns the paths of quotas that a create or a setData has exceeded since the last call.
    pub fn take_exceeded_quotas(&mut self) -> BTreeSet<Box<str>> {
        core::mem::take(&mut self.exceeded)
    }
}

/// Returns the path of the limits znode for a quota on `subject`.
pub(crate) fn limits_path(subject: &str) -> String {
    [QUOTA, subject, LIMITS].concat()
}

/// Returns the path of the usage znode for a quota on `subject`.
pub(crate) fn usage_path(subject: &str) -> String {
    [QUOTA, subject, USAGE].concat()
}

/// Returns the path that a limits znode is for; `None` for any other znode. The root cannot have a
/// quota.
fn limits_of(path: &str) -> Option<&str> {
    subject(path, LIMITS)
}

/// Whether the path is one for a quota's usage, which the tree counts.
pub(crate) fn is_usage(path: &str) -> bool {
    usage_of(path).is_some()
}

fn usage_of(path: &str) -> Option<&str> {
    subject(path, USAGE)
}

fn subject<'a>(path: &'a str, name: &str) -> Option<&'a str> {
    let subject = path.strip_prefix(QUOTA)?.strip_suffix(name)?;
    subject.starts_with('/').then_some(subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects() {
        for (path, limits, usage) in [
            ("/zookeeper/quota/a/zookeeper_limits", Some("/a"), None),
            ("/zookeeper/quota/a/b/zookeeper_stats", None, Some("/a/b")),
            ("/zookeeper/quota/zookeeper_limits", None, None),
            ("/zookeeper/quotaa/zookeeper_limits", None, None),
            ("/zookeeper/quota/a", None, None),
            ("/zookeeper_limits", None, None),
        ] {
            assert_eq!((limits_of(path), usage_of(path)), (limits, usage), "{path}");
        }
    }
}
