//! One server: the shipped node, connections and storage. A replacement for the server's threads
//! runs one step at a time, in an order that the seed decides.
//!
//! Each step of a thread or task is an event:
//! - A connection's task handles the bytes of one read, then submits the writes among them.
//! - The log's thread writes a batch, and reports it when the disk is done.
//! - The snapshot's thread writes a slice.
//! - A link's task handles packets of another server.
//!
//! Other events may happen between any two steps.

mod answer_drafts;
mod between;
mod connections;
mod drafts;
mod fate;
mod log_thread;
mod looking_back;
mod members;
mod planted;
mod quorum;
mod receive;
mod restoring;
mod snapshots;
mod spoiled;
mod start;
mod starved;
mod stopping;
mod upkeep;

pub(crate) use spoiled::{SPOILED, is_spoiled};
pub(crate) use start::StartError;
pub use starved::Threads;

use crate::checkers::{p23, p24, p26, read_only};
use crate::clock::Clock;
use crate::history::Dump;
use crate::model::dump::dump_tree;
use crate::net::LinkId;
use crate::options::{Options, Quotas};
use crate::planted::Bug;
use crate::random::Random;
use crate::rot::Rot;
use crate::workload::OPERATOR_DIGEST;
use crate::world::{Context, Event};
use between::Between;
use connections::Socket;
use grevy_node::dialect::Dialect;
use grevy_node::{
    ClientId, Connection, Node, Now, Output, PeerOutput, Service, Shell, Status, Time,
};
use grevy_proto::{ServerId, Zxid};
use grevy_storage::testing::MemDisk;
use grevy_storage::{Dirs, Epochs, Log, OpenOptions, Store};
use grevy_tree::watch::WatchTable;
use grevy_tree::{Tree, TreeConfig};
use grevy_zab::Memberships;
use log_thread::LogThread;
pub(crate) use log_thread::save_origin;
use quorum::{Dial, QuorumLink};
use receive::Received;
use snapshots::SnapshotThread;
use starved::ClientAccess;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Longest time for which a timer waits for the node, in µs.
const LOCK_WAIT: u64 = 10_000;

/// A machine with its disk and clocks, on which one process runs at a time.
pub struct Server {
    /// Index among the servers.
    pub index: usize,
    /// Disk of the machine.
    pub disk: MemDisk,
    /// Number of the current process among those of all servers; 0 before the first.
    pub incarnation: u32,
    /// Clocks of the machine.
    pub clock: Clock,
    /// The server does nothing until this time.
    pub paused_until: Option<Time>,
    /// The time on the server's own clock at which that pause began.
    paused_since: Time,
    /// Threads that get no processor until this time.
    pub starved: Option<(Threads, Time)>,
    /// Whether the server is not started again.
    pub stays_down: bool,
    /// The disk operation at which the power fails, if that is arranged.
    pub crash_at: Option<u64>,
    run: Option<Run>,
    random: Random,
    node_config: Arc<grevy_node::NodeConfig>,
    pub(crate) tree_config: TreeConfig,
    /// The ensemble's members by the configuration files.
    pub(crate) members: Option<Memberships>,
    /// The version of a configuration that could not be written to the files.
    unwritten: Option<i64>,
    /// Whether this server takes its learners for Java servers.
    pub(crate) has_java_learners: bool,
    /// A learner whose reports of sessions fall behind its other packets, and the time until which they do.
    pub(crate) late_reporter: Option<(usize, Time)>,
    /// Number of snapshots received.
    received: u32,
    /// Whether the disk had a fault that may still make a process fail.
    pub faulted: bool,
    /// Damage on the disk, if any.
    pub rot: Option<Rot>,
    /// Whether the disk's mark, which tells a torn tail from damage, is as new as the log. A power
    /// cut or a failed sync makes it old until the next start.
    pub is_marked: bool,
}

/// A running process.
struct Run {
    node: Node,
    tree: Tree,
    watches: RefCell<WatchTable>,
    connections: RefCell<BTreeMap<ClientId, Connection>>,
    sockets: BTreeMap<ClientId, Socket>,
    by_link: BTreeMap<LinkId, ClientId>,
    next_client: u32,
    /// Election connections that came up or went down during a pause, in order.
    election_peers: VecDeque<(usize, bool)>,
    store: Store,
    log: LogThread,
    snapshots: SnapshotThread,
    /// Time since when the process watches the timeouts of sessions.
    started: Time,
    service: Service,
    /// The zxid up to which the checkers know that committed transactions are applied here.
    noted: i64,
    /// Time at which the node's timer is due.
    timer: Option<Time>,
    /// Number of the node's orders to dial. Only the last one holds.
    dials: u64,
    /// Connections with other servers.
    quorum: BTreeMap<LinkId, QuorumLink>,
    /// A snapshot from the leader that waits to be installed.
    received: Option<Received>,
    /// For a planted bug: acknowledgements that have not arrived.
    believed: Vec<(grevy_zab::LinkId, grevy_proto::Zxid)>,
    /// Last time on this server's clock when the leader was heard, or the server itself led.
    heard_leader: Time,
    /// Time on this server's clock since when it neither has a leader nor leads.
    leaderless: Option<Time>,
    /// Latest time at which the process ends after an orderly stop.
    ends: Option<Time>,
    /// Requests of learners whose drafts are under way.
    held: VecDeque<drafts::Held>,
    /// A restore that is being prepared.
    restoring: Option<restoring::Restoring>,
}

/// Steps of the server's threads and tasks, as events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    /// Serves a client's link, which may be ready to read or write.
    Socket(LinkId),
    /// Hands a connection's requests to the node.
    Submit(ClientId),
    /// Takes the next step with the draft for a learner's request.
    Draft,
    /// Ends a closing connection that has lingered long enough.
    Linger(LinkId),
    /// Looks whether the handshake on a client's link still waits for a worker.
    Unread(LinkId),
    /// Lets the log's thread look at its queue.
    LogWake,
    /// Tells the log's thread that the disk is done.
    LogDone,
    /// Tells the log's thread that it has been idle.
    LogIdle(u64),
    /// Lets the snapshot's thread continue.
    Snapshot,
    /// Records the state now and then, and runs some planted bugs, once per tick.
    Tick,
    /// Fires the node's timer.
    Timer(Time),
    /// Gives the node to a timer that has read the clock before.
    Timeout(Now),
    /// Serves a link to another server, which may be ready to read or write.
    Quorum(LinkId),
    /// Checks whether a link to another server has been silent for too long.
    Silence(LinkId),
    /// Dials another server's quorum port.
    Dial(Dial),
    /// Tells the node that an election connection came up or went down.
    ElectionPeer,
    /// Purges old files.
    Purge,
    /// Begins an orderly stop.
    BeginStop,
    /// Ends the process after an orderly stop.
    End,
    /// Checks whether a failed disk takes writes again.
    TryDisk,
}

impl Server {
    /// Makes a machine with an empty disk.
    pub fn new(index: usize, options: &Options, mut random: Random) -> Self {
        let tree_config = TreeConfig {
            hash_seed: random.any(),
            extended_types: options.extended_types,
            emulate_353_ttl: false,
            digest: options.digest,
        };
        let tick = options.tick;
        let node_config = grevy_node::NodeConfig {
            server_id: ServerId(index as i64 + 1),
            tick,
            min_session_timeout: tick * 2,
            max_session_timeout: tick * 20,
            snap_count: options.snap_count,
            reap_interval: tick * 3,
            max_pending_requests: options.max_pending,
            output_high_water: options.output_limit / 2,
            output_limit: options.output_limit,
            events_at_once: 2,
            tells_missed_events: options.tells_missed_events,
            dialect: options.speaks_keeper.then(|| {
                let longest = grevy_tree::PrepareConfig::default().request_bytes;
                Dialect::new(options.extended_types, longest)
            }),
            seed: random.any(),
            auth: grevy_node::auth::AuthConfig {
                super_digest: Some(OPERATOR_DIGEST.to_owned()),
                ..grevy_node::auth::AuthConfig::default()
            },
            prepare: grevy_tree::PrepareConfig {
                reconfig: options.ensemble.as_ref().is_some_and(|e| e.reconfig),
                enforce_quota: options.quotas == Quotas::Enforced
                    && options.bug != Some(Bug::ForgetsQuotas),
                ..grevy_tree::PrepareConfig::default()
            },
            may_shrink_to_one: true,
            local_sessions: options.ensemble.as_ref().is_some_and(|e| e.local_sessions),
            upgrade_local_sessions: options.ensemble.as_ref().is_some_and(|e| e.upgrades),
            eager_acl_check: options.ensemble.as_ref().is_some_and(|e| e.eager_acl_check),
            read_only: options
                .ensemble
                .as_ref()
                .is_some_and(|e| e.read_only >> index & 1 == 1),
            ..grevy_node::NodeConfig::default()
        };
        let membership = options.ensemble.as_ref().map(|e| e.membership());
        Self {
            index,
            disk: MemDisk::new(),
            incarnation: 0,
            clock: Clock::new(),
            paused_until: None,
            paused_since: Time(0),
            starved: None,
            stays_down: false,
            members: membership.map(Memberships::new),
            unwritten: None,
            has_java_learners: false,
            late_reporter: None,
            received: 0,
            crash_at: None,
            run: None,
            random,
            node_config: Arc::new(node_config),
            tree_config,
            faulted: false,
            rot: None,
            is_marked: true,
        }
    }

    /// Whether a process runs.
    pub fn is_up(&self) -> bool {
        self.run.is_some()
    }

    /// Returns why the server does not serve, if its storage has failed.
    pub fn not_serving(&self) -> Option<String> {
        match self.run.as_ref()?.node.status() {
            Status::Serving | Status::ReadOnly | Status::Joining | Status::Stopping => None,
            Status::StorageFailed(why) => Some(why),
        }
    }

    /// Returns the numbers of sessions that the node knows and of connections.
    pub fn sizes(&self) -> (usize, usize) {
        match &self.run {
            Some(run) => (run.node.clock().len(), run.sockets.len()),
            None => (0, 0),
        }
    }

    /// Returns the open sessions.
    pub fn sessions(&self) -> Vec<i64> {
        let run = self.run.as_ref();
        let sessions = run.into_iter().flat_map(|run| run.tree.sessions().iter());
        sessions.map(|(session, _)| session.0).collect()
    }

    /// Returns the server's id in the ensemble.
    pub fn id(&self) -> ServerId {
        self.node_config.server_id
    }

    /// Returns the state, if a process runs.
    pub fn tree(&self) -> Option<&Tree> {
        self.run.as_ref().map(|run| &run.tree)
    }

    /// Whether the server runs, and its state has this znode.
    pub fn has_znode(&self, path: &str) -> bool {
        self.tree().is_some_and(|tree| tree.get(path).is_some())
    }

    /// Returns the node, if a process runs.
    pub fn node(&self) -> Option<&Node> {
        self.run.as_ref().map(|run| &run.node)
    }

    /// Whether the server serves clients.
    pub fn serves(&self) -> bool {
        self.run
            .as_ref()
            .is_some_and(|run| run.service == Service::Open)
    }

    /// Returns the last zxid in the tree, and the tree's digest.
    pub fn state(&self) -> Option<(i64, i64)> {
        let run = self.run.as_ref()?;
        Some((run.tree.last_zxid().0, run.tree.digest()))
    }

    fn now(&self, time: Time) -> Now {
        self.clock.now(time)
    }

    pub(crate) fn dirs() -> Dirs {
        Dirs {
            data: "/data".into(),
            log: "/log".into(),
        }
    }

    pub(crate) fn open_options(options: &Options) -> OpenOptions {
        OpenOptions {
            log: grevy_storage::LogOptions {
                preallocate: options.preallocate,
                prepare: options.prepare,
                size_limit: options.log_size,
                ..grevy_storage::LogOptions::default()
            },
            create_db: options.ensemble.as_ref().is_none_or(|e| e.create_db),
            member: options.ensemble.is_some(),
            ..OpenOptions::default()
        }
    }

    /// Runs a step. The caller has dropped events of earlier processes.
    pub fn handle(&mut self, ctx: &mut Context, task: Task) {
        if self.run.is_none() {
            return;
        }
        if self.starves(ctx, task) {
            return;
        }
        let now = ctx.schedule.now();
        let was_paused = self.paused_until.take_if(|until| *until <= now).is_some();
        if was_paused && ctx.options.bug != Some(Bug::ForgetsPauses) {
            let now = self.now_of(ctx);
            let pause = now.time - self.paused_since;
            self.with_node(ctx, |node, _, port| node.stood_still_for(now, pause, port));
        }
        match task {
            Task::Socket(link) => self.serve(ctx, link),
            Task::Submit(client) => self.submit(ctx, client),
            Task::Draft => self.advance_held(ctx),
            Task::Linger(link) => self.linger(ctx, link),
            Task::Unread(link) => self.look_for_handshake(ctx, link),
            Task::LogWake => self.log_wake(ctx),
            Task::LogDone => self.log_done(ctx),
            Task::LogIdle(number) => self.log_idle(ctx, number),
            Task::Snapshot => self.snapshot(ctx),
            Task::Tick => self.tick(ctx),
            Task::Timer(at) => self.timer(ctx, at),
            Task::Timeout(now) => self.handle_timeout(ctx, now),
            Task::Quorum(link) => self.quorum(ctx, link),
            Task::Silence(link) => self.silence(ctx, link),
            Task::Dial(dial) => self.try_dial(ctx, dial),
            Task::ElectionPeer => self.tell_election_peer(ctx),
            Task::Purge => self.purge(ctx),
            Task::BeginStop => self.begin_stop(ctx),
            Task::End => self.end(ctx),
            Task::TryDisk => self.try_disk(ctx),
        }
    }

    fn schedule(&self, ctx: &mut Context, micros: u64, task: Task) {
        let event = Event::Server {
            server: self.index,
            incarnation: self.incarnation,
            task,
        };
        ctx.schedule.after_micros(micros, event);
    }

    /// Sets a timer for the node's next timeout. The timer may fire late.
    fn set_timer(&mut self, ctx: &mut Context) {
        let late = match ctx.options.faults.clock && self.random.one_in(200) {
            true => self
                .random
                .below(5_000_000)
                .min(ctx.options.tick.as_micros() as u64 * 10),
            false => 0,
        };
        let Some(run) = &mut self.run else { return };
        let Some(due) = run.node.next_timeout() else {
            return;
        };
        let at = self.clock.world(due).max(ctx.schedule.now());
        // Timers have a resolution of 1 ms.
        let at = Time(at.0.next_multiple_of(1000) + late);
        if run.timer.is_none_or(|timer| at < timer) {
            if late > 0 {
                ctx.counts.fault("late timer");
            }
            run.timer = Some(at);
            let delay = at.0 - ctx.schedule.now().0;
            self.schedule(ctx, delay, Task::Timer(at));
        }
    }

    fn timer(&mut self, ctx: &mut Context, at: Time) {
        let now = self.now_of(ctx);
        let Some(run) = &mut self.run else { return };
        if run.timer != Some(at) {
            return;
        }
        if ctx.options.is_loaded && self.random.one_in(4) {
            ctx.counts.did("timers that waited for the node");
            let wait = 1 + self.random.below(LOCK_WAIT);
            return self.schedule(ctx, wait, Task::Timeout(now));
        }
        self.handle_timeout(ctx, now);
    }

    /// Runs what was due when the timer read the clock.
    fn handle_timeout(&mut self, ctx: &mut Context, now: Now) {
        let Some(run) = &mut self.run else { return };
        run.timer = None;
        self.with_watches(ctx, |node, tree, watches, connections| {
            if node.next_timeout().is_some_and(|at| at <= now.time) {
                node.handle_timeout_with_watches(now, tree, watches, connections);
            }
        });
    }

    fn tick(&mut self, ctx: &mut Context) {
        let tick = ctx.options.tick.as_micros() as u64;
        let next = tick - ctx.schedule.now().0 % tick;
        match ctx.options.bug {
            Some(Bug::ExpiresEarly) if self.random.one_in(20) => self.expire_early(ctx),
            Some(Bug::KeepsStranded) => self.imagine_leader(ctx),
            Some(Bug::OverlooksStragglers) => self.give_up_unreachable(ctx),
            Some(Bug::EndsUnasked) => self.report_for_learners(ctx),
            _ => {}
        }
        self.schedule(ctx, next, Task::Tick);
        if self.random.one_in(10) {
            self.dump(ctx, "tick");
        }
    }

    /// Calls the node, and does everything that follows from that.
    fn with_node(
        &mut self,
        ctx: &mut Context,
        call: impl FnOnce(&mut Node, &Tree, &ClientAccess<'_>),
    ) {
        self.with_watches(ctx, |node, tree, _, port| call(node, tree, port));
    }

    /// Like [`Server::with_node`], for a call that needs the watches.
    fn with_watches(
        &mut self,
        ctx: &mut Context,
        call: impl FnOnce(&mut Node, &Tree, &RefCell<WatchTable>, &ClientAccess<'_>),
    ) {
        let now = self.now(ctx.schedule.now());
        let Some(run) = &mut self.run else {
            return;
        };
        if run.node.peer().leads() {
            run.heard_leader = now.time;
        }
        let before = run.tree.last_zxid();
        let port = ClientAccess {
            connections: &run.connections,
            sockets: &run.sockets,
            now: now.time,
            bug: ctx.options.bug,
        };
        call(&mut run.node, &run.tree, &run.watches, &port);
        let mut call = Call {
            server: self,
            ctx,
            now,
            before,
        };
        call.settle();
    }

    /// Starts or stops serving clients.
    fn set_service(&mut self, ctx: &mut Context, service: Service) {
        let at = ctx.schedule.now();
        let server = self.index;
        trace!(ctx.trace, at, "s{server} service {service:?}");
        let now = self.now(at).time;
        let Some(run) = &mut self.run else { return };
        if ctx.options.bug == Some(Bug::ServesWithoutLeader) && service != Service::Open {
            return;
        }
        run.service = service;
        if service == Service::ReadOnly {
            let state = self.look(ctx, "read-only");
            return state.map_or((), |state| read_only::begins(ctx, state));
        }
        if service == Service::Open {
            ctx.history.ledger.serves(server);
            run.started = now;
            let links: Vec<LinkId> = run.by_link.keys().copied().collect();
            for link in links {
                self.schedule(ctx, 1, Task::Socket(link));
            }
            self.note_applied(ctx);
            let Some(run) = &self.run else { return };
            p24::serves(ctx, server, &run.node, run.tree.last_zxid());
        }
    }

    /// Tells the checkers which transactions this server has applied while it serves.
    fn note_applied(&mut self, ctx: &mut Context) {
        let now = self.now_of(ctx).time;
        let (server, incarnation) = (self.index, self.incarnation);
        let Some(run) = &mut self.run else {
            return;
        };
        let applied = run.tree.last_zxid().0;
        // A stopping server still finishes the requests that it has accepted.
        let finishes = run.node.is_stopping() && run.noted != i64::MIN;
        if run.service != Service::Open && !finishes || applied == run.noted {
            return;
        }
        let before = std::mem::replace(&mut run.noted, applied);
        p23::applied(ctx, server, before, applied);
        if run.node.digest_mismatches() > 0 && ctx.history.spoiled_after.is_none() {
            let what = format!("s{server} has another digest than the leader");
            ctx.history.violate("P29", what);
        }
        for (zxid, session) in p23::opened(ctx, before, applied) {
            trace!(
                ctx.trace,
                ctx.schedule.now(),
                "s{server} session {session:x} opened by {zxid:x}"
            );
            ctx.history.reported.push(crate::history::Reported {
                at: now,
                session,
                incarnation,
            });
        }
        if self.random.one_in(30) {
            self.dump(ctx, "applied");
        }
    }

    fn dump(&mut self, ctx: &mut Context, occasion: &'static str) {
        let Some(run) = &self.run else {
            return;
        };
        // The scene that has spoiled a state judges that state.
        if run.service != Service::Open || is_spoiled(&run.tree) {
            return;
        }
        ctx.counts.did("states dumped");
        let dump = self.look(ctx, occasion);
        ctx.history.dumps.extend(dump);
    }

    fn look(&self, ctx: &Context, occasion: &'static str) -> Option<Dump> {
        let tree = &self.run.as_ref()?.tree;
        Some(Dump {
            server: self.index,
            zxid: tree.last_zxid().0,
            at: ctx.schedule.now(),
            occasion,
            text: dump_tree(tree),
            digest: tree.digest(),
        })
    }

    fn now_of(&self, ctx: &Context) -> Now {
        self.now(ctx.schedule.now())
    }

    /// Records the server's state at the end of a run.
    pub fn last_look(&mut self, ctx: &mut Context) {
        self.dump(ctx, "end");
    }
}

/// One call of a server's node.
struct Call<'a> {
    server: &'a mut Server,
    ctx: &'a mut Context,
    now: Now,
    /// The last zxid in the tree before the call.
    before: Zxid,
}

impl Shell for Call<'_> {
    fn node(&mut self) -> Option<&mut Node> {
        self.server.run.as_mut().map(|run| &mut run.node)
    }

    fn apply_committed(&mut self) {
        while let Some(output) = self.node().and_then(Node::poll_ahead) {
            self.carry_out(output);
        }
        let server = &mut *self.server;
        if let Some(run) = &mut server.run {
            let mut between = Between {
                tree: &mut run.tree,
                watches: &run.watches,
                connections: &run.connections,
                sockets: &mut run.sockets,
                config: &server.node_config,
                ctx: &mut *self.ctx,
                now: self.now.time,
                server: server.index,
                incarnation: server.incarnation,
                is_served: run.service == Service::Open && server.starved.is_none(),
                pauses: 0,
            };
            run.node
                .apply_committed(self.now, &mut between, &run.watches, &run.connections);
        }
    }

    fn carry_out(&mut self, output: Output) {
        let Self { server, ctx, .. } = self;
        let at = ctx.schedule.now();
        let name = server.index;
        match output {
            Output::Peer(PeerOutput::Append { zxid, entry }) => {
                trace!(
                    ctx.trace,
                    at,
                    "s{name} append {zxid} ({} bytes)",
                    entry.len()
                );
                let applied = server.run.as_ref().map_or(i64::MIN, |run| run.noted);
                p23::appended(ctx, name, applied, zxid.0, &entry);
                server.log_append(ctx, zxid, entry);
            }
            Output::Peer(PeerOutput::Note(note) | PeerOutput::Warning(note)) => {
                trace!(ctx.trace, at, "s{name} note {note}");
            }
            Output::Roll => server.log_roll(ctx),
            Output::Snapshot(info) => {
                trace!(ctx.trace, at, "s{name} snapshot {}", info.zxid);
                server.log_snapshot(ctx, info);
            }
            Output::Expired(session) => {
                trace!(ctx.trace, at, "s{name} expired {session}");
                ctx.counts.did("sessions expired");
                let started = server.run.as_ref().map_or(at, |run| run.started);
                ctx.history.expired.push(crate::history::Expired {
                    at: server.now(at).time,
                    session: session.0,
                    incarnation: server.incarnation,
                    started,
                    known: (ctx.history.heard.len(), ctx.history.reported.len()),
                });
            }
            Output::Broken(broken) => {
                ctx.history
                    .violate("P22", format!("the node stopped: {broken}"));
            }
            Output::Service(service) => server.set_service(ctx, service),
            Output::Stopped => server.stopped(ctx),
            Output::Restored(zxid) => trace!(ctx.trace, at, "s{name} restored by {zxid}"),
            // The audit log is off here.
            Output::Audited(_) => {}
            // A server that runs alone closes them when it ends.
            Output::DropClients => server.drop_clients(ctx),
            other if ctx.options.ensemble.is_none() => ctx.history.violate(
                "P22",
                format!("unexpected output of a server that runs alone: {other:?}"),
            ),
            Output::Truncate { to, rebuild } => {
                trace!(ctx.trace, at, "s{name} truncate to {to}, rebuild {rebuild}");
                p26::ends_at(ctx, name, to.0);
                ctx.history.ledger.truncating(name, to.0);
                server.log_truncate(ctx, to, rebuild);
            }
            Output::Peer(other) => server.carry_out_as_member(ctx, other),
        }
    }

    fn finish(&mut self) {
        let Self { server, ctx, .. } = self;
        if let Some(run) = &mut server.run {
            // To write a requested snapshot, a server without a leader still applies transactions
            // that it knows to be committed, and answers them.
            let applies = run.tree.last_zxid() != self.before;
            run.leaderless = match applies || run.node.peer().part().serves() {
                true => None,
                false => run.leaderless.or(Some(self.now.time)),
            };
        }
        if ctx.options.bug == Some(Bug::BelievesAcks) {
            server.believe_acks(ctx);
        }
        server.note_applied(ctx);
        server.plant_in_tree(ctx);
        server.flush_all(ctx);
        server.set_timer(ctx);
    }
}

/// Makes the log's thread, for the modules below.
fn new_log(log: Log, epochs: Epochs) -> LogThread {
    LogThread::new(log, epochs)
}

/// Folder with copies of replaced data.
pub(crate) const SET_ASIDE: &str = "/data/set-aside";

/// Returns the zxid in a log's name; `None` for other files and copies of replaced data.
pub(crate) fn log_name(path: &std::path::Path) -> Option<i64> {
    if path.starts_with(SET_ASIDE) {
        return None;
    }
    crate::model::log_file::zxid_in_name(path.file_name()?.to_str()?)
}
