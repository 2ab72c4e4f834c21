//! Reports who leads, for processes that are not candidates.
//!
//! 1. List the candidates. The one with the smallest number leads.
//! 2. Read its identifier, with a watch. Later candidates have greater numbers, so the leader
//!    changes only when this znode goes.
//! 3. If there is no candidate, watch for one. If the candidates' parent does not exist, watch for
//!    that.
//!
//! A leader that was asked to give up ([`revoke`](crate::revoke)) stays the same leader until it
//! does. Its znode no longer holds its identifier.
//!
//! **Session loss.** Nothing is held. The observer sees what its server knows, which may be a
//! moment old. It sees nothing while there is no connection, and the present leader after that.
//!
//! **Cost.** Two reads and one watch for each change of the leader.

use crate::contest::Contest;
use crate::hold::REVOKE;
use crate::kept::Kept;
use crate::parents::child;
use crate::patience::patient;
use crate::sequence::Layout;
use grevy_client::{Client, Error, ErrorCode, OneshotWatch, Zxid};

/// Reports who leads, without being a candidate. The leader is that of a
/// [`LeaderLatch`](crate::LeaderLatch), a [`LeaderSelector`](crate::LeaderSelector), or their
/// counterparts in Curator and kazoo.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::LeaderObserver;
///
/// let mut observer = LeaderObserver::new(&client, "/office");
/// loop {
///     match observer.next().await? {
///         Some(leader) => println!("{} leads", leader.id),
///         None => println!("nobody leads"),
///     }
///     # break;
/// }
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct LeaderObserver {
    contest: Contest,
    /// Leader that was reported last.
    told: Option<Option<Leader>>,
    /// Watch for the next change; `None` if the leader has to be looked for.
    watch: Option<OneshotWatch>,
    looking: Kept<Watched>,
}

/// The leader, if there is one, and a watch for the next change.
type Watched = Result<(Option<Leader>, OneshotWatch), Error>;

/// A leader, as an observer sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// Identifier of the leader; `__REVOKE__` if it was asked to give up before it was first seen.
    pub id: String,
    /// Path of the leader's znode.
    pub path: String,
    /// Fencing token of the leader.
    pub token: Zxid,
}

impl LeaderObserver {
    /// Creates an observer of the leadership at a path.
    pub fn new(client: &Client, path: &str) -> Self {
        let contest = Contest {
            client: client.clone(),
            path: path.to_owned(),
            markers: &["-latch-", "-lock-", "__lock__"],
            layout: Layout::Curator,
        };
        Self {
            contest,
            told: None,
            watch: None,
            looking: Kept::none(),
        }
    }

    /// Returns the present leader at first, and then each other one; `None` if nobody leads. Can be
    /// cancelled without losing anything.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth` and the like.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_recipes::{LeaderLatch, LeaderObserver};
    ///
    /// let mut observer = LeaderObserver::new(&client, "/office");
    /// assert_eq!(observer.next().await?, None);
    /// let office = LeaderLatch::new(&client, "/office", "server-7").lead().await?;
    /// let leader = observer.next().await?.ok_or("nobody leads")?;
    /// assert_eq!((&leader.id[..], leader.token), ("server-7", office.token()));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn next(&mut self) -> Result<Option<Leader>, Error> {
        loop {
            if let Some(watch) = &mut self.watch {
                watch.wait().await?;
                self.watch = None;
            }
            let is_resumed = self.looking.has_begun();
            let begin = || look(self.contest.clone());
            let (leader, mut watch) = self.looking.finish_or(begin).await?;
            // The answer for a cancelled call may be long out of date.
            tokio::select! {
                biased;
                changed = watch.wait(), if is_resumed => {
                    changed?;
                    continue;
                }
                () = std::future::ready(()) => {}
            }
            self.watch = Some(watch);
            let leader = leader.map(|leader| self.as_told_before(leader));
            if self.told.as_ref() != Some(&leader) {
                self.told = Some(leader.clone());
                return Ok(leader);
            }
        }
    }

    /// Returns the leader with the identifier that was reported before, if it has only been asked
    /// to give up.
    fn as_told_before(&self, leader: Leader) -> Leader {
        match &self.told {
            Some(Some(told)) if told.token == leader.token && leader.id.as_bytes() == REVOKE => {
                told.clone()
            }
            _ => leader,
        }
    }
}

async fn look(contest: Contest) -> Watched {
    let Contest { client, path, .. } = &contest;
    loop {
        let list = || client.get_children_and_watch(path);
        let (names, watch) = match patient(client, list).await {
            Ok((names, _, watch)) => (names, watch),
            // Does not create the znode: an observer may lack the right to.
            Err(error) if error.is(ErrorCode::NoNode) => {
                let exists = || client.exists_and_watch(path);
                match patient(client, exists).await? {
                    (None, watch) => return Ok((None, watch)),
                    (Some(_), _) => continue,
                }
            }
            Err(error) => return Err(error),
        };
        let contenders = contest.in_order(names).await?;
        let Some(first) = contenders.first() else {
            return Ok((None, watch));
        };
        drop(watch);
        let path = child(path, &first.name);
        match patient(client, || client.get_data_and_watch(&path)).await {
            Ok((data, stat, watch)) => {
                let leader = Leader {
                    id: String::from_utf8_lossy(&data).into_owned(),
                    path,
                    token: stat.czxid,
                };
                return Ok((Some(leader), watch));
            }
            Err(error) if error.is(ErrorCode::NoNode) => {}
            Err(error) => return Err(error),
        }
    }
}
