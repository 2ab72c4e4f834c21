//! Groups, whose members see each other. Source: Curator's `GroupMember`.
//!
//! 1. Each member has an ephemeral znode below the group's path. The znode has the member's name,
//!    and its data is for the others.
//! 2. If an earlier session of a member with the same name is not over yet, wait until it is.
//! 3. To see the members, list the znodes, or keep a [`TreeCache`] of them.
//!
//! **Session loss.** When a member's session ends, it is no longer a member, and the others learn
//! that. A paused member stays one for up to its session timeout. A member must join again in a new
//! session.
//!
//! **Cost.** One write to join, one to leave, and one for new data, each with a look at the znode.
//! To see all members, one list and one read for each member.

use crate::hold::Hold;
use crate::own::own;
use crate::parents::child;
use crate::patience::{look, patient};
use crate::tree_cache::TreeCache;
use grevy_client::{Client, Error, ErrorCode, OpCode, Operation};
use std::collections::BTreeMap;
use std::ops::Deref;

/// A group, whose members see each other. It works together with Curator's `GroupMember` at the
/// same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::Group;
///
/// let group = Group::new(&client, "/workers");
/// let membership = group.join("worker-7", b"10.0.0.7").await?;
/// for (name, data) in group.members().await? {
///     println!("{name}: {data:?}");
/// }
/// # assert_eq!(group.members().await?.len(), 1);
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct Group {
    client: Client,
    path: String,
}

/// The membership of a [`Group`]. Dropping it leaves the group.
#[derive(Debug)]
#[must_use = "dropping it leaves the group"]
pub struct Membership {
    client: Client,
    hold: Hold,
}

impl Group {
    /// Creates a handle for the group at a path, whose znodes need not exist.
    pub fn new(client: &Client, path: &str) -> Self {
        Self {
            client: client.clone(),
            path: path.to_owned(),
        }
    }

    /// Joins the group under a name. Waits while another session has that name.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Group;
    ///
    /// let group = Group::new(&client, "/workers");
    /// let membership = group.join("worker-7", b"10.0.0.7").await?;
    /// println!("a member, with token {}", membership.token());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn join(&self, name: &str, data: &[u8]) -> Result<Membership, Error> {
        let hold = own(&self.client, &child(&self.path, name), data).await?;
        Ok(Membership {
            client: self.client.clone(),
            hold,
        })
    }

    /// Returns the names and the data of all members.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Group;
    ///
    /// let group = Group::new(&client, "/workers");
    /// let membership = group.join("worker-7", b"10.0.0.7").await?;
    /// assert_eq!(group.members().await?["worker-7"], b"10.0.0.7");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn members(&self) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let list = || self.client.get_children(&self.path);
        let names = match patient(&self.client, list).await {
            Ok((names, _)) => names,
            Err(error) if error.is(ErrorCode::NoNode) => return Ok(BTreeMap::new()),
            Err(error) => return Err(error),
        };
        let mut members = BTreeMap::new();
        for name in names {
            let path = child(&self.path, &name);
            match patient(&self.client, || self.client.get_data(&path)).await {
                Ok((data, _)) => drop(members.insert(name, data)),
                Err(error) if error.is(ErrorCode::NoNode) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(members)
    }

    /// Follows the members, as they join, change their data and leave.
    ///
    /// # Errors
    ///
    /// As those of [`TreeCache::start`].
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Change, Group};
    ///
    /// let group = Group::new(&client, "/workers");
    /// let mut members = group.watch().await?;
    /// # let membership = group.join("worker-7", b"").await?;
    /// match members.next().await? {
    ///     Change::Added(path) => println!("{path} has joined"),
    ///     Change::Changed(path) => println!("{path} says something new"),
    ///     Change::Removed(path, _) => println!("{path} has left"),
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn watch(&self) -> Result<TreeCache, Error> {
        TreeCache::start(&self.client, &self.path).await
    }
}

impl Membership {
    /// Changes the data that others see. After a lost answer, it looks before it sets the data
    /// again, so that the data is set once.
    ///
    /// # Errors
    ///
    /// If the session ends. `NoNode` if somebody has ended the membership, even if another member
    /// has the name by now. `OutcomeUnknown` if an answer is lost and the data was set to something
    /// else at the same time.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Group;
    ///
    /// let group = Group::new(&client, "/workers");
    /// let membership = group.join("worker-7", b"idle").await?;
    /// membership.set_data(b"busy").await?;
    /// assert_eq!(group.members().await?["worker-7"], b"busy");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn set_data(&self, data: &[u8]) -> Result<(), Error> {
        self.set_once(data).await?;
        // The write has used up the watch.
        self.hold.set_guard().await;
        Ok(())
    }

    async fn set_once(&self, data: &[u8]) -> Result<(), Error> {
        let path = self.hold.path();
        let (mut version, mut lost) = (self.version().await?, 0_u32);
        loop {
            let set = || self.client.set_data(path, data, Some(version));
            let unknown = match patient(&self.client, set).await {
                Err(unknown @ Error::OutcomeUnknown { .. }) => unknown,
                // Another call on this membership was faster. The last one counts.
                Err(error) if error.is(ErrorCode::BadVersion) => {
                    version = self.version().await?;
                    continue;
                }
                result => return result.map(drop),
            };
            // If the version is still the same, the write did not happen, and no longer can.
            if self.version().await? != version {
                let (now, _) = patient(&self.client, || self.client.get_data(path)).await?;
                return if now == data { Ok(()) } else { Err(unknown) };
            }
            lost = lost.saturating_add(1);
            unknown.may_repeat_write(data.len(), lost)?;
        }
    }

    /// Returns the version of the member's own znode.
    async fn version(&self) -> Result<i32, Error> {
        match look(&self.client, self.hold.path()).await? {
            Some(stat) if stat.czxid == self.hold.token() => Ok(stat.version),
            _ => Err(Error::Server {
                operation: Operation::new(OpCode::SetData, self.hold.path()),
                code: ErrorCode::NoNode,
            }),
        }
    }

    /// Leaves the group, and waits for that.
    ///
    /// # Errors
    ///
    /// As those of [`Hold::release`].
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Group;
    ///
    /// let group = Group::new(&client, "/workers");
    /// let membership = group.join("worker-7", b"").await?;
    /// membership.leave().await?;
    /// assert!(group.members().await?.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn leave(self) -> Result<(), Error> {
        self.hold.release().await
    }
}

/// Gives access to the hold: its doubts and its token.
impl Deref for Membership {
    type Target = Hold;

    fn deref(&self) -> &Hold {
        &self.hold
    }
}
