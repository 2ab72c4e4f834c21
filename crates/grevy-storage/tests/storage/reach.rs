//! Starts beside files that cannot be opened: links to a disk that is gone, files of other users.

use crate::support::*;
use grevy_storage::recovery::{Note, RecoveryError};
use grevy_storage::testing::MemDisk;

/// Snapshots at 0, 2 and 4 with logs behind, by this server or a Java server.
fn scene(is_own: bool) -> MemDisk {
    let logs = |from, to| java_log((from..=to).map(|n| z(0, n)), 9);
    if !is_own {
        let disk = MemDisk::new();
        for n in [0, 2, 4] {
            disk.put(path(&format!("snapshot.{n}")), &java_snapshot(z(0, n)));
        }
        disk.put(path("log.1"), &logs(1, 2));
        disk.put(path("log.3"), &logs(3, 4));
        disk.put(path("log.5"), &logs(5, 9));
        return disk;
    }
    let (disk, mut opened) = begun();
    for last in [2, 4] {
        append(&mut opened.log, (last - 1..=last).map(|n| z(0, n)));
        opened.log.roll().unwrap();
        snapshot(&opened.store, z(0, last)).unwrap();
    }
    append(&mut opened.log, (5..=9).map(|n| z(0, n)));
    opened.log.close().unwrap();
    disk.kill();
    disk
}

#[test]
fn files_that_nobody_needs_do_not_stop_a_start() {
    for is_own in [true, false] {
        for names in [&["snapshot.0"][..], &["log.1"], &["snapshot.0", "log.1"]] {
            for is_link in [true, false] {
                let what = format!("{is_own} {names:?} {is_link}");
                let disk = scene(is_own);
                for name in names {
                    match is_link {
                        true => disk.cut_link(path(name)),
                        false => disk.give_away(path(name), false),
                    }
                }
                let (mut opened, model) =
                    open(&disk).unwrap_or_else(|error| panic!("{what}: {error}"));
                assert_eq!(model.last(), z(0, 9), "{what}");
                // The server goes on as usual, and cleans up what it can.
                grevy_storage::room::check(&disk, &dirs()).unwrap();
                for n in 10..=13 {
                    append(&mut opened.log, [z(0, n)]);
                    opened.log.roll().unwrap();
                    snapshot(&opened.store, z(0, n)).unwrap();
                }
                let purged = opened.store.purge(3).unwrap();
                assert!(purged.removed.contains(&path("snapshot.4")), "{what}");
                for name in names {
                    assert!(disk.content(path(name)).is_some(), "{what}");
                }
                let range = opened.store.read_log(z(0, 2), z(0, 13), 1 << 20);
                assert!(
                    range.unwrap().is_none(),
                    "{what}: a snapshot is sent instead"
                );
            }
        }
    }
}

#[test]
fn files_that_cannot_be_opened_are_told_once() {
    let disk = scene(false);
    disk.cut_link(path("log.1"));
    disk.cut_link(path("snapshot.0"));
    let (recovered, _) = look(&disk).unwrap();
    let told = recovered.notes.iter().map(ToString::to_string);
    let told: Vec<String> = told.filter(|note| note.contains("left out")).collect();
    assert_eq!(told.len(), 2, "{told:?}");
    let why = "which this start does not need: not for this user";
    assert!(told.iter().all(|note| note.ends_with(why)), "{told:?}");
}

#[test]
fn a_newer_snapshot_that_cannot_be_opened_is_made_up_for_by_the_log() {
    for is_own in [true, false] {
        let disk = scene(is_own);
        disk.cut_link(path("snapshot.4"));
        let (recovered, model) = look(&disk).unwrap();
        assert_eq!((model.base, model.last()), (Some(z(0, 2)), z(0, 9)));
        assert!(!recovered.is_incomplete);
        let is_told = |note: &Note| matches!(note, Note::SnapshotSkipped { .. });
        assert!(recovered.notes.iter().any(is_told));
        disk.cut_link(path("log.3"));
        let refused = look(&disk).map(drop).unwrap_err().to_string();
        assert!(refused.contains("snapshot.4"), "{refused}");
    }
}

#[test]
fn a_log_that_is_needed_stops_the_start_if_it_cannot_be_opened() {
    for is_own in [true, false] {
        for options in [options(), member()] {
            let disk = scene(is_own);
            disk.cut_link(path("log.5"));
            let refused = open_with(&disk, options.clone()).map(drop).unwrap_err();
            assert!(matches!(refused, RecoveryError::Log { .. }), "{refused}");
            let disk = scene(is_own);
            disk.give_away(path("log.5"), false);
            let refused = open_with(&disk, options).map(drop).unwrap_err();
            assert!(matches!(refused, RecoveryError::Disk(_)), "{refused}");
        }
    }
}

/// Somebody has copied the files as root, or started the server so once.
#[test]
fn files_of_another_user_are_used_if_they_may_be_read() {
    for is_own in [true, false] {
        for is_torn in [true, false] {
            let what = format!("{is_own} {is_torn}");
            let disk = scene(is_own);
            if is_torn {
                disk.rot(path("log.5"), |data| data.extend([7; 100]));
            }
            for (file, _) in disk.files() {
                disk.give_away(&file, true);
            }
            let (mut opened, model) = open(&disk).unwrap_or_else(|error| panic!("{what}: {error}"));
            assert_eq!(model.last(), z(0, 9), "{what}");
            append(&mut opened.log, [z(0, 10)]);
            opened.log.commit().unwrap();
            drop(opened);
            disk.crash(3);
            let (mut opened, model) = open(&disk).unwrap();
            assert_eq!(model.last(), z(0, 10), "{what}");
            assert!(!opened.recovered.is_incomplete, "{what}");
            // A leader takes transactions back that are in an older log.
            opened.store.truncate(&mut opened.log, z(0, 3)).unwrap();
            drop(opened);
            assert_eq!(look(&disk).unwrap().1.last(), z(0, 3), "{what}");
            assert!(disk.content(path("grevy.log.copy")).is_none(), "{what}");
        }
    }
}
