use super::*;
use crate::long_data::LongData;
use crate::tree::{Tree, TreeConfig};
use alloc::format;
use alloc::vec;
use core::ops::Range;
use grevy_proto::acl::perms;
use grevy_proto::txn::{CreateKind, CreateTxn, DeleteTxn, SetAclTxn, SetDataTxn, Txn, TxnHeader};
use grevy_proto::{Acl, Encode as _, SessionId, Xid, Zxid};
use proptest::prelude::*;

/// Creates the znode if it is missing, and deletes it otherwise. Names that end with `~` are ephemeral.
pub(crate) fn toggle(tree: &mut Tree, path: &str) {
    let txn = match tree.get(path) {
        Some(_) => Txn::Delete(DeleteTxn {
            path: path.into(),
            container: false,
        }),
        None => Txn::Create(CreateTxn {
            path: path.into(),
            data: None,
            acl: vec![Acl::OPEN],
            kind: CreateKind::Plain {
                ephemeral: path.ends_with('~'),
            },
            parent_cversion: -1,
        }),
    };
    apply(tree, &txn);
}

fn apply(tree: &mut Tree, txn: &Txn<'_>) {
    let header = TxnHeader {
        session: SessionId(1),
        cxid: Xid(1),
        zxid: Zxid(tree.last_zxid().0 + 1),
        time: 0,
        op: txn.op().wire(),
    };
    tree.apply(&header, txn, &mut |_| {});
}

/// Toggles the children of `/a` with these numbers.
fn toggle_all(tree: &mut Tree, numbers: Range<usize>) {
    numbers.for_each(|number| toggle(tree, &format!("/a/{number:04}")));
}

pub(crate) fn tree_with(numbers: Range<usize>) -> Tree {
    let mut tree = Tree::new(TreeConfig {
        hash_seed: 1,
        extended_types: false,
        emulate_353_ttl: false,
        digest: false,
    });
    toggle(&mut tree, "/a");
    toggle(&mut tree, "/b");
    toggle_all(&mut tree, numbers);
    tree
}

fn copied_from(tree: &Tree) -> Listing {
    copied_with(None, tree)
}

fn copied_with(details: Option<Details>, tree: &Tree) -> Listing {
    let mut listing = Listing::with(details);
    while listing.advance_for(&tree.get("/a").unwrap(), &may_read) {}
    listing
}

/// Renews each part of a listing of `/a`. Returns the parts that were copied for that.
fn outdated_parts(listing: &mut Listing, tree: &Tree) -> Vec<usize> {
    let parent = tree.get("/a").unwrap();
    listing.follow(&parent);
    let (parts, mut copied) = (0..listing.parts.len(), listing.copied);
    let is_copied = |part: &usize| {
        listing.renew(*part, &parent, &may_read);
        core::mem::replace(&mut copied, listing.copied) < copied
    };
    parts.filter(is_copied).collect()
}

fn assert_is_present_list(listing: Listing, tree: &Tree) {
    let (parent, mut expected) = (tree.get("/a").unwrap(), vec![]);
    parent.encode_children(&mut expected);
    let names: Vec<u8> = listing.finish(&parent).flatten().collect();
    assert_eq!(names, expected[4..]);
}

proptest! {
    #[test]
    fn changes_between_slices_are_in_the_list(
        children in 0..40usize,
        steps in prop::collection::vec((0..4u8, 0..40usize), 0..200),
    ) {
        let (mut tree, mut listing) = (tree_with(0..children), Listing::default());
        for (step, number) in steps {
            match step {
                0 => _ = listing.advance(&tree.get("/a").unwrap()),
                1 => toggle(&mut tree, &format!("/b/{number}")),
                _ => toggle_all(&mut tree, number..number + 1),
            }
        }
        assert_is_present_list(listing, &tree);
    }
}

#[test]
fn the_end_copies_only_the_first_part_and_changed_ones() {
    let mut tree = tree_with(0..100);
    let mut listing = copied_from(&tree);
    toggle_all(&mut tree, 41..42);
    assert_eq!(outdated_parts(&mut listing, &tree), [0, 10, 24]);
}

#[test]
fn slices_end_although_all_children_keep_changing() {
    let (mut tree, mut listing) = (tree_with(0..100), Listing::default());
    let mut slices = 1;
    while listing.advance(&tree.get("/a").unwrap()) {
        (0..2).for_each(|_| toggle_all(&mut tree, 0..100));
        slices += 1;
    }
    // The three rounds copy 25 parts: singly, by fours and by sixteens.
    assert_eq!(slices, 25 + 7 + 2);
    assert_is_present_list(listing, &tree);
}

#[test]
fn copies_from_a_deleted_parent_or_another_tree_are_dropped() {
    let mut tree = tree_with(0..100);
    assert_is_present_list(copied_from(&tree), &tree_with(100..200));
    let listing = copied_from(&tree);
    toggle_all(&mut tree, 0..100);
    (0..2).for_each(|_| toggle(&mut tree, "/a"));
    toggle_all(&mut tree, 100..200);
    assert_is_present_list(listing, &tree);
}

const EVERYTHING: Details = Details {
    ephemeral: None,
    stats: true,
    data: Some(usize::MAX),
};

pub(crate) fn set(tree: &mut Tree, path: &str, len: usize) {
    let set = SetDataTxn {
        path: path.into(),
        data: Some(vec![tree.last_zxid().0 as u8; len].into()),
        version: 1,
        reconfig: false,
    };
    apply(tree, &Txn::SetData(set));
}

pub(crate) fn may_read(znode: &Znode<'_>) -> bool {
    znode.acl()[0].perms & perms::READ != 0
}

fn allow(tree: &mut Tree, path: &str, perms: i32) {
    let (path, acl, version) = (path.into(), vec![Acl { perms, ..Acl::OPEN }], 1);
    apply(tree, &Txn::SetAcl(SetAclTxn { path, acl, version }));
}

/// Lets nobody read a znode that everybody may read, and the other way round.
pub(crate) fn toggle_permission(tree: &mut Tree, path: &str) {
    let is_readable = tree.get(path).is_some_and(|znode| may_read(&znode));
    allow(tree, path, if is_readable { 0 } else { perms::READ });
}

fn joined(pieces: &[ListPiece]) -> Vec<u8> {
    pieces.iter().flat_map(ListPiece::bytes).copied().collect()
}

/// Completes a listing of `/a`, and compares it with a list that is made child by child.
fn assert_has_present_details(mut listing: Listing, details: Details, tree: &Tree) {
    let parent = tree.get("/a").unwrap();
    let is_readable = parent.child_znodes().all(|child| may_read(&child));
    match listing.complete(&parent, &may_read) {
        Ok(()) => assert!(is_readable),
        Err(refusal) => return assert!(!is_readable && refusal == ListRefusal::UnreadableChild),
    }
    let (mut children, mut names, mut stats, mut data) = (0, vec![], vec![], vec![]);
    for child in parent.child_znodes() {
        let is_ephemeral = child.stat().ephemeral_owner != SessionId::NONE;
        if details.ephemeral != Some(!is_ephemeral) {
            children += 1;
            child.name().encode(&mut names);
            (details.stats.then(|| child.stat()).iter()).for_each(|it| it.encode(&mut stats));
            (details.data.iter()).for_each(|_| child.data().encode(&mut data));
        }
    }
    assert_eq!(
        listing.encoded_len(),
        names.len() + stats.len() + data.len()
    );
    let columns = listing.into_columns();
    assert_eq!(columns.children, children);
    assert_eq!(joined(&columns.names), names);
    assert_eq!(joined(&columns.stats), stats);
    assert!(joined(&columns.data) == data);
}

proptest! {
    #[test]
    fn each_change_of_a_child_between_slices_is_in_the_details(
        children in 0..12usize,
        (ephemeral, stats, data) in any::<(Option<bool>, bool, bool)>(),
        steps in prop::collection::vec((0..9u8, 0..12usize), 0..60),
    ) {
        let details = Details { ephemeral, stats, data: data.then_some(usize::MAX) };
        let (mut tree, mut listing) = (tree_with(0..children), Listing::with(Some(details)));
        for (turn, (step, number)) in steps.into_iter().enumerate() {
            let path = format!("/a/{number:04}");
            match step {
                0 => toggle(&mut tree, &path),
                1 => toggle(&mut tree, &format!("{path}~")),
                2 => toggle(&mut tree, &format!("{path}/below")),
                3 => set(&mut tree, &path, turn),
                4 => set(&mut tree, &path, LongData::SHORTEST - 1 + turn % 3),
                5 => allow(&mut tree, &path, [perms::WRITE, perms::READ, perms::ALL][turn % 3]),
                6 => _ = listing.complete(&tree.get("/a").unwrap(), &may_read),
                _ => _ = listing.advance_for(&tree.get("/a").unwrap(), &may_read),
            }
        }
        assert_has_present_details(listing, details, &tree);
    }
}

#[test]
fn a_set_outdates_its_own_and_the_first_part_of_the_details_and_no_names() {
    let mut tree = tree_with(0..100);
    let [mut names, mut details] = [None, Some(EVERYTHING)].map(|it| copied_with(it, &tree));
    set(&mut tree, "/a/0041", 1);
    assert_eq!(outdated_parts(&mut names, &tree), []);
    assert_eq!(outdated_parts(&mut details, &tree), [0, 20]);
}

#[test]
fn long_data_are_shared_instead_of_copied() {
    let mut tree = tree_with(0..3);
    (0..3).for_each(|number| set(&mut tree, &format!("/a/{number:04}"), 1 << 20));
    let listing = copied_with(Some(EVERYTHING), &tree);
    assert!(listing.copied < 1000, "{} bytes", listing.copied);
    assert_has_present_details(listing, EVERYTHING, &tree);
}

#[test]
fn copying_stops_at_the_limit_for_data_and_goes_on_once_these_are_shorter() {
    let mut tree = tree_with(0..100);
    (0..100).for_each(|number| set(&mut tree, &format!("/a/{number:04}"), 1000));
    let data = Some(10_000);
    let details = Details { data, ..EVERYTHING };
    let mut listing = copied_with(Some(details), &tree);
    let result = listing.complete(&tree.get("/a").unwrap(), &may_read);
    assert_eq!(result, Err(ListRefusal::TooMuchData));
    assert!(listing.copied < 15_000, "{} bytes", listing.copied);
    (0..100).for_each(|number| set(&mut tree, &format!("/a/{number:04}"), 10));
    assert_has_present_details(listing, details, &tree);
}

#[test]
fn copying_stops_at_an_unreadable_child_and_goes_on_once_that_is_readable() {
    let mut tree = tree_with(0..100);
    allow(&mut tree, "/a/0005", perms::WRITE);
    let mut listing = copied_with(Some(EVERYTHING), &tree);
    let result = listing.complete(&tree.get("/a").unwrap(), &may_read);
    assert_eq!(result, Err(ListRefusal::UnreadableChild));
    assert!(listing.copied() < 500, "{} bytes", listing.copied());
    allow(&mut tree, "/a/0005", perms::READ);
    assert_has_present_details(listing, EVERYTHING, &tree);
}

#[test]
fn long_names_are_copied_one_by_one_and_show_later_changes() {
    let mut tree = tree_with(0..0);
    let long = |number: usize| format!("/a/{number:040}");
    (0..10).for_each(|number| toggle(&mut tree, &long(number)));
    let (mut listing, parent) = (Listing::default(), tree.get("/a").unwrap());
    assert!(listing.advance(&parent));
    assert_eq!(listing.copied(), 44);
    while listing.advance(&parent) {}
    toggle(&mut tree, &long(5));
    assert_eq!(
        outdated_parts(&mut listing, &tree),
        [0, 1, 2, 3, 4, 5, 6, 7, 8]
    );
    assert_is_present_list(listing, &tree);
}

#[test]
fn a_stock_hands_each_listing_out_once_and_only_for_its_list() {
    let (tree, mut stock) = (tree_with(0..3), ListingStock::default());
    stock.put(copied_from(&tree));
    let [parent, other] = ["/a", "/b"].map(|path| tree.get(path).unwrap());
    assert!(stock.take(&other, None).is_none());
    assert!(stock.take(&parent, Some(EVERYTHING)).is_none());
    assert!(stock.take(&parent, None).is_some());
    assert!(stock.take(&parent, None).is_none());
}
