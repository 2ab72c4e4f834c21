//! Finds all processes that this one has started, directly or not, in Linux's `/proc`.

use rustix::process::{Pid, getpid};
use std::collections::HashMap;
use std::fs;

/// Lists the descendants of this process. Empty on systems without `/proc`.
///
/// If this process is a subreaper, the list includes descendants whose parents have ended.
pub fn descendants() -> Vec<Pid> {
    let mut children: HashMap<i32, Vec<i32>> = HashMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let pid = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok());
        // The process may have ended in the meantime.
        let stat = pid.and_then(|_: i32| fs::read(entry.path().join("stat")).ok());
        let parent = stat.and_then(|stat| parent(&String::from_utf8_lossy(&stat)));
        if let (Some(pid), Some(parent)) = (pid, parent) {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut found = Vec::new();
    let mut next = vec![getpid().as_raw_nonzero().get()];
    while let Some(pid) = next.pop() {
        let below = children.remove(&pid).unwrap_or_default();
        found.extend(below.iter().copied().filter_map(Pid::from_raw));
        next.extend(below);
    }
    found
}

/// Reads the parent from a line of `/proc/PID/stat`. The state does not matter: a process shows as a zombie
/// once its first thread has ended, although others may go on.
fn parent(stat: &str) -> Option<i32> {
    // Searches from the end, because the process name in parentheses may contain any character.
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parent_is_found_after_any_process_name() {
        for (stat, expected) in [
            ("17 (sh) S 4 17 17 0 -1", Some(4)),
            ("18 (a) S 1 (b) R 17 17 17 0 -1", Some(17)),
            ("19 (sh) Z 4 17 17 0 -1", Some(4)),
            ("20 sh", None),
        ] {
            assert_eq!(parent(stat), expected, "{stat}");
        }
    }
}
