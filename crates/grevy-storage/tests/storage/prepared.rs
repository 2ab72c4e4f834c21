//! Logs that are written full of zeros before they are begun, and finished ones that lose theirs.

use crate::support::*;
use grevy_proto::Zxid;
use grevy_storage::testing::MemDisk;
use grevy_storage::{Log, LogError, OpenOptions, Opened};

const NEXT: &str = "grevy.log.next";
/// Bytes of the first prepared log with these options.
const LEN: usize = 12 << 10;

fn preparing() -> OpenOptions {
    let mut options = options();
    options.log.prepare = 64 << 10;
    options
}

fn begun_preparing() -> (MemDisk, Opened) {
    let (disk, opened) = begun();
    drop(opened);
    let (opened, _) = open_with(&disk, preparing()).unwrap();
    (disk, opened)
}

/// Writes transactions, each with a commit of its own.
fn write(log: &mut Log, counters: impl IntoIterator<Item = u32>) -> Result<(), LogError> {
    for counter in counters {
        log.append(z(0, counter), &entry(z(0, counter)))?;
        log.commit()?;
    }
    Ok(())
}

fn tend(log: &mut Log) {
    if let Some(upkeep) = log.upkeep() {
        while upkeep.step() {}
    }
}

fn all(last: u32) -> Vec<Zxid> {
    (1..=last).map(|n| z(0, n)).collect()
}

#[test]
fn a_prepared_log_is_taken_and_loses_its_needless_zeros() {
    let (disk, mut opened) = begun_preparing();
    assert!(opened.log.upkeep().is_none(), "nothing was written");
    write(&mut opened.log, 1..=5).unwrap();
    tend(&mut opened.log);
    let next = disk.content(path(NEXT)).unwrap();
    let (header, zeros) = next.split_at(16);
    assert_eq!((&header[..4], next.len()), (&b"ZKLG"[..], LEN));
    assert!(zeros.iter().all(|byte| *byte == 0));

    opened.log.roll().unwrap();
    write(&mut opened.log, 6..=8).unwrap();
    assert_eq!(disk.content(path("log.6")).unwrap().len(), LEN);
    assert!(disk.content(path(NEXT)).is_none());

    opened.log.roll().unwrap();
    tend(&mut opened.log);
    assert_eq!(disk.content(path("log.6")).unwrap().len(), 4096);
    assert!(disk.content(path(NEXT)).is_some());
    opened.log.close().unwrap();
    assert!(disk.content(path(NEXT)).is_none(), "nobody needs it now");
    drop(opened.store);
    assert_eq!(look(&disk).unwrap().1.txns, all(8));
}

#[test]
fn a_log_without_zeros_grows_until_a_snapshot() {
    let (disk, mut opened) = begun_preparing();
    let mut written = 0;
    while disk
        .content(path("log.1"))
        .is_none_or(|log| log.len() < 3 * LEN)
    {
        written += 1;
        write(&mut opened.log, [written]).unwrap();
    }
    tend(&mut opened.log);
    let last = written + 200;
    write(&mut opened.log, written + 1..=last).unwrap();
    let logs = disk.files();
    let logs = logs
        .iter()
        .filter(|(path, _)| path.display().to_string().contains("/log."));
    assert_eq!(logs.count(), 1, "the newest log has everything");

    opened.log.roll().unwrap();
    write(&mut opened.log, [last + 1]).unwrap();
    let next = disk.content(path(&format!("log.{:x}", last + 1))).unwrap();
    assert_eq!(next.len(), LEN, "the prepared log was taken");
    tend(&mut opened.log);
    write(&mut opened.log, last + 2..=last + 10).unwrap();
    tend(&mut opened.log);
    let next = disk.content(path(NEXT)).unwrap();
    let before = disk.content(path("log.1")).unwrap();
    assert!(next.len() > before.len(), "it has room for as much");
    drop(opened);
    assert_eq!(look(&disk).unwrap().1.txns, all(last + 10));
}

#[test]
fn a_log_that_is_gone_on_with_keeps_its_records() {
    for restarts in [false, true] {
        let (disk, mut opened) = begun_preparing();
        write(&mut opened.log, 1..=5).unwrap();
        tend(&mut opened.log);
        opened.log.roll().unwrap();
        // A truncation goes on with the log only if it takes something back.
        write(&mut opened.log, 6..=if restarts { 8 } else { 9 }).unwrap();
        opened.log.roll().unwrap();
        let upkeep = opened.log.upkeep().expect("zeros to cut off");
        if restarts {
            let Opened {
                store, log, epochs, ..
            } = opened;
            drop((log, epochs));
            let (log, epochs, recovered) = store.recover(&mut Model::default()).unwrap();
            opened = Opened {
                store,
                log,
                epochs,
                recovered,
            };
        } else {
            opened.store.truncate(&mut opened.log, z(0, 8)).unwrap();
        }
        write(&mut opened.log, 9..=80).unwrap();
        assert!(disk.content(path("log.9")).is_none(), "log.6 goes on");
        while upkeep.step() {}
        drop(opened);
        assert_eq!(look(&disk).unwrap().1.txns, all(80), "restarts: {restarts}");
    }
}

#[test]
fn a_prepared_log_makes_room_on_a_full_disk() {
    let (disk, mut opened) = begun_preparing();
    write(&mut opened.log, 1..=5).unwrap();
    tend(&mut opened.log);
    let used = disk.files().iter().map(|(_, len)| len).sum();
    disk.set_capacity(Some(used));
    write(&mut opened.log, 6..=60).unwrap();
    assert!(disk.content(path(NEXT)).is_none());
    // There is no room for another one.
    tend(&mut opened.log);
    assert!(disk.content(path(NEXT)).is_none());
}

#[test]
fn a_limit_keeps_logs_from_being_prepared() {
    let (disk, mut opened) = begun_preparing();
    write(&mut opened.log, 1..=5).unwrap();
    let upkeep = opened.log.upkeep().expect("a log to prepare");
    upkeep.limit(4095);
    while upkeep.step() {}
    assert!(disk.content(path(NEXT)).is_none());
    drop(upkeep);
    opened.log.roll().unwrap();
    write(&mut opened.log, 6..=10).unwrap();
    tend(&mut opened.log);
    assert!(
        disk.content(path(NEXT)).is_some(),
        "it is tried again for the next log"
    );
}

#[test]
fn logs_are_prepared_again_after_one_was_not_begun() {
    let (disk, mut opened) = begun_preparing();
    write(&mut opened.log, 1..=5).unwrap();
    // The server does this if it cannot start a thread.
    drop(opened.log.upkeep().expect("a log to prepare"));
    opened.log.roll().unwrap();
    write(&mut opened.log, 6..=10).unwrap();
    tend(&mut opened.log);
    assert!(disk.content(path(NEXT)).is_some());
}

/// Returns the last transaction that was acknowledged.
fn scene(disk: &MemDisk) -> u32 {
    let mut acknowledged = 0;
    let Ok((mut opened, _)) = open_with(disk, preparing()) else {
        return acknowledged;
    };
    for n in 1..=60 {
        if write(&mut opened.log, [n]).is_err() {
            return acknowledged;
        }
        acknowledged = n;
        tend(&mut opened.log);
        if n % 25 == 0 && opened.log.roll().is_err() {
            return acknowledged;
        }
    }
    acknowledged
}

#[test]
fn a_power_cut_at_any_moment_loses_nothing_and_leaves_no_prepared_log() {
    let (blank, opened) = begun();
    drop(opened);
    blank.kill();
    let whole = blank.fork();
    assert_eq!(scene(&whole), 60);
    assert!(
        whole.ops() > 150,
        "a scene of {} operations says little",
        whole.ops()
    );
    for op in 0..=whole.ops() {
        for seed in 0..4 {
            let disk = blank.fork();
            disk.crash_at(op);
            let acknowledged = scene(&disk) as usize;
            disk.crash(seed * 1_000_003 + op);
            let (_, model) = look(&disk).unwrap_or_else(|error| panic!("{op}, {seed}: {error}"));
            let found = model.txns.len();
            assert!(
                found >= acknowledged,
                "{op}, {seed}: {found} of {acknowledged}"
            );
            assert_eq!(model.txns, all(found as u32), "{op}, {seed}");
            assert!(disk.content(path(NEXT)).is_none(), "{op}, {seed}");
        }
    }
}
