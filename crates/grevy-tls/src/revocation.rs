//! Lists of revoked certificates, which authorities publish at the addresses in their certificates.
//!
//! Lists are fetched by the caller. Until a certificate's list is there, the certificate is refused, and
//! the list becomes due. Its owner connects again by itself and finds the list.

use crate::Certificate;
use crate::store::pem;
use parking_lot::Mutex;
use rustls::pki_types::UnixTime;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};
use webpki::{
    CertRevocationList, Error, ExpirationPolicy, OwnedCertRevocationList, RevocationOptions,
    RevocationOptionsBuilder, VerifiedPath,
};
use x509_parser::prelude::{CertificateRevocationList, FromDer as _};

/// Most addresses of lists. Trusted authorities have written them all.
const MAX_ADDRESSES: usize = 64;
/// Time after which a list is fetched again.
const REFRESH: Duration = Duration::from_secs(5 * 60);
/// Time after which a list is fetched again that could not be had.
const RETRY: Duration = Duration::from_secs(30);
/// Results of checks with a list.
const UNTRIED: u8 = 0;
const FAILED: u8 = 1;
const PASSED: u8 = 2;

/// All known lists, by address.
#[derive(Debug, Default)]
pub struct Revocation(Mutex<BTreeMap<String, Entry>>);

#[derive(Debug)]
struct Entry {
    list: Option<Arc<List>>,
    /// Issue of the newest earlier list that has passed a check, in seconds since 1970.
    passed: i64,
    due: Instant,
    /// Why the last attempt to fetch it failed.
    failure: Option<String>,
}

impl Entry {
    /// Returns the issue of the oldest list that may replace the present one. Others may be able to change an answer, so a
    /// list keeps older ones out. A wrong list must not do that.
    fn earliest(&mut self) -> i64 {
        let Some(list) = &self.list else {
            return self.passed;
        };
        match list.trial.load(Ordering::Relaxed) {
            // An expired list is never tried.
            UNTRIED if list.expires > seconds(UnixTime::now()) => return list.issued,
            PASSED => self.passed = list.issued,
            _ => {}
        }
        self.passed
    }
}

#[derive(Debug)]
struct List {
    parsed: CertRevocationList<'static>,
    /// The best result of checks with this list. Only a certificate's path tells the key for its signature.
    trial: AtomicU8,
    /// In seconds since 1970.
    issued: i64,
    /// In seconds since 1970.
    expires: i64,
}

/// The result of a fetched list.
#[derive(Debug, PartialEq, Eq)]
pub enum ListNews {
    /// As the last time.
    None,
    /// The first list from its address, or the first after a failure, is in use.
    InUse,
    /// The list cannot be used, for this reason. The former one holds until it expires.
    Unusable(String),
}

impl Revocation {
    /// Checks a path of certificates that are trusted apart from that.
    pub fn check(
        &self,
        path: &VerifiedPath<'_>,
        now: UnixTime,
        verify: impl FnOnce(RevocationOptions<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let others = path.intermediate_certificates().map(|it| it.der());
        let chain: Vec<_> = others.chain([path.end_entity().der()]).collect();
        let chain: Vec<_> = chain.iter().filter_map(Certificate::parse).collect();
        chain.iter().for_each(|certificate| self.want(certificate));
        let lists = self.lists(&chain, now);
        let lists = lists.ok_or(Error::UnknownRevocationStatus)?;
        let parsed: Vec<_> = lists.iter().map(|list| &list.parsed).collect();
        let options = RevocationOptionsBuilder::new(&parsed)
            .map_err(|_| Error::UnknownRevocationStatus)?
            .with_expiration_policy(ExpirationPolicy::Enforce);
        let result = verify(options.build());
        if chain.iter().all(names_a_list) {
            let trial = match result {
                Ok(()) => PASSED,
                Err(Error::CertRevoked) if lists.len() == 1 => PASSED,
                Err(Error::CertRevoked) => UNTRIED,
                Err(_) => FAILED,
            };
            for list in lists {
                list.trial.fetch_max(trial, Ordering::Relaxed);
            }
        }
        result
    }

    /// Asks for the lists that a certificate names.
    pub fn want(&self, certificate: &Certificate<'_>) {
        let mut entries = self.0.lock();
        for address in certificate.revocation_lists() {
            if entries.len() < MAX_ADDRESSES && !entries.contains_key(address) {
                let entry = Entry {
                    list: None,
                    passed: i64::MIN,
                    due: Instant::now(),
                    failure: None,
                };
                entries.insert(address.to_owned(), entry);
            }
        }
    }

    /// The addresses of lists to fetch now.
    pub fn due(&self) -> Vec<String> {
        let entries = self.0.lock();
        let now = Instant::now();
        let due = entries.iter().filter(|(_, entry)| entry.due <= now);
        due.map(|(address, _)| address.clone()).collect()
    }

    /// Takes a list from its address, or the reason why there is none.
    pub fn put(&self, address: &str, fetched: Result<Vec<u8>, String>) -> ListNews {
        // Handshakes need the lock. Long lists are therefore read before it is taken, and freed afterwards.
        let mut spare = fetched
            .and_then(|bytes| List::parse(&bytes))
            .map(|list| Some(Arc::new(list)));
        let mut entries = self.0.lock();
        let Some(entry) = entries.get_mut(address) else {
            return ListNews::None;
        };
        let now = Instant::now();
        match &mut spare {
            Ok(list) => {
                let is_news = entry.list.is_none() || entry.failure.is_some();
                entry.due = now + REFRESH;
                entry.failure = None;
                let earliest = entry.earliest();
                if list.as_ref().is_some_and(|it| it.issued >= earliest) {
                    std::mem::swap(&mut entry.list, list);
                }
                match is_news {
                    true => ListNews::InUse,
                    false => ListNews::None,
                }
            }
            Err(reason) => {
                entry.due = now + RETRY;
                let is_news = entry.failure.as_ref() != Some(reason);
                entry.failure = Some(reason.clone());
                match is_news {
                    true => ListNews::Unusable(reason.clone()),
                    false => ListNews::None,
                }
            }
        }
    }

    /// Returns the lists that decide about these certificates; `None` if one is missing or has expired.
    /// An authority may have several lists. A certificate that names none can be in any.
    fn lists(&self, chain: &[Certificate<'_>], now: UnixTime) -> Option<Vec<Arc<List>>> {
        let now = seconds(now);
        let entries = self.0.lock();
        let valid = |entry: &Entry| entry.list.clone().filter(|list| list.expires > now);
        let own = |certificate: &Certificate<'_>| {
            let mut addresses = certificate.revocation_lists();
            addresses.find_map(|address| valid(entries.get(address)?))
        };
        let named = chain.iter().filter(|it| names_a_list(it)).map(own);
        let mut lists: Vec<_> = named.collect::<Option<_>>()?;
        if !chain.iter().all(names_a_list) {
            lists.extend(entries.values().filter_map(valid));
        }
        Some(lists)
    }
}

fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

fn names_a_list(certificate: &Certificate<'_>) -> bool {
    certificate.revocation_lists().next().is_some()
}

/// Whether the bytes are a list that can be used.
#[cfg(any(test, feature = "testing"))]
pub fn is_list(bytes: &[u8]) -> bool {
    List::parse(bytes).is_ok()
}

impl List {
    fn parse(bytes: &[u8]) -> Result<Self, String> {
        let decoded = match pem::is_pem(bytes) {
            true => pem::revocation_list(bytes).ok_or("it is PEM without a revocation list")?,
            false => bytes.to_vec(),
        };
        let malformed = "it is no revocation list";
        let parsed = OwnedCertRevocationList::from_der(&decoded)
            .map_err(|error| format!("{malformed} that can be used: {error}"))?;
        let (_, facts) = CertificateRevocationList::from_der(&decoded).map_err(|_| malformed)?;
        let expires = facts
            .next_update()
            .ok_or("it does not say when it expires")?;
        Ok(Self {
            parsed: parsed.into(),
            trial: AtomicU8::new(UNTRIED),
            issued: facts.last_update().timestamp(),
            expires: expires.timestamp(),
        })
    }
}
