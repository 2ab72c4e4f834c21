//! Settings of a node. Each duration and count means the same as the ZooKeeper key that it names.

use crate::auth::AuthConfig;
use crate::dialect::Dialect;
use core::time::Duration;
use grevy_proto::acl::perms;
use grevy_proto::{Id, ServerId};
use grevy_tree::permission::{AccessList, Checker};
use grevy_tree::prepare::PrepareConfig;

/// A node's settings.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// `myid`; 1 for a standalone server without one.
    pub server_id: ServerId,
    /// `tickTime`.
    pub tick: Duration,
    /// `minSessionTimeout`.
    pub min_session_timeout: Duration,
    /// `maxSessionTimeout`.
    pub max_session_timeout: Duration,
    /// Rules for auth packets.
    pub auth: AuthConfig,
    /// Rules for deciding writes.
    pub prepare: PrepareConfig,
    /// Longest transaction that is accepted from a leader, in bytes (`jute.maxbuffer` and its
    /// extra). `prepare` keeps this server's own proposals below it.
    pub max_entry: usize,
    /// Transactions between snapshots: drawn between half this many and this many (`snapCount`).
    pub snap_count: u64,
    /// Bytes of log entries between snapshots, likewise (`snapSizeLimitInKb`); `None`: no limit.
    pub snap_size: Option<u64>,
    /// Time between searches for containers and TTL znodes (`znode.container.checkIntervalMs`).
    pub reap_interval: Duration,
    /// Most of them to delete in a minute (`znode.container.maxPerMinute`).
    pub reap_per_minute: u32,
    /// Age at which a container that never had a child is deleted
    /// (`znode.container.maxNeverUsedIntervalMs`); zero: never.
    pub reap_never_used: Duration,
    /// Unanswered requests of one connection at which reading from it pauses
    /// (`globalOutstandingLimit`).
    pub max_pending_requests: usize,
    /// Bytes of unanswered requests of one connection at which reading from it pauses.
    pub max_pending_bytes: usize,
    /// Bytes of answers waiting to be sent to one client at which reading from it pauses.
    pub output_high_water: usize,
    /// Bytes waiting to be sent to one client at which further output that it may not expect closes
    /// its connection. No multiRead gets a longer answer.
    pub output_limit: usize,
    /// Most watch events that are sent before others may read the tree. Events that connections share count as one for each.
    pub events_at_once: usize,
    /// Whether an ensemble may be left with one voter (`standaloneEnabled=false`).
    pub may_shrink_to_one: bool,
    /// Whether a reconfiguration may give a server several addresses (`multiAddress.enabled`).
    pub several_addresses: bool,
    /// Whether a leader serves clients (`leaderServes`).
    pub leader_serves: bool,
    /// Whether sessions begin as local ones (`localSessionsEnabled`); in an ensemble only.
    pub local_sessions: bool,
    /// Whether a local session becomes a global one when it needs to
    /// (`localSessionsUpgradingEnabled`).
    pub upgrade_local_sessions: bool,
    /// Whether a write without permission is refused before it is passed on
    /// (`zookeeper.enableEagerACLCheck`); in an ensemble only.
    pub eager_acl_check: bool,
    /// Whether every client that comes back gets the events that its persistent watches have missed
    /// (`grevy.tellMissedEvents`). Clients that ask for these get them anyway.
    pub tells_missed_events: bool,
    /// Whether changes are kept for the audit log (`audit.enable`).
    pub audit: bool,
    /// Whether reads are served without a leader (`readonlymode.enabled`); in an ensemble only.
    pub read_only: bool,
    /// Facts about this server for ClickHouse (`grevy.clickhouse`). `None`: it takes the server for a
    /// ZooKeeper.
    pub dialect: Option<Dialect>,
    /// A number that no other run of this server has. Ids of sessions that only this server knows
    /// contain its low 25 bits.
    pub run: u32,
    /// Seed of the node's random numbers, and so of its session ids. Must differ for each start of
    /// the server.
    pub seed: u64,
}

impl Default for NodeConfig {
    /// ZooKeeper's defaults, with a `tickTime` of 2 s.
    fn default() -> Self {
        let tick = Duration::from_secs(2);
        Self {
            server_id: ServerId(1),
            tick,
            min_session_timeout: tick * 2,
            max_session_timeout: tick * 20,
            auth: AuthConfig::default(),
            prepare: PrepareConfig::default(),
            max_entry: 2 * 0xf_ffff,
            snap_count: 100_000,
            snap_size: Some(4 << 30),
            reap_interval: Duration::from_secs(60),
            reap_per_minute: 10_000,
            reap_never_used: Duration::ZERO,
            max_pending_requests: 1000,
            max_pending_bytes: 4 << 20,
            output_high_water: 1 << 20,
            output_limit: 32 << 20,
            events_at_once: 8192,
            may_shrink_to_one: false,
            several_addresses: false,
            leader_serves: true,
            local_sessions: false,
            upgrade_local_sessions: false,
            eager_acl_check: false,
            tells_missed_events: false,
            audit: false,
            read_only: false,
            dialect: None,
            run: 0,
            seed: 0,
        }
    }
}

impl NodeConfig {
    /// Whether the list `acl` grants one of the permissions `perm` to a client with `ids`.
    pub fn permits(&self, acl: &AccessList, perm: i32, ids: &[Id]) -> bool {
        self.prepare.permits(acl, perm, ids)
    }

    /// Whether `acl` lets a client with `ids` read. `checker` serves all such checks with these identities.
    #[inline]
    pub(crate) fn may_read(&self, checker: &Checker, acl: &AccessList, ids: &[Id]) -> bool {
        self.prepare.permits_by(checker, acl, perms::READ, ids)
    }
}
