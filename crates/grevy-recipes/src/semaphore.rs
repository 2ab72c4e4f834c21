//! A semaphore: a limited number of leases are held at a time. Source: Curator's
//! `InterProcessSemaphoreV2`.
//!
//! 1. Acquire the [`Lock`](crate::Lock) at `<path>/locks`, so that one session at a time waits for
//!    a lease, and nobody overtakes.
//! 2. Create an ephemeral sequential znode below `<path>/leases`, protected against lost answers.
//! 3. List the leases, with a watch. If there are no more than the limit, the lease is held:
//!    release the lock. Otherwise list them again when they change.
//! 4. To return a lease, delete its znode.
//!
//! All participants must use the same limit.
//!
//! **Session loss.** When the session ends, the servers delete its leases and its place in the
//! queue. A paused holder may not know yet that somebody else has its lease. For a moment, more
//! holders than the limit may *act*, though never more leases are *granted*. Tokens are ordered by
//! the time when leases were granted.
//!
//! **Cost.** Four writes, two lists of children. Only the first in the queue watches the leases.

use crate::contest::Contest;
use crate::hold::Hold;
use crate::lock::Lock;
use crate::parents::{child, name};
use crate::patience::{names_below, patient};
use crate::sequence::Layout;
use grevy_client::{Client, Error, ErrorCode};

/// A semaphore: a limited number of leases are held at a time. It works together with Curator's
/// `InterProcessSemaphoreV2` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// # async fn work() {}
/// use grevy_recipes::Semaphore;
///
/// let licenses = Semaphore::new(&client, "/licenses", 3);
/// let lease = licenses.acquire().await?;
/// tokio::select! {
///     () = work() => {}
///     asked = lease.revoked() => asked?,
/// }
/// lease.release().await?;
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct Semaphore {
    lock: Lock,
    leases: Contest,
    limit: usize,
    data: Vec<u8>,
}

impl Semaphore {
    /// Creates a handle for the semaphore at a path, whose znodes need not exist. `limit` is the
    /// number of leases.
    pub fn new(client: &Client, path: &str, limit: usize) -> Self {
        let leases = Contest {
            client: client.clone(),
            path: child(path, "leases"),
            markers: &["-lease-"],
            layout: Layout::Curator,
        };
        Self {
            lock: Lock::new(client, &child(path, "locks")),
            leases,
            limit,
            data: Vec::new(),
        }
    }

    /// Sets an identifier, by which others see in the znodes who holds a lease.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Semaphore;
    ///
    /// let licenses = Semaphore::new(&client, "/licenses", 3).with_identifier("host-7");
    /// let lease = licenses.acquire().await?;
    /// assert_eq!(client.get_data(lease.path()).await?.0, b"host-7");
    /// # Ok(())
    /// # });
    /// ```
    pub fn with_identifier(mut self, identifier: &str) -> Self {
        self.data = identifier.as_bytes().to_vec();
        self
    }

    /// Waits for a lease. Dropping the future leaves the queue. A waiter whose znodes are deleted queues up again.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Semaphore;
    ///
    /// let licenses = Semaphore::new(&client, "/licenses", 2);
    /// let (one, other) = (licenses.acquire().await?, licenses.acquire().await?);
    /// # let third = licenses.clone();
    /// # let third = tokio::spawn(async move { third.acquire().await });
    /// one.release().await?;
    /// // The session that waited for a lease has one now.
    /// # third.await??;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn acquire(&self) -> Result<Hold, Error> {
        loop {
            let turn = self.lock.acquire().await?;
            let lease = self.lease().await?;
            // The lease is held, even if the answer to this release is lost. The release then goes on
            // in the background.
            drop(turn.release().await);
            if let Some(lease) = lease {
                return Ok(lease);
            }
        }
    }

    /// Takes a lease if one is free and nobody waits for one. Returns `None` also if somebody is
    /// just about to take one.
    ///
    /// # Errors
    ///
    /// As those of [`acquire`](Self::acquire).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Semaphore;
    ///
    /// match Semaphore::new(&client, "/licenses", 3).try_acquire().await? {
    ///     Some(lease) => lease.release().await?,
    ///     None => println!("all three are in use"),
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_acquire(&self) -> Result<Option<Hold>, Error> {
        let Some(turn) = self.lock.try_acquire().await? else {
            return Ok(None);
        };
        let lease = self.leases.enter("lease-", &self.data).await?;
        let client = &self.leases.client;
        let names = names_below(client, lease.parent()).await?;
        let is_there = names.iter().any(|other| other == name(lease.path()));
        let lease = match is_there && names.len() <= self.limit {
            true => Some(lease),
            false => {
                lease.release().await?;
                None
            }
        };
        drop(turn.release().await);
        Ok(lease)
    }

    /// Lists the paths of the leases that are held, and of the one that somebody waits for, if any.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Semaphore;
    ///
    /// let licenses = Semaphore::new(&client, "/licenses", 3);
    /// let lease = licenses.acquire().await?;
    /// assert_eq!(licenses.leases().await?, [lease.path()]);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn leases(&self) -> Result<Vec<String>, Error> {
        let leases = self.leases.contenders().await?;
        let path = |name: &str| child(&self.leases.path, name);
        Ok(leases.iter().map(|lease| path(&lease.name)).collect())
    }

    /// Waits for a lease. `None`: somebody has deleted its znode, and maybe that of the lock, too.
    async fn lease(&self) -> Result<Option<Hold>, Error> {
        let lease = self.leases.enter("lease-", &self.data).await?;
        let client = &self.leases.client;
        loop {
            let list = || client.get_children_and_watch(lease.parent());
            let (names, _, watch) = match patient(client, list).await {
                Ok(listed) => listed,
                Err(error) if error.is(ErrorCode::NoNode) => return Ok(None),
                Err(error) => return Err(error),
            };
            if !names.iter().any(|other| other == name(lease.path())) {
                return Ok(None);
            }
            if names.len() <= self.limit {
                return Ok(Some(lease));
            }
            watch.changed().await?;
        }
    }
}
