//! Starts from directories in which files are missing: people copied only the newest ones, or deleted
//! some for room.

use crate::support::*;
use grevy_proto::{Epoch, Zxid};
use grevy_storage::mark::MARK_FILE;
use grevy_storage::recovery::{Note, RecoveryError, Start};
use grevy_storage::snapshot::Trailers;
use grevy_storage::testing::{Fault, MemDisk};
use grevy_storage::{Compression, DiskOp, OpenOptions};
use std::io::Write;

/// A snapshot as a Java server writes it, with changes up to `holds`.
fn fuzzy(name: Zxid, holds: Zxid, trailers: Trailers) -> Vec<u8> {
    tree_snapshot(name, holds, trailers, Compression::None)
}

fn range(from: u32, to: u32) -> impl Iterator<Item = Zxid> {
    (from..=to).map(|n| z(0, n))
}

#[test]
fn the_newest_snapshot_and_the_newest_log_start_with_everything() {
    for (what, holds, trailers, log, expected) in [
        ("as 3.9 writes it", 15, all(z(0, 15)), (13, 20), Some(20)),
        ("as 3.5 writes it", 15, Trailers::None, (13, 20), Some(20)),
        ("written in a moment", 10, all(z(0, 10)), (13, 20), Some(20)),
        (
            "written for minutes",
            5000,
            all(z(0, 5000)),
            (4000, 5005),
            Some(5005),
        ),
        ("logs are lost", 10, all(z(0, 10)), (4000, 5005), None),
        ("older logs are there", 15, all(z(0, 15)), (8, 20), Some(20)),
    ] {
        let disk = MemDisk::new();
        disk.put(path("snapshot.a"), &fuzzy(z(0, 10), z(0, holds), trailers));
        let name = format!("log.{:x}", log.0);
        disk.put(path(&name), &java_log(range(log.0, log.1), 50));
        let is_whole = log.0 <= 11;
        for options in [options(), member()] {
            let disk = disk.fork();
            let Some(last) = expected else {
                assert!(look_at_tree(&disk, options).is_err(), "{what}");
                continue;
            };
            // Nobody could supply transactions 11 and 12, which the snapshot lacks.
            if !options.member && !is_whole && holds < log.0 - 1 {
                let refused = look_at_tree(&disk, options).map(drop);
                let is_cut_off = matches!(refused, Err(RecoveryError::CutOff { .. }));
                assert!(is_cut_off, "{what}");
                continue;
            }
            // The server may end before it has written a snapshot.
            for round in 0..2 {
                let (recovered, tree) = look_at_tree(&disk, options.clone())
                    .unwrap_or_else(|error| panic!("{what}: {error}"));
                assert_eq!(recovered.start.zxid(), z(0, last), "{what}");
                let replayed: Vec<Zxid> = range(log.0.max(11), last).collect();
                assert_eq!(tree.txns, replayed, "{what}");
                let is_incomplete = options.member && !is_whole;
                assert_eq!(recovered.is_incomplete, is_incomplete, "{what}, {round}");
                assert_eq!(recovered.is_fuzzy, !is_whole, "{what}, {round}");
                let skips = |note: &Note| matches!(note, Note::Skipped { .. });
                assert_eq!(recovered.notes.iter().any(skips), !is_whole, "{what}");
            }
        }
    }
}

/// Returns the files of a server whose snapshot came while transactions were under way, and whose
/// older log is deleted; and the same without its mark.
fn without_older_logs() -> (MemDisk, MemDisk) {
    let (disk, mut opened) = begun();
    append(&mut opened.log, range(1, 12));
    opened.log.roll().unwrap();
    snapshot(&opened.store, z(0, 10)).unwrap();
    append(&mut opened.log, range(13, 14));
    opened.log.close().unwrap();
    drop(opened.store);
    for name in ["log.1", "snapshot.0"] {
        disk.lose(path(name));
    }
    let without_mark = disk.fork();
    without_mark.lose(path(MARK_FILE));
    (disk, without_mark)
}

/// Files of this server itself, in which a snapshot came while transactions were under way.
#[test]
fn own_older_logs_may_be_deleted_for_room() {
    let (disk, without_mark) = without_older_logs();
    let stopped = disk.copied();
    for (what, disk) in [
        ("the original", disk),
        ("a copy", stopped),
        ("without the mark", without_mark),
    ] {
        let (opened, model) = open_with(&disk, member()).unwrap();
        assert_eq!((model.base, model.last()), (Some(z(0, 10)), z(0, 14)));
        assert_eq!(model.txns, [z(0, 13), z(0, 14)], "{what}");
        assert!(opened.recovered.is_incomplete, "{what}");
    }
}

/// Its snapshot is exact, so the changes in the deleted log are nowhere else.
#[test]
fn a_server_alone_starts_without_the_log_behind_its_snapshot_only_if_told() {
    let (disk, without_mark) = without_older_logs();
    let with_old_copy = disk.fork();
    let content = disk.content(path("snapshot.a")).unwrap();
    with_old_copy.put(path("snapshot.a.bak"), &content);
    for (what, disk) in [
        ("a copy", disk.copied()),
        ("the original", disk),
        ("without the mark", without_mark),
        ("with a copy of the snapshot", with_old_copy),
    ] {
        let before = disk.files();
        let refused = look(&disk).map(drop).unwrap_err();
        let told = refused.to_string();
        assert!(told.contains("grevy.acceptLostMark=true"), "{what}: {told}");
        assert_eq!(disk.files(), before, "{what}");
        let accepting = OpenOptions {
            accept_lost_mark: true,
            ..options()
        };
        let (_, model) = open_with(&disk, accepting).unwrap();
        assert_eq!(model.txns, [z(0, 13), z(0, 14)], "{what}");
    }
}

/// A copy under any name is better than a hole.
#[test]
fn a_copy_of_a_snapshot_fills_the_hole_if_it_can() {
    for (holds, expected) in [(12, 12), (7, 10)] {
        let disk = MemDisk::new();
        disk.put(path("log.d"), &java_log(range(13, 20), 0));
        let copy = fuzzy(z(0, holds), z(0, holds), all(z(0, holds)));
        disk.put(
            path("snapshot.a"),
            &fuzzy(z(0, 10), z(0, 10), all(z(0, 10))),
        );
        disk.put(path("snapshot.old"), &copy);
        let alone = look_at_tree(&disk.fork(), options());
        assert_eq!(alone.is_ok(), holds == 12, "nobody could fill the rest");
        let (recovered, tree) = look_at_tree(&disk, member()).unwrap();
        let Start::History { zxid, snapshot } = recovered.start else {
            panic!("no history");
        };
        assert_eq!(zxid, z(0, 20));
        assert_eq!(snapshot.map(|(_, zxid, _)| zxid), Some(z(0, expected)));
        assert_eq!(tree.txns.len(), 8);
    }
}

#[test]
fn a_server_without_logs_and_snapshots_is_filled_or_begins_anew() {
    let disk = filled(5);
    let (mut opened, _) = open(&disk).unwrap();
    opened.epochs.set_origin("77 1:2:3/2").unwrap();
    opened.epochs.set_accepted(Epoch(3)).unwrap();
    opened.epochs.set_current(Epoch(3)).unwrap();
    opened.log.close().unwrap();
    drop(opened.store);
    for name in ["log.1", "snapshot.0"] {
        disk.lose(path(name));
    }
    // A member is filled by the others, however often it starts.
    let member_disk = disk.fork();
    for _ in 0..2 {
        let (opened, _) = open_with(&member_disk, member()).unwrap();
        assert_eq!(opened.recovered.start, Start::Unknown);
    }
    // A server alone needs the word of its operator.
    let refused = look(&disk).map(drop).unwrap_err();
    assert!(matches!(refused, RecoveryError::Vanished { .. }));
    assert!(
        refused.to_string().contains("named initialize"),
        "{refused}"
    );
    for options in [options(), member()] {
        let disk = disk.fork();
        disk.put("/zk/initialize", b"");
        for _ in 0..2 {
            let (opened, _) = open_with(&disk, options.clone()).unwrap();
            assert_eq!(opened.recovered.start, Start::Empty);
            assert!(opened.recovered.is_new);
            assert_eq!(opened.epochs.accepted(), Epoch(3), "the promise stands");
            assert_eq!(opened.epochs.current(), Epoch(0));
            assert_eq!(opened.epochs.origin(), None);
        }
        let (mut opened, _) = open_with(&disk, options.clone()).unwrap();
        snapshot(&opened.store, Zxid(0)).unwrap();
        opened.store.created().unwrap();
        append(&mut opened.log, [z(0, 1)]);
        opened.log.close().unwrap();
        drop(opened.store);
        let (_, model) = open_with(&disk, options).unwrap();
        assert_eq!(model.last(), z(0, 1));
    }
}

#[test]
fn a_snapshot_counts_for_all_that_it_holds() {
    let disk = MemDisk::new();
    let first = fuzzy(Zxid(0), Zxid(0), all(Zxid(0)));
    disk.put(path("snapshot.0"), &first);
    disk.put(path("log.1"), &java_log(range(1, 12), 9));
    // The log behind this snapshot began at 13, and was deleted.
    disk.put(
        path("snapshot.a"),
        &fuzzy(z(0, 10), z(0, 15), all(z(0, 15))),
    );
    for options in [options(), member()] {
        let is_member = options.member;
        let (recovered, _) = look_at_tree(&disk.fork(), options).unwrap();
        assert_eq!(recovered.start.zxid(), z(0, 15));
        assert!(recovered.is_fuzzy);
        assert_eq!(recovered.is_incomplete, is_member);
    }
}

/// The copy is of a snapshot that was written while transactions 11 to 15 came. Its name hides that it
/// lacks some of their changes.
#[test]
fn a_renamed_copy_hides_no_changes_made_while_it_was_written() {
    let copied = fuzzy(z(0, 10), z(0, 15), all(z(0, 15)));
    let first = fuzzy(Zxid(0), Zxid(0), all(Zxid(0)));
    let log = |from| (format!("log.{from:x}"), java_log(range(from, 20), 9));
    let copy = || ("snapshot.20240131".to_owned(), copied.clone());
    let file = |name: &str, content: &Vec<u8>| (name.to_owned(), content.clone());
    for (what, files, replayed, is_whole) in [
        (
            "beside the original",
            vec![copy(), file("snapshot.a", &copied), log(1)],
            11..=20,
            true,
        ),
        (
            "beside an older one",
            vec![copy(), file("snapshot.0", &first), log(1)],
            1..=20,
            true,
        ),
        ("with a later log", vec![copy(), log(16)], 16..=20, false),
        (
            "with an older snapshot and a later log",
            vec![copy(), file("snapshot.0", &first), log(16)],
            16..=20,
            false,
        ),
        ("with the whole log", vec![copy(), log(1)], 1..=20, false),
        (
            "with an old log before a gap",
            vec![copy(), file("log.1", &java_log(range(1, 4), 9)), log(9)],
            9..=20,
            false,
        ),
        (
            "as a last resort",
            vec![file("snapshot.old", &copied), log(16)],
            16..=20,
            false,
        ),
    ] {
        for options in [options(), member()] {
            let is_member = options.member;
            let disk = MemDisk::new();
            for (name, content) in &files {
                disk.put(path(name), content);
            }
            let (recovered, tree) =
                look_at_tree(&disk, options).unwrap_or_else(|error| panic!("{what}: {error}"));
            assert_eq!(recovered.start.zxid(), z(0, 20), "{what}");
            let replayed: Vec<Zxid> = range(*replayed.start(), *replayed.end()).collect();
            assert_eq!(tree.txns, replayed, "{what}");
            assert_eq!(recovered.is_incomplete, is_member && !is_whole, "{what}");
            assert_eq!(recovered.is_fuzzy, !is_whole, "{what}");
            let tells = |note: &Note| matches!(note, Note::UnknownBegin { .. });
            assert_eq!(recovered.notes.iter().any(tells), !is_whole, "{what}");
        }
    }
}

#[test]
fn archives_beside_the_data_are_no_snapshots() {
    let mut archive = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    archive.write_all(&[b'a'; 3000]).unwrap();
    let archive = archive.finish().unwrap();
    for name in ["backup.tar.gz", "snapshot.tar.gz"] {
        let disk = MemDisk::new();
        disk.put(path(name), &archive);
        let (mut opened, _) = open(&disk).unwrap();
        assert_eq!(opened.recovered.start, Start::Empty, "{name}");
        // A leader's snapshot replaces this server's data, and nothing else.
        snapshot(&opened.store, z(1, 1)).unwrap();
        let installed = opened.store.installed(&mut opened.log, z(1, 1), []);
        installed.unwrap();
        assert_eq!(disk.content(path(name)), Some(archive.clone()), "{name}");
    }
}

/// A setting that stays in `zoo.cfg` must not hide the next loss.
#[test]
fn a_loss_is_accepted_for_one_start() {
    for accepts in [true, false] {
        let waiving = || OpenOptions {
            accept_lost_mark: accepts,
            cut_unmarked_tail: !accepts,
            ..options()
        };
        let disk = filled(5);
        let cut = |disk: &MemDisk| disk.rot(path("log.1"), |data| data.truncate(300));
        cut(&disk);
        let (_, model) = open_with(&disk, waiving()).unwrap();
        let left = model.last();
        assert!(left < z(0, 5));
        // It is still set, and does no harm.
        let (mut opened, _) = open_with(&disk, waiving()).unwrap();
        let spent = |note: &Note| matches!(note, Note::Spent { .. });
        assert!(opened.recovered.notes.iter().any(spent));
        append(&mut opened.log, (1..=5).map(|n| z(0, left.counter() + n)));
        opened.log.close().unwrap();
        drop(opened.store);
        cut(&disk);
        let refused = open_with(&disk, waiving()).map(drop).unwrap_err();
        let told = refused.to_string();
        assert!(told.contains("/zk/version-2/grevy.waived"), "{told}");
        // One command leads out; a start without the setting does as well.
        let deleted = disk.fork();
        deleted.lose(path("grevy.waived"));
        open_with(&deleted, waiving()).unwrap();
        let whole = filled(5);
        open_with(&whole, waiving()).unwrap();
        open_with(&whole, options()).unwrap();
        cut(&whole);
        open_with(&whole, waiving()).unwrap();
    }
}

#[test]
fn a_log_that_ends_before_the_snapshot_is_not_read() {
    for covered in [10, 12] {
        let (disk, mut opened) = begun();
        append(&mut opened.log, range(1, 12));
        opened.log.commit().unwrap();
        opened.log.roll().unwrap();
        snapshot(&opened.store, z(0, covered)).unwrap();
        append(&mut opened.log, range(13, 20));
        opened.log.close().unwrap();
        drop(opened.store);
        disk.fail(DiskOp::Read, path("log.1"), 0, Fault::Error);
        let started = open(&disk).map(|(_, model)| model.last());
        match covered {
            12 => assert_eq!(started.unwrap(), z(0, 20)),
            _ => assert!(matches!(started, Err(RecoveryError::Disk(_)))),
        }
        // The end of the older log stays known, in case an older snapshot needs that log.
        disk.heal();
        disk.lose(path(&format!("snapshot.{covered:x}")));
        assert_eq!(open(&disk).unwrap().1.last(), z(0, 20));
        disk.rot(path("log.1"), |data| data.truncate(300));
        assert!(open(&disk).is_err());
    }
}
