//! Writes snapshots while the server serves. Slices of the tree are so short that no request
//! notices them, and no lock is held while the disk works. The log has the disk in between, unless
//! the snapshot is urgent.

use crate::storage::options;
use crate::storage::shared::Shared;
use crate::storage::snapshot_board::Written;
use crate::tree_lock::TreeLock;
use grevy_storage::DiskError;
use grevy_storage::pace::{PIECE, Pace};
use grevy_storage::snapshot::{SnapshotFile, SnapshotWriter};
use grevy_tree::SnapshotInfo;
use std::collections::VecDeque;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Instant;
use tracing::{error, info};

/// Znodes in a slice, which is serialised while writes wait for the tree.
const SLICE: usize = 256;
/// Pause after a slice, as a multiple of the time that the slice took.
const REST: u32 = 4;
/// Pause after a slice of an urgent snapshot.
const URGENT_REST: u32 = 1;
/// Slices of changed znodes in memory that make a snapshot urgent. Each has 128 KiB or more.
const LONG_BACKLOG: usize = 32;

/// The end of a snapshot that has not failed.
enum Ended {
    Written(SnapshotFile),
    /// The server stops, needs the room, or is about to replace its state.
    GivenUp,
    /// Other servers wait for a newer snapshot, which begins next.
    Superseded,
}

/// Starts snapshots; the thread behind it writes one at a time.
#[derive(Debug)]
pub struct Snapshotter {
    orders: mpsc::Sender<SnapshotInfo>,
    thread: JoinHandle<()>,
}

impl Snapshotter {
    /// Starts the thread.
    pub fn start_thread(shared: Arc<Shared>) -> std::io::Result<Self> {
        let (orders, received) = mpsc::channel();
        let thread = std::thread::Builder::new()
            .name("snapshot".to_owned())
            .spawn(move || {
                for info in received {
                    let written = snapshot(&shared, info);
                    shared.node.snapshot_done(written);
                    shared.snapshots.next_may_begin();
                }
            })?;
        Ok(Self { orders, thread })
    }

    /// Orders the snapshot that the tree has begun.
    pub fn start(&self, info: SnapshotInfo) {
        // Sending cannot fail: the thread ends only after this sender is gone.
        let _ = self.orders.send(info);
    }

    /// Waits for the thread to end. If the server stops, a snapshot that is being written is given
    /// up.
    pub fn stop(self) {
        drop(self.orders);
        let _ = self.thread.join();
    }
}

/// Writes a snapshot and reports it. Returns whether it is complete.
fn snapshot(shared: &Shared, info: SnapshotInfo) -> bool {
    // While this lock is held, the history is not rewritten. A later report could name a snapshot that is gone.
    let _writing = shared.snapshot_lock.lock();
    let start = Instant::now();
    let result = write(shared, info);
    let written = matches!(result, Ok(Ended::Written(_)));
    match result {
        Ok(Ended::Written(file)) => {
            let took = start.elapsed();
            info!(
                "wrote {} ({} znodes, {} bytes) in {} ms",
                file.path.display(),
                info.znodes,
                file.bytes,
                took.as_millis()
            );
            shared.metrics.snapshot_time.add(took);
            shared.snapshots.written(Written {
                path: file.path,
                zxid: info.zxid,
                wall_ms: shared.clock.now().wall_ms,
            });
        }
        Ok(Ended::Superseded) => {
            let zxid = info.zxid;
            info!("gave up the snapshot of {zxid}, because another server waits for a newer one");
        }
        Ok(Ended::GivenUp) => {
            let why = match shared.is_stopping() {
                true => "the server stops",
                false => "the log needs the space, or the leader's data replaces this server's",
            };
            shared.snapshots.failed(why.to_owned());
        }
        Err(error) => {
            shared.metrics.snapshot_errors.add(1);
            shared.snapshots.failed(error.to_string());
            // The log and the server go on; the next snapshot comes at its usual time.
            error!("cannot write a snapshot: {error}; older snapshots and the log are complete");
            shared.abandon_snapshot();
        }
    }
    written
}

fn write(shared: &Shared, info: SnapshotInfo) -> Result<Ended, DiskError> {
    let (board, compression) = (&shared.snapshots, options::compression(&shared.config));
    let mut writer = board.at_disk(|| shared.store.snapshot(info.zxid, compression))?;
    shared.node.snapshot_readable();
    let mut pace = Pace::default();
    let mut rest = REST;
    let mut bytes = Vec::with_capacity(PIECE + (64 << 10));
    let mut backlog = VecDeque::new();
    loop {
        let Some(more) = slice(&shared.tree, &mut backlog, &mut bytes, rest) else {
            return board.at_disk(|| writer.abort()).map(|()| Ended::GivenUp);
        };
        if bytes.len() >= PIECE || !more {
            if more && shared.node.is_snapshot_superseded() {
                return give_up(shared, writer).map(|()| Ended::Superseded);
            }
            if rest == URGENT_REST
                || backlog.len() >= LONG_BACKLOG
                || shared.node.is_snapshot_urgent()
            {
                rest = URGENT_REST;
                pace.hurry();
                writer.hurry();
            }
            if let Err(error) = pace.piece(|| board.at_disk(|| writer.write(&bytes))) {
                // Best effort: the next start removes it, too.
                let _ = board.at_disk(|| writer.abort());
                if error.is_full() {
                    shared.store.disk().free_removed();
                }
                return Err(error);
            }
            bytes.clear();
        }
        if !more {
            let trailers = options::trailers(&shared.config.storage, info.zxid, info.digest);
            return board
                .at_disk(|| writer.finish(trailers))
                .map(Ended::Written);
        }
        if shared.is_stopping() {
            return give_up(shared, writer).map(|()| Ended::GivenUp);
        }
    }
}

/// Appends a slice of the tree to `bytes`, and pauses for `rest` times as long. Returns whether more
/// will come; `None` if somebody else has given the snapshot up. `backlog`: slices that were taken from the tree already.
fn slice(
    tree: &TreeLock,
    backlog: &mut VecDeque<Vec<u8>>,
    bytes: &mut Vec<u8>,
    rest: u32,
) -> Option<bool> {
    if let Some(slice) = backlog.pop_front() {
        bytes.extend_from_slice(&slice);
        let is_given_up = tree.try_glance().is_some_and(|it| !it.is_taking_snapshot());
        return (!is_given_up).then_some(true);
    }
    if then_rest(tree.read(), rest, |tree| tree.snapshot_znodes(SLICE, bytes)) {
        return Some(true);
    }
    then_rest(tree.write(), rest, |tree| {
        *backlog = tree.take_snapshot_backlog();
        tree.is_taking_snapshot()
            .then(|| !backlog.is_empty() || tree.snapshot_slice(SLICE, bytes))
    })
}

/// Does some work under a lock, unlocks, and pauses for `rest` times as long as the work took.
fn then_rest<G, R>(mut guard: G, rest: u32, work: impl FnOnce(&mut G) -> R) -> R {
    let start = Instant::now();
    let result = work(&mut guard);
    let took = start.elapsed();
    drop(guard);
    std::thread::sleep(took * rest);
    result
}

fn give_up(shared: &Shared, writer: SnapshotWriter) -> Result<(), DiskError> {
    shared.abandon_snapshot();
    shared.snapshots.at_disk(|| writer.abort())
}
