//! TLS on a connection. The session lies beside the connection and is used under the same lock, by
//! the thread that sends or receives. Only the [handshake](super::handshake) is done elsewhere.

use super::handshake::Step;
use super::serve::State;
use super::{Client, SENT_AT_ONCE, Sent, Serve, pieces};
use crate::certificates;
use crate::clients::shared::Shared;
use crate::records;
use grevy_node::Time;
use grevy_node::connection::OutputBuffer;
use grevy_proto::Id;
use grevy_tls::Certificate;
use grevy_tls::rustls::{self, CertificateError, Connection, ServerConnection};
use std::cell::RefCell;
use std::fmt;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};
use tokio::net::TcpStream;

/// The first byte of a TLS connection. Requests begin with zero, and four-letter words with letters.
const HANDSHAKE: u8 = 0x16;
/// Most encrypted bytes that wait for the socket, beside the output that is not encrypted yet.
const BUFFER: usize = 64 << 10;
/// Replaces [`BUFFER`] while memory is short. Events are shared among their watchers until they are encrypted.
const SMALL_BUFFER: usize = 8 << 10;
/// Bytes within which clients finish a handshake, also with a chain of certificates.
const USUAL_HANDSHAKE: usize = 16 << 10;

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
    /// Present while the connection waits for a step of the handshake.
    pub(super) step: Option<Box<Step>>,
    /// Bytes of the handshake that `connection` may keep: unfinished messages, and the client's certificates.
    kept: usize,
    /// Number of bytes that were last encrypted together. All earlier ones are sent.
    encrypted: usize,
    /// Whether the client sends nothing more.
    has_ended: bool,
    /// The time at which the first of the client's certificates expires.
    expires: Option<SystemTime>,
    /// The time at which the client's first record was received.
    pub(super) begun: Time,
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

impl Session {
    fn new(config: Arc<rustls::ServerConfig>, shared: Arc<Shared>) -> Result<Self, rustls::Error> {
        Ok(Self {
            connection: ServerConnection::new(config)?.into(),
            encrypted: 0,
            begun: shared.clock.time(),
            handshake: Some(Handshake::begin(shared)),
            step: None,
            kept: 0,
            has_ended: false,
            expires: None,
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

    /// Memory that the client's messages of the handshake take up, roughly.
    pub(super) fn input(&self) -> usize {
        self.kept + self.step.as_ref().map_or(0, |step| step.memory())
    }

    /// Whether the handshake is neither complete nor has failed.
    pub(super) fn is_handshaking(&self) -> bool {
        self.handshake.is_some()
    }

    /// Whether the handshake waits for its client, which has sent far more than usual.
    pub(super) fn is_bloated(&self) -> bool {
        self.is_handshaking() && self.step.is_none() && self.kept > USUAL_HANDSHAKE
    }

    /// Whether the client's first message has had its answer.
    pub(super) fn has_begun(&self) -> bool {
        self.connection.protocol_version().is_some()
    }

    /// Has less output encrypted at a time while memory `is_short`.
    pub(super) fn save_memory(&mut self, is_short: bool) {
        let limit = if is_short { SMALL_BUFFER } else { BUFFER };
        self.connection.set_buffer_limit(Some(limit));
    }

    /// Decrypts received bytes and appends them to `plain`.
    pub(super) fn receive(
        &mut self,
        bytes: &[u8],
        plain: &mut Vec<u8>,
    ) -> Result<(), rustls::Error> {
        let received = records::receive(&mut self.connection, bytes, plain);
        if received.is_ok() && self.connection.is_handshaking() {
            self.kept += bytes.len();
        } else if self.handshake.take().is_some() {
            let shown = self.connection.peer_certificates().unwrap_or_default();
            self.kept = shown.iter().map(|certificate| certificate.len()).sum();
            let parsed = shown.iter().filter_map(Certificate::parse);
            self.expires = parsed.map(|certificate| certificate.expires()).min();
        }
        self.has_ended |= received?;
        Ok(())
    }

    /// Encrypts `output` from `sent` on, and sends. Moves `sent` past all that is encrypted, as
    /// [`pieces::write`] does.
    pub(super) fn send(
        &mut self,
        socket: &TcpStream,
        output: &mut OutputBuffer,
        sent: &mut usize,
    ) -> io::Result<Sent> {
        let for_later = output.len().saturating_sub(*sent + SENT_AT_ONCE);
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
            if output.len() - *sent <= for_later {
                return Ok(Sent::Share);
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

    /// Whether a further handshake with the same certificates may fail, because one of them expires within `time`.
    pub(super) fn expires_within(&self, time: Duration) -> bool {
        self.expires
            .is_some_and(|end| end <= SystemTime::now() + time)
    }

    /// Whether the client's certificate is for this address, or the client has shown none.
    pub(super) fn is_from(&self, address: IpAddr) -> bool {
        let shown = self.connection.peer_certificates().and_then(<[_]>::first);
        let address = address.to_canonical().to_string();
        shown.is_none_or(|shown| {
            Certificate::parse(shown).is_some_and(|certificate| certificate.is_for_host(&address))
        })
    }

    /// The client's identities by its certificate, if it has shown one.
    pub(super) fn ids(&self, super_user: Option<&str>) -> Vec<Id> {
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
        if let Some(session) = wire.tls.as_mut().filter(|it| it.is_handshaking()) {
            session.step = Some(Box::new(Step::Due(bytes.to_vec())));
            let has_begun = session.has_begun();
            drop(wire);
            self.begin_step(has_begun);
            return Ok(());
        }
        PLAIN.with_borrow_mut(|plain| {
            plain.clear();
            let received = wire.tls.as_mut().map(|it| it.receive(bytes, plain));
            drop(wire);
            match received {
                None | Some(Ok(())) => self.take_decrypted(plain, now),
                Some(Err(error)) => {
                    // The reason is sent to the client, and nothing after it.
                    client.tell_tls_failure(&error);
                    self.state = State::Answered;
                    Ok(())
                }
            }
        })
    }

    /// Handles the content of received records.
    pub(super) fn take_decrypted(&mut self, plain: &[u8], now: Time) -> io::Result<()> {
        if !plain.is_empty() {
            self.take(plain, now)?;
        } else if self.client.wire().held.has_input() {
            // A slow client needs longer for one record than it may stand still.
            self.account();
        }
        // Requests that wait are handled first, and a four-letter word is answered.
        match self.state == State::Fresh && self.client.has_ended_tls() {
            true => Err(io::ErrorKind::UnexpectedEof.into()),
            false => Ok(()),
        }
    }
}

impl Client {
    /// Whether the client has said in TLS that it sends nothing more.
    pub(super) fn has_ended_tls(&self) -> bool {
        self.protocol != Protocol::Plain && self.wire().tls.as_ref().is_some_and(|it| it.has_ended)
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

    pub(super) fn tell_wrong_address(&self) {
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

    pub(super) fn tell_tls_failure(&self, error: &rustls::Error) {
        self.shared.metrics.failed_handshakes.add(1);
        self.shared.auth_failures.add(1);
        let peer = self.peer;
        let advice = advice(error);
        // Another reason has another step that helps, and a log line of its own.
        self.shared.refusals.tell(
            Some(peer.ip()),
            &format!("TLS failed; {advice}"),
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
