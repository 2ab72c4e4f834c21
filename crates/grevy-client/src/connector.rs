//! Settings of a client, and opening its session.

use crate::address::{AddressError, ConnectString};
use crate::client::{Client, Spawn, Task};
use crate::driver::{Driver, Listener, SessionEvent};
use crate::error::Error;
use crate::link;
use crate::machine::{Chance, Options, Ticket};
use crate::security::Security;
use crate::seeds::Seeds;
use crate::transport::{Stream, Transport};
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Settings of a client. Set what differs from the defaults, then [`connect`](Self::connect).
///
/// ```
/// # grevy_testing::run_at(async |address| {
/// use grevy_client::Connector;
/// use std::time::Duration;
///
/// let servers = "a:2181,b:2181,c:2181/app";
/// # let servers = &format!("{address},{address},{address}/app");
/// let client = Connector::new(servers)?
///     .session_timeout(Duration::from_secs(10))
///     .can_be_read_only(true)
///     .connect()
///     .await?;
/// assert_eq!(client.session_timeout(), Duration::from_secs(10));
/// # Ok(())
/// # });
/// ```
#[derive(Clone)]
pub struct Connector {
    options: Options,
    chroot: String,
    identities: Vec<(String, Vec<u8>)>,
    connect_timeout: Option<Duration>,
    request_timeout: Option<Duration>,
    security: Security,
    seed: Option<u64>,
    spawn: Option<Spawn>,
    listener: Option<Listener>,
}

impl Connector {
    /// Starts with default settings for the servers of a connection string,
    /// `host:port[,host:port…][/chroot]`. With `dns-srv://name[/chroot]`, the SRV records of that DNS
    /// name list the servers. They are looked up each minute, and when no server can be reached.
    ///
    /// # Errors
    ///
    /// If `connect` is not a connection string.
    pub fn new(connect: &str) -> Result<Self, AddressError> {
        let ConnectString { servers, chroot } = connect.parse()?;
        Ok(Self {
            options: Options::new(servers),
            chroot,
            identities: Vec::new(),
            connect_timeout: None,
            request_timeout: None,
            security: Security::default(),
            seed: None,
            spawn: None,
            listener: None,
        })
    }

    /// Sets the session timeout to ask for; 30 s if not set. The session expires when no server
    /// hears from it for that long. The server may grant another timeout, as its limits allow.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.options.session_timeout = timeout;
        self
    }

    /// Sets how long connecting may take before it fails; the session timeout if not set.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = Some(timeout);
        self
    }

    /// Gives each request this much time for everything: waiting for a server, the answer, and
    /// further attempts. Within that time, requests wait while servers restart, and reads whose
    /// connection was lost are sent again. Writes are never sent twice. For requests that wait behind
    /// others, the time begins again with each answer.
    ///
    /// If not set, requests fail when each server was tried once without success, and wait for their
    /// answers as long as the connection lasts.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    /// use std::time::Duration;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Connector::new(servers)?
    ///     .request_timeout(Duration::from_secs(10))
    ///     .connect()
    ///     .await?;
    /// // Survives the restart of a server.
    /// let (names, _) = client.get_children("/").await?;
    /// println!("{names:?}");
    /// # Ok(())
    /// # });
    /// ```
    pub fn request_timeout(mut self, limit: Duration) -> Self {
        self.request_timeout = Some(limit);
        self
    }

    /// Sets whether a server that is cut off from its ensemble is accepted while no other can be
    /// reached. Such a server answers only reads, which may be stale. The client keeps looking for
    /// a better one.
    pub fn can_be_read_only(mut self, yes: bool) -> Self {
        self.options.can_be_read_only = yes;
        self
    }

    /// Adds an identity, which is sent to every server before any request. For the scheme `digest`,
    /// the secret is `user:password`.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Connector::new(servers)?
    ///     .auth("digest", b"alice:secret")
    ///     .connect()
    ///     .await?;
    /// assert!(client.who_am_i().await?.iter().any(|identity| identity.user == "alice"));
    /// # Ok(())
    /// # });
    /// ```
    pub fn auth(mut self, scheme: &str, secret: &[u8]) -> Self {
        self.identities.push((scheme.to_owned(), secret.to_vec()));
        self
    }

    /// Logs in with SASL DIGEST-MD5 on each connection, before any request. If a server refuses, the
    /// session ends as [`AuthFailed`](Error::AuthFailed).
    ///
    /// ```no_run
    /// # fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use grevy_client::Connector;
    ///
    /// // Needs a server with accounts in a JAAS file.
    /// let connector = Connector::new("zk.example:2181")?.sasl("bob", "secret");
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "sasl")]
    pub fn sasl(mut self, user: &str, password: &str) -> Self {
        self.security.sasl = Some(crate::machine::Credentials {
            user: user.to_owned(),
            password: password.to_owned(),
        });
        self
    }

    /// Logs in with Kerberos on each connection, before any request. A refused ticket is replaced.
    /// If that server refuses the fresh one, too, the session ends as [`AuthFailed`](Error::AuthFailed).
    ///
    /// ```no_run
    /// # fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use grevy_client::{Connector, Kerberos};
    ///
    /// // Needs a KDC, and a server with a keytab in its JAAS file.
    /// let login = Kerberos::with_keytab("bob@EXAMPLE.COM", "/etc/bob.keytab")?;
    /// let connector = Connector::new("zk1.example.com:2181")?.kerberos(login);
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "kerberos")]
    pub fn kerberos(mut self, login: crate::kerberos::Kerberos) -> Self {
        self.security.kerberos = Some(login);
        self
    }

    /// Connects with TLS. The servers' ports must expect that (`secureClientPort`).
    ///
    /// ```no_run
    /// # fn example(roots: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
    /// use grevy_client::{Connector, Tls};
    ///
    /// // Needs a server with a `secureClientPort`, and the root certificate that signed its own.
    /// let connector = Connector::new("zk.example:2281")?.tls(Tls::new(roots)?);
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "tls")]
    pub fn tls(mut self, tls: crate::tls::Tls) -> Self {
        self.security.tls = Some(tls);
        self
    }

    /// Reaches servers in another way than by TCP.
    pub fn transport(mut self, transport: impl Transport) -> Self {
        self.security.transport = Arc::new(transport);
        self
    }

    /// Sets the seed for everything that the client leaves to chance: the order of servers, pauses,
    /// the names of protected znodes. Use it only in tests and simulations: of two clients with the
    /// same seed, one may mistake the other's znodes for its own.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Runs the client's background tasks with `spawn`, instead of on the current tokio runtime.
    /// These are the session's own task, and tasks that clean up after a dropped future or lock.
    /// They need tokio's timers.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// // A runtime of its own, which other tasks do not keep busy.
    /// let apart = tokio::runtime::Handle::current();
    /// let client = Connector::new(servers)?
    ///     .spawner(move |task| drop(apart.spawn(task)))
    ///     .connect()
    ///     .await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn spawner(mut self, spawn: impl Fn(Task) + Send + Sync + 'static) -> Self {
        self.spawn = Some(Arc::new(spawn));
        self
    }

    /// Calls `listener` for each change of the session's state, on the task that runs the session.
    /// The call comes before the client shows the new state, and before later answers. The listener
    /// must not block.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Connector, SessionEvent};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Connector::new(servers)?
    ///     .listener(|event| match event {
    ///         SessionEvent::State { state, .. } => println!("the session is {state}"),
    ///         SessionEvent::Unreachable(reason) => println!("no server: {reason}"),
    ///         _ => {}
    ///     })
    ///     .connect()
    ///     .await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn listener(mut self, listener: impl Fn(&SessionEvent) + Send + Sync + 'static) -> Self {
        self.listener = Some(Arc::new(listener));
        self
    }

    /// Resumes a session instead of opening a new one; see [`Client::ticket`].
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Connector, Error, SessionId, Ticket};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// // For example, from a file that another process has written.
    /// let ticket = Ticket { id: SessionId(7), password: vec![0; 16] };
    /// let gone = Connector::new(servers)?.resume(ticket).connect().await;
    /// assert!(matches!(gone, Err(Error::SessionExpired { .. })));
    /// # Ok(())
    /// # });
    /// ```
    pub fn resume(mut self, ticket: Ticket) -> Self {
        self.options.resume = Some(ticket);
        self
    }

    /// Sets the first and the longest pause between rounds of attempts while no server can be
    /// reached; 100 ms and 10 s if not set. Pauses double and are randomized. None is longer than a
    /// quarter of the session timeout.
    pub fn pauses(mut self, first: Duration, longest: Duration) -> Self {
        self.options.first_pause = first;
        self.options.longest_pause = longest;
        self
    }

    /// Opens a session, and waits until a server serves it. The session runs on the current tokio
    /// runtime, unless a [`spawner`](Self::spawner) is set.
    ///
    /// # Errors
    ///
    /// [`ConnectionLoss`](Error::ConnectionLoss) if no server accepts the session in time; it says
    /// what happened at each server. [`SessionExpired`](Error::SessionExpired) if the session to
    /// resume is gone. [`AuthFailed`](Error::AuthFailed) if a server refuses an identity.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Connector, Error};
    /// use std::time::Duration;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let connector = Connector::new(servers)?.connect_timeout(Duration::from_secs(20));
    /// match connector.connect().await {
    ///     Ok(client) => println!("session {}", client.session_id()),
    ///     Err(Error::ConnectionLoss { reason, .. }) => println!("no server is there: {reason}"),
    ///     Err(error) => println!("{error}"),
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn connect(self) -> Result<Client, Error> {
        let patience = self.patience();
        let client = self.start();
        client.connected_within(patience).await?;
        Ok(client)
    }

    pub(crate) fn patience(&self) -> Duration {
        self.connect_timeout.unwrap_or(self.options.session_timeout)
    }

    /// Asks the first server with a four-letter word, such as `srvr`, and returns its answer. This needs
    /// no session. The answer takes as long as the server likes, so limit the time. Servers must be named,
    /// not looked up with `dns-srv://`.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    ///
    /// let server = "127.0.0.1:2181";
    /// # let server = &address;
    /// // "rw", or "ro" if the server has no quorum.
    /// assert_eq!(Connector::new(server)?.ask("isro").await?, "rw");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    ///
    /// If the server cannot be reached, or if the connection breaks.
    pub async fn ask(&self, word: &str) -> io::Result<String> {
        match self.options.servers.first() {
            Some(server) => link::ask(server, &self.security, word).await,
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// Opens a stream to the first server, for another protocol than a client's, with TLS if that is
    /// set. For example, the admin server speaks HTTP. Servers must be named, not looked up with
    /// `dns-srv://`.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    /// use tokio::io::{AsyncReadExt, AsyncWriteExt};
    ///
    /// let server = "127.0.0.1:2181";
    /// # let server = &address;
    /// let mut stream = Connector::new(server)?.open_stream().await?;
    /// stream.write_all(b"isro").await?;
    /// let mut answer = String::new();
    /// stream.read_to_string(&mut answer).await?;
    /// assert_eq!(answer, "rw");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    ///
    /// If the server cannot be reached.
    pub async fn open_stream(&self) -> io::Result<Box<dyn Stream>> {
        match self.options.servers.first() {
            Some(server) => self.security.open(server).await,
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// As [`connect`](Self::connect), without waiting for a server. Requests wait until each server
    /// was tried once.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Connector::new(servers)?.start();
    /// println!("{}", client.state());
    /// // Waits for a server.
    /// assert!(client.exists("/").await?.is_some());
    /// # Ok(())
    /// # });
    /// ```
    pub fn start(mut self) -> Client {
        let spawn = self.spawn();
        let seeds = Seeds::new(self.seed);
        let (driver, controls) = Driver::new(
            self.options,
            self.request_timeout,
            self.security,
            seeds.next(),
            self.listener,
        );
        let client = Client::new(spawn, seeds, driver, controls, self.chroot);
        for (scheme, secret) in self.identities {
            // A refused identity shows as the end of the session.
            drop(client.add_auth(&scheme, &secret));
        }
        client
    }

    /// Starts a session, and prepares the connector for the next one. The next session has other
    /// names for its protected znodes, and may be started outside of the runtime.
    pub(crate) fn start_one(&mut self) -> Client {
        self.spawn();
        let client = self.clone().start();
        self.options.resume = None;
        self.seed = self.seed.map(|seed| Chance::new(seed).any());
        client
    }

    /// Returns the caller's spawner, or one for the current runtime.
    fn spawn(&mut self) -> Spawn {
        let spawn = self.spawn.get_or_insert_with(|| {
            let runtime = tokio::runtime::Handle::current();
            Arc::new(move |task| drop(runtime.spawn(task)))
        });
        spawn.clone()
    }
}

/// Keeps secrets out of logs.
impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector")
            .field("options", &self.options)
            .field("chroot", &self.chroot)
            .field("transport", &self.security.transport)
            .finish_non_exhaustive()
    }
}
