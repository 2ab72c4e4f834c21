//! Clients that want to resume a session, and wait long for the answer.
//!
//! Such a client sends no pings, and tries no other server. Its session must not end meanwhile.

use crate::clients::Clients;
use crate::connection::CloseReason;
use crate::node::Node;
use crate::output::Service;
use crate::resuming::Resuming;
use crate::signs::Sign;
use crate::time::Time;
use alloc::vec::Vec;
use grevy_proto::SessionId;

/// A wait is long from this part of the session's timeout on.
const PART: u32 = 4;
/// Number of looks for long waits in a tick, at a server without a leader.
const LOOKS: u32 = 8;

impl Resuming {
    fn waits_long(&self, now: Time) -> bool {
        now - self.since >= self.ask.timeout / PART
    }
}

impl Node {
    /// Returns signs of life for the global sessions whose clients wait long. The answer waits for all earlier writes,
    /// and so for any disk of the quorum that stands still.
    pub(crate) fn still_resuming(&self, now: Time, clients: &impl Clients) -> Vec<Sign> {
        let all = self.resuming.values().flatten();
        let asks = all.filter(|it| it.waits_long(now)).map(|it| it.ask);
        let signs = asks
            .filter(|ask| !self.is_surely_local(ask.session))
            .filter(|ask| !clients.drops_stale(ask.client))
            .map(|ask| Sign::new(ask.session, ask.timeout, now))
            .collect();
        clients.release();
        signs
    }

    /// Moves the deadline of a due local session if a client waits long for it. A client that has hung up
    /// may have waited for a whole timeout, and may be about to try again.
    pub(crate) fn hear_local_resumes(
        &mut self,
        session: SessionId,
        now: Time,
        clients: &impl Clients,
    ) {
        let all = self.resuming.get(&session).into_iter().flatten();
        for Resuming { ask, since, .. } in all.filter(|it| it.waits_long(now)) {
            let heard = match clients.drops_stale(ask.client) {
                true => now.min(*since + ask.timeout),
                false => now,
            };
            // A session that stays due must keep its place among the others.
            if heard + self.local.clock.timeout(session) > now {
                self.local.clock.heard(session, heard);
            }
        }
    }

    /// Gives a short change of roles time to end, before any client is sent away.
    pub(crate) fn put_off_look_at_resumes(&mut self, now: Time) {
        self.next_look_at_resumes = now + self.config.tick / LOOKS;
    }

    /// The time at which [`Node::give_up_resumes`] has something to do.
    pub(crate) fn resumes_due(&self) -> Option<Time> {
        let waits = self.service == Service::Paused && !self.resuming.is_empty();
        waits.then_some(self.next_look_at_resumes)
    }

    /// Sends clients away that have waited long at this server while its service is paused. The other servers may serve, and
    /// know nothing of the wait.
    pub(crate) fn give_up_resumes(&mut self, now: Time, clients: &impl Clients) {
        if self.resumes_due().is_none_or(|due| now < due) {
            return;
        }
        self.put_off_look_at_resumes(now);
        // The next leader must not be asked about these: the sessions may move on.
        self.resuming.retain(|session, all| {
            // A local session has no other server.
            if self.local.clock.knows(*session) {
                return true;
            }
            for Resuming { ask, .. } in all.extract_if(.., |it| it.waits_long(now)) {
                clients.with(ask.client, |it| it.close(CloseReason::NotServing));
            }
            !all.is_empty()
        });
    }
}
