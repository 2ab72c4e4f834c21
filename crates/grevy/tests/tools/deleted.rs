//! Deletes the files of a running server, as clean-up jobs do.

use crate::test_server::{PATIENCE, TestServer};
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

/// A server that stops waits four ticks for the disk, and has several files to write here.
const PATIENT: &str = "tickTime=2000\n";

/// Deletes all files whose names begin so.
fn delete(server: &TestServer, prefixes: &[&str]) {
    let files = fs::read_dir(server.data().join("version-2")).expect("its files");
    for file in files {
        let file = file.expect("a file");
        let name = file.file_name().into_string().expect("a name");
        if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
            fs::remove_file(file.path()).expect("it is there");
        }
    }
}

/// Creates `/before` and `/after`, and deletes the directory of the snapshots in between. The log has
/// one of its own.
fn delete_snapshots(name: &str) -> TestServer {
    let directory = crate::test_server::directory(name);
    let logs = format!("{PATIENT}dataLogDir={}\n", directory.join("logs").display());
    let server = TestServer::start(directory, &logs);
    server.ok(&["create", "/before", "x"]);
    // Otherwise the server could write a file anew before the directory is gone.
    server.signal("STOP");
    fs::remove_dir_all(server.data().join("version-2")).expect("it is there");
    server.signal("CONT");
    server
}

#[test]
fn a_deleted_directory_of_snapshots_is_written_anew() {
    let mut server = delete_snapshots("deleted-directory");
    server.await_log("all data is on the disk again");
    server.ok(&["create", "/after", "x"]);
    server.kill();
    server.restart();
    assert_eq!(server.ok(&["ls", "/"]), "after\nbefore\nzookeeper\n");
}

#[test]
fn a_server_that_stops_writes_a_deleted_directory_of_snapshots() {
    let mut server = delete_snapshots("deleted-directory-stop");
    server.ok(&["create", "/after", "x"]);
    let directory = server.stop();
    let logs = format!("dataLogDir={}\n", directory.join("logs").display());
    server = TestServer::start(directory, &logs);
    assert_eq!(server.ok(&["ls", "/"]), "after\nbefore\nzookeeper\n");
}

#[test]
fn a_server_without_writes_starts_after_both_directories_were_emptied() {
    let directory = crate::test_server::directory("deleted-unused");
    let logs = directory.join("logs");
    let setting = format!("{PATIENT}dataLogDir={}\n", logs.display());
    let mut server = TestServer::start(directory.clone(), &setting);
    server = TestServer::start(server.stop(), &setting);
    for dir in [&directory.join("data"), &logs] {
        for file in fs::read_dir(dir.join("version-2")).expect("its files") {
            fs::remove_file(file.expect("a file").path()).expect("it is there");
        }
    }
    server = TestServer::start(server.stop(), &setting);
    server.ok(&["create", "/after", "x"]);
}

#[test]
fn a_backup_in_place_of_the_directory_stays_as_it_is() {
    let mut server = TestServer::new("deleted-replaced");
    server.ok(&["create", "/before", "x"]);
    let directory = server.stop();
    let (data, backup) = (directory.join("data/version-2"), directory.join("backup"));
    let copied = Command::new("cp").arg("-a").args([&data, &backup]).status();
    assert!(copied.expect("cp runs").success());
    server = TestServer::start(directory.clone(), "");
    server.ok(&["create", "/after", "x"]);
    fs::rename(&data, directory.join("old")).expect("it is there");
    fs::rename(&backup, &data).expect("it is there");
    server.await_log("is not the directory any more that this server began with");
    server = TestServer::start(server.stop(), "");
    assert_eq!(server.ok(&["ls", "/"]), "before\nzookeeper\n");
}

#[test]
fn deleted_epoch_files_are_written_anew() {
    let server = TestServer::new("deleted-epochs");
    let files = ["acceptedEpoch", "currentEpoch"];
    let files = files.map(|name| server.data().join("version-2").join(name));
    let read = || files.each_ref().map(|file| fs::read_to_string(file).ok());
    let before = read();
    assert!(before.iter().all(Option::is_some));
    delete(&server, &["acceptedEpoch", "currentEpoch"]);
    let end = Instant::now() + PATIENCE;
    while read() != before {
        assert!(Instant::now() < end, "they are missing");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_server_that_stops_writes_what_was_deleted() {
    for (name, prefixes) in [("log", &["log."][..]), ("both", &["log.", "snapshot."])] {
        let directory = crate::test_server::directory(&format!("deleted-stop-{name}"));
        let mut server = TestServer::start(directory, PATIENT);
        server.ok(&["create", "/before", "x"]);
        server.ok(&["create", "/after", "x"]);
        delete(&server, prefixes);
        let directory = server.stop();
        server = TestServer::start(directory, "");
        assert_eq!(
            server.ok(&["ls", "/"]),
            "after\nbefore\nzookeeper\n",
            "{name}"
        );
    }
}

#[test]
fn an_older_log_that_no_snapshot_covers_is_written_anew() {
    for stops in [false, true] {
        let directory = crate::test_server::directory(&format!("deleted-older-{stops}"));
        let mut server = TestServer::start(directory, &format!("{PATIENT}txnLogSizeLimitInKb=1\n"));
        server.ok(&["create", "/before", &"x".repeat(2000)]);
        server.ok(&["create", "/after", "x"]);
        let first = server.data().join("version-2/log.1");
        fs::remove_file(first).expect("it is there");
        if stops {
            server = TestServer::start(server.stop(), "");
        } else {
            server.await_log("all data is on the disk again");
            server.kill();
            server.restart();
        }
        assert_eq!(server.ok(&["ls", "/"]), "after\nbefore\nzookeeper\n");
    }
}

#[test]
fn deleted_files_are_written_anew_from_memory() {
    for (name, prefixes) in [
        ("log", &["log."][..]),
        ("snapshot", &["snapshot."]),
        ("everything", &[""]),
    ] {
        let mut server = TestServer::new(&format!("deleted-{name}"));
        server.ok(&["create", "/before", "x"]);
        delete(&server, prefixes);
        server.await_log("all data is on the disk again");
        server.ok(&["create", "/after", "x"]);
        server.kill();
        server.restart();
        assert_eq!(
            server.ok(&["ls", "/"]),
            "after\nbefore\nzookeeper\n",
            "{name}"
        );
    }
}
