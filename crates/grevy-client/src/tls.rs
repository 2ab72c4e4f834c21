//! TLS to servers that have a `secureClientPort`. Needs the feature `tls`.

use crate::transport::Stream;
use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem};
use tokio_rustls::rustls::{self, AlertDescription, CertificateError, ClientConfig, RootCertStore};

/// Settings for TLS. A server must prove that it is the host that the client asked for.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use grevy_client::{Connector, Tls};
///
/// // Needs a server with a `secureClientPort`, and certificates.
/// let roots = std::fs::read("ca.pem")?;
/// // ZooKeeper asks clients for a certificate, unless it is configured otherwise.
/// let tls = Tls::with_identity(&roots, &std::fs::read("me.pem")?, &std::fs::read("me.key")?)?;
/// let client = Connector::new("zk.example:2281")?.tls(tls).connect().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Tls(Arc<dyn Fn() -> Arc<ClientConfig> + Send + Sync>);

/// Reason why TLS cannot be set up.
///
/// ```
/// use grevy_client::{Tls, TlsError};
///
/// assert!(matches!(Tls::new(b"no certificate"), Err(TlsError::NoRoots)));
/// ```
#[derive(Debug)]
pub enum TlsError {
    /// A certificate or key is not valid PEM.
    Pem {
        /// Name of the certificate or key.
        what: &'static str,
        /// Problem with the PEM.
        reason: pem::Error,
    },
    /// The roots contain no certificate.
    NoRoots,
    /// The certificates or the key cannot be used.
    Unusable(rustls::Error),
}

impl Tls {
    /// Trusts servers whose certificates are signed by one of `roots` (PEM). The client shows no
    /// certificate.
    ///
    /// A server's certificate must have its hosts as alternative names (`subjectAltName`), and must not
    /// be that of an authority. The command `grevy` also accepts others, as Java does.
    ///
    /// # Errors
    ///
    /// If `roots` contains no certificate, or is not PEM.
    pub fn new(roots: &[u8]) -> Result<Self, TlsError> {
        let config = builder(roots)?.with_no_client_auth();
        Ok(Self::from_config(Arc::new(config)))
    }

    /// As [`new`](Self::new), and shows a certificate to servers. `chain` is that certificate with
    /// those up to a root, and `key` its private key (both PEM).
    ///
    /// # Errors
    ///
    /// If a certificate or the key is not valid PEM, or if they do not belong together.
    pub fn with_identity(roots: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let chain = certificates(chain, "the client's certificate")?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|reason| TlsError::Pem {
            what: "the client's private key",
            reason,
        })?;
        let config = builder(roots)?
            .with_client_auth_cert(chain, key)
            .map_err(TlsError::Unusable)?;
        Ok(Self::from_config(Arc::new(config)))
    }

    /// Uses a configuration of rustls, for settings that the other constructors do not have.
    pub fn from_config(config: Arc<ClientConfig>) -> Self {
        Self::from_source(move || config.clone())
    }

    /// Takes the configuration anew for each connection, for example because certificates are renewed
    /// while the program runs. `source` must not block for long.
    pub fn from_source(source: impl Fn() -> Arc<ClientConfig> + Send + Sync + 'static) -> Self {
        Self(Arc::new(source))
    }

    pub(crate) async fn connect(
        &self,
        stream: Box<dyn Stream>,
        host: &str,
    ) -> io::Result<Explained> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connector = TlsConnector::from((self.0)());
        match connector.connect(name, stream).await {
            Ok(stream) => Ok(Explained(stream)),
            Err(error) if ENDED.contains(&error.kind()) => Err(io::Error::other(format!(
                "the server ended the TLS handshake; {OTHER_PORT}"
            ))),
            Err(error) => Err(explain(error)),
        }
    }
}

/// How a connection ends if the server does not understand what it receives.
const ENDED: [io::ErrorKind; 3] = [
    io::ErrorKind::UnexpectedEof,
    io::ErrorKind::ConnectionReset,
    io::ErrorKind::BrokenPipe,
];

const OTHER_PORT: &str =
    "use the port that its secureClientPort names, or turn TLS off in this client";

/// A stream that says which step helps if TLS fails. Servers may refuse a client's certificate after
/// the handshake.
pub(crate) struct Explained(TlsStream<Box<dyn Stream>>);

impl AsyncRead for Explained {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.0).poll_read(context, buffer);
        read.map_err(explain)
    }
}

impl AsyncWrite for Explained {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.0).poll_write(context, bytes);
        written.map_err(explain)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// Adds the step that helps to a failure of TLS. Other errors stay as they are.
fn explain(error: io::Error) -> io::Error {
    use rustls::Error as E;
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    let text = match inner {
        None => return error,
        Some(E::InvalidMessage(_)) => {
            format!("the server's answer is not TLS; {OTHER_PORT}")
        }
        Some(E::InvalidCertificate(reason)) => match reason {
            CertificateError::UnknownIssuer => {
                "TLS failed, because the server's certificate is from an unknown authority; let \
                 this client trust that authority"
                    .to_owned()
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                format!(
                    "TLS failed, because the server's certificate is for another host: {reason}; \
                     connect to a name in that certificate"
                )
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "TLS failed, because the server's certificate has expired; renew it there"
                    .to_owned()
            }
            _ => format!(
                "TLS failed, because the server's certificate is not valid: {reason}; replace it \
                 there"
            ),
        },
        Some(E::AlertReceived(AlertDescription::CertificateRequired)) => {
            "TLS failed, because the server asks for a certificate; let this client show one"
                .to_owned()
        }
        Some(E::AlertReceived(
            alert @ (AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA
            | AlertDescription::AccessDenied),
        )) => format!(
            "TLS failed, because the server refuses this client's certificate or misses one \
             ({alert:?}); let this client show one that the server trusts"
        ),
        Some(reason) => {
            format!("TLS failed: {reason}; the server's log may say more")
        }
    };
    io::Error::other(text)
}

/// Starts a configuration that trusts `roots`. It names the crypto provider, because a process may
/// have several.
fn builder(
    roots: &[u8],
) -> Result<rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>, TlsError> {
    let mut store = RootCertStore::empty();
    for root in certificates(roots, "the root certificates")? {
        store.add(root).map_err(TlsError::Unusable)?;
    }
    if store.is_empty() {
        return Err(TlsError::NoRoots);
    }
    #[expect(deprecated, reason = "ring builds without further tools")]
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Unusable)?;
    Ok(builder.with_root_certificates(store))
}

fn certificates(pem: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|reason| TlsError::Pem { what, reason })
}

/// Keeps keys out of logs.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pem { what, reason } => write!(f, "cannot read {what} as PEM: {reason}"),
            Self::NoRoots => {
                f.write_str("there is no certificate among the roots; pass at least one in PEM")
            }
            Self::Unusable(reason) => write!(f, "cannot use the certificates or the key: {reason}"),
        }
    }
}

impl std::error::Error for TlsError {}
