//! Chooses the number of threads that serve clients.
//!
//! A small container may see all processors of a large machine. Each thread keeps buffers, and each worker has open files.

use crate::metrics::process;
use crate::open_files;
use std::num::NonZero;

/// Bytes of the server's memory for each worker. A worker keeps up to a twentieth of that in buffers.
const MEMORY_PER_WORKER: u64 = 64 << 20;
/// Most threads for long reads. A write waits for the slowest of the reads under way.
const MOST_LONG_READERS: usize = 4;

/// The number of workers: one for each processor, as far as memory and open files allow.
pub(crate) fn workers() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    let memory = NonZero::new(process::memory_limit()).map_or(u64::MAX, NonZero::get);
    let files = u64::try_from(process::max_open_files()).unwrap_or(u64::MAX);
    workers_within(processors, memory, files)
}

/// The number of threads that may handle long reads at the same time.
pub(crate) fn long_readers() -> usize {
    (workers() / 2).clamp(1, MOST_LONG_READERS)
}

fn workers_within(processors: usize, memory: u64, files: u64) -> usize {
    // Workers take a sixteenth of the files at most.
    let most = (memory / MEMORY_PER_WORKER).min(files / 16 / open_files::PER_WORKER);
    most.max(2).min(processors as u64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_memory_or_few_files_mean_fewer_workers() {
        assert_eq!(workers_within(192, 64 << 30, 1 << 20), 192);
        assert_eq!(workers_within(192, 256 << 20, 1 << 20), 4);
        assert_eq!(workers_within(192, 64 << 30, 1024), 16);
        assert_eq!([1, 8].map(|all| workers_within(all, 32 << 20, 64)), [1, 2]);
    }
}
