//! Starts a whole server, runs it and stops it in order.

mod check;
mod ensemble;
mod error;
mod security;

pub use check::{Found, check, check_beside};
pub use error::StartError;

use crate::admin::Endpoints;
use crate::audit::AuditLog;
use crate::certificates;
use crate::clients::address::ClientPort;
use crate::clients::client::Protocol;
use crate::clients::port::{self, ClientListener};
use crate::clients::workers::Workers;
use crate::clients::{left_flags, listener, parting};
use crate::clock::Clock;
use crate::config::{Config, Listen, Loaded, Mechanism};
use crate::driver::peers::Peers;
use crate::inspect::{limits, metrics};
use crate::kerberos::Gate;
use crate::lost;
use crate::neighbours::{balance, progress};
use crate::parts::{NewParts, Parts};
use crate::setup;
use crate::storage;
use crate::storage::deleted;
use crate::storage::log_queue::LogItem;
use crate::storage::log_thread::{self, Helpers};
use crate::storage::purging;
use crate::storage::recovery::{self, Files};
use crate::storage::run_number;
use crate::storage::snapshot_thread::Snapshotter;
use crate::timer;
use ensemble::EnsembleSetup;
use grevy_node::{Node, NodeConfig, Time};
use grevy_storage::{Disk, RealDisk};
use grevy_tls::Tls;
use grevy_zab::Recovered;
use socket2::Socket;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};
use tokio::sync::oneshot;
use tracing::{error, info, warn};

/// A running server.
pub struct Server {
    parts: Arc<Parts>,
    address: Option<SocketAddr>,
    listeners: Vec<std::net::TcpListener>,
    /// The sockets for TLS alone.
    secure_listeners: Vec<std::net::TcpListener>,
    /// The sockets at which all reads are linearizable.
    linearizable_listeners: Vec<std::net::TcpListener>,
    workers: Workers,
    log_thread: JoinHandle<bool>,
    /// Signals that the log thread is about to end.
    log_ended: oneshot::Receiver<()>,
    /// The thread of the ports for other servers.
    ports: Option<JoinHandle<()>>,
    endpoints: Endpoints,
    /// The keys for clients that log in with Kerberos.
    gate: Option<Arc<Gate>>,
    /// The time from which the deadlines of recovered sessions count.
    recovered_at: Time,
}

impl Server {
    /// Recovers the data and listens. Clients can connect as soon as this returns, and
    /// [`Self::run`] serves them.
    ///
    /// # Errors
    /// If a port is taken, or the data cannot be used.
    pub fn start(loaded: Loaded) -> Result<Self, StartError> {
        Self::start_on(loaded, Arc::new(RealDisk))
    }

    /// Starts a server whose data is on `disk`.
    ///
    /// # Errors
    /// As for [`Self::start`].
    pub fn start_on(loaded: Loaded, disk: Arc<dyn Disk>) -> Result<Self, StartError> {
        let config = loaded.config;
        let tls = load_tls(&config)?;
        let mut ensemble = match &config.member {
            Some(member) => Some(EnsembleSetup::take(&config, member)?),
            None => None,
        };
        listener::raise_file_limit();
        // Bind the port before touching the data, but let clients in only after recovery.
        let sockets = bind(config.clients.listen.as_ref())?;
        let secure_sockets = bind(config.clients.secure_port())?;
        let linearizable_sockets = bind(config.clients.linearizable_port().as_ref())?;
        let audit = match &config.administration.audit {
            Some(settings) => Some(Arc::new(AuditLog::open(settings, principal(&config))?)),
            None => None,
        };
        let clock = Clock::new();
        let recovered = recovery::recover(&config, disk, random()).map_err(StartError::Data)?;
        // The directory belongs to this server from here on. A killed one may have left its port
        // there.
        let _ = std::fs::remove_file(config.storage.data_dir.join(port::PORT_FILE));
        // Nobody waits for the answer to an old request any more.
        let _ = lost::forget(&config.storage.data_dir);
        let gate = gate(&config);
        let node_config = node_config(&config, ensemble.is_some(), gate.clone())?;
        let tree_config = recovered.tree.config().clone();
        let (files, recovered_at) = (recovered.files, clock.time());
        let (mut node, peers, orders) = match &ensemble {
            None => {
                let node = Node::standalone(node_config.clone(), &recovered.tree, clock.now());
                (node, None, None)
            }
            Some(ensemble) => {
                let found = Recovered {
                    last: recovered.tree.last_zxid(),
                    epochs: grevy_zab::Epochs {
                        accepted: files.epochs.accepted(),
                        current: files.epochs.current(),
                    },
                    recent: recovered.recent,
                    voter_status: recovered.voter_status,
                };
                let origin = crate::storage::origin::read(&files.epochs);
                let (config, tree) = (node_config.clone(), &recovered.tree);
                let (node, peers, orders) = ensemble.node(config, found, origin, tree, clock.now());
                (node, Some(peers), Some(orders))
            }
        };
        node.count_replayed(recovered.startup.log_entries);
        if recovered.store.has_skipped() {
            node.note_hole();
        }
        left_flags::look(&node_config, &recovered.tree);
        let client_address = ensemble.as_ref().and_then(EnsembleSetup::client_address);
        let client_port = ClientPort::new(config.clients.listen.clone(), client_address);
        let parts = Parts::new(NewParts {
            client_port,
            tls,
            peer_tls: ensemble.as_ref().and_then(EnsembleSetup::tls),
            config,
            node_config,
            clock,
            tree: recovered.tree,
            node,
            store: recovered.store,
            initial_text: loaded.initial_text,
            peers,
            audit,
        });
        let startup = recovered.startup;
        startup.report(&parts.metrics, &parts.storage.snapshots);
        log_thread::announce(&parts.config);
        let listeners = listener::listen(sockets, parts.config.clients.backlog)?;
        let address = address(&listeners)?;
        let secure_listeners = listener::listen(secure_sockets, parts.config.clients.backlog)?;
        if let Some(address) = self::address(&secure_listeners)? {
            info!("clients with TLS are served at {address}");
        }
        let backlog = parts.config.clients.backlog;
        let linearizable_listeners = listener::listen(linearizable_sockets, backlog)?;
        if let Some(address) = self::address(&linearizable_listeners)? {
            info!("clients whose reads are never stale are served at {address}");
        }
        // Lookups may take long, and a server must not be elected before it can run its timers.
        let endpoints = Endpoints::bind(&parts.config);
        let helpers = Helpers {
            snapshotter: Snapshotter::start_thread(parts.storage.clone())?,
            // A server without a number may get any when it joins an ensemble, so it only corrects an earlier note.
            noted_origin: parts.config.my_id.is_none()
                && !crate::storage::origin::is_shared(&files.epochs),
            config_files: ensemble.as_mut().and_then(|ensemble| ensemble.files.take()),
        };
        let (log_thread, log_ended) = start_log_thread(&parts.storage, files, helpers)?;
        let ports = match ensemble.zip(orders) {
            Some((ensemble, orders)) => Some(ensemble.start(&parts, tree_config, orders)?),
            None => None,
        };
        parts.driver.start_threads()?;
        let workers = Workers::start(crate::threads::workers(), &parts.serving)?;
        let server = Self {
            parts,
            endpoints,
            gate,
            address,
            listeners,
            secure_listeners,
            linearizable_listeners,
            workers,
            log_thread,
            log_ended,
            ports,
            recovered_at,
        };
        if let Some(address) = server.address {
            port::write_port_file(&server.parts.config, address);
        }
        Ok(server)
    }

    /// The address for clients; `None` if the server has no client port.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// The address for clients that use TLS, if there is a port for them alone.
    pub fn secure_address(&self) -> Option<SocketAddr> {
        address(&self.secure_listeners).ok().flatten()
    }

    /// The address at which all reads are linearizable, if there is a port for that.
    pub fn linearizable_address(&self) -> Option<SocketAddr> {
        address(&self.linearizable_listeners).ok().flatten()
    }

    /// The address of the admin server, if it runs.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.endpoints.admin_address()
    }

    /// The address of the port for Prometheus, if there is one.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.endpoints.metrics_address()
    }

    /// The parts of the server.
    pub fn parts(&self) -> &Arc<Parts> {
        &self.parts
    }

    /// Serves until `stop` ends, then makes everything durable. Returns whether that worked.
    ///
    /// A disk that does not respond gets four ticks and a second. Writes that still wait for it
    /// then were never acknowledged.
    ///
    /// After a storage failure, the server stays up and serves nobody.
    /// [`returned`](storage::shared::Shared::returned) tells when a restart is worth a try.
    ///
    /// # Errors
    /// If the system refuses a resource, such as a socket.
    pub async fn run(self, stop: impl Future<Output = ()>) -> io::Result<bool> {
        let mut tasks = tokio::task::JoinSet::new();
        let Parts {
            config,
            driver,
            serving,
            storage,
            ..
        } = &*self.parts;
        let workers = self.workers.queues().to_vec();
        let secure = self.secure_listeners.into_iter();
        let secure = secure.map(|socket| (socket, (Protocol::Tls, false)));
        let protocol = port::protocol(&config.clients);
        let linearizable = self.linearizable_listeners.into_iter();
        let linearizable = linearizable.map(|socket| (socket, (protocol, true)));
        for (socket, port) in secure.chain(linearizable) {
            let socket = tokio::net::TcpListener::from_std(socket)?;
            let (serving, workers) = (serving.clone(), workers.clone());
            tasks.spawn(listener::run(serving, socket, workers, port));
        }
        if let Some(tls) = &serving.tls {
            tasks.spawn(certificates::keep_fresh(tls.clone(), "clients"));
        }
        if let Some(gate) = self.gate {
            tasks.spawn(gate.keep_fresh());
        }
        let listener = ClientListener::open(serving.clone(), self.listeners, workers)?;
        tasks.spawn(listener.run());
        let workers = self.workers.queues().to_vec();
        tasks.spawn(self.endpoints.serve(self.parts.clone(), workers));
        tasks.spawn(metrics::keep_recent(self.parts.clone()));
        tasks.spawn(limits::watch(self.parts.clone()));
        tasks.spawn(balance::run(self.parts.clone()));
        tasks.spawn(progress::run(self.parts.clone()));
        tasks.spawn(driver.clone().watch_for_stalls(self.parts.storage.clone()));
        tasks.spawn(driver.clone().fit_lag_limits());
        tasks.spawn(crate::clients::upkeep::run(serving.clone()));
        let events = driver.look_at_node(|node| node.gauge_of_shared_events());
        let queues = driver.gauge_of_queues();
        tasks.spawn(crate::clients::bound::enforce(
            serving.clone(),
            events,
            queues,
        ));
        timer::allow_for_start(driver, self.recovered_at);
        tasks.spawn(timer::run(driver.clone()));
        tasks.spawn(timer::watch_handshakes(driver.clone()));
        tasks.spawn(timer::enforce_deadlines(driver.clone(), serving.clone()));
        if !driver.is_alone() {
            tasks.spawn(lost::run(self.parts.clone()));
        }
        if let Some(every) = config.storage.purge_interval {
            tasks.spawn(purging::run(storage.clone(), every));
        }
        if let Some(audit) = &driver.audit {
            audit.started();
        }
        stop.await;
        info!("stopping");
        driver.with_node(|node, _| node.announce_stop());
        port::remove_port_file_soon(config.clone()).await;
        parting::part(serving).await;
        let now = driver.clock.now();
        driver.with_node(|node, clients| node.report_before_stop(now, clients));
        driver.with_node(|node, _| node.begin_stop(now));
        // The node has its own time limit; this one is for a log that hangs.
        let patience = config.timing.tick * 4 + Duration::from_secs(1);
        if tokio::time::timeout(patience, driver.stopped.notified())
            .await
            .is_err()
        {
            warn!("stopping with unanswered requests");
        }
        storage.stop();
        tasks.shutdown().await;
        driver.pulse.stop();
        driver.with_peers(Peers::stop);
        if let Some(ports) = self.ports {
            // The thread has nothing to return.
            let _ = ports.join();
        }
        storage.log.push(LogItem::Stop);
        storage.log.wake();
        let durable = match tokio::time::timeout(patience, self.log_ended).await {
            // The log thread sends nothing if it panics.
            Ok(_) => {
                let durable = self.log_thread.join().unwrap_or(false);
                deleted::save_in_time(storage, patience).await && durable
            }
            Err(_) if driver.look_at_node(|node| node.peer().is_rewriting()) => {
                error!(
                    "stopping before the leader's history is taken over; acknowledged writes are safe. \
                     If that took much longer than a start, check the disks of dataDir and dataLogDir"
                );
                false
            }
            Err(_) => {
                error!(
                    "stopping although the disk at {} does not respond; acknowledged writes are \
                     safe, queued writes were never acknowledged and are dropped",
                    config.storage.data_log_dir.display()
                );
                false
            }
        };
        for client in serving.clients.all() {
            client.abort();
        }
        self.workers.stop();
        serving.refusals.sum_up_all();
        serving.farewells.sum_up_all();
        self.parts.serving.answering.stop();
        if let Some(audit) = &driver.audit {
            audit.stop();
        }
        Ok(durable)
    }
}

/// Settings of the node. Takes a new run number only if session ids are made from it.
fn node_config(
    config: &Config,
    is_member: bool,
    gate: Option<Arc<Gate>>,
) -> io::Result<NodeConfig> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(io::Error::other)?;
    let mut node = setup::node_config(config, random(), secret, gate.map(|gate| gate as _));
    let ensemble = &config.ensemble;
    if is_member && (ensemble.local_sessions || ensemble.read_only_mode) {
        node.run = run_number::take(&config.storage.data_dir, SystemTime::now())?;
    }
    Ok(node)
}

/// Starts the log thread, which returns whether everything is durable. The receiver signals that
/// the thread is about to end.
fn start_log_thread(
    shared: &Arc<storage::shared::Shared>,
    files: Files,
    mut helpers: Helpers,
) -> io::Result<(JoinHandle<bool>, oneshot::Receiver<()>)> {
    let (ended, log_ended) = oneshot::channel();
    let shared = shared.clone();
    let thread = std::thread::Builder::new()
        .name("log".to_owned())
        .spawn(move || {
            crate::time_slice::shorten();
            let durable = log_thread::run(&shared, files, &mut helpers);
            helpers.snapshotter.stop();
            // An error means that nobody waits for the signal any more.
            let _ = ended.send(());
            durable
        })?;
    Ok((thread, log_ended))
}

/// The server's name in Kerberos, if it has one.
fn principal(config: &Config) -> Option<String> {
    match &config.access.logins.as_ref()?.mechanism {
        Mechanism::Kerberos(kerberos) => Some(kerberos.service.principal.as_ref()?.to_string()),
        Mechanism::DigestMd5(_) => None,
    }
}

/// The keys for clients that log in with Kerberos, if they do.
fn gate(config: &Config) -> Option<Arc<Gate>> {
    match &config.access.logins.as_ref()?.mechanism {
        Mechanism::Kerberos(kerberos) => Some(Arc::new(Gate::new(kerberos))),
        Mechanism::DigestMd5(_) => None,
    }
}

/// Reads the certificates for the client ports.
fn load_tls(config: &Config) -> Result<Option<Arc<Tls>>, StartError> {
    let Some(secure) = &config.clients.secure else {
        return Ok(None);
    };
    let tls = Tls::load(secure.settings.clone()).map_err(StartError::Tls)?;
    certificates::report(&tls);
    Ok(Some(Arc::new(tls)))
}

/// Binds a port for clients, if it is configured.
fn bind(listen: Option<&Listen>) -> Result<Vec<Socket>, StartError> {
    let Some(listen) = listen else {
        return Ok(Vec::new());
    };
    let named = port::addresses(listen).map_err(|error| StartError::Address {
        listen: listen.clone(),
        error,
    })?;
    let address = named.first;
    port::warn_of_local_name(listen, address);
    listener::bind_named(named).map_err(|error| StartError::Bind { address, error })
}

/// The address that the sockets share.
fn address(listeners: &[std::net::TcpListener]) -> io::Result<Option<SocketAddr>> {
    let first = listeners.first();
    first.map(std::net::TcpListener::local_addr).transpose()
}

/// A number that strangers cannot guess, from the random keys of the standard library's maps.
fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}
