//! Tests tools for files, with the files of a server.

use crate::test_server::{PATIENCE, TestServer, directory, finish, grevy};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// Makes a data directory whose log has eight transactions on znodes.
fn used(name: &str) -> PathBuf {
    let server = TestServer::new(name);
    for line in [
        &["create", "/a", "hello"][..],
        &["create", "/a/b", "x", "--acl", "world:anyone:r"],
        &["create", "/c", "--ttl", "100000"],
        &["create", "/d", "--container"],
        &["set", "/a", "world"],
        &["setAcl", "/a", "world:anyone:cdrw"],
        &["rm", "/d"],
        &["create", "/e", "last"],
    ] {
        server.ok(line);
    }
    server.stop().join("data")
}

fn run(arguments: &[&str]) -> (i32, String, String) {
    finish(grevy(arguments))
}

fn text(path: &Path) -> &str {
    path.to_str().expect("paths of tests are text")
}

/// Returns the zxids in the names of the files that begin with `prefix`, in ascending order.
fn zxids(data: &Path, prefix: &str) -> Vec<u64> {
    let files = fs::read_dir(data.join("version-2")).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let zxid = |name: String| u64::from_str_radix(name.strip_prefix(prefix)?, 16).ok();
    let mut zxids: Vec<u64> = names.filter_map(zxid).collect();
    zxids.sort_unstable();
    zxids
}

/// Returns the offset of `text` in a log.
fn offset_of(log: &Path, text: &str) -> usize {
    let content = fs::read(log).unwrap();
    let at = content
        .windows(text.len())
        .position(|window| window == text.as_bytes());
    at.expect("it is in the log")
}

fn flip(file: &Path, at: usize) {
    let mut content = fs::read(file).unwrap();
    content[at] ^= 1;
    fs::write(file, content).unwrap();
}

#[test]
fn the_log_of_a_running_server_is_not_repaired_in_place() {
    let server = TestServer::new("repair-running");
    server.ok(&["create", "/a", "hello"]);
    let log = server.data().join("version-2/log.1");
    let (code, _, err) = run(&["repair", text(&log), "--yes", "--in-place"]);
    assert!(code == 2 && err.contains("stop the server"), "{err}");
    assert_eq!(run(&["repair", text(&log), "--dry-run"]).0, 0);
}

#[test]
fn logs_are_shown_and_filtered() {
    let data = used("log");
    let log = data.join("version-2/log.1");
    let (code, out, err) = run(&["inspect", "log", text(&log)]);
    assert_eq!((code, err.as_str()), (0, ""));
    let operations: Vec<&str> = out
        .lines()
        .filter_map(|line| line.split("  ").nth(4))
        .filter(|line| !line.ends_with("Session") && !line.contains("Session "))
        .collect();
    assert_eq!(
        operations,
        [
            "create2 /a 5 bytes acl world:anyone:cdrwa",
            "create2 /a/b 1 bytes acl world:anyone:r",
            "createTTL /c 0 bytes ttl 100000 ms acl world:anyone:cdrwa",
            "createContainer /d 0 bytes acl world:anyone:cdrwa",
            "setData /a 5 bytes version 1",
            "setACL /a acl world:anyone:cdrw aversion 1",
            "delete /d",
            "create2 /e 4 bytes acl world:anyone:cdrwa",
        ]
    );
    assert!(out.ends_with("bytes\n") || out.contains(" transactions, the last ends at offset "));
    // Shows a directory, with a filter, data and JSON.
    let (code, out, _) = run(&[
        "inspect",
        "log",
        text(&data),
        "--path",
        "/a",
        "--output",
        "json",
    ]);
    assert_eq!(code, 0);
    let objects: Vec<serde_json::Value> = out
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let seen: Vec<_> = objects
        .iter()
        .map(|object| (object["op"].as_str(), object["data"].as_str()))
        .collect();
    assert_eq!(
        seen,
        [
            (Some("create2"), Some("hello")),
            (Some("create2"), Some("x")),
            (Some("setData"), Some("world")),
            (Some("setACL"), None),
            (None, None),
        ]
    );
    let zxid = objects[2]["zxid"].as_str().unwrap();
    let range = ["inspect", "log", text(&log), "--from", zxid, "--to", zxid];
    let (_, out, _) = run(&range);
    assert_eq!(out.lines().count(), 2, "{out}");
    let session = objects[0]["session"].as_str().unwrap();
    let (_, out, _) = run(&["inspect", "log", text(&log), "--session", session]);
    assert_eq!(
        out.lines().count(),
        4,
        "open, create, close, the end: {out}"
    );
}

#[test]
fn snapshots_are_shown_summed_and_compared() {
    let data = used("snapshot");
    let empty = data.join("version-2/snapshot.0");
    let (code, out, _) = run(&["inspect", "snapshot", text(&empty)]);
    assert_eq!((code, out.lines().count()), (0, 6), "{out}");
    assert!(out.contains("4 znodes with 0 bytes of data, 0 sessions"));
    let (_, out, _) = run(&["inspect", "snapshot", text(&empty), "--sizes"]);
    assert!(
        out.ends_with(
            "           4               0  /\n           3               0  /zookeeper\n"
        )
    );
    let (_, out, _) = run(&[
        "inspect",
        "snapshot",
        text(&empty),
        "--output",
        "json",
        "--data",
    ]);
    let znode = out.lines().find(|line| line.contains("/config")).unwrap();
    let znode: serde_json::Value = serde_json::from_str(znode).unwrap();
    assert_eq!(znode["acl"], serde_json::json!(["world:anyone:r"]));
    assert_eq!(znode["data"], "");
    // Compares the snapshot with itself, and reads a file that is no snapshot.
    let (code, out, _) = run(&["inspect", "compare", text(&empty), text(&empty)]);
    assert_eq!((code, out.as_str()), (0, ""));
    let log = data.join("version-2/log.1");
    let (code, _, err) = run(&["inspect", "snapshot", text(&log)]);
    assert_eq!(code, 1);
    assert!(
        err.contains("is damaged or incomplete: it does not begin"),
        "{err}"
    );
    assert_eq!(err.lines().count(), 1);
}

#[test]
fn damage_is_reported_with_file_and_offset() {
    let data = used("verify");
    let log = data.join("version-2/log.1");
    let (code, out, _) = run(&["verify", text(&data)]);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("A server would start at zxid "), "{out}");
    assert!(!out.contains("damaged") && !out.contains("note"), "{out}");
    // A missing directory is a wrong argument, not missing data.
    let (code, _, err) = run(&["verify", "/nowhere"]);
    assert_eq!(code, 2);
    assert_eq!(
        err,
        "grevy: cannot list /nowhere/version-2: No such file or directory (os error 2); check \
         the path\n"
    );
    flip(&log, offset_of(&log, "hello"));
    let (code, out, _) = run(&["verify", text(&data), "--output", "json"]);
    assert_eq!(code, 1, "{out}");
    let found: serde_json::Value = serde_json::from_str(out.lines().next().unwrap()).unwrap();
    assert_eq!(found["type"], "damaged");
    assert_eq!(found["file"], text(&log));
    assert_eq!(found["what"], "a record's checksum is wrong");
    assert!(found["offset"].as_u64().is_some());
    assert!(out.ends_with("{\"type\":\"verdict\",\"sound\":false,\"start\":null}\n"));
    let (code, out, err) = run(&["inspect", "log", text(&log)]);
    assert_eq!(code, 1);
    assert!(out.contains("\nCRC ERROR  "), "reading goes on: {out}");
    assert!(err.contains("the checksum of 0x2 is wrong"), "{err}");
}

#[test]
fn a_single_snapshot_or_log_is_checked_whatever_its_name_is() {
    let data = used("verify-single").join("version-2");
    let snapshot = fs::read_dir(&data)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .find(|path| text(path).contains("snapshot."));
    let snapshot = snapshot.expect("a server writes one");
    let (renamed, half) = (data.join("backup"), data.join("half"));
    let content = fs::read(&snapshot).unwrap();
    fs::write(&renamed, &content).unwrap();
    fs::write(&half, &content[..content.len() / 2]).unwrap();
    let log = data.join("log.1");
    for (file, code, expected) in [
        (&snapshot, 0, " znodes"),
        (&renamed, 0, " znodes"),
        (&log, 0, " transactions"),
        (&half, 1, "incomplete"),
    ] {
        let (found, out, err) = run(&["verify", text(file)]);
        assert_eq!((found, err.as_str()), (code, ""), "{out}");
        assert_eq!(out.lines().count(), 1, "{out}");
        assert!(out.contains(expected), "{out}");
    }
}

#[test]
fn transactions_above_the_default_limit_are_noted() {
    let server = TestServer::start(directory("long"), "jute.maxbuffer=4000000\n");
    let large = server.directory.join("large");
    fs::write(&large, vec![b'x'; 3_000_000]).unwrap();
    server.ok(&["create", "/large", "--file", text(&large)]);
    server.ok(&["create", "/last"]);
    let data = server.stop().join("data");
    let log = data.join("version-2/log.1");
    let (code, out, _) = run(&["verify", text(&data)]);
    assert_eq!(code, 0, "{out}");
    for expected in [
        &format!("note     {} at offset ", log.display()),
        ": contains a transaction of 30000",
        "a server starts only if jute.maxbuffer plus jute.maxbuffer.extrasize is at least that",
    ] {
        assert!(out.contains(expected), "{expected} in {out}");
    }
    let (code, out, _) = run(&["repair", text(&log), "--dry-run"]);
    assert_eq!(code, 0, "{out}");
    let (code, out, _) = run(&["inspect", "log", text(&log)]);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("create2 /large 3000000 bytes"), "{out}");
}

#[test]
fn leftovers_of_a_crash_are_notes_not_damage() {
    let data = used("leftovers");
    let version = data.join("version-2");
    let snapshot = fs::read(version.join("snapshot.0")).unwrap();
    fs::write(version.join("snapshot.1000"), &snapshot[..200]).unwrap();
    let log = version.join("log.1");
    let records = fs::read(&log).unwrap();
    // Appends half a record, beyond the part that the mark calls durable.
    let end = records.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let torn = [&records[..end], &records[16..48]].concat();
    fs::write(&log, torn).unwrap();
    let (code, out, _) = run(&["verify", text(&data)]);
    assert_eq!(code, 0, "{out}");
    for expected in [
        "snapshot.1000: when a server starts: passed over ",
        &format!("log.1 at offset {end}: when a server starts: cut 32 bytes off the end"),
    ] {
        assert!(out.contains(expected), "{expected} in {out}");
    }
}

#[test]
fn damaged_log_is_repaired_as_a_copy_or_in_place() {
    let data = used("repair");
    let log = data.join("version-2/log.1");
    let intact = fs::read(&log).unwrap();
    let last = offset_of(&log, "last");
    let (code, out, _) = run(&["repair", text(&log)]);
    assert_eq!((code, out), (0, format!("{} is sound\n", log.display())));
    // Changes one letter of the data. The repair keeps the record's content.
    flip(&log, last);
    let damaged = fs::read(&log).unwrap();
    let (code, out, _) = run(&["repair", text(&log), "--dry-run"]);
    assert_eq!(code, 1);
    assert!(out.contains("create2 /e \"mast\""), "{out}");
    let (code, _, err) = run(&["repair", text(&log)]);
    assert_eq!(code, 2);
    assert!(err.contains("add --yes to confirm"), "{err}");
    fs::set_permissions(&log, fs::Permissions::from_mode(0o600)).unwrap();
    let (code, out, _) = run(&["repair", text(&log), "--yes"]);
    let repaired = data.join("version-2/log.1.repaired");
    assert_eq!(code, 0);
    let mode = fs::metadata(&repaired).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "nobody else gets to read the data");
    assert!(
        out.ends_with(&format!("wrote {}\n", repaired.display())),
        "{out}"
    );
    assert_eq!(
        fs::read(&log).unwrap(),
        damaged,
        "the old one is left alone"
    );
    let (code, ..) = run(&["repair", text(&repaired)]);
    assert_eq!(code, 0);
    let (code, _, err) = run(&["repair", text(&log), "--yes"]);
    assert_eq!(code, 2);
    assert!(err.contains("exists already"), "{err}");
    let (code, ..) = run(&["repair", text(&log), "--yes", "--in-place"]);
    assert_eq!(code, 0);
    let backup = data.join("version-2/log.1.damaged");
    assert_eq!(fs::read(backup).unwrap(), damaged);
    let (code, out, _) = run(&["verify", text(&data)]);
    // The digests show that the data has changed.
    assert_eq!(code, 1, "{out}");
    assert!(
        out.contains("does not match the digests in the log from transaction"),
        "{out}"
    );
    // Cuts the log inside the last transactions. The mark shows that acknowledged data is lost.
    fs::write(&log, &intact[..last]).unwrap();
    let (code, out, _) = run(&["repair", text(&log), "--dry-run"]);
    assert_eq!(code, 1);
    assert!(
        out.contains("the file ends inside a record; cut the remaining"),
        "{out}"
    );
    assert!(
        out.contains("only with grevy.cutUnmarkedTail=true"),
        "{out}"
    );
}

#[test]
fn snapshots_are_compared() {
    let data = used("compare");
    let snapshots = || {
        let names = fs::read_dir(data.join("version-2")).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<_> = names.filter(|name| name.starts_with("snapshot.")).collect();
        names.sort();
        names
    };
    let directory = data.parent().expect("the test's directory").to_owned();
    let server = TestServer::start(directory, "snapCount=2\n");
    let end = Instant::now() + PATIENCE;
    while snapshots().len() < 2 {
        assert!(Instant::now() < end, "no snapshot is taken");
        server.ok(&["set", "/e", "again"]);
    }
    drop(server);
    let files = snapshots();
    let [old, new] = [&files[0], &files[1]].map(|name| data.join("version-2").join(name));
    let (code, out, _) = run(&["inspect", "compare", text(&old), text(&new)]);
    assert_eq!(code, 1);
    assert!(
        out.contains("        +2           +6          2  /a\n"),
        "{out}"
    );
    let (_, out, _) = run(&["inspect", "compare", text(&new), text(&old), "--znodes"]);
    assert!(
        out.starts_with("- /a -5 bytes\n- /a/b -1 bytes\n- /c +0 bytes\n"),
        "{out}"
    );
    let few = [
        "inspect",
        "compare",
        text(&old),
        text(&new),
        "--min-znodes",
        "100",
    ];
    assert_eq!(run(&few).0, 0);
}

/// A server purges its own logs, and keeps the older ones that it took over.
#[test]
fn a_gap_between_logs_is_damage_unless_it_follows_those_of_a_java_server() {
    let data = used("verify-gap");
    fs::write(data.join("version-2/grevy.inherited"), "0x10\n").unwrap();
    let server = TestServer::start(data.parent().unwrap().to_owned(), "snapCount=4\n");
    let end = Instant::now() + PATIENCE;
    while zxids(&data, "log.")
        .get(1)
        .is_none_or(|first| *first < 0x30)
    {
        assert!(Instant::now() < end, "no log is purged");
        server.ok(&["create", "/n-", "--sequential"]);
    }
    server.stop();
    let (code, out, _) = run(&["verify", text(&data)]);
    assert_eq!(code, 0, "{out}");
    let logs = zxids(&data, "log.");
    for first in &logs[1..logs.len() - 1] {
        fs::remove_file(data.join(format!("version-2/log.{first:x}"))).unwrap();
    }
    let (code, out, _) = run(&["verify", text(&data)]);
    assert!(code == 1 && out.contains("are missing"), "{out}");
}

/// A Java learner keeps its old logs when it gets a leader's snapshot.
#[test]
fn a_gap_that_ends_at_a_snapshot_is_damage_only_among_the_servers_own_logs() {
    let settings = "snapCount=4\nautopurge.purgeInterval=0\n";
    let server = TestServer::start(directory("verify-snap-gap"), settings);
    let data = server.data();
    let behind_snapshot = || {
        let snapshots = zxids(&data, "snapshot.");
        let logs = zxids(&data, "log.");
        (2..logs.len()).find(|at| snapshots.contains(&(logs[*at] - 1)))
    };
    let end = Instant::now() + PATIENCE;
    while behind_snapshot().is_none() {
        assert!(Instant::now() < end, "no log follows a snapshot");
        server.ok(&["create", "/n-", "--sequential"]);
    }
    server.stop();
    let logs = zxids(&data, "log.");
    let gone = logs[behind_snapshot().unwrap() - 1];
    fs::remove_file(data.join(format!("version-2/log.{gone:x}"))).unwrap();
    assert_eq!(run(&["verify", text(&data)]).0, 1);
    fs::remove_file(data.join("version-2/grevy.durable")).unwrap();
    assert!(
        run(&["verify", text(&data)])
            .1
            .contains("are missing between")
    );
    fs::write(data.join("version-2/grevy.inherited"), "0xffff\n").unwrap();
    let (code, out, _) = run(&["verify", text(&data)]);
    assert!(code == 0 && out.contains("only in a snapshot"), "{out}");
}

#[test]
fn a_path_to_show_may_end_with_a_slash_and_must_begin_with_one() {
    let data = used("slashes");
    let show = |path| run(&["inspect", "log", text(&data), "--path", path]);
    assert!(show("/a").1.contains("/a/b"));
    assert_eq!(show("/a/"), show("/a"));
    assert_eq!(show("a").0, 2);
}

#[test]
fn snapshots_differ_by_data_with_equal_checksums_and_not_by_numbers_of_equal_lists() {
    let snapshot = |name: &str, change: &[&str], data: &[u8]| {
        let server = TestServer::start(directory(name), "snapCount=2\n");
        let file = server.directory.join("value");
        fs::write(&file, data).unwrap();
        server.ok(&["create", "/a", "--file", text(&file)]);
        server.ok(change);
        let newest = || {
            zxids(&server.data(), "snapshot.")
                .pop()
                .filter(|zxid| *zxid > 6)
        };
        let end = Instant::now() + PATIENCE;
        while newest().is_none() {
            assert!(Instant::now() < end, "no snapshot is taken");
            server.ok(&["stat", "/a"]);
        }
        let name = format!("data/version-2/snapshot.{:x}", newest().unwrap());
        server.stop().join(name)
    };
    // Each value ends in its CRC-32.
    let a = snapshot("equal-a", &["stat", "/"], b"1\xb7\xef\xdc\x83");
    let open = ["setAcl", "/", "world:anyone:cdrwa"];
    let b = snapshot("equal-b", &open, b"2\x0d\xbe\xd5\x1a");
    let (_, out, _) = run(&["inspect", "compare", text(&a), text(&b), "--znodes"]);
    assert_eq!(out, "~ /a +0 bytes\n");
}
