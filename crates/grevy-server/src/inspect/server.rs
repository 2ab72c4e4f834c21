//! The server as a whole. Source: `ServerStats`.

use super::ensemble;
use crate::parts::Parts;
use crate::stats::Snapshot;
use grevy_node::{Part, Status};
use grevy_proto::Zxid;

/// The server at one time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ServerReport {
    /// Its mode: `leader`, `follower`, `observer` or `standalone`; `read-only` or `looking` while
    /// it has no leader.
    pub mode: &'static str,
    /// Frames and latency.
    pub stats: Snapshot,
    /// Open client connections.
    pub connections: usize,
    /// Requests that are not answered yet: accepted ones, and one for each connection that waits in line.
    pub outstanding: usize,
    /// The last transaction that was applied.
    pub zxid: Zxid,
    /// Number of znodes, as the Java server counts.
    pub znodes: usize,
    /// How long it has run, in ms.
    pub uptime_ms: u64,
}

/// The server now.
pub fn report(parts: &Parts) -> ServerReport {
    let (mode, outstanding) = parts
        .driver
        .look_at_node(|node| (node.role(), node.outstanding()));
    let (zxid, znodes) = {
        let tree = parts.tree.read();
        (tree.last_zxid(), tree.znode_count())
    };
    ServerReport {
        mode,
        stats: parts.stats.snapshot(),
        connections: parts.serving.clients.len(),
        outstanding: outstanding + parts.serving.writers_in_line(),
        zxid,
        znodes,
        uptime_ms: parts.clock.time().millis(),
    }
}

/// The server's role and the number of its clients, or the reason why it does not serve. One line.
pub fn summary(parts: &Parts) -> String {
    let told = match parts.driver.not_serving() {
        Some(why) => format!("not serving: {why}"),
        None => {
            let server = report(parts);
            format!("{}; {} connections", server.mode, server.connections)
        }
    };
    told.replace('\n', " ")
}

/// Resets the server's counters (`srst`).
pub fn reset(parts: &Parts) {
    parts.stats.reset();
    parts.metrics.reset();
    parts.last_minute.reset();
}

/// Whether the server has no leader, and serves clients that accept a read-only server.
pub fn is_read_only(parts: &Parts) -> bool {
    parts
        .driver
        .look_at_node(|node| node.status() == Status::ReadOnly)
}

/// The values of `mntr` that are not numbers, by ZooKeeper's names. Source: `dumpMonitorValues`.
pub fn states(parts: &Parts) -> Vec<(&'static str, String)> {
    let role = parts.driver.look_at_node(grevy_node::Node::role);
    let mut states = vec![("server_state", role.to_owned())];
    if let Some(report) = ensemble::report(parts) {
        states.push(("peer_state", report.peer_state()));
        if let (Part::Observing { .. }, Some(master)) = (&report.part, report.master) {
            states.push(("observer_master_id", master.0.to_string()));
        }
        // ClickHouse and its operator know a leader by this.
        if parts.config.clients.clickhouse && report.leader.is_some() {
            states.push(("followers", report.followers().to_string()));
        }
    }
    states
}
