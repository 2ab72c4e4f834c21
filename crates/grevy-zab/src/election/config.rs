//! Times and rules of elections.

use core::time::Duration;

/// Times and rules of elections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ElectionConfig {
    /// First pause before the vote is sent again (`fastleader.minNotificationInterval`, 200 ms). It
    /// doubles each time.
    pub min_interval: Duration,
    /// Longest such pause (`fastleader.maxNotificationInterval`, 60 s). A server without a vote stops doubling at 500 ms.
    pub max_interval: Duration,
    /// Longest wait for votes that may still come once there is a quorum (200 ms).
    pub finalize_wait: Duration,
    /// Longest such wait if no vote comes with any history. A silent voter that can be reached may
    /// still be loading data, which a new ensemble would shut out.
    pub begin_wait: Duration,
    /// Whether configurations of other servers are taken over (`reconfigEnabled`).
    pub reconfig: bool,
}
