//! The changes of znodes that a write asks for, as far as they cause events or free data.

use super::LONG;
use crate::request::named_path;
use grevy_proto::dialect::{Part, Recursive, decode_part};
use grevy_proto::multi::MultiOp;
use grevy_proto::{Decode as _, OpCode, Reader};
use grevy_tree::{ChangeKind, Tree};

/// The change of one znode, or the deletion of a subtree.
#[derive(Clone, Copy)]
pub(super) struct Named<'a> {
    pub kind: ChangeKind,
    pub path: &'a str,
    /// Most descendants that are deleted with the znode.
    limit: usize,
}

impl<'a> Named<'a> {
    fn single(kind: ChangeKind, path: &'a str) -> Self {
        let limit = 0;
        Self { kind, path, limit }
    }

    fn subtree(request: &'a Recursive<'_>) -> Self {
        Self {
            limit: request.limit(),
            ..Self::single(ChangeKind::Deleted, &request.path)
        }
    }

    fn of_part(part: &'a Part<'_>) -> Option<Self> {
        let kind = match part {
            Part::RemoveRecursive(request) => return Some(Self::subtree(request)),
            Part::Usual(MultiOp::SetData(_)) => ChangeKind::DataChanged,
            Part::Usual(MultiOp::Create(..) | MultiOp::CreateTtl(_))
            | Part::CreateIfNotExists(_) => ChangeKind::Created,
            Part::Usual(MultiOp::Delete(_)) | Part::TryRemove(_) => ChangeKind::Deleted,
            Part::Usual(MultiOp::Check(_) | MultiOp::Read(..))
            | Part::CheckNotExists(_)
            | Part::CheckStat(_) => return None,
        };
        Some(Self::single(kind, part.path()))
    }

    /// The number of descendants that are deleted with the znode.
    pub fn descendants(self, tree: &Tree) -> usize {
        match self.limit {
            0 => 0,
            limit => limit.min(tree.at_most(self.path, |top| top.descendant_count())),
        }
    }

    /// The bytes of data that the change frees by deleting znodes.
    pub fn freed(self, tree: &Tree) -> usize {
        match (self.kind, self.limit) {
            (ChangeKind::Created | ChangeKind::DataChanged, _) => 0,
            (ChangeKind::Deleted, 0) => tree.at_most(self.path, |znode| znode.data_len()),
            (ChangeKind::Deleted, _) => {
                tree.at_most(self.path, |top| top.data_len() + top.descendant_data_len())
            }
        }
    }
}

/// Sums up a measure for the changes of a write, as far as these can be decoded. Long multis are not searched.
#[inline]
pub(super) fn sum(op: OpCode, record: &[u8], mut measure: impl FnMut(Named<'_>) -> usize) -> usize {
    let kind = match op {
        OpCode::SetData => ChangeKind::DataChanged,
        OpCode::Create
        | OpCode::Create2
        | OpCode::CreateContainer
        | OpCode::CreateTtl
        | OpCode::CreateIfNotExists => ChangeKind::Created,
        OpCode::Delete | OpCode::DeleteContainer | OpCode::TryRemove => ChangeKind::Deleted,
        OpCode::RemoveRecursive => {
            let request = Recursive::decode(&mut Reader::new(record));
            return request.map_or(0, |request| measure(Named::subtree(&request)));
        }
        OpCode::Multi if record.len() < LONG => {
            let mut reader = Reader::new(record);
            let parts = core::iter::from_fn(|| decode_part(&mut reader).ok()?);
            let measured = parts.filter_map(|part| Named::of_part(&part).map(&mut measure));
            return measured.fold(0, usize::saturating_add);
        }
        _ => return 0,
    };
    let path = named_path(op, record).and_then(|path| str::from_utf8(path).ok());
    path.map_or(0, |path| measure(Named::single(kind, path)))
}
