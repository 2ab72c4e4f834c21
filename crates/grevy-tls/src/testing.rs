//! Certificates for tests, here and in other crates, and a folder for their files. Needs the feature
//! `testing`.

use crate::der::{self, BIT_STRING, SEQUENCE, element};
use crate::{Certificate, Role, Settings, Store};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    CrlDistributionPoint, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair,
    RevokedCertParams, SerialNumber, SigningKey as _, date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

/// Whether the bytes are a list of revoked certificates that can be used.
pub fn is_revocation_list(bytes: &[u8]) -> bool {
    crate::revocation::is_list(bytes)
}

/// An authority that signs certificates.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate with its key.
pub struct Pair {
    /// The certificate.
    pub certificate: CertificateDer<'static>,
    /// Its key.
    pub key: KeyPair,
}

/// Ways in which a certificate may be unusual.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Not unusual.
    Usual,
    /// Its time is over.
    Expired,
    /// It may sign others.
    Authority,
    /// For servers only.
    ServerOnly,
}

fn params(name: &str, kind: Kind) -> CertificateParams {
    let mut params = CertificateParams::new([format!("{name}.example")]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    match kind {
        Kind::Usual => {}
        Kind::Expired => params.not_after = date_time_ymd(2001, 1, 1),
        Kind::Authority => params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained),
        Kind::ServerOnly => {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        }
    }
    params
}

impl Authority {
    /// Creates an authority with a new key.
    pub fn new(name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::self_signed(params(name, Kind::Authority), key).unwrap())
    }

    /// Creates an authority whose certificate this one signs.
    pub fn delegate(&self, name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::signed_by(params(name, Kind::Authority), key, &self.0).unwrap())
    }

    /// Its certificate.
    pub fn certificate(&self) -> CertificateDer<'static> {
        self.0.der().clone()
    }

    /// Issues a certificate for the host `NAME.example`.
    pub fn issue(&self, name: &str, kind: Kind) -> Pair {
        self.sign(&params(name, kind))
    }

    /// Issues a usual certificate that expires after this time.
    pub fn issue_for(&self, name: &str, time: Duration) -> Pair {
        let mut params = params(name, Kind::Usual);
        params.not_after = (SystemTime::now() + time).into();
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> Pair {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        Pair {
            certificate: certificate.der().clone(),
            key,
        }
    }

    /// Issues a certificate for a host, which may be `localhost` or an address.
    pub fn issue_for_host(&self, host: &str) -> Pair {
        self.sign(&CertificateParams::new([host.to_owned()]).unwrap())
    }

    /// Issues a certificate that names the address of a revocation list.
    pub fn issue_with_list(&self, name: &str, address: &str) -> Pair {
        let key = KeyPair::generate().unwrap();
        let mut params = params(name, Kind::Usual);
        params.crl_distribution_points = vec![CrlDistributionPoint {
            uris: vec![address.to_owned()],
        }];
        let certificate = params.signed_by(&key, &self.0).unwrap();
        Pair {
            certificate: certificate.der().clone(),
            key,
        }
    }

    /// Issues a list of revoked certificates, in DER. It is valid until the end of `year`.
    pub fn revocation_list(&self, revoked: &[&Pair], year: i32) -> Vec<u8> {
        self.revocation_list_of(2001, revoked, year)
    }

    /// Like [`Self::revocation_list`], for a list from the start of the year `issued`.
    pub fn revocation_list_of(&self, issued: i32, revoked: &[&Pair], year: i32) -> Vec<u8> {
        let entry = |pair: &&Pair| RevokedCertParams {
            serial_number: SerialNumber::from(pair.serial()),
            revocation_time: date_time_ymd(2001, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(issued, 1, 1),
            next_update: date_time_ymd(year, 12, 31),
            crl_number: SerialNumber::from(1_u64),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.0).unwrap().der().to_vec()
    }

    /// Issues a certificate of X.509 version 1, as `openssl x509 -req` does without further options.
    pub fn issue_v1(&self, name: &str) -> Pair {
        let pair = self.issue(name, Kind::Usual);
        let mut whole = der::expect(&mut &*pair.certificate, SEQUENCE).unwrap();
        let mut content = der::expect(&mut whole, SEQUENCE).unwrap();
        let algorithm = der::take(&mut whole).unwrap().whole;
        let mut parts = Vec::new();
        while !content.is_empty() {
            let part = der::take(&mut content).unwrap();
            // Without the version and the extensions.
            if part.tag < 0xa0 {
                parts.push(part.whole);
            }
        }
        let content = element(SEQUENCE, &parts);
        let signature = self.0.key().sign(&content).unwrap();
        let signature = element(BIT_STRING, &[&[0], &signature]);
        let certificate = element(SEQUENCE, &[&content, algorithm, &signature]);
        Pair {
            certificate: certificate.into(),
            key: pair.key,
        }
    }
}

impl Pair {
    /// A certificate that signs itself.
    pub fn self_signed(name: &str, kind: Kind) -> Self {
        let key = KeyPair::generate().unwrap();
        let certificate = params(name, kind).self_signed(&key).unwrap();
        Self {
            certificate: certificate.der().clone(),
            key,
        }
    }

    fn serial(&self) -> Vec<u8> {
        let certificate = Certificate::parse(&self.certificate).unwrap();
        certificate.parsed.raw_serial().to_vec()
    }

    /// Signs another certificate with the key of this one.
    pub fn issue(&self, name: &str) -> Self {
        let own = params("client", Kind::Usual);
        let issuer = Issuer::from_params(&own, &self.key);
        let key = KeyPair::generate().unwrap();
        let certificate = params(name, Kind::Usual).signed_by(&key, &issuer).unwrap();
        Self {
            certificate: certificate.der().clone(),
            key,
        }
    }

    /// The certificate and the key in PEM.
    pub fn pem(&self) -> String {
        pem(&self.certificate) + &self.key.serialize_pem()
    }
}

/// A store in JKS with this key and a trusted certificate.
pub fn jks(own: &Pair, trusted: &CertificateDer<'_>, password: &str) -> Vec<u8> {
    let text = |text: &str| [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat();
    let long = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let head = |kind: u32| [&kind.to_be_bytes()[..], &text("alias"), &[0; 8]].concat();
    let certificate = |der: &[u8]| [text("X.509"), long(der)].concat();
    let plain = own.key.serialize_der();
    let secret = password_bytes(password);
    let salt = [7; 20];
    let mut encrypted = salt.to_vec();
    let mut mask = salt.to_vec();
    for chunk in plain.chunks(20) {
        mask = sha1(&[&secret, &mask]);
        encrypted.extend(chunk.iter().zip(&mask).map(|(byte, mask)| byte ^ mask));
    }
    encrypted.extend(sha1(&[&secret, &plain]));
    let encrypted = element(
        SEQUENCE,
        &[
            &element(SEQUENCE, &[]),
            &element(der::OCTET_STRING, &[&encrypted]),
        ],
    );
    let body = [
        &b"\xfe\xed\xfe\xed\0\0\0\x02\0\0\0\x02"[..],
        &head(1),
        &long(&encrypted),
        &[0, 0, 0, 1],
        &certificate(&own.certificate),
        &head(2),
        &certificate(trusted),
    ];
    seal_jks(&body.concat(), password)
}

/// Adds the hash at the end of a JKS store.
pub fn seal_jks(body: &[u8], password: &str) -> Vec<u8> {
    let hash = sha1(&[&password_bytes(password), b"Mighty Aphrodite", body]);
    [body, &hash].concat()
}

/// The part of a PKCS12 store by which others notice changes of `content`.
pub fn pkcs12_mac(content: &[u8], password: &str) -> Vec<u8> {
    const SHA1: &[u8] = b"\x06\x05\x2b\x0e\x03\x02\x1a\x05\x00";
    let salt = [7; 8];
    let fill = |bytes: &[u8]| {
        let len = bytes.len().next_multiple_of(64);
        bytes.iter().copied().cycle().take(len).collect::<Vec<_>>()
    };
    let secret = [password_bytes(password), vec![0; 2]].concat();
    let key = sha1(&[&[3; 64], &fill(&salt), &fill(&secret)]);
    let pad = |mask: u8| {
        let mut block = [mask; 64];
        block
            .iter_mut()
            .zip(&key)
            .for_each(|(byte, key)| *byte ^= key);
        block
    };
    let hash = sha1(&[&pad(0x5c), &sha1(&[&pad(0x36), content])]);
    let hash = element(der::OCTET_STRING, &[&hash]);
    let digest = element(SEQUENCE, &[&element(SEQUENCE, &[SHA1]), &hash]);
    element(SEQUENCE, &[&digest, &element(der::OCTET_STRING, &[&salt])])
}

fn password_bytes(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    use sha1::Digest as _;
    sha1::Sha1::digest(parts.concat()).to_vec()
}

/// A certificate in PEM.
pub fn pem(certificate: &CertificateDer<'_>) -> String {
    use base64::Engine as _;
    let text = base64::engine::general_purpose::STANDARD.encode(certificate);
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}

/// A folder that goes away with the test.
pub struct Folder(PathBuf);

impl Folder {
    /// Creates an empty folder.
    #[expect(clippy::new_without_default, reason = "each call creates a folder")]
    pub fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("grevy-tls-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir(&path).unwrap();
        Self(path)
    }

    /// The path of a file.
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Writes a file that replaces the former one in one step.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Store {
        let new = self.path("new");
        fs::write(&new, content).unwrap();
        fs::rename(&new, self.path(name)).unwrap();
        Store::new(self.path(name), "")
    }

    /// Settings with these stores in PEM.
    pub fn settings(&self, role: Role, own: &Pair, trusted: &[&CertificateDer<'_>]) -> Settings {
        let name = format!("{role:?}");
        let trusted: String = trusted.iter().map(|it| pem(it)).collect();
        Settings {
            key_store: Some(self.write(&format!("{name}-key.pem"), own.pem())),
            trust_store: Some(self.write(&format!("{name}-trust.pem"), trusted)),
            ..Settings::new(role)
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
