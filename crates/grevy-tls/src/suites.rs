//! Protocols and cipher suites by the names that Java gives them.

use crate::{Error, Role, Settings};
use rustls::crypto::{CryptoProvider, ring};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

/// Protocols and a provider of cryptography with the configured cipher suites.
#[derive(Debug)]
pub struct Suites {
    pub versions: Vec<&'static SupportedProtocolVersion>,
    pub provider: CryptoProvider,
    /// Remarks for the operator.
    pub remarks: Vec<String>,
}

impl Suites {
    /// Picks what the settings name. Leaves out names that only Java knows, and says so.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let mut remarks = Vec::new();
        let versions = versions(settings, &mut remarks)?;
        #[expect(deprecated, reason = "ring builds without further tools")]
        let mut provider = ring::default_provider();
        if let Some(names) = &settings.cipher_suites {
            let known =
                |suite: &SupportedCipherSuite| names.iter().any(|name| is_named(suite, name));
            let all = &mut provider.cipher_suites;
            for name in names {
                if !all.iter().any(|suite| is_named(suite, name)) {
                    remarks.push(format!(
                        "the cipher suite {name} is not supported and left out"
                    ));
                }
            }
            all.retain(known);
        }
        if settings.role == Role::Peer {
            // TLS 1.2 cannot renew its keys, and a key of AES lasts for only 16 million packets.
            let wears_out = |suite: &SupportedCipherSuite| match suite {
                SupportedCipherSuite::Tls12(suite) => suite.common.confidentiality_limit < u64::MAX,
                SupportedCipherSuite::Tls13(_) => false,
            };
            provider.cipher_suites.sort_by_key(wears_out);
        }
        let is_usable = |suite: &SupportedCipherSuite| versions.contains(&suite.version());
        if !provider.cipher_suites.iter().any(is_usable) {
            let names = settings.cipher_suites.as_deref().unwrap_or_default();
            return Err(Error::CipherSuites(names.join(",")));
        }
        Ok(Self {
            versions,
            provider,
            remarks,
        })
    }
}

fn versions(
    settings: &Settings,
    remarks: &mut Vec<String>,
) -> Result<Vec<&'static SupportedProtocolVersion>, Error> {
    let one = settings.protocol.as_ref().map(std::slice::from_ref);
    let Some(names) = settings.enabled_protocols.as_deref().or(one) else {
        return Ok(vec![&TLS13, &TLS12]);
    };
    let mut versions = Vec::new();
    for name in names {
        match &*name.to_ascii_uppercase() {
            "TLSV1.3" => versions.push(&TLS13),
            "TLSV1.2" => versions.push(&TLS12),
            "TLS" => versions.extend([&TLS13, &TLS12]),
            _ => remarks.push(format!("the protocol {name} is not supported and left out")),
        }
    }
    match versions.is_empty() {
        true => Err(Error::Protocols(names.join(","))),
        false => Ok(versions),
    }
}

/// Whether Java calls the suite so.
fn is_named(suite: &SupportedCipherSuite, name: &str) -> bool {
    let suite = suite.suite().as_str().unwrap_or_default();
    match suite.strip_prefix("TLS13_") {
        Some(rest) => name.strip_prefix("TLS_") == Some(rest),
        None => name == suite,
    }
}
