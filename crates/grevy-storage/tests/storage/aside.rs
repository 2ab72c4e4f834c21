//! Histories that are given up are set aside.

use crate::support::*;
use grevy_proto::{Epoch, Zxid};
use grevy_storage::aside::{self, CopyOutcome};
use grevy_storage::disk::{Disk as _, OpenMode};
use grevy_storage::testing::MemDisk;
use grevy_storage::{Compression, Dirs, Store};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

const ENOUGH: u64 = 1 << 20;

fn place(n: u32) -> PathBuf {
    PathBuf::from(format!("/zk/set-aside/{n}"))
}

/// The last transaction of a copy, which is opened like every data directory.
fn last_of(disk: &MemDisk, copy: PathBuf) -> Zxid {
    let mut model = Model::default();
    let opened = Store::open(disk.shared(), Dirs::both(copy), options(), &mut model);
    drop(opened.expect("a data directory"));
    model.last()
}

#[test]
fn a_history_that_was_replaced_can_be_opened_where_it_was_set_aside() {
    let disk = filled(9);
    let (mut opened, _) = open(&disk).unwrap();
    let kept = opened.store.set_aside(1, ENOUGH).unwrap();
    assert_eq!(kept, CopyOutcome::Kept(place(1)));
    opened.epochs.set_accepted(Epoch(2)).unwrap();
    opened.epochs.set_current(Epoch(2)).unwrap();
    snapshot(&opened.store, z(2, 1)).unwrap();
    opened
        .store
        .installed(&mut opened.log, z(2, 1), [])
        .unwrap();
    drop(opened);
    assert_eq!(look(&disk).unwrap().1.last(), z(2, 1));
    assert_eq!(last_of(&disk, place(1)), z(0, 9));
}

#[test]
fn a_copy_has_the_newest_state_alone() {
    let disk = filled(9);
    let (mut opened, _) = open(&disk).unwrap();
    opened.log.roll().unwrap();
    snapshot(&opened.store, z(0, 9)).unwrap();
    append(&mut opened.log, [z(0, 10), z(0, 11)]);
    opened.log.commit().unwrap();
    opened.store.set_aside(1, ENOUGH).unwrap();
    let files = disk.files().into_iter().map(|(path, _)| path);
    let copied = files.filter_map(|path| {
        let path = path.strip_prefix(place(1).join("version-2")).ok()?;
        Some(path.display().to_string())
    });
    let copied: Vec<String> = copied
        .filter(|name| name.contains("log.") || name.contains("snapshot."))
        .collect();
    assert_eq!(copied, ["log.a", "snapshot.9"]);
    assert_eq!(last_of(&disk, place(1)), z(0, 11));
}

/// Snapshots count by their content, as for a start.
#[test]
fn a_copy_has_no_snapshot_with_a_wrong_name() {
    for (name, compression) in [
        ("snapshot.20240131120000", Compression::None),
        ("snapshot.20240131120000.gz", Compression::Gzip),
        ("snapshot.b", Compression::None),
        ("snapshot.b.gz", Compression::Gzip),
    ] {
        let disk = filled(9);
        let (mut opened, _) = open(&disk).unwrap();
        opened.log.roll().unwrap();
        snapshot(&opened.store, z(0, 9)).unwrap();
        append(&mut opened.log, [z(0, 10)]);
        opened.log.roll().unwrap();
        append(&mut opened.log, [z(0, 11)]);
        opened.log.commit().unwrap();
        let old = tree_snapshot(z(0, 3), z(0, 3), all(z(0, 3)), compression);
        disk.put(path(name), &old);
        opened.store.set_aside(1, ENOUGH).unwrap();
        assert_eq!(last_of(&disk, place(1)), z(0, 11), "{name}");
    }
}

/// Transactions that a client may have been told of: many, or some over a long time.
#[test]
fn more_than_was_under_way_looks_acknowledged() {
    for (count, millis, expected) in [
        (0, 0, false),
        (5, 1, false),
        (5, 60_000, true),
        (1500, 1, true),
    ] {
        let disk = filled(9);
        let (mut opened, _) = open(&disk).unwrap();
        for n in 1..=count {
            let zxid = z(0, 9 + n);
            let mut bytes = entry(zxid);
            let time = i64::from(n) * millis / i64::from(count);
            bytes[20..28].copy_from_slice(&time.to_be_bytes());
            opened.log.append(zxid, &bytes).unwrap();
        }
        opened.log.commit().unwrap();
        let looks = opened.store.looks_acknowledged(&opened.log, z(0, 9));
        assert_eq!(looks, expected, "{count} in {millis} ms");
    }
}

#[test]
fn the_oldest_copy_makes_room() {
    let disk = filled(1);
    for (now, expected) in [(1, 1), (2, 2), (3, 3), (4, 1), (5, 2)] {
        let (mut opened, model) = open(&disk).unwrap();
        let kept = opened.store.set_aside(now, ENOUGH).unwrap();
        assert_eq!(kept, CopyOutcome::Kept(place(expected)), "{now}");
        append(&mut opened.log, [model.last().next()]);
        opened.log.close().unwrap();
    }
    let copies = [1, 2, 3].map(|n| last_of(&disk, place(n)));
    assert_eq!(copies, [z(0, 4), z(0, 5), z(0, 3)]);
}

#[test]
fn the_same_history_is_copied_once() {
    let disk = filled(9);
    let (mut opened, model) = open(&disk).unwrap();
    let first = opened.store.set_aside(1, ENOUGH).unwrap();
    assert_eq!(opened.store.set_aside(2, ENOUGH).unwrap(), first);
    append(&mut opened.log, [model.last().next()]);
    opened.log.commit().unwrap();
    assert_eq!(
        opened.store.set_aside(3, ENOUGH).unwrap(),
        CopyOutcome::Kept(place(2))
    );
}

#[test]
fn a_copy_before_a_short_cut_replaces_only_the_oldest_of_its_kind() {
    let disk = filled(9);
    let (mut opened, model) = open(&disk).unwrap();
    opened.store.set_aside(1, ENOUGH).unwrap();
    let places =
        ["last-cut", "last-cut-2", "last-cut-3"].map(|name| Path::new("/zk/set-aside").join(name));
    let mut next = model.last();
    for now in 0..4 {
        next = next.next();
        append(&mut opened.log, [next]);
        opened.log.commit().unwrap();
        let kept = opened.store.set_cut_aside(now + 2, ENOUGH).unwrap();
        let expected = places[now as usize % 3].clone();
        assert_eq!(kept, CopyOutcome::Kept(expected));
    }
    assert_eq!(last_of(&disk, places[0].clone()), next);
    assert_eq!(last_of(&disk, place(1)), model.last());
}

#[test]
fn long_logs_are_not_copied_before_a_short_cut() {
    let disk = filled(9);
    let (opened, _) = open(&disk).unwrap();
    let mut paths = disk.files().into_iter().map(|(path, _)| path);
    let is_log = |path: &PathBuf| {
        path.file_name()
            .is_some_and(|it| it.as_encoded_bytes().starts_with(b"log."))
    };
    let log = disk
        .open(&paths.rfind(is_log).unwrap(), OpenMode::Write)
        .unwrap();
    log.set_len(200 << 20).unwrap();
    let outcome = opened.store.set_cut_aside(1, u64::MAX).unwrap();
    assert!(matches!(outcome, CopyOutcome::TooLarge(_)), "{outcome:?}");
}

#[test]
fn copies_are_bounded_in_size() {
    let disk = filled(9);
    let (mut opened, model) = open(&disk).unwrap();
    let CopyOutcome::TooLarge(size) = opened.store.set_aside(1, 10).unwrap() else {
        panic!("there is no room for it");
    };
    let mut next = model.last();
    for now in [1, 2, 3] {
        next = next.next();
        append(&mut opened.log, [next]);
        opened.log.commit().unwrap();
        let kept = opened.store.set_aside(now, size * 2).unwrap();
        assert!(matches!(kept, CopyOutcome::Kept(_)), "{kept:?}");
    }
    let copies = disk.files().into_iter();
    let copies = copies.filter(|(path, _)| path.starts_with("/zk/set-aside"));
    let together: u64 = copies.map(|(_, len)| len).sum();
    assert!((size..=size * 2).contains(&together), "{together} {size}");
}

#[test]
fn a_copy_without_room_costs_no_older_copy() {
    let disk = filled(9);
    let used = |disk: &MemDisk| disk.files().iter().map(|(_, len)| len).sum::<u64>();
    let (mut opened, model) = open(&disk).unwrap();
    opened.store.set_aside(1, ENOUGH).unwrap();
    append(&mut opened.log, [model.last().next()]);
    opened.log.commit().unwrap();
    disk.set_capacity(Some(used(&disk) + 100));
    assert!(opened.store.set_aside(2, ENOUGH).unwrap_err().is_full());
    drop(opened);
    disk.set_capacity(None);
    assert_eq!(last_of(&disk, place(1)), z(0, 9));
    assert_eq!(look(&disk).unwrap().1.last(), z(0, 10));
}

#[test]
fn copies_are_deleted_from_the_oldest_on() {
    let disk = filled(1);
    let (mut opened, mut next) = open(&disk)
        .map(|(opened, model)| (opened, model.last()))
        .unwrap();
    for now in [1, 2, 3, 4] {
        next = next.next();
        append(&mut opened.log, [next]);
        opened.log.commit().unwrap();
        match now {
            3 => opened.store.set_cut_aside(now, ENOUGH).unwrap(),
            _ => opened.store.set_aside(now, ENOUGH).unwrap(),
        };
    }
    let day = 24 * 3600 * 1000;
    let deleted = |now: i64| aside::delete_oldest(&disk, &dirs(), now).unwrap();
    let last_cut = PathBuf::from("/zk/set-aside/last-cut");
    for expected in [Some(place(1)), Some(place(2)), Some(last_cut), None] {
        assert_eq!(
            deleted(6 * day),
            expected,
            "the newest one stays for a week"
        );
    }
    assert_eq!(deleted(8 * day), Some(place(3)));
    assert_eq!(deleted(8 * day), None);
    let files = disk.files().into_iter();
    let mut copies = files.filter(|(path, _)| path.starts_with("/zk/set-aside"));
    assert_eq!(copies.next(), None);
}

#[test]
fn a_crash_while_copying_harms_nothing() {
    let steps = {
        let disk = filled(9);
        let (opened, _) = open(&disk).unwrap();
        let before = disk.ops();
        opened.store.set_aside(1, ENOUGH).unwrap();
        disk.ops() - before
    };
    for step in 0..steps {
        let disk = filled(9);
        let (opened, _) = open(&disk).unwrap();
        disk.crash_at(disk.ops() + step);
        opened.store.set_aside(1, ENOUGH).unwrap_err();
        drop(opened);
        disk.crash(step);
        let (opened, model) = open(&disk).unwrap();
        assert_eq!(model.last(), z(0, 9), "{step}");
        let kept = opened.store.set_aside(2, ENOUGH).unwrap();
        assert!(matches!(kept, CopyOutcome::Kept(_)), "{step}");
    }
}

#[test]
fn making_room_in_another_thread_spares_a_copy_that_is_being_made() {
    for _ in 0..50 {
        let disk = filled(9);
        let (opened, _) = open(&disk).unwrap();
        let (is_done, dirs) = (AtomicBool::new(false), opened.store.dirs());
        let kept = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    assert_eq!(aside::delete_oldest(&disk, dirs, 1).unwrap(), None);
                    std::thread::yield_now();
                }
            });
            let kept = opened.store.set_aside(1, ENOUGH);
            is_done.store(true, Ordering::Relaxed);
            kept
        });
        assert_eq!(kept.unwrap(), CopyOutcome::Kept(place(1)));
        assert_eq!(last_of(&disk, place(1)), z(0, 9));
    }
}
