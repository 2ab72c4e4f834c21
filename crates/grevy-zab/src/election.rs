//! Fast leader election: servers tell each other whose history they believe to be the longest,
//! until a quorum believes the same. Source: `FastLeaderElection`; Medeiros: ZooKeeper's atomic
//! broadcast protocol, theory and practice (2012).
//!
//! The election is only a hint. The discovery phase makes sure that a leader has everything that
//! was committed, and is the only one of its epoch.
//!
//! The messages are ZooKeeper's, but not the wait. Java servers wait 200 ms for a better vote once
//! they have a quorum. Here nobody waits for servers that cannot send one: those that are not
//! connected, have voted in this round, or have a leader. Only a server that has often chosen in vain waits longer.

mod answer;
mod candidate;
mod config;
mod emptied;
mod output;
mod parted;
mod pasts;
mod report;
mod rivals;
mod slow_votes;
mod vote;
mod withdrawal;

pub use answer::answer;
pub use candidate::{Candidate, VoterStatus};
pub use config::ElectionConfig;
pub use output::ElectionOutput;
pub use vote::Vote;
pub(crate) use withdrawal::is_withdrawal;

use crate::membership::{EnsembleMembers, Memberships};
use crate::past::Past;
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{ServerId, Zxid};
use slow_votes::SlowVotes;
use vote::{Record, supporters};
use withdrawal::Yield;

/// The longest pause between the questions of a server without a vote. Nobody tells it of a new leader unasked, and
/// that leader already counts down the sessions of its clients.
const LONGEST_WITHOUT_VOTE: Duration = Duration::from_millis(500);

/// Least time between two answers to a server. No server repeats itself as fast of its own accord.
const ANSWER_INTERVAL: Duration = Duration::from_millis(50);

/// Another server, apart from its votes.
#[derive(Debug, Clone, Copy, Default)]
struct Peer {
    /// `None` until told.
    connected: Option<bool>,
    /// Whether it last said that it has a leader, or abstains.
    casts_no_vote: bool,
    /// Whether it last said that it has a leader.
    has_leader: bool,
    /// Whether it has said in this election that it looks for a leader, and still does.
    looks: bool,
    /// Whether it last said that too few voters reach it.
    has_withdrawn: bool,
    /// Whether it last said that it leads, with the voters that count here.
    leads_alike: bool,
    /// Whether it looks for a leader, and its files name other voters.
    may_become_rival: bool,
    /// When it was last answered.
    answered_at: Option<Time>,
}

/// One election at one server, from the moment that it looks for a leader until it has one.
///
/// Drive it by the `handle_*` methods, then [`poll`](Self::poll) until that is `None`; call
/// [`handle_timeout`](Self::handle_timeout) at [`next_timeout`](Self::next_timeout). After
/// [`ElectionOutput::Elected`], or a configuration that restarts, it does nothing any more. Later
/// messages are for [`answer`]. A server's own vote is counted without a message.
#[derive(Debug)]
pub struct Election {
    candidate: Candidate,
    memberships: Memberships,
    config: ElectionConfig,
    /// This server's present vote; its round is the current one (Java: logicalclock).
    proposal: Vote,
    /// This server's last vote for each candidate.
    cast: BTreeMap<ServerId, Vote>,
    /// Votes of other voters in this round (Java: recvset).
    votes: BTreeMap<ServerId, Record>,
    /// Messages of voters that have a leader, of whatever round (Java: outofelection).
    established: BTreeMap<ServerId, Record>,
    peers: BTreeMap<ServerId, Peer>,
    /// Summary of this server's history; `None` until [`Election::know`] was called.
    past: Option<Past>,
    /// Summaries of the others' histories, as long as they are connected.
    pasts: BTreeMap<ServerId, Past>,
    /// Voters with other files; see [`rivals`].
    rivals: BTreeMap<ServerId, rivals::Rival>,
    /// See [`Election::trusts`].
    trusts: bool,
    /// See [`Election::go_on_without`].
    lost: BTreeSet<ServerId>,
    /// The end of the wait for silent voters that may have data.
    patience: Option<Time>,
    interval: Duration,
    resend_at: Time,
    /// Whether this server has had to repeat its vote.
    is_stalled: bool,
    /// See [`Election::has_withdrawn`].
    has_withdrawn: bool,
    /// See [`Election::yield_until`].
    yields: Option<Yield>,
    /// While a quorum agrees: the end of the wait for better votes.
    finalize_at: Option<Time>,
    /// See [`Election::wait_at_least`].
    slow_votes: SlowVotes,
    /// A server that is left out until this time; see [`Election::shun`].
    shunned: Option<(ServerId, Time)>,
    /// A leader that is not joined before this time; see [`Election::put_off`].
    put_off: Option<(ServerId, Time)>,
    outputs: VecDeque<ElectionOutput>,
    over: bool,
}

impl Election {
    /// Starts the round after `round`, the last one of this process (0 at first).
    ///
    /// A server without a vote in the committed membership elects nobody, and finds the leader all
    /// the same.
    pub fn start(
        now: Time,
        candidate: Candidate,
        memberships: Memberships,
        round: i64,
        config: ElectionConfig,
    ) -> Self {
        let mut election = Self {
            proposal: candidate.vote(false, round.saturating_add(1)),
            candidate,
            memberships,
            cast: BTreeMap::new(),
            votes: BTreeMap::new(),
            established: BTreeMap::new(),
            peers: BTreeMap::new(),
            past: None,
            pasts: BTreeMap::new(),
            rivals: BTreeMap::new(),
            trusts: false,
            lost: BTreeSet::new(),
            patience: Some(now + config.begin_wait),
            interval: config.min_interval,
            resend_at: now + config.min_interval,
            is_stalled: false,
            has_withdrawn: false,
            yields: None,
            finalize_at: None,
            slow_votes: SlowVotes::default(),
            shunned: None,
            put_off: None,
            outputs: VecDeque::new(),
            over: false,
            config,
        };
        election.abstain_if_unchecked();
        election.propose(election.own_vote());
        election.decide(now);
        election
    }

    /// Neither votes for `server` nor joins it until `until`, because it could not be reached or has another state. Two
    /// servers that elect each other instead must do so at the same time. So the exclusion has to
    /// be longer than either tries to reach a leader.
    pub fn shun(&mut self, server: ServerId, until: Time) {
        self.shunned = Some((server, until));
    }

    /// Makes the end of a [`shun`](Self::shun) due.
    pub(crate) fn end_exclusion(&mut self, now: Time) {
        self.shunned = self.shunned.map(|(server, _)| (server, now));
    }

    /// Does not join `leader` until `until`, as long as others have it without this server. This server
    /// votes all the same, also for `leader`, and joins whom it has helped to elect.
    pub fn put_off(&mut self, leader: ServerId, until: Time) {
        self.put_off = Some((leader, until));
    }

    fn cannot_reach(&self, server: ServerId) -> bool {
        self.shunned.is_some_and(|(shunned, _)| shunned == server)
    }

    /// Whether this server neither votes for `server` nor joins it.
    fn shuns(&self, server: ServerId) -> bool {
        self.cannot_reach(server) || self.is_outdone(server)
    }

    /// Considers the votes for a server again when its exclusion is over.
    fn end_shunning(&mut self, now: Time) {
        if self.shunned.take_if(|(_, until)| now >= *until).is_none() {
            return;
        }
        if self.is_in_doubt() {
            self.reconsider();
        }
        let votes: Vec<Vote> = self.votes.values().map(|record| record.vote).collect();
        for vote in votes {
            if self.counts() && self.electable(&vote) && vote.beats(&self.proposal) {
                self.propose(vote);
            }
        }
        self.reconsider_established();
    }

    fn reconsider_established(&mut self) {
        let established: Vec<Record> = self.established.values().copied().collect();
        for record in established {
            self.consider_established(&record);
        }
    }

    /// The round, for the next election.
    pub fn round(&self) -> i64 {
        self.proposal.round
    }

    /// This server's present vote.
    pub fn proposal(&self) -> &Vote {
        &self.proposal
    }

    /// Whether `server` says that it has followed this server since another round than the present one. This server may have restarted.
    pub fn is_followed_in_vain(&self, server: ServerId) -> bool {
        let record = self.established.get(&server);
        record.is_some_and(|record| {
            record.vote.leader == self.candidate.id && record.vote.round != self.round()
        })
    }

    /// Whether this server may vote. Once it abstains, it must do so in all later elections too,
    /// until a leader has filled its history.
    pub fn voter_status(&self) -> VoterStatus {
        self.candidate.voter_status
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due; `None` when the election is over.
    pub fn next_timeout(&self) -> Option<Time> {
        let shunned_until = self.shunned.map(|(_, until)| until);
        let put_off_until = self.put_off.map(|(_, until)| until);
        let due = [
            Some(self.resend_at),
            self.finalize_at,
            shunned_until,
            put_off_until,
            self.yields.map(Yield::ends_at),
            self.patience
                .filter(|_| self.is_in_doubt() || !self.rejected().is_empty()),
        ];
        (!self.over).then_some(due.into_iter().flatten().min()?)
    }

    /// Returns the next task.
    pub fn poll(&mut self) -> Option<ElectionOutput> {
        self.outputs.pop_front()
    }

    /// Reports whether a connection to `server` is up. It is not if it broke, or could not be made.
    pub fn handle_peer(&mut self, now: Time, server: ServerId, connected: bool) {
        if self.over || server == self.candidate.id || !self.memberships.is_voter(server) {
            return;
        }
        self.peers.entry(server).or_default().connected = Some(connected);
        if connected {
            self.send(server);
            // The voter may complete a quorum, and only voters are told the result unasked.
            if !self.is_known_voter() {
                self.interval = self.config.min_interval;
                self.resend_at = self.resend_at.min(now + self.interval);
            }
        } else {
            self.forget_disputed_vote(server);
            if self.pasts.remove(&server).is_some() || self.is_in_doubt() {
                self.reconsider();
            }
        }
        self.decide(now);
    }

    /// Whether the other voters know that this server votes. They may lack a proposed configuration.
    fn is_known_voter(&self) -> bool {
        self.memberships.committed().is_voter(self.candidate.id)
    }

    /// Does everything that is due.
    pub fn handle_timeout(&mut self, now: Time) {
        if self.over {
            return;
        }
        self.end_shunning(now);
        if self.patience.is_some_and(|until| now >= until) {
            self.end_patience();
        }
        if self.put_off.take_if(|(_, until)| now >= *until).is_some() {
            self.reconsider_established();
        }
        if now >= self.resend_at && !self.over {
            self.is_stalled = true;
            self.send_all();
            let has = |state| self.peers.values().any(|it| it.connected == Some(state));
            // Voters that come back do not dial a server without a vote.
            let is_voter = self.is_known_voter();
            if !has(true) || !is_voter && has(false) {
                self.outputs.push_back(ElectionOutput::DialAll);
            }
            self.interval = (self.interval * 2).min(self.config.max_interval);
            if !is_voter {
                let longest = LONGEST_WITHOUT_VOTE.max(self.config.min_interval);
                self.interval = self.interval.min(longest);
            }
            self.resend_at = now + self.interval;
        }
        self.decide(now);
    }

    /// Handles a message of `from`. It may be old: a connection begins with the last message of the
    /// one before.
    pub fn handle_notification(&mut self, now: Time, from: ServerId, said: &Notification) {
        if self.over || from == self.candidate.id {
            return;
        }
        self.hear_configuration(said);
        if self.over {
            return;
        }
        if !self.memberships.is_voter(from) {
            if said.state == PeerState::Looking {
                self.answer(now, from);
            }
            return;
        }
        if !self.confirms(said) {
            self.peers.entry(from).or_default().looks = said.state == PeerState::Looking;
            self.hear_past(from, said);
        }
        self.hear_of_history(from, said);
        self.hear_of_withdrawal(from, said);
        self.hear_of_rival(from, said);
        let votes = said.state == PeerState::Looking
            && said.zxid != Zxid(-1)
            && self.memberships.is_voter(said.leader);
        let has_leader = said.state != PeerState::Looking;
        let leads_alike = said.state == PeerState::Leading && self.counts_alike(said);
        let peer = self.peers.entry(from).or_default();
        peer.leads_alike = leads_alike;
        let had_leader = core::mem::replace(&mut peer.has_leader, has_leader);
        peer.casts_no_vote = !votes;
        match said.state {
            PeerState::Looking => {
                self.established.remove(&from);
                self.forget_outdated_past(from, said);
                let told = self.proposal;
                if said.round >= self.round() {
                    if votes {
                        self.hear_vote(from, Vote::of(said));
                    }
                } else if votes && self.may_go_back() {
                    self.proposal.round = said.round;
                    self.hear_vote(from, Vote::of(said));
                } else if self.counts() && !had_leader {
                    self.answer(now, from);
                }
                if !votes && self.votes.remove(&from).is_some() && self.is_in_doubt() {
                    self.reconsider();
                }
                self.hear_rival_vote(from, said);
                // That server was told while it ignored votes.
                if had_leader && self.proposal == told {
                    self.send(from);
                }
            }
            // An observer that votes by a configuration that it has not heard of yet counts like a
            // follower: the leader takes its acknowledgements.
            PeerState::Following | PeerState::Leading | PeerState::Observing => {
                if self.memberships.is_voter(said.leader) {
                    self.hear_of_leader(from, said);
                }
            }
        }
        self.decide(now);
    }

    /// Takes over a newer configuration, and ends this election if it changes anything.
    fn hear_configuration(&mut self, said: &Notification) {
        let Some(text) = said.config.as_deref().filter(|_| self.config.reconfig) else {
            return;
        };
        // An unreadable configuration does not cost the vote.
        let Ok(membership) = EnsembleMembers::parse(text) else {
            return;
        };
        let committed = self.memberships.committed().clone();
        if self.memberships.adopt(membership) {
            let membership = self.memberships.committed().clone();
            let restart = !membership.same_as(&committed);
            self.outputs.push_back(ElectionOutput::NewConfiguration {
                membership,
                restart,
            });
            self.over = restart;
        }
    }

    /// Has a server that may have lost something abstain once it learns that others have a history.
    fn hear_of_history(&mut self, from: ServerId, said: &Notification) {
        let is_own = said.state == PeerState::Looking && said.leader == self.candidate.id;
        let history = !is_own && (said.zxid > Zxid::ZERO || said.epoch > 0);
        // A vote may hide its sender's history: if that makes way or lacks something, or if the vote is for this server.
        let history = history || self.pasts.get(&from).is_some_and(Past::has_begun);
        if self.candidate.voter_status == VoterStatus::Empty && history {
            self.candidate.voter_status = VoterStatus::Abstaining;
            self.propose(self.own_vote());
            self.reconsider();
        }
    }

    /// Handles the vote of another voter that looks for a leader, in this round or a later one.
    fn hear_vote(&mut self, from: ServerId, vote: Vote) {
        let record = Record {
            vote,
            state: PeerState::Looking,
            version: 0,
        };
        if self.is_in_doubt() {
            if vote.round > self.round() {
                self.votes.clear();
                self.proposal.round = vote.round;
            }
            self.votes.insert(from, record);
            return self.reconsider();
        }
        if !self.candidate.voter_status.votes() {
            return;
        }
        let electable = self.electable(&vote);
        if vote.round > self.round() {
            self.votes.clear();
            self.proposal.round = vote.round;
            let own = self.own_vote();
            self.propose(if electable && vote.beats(&own) {
                vote
            } else {
                own
            });
        } else if electable && vote.beats(&self.proposal) {
            self.propose(vote);
        } else if self.is_stalled && !self.votes.contains_key(&from) && self.proposal.beats(&vote) {
            // The other server has come late, and the next repetition may be a minute away.
            self.send(from);
        }
        self.votes.insert(from, record);
    }

    fn electable(&self, vote: &Vote) -> bool {
        let lacks_history = self.awaits_history() && vote.zxid <= Zxid::ZERO;
        let may_lead = self.memberships.committed().quorum.weight(vote.leader) > 0
            && !self.is_withdrawn(vote.leader);
        let is_refused = self.is_excluded(vote.leader) || self.is_no_heir(vote);
        may_lead && !lacks_history && !self.shuns(vote.leader) && !is_refused
    }

    /// Answers a server that asks in vain: one that does not vote, or is in a round that is over.
    /// Does not answer again at once: Java observers answer in turn when this round is behind
    /// theirs, without ever catching up.
    fn answer(&mut self, now: Time, from: ServerId) {
        let peer = self.peers.entry(from).or_default();
        if peer
            .answered_at
            .is_none_or(|at| now >= at + ANSWER_INTERVAL)
        {
            peer.answered_at = Some(now);
            self.send(from);
        }
    }

    /// Handles a voter that has a leader, perhaps of this round, perhaps of long ago.
    fn hear_of_leader(&mut self, from: ServerId, said: &Notification) {
        let record = Record {
            vote: Vote::of(said),
            state: said.state,
            version: said.version,
        };
        if said.round == self.round() && self.listens() && !self.may_be_old(from) {
            let version = 0;
            self.votes.insert(from, Record { version, ..record });
            let mut supporters = supporters(&self.votes, &record);
            // The server that this one has voted for in this round, perhaps itself, may have been
            // elected before this one took up a better vote. The better vote may find no quorum any
            // more.
            let supports = match self.trusts {
                true => record.vote.leader == self.proposal.leader,
                false => !self.own_vote().beats(&record.vote),
            };
            if self.counts() && supports {
                supporters.insert(self.candidate.id);
            }
            let is_elected = (self.candidate.voter_status.votes() || self.trusts)
                && self.leads(&self.votes, &record)
                && self.is_quorum(&supporters);
            if is_elected && !self.shuns(said.leader) {
                return self.finish(record.vote, supporters, false);
            }
        }
        self.established.insert(from, record);
        self.consider_established(&record);
    }

    /// Joins the leader that `record` names, if enough of the others have it.
    fn consider_established(&mut self, record: &Record) {
        let leader = record.vote.leader;
        let is_put_off = self.put_off.is_some_and(|(put_off, _)| put_off == leader);
        if self.over || is_put_off || self.shuns(leader) {
            return;
        }
        let mut supporters = supporters(&self.established, record);
        let joins_rival = self.may_join_rival(&record.vote, &supporters);
        if self.may_complete(record) {
            supporters.insert(self.candidate.id);
        }
        // Joining a leader elects nobody, so the configuration in force is enough. A proposed one
        // may have died with its leader, and would keep this server from the next one for ever.
        let is_enough = match record.vote.leader == self.candidate.id {
            true => self.is_quorum(&supporters),
            false => {
                let quorum = &self.memberships.committed().quorum;
                joins_rival
                    || quorum.is_quorum(|id| supporters.contains(&id))
                        && self.rivals_of(&supporters).is_empty()
            }
        };
        if is_enough && self.leads(&self.established, record) {
            self.finish(record.vote, supporters, true);
        }
    }

    /// Whether this server counts itself for the leader that `record` names. Other followers may be frozen, and the leader
    /// would wait `syncLimit` for them. In a quick election, the leader may be about to step down.
    fn may_complete(&self, record: &Record) -> bool {
        let (vote, own) = (&record.vote, &self.candidate);
        let leader = self.peers.get(&vote.leader);
        // An established leader tells its present epoch, with the zxid that it was elected with.
        let may_be_established = vote.epoch > i64::from(vote.zxid.epoch().0);
        // A leader of a later epoch may be another ensemble's, so its own word is not enough.
        let may_have_all = vote.epoch == own.epoch && (may_be_established || vote.zxid >= own.zxid);
        // A Java server that a reconfiguration has named leads without an election, and tells only that transaction.
        let is_named = (vote.round, vote.epoch) == (-1, -1)
            && vote.zxid.0 == self.memberships.committed().version
            && own.epoch <= i64::from(vote.zxid.epoch().0);
        self.is_stalled
            && own.voter_status == VoterStatus::Normal
            && leader.is_some_and(|leader| leader.connected == Some(true))
            && (may_have_all || is_named)
            && self.electable(vote)
    }

    /// Whether the leader that `record` names knows that it leads: it has said so, or is this
    /// server, elected in this very round (`checkLeader`). A server that abstains is no leader.
    fn leads(&self, said: &BTreeMap<ServerId, Record>, record: &Record) -> bool {
        let vote = &record.vote;
        if vote.leader == self.candidate.id {
            return self.counts()
                && !self.has_withdrawn
                && vote.round == self.round()
                && !self.has_parted(vote.leader);
        }
        said.get(&vote.leader)
            .is_some_and(|leader| leader.state == PeerState::Leading)
    }

    /// Ends the election if a quorum agrees and there is nothing to wait for.
    fn decide(&mut self, now: Time) {
        if self.over {
            return;
        }
        self.review_candidacy(now);
        let supporters = self.electors();
        let leader = self.proposal.leader;
        let may_lead =
            self.memberships.is_voter(leader) && !self.has_parted(leader) && !self.has_withdrawn;
        if !may_lead || !self.is_quorum(&supporters) {
            self.finalize_at = None;
            if let Some(vote) = self.winning_vote() {
                self.finish(vote, [self.candidate.id, vote.leader].into(), false);
            }
            return;
        }
        let wait = match self.begins_anew() {
            true => self.config.begin_wait,
            false => self.config.finalize_wait,
        };
        let least = self.wait_for_slow_votes(now);
        let latest = now + wait.max(least);
        let finalize_at = self.finalize_at.map_or(latest, |at| at.min(latest));
        self.finalize_at = Some(finalize_at);
        let waits =
            || !least.is_zero() || self.better_vote_may_come() || self.rival_may_come(&supporters);
        if now >= finalize_at || !waits() {
            self.finish(self.proposal, supporters, false);
        }
    }

    /// The voters that have this server's present vote, with this one if it counts.
    fn electors(&self) -> BTreeSet<ServerId> {
        let mut electors = supporters(&self.votes, &self.own_record());
        if self.counts() {
            electors.insert(self.candidate.id);
        }
        electors
    }

    /// Whether nobody that votes has any history, so that the new leader would begin one.
    fn begins_anew(&self) -> bool {
        self.proposal.zxid <= Zxid::ZERO && self.proposal.epoch == 0
    }

    /// Whether a voter may still send a better vote. One that has voted in this round cannot:
    /// its vote would have been taken over.
    fn better_vote_may_come(&self) -> bool {
        let may_vote = |voter: &ServerId| {
            let peer = self.peers.get(voter).copied().unwrap_or_default();
            // The server's last connections may be coming up at this moment.
            let may_stand = !peer.casts_no_vote || peer.has_withdrawn;
            peer.connected != Some(false) && may_stand && !self.votes.contains_key(voter)
        };
        self.other_voters().iter().any(may_vote)
    }

    fn finish(&mut self, vote: Vote, supporters: BTreeSet<ServerId>, established_elsewhere: bool) {
        self.over = true;
        self.proposal = vote;
        self.outputs.push_back(ElectionOutput::Elected {
            vote,
            supporters,
            established_elsewhere,
        });
    }

    /// Whether this server's own vote counts.
    fn counts(&self) -> bool {
        let votes = self.candidate.voter_status.votes() || self.trusts;
        votes && self.memberships.is_voter(self.candidate.id)
    }

    /// Whether this server may take up a round that is over here. A candidate would lead others back
    /// into it. A server that is no candidate leads nobody, because it
    /// names nobody. But the others may need its vote.
    fn may_go_back(&self) -> bool {
        let waits = match self.is_in_doubt() {
            true => !self.trusts,
            false => !self.stands() && self.candidate.voter_status.votes(),
        };
        waits && self.votes.is_empty()
    }

    /// Whether this server may name itself as the leader.
    fn stands(&self) -> bool {
        self.memberships.is_candidate(self.candidate.id) && !self.awaits_history()
    }

    /// This server's vote for itself, or for nobody.
    fn own_vote(&self) -> Vote {
        let me = self.candidate.id;
        let vote = self.candidate.vote(self.stands(), self.round());
        match vote.leader == me && self.is_outdone(me) {
            true => Vote {
                zxid: Zxid::ZERO,
                epoch: 0,
                ..vote
            },
            false => vote,
        }
    }

    fn own_record(&self) -> Record {
        Record {
            vote: self.proposal,
            state: PeerState::Looking,
            version: 0,
        }
    }

    /// Takes up a vote and tells everybody.
    fn propose(&mut self, vote: Vote) {
        self.proposal = vote;
        self.cast.insert(vote.leader, vote);
        self.slow_votes.take_up(&vote);
        self.finalize_at = None;
        self.send_all();
    }

    fn send_all(&mut self) {
        for voter in self.other_voters() {
            self.send(voter);
        }
    }

    fn send(&mut self, to: ServerId) {
        let vote = self.told_vote();
        self.outputs.push_back(ElectionOutput::Send { to, vote });
    }

    fn other_voters(&self) -> BTreeSet<ServerId> {
        let mut voters = self.memberships.voters();
        voters.remove(&self.candidate.id);
        voters
    }

    fn is_quorum(&self, supporters: &BTreeSet<ServerId>) -> bool {
        self.memberships.is_quorum(|id| supporters.contains(&id))
            && self.rivals_of(supporters).is_empty()
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod world;
