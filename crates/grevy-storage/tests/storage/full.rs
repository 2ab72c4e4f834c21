//! A disk that is full for a while loses nothing, and the log goes on when there is room.

use crate::support::*;
use grevy_proto::Zxid;
use grevy_storage::purge::{self, Order};
use grevy_storage::testing::MemDisk;
use grevy_storage::{LogError, Opened};
use std::path::Path;

fn used(disk: &MemDisk) -> u64 {
    disk.files().iter().map(|(_, len)| len).sum()
}

/// Appends three transactions to a log that has `before` and, if `rolled`, begins a new file; there
/// is room for `room` bytes more.
fn filling(before: u32, rolled: bool, room: u64) -> (MemDisk, Opened, Result<(), LogError>) {
    let (disk, mut opened) = begun();
    for counter in 1..=before {
        append(&mut opened.log, [z(0, counter)]);
        opened.log.commit().unwrap();
    }
    if rolled {
        opened.log.roll().unwrap();
    }
    disk.set_capacity(Some(used(&disk) + room));
    append(&mut opened.log, (1..=3).map(|n| z(0, before + n)));
    let committed = opened.log.commit().map(drop);
    (disk, opened, committed)
}

#[test]
fn a_full_disk_keeps_nothing_from_being_committed_later() {
    let mut refused = 0;
    for (before, rolled) in [(0, false), (5, false), (5, true)] {
        for room in (0..2 * 4096).step_by(500) {
            let scene = format!("{room} bytes behind {before}, rolled: {rolled}");
            let (disk, mut opened, committed) = filling(before, rolled, room);
            if let Err(error) = committed {
                refused += 1;
                assert!(error.is_full(), "{scene}: {error}");
                assert_eq!(opened.log.last_zxid(), z(0, before), "{scene}");
                assert!(opened.log.commit().unwrap_err().is_full(), "{scene}");
                // More may queue up meanwhile.
                append(&mut opened.log, [z(0, before + 4)]);
                disk.set_capacity(None);
                assert_eq!(opened.log.commit().unwrap().records, 4, "{scene}");
            } else {
                disk.set_capacity(None);
                append(&mut opened.log, [z(0, before + 4)]);
                opened.log.commit().unwrap();
            }
            drop(opened);
            disk.crash(room);
            let (_, model) = look(&disk).unwrap();
            let all: Vec<Zxid> = (1..=before + 4).map(|n| z(0, n)).collect();
            assert_eq!(model.txns, all, "{scene}");
        }
    }
    assert!(refused > 10, "{refused} commits found no room");
}

#[test]
fn a_power_cut_while_the_disk_is_full_loses_nothing_acknowledged() {
    for (before, rolled) in [(0, false), (5, false), (5, true)] {
        for room in (0..2 * 4096).step_by(500) {
            let (disk, opened, _) = filling(before, rolled, room);
            let acknowledged = opened.log.last_zxid();
            drop(opened);
            disk.crash(room);
            disk.set_capacity(None);
            let (_, model) = look(&disk).unwrap();
            assert!(model.last() >= acknowledged, "{} is lost", acknowledged);
        }
    }
}

#[test]
fn zeros_ahead_are_left_out_where_they_find_no_room() {
    let (disk, mut opened) = begun();
    append(&mut opened.log, [z(0, 1)]);
    opened.log.commit().unwrap();
    // The next transactions fit into the block that is there, or need one more.
    disk.set_capacity(Some(used(&disk) + 4096));
    for counter in 2..30 {
        append(&mut opened.log, [z(0, counter)]);
        opened.log.commit().unwrap();
    }
}

#[test]
fn a_snapshot_that_finds_no_room_leaves_no_file() {
    let (disk, opened) = begun();
    let before = disk.files();
    for room in [0, 100, 600] {
        disk.set_capacity(Some(used(&disk) + room));
        let refused = snapshot(&opened.store, z(0, 9)).unwrap_err();
        assert!(refused.is_full(), "{refused}");
        assert_eq!(disk.files(), before);
    }
}

/// A server on a full disk does not start, so nothing else deletes these files.
#[test]
fn superseded_files_of_a_stopped_server_make_room() {
    let (disk, mut opened) = begun();
    for n in 1..=400 {
        append(&mut opened.log, [z(0, n)]);
        if n % 50 == 0 {
            opened.log.roll().unwrap();
            snapshot(&opened.store, z(0, n)).unwrap();
        }
    }
    let order = Order::all_but(3);
    assert!(
        purge::purge_stopped(&disk, &dirs(), order).is_err(),
        "it runs"
    );
    opened.log.close().unwrap();
    drop(opened.store);
    let used: u64 = disk.files().iter().map(|(_, len)| len).sum();
    disk.set_capacity(Some(used));
    let removed = purge::purge_stopped(&disk, &dirs(), order).unwrap().removed;
    assert!(removed.contains(&path("log.1")), "{removed:?}");
    disk.heal();
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 400));
}

/// A disk for three snapshots has no room for a fourth. Otherwise, the log would grow for ever.
#[test]
fn a_disk_without_room_for_another_snapshot_keeps_one_less() {
    let (disk, mut opened) = begun();
    for n in 1..=4 {
        append(&mut opened.log, [z(0, n)]);
        opened.log.roll().unwrap();
        snapshot(&opened.store, z(0, n)).unwrap();
    }
    let left = |is_tight| {
        let order = Order {
            is_tight,
            ..Order::all_but(3)
        };
        opened.store.purge_by(order).unwrap();
        let files = disk.files().into_iter();
        let is_snapshot = |path: &Path| path.display().to_string().contains("/snapshot.");
        files.filter(|(path, _)| is_snapshot(path)).count()
    };
    let counts = [false, true, true, true, false].map(left);
    assert_eq!(counts, [3, 2, 1, 1, 1]);
}

#[test]
fn records_that_are_given_up_leave_their_room_to_the_next_start() {
    for (before, rolled) in [(0, false), (5, false), (5, true)] {
        let (disk, mut opened) = begun();
        append(&mut opened.log, (1..=before).map(|n| z(0, n)));
        opened.log.commit().unwrap();
        if rolled {
            opened.log.roll().unwrap();
        }
        let at_first = used(&disk);
        disk.set_capacity(Some(at_first + 100_000));
        append(&mut opened.log, (1..=5000).map(|n| z(0, before + n)));
        assert!(opened.log.commit().unwrap_err().is_full());
        assert!(used(&disk) > at_first + 90_000, "a part was written");
        opened.log.abandon_pending().unwrap();
        assert!(used(&disk) < at_first + 10_000, "{before} {rolled}");
        drop(opened);
        assert_eq!(look(&disk).unwrap().1.txns.len(), before as usize);
    }
}
