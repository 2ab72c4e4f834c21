//! Notes on a member's history: its voters, its departure and its completeness. Other servers and interrupted starts must not falsify these.

use crate::support::*;
use grevy_proto::{Epoch, ServerId, Zxid};
use grevy_storage::OpenOptions;
use grevy_storage::mark::MARK_FILE;
use grevy_storage::recovery::Recovered;
use grevy_storage::testing::MemDisk;

#[test]
fn voters_from_before_a_java_servers_epoch_are_dropped() {
    let both = ["acceptedEpoch", "currentEpoch"];
    for (by_java, origin) in [
        (&both[..], "0 - 3@9"),
        (&both[1..], "0 - 3@9"),
        (&both[..1], "7 1/1 3@9"),
    ] {
        let disk = filled(5);
        let (mut opened, _) = open_with(&disk, member()).unwrap();
        opened.epochs.set_accepted(Epoch(2)).unwrap();
        opened.epochs.set_origin("7 1/1 3@9").unwrap();
        opened.epochs.set_departure(Some(z(0, 3))).unwrap();
        opened.epochs.mark_incomplete().unwrap();
        drop(opened);
        by_java.iter().for_each(|file| disk.put(path(file), b"2"));
        for _start in 0..2 {
            disk.kill();
            let epochs = open_with(&disk, member()).unwrap().0.epochs;
            assert_eq!(epochs.origin(), Some(origin), "{by_java:?}");
            assert_eq!(epochs.departure().is_some(), origin.contains("1/1"));
            assert!(epochs.is_incomplete());
        }
    }
}

#[test]
fn voters_from_before_an_epoch_of_the_first_version_are_dropped() {
    // Version 0.1.0 leaves the note unchanged, and some later versions wrote none.
    for (is_noted, entered, origin) in [(true, 3, "0 -"), (true, 2, "7 1/1"), (false, 3, "7 1/1")] {
        let disk = filled(5);
        let (mut opened, _) = open_with(&disk, member()).unwrap();
        opened.epochs.set_origin("7 1/1").unwrap();
        opened.epochs.save(Epoch(3), Epoch(2)).unwrap();
        let note = disk.content(path("grevy.entered")).unwrap();
        opened.epochs.set_current(Epoch(entered)).unwrap();
        drop(opened);
        disk.put(path("grevy.entered"), if is_noted { &note } else { b"" });
        for expected in [origin, "8 1:2/2"] {
            disk.kill();
            let mut epochs = open_with(&disk, member()).unwrap().0.epochs;
            assert_eq!(epochs.origin(), Some(expected), "{is_noted}, {entered}");
            epochs.set_origin("8 1:2/2").unwrap();
        }
    }
}

/// A member in epoch 1 with five transactions, whose files say that three servers share them.
fn shared_history() -> MemDisk {
    let (disk, mut opened) = begun();
    opened.epochs.set_origin("7 1:2:3/2").unwrap();
    opened.epochs.save(Epoch(1), Epoch(1)).unwrap();
    append(&mut opened.log, (1..=5).map(|it| z(1, it)));
    opened.log.commit().unwrap();
    drop(opened);
    disk.kill();
    disk
}

/// Starts server 2 twice, and returns the origin and the departure that both starts agree on.
fn origin_after_start(disk: &MemDisk, options: &OpenOptions) -> (String, Option<Zxid>) {
    let server = Some(ServerId(2));
    let [first, second] = [(); 2].map(|()| {
        disk.kill();
        let (opened, _) = open_with(
            disk,
            OpenOptions {
                server,
                ..options.clone()
            },
        )
        .unwrap();
        (
            opened.epochs.origin().unwrap().to_owned(),
            opened.epochs.departure(),
        )
    });
    assert_eq!(first, second);
    first
}

#[test]
fn a_member_whose_files_a_java_server_has_continued_alone_has_left_its_ensemble() {
    for (snapshot, has_joined, origin, departure) in [
        (Some(5), false, "0 2/1", Some(z(1, 5))),
        (Some(9), false, "0 2/1", Some(z(1, 5))),
        (Some(5), true, "0 -", None),
        // A learner has ended between logging what it had missed, and entering the epoch.
        (None, false, "7 1:2:3/2", None),
    ] {
        let disk = shared_history();
        for first in [6, 8, 10] {
            let log = java_log([z(1, first), z(1, first + 1)], 0);
            disk.put(path(&format!("log.{:x}", z(1, first).0)), &log);
        }
        if let Some(zxid) = snapshot.map(|it| z(1, it)) {
            disk.put(
                path(&format!("snapshot.{:x}", zxid.0)),
                &java_snapshot(zxid),
            );
        }
        if has_joined {
            disk.put(path("currentEpoch"), b"1");
        }
        assert_eq!(
            origin_after_start(&disk, &member()),
            (origin.to_owned(), departure),
            "{snapshot:?}"
        );
    }
}

#[test]
fn a_crash_while_a_learner_cuts_its_history_is_no_run_alone() {
    for step in 0.. {
        let disk = shared_history();
        let (mut opened, _) = open_with(&disk, member()).unwrap();
        opened.log.roll().unwrap();
        snapshot(&opened.store, z(1, 5)).unwrap();
        append(&mut opened.log, [z(1, 6), z(1, 7)]);
        opened.log.commit().unwrap();
        opened.epochs.set_accepted(Epoch(2)).unwrap();
        disk.crash_at(disk.ops() + step);
        if opened.store.truncate(&mut opened.log, z(1, 5)).is_ok() {
            assert!(step > 2, "the cut has only {step} steps");
            break;
        }
        drop(opened);
        disk.crash(step);
        assert_eq!(
            origin_after_start(&disk, &member()).0,
            "7 1:2:3/2",
            "{step}"
        );
    }
}

#[test]
fn an_incomplete_member_that_starts_alone_stays_incomplete_until_it_has_an_origin_of_its_own() {
    let disk = shared_history();
    disk.lose(path(MARK_FILE));
    for has_written in [false, true] {
        let (mut opened, _) = open(&disk).unwrap();
        assert!(!opened.recovered.is_incomplete);
        // Writing the same origin again is no write of a client's.
        opened.epochs.write_anew().unwrap();
        if has_written {
            opened.epochs.set_origin("0 2/1").unwrap();
        }
        drop(opened);
        disk.kill();
        let (opened, _) = open_with(&disk, member()).unwrap();
        assert_eq!(opened.recovered.is_incomplete, !has_written);
        drop(opened);
        disk.kill();
    }
}

#[test]
fn a_member_without_a_mark_stays_incomplete_if_its_log_is_cut() {
    let disk = shared_history();
    disk.lose(path(MARK_FILE));
    disk.put(path("log.100000006"), &java_log([z(1, 6)], 0));
    let third = java_log([z(1, 1), z(1, 2)], 0).len();
    disk.flip_bit(path("log.100000001"), 8 * (third + 20));
    assert!(open_with(&disk, member()).is_err());
    let cutting = OpenOptions {
        cut_unmarked_tail: true,
        ..member()
    };
    let (opened, _) = open_with(&disk, cutting).unwrap();
    assert!(opened.epochs.is_incomplete());
}

#[test]
fn a_member_whose_files_are_another_users_enters_the_next_epoch() {
    let disk = shared_history();
    for (file, _) in disk.files() {
        disk.give_away(&file, true);
    }
    let (mut opened, _) = open_with(&disk, member()).unwrap();
    opened.epochs.save(Epoch(2), Epoch(2)).unwrap();
}

/// Starts on a copy of the disk with a crash at each step, and returns the results of the starts after these crashes.
fn starts_after_crashes(before: &MemDisk, options: &OpenOptions) -> Vec<Recovered> {
    let start_again = |step| {
        let disk = before.fork();
        disk.crash_at(disk.ops() + step);
        open_with(&disk, options.clone()).err()?;
        disk.crash(step);
        let opened = open_with(&disk, options.clone());
        Some(
            opened
                .unwrap_or_else(|it| panic!("{step}: {it}"))
                .0
                .recovered,
        )
    };
    let all: Vec<_> = (0..).map_while(start_again).collect();
    assert!(all.len() > 5, "the start has only {} steps", all.len());
    all
}

#[test]
fn a_crash_during_a_start_that_accepts_a_loss_keeps_no_later_epoch() {
    let disk = shared_history();
    let (mut opened, _) = open_with(&disk, member()).unwrap();
    opened.epochs.save(Epoch(5), Epoch(5)).unwrap();
    opened.epochs.mark_incomplete().unwrap();
    drop(opened);
    disk.kill();
    let accepting = OpenOptions {
        accept_lost_mark: true,
        ..member()
    };
    for recovered in starts_after_crashes(&disk, &accepting) {
        assert_eq!(recovered.current, Epoch(1));
    }
}

/// Leaves three of the five transactions, as a Java learner does for its leader.
fn cut_for_a_leader(disk: &MemDisk) {
    let len = java_log((1..=3).map(|it| z(1, it)), 0).len();
    disk.rot(path("log.100000001"), |data| data.truncate(len));
}

#[test]
fn a_java_learner_that_ended_between_cutting_the_log_and_entering_the_epoch_leaves_an_incomplete_history()
 {
    for (is_cut, last) in [(true, z(1, 3)), (false, z(1, 5))] {
        let disk = shared_history();
        disk.put(path("acceptedEpoch"), b"2");
        if is_cut {
            cut_for_a_leader(&disk);
        }
        let (opened, model) = open_with(&disk, member()).unwrap();
        assert_eq!(
            (model.last(), opened.epochs.is_incomplete()),
            (last, is_cut)
        );
    }
}

#[test]
fn a_crash_during_the_first_start_after_a_java_servers_cut_stops_no_later_start() {
    let disk = shared_history();
    cut_for_a_leader(&disk);
    disk.put(path("acceptedEpoch"), b"3");
    disk.put(path("currentEpoch"), b"2");
    for it in starts_after_crashes(&disk, &member()) {
        assert_eq!(
            (it.start.zxid(), it.current, it.is_incomplete),
            (z(1, 3), Epoch(2), false)
        );
    }
}
