//! Sockets that listen, for clients, other servers and the admin server, and connections of threads that may wait.

use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs as _};
use std::time::Duration;
use tracing::warn;

/// Connections that may wait to be accepted at ports that are not for clients.
const BACKLOG: i32 = 128;
/// Most shares into which the time to connect is divided. Further addresses get as much.
const MOST_SHARES: usize = 4;

/// Connects to the first address that answers. Each one gets a share of the `time`, because the first may be silent.
pub(crate) fn connect(addresses: &[SocketAddr], time: Duration) -> io::Result<TcpStream> {
    let share = time / addresses.len().clamp(1, MOST_SHARES) as u32;
    let mut result = Err(io::Error::other("the name has no address"));
    for address in addresses {
        result = result.or_else(|_| TcpStream::connect_timeout(address, share));
    }
    result
}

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

/// The addresses of a name to listen on. The system prefers IPv6 and Java prefers IPv4, so callers may come to either.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Named {
    /// The address that the system prefers.
    pub first: SocketAddr,
    /// The first address of the other kind.
    pub other: Option<SocketAddr>,
}

impl From<SocketAddr> for Named {
    fn from(first: SocketAddr) -> Self {
        Self { first, other: None }
    }
}

impl Named {
    pub fn look_up(host: &str, port: u16) -> io::Result<Self> {
        let mut found = (host, port).to_socket_addrs()?;
        let none = || io::Error::other("the name has no address");
        let first = found.next().ok_or_else(none)?;
        // The system would choose another port for each address.
        let other = found.find(|it| it.is_ipv4() != first.is_ipv4() && port != 0);
        Ok(Self { first, other })
    }

    /// Binds both addresses. One is enough, unless another program has the first.
    pub fn bind<T>(
        &self,
        bind: impl Fn(SocketAddr) -> io::Result<T>,
    ) -> io::Result<(T, Option<T>)> {
        let first = bind(self.first);
        let is_taken = first
            .as_ref()
            .is_err_and(|it| it.kind() == io::ErrorKind::AddrInUse);
        let Some(address) = self.other.filter(|_| !is_taken) else {
            return Ok((first?, None));
        };
        match (first, bind(address)) {
            (Ok(first), Ok(other)) => Ok((first, Some(other))),
            (Ok(only), Err(error)) => {
                warn_of_closed(address, &error);
                Ok((only, None))
            }
            (Err(error), Ok(only)) => {
                warn_of_closed(self.first, &error);
                Ok((only, None))
            }
            (Err(error), Err(_)) => Err(error),
        }
    }
}

fn warn_of_closed(address: SocketAddr, error: &io::Error) {
    // `localhost` has this address even on machines without IPv6.
    if address.ip() != Ipv6Addr::LOCALHOST || error.kind() == io::ErrorKind::AddrInUse {
        warn!(
            "cannot listen on {address}: {error}; only the name's other address is served. If both are needed, correct that and restart"
        );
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

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn one_address_of_a_name_is_enough_unless_the_first_is_taken() {
        use io::ErrorKind::{AddrInUse, AddrNotAvailable};
        let [first, other] = ["[::1]:1", "127.0.0.1:1"].map(|it| it.parse().unwrap());
        let named = Named {
            first,
            other: Some(other),
        };
        for (refused, kind, expected) in [
            (&[][..], AddrInUse, Ok((first, Some(other)))),
            (&[other], AddrInUse, Ok((first, None))),
            (&[first], AddrNotAvailable, Ok((other, None))),
            (&[first], AddrInUse, Err(AddrInUse)),
            (&[first, other], AddrNotAvailable, Err(AddrNotAvailable)),
        ] {
            let bound = named.bind(|it| {
                if refused.contains(&it) {
                    Err(kind.into())
                } else {
                    Ok(it)
                }
            });
            assert_eq!(bound.map_err(|it| it.kind()), expected);
        }
    }

    #[test]
    fn a_silent_first_address_leaves_time_for_the_second() {
        // Linux drops further attempts while the queue of a listener is full.
        let full = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        socket2::SockRef::from(&full).listen(0).unwrap();
        let _queued = TcpStream::connect(full.local_addr().unwrap()).unwrap();
        let open = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let places = [&full, &open].map(|it| it.local_addr().unwrap());
        let stream = connect(&places, Duration::from_secs(1)).unwrap();
        assert_eq!(stream.peer_addr().unwrap(), places[1]);
    }
}
