//! A new leader's wait for *stragglers*: learners that may have missed the end of the last leader.
//!
//! Such a learner holds its clients for as long as the last leader [would have waited](crate::cut_off) for its reports.
//! The new leader cannot know these clients, so all sessions that no server has named last equally long.

use crate::node::Node;
use crate::session_clock::Unnamed;
use crate::time::Time;
use alloc::collections::BTreeSet;
use grevy_proto::ServerId;

/// Knowledge of the other servers since this one has lost its leader, or its lead.
#[derive(Debug, Default)]
pub(crate) struct Stragglers {
    /// The latest time at which the last leader can have pinged anybody, as far as this server knows.
    since: Time,
    /// The servers that have neither taken part in the election, nor sent a report.
    servers: BTreeSet<ServerId>,
}

impl Stragglers {
    /// Notes that `server` looks for a leader, and so has left the last one.
    pub fn has_looked(&mut self, server: ServerId) {
        self.servers.remove(&server);
    }
}

impl Node {
    /// Takes all connected Grevy servers for stragglers, as the service pauses. Observers behind followers are left to these.
    pub(crate) fn suspect_stragglers(&mut self, now: Time) {
        let members = self.peer.members();
        let joins_leader = |it: &ServerId| {
            members.is_voter(*it) || !self.peer.has_observer_masters() && members.names(*it)
        };
        let is_unaware = |it: &ServerId| !self.left_leader.contains(it);
        let neighbours = self.peer.grevy_neighbours();
        self.stragglers = Stragglers {
            since: self.silence.as_ref().map_or(now, |_| self.ping_overdue),
            servers: neighbours.filter(joins_leader).filter(is_unaware).collect(),
        };
    }

    /// Tells a leader's clock whether sessions must still wait for a straggler.
    pub(crate) fn await_stragglers(&mut self, now: Time) {
        let longest = self.wait_for_reports();
        let Stragglers { since, servers } = &mut self.stragglers;
        if now >= *since + longest {
            servers.clear();
        }
        if !servers.is_empty() {
            let connected: BTreeSet<_> = self.peer.grevy_neighbours().collect();
            servers.retain(|it| connected.contains(it));
            for reporter in self.reports.keys().filter_map(|it| self.peer.learner(*it)) {
                servers.remove(&reporter);
            }
        }
        let since = *since;
        self.clock.unnamed = (!servers.is_empty()).then_some(Unnamed { since, longest });
    }
}
