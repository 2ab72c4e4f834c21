//! A lock that many readers hold together, or one writer alone. Source: Curator's
//! `InterProcessReadWriteLock`, kazoo's `ReadLock` and `WriteLock`.
//!
//! 1. Readers and writers queue up as for a [`Lock`](crate::Lock), below one path, under different
//!    names.
//! 2. A writer waits until nobody is before it.
//! 3. A reader waits until no writer is before it.
//!
//! Nobody overtakes, so neither readers nor writers starve. A reader that wants to write must
//! release the lock first: it would wait forever for its own read lock.
//!
//! **Session loss.** As for a [`Lock`](crate::Lock). The token of a writer is greater than those of
//! all earlier readers and writers. Readers that hold the lock together have different tokens.
//!
//! **Cost.** That of a [`Lock`](crate::Lock). The release of a writer wakes all readers that wait
//! right behind it.

use crate::contest::Contest;
use crate::hold::Hold;
use crate::lock::last;
use crate::sequence::{Contender, Layout, number};
use grevy_client::{Client, Error};

const MARKERS: &[&str] = &["__READ__", "__WRIT__", "__rlock__", "__lock__"];
const WRITERS: &[&str] = &["__WRIT__", "__lock__"];

/// A lock that many readers hold together, or one writer alone. It works together with Curator's
/// `InterProcessReadWriteLock` at the same path; with [`Layout::Kazoo`], with kazoo's `ReadLock`
/// and `WriteLock`.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::ReadWriteLock;
///
/// let lock = ReadWriteLock::new(&client, "/locks/index");
/// let (one, other) = (lock.read().await?, lock.read().await?);
/// one.release().await?;
/// other.release().await?;
/// let alone = lock.write().await?;
/// # alone.release().await?;
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct ReadWriteLock {
    contest: Contest,
}

impl ReadWriteLock {
    /// Creates a handle for the lock at a path, whose znodes need not exist.
    pub fn new(client: &Client, path: &str) -> Self {
        let contest = Contest {
            client: client.clone(),
            path: path.to_owned(),
            markers: MARKERS,
            layout: Layout::default(),
        };
        Self { contest }
    }

    /// Chooses the names of this lock's znodes, for use together with other clients.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Layout, ReadWriteLock};
    ///
    /// let lock = ReadWriteLock::new(&client, "/locks/index").with_layout(Layout::Kazoo);
    /// assert!(lock.read().await?.path().contains("__rlock__"));
    /// # Ok(())
    /// # });
    /// ```
    pub fn with_layout(mut self, layout: Layout) -> Self {
        self.contest.layout = layout;
        self
    }

    /// Acquires the lock for reading. Waits until no earlier writer holds it or waits for it.
    /// Dropping the future leaves the queue.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::ReadWriteLock;
    ///
    /// let lock = ReadWriteLock::new(&client, "/locks/index");
    /// let reading = lock.read().await?;
    /// println!("nobody writes");
    /// reading.release().await?;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn read(&self) -> Result<Hold, Error> {
        self.contest.win(self.reader(), b"", last_writer).await
    }

    /// Acquires the lock for reading, if that needs no waiting.
    ///
    /// # Errors
    ///
    /// As those of [`read`](Self::read).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::ReadWriteLock;
    ///
    /// let lock = ReadWriteLock::new(&client, "/locks/index");
    /// let writing = lock.write().await?;
    /// assert!(lock.try_read().await?.is_none());
    /// writing.release().await?;
    /// assert!(lock.try_read().await?.is_some());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_read(&self) -> Result<Option<Hold>, Error> {
        self.contest.try_win(self.reader(), b"", last_writer).await
    }

    /// Acquires the lock for writing. Waits until nobody who came earlier holds it or waits for it.
    /// Dropping the future leaves the queue.
    ///
    /// # Errors
    ///
    /// As those of [`read`](Self::read).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::ReadWriteLock;
    ///
    /// let lock = ReadWriteLock::new(&client, "/locks/index");
    /// let writing = lock.write().await?;
    /// println!("nobody reads, and earlier writers had smaller tokens than {}", writing.token());
    /// writing.release().await?;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn write(&self) -> Result<Hold, Error> {
        self.contest.win(self.writer(), b"", last).await
    }

    /// Acquires the lock for writing, if that needs no waiting.
    ///
    /// # Errors
    ///
    /// As those of [`read`](Self::read).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::ReadWriteLock;
    ///
    /// let lock = ReadWriteLock::new(&client, "/locks/index");
    /// let reading = lock.read().await?;
    /// assert!(lock.try_write().await?.is_none());
    /// reading.release().await?;
    /// assert!(lock.try_write().await?.is_some());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_write(&self) -> Result<Option<Hold>, Error> {
        self.contest.try_win(self.writer(), b"", last).await
    }

    fn reader(&self) -> &'static str {
        match self.contest.layout {
            Layout::Curator => "__READ__",
            Layout::Kazoo => "__rlock__",
        }
    }

    fn writer(&self) -> &'static str {
        match self.contest.layout {
            Layout::Curator => "__WRIT__",
            Layout::Kazoo => "__lock__",
        }
    }
}

fn last_writer(before: &[Contender]) -> Option<&Contender> {
    let mut contenders = before.iter().rev();
    contenders.find(|contender| number(&contender.name, WRITERS).is_some())
}
