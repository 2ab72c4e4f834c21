//! A copy of a subtree, which its owner keeps up to date. Source: Curator's `CuratorCache`, kazoo's
//! `TreeCache`.
//!
//! 1. Watch the whole subtree with one persistent recursive watch [without
//!    gaps](Client::watch_without_gaps).
//! 2. Read the subtree, level by level.
//! 3. After each event, read the znode again, and report it if it has changed. The reads for waiting
//!    events are sent together.
//! 4. After a reconnect, the server tells the events that were missed. If it does not know them, read
//!    the whole subtree again, and report only the differences.
//!
//! The cache may show only the last of several changes to a znode. Changes of different znodes are
//! reported in the order of their events, except after the subtree was read again.
//!
//! A znode that may not be read (`NoAuth`) is left out, and [`TreeCache::unreadable`] names it. The
//! znodes below it are included if its children may be listed. Servers do not report when the
//! rights to such a znode change. The cache tries it again after its next event, and whenever it reads
//! the whole subtree.
//!
//! **Session loss.** While there is no connection, the cache sees nothing. When the session ends,
//! so does the cache, which keeps what it saw last. [`TreeCache::go_on`] continues it in another
//! session.
//!
//! **Cost.** Two reads for each znode at the start, and one read for each change. Java servers do not
//! know what was missed, so there each reconnect costs as much as the start. The whole subtree is held
//! in memory. Servers before 3.6 do not know such a watch (`Unimplemented`).

use crate::kept::Kept;
use crate::node_cache::{NodeData, is_same};
use crate::parents::child;
use crate::patience::patient;
use grevy_client::{AddWatchMode, Answer, Client, Error, ErrorCode, Notice, Stat, Watch, Zxid};
use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

/// Largest number of znodes that are read together.
const READ_AHEAD: usize = 256;

/// A copy of a subtree, which the caller keeps up to date with [`next`](Self::next). A
/// [`Live`](crate::Live) value does so by itself.
///
/// ```
/// # grevy_testing::run(async |client| {
/// # client.create("/app", b"", &grevy_client::CreateOptions::persistent()).await?;
/// use grevy_recipes::{Change, TreeCache};
///
/// let mut tree = TreeCache::start(&client, "/app").await?;
/// println!("{} znodes", tree.nodes().count());
/// # client.create("/app/new", b"", &grevy_client::CreateOptions::persistent()).await?;
/// loop {
///     match tree.next().await? {
///         Change::Added(path) | Change::Changed(path) => println!("{path}: {:?}", tree.get(&path)),
///         Change::Removed(path, last) => println!("{path} was {last:?}"),
///     }
///     # break;
/// }
/// # assert!(tree.get("/app/new").is_some());
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct TreeCache {
    client: Client,
    root: String,
    watch: Watch,
    nodes: BTreeMap<String, NodeData>,
    unreadable: BTreeSet<String>,
    /// Znodes to read again, in the order of their events.
    dirty: VecDeque<String>,
    /// Set of the znodes in `dirty`, for quick lookups.
    is_dirty: HashSet<String>,
    /// Znodes that are being read again. A further event makes such a znode dirty again.
    fetching: VecDeque<(String, Kept<Result<Read, Error>>)>,
    /// Whether everything has to be read again.
    is_stale: bool,
    /// The reading of everything, while that is under way.
    rereading: Kept<Result<Subtree, Error>>,
    /// Changes that were found by reading everything again, and are not reported yet.
    changes: VecDeque<Change>,
}

/// All znodes, and the paths of those that may not be read.
type Subtree = (BTreeMap<String, NodeData>, BTreeSet<String>);

/// A change in a [`TreeCache`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// The znode at this path is new.
    Added(String),
    /// The data of the znode at this path is new.
    Changed(String),
    /// The znode at this path is gone, or may not be read any more. This is its last known state.
    Removed(String, NodeData),
}

impl Change {
    pub(crate) fn into_path(self) -> String {
        match self {
            Self::Added(path) | Self::Changed(path) | Self::Removed(path, _) => path,
        }
    }
}

impl TreeCache {
    /// Reads the subtree at a path, whose znodes need not exist.
    ///
    /// # Errors
    ///
    /// If the session ends; `Unimplemented` from servers before 3.6.
    pub async fn start(client: &Client, path: &str) -> Result<Self, Error> {
        let watch = follow(client, path, None).await?;
        let (nodes, unreadable) = read_all(client.clone(), path.to_owned()).await?;
        Ok(Self {
            client: client.clone(),
            root: path.to_owned(),
            watch,
            nodes,
            unreadable,
            dirty: VecDeque::new(),
            is_dirty: HashSet::new(),
            fetching: VecDeque::new(),
            is_stale: false,
            rereading: Kept::none(),
            changes: VecDeque::new(),
        })
    }

    /// Goes on in another session, with what the cache has seen in the last one. If the server knows
    /// what has changed since, the cache reads nothing else. An error leaves the cache as it was.
    ///
    /// # Errors
    ///
    /// As those of [`start`](Self::start).
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// # use grevy_client::{Client, CreateOptions};
    /// use grevy_recipes::{Change, TreeCache};
    ///
    /// # let client = Client::connect(&address).await?;
    /// let mut tree = TreeCache::start(&client, "/app").await?;
    /// client.close().await;
    ///
    /// # let other = Client::connect(&address).await?;
    /// # other.create("/app", b"", &CreateOptions::persistent()).await?;
    /// let client = Client::connect(&address).await?;
    /// tree.go_on(&client).await?;
    /// assert_eq!(tree.next().await?, Change::Added("/app".to_owned()));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn go_on(&mut self, client: &Client) -> Result<(), Error> {
        self.take_notices();
        let position = self.watch.position();
        self.watch = follow(client, &self.root, position).await?;
        self.client = client.clone();
        self.is_stale |= position.is_none() || self.rereading.has_begun();
        self.rereading = Kept::none();
        self.give_up_fetching();
        Ok(())
    }

    /// Returns a znode as last seen, by its whole path.
    pub fn get(&self, path: &str) -> Option<&NodeData> {
        self.nodes.get(path)
    }

    /// Returns all znodes as last seen, in the order of their paths.
    pub fn nodes(&self) -> impl Iterator<Item = (&str, &NodeData)> {
        self.nodes.iter().map(|(path, node)| (path.as_str(), node))
    }

    /// Returns the paths of the znodes that this client may not read, or whose children it may not
    /// list. The cache lacks the parts that the servers refused.
    pub fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.unreadable.iter().map(String::as_str)
    }

    /// Returns the path of the subtree.
    pub fn root(&self) -> &str {
        &self.root
    }

    /// Returns whether all known changes have been read and reported. Until then, the cache may
    /// show only a part of a transaction. A subtree that changes in each round trip never settles.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::{CreateOptions, Transaction};
    /// use grevy_recipes::TreeCache;
    ///
    /// let mut tree = TreeCache::start(&client, "/app").await?;
    /// let options = CreateOptions::persistent();
    /// let mut transaction = Transaction::new();
    /// transaction.create("/app", b"", &options).create("/app/limit", b"5", &options);
    /// client.multi(transaction).await?;
    /// while !tree.is_settled() {
    ///     tree.next().await?;
    /// }
    /// assert_eq!(tree.nodes().count(), 2);
    /// # Ok(())
    /// # });
    /// ```
    pub fn is_settled(&mut self) -> bool {
        self.take_notices();
        !self.is_renewing() && self.unapplied() == 0
    }

    /// Waits for the next change, which the cache then shows. Can be cancelled without losing
    /// anything.
    ///
    /// # Errors
    ///
    /// If the session ends, or somebody removes the watch with
    /// [`Client::remove_watches`](grevy_client::Client::remove_watches) (`NoWatcher`).
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::CreateOptions;
    /// use grevy_recipes::{Change, TreeCache};
    ///
    /// let mut tree = TreeCache::start(&client, "/app").await?;
    /// client.create("/app", b"", &CreateOptions::persistent()).await?;
    /// assert_eq!(tree.next().await?, Change::Added("/app".to_owned()));
    /// # Ok(())
    /// # });
    /// ```
    pub async fn next(&mut self) -> Result<Change, Error> {
        loop {
            if let Some(change) = self.step().await? {
                return Ok(change);
            }
        }
    }

    /// Waits for the next step: a change, or an event that turns out to change nothing. Can be
    /// cancelled without losing anything.
    pub(crate) async fn step(&mut self) -> Result<Option<Change>, Error> {
        self.take_notices();
        if let Some(change) = self.changes.pop_front() {
            return Ok(Some(change));
        }
        if self.rereading.has_begun() || self.is_stale && self.fetching.is_empty() {
            self.reread().await?;
        } else if self.unapplied() > 0 {
            return self.apply_next().await;
        } else {
            let notice = self.watch.next().await?;
            self.note(notice);
        }
        Ok(None)
    }

    /// Brings in all changes that are known now, and adds their paths to `changed`. Ends even if
    /// new ones keep coming.
    pub(crate) async fn catch_up(&mut self, changed: &mut BTreeSet<String>) -> Result<(), Error> {
        self.take_notices();
        let mut left = self.unapplied();
        while self.is_renewing() || (left > 0 && self.unapplied() > 0) {
            left = left.saturating_sub(usize::from(!self.is_renewing()));
            changed.extend(self.step().await?.map(Change::into_path));
        }
        Ok(())
    }

    /// Whether everything is yet to be read again, or the differences to be reported.
    fn is_renewing(&self) -> bool {
        self.is_stale || self.rereading.has_begun() || !self.changes.is_empty()
    }

    /// Counts the znodes whose events have come, and that the cache does not show yet.
    fn unapplied(&self) -> usize {
        self.fetching.len() + self.dirty.len()
    }

    /// Reads everything again, and notes the differences.
    async fn reread(&mut self) -> Result<(), Error> {
        if !self.rereading.has_begun() {
            self.rereading = Kept::new(read_all(self.client.clone(), self.root.clone()));
            self.is_stale = false;
            // The new reading includes the changes of all earlier events.
            self.dirty.clear();
            self.is_dirty.clear();
        }
        let read = self.rereading.finish().await;
        let (all, unreadable) = read.inspect_err(|_| self.is_stale = true)?;
        self.unreadable = unreadable;
        self.changes = difference(std::mem::replace(&mut self.nodes, all), &self.nodes);
        Ok(())
    }

    /// Waits for the next znode that is read again, and shows it.
    async fn apply_next(&mut self) -> Result<Option<Change>, Error> {
        if self.fetching.is_empty() {
            self.begin_fetching();
        }
        let Some((path, read)) = self.fetching.front_mut() else {
            return Ok(None);
        };
        let path = path.clone();
        let read = read.finish().await;
        let read = read.inspect_err(|_| self.give_up_fetching())?;
        self.fetching.pop_front();
        match read {
            Read::Unreadable => drop(self.unreadable.insert(path.clone())),
            Read::Missing | Read::Node(_) => drop(self.unreadable.remove(&path)),
        }
        Ok(self.apply(path, read.node()))
    }

    /// Sends the reads for the first dirty znodes together.
    fn begin_fetching(&mut self) {
        for path in self.dirty.drain(..self.dirty.len().min(READ_AHEAD)) {
            self.is_dirty.remove(&path);
            let (client, own) = (self.client.clone(), path.clone());
            let first = client.get_data(&path);
            let read = Kept::new(async move { read(&client, &own, first).await });
            self.fetching.push_back((path, read));
        }
    }

    /// Makes the znodes dirty again whose reads are under way.
    fn give_up_fetching(&mut self) {
        while let Some((path, _)) = self.fetching.pop_back() {
            if self.is_dirty.insert(path.clone()) {
                self.dirty.push_front(path);
            }
        }
    }

    /// Takes the notices that the watch has already.
    fn take_notices(&mut self) {
        while let Some(notice) = self.watch.try_next() {
            self.note(notice);
        }
    }

    fn note(&mut self, notice: Notice) {
        match notice {
            Notice::Resumed => self.is_stale = true,
            Notice::Event(event) => {
                if self.is_dirty.insert(event.path.clone()) {
                    self.dirty.push_back(event.path);
                }
            }
        }
    }

    fn apply(&mut self, path: String, node: Option<NodeData>) -> Option<Change> {
        if is_same(self.nodes.get(&path), node.as_ref()) {
            return None;
        }
        match node {
            Some(node) => match self.nodes.insert(path.clone(), node) {
                Some(_) => Some(Change::Changed(path)),
                None => Some(Change::Added(path)),
            },
            None => {
                let last = self.nodes.remove(&path)?;
                Some(Change::Removed(path, last))
            }
        }
    }
}

/// Returns the result of a read. Repeats the read if its `first` attempt was lost.
async fn read(client: &Client, path: &str, first: Answer<(Vec<u8>, Stat)>) -> Result<Read, Error> {
    Read::of(match first.await {
        Err(error) if error.is_safe_to_retry() => patient(client, || client.get_data(path)).await,
        first => first,
    })
}

async fn read_all(client: Client, root: String) -> Result<Subtree, Error> {
    let (mut all, mut unreadable) = (BTreeMap::new(), BTreeSet::new());
    let (mut paths, mut reads) = (VecDeque::from([root]), VecDeque::new());
    loop {
        // Other users of the client wait behind these requests.
        while reads.len() < READ_AHEAD
            && let Some(path) = paths.pop_front()
        {
            let data = client.get_data(&path);
            let children = client.get_children(&path);
            reads.push_back((path, data, children));
        }
        let Some((path, data, children)) = reads.pop_front() else {
            break;
        };
        let read = read(&client, &path, data).await?;
        let names = match children.await {
            Err(error) if error.is_safe_to_retry() => {
                patient(&client, || client.get_children(&path)).await
            }
            children => children,
        };
        let (names, is_listed) = match names {
            Ok((names, _)) => (names, true),
            Err(error) if error.is(ErrorCode::NoNode) => (Vec::new(), true),
            Err(error) if error.is(ErrorCode::NoAuth) => (Vec::new(), false),
            Err(error) => return Err(error),
        };
        paths.extend(names.iter().map(|name| child(&path, name)));
        if !is_listed || matches!(read, Read::Unreadable) {
            unreadable.insert(path.clone());
        }
        all.extend(read.node().map(|node| (path, node)));
    }
    Ok((all, unreadable))
}

/// Watches the subtree, also for the changes after `since`.
async fn follow(client: &Client, path: &str, since: Option<Zxid>) -> Result<Watch, Error> {
    let mode = AddWatchMode::PersistentRecursive;
    patient(client, || client.watch_without_gaps(path, mode, since)).await
}

/// Result of reading a znode.
#[derive(Debug)]
enum Read {
    Node(NodeData),
    Missing,
    Unreadable,
}

impl Read {
    fn of(result: Result<(Vec<u8>, Stat), Error>) -> Result<Self, Error> {
        match result {
            Ok((data, stat)) => Ok(Self::Node(NodeData { data, stat })),
            Err(error) if error.is(ErrorCode::NoNode) => Ok(Self::Missing),
            Err(error) if error.is(ErrorCode::NoAuth) => Ok(Self::Unreadable),
            Err(error) => Err(error),
        }
    }

    fn node(self) -> Option<NodeData> {
        match self {
            Self::Node(node) => Some(node),
            Self::Missing | Self::Unreadable => None,
        }
    }
}

/// Returns the changes from one state to another. Removed znodes come first, children before their
/// parents. All others follow, parents first.
fn difference(
    old: BTreeMap<String, NodeData>,
    new: &BTreeMap<String, NodeData>,
) -> VecDeque<Change> {
    let mut changes = VecDeque::new();
    for (path, node) in new {
        match old.get(path) {
            None => changes.push_back(Change::Added(path.clone())),
            Some(before) if !is_same(Some(before), Some(node)) => {
                changes.push_back(Change::Changed(path.clone()));
            }
            Some(_) => {}
        }
    }
    for (path, node) in old {
        if !new.contains_key(&path) {
            changes.push_front(Change::Removed(path, node));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(nodes: &[(&str, i64)]) -> BTreeMap<String, NodeData> {
        let node = |mzxid: i64| NodeData {
            data: Vec::new(),
            stat: Stat {
                mzxid: Zxid(mzxid),
                ..Stat::default()
            },
        };
        nodes
            .iter()
            .map(|(path, mzxid)| ((*path).to_owned(), node(*mzxid)))
            .collect()
    }

    #[test]
    fn differences_are_reported_in_an_order_that_could_have_happened() {
        let old = tree(&[("/a", 1), ("/a/x", 1), ("/a/x/y", 1), ("/b", 1)]);
        let new = tree(&[("/a", 2), ("/b", 1), ("/c", 3), ("/c/d", 3)]);
        let told: Vec<_> = difference(old, &new)
            .into_iter()
            .map(|change| match change {
                Change::Added(path) => format!("+{path}"),
                Change::Changed(path) => format!("={path}"),
                Change::Removed(path, _) => format!("-{path}"),
            })
            .collect();
        assert_eq!(told, ["-/a/x/y", "-/a/x", "=/a", "+/c", "+/c/d"]);
    }
}
