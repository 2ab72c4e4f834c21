//! TLS between servers: who uses it, and whose certificates are accepted.

use super::insecure;
use crate::certificates;
use crate::config::PeerTls;
use crate::wire::Wire;
use grevy_proto::HostPort;
use grevy_tls::rustls::pki_types::ServerName;
use grevy_tls::rustls::{
    AlertDescription, CertificateError, ClientConnection, Connection, Error, ServerConnection,
};
use grevy_tls::{Certificate, CertificateInfo, Tls};
use std::io;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The first byte of a TLS connection. Other connections between servers never begin with it.
const HANDSHAKE: u8 = 0x16;

/// The turn of a connection that another server, or a stranger, has made. One handshake at a time
/// leaves the other processors to the ensemble.
static TURN: Semaphore = Semaphore::const_new(1);

/// TLS on the ports for other servers.
#[derive(Debug)]
pub struct Encryption {
    config: PeerTls,
    /// The certificates.
    pub tls: Arc<Tls>,
}

impl Encryption {
    /// Reads the certificates.
    pub fn load(config: PeerTls) -> Result<Self, grevy_tls::Error> {
        let tls = Arc::new(Tls::load(config.settings.clone())?);
        certificates::report(&tls);
        Ok(Self { config, tls })
    }

    /// Whether the hosts in certificates count.
    pub fn checks_hosts(&self) -> bool {
        self.config.checks_servers || self.config.checks_callers
    }

    /// The own certificate, if it is for none of these hosts and names count.
    pub fn own_for_other_hosts(&self, hosts: &[HostPort]) -> Option<CertificateInfo> {
        let own = self.tls.own().filter(|_| self.config.checks_servers)?;
        let is_mine = |at: &HostPort| own.is_for_host(&at.host);
        match hosts.iter().any(is_mine) {
            true => None,
            false => Some(own),
        }
    }

    /// Encrypts a connection that this server has made, if it should.
    pub async fn dialled(&self, wire: &mut Wire, hosts: &[Box<str>]) -> io::Result<()> {
        if !self.config.dials {
            return Ok(());
        }
        // Names are checked below, because the server may have several.
        let address = wire.address.ok_or(io::ErrorKind::NotConnected)?;
        let address = ServerName::from(address.ip());
        let session =
            ClientConnection::new(self.tls.client(), address).map_err(io::Error::other)?;
        wire.start_tls(session.into(), None)
            .await
            .map_err(explain)?;
        match self.config.checks_servers {
            true => check_host(wire, hosts),
            false => Ok(()),
        }
    }

    /// Encrypts a connection that another server has made, if that server wants it.
    pub async fn accepted(&self, wire: &mut Wire, hosts: &[Box<str>]) -> io::Result<()> {
        let is_tls = match wire.peek(1).await?.first() {
            // The other end only checked whether the port is open.
            None => return Ok(()),
            Some(first) => *first == HANDSHAKE,
        };
        if !is_tls && self.config.accepts_plain {
            return Ok(());
        }
        if !is_tls {
            return Err(insecure(
                "it does not use TLS, but sslQuorum=true asks for it; set sslQuorum=true at that \
                 server, too. While servers change over, set portUnification=true at all of them",
            ));
        }
        let session = ServerConnection::new(self.tls.server()).map_err(io::Error::other)?;
        wire.start_tls(session.into(), Some(&TURN))
            .await
            .map_err(explain)?;
        match self.config.checks_callers {
            true => check_host(wire, hosts),
            false => Ok(()),
        }
    }
}

/// Checks that the other end's certificate is for a server of the ensemble. An authority mostly
/// issues certificates for clients, too, and they must not become members.
fn check_host(wire: &Wire, hosts: &[Box<str>]) -> io::Result<()> {
    let check = |session: &Connection| {
        let Some(shown) = session.peer_certificates().and_then(<[_]>::first) else {
            // Whether a certificate is needed was decided in the handshake.
            return Ok(());
        };
        let certificate = Certificate::parse(shown).ok_or("its certificate is malformed")?;
        if hosts.iter().any(|host| certificate.is_for_host(host)) {
            return Ok(());
        }
        let names = list_of_hosts(&certificate.hosts());
        Err(format!(
            "its certificate ({}) is for {names}, but the server.N lines have {}. Give that \
             server a certificate for the host in its line. If it is new, add it as an observer \
             first. ssl.quorum.hostnameVerification=false turns this check off",
            certificate.id(),
            hosts.join(", ")
        ))
    };
    wire.with_session(check).unwrap_or(Ok(())).map_err(insecure)
}

/// The hosts of a certificate in words.
pub fn list_of_hosts(hosts: &[String]) -> String {
    match hosts {
        [] => "no host".to_owned(),
        hosts => hosts.join(", "),
    }
}

/// Adds the step that helps to the reason why a handshake failed.
fn explain(error: io::Error) -> io::Error {
    let Some(cause) = error.get_ref().and_then(|it| it.downcast_ref::<Error>()) else {
        return match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => insecure(
                "it was closed during the TLS handshake; look into the log of that server, and \
                 check that sslQuorum is the same there. While servers change over, set \
                 portUnification=true at all of them",
            ),
            _ => error,
        };
    };
    insecure(format!("TLS failed: {cause}; {}", advice(cause)))
}

/// Tells why a connection ended, if the cause was TLS. Peers with TLS 1.3 refuse a certificate only
/// after the handshake.
pub fn explain_end(error: &io::Error) -> Option<String> {
    let cause = error.get_ref()?.downcast_ref::<Error>()?;
    Some(format!("TLS failed: {cause}; {}", advice(cause)))
}

fn advice(error: &Error) -> &'static str {
    use AlertDescription as Alert;
    const VERSIONS: &str = "both servers need a common protocol and cipher suite; check \
                            ssl.quorum.enabledProtocols and ssl.quorum.ciphersuites at both";
    match error {
        Error::NoCertificatesPresented => {
            "that server shows no certificate; set ssl.quorum.keyStore.location there"
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "add the authority of that server's certificate to the file in \
             ssl.quorum.trustStore.location here"
        }
        Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        ) => "renew that server's certificate, and check the clocks of both machines",
        Error::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => "check the clocks of both machines",
        Error::InvalidCertificate(CertificateError::InvalidPurpose) => {
            "that server needs a certificate for both servers and clients (serverAuth and \
             clientAuth), because servers also connect to each other"
        }
        Error::InvalidCertificate(CertificateError::Revoked) => {
            "the authority has revoked that server's certificate; give the server a new one"
        }
        Error::InvalidCertificate(CertificateError::UnknownRevocationStatus) => {
            "the list of revoked certificates is being fetched. If that server stays refused, its \
             certificate names no list that can be used (ssl.quorum.crl)"
        }
        Error::InvalidCertificate(_) => "give that server another certificate",
        Error::AlertReceived(Alert::ProtocolVersion | Alert::HandshakeFailure)
        | Error::PeerIncompatible(_) => VERSIONS,
        Error::AlertReceived(_) => {
            "that server refuses the certificate in ssl.quorum.keyStore.location here; its log \
             says why. Mostly it does not trust the authority"
        }
        Error::InvalidMessage(_) => {
            "that server does not use TLS here; set sslQuorum=true there, too. While servers \
             change over, set portUnification=true at all of them"
        }
        _ => "look into the log of that server",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_of_the_future_are_a_matter_of_clocks() {
        let early = Error::InvalidCertificate(CertificateError::NotValidYet);
        assert!(advice(&early).contains("clocks"));
    }
}
