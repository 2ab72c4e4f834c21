//! Settings of ensembles.

use super::reader::Reader;
use std::time::Duration;

/// Settings of ensembles. They are read even if this server is not in one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnsembleSettings {
    /// Whether the ensemble can be changed while it runs.
    pub reconfig: bool,
    /// Whether a single server runs standalone, and an ensemble can shrink to one.
    pub standalone: bool,
    /// Whether quorum and election ports listen on every address.
    pub listen_on_every_address: bool,
    /// Whether sessions begin as local ones.
    pub local_sessions: bool,
    /// Whether a local session becomes a global one when it needs to.
    pub local_sessions_upgrading: bool,
    /// The port on which followers serve observers.
    pub observer_master_port: Option<u16>,
    /// Whether a server line may name several addresses.
    pub multi_address: bool,
    /// Whether a server without a quorum serves read-only clients.
    pub read_only_mode: bool,
    /// Attempts to bind the election port; `None` for no limit.
    pub election_bind_tries: Option<u32>,
    /// Time limit for connecting to an election port.
    pub election_connect_timeout: Duration,
    /// Time limit for reading from an election port; `None` for the sync limit.
    pub election_read_timeout: Option<Duration>,
    /// The first pause before a notification is repeated.
    pub min_notification_interval: Duration,
    /// The longest pause before a notification is repeated.
    pub max_notification_interval: Duration,
    /// Whether a leader serves clients.
    pub leader_serves: bool,
    /// Time for which a leader waits for a quorum's epochs; `None` for the init limit.
    pub epoch_wait: Option<Duration>,
    /// Pause between two attempts to connect to the leader.
    pub leader_connect_pause: Duration,
    /// Observers that may be sent a snapshot at a time.
    pub max_snap_syncs: u32,
    /// Observers that may be sent a part of the log at a time.
    pub max_diff_syncs: u32,
    /// Whether learners are always sent a snapshot.
    pub force_snapshot_sync: bool,
    /// Whether clients move to servers that have fewer.
    pub balance_clients: bool,
    /// Time for which an observer waits before it connects again.
    pub observer_reconnect_delay: Duration,
    /// Time for which an observer waits before it takes part in an election.
    pub observer_election_delay: Duration,
    /// Time for which another server may be silent, if that is less than the sync limit.
    pub peer_timeout: Option<Duration>,
}

impl EnsembleSettings {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            reconfig: reader.flag("reconfigEnabled"),
            standalone: reader.flag("standaloneEnabled"),
            listen_on_every_address: reader.flag("quorumListenOnAllIPs"),
            local_sessions: reader.flag("localSessionsEnabled"),
            local_sessions_upgrading: reader.flag("localSessionsUpgradingEnabled"),
            observer_master_port: reader.port("observerMasterPort").filter(|&port| port > 0),
            multi_address: reader.flag("multiAddress.enabled"),
            read_only_mode: reader.flag("readonlymode.enabled"),
            election_bind_tries: reader.limit("electionPortBindRetry"),
            election_connect_timeout: reader.duration("cnxTimeout"),
            election_read_timeout: reader
                .time("quorumCnxnTimeoutMs")
                .filter(|time| !time.is_zero()),
            min_notification_interval: reader.duration("fastleader.minNotificationInterval"),
            max_notification_interval: reader.duration("fastleader.maxNotificationInterval"),
            leader_serves: reader.flag("leaderServes"),
            epoch_wait: reader.time("leader.maxTimeToWaitForEpoch"),
            leader_connect_pause: reader.duration("leaderConnectDelayDuringRetryMs"),
            max_snap_syncs: reader.count("leader.maxConcurrentSnapSyncs"),
            max_diff_syncs: reader.count("leader.maxConcurrentDiffSyncs"),
            force_snapshot_sync: reader.flag("forceSnapshotSync"),
            balance_clients: reader.flag("grevy.balanceClients"),
            observer_reconnect_delay: reader.duration("observer.reconnectDelayMs"),
            observer_election_delay: reader.duration("observer.election.DelayMs"),
            peer_timeout: Some(reader.duration("grevy.peerTimeoutMs")).filter(|t| !t.is_zero()),
        }
    }
}
