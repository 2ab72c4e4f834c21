//! Questions to the Java servers that this server waits for.
//!
//! A Java server tells on the election port what it does, but only to servers that look for a leader. It answers from a
//! thread of its own, also while it loads or saves its data. A vote for nobody therefore serves as a question. The answers tell
//! a busy leader from a frozen one, and show that an elector has gone to another leader.

use super::{Peer, Role};
use crate::common::{Common, RoleEnded};
use crate::election::Vote;
use crate::time::Time;
use alloc::collections::BTreeSet;
use alloc::format;
use core::time::Duration;
use grevy_proto::ServerId;
use grevy_proto::election::{Notification, PeerState};

/// Time between two questions. A Java server ends its election only after 200 ms without a message.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time that a Java leader has to call back. It closes a good election connection if both servers have dialled at once.
const CALLING_BACK: Duration = Duration::from_millis(500);

/// A wait for Java servers.
#[derive(Debug)]
pub(super) struct Asking {
    /// The time of the next question.
    pub next: Time,
    /// The time without an answer at the next question. Unlike the clock, it leaves out pauses of this server.
    unanswered: Duration,
    /// The round in the first answer.
    round: Option<i64>,
    /// The voters that have last told of no leader, or of another one.
    elsewhere: BTreeSet<ServerId>,
}

impl Asking {
    /// Whether this server could elect another leader, together with the voters that are elsewhere.
    fn has_quorum_elsewhere(&self, common: &Common) -> bool {
        let is_free = |it| it == common.me || self.elsewhere.contains(&it);
        common.members.is_quorum(is_free)
    }
}

impl Peer {
    /// Begins or ends the wait. Most waits end before the first question.
    pub(super) fn note_wait_for_java(&mut self, now: Time) {
        if self.awaited_java_servers().next().is_none() {
            self.asking = None;
            return;
        }
        let unanswered = match self.role {
            // With `maxTimeToWaitForEpoch`, a leader that lacks a quorum takes a question for the loss of an elector.
            Role::Learning(_) => INTERVAL.max(self.common.agreement() / 2),
            _ => INTERVAL,
        };
        self.asking.get_or_insert(Asking {
            next: now + unanswered,
            unanswered,
            round: None,
            elsewhere: BTreeSet::new(),
        });
    }

    /// Gives the Java server that this one dials a moment to restore their election connection.
    pub(super) fn await_call(&mut self, now: Time) {
        if let Some(asking) = &mut self.asking {
            asking.next = now + CALLING_BACK;
        }
    }

    /// Asks, if that is due. Ends the role of a learner that reaches its leader on no port.
    pub(super) fn ask_java_servers(&mut self, now: Time) -> Result<(), RoleEnded> {
        let Some(asking) = self.asking.as_mut().filter(|it| it.next <= now) else {
            return Ok(());
        };
        // A connection has a time limit of its own, which answers renew. A frozen server ends no handshake of TLS or SASL.
        if let Role::Learning(learner) = &self.role
            && learner.link().is_none()
            && (asking.unanswered >= self.common.agreement()
                || self.common.connected.get(&learner.dials()) == Some(&false))
        {
            let text = format!("server {} does not answer on any port", learner.dials().0);
            return Err(RoleEnded(text));
        }
        asking.next = now + INTERVAL;
        asking.unanswered += INTERVAL;
        // A Java server does not tell unasked that it has found the leader meanwhile. Questions keep
        // it from repeating its vote, so it gets them only if its answer matters.
        let mut asked = match asking.has_quorum_elsewhere(&self.common) {
            true => &asking.elsewhere & &self.common.java_voters,
            false => BTreeSet::new(),
        };
        asked.extend(self.awaited_java_servers());
        for server in asked {
            self.notify(server, PeerState::Looking, Vote::for_nobody(self.round));
        }
        Ok(())
    }

    /// Gives the Java server that this one joins more time, if its message shows that the leader is still the same. There is
    /// none while this server and those that are elsewhere are a quorum. These would have joined a leader with enough followers.
    pub(super) fn hear_answer(&mut self, now: Time, from: ServerId, said: &Notification) {
        let (Some(asking), Role::Learning(learner)) = (&mut self.asking, &mut self.role) else {
            return;
        };
        let common = &mut self.common;
        if said.state == PeerState::Looking || said.leader != learner.leader {
            asking
                .elsewhere
                .extend(common.is_voter(from).then_some(from));
            return;
        }
        asking.elsewhere.remove(&from);
        asking
            .elsewhere
            .retain(|it| common.connected.get(it) != Some(&false));
        if learner.dials() == from
            && !asking.has_quorum_elsewhere(common)
            && said.round == *asking.round.get_or_insert(said.round)
        {
            asking.unanswered = INTERVAL;
            learner.renew_patience(common, now);
        }
    }

    fn awaited_java_servers(&self) -> impl Iterator<Item = ServerId> {
        let is_awaited = |server: &ServerId| match &self.role {
            Role::Learning(learner) => !learner.serves() && learner.dials() == *server,
            Role::Leading(leader) => leader.misses_elector(*server),
            Role::Draining { .. } | Role::Looking(_) | Role::Retired => false,
        };
        self.common.java_voters.iter().copied().filter(is_awaited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::{EnsembleMembers, Memberships};
    use crate::output::{LinkId, Output, Part};
    use crate::testing::{at, elected, follower, introduce, member, outputs, save, says};
    use alloc::string::String;
    use grevy_proto::quorum::Packet;

    const LINK: LinkId = LinkId(1);
    const JAVA: ServerId = ServerId(2);

    /// A server's state, and its leader or candidate.
    type Answer = (PeerState, i64);

    /// Runs the peer for a minute, or until it looks for a leader. Each question gets the `answer`, if there is one.
    ///
    /// Returns the second in which the peer looked, or in which its silent connection would have ended.
    fn gives_up(peer: &mut Peer, answer: Option<Answer>) -> Option<u64> {
        gives_up_with(peer, |_| answer)
    }

    /// Like [`gives_up`], with an answer of its own for each server.
    fn gives_up_with(peer: &mut Peer, answer: impl Fn(ServerId) -> Option<Answer>) -> Option<u64> {
        let (mut now, mut link_ends) = (Time(0), None);
        while now < Time(0) + Duration::from_secs(60) {
            while let Some(output) = peer.poll() {
                match output {
                    Output::Became(Part::Looking { .. }) => return Some(now.0 / 1_000_000),
                    Output::LinkTimeout { timeout, .. } => link_ends = Some(now + timeout),
                    Output::Notify { to, message } if message.leader == ServerId(i64::MIN) => {
                        assert_eq!((message.state, message.round), (PeerState::Looking, 1));
                        if let Some((state, leader)) = answer(to) {
                            peer.handle_notification(now, to, &says(state, leader, at(1, 7)));
                        }
                    }
                    _ => {}
                }
            }
            now = peer.next_timeout().into_iter().chain(link_ends).min()?;
            if Some(now) == link_ends {
                return Some(now.0 / 1_000_000);
            }
            peer.handle_timeout(now);
        }
        None
    }

    /// Returns server 1, which dials the Java leader. `initLimit` is 30 s, and the short time 7.5 s.
    fn dialling() -> Peer {
        let mut peer = member(1, at(1, 3), at(1, 7));
        peer.common.timing.init = Duration::from_secs(30);
        outputs(&mut peer);
        for (from, state) in [(2, PeerState::Leading), (3, PeerState::Following)] {
            peer.handle_notification(Time(0), ServerId(from), &says(state, JAVA.0, at(1, 7)));
        }
        peer
    }

    #[test]
    fn a_silent_java_leader_gets_the_init_limit_only_if_it_answers_as_leader() {
        for (answer, expected) in [
            (None, 7),
            (Some((PeerState::Leading, JAVA.0)), 40),
            (Some((PeerState::Following, 3)), 7),
            (Some((PeerState::Looking, JAVA.0)), 7),
        ] {
            let mut peer = dialling();
            peer.link_dialled(Time(0), LINK);
            assert_eq!(gives_up(&mut peer, answer), Some(expected));
        }
    }

    #[test]
    fn a_handshake_with_a_java_leader_is_awaited_only_while_it_answers_questions() {
        for (answer, expected) in [(None, Some(7)), (Some((PeerState::Leading, JAVA.0)), None)] {
            assert_eq!(gives_up(&mut dialling(), answer), expected);
        }
    }

    #[test]
    fn an_elected_server_soon_learns_that_its_java_elector_has_another_leader() {
        for (leader, expected) in [(3, 1), (2, 7)] {
            let mut peer = elected(at(1, 3), at(1, 7));
            let answer = Some((PeerState::Following, leader));
            assert_eq!(gives_up(&mut peer, answer), Some(expected));
        }
    }

    #[test]
    fn a_java_leader_that_closes_the_election_connection_is_left_only_if_it_stays_away() {
        for (calls_back, expected) in [(true, None), (false, Some(0))] {
            let mut peer = dialling();
            peer.handle_peer(Time(0), JAVA, false);
            if calls_back {
                peer.handle_peer(Time(100_000), JAVA, true);
            }
            let answer = Some((PeerState::Leading, JAVA.0));
            assert_eq!(gives_up(&mut peer, answer), expected);
        }
    }

    #[test]
    fn a_java_leader_is_left_while_a_quorum_is_without_it() {
        use PeerState::{Following, Leading, Looking};
        for (answer, is_connected, expected) in [
            ((Looking, 3), true, 7),
            ((Leading, 3), true, 7),
            ((Following, JAVA.0), true, 40),
            ((Looking, 3), false, 40),
        ] {
            let mut peer = dialling();
            peer.link_dialled(Time(0), LINK);
            peer.handle_notification(Time(0), ServerId(3), &says(Looking, 3, at(1, 7)));
            peer.handle_peer(Time(0), ServerId(3), is_connected);
            let answer = |to| {
                Some(if to == JAVA {
                    (Leading, JAVA.0)
                } else {
                    answer
                })
            };
            // The first answer of the leader may come before that of the other voter.
            let second = gives_up_with(&mut peer, answer).unwrap();
            assert!(
                (expected..=expected + 1).contains(&second),
                "{second} {expected}"
            );
        }
    }

    #[test]
    fn a_looking_java_voter_is_asked_nothing_while_no_quorum_is_without_the_leader() {
        let mut peer = dialling();
        let five: String = (1..=5)
            .map(|id| format!("server.{id}=a{id}:1:2\n"))
            .collect();
        peer.common.members = Memberships::new(EnsembleMembers::parse(&five).unwrap());
        peer.link_dialled(Time(0), LINK);
        let looks = says(PeerState::Looking, 3, at(1, 7));
        peer.handle_notification(Time(0), ServerId(3), &looks);
        let answer = |to| {
            assert_eq!(to, JAVA);
            Some((PeerState::Leading, JAVA.0))
        };
        assert_eq!(gives_up_with(&mut peer, answer), Some(40));
    }

    #[test]
    fn servers_that_have_come_or_serve_are_asked_nothing() {
        let mut leader = elected(at(1, 3), at(1, 7));
        introduce(&mut leader, Time(0), LINK, 1);
        assert!(leader.asking.is_none());

        let mut learner = follower(at(1, 3), at(1, 7), JAVA.0, LINK);
        assert!(learner.asking.is_some());
        let (zxid, config) = (at(2, 0), "".into());
        learner.handle_packet(Time(0), LINK, Packet::Diff(at(1, 7)));
        learner.handle_packet(Time(0), LINK, Packet::NewLeader { zxid, config });
        save(&mut learner);
        learner.handle_packet(Time(0), LINK, Packet::UpToDate);
        assert!(learner.asking.is_none());
    }
}
