//! Tests commands with arguments that do not fit what the servers have.

use crate::test_server::{PATIENCE, TestServer, directory, finish, grevy};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

#[test]
fn dry_runs_fail_as_the_real_commands_do() {
    let server = TestServer::new("mistakes-dry");
    server.ok(&["create", "/a", "x"]);
    for (arguments, expected) in [
        (&["set", "/a", "y", "--version", "9"][..], 4),
        (&["rm", "/a", "--version", "9"], 4),
        (&["setAcl", "/a", "world:anyone:r", "--version", "9"], 4),
        (&["setAcl", "/none", "world:anyone:r"], 3),
        (&["rm", "/none"], 3),
    ] {
        let dry = server.run(&[arguments, &["--dry-run"]].concat());
        assert_eq!(dry, server.run(arguments), "{arguments:?}");
        assert_eq!(dry.0, expected, "{arguments:?}: {}", dry.2);
    }
}

#[test]
fn a_chroot_hides_no_mirror_into_the_original() {
    let server = TestServer::new("mistakes-chroot");
    server.ok(&["create", "/app/a/b", "x", "--parents"]);
    server.ok(&["create", "/other"]);
    let mirror = |to: &str| {
        let [from, to] = ["/app", to].map(|root| format!("{}{root}", server.address));
        let arguments = ["mirror", "/", "--delete", "-s", &from, "--to-server", &to];
        crate::test_server::finish(crate::test_server::grevy(&arguments))
    };
    for (to, expected) in [("/", "would be deleted"), ("/app/a", "into itself")] {
        let (code, _, err) = mirror(to);
        assert!(code == 2 && err.contains(expected), "{to}: {err}");
    }
    assert_eq!(mirror("/other").0, 0);
    assert_eq!(server.ok(&["get", "/other/a/b"]), "x");
}

#[test]
fn deleteall_of_the_root_deletes_nothing() {
    let server = TestServer::new("mistakes-deleteall");
    server.ok(&["create", "/a/b/c", "x", "--parents"]);
    let arguments = [
        "zkcli",
        "-server",
        &server.address,
        "deleteall",
        "/",
        "-b",
        "1",
    ];
    let (code, ..) = crate::test_server::finish(crate::test_server::grevy(&arguments));
    assert_eq!((code, server.ok(&["get", "/a/b/c"]).as_str()), (1, "x"));
}

#[test]
fn a_copy_does_not_overwrite_its_original() {
    let server = TestServer::new("mistakes-copy");
    server.ok(&["create", "/a/b", "x", "--parents"]);
    let copy = ["cp", "-r", "/a/b", "/a", "--existing", "overwrite"];
    server.ok(&copy);
    server.ok(&["create", "/a/b/b", "inner"]);
    let (code, _, err) = server.run(&copy);
    assert!(code == 2 && err.contains("overwritten by /a/b/b"), "{err}");
    assert_eq!(server.ok(&["get", "/a/b"]), "x");
}

#[test]
fn logs_are_not_purged_by_the_snapshots_of_another_server() {
    let used = |name: &str, is_apart: bool| {
        let directory = directory(name);
        let log = directory.join(if is_apart { "log" } else { "data" });
        let server = TestServer::start(directory, &format!("dataLogDir={}\n", log.display()));
        server.ok(&["create", "/a"]);
        [log, server.stop().join("data")]
    };
    let purge = |log: &Path, data: &Path| {
        let [log, data] = [log, data].map(|dir| dir.to_str().unwrap());
        finish(grevy(&["purge", log, data, "-n", "3"]))
    };
    let [log, data] = used("mistakes-own-logs", true);
    assert_eq!(purge(&log.join("../log"), &data).0, 0);
    assert_eq!(purge(&data, &data).0, 0);
    for is_apart in [true, false] {
        let [its_log, other] = used("mistakes-other-logs", is_apart);
        let (code, _, err) = purge(&log, &other.join("../data"));
        assert!(
            code == 1 && err.contains(its_log.to_str().unwrap()),
            "{err}"
        );
    }
}

#[test]
fn an_original_is_not_mirrored_into_itself() {
    let server = TestServer::new("mistakes-mirror");
    server.ok(&["create", "/a/b", "x", "--parents"]);
    let to = ["--to-server", &server.address];
    for (arguments, expected) in [
        (
            &["mirror", "/a", "/a/copy"][..],
            "/a would be copied into itself",
        ),
        (
            &["mirror", "/a/b", "/a", "--delete"],
            "/a/b would be deleted",
        ),
    ] {
        let (code, _, err) = server.run(&[arguments, &to].concat());
        assert!(code == 2 && err.contains(expected), "{err}");
    }
    server.ok(&[&["mirror", "/a/b", "/a"][..], &to].concat());
    assert_eq!(server.ok(&["get", "/a"]), "x");
    server.ok(&["create", "/a/b/b", "inner"]);
    let (code, _, err) = server.run(&[&["mirror", "/a/b", "/a"][..], &to].concat());
    assert!(code == 2 && err.contains("overwritten by /a/b/b"), "{err}");
    assert_eq!(server.ok(&["get", "/a/b"]), "x");
}

#[test]
fn a_copy_names_the_users_znode_zookeeper_that_it_leaves_out() {
    let server = TestServer::new("mistakes-namesake");
    server.ok(&["create", "/c/zookeeper/hosts", "x", "--parents"]);
    let export = |root: &str, path: &str| {
        let at = format!("{}{root}", server.address);
        crate::test_server::finish(crate::test_server::grevy(&["export", path, "-s", &at]))
    };
    let (code, _, err) = export("/c", "/");
    assert!(code == 0 && err.contains("/zookeeper: left out"), "{err}");
    assert!(export("/c", "/zookeeper").1.contains("/zookeeper/hosts"));
    assert_eq!(export("", "/").2, "");
    server.ok(&["setAcl", "/zookeeper", "world:anyone:a"]);
    assert_eq!(
        export("", "/").0,
        0,
        "the servers' own znode may be protected"
    );
}

#[test]
fn quotas_that_are_exceeded_already_are_reported() {
    let server = TestServer::start(directory("mistakes-quota"), "enforceQuota=true\n");
    server.ok(&["create", "/a/b", "x", "--parents"]);
    let (code, _, err) = server.run(&["quota", "set", "/a", "--znodes-hard", "1"]);
    let expected = "/a has 2 znodes already, more than the hard limit of 1";
    assert!(code == 0 && err.contains(expected), "{err}");
    let (code, _, err) = server.run(&["create", "/a/c"]);
    assert!(code == 8 && err.contains("a quota forbids this"), "{err}");
    let (code, _, err) = server.run(&["rm", "/zookeeper"]);
    assert!(code == 8 && err.contains("belongs to the servers"), "{err}");
}

#[test]
fn unseen_changes_are_not_applied() {
    let server = TestServer::new("mistakes-pipe");
    let folder = server.directory.join("local");
    fs::create_dir(&folder).unwrap();
    for n in 0..9000 {
        fs::write(folder.join(format!("{n:020}")), "").unwrap();
    }
    let grevy = env!("CARGO_BIN_EXE_grevy");
    let script = format!("{grevy} config apply /a {} | head -1", folder.display());
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &script])
        .env("GREVY_SERVER", &server.address);
    shell.stdin(Stdio::null());
    let (_, out, err) = finish(shell);
    assert_eq!(out, "+ /a\n");
    assert!(err.contains("so nothing was changed"), "{err}");
    assert_eq!(server.run(&["stat", "/a"]).0, 3);
}

#[test]
fn files_to_purge_are_shown_first() {
    let lines = "snapCount=4\nautopurge.snapRetainCount=100\n";
    let server = TestServer::start(directory("mistakes-purge"), lines);
    let names = || {
        let files = fs::read_dir(server.data().join("version-2")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        names.collect::<BTreeSet<_>>()
    };
    let end = Instant::now() + PATIENCE;
    while names()
        .iter()
        .filter(|name| name.starts_with("snapshot."))
        .count()
        < 5
    {
        assert!(Instant::now() < end, "there are too few snapshots");
        server.ok(&["create", "/n-", "--sequential"]);
    }
    let data = server.stop().join("data");
    let purge = |more: &[&str]| {
        let all = [&["purge", data.to_str().unwrap(), "-n", "3"], more].concat();
        let (code, out, err) = finish(grevy(&all));
        assert_eq!((code, err.as_str()), (0, ""));
        let files = out
            .lines()
            .map(|line| line.rsplit('\t').next().unwrap().to_owned());
        files.collect::<Vec<_>>()
    };
    let shown = purge(&["--dry-run"]);
    assert!(!shown.is_empty());
    assert!(shown.iter().all(|file| Path::new(file).exists()));
    assert_eq!(purge(&[]), shown);
    assert!(!shown.iter().any(|file| Path::new(file).exists()));
}

#[test]
fn a_missing_chroot_is_named() {
    let server = TestServer::new("mistakes-missing-chroot");
    let missing = format!("{}/none", server.address);
    for arguments in [
        &["ls"][..],
        &["create", "/a"],
        &["create", "/a/b", "--parents"],
        &["export"],
    ] {
        let (code, _, err) = server.run(&[arguments, &["--server", &missing]].concat());
        let expected = "the znode after the address in --server does not exist";
        assert!(code == 3 && err.contains(expected), "{arguments:?}: {err}");
    }
}

#[test]
fn zkcli_goes_on_talking_to_its_server_while_nobody_reads_its_events() {
    let server = TestServer::new("zkcli-unread");
    let path = format!("/{}", "w".repeat(40_000));
    server.ok(&["create", &path]);
    let mut zkcli = grevy(&["zkcli", "-server", &server.address, "-timeout", "10000"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let script = format!("addWatch {path}\ncreate -e /alive\n");
    let mut stdin = zkcli.stdin.take().unwrap();
    std::io::Write::write_all(&mut stdin, script.as_bytes()).unwrap();
    server.ok(&["watch", "/alive", "--until", "created"]);
    for _ in 0..4 {
        server.ok(&["set", &path, "x"]);
    }
    // A later session with the same timeout expires after the one of a shell that has stopped its pings.
    let later = ["-timeout", "10000", "create", "-e", "/later"];
    let created = finish(grevy(
        &[&["zkcli", "-server", &server.address], &later[..]].concat(),
    ));
    assert_eq!(created.0, 0, "{}", created.2);
    server.ok(&["watch", "/later", "--until", "deleted"]);
    let (code, ..) = server.run(&["stat", "/alive"]);
    zkcli.kill().unwrap();
    zkcli.wait().unwrap();
    assert_eq!(code, 0);
}

#[test]
fn scripts_for_zkcli_may_be_in_utf16() {
    let server = TestServer::new("zkcli-utf16");
    let marked = std::iter::once(0xfeff).chain("create /a ä\r\ncreate /b\r\n".encode_utf16());
    let script = server.directory.join("script");
    std::fs::write(
        &script,
        marked.flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
    )
    .unwrap();
    let mut zkcli = crate::test_server::grevy(&["zkcli", "-server", &server.address]);
    let done = zkcli
        .stdin(std::fs::File::open(script).unwrap())
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
    assert_eq!(server.ok(&["get", "/a"]), "ä");
    server.ok(&["get", "/b"]);
}

#[test]
fn zkcli_deletes_a_chroot_that_looks_like_a_whole_tree() {
    let server = TestServer::new("zkcli-chroot");
    server.ok(&["create", "/copy/zookeeper/config", "--parents"]);
    let chroot = format!("{}/copy", server.address);
    let (code, _, err) = finish(grevy(&["zkcli", "-server", &chroot, "deleteall", "/"]));
    assert_eq!(
        (code, server.ok(&["ls", "/"]).as_str()),
        (0, "zookeeper\n"),
        "{err}"
    );
}
