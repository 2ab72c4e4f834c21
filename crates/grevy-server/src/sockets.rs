//! Sockets that listen, for clients, other servers and the admin server.

use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

/// Connections that may wait to be accepted at ports that are not for clients.
const BACKLOG: i32 = 128;

/// Binds a port on every address of this machine, IPv4 and IPv6, as the JVM does for `0.0.0.0`.
pub fn everywhere<T>(port: u16, bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    // This takes IPv4 as well, if the machine has IPv6 at all.
    match bind((Ipv6Addr::UNSPECIFIED, port).into()) {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            bind((Ipv4Addr::UNSPECIFIED, port).into())
        }
        other => other,
    }
}

/// The address as its owner knows it. Sockets for both IPv4 and IPv6 report IPv4 addresses in the
/// form of IPv6.
pub fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Binds a port. `shared`: other sockets of this server may have the same port.
pub fn open(address: SocketAddr, shared: bool) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // Give a restarted server its port back at once.
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(shared)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Listens at a port that is not for clients, and thus has few connections.
pub fn listen_at(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = open(address, false)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Whether the error of an attempt to accept concerns only that connection.
pub fn is_about_one_connection(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::Interrupted
    )
}

/// Lets a socket take no more output while so many `bytes` wait there. After a refusal, and beyond Linux, the system's own limit holds.
pub(crate) fn limit_output(socket: &tokio::net::TcpStream, bytes: u32) {
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(socket).set_tcp_notsent_lowat(bytes);
    #[cfg(not(target_os = "linux"))]
    let _ = (socket, bytes);
}
