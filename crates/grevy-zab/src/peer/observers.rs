//! Observers behind followers: those that a follower serves, and the follower that an observer
//! connects to. Source: `QuorumPeer.findLearnerMaster`, `ObserverMaster`.

use super::{MAX_PARKED, Peer, Role};
use crate::leader::Leader;
use crate::output::{LinkId, Output};
use crate::time::Time;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::ServerId;

pub(super) const NO_OBSERVERS: &str = "this server does not follow, and serves no observers";
/// Least time for a live follower to answer an observer, which may be far away.
const LEAST_WAIT: Duration = Duration::from_millis(500);

// As a follower.
impl Peer {
    /// Whether this follower serves the observer that is connected.
    pub fn serves_observer(&self, link: LinkId) -> bool {
        self.relay.as_ref().is_some_and(|relay| relay.serves(link))
    }

    /// Returns the observer behind a connection to this follower, if it has introduced itself.
    pub fn observer(&self, link: LinkId) -> Option<ServerId> {
        self.relay.as_ref()?.learner(link)
    }

    /// Whether this follower serves the observer that is connected, and the observer is not ZooKeeper's own server.
    pub fn serves_grevy_observer(&self, link: LinkId) -> bool {
        let mut observers = self.relay.iter().flat_map(Leader::grevy_learners);
        observers.any(|observer| observer == link)
    }

    /// Ends the connection of an observer that this follower serves.
    pub fn dismiss_observer(&mut self, link: LinkId, why: &str) {
        if let Some(relay) = &mut self.relay {
            relay.hang_up(&mut self.common, link, why);
        }
    }

    /// Ends the connections of all observers that this follower serves.
    pub fn dismiss_observers(&mut self, why: &str) {
        if let Some(relay) = &mut self.relay {
            relay.dismiss_all(&mut self.common, why);
        }
    }

    /// Handles a new connection to this server's port for observers.
    pub fn observer_accepted(&mut self, now: Time, link: LinkId) {
        let may_follow = !matches!(self.role, Role::Leading(_) | Role::Retired)
            && self.common.limits.observer_masters
            && self.common.is_voter(self.common.me);
        match &mut self.relay {
            Some(relay) => relay.link_accepted(&mut self.common, now, link),
            None if may_follow && self.parked_observers.len() < MAX_PARKED => {
                let timeout = self.common.timing.init;
                self.common.output(Output::LinkTimeout { link, timeout });
                self.parked_observers.insert(link, None);
            }
            None => self.common.hang_up(link, NO_OBSERVERS),
        }
    }

    /// Begins to serve observers, once this server follows.
    pub(super) fn begin_relay(&mut self, now: Time) {
        if let Role::Learning(learner) = &self.role
            && self.relay.is_none()
            && self.common.limits.observer_masters
            && learner.follows()
        {
            let mut relay = Leader::relay(&self.common, now, learner.epoch());
            for (link, packet) in core::mem::take(&mut self.parked_observers) {
                relay.link_accepted(&mut self.common, now, link);
                if let Some(packet) = packet {
                    relay.handle_packet(&mut self.common, now, link, packet);
                }
            }
            self.relay = Some(relay);
        }
    }

    pub(super) fn end_relay(&mut self, why: &str) {
        if let Some(relay) = self.relay.take() {
            relay.end(&mut self.common, why);
        }
    }

    pub(super) fn refuse_observers(&mut self, why: &str) {
        while let Some((link, _)) = self.parked_observers.pop_first() {
            self.common.hang_up(link, why);
        }
    }
}

// As an observer.
impl Peer {
    /// Whether observers of this ensemble connect to followers (`observerMasterPort`).
    pub fn has_observer_masters(&self) -> bool {
        self.common.limits.observer_masters
    }

    /// Whether `leader` has named this observer among its voters, by a configuration that is not in force here yet.
    /// The leader may need this server for a quorum, and no follower serves observers before there is one.
    pub(super) fn is_counted_by(&self, leader: ServerId) -> bool {
        let past = self.common.pasts.get(&leader);
        let voters = past.and_then(|past| past.origin.voters.as_ref());
        voters.is_some_and(|voters| voters.contains(self.common.me))
    }

    /// Returns the next follower for an observer to try, in random order; `None`: the leader
    /// itself, after all of them. The server that was lost last comes late, and behind it those that seem dead.
    /// Source: `QuorumPeer.findLearnerMaster`.
    pub(super) fn next_master(&mut self, leader: ServerId) -> Option<ServerId> {
        // A follower may have been elected since the list was made.
        self.masters.retain(|master| *master != Some(leader));
        if self.masters.is_empty() {
            let voters = self.common.members.committed().quorum.voters();
            let mut left: Vec<_> = voters.iter().copied().filter(|v| *v != leader).collect();
            self.masters.push(None);
            let dead = left.extract_if(.., |it| self.common.connected.get(it) == Some(&false));
            self.masters.extend(dead.map(Some));
            let lost = left.extract_if(.., |it| Some(*it) == self.lost_master);
            self.masters.extend(lost.map(Some));
            while !left.is_empty() {
                let at = self.common.below(left.len());
                self.masters.push(Some(left.swap_remove(at)));
            }
        }
        self.masters.pop()?
    }

    /// When this observer passes over a follower that does not answer, because clients wait here for only two ticks. A follower
    /// that has supported the leader, or was heard since, gets longer. That one is still joining, and may need as long as a snapshot takes.
    pub(super) fn passes_over_at(&self) -> Option<Time> {
        let Role::Learning(learner) = &self.role else {
            return None;
        };
        let (master, tick) = (learner.dials(), self.common.timing.tick);
        let waits = learner.is_unanswered() || learner.waits_for(master);
        if !waits || master == learner.leader {
            return None;
        }
        if self.is_counted_by(learner.leader) {
            return Some(self.found_at);
        }
        if self.unconfirmed.contains(&master) {
            return Some(self.found_at + tick / 4);
        }
        let at = self.found_at + (tick / 2).max(LEAST_WAIT);
        let may_hold_clients = self.served_until.is_some_and(|end| at < end + tick * 2);
        // No server would serve sooner than a follower that the quorum needs.
        (may_hold_clients && self.common.may_do_without(master)).then_some(at)
    }
}
