//! Files that somebody deletes while a server writes.

use crate::support::*;
use grevy_proto::Epoch;
use grevy_storage::mark::MARK_FILE;

/// Until a snapshot has what the deleted logs had, the next start must notice that they are missing.
#[test]
fn a_new_epoch_does_not_hide_deleted_transactions() {
    for deleted in [
        &["log.6"][..],
        &["log.1", "log.6"],
        &["log.6", MARK_FILE],
        &["log.1", MARK_FILE],
        &["log.1", "log.6", MARK_FILE],
    ] {
        let (disk, opened) = begun();
        drop(opened);
        disk.kill();
        let (mut opened, _) = open_with(&disk, member()).unwrap();
        append(&mut opened.log, (1..=5).map(|n| z(0, n)));
        opened.log.roll().unwrap();
        append(&mut opened.log, (6..=8).map(|n| z(0, n)));
        opened.log.commit().unwrap();
        for name in deleted {
            disk.lose(path(name));
        }
        assert!(opened.log.is_deleted(), "{deleted:?}");
        opened.log.begin_anew().unwrap();
        assert!(!opened.log.is_deleted(), "{deleted:?}");
        opened.epochs.set_accepted(Epoch(1)).unwrap();
        opened.epochs.set_current(Epoch(1)).unwrap();
        append(&mut opened.log, [z(1, 1)]);
        opened.log.commit().unwrap();

        match open_with(&disk.fork(), member()) {
            // It does not vote then.
            Ok((found, _)) => assert!(found.epochs.is_incomplete(), "{deleted:?}"),
            Err(refused) => {
                let refused = refused.to_string();
                assert!(refused.contains("missing"), "{deleted:?}: {refused}");
            }
        }
        snapshot(&opened.store, z(0, 8)).unwrap();
        drop(opened);
        disk.kill();
        let (opened, model) = open_with(&disk, member()).unwrap();
        assert_eq!(model.last(), z(1, 1), "{deleted:?}");
        assert!(!opened.epochs.is_incomplete(), "{deleted:?}");
    }
}
