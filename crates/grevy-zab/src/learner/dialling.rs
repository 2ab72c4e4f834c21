//! A learner's attempts to connect to its leader.

use super::{Learner, Phase};
use crate::common::Common;
use crate::output::Output;
use crate::time::Time;
use core::time::Duration;
use grevy_proto::ServerId;

/// Time that an elected Java server gets to listen for learners. It needs some hundred ms.
const JAVA_OPENS: Duration = Duration::from_secs(2);
/// Pause before another attempt.
const PAUSE: Duration = Duration::from_millis(100);

/// Orders a connection to the leader, or to the follower that serves this observer.
pub(super) fn dial(common: &mut Common, leader: ServerId, master: Option<ServerId>) {
    let mut timeout = common.timing.connect;
    // A frozen leader's system accepts the connection, but no handshake of TLS or SASL ends.
    if common.may_be_grevy(master.unwrap_or(leader)) {
        timeout = timeout.min(common.agreement()).min(common.idle_init());
    }
    common.output(match master {
        Some(master) => Output::DialMaster { master, timeout },
        None => Output::Dial { leader, timeout },
    });
}

impl Learner {
    /// Whether the connection has brought no answer yet.
    pub fn is_unanswered(&self) -> bool {
        self.phase == Phase::Introduced
    }

    /// Whether a Grevy leader serves nobody, and neither NEWLEADER nor a snapshot has come, while the voters that were heard could elect another one.
    pub fn has_waited_in_vain(&self, common: &Common) -> bool {
        let past = common.pasts.get(&self.leader);
        let is_heard =
            |it| it == common.me || it != self.leader && !common.silent_voters.contains(&it);
        past.is_some_and(|it| it.run != 0 && it.served_in < self.epoch)
            && matches!(self.phase, Phase::Promised | Phase::Synchronising)
            && self.snapshot.is_none()
            && !common.has_nothing()
            && common.members.is_quorum(is_heard)
    }

    /// Plans another attempt after a lost connection, if a Java leader may not listen yet. Returns whether there will be one.
    ///
    /// A proxy accepts such a connection, and then ends it. The leader would wait `initLimit` for a learner that gives up.
    pub fn plan_redial(&mut self, common: &mut Common, now: Time, found_at: Time) -> bool {
        let may_open = self.is_unanswered()
            && self.master.is_none()
            && !common.may_be_grevy(self.leader)
            && common.connected.get(&self.leader) == Some(&true)
            && now - found_at < JAVA_OPENS;
        if let Some(link) = self.link.take_if(|_| may_open) {
            common.hang_up(link, "the leader does not listen yet");
            (self.phase, self.redial) = (Phase::Dialling, Some(now + PAUSE));
        }
        may_open
    }

    /// The time of the planned attempt.
    pub fn redials_at(&self) -> Option<Time> {
        self.redial
    }

    /// Makes the planned attempt, if that is due.
    pub fn redial(&mut self, common: &mut Common, now: Time) {
        if self.redial.take_if(|at| *at <= now).is_some() {
            dial(common, self.leader, self.master);
        }
    }
}
