//! The data directories and their sizes.

use super::disk_looks::Looks;
use crate::config::Config;
use std::fs;
use std::path::{Path, PathBuf};

/// ZooKeeper keeps its files in a directory of this name, below the configured one.
const VERSION: &str = "version-2";
/// Deepest level to look into. No file of the server lies deeper.
const DEEPEST: usize = 8;

/// The snapshots' directory, as an absolute path.
pub fn snapshots(config: &Config) -> PathBuf {
    absolute(config.storage.data_dir.join(VERSION))
}

/// The log's directory, as an absolute path.
pub fn log(config: &Config) -> PathBuf {
    absolute(config.storage.data_log_dir.join(VERSION))
}

/// Size of all files below a directory, in bytes; 0 if it cannot be read. The last known size if its disk hangs.
pub fn size(path: &Path) -> u64 {
    static SIZES: Looks<u64> = Looks::new(|path| size_within(path, DEEPEST));
    SIZES.at(path)
}

fn size_within(path: &Path, depth: usize) -> u64 {
    let entries = match fs::read_dir(path) {
        Ok(entries) if depth > 0 => entries,
        _ => return 0,
    };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => size_within(&entry.path(), depth - 1),
            Ok(metadata) => metadata.len(),
            Err(_) => 0,
        })
        .sum()
}

fn absolute(path: PathBuf) -> PathBuf {
    std::path::absolute(&path).unwrap_or(path)
}
