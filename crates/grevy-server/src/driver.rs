//! Drives the node: calls it for all threads, one at a time, and carries out its outputs.
//!
//! Locks are taken in this order: the node, the tree with its gate, one connection, the watches. None is held
//! while waiting for the disk or a socket. Watches are touched only under the tree's lock. Applying
//! holds that lock exclusively, and lets others read only between two slices of a long transaction.

pub mod alarm;
mod call;
mod clients;
mod drafts;
mod events;
mod lag_limits;
mod last_commit;
mod long_requests;
mod patience;
pub mod peers;
mod quota_warnings;
mod stall;
mod storage;
mod traffic;
mod waiting;

use crate::audit::AuditLog;
use crate::clients::address::ClientPort;
use crate::clients::farewells::Farewells;
use crate::clients::map::{ClientAccess, ClientMap};
use crate::clock::Clock;
use crate::ensemble::{EnsembleWatch, outlook};
use crate::load::Load;
use crate::metrics::ServerMetrics;
use crate::peers::quorum::{Link, outbox};
use crate::pulse::Pulse;
use crate::stats::Stats;
use crate::storage::arrived::Arrived;
use crate::storage::log_queue::LogQueue;
use crate::storage::looking_back::Questions;
use crate::tree_lock::TreeLock;
use crate::watch_lock::WatchLock;
use alarm::Alarm;
use call::Call;
use grevy_node::audit::Audited;
use grevy_node::{ClientId, Node, NodeConfig, Shell, Status};
use grevy_proto::Zxid;
use grevy_tree::Tree;
use grevy_tree::watch::WatchTable;
use last_commit::LastCommit;
use long_requests::LongRequests;
use parking_lot::{Mutex, MutexGuard};
use peers::Peers;
use quota_warnings::QuotaWarnings;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use tokio::sync::{Notify, watch};
use traffic::Traffic;
use waiting::Waiting;

/// The node, with everything that its outputs concern.
pub struct Driver {
    node: Mutex<Node>,
    /// Messages that came from clients while the node was busy.
    waiting: Waiting,
    /// Requests that take long.
    long_requests: LongRequests,
    /// The node's settings.
    pub node_config: Arc<NodeConfig>,
    /// The clocks.
    pub clock: Clock,
    /// The tree.
    pub tree: Arc<TreeLock>,
    /// The watches of all clients.
    pub watches: Arc<WatchLock>,
    /// The connections.
    pub clients: Arc<ClientMap>,
    /// Whether clients are served.
    pub serving: Arc<AtomicBool>,
    /// The address at which clients are served.
    pub client_port: Arc<ClientPort>,
    /// Log lines about closed connections and expired sessions.
    pub farewells: Arc<Farewells>,
    /// Warnings about exceeded quotas.
    quota_warnings: QuotaWarnings,
    /// The queue of the log thread.
    pub log: Arc<LogQueue>,
    /// Clients that wait for a search in the log.
    pub questions: Arc<Questions>,
    /// The link to other servers; `None` if the server runs alone.
    peers: Option<Peers>,
    /// The wait of a leader's last COMMIT for the next proposal.
    last_commit: LastCommit,
    /// The server's history as a member of an ensemble, for logs and metrics.
    pub ensemble: EnsembleWatch,
    /// The audit log, if it is on.
    pub audit: Option<Arc<AuditLog>>,
    /// Counters of requests.
    pub stats: Arc<Stats>,
    /// Counters of everything else.
    pub metrics: Arc<ServerMetrics>,
    /// Finds out who loads the server.
    load: Arc<Load>,
    /// When the node wants to be woken.
    pub alarm: Alarm,
    /// When the process last ran.
    pub pulse: Pulse,
    stalled_ms: AtomicU64,
    /// The reason why the leader's snapshot found no room, until the server serves again.
    lacks_room: Mutex<Option<String>>,
    /// The last restore that has taken effect here; the first zxid if there was none.
    pub restored: watch::Sender<Zxid>,
    /// Signals that the node lets the server end.
    pub stopped: Notify,
}

impl Driver {
    /// Starts to drive `node`. `peers` is its link to other servers; `None` if the server runs
    /// alone.
    #[expect(clippy::too_many_arguments, reason = "each part is used as it is")]
    pub fn new(
        metrics: Arc<ServerMetrics>,
        load: Arc<Load>,
        mut node: Node,
        node_config: NodeConfig,
        clock: Clock,
        tree: Tree,
        client_port: ClientPort,
        peers: Option<Peers>,
        audit: Option<Arc<AuditLog>>,
    ) -> Self {
        if node.peer().is_member() {
            metrics.looking.add(1);
        }
        node.hold_for_drafts(drafts::LEAST);
        let pulse = load.slowest.pulse.clone();
        let ensemble = EnsembleWatch::new(clock.time()).with_pulse(pulse.clone(), node_config.tick);
        let watches = WatchTable::new(tree.config().hash_seed);
        Self {
            node: Mutex::new(node),
            waiting: Waiting::default(),
            long_requests: LongRequests::default(),
            node_config: Arc::new(node_config),
            clock,
            tree: Arc::new(TreeLock::new(tree)),
            watches: Arc::new(WatchLock::new(watches)),
            clients: Arc::default(),
            serving: Arc::new(AtomicBool::new(peers.is_none())),
            client_port: Arc::new(client_port),
            farewells: Arc::default(),
            quota_warnings: QuotaWarnings::default(),
            log: Arc::default(),
            questions: Arc::default(),
            peers,
            last_commit: LastCommit::default(),
            ensemble,
            audit,
            stats: Arc::default(),
            metrics,
            load,
            alarm: Alarm::default(),
            pulse,
            stalled_ms: AtomicU64::new(0),
            lacks_room: Mutex::default(),
            restored: watch::Sender::new(Zxid::ZERO),
            stopped: Notify::new(),
        }
    }

    /// Starts the threads for what takes long, and for what comes while the node is busy.
    ///
    /// # Errors
    /// If the system refuses a thread.
    pub fn start_threads(self: &Arc<Self>) -> io::Result<()> {
        self.waiting.start(Arc::downgrade(self))?;
        self.long_requests.start(Arc::downgrade(self))
    }

    /// Calls the node, does everything that follows from that, and sends the output of connections.
    pub fn with_node<R>(&self, f: impl FnOnce(&mut Node, &ClientAccess<'_>) -> R) -> R {
        self.with_locked(self.node.lock(), f)
    }

    fn with_locked<R>(
        &self,
        mut node: MutexGuard<'_, Node>,
        f: impl FnOnce(&mut Node, &ClientAccess<'_>) -> R,
    ) -> R {
        let audit = self.audit.as_deref();
        let clients = ClientAccess::new(&self.clients, &self.stats, &self.load, audit);
        let before = *node.tally();
        let result = f(&mut node, &clients);
        let mut call = Call {
            driver: self,
            node,
            clients,
            before,
            now: self.clock.now(),
            traffic: Traffic::default(),
            after: Deferred::default(),
        };
        call.settle();
        let Call {
            node,
            clients,
            after,
            ..
        } = call;
        // Reports lock the node, and then find each reply counted that a client may have.
        clients.count();
        drop(node);
        self.log.wake();
        clients.deliver();
        self.follow_up(after);
        for expired in clients.take_expired() {
            let has_stood_still = self
                .pulse
                .has_stood_still(self.clock.time(), expired.timeout);
            self.farewells.tell_expired(&expired, has_stood_still);
        }
        result
    }

    /// Does the work that must wait until the node is unlocked.
    fn follow_up(&self, after: Deferred) {
        after.forgotten.into_iter().for_each(Arrived::discard);
        self.clients.resume(after.need_whole_tree);
        if let Some(queued) = after.last_commit {
            self.last_commit.wait(queued);
        }
        outbox::send_soon(after.links);
        if let Some(audit) = &self.audit {
            audit.own_changes(after.audited);
        }
        self.quota_warnings.tell(after.exceeded_quotas, &self.tree);
        if after.drops_clients {
            for client in self.clients.all() {
                client.send_now();
            }
        } else if after.wakes_clients {
            for client in self.clients.all() {
                client.wake_if_parked();
            }
        }
    }

    /// Whether the server runs alone.
    pub fn is_alone(&self) -> bool {
        self.peers.is_none()
    }

    /// Calls `f` if the server is a member of an ensemble.
    pub fn with_peers(&self, f: impl FnOnce(&Peers)) {
        if let Some(peers) = &self.peers {
            f(peers);
        }
    }

    /// Reads from the node without making it do anything.
    pub fn look_at_node<R>(&self, f: impl FnOnce(&Node) -> R) -> R {
        f(&self.node.lock())
    }

    /// The reason why the server does not serve; `None` if it does.
    pub fn not_serving(&self) -> Option<String> {
        let node = self.node.lock();
        match node.status() {
            Status::Serving | Status::ReadOnly => None,
            Status::Stopping => Some("the server is stopping".to_owned()),
            Status::Joining => {
                let lacks_room = self.lacks_room.lock().clone();
                let own_disk = lacks_room.or_else(|| self.disk_stall());
                Some(own_disk.unwrap_or_else(|| outlook(node.peer())))
            }
            Status::StorageFailed(why) => Some(why),
        }
    }

    /// The reason why the server cannot serve until it is restarted; `None` if there is none.
    pub fn broken(&self) -> Option<String> {
        match self.node.lock().status() {
            Status::Serving | Status::ReadOnly | Status::Stopping | Status::Joining => None,
            Status::StorageFailed(why) => Some(why),
        }
    }
}

/// Work that is left for when the node is unlocked.
#[derive(Default)]
struct Deferred {
    /// Links with something to send.
    links: Vec<Arc<Link>>,
    /// Present if the links have only a COMMIT to send, for which no request waits.
    last_commit: Option<last_commit::Queued>,
    /// Quotas that were exceeded by what was applied.
    exceeded_quotas: BTreeSet<Box<str>>,
    /// Changes for the audit log that the server has made itself.
    audited: Vec<Audited>,
    /// Whether clients may have frames that waited.
    wakes_clients: bool,
    /// Whether to disconnect all clients.
    drops_clients: bool,
    /// Connections with a request that has waited for a whole tree.
    need_whole_tree: Vec<ClientId>,
    /// A leader's snapshot that will not be installed.
    forgotten: Option<Arrived>,
}
