//! A configuration: the znodes below a path as a typed value that stays up to date. Source: the
//! usual pattern over Curator's caches and kazoo's watches.
//!
//! 1. Keep a [`TreeCache`] of the subtree.
//! 2. Whenever the cache has settled after a change, read it as a value. Nothing is published while
//!    the subtree keeps changing, however long that takes.
//! 3. If that succeeds, the value is the present one. Otherwise the last good value stays, and the
//!    reason is kept.
//!
//! Changes of one transaction are read together, unless one of their events is late. To change
//! several znodes of a configuration, use one transaction.
//!
//! **Session loss.** The last value stays while there is no connection, and when the session ends.
//! A configuration that [follows all sessions](Config::follow) is read again in the next one. For
//! any other, [`Config::changed`] fails, and [`Config::ended`] says why.
//!
//! **Cost.** That of a [`TreeCache`].

use crate::tree_cache::TreeCache;
use grevy_client::{Client, Error, Sessions};
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// A live configuration: the znodes below a path as a typed value that stays up to date.
///
/// The value stays as it is while the subtree changes in each round trip, because a part of a
/// transaction could be read then. [`Live::tree`](crate::Live::tree) follows such a subtree.
///
/// ```
/// # grevy_testing::run(async |client| {
/// # client.create("/app", b"", &grevy_client::CreateOptions::persistent()).await?;
/// # client.create("/app/limit", b"5", &grevy_client::CreateOptions::persistent()).await?;
/// use grevy_recipes::{Config, TreeCache};
///
/// /// Reads the limit, which must be a number.
/// fn limit(tree: &TreeCache) -> Result<u32, String> {
///     let node = tree.get("/app/limit").ok_or("there is no limit")?;
///     let text = String::from_utf8_lossy(&node.data);
///     text.parse().map_err(|error| format!("limit {text}: {error}"))
/// }
///
/// let mut config = Config::start(&client, "/app", limit).await?;
/// println!("at first {}", config.get());
/// # client.set_data("/app/limit", b"6", None).await?;
/// loop {
///     println!("now {}", config.changed().await?);
///     # break;
/// }
/// # assert_eq!(*config.get(), 6);
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct Config<T> {
    state: watch::Receiver<State<T>>,
}

#[derive(Debug)]
struct State<T> {
    value: Arc<T>,
    rejected: Option<Rejected>,
    end: Option<Error>,
}

/// A state of the znodes that is not a valid configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejected {
    /// Reason why the state was refused.
    pub reason: String,
}

/// Reason why there is no configuration to begin with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigError {
    /// The znodes cannot be read.
    Client(Error),
    /// The znodes are not a valid configuration.
    Rejected(Rejected),
}

impl<T: Send + Sync + 'static> Config<T> {
    /// Reads the subtree at a path as a value, and keeps the value up to date. `read` also
    /// validates: a state that it refuses never becomes the present value. `read` must not block,
    /// because it runs [where the pings do](Client::spawn).
    ///
    /// # Errors
    ///
    /// If the first state cannot be read, or is refused.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Config, ConfigError};
    ///
    /// let config = Config::start(&client, "/app", |tree| match tree.get("/app/limit") {
    ///     Some(limit) => Ok(limit.data.clone()),
    ///     None => Err("there is no limit"),
    /// });
    /// // The first state must be valid.
    /// assert!(matches!(config.await, Err(ConfigError::Rejected(_))));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn start<E: fmt::Display>(
        client: &Client,
        path: &str,
        read: impl Fn(&TreeCache) -> Result<T, E> + Send + 'static,
    ) -> Result<Self, ConfigError> {
        let tree = TreeCache::start(client, path).await?;
        Self::of(client, tree, None, read)
    }

    /// As [`start`](Self::start), but goes on in the next session when one expires, as long as the
    /// program runs.
    ///
    /// # Errors
    ///
    /// As those of [`start`](Self::start).
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Connector, Sessions};
    /// use grevy_recipes::Config;
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let sessions = Sessions::connect(Connector::new(servers)?).await?;
    /// let count = Config::follow(&sessions, "/app", |tree| {
    ///     Ok::<_, String>(tree.nodes().count())
    /// });
    /// println!("{} znodes", count.await?.get());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn follow<E: fmt::Display>(
        sessions: &Sessions,
        path: &str,
        read: impl Fn(&TreeCache) -> Result<T, E> + Send + 'static,
    ) -> Result<Self, ConfigError> {
        let tree = start_again(sessions, path).await?;
        Self::of(&sessions.client(), tree, Some(sessions.clone()), read)
    }

    fn of<E: fmt::Display>(
        client: &Client,
        tree: TreeCache,
        sessions: Option<Sessions>,
        read: impl Fn(&TreeCache) -> Result<T, E> + Send + 'static,
    ) -> Result<Self, ConfigError> {
        let read = move |tree: &TreeCache| {
            read(tree).map(Arc::new).map_err(|error| Rejected {
                reason: error.to_string(),
            })
        };
        let value = read(&tree).map_err(ConfigError::Rejected)?;
        let (sender, state) = watch::channel(State {
            value,
            rejected: None,
            end: None,
        });
        client.spawn(follow(tree, sessions, read, sender));
        Ok(Self { state })
    }

    /// Returns the last good value. [`ended`](Self::ended) tells whether it is still kept up to
    /// date.
    pub fn get(&self) -> Arc<T> {
        self.state.borrow().value.clone()
    }

    /// Returns the reason why the present state of the znodes was refused; `None` if it was
    /// accepted.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// # client.create("/app", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// # client.create("/app/limit", b"5", &grevy_client::CreateOptions::persistent()).await?;
    /// use grevy_recipes::Config;
    ///
    /// let mut limit = Config::start(&client, "/app/limit", |tree| {
    ///     let node = tree.get(tree.root()).ok_or("there is no limit")?;
    ///     let text = String::from_utf8_lossy(&node.data);
    ///     text.parse::<u32>().map_err(|_| "the limit is no number")
    /// })
    /// .await?;
    /// client.set_data("/app/limit", b"many", None).await?;
    /// assert_eq!(*limit.changed().await?, 5);
    /// assert!(limit.rejected().is_some_and(|rejected| rejected.reason.contains("no number")));
    /// # Ok(())
    /// # });
    /// ```
    pub fn rejected(&self) -> Option<Rejected> {
        self.state.borrow().rejected.clone()
    }

    /// Returns the reason why the value is no longer kept up to date. `None` as long as it is, also
    /// during a disconnection.
    pub fn ended(&self) -> Option<Error> {
        self.state.borrow().end.clone()
    }

    /// Waits for a new state of the znodes, and returns the value. This is the last good value if
    /// the new state was refused. Of several changes in a row, only the last may be seen.
    ///
    /// # Errors
    ///
    /// The error of [`ended`](Self::ended): the session has ended, or the watch was removed
    /// (`NoWatcher`).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Config;
    ///
    /// let mut count = Config::start(&client, "/app", |tree| {
    ///     Ok::<_, String>(tree.nodes().count())
    /// })
    /// .await?;
    /// # client.create("/app", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// assert_eq!(*count.changed().await?, 1);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn changed(&mut self) -> Result<Arc<T>, Error> {
        // If the task has ended, its last state holds the reason.
        let _ = self.state.changed().await;
        let state = self.state.borrow();
        match &state.end {
            Some(end) => Err(end.clone()),
            None => Ok(state.value.clone()),
        }
    }
}

/// Reads the subtree in the present session, or in the next one if that expires.
async fn start_again(sessions: &Sessions, path: &str) -> Result<TreeCache, Error> {
    let start = |client| async move { TreeCache::start(&client, path).await };
    sessions.run(start).await
}

async fn follow<T>(
    mut tree: TreeCache,
    sessions: Option<Sessions>,
    read: impl Fn(&TreeCache) -> Result<Arc<T>, Rejected>,
    sender: watch::Sender<State<T>>,
) {
    let mut has_changed = false;
    loop {
        // The last of several steps after a change may change nothing.
        let step = tokio::select! {
            biased;
            step = tree.step() => step,
            // The configuration was dropped.
            () = sender.closed() => return,
        };
        let step = match (step, &sessions) {
            (Err(Error::SessionExpired { .. }), Some(sessions)) => tokio::select! {
                biased;
                again = start_again(sessions, tree.root()) => again.map(|again| {
                    tree = again;
                    true
                }),
                () = sender.closed() => return,
            },
            (step, _) => step.map(|change| change.is_some()),
        };
        match step {
            Ok(is_new) => has_changed |= is_new,
            Err(end) => return sender.send_modify(|state| state.end = Some(end)),
        }
        if has_changed && tree.is_settled() {
            has_changed = false;
            let result = read(&tree);
            sender.send_modify(|state| match result {
                Ok(value) => {
                    state.value = value;
                    state.rejected = None;
                }
                Err(rejected) => state.rejected = Some(rejected),
            });
        }
    }
}

impl From<Error> for ConfigError {
    fn from(error: Error) -> Self {
        Self::Client(error)
    }
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the configuration is not valid: {}", self.reason)
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(error) => error.fmt(f),
            Self::Rejected(rejected) => rejected.fmt(f),
        }
    }
}

impl std::error::Error for ConfigError {}
