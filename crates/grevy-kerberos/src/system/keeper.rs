//! Keeps one client's tickets, and renews them before they expire.

use super::files::{FileError, cache_path, keytab_path, read_keytab};
use super::network::{Network, Routes};
use super::now;
use crate::cache::Cache;
use crate::conf::Conf;
use crate::credential::Credential;
use crate::login::{FileLocation, LoginOptions};
use crate::principal::{BadPrincipal, Principal};
use crate::tickets::{Secret, TicketError, log_in, ticket_for};
use crate::time::Time;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Most services that are remembered without a valid ticket.
pub(super) const MAX_WANTED: usize = 256;

/// The way in which a client gets its first ticket.
#[derive(Clone, PartialEq, Eq)]
pub enum Login {
    /// As a JAAS file says: from a ticket cache or a keytab.
    Options(LoginOptions),
    /// With a password.
    Password {
        /// The principal.
        principal: String,
        /// Its password.
        password: String,
    },
}

/// Keeps the password out of logs.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Options(options) => options.fmt(f),
            Self::Password { principal, .. } => write!(f, "Password({principal})"),
        }
    }
}

/// Reason why there is no ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeeperError {
    /// A file cannot be used.
    File(FileError),
    /// This text is no principal.
    Principal(String, BadPrincipal),
    /// The ticket cache has no valid ticket. `None`: it never had one.
    NoTicket(PathBuf, Option<Time>),
    /// The ticket cache is somebody else's.
    OtherClient {
        /// The ticket cache.
        path: PathBuf,
        /// Its owner.
        owner: Principal,
        /// The client whose ticket is wanted.
        wanted: String,
    },
    /// The keytab is empty.
    NoKeys(PathBuf),
    /// A KDC gives none.
    Ticket(TicketError),
}

impl KeeperError {
    /// Whether a KDC refuses the client or its secret. Further attempts may lock the account.
    pub fn refuses_client(&self) -> bool {
        match self {
            Self::Ticket(TicketError::WrongSecret { .. }) => true,
            Self::Ticket(error @ TicketError::Refused(_)) => !error.is_unknown_service(),
            _ => false,
        }
    }
}

impl fmt::Display for KeeperError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(error) => error.fmt(f),
            Self::Principal(text, error) => write!(f, "{text:?} {error}"),
            Self::NoTicket(path, None) => {
                write!(f, "{} has no ticket; get one with kinit", path.display())
            }
            Self::NoTicket(path, Some(end)) => write!(
                f,
                "the ticket in {} has expired at {end}; get a new one with kinit",
                path.display()
            ),
            Self::OtherClient {
                path,
                owner,
                wanted,
            } => write!(
                f,
                "{} has the ticket of {owner}; run \"kinit {wanted}\", or correct the principal",
                path.display()
            ),
            Self::NoKeys(path) => write!(f, "{} has no keys", path.display()),
            Self::Ticket(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for KeeperError {}

impl From<FileError> for KeeperError {
    fn from(error: FileError) -> Self {
        Self::File(error)
    }
}

impl From<TicketError> for KeeperError {
    fn from(error: TicketError) -> Self {
        Self::Ticket(error)
    }
}

/// One client's tickets. They are renewed in the background when half of their time is over.
#[derive(Debug)]
pub struct Keeper {
    login: Login,
    conf: Conf,
    tickets: Mutex<Tickets>,
    /// Held while KDCs are asked for one ticket. A refresh goes without it, so that it delays no login.
    asking: Mutex<()>,
}

#[derive(Debug, Default)]
struct Tickets {
    first: Option<Credential>,
    services: BTreeMap<Principal, Arc<Credential>>,
    /// Services whose tickets are fetched even if none is left, in the order of their last requests.
    wanted: VecDeque<Principal>,
    /// Services that have refused their present tickets.
    doubted: BTreeSet<Principal>,
    /// The ways to the KDCs that have given the last ticket.
    routes: Routes,
}

impl Tickets {
    fn want(&mut self, service: &Principal) {
        self.give_up(service);
        if self.wanted.len() == MAX_WANTED {
            self.wanted.pop_front();
        }
        self.wanted.push_back(service.clone());
    }

    fn give_up(&mut self, service: &Principal) {
        self.wanted.retain(|wanted| wanted != service);
    }
}

impl Keeper {
    /// Makes a keeper without tickets.
    pub fn new(login: Login, conf: Conf) -> Arc<Self> {
        Arc::new(Self {
            login,
            conf,
            tickets: Mutex::default(),
            asking: Mutex::default(),
        })
    }

    /// The settings in `krb5.conf`.
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    /// Returns a ticket for a service. Blocks while KDCs are asked, for some seconds at most.
    ///
    /// # Errors
    ///
    /// If there is no ticket, with the reason and the step that helps.
    pub fn ticket(self: &Arc<Self>, service: &Principal) -> Result<Arc<Credential>, KeeperError> {
        if let Some(ticket) = self.known(service) {
            if is_old(&ticket) {
                self.renew(service);
            }
            return Ok(ticket);
        }
        let _asking = lock(&self.asking);
        // Another thread may have asked meanwhile.
        match self.known(service) {
            Some(ticket) => Ok(ticket),
            None => self.ask(service),
        }
    }

    /// Returns the service's ticket if it is there at once.
    pub fn known(&self, service: &Principal) -> Option<Arc<Credential>> {
        let tickets = lock(&self.tickets);
        let ticket = tickets.services.get(service);
        ticket.filter(|ticket| ticket.end > now()).cloned()
    }

    /// Forgets a service's ticket, because the service does not accept it. The service may have got
    /// new keys.
    pub fn forget(&self, service: &Principal) {
        lock(&self.tickets).services.remove(service);
    }

    /// Like [`forget`](Self::forget), but keeps the ticket until a KDC has given a new one. The service may have had another reason.
    pub fn replace(self: &Arc<Self>, service: &Principal) {
        lock(&self.tickets).doubted.insert(service.clone());
        self.renew(service);
    }

    /// Makes [`refresh`](Self::refresh) fetch a ticket for a service. Returns at once.
    pub fn want(&self, service: &Principal) {
        lock(&self.tickets).want(service);
    }

    /// Renews all tickets that were refused, or of which half of the time is over. Fetches missing ones that
    /// were asked for before, unless the KDC does not know their service. Blocks while KDCs are asked.
    ///
    /// # Errors
    ///
    /// If a ticket cannot be renewed; the others are, unless the login fails. The old one is used until it expires.
    pub fn refresh(&self) -> Result<(), KeeperError> {
        let services: BTreeSet<Principal> = {
            let mut tickets = lock(&self.tickets);
            tickets.services.retain(|_, ticket| ticket.end > now());
            let services = tickets.services.keys().chain(&tickets.wanted);
            services.cloned().collect()
        };
        let mut outcome = Ok(());
        for service in services {
            let is_doubted = lock(&self.tickets).doubted.contains(&service);
            if is_doubted || self.known(&service).is_none_or(|ticket| is_old(&ticket)) {
                let mut network = self.network();
                // Further logins with a wrong secret could lock the account.
                let first = self.first_ticket(&mut network)?;
                if let Err(error) = self.ask_with(network, first, &service) {
                    outcome = Err(error);
                }
            }
        }
        outcome
    }

    /// Asks for a new ticket in the background, unless somebody does.
    fn renew(self: &Arc<Self>, service: &Principal) {
        let (keeper, service) = (self.clone(), service.clone());
        let renewal = move || {
            if let Ok(_asking) = keeper.asking.try_lock() {
                // The present ticket is still good. The next caller tries again.
                let _ = keeper.ask(&service);
            }
        };
        let thread = std::thread::Builder::new().name("renew-ticket".into());
        drop(thread.spawn(renewal));
    }

    fn ask(&self, service: &Principal) -> Result<Arc<Credential>, KeeperError> {
        self.want(service);
        let mut network = self.network();
        let first = self.first_ticket(&mut network)?;
        self.ask_with(network, first, service)
    }

    /// Begins the requests for one ticket. After a failure, the next ones look for the KDCs anew.
    fn network(&self) -> Network<'_> {
        let routes = core::mem::take(&mut lock(&self.tickets).routes);
        Network::along(&self.conf, routes)
    }

    /// Returns the ticket with which all others are fetched. Logs in if that is missing or old.
    fn first_ticket(&self, network: &mut Network<'_>) -> Result<Credential, KeeperError> {
        let known = lock(&self.tickets).first.clone();
        match known.filter(|first| !is_old(first)) {
            Some(first) => Ok(first),
            None => self.log_in(network),
        }
    }

    fn ask_with(
        &self,
        mut network: Network<'_>,
        first: Credential,
        service: &Principal,
    ) -> Result<Arc<Credential>, KeeperError> {
        let ticket = ticket_for(&mut network, &first, service, &self.conf.permitted);
        let mut tickets = lock(&self.tickets);
        // The KDC may have new keys, so a refusal makes the next try begin anew.
        let is_usable = matches!(ticket, Ok(_) | Err(TicketError::NoAnswer { .. }));
        tickets.first = is_usable.then_some(first);
        if ticket.as_ref().is_err_and(TicketError::is_unknown_service) {
            tickets.give_up(service);
        }
        let ticket = Arc::new(ticket?);
        tickets.services.insert(service.clone(), ticket.clone());
        tickets.doubted.remove(service);
        tickets.routes = network.into_routes();
        Ok(ticket)
    }

    fn log_in(&self, network: &mut Network<'_>) -> Result<Credential, KeeperError> {
        let options = match &self.login {
            Login::Options(options) => options,
            Login::Password {
                principal,
                password,
            } => {
                let client = self.principal(principal)?;
                let secret = Secret::Password(password.clone());
                return Ok(log_in(network, &client, &secret, &self.conf.permitted)?);
            }
        };
        let client = match &options.principal {
            Some(name) => Some(self.principal(name)?),
            None => None,
        };
        let cached = options.cache.as_ref();
        let cached = cached.map(|place| self.cached(place, client.as_ref()));
        let place = match (cached, &options.keytab) {
            (Some(Ok(ticket)), _) => return Ok(ticket),
            (Some(Err(error)), None) => return Err(error),
            (_, place) => place.as_ref().unwrap_or(&FileLocation::Usual),
        };
        let path = keytab_path(place, &self.conf);
        let keytab = read_keytab(&path)?;
        let client = client.or_else(|| Some((*keytab.principals().first()?).clone()));
        let client = client.ok_or_else(|| KeeperError::NoKeys(path.clone()))?;
        let secret = Secret::Keys {
            file: path.display().to_string(),
            keytab,
        };
        Ok(log_in(network, &client, &secret, &self.conf.permitted)?)
    }

    /// Returns the first ticket from a cache, which `kinit` may have written anew.
    fn cached(
        &self,
        place: &FileLocation,
        client: Option<&Principal>,
    ) -> Result<Credential, KeeperError> {
        let path = cache_path(place, &self.conf)?;
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Err(KeeperError::NoTicket(path, None));
            }
            Err(error) => return Err(FileError::io(&path, &error).into()),
        };
        let cache = Cache::parse(&bytes).map_err(|error| FileError::new(&path, error))?;
        if let Some(wanted) = client.filter(|wanted| !wanted.is_like(&cache.client)) {
            return Err(KeeperError::OtherClient {
                path,
                owner: cache.client,
                wanted: wanted.to_string(),
            });
        }
        match cache.first() {
            Some(ticket) if ticket.end > now() => Ok(ticket.clone()),
            ticket => Err(KeeperError::NoTicket(path, ticket.map(|ticket| ticket.end))),
        }
    }

    fn principal(&self, name: &str) -> Result<Principal, KeeperError> {
        let realm = self.conf.default_realm.as_deref();
        let principal = Principal::parse(name, realm);
        principal.map_err(|error| KeeperError::Principal(name.into(), error))
    }

    /// The service with this name at a host. The realm is that of the host, or else the client's.
    ///
    /// # Errors
    ///
    /// If no realm is known.
    pub fn service(&self, name: &str, host: &str) -> Result<Principal, KeeperError> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let parts: Vec<&str> = Vec::from([name, &host]);
        if let Some(realm) = self.conf.realm_of(&host) {
            return Ok(Principal::new(parts, realm));
        }
        let own = match &self.login {
            Login::Options(options) => options.principal.as_deref(),
            Login::Password { principal, .. } => Some(&**principal),
        };
        let own = own.and_then(|own| self.principal(own).ok());
        let realm = self.conf.default_realm.clone();
        let realm = realm.or_else(|| Some(own?.realm)).ok_or_else(|| {
            KeeperError::Principal(alloc::format!("{name}/{host}"), BadPrincipal::NoRealm)
        })?;
        Ok(Principal::new(parts, &realm))
    }
}

/// Whether half of a ticket's time is over. A ticket ends with the first ticket at the latest, so a quarter of the longest time is left.
fn is_old(ticket: &Credential) -> bool {
    let whole = ticket.end.distance(ticket.start);
    let now = now();
    now >= ticket.end || ticket.end.distance(now) < whole / 2
}

/// A thread that panicked has left no half-written ticket behind.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
