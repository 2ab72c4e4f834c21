//! A queue from which the most urgent element is taken first. Equally urgent elements are taken in
//! the order of arrival. Source: kazoo's `Queue`.
//!
//! The protocol is that of a [`Queue`](crate::Queue), with other names: `entry-`, the priority in
//! three digits, and the number. Consumers take the smallest name, so a smaller priority is more
//! urgent.
//!
//! **Delivery** and **session loss** are those of a [`Queue`](crate::Queue).
//!
//! **Cost.** That of a [`Queue`](crate::Queue), and one more read to take, which tells how many elements were put since
//! the last take. Each of those costs a read for each priority that the handle has seen. A consumer asks for a new list
//! instead in these cases:
//!
//! - The list is cheaper than those reads, because the queue is short or there are many puts or priorities.
//! - A new element has a priority that the handle has not seen.
//! - Another consumer has removed a new element already. With several consumers, an urgent put may thus cost each a list.

use crate::line::Line;
use crate::listing::Listing;
use grevy_client::{Client, Error};

/// A queue from which the most urgent element is taken first. It works together with kazoo's
/// `Queue` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::{Priority, PriorityQueue};
///
/// let queue = PriorityQueue::new(&client, "/jobs");
/// queue.put(b"some time", Priority::NORMAL).await?;
/// queue.put(b"now", Priority::MOST_URGENT).await?;
/// assert_eq!(queue.take().await?, b"now");
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct PriorityQueue(Line);

/// Priority of an element: 0 is the most urgent, 999 the least.
///
/// ```
/// use grevy_recipes::Priority;
///
/// let soon = Priority::new(50).expect("it is less than 1000");
/// assert!(Priority::MOST_URGENT < soon && soon < Priority::NORMAL);
/// assert_eq!(Priority::new(1000), None);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Priority(u16);

impl Priority {
    /// The priority before all others.
    pub const MOST_URGENT: Self = Self(0);
    /// The usual priority, which is kazoo's default.
    pub const NORMAL: Self = Self(100);
    /// The priority behind all others.
    pub const LEAST_URGENT: Self = Self(999);

    /// Creates a priority from 0 to 999; returns `None` for other numbers.
    pub fn new(number: u16) -> Option<Self> {
        (number <= Self::LEAST_URGENT.0).then_some(Self(number))
    }

    /// Returns the part of an element's name before its number.
    pub(crate) fn entry(self) -> String {
        format!("entry-{:03}-", self.0)
    }

    /// Returns the priority in an element's name, if it has one.
    pub(crate) fn of(name: &str) -> Option<Self> {
        Self::new(name.strip_prefix("entry-")?.get(..3)?.parse().ok()?)
    }
}

impl PriorityQueue {
    /// Creates a handle for the queue at a path, whose znodes need not exist.
    pub fn new(client: &Client, path: &str) -> Self {
        Self(Line {
            client: client.clone(),
            path: path.to_owned(),
            prefix: "entry-",
            has_priorities: true,
            listing: Listing::default(),
        })
    }

    /// Puts an element behind those that are as urgent.
    ///
    /// # Errors
    ///
    /// `OutcomeUnknown` if the answer is lost; if the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Priority, PriorityQueue};
    ///
    /// let queue = PriorityQueue::new(&client, "/jobs");
    /// queue.put(b"first", Priority::NORMAL).await?;
    /// queue.put(b"second", Priority::NORMAL).await?;
    /// assert_eq!(queue.take().await?, b"first");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn put(&self, data: &[u8], priority: Priority) -> Result<(), Error> {
        self.0.put(&priority.entry(), data).await
    }

    /// Takes the most urgent element; waits if there is none. Elements are delivered at most once:
    /// dropping the future may lose one.
    ///
    /// # Errors
    ///
    /// As those of [`Queue::take`](crate::Queue::take).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Priority, PriorityQueue};
    ///
    /// let queue = PriorityQueue::new(&client, "/jobs");
    /// # let other = queue.clone();
    /// # let put = tokio::spawn(async move { other.put(b"now", Priority::NORMAL).await });
    /// let job = queue.take().await?;
    /// println!("{}", String::from_utf8_lossy(&job));
    /// # put.await??;
    /// # Ok(())
    /// # });
    /// ```
    pub async fn take(&self) -> Result<Vec<u8>, Error> {
        self.0.take().await
    }

    /// Takes the most urgent element, if there is one. It is delivered at most once, as by
    /// [`take`](Self::take).
    ///
    /// # Errors
    ///
    /// As those of [`take`](Self::take).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Priority, PriorityQueue};
    ///
    /// let queue = PriorityQueue::new(&client, "/jobs");
    /// assert_eq!(queue.try_take().await?, None);
    /// queue.put(b"now", Priority::NORMAL).await?;
    /// assert_eq!(queue.try_take().await?, Some(b"now".to_vec()));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn try_take(&self) -> Result<Option<Vec<u8>>, Error> {
        self.0.try_take().await
    }

    /// Counts the elements.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Priority, PriorityQueue};
    ///
    /// let queue = PriorityQueue::new(&client, "/jobs");
    /// queue.put(b"now", Priority::NORMAL).await?;
    /// assert_eq!(queue.count().await?, 1);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn count(&self) -> Result<usize, Error> {
        self.0.count().await
    }
}
