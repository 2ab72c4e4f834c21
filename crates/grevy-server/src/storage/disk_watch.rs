//! Waits until a disk that failed or is full can be written to again.

use super::{copies, options, purging, replaced};
use crate::config::Config;
use grevy_storage::purge::purge_stopped;
use grevy_storage::{Dirs, Disk, DiskError, RealDisk, Store, room};
use std::sync::Arc;
use std::time::Duration;

/// Interval between attempts to write.
const INTERVAL: Duration = Duration::from_secs(1);
/// A disk that fails within this time after the start is left alone for as long, unless it is full.
pub const SOON: Duration = Duration::from_secs(60);

/// Deletes superseded files, and returns whether there were any.
pub type Purge = Arc<dyn Fn() -> bool + Send + Sync>;

/// Waits until there is room for a server that could not start because its disk is full.
pub async fn has_room(config: Config) {
    let dirs = options::dirs(&config);
    let of = dirs.clone();
    let storage = config.storage.clone();
    let purge = move || {
        purging::make_room(&config.storage, |order| {
            purge_stopped(&RealDisk, &of, order)
        })
    };
    // Superseded files need to be looked for only once, because nothing is written meanwhile.
    let _ = tokio::task::spawn_blocking(purge).await;
    let purge = Arc::new(move || replaced::make_room(&storage, replaced::is_full));
    takes_writes(Arc::new(RealDisk), dirs, true, purge).await;
}

/// Waits until a server could write to these directories. If they are full, calls `purge`.
///
/// `may_be_missing`: before the first start, the directories need not exist. Later, a missing
/// directory means that the disk is missing.
pub async fn takes_writes(disk: Arc<dyn Disk>, dirs: Dirs, may_be_missing: bool, purge: Purge) {
    wait_until(
        move || match with_room(&*disk, &dirs, &*purge, || room::check(&*disk, &dirs)) {
            Ok(()) => true,
            Err(error) => may_be_missing && error.is_not_found(),
        },
    )
    .await;
}

/// Like [`takes_writes`], for a server that has run. Creates directories again that somebody has deleted to make room.
pub(super) async fn store_takes_writes(store: Store, purge: Purge) {
    wait_until(move || {
        let (disk, dirs) = (&**store.disk(), store.dirs());
        let attempt = || store.restore_dirs().and_then(|()| room::check(disk, dirs));
        with_room(disk, dirs, &*purge, attempt).is_ok()
    })
    .await;
}

async fn wait_until(is_ready: impl Fn() -> bool + Clone + Send + 'static) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        // A disk may hang, so a separate thread waits for it.
        if let Ok(true) = tokio::task::spawn_blocking(is_ready.clone()).await {
            return;
        }
    }
}

/// Makes an `attempt` to write. Deletes superseded files and copies of replaced data if they keep the disk full.
fn with_room(
    disk: &dyn Disk,
    dirs: &Dirs,
    purge: &dyn Fn() -> bool,
    attempt: impl Fn() -> Result<(), DiskError>,
) -> Result<(), DiskError> {
    loop {
        match attempt() {
            Err(error) if error.is_full() && purge() => {}
            Err(error) if copies::make_room(disk, dirs, &error) => {}
            checked => return checked,
        }
    }
}
