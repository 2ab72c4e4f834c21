//! The time that due sessions get while [handshakes wait unread](crate::unread_handshakes).
//!
//! A flood of connections must keep no dead session for ever, so each session gets one more timeout. Thousands of TLS handshakes
//! take longer than that. Sessions therefore get more as long as spared ones do come back.

use super::{Session, millis};
use crate::time::Time;
use core::time::Duration;

/// Most time that a session gets while others come back, unless its timeout is longer.
const LONGEST: Duration = Duration::from_secs(120);

/// The state of the wait for handshakes.
#[derive(Debug, Default)]
pub(crate) struct Sparing {
    until: Time,
    /// The last time at which a spared session was heard again.
    last_return: Option<Time>,
}

impl Sparing {
    /// Lets sessions wait that become due before this time.
    pub fn last_until(&mut self, time: Time) {
        self.until = self.until.max(time);
    }

    /// Notes a sign of life that gives the session this `deadline`.
    pub(super) fn hear(&mut self, session: &mut Session, heard: Time, deadline: Time) {
        if session.spared_ms > 0 && deadline > session.deadline {
            session.spared_ms = 0;
            self.last_return = self.last_return.max(Some(heard));
        }
    }

    /// Returns the deadline that the session should have, and counts the time that it gains.
    pub(super) fn spare(&self, session: &mut Session, now: Time) -> Time {
        if now < session.deadline || now >= self.until {
            return session.deadline;
        }
        let timeout = session.timeout();
        let most = match self.last_return.is_some_and(|at| now - at < timeout) {
            true => timeout.max(LONGEST),
            false => timeout,
        };
        let left = millis(most).saturating_sub(session.spared_ms);
        let more = (self.until - session.deadline).min(Duration::from_millis(left.into()));
        session.spared_ms += millis(more);
        session.deadline + more
    }
}
