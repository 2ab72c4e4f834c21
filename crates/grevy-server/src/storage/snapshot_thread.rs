//! Writes snapshots while the server serves. Slices of the tree are so short that no request
//! notices them, and no lock is held while the disk works. The log has the disk in between, unless
//! the snapshot is urgent.

use crate::storage::options;
use crate::storage::shared::Shared;
use crate::storage::snapshot_board::Written;
use crate::storage::snapshot_slices::{Slices, pieces};
use grevy_storage::DiskError;
use grevy_storage::pace::{PIECE, Pace};
use grevy_storage::snapshot::{SnapshotFile, SnapshotWriter};
use grevy_tree::SnapshotInfo;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Instant;
use tracing::{error, info};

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
    let mut slices = Slices::default();
    let mut bytes = Vec::with_capacity(PIECE + (64 << 10));
    loop {
        let Some(more) = slices.append_next(&shared.tree, &mut bytes) else {
            return board.at_disk(|| writer.abort()).map(|()| Ended::GivenUp);
        };
        if bytes.len() >= PIECE || !more {
            if more && shared.node.is_snapshot_superseded() {
                return give_up(shared, writer).map(|()| Ended::Superseded);
            }
            slices.is_awaited = slices.is_awaited || shared.node.is_snapshot_urgent();
            let written = pieces(&bytes).try_for_each(|piece| {
                if slices.is_urgent() {
                    pace.hurry();
                    writer.hurry();
                } else {
                    writer.slow_down();
                }
                pace.piece(|| board.at_disk(|| writer.write(piece)))
            });
            if let Err(error) = written {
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

fn give_up(shared: &Shared, writer: SnapshotWriter) -> Result<(), DiskError> {
    shared.abandon_snapshot();
    shared.snapshots.at_disk(|| writer.abort())
}
