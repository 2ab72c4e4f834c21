//! Finds the lists in a very long answer, so that these can be copied before the answer is made.

use super::dialect::{details_of, expected_of_details};
use super::{VERY_LONG_LIST, expected_of_children};
use crate::connection::View;
use alloc::borrow::Cow;
use grevy_proto::dialect::{FilteredList, ListWithStatAndData, Recursive};
use grevy_proto::multi::MultiHeader;
use grevy_proto::request::Read;
use grevy_proto::{Decode as _, Id, OpCode, Reader};
use grevy_tree::permission::Checker;
use grevy_tree::{Details, Listings};

/// A list is copied ahead from this expected length on: 10 children. Shorter ones are as quick to copy as to check.
const SHORTEST: usize = 500;

/// The parent's path of a list, and the list's details.
type Wanted<'r> = (Cow<'r, str>, Option<Details>);

/// Returns the lists that a client with these identities gets, if these are very long together.
pub(crate) fn long_lists<W>(
    op: OpCode,
    mut reader: Reader<'_>,
    ids: &[Id],
    view: View<'_, W>,
) -> Listings {
    let (checker, mut lists) = (Checker::for_one_client(), Listings::default());
    let (mut len, mut work) = (0usize, 0usize);
    let mut next = match op {
        OpCode::MultiRead => next_part(&mut reader),
        op => Some(op),
    };
    // A longer answer is refused.
    while len <= view.config.output_limit
        && let Some(wanted) = next.and_then(|op| wanted_by(op, &mut reader, view))
    {
        if let Some((path, details)) = wanted
            && let Some(parent) = view.tree.get(&path)
            && let expected = details.map_or_else(
                || expected_of_children(parent),
                |details| expected_of_details(parent, details, view.tree),
            )
            && expected >= SHORTEST
            && view.config.may_read(&checker, parent.access(), ids)
        {
            let names = parent.child_count() * size_of::<i32>() + parent.child_names_len();
            len = len.saturating_add(details.map_or(names, |_| expected));
            work = work.saturating_add(expected);
            lists.push(path.into_owned(), details);
        }
        next = next_part(&mut reader).filter(|_| op == OpCode::MultiRead);
    }
    match work >= VERY_LONG_LIST {
        true => lists,
        false => Listings::default(),
    }
}

fn next_part(reader: &mut Reader<'_>) -> Option<OpCode> {
    let header = MultiHeader::decode(reader).ok().filter(|it| !it.done)?;
    OpCode::from_wire(header.op)
}

/// Decodes a read, and returns the list of children that it wants, if any. `None`: the read is malformed, or of another kind.
fn wanted_by<'r, W>(
    op: OpCode,
    reader: &mut Reader<'r>,
    view: View<'_, W>,
) -> Option<Option<Wanted<'r>>> {
    let of_keeper = |request: ListWithStatAndData<'r>| {
        let details = details_of(&request, view.config);
        Some((request.list.path, details))
    };
    let wanted = match op {
        OpCode::GetChildren | OpCode::GetChildren2 => {
            Read::decode(reader).map(|it| Some((it.path, None)))
        }
        OpCode::FilteredList => FilteredList::decode(reader).map(|it| of_keeper(it.into())),
        OpCode::ListWithStatAndData => ListWithStatAndData::decode(reader).map(of_keeper),
        OpCode::GetData | OpCode::Exists => Read::decode(reader).map(|_| None),
        OpCode::ListRecursive => Recursive::decode(reader).map(|_| None),
        _ => return None,
    };
    wanted.ok()
}
