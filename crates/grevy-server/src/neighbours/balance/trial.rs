//! Tries with single clients whether the emptiest server can be reached.
//!
//! A server may have no clients because their packets are dropped. Some libraries wait a whole session timeout for such a
//! server, and lose the session.

use grevy_proto::SessionId;
use std::time::{Duration, Instant};
use tracing::info;

/// Gain of connections that proves that clients arrive. A single one may be a health check.
const PROOF: usize = 2;
/// Time after which a moved client has arrived, or has lost its session.
const PATIENCE: Duration = Duration::from_secs(45);
/// Number of surviving sessions that count as proof, too. Clients may not know the emptiest server at all.
const SCOUTS: usize = 10;

/// The evidence since this server began to move clients.
#[derive(Debug)]
pub(super) struct Trial {
    /// The lowest number of connections that the emptiest server has had.
    least: usize,
    /// The numbers of all servers' connections when the last scouts could go. Each may include a question that was just asked.
    totals: [usize; 3],
    /// When the last scout could go.
    sent_at: Instant,
    /// The first sessions that were moved.
    scouts: Vec<SessionId>,
    /// Whether all scouts have survived; `None` until that is known.
    verdict: Option<bool>,
}

impl Trial {
    /// Begins a trial. The emptiest server has `least` connections, and all have at least `total` that last.
    pub fn new(now: Instant, least: usize, total: usize) -> Self {
        Self {
            least,
            totals: [total; 3],
            sent_at: now,
            scouts: Vec::new(),
            verdict: None,
        }
    }

    /// Returns how many clients may go now. The emptiest server has `least` connections, and all have `total`.
    pub fn allow(&mut self, now: Instant, least: usize, total: usize) -> usize {
        self.least = self.least.min(least);
        let gain = least - self.least;
        let has_waited = now >= self.sent_at + PATIENCE;
        if has_waited && self.scouts.len() >= SCOUTS {
            self.verdict.get_or_insert(true);
        }
        // Other clients come and go, so the total is only a hint that the last scout has arrived.
        let has_arrived = self.scouts.is_empty() || self.totals.iter().any(|it| total >= *it);
        // A first arrival proves nothing, but is a reason to try further.
        let has_scouts = self.scouts.len() < SCOUTS * (1 + gain);
        match (self.verdict, gain) {
            (Some(true), _) => usize::MAX,
            (_, PROOF..) => gain.saturating_mul(gain),
            (None, _) if has_scouts && (has_arrived || has_waited) => {
                self.totals = match has_waited {
                    true => [total; 3],
                    false => [self.totals[1], self.totals[2], total],
                };
                self.sent_at = now;
                1
            }
            _ => 0,
        }
    }

    /// Notes the sessions that were moved.
    pub fn sent(&mut self, sessions: &[SessionId]) {
        let room = 2 * SCOUTS - self.scouts.len();
        self.scouts.extend(sessions.iter().take(room));
    }

    /// Gives up if the session of a scout has ended.
    pub fn look_for_end(&mut self, lives: impl Fn(SessionId) -> bool) {
        if self.verdict.is_none()
            && let Some(session) = self.scouts.iter().find(|it| !lives(**it))
        {
            self.verdict = Some(false);
            info!(
                "session {session} has ended after its client was moved to balance the load. Others move only if the \
                 emptiest server gains clients. If the session has expired, check that clients can reach every server"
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
        let mut trial = Trial::new(start, 0, 100);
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
    fn a_connection_that_was_counted_once_is_not_waited_for() {
        let (mut trial, start) = begun();
        assert_eq!(trial.allow(start, 0, 101), 1);
        trial.sent(&[SessionId(8)]);
        assert_eq!(trial.allow(start, 0, 99), 0);
        assert_eq!(trial.allow(start, 0, 100), 1);
    }

    #[test]
    fn ten_more_clients_go_one_by_one_after_a_single_arrival() {
        let (mut trial, start) = begun();
        for _ in 1..2 * SCOUTS {
            assert_eq!(trial.allow(start, 1, 100), 1);
            trial.sent(&[SessionId(8)]);
        }
        assert_eq!(trial.allow(start, 1, 100), 0);
    }

    #[test]
    fn after_a_lost_session_nobody_goes_until_the_emptiest_server_gains_clients() {
        let (mut trial, start) = begun();
        trial.look_for_end(|_| false);
        let allowed = [0, 1, 3].map(|least| trial.allow(start + PATIENCE, least, 100));
        assert_eq!(allowed, [0, 0, 9]);
    }

    #[test]
    fn a_growing_total_proves_nothing_until_ten_sessions_have_survived() {
        for (survive, allowed) in [(true, usize::MAX), (false, 0)] {
            let (mut trial, start) = begun();
            for step in 1..SCOUTS {
                assert_eq!(trial.allow(start, 0, 100 + step), 1);
                trial.sent(&[SessionId(8)]);
            }
            assert_eq!(trial.allow(start, 0, 200), 0);
            trial.look_for_end(|_| survive);
            assert_eq!(trial.allow(start + PATIENCE, 0, 200), allowed);
        }
    }
}
