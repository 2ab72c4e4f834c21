//! TLS on a connection. The session lies beside the connection and is used under the same lock, by
//! the thread that sends or receives.

use super::serve::State;
use super::{Client, Sent, Serve, pieces};
use crate::certificates;
use crate::clients::shared::Shared;
use crate::records;
use grevy_node::Time;
use grevy_node::connection::OutputBuffer;
use grevy_proto::Id;
use grevy_tls::Certificate;
use grevy_tls::rustls::{self, CertificateError, Connection, ServerConnection};
use rustix::net::RecvFlags;
use std::cell::RefCell;
use std::fmt;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::net::TcpStream;

/// The first byte of a TLS connection. Requests begin with zero, and four-letter words with letters.
const HANDSHAKE: u8 = 0x16;
/// Most encrypted bytes that wait for the socket, beside the output that is not encrypted yet.
const BUFFER: usize = 64 << 10;
/// Replaces [`BUFFER`] while memory is short. Events are shared among their watchers until they are encrypted.
const SMALL_BUFFER: usize = 8 << 10;

thread_local! {
    /// A worker's buffer for decrypted bytes, so that idle connections hold none.
    static PLAIN: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The protocol that a port expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// Requests without TLS.
    Plain,
    /// TLS alone.
    Tls,
    /// One or the other. The first byte tells.
    Either,
}

/// A TLS session.
#[derive(Debug)]
pub struct Session {
    connection: Connection,
    /// Present during the handshake.
    handshake: Option<Handshake>,
    /// Number of bytes that were last encrypted together. All earlier ones are sent.
    encrypted: usize,
    /// Whether the client sends nothing more.
    has_ended: bool,
}

/// Counts a handshake for as long as it lasts.
struct Handshake(Arc<Shared>);

impl Handshake {
    fn begin(shared: Arc<Shared>) -> Self {
        shared.handshakes.fetch_add(1, Ordering::Relaxed);
        Self(shared)
    }
}

impl fmt::Debug for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handshake")
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        self.0.handshakes.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The result of received bytes.
struct Received {
    /// Whether the handshake was completed by these bytes.
    is_new: bool,
    /// Whether the client sends nothing more.
    has_ended: bool,
}

impl Session {
    fn new(config: Arc<rustls::ServerConfig>, shared: Arc<Shared>) -> Result<Self, rustls::Error> {
        Ok(Self {
            connection: ServerConnection::new(config)?.into(),
            encrypted: 0,
            handshake: Some(Handshake::begin(shared)),
            has_ended: false,
        })
    }

    /// Whether encrypted bytes wait to be sent.
    pub fn has_output(&self) -> bool {
        self.connection.wants_write()
    }

    /// Memory that unsent output takes up, roughly.
    pub fn held(&self) -> usize {
        if self.has_output() { self.encrypted } else { 0 }
    }

    /// Has less output encrypted at a time while memory `is_short`.
    pub(super) fn save_memory(&mut self, is_short: bool) {
        let limit = if is_short { SMALL_BUFFER } else { BUFFER };
        self.connection.set_buffer_limit(Some(limit));
    }

    /// Decrypts received bytes and appends them to `plain`.
    fn receive(&mut self, bytes: &[u8], plain: &mut Vec<u8>) -> Result<Received, rustls::Error> {
        let received = records::receive(&mut self.connection, bytes, plain);
        let is_over = received.is_err() || !self.connection.is_handshaking();
        let is_new = is_over && self.handshake.take().is_some();
        self.has_ended |= received == Ok(true);
        received.map(|has_ended| Received { is_new, has_ended })
    }

    /// Encrypts `output` from `sent` on, and sends. Moves `sent` past all that is encrypted, as
    /// [`pieces::write`] does.
    pub(super) fn send(
        &mut self,
        socket: &TcpStream,
        output: &mut OutputBuffer,
        sent: &mut usize,
    ) -> io::Result<Sent> {
        loop {
            match records::send(&mut self.connection, socket) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::Some),
                Err(error) => return Err(error),
            }
            // Without a finished handshake, there is nobody to answer.
            if self.connection.is_handshaking() || *sent >= output.len() {
                return Ok(Sent::All);
            }
            self.encrypted = pieces::write(output, sent, |it| {
                self.connection.writer().write_vectored(it)
            })?;
        }
    }

    /// Tells the client that nothing more comes.
    pub fn end(&mut self, socket: &TcpStream) {
        self.connection.send_close_notify();
        // The end of the stream follows, so that a full socket does no harm.
        let _ = records::send(&mut self.connection, socket);
    }

    /// Whether the client's certificate is for this address, or the client has shown none.
    fn is_from(&self, address: IpAddr) -> bool {
        let shown = self.connection.peer_certificates().and_then(<[_]>::first);
        let address = address.to_canonical().to_string();
        shown.is_none_or(|shown| {
            Certificate::parse(shown).is_some_and(|certificate| certificate.is_for_host(&address))
        })
    }

    /// The client's identities by its certificate, if it has shown one.
    fn ids(&self, super_user: Option<&str>) -> Vec<Id> {
        let certificates = self.connection.peer_certificates().unwrap_or_default();
        certificates::ids(certificates, super_user)
    }
}

impl Serve {
    /// Handles bytes that came to a port with TLS.
    pub(super) fn take_with_tls(&mut self, bytes: &[u8], now: Time) -> io::Result<()> {
        let client = self.client.clone();
        let is_first = self.state == State::Fresh && self.unhandled.is_none();
        let mut wire = client.wire();
        if wire.tls.is_none() {
            if is_first && bytes.first() == Some(&HANDSHAKE) {
                let tls = client
                    .shared
                    .tls
                    .as_ref()
                    .ok_or(io::ErrorKind::NotConnected)?;
                let session =
                    Session::new(tls.server(), client.shared.clone()).map_err(io::Error::other)?;
                wire.tls = Some(Box::new(session));
            } else {
                drop(wire);
                if client.protocol == Protocol::Either {
                    return self.take(bytes, now);
                }
                client.tell_missing_tls();
                self.state = State::Answered;
                return Ok(());
            }
        }
        PLAIN.with_borrow_mut(|plain| {
            plain.clear();
            let Some(session) = &mut wire.tls else {
                return Ok(());
            };
            match session.receive(bytes, plain) {
                Ok(received) => {
                    if received.is_new {
                        let secure = client.shared.config.clients.secure.as_ref();
                        if secure.is_some_and(|it| it.checks_clients)
                            && !session.is_from(client.peer.ip())
                        {
                            drop(wire);
                            client.tell_wrong_address();
                            self.state = State::Answered;
                            return Ok(());
                        }
                        let super_user = secure.and_then(|secure| secure.super_user.as_deref());
                        let ids = session.ids(super_user);
                        wire.conn.identify(ids);
                    }
                    drop(wire);
                    if !plain.is_empty() {
                        self.take(plain, now)?;
                    }
                    // Requests that wait are handled first, and a four-letter word is answered.
                    match received.has_ended && self.state == State::Fresh {
                        true => Err(io::ErrorKind::UnexpectedEof.into()),
                        false => Ok(()),
                    }
                }
                Err(error) => {
                    // The reason is sent to the client, and nothing after it.
                    drop(wire);
                    client.tell_tls_failure(&error);
                    self.state = State::Answered;
                    Ok(())
                }
            }
        })
    }
}

impl Client {
    /// Whether the client has said in TLS that it sends nothing more.
    pub(super) fn has_ended_tls(&self) -> bool {
        self.protocol != Protocol::Plain && self.wire().tls.as_ref().is_some_and(|it| it.has_ended)
    }

    /// Whether bytes wait in the socket that belong to a TLS handshake.
    pub(super) fn has_handshake_to_do(&self) -> bool {
        if self.protocol == Protocol::Plain {
            return false;
        }
        let wire = self.wire();
        let is_handshaking = wire.tls.as_ref().map(|it| it.connection.is_handshaking());
        drop(wire);
        let mut first = [0];
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        is_handshaking != Some(false)
            && rustix::net::recv(&self.socket, &mut first, flags).is_ok_and(|(len, _)| len > 0)
            && (is_handshaking.is_some() || first == [HANDSHAKE])
    }

    fn tell_missing_tls(&self) {
        let peer = self.peer;
        self.shared.refusals.tell(
            Some(peer.ip()),
            "data without TLS",
            format_args!(
                "data without TLS came to secureClientPort from {peer}; turn TLS on in that \
                 client, or have it connect to clientPort"
            ),
        );
    }

    fn tell_wrong_address(&self) {
        self.shared.metrics.failed_handshakes.add(1);
        self.shared.auth_failures.add(1);
        let peer = self.peer;
        self.shared.refusals.tell(
            Some(peer.ip()),
            "a certificate for another address",
            format_args!(
                "the certificate of the client at {peer} is not for this address; give that client \
                 a certificate with its address, or set ssl.clientHostnameVerification=false"
            ),
        );
    }

    fn tell_tls_failure(&self, error: &rustls::Error) {
        self.shared.metrics.failed_handshakes.add(1);
        self.shared.auth_failures.add(1);
        let peer = self.peer;
        let advice = advice(error);
        // Another reason has another step that helps, and a log line of its own.
        self.shared.refusals.tell(
            Some(peer.ip()),
            advice,
            format_args!("TLS with {peer} failed: {error}; {advice}"),
        );
    }
}

/// The step that helps after a failed handshake.
fn advice(error: &rustls::Error) -> &'static str {
    use rustls::Error as E;
    match error {
        E::NoCertificatesPresented => {
            "give that client a key store, or set ssl.clientAuth=want to serve clients without a \
             certificate"
        }
        E::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "add the certificate of its authority to the file in ssl.trustStore.location, or give \
             that client another certificate"
        }
        E::InvalidCertificate(
            CertificateError::ExpiredContext { .. } | CertificateError::Expired,
        ) => "renew that client's certificate",
        E::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => "check the clocks of that client and of this server",
        E::InvalidCertificate(CertificateError::Revoked) => {
            "the authority has revoked that client's certificate; give the client a new one"
        }
        E::InvalidCertificate(CertificateError::UnknownRevocationStatus) => {
            "the list of revoked certificates is being fetched, and the client will connect again. If \
             it stays refused, its certificate names no list that can be used (ssl.crl)"
        }
        E::InvalidCertificate(_) => "give that client another certificate",
        E::AlertReceived(_) => {
            "that client refuses this server, mostly because it does not trust the authority of \
             the certificate in ssl.keyStore.location, or expects another host name there"
        }
        E::PeerIncompatible(_) => {
            "that client needs a protocol or cipher suite that this server does not have; check \
             ssl.enabledProtocols and ssl.ciphersuites at both ends"
        }
        _ => "find the program at that address",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_of_the_future_are_a_matter_of_clocks() {
        let early = rustls::Error::InvalidCertificate(CertificateError::NotValidYet);
        assert!(advice(&early).contains("clocks"));
    }
}
