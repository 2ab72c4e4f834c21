//! This server's side of logins with Kerberos: its keys, which it reads again when the keytab
//! changes, and the logins of the last minutes.

use crate::config::Kerberos;
use grevy_kerberos::system::{self, FileError, read_keytab};
use grevy_kerberos::{Host, Mark, Principal, Refusal, Replays, Service, Time};
use parking_lot::{Mutex, RwLock};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tracing::{error, info};

/// Pause between looks at the keytab.
const PAUSE: Duration = Duration::from_secs(2);

/// The keys of this server, and the logins of the last minutes.
#[derive(Debug)]
pub struct Gate {
    path: PathBuf,
    service: RwLock<Arc<Service>>,
    replays: Mutex<Replays>,
    looked: Mutex<Looked>,
}

/// Result of the last look at the keytab.
#[derive(Debug, Default)]
struct Looked {
    /// The file that was read: its number, its length and its time.
    stamp: Option<(u64, u64, i64, i64)>,
    /// The reason why the file could not be read.
    failure: Option<FileError>,
}

impl Gate {
    /// The time for which a login is remembered. A client's clock may be early, and at the next try late.
    fn period(&self) -> Duration {
        self.service.read().skew * 2
    }

    /// Begins with keys that were read.
    pub fn new(settings: &Kerberos) -> Self {
        let gate = Self {
            path: settings.keytab.clone(),
            service: RwLock::new(Arc::new(settings.service.clone())),
            replays: Mutex::default(),
            looked: Mutex::default(),
        };
        gate.looked.lock().stamp = gate.stamp();
        gate
    }

    /// Whether this server has keys in a realm.
    pub fn is_of_realm(&self, realm: &str) -> bool {
        let service = self.service.read();
        let mut entries = service.keytab.entries.iter();
        entries.any(|entry| entry.principal.realm == realm)
    }

    fn stamp(&self) -> Option<(u64, u64, i64, i64)> {
        let file = std::fs::metadata(&self.path).ok()?;
        Some((file.ino(), file.len(), file.mtime(), file.mtime_nsec()))
    }

    /// Reads the keytab again if it has changed. Keeps the former keys if it cannot be read.
    fn look(&self) {
        let mut looked = self.looked.lock();
        let stamp = self.stamp();
        if stamp == looked.stamp && looked.failure.is_none() {
            return;
        }
        match read_keytab(&self.path) {
            Ok(keytab) => {
                *looked = Looked {
                    stamp,
                    failure: None,
                };
                let mut service = self.service.write();
                if service.keytab != keytab {
                    Arc::make_mut(&mut service).keytab = keytab;
                    info!(
                        "new logins use the keys in the changed {}",
                        self.path.display()
                    );
                }
            }
            Err(failure) => {
                if looked.failure.as_ref() != Some(&failure) {
                    error!("{failure}. Logins go on with the former keys");
                }
                looked.failure = Some(failure);
            }
        }
    }

    /// Looks at the keytab until the task is dropped.
    pub async fn keep_fresh(self: Arc<Self>) {
        loop {
            tokio::time::sleep(PAUSE).await;
            let gate = self.clone();
            if tokio::task::spawn_blocking(move || gate.look())
                .await
                .is_err()
            {
                return;
            }
        }
    }
}

impl Host for Gate {
    fn now(&self) -> Time {
        system::now()
    }

    fn service(&self) -> Arc<Service> {
        self.service.read().clone()
    }

    fn remember(&self, mark: Mark, now: Time) -> Result<(), Refusal> {
        let period = self.period();
        self.replays.lock().remember(mark, now, period)
    }

    fn remember_of(&self, client: &Principal, mark: Mark, now: Time) -> Result<(), Refusal> {
        let period = self.period();
        self.replays.lock().remember_of(client, mark, now, period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_kerberos::{Encryption, Keytab};

    /// A file with one key of `a@R`.
    fn keytab(version: u8) -> Vec<u8> {
        let head = [
            0, 1, 0, 1, b'R', 0, 1, b'a', 0, 0, 0, 1, 0, 0, 0, 0, version,
        ];
        let content = [&head[..], &[0, 17, 0, 16], &[version; 16]].concat();
        [&[5, 2, 0, 0, 0, content.len() as u8], &content[..]].concat()
    }

    #[test]
    fn changed_keytabs_are_read_and_broken_ones_are_not_used() {
        let path = std::env::temp_dir().join(format!("grevy-{}.keytab", std::process::id()));
        std::fs::write(&path, keytab(1)).expect("a file");
        let service = Service {
            file: path.display().to_string(),
            keytab: Keytab::parse(&keytab(1)).expect("a keytab"),
            principal: None,
            permitted: Encryption::ALL.to_vec(),
            skew: Duration::from_secs(300),
        };
        let rules = grevy_kerberos::Rules::parse("DEFAULT", "R").expect("a rule");
        let gate = Gate::new(&Kerberos {
            keytab: path.clone(),
            service,
            rules,
        });
        let version = || gate.service().keytab.entries[0].version;
        for (bytes, expected) in [
            (&b"half a file"[..], 1),
            (&keytab(2), 2),
            (b"", 2),
            (&keytab(3), 3),
        ] {
            std::fs::write(&path, bytes).expect("a file");
            gate.look();
            assert_eq!(version(), expected);
        }
        std::fs::remove_file(&path).expect("the file");
        gate.look();
        assert_eq!(version(), 3);
    }
}
