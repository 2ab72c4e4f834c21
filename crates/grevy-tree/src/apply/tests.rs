use super::*;
use crate::ephemeral_type::EphemeralType;
use crate::tree::TreeConfig;
use alloc::borrow::ToOwned;
use alloc::string::ToString;
use alloc::vec;
use grevy_proto::txn::{CheckTxn, DeleteTxn};
use grevy_proto::{Acl, Id, Xid};

const PERSISTENT: CreateKind = CreateKind::Plain { ephemeral: false };
const EPHEMERAL: CreateKind = CreateKind::Plain2 { ephemeral: true };

fn tree() -> Tree {
    Tree::new(TreeConfig {
        hash_seed: 3,
        extended_types: true,
        emulate_353_ttl: false,
        digest: true,
    })
}

fn acl(name: &'static str) -> Vec<Acl> {
    vec![Acl {
        perms: 31,
        id: Id::new("digest", name),
    }]
}

fn create(path: &str, kind: CreateKind) -> Txn<'_> {
    Txn::Create(CreateTxn {
        path: path.into(),
        data: Some(b"data".as_slice().into()),
        acl: acl("first"),
        kind,
        parent_cversion: -1,
    })
}

fn delete(path: &'static str) -> Txn<'static> {
    Txn::Delete(DeleteTxn {
        path: path.into(),
        container: false,
    })
}

fn set_data(path: &'static str, data: &'static [u8], version: i32) -> Txn<'static> {
    Txn::SetData(SetDataTxn {
        path: path.into(),
        data: Some(data.into()),
        version,
        reconfig: false,
    })
}

fn set_acl(path: &'static str, name: &'static str, version: i32) -> Txn<'static> {
    Txn::SetAcl(SetAclTxn {
        path: path.into(),
        acl: acl(name),
        version,
    })
}

fn header_of(zxid: i64, session: i64, txn: &Txn) -> TxnHeader {
    TxnHeader {
        session: SessionId(session),
        cxid: Xid(1),
        zxid: Zxid(zxid),
        time: 1000 + zxid,
        op: txn.op().wire(),
    }
}

fn apply(tree: &mut Tree, zxid: i64, session: i64, txn: &Txn) -> (Applied, Vec<String>) {
    let header = header_of(zxid, session, txn);
    let mut told = Vec::new();
    let applied = tree.apply(&header, txn, &mut |change| {
        let of = |list: &[Acl]| list.first().map(|acl| acl.id.id.clone().into_owned());
        let (own, parent) = (of(change.acl), of(change.parent_acl));
        let (own, parent) = (own.unwrap_or_default(), parent.unwrap_or_default());
        told.push(alloc::format!(
            "{:?} {} {own} {parent}",
            change.kind,
            change.path
        ));
    });
    (applied, told)
}

/// Applies the transactions with ascending zxids from 1.
fn apply_all(tree: &mut Tree, txns: &[Txn]) -> Vec<(Applied, Vec<String>)> {
    let all = txns.iter().zip(1..);
    all.map(|(txn, zxid)| apply(tree, zxid, 5, txn)).collect()
}

#[test]
fn changes_carry_the_access_control_lists() {
    let mut tree = tree();
    let results = apply_all(
        &mut tree,
        &[
            create("/a", PERSISTENT),
            set_acl("/a", "second", 1),
            create("/a/b", PERSISTENT),
            set_data("/a/b", b"x", 1),
            delete("/a/b"),
            set_data("/", b"x", 1),
            delete("/a/b"),
            set_data("/a/b", b"y", 2),
        ],
    );
    let told: Vec<&str> = results
        .iter()
        .flat_map(|(_, told)| told)
        .map(|told| &**told)
        .collect();
    assert_eq!(
        told,
        [
            "Created /a first anyone",
            "Created /a/b first second",
            "DataChanged /a/b first second",
            "Deleted /a/b first second",
            "DataChanged / anyone anyone",
        ]
    );
}

#[test]
fn results_have_the_stat_or_the_error() {
    let mut tree = tree();
    let stat = |czxid, mzxid, version, aversion, cversion, num_children, pzxid| Stat {
        czxid: Zxid(czxid),
        mzxid: Zxid(mzxid),
        ctime: 1000 + czxid,
        mtime: 1000 + mzxid,
        version,
        cversion,
        aversion,
        ephemeral_owner: SessionId::NONE,
        data_length: 4,
        num_children,
        pzxid: Zxid(pzxid),
    };
    let owned = Stat {
        ephemeral_owner: SessionId(5),
        ..stat(2, 2, 0, 0, 0, 0, 2)
    };
    let no_node = Applied::Error(ErrorCode::NoNode as i32);
    let check = Txn::Check(CheckTxn {
        path: "/a".into(),
        version: 1,
    });
    let table = [
        (
            create("/a", PERSISTENT),
            Applied::Stat(stat(1, 1, 0, 0, 0, 0, 1)),
        ),
        (create("/a/e", EPHEMERAL), Applied::Stat(owned)),
        (
            create("/a/c", CreateKind::Container),
            Applied::Stat(stat(3, 3, 0, 0, 0, 0, 3)),
        ),
        (
            create("/a/t", CreateKind::Ttl(9)),
            Applied::Stat(stat(4, 4, 0, 0, 0, 0, 4)),
        ),
        (
            create("/a/u", CreateKind::Ttl(0)),
            Applied::Error(ErrorCode::BadArguments as i32),
        ),
        (
            set_data("/a", b"abcd", 7),
            Applied::Stat(stat(1, 6, 7, 0, 3, 3, 4)),
        ),
        (
            set_acl("/a", "second", 3),
            Applied::Stat(stat(1, 6, 7, 3, 3, 3, 4)),
        ),
        (delete("/a/c"), Applied::Done),
        (
            set_acl("/a", "third", 4),
            Applied::Stat(stat(1, 6, 7, 4, 4, 2, 8)),
        ),
        (delete("/a/c"), no_node.clone()),
        (delete("/x/y"), no_node.clone()),
        (create("/x/y", PERSISTENT), no_node.clone()),
        (set_data("/x", b"", 1), no_node.clone()),
        (set_acl("/x", "a", 1), no_node),
        (
            create("/a", PERSISTENT),
            Applied::Error(ErrorCode::NodeExists as i32),
        ),
        (delete("/"), Applied::Error(ErrorCode::BadArguments as i32)),
        (
            create("a", PERSISTENT),
            Applied::Error(ErrorCode::BadArguments as i32),
        ),
        (check, Applied::Done),
        (Txn::Error(-4711), Applied::Error(-4711)),
        (Txn::CreateSession(30), Applied::Done),
    ];
    for ((txn, expected), zxid) in table.into_iter().zip(1..) {
        assert_eq!(apply(&mut tree, zxid, 5, &txn).0, expected, "{txn:?}");
        assert_eq!(tree.last_zxid(), Zxid(zxid));
    }
}

#[test]
fn a_multi_is_applied_whole_or_not_at_all() {
    let mut tree = tree();
    let failed = Txn::Multi(vec![
        create("/a", PERSISTENT),
        Txn::Error(-101),
        delete("/a"),
        Txn::Error(-2),
    ]);
    let (applied, told) = apply(&mut tree, 1, 5, &failed);
    let error = |error| AppliedOp { error, stat: None };
    assert_eq!(
        applied,
        Applied::Multi(vec![error(0), error(-101), error(-2), error(-2)])
    );
    assert!(told.is_empty() && tree.get("/a").is_none());

    let good = Txn::Multi(vec![
        create("/a", PERSISTENT),
        create("/a/b", PERSISTENT),
        set_data("/a", b"", 1),
        delete("/a/b"),
    ]);
    let (applied, told) = apply(&mut tree, 2, 5, &good);
    let Applied::Multi(results) = applied else {
        panic!("{applied:?}");
    };
    let versions: Vec<_> = results
        .iter()
        .map(|op| op.stat.map(|s| (s.version, s.cversion)))
        .collect();
    assert_eq!(versions, [Some((0, 0)), Some((0, 0)), Some((1, 1)), None]);
    assert_eq!(told.len(), 4);
    let stat = tree.get("/a").unwrap().stat();
    assert_eq!((stat.cversion, stat.pzxid), (2, Zxid(2)));
}

#[test]
fn closing_a_session_deletes_the_listed_znodes_first() {
    for listed in [None, Some(vec!["/c".into(), "/gone".into(), "/a".into()])] {
        let mut tree = tree();
        let all = [
            Txn::CreateSession(30_000),
            create("/a", EPHEMERAL),
            create("/b", EPHEMERAL),
            create("/c", EPHEMERAL),
            create("/d", PERSISTENT),
        ];
        apply_all(&mut tree, &all);
        assert_eq!(tree.sessions().timeout(SessionId(5)), Some(30_000));
        assert_eq!(tree.ephemerals_count(), 3);
        assert_eq!(tree.all_ephemeral_paths_len(), 6);
        let order = match listed {
            None => ["/a", "/b", "/c"],
            Some(_) => ["/c", "/a", "/b"],
        };
        let (applied, told) = apply(&mut tree, 9, 5, &Txn::CloseSession(listed));
        assert_eq!(applied, Applied::Done);
        assert_eq!(
            told,
            order.map(|path| alloc::format!("Deleted {path} first anyone"))
        );
        assert!(tree.sessions().is_empty() && tree.ephemeral_owners().next().is_none());
        assert_eq!(tree.get("/").unwrap().persisted().pzxid, Zxid(9));
        assert!(tree.get("/d").is_some());
    }
}

#[test]
fn kinds_are_registered_as_configured() {
    let ttl = create("/t", CreateKind::Ttl(9));
    for (extended_types, expected) in [
        (true, EphemeralType::Ttl(9)),
        (
            false,
            EphemeralType::Ephemeral(SessionId(-0x00ff_ffff_ffff_fff7)),
        ),
    ] {
        let mut tree = Tree::new(TreeConfig {
            extended_types,
            ..tree().config().clone()
        });
        apply_all(
            &mut tree,
            &[ttl.clone(), create("/c", CreateKind::Container)],
        );
        assert_eq!(tree.get("/t").unwrap().kind(), expected);
        assert_eq!(tree.ttl_znodes(0).count(), usize::from(extended_types));
        assert_eq!(tree.containers(0).next().unwrap().path(), "/c");
        assert_eq!(tree.disabled_ttl_znodes(), usize::from(!extended_types));
        let ephemeral = create("/e", CreateKind::Plain { ephemeral: true });
        apply(&mut tree, 9, 77, &ephemeral);
        let dropped = tree.drop_orphan_ephemerals();
        let orphan = OrphanEphemeral {
            path: "/e".into(),
            session: SessionId(77),
        };
        assert_eq!(dropped, [orphan]);
        assert!(tree.get("/t").is_some() && tree.get("/e").is_none());
    }
}

#[test]
fn older_transactions_leave_later_znodes_alone() {
    let mut tree = tree();
    apply(&mut tree, 5, 5, &create("/a", PERSISTENT));
    apply(&mut tree, 6, 5, &create("/a/b", PERSISTENT));
    let before = tree.digest();
    for (txn, error) in [
        (delete("/a"), ErrorCode::NoNode),
        (set_data("/a", b"old", 3), ErrorCode::NoNode),
        (set_acl("/a", "old", 3), ErrorCode::NoNode),
        (create("/a/c", PERSISTENT), ErrorCode::NoNode),
        (delete("/a/b"), ErrorCode::NoNode),
        (create("/a", PERSISTENT), ErrorCode::NodeExists),
    ] {
        let (applied, told) = apply(&mut tree, 4, 5, &txn);
        assert_eq!(applied, Applied::Error(error as i32), "{txn:?}");
        assert!(told.is_empty());
    }
    // Only the root is older than the transaction. The create does not change it, since it already
    // counted a later one.
    assert_eq!(tree.get("/a").unwrap().acl(), acl("first"));
    assert_eq!(tree.get("/").unwrap().persisted().cversion, 2);
    assert_ne!(tree.digest(), before);
    assert_eq!(tree.last_zxid(), Zxid(6));
}

#[test]
fn quotas_that_a_change_exceeds_are_noted() {
    let mut tree = tree();
    let set_up = [
        create("/a", PERSISTENT),
        create("/zookeeper/quota/a", PERSISTENT),
        create("/zookeeper/quota/a/zookeeper_limits", PERSISTENT),
        create("/zookeeper/quota/a/zookeeper_stats", PERSISTENT),
    ];
    apply_all(&mut tree, &set_up);
    let limits = set_data(
        "/zookeeper/quota/a/zookeeper_limits",
        b"count=2,bytes=-1",
        1,
    );
    apply(&mut tree, 5, 5, &limits);
    apply(&mut tree, 6, 5, &create("/a/b", PERSISTENT));
    assert!(tree.take_exceeded_quotas().is_empty(), "two are allowed");
    apply(&mut tree, 7, 5, &create("/a/c", PERSISTENT));
    let exceeded = tree.take_exceeded_quotas();
    assert_eq!(
        exceeded.iter().map(|path| &**path).collect::<Vec<_>>(),
        ["/a"]
    );
    // A change that does not add to the limited amount is not reported.
    apply(&mut tree, 8, 5, &set_data("/a/c", b"long data", 1));
    apply(&mut tree, 9, 5, &delete("/a/b"));
    assert!(tree.take_exceeded_quotas().is_empty());
    // A multi is reported if any of its parts goes beyond the limit.
    let within = vec![delete("/a/c"), create("/a/c", PERSISTENT)];
    let beyond = vec![create("/a/d", PERSISTENT), delete("/a/d")];
    for (zxid, parts, exceeded) in [(10, within, 0), (11, beyond, 1)] {
        apply(&mut tree, zxid, 5, &Txn::Multi(parts));
        assert_eq!(tree.take_exceeded_quotas().len(), exceeded);
    }
}

#[test]
fn a_tree_is_cleared_once_everything_is_deleted() {
    let mut tree = tree();
    assert!(tree.is_cleared() && tree.is_untouched());
    for (zxid, txn, cleared) in [
        (1, create("/lock", EPHEMERAL), false),
        (2, delete("/lock"), true),
        (3, create(crate::TURNS, PERSISTENT), true),
        (4, create("/data", PERSISTENT), false),
        (5, delete("/data"), true),
        (6, delete(crate::TURNS), true),
        (7, create("/locks", CreateKind::Container), false),
        (8, delete("/locks"), true),
        (9, set_data("/", b"x", 1), false),
    ] {
        apply(&mut tree, zxid, 5, &txn);
        assert_eq!(tree.is_cleared(), cleared, "{txn:?}");
        assert!(!tree.is_untouched(), "{txn:?}");
    }
}

#[test]
fn usage_is_counted_below_a_quota() {
    let mut tree = tree();
    let quota = |tree: &Tree, path| {
        let quota = tree.quota(path)?;
        let usage = quota.usage.map(|usage| (usage.count, usage.bytes));
        Some((quota.path.to_owned(), quota.limits.count_hard, usage))
    };
    let set_up = [
        create("/a", PERSISTENT),
        create("/a/b", PERSISTENT),
        create("/zookeeper/quota/a", PERSISTENT),
        create("/zookeeper/quota/a/zookeeper_limits", PERSISTENT),
    ];
    apply_all(&mut tree, &set_up);
    let a = || "/a".to_string();
    assert_eq!(quota(&tree, "/a/x"), Some((a(), None, None)));
    let limits = b"count=9,bytes=9=;countHardLimit=7";
    apply(
        &mut tree,
        5,
        5,
        &set_data("/zookeeper/quota/a/zookeeper_limits", limits, 1),
    );
    let (replied, _) = apply(
        &mut tree,
        6,
        5,
        &create("/zookeeper/quota/a/zookeeper_stats", PERSISTENT),
    );
    let Applied::Stat(stat) = replied else {
        panic!("{replied:?}");
    };
    assert_eq!(stat.data_length, 4);
    assert_eq!(quota(&tree, "/a/x"), Some((a(), Some(7), Some((2, 8)))));
    apply(&mut tree, 7, 5, &create("/a/b/c", PERSISTENT));
    apply(&mut tree, 8, 5, &set_data("/a", b"", 1));
    assert_eq!(quota(&tree, "/a"), Some((a(), Some(7), Some((3, 8)))));
    let usage = tree.get("/zookeeper/quota/a/zookeeper_stats").unwrap();
    assert_eq!(usage.data(), Some(&b"count=3,bytes=8"[..]));
    assert_eq!((usage.stat().version, usage.stat().mzxid), (0, Zxid(6)));
    apply(&mut tree, 9, 5, &delete("/a/b/c"));
    assert_eq!(quota(&tree, "/a/b"), Some((a(), Some(7), Some((2, 4)))));
    assert_eq!((quota(&tree, "/"), quota(&tree, "/ab")), (None, None));
    apply(
        &mut tree,
        10,
        5,
        &delete("/zookeeper/quota/a/zookeeper_limits"),
    );
    assert_eq!(quota(&tree, "/a"), None);
    assert_eq!(tree.quotas().count(), 0);
}

/// Everything that a client can read at a path.
fn seen(tree: &Tree, path: &str) -> Option<(Stat, Vec<u8>, Vec<String>)> {
    let znode = tree.get(path)?;
    let data = znode.data().unwrap_or_default().to_vec();
    let mut names: Vec<String> = znode.children().map(String::from).collect();
    names.sort_unstable();
    Some((znode.stat(), data, names))
}

#[test]
fn a_long_multi_with_a_new_access_control_list_is_applied_in_slices() {
    let mut tree = tree();
    let before = Txn::Multi(["/a", "/b", "/c"].map(|it| create(it, PERSISTENT)).into());
    apply(&mut tree, 5, 5, &before);
    let mut parts = vec![set_acl("/a", "new", 1)];
    parts.extend((1..100).map(|version| set_data("/b", b"new", version)));
    let txn = Txn::Multi(parts);
    let (header, mut progress) = (header_of(6, 5, &txn), Progress::default());
    let mut slice = |tree: &mut Tree, most| {
        let applied = tree.apply_slice(&header, &txn, &mut progress, most, &mut |_| {});
        (applied.is_some(), progress.may_pause())
    };
    let untouched = |tree: &Tree| ["/a", "/a/x", "/c"].map(|it| tree.is_untouched_at(it));
    assert_eq!(slice(&mut tree, 1), (false, true));
    assert_eq!(untouched(&tree), [false, false, true]);
    assert_eq!(slice(&mut tree, 100), (true, true));
    assert_eq!(untouched(&tree), [false, false, true]);
    tree.finish(&header);
    let next = Txn::Multi(vec![set_data("/b", b"", 100), set_data("/b", b"", 101)]);
    let (header, mut progress) = (header_of(7, 5, &next), Progress::default());
    tree.apply_slice(&header, &next, &mut progress, 1, &mut |_| {});
    assert_eq!(untouched(&tree), [true; 3]);
}

#[test]
fn a_half_applied_transaction_tells_what_it_has_left_alone() {
    let mut tree = tree();
    let before = Txn::Multi(vec![
        create("/a", PERSISTENT),
        create("/a/b", PERSISTENT),
        create("/a/b/c", PERSISTENT),
        create("/d", PERSISTENT),
        create("/d/e", EPHEMERAL),
        create("/f", PERSISTENT),
        create("/g", PERSISTENT),
    ]);
    apply(&mut tree, 5, 5, &before);
    let paths = [
        "/", "/a", "/a/b", "/a/b/c", "/a/b/c/x", "/d", "/d/e", "/d/n", "/f", "/f/x", "/g", "/none",
    ];
    let old: Vec<_> = paths.iter().map(|path| seen(&tree, path)).collect();
    let txn = Txn::Multi(vec![
        create("/d/n", PERSISTENT),
        set_data("/f", b"new", 1),
        delete("/a/b/c"),
        delete("/a/b"),
        delete("/d/n"),
        create("/f/x", PERSISTENT),
        delete("/d/e"),
        create("/a/b", PERSISTENT),
    ]);
    let header = header_of(6, 5, &txn);
    let mut progress = Progress::default();
    let mut slices = 0;
    while tree
        .apply_slice(&header, &txn, &mut progress, 1, &mut |_| {})
        .is_none()
    {
        assert!(tree.is_half_applied());
        assert_eq!(tree.last_zxid(), Zxid(5));
        slices += 1;
        let mut touched = 0;
        for (path, old) in paths.iter().zip(&old) {
            match tree.is_untouched_at(path) {
                true => assert_eq!(&seen(&tree, path), old, "{path} after {slices} parts"),
                false => touched += 1,
            }
        }
        assert!((1..paths.len()).contains(&touched));
        assert!(!tree.is_untouched_at("/zookeeper/quota/a/zookeeper_stats"));
        assert!(!tree.is_untouched_at(&"/x".repeat(500_000)));
    }
    tree.finish(&header);
    assert_eq!(slices, 7);
    assert!(paths.iter().all(|path| tree.is_untouched_at(path)));
    assert_eq!(tree.last_zxid(), Zxid(6));
}

#[test]
fn a_slice_deletes_few_znodes_with_very_long_paths() {
    let mut tree = tree();
    let paths =
        ["a", "b", "c", "d"].map(|letter| alloc::format!("/{}", letter.repeat(UNLISTED / 2)));
    let mut all = vec![Txn::CreateSession(30_000)];
    all.extend(paths.iter().map(|path| create(path, EPHEMERAL)));
    apply_all(&mut tree, &all);
    let txn = Txn::CloseSession(None);
    let header = header_of(9, 5, &txn);
    let mut progress = Progress::default();
    for (left, result) in [(2, None), (0, Some(Applied::Done))] {
        let applied = tree.apply_slice(&header, &txn, &mut progress, 100, &mut |_| {});
        assert_eq!((tree.ephemerals_count(), applied), (left, result));
        let paths_len = tree.ephemeral_paths_len(SessionId(5));
        assert_eq!(tree.all_ephemeral_paths_len(), paths_len);
    }
}

#[test]
fn a_slice_frees_few_znodes_with_much_data() {
    static DATA: [u8; 1 << 20] = [0; 1 << 20];
    let paths = ["/0", "/1", "/2", "/3", "/4", "/5"];
    let listed = Txn::CloseSession(Some(paths.map(Cow::from).into()));
    let multi = Txn::Multi(paths.map(delete).into());
    for txn in [multi, listed, Txn::CloseSession(None)] {
        let mut tree = tree();
        let creates = paths.map(|path| create(path, EPHEMERAL));
        let sets = paths.map(|path| set_data(path, &DATA, 1));
        apply_all(&mut tree, &[creates, sets].concat());
        let (header, mut progress) = (header_of(99, 5, &txn), Progress::default());
        tree.apply_slice(&header, &txn, &mut progress, 100, &mut |_| {});
        assert_eq!(tree.ephemerals_count(), 4);
        let rest = tree.apply_slice(&header, &txn, &mut progress, usize::MAX, &mut |_| {});
        assert!(rest.is_some());
    }
}

#[test]
fn all_znodes_of_a_closed_session_are_deleted_in_slices() {
    for (listed, most) in [(0, 1), (3, 1), (3, 2), (5, 2), (7, 4), (7, 7)] {
        let mut tree = tree();
        let paths = ["/0", "/1", "/2", "/3", "/4", "/5", "/6"];
        let mut all = vec![Txn::CreateSession(30_000)];
        all.extend(paths.iter().map(|path| create(path, EPHEMERAL)));
        apply_all(&mut tree, &all);
        let listed = paths[..listed].iter().map(|path| (*path).into());
        let txn = Txn::CloseSession(Some(listed.collect()));
        let header = header_of(9, 5, &txn);
        let mut progress = Progress::default();
        let mut deleted = Vec::new();
        let mut is_over = false;
        while !is_over {
            let before = deleted.len();
            let mut note = |change: Change<'_>| deleted.push(String::from(change.path));
            let applied = tree.apply_slice(&header, &txn, &mut progress, most, &mut note);
            assert!(deleted.len() <= before + most);
            assert!(deleted.iter().all(|path| !tree.is_untouched_at(path)));
            is_over = applied.is_some();
            assert_eq!(tree.sessions().is_empty(), is_over);
        }
        assert_eq!(deleted, paths);
    }
}

#[test]
fn a_closed_session_keeps_no_znode_if_its_list_names_others_instead() {
    let mut tree = tree();
    apply_all(&mut tree, &["/a", "/b"].map(|it| create(it, EPHEMERAL)));
    apply(&mut tree, 3, 6, &create("/other", EPHEMERAL));
    let txn = Txn::CloseSession(Some(vec!["/other".into(), "/b".into(), "/none".into()]));
    apply(&mut tree, 4, 5, &txn);
    assert_eq!(tree.get("/").unwrap().child_count(), 1);
    assert_eq!(tree.ephemeral_owners().count(), 0);
    assert_eq!(
        (tree.ephemerals_count(), tree.all_ephemeral_paths_len()),
        (0, 0)
    );
}

#[test]
fn a_full_slice_ends_after_each_part_unless_an_access_control_list_changes() {
    let paths = ["/a", "/b", "/c"];
    let deletes = paths.map(delete).to_vec();
    let with_list = [vec![set_acl("/a", "other", 1)], deletes.clone()].concat();
    for (txn, expected) in [
        (Txn::Multi(deletes), &[2, 1, 0][..]),
        (
            Txn::CloseSession(Some(paths.map(Into::into).into())),
            &[2, 1, 0],
        ),
        (Txn::CloseSession(None), &[2, 1, 0]),
        (Txn::Multi(with_list), &[0]),
    ] {
        let mut tree = tree();
        let mut all = vec![Txn::CreateSession(30_000)];
        all.extend(paths.map(|path| create(path, EPHEMERAL)));
        apply_all(&mut tree, &all);
        let header = header_of(9, 5, &txn);
        let mut progress = Progress::default();
        for &left in expected {
            let applied =
                tree.apply_slice_until(&header, &txn, &mut progress, 100, &|| true, &mut |_| {});
            assert_eq!(
                (tree.ephemerals_count(), applied.is_some()),
                (left, left == 0)
            );
        }
    }
}
