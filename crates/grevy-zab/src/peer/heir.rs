//! Attempts to make way for a server with other data.

use super::Peer;
use crate::common::RoleEnded;
use crate::past::Written;
use crate::time::Time;
use core::time::Duration;

/// Pause after the first attempt. Each further one is twice as long, because the reason for a failure may
/// last: others may hear the server with the data, and not reach the port where it would lead.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// The longest pause.
const LONGEST_PAUSE: Duration = Duration::from_secs(10 * 60);

/// The attempts so far.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// The earliest time for the next one.
    next: Time,
    pause: Duration,
}

impl Attempts {
    /// Begins an attempt, unless it is too early for one.
    pub fn begin(&mut self, now: Time) -> bool {
        let may_begin = now >= self.next;
        if may_begin {
            self.pause = (self.pause * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE);
            self.next = now + self.pause;
        }
        may_begin
    }
}

impl Peer {
    /// The end of the time for another server, for which this one makes way, to lead and pass on its data.
    pub(super) fn waits_until(&self) -> Option<Time> {
        let common = &self.common;
        if !matches!(common.written, Written::Traces { .. }) {
            return None;
        }
        let own = self.past();
        let waits = common.pasts.values().any(|past| own.gives_way_to(past));
        let idle_until = self.served_at.max(self.hoped_at) + common.idle_init() * 2;
        waits.then(|| idle_until.min(self.served_at + common.timing.init * 2))
    }

    /// Goes on with the own history if nobody has led for too long. The other server may stand still, or
    /// its data may have no room here.
    pub(super) fn wait_no_longer(&mut self, now: Time) -> Result<(), RoleEnded> {
        if self.waits_until().is_none_or(|until| now < until) {
            return Ok(());
        }
        self.common.waited_in_vain = true;
        self.common.warn(
            "a server with other data is connected, and this ensemble has waited for it to lead, since nothing is \
             left here that clients have written; the ensemble now goes on without that data. Look for the \
             cause in that server's log; then restart all servers to try again",
        );
        Err(RoleEnded("a server with other data did not lead".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn attempts_to_make_way_become_rare() {
        let mut attempts = Attempts::default();
        let begun: Vec<u64> = (0..2000)
            .filter(|second| attempts.begin(Time(second * 1_000_000)))
            .collect();
        assert_eq!(begun, [0, 10, 30, 70, 150, 310, 630, 1230, 1830]);
    }
}
