//! Clients that come back, and whose handshakes a server has not read yet.
//!
//! The server cannot tell which sessions these clients want. A worker may get no processor, or thousands of TLS handshakes may
//! wait. All sessions that are due therefore wait, too, for a limited time.

use crate::node::Node;
use crate::reports::RETRY;
use crate::signs::Sign;
use crate::time::{Now, Time};
use core::time::Duration;
use grevy_proto::quorum::UNREAD;

/// The wait from which on a handshake counts as unread. The shell looks for such handshakes equally often.
pub const LONG_WAIT: Duration = Duration::from_millis(250);

impl Node {
    /// Notes that a handshake has waited unread for [`LONG_WAIT`]. A learner tells its leader with the next report.
    pub fn handshakes_wait(&mut self, now: Now) {
        self.spare_sessions_until(self.end_of_wait(now.time));
        if self.peer.leader_link().is_some() {
            let sign = Sign::new(UNREAD, self.config.tick, now.time);
            self.also_heard.push(sign);
        }
    }

    /// Lets the sessions wait that this server would end before `until`, because their handshakes may be unread.
    pub fn spare_sessions_until(&mut self, until: Time) {
        self.local.clock.sparing.last_until(until);
        self.read_only.clock.sparing.last_until(until);
        if self.peer.leads() {
            self.clock.sparing.last_until(until);
        }
    }

    /// Notes a learner's report that handshakes wait there.
    pub(crate) fn handshakes_wait_at_learner(&mut self, now: Time) {
        self.clock.sparing.last_until(self.end_of_wait(now));
    }

    /// Leaves time for the shell's next look, for a late report, and for a client that has given up and tries again.
    fn end_of_wait(&self, now: Time) -> Time {
        now + self.config.tick + RETRY
    }
}
