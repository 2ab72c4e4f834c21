//! A follower or observer, from its connection to the leader to the transactions that the leader
//! sends. Source: `Learner`, `Follower`, `Observer`.
//!
//! A learner takes over a leader's history in an order that loses nothing: the history is durable,
//! then `currentEpoch` is, then NEWLEADER is acknowledged (ZOOKEEPER-3911, -4643, -4646, -4785).
//! Transactions that come meanwhile are applied when the leader says UPTODATE, because only then
//! are they known to be committed. So the state in memory never runs ahead of what a quorum holds
//! (ZOOKEEPER-5094).

mod replaced;

use crate::common::{Common, Epochs, RoleEnded};
use crate::history::{LogEntry, follows};
use crate::membership::EnsembleMembers;
use crate::output::{LinkId, Output, Part};
use crate::past::{Holds, Lost, Past, Voters, Written, differ, lost_in};
use crate::peer::report::Phase as Reported;
use crate::surplus::Surplus;
use crate::time::Time;
use crate::unwritten::Unwritten;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use grevy_proto::quorum::{LearnerInfo, Packet};
use grevy_proto::{Epoch, ServerId, Zxid};
use replaced::{lost, warn_of_replacement};

/// Most transactions of one sync that a Grevy leader is told of one by one.
const MOST_ACKS: usize = 1000;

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
    /// Whether UPTODATE came before this server had acknowledged NEWLEADER: a quorum of others had.
    is_established: bool,
    healed: bool,
    /// Whether another voter has looked for a leader while this server joins.
    is_needed: bool,
    /// Since when this server waits for the leader's history although it is needed.
    kept_since: Option<Time>,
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
        // A frozen leader's system accepts the connection, but no handshake of TLS or SASL ends.
        let timeout = match common.may_be_grevy(master.unwrap_or(leader)) {
            true => common.timing.connect.min(common.agreement()),
            false => common.timing.connect,
        };
        common.output(match master {
            Some(master) => Output::DialMaster { master, timeout },
            None => Output::Dial { leader, timeout },
        });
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
            is_established: false,
            healed: false,
            is_needed: false,
            kept_since: None,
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

    pub fn link_dialled(&mut self, common: &mut Common, link: LinkId) {
        if self.phase != Phase::Dialling {
            common.hang_up(
                link,
                "this server does not wait for this connection any more",
            );
            return;
        }
        self.link = Some(link);
        self.phase = Phase::Introduced;
        self.limit_silence(common);
        let heals = self.kind == LearnerKind::Healing;
        let info = LearnerInfo {
            observer: self.kind != LearnerKind::Follower,
            accepted_epoch: match heals {
                true => Epoch(0),
                false => common.epochs.accepted,
            },
            server: Some(match heals {
                true => nobody(common.me),
                false => common.me,
            }),
            config_version: common.members.committed().version,
            acknowledges: true,
            restores: true,
            least_epoch: common.least_epoch,
        };
        common.send(link, Packet::LearnerInfo(info));
    }

    /// Notes that another voter looks for a leader in another round. That voter may need this server.
    pub fn hear_of_election(&mut self) {
        self.is_needed = true;
    }

    /// Starts or ends the time for which a Grevy leader may keep this server waiting while another voter needs it.
    /// An observer at a follower has the same time, because it can try the other servers.
    pub fn note_wait(&mut self, common: &Common, now: Time) {
        let waits = self.phase == Phase::Promised && (self.is_needed || self.master.is_some());
        let is_kept = waits && common.may_be_grevy(self.dials());
        self.kept_since = is_kept.then(|| self.kept_since.unwrap_or(now));
    }

    /// When this server leaves a leader that sends only pings.
    pub fn gives_up_at(&self, common: &Common) -> Option<Time> {
        Some(self.kept_since? + common.agreement())
    }

    /// Sets how long the leader may be silent while this server joins. A Grevy leader sends pings from LEADERINFO on, except inside a
    /// snapshot, which flows while it is written. ZooKeeper's leaders get `initLimit`, because they load their data first.
    fn limit_silence(&self, common: &mut Common) {
        let timeout = match common.may_be_grevy(self.dials()) {
            true => common.agreement(),
            false => common.timing.init,
        };
        if let Some(link) = self.link {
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

    /// Refuses a leader of another history if something is left here that clients have written.
    fn compare_histories(
        &mut self,
        common: &mut Common,
        epoch: Epoch,
        number: u64,
    ) -> Result<(), RoleEnded> {
        self.history = number;
        let told = common.pasts.get(&self.leader);
        let leaves_out = |past: &Past| past.origin.lost.leaves_out(common.me, &common.lost);
        if self.kind != LearnerKind::Healing && common.is_written() && told.is_some_and(leaves_out)
        {
            common.is_kept_out = true;
            return Err(RoleEnded(
                "the ensemble has gone on without this server".into(),
            ));
        }
        if self.kind == LearnerKind::Healing || !differ(common.number, number) {
            return Ok(());
        }
        if common.written != Written::Data {
            common.makes_way = true;
            return Ok(());
        }
        // A leader without data makes way once it hears of the data here. It knows what is left only
        // once it serves, and then tells the epoch that it serves in.
        let serves = self.advertised.0 >= i64::from(epoch.0);
        common.is_kept_out = serves
            && told.is_some_and(|past| past.holds == Holds::Data && past.origin.number == number);
        Err(RoleEnded("the leader has another history".into()))
    }

    /// Accepts the epoch, or refuses a leader that comes too late.
    fn promise(&mut self, common: &mut Common, epoch: Epoch) -> Result<(), RoleEnded> {
        if epoch > Epoch::MAX {
            return Err(RoleEnded(format!(
                "the leader's epoch {} is above the last possible one; its data is invalid",
                epoch.0
            )));
        }
        self.epoch = epoch;
        if self.kind == LearnerKind::Healing {
            // The epochs on this server's disk never go back.
            let current = common.epochs.current.max(common.history.last().epoch());
            if epoch < current {
                return Err(RoleEnded(format!(
                    "the leader's epoch {} is older than {}, which this server has been in",
                    epoch.0, current.0
                )));
            }
            // A healing server promises nothing before it has the history.
            self.accept(common, None);
            return Ok(());
        }
        let accepted = common.epochs.accepted;
        if epoch < accepted {
            return Err(RoleEnded(format!(
                "the leader's epoch {} is older than {}, which this server has accepted",
                epoch.0, accepted.0
            )));
        }
        if epoch == accepted {
            self.accept(common, None);
            return Ok(());
        }
        self.phase = Phase::Promising;
        self.note_voters(common);
        common.save(Epochs {
            accepted: epoch,
            ..common.ordered
        });
        Ok(())
    }

    /// Notes who had to agree on the leader's history, if this server has nothing yet. After a
    /// restart it then knows that there is a history, and does not begin anew with other empty
    /// servers.
    fn note_voters(&self, common: &mut Common) {
        let (_, zxid) = self.advertised;
        if !common.has_nothing() || zxid <= Zxid::ZERO {
            return;
        }
        let told = common.pasts.get(&self.leader);
        let told = told.and_then(|past| past.origin.voters.clone());
        let voters = told.unwrap_or_else(|| Voters::of(&common.members));
        common.voters = Some(match self.emptied {
            true => voters,
            false => voters.without(common.me),
        });
    }

    fn accept(&mut self, common: &mut Common, current_epoch: Option<Epoch>) {
        // Data that was written while this server ran alone may differ from the leader's in spite of
        // equal zxids. So the server asks for a snapshot.
        let is_in_doubt = common.distrusted || common.keeps_own_data();
        let understates = is_in_doubt && self.may_understate(common, current_epoch);
        let last_zxid = match common.makes_way || understates {
            true => Zxid::ZERO,
            false => common.durable.max(Zxid::ZERO),
        };
        let current_epoch = current_epoch.map(|epoch| match common.makes_way {
            true => Epoch(0),
            // Only what is left of the history counts.
            false if self.emptied => epoch.min(last_zxid.epoch()),
            false => epoch,
        });
        self.phase = Phase::Promised;
        self.said = last_zxid;
        self.send(
            common,
            Packet::AckEpoch {
                last_zxid,
                current_epoch,
            },
        );
    }

    /// Whether this server may claim to have nothing, so that the leader sends a snapshot. The claim
    /// must not make the leader miss a transaction. That is safe if the leader does not count this
    /// server, or was elected with a history that is at least as long.
    fn may_understate(&self, common: &Common, current_epoch: Option<Epoch>) -> bool {
        current_epoch.is_none_or(|epoch| self.advertised >= (i64::from(epoch.0), common.durable))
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

    /// Keeps all of the history, because it is part of the leader's.
    fn keep(&mut self, common: &mut Common) -> Result<(), RoleEnded> {
        let last = common.history.last();
        if self.said < last {
            return Err(RoleEnded(
                "the leader sent DIFF, but this server needs a snapshot".into(),
            ));
        }
        // A Java leader's snapshot may have brought a proposed configuration without its transaction.
        common.take_back_configuration(last);
        self.begin(last);
        Ok(())
    }

    /// Begins to synchronise: the history up to `zxid` is part of the leader's.
    fn begin(&mut self, zxid: Zxid) {
        self.phase = Phase::Synchronising;
        self.committed = zxid;
    }

    /// Removes what the leader does not have. If that is impossible, changes nothing and asks for a
    /// snapshot the next time: some leaders remember transactions that their history never had
    /// (ZOOKEEPER-3526).
    fn truncate(&mut self, common: &mut Common, asked: Zxid) -> Result<(), RoleEnded> {
        let to = match end_at(common, asked) {
            Ok(to) => to,
            Err(ended) => {
                common.distrusted = true;
                return Err(ended);
            }
        };
        if let Some(lost) = lost(&common.history, to) {
            if common.keeps_own_data() {
                common.is_kept_out = true;
                return Err(RoleEnded(format!("the leader does not have {lost}")));
            }
            common.warn(format!(
                "taking back {lost}, which the leader does not have"
            ));
        }
        common.history.truncate(to);
        common.proposed_before_truncation = common.members.proposed().cloned();
        common.take_back_configuration(to);
        common.durable = common.durable.min(to);
        common.rewriting = true;
        common.output(Output::Truncate { to });
        self.begin(to);
        Ok(())
    }

    fn expect_snapshot(&mut self, common: &mut Common, zxid: Zxid) -> Result<(), RoleEnded> {
        if zxid < Zxid::ZERO || zxid.epoch() > self.epoch {
            return Err(RoleEnded(format!(
                "the leader of epoch {} sent a snapshot of {zxid}, which it cannot have",
                self.epoch.0
            )));
        }
        self.snapshot = Some(Snapshot {
            zxid,
            received: false,
            behind: Vec::new(),
        });
        self.begin(zxid);
        self.limit_silence(common);
        Ok(())
    }

    /// The end of the history that the leader has sent so far.
    fn told(&self, common: &Common) -> Zxid {
        match &self.snapshot {
            Some(snapshot) => snapshot.behind.last().map_or(snapshot.zxid, |e| e.zxid),
            None => common.history.last(),
        }
    }

    /// Notes that the snapshot was received completely.
    pub fn snapshot_received(&mut self, common: &mut Common, zxid: Zxid) {
        if let Some(snapshot) = &mut self.snapshot
            && snapshot.zxid == zxid
        {
            snapshot.received = true;
            self.settle(common);
        }
    }

    /// Accepts a transaction, in its order.
    fn receive(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
        entry: Arc<[u8]>,
    ) -> Result<(), RoleEnded> {
        let last = self.told(common);
        // A leader may repeat itself; a repetition takes no effect.
        if zxid <= last {
            return Ok(());
        }
        if !follows(last, zxid) {
            return Err(RoleEnded(format!(
                "the leader sent transaction {zxid}, which does not follow {last}"
            )));
        }
        // A leader proposes in its epoch only once it is established. Servers with such a proposal must know which configuration is in
        // force, even if UPTODATE never comes.
        if zxid.epoch() == self.epoch {
            common.activate(self.committed_config());
        }
        match &mut self.snapshot {
            Some(snapshot) => snapshot.behind.push(LogEntry { zxid, bytes: entry }),
            None => self.append(common, zxid, entry)?,
        }
        Ok(())
    }

    fn append(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
        entry: Arc<[u8]>,
    ) -> Result<(), RoleEnded> {
        common
            .history
            .append(zxid, entry.clone())
            .map_err(|hole| RoleEnded(format!("{hole}")))?;
        self.unacknowledged.push_back(zxid);
        self.unwritten.count(zxid, entry.len());
        common.output(Output::Append { zxid, entry });
        Ok(())
    }

    fn handle_commit(&mut self, common: &mut Common, zxid: Zxid) -> Result<(), RoleEnded> {
        if self.phase != Phase::Serving {
            self.committed = zxid.max(self.committed);
            return match self.phase {
                // From NEWLEADER on, transactions pile up until the disk is done.
                Phase::Settling | Phase::Entering => {
                    self.unwritten.check_joining(common, self.committed)
                }
                _ => Ok(()),
            };
        }
        if zxid <= common.history.committed() {
            return Ok(());
        }
        let expected = common.history.next_after(common.history.committed());
        if expected != Some(zxid) {
            return Err(RoleEnded(format!(
                "the leader committed {zxid}, but the next transaction is {}",
                expected.map_or("none".into(), |zxid| format!("{zxid}"))
            )));
        }
        self.unwritten.check(common)?;
        common.commit(zxid);
        Ok(())
    }

    fn handle_new_leader(
        &mut self,
        common: &mut Common,
        zxid: Zxid,
        config: &str,
    ) -> Result<(), RoleEnded> {
        if zxid.epoch() != self.epoch {
            return Err(RoleEnded(format!(
                "NEWLEADER has epoch {}, but epoch {} was agreed on",
                zxid.epoch().0,
                self.epoch.0
            )));
        }
        // The snapshot of a leader that does not serve yet has only what is applied; more comes
        // behind it.
        refuse_loss(common, self.told(common))?;
        self.lost = match lost_in(config) {
            // A Java leader knows of none, and its history may be this one.
            None if !common.pasts.contains_key(&self.leader) => common.lost.clone(),
            told => told.unwrap_or_default(),
        };
        // Leaders before 3.5 send no configuration.
        if config.len() > 1 {
            match EnsembleMembers::parse(config) {
                Ok(config) => self.config = Some(Arc::new(config)),
                Err(error) => common.note(format!(
                    "ignoring the leader's configuration, which cannot be read: {error}"
                )),
            }
        }
        self.phase = Phase::Settling;
        self.settles_at = common.history.last();
        self.settle(common);
        Ok(())
    }

    /// Goes on as far as the disk has come: first the history, then the epoch.
    pub fn settle(&mut self, common: &mut Common) {
        if self.phase != Phase::Settling || common.rewriting {
            return;
        }
        if let Some(snapshot) = &mut self.snapshot {
            if !snapshot.received {
                return;
            }
            let zxid = snapshot.zxid;
            let behind = core::mem::take(&mut snapshot.behind);
            self.snapshot = None;
            let end = behind.last().map_or(zxid, |entry| entry.zxid);
            warn_of_replacement(common, end, self.config.as_deref());
            let kept = kept(common, zxid, &behind);
            common.history.restart(zxid);
            common.replace_configuration(self.config.clone());
            common.durable = kept.last().map_or(zxid, |entry| entry.zxid);
            common.rewriting = true;
            let (mut behind, count) = (behind.into_iter(), kept.len());
            for entry in behind.by_ref().take(count) {
                // They were checked when they came.
                let _ = common.history.append(entry.zxid, entry.bytes);
                self.unacknowledged.push_back(entry.zxid);
            }
            if common.makes_way {
                // Until the epoch is entered, the data here belongs to neither history. The installation
                // saves that. Known commits are given up, too.
                common.number = 0;
                common.witnessed = Zxid(-1);
            }
            common.output(Output::InstallSnapshot { zxid, kept });
            for entry in behind {
                let _ = self.append(common, entry.zxid, entry.bytes);
            }
            self.settles_at = common.history.last();
            return;
        }
        if common.durable < self.settles_at {
            return;
        }
        self.phase = Phase::Entering;
        common.makes_way = false;
        common.lost = core::mem::take(&mut self.lost);
        common.enter(self.epoch, self.history);
    }

    /// Acknowledges NEWLEADER.
    fn enter(&mut self, common: &mut Common) {
        self.phase = Phase::Entered;
        self.send(common, Packet::Ack(Zxid::new(self.epoch, 0)));
        if let Some(link) = self.link {
            let timeout = common.silence();
            common.output(Output::LinkTimeout { link, timeout });
        }
        // Committed transactions need no acknowledgement, but the leader's time limit waits for the newest one of its epoch.
        // A Java follower disconnects an observer that sends one.
        let count = self
            .unacknowledged
            .partition_point(|it| *it <= self.committed);
        let newest = self.unacknowledged.drain(..count).next_back();
        let is_follower = self.kind == LearnerKind::Follower;
        if let Some(newest) = newest.filter(|it| is_follower && it.epoch() == self.epoch) {
            self.unacknowledged.push_front(newest);
        }
    }

    /// Returns the connection if UPTODATE came on it too early, and can be handled now.
    pub fn take_early_uptodate(&mut self) -> Option<LinkId> {
        let hears = self.phase == Phase::Entered && core::mem::take(&mut self.is_established);
        hears.then_some(self.link).flatten()
    }

    /// Returns the configuration of NEWLEADER if it is in force. The leader must be established, which commits all that it
    /// began with. A Java leader also tells a configuration that it has only proposed since.
    fn committed_config(&self) -> Option<Arc<EnsembleMembers>> {
        let committed = self.committed.max(Zxid::new(self.epoch, 0));
        let is_proposed = |version: Zxid| version.epoch() == self.epoch && version > committed;
        let config = self.config.clone();
        config.filter(|config| !is_proposed(Zxid(config.version)))
    }

    fn serve(&mut self, common: &mut Common) {
        self.phase = Phase::Serving;
        common.served_in = self.epoch;
        common.distrusted = false;
        self.send(common, Packet::Ack(Zxid::new(self.epoch, 0)));
        common.commit(self.committed.min(common.history.last()));
        common.activate(self.committed_config());
        self.config = None;
        self.acknowledge(common);
        let (leader, epoch) = (self.leader, self.epoch);
        common.output(Output::Became(match self.kind {
            LearnerKind::Follower => Part::Following { leader, epoch },
            _ => Part::Observing { leader, epoch },
        }));
    }

    /// Goes on when more of the log is durable.
    pub fn log_synced(&mut self, common: &mut Common) {
        self.unwritten.synced(common.durable);
        self.settle(common);
        self.acknowledge(common);
    }

    /// Acknowledges the durable transactions. A Java leader waits for each, and a Grevy leader gets only the
    /// newest of a backlog. Until UPTODATE no leader waits for any.
    fn acknowledge(&mut self, common: &mut Common) {
        let Some(link) = self.link.filter(|_| self.serves()) else {
            return;
        };
        let waiting = &mut self.unacknowledged;
        let durable = waiting.partition_point(|it| *it <= common.durable);
        let implied = match common.leader_confirms && durable > MOST_ACKS {
            true => durable - 1,
            false => 0,
        };
        for zxid in waiting.drain(..durable).skip(implied) {
            common.send(link, Packet::Ack(zxid));
        }
    }

    /// Gives up the memory that a backlog has needed.
    pub fn shrink(&mut self, surplus: &mut Surplus) {
        surplus.take_from(&mut self.unacknowledged);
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

/// Returns the transaction that the history ends with once everything above `to` is removed.
fn end_at(common: &Common, to: Zxid) -> Result<Zxid, RoleEnded> {
    let history = &common.history;
    let last = history.last();
    // An epoch's first zxid has no transaction. If the epoch begins right after it, everything
    // before belongs to earlier epochs.
    let begins_epoch = to.counter() == 0 && history.next_after(to) == Some(to.next());
    let end = match history.newest_up_to(to) {
        _ if to > last => None,
        // The log's files decide.
        None => Some(to),
        Some(newest) => (newest == to || begins_epoch).then_some(newest),
    };
    let Some(end) = end else {
        return Err(RoleEnded(format!(
            "the leader wants everything above {to} removed, which is not in the history here; \
             that ends at {last}"
        )));
    };
    refuse_loss(common, end)?;
    Ok(end)
}

/// Returns the first entries `behind` the snapshot `zxid` that are on this server's disk already.
/// Some may have been committed with its help, though the leader's state did not have them yet, so
/// they must outlive a crash. They are compared by their bytes, because another history may have
/// the same zxids.
fn kept(common: &Common, zxid: Zxid, behind: &[LogEntry]) -> Vec<LogEntry> {
    if !common.history.contains(zxid) {
        return Vec::new();
    }
    let here = common.history.between(zxid, common.durable);
    let same = behind
        .iter()
        .zip(here)
        .take_while(|(told, here)| told == here);
    same.map(|(told, _)| told.clone()).collect()
}

/// Refuses a leader that would take back what this server knows to be committed: it has lost that.
fn refuse_loss(common: &Common, to: Zxid) -> Result<(), RoleEnded> {
    match to < common.witnessed && !common.makes_way {
        false => Ok(()),
        true => Err(RoleEnded(format!(
            "the leader's history ends at {to}, but {} is committed; it has lost \
             transactions, so nothing is taken over from it",
            common.witnessed
        ))),
    }
}

#[cfg(test)]
mod tests;
