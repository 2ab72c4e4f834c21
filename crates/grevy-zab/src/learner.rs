//! A follower or observer, from its connection to the leader to the transactions that the leader
//! sends. Source: `Learner`, `Follower`, `Observer`.
//!
//! Each phase has a module: [`discovery`], [`synchronise`] and [`broadcast`].

mod broadcast;
mod dialling;
mod discovery;
mod gaps;
mod patience;
mod replaced;
mod synchronise;

use crate::common::{Common, RoleEnded};
use crate::history::LogEntry;
use crate::membership::EnsembleMembers;
use crate::output::{LinkId, Output, Part};
use crate::past::Lost;
use crate::peer::report::Phase as Reported;
use crate::time::Time;
use crate::unwritten::Unwritten;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

/// Kind of a learner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LearnerKind {
    /// Has a vote, or waits for one: it is sent proposals, makes them durable and acknowledges
    /// them.
    Follower,
    /// Has no vote: it is sent committed transactions. A leader that is about to give it a vote
    /// sends it proposals all the same, and it acknowledges these.
    Observer,
    /// Has lost its history. Until that is replaced, it joins like an observer under a number that
    /// no member has, because it must not count for anything (P30).
    Healing,
}

/// State of a learner.
#[derive(Debug)]
pub(crate) struct Learner {
    pub leader: ServerId,
    /// The follower to connect to instead of the leader, if any.
    master: Option<ServerId>,
    /// The epoch and the end of the history that the leader was elected with.
    advertised: (i64, Zxid),
    /// The number of the leader's history; 0 if the leader tells none.
    history: u64,
    kind: LearnerKind,
    /// Whether this server may have lost transactions. It then votes only for this leader, which has
    /// them, or has the longest history of all.
    emptied: bool,
    /// A transaction whose configuration is in force, and the leader in it, before the transaction
    /// has been decoded.
    pub activates: Option<(Zxid, ServerId)>,
    link: Option<LinkId>,
    /// End of this server's history, as it has told the leader.
    said: Zxid,
    phase: Phase,
    epoch: Epoch,
    /// The last transaction that the leader says is committed.
    committed: Zxid,
    /// A snapshot to be installed, and the transactions behind it.
    snapshot: Option<Snapshot>,
    /// Transactions to acknowledge once they are durable, oldest first.
    unacknowledged: VecDeque<Zxid>,
    unwritten: Unwritten,
    /// End of the history that comes before NEWLEADER. Later transactions need not be durable
    /// before the acknowledgement, and under load never all are.
    settles_at: Zxid,
    /// The configuration that came with NEWLEADER.
    config: Option<Arc<EnsembleMembers>>,
    /// Servers without which the leader's history goes on.
    lost: Lost,
    /// Whether this server came with data that clients have written, and does not doubt that data.
    brought_data: bool,
    /// Whether UPTODATE came before this server had acknowledged NEWLEADER: a quorum of others had.
    is_established: bool,
    healed: bool,
    demand: patience::Demand,
    /// The time of the next attempt, after a connection that ended without an answer.
    redial: Option<Time>,
    /// The time of a Java leader's first answer in a phase.
    first_answer: Option<(Phase, Time)>,
}

#[derive(Debug)]
struct Snapshot {
    zxid: Zxid,
    /// Whether it has been received completely.
    received: bool,
    behind: Vec<LogEntry>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Dialling,
    /// FOLLOWERINFO is sent.
    Introduced,
    /// The promise is being made durable.
    Promising,
    /// ACKEPOCH is sent.
    Promised,
    /// The leader has said how it will bring this server up to date.
    Synchronising,
    /// NEWLEADER came; the history is being made durable.
    Settling,
    /// `currentEpoch` is being made durable.
    Entering,
    /// NEWLEADER is acknowledged.
    Entered,
    /// UPTODATE came.
    Serving,
}

impl Learner {
    pub fn new(
        leader: ServerId,
        master: Option<ServerId>,
        advertised: (i64, Zxid),
        kind: LearnerKind,
        emptied: bool,
        common: &mut Common,
    ) -> Self {
        common.output(Output::Became(Part::Joining { leader }));
        dialling::dial(common, leader, master);
        Self {
            leader,
            master,
            advertised,
            history: 0,
            kind,
            emptied,
            activates: None,
            link: None,
            said: Zxid(-1),
            phase: Phase::Dialling,
            epoch: Epoch(0),
            committed: Zxid(-1),
            snapshot: None,
            unacknowledged: VecDeque::new(),
            unwritten: Unwritten::default(),
            settles_at: Zxid(-1),
            config: None,
            lost: Lost::default(),
            brought_data: false,
            is_established: false,
            healed: false,
            demand: patience::Demand::default(),
            redial: None,
            first_answer: None,
        }
    }

    pub fn link(&self) -> Option<LinkId> {
        self.link
    }

    pub fn kind(&self) -> LearnerKind {
        self.kind
    }

    /// The server to connect to.
    pub fn dials(&self) -> ServerId {
        self.master.unwrap_or(self.leader)
    }

    /// Name of the port to connect to, for operators.
    pub fn port_name(&self) -> &'static str {
        match self.master {
            Some(_) => "port for observers",
            None => "quorum port",
        }
    }

    /// Whether it waits for a connection to `server`.
    pub fn waits_for(&self, server: ServerId) -> bool {
        self.dials() == server && self.link.is_none()
    }

    /// Whether it follows, with everything that is committed.
    pub fn follows(&self) -> bool {
        self.serves() && self.kind == LearnerKind::Follower
    }

    pub fn serves(&self) -> bool {
        self.phase == Phase::Serving
    }

    /// Whether this learner acknowledges NEWLEADER as a follower once `current` is durable as its epoch.
    pub fn enters_as_follower(&self, current: Epoch) -> bool {
        self.kind == LearnerKind::Follower && self.phase == Phase::Entering && current == self.epoch
    }

    /// The phase, as operators know it.
    pub fn report_phase(&self) -> Reported {
        match self.phase {
            Phase::Dialling | Phase::Introduced | Phase::Promising | Phase::Promised => {
                Reported::Discovery
            }
            Phase::Synchronising | Phase::Settling | Phase::Entering | Phase::Entered => {
                Reported::Synchronisation
            }
            Phase::Serving => Reported::Broadcast,
        }
    }

    /// The epoch that was agreed on, once it is.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Sets how long the leader may be silent while this server joins. A Grevy leader sends pings from LEADERINFO on, except inside a
    /// snapshot, which flows while it is written.
    fn limit_silence(&self, common: &mut Common) {
        let timeout = common.agreement();
        if let Some(link) = self.link {
            common.output(Output::LinkTimeout { link, timeout });
        }
    }

    /// Gives a Java leader more time, because it has answered on the election port. Such a leader is silent while it loads or
    /// saves its data. Answers count for `initLimit` in each phase.
    pub fn renew_patience(&mut self, common: &mut Common, now: Time) {
        self.first_answer.take_if(|(phase, _)| *phase != self.phase);
        let (_, since) = *self.first_answer.get_or_insert((self.phase, now));
        if now - since < common.timing.init {
            self.limit_silence(common);
        }
    }

    /// Gives a follower that serves this observer three pings. Reports must take another way before the leader ends sessions.
    fn limit_silence_of_master(&self, common: &mut Common) {
        const LEAST: Duration = Duration::from_secs(1);
        if let (Some(link), Some(_)) = (self.link, self.master) {
            let timeout = (common.ping_interval() * 3)
                .max(LEAST)
                .min(common.silence());
            common.output(Output::LinkTimeout { link, timeout });
        }
    }

    /// Handles a packet of the leader, except pings, syncs and answers about sessions.
    pub fn handle_packet(&mut self, common: &mut Common, packet: Packet) -> Result<(), RoleEnded> {
        match (self.phase, packet) {
            (
                Phase::Introduced,
                Packet::LeaderInfo {
                    epoch,
                    history,
                    dialect,
                    confirms,
                },
            ) => {
                common.leader_has_dialect = dialect;
                common.leader_confirms = confirms;
                self.compare_histories(common, epoch, history)?;
                self.promise(common, epoch)
            }
            (Phase::Promised, Packet::Diff(_)) => self.keep(common),
            (Phase::Promised, Packet::Trunc(to)) => self.truncate(common, to),
            (Phase::Promised, Packet::Snap(zxid)) => self.expect_snapshot(common, zxid),
            (phase, Packet::Proposal { zxid, entry }) if phase >= Phase::Synchronising => {
                self.receive(common, zxid, entry)
            }
            (
                phase,
                Packet::Inform { zxid, entry } | Packet::InformAndActivate { zxid, entry, .. },
            ) if phase >= Phase::Synchronising => {
                self.receive(common, zxid, entry)?;
                // Nobody waits for an acknowledgement.
                if self.unacknowledged.back() == Some(&zxid) {
                    self.unacknowledged.pop_back();
                }
                self.handle_commit(common, zxid)
            }
            (phase, Packet::Commit(zxid) | Packet::CommitAndActivate { zxid, .. })
                if phase >= Phase::Synchronising =>
            {
                self.handle_commit(common, zxid)
            }
            (Phase::Synchronising, Packet::NewLeader { zxid, config }) => {
                self.handle_new_leader(common, zxid, &config)
            }
            (Phase::Entered, Packet::UpToDate) if self.kind == LearnerKind::Healing => {
                self.healed = true;
                Err(RoleEnded(
                    "recovered all data from the leader; reconnecting in this server's normal role"
                        .into(),
                ))
            }
            (Phase::Entered, Packet::UpToDate) => {
                self.serve(common);
                Ok(())
            }
            (Phase::Settling | Phase::Entering, Packet::UpToDate) => {
                self.is_established = true;
                Ok(())
            }
            // Late packets, and those of a later version of the protocol, do no harm.
            (Phase::Serving, Packet::UpToDate) | (_, Packet::Unknown(_)) => Ok(()),
            (phase, packet) => Err(RoleEnded(format!(
                "unexpected {} from the leader in phase {phase:?}",
                packet.name()
            ))),
        }
    }

    /// Goes on when the promises are durable.
    pub fn epochs_saved(&mut self, common: &mut Common) {
        match self.phase {
            Phase::Promising if common.epochs.accepted == self.epoch => {
                self.accept(common, Some(common.epochs.current));
            }
            Phase::Entering if common.epochs.current == self.epoch => self.enter(common),
            _ => {}
        }
    }

    /// Answers a ping. While it synchronises, a learner is silent.
    pub fn answer_ping(&self, common: &mut Common, answer: Packet) {
        if self.phase == Phase::Serving {
            self.send(common, answer);
        }
    }

    fn send(&self, common: &mut Common, packet: Packet) {
        if let Some(link) = self.link {
            common.send(link, packet);
        }
    }

    /// Whether the lost history has been replaced.
    pub fn is_healed(&self) -> bool {
        self.healed
    }

    pub fn end(self, common: &mut Common, why: &str) {
        if let Some(link) = self.link {
            common.hang_up(link, String::from(why));
        }
    }
}

impl PartialOrd for Phase {
    fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
        (*self as u8).partial_cmp(&(*other as u8))
    }
}

/// A server that lacks data uses this number minus its own.
const HEALING: i64 = -1000;

/// Returns the number under which a server heals. Java servers count by the number alone, so no
/// member may have it. They take a learner without any number for a server before 3.4.
fn nobody(server: ServerId) -> ServerId {
    ServerId(HEALING - server.0)
}

/// Returns the server that heals under this number, if one does.
pub fn who_heals(number: ServerId) -> Option<ServerId> {
    (number.0 <= HEALING).then(|| ServerId(HEALING - number.0))
}

#[cfg(test)]
mod tests;
