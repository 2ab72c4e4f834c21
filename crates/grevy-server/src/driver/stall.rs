//! Tells of a disk that stands still. The log's thread can tell of a slow sync only when that is over.

use super::Driver;
use grevy_node::Status;
use grevy_zab::Stall;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::warn;

/// Time between two looks at the disk's progress.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time without progress after which the log first has a warning.
const NOTICED: Duration = Duration::from_secs(3);
/// Time between two further warnings.
const REMINDER: Duration = Duration::from_secs(60);

impl Driver {
    /// The time for which the disk has had work and finished none, in ms.
    pub(crate) fn disk_stalled_ms(&self) -> u64 {
        self.stalled_ms.load(Ordering::Relaxed)
    }

    /// Describes a stall that has lasted long enough to be noticed.
    pub(crate) fn disk_stall(&self) -> Option<String> {
        let millis = self.disk_stalled_ms();
        (Duration::from_millis(millis) >= NOTICED).then(|| describe(millis))
    }

    /// Looks at the disk's progress until the server stops.
    pub(crate) async fn watch_for_stalls(self: Arc<Self>) {
        let (mut stall, mut next_warning) = (Stall::default(), NOTICED);
        loop {
            tokio::time::sleep(INTERVAL).await;
            // Logs the reminders of a missing leader. Nothing else does while the node only waits for its disk.
            self.look_at_node(|node| {
                self.ensemble
                    .settled(node, self.clock.time(), &self.metrics)
            });
            let lasted = self.look_at_node(|node| match node.status() {
                // A failure has a line and a metric of its own.
                Status::StorageFailed(_) => Duration::ZERO,
                _ => node.peer().look_at_disk(&mut stall, self.clock.time()),
            });
            let millis = u64::try_from(lasted.as_millis()).unwrap_or(u64::MAX);
            self.stalled_ms.store(millis, Ordering::Relaxed);
            if lasted.is_zero() {
                next_warning = NOTICED;
            } else if lasted >= next_warning {
                next_warning += REMINDER;
                warn!("{}", describe(millis));
            }
        }
    }
}

fn describe(millis: u64) -> String {
    format!(
        "this server's disk has finished no write for {millis} ms; check the disks of dataDir and dataLogDir"
    )
}
