//! `grevy purge`: deletes old snapshots and logs, as ZooKeeper's `PurgeTxnLog` does.

use clap::Args;
use grevy_storage::purge::{self, MIN_KEPT};
use grevy_storage::{Dirs, Disk as _, RealDisk, names};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf, absolute};
use std::process::ExitCode;

const USAGE: &str = "\
Usage:
PurgeTxnLog dataLogDir [snapDir] -n count
\tdataLogDir -- path to the txn log directory
\tsnapDir -- path to the snapshot directory
\tcount -- the number of old snaps/logs you want to keep, value should be greater than or equal to 3";

#[derive(Debug, Args)]
#[command(after_help = "\
Keeps the newest N snapshots and all logs that they need, and deletes older files. A server may use
the directories at the same time.

Examples:
  grevy purge --dry-run /var/lib/zookeeper -n 3
  grevy purge /var/lib/zookeeper -n 3")]
pub struct Arguments {
    /// Show the files that would be deleted, without deleting them.
    #[arg(long)]
    dry_run: bool,
    /// dataLogDir [snapDir] -n N: the directories in zoo.cfg, and the number of snapshots to keep,
    /// at least 3.
    #[arg(value_name = "DATALOGDIR [SNAPDIR] -n N", trailing_var_arg = true)]
    #[arg(allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// The directories to purge, and the number of snapshots to keep.
#[derive(Debug, PartialEq, Eq)]
struct Order {
    dirs: Dirs,
    keep: usize,
}

/// Deletes old files. As with `PurgeTxnLog`, the exit code is 1 for wrong arguments.
pub fn run(arguments: &Arguments) -> ExitCode {
    // clap does not see this option behind the first directory.
    let (late, others): (Vec<_>, Vec<_>) = arguments
        .arguments
        .iter()
        .cloned()
        .partition(|argument| argument == "--dry-run");
    let is_dry_run = arguments.dry_run || !late.is_empty();
    let order = match parse(&others, &|path| path.exists()) {
        Ok(order) => order,
        Err(wrong) => {
            if let Some(wrong) = wrong {
                eprintln!("{wrong}");
            }
            println!("{USAGE}");
            return ExitCode::FAILURE;
        }
    };
    if let Some(other) = other_logs(&order.dirs) {
        eprintln!(
            "grevy: the snapshots in {} belong to the logs in {}, not to those in {}; name dataLogDir and dataDir of the same server",
            order.dirs.snapshots().display(),
            other.display(),
            order.dirs.logs().display()
        );
        return ExitCode::FAILURE;
    }
    let word = match is_dry_run {
        true => "Would remove file",
        false => "Removing file",
    };
    let mut before = |path: &Path| {
        announce(word, path);
        !is_dry_run
    };
    let purged = purge::purge(&RealDisk, &order.dirs, order.keep, &mut before);
    // A server may be writing to the same disk.
    RealDisk.wait_for_room();
    match purged {
        Ok(_) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("grevy: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the logs that belong to the snapshots, if the named logs are another server's. That server may need all of them.
fn other_logs(dirs: &Dirs) -> Option<PathBuf> {
    let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
    let identity = |dir: &Path| fs::metadata(dir).ok().map(|it| (it.dev(), it.ino()));
    let has_logs = |dir: &Path| {
        RealDisk
            .list(dir)
            .is_ok_and(|all| !names::logs(&all).is_empty())
    };
    // A server's note counts only under the path by which that server knows the directory.
    let paths = [Some(snapshots.clone()), fs::canonicalize(&snapshots).ok()];
    let mut paths = paths.into_iter().flatten();
    let own = paths.find_map(|path| purge::logs_for(&RealDisk, &path).ok()?)?;
    let is_other = ![&own, &snapshots]
        .iter()
        .any(|dir| identity(dir) == identity(&logs));
    (is_other && has_logs(&own)).then_some(own)
}

/// Parses the arguments. The error has a message if the usage text alone does not explain it.
fn parse(arguments: &[String], exists: &dyn Fn(&Path) -> bool) -> Result<Order, Option<String>> {
    let (log, data, flag, count) = match arguments {
        [both, flag, count] => (both, both, flag, count),
        [log, data, flag, count] => (log, data, flag, count),
        _ => return Err(None),
    };
    for dir in [log, data].map(PathBuf::from) {
        if !exists(&dir) {
            let dir = absolute(&dir).unwrap_or(dir);
            return Err(Some(format!("Path '{}' does not exist. ", dir.display())));
        }
    }
    let keep: i32 = count
        .parse()
        .map_err(|_| format!("'{count}' can not be parsed to integer."))?;
    let keep = usize::try_from(keep).unwrap_or(0);
    if keep < MIN_KEPT {
        return Err(Some(
            "count should be greater than or equal to 3".to_owned(),
        ));
    }
    if flag != "-n" {
        return Err(None);
    }
    let (log, data) = (log.into(), data.into());
    Ok(Order {
        dirs: Dirs { data, log },
        keep,
    })
}

fn announce(word: &str, path: &Path) {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    let modified = modified
        .ok()
        .and_then(|time| Timestamp::try_from(time).ok());
    let modified = modified.unwrap_or_default().to_zoned_datetime(zone());
    let date = modified.strftime("%b %-d, %Y, %-I:%M:%S %p");
    println!("{word}: {date}\t{}", path.display());
}

fn zone() -> TimeZone {
    TimeZone::try_system().unwrap_or(TimeZone::UTC)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_checked_as_in_the_java_program() {
        let order = |log: &str, data: &str, keep| {
            let (log, data) = (log.into(), data.into());
            let dirs = Dirs { data, log };
            Ok(Order { dirs, keep })
        };
        let wrong = |text: &str| Err(Some(text.to_owned()));
        for (line, expected) in [
            ("/a -n 3", order("/a", "/a", 3)),
            ("/l /d -n 10", order("/l", "/d", 10)),
            ("", Err(None)),
            ("/a", Err(None)),
            ("/a -n", Err(None)),
            ("-n 3 /a", wrong("Path '/here/-n' does not exist. ")),
            ("/a /b /c -n 3", Err(None)),
            ("/a -m 3", Err(None)),
            ("/none -n 3", wrong("Path '/none' does not exist. ")),
            ("/a /none -n 3", wrong("Path '/none' does not exist. ")),
            (
                "/a -n 2",
                wrong("count should be greater than or equal to 3"),
            ),
            (
                "/a -n -5",
                wrong("count should be greater than or equal to 3"),
            ),
            ("/a -n x", wrong("'x' can not be parsed to integer.")),
            (
                "/a -n 3000000000",
                wrong("'3000000000' can not be parsed to integer."),
            ),
        ] {
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let here = std::env::current_dir().unwrap();
            let exists = |path: &Path| path.is_absolute() && !path.ends_with("none");
            let got = parse(&arguments, &exists).map_err(|wrong| {
                wrong.map(|text| text.replace(&here.display().to_string(), "/here"))
            });
            assert_eq!(got, expected, "{line}");
        }
    }
}
