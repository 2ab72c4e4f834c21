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
/// Time within which a moved client arrives unless it has met a silent server.
const PROMPT: Duration = Duration::from_secs(3);
/// Number of prompt arrivals in a row that count as proof, too. Clients may not know the emptiest server at all.
const STREAK: usize = 10;

/// The evidence since this server began to move clients.
#[derive(Debug)]
pub(super) struct Trial {
    /// The lowest number of connections that the emptiest server has had.
    least: usize,
    /// The number of all servers' connections when a client last could go, and that time.
    complete: (usize, Instant),
    /// A session that was moved in the last step, until its client has arrived.
    scout: Option<SessionId>,
    /// Number of scouts in a row that have arrived promptly.
    streak: usize,
    /// Whether a scout has lost its session.
    has_failed: bool,
}

impl Trial {
    pub fn new(now: Instant, least: usize) -> Self {
        Self {
            least,
            complete: (0, now),
            scout: None,
            streak: 0,
            has_failed: false,
        }
    }

    /// Returns how many clients may go now. The emptiest server has `least` connections, and all have `total`.
    pub fn allow(&mut self, now: Instant, least: usize, total: usize) -> usize {
        let (expected, since) = self.complete;
        let is_over = total >= expected || now >= since + PATIENCE;
        if self.scout.take_if(|_| is_over).is_some() && self.streak < STREAK {
            self.streak = if now < since + PROMPT {
                self.streak + 1
            } else {
                0
            };
        }
        self.least = self.least.min(least);
        let allowed = match least - self.least {
            _ if self.streak == STREAK => usize::MAX,
            gain @ PROOF.. => gain.saturating_mul(gain),
            _ if self.scout.is_some() || self.has_failed => return 0,
            _ => 1,
        };
        (self.complete, self.scout) = ((total, now), None);
        allowed
    }

    /// Notes the sessions that were moved.
    pub fn sent(&mut self, sessions: &[SessionId]) {
        self.scout = sessions.first().copied();
    }

    /// Gives up if the session of the awaited client has ended.
    pub fn look_for_end(&mut self, lives: impl Fn(SessionId) -> bool) {
        if let Some(session) = self.scout.take_if(|it| !lives(*it)) {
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
        trial.sent(&[SessionId(8)]);
        trial.look_for_end(|_| true);
        assert_eq!(trial.allow(start + PATIENCE, 0, 99), 1);
    }

    #[test]
    fn after_a_lost_session_nobody_goes_until_the_emptiest_server_gains_clients() {
        let (mut trial, start) = begun();
        trial.look_for_end(|_| false);
        let allowed = [0, 1, 3].map(|least| trial.allow(start + PATIENCE, least, 100));
        assert_eq!(allowed, [0, 0, 9]);
    }

    #[test]
    fn prompt_arrivals_at_other_servers_are_proof_even_if_these_sessions_end_later() {
        let (mut trial, start) = begun();
        for _ in 1..STREAK {
            assert_eq!(trial.allow(start, 0, 100), 1);
            trial.look_for_end(|_| false);
            trial.sent(&[SessionId(8)]);
        }
        assert_eq!(trial.allow(start, 0, 100), usize::MAX);
    }
}
