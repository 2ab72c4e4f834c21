//! Accepting connections and giving each to a worker.

use crate::clients::client::Protocol;
use crate::clients::shared::Shared;
use crate::clients::workers::Accepted;
use crate::sockets::{canonical, everywhere, is_about_one_connection, open};
use crate::threads::FILES_PER_WORKER;
use rustix::process::{Resource, getrlimit, setrlimit};
use socket2::Socket;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedSender;
use tracing::{info, warn};

/// Number of sockets that share the client port. The system limits how many connections may wait at
/// each, usually to 4096. Four sockets have room for a burst of ten thousand clients.
const SOCKETS: usize = 4;
/// Open files reserved for the log, snapshots, other servers and the admin server. If the log
/// cannot open its next file, the server fails.
const NOT_FOR_CLIENTS: u64 = 256;

/// Binds a port without listening yet: until then, clients are refused and try another server.
pub fn bind(address: SocketAddr) -> Result<Vec<Socket>, (SocketAddr, io::Error)> {
    let bind = |address| -> io::Result<Vec<Socket>> {
        // Sockets that share a port would share it with another server's, too. A first socket that
        // does not share finds out whether there is one.
        let first = open(address, false)?.local_addr()?;
        let taken = first.as_socket().unwrap_or(address);
        (0..SOCKETS).map(|_| open(taken, true)).collect()
    };
    let bound = match address.ip().is_unspecified() {
        true => everywhere(address.port(), bind),
        false => bind(address),
    };
    bound.map_err(|error| (address, error))
}

/// Starts to listen; `backlog` connections may wait at each socket.
pub fn listen(sockets: Vec<Socket>, backlog: u32) -> io::Result<Vec<std::net::TcpListener>> {
    let backlog = i32::try_from(backlog).unwrap_or(i32::MAX);
    let listen = |socket: Socket| {
        socket.listen(backlog)?;
        Ok(socket.into())
    };
    sockets.into_iter().map(listen).collect()
}

/// Lets this process open as many files as the system allows. Each connection is one, and the usual
/// limit of 1024 is far below what a server can serve.
pub fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        warn!(
            "cannot raise the limit of open files, which bounds the number of clients: {error}; raise \
             it for this service (LimitNOFILE, ulimit -n)"
        );
    }
}

/// Number of clients for which there is room in a process that may open `files`, and has so many `workers`.
fn room_for_clients(files: Option<u64>, workers: usize) -> usize {
    let Some(files) = files else {
        return usize::MAX;
    };
    // The reserve includes the files of the first two workers.
    let reserved = NOT_FOR_CLIENTS + workers.saturating_sub(2) as u64 * FILES_PER_WORKER;
    let room = files - reserved.min(files / 2);
    usize::try_from(room).unwrap_or(usize::MAX)
}

/// Accepts connections until the task is dropped, and hands them to the workers in turn. Workers do
/// the rest of the work: in a burst, the queue of waiting connections must not overflow, or clients
/// have to try again. A port has a protocol, and may promise linearizable reads.
pub async fn run(
    shared: Arc<Shared>,
    listener: TcpListener,
    workers: Vec<UnboundedSender<Accepted>>,
    (protocol, is_linearizable): (Protocol, bool),
) {
    let mut turn = 0;
    let room = room_for_clients(getrlimit(Resource::Nofile).current, workers.len());
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let peer = canonical(peer);
                let worker = &workers[turn % workers.len()];
                let port = (protocol, is_linearizable);
                turn = turn.wrapping_add(1);
                if let Some(ReachedLimit { from, limit, line }) = full(&shared, peer, room) {
                    shared.metrics.connections_rejected.add(1);
                    shared.refusals.tell(from, limit, line);
                    shared.clients.want_place(from);
                } else if let Err(error) = admit(&shared, stream, peer, worker, port) {
                    shared.metrics.connections_rejected.add(1);
                    info!(%peer, "connection refused: {error}");
                }
            }
            Err(error) if is_about_one_connection(&error) => {}
            Err(error) => {
                // Usually, no file descriptors are left. Waiting clients are served when some are
                // free.
                let line = format!(
                    "cannot accept connections: {error}; raise the limit of open files \
                     (LimitNOFILE, ulimit -n)"
                );
                shared.refusals.tell(None, "cannot accept", line);
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
        }
    }
}

/// A limit that leaves no room for one more connection.
struct ReachedLimit {
    /// The address to which the limit applies; `None` for all.
    from: Option<IpAddr>,
    limit: &'static str,
    line: String,
}

/// Looks for a limit that a connection from `peer` would exceed.
fn full(shared: &Shared, peer: SocketAddr, room: usize) -> Option<ReachedLimit> {
    let limits = &shared.config.clients;
    let address = peer.ip();
    let is_reached = |limit: &u32, count: usize| count >= *limit as usize;
    let here = shared.clients.from_address(address);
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
    let total = shared.clients.present();
    if let Some(limit) = limits.total_limit.filter(|l| is_reached(l, total)) {
        return Some(ReachedLimit {
            from: None,
            limit: "maxCnxns",
            line: format!(
                "Too many connections: {limit} are open, as many as maxCnxns allows; refused {address}"
            ),
        });
    }
    (total >= room).then(|| ReachedLimit {
        from: None,
        limit: "limit of open files",
        line: format!(
            "Too many connections: {total} are open, as many as the limit of open files has room \
             for; raise it (ulimit -n, LimitNOFILE); refused {address}"
        ),
    })
}

fn admit(
    shared: &Arc<Shared>,
    stream: TcpStream,
    peer: SocketAddr,
    worker: &UnboundedSender<Accepted>,
    (protocol, is_linearizable): (Protocol, bool),
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    if shared.config.clients.keep_alive {
        socket2::SockRef::from(&stream).set_keepalive(true)?;
    }
    let stream = stream.into_std()?;
    let ids = shared.clients.arrive(peer.ip());
    // Sending cannot fail: the workers end only after the listener.
    let _ = worker.send(Accepted {
        stream,
        peer,
        ids,
        protocol,
        is_linearizable,
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_files_to_the_rest_of_the_server() {
        assert_eq!(room_for_clients(None, 2), usize::MAX);
        assert_eq!(room_for_clients(Some(4096), 2), 4096 - 256);
        assert_eq!(room_for_clients(Some(4096), 62), 4096 - 256 - 240);
        assert_eq!(room_for_clients(Some(100), 2), 50);
    }
}
