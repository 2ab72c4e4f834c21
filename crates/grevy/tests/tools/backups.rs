//! Tests backups and restores of running servers.

use crate::ensemble::free_ports;
use crate::test_server::{PATIENCE, TestServer, directory, exit_code, finish, grevy, terminate};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// Starts a server with an admin port, and returns it with the option for that port.
pub fn start(name: &str) -> (TestServer, String) {
    start_with(name, "")
}

/// Like [`start`], with more lines in the configuration.
fn start_with(name: &str, lines: &str) -> (TestServer, String) {
    let [port, _] = free_ports();
    let lines = format!(
        "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={port}\n\
         admin.rateLimiterIntervalInMS=0\n{lines}"
    );
    let server = TestServer::start(directory(name), &lines);
    (server, format!("--admin-port={port}"))
}

#[test]
fn a_backup_is_taken_and_restored() {
    let (server, port) = start("backup");
    let backups = directory("backups");
    let folder = backups.display().to_string();
    server.ok(&["create", "/a", "old"]);
    let told = server.ok(&["backup", &folder, &port]);
    let file = told.split(": ").next().expect("a file").to_owned();
    assert!(file.contains("/snapshot."), "{told}");
    server.ok(&["set", "/a", "new"]);
    server.ok(&["create", "/b"]);
    server.ok(&["create", "/b/c"]);
    let told = server.ok(&["restore", &file, &port, "--dry-run"]);
    let expected = "2 znodes would be deleted: /b/c, /b\n1 znode with other data: /a\n";
    assert_eq!(told, expected);
    assert_eq!(server.ok(&["get", "/a"]), "new");
    server.ok(&["restore", &file, &port, "--subtree", "/a", "--yes"]);
    assert_eq!(server.ok(&["get", "/a"]), "old");
    let told = server.ok(&["restore", &file, &port, "--yes", "--output", "json"]);
    let told: Value = serde_json::from_str(&told).expect("JSON");
    assert_eq!(told["deleted"]["count"], 2, "{told}");
    let told = server.ok(&["restore", &file, &port, "--dry-run"]);
    assert_eq!(told, "nothing to restore: the data is as in the backup\n");
}

#[test]
fn a_restore_is_needed_if_only_sequence_numbers_are_lower() {
    let folder = directory("backups-counters").display().to_string();
    let (lost, port) = start("backup-counters");
    lost.ok(&["create", "/ids"]);
    lost.ok(&["create", "/ids/1"]);
    lost.ok(&["rm", "/ids/1"]);
    let file = back_up(&lost, &folder, &port);
    let (new, port) = start("backup-counters-new");
    new.ok(&["create", "/ids"]);
    let restore = |how| new.ok(&["restore", &file, &port, "--other-ensemble", how]);
    let expected = "1 znode with a higher next sequence number: /ids\n";
    assert_eq!(restore("--dry-run"), expected);
    restore("--yes");
    assert!(restore("--dry-run").starts_with("nothing to restore"));
}

#[test]
fn backups_of_lost_data_stay_after_a_restore_of_a_part() {
    let folder = directory("backups-part").display().to_string();
    let (lost, port) = start("backup-part");
    lost.ok(&["create", "/kafka/topics", "--parents"]);
    lost.ok(&["create", "/app"]);
    for data in ["1", "2", "3"] {
        lost.ok(&["set", "/app", data]);
    }
    let file = back_up(&lost, &folder, &port);
    let (new, port) = start("backup-part-new");
    new.ok(&["restore", &file, &port, "--subtree", "/app", "--yes"]);
    // Programs create their topmost znodes again when they come back.
    for path in ["/kafka", "/b", "/c"] {
        new.ok(&["create", path]);
        new.run(&["backup", &folder, &port, "--keep", "1"]);
    }
    assert!(fs::exists(&file).expect("a directory"));
}

#[test]
fn times_in_an_unknown_zone_are_refused() {
    let backups = directory("backups-zone").display().to_string();
    for (time, expected) in [
        ("03:12", "does not know the time zone TZ=Nowhere/Land"),
        ("2026-12-23T03:12:05+01:00", "has no log"),
    ] {
        let mut restore = grevy(&["restore", &backups, "--at", time]);
        restore.env("TZ", "Nowhere/Land");
        let (code, _, err) = finish(restore);
        assert_eq!(code, 2, "{err}");
        assert!(err.contains(expected), "{err}");
    }
}

#[test]
fn only_the_newest_backups_are_kept() {
    let (server, port) = start("backup-keep");
    let backups = directory("backups-keep");
    let folder = backups.display().to_string();
    fs::write(backups.join("notes.txt"), "mine").expect("a file for the test");
    for path in ["/a", "/b", "/c"] {
        server.ok(&["create", path]);
        server.ok(&["backup", &folder, &port, "--keep", "2"]);
    }
    let files = fs::read_dir(&backups).expect("a directory").count();
    assert_eq!(files, 4, "two backups, their log, and a file that is none");
}

#[test]
fn backups_of_lost_data_stay_until_one_is_restored() {
    let backups = directory("backups-lost");
    let folder = backups.display().to_string();
    let snapshots = || {
        let files = fs::read_dir(&backups).expect("a directory");
        let names = files.map(|file| file.expect("a file").file_name());
        let mut names: Vec<String> = names.filter_map(|name| name.into_string().ok()).collect();
        names.retain(|name| name.starts_with("snapshot."));
        names.sort();
        names
    };
    let (before, port) = start("backup-before");
    before.ok(&["create", "/app", "1"]);
    for data in ["2", "3", "4"] {
        before.ok(&["set", "/app", data]);
        before.ok(&["backup", &folder, &port, "--keep", "2"]);
    }
    before.stop();
    let old = snapshots();
    assert_eq!(old.len(), 2);
    // The server comes back empty, and clients soon reach later zxids than before.
    let (after, port) = start("backup-after");
    let write = |path: &str| after.ok(&["create", path]);
    (0..9).for_each(|number| drop(write(&format!("/{number}"))));
    let back_up = || {
        let (code, _, told) = after.run(&["backup", &folder, &port, "--keep", "2"]);
        assert_eq!(code, 0, "{told}");
        told
    };
    for path in ["/a", "/b", "/c"] {
        write(path);
        let told = back_up();
        assert!(told.contains("none of its znodes"), "{told}");
    }
    let now = snapshots();
    assert!(old.iter().all(|name| now.contains(name)), "{old:?} {now:?}");
    assert_eq!(now.len(), 4, "{now:?}");
    // Once all newer backups are from after a restore, somebody has seen to the loss.
    let last = backups.join(&old[1]).display().to_string();
    let (code, _, told) = after.run(&["restore", &last, &port, "--yes"]);
    assert_eq!(code, 4, "{told}");
    assert!(told.contains("or this one has lost its data"), "{told}");
    after.ok(&["restore", &last, &port, "--yes", "--other-ensemble"]);
    assert!(back_up().contains("none of its znodes"));
    write("/d");
    back_up();
    assert_eq!(snapshots().len(), 2);
}

/// Takes a backup, and returns its file.
fn back_up(server: &TestServer, folder: &str, port: &str) -> String {
    let told = server.ok(&["backup", folder, port]);
    told.split(": ").next().expect("a file").to_owned()
}

#[test]
fn backups_of_other_servers_with_lower_zxids_are_refused() {
    let folder = directory("backups-other").display().to_string();
    let (older, older_port) = start("backup-older");
    let (staging, port) = start("backup-staging");
    let (newer, newer_port) = start("backup-newer");
    for server in [&older, &newer] {
        (0..3).for_each(|_| drop(server.ok(&["ls", "/"])));
    }
    // Only the time tells this history from the backup's. For the other one, only the root's counter does.
    older.ok(&["create", "/gone"]);
    older.ok(&["rm", "/gone"]);
    older.ok(&["create", "/production"]);
    older.ok(&["ls", "/"]);
    staging.ok(&["create", "/staging"]);
    let file = back_up(&staging, &folder, &port);
    newer.ok(&["create", "/production"]);
    for (server, port) in [(&older, older_port), (&newer, newer_port)] {
        let (code, _, told) = server.run(&["restore", &file, &port, "--yes"]);
        assert_eq!(code, 4, "{told}");
        assert!(told.contains("add --other-ensemble"), "{told}");
        server.ok(&["get", "/production"]);
    }
    // A server's own backup is restored although all its znodes were replaced by others.
    staging.ok(&["rm", "/staging"]);
    staging.ok(&["create", "/new"]);
    staging.ok(&["restore", &file, &port, "--yes"]);
    staging.ok(&["get", "/staging"]);
}

#[test]
fn a_backup_does_not_replace_one_of_other_data() {
    let folder = directory("backups-same").display().to_string();
    let (first, port) = start("backup-first");
    let (second, second_port) = start("backup-second");
    // With the whole address, the command needs no session, which would change the zxid.
    let [port, second_port] = [port, second_port].map(|port| port.replace("-port=", "=127.0.0.1:"));
    first.ok(&["create", "/first"]);
    second.ok(&["create", "/second"]);
    let file = back_up(&first, &folder, &port);
    let before = fs::read(&file).expect("the backup");
    let (code, _, told) = second.run(&["backup", &folder, &second_port]);
    assert_eq!(code, 2, "{told}");
    assert!(told.contains("has other data than the ensemble"), "{told}");
    assert!(fs::read(&file).expect("the backup") == before);
    // A backup of equal data replaces the file, also a damaged one.
    for kept in [before.len(), 20] {
        fs::write(&file, &before[..kept]).expect("a file for the test");
        assert_eq!(back_up(&first, &folder, &port), file);
        assert_eq!(fs::read(&file).expect("the backup").len(), before.len());
    }
}

/// A server that begins empty, and is backed up into a folder that others have used before.
struct Life {
    server: TestServer,
    folder: String,
    /// The whole address. With it, a backup needs no session, which would change the zxid.
    admin: String,
    /// The beginning of the names of its znodes.
    prefix: &'static str,
    znodes: usize,
}

impl Life {
    fn begin(folder: &str, prefix: &'static str, lines: &str) -> Self {
        let name = folder.rsplit("tools-").next().expect("a name");
        let (server, port) = start_with(&format!("{name}-server"), lines);
        Self {
            server,
            folder: folder.to_owned(),
            admin: port.replace("-port=", "=127.0.0.1:"),
            prefix,
            znodes: 0,
        }
    }

    /// Creates znodes, with three zxids for each, and takes a backup. Returns its file and the warnings.
    fn back_up(&mut self, znodes: usize, options: &[&str]) -> (String, String) {
        for _ in 0..znodes {
            self.znodes += 1;
            let path = format!("{}{}", self.prefix, self.znodes);
            self.server.ok(&["create", &path]);
        }
        let words = [&["backup", &self.folder, &self.admin], options].concat();
        let (code, told, warnings) = self.server.run(&words);
        assert_eq!(code, 0, "{warnings}");
        let file = told.split(": ").next().expect("a file");
        (file.to_owned(), warnings)
    }

    /// Creates znodes that only the copied log has. Returns the time until which it is complete.
    fn log(&mut self, znodes: usize) -> String {
        fs::remove_file(self.back_up(znodes, &[]).0).expect("the backup is there");
        let words = ["restore", &self.folder, "--list", "--output=json"];
        let told = self.server.ok(&words);
        let last = told.lines().last().expect("a line");
        let span: Value = serde_json::from_str(last).expect("JSON");
        span["end"].as_str().expect("a span").to_owned()
    }
}

/// Counts the old and the new znodes in the state of a moment, or returns the message.
pub fn znodes_at(folder: &str, moment: &str) -> Result<[usize; 2], String> {
    let file = format!("{folder}/saved");
    let _ = fs::remove_file(&file);
    let (code, _, told) = finish(grevy(&["restore", folder, "--at", moment, "--save", &file]));
    if code != 0 {
        return Err(told);
    }
    let saved = fs::read(&file).expect("it was saved");
    let saved = String::from_utf8_lossy(&saved);
    Ok(["/old-", "/new-"].map(|prefix| saved.matches(prefix).count()))
}

#[test]
fn histories_with_the_same_zxids_both_come_back_unmixed() {
    let (mut found, mut expected) = (Vec::new(), Vec::new());
    for lines in ["", "digest.enabled=false\n"] {
        // The first new backup is empty, before the old log, within it, at its end, or behind it.
        for first in [0, 1, 3, 4, 5] {
            let folder = directory("backups-twice").display().to_string();
            let mut old = Life::begin(&folder, "/old-", lines);
            old.back_up(2, &[]);
            let old_end = old.log(2);
            drop(old);
            let mut new = Life::begin(&folder, "/new-", lines);
            let is_told = new.back_up(first, &[]).1.contains("log is missing");
            let new_end = new.log(6 - first);
            let states = [old_end, new_end].map(|end| znodes_at(&folder, &end));
            found.push((lines, first, is_told, states));
            expected.push((lines, first, true, [Ok([4, 0]), Ok([0, 6])]));
        }
    }
    assert_eq!(found, expected);
}

#[test]
fn the_log_of_a_new_history_does_not_continue_a_backup_without_log() {
    let folder = directory("backups-late-log").display().to_string();
    let lines = "digest.enabled=false\n";
    Life::begin(&folder, "/old-", lines).back_up(1, &["--no-log"]);
    let mut new = Life::begin(&folder, "/new-", lines);
    new.back_up(3, &[]);
    let found = znodes_at(&folder, "0x5");
    assert!(found.is_err_and(|told| told.contains("does not cover")));
}

#[test]
fn a_zxid_of_two_histories_is_refused() {
    let folder = directory("backups-which").display().to_string();
    let mut old = Life::begin(&folder, "/old-", "");
    old.back_up(1, &[]);
    old.log(3);
    drop(old);
    let mut new = Life::begin(&folder, "/new-", "");
    new.back_up(2, &[]);
    new.log(3);
    assert_eq!(znodes_at(&folder, "0x5"), Ok([2, 0]));
    assert_eq!(znodes_at(&folder, "0xe"), Ok([0, 5]));
    let told = znodes_at(&folder, "0x8").expect_err("both have it");
    assert!(told.contains("name a time"), "{told}");
}

#[test]
fn a_history_goes_with_its_last_backup() {
    let folder = directory("backups-gone").display().to_string();
    let mut old = Life::begin(&folder, "/old-", "");
    let (file, _) = old.back_up(1, &[]);
    old.log(3);
    drop(old);
    let mut new = Life::begin(&folder, "/new-", "");
    new.back_up(2, &[]);
    fs::remove_file(file).expect("the backup is there");
    new.back_up(1, &["--keep=1"]);
    let count = |name: &str| fs::read_dir(format!("{folder}/{name}")).map(Iterator::count);
    assert_eq!(
        [count("log").ok(), count("histories").ok()],
        [Some(2), Some(1)]
    );
    assert_eq!(znodes_at(&folder, &new.log(1)), Ok([0, 4]));
}

#[test]
fn a_backup_within_the_copied_log_stays_in_its_history() {
    let folder = directory("backups-idle").display().to_string();
    let mut life = Life::begin(&folder, "/old-", "");
    life.back_up(1, &[]);
    life.log(2);
    life.back_up(0, &["--no-log"]);
    life.log(2);
    assert_eq!(znodes_at(&folder, "0x9"), Ok([3, 0]));
    let told = life.server.ok(&["restore", &folder, "--list"]);
    assert_eq!(told.matches("every moment").count(), 1, "{told}");
}

#[test]
fn a_backup_without_label_keeps_the_log_of_a_later_history() {
    // The first history has the zxid of that backup, too, or it has not.
    for (old_znodes, old_stays) in [(3, false), (4, true)] {
        let folder = directory("backups-unlabelled").display().to_string();
        let mut old = Life::begin(&folder, "/old-", "");
        let (old_file, _) = old.back_up(1, &[]);
        old.log(old_znodes);
        drop(old);
        let mut new = Life::begin(&folder, "/new-", "");
        let (first, _) = new.back_up(2, &[]);
        new.back_up(3, &[]);
        // An older version writes no label.
        let labels = fs::read_dir(format!("{folder}/histories")).expect("a directory");
        let mut labels = labels.map(|label| label.expect("a file"));
        let label = labels.find(|it| it.file_name().to_string_lossy().starts_with("f-"));
        let label = label.expect("a label").path().display().to_string();
        for file in [old_file, first, label] {
            fs::remove_file(file).expect("the file is there");
        }
        new.back_up(2, &["--keep=2"]);
        let pieces = fs::read_dir(format!("{folder}/log")).expect("a directory");
        let mut pieces = pieces.map(|piece| piece.expect("a file").file_name());
        assert!(pieces.any(|name| name.to_string_lossy().starts_with("f-15-")));
        if !old_stays {
            assert_eq!(znodes_at(&folder, "0x12"), Ok([0, 6]));
        }
    }
}

#[test]
fn the_log_continues_a_backup_although_the_clock_of_the_place_is_behind() {
    let folder = directory("backups-clock").display().to_string();
    let mut life = Life::begin(&folder, "/old-", "");
    let (file, _) = life.back_up(1, &["--no-log"]);
    let file = fs::File::options().write(true).open(file);
    let earlier = std::time::SystemTime::now() - std::time::Duration::from_secs(3600);
    let set = file.and_then(|file| file.set_modified(earlier));
    set.expect("the time can be set");
    assert_eq!(life.back_up(2, &[]).1, "");
    assert_eq!(znodes_at(&folder, "0x6"), Ok([2, 0]));
}

#[test]
fn the_log_begins_anew_behind_a_gap_although_an_older_backup_has_a_later_time() {
    let folder = directory("backups-ahead").display().to_string();
    let mut life = Life::begin(&folder, "/old-", "");
    let (file, _) = life.back_up(1, &[]);
    let file = fs::File::options().write(true).open(file);
    let later = std::time::SystemTime::now() + std::time::Duration::from_secs(3600);
    let set = file.and_then(|file| file.set_modified(later));
    set.expect("the time can be set");
    life.back_up(1, &["--no-log"]);
    // The server has only its snapshots then.
    life.server.kill();
    for entry in fs::read_dir(life.server.data().join("version-2")).expect("its files") {
        let path = entry.expect("a file").path();
        if path.to_string_lossy().contains("/log.") {
            fs::remove_file(path).expect("it is there");
        }
    }
    life.server.restart();
    life.back_up(1, &[]);
    assert_eq!(life.back_up(2, &[]).1, "");
    assert_eq!(znodes_at(&folder, "0xc"), Ok([4, 0]));
}

#[test]
fn a_link_in_the_place_of_a_piece_keeps_the_log_behind_it() {
    let folder = directory("backups-link").display().to_string();
    let mut life = Life::begin(&folder, "/old-", "");
    life.back_up(1, &[]);
    life.log(1);
    let end = life.log(1);
    let pieces = fs::read_dir(format!("{folder}/log")).expect("the log");
    let mut pieces = pieces.map(|entry| entry.expect("a file").path());
    let middle = pieces.find(|path| path.to_string_lossy().contains("/3-6-"));
    let (middle, moved) = (middle.expect("a piece"), format!("{folder}/moved"));
    let out_of_reach = format!("{folder}/unmounted");
    fs::rename(&middle, &out_of_reach).expect("it can be moved");
    std::os::unix::fs::symlink(&moved, middle).expect("a link");
    life.back_up(1, &["--keep=9"]);
    fs::rename(out_of_reach, moved).expect("it can be moved");
    life.back_up(1, &["--keep=9"]);
    assert_eq!(znodes_at(&folder, &end), Ok([3, 0]));
}

#[test]
fn a_backup_of_a_read_only_server_deletes_no_other_one_and_begins_no_history() {
    let folder = directory("backups-read-only").display().to_string();
    let (old, _) = Life::begin(&folder, "/old-", "").back_up(1, &[]);
    let port = crate::ensemble::free_ports()[0];
    let lines = format!(
        "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={port}\n"
    );
    let server = crate::ensemble::start_read_only("backup-read-only", &lines);
    let admin = format!("--admin=127.0.0.1:{port}");
    let (code, _, told) = server.run(&["backup", &folder, &admin, "--keep=1"]);
    assert!(code == 0 && told.contains("may be taken back"), "{told}");
    let exists = |path: &str| std::path::Path::new(path).exists();
    assert!(exists(&old) && !exists(&format!("{folder}/histories")));
}

#[test]
fn a_backup_that_the_log_does_not_continue_is_told() {
    let folder = directory("backups-told").display().to_string();
    Life::begin(&folder, "/old-", "").back_up(1, &["--no-log"]);
    let (_, told) = Life::begin(&folder, "/new-", "").back_up(3, &[]);
    assert!(told.contains("has another history"), "{told}");
}

#[test]
fn a_label_without_its_backup_does_not_pass_for_a_copied_log() {
    let folder = directory("backups-orphan").display().to_string();
    let mut life = Life::begin(&folder, "/old-", "admin.rateLimiterIntervalInMS=300000\n");
    life.back_up(1, &[]);
    fs::create_dir(format!("{folder}/histories")).expect("a directory for the test");
    let since = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
    fs::write(format!("{folder}/histories/1-{since}"), "").expect("a file for the test");
    let (_, _, told) = life.server.run(&["backup", &folder, &life.admin]);
    assert!(told.contains("too recent"), "{told}");
    assert!(!told.contains("the log was copied"), "{told}");
    assert!(told.contains("log is missing"), "{told}");
    drop(life);
    let mut new = Life::begin(&folder, "/new-", "");
    assert!(new.back_up(2, &[]).1.contains("log is missing"));
    assert_eq!(znodes_at(&folder, &new.log(1)), Ok([0, 3]));
}

#[test]
fn every_moment_since_the_first_backup_can_be_restored() {
    let (server, port) = start("backup-moments");
    let folder = directory("backups-moments").display().to_string();
    let zxid = || {
        let told = server.ok(&["stat", "/a", "--output", "json"]);
        let told: Value = serde_json::from_str(&told).expect("JSON");
        told["mzxid"].to_string().replace('"', "")
    };
    server.ok(&["create", "/a", "1"]);
    server.ok(&["backup", &folder, &port]);
    let mut zxids = Vec::new();
    for data in ["2", "3", "4"] {
        server.ok(&["set", "/a", data]);
        zxids.push((zxid(), data));
        if data == "3" {
            server.ok(&["backup", &folder, &port, "--keep", "3"]);
        }
    }
    let (last, _) = zxids.pop().expect("there are three");
    let (code, _, told) = server.run(&["restore", &folder, &port, "--at", &last, "--dry-run"]);
    assert_eq!(code, 2, "{told}");
    assert!(told.contains("It covers 2"), "{told}");
    server.ok(&["backup", &folder, &port, "--keep", "3"]);
    zxids.push((last, "4"));
    for (zxid, data) in &zxids {
        let told = server.ok(&["restore", &folder, &port, "--at", zxid, "--dry-run"]);
        assert!(told.starts_with("the state after 0x"), "{told}");
        server.ok(&[
            "restore",
            &folder,
            &port,
            "--at",
            zxid,
            "--subtree=/a",
            "--yes",
        ]);
        assert_eq!(server.ok(&["get", "/a"]), *data, "{zxid}");
    }
    let told = server.ok(&["restore", &folder, "--list"]);
    assert_eq!(told.matches("/snapshot.").count(), 3, "{told}");
    assert!(told.contains("every moment from 2"), "{told}");
    // The log behind the last backup has restores, too.
    server.ok(&["set", "/a", "5"]);
    let behind = zxid();
    server.ok(&["set", "/a", "6"]);
    server.ok(&["backup", &folder, &port]);
    server.ok(&["restore", &folder, &port, "--at", &behind, "--yes"]);
    assert_eq!(server.ok(&["get", "/a"]), "5");
    // The copy is a snapshot like any other.
    let copy = server.directory.join("copy").display().to_string();
    server.ok(&["restore", &folder, "--at", &zxids[0].0, "--save", &copy]);
    server.ok(&["restore", &copy, &port, "--subtree=/a", "--yes"]);
    assert_eq!(server.ok(&["get", "/a"]), "2");
}

#[test]
fn the_log_is_copied_even_if_it_is_too_early_for_a_snapshot() {
    let [port, _] = free_ports();
    let lines = format!(
        "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={port}\n"
    );
    let server = TestServer::start(directory("backup-early"), &lines);
    let port = format!("--admin-port={port}");
    let folder = directory("backups-early").display().to_string();
    server.ok(&["create", "/a", "1"]);
    server.ok(&["backup", &folder, &port]);
    server.ok(&["set", "/a", "2"]);
    let told = server.ok(&["stat", "/a", "--output", "json"]);
    let told: Value = serde_json::from_str(&told).expect("JSON");
    let zxid = told["mzxid"].to_string().replace('"', "");
    let (code, _, told) = server.run(&["backup", &folder, &port]);
    assert_eq!(code, 4, "{told}");
    assert!(told.contains("the log was copied"), "{told}");
    let told = server.ok(&["restore", &folder, &port, "--at", &zxid, "--dry-run"]);
    assert!(told.starts_with("the state after 0x"), "{told}");
}

#[test]
fn restores_that_may_have_taken_effect_are_not_repeated() {
    // The system accepts connections, but no program answers.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let leader = TcpListener::bind("127.0.0.1:0").expect("a port");
    let [silent_at, leader_at] =
        [&silent, &leader].map(|server| server.local_addr().expect("its address"));
    // Says that it leads, and is lost when it has the backup.
    std::thread::spawn(move || {
        for (mut stream, _) in std::iter::from_fn(|| leader.accept().ok()) {
            let mut request = vec![0; 4096];
            let len = stream.read(&mut request).expect("a request");
            if request[..len].starts_with(b"GET") {
                let answer = b"HTTP/1.0 200 OK\r\n\r\n{\"member\": false}";
                stream.write_all(answer).expect("it is wanted");
            }
        }
    });
    let file = directory("backup-lost").join("snapshot.1");
    fs::write(&file, "the mock does not read this").expect("a file for the test");
    let file = file.to_str().expect("it is text");
    let admin = format!("--admin={silent_at},{leader_at}");
    let words = ["restore", file, "--yes", "--timeout", "2000", &admin];
    let (code, _, told) = finish(grevy(&words));
    assert_eq!(code, 7, "{told}");
    assert!(told.contains("See with --dry-run"), "{told}");
}

/// Starts an admin server that tells the same `facts` for `ensemble` each time. Returns its address, and the other requests,
/// which get no answers.
fn mock_admin(facts: Value) -> (SocketAddr, Receiver<TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address");
    let (sender, others) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = vec![0; 4096];
            let len = stream.read(&mut request).expect("a request");
            match request[..len].starts_with(b"GET /commands/ensemble") {
                true => write!(stream, "HTTP/1.0 200 OK\r\n\r\n{facts}").expect("it is wanted"),
                false => drop(sender.send(stream)),
            }
        }
    });
    (address, others)
}

#[test]
fn a_backup_asks_no_follower_that_lacks_acknowledged_writes() {
    let folder = directory("backups-behind").display().to_string();
    let servers = [
        ("following", "0x5"),
        ("leading", "0x7"),
        ("following", "0x7"),
    ];
    let facts = |(state, zxid)| json!({ "member": true, "state": state, "committed_zxid": zxid });
    let [(behind, hung), (leader, _), (level, asked)] = servers.map(facts).map(mock_admin);
    let admin = format!("--admin={behind},{leader},{level}");
    let backup = grevy(&["backup", &folder, &admin]).spawn();
    let mut child = backup.expect("the command can be run");
    let request = asked.recv_timeout(PATIENCE);
    terminate(&child);
    exit_code(&mut child);
    assert!(request.is_ok() && hung.try_recv().is_err());
}

#[test]
fn a_signal_ends_regular_backups_while_a_server_hangs() {
    let backups = directory("backups-hung");
    let (address, asked) = mock_admin(json!({ "member": false }));
    let (folder, admin) = (backups.display().to_string(), format!("--admin={address}"));
    let backup = grevy(&["backup", &folder, "--every", "1h", &admin]).spawn();
    let mut child = backup.expect("the command can be run");
    let _request = asked.recv_timeout(PATIENCE).expect("a request");
    terminate(&child);
    assert_eq!(exit_code(&mut child), Some(130));
    assert_eq!(fs::read_dir(backups).expect("the folder").count(), 0);
}

#[test]
fn a_burst_of_writes_between_two_copies_leaves_no_gap_in_the_log() {
    let (server, port) = start_with("backup-burst", "snapCount=4\n");
    let backups = directory("backups-burst");
    let folder = backups.display().to_string();
    let mut regular = server.command(&["backup", &folder, "--every", "1d", &port]);
    let mut child = regular.stdout(Stdio::piped()).spawn().expect("it runs");
    let mut told = BufReader::new(child.stdout.take().expect("it is piped"));
    told.read_line(&mut String::new()).expect("a backup");
    terminate(&child);
    exit_code(&mut child);
    for number in 0..15 {
        server.ok(&["create", &format!("/{number}")]);
    }
    // No event tells that files stay. Without a backup, they go after five seconds.
    std::thread::sleep(Duration::from_secs(7));
    let told = server.ok(&["backup", &folder, &port, "--output", "json"]);
    let told: Value = serde_json::from_str(&told).expect("JSON");
    assert_eq!(told["missingLog"], Value::Null);
}

#[test]
fn mistakes_are_explained() {
    let (server, port) = start("backup-mistakes");
    let file = server.directory.join("zoo.cfg").display().to_string();
    for (arguments, exit, expected) in [
        (
            &["backup", "/nowhere"][..],
            2,
            "create it for a first backup",
        ),
        (&["restore", "/nowhere", "--yes"], 2, "check the path"),
        (&["restore", &file, "--yes"], 8, "Nothing has changed"),
        (
            &["restore", &file, "--yes", "--admin=127.0.0.1:1"],
            6,
            "no admin server leads",
        ),
    ] {
        let (code, _, told) = server.run(&[arguments, &[&port]].concat());
        assert_eq!(code, exit, "{arguments:?}: {told}");
        assert!(told.contains(expected), "{arguments:?}: {told}");
    }
}
