//! The own certificate, as the other servers of an ensemble would judge it.

use crate::trust::{Purpose, Trust};
use crate::{CertificateInfo, ClientAuth};
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};
use std::fmt;
use std::path::PathBuf;

/// Reason why other servers refuse the own certificate.
#[derive(Debug)]
pub struct Objection {
    path: PathBuf,
    reason: Reason,
}

#[derive(Debug)]
enum Reason {
    /// The certificate is for none of these hosts.
    Hosts(Vec<Box<str>>),
    Purpose,
    Expired,
    Early,
    Revoked,
    /// The own trust store has no path to the certificate. Other trust stores may have one.
    Untrusted(CertificateError),
}

impl Objection {
    /// Judges a certificate, which is shown with `issuers`. It must be for one of `hosts`, if there are any.
    pub(crate) fn find(
        own: &CertificateInfo,
        issuers: &[CertificateDer<'_>],
        trust: &Trust,
        client_auth: ClientAuth,
        hosts: &[Box<str>],
    ) -> Option<Self> {
        let judge = |purpose| {
            let verdict = trust.verify(&own.certificate, issuers, UnixTime::now(), purpose);
            verdict.err().and_then(Reason::of)
        };
        let is_stranger = !hosts.is_empty() && !hosts.iter().any(|host| own.is_for_host(host));
        let reasons = [
            is_stranger.then(|| Reason::Hosts(hosts.to_vec())),
            judge(Purpose::Server),
            judge(Purpose::Client).filter(|_| client_auth != ClientAuth::None),
        ];
        let all = reasons.into_iter().flatten().map(|reason| Self {
            path: own.path.clone(),
            reason,
        });
        all.max_by_key(Self::is_certain)
    }

    /// Whether it holds whichever authorities the other servers trust.
    pub(crate) fn is_certain(&self) -> bool {
        !matches!(self.reason, Reason::Untrusted(_))
    }
}

impl Reason {
    fn of(error: CertificateError) -> Option<Self> {
        use CertificateError as E;
        Some(match error {
            // The list of a new certificate is not fetched yet.
            E::UnknownRevocationStatus => return None,
            E::InvalidPurpose => Self::Purpose,
            E::Expired | E::ExpiredContext { .. } => Self::Expired,
            E::NotValidYet | E::NotValidYetContext { .. } => Self::Early,
            E::Revoked => Self::Revoked,
            error => Self::Untrusted(error),
        })
    }
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        write!(f, "other servers may refuse the certificate in {path}: ")?;
        match &self.reason {
            Reason::Hosts(hosts) => write!(
                f,
                "it is for no host in the server.N lines ({}); get one for this server's host",
                hosts.join(", ")
            ),
            Reason::Purpose => f.write_str(
                "it is not for both servers and clients; get one with serverAuth and clientAuth",
            ),
            Reason::Expired => f.write_str("it or its issuer has expired; get a new one"),
            Reason::Early => f.write_str("it is not valid yet; wait, or check the clock"),
            Reason::Revoked => f.write_str("it is revoked; get a new one"),
            Reason::Untrusted(error) => write!(
                f,
                "the trust store here does not accept it ({error}); check that the other servers \
                 trust its authority, or the next election fails"
            ),
        }
    }
}

impl std::error::Error for Objection {}
