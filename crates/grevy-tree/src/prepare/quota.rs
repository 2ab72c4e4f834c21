//! Checks changes against hard limits. Source: `ZooKeeperServer.checkQuota`.
//!
//! Proposed usage counts as usage: [`Pending`](super::Pending) knows what the tree will add to a
//! quota's usage znode when it applies the proposed transactions.

use super::pending::{Hashed, PendingZnode, View};
use super::usage::Amount;
use super::{Pending, Preparer};
use crate::quota::{QuotaLimits, QuotaUsage, added, limits_in, limits_path, usage_in, usage_path};
use crate::tree::Tree;
use alloc::rc::Rc;
use alloc::string::String;
use core::cell::Cell;
use grevy_proto::ErrorCode;

/// A quota as it will be after the proposed transactions.
pub(super) struct Quota {
    /// The topmost znode's path.
    subject: String,
    limits: QuotaLimits,
    usage_path: String,
    usage: Usage,
}

/// The numbers in a usage znode.
#[derive(Clone, Copy)]
enum Usage {
    /// The tree has yet to count them for the first time.
    Unknown,
    /// The tree has these, and will add the proposed changes.
    Counted(Amount),
    /// A proposed transaction overwrites them. These include all later changes.
    Written(Amount),
}

/// The quota that a request has read last. Most parts of a multi have the same one.
#[derive(Default)]
pub(super) struct RecentQuota {
    quota: Cell<Option<Rc<Quota>>>,
    /// Whether the request has changed the znodes of any quota. Nothing is remembered from then on.
    pub(super) is_outdated: bool,
}

impl Quota {
    /// Reads the quota of `subject`. Returns `None` if its limits or its usage znode are missing.
    pub(super) fn of(pending: &Pending, tree: &Tree, subject: &str) -> Option<Self> {
        let limits = pending.look(tree, Hashed::new(tree, &limits_path(subject)))?;
        let usage_path = usage_path(subject);
        Some(Self {
            subject: subject.into(),
            limits: limits_in(limits.limits()),
            usage: Usage::read(pending, tree, &usage_path)?,
            usage_path,
        })
    }

    /// Returns the usage after the proposed transactions. `None`: the tree has yet to count it for
    /// the first time.
    pub(super) fn used(&self, pending: &Pending) -> Option<Amount> {
        match self.usage {
            Usage::Unknown => None,
            Usage::Counted(amount) => Some(amount.plus(pending.usage.sum(&self.usage_path))),
            Usage::Written(amount) => Some(amount),
        }
    }
}

impl Usage {
    /// Reads the usage znode at `path`; `None` if that is missing.
    fn read(pending: &Pending, tree: &Tree, path: &str) -> Option<Self> {
        let amount = |data| {
            let QuotaUsage { count, bytes } = usage_in(data);
            Amount { count, bytes }
        };
        Some(match pending.look(tree, Hashed::new(tree, path))? {
            View::Applied(znode) => Self::Counted(amount(znode.data())),
            View::Pending(
                PendingZnode {
                    data: Some(data), ..
                },
                _,
            ) => Self::Written(amount(Some(data))),
            // Only the metadata will change, unless the tree has another znode there or none.
            View::Pending(znode, _) => tree
                .get(path)
                .filter(|counted| counted.persisted().czxid == znode.stat.czxid)
                .map_or(Self::Unknown, |counted| {
                    Self::Counted(amount(counted.data()))
                }),
        })
    }
}

impl Preparer<'_> {
    /// Checks whether `bytes` more bytes and `count` more znodes at `path` are allowed.
    pub(super) fn check_quota(&self, path: &str, bytes: i64, count: i64) -> Result<(), ErrorCode> {
        if !self.context.config.enforce_quota || (bytes, count) == (0, 0) {
            return Ok(());
        }
        let Some(quota) = self.quota(path) else {
            return Ok(());
        };
        let Some(used) = quota.used(self.pending) else {
            return Ok(());
        };
        let limits = quota.limits;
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
        let Some(quota) = self.quota(path) else {
            return;
        };
        let (usage_path, more) = (&quota.usage_path, Amount { count, bytes });
        self.pending.usage.add(self.context.zxid, usage_path, more);
        // The tree will add to the numbers that a client wrote, not to those that it has now.
        if let Usage::Written(_) = quota.usage
            && let Some(znode) = self.look(self.at(usage_path))
        {
            let mut znode = znode.edit(usage_path);
            let (_, text) = added(znode.data.as_deref(), count, bytes);
            znode.data_len = text.len();
            znode.data = Some(text.as_bytes().into());
            // Pass 0: the tree's digest excludes usage znodes.
            self.write(self.at(usage_path), 0, Some(znode));
        }
    }

    /// Finds the quota for `path`: its own or that of the nearest ancestor with limits. Does not read the same znodes again.
    fn quota(&self, path: &str) -> Option<Rc<Quota>> {
        let subject = self.pending.nearest_quota(self.tree, path)?;
        let recent = &self.recent_quota;
        self.spoil_draft();
        let known = recent.quota.take();
        let known = known.filter(|quota| !recent.is_outdated && quota.subject == subject);
        let found = known.or_else(|| Quota::of(self.pending, self.tree, subject).map(Rc::new));
        recent.quota.set(found.clone());
        found
    }
}
