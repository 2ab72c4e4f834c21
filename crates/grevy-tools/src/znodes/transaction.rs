//! Writes that are made together or not at all.

use super::connection::Route;
use grevy_client::blocking::Client;
use grevy_client::{Acl, CreateOptions, Error, Transaction};

/// Content of a new persistent znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The data; `None` for null.
    pub data: Option<Vec<u8>>,
    /// The access control list.
    pub acl: Vec<Acl>,
}

impl Node {
    /// Size of the entries of the access control list in a request, in bytes.
    pub(super) fn acl_size(&self) -> usize {
        let size = |acl: &Acl| 12 + acl.id.scheme.len() + acl.id.id.len();
        self.acl.iter().map(size).sum()
    }
}

/// A write that is part of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write<'a> {
    /// Creates a znode.
    Create(&'a str, &'a Node),
    /// Deletes a znode of the given version, or -1 for any.
    Delete(&'a str, i32),
    /// Replaces the data of a znode of the given version, or -1 for any.
    SetData(&'a str, &'a [u8], i32),
    /// Fails the transaction unless the znode has this version. With -1, the znode only has to
    /// exist.
    Check(&'a str, i32),
}

impl<'a> Write<'a> {
    /// The znode to write or check.
    pub fn path(&self) -> &'a str {
        match self {
            Self::Create(path, _)
            | Self::Delete(path, _)
            | Self::SetData(path, ..)
            | Self::Check(path, _) => path,
        }
    }

    /// Returns this write with another path.
    pub fn at(&self, path: &'a str) -> Self {
        match *self {
            Self::Create(_, node) => Self::Create(path, node),
            Self::Delete(_, version) => Self::Delete(path, version),
            Self::SetData(_, data, version) => Self::SetData(path, data, version),
            Self::Check(_, version) => Self::Check(path, version),
        }
    }

    /// The data to write; empty if there is none.
    pub fn data(&self) -> &'a [u8] {
        match self {
            Self::Create(_, node) => node.data.as_deref().unwrap_or_default(),
            Self::SetData(_, data, _) => data,
            Self::Delete(..) | Self::Check(..) => &[],
        }
    }

    /// Exact size in a request that takes this route, in bytes.
    pub(super) fn size(&self, route: Route) -> usize {
        /// A header, the length of the path, and a version or flags.
        const FIXED: usize = 9 + 4 + 4;
        let path = match self.path() {
            "/" => route.chroot.max(1),
            path => route.chroot + path.len(),
        };
        let rest = match self {
            Self::Create(_, node) => 4 + 4 + node.acl_size(),
            Self::SetData(..) => 4,
            Self::Delete(..) | Self::Check(..) => 0,
        };
        FIXED + path + rest + self.data().len()
    }
}

/// Makes all writes, or none. The error has the index in `writes` of the write that failed.
pub fn commit(client: &Client, writes: &[Write<'_>]) -> Result<(), (usize, Error)> {
    let mut transaction = Transaction::new();
    // The ensemble may have servers of old versions.
    transaction.without_stats();
    for write in writes {
        match *write {
            Write::Create(path, Node { data, acl }) => {
                let options = CreateOptions::persistent().with_acl(acl.clone());
                match data {
                    Some(data) => transaction.create(path, data, &options),
                    None => transaction.create(path, b"", &options.without_data()),
                }
            }
            Write::Delete(path, version) => transaction.delete(path, Some(version)),
            Write::SetData(path, data, version) => transaction.set_data(path, data, Some(version)),
            Write::Check(path, version) => transaction.check(path, version),
        };
    }
    match client.multi(transaction).wait() {
        Ok(_) => Ok(()),
        Err(error) => {
            let index = match error {
                Error::Transaction { index, .. } => index,
                _ => 0,
            };
            Err((index, error))
        }
    }
}
