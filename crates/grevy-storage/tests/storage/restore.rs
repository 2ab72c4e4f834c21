//! Restores in the log: they may be long, and end their file.

use crate::support::*;
use grevy_proto::{Encode, OpCode, SessionId, Xid, Zxid, txn::TxnHeader};
use grevy_storage::log::MAX_ENTRY;

/// A multi of that length.
fn multi(session: i64, zxid: Zxid, len: usize) -> Vec<u8> {
    let header = TxnHeader {
        session: SessionId(session),
        cxid: Xid(0),
        zxid,
        time: 1,
        op: OpCode::Multi.wire(),
    };
    let mut entry = header.to_bytes();
    entry.resize(len, 0);
    entry
}

#[test]
fn only_a_restore_may_exceed_the_limit() {
    let (_disk, mut opened) = begun();
    let long = MAX_ENTRY + 1;
    let clients = multi(7, z(1, 1), long);
    assert!(opened.log.append(z(1, 1), &clients).is_err());
    let restore = multi(0, z(1, 1), long);
    opened.log.append(z(1, 1), &restore).unwrap();
    opened.log.commit().unwrap();
}

#[test]
fn a_new_file_begins_behind_a_restore() {
    let (disk, mut opened) = begun();
    append(&mut opened.log, [z(1, 1)]);
    opened.log.append(z(1, 2), &multi(0, z(1, 2), 40)).unwrap();
    opened.log.commit().unwrap();
    append(&mut opened.log, [z(1, 3)]);
    opened.log.commit().unwrap();
    let files = disk.files();
    let mut names = files.iter().map(|(path, _)| path.display().to_string());
    assert!(names.any(|name| name.ends_with("log.100000003")));
}
