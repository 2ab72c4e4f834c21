//! The addresses at which this server listens for other servers. They follow the configuration.

use super::LearnerPort;
use super::roster::RosterEntry;
use crate::sockets::{self, Named};
use grevy_proto::HostPort;
use std::future::Future;
use std::io;
use std::net::TcpListener;
use std::time::Duration;
use tokio::task::JoinHandle;
use tracing::{info, warn};

/// Pause between two attempts to listen. Source: `QuorumCnxManager.Listener`.
const BIND_PAUSE: Duration = Duration::from_secs(1);

/// A port for other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerPort {
    /// The port for votes.
    Election,
    /// A port for learners of this server.
    Learners(LearnerPort),
}

/// An address at which this server listens for other servers.
#[derive(Debug, Clone)]
pub struct ListenAddress {
    port: PeerPort,
    host_port: HostPort,
    /// Whether to listen on every address of the machine, whatever the host.
    everywhere: bool,
}

impl PartialEq for ListenAddress {
    fn eq(&self, other: &Self) -> bool {
        let same_host = match (self.everywhere, other.everywhere) {
            (true, true) => true,
            (here, there) => here == there && self.host_port.host == other.host_port.host,
        };
        same_host && self.port == other.port && self.host_port.port == other.host_port.port
    }
}

impl ListenAddress {
    /// The addresses for `me`, each once. `observers`: the port on which it may serve observers.
    pub fn all(me: &RosterEntry, observers: Option<u16>, everywhere: bool) -> Vec<Self> {
        // Only voters serve observers.
        let observers = observers.filter(|_| me.votes);
        let observers = observers.map_or(Vec::new(), |port| me.at(port));
        let mut all: Vec<Self> = Vec::new();
        for (port, addresses) in [
            (PeerPort::Election, &me.election),
            (PeerPort::Learners(LearnerPort::Quorum), &me.quorum),
            (PeerPort::Learners(LearnerPort::Observers), &observers),
        ] {
            for host_port in addresses {
                let address = Self {
                    port,
                    host_port: host_port.clone(),
                    everywhere,
                };
                if !all.contains(&address) {
                    all.push(address);
                }
            }
        }
        all
    }

    fn bind(&self) -> io::Result<(TcpListener, Option<TcpListener>)> {
        let HostPort { host, port } = &self.host_port;
        match self.everywhere {
            true => Ok((sockets::everywhere(*port, sockets::listen_at)?, None)),
            false => Named::look_up(host, *port)?.bind(sockets::listen_at),
        }
    }
}

/// The addresses at the start, with their sockets.
#[derive(Debug)]
pub struct Sockets {
    bound: Vec<(ListenAddress, TcpListener)>,
    /// Addresses that this server can do without for a while.
    missing: Vec<(ListenAddress, io::Error)>,
}

impl Sockets {
    /// Listens at these addresses. Tries again every second, `tries` times in all; `None` means
    /// without limit (`electionPortBindRetry`). At the start, one address of a port is enough, and
    /// the port for observers may be missing.
    ///
    /// # Errors
    /// An address that cannot be listened on, and the system's error.
    pub fn bind(
        addresses: &[ListenAddress],
        tries: Option<u32>,
    ) -> Result<Self, (HostPort, io::Error)> {
        let mut tried = 1;
        loop {
            match Self::try_bind(addresses) {
                Err((address, error)) if tries.is_none_or(|tries| tried < tries) => {
                    let tries = tries.map_or(String::new(), |tries| {
                        format!(" (try {tried} of {tries}; electionPortBindRetry=0 keeps trying)")
                    });
                    // Without a limit, this can go on for long.
                    if tried <= 3 || tried % 60 == 0 {
                        warn!("cannot listen on {address} for other servers yet: {error}{tries}");
                    }
                    std::thread::sleep(BIND_PAUSE);
                    tried += 1;
                }
                other => return other,
            }
        }
    }

    fn try_bind(addresses: &[ListenAddress]) -> Result<Self, (HostPort, io::Error)> {
        let (mut bound, mut missing) = (Vec::new(), Vec::new());
        for address in addresses {
            match address.bind() {
                Ok((first, other)) => {
                    bound.extend(
                        [first]
                            .into_iter()
                            .chain(other)
                            .map(|it| (address.clone(), it)),
                    );
                }
                Err(error) => missing.push((address.clone(), error)),
            }
        }
        let is_bound = |port| bound.iter().any(|(address, _)| address.port == port);
        let needed = |(address, _): &(ListenAddress, _)| {
            address.port != PeerPort::Learners(LearnerPort::Observers) && !is_bound(address.port)
        };
        match missing.iter().position(needed) {
            Some(first) => {
                let (address, error) = missing.swap_remove(first);
                Err((address.host_port, error))
            }
            None => Ok(Self { bound, missing }),
        }
    }
}

/// The addresses at which this server listens or tries to. Dropping this closes all.
#[derive(Debug)]
pub struct Listening<F> {
    addresses: Vec<(ListenAddress, JoinHandle<()>)>,
    /// Accepts connections on a socket until the task is dropped.
    accept: F,
}

impl<F, A> Listening<F>
where
    F: Fn(PeerPort, TcpListener) -> A + Clone + Send + 'static,
    A: Future<Output = ()> + Send + 'static,
{
    /// Accepts connections on these sockets, and keeps trying to open the missing ones.
    pub fn begin(sockets: Sockets, accept: F) -> Self {
        let mut listening = Self {
            addresses: Vec::new(),
            accept,
        };
        for (address, socket) in sockets.bound {
            let accepting = (listening.accept)(address.port, socket);
            listening.addresses.push((address, tokio::spawn(accepting)));
        }
        for (address, error) in sockets.missing {
            warn_of(&address, &error);
            listening.add(address, BIND_PAUSE);
        }
        listening
    }

    /// Listens at `wanted` only. Sockets that are open there already stay open.
    pub async fn move_to(&mut self, wanted: Vec<ListenAddress>) {
        let before = std::mem::take(&mut self.addresses);
        let (kept, left): (Vec<_>, Vec<_>) = before
            .into_iter()
            .partition(|(address, _)| wanted.contains(address));
        self.addresses = kept;
        // A address that is left may block a new one until its socket is closed.
        for (_, accepting) in left {
            accepting.abort();
            let _ = accepting.await;
        }
        for address in wanted {
            if !self.addresses.iter().any(|(here, _)| *here == address) {
                self.add(address, Duration::ZERO);
            }
        }
    }

    fn add(&mut self, address: ListenAddress, pause: Duration) {
        let accepting = accept_later(address.clone(), pause, self.accept.clone());
        self.addresses.push((address, tokio::spawn(accepting)));
    }
}

impl<F> Drop for Listening<F> {
    fn drop(&mut self) {
        for (_, accepting) in &self.addresses {
            accepting.abort();
        }
    }
}

/// Opens the socket after `pause`, and keeps trying.
async fn accept_later<F, A>(address: ListenAddress, mut pause: Duration, accept: F)
where
    F: Fn(PeerPort, TcpListener) -> A,
    A: Future<Output = ()>,
{
    loop {
        tokio::time::sleep(pause).await;
        let here = address.clone();
        match tokio::task::spawn_blocking(move || here.bind()).await {
            Ok(Ok((first, other))) => {
                info!(
                    "now also listening on {} for other servers",
                    address.host_port
                );
                let first = accept(address.port, first);
                return match other.map(|it| accept(address.port, it)) {
                    Some(other) => _ = tokio::join!(first, other),
                    None => first.await,
                };
            }
            Ok(Err(error)) if pause.is_zero() => warn_of(&address, &error),
            Ok(Err(_)) => {}
            Err(_) => return,
        }
        pause = BIND_PAUSE;
    }
}

fn warn_of(address: &ListenAddress, error: &io::Error) {
    let address = &address.host_port;
    warn!("cannot listen on {address} for other servers: {error}; trying again every second");
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpStream};
    use std::sync::atomic::{AtomicUsize, Ordering};

    fn listen_address(host: &str, port: u16, everywhere: bool) -> ListenAddress {
        ListenAddress {
            port: PeerPort::Learners(LearnerPort::Quorum),
            host_port: HostPort {
                host: host.into(),
                port,
            },
            everywhere,
        }
    }

    #[test]
    fn a_port_of_every_address_counts_once_whatever_the_host() {
        assert_eq!(listen_address("a", 1, true), listen_address("b", 1, true));
        assert_ne!(listen_address("a", 1, false), listen_address("b", 1, false));
        assert_ne!(listen_address("a", 1, true), listen_address("a", 1, false));
        assert_ne!(listen_address("a", 1, true), listen_address("a", 2, true));
    }

    /// Number of sockets that tests have handed over.
    static BEGUN: AtomicUsize = AtomicUsize::new(0);

    async fn accept(_: PeerPort, socket: TcpListener) {
        BEGUN.fetch_add(1, Ordering::Relaxed);
        let _socket = socket;
        std::future::pending::<()>().await;
    }

    async fn until(what: impl Fn() -> bool) {
        while !what() {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn kept_sockets_stay_open_and_released_ports_are_free_at_once() {
        let first = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = first.local_addr().unwrap();
        let here = listen_address("127.0.0.1", address.port(), false);
        let sockets = Sockets {
            bound: vec![(here.clone(), first)],
            missing: Vec::new(),
        };
        let mut listening = Listening::begin(sockets, accept);
        let other = listen_address("127.0.0.2", address.port(), false);
        listening.move_to(vec![here.clone(), other.clone()]).await;
        assert!(TcpStream::connect(address).is_ok());
        until(|| BEGUN.load(Ordering::Relaxed) == 2).await;
        // A socket for every address blocks those for single ones.
        let everywhere = listen_address("127.0.0.1", address.port(), true);
        for wanted in [everywhere, here] {
            let begun = BEGUN.load(Ordering::Relaxed);
            listening.move_to(vec![wanted]).await;
            until(|| BEGUN.load(Ordering::Relaxed) > begun).await;
            assert!(TcpStream::connect(address).is_ok());
        }
        drop(listening);
        until(|| TcpStream::connect(address).is_err()).await;
    }
}
