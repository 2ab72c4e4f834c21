//! Translates the configuration into the settings of each part.

use crate::config::{Config, EnsembleNames, Mechanism, MemberSettings};
use crate::peers::Settings;
use crate::peers::quorum::SnapshotSettings;
use crate::storage::options::{compression, field_limit};
use grevy_kerberos::Host;
use grevy_node::NodeConfig;
use grevy_node::auth::{self, AuthConfig, Nonces, SaslConfig};
use grevy_node::dialect::Dialect;
use grevy_proto::ServerId;
use grevy_storage::Store;
use grevy_tree::TreeConfig;
use grevy_zab::{ElectionConfig, Limits, Memberships, PeerConfig, Timing};
use std::sync::Arc;
use std::time::Duration;

/// Number of a standalone server without `myid`, from which the Java server makes its session ids.
const STANDALONE_ID: i64 = 1;

/// Upper bound on the bytes that a transaction adds to its request.
const RECORD_OVERHEAD: usize = 512;

/// The node's settings. `seed`: any number. `secret`: random bytes that nobody can guess. `host`: this
/// server's keys, if clients log in with Kerberos.
pub fn node_config(
    config: &Config,
    seed: u64,
    secret: [u8; 32],
    host: Option<Arc<dyn Host>>,
) -> NodeConfig {
    let limits = &config.limits;
    let types = &config.node_types;
    // With extended types, a first byte of 255 marks owners that are no sessions. Members with such an id are refused.
    let fits = |id: &i64| config.member.is_some() || !types.extended_types || id & 0xff != 0xff;
    let mut node = NodeConfig {
        server_id: ServerId(config.my_id.filter(fits).unwrap_or(STANDALONE_ID)),
        tick: config.timing.tick,
        min_session_timeout: config.timing.min_session_timeout,
        max_session_timeout: config.timing.max_session_timeout,
        auth: auth_config(config, secret, host),
        snap_count: u64::from(config.storage.snap_count),
        snap_size: config.storage.snap_size_limit_bytes,
        reap_interval: types.reaper_interval,
        reap_per_minute: types.reaper_max_per_minute,
        reap_never_used: types.never_used_container_age.unwrap_or(Duration::ZERO),
        max_pending_requests: (limits.outstanding as usize).max(1),
        may_shrink_to_one: !config.ensemble.standalone,
        several_addresses: config.ensemble.multi_address,
        leader_serves: config.ensemble.leader_serves,
        tells_missed_events: config.clients.tells_missed_events,
        audit: config.administration.audit.is_some(),
        eager_acl_check: config.access.eager_acl_check,
        read_only: config.ensemble.read_only_mode,
        local_sessions: config.ensemble.local_sessions,
        upgrade_local_sessions: config.ensemble.local_sessions_upgrading,
        seed,
        ..NodeConfig::default()
    };
    node.prepare.skip_acl = config.access.skip_acl;
    node.prepare.schemes.digest = config.access.digest_enabled;
    node.prepare.schemes.sasl = config.access.sasl;
    node.prepare.schemes.any_sasl_user = config.access.any_sasl_user.as_deref().map(Box::from);
    node.prepare.schemes.x509 = config.access.x509;
    node.prepare.enforce_quota = limits.enforce_quota;
    node.prepare.close_session_paths = config.storage.close_session_paths;
    node.prepare.reconfig = config.ensemble.reconfig;
    node.max_entry = field_limit(config);
    // Every member must be able to accept the longest proposal.
    let extra = (limits.max_buffer_extra as usize).saturating_sub(RECORD_OVERHEAD);
    node.prepare.expansion_bytes = node.prepare.expansion_bytes.min(extra);
    let around = node.prepare.expansion_bytes + RECORD_OVERHEAD;
    let room = node.max_entry.saturating_sub(around);
    node.prepare.request_bytes = room.min(limits.max_buffer as usize);
    let dialect = Dialect::new(types.extended_types, node.prepare.request_bytes);
    node.dialect = config.clients.clickhouse.then_some(dialect);
    node
}

fn auth_config(config: &Config, secret: [u8; 32], host: Option<Arc<dyn Host>>) -> AuthConfig {
    let access = &config.access;
    let required = access.enforced_schemes.iter().flatten();
    AuthConfig {
        digest_enabled: access.digest_enabled,
        digest_algorithm: access.digest_algorithm,
        super_digest: access.super_digest.as_ref().map(|d| d.reveal().to_owned()),
        ensemble_names: match &access.ensemble_names {
            Some(EnsembleNames::OneOf(names)) => Some(names.iter().cloned().collect()),
            Some(EnsembleNames::Any) => Some(Vec::new()),
            None => None,
        },
        required_schemes: required.cloned().collect(),
        sasl: access.logins.as_ref().and_then(|sasl| {
            let mechanism = match &sasl.mechanism {
                Mechanism::DigestMd5(accounts) => auth::Mechanism::DigestMd5(accounts.clone()),
                Mechanism::Kerberos(kerberos) => auth::Mechanism::Kerberos {
                    host: host?,
                    rules: kerberos.rules.clone(),
                },
            };
            Some(Arc::new(SaslConfig {
                mechanism,
                super_users: sasl.super_users.clone(),
                failed_clients_stay: sasl.failed_clients_stay,
                nonces: Nonces::new(secret),
            }))
        }),
    }
}

/// Time that an election waits for better votes once there is a quorum. Source:
/// `FastLeaderElection.finalizeWait`.
const FINALIZE_WAIT: Duration = Duration::from_millis(200);

/// Longest time that empty servers wait for a silent one, which may still be loading its data,
/// before they begin a new ensemble. Some files set `initLimit` to hours.
const LONGEST_BEGIN_WAIT: Duration = Duration::from_secs(20);

/// Settings of a member of an ensemble. `seed`: any number.
pub fn peer_config(config: &Config, member: &MemberSettings, seed: u64) -> PeerConfig {
    let ensemble = &config.ensemble;
    let (init, sync) = (member.init_limit, member.sync_limit);
    PeerConfig {
        id: member.my_id,
        timing: Timing {
            tick: config.timing.tick,
            init,
            sync,
            connect: member.connect_limit,
        },
        limits: Limits {
            epoch_wait: ensemble.epoch_wait,
            snapshots: ensemble.max_snap_syncs as usize,
            diffs: ensemble.max_diff_syncs as usize,
            observer_election_delay: ensemble.observer_election_delay,
            observer_masters: ensemble.observer_master_port.is_some(),
            observer_reconnect_delay: ensemble.observer_reconnect_delay,
            silence: ensemble.peer_timeout,
            seed,
            ..Limits::default()
        },
        election: ElectionConfig {
            min_interval: ensemble.min_notification_interval,
            max_interval: ensemble.max_notification_interval,
            finalize_wait: FINALIZE_WAIT,
            begin_wait: init.min(LONGEST_BEGIN_WAIT),
            reconfig: ensemble.reconfig,
        },
        commit_log: config.storage.commit_log_count as usize,
        always_snapshot: ensemble.force_snapshot_sync,
        read_log: config.storage.snapshot_size_factor >= 0.0,
        reconfig: ensemble.reconfig,
    }
}

/// The members of the ensemble, now and by the last proposal.
pub fn memberships(member: &MemberSettings) -> Memberships {
    let mut memberships = Memberships::new(member.membership.clone());
    if let Some(last_seen) = &member.last_seen {
        memberships.propose(last_seen.clone());
    }
    memberships
}

/// Settings of the ports for other servers.
pub fn peer_settings(config: &Config, member: &MemberSettings) -> Settings {
    let ensemble = &config.ensemble;
    Settings {
        me: member.my_id,
        connect_timeout: ensemble.election_connect_timeout,
        hello_timeout: ensemble.election_read_timeout.unwrap_or(member.sync_limit),
        listen_everywhere: ensemble.listen_on_every_address || member.listens_everywhere(),
        silence: ensemble
            .peer_timeout
            .map_or(member.sync_limit, |limit| limit.min(member.sync_limit)),
        several_addresses: ensemble.multi_address,
        init_limit: member.init_limit,
        connect_pause: ensemble.leader_connect_pause,
        observer_port: ensemble.observer_master_port,
    }
}

/// The place for a leader's snapshots; `tree` has the settings of their trees.
pub fn snapshot_settings(config: &Config, store: &Store, tree: TreeConfig) -> SnapshotSettings {
    SnapshotSettings {
        store: store.clone(),
        compression: compression(config),
        storage: config.storage.clone(),
        tree,
        field_limit: field_limit(config),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Arguments, OnDisk, load};
    use crate::storage::options::log_options;
    use grevy_proto::acl::perms;
    use grevy_proto::{Acl, Id};
    use grevy_tree::permission::AccessList;

    #[test]
    fn sessions_of_a_standalone_server_do_not_look_like_extended_types() {
        let arguments = Arguments::parse(["2181", "/zk", "-Dzookeeper.extendedTypesEnabled=true"]);
        let mut config = load(&arguments, &OnDisk).expect("good").config;
        for (my_id, expected) in [(254, 254), (255, STANDALONE_ID)] {
            config.my_id = Some(my_id);
            let node = node_config(&config, 1, [0; 32], None);
            assert_eq!(node.server_id, ServerId(expected));
        }
    }

    #[test]
    fn lists_for_users_of_a_missing_provider_stay_closed() {
        let list = |scheme| {
            let id = Id::new(scheme, "bob");
            let perms = perms::ALL;
            AccessList::new(vec![Acl { perms, id }], 1)
        };
        let sasl = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        for provider in [sasl, "com.acme.Provider"] {
            let provider = format!("-Dzookeeper.authProvider.1={provider}");
            let arguments = Arguments::parse(["2181", "/zk", &provider]);
            let config = load(&arguments, &OnDisk).expect("good").config;
            let schemes = node_config(&config, 1, [0; 32], None).prepare.schemes;
            let client = [Id::new("ip", "10.0.0.1"), Id::new("digest", "bob:x")];
            for scheme in ["sasl", "acme"] {
                assert!(
                    !schemes.permits(&list(scheme), perms::READ, &client),
                    "{scheme}"
                );
            }
        }
    }

    #[test]
    fn longest_proposal_fits_into_the_log() {
        for (arguments, request, max_entry) in [
            (vec![], 0xf_ffff, 2 * 0xf_ffff),
            (vec!["-Djute.maxbuffer=10000000"], 10_000_000, 20_000_000),
            (
                vec![
                    "-Djute.maxbuffer=4000000",
                    "-Dzookeeper.jute.maxbuffer.extrasize=5000",
                ],
                4_000_000,
                4_005_000,
            ),
            (vec!["-Djute.maxbuffer=1"], 1, 1025),
            (
                vec![
                    "-Djute.maxbuffer=2147483647",
                    "-Dzookeeper.jute.maxbuffer.extrasize=1024",
                ],
                i32::MAX as usize - 1024,
                i32::MAX as usize,
            ),
        ] {
            let all = ["2181", "/zk"].into_iter().chain(arguments.iter().copied());
            let config = load(&Arguments::parse(all), &OnDisk).expect("good").config;
            let node = node_config(&config, 1, [0; 32], None);
            let prepare = &node.prepare;
            assert_eq!(prepare.request_bytes, request, "{arguments:?}");
            assert_eq!(log_options(&config).max_entry, max_entry, "{arguments:?}");
            assert_eq!(node.max_entry, max_entry, "{arguments:?}");
            let longest = prepare.request_bytes + prepare.expansion_bytes + RECORD_OVERHEAD;
            assert!(longest <= max_entry, "{arguments:?}: {longest}");
        }
    }
}
