//! Writes the answers exactly like ZooKeeper, because scripts parse them. Source:
//! `org.apache.zookeeper.server.command`.

use crate::config::Metrics;
use crate::date::Date;
use crate::ensemble::ProposalSizes;
use crate::inspect::config_text;
use crate::inspect::connections::{self, ConnectionReport};
use crate::inspect::ensemble::LeaderReport;
use crate::inspect::sessions::{Expiry, Tracked};
use crate::inspect::settings::{NO_PORT, Settings};
use crate::inspect::{directories, ensemble, environment, metrics, server, sessions, watches};
use crate::parts::Parts;
use crate::version;
use grevy_proto::SessionId;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Write as _};
use std::net::SocketAddr;

/// The only algorithm that ZooKeeper still has.
const ELECTION_ALGORITHM: u32 = 3;

/// Text with a line feed after each line, like `PrintWriter.println`.
#[derive(Default)]
struct Lines(String);

impl Lines {
    fn line(&mut self, line: impl Display) {
        // Writing into a string cannot fail.
        let _ = writeln!(self.0, "{line}");
    }
}

pub(super) fn srvr(parts: &Parts) -> String {
    let mut lines = Lines::default();
    version_lines(parts, &mut lines);
    server_lines(parts, &mut lines);
    lines.0
}

pub(super) fn stat(parts: &Parts, peer: SocketAddr) -> String {
    let mut lines = Lines::default();
    version_lines(parts, &mut lines);
    lines.line("Clients:");
    for connection in connections::all(parts) {
        lines.line(Brief::new(&connection, peer));
    }
    lines.line("");
    server_lines(parts, &mut lines);
    lines.0
}

fn version_lines(parts: &Parts, lines: &mut Lines) {
    lines.line(format_args!("Zookeeper version: {}", version::full()));
    if server::is_read_only(parts) {
        lines.line("READ-ONLY mode; serving only read-only clients");
    }
}

fn server_lines(parts: &Parts, lines: &mut Lines) {
    let server = server::report(parts);
    let stats = server.stats;
    lines.line(format_args!(
        "Latency min/avg/max: {}/{:?}/{}",
        stats.min_latency_ms, stats.avg_latency_ms, stats.max_latency_ms
    ));
    lines.line(format_args!("Received: {}", stats.received));
    lines.line(format_args!("Sent: {}", stats.sent));
    lines.line(format_args!("Connections: {}", server.connections));
    lines.line(format_args!("Outstanding: {}", server.outstanding));
    lines.line(format_args!("Zxid: {}", server.zxid));
    lines.line(format_args!("Mode: {}", server.mode));
    lines.line(format_args!("Node count: {}", server.znodes));
    let leader = ensemble::report(parts).and_then(|report| report.leader);
    if let Some(LeaderReport { proposals, .. }) = leader {
        let ProposalSizes { last, min, max } = proposals;
        lines.line(format_args!(
            "Proposal sizes last/min/max: {last}/{min}/{max}"
        ));
    }
    // A leader's zxid goes on without its disk, so `may-stop` needs this line.
    if parts.driver.disk_stall().is_some() {
        lines.line(format_args!(
            "Disk stalled ms: {}",
            parts.driver.disk_stalled_ms()
        ));
    }
}

pub(super) fn srst(parts: &Parts) -> String {
    server::reset(parts);
    "Server stats reset.\n".to_owned()
}

pub(super) fn cons(parts: &Parts, peer: SocketAddr) -> String {
    let mut lines = Lines::default();
    for connection in connections::all(parts) {
        lines.line(Detailed(Brief::new(&connection, peer)));
    }
    lines.line("");
    lines.0
}

pub(super) fn crst(parts: &Parts) -> String {
    connections::reset(parts);
    "Connection stats reset.\n".to_owned()
}

/// The short form of a connection.
struct Brief<'a> {
    connection: &'a ConnectionReport,
    /// Whether this connection sent the word. Java no longer reads from it by now, and counts the
    /// word.
    asks: bool,
}

impl<'a> Brief<'a> {
    fn new(connection: &'a ConnectionReport, peer: SocketAddr) -> Self {
        Self {
            connection,
            asks: connection.address == peer,
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let c = self.connection;
        let (ops, received) = match self.asks {
            true => (0, 1),
            false => (c.interest_ops(), c.stats.received),
        };
        let (address, queued, sent) = (c.address_text(), c.queued, c.stats.sent);
        write!(
            f,
            " /{address}[{ops:x}](queued={queued},recved={received},sent={sent}"
        )
    }
}

impl Display for Brief<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f)?;
        f.write_str(")")
    }
}

/// The long form of a connection, if it has a session.
struct Detailed<'a>(Brief<'a>);

impl Display for Detailed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write(f)?;
        let c = self.0.connection;
        if let Some(session) = c.session {
            let (operation, established) = (c.last_operation(), c.established_ms);
            let timeout = c.timeout.as_millis();
            write!(
                f,
                ",sid={session},lop={operation},est={established},to={timeout}"
            )?;
            if c.last_cxid() >= 0 {
                write!(f, ",lcxid=0x{:x}", c.last_cxid())?;
            }
            let stats = &c.stats;
            write!(
                f,
                ",lzxid=0x{:x},lresp={},llat={},minlat={},avglat={},maxlat={}",
                c.last_zxid(),
                stats.last_response.millis(),
                stats.last_latency / 1000,
                stats.min_latency / 1000,
                c.avg_latency_ms(),
                c.max_latency_ms(),
            )?;
        }
        f.write_str(")")
    }
}

pub(super) fn conf(parts: &Parts) -> String {
    let Settings {
        client_port,
        data_dir,
        data_log_dir,
        tick_time,
        max_client_cnxns,
        min_session_timeout,
        max_session_timeout,
        backlog,
        server_id,
        quorum,
    } = Settings::of(&parts.config, parts.serving.client_port.wanted().as_ref());
    let mut lines = Lines::default();
    lines.line(format_args!("clientPort={client_port}"));
    let secure_port = parts.config.clients.secure_port();
    let secure_port = secure_port.map_or(NO_PORT, |listen| listen.port.into());
    lines.line(format_args!("secureClientPort={secure_port}"));
    lines.line(format_args!("dataDir={}", data_dir.display()));
    lines.line(format_args!("dataDirSize={}", directories::size(&data_dir)));
    lines.line(format_args!("dataLogDir={}", data_log_dir.display()));
    lines.line(format_args!(
        "dataLogSize={}",
        directories::size(&data_log_dir)
    ));
    lines.line(format_args!("tickTime={tick_time}"));
    lines.line(format_args!("maxClientCnxns={max_client_cnxns}"));
    lines.line(format_args!("minSessionTimeout={min_session_timeout}"));
    lines.line(format_args!("maxSessionTimeout={max_session_timeout}"));
    lines.line(format_args!("clientPortListenBacklog={backlog}"));
    lines.line(format_args!("serverId={server_id}"));
    if let (Some(settings), Some(report)) = (quorum, ensemble::report(parts)) {
        lines.line(format_args!("initLimit={}", settings.init_limit));
        lines.line(format_args!("syncLimit={}", settings.sync_limit));
        lines.line(format_args!("electionAlg={ELECTION_ALGORITHM}"));
        lines.line(format_args!("electionPort={}", settings.election_ports));
        lines.line(format_args!("quorumPort={}", settings.quorum_ports));
        lines.line(format_args!("peerType={}", settings.peer_type));
        lines.line("membership: ");
        // Java's text has no line feed at the end, either.
        lines.0.push_str(&report.membership.to_string());
    }
    lines.0
}

pub(super) fn dirs(parts: &Parts) -> String {
    let snapshots = directories::size(&directories::snapshots(&parts.config));
    let log = directories::size(&directories::log(&parts.config));
    format!("datadir_size: {snapshots}\nlogdir_size: {log}\n")
}

pub(super) fn dump(parts: &Parts) -> String {
    let mut lines = Lines::default();
    lines.line("SessionTracker dump:");
    let local = sessions::local(parts);
    if let Some((expiries, sessions)) = &local {
        lines.0.push_str("Local ");
        dump_expiries(expiries, *sessions, &mut lines);
    }
    match sessions::tracked(parts) {
        Tracked::Expiring(expiries, sessions) => {
            if local.is_some() {
                lines.0.push_str("Global ");
            }
            dump_expiries(&expiries, sessions, &mut lines);
        }
        Tracked::Known(sessions) => {
            lines.line(format_args!("Global Sessions({}):", sessions.len()));
            for (session, timeout) in sessions {
                lines.line(format_args!("{session}\t{timeout}ms"));
            }
        }
    }
    lines.line("ephemeral nodes dump:");
    match sessions::ephemerals_if_room(parts) {
        Ok(ephemerals) => dump_ephemerals(ephemerals, &mut lines),
        Err(refusal) => lines.line(refusal),
    }
    lines.line("Connections dump:");
    dump_connections(parts, &mut lines);
    lines.0
}

fn dump_ephemerals(ephemerals: Vec<(SessionId, Vec<String>)>, lines: &mut Lines) {
    lines.line(format_args!(
        "Sessions with Ephemerals ({}):",
        ephemerals.len()
    ));
    for (session, paths) in ephemerals {
        lines.line(format_args!("{session}:"));
        for path in paths {
            lines.line(format_args!("\t{path}"));
        }
    }
}

fn dump_expiries(expiries: &[Expiry], sessions: usize, lines: &mut Lines) {
    lines.line(format_args!(
        "Session Sets ({})/({sessions}):",
        expiries.len()
    ));
    for expiry in expiries {
        let (count, at) = (expiry.sessions.len(), Date(expiry.wall_ms));
        lines.line(format_args!("{count} expire at {at}:"));
        for session in &expiry.sessions {
            lines.line(format_args!("\t{session}"));
        }
    }
}

/// Writes the times when silent connections are closed. Like ZooKeeper, rounds them up to a
/// multiple of the timeout for connections without a session.
fn dump_connections(parts: &Parts, lines: &mut Lines) {
    let interval = parts.config.clients.sessionless_timeout;
    let step = u64::try_from(interval.as_micros())
        .unwrap_or(u64::MAX)
        .max(1);
    let connections = connections::all(parts);
    let mut sets: BTreeMap<u64, Vec<&ConnectionReport>> = BTreeMap::new();
    for connection in &connections {
        let patience = match connection.session {
            Some(_) => connection.timeout,
            None => interval,
        };
        let at = (connection.heard + patience).0 / step + 1;
        sets.entry(at).or_default().push(connection);
    }
    let now = parts.clock.now();
    let (count, all) = (sets.len(), connections.len());
    lines.line(format_args!("Connections Sets ({count})/({all}):"));
    for (at, set) in sets {
        let wall_ms = sessions::wall_ms(grevy_node::Time(at.saturating_mul(step)), now);
        lines.line(format_args!("{} expire at {}:", set.len(), Date(wall_ms)));
        for connection in set {
            let session = connection.session.unwrap_or(SessionId::NONE);
            let address = connection.address_text();
            lines.line(format_args!("\tip: /{address} sessionId: {session}"));
        }
    }
}

pub(super) fn envi() -> String {
    let mut lines = Lines::default();
    lines.line("Environment:");
    for (key, value) in environment::entries() {
        lines.line(format_args!("{key}={value}"));
    }
    lines.0
}

pub(super) fn hash(parts: &Parts) -> String {
    let mut lines = Lines::default();
    for (zxid, digest) in parts.driver.look_at_node(|node| node.digests().to_vec()) {
        lines.line(format_args!("{:x}: {digest}", zxid.0));
    }
    lines.0
}

pub(super) fn icfg(parts: &Parts) -> String {
    config_text::masked(&parts.initial_text)
}

pub(super) fn mntr(parts: &Parts) -> String {
    let mut lines = Lines(String::with_capacity(32 << 10));
    lines.line(format_args!("zk_version\t{}", version::full()));
    for (name, value) in server::states(parts) {
        lines.line(format_args!("zk_{name}\t{value}"));
    }
    if parts.config.administration.metrics == Metrics::Null {
        return lines.0;
    }
    metrics::for_all_numbers(parts, |name, number| {
        lines.0.push_str("zk_");
        name.append_to(&mut lines.0);
        lines.0.push('\t');
        lines.line(number);
    });
    lines.0
}

pub(super) fn wchs(parts: &Parts) -> String {
    let summary = watches::summary(parts);
    format!(
        "{} connections watching {} paths\nTotal watches:{}\n",
        summary.watchers, summary.paths, summary.watches
    )
}

pub(super) fn wchc(parts: &Parts) -> String {
    let sessions = match watches::by_session_if_room(parts) {
        Ok(sessions) => sessions,
        Err(refusal) => return format!("{refusal}\n"),
    };
    let mut lines = Lines::default();
    for (session, paths) in sessions {
        lines.line(session);
        for path in paths {
            lines.line(format_args!("\t{path}"));
        }
    }
    lines.line("");
    lines.0
}

pub(super) fn wchp(parts: &Parts) -> String {
    let paths = match watches::by_path_if_room(parts) {
        Ok(paths) => paths,
        Err(refusal) => return format!("{refusal}\n"),
    };
    let mut lines = Lines::default();
    for (path, sessions) in paths {
        lines.line(path);
        for session in sessions {
            lines.line(format_args!("\t{session}"));
        }
    }
    lines.line("");
    lines.0
}
