//! Checks changes against hard limits. Source: `ZooKeeperServer.checkQuota`.
//!
//! Proposed usage counts as usage: [`Pending`](super::Pending) knows what the tree will add to a
//! quota's usage znode when it applies the proposed transactions.

use super::pending::{Hashed, PendingZnode, View};
use super::usage::Amount;
use super::{Pending, Preparer};
use crate::quota::{QuotaUsage, added, limits_in, limits_path, usage_in, usage_path};
use crate::tree::Tree;
use alloc::string::String;
use grevy_proto::ErrorCode;

/// A quota as it will be after the proposed transactions.
pub(super) struct Quota<'a> {
    limits: View<'a>,
    usage_path: String,
    usage: View<'a>,
}

impl Quota<'_> {
    /// Returns the usage after the proposed transactions. `None`: the tree has yet to count it for
    /// the first time.
    pub(super) fn used(&self, pending: &Pending, tree: &Tree) -> Option<Amount> {
        let amount = |data| {
            let QuotaUsage { count, bytes } = usage_in(data);
            Amount { count, bytes }
        };
        let counted = match self.usage {
            View::Applied(znode) => znode,
            View::Pending(
                PendingZnode {
                    data: Some(data), ..
                },
                _,
            ) => return Some(amount(Some(data))),
            // Only the metadata will change, unless the tree has another znode there or none.
            View::Pending(znode, _) => tree
                .get(&self.usage_path)
                .filter(|counted| counted.persisted().czxid == znode.stat.czxid)?,
        };
        Some(amount(counted.data()).plus(pending.usage.sum(&self.usage_path)))
    }
}

impl Preparer<'_> {
    /// Checks whether `bytes` more bytes and `count` more znodes at `path` are allowed.
    pub(super) fn check_quota(&self, path: &str, bytes: i64, count: i64) -> Result<(), ErrorCode> {
        if !self.context.config.enforce_quota || (bytes, count) == (0, 0) {
            return Ok(());
        }
        let Some(quota) = quota(self.pending, self.tree, path) else {
            return Ok(());
        };
        let Some(used) = quota.used(self.pending, self.tree) else {
            return Ok(());
        };
        let limits = limits_in(quota.limits.limits());
        let exceeds = |more: i64, used: i64, limit: Option<i64>| {
            more != 0 && limit.is_some_and(|limit| used.saturating_add(more) > limit)
        };
        let exceeded = exceeds(count, used.count, limits.count_hard)
            || exceeds(bytes, used.bytes, limits.bytes_hard);
        match exceeded {
            true => Err(ErrorCode::QuotaExceeded),
            false => Ok(()),
        }
    }

    /// Adds `bytes` and `count` to the future usage of the quota for `path`.
    pub(super) fn add_usage(&mut self, path: &str, bytes: i64, count: i64) {
        if !self.context.config.enforce_quota || (bytes, count) == (0, 0) {
            return;
        }
        let Some(quota) = quota(self.pending, self.tree, path) else {
            return;
        };
        let more = Amount { count, bytes };
        let overwritten = match quota.usage {
            View::Pending(znode, _) if znode.data.is_some() => Some(znode.clone()),
            _ => None,
        };
        let usage_path = quota.usage_path;
        self.pending.usage.add(self.context.zxid, &usage_path, more);
        // The tree will add to the numbers that a client wrote, not to those that it has now.
        if let Some(mut znode) = overwritten {
            let (_, text) = added(znode.data.as_deref(), count, bytes);
            znode.data_len = text.len();
            znode.data = Some(text.as_bytes().into());
            // Pass 0: the tree's digest excludes usage znodes.
            self.write(self.at(&usage_path), 0, Some(znode));
        }
    }
}

/// Finds the quota for `path`: its own or that of the nearest ancestor with limits. The root has no
/// quota. Returns `None` also if the usage znode is missing.
pub(super) fn quota<'a>(pending: &'a Pending, tree: &'a Tree, path: &str) -> Option<Quota<'a>> {
    let mut path = path;
    loop {
        let proposed = pending.quotas.nearest(path);
        let applied = tree.quotas.nearest(path);
        // Both are prefixes of the path, so the greater one is the longer one.
        let subject = proposed.max(applied)?;
        let limits = limits_path(subject);
        if let Some(limits) = pending.look(tree, Hashed::new(tree, &limits)) {
            let usage_path = usage_path(subject);
            let usage = pending.look(tree, Hashed::new(tree, &usage_path))?;
            return Some(Quota {
                limits,
                usage_path,
                usage,
            });
        }
        // The limits are about to be deleted; try the ancestors.
        path = &path[..subject.rfind('/')?];
    }
}
