//! One server as a deterministic machine. Inputs are method calls, with the time; outputs are taken
//! with [`Node::poll`]. The machine knows no socket, file, clock or thread.
//!
//! The way of a write at the leader:
//!
//! - [`Node::submit`] decides it ([`grevy_tree::prepare`]), gives it a zxid and emits
//!   [`PeerOutput::Append`].
//! - A quorum of storages makes it durable: this one reports that with [`Node::log_synced`],
//!   learners with acknowledgements. The write is then committed.
//! - [`Node::apply_committed`] applies it to the tree, queues its watch events, then its reply.
//!
//! No reply exists before its transaction is durable, whatever the shell does. A learner forwards
//! the write, and answers when the transaction comes back.
//!
//! A standalone server is an ensemble of one, through the same code.
//!
//! The files: `writes` decides, `drafts` does so ahead, `apply` applies, `sessions` opens sessions, `expiry` ends them,
//! `links` handles messages between servers, `forwarding` keeps the requests of a learner's clients, `due` answers
//! those without a transaction, and `service` follows the server's role.

use crate::config::NodeConfig;
use crate::connection::ClientId;
use crate::cut_off::Silence;
use crate::digest_check::Repairs;
use crate::digest_log::DigestLog;
use crate::drafts::Drafts;
use crate::effort;
use crate::events::Pool;
use crate::expiry::Expiry;
use crate::forwarding::Forwarding;
use crate::forwarding::SyncOf;
use crate::java_requests::{self, JavaRequests};
use crate::link_delay::LinkDelay;
use crate::local_sessions::LocalSessions;
use crate::noted::Noted;
use crate::output::{Output, Service};
use crate::pace::Pace;
use crate::read_only::ReadOnly;
use crate::reaper::Reaper;
use crate::relaying::Revalidations;
use crate::reports::{PlainLeader, Unanswered};
use crate::resuming::Resuming;
use crate::routes::Routes;
use crate::session_clock::SessionClock;
use crate::signs::Sign;
use crate::slow_watchers::SlowWatchers;
use crate::stopping::Stopping;
use crate::stragglers::Stragglers;
use crate::tally::Tally;
use crate::time::{Now, Time};
use crate::turns::Turns;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;
use grevy_proto::txn::TxnHeader;
use grevy_proto::{Epoch, ErrorCode, OpCode, ServerId, SessionId, Zxid};
use grevy_tree::Tree;
use grevy_tree::prepare::Pending;
use grevy_zab::{
    EnsembleMembers, LinkId, Memberships, Origin, Output as PeerOutput, Part, Peer, PeerConfig,
    Recovered, Written,
};

/// Number of ticks for which clients wait for a leader.
const PATIENCE: u32 = 2;

/// Whether the node serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// Serves clients.
    Serving,
    /// Has no leader; serves reads to clients that accept a read-only server.
    ReadOnly,
    /// Looks for a leader, or is about to lead or to follow one.
    Joining,
    /// Is about to end, and accepts nothing new.
    Stopping,
    /// A write or sync of its storage failed. Nothing more is acknowledged until a restart.
    StorageFailed(String),
}

/// A transaction or reply that waits for its turn. One without a zxid goes out when everything
/// before it has been applied.
#[derive(Debug)]
pub(crate) enum Queued {
    Txn {
        header: TxnHeader,
        /// The whole log entry, known to be decodable.
        entry: Arc<[u8]>,
        /// The connection and operation that it came in with. `None`: it came from another server,
        /// from this node itself, or was forwarded.
        origin: Option<(ClientId, OpCode)>,
    },
    /// A sync of a client of this leader; done when `number` syncs are released.
    Sync {
        client: ClientId,
        path: Box<str>,
        number: u64,
    },
    /// A client of this leader wants a session that has ended; refused when `number` syncs are released.
    Ended {
        client: ClientId,
        session: SessionId,
        number: u64,
    },
    /// A client of this leader has resumed its session, and may read after the session's earlier writes.
    Resumed {
        client: ClientId,
        session: SessionId,
    },
    Refused {
        client: ClientId,
        code: ErrorCode,
    },
    /// A client of this leader closes its local session.
    LocalClose {
        client: ClientId,
        session: SessionId,
    },
    /// A request of this session was lost with its leader; the connection ends.
    Lost {
        session: SessionId,
        client: ClientId,
    },
}

/// One server. After each call, its caller does these steps, with [`Shell::settle`](crate::Shell):
///
/// 1. If [`Node::has_committed`], call [`Node::apply_committed`] with the tree locked exclusively.
///    This appends replies and events to the output of connections.
/// 2. Take tasks with [`Node::poll`] until there are none, and carry them out in this order.
/// 3. Set a timer for [`Node::next_timeout`], which any call may change. Then call
///    [`Node::handle_timeout`].
/// 4. Send the output of connections.
pub struct Node {
    pub(crate) config: Arc<NodeConfig>,
    /// Reason why the storage cannot be written to.
    pub(crate) failure: Option<String>,
    pub(crate) peer: Peer,
    pub(crate) service: Service,
    pub(crate) stopping: Stopping,
    /// Whether the orderly end has been announced.
    pub(crate) will_stop: bool,
    /// Whether service begins once everything committed is applied.
    pub(crate) starting: bool,
    /// The time until which clients wait for a leader.
    pub(crate) held_until: Time,
    pub(crate) pending: Pending,
    pub(crate) drafts: Drafts,
    pub(crate) queue: VecDeque<Queued>,
    /// The newest transaction that is or was in the queue.
    pub(crate) queued: Zxid,
    /// The newest transaction that was applied.
    pub(crate) applied: Zxid,
    /// Whether a client of this server has asked for that transaction.
    pub(crate) applied_for_own_client: bool,
    /// Whether applying has stopped ahead of committed transactions, so that packets go out first.
    pub(crate) is_interrupted: bool,
    pub(crate) clock: SessionClock,
    pub(crate) local: LocalSessions,
    pub(crate) read_only: ReadOnly,
    pub(crate) forwarding: Forwarding,
    pub(crate) turns: Turns,
    /// The effort of long writes under way from which on this leader gives no turn.
    pub(crate) room_for_long_writes: usize,
    pub(crate) java_requests: JavaRequests,
    pub(crate) room_for_java_requests: usize,
    pub(crate) routes: Routes,
    pub(crate) pace: Pace,
    pub(crate) link_delay: LinkDelay,
    pub(crate) slow_watchers: SlowWatchers,
    /// The events that several connections still have to send.
    pub(crate) shared_events: Pool,
    /// Most bytes of past access control lists; `None` leaves that to the tree.
    pub(crate) past_lists: Option<usize>,
    /// Syncs of this learner that the leader has answered, each with the zxid committed by then.
    pub(crate) answered_syncs: VecDeque<(Zxid, SyncOf)>,
    /// Clients that resume a session at this learner.
    pub(crate) resuming: BTreeMap<SessionId, Vec<Resuming>>,
    /// The earliest time for the next look at these clients, while this server has not joined yet.
    pub(crate) next_look_at_resumes: Time,
    /// Session checks sent to the leader: this server's own, and those relayed for observers.
    pub(crate) revalidations: Revalidations,
    /// When the leader was last told which sessions were heard.
    pub(crate) reported: Time,
    /// The time from which on this learner reports without waiting for a ping.
    pub(crate) ping_overdue: Time,
    pub(crate) silence: Option<Silence>,
    /// The servers that have told since the last report that they do not have this learner's leader.
    pub(crate) left_leader: BTreeSet<ServerId>,
    pub(crate) stragglers: Stragglers,
    /// The time from which on the reports on this link name sessions, if this learner has returned to the same leader.
    pub(crate) named_since: Option<Time>,
    /// The signs in such reports that the next answer repeats.
    pub(crate) reported_unasked: BTreeMap<SessionId, Sign>,
    pub(crate) unanswered: Option<Unanswered>,
    /// The leader's pings that wait for the service to begin.
    pub(crate) early_pings: Vec<Zxid>,
    pub(crate) plain_leader: PlainLeader,
    /// The epoch in which this server last began to serve.
    pub(crate) served_in: Option<Epoch>,
    pub(crate) expiry: Expiry,
    /// Further sessions to report: heard since then, and not attached to a connection here.
    pub(crate) also_heard: Vec<Sign>,
    /// At a leader: when each learner last reported the sessions that it heard.
    pub(crate) reports: BTreeMap<LinkId, Time>,
    /// The low part of the last session id that this server gave out.
    pub(crate) last_session: i64,
    /// Syncs of this leader's own clients so far.
    pub(crate) syncs: u64,
    pub(crate) reaper: Reaper,
    pub(crate) txns_until_snapshot: u64,
    pub(crate) bytes_until_snapshot: u64,
    /// Encoding buffer; empty between two uses.
    pub(crate) encoded: Vec<u8>,
    pub(crate) snapshot_running: bool,
    /// Whether the running snapshot was only due, and nobody has asked for it.
    pub(crate) snapshot_is_routine: bool,
    /// Whether the next snapshot is no routine, because of a restore or of deleted files.
    pub(crate) snapshot_is_required: bool,
    /// Whether that snapshot waits only for the end of the running one.
    pub(crate) snapshot_is_put_off: bool,
    /// The last transaction of the log before which a snapshot is due to be taken.
    pub(crate) snapshot_at: Option<Zxid>,
    /// Progress of a snapshot that learners wait for.
    pub(crate) snapshot_for_learners: ForLearners,
    pub(crate) digests: DigestLog,
    pub(crate) tally: Tally,
    pub(crate) noted: Noted,
    pub(crate) repairs: Repairs,
    /// The epoch whose leader's digest was compared last.
    pub(crate) compared: Epoch,
    pub(crate) random: u64,
    /// The configurations that were last reported.
    pub(crate) configured: Option<Memberships>,
    pub(crate) outputs: VecDeque<Output>,
}

/// Progress of a snapshot for learners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ForLearners {
    No,
    Wanted,
    Running,
}

impl Node {
    /// Creates a standalone server with the state recovered from its storage. All sessions in it
    /// get their full timeout from `now`.
    pub fn standalone(config: NodeConfig, tree: &Tree, now: Now) -> Self {
        let peer = Peer::standalone(config.server_id, tree.last_zxid());
        let mut node = Self::new(config, peer, tree, now);
        node.service = Service::Open;
        node.note_dialect();
        node.starting = false;
        node.clock.restart(timeouts(tree), now.time);
        node
    }

    /// Creates a member of an ensemble, with the state recovered from its storage. It begins by
    /// looking for a leader.
    pub fn member(
        config: NodeConfig,
        peer: PeerConfig,
        members: Memberships,
        recovered: Recovered,
        tree: &Tree,
        now: Now,
    ) -> Self {
        Self::member_with(
            config,
            peer,
            members,
            recovered,
            Origin::default(),
            tree,
            now,
        )
    }

    /// Like [`Node::member`], with the `origin` of the history.
    pub fn member_with(
        config: NodeConfig,
        peer: PeerConfig,
        members: Memberships,
        recovered: Recovered,
        origin: Origin,
        tree: &Tree,
        now: Now,
    ) -> Self {
        let mut members = members;
        let newest = membership(tree.config_znode());
        let version = newest.as_ref().map_or(-1, |newest| newest.version);
        let mut differs = members.keep_proposed_if_brought(version);
        let before = membership(tree.config_znode_before());
        // The data may be a copy from other machines.
        let is_own = before
            .iter()
            .chain(&newest)
            .any(|it| members.shares_an_address(it));
        if peer.reconfig && is_own {
            differs |= members.catch_up(before, newest);
        }
        let peer = Peer::with_past(peer, members, recovered, origin, written(tree), now.time);
        let mut node = Self::new(config, peer, tree, now);
        if differs {
            node.output_configuration();
        }
        node.follow_up(now);
        node
    }

    fn new(config: NodeConfig, peer: Peer, tree: &Tree, now: Now) -> Self {
        let mut node = Self {
            failure: None,
            peer,
            service: Service::Paused,
            stopping: Stopping::No,
            will_stop: false,
            starting: false,
            held_until: now.time + config.tick * PATIENCE,
            pending: Pending::default(),
            drafts: Drafts::default(),
            queue: VecDeque::new(),
            queued: tree.last_zxid(),
            applied: tree.last_zxid(),
            applied_for_own_client: false,
            is_interrupted: false,
            clock: SessionClock::new(config.tick),
            local: LocalSessions::new(config.tick),
            read_only: ReadOnly::new(config.tick, now.time),
            forwarding: Forwarding::default(),
            turns: Turns::default(),
            room_for_long_writes: effort::VERY_LONG,
            java_requests: JavaRequests::default(),
            room_for_java_requests: java_requests::ROOM,
            routes: Routes::new(config.server_id, mix(config.seed)),
            pace: Pace::default(),
            link_delay: LinkDelay::default(),
            slow_watchers: SlowWatchers::default(),
            shared_events: Pool::default(),
            past_lists: None,
            answered_syncs: VecDeque::new(),
            resuming: BTreeMap::new(),
            next_look_at_resumes: now.time,
            revalidations: Revalidations::default(),
            reported: now.time,
            ping_overdue: now.time,
            silence: None,
            left_leader: BTreeSet::new(),
            stragglers: Stragglers::default(),
            named_since: None,
            reported_unasked: BTreeMap::new(),
            unanswered: None,
            early_pings: Vec::new(),
            plain_leader: PlainLeader::Unasked,
            served_in: None,
            expiry: Expiry::default(),
            also_heard: Vec::new(),
            reports: BTreeMap::new(),
            last_session: mix(config.seed).cast_signed() & crate::sessions::LOW,
            syncs: 0,
            reaper: Reaper::new(&config, now.time),
            txns_until_snapshot: 0,
            bytes_until_snapshot: 0,
            encoded: Vec::new(),
            snapshot_running: false,
            snapshot_is_routine: false,
            snapshot_is_required: false,
            snapshot_is_put_off: false,
            snapshot_at: None,
            snapshot_for_learners: ForLearners::No,
            digests: DigestLog::default(),
            tally: Tally::default(),
            noted: Noted::default(),
            repairs: Repairs::default(),
            compared: Epoch(0),
            random: config.seed | 1,
            configured: None,
            outputs: VecDeque::new(),
            config: Arc::new(config),
        };
        node.draw_snapshot_thresholds();
        node
    }

    /// The node's settings.
    pub fn config(&self) -> &NodeConfig {
        &self.config
    }

    /// Whether the node serves.
    pub fn status(&self) -> Status {
        match (&self.failure, self.service) {
            (Some(why), _) => Status::StorageFailed(why.clone()),
            (None, _) if self.is_stopping() => Status::Stopping,
            (None, Service::Open) => Status::Serving,
            (None, Service::ReadOnly) => Status::ReadOnly,
            (None, _) => Status::Joining,
        }
    }

    /// The sessions' deadlines.
    pub fn clock(&self) -> &SessionClock {
        &self.clock
    }

    /// The server's side of the ensemble protocol.
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// The server's present role in its ensemble.
    pub fn part(&self) -> &Part {
        self.peer.part()
    }

    /// The tree's digests at some zxids; empty if digests are off.
    pub fn digests(&self) -> &DigestLog {
        &self.digests
    }

    /// How often the state after a transaction did not match the leader's digest.
    pub fn digest_mismatches(&self) -> u64 {
        self.tally.digest_mismatches
    }

    /// Restarts a leader's count of its observers' traffic (`orst`).
    pub fn reset_observer_traffic(&mut self) {
        self.peer.reset_observer_traffic();
    }

    /// Pings a leader's learners now. [`Peer::open_pings`] shows who answers.
    pub fn ping_learners(&mut self, now: Now) {
        self.peer.ping_learners();
        self.follow_up(now);
    }

    /// The node's counters.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Takes the metrics collected since the last call.
    pub fn take_noted(&mut self) -> Noted {
        core::mem::take(&mut self.noted)
    }

    /// Number of accepted requests that are not answered yet.
    pub fn outstanding(&self) -> usize {
        self.queue.len() + self.forwarding.len()
    }

    /// The [effort] for all long writes that are under way and not applied yet. Others have to wait for them.
    pub fn long_writes(&self) -> usize {
        let decided = self.queue.iter().map(|queued| match queued {
            Queued::Txn { entry, .. } => effort::of_long_entry(entry),
            _ => 0,
        });
        decided.sum::<usize>() + self.forwarding.long_writes() + self.drafts.held_effort()
    }

    /// The [effort] for ends of large sessions whose records list no paths: forwarded requests, and transactions
    /// with `closeSessionTxn.enabled=false`. Once proposed, a forwarded end also counts as a transaction.
    pub fn long_ends(&self, tree: &Tree) -> usize {
        let decided = self.queue.iter().filter_map(|queued| match queued {
            Queued::Txn { header, entry, .. } if header.op == OpCode::CloseSession.wire() => {
                (effort::of_long_entry(entry) == 0).then_some(header.session)
            }
            _ => None,
        });
        let sessions = decided.chain(self.forwarding.ending());
        let each = sessions.map(|session| effort::ephemerals_of(session, tree));
        each.map(effort::of_long_end).sum()
    }

    /// The last transaction that is decided.
    pub fn decided(&self) -> Zxid {
        self.queued
    }

    /// The last transaction that is applied.
    pub fn applied(&self) -> Zxid {
        self.applied
    }

    /// Whether a client of this server has asked for the last transaction that is applied.
    pub fn applied_for_own_client(&self) -> bool {
        self.applied_for_own_client
    }

    /// Returns the next task for the shell.
    pub fn poll(&mut self) -> Option<Output> {
        if self.outputs.is_empty() {
            // The next tasks begin at the start of the queue's memory, which is in the processor's cache.
            self.outputs.clear();
        }
        self.outputs.pop_front()
    }

    /// Returns the next task if that is a packet for another server or an entry for the log. These tasks may be
    /// carried out before [`Node::apply_committed`], so that other servers do not wait for this one's tree.
    pub fn poll_ahead(&mut self) -> Option<Output> {
        match self.outputs.front()? {
            Output::Peer(PeerOutput::Send { .. } | PeerOutput::Append { .. }) => self.poll(),
            _ => None,
        }
    }

    /// When [`Node::handle_timeout`] is due next.
    pub fn next_timeout(&self) -> Option<Time> {
        if self.failure.is_some() {
            return None;
        }
        let leads = self.keeps_time();
        let serves = self.service == Service::Open && !self.is_stopping();
        let reads = self.service == Service::ReadOnly;
        let stops = match self.stopping {
            Stopping::Finishing(deadline) => Some(deadline),
            Stopping::No | Stopping::Done => None,
        };
        let own = [
            stops,
            self.peer.next_timeout(),
            leads.then(|| self.reaper.due()),
            self.next_expiry().filter(|_| leads),
            self.local.clock.next_deadline().filter(|_| serves),
            (self.service == Service::Paused).then_some(self.held_until),
            self.resumes_due(),
            self.pace.next_beat(),
            self.silence_due(),
            self.unanswered.as_ref().map(Unanswered::due),
            self.turns.due(),
            self.java_requests_due(),
            self.slow_watchers.next_beat(),
            self.read_only_due(),
            self.read_only.clock.next_deadline().filter(|_| reads),
        ];
        own.into_iter().flatten().min()
    }

    /// Whether this server ends sessions, containers and TTL znodes when their time comes.
    pub(crate) fn keeps_time(&self) -> bool {
        self.decides_writes() && !self.is_stopping() && !self.will_stop
    }

    /// Whether this server leads and serves, so that it decides its clients' writes itself. Otherwise these wait for another leader.
    pub(crate) fn decides_writes(&self) -> bool {
        self.peer.leads() && self.service == Service::Open && !self.peer.hands_over()
    }

    /// How long clients wait for a leader before their connections are closed.
    pub(crate) fn patience(&self) -> Duration {
        self.config.tick * PATIENCE
    }

    /// Handles a failed write or sync: nothing more is acknowledged, and this server leaves the
    /// ensemble.
    pub fn storage_failed(&mut self, now: Now, why: String) {
        if self.peer.is_member() {
            self.peer.give_up(now.time, &why);
            self.follow_up(now);
        }
        self.service = Service::Closed;
        self.failure = Some(why);
        // Drops messages to other servers: they may promise what never became durable.
        self.outputs.retain(|output| {
            !matches!(
                output,
                Output::Peer(
                    PeerOutput::Send { .. } | PeerOutput::Notify { .. } | PeerOutput::Dial { .. }
                )
            )
        });
        self.outputs.push_back(Output::Service(Service::Closed));
    }
}

/// Spreads a number over all bits (splitmix64).
fn mix(seed: u64) -> u64 {
    let z = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Tells what is left in the tree of what clients have written.
pub(crate) fn written(tree: &Tree) -> Written {
    match () {
        () if tree.is_untouched() => Written::Nothing,
        () if tree.is_cleared() => Written::Traces {
            created: tree.root_count(),
        },
        () => Written::Data,
    }
}

/// The tree's sessions, with their timeouts.
pub(crate) fn timeouts(tree: &Tree) -> impl Iterator<Item = (SessionId, Duration)> {
    tree.sessions()
        .iter()
        .map(|(session, timeout)| (session, millis(timeout)))
}

/// Parses the configuration that `/zookeeper/config` held. `None` if the data is no configuration,
/// or was written by another transaction than its own.
fn membership(held: Option<(Zxid, &[u8])>) -> Option<EnsembleMembers> {
    let (zxid, text) = held?;
    let membership = EnsembleMembers::parse(core::str::from_utf8(text).ok()?).ok()?;
    (membership.version == zxid.0).then_some(membership)
}

/// Converts a timeout from its form in transactions.
pub(crate) fn millis(timeout: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout).unwrap_or(0))
}
