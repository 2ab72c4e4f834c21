//! A new leader's wait for *stragglers*: learners that may have missed the end of the last leader.
//!
//! Such a learner holds its clients for as long as the last leader [would have waited](crate::cut_off) for its reports.
//! The new leader cannot know these clients, so all sessions that no server has named last equally long.
//!
//! A leader that has just started knows no stragglers. Its followers do, and ask that leader to spare the sessions that are due.

use crate::node::Node;
use crate::session_clock::Unnamed;
use crate::signs::Sign;
use crate::time::Time;
use alloc::collections::BTreeSet;
use grevy_proto::ServerId;
use grevy_proto::quorum::UNREAD;

/// Knowledge of the other servers since this one has lost its leader, or its lead.
#[derive(Debug, Default)]
pub(crate) struct Stragglers {
    /// The latest time at which the last leader can have pinged anybody, as far as this server knows.
    since: Time,
    /// The servers that have neither taken part in the election, nor sent a report.
    servers: BTreeSet<ServerId>,
    /// Whether this learner's new leader may have just started, and then cannot know these servers.
    is_leader_unaware: bool,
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
            is_leader_unaware: false,
        };
    }

    /// Notes whether the leader that this server joins can know the stragglers.
    pub(crate) fn note_stragglers_for(&mut self, leader: ServerId) {
        self.stragglers.has_looked(leader);
        self.stragglers.is_leader_unaware |= !self.peer.has_served_since_start(leader);
    }

    /// Returns the entry with which a report asks to spare due sessions, while the leader is unaware of a straggler.
    pub(crate) fn plea_for_stragglers(&mut self, now: Time) -> Option<Sign> {
        if !self.stragglers.is_leader_unaware || !self.has_grevy_leader() {
            return None;
        }
        self.forget_gone_stragglers(now);
        let remain = !self.stragglers.servers.is_empty();
        remain.then(|| Sign::new(UNREAD, self.config.tick, now))
    }

    /// Ends the wait for stragglers that have lost their election connection, and for all when the time is up.
    fn forget_gone_stragglers(&mut self, now: Time) {
        let end = self.stragglers.since + self.wait_for_reports();
        let is_connected = |it: &ServerId| self.peer.grevy_neighbours().any(|other| other == *it);
        let servers = &mut self.stragglers.servers;
        servers.retain(|it| now < end && is_connected(it));
    }

    /// Tells a leader's clock whether sessions must still wait for a straggler.
    pub(crate) fn await_stragglers(&mut self, now: Time) {
        self.forget_gone_stragglers(now);
        let (since, longest) = (self.stragglers.since, self.wait_for_reports());
        let servers = &mut self.stragglers.servers;
        servers.retain(|it| {
            !self
                .reports
                .keys()
                .any(|link| self.peer.learner(*link) == Some(*it))
        });
        self.clock.unnamed = (!servers.is_empty()).then_some(Unnamed { since, longest });
    }
}
