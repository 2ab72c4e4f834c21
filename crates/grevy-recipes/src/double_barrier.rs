//! A barrier at which a number of members start together and finish together. Source: Curator's
//! `DistributedDoubleBarrier`, kazoo's `DoubleBarrier`.
//!
//! To enter:
//!
//! 1. Create an ephemeral znode for this member below the path.
//! 2. Watch for the znode `ready`. If it exists, this member is in.
//! 3. List the members. If there are enough, create `ready`: this member is in. Otherwise wait for
//!    `ready`, and go to 2.
//!
//! To leave:
//!
//! 1. List the members. Only these count from now on; later ones come for the next time. A member that
//!    found the barrier open counts only those who came before that `ready`, if it is gone.
//! 2. Look which of them are left. If there is none, this member is out. If it is the only one, it
//!    deletes its znode and `ready` in one transaction, and is out.
//! 3. Otherwise the member with the smallest name waits until the one with the greatest is gone. All
//!    others delete their znodes, and wait for the one with the smallest. Go to 2.
//! 4. A member that is out deletes `ready`, if nobody has: the last member may be lost, or be one of
//!    Curator or kazoo.
//!
//! A member deletes only the `ready` that it found when it began to leave. A slow member thus does
//! not close the barrier to those who came for the next time. Two rare cases remain if a member is
//! paused between its last look and the deletion: step 4, and a member beyond the agreed number.
//!
//! **Session loss.** When a member's session ends, its znode goes. Those who leave do not wait for
//! it, and those who enter need somebody else. Members that are in stay in. The lost member itself
//! gets an error. If all members that are in are lost or dropped, `ready` stays: the barrier is open to the
//! next ones, until one of them leaves.
//!
//! **Cost.** For n members: 2n + 1 writes, a few reads for each member, and about 4n lists of up to n names.
//! The first member lists again whenever the last one that is left goes. Entering wakes everybody at once,
//! and leaving wakes everybody twice.

use crate::hold::Hold;
use crate::parents::{child, name};
use crate::patience::{names_below, patient, until_changed};
use crate::sequence::Layout;
use grevy_client::{Client, CreateOptions, Error, ErrorCode, EventType, Transaction, Zxid};

const READY: &str = "ready";

/// A barrier at which a number of members start together and finish together. It works together
/// with Curator's `DistributedDoubleBarrier` and kazoo's `DoubleBarrier` at the same path, with the
/// same number.
///
/// A missing znode at the path is created as a container, so that a path for each round leaves nothing behind. If kazoo takes
/// part, create it as a persistent znode beforehand. A handle of kazoo no longer waits once the servers have removed it.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::DoubleBarrier;
///
/// let barrier = DoubleBarrier::new(&client, "/computation", 2);
/// # let other = barrier.clone();
/// # let other = tokio::spawn(async move { other.enter().await?.leave().await });
/// let inside = barrier.enter().await?;
/// // Both members compute.
/// inside.leave().await?;
/// # other.await??;
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct DoubleBarrier {
    client: Client,
    path: String,
    members: usize,
}

/// A member's stay inside of a [`DoubleBarrier`]. Dropping it leaves without waiting for the
/// others.
#[derive(Debug)]
#[must_use = "dropping it leaves without waiting for the others"]
pub struct Inside {
    barrier: DoubleBarrier,
    hold: Hold,
    /// The transaction that had opened the barrier before this member came. The others may leave without counting such a member.
    came_after: Option<Zxid>,
}

impl DoubleBarrier {
    /// Creates a handle for the barrier at a path, whose znodes need not exist. `members` is the
    /// number of members that must come.
    pub fn new(client: &Client, path: &str, members: usize) -> Self {
        Self {
            client: client.clone(),
            path: path.to_owned(),
            members,
        }
    }

    /// Waits until enough members have come. Dropping the future withdraws this member.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::DoubleBarrier;
    ///
    /// let barrier = DoubleBarrier::new(&client, "/computation", 2);
    /// # let other = barrier.clone();
    /// # let other = tokio::spawn(async move { other.enter().await?.leave().await });
    /// let inside = barrier.enter().await?;
    /// println!("the other one has come, too");
    /// # inside.leave().await?;
    /// # other.await??;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn enter(&self) -> Result<Inside, Error> {
        let options = CreateOptions::ephemeral();
        let (client, path) = (&self.client, &self.path);
        let hold = Hold::create(client, path, Layout::Curator, "member", b"", &options).await?;
        let ready = child(&self.path, READY);
        loop {
            let watch = || self.client.exists_and_watch(&ready);
            let (stat, watch) = patient(&self.client, watch).await?;
            if stat.is_none() {
                if self.present().await?.len() >= self.members {
                    self.open(&ready).await?;
                } else if watch.changed().await?.kind != EventType::NodeCreated {
                    continue;
                }
                // `ready` did exist, even if a member has begun to leave and removed it.
            }
            let opened = stat.map(|stat| stat.czxid);
            return Ok(Inside {
                barrier: self.clone(),
                came_after: opened.filter(|opened| *opened < hold.token()),
                hold,
            });
        }
    }

    async fn open(&self, ready: &str) -> Result<(), Error> {
        let options = CreateOptions::persistent();
        loop {
            match patient(&self.client, || self.client.create(ready, b"", &options)).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is(ErrorCode::NodeExists) => return Ok(()),
                Err(Error::OutcomeUnknown { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the transaction that opened the barrier, if it is open.
    async fn opened(&self) -> Result<Option<Zxid>, Error> {
        let ready = child(&self.path, READY);
        let stat = patient(&self.client, || self.client.exists(&ready)).await?;
        Ok(stat.map(|stat| stat.czxid))
    }

    /// Whether the barrier has stayed open since this transaction opened it.
    async fn is_open_since(&self, opened: Option<Zxid>) -> Result<bool, Error> {
        Ok(opened.is_some() && self.opened().await? == opened)
    }

    /// Deletes the last member's znode together with `ready`. Returns whether that has certainly happened.
    async fn close_with(&self, last: &Hold) -> bool {
        let mut both = Transaction::new();
        both.delete(last.path(), None)
            .delete(&child(&self.path, READY), None);
        let closed = patient(&self.client, || self.client.multi(both.clone())).await;
        closed.is_ok()
    }

    /// Lists the members' names, in their order.
    async fn present(&self) -> Result<Vec<String>, Error> {
        let mut names = names_below(&self.client, &self.path).await?;
        names.retain(|name| name != READY);
        names.sort();
        Ok(names)
    }

    /// Keeps the members that came before a transaction, and the `own` one.
    async fn only_before(
        &self,
        zxid: Zxid,
        members: Vec<String>,
        own: &str,
    ) -> Result<Vec<String>, Error> {
        let mut earlier = Vec::new();
        for name in members {
            let path = child(&self.path, &name);
            let stat = patient(&self.client, || self.client.exists(&path)).await?;
            if name == own || stat.is_some_and(|stat| stat.czxid < zxid) {
                earlier.push(name);
            }
        }
        Ok(earlier)
    }

    /// Waits until a member's znode changes or is gone.
    async fn wait_for(&self, name: &str) -> Result<(), Error> {
        until_changed(&self.client, &child(&self.path, name)).await
    }
}

impl Inside {
    /// Waits until all members leave.
    ///
    /// A member that is paused just before it deletes the znode `ready` may delete that of the next
    /// round. Members of that round who are not in yet may then go on waiting. Servers cannot make a
    /// deletion depend on the round, so use a new path for each round if that matters.
    ///
    /// # Errors
    ///
    /// If the session ends, or the answer to a write is lost. This member has left in either case.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::DoubleBarrier;
    ///
    /// let barrier = DoubleBarrier::new(&client, "/computation", 2);
    /// # let other = barrier.clone();
    /// # let other = tokio::spawn(async move { other.enter().await?.leave().await });
    /// let inside = barrier.enter().await?;
    /// inside.leave().await?;
    /// println!("the other one has finished, too");
    /// # other.await??;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn leave(self) -> Result<(), Error> {
        let Self {
            barrier,
            hold,
            came_after,
        } = self;
        let own = name(hold.path()).to_owned();
        // Later members come for the next time: nobody is out yet, because this member's znode
        // exists.
        let mut members = barrier.present().await?;
        let mut opened = barrier.opened().await?;
        if let Some(earlier) = came_after.filter(|it| Some(*it) != opened) {
            // Others have left without counting this member, and may have come again for the next time.
            members = barrier.only_before(earlier, members, &own).await?;
            opened = None;
        }
        let mut hold = Some(hold);
        loop {
            let mut names = barrier.present().await?;
            names.retain(|name| members.binary_search(name).is_ok());
            match (names.first(), names.last()) {
                (Some(first), Some(last)) if first != last && *first == own => {
                    barrier.wait_for(last).await?;
                }
                (Some(first), Some(_)) if *first != own => {
                    if let Some(hold) = hold.take() {
                        hold.release().await?;
                    }
                    barrier.wait_for(first).await?;
                }
                _ => break,
            }
        }
        if let Some(mut hold) = hold {
            if barrier.is_open_since(opened).await? && barrier.close_with(&hold).await {
                hold.set_gone();
                return Ok(());
            }
            hold.release().await?;
        }
        if !barrier.is_open_since(opened).await? {
            return Ok(());
        }
        let ready = child(&barrier.path, READY);
        match patient(&barrier.client, || barrier.client.delete(&ready, None)).await {
            Err(error) if !error.is(ErrorCode::NoNode) => Err(error),
            _ => Ok(()),
        }
    }
}
