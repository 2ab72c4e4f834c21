//! The parts of a running server. Each thread gets the part that it needs. Only reports and the
//! admin server, which tell of the whole server, get them all.

use crate::audit::AuditLog;
use crate::budget::Budget;
use crate::clients::address::ClientPort;
use crate::clients::backlog::Backlog;
use crate::clients::deadlines::Deadlines;
use crate::clients::{self, Answers, Requests};
use crate::clock::Clock;
use crate::config::Config;
use crate::driver::Driver;
use crate::driver::peers::Peers;
use crate::load::Load;
use crate::metrics::{LastMinute, ServerMetrics, process};
use crate::stats::Stats;
use crate::storage::{self, Reports};
use crate::tree_lock::TreeLock;
use crate::watch_lock::WatchLock;
use grevy_node::{Node, NodeConfig};
use grevy_storage::Store;
use grevy_tls::Tls;
use grevy_tree::Tree;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// ZooKeeper's trace mask at the start: client requests, server packets, sessions, warnings.
const TRACE_MASK: i64 = 306;
/// Time for which a client may read its last reply.
const LINGERING: Duration = Duration::from_secs(1);

/// All parts of a running server.
pub struct Parts {
    /// The configuration.
    pub config: Arc<Config>,
    /// The text of the configuration file.
    pub initial_text: String,
    /// The node's settings.
    pub node_config: Arc<NodeConfig>,
    /// The clocks.
    pub clock: Clock,
    /// Counters of requests.
    pub stats: Arc<Stats>,
    /// Counters of everything else.
    pub metrics: Arc<ServerMetrics>,
    /// Finds out who loads the server.
    pub load: Arc<Load>,
    /// The values of summaries a minute ago.
    pub last_minute: LastMinute,
    /// ZooKeeper's trace mask (`gtmk`, `stmk`), which has no effect here.
    pub trace_mask: AtomicI64,
    /// The tree.
    pub tree: Arc<TreeLock>,
    /// The watches of all clients.
    pub watches: Arc<WatchLock>,
    /// The node, with everything that its outputs concern.
    pub driver: Arc<Driver>,
    /// The clients' side: connections, their port and their limits.
    pub serving: Arc<clients::shared::Shared>,
    /// TLS between servers, if they use it.
    pub peer_tls: Option<Arc<Tls>>,
    /// The side of the files: the log, snapshots, and the data directories.
    pub storage: Arc<storage::shared::Shared>,
}

/// The values that a server is made of.
pub struct NewParts {
    /// The address at which clients are served.
    pub client_port: ClientPort,
    /// TLS for clients, if they can use it.
    pub tls: Option<Arc<Tls>>,
    /// TLS between servers, if they use it.
    pub peer_tls: Option<Arc<Tls>>,
    /// The configuration.
    pub config: Config,
    /// The node's settings.
    pub node_config: NodeConfig,
    /// The clocks.
    pub clock: Clock,
    /// The recovered state.
    pub tree: Tree,
    /// The node.
    pub node: Node,
    /// The data directories.
    pub store: Store,
    /// The text of the configuration file; empty if there was none.
    pub initial_text: String,
    /// The link to other servers; `None` if the server runs alone.
    pub peers: Option<Peers>,
    /// The audit log, if it is on.
    pub audit: Option<Arc<AuditLog>>,
}

impl Parts {
    /// Makes the parts and ties them together.
    pub fn new(given: NewParts) -> Arc<Self> {
        let config = Arc::new(given.config);
        let clock = given.clock;
        let metrics = Arc::new(ServerMetrics::default());
        let load = Arc::new(Load::new(
            &config.administration.load,
            config.limits.max_buffer as usize,
            clock,
            metrics.clone(),
        ));
        let (budget, mut node) = (Budget::default(), given.node);
        node.limit_lag(budget.lag(), budget.lag_behind_snapshot());
        node.limit_past_lists(budget.past_lists());
        node.limit_shared_events(budget.shared_events());
        let driver = Arc::new(Driver::new(
            metrics,
            load.clone(),
            node,
            given.node_config,
            clock,
            given.tree,
            given.client_port,
            given.peers,
            given.audit,
        ));
        if config.peer_security.tls.is_some() || config.peer_security.logins.is_some() {
            driver.ensemble.expect_refusals();
        }
        let storage = storage::shared::Shared {
            config: config.clone(),
            clock,
            metrics: driver.metrics.clone(),
            load: load.clone(),
            slow_syncs: Default::default(),
            tree: driver.tree.clone(),
            log: driver.log.clone(),
            questions: driver.questions.clone(),
            store: given.store,
            snapshots: Default::default(),
            needed: Mutex::default(),
            snapshot_lock: Mutex::default(),
            node: driver.clone() as Arc<dyn Reports>,
            stopping: AtomicBool::new(false),
            lost: Default::default(),
            is_full: AtomicBool::new(false),
        };
        Arc::new_cyclic(|parts: &Weak<Self>| {
            let serving = clients::shared::Shared {
                config: config.clone(),
                node_config: driver.node_config.clone(),
                clock,
                stats: driver.stats.clone(),
                metrics: driver.metrics.clone(),
                load: load.clone(),
                auth_failures: Default::default(),
                audit: driver.audit.clone(),
                tree: driver.tree.clone(),
                watches: driver.watches.clone(),
                clients: driver.clients.clone(),
                backlog: Backlog::with_max_buffer(
                    process::memory_limit(),
                    config.limits.max_buffer as usize,
                ),
                client_port: driver.client_port.clone(),
                tls: given.tls,
                handshakes: AtomicUsize::new(0),
                farewells: driver.farewells.clone(),
                refusals: Default::default(),
                left_flags: Default::default(),
                newcomers: Deadlines::new(config.clients.sessionless_timeout),
                lingering: Deadlines::new(LINGERING),
                serving: driver.serving.clone(),
                parting: AtomicBool::new(false),
                node: driver.clone() as Arc<dyn Requests>,
                words: parts.clone() as Weak<dyn Answers>,
                answering: Default::default(),
            };
            Self {
                config,
                initial_text: given.initial_text,
                node_config: driver.node_config.clone(),
                clock,
                stats: driver.stats.clone(),
                metrics: driver.metrics.clone(),
                load,
                last_minute: LastMinute::default(),
                trace_mask: AtomicI64::new(TRACE_MASK),
                tree: driver.tree.clone(),
                watches: driver.watches.clone(),
                driver,
                serving: Arc::new(serving),
                peer_tls: given.peer_tls,
                storage: Arc::new(storage),
            }
        })
    }
}
