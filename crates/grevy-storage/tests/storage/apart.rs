//! Files that people may still want leave the history under another name when a leader replaces it.

use crate::support::*;
use grevy_proto::{Epoch, Zxid};
use grevy_storage::snapshot::{SealedSnapshot, Trailers};
use grevy_storage::testing::MemDisk;
use grevy_storage::{Compression, OpenOptions, Opened, Replaced};

/// The snapshot that comes from the leader.
const LEADERS: Zxid = Zxid(0x5_0000_0009);

/// The files of a Java server, and copies that somebody made by hand.
fn foreign() -> Vec<(&'static str, Vec<u8>)> {
    vec![
        ("snapshot.0", java_snapshot(Zxid(0))),
        ("log.1", java_log((1..=4).map(|n| z(0, n)), 50)),
        ("snapshot.4", java_snapshot(z(0, 4))),
        ("log.5", java_log((5..=6).map(|n| z(0, n)), 50)),
        ("snapshot.4.bak", java_snapshot(z(0, 4))),
        ("snapshot.20240131", java_snapshot(z(0, 4))),
    ]
}

/// A member that took the directory of a Java server over and has written since.
fn taken_over(options: OpenOptions) -> (MemDisk, Opened) {
    let disk = MemDisk::new();
    let (copies, files): (Vec<_>, Vec<_>) = foreign()
        .into_iter()
        .partition(|(name, _)| name.ends_with(".bak") || name.ends_with("0131"));
    for (name, content) in files {
        disk.put(path(name), &content);
    }
    let (mut opened, _) = open_with(&disk, options).unwrap();
    opened.epochs.set_accepted(Epoch(3)).unwrap();
    opened.epochs.set_current(Epoch(3)).unwrap();
    for counter in 1..=2 {
        opened.log.roll().unwrap();
        append(&mut opened.log, [z(3, counter)]);
        opened.log.commit().unwrap();
        snapshot(&opened.store, z(3, counter)).unwrap();
    }
    for (name, content) in copies {
        disk.put(path(name), &content);
    }
    (disk, opened)
}

/// Installs the leader's snapshot.
fn install(opened: &mut Opened) -> Result<(), grevy_storage::LogError> {
    snapshot(&opened.store, LEADERS)?;
    opened.store.installed(&mut opened.log, LEADERS, [])
}

/// The names of snapshots and logs, also of those that were renamed.
fn names(disk: &MemDisk) -> Vec<String> {
    let files = disk.files().into_iter();
    let names = files.map(|(path, _)| path.file_name().unwrap().to_str().unwrap().to_owned());
    names
        .filter(|name| name.contains("snapshot.") || name.contains("log."))
        .collect()
}

/// Whether a file has this content, apart from zeros at its end.
fn holds(disk: &MemDisk, name: &str, content: &[u8]) -> bool {
    let end = content.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let found = disk.content(path(name)).unwrap_or_default();
    found.starts_with(&content[..=end]) && found[end + 1..].iter().all(|byte| *byte == 0)
}

#[test]
fn a_leader_s_snapshot_deletes_no_file_that_another_server_or_a_person_made() {
    let (disk, mut opened) = taken_over(member());
    install(&mut opened).unwrap();
    let mut expected = vec!["snapshot.500000009".to_owned()];
    for (name, content) in foreign() {
        let name = format!("grevy.apart.{name}");
        assert!(holds(&disk, &name, &content), "{name}");
        expected.push(name);
    }
    expected.sort();
    assert_eq!(names(&disk), expected, "its own older files are gone");
    drop(opened);
    assert_eq!(
        open_with(&disk, member()).unwrap().1.base,
        Some(LEADERS),
        "the server starts from the leader's snapshot"
    );
    disk.flip_bit(path("snapshot.500000009"), 800);
    assert!(
        open_with(&disk, member()).is_err(),
        "no other file is taken for its history"
    );
}

#[test]
fn a_server_that_deletes_nothing_keeps_its_own_files_too() {
    let (disk, mut opened) = taken_over(OpenOptions {
        keep_all: true,
        ..member()
    });
    let before = names(&disk);
    install(&mut opened).unwrap();
    let mut expected: Vec<String> = before
        .iter()
        .map(|name| format!("grevy.apart.{name}"))
        .collect();
    expected.push("snapshot.500000009".to_owned());
    assert_eq!(names(&disk), expected);
}

fn replace(
    opened: &mut Opened,
    sealed: SealedSnapshot,
    zxid: Zxid,
    replaced: Replaced,
) -> Result<(), grevy_storage::LogError> {
    let (log, epochs) = (&mut opened.log, &mut opened.epochs);
    let done = opened
        .store
        .install(sealed, zxid, log, epochs, [], replaced);
    done.map(drop)
}

/// The leader's snapshot ends in the middle of this server's log, which is another ensemble's.
#[test]
fn two_histories_never_pass_for_one_after_a_power_cut() {
    let at = z(3, 2);
    let begin = || {
        let (disk, mut opened) = taken_over(member());
        append(&mut opened.log, [z(3, 3), z(3, 4)]);
        opened.log.commit().unwrap();
        let writer = opened.store.receive_snapshot(at, Compression::Gzip, 1);
        let mut writer = writer.unwrap();
        writer.write(&body(at)).unwrap();
        let sealed = writer.seal(Trailers::None).unwrap();
        (disk, opened, sealed)
    };
    let steps = {
        let (disk, mut opened, sealed) = begin();
        let before = disk.ops();
        replace(&mut opened, sealed, at, Replaced::Deleted).unwrap();
        disk.ops() - before
    };
    for step in 0..steps {
        let (disk, mut opened, sealed) = begin();
        disk.crash_at(disk.ops() + step);
        replace(&mut opened, sealed, at, Replaced::Deleted).unwrap_err();
        drop(opened);
        disk.crash(step);
        let is_installed = disk.content(path("snapshot.300000002.gz")).is_some();
        let (opened, _) = open_with(&disk, member()).unwrap_or_else(|e| panic!("{step}: {e}"));
        let is_known = opened.recovered.is_incomplete;
        assert!(is_known || !is_installed, "{step}");
    }
}

/// Has a member whose log is purged install a snapshot at `at`. Cuts the power at each step of that, and hands the restarted
/// member to `check`.
fn interrupt_installation(at: Zxid, replaced: Replaced, check: impl Fn(u64, Opened)) {
    for step in 0.. {
        let (disk, mut opened) = taken_over(member());
        for counter in 3..=6 {
            opened.log.roll().unwrap();
            append(&mut opened.log, [z(3, counter)]);
            opened.log.commit().unwrap();
            snapshot(&opened.store, z(3, counter)).unwrap();
        }
        opened.store.purge(3).unwrap();
        assert_eq!(disk.content(path("log.300000001")), None);
        let mut writer = opened.store.receive_snapshot(at, Compression::None, 1);
        writer.as_mut().unwrap().write(&body(at)).unwrap();
        let sealed = writer.unwrap().seal(Trailers::None).unwrap();
        disk.crash_at(disk.ops() + step);
        if replace(&mut opened, sealed, at, replaced).is_ok() {
            return;
        }
        drop(opened);
        disk.crash(step);
        let (opened, _) = open_with(&disk, member()).unwrap_or_else(|e| panic!("{step}: {e}"));
        check(step, opened);
    }
}

#[test]
fn a_member_starts_after_a_power_cut_while_it_installs_an_earlier_snapshot() {
    interrupt_installation(z(1, 5), Replaced::Deleted, |step, opened| {
        let is_unchanged = opened.log.last_zxid() == z(3, 6);
        assert!(is_unchanged || opened.recovered.is_incomplete, "{step}");
    });
}

/// The log lacks what the snapshot has brought. The zxid of a new epoch does not show that.
#[test]
fn a_log_from_before_an_interrupted_installation_does_not_lead_into_the_next_epoch() {
    let at = z(3, 200);
    interrupt_installation(at, Replaced::Included, |step, mut opened| {
        if opened.log.last_zxid() != at {
            return;
        }
        let (after, next) = (z(3, 5), z(4, 1));
        append(&mut opened.log, [next]);
        opened.log.commit().unwrap();
        let store = &opened.store;
        let read = store.read_log(after, next, u64::MAX).unwrap();
        assert_eq!(read, None, "{step}");
        let copied = store.copy_log(after, next, u64::MAX).unwrap();
        assert!(copied.is_none(), "{step}");
        let mut seen = Vec::new();
        let mut see = |zxid, _: &[u8]| {
            seen.push(zxid);
            true
        };
        store.visit_log(after, next, &mut see).unwrap();
        assert!(seen.len() == 1 || !seen.contains(&next), "{step}");
    });
}

/// Installs a snapshot at `zxid` as a server does that has received it, on a disk with room for a few
/// bytes.
fn install_without_room(disk: &MemDisk, opened: &mut Opened, zxid: Zxid) {
    let writer = opened.store.receive_snapshot(zxid, Compression::None, 1);
    let mut writer = writer.unwrap();
    writer.write(&body(zxid)).unwrap();
    let sealed = writer.seal(Trailers::None).unwrap();
    let used: u64 = disk.files().iter().map(|(_, len)| len).sum();
    disk.set_capacity(Some(used + 10_000));
    replace(opened, sealed, zxid, Replaced::Renamed).unwrap();
    disk.set_capacity(None);
}

#[test]
fn files_without_a_copy_stay_and_need_hardly_any_room() {
    let (disk, mut opened) = taken_over(member());
    let before = names(&disk);
    install_without_room(&disk, &mut opened, LEADERS);
    let mut expected: Vec<String> = before
        .iter()
        .map(|name| format!("grevy.apart.{name}"))
        .collect();
    expected.push("snapshot.500000009".to_owned());
    assert_eq!(names(&disk), expected);
    drop(opened);
    assert_eq!(
        open_with(&disk, member()).unwrap().1.base,
        Some(LEADERS),
        "the server starts from the leader's snapshot"
    );
}

/// Another ensemble counts its transactions in the same way.
#[test]
fn a_leader_s_snapshot_with_the_same_name_replaces_no_file() {
    let (disk, mut opened) = taken_over(OpenOptions {
        keep_all: true,
        ..member()
    });
    let at = z(3, 2);
    let own = disk.content(path("snapshot.300000002")).unwrap();
    let writer = opened.store.receive_snapshot(at, Compression::None, 1);
    let mut writer = writer.unwrap();
    writer.write(&body(at)).unwrap();
    let trailers = Trailers::All {
        zxid: at,
        digest: 1,
        last_zxid: at,
    };
    let sealed = writer.seal(trailers).unwrap();
    replace(&mut opened, sealed, at, Replaced::Deleted).unwrap();
    let name = "grevy.apart.snapshot.300000002";
    assert!(disk.content(path(name)) == Some(own.clone()));
    assert!(disk.content(path("snapshot.300000002")) != Some(own));
    let left = names(&disk);
    assert!(
        !left.iter().any(|name| name.starts_with("log.")),
        "no record of the other history is left: {left:?}"
    );
}

#[test]
fn a_server_that_deletes_nothing_keeps_the_end_of_a_log() {
    let (disk, mut opened) = taken_over(OpenOptions {
        keep_all: true,
        ..member()
    });
    append(&mut opened.log, [z(3, 3), z(3, 4), z(3, 5)]);
    opened.log.commit().unwrap();
    opened.store.truncate(&mut opened.log, z(3, 3)).unwrap();
    let kept = disk.content(path("grevy.apart.log.300000004")).unwrap();
    let copy = MemDisk::new();
    copy.put(path("snapshot.300000003"), &java_snapshot(z(3, 3)));
    copy.put(path("log.300000004"), &kept);
    assert_eq!(open(&copy).unwrap().1.txns, [z(3, 4), z(3, 5)]);
    drop(opened);
    assert_eq!(open_with(&disk, member()).unwrap().1.last(), z(3, 3));
}

#[test]
fn a_renamed_file_replaces_no_earlier_one() {
    let (disk, mut opened) = taken_over(member());
    disk.put(path("grevy.apart.log.1"), b"first");
    disk.put(path("grevy.apart.log.1.2"), b"second");
    install(&mut opened).unwrap();
    let log = foreign().swap_remove(1).1;
    for (name, content) in [
        ("grevy.apart.log.1", b"first".to_vec()),
        ("grevy.apart.log.1.2", b"second".to_vec()),
        ("grevy.apart.log.1.3", log),
    ] {
        assert!(disk.content(path(name)) == Some(content), "{name}");
    }
}

#[test]
fn a_truncation_deletes_no_copy_with_later_transactions() {
    let (disk, mut opened) = taken_over(member());
    disk.put(path("snapshot.900000000"), b"by hand");
    opened.store.truncate(&mut opened.log, z(3, 1)).unwrap();
    let name = "grevy.apart.snapshot.900000000";
    assert_eq!(disk.content(path(name)), Some(b"by hand".to_vec()));
    drop(opened);
    assert_eq!(open_with(&disk, member()).unwrap().1.last(), z(3, 1));
}

#[test]
fn a_power_cut_during_the_installation_costs_no_file() {
    let steps = {
        let (disk, mut opened) = taken_over(member());
        let before = disk.ops();
        install(&mut opened).unwrap();
        disk.ops() - before
    };
    for step in 0..steps {
        let (disk, mut opened) = taken_over(member());
        disk.crash_at(disk.ops() + step);
        install(&mut opened).unwrap_err();
        drop(opened);
        disk.crash(step);
        let (_, model) = open_with(&disk, member()).unwrap_or_else(|e| panic!("{step}: {e}"));
        assert!([z(3, 2), LEADERS].contains(&model.last()), "{step}");
        for (name, content) in foreign() {
            let is_there = holds(&disk, name, &content)
                || holds(&disk, &format!("grevy.apart.{name}"), &content);
            assert!(is_there, "{step}: {name}");
        }
    }
}

/// Repeated attempts to take over a leader's history must not fill the disk.
#[test]
fn a_renamed_file_stays_once() {
    let (disk, opened) = taken_over(member());
    for (name, content) in [
        ("log.5", java_log([z(0, 5)], 3)),
        ("log.5.2", java_log([z(0, 5), z(0, 6)], 0)),
        ("log.5.3", java_log([z(0, 5), z(0, 6)], 9)),
        ("log.5.4", java_log([z(0, 5), z(0, 7)], 9)),
        ("log.7", java_log([z(0, 5)], 3)),
        ("snapshot.4", java_snapshot(z(0, 4))),
        ("snapshot.4.2", java_snapshot(z(0, 4))),
        ("snapshot.4.3", java_snapshot(z(0, 5))),
    ] {
        disk.put(path(&format!("grevy.apart.{name}")), &content);
    }
    assert_eq!(opened.store.merge_apart().unwrap(), 3);
    let mut left = opened.store.set_apart().unwrap();
    left.sort();
    let expected = [
        "log.5.3",
        "log.5.4",
        "log.7",
        "snapshot.4.2",
        "snapshot.4.3",
    ];
    assert_eq!(
        left,
        expected.map(|name| path(&format!("grevy.apart.{name}")))
    );
    assert_eq!(opened.store.merge_apart().unwrap(), 0);
}

/// Only these may be deleted when they take too much room.
#[test]
fn replaced_histories_are_told_from_files_of_others() {
    let (disk, mut opened) = taken_over(OpenOptions {
        keep_all: true,
        ..member()
    });
    install(&mut opened).unwrap();
    let found = |inherited| -> Vec<String> {
        let found = grevy_storage::replaced(&disk, &dirs(), inherited).unwrap();
        let names = found.iter().map(|path| path.file_name().unwrap());
        let mut names: Vec<String> = names.map(|name| name.to_string_lossy().into()).collect();
        names.sort();
        names
    };
    let apart = |names: &[&str]| -> Vec<String> {
        let names = names.iter().map(|name| format!("grevy.apart.{name}"));
        names.collect()
    };
    let own = [
        "log.300000001",
        "log.300000002",
        "snapshot.300000001",
        "snapshot.300000002",
    ];
    assert_eq!(found(false), apart(&own));
    let others = [
        "log.1",
        "log.5",
        "snapshot.0",
        "snapshot.20240131",
        "snapshot.4",
    ];
    let mut all = apart(&[&own[..], &others].concat());
    all.sort();
    assert_eq!(found(true), all);
}
