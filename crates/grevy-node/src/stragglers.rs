//! A new leader's wait for *stragglers*: learners that may have missed the end of the last leader.
//!
//! Such a learner holds its clients for as long as the last leader [would have waited](crate::cut_off) for its reports.
//! The new leader cannot know these clients, so all sessions that no server has named last equally long.
//!
//! A leader does not know the stragglers that were cut off before its start. Its followers do, and list theirs in their reports.

use crate::node::Node;
use crate::session_clock::Unnamed;
use crate::signs::Entry;
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use grevy_proto::ServerId;
use grevy_proto::quorum::STRAGGLER;
use grevy_zab::{LinkId, Part};

/// Knowledge of the other servers since this one has lost its leader, or its lead.
#[derive(Debug, Default)]
pub(crate) struct Stragglers {
    /// The latest time at which the last leader can have pinged anybody, as far as this server knows.
    since: Option<Time>,
    /// The servers that have neither taken part in the election, nor sent a report.
    servers: BTreeSet<ServerId>,
    /// The stragglers in the last report of each of this leader's followers.
    listed: BTreeMap<LinkId, Vec<ServerId>>,
}

impl Stragglers {
    /// Notes that `server` looks for a leader, and so has left the last one.
    pub fn has_looked(&mut self, server: ServerId) {
        self.servers.remove(&server);
    }

    /// Begins the wait of a server that serves for the first time.
    pub fn begin(&mut self, now: Time) {
        self.since.get_or_insert(now);
    }

    /// Notes the stragglers that a follower's report lists.
    pub fn hear(&mut self, link: LinkId, report: &[Entry]) {
        let entries = report.iter().rev().take_while(|it| it.0 == STRAGGLER);
        let servers: Vec<_> = entries.map(|it| ServerId(it.1.into())).collect();
        if servers.is_empty() {
            self.listed.remove(&link);
        } else {
            self.listed.insert(link, servers);
        }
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
            since: Some(self.silence.as_ref().map_or(now, |_| self.ping_overdue)),
            servers: neighbours.filter(joins_leader).filter(is_unaware).collect(),
            listed: BTreeMap::new(),
        };
    }

    /// Ends a follower's report with its stragglers. An observer hears no votes, and would list all voters.
    pub(crate) fn list_stragglers(&mut self, now: Time, report: &mut Vec<Entry>) {
        if let Part::Following { leader, .. } = *self.peer.part() {
            self.stragglers.has_looked(leader);
            self.forget_gone_stragglers(now);
            let entry = |it: &ServerId| (STRAGGLER, i32::try_from(it.0).unwrap_or(i32::MAX));
            report.extend(self.stragglers.servers.iter().map(entry));
        }
    }

    /// Ends the wait for stragglers that have lost their election connection, and for all when the time is up.
    fn forget_gone_stragglers(&mut self, now: Time) {
        let longest = self.wait_for_reports();
        let stragglers = &mut self.stragglers;
        if stragglers.since.is_some_and(|since| now >= since + longest) {
            stragglers.servers.clear();
            stragglers.listed.clear();
        }
        let is_connected = |it: &ServerId| self.peer.grevy_neighbours().any(|other| other == *it);
        stragglers.servers.retain(is_connected);
    }

    /// Tells a leader's clock whether sessions must still wait for a straggler.
    pub(crate) fn await_stragglers(&mut self, now: Time) {
        self.forget_gone_stragglers(now);
        let longest = self.wait_for_reports();
        let is_silent = |server: &ServerId| {
            let mut reporters = self.reports.keys().filter_map(|it| self.peer.learner(*it));
            !reporters.any(|it| it == *server)
        };
        let stragglers = &mut self.stragglers;
        stragglers.servers.retain(is_silent);
        let waits =
            !stragglers.servers.is_empty() || stragglers.listed.values().flatten().any(is_silent);
        let since = stragglers.since.filter(|_| waits);
        self.clock.unnamed = since.map(|since| Unnamed { since, longest });
    }
}
