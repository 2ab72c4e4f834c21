//! Changes a learner's history as its leader orders: removes the end, or replaces all of it. Also
//! reads a leader's own log back for a learner.

use super::{Next, aside, save_origin};
use crate::budget::Budget;
use crate::storage::arrived::{Arrived, State};
use crate::storage::recovery::{self, Files, RecoverError};
use crate::storage::shared::Shared;
use crate::storage::snapshot_board::Written;
use grevy_proto::Zxid;
use grevy_storage::epochs::EpochError;
use grevy_storage::log::TruncateError;
use grevy_storage::snapshot::{SealedSnapshot, SnapshotError};
use grevy_storage::{DiskError, Log, LogError, Rejected, Replaced};
use grevy_tree::Tree;
use grevy_zab::{LinkId, LogEntry};
use std::fmt;
use std::io;
use std::sync::Arc;
use tracing::{info, warn};

/// Least limit for reading back, in bytes, however small the snapshot is. A learner that is sent a
/// snapshot has to disconnect its clients.
const MIN_READ: u64 = 4 << 20;
/// Bytes of a short transaction. Such transactions take three times their size in memory, so a survivor gets no more of them than others.
const SHORT_ENTRY: usize = 64;

/// The reason why a history could not be rewritten.
#[derive(Debug)]
pub(super) enum RewriteError {
    Aside(DiskError),
    Truncate(Zxid, LogError),
    Rebuild(RecoverError),
    /// The files end at the first zxid, and should reach the second.
    Short(Zxid, Zxid),
    /// The files no longer show that they have everything that this member has acknowledged.
    Incomplete,
    Load(SnapshotError),
    Install(DiskError),
    Origin(EpochError),
    Log(LogError),
}

impl RewriteError {
    /// Whether this server's disk may be the cause.
    pub(super) fn concerns_disk(&self) -> bool {
        !matches!(
            self,
            Self::Load(SnapshotError::Body(_))
                | Self::Rebuild(RecoverError::Thread(_))
                | Self::Short(..)
                | Self::Incomplete
        )
    }

    /// Whether a full disk is the only cause.
    pub(super) fn is_full(&self) -> bool {
        match self {
            Self::Truncate(_, error) | Self::Log(error) => error.is_full(),
            Self::Rebuild(error) => error.is_full(),
            Self::Aside(error) | Self::Install(error) | Self::Origin(EpochError::Disk(error)) => {
                error.is_full()
            }
            Self::Origin(_) | Self::Load(_) | Self::Short(..) | Self::Incomplete => false,
        }
    }
}

impl fmt::Display for RewriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncate(to, error) => {
                write!(f, "cannot remove the transactions above {to}: {error}")
            }
            Self::Rebuild(error) => {
                write!(f, "cannot rebuild the state from the storage: {error}")
            }
            Self::Short(end, needed) => write!(
                f,
                "cannot rebuild the state from the storage: the files end at {end} instead of {needed}. \
                 If somebody has deleted logs, put them back, or empty this server"
            ),
            Self::Incomplete => write!(
                f,
                "cannot rebuild the state from the storage: files are missing, and acknowledged changes may be, too. \
                 Find out who deletes files; this server will get the data from its leader"
            ),
            Self::Load(SnapshotError::Body(error)) => write!(
                f,
                "cannot load the leader's snapshot: {error}. If that repeats, check the leader's files with `grevy verify`"
            ),
            Self::Load(error) => write!(
                f,
                "cannot load the leader's snapshot from this server's disk: {error}"
            ),
            Self::Aside(error) => write!(
                f,
                "cannot keep a copy of this server's data before the leader's replaces it: \
                 {error}. To go on without a copy, set grevy.setAsideLimitKb=0"
            ),
            Self::Install(error) => write!(f, "cannot take over the leader's snapshot: {error}"),
            Self::Origin(error) => write!(
                f,
                "cannot note that the leader's snapshot replaces this server's history: {error}"
            ),
            Self::Log(error) => error.fmt(f),
        }
    }
}

/// The result of a truncation, with the files to go on with.
pub(super) enum Truncated {
    Done(Files),
    /// The files cannot lead back to the state after `to`.
    Refused(Files),
}

/// Removes all transactions above `to`.
pub(super) fn truncate(
    shared: &Shared,
    mut files: Files,
    to: Zxid,
    rebuild: bool,
) -> Result<Truncated, RewriteError> {
    let quiet = shared.stop_snapshot();
    let is_reload = rebuild && to == files.log.last_zxid();
    let set_aside = |log: &Log| aside::before_truncation(shared, log, to);
    let truncated = shared.store.truncate_after(&mut files.log, to, set_aside);
    let refused = match truncated {
        Ok(()) => None,
        Err(TruncateError::Log(error)) => return Err(RewriteError::Truncate(to, error)),
        Err(refused) => Some(refused),
    };
    if rebuild || refused.is_some() {
        let was_incomplete = files.epochs.is_incomplete();
        // Recovery opens the files anew.
        drop(files);
        let has_room = Budget::default().has_room_beside(shared.tree.read().memory());
        // The node has dropped its clients only if it has asked for the rebuild.
        if rebuild && !has_room {
            make_room(shared);
        }
        let config = shared.tree.read().config().clone();
        let advanced = || shared.node.load_advanced();
        let recovered = recovery::reload(&shared.config, &shared.store, config, advanced);
        let (tree, reopened, snapshot) = recovered.map_err(RewriteError::Rebuild)?;
        // Somebody may have deleted a log since the last look. The node would go on with a gap.
        if is_reload && tree.last_zxid() < to {
            shared.needed.lock().note_gap(to);
            return Err(RewriteError::Short(tree.last_zxid(), to));
        }
        // Only a new start keeps this member from voting with less than it has acknowledged.
        if reopened.epochs.is_incomplete() && !was_incomplete {
            let applied = shared.tree.read().last_zxid();
            shared.needed.lock().note_gap(applied);
            return Err(RewriteError::Incomplete);
        }
        // The truncation may have removed a newer snapshot, which must not count as deleted by somebody else.
        if let Some(snapshot) = snapshot {
            shared.snapshots.loaded(snapshot);
        }
        files = reopened;
        shared.replace_tree(tree);
    }
    drop(quiet);
    let Some(refused) = refused else {
        shared.node.truncated(to);
        return Ok(Truncated::Done(files));
    };
    let why = format!(
        "cannot remove the transactions above {to}, so this server asks for a snapshot: {refused}"
    );
    let last = shared.tree.read().last_zxid();
    shared.node.truncation_refused(last, &why);
    Ok(Truncated::Refused(files))
}

/// Makes a leader's snapshot the base of the history, and its state the server's. A server that stops during the load
/// keeps its own history, and must write nothing that was to follow the snapshot.
pub(super) fn install(
    shared: &Shared,
    files: &mut Files,
    arrived: Arrived,
    kept: &[LogEntry],
) -> Result<Next, RewriteError> {
    let quiet = shared.stop_snapshot();
    let is_included = aside::is_included(shared, &files.log, &arrived);
    let Arrived { zxid, file, state } = arrived;
    // Loading comes first, so that a damaged snapshot replaces no file.
    let tree = match state {
        State::Loaded(tree) => *tree,
        State::InFile(_) => match load(shared, &file) {
            Err(_) if shared.is_stopping() => {
                info!("gave up loading the leader's snapshot; this server keeps its own files");
                // Best effort: the next start removes the file, too.
                let _ = file.discard();
                return Ok(Next::Stop);
            }
            loaded => loaded?,
        },
    };
    let replaced = match is_included {
        true => Replaced::Included,
        false => aside::set_aside(shared, &files.log).map_err(RewriteError::Aside)?,
    };
    if shared.node.makes_way() {
        let marked = files.epochs.mark_incomplete();
        marked.map_err(RewriteError::Install)?;
        // The mark comes first: without it, the data here could pass for the leader's after a crash.
        save_origin(shared, &mut files.epochs).map_err(RewriteError::Origin)?;
    }
    let kept = kept.iter().map(|entry| (entry.zxid, &*entry.bytes));
    let store = &shared.store;
    let installed = store.install(
        file,
        zxid,
        &mut files.log,
        &mut files.epochs,
        kept,
        replaced,
    );
    let file = installed.map_err(RewriteError::Log)?;
    info!(
        "installed the leader's state at {zxid} ({} znodes) as {}",
        tree.znode_count(),
        file.path.display()
    );
    shared.node.load_advanced();
    tell_of_renamed(shared);
    shared.replace_tree(tree);
    drop(quiet);
    shared.snapshots.written(Written {
        path: file.path,
        zxid,
        wall_ms: shared.clock.now().wall_ms,
    });
    shared.node.snapshot_installed();
    Ok(Next::GoOn)
}

/// Frees this server's tree, and then loads the leader's snapshot.
fn load(shared: &Shared, file: &SealedSnapshot) -> Result<Tree, RewriteError> {
    make_room(shared);
    let config = shared.tree.read().config().clone();
    let advanced = || {
        shared.node.load_advanced();
        match shared.is_stopping() {
            true => Err(Rejected("the server stops".to_owned())),
            false => Ok(()),
        }
    };
    match recovery::load(&shared.config, file, config, &advanced) {
        Ok(loaded) => loaded.map_err(RewriteError::Load),
        Err(error) => Err(RewriteError::Rebuild(RecoverError::Thread(error))),
    }
}

/// Frees the tree, unless the files lack some of its data. If no other tree takes its place, the server restarts from its files.
fn make_room(shared: &Shared) {
    if shared.needed.lock().lacks_data() {
        return;
    }
    let tree = shared.tree.withdraw();
    let mib = tree.memory() >> 20;
    info!(
        "freeing the tree ({mib} MiB) before the next one is loaded, because memory is short for both"
    );
    recovery::free(tree);
}

/// Logs how much room the files take that no longer belong to any history here. The server deletes
/// those that are there twice.
fn tell_of_renamed(shared: &Shared) {
    if let Err(error) = shared.store.merge_apart() {
        warn!("cannot compare files of replaced histories: {error}");
    }
    match shared.store.set_apart() {
        Ok(files) if files.is_empty() => {}
        Ok(files) => {
            let lens = files.iter().filter_map(|file| file.metadata().ok());
            let bytes: u64 = lens.map(|metadata| metadata.len()).sum();
            warn!(
                "kept {} snapshots and logs ({} MB) of replaced histories as grevy.apart.*; delete \
                 them when nobody needs them{}",
                files.len(),
                bytes >> 20,
                match shared.config.storage.purge_interval {
                    Some(_) => ", or move them to another disk: the oldest go when room is needed",
                    None => "",
                }
            );
        }
        Err(error) => warn!("cannot look for files of replaced histories: {error}"),
    }
}

/// Reads transactions back in a thread of its own, so that no commit waits for that.
pub(super) fn read(shared: &Arc<Shared>, link: LinkId, after: Zxid, until: Zxid) -> io::Result<()> {
    let shared = shared.clone();
    std::thread::Builder::new()
        .name("read-log".to_owned())
        .spawn(move || {
            let budget = Budget::default().beside(shared.tree.glance().memory());
            let is_survivor = shared.node.may_hold_clients(link);
            let observers = shared.node.observers_with_survivor(link);
            let limit = match is_survivor {
                true => budget.read_back_for_survivor() as u64,
                false => {
                    // Observers may be many, and each gets a copy of its own.
                    let share = observers.map_or(0, |count| budget.read_back() / count.max(1));
                    read_limit(&shared).clamp(share as u64, budget.read_back() as u64)
                }
            };
            let count = budget.read_back() / SHORT_ENTRY;
            // Only a Grevy server that has served keeps clients waiting meanwhile, or a leader that needs this learner.
            let has_served = observers.is_some();
            let is_patient = !has_served && shared.node.serves_clients();
            let found = shared
                .store
                .read_log_paced(after, until, limit, count, is_patient);
            let entries = found.unwrap_or_else(|error| {
                warn!("cannot read the log back for a learner: {error}");
                None
            });
            let entry = |(zxid, bytes)| LogEntry { zxid, bytes };
            let entries = entries.map(|entries| entries.into_iter().map(entry).collect());
            shared.node.log_read(link, entries);
        })?;
    Ok(())
}

/// The most to read back, in bytes: a part of the newest snapshot's size (`snapshotSizeFactor`),
/// because beyond that a snapshot is cheaper. A factor of 0 means no such limit.
fn read_limit(shared: &Shared) -> u64 {
    let factor = shared.config.storage.snapshot_size_factor;
    if factor == 0.0 {
        return u64::MAX;
    }
    let newest = shared.snapshots.outcome().newest;
    let size = newest.and_then(|newest| newest.path.metadata().ok());
    let size = size.map_or(0, |metadata| metadata.len());
    ((size as f64 * factor) as u64).max(MIN_READ)
}
