//! Tells of a disk that stands still. The log's thread can tell of a slow sync only when that is over.

use super::Driver;
use crate::storage::shared::Shared;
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
/// Time from which on one operation for a snapshot counts as a stall. The last sync of a large file may take seconds.
const SLOW_SNAPSHOT: Duration = Duration::from_secs(10);
/// Time between two further warnings.
const REMINDER: Duration = Duration::from_secs(60);

/// The operation of the disk for which a snapshot waited at the last look.
#[derive(Default)]
struct SnapshotWait {
    operation: Option<u64>,
    lasted: Duration,
}

impl SnapshotWait {
    /// Returns the length of a stall, or zero. Counts looks, so that a pause of the whole process adds nothing.
    fn look(&mut self, operation: Option<u64>) -> Duration {
        let is_same = operation.is_some() && operation == self.operation;
        self.operation = operation;
        self.lasted = if is_same {
            self.lasted + INTERVAL
        } else {
            Duration::ZERO
        };
        Some(self.lasted)
            .filter(|it| *it >= SLOW_SNAPSHOT)
            .unwrap_or_default()
    }
}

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
    pub(crate) async fn watch_for_stalls(self: Arc<Self>, storage: Arc<Shared>) {
        let mut snapshot = SnapshotWait::default();
        let (mut stall, mut next_warning) = (Stall::default(), NOTICED);
        loop {
            tokio::time::sleep(INTERVAL).await;
            let of_snapshot = snapshot.look(storage.snapshots.operation());
            // This call also logs the reminders of a missing leader. No other comes while the node only waits for its disk.
            self.with_node(|node, _| node.snapshot_stalled(of_snapshot));
            let lasted = self.look_at_node(|node| match node.status() {
                // A failure has a line and a metric of its own.
                Status::StorageFailed(_) => Duration::ZERO,
                _ => node
                    .peer()
                    .look_at_disk(&mut stall, self.clock.time())
                    .max(of_snapshot),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_long_operation_of_a_snapshot_is_a_stall() {
        let mut wait = SnapshotWait::default();
        let mut after =
            |looks, operation| (0..looks).fold(0, |_, _| wait.look(operation).as_secs());
        assert_eq!(
            [after(20, None), after(10, Some(1)), after(10, Some(3))],
            [0; 3]
        );
        assert_eq!([after(2, Some(3)), after(1, Some(5))], [11, 0]);
    }
}
