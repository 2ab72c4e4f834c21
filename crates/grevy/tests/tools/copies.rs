//! Tests commands that copy, import or delete subtrees: completely, or not at all.

use crate::test_server::{PATIENCE, TestServer, finish, finish_with, grevy, terminate};
use std::fmt::Write;
use std::process::Stdio;
use std::time::Instant;

/// Access control list entry of bob, whose password is `secret`.
const BOB: &str = "digest:bob:fyVmFCwVbTJYrznoSu1koqYEYF0=";

/// Runs `grevy import` with `file` on standard input.
fn import(server: &TestServer, more: &[&str], file: &str) -> (i32, String, String) {
    finish_with(server.command(&[&["import"], more].concat()), file)
}

#[test]
fn mirror_deletes_nothing_if_an_ephemeral_znode_keeps_its_parent() {
    let server = TestServer::new("mirror-ephemeral");
    server.ok(&["create", "/from/a", "--parents"]);
    // The names are so long that the deletions need several transactions.
    let long = "x".repeat(100_000);
    for number in 0..30 {
        server.ok(&["create", &format!("/to/old/{number}{long}"), "--parents"]);
    }
    let zkcli = ["zkcli", "-server", &server.address, "-timeout", "60000"];
    let holder = grevy(&[&zkcli[..], &["create", "-e", "/to/old/held"]].concat());
    assert_eq!(finish(holder).0, 0);
    let mirror = [
        "mirror",
        "/from",
        "/to",
        "--delete",
        "--to-server",
        &server.address,
    ];
    for more in [&["--dry-run"][..], &[]] {
        let (code, _, err) = server.run(&[&mirror[..], more].concat());
        assert!(
            code == 4 && err.contains("/to/old cannot be deleted"),
            "{err}"
        );
    }
    assert_eq!(server.ok(&["ls", "/to/old"]).lines().count(), 31);
}

#[test]
fn a_mirror_onto_itself_is_refused_but_one_onto_a_copied_server_is_not() {
    let server = TestServer::new("mirror-itself");
    server.ok(&["create", "/a", "old"]);
    let (code, _, err) = server.run(&["mirror", "/a", "--to-server", &server.address]);
    assert!(code == 2 && err.contains("the same ensemble"), "{err}");
    let (files, copy) = (server.stop(), crate::test_server::directory("mirror-clone"));
    let mut copying = std::process::Command::new("cp");
    let copied = copying
        .arg("-r")
        .arg(files.join("data"))
        .arg(&copy)
        .status();
    assert!(copied.expect("cp can be run").success());
    std::fs::remove_file(copy.join("data/client.port")).ok();
    let [server, clone] = [files, copy].map(|files| TestServer::start(files, ""));
    server.ok(&["set", "/a", "new"]);
    server.ok(&["mirror", "/a", "--to-server", &clone.address]);
    assert_eq!(clone.ok(&["get", "/a"]), "new");
}

#[test]
fn an_import_that_keeps_the_root_says_so() {
    let server = TestServer::new("import-keeps-root");
    let root = |acl: &str| format!("{{\"path\":\"/\",\"acl\":[\"{acl}:cdrwa\"]}}\n");
    let (code, _, err) = import(&server, &["--existing", "keep"], &root(BOB));
    assert!(code == 0 && err.contains("/ keeps its own"), "{err}");
    let (code, _, err) = import(&server, &["--existing", "keep"], &root("world:anyone"));
    assert!(code == 0 && !err.contains("/ keeps its own"), "{err}");
}

/// Creates eight elements in the queue `/q`, and deletes the first six.
fn queue(server: &TestServer) {
    server.ok(&["create", "/q"]);
    for _ in 0..8 {
        server.ok(&["create", "/q/item-", "x", "--sequential"]);
    }
    for n in 0..6 {
        server.ok(&["rm", &format!("/q/item-{n:010}")]);
    }
}

/// Creates an element and returns its name.
fn next(server: &TestServer, queue: &str) -> String {
    let created = server.ok(&["create", &format!("{queue}/item-"), "--sequential"]);
    created.trim_end().rsplit('/').next().unwrap().to_owned()
}

#[test]
fn copied_queues_continue_the_numbers_of_the_original() {
    let here = TestServer::new("counters-here");
    let there = TestServer::new("counters-there");
    queue(&here);
    let export = here.ok(&["export", "/q"]);
    assert!(export.starts_with(
        "{\"path\":\"/q\",\"data\":\"\",\"acl\":[\"world:anyone:cdrwa\"],\"nextSequence\":8}"
    ));
    here.ok(&["cp", "-r", "/q", "/cp"]);
    here.ok(&["mirror", "/q", "/mirror", "--to-server", &there.address]);
    assert_eq!(import(&there, &["--to", "/import"], &export).0, 0);
    // Exports of earlier versions have no counter, so the elements' names determine it.
    let old = export.replace(",\"nextSequence\":8", "");
    assert_eq!(import(&there, &["--to", "/old"], &old).0, 0);
    let bare = ["--to", "/bare", "--counters", "none"];
    assert_eq!(import(&there, &bare, &old).0, 0);
    here.ok(&["mv", "/q", "/mv"]);
    for (server, path, expected) in [
        (&here, "/cp", 8),
        (&here, "/mv", 8),
        (&there, "/mirror", 8),
        (&there, "/import", 8),
        (&there, "/old", 8),
        (&there, "/bare", 2),
    ] {
        assert_eq!(next(server, path), format!("item-{expected:010}"), "{path}");
    }
    // The original gets new elements, and the next mirror continues its numbers.
    for _ in 0..3 {
        here.ok(&["rm", &format!("/mv/{}", next(&here, "/mv"))]);
    }
    here.ok(&[
        "mirror",
        "/mv",
        "/mirror",
        "--to-server",
        &there.address,
        "--delete",
    ]);
    assert_eq!(next(&there, "/mirror"), next(&here, "/mv"));
}

#[test]
fn large_queues_are_copied_in_several_transactions() {
    let server = TestServer::new("counters-large");
    let mut file = "{\"path\":\"/q\",\"nextSequence\":9000}\n".to_owned();
    for n in 4000..9000 {
        writeln!(
            file,
            "{{\"path\":\"/q/item-{n:010}\",\"data\":\"{:0200}\"}}",
            0
        )
        .unwrap();
    }
    let dry = import(&server, &["--dry-run"], &file);
    assert_eq!(
        dry,
        (
            0,
            "5001 znodes would be written\n".to_owned(),
            String::new()
        )
    );
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");
    let done = import(&server, &[], &file);
    assert_eq!(done, (0, "5001 znodes written\n".to_owned(), String::new()));
    assert_eq!(server.ok(&["ls", "/q"]).lines().count(), 5000);
    assert!(next(&server, "/q").as_str() > "item-0000008999");
    server.ok(&["rm", "-r", "/q"]);
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");
}

#[test]
fn copied_element_raises_the_counter_of_its_new_parent() {
    let server = TestServer::new("counters-single");
    queue(&server);
    for (verb, to) in [("cp", "/cp"), ("mv", "/mv")] {
        server.ok(&["create", to]);
        server.ok(&[verb, "/q/item-0000000007", &format!("{to}/item-0000000007")]);
        assert_eq!(next(&server, to), "item-0000000008");
    }
}

#[test]
fn forbidden_optional_counters_do_not_stop_a_copy() {
    let server = TestServer::new("counters-closed");
    for n in 0..20 {
        let path = format!("/a/{n}");
        server.ok(&["create", &format!("{path}/gone"), "--parents"]);
        server.ok(&["rm", &format!("{path}/gone")]);
        server.ok(&["setAcl", &path, "world:anyone:r"]);
    }
    for more in [&["--dry-run"][..], &[]] {
        let all = [&["cp", "-r", "/a", "/b"], more].concat();
        assert_eq!(server.run(&all).0, 0);
    }
    assert_eq!(server.ok(&["ls", "/b"]).lines().count(), 20);
}

#[test]
fn interrupted_import_says_how_to_continue() {
    let server = TestServer::new("import-between");
    let file = server.directory.join("file");
    let name = file.to_str().unwrap();
    std::fs::write(
        &file,
        "{\"path\":\"/q\",\"nextSequence\":100000}\n{\"path\":\"/q/item-0000099999\"}\n",
    )
    .unwrap();
    let child = server
        .command(&["import", name])
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command can be run");
    let end = Instant::now() + PATIENCE;
    while server.run(&["stat", "/q"]).0 != 0 {
        assert!(Instant::now() < end, "nothing was written");
    }
    terminate(&child);
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(130));
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "grevy: interrupted; 1 of 3 done, run it again with --existing keep to go on\n"
    );
    let again = ["import", name, "--existing", "keep", "--counters", "none"];
    assert_eq!(server.ok(&again), "1 znodes written\n");
    assert_eq!(server.ok(&["ls", "/q"]), "item-0000099999\n");
}

#[test]
fn import_warns_of_more_permissions_for_everybody() {
    let server = TestServer::new("opened");
    server.ok(&["create", "/a", "x", "--acl", "world:anyone:rwa"]);
    let line = "{\"path\":\"/a\",\"data\":null,\"acl\":[\"world:anyone:cdrwa\"]}";
    for more in [&["--dry-run"][..], &[]] {
        let arguments = [&["--existing", "overwrite"], more].concat();
        let (_, _, err) = import(&server, &arguments, line);
        assert_eq!(
            err,
            "grevy: warning: the new ACL of 1 existing znodes, such as /a, gives everybody more \
             permissions than before\n"
        );
    }
    assert_eq!(server.ok(&["getAcl", "/a"]), "world:anyone:cdrwa\n");
}

#[test]
fn refused_znode_leaves_no_parents_behind() {
    let server = TestServer::new("parents");
    let (code, _, err) = server.run(&["create", "/a/b", "--parents", "--acl", "auth::r"]);
    assert_eq!(code, 2, "{err}");
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");
}

#[test]
fn overwriting_keeps_acl_and_requires_data() {
    let server = TestServer::new("overwrite");
    server.ok(&["create", "/a", "old", "--acl", "world:anyone:rw"]);
    let overwrite = |line: &str| import(&server, &["--existing", "overwrite"], line);
    assert_eq!(overwrite("{\"path\":\"/a\",\"data\":\"new\"}").0, 0);
    assert_eq!(server.ok(&["getAcl", "/a"]), "world:anyone:rw\n");
    for (line, expected) in [
        (
            "{\"path\":\"/a\",\"dta\":\"x\"}",
            "line 1: unknown key \"dta\"; perhaps \"data\" is meant; nothing was written",
        ),
        (
            "{\"path\":\"/b\"}\n{\"path\":\"/a\",\"data\":7}",
            "line 2: /a: data is a number; it must be a string or null; nothing was written",
        ),
        (
            "{\"path\":\"/a\"}",
            "line 1: /a exists, but this line has no data for it; add \"data\", or \"data\":\"\" \
             to empty it; nothing was written",
        ),
        (
            "{\"path\":\"/a\",\"data\":\"x\",\"acl\":[\"digest:bob:secret:r\"]}",
            "line 1: /a: digest:bob has no valid hash, but perhaps the password, which would lock \
             bob out; run `grevy digest bob` to get bob:HASH, and write digest:bob:HASH:cdrwa; \
             nothing was written",
        ),
    ] {
        let (code, _, err) = overwrite(line);
        assert_eq!(
            (code, err),
            (2, format!("grevy: standard input, {expected}\n"))
        );
        assert_eq!(server.ok(&["get", "/a"]), "new");
        assert_eq!(server.ok(&["ls"]), "a\nzookeeper\n");
    }
    // The ACL may not be replaced, so the data is not replaced either.
    let (code, _, err) = overwrite("{\"path\":\"/a\",\"data\":\"x\",\"acl\":[\"world:anyone:r\"]}");
    assert_eq!(code, 5);
    assert!(err.contains("nothing was changed"), "{err}");
    assert_eq!(server.ok(&["get", "/a"]), "new");
}

#[test]
fn trees_are_written_and_deleted_completely_or_not_at_all() {
    let server = TestServer::new("whole");
    let mut file = String::new();
    let mut add = |path: &str, acl: &str| {
        writeln!(
            file,
            "{{\"path\":\"{path}\",\"data\":\"x\",\"acl\":[\"world:anyone:{acl}\"]}}"
        )
        .unwrap();
    };
    add("/t", "cdrwa");
    // These znodes need several transactions.
    for n in 0..5000 {
        add(&format!("/t/{n}"), "cdrwa");
    }
    add("/t/closed", "rwa");
    add("/t/closed/child", "cdrwa");
    for more in [&["--dry-run"][..], &[]] {
        let (code, _, err) = import(&server, more, &file);
        assert_eq!(code, 5, "{err}");
        assert!(
            err.starts_with(
                "grevy: /t/closed/child: the ACL of its parent /t/closed does not let you create \
                 it; "
            ),
            "{err}"
        );
        assert_eq!(server.ok(&["ls"]), "zookeeper\n");
    }
    let small = "{\"path\":\"/s\",\"acl\":[\"world:anyone:r\"]}\n{\"path\":\"/s/child\"}\n";
    assert_eq!(import(&server, &[], small).0, 5);
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");

    let open = file.replace("anyone:rwa", "anyone:cdrwa");
    assert_eq!(import(&server, &[], &open).0, 0);
    server.ok(&["setAcl", "/t/closed", "world:anyone:ra"]);
    for more in [&[][..], &["--dry-run"]] {
        let (code, _, err) = server.run(&[&["rm", "-r", "/t"], more].concat());
        assert_eq!(code, 5, "{err}");
        assert!(
            err.starts_with(
                "grevy: /t/closed/child: the ACL of its parent /t/closed does not let you delete \
                 it; "
            ),
            "{err}"
        );
        assert_eq!(server.ok(&["ls", "/t"]).lines().count(), 5001);
    }
    server.ok(&["setAcl", "-R", "/t", "world:anyone:cdrwa"]);
    let removed = server.ok(&["rm", "-r", "/t", "--output", "json"]);
    assert_eq!(removed, "{\"path\":\"/t\",\"deleted\":5003}\n");
}

#[test]
fn busy_subtrees_can_be_deleted() {
    let server = TestServer::new("busy");
    let mut file = "{\"path\":\"/t\"}\n{\"path\":\"/t/busy\"}\n".to_owned();
    for n in 0..3000 {
        writeln!(file, "{{\"path\":\"/t/{n}\"}}").unwrap();
    }
    assert_eq!(import(&server, &[], &file).0, 0);
    // Creates znodes until their parent is deleted.
    let grevy = env!("CARGO_BIN_EXE_grevy");
    let script = format!("while {grevy} create /t/busy/n- --sequential; do :; done 2>/dev/null");
    let mut busy = std::process::Command::new("sh")
        .args(["-c", &script])
        .env("GREVY_SERVER", &server.address)
        .stdout(Stdio::null())
        .spawn()
        .expect("a shell can be run");
    let end = Instant::now() + PATIENCE;
    while server.ok(&["ls", "/t/busy"]).is_empty() {
        assert!(Instant::now() < end, "nothing was created");
    }
    assert_eq!(server.ok(&["rm", "-r", "/t"]), "");
    assert!(busy.wait().expect("it ends").success());
    assert_eq!(server.ok(&["ls"]), "zookeeper\n");
}

#[test]
fn empty_original_does_not_delete_its_mirror() {
    let empty = TestServer::new("mirror-empty");
    let full = TestServer::new("mirror-full");
    empty.ok(&["create", "/app"]);
    full.ok(&["create", "/app/a", "--parents"]);
    let refused = |top: &str| {
        let mirror = ["mirror", top, "--to-server", &full.address, "--delete"];
        let (code, _, err) = empty.run(&mirror);
        assert_eq!(code, 4, "{top}: {err}");
        assert_eq!(full.ok(&["ls", "/app"]), "a\n", "{top}");
    };
    refused("/app");
    empty.ok(&["rm", "/app"]);
    refused("/");
}

#[test]
fn null_data_is_imported_with_the_rest_or_not_at_all() {
    let server = TestServer::new("null");
    server.ok(&["create", "/a", "1"]);
    server.ok(&["create", "/b", "2", "--acl", "world:anyone:r"]);
    let file = "{\"path\":\"/a\",\"data\":null}\n{\"path\":\"/b\",\"data\":null}\n";
    let to = ["--to", "/a", "--existing", "overwrite"];
    assert_eq!(import(&server, &to, file).0, 2, "/b is not below /a");
    let file = format!("{{\"path\":\"/\"}}\n{file}");
    let overwrite = ["--existing", "overwrite"];
    assert_eq!(import(&server, &overwrite, &file).0, 5);
    assert_eq!(server.ok(&["get", "/a"]), "1");
    let one = "{\"path\":\"/a\",\"data\":null}";
    assert_eq!(import(&server, &overwrite, one).0, 0);
    assert!(
        server
            .ok(&["get", "/a", "--output", "json"])
            .contains("\"data\":null")
    );
}

#[test]
fn acls_of_a_subtree_are_replaced_only_if_all_may_be() {
    let server = TestServer::new("lists");
    for path in ["/a", "/a/b", "/a/c"] {
        server.ok(&["create", path]);
    }
    server.ok(&["setAcl", "/a/c", "world:anyone:cdrw"]);
    let set = ["setAcl", "-R", "/a", "world:anyone:ra"];
    for more in [&["--dry-run"][..], &[]] {
        assert_eq!(server.run(&[&set[..], more].concat()).0, 5);
        assert_eq!(server.ok(&["getAcl", "/a"]), "world:anyone:cdrwa\n");
    }
}

#[test]
fn acls_of_everything_leave_out_those_of_the_ensemble() {
    let server = TestServer::new("all-lists");
    for path in ["/a", "/a/zookeeper"] {
        server.ok(&["create", path]);
    }
    let own = ["/zookeeper", "/zookeeper/config", "/zookeeper/quota"];
    let lists = || own.map(|path| server.ok(&["getAcl", path]));
    let before = lists();
    let set = ["setAcl", "-R", "/", "world:anyone:ra"];
    let paths = server.ok(&[&set[..], &["--dry-run"]].concat());
    assert_eq!(paths, "/\n/a\n/a/zookeeper\n");
    server.ok(&set);
    for path in ["/", "/a", "/a/zookeeper"] {
        assert_eq!(server.ok(&["getAcl", path]), "world:anyone:ra\n");
    }
    assert_eq!(lists(), before);
}

#[test]
fn export_warns_of_an_acl_that_import_refuses() {
    let server = TestServer::new("no-hash");
    let (path, acl) = ("/a", "world:anyone:cdrwa,digest:bob:secret:cdrwa");
    let create = [
        "zkcli",
        "-server",
        &server.address,
        "create",
        path,
        "x",
        acl,
    ];
    let created = crate::test_server::grevy(&create).output();
    assert!(created.is_ok_and(|created| created.status.success()));
    let (code, export, err) = server.run(&["export", path]);
    let expected = "import will refuse this export until an ACL in it is corrected: /a: digest:bob";
    assert!(code == 0 && err.contains(expected), "{err}");
    assert_eq!(import(&server, &["--to", "/b"], &export).0, 2);
}

#[test]
fn hidden_hashes_are_not_copied() {
    let server = TestServer::new("hidden");
    let acl = format!("{BOB}:cdrwa,world:anyone:r");
    server.ok(&["create", "/a", "x", "--acl", &acl]);
    let there = ["--to-server", &server.address];
    for arguments in [
        &["cp", "/a", "/b"][..],
        &["mv", "/a", "/b"],
        &["mirror", "/a", "/b", there[0], there[1]],
    ] {
        let (code, _, err) = server.run(arguments);
        assert_eq!(code, 5, "{arguments:?}");
        assert!(
            err.starts_with("grevy: /a: the server hides the password hash in digest:bob:x:cdrwa"),
            "{err}"
        );
        assert_eq!(server.run(&["stat", "/b"]).0, 3);
    }
    let (code, export, err) = server.run(&["export", "/a"]);
    assert!(
        code == 0 && err.starts_with("grevy: /a: the server hides the password hashes"),
        "{err}"
    );
    assert_eq!(import(&server, &["--to", "/b"], &export).0, 2);
    server.ok(&["cp", "/a", "/b", "--auth", "digest:bob:secret"]);
    let copied = server.ok(&["getAcl", "/b", "--auth", "digest:bob:secret"]);
    assert_eq!(copied, acl.replace(',', "\n") + "\n");
}

#[test]
fn digest_hashes_a_piped_password() {
    let server = TestServer::new("digest");
    let (code, id, _) = finish_with(server.command(&["digest", "bob"]), "\u{feff}secret\r\n");
    assert_eq!(
        (code, format!("digest:{}", id.trim_end()).as_str()),
        (0, BOB)
    );
    assert_eq!(
        finish_with(server.command(&["digest", "bob"]), "a\nb\n").0,
        2
    );
    // Empty lines at the end of a file say nothing. A space counts, and is easily overlooked.
    let digest = |text: &str| finish_with(server.command(&["digest", "bob"]), text);
    assert_eq!(digest("secret\n\n \n"), (0, id.clone(), String::new()));
    let (code, other, err) = digest("secret \n");
    assert!(code == 0 && other != id && err.contains("space"), "{err}");
    assert_eq!(server.run(&["digest", "bob:secret"]).0, 2);
    let (code, _, err) = server.run(&["create", "/a", "--acl", "digest:bob:secret:cdrwa"]);
    assert_eq!(code, 2);
    assert!(
        err.contains("run `grevy digest bob` to get bob:HASH") && !err.contains("secret"),
        "{err}"
    );
    server.ok(&["create", "/a", "x", "--acl", &format!("{BOB}:cdrwa")]);
    assert_eq!(server.run(&["get", "/a"]).0, 5);
    assert_eq!(
        server.ok(&["get", "/a", "--auth", "digest:bob:secret"]),
        "x"
    );
}

#[test]
fn dash_reads_standard_input() {
    let server = TestServer::new("dash");
    let piped = |arguments: &[&str]| {
        let done = finish_with(server.command(arguments), "piped");
        assert_eq!((done.0, done.2.as_str()), (0, ""), "{arguments:?}");
        done.1
    };
    piped(&["create", "/a", "-"]);
    assert_eq!(server.ok(&["get", "/a"]), "piped");
    server.ok(&["set", "/a", "--data", "-"]);
    assert_eq!(server.ok(&["get", "/a"]), "-");
    for arguments in [["set", "/a", "-"], ["create", "/none", "-"]] {
        let (code, _, err) = server.run(&arguments);
        assert_eq!(code, 2, "nothing is piped");
        assert!(err.contains("--data - to store a dash"), "{err}");
    }
    piped(&["set", "/a", "-"]);
    piped(&["config", "set", "/b", "-"]);
    piped(&["config", "apply", "/c", "-"]);
    for path in ["/a", "/b", "/c"] {
        assert_eq!(server.ok(&["config", "get", path, "-"]), "piped");
    }
    assert!(
        server
            .ok(&["export", "/a", "--file", "-"])
            .starts_with("{\"path\":\"/a\"")
    );
    let dry = server.ok(&["set", "/a", "1", "--dry-run"]);
    assert_eq!(dry, "/a: 1 bytes would replace the present 5 bytes\n");
    assert_eq!(server.run(&["set", "/none", "1", "--dry-run"]).0, 3);
    assert_eq!(server.ok(&["get", "/a"]), "piped");
}

#[test]
fn files_with_common_encodings_and_line_ends_are_read() {
    let server = TestServer::new("saved");
    let text = "\r\n{\"path\":\"/a\",\"data\":\"ä\"}\r\n\r\n{\"path\":\"/a/b\"}\r\n\r\n";
    let marked = std::iter::once(0xfeff).chain(text.encode_utf16());
    let utf16: Vec<u8> = marked.flat_map(u16::to_le_bytes).collect();
    let latin: Vec<u8> = text.chars().map(|c| c as u8).collect();
    let file = server.directory.join("file");
    let name = file.to_str().unwrap();
    for bytes in [
        text.as_bytes(),
        &[b"\xef\xbb\xbf", text.as_bytes()].concat(),
        &utf16,
    ] {
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(server.ok(&["import", name]), "2 znodes written\n");
        assert_eq!(server.ok(&["get", "/a"]), "ä");
        server.ok(&["rm", "-r", "/a"]);
    }
    std::fs::write(&file, latin).unwrap();
    let (code, _, err) = server.run(&["import", name]);
    assert_eq!(code, 2);
    assert!(
        err.starts_with(&format!("grevy: {name}, line 2: byte 0xe4 is not UTF-8; ")),
        "{err}"
    );
}

#[test]
fn the_root_is_part_of_what_is_moved() {
    let here = TestServer::new("root-here");
    let there = TestServer::new("root-there");
    let list = format!("world:anyone:cdr,{BOB}:cdrwa");
    here.ok(&["set", "/", "own"]);
    for _ in 0..3 {
        here.ok(&["create", "/item-", "--sequential"]);
    }
    here.ok(&["rm", "/item-0000000002"]);
    here.ok(&["setAcl", "/", &list]);
    let bob = ["--auth", "digest:bob:secret"];
    let export = here.ok(&[&["export", "/"], &bob[..]].concat());
    let dry = import(&there, &["--dry-run"], &export);
    assert_eq!(dry.1, "3 znodes would be written\n");
    assert_eq!(import(&there, &[], &export).1, "3 znodes written\n");
    assert_eq!(there.ok(&[&["export", "/"], &bob[..]].concat()), export);

    // The data and ACL of an existing root stay, unless they are to be overwritten.
    let other = TestServer::new("root-other");
    other.ok(&["set", "/", "mine"]);
    let said = "grevy: / keeps its own data and ACL; --existing overwrite replaces them\n";
    let one = "{\"path\":\"/\",\"data\":\"own\",\"acl\":[\"world:anyone:cdrwa\"]}";
    let kept = import(&other, &[], one);
    assert_eq!(kept, (0, "0 znodes written\n".to_owned(), said.to_owned()));
    assert_eq!(other.ok(&["get", "/"]), "mine");
    assert_eq!(import(&other, &["--existing", "overwrite"], one).0, 0);
    assert_eq!(other.ok(&["get", "/"]), "own");
}

#[test]
fn overwriting_leaves_alone_what_is_the_same() {
    let server = TestServer::new("overwrite-same");
    server.ok(&[
        "create",
        "/a/closed",
        "x",
        "--parents",
        "--acl",
        "world:anyone:r",
    ]);
    server.ok(&["create", "/a/b", "old"]);
    let export = server.ok(&["export", "/a"]);
    server.ok(&["set", "/a/b", "new"]);
    let done = import(&server, &["--existing", "overwrite"], &export);
    assert_eq!(done, (0, "1 znodes written\n".to_owned(), String::new()));
    assert_eq!(server.ok(&["get", "/a/b"]), "old");
}

#[test]
fn lists_that_lock_everybody_out_are_refused() {
    let server = TestServer::new("locked-out");
    server.ok(&["create", "/a", "x"]);
    for (list, expected) in [
        ("world:anyone:", "this ACL lets nobody do anything"),
        ("world:everybody:r", "world has one id, anyone"),
        ("ip:localhost:r", "this is no address"),
        ("x509:CN=bob,O=Example:r", "authProvider"),
        ("auth::r", "auth needs --auth"),
    ] {
        let (code, _, err) = server.run(&["setAcl", "/a", list]);
        assert!(code == 2 && err.contains(expected), "{list}: {err}");
    }
    assert_eq!(server.ok(&["getAcl", "/a"]), "world:anyone:cdrwa\n");
    server.ok(&["setAcl", "/a", "world:anyone:r"]);
    for verb in [&["create", "/a/b"][..], &["set", "/a/b", "x", "--create"]] {
        let (code, _, err) = server.run(verb);
        assert!(
            code == 5 && err.contains("the ACL of its parent /a"),
            "{err}"
        );
    }
}

#[test]
fn addresses_of_websites_are_no_servers() {
    let server = TestServer::new("website");
    let (code, _, err) = server.run(&["ls", "--server", "http://127.0.0.1:2181"]);
    assert!(
        code == 2 && err.contains("write 127.0.0.1:2181, without http://"),
        "{err}"
    );
}

#[test]
fn an_import_needs_no_common_top() {
    let server = TestServer::new("import-siblings");
    let lines = "{\"path\":\"/a\",\"data\":\"1\"}\n{\"path\":\"/b\",\"data\":\"2\"}\n";
    assert_eq!(import(&server, &[], lines).1, "2 znodes written\n");
    assert_eq!(server.ok(&["get", "/b"]), "2");
    // Sorted the other way round, children come before their parents.
    let lines = "{\"path\":\"/c/d\",\"data\":\"1\"}\n{\"path\":\"/c\",\"data\":\"2\"}\n";
    assert_eq!(import(&server, &[], lines).1, "2 znodes written\n");
    assert_eq!(server.ok(&["get", "/c/d"]), "1");
}

#[test]
fn an_import_creates_the_parents_of_each_top() {
    let server = TestServer::new("import-tops");
    let lines =
        "{\"path\":\"/services/app\"}\n{\"path\":\"/services/web/a\"}\n{\"path\":\"/config\"}\n";
    let done = import(&server, &[], lines);
    assert_eq!(done, (0, "3 znodes written\n".to_owned(), String::new()));
    assert_eq!(server.ok(&["ls", "/services"]), "app\nweb\n");
}

#[test]
fn an_import_continues_the_numbers_below_each_existing_parent() {
    let server = TestServer::new("import-numbers");
    server.ok(&["create", "/q"]);
    let lines = "{\"path\":\"/q/n-0000000007\"}\n{\"path\":\"/config\"}\n";
    assert_eq!(import(&server, &[], lines).1, "2 znodes written\n");
    let next = server.ok(&["create", "/q/n-", "--sequential"]);
    assert_eq!(next, "/q/n-0000000008\n");
}

#[test]
fn open_children_of_protected_parents_are_reported() {
    let server = TestServer::new("open-children");
    server.ok(&["create", "/a", "x", "--acl", &format!("{BOB}:cdrwa")]);
    let bob = ["--auth", "digest:bob:secret"];
    let said = "everybody may read new znodes such as /a/b, although /a is protected";
    let line = "{\"path\":\"/a/b\",\"data\":\"x\"}";
    for more in [&["--dry-run"][..], &[]] {
        let (code, _, err) = import(&server, &[&bob[..], more].concat(), line);
        assert!(code == 0 && err.contains(said), "{err}");
    }
    let list = format!("world:anyone:r,{BOB}:cdrwa");
    server.ok(&["create", "/readable", "x", "--acl", &list]);
    let line = "{\"path\":\"/readable/b\",\"data\":\"x\"}";
    let (_, _, err) = import(&server, &bob, line);
    let said = "everybody may change new znodes such as /readable/b, although /readable is";
    assert!(err.contains(said), "{err}");
    let file = server.directory.join("file");
    std::fs::write(&file, "x").unwrap();
    let apply = ["config", "apply", "/a/c", file.to_str().unwrap()];
    let (_, _, err) = server.run(&[&apply[..], &bob].concat());
    assert!(err.contains("/a/c"), "{err}");
    let list = ["--acl", "auth::cdrwa"];
    let apply = ["config", "apply", "/a/d", file.to_str().unwrap()];
    assert_eq!(server.ok(&[&apply[..], &bob, &list].concat()), "+ /a/d\n");
}

#[test]
fn flags_of_a_clickhouse_keeper_are_copied_only_on_request() {
    let here = TestServer::new("keeper-here");
    let there = TestServer::new("keeper-there");
    for path in ["/app", "/app/keeper", "/keeper", "/keeper/feature_flags"] {
        here.ok(&["create", path]);
    }
    let left_out = |path: &str, (code, _, told): (i32, String, String)| {
        assert_eq!(code, 0, "{told}");
        let expected = format!("grevy: {path}: left out, because ClickHouse Keeper");
        assert!(told.starts_with(&expected), "{told}");
    };
    let run = |arguments: &[&str]| finish_with(here.command(arguments), "");
    let exported = run(&["export"]);
    assert!(!exported.1.contains("feature_flags") && exported.1.contains("/app/keeper"));
    left_out("/keeper", exported);
    let mirror = ["mirror", "/", "--to-server", &there.address];
    left_out("/keeper", run(&mirror));
    assert_eq!(there.ok(&["ls"]), "app\nzookeeper\n");
    let mirror = ["mirror", "/keeper", "--to-server", &there.address];
    assert_eq!(run(&mirror).2, "");
    assert_eq!(there.ok(&["ls", "/keeper"]), "feature_flags\n");
    // A Keeper lets nobody delete its own.
    let mirror = ["mirror", "/app", "/", "--to-server", &there.address];
    run(&[&mirror[..], &["--delete"]].concat());
    assert_eq!(there.ok(&["ls", "/keeper"]), "feature_flags\n");
    here.ok(&[
        "cp",
        "-r",
        "/keeper",
        "/app/keeper",
        "--existing",
        "overwrite",
    ]);
    left_out("/app/keeper", run(&["cp", "-r", "/app", "/copy"]));
    assert_eq!(here.ok(&["ls", "/copy"]), "");
}
