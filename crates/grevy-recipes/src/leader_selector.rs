//! Work that one session at a time does, in turn. Source: Curator's `LeaderSelector`, kazoo's
//! `Election`.
//!
//! 1. Candidates acquire a [`Lock`] with their identifier as data.
//! 2. The holder works. When the work is done, it releases the lock. To lead again, it goes to the
//!    end of the queue.
//! 3. As soon as the lock is doubtful, the work is dropped. A candidate that [keeps the leadership
//!    through breaks](LeaderSelector::through_breaks) drops the work later: when somebody else
//!    could soon have the lock.
//!
//! **Session loss.** The work is dropped at its next `await` after the connection is lost, or
//! before the session can have expired. A paused process cannot do that, so the data that it writes
//! should carry the token.
//!
//! **Cost.** That of a [`Lock`], and through breaks that of a [`Tenure`](crate::Tenure).

use crate::hold::Hold;
use crate::lock::Lock;
use crate::sequence::Layout;
use grevy_client::{Client, Error, Zxid};
use std::time::Duration;

/// A candidate for work that one session at a time does. It works together with Curator's
/// `LeaderSelector` at the same path; with [`Layout::Kazoo`], with kazoo's `Election`.
///
/// ```
/// # grevy_testing::run(async |client| {
/// # async fn compact(token: grevy_client::Zxid) -> usize { 7 }
/// use grevy_recipes::LeaderSelector;
///
/// let candidate = LeaderSelector::new(&client, "/compaction", "server-7");
/// // The work begins again if the leadership is lost in the middle of it.
/// let files = candidate.lead(|token| compact(token)).await?;
/// # assert_eq!(files, 7);
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct LeaderSelector {
    lock: Lock,
    /// Longest step of the work, if the work goes on through breaks of the connection.
    step: Option<Duration>,
}

impl LeaderSelector {
    /// Creates a candidate with an identifier, for the work at a path. Its znodes need not exist.
    pub fn new(client: &Client, path: &str, id: &str) -> Self {
        Self {
            lock: Lock::new(client, path).with_identifier(id),
            step: None,
        }
    }

    /// Chooses the names of this candidate's znodes, for use together with other clients.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Layout, LeaderSelector};
    ///
    /// let candidate = LeaderSelector::new(&client, "/compaction", "server-7");
    /// candidate.with_layout(Layout::Kazoo).lead(async |_| println!("leading")).await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn with_layout(mut self, layout: Layout) -> Self {
        self.lock = self.lock.with_layout(layout);
        self
    }

    /// Keeps the leadership through short breaks of the connection. Without this, the first break
    /// ends it, because nobody can say at once whether it is still held.
    ///
    /// The work goes on as long as nobody else can lead. That is about seven tenths of the session
    /// timeout, counted from the last answer of the servers. `step` is the longest time that the
    /// work may take from one `await` to the next. The work is dropped that much earlier, but by
    /// no more than half of the session timeout that the server has granted. A longer step can overlap with the next leader's work.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::LeaderSelector;
    /// use std::time::Duration;
    ///
    /// let candidate = LeaderSelector::new(&client, "/compaction", "server-7")
    ///     .through_breaks(Duration::from_millis(100));
    /// candidate.lead(async |token| println!("leading, with token {token}")).await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn through_breaks(mut self, step: Duration) -> Self {
        self.step = Some(step);
        self
    }

    /// Waits for the turn, does the work, gives up the turn, and returns the work's result. `work`
    /// gets the fencing token. If the leadership becomes doubtful meanwhile, the work is dropped,
    /// and the candidate queues up again.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::LeaderSelector;
    ///
    /// let candidate = LeaderSelector::new(&client, "/compaction", "server-7");
    /// let first = candidate.lead(async |token| token).await?;
    /// let second = candidate.lead(async |token| token).await?;
    /// assert!(first < second);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn lead<T, F>(&self, mut work: impl FnMut(Zxid) -> F) -> Result<T, Error>
    where
        F: Future<Output = T>,
    {
        loop {
            let office = self.lock.acquire().await?;
            if let Some(done) = self.work(office, &mut work).await? {
                return Ok(done);
            }
        }
    }

    /// As [`lead`](Self::lead), if nobody leads and nobody waits. Returns `None` if somebody does,
    /// or if the leadership becomes doubtful before the work is done.
    ///
    /// # Errors
    ///
    /// As those of [`lead`](Self::lead).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::LeaderSelector;
    ///
    /// let candidate = LeaderSelector::new(&client, "/compaction", "server-7");
    /// let other = LeaderSelector::new(&client, "/compaction", "server-8");
    /// let led = candidate.try_lead(async |_| other.try_lead(async |_| "both").await).await?;
    /// assert_eq!(led.ok_or("somebody leads")??, None);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_lead<T, F>(&self, work: impl FnOnce(Zxid) -> F) -> Result<Option<T>, Error>
    where
        F: Future<Output = T>,
    {
        match self.lock.try_acquire().await? {
            Some(office) => self.work(office, work).await,
            None => Ok(None),
        }
    }

    /// Works as long as the leadership is certain; returns `None` if that was too short.
    async fn work<T, F>(
        &self,
        office: Hold,
        work: impl FnOnce(Zxid) -> F,
    ) -> Result<Option<T>, Error>
    where
        F: Future<Output = T>,
    {
        let mut tenure = match self.step {
            None => None,
            Some(step) => match office.tenure(step).await? {
                None => return Ok(None),
                tenure => tenure,
            },
        };
        let over = async {
            match &mut tenure {
                Some(tenure) => drop(tenure.ending().await),
                None => drop(office.doubtful().await),
            }
        };
        let done = tokio::select! {
            biased;
            // Comes first, so that no work goes on once the leadership is known to be doubtful.
            () = over => None,
            done = work(office.token()) => Some(done),
        };
        if done.is_some() {
            // If the answer is lost, the release goes on in the background.
            drop(office.release().await);
        }
        Ok(done)
    }
}
