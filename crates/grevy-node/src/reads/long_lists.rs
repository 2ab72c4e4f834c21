//! Finds the very long lists of names that a request asks for.

use super::wanted::{Content, Wanted};
use super::{VERY_LONG_LIST, expected_of_children};
use crate::connection::View;
use alloc::string::String;
use alloc::vec::Vec;
use grevy_proto::{Id, OpCode, Reader};
use grevy_tree::permission::Checker;

/// Returns the parents' paths for all very long lists of nothing but names that a client with these identities gets.
pub(crate) fn parents_of_long_lists<W>(
    op: OpCode,
    mut reader: Reader<'_>,
    ids: &[Id],
    view: View<'_, W>,
) -> Vec<String> {
    let (checker, mut parents, mut len) = (Checker::for_one_client(), Vec::new(), 0);
    let mut next = match op {
        OpCode::MultiRead => Wanted::next_part(&mut reader, view.config),
        op => Wanted::decode(op, &mut reader, view.config),
    };
    // A longer answer is refused.
    while let Some(wanted) = next.filter(|_| len <= view.config.output_limit) {
        if wanted.content == Content::Children(None)
            && let Some(parent) = view.tree.get(&wanted.path)
            && expected_of_children(parent) >= VERY_LONG_LIST
            && view.config.may_read(&checker, parent.access(), ids)
        {
            len += parent.child_count() * size_of::<i32>() + parent.child_names_len();
            parents.push(wanted.path.into_owned());
        }
        next = Wanted::next_part(&mut reader, view.config).filter(|_| op == OpCode::MultiRead);
    }
    parents
}
