//! Tests `grevy config`, which copies subtrees to local folders and back.

use crate::test_server::{TestServer, finish};
use std::fs;

#[test]
fn folder_is_written_compared_and_applied() {
    let server = TestServer::new("config");
    server.ok(&["create", "/app/db", "host=a\nport=1\n", "--parents"]);
    server.ok(&["create", "/app/deep/leaf", "x", "--parents"]);
    server.ok(&["set", "/app/deep", "own"]);
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    assert_eq!(server.ok(&["config", "get", "/app", local]), "");
    assert_eq!(fs::read(folder.join("db")).unwrap(), b"host=a\nport=1\n");
    assert_eq!(fs::read(folder.join("deep/leaf")).unwrap(), b"x");
    assert_eq!(fs::read(folder.join("deep/.znode")).unwrap(), b"own");
    assert!(!folder.join(".znode").exists(), "/app has no data");
    assert_eq!(server.ok(&["config", "diff", "/app", local]), "");

    fs::write(folder.join("db"), "host=b\nport=1\n").unwrap();
    fs::write(folder.join("new"), "n").unwrap();
    fs::remove_file(folder.join("deep/leaf")).unwrap();
    let (code, out, _) = server.run(&["config", "diff", "/app", local, "--delete"]);
    assert_eq!(code, 1);
    let difference = "~ /app/db\n    - host=a\n    + host=b\n- /app/deep/leaf\n+ /app/new\n";
    assert_eq!(out, difference);
    let dry = server.ok(&["config", "apply", "/app", local, "--delete", "--dry-run"]);
    assert_eq!(dry, difference);
    assert_eq!(server.run(&["stat", "/app/new"]).0, 3, "nothing was done");
    server.ok(&["config", "apply", "/app", local]);
    assert_eq!(
        server.ok(&["get", "/app/deep/leaf"]),
        "x",
        "not without --delete"
    );
    let (code, out, err) = server.run(&["config", "diff", "/app", local]);
    assert_eq!((code, out.as_str()), (0, ""), "apply would do nothing more");
    assert!(err.contains("1 znodes without a file are kept"), "{err}");
    server.ok(&["config", "apply", "/app", local, "--delete"]);
    assert_eq!(server.ok(&["config", "diff", "/app", local]), "");
    assert_eq!(server.ok(&["get", "/app/db"]), "host=b\nport=1\n");
    assert_eq!(server.run(&["stat", "/app/deep/leaf"]).0, 3);
}

#[test]
fn folder_can_become_a_file() {
    let server = TestServer::new("config-shape");
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    fs::create_dir_all(folder.join("a/b")).unwrap();
    fs::write(folder.join("a/b/c"), "1").unwrap();
    server.ok(&["config", "apply", "/top/app", local]);
    fs::remove_dir_all(folder.join("a/b")).unwrap();
    fs::write(folder.join("a/b"), "2").unwrap();
    server.ok(&["config", "apply", "/top/app", local, "--delete"]);
    assert_eq!(server.ok(&["export", "/top/app"]).lines().count(), 3);
    assert_eq!(server.ok(&["get", "/top/app/a/b"]), "2");
}

#[test]
fn single_znode_is_set_from_a_file_or_edited() {
    let server = TestServer::new("config-edit");
    let file = server.directory.join("file");
    fs::write(&file, "one").unwrap();
    let file = file.to_str().unwrap();
    server.ok(&["config", "set", "/app/x", file]);
    assert_eq!(server.ok(&["get", "/app/x"]), "one");
    let copy = server.directory.join("copy");
    server.ok(&["config", "get", "/app/x", copy.to_str().unwrap()]);
    assert_eq!(fs::read(copy).unwrap(), b"one");
    let edit = |editor: &str| {
        let mut command = server.command(&["config", "edit", "/app/x"]);
        command.env_remove("VISUAL").env("EDITOR", editor);
        command.env("TMPDIR", &server.directory);
        finish(command)
    };
    assert_eq!(edit("sed -i s/one/two/"), (0, String::new(), String::new()));
    assert_eq!(server.ok(&["get", "/app/x"]), "two");
    assert_eq!(edit("false").0, 1);
    // Another client changes the znode while the editor runs.
    let grevy = env!("CARGO_BIN_EXE_grevy");
    let address = &server.address;
    let meanwhile = format!("{grevy} set /app/x three --server {address}; echo four >");
    let (code, _, err) = edit(&meanwhile);
    assert_eq!(code, 4);
    let kept = err.trim_end().rsplit(' ').next().unwrap();
    assert_eq!(fs::read_to_string(kept).unwrap(), "four\n");
    assert_eq!(server.ok(&["get", "/app/x"]), "three");
}

#[test]
fn refused_changes_leave_znodes_unchanged() {
    let server = TestServer::new("config-refused");
    let folder = server.directory.join("local");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("big"), vec![b'x'; 1 << 20]).unwrap();
    let local = folder.to_str().unwrap();
    let (code, _, err) = server.run(&["config", "apply", "/app", local]);
    assert_eq!(code, 4);
    assert!(err.contains("do not fit into one transaction"), "{err}");
    assert!(err.contains("the largest change is /app/big"), "{err}");
    assert_eq!(server.run(&["stat", "/app"]).0, 3);
    // Alone it is for the server to say.
    let big = folder.join("big");
    let (code, _, err) = server.run(&["config", "set", "/big", big.to_str().unwrap()]);
    assert!(code == 8 && err.contains("jute.maxbuffer"), "{err}");
    let (code, _, err) = server.run(&["config", "diff", "/app", "/no/such/folder"]);
    assert_eq!(code, 2);
    assert!(err.contains("cannot read /no/such/folder"), "{err}");
}

#[test]
fn files_of_deleted_znodes_are_removed() {
    let server = TestServer::new("config-again");
    for (path, data) in [
        ("/app", ""),
        ("/app/a", "1"),
        ("/app/b", "2"),
        ("/app/deep", ""),
        ("/app/deep/leaf", "3"),
        ("/app/edited", "4"),
        ("/app/.hidden", "5"),
    ] {
        server.ok(&["create", path, data]);
    }
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    let get = ["config", "get", "/app", local];
    server.ok(&get);
    for path in ["/app/a", "/app/deep", "/app/edited"] {
        server.ok(&["rm", "-r", path]);
    }
    server.ok(&["create", "/app/b/child", "6"]);
    fs::write(folder.join("edited"), "mine").unwrap();
    fs::write(folder.join("own"), "mine").unwrap();
    let (code, _, err) = server.run(&get);
    assert_eq!(code, 0);
    assert!(
        err.contains("kept your edited files as ")
            && err.contains("these files have no znode: own; "),
        "{err}"
    );
    let mut names: Vec<_> = fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort_unstable();
    assert_eq!(names, [".grevy.json", ".hidden", "b", "edited~", "own"]);
    assert_eq!(fs::read(folder.join("edited~")).unwrap(), b"mine");
    assert_eq!(fs::read(folder.join("b/.znode")).unwrap(), b"2");
    // A second edited file gets another backup name.
    for (edit, backup) in [("first", "b/child~"), ("second", "b/child.~2~")] {
        fs::write(folder.join("b/child"), edit).unwrap();
        assert_eq!(server.run(&get).0, 0);
        assert_eq!(fs::read_to_string(folder.join(backup)).unwrap(), edit);
        assert_eq!(fs::read(folder.join("b/child")).unwrap(), b"6");
    }
    for name in ["own", "edited~", "b/child~", "b/child.~2~"] {
        fs::remove_file(folder.join(name)).unwrap();
    }
    let diff = ["config", "diff", "/app", local, "--delete"];
    assert_eq!(server.ok(&diff), "");
    fs::write(folder.join(".hidden"), "edited").unwrap();
    let apply = ["config", "apply", "/app", local, "--delete"];
    assert_eq!(server.ok(&apply), "~ /app/.hidden\n    - 5\n    + edited\n");
}

#[test]
fn leftovers_in_a_folder_do_not_bring_its_deleted_znode_back() {
    let server = TestServer::new("config-leftovers");
    for path in ["/app/stays", "/app/a/b/edited", "/app/c/leaf"] {
        server.ok(&["create", "--parents", path, "1"]);
    }
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    server.ok(&["config", "get", "/app", local]);
    fs::write(folder.join("a/b/edited"), "mine").unwrap();
    fs::write(folder.join("c/.DS_Store"), "").unwrap();
    for path in ["/app/a", "/app/c"] {
        server.ok(&["rm", "-r", path]);
    }
    let (code, _, err) = server.run(&["config", "get", "/app", local]);
    assert!(code == 0 && err.contains("local/a~"), "{err}");
    assert_eq!(fs::read(folder.join("a~/b~/edited~")).unwrap(), b"mine");
    assert_eq!(
        server.run(&["config", "apply", "/app", local, "--yes"]).0,
        0
    );
    assert_eq!(server.ok(&["ls", "/app"]), "stays\n");
}

#[test]
fn folders_with_the_users_files_are_kept() {
    let server = TestServer::new("config-own");
    server.ok(&["create", "/app/deep/leaf", "1", "--parents"]);
    server.ok(&["set", "/app/deep", "own"]);
    let folder = server.directory.join("local");
    let get = ["config", "get", "/app", folder.to_str().unwrap()];
    server.ok(&get);
    fs::write(folder.join("deep/notes"), "mine").unwrap();
    server.ok(&["rm", "/app/deep/leaf"]);
    let (code, _, err) = server.run(&get);
    assert_eq!(code, 0, "{err}");
    assert!(
        err.contains("these files have no znode: deep/notes; "),
        "{err}"
    );
    assert_eq!(fs::read(folder.join("deep/.znode")).unwrap(), b"own");
    assert!(!folder.join("deep/leaf").exists());
}

#[test]
fn skipped_files_leave_their_znodes_unchanged() {
    let server = TestServer::new("config-alone");
    server.ok(&["set", "/", "root's own"]);
    server.ok(&["create", "/.git", "a znode"]);
    let folder = server.directory.join("local");
    fs::create_dir_all(folder.join(".git/objects")).unwrap();
    fs::create_dir_all(folder.join("app")).unwrap();
    for name in [".git/HEAD", "app/db", "app/db~", "app/.db.swp"] {
        fs::write(folder.join(name), "x").unwrap();
    }
    std::os::unix::fs::symlink("db", folder.join("app/link")).unwrap();
    let local = folder.to_str().unwrap();
    let (code, out, err) = server.run(&["config", "apply", "/", local, "--delete"]);
    assert_eq!((code, out.as_str()), (0, "+ /app\n+ /app/db\n"));
    assert_eq!(
        err,
        "grevy: skipped .git, app/.db.swp, app/db~, app/link; --all includes hidden files, backups \
         and links to files\n"
    );
    assert_eq!(server.ok(&["get", "/"]), "root's own");
    assert_eq!(server.ok(&["get", "/.git"]), "a znode");
    assert_eq!(server.ok(&["ls", "/app"]), "db\n");
    server.ok(&["config", "apply", "/", local, "--all"]);
    assert_eq!(server.ok(&["ls", "/app"]), ".db.swp\ndb\ndb~\nlink\n");
    assert_eq!(server.ok(&["get", "/.git/HEAD"]), "x");
}

#[test]
fn mounted_config_maps_are_applied() {
    let server = TestServer::new("config-mounted");
    let folder = server.directory.join("mounts");
    let map = folder.join("map");
    fs::create_dir_all(map.join("..2026_12_24/deep")).unwrap();
    fs::write(map.join("..2026_12_24/db"), "x").unwrap();
    fs::write(map.join("..2026_12_24/deep/leaf"), "y").unwrap();
    for (target, name) in [
        ("..2026_12_24", "..data"),
        ("..data/db", "db"),
        ("..data/deep", "deep"),
    ] {
        std::os::unix::fs::symlink(target, map.join(name)).unwrap();
    }
    for (path, local, more) in [
        ("/top", &map, "--yes"),
        ("/all", &map, "--all"),
        ("/above/map", &map, "--all"),
    ] {
        server.ok(&["config", "apply", path, local.to_str().unwrap(), more]);
        assert_eq!(server.ok(&["ls", path]), "db\ndeep\n");
        assert_eq!(server.ok(&["get", &format!("{path}/deep/leaf")]), "y");
    }
    let diff = ["config", "diff", "/above", folder.to_str().unwrap()];
    assert_eq!(server.ok(&diff), "");
}

#[test]
fn missing_parents_are_part_of_what_is_shown() {
    let server = TestServer::new("config-parents");
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("a"), "1").unwrap();
    let expected = "+ /new\n+ /new/app\n+ /new/app/a\n";
    let (code, out, _) = server.run(&["config", "diff", "/new/app", local]);
    assert_eq!((code, out.as_str()), (1, expected));
    let apply = ["config", "apply", "/new/app", local];
    assert_eq!(server.ok(&[&apply[..], &["--dry-run"]].concat()), expected);
    assert_eq!(server.ok(&apply), expected);
    assert_eq!(server.ok(&["ls", "-R", "/new"]).lines().count(), 3);
}

#[test]
fn a_folder_of_empty_folders_or_of_a_deeper_znode_deletes_nothing() {
    let server = TestServer::new("config-wider");
    server.ok(&["create", "/prod/app/a", "x", "--parents"]);
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    let refusal = |path| {
        let (code, _, err) = server.run(&["config", "apply", path, local, "--delete"]);
        assert_eq!(code, 4, "{err}");
        err
    };
    fs::create_dir_all(folder.join("sub")).unwrap();
    assert!(refusal("/prod/app").contains("has no files"));
    fs::remove_dir(folder.join("sub")).unwrap();
    server.ok(&["config", "get", "/prod/app", local]);
    assert!(refusal("/prod").contains("has the files of /prod/app"));
    assert_eq!(server.ok(&["get", "/prod/app/a"]), "x");
}

#[test]
fn an_empty_folder_deletes_nothing() {
    let server = TestServer::new("config-empty");
    server.ok(&["create", "/app/a", "x", "--parents"]);
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    fs::create_dir_all(folder.join(".git")).unwrap();
    for verb in ["diff", "apply"] {
        let (code, out, err) = server.run(&["config", verb, "/app", local, "--delete"]);
        assert_eq!((code, out.as_str()), (4, ""), "{verb}");
        assert!(
            err.contains("would delete all 1 znodes below /app"),
            "{err}"
        );
    }
    assert_eq!(server.ok(&["get", "/app/a"]), "x");
}

#[test]
fn links_are_not_said_to_become_znodes() {
    let server = TestServer::new("config-link");
    server.ok(&["create", "/app/a", "x", "--parents"]);
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    fs::create_dir_all(&folder).unwrap();
    std::os::unix::fs::symlink("/nowhere", folder.join("link")).unwrap();
    assert_eq!(server.ok(&["config", "get", "/app", local]), "");
}

#[test]
fn hidden_files_of_znodes_are_applied_to_other_paths_too() {
    let server = TestServer::new("config-elsewhere");
    server.ok(&["create", "/app/.hidden", "x", "--parents"]);
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    server.ok(&["config", "get", "/app", local]);
    server.ok(&["config", "apply", "/copy", local]);
    assert_eq!(server.ok(&["get", "/copy/.hidden"]), "x");
}

#[test]
fn an_unfinished_folder_deletes_nothing() {
    let server = TestServer::new("config-unfinished");
    for znode in ["/app/a", "/app/b", "/app/c"] {
        server.ok(&["create", znode, "x", "--parents"]);
    }
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    fs::create_dir_all(&folder).unwrap();
    // Nothing can be written where this link leads.
    std::os::unix::fs::symlink("/nowhere/b", folder.join("b")).unwrap();
    assert_eq!(server.run(&["config", "get", "/app", local]).0, 2);
    let apply = ["config", "apply", "/app", local, "--delete"];
    let (code, out, err) = server.run(&apply);
    assert!(code == 4 && err.contains("did not finish"), "{out}{err}");
    assert_eq!(server.ok(&["ls", "/app"]), "a\nb\nc\n");
    fs::remove_file(folder.join("b")).unwrap();
    server.ok(&["config", "get", "/app", local]);
    assert_eq!(server.ok(&apply), "");
}

#[test]
fn changes_of_others_are_not_undone_unnoticed() {
    let server = TestServer::new("config-others");
    for znode in ["/app/a", "/app/b", "/app/c"] {
        server.ok(&["create", znode, "old", "--parents"]);
    }
    let folder = server.directory.join("local");
    let local = folder.to_str().unwrap();
    server.ok(&["config", "get", "/app", local]);
    fs::write(folder.join("c"), "mine").unwrap();
    assert_eq!(server.run(&["config", "diff", "/app", local]).2, "");
    server.ok(&["set", "/app/a", "new"]);
    server.ok(&["rm", "/app/b"]);
    let (_, _, err) = server.run(&["config", "diff", "/app", local]);
    assert!(err.contains("not edited here: /app/a, /app/b; "), "{err}");
    assert_eq!(server.run(&["config", "get", "/app", local]).0, 0);
    assert_eq!(server.run(&["config", "diff", "/app", local]).0, 0);
    assert_eq!(fs::read(folder.join("c~")).unwrap(), b"mine");
}

#[test]
fn edits_of_a_single_file_are_kept() {
    let server = TestServer::new("config-file");
    let file = server.directory.join("file");
    let get = ["config", "get", "/a", file.to_str().unwrap()];
    server.ok(&["create", "/a", "1"]);
    fs::write(&file, "mine").unwrap();
    for (edit, kept) in [("mine", "file~"), ("again", "file.~2~")] {
        fs::write(&file, edit).unwrap();
        let (code, _, err) = server.run(&get);
        assert_eq!(code, 0);
        assert!(
            err.starts_with("grevy: kept your edited file as ") && err.contains(kept),
            "{err}"
        );
        let kept = server.directory.join(kept);
        assert_eq!(fs::read_to_string(kept).unwrap(), edit);
        assert_eq!(fs::read(&file).unwrap(), b"1");
    }
    // The file is as the last call wrote it, so nothing is lost.
    server.ok(&["set", "/a", "2"]);
    server.ok(&get);
    assert_eq!(fs::read(&file).unwrap(), b"2");
    assert_eq!(server.ok(&["config", "get", "/a", "/dev/stdout"]), "2");
}

#[test]
fn a_znode_that_is_replaced_during_the_edit_is_left_alone() {
    let server = TestServer::new("config-replaced");
    server.ok(&["create", "/x", "one"]);
    let grevy = env!("CARGO_BIN_EXE_grevy");
    let editor = format!("{grevy} rm /x; {grevy} create /x two; echo three >");
    let mut command = server.command(&["config", "edit", "/x"]);
    command.env_remove("VISUAL").env("EDITOR", editor);
    command.env("GREVY_SERVER", &server.address);
    command.env("TMPDIR", &server.directory);
    let (code, _, err) = finish(command);
    assert!(code == 4 && err.contains("your text is in"), "{err}");
    assert_eq!(server.ok(&["get", "/x"]), "two");
}

#[test]
fn a_single_znode_is_set_without_reading_its_children() {
    let server = TestServer::new("config-single");
    server.ok(&["create", "/app"]);
    server.ok(&["create", "/app/secret", "--acl", "world:anyone:a"]);
    let file = server.directory.join("file");
    fs::write(&file, "one").unwrap();
    server.ok(&["config", "set", "/app", file.to_str().unwrap()]);
    assert_eq!(server.ok(&["get", "/app"]), "one");
}
