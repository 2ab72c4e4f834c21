//! Starts from copies that people make: directories copied file by file while a server writes,
//! snapshots without their logs, files under other names.

use crate::support::*;
use grevy_proto::Zxid;
use grevy_storage::purge::Order;
use grevy_storage::recovery::RecoveryError;
use grevy_storage::snapshot::Trailers;
use grevy_storage::testing::MemDisk;
use grevy_storage::{Compression, Dirs, OpenOptions, Opened, Replaced, Store};
use std::path::Path;

/// A server that is written to while somebody copies its files.
struct Busy {
    disk: MemDisk,
    opened: Opened,
    last: u32,
}

impl Busy {
    fn new() -> Self {
        let (disk, opened) = begun();
        let mut busy = Self {
            disk,
            opened,
            last: 0,
        };
        busy.write(23);
        busy
    }

    /// Transactions, two at a time, with a snapshot after every seventh.
    fn write(&mut self, batches: u32) {
        for _ in 0..batches {
            let next = self.last + 1..=self.last + 2;
            append(&mut self.opened.log, next.map(|n| z(0, n)));
            self.opened.log.commit().unwrap();
            self.last += 2;
            if self.last.is_multiple_of(14) {
                self.opened.log.roll().unwrap();
                snapshot(&self.opened.store, z(0, self.last)).unwrap();
            }
        }
    }

    /// Copies the files that were there at first, in an order that `seed` decides, a piece at a
    /// time, while the server goes on. Returns the copy.
    fn copy(&mut self, seed: usize) -> MemDisk {
        let copy = MemDisk::new();
        // Another disk gives out the same numbers.
        (0..50).for_each(|_| copy.put("/filler", b""));
        let mut names: Vec<_> = self
            .disk
            .files()
            .into_iter()
            .map(|(path, _)| path)
            .collect();
        names.sort_by_key(|name| (name.to_string_lossy().len() * 31 + seed * 7) % (13 + seed));
        if seed.is_multiple_of(3) {
            names.reverse();
        }
        for name in names {
            let piece = [4096, 512, 1 << 20][seed % 3];
            let mut content: Vec<u8> = Vec::new();
            loop {
                // It may be gone.
                let now = self.disk.content(&name).unwrap_or_default();
                let more = now.get(content.len()..).unwrap_or_default();
                if more.is_empty() {
                    break;
                }
                content.extend(&more[..more.len().min(piece)]);
                self.write(u32::try_from(seed % 4).unwrap());
            }
            copy.put(&name, &content);
            self.write(1);
        }
        copy
    }
}

#[test]
fn a_copy_made_while_the_server_writes_has_everything_from_before() {
    for seed in 0..100 {
        let mut busy = Busy::new();
        let before = z(0, busy.last);
        let copy = busy.copy(seed);
        for options in [options(), member()] {
            let copy = copy.fork();
            let member = options.member;
            let (mut opened, model) =
                open_with(&copy, options.clone()).unwrap_or_else(|error| panic!("{seed}: {error}"));
            assert!(
                model.last() >= before,
                "{seed}: {} < {before}",
                model.last()
            );
            // The original went on, whatever the mark says.
            let is_incomplete = opened.recovered.is_incomplete;
            assert_eq!(is_incomplete, member, "{seed}");
            // It goes on, and stands on its own from then on.
            let next = model.last().next();
            append(&mut opened.log, [next]);
            opened.log.close().unwrap();
            drop(opened.store);
            copy.crash(1);
            let (opened, model) = open_with(&copy, options).unwrap();
            assert_eq!(model.last(), next, "{seed}");
            assert_eq!(opened.recovered.is_incomplete, is_incomplete, "{seed}");
        }
    }
}

#[test]
fn a_copy_of_a_stopped_server_is_as_good_as_the_original() {
    let disk = filled(5).copied();
    let (opened, model) = open_with(&disk, member()).unwrap();
    assert_eq!(model.last(), z(0, 5));
    assert!(!opened.recovered.is_incomplete);
    assert_eq!(opened.recovered.notes, []);
}

/// People delete snapshots and logs, and copy a backup over the rest. cp(1) writes into files that are
/// there, so the mark stays the same file.
#[test]
fn a_backup_that_cp_puts_in_place_is_a_copy() {
    for (is_closed, is_log_older) in [(false, false), (false, true), (true, false)] {
        let (disk, mut opened) = begun();
        append(&mut opened.log, (1..=4).map(|n| z(0, n)));
        opened.log.commit().unwrap();
        let backup = disk.fork();
        append(&mut opened.log, (5..=9).map(|n| z(0, n)));
        match is_closed {
            true => opened.log.close().unwrap(),
            false => opened.log.commit().map(drop).unwrap(),
        }
        drop(opened.store);
        let backup = if is_closed { disk.fork() } else { backup };
        disk.kill();
        for (file, _) in backup.files() {
            let mut content = backup.content(&file).unwrap();
            if file.ends_with("log.1") && is_log_older {
                content.truncate(300);
            }
            match file.ends_with("log.1") || file.ends_with("snapshot.0") {
                true => disk.put(&file, &content),
                false => disk.rot(&file, |old| *old = content),
            }
        }
        for options in [options(), member()] {
            let is_member = options.member;
            let (opened, model) = open_with(&disk.fork(), options).unwrap();
            assert!(is_closed == (model.last() == z(0, 9)));
            assert_eq!(opened.recovered.is_incomplete, is_member && !is_closed);
        }
    }
}

/// People delete snapshots and logs, and copy only those of the backup.
#[test]
fn a_backup_beside_the_old_mark_is_refused_with_the_way_out() {
    let backup = java_log((1..=4).map(|n| z(0, n)), 9);
    for (name, content) in [("log.1", Some(&backup)), ("log.1", None)] {
        let disk = filled(4);
        let (mut opened, _) = open(&disk).unwrap();
        opened.log.roll().unwrap();
        snapshot(&opened.store, z(0, 4)).unwrap();
        append(&mut opened.log, [z(0, 5)]);
        opened.log.close().unwrap();
        disk.kill();
        for name in ["log.1", "log.5", "snapshot.4"] {
            disk.lose(path(name));
        }
        disk.put(path("snapshot.0"), &java_snapshot(Zxid(0)));
        content.iter().for_each(|log| disk.put(path(name), log));
        let refused = look(&disk).map(drop).unwrap_err().to_string();
        let advice = "if you have put a backup here, delete /zk/version-2/grevy.durable, too;";
        assert!(refused.contains(advice), "{refused}");
        disk.lose(path("grevy.durable"));
        let last = z(0, if content.is_some() { 4 } else { 0 });
        for options in [options(), member()] {
            let is_member = options.member;
            let (opened, model) = open_with(&disk.fork(), options).unwrap();
            assert_eq!(model.last(), last);
            assert_eq!(opened.recovered.is_incomplete, is_member);
        }
    }
}

/// Rot is no matter of when a file was copied.
#[test]
fn a_snapshot_alone_that_was_cut_short_keeps_a_server_from_beginning_empty() {
    let whole = java_snapshot(z(0, 5));
    for (name, is_refused) in [("snapshot.5", true), ("snapshot.0", false)] {
        let disk = MemDisk::new();
        disk.put(path(name), &whole[..whole.len() - 30]);
        let opened = open_with(&disk, OpenOptions::default()).map(drop);
        assert_eq!(opened.is_err(), is_refused, "{name}");
        if let Err(error) = opened {
            assert!(error.to_string().contains(name), "{error}");
            let accept = OpenOptions {
                accept_lost_mark: true,
                ..OpenOptions::default()
            };
            assert!(open_with(&disk, accept).is_ok());
        }
    }
}

#[test]
fn files_above_or_below_their_directory_keep_a_server_from_beginning_empty() {
    for (stray, is_refused) in [
        ("/zk/snapshot.5", true),
        ("/zk/log.1", true),
        ("/zk/version-2/version-2/snapshot.5.gz", true),
        ("/zk/myid", false),
        ("/zk/set-aside/1/version-2/log.1", false),
    ] {
        let disk = MemDisk::new();
        disk.put(stray, b"some bytes");
        let opened = open_with(&disk, member()).map(drop);
        assert_eq!(opened.is_err(), is_refused, "{stray}");
        if let Err(error) = opened {
            assert!(error.to_string().contains(stray), "{error}");
            disk.put("/zk/initialize", b"");
            assert!(open_with(&disk, member()).is_ok(), "{stray}");
        }
    }
}

#[test]
fn damage_in_a_copy_is_refused_until_the_operator_gives_it_up() {
    let (disk, mut opened) = begun();
    for n in 1..=9 {
        append(&mut opened.log, [z(0, n)]);
        opened.log.commit().unwrap();
    }
    disk.kill();
    let records = java_log((1..=4).map(|n| z(0, n)), 0).len();
    for disk in [disk.copied(), disk] {
        disk.flip_bit(path("log.1"), (records + 30) * 8);
        let error = look(&disk).map(drop).unwrap_err().to_string();
        assert!(error.contains("log.1"), "{error}");
        assert!(error.contains("grevy.cutUnmarkedTail=true"), "{error}");
        let cut = OpenOptions {
            cut_unmarked_tail: true,
            ..member()
        };
        let (opened, model) = open_with(&disk, cut).unwrap();
        assert_eq!(model.last(), z(0, 4));
        assert!(opened.recovered.is_incomplete);
        drop(opened);
        let (opened, _) = open_with(&disk, member()).unwrap();
        assert!(
            opened.recovered.is_incomplete,
            "nothing has been made up for"
        );
    }
}

#[test]
fn a_lost_log_needs_a_word_of_the_operator() {
    let (disk, mut opened) = begun();
    append(&mut opened.log, (1..=4).map(|n| z(0, n)));
    opened.log.roll().unwrap();
    snapshot(&opened.store, z(0, 4)).unwrap();
    append(&mut opened.log, [z(0, 5)]);
    opened.log.close().unwrap();
    disk.kill();
    disk.lose(path("log.1"));
    assert_eq!(
        look(&disk.fork()).unwrap().1.last(),
        z(0, 5),
        "nobody needs it"
    );
    disk.lose(path("log.5"));
    assert!(matches!(look(&disk), Err(RecoveryError::Log { .. })));
    for accept in [true, false] {
        let options = OpenOptions {
            accept_lost_mark: accept,
            cut_unmarked_tail: !accept,
            ..member()
        };
        let (opened, model) = open_with(&disk.fork(), options).unwrap();
        assert_eq!(model.last(), z(0, 4));
        assert_eq!(opened.recovered.is_incomplete, !accept);
    }
}

#[test]
fn an_empty_log_directory_never_passes_for_the_whole_history() {
    let disk = MemDisk::new();
    let dirs = Dirs {
        data: "/data".into(),
        log: "/log".into(),
    };
    let open = |disk: &MemDisk, options| {
        let mut model = Model::default();
        Store::open(disk.shared(), dirs.clone(), options, &mut model).map(|opened| (opened, model))
    };
    let (mut opened, _) = open(&disk, options()).unwrap();
    snapshot(&opened.store, Zxid(0)).unwrap();
    opened.store.created().unwrap();
    append(&mut opened.log, (1..=5).map(|n| z(0, n)));
    opened.log.close().unwrap();
    drop(opened.store);
    for (file, _) in disk.files() {
        if file.starts_with("/log") {
            disk.lose(&file);
        }
    }
    let cutting = OpenOptions {
        cut_unmarked_tail: true,
        ..options()
    };
    for options in [options(), member(), cutting] {
        let refused = open(&disk.fork(), options).map(drop);
        assert!(matches!(refused, Err(RecoveryError::NoLog { .. })));
    }
    let accepting = OpenOptions {
        accept_lost_mark: true,
        ..options()
    };
    let (_, model) = open(&disk, accepting).unwrap();
    assert_eq!(model.last(), Zxid(0));
}

/// The volume of the log was put back from a snapshot of the volume, and the other one was not.
#[test]
fn a_log_that_is_older_than_the_snapshot_does_not_pass_for_the_whole_history() {
    let disk = MemDisk::new();
    let dirs = Dirs {
        data: "/data".into(),
        log: "/log".into(),
    };
    let open = |disk: &MemDisk, options| {
        let mut model = Model::default();
        Store::open(disk.shared(), dirs.clone(), options, &mut model).unwrap()
    };
    let mut opened = open(&disk, options());
    snapshot(&opened.store, Zxid(0)).unwrap();
    opened.store.created().unwrap();
    append(&mut opened.log, (1..=5).map(|n| z(0, n)));
    opened.log.commit().unwrap();
    let old = disk.fork();
    append(&mut opened.log, (6..=9).map(|n| z(0, n)));
    opened.log.roll().unwrap();
    snapshot(&opened.store, z(0, 9)).unwrap();
    append(&mut opened.log, [z(0, 10)]);
    opened.log.commit().unwrap();
    let is_told = |opened: &Opened| {
        let notes = opened.recovered.notes.iter().map(ToString::to_string);
        notes
            .into_iter()
            .any(|note| note.contains("put back from an older copy"))
    };
    let current = open(&disk.fork(), member());
    assert!(!current.recovered.is_incomplete && !is_told(&current));
    for (file, _) in disk.files() {
        if file.starts_with("/data") {
            old.put(&file, &disk.content(&file).unwrap());
        }
    }
    for options in [options(), member()] {
        let is_member = options.member;
        let disk = old.fork();
        let opened = open(&disk, options.clone());
        assert_eq!(opened.recovered.start.zxid(), z(0, 9));
        assert!(is_told(&opened));
        assert_eq!(opened.recovered.is_incomplete, is_member);
        drop(opened);
        let opened = open(&disk, options);
        assert!(!is_told(&opened), "once is enough");
        assert_eq!(opened.recovered.is_incomplete, is_member);
    }
}

#[test]
fn a_crash_while_a_leaders_snapshot_is_put_in_place_leaves_a_member_complete() {
    let (disk, mut opened) = begun();
    append(&mut opened.log, (1..=5).map(|n| z(0, n)));
    opened.log.commit().unwrap();
    snapshot(&opened.store, z(0, 9)).unwrap();
    disk.kill();
    let (opened, model) = open_with(&disk, member()).unwrap();
    assert_eq!(model.last(), z(0, 9));
    assert!(!opened.recovered.is_incomplete);
    assert_eq!(opened.recovered.notes, []);
}

#[test]
fn a_server_whose_log_is_elsewhere_does_not_start_without_it() {
    let disk = MemDisk::new();
    let open = |disk: &MemDisk, log: &str, options| {
        let dirs = Dirs {
            data: "/data".into(),
            log: log.into(),
        };
        let mut model = Model::default();
        Store::open(disk.shared(), dirs, options, &mut model).map(|opened| (opened, model))
    };
    let (mut opened, _) = open(&disk, "/log", options()).unwrap();
    snapshot(&opened.store, Zxid(0)).unwrap();
    opened.store.created().unwrap();
    append(&mut opened.log, (1..=5).map(|n| z(0, n)));
    opened.log.close().unwrap();
    drop(opened.store);
    // The setting is lost, or names the directory with the logs itself.
    for wrong in ["/data", "/log/version-2"] {
        for options in [options(), member()] {
            let refused = open(&disk.fork(), wrong, options).map(drop).unwrap_err();
            assert!(
                refused.to_string().contains("set dataLogDir=/log; or"),
                "{wrong}: {refused}"
            );
        }
    }
    let accepting = OpenOptions {
        accept_lost_mark: true,
        ..options()
    };
    let accepted = disk.fork();
    assert_eq!(
        open(&accepted, "/data", accepting).unwrap().1.last(),
        z(0, 0)
    );
    assert!(open(&accepted, "/data", options()).is_ok());
    // The volume of the log is missing, too.
    let unmounted = disk.fork();
    for (file, _) in unmounted.files() {
        if file.starts_with("/log") {
            unmounted.lose(&file);
        }
    }
    let refused = open(&unmounted, "/data", options()).map(drop).unwrap_err();
    assert!(
        matches!(&refused, RecoveryError::NoLog { dir } if dir == Path::new("/log/version-2")),
        "{refused}"
    );
    // Somebody's copy of the snapshots is all that there is.
    assert_eq!(
        open(&disk.copied(), "/data", options()).unwrap().1.last(),
        z(0, 0)
    );
    assert_eq!(open(&disk, "/log", options()).unwrap().1.last(), z(0, 5));
}

#[test]
fn a_snapshot_taken_while_a_java_server_wrote_starts_alone() {
    let log = |from, to| java_log((from..=to).map(|n| z(0, n)), 9);
    for (what, trailers, newest, files, expected) in [
        ("as 3.9 writes it", all(z(0, 20)), 15, vec![], (true, 20)),
        ("as 3.5 writes it", Trailers::None, 15, vec![], (true, 15)),
        ("nothing happened", all(z(0, 10)), 9, vec![], (false, 10)),
        (
            "part of the log is there",
            all(z(0, 20)),
            15,
            vec![("log.5", log(5, 12))],
            (true, 20),
        ),
        (
            "all of the log is there",
            all(z(0, 20)),
            15,
            vec![("log.5", log(5, 22))],
            (false, 22),
        ),
        (
            "older ones lack what it has",
            all(z(0, 20)),
            15,
            vec![(
                "snapshot.0",
                tree_snapshot(Zxid(0), Zxid(0), all(Zxid(0)), Compression::None),
            )],
            (true, 20),
        ),
    ] {
        let disk = MemDisk::new();
        let snapshot = tree_snapshot(z(0, 10), z(0, newest), trailers, Compression::None);
        disk.put(path("snapshot.a"), &snapshot);
        for (name, content) in files {
            disk.put(path(name), &content);
        }
        let (recovered, tree) = look_at_tree(&disk, member()).unwrap();
        let (is_fuzzy, last) = expected;
        assert_eq!(recovered.start.zxid(), z(0, last), "{what}");
        assert_eq!(recovered.is_fuzzy, is_fuzzy, "{what}");
        assert_eq!(tree.znodes, ["", "/a"], "{what}");
        let told = recovered.notes.iter().map(ToString::to_string);
        let about_log = |note: String| note.contains("if this server had a dataLogDir");
        let has_log = what.ends_with("log is there");
        assert_eq!(told.into_iter().any(about_log), !has_log, "{what}");
        // The server has ended before it could write a snapshot of its own.
        disk.kill();
        let (again, _) = look_at_tree(&disk, member()).unwrap();
        assert_eq!(
            (again.start.zxid(), again.is_fuzzy),
            (z(0, last), is_fuzzy),
            "{what}"
        );
    }
}

/// A crash came before the leader's epoch was entered. The last transactions had changed no znode.
#[test]
fn a_leader_s_snapshot_without_trailers_keeps_the_zxid_in_its_name() {
    let disk = MemDisk::new();
    let snapshot = tree_snapshot(z(18, 3), z(17, 3), Trailers::None, Compression::None);
    disk.put(path("snapshot.1200000003"), &snapshot);
    disk.put(path("acceptedEpoch"), b"19");
    disk.put(path("currentEpoch"), b"16");
    let (recovered, _) = look_at_tree(&disk, member()).unwrap();
    assert_eq!(recovered.start.zxid(), z(18, 3));
}

/// A member that gets lost data back has not promised the leader's epoch.
#[test]
fn a_leader_s_snapshot_without_trailers_and_promise_keeps_its_zxid_through_a_crash() {
    check_crashes_of_installation(z(18, 3), z(17, 3));
    // A new leader gives its configuration the first zxid of its epoch, without a transaction.
    check_crashes_of_installation(z(0, 40), z(1, 0));
}

/// Checks that the snapshot `name` with this `newest` change counts by its name, or not at all.
fn check_crashes_of_installation(name: Zxid, newest: Zxid) {
    let plain = Compression::None;
    let file = tree_snapshot(name, newest, Trailers::None, plain);
    // The body lies between the header and the seal.
    let body = &file[16..file.len() - 13];
    for step in 0.. {
        let disk = MemDisk::new();
        let (mut it, _) = open_with(&disk, member()).unwrap();
        let mut writer = it.store.receive_snapshot(name, plain, 1).unwrap();
        writer.write(body).unwrap();
        let sealed = writer.seal(Trailers::None).unwrap();
        disk.crash_at(disk.ops() + step);
        let (log, epochs) = (&mut it.log, &mut it.epochs);
        let done = it
            .store
            .install(sealed, name, log, epochs, [], Replaced::Included);
        drop(it);
        disk.crash(step);
        let last = look_at_tree(&disk, member()).unwrap().0.start.zxid();
        assert!(
            last == name || last <= Zxid::ZERO && done.is_err(),
            "{step}: {last}"
        );
        if done.is_ok() {
            break;
        }
    }
}

#[test]
fn files_count_by_what_they_contain() {
    let plain = Compression::None;
    let state = |zxid| tree_snapshot(zxid, zxid, all(zxid), plain);
    let old = |zxid| tree_snapshot(zxid, zxid, Trailers::None, plain);
    let gz = |zxid| tree_snapshot(zxid, zxid, all(zxid), Compression::Gzip);
    let log = || ("log.1", java_log((1..=9).map(|n| z(0, n)), 9));
    let first = || ("snapshot.0", state(Zxid(0)));
    for (what, files, expected) in [
        (
            "an old state, named by a date",
            vec![first(), log(), ("snapshot.20240131", state(z(0, 5)))],
            9,
        ),
        (
            "the newest, named by a date",
            vec![first(), log(), ("snapshot.20240131", state(z(0, 9)))],
            9,
        ),
        (
            "as servers before 3.6 write it",
            vec![first(), log(), ("snapshot.20240131", old(z(0, 5)))],
            9,
        ),
        (
            "compressed",
            vec![first(), log(), ("snapshot.20240131.gz", gz(z(0, 5)))],
            9,
        ),
        (
            "nothing else is as new",
            vec![first(), ("snapshot.20240131", state(z(0, 5)))],
            5,
        ),
        (
            "nothing else is there",
            vec![("snapshot.5.bak", state(z(0, 5)))],
            5,
        ),
        (
            "nothing else, compressed",
            vec![("snapshot.old", gz(z(0, 5)))],
            5,
        ),
        (
            "a log named by a date",
            vec![
                first(),
                log(),
                ("log.20240131", java_log((1..=5).map(|n| z(0, n)), 0)),
            ],
            9,
        ),
        (
            "a log in the middle",
            vec![
                first(),
                log(),
                ("log.4", java_log((1..=5).map(|n| z(0, n)), 0)),
            ],
            9,
        ),
        (
            "text",
            vec![
                first(),
                log(),
                ("snapshot.5.bak", b"by hand".to_vec()),
                ("log.1.gz", b"x".to_vec()),
            ],
            9,
        ),
        (
            "empty files",
            vec![
                first(),
                log(),
                ("snapshot.ffff", vec![]),
                ("log.ffff", vec![]),
                ("snapshot.ffff.tmp", vec![]),
            ],
            9,
        ),
    ] {
        let disk = MemDisk::new();
        for (name, content) in &files {
            disk.put(path(name), content);
        }
        for round in 0..2 {
            let (recovered, _) = look_at_tree(&disk, options())
                .unwrap_or_else(|error| panic!("{what}, {round}: {error}"));
            assert_eq!(recovered.start.zxid(), z(0, expected), "{what}, {round}");
        }
        for (name, content) in &files {
            let is_left = disk.content(path(name)).is_some();
            assert_eq!(is_left, !content.is_empty(), "{what}: {name}");
        }
    }
}

#[test]
fn zxids_beyond_32_bits_go_on_in_the_next_epoch() {
    let zxids = [z(0, u32::MAX - 1), z(0, u32::MAX), z(1, 0), z(1, 1)];
    for epochs in [None, Some("0")] {
        let disk = MemDisk::new();
        disk.put(
            path("snapshot.fffffffd"),
            &java_snapshot(z(0, u32::MAX - 2)),
        );
        disk.put(path("log.fffffffe"), &java_log(zxids, 9));
        for name in ["acceptedEpoch", "currentEpoch"] {
            if let Some(epoch) = epochs {
                disk.put(path(name), epoch.as_bytes());
            }
        }
        for options in [options(), member()] {
            let (mut opened, model) = open_with(&disk, options).unwrap();
            assert_eq!(model.txns, zxids);
            assert_eq!(opened.epochs.current().0, 1);
            assert_eq!(opened.epochs.accepted().0, 1);
            assert!(!opened.recovered.is_incomplete);
            append(&mut opened.log, []);
        }
    }
}

/// The names of snapshots and logs.
fn names(disk: &MemDisk) -> Vec<String> {
    let files = disk.files().into_iter();
    let names = files.map(|(path, _)| path.file_name().unwrap().to_str().unwrap().to_owned());
    let is_data = |name: &String| name.starts_with("snapshot.") || name.starts_with("log.");
    names.filter(is_data).collect()
}

#[test]
fn files_of_a_java_server_stay_until_somebody_asks_for_their_removal() {
    let disk = MemDisk::new();
    for n in [0, 2, 4, 6, 8] {
        let log = java_log([z(0, n + 1), z(0, n + 2)], 50);
        disk.put(path(&format!("snapshot.{n}")), &java_snapshot(z(0, n)));
        disk.put(path(&format!("log.{}", n + 1)), &log);
    }
    let before = names(&disk);
    let (mut opened, _) = open(&disk).unwrap();
    let store = opened.store.clone();
    assert_eq!(store.inherited().unwrap().len(), before.len());
    // Somebody asks, but there is no snapshot of this server's own yet.
    assert!(store.purge(3).unwrap().removed.is_empty());
    for n in 11..=16 {
        append(&mut opened.log, [z(0, n)]);
        opened.log.roll().unwrap();
        snapshot(&store, z(0, n)).unwrap();
    }
    store
        .purge_by(Order {
            inherited: false,
            ..Order::all_but(3)
        })
        .unwrap();
    let own = [
        "log.e",
        "log.f",
        "log.10",
        "snapshot.e",
        "snapshot.f",
        "snapshot.10",
    ];
    let mut expected = [before, own.map(str::to_owned).to_vec()].concat();
    expected.sort();
    assert_eq!(names(&disk), expected);

    // Neither a damaged snapshot nor a copy is one of the three that are kept.
    drop((opened, store));
    let (opened, _) = open(&disk).unwrap();
    disk.flip_bit(path("snapshot.f"), 3000);
    disk.put(
        path("snapshot.20240131"),
        &disk.content(path("snapshot.e")).unwrap(),
    );
    disk.put(path("snapshot.1"), b"by hand");
    opened.store.purge(3).unwrap();
    let removed = [
        "log.1",
        "log.3",
        "log.5",
        "snapshot.0",
        "snapshot.2",
        "snapshot.4",
        "snapshot.6",
    ];
    expected.retain(|name| !removed.contains(&name.as_str()));
    expected.extend(["snapshot.1", "snapshot.20240131"].map(str::to_owned));
    expected.sort();
    assert_eq!(names(&disk), expected);
}

#[test]
fn files_are_not_purged_while_they_are_read() {
    let mut busy = Busy::new();
    let store = busy.opened.store.clone();
    let from = z(0, 14);
    let mut chunks = 0;
    let mut sink = |_: &[u8]| {
        chunks += 1;
        busy.write(70);
        assert!(
            store
                .purge(3)
                .unwrap()
                .removed
                .iter()
                .all(|path| path.ends_with("snapshot.0"))
        );
        Ok(())
    };
    // The body is none that a server wrote, so reading it ends with an error, at the first chunk.
    let _ = store.read_snapshot(from, 1 << 20, &mut sink);
    assert_eq!(chunks, 1);
    assert!(busy.disk.content(path("snapshot.e")).is_some());
    assert!(
        store
            .purge(3)
            .unwrap()
            .removed
            .contains(&path("snapshot.e"))
    );
}

#[test]
fn a_learner_that_stands_still_in_its_snapshot_holds_up_no_purge() {
    let mut busy = Busy::new();
    let store = busy.opened.store.clone();
    let mut removed = Vec::new();
    // The body is none that a server wrote, so reading it ends with an error, at the first chunk.
    let _ = store.follow_snapshot(z(0, 14), 1 << 20, &mut |_| {
        busy.write(70);
        removed = store.purge(3).unwrap().removed;
        Ok(())
    });
    assert!(removed.contains(&path("snapshot.e")), "{removed:?}");
}

#[test]
fn only_the_newest_superseded_snapshots_are_spared_with_all_logs() {
    let (disk, mut opened) = begun();
    let store = opened.store.clone();
    for n in 1..=9 {
        append(&mut opened.log, [z(0, n)]);
        opened.log.roll().unwrap();
        snapshot(&store, z(0, n)).unwrap();
    }
    let named = |kind: &str| {
        let mut names = names(&disk);
        names.retain(|name| name.starts_with(kind));
        names
    };
    let snapshots_from = |first| (first..=9).map(|n| format!("snapshot.{n}"));
    let logs = named("log.");
    let order = Order {
        until: z(0, 0),
        ..Order::all_but(3)
    };
    let purge = &mut |_: &[u8]| {
        store.purge_sparing(order, 2).unwrap();
        Ok(())
    };
    // The body is none that a server wrote, so reading it ends with an error, at the first chunk.
    let _ = store.read_snapshot(z(0, 3), 1 << 20, purge);
    assert!(snapshots_from(3).eq(named("snapshot.")), "one is read");
    store.purge_sparing(order, 2).unwrap();
    assert!(snapshots_from(5).eq(named("snapshot.")));
    assert_eq!(named("log."), logs);
}

#[test]
fn snapshots_are_read_whatever_compression_their_names_tell() {
    let all = [Compression::None, Compression::Gzip, Compression::Snappy];
    for (real, named) in all
        .into_iter()
        .flat_map(|real| all.map(|named| (real, named)))
    {
        let (other, opened) = begun();
        let mut writer = opened.store.snapshot(z(0, 7), real).unwrap();
        writer.write(&body(z(0, 7))).unwrap();
        let written = writer.finish(Trailers::None).unwrap();
        // The server has started once before somebody brings the backup.
        let (disk, opened) = begun();
        opened.log.close().unwrap();
        drop(opened.store);
        let name = format!("snapshot.7{}", named.extension());
        disk.put(path(&name), &other.content(&written.path).unwrap());
        let (_, model) = open(&disk).unwrap();
        assert_eq!(model.last(), z(0, 7), "{real:?} as {name}");
    }
}
