//! One server's part in its ensemble: it looks for a leader, leads, follows or observes. Source:
//! `QuorumPeer`.
//!
//! Inputs are method calls with the time; outputs are taken with [`Peer::poll`]. Transactions are
//! bytes that are not decoded here.

mod ahead;
mod asking;
mod election_port;
mod first_version;
mod heard;
mod heir;
mod leading;
mod observers;
pub(crate) mod past;
mod quorum_port;
pub mod report;
mod state;
mod storage;
mod unreachable;

use crate::common::{Common, Epochs, RoleEnded, Timing};
use crate::election::{Candidate, Election, ElectionConfig, ElectionOutput, Vote, VoterStatus};
use crate::history::{History, LogEntry};
use crate::leader::{Evidence, Leader};
use crate::learner::{Learner, LearnerKind};
use crate::limits::Limits;
use crate::membership::{EnsembleMembers, Memberships};
use crate::output::{LinkId, Output, Part};
use crate::past::{Lost, Origin, Voters, Written};
use crate::stall::SnapshotStall;
use crate::time::Time;
use ahead::Refusals;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::election::PeerState;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};
use heard::Heard;
use heir::Attempts;
use observers::NO_OBSERVERS;
use unreachable::Unreachable;

/// Reason for joining the leader once more.
const OTHER_ROLE: &str = "the configuration in force gives this server another role";
/// The longest pause between two attempts to join a leader.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// Pause before joining a leader again whose snapshot had no room. The leader sends all of it each
/// time.
const ROOM_PAUSE: Duration = Duration::from_secs(20);
/// Most connections that may wait for this server to become their leader.
const MAX_PARKED: usize = 64;

/// Settings of a server as part of its ensemble.
#[derive(Debug, Clone)]
pub struct PeerConfig {
    /// `myid`.
    pub id: ServerId,
    /// The time limits of the ensemble.
    pub timing: Timing,
    /// Further limits.
    pub limits: Limits,
    /// Times and rules of elections.
    pub election: ElectionConfig,
    /// Most committed transactions to keep for learners (`commitLogCount`).
    pub commit_log: usize,
    /// Whether learners are always sent a snapshot (`forceSnapshotSync`).
    pub always_snapshot: bool,
    /// Whether learners get transactions that are not in memory from the log's files
    /// (`snapshotSizeFactor`).
    pub read_log: bool,
    /// Whether the ensemble can be changed while it runs (`reconfigEnabled`).
    pub reconfig: bool,
}

/// Contents of a server's storage as it starts.
#[derive(Debug, Clone)]
pub struct Recovered {
    /// The end of the history.
    pub last: Zxid,
    /// The promises.
    pub epochs: Epochs,
    /// The last transactions of the history, oldest first, for learners.
    pub recent: Vec<LogEntry>,
    /// Whether the history is complete.
    pub voter_status: VoterStatus,
}

#[derive(Debug)]
enum Role {
    /// Looks for a leader as soon as everything is on the disk: it may only vote with what is there
    /// (ZOOKEEPER-2845).
    Draining {
        /// The earliest time for that.
        until: Time,
    },
    Looking(Election),
    Leading(Leader),
    Learning(Learner),
    /// Takes no part any more, because the server is about to end.
    Retired,
}

/// One server's part in its ensemble.
#[derive(Debug)]
pub struct Peer {
    pub(crate) common: Common,
    election: ElectionConfig,
    role: Role,
    /// The part of a follower that serves observers, if it serves any.
    relay: Option<Leader>,
    /// Followers that an observer will try next, then the leader itself (`None`).
    masters: Vec<Option<ServerId>>,
    /// The server through which this one has last served.
    lost_master: Option<ServerId>,
    /// Voters that were not among the supporters of the last leader, and have said nothing since. They may be frozen.
    unconfirmed: BTreeSet<ServerId>,
    /// The end of this server's last service.
    served_until: Option<Time>,
    /// The round of the last election.
    round: i64,
    /// The vote that this server tells others while it does not look for a leader.
    vote: Vote,
    voter_status: VoterStatus,
    /// Whether this server votes for its leader although it may have lost something.
    emptied: bool,
    /// See [`Peer::seen_elsewhere`].
    seen_elsewhere: Option<i32>,
    /// Attempts to make way for a server with other data.
    ways: Attempts,
    /// When this server served last.
    served_at: Time,
    /// When the wait for a server with other data began, or when a leader last broke off sending its history.
    hoped_at: Time,
    /// Messages of others since this server last looked for a leader.
    heard: Heard,
    /// Learners that connected before this server knew that it leads, each with its first packet.
    parked: BTreeMap<LinkId, Option<Packet>>,
    /// Servers that were sent away in this election for following in an earlier round. Their next connection may overtake
    /// their next vote, so only a message that comes after the connection sends them away again.
    sent_away: BTreeSet<ServerId>,
    /// Observers that connected before this server followed, each with its first packet.
    parked_observers: BTreeMap<LinkId, Option<Packet>>,
    part: Part,
    /// Failed attempts to join a leader, since it served last.
    failed_joins: u32,
    /// The attempts among these whose server did not answer as a leader, or is cut off from this one.
    unanswered_joins: u32,
    /// When this server found its leader.
    found_at: Time,
    /// Whether that leader was elected with this server, and not established before.
    is_elector: bool,
    unreachable: Unreachable,
    /// The time until which this server lets others lead, because its electors did not reach it.
    yields_until: Option<Time>,
    refusals: Option<Refusals>,
    /// Whether the state must get all of the history before the next election.
    must_reload: bool,
    /// The leader whose snapshot had no room or whose state differs, and when this server joins that leader again.
    put_off: Option<(ServerId, Time)>,
    /// The leader whose state differs, and until when another one's state counts as equal to this voter's.
    dissent: Option<(ServerId, Time)>,
    asking: Option<asking::Asking>,
}

impl Peer {
    /// Creates a member of an ensemble. It begins to look for a leader at once.
    pub fn member(
        config: PeerConfig,
        members: Memberships,
        recovered: Recovered,
        now: Time,
    ) -> Self {
        let written = match recovered.last > Zxid::ZERO {
            true => Written::Data,
            false => Written::Nothing,
        };
        Self::with_past(config, members, recovered, Origin::default(), written, now)
    }

    /// Like [`Peer::member`], with more from the storage: the `origin` of the history, and what is left of
    /// what clients have written.
    pub fn with_past(
        config: PeerConfig,
        members: Memberships,
        recovered: Recovered,
        origin: Origin,
        written: Written,
        now: Time,
    ) -> Self {
        let first = recovered.recent.first().map(|entry| entry.zxid);
        let base = first.map_or(recovered.last, |zxid| Zxid(zxid.0 - 1));
        let mut history = History::new(base, config.commit_log);
        for entry in recovered.recent {
            // Recovery has checked that there is no hole.
            if history.append(entry.zxid, entry.bytes).is_err() {
                history = History::new(entry.zxid, config.commit_log);
            }
        }
        if history.last() != recovered.last {
            history = History::new(recovered.last, config.commit_log);
        }
        history.commit(recovered.last);
        let mut peer = Self::new(config, members, history, recovered.epochs);
        // Ask for a snapshot, because something may be missing in the middle of an incomplete history,
        // not only behind its end.
        let is_incomplete = recovered.voter_status == VoterStatus::Empty;
        peer.common.distrusted = is_incomplete && recovered.last > Zxid::ZERO;
        peer.common.take_back_configuration(recovered.last);
        peer.recall(origin, written);
        peer.voter_status = peer.recovered_status(recovered.voter_status);
        // Smaller numbers are taken.
        peer.common.run = (peer.common.random() ^ now.0).max(Origin::BEGUN_ALONE + 1);
        peer.try_elect(now);
        peer.advance(now);
        peer
    }

    /// Creates a server that runs alone, whose history ends at `last`.
    pub fn standalone(id: ServerId, last: Zxid) -> Self {
        let zero = core::time::Duration::ZERO;
        let config = PeerConfig {
            id,
            timing: Timing {
                tick: zero,
                init: zero,
                sync: zero,
                connect: zero,
            },
            limits: Limits::default(),
            election: ElectionConfig {
                min_interval: zero,
                max_interval: zero,
                finalize_wait: zero,
                begin_wait: zero,
                reconfig: false,
            },
            commit_log: 0,
            always_snapshot: false,
            read_log: false,
            reconfig: false,
        };
        let epochs = Epochs {
            accepted: last.epoch(),
            current: last.epoch(),
        };
        let members = Memberships::new(EnsembleMembers::alone(id));
        let mut peer = Self::new(config, members, History::new(last, 0), epochs);
        peer.common.voters = Some(Voters::alone(id));
        peer.role = Role::Leading(Leader::alone(&peer.common));
        peer.part = Part::Leading {
            epoch: last.epoch(),
        };
        peer
    }

    fn new(config: PeerConfig, members: Memberships, history: History, epochs: Epochs) -> Self {
        let last = history.last();
        Self {
            common: Common {
                me: config.id,
                timing: config.timing,
                limits: config.limits,
                most_lag: crate::MOST_LAG,
                most_kept: 4 * crate::MOST_LAG,
                random: config.limits.seed | 1,
                members,
                epochs,
                ordered: epochs,
                history,
                number: 0,
                voters: None,
                lost: Lost::default(),
                leaving: Lost::default(),
                kept: Origin::default(),
                written: match last > Zxid::ZERO {
                    true => Written::Data,
                    false => Written::Nothing,
                },
                pasts: BTreeMap::new(),
                run: 0,
                is_kept_out: false,
                makes_way: false,
                leader_confirms: false,
                durable: last,
                distrusted: false,
                lacks_files: false,
                fuzzy_until: Zxid::ZERO,
                evidence: Evidence::default(),
                least_epoch: Epoch(0),
                served_in: Epoch(0),
                overdue: 0,
                silent_voters: BTreeSet::new(),
                java_voters: BTreeSet::new(),
                proposed_before_truncation: None,
                waited_in_vain: false,
                snapshot_stall: SnapshotStall::default(),
                connected: BTreeMap::new(),
                rewriting: false,
                witnessed: Zxid(-1),
                always_snapshot: config.always_snapshot,
                leader_has_dialect: false,
                read_log: config.read_log,
                reconfig: config.reconfig,
                outputs: VecDeque::new(),
            },
            election: config.election,
            role: Role::Draining { until: Time(0) },
            relay: None,
            masters: Vec::new(),
            lost_master: None,
            unconfirmed: BTreeSet::new(),
            served_until: None,
            round: 0,
            vote: Vote {
                leader: config.id,
                zxid: last,
                round: 0,
                epoch: i64::from(epochs.current.0),
            },
            voter_status: VoterStatus::Normal,
            emptied: false,
            seen_elsewhere: None,
            ways: Attempts::default(),
            served_at: Time(0),
            hoped_at: Time(0),
            heard: Heard::default(),
            parked: BTreeMap::new(),
            sent_away: BTreeSet::new(),
            parked_observers: BTreeMap::new(),
            part: Part::Looking {
                why: "the server starts".into(),
            },
            failed_joins: 0,
            unanswered_joins: 0,
            found_at: Time(0),
            is_elector: false,
            unreachable: Unreachable::default(),
            yields_until: None,
            refusals: None,
            must_reload: false,
            put_off: None,
            dissent: None,
            asking: None,
        }
    }
}

// Changes of role.
impl Peer {
    /// Does everything that is due.
    pub fn handle_timeout(&mut self, now: Time) {
        let passes_over = self.passes_over_at().is_some_and(|at| at <= now);
        let is_counted = self.is_counted_by(self.vote.leader);
        let result = match &mut self.role {
            Role::Learning(_) if passes_over && is_counted => Err(RoleEnded(
                "the leader counts this observer as a voter, so it connects to the leader itself"
                    .into(),
            )),
            Role::Learning(learner) if passes_over => Err(RoleEnded(format!(
                "follower {} does not answer",
                learner.dials().0
            ))),
            Role::Looking(election) => {
                election.handle_timeout(now);
                self.wait_no_longer(now)
            }
            Role::Leading(leader) => leader.handle_timeout(&mut self.common, now),
            Role::Draining { .. } => {
                self.try_elect(now);
                Ok(())
            }
            Role::Learning(learner) => match &mut self.relay {
                Some(relay) => relay.handle_timeout(&mut self.common, now),
                None => learner
                    .check_wait(&self.common, now)
                    .map(|()| learner.redial(&mut self.common, now)),
            },
            Role::Retired => Ok(()),
        };
        let result = result.and_then(|()| self.ask_java_servers(now));
        self.judge(now, result);
        self.advance(now);
    }

    fn judge(&mut self, now: Time, result: Result<(), RoleEnded>) {
        if let Err(RoleEnded(why)) = result {
            if self.common.is_kept_out && self.voter_status != VoterStatus::Refuted {
                return self.keep_out(now);
            }
            if matches!(&self.role, Role::Learning(learner) if learner.is_healed()) {
                self.voter_status = VoterStatus::Normal;
            }
            self.look(now, why);
        }
    }

    /// Joins the present leader again, in another role. This happens at once: a reconfiguration may
    /// already count on it.
    fn rejoin(&mut self, now: Time) {
        self.leave(now, now, OTHER_ROLE.into());
    }

    /// Ends the present role.
    fn look(&mut self, now: Time, why: String) {
        let Role::Learning(learner) = &self.role else {
            // A server that could save no epoch would only delay the election.
            let until = match core::mem::take(&mut self.common.snapshot_stall.has_made_way) {
                true => now + self.common.agreement(),
                false => now,
            };
            return self.leave(now, until, why);
        };
        let mut delay = Duration::ZERO;
        // An observer that has further followers to try goes on to the next one.
        if !learner.serves() && (self.masters.is_empty() || self.common.is_voter(self.common.me)) {
            self.failed_joins += 1;
            // A vote that others have passed on may name a server that is cut off from this one.
            let is_cut_off = learner.waits_for(learner.leader)
                && self.common.connected.get(&learner.leader) == Some(&false);
            self.unanswered_joins += u32::from(learner.is_unanswered() || is_cut_off);
            delay = pause_after(self.failed_joins);
        }
        // The random delay keeps observers from coming all together.
        if !self.common.is_voter(self.common.me) {
            let limits = self.common.limits;
            delay += self.common.draw(limits.observer_election_delay);
            if limits.observer_masters && self.masters.is_empty() {
                delay += self.common.draw(limits.observer_reconnect_delay);
            }
        }
        self.leave(now, now + delay, why);
    }

    /// Ends the present role, and looks for a leader from `until` on.
    fn leave(&mut self, now: Time, until: Time, why: String) {
        if let Role::Retired = self.role {
            return;
        }
        self.end_relay(&why);
        self.asking = None;
        let has_served = self.leads() || self.leader_link().is_some();
        if has_served {
            self.masters.clear();
            self.lost_master = self.master();
            self.served_until = Some(now);
        }
        let long = self.common.first_agreement() / 2;
        if now - self.found_at >= long
            && matches!(&self.role, Role::Leading(it) if it.is_unreached(&self.common))
        {
            // Three other candidates may fail in the same way.
            self.yields_until = Some(now + self.common.first_agreement() * 4);
        }
        let has_tried = matches!(self.role, Role::Leading(_) | Role::Learning(_));
        if has_tried && !has_served && now - self.found_at >= self.common.agreement() {
            self.common.overdue += 1;
        }
        if matches!(&self.role, Role::Learning(learner) if learner.report_phase() == report::Phase::Synchronisation)
        {
            self.hoped_at = now;
        }
        self.must_reload |= matches!(&self.role, Role::Leading(it) if it.lacks_state(&self.common));
        match core::mem::replace(&mut self.role, Role::Draining { until }) {
            Role::Leading(leader) => leader.end(&mut self.common, &why),
            Role::Learning(learner) => learner.end(&mut self.common, &why),
            Role::Draining { .. } | Role::Looking(_) | Role::Retired => {}
        }
        self.common.output(Output::Became(Part::Looking { why }));
        self.try_elect(now);
    }

    /// Takes no part any more. Servers that follow this one, or wait for it, notice that at once
    /// and can elect another leader.
    pub fn retire(&mut self, why: &str) {
        self.end_relay(why);
        self.refuse_observers(why);
        self.asking = None;
        match core::mem::replace(&mut self.role, Role::Retired) {
            Role::Leading(leader) => leader.end(&mut self.common, why),
            Role::Learning(learner) => learner.end(&mut self.common, why),
            Role::Draining { .. } | Role::Looking(_) | Role::Retired => {}
        }
        self.send_away(why);
    }

    /// Leaves the ensemble, because nothing gets onto the disk any more, and so nothing can be
    /// promised.
    pub fn give_up(&mut self, now: Time, why: &str) {
        self.look(now, why.into());
        self.retire(why);
    }

    /// Begins an election, once everything is on the disk.
    fn try_elect(&mut self, now: Time) {
        let Role::Draining { until } = &self.role else {
            return;
        };
        if !self.common.is_settled() || now < *until {
            return;
        }
        if core::mem::take(&mut self.must_reload) && !self.common.lacks_files {
            return self.reload();
        }
        let candidate = Candidate {
            id: self.common.me,
            zxid: self.common.history.last(),
            epoch: self.candidate_epoch(),
            voter_status: self.voter_status,
        };
        // Nobody is left out for longer than one election.
        self.common.leaving = Lost::default();
        self.common.silent_voters = self.common.members.voters();
        let members = self.common.members.clone();
        let mut election = Election::start(now, candidate, members, self.round, self.election);
        if self.votes()
            && let Some((server, until)) = self.unreachable.left_out(now)
            && self.common.may_do_without(server)
        {
            election.shun(server, until);
        }
        if let Some((leader, until)) = self.put_off.filter(|(_, until)| now < *until) {
            election.put_off(leader, until);
        }
        if let Some(until) = self.yields_until.filter(|it| now < *it) {
            election.yield_until(until);
        }
        // A Java server begins another round after `initLimit`.
        election.wait_at_least(wait_after(self.unanswered_joins).min(self.common.timing.init / 2));
        election.know(self.past(), self.common.pasts.clone());
        for (server, connected) in &self.common.connected {
            election.handle_peer(now, *server, *connected);
        }
        for (server, message) in self.heard.take(now, self.common.timing.sync) {
            self.common.silent_voters.remove(&server);
            election.handle_notification(now, server, &message);
        }
        self.role = Role::Looking(election);
    }

    /// Handles everything that an input has led to.
    fn advance(&mut self, now: Time) {
        while let Role::Looking(election) = &mut self.role {
            let Some(output) = election.poll() else {
                break;
            };
            self.round = election.round();
            self.voter_status = election.voter_status();
            match output {
                ElectionOutput::Send { to, vote } => self.notify(to, PeerState::Looking, vote),
                ElectionOutput::DialAll => self.common.output(Output::DialAll),
                ElectionOutput::Elected {
                    vote,
                    supporters,
                    established_elsewhere,
                } => {
                    self.emptied = election.trusts() && !established_elsewhere;
                    // If clients have written, the number decides that the leader tells.
                    self.common.makes_way =
                        !self.common.is_written() && election.makes_way_for(&vote);
                    if !established_elsewhere {
                        self.warn_of_remains(vote.leader, vote.zxid);
                    }
                    self.is_elector = !established_elsewhere;
                    self.elected(now, vote, supporters);
                }
                ElectionOutput::NewConfiguration {
                    membership,
                    restart,
                } => {
                    self.common.activate(Some(membership));
                    if restart {
                        self.look(now, "a newer configuration was heard of".into());
                    }
                }
            }
        }
        if let Role::Leading(leader) = &self.role
            && let Some(successor) = leader.successor
        {
            let text = format!("server {} leads in the new configuration", successor.0);
            self.look(now, text);
            self.succeed(now, successor);
        }
        if let Role::Leading(leader) = &self.role
            && leader.is_refuted(&mut self.common, now)
        {
            self.step_aside(now);
        }
        if let Role::Learning(learner) = &mut self.role {
            learner.note_wait(&self.common, now);
        }
        self.note_wait_for_java(now);
        self.send_away_late();
        self.refresh_vote(now);
        self.begin_relay(now);
    }

    fn elected(&mut self, now: Time, vote: Vote, supporters: BTreeSet<ServerId>) {
        self.round = vote.round;
        if self.voter_status == VoterStatus::Refuted {
            // Zxids of two ensembles cannot be compared: this server would keep transactions that
            // only have the same numbers. So it joins nobody, and asks again for as long as it
            // runs.
            let until = now + LONGEST_PAUSE;
            self.role = Role::Draining { until };
            return;
        }
        self.vote = vote;
        self.found_at = now;
        self.unreachable.found(vote.leader);
        self.unconfirmed = &self.common.members.voters() - &supporters;
        self.end_dissent(now, vote.leader);
        if vote.leader == self.common.me {
            self.lead(now, supporters);
        } else {
            self.learn_from(vote.leader);
        }
        self.tell_outcome();
    }

    /// Tells all voters how the election ended here. One that wrongly takes itself for elected
    /// learns from it. Java servers ignore the message unless they look for a leader.
    fn tell_outcome(&mut self) {
        for voter in self.common.members.voters() {
            if voter != self.common.me && !matches!(self.role, Role::Draining { .. }) {
                self.notify(voter, self.state(), self.vote);
            }
        }
    }

    fn lead(&mut self, now: Time, electors: BTreeSet<ServerId>) {
        // This server's state is the one that counts now.
        self.common.distrusted = false;
        self.common.makes_way = false;
        self.seen_elsewhere = self.look_elsewhere();
        self.leave_out(&electors);
        self.refuse_observers(NO_OBSERVERS);
        let mut leader = Leader::new(&mut self.common, now, electors);
        self.sent_away.clear();
        while let Some((link, packet)) = self.parked.pop_first() {
            leader.link_accepted(&mut self.common, now, link);
            if let Some(packet) = packet {
                leader.handle_packet(&mut self.common, now, link, packet);
            }
        }
        self.role = Role::Leading(leader);
    }

    fn learn_from(&mut self, leader: ServerId) {
        self.send_away("this server does not lead");
        let kind = match self.emptied {
            true => LearnerKind::Follower,
            false => self.learner_kind(),
        };
        let advertised = (self.vote.epoch, self.vote.zxid);
        let master = match kind {
            LearnerKind::Observer if self.has_observer_masters() && !self.is_counted_by(leader) => {
                self.next_master(leader)
            }
            _ => None,
        };
        if master.is_none() {
            // A failure at the leader itself is followed by a pause.
            self.masters.clear();
        }
        let (emptied, common) = (self.emptied, &mut self.common);
        let learner = Learner::new(leader, master, advertised, kind, emptied, common);
        self.role = Role::Learning(learner);
    }

    /// Puts the configuration that `zxid` brought in force, with `leader` as its leader. An
    /// observer hears of both at once, before the transaction has been decoded: then this waits for
    /// [`Peer::configuration_proposed`].
    fn activated(&mut self, now: Time, zxid: Zxid, leader: ServerId) {
        let Role::Learning(learner) = &mut self.role else {
            return;
        };
        let members = &self.common.members;
        let proposed = members.proposed().cloned();
        let proposed = proposed.filter(|membership| membership.version == zxid.0);
        let is_known = members.committed().version >= zxid.0;
        if self.common.reconfig && proposed.is_none() && !is_known {
            learner.activates = Some((zxid, leader));
            return;
        }
        let (before, kind) = (learner.leader, learner.kind());
        self.common.activate(proposed);
        if leader != before {
            let text = format!("server {} leads in the new configuration", leader.0);
            self.look(now, text);
            self.succeed(now, leader);
        } else if kind != self.learner_kind() {
            self.rejoin(now);
        }
    }

    /// Returns the kind of learner that this server is. One that no configuration names, new or
    /// removed, follows whatever its own file says. A configuration that gives it a vote can then
    /// count on it, and nobody does before. Source: `QuorumPeer.updateLearnerType`.
    fn learner_kind(&self) -> LearnerKind {
        match self.voter_status {
            VoterStatus::Abstaining => LearnerKind::Healing,
            _ if self.common.follows() => LearnerKind::Follower,
            _ => LearnerKind::Observer,
        }
    }

    /// Joins anew if the leader's configuration, in which this learner now serves, gives it another
    /// role.
    fn suit_configuration(&mut self, now: Time) {
        let Role::Learning(learner) = &self.role else {
            return;
        };
        let suits = match learner.kind() {
            LearnerKind::Healing => true,
            LearnerKind::Observer => !self.votes() && !self.common.waits(),
            LearnerKind::Follower => self.learner_kind() == LearnerKind::Follower,
        };
        if !suits {
            self.rejoin(now);
        }
    }

    /// Takes no part any more: the others have shown that this server's history is not their
    /// ensemble's.
    fn step_aside(&mut self, now: Time) {
        let epoch = self.common.epochs.current.0;
        self.voter_status = VoterStatus::Refuted;
        self.common.warn(format!(
            "the data of this server is of epoch {epoch}, which too few voters have ever accepted: it \
             is another ensemble's, or a later copy than theirs, and this server takes no part with \
             it. Stop it; give it the right data directory, or move the folder version-2 out of this one, \
             and keep that until you know that nobody needs it. But if this is the newest of several \
             restored copies, stop all servers, move version-2 out of the others' dataDir and dataLogDir, and start all"
        ));
        self.look(now, "its data is another ensemble's".into());
        self.advance(now);
    }

    /// Whether this server has a vote in the configuration in force.
    fn votes(&self) -> bool {
        self.common.members.committed().is_voter(self.common.me)
    }

    /// Takes `leader` for elected, because a reconfiguration has named it, unless that server is gone.
    fn succeed(&mut self, now: Time, leader: ServerId) {
        // A Java server may close its election connections for a new configuration.
        let is_cut_off = self.common.connected.get(&leader) == Some(&false);
        if is_cut_off && !self.common.java_voters.contains(&leader) {
            return;
        }
        // Until everything is on the disk, this server cannot tell others what it has.
        if matches!(&self.role, Role::Looking(_)) && self.voter_status == VoterStatus::Normal {
            let (last, version) = (
                self.common.history.last(),
                self.common.members.committed().version,
            );
            // A Java leader goes on proposing behind the change, and its successor may lack these transactions.
            let is_java = self.common.java_voters.contains(&leader);
            let vote = Vote {
                leader,
                zxid: if is_java {
                    last.min(Zxid(version))
                } else {
                    last
                },
                round: self.round,
                epoch: i64::from(self.common.epochs.current.0),
            };
            self.elected(now, vote, BTreeSet::new());
        }
    }

    /// Updates the vote to the epoch that this server serves in, for joiners (ZOOKEEPER-1732).
    fn refresh_vote(&mut self, now: Time) {
        let epoch = match &self.role {
            Role::Leading(leader) if leader.is_established() => leader.epoch(),
            Role::Learning(learner) if learner.serves() => learner.epoch(),
            _ => return,
        };
        self.vote.epoch = i64::from(epoch.0);
        (self.failed_joins, self.unanswered_joins) = (0, 0);
        self.yields_until = None;
        self.common.overdue = 0;
        self.served_at = now;
    }
}

/// Pause after so many failed attempts in a row to join a leader. The first ones may only have come
/// too early.
fn pause_after(failures: u32) -> Duration {
    match failures {
        0..=2 => Duration::ZERO,
        n => (Duration::from_millis(10) * (1 << (n - 3).min(7))).min(LONGEST_PAUSE),
    }
}

/// Least wait for a better vote after so many attempts to join a server that did not lead. Each failure begins a new round,
/// and slow votes may need longer than these rounds last.
fn wait_after(failures: u32) -> Duration {
    match failures {
        0..=5 => Duration::ZERO,
        n => Duration::from_millis(400) * (1 << (n - 6).min(3)),
    }
}

/// The promises of a server that has made none.
impl Default for Epochs {
    fn default() -> Self {
        Self {
            accepted: Epoch(0),
            current: Epoch(0),
        }
    }
}

#[cfg(test)]
mod tests;
