//! Starts from logs whose names no server gave them.

use crate::support::*;
use grevy_proto::Zxid;
use grevy_storage::OpenOptions;
use grevy_storage::recovery::{Note, RecoveryError};
use grevy_storage::snapshot::Trailers;
use grevy_storage::testing::MemDisk;
use proptest::prelude::*;

fn logs(from: u32, to: u32) -> Vec<u8> {
    java_log((from..=to).map(|n| z(0, n)), 9)
}

/// A directory of a Java server with the state at 0 and these logs.
fn java_dir(files: &[(&str, Vec<u8>)]) -> MemDisk {
    let disk = MemDisk::new();
    disk.put(path("snapshot.0"), &java_snapshot(Zxid(0)));
    for (name, content) in files {
        disk.put(path(name), content);
    }
    disk
}

#[test]
fn a_log_under_another_name_counts_where_transactions_would_be_missing() {
    let first = || ("log.1", logs(1, 4));
    for (what, files, expected) in [
        ("named by a date", vec![("log.20240131", logs(1, 9))], 9),
        ("with a suffix", vec![("log.1.bak", logs(1, 9))], 9),
        ("as browsers do it", vec![("log.1 (1)", logs(1, 9))], 9),
        ("any name", vec![("Copy of the log", logs(1, 9))], 9),
        (
            "the last one",
            vec![first(), ("log.20240131", logs(5, 9))],
            9,
        ),
        (
            "one in the middle",
            vec![first(), ("log.5.old", logs(5, 7)), ("log.8", logs(8, 9))],
            9,
        ),
        (
            "all of them",
            vec![("a", logs(1, 2)), ("b", logs(3, 5)), ("c", logs(6, 9))],
            9,
        ),
        (
            "the longer copy",
            vec![("a", logs(1, 2)), ("b", logs(1, 9)), ("c", logs(1, 5))],
            9,
        ),
        (
            "the log itself is empty",
            vec![("log.1", vec![]), ("log.1.bak", logs(1, 9))],
            9,
        ),
        (
            "an old copy beside the log",
            vec![("log.1", logs(1, 9)), ("log.1.bak", logs(1, 5))],
            9,
        ),
        (
            "a longer copy beside the log",
            vec![first(), ("log.1.bak", logs(1, 9))],
            4,
        ),
        (
            "a part of the log",
            vec![("log.1", logs(1, 7)), ("log.3.bak", logs(3, 9))],
            7,
        ),
        ("a hole before", vec![first(), ("log.bak", logs(6, 9))], 4),
        (
            "deleted, but still open",
            vec![first(), (".nfs0001", logs(5, 9))],
            4,
        ),
    ] {
        let disk = java_dir(&files);
        let whole: Vec<Vec<u8>> = files.iter().map(|(_, content)| content.clone()).collect();
        for round in 0..2 {
            let (opened, model) =
                open(&disk).unwrap_or_else(|error| panic!("{what}, {round}: {error}"));
            assert_eq!(model.last(), z(0, expected), "{what}, {round}");
            drop(opened);
        }
        // Every log is still there, whatever its name is.
        let left = disk.files();
        for content in whole.into_iter().filter(|content| !content.is_empty()) {
            let records = content.len() - 9;
            let is_left = |(path, _): &(std::path::PathBuf, _)| {
                disk.content(path)
                    .is_some_and(|found| found.get(..records) == content.get(..records))
            };
            assert!(left.iter().any(is_left), "{what}");
        }
    }
}

/// A copy of a log got the name that the server gives to its next one.
#[test]
fn a_new_log_empties_no_file_of_its_name() {
    let disk = java_dir(&[("log.1", logs(1, 4))]);
    let (mut opened, _) = open(&disk).unwrap();
    opened.log.roll().unwrap();
    let copy = logs(2, 3);
    disk.put(path("log.5"), &copy);
    append(&mut opened.log, [z(0, 5)]);
    opened.log.commit().unwrap();
    disk.crash(7);
    assert_eq!(disk.content(path("grevy.apart.log.5")), Some(copy));
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 5));
}

/// A clean-up job compresses old logs while the server does not write.
#[test]
fn a_compressed_log_that_is_needed_is_named() {
    let gz = |from, to| {
        let mut writer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut writer, &logs(from, to)).unwrap();
        writer.finish().unwrap()
    };
    let first = || ("log.1", logs(1, 4));
    for (what, files, needed) in [
        ("the last one", vec![first(), ("log.5.gz", gz(5, 9))], true),
        ("the only one", vec![("log.1.gz", gz(1, 9))], true),
        (
            "one in the middle",
            vec![first(), ("log.5.gz", gz(5, 7)), ("log.8", logs(8, 9))],
            true,
        ),
        (
            "one that goes on behind a snapshot",
            vec![
                first(),
                ("snapshot.6", java_snapshot(z(0, 6))),
                ("log.5.gz", gz(5, 9)),
            ],
            true,
        ),
        (
            "beside the log",
            vec![first(), ("log.1.gz", gz(1, 4))],
            false,
        ),
        ("older", vec![first(), ("log.2.gz", gz(2, 4))], false),
        (
            "no archive",
            vec![first(), ("log.5.gz", b"text".to_vec())],
            false,
        ),
    ] {
        let disk = java_dir(&files);
        for options in [options(), member()] {
            match open_with(&disk.fork(), options) {
                Err(error) => {
                    let told = error.to_string();
                    assert!(needed && told.contains("gunzip"), "{what}: {told}");
                }
                Ok((_, model)) => assert!(!needed && model.last() == z(0, 4), "{what}"),
            }
        }
        let accepts = OpenOptions {
            accept_lost_mark: true,
            cut_unmarked_tail: true,
            ..options()
        };
        assert!(open_with(&disk, accepts).is_ok(), "{what}");
    }
}

#[test]
fn the_notes_say_what_became_of_each_log() {
    let disk = java_dir(&[
        ("log.1.bak", logs(1, 4)),
        ("log.1.old", logs(1, 2)),
        ("log.8.bak", logs(8, 9)),
    ]);
    let (recovered, _) = look(&disk).unwrap();
    let expected = [
        Note::LogRenamed {
            path: path("log.1.bak"),
            name: "log.1".into(),
        },
        Note::Ignored {
            path: path("log.1.old"),
        },
        Note::LeftOut {
            path: path("log.8.bak"),
            last: z(0, 4),
            name: "log.8".into(),
        },
    ];
    assert!(
        expected.iter().all(|note| recovered.notes.contains(note)),
        "{:?}",
        recovered.notes
    );
}

#[test]
fn logs_with_each_other_s_names_survive_a_crash_at_any_moment() {
    for (what, files, expected) in [
        (
            "both count",
            vec![("log.5", logs(1, 4)), ("log.1", logs(5, 9))],
            9,
        ),
        (
            "in a circle",
            vec![
                ("log.1", logs(4, 6)),
                ("log.4", logs(7, 9)),
                ("log.7", logs(1, 3)),
            ],
            9,
        ),
        (
            "one is no part of the history",
            vec![("log.bak", logs(1, 4)), ("log.1", logs(8, 9))],
            4,
        ),
    ] {
        let whole = java_dir(&files);
        for crash_at in 0.. {
            let mut is_over = false;
            for seed in 0..4 {
                let disk = whole.fork();
                disk.crash_at(disk.ops() + crash_at);
                is_over = open(&disk).is_ok();
                disk.crash(seed);
                let (_, model) = open(&disk)
                    .unwrap_or_else(|error| panic!("{what}, {crash_at}, {seed}: {error}"));
                assert_eq!(model.last(), z(0, expected), "{what}, {crash_at}, {seed}");
                let sizes: Vec<u64> = disk.files().into_iter().map(|(_, len)| len).collect();
                let records = |content: &Vec<u8>| content.len() as u64 - 9;
                for (name, content) in &files {
                    let is_left = sizes.iter().any(|len| *len >= records(content));
                    assert!(is_left, "{what}, {crash_at}: {name}");
                }
            }
            if is_over {
                break;
            }
        }
    }
}

/// A mark says where the history ends, so a log behind that has been given up.
#[test]
fn a_removed_log_does_not_come_back_under_another_name() {
    let disk = filled(5);
    disk.put(path("log.6.bak"), &logs(6, 9));
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 5));
}

#[test]
fn a_log_that_the_mark_knows_counts_under_any_name() {
    let disk = filled(5);
    let content = disk.content(path("log.1")).unwrap();
    disk.lose(path("log.1"));
    assert!(matches!(look(&disk.fork()), Err(RecoveryError::Log { .. })));
    let short = disk.fork();
    short.put(path("log.1.bak"), &logs(1, 3));
    assert!(look(&short).is_err(), "a part of it is missing");
    disk.put(path("log.1.bak"), &content);
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 5));
}

/// A leader may have removed the last transactions of an earlier epoch.
#[test]
fn a_member_asks_a_leader_about_renamed_transactions_of_an_earlier_epoch() {
    for (epoch, is_incomplete) in [("1", false), ("2", true)] {
        let log = |from, to| java_log((from..=to).map(|n| z(1, n)), 9);
        let disk = java_dir(&[("log.100000001", log(1, 5)), ("log.old", log(6, 9))]);
        disk.put(path("acceptedEpoch"), epoch.as_bytes());
        disk.put(path("currentEpoch"), epoch.as_bytes());
        let (opened, model) = open_with(&disk, member()).unwrap();
        assert_eq!(model.last(), z(1, 9));
        assert_eq!(opened.recovered.is_incomplete, is_incomplete);
    }
}

/// Somebody may have moved a damaged log out of the way.
#[test]
fn a_damaged_log_under_another_name_stops_no_start() {
    let mut damaged = logs(5, 9);
    damaged[60] ^= 1;
    let disk = java_dir(&[("log.1", logs(1, 4)), ("log.5.corrupt", damaged)]);
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 4));
}

#[test]
fn a_renamed_snapshot_bridges_a_hole_in_the_log() {
    let disk = java_dir(&[("log.1", logs(1, 4)), ("log.8", logs(8, 9))]);
    assert!(look(&disk.fork()).is_err());
    let (other, opened) = begun();
    let trailers = Trailers::All {
        zxid: z(0, 7),
        digest: 1,
        last_zxid: z(0, 7),
    };
    snapshot_with(&opened.store, z(0, 7), trailers).unwrap();
    let content = other.content(path("snapshot.7")).unwrap();
    disk.put(path("snapshot.7.bak"), &content);
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 9));
}

/// `cp -r` puts a directory into another one of its name.
#[test]
fn newer_data_in_a_folder_below_is_reported() {
    let disk = java_dir(&[("log.1", logs(1, 4))]);
    let below = path("version-2/log.5");
    disk.put(&below, &logs(5, 9));
    let (recovered, model) = look(&disk).unwrap();
    assert_eq!(model.last(), z(0, 4));
    let note = Note::Elsewhere {
        path: below,
        last: z(0, 4),
    };
    assert!(recovered.notes.contains(&note));
}

proptest! {
    /// However a history is split into logs, and whatever these are called, all of it is there.
    #[test]
    fn names_change_nothing(
        lengths in prop::collection::vec(1u32..6, 1..6),
        names in prop::collection::vec(0usize..5, 6),
        copies in prop::collection::vec(any::<bool>(), 6),
    ) {
        let disk = java_dir(&[]);
        let mut next = 1;
        for (i, len) in lengths.iter().enumerate() {
            let content = logs(next, next + len - 1);
            let name = match names[i] {
                0 => format!("log.{}", 20_240_131 + i),
                1 => format!("log.{next:x}.bak"),
                2 => format!("log.{next:x} (1)"),
                3 => format!("old{i}"),
                _ => format!("log.{next:x}"),
            };
            disk.put(path(&name), &content);
            if copies[i] {
                disk.put(path(&format!("log.copy{i}")), &logs(next, next + len / 2));
            }
            next += len;
        }
        for _ in 0..2 {
            let (_opened, model) = open(&disk).unwrap();
            prop_assert_eq!(&model.txns, &(1..next).map(|n| z(0, n)).collect::<Vec<_>>());
        }
    }
}
