//! Warnings about exceeded quotas that are not enforced, in the words of the Java server. Source:
//! `ZooKeeperServer.checkQuota`.

use crate::printable::shortened;
use crate::tree_lock::TreeLock;
use grevy_tree::quota::Quota;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use tracing::warn;

/// Shortest time between two warnings about the same limit.
const REPEATED: Duration = Duration::from_secs(60);
/// Most limits to warn about in that time.
const MAX_LIMITS: usize = 64;

/// Times of the latest warnings, by the quota's path and the limit's name.
#[derive(Debug, Default)]
pub struct QuotaWarnings(Mutex<BTreeMap<(Box<str>, &'static str), Instant>>);

impl QuotaWarnings {
    /// Logs each exceeded limit of these quotas, unless that was done a short time ago.
    pub fn tell(&self, exceeded: BTreeSet<Box<str>>, tree: &TreeLock) {
        // One multi may exceed thousands of quotas, and the log's thread calls this function.
        for path in exceeded
            .iter()
            .take_while(|_| self.has_room(Instant::now()))
        {
            // The quota may have been deleted meanwhile.
            let lines = tree.read().quota(path).map(|quota| lines(&quota));
            for (limit, line) in lines.unwrap_or_default() {
                if self.is_news(path, limit, Instant::now()) {
                    warn!("{line}");
                }
            }
        }
    }

    /// Forgets old warnings. Returns whether there may be a further one.
    fn has_room(&self, now: Instant) -> bool {
        let mut told = self.0.lock();
        told.retain(|_, at| now.saturating_duration_since(*at) < REPEATED);
        told.len() < MAX_LIMITS
    }

    fn is_news(&self, path: &str, limit: &'static str, now: Instant) -> bool {
        let has_room = self.has_room(now);
        let (mut told, key) = (self.0.lock(), (path.into(), limit));
        let is_news = has_room && !told.contains_key(&key);
        if is_news {
            told.insert(key, now);
        }
        is_news
    }
}

/// The exceeded limits of the quota, each with its log line. A hard limit takes precedence over a
/// soft one.
fn lines(quota: &Quota<'_>) -> Vec<(&'static str, String)> {
    let Quota {
        path,
        limits,
        usage,
    } = quota;
    let Some(usage) = usage else {
        return Vec::new();
    };
    let path = shortened(path);
    let line = |what: &'static str, name: &str, used: i64, hard: Option<i64>, soft: Option<i64>| {
        let kind = if hard.is_some() { "hard" } else { "soft" };
        let limit = hard.or(soft).filter(|limit| used > *limit)?;
        let text =
            format!("Quota exceeded: {path} [current {what}={used}, {kind}{name}Limit={limit}]");
        Some((what, text))
    };
    let count = line(
        "count",
        "Count",
        usage.count,
        limits.count_hard,
        limits.count,
    );
    let bytes = line(
        "bytes",
        "Byte",
        usage.bytes,
        limits.bytes_hard,
        limits.bytes,
    );
    count.into_iter().chain(bytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_tree::quota::{QuotaLimits, QuotaUsage};

    #[test]
    fn lines_are_those_of_java() {
        let quota = |count, bytes, count_hard| Quota {
            path: "/a",
            limits: QuotaLimits {
                count,
                bytes,
                count_hard,
                bytes_hard: None,
            },
            usage: Some(QuotaUsage {
                count: 3,
                bytes: 20,
            }),
        };
        for (quota, expected) in [
            (quota(Some(3), None, None), &[][..]),
            (
                quota(Some(2), Some(10), None),
                &[
                    "Quota exceeded: /a [current count=3, softCountLimit=2]",
                    "Quota exceeded: /a [current bytes=20, softByteLimit=10]",
                ],
            ),
            (quota(Some(2), None, Some(5)), &[]),
            (
                quota(None, None, Some(1)),
                &["Quota exceeded: /a [current count=3, hardCountLimit=1]"],
            ),
        ] {
            let lines: Vec<String> = lines(&quota).into_iter().map(|(_, line)| line).collect();
            assert_eq!(lines, expected);
        }
    }

    #[test]
    fn each_limit_is_logged_once_a_minute() {
        let warnings = QuotaWarnings::default();
        let start = Instant::now();
        let told = |path: &str, limit, seconds| {
            warnings.is_news(path, limit, start + Duration::from_secs(seconds))
        };
        assert!(told("/a", "count", 0) && !told("/a", "count", 59));
        assert!(told("/a", "bytes", 59) && told("/b", "count", 59));
        assert!(told("/a", "count", 60));
        let others = (0..1000).filter(|n| told(&format!("/{n}"), "count", 61));
        assert_eq!(others.count(), MAX_LIMITS - 3);
        assert!(told("/c", "count", 200));
    }
}
