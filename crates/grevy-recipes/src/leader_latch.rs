//! A leadership that one session holds until it gives it up. Source: Curator's `LeaderLatch`.
//!
//! 1. Candidates queue up as for a [`Lock`](crate::Lock), with other names for their znodes, and
//!    their identifier as data.
//! 2. The first candidate leads until it gives up the [`Hold`] or its session ends.
//! 3. Each of the others watches only the one before it.
//!
//! **Session loss.** When the leader's session ends, the next candidate leads. The former leader
//! may not know that yet: [`Hold::doubtful`] tells it. [`Hold::token`], which is greater for each
//! new leader, protects what it writes.
//!
//! **Cost.** That of a [`Lock`](crate::Lock).

use crate::contest::Contest;
use crate::hold::Hold;
use crate::lock::last;
use crate::sequence::Layout;
use grevy_client::{Client, Error};

/// A candidate for a leadership that one session keeps as long as it likes. It works together with
/// Curator's `LeaderLatch` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// # async fn serve(token: grevy_client::Zxid) {}
/// use grevy_recipes::LeaderLatch;
///
/// let latch = LeaderLatch::new(&client, "/office", "server-7");
/// loop {
///     let office = latch.lead().await?;
///     tokio::select! {
///         () = serve(office.token()) => break office.release().await?,
///         doubt = office.doubtful() => println!("no longer certain to lead: {doubt:?}"),
///     }
/// }
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct LeaderLatch {
    contest: Contest,
    id: String,
}

impl LeaderLatch {
    /// Creates a candidate with an identifier, for the leadership at a path. Its znodes need not
    /// exist.
    pub fn new(client: &Client, path: &str, id: &str) -> Self {
        let contest = Contest {
            client: client.clone(),
            path: path.to_owned(),
            markers: &["-latch-"],
            layout: Layout::Curator,
        };
        Self {
            contest,
            id: id.to_owned(),
        }
    }

    /// Waits for the leadership. Dropping the future withdraws the candidacy.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::LeaderLatch;
    ///
    /// let office = LeaderLatch::new(&client, "/office", "server-7").lead().await?;
    /// println!("leading, with token {}", office.token());
    /// office.release().await?;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn lead(&self) -> Result<Hold, Error> {
        self.contest.win("latch-", self.id.as_bytes(), last).await
    }

    /// Takes the leadership if nobody leads and nobody else waits.
    ///
    /// # Errors
    ///
    /// As those of [`lead`](Self::lead).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::LeaderLatch;
    ///
    /// let office = LeaderLatch::new(&client, "/office", "server-7").try_lead().await?;
    /// assert!(office.is_some());
    /// let other = LeaderLatch::new(&client, "/office", "server-8");
    /// assert!(other.try_lead().await?.is_none());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_lead(&self) -> Result<Option<Hold>, Error> {
        self.contest
            .try_win("latch-", self.id.as_bytes(), last)
            .await
    }
}
