//! Which certificates are trusted, by Java's rules.
//!
//! A certificate in the trust store is accepted as it is. Any other needs a path to an authority in
//! the store, which `webpki` checks. That library refuses two kinds of certificates that Java
//! accepts, and that simple scripts make: those of X.509 version 1, and authorities that use their
//! own certificate. Such a certificate is accepted here if an authority in the store has signed it.

use crate::der::{self, BIT_STRING, SEQUENCE};
use crate::revocation::Revocation;
use crate::{Certificate, Problem, issuers};
use rustls::CertificateError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use rustls::{DistinguishedName, OtherError};
use std::collections::HashSet;
use std::sync::Arc;
use webpki::{
    EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter, RawPublicKeyEntity,
    RevocationOptions,
};
use x509_parser::extensions::ParsedExtension;

/// Object identifiers for extended key usage, without tag and length.
const SERVER: &[u8] = &[43, 6, 1, 5, 5, 7, 3, 1];
const CLIENT: &[u8] = &[43, 6, 1, 5, 5, 7, 3, 2];
const ANY: &[u8] = &[85, 29, 37, 0];

/// The role in which a certificate is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Server,
    Client,
}

/// The content of a trust store.
#[derive(Debug)]
pub struct Trust {
    /// All certificates.
    certificates: HashSet<CertificateDer<'static>>,
    /// Those that may sign others.
    authorities: Vec<Authority>,
    anchors: Vec<TrustAnchor<'static>>,
    /// The subjects of all.
    pub subjects: Vec<DistinguishedName>,
    pub algorithms: WebPkiSupportedAlgorithms,
    /// Lists of revoked certificates, if they are checked.
    pub revocation: Option<Arc<Revocation>>,
}

#[derive(Debug)]
struct Authority {
    /// The name in DER.
    subject: Vec<u8>,
    public_key: SubjectPublicKeyInfoDer<'static>,
    /// Whether it may sign only for certain names.
    is_constrained: bool,
}

impl Trust {
    /// Trusts these certificates.
    pub fn new(
        certificates: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Self, Problem> {
        let mut trust = Self {
            certificates: HashSet::new(),
            authorities: Vec::new(),
            anchors: Vec::new(),
            subjects: Vec::new(),
            algorithms,
            revocation: None,
        };
        for der in certificates {
            let Some(certificate) = Certificate::parse(&der) else {
                return Err(Problem::Damaged("a certificate is malformed".into()));
            };
            let subject = certificate.parsed.subject().as_raw();
            let is_new = |known: &DistinguishedName| known.as_ref() != subject;
            if trust.subjects.iter().all(is_new) {
                trust
                    .subjects
                    .push(DistinguishedName::from(subject.to_vec()));
            }
            if certificate.is_authority()
                && let Ok(anchor) = webpki::anchor_from_trusted_cert(&der)
            {
                trust.authorities.push(Authority {
                    subject: subject.to_vec(),
                    public_key: certificate.public_key().into_owned(),
                    is_constrained: anchor.name_constraints.is_some(),
                });
                trust.anchors.push(anchor.to_owned());
            }
            trust.certificates.insert(der);
        }
        match trust.certificates.is_empty() {
            true => Err(Problem::NothingTrusted),
            false => Ok(trust),
        }
    }

    /// Trusts nobody.
    pub fn nobody(algorithms: WebPkiSupportedAlgorithms) -> Self {
        Self {
            certificates: HashSet::new(),
            authorities: Vec::new(),
            anchors: Vec::new(),
            subjects: Vec::new(),
            algorithms,
            revocation: None,
        }
    }

    /// The subjects of all certificates, in alphabetical order.
    pub fn ids(&self) -> Vec<String> {
        let certificates = self.certificates.iter().filter_map(Certificate::parse);
        let mut ids: Vec<String> = certificates.map(|certificate| certificate.id()).collect();
        ids.sort();
        ids
    }

    /// Decides about the certificate `leaf`. `others` were sent with it.
    pub fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), CertificateError> {
        if self.certificates.contains(leaf) {
            return Ok(());
        }
        match self.verify_path(leaf, &issuers::among(leaf, others), now, purpose) {
            Ok(()) => Ok(()),
            Err(webpki::Error::UnsupportedCertVersion | webpki::Error::CaUsedAsEndEntity) => {
                self.verify_unusual(leaf, now, purpose)
            }
            Err(error) => Err(explain(error)),
        }
    }

    fn verify_path(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), webpki::Error> {
        let leaf = EndEntityCert::try_from(leaf)?;
        let (algorithms, anchors) = (self.algorithms.all, &self.anchors);
        let verify = |revocation: Option<RevocationOptions<'_>>| {
            leaf.verify_for_usage(algorithms, anchors, others, now, purpose, revocation, None)
        };
        let path = verify(None)?;
        match &self.revocation {
            Some(revocation) => {
                revocation.check(&path, now, |options| verify(Some(options)).map(drop))
            }
            None => Ok(()),
        }
    }

    /// Decides about a certificate that `webpki` refuses because of its kind.
    fn verify_unusual(
        &self,
        der: &CertificateDer<'_>,
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), CertificateError> {
        if self.revocation.is_some() {
            return Err(CertificateError::UnknownRevocationStatus);
        }
        let leaf = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        let signed = Signed::parse(der).ok_or(CertificateError::BadEncoding)?;
        let validity = leaf.parsed.validity();
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if now < validity.not_before.timestamp() {
            return Err(CertificateError::NotValidYet);
        }
        if now > validity.not_after.timestamp() {
            return Err(CertificateError::Expired);
        }
        purpose.check(&leaf)?;
        let issuer = leaf.parsed.issuer().as_raw();
        let mut issuers = self.authorities.iter();
        match issuers.any(|authority| {
            authority.subject == issuer
                && !authority.is_constrained
                && signed.is_by(&authority.public_key, &self.algorithms)
        }) {
            true => Ok(()),
            false => Err(CertificateError::UnknownIssuer),
        }
    }
}

/// The signed part of a certificate, and the signature.
pub struct Signed<'a> {
    content: &'a [u8],
    algorithm: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Signed<'a> {
    pub fn parse(certificate: &'a CertificateDer<'_>) -> Option<Self> {
        let mut parts = der::expect(&mut &**certificate, SEQUENCE)?;
        let content = der::take(&mut parts)?.whole;
        let algorithm = der::expect(&mut parts, SEQUENCE)?;
        let signature = der::expect(&mut parts, BIT_STRING)?.strip_prefix(&[0])?;
        Some(Self {
            content,
            algorithm,
            signature,
        })
    }

    /// Whether this key has made the signature.
    pub fn is_by(
        &self,
        key: &SubjectPublicKeyInfoDer<'_>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> bool {
        let Ok(key) = RawPublicKeyEntity::try_from(key) else {
            return false;
        };
        let mut fitting = algorithms
            .all
            .iter()
            .filter(|algorithm| algorithm.signature_alg_id().as_ref() == self.algorithm);
        fitting.any(|algorithm| {
            key.verify_signature(*algorithm, self.content, self.signature)
                .is_ok()
        })
    }
}

impl Purpose {
    /// Checks the extensions of a certificate that `webpki` does not take.
    fn check(self, certificate: &Certificate<'_>) -> Result<(), CertificateError> {
        for extension in certificate.parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::ExtendedKeyUsage(usage) => {
                    let fits = match self {
                        Self::Server => usage.server_auth,
                        Self::Client => usage.client_auth,
                    };
                    if !usage.any && !fits {
                        return Err(CertificateError::InvalidPurpose);
                    }
                }
                ParsedExtension::ParseError { .. } => return Err(CertificateError::BadEncoding),
                ParsedExtension::UnsupportedExtension { .. } if extension.critical => {
                    return Err(CertificateError::UnhandledCriticalExtension);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// As Java decides: a certificate without this extension serves every purpose.
impl ExtendedKeyUsageValidator for Purpose {
    fn validate(&self, usages: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        let wanted = match self {
            Self::Server => SERVER,
            Self::Client => CLIENT,
        };
        let mut is_limited = false;
        for usage in usages {
            let oid = usage?;
            if oid == KeyPurposeId::new(wanted) || oid == KeyPurposeId::new(ANY) {
                return Ok(());
            }
            is_limited = true;
        }
        match is_limited {
            true => Err(webpki::Error::EmptyEkuExtension),
            false => Ok(()),
        }
    }
}

/// Says the same as rustls. Other reasons keep the words of `webpki`.
fn explain(error: webpki::Error) -> CertificateError {
    match error {
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        webpki::Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        webpki::Error::CertRevoked => CertificateError::Revoked,
        webpki::Error::UnknownRevocationStatus => CertificateError::UnknownRevocationStatus,
        webpki::Error::EmptyEkuExtension => CertificateError::InvalidPurpose,
        error => CertificateError::Other(OtherError(Arc::new(error))),
    }
}
