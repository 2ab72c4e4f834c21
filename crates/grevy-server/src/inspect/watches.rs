//! Watches by session and by path; only data watches, as in ZooKeeper.

use crate::budget::Budget;
use crate::parts::Parts;
use grevy_node::Watches;
use grevy_proto::SessionId;
use grevy_tree::WatcherId;
use grevy_tree::watch::WatchedPaths;
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::time::{Duration, Instant};

/// A report needs about this many bytes for each watch or znode, and this many copies of each path that it lists.
pub(super) const LISTED: u64 = 128;
pub(super) const COPIES: u64 = 3;
/// The system cannot keep to shorter rests.
const SHORTEST_REST: Duration = Duration::from_micros(100);

/// Watched paths with their watchers.
type Copied = BTreeMap<String, Vec<WatcherId>>;

/// The bytes of memory that each kind of report needs.
#[derive(Debug, Clone, Copy, Default)]
struct Needs {
    /// The server stores each path once, and this report repeats the path for each watcher.
    by_session: u64,
    by_path: u64,
}

impl Needs {
    fn of(parts: &Parts) -> Self {
        let mut needs = Self::default();
        look(parts, |paths| {
            for (path, watchers) in paths {
                needs.add(len_in_json(path), watchers.len() as u64);
            }
        });
        needs
    }

    fn add(&mut self, path_len: u64, watchers: u64) {
        self.by_session += watchers * (LISTED + COPIES * path_len);
        self.by_path += watchers * LISTED + COPIES * path_len;
    }

    /// Checks one of the two needs against the budget.
    fn check(self, needed: u64, budget: Budget) -> Result<(), TooLong> {
        let room = budget.watches() as u64;
        let fits_by_path = self.by_path <= room;
        match needed > room {
            true => Err(TooLong {
                needed,
                fits_by_path,
            }),
            false => Ok(()),
        }
    }
}

/// The most bytes of a text in JSON. Watched paths may have any characters.
fn len_in_json(text: &str) -> u64 {
    let len = |byte| match byte {
        ..0x20 => 6,
        b'"' | b'\\' => 2,
        _ => 1,
    };
    text.bytes().map(len).sum()
}

/// The refusal of a report that would need so many bytes of memory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooLong {
    needed: u64,
    fits_by_path: bool,
}

impl fmt::Display for TooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, advice) = match self.fits_by_path {
            true => (" by session", "List them by path instead, with wchp"),
            false => ("", "Count them instead, with wchs"),
        };
        write!(
            f,
            "Listing the watches{kind} needs about {} MiB, more than a quarter of the server's memory. {advice}.",
            self.needed >> 20
        )
    }
}

/// Counts of data watches. Source: `WatchesSummary`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WatchSummary {
    /// The number of connections that watch.
    pub watchers: usize,
    /// The number of watched paths.
    pub paths: usize,
    /// The number of pairs of a connection and a path that it watches.
    pub watches: usize,
}

/// How many watches there are.
pub fn summary(parts: &Parts) -> WatchSummary {
    let mut summary = WatchSummary::default();
    let mut all = HashSet::new();
    look(parts, |paths| {
        summary.paths += paths.len();
        for (_, watchers) in paths {
            summary.watches += watchers.len();
            all.extend(watchers);
        }
    });
    summary.watchers = all.len();
    summary
}

/// The paths that each session watches.
pub fn by_session(parts: &Parts) -> Vec<(SessionId, Vec<String>)> {
    group(copy(parts), parts)
}

/// Like [`by_session`], unless the server might run out of memory.
pub(crate) fn by_session_if_room(parts: &Parts) -> Result<Vec<(SessionId, Vec<String>)>, TooLong> {
    let needs = Needs::of(parts);
    needs.check(needs.by_session, Budget::default())?;
    Ok(by_session(parts))
}

/// Like [`by_path`], unless the server might run out of memory.
pub(crate) fn by_path_if_room(parts: &Parts) -> Result<Vec<(String, Vec<SessionId>)>, TooLong> {
    let needs = Needs::of(parts);
    needs.check(needs.by_path, Budget::default())?;
    Ok(by_path(parts))
}

fn group(by_path: Copied, parts: &Parts) -> Vec<(SessionId, Vec<String>)> {
    let mut by_watcher: BTreeMap<WatcherId, Vec<String>> = BTreeMap::new();
    for (path, watchers) in by_path {
        for watcher in watchers {
            by_watcher.entry(watcher).or_default().push(path.clone());
        }
    }
    let sessions = sessions(parts);
    let of_session = |(watcher, paths)| Some((*sessions.get(&watcher)?, paths));
    by_watcher.into_iter().filter_map(of_session).collect()
}

/// The sessions that watch each path.
pub fn by_path(parts: &Parts) -> Vec<(String, Vec<SessionId>)> {
    let by_path = copy(parts);
    let sessions = sessions(parts);
    let of_sessions = |(path, watchers): (String, Vec<WatcherId>)| {
        let watchers = watchers.iter();
        (
            path,
            watchers.filter_map(|w| sessions.get(w).copied()).collect(),
        )
    };
    by_path.into_iter().map(of_sessions).collect()
}

/// All watched paths with their watchers, in ascending order.
fn copy(parts: &Parts) -> Copied {
    let mut all = BTreeMap::new();
    look(parts, |paths| {
        let paths = paths.into_iter();
        all.extend(paths.map(|(path, watchers)| (path.to_owned(), watchers)));
    });
    all
}

/// Looks at all watched paths, and rests half of the time. Otherwise, a request that sets many watches would wait for each
/// of its turns at the lock, and all writes behind that request.
fn look(parts: &Parts, mut see: impl FnMut(WatchedPaths<'_>)) {
    let (mut place, mut worked) = (0, Duration::ZERO);
    loop {
        let tree = parts.tree.read();
        let took = parts.watches.with(|table| {
            let start = Instant::now();
            table.report_from(&mut place).map(&mut see)?;
            Some(start.elapsed())
        });
        drop(tree);
        let Some(took) = took else { return };
        worked += took;
        if worked >= SHORTEST_REST {
            std::thread::sleep(std::mem::take(&mut worked));
        }
    }
}

/// The session of each watcher. To be called without the lock of the watches, because connections
/// are locked before them.
fn sessions(parts: &Parts) -> BTreeMap<WatcherId, SessionId> {
    let clients = parts.serving.clients.all().into_iter();
    clients
        .filter_map(|client| {
            let session = client.wire().conn.last_session()?;
            Some((WatcherId(client.id().0), session))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_characters_count_in_full() {
        let path = "/é\u{1}\"\\";
        let quoted = serde_json::to_string(path).unwrap();
        assert_eq!(len_in_json(path) + 2, quoted.len() as u64);
    }

    #[test]
    fn a_report_that_needs_more_than_a_quarter_of_the_memory_is_refused() {
        let mut needs = Needs::default();
        needs.add(100_000, 1000);
        let check = |memory| needs.check(needs.by_session, Budget::of(memory));
        let refusal = check(1 << 30).expect_err("too long");
        assert!(refusal.fits_by_path);
        assert!(refusal.to_string().contains("286 MiB"), "{refusal}");
        for memory in [2 << 30, 0] {
            assert_eq!(check(memory), Ok(()));
        }
    }
}
