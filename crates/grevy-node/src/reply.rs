//! Replies to applied writes. Source: `FinalRequestProcessor`, `MultiResponse`.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use grevy_proto::multi::MultiHeader;
use grevy_proto::reply::Create2Response;
use grevy_proto::txn::{CreateKind, Txn};
use grevy_proto::{Decode as _, Encode, ErrorCode, OpCode, Reader, Stat};
use grevy_tree::Applied;

/// Returns the error code for the reply's header. A multi has none: its parts have their own.
pub fn code(applied: &Applied) -> ErrorCode {
    match applied {
        Applied::Error(code) => ErrorCode::from_wire(*code).unwrap_or(ErrorCode::SystemError),
        _ => ErrorCode::Ok,
    }
}

/// Returns the error of the part that has failed, from the record of a multi's reply.
pub(crate) fn failure_of_multi(record: &[u8]) -> Option<ErrorCode> {
    let mut reader = Reader::new(record);
    // All results of a failed multi are errors. Those before the failed part have the code 0.
    let mut codes = core::iter::from_fn(|| {
        let header = MultiHeader::decode(&mut reader).ok()?;
        let is_error = !header.done && header.op == OpCode::Error.wire();
        is_error.then(|| reader.int().ok())?
    })
    .peekable();
    codes.peek()?;
    let code = codes.find(|code| *code != 0).and_then(ErrorCode::from_wire);
    Some(code.unwrap_or(ErrorCode::SystemError))
}

/// Appends the record of a successful reply to `op`.
pub fn encode_record(op: OpCode, txn: &Txn<'_>, applied: &Applied, out: &mut Vec<u8>) {
    match (txn, applied) {
        (Txn::Multi(parts), Applied::Multi(results)) => {
            // If one part fails, every part is reported as an error; those before it have the code
            // 0. The last part of a failed multi is always an error.
            let has_failed = matches!(parts.last(), Some(Txn::Error(_)))
                || results.iter().any(|result| result.error != 0);
            for (part, result) in parts.iter().zip(results) {
                if has_failed {
                    MultiHeader::error(result.error).encode(out);
                    result.error.encode(out);
                } else {
                    MultiHeader::result(op_of(part)).encode(out);
                    encode_result(part, result.stat, out);
                }
            }
            MultiHeader::END.encode(out);
        }
        (_, Applied::Stat(stat)) if op != OpCode::Multi => encode_result(txn, Some(*stat), out),
        _ => {}
    }
}

/// The operation in the header of a part's result.
pub fn op_of(part: &Txn<'_>) -> OpCode {
    match part.op() {
        OpCode::CreateContainer | OpCode::CreateTtl => OpCode::Create2,
        op => op,
    }
}

/// Appends the record of a part's result.
pub fn encode_result(txn: &Txn<'_>, stat: Option<Stat>, out: &mut Vec<u8>) {
    let stat = stat.unwrap_or_default();
    match txn {
        Txn::Create(create) => match create.kind {
            CreateKind::Plain { .. } => create.path.encode(out),
            _ => Create2Response {
                path: Cow::Borrowed(&create.path),
                stat,
            }
            .encode(out),
        },
        // Same record as for getData. Source: `GetDataResponse`.
        Txn::SetData(set) if set.reconfig => {
            set.data.encode(out);
            stat.encode(out);
        }
        Txn::SetData(_) | Txn::SetAcl(_) => stat.encode(out),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::txn::SetDataTxn;
    use grevy_proto::{Decode, Reader};

    #[test]
    fn a_reconfiguration_tells_the_configuration() {
        let stat = Stat {
            version: 7,
            ..Stat::default()
        };
        for reconfig in [false, true] {
            let txn = Txn::SetData(SetDataTxn {
                path: "/a".into(),
                data: Some(b"server.1=a:1:2".into()),
                version: 7,
                reconfig,
            });
            let mut record = Vec::new();
            encode_record(txn.op(), &txn, &Applied::Stat(stat), &mut record);
            let mut reader = Reader::new(&record);
            if reconfig {
                assert_eq!(reader.buffer(), Ok(Some(&b"server.1=a:1:2"[..])));
            }
            assert_eq!(Stat::decode(&mut reader), Ok(stat));
            assert!(reader.is_empty());
        }
    }
}
