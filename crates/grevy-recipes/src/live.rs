//! A value that keeps itself up to date, through all sessions.
//!
//! 1. A background task keeps a cache in the present session. Whenever the cache has settled after
//!    a change, the task publishes its content. A tree that does not settle is published anyway.
//! 2. When the session expires, the task goes on in the next one. A [`TreeCache`] reads only what has
//!    changed, if the server knows that; the others read everything again.
//!
//! **Session loss.** The last value stays until the next session has a newer one. No value is ever
//! older than the one before.
//!
//! **Cost.** That of the cache: a [`NodeCache`], a [`TreeCache`], a [`LeaderObserver`] or a
//! [`ServiceView`]. [`Live::tree`] and [`Live::instances`] also make copies, as their descriptions tell.

use crate::discovery::{Discovery, Instance, ServiceView};
use crate::leader_observer::{Leader, LeaderObserver};
use crate::node_cache::{NodeCache, NodeData};
use crate::parents::{child, name, parent};
use crate::tree_cache::TreeCache;
use grevy_client::{Client, Error, Sessions};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

/// Longest time that changes of a tree wait for it to settle.
const SETTLING: Duration = Duration::from_secs(1);

/// A value that keeps itself up to date with the servers, through all sessions. Clones share the
/// background task, which ends when the last one is dropped.
///
/// ```
/// # grevy_testing::run_at(async |address| {
/// use grevy_client::{Connector, Sessions};
/// use grevy_recipes::Live;
///
/// let servers = "127.0.0.1:2181";
/// # let servers = &address;
/// let sessions = Sessions::connect(Connector::new(servers)?).await?;
/// let mut motto = Live::node(&sessions, "/motto").await?;
/// println!("at first {:?}", motto.get());
/// # let options = grevy_client::CreateOptions::persistent();
/// # sessions.client().create("/motto", b"onward", &options).await?;
/// loop {
///     println!("now {:?}", motto.changed().await?);
///     # break;
/// }
/// # assert!(motto.get().as_ref().as_ref().is_some_and(|node| node.data == b"onward"));
/// # Ok(())
/// # });
/// ```
#[derive(Debug, Clone)]
pub struct Live<T> {
    state: watch::Receiver<State<T>>,
}

#[derive(Debug, Default)]
struct State<T> {
    value: Arc<T>,
    is_read: bool,
    end: Option<Error>,
}

impl Live<Option<NodeData>> {
    /// Follows the znode at a path. The value is `None` while the znode does not exist.
    ///
    /// # Errors
    ///
    /// If the znode cannot be read (`NoAuth`); [`Error::AuthFailed`]; [`Error::Closed`].
    pub async fn node(sessions: &Sessions, path: &str) -> Result<Self, Error> {
        Self::follow::<NodeCache>(sessions, path).await
    }
}

impl Live<BTreeMap<String, Arc<NodeData>>> {
    /// Follows the znode at a path and everything below it. The value contains the znodes by their
    /// whole paths; the first one need not exist. Changes of one transaction appear together,
    /// unless one of their events is late or the subtree does not rest.
    ///
    /// A subtree rests if it does not change while its last changes are read. After a second without
    /// rest, a new value appears as soon as the reads under way have ended. Each of its znodes is at
    /// least as new as before, but the value may show only a part of the latest transactions.
    ///
    /// A new value copies all paths if a reader still holds the last value. The data of unchanged znodes is
    /// shared. With a large tree, drop each value before you wait for the next.
    ///
    /// # Errors
    ///
    /// As those of [`node`](Live::node); `Unimplemented` from servers before 3.6.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// # use grevy_client::{Connector, CreateOptions, Sessions};
    /// use grevy_recipes::Live;
    ///
    /// # let sessions = Sessions::connect(Connector::new(&address)?).await?;
    /// # sessions.client().create("/app", b"", &CreateOptions::persistent()).await?;
    /// let app = Live::tree(&sessions, "/app").await?;
    /// for (path, node) in app.get().iter() {
    ///     println!("{path}: {} bytes", node.data.len());
    /// }
    /// # assert_eq!(app.get().len(), 1);
    /// # Ok(())
    /// # });
    /// ```
    pub async fn tree(sessions: &Sessions, path: &str) -> Result<Self, Error> {
        Self::follow::<Tree>(sessions, path).await
    }
}

impl Live<Option<Leader>> {
    /// Follows who leads at a path, as a [`LeaderObserver`] does.
    ///
    /// # Errors
    ///
    /// As those of [`node`](Live::node).
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// # use grevy_client::{Connector, Sessions};
    /// use grevy_recipes::Live;
    ///
    /// # let sessions = Sessions::connect(Connector::new(&address)?).await?;
    /// let leader = Live::leader(&sessions, "/office").await?;
    /// match leader.get().as_ref() {
    ///     Some(leader) => println!("{} leads", leader.id),
    ///     None => println!("nobody leads"),
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub async fn leader(sessions: &Sessions, office: &str) -> Result<Self, Error> {
        Self::follow::<ObservedLeader>(sessions, office).await
    }
}

impl Live<Vec<Instance>> {
    /// Follows the instances of a service below a base path, as a [`ServiceView`] does. To choose
    /// one of them, see [`Instances`](crate::Instances). Each new value is a copy of all instances.
    ///
    /// # Errors
    ///
    /// As those of [`tree`](Live::tree).
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// # use grevy_client::{Connector, Sessions};
    /// use grevy_recipes::Live;
    ///
    /// # let sessions = Sessions::connect(Connector::new(&address)?).await?;
    /// let search = Live::instances(&sessions, "/services", "search").await?;
    /// println!("{} instances", search.get().len());
    /// # Ok(())
    /// # });
    /// ```
    pub async fn instances(sessions: &Sessions, base: &str, service: &str) -> Result<Self, Error> {
        Self::follow::<ServiceView>(sessions, &child(base, service)).await
    }
}

impl<T: Default + Send + Sync + 'static> Live<T> {
    async fn follow<C: Cache<Value = T>>(sessions: &Sessions, path: &str) -> Result<Self, Error> {
        let (sender, mut state) = watch::channel(State::default());
        let (own, path) = (sessions.clone(), path.to_owned());
        sessions.client().spawn(async move {
            // Outlives the sessions.
            let cache = Mutex::new(None);
            let following = own.run(|client| keep::<C>(client, &path, &cache, &sender));
            let end = tokio::select! {
                biased;
                Err(end) = following => end,
                // The value was dropped.
                () = sender.closed() => return,
            };
            sender.send_modify(|state| state.end = Some(end));
        });
        let is_known = |state: &State<T>| state.is_read || state.end.is_some();
        // The task ends only after it has set the reason.
        let end = match state.wait_for(is_known).await {
            Ok(state) => state.end.clone(),
            Err(_) => None,
        };
        end.map_or(Ok(Self { state }), Err)
    }
}

impl<T> Live<T> {
    /// Returns the newest value. [`ended`](Self::ended) tells whether it is still kept up to date.
    pub fn get(&self) -> Arc<T> {
        self.state.borrow().value.clone()
    }

    /// Waits until the value changes, and returns the new one. Of several changes in a row, only
    /// the last may be seen. Can be cancelled without losing anything.
    ///
    /// # Errors
    ///
    /// The error of [`ended`](Self::ended).
    pub async fn changed(&mut self) -> Result<Arc<T>, Error> {
        // If the task has ended, its last state holds the reason.
        let _ = self.state.changed().await;
        let state = self.state.borrow();
        match &state.end {
            Some(end) => Err(end.clone()),
            None => Ok(state.value.clone()),
        }
    }

    /// Returns the reason if the value is no longer kept up to date: the sessions were closed, or a
    /// server refuses the credentials or the read. Lost connections and expired sessions do not end
    /// it.
    pub fn ended(&self) -> Option<Error> {
        self.state.borrow().end.clone()
    }
}

/// Keeps the value up to date in one session.
async fn keep<C: Cache>(
    client: Client,
    path: &str,
    cache: &Mutex<Option<C>>,
    sender: &watch::Sender<State<C::Value>>,
) -> Result<Infallible, Error> {
    let mut cache = cache.lock().await;
    let cache = match &mut *cache {
        Some(cache) => {
            cache.go_on(&client, path).await?;
            cache
        }
        none => none.insert(C::start(&client, path).await?),
    };
    loop {
        sender.send_if_modified(|state| {
            let was_read = std::mem::replace(&mut state.is_read, true);
            cache.publish(&mut state.value) || !was_read
        });
        cache.next().await?;
    }
}

/// A cache that lives in one session, and is kept up to date by its owner.
trait Cache: Sized + Send {
    type Value: Send + Sync;

    fn start(client: &Client, path: &str) -> impl Future<Output = Result<Self, Error>> + Send;

    /// Goes on in the next session.
    fn go_on(
        &mut self,
        client: &Client,
        path: &str,
    ) -> impl Future<Output = Result<(), Error>> + Send {
        async move {
            *self = Self::start(client, path).await?;
            Ok(())
        }
    }

    /// Waits until something may have changed.
    fn next(&mut self) -> impl Future<Output = Result<(), Error>> + Send;

    /// Brings the value up to date; returns whether it has changed.
    fn publish(&mut self, value: &mut Arc<Self::Value>) -> bool;
}

fn replace<T: PartialEq>(value: &mut Arc<T>, new: T) -> bool {
    let is_new = **value != new;
    if is_new {
        *value = Arc::new(new);
    }
    is_new
}

impl Cache for NodeCache {
    type Value = Option<NodeData>;

    async fn start(client: &Client, path: &str) -> Result<Self, Error> {
        Self::start(client, path).await
    }

    async fn next(&mut self) -> Result<(), Error> {
        self.next().await.map(drop)
    }

    fn publish(&mut self, value: &mut Arc<Self::Value>) -> bool {
        replace(value, self.get().cloned())
    }
}

/// A tree, and the paths of changes that are not published yet.
struct Tree {
    cache: TreeCache,
    changed: BTreeSet<String>,
    is_published: bool,
}

impl Tree {
    /// Reads changes until the cache has settled, or the time for that is over.
    async fn settle(&mut self) -> Result<(), Error> {
        let end = Instant::now() + SETTLING;
        while !self.cache.is_settled() && Instant::now() < end {
            self.cache.catch_up(&mut self.changed).await?;
        }
        Ok(())
    }
}

impl Cache for Tree {
    type Value = BTreeMap<String, Arc<NodeData>>;

    async fn start(client: &Client, path: &str) -> Result<Self, Error> {
        Ok(Self {
            cache: TreeCache::start(client, path).await?,
            changed: BTreeSet::new(),
            is_published: false,
        })
    }

    async fn go_on(&mut self, client: &Client, _: &str) -> Result<(), Error> {
        self.cache.go_on(client).await?;
        self.settle().await
    }

    async fn next(&mut self) -> Result<(), Error> {
        self.changed.insert(self.cache.next().await?.into_path());
        self.settle().await
    }

    fn publish(&mut self, value: &mut Arc<Self::Value>) -> bool {
        if !std::mem::replace(&mut self.is_published, true) {
            let nodes = self.cache.nodes();
            let nodes = nodes.map(|(path, node)| (path.to_owned(), Arc::new(node.clone())));
            return replace(value, nodes.collect());
        }
        if self.changed.is_empty() {
            return false;
        }
        let value = Arc::make_mut(value);
        for path in std::mem::take(&mut self.changed) {
            match self.cache.get(&path) {
                Some(node) => drop(value.insert(path, Arc::new(node.clone()))),
                None => drop(value.remove(&path)),
            }
        }
        true
    }
}

/// An observer, and the leader that it saw last.
struct ObservedLeader(LeaderObserver, Option<Leader>);

impl Cache for ObservedLeader {
    type Value = Option<Leader>;

    async fn start(client: &Client, path: &str) -> Result<Self, Error> {
        let mut observer = LeaderObserver::new(client, path);
        let leader = observer.next().await?;
        Ok(Self(observer, leader))
    }

    async fn next(&mut self) -> Result<(), Error> {
        self.1 = self.0.next().await?;
        Ok(())
    }

    fn publish(&mut self, value: &mut Arc<Self::Value>) -> bool {
        replace(value, self.1.clone())
    }
}

impl Cache for ServiceView {
    type Value = Vec<Instance>;

    async fn start(client: &Client, path: &str) -> Result<Self, Error> {
        let base = parent(path).unwrap_or("/");
        Discovery::new(client, base).watch(name(path)).await
    }

    async fn next(&mut self) -> Result<(), Error> {
        self.next().await?;
        // Each value is a copy of all instances, so changes that are known share one.
        self.catch_up().await
    }

    fn publish(&mut self, value: &mut Arc<Self::Value>) -> bool {
        replace(value, self.instances().cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_that_came_together_are_published_once() {
        grevy_testing::run(async |client| {
            let mut view = <ServiceView as Cache>::start(&client, "/services/search").await?;
            let discovery = Discovery::new(&client, "/services");
            let mut registrations = Vec::new();
            for id in ["a", "b", "c"] {
                let instance = Instance::new("search", id, "127.0.0.1", 80);
                registrations.push(discovery.register(instance).await?);
            }
            client.sync("/").await?;
            Cache::next(&mut view).await?;
            assert_eq!(view.instances().count(), 3);
            Ok(())
        });
    }
}
