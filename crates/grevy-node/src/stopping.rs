//! The orderly end of a server. It finishes and answers the requests that it has accepted, and
//! accepts no more. Then it tells the other servers at once, so that they need not find out by its
//! silence.
//!
//! A leader finishes its proposed transactions. Learners send later requests to the next leader, so
//! their clients notice only a pause. A learner finishes the requests of its own clients.

use crate::clients::Clients;
use crate::node::Node;
use crate::output::{Output, Service};
use crate::time::{Now, Time};

/// Progress of the orderly end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stopping {
    No,
    /// Finishing accepted requests, until this time at most.
    Finishing(Time),
    Done,
}

impl Node {
    /// Announces [`Node::begin_stop`]. No global session expires any more, because clients that are sent away cannot come back.
    pub fn announce_stop(&mut self) {
        self.will_stop = true;
    }

    /// Tells a learner's leader which sessions were heard since the last report. Their clients then have their whole
    /// timeout to find another server. Call this just before [`Node::begin_stop`].
    pub fn report_before_stop(&mut self, now: Now, clients: &impl Clients) {
        if let Some(leader) = self.peer.leader_link() {
            self.ping_overdue = now.time;
            self.report_if_overdue(now, clients, leader);
            self.follow_up(now);
        }
    }

    /// Begins the orderly end. No frame of a client is handled any more. [`Output::Stopped`] comes
    /// when every accepted request is answered, or after four ticks.
    pub fn begin_stop(&mut self, now: Now) {
        if self.stopping != Stopping::No {
            return;
        }
        self.stopping = Stopping::Finishing(now.time + self.config.tick * 4);
        self.outputs.push_back(Output::Service(Service::Paused));
        self.follow_up(now);
    }

    /// Whether the server may end.
    pub fn is_stopped(&self) -> bool {
        self.stopping == Stopping::Done
    }

    /// Whether the orderly end has begun.
    pub fn is_stopping(&self) -> bool {
        self.stopping != Stopping::No
    }

    pub(crate) fn try_stop(&mut self, now: Now) {
        let Stopping::Finishing(deadline) = self.stopping else {
            return;
        };
        if self.is_busy() && now.time < deadline {
            return;
        }
        self.stopping = Stopping::Done;
        self.peer.retire("this server is stopping");
        self.follow_up(now);
        self.close_service();
        self.outputs.push_back(Output::Stopped);
    }

    /// Whether any request can still be answered. Without a leader none can.
    fn is_busy(&self) -> bool {
        if self.service != Service::Open || !self.peer.part().serves() {
            return false;
        }
        match self.peer.leads() {
            true => !self.queue.is_empty() || self.peer.outstanding() > 0,
            false => self.forwarding.len() > 0,
        }
    }
}
