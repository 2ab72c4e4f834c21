//! The changes of a transaction in a compact form. One request of ClickHouse's dialect may delete 250,000 znodes.

use super::Change;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::request::CreateMode;
use grevy_proto::txn::{CreateKind, Txn};

/// The changes that a multi has made. Noting them takes little more than copying their paths.
#[derive(Debug, Default)]
pub(crate) struct Made {
    /// All paths, one behind the other.
    paths: String,
    /// Each change with the length of its path.
    parts: Vec<(Kind, usize)>,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Create(CreateMode),
    Delete,
    SetData,
}

impl Made {
    /// Notes the changes by the parts of a transaction; `None` if the transaction was refused.
    pub(crate) fn by(txn: &Txn<'_>) -> Option<Self> {
        let Txn::Multi(parts) = txn else { return None };
        let mut made = Self::default();
        for part in parts {
            let (kind, path) = match part {
                Txn::Create(create) => (Kind::Create(mode_of(create.kind)), &create.path),
                Txn::Delete(delete) => (Kind::Delete, &delete.path),
                Txn::SetData(set) => (Kind::SetData, &set.path),
                Txn::Error(_) => return None,
                _ => continue,
            };
            made.paths.push_str(path);
            made.parts.push((kind, path.len()));
        }
        Some(made)
    }

    pub(super) fn count(&self) -> usize {
        self.parts.len()
    }

    /// Returns the memory of the changes, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.paths.len() + size_of_val(&self.parts[..])
    }

    pub(super) fn list(&self) -> Vec<Change> {
        let mut rest = &self.paths[..];
        let change = |&(kind, len): &(Kind, usize)| {
            let path;
            (path, rest) = rest.split_at(len);
            match kind {
                Kind::Create(mode) => Change {
                    mode: Some(mode),
                    ..Change::of("create", path)
                },
                Kind::Delete => Change::of("delete", path),
                Kind::SetData => Change::of("setData", path),
            }
        };
        self.parts.iter().map(change).collect()
    }
}

fn mode_of(kind: CreateKind) -> CreateMode {
    match kind {
        CreateKind::Plain { ephemeral } | CreateKind::Plain2 { ephemeral } => match ephemeral {
            true => CreateMode::Ephemeral,
            false => CreateMode::Persistent,
        },
        CreateKind::Container => CreateMode::Container,
        CreateKind::Ttl(_) => CreateMode::PersistentWithTtl,
    }
}
