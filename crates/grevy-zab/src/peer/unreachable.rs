//! A leader that could not be reached.
//!
//! If the others can hear a server but not reach it, they would elect it again and again: each that
//! gives up hears that another one follows it already. So after two failed attempts in a row, the
//! server is left out of elections for a while. That lasts as long as others may still try to reach
//! it, and an election takes. A server that the quorum needs is never left out.
//! A learner leaves out a leader with another state in the same way.

use crate::time::Time;
use grevy_proto::ServerId;

/// The last leader that could not be reached, if no other was found and none has served this server since.
#[derive(Debug, Default)]
pub(super) struct Unreachable(Option<Failed>);

#[derive(Debug)]
struct Failed {
    server: ServerId,
    /// The end of the exclusion; `None` after the first failure.
    until: Option<Time>,
}

impl Unreachable {
    /// Notes that the leader could not be reached. The second time in a row, it is left out until
    /// `until`.
    pub fn failed(&mut self, server: ServerId, until: Time) {
        let again = self.0.as_ref().is_some_and(|last| last.server == server);
        let until = again.then_some(until);
        self.0 = Some(Failed { server, until });
    }

    /// Leaves a leader out at once, for another reason.
    pub fn leave_out(&mut self, server: ServerId, until: Time) {
        let until = Some(until);
        self.0 = Some(Failed { server, until });
    }

    /// Notes that a leader was found.
    pub fn found(&mut self, leader: ServerId) {
        self.0.take_if(|failed| failed.server != leader);
    }

    /// Returns the server to leave out, and until when.
    pub fn left_out(&self, now: Time) -> Option<(ServerId, Time)> {
        let failed = self.0.as_ref()?;
        let until = failed.until.filter(|until| now < *until)?;
        Some((failed.server, until))
    }
}
