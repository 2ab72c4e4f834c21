//! Quotas: limits and usage of subtrees, kept in znodes below `/zookeeper/quota`.
//! Source: `Quotas`, `StatsTrack`, `PathTrie`, `DataTree.updateQuotaStat`.

use crate::tree::Tree;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use core::fmt::{self, Write};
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
        self.quotas.nearest(path).map(|path| self.describe(path))
    }

    /// Returns all quotas, in order of their paths.
    pub fn quotas(&self) -> impl Iterator<Item = Quota<'_>> {
        self.quotas_after("")
    }

    /// Returns the quotas whose paths come after this one, in order.
    pub fn quotas_after(&self, path: &str) -> impl Iterator<Item = Quota<'_>> + use<'_> {
        let later = (Bound::Excluded(path), Bound::Unbounded);
        let paths = self.quotas.0.range::<str, _>(later);
        paths.map(|path| self.describe(path))
    }

    fn describe<'a>(&'a self, path: &'a str) -> Quota<'a> {
        let track = |name| {
            let id = self.find(&format!("{QUOTA}{path}{name}"))?;
            Some(StatsTrack::parse(self.arena.data(id)))
        };
        let limits = track(LIMITS).unwrap_or_default();
        let limit = |key| Some(limits.get(key)).filter(|&limit| limit > -1);
        Quota {
            path,
            limits: QuotaLimits {
                count: limit(StatsTrack::COUNT),
                bytes: limit(StatsTrack::BYTES),
                count_hard: limit(StatsTrack::COUNT_HARD),
                bytes_hard: limit(StatsTrack::BYTES_HARD),
            },
            usage: track(USAGE).map(|usage| QuotaUsage {
                count: usage.get(StatsTrack::COUNT),
                bytes: usage.get(StatsTrack::BYTES),
            }),
        }
    }

    /// Updates quotas after a create: counts the new znode, and fills it if it is a usage znode.
    pub(crate) fn count_created(&mut self, path: &str, bytes: usize) {
        if let Some(subject) = usage_of(path) {
            self.recount(subject);
        }
        self.add_usage(path, bytes as i64, 1);
    }

    /// Adds to the usage of the quota that applies to `path`. Changes only the usage znode's data,
    /// without a new version or an event: each server does this for itself.
    pub(crate) fn add_usage(&mut self, path: &str, bytes: i64, count: i64) {
        // Most servers have no quotas.
        let Some(subject) = self.quotas.nearest(path) else {
            return;
        };
        let Some(id) = self.find(&format!("{QUOTA}{subject}{USAGE}")) else {
            return;
        };
        let mut usage = StatsTrack::parse(self.arena.data(id));
        for (key, change) in [(StatsTrack::COUNT, count), (StatsTrack::BYTES, bytes)] {
            usage.set(key, usage.get(key).wrapping_add(change));
        }
        let quota = self.find(&format!("{QUOTA}{subject}{LIMITS}"));
        let limits = StatsTrack::parse(quota.and_then(|id| self.arena.data(id)));
        let exceeds = |more: i64, used: &str, hard: &str| {
            let limit = [hard, used].map(|key| limits.get(key));
            let limit = limit.into_iter().find(|&limit| limit > -1);
            more > 0 && limit.is_some_and(|limit| usage.get(used) > limit)
        };
        let exceeded = exceeds(count, StatsTrack::COUNT, StatsTrack::COUNT_HARD)
            || exceeds(bytes, StatsTrack::BYTES, StatsTrack::BYTES_HARD);
        let exceeded = exceeded.then(|| Box::from(subject));
        self.exceeded.extend(exceeded);
        self.store_usage(id, &usage);
    }

    /// Returns the paths of quotas that a create or a setData has exceeded since the last call.
    pub fn take_exceeded_quotas(&mut self) -> BTreeSet<Box<str>> {
        core::mem::take(&mut self.exceeded)
    }

    /// Recounts the usage of all quotas.
    pub(crate) fn recount_all(&mut self) {
        let quotas = core::mem::take(&mut self.quotas);
        for subject in &quotas.0 {
            self.recount(subject);
        }
        self.quotas = quotas;
    }

    fn recount(&mut self, subject: &str) {
        let Some(id) = self.find(&format!("{QUOTA}{subject}{USAGE}")) else {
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
        self.store_usage(id, &usage);
    }

    fn store_usage(&mut self, id: u32, usage: &StatsTrack) {
        self.preserve(id);
        self.replace_data(id, Some(format!("{usage}").as_bytes()));
    }
}

/// The paths that have a quota, which is a limits znode.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Quotas(BTreeSet<Box<str>>);

impl Quotas {
    /// Records a new znode.
    pub(crate) fn created(&mut self, path: &str) {
        if let Some(subject) = limits_of(path) {
            self.0.insert(subject.into());
        }
    }

    /// Records that a znode was deleted.
    pub(crate) fn deleted(&mut self, path: &str) {
        if let Some(subject) = limits_of(path) {
            self.0.remove(subject);
        }
    }

    /// Returns the longest of these paths that is `path` or its ancestor. Deep paths need no more
    /// lookups than flat ones. Between an ancestor and `path`, the order has only paths that begin
    /// with the ancestor. So all ancestors are within the part that `path` shares with the path
    /// before it.
    pub(crate) fn nearest(&self, mut path: &str) -> Option<&str> {
        loop {
            let upto = (Bound::Unbounded, Bound::Included(path));
            let before: &str = self.0.range::<str, _>(upto).next_back()?;
            let pairs = before.bytes().zip(path.bytes());
            let common = pairs.take_while(|(a, b)| a == b).count();
            let is_whole = |path: &str| matches!(path.as_bytes().get(common), None | Some(b'/'));
            if common == before.len() && is_whole(path) {
                return Some(before);
            }
            let end = match is_whole(path) {
                true => common,
                false => path.as_bytes()[..common].iter().rposition(|b| *b == b'/')?,
            };
            path = &path[..end];
        }
    }

    /// Whether no path has a quota.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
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

/// Longest part of a limits or usage znode's data that is read, in bytes. It is read with each
/// change below the quota. All four numbers need 125 bytes at most.
const LONGEST: usize = 256;

/// The numbers in a limits or usage znode's data, by name: `count=5,bytes=10`. Further numbers
/// follow as in `count=5,bytes=10=;byteHardLimit=20;countHardLimit=10`: the stray `=` hides them
/// from parsers of 3.4. Source: `StatsTrack`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatsTrack {
    values: BTreeMap<Box<str>, i64>,
}

impl StatsTrack {
    /// Key for the number of znodes.
    pub const COUNT: &str = "count";
    /// Key for the bytes of data.
    pub const BYTES: &str = "bytes";
    /// Key for the enforced limit on znodes.
    pub const COUNT_HARD: &str = "countHardLimit";
    /// Key for the enforced limit on bytes of data.
    pub const BYTES_HARD: &str = "byteHardLimit";

    /// Parses a znode's data. Clients may write anything there: entries that are not a name with a
    /// number are skipped, and so is everything after the first 256 bytes.
    pub fn parse(data: Option<&[u8]>) -> Self {
        let data = data.unwrap_or_default();
        let text = String::from_utf8_lossy(&data[..data.len().min(LONGEST)]);
        let mut values = BTreeMap::new();
        for pair in text.split([',', ';']) {
            let mut parts = pair.split('=');
            let (Some(key), Some(value)) = (parts.next(), parts.next()) else {
                continue;
            };
            let value = if value.is_empty() { "-1" } else { value };
            if let Ok(value) = value.parse() {
                values.insert(key.into(), value);
            }
        }
        Self { values }
    }

    /// Returns a number; -1 if it is missing.
    pub fn get(&self, key: &str) -> i64 {
        self.values.get(key).copied().unwrap_or(-1)
    }

    /// Sets a number.
    pub fn set(&mut self, key: &str, value: i64) {
        self.values.insert(key.into(), value);
    }
}

/// Writes count and bytes first, even if missing, then the others in order of their names.
impl fmt::Display for StatsTrack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "count={},bytes={}",
            self.get(Self::COUNT),
            self.get(Self::BYTES)
        )?;
        let rest = self.values.iter();
        let rest = rest.filter(|(key, _)| !matches!(&***key, Self::COUNT | Self::BYTES));
        for (n, (key, value)) in rest.enumerate() {
            if n == 0 {
                f.write_char('=')?;
            }
            write!(f, ";{key}={value}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn texts() {
        for (text, written) in [
            ("", "count=-1,bytes=-1"),
            ("count=5,bytes=10", "count=5,bytes=10"),
            ("bytes=10,count=5", "count=5,bytes=10"),
            ("count=,bytes=10", "count=-1,bytes=10"),
            (
                "count=1,bytes=2=;countHardLimit=10;byteHardLimit=20",
                "count=1,bytes=2=;byteHardLimit=20;countHardLimit=10",
            ),
            ("count=1;;bytes=2,", "count=1,bytes=2"),
            ("count=x,bytes=2", "count=-1,bytes=2"),
            ("nonsense", "count=-1,bytes=-1"),
            ("zebra=1", "count=-1,bytes=-1=;zebra=1"),
        ] {
            let track = StatsTrack::parse(Some(text.as_bytes()));
            assert_eq!(track.to_string(), written, "{text}");
        }
        assert_eq!(StatsTrack::parse(None), StatsTrack::default());
        assert_eq!(
            StatsTrack::parse(Some(b"\xff=\xff,count=3")).get("count"),
            3
        );
    }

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

    #[test]
    fn the_nearest_ancestor_counts() {
        let mut quotas = Quotas::default();
        assert_eq!(quotas.nearest("/a"), None);
        for path in ["/a", "/a/b/c"] {
            quotas.created(&format!("{QUOTA}{path}{LIMITS}"));
        }
        for (path, expected) in [
            ("/a", Some("/a")),
            ("/a/b", Some("/a")),
            ("/a/b/c", Some("/a/b/c")),
            ("/a/b/c/d", Some("/a/b/c")),
            ("/ab", None),
            ("/", None),
            ("", None),
        ] {
            assert_eq!(quotas.nearest(path), expected, "{path}");
        }
        // Add paths that sort next to each other but are not related.
        for path in ["/a/b-c", "/a/b/c/d/e", "/a/b/ca"] {
            quotas.created(&format!("{QUOTA}{path}{LIMITS}"));
        }
        for (path, expected) in [
            ("/a/b/x", Some("/a")),
            ("/a/b/d/x", Some("/a")),
            ("/a/b/c/d/f/g", Some("/a/b/c")),
            ("/a/b/c/d/e/f", Some("/a/b/c/d/e")),
            ("/a/b/c/d/ef", Some("/a/b/c")),
            ("/a/b/cab", Some("/a")),
            ("/a/é", Some("/a")),
            ("/b", None),
        ] {
            assert_eq!(quotas.nearest(path), expected, "{path}");
        }
        quotas.deleted(&format!("{QUOTA}/a/b/c{LIMITS}"));
        assert_eq!(quotas.nearest("/a/b/c"), Some("/a"));
    }
}
