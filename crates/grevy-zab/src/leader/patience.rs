//! Waiting for a quorum that takes long to get the leader's history.
//!
//! A large snapshot or transaction may take longer than `initLimit`. Another election would not help then: each
//! attempt would begin the transfer anew. The time limit of the learner's connection still holds, and
//! ends a transfer that stands still.
//!
//! `initLimit` may be hours, so only transfers get that long. A leader gives up sooner if it sends
//! its history to too few voters, if too few answer, or if other voters could take the place of a silent one.

use super::progress::{Progress, Stage};
use super::{Leader, Phase};
use crate::common::{Common, RoleEnded};
use crate::learner::who_heals;
use crate::output::Output;
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use grevy_proto::ServerId;
use grevy_proto::election::{Notification, PeerState};

/// Signs that an elected server waits in vain for a quorum to take its history.
#[derive(Debug, Default)]
pub(super) struct Waits {
    looking: BTreeMap<ServerId, Looking>,
    /// The time since which the transfers under way are too few, or others would do instead.
    doubted_since: Option<Time>,
    /// The time since which an established leader hears no quorum, while an election would have one.
    bypassed_since: Option<Time>,
}

/// A voter that looks for a leader.
#[derive(Debug, Default)]
struct Looking {
    votes: bool,
    /// Number of its last messages that were votes for itself.
    own_votes: usize,
    /// Number of pings at which this leader heard a quorum, so that the voter could have joined.
    chances: u32,
}

impl Looking {
    /// Whether the voter has left the connection of `learner`. Only Grevy's learners tell when they stop looking. A Java
    /// server repeats its last vote once on each new connection.
    fn has_left(&self, learner: &Progress) -> bool {
        learner.acknowledges || self.own_votes > 1
    }
}

impl Leader {
    /// Ends the role if no quorum has accepted this leader in time. Grants more time instead while
    /// much data is on its way that will complete the quorum.
    pub(super) fn check_deadline(
        &mut self,
        common: &mut Common,
        now: Time,
    ) -> Result<(), RoleEnded> {
        if self.is_hopeless(common) {
            let text = "too few of the connected servers can accept this server as leader";
            return Err(RoleEnded(text.into()));
        }
        if self.lacks_state(common) && !self.may_do_without(common, &self.beyond_state) {
            let text = "the quorum needs a snapshot with transactions that are not applied here";
            return Err(RoleEnded(text.into()));
        }
        self.check_transfers(common, now)?;
        if self.is_established() || now < self.deadline {
            return Ok(());
        }
        let agreement = common.agreement();
        if self.phase < Phase::Synchronisation && agreement < common.timing.init {
            let limit = agreement.as_millis();
            return Err(RoleEnded(format!(
                "no quorum accepted this server as leader within {limit} ms"
            )));
        }
        let limit = common.timing.init.as_millis();
        if !self.lacks_only_transfers(common, now) || self.stood_still(common, now) {
            return Err(RoleEnded(format!(
                "no quorum accepted this server as leader within {limit} ms (initLimit)"
            )));
        }
        self.deadline = now + common.timing.init;
        common.note(format!(
            "no client is served until another server has this leader's data; the transfer \
             takes longer than {limit} ms (initLimit), and goes on"
        ));
        Ok(())
    }

    /// Notes whether a server still looks for a leader.
    pub fn note_vote(&mut self, common: &Common, from: ServerId, message: &Notification) {
        if message.state != PeerState::Looking || !common.is_voter(from) {
            return self.forget_vote(from);
        }
        let looking = self.waits.looking.entry(from).or_default();
        looking.votes = common.is_voter(message.leader);
        looking.own_votes = match message.leader == from {
            true => looking.own_votes + 1,
            false => 0,
        };
    }

    /// Forgets the vote of a server that has joined, or is gone.
    pub fn forget_vote(&mut self, server: ServerId) {
        self.waits.looking.remove(&server);
    }

    /// Ends the role if its quorum is silent, and voters that look for a leader would make up another one. Followers may be
    /// frozen for `syncLimit`. A Java server, or one that has missed an epoch, joins only a leader whose followers answer.
    pub(super) fn check_bypass(&mut self, common: &Common, now: Time) -> Result<(), RoleEnded> {
        /// A voter that has missed so many cannot join, or its vote is old. The first three may follow a freeze.
        const CHANCES: u32 = 6;
        let is_heard = self.hears_quorum_from(Stage::Connected, common, now);
        for looking in self.waits.looking.values_mut().filter(|_| is_heard) {
            looking.chances = looking.chances.saturating_add(1);
        }
        let is_here = |server| {
            let looking = self.waits.looking.get(&server);
            looking.is_some_and(|it| it.votes && it.chances < CHANCES)
                || self.hears_from(Stage::Connected, server, common, now)
        };
        let is_bypassed = self.is_established() && !is_heard && common.members.is_quorum(is_here);
        let since = &mut self.waits.bypassed_since;
        *since = is_bypassed.then(|| since.unwrap_or(now));
        // This leader may have stood still itself, or a voter may be about to join.
        match since.is_some_and(|since| now - since >= common.ping_interval() * 2) {
            true => Err(RoleEnded(
                "too few followers answer, and other servers look for a leader".into(),
            )),
            false => Ok(()),
        }
    }

    /// Ends the role if the transfers of the history lead to no quorum. Later attempts get more time, and finally `initLimit`.
    fn check_transfers(&mut self, common: &Common, now: Time) -> Result<(), RoleEnded> {
        let limit = common.agreement();
        let Some(why) = self
            .doubt(common, now)
            .filter(|_| limit < common.timing.init)
        else {
            self.waits.doubted_since = None;
            return Ok(());
        };
        match now - *self.waits.doubted_since.get_or_insert(now) < limit {
            true => Ok(()),
            false => Err(RoleEnded(format!(
                "no quorum has taken this leader's data yet, and for {} ms {why}",
                limit.as_millis()
            ))),
        }
    }

    /// Returns a reason why another election may lead to a quorum sooner than the transfers under way.
    fn doubt(&self, common: &Common, now: Time) -> Option<&'static str> {
        let completes = |more: &dyn Fn(ServerId) -> bool| {
            let counts = |server| self.support.contains(&server) || more(server);
            common.members.is_quorum(counts)
        };
        if self.phase != Phase::Synchronisation || completes(&|_| false) {
            return None;
        }
        // The connection of a lost machine may stay.
        let learner = |server| {
            let linked = self.links.values().find(|it| it.server == Some(server));
            let looking = self.waits.looking.get(&server);
            linked.filter(|link| !looking.is_some_and(|it| it.has_left(link)))
        };
        if !completes(&|server| learner(server).is_some_and(Progress::gets_transactions)) {
            return Some("it could be sent to too few servers");
        }
        // Pings may still reach learners whose answers are lost, and these would wait as long as this server does.
        if !completes(&|server| learner(server).is_some_and(|it| !it.is_mute(now))) {
            return Some("the answers of the servers that need it were overdue");
        }
        // A learner that is sent the history may be frozen. A late voter joins only a leader whose followers answer.
        let waits = |server| match learner(server) {
            Some(it) => it.stage > Stage::Informed && !it.gets_transactions(),
            None => self.waits.looking.get(&server).is_some_and(|it| it.votes),
        };
        completes(&waits).then_some("enough other servers have waited")
    }

    /// Whether a voter cannot accept the epoch, and the others that have been heard are too few without that voter.
    fn is_hopeless(&self, common: &Common) -> bool {
        self.phase == Phase::Accepting
            && !self.barred.is_empty()
            && !self.may_do_without(common, &self.barred)
    }

    /// Whether the voters that have been heard are a quorum without `servers`. A healing server cannot help to establish a leader.
    fn may_do_without(&self, common: &Common, servers: &BTreeSet<ServerId>) -> bool {
        let may_accept = |server: ServerId| {
            // A frozen server stays connected.
            let has_spoken = common.connected.get(&server) == Some(&true)
                && !common.silent_voters.contains(&server);
            let is_here = has_spoken || self.is_linked(server);
            let heals = |link: &Progress| link.server.and_then(who_heals) == Some(server);
            let may_help = !servers.contains(&server) && !self.links.values().any(heals);
            self.support.contains(&server) || is_here && may_help
        };
        common.members.is_quorum(may_accept)
    }

    /// Whether too few voters have introduced themselves.
    pub fn is_unreached(&self, common: &Common) -> bool {
        let has_come = |server| server == common.me || self.is_linked(server);
        self.phase == Phase::Discovery && !common.members.is_quorum(has_come)
    }

    /// Whether `server` has elected this one, which is not established, and has no connection here.
    pub fn misses_elector(&self, server: ServerId) -> bool {
        !self.is_established() && self.electors.contains(&server) && !self.is_linked(server)
    }

    /// Whether a ping was due so long ago that the learners have left. They may have another leader by now.
    pub(super) fn stood_still(&self, common: &Common, now: Time) -> bool {
        now > self.next_ping + common.silence()
    }

    /// Whether the quorum is incomplete, and learners that are sent or load much data will complete it.
    fn lacks_only_transfers(&self, common: &Common, now: Time) -> bool {
        let supports = |server: ServerId| self.support.contains(&server);
        let gets_much = |server: ServerId| {
            self.links
                .values()
                .filter(|learner| learner.server == Some(server))
                .any(|learner| learner.gets_much() || learner.loads(now, common.agreement()))
        };
        let members = &common.members;
        self.phase == Phase::Synchronisation
            && !members.is_quorum(supports)
            && members.is_quorum(|server| supports(server) || gets_much(server))
    }

    /// Keeps the connections of learners that have the history and wait for the others. A learner
    /// answers no ping before UPTODATE, so its silence means nothing. The shell still reports a connection
    /// as lost if the pings cannot be delivered.
    pub(super) fn keep_waiting_learners(&mut self, common: &mut Common, now: Time) {
        let timeout = common.silence();
        let waits = |progress: &Progress| progress.stage == Stage::Synchronised;
        for (&link, progress) in self.links.iter_mut().filter(|(_, it)| waits(it)) {
            progress.keep_alive(now, timeout);
            common.output(Output::LinkTimeout { link, timeout });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Peer;
    use crate::output::{LinkId, Output, Part};
    use crate::testing::{at, elected, introduce, introduce_grevy, outputs, save, says};
    use crate::time::Time;
    use core::time::Duration;
    use grevy_proto::election::PeerState;
    use grevy_proto::quorum::Packet;
    use grevy_proto::{Epoch, ServerId, Zxid};

    const LINK: LinkId = LinkId(1);

    fn second(number: u64) -> Time {
        Time(0) + Duration::from_secs(number)
    }

    /// Returns a leader whose only learner has a history up to `last_zxid`. `initLimit` is 10 s.
    fn with_one_learner(last_zxid: Zxid) -> Peer {
        let mut peer = elected(at(1, 3), at(1, 7));
        introduce(&mut peer, Time(0), LINK, 1);
        with_promise(peer, last_zxid)
    }

    /// Returns a leader whose only learner is a Grevy server that lacks two transactions.
    fn with_grevy_learner(init_seconds: u64) -> Peer {
        let mut peer = elected(at(1, 3), at(1, 7));
        peer.common.timing.init = Duration::from_secs(init_seconds);
        introduce_grevy(&mut peer, Time(0), LINK, 1, 1);
        with_promise(peer, at(1, 5))
    }

    fn with_promise(mut peer: Peer, last_zxid: Zxid) -> Peer {
        save(&mut peer);
        let accepted = Packet::AckEpoch {
            last_zxid,
            current_epoch: Some(Epoch(1)),
        };
        peer.handle_packet(Time(0), LINK, accepted);
        save(&mut peer);
        peer
    }

    /// Returns a leader that sends a snapshot to its only learner.
    fn sending_snapshot() -> Peer {
        let mut peer = with_one_learner(Zxid::ZERO);
        peer.snapshot_started(at(1, 7));
        peer.snapshot_readable(Time(0));
        peer
    }

    /// Lets the seconds pass. Returns the one in which the server gave up leading.
    fn gives_up(peer: &mut Peer, mut seconds: impl Iterator<Item = u64>) -> Option<u64> {
        let looks = |output: &Output| matches!(output, Output::Became(Part::Looking { .. }));
        seconds.find(|number| {
            peer.handle_timeout(second(*number));
            outputs(peer).iter().any(looks)
        })
    }

    #[test]
    fn a_leader_whose_elector_cannot_accept_waits_for_no_frozen_voter() {
        for (is_frozen, expected) in [(true, Some(1)), (false, None)] {
            let mut peer = elected(at(1, 3), at(1, 7));
            peer.handle_peer(Time(0), ServerId(3), true);
            peer.common.silent_voters = is_frozen.then_some(ServerId(3)).into_iter().collect();
            introduce(&mut peer, Time(0), LINK, 1);
            save(&mut peer);
            let promised_before = Packet::AckEpoch {
                last_zxid: at(1, 7),
                current_epoch: None,
            };
            peer.handle_packet(Time(0), LINK, promised_before);
            assert_eq!(gives_up(&mut peer, 1..3), expected);
        }
    }

    #[test]
    fn a_leader_waits_for_a_snapshot_that_completes_its_quorum() {
        let mut peer = sending_snapshot();
        assert_eq!(gives_up(&mut peer, 1..=35), None);
        peer.handle_packet(second(35), LINK, Packet::Ack(at(2, 0)));
        assert!(peer.leads());
    }

    #[test]
    fn a_leader_gives_up_after_its_snapshot_has_broken_off() {
        let mut peer = sending_snapshot();
        assert_eq!(gives_up(&mut peer, 1..=15), None);
        peer.link_lost(second(15), LINK);
        assert_eq!(gives_up(&mut peer, 16..=35), Some(20));
    }

    #[test]
    fn a_leader_whose_snapshot_does_not_begin_gives_up_before_the_init_limit() {
        let mut peer = with_one_learner(Zxid::ZERO);
        assert_eq!(gives_up(&mut peer, 1..=35), Some(9));
    }

    #[test]
    fn a_silent_joiner_does_not_keep_a_leader_without_followers_in_office() {
        let (mut peer, joiner) = (with_one_learner(at(1, 7)), LinkId(3));
        peer.common.timing.init = Duration::from_secs(3600);
        // The extra time after failed attempts ends with the first success.
        peer.common.overdue = 5;
        peer.handle_packet(Time(0), LINK, Packet::Ack(at(2, 0)));
        introduce(&mut peer, Time(0), joiner, 3);
        let accepted = Packet::AckEpoch {
            last_zxid: at(1, 5),
            current_epoch: Some(Epoch(1)),
        };
        peer.handle_packet(Time(0), joiner, accepted);
        peer.link_lost(Time(0), LINK);
        assert_eq!(gives_up(&mut peer, 1..=35), Some(14));
    }

    #[test]
    fn a_silent_joiner_does_not_count_as_heard() {
        let mut peer = with_one_learner(at(1, 7));
        peer.handle_packet(Time(0), LINK, Packet::Ack(at(2, 0)));
        introduce(&mut peer, Time(0), LinkId(3), 3);
        assert!(peer.hears_quorum(second(1)));
        assert!(!peer.hears_quorum(second(2)));
    }

    #[test]
    fn a_leader_leaves_a_silent_learner_only_for_a_voter_that_goes_on_looking() {
        for (state, expected) in [(PeerState::Looking, Some(9)), (PeerState::Following, None)] {
            let mut peer = sending_snapshot();
            peer.handle_peer(second(1), ServerId(3), true);
            for state in [PeerState::Looking, state] {
                peer.handle_notification(second(1), ServerId(3), &says(state, 2, at(1, 7)));
            }
            assert_eq!(gives_up(&mut peer, 1..=35), expected);
        }
    }

    #[test]
    fn a_leader_leaves_a_silent_follower_only_for_a_voter_that_had_no_chance_to_join() {
        for (looks_from, is_left) in [(10, true), (1, false)] {
            let mut peer = with_one_learner(at(1, 7));
            peer.common.timing.sync = Duration::from_secs(3600);
            peer.handle_packet(Time(0), LINK, Packet::Ack(at(2, 0)));
            for number in 1..=10 {
                peer.link_flows(second(number), LINK);
                if number == looks_from {
                    let vote = says(PeerState::Looking, 3, at(1, 5));
                    peer.handle_notification(second(number), ServerId(3), &vote);
                }
                assert_eq!(gives_up(&mut peer, number..=number), None);
            }
            assert_eq!(gives_up(&mut peer, 11..=35).is_some(), is_left);
        }
    }

    #[test]
    fn a_leader_leaves_a_silent_learner_for_a_voter_that_needs_a_later_epoch() {
        let mut peer = sending_snapshot();
        peer.common.timing.init = Duration::from_secs(3600);
        let mut past = crate::past::Past::default();
        (past.epoch, past.run) = (1, 7);
        peer.common.pasts.insert(ServerId(3), past);
        introduce_grevy(&mut peer, Time(0), LinkId(3), 3, 3);
        assert_eq!(gives_up(&mut peer, 1..=35), Some(1));
        assert_eq!(peer.common.least_epoch, Epoch(4));
    }

    #[test]
    fn a_leader_leaves_a_java_learner_that_keeps_voting_for_itself() {
        for (votes, expected) in [(&[1, 1][..], Some(9)), (&[1], None), (&[1, 1, 2], None)] {
            let mut peer = sending_snapshot();
            for leader in votes {
                let vote = says(PeerState::Looking, *leader, Zxid::ZERO);
                peer.handle_notification(second(1), ServerId(1), &vote);
            }
            assert_eq!(gives_up(&mut peer, 1..=35), expected, "{votes:?}");
        }
    }

    #[test]
    fn a_quorum_that_is_complete_just_in_time_gets_time_to_be_saved() {
        let mut peer = with_one_learner(Zxid::ZERO);
        peer.common.voters = Some(crate::past::Voters::alone(ServerId(2)));
        peer.common.kept = peer.common.origin();
        peer.snapshot_started(at(1, 7));
        peer.snapshot_readable(Time(0));
        assert_eq!(gives_up(&mut peer, 1..=19), None);
        peer.handle_packet(second(19), LINK, Packet::Ack(at(2, 0)));
        assert!(!peer.leads());
        peer.handle_timeout(second(20));
        save(&mut peer);
        assert!(peer.leads());
    }

    #[test]
    fn a_leader_that_stood_still_does_not_wait_for_its_snapshot() {
        let mut peer = sending_snapshot();
        assert_eq!(gives_up(&mut peer, [1, 60].into_iter()), Some(60));
    }

    #[test]
    fn a_learner_with_the_history_may_be_silent_until_the_quorum_is_complete() {
        let mut peer = sending_snapshot();
        // Server 7 has no vote, so its acknowledgement completes no quorum.
        let link = LinkId(7);
        introduce(&mut peer, Time(0), link, 7);
        let accepted = Packet::AckEpoch {
            last_zxid: at(1, 7),
            current_epoch: Some(Epoch(1)),
        };
        peer.handle_packet(Time(0), link, accepted);
        peer.handle_packet(Time(0), link, Packet::Ack(at(2, 0)));
        outputs(&mut peer);
        let timeout = Duration::from_secs(5);
        for number in 1..=15 {
            peer.handle_timeout(second(number));
            let mut renewed = outputs(&mut peer);
            renewed.retain(|output| matches!(output, Output::LinkTimeout { .. }));
            assert_eq!(renewed, [Output::LinkTimeout { link, timeout }]);
        }
    }

    #[test]
    fn only_learners_of_grevy_are_pinged_before_they_get_the_history() {
        let mut peer = elected(at(1, 3), at(1, 7));
        introduce(&mut peer, Time(0), LINK, 1);
        introduce_grevy(&mut peer, Time(0), LinkId(3), 3, 1);
        save(&mut peer);
        peer.handle_timeout(second(1));
        let pinged = |output| match output {
            Output::Send { link, packet } => matches!(packet, Packet::Ping { .. }).then_some(link),
            _ => None,
        };
        let links = outputs(&mut peer).into_iter().filter_map(pinged);
        assert!(links.eq([LinkId(3)]));
    }

    #[test]
    fn a_learner_whose_snapshot_never_comes_is_dropped_after_a_gibibyte_of_writes() {
        let (mut peer, empty) = (with_one_learner(at(1, 7)), LinkId(3));
        peer.handle_packet(Time(0), LINK, Packet::Ack(at(2, 0)));
        introduce(&mut peer, Time(0), empty, 3);
        let (last_zxid, current_epoch) = (Zxid::ZERO, Some(Epoch(0)));
        peer.handle_packet(
            Time(0),
            empty,
            Packet::AckEpoch {
                last_zxid,
                current_epoch,
            },
        );
        peer.snapshot_started(at(1, 7));
        let entry: alloc::sync::Arc<[u8]> = alloc::vec![0; 16 << 20].into();
        let dropped = (1..99).find(|&counter| {
            let (now, zxid) = (second(counter.into()), at(2, counter));
            peer.propose(now, zxid, entry.clone(), None).unwrap();
            peer.log_synced(now, zxid);
            peer.handle_packet(now, LINK, Packet::Ack(zxid));
            peer.handle_timeout(now);
            peer.link_count() < 2
        });
        assert_eq!((dropped, peer.leads()), (Some(65), true));
    }

    #[test]
    fn a_leader_that_hears_no_answer_to_a_few_transactions_gives_up_before_the_init_limit() {
        assert_eq!(gives_up(&mut with_grevy_learner(3600), 1..=35), Some(21));
    }

    #[test]
    fn a_leader_waits_for_a_needed_learner_as_long_as_its_load_advances() {
        for init_seconds in [10, 3600] {
            let mut peer = with_grevy_learner(init_seconds);
            for number in 1..=35 {
                peer.link_flows(second(number), LINK);
                assert_eq!(gives_up(&mut peer, number..=number), None);
            }
            assert_eq!(gives_up(&mut peer, 36..=99), Some(49));
        }
    }

    #[test]
    fn a_leader_grants_no_more_time_for_a_few_transactions() {
        let mut peer = with_one_learner(at(1, 5));
        assert_eq!(gives_up(&mut peer, 1..=35), Some(10));
    }

    /// The learner's machine was replaced, so its old connection does not end.
    #[test]
    fn a_leader_gives_up_a_snapshot_whose_learner_is_back_and_abstains() {
        for (state, expected) in [(PeerState::Looking, Some(9)), (PeerState::Following, None)] {
            let mut peer = elected(at(1, 3), at(1, 7));
            peer.common.timing.init = Duration::from_secs(3600);
            introduce_grevy(&mut peer, Time(0), LINK, 1, 1);
            let mut peer = with_promise(peer, Zxid::ZERO);
            peer.snapshot_started(at(1, 7));
            peer.snapshot_ready(Time(0), true);
            let abstains = says(PeerState::Looking, i64::MIN, Zxid(-1));
            peer.handle_notification(second(1), ServerId(1), &abstains);
            if state != PeerState::Looking {
                peer.handle_notification(second(1), ServerId(1), &says(state, 2, at(1, 7)));
            }
            assert_eq!(gives_up(&mut peer, 1..=35), expected);
        }
    }
}
