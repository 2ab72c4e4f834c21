//! A queue: the element that was put in first is taken first, by one consumer. Source: ZooKeeper's
//! `DistributedQueue`, Curator's `SimpleDistributedQueue`.
//!
//! 1. To put an element, create a persistent sequential znode `qn-…`.
//! 2. To take an element, list the znodes, read the one with the smallest number, and delete it. If
//!    somebody else was faster, go on with the next one.
//! 3. If there is none, wait for the children to change, and go to 2.
//!
//! **Delivery.** An element is taken *at most once*. It is lost in these cases:
//!
//! - Its consumer is lost between taking it and handling it.
//! - The future of [`Queue::take`] is dropped meanwhile. Let a separate task take elements, not a
//!   branch of `select!`.
//! - The answer to the deletion is lost, and the element is gone. Nobody can tell whether this
//!   consumer took it, or another one. The error is
//!   [`OutcomeUnknown`](grevy_client::Error::OutcomeUnknown). As long as the element is still
//!   there, the deletion is made again.
//!
//! **The order** holds for the first 2,147,483,647 elements below one znode, as in all queues of this crate. Then
//! the server's counter is at its end. Go on with another path before that.
//!
//! Work that must be handled *at least once* needs a [`WorkQueue`](crate::WorkQueue).
//!
//! **The queue's znode** stays when the queue is empty, so that no number is used twice. Curator and
//! earlier versions of this crate make a container instead, and so does a recipe below the queue's
//! path that is used first. If the servers remove a container between a consumer's read and its
//! deletion, one element is delivered twice and another is lost. To rule this out, create the znode
//! as a persistent one beforehand.
//!
//! **Session loss.** Elements stay. If the answer to a put is lost, the error says so
//! (`OutcomeUnknown`): the element may be in the queue or not, and is not put again.
//!
//! **Cost.** One write to put; a read and a write to take. A handle and its clones remember their last list, so keep the
//! handle between takes. Each listed element that others have taken costs a read. If there are many, a new list replaces
//! those reads. A list has all names, so the queue should hold some tens of thousands of elements at most.
//! Each put wakes everybody who waits.

use crate::line::Line;
use crate::listing::Listing;
use grevy_client::{Client, Error};

/// A queue: first in, first out, with each element delivered at most once. It works together with
/// ZooKeeper's `DistributedQueue` and Curator's `SimpleDistributedQueue` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::Queue;
///
/// let queue = Queue::new(&client, "/jobs");
/// queue.put(b"resize 17").await?;
/// let job = queue.take().await?;
/// assert_eq!(job, b"resize 17");
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct Queue(Line);

impl Queue {
    /// Creates a handle for the queue at a path, whose znodes need not exist.
    pub fn new(client: &Client, path: &str) -> Self {
        Self(Line {
            client: client.clone(),
            path: path.to_owned(),
            prefix: "qn-",
            has_priorities: false,
            listing: Listing::default(),
        })
    }

    /// Puts an element at the end of the queue.
    ///
    /// # Errors
    ///
    /// `OutcomeUnknown` if the answer is lost; if the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Queue;
    ///
    /// let queue = Queue::new(&client, "/jobs");
    /// queue.put(b"resize 17").await?;
    /// queue.put(b"resize 18").await?;
    /// assert_eq!(queue.take().await?, b"resize 17");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn put(&self, data: &[u8]) -> Result<(), Error> {
        self.0.put("qn-", data).await
    }

    /// Takes the first element; waits if there is none. Elements are delivered at most once:
    /// dropping the future may lose one.
    ///
    /// # Errors
    ///
    /// `OutcomeUnknown` if an element is gone, and either this or another consumer took it;
    /// otherwise as those of [`put`](Self::put).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Queue;
    ///
    /// let queue = Queue::new(&client, "/jobs");
    /// # let other = queue.clone();
    /// # let put = tokio::spawn(async move { other.put(b"resize 17").await });
    /// let job = queue.take().await?;
    /// println!("{}", String::from_utf8_lossy(&job));
    /// # put.await??;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn take(&self) -> Result<Vec<u8>, Error> {
        self.0.take().await
    }

    /// Takes the first element, if there is one. It is delivered at most once, as by
    /// [`take`](Self::take).
    ///
    /// # Errors
    ///
    /// As those of [`take`](Self::take).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Queue;
    ///
    /// let queue = Queue::new(&client, "/jobs");
    /// assert_eq!(queue.try_take().await?, None);
    /// queue.put(b"resize 17").await?;
    /// assert_eq!(queue.try_take().await?, Some(b"resize 17".to_vec()));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_take(&self) -> Result<Option<Vec<u8>>, Error> {
        self.0.try_take().await
    }

    /// Reads the first element, if there is one, and leaves it in the queue.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Queue;
    ///
    /// let queue = Queue::new(&client, "/jobs");
    /// queue.put(b"resize 17").await?;
    /// assert_eq!(queue.peek().await?, Some(b"resize 17".to_vec()));
    /// assert_eq!(queue.count().await?, 1);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn peek(&self) -> Result<Option<Vec<u8>>, Error> {
        self.0.peek().await
    }

    /// Counts the elements.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Queue;
    ///
    /// let queue = Queue::new(&client, "/jobs");
    /// queue.put(b"resize 17").await?;
    /// assert_eq!(queue.count().await?, 1);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn count(&self) -> Result<usize, Error> {
        self.0.count().await
    }
}
