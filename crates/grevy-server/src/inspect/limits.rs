//! Limits of the server, so that operators hear of them before they are reached.

use super::disk_looks::Looks;
use crate::clients::client::footprint::IDLE;
use crate::metrics::process::{self, Usage};
use crate::open_files::OpenFiles;
use crate::parts::Parts;
use crate::printable::printable;
use crate::threads;
use grevy_node::Watches as _;
use grevy_tls::Tls;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use tracing::warn;

/// Share from which on most limits are near, in percent.
const NEAR: u64 = 80;
/// Share of a disk from which on it may be nearly full, in percent.
const DISK_NEAR: u64 = 90;
/// Free space that is enough for any disk, in bytes.
const PLENTY: u64 = 20 << 30;
/// Free space that is too little for any disk, in bytes.
const SCANTY: u64 = 256 << 20;
/// Time before a certificate expires at which the limit is near.
const CERTIFICATE_NEAR: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Time between two looks at the limits, and between two warnings about the same one.
const INTERVAL: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A limit, and how far it is used up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limit {
    /// The name, which is also the key in metrics.
    pub name: &'static str,
    /// The present use.
    pub used: u64,
    /// The limit.
    pub most: u64,
    /// The unit of both.
    pub unit: &'static str,
    /// Whether operators should do something.
    pub is_near: bool,
    /// The path, address or directory with the highest use.
    pub place: Option<String>,
    /// The thing to do.
    pub advice: &'static str,
}

impl Limit {
    fn new(name: &'static str, used: u64, most: u64, unit: &'static str) -> Self {
        let mut limit = Self {
            name,
            used,
            most,
            unit,
            is_near: false,
            place: None,
            advice: "",
        };
        limit.is_near = limit.percent() >= NEAR;
        limit
    }

    fn at(mut self, place: impl fmt::Display) -> Self {
        self.place = Some(place.to_string());
        self
    }

    fn advise(mut self, advice: &'static str) -> Self {
        self.advice = advice;
        self
    }

    /// The used share in percent.
    pub fn percent(&self) -> u64 {
        let percent = u128::from(self.used) * 100 / u128::from(self.most.max(1));
        u64::try_from(percent).unwrap_or(u64::MAX)
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            name,
            used,
            most,
            unit,
            ..
        } = self;
        let name = name.replace('_', " ");
        write!(f, "{name}: {used} of {most} {unit} ({} %)", self.percent())?;
        if let Some(place) = &self.place {
            write!(f, " at {}", printable(place))?;
        }
        write!(f, "; {}", self.advice)
    }
}

/// All limits that this server has.
pub fn all(parts: &Parts) -> Vec<Limit> {
    let mut limits = Vec::new();
    let usage = Usage::now();
    let (files, most_files) = (process::open_files(), process::max_open_files());
    if let (Ok(files), Ok(most)) = (u64::try_from(files), u64::try_from(most_files)) {
        let mut limit = Limit::new("open_files", files, most, "files and connections");
        // Clients are refused long before all files are open.
        let room = OpenFiles::allowed().for_clients(&parts.config, threads::workers());
        limit.is_near |=
            parts.serving.clients.present() as u64 >= (room as u64).saturating_mul(NEAR) / 100;
        limits.push(limit.advise("raise the limit (ulimit -n, LimitNOFILE)"));
    }
    limits.extend(connections(parts));
    if usage.memory_limit > 0 {
        let (used, most) = (usage.resident_bytes, usage.memory_limit);
        let limit = Limit::new("memory", used, most, "bytes");
        limits.push(limit.advise("delete znodes, or give the server more memory"));
    }
    limits.extend(disks(parts));
    limits.extend(of_data(parts));
    let (used, most) = parts.serving.backlog.used();
    let limit = Limit::new("unread_answers", used as u64, most as u64, "bytes");
    limits.push(limit.advise("find the clients that do not read their answers"));
    if let Some((used, most)) = parts.serving.backlog.bound.used() {
        let limit = Limit::new("client_memory", used as u64, most as u64, "bytes");
        limits.push(limit.advise("find clients that do not read or have very many watches, or give the server more memory"));
    }
    let certificates = [
        ("client_certificate", &parts.serving.tls),
        ("quorum_certificate", &parts.peer_tls),
    ];
    let certificates = certificates.into_iter();
    limits.extend(certificates.filter_map(|(name, tls)| certificate(name, tls.as_deref()?)));
    limits
}

fn connections(parts: &Parts) -> Vec<Limit> {
    let (settings, clients) = (&parts.config.clients, &parts.serving.clients);
    let mut limits = Vec::new();
    if let Some(most) = settings.total_limit {
        let used = clients.present() as u64;
        let limit = Limit::new("connections", used, most.into(), "connections");
        limits.push(limit.advise("raise maxCnxns, or add a server"));
    }
    if let Some((most, (ip, used))) = settings.per_address_limit.zip(clients.busiest_address()) {
        let name = "connections_of_one_address";
        let limit = Limit::new(name, used as u64, most.into(), "connections").at(ip);
        limits.push(limit.advise("raise maxClientCnxns, or repair the program there"));
    }
    limits
}

fn of_data(parts: &Parts) -> [Limit; 3] {
    let (zxid, longest, (path, next)) = {
        let tree = parts.tree.read();
        let longest = tree.longest_data();
        (tree.last_zxid(), longest, tree.highest_sequence())
    };
    let most = u64::from(parts.config.limits.max_buffer);
    let data = Limit::new("request_length", longest as u64, most, "bytes");
    let length = match parts.load.largest() {
        Some(large) if large.bytes() > longest => {
            let limit = Limit::new("request_length", large.bytes() as u64, most, "bytes");
            let path = large.note.path.as_deref().unwrap_or("no path");
            let operation = large.note.answered.op.name();
            limit.at(format_args!("{operation} {path} by {}", large.asker.client))
        }
        _ => data,
    };
    let length = length.advise(
        "divide the data among several znodes, or raise jute.maxbuffer on all servers and clients",
    );
    let last = i32::MAX.unsigned_abs().into();
    let sequence = Limit::new("sequence_numbers", next.into(), last, "numbers").at(path);
    let mut zxids = Limit::new("zxids", zxid.counter().into(), u32::MAX.into(), "zxids");
    // A server that runs alone goes on into the next epoch unnoticed, and nobody can bring that forward.
    zxids.is_near &= !parts.driver.is_alone();
    [
        length,
        sequence.advise(
            "use another parent for sequential znodes; after the last come negative numbers",
        ),
        zxids.advise("expect a short election when the epoch ends, or restart the leader before"),
    ]
}

fn certificate(name: &'static str, tls: &Tls) -> Option<Limit> {
    let left = tls.expires()?.duration_since(SystemTime::now());
    let left = left.unwrap_or_default();
    // The limit is near at 80 %, like the others.
    let most = CERTIFICATE_NEAR.as_secs() * 5;
    let limit = Limit::new(name, most.saturating_sub(left.as_secs()), most, "seconds");
    Some(limit.advise("replace the file, which needs no restart"))
}

/// Size and free space of a directory's disk, in bytes. The last known values if that disk hangs.
fn space(directory: &Path) -> Option<(u64, u64)> {
    static SPACE: Looks<Option<(u64, u64)>> = Looks::new(|directory| {
        let disk = rustix::fs::statvfs(directory).ok()?;
        Some((disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize))
    });
    SPACE.at(directory)
}

fn disks(parts: &Parts) -> Vec<Limit> {
    let storage = &parts.config.storage;
    let data = u64::try_from(parts.tree.read().approximate_data_size()).unwrap_or(0);
    let mut limits = Vec::new();
    for (name, directory) in [
        ("data_disk", &storage.data_dir),
        ("log_disk", &storage.data_log_dir),
    ] {
        let Some((size, free)) = space(directory) else {
            continue;
        };
        let mut limit = Limit::new(name, size.saturating_sub(free), size, "bytes");
        let is_nearly_full = limit.percent() >= DISK_NEAR && free < PLENTY;
        // Some snapshots have to fit, with the logs between them.
        limit.is_near = is_nearly_full || free < data.saturating_mul(4).max(SCANTY);
        limits.push(
            limit
                .at(directory.display())
                .advise("free space, or enlarge the disk"),
        );
    }
    limits
}

/// The free space for snapshots and for the log, in bytes.
pub fn free_space(parts: &Parts) -> Vec<(&'static str, u64)> {
    let storage = &parts.config.storage;
    let disks = [("data", &storage.data_dir), ("log", &storage.data_log_dir)];
    let disks = disks.into_iter();
    disks
        .filter_map(|(name, directory)| Some((name, space(directory)?.1)))
        .collect()
}

/// The memory by its use, in bytes.
pub fn memory(parts: &Parts) -> Vec<(&'static str, u64)> {
    let (tree, watches) = {
        let tree = parts.tree.read();
        let watches = parts.watches.with(|table| table.bytes());
        (tree.memory() as u64, watches as u64)
    };
    vec![
        ("tree", tree),
        (
            "connections",
            parts.serving.clients.len() as u64 * IDLE as u64,
        ),
        ("watches", watches),
        ("unread_answers", parts.serving.backlog.used().0 as u64),
        ("sockets", parts.serving.backlog.sockets.lent() as u64),
    ]
}

/// Warns of limits that come near, until the task is dropped.
pub async fn watch(parts: Arc<Parts>) {
    let mut told = BTreeMap::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let looking = parts.clone();
        let Ok(limits) = tokio::task::spawn_blocking(move || all(&looking)).await else {
            return;
        };
        for limit in news(&mut told, limits, Instant::now()) {
            warn!("a limit comes near: {limit}");
        }
    }
}

/// Returns the near limits that were not told within a day. Certificates have warnings of their own.
fn news(
    told: &mut BTreeMap<&'static str, Instant>,
    limits: Vec<Limit>,
    now: Instant,
) -> Vec<Limit> {
    let near = limits.into_iter().filter(|limit| limit.is_near);
    let near = near.filter(|limit| !limit.name.ends_with("_certificate"));
    let mut is_news = |limit: &Limit| match told.get(limit.name) {
        Some(before) if now.duration_since(*before) < DAY => false,
        _ => {
            told.insert(limit.name, now);
            true
        }
    };
    near.filter(|limit| is_news(limit)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_near_limit_is_told_once_a_day() {
        let limit = |used| Limit::new("open_files", used, 1000, "files").advise("raise it");
        let mut told = BTreeMap::new();
        let start = Instant::now();
        let mut lines = |used, hours: u32| -> Vec<String> {
            let now = start + DAY / 24 * hours;
            let news = news(&mut told, vec![limit(used)], now);
            news.iter().map(ToString::to_string).collect()
        };
        assert!(lines(799, 0).is_empty());
        assert_eq!(
            lines(801, 0),
            ["open files: 801 of 1000 files (80 %); raise it"]
        );
        assert!(lines(900, 23).is_empty());
        assert_eq!(lines(900, 24).len(), 1);
    }

    #[test]
    fn place_of_a_limit_adds_no_line() {
        let limit = Limit::new("sequence_numbers", 9, 10, "numbers").at("/a\nb");
        assert!(!limit.to_string().contains('\n'), "{limit}");
    }
}
