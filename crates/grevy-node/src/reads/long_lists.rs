//! Finds the very long lists of names that a request asks for, so that these can be copied before the answer is made.

use super::gap::names_len;
use super::{VERY_LONG_LIST, expected_of_children};
use crate::connection::View;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::dialect::{FilteredList, Kind, ListWithStatAndData, Recursive};
use grevy_proto::multi::MultiHeader;
use grevy_proto::request::Read;
use grevy_proto::{Decode as _, Id, OpCode, Reader};
use grevy_tree::Znode;
use grevy_tree::permission::Checker;

pub(super) fn has_long_list(parent: Znode<'_>) -> bool {
    expected_of_children(parent) >= VERY_LONG_LIST
}

/// Returns the parents' paths for all very long lists of nothing but names that a client with these identities gets.
pub(crate) fn parents_of_long_lists<W>(
    op: OpCode,
    mut reader: Reader<'_>,
    ids: &[Id],
    view: View<'_, W>,
) -> Vec<String> {
    let (checker, mut parents, mut len) = (Checker::for_one_client(), Vec::new(), 0);
    let mut next = match op {
        OpCode::MultiRead => next_part(&mut reader),
        op => Some(op),
    };
    // A longer answer is refused.
    while len <= view.config.output_limit
        && let Some(listed) = next.and_then(|op| listed_by(op, &mut reader))
    {
        if let Some(path) = listed
            && let Some(parent) = view.tree.get(&path).filter(|it| has_long_list(*it))
            && view.config.may_read(&checker, parent.access(), ids)
        {
            len += names_len(parent);
            parents.push(path.into_owned());
        }
        next = next_part(&mut reader).filter(|_| op == OpCode::MultiRead);
    }
    parents
}

fn next_part(reader: &mut Reader<'_>) -> Option<OpCode> {
    let header = MultiHeader::decode(reader).ok().filter(|it| !it.done)?;
    OpCode::from_wire(header.op)
}

/// Decodes a read, and returns its path if the read lists nothing but all names. `None`: the read is malformed, or of another kind.
fn listed_by<'r>(op: OpCode, reader: &mut Reader<'r>) -> Option<Option<Cow<'r, str>>> {
    let of_all = |list: FilteredList<'r>| (list.kind == Kind::All).then_some(list.path);
    let listed = match op {
        OpCode::GetChildren | OpCode::GetChildren2 => Read::decode(reader).map(|it| Some(it.path)),
        OpCode::FilteredList => FilteredList::decode(reader).map(of_all),
        OpCode::GetData | OpCode::Exists => Read::decode(reader).map(|_| None),
        OpCode::ListWithStatAndData => ListWithStatAndData::decode(reader).map(|_| None),
        OpCode::ListRecursive => Recursive::decode(reader).map(|_| None),
        _ => return None,
    };
    listed.ok()
}
