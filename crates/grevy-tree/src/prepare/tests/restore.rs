//! Tests of restores: the tree becomes as in the backup, whatever else happens meanwhile.

use super::random::steps;
use super::*;
use crate::loader::Loader;
use crate::prepare::Changes;
use crate::restore::{Backup, Comparison};
use core::cell::{Ref, RefCell};
use proptest::prelude::*;

/// Copies a tree by way of a snapshot.
fn copy(tree: &mut Tree) -> Tree {
    let mut body = Vec::new();
    tree.start_snapshot();
    while tree.snapshot_slice(100, &mut body) {}
    let mut loader = Loader::new(tree.config().clone(), tree.last_zxid());
    loader.feed(&body).unwrap();
    loader.finish().unwrap()
}

/// The context of a restore.
fn context(config: &PrepareConfig, zxid: Zxid, time: i64) -> Context<'_> {
    Context {
        config,
        session: SessionId::NONE,
        cxid: Xid(0),
        zxid,
        time,
        ids: &[],
        session_state: Ok(()),
        ephemeral_state: Ok(()),
        reconfigure: None,
    }
}

/// Rehearses a restore, and calls `between` before each look at the tree. Returns the transaction as text.
fn rehearse(
    leader: &RefCell<Leader>,
    backup: &Backup,
    mut between: impl FnMut(&mut Leader),
) -> (String, Changes) {
    let mut comparison = leader.borrow_mut().pending.compare();
    while comparison.advance(&leader.borrow().tree, backup, 3) {}
    let config = leader.borrow().config.clone();
    let context = context(&config, leader.borrow().zxid.next(), TIME);
    let (prepared, changes) = comparison.rehearse(backup, &context, || {
        between(&mut leader.borrow_mut());
        Ref::map(leader.borrow(), |leader| &leader.tree)
    });
    (describe(&prepared.txn), changes)
}

impl Leader {
    /// Proposes the restore of a backup, and returns the transaction as text.
    fn restore(&mut self, backup: &Backup, mut comparison: Comparison) -> (String, Changes) {
        while comparison.advance(&self.tree, backup, 3) {}
        self.zxid = self.zxid.next();
        let context = context(&self.config, self.zxid, self.time);
        let (tree, pending) = (&self.tree, &mut self.pending);
        let restored = pending.restore(tree, backup, comparison, &context, |_, _| true);
        let (prepared, changes) = restored.unwrap();
        let text = describe(&prepared.txn);
        let header = context.header(&prepared.txn);
        self.proposed.push_back((header, prepared.into_owned()));
        (text, changes)
    }

    /// Makes these requests, separated by `; `, and applies them.
    fn run(&mut self, requests: &str) {
        for request in requests.split("; ").filter(|text| !text.is_empty()) {
            let txn = self.propose(request);
            assert!(!txn.contains("error"), "{request}: {txn}");
            self.apply_all();
        }
    }
}

/// Makes a backup after `before`, and restores its subtree `top` after `since`.
#[track_caller]
fn check(before: &str, since: &str, top: &str, expected: &str) {
    let mut leader = Leader::new();
    leader.run(before);
    let backup = Backup::new(copy(&mut leader.tree), top).unwrap();
    leader.run(since);
    let comparison = leader.pending.compare();
    let (txn, _) = leader.restore(&backup, comparison);
    assert_eq!(txn, expected, "{before} | {since} | {top}");
    leader.apply_all();
    let comparison = leader.pending.compare();
    assert_eq!(leader.restore(&backup, comparison).0, "[]", "once more");
}

#[test]
fn znodes_become_as_in_the_backup() {
    let tree = "create /a data=x; create /a/b data=y; create /c";
    for (before, since, expected) in [
        (tree, "", "[]"),
        (tree, "setData /a data=z", "[set /a 2]"),
        (tree, "setData /a data=z; setData /a data=x", "[]"),
        (tree, "setACL /a acl=1:world:anyone", "[acl /a 2]"),
        (tree, "create /d; create /d/e", "[delete /d/e, delete /d]"),
        (
            tree,
            "delete /a/b; delete /a",
            "[create /a 3, create /a/b 1]",
        ),
        // The version of the data comes back.
        (
            "create /a data=x; setData /a data=y",
            "delete /a",
            "[create /a 2, set /a 1]",
        ),
        // Kinds come back, too.
        (
            "createContainer /a; createTTL /b ttl=5",
            "delete /a; delete /b; create /b",
            "[delete /b, container /a 4, ttl 5 /b 5]",
        ),
    ] {
        check(before, since, "/", expected);
    }
}

#[test]
fn a_comparison_tells_the_least_length_of_the_restore() {
    let mut leader = Leader::new();
    let data = "x".repeat(1000);
    leader.run(&format!("create /a data={data}; create /b data={data}"));
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    leader.run("delete /a; setACL /b acl=1:world:anyone; create /c");
    let mut comparison = leader.pending.compare();
    while comparison.advance(&leader.tree, &backup, 3) {}
    // The data of one znode, and three short parts.
    assert!((1000..1100).contains(&comparison.least_len()));
}

#[test]
fn a_shared_access_control_list_counts_for_each_znode_that_comes_back() {
    let mut leader = Leader::new();
    let entries: Vec<_> = (0..50)
        .map(|n| format!("31:digest:user{n:05}:secret"))
        .collect();
    for n in 0..10 {
        leader.run(&format!("create /n{n} acl={}", entries.join(",")));
    }
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    (0..10).for_each(|n| leader.run(&format!("delete /n{n}")));
    let mut comparison = leader.pending.compare();
    while comparison.advance(&leader.tree, &backup, 3) {}
    assert!((17_000..17_200).contains(&comparison.least_len()));
}

#[test]
fn large_znodes_are_compared_a_few_at_a_time() {
    let mut leader = Leader::new();
    let data = "x".repeat(200_000);
    (0..20).for_each(|n| leader.run(&format!("create /n{n} data={data}")));
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    let mut comparison = leader.pending.compare();
    let advance = || comparison.advance(&leader.tree, &backup, 1000);
    assert!(core::iter::repeat_with(advance).take(10).all(|more| more));
}

#[test]
fn a_rehearsal_gives_the_tree_back_after_a_few_znodes_or_a_few_large_ones() {
    for (count, len, least_looks) in [(640, 1, 40), (20, 200_000, 10)] {
        let mut leader = Leader::new();
        let data = "x".repeat(len);
        (0..count).for_each(|n| leader.run(&format!("create /n{n} data={data}")));
        let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
        (0..count).for_each(|n| leader.run(&format!("delete /n{n}")));
        let mut looks = 0;
        let (_, changes) = rehearse(&RefCell::new(leader), &backup, |_| looks += 1);
        assert_eq!(changes.created.count, count);
        assert!(looks >= least_looks, "{looks} looks at {count} znodes");
    }
}

#[test]
fn a_wide_and_deep_tree_comes_back_with_its_counters() {
    let mut leader = Leader::new();
    let parents = (0..40).map(|n| format!("/p{n}"));
    let family = |parent| [format!("{parent}/a"), format!("{parent}/a/b"), parent];
    let mut paths: Vec<_> = parents.flat_map(family).collect();
    paths.sort();
    for path in &paths {
        leader.run(&format!("create {path}; create {path}/x; delete {path}/x"));
    }
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    for path in paths.iter().rev() {
        leader.run(&format!("delete {path}"));
    }
    for path in &paths {
        leader.run(&format!("create /junk{}", &path[1..]));
    }
    let comparison = leader.pending.compare();
    let (_, changes) = leader.restore(&backup, comparison);
    assert_eq!((changes.created.count, changes.deleted.count), (120, 120));
    leader.apply_all();
    judge(&leader.tree, backup.tree()).unwrap();
}

#[test]
fn only_the_chosen_subtree_is_restored() {
    let before = "create /a; create /a/b data=x; create /ab";
    let since = "delete /a/b; delete /a; delete /ab; create /c";
    check(before, since, "/a/b", "[create /a 4, create /a/b 1]");
    check(before, since, "/a/", "[create /a 4, create /a/b 1]");
}

#[test]
fn sequence_numbers_never_fall() {
    let before = "create /q; create /q/n- flags=2; create /q/n- flags=2; delete /q/n-0000000000";
    // The queue was emptied, made anew, and is in use.
    check(
        before,
        "delete /q/n-0000000001",
        "/",
        "[create /q/n-0000000001 3]",
    );
    let anew = "delete /q/n-0000000001; delete /q; create /q";
    check(before, anew, "/", "[create /q/n-0000000001 2]");
    // Only a child can raise the counter.
    let all_gone = format!("{before}; delete /q/n-0000000001");
    // Znodes that were made anew as another kind go on counting, too.
    let since = "delete /c; create /c; create /c/d; create /c/e; delete /c/d; delete /c/e";
    let expected = "[delete /c, container /c 3, create /c/restored-counter 2, \
                    delete /c/restored-counter]";
    check("createContainer /c", since, "/", expected);
    let expected = "[create /q/restored-counter 2, delete /q/restored-counter]";
    check(&all_gone, "delete /q; create /q", "/", expected);
}

#[test]
fn znodes_of_sessions_stay_as_they_are() {
    let before = "create /a; create /a/old flags=1 s=2; create /b flags=1 s=3";
    check(before, "closeSession  s=2", "/", "[]");
    check(before, "delete /b", "/", "[]");
    check(before, "create /c; create /c/live flags=1", "/", "[]");
    let since = "create /c; create /c/d; create /c/live flags=1; setData /b data=x";
    check(before, since, "/", "[delete /c/d]");
    // A session has taken the place of a lasting znode.
    let before = "create /a; create /a/b; create /a/b/c";
    let since = "delete /a/b/c; delete /a/b; delete /a; create /a flags=1";
    check(before, since, "/", "[]");
}

#[test]
fn quotas_come_back_with_their_usage() {
    let before = "create /a data=xyz; create /zookeeper/quota/a; \
                  create /zookeeper/quota/a/zookeeper_limits data=count=5,bytes=9; \
                  create /zookeeper/quota/a/zookeeper_stats data=count=1,bytes=3";
    let since = "delete /zookeeper/quota/a/zookeeper_limits; \
                 delete /zookeeper/quota/a/zookeeper_stats; delete /zookeeper/quota/a; \
                 create /a/b data=xx";
    let expected = "[delete /a/b, create /zookeeper/quota/a 2, \
                    create /zookeeper/quota/a/zookeeper_limits 1, \
                    create /zookeeper/quota/a/zookeeper_stats 2]";
    check(before, since, "/", expected);
}

#[test]
fn a_znode_that_keeps_another_kind_because_of_its_children_is_named() {
    for child in ["create /a/b", "create /a/e flags=1"] {
        let mut leader = Leader::new();
        leader.run("create /a data=x; create /a/b");
        let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
        leader.run("delete /a/b; delete /a; createContainer /a");
        leader.run(child);
        let comparison = leader.pending.compare();
        let (_, changes) = leader.restore(&backup, comparison);
        assert_eq!(changes.kept.first, ["/a".into()], "{child}");
    }
}

#[test]
fn changes_are_counted_and_named() {
    let mut leader = Leader::new();
    leader.run("create /a; create /b; create /live");
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    leader.run("setData / data=x; delete /a; create /c; create /c/d flags=1; create /e");
    leader.run("delete /live; create /live flags=1; setACL /b acl=1:world:anyone");
    let comparison = leader.pending.compare();
    let (_, changes) = leader.restore(&backup, comparison);
    let Changes {
        created,
        deleted,
        data,
        acl,
        kept,
    } = changes;
    for (changed, expected) in [
        (created, &["/a"][..]),
        (deleted, &["/e"]),
        (data, &["/"]),
        (acl, &["/b"]),
        (kept, &["/c", "/live"]),
    ] {
        let first: Vec<&str> = changed.first.iter().map(|path| &**path).collect();
        assert_eq!(
            (changed.count, first.as_slice()),
            (expected.len(), expected)
        );
    }
}

#[test]
fn a_comparison_of_a_subtree_remembers_only_changes_above_and_in_the_subtree() {
    let mut leader = Leader::new();
    leader.run("create /a; create /a/b; create /a/b/c");
    let backup = Backup::new(copy(&mut leader.tree), "/a/b").unwrap();
    let mut comparison = leader.pending.compare_subtree("/a/b");
    while comparison.advance(&leader.tree, &backup, 100) {}
    leader.run("create /x; create /x/y; delete /a/b/c; delete /a/b; delete /a");
    let touched = &leader.pending.touched.as_ref().unwrap().paths;
    assert!(
        touched
            .iter()
            .map(|it| &**it)
            .eq(["", "/a", "/a/b", "/a/b/c"])
    );
    let (_, changes) = leader.restore(&backup, comparison);
    assert_eq!((changes.created.count, changes.deleted.count), (3, 0));
}

#[test]
fn a_later_comparison_ends_the_earlier() {
    let mut leader = Leader::new();
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    let earlier = leader.pending.compare();
    let later = leader.pending.compare();
    for (comparison, expected) in [(earlier, false), (later, true)] {
        let context = context(&leader.config, Zxid(0x1_0000_0001), TIME);
        let restored =
            leader
                .pending
                .restore(&leader.tree, &backup, comparison, &context, |_, _| true);
        assert_eq!(restored.is_ok(), expected);
    }
}

#[test]
fn a_backup_must_have_the_subtree() {
    let mut leader = Leader::new();
    leader.run("create /a flags=1");
    for (top, expected) in [("/", true), ("", true), ("/a", false), ("/b", false)] {
        let is_there = Backup::new(copy(&mut leader.tree), top).is_some();
        assert_eq!(is_there, expected, "{top}");
    }
}

/// Checks that the tree is as in the backup, but for znodes of sessions.
fn judge(tree: &Tree, backup: &Tree) -> Result<(), TestCaseError> {
    let is_ephemeral =
        |znode: &crate::Znode<'_>| matches!(znode.kind(), crate::EphemeralType::Ephemeral(_));
    let built_in = |path: &str| path.starts_with("/zookeeper");
    let ephemerals: Vec<String> = tree
        .znodes()
        .filter(is_ephemeral)
        .map(|z| z.path())
        .collect();
    let is_above = |path: &str| {
        let below = format!("{path}/");
        ephemerals.iter().any(|other| other.starts_with(&below))
    };
    for znode in tree.znodes() {
        let path = znode.path();
        let wanted = backup.get(&path).filter(|znode| !is_ephemeral(znode));
        let stays = is_ephemeral(&znode) || is_above(&path) || built_in(&path);
        prop_assert!(wanted.is_some() || stays, "{} must be gone", path);
    }
    for wanted in backup.znodes().filter(|znode| !is_ephemeral(znode)) {
        let path = wanted.path();
        if built_in(&path) {
            continue;
        }
        let znode = tree.get(&path);
        let is_taken = |taken: &String| path == *taken || path.starts_with(&format!("{taken}/"));
        if ephemerals.iter().any(is_taken) {
            continue;
        }
        let Some(znode) = znode else {
            return Err(TestCaseError::fail(format!("{path} is missing")));
        };
        prop_assert_eq!(znode.data(), wanted.data(), "{}", path);
        prop_assert_eq!(znode.acl(), wanted.acl(), "{}", path);
        prop_assert!(
            znode.kind() == wanted.kind() || znode.child_count() > 0,
            "{}",
            path
        );
        let (counter, least) = (znode.persisted().cversion, wanted.persisted().cversion);
        prop_assert!(
            counter >= least,
            "{} counts from {} instead of {}",
            path,
            counter,
            least
        );
    }
    Ok(())
}

/// Makes a backup of everything between two series of requests, which are all applied.
fn changed_since_backup(
    before: &[(String, usize)],
    since: &[(String, usize)],
) -> (RefCell<Leader>, Backup) {
    let mut leader = Leader::new();
    let run = |leader: &mut Leader, steps: &[(String, usize)]| {
        for (request, _) in steps {
            leader.propose(request);
        }
        leader.apply_all();
    };
    run(&mut leader, before);
    let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
    run(&mut leader, since);
    (RefCell::new(leader), backup)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Requests go on during the comparison, and some are not applied when the restore is decided.
    #[test]
    fn changes_during_the_comparison_are_restored_too(
        before in steps(),
        since in steps(),
        meanwhile in steps(),
    ) {
        let mut leader = Leader::new();
        for (request, _) in &before {
            leader.propose(request);
        }
        leader.apply_all();
        let backup = Backup::new(copy(&mut leader.tree), "/").unwrap();
        for (request, applies) in &since {
            leader.propose(request);
            for _ in 0..(*applies).min(leader.proposed.len()) {
                leader.apply_one();
            }
        }
        let mut comparison = leader.pending.compare();
        for (request, applies) in &meanwhile {
            comparison.advance(&leader.tree, &backup, 1);
            leader.propose(request);
            for _ in 0..(*applies).min(leader.proposed.len()) {
                leader.apply_one();
            }
        }
        leader.restore(&backup, comparison);
        leader.pending.check(&leader.tree);
        leader.apply_all();
        leader.pending.check(&leader.tree);
        judge(&leader.tree, backup.tree())?;
        let comparison = leader.pending.compare();
        prop_assert_eq!(leader.restore(&backup, comparison).0, "[]");
    }

    #[test]
    fn a_rehearsal_tells_what_the_restore_does(before in steps(), since in steps()) {
        let (leader, backup) = changed_since_backup(&before, &since);
        let rehearsed = rehearse(&leader, &backup, |_| {});
        let mut leader = leader.into_inner();
        let comparison = leader.pending.compare();
        prop_assert_eq!(rehearsed, leader.restore(&backup, comparison));
    }

    #[test]
    fn writes_during_a_rehearsal_are_decided_as_without_it(
        before in steps(),
        since in steps(),
        meanwhile in steps(),
    ) {
        let (leader, backup) = changed_since_backup(&before, &since);
        let mut twin = changed_since_backup(&before, &since).0.into_inner();
        let mut groups = meanwhile.chunks(20);
        rehearse(&leader, &backup, |leader| {
            for (request, _) in groups.next().unwrap_or_default() {
                assert_eq!(leader.propose(request), twin.propose(request));
            }
            leader.apply_all();
            twin.apply_all();
        });
        prop_assert_eq!(leader.borrow().tree.digest(), twin.tree.digest());
    }
}
