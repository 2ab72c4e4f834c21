//! Watches by session and by path; only data watches, as in ZooKeeper.

use crate::parts::Parts;
use grevy_node::Watches;
use grevy_proto::SessionId;
use grevy_tree::WatcherId;
use grevy_tree::watch::WatchedPaths;
use std::collections::{BTreeMap, HashSet};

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
    let mut by_watcher: BTreeMap<WatcherId, Vec<String>> = BTreeMap::new();
    for (path, watchers) in copy(parts) {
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
fn copy(parts: &Parts) -> BTreeMap<String, Vec<WatcherId>> {
    let mut all = BTreeMap::new();
    look(parts, |paths| {
        let paths = paths.into_iter();
        all.extend(paths.map(|(path, watchers)| (path.to_owned(), watchers)));
    });
    all
}

/// Looks at all watched paths. Others have their turn with the tree after some of them.
fn look(parts: &Parts, mut see: impl FnMut(WatchedPaths<'_>)) {
    let mut place = 0;
    loop {
        let _tree = parts.tree.read();
        let seen = parts
            .watches
            .with(|table| table.report_from(&mut place).map(&mut see));
        if seen.is_none() {
            return;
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
