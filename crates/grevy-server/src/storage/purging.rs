//! Deletes old snapshots and logs: after each snapshot, so that they never pile up, and at regular
//! intervals.

use crate::config::Storage;
use crate::storage::replaced;
use crate::storage::shared::Shared;
use grevy_proto::Zxid;
use grevy_storage::DiskError;
use grevy_storage::purge::{Order, Purged};
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinError;
use tracing::{error, info, warn};

/// Most files of one purge that have a log line of their own.
const MOST_NAMED: usize = 20;
/// Least time that a file stays after it was last needed, for programs that copy the directory.
const GRACE: Duration = Duration::from_secs(5);
/// Slowest speed at which such a program copies, in bytes a second.
const COPIED_PER_SECOND: u64 = 20 << 20;
/// Bytes of superseded snapshots that may stay for such programs, however many snapshots these are.
const SPARED_BYTES: u64 = 1 << 30;
/// Bytes that must be free, beyond the size of the retained snapshots, for files to wait for a backup.
const ROOM: u64 = 4 << 30;

/// When purging is tried again after it failed, if no snapshot comes before.
const RETRY: Duration = Duration::from_secs(30);

/// Purges until the server stops, at least as often as `every`.
pub async fn run(shared: Arc<Shared>, every: Duration) {
    let mut snapshots = shared.snapshots.subscribe();
    let mut needless = Needless::default();
    let _ = apart(&shared, tell_of_inherited).await;
    loop {
        let grace = apart(&shared, grace).await.unwrap_or(GRACE);
        let began = Instant::now();
        let until = needless.since(began, grace);
        let purged = apart(&shared, move |shared| purge(shared, until)).await;
        let next = match purged {
            Ok(Ok(purged)) => {
                describe(&purged.removed).for_each(|line| info!("{line}"));
                if let Some(needed_from) = purged.needed_from {
                    needless.note(needed_from, Instant::now());
                }
                // Files whose time came during this purge are due at once.
                let next = needless.next(began, grace).unwrap_or(every);
                next.saturating_sub(began.elapsed())
            }
            Ok(Err(error)) => {
                error!("could not delete old snapshots and logs: {error}");
                RETRY
            }
            Err(error) => {
                error!("deleting old snapshots and logs failed: {error}");
                RETRY
            }
        };
        // Ends with a new snapshot or when the time is over.
        let _ = tokio::time::timeout(next.min(every), snapshots.changed()).await;
    }
}

/// Returns the log lines about deleted files. The first purge after years may delete thousands.
fn describe(removed: &[PathBuf]) -> impl Iterator<Item = String> {
    let (named, others) = removed.split_at(removed.len().min(MOST_NAMED));
    let name = |path: &PathBuf| format!("deleted {}: superseded by newer files", path.display());
    let sum = |last: &PathBuf| {
        let (count, last) = (others.len(), last.display());
        format!("deleted {count} more superseded files, the last of them {last}")
    };
    named.iter().map(name).chain(others.last().map(sum))
}

/// Does `work` in a helper thread. The disk may take long, and must not block the other tasks.
async fn apart<T: Send + 'static>(
    shared: &Arc<Shared>,
    work: impl FnOnce(&Shared) -> T + Send + 'static,
) -> Result<T, JoinError> {
    let shared = shared.clone();
    tokio::task::spawn_blocking(move || work(&shared)).await
}

/// Deletes files that are needed neither by the server nor to start from a snapshot at `until`.
fn purge(shared: &Shared, until: Zxid) -> Result<Purged, DiskError> {
    replaced::keep_in_bounds(&shared.config.storage);
    let is_tight = lacks_room(shared);
    let order = Order {
        is_tight,
        is_patient: !is_tight,
        ..order(&shared.config.storage, until)
    };
    let most = most_spared(order.keep, newest_len(shared));
    shared.store.purge_sparing(order, most)
}

/// Returns how many superseded snapshots of `len` bytes may stay for programs that copy them. Large
/// snapshots are written faster than they are copied, and would fill the disk.
fn most_spared(retained: usize, len: u64) -> usize {
    let fitting = SPARED_BYTES.checked_div(len).unwrap_or(u64::MAX);
    retained.max(usize::try_from(fitting).unwrap_or(usize::MAX))
}

/// Returns the size of the newest snapshot in bytes; 0 if there is none.
fn newest_len(shared: &Shared) -> u64 {
    let newest = shared.snapshots.outcome().newest;
    let found = newest.and_then(|newest| newest.path.metadata().ok());
    found.map_or(0, |metadata| metadata.len())
}

/// Whether the last snapshot failed, and the disk has no room for another one like the newest.
fn lacks_room(shared: &Shared) -> bool {
    let outcome = shared.snapshots.outcome();
    let newest = outcome.newest.filter(|_| outcome.error.is_some());
    newest.is_some_and(|newest| {
        shared.store.disk().free_removed();
        let len = newest.path.metadata().map_or(0, |metadata| metadata.len());
        let free = newest.path.parent().and_then(replaced::free);
        free.is_some_and(|free| free < len + len / 8)
    })
}

fn order(storage: &Storage, until: Zxid) -> Order {
    Order {
        until,
        inherited: storage.purge_is_asked_for,
        ..Order::all_but(storage.retained_snapshots as usize)
    }
}

/// Deletes superseded files with `purge` at once, because the disk is full, or else the oldest replaced
/// history. Returns whether there were any.
pub fn make_room(
    storage: &Storage,
    purge: impl FnOnce(Order) -> Result<Purged, DiskError>,
) -> bool {
    if storage.purge_interval.is_none() {
        return false;
    }
    match purge(order(storage, Zxid(i64::MAX))) {
        Ok(purged) => {
            for path in &purged.removed {
                warn!(
                    "deleted {}: superseded by newer files, and the disk is full",
                    path.display()
                );
            }
            !purged.removed.is_empty() || replaced::make_room(storage, replaced::is_full)
        }
        Err(error) => {
            warn!("cannot delete old snapshots and logs: {error}");
            false
        }
    }
}

/// Estimates how long copying all needed files takes, or returns the longer time that a backup has asked for.
fn grace(shared: &Shared) -> Duration {
    let storage = &shared.config.storage;
    let all = newest_len(shared).saturating_mul(storage.retained_snapshots.into());
    let copying = GRACE + Duration::from_secs(all / COPIED_PER_SECOND);
    let asked = shared.snapshots.reprieve.time(Instant::now());
    let has_room = |dir| replaced::free(dir).is_none_or(|free| free.saturating_sub(all) > ROOM);
    match asked > copying && has_room(&storage.data_log_dir) && has_room(&storage.data_dir) {
        true => asked,
        false => copying,
    }
}

/// Logs which files of a former server stay. ZooKeeper deletes nothing unless it is told to, so
/// Grevy keeps its files until the configuration says more.
fn tell_of_inherited(shared: &Shared) {
    if shared.config.storage.purge_is_asked_for {
        return;
    }
    match shared.store.inherited() {
        Ok(files) if files.is_empty() => {}
        Ok(files) => {
            let lens = files.iter().filter_map(|file| file.metadata().ok());
            let bytes: u64 = lens.map(|metadata| metadata.len()).sum();
            warn!(
                "kept {} snapshots and logs ({} MB) of the server that used this directory before, \
                 because the configuration does not say how long to keep them; \
                 autopurge.purgeInterval=1 deletes them once they are not needed, and 0 keeps \
                 everything",
                files.len(),
                bytes >> 20
            );
        }
        Err(error) => error!("could not look for files of another server: {error}"),
    }
}

/// Times at which files stopped being needed.
#[derive(Debug, Default)]
struct Needless {
    /// The first zxid that was still needed, and when that was found; both ascend.
    needed_from: VecDeque<(Zxid, Instant)>,
}

impl Needless {
    /// Notes that only files from `zxid` on are needed now.
    fn note(&mut self, zxid: Zxid, now: Instant) {
        // A leader may have replaced the history by a shorter one.
        self.needed_from.retain(|(known, _)| *known <= zxid);
        if self
            .needed_from
            .back()
            .is_none_or(|(known, _)| *known < zxid)
        {
            self.needed_from.push_back((zxid, now));
        }
    }

    /// The zxid below which no file has been needed for all of `grace`.
    fn since(&mut self, now: Instant, grace: Duration) -> Zxid {
        let is_over = |at: Instant| now.saturating_duration_since(at) >= grace;
        // The last entry whose time is over stands for those before it.
        while let Some((_, next)) = self.needed_from.get(1)
            && is_over(*next)
        {
            self.needed_from.pop_front();
        }
        match self.needed_from.front() {
            Some((zxid, at)) if is_over(*at) => *zxid,
            _ => Zxid::ZERO,
        }
    }

    /// Time after `now` until more files have not been needed for all of `grace`. `now` must be the
    /// time of the latest call of [`Self::since`], which has handled everything before.
    fn next(&self, now: Instant, grace: Duration) -> Option<Duration> {
        let ages = self.needed_from.iter();
        let ages = ages.map(|(_, at)| now.saturating_duration_since(*at));
        ages.filter(|age| *age < grace)
            .map(|age| grace - age)
            .next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purge_of_many_files_names_only_the_first_ones() {
        let files: Vec<_> = (1..=300)
            .map(|n| PathBuf::from(format!("/log.{n}")))
            .collect();
        let lines: Vec<_> = describe(&files).collect();
        let sum = "deleted 280 more superseded files, the last of them /log.300";
        assert_eq!(lines[MOST_NAMED..], [sum]);
        assert_eq!(describe(&files[..MOST_NAMED]).count(), MOST_NAMED);
    }

    #[test]
    fn many_small_snapshots_are_spared_and_few_large_ones() {
        let spared = [1 << 10, 100 << 20, 2 << 30].map(|len| most_spared(3, len));
        assert_eq!(spared, [1 << 20, 10, 3]);
        assert_eq!(most_spared(5, 2 << 30), 5);
    }

    #[test]
    fn files_of_a_shorter_history_get_their_own_time() {
        let (start, grace) = (Instant::now(), Duration::from_secs(10));
        let mut needless = Needless::default();
        needless.note(Zxid(7), start);
        needless.note(Zxid(3), start + 2 * grace);
        let since = [2, 3].map(|times| needless.since(start + times * grace, grace));
        assert_eq!(since, [Zxid::ZERO, Zxid(3)]);
    }

    #[test]
    fn files_stay_for_a_while_after_they_were_needed() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let grace = Duration::from_secs(10);
        let mut needless = Needless::default();
        assert_eq!(needless.next(at(0), grace), None);
        needless.note(Zxid(5), at(0));
        needless.note(Zxid(5), at(1));
        needless.note(Zxid(7), at(4));
        for (now, since, next) in [
            (4, 0, Some(6)),
            (9, 0, Some(1)),
            (10, 5, Some(4)),
            (14, 7, None),
            (90, 7, None),
        ] {
            assert_eq!(needless.since(at(now), grace), Zxid(since), "{now}");
            let next = next.map(Duration::from_secs);
            assert_eq!(needless.next(at(now), grace), next, "{now}");
        }
    }
}
