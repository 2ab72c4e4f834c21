//! Clients for programs without an async runtime.
//!
//! A [`Client`] here is the async [`Client`](crate::Client) with a thread that runs its session.
//! Its methods are the same, and queue their requests at once; [`Answer::wait`] blocks until the
//! answer is there. To have several requests under way, call all methods first, and wait for the
//! answers later:
//!
//! ```
//! # let server = grevy_testing::TestServer::new("blocking");
//! use grevy_client::CreateOptions;
//! use grevy_client::blocking::Client;
//!
//! let servers = "127.0.0.1:2181";
//! # let servers = &server.address.to_string();
//! let client = Client::connect(servers)?;
//! let create = client.create("/greeting", b"hello", &CreateOptions::persistent());
//! let read = client.get_data("/greeting");
//! // Both requests are under way.
//! create.wait()?;
//! assert_eq!(read.wait()?.0, b"hello");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Methods that make several requests are async functions, such as
//! [`put`](crate::Client::put). For them, there is [`Client::wait`]:
//! `client.wait(client.put("/app/color", b"red"))`.
//!
//! For thousands of requests, [`pipelined`] limits how many are under way.
//!
//! Programs that outlive a session use [`Sessions`](crate::Sessions) on a [`Thread`]:
//!
//! ```
//! # let server = grevy_testing::TestServer::new("blocking-sessions");
//! use grevy_client::blocking::Thread;
//! use grevy_client::{Connector, Sessions};
//!
//! let servers = "127.0.0.1:2181";
//! # let servers = &server.address.to_string();
//! let thread = Thread::start()?;
//! let sessions = thread.wait(Sessions::connect(Connector::new(servers)?))?;
//! let (names, _) = thread.wait(sessions.client().get_children("/"))?;
//! println!("{names:?}");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use crate::answer::Answer;
use crate::client::ConnectError;
use crate::connector::Connector;
use crate::error::{Error, Operation};
use crate::watch::{Notice, Watch};
use grevy_proto::OpCode;
use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::iter::Fuse;
use std::ops::Deref;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// Longest time that the last handle waits for the end of its session.
const CLOSING: Duration = Duration::from_secs(2);

/// A session with its own thread, for programs without an async runtime. Clones share both. When
/// the last clone is dropped, the session is closed, which takes two seconds at most. Without a
/// server, the session lives until its timeout.
///
/// Its methods are those of the async [`Client`](crate::Client).
///
/// ```
/// # let server = grevy_testing::TestServer::new("blocking-client");
/// use grevy_client::CreateOptions;
/// use grevy_client::blocking::Client;
///
/// let servers = "127.0.0.1:2181";
/// # let servers = &server.address.to_string();
/// let (one, other) = (Client::connect(servers)?, Client::connect(servers)?);
/// one.create("/here", b"", &CreateOptions::ephemeral()).wait()?;
/// drop(one);
/// // The session has ended, and the znode with it.
/// assert_eq!(other.exists("/here").wait()?, None);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    session: crate::Client,
    thread: Thread,
}

impl Client {
    /// Opens a session with default settings, as [`crate::Client::connect`].
    ///
    /// # Errors
    ///
    /// If `connect` is not a connection string, or no server opens a session in time.
    pub fn connect(connect: &str) -> Result<Self, ConnectError> {
        let connector = Connector::new(connect).map_err(ConnectError::Address)?;
        Self::with(connector).map_err(ConnectError::Session)
    }

    /// Opens a session with the settings of a connector.
    ///
    /// # Errors
    ///
    /// As [`Connector::connect`].
    ///
    /// ```
    /// # let server = grevy_testing::TestServer::new("blocking-settings");
    /// use grevy_client::Connector;
    /// use grevy_client::blocking::Client;
    /// use std::time::Duration;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &server.address.to_string();
    /// let connector = Connector::new(servers)?.session_timeout(Duration::from_secs(10));
    /// let client = Client::with(connector)?;
    /// assert!(client.state().is_connected());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn with(connector: Connector) -> Result<Self, Error> {
        let no_thread = |error: io::Error| Error::ConnectionLoss {
            operation: Operation::new(OpCode::CreateSession, ""),
            reason: format!("cannot start a thread: {error}").into(),
        };
        let thread = Thread::start().map_err(no_thread)?;
        let session = thread.wait(connector.connect())?;
        Ok(Self(Arc::new(Inner { session, thread })))
    }

    /// Starts to open a session without waiting for a server, as [`Connector::start`].
    ///
    /// # Errors
    ///
    /// If the system cannot start another thread.
    pub fn start(connector: Connector) -> io::Result<Self> {
        let thread = Thread::start()?;
        let session = thread.wait(async { connector.start() });
        Ok(Self(Arc::new(Inner { session, thread })))
    }

    /// Blocks until a future is done, for example the answer to a request, a watch's event, or a
    /// lock of `grevy-recipes`.
    ///
    /// # Panics
    ///
    /// Inside of an async runtime, whose thread must not be blocked.
    pub fn wait<F: Future>(&self, future: F) -> F::Output {
        self.0.thread.wait(future)
    }

    /// As [`wait`](Self::wait), but at most until `deadline`. Then the future is dropped, and
    /// `None` returned. Its request stays under way.
    ///
    /// # Panics
    ///
    /// Inside of an async runtime.
    ///
    /// ```
    /// # let server = grevy_testing::TestServer::new("blocking-deadline");
    /// use grevy_client::blocking::Client;
    /// use std::time::{Duration, Instant};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &server.address.to_string();
    /// let client = Client::connect(servers)?;
    /// let (_, watch) = client.exists_and_watch("/leader").wait()?;
    /// let deadline = Instant::now() + Duration::from_millis(20);
    /// assert!(client.wait_until(deadline, watch.changed()).is_none());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn wait_until<F: Future>(&self, deadline: Instant, future: F) -> Option<F::Output> {
        self.0.thread.wait_until(deadline, future)
    }

    /// Sends the notices of a watch through a channel, whose receiver can block or be polled. The
    /// channel ends with the watch. After the receiver was dropped, the next notice removes the
    /// watch.
    ///
    /// ```
    /// # let server = grevy_testing::TestServer::new("blocking-watch");
    /// use grevy_client::blocking::Client;
    /// use grevy_client::{AddWatchMode, CreateOptions, Notice};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &server.address.to_string();
    /// let client = Client::connect(servers)?;
    /// let watch = client.add_watch("/app", AddWatchMode::PersistentRecursive).wait()?;
    /// let notices = client.notices(watch);
    /// client.create("/app", b"", &CreateOptions::persistent()).wait()?;
    /// assert!(matches!(notices.recv()?, Notice::Event(event) if event.path == "/app"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn notices(&self, mut watch: Watch) -> mpsc::Receiver<Notice> {
        let (sender, receiver) = mpsc::channel();
        self.spawn(async move {
            while let Ok(notice) = watch.next().await
                && sender.send(notice).is_ok()
            {}
        });
        receiver
    }
}

impl Deref for Client {
    type Target = crate::Client;

    fn deref(&self) -> &crate::Client {
        &self.0.session
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.session.fmt(f)
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        let session = self.session.clone();
        let close = async move { tokio::time::timeout(CLOSING, session.close()).await };
        // The session's thread closes the session. This one may have dropped the thread-local values that futures need.
        let stop = self.thread.stop.take();
        self.thread.handle.spawn(async move {
            drop(close.await);
            drop(stop);
        });
        // A runtime's thread must not wait for that.
        if Handle::try_current().is_ok() {
            self.thread.thread.take();
        }
    }
}

/// Waits for the answers to many requests, of which at most `most` are under way. `requests` makes a
/// request each time it is asked for its next item, and returns the answer with a value that tells
/// which one it is. The answers come in the order of the requests.
///
/// Async programs use `futures::StreamExt::buffered` for the same.
///
/// ```
/// # let server = grevy_testing::TestServer::new("blocking-pipelined");
/// use grevy_client::CreateOptions;
/// use grevy_client::blocking::{Client, pipelined};
///
/// let servers = "127.0.0.1:2181";
/// # let servers = &server.address.to_string();
/// let client = Client::connect(servers)?;
/// let paths: Vec<String> = (0..1000).map(|n| format!("/item-{n}")).collect();
/// let options = CreateOptions::persistent();
/// let creations = paths.iter().map(|path| (path, client.create(path, b"", &options)));
/// for (path, created) in pipelined(creations, 100) {
///     if let Err(error) = created {
///         println!("{path}: {error}");
///     }
/// }
/// # assert_eq!(client.get_children("/").wait()?.0.len(), 1001);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn pipelined<K, T, I>(requests: I, most: usize) -> Pipelined<K, T, I::IntoIter>
where
    I: IntoIterator<Item = (K, Answer<T>)>,
{
    Pipelined {
        requests: requests.into_iter().fuse(),
        most: most.max(1),
        under_way: VecDeque::new(),
    }
}

/// The answers to many requests, see [`pipelined`].
#[derive(Debug)]
pub struct Pipelined<K, T, I> {
    requests: Fuse<I>,
    most: usize,
    under_way: VecDeque<(K, Answer<T>)>,
}

impl<K, T, I: Iterator<Item = (K, Answer<T>)>> Iterator for Pipelined<K, T, I> {
    type Item = (K, Result<T, Error>);

    /// # Panics
    ///
    /// Inside of an async runtime.
    fn next(&mut self) -> Option<Self::Item> {
        while self.under_way.len() < self.most
            && let Some(request) = self.requests.next()
        {
            self.under_way.push_back(request);
        }
        let (key, answer) = self.under_way.pop_front()?;
        Some((key, answer.wait()))
    }
}

/// A thread that runs clients, for programs that need several sessions one after another. Clients
/// that are opened inside of [`wait`](Self::wait) run on the thread until it is dropped.
///
/// ```
/// # let server = grevy_testing::TestServer::new("blocking-thread");
/// use grevy_client::Connector;
/// use grevy_client::blocking::Thread;
///
/// let servers = "127.0.0.1:2181";
/// # let servers = &server.address.to_string();
/// let connector = Connector::new(servers)?;
/// let thread = Thread::start()?;
/// for _ in 0..2 {
///     thread.wait(async {
///         let client = connector.clone().connect().await?;
///         println!("{:?}", client.get_children("/").await?);
///         client.close().await;
///         Ok::<(), grevy_client::Error>(())
///     })?;
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Thread {
    handle: Handle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Thread {
    /// Starts the thread.
    ///
    /// # Errors
    ///
    /// If the system cannot start another thread or open its sockets.
    pub fn start() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new()
            .name("zookeeper-client".to_owned())
            .spawn(move || {
                // A dropped sender also ends the wait.
                drop(runtime.block_on(stopped));
                // A normal shutdown would wait for names that are being looked up.
                runtime.shutdown_background();
            })?;
        Ok(Self {
            handle,
            stop: Some(stop),
            thread: Some(thread),
        })
    }

    /// Blocks until a future is done, see [`Client::wait`].
    ///
    /// # Panics
    ///
    /// Inside of an async runtime.
    pub fn wait<F: Future>(&self, future: F) -> F::Output {
        self.handle.block_on(future)
    }

    /// As [`wait`](Self::wait), but not beyond `deadline`, see [`Client::wait_until`].
    ///
    /// # Panics
    ///
    /// Inside of an async runtime.
    pub fn wait_until<F: Future>(&self, deadline: Instant, future: F) -> Option<F::Output> {
        // The timer must be created inside of the runtime.
        let limited = async { tokio::time::timeout_at(deadline.into(), future).await.ok() };
        self.wait(limited)
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.stop.take();
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != std::thread::current().id()
        {
            // A panic in the thread has been reported already.
            drop(thread.join());
        }
    }
}
