//! Metrics that the server's threads update, by ZooKeeper's names. Source: `ServerMetrics`.

use super::counter::Counter;
use super::info::{Info, Kind};
use super::keyed::{CountsByZnode, SizesByZnode, TimesByServer};
use super::summary::{Sizes, Times};
use super::value::Value;

macro_rules! metric {
    (type counter) => {
        Counter
    };
    (type times) => {
        Times
    };
    (type advanced_times) => {
        Times
    };
    (type times_by_server) => {
        TimesByServer
    };
    (type counts_by_znode) => {
        CountsByZnode
    };
    (type sizes_by_znode) => {
        SizesByZnode
    };
    (type sizes) => {
        Sizes
    };
    (new counter) => {
        Counter::default()
    };
    (new times) => {
        Times::basic()
    };
    (new advanced_times) => {
        Times::advanced()
    };
    (new times_by_server) => {
        TimesByServer::default()
    };
    (new counts_by_znode) => {
        CountsByZnode::default()
    };
    (new sizes_by_znode) => {
        SizesByZnode::default()
    };
    (new sizes) => {
        Sizes::basic()
    };
    (kind counter) => {
        Kind::Counter
    };
    (kind times) => {
        Kind::Summary
    };
    (kind advanced_times) => {
        Kind::AdvancedSummary
    };
    (kind times_by_server) => {
        Kind::SummarySet
    };
    (kind counts_by_znode) => {
        Kind::CounterSet
    };
    (kind sizes_by_znode) => {
        Kind::SummarySet
    };
    (kind sizes) => {
        Kind::Summary
    };
    (read counter $metric:expr) => {
        Value::Integer(i64::try_from($metric.get()).unwrap_or(i64::MAX))
    };
    (read counts_by_znode $metric:expr) => {
        Value::Set($metric.read())
    };
    (read sizes_by_znode $metric:expr) => {
        Value::Distributions($metric.read())
    };
    (read times_by_server $metric:expr) => {
        Value::Distributions($metric.read())
    };
    (read $kind:ident $metric:expr) => {
        Value::Distribution($metric.read())
    };
}

macro_rules! catalog {
    ($($(#[doc = $about:literal])+ $kind:ident $field:ident = $name:literal;)*) => {
        /// Metrics that are updated where the event happens. Each is one or a few atomics. Requests
        /// that are handled together are counted together.
        #[derive(Debug)]
        pub struct ServerMetrics {
            $($(#[doc = $about])+ pub $field: metric!(type $kind),)*
        }

        impl Default for ServerMetrics {
            fn default() -> Self {
                Self { $($field: metric!(new $kind),)* }
            }
        }

        impl ServerMetrics {
            /// Returns the values of all metrics, in the order of [`COUNTED`].
            pub fn read(&self) -> Vec<(&'static Info, Value)> {
                let values = [$(metric!(read $kind self.$field),)*];
                COUNTED.iter().zip(values).collect()
            }

            /// Resets all metrics (`srst`).
            pub fn reset(&self) {
                $(self.$field.reset();)*
            }
        }

        /// The metrics of [`ServerMetrics`].
        pub const COUNTED: &[Info] = &[
            $(Info { name: $name, kind: metric!(kind $kind), about: concat!($($about),+) },)*
        ];
    };
}

catalog! {
    /// Connections refused because the limit of connections was reached.
    counter connections_rejected = "connection_rejected";
    /// Requests to open or resume a session.
    counter connection_requests = "connection_request_count";
    /// Connections that the client closed without closing its session.
    counter connections_dropped = "connection_drop_count";
    /// Long requests that were dropped because they had to wait, and their client hung up.
    counter stale_requests_dropped = "stale_requests_dropped";
    /// Connections closed because the client requested no session in time.
    counter sessionless_connections_expired = "sessionless_connections_expired";
    /// Connections closed because the server was not serving.
    counter connections_not_served = "cnxn_closed_without_zk_server_running";
    /// Connections closed because the client expected another ensemble name.
    counter ensemble_auth_failures = "ensemble_auth_fail";
    /// TLS handshakes with clients that failed.
    counter failed_handshakes = "unsuccessful_handshake";
    /// Connections without TLS at the admin server, if it takes both (`admin.portUnification`).
    counter insecure_admin = "insecure_admin_count";
    /// Requests that took longer than `grevy.slowRequestMs`.
    counter slow_requests = "slow_request_count";
    /// Expired sessions.
    counter sessions_expired = "stale_sessions_expired";
    /// Transactions that this server proposed as a leader or standalone.
    counter proposals = "proposal_count";
    /// Transactions that this server committed as a leader or standalone.
    counter commits = "commit_count";
    /// Time from a transaction's creation by the leader until it was applied here, in ms.
    advanced_times propagation_latency = "propagation_latency";
    /// Transactions handed to the log.
    counter log_entries = "sync_processor_request_queued";
    /// Time to write and sync a batch of log entries, in ms.
    times fsync_time = "fsynctime";
    /// Log entries in each sync.
    sizes batch_size = "sync_processor_batch_size";
    /// Time to write a snapshot, in ms.
    times snapshot_time = "snapshottime";
    /// Snapshots that could not be written.
    counter snapshot_errors = "snapshot_error_count";
    /// Snapshots that the admin server refused because the last one was too recent.
    counter snapshots_rate_limited = "snapshot_rate_limited_count";
    /// Time to restore a backup, in ms.
    times restore_time = "restore_time";
    /// Backups that could not be restored.
    counter restore_errors = "restore_error_count";
    /// Backups that the admin server refused because the last restore was too recent.
    counter restores_rate_limited = "restore_rate_limited_count";
    /// Time to read the data at the start, in ms.
    times startup_load_time = "dbinittime";
    /// Time to read the snapshot at the start, in ms.
    times startup_snapshot_load_time = "startup_snap_load_time";
    /// Time to replay the log at the start, in ms.
    times startup_log_load_time = "startup_txns_load_time";
    /// Transactions replayed at the start.
    sizes startup_log_entries = "startup_txns_loaded";
    /// Times that the tree's digest differed from the one in a transaction or snapshot.
    counter digest_mismatches = "digest_mismatches_count";
    /// Times that this server started to look for a leader.
    counter looking = "looking_count";
    /// Time until a leader was elected, in ms.
    times election_time = "election_time";
    /// Time without service because there was no leader, in ms.
    times unavailable_time = "unavailable_time";
    /// Same as `unavailable_time`, but only if this server became the leader.
    times leader_unavailable_time = "leader_unavailable_time";
    /// Time that this follower took to get the leader's history, in ms.
    times follower_sync_time = "follower_sync_time";
    /// Time that this observer took to get the leader's history, in ms.
    times observer_sync_time = "observer_sync_time";
    /// Learners that this leader brought up to date with transactions.
    counter diffs = "diff_count";
    /// Learners that this leader brought up to date with a snapshot.
    counter snaps = "snap_count";
    /// Learners being sent transactions, sampled whenever a transfer starts or ends.
    sizes inflight_diffs = "inflight_diff_count";
    /// Learners being sent a snapshot, sampled whenever a transfer starts or ends.
    sizes inflight_snaps = "inflight_snap_count";
    /// Sessions that learners asked this leader about.
    counter revalidations = "revalidate_count";
    /// Clients that asked to resume a session.
    counter client_revalidations = "connection_revalidate_count";
    /// Time until a quorum had acknowledged a proposal of this leader, in ms.
    advanced_times quorum_ack_latency = "quorum_ack_latency";
    /// Time until each voter had acknowledged a proposal, by the voter's id, in ms.
    times_by_server ack_latency = "ack_latency";
    /// Time until a proposal was durable on this server, in ms.
    advanced_times ack_creation_latency = "proposal_ack_creation_latency";
    /// Time until a proposal reached this learner, by the servers' clocks, in ms.
    advanced_times proposal_latency = "proposal_latency";
    /// Time until this learner knew of a commit, by the servers' clocks, in ms.
    advanced_times commit_propagation_latency = "commit_propagation_latency";
    /// Proposals that this follower received.
    counter proposals_received = "learner_proposal_received_count";
    /// Commits that this learner received.
    counter commits_received = "learner_commit_received_count";
    /// Clients that watched a created znode, if any did.
    sizes created_watchers = "node_created_watch_count";
    /// Clients that watched a deleted znode, if any did.
    sizes deleted_watchers = "node_deleted_watch_count";
    /// Clients that watched a znode whose data was set, if any did.
    sizes changed_watchers = "node_changed_watch_count";
    /// Clients that watched a znode whose children changed, if any did.
    sizes children_watchers = "node_children_watch_count";
    /// Requests refused by this leader or standalone server because of a quota's hard limit.
    counts_by_znode over_quota = "quota_exceeded_error_per_namespace";
    /// Bytes of each successful write and its answer, by topmost znode, estimated from a sample.
    sizes_by_znode written = "write_per_namespace";
    /// Bytes of each successful read and its answer, by topmost znode, estimated from a sample.
    sizes_by_znode read_bytes = "read_per_namespace";
    /// Created znodes with a time to live.
    counter ttl_created = "ttl_node_created_count";
    /// Deleted znodes with a time to live.
    counter ttl_deleted = "ttl_node_deleted_count";
    /// Errors after which the server cannot serve until it is restarted.
    counter unrecoverable_errors = "unrecoverable_error_count";
}
