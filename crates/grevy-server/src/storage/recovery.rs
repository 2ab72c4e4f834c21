//! Recovers a server's state: reads the storage and builds the tree.

mod build;
mod heap;
mod look;
mod watched;

pub use look::look;

use crate::config::Config;
use crate::metrics::ServerMetrics;
use crate::printable::first_of;
use crate::storage::options;
use crate::storage::snapshot_board::{SnapshotBoard, Written};
use build::{Plan, build};
use grevy_proto::{Epoch, Zxid};
use grevy_storage::recovery::Start;
use grevy_storage::snapshot::{SealedSnapshot, SnapshotError};
use grevy_storage::{
    Disk, DiskError, DiskOp, Epochs, Log, OpenOptions, Opened, Recover, RecoveryError,
    SnapshotWriter, Store,
};
use grevy_tree::{Tree, TreeConfig};
use grevy_zab::{LogEntry, VoterStatus};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tracing::{info, warn};
use watched::{Advanced, Watched};

/// The warning if a member comes up without data.
const MISSING: &str = "the data of this server is missing. It has served before, or db.autocreate is false, \
                       so it does not vote until a leader has sent it the data. If no server has any, \
                       stop all, and put an empty file named initialize into the dataDir of each";

/// The warning if the tree has another digest than the log says.
const MISMATCH: &str = "digest mismatch after recovery: the data differs from what was logged; \
                        compare it with that of another server";
/// Told instead if there are paths that are not ASCII.
const PERHAPS: &str = "digest mismatch after recovery: the log is probably from a leader whose JVM has no \
                       UTF-8 locale, because there are paths that are not ASCII; if it is not, the data \
                       differs from what was logged, and must be compared with that of another server";

/// Znodes that are held in memory at a time to be written.
const SLICE: usize = 256;

/// The files that the log's thread writes to.
pub struct Files {
    /// The log.
    pub log: Log,
    /// The epochs, which must not fall behind the log's.
    pub epochs: Epochs,
}

/// The recovered state, with the files to go on with.
pub struct Recovery {
    /// The tree.
    pub tree: Tree,
    /// The data directories.
    pub store: Store,
    /// The log and the epochs, ready for the next transaction.
    pub files: Files,
    /// The last transactions, for learners; none for a server that runs alone.
    pub recent: Vec<LogEntry>,
    /// Whether a member of an ensemble may vote with what was found.
    pub voter_status: VoterStatus,
    /// Times and counts of the recovery, for operators.
    pub startup: Startup,
}

/// Times and counts of a recovery, for operators.
#[derive(Debug, Clone)]
pub struct Startup {
    /// Total duration.
    pub took: Duration,
    /// Time spent on reading the snapshot.
    pub snapshot_took: Duration,
    /// Number of replayed transactions.
    pub log_entries: u64,
    /// The snapshot that was loaded, or the first one ever.
    pub snapshot: Option<Written>,
    /// Whether the state matches the last digest in the log.
    pub digest_matches: bool,
}

impl Startup {
    /// Records the recovery in the metrics, and its snapshot on the board.
    pub fn report(self, metrics: &ServerMetrics, snapshots: &SnapshotBoard) {
        metrics.startup_load_time.add(self.took);
        metrics.startup_snapshot_load_time.add(self.snapshot_took);
        let replay = self.took.saturating_sub(self.snapshot_took);
        metrics.startup_log_load_time.add(replay);
        metrics.startup_log_entries.add(self.log_entries);
        metrics
            .digest_mismatches
            .add(u64::from(!self.digest_matches));
        if let Some(snapshot) = self.snapshot {
            snapshots.loaded(snapshot);
        }
    }
}

/// The reason why there is no state to start with.
#[derive(Debug)]
pub enum RecoverError {
    /// The storage cannot be opened or read.
    Storage(RecoveryError),
    /// The thread that reads the files cannot be started.
    Thread(io::Error),
    /// The first snapshot of an empty server could not be written.
    FirstSnapshot(DiskError),
    /// There is no data, and `db.autocreate=false` forbids starting without.
    NoData,
}

impl RecoverError {
    /// Whether a full disk is the only cause.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Storage(RecoveryError::Disk(error)) | Self::FirstSnapshot(error) => {
                error.is_full()
            }
            Self::Storage(_) | Self::Thread(_) | Self::NoData => false,
        }
    }
}

impl fmt::Display for RecoverError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Storage(RecoveryError::Disk(error)) => write!(f, "{error}{}", step(error)),
            Self::Storage(error) => error.fmt(f),
            Self::Thread(error) => write!(
                f,
                "cannot start a thread to read the files: {error}; look for a limit of processes \
                 or memory"
            ),
            Self::FirstSnapshot(error) => {
                write!(f, "cannot write the first snapshot: {error}{}", step(error))
            }
            Self::NoData => f.write_str(
                "there is no data, and db.autocreate=false keeps a server from starting without; \
                 if this server is new, create an empty file named initialize in dataDir and start \
                 it again",
            ),
        }
    }
}

impl std::error::Error for RecoverError {}

/// Advice for a file that cannot be used; empty if none is known.
fn step(error: &DiskError) -> &'static str {
    match error.cause.kind() {
        io::ErrorKind::PermissionDenied => {
            "; give dataDir and all below it to the user that runs the server, with chown -R, and \
             let that user write there, with chmod -R u+rwX"
        }
        io::ErrorKind::NotFound if matches!(error.op, DiskOp::Lock | DiskOp::List) => {
            "; datadir.autocreate=false keeps the server from creating it: mount its volume, or correct \
             dataDir and dataLogDir. Create the directory only for a new server"
        }
        io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory => {
            "; a file is where a directory should be: set another dataDir, or move the file"
        }
        io::ErrorKind::ReadOnlyFilesystem => {
            "; mount the volume for writing, or set another dataDir"
        }
        _ => "",
    }
}

/// Settings for opening the directories.
fn open_options(config: &Config) -> OpenOptions {
    OpenOptions {
        log: options::log_options(config),
        create_dirs: config.storage.create_directories,
        create_db: config.storage.create_database,
        trust_empty: config.storage.trust_empty_snapshot,
        cut_unmarked_tail: config.storage.cut_unmarked_tail,
        member: config.member.is_some(),
        accept_lost_mark: config.storage.accept_lost_mark,
        keep_all: config.storage.purge_interval.is_none(),
        server: config.my_id.map(grevy_proto::ServerId),
    }
}

/// Opens the directories and rebuilds the durable state.
pub fn recover(config: &Config, disk: Arc<dyn Disk>, seed: u64) -> Result<Recovery, RecoverError> {
    let start = Instant::now();
    let options = open_options(config);
    let dirs = options::dirs(config);
    let tree_config = options::tree_config(config, seed);
    let plan = plan(config, tree_config.clone());
    let read = |visitor: &mut dyn Recover| Store::open(disk, dirs, options, visitor);
    let (opened, built) = build(plan, read).map_err(RecoverError::Thread)?;
    let Opened {
        store,
        log,
        epochs,
        recovered,
    } = opened.map_err(RecoverError::Storage)?;
    for note in &recovered.notes {
        warn!("{note}");
    }
    let snapshot_took = built.loaded.map_or(Duration::ZERO, |at| at - start);
    let mut digest_matches = true;
    let (tree, loaded, voter_status) = match recovered.start {
        Start::Unknown if config.member.is_none() => return Err(RecoverError::NoData),
        Start::Unknown => {
            warn!("{MISSING}");
            (Tree::new(tree_config), None, VoterStatus::Abstaining)
        }
        Start::Empty => {
            let (tree, first) = begin(config, &store, tree_config)?;
            (tree, Some(first), VoterStatus::Empty)
        }
        Start::History { snapshot, zxid } => {
            let voter_status = match recovered.is_incomplete {
                // An incomplete history counts as none: the server votes only while nobody else has
                // any.
                true => VoterStatus::Empty,
                false => voter_status(zxid, epochs.accepted()),
            };
            let built = built.tree;
            let (mut tree, matches) =
                built.unwrap_or_else(|| (Tree::new(tree_config.clone()), true));
            // A fuzzy start passes through states that differ from those with a digest in the log.
            digest_matches = matches || recovered.is_fuzzy;
            finish_with_warnings(&mut tree);
            let loaded = match snapshot {
                _ if recovered.is_fuzzy => {
                    let path = write_snapshot(config, &store, &mut tree);
                    written(path.map_err(RecoverError::FirstSnapshot)?, zxid)
                }
                Some((path, zxid, _)) => written(path, zxid),
                // The log was trusted without a snapshot. An empty snapshot beside it spares the
                // next start that trust. A snapshot of its end might hold transactions that a
                // leader removes later.
                None => begin(config, &store, tree_config)?.1,
            };
            (tree, Some(loaded), voter_status)
        }
    };
    let voter_status = match recovered.is_new {
        true => VoterStatus::New,
        false => voter_status,
    };
    if let Some(charset) = tree.charset() {
        info!(
            "the log's last digest takes paths as {charset}, because the JVM that wrote it ran \
             without a UTF-8 locale; the data matches it"
        );
    }
    if !digest_matches {
        let may_be_encoded = tree.has_strange_paths();
        warn!("{}", if may_be_encoded { PERHAPS } else { MISMATCH });
    }
    info!(
        "recovered {} znodes up to zxid {} in {} ms; replayed {} transactions from the log",
        tree.znode_count(),
        tree.last_zxid(),
        start.elapsed().as_millis(),
        recovered.txns
    );
    let startup = Startup {
        took: start.elapsed(),
        snapshot_took,
        log_entries: recovered.txns,
        snapshot: loaded,
        digest_matches,
    };
    Ok(Recovery {
        tree,
        store,
        files: Files { log, epochs },
        recent: built.recent.into(),
        voter_status,
        startup,
    })
}

/// Makes an empty tree, and writes its snapshot beside the log.
fn begin(
    config: &Config,
    store: &Store,
    tree_config: TreeConfig,
) -> Result<(Tree, Written), RecoverError> {
    let mut tree = Tree::new(tree_config);
    let path = write_snapshot(config, store, &mut tree).map_err(RecoverError::FirstSnapshot)?;
    store.created().map_err(RecoverError::FirstSnapshot)?;
    let first = written(path, tree.last_zxid());
    Ok((tree, first))
}

/// Whether a member whose history ends at `last` may vote.
fn voter_status(last: Zxid, accepted: Epoch) -> VoterStatus {
    match accepted {
        // A leader began to replace this server's data and did not finish.
        accepted if accepted < last.epoch() => VoterStatus::Abstaining,
        Epoch(0) if last == Zxid::ZERO => VoterStatus::Empty,
        _ => VoterStatus::Normal,
    }
}

/// Rebuilds the state after a truncation, from directories that are open. The caller must have
/// dropped the files that it had opened.
pub fn rebuild(
    config: &Config,
    store: &Store,
    tree: TreeConfig,
) -> Result<(Tree, Files), RecoverError> {
    reload(config, store, tree, || {}).map(|(tree, files, _)| (tree, files))
}

/// Like [`rebuild`], with reports of progress. Also returns the snapshot that the next start will need.
pub(super) fn reload(
    config: &Config,
    store: &Store,
    tree: TreeConfig,
    advanced: impl Fn() + Sync,
) -> Result<(Tree, Files, Option<Written>), RecoverError> {
    // Recovery must not be ended early: it would take good files for damaged ones.
    let advanced = || {
        advanced();
        Ok(())
    };
    // The node still has its recent transactions.
    let plan = Plan {
        keep: 0,
        ..plan(config, tree.clone())
    };
    let read = |visitor: &mut dyn Recover| store.recover(&mut Watched::new(visitor, &advanced));
    let (recovered, built) = build(plan, read).map_err(RecoverError::Thread)?;
    let (log, epochs, recovered) = recovered.map_err(RecoverError::Storage)?;
    for note in &recovered.notes {
        warn!("{note}");
    }
    match recovered.start {
        Start::History { snapshot, zxid } => {
            let (mut tree, _) = built.tree.unwrap_or_else(|| (Tree::new(tree), true));
            finish_with_warnings(&mut tree);
            let mut needed = snapshot.map(|(path, zxid, _)| written(path, zxid));
            if recovered.is_fuzzy {
                let path = write_snapshot(config, store, &mut tree);
                needed = Some(written(path.map_err(RecoverError::FirstSnapshot)?, zxid));
            }
            Ok((tree, Files { log, epochs }, needed))
        }
        Start::Empty | Start::Unknown => Err(RecoverError::NoData),
    }
}

/// Builds the state in a leader's snapshot, without any transaction behind it.
///
/// # Errors
/// The outer error: no thread can be started.
pub(super) fn load(
    config: &Config,
    file: &SealedSnapshot,
    tree: TreeConfig,
    advanced: Advanced<'_>,
) -> io::Result<Result<Tree, SnapshotError>> {
    let read = |visitor: &mut dyn Recover| file.read(&mut Watched::new(visitor, advanced));
    let (read, built) = build(plan(config, tree), read)?;
    let built = read.and(built.tree.ok_or(SnapshotError::CutShort));
    Ok(built.map(|(tree, _)| finish_received(tree)))
}

/// Finishes the tree from a leader's snapshot.
pub(crate) fn finish_received(mut tree: Tree) -> Tree {
    if let Some(paths) = first_of(tree.finish_recovery().iter()) {
        info!(
            "the leader's snapshot lacks the access control list of {paths}, which is usual with a busy Java leader; \
             nobody may access such a znode until a later transaction brings its list"
        );
    }
    tree
}

/// Frees a tree, so that any thread can use its memory. May stop other threads for a moment.
pub(super) fn free(tree: Tree) {
    drop(tree);
    heap::trim();
}

/// Describes the snapshot in an existing file.
fn written(path: PathBuf, zxid: Zxid) -> Written {
    let modified = path.metadata().and_then(|metadata| metadata.modified());
    let modified = modified.unwrap_or_else(|_| SystemTime::now());
    let age = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    Written {
        path,
        zxid,
        wall_ms: i64::try_from(age.as_millis()).unwrap_or(i64::MAX),
    }
}

/// Writes a snapshot of the whole tree at once. Leaves no file if that fails.
pub fn write_snapshot(
    config: &Config,
    store: &Store,
    tree: &mut Tree,
) -> Result<PathBuf, DiskError> {
    let info = tree.start_snapshot();
    let writer = write_body(config, store, tree, info.zxid);
    tree.abandon_snapshot();
    let writer = writer?;
    // A digest block of an empty database says zero, as the Java server writes it.
    let digest = match info.zxid {
        Zxid::ZERO => 0,
        _ => info.digest,
    };
    let file = writer.finish(options::trailers(&config.storage, info.zxid, digest))?;
    Ok(file.path)
}

fn write_body(
    config: &Config,
    store: &Store,
    tree: &mut Tree,
    zxid: Zxid,
) -> Result<SnapshotWriter, DiskError> {
    let mut writer = store.snapshot(zxid, options::compression(config))?;
    writer.hurry();
    let mut slice = Vec::new();
    loop {
        let more = tree.snapshot_slice(SLICE, &mut slice);
        if let Err(error) = writer.write(&slice) {
            // Best effort: the next start removes the file, too.
            let _ = writer.abort();
            return Err(error);
        }
        slice.clear();
        if !more {
            return Ok(writer);
        }
    }
}

fn plan(config: &Config, tree: TreeConfig) -> Plan {
    let keep = config.storage.commit_log_count as usize;
    Plan {
        tree,
        field_limit: options::field_limit(config),
        keep: config.member.as_ref().map_or(0, |_| keep),
    }
}

/// Finishes a recovered tree, and warns about everything unusual in it.
fn finish_with_warnings(tree: &mut Tree) {
    let ttl_znodes = tree.disabled_ttl_znodes();
    if ttl_znodes > 0 {
        warn!(
            "kept {ttl_znodes} TTL znodes, which never expire while extendedTypesEnabled is not true; \
             set it on every server"
        );
    }
    if let Some(paths) = first_of(tree.finish_recovery().iter()) {
        warn!("no file has the access control list of {paths}; nobody may access such a znode");
    }
    let orphans = tree.drop_orphan_ephemerals();
    let orphans = orphans
        .iter()
        .map(|it| format!("{}: its session {} does not exist", it.path, it.session));
    if let Some(orphans) = first_of(orphans) {
        warn!("deleted {orphans}");
    }
}
