//! Gauges, whose values are looked up for each request. Source: `ZooKeeperServer.registerMetrics`.

use crate::inspect::ensemble::{self, EnsembleReport, LeaderReport};
use crate::inspect::limits::{self, Limit};
use crate::metrics::{Info, Kind, Row, Value, process};
use crate::parts::Parts;
use crate::stats::Snapshot;
use grevy_node::Watches;
use grevy_tls::Tls;
use grevy_tree::{Quota, QuotaLimits, QuotaUsage};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

/// The numbers of a server at one time.
#[derive(Default)]
pub struct Seen {
    stats: Snapshot,
    connections: usize,
    outstanding: usize,
    uptime_ms: u64,
    znodes: usize,
    watches: usize,
    ephemerals: usize,
    data_size: i64,
    sessions: usize,
    local_sessions: usize,
    handshakes: usize,
    auth_failures: u64,
    disk_stalled_ms: u64,
}

const fn gauge<T, V>(name: &'static str, about: &'static str, read: fn(&T) -> V) -> Row<T, V> {
    let kind = Kind::Gauge;
    let info = Info { name, kind, about };
    Row { info, read }
}

const fn set(
    name: &'static str,
    about: &'static str,
    read: fn(&Quota<'_>) -> Option<i64>,
) -> QuotaRow {
    let kind = Kind::GaugeSet;
    let info = Info { name, kind, about };
    QuotaRow { info, read }
}

/// The gauges, in the order of the output.
pub const GAUGES: &[Row<Seen>] = &[
    gauge(
        "avg_latency",
        "Average latency of requests since the start or the last `srst`, in ms.",
        |s| Value::Float(s.stats.avg_latency_ms),
    ),
    gauge(
        "max_latency",
        "Greatest latency of a request, in ms.",
        |s| Value::integer(s.stats.max_latency_ms),
    ),
    gauge("min_latency", "Least latency of a request, in ms.", |s| {
        Value::integer(s.stats.min_latency_ms)
    }),
    gauge("packets_received", "Frames received from clients.", |s| {
        Value::integer(s.stats.received)
    }),
    gauge(
        "packets_sent",
        "Frames sent to clients, including events.",
        |s| Value::integer(s.stats.sent),
    ),
    gauge("num_alive_connections", "Open client connections.", |s| {
        Value::integer(s.connections)
    }),
    gauge(
        "outstanding_requests",
        "Requests that are not answered yet.",
        |s| Value::integer(s.outstanding),
    ),
    gauge("uptime", "Time since the start, in ms.", |s| {
        Value::integer(s.uptime_ms)
    }),
    gauge(
        "znode_count",
        "Znodes; the root counts twice, as in ZooKeeper.",
        |s| Value::integer(s.znodes),
    ),
    gauge(
        "watch_count",
        "Watches; those for data and those for children count separately.",
        |s| Value::integer(s.watches),
    ),
    gauge("ephemerals_count", "Ephemeral znodes.", |s| {
        Value::integer(s.ephemerals)
    }),
    gauge(
        "approximate_data_size",
        "Size of all paths and data, in bytes.",
        |s| Value::Integer(s.data_size),
    ),
    gauge("global_sessions", "Sessions of the ensemble.", |s| {
        Value::integer(s.sessions)
    }),
    gauge(
        "local_sessions",
        "Sessions that only this server knows (`localSessionsEnabled`).",
        |s| Value::integer(s.local_sessions),
    ),
    gauge(
        "open_file_descriptor_count",
        "Open files and sockets; -1 if unknown.",
        |_| Value::Integer(process::open_files()),
    ),
    gauge(
        "max_file_descriptor_count",
        "Limit of open files and sockets; -1 if unknown.",
        |_| Value::Integer(process::max_open_files()),
    ),
    gauge(
        "connection_drop_probability",
        "Probability that a new connection is dropped; always 0.",
        |_| Value::Float(0.0),
    ),
    gauge(
        "last_client_response_size",
        "Not measured; always -1.",
        |_| Value::Integer(-1),
    ),
    gauge(
        "max_client_response_size",
        "Not measured; always -1.",
        |_| Value::Integer(-1),
    ),
    gauge(
        "min_client_response_size",
        "Not measured; always -1.",
        |_| Value::Integer(-1),
    ),
    gauge(
        "outstanding_tls_handshake",
        "TLS handshakes with clients in progress.",
        |s| Value::integer(s.handshakes),
    ),
    gauge(
        "auth_failed_count",
        "Connections closed because authentication failed.",
        |s| Value::integer(s.auth_failures),
    ),
    gauge(
        "non_mtls_remote_conn_count",
        "Connections without TLS from other machines; always 0.",
        |_| Value::Integer(0),
    ),
    gauge(
        "non_mtls_local_conn_count",
        "Connections without TLS from this machine; always 0.",
        |_| Value::Integer(0),
    ),
    gauge(
        "disk_stalled_ms",
        "Time for which the disk has finished no write of the log, the epochs or a snapshot, in ms.",
        |s| Value::integer(s.disk_stalled_ms),
    ),
];

/// A number that is summed up over the quotas below each topmost znode.
pub struct QuotaRow {
    /// The description of the metric.
    pub info: Info,
    /// Reads the number of one quota, if that is known.
    read: fn(&Quota<'_>) -> Option<i64>,
}

/// The sets of gauges, in the order of the output. A missing limit counts as -1. Source:
/// `QuotaMetricsUtils`.
pub const GAUGE_SETS: &[QuotaRow] = &[
    set(
        "quota_count_limit_per_namespace",
        "Znodes that quotas allow.",
        |quota| Some(quota.limits.count_hard.or(quota.limits.count).unwrap_or(-1)),
    ),
    set(
        "quota_bytes_limit_per_namespace",
        "Bytes of data that quotas allow.",
        |quota| Some(quota.limits.bytes_hard.or(quota.limits.bytes).unwrap_or(-1)),
    ),
    set(
        "quota_count_usage_per_namespace",
        "Znodes below quotas.",
        |quota| quota.usage.map(|usage| usage.count),
    ),
    set(
        "quota_bytes_usage_per_namespace",
        "Bytes of data below quotas.",
        |quota| quota.usage.map(|usage| usage.bytes),
    ),
];

/// The gauges of an ensemble's member, in the order of the output. A server has only those whose
/// reader returns a value. Source: `QuorumZooKeeperServer.registerMetrics`,
/// `LeaderZooKeeperServer.registerMetrics`.
pub const ENSEMBLE_GAUGES: &[Row<EnsembleReport, Option<Value>>] = &[
    gauge("quorum_size", "Voters in the ensemble.", |report| {
        Some(Value::integer(report.quorum_size))
    }),
    gauge(
        "synced_observers",
        "Observers that are up to date.",
        |report| {
            let serves = report.serves_observers;
            serves.then(|| Value::integer(report.synced_observers()))
        },
    ),
    gauge("learners", "Servers connected to this leader.", |report| {
        of_leader(report, |_| Value::integer(report.learners.len()))
    }),
    gauge(
        "synced_followers",
        "Followers that are up to date.",
        |report| of_leader(report, |_| Value::integer(report.synced_followers())),
    ),
    gauge(
        "synced_non_voting_followers",
        "Followers that are up to date and do not vote.",
        |report| {
            of_leader(report, |_| {
                Value::integer(report.synced_non_voting_followers())
            })
        },
    ),
    gauge(
        "pending_syncs",
        "Syncs that wait until a quorum confirms the leader.",
        |report| of_leader(report, |leader| Value::integer(leader.pending_syncs)),
    ),
    gauge(
        "leader_uptime",
        "Time since this server became the leader, in ms.",
        |report| of_leader(report, |leader| Value::integer(leader.uptime_ms)),
    ),
    gauge(
        "last_proposal_size",
        "Size of this leader's last proposal, in bytes; -1 if none.",
        |report| of_leader(report, |leader| Value::Integer(leader.proposals.last)),
    ),
    gauge(
        "max_proposal_size",
        "Size of this leader's largest proposal, in bytes.",
        |report| of_leader(report, |leader| Value::Integer(leader.proposals.max)),
    ),
    gauge(
        "min_proposal_size",
        "Size of this leader's smallest proposal, in bytes.",
        |report| of_leader(report, |leader| Value::Integer(leader.proposals.min)),
    ),
    gauge(
        "sync_is_linearizable",
        "1 if a read behind a sync is never stale; 0 while a ZooKeeper server leads, or nobody.",
        |report| {
            let is_linearizable = report.part.serves() && report.confirms_syncs;
            Some(Value::integer(u8::from(is_linearizable)))
        },
    ),
];

/// Gauges that ZooKeeper does not have. Each exists only where TLS is in use.
pub const TLS_GAUGES: &[Row<Parts, Option<Value>>] = &[
    gauge(
        "client_tls_certificate_seconds_left",
        "Time until the certificate that clients see expires, in seconds; 0 once it has.",
        |parts| seconds_left(parts.serving.tls.as_ref()?),
    ),
    gauge(
        "quorum_tls_certificate_seconds_left",
        "Time until the certificate that other servers see expires, in seconds; 0 once it has.",
        |parts| seconds_left(parts.peer_tls.as_ref()?),
    ),
];

/// Gauges about limits, memory and disks, which ZooKeeper does not have.
pub const LIMIT_GAUGES: [Info; 4] = [
    Info {
        name: "limit_used_percent",
        kind: Kind::NamedGauges,
        about: "Used share of each limit, in percent.",
    },
    Info {
        name: "limit_is_near",
        kind: Kind::NamedGauges,
        about: "1 for each limit that comes near, 0 for the others.",
    },
    Info {
        name: "memory_used_bytes",
        kind: Kind::NamedGauges,
        about: "Memory by its use, in bytes; partly estimated.",
    },
    Info {
        name: "disk_free_bytes",
        kind: Kind::NamedGauges,
        about: "Free space for snapshots and for the log, in bytes.",
    },
];

fn limits(parts: &Parts) -> impl Iterator<Item = (&'static Info, Value)> {
    let all = limits::all(parts);
    let set = |read: fn(&Limit) -> i64| {
        let each = all.iter().map(|limit| (limit.name.to_owned(), read(limit)));
        Value::Set(each.collect())
    };
    let named = |values: Vec<(&'static str, u64)>| {
        let each = values.into_iter();
        let each =
            each.map(|(name, value)| (name.to_owned(), i64::try_from(value).unwrap_or(i64::MAX)));
        Value::Set(each.collect())
    };
    let values = [
        set(|limit| i64::try_from(limit.percent()).unwrap_or(i64::MAX)),
        set(|limit| i64::from(limit.is_near)),
        named(limits::memory(parts)),
        named(limits::free_space(parts)),
    ];
    LIMIT_GAUGES.iter().zip(values)
}

fn seconds_left(tls: &Tls) -> Option<Value> {
    let left = tls.expires()?.duration_since(SystemTime::now());
    Some(Value::integer(left.unwrap_or_default().as_secs()))
}

/// Reads a gauge that only leaders have.
fn of_leader(report: &EnsembleReport, read: impl FnOnce(&LeaderReport) -> Value) -> Option<Value> {
    report.leader.as_ref().map(read)
}

/// Returns the present values of all gauges.
pub fn read(parts: &Parts) -> Vec<(&'static Info, Value)> {
    let mut seen = Seen {
        stats: parts.stats.snapshot(),
        connections: parts.serving.clients.len(),
        uptime_ms: parts.clock.time().millis(),
        handshakes: parts.serving.handshakes.load(Ordering::Relaxed),
        auth_failures: parts.serving.auth_failures.get(),
        disk_stalled_ms: parts.driver.disk_stalled_ms(),
        ..Seen::default()
    };
    parts.driver.look_at_node(|node| {
        seen.outstanding = node.outstanding() + parts.serving.writers_in_line();
        seen.local_sessions = node.local_clock().len();
    });
    // No other lock than that of the watches may be taken while the tree is locked.
    {
        let tree = parts.tree.read();
        seen.znodes = tree.znode_count();
        seen.watches = parts.watches.with(|table| table.count());
        seen.ephemerals = tree.ephemerals_count();
        seen.data_size = tree.approximate_data_size();
        seen.sessions = tree.sessions().len();
    }
    let quotas = copy_quotas(parts);
    let quotas = sum_up(quotas.iter().map(|(path, limits, usage)| Quota {
        path,
        limits: *limits,
        usage: *usage,
    }));
    let gauges = GAUGES.iter().map(|row| (&row.info, (row.read)(&seen)));
    let report = ensemble::report(parts);
    let of_ensemble = report.iter().flat_map(|report| {
        let rows = ENSEMBLE_GAUGES.iter();
        rows.filter_map(|row| Some((&row.info, (row.read)(report)?)))
    });
    let of_tls = TLS_GAUGES.iter();
    let of_tls = of_tls.filter_map(|row| Some((&row.info, (row.read)(parts)?)));
    let gauges = gauges.chain(of_ensemble).chain(quotas);
    gauges.chain(of_tls).chain(limits(parts)).collect()
}

/// Copies all quotas, each with the path of its topmost znode. Others have their turn with the tree after some of them.
fn copy_quotas(parts: &Parts) -> Vec<(String, QuotaLimits, Option<QuotaUsage>)> {
    const AT_ONCE: usize = if cfg!(debug_assertions) { 1 } else { 256 };
    /// A path counts as one more quota for each this many bytes.
    const LONG_PATH: usize = 256;
    let (mut all, mut last) = (Vec::new(), String::new());
    loop {
        let tree = parts.tree.read();
        let (mut quotas, mut count) = (tree.quotas_after(&last), 0);
        while count < AT_ONCE {
            let Some(quota) = quotas.next() else {
                return all;
            };
            count += 1 + quota.path.len() / LONG_PATH;
            let end = quota.path.match_indices('/').nth(1);
            let top = end.map_or(quota.path, |(end, _)| &quota.path[..end]);
            all.push((top.to_owned(), quota.limits, quota.usage));
            quota.path.clone_into(&mut last);
        }
    }
}

/// Sums up the quotas below each topmost znode.
fn sum_up<'a>(quotas: impl Iterator<Item = Quota<'a>>) -> Vec<(&'static Info, Value)> {
    let mut sums = vec![BTreeMap::<String, i64>::new(); GAUGE_SETS.len()];
    for quota in quotas {
        let Some(topmost) = quota.path.split('/').nth(1).filter(|name| !name.is_empty()) else {
            continue;
        };
        for (row, sum) in GAUGE_SETS.iter().zip(&mut sums) {
            if let Some(value) = (row.read)(&quota) {
                let sum = sum.entry(topmost.to_owned()).or_default();
                *sum = sum.saturating_add(value);
            }
        }
    }
    let sums = sums
        .into_iter()
        .map(|sum| Value::Set(sum.into_iter().collect()));
    GAUGE_SETS.iter().map(|row| &row.info).zip(sums).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_add_up_below_each_topmost_znode() {
        let quota = |path, count, count_hard, usage: Option<(i64, i64)>| Quota {
            path,
            limits: QuotaLimits {
                count,
                count_hard,
                ..QuotaLimits::default()
            },
            usage: usage.map(|(count, bytes)| QuotaUsage { count, bytes }),
        };
        let sums = sum_up(
            [
                quota("/a/b", Some(10), None, Some((1, 100))),
                quota("/a/c", Some(10), Some(7), Some((2, 50))),
                quota("/z", None, None, None),
                quota("/", Some(1), None, None),
            ]
            .into_iter(),
        );
        let expected: [(&str, &[(&str, i64)]); 4] = [
            ("quota_count_limit_per_namespace", &[("a", 17), ("z", -1)]),
            ("quota_bytes_limit_per_namespace", &[("a", -2), ("z", -1)]),
            ("quota_count_usage_per_namespace", &[("a", 3)]),
            ("quota_bytes_usage_per_namespace", &[("a", 150)]),
        ];
        for ((info, sum), (name, expected)) in sums.iter().zip(expected) {
            let expected = expected.iter().map(|(key, sum)| ((*key).to_owned(), *sum));
            assert_eq!((info.name, sum), (name, &Value::Set(expected.collect())));
        }
    }
}
