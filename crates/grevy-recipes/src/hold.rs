//! Something that this session holds as long as an ephemeral znode exists.

use crate::held_znode::HeldZnode;
use crate::parents::{child, ensure, ensure_persistent, parent};
use crate::patience::{endless, patient};
use crate::sequence::Layout;
use grevy_client::{
    Client, CreateOptions, Created, Error, ErrorCode, OneshotWatch, SessionState, Zxid,
};
use std::pin::{Pin, pin};
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::task::coop::unconstrained;

/// Pause before servers that could not answer are asked again.
pub(crate) const PAUSE: Duration = Duration::from_millis(20);

/// Data of a znode whose holder is asked to give up. Source: Curator's `Revoker`.
pub(crate) const REVOKE: &[u8] = b"__REVOKE__";

/// A lock, a lease or a leadership that this session holds. Dropping it gives it up in the
/// background.
///
/// A hold may be lost at any time, see [`doubtful`](Self::doubtful). Any process may be paused, so
/// nobody can be certain to hold anything at the very moment of acting. Protect data that two
/// holders must never both write with the [`token`](Self::token), where the data is written.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::Lock;
///
/// let lock = Lock::new(&client, "/locks/printer");
/// let held = lock.acquire().await?;
/// println!("held with token {}", held.token());
/// held.release().await?;
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
#[must_use = "dropping it gives it up"]
pub struct Hold {
    pub(crate) client: Client,
    path: String,
    token: Zxid,
    /// Whether a later holder's znode may have the same name.
    has_fixed_name: bool,
    /// A watch that fires if anybody touches a znode with such a name.
    guard: Mutex<Option<OneshotWatch>>,
    is_released: bool,
}

/// Reason why a hold is no longer certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    /// No server serves the session now, or only one that is cut off from its ensemble. The hold
    /// lasts if the session goes on, which [`Hold::verify`] finds out.
    Disconnected,
    /// Somebody deleted the znode. The hold is lost.
    Deleted,
    /// The session is over. The hold is lost.
    SessionOver,
}

impl Hold {
    /// Creates an ephemeral znode `name` below `parent`, with further `options`. A missing parent
    /// is created, of the kind that `layout` needs. A lost answer never leaves a second znode behind.
    pub(crate) async fn create(
        client: &Client,
        parent: &str,
        layout: Layout,
        name: &str,
        data: &[u8],
        options: &CreateOptions,
    ) -> Result<Self, Error> {
        let path = child(parent, name);
        let policy = endless();
        loop {
            match client.create_protected(&path, data, options, &policy).await {
                Ok(created) => return Ok(Self::new(client, created, false)),
                // The servers may also have just removed the container.
                Err(error) if error.is(ErrorCode::NoNode) => match layout {
                    Layout::Curator => ensure(client, parent).await?,
                    Layout::Kazoo => ensure_persistent(client, parent).await?,
                },
                Err(error) => return Err(error),
            }
        }
    }

    /// Creates an ephemeral znode with exactly this path. Later holders use the same name, so a
    /// deletion must be sure that the znode is still this one.
    pub(crate) async fn create_at(client: &Client, path: &str, data: &[u8]) -> Result<Self, Error> {
        let created = client.create_owned(path, data, &endless()).await?;
        let hold = Self::new(client, created, true);
        hold.set_guard().await;
        Ok(hold)
    }

    /// Watches the znode as it is now. Without such a watch, the deletion looks at the znode first.
    pub(crate) async fn set_guard(&self) {
        if let Ok((Some(stat), watch)) = self.client.exists_and_watch(&self.path).await
            && stat.czxid == self.token
        {
            *self.guard.lock().unwrap_or_else(PoisonError::into_inner) = Some(watch);
        }
    }

    fn new(client: &Client, created: Created, has_fixed_name: bool) -> Self {
        Self {
            client: client.clone(),
            path: created.path,
            token: created.stat.czxid,
            has_fixed_name,
            guard: Mutex::new(None),
            is_released: false,
        }
    }

    /// Returns the fencing token, which is greater than the tokens of all earlier holders. It is
    /// the `czxid` of the znode.
    ///
    /// A store can remember the greatest token that it saw, and refuse smaller ones. It is then
    /// safe from holders that were paused, and do not know yet that they have lost the hold.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Lock;
    ///
    /// let lock = Lock::new(&client, "/locks/printer");
    /// let held = lock.acquire().await?;
    /// let earlier = held.token();
    /// held.release().await?;
    /// assert!(lock.acquire().await?.token() > earlier);
    /// # Ok(())
    /// # });
    /// ```
    pub fn token(&self) -> Zxid {
        self.token
    }

    /// Returns the path of the znode.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Waits until the hold is no longer certain, and returns the reason.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Doubt, Lock};
    ///
    /// let held = Lock::new(&client, "/locks/printer").acquire().await?;
    /// # client.delete(held.path(), None).await?;
    /// match held.doubtful().await {
    ///     Doubt::Disconnected if held.verify().await? => println!("still held after all"),
    ///     Doubt::Disconnected | Doubt::Deleted | Doubt::SessionOver => println!("lost"),
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn doubtful(&self) -> Doubt {
        self.znode().doubtful().await
    }

    /// Waits until the hold is certainly lost, through all breaks of the connection. Somebody else
    /// may have it by then. For work that two holders must not do at once, use
    /// [`tenure`](Self::tenure) or [`doubtful`](Self::doubtful).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Doubt, Lock};
    ///
    /// let held = Lock::new(&client, "/locks/printer").acquire().await?;
    /// client.delete(held.path(), None).await?;
    /// assert_eq!(held.lost().await, Doubt::Deleted);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn lost(&self) -> Doubt {
        self.znode().lost().await
    }

    /// Returns whether the hold still exists, as the servers know it at some moment of this call. A
    /// server that is cut off from its ensemble is not asked: the call waits for another one.
    ///
    /// # Errors
    ///
    /// If the session is over, and the hold with it.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Lock;
    ///
    /// let lock = Lock::new(&client, "/locks/printer");
    /// let held = lock.acquire().await?;
    /// assert!(held.verify().await?);
    /// client.delete(held.path(), None).await?;
    /// assert!(!held.verify().await?);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn verify(&self) -> Result<bool, Error> {
        let znode = self.znode();
        let stat = loop {
            match patient(&self.client, || znode.look()).await {
                // The server has just been cut off from its ensemble.
                Err(error) if error.is(ErrorCode::NotReadOnly) => {}
                result => break result?,
            }
        };
        Ok(stat.is_some_and(|stat| stat.czxid == self.token))
    }

    pub(crate) fn znode(&self) -> HeldZnode {
        HeldZnode {
            client: self.client.clone(),
            path: self.path.clone(),
            token: self.token,
        }
    }

    /// Waits until somebody asks for the hold with [`revoke`]. The holder decides whether to give
    /// it up.
    ///
    /// # Errors
    ///
    /// If the session is over, or the znode is gone (`NoNode`).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Lock;
    ///
    /// let lock = Lock::new(&client, "/locks/printer");
    /// let held = lock.acquire().await?;
    /// # grevy_recipes::revoke(&client, held.path()).await?;
    /// held.revoked().await?;
    /// held.release().await?;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn revoked(&self) -> Result<(), Error> {
        loop {
            let read = || self.client.get_data_and_watch(&self.path);
            let (data, _, watch) = patient(&self.client, read).await?;
            if data == REVOKE {
                return Ok(());
            }
            watch.changed().await?;
        }
    }

    /// Gives up the hold, and waits for that. If the future is dropped, the release goes on in the
    /// background.
    ///
    /// # Errors
    ///
    /// If the answer is lost; the release goes on in the background.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Lock;
    ///
    /// let lock = Lock::new(&client, "/locks/printer");
    /// lock.acquire().await?.release().await?;
    /// assert!(lock.contenders().await?.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn release(mut self) -> Result<(), Error> {
        self.is_released = true;
        match self.delete(self.has_fixed_name).await {
            Err(error) if error.is(ErrorCode::NoNode) => Ok(()),
            result => result,
        }
    }

    /// Begins to delete the znode. Dropping the future cancels nothing.
    fn delete(&self, looks_first: bool) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send>> {
        match looks_first {
            true => Box::pin(self.client.delete_owned(&self.path, self.token)),
            false => Box::pin(self.client.delete_in_background(&self.path, self.token)),
        }
    }

    /// Whether the server would have told of a change to the znode, and has not.
    fn is_untouched(&mut self) -> bool {
        let is_silent = |watch: &mut OneshotWatch| {
            // The runtime would hide the event from a task that has done much without a pause.
            let event = pin!(unconstrained(watch.wait()));
            event
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_pending()
        };
        let guard = self.guard.get_mut().unwrap_or_else(PoisonError::into_inner);
        self.client.state() == SessionState::Connected && guard.as_mut().is_some_and(is_silent)
    }

    /// Notes that the znode is gone, so that nothing is left to give up.
    pub(crate) fn set_gone(&mut self) {
        self.is_released = true;
    }

    /// Returns the path of the parent: of the lock, the leases or the candidates.
    pub(crate) fn parent(&self) -> &str {
        parent(&self.path).unwrap_or("/")
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if !self.is_released {
            // A look costs a round trip, in which the caller's next requests would overtake the deletion.
            let looks_first = self.has_fixed_name && !self.is_untouched();
            drop(self.delete(looks_first));
        }
    }
}

/// Asks the holder of a lock or lease to give it up. The holder learns of it only if it listens,
/// with [`Hold::revoked`] or Curator's `makeRevocable`, and may refuse.
///
/// # Errors
///
/// `NoNode` if the hold was given up already.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::{Lock, revoke};
///
/// let lock = Lock::new(&client, "/locks/printer");
/// # let held = lock.acquire().await?;
/// if let Some(holder) = lock.contenders().await?.first() {
///     revoke(&client, holder).await?;
/// }
/// # held.revoked().await?;
/// # Ok(())
/// # });
/// ```
pub async fn revoke(client: &Client, path: &str) -> Result<(), Error> {
    client.set_data(path, REVOKE, None).await.map(drop)
}
