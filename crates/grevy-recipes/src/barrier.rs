//! A barrier that stops everybody until it is lifted. Source: Curator's `DistributedBarrier`,
//! kazoo's `Barrier`.
//!
//! 1. The barrier stands while its znode exists. To raise the barrier, create the znode; to lift
//!    it, delete the znode.
//! 2. To wait, watch the znode until it is gone, or until a later znode has replaced it.
//!
//! **Session loss.** The znode is persistent, so the barrier outlives the session that raised it.
//! Waiting fails when the session ends.
//!
//! **Cost.** One write to raise the barrier; a `sync`, a read and a write to lift it; one read to
//! wait. Lifting wakes everybody who waits.

use crate::parents::{ensure, parent};
use crate::patience::{look, patient};
use grevy_client::{Client, CreateOptions, Error, ErrorCode};

/// A barrier that stops everybody until it is lifted. It works together with Curator's
/// `DistributedBarrier` and kazoo's `Barrier` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::Barrier;
///
/// let maintenance = Barrier::new(&client, "/maintenance");
/// maintenance.raise().await?;
/// // Waiting ends when the barrier is lifted.
/// let (lifted, waited) = tokio::join!(maintenance.lift(), maintenance.wait());
/// # assert!(lifted?);
/// # waited?;
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct Barrier {
    client: Client,
    path: String,
}

impl Barrier {
    /// Creates a handle for the barrier at a path.
    pub fn new(client: &Client, path: &str) -> Self {
        Self {
            client: client.clone(),
            path: path.to_owned(),
        }
    }

    /// Raises the barrier; returns whether it was down before. After a lost answer the returned
    /// value may be wrong, but the barrier stands.
    ///
    /// # Errors
    ///
    /// `OutcomeUnknown` if an answer was lost and the barrier does not stand: it was not raised, or
    /// somebody has lifted it again. If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Barrier;
    ///
    /// let maintenance = Barrier::new(&client, "/maintenance");
    /// assert!(maintenance.raise().await?);
    /// assert!(!maintenance.raise().await?);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn raise(&self) -> Result<bool, Error> {
        let options = CreateOptions::persistent();
        loop {
            let create = || self.client.create(&self.path, b"", &options);
            match patient(&self.client, create).await {
                Ok(_) => return Ok(true),
                Err(error) if error.is(ErrorCode::NodeExists) => return Ok(false),
                Err(error) if error.is(ErrorCode::NoNode) => {
                    ensure(&self.client, parent(&self.path).unwrap_or("/")).await?;
                }
                // Does not raise the barrier again, because somebody may have lifted it since.
                Err(unknown @ Error::OutcomeUnknown { .. }) => {
                    let stat = look(&self.client, &self.path).await?;
                    return stat.map(|_| true).ok_or(unknown);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Lifts the barrier; returns whether it stood. After a lost answer, it looks before it lifts
    /// the barrier again. A barrier that somebody else raises meanwhile stays.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Barrier;
    ///
    /// let maintenance = Barrier::new(&client, "/maintenance");
    /// maintenance.raise().await?;
    /// assert!(maintenance.lift().await?);
    /// assert!(!maintenance.lift().await?);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn lift(&self) -> Result<bool, Error> {
        let Some(raised) = look(&self.client, &self.path).await? else {
            return Ok(false);
        };
        loop {
            match patient(&self.client, || self.client.delete(&self.path, None)).await {
                Ok(()) => return Ok(true),
                Err(error) if error.is(ErrorCode::NoNode) => return Ok(false),
                Err(Error::OutcomeUnknown { .. }) => match look(&self.client, &self.path).await? {
                    // The barrier was not lifted, and the lost deletion can no longer lift it.
                    Some(stat) if stat.czxid == raised.czxid => {}
                    _ => return Ok(true),
                },
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the barrier does not stand. A lift ends the wait even if somebody raises the barrier again at once.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Barrier;
    ///
    /// let maintenance = Barrier::new(&client, "/maintenance");
    /// # maintenance.raise().await?;
    /// # let other = maintenance.clone();
    /// # let lifted = tokio::spawn(async move { other.lift().await });
    /// maintenance.wait().await?;
    /// println!("the maintenance is over");
    /// # assert!(lifted.await??);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn wait(&self) -> Result<(), Error> {
        let mut raised = None;
        loop {
            // `exists` would leave a watch if the barrier does not stand.
            let read = || self.client.get_data_and_watch(&self.path);
            match patient(&self.client, read).await {
                Ok((_, stat, watch)) => {
                    if *raised.get_or_insert(stat.czxid) != stat.czxid {
                        return Ok(());
                    }
                    watch.changed().await?;
                }
                Err(error) if error.is(ErrorCode::NoNode) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }
}
