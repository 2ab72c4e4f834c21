//! TLS with files that may be renewed while the process runs.

use crate::files::{self, Stamp};
use crate::identity::Identity;
use crate::revocation::Revocation;
use crate::suites::Suites;
use crate::trust::{Purpose, Trust};
use crate::verifiers::{OfClients, OfServers};
use crate::watch::Watch;
use crate::{
    Certificate, ClientAuth, Error, ListNews, Objection, Problem, Role, Settings, Store, store,
};
use parking_lot::{Mutex, RwLock};
use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ProtocolVersion, ServerConfig};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Operators are warned if a certificate expires within this time.
const EXPIRES_SOON: Duration = Duration::from_secs(30 * 24 * 60 * 60);
const DAY: u64 = 24 * 60 * 60;

/// TLS for one port, or for everything that connects to others.
#[derive(Debug)]
pub struct Tls {
    settings: Settings,
    current: RwLock<Arc<Loaded>>,
    watch: Mutex<Watch>,
    /// Lists of revoked certificates, if they are checked.
    revocation: Option<Arc<Revocation>>,
}

/// Everything that comes from the files.
#[derive(Debug)]
struct Loaded {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    trust: Arc<Trust>,
    protocols: Vec<ProtocolVersion>,
    own: Option<CertificateInfo>,
    /// The certificates that are shown behind the own one.
    issuers: Vec<CertificateDer<'static>>,
    remarks: Vec<String>,
}

/// The own certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The certificate.
    pub certificate: CertificateDer<'static>,
    /// The subject, as access control lists contain it.
    pub id: String,
    /// The key store.
    pub path: PathBuf,
    /// When it expires, or the first of those that are shown with it.
    pub expires: SystemTime,
}

impl CertificateInfo {
    /// The hosts for which it is, as they are written in it.
    pub fn hosts(&self) -> Vec<String> {
        let certificate = Certificate::parse(&self.certificate);
        certificate.map_or_else(Vec::new, |it| it.hosts())
    }

    /// Whether it is for this host, given by name or address.
    pub fn is_for_host(&self, host: &str) -> bool {
        let certificate = Certificate::parse(&self.certificate);
        certificate.is_some_and(|it| it.is_for_host(host))
    }
}

/// The result of a look at the files.
#[derive(Debug)]
pub enum Renewal {
    /// They are the same, or are still being changed, or cannot be used for the reason that was told.
    None,
    /// They have changed, and new connections use them.
    Done,
    /// They have changed, but cannot be used. The former ones stay in force.
    Failed(Error),
}

impl Tls {
    /// Reads the stores.
    ///
    /// # Errors
    /// If a store that the role needs is missing, or if a file or a setting cannot be used.
    pub fn load(settings: Settings) -> Result<Self, Error> {
        let stamps = settings.stamps();
        let revocation = settings.checks_revocation.then(Arc::default);
        let loaded = Loaded::new(&settings, revocation.as_ref())?;
        Ok(Self {
            revocation,
            settings,
            current: RwLock::new(Arc::new(loaded)),
            watch: Mutex::new(Watch::new(stamps)),
        })
    }

    /// The configuration for accepting a connection. Take it anew for each one.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.current.read().server.clone()
    }

    /// The configuration for connecting to a server. Take it anew for each connection.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.current.read().client.clone()
    }

    /// Whether a client that shows these certificates, its own first, is trusted now.
    pub fn trusts_client(&self, shown: &[CertificateDer<'_>]) -> bool {
        let Some((own, others)) = shown.split_first() else {
            return false;
        };
        let trust = self.current.read().trust.clone();
        let now = UnixTime::now();
        trust.verify(own, others, now, Purpose::Client).is_ok()
    }

    /// The addresses of the lists of revoked certificates to fetch now. Call this every few seconds,
    /// and [`Self::put_list`] with each answer.
    pub fn due_lists(&self) -> Vec<String> {
        let revocation = self.revocation.as_ref();
        revocation.map_or_else(Vec::new, |revocation| revocation.due())
    }

    /// Takes a fetched list, or the reason why it could not be had.
    pub fn put_list(&self, address: &str, fetched: Result<Vec<u8>, String>) -> ListNews {
        let revocation = self.revocation.as_ref();
        revocation.map_or(ListNews::None, |it| it.put(address, fetched))
    }

    /// Reads the files again if they have changed since the last time. Existing connections do not
    /// notice. Call this every few seconds, from a thread that may wait for the disk.
    ///
    /// Files are read once two calls in a row have found them the same, because several files may be
    /// replaced one after the other. Files that cannot be used are tried again now and then.
    pub fn renew(&self) -> Renewal {
        self.renew_unless(|_| None).unwrap_or(Renewal::None)
    }

    /// Works like [`Self::renew`], but judges the new certificate as other servers would. It must be for one of
    /// `hosts`, if there are any. An unknown authority is only a [warning](Self::warnings).
    ///
    /// # Errors
    /// If other servers would refuse the new certificate, but not the former one. The former files stay in force.
    pub fn renew_for_peers(&self, hosts: &[Box<str>]) -> Result<Renewal, Objection> {
        let auth = self.settings.client_auth;
        self.renew_unless(|it| {
            Objection::find(it.own.as_ref()?, &it.issuers, &it.trust, auth, hosts)
        })
    }

    fn renew_unless(
        &self,
        judge: impl Fn(&Loaded) -> Option<Objection>,
    ) -> Result<Renewal, Objection> {
        let mut watch = self.watch.lock();
        if !watch.is_due(self.settings.stamps()) {
            return Ok(Renewal::None);
        }
        let mut loaded = match Loaded::new(&self.settings, self.revocation.as_ref()) {
            Ok(loaded) => loaded,
            Err(error) if watch.failed(error.to_string()) => return Ok(Renewal::Failed(error)),
            Err(_) => return Ok(Renewal::None),
        };
        if let Some(objection) = judge(&loaded) {
            let former = self.current.read().clone();
            if objection.is_certain() && judge(&former).is_none_or(|it| !it.is_certain()) {
                return match watch.failed(objection.to_string()) {
                    true => Err(objection),
                    false => Ok(Renewal::None),
                };
            }
            loaded.remarks.push(objection.to_string());
        }
        watch.succeeded();
        *self.current.write() = Arc::new(loaded);
        Ok(Renewal::Done)
    }

    /// When the own certificate expires.
    pub fn expires(&self) -> Option<SystemTime> {
        self.own().map(|own| own.expires)
    }

    /// A warning if the own certificate has expired, or will within 30 days.
    pub fn expiry_warning(&self, now: SystemTime) -> Option<String> {
        let own = self.own()?;
        let when = match own.expires.duration_since(now) {
            Ok(left) if left > EXPIRES_SOON => return None,
            Ok(left) if left.as_secs() < DAY => "expires within a day".to_owned(),
            Ok(left) => format!("expires in {} days", left.as_secs() / DAY),
            Err(_) => "has expired".to_owned(),
        };
        let (id, path) = (own.id, own.path.display());
        Some(format!(
            "the certificate of {id} in {path} {when}; replace the file, which needs no restart"
        ))
    }

    /// The certificate that this process shows, if it has one.
    pub fn own(&self) -> Option<CertificateInfo> {
        self.current.read().own.clone()
    }

    /// The subjects of the trusted certificates, in alphabetical order.
    pub fn trusted(&self) -> Vec<String> {
        self.current.read().trust.ids()
    }

    /// The protocols that can be used, the newest first.
    pub fn protocols(&self) -> Vec<ProtocolVersion> {
        self.current.read().protocols.clone()
    }

    /// Remarks about the files and settings for the operator. They change when files are renewed.
    pub fn warnings(&self) -> Vec<String> {
        self.current.read().remarks.clone()
    }
}

impl Settings {
    fn stores(&self) -> impl Iterator<Item = &Store> {
        self.key_store.iter().chain(&self.trust_store)
    }

    fn stamps(&self) -> Vec<Stamp> {
        Stamp::all(self.stores())
    }
}

impl Loaded {
    fn new(settings: &Settings, revocation: Option<&Arc<Revocation>>) -> Result<Self, Error> {
        let Suites {
            versions,
            provider,
            mut remarks,
        } = Suites::new(settings)?;
        let provider = Arc::new(provider);
        let identity = match &settings.key_store {
            Some(file) => {
                let content = read(file, Error::KeyStore, &mut remarks)?;
                let identity = Identity::new(&content, &provider)
                    .map_err(|problem| Error::KeyStore(file.path.clone(), problem))?;
                Some((identity, file.path.clone()))
            }
            None if settings.role == Role::Client => None,
            None => return Err(Error::NoKeyStore),
        };
        let algorithms = provider.signature_verification_algorithms;
        let mut trust = match &settings.trust_store {
            Some(file) => {
                let content = read(file, Error::TrustStore, &mut remarks)?;
                Trust::new(content.trusted, algorithms)
                    .map_err(|problem| Error::TrustStore(file.path.clone(), problem))?
            }
            None if settings.role == Role::Server && settings.client_auth == ClientAuth::None => {
                Trust::nobody(algorithms)
            }
            None => return Err(Error::NoTrustStore),
        };
        trust.revocation = revocation.cloned();
        let trust = Arc::new(trust);
        let unusable = |_| {
            Error::CipherSuites(
                settings
                    .cipher_suites
                    .iter()
                    .flatten()
                    .cloned()
                    .collect::<Vec<_>>()
                    .join(","),
            )
        };

        let key = identity.as_ref().map(|(identity, _)| identity.key.clone());
        // Others mostly have certificates of the same authority.
        if let (Some(revocation), Some(key)) = (revocation, &key) {
            let own = key.cert.iter().filter_map(Certificate::parse);
            own.for_each(|certificate| revocation.want(&certificate));
        }
        let server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions)
            .map_err(unusable)?;
        let server = match settings.client_auth {
            ClientAuth::None => {
                server.with_client_cert_verifier(WebPkiClientVerifier::no_client_auth())
            }
            auth => server.with_client_cert_verifier(Arc::new(OfClients {
                trust: trust.clone(),
                is_mandatory: auth == ClientAuth::Need,
            })),
        };
        let mut server = server.with_cert_resolver(Arc::new(OwnCertificate(key.clone())));
        // Each connection proves anew who it is, so that renewed stores hold for all of them.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        // Connections between servers last long, so the order of the suites matters.
        server.ignore_client_order = settings.role == Role::Peer;

        let verifier: Arc<dyn ServerCertVerifier> = Arc::new(OfServers {
            trust: trust.clone(),
            checks_hosts: settings.checks_hosts,
        });
        let client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(unusable)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let issuers = key
            .iter()
            .flat_map(|key| &key.cert)
            .skip(1)
            .cloned()
            .collect();
        let mut client = match key {
            Some(key) => client.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => client.with_no_client_auth(),
        };
        client.resumption = Resumption::disabled();
        Ok(Self {
            server: Arc::new(server),
            client: Arc::new(client),
            trust,
            protocols: versions.iter().map(|it| it.version).collect(),
            issuers,
            own: identity.map(|(identity, path)| CertificateInfo {
                certificate: identity.key.cert[0].clone(),
                id: identity.id,
                path,
                expires: identity.expires,
            }),
            remarks,
        })
    }
}

/// Reads a store with its password.
fn read(
    file: &Store,
    error: impl Fn(PathBuf, Problem) -> Error,
    remarks: &mut Vec<String>,
) -> Result<store::Content, Error> {
    let error = |problem| error(file.path.clone(), problem);
    let password = files::password(&file.password)
        .map_err(|(path, error): (&Path, _)| Error::PasswordFile(path.to_owned(), error))?;
    let bytes = files::read(&file.path).map_err(error)?;
    let content = store::read(&bytes, &password).map_err(error)?;
    let path = file.path.display();
    remarks.extend(
        content
            .remarks
            .iter()
            .map(|remark| format!("{path}: {remark}")),
    );
    Ok(content)
}

/// Shows the own certificate to everybody, or none.
#[derive(Debug)]
struct OwnCertificate(Option<Arc<CertifiedKey>>);

impl ResolvesServerCert for OwnCertificate {
    fn resolve(&self, _: rustls::server::ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.0.clone()
    }
}
