//! Messages and connections of the election port.

use super::{Peer, Role};
use crate::election::{Vote, answer, is_withdrawal};
use crate::learner::LearnerKind;
use crate::output::Output;
use crate::time::Time;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use grevy_proto::ServerId;
use grevy_proto::election::{Notification, PeerState};

impl Peer {
    /// Handles a message from the election port.
    pub fn handle_notification(&mut self, now: Time, from: ServerId, message: &Notification) {
        self.common.hear_hosts(message.config.as_deref());
        self.common.silent_voters.remove(&from);
        self.unconfirmed.remove(&from);
        if self.waits_until().is_none() {
            self.hoped_at = now;
        }
        self.hear_past(now, from, message);
        self.hear_behind_link(from);
        self.hear_answer(now, from, message);
        let result = self.outbid_version(from, message);
        self.judge(now, result);
        match self.role {
            Role::Draining { .. } => self.heard.hear(now, from, message),
            Role::Leading(_) | Role::Learning(_) => {
                self.heard.hear_of_new(self.round, now, from, message);
            }
            Role::Looking(_) | Role::Retired => {}
        }
        let dials_in_vain = self.dials_in_vain(from, message);
        match &mut self.role {
            Role::Draining { .. } | Role::Retired => {}
            Role::Learning(learner) if dials_in_vain => {
                let text = format!(
                    "server {} was elected, but too few servers reach it; check the network between them",
                    learner.leader.0
                );
                self.look(now, text);
            }
            Role::Looking(election) => election.handle_notification(now, from, message),
            Role::Leading(leader)
                if message.state == PeerState::Looking
                    && leader.is_left_by(from, now, &self.common) =>
            {
                let text = format!("server {} looks for a leader again", from.0);
                self.look(now, text);
            }
            Role::Leading(leader) => {
                leader.note_vote(&self.common, from, message);
                // A server of an earlier epoch cannot complete this leader's quorum, but may complete that of an election.
                if message.state == PeerState::Looking
                    && message.epoch < i64::from(leader.epoch().0)
                {
                    leader.check_if_silent(&self.common, now);
                }
                let result = leader.hear(&self.common, self.round, from, message);
                self.answer(from, message);
                self.judge(now, result);
            }
            Role::Learning(learner) => {
                learner.note_vote(&self.common, self.round, from, message);
                self.answer(from, message);
            }
        }
        self.advance(now);
    }

    /// Whether the leader that this server dials has withdrawn. Without a connection to that leader, a voter's later round is the sign.
    fn dials_in_vain(&self, from: ServerId, said: &Notification) -> bool {
        let leader = self.vote.leader;
        let is_over = match self.common.connected.get(&leader) {
            Some(false) => {
                said.state == PeerState::Looking
                    && said.round > self.round
                    && self.common.is_voter(from)
            }
            _ => from == leader && is_withdrawal(said),
        };
        is_over && matches!(&self.role, Role::Learning(learner) if learner.waits_for(leader))
    }

    /// Notes that the election connection to `server` came up or went down.
    pub fn handle_peer(&mut self, now: Time, server: ServerId, connected: bool) {
        self.common.connected.insert(server, connected);
        if !connected {
            self.heard.forget(server);
            self.common.pasts.remove(&server);
        }
        match &mut self.role {
            Role::Looking(election) => {
                if let Some((needed, _)) = self.unreachable.left_out(now)
                    && !self.common.may_do_without(needed)
                {
                    election.end_exclusion(now);
                }
                election.handle_peer(now, server, connected);
            }
            Role::Leading(leader) if !connected => leader.forget_vote(server),
            // The server is gone, so it is no use to go on trying to reach it.
            Role::Learning(learner) if !connected && learner.waits_for(server) => {
                let text = format!(
                    "server {} was gone before this server could follow it",
                    server.0
                );
                match self.common.may_be_grevy(server) {
                    true => self.look(now, text),
                    false => self.await_call(now),
                }
            }
            Role::Learning(learner) if !connected => learner.forget_vote(server),
            _ => {}
        }
        self.advance(now);
    }

    /// Whether this server looks for a leader, but is no candidate, because too few voters reach it.
    pub fn has_withdrawn(&self) -> bool {
        matches!(&self.role, Role::Looking(election) if election.has_withdrawn())
    }

    /// The voters whose files name other voters, if these could have a second leader. Known only during an election.
    pub fn rivals(&self) -> BTreeSet<ServerId> {
        match &self.role {
            Role::Looking(election) => election.awaited_rivals(),
            _ => BTreeSet::new(),
        }
    }

    /// The connected servers that have shown themselves as Grevy servers.
    pub fn grevy_neighbours(&self) -> impl Iterator<Item = ServerId> {
        let pasts = self.common.pasts.iter();
        pasts.filter_map(|(server, past)| (past.run != 0).then_some(*server))
    }

    /// The servers without a connection on the election port, if the leader is one of them. A frozen leader stays connected.
    pub fn lost_with_leader(&self) -> impl Iterator<Item = ServerId> {
        let connected = &self.common.connected;
        let is_lost = connected.get(&self.vote.leader) == Some(&false);
        connected
            .iter()
            .filter_map(move |(server, is_up)| (is_lost && !is_up).then_some(*server))
    }

    /// Repeats this follower's vote to the other learners, as a sign that its leader is silent.
    pub fn tell_of_silence(&mut self) {
        if self.state() == PeerState::Following {
            let others = self.grevy_neighbours().filter(|it| *it != self.vote.leader);
            for server in others.collect::<Vec<_>>() {
                self.notify(server, PeerState::Following, self.vote);
            }
        }
    }

    fn answer(&mut self, from: ServerId, message: &Notification) {
        let members = &self.common.members;
        if let Some(vote) = answer(&self.vote, self.round, members, from, message.state) {
            self.notify(from, self.state(), vote);
        }
    }

    /// The state that this server reports. A server that no configuration names follows without a
    /// vote, as far as it knows. Others may know of a configuration that gives it one, and count
    /// it.
    pub(super) fn state(&self) -> PeerState {
        match &self.role {
            Role::Draining { .. } | Role::Looking(_) | Role::Retired => PeerState::Looking,
            Role::Leading(_) => PeerState::Leading,
            Role::Learning(learner)
                if learner.kind() == LearnerKind::Follower
                    || self.common.is_voter(self.common.me) =>
            {
                PeerState::Following
            }
            Role::Learning(_) => PeerState::Observing,
        }
    }

    pub(super) fn notify(&mut self, to: ServerId, state: PeerState, vote: Vote) {
        let mut past = self.past();
        past.to = self.common.pasts.get(&to).map_or(0, |past| past.run);
        let config = format!("{}\n{}", self.common.members.committed(), past.line());
        let message = Notification {
            state,
            leader: vote.leader,
            zxid: vote.zxid,
            round: vote.round,
            epoch: vote.epoch,
            version: 2,
            config: Some(config.into()),
        };
        self.common.output(Output::Notify { to, message });
    }
}
