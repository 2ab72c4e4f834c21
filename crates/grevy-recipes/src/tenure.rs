//! Early notice for work that must be over before somebody else can hold the lock, the lease or the
//! leadership.
//!
//! 1. Ask the servers repeatedly whether the znode exists, with a `sync` that passes through the
//!    leader.
//! 2. Count from the moment of the last question that was answered. No server can end the session
//!    for most of the session timeout after that.
//! 3. If no newer answer has come, tell the holder early enough that it still has the notice that
//!    it asked for.
//!
//! **Why a `sync`.** A follower without a connection to its leader still answers pings, but the
//! leader, which ends sessions, does not hear of them.
//!
//! **Session loss.** There is no notice if the process is paused, or if somebody deletes the znode.
//! Data that two holders must never both write needs the [`token`](Hold::token), too.
//!
//! **Cost.** One `sync` and one read, at least twenty times per session timeout, and at least once
//! a second.

use crate::held_znode::HeldZnode;
use crate::hold::{Doubt, Hold, PAUSE};
use crate::kept::Kept;
use grevy_client::{Error, ErrorCode};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Least remaining time for which a further server is worth a try.
const LEAST_ATTEMPT: Duration = Duration::from_millis(250);

/// A hold, and the time until which nobody else can have it. See [`Hold::tenure`].
#[derive(Debug)]
#[must_use = "only `ending` tells when to stop"]
pub struct Tenure<'a> {
    hold: &'a Hold,
    notice: Duration,
    until: Instant,
    /// Time of the next question to the servers.
    next_question: Instant,
    changes_servers: bool,
    /// Whether another server was tried since the last answer.
    has_changed: bool,
    /// The time from which on the present server has had the chance to answer.
    waits_since: Instant,
    /// The question under way, with the time at which it was asked.
    answer: Kept<(Instant, Confirmation)>,
    lost: Kept<Doubt>,
}

/// The time until which the servers' answer is good; `None` if the znode is gone.
type Confirmation = Result<Option<Instant>, Error>;

/// The reason why the work has to end, and the time by which it must.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ending {
    /// [`Doubt::Disconnected`] if the servers did not confirm the hold in time. In all other cases,
    /// the hold is lost.
    pub doubt: Doubt,
    /// Time before which nobody else can have the hold, by this process's clock.
    pub until: Instant,
}

impl Hold {
    /// Gives early notice to work that needs the time `notice` to come to an end. Waits until the
    /// servers confirm the hold, and returns `None` if it is lost. [`Tenure::ending`] then tells
    /// when the work has to stop.
    ///
    /// Unlike [`doubtful`](Self::doubtful), this lets short breaks of the connection pass: up to
    /// about seven tenths of the session timeout, less the notice.
    ///
    /// # Errors
    ///
    /// If the session is over, and the hold with it.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// # async fn copy_files() {}
    /// use grevy_recipes::Lock;
    /// use std::time::Duration;
    ///
    /// let held = Lock::new(&client, "/locks/backup").acquire().await?;
    /// if let Some(mut tenure) = held.tenure(Duration::from_secs(3)).await? {
    ///     tokio::select! {
    ///         ending = tenure.ending() => println!("3 s are left, until {:?}", ending.until),
    ///         () = copy_files() => {}
    ///     }
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn tenure(&self, notice: Duration) -> Result<Option<Tenure<'_>>, Error> {
        loop {
            match ask(self.znode()).await {
                Ok(until) => {
                    return Ok(until.map(|until| Tenure {
                        hold: self,
                        notice,
                        until,
                        next_question: Instant::now() + interval(self),
                        changes_servers: false,
                        has_changed: false,
                        waits_since: Instant::now(),
                        answer: Kept::none(),
                        lost: Kept::none(),
                    }));
                }
                Err(error) if error.is_safe_to_retry() || error.is(ErrorCode::NotReadOnly) => {
                    self.client.connected().await?;
                    sleep(PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// Asks the servers once.
async fn ask(znode: HeldZnode) -> Confirmation {
    // The server hears from the session after this moment.
    let asked = Instant::now();
    let stat = znode.look().await?;
    let is_held = stat.is_some_and(|stat| stat.czxid == znode.token);
    Ok(is_held.then(|| asked + certain(znode.client.session_timeout())))
}

impl Tenure<'_> {
    /// Lets [`ending`](Self::ending) [try another server](grevy_client::Client::change_server) when half of the time for an answer has passed.
    /// The work then outlasts a server that is frozen or cut off. Other requests of the session may lose their connection by this.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// let held = grevy_recipes::Lock::new(&client, "/locks/backup").acquire().await?;
    /// let tenure = held.tenure(std::time::Duration::from_secs(3)).await?;
    /// let tenure = tenure.ok_or("lost")?.changing_servers();
    /// # Ok(())
    /// # });
    /// ```
    pub fn changing_servers(mut self) -> Self {
        self.changes_servers = true;
        self
    }

    /// Returns the time before which nobody else can have the hold, by this process's clock. While
    /// [`ending`](Self::ending) runs, another tenure of the same hold tells it, asked for just before
    /// the work that needs it.
    pub fn until(&self) -> Instant {
        self.until
    }

    /// Returns the notice that [`ending`](Self::ending) gives: the requested one, but at most half
    /// of the session timeout that the server granted.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::Lock;
    /// use std::time::Duration;
    ///
    /// let held = Lock::new(&client, "/locks/backup").acquire().await?;
    /// let tenure = held.tenure(Duration::from_secs(3600)).await?.ok_or("lost")?;
    /// assert_eq!(tenure.notice(), client.session_timeout() / 2);
    /// # Ok(())
    /// # });
    /// ```
    pub fn notice(&self) -> Duration {
        self.notice.min(self.hold.client.session_timeout() / 2)
    }

    /// Waits until the work has to stop, because the hold is lost, or might be lost as soon as the
    /// notice has passed. Can be cancelled and called again.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{Doubt, Lock};
    /// use std::time::Duration;
    ///
    /// let held = Lock::new(&client, "/locks/backup").acquire().await?;
    /// let mut tenure = held.tenure(Duration::from_secs(3)).await?.ok_or("lost")?;
    /// client.delete(held.path(), None).await?;
    /// assert_eq!(tenure.ending().await.doubt, Doubt::Deleted);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn ending(&mut self) -> Ending {
        let hold = self.hold;
        loop {
            let due = self.until.checked_sub(self.notice()).unwrap_or(self.until);
            let is_asking = self.answer.has_begun();
            let asked = self.waits_since;
            let halfway = asked + due.saturating_duration_since(asked) / 2;
            let may_change = is_asking
                && self.changes_servers
                && (!self.has_changed || halfway + LEAST_ATTEMPT <= due);
            tokio::select! {
                biased;
                () = sleep_until(due) => return Ending {
                    doubt: Doubt::Disconnected,
                    until: self.until,
                },
                doubt = self.lost.finish_or(|| hold.znode().lost()) => {
                    return Ending { doubt, until: Instant::now() };
                }
                () = sleep_until(self.next_question), if !is_asking => self.ask_now(),
                (asked, outcome) = self.answer.finish() => {
                    self.next_question = match outcome {
                        Ok(Some(until)) => {
                            self.until = self.until.max(until);
                            self.has_changed = false;
                            asked + interval(hold)
                        }
                        // A lost hold shows in `lost`, too. In all other cases, the servers are asked
                        // again.
                        Ok(None) | Err(_) => Instant::now() + PAUSE,
                    };
                }
                () = sleep_until(halfway), if may_change => {
                    let is_connected = hold.client.state().is_connected();
                    // A server that has just accepted the session is alive, and has a leader.
                    if !self.has_changed || !is_connected {
                        hold.client.change_server();
                    }
                    (self.has_changed, self.waits_since) = (true, Instant::now());
                    // A question under way may soon have its answer. For one that is not sent yet, a later one gains more time.
                    if !is_connected {
                        self.ask_now();
                    }
                }
            }
        }
    }

    /// Asks the servers, in place of any question that is under way.
    fn ask_now(&mut self) {
        let (now, znode) = (Instant::now(), self.hold.znode());
        self.waits_since = now;
        self.answer = Kept::new(async move { (now, ask(znode).await) });
    }
}

/// Returns how long the session certainly lasts after a question that was answered.
///
/// A follower tells its leader every half tick which sessions it heard from. A session timeout is
/// at least two ticks, so up to a quarter of it is gone if the follower is lost before it reports.
/// The clocks of this machine and the leader may differ by three percent.
fn certain(timeout: Duration) -> Duration {
    timeout * 72 / 100
}

fn interval(hold: &Hold) -> Duration {
    let timeout = hold.client.session_timeout();
    (timeout / 20).min(Duration::from_secs(1))
}
