//! Creating a znode exactly once, even if answers get lost. Source: Curator's `ProtectedMode`, which has
//! the same names.
//!
//! 1. Choose a name that starts with `_c_`, a random UUID and `-`.
//! 2. Ask for the znode's creation.
//! 3. If the outcome is unknown, wait for a server, `sync` with the leader, and list the parent's
//!    children. A child with the UUID is the znode. If there is none, the lost request cannot create it
//!    any more: an older connection cannot write once the session has moved. Go to 2.
//! 4. If nobody waits for the znode any more, look for it in the same way, and delete it.

use crate::client::{Client, CreateOptions, Created, WeakClient};
use crate::error::{Error, Operation};
use crate::machine::{Chance, SessionState};
use crate::retry::{Pauses, RetryPolicy};
use grevy_proto::{ErrorCode, OpCode, Stat, Zxid, path};
use tokio::sync::oneshot;

impl Client {
    /// Creates a znode exactly once, even if the answer gets lost. The name gets a random prefix,
    /// by which the client finds the znode again. Use this for sequential znodes, as in locks and
    /// queues.
    ///
    /// If the future is dropped or fails, the znode is deleted in the background, in case it was
    /// created after all.
    ///
    /// # Errors
    ///
    /// As those of [`create`](Self::create), when `policy` allows no further attempt.
    /// `OutcomeUnknown` also if the client cannot look for the znode. It may lack the right to list
    /// the parent's children, or the session may have ended (unless the znode is ephemeral, and
    /// ended with it).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// # client.create("/lock", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// use grevy_client::{CreateOptions, RetryPolicy};
    ///
    /// let options = CreateOptions::ephemeral().sequential();
    /// let policy = RetryPolicy::default();
    /// let created = client.create_protected("/lock/lock-", b"", &options, &policy).await?;
    /// // Prints, for example, /lock/_c_123e4567-e89b-42d3-a456-426614174000-lock-0000000007
    /// println!("{}", created.path);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn create_protected(
        &self,
        path: &str,
        data: &[u8],
        options: &CreateOptions,
        policy: &RetryPolicy,
    ) -> Result<Created, Error> {
        let (parent, name) = path::split(path).unwrap_or(("/", ""));
        let prefix = format!("_c_{}-", uuid([self.chance(), self.chance()]));
        let creation = Creation {
            client: self.downgrade(),
            path: join(parent, &format!("{prefix}{name}")),
            mark: Mark::Prefix(parent.to_owned(), prefix),
            data: data.to_vec(),
            options: options.clone(),
        };
        self.create_exactly_once(creation, policy).await
    }

    /// Creates an ephemeral znode with exactly this name, even if the answer gets lost. The client
    /// finds the znode again by its name and owner. A znode that exists already is `NodeExists`,
    /// even if this session owns it. A session must not run two such creations of one path at once.
    ///
    /// If the future is dropped or fails, the znode is deleted in the background, in case it was
    /// created after all.
    ///
    /// # Errors
    ///
    /// As those of [`create_protected`](Self::create_protected).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::RetryPolicy;
    ///
    /// let created = client.create_owned("/member-7", b"", &RetryPolicy::default()).await?;
    /// assert_eq!(created.path, "/member-7");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn create_owned(
        &self,
        path: &str,
        data: &[u8],
        policy: &RetryPolicy,
    ) -> Result<Created, Error> {
        let creation = Creation {
            client: self.downgrade(),
            path: path.to_owned(),
            mark: Mark::Owner,
            data: data.to_vec(),
            options: CreateOptions::ephemeral(),
        };
        self.create_exactly_once(creation, policy).await
    }

    async fn create_exactly_once(
        &self,
        mut creation: Creation,
        policy: &RetryPolicy,
    ) -> Result<Created, Error> {
        let pauses = policy.pauses(self.chance());
        let undo_pauses = endless().pauses(self.chance());
        let (sender, receiver) = oneshot::channel();
        // A separate task goes on when this future is dropped.
        self.spawn(async move {
            let result = creation.run(pauses).await;
            let may_exist = matches!(result, Err(Error::OutcomeUnknown { .. }));
            drop(sender.send(result));
            if may_exist {
                creation.undo(undo_pauses).await;
            }
        });
        match receiver.await {
            Ok(Ok(mut unclaimed)) => unclaimed.claim().ok_or_else(|| self.unreachable(None)),
            Ok(Err(error)) => Err(error),
            // The runtime is shutting down.
            Err(_) => Err(self.unreachable(None)),
        }
    }

    /// Deletes a znode that this client created with the transaction `czxid`, even if nobody waits
    /// for it. The request is queued at once.
    ///
    /// If the deletion did not happen or its outcome is unknown, it is repeated in the background.
    /// That goes on as long as the session lasts and has a client. The client first checks that the
    /// znode is still its own: somebody else may have created one with the same name. The first
    /// attempt has no such check, so use [`delete_owned`](Self::delete_owned) for names that others
    /// use, too.
    ///
    /// # Errors
    ///
    /// Those of the first attempt, for which the future waits. Dropping the future cancels nothing.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::CreateOptions;
    ///
    /// let options = CreateOptions::ephemeral().sequential();
    /// let created = client.create("/turn-", b"", &options).await?;
    /// drop(client.delete_in_background(&created.path, created.stat.czxid));
    /// // The server executes later requests after the deletion.
    /// assert_eq!(client.exists(&created.path).await?, None);
    /// # Ok(())
    /// # });
    /// ```
    pub fn delete_in_background(
        &self,
        path: &str,
        czxid: Zxid,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        self.keep_deleting(path, czxid, self.delete(path, None))
    }

    /// Deletes like [`delete_in_background`](Self::delete_in_background), for a name that others use, too.
    /// Even the first attempt checks that the znode is still the one of `czxid`. That costs a round
    /// trip, so later requests may overtake the deletion.
    ///
    /// Servers cannot check and delete in one step. A znode that replaces this one between the two
    /// is still deleted.
    ///
    /// # Errors
    ///
    /// Those of the first attempt; `NoNode` if the znode is gone or replaced.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::RetryPolicy;
    ///
    /// let created = client.create_owned("/member-7", b"", &RetryPolicy::default()).await?;
    /// client.delete_owned(&created.path, created.stat.czxid).await?;
    /// assert_eq!(client.exists("/member-7").await?, None);
    /// # Ok(())
    /// # });
    /// ```
    pub fn delete_owned(
        &self,
        path: &str,
        czxid: Zxid,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        self.keep_deleting(path, czxid, self.delete_if_still(path, czxid))
    }

    /// Returns the outcome of the `first` attempt, and makes further ones in the background.
    fn keep_deleting<F: Future<Output = Result<(), Error>> + Send + 'static>(
        &self,
        path: &str,
        czxid: Zxid,
        first: F,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<F> {
        let mut client = self.downgrade();
        let mut pauses = endless().pauses(self.chance());
        let path = path.to_owned();
        let closed = Error::over(SessionState::Closed, Operation::new(OpCode::Delete, &path));
        let (sender, receiver) = oneshot::channel();
        self.spawn(async move {
            let mut outcome = first.await;
            drop(sender.send(outcome.clone()));
            while let Err(error) = &outcome
                && is_open(error)
                && client.writable().await.is_some()
                && pauses.pause().await.is_some()
                && let Some(client) = client.upgrade()
            {
                outcome = client.delete_if_still(&path, czxid).await;
            }
        });
        // No answer means that the runtime is shutting down.
        async move { receiver.await.unwrap_or(Err(closed)) }
    }

    /// Deletes a znode if `czxid` created it. The check is queued at once, and does not keep the
    /// session open.
    fn delete_if_still(
        &self,
        path: &str,
        czxid: Zxid,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let (sync, exists) = (self.sync(path), self.exists(path));
        let (client, path) = (self.downgrade(), path.to_owned());
        async move {
            sync.await?;
            let operation = Operation::new(OpCode::Delete, &path);
            if exists.await?.is_none_or(|stat| stat.czxid != czxid) {
                let code = ErrorCode::NoNode;
                return Err(Error::Server { operation, code });
            }
            match client.upgrade() {
                Some(client) => client.delete(&path, None).await,
                None => Err(Error::over(SessionState::Closed, operation)),
            }
        }
    }
}

/// Whether a write that failed with this error may be tried again, once it is known whether it
/// happened.
fn is_open(error: &Error) -> bool {
    matches!(error, Error::OutcomeUnknown { .. })
        || error.is_safe_to_retry()
        || error.is(ErrorCode::NotReadOnly)
}

/// The creation of one znode.
struct Creation {
    client: WeakClient,
    path: String,
    mark: Mark,
    data: Vec<u8>,
    options: CreateOptions,
}

/// Mark by which the client finds the znode again.
enum Mark {
    /// The parent, and the prefix of the znode's name.
    Prefix(String, String),
    /// The whole name, with this session as the owner.
    Owner,
}

impl Creation {
    async fn run(&mut self, mut pauses: Pauses) -> Result<Unclaimed, Error> {
        let mut lost = 0_u32;
        loop {
            let error = match self.create().await {
                Err(error @ Error::OutcomeUnknown { .. }) => {
                    if let Some(created) = self.look(&error, &mut pauses).await? {
                        return Ok(created);
                    }
                    // The znode was not created, and no longer can be.
                    lost = lost.saturating_add(1);
                    error.may_repeat_write(self.data.len(), lost)?;
                    continue;
                }
                Err(error) if error.is_safe_to_retry() => error,
                result => return result,
            };
            pauses.pause().await.ok_or(error)?;
        }
    }

    async fn create(&self) -> Result<Unclaimed, Error> {
        let client = self.client.upgrade().ok_or_else(|| self.abandoned())?;
        // A znode that this session has already is not the requested one.
        if matches!(self.mark, Mark::Owner) && client.exists(&self.path).await?.is_some() {
            return Err(Error::Server {
                operation: Operation::new(self.options.op(), &self.path),
                code: ErrorCode::NodeExists,
            });
        }
        let created = client.create(&self.path, &self.data, &self.options).await?;
        Ok(Unclaimed::new(client, created))
    }

    /// Looks whether the znode was created, after an attempt that ended with `unknown`. If the
    /// client cannot look, the outcome stays unknown.
    async fn look(
        &mut self,
        unknown: &Error,
        pauses: &mut Pauses,
    ) -> Result<Option<Unclaimed>, Error> {
        loop {
            pauses.pause().await.ok_or_else(|| unknown.clone())?;
            match self.find().await {
                Err(error) if is_open(&error) => {}
                Err(error) => return Err(self.unknown_since(unknown, &error)),
                found => return found,
            }
        }
    }

    /// Returns the error for an unknown outcome and the `cause` that prevents looking. An ephemeral
    /// znode is certainly gone with its session.
    fn unknown_since(&self, unknown: &Error, cause: &Error) -> Error {
        if matches!(cause, Error::SessionExpired { .. }) && self.options.is_ephemeral() {
            return cause.clone();
        }
        match unknown {
            Error::OutcomeUnknown { operation, reason } => Error::OutcomeUnknown {
                operation: operation.clone(),
                reason: format!("{reason}; then {cause}").into(),
            },
            other => other.clone(),
        }
    }

    /// Looks for the znode in a state that includes all earlier requests.
    async fn find(&mut self) -> Result<Option<Unclaimed>, Error> {
        // If the session is over, the next request says so.
        let _ = self.client.writable().await;
        let client = self.client.upgrade().ok_or_else(|| self.abandoned())?;
        let path = match &self.mark {
            Mark::Owner => {
                client.sync(&self.path).await?;
                self.path.clone()
            }
            Mark::Prefix(parent, prefix) => {
                let sync = client.sync(parent);
                let children = client.get_children(parent);
                sync.await?;
                let (names, _) = match children.await {
                    Err(error) if error.is(ErrorCode::NoNode) => return Ok(None),
                    children => children?,
                };
                let Some(name) = names.iter().find(|name| name.starts_with(prefix)) else {
                    return Ok(None);
                };
                join(parent, name)
            }
        };
        let stat = client.exists(&path).await?;
        let is_owned = |stat: &Stat| stat.ephemeral_owner == client.session_id();
        let is_it = |stat: &Stat| matches!(self.mark, Mark::Prefix(..)) || is_owned(stat);
        let created = stat.filter(is_it).map(|stat| Created { path, stat });
        Ok(created.map(|created| Unclaimed::new(client, created)))
    }

    /// Deletes the znode if it was created after all, as long as the session lasts.
    async fn undo(&mut self, mut pauses: Pauses) {
        loop {
            match self.find().await {
                // Dropping an unclaimed znode deletes it.
                Ok(Some(unclaimed)) => return drop(unclaimed),
                // Somebody may grant the right to look later.
                Err(error) if is_open(&error) || error.is(ErrorCode::NoAuth) => {}
                _ => return,
            }
            if pauses.pause().await.is_none() {
                return;
            }
        }
    }

    /// Returns the error for a session without any client left.
    fn abandoned(&self) -> Error {
        let operation = Operation::new(self.options.op(), &self.path);
        Error::over(SessionState::Closed, operation)
    }
}

/// Returns a policy that tries again as long as the session lasts.
fn endless() -> RetryPolicy {
    RetryPolicy {
        attempts: u32::MAX,
        ..RetryPolicy::default()
    }
}

/// A created znode on its way to the caller. If the caller is gone, dropping it deletes the znode.
struct Unclaimed {
    client: Client,
    created: Option<Created>,
}

impl Unclaimed {
    fn new(client: Client, created: Created) -> Self {
        Self {
            client,
            created: Some(created),
        }
    }

    fn claim(&mut self) -> Option<Created> {
        self.created.take()
    }
}

impl Drop for Unclaimed {
    fn drop(&mut self) {
        if let Some(created) = self.created.take() {
            let deletion = self
                .client
                .delete_in_background(&created.path, created.stat.czxid);
            drop(deletion);
        }
    }
}

pub(crate) fn join(parent: &str, name: &str) -> String {
    match parent {
        "/" => format!("/{name}"),
        parent => format!("{parent}/{name}"),
    }
}

/// Returns a random UUID (version 4). It need not be secret, only different from all others.
fn uuid([mut one, mut other]: [Chance; 2]) -> String {
    let bits = (u128::from(one.any()) << 64) | u128::from(other.any());
    let bits = bits & !(0xf << 76) & !(0x3 << 62) | (0x4 << 76) | (0x2 << 62);
    let digits = format!("{bits:032x}");
    let part = |range| digits.get(range).unwrap_or_default();
    [
        part(0..8),
        part(8..12),
        part(12..16),
        part(16..20),
        part(20..32),
    ]
    .join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttled_writes_are_tried_again_and_refused_ones_are_not() {
        let server = |code| Error::Server {
            operation: Operation::new(OpCode::Delete, "/a"),
            code,
        };
        for (code, expected) in [
            (ErrorCode::NotReadOnly, true),
            (ErrorCode::ThrottledOp, true),
            (ErrorCode::NoNode, false),
            (ErrorCode::NoAuth, false),
        ] {
            assert_eq!(is_open(&server(code)), expected, "{code}");
        }
    }

    #[test]
    fn uuids_have_the_usual_form() {
        let chances = |seed| [Chance::new(seed), Chance::new(seed + 1)];
        let (one, other) = (uuid(chances(1)), uuid(chances(3)));
        assert_ne!(one, other);
        let lengths: Vec<_> = one.split('-').map(str::len).collect();
        assert_eq!(lengths, [8, 4, 4, 4, 12]);
        assert_eq!(one.as_bytes()[14], b'4');
        assert!(b"89ab".contains(&one.as_bytes()[19]));
    }
}
