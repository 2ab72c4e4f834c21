//! The client port, which a reconfiguration may move while the server runs. Source:
//! `QuorumPeer.processReconfig`, `NettyServerCnxnFactory.reconfigure`.

use crate::clients::client::Protocol;
use crate::clients::listener;
use crate::clients::shared::Shared;
use crate::clients::workers::Accepted;
use crate::config::{Clients, Config, Listen};
use crate::sockets::Named;
use grevy_node::CloseReason;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;
use tracing::{error, info, warn};

/// The file in the data directory that holds the client port, for programs that start a server with
/// `clientPort=0`. It exists while the server listens.
pub const PORT_FILE: &str = "client.port";
/// Pause after a failed lookup of the port's new name.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);

/// The open client port, with the tasks that accept connections.
pub struct ClientListener {
    shared: Arc<Shared>,
    workers: Vec<UnboundedSender<Accepted>>,
    here: Option<Listen>,
    /// The addresses of the last sockets, so that going back there needs no name server.
    bound: Option<Named>,
    accepting: JoinSet<()>,
    /// The numbers that the port has had. Connections outlast a move.
    numbers: BTreeSet<u16>,
}

impl ClientListener {
    /// Accepts connections at `sockets`.
    ///
    /// # Errors
    /// If the runtime cannot watch a socket.
    pub fn open(
        shared: Arc<Shared>,
        sockets: Vec<TcpListener>,
        workers: Vec<UnboundedSender<Accepted>>,
    ) -> io::Result<Self> {
        let here = shared.config.clients.listen.clone();
        let mut listener = Self {
            shared,
            workers,
            here,
            bound: None,
            accepting: JoinSet::new(),
            numbers: BTreeSet::new(),
        };
        listener.accepting = listener.accept(sockets)?;
        Ok(listener)
    }

    fn accept(&mut self, sockets: Vec<TcpListener>) -> io::Result<JoinSet<()>> {
        let protocol = protocol(&self.shared.config.clients);
        let mut accepting = JoinSet::new();
        let first = sockets.first().map(TcpListener::local_addr).transpose()?;
        let last = sockets.last().map(TcpListener::local_addr).transpose()?;
        let other = last.filter(|_| last != first);
        self.bound = first.map(|first| Named { first, other });
        for socket in sockets {
            self.numbers.insert(socket.local_addr()?.port());
            let socket = tokio::net::TcpListener::from_std(socket)?;
            let workers = self.workers.clone();
            accepting.spawn(listener::run(
                self.shared.clone(),
                socket,
                workers,
                (protocol, false),
            ));
        }
        Ok(accepting)
    }

    /// Moves the port whenever the wanted address changes, until the task is dropped.
    pub async fn run(mut self) {
        let shared = self.shared.clone();
        let mut wanted = shared.client_port.subscribe();
        loop {
            let listen = wanted.borrow_and_update().clone();
            match listen {
                listen if listen == self.here => {}
                None => self.close().await,
                Some(listen) => tokio::select! {
                    address = look_up(listen.clone()) => self.move_to(listen, address).await,
                    // The name may never be found.
                    Ok(()) = wanted.changed() => continue,
                },
            }
            if wanted.changed().await.is_err() {
                return;
            }
        }
    }

    /// Closes the port and its connections, because the ensemble's configuration has no address for clients any more.
    async fn close(&mut self) {
        info!(
            "stopped serving clients at the client port: the new configuration has none for this server"
        );
        self.accepting.shutdown().await;
        self.here = None;
        remove_port_file_soon(self.shared.config.clone()).await;
        for client in self.shared.clients.all() {
            if client
                .local_port()
                .is_none_or(|it| self.numbers.contains(&it))
            {
                client.wire().conn.close(CloseReason::NotServing);
                client.send_now();
            }
        }
    }

    /// Moves the port. Open connections stay.
    async fn move_to(&mut self, wanted: Listen, address: Named) {
        let is_same = |here: &Listen| match wanted.is_every_address() {
            true => here.port == wanted.port && here.is_every_address(),
            false => self.bound == Some(address),
        };
        if self.here.as_ref().is_some_and(is_same) {
            self.here = Some(wanted);
            return;
        }
        // Two sockets of the same port may be in each other's way.
        let before = self.here.take_if(|here| here.port == wanted.port);
        if before.is_some() {
            self.accepting.shutdown().await;
        }
        match self.listen(address).await {
            Ok(address) => {
                info!("clients are now served at {address}");
                self.here = Some(wanted);
            }
            Err(why) => {
                error!(
                    "cannot serve clients at {wanted}, as the new configuration says: {why}; \
                     reconfigure again or restart this server to retry"
                );
                if let Some((before, bound)) = before.zip(self.bound) {
                    match self.listen(every_address(&before).unwrap_or(bound)).await {
                        Ok(_) => self.here = Some(before),
                        Err(why) => error!("cannot listen on {before} again: {why}"),
                    }
                }
            }
        }
    }

    async fn listen(&mut self, named: Named) -> io::Result<SocketAddr> {
        let sockets = listener::bind_named(named)?;
        let sockets = listener::listen(sockets, self.shared.config.clients.backlog)?;
        let address = sockets.first().map(TcpListener::local_addr);
        let address = address.unwrap_or_else(|| Err(io::Error::other("there is no socket")))?;
        self.accepting = self.accept(sockets)?;
        let config = self.shared.config.clone();
        // The disk may hang, and this thread runs the timers.
        let _ = tokio::task::spawn_blocking(move || write_port_file(&config, address)).await;
        Ok(address)
    }
}

/// The protocol of the ports that are not for TLS alone.
pub fn protocol(clients: &Clients) -> Protocol {
    match &clients.secure {
        Some(secure) if secure.is_unified => Protocol::Either,
        // Opens no port without TLS where there is none yet.
        Some(_) if clients.listen.is_none() => Protocol::Tls,
        _ => Protocol::Plain,
    }
}

/// Looks up the address until it is found. The name servers may be down, or learn of a new name late.
async fn look_up(listen: Listen) -> Named {
    let mut is_told = false;
    loop {
        let name = listen.clone();
        let found = tokio::task::spawn_blocking(move || addresses(&name)).await;
        match found.map_err(io::Error::other).flatten() {
            Ok(address) => return address,
            Err(why) if !std::mem::replace(&mut is_told, true) => error!(
                "cannot serve clients at {listen}, as the new configuration says: {why}; check that name \
                 and the name servers. This server keeps looking it up"
            ),
            Err(_) => {}
        }
        tokio::time::sleep(LOOKUP_PAUSE).await;
    }
}

fn every_address(listen: &Listen) -> Option<Named> {
    let every = SocketAddr::from(([0, 0, 0, 0], listen.port));
    listen.is_every_address().then_some(every.into())
}

/// Looks up the first address to listen on.
///
/// # Errors
/// If the name has no address.
pub fn resolve(listen: &Listen) -> io::Result<SocketAddr> {
    Ok(addresses(listen)?.first)
}

/// Looks up the addresses to listen on.
pub(crate) fn addresses(listen: &Listen) -> io::Result<Named> {
    let host = listen.host.as_deref().unwrap_or("0.0.0.0");
    every_address(listen).map_or_else(|| Named::look_up(host, listen.port), Ok)
}

/// Warns that clients elsewhere cannot connect, because the configured name means this machine
/// itself. Debian maps a machine's own name to 127.0.1.1 in /etc/hosts.
pub fn warn_of_local_name(listen: &Listen, address: SocketAddr) {
    if let Some(name) = local_name(listen, address.ip()) {
        let address = address.ip();
        warn!(
            "only clients on this machine can connect: they are served at {name}, which is {address} \
             here. Remove the name from that line of /etc/hosts, or serve them at every address \
             (without clientPortAddress)"
        );
    }
}

fn local_name(listen: &Listen, address: IpAddr) -> Option<&str> {
    let name = listen.host.as_deref()?;
    let is_meant = name == "localhost" || name.parse::<IpAddr>().is_ok();
    (address.is_loopback() && !is_meant).then_some(name)
}

/// Like [`remove_port_file`], but waits a second at most for a disk that hangs.
pub(crate) async fn remove_port_file_soon(config: Arc<Config>) {
    let removal = tokio::task::spawn_blocking(move || remove_port_file(&config));
    // The next start replaces a file that is left.
    let _ = tokio::time::timeout(Duration::from_secs(1), removal).await;
}

/// Writes the client port into a file.
pub fn write_port_file(config: &Config, address: SocketAddr) {
    let path = port_file(config);
    // A waiting script must not find an empty file.
    let unfinished = path.with_extension("port.tmp");
    let written = std::fs::write(&unfinished, format!("{}\n", address.port()));
    if let Err(error) = written.and_then(|()| std::fs::rename(&unfinished, &path)) {
        warn!(
            "cannot write the client port to {}: {error}",
            path.display()
        );
    }
}

/// Removes that file, because nobody can connect any more.
pub fn remove_port_file(config: &Config) {
    // Best effort: the next start removes it, too.
    let _ = std::fs::remove_file(port_file(config));
}

fn port_file(config: &Config) -> PathBuf {
    config.storage.data_dir.join(PORT_FILE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_a_loopback_address_are_found() {
        for (host, address, expected) in [
            (Some("zk1"), [127, 0, 1, 1], Some("zk1")),
            (Some("zk1"), [10, 0, 0, 1], None),
            (Some("localhost"), [127, 0, 0, 1], None),
            (Some("127.0.0.1"), [127, 0, 0, 1], None),
            (None, [127, 0, 0, 1], None),
        ] {
            let listen = Listen {
                host: host.map(str::to_owned),
                port: 2181,
            };
            assert_eq!(local_name(&listen, address.into()), expected, "{host:?}");
        }
    }
}
