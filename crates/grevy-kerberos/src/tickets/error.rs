//! Reasons why there is no ticket.

use crate::principal::Principal;
use crate::time::Time;
use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

/// Codes of refusals that mean more than a failure.
pub mod code {
    pub const UNKNOWN_CLIENT: i64 = 6;
    pub const UNKNOWN_SERVICE: i64 = 7;
    pub const NO_COMMON_TYPE: i64 = 14;
    pub const LOCKED: i64 = 18;
    pub const PASSWORD_EXPIRED: i64 = 23;
    pub const WRONG_KEY: i64 = 24;
    pub const PROOF_REQUIRED: i64 = 25;
    pub const DAMAGED: i64 = 31;
    pub const TICKET_EXPIRED: i64 = 32;
    pub const CLOCKS: i64 = 37;
}

/// Reason why there is no ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TicketError {
    /// No KDC of the realm answers.
    NoAnswer {
        /// The realm.
        realm: String,
        /// The reason at each KDC.
        why: String,
    },
    /// A KDC's answer cannot be read, or belongs to something else.
    Malformed(String),
    /// The keytab has no key of the client.
    NoKey {
        /// The client.
        client: Principal,
        /// The keytab.
        file: String,
    },
    /// A KDC has refused.
    Refused(Box<KdcRefusal>),
    /// The secret does not open the KDC's reply.
    WrongSecret {
        /// The client.
        client: Principal,
        /// The keytab, if its keys were used.
        file: Option<String>,
    },
    /// The KDCs send the client from realm to realm.
    TooFar(Principal),
}

#[cfg(feature = "std")]
impl TicketError {
    /// Whether the client's password or key is wrong.
    pub fn is_wrong_secret(&self) -> bool {
        match self {
            Self::WrongSecret { .. } => true,
            Self::Refused(refusal) => matches!(refusal.code, code::WRONG_KEY | code::DAMAGED),
            _ => false,
        }
    }

    /// Whether the KDC says that the service does not exist.
    pub(crate) fn is_unknown_service(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code == code::UNKNOWN_SERVICE)
    }
}

/// A KDC's refusal to give a ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KdcRefusal {
    /// The one who has asked.
    pub client: Principal,
    /// The service of the ticket.
    pub service: Principal,
    /// The number of a Kerberos error.
    pub code: i64,
    /// The KDC's text.
    pub text: String,
    /// The keytab, if its keys were used.
    pub file: Option<String>,
    /// The client's time and the KDC's.
    pub clocks: (Time, Time),
}

impl fmt::Display for TicketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer { realm, why } => write!(f, "no KDC of {realm} answers: {why}"),
            Self::Malformed(realm) => write!(
                f,
                "the KDC of {realm} sent an answer that cannot be used; is it a KDC?"
            ),
            Self::NoKey { client, file } => write!(
                f,
                "{file} has no key of {client} with a permitted encryption type; export one with \
                 \"ktadd -k {file} {client}\" in kadmin, or correct the principal"
            ),
            Self::Refused(refusal) => refusal.fmt(f),
            Self::WrongSecret { client, file } => wrong_secret(f, client, file.as_deref()),
            Self::TooFar(service) => write!(
                f,
                "the KDCs lead from realm to realm without an end; name the realm of {service} in \
                 the section [domain_realm] of krb5.conf"
            ),
        }
    }
}

impl fmt::Display for KdcRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (client, service, clocks) = (&self.client, &self.service, self.clocks);
        match self.code {
            code::UNKNOWN_CLIENT => write!(
                f,
                "the KDC does not know {client}; correct the principal, or create it with \
                 \"addprinc {client}\" in kadmin"
            ),
            code::UNKNOWN_SERVICE => write!(
                f,
                "the KDC does not know the service {service}; connect under the host name that it \
                 has there, or create it with \"addprinc -randkey {service}\" in kadmin"
            ),
            code::NO_COMMON_TYPE => write!(
                f,
                "the KDC has no key with a permitted encryption type for {client} or {service}; \
                 give them new keys with AES"
            ),
            code::LOCKED => write!(f, "the KDC has locked {client}; unlock it there"),
            code::PASSWORD_EXPIRED => write!(
                f,
                "the password of {client} has expired; change it with kpasswd"
            ),
            code::WRONG_KEY | code::DAMAGED => wrong_secret(f, client, self.file.as_deref()),
            code::TICKET_EXPIRED => write!(
                f,
                "the ticket of {client} has expired; get a new one with kinit"
            ),
            code::CLOCKS => write!(
                f,
                "the clocks differ too much: the KDC has {}, and this machine {}; set the wrong \
                 clock, or run NTP on both",
                clocks.1, clocks.0
            ),
            code => write!(
                f,
                "the KDC refuses {client} a ticket for {service} with error {code} {:?}; its log \
                 says more",
                self.text
            ),
        }
    }
}

fn wrong_secret(f: &mut fmt::Formatter<'_>, client: &Principal, file: Option<&str>) -> fmt::Result {
    match file {
        Some(file) => write!(
            f,
            "the key of {client} in {file} is not the KDC's, which may have a newer one; export it \
             again with \"ktadd -norandkey -k {file} {client}\" in kadmin.local"
        ),
        None => write!(f, "the password of {client} is wrong"),
    }
}

impl core::error::Error for TicketError {}
