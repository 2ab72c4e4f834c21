//! A queue that gives an element back when its consumer is lost. Source: kazoo's `LockingQueue`.
//!
//! 1. To put an element, create a persistent sequential znode `entries/entry-…`.
//! 2. To take an element, list the entries. For the first one that nobody has, create an ephemeral
//!    znode of the same name below `taken`. If somebody else was faster, go on with the next one.
//! 3. When the work is done, delete both znodes in one transaction.
//! 4. To give the element back, delete the ephemeral znode. The servers do so when the session of
//!    its consumer ends.
//!
//! Steps 3 and 4 leave the ephemeral znode alone if another consumer has replaced it. They miss a znode
//! that is replaced within the last round trip.
//!
//! **Delivery.** An element is done *at least once*: a consumer that is lost while it works may
//! have done some of the work, or all. While one consumer works on an element, no other gets it. As
//! with a [`Lock`](crate::Lock), a consumer that was paused may not know yet that it has lost the
//! element.
//!
//! **The queue's znodes** `entries` and `taken` stay when the queue is empty. A handle of kazoo creates them only once, and
//! fails if they are gone later. Earlier versions of this crate made containers; delete those before kazoo takes part.
//!
//! **Session loss.** Elements stay, and come back. If the answer to a put is lost, the error says
//! so (`OutcomeUnknown`): the element may be in the queue or not, and is not put again.
//!
//! **Cost.** One write to put; a list of `taken`, about seven reads, a sync and two writes to take an element and be done
//! with it. That list has only the elements that somebody works on. The list of the entries is remembered and renewed as
//! in a [`PriorityQueue`](crate::PriorityQueue). Clones take turns to find their elements, and wait side by side.
//! Each put, take and done wakes every idle consumer, which then lists the znodes again.

use crate::hold::{Hold, PAUSE};
use crate::line::Line;
use crate::listing::Listing;
use crate::parents::{child, ensure_persistent};
use crate::patience::{look, patient};
use crate::priority_queue::Priority;
use grevy_client::{Client, Error, ErrorCode, OneshotWatch, OpCode, Operation, Stat, Transaction};
use std::collections::HashSet;
use std::ops::Deref;
use std::sync::Arc;
use tokio::sync::{Mutex, oneshot};

/// A queue for work that must not be lost with its worker: each element is delivered at least once.
/// It works together with kazoo's `LockingQueue` at the same path.
///
/// ```
/// # grevy_testing::run(async |client| {
/// # async fn resize(job: &[u8]) {}
/// use grevy_recipes::{Priority, WorkQueue};
///
/// let queue = WorkQueue::new(&client, "/jobs");
/// queue.put(b"resize 17", Priority::NORMAL).await?;
///
/// let job = queue.take().await?;
/// resize(job.data()).await;
/// // Without this, the job goes back to the queue.
/// job.done().await?;
/// # assert_eq!(queue.count().await?, 0);
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct WorkQueue {
    entries: Line,
    taken: String,
    /// Lock for attempts to take, from the list of `taken` on, so that clones choose different elements. One session must
    /// not create the same znode twice at the same time.
    turn: Arc<Mutex<()>>,
}

/// An element that nobody else works on. Dropping it gives it back to the queue.
///
/// Like a [`Hold`], the job tells when that is no longer certain, and has a fencing token.
#[derive(Debug)]
#[must_use = "dropping it gives it back to the queue"]
pub struct Job {
    data: Vec<u8>,
    entry: String,
    hold: Hold,
}

/// Result of an attempt to take an element.
enum Attempt {
    Taken(Job),
    /// All listed elements are taken, or a watch has fired because some are gone.
    Wait {
        given_back: OneshotWatch,
        put: OneshotWatch,
    },
}

impl WorkQueue {
    /// Creates a handle for the queue at a path, whose znodes need not exist. In one session, use
    /// clones of one handle.
    pub fn new(client: &Client, path: &str) -> Self {
        Self {
            entries: Line {
                client: client.clone(),
                path: child(path, "entries"),
                prefix: "entry-",
                has_priorities: true,
                listing: Listing::default(),
            },
            taken: child(path, "taken"),
            turn: Arc::default(),
        }
    }

    /// Puts an element behind those that are as urgent.
    ///
    /// # Errors
    ///
    /// `OutcomeUnknown` if the answer is lost; if the session ends; `NoAuth` and the like.
    pub async fn put(&self, data: &[u8], priority: Priority) -> Result<(), Error> {
        self.entries.put(&priority.entry(), data).await
    }

    /// Takes the most urgent element that nobody works on; waits if there is none. Dropping the
    /// future leaves all elements in the queue.
    ///
    /// An element that comes back to the queue during the call may be passed by it.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Priority, WorkQueue};
    ///
    /// let queue = WorkQueue::new(&client, "/jobs");
    /// queue.put(b"resize 17", Priority::NORMAL).await?;
    /// drop(queue.take().await?);
    /// // The job was given back, because nobody has done it.
    /// assert_eq!(queue.take().await?.data(), b"resize 17");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn take(&self) -> Result<Job, Error> {
        loop {
            let (given_back, put) = match self.attempt_in_turn().await? {
                Attempt::Taken(job) => return Ok(job),
                Attempt::Wait { given_back, put } => (given_back, put),
            };
            tokio::select! {
                biased;
                event = given_back.changed() => drop(event?),
                event = put.changed() => drop(event?),
            }
        }
    }

    /// Counts the elements, including those that somebody works on.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    pub async fn count(&self) -> Result<usize, Error> {
        self.entries.count().await
    }

    /// Makes an attempt after those of other clones. A separate task does so, which ends its turn even if the caller's
    /// future rests or is dropped.
    async fn attempt_in_turn(&self) -> Result<Attempt, Error> {
        let (mut sender, receiver) = oneshot::channel();
        let queue = self.clone();
        self.entries.client.spawn(async move {
            let turn = tokio::select! {
                biased;
                () = sender.closed() => return,
                turn = queue.turn.lock() => turn,
            };
            // Gives a job that nobody waits for back before the next turn.
            drop(sender.send(queue.attempt().await));
            drop(turn);
        });
        // No answer means that the runtime is shutting down.
        receiver.await.unwrap_or(Err(Error::Closed {
            operation: Operation::new(OpCode::Create2, &self.taken),
        }))
    }

    async fn attempt(&self) -> Result<Attempt, Error> {
        let (taken, _, given_back) = self.list(&self.taken).await?;
        let taken: HashSet<_> = taken.into_iter().collect();
        if self.entries.catch_up().await
            && let Some(job) = self.take_listed(taken.clone()).await?
        {
            return Ok(Attempt::Taken(job));
        }
        let (entries, stat, put) = self.list(&self.entries.path).await?;
        self.entries.remember(entries, &stat);
        Ok(match self.take_listed(taken).await? {
            Some(job) => Attempt::Taken(job),
            None => Attempt::Wait { given_back, put },
        })
    }

    /// Takes the first element of the last list that nobody has. `None`: a new list is needed.
    ///
    /// Taken elements stay in the listing, because they may come back.
    async fn take_listed(&self, mut taken: HashSet<String>) -> Result<Option<Job>, Error> {
        while let Some(name) = self.entries.first_present(&taken).await? {
            if let Some(job) = self.own(&name).await? {
                return Ok(Some(job));
            }
            taken.insert(name);
        }
        Ok(None)
    }

    async fn list(&self, path: &str) -> Result<(Vec<String>, Stat, OneshotWatch), Error> {
        let client = &self.entries.client;
        loop {
            match patient(client, || client.get_children_and_watch(path)).await {
                Ok(listed) => return Ok(listed),
                Err(error) if error.is(ErrorCode::NoNode) => {
                    ensure_persistent(client, path).await?
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Takes an element, unless somebody has it or it is done.
    async fn own(&self, name: &str) -> Result<Option<Job>, Error> {
        let client = &self.entries.client;
        let path = child(&self.taken, name);
        let hold = loop {
            match Hold::create_at(client, &path, b"").await {
                Ok(hold) => break hold,
                Err(error) if error.is(ErrorCode::NodeExists) => return Ok(None),
                // The empty parent was deleted, or was a container.
                Err(error) if error.is(ErrorCode::NoNode) => {
                    ensure_persistent(client, &self.taken).await?
                }
                Err(error) => return Err(error),
            }
        };
        let data = self.entries.read(name).await?;
        Ok(data.map(|data| Job {
            data,
            entry: child(&self.entries.path, name),
            hold,
        }))
    }
}

impl Job {
    /// Returns the data that was put into the queue.
    pub fn data(&self) -> &[u8] {
        &self.data
    }

    /// Removes the element from the queue, because its work is done.
    ///
    /// # Errors
    ///
    /// If the session ends; the element may then come back to the queue. `NoNode` if somebody has
    /// deleted its znodes; a consumer that has taken the element since then keeps it.
    pub async fn done(mut self) -> Result<(), Error> {
        let client = self.hold.client.clone();
        let mut both = Transaction::new();
        both.delete(&self.entry, None)
            .delete(self.hold.path(), None);
        let mut may_be_done = false;
        // A later job for the same element has a znode of the same name.
        let is_own = |stat: Stat| stat.czxid == self.hold.token();
        let result = loop {
            if !look(&client, self.hold.path()).await?.is_some_and(is_own) {
                break match may_be_done {
                    true => Ok(()),
                    false => Err(Error::Server {
                        operation: Operation::new(OpCode::Delete, self.hold.path()),
                        code: ErrorCode::NoNode,
                    }),
                };
            }
            may_be_done = false;
            match client.multi(both.clone()).await {
                Ok(_) => break Ok(()),
                Err(Error::OutcomeUnknown { .. }) => may_be_done = true,
                Err(error) if error.is_safe_to_retry() => tokio::time::sleep(PAUSE).await,
                Err(error) => return Err(error),
            }
        };
        self.hold.set_gone();
        result
    }
}

/// Gives access to the hold: its doubts and its token.
impl Deref for Job {
    type Target = Hold;

    fn deref(&self) -> &Hold {
        &self.hold
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_client::WatcherType;
    use grevy_testing::TestServer;
    use std::pin::pin;
    use std::task::{Context, Waker};

    #[test]
    fn an_element_is_taken_although_the_parent_of_taken_elements_is_gone() {
        grevy_testing::run(async |client| {
            let queue = WorkQueue::new(&client, "/jobs");
            queue.put(b"first", Priority::NORMAL).await?;
            assert_eq!(client.exists("/jobs/taken").await?, None);
            let job = queue.own("entry-100-0000000000").await?;
            assert_eq!(job.expect("nobody has it").data(), b"first");
            Ok(())
        });
    }

    #[tokio::test]
    async fn elements_that_others_finish_right_after_a_list_cost_no_writes() -> Result<(), Error> {
        let server = TestServer::new("work-overtaken");
        let client = server.client().await;
        let queue = WorkQueue::new(&client, "/jobs");
        let other = WorkQueue::new(&server.client().await, "/jobs");
        for n in 0..100 {
            other.put(&[n], Priority::NORMAL).await?;
        }
        let mut taking = pin!(queue.attempt());
        // Goes on by one request at a time, up to the list of the entries.
        let entries = &queue.entries.path;
        while !client.check_watches(entries, WatcherType::Any).await? {
            let mut context = Context::from_waker(Waker::noop());
            assert!(taking.as_mut().poll(&mut context).is_pending());
        }
        for _ in 0..99 {
            other.take().await?.done().await?;
        }
        let (_, before) = client.get_children(&queue.taken).await?;
        let job = match taking.await? {
            Attempt::Taken(job) => job,
            Attempt::Wait { put, .. } => {
                put.changed().await?;
                queue.take().await?
            }
        };
        assert_eq!(job.data(), [99]);
        let (_, after) = client.get_children(&queue.taken).await?;
        assert_eq!(after.cversion - before.cversion, 1);
        Ok(())
    }
}
