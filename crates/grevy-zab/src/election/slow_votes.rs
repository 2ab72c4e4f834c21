//! The wait for a better vote at a server that has often chosen its leader in vain.
//!
//! A voter that cannot reach the candidate begins one round after another. The wait therefore goes on across rounds, because
//! a quorum would never agree for long enough within one.

use super::Election;
use super::vote::Vote;
use crate::time::Time;
use alloc::collections::BTreeMap;
use core::time::Duration;
use grevy_proto::ServerId;

/// The state of the wait.
#[derive(Debug, Default)]
pub(super) struct SlowVotes {
    least_wait: Duration,
    /// For each candidate, its vote and the time at which a quorum first agreed on it. A better vote ends the entry.
    agreed: BTreeMap<ServerId, (Vote, Time)>,
}

impl SlowVotes {
    /// Notes that this server has taken up a vote.
    pub fn take_up(&mut self, vote: &Vote) {
        self.agreed.retain(|_, (agreed, _)| !vote.beats(agreed));
    }
}

impl Election {
    /// Waits this long for a better vote once a quorum agrees, even if none seems possible. Others may pass on the vote of
    /// a server that is not connected here.
    pub(crate) fn wait_at_least(&mut self, wait: Duration) {
        self.slow_votes.least_wait = wait;
    }

    /// Notes that a quorum agrees with this server's vote, and returns the rest of the [least wait](Self::wait_at_least).
    /// Nobody waits if a candidate that has withdrawn or is left out could stand again meanwhile.
    pub(super) fn wait_for_slow_votes(&mut self, now: Time) -> Duration {
        if self.shunned.is_some() || self.better_one_has_withdrawn() {
            return Duration::ZERO;
        }
        let SlowVotes { least_wait, agreed } = &mut self.slow_votes;
        let entry = agreed.entry(self.proposal.leader);
        let (_, since) = *entry.or_insert((self.proposal, now));
        least_wait.saturating_sub(now - since)
    }
}
