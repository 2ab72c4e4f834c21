//! A copy of a znode, which its owner keeps up to date. Source: Curator's `NodeCache`, kazoo's
//! `DataWatch`.
//!
//! 1. Read the znode, with a watch. If it is missing, watch for its creation.
//! 2. When the watch fires, go to 1, and report the znode if it has changed.
//!
//! The cache may show only the last of several changes in a row: it shows a state, not a history.
//!
//! **Session loss.** While there is no connection, the cache sees nothing. The watch is set again
//! on the next connection, and reports missed changes. When the session ends, so does the cache.
//!
//! **Cost.** One read and one watch for each change that is seen.

use crate::kept::Kept;
use crate::patience::patient;
use grevy_client::{Client, Error, ErrorCode, OneshotWatch, Stat};

/// A copy of a znode, which the caller keeps up to date with [`next`](Self::next). A
/// [`Live`](crate::Live) value does so by itself.
///
/// ```
/// # grevy_testing::run(async |client| {
/// use grevy_recipes::NodeCache;
///
/// let mut motto = NodeCache::start(&client, "/motto").await?;
/// println!("{:?}", motto.get());
/// # client.create("/motto", b"", &grevy_client::CreateOptions::persistent()).await?;
/// loop {
///     println!("{:?}", motto.next().await?);
///     # break;
/// }
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct NodeCache {
    client: Client,
    path: String,
    current: Option<NodeData>,
    /// Watch for the next change; `None` if the znode has to be read again.
    watch: Option<OneshotWatch>,
    reading: Kept<Watched>,
}

/// A znode, if it exists, and a watch for its next change.
type Watched = Result<(Option<NodeData>, OneshotWatch), Error>;

/// Data and metadata of a znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeData {
    /// Data of the znode.
    pub data: Vec<u8>,
    /// Metadata from when the data was read. The parts about the znode's children may be older.
    pub stat: Stat,
}

impl NodeCache {
    /// Reads the znode at a path, if it exists.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    pub async fn start(client: &Client, path: &str) -> Result<Self, Error> {
        let mut cache = Self {
            client: client.clone(),
            path: path.to_owned(),
            current: None,
            watch: None,
            reading: Kept::none(),
        };
        cache.read().await?;
        Ok(cache)
    }

    /// Returns the znode as last seen; `None` if it was missing.
    pub fn get(&self) -> Option<&NodeData> {
        self.current.as_ref()
    }

    /// Waits until the znode has changed, and returns it. Can be cancelled without losing anything.
    ///
    /// # Errors
    ///
    /// If the session ends; `NoAuth`.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// # client.create("/motto", b"", &grevy_client::CreateOptions::persistent()).await?;
    /// use grevy_recipes::NodeCache;
    ///
    /// let mut motto = NodeCache::start(&client, "/motto").await?;
    /// client.set_data("/motto", b"onward", None).await?;
    /// let new = motto.next().await?.ok_or("it was deleted")?;
    /// assert_eq!(new.data, b"onward");
    /// # Ok(())
    /// # });
    /// ```
    pub async fn next(&mut self) -> Result<Option<&NodeData>, Error> {
        loop {
            if let Some(watch) = &mut self.watch {
                watch.wait().await?;
                self.watch = None;
            }
            if self.read().await? {
                return Ok(self.current.as_ref());
            }
        }
    }

    /// Reads the znode; returns whether it has changed.
    async fn read(&mut self) -> Result<bool, Error> {
        let begin = || read_and_watch(self.client.clone(), self.path.clone());
        let (new, watch) = self.reading.finish_or(begin).await?;
        self.watch = Some(watch);
        let is_new = !is_same(self.current.as_ref(), new.as_ref());
        self.current = new;
        Ok(is_new)
    }
}

async fn read_and_watch(client: Client, path: String) -> Watched {
    loop {
        let read = || client.get_data_and_watch(&path);
        match patient(&client, read).await {
            Ok((data, stat, watch)) => return Ok((Some(NodeData { data, stat }), watch)),
            Err(error) if error.is(ErrorCode::NoNode) => {
                let exists = || client.exists_and_watch(&path);
                if let (None, watch) = patient(&client, exists).await? {
                    return Ok((None, watch));
                }
            }
            Err(error) => return Err(error),
        }
    }
}

/// Whether two readings show the same data of the same znode.
pub(crate) fn is_same(one: Option<&NodeData>, other: Option<&NodeData>) -> bool {
    let version = |node: &NodeData| (node.stat.czxid, node.stat.mzxid);
    one.map(version) == other.map(version)
}
