//! Tests commands that read or change znodes.

use crate::test_server::{TestServer, finish, finish_with, grevy, terminate};
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::process::Stdio;

/// Access control list entry of bob, whose password is `secret`.
const BOB: &str = "digest:bob:fyVmFCwVbTJYrznoSu1koqYEYF0=";

fn lines(text: &str) -> Vec<&str> {
    text.lines().collect()
}

fn object(line: &str) -> Value {
    serde_json::from_str(line).expect("a line of JSON")
}

#[test]
fn znodes_are_created_read_and_written() {
    let server = TestServer::new("basics");
    assert_eq!(
        server.ok(&["create", "/a/b/c", "one", "--parents"]),
        "/a/b/c\n"
    );
    assert_eq!(
        server.ok(&["create", "/a/n-", "--sequential"]),
        "/a/n-0000000001\n"
    );
    assert_eq!(
        server.ok(&["get", "/a/b/c"]),
        "one",
        "the bytes as they are"
    );
    assert_eq!(server.ok(&["set", "/a/b/c", "two", "--version", "0"]), "");
    let got = object(&server.ok(&["get", "/a/b/c", "--output", "json"]));
    assert_eq!((&got["data"], &got["version"]), (&json!("two"), &json!(1)));
    assert_eq!(lines(&server.ok(&["ls", "/a"])), ["b", "n-0000000001"]);
    assert_eq!(
        lines(&server.ok(&["ls", "-R", "/a"])),
        ["/a", "/a/b", "/a/n-0000000001", "/a/b/c"]
    );
    assert!(
        server
            .ok(&["stat", "/a/b/c"])
            .contains("\ndataVersion = 1\n")
    );
    server.ok(&["setAcl", "/a/b/c", "world:anyone:r,ip:127.0.0.1:cdrwa"]);
    let acl = server.ok(&["getAcl", "/a/b/c"]);
    assert_eq!(lines(&acl), ["world:anyone:r", "ip:127.0.0.1:cdrwa"]);
    let (_, out, _) = finish_with(server.command(&["set", "/a", "--file", "-"]), "from a pipe");
    assert_eq!(out, "");
    assert_eq!(server.ok(&["get", "/a", "--sync"]), "from a pipe");
    let (code, ..) = finish_with(server.command(&["set", "/a"]), "");
    assert_eq!(code, 2);
    assert_eq!(server.ok(&["get", "/a"]), "from a pipe");
    server.ok(&["set", "/a", ""]);
    assert_eq!(server.ok(&["get", "/a"]), "");
    assert_eq!(server.ok(&["set", "/new", "x", "--create"]), "");
    assert_eq!(server.ok(&["rm", "/new"]), "");
}

#[test]
fn a_refused_create_leaves_no_parents() {
    let server = TestServer::new("no-parents");
    let too_long = [
        "create",
        "/a/b/c",
        "x",
        "--parents",
        "--ttl",
        "9999999999999999",
    ];
    let (code, _, error) = server.run(&too_long);
    assert_ne!(code, 0);
    assert!(error.contains("/a/b/c"), "{error}");
    assert_eq!(server.ok(&["ls", "/"]), "zookeeper\n");
}

#[test]
fn failures_print_one_line_and_set_the_exit_code() {
    let server = TestServer::new("failures");
    server.ok(&["create", "/a/b", "--parents"]);
    server.ok(&["create", "/mine", "--acl", &format!("{BOB}:cdrwa")]);
    for (arguments, code, expected) in [
        (
            &["get", "/none"][..],
            3,
            "/none: the znode does not exist; run grevy ls / to see which ones do",
        ),
        (
            &["stat", "/a/none"],
            3,
            "/a/none: the znode does not exist; run grevy ls /a to see which ones do",
        ),
        (&["create", "/a"], 4, "/a: the znode exists already"),
        (
            &["create", "/x/y"],
            3,
            "/x/y: its parent /x does not exist; add --parents to create it",
        ),
        (
            &["cp", "-r", "/a", "/x/y"],
            3,
            "/x/y: its parent /x does not exist; add --parents to create it",
        ),
        (
            &["mv", "/a", "/x/y"],
            3,
            "/x/y: its parent /x does not exist; add --parents to create it",
        ),
        (
            &["rm", "/a"],
            4,
            "/a: the znode has children; add -r to delete them too",
        ),
        (
            &["set", "/a", "x", "-v", "9"],
            4,
            "/a: the znode has changed and has another version now; read it again",
        ),
        (
            &["get", "/mine"],
            5,
            "/mine: permission denied by the znode's ACL; use --auth scheme:id with an identity \
             that the ACL allows",
        ),
        (
            &["rm", "-r", "/"],
            2,
            "the root cannot be deleted; name the znodes below it",
        ),
        (
            &["set", "/a"],
            2,
            "give DATA ('' empties the znode), or --file - to read standard input",
        ),
        (
            &["set", "/a", "--file", "/no/such/file"],
            2,
            "cannot read /no/such/file: No such file or directory (os error 2); check the path",
        ),
        (
            &["get", "/a", "--auth", "bob"],
            2,
            "--auth takes scheme:id, such as digest:user:password",
        ),
        (
            &["get", "/a", "--server", "127.0.0.1:1", "--timeout", "500"],
            6,
            "cannot connect to 127.0.0.1:1: connection refused; is a server running there? \
             (address from --server or GREVY_SERVER)",
        ),
    ] {
        let seen = server.run(arguments);
        assert_eq!(
            seen,
            (code, String::new(), format!("grevy: {expected}\n")),
            "{arguments:?}"
        );
    }
    let large = server.directory.join("large");
    fs::write(&large, vec![b'x'; 2 << 20]).expect("a file for the test");
    let large = large.to_str().expect("it is text");
    for arguments in [
        ["set", "/a", "--file", large],
        ["create", "/c", "--file", large],
    ] {
        let (code, _, err) = server.run(&arguments);
        let why = "because 2097152 bytes are more than it accepts; raise jute.maxbuffer there";
        assert_eq!(code, 8, "{err}");
        assert!(err.contains(why) && err.lines().count() == 1, "{err}");
    }
    let (code, _, err) = finish_with(
        server.command(&["import"]),
        "{\"path\":\"/i\"}\n{\"path\":\"/i/j/k\"}\n",
    );
    assert_eq!(code, 3);
    assert_eq!(
        err,
        "grevy: /i/j/k: its parent /i/j does not exist; add a line for the parent\n"
    );
    for (arguments, expected) in [
        (
            &["get", "a"][..],
            "grevy: invalid value 'a' for '<PATH>': Path must start with / character; \
             see grevy get --help\n",
        ),
        (
            &["get"],
            "grevy: the following required arguments were not provided: <PATH>; \
             see grevy get --help\n",
        ),
        (
            &["config", "get", "/a", "b", "--bogus"],
            "grevy: unexpected argument '--bogus' found; tip: to pass '--bogus' as a value, use \
             '-- --bogus'; see grevy config get --help\n",
        ),
    ] {
        let seen = finish(grevy(arguments));
        assert_eq!(
            seen,
            (2, String::new(), expected.to_owned()),
            "{arguments:?}"
        );
    }
    server.ok(&["create", "/gone"]);
    let (code, _, err) = server.run(&["rm", "/none", "/gone"]);
    assert_eq!(code, 3);
    assert!(
        err.starts_with("grevy: /none: ") && err.lines().count() == 1,
        "{err}"
    );
    assert_eq!(
        server.run(&["stat", "/gone"]).0,
        3,
        "the other znode is deleted"
    );
    assert_eq!(server.ok(&["rm", "--force", "/none"]), "");
}

#[test]
fn subtrees_are_drawn_counted_and_searched() {
    let server = TestServer::new("subtrees");
    for (path, data) in [
        ("/a", "12345"),
        ("/a/b", "1"),
        ("/a/b/lock-1", ""),
        ("/a/c", "needle"),
    ] {
        server.ok(&["create", path, data]);
    }
    assert_eq!(
        server.ok(&["tree", "/a"]),
        "/a\n├── b\n│   └── lock-1\n└── c\n\n4 znodes\n"
    );
    assert_eq!(
        server.ok(&["tree", "/a", "-d", "1"]),
        "/a\n├── b\n└── c\n\n3 znodes\n"
    );
    let du = server.ok(&["du", "/a", "--output", "json"]);
    assert_eq!(
        object(lines(&du)[0]),
        json!({"path": "/a", "znodes": 4, "bytes": 12})
    );
    for (arguments, expected) in [
        (&["--name", "lock-*"][..], &["/a/b/lock-1"][..]),
        (&["--contains", "need"], &["/a/c"]),
        (&["--min-bytes", "2"], &["/a", "/a/c"]),
        (&["--leaf", "--max-bytes", "0"], &["/a/b/lock-1"]),
        (
            &["--acl", "world:anyone", "--name", "?"],
            &["/a", "/a/b", "/a/c"],
        ),
        (&["--changed-within", "3600", "--name", "b"], &["/a/b"]),
    ] {
        let all = [&["find", "/a"], arguments].concat();
        assert_eq!(lines(&server.ok(&all)), expected, "{arguments:?}");
    }
    let (code, out, _) = server.run(&["find", "/a", "--ephemeral"]);
    assert_eq!((code, out.as_str()), (1, ""));
}

#[test]
fn subtrees_are_copied_moved_and_removed() {
    let server = TestServer::new("copies");
    for n in 0..300 {
        let name = format!("/a/{n:03}");
        if n % 100 == 0 {
            server.ok(&["create", &name, "x", "--parents"]);
        }
    }
    server.ok(&["setAcl", "/a/100", "world:anyone:cdrw"]);
    server.ok(&["cp", "-r", "/a", "/copy/of/a", "--parents"]);
    assert_eq!(
        lines(&server.ok(&["ls", "/copy/of/a"])),
        ["000", "100", "200"]
    );
    assert_eq!(
        server.ok(&["getAcl", "/copy/of/a/100"]),
        "world:anyone:cdrw\n"
    );
    let again = ["cp", "-r", "/a", "/copy/of/a"];
    assert_eq!(server.run(&again).0, 4);
    server.ok(&["set", "/copy/of/a/000", "changed"]);
    let written = server.ok(&[&again[..], &["--existing", "keep", "--output", "json"]].concat());
    assert_eq!(object(&written)["written"], 0);
    assert_eq!(server.ok(&["get", "/copy/of/a/000"]), "changed");
    // Copying fails if an existing znode's ACL may not be replaced.
    let overwrite = |to: &str| server.run(&["cp", "/a/000", to, "--existing", "overwrite"]);
    assert_eq!(overwrite("/copy/of/a/100").0, 5);
    assert_eq!(overwrite("/copy/of/a/000").0, 0);
    assert_eq!(server.ok(&["get", "/copy/of/a/000"]), "x");
    server.ok(&["mv", "/copy/of/a", "/moved"]);
    assert_eq!(lines(&server.ok(&["ls", "/copy/of"])), [""; 0]);
    assert_eq!(lines(&server.ok(&["ls", "/moved"])), ["000", "100", "200"]);
    let data = server.data();
    let log = server.ok(&["inspect", "log", data.to_str().expect("it is text")]);
    let moved = log.lines().find(|line| line.contains("create /moved "));
    assert!(
        moved.is_some_and(|line| line.contains("multi [")),
        "servers of all versions know this request: {log}"
    );
    let (code, _, err) = server.run(&["mv", "/moved", "/a"]);
    assert_eq!(
        (code, err.as_str()),
        (4, "grevy: /a: the znode exists already\n")
    );
    let dry = server.ok(&["rm", "-r", "/moved", "--dry-run"]);
    assert_eq!(
        lines(&dry),
        ["/moved/200", "/moved/100", "/moved/000", "/moved"]
    );
    let dry = server.ok(&["rm", "/moved/000", "--dry-run", "--output", "json"]);
    let expected = json!({"path": "/moved/000", "deleted": 0, "dryRun": true});
    assert_eq!(object(&dry), expected);
    let removed = server.ok(&["rm", "-r", "/moved", "--output", "json"]);
    assert_eq!(object(&removed), json!({"path": "/moved", "deleted": 4}));
    assert_eq!(server.run(&["stat", "/moved"]).0, 3);
    assert_eq!(server.run(&["mv", "/a", "/a/b"]).0, 2);
}

#[test]
fn exported_znodes_can_be_imported() {
    let server = TestServer::new("export");
    server.ok(&[
        "create",
        "/a/b",
        "text",
        "--parents",
        "--acl",
        "world:anyone:cdr",
    ]);
    let binary = server.directory.join("binary");
    fs::write(&binary, [0xff, 0, 1]).unwrap();
    server.ok(&["create", "/a/c", "--file", binary.to_str().unwrap()]);
    let export = server.ok(&["export", "/a"]);
    assert_eq!(
        export,
        "{\"path\":\"/a\",\"data\":\"\",\"acl\":[\"world:anyone:cdrwa\"]}\n\
         {\"path\":\"/a/b\",\"data\":\"text\",\"acl\":[\"world:anyone:rcd\"]}\n\
         {\"path\":\"/a/c\",\"dataBase64\":\"/wAB\",\"acl\":[\"world:anyone:cdrwa\"]}\n"
            .replace("rcd", "cdr")
    );
    let other = TestServer::new("import");
    let import = other.command(&["import", "--to", "/x/y"]);
    assert_eq!(
        finish_with(import, &export),
        (0, "3 znodes written\n".to_owned(), String::new())
    );
    assert_eq!(other.ok(&["export", "/x/y"]), export.replace("/a", "/x/y"));
    let dry = finish_with(other.command(&["import", "--dry-run"]), &export);
    assert_eq!(dry.1, "3 znodes would be written\n");
    let to = ["import", "--to", "/x/y", "--dry-run"];
    let (code, _, err) = finish_with(other.command(&to), &export);
    assert_eq!(
        (code, err.as_str()),
        (4, "grevy: /x/y: the znode exists already\n")
    );
    let keep = [&to[..], &["--existing", "keep", "--output", "json"]].concat();
    let (_, out, _) = finish_with(other.command(&keep), &export);
    assert_eq!(object(&out), json!({"written": 0, "dryRun": true}));
    let (code, _, err) = finish_with(other.command(&["import"]), "{\"path\":\"/z\"}\nnonsense\n");
    assert_eq!(code, 2);
    assert!(
        err.starts_with("grevy: standard input, line 2: not JSON: "),
        "{err}"
    );
}

#[test]
fn unreadable_znodes_are_reported_and_skipped() {
    let server = TestServer::new("denied");
    for path in ["/a", "/a/b", "/a/c", "/a/c/below", "/a/d"] {
        server.ok(&["create", path, "12345"]);
    }
    server.ok(&["setAcl", "/a/c", &format!("{BOB}:r")]);
    let said = "grevy: /a/c: permission denied by the znode's ACL; use --auth scheme:id with an \
                identity that the ACL allows\n";
    for (arguments, expected) in [
        (&["tree", "/a"][..], "/a\n├── b\n└── d\n\n3 znodes\n"),
        (&["find", "/a"], "/a\n/a/b\n/a/d\n"),
        (&["find", "/a", "--contains", "3"], "/a\n/a/b\n/a/d\n"),
        (&["ls", "-R", "/a"], "/a\n/a/b\n/a/d\n"),
    ] {
        let seen = server.run(arguments);
        let expected = (5, expected.to_owned(), said.to_owned());
        assert_eq!(seen, expected, "{arguments:?}");
    }
    let (code, out, err) = server.run(&["du", "/a", "--output", "json"]);
    assert_eq!((code, err.as_str()), (5, said));
    assert_eq!(
        object(lines(&out)[0]),
        json!({"path": "/a", "znodes": 3, "bytes": 15})
    );
    let local = server.directory.join("local");
    let get = ["config", "get", "/a", local.to_str().expect("it is text")];
    assert_eq!(server.run(&get), (5, String::new(), said.to_owned()));
    assert!(!local.exists());
}

#[test]
fn failed_export_keeps_the_old_file() {
    let server = TestServer::new("export-file");
    server.ok(&["create", "/a/b", "--parents"]);
    server.ok(&["create", "/a/mine", "--acl", &format!("{BOB}:cdrwa")]);
    let file = server.directory.join("export.jsonl");
    let name = file.to_str().expect("it is text");
    fs::write(&file, "old\n").expect("a file for the test");
    for (path, code) in [("/none", 3), ("/a", 5)] {
        assert_eq!(server.run(&["export", path, "--file", name]).0, code);
        let (ended, out, _) = server.run(&["export", path]);
        assert_eq!(
            (ended, out.as_str()),
            (code, ""),
            "half an export looks whole"
        );
        assert_eq!(fs::read_to_string(&file).expect("it is there"), "old\n");
    }
    let hidden = fs::read_dir(&server.directory).expect("it is there");
    let hidden = hidden.filter(|entry| {
        let name = entry.as_ref().map(|entry| entry.file_name());
        name.is_ok_and(|name| name.to_string_lossy().starts_with('.'))
    });
    assert_eq!(hidden.count(), 0, "nothing is left behind");
    server.ok(&["export", "/a/b", "--file", name]);
    let exported = fs::read_to_string(&file).expect("it is there");
    assert!(exported.starts_with("{\"path\":\"/a/b\""), "{exported}");
}

#[test]
fn quotas_are_set_shown_and_deleted() {
    let server = TestServer::new("quota");
    server.ok(&["create", "/a/b", "12345", "--parents"]);
    let (code, ..) = server.run(&["quota", "list", "/a"]);
    assert_eq!(code, 3);
    let (code, _, err) = server.run(&["quota", "list", "/"]);
    assert!(code == 8 && err.contains("the root cannot have"), "{err}");
    assert_eq!(server.run(&["quota", "set", "/a"]).0, 2);
    assert_eq!(server.run(&["quota", "set", "/none", "--bytes", "1"]).0, 3);
    let set = ["quota", "set", "/a", "--znodes", "5", "--bytes-hard", "100"];
    assert_eq!(server.ok(&set), "");
    let listed = object(&server.ok(&["quota", "list", "/a", "--output", "json"]));
    let expected = json!({
        "path": "/a",
        "znodes": {"used": 2, "limit": 5, "hardLimit": null},
        "bytes": {"used": 5, "limit": null, "hardLimit": 100},
    });
    assert_eq!(listed, expected);
    let text = server.ok(&["quota", "list", "/a"]);
    assert_eq!(
        lines(&text)[1].split_whitespace().collect::<Vec<_>>(),
        ["znodes", "2", "5", "-"]
    );
    assert_eq!(
        server.run(&["quota", "set", "/a/b", "--bytes", "1"]).0,
        8,
        "quotas cannot be nested"
    );
    assert_eq!(server.ok(&["quota", "delete", "/a", "--dry-run"]), text);
    assert_eq!(server.ok(&["quota", "delete", "/a"]), "");
    assert_eq!(server.run(&["quota", "delete", "/a"]).0, 3);
}

#[test]
fn import_interrupted_while_reading_writes_nothing() {
    let server = TestServer::new("import-interrupted");
    let mut child = server
        .command(&["import"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let mut stdin = child.stdin.take().expect("it is piped");
    for n in 0..2000 {
        writeln!(stdin, "{{\"path\":\"/a{n}\"}}").expect("it reads");
    }
    terminate(&child);
    let output = child.wait_with_output().expect("it ends");
    assert!(!output.status.success());
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");
}

#[test]
fn mirror_copies_a_cluster_and_its_later_changes() {
    let here = TestServer::new("mirror-here");
    let there = TestServer::new("mirror-there");
    here.ok(&["create", "/app/a", "1", "--parents"]);
    here.ok(&["create", "/app/b", "2"]);
    let mirror = |more: &[&str]| {
        let all = ["mirror", "/app", "/copy/app", "--to-server", &there.address];
        here.ok(&[&all[..], more].concat())
    };
    assert_eq!(
        mirror(&["--dry-run"]),
        "0 the same, would be created 3, would be changed 0, would be deleted 0\n"
    );
    assert_eq!(mirror(&[]), "0 the same, created 3, changed 0, deleted 0\n");
    assert_eq!(mirror(&[]), "3 the same, created 0, changed 0, deleted 0\n");
    here.ok(&["set", "/app/a", "other"]);
    here.ok(&["rm", "/app/b"]);
    there.ok(&["create", "/copy/app/b/c"]);
    assert_eq!(mirror(&[]), "1 the same, created 0, changed 1, deleted 0\n");
    assert_eq!(
        mirror(&["--delete"]),
        "2 the same, created 0, changed 0, deleted 2\n"
    );
    assert_eq!(there.ok(&["get", "/copy/app/a"]), "other");
    let (code, _, err) = here.run(&[
        "mirror",
        "/app",
        "--to-server",
        "127.0.0.1:1",
        "--timeout",
        "1000",
    ]);
    assert_eq!(code, 6);
    assert!(err.ends_with("(address from --to-server)\n"), "{err}");
    assert_eq!(lines(&there.ok(&["ls", "/copy/app"])), ["a"]);
}
