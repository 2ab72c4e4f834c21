//! Tries with single clients whether the emptiest server can be reached.
//!
//! A server may have no clients because their packets are dropped. Some libraries wait a whole session timeout for such a
//! server, and lose the session.

use grevy_proto::SessionId;
use std::time::{Duration, Instant};
use tracing::warn;

/// Gain of connections that proves that clients arrive. A single one may be a health check.
const PROOF: usize = 2;
/// Longest wait for a moved client. Missing connections may also belong to clients that have left for good.
const PATIENCE: Duration = Duration::from_secs(45);
/// Most clients to move while none arrives at the emptiest server.
const MOST_SCOUTS: usize = 32;

/// The evidence since this server began to move clients.
#[derive(Debug)]
pub(super) struct Trial {
    /// The lowest number of connections that the emptiest server has had.
    least: usize,
    /// The number of all servers' connections when a client last could go, and that time.
    complete: (usize, Instant),
    /// Sessions that were moved without proof.
    scouts: Vec<SessionId>,
    is_proven: bool,
    /// Whether one of these sessions has ended.
    has_failed: bool,
}

impl Trial {
    pub fn new(now: Instant, least: usize) -> Self {
        Self {
            least,
            complete: (0, now),
            scouts: Vec::new(),
            is_proven: false,
            has_failed: false,
        }
    }

    /// Returns how many clients may go now. The emptiest server has `least` connections, and all have `total`.
    pub fn allow(&mut self, now: Instant, least: usize, total: usize) -> usize {
        self.least = self.least.min(least);
        let gain = least - self.least;
        self.is_proven = gain >= PROOF;
        if self.is_proven {
            return gain.saturating_mul(gain);
        }
        let (expected, since) = self.complete;
        let is_one_missing = total < expected && now < since + PATIENCE;
        if is_one_missing || self.has_failed || self.scouts.len() >= MOST_SCOUTS {
            return 0;
        }
        self.complete = (total, now);
        1
    }

    /// Notes the sessions that were moved.
    pub fn sent(&mut self, sessions: &[SessionId]) {
        if !self.is_proven {
            self.scouts.extend(sessions);
        }
    }

    /// Gives up if a session has ended that was moved without proof.
    pub fn look_for_ends(&mut self, lives: impl Fn(SessionId) -> bool) {
        if self.is_proven || self.has_failed {
            return;
        }
        if let Some(session) = self.scouts.iter().find(|it| !lives(**it)) {
            self.has_failed = true;
            warn!(
                "session {session} has ended after this server sent its client away to balance the load. No more clients \
                 are moved until the emptiest server gains some. Check that clients can reach every server"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a trial whose first client has gone, and the time of that.
    fn begun() -> (Trial, Instant) {
        let start = Instant::now();
        let mut trial = Trial::new(start, 0);
        assert_eq!(trial.allow(start, 0, 100), 1);
        trial.sent(&[SessionId(7)]);
        (trial, start)
    }

    #[test]
    fn the_next_client_goes_when_the_last_one_has_arrived_or_has_kept_its_session() {
        let (mut trial, start) = begun();
        assert_eq!(trial.allow(start, 0, 99), 0);
        assert_eq!(trial.allow(start, 0, 100), 1);
        trial.look_for_ends(|_| true);
        assert_eq!(trial.allow(start + PATIENCE, 0, 99), 1);
    }

    #[test]
    fn after_a_lost_session_nobody_goes_until_the_emptiest_server_gains_clients() {
        let (mut trial, start) = begun();
        trial.look_for_ends(|_| false);
        let allowed = [0, 1, 3].map(|least| trial.allow(start + PATIENCE, least, 100));
        assert_eq!(allowed, [0, 0, 9]);
    }
}
