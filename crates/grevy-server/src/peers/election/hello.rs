//! The start of an election connection: the server that dials identifies itself. Source:
//! `QuorumCnxManager.startConnection`, `receiveConnection`.

use super::Context;
use super::stream::Connection;
use crate::peers::connect;
use crate::peers::reach::Addresses;
use crate::peers::secure::Security;
use grevy_proto::election::Hello;
use std::fmt;
use std::io;
use std::time::Duration;
use tokio::net::TcpStream;

/// Connects and identifies this server. The other end does not reply. `host`: the one in the other server's principal.
pub(super) async fn dial(
    context: &Context,
    host: &str,
    addresses: &Addresses,
) -> io::Result<Connection> {
    let settings = &context.settings;
    context.security.prepare(host).await?;
    let stream = connect::connect_to_any(addresses, settings.connect_timeout).await?;
    context.set_options(&stream)?;
    let hello = Hello {
        server: settings.me,
        addresses: context.own_addresses.read().clone(),
    };
    let hello = match settings.several_addresses {
        true => hello.encode_v2(),
        false => hello.encode_v1(),
    };
    let introduce = async {
        let mut wire = context.security.dialled(stream).await?;
        wire.writer.write_all(&hello).await?;
        context.security.log_in(&mut wire, host).await?;
        Ok(Connection {
            wire,
            received: Vec::new(),
        })
    };
    let introduced = tokio::time::timeout(settings.hello_timeout, introduce).await;
    introduced.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, Unanswered))?
}

/// The other server's port is open, but the handshake of TLS or SASL got no answer.
#[derive(Debug)]
pub(super) struct Unanswered;

impl fmt::Display for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the handshake timed out; the server may still be loading its data")
    }
}

impl std::error::Error for Unanswered {}

/// Reads who calls, within `limit` in all. `None`: the other end only checked whether the port is
/// open.
pub(super) async fn read(
    security: &Security,
    stream: TcpStream,
    limit: Duration,
) -> io::Result<Option<(Hello, Connection)>> {
    let read = async {
        let mut wire = security.accepted(stream).await?;
        let mut known = 0;
        loop {
            let received = wire.peek(known + 1).await?;
            let parsed = Hello::parse(received)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            if let Some((hello, used)) = parsed {
                wire.take(used);
                security.accept_login(&mut wire).await?;
                let received = Vec::new();
                return Ok(Some((hello, Connection { wire, received })));
            }
            if received.is_empty() {
                return Ok(None);
            }
            if received.len() == known {
                return Err(io::Error::other(
                    "it ended before the server identified itself",
                ));
            }
            known = received.len();
        }
    };
    let read = tokio::time::timeout(limit, read).await;
    read.map_err(|_| security.too_late("syncLimit"))?
}
