//! Accepting connections and giving each to a worker.

use crate::clients::client::Protocol;
use crate::clients::entrance::Entrance;
use crate::clients::shared::Shared;
use crate::clients::workers::Accepted;
use crate::open_files;
use crate::sockets::{Named, canonical, everywhere, is_about_one_connection, open};
use rustix::process::{Resource, getrlimit, setrlimit};
use socket2::Socket;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedSender;
use tracing::warn;

/// Number of sockets that share the client port. The system limits how many connections may wait at
/// each, usually to 4096. Four sockets have room for a burst of ten thousand clients.
const SOCKETS: usize = 4;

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

/// Like [`bind`], for the addresses of a name.
pub(crate) fn bind_named(named: Named) -> io::Result<Vec<Socket>> {
    let (mut sockets, other) = named.bind(|address| bind(address).map_err(|(_, error)| error))?;
    sockets.extend(other.into_iter().flatten());
    Ok(sockets)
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

/// Accepts connections until the task is dropped, and hands them to the workers in turn. Workers do
/// the rest of the work: in a burst, the queue of waiting connections must not overflow, or clients
/// have to try again. A port has a protocol, and may promise linearizable reads.
pub async fn run(
    shared: Arc<Shared>,
    listener: TcpListener,
    workers: Vec<UnboundedSender<Accepted>>,
    (protocol, is_linearizable): (Protocol, bool),
) {
    let mut entrance = Entrance::new(shared.clone(), workers, protocol, is_linearizable);
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => entrance.receive(stream, canonical(peer)),
            Err(error) if is_about_one_connection(&error) => {}
            Err(error) => {
                // Usually, no file descriptors are left. Waiting clients are served when some are
                // free.
                let line = format!("cannot accept connections: {error}; {}", open_files::ADVICE);
                shared.refusals.remind("cannot accept", line);
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
        }
    }
}
