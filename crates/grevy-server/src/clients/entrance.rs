//! Lets new connections in, as far as the limits on connections allow.
//!
//! Four-letter words may exceed these limits. Otherwise, a health check would take a full server for dead, and an
//! operator could not ask for the list of connections.

use super::client::Protocol;
use super::shared::Shared;
use super::word::{Parsed, Word};
use super::workers::Accepted;
use crate::open_files::OpenFiles;
use crate::pulse::ADMISSION;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;
use tracing::info;

/// Connections by which words may exceed each limit.
const FOR_WORDS: usize = 8;
/// Most connections beyond a limit whose first bytes one listening socket waits for.
const MOST_UNDECIDED: usize = 4;
/// Longest wait for these bytes.
const PATIENCE: Duration = Duration::from_millis(250);

/// Receives the connections of one listening socket. Those that are undecided end with the entrance.
pub(super) struct Entrance {
    door: Arc<Door>,
    undecided: JoinSet<()>,
}

/// The limits of a port, and the way to the workers.
struct Door {
    shared: Arc<Shared>,
    workers: Vec<UnboundedSender<Accepted>>,
    turn: AtomicUsize,
    protocol: Protocol,
    is_linearizable: bool,
    /// Number of connections that the limit of open files allows.
    room: usize,
}

/// A limit that leaves no room for one more connection.
struct ReachedLimit {
    /// The address to which the limit applies; `None` for all.
    from: Option<IpAddr>,
    limit: &'static str,
    line: String,
}

impl Entrance {
    pub(super) fn new(
        shared: Arc<Shared>,
        workers: Vec<UnboundedSender<Accepted>>,
        protocol: Protocol,
        is_linearizable: bool,
    ) -> Self {
        let door = Door {
            room: OpenFiles::allowed().for_clients(&shared.config, workers.len()),
            shared,
            workers,
            turn: AtomicUsize::new(0),
            protocol,
            is_linearizable,
        };
        Self {
            door: Arc::new(door),
            undecided: JoinSet::new(),
        }
    }

    /// Hands a connection to the next worker, or refuses it.
    pub(super) fn receive(&mut self, stream: TcpStream, peer: SocketAddr) {
        let Some(reached) = self.door.reached_limit(peer.ip(), 0) else {
            return self.door.admit(stream, peer);
        };
        while self.undecided.try_join_next().is_some() {}
        if self.door.protocol == Protocol::Tls || self.undecided.len() >= MOST_UNDECIDED {
            return self.door.refuse(reached);
        }
        let door = self.door.clone();
        self.undecided.spawn(async move {
            match sends_word(&stream).await && door.reached_limit(peer.ip(), FOR_WORDS).is_none() {
                true => door.admit(stream, peer),
                false => door.refuse(reached),
            }
        });
    }
}

impl Door {
    /// Looks for a limit that one more connection from `address` would exceed by more than `spare`.
    fn reached_limit(&self, address: IpAddr, spare: usize) -> Option<ReachedLimit> {
        let (limits, clients) = (&self.shared.config.clients, &self.shared.clients);
        let is_reached = |limit: &u32, count: usize| count >= *limit as usize;
        let here = clients.from_address(address).saturating_sub(spare);
        if let Some(limit) = limits.per_address_limit.filter(|l| is_reached(l, here)) {
            return Some(ReachedLimit {
                from: Some(address),
                limit: "maxClientCnxns",
                line: format!(
                    "Too many connections from {address}: {limit} are open, as many as maxClientCnxns \
                     allows; raise it in zoo.cfg, or find the program that does not close them"
                ),
            });
        }
        let total = clients.present().saturating_sub(spare);
        if let Some(limit) = limits.total_limit.filter(|l| is_reached(l, total)) {
            return Some(ReachedLimit {
                from: None,
                limit: "maxCnxns",
                line: format!(
                    "Too many connections: {limit} are open, as many as maxCnxns allows; refused {address}"
                ),
            });
        }
        (total >= self.room).then(|| ReachedLimit {
            from: None,
            limit: "limit of open files",
            line: format!(
                "Too many connections: {total} are open, as many as the limit of open files has room \
                 for; raise it (ulimit -n, LimitNOFILE); refused {address}"
            ),
        })
    }

    fn refuse(&self, reached: ReachedLimit) {
        let ReachedLimit {
            from,
            limit,
            mut line,
        } = reached;
        // Clients that gave up during a pause have left connections, which the server has yet to close.
        let pulse = &self.shared.load.slowest.pulse;
        if pulse.has_just_stood_still(self.shared.clock.time()) {
            line += ADMISSION;
        }
        self.shared.metrics.connections_rejected.add(1);
        self.shared.refusals.tell(from, limit, line);
        self.shared.clients.want_place(from);
    }

    fn admit(&self, stream: TcpStream, peer: SocketAddr) {
        if let Err(error) = self.hand_over(stream, peer) {
            self.shared.metrics.connections_rejected.add(1);
            info!(%peer, "connection refused: {error}");
        }
    }

    fn hand_over(&self, stream: TcpStream, peer: SocketAddr) -> io::Result<()> {
        stream.set_nodelay(true)?;
        if self.shared.config.clients.keep_alive {
            socket2::SockRef::from(&stream).set_keepalive(true)?;
        }
        let stream = stream.into_std()?;
        let ids = self.shared.clients.arrive(peer.ip());
        let now = self.shared.clock.time();
        self.shared.clients.unread.admit(&stream, now);
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        // Sending cannot fail: the workers end only after the listener.
        let _ = self.workers[turn % self.workers.len()].send(Accepted {
            stream,
            peer,
            ids,
            protocol: self.protocol,
            is_linearizable: self.is_linearizable,
        });
        Ok(())
    }
}

/// Whether the connection's first bytes come soon, and are a whole word. The bytes stay in the socket.
async fn sends_word(stream: &TcpStream) -> bool {
    // The longest word is `stmk` with its mask.
    let mut first = [0; 12];
    match tokio::time::timeout(PATIENCE, stream.peek(&mut first)).await {
        Ok(Ok(len)) => matches!(Word::parse(&first[..len], |_| true), Parsed::Word(_)),
        _ => false,
    }
}
