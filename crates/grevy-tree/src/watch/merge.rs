//! Merges the watchers of a znode and of its ancestors. Each gets one event, however many of these it watches.

use super::WatcherId;
use alloc::borrow::Cow;
use alloc::vec::Vec;

/// Turns ascending lists that follow each other into one ascending list without repeats. Unlike a sort, each step drops
/// repeats at once, so lists with the same watchers cost little.
pub(super) fn merge(watchers: &[WatcherId]) -> Vec<WatcherId> {
    let lists: Vec<_> = watchers.chunk_by(|one, next| one < next).collect();
    union_of(&lists).into_owned()
}

fn union_of<'a>(lists: &[&'a [WatcherId]]) -> Cow<'a, [WatcherId]> {
    match lists {
        [] => Cow::default(),
        [only] => Cow::Borrowed(only),
        _ => {
            let (left, right) = lists.split_at(lists.len() / 2);
            let (left, right) = (union_of(left), union_of(right));
            match left == right {
                true => left,
                false => Cow::Owned(union(&left, &right)),
            }
        }
    }
}

fn union(mut left: &[WatcherId], mut right: &[WatcherId]) -> Vec<WatcherId> {
    let mut both = Vec::with_capacity(left.len() + right.len());
    while let (Some(&one), Some(&other)) = (left.first(), right.first()) {
        both.push(one.min(other));
        left = &left[usize::from(one <= other)..];
        right = &right[usize::from(other <= one)..];
    }
    both.extend_from_slice(left);
    both.extend_from_slice(right);
    both
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn merged_lists_are_ascending_and_have_each_watcher_once(
            lists in prop::collection::vec(prop::collection::btree_set(0..6_u32, 0..6), 0..9),
        ) {
            let watchers: Vec<_> = lists.into_iter().flatten().map(WatcherId).collect();
            let expected: BTreeSet<_> = watchers.iter().copied().collect();
            prop_assert_eq!(merge(&watchers), Vec::from_iter(expected));
        }
    }
}
