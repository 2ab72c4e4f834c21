//! Logging in with Kerberos.

use crate::address::HostPort;
use crate::machine::Tickets;
use grevy_kerberos::system::{self, FileError, Keeper, KeeperError, Login};
use grevy_kerberos::{Conf, FileLocation, Initiator, LoginOptions, Principal};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, oneshot};
use tracing::warn;

/// The name of ZooKeeper's servers in Kerberos.
const SERVICE: &str = "zookeeper";

/// Time for KDCs to answer during one attempt to connect.
const PATIENCE: Duration = Duration::from_millis(1500);

/// Pause between looks at the tickets.
const PAUSE: Duration = Duration::from_secs(60);

/// Time without logins after a wrong secret, at first. A new keytab may be on its way, and sessions cannot wait long.
const FIRST_PAUSE: Duration = Duration::from_secs(4);

/// A login with Kerberos: whose tickets, and for which service. Clones share the tickets, which are
/// fetched for all servers and renewed in the background.
///
/// Needs a `krb5.conf`, in the file that `KRB5_CONFIG` names or in `/etc`.
#[derive(Debug, Clone)]
pub struct Kerberos {
    keeper: Arc<Keeper>,
    /// Held by the one thread that asks KDCs, so that others wait without a thread.
    asking: Arc<Mutex<LastRefusal>>,
    /// Held by the one thread that refreshes tickets. No login waits for that thread.
    refreshing: Arc<Mutex<()>>,
    /// The service's name, or its whole principal.
    service: String,
}

/// The last refusal of the client's secret, if no login has succeeded since.
#[derive(Debug, Default)]
struct LastRefusal(Option<Refusal>);

#[derive(Debug)]
struct Refusal {
    error: KeeperError,
    at: Instant,
    pause: Duration,
}

impl LastRefusal {
    /// Gets a ticket. After a wrong secret, repeats that error for a growing time, because further logins could lock the account.
    fn ask(&mut self, keeper: &Arc<Keeper>, service: &Principal) -> Result<(), KeeperError> {
        if let Some(last) = self.0.as_ref().filter(|it| it.at.elapsed() < it.pause) {
            return Err(last.error.clone());
        }
        let outcome = keeper.ticket(service).map(drop);
        match &outcome {
            Ok(()) => self.0 = None,
            Err(error @ KeeperError::Ticket(it)) if it.is_wrong_secret() => {
                let longer = |last: Refusal| PAUSE.min(last.pause * 4);
                let pause = self.0.take().map_or(FIRST_PAUSE, longer);
                let (error, at) = (error.clone(), Instant::now());
                self.0 = Some(Refusal { error, at, pause });
            }
            Err(_) => {}
        }
        outcome
    }
}

impl Kerberos {
    /// Uses the ticket that the user has got with `kinit`.
    ///
    /// # Errors
    ///
    /// If `krb5.conf` cannot be read.
    pub fn with_ticket() -> io::Result<Self> {
        let cache = Some(FileLocation::Usual);
        Self::with_options(LoginOptions {
            cache,
            ..LoginOptions::default()
        })
    }

    /// Uses the key of a principal in a keytab.
    ///
    /// # Errors
    ///
    /// If `krb5.conf` cannot be read.
    pub fn with_keytab(principal: &str, keytab: &str) -> io::Result<Self> {
        Self::with_options(LoginOptions {
            principal: Some(principal.to_owned()),
            keytab: Some(FileLocation::Named(keytab.to_owned())),
            cache: None,
        })
    }

    /// Uses the password of a principal.
    ///
    /// # Errors
    ///
    /// If `krb5.conf` cannot be read.
    pub fn with_password(principal: &str, password: &str) -> io::Result<Self> {
        Self::new(Login::Password {
            principal: principal.to_owned(),
            password: password.to_owned(),
        })
    }

    /// Uses what a JAAS file says.
    ///
    /// # Errors
    ///
    /// If `krb5.conf` cannot be read.
    pub fn with_options(options: LoginOptions) -> io::Result<Self> {
        Self::new(Login::Options(options))
    }

    fn new(login: Login) -> io::Result<Self> {
        let read = |path: &Path| match std::fs::read(path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        };
        let conf = system::read_conf(&system::conf_path(None), &read);
        let conf: Option<Conf> = conf.map_err(|error: FileError| io::Error::other(error))?;
        Ok(Self {
            keeper: Keeper::new(login, conf.unwrap_or_default()),
            asking: Arc::default(),
            refreshing: Arc::default(),
            service: SERVICE.to_owned(),
        })
    }

    /// Sets the servers' name in Kerberos; `zookeeper` if not set. With a slash, it is the whole
    /// principal of all servers, such as `zookeeper/cluster.example`.
    pub fn service(mut self, name: &str) -> Self {
        name.clone_into(&mut self.service);
        self
    }

    fn principal(&self, host: &str) -> Result<Principal, KeeperError> {
        let (name, realm) = match self.service.split_once('@') {
            Some((name, realm)) => (name, Some(realm)),
            None => (&*self.service, None),
        };
        let (name, host) = name.split_once('/').unwrap_or((name, host));
        let mut principal = self.keeper.service(name, host)?;
        if let Some(realm) = realm {
            realm.clone_into(&mut principal.realm);
        }
        Ok(principal)
    }

    /// Keeps tickets for all servers at hand, so that a session can move while no KDC answers.
    pub(crate) async fn keep_fresh(self, servers: Vec<HostPort>) {
        for server in servers {
            if let Ok(principal) = self.principal(&server.host) {
                self.keeper.want(&principal);
            }
        }
        let mut reported = None;
        loop {
            let failure = self.refresh().await.and_then(Result::err);
            if let Some(error) = failure.as_ref().filter(|_| failure != reported) {
                warn!(%error, "cannot get Kerberos tickets for all servers");
            }
            // Further logins with a wrong secret could lock the account.
            if failure.as_ref().is_some_and(KeeperError::refuses_client) {
                return;
            }
            reported = failure;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Fetches missing and old tickets. `None`: the system has no thread for that.
    async fn refresh(&self) -> Option<Result<(), KeeperError>> {
        let turn = self.refreshing.clone().lock_owned().await;
        let keeper = self.keeper.clone();
        let (done, outcome) = oneshot::channel();
        let refresh = move || {
            let _turn = turn;
            drop(done.send(keeper.refresh()));
        };
        // A runtime waits for its own threads, so a silent KDC would delay the program's end.
        let thread = std::thread::Builder::new().name("renew-ticket".into());
        thread.spawn(refresh).ok()?;
        outcome.await.ok()
    }

    /// Gets a ticket for a server, unless there is one.
    pub(crate) async fn prepare(&self, host: &str) -> io::Result<()> {
        let principal = self.principal(host).map_err(io::Error::other)?;
        if self.keeper.known(&principal).is_some() {
            // An old ticket is renewed once there is a connection.
            return Ok(());
        }
        let keeper = self.keeper.clone();
        let silence = format!(
            "the KDC of {} has not answered yet; is kdc in krb5.conf right?",
            principal.realm
        );
        let turn = self.asking.clone();
        let asking = async {
            let mut turn = turn.lock_owned().await;
            let ask = move || turn.ask(&keeper, &principal);
            tokio::task::spawn_blocking(ask).await
        };
        // The thread goes on, and the next attempt finds the ticket.
        let ticket = tokio::time::timeout(PATIENCE, asking).await;
        let ticket = ticket.map_err(|_| io::Error::other(silence))?;
        let ticket = ticket.map_err(io::Error::other)?;
        ticket.map_err(io::Error::other)
    }
}

impl Tickets for Kerberos {
    fn begin(&self, host: &str) -> Option<(Initiator, Vec<u8>)> {
        let principal = self.principal(host).ok()?;
        let ticket = self.keeper.known(&principal)?;
        Some(Initiator::new(&ticket, system::now(), &system::seed()))
    }

    fn forget(&self, host: &str) {
        if let Ok(principal) = self.principal(host) {
            self.keeper.forget(&principal);
        }
    }
}

#[cfg(test)]
mod tests;
