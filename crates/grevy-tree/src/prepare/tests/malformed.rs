//! Malformed UTF-8 takes three times as many bytes in a transaction as in its request. The log takes no record that is too long.

use super::*;
use grevy_proto::multi::MultiHeader;
use grevy_proto::txn::encode_entry;

/// Returns the transaction for a record in which each `~` becomes a malformed byte.
fn decided(op: OpCode, record: &[u8]) -> String {
    let config = PrepareConfig {
        request_bytes: 1100,
        expansion_bytes: 200,
        ..PrepareConfig::default()
    };
    let mut leader = Leader::with(config, true);
    let spoil = |byte: &u8| if *byte == b'~' { 0xff } else { *byte };
    leader.propose_bytes(op, &record.iter().map(spoil).collect::<Vec<_>>(), 1, &[]);
    let ((header, prepared), mut entry) = (leader.proposed.back().unwrap(), Vec::new());
    encode_entry(header, &prepared.txn, prepared.digest, &mut entry);
    assert!(entry.len() < 1400, "{} bytes for {op:?}", entry.len());
    describe(&prepared.txn)
}

#[test]
fn malformed_ids_use_up_the_room_of_their_transaction() {
    for request in ["create /a", "setACL /", "multi create /a"] {
        let is_refused = [100, 101, 1000].map(|len| {
            let request = parse(&format!("{request} acl=31:digest:{}:x", "~".repeat(len)));
            decided(request.op, &request.record).contains("InvalidAcl")
        });
        assert_eq!(is_refused, [false, true, true], "{request}");
    }
}

#[test]
fn malformed_paths_of_removals_without_effect_use_up_the_room_of_their_transaction() {
    for (len, expected) in [(100, false), (1000, true)] {
        let path = format!("/{}", "~".repeat(len));
        for op in [OpCode::TryRemove, OpCode::RemoveRecursive] {
            let mut record = MultiHeader {
                op: op.wire(),
                done: false,
                err: -1,
            }
            .to_bytes();
            // The version or the limit follows the path.
            record.extend(
                [
                    path.to_bytes(),
                    1_i32.to_bytes(),
                    MultiHeader::END.to_bytes(),
                ]
                .concat(),
            );
            let txn = decided(OpCode::DialectMulti, &record);
            assert_eq!(txn.contains("BadArguments"), expected, "{txn}");
        }
    }
}
