//! The parts of the server that serving clients takes.

use super::address::ClientPort;
use super::answering::Answering;
use super::backlog::Backlog;
use super::client::Client;
use super::deadlines::Deadlines;
use super::farewells::Farewells;
use super::left_flags::LeftFlags;
use super::map::ClientMap;
use super::refusals::Refusals;
use super::uploads::Kind;
use super::{Answers, Requests, busy};
use crate::audit::AuditLog;
use crate::clock::Clock;
use crate::config::Config;
use crate::load::Load;
use crate::metrics::{Counter, ServerMetrics};
use crate::stats::Stats;
use crate::tree_lock::TreeLock;
use crate::watch_lock::WatchLock;
use grevy_node::{ClientId, CloseReason, NodeConfig, Watches as _};
use grevy_tls::Tls;
use grevy_tree::watch::WatcherId;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use tokio::runtime::Handle;

/// The state that the threads which serve clients share. They touch nothing else.
pub struct Shared {
    /// The configuration.
    pub config: Arc<Config>,
    /// The node's settings.
    pub node_config: Arc<NodeConfig>,
    /// The clocks.
    pub clock: Clock,
    /// Counters of requests.
    pub stats: Arc<Stats>,
    /// Finds out who loads the server.
    pub load: Arc<Load>,
    /// Counters of everything else.
    pub metrics: Arc<ServerMetrics>,
    /// Connections closed because authentication failed; `srst` leaves it alone.
    pub auth_failures: Counter,
    /// The audit log, if it is on.
    pub audit: Option<Arc<AuditLog>>,
    /// The tree, to answer reads.
    pub tree: Arc<TreeLock>,
    /// The watches of all clients.
    pub watches: Arc<WatchLock>,
    /// The connections.
    pub clients: Arc<ClientMap>,
    /// The memory that slow clients take up.
    pub backlog: Backlog,
    /// The address at which clients are served.
    pub client_port: Arc<ClientPort>,
    /// TLS for clients, if they can use it.
    pub tls: Option<Arc<Tls>>,
    /// TLS handshakes that have begun and not ended.
    pub handshakes: AtomicUsize,
    /// Log lines about closed connections and expired sessions.
    pub farewells: Arc<Farewells>,
    /// Log lines about connections that the client port refused.
    pub refusals: Refusals,
    /// Warnings about what a ClickHouse Keeper has left in the data.
    pub left_flags: LeftFlags,
    /// Connections without a session yet.
    pub newcomers: Deadlines,
    /// Connections to which everything has been sent.
    pub lingering: Deadlines,
    /// Whether clients are served. Only then are their frames handled.
    pub serving: Arc<AtomicBool>,
    /// Whether clients are [parted](super::parting) from the server, which is about to stop.
    pub parting: AtomicBool,
    /// The node, which takes writes and the requests for sessions.
    pub node: Arc<dyn Requests>,
    /// The answers to four-letter words. They can tell of the whole server.
    pub words: Weak<dyn Answers>,
    /// The threads that make these answers.
    pub answering: Answering,
}

impl Shared {
    /// Whether clients are served. If not now, they may be in a moment.
    pub fn is_serving(&self) -> bool {
        self.serving.load(Ordering::SeqCst)
    }

    /// Whether clients are parted, and no new ones taken.
    pub fn is_parting(&self) -> bool {
        self.parting.load(Ordering::SeqCst)
    }

    /// Removes the watches of a connection that has ended. Many take turns with the worker's other connections.
    fn forget_watches(&self, watcher: WatcherId) {
        let leaving = {
            let _tree = self.tree.glance();
            self.watches.with(|table| table.leave(watcher))
        };
        let Some(mut leaving) = leaving else {
            return;
        };
        let takes_long = leaving.takes_long();
        let (tree, watches) = (self.tree.clone(), self.watches.clone());
        let mut forget_some = move || {
            let _tree = tree.glance();
            watches.with(|table| table.forget_some(&mut leaving))
        };
        match Handle::try_current() {
            Ok(worker) if takes_long => {
                worker.spawn(busy::clean_up(ClientId(watcher.0), forget_some));
            }
            _ => while forget_some() {},
        }
    }

    /// Number of connections whose next write waits in a line.
    pub(crate) fn writers_in_line(&self) -> usize {
        let intake = &self.clients.intake;
        intake.waiting() + intake.throng.waiting() + self.backlog.uploads(Kind::Write).waiting()
    }

    /// Cleans up after a connection's task has ended.
    pub fn client_ended(&self, client: &Client) {
        // Bytes may have come after the last whole request.
        let heard = client.heard();
        self.clients.remove(client, heard);
        let (session, has_left, is_refused) = {
            let mut wire = client.wire();
            wire.is_over = true;
            wire.count_under_way(&self.clients.intake);
            client.leave_line(&mut wire);
            wire.held.output(&self.backlog, 0, 0);
            wire.held.shared(&self.backlog, 0);
            client.end_buffers(&mut wire);
            self.backlog.logins.end(&mut wire.logins);
            if wire.handed.take().is_some() || !wire.is_away {
                wire.held.input(&self.backlog, 0);
            }
            if let Some(audit) = &self.audit {
                audit.changes(wire.conn.take_all_audited());
            }
            let has_left = matches!(
                wire.conn.closing(),
                Some(
                    CloseReason::SessionClosed(_)
                        | CloseReason::SessionExpired(_)
                        | CloseReason::SessionMoved(_)
                )
            );
            let is_refused = wire
                .conn
                .closing()
                .is_some_and(CloseReason::is_refused_login);
            (wire.conn.last_session(), has_left, is_refused)
        };
        self.clients.let_in();
        self.forget_watches(WatcherId(client.id().0));
        if let Some(session) = session.filter(|_| !has_left) {
            self.farewells
                .remember_end(session, client.peer(), is_refused);
        }
        self.node.client_closed(client.id(), session, heard);
    }
}
