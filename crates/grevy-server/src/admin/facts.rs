//! Commands that return facts, with ZooKeeper's keys. Source: the classes in `Commands`.

use super::reply::Facts;
use crate::config::Metrics;
use crate::inspect::config_text;
use crate::inspect::connections::{self, ConnectionReport};
use crate::inspect::ensemble::{self, LeaderReport};
use crate::inspect::server;
use crate::inspect::sessions::Tracked;
use crate::inspect::settings::Settings;
use crate::inspect::{directories, environment, limits, load, metrics, sessions, watches};
use crate::metrics::Number;
use crate::parts::Parts;
use crate::version;
use grevy_proto::SessionId;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::sync::atomic::Ordering::Relaxed;

/// The version of the tree's digest (`DigestCalculator`).
const DIGEST_VERSION: u32 = 2;
/// The value for a size that is not measured.
const NO_SIZE: i64 = -1;

/// The query of a request: names with values, without decoding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub(super) fn parse(text: &str) -> Self {
        let pairs = text.split('&').filter(|pair| !pair.is_empty());
        let split = |pair: &str| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (name.to_owned(), value.to_owned())
        };
        Self(pairs.map(split).collect())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// Returns the first value of this name.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the first value of this name, with `%20` and the like decoded.
    pub(super) fn text(&self, name: &str) -> Result<Option<String>, String> {
        let decode = |text| decoded(text).ok_or_else(|| format!("{name} is not valid UTF-8"));
        self.get(name).map(decode).transpose()
    }

    /// Returns the decoded path of a znode.
    pub(super) fn path(&self, name: &str) -> Result<Option<String>, String> {
        match self.text(name)? {
            Some(path) if !path.starts_with('/') => Err(format!("{name} must begin with a slash")),
            path => Ok(path),
        }
    }
}

/// Decodes a text in a URL; `None` if it is not valid UTF-8.
fn decoded(text: &str) -> Option<String> {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        rest = after;
        let code = after.get(..2).filter(|_| *first == b'%');
        let code = code.and_then(|code| str::from_utf8(code).ok());
        match code.and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(byte) => {
                bytes.push(byte);
                rest = &after[2..];
            }
            None => bytes.push(*first),
        }
    }
    String::from_utf8(bytes).ok()
}

pub(super) fn object(value: Value) -> Facts {
    match value {
        Value::Object(facts) => facts,
        _ => Facts::new(),
    }
}

pub(super) fn nothing(_: &Parts, _: &Query) -> Facts {
    Facts::new()
}

pub(super) fn configuration(parts: &Parts, _: &Query) -> Facts {
    let settings = Settings::of(&parts.config, parts.serving.client_port.wanted().as_ref());
    object(json!({
        "client_port": settings.client_port,
        "data_dir": settings.data_dir.display().to_string(),
        "data_log_dir": settings.data_log_dir.display().to_string(),
        "tick_time": settings.tick_time,
        "max_client_cnxns": settings.max_client_cnxns,
        "min_session_timeout": settings.min_session_timeout,
        "max_session_timeout": settings.max_session_timeout,
        "server_id": settings.server_id,
        "client_port_listen_backlog": settings.backlog,
    }))
}

pub(super) fn connections(parts: &Parts, query: &Query) -> Facts {
    let mut all = connections::all(parts);
    let total = all.len();
    let most = query.get("most").and_then(|most| most.parse().ok());
    if let Some(most) = most {
        all.sort_by_key(|it| Reverse((it.queued, it.stats.received)));
        all.truncate(most);
    }
    let mut facts = by_port(&all, detailed);
    if most.is_some() {
        facts.insert("total".to_owned(), total.into());
    }
    facts
}

/// Describes connections, those at the port for TLS alone apart from the others.
fn by_port(all: &[ConnectionReport], describe: impl Fn(&ConnectionReport) -> Value) -> Facts {
    let at = |is_secure| -> Vec<Value> {
        let here = all.iter().filter(|it| it.is_at_secure_port == is_secure);
        here.map(&describe).collect()
    };
    object(json!({ "connections": at(false), "secure_connections": at(true) }))
}

fn detailed(connection: &ConnectionReport) -> Value {
    let mut facts = brief(connection);
    let stats = &connection.stats;
    let more = json!({
        "session_id": connection.session.unwrap_or(SessionId::NONE).0,
        "last_operation": connection.last_operation(),
        "established": connection.established_ms,
        "session_timeout": u64::try_from(connection.timeout.as_millis()).unwrap_or(u64::MAX),
        "last_cxid": connection.last_cxid(),
        "last_zxid": connection.last_zxid(),
        "last_response_time": stats.last_response.millis(),
        "last_latency": stats.last_latency / 1000,
        "min_latency": stats.min_latency / 1000,
        "avg_latency": connection.avg_latency_ms(),
        "max_latency": connection.max_latency_ms(),
    });
    facts.extend(object(more));
    Value::Object(facts)
}

fn brief(connection: &ConnectionReport) -> Facts {
    object(json!({
        "remote_socket_address": connection.address_text(),
        "interest_ops": connection.interest_ops(),
        "outstanding_requests": connection.queued,
        "packets_received": connection.stats.received,
        "packets_sent": connection.stats.sent,
    }))
}

pub(super) fn connection_stat_reset(parts: &Parts, _: &Query) -> Facts {
    connections::reset(parts);
    Facts::new()
}

pub(super) fn dirs(parts: &Parts, _: &Query) -> Facts {
    object(json!({
        "datadir_size": directories::size(&directories::snapshots(&parts.config)),
        "logdir_size": directories::size(&directories::log(&parts.config)),
    }))
}

pub(super) fn dump(parts: &Parts, _: &Query) -> Facts {
    let expiries = match sessions::tracked(parts) {
        Tracked::Expiring(expiries, _) => expiries,
        Tracked::Known(_) => Vec::new(),
    };
    let expiries: Facts = expiries
        .into_iter()
        .map(|expiry| {
            let sessions: Vec<i64> = expiry.sessions.iter().map(|session| session.0).collect();
            (expiry.at.millis().to_string(), sessions.into())
        })
        .collect();
    let ephemerals = match sessions::ephemerals_if_room(parts) {
        Ok(ephemerals) => by_session(ephemerals),
        Err(refusal) => return only("error", refusal.to_string()),
    };
    let mut facts = only("expiry_time_to_session_ids", expiries);
    facts.insert("session_id_to_ephemeral_paths".into(), ephemerals.into());
    facts
}

/// Returns a single fact. `json!` would copy the value, which may take up hundreds of megabytes.
fn only(key: &str, value: impl Into<Value>) -> Facts {
    Facts::from_iter([(key.to_owned(), value.into())])
}

fn by_session(paths: Vec<(SessionId, Vec<String>)>) -> Facts {
    let entry = |(session, paths): (SessionId, Vec<String>)| (session.0.to_string(), paths.into());
    paths.into_iter().map(entry).collect()
}

pub(super) fn environment(_: &Parts, _: &Query) -> Facts {
    let entries = environment::entries().into_iter();
    entries
        .map(|(key, value)| (key.to_owned(), value.into()))
        .collect()
}

pub(super) fn get_trace_mask(parts: &Parts, _: &Query) -> Facts {
    object(json!({ "tracemask": parts.trace_mask.load(Relaxed) }))
}

pub(super) fn set_trace_mask(parts: &Parts, query: &Query) -> Facts {
    let wrong = "setTraceMask requires long traceMask argument";
    let Some(text) = query.get("traceMask") else {
        return object(json!({ "error": wrong }));
    };
    let Ok(mask) = text.parse::<i64>() else {
        return object(json!({ "error": format!("{wrong}, got {text}") }));
    };
    parts.trace_mask.store(mask, Relaxed);
    object(json!({ "tracemask": mask }))
}

pub(super) fn hash(parts: &Parts, _: &Query) -> Facts {
    let digests = parts.driver.look_at_node(|node| node.digests().to_vec());
    let digests: Vec<Value> = digests
        .into_iter()
        .map(|(zxid, digest)| {
            json!({ "zxid": zxid.0, "digest_version": DIGEST_VERSION, "digest": digest })
        })
        .collect();
    object(json!({ "digests": digests }))
}

pub(super) fn initial_configuration(parts: &Parts, _: &Query) -> Facts {
    object(json!({ "initial_configuration": config_text::masked(&parts.initial_text) }))
}

pub(super) fn is_read_only(parts: &Parts, _: &Query) -> Facts {
    object(json!({ "read_only": server::is_read_only(parts) }))
}

pub(super) fn last_snapshot(parts: &Parts, _: &Query) -> Facts {
    let newest = parts.storage.snapshots.outcome().newest;
    let (zxid, timestamp) = newest.map_or((-1, -1), |s| (s.zxid.0, s.wall_ms / 1000));
    object(json!({ "zxid": format!("{zxid:x}"), "timestamp": timestamp }))
}

pub(super) fn limits(parts: &Parts, _: &Query) -> Facts {
    let limits = limits::all(parts);
    let limits: Vec<Value> = limits
        .iter()
        .map(|limit| {
            json!({
                "limit": limit.name,
                "used": limit.used,
                "most": limit.most,
                "unit": limit.unit,
                "percent": limit.percent(),
                "near": limit.is_near,
                "where": limit.place,
                "advice": limit.advice,
            })
        })
        .collect();
    object(json!({ "limits": limits }))
}

pub(super) fn load(parts: &Parts, _: &Query) -> Facts {
    load::traffic(parts)
}

pub(super) fn slow_requests(parts: &Parts, _: &Query) -> Facts {
    object(json!({ "slow_requests": load::slow_requests(parts) }))
}

pub(super) fn monitor(parts: &Parts, _: &Query) -> Facts {
    let mut facts = object(json!({ "version": version::full() }));
    for (name, value) in server::states(parts) {
        // Java writes numbers without quotes.
        let number = value.parse::<i64>().map(Value::from);
        facts.insert(name.to_owned(), number.unwrap_or(value.into()));
    }
    if parts.config.administration.metrics == Metrics::Null {
        return facts;
    }
    for (name, number) in metrics::all_numbers(parts) {
        let value = match number {
            Number::Integer(number) => number.into(),
            Number::Float(number) => number.into(),
        };
        facts.insert(name, value);
    }
    if matches!(parts.config.administration.metrics, Metrics::Prometheus(_)) {
        facts.extend(metrics::medians(parts).map(|(name, median)| {
            let median = median.map_or(Value::from("NaN"), Value::from);
            (format!("{name}{{quantile=\"0.5\"}}"), median)
        }));
    }
    facts
}

pub(super) fn server_stats(parts: &Parts, _: &Query) -> Facts {
    let server = server::report(parts);
    let stats = server.stats;
    let sizes = json!({
        "last_buffer_size": NO_SIZE,
        "min_buffer_size": NO_SIZE,
        "max_buffer_size": NO_SIZE,
    });
    let mut facts = object(json!({
        "version": version::full(),
        "read_only": server::is_read_only(parts),
        "server_stats": {
            "packets_sent": stats.sent,
            "packets_received": stats.received,
            "fsync_threshold_exceed_count": parts.storage.slow_syncs.get(),
            "client_response_stats": sizes,
            "data_dir_size": directories::size(&directories::snapshots(&parts.config)),
            "log_dir_size": directories::size(&directories::log(&parts.config)),
            "provider_null": false,
            "last_processed_zxid": server.zxid.0,
            "outstanding_requests": server.outstanding,
            "server_state": server.mode,
            "avg_latency": stats.avg_latency_ms,
            "max_latency": stats.max_latency_ms,
            "min_latency": stats.min_latency_ms,
            "num_alive_client_connections": server.connections,
            "uptime": server.uptime_ms,
            "auth_failed_count": parts.serving.auth_failures.get(),
            "non_mtlsremote_conn_count": 0,
            "non_mtlslocal_conn_count": 0,
        },
        "client_response": sizes,
    }));
    let leader = ensemble::report(parts).and_then(|report| report.leader);
    if let Some(LeaderReport { proposals, .. }) = leader {
        let sizes = json!({
            "last_buffer_size": proposals.last,
            "min_buffer_size": proposals.min,
            "max_buffer_size": proposals.max,
        });
        facts.insert("proposal_stats".to_owned(), sizes);
    }
    facts.insert("node_count".to_owned(), server.znodes.into());
    facts
}

pub(super) fn stats(parts: &Parts, query: &Query) -> Facts {
    let mut facts = server_stats(parts, query);
    let all = connections::all(parts);
    facts.extend(by_port(&all, |connection| brief(connection).into()));
    facts
}

pub(super) fn stat_reset(parts: &Parts, _: &Query) -> Facts {
    server::reset(parts);
    Facts::new()
}

pub(super) fn system_properties(parts: &Parts, _: &Query) -> Facts {
    let all = config_text::system_properties(&parts.initial_text).into_iter();
    all.map(|(name, value)| (name, value.into())).collect()
}

pub(super) fn watch_summary(parts: &Parts, _: &Query) -> Facts {
    let summary = watches::summary(parts);
    object(json!({
        "num_connections": summary.watchers,
        "num_paths": summary.paths,
        "num_total_watches": summary.watches,
    }))
}

pub(super) fn watches(parts: &Parts, _: &Query) -> Facts {
    match watches::by_session_if_room(parts) {
        Ok(sessions) => only("session_id_to_watched_paths", by_session(sessions)),
        Err(refusal) => only("error", refusal.to_string()),
    }
}

pub(super) fn watches_by_path(parts: &Parts, _: &Query) -> Facts {
    let paths = match watches::by_path_if_room(parts) {
        Ok(paths) => paths,
        Err(refusal) => return only("error", refusal.to_string()),
    };
    let paths: Facts = paths
        .into_iter()
        .map(|(path, sessions)| {
            let sessions: Vec<i64> = sessions.iter().map(|session| session.0).collect();
            (path, sessions.into())
        })
        .collect();
    only("path_to_session_ids", paths)
}
