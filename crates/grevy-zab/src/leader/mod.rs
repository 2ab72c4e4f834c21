//! The leader. It agrees on an epoch with a quorum and brings learners up to date. Then it has a
//! quorum agree on each transaction, in the order of zxids. Source: `Leader`, `LearnerHandler`;
//! Junqueira, Reed, Serafini: Zab (DSN 2011).
//!
//! The leader counts itself like any voter: by what its own log has reported as durable, never
//! by what it has merely written.

mod broadcast;
mod catch_up;
mod claim;
mod confirm;
mod disk;
mod introduce;
mod patience;
mod plan;
mod progress;
mod relay;
mod report;
mod restores;
mod retries;
mod synchronise;

use crate::common::{Common, Epochs, RoleEnded};
use crate::membership::EnsembleMembers;
use crate::output::{LinkId, Output, Part};
use crate::stall::Stall;
use crate::time::Time;
use crate::unwritten::Unwritten;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use claim::{Claim, Verdict};
use confirm::Confirmations;
use core::time::Duration;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};
use introduce::Introductions;
use patience::Waits;
use progress::{Progress, Stage};
use retries::Retries;

pub use broadcast::ProposeError;
pub(crate) use claim::Evidence;

/// State of a leader.
#[derive(Debug)]
pub(crate) struct Leader {
    phase: Phase,
    /// Time limit for the present phase, before broadcast.
    deadline: Time,
    /// When this server began to lead.
    began: Time,
    /// Servers that have voted for this one, or said that they follow.
    electors: BTreeSet<ServerId>,
    /// The epoch; until it is decided, the smallest that it may become.
    epoch: Epoch,
    /// End of this server's history when it began to lead. Servers that count must not have more.
    began_with: (Epoch, Zxid),
    /// The last transaction that this server shared with its ensemble, if it has run alone since.
    departure: Option<Zxid>,
    /// Whether it may lead with that history.
    claim: Claim,
    /// Whether the claim has been found [unopposed](Claim::is_unopposed).
    was_unopposed: bool,
    /// Voters that have needed a snapshot with transactions that are not applied here.
    beyond_state: BTreeSet<ServerId>,
    /// Servers that have done what the present phase waits for.
    support: BTreeSet<ServerId>,
    /// Voters that have another leader, look for one in another round, or vote for a longer history, as they said last.
    elsewhere: BTreeSet<ServerId>,
    /// Voters that cannot accept this epoch: they are ahead of this server, or have accepted the epoch before.
    barred: BTreeSet<ServerId>,
    waits: Waits,
    links: BTreeMap<LinkId, Progress>,
    introductions: Introductions,
    /// Last durable transaction of each voter, in this epoch.
    acked: BTreeMap<ServerId, Zxid>,
    last_proposed: Zxid,
    /// A proposed reconfiguration: from its zxid on, both quorums are needed.
    reconfiguration: Option<(Zxid, Arc<EnsembleMembers>)>,
    confirmations: Confirmations,
    next_ping: Time,
    /// Whether the next ping also checks the quorum, as every second one does.
    checks_next: bool,
    /// Progress of a snapshot for learners.
    snapshot: Snapshotting,
    retries: Retries,
    /// When learners that catch up get more of the log.
    next_slice: Option<Time>,
    unwritten: Unwritten,
    stall: Stall,
    /// The last reconfiguration that was committed.
    activates: Option<Zxid>,
    mode: Mode,
    /// The next leader, if a reconfiguration names another one.
    pub successor: Option<ServerId>,
}

/// The servers that a leader has behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// None: this server runs alone, and pings nobody.
    Alone,
    /// Its ensemble.
    Leads,
    /// Observers only: this server follows a leader, and passes on what that has committed.
    Relays,
}

/// Progress of a snapshot for learners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Snapshotting {
    No,
    Ordered,
    /// Being written, of the state at this zxid.
    Started(Zxid),
    /// Still being written, and can be sent already.
    Readable(Zxid),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Phase {
    /// Waits for a quorum of FOLLOWERINFO.
    Discovery,
    /// The new epoch is being made durable as `acceptedEpoch`.
    Promising,
    /// Waits for a quorum of ACKEPOCH.
    Accepting,
    /// The new epoch is being made durable as `currentEpoch`.
    Entering,
    /// Waits for a quorum to acknowledge NEWLEADER.
    Synchronisation,
    /// Established.
    Broadcast,
}

impl Leader {
    /// Begins to lead, elected by `electors`.
    pub fn new(common: &mut Common, now: Time, electors: BTreeSet<ServerId>) -> Self {
        common.output(Output::Became(Part::PreparingToLead));
        common.number_history();
        let mut leader = Self {
            phase: Phase::Discovery,
            deadline: now + common.agreement(),
            began: now,
            departure: common.origin().departure(),
            electors,
            // Without a next epoch, it never gets beyond the first phase.
            epoch: (common.epochs.accepted.next().unwrap_or(Epoch::MAX)).max(common.least_epoch),
            began_with: (common.epochs.current, common.history.last()),
            claim: Claim::new(common.epochs.current, now, common.timing),
            was_unopposed: false,
            beyond_state: BTreeSet::new(),
            support: BTreeSet::from([common.me]),
            elsewhere: BTreeSet::new(),
            barred: BTreeSet::new(),
            waits: Waits::default(),
            links: BTreeMap::new(),
            introductions: Introductions::default(),
            acked: BTreeMap::new(),
            last_proposed: common.history.last(),
            reconfiguration: None,
            confirmations: Confirmations::default(),
            next_ping: now + common.ping_interval(),
            checks_next: false,
            snapshot: Snapshotting::No,
            retries: Retries::default(),
            next_slice: None,
            unwritten: Unwritten::default(),
            stall: Stall::default(),
            activates: None,
            mode: Mode::Leads,
            successor: None,
        };
        leader.try_promise(common, now);
        leader
    }

    /// Creates a leader that runs alone, established in the epoch of its history.
    pub fn alone(common: &Common) -> Self {
        let last = common.history.last();
        Self {
            phase: Phase::Broadcast,
            deadline: Time(0),
            began: Time(0),
            departure: None,
            electors: BTreeSet::new(),
            epoch: last.epoch(),
            began_with: (last.epoch(), last),
            claim: Claim::new(last.epoch(), Time(0), common.timing),
            was_unopposed: false,
            beyond_state: BTreeSet::new(),
            support: BTreeSet::new(),
            elsewhere: BTreeSet::new(),
            barred: BTreeSet::new(),
            waits: Waits::default(),
            links: BTreeMap::new(),
            introductions: Introductions::default(),
            acked: BTreeMap::from([(common.me, last)]),
            last_proposed: last,
            reconfiguration: None,
            confirmations: Confirmations::default(),
            next_ping: Time(0),
            checks_next: false,
            snapshot: Snapshotting::No,
            retries: Retries::default(),
            next_slice: None,
            unwritten: Unwritten::default(),
            stall: Stall::default(),
            activates: None,
            mode: Mode::Alone,
            successor: None,
        }
    }

    /// Whether a quorum follows this leader.
    pub fn is_established(&self) -> bool {
        self.phase == Phase::Broadcast
    }

    /// Whether it is pointless to go on waiting for a quorum's epochs, because `server` looks for a
    /// leader again. Source: `Leader.reportLookingSid`.
    pub fn is_left_by(&self, server: ServerId, now: Time, common: &Common) -> bool {
        self.phase <= Phase::Accepting
            && self.electors.contains(&server)
            && common
                .limits
                .epoch_wait
                .is_some_and(|wait| now - self.began >= wait)
    }

    /// The epoch, once it is decided.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Connections of learners that have acknowledged NEWLEADER, each with the server's number and
    /// whether it observes.
    pub fn learners(&self) -> impl Iterator<Item = (LinkId, ServerId, bool)> {
        self.links.iter().filter_map(|(link, progress)| {
            let server = progress.server?;
            (progress.stage >= Stage::Synchronised).then_some((*link, server, progress.observer))
        })
    }

    /// Hears on the election port what a voter is doing. Gives up before the time limit if too many
    /// voters have another leader than that of this `round`, or too many electors look for another or are gone.
    pub fn hear(
        &mut self,
        common: &Common,
        round: i64,
        from: ServerId,
        message: &Notification,
    ) -> Result<(), RoleEnded> {
        if self.is_established() {
            return Ok(());
        }
        let follows = message.state != PeerState::Looking;
        let (epoch, last) = self.began_with;
        let is_ahead = (message.epoch, message.zxid) > (i64::from(epoch.0), last);
        // A reconfiguration may have made this server the leader, without electors.
        let is_named = !common.members.is_quorum(|it| self.electors.contains(&it));
        let is_elsewhere = match message.state {
            PeerState::Looking if is_ahead && !self.is_linked(from) => true,
            // An elector has reached this round, so it has restarted if it is in an earlier one.
            PeerState::Looking if is_named || self.electors.contains(&from) => {
                message.round != round
            }
            PeerState::Looking => message.round > round,
            _ => follows && message.leader != common.me,
        };
        match is_elsewhere {
            true => self.elsewhere.insert(from),
            false => self.elsewhere.remove(&from),
        };
        if follows && !is_elsewhere {
            self.electors.insert(from);
        }
        let elected = |server: ServerId| self.electors.contains(&server);
        let is_gone = |server| {
            elected(server)
                && common.connected.get(&server) == Some(&false)
                && !self.is_linked(server)
        };
        let left = |server: ServerId| !self.elsewhere.contains(&server) && !is_gone(server);
        let is_quorum = |of: &dyn Fn(ServerId) -> bool| common.members.is_quorum(of);
        let has_come = |server| server == common.me || elected(server) || self.is_linked(server);
        let may_come = is_quorum(&|server| left(server) && has_come(server))
            || is_named && !self.elsewhere.iter().any(|it| common.is_voter(*it));
        match is_quorum(&left) && may_come {
            true => Ok(()),
            false => Err(RoleEnded(format!(
                "too many servers have another leader or look for one, among them server {}",
                from.0
            ))),
        }
    }

    /// Whether the server has introduced itself on a connection that is still open.
    fn is_linked(&self, server: ServerId) -> bool {
        self.links.values().any(|it| it.server == Some(server))
    }

    /// Returns the server behind a connection.
    pub fn learner(&self, link: LinkId) -> Option<ServerId> {
        self.links.get(&link)?.server
    }

    /// Whether requests from a connection are accepted.
    pub fn serves(&self, link: LinkId) -> bool {
        let is_active = |progress: &Progress| progress.stage >= Stage::Synchronised;
        self.is_established() && self.links.get(&link).is_some_and(is_active)
    }

    pub fn link_accepted(&mut self, common: &mut Common, now: Time, link: LinkId) {
        let timeout = common.timing.init;
        common.output(Output::LinkTimeout { link, timeout });
        let grace = common.agreement() + common.timing.sync;
        self.links.insert(link, Progress::new(now, grace));
    }

    /// Notes that a learner has sent a packet that is handled elsewhere.
    pub fn heard(&mut self, common: &Common, now: Time, link: LinkId) {
        if let Some(progress) = self.links.get_mut(&link) {
            progress.heard(now, common.silence());
        }
    }

    /// Notes that data flows between this leader and a learner, whose answers may wait behind that data.
    pub fn link_flows(&mut self, common: &Common, now: Time, link: LinkId) {
        if let Some(progress) = self.links.get_mut(&link) {
            progress.advanced = Some(now);
            progress.keep_alive(now, common.silence());
            progress.excuse_while_needed(common.history.committed(), now);
        }
    }

    /// Handles the end of a connection. A learner that is gone does not help to establish this
    /// leader: its disk may be gone, too, and a leader without a living quorum would lose its role
    /// at once. It counts again after it has come back and acknowledged NEWLEADER anew. Its promise
    /// of the epoch still counts, because nobody makes that twice.
    pub fn link_lost(&mut self, common: &mut Common, link: LinkId) {
        let Some(lost) = self.links.remove(&link) else {
            return;
        };
        common.history.discarded.discard_entries(lost.backlog);
        if self.phase == Phase::Synchronisation
            && let Some(server) = lost.server
        {
            self.support.remove(&server);
        }
    }

    /// Handles a learner's packet, except requests and messages about sessions.
    pub fn handle_packet(&mut self, common: &mut Common, now: Time, link: LinkId, packet: Packet) {
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        progress.heard(now, common.silence());
        match (progress.stage, packet) {
            (Stage::Connected, Packet::LearnerInfo(info)) => {
                self.handle_learner_info(common, now, link, &info);
            }
            (
                Stage::Informed,
                Packet::AckEpoch {
                    last_zxid,
                    current_epoch,
                },
            ) => self.handle_ack_epoch(common, now, link, last_zxid, current_epoch),
            (stage, Packet::Ack(zxid)) if stage >= Stage::Synchronising => {
                self.handle_ack(common, now, link, zxid);
            }
            (Stage::Connected, packet) => {
                let name = packet.name();
                self.hang_up(
                    common,
                    link,
                    &format!("it sent {name} before introducing itself"),
                );
            }
            (Stage::Serving, Packet::TAKES_RUNS) => progress.takes_runs = !progress.observer,
            (_, Packet::Unknown(_)) => {}
            (stage, packet) => {
                let text = format!("unexpected {} in stage {stage:?}", packet.name());
                self.hang_up(common, link, &text);
            }
        }
    }

    /// Ends a learner's connection.
    pub fn hang_up(&mut self, common: &mut Common, link: LinkId, why: &str) {
        self.link_lost(common, link);
        common.hang_up(link, why);
    }

    /// Judges the epoch of this server's history, until a new one is promised.
    fn verdict(&self, common: &mut Common, now: Time) -> Option<Verdict> {
        (self.phase == Phase::Discovery).then(|| self.claim.judge(common, now))
    }

    /// Whether the other voters show that their ensemble never had the epoch of this server's
    /// history.
    pub fn is_refuted(&self, common: &mut Common, now: Time) -> bool {
        self.verdict(common, now) == Some(Verdict::Refuted)
    }

    fn try_promise(&mut self, common: &mut Common, now: Time) {
        let stands = self.verdict(common, now) == Some(Verdict::Stands);
        if !stands || !self.is_supported(common) || self.epoch <= common.epochs.accepted {
            return;
        }
        self.phase = Phase::Promising;
        common.save(Epochs {
            accepted: self.epoch,
            ..common.ordered
        });
    }

    /// Whether a quorum supports the present phase. The configuration in force decides on the epoch. Entering the epoch also
    /// needs the voters of a proposed configuration: they may have committed more, which a later epoch would outrank.
    fn is_supported(&self, common: &Common) -> bool {
        let supports = |server| self.support.contains(&server);
        supports(common.me)
            && match self.phase {
                Phase::Discovery => common.members.committed().quorum.is_quorum(supports),
                _ => common.members.is_quorum(supports),
            }
    }

    fn inform(&mut self, common: &mut Common, link: LinkId) {
        if let Some(progress) = self.links.get_mut(&link)
            && progress.stage == Stage::Introduced
        {
            progress.stage = Stage::Informed;
            let info = Packet::LeaderInfo {
                epoch: self.epoch,
                history: common.number,
                // A follower passes its observers' requests on.
                dialect: self.mode != Mode::Relays || common.leader_has_dialect,
                confirms: self.mode != Mode::Relays || common.leader_confirms,
            };
            common.send(link, info);
        }
    }

    fn handle_ack_epoch(
        &mut self,
        common: &mut Common,
        now: Time,
        link: LinkId,
        last: Zxid,
        current: Option<Epoch>,
    ) {
        let Some(progress) = self.links.get_mut(&link) else {
            return;
        };
        progress.stage = Stage::Accepted { last };
        let voter = progress.server.filter(|server| common.is_voter(*server));
        // Other servers may have agreed on what this learner has beyond the leader's history. Once
        // a quorum has accepted this leader, that is impossible, except for voters of a proposed
        // configuration: these are refused until the leader is established.
        let may_know = common.members.proposed().is_some() && voter.is_some();
        // A future voter cannot be elected. If it has only entered a later epoch, barring it would stop every leader.
        let has_nothing_more = voter.is_some_and(|voter| !common.members.is_candidate(voter))
            && last <= self.began_with.1;
        if let Some(current) = current
            && (self.phase == Phase::Accepting || (self.phase < Phase::Broadcast && may_know))
            && (current, last) > self.began_with
            && !has_nothing_more
        {
            let text = format!(
                "its history (epoch {}, up to {last}) is ahead of this leader's (epoch {}, up to \
                 {})",
                current.0, self.began_with.0.0, self.began_with.1
            );
            self.barred.extend(voter);
            return self.hang_up(common, link, &text);
        }
        match self.phase {
            Phase::Accepting => {
                match current {
                    Some(_) if last >= Zxid::ZERO => self.support.extend(voter),
                    Some(_) => {}
                    None => self.barred.extend(voter),
                }
                self.try_enter(common, now);
            }
            phase if phase >= Phase::Synchronisation => self.synchronise(common, now, link, last),
            _ => {}
        }
    }

    fn try_enter(&mut self, common: &mut Common, now: Time) {
        if self.phase == Phase::Accepting && self.is_supported(common) {
            self.phase = Phase::Entering;
            self.deadline = now + common.agreement();
            common.hand_over();
            common.save(Epochs {
                accepted: common.ordered.accepted.max(self.epoch),
                current: self.epoch,
            });
        }
    }

    /// Goes on when the promises are durable.
    pub fn epochs_saved(&mut self, common: &mut Common, now: Time) {
        match self.phase {
            Phase::Promising if common.epochs.accepted == self.epoch => {
                self.phase = Phase::Accepting;
                self.deadline = now + common.agreement();
                self.support = BTreeSet::from([common.me]);
                let links: Vec<LinkId> = self.links.keys().copied().collect();
                for link in links {
                    self.inform(common, link);
                }
                self.try_enter(common, now);
            }
            Phase::Entering if common.epochs.current == self.epoch => {
                self.start_synchronisation(common, now);
            }
            Phase::Synchronisation => self.try_establish(common, now),
            _ => {}
        }
    }

    fn start_synchronisation(&mut self, common: &mut Common, now: Time) {
        self.phase = Phase::Synchronisation;
        self.deadline = now + common.timing.init;
        common.establish_configuration(self.epoch);
        self.acked.insert(common.me, common.durable);
        self.support = BTreeSet::from([common.me]);
        self.synchronise_accepted(common, now);
        self.try_establish(common, now);
    }

    /// Brings all waiting learners up to date.
    fn synchronise_accepted(&mut self, common: &mut Common, now: Time) {
        let accepted: Vec<(LinkId, Zxid)> = self
            .links
            .iter()
            .filter_map(|(link, progress)| match progress.stage {
                Stage::Accepted { last } => Some((*link, last)),
                _ => None,
            })
            .collect();
        for (link, last) in accepted {
            self.synchronise(common, now, link, last);
        }
    }

    /// The epoch's first zxid, which NEWLEADER has and no transaction.
    fn epoch_zxid(&self) -> Zxid {
        Zxid::new(self.epoch, 0)
    }

    fn try_establish(&mut self, common: &mut Common, now: Time) {
        let support = &self.support;
        if self.phase != Phase::Synchronisation
            || !common.members.is_quorum(|server| support.contains(&server))
        {
            return;
        }
        if !common.keep_voters() {
            self.deadline = now + common.agreement();
            return;
        }
        if self.stood_still(common, now) {
            self.deadline = now;
            return;
        }
        self.phase = Phase::Broadcast;
        common.served_in = self.epoch;
        self.last_proposed = self.epoch_zxid();
        common.commit(common.history.last());
        let proposed = common.members.proposed().cloned();
        common.activate(proposed);
        common.fuzzy_until = common.fuzzy_until.min(common.history.last());
        let epoch = self.epoch;
        common.output(Output::Became(Part::Leading { epoch }));
        self.next_ping = now + common.ping_interval();
        for (link, progress) in &mut self.links {
            if progress.stage == Stage::Synchronised {
                progress.stage = Stage::Serving;
                common.send(*link, Packet::UpToDate);
            }
        }
        self.synchronise_accepted(common, now);
        // A configuration that a former leader proposed may leave this server without a vote.
        let committed = common.members.committed();
        if !committed.is_voter(common.me) {
            self.successor = self.successor_in(common, committed);
        }
    }

    /// Does everything that is due.
    pub fn handle_timeout(&mut self, common: &mut Common, now: Time) -> Result<(), RoleEnded> {
        if self.mode == Mode::Alone {
            return Ok(());
        }
        self.check_deadline(common, now)?;
        self.try_promise(common, now);
        if self.phase == Phase::Synchronisation
            && !self.was_unopposed
            && self.claim.is_unopposed(common, now)
        {
            // A learner may have had to wait for this.
            self.was_unopposed = true;
            self.synchronise_accepted(common, now);
        }
        self.send_slices(common, now);
        if now < self.next_ping {
            return Ok(());
        }
        self.next_ping = now + common.ping_interval();
        if self.mode == Mode::Leads {
            self.check_stall(common, now)?;
            self.check_snapshot_stall(common, now)?;
            self.check_failed_snapshots(common)?;
            self.check_locked_out(common)?;
            self.check_bypass(common, now)?;
        }
        self.ping(common);
        self.keep_waiting_learners(common, now);
        self.drop_silent(common, now);
        self.limit_kept_history(common);
        // Learners for which the history was kept may be gone.
        self.pin_history(common);
        self.checks_next = !self.checks_next;
        if self.checks_next || self.phase < Phase::Broadcast || self.mode == Mode::Relays {
            return Ok(());
        }
        self.check_quorum(common, now)
    }

    /// Whether a quorum that can commit has been heard lately. A voter that still gets its data commits nothing, and serves nobody.
    pub fn hears_quorum(&self, common: &Common, now: Time) -> bool {
        self.hears_quorum_from(Stage::Synchronised, common, now)
    }

    /// Whether a server that has this leader's data has been heard lately.
    pub fn hears(&self, server: ServerId, common: &Common, now: Time) -> bool {
        self.hears_from(Stage::Synchronised, server, common, now)
    }

    fn hears_quorum_from(&self, stage: Stage, common: &Common, now: Time) -> bool {
        let is_heard = |server| self.hears_from(stage, server, common, now);
        common.members.committed().quorum.is_quorum(is_heard)
    }

    /// Whether a server has been heard within the last three intervals of pings. Learners count from `stage` on.
    fn hears_from(&self, stage: Stage, server: ServerId, common: &Common, now: Time) -> bool {
        let least = now.before(common.silence().min(common.ping_interval() * 3));
        let mut links = self.links.values().filter(|it| it.stage >= stage);
        server == common.me || links.any(|it| it.server == Some(server) && it.heard_at >= least)
    }

    /// Counts the living voters at once if a quorum has been silent. The others are about to elect another leader.
    pub fn check_if_silent(&mut self, common: &Common, now: Time) {
        if self.is_established() && !self.hears_quorum_from(Stage::Connected, common, now) {
            (self.next_ping, self.checks_next) = (now, true);
        }
    }

    /// Ends the role if too few voters are alive. Those of a proposed configuration have `initLimit` to join.
    fn check_quorum(&self, common: &Common, now: Time) -> Result<(), RoleEnded> {
        let with_grace = |grace: Duration| -> BTreeSet<ServerId> {
            let lives =
                |it: &&Progress| it.is_registered() && now <= it.deadline.max(it.came + grace);
            let learners = self.links.values().filter(lives);
            learners
                .filter_map(|it| it.server)
                .chain([common.me])
                .collect()
        };
        let living = with_grace(Duration::ZERO);
        let awaited = with_grace(common.timing.init + common.timing.sync);
        let in_force = &common.members.committed().quorum;
        match in_force.is_quorum(|server| living.contains(&server))
            && common.members.is_quorum(|server| awaited.contains(&server))
        {
            true => Ok(()),
            false => Err(RoleEnded(format!(
                "too few servers follow this leader; there are only {}",
                living.iter().filter(|it| common.is_voter(**it)).count()
            ))),
        }
    }

    pub fn next_timeout(&self) -> Option<Time> {
        let due = match (self.mode, self.phase) {
            (Mode::Alone, _) => return None,
            (_, Phase::Broadcast) => self.next_ping,
            _ => self.next_ping.min(self.deadline),
        };
        Some(self.next_slice.map_or(due, |slice| slice.min(due)))
    }

    /// Closes connections of learners that take too long to acknowledge a transaction.
    fn drop_silent(&mut self, common: &mut Common, now: Time) {
        let late: Vec<(LinkId, Zxid)> = self
            .links
            .iter()
            .filter(|(_, progress)| progress.stage >= Stage::Synchronised)
            .filter_map(|(link, progress)| {
                Some((*link, progress.overdue(now, common.timing.sync)?))
            })
            .collect();
        for (link, zxid) in late {
            let text = format!(
                "it has not acknowledged {zxid} within {} ms (syncLimit)",
                common.timing.sync.as_millis()
            );
            self.hang_up(common, link, &text);
        }
    }

    /// Ends all connections.
    pub fn end(mut self, common: &mut Common, why: &str) {
        common.history.pin(None);
        while let Some((link, learner)) = self.links.pop_first() {
            common.history.discarded.discard_entries(learner.backlog);
            common.hang_up(link, why);
        }
    }
}
