//! The options about servers and identities, and the session with the servers.

use crate::exit::{At, Exit, Failure};
use crate::interrupt;
use crate::output::{Output, say_apart};
use clap::Args;
use grevy_cli::address::{ConnectString, DNS_SERVICE};
use grevy_cli::login::{self, Login};
use grevy_cli::{path, tls};
use grevy_client::blocking::Client;
use grevy_client::{Connector, Error, SessionEvent, Tls};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Heading of the options that most commands have.
pub const COMMON: &str = "Common options";

/// The option and the variable that name the servers.
pub const SERVER: &str = "--server or GREVY_SERVER";

/// First and longest pause after all servers were tried without success.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// Options for the connection and the output.
#[derive(Debug, Clone, Args)]
pub struct Target {
    /// Servers and identities.
    #[command(flatten)]
    pub session: Session,
    /// Let the server catch up with its leader before reading.
    #[arg(long, help_heading = COMMON,
        display_order = 803)]
    sync: bool,
    /// Also accept a server that has no quorum (reads only).
    #[arg(long, help_heading = COMMON,
        display_order = 804)]
    read_only: bool,
    /// The output format.
    #[command(flatten)]
    output: Output,
}

/// Options for the servers and the identities.
#[derive(Debug, Clone, Args)]
pub struct Session {
    /// Servers to connect to, with an optional root path. Or dns-srv://NAME[/CHROOT], whose SRV
    /// records list them.
    #[arg(
        long,
        short,
        env = "GREVY_SERVER",
        default_value = "localhost:2181",
        value_name = "HOST:PORT[,HOST:PORT…][/CHROOT]",
        help_heading = COMMON,
        display_order = 800
    )]
    pub server: String,
    /// An identity, such as digest:user:password; may be given several times.
    #[arg(
        long,
        env = "GREVY_AUTH",
        hide_env_values = true,
        value_name = "SCHEME:ID",
        help_heading = COMMON,
        display_order = 801
    )]
    auth: Vec<String>,
    /// Log in with SASL, with the section Client of a JAAS file. Or set GREVY_SASL_FILE, or
    /// GREVY_SASL to user:password.
    #[arg(long, value_name = "FILE", help_heading = COMMON, display_order = 801)]
    sasl: Option<PathBuf>,
    /// Log in with your Kerberos ticket, which kinit gets. Or set GREVY_KERBEROS=1.
    #[arg(long, help_heading = COMMON, display_order = 801)]
    kerberos: bool,
    /// Log in with Kerberos, with the key in this file. Or set GREVY_KEYTAB, and GREVY_PRINCIPAL if
    /// the file has several keys.
    #[arg(long, value_name = "FILE", help_heading = COMMON, display_order = 801)]
    keytab: Option<PathBuf>,
    /// Encrypt connections. Or set GREVY_TLS=1.
    #[arg(long, help_heading = COMMON, display_order = 801)]
    tls: bool,
    /// Use TLS, and trust the authorities in this file instead of the system's. Or set GREVY_CA.
    #[arg(long, value_name = "FILE", help_heading = COMMON, display_order = 801)]
    ca: Option<PathBuf>,
    /// Use TLS, and show the certificate in this file, which also has the key. Or set GREVY_CERT,
    /// and GREVY_CERT_PASSWORD or GREVY_CERT_PASSWORD_FILE if the file has a password.
    #[arg(long, value_name = "FILE", help_heading = COMMON, display_order = 801)]
    cert: Option<PathBuf>,
    /// Session timeout, and longest time to wait for a server or its answer. Servers that restart
    /// within that time are waited for.
    #[arg(
        long,
        default_value_t = 10_000,
        value_name = "MS",
        value_parser = clap::value_parser!(u64).range(1..=i32::MAX as u64),
        help_heading = COMMON,
        display_order = 802
    )]
    timeout: u64,
}

impl Target {
    /// Opens a session, and waits for a server until the time is over.
    pub fn connect(&self) -> Result<Connection, Failure> {
        self.open(Wait::UntilTimeout)
    }

    /// Opens a session if any server can be reached at once.
    pub fn connect_at_once(&self) -> Result<Connection, Failure> {
        self.open(Wait::ForOneRound)
    }

    fn open(&self, wait: Wait) -> Result<Connection, Failure> {
        let connection = self.session.open(self.connector()?, SERVER, wait)?;
        self.catch_up(&connection.client).at("")?;
        Ok(connection)
    }

    /// Starts a session without waiting for a server, or [catching up](Self::catch_up). `listener` hears of changes of its state.
    pub fn start(
        &self,
        listener: impl Fn(&SessionEvent) + Send + Sync + 'static,
    ) -> Result<Connection, Failure> {
        self.session
            .start_with(self.connector()?.listener(listener))
    }

    fn connector(&self) -> Result<Connector, Failure> {
        let connector = self.session.connector(&self.session.server, SERVER)?;
        Ok(connector.can_be_read_only(self.read_only))
    }

    /// Lets the client's server catch up with its leader, if `--sync` is given.
    pub fn catch_up(&self, client: &Client) -> Result<(), Error> {
        match self.sync {
            true => client.sync("/").wait(),
            false => Ok(()),
        }
    }

    /// Returns the route to the servers of `--server`.
    pub(crate) fn route(&self) -> Route {
        self.session.route(&self.session.server)
    }

    /// Returns true if the output is JSON.
    pub fn is_json(&self) -> bool {
        self.output.is_json()
    }
}

/// Facts about the way to the servers that matter for planned changes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Route {
    /// Length of the chroot, which requests have before each path.
    pub chroot: usize,
    /// Time in which a trial is sent again after a lost connection.
    pub patience: Duration,
}

/// Servers to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    /// Keep trying, because a server may be restarting.
    UntilTimeout,
    /// Try each server once.
    ForOneRound,
}

impl Session {
    /// Counts the servers of `--server`. A DNS service counts as three.
    pub(crate) fn server_count(&self) -> u32 {
        let connect = self.server.parse::<grevy_client::ConnectString>();
        let servers = connect.iter().flat_map(|it| &it.servers);
        servers
            .map(|it| if it.service().is_some() { 3 } else { 1 })
            .sum()
    }

    /// The session timeout, and the time limit for connecting and for each request.
    pub fn patience(&self) -> Duration {
        Duration::from_millis(self.timeout)
    }

    /// Returns the route to these servers.
    pub(crate) fn route(&self, servers: &str) -> Route {
        Route {
            chroot: ConnectString::parse(servers).map_or(0, |it| it.chroot.len()),
            patience: self.patience(),
        }
    }

    /// Opens a session with other servers. Error messages name `option`.
    pub fn connect_to(&self, server: &str, option: &str) -> Result<Connection, Failure> {
        self.open(self.connector(server, option)?, option, Wait::UntilTimeout)
    }

    /// Starts a session without waiting for a server. `listener` hears of changes of its state.
    pub fn start(
        &self,
        listener: impl Fn(&SessionEvent) + Send + Sync + 'static,
    ) -> Result<Connection, Failure> {
        self.start_with(self.connector(&self.server, SERVER)?.listener(listener))
    }

    fn start_with(&self, connector: Connector) -> Result<Connection, Failure> {
        Connection::start(connector.request_timeout(self.patience()))
    }

    /// Like [`Self::connect_to`], but only if any server can be reached at once.
    pub fn connect_at_once_to(&self, server: &str) -> Result<Connection, Failure> {
        self.open(self.connector(server, SERVER)?, SERVER, Wait::ForOneRound)
    }

    /// Whether the servers of `--server` know a session that is opened at `other`. A copy of their files knows no new one.
    pub fn is_ensemble_of(&self, other: &str, option: &str) -> Result<bool, Failure> {
        let opened = self.connect_to(other, option)?;
        let Some(ticket) = opened.client.ticket() else {
            return Ok(false);
        };
        // Its client would take the session back.
        opened.client.leave();
        let resumed = self.start_with(self.connector(&self.server, SERVER)?.resume(ticket))?;
        let client = &resumed.client;
        match client.wait(client.connected_within(self.patience())) {
            Ok(()) => Ok(true),
            Err(Error::SessionExpired { .. }) => Ok(false),
            Err(error) => Err(Failure::request(&error, "")),
        }
    }

    /// Returns the settings of a session with `server`, which `option` has named.
    pub fn connector(&self, server: &str, option: &str) -> Result<Connector, Failure> {
        if let Some((scheme, rest)) = server.split_once("://")
            && !server.starts_with(DNS_SERVICE)
        {
            let text = format!("{option}: {server}: write {rest}, without {scheme}://");
            return Err(Failure::usage(text));
        }
        let wrong = |why: String| Failure::usage(format!("{option}: {server}: {why}"));
        let connect = ConnectString::parse(server).map_err(wrong)?;
        let mut connector = connect
            .connector()
            .map_err(|error| wrong(error.to_string()))?
            .session_timeout(self.patience())
            .pauses(PAUSES.0, PAUSES.1);
        if let Some(login) = self.login()? {
            connector = login.apply(connector);
        }
        if let Some(tls) = self.tls()? {
            connector = connector.tls(tls);
        }
        for (scheme, id) in self.identities()? {
            connector = connector.auth(&scheme, id.as_bytes());
        }
        Ok(connector)
    }

    /// Returns scheme and id of each given identity.
    pub fn identities(&self) -> Result<Vec<(String, String)>, Failure> {
        let identity = |auth: &String| {
            let (scheme, id) = auth.split_once(':').ok_or_else(|| {
                Failure::usage("--auth takes scheme:id, such as digest:user:password")
            })?;
            if scheme == "sasl" {
                return Err(Failure::usage(
                    "--auth cannot log in with SASL; use --sasl FILE, or set GREVY_SASL to \
                     user:password",
                ));
            }
            Ok((scheme.to_owned(), id.to_owned()))
        };
        // Treats an empty environment variable as not set.
        let given = self.auth.iter().filter(|auth| !auth.is_empty());
        given.map(identity).collect()
    }

    /// Returns how to log in with SASL.
    pub fn login(&self) -> Result<Option<Login>, Failure> {
        let options = login::Options {
            jaas: self.sasl.clone(),
            kerberos: self.kerberos,
            keytab: self.keytab.clone(),
        };
        options.load().map_err(Failure::usage)
    }

    /// Returns what connections need for TLS. `None`: they are not encrypted.
    pub fn tls(&self) -> Result<Option<Tls>, Failure> {
        let options = tls::Options {
            is_on: self.tls,
            ca: self.ca.clone(),
            cert: self.cert.clone(),
        };
        options.load().map_err(Failure::usage)
    }

    fn open(&self, connector: Connector, option: &str, wait: Wait) -> Result<Connection, Failure> {
        let start = Instant::now();
        let limit = self.patience();
        let mut connector = connector.request_timeout(limit);
        if wait == Wait::UntilTimeout {
            connector = telling_why(connector, limit, "--timeout");
        }
        let connection = Connection::start(connector)?;
        let client = &connection.client;
        let connected = match wait {
            Wait::UntilTimeout => client.wait(client.connected_within(limit)),
            Wait::ForOneRound => client.wait(async {
                tokio::select! {
                    reached = client.reached() => reached,
                    connected = client.connected_within(limit) => connected,
                }
            }),
        };
        let failed = |error| match error {
            Error::ConnectionLoss { reason, .. } => no_server(&reason, option),
            error => Failure::request(&error, ""),
        };
        connected.map_err(failed)?;
        // After a long wait, the server also has to answer within the same time.
        if start.elapsed() > limit / 4 {
            let rest = limit.saturating_sub(start.elapsed());
            let answered = client.wait(client.exists("/").within(rest));
            answered.map(drop).or_else(|error| match error {
                Error::ConnectionLoss { .. } if start.elapsed() >= limit => {
                    let reason = format!("no answer within {} ms", limit.as_millis());
                    Err(no_server(&reason, option))
                }
                Error::ConnectionLoss { .. } => Err(failed(error)),
                // The command's own request shows what is wrong.
                _ => Ok(()),
            })?;
        }
        Ok(connection)
    }
}

/// Makes a session tell a user at a terminal, once, why the command waits. `option` sets the time.
pub fn telling_why(connector: Connector, limit: Duration, option: &'static str) -> Connector {
    if !io::stderr().is_terminal() {
        return connector;
    }
    let is_told = AtomicBool::new(false);
    connector.listener(move |event| {
        if let SessionEvent::Unreachable(why) = event
            && !is_told.swap(true, Ordering::Relaxed)
        {
            let seconds = limit.as_secs_f32();
            say_apart(format!("{why}; trying for {seconds} s ({option})"));
        }
    })
}

/// No server can be reached. `option` named the servers.
pub fn no_server(reason: &str, option: &str) -> Failure {
    let more = match reason.contains("TLS") {
        true => "; for TLS, see --tls, --ca and --cert",
        false => "",
    };
    let text = format!("{reason} (address from {option}{more})");
    Failure::new(Exit::NoServer, text)
}

/// A session that ends when dropped, or when a signal ends this process.
pub struct Connection {
    /// The client that makes requests.
    pub client: Client,
}

impl Connection {
    fn start(connector: Connector) -> Result<Self, Failure> {
        let client = Client::start(connector)
            .map_err(|error| Failure::usage(format!("cannot start a thread: {error}")))?;
        interrupt::close_at_end(&client)?;
        Ok(Self { client })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        interrupt::close(&self.client);
    }
}

/// Parses an argument that must be a valid path.
pub fn znode_path(text: &str) -> Result<String, String> {
    path::check(text)?;
    Ok(text.to_owned())
}

/// Returns the path of a child.
pub fn join(parent: &str, child: &str) -> String {
    match parent {
        "/" => format!("/{child}"),
        _ => format!("{parent}/{child}"),
    }
}
