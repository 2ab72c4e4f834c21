//! State that a server has whatever its role: its promises, its history, its view of the ensemble.

use crate::history::History;
use crate::leader::Evidence;
use crate::limits::Limits;
use crate::membership::{EnsembleMembers, Memberships};
use crate::output::{LinkId, Output};
use crate::past::{Holds, Lost, Origin, Past, Voters, Written, differ};
use crate::stall::SnapshotStall;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;
use grevy_proto::quorum::Packet;
use grevy_proto::{Epoch, ServerId, Zxid};

/// The time limits of an ensemble; ZooKeeper's settings have the same names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// `tickTime`. Learners are pinged twice as often.
    pub tick: Duration,
    /// `initLimit` × `tickTime`: for connecting, agreeing on an epoch, catching up.
    pub init: Duration,
    /// `syncLimit` × `tickTime`: for an answer, or a transaction's acknowledgement.
    pub sync: Duration,
    /// `connectToLearnerMasterLimit` × `tickTime`: for connecting to the leader.
    pub connect: Duration,
}

/// Promises about epochs. Both only grow, across restarts too (P25).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Epochs {
    /// The newest accepted epoch: leaders of earlier ones are refused.
    pub accepted: Epoch,
    /// The epoch of the last leader whose history this server took over.
    pub current: Epoch,
}

/// Reason why a role ends. The server then looks for a leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoleEnded(pub String);

/// State of a server, whatever its role.
#[derive(Debug)]
pub(crate) struct Common {
    pub me: ServerId,
    pub timing: Timing,
    pub limits: Limits,
    /// Most bytes of committed transactions that may wait for the disk.
    pub most_lag: usize,
    /// Most bytes of transactions that are kept for learners which wait for this server's files.
    pub most_kept: usize,
    /// State of the random numbers.
    pub random: u64,
    pub members: Memberships,
    /// The promises, as they are on the disk.
    pub epochs: Epochs,
    /// The promises, as they will be once everything ordered is done.
    pub ordered: Epochs,
    pub history: History,
    /// Number of this server's history: see [`Origin::number`].
    pub number: u64,
    /// The voters that had to agree on the history; `None`: perhaps the present ones. They are
    /// written with the epochs, ahead of them.
    pub voters: Option<Voters>,
    /// Servers without which the history goes on.
    pub lost: Lost,
    /// Servers that this election, or the leader that comes from it, goes on without.
    pub leaving: Lost,
    /// Number, voters and lost servers, as they are on the disk.
    pub kept: Origin,
    /// Rest of what clients have written.
    pub written: Written,
    /// Summaries of other servers' histories, as long as these are connected.
    pub pasts: BTreeMap<ServerId, Past>,
    /// A number that identifies this process.
    pub run: u64,
    /// Whether this server takes no part, because its data does not belong to its ensemble.
    pub is_kept_out: bool,
    /// Whether this server's history gives way to its leader's as if it were empty. Nobody has
    /// written into it, and the leader's has data.
    pub makes_way: bool,
    /// Whether a quorum confirms the leader that this server follows before a sync is answered.
    pub leader_confirms: bool,
    /// The last transaction that is on the disk.
    pub durable: Zxid,
    /// Whether a snapshot of the leader's must replace state and history: they do not match, or the
    /// history cannot be made the leader's.
    pub distrusted: bool,
    /// Whether files were deleted, so that a part of the history is only in memory.
    pub lacks_files: bool,
    /// The last transaction of which a Java server's snapshot may have brought a part, or a later one.
    pub fuzzy_until: Zxid,
    /// Epochs that others had accepted when this server first claimed to lead.
    pub evidence: Evidence,
    /// The least epoch to begin next, because clients may have seen zxids up to there. It is told to
    /// the leader, and forgotten with the process.
    pub least_epoch: Epoch,
    /// The last epoch in which this process has served. A quorum has agreed on it.
    pub served_in: Epoch,
    /// Number of attempts to lead or to join that have run out of time since this server last served.
    pub overdue: u32,
    /// Voters that have said nothing on the election port since this server last began an election.
    pub silent_voters: BTreeSet<ServerId>,
    /// Voters whose last message on the election port was a Java server's.
    pub java_voters: BTreeSet<ServerId>,
    /// The configuration that was proposed before the last truncation was ordered. The disk may refuse that.
    pub proposed_before_truncation: Option<Arc<EnsembleMembers>>,
    /// Whether another server with data was expected to lead, and nobody has led. This process makes way
    /// for none any more.
    pub waited_in_vain: bool,
    pub snapshot_stall: SnapshotStall,
    /// Whether the election connection to a server is up, as far as that is known.
    pub connected: BTreeMap<ServerId, bool>,
    /// Whether a truncation or installation is not done yet.
    pub rewriting: bool,
    /// The newest transaction that this process knows to be committed. No leader can have it taken
    /// back (P26).
    pub witnessed: Zxid,
    /// Whether learners are always sent a snapshot (`forceSnapshotSync`).
    pub always_snapshot: bool,
    /// Whether transactions that are not in memory are read from the log's files
    /// (`snapshotSizeFactor`).
    pub read_log: bool,
    /// Whether the ensemble can be changed while it runs (`reconfigEnabled`).
    pub reconfig: bool,
    /// Whether the leader that this server follows decides writes in the dialect of ClickHouse Keeper.
    pub leader_has_dialect: bool,
    pub outputs: VecDeque<Output>,
}

impl Common {
    pub fn output(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub fn send(&mut self, link: LinkId, packet: Packet) {
        self.output(Output::Send { link, packet });
    }

    pub fn hang_up(&mut self, link: LinkId, why: impl Into<String>) {
        let why = why.into();
        self.output(Output::Hangup { link, why });
    }

    pub fn note(&mut self, text: impl Into<String>) {
        self.output(Output::Note(text.into()));
    }

    pub fn warn(&mut self, text: impl Into<String>) {
        self.output(Output::Warning(text.into()));
    }

    /// Longest wait for a step of agreeing on an epoch. These steps move no data, and `initLimit` may be hours. A leader may
    /// wait `syncLimit` for objections. The time doubles with each attempt that runs out, because disks or logins may be slow.
    pub fn agreement(&self) -> Duration {
        self.first_agreement()
            .saturating_mul(2u32.saturating_pow(self.overdue))
            .min(self.timing.init)
    }

    /// Like [`Common::agreement`], for the first attempt.
    pub fn first_agreement(&self) -> Duration {
        const LEAST: Duration = Duration::from_secs(5);
        (self.timing.sync + self.timing.sync / 2).max(LEAST)
    }

    /// Replaces `initLimit` for waits in which no data moves, and which do not grow with further attempts.
    pub fn idle_init(&self) -> Duration {
        const MOST: Duration = Duration::from_secs(60);
        self.timing.init.min(MOST.max(self.first_agreement()))
    }

    /// Whether the other voters are a quorum, without those that are known to be gone.
    pub fn may_do_without(&self, server: ServerId) -> bool {
        self.members
            .is_quorum(|other| other != server && self.connected.get(&other) != Some(&false))
    }

    /// Whether `server` has not shown itself as a Java server. A leader may be elected by the word of others, and be frozen by now.
    pub fn may_be_grevy(&self, server: ServerId) -> bool {
        !self.java_voters.contains(&server)
    }

    /// Longest silence that is allowed to another server.
    pub fn silence(&self) -> Duration {
        let sync = self.timing.sync;
        self.limits
            .silence
            .map_or(sync, |silence| silence.min(sync))
    }

    /// Time between pings of learners: so short that one lost answer does no harm.
    pub fn ping_interval(&self) -> Duration {
        (self.timing.tick / 2).min(self.silence() / 3)
    }

    /// Draws a time up to `limit`.
    pub fn draw(&mut self, limit: Duration) -> Duration {
        let micros = u64::try_from(limit.as_micros()).unwrap_or(u64::MAX);
        Duration::from_micros(self.random() % micros.saturating_add(1))
    }

    /// Draws a number below `count`, which is not 0.
    pub fn below(&mut self, count: usize) -> usize {
        // The remainder is smaller than `count`.
        (self.random() % count as u64) as usize
    }

    /// Draws the next number (xorshift).
    pub fn random(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random
    }

    /// Orders the promises to be made durable.
    pub fn save(&mut self, epochs: Epochs) {
        let Epochs { accepted, current } = epochs;
        self.ordered = epochs;
        self.output(Output::SaveEpochs { accepted, current });
    }

    /// Orders a durable note that the history is that of the leader of `epoch`, with its `number`.
    /// The present voters have agreed on it.
    pub fn enter(&mut self, epoch: Epoch, number: u64) {
        self.number = number;
        self.voters = self.voters_to_enter_with();
        self.save(Epochs {
            accepted: self.ordered.accepted.max(epoch),
            current: epoch,
        });
    }

    /// Returns the present voters, if there is any transaction that they can have agreed on.
    /// Without one, a crash ahead of the epoch would leave a server that seems to have lost
    /// transactions.
    pub fn voters_to_enter_with(&self) -> Option<Voters> {
        (self.history.last() > Zxid::ZERO).then(|| Voters::of(&self.members))
    }

    /// Whether others may have agreed on the history by a newer configuration than the one whose
    /// voters were kept with the epoch.
    pub fn knows_newer_voters(&self) -> bool {
        let committed = self.members.committed();
        let is_newer = committed.version > Zxid::new(self.ordered.current, 0).0;
        // A proposed configuration may be in force by now.
        let mut proposed = self.members.proposed().into_iter();
        let may_change = proposed.any(|next| next.quorum != committed.quorum);
        // Files that outlive the data know of changes, too, and so do the members of an ensemble
        // that this server has never been in.
        let is_of_this_history = !self.has_nothing()
            && (!self.keeps_own_data() || committed.version <= self.history.last().0);
        is_of_this_history && self.origin().departure().is_none() && (is_newer || may_change)
    }

    /// Notes, before a leader enters its epoch, who is about to get the history. Until others have taken over the history, that
    /// still belongs to its last voters.
    pub fn hand_over(&mut self) {
        let is_outdated = self.knows_newer_voters();
        match self.voters.as_mut().filter(|_| !is_outdated) {
            Some(voters) => voters.hand_over(&self.members.committed().quorum),
            None => self.voters = self.voters_to_enter_with(),
        }
    }

    /// Orders a durable note that the present voters have to agree on what follows. Returns whether
    /// it is durable already.
    pub fn keep_voters(&mut self) -> bool {
        let voters = Voters::of(&self.members);
        let lost = self.all_lost();
        if self.voters.as_ref() != Some(&voters) || self.lost != lost {
            self.voters = Some(voters);
            self.lost = lost;
            self.save(self.ordered);
        }
        self.kept == self.origin()
    }

    /// Returns the number and the voters, which are kept beside the epochs.
    pub fn origin(&self) -> Origin {
        Origin {
            number: self.number,
            voters: self.voters.clone(),
            lost: self.lost.clone(),
        }
    }

    /// Returns the servers that the history goes on without, with those of the present election.
    pub fn all_lost(&self) -> Lost {
        let mut lost = self.lost.clone();
        lost.0.extend(&self.leaving.0);
        lost
    }

    /// Gives the history a number if it begins with this leader. Older data keeps its number,
    /// because two leaders might give it different ones. An interrupted join may have left another history's number.
    pub fn number_history(&mut self) {
        if self.has_nothing() {
            self.number = self.run;
        }
    }

    /// See [`Peer::keeps_own_data`](crate::Peer::keeps_own_data).
    pub fn keeps_own_data(&self) -> bool {
        let ran_alone = |voters: &Voters| voters.is_one() && voters.contains(self.me);
        self.is_written() && !self.makes_way && self.voters.as_ref().is_some_and(ran_alone)
    }

    /// Whether this server may give up a history of which nothing is left that clients have written.
    pub fn may_make_way(&self) -> bool {
        self.served_in > Epoch(0) && !self.waited_in_vain
    }

    /// Whether a client has written something into the history.
    pub fn is_written(&self) -> bool {
        self.written != Written::Nothing
    }

    /// Whether `past` says nothing against the history here: nobody has written into it, or it is known to
    /// be another one. Its servers refuse this one by themselves if they have data.
    pub fn is_no_rival(&self, past: &Past) -> bool {
        past.is_blank() || differ(past.origin.number, self.number)
    }

    /// Whether clients have written into the history here, and `past` is that same history or an unwritten one. A copy
    /// that was restored is neither.
    pub fn covers(&self, past: &Past) -> bool {
        let is_same = self.has_number_of(past) && past.holds != Holds::Remains;
        self.is_written() && (past.is_blank() || is_same)
    }

    /// Whether the history here has a number, and `past` has the same one.
    fn has_number_of(&self, past: &Past) -> bool {
        self.number != 0 && past.origin.number == self.number
    }

    /// Whether every connected voter has told of its history, and none has older data than this
    /// server. An ensemble in which nobody has written makes way for any data, whatever epochs its
    /// servers have promised.
    pub fn has_undisputed_data(&self) -> bool {
        let current = i64::from(self.epochs.current.0);
        let agrees = |past: &Past| {
            self.is_no_rival(past) || self.has_number_of(past) || past.epoch >= current
        };
        let is_here = |id: &ServerId| {
            let connected = self.connected.get(id).copied();
            *id != self.me && (connected == Some(true) || self.pasts.contains_key(id))
        };
        let mut voters = self.members.voters().into_iter().filter(is_here).peekable();
        let told = |id: ServerId| self.pasts.get(&id).is_some_and(agrees);
        self.is_written() && voters.peek().is_some() && voters.all(told)
    }

    /// Whether there is neither a transaction nor a leader whose history was taken over.
    pub fn has_nothing(&self) -> bool {
        self.history.last() <= Zxid::ZERO && self.ordered.current == Epoch(0)
    }

    /// Whether everything that was ordered is on the disk.
    pub fn is_settled(&self) -> bool {
        !self.rewriting && self.epochs == self.ordered && self.durable == self.history.last()
    }

    /// Notes that everything up to `zxid` is committed, beyond doubt.
    pub fn commit(&mut self, zxid: Zxid) {
        self.history.commit(zxid);
        self.witnessed = self.witnessed.max(zxid);
    }

    /// Whether `server` votes, now or in the configuration that is proposed.
    pub fn is_voter(&self, server: ServerId) -> bool {
        self.members.is_voter(server)
    }

    /// Whether this server is a follower of any leader: it votes, or waits for a vote.
    pub fn follows(&self) -> bool {
        self.is_voter(self.me) || self.waits()
    }

    /// Whether this server waits for a configuration that names it: it is about to be added, or
    /// was removed.
    pub fn waits(&self) -> bool {
        let is_agreed = self.members.committed().version > 0;
        is_agreed && !self.members.names(self.me)
    }

    /// Learns addresses of members from another server's configuration.
    pub fn hear_hosts(&mut self, config: Option<&str>) {
        if self.reconfig
            && self.members.has_unreachable()
            && let Some(said) = config.and_then(|text| EnsembleMembers::parse(text).ok())
            && self.members.learn_hosts(&said)
        {
            self.output_configuration();
        }
    }

    /// Notes a proposed configuration: from here on, quorums of both are needed.
    pub fn propose_configuration(&mut self, membership: Arc<EnsembleMembers>) {
        if self.reconfig && self.members.propose(membership) {
            self.output_configuration();
        }
    }

    /// Puts a committed configuration in force.
    pub fn activate(&mut self, membership: Option<Arc<EnsembleMembers>>) {
        if let Some(membership) = membership
            && self.reconfig
            && self.members.adopt(membership)
        {
            self.output_configuration();
        }
    }

    /// Forgets a configuration that was proposed after `last`, where the history ends now.
    pub fn take_back_configuration(&mut self, last: Zxid) {
        if self.members.take_back(last) {
            self.output_configuration();
        }
    }

    /// Replaces the proposed configuration by `theirs`, because the history is a leader's from now
    /// on. This server's own is in the leader's history as something committed, or not at all.
    pub fn replace_configuration(&mut self, theirs: Option<Arc<EnsembleMembers>>) {
        let theirs = theirs.filter(|_| self.reconfig);
        if self.members.replace_proposed(theirs) {
            self.output_configuration();
        }
    }

    /// Gives a configuration that never had a version that of the epoch, so that NEWLEADER
    /// establishes it (ZOOKEEPER-1783).
    pub fn establish_configuration(&mut self, epoch: Epoch) {
        if self.reconfig && self.members.last_seen().version == 0 {
            let membership = EnsembleMembers::clone(self.members.committed());
            let version = Zxid::new(epoch, 0).0;
            self.propose_configuration(Arc::new(membership.with_version(version)));
        }
    }

    fn output_configuration(&mut self) {
        self.output(Output::Configured {
            committed: self.members.committed().clone(),
            proposed: self.members.proposed().cloned(),
        });
    }
}
