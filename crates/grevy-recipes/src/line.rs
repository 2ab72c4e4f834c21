//! Common part of queues: elements are persistent sequential znodes, which are taken in the order
//! of their names.

use crate::listing::{Listed, Listing};
use crate::parents::{child, ensure_persistent};
use crate::patience::{look, names_below, patient};
use grevy_client::{Client, CreateOptions, Error, ErrorCode, Stat};
use std::collections::HashSet;

/// Number of listed elements that others may have taken before a consumer looks at several together.
const MISSES: usize = 4;

/// A queue whose elements' names start with `prefix`.
///
/// Its own znode is persistent. A container's numbers begin anew, so a consumer could read one element and then delete a
/// later one of the same name.
#[derive(Debug, Clone)]
pub(crate) struct Line {
    pub client: Client,
    pub path: String,
    pub prefix: &'static str,
    /// Whether a new element may pass the others.
    pub has_priorities: bool,
    pub listing: Listing,
}

impl Line {
    /// Adds an element, whose number follows `name`. If the outcome is unknown, the element is not
    /// added again.
    pub async fn put(&self, name: &str, data: &[u8]) -> Result<(), Error> {
        let path = child(&self.path, name);
        let options = CreateOptions::persistent().sequential();
        loop {
            let create = || self.client.create(&path, data, &options);
            match patient(&self.client, create).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is(ErrorCode::NoNode) => {
                    ensure_persistent(&self.client, &self.path).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Takes the first element; waits if there is none.
    pub async fn take(&self) -> Result<Vec<u8>, Error> {
        if self.catch_up().await
            && let Some(data) = self.take_listed().await?
        {
            return Ok(data);
        }
        loop {
            let list = || self.client.get_children_and_watch(&self.path);
            let (names, stat, watch) = match patient(&self.client, list).await {
                Ok(listed) => listed,
                // Does not create the znode: consumers may lack the right to.
                Err(error) if error.is(ErrorCode::NoNode) => {
                    let exists = || self.client.exists_and_watch(&self.path);
                    if let (None, watch) = patient(&self.client, exists).await? {
                        watch.changed().await?;
                    }
                    continue;
                }
                Err(error) => return Err(error),
            };
            self.remember(names, &stat);
            if let Some(data) = self.take_listed().await? {
                return Ok(data);
            }
            // The list was empty, or the watch has fired because listed elements are gone.
            watch.changed().await?;
        }
    }

    /// Takes the first element, if there is one.
    pub async fn try_take(&self) -> Result<Option<Vec<u8>>, Error> {
        let mut is_listed = self.catch_up().await;
        loop {
            if is_listed && let Some(data) = self.take_listed().await? {
                return Ok(Some(data));
            }
            is_listed = match patient(&self.client, || self.client.get_children(&self.path)).await {
                Ok((names, stat)) => self.remember(names, &stat),
                Err(error) if error.is(ErrorCode::NoNode) => false,
                Err(error) => return Err(error),
            };
            if !is_listed {
                return Ok(None);
            }
        }
    }

    /// Reads the first element, if there is one.
    pub async fn peek(&self) -> Result<Option<Vec<u8>>, Error> {
        for name in self.in_order(self.names().await?) {
            if let Some(data) = self.read(&name).await? {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// Counts the elements.
    pub async fn count(&self) -> Result<usize, Error> {
        let names = self.names().await?;
        Ok(self.in_order(names).len())
    }

    /// Takes the next element of the last list. `None`: a new list is needed.
    async fn take_listed(&self) -> Result<Option<Vec<u8>>, Error> {
        loop {
            for _ in 0..MISSES {
                let Some(listed) = self.listing.first() else {
                    return Ok(None);
                };
                let taken = match self.read_with_stat(&listed.name).await? {
                    Some((data, stat)) if self.is_listed(&listed, &stat).await? => {
                        self.delete(&listed.name).await?.then_some(data)
                    }
                    _ => None,
                };
                self.listing.pass(&listed);
                if taken.is_some() {
                    return Ok(taken);
                }
            }
            if self.first_present(&HashSet::new()).await?.is_none() {
                return Ok(None);
            }
        }
    }

    async fn is_listed(&self, listed: &Listed, znode: &Stat) -> Result<bool, Error> {
        patient(&self.client, || listed.is(znode, &self.client, &self.path)).await
    }

    /// Keeps a new list for this take and later ones; returns whether it has elements.
    pub fn remember(&self, names: Vec<String>, queue: &Stat) -> bool {
        let names = self.in_order(names);
        self.listing.replace(&names, queue);
        !names.is_empty()
    }

    /// Makes sure that no earlier put has passed the listed elements unnoticed. `false`: a new list is needed.
    pub async fn catch_up(&self) -> bool {
        let (client, path) = (&self.client, &self.path);
        !self.has_priorities || self.listing.catch_up(client, path).await.is_some()
    }

    /// Returns the first listed element that is still there and is not `skipped`. `None`: a new list is needed.
    pub async fn first_present(&self, skipped: &HashSet<String>) -> Result<Option<String>, Error> {
        let (client, path) = (&self.client, &self.path);
        patient(client, || self.listing.first_present(client, path, skipped)).await
    }

    /// Deletes an element; returns whether this consumer took it. If the answer is lost and the
    /// element is still there, the lost deletion can no longer happen, and is made again. If the
    /// element is gone, any consumer may have taken it.
    async fn delete(&self, name: &str) -> Result<bool, Error> {
        let path = child(&self.path, name);
        loop {
            match patient(&self.client, || self.client.delete(&path, None)).await {
                Ok(()) => return Ok(true),
                // Another consumer took the element.
                Err(error) if error.is(ErrorCode::NoNode) => return Ok(false),
                Err(unknown @ Error::OutcomeUnknown { .. }) => {
                    if look(&self.client, &path).await?.is_none() {
                        return Err(unknown);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the data of an element; `None` if the element is gone.
    pub async fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.read_with_stat(name).await?.map(|(data, _)| data))
    }

    async fn read_with_stat(&self, name: &str) -> Result<Option<(Vec<u8>, Stat)>, Error> {
        let path = child(&self.path, name);
        match patient(&self.client, || self.client.get_data(&path)).await {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is(ErrorCode::NoNode) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn names(&self) -> Result<Vec<String>, Error> {
        names_below(&self.client, &self.path).await
    }

    /// Returns the elements among these names, in their order.
    fn in_order(&self, mut names: Vec<String>) -> Vec<String> {
        names.retain(|name| name.starts_with(self.prefix));
        names.sort();
        names
    }
}
