//! Clients that want to resume a session, and wait long for the answer.
//!
//! Such a client sends no pings, and tries no other server. Its session must not end meanwhile.

use crate::clients::Clients;
use crate::connection::CloseReason;
use crate::node::Node;
use crate::output::Service;
use crate::sessions::Resuming;
use crate::signs::Sign;
use crate::time::Time;
use alloc::vec::Vec;

/// A wait is long from this part of the session's timeout on.
const PART: u32 = 4;
/// Number of looks for long waits in a tick, at a server that has not joined yet.
const LOOKS: u32 = 8;

impl Resuming {
    fn waits_long(&self, now: Time) -> bool {
        now - self.since >= self.ask.timeout / PART
    }
}

impl Node {
    /// Returns signs of life for the local or the global sessions whose clients wait long, and have not hung up. The answer waits
    /// for all earlier writes, and so for any disk of the quorum that stands still.
    pub(crate) fn still_resuming(
        &self,
        now: Time,
        are_local: bool,
        clients: &impl Clients,
    ) -> Vec<Sign> {
        let all = self.resuming.values().flatten();
        let asks = all.filter(|it| it.waits_long(now)).map(|it| it.ask);
        let signs = asks
            .filter(|ask| self.local.clock.knows(ask.session) == are_local)
            .filter(|ask| !clients.drops_stale(ask.client))
            .map(|ask| Sign::new(ask.session, ask.timeout, now))
            .collect();
        clients.release();
        signs
    }

    /// The time at which [`Node::give_up_early_resumes`] has something to do.
    pub(crate) fn early_resumes_due(&self) -> Option<Time> {
        let is_new = self.service == Service::Paused && self.served_in.is_none();
        (is_new && !self.resuming.is_empty()).then_some(self.next_look_at_resumes)
    }

    /// Sends clients away that have waited long for this server's first leader. The other servers may serve, and
    /// know nothing of the wait.
    pub(crate) fn give_up_early_resumes(&mut self, now: Time, clients: &impl Clients) {
        if self.early_resumes_due().is_none_or(|due| now < due) {
            return;
        }
        self.next_look_at_resumes = now + self.config.tick / LOOKS;
        // No leader has been asked about these, and none must be: the sessions may move on.
        self.resuming.retain(|_, all| {
            for Resuming { ask, .. } in all.extract_if(.., |it| it.waits_long(now)) {
                clients.with(ask.client, |it| it.close(CloseReason::NotServing));
            }
            !all.is_empty()
        });
    }
}
