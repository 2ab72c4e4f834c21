//! The thread that writes the log. It alone waits for the disk. Entries that queue up meanwhile
//! share the next sync.

mod aside;
mod rewrite;

use crate::budget::Budget;
use crate::config::Config;
use crate::open_files;
use crate::storage::config_files::ConfigFiles;
use crate::storage::copies;
use crate::storage::deleted::{self, Lookout};
use crate::storage::log_queue::{LogItem, Vigil};
use crate::storage::looking_back;
use crate::storage::next_log;
use crate::storage::origin;
use crate::storage::purging;
use crate::storage::recovery::Files;
use crate::storage::shared::Shared;
use crate::storage::snapshot_thread::Snapshotter;
use crate::time_slice;
use grevy_proto::Zxid;
use grevy_proto::restore::is_restore;
use grevy_storage::epochs::EpochError;
use grevy_storage::{Epochs, Log, LogError};
use rewrite::{RewriteError, Truncated};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};

/// Idle time after which the durable mark is synced, too.
const IDLE: Duration = Duration::from_millis(20);
/// Interval between syncs of the mark while the log is busy.
const MARK_INTERVAL: Duration = Duration::from_secs(1);
/// Size of a batch that suggests that more items are coming.
const MANY: usize = 8;
/// Most items for which a batch keeps its memory.
const KEPT_ITEMS: usize = 1 << 14;
/// Interval between attempts to write to a full disk, before the server gives up.
const ROOM_INTERVAL: Duration = Duration::from_millis(50);

/// The snapshot thread, and the files beside the log.
pub struct Helpers {
    /// Writes snapshots.
    pub snapshotter: Snapshotter,
    /// The files with the ensemble's configuration; `None` if they must not change.
    pub config_files: Option<ConfigFiles>,
    /// Whether a server that runs alone has saved the origin of its history since it started.
    pub noted_origin: bool,
}

/// The reason why nothing more can be written.
#[derive(Debug)]
enum Failure {
    Log(LogError),
    Epoch(EpochError),
    Rewrite(RewriteError),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log(error) => error.fmt(f),
            Self::Epoch(error) => error.fmt(f),
            Self::Rewrite(error) => error.fmt(f),
        }
    }
}

impl Failure {
    /// Whether a full disk is the only cause.
    fn is_full(&self) -> bool {
        match self {
            Self::Log(error) => error.is_full(),
            Self::Epoch(EpochError::Disk(error)) => error.is_full(),
            Self::Rewrite(error) => error.is_full(),
            Self::Epoch(_) => false,
        }
    }
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Self {
        Self::Log(error)
    }
}

impl From<EpochError> for Failure {
    fn from(error: EpochError) -> Self {
        Self::Epoch(error)
    }
}

impl From<RewriteError> for Failure {
    fn from(error: RewriteError) -> Self {
        Self::Rewrite(error)
    }
}

/// Commits the log. If the disk is full, tries again for a tick, because a file may be deleted any
/// moment. First gives up a snapshot that is being written, and frees the room of deleted files. At the end,
/// also deletes superseded files and copies of replaced data: the log needs the space.
fn commit_patiently(shared: &Shared, log: &mut Log) -> Result<(), LogError> {
    let error = match log.commit() {
        Err(LogError::Disk(error)) if error.is_full() && !log.has_failed() => error,
        done => return done.map(drop),
    };
    warn!("{error}; trying again for a moment");
    let _no_snapshot = shared.stop_snapshot();
    let (disk, dirs) = (shared.store.disk(), shared.store.dirs());
    disk.free_removed();
    let purge = |order| shared.store.purge_by(order);
    let end = Instant::now() + shared.config.timing.tick;
    loop {
        match log.commit() {
            Err(error) if log.has_failed() => return Err(error),
            Err(error) if error.is_full() && Instant::now() < end => {
                std::thread::sleep(ROOM_INTERVAL);
            }
            Err(LogError::Disk(error))
                if error.is_full() && purging::make_room(&shared.config.storage, purge) => {}
            Err(LogError::Disk(error)) if copies::make_room(&**disk, dirs, &error) => {}
            Err(error) if error.is_full() => {
                // A part of a large write may have taken the room that the restart needs. The first error tells more.
                let _ = log.abandon_pending();
                return Err(error);
            }
            done => return done.map(drop),
        }
    }
}

/// Writes until the queue says stop or the disk fails. Returns whether everything is durable.
pub fn run(shared: &Arc<Shared>, mut files: Files, helpers: &mut Helpers) -> bool {
    let mut batch = Vec::new();
    // Since when the mark in memory has been ahead of the durable one.
    let mut unsynced_since: Option<Instant> = None;
    let mut are_many = false;
    let mut lookout = Lookout::default();
    lookout.note(shared, &files);
    let (mut vigil, mut was_one) = (Vigil::default(), false);
    let mut began = Instant::now();
    loop {
        batch.clear();
        batch.shrink_to(KEPT_ITEMS);
        if was_one {
            // In an ensemble, the next write comes only after other servers have synced the last one.
            let others = match shared.is_alone() {
                true => Duration::ZERO,
                false => began.elapsed(),
            };
            vigil.keep_behind(others, || shared.log.has_items());
        }
        let patience = unsynced_since.map_or(deleted::INTERVAL, |_| IDLE);
        let is_idle = !shared.log.take(&mut batch, patience, are_many);
        let tasks: usize = batch.iter().map(LogItem::tasks).sum();
        let were_many = are_many;
        (are_many, was_one) = (tasks >= MANY, tasks == 1);
        if are_many != were_many {
            suit_time_slices(shared, are_many);
        }
        if unsynced_since.is_some_and(|since| is_idle || since.elapsed() > MARK_INTERVAL) {
            if let Err(error) = files.log.sync_mark() {
                give_up(shared, &error.into());
                return false;
            }
            unsynced_since = None;
        }
        lookout.look(shared, &mut files);
        next_log::tend(&mut files.log);
        if let Some(files) = &mut helpers.config_files {
            files.retry_if_due();
        }
        if is_idle {
            continue;
        }
        began = Instant::now();
        // A failure in the same batch would leave the name of a deleted log behind.
        if LogItem::may_delete_logs(&batch, files.log.last_zxid()) {
            lookout.forget_log(shared);
        }
        match write(shared, files, helpers, batch.drain(..)) {
            Ok((kept, Next::GoOn)) => {
                files = kept;
                lookout.note(shared, &files);
                unsynced_since.get_or_insert_with(Instant::now);
            }
            Ok((mut kept, Next::Stop)) => {
                lookout.end(shared, &mut kept);
                if let Some(files) = &mut helpers.config_files {
                    files.retry();
                }
                return match close(kept) {
                    Ok(()) => true,
                    Err(error) => {
                        error!("cannot close the log in order: {error}");
                        false
                    }
                };
            }
            Err(failure) => {
                give_up(shared, &failure);
                return false;
            }
        }
    }
}

/// Gives up the short time slices while batches are large. With short ones, this thread would sync before others have
/// filled the next batch. A server that runs alone keeps them, because there this thread answers all writes.
fn suit_time_slices(shared: &Shared, are_many: bool) {
    match are_many {
        _ if shared.is_alone() => {}
        true => time_slice::restore(),
        false => time_slice::shorten(),
    }
}

/// Stops serving after a write has failed for good.
fn give_up(shared: &Shared, failure: &Failure) {
    let copies = match failure.is_full() {
        true => copies::advice(shared.store.dirs()),
        false => String::new(),
    };
    let repair = match failure {
        Failure::Rewrite(error) if !error.concerns_disk() => String::new(),
        Failure::Log(LogError::Disk(error)) | Failure::Epoch(EpochError::Disk(error))
            if open_files::is_refusal(&error.cause) =>
        {
            format!("{}, and ", open_files::ADVICE)
        }
        _ => "free space or repair the disk, and ".to_owned(),
    };
    let why = format!("{failure}; {repair}the server restarts by itself{copies}");
    match failure.is_full() {
        true => shared.filled(why),
        false => shared.failed(why),
    }
}

/// Closes the files so that any server can start from them.
fn close(mut files: Files) -> Result<(), Failure> {
    files.epochs.catch_up(files.log.last_zxid())?;
    Ok(files.log.close()?)
}

/// Entries that are written but not durable yet.
#[derive(Clone, Copy)]
struct Unsynced {
    last: Zxid,
    entries: u64,
    bytes: usize,
}

enum Next {
    GoOn,
    Stop,
}

/// Writes a batch, makes it durable, and only then reports it.
fn write(
    shared: &Arc<Shared>,
    mut files: Files,
    helpers: &mut Helpers,
    batch: impl Iterator<Item = LogItem>,
) -> Result<(Files, Next), Failure> {
    let mut unsynced = None;
    let mut next = Next::GoOn;
    // Whether to drop entries that were to follow a refused truncation.
    let mut drops_entries = false;
    let mut askers = Vec::new();
    for item in batch {
        if drops_entries && item.is_entry() {
            continue;
        }
        if item.needs_sync() {
            commit(shared, &mut files.log, unsynced.take())?;
        }
        match item {
            LogItem::Append { zxid, entry } => {
                append(shared, &mut files, helpers, &mut unsynced, zxid, &entry)?;
            }
            LogItem::AppendAll(entries) => {
                for (zxid, entry) in entries.iter() {
                    append(shared, &mut files, helpers, &mut unsynced, zxid, entry)?;
                }
            }
            LogItem::Roll => files.log.roll()?,
            LogItem::Snapshot(info) => {
                files.log.roll_behind(info.zxid)?;
                helpers.snapshotter.start(info);
            }
            LogItem::SaveEpochs { accepted, current } => {
                save_origin(shared, &mut files.epochs)?;
                files.epochs.save(accepted, current)?;
                shared.node.epochs_saved(accepted, current);
            }
            LogItem::Truncate { to, rebuild } => {
                (files, drops_entries) = match rewrite::truncate(shared, files, to, rebuild)? {
                    Truncated::Done(files) => (files, false),
                    Truncated::Refused(files) => (files, true),
                };
            }
            LogItem::Install(received, kept) => {
                next = rewrite::install(shared, &mut files, (*received).into(), &kept)?;
            }
            LogItem::TakeOver(arrived, kept) => {
                next = rewrite::install(shared, &mut files, *arrived, &kept)?;
            }
            LogItem::Read { link, after, until } => {
                if let Err(error) = rewrite::read(shared, link, after, until) {
                    warn!(
                        "cannot start a thread to read the log for a learner: {error}; raise the limit of processes"
                    );
                    shared.node.log_read(link, None);
                }
            }
            LogItem::LookBack(client) => askers.push(client),
            LogItem::Configure {
                committed,
                proposed,
            } => {
                if let Some(files) = &mut helpers.config_files {
                    files.configured(&committed, proposed.as_deref());
                }
            }
            LogItem::Stop => next = Next::Stop,
        }
        if let Next::Stop = next {
            break;
        }
    }
    commit(shared, &mut files.log, unsynced)?;
    looking_back::answer(shared, askers);
    Ok((files, next))
}

/// Appends an entry to the log, and notes it in `unsynced`. Commits the log if the entry ends its file, or fills the buffer.
fn append(
    shared: &Arc<Shared>,
    files: &mut Files,
    helpers: &mut Helpers,
    unsynced: &mut Option<Unsynced>,
    zxid: Zxid,
    entry: &[u8],
) -> Result<(), Failure> {
    // From now on, this server has data that no ensemble agreed on.
    if shared.is_alone() && !helpers.noted_origin {
        origin::save_alone(
            &mut files.epochs,
            shared.node.origin(),
            files.log.last_zxid(),
        )?;
        helpers.noted_origin = true;
    }
    // A server that runs alone begins an epoch when the counter of the last one is used up. The
    // epoch files must say so before the log has an entry of it.
    if shared.is_alone() && zxid.epoch() > files.epochs.current() {
        files.epochs.save(zxid.epoch(), zxid.epoch())?;
    }
    files.log.append(zxid, entry)?;
    *unsynced = Some(Unsynced {
        last: zxid,
        entries: unsynced.map_or(0, |unsynced| unsynced.entries) + 1,
        bytes: unsynced.map_or(0, |unsynced| unsynced.bytes) + entry.len(),
    });
    if is_restore(entry) || unsynced.is_some_and(|it| it.bytes >= Budget::default().sync()) {
        commit(shared, &mut files.log, unsynced.take())?;
    }
    Ok(())
}

/// Saves which history this is and who must agree on it, before the epoch in which they do.
fn save_origin(shared: &Shared, epochs: &mut Epochs) -> Result<(), EpochError> {
    origin::save(epochs, &shared.node.origin())
}

fn commit(shared: &Arc<Shared>, log: &mut Log, unsynced: Option<Unsynced>) -> Result<(), LogError> {
    let Some(Unsynced {
        last,
        entries,
        bytes,
    }) = unsynced
    else {
        return Ok(());
    };
    let start = shared.clock.time();
    commit_patiently(shared, log)?;
    let end = shared.clock.time();
    let took = end - start;
    shared.load.stages.synced(last, start, end);
    shared.metrics.fsync_time.add(took);
    shared.metrics.batch_size.add(entries);
    if took > shared.config.storage.slow_sync {
        shared.slow_syncs.add(1);
        let cause = match shared.node.has_just_stood_still() {
            true => "this server stood still meanwhile",
            false => "is the disk shared or failing?",
        };
        warn!(
            "syncing the log took {} ms, which delays every write (fsync.warningthresholdms); {cause}",
            took.as_millis()
        );
    }
    let delay = delay(took, bytes);
    shared.node.sync_took(delay);
    shared.node.bytes_took(took - delay);
    shared.node.log_synced(last);
    Ok(())
}

/// Returns the part of a sync's time that its size does not explain. Larger batches help against this part only.
/// If all time counted, large batches would make the disk look slow, and the server would accept still larger ones.
fn delay(took: Duration, bytes: usize) -> Duration {
    /// Time for a byte, on a disk that writes 200 MB in a second.
    const BYTE: Duration = Duration::from_nanos(5);
    took.saturating_sub(BYTE.saturating_mul(bytes.try_into().unwrap_or(u32::MAX)))
}

/// Logs once, at the start, how durable acknowledged writes are.
pub fn announce(config: &Config) {
    if !config.storage.force_sync {
        warn!(
            "forceSync=no: writes are acknowledged before they are durable; a power cut can lose \
             them"
        );
    } else {
        info!("writes are acknowledged when they are durable");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_that_is_slow_for_its_size_alone_is_no_delay() {
        let took = Duration::from_millis(100);
        let delays = [0, 8_000_000, 32_000_000].map(|bytes| delay(took, bytes).as_millis());
        assert_eq!(delays, [100, 60, 0]);
    }
}
