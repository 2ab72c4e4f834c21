//! Tests that quotas stay with the subtrees that they limit.

use crate::test_server::{TestServer, finish, grevy};

#[test]
fn quotas_move_with_their_subtrees() {
    let server = TestServer::new("quota-move");
    server.ok(&["create", "/app/a/leaf", "12345", "--parents"]);
    server.ok(&["create", "/app/b", "--parents"]);
    server.ok(&["quota", "set", "/app/a", "--znodes-hard", "7"]);
    server.ok(&["quota", "set", "/app/b", "--bytes", "9"]);
    // One name sorts before /zookeeper, and one after it.
    for (from, to) in [("/app", "/zz"), ("/zz", "/new/app"), ("/new/app", "/app")] {
        let mv = ["mv", from, to, "--parents"];
        server.ok(&[&mv[..], &["--dry-run"]].concat());
        server.ok(&mv);
        let list = |name: &str| server.ok(&["quota", "list", &format!("{to}{name}")]);
        let a = "znodes             2             -             7";
        let b = "bytes              0             9             -";
        assert!(list("/a").contains(a), "{}", list("/a"));
        assert!(list("/b").contains(b), "{}", list("/b"));
        let left = server.ok(&["ls", "/zookeeper/quota"]);
        let top = to.split('/').nth(1).unwrap();
        assert_eq!(left, format!("{top}\n"));
    }
}

#[test]
fn quotas_are_not_moved_below_others() {
    let server = TestServer::new("quota-nested");
    for path in ["/a", "/b"] {
        server.ok(&["create", path]);
        server.ok(&["quota", "set", path, "--znodes", "7"]);
    }
    let (code, _, err) = server.run(&["mv", "/a", "/b/a"]);
    assert!(code == 4 && err.contains("but /b has one already"), "{err}");
    assert_eq!(server.run(&["stat", "/a"]).0, 0);
}

#[test]
fn half_a_quota_is_completed_by_the_next_attempt() {
    let server = TestServer::new("quota-half");
    server.ok(&["create", "/a"]);
    let set = ["quota", "set", "/a", "--znodes", "7"];
    server.ok(&set);
    let whole = server.ok(&["quota", "list", "/a"]);
    let stats = "/zookeeper/quota/a/zookeeper_stats";
    let deleted = finish(grevy(&[
        "zkcli",
        "-server",
        &server.address,
        "delete",
        stats,
    ]));
    assert_eq!(deleted.0, 0);
    server.ok(&set);
    assert_eq!(server.ok(&["quota", "list", "/a"]), whole);
}
