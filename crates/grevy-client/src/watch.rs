//! Watches as owned values: dropping one unregisters it.

use crate::driver::{Command, News};
use crate::error::{Error, Operation};
use crate::machine::{NodeEvent, WatcherId};
use futures_core::Stream;
use grevy_proto::{ErrorCode, Zxid};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::sync::mpsc::{UnboundedReceiver, WeakUnboundedSender};

/// A watch that reports one change. It survives reconnects, also to other servers.
///
/// ```
/// # grevy_testing::run(async |client| {
/// let (_, watch) = client.exists_and_watch("/leader").await?;
/// # client.create("/leader", b"", &grevy_client::CreateOptions::persistent()).await?;
/// println!("{:?}", watch.changed().await?.kind);
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
#[must_use = "dropping it unregisters the watch"]
pub struct OneshotWatch(Inbox);

/// A persistent watch on a znode or a whole subtree; a [`Stream`] of notices.
///
/// The watch survives reconnects. A watch by [`add_watch`](crate::Client::add_watch) does not report
/// changes that are made while there is no connection, and [`Notice::Resumed`] says that such changes
/// are possible. One by [`watch_without_gaps`](crate::Client::watch_without_gaps) reports them, as far
/// as the servers know them. Notices that are not taken queue up without limit.
#[derive(Debug)]
#[must_use = "dropping it unregisters the watch"]
pub struct Watch(Inbox);

/// A message from a [`Watch`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// A znode was created, changed or deleted.
    Event(NodeEvent),
    /// The watch was set again on a new connection. Changes since the last notice may not have been
    /// reported. Reads from now on are at least as new as the watch.
    Resumed,
}

impl OneshotWatch {
    pub(crate) fn new(inbox: Inbox) -> Self {
        Self(inbox)
    }

    /// Waits for the change.
    ///
    /// # Errors
    ///
    /// If the session ends, or the watch was removed with
    /// [`Client::remove_watches`](crate::Client::remove_watches) (`NoWatcher`).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// # client.create("/config", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// let (data, stat, watch) = client.get_data_and_watch("/config").await?;
    /// # client.set_data("/config", b"new", None).await?;
    /// let event = watch.changed().await?;
    /// println!("{:?} of {}, which was {data:?}", event.kind, event.path);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn changed(mut self) -> Result<NodeEvent, Error> {
        self.wait().await
    }

    /// As [`changed`](Self::changed), but can be cancelled and called again without losing the
    /// change. After the change, it fails with `NoWatcher`.
    ///
    /// # Errors
    ///
    /// As those of [`changed`](Self::changed).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use std::time::Duration;
    ///
    /// let (_, mut watch) = client.exists_and_watch("/a").await?;
    /// # client.create("/a", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// while tokio::time::timeout(Duration::from_secs(10), watch.wait()).await.is_err() {
    ///     println!("still waiting");
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn wait(&mut self) -> Result<NodeEvent, Error> {
        loop {
            match std::future::poll_fn(|context| self.0.poll(context)).await? {
                Notice::Event(event) => return Ok(event),
                Notice::Resumed => {}
            }
        }
    }
}

impl Watch {
    pub(crate) fn new(inbox: Inbox) -> Self {
        Self(inbox)
    }

    /// Waits for the next notice. Can be cancelled without losing anything.
    ///
    /// # Errors
    ///
    /// If the session ends, or the watch was removed with
    /// [`Client::remove_watches`](crate::Client::remove_watches) (`NoWatcher`). Every later call
    /// fails with the same error.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::{AddWatchMode, Notice};
    ///
    /// let mut watch = client.add_watch("/app", AddWatchMode::PersistentRecursive).await?;
    /// # client.create("/app", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// loop {
    ///     match watch.next().await? {
    ///         Notice::Event(event) => println!("{:?} {}", event.kind, event.path),
    ///         Notice::Resumed => println!("something may have been missed"),
    ///     }
    ///     # break;
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn next(&mut self) -> Result<Notice, Error> {
        std::future::poll_fn(|context| self.0.poll(context)).await
    }
}

impl Watch {
    /// Returns the next notice if it is there already, without waiting. The end of a watch shows
    /// only in [`next`](Self::next).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::{AddWatchMode, CreateOptions};
    ///
    /// let mut watch = client.add_watch("/app", AddWatchMode::Persistent).await?;
    /// assert_eq!(watch.try_next(), None);
    /// client.create("/app", b"", &CreateOptions::persistent()).await?;
    /// // The event comes before the answer to the request that caused it.
    /// assert!(watch.try_next().is_some());
    /// # Ok(())
    /// # });
    /// ```
    pub fn try_next(&mut self) -> Option<Notice> {
        // The runtime would hide notices from a task that has done much without a pause.
        let next = pin!(tokio::task::coop::unconstrained(self.next()));
        match next.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(notice)) => Some(notice),
            _ => None,
        }
    }

    /// Returns a transaction up to which all changes have been taken from the watch. A watch in
    /// another session can go on from there. `None` for a watch by
    /// [`add_watch`](crate::Client::add_watch).
    ///
    /// The newest transaction may have more changes, so those that were taken may come again.
    pub fn position(&self) -> Option<Zxid> {
        (self.0.position > Zxid::ZERO).then_some(self.0.position)
    }
}

/// Yields the notices of the watch, and ends after the first error.
impl Stream for Watch {
    type Item = Result<Notice, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.0.end.is_some() {
            return Poll::Ready(None);
        }
        self.0.poll(context).map(Some)
    }
}

/// Receiver of a watcher's messages.
#[derive(Debug)]
pub(crate) struct Inbox {
    pub id: WatcherId,
    pub news: UnboundedReceiver<News>,
    /// Weak, so that a watch does not keep the session of a dropped client alive.
    pub commands: WeakUnboundedSender<Command>,
    pub chroot: Arc<str>,
    pub operation: Operation,
    /// The last transaction of which all events have been taken, if the watch has no gaps.
    pub position: Zxid,
    /// Error that ended the watch.
    pub end: Option<Error>,
}

impl Inbox {
    /// Notes where a watch without gaps begins: behind `since`, or behind the transaction that the server
    /// has just told.
    pub(crate) fn begin(&mut self, since: Option<Zxid>) {
        self.position = match (since, since.is_none().then(|| self.news.try_recv())) {
            (None, Some(Ok(News::Reached(zxid)))) => zxid,
            (since, _) => since.unwrap_or(Zxid::ZERO),
        };
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<Notice, Error>> {
        if let Some(end) = &self.end {
            return Poll::Ready(Err(end.clone()));
        }
        let operation = || self.operation.clone();
        let end = loop {
            match ready!(self.news.poll_recv(context)) {
                Some(News::Reached(zxid)) => self.position = zxid,
                Some(News::Event(mut event)) => {
                    event.path = strip(&self.chroot, &event.path).to_owned();
                    if let Some(zxid) = event.zxid.filter(|_| self.position > Zxid::ZERO) {
                        self.position = self.position.max(Zxid(zxid.0 - 1));
                    }
                    return Poll::Ready(Ok(Notice::Event(event)));
                }
                Some(News::Resumed) => return Poll::Ready(Ok(Notice::Resumed)),
                Some(News::End(Some(failure))) => break Error::from_failure(failure, operation()),
                Some(News::End(None)) => {
                    break Error::Server {
                        operation: operation(),
                        code: ErrorCode::NoWatcher,
                    };
                }
                None => {
                    break Error::Closed {
                        operation: operation(),
                    };
                }
            }
        };
        self.end = Some(end.clone());
        Poll::Ready(Err(end))
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        if let Some(commands) = self.commands.upgrade() {
            // If the session's task is gone, so is the watch.
            drop(commands.send(Command::Unwatch(self.id)));
        }
    }
}

/// Removes the chroot from a server's path. Paths outside of the chroot, such as that of the
/// configuration, stay as they are.
pub(crate) fn strip<'a>(chroot: &str, path: &'a str) -> &'a str {
    match path.strip_prefix(chroot) {
        Some("") => "/",
        Some(rest) if rest.starts_with('/') => rest,
        _ => path,
    }
}
