//! Tests changes near the size limit of requests, and beside other clients and lost connections.

use crate::test_server::{TestServer, finish_with};

/// Imports znodes without data.
fn create(server: &TestServer, paths: impl IntoIterator<Item = String>) {
    let line = |path| format!("{{\"path\":\"{path}\"}}\n");
    let file: String = paths.into_iter().map(line).collect();
    let (code, _, err) = finish_with(server.command(&["import"]), &file);
    assert_eq!(code, 0, "{err}");
}

/// Lists a znode and so many children, in the order of their names.
fn family(top: &str, children: usize) -> Vec<String> {
    let children = (0..children).map(|n| format!("{top}/{n:04}"));
    [top.to_owned()].into_iter().chain(children).collect()
}

#[test]
fn long_chroot_counts_towards_the_size_of_a_transaction() {
    let server = TestServer::new("trials-chroot");
    let chroot = format!("/{}", "c".repeat(10_000));
    server.ok(&["create", &chroot]);
    create(&server, family(&format!("{chroot}/a"), 120));
    let inside = format!("{}{chroot}", server.address);
    let run = |words: &[&str]| server.run(&[words, &["--server", &inside]].concat());
    let folder = server.directory.join("folder");
    std::fs::create_dir(&folder).unwrap();
    for n in 0..120 {
        std::fs::write(folder.join(n.to_string()), "x").unwrap();
    }
    let from = format!("{chroot}/a");
    let codes = [
        run(&["cp", "-r", "/a", "/copy"]).0,
        server
            .run(&["mirror", &from, "/mirror", "--to-server", &inside])
            .0,
        run(&["mv", "/a", "/moved"]).0,
        run(&["config", "apply", "/applied", folder.to_str().unwrap()]).0,
        run(&["rm", "-r", "/a"]).0,
    ];
    assert_eq!(codes, [0, 0, 4, 4, 0]);
    assert_eq!(run(&["ls"]).1, "copy\nmirror\n");
}

#[test]
fn deep_chain_is_imported_completely_or_not_at_all() {
    let server = TestServer::new("trials-deep");
    // The paths of these levels have 2.5 MB together.
    let level = |n: usize| format!("/e{}", format!("/{}", "a".repeat(2000)).repeat(n));
    let line = |path: String, perms: &str| {
        format!("{{\"path\":\"{path}\",\"acl\":[\"world:anyone:{perms}\"]}}\n")
    };
    for closed in 44..=50 {
        let perms = |n| if n == closed { "r" } else { "cdrwa" };
        let mut file: String = (0..=50).map(|n| line(level(n), perms(n))).collect();
        file.extend((0..50).map(|n| line(format!("{}/leaf", level(n)), "r")));
        let (code, _, err) = finish_with(server.command(&["import"]), &file);
        let expected = match closed {
            50 => (0, "e\nzookeeper\n"),
            _ => (5, "zookeeper\n"),
        };
        let end = &err[err.len().saturating_sub(200)..];
        assert_eq!((code, &*server.ok(&["ls"])), expected, "{closed}: {end}");
    }
    assert_eq!(server.ok(&["ls", &level(49)]).lines().count(), 2);
}

#[test]
fn largest_data_is_imported_and_one_more_byte_changes_nothing() {
    let server = TestServer::new("trials-large");
    // The transaction that creates this znode has 83 bytes besides the data.
    let most = 0xf_ffff - 83;
    for (bytes, expected) in [
        (most + 1, (8, "zookeeper\n")),
        (most, (0, "v\nzookeeper\n")),
    ] {
        let data = "x".repeat(bytes);
        let file = format!(
            "{{\"path\":\"/v\"}}\n{{\"path\":\"/v/app\"}}\n{{\"path\":\"/v/app/config\"}}\n\
             {{\"path\":\"/v/app/config/blob\",\"data\":\"{data}\"}}\n"
        );
        let (code, _, err) = finish_with(server.command(&["import"]), &file);
        assert_eq!((code, &*server.ok(&["ls"])), expected, "{err}");
    }
    assert_eq!(server.ok(&["get", "/v/app/config/blob"]).len(), most);
}
