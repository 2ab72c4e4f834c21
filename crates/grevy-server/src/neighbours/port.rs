//! A port of another server, which answers one request on each connection.

use crate::sockets;
use grevy_proto::HostPort;
use std::fmt;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

/// Longest time for the answer of one server.
const PATIENCE: Duration = Duration::from_secs(1);

/// A port whose host was looked up, so that requests wait for no name server.
#[derive(Debug)]
pub(super) struct Port {
    name: HostPort,
    addresses: Vec<SocketAddr>,
}

impl Port {
    /// Looks up the host, which can take many seconds.
    ///
    /// # Errors
    /// The name, with the reason why it has no address.
    pub(super) fn find(name: HostPort) -> Result<Self, String> {
        let found = (&*name.host, name.port).to_socket_addrs();
        let addresses = found.map_err(|error| format!("{name}: {error}"))?.collect();
        Ok(Self { name, addresses })
    }

    /// Sends a request, and returns up to `longest` bytes of the answer.
    pub(super) fn exchange(&self, request: &[u8], longest: u64) -> io::Result<String> {
        let mut stream = sockets::connect(&self.addresses, PATIENCE)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_write_timeout(Some(PATIENCE))?;
        stream.write_all(request)?;
        let mut answer = Vec::new();
        let read = stream.take(longest).read_to_end(&mut answer);
        // The system's own text speaks of a resource that is unavailable.
        read.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => {
                let text = format!("no answer within {} s", PATIENCE.as_secs());
                io::Error::new(io::ErrorKind::TimedOut, text)
            }
            _ => error,
        })?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frozen_server_is_said_not_to_answer() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = silent.local_addr().unwrap().to_string().parse().unwrap();
        let error = Port::find(address).unwrap().exchange(b"srvr", 100);
        assert_eq!(error.unwrap_err().to_string(), "no answer within 1 s");
    }
}
