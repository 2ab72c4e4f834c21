//! TLS for the load. The address alone tells whether a server expects TLS there.

use crate::failure::{Failure, Result};
use rustls::client::Resumption;
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, RwLock};
use std::time::Duration;

/// The address with TLS, if there is one.
static SECURED: RwLock<Option<(SocketAddr, Arc<ClientConfig>)>> = RwLock::new(None);

/// Has all later connections to `server` use TLS and trust `certificate`. Each does a whole handshake.
pub fn expect_at(server: SocketAddr, certificate: CertificateDer<'static>) -> Result<()> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate)?;
    #[expect(deprecated, reason = "ring builds without further tools")]
    let mut config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    let mut secured = SECURED
        .write()
        .map_err(|_| Failure::new("a thread failed"))?;
    *secured = Some((server, Arc::new(config)));
    Ok(())
}

/// Starts TLS on a connection to `server`, if that expects TLS.
pub(super) fn begin(server: SocketAddr) -> Result<Option<Box<ClientConnection>>> {
    let secured = SECURED
        .read()
        .map_err(|_| Failure::new("a thread failed"))?;
    let Some((_, config)) = secured.as_ref().filter(|(address, _)| *address == server) else {
        return Ok(None);
    };
    let name = ServerName::from(server.ip());
    let mut tls = ClientConnection::new(config.clone(), name)?;
    tls.set_buffer_limit(None);
    Ok(Some(Box::new(tls)))
}

/// Does `count` handshakes, each on a connection of its own. Several at a time, because each waits
/// for delayed acknowledgements.
pub fn shake_hands(server: SocketAddr, count: usize) -> Result<()> {
    const THREADS: usize = 20;
    std::thread::scope(|scope| {
        let share = || (0..count / THREADS).try_for_each(|_| shake_hands_once(server));
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(share)).collect();
        let join = |thread: std::thread::ScopedJoinHandle<'_, Result<()>>| {
            thread.join().map_err(|_| Failure::new("a thread failed"))?
        };
        threads.into_iter().try_for_each(join)
    })
}

fn shake_hands_once(server: SocketAddr) -> Result<()> {
    let mut socket = TcpStream::connect(server)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(Duration::from_secs(30)))?;
    let mut tls = begin(server)?.ok_or_else(|| Failure::new("the server expects no TLS"))?;
    while tls.is_handshaking() {
        tls.complete_io(&mut socket)?;
    }
    tls.send_close_notify();
    while tls.wants_write() {
        tls.write_tls(&mut socket)?;
    }
    Ok(())
}

/// Sends what TLS has to send. Returns true if the socket is full and bytes are left.
pub(super) fn flush(tls: &mut ClientConnection, socket: &mut TcpStream) -> Result<bool> {
    while tls.wants_write() {
        match tls.write_tls(socket) {
            Ok(0) => return Err(Failure::new("the socket accepts no more bytes")),
            Ok(_) => {}
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::NotConnected
                ) =>
            {
                return Ok(true);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(false)
}

/// Reads once from the socket, and returns the number of decrypted bytes in `into`.
pub(super) fn receive(
    tls: &mut ClientConnection,
    socket: &mut TcpStream,
    into: &mut [u8],
) -> std::io::Result<usize> {
    if tls.read_tls(socket)? == 0 {
        return Ok(0);
    }
    tls.process_new_packets().map_err(std::io::Error::other)?;
    flush(tls, socket).map_err(|error| std::io::Error::other(error.to_string()))?;
    tls.reader().read(into)
}

/// Encrypts bytes, which [`flush`] sends.
pub(super) fn seal(tls: &mut ClientConnection, bytes: &[u8]) -> Result<()> {
    Ok(tls.writer().write_all(bytes)?)
}
