//! Reads memory, processor time and open files of this process from `/proc`, where it exists.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{SystemTime, UNIX_EPOCH};

/// Units of processor time in a second, which is the same on all processors with Linux.
const TICKS: f64 = 100.0;

/// Time, memory and threads that this process uses; 0 where unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Usage {
    /// The processor time so far, in seconds.
    pub cpu_seconds: f64,
    /// When the process started, in seconds since 1970.
    pub start_seconds: f64,
    /// The number of threads.
    pub threads: u64,
    /// The address space, in bytes.
    pub virtual_bytes: u64,
    /// The memory that the process uses, in bytes.
    pub resident_bytes: u64,
    /// The memory that it may use, in bytes: that of its control group or of the machine.
    pub memory_limit: u64,
}

impl Usage {
    /// Reads the present values.
    pub fn now() -> Self {
        // Later calls must give the same time, so that Prometheus sees no restart.
        static START: OnceLock<f64> = OnceLock::new();
        let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
        // Fields are counted behind the name of the program, which may have any character.
        let fields = stat.rsplit(')').next().unwrap_or_default();
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let ticks = |at: usize| fields.get(at - 3).and_then(|field| field.parse().ok());
        let seconds = |at| ticks(at).unwrap_or(0.0) / TICKS;
        let start = START.get_or_init(|| {
            let now = SystemTime::now().duration_since(UNIX_EPOCH);
            let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
            let uptime = uptime.split(' ').next().and_then(|text| text.parse().ok());
            let age = uptime.map_or(0.0, |uptime: f64| uptime - seconds(22));
            now.map_or(0.0, |now| now.as_secs_f64() - age)
        });
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        Self {
            cpu_seconds: seconds(14) + seconds(15),
            start_seconds: *start,
            threads: number(&status, "Threads:"),
            virtual_bytes: kilobytes(&status, "VmSize:"),
            resident_bytes: kilobytes(&status, "VmRSS:"),
            memory_limit: memory_limit(),
        }
    }
}

/// The memory that this process may use, in bytes; 0 if unknown.
pub fn memory_limit() -> u64 {
    let machine = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let machine = kilobytes(&machine, "MemTotal:");
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = group_limits(&groups, |file| fs::read_to_string(file).ok());
    let limits = limits.chain(super::granted::memory());
    let least = limits.chain((machine > 0).then_some(machine)).min();
    least.unwrap_or(0)
}

/// Returns the limits for the memory of these control groups, in bytes. In version 1, a container also finds those of hidden groups.
fn group_limits(groups: &str, read: impl Fn(&Path) -> Option<String>) -> impl Iterator<Item = u64> {
    let limits = move |file: PathBuf| {
        let own = read(&file).and_then(|text| text.trim().parse().ok());
        let stat = own.and_then(|_| read(&file.with_file_name("memory.stat")));
        let inherited = stat.map(|stat| number(&stat, "hierarchical_memory_limit "));
        own.into_iter().chain(inherited.filter(|limit| *limit > 0))
    };
    limit_files(groups).into_iter().flat_map(limits)
}

/// Returns the files that may limit the memory of these control groups: their own, and those of all groups above them.
/// A container sees only its own group, at the top.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let files = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (top, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        let file = |group| Path::new(top).join(group).join(file);
        Some(Path::new(group).ancestors().map(file).collect::<Vec<_>>())
    };
    groups.lines().filter_map(files).flatten().collect()
}

/// Memory of the machine and of this process, in bytes; 0 where unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Memory {
    /// The memory that this process uses.
    pub resident: u64,
    /// The memory that programs can still get.
    pub available: u64,
    /// The memory of the machine.
    pub total: u64,
}

impl Memory {
    /// Reads the present values.
    pub fn now() -> Self {
        let machine = fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let process = fs::read_to_string("/proc/self/status").unwrap_or_default();
        Self {
            resident: kilobytes(&process, "VmRSS:"),
            available: kilobytes(&machine, "MemAvailable:"),
            total: kilobytes(&machine, "MemTotal:"),
        }
    }
}

/// The number of open files and sockets of this process; -1 if unknown.
pub fn open_files() -> i64 {
    let directory = Path::new("/proc/self/fd");
    // Since Linux 6.2, the directory's size is their number. Listing ten thousand takes long.
    match fs::metadata(directory).map(|directory| directory.len()) {
        Ok(count) if count > 0 => return i64::try_from(count).unwrap_or(i64::MAX),
        Ok(_) | Err(_) => {}
    }
    let Ok(entries) = fs::read_dir(directory) else {
        return -1;
    };
    // Reading the directory opens it, which counts, too.
    i64::try_from(entries.count()).unwrap_or(i64::MAX) - 1
}

/// The limit of open files and sockets; -1 if unknown.
pub fn max_open_files() -> i64 {
    let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
    parse_limit(&limits).unwrap_or(-1)
}

fn parse_limit(limits: &str) -> Option<i64> {
    let line = limits
        .lines()
        .find_map(|l| l.strip_prefix("Max open files"))?;
    match line.split_whitespace().next()? {
        "unlimited" => Some(i64::MAX),
        number => number.parse().ok(),
    }
}

fn kilobytes(text: &str, key: &str) -> u64 {
    number(text, key) << 10
}

/// The number behind `key`; 0 if there is none.
fn number(text: &str, key: &str) -> u64 {
    let value = text.lines().find_map(|line| line.strip_prefix(key));
    let number = value.and_then(|value| value.split_whitespace().next()?.parse().ok());
    number.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_and_sizes_are_found_in_their_texts() {
        let limits = "Limit                     Soft Limit           Hard Limit           Units\n\
                      Max open files            20000                20000                files\n";
        assert_eq!(parse_limit(limits), Some(20000));
        assert_eq!(
            parse_limit("Max open files unlimited unlimited files\n"),
            Some(i64::MAX)
        );
        assert_eq!(parse_limit(""), None);
        assert_eq!(
            kilobytes("Name: x\nVmRSS:\t    2048 kB\n", "VmRSS:"),
            2 << 20
        );
        assert_eq!(kilobytes("VmRSS: many\n", "VmRSS:"), 0);
    }

    #[test]
    fn the_limit_of_a_hidden_group_above_a_container_counts() {
        let read = |file: &Path| match file.to_str()?.strip_prefix("/sys/fs/cgroup/memory/")? {
            "memory.limit_in_bytes" => Some("9223372036854771712\n".to_owned()),
            "memory.stat" => Some("rss 5\nhierarchical_memory_limit 536870912\n".to_owned()),
            _ => None,
        };
        assert_eq!(
            group_limits("4:memory:/task/one\n", read).min(),
            Some(512 << 20)
        );
    }

    #[test]
    fn limits_of_memory_are_looked_for_in_all_groups_above_the_own() {
        let groups = "5:cpu:/other\n4:memory:/\n0::/system.slice/grevy.service\n";
        let expected = [
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "/sys/fs/cgroup/system.slice/grevy.service/memory.max",
            "/sys/fs/cgroup/system.slice/memory.max",
            "/sys/fs/cgroup/memory.max",
        ];
        assert_eq!(limit_files(groups), expected.map(PathBuf::from));
    }

    #[test]
    fn usage_of_this_process_is_known() {
        let usage = Usage::now();
        assert!(
            usage.threads >= 1 && usage.resident_bytes > 100_000,
            "{usage:?}"
        );
        assert!(usage.virtual_bytes >= usage.resident_bytes, "{usage:?}");
        assert!(usage.memory_limit >= usage.resident_bytes, "{usage:?}");
        assert!(usage.start_seconds > 1.6e9, "{usage:?}");
        assert_eq!(Usage::now().start_seconds, usage.start_seconds);
    }
}
