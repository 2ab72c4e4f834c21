//! Finds the settings for TLS. Passwords are never arguments, because every user of a machine can see
//! those.

use grevy_client::Tls;
use grevy_proto::properties::pairs;
use grevy_tls::{Password, Role, Settings, Store};
use std::collections::HashMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

/// Longest time for which a new connection waits for changed files.
const RENEWING: Duration = Duration::from_millis(100);

/// Variable that turns TLS on or off.
const SWITCH: &str = "GREVY_TLS";
/// Variable with the file of trusted authorities.
const CA: &str = "GREVY_CA";
/// Variable with the file of the own certificate and its key.
const CERT: &str = "GREVY_CERT";

/// Where systems keep the authorities that they trust. Sources: the packages `ca-certificates` of
/// Debian, Fedora, openSUSE and Alpine; macOS.
const SYSTEM: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The options for TLS. The environment adds what they leave out.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Options {
    /// Encrypts connections. So do the two files.
    pub is_on: bool,
    /// A file with trusted authorities, instead of the system's.
    pub ca: Option<PathBuf>,
    /// A file with the own certificate and its key.
    pub cert: Option<PathBuf>,
}

impl Options {
    /// Returns what connections need for TLS. `None`: they are not encrypted.
    pub fn load(&self) -> Result<Option<Tls>, String> {
        let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        self.settings(&variable)?.map(load).transpose()
    }

    fn settings(
        &self,
        variable: &dyn Fn(&str) -> Option<OsString>,
    ) -> Result<Option<Settings>, String> {
        let store = |option: &Option<PathBuf>, name: &str| {
            let path = option
                .clone()
                .or_else(|| variable(name).map(PathBuf::from))?;
            let text = variable(&format!("{name}_PASSWORD"));
            let file = variable(&format!("{name}_PASSWORD_FILE")).map(PathBuf::from);
            let text = || Password::Text(text.unwrap_or_default().to_string_lossy().into_owned());
            Some(Store {
                path,
                password: file.map_or_else(text, Password::File),
            })
        };
        let (ca, cert) = (store(&self.ca, CA), store(&self.cert, CERT));
        let switch = variable(SWITCH);
        let is_on = match switch.as_ref().and_then(|value| value.to_str()) {
            _ if *self != Self::default() => true,
            None if switch.is_none() => ca.is_some() || cert.is_some(),
            Some("1" | "true") => true,
            Some("0" | "false") => false,
            _ => return Err(format!("{SWITCH} must be 1 for TLS, or 0 for none")),
        };
        Ok(is_on.then(|| Settings {
            trust_store: ca,
            key_store: cert,
            ..Settings::new(Role::Client)
        }))
    }
}

/// Returns what connections need for TLS to a server that is no ZooKeeper server. `authorities`: a file
/// with the authorities to trust, instead of the system's.
pub fn trusting(authorities: Option<PathBuf>) -> Result<Tls, String> {
    load(Settings {
        trust_store: authorities.map(|file| Store::new(file, "")),
        ..Settings::new(Role::Client)
    })
}

/// Returns what connections need for TLS by a Java client's properties. `None`: these do not ask for
/// it.
pub fn by_properties(text: &str) -> Result<Option<Tls>, String> {
    settings_in(text).map(load).transpose()
}

fn settings_in(text: &str) -> Option<Settings> {
    let found: HashMap<&str, &str> = pairs(text).collect();
    let is = |key, value| {
        found
            .get(key)
            .is_some_and(|is| is.eq_ignore_ascii_case(value))
    };
    let get = |key: &str| {
        let value = found.get(&*format!("zookeeper.ssl.{key}"));
        value.filter(|value| !value.is_empty()).copied()
    };
    let list =
        |key| get(key).map(|list| list.split(',').map(|one| one.trim().to_owned()).collect());
    let store = |kind: &str| {
        let text = || get(&format!("{kind}.password")).unwrap_or_default();
        Some(Store {
            path: get(&format!("{kind}.location"))?.into(),
            password: match get(&format!("{kind}.passwordPath")) {
                Some(file) => Password::File(file.into()),
                None => Password::Text(text().to_owned()),
            },
        })
    };
    is("zookeeper.client.secure", "true").then(|| Settings {
        key_store: store("keyStore"),
        trust_store: store("trustStore"),
        protocol: get("protocol").map(str::to_owned),
        enabled_protocols: list("enabledProtocols"),
        cipher_suites: list("ciphersuites"),
        checks_hosts: !is("zookeeper.ssl.hostnameVerification", "false"),
        ..Settings::new(Role::Client)
    })
}

fn load(mut settings: Settings) -> Result<Tls, String> {
    if settings.trust_store.is_none() {
        let file = system_authorities().ok_or(
            "TLS needs the authorities to trust, and this system has none in a usual place; name \
             a file with them in --ca or GREVY_CA",
        )?;
        settings.trust_store = Some(Store::new(file, ""));
    }
    let tls = grevy_tls::Tls::load(settings).map_err(|error| error.to_string())?;
    let (tls, renewing) = (Arc::new(tls), Arc::default());
    Ok(Tls::from_source(move || {
        renew_apart(&tls, &renewing);
        tls.client()
    }))
}

/// Reads changed files, because a command may run for longer than its certificate is valid. A disk that hangs must not stop
/// the session's thread, so another one reads. If the new files cannot be used yet, the next connection tries again.
fn renew_apart(tls: &Arc<grevy_tls::Tls>, renewing: &Arc<AtomicBool>) {
    if renewing.swap(true, Ordering::Relaxed) {
        return;
    }
    let (tls, flag) = (tls.clone(), renewing.clone());
    let (done, is_done) = channel::<()>();
    let started = std::thread::Builder::new().spawn(move || {
        drop(tls.renew());
        flag.store(false, Ordering::Relaxed);
        drop(done);
    });
    match started {
        Ok(_) => _ = is_done.recv_timeout(RENEWING),
        Err(_) => renewing.store(false, Ordering::Relaxed),
    }
}

/// Returns the file with the authorities that the system trusts. As with OpenSSL, `SSL_CERT_FILE` may
/// name another one.
fn system_authorities() -> Option<PathBuf> {
    let named = std::env::var_os("SSL_CERT_FILE").filter(|file| !file.is_empty());
    let mut usual = SYSTEM.iter().map(Path::new).filter(|file| file.exists());
    named
        .map(PathBuf::from)
        .or_else(|| usual.next().map(Path::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(options: &Options, variables: &[(&str, &str)]) -> Result<Option<Settings>, String> {
        options.settings(&|name| {
            let found = variables.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| value.into())
        })
    }

    #[test]
    fn a_file_or_the_switch_turns_tls_on() {
        let none = Options::default();
        let ca = Options {
            ca: Some("a".into()),
            ..Options::default()
        };
        let on = Options {
            is_on: true,
            ..Options::default()
        };
        for (options, variables, expected) in [
            (&none, &[][..], Ok(false)),
            (&none, &[("GREVY_TLS", "1")], Ok(true)),
            (&none, &[("GREVY_CERT", "b")], Ok(true)),
            (&none, &[("GREVY_CERT", "b"), ("GREVY_TLS", "0")], Ok(false)),
            (&ca, &[("GREVY_TLS", "0")], Ok(true)),
            (&on, &[], Ok(true)),
            (&none, &[("GREVY_TLS", "maybe")], Err(())),
        ] {
            let found = settings(options, variables).map(|it| it.is_some());
            assert_eq!(found.map_err(drop), expected, "{options:?} {variables:?}");
        }
    }

    #[test]
    fn passwords_come_from_the_environment_or_a_file() {
        let variables = [
            ("GREVY_CA", "ca.jks"),
            ("GREVY_CA_PASSWORD", "x"),
            ("GREVY_CERT", "ignored"),
            ("GREVY_CERT_PASSWORD_FILE", "f"),
        ];
        let options = Options {
            cert: Some("me.p12".into()),
            ..Options::default()
        };
        let found = settings(&options, &variables).unwrap().unwrap();
        assert_eq!(found.trust_store, Some(Store::new("ca.jks", "x")));
        let expected = Store {
            path: "me.p12".into(),
            password: Password::File("f".into()),
        };
        assert_eq!(found.key_store, Some(expected));
    }

    #[test]
    fn properties_of_java_clients_are_understood() {
        let plain = "zookeeper.client.secure=false\nzookeeper.ssl.keyStore.location=a\n";
        assert_eq!(settings_in(plain), None);
        let secure = "zookeeper.client.secure=true\nzookeeper.ssl.keyStore.location=a\n\
            zookeeper.ssl.keyStore.password=x\nzookeeper.ssl.trustStore.location=b\n\
            zookeeper.ssl.hostnameVerification=false\nzookeeper.ssl.enabledProtocols=TLSv1.2, TLSv1.3\n";
        let expected = Settings {
            key_store: Some(Store::new("a", "x")),
            trust_store: Some(Store::new("b", "")),
            enabled_protocols: Some(vec!["TLSv1.2".to_owned(), "TLSv1.3".to_owned()]),
            checks_hosts: false,
            ..Settings::new(Role::Client)
        };
        assert_eq!(settings_in(secure), Some(expected));
    }
}
