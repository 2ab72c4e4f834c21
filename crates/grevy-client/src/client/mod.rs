//! The handle of a session.

mod create;
mod ensemble;
mod raw;
mod read;
mod subtree;
mod watches;
mod weak;
mod write;

pub use create::{CreateOptions, Created};
pub use ensemble::Identity;
pub(crate) use weak::WeakClient;

use crate::address::{AddressError, HostPort};
use crate::answer::{Answer, Outcome, finish};
use crate::connector::Connector;
use crate::driver::{Command, Controls, Driver, News, Status};
use crate::error::{Error, Operation};
use crate::machine::{Chance, Effect, Request, SessionState, Ticket, WatchKind, WatcherId};
use crate::metrics::Metrics;
use crate::pending::Pending;
use crate::seeds::Seeds;
use crate::watch::Inbox;
use grevy_proto::path;
use grevy_proto::{Decode, DecodeError, Encode, OpCode, Reader, SessionId, Zxid};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

/// A client of ZooKeeper: a handle of one session, and the path below which it works. Clones share
/// the session. When the last clone is dropped, the session is closed, and its ephemeral znodes are
/// deleted.
///
/// Each method queues its request when it is called. The servers execute the requests in the order
/// of the calls, and no call waits for another.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_client::CreateOptions;
///
/// let clone = client.clone();
/// clone.create("/here", b"", &CreateOptions::ephemeral()).await?;
/// drop(clone);
/// // The other clone keeps the session open, and the session keeps the znode.
/// assert!(client.exists("/here").await?.is_some());
/// # Ok(())
/// # });
/// ```
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    /// Path that is put before all others; empty for the root.
    chroot: Arc<str>,
    /// Whether reads leave watches for the listener.
    listens: bool,
    /// Whether reads show all that was acknowledged before.
    is_latest: bool,
}

struct Shared {
    controls: Controls,
    next_watcher: AtomicU64,
    spawn: Spawn,
    seeds: Seeds,
}

/// A background task of a client, see [`Connector::spawner`].
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Function that runs a client's background tasks.
pub(crate) type Spawn = Arc<dyn Fn(Task) + Send + Sync>;

impl Client {
    /// Opens a session with default settings; see [`Connector`] for others.
    ///
    /// # Errors
    ///
    /// As [`Connector::connect`], and if `connect` is not a connection string.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Client, CreateOptions};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Client::connect(servers).await?;
    /// client.create("/greeting", b"hello", &CreateOptions::ephemeral()).await?;
    /// let (data, stat) = client.get_data("/greeting").await?;
    /// assert_eq!((&data[..], stat.version), (&b"hello"[..], 0));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn connect(connect: &str) -> Result<Self, ConnectError> {
        let connector = Connector::new(connect).map_err(ConnectError::Address)?;
        connector.connect().await.map_err(ConnectError::Session)
    }

    pub(crate) fn new(
        spawn: Spawn,
        seeds: Seeds,
        driver: Driver,
        controls: Controls,
        chroot: String,
    ) -> Self {
        spawn(Box::pin(driver.run()));
        let shared = Shared {
            controls,
            next_watcher: AtomicU64::new(0),
            spawn,
            seeds,
        };
        Self {
            shared: Arc::new(shared),
            chroot: chroot.into(),
            listens: false,
            is_latest: false,
        }
    }

    /// Returns a handle of the same session that works below `path`. The path is one of this
    /// client's paths, and its znode need not exist.
    ///
    /// # Errors
    ///
    /// If `path` is not a valid path.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::CreateOptions;
    ///
    /// let app = client.chroot("/app")?;
    /// client.create("/app", b"", &CreateOptions::persistent()).await?;
    /// app.create("/x", b"", &CreateOptions::persistent()).await?;
    /// assert_eq!(app.exists("/x").await?, client.exists("/app/x").await?);
    /// # Ok(())
    /// # });
    /// ```
    pub fn chroot(&self, path: &str) -> Result<Self, Error> {
        let chroot = match self.server_path(path)? {
            root if root == "/" => String::new(),
            below => below,
        };
        Ok(Self {
            chroot: chroot.into(),
            ..self.clone()
        })
    }

    /// Returns a handle of the same session whose reads leave one-shot watches for the
    /// [listener](crate::Connector::listener), like the default watcher of Java's client:
    /// [`exists`](Self::exists), [`get_data`](Self::get_data),
    /// [`get_data_or_null`](Self::get_data_or_null), [`get_children`](Self::get_children) and
    /// [`get_config`](Self::get_config).
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Connector, CreateOptions, SessionEvent};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    /// let connector = Connector::new(servers)?.listener(move |event| {
    ///     if let SessionEvent::Node(event) = event {
    ///         // Sending fails when the program ends.
    ///         drop(sender.send(event.path.clone()));
    ///     }
    /// });
    /// let client = connector.connect().await?;
    /// client.listening().exists("/leader").await?;
    /// client.create("/leader", b"", &CreateOptions::ephemeral()).await?;
    /// assert_eq!(events.recv().await.as_deref(), Some("/leader"));
    /// # Ok(())
    /// # });
    /// ```
    pub fn listening(&self) -> Self {
        Self {
            listens: true,
            ..self.clone()
        }
    }

    /// Returns a handle of the same session whose reads are never stale: they show everything that
    /// was acknowledged to any client before the call. A sync goes ahead of each read, in the same
    /// packet. So the read takes one round trip, and the servers ask a quorum meanwhile.
    ///
    /// Several znodes can be read in one state, with [`multi_read`](Self::multi_read).
    ///
    /// While one of ZooKeeper's own servers leads, a read may still miss writes if that leader was
    /// replaced and has not noticed.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::{ReadResult, Reads};
    ///
    /// # client.create("/limit", b"5", &grevy_client::CreateOptions::persistent()).await?;
    /// # client.create("/used", b"3", &grevy_client::CreateOptions::persistent()).await?;
    /// let (limit, _) = client.latest().get_data("/limit").await?;
    ///
    /// let mut both = Reads::new();
    /// both.get_data("/limit").get_data("/used");
    /// let results = client.latest().multi_read(both).await?;
    /// # assert_eq!(limit, b"5");
    /// # assert!(matches!(&results[1], Ok(ReadResult::Data(used, _)) if used == b"3"));
    /// # Ok(())
    /// # });
    /// ```
    pub fn latest(&self) -> Self {
        Self {
            is_latest: true,
            ..self.clone()
        }
    }

    /// Returns the state of the session.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::SessionState;
    ///
    /// assert_eq!(client.state(), SessionState::Connected);
    /// # Ok(())
    /// # });
    /// ```
    pub fn state(&self) -> SessionState {
        self.shared.controls.status.borrow().state
    }

    /// Waits until the state differs from `state`, and returns the new state. Between two calls the
    /// state may change and change back; [`Notice::Resumed`](crate::Notice::Resumed) reports that
    /// to watches.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// # let other = client.clone();
    /// # tokio::spawn(async move { other.close().await });
    /// let mut state = client.state();
    /// while !state.is_over() {
    ///     state = client.state_other_than(state).await;
    ///     println!("now {state}");
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn state_other_than(&self, state: SessionState) -> SessionState {
        let mut status = self.shared.controls.status.clone();
        let changed = status.wait_for(|status| status.state != state).await;
        // The task ends only when the session is over.
        changed.map_or(SessionState::Closed, |status| status.state)
    }

    /// Waits until a server serves the session.
    ///
    /// # Errors
    ///
    /// If the session is over.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// client.connected().await?;
    /// assert!(client.state().is_connected());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn connected(&self) -> Result<(), Error> {
        let mut state = self.state();
        while !state.is_connected() {
            if state.is_over() {
                let operation = Operation::new(OpCode::CreateSession, "");
                return Err(Error::over(state, operation));
            }
            state = self.state_other_than(state).await;
        }
        Ok(())
    }

    /// Waits until a server serves the session, but no longer than `limit`.
    ///
    /// # Errors
    ///
    /// If the session is over, or no server serves it in time. The error names the servers that were
    /// tried, and what happened there.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::Connector;
    /// use std::time::Duration;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Connector::new(servers)?.start();
    /// client.connected_within(Duration::from_secs(5)).await?;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn connected_within(&self, limit: Duration) -> Result<(), Error> {
        let connected = tokio::time::timeout(limit, self.connected()).await;
        connected.unwrap_or_else(|_| Err(self.unreachable(Some(limit))))
    }

    /// Waits until a server serves the session, or each server was tried once without success. For
    /// programs that would rather fail at once than wait for a server to start.
    ///
    /// # Errors
    ///
    /// If the session is over, or no server could be reached. The client keeps trying.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Connector, Error};
    ///
    /// // No server is there.
    /// let client = Connector::new("127.0.0.1:1")?.start();
    /// assert!(matches!(client.reached().await, Err(Error::ConnectionLoss { .. })));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn reached(&self) -> Result<(), Error> {
        let mut status = self.shared.controls.status.clone();
        let is_known = |status: &Status| {
            status.state.is_connected() || status.state.is_over() || status.unreachable.is_some()
        };
        let state = match status.wait_for(is_known).await {
            Ok(status) => status.state,
            // The task ends only when the session is over.
            Err(_) => SessionState::Closed,
        };
        match state {
            state if state.is_connected() => Ok(()),
            state if state.is_over() => {
                let operation = Operation::new(OpCode::CreateSession, "");
                Err(Error::over(state, operation))
            }
            _ => Err(self.unreachable(None)),
        }
    }

    /// Returns the server that serves the session now, for logs; `None` without a connection.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// # let client = grevy_client::Client::connect(&address).await?;
    /// if let Some(server) = client.server() {
    ///     println!("connected to {server}");
    /// }
    /// # assert_eq!(client.server().map(|server| server.to_string()), Some(address.to_string()));
    /// # Ok(())
    /// # });
    /// ```
    pub fn server(&self) -> Option<HostPort> {
        let status = self.shared.controls.status.borrow();
        let server = status.server.clone();
        server.filter(|_| status.state.is_connected())
    }

    /// Returns the session's number; 0 before a server has opened the session.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// println!("session {}", client.session_id());
    /// # assert_ne!(client.session_id(), grevy_client::SessionId::NONE);
    /// # Ok(())
    /// # });
    /// ```
    pub fn session_id(&self) -> SessionId {
        let status = self.shared.controls.status.borrow();
        status
            .ticket
            .as_ref()
            .map_or(SessionId::NONE, |ticket| ticket.id)
    }

    /// Returns the ticket that resumes the session, in this process or another; `None` before a
    /// server has opened the session.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Client, Connector};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Client::connect(servers).await?;
    /// if let Some(ticket) = client.ticket() {
    ///     let resumed = Connector::new(servers)?.resume(ticket).connect().await?;
    ///     assert_eq!(resumed.session_id(), client.session_id());
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub fn ticket(&self) -> Option<Ticket> {
        self.shared.controls.status.borrow().ticket.clone()
    }

    /// Returns the negotiated session timeout; before that, the requested one.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// println!("the session expires after {:?} without contact", client.session_timeout());
    /// # Ok(())
    /// # });
    /// ```
    pub fn session_timeout(&self) -> Duration {
        self.shared.controls.status.borrow().timeout
    }

    /// Returns the counters of this client, such as requests, answers and connections.
    pub fn metrics(&self) -> Metrics {
        self.shared.controls.metrics.get()
    }

    /// Ends the session after the requests made before, and waits for that. The server deletes the
    /// session's ephemeral znodes. If no server can be reached, the session lives until its
    /// timeout.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// client.close().await;
    /// assert!(client.state().is_over());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn close(&self) {
        self.command(Command::Close);
        self.ended().await;
    }

    /// Waits until the session is over, and returns how it ended: it has expired, this client
    /// closed it, or a server refused its credentials. Programs that go on in another session use
    /// [`Sessions`](crate::Sessions).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::SessionState;
    ///
    /// # let other = client.clone();
    /// # tokio::spawn(async move { other.close().await });
    /// assert_eq!(client.ended().await, SessionState::Closed);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn ended(&self) -> SessionState {
        let mut state = self.state();
        while !state.is_over() {
            state = self.state_other_than(state).await;
        }
        state
    }

    /// Returns the error that says why no server serves the session, after waiting for `limit`.
    pub(crate) fn unreachable(&self, limit: Option<Duration>) -> Error {
        let status = self.shared.controls.status.borrow();
        let reason = status.unreachable.clone().unwrap_or_else(|| {
            let server = status.server.as_ref().map(ToString::to_string);
            let server = server.unwrap_or_else(|| "no server".to_owned());
            Arc::from(match limit {
                Some(limit) => format!("{server}: no answer within {} ms", limit.as_millis()),
                None => format!("{server}: no answer"),
            })
        });
        Error::ConnectionLoss {
            operation: Operation::new(OpCode::CreateSession, ""),
            reason,
        }
    }

    /// Runs a task in the background, where the client's own tasks run. A clone of the client in
    /// the task keeps the session open. The task must not block: it may share its thread with the pings.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// let own = client.clone();
    /// # let (done, is_done) = tokio::sync::oneshot::channel();
    /// client.spawn(async move {
    ///     if own.connected().await.is_ok() {
    ///         println!("session {}", own.session_id());
    ///     }
    ///     # drop(done.send(()));
    /// });
    /// # is_done.await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        (self.shared.spawn)(Box::pin(task));
    }

    /// Returns a new source of randomness.
    pub(crate) fn chance(&self) -> Chance {
        Chance::new(self.shared.seeds.next())
    }

    /// Checks a path, and puts the chroot before it.
    pub(crate) fn server_path(&self, path: &str) -> Result<String, Error> {
        path::validate(path).map_err(|reason| Error::BadPath {
            path: path.to_owned(),
            reason,
        })?;
        Ok(match (&*self.chroot, path) {
            ("", _) => path.to_owned(),
            (chroot, "/") => chroot.to_owned(),
            (chroot, _) => format!("{chroot}{path}"),
        })
    }

    pub(crate) fn chroot_path(&self) -> Arc<str> {
        self.chroot.clone()
    }

    /// Queues a request without a watch.
    pub(crate) fn ask<T: 'static>(
        &self,
        operation: Operation,
        record: &dyn Encode,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError> + Send + 'static,
    ) -> Answer<T> {
        let request = Request {
            op: operation.op,
            body: record.to_bytes(),
            effect: Effect::None,
        };
        let receiver = self.submit(request, None);
        Answer::new(receiver, finish(operation, decode))
    }

    /// Queues a request that leaves a watch, whose events go to the returned inbox.
    pub(crate) fn ask_and_watch(
        &self,
        operation: &Operation,
        body: Vec<u8>,
        kind: WatchKind,
        path: String,
    ) -> (oneshot::Receiver<Outcome>, Inbox) {
        let watcher = WatcherId(self.shared.next_watcher.fetch_add(1, Ordering::Relaxed));
        let (events, news) = unbounded_channel();
        let request = Request {
            op: operation.op,
            body,
            effect: Effect::Watch {
                kind,
                path,
                watcher,
            },
        };
        let inbox = Inbox {
            id: watcher,
            news,
            commands: self.shared.controls.commands.downgrade(),
            chroot: self.chroot_path(),
            operation: operation.clone(),
            position: Zxid::ZERO,
            end: None,
        };
        (self.submit(request, Some((watcher, events))), inbox)
    }

    pub(crate) fn submit(
        &self,
        request: Request,
        events: Option<(WatcherId, UnboundedSender<News>)>,
    ) -> oneshot::Receiver<Outcome> {
        let (pending, receiver) = Pending::new(&request);
        self.command(Command::Request {
            is_latest: self.is_latest && request.op.shows_znodes(),
            request,
            events,
            pending,
        });
        receiver
    }

    pub(crate) fn submit_auth(
        &self,
        scheme: &str,
        secret: Option<&[u8]>,
    ) -> oneshot::Receiver<Outcome> {
        let (pending, receiver) = Pending::auth();
        self.command(Command::Auth {
            scheme: scheme.to_owned(),
            secret: secret.map(<[u8]>::to_vec),
            pending,
        });
        receiver
    }

    /// Sends a command to the session's task. If that task is gone, the command's reply channel
    /// closes, which tells the caller.
    fn command(&self, command: Command) {
        drop(self.shared.controls.commands.send(command));
    }
}

/// Keeps the session's secrets out of logs.
impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("session", &format_args!("{}", self.session_id()))
            .field("state", &self.state())
            .field("chroot", &self.chroot)
            .finish()
    }
}

/// Reason why [`Client::connect`] failed.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_client::{Client, ConnectError};
///
/// let bad = Client::connect("localhost:nowhere").await;
/// assert!(matches!(bad, Err(ConnectError::Address(_))));
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConnectError {
    /// The connection string is malformed.
    Address(AddressError),
    /// No session could be opened.
    Session(Error),
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(error) => error.fmt(f),
            Self::Session(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ConnectError {}

/// Reads a record, and ignores what follows it: newer servers may add fields.
fn decode<T: for<'a> Decode<'a>>(record: &[u8]) -> Result<T, DecodeError> {
    T::decode(&mut Reader::new(record))
}
