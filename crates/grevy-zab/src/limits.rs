//! Optional limits of an ensemble.

use core::time::Duration;

/// Most bytes of committed transactions that may wait for a server or a disk, unless [memory is small](crate::Peer::limit_lag).
pub const MOST_LAG: usize = 256 << 20;

/// Optional limits: off, or at ZooKeeper's defaults, unless set. The names given are those of
/// ZooKeeper's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Time after which an elected server gives up waiting for a quorum's epochs, if one of its
    /// electors looks for a leader again (`leader.maxTimeToWaitForEpoch`). `None`: it waits as long as
    /// for any other step, and `initLimit` at most.
    pub epoch_wait: Option<Duration>,
    /// Most observers that are sent a snapshot at a time (`leader.maxConcurrentSnapSyncs`).
    pub snapshots: usize,
    /// Most observers that are sent missing transactions at a time
    /// (`leader.maxConcurrentDiffSyncs`).
    pub diffs: usize,
    /// Longest time that an observer waits after losing its leader, before it looks for the next
    /// (`observer.election.DelayMs`). The time is drawn.
    pub observer_election_delay: Duration,
    /// Whether followers serve observers (`observerMasterPort`), and observers connect to them.
    pub observer_masters: bool,
    /// Longest time that an observer waits after all followers have refused it
    /// (`observer.reconnectDelayMs`). The time is drawn.
    pub observer_reconnect_delay: Duration,
    /// Longest silence of another server, if that is less than `syncLimit` allows.
    pub silence: Option<Duration>,
    /// The last counter of an epoch. A leader that has given it out steps down, and another epoch
    /// begins (ZOOKEEPER-1277). A server that runs alone goes on without.
    pub last_counter: u32,
    /// Seed of the random numbers.
    pub seed: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            epoch_wait: None,
            snapshots: 10,
            diffs: 100,
            observer_election_delay: Duration::ZERO,
            observer_masters: false,
            observer_reconnect_delay: Duration::ZERO,
            silence: None,
            // ZooKeeper leaves out the very last counter, too.
            last_counter: u32::MAX - 1,
            seed: 0,
        }
    }
}
