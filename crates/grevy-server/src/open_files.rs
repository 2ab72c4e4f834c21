//! Divides the files that the process may open among clients, other ports and the server's own work.
//!
//! Each connection is a file. If the log cannot open its next file, the server fails. Connections
//! must therefore leave some files, however many of them are leaked at all ports together.

use crate::config::{Config, Metrics};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::{fs, io};

/// The step to take when the files are used up.
pub(crate) const ADVICE: &str = "raise the limit of open files (LimitNOFILE, ulimit -n)";
/// Open files of one worker's runtime.
pub(crate) const PER_WORKER: u64 = 4;
/// Files for the log, snapshots, known servers, four-letter words and the first two workers.
const OWN: u64 = 128;
/// The part of these that a small ensemble needs.
const NEEDED: u64 = 64;
/// Least and most connections at a port that is not for clients, apart from those of known servers.
const AT_PORT: (u64, u64) = (4, 64);
/// Number of such ports at a member. All its ports for learners count as one, and so do all for elections.
const MEMBER_PORTS: usize = 2;
/// Most such ports, with three for HTTP.
const ALL_PORTS: u64 = 3 + MEMBER_PORTS as u64;
/// Number of such ports that have room in any case.
const LEAST_PORTS: u64 = 2;

/// The number of files that the process may open.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OpenFiles(u64);

impl OpenFiles {
    /// Asks the system for the limit.
    pub fn allowed() -> Self {
        Self(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    /// The most connections at each port for HTTP, and the most unknown ones at each port for other servers.
    pub fn at_each_port(self) -> usize {
        let share = (self.0 / 2).saturating_sub(NEEDED) / ALL_PORTS;
        share.clamp(AT_PORT.0, AT_PORT.1) as usize
    }

    /// The number of clients that have room beside the server's other ports, and so many `workers`.
    pub fn for_clients(self, config: &Config, workers: usize) -> usize {
        let for_servers = config.member.as_ref().map_or(0, |_| MEMBER_PORTS);
        self.beside(http_ports(config) + for_servers, workers)
    }

    fn beside(self, ports: usize, workers: usize) -> usize {
        let at_ports = (ports as u64).max(LEAST_PORTS) * AT_PORT.1;
        let reserved = OWN + at_ports + workers.saturating_sub(2) as u64 * PER_WORKER;
        usize::try_from(self.0 - reserved.min(self.0 / 2)).unwrap_or(usize::MAX)
    }
}

fn http_ports(config: &Config) -> usize {
    let administration = &config.administration;
    let for_metrics = match &administration.metrics {
        Metrics::Prometheus(ports) => ports.plain.iter().len() + ports.secure.iter().len(),
        _ => 0,
    };
    administration.server.iter().len() + for_metrics
}

/// Whether the system has refused a file because too many are open.
pub(crate) fn is_refusal(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

/// Whether the system refuses another file now. The error of a failed lookup of a name does not show this cause.
pub(crate) fn are_used_up() -> bool {
    fs::File::open("/").is_err_and(|error| is_refusal(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_files_to_the_rest_of_the_server() {
        assert_eq!(OpenFiles(4096).beside(1, 2), 4096 - 256);
        assert_eq!(OpenFiles(4096).beside(1, 62), 4096 - 256 - 240);
        assert_eq!(OpenFiles(4096).beside(5, 2), 4096 - 448);
        assert_eq!(OpenFiles(100).beside(1, 2), 50);
    }

    #[test]
    fn full_ports_of_any_number_leave_the_needed_files() {
        for files in (256..5000).chain([1 << 20]) {
            for ports in 0..=ALL_PORTS as usize {
                let limit = OpenFiles(files);
                let taken = limit.beside(ports, 2) + ports * limit.at_each_port();
                assert!(
                    taken as u64 + NEEDED <= files,
                    "{files} files, {ports} ports"
                );
            }
        }
    }

    #[test]
    fn only_a_low_limit_takes_places_from_the_ports() {
        let places = [64, 256, 1024, u64::MAX].map(|files| OpenFiles(files).at_each_port());
        assert_eq!(places, [4, 12, 64, 64]);
    }
}
