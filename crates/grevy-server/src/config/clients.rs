//! The client port, session timeouts, and the newer types of nodes.

use std::time::Duration;

use super::endpoint::{Listen, client_host};
use super::keys;
use super::reader::Reader;
use super::tls::Secure;

/// The client port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clients {
    /// The address to listen on; `None` if `clientPort` is not set, as with a port for TLS alone.
    pub listen: Option<Listen>,
    /// The port at which all reads are linearizable (`grevy.linearizableClientPort`).
    pub linearizable: Option<u16>,
    /// Whether all reads are linearizable at the other ports, too (`grevy.linearizableReads`).
    pub linearizable_everywhere: bool,
    /// TLS for clients; `None` if there is none.
    pub secure: Option<Secure>,
    /// Connections that may wait to be accepted.
    pub backlog: u32,
    /// Most connections from one address (`maxClientCnxns`).
    pub per_address_limit: Option<u32>,
    /// Most connections in all (`maxCnxns`).
    pub total_limit: Option<u32>,
    /// Whether to use TCP keep-alive.
    pub keep_alive: bool,
    /// Whether clients that come back get the events that their persistent watches have missed.
    pub tells_missed_events: bool,
    /// Time after which a connection without a session is closed.
    pub sessionless_timeout: Duration,
    /// Whether to speak the dialect of ClickHouse Keeper with ClickHouse.
    pub clickhouse: bool,
}

/// The unit of time, and the bounds of a session's timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The length of a tick; not zero.
    pub tick: Duration,
    /// The shortest session timeout.
    pub min_session_timeout: Duration,
    /// The longest session timeout; not below the shortest.
    pub max_session_timeout: Duration,
}

/// Containers and TTL nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeTypes {
    /// Whether TTL nodes may be created (`extendedTypesEnabled`).
    pub extended_types: bool,
    /// Whether TTL nodes are marked as ZooKeeper 3.5.3 did.
    pub emulate_353_ttl: bool,
    /// Interval between searches for empty containers and expired TTL nodes.
    pub reaper_interval: Duration,
    /// Most of them to delete in a minute.
    pub reaper_max_per_minute: u32,
    /// Age at which a container that never had a child is deleted.
    pub never_used_container_age: Option<Duration>,
}

impl Clients {
    /// The address for TLS alone.
    pub fn secure_port(&self) -> Option<&Listen> {
        self.secure.as_ref()?.listen.as_ref()
    }

    /// The address at which all reads are linearizable: that of the client port, with another number.
    pub fn linearizable_port(&self) -> Option<Listen> {
        let main = self.listen.as_ref().or(self.secure_port());
        self.linearizable.map(|port| Listen {
            host: main.and_then(|main| main.host.clone()),
            port,
        })
    }

    /// Warns if a port without TLS may be open against the operator's will.
    pub(super) fn warn_of_any_port(&self, reader: &mut Reader<'_>) {
        let is_any = self.listen.as_ref().is_some_and(|it| it.port == 0);
        if is_any && self.secure_port().is_some_and(|it| it.port != 0) {
            reader.warn(
                "clientPort",
                "0 opens any free port, unlike in ZooKeeper up to 3.8; remove the line if all clients are to use secureClientPort",
            );
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let host = client_host(reader, "clientPortAddress");
        let port = reader.port("clientPort");
        if port.is_none() && reader.is_set("clientPortAddress") {
            reader.error(
                "clientPortAddress",
                "is set, but clientPort is not set; add a line clientPort=2181",
            );
        }
        Clients {
            listen: port.map(|port| Listen { host, port }),
            linearizable: reader.port("grevy.linearizableClientPort"),
            linearizable_everywhere: reader.flag("grevy.linearizableReads"),
            secure: Secure::read(reader, port),
            backlog: reader
                .limit("clientPortListenBacklog")
                .unwrap_or_else(default_backlog),
            per_address_limit: reader.limit("maxClientCnxns"),
            total_limit: reader.limit("maxCnxns"),
            keep_alive: reader.flag("clientTcpKeepAlive"),
            tells_missed_events: reader.flag("grevy.tellMissedEvents"),
            sessionless_timeout: reader.duration("nio.sessionlessCnxnTimeout"),
            clickhouse: reader.flag("grevy.clickhouse"),
        }
    }
}

/// The value for which -1 stands.
fn default_backlog() -> u32 {
    keys::find("clientPortListenBacklog")
        .and_then(|key| key.default.value()?.parse().ok())
        .unwrap_or(u32::MAX)
}

impl Timing {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let tick = reader.duration("tickTime");
        let min = reader.time("minSessionTimeout").unwrap_or(tick * 2);
        let max = reader.time("maxSessionTimeout").unwrap_or(tick * 20);
        if min > max {
            let at = ["minSessionTimeout", "maxSessionTimeout"];
            let at = if reader.is_set(at[0]) { at[0] } else { at[1] };
            reader.error(
                at,
                format!(
                    "minSessionTimeout ({} ms, by default 2 ticks) must not be larger than \
                     maxSessionTimeout ({} ms, by default 20 ticks); set both",
                    min.as_millis(),
                    max.as_millis()
                ),
            );
        }
        Timing {
            tick,
            min_session_timeout: min,
            max_session_timeout: max,
        }
    }
}

impl NodeTypes {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let never_used = reader.duration("znode.container.maxNeverUsedIntervalMs");
        NodeTypes {
            extended_types: reader.flag("extendedTypesEnabled"),
            emulate_353_ttl: reader.flag("emulate353TTLNodes"),
            reaper_interval: reader.duration("znode.container.checkIntervalMs"),
            reaper_max_per_minute: reader.count("znode.container.maxPerMinute"),
            never_used_container_age: Some(never_used).filter(|age| !age.is_zero()),
        }
    }
}
