//! Reading a stretch of the log, and a snapshot's body, for a learner.

use crate::support::*;
use grevy_proto::{Encode, Epoch, SessionId, Zxid};
use grevy_storage::disk::OpenMode;
use grevy_storage::log::{LogReader, Step};
use grevy_storage::purge::Order;
use grevy_storage::snapshot::{SnapshotError, SnapshotWriter, Trailers};
use grevy_storage::testing::MemDisk;
use grevy_storage::{Compression, Disk, Opened, Rejected};
use std::sync::mpsc;

/// Epoch 1 up to 6 and epoch 3 up to 3, in files of three; a snapshot at (1, 4), from which the
/// log is kept if `purged`.
fn scene(purged: bool) -> (MemDisk, Opened) {
    let (disk, mut opened) = begun();
    let zxids = (1..7).map(|n| z(1, n)).chain((1..4).map(|n| z(3, n)));
    for (i, zxid) in zxids.enumerate() {
        append(&mut opened.log, [zxid]);
        if i % 3 == 2 {
            opened.log.roll().unwrap();
        }
        opened.log.commit().unwrap();
        if zxid == z(1, 3) {
            snapshot(&opened.store, zxid).unwrap();
        }
    }
    if purged {
        disk.lose(path("log.100000001"));
    }
    (disk, opened)
}

#[test]
fn stretches() {
    let whole: Vec<Zxid> = (1..7)
        .map(|n| z(1, n))
        .chain((1..4).map(|n| z(3, n)))
        .collect();
    for (what, purged, after, until, expected) in [
        ("all", false, Zxid(0), z(3, 3), Some(0..9)),
        ("from the start", false, Zxid(0), z(1, 2), Some(0..2)),
        ("within a file", false, z(1, 4), z(1, 6), Some(4..6)),
        ("over two files", false, z(1, 2), z(1, 5), Some(2..5)),
        ("into an epoch", false, z(1, 6), z(3, 1), Some(6..7)),
        ("from its beginning", false, z(3, 0), z(3, 2), Some(6..8)),
        ("to the end", false, z(3, 2), z(3, 3), Some(8..9)),
        ("beyond", false, z(3, 2), z(3, 4), None),
        ("an end that is not there", false, z(1, 5), z(1, 7), None),
        ("nothing", false, z(1, 5), z(1, 5), None),
        ("backwards", false, z(1, 5), z(1, 4), None),
        ("a learner that is ahead", false, z(1, 7), z(3, 1), None),
        ("another epoch's learner", false, z(2, 1), z(3, 1), None),
        ("an epoch without records", false, z(2, 0), z(3, 1), None),
        ("what was purged", true, z(1, 2), z(1, 5), None),
        ("from nothing, purged", true, Zxid(0), z(1, 5), None),
        ("behind a snapshot", true, z(1, 3), z(1, 5), Some(3..5)),
    ] {
        let (_disk, opened) = scene(purged);
        let found = opened.store.read_log(after, until, u64::MAX).unwrap();
        let found = found.map(|entries| {
            for (zxid, bytes) in &entries {
                assert_eq!(**bytes, entry(*zxid)[..], "{what}");
            }
            entries.into_iter().map(|(zxid, _)| zxid).collect()
        });
        assert_eq!(found, expected.map(|range| whole[range].to_vec()), "{what}");
    }
}

#[test]
fn no_more_than_is_allowed() {
    let (_disk, opened) = scene(false);
    let both = (entry(z(1, 2)).len() + entry(z(1, 3)).len()) as u64;
    for (max_bytes, expected) in [(both, true), (both - 1, false)] {
        let found = opened.store.read_log(z(1, 1), z(1, 3), max_bytes).unwrap();
        assert_eq!(found.is_some(), expected);
    }
}

#[test]
fn a_range_with_too_many_transactions_is_refused_without_reading() {
    let (disk, opened) = scene(false);
    let read = |after, until, most| {
        let before = disk.ops();
        let found = opened.store.read_log_within(after, until, u64::MAX, most);
        (found.unwrap().map(|it| it.len()), disk.ops() - before)
    };
    let (_, listing) = read(z(1, 1), z(1, 1000), 0);
    assert_eq!(read(z(1, 1), z(1, 4), 3).0, Some(3));
    assert!(read(z(1, 1), z(1, 4), 3).1 > listing);
    assert_eq!(read(z(1, 1), z(1, 4), 2), (None, listing));
    assert_eq!(read(z(1, 5), z(3, 3), 2), (None, listing));
}

#[test]
fn backups_get_as_much_of_the_log_as_fits() {
    for (what, purged, after, until, max_bytes, expected) in [
        ("all", false, Zxid(0), z(3, 3), u64::MAX, Some((9, z(3, 3)))),
        ("nothing new", true, z(3, 3), z(3, 3), 0, Some((0, z(3, 3)))),
        ("a part", false, z(1, 5), z(3, 3), 400, Some((2, z(3, 1)))),
        (
            "at least one",
            false,
            z(1, 5),
            z(3, 3),
            0,
            Some((1, z(1, 6))),
        ),
        (
            "what the log has",
            false,
            z(3, 2),
            z(3, 4),
            999,
            Some((1, z(3, 3))),
        ),
        (
            "behind a snapshot",
            true,
            z(1, 3),
            z(1, 5),
            999,
            Some((2, z(1, 5))),
        ),
        ("purged", true, z(1, 2), z(1, 5), 999, None),
    ] {
        let (disk, opened) = scene(purged);
        let part = opened.store.copy_log(after, until, max_bytes).unwrap();
        let found = part.map(|part| {
            let file = path("log.copy");
            let copy = disk.open(&file, OpenMode::Create).unwrap();
            copy.write_at(&part.log, 0).unwrap();
            let mut reader = LogReader::open(&disk, &file).unwrap();
            let mut count = 0;
            while let Step::Record(record) = reader.read().unwrap() {
                assert_eq!(record.entry, entry(record.zxid), "{what}");
                count += 1;
            }
            (count, part.last)
        });
        assert_eq!(found, expected, "{what}");
    }
}

#[test]
fn followers_of_a_long_log_read_only_what_is_new() {
    const LAST: u32 = 60_000;
    let (disk, mut opened) = begun();
    append(&mut opened.log, (1..=LAST).map(|n| z(0, n)));
    opened.log.commit().unwrap();
    let cost = |after: u32, until: u32| {
        let before = disk.ops();
        let part = opened.store.copy_log(z(0, after), z(0, until), u64::MAX);
        let part = part.unwrap().unwrap();
        assert_eq!((part.last, part.time), (z(0, until), Some(1)));
        disk.ops() - before
    };
    let short = cost(1, 2);
    assert!(cost(LAST - 9, LAST - 8) > short, "the log is long");
    // Two followers take turns, and one asks again when nothing has happened.
    for (after, until) in [(8, 4), (7, 6), (4, 4), (6, 0), (4, 0), (0, 0)] {
        let found = cost(LAST - after, LAST - until);
        assert!(found <= short, "{after}: {found} > {short}");
    }
}

#[test]
fn the_first_readers_of_a_long_log_begin_near_their_transactions() {
    let (disk, mut opened) = begun();
    for zxid in (1..=70).map(|n| z(0, n)) {
        let mut entry = entry(zxid);
        entry.resize(1 << 20, 0);
        opened.log.append(zxid, &entry).unwrap();
        opened.log.commit().unwrap();
    }
    // A reader that passed this place would end there.
    disk.rot(path("log.1"), |data| data[5 << 20] ^= 1);
    let (store, mut seen) = (&opened.store, Vec::new());
    let entries = store.read_log(z(0, 20), z(0, 22), u64::MAX).unwrap();
    assert_eq!(entries.map(|it| it.len()), Some(2));
    let mut see = |zxid: Zxid, _: &[u8]| {
        seen.push(zxid.counter());
        true
    };
    store.visit_log(z(0, 18), z(0, 19), &mut see).unwrap();
    store.visit_log(z(0, 69), z(0, 70), &mut see).unwrap();
    assert_eq!(seen, [18, 19, 69, 70]);
}

#[test]
fn a_patient_read_of_a_long_log_finds_the_same_transactions() {
    let (_disk, mut opened) = begun();
    append(&mut opened.log, (1..=20_000).map(|n| z(0, n)));
    opened.log.commit().unwrap();
    let [quick, patient] = [false, true].map(|is_patient| {
        let (store, after, until) = (&opened.store, z(0, 9_000), z(0, 20_000));
        let found = store.read_log_paced(after, until, u64::MAX, 11_000, is_patient);
        found.unwrap().unwrap()
    });
    assert!(quick.len() == 11_000 && quick == patient);
}

#[test]
fn a_log_that_was_replaced_since_the_last_copy_is_read_from_its_start() {
    let (disk, mut opened) = begun();
    append(&mut opened.log, (1..=9).map(|n| z(0, n)));
    opened.log.commit().unwrap();
    let copy = |after, until| opened.store.copy_log(z(0, after), z(0, until), u64::MAX);
    let expected = copy(5, 9).unwrap().unwrap();
    copy(4, 5).unwrap().unwrap();
    let mut reader = LogReader::open(&disk, &path("log.1")).unwrap();
    reader.read().unwrap();
    let Step::Record(second) = reader.read().unwrap() else {
        panic!("no record");
    };
    let second = second.offset as usize..second.end as usize;
    disk.rot(path("log.1"), |data| drop(data.drain(second)));
    assert_eq!(copy(5, 9).unwrap(), Some(expected));
}

#[test]
fn an_entry_that_a_learner_may_not_take_is_left_to_a_snapshot() {
    let (disk, mut opened) = begun();
    append(&mut opened.log, (1..4).map(|n| z(0, n)));
    opened.log.commit().unwrap();
    snapshot(&opened.store, z(0, 2)).unwrap();
    drop(opened);
    let mut options = options();
    options.log.max_entry = entry(z(0, 1)).len() - 1;
    let (opened, model) = open_with(&disk, options).unwrap();
    assert_eq!(model.last(), z(0, 3));
    for (after, expected) in [(Zxid(0), false), (z(0, 1), true)] {
        let found = opened.store.read_log(after, z(0, 3), u64::MAX).unwrap();
        assert_eq!(found.is_some(), expected, "{after}");
    }
}

#[test]
fn damage_ends_a_stretch() {
    let (disk, opened) = scene(false);
    disk.flip_bit(path("log.100000004"), (16 + 20) * 8);
    assert_eq!(
        opened
            .store
            .read_log(z(1, 2), z(1, 3), u64::MAX)
            .unwrap()
            .map(|entries| entries.len()),
        Some(1)
    );
    let damaged = opened.store.read_log(z(1, 2), z(1, 5), u64::MAX).unwrap();
    assert_eq!(damaged, None);
}

/// A new epoch may follow any transaction, so it must not hide that some before it are missing.
#[test]
fn transactions_missing_before_an_epoch_end_a_stretch() {
    type Change = fn(&MemDisk);
    let changes: [(&str, Change); 3] = [
        ("rot", |disk| {
            let content = disk.content(path("log.100000004")).unwrap();
            let end = content.iter().rposition(|byte| *byte != 0).unwrap();
            disk.flip_bit(path("log.100000004"), (end - 5) * 8);
        }),
        ("a clean cut", |disk| {
            let mut reader = LogReader::open(disk, &path("log.100000004")).unwrap();
            let Step::Record(first) = reader.read().unwrap() else {
                panic!("no record");
            };
            let end = first.end as usize;
            disk.rot(path("log.100000004"), |data| data.truncate(end));
        }),
        ("a lost log", |disk| disk.lose(path("log.100000004"))),
    ];
    for (what, change) in changes {
        let (disk, opened) = scene(false);
        let read = || opened.store.read_log(z(1, 2), z(3, 1), u64::MAX).unwrap();
        assert_eq!(read().map(|entries| entries.len()), Some(5), "{what}");
        change(&disk);
        assert_eq!(read(), None, "{what}");
        let copied = opened.store.copy_log(z(1, 2), z(3, 1), u64::MAX).unwrap();
        assert_eq!(copied, None, "{what}");
    }
}

/// A Java server goes on in the same log after a leader's snapshot. Only that snapshot shows the hole.
#[test]
fn no_stretch_crosses_an_epoch_where_snapshots_may_have_been_purged() {
    let disk = MemDisk::new();
    let zxids = [z(1, 1), z(1, 2), z(2, 1), z(2, 2), z(3, 1)];
    disk.put(path("log.100000001"), &java_log(zxids, 50));
    disk.put(path("snapshot.200000002"), &java_snapshot(z(2, 2)));
    for name in ["acceptedEpoch", "currentEpoch"] {
        disk.put(path(name), b"3");
    }
    let (Opened { store, .. }, _) = open(&disk).unwrap();
    let read = |after, until| store.read_log(after, until, u64::MAX).unwrap();
    assert_eq!(read(z(1, 1), z(2, 2)), None);
    assert_eq!(store.copy_log(z(1, 1), z(2, 2), u64::MAX).unwrap(), None);
    assert_eq!(read(z(1, 1), z(1, 2)).map(|it| it.len()), Some(1));
    assert_eq!(read(z(2, 1), z(3, 1)).map(|it| it.len()), Some(2));
}

/// Inherited files up to (0, 2), and own ones of epoch 2. Those of epoch 1 are purged.
fn purged_behind_inherited_files() -> (MemDisk, Opened) {
    let disk = MemDisk::new();
    disk.put(path("snapshot.0"), &java_snapshot(Zxid::ZERO));
    disk.put(path("log.1"), &java_log([z(0, 1), z(0, 2)], 50));
    let (mut opened, _) = open(&disk).unwrap();
    opened.epochs.set_accepted(Epoch(2)).unwrap();
    opened.epochs.set_current(Epoch(2)).unwrap();
    opened.log.roll().unwrap();
    for zxids in [[z(1, 1), z(1, 2)], [z(2, 1), z(2, 2)]] {
        append(&mut opened.log, zxids);
        if zxids[0] == z(1, 1) {
            opened.log.roll().unwrap();
        }
    }
    for zxid in [z(2, 3), z(2, 4), z(2, 5)] {
        append(&mut opened.log, [zxid]);
        opened.log.commit().unwrap();
        snapshot(&opened.store, zxid).unwrap();
    }
    let whole = opened.store.read_log(z(0, 1), z(2, 5), u64::MAX).unwrap();
    assert_eq!(whole.map(|it| it.len()), Some(8));
    let order = Order {
        inherited: false,
        ..Order::all_but(3)
    };
    let removed = opened.store.purge_by(order).unwrap().removed;
    assert_eq!(removed, [path("log.100000001")]);
    (disk, opened)
}

#[test]
fn no_stretch_leads_from_inherited_logs_past_purged_ones() {
    for has_restarted in [false, true] {
        let (disk, mut opened) = purged_behind_inherited_files();
        if has_restarted {
            drop(opened);
            opened = open(&disk).unwrap().0;
        }
        let read = || opened.store.read_log(z(0, 1), z(2, 5), u64::MAX).unwrap();
        assert_eq!(read(), None);
        // A server that does not sync has no mark.
        disk.lose(path("grevy.durable"));
        assert_eq!(read(), None);
    }
}

#[test]
fn a_log_that_is_spared_for_a_backup_is_read_across_an_epoch_without_its_snapshots() {
    let (_disk, mut opened) = scene(false);
    for zxid in (4..8).map(|n| z(3, n)) {
        append(&mut opened.log, [zxid]);
        opened.log.roll().unwrap();
        snapshot(&opened.store, zxid).unwrap();
    }
    let order = Order {
        until: z(1, 4),
        ..Order::all_but(3)
    };
    let removed = opened.store.purge_sparing(order, 0).unwrap().removed;
    assert!(removed.contains(&path("snapshot.100000003")));
    let part = opened.store.copy_log(z(1, 4), z(3, 7), u64::MAX).unwrap();
    assert_eq!(part.map(|it| it.last), Some(z(3, 7)));
}

#[test]
fn no_copy_from_the_beginning_passes_over_an_epoch_that_another_process_has_purged() {
    let (disk, opened) = scene(false);
    snapshot(&opened.store, z(3, 3)).unwrap();
    let snapshots = ["snapshot.0", "snapshot.100000003"];
    for name in snapshots
        .into_iter()
        .chain(["log.100000001", "log.100000004"])
    {
        disk.lose(path(name));
    }
    // A server that does not sync has no mark.
    disk.lose(path("grevy.durable"));
    let part = opened.store.copy_log(Zxid::ZERO, z(3, 3), u64::MAX);
    assert_eq!(part.unwrap(), None);
}

#[test]
fn no_start_leads_from_an_inherited_snapshot_past_purged_logs() {
    let disk = purged_behind_inherited_files().0;
    drop(open(&disk).unwrap());
    for counter in 3..=5 {
        disk.flip_bit(path(&format!("snapshot.20000000{counter}")), 3000);
    }
    assert!(look(&disk).is_err());
}

/// A body that parses: one session, no lists, no nodes.
fn real_body() -> Vec<u8> {
    let mut body = 1i32.to_bytes();
    SessionId(7).encode(&mut body);
    4000i32.encode(&mut body);
    0i32.encode(&mut body);
    "/".encode(&mut body);
    body
}

#[test]
fn bodies() {
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
        let (disk, opened) = begun();
        let mut writer = opened.store.snapshot(z(1, 9), compression).unwrap();
        writer.write(&real_body()).unwrap();
        let trailers = Trailers::Digest {
            zxid: z(1, 9),
            digest: 5,
        };
        let file = writer.finish(trailers).unwrap();
        let read = || {
            let mut body = Vec::new();
            let result = opened.store.read_snapshot(z(1, 9), 100, &mut |chunk| {
                body.extend_from_slice(chunk);
                Ok(())
            });
            result.map(|()| body)
        };
        assert_eq!(read().unwrap(), real_body(), "{compression:?}");
        let stop = &mut |_: &[u8]| Err(Rejected("enough".to_owned()));
        let stopped = opened.store.read_snapshot(z(1, 9), 100, stop);
        assert!(matches!(stopped, Err(SnapshotError::Body(_))));
        if compression == Compression::None {
            disk.flip_bit(&file.path, (file.bytes as usize - 10) * 8);
            assert!(matches!(read(), Err(SnapshotError::Seal)));
        }
        let missing = opened.store.read_snapshot(z(1, 8), 100, &mut |_| Ok(()));
        assert!(
            matches!(missing, Err(SnapshotError::Disk(error)) if error.is_not_found()),
            "{compression:?}"
        );
    }
}

/// A body of 1.2 MB that hardly compresses: 100,000 sessions.
fn long_body() -> Vec<u8> {
    let mut body = 100_000i32.to_bytes();
    for n in 1..=100_000i64 {
        SessionId(n.wrapping_mul(0x2545_f491_4f6c_dd1d)).encode(&mut body);
        4000i32.encode(&mut body);
    }
    0i32.encode(&mut body);
    "/".encode(&mut body);
    body
}

/// Follows a snapshot of [`long_body`]. The writer stops in the middle until the first bytes are read.
/// Then `end` gets the writer and the rest of the body.
fn follow_halfway(
    compression: Compression,
    end: impl FnOnce(SnapshotWriter, &[u8]),
) -> Result<Vec<u8>, SnapshotError> {
    let (_disk, opened) = begun();
    let store = opened.store;
    let body = long_body();
    let (first, rest) = body.split_at(body.len() / 2);
    let mut writer = store.snapshot(z(1, 9), compression).unwrap();
    std::thread::scope(|scope| {
        let (has_read, reads) = mpsc::channel();
        let reader = scope.spawn(move || {
            let mut read = Vec::new();
            let followed = store.follow_snapshot(z(1, 9), 100, &mut |chunk| {
                read.extend_from_slice(chunk);
                has_read.send(()).unwrap();
                Ok(())
            });
            followed.map(|()| read)
        });
        writer.write(first).unwrap();
        reads.recv().expect("the first half is read");
        end(writer, rest);
        reader.join().unwrap()
    })
}

#[test]
fn a_snapshot_is_read_while_it_is_written() {
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
        let read = follow_halfway(compression, |mut writer, rest| {
            writer.write(rest).unwrap();
            writer.finish(Trailers::None).unwrap();
        });
        assert!(read.unwrap() == long_body(), "{compression:?}");
    }
}

#[test]
fn following_a_snapshot_fails_if_its_writer_gives_up() {
    let aborted = follow_halfway(Compression::None, |writer, _| writer.abort().unwrap());
    let dropped = follow_halfway(Compression::Gzip, |writer, _| drop(writer));
    for read in [aborted, dropped] {
        let error = read.map(drop).unwrap_err().to_string();
        assert!(error.contains("given up before its end"), "{error}");
    }
}

/// A reader waits for a learner that does not read.
#[test]
fn the_room_of_an_aborted_snapshot_is_free_while_a_reader_stands_still() {
    let (disk, Opened { store, .. }) = begun();
    let mut writer = store.snapshot(z(1, 9), Compression::None).unwrap();
    writer.write(&long_body()).unwrap();
    let file = disk.open(&path("grevy.snapshot.100000009"), OpenMode::Read);
    let file = file.unwrap();
    let mut writer = Some(writer);
    let followed = store.follow_snapshot(z(1, 9), 100, &mut |_| {
        assert!(!file.is_empty().unwrap());
        writer.take().expect("one chunk").abort().unwrap();
        assert!(file.is_empty().unwrap());
        Ok(())
    });
    assert!(matches!(followed, Err(SnapshotError::Disk(_))));
}

#[test]
fn a_finished_snapshot_is_followed_although_a_second_attempt_was_given_up() {
    let (_disk, Opened { store, .. }) = begun();
    let mut writer = store.snapshot(z(1, 9), Compression::None).unwrap();
    writer.write(&real_body()).unwrap();
    writer.finish(Trailers::None).unwrap();
    let follow = |zxid| store.follow_snapshot(zxid, 100, &mut |_| Ok(()));
    follow(z(1, 9)).unwrap();
    drop(store.snapshot(z(1, 9), Compression::None));
    follow(z(1, 9)).unwrap();
    let missing = follow(z(1, 8));
    assert!(matches!(missing, Err(SnapshotError::Disk(error)) if error.is_not_found()));
}

/// Transactions from before a leader's snapshot may never have been in the server's present history
/// (ZOOKEEPER-2846).
#[test]
fn transactions_older_than_a_leader_s_snapshot_are_not_sent() {
    let (disk, mut opened) = scene(false);
    opened.epochs.set_accepted(Epoch(5)).unwrap();
    opened.epochs.set_current(Epoch(5)).unwrap();
    snapshot(&opened.store, z(5, 2)).unwrap();
    opened
        .store
        .installed(&mut opened.log, z(5, 2), [])
        .unwrap();
    append(&mut opened.log, [z(5, 3), z(5, 4)]);
    opened.log.commit().unwrap();
    for again in [false, true] {
        if again {
            drop(opened);
            disk.crash(0);
            (opened, _) = open(&disk).unwrap();
        }
        for (after, until, expected) in [
            (z(5, 2), z(5, 4), Some(vec![z(5, 3), z(5, 4)])),
            (z(5, 3), z(5, 4), Some(vec![z(5, 4)])),
            (z(3, 2), z(5, 3), None),
            (z(3, 3), z(5, 4), None),
            (z(3, 1), z(3, 2), None),
            (z(1, 1), z(3, 1), None),
        ] {
            let found = opened.store.read_log(after, until, u64::MAX).unwrap();
            let found = found.map(|found| found.into_iter().map(|(zxid, _)| zxid).collect());
            assert_eq!(found, expected, "{after} to {until}");
        }
    }
}
