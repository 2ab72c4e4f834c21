//! Writes in the dialect of ClickHouse Keeper. The node gets them all as one operation, and the
//! transaction that it makes of them does not tell what the client has asked for. So the connection
//! remembers that, and makes the reply.

use super::Connection;
use crate::audit::Made;
use crate::connection::View;
use crate::reply::{self, encode_result};
use crate::watches::Watches;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use grevy_proto::dialect::{Part, alone, decode_parts};
use grevy_proto::multi::MultiHeader;
use grevy_proto::txn::Txn;
use grevy_proto::{Encode, ErrorCode, OpCode, Reader};
use grevy_tree::{Applied, AppliedOp};

/// A part of a request, as far as the reply needs it.
#[derive(Debug)]
struct Asked {
    op: OpCode,
    /// The path that the reply tells, or at which the part's last deletion is.
    path: Option<Box<str>>,
}

/// A request whose reply the connection makes.
#[derive(Debug)]
pub(super) struct Request {
    parts: Vec<Asked>,
    /// Whether it came as a multi.
    is_multi: bool,
}

/// Returns a write in the form in which the node takes it, if it is in the dialect.
pub(super) fn translate(op: OpCode, record: &[u8]) -> Option<(Request, Cow<'_, [u8]>)> {
    let is_multi = op == OpCode::Multi;
    let record = match is_multi {
        true => Cow::Borrowed(record),
        false if op.is_dialect() => Cow::Owned(alone(op, record)),
        false => return None,
    };
    // The node refuses what cannot be decoded.
    let parts = decode_parts(&mut Reader::new(&record)).unwrap_or_default();
    let is_usual = parts.iter().all(|part| matches!(part, Part::Usual(_)));
    if is_multi && is_usual {
        return None;
    }
    // Bytes behind a single request could pass for further parts.
    let is_good = is_multi || parts.len() == 1;
    let request = Request {
        parts: parts.iter().map(Asked::of).collect(),
        is_multi,
    };
    Some((request, if is_good { record } else { Cow::Borrowed(&[]) }))
}

impl Asked {
    fn of(part: &Part<'_>) -> Self {
        let (op, path) = match part {
            // The transaction tells the rest.
            Part::Usual(_) => (OpCode::Multi, None),
            Part::CheckNotExists(_) => (OpCode::CheckNotExists, None),
            Part::CheckStat(_) => (OpCode::CheckStat, None),
            Part::TryRemove(_) => (OpCode::TryRemove, None),
            Part::CreateIfNotExists(create) => (OpCode::CreateIfNotExists, Some(&*create.path)),
            Part::RemoveRecursive(request) => (OpCode::RemoveRecursive, Some(&*request.path)),
        };
        let path = path.map(Box::from);
        Self { op, path }
    }

    /// Appends the result of a part that has succeeded.
    fn encode(&self, txn: &Txn<'_>, result: &AppliedOp, out: &mut Vec<u8>) {
        if self.op == OpCode::CreateIfNotExists {
            self.path.as_deref().unwrap_or_default().encode(out);
        } else if self.op == OpCode::Multi {
            encode_result(txn, result.stat, out);
        }
    }

    /// The number of transactions at the start of `txns` that this part has become.
    fn len(&self, txns: &[Txn<'_>]) -> usize {
        let is_last = |txn: &Txn<'_>| match txn {
            Txn::Delete(delete) if self.op == OpCode::RemoveRecursive => {
                self.path.as_deref() == Some(&*delete.path)
            }
            _ => true,
        };
        txns.iter()
            .position(is_last)
            .map_or(txns.len(), |at| at + 1)
    }
}

impl Request {
    /// The code in the reply's header. A multi's parts have their own.
    fn code(&self, applied: &Applied) -> ErrorCode {
        match applied {
            Applied::Multi(results) if !self.is_multi => {
                let failed = results.iter().find(|result| result.error != 0);
                failed.map_or(ErrorCode::Ok, |failed| {
                    ErrorCode::from_wire(failed.error).unwrap_or(ErrorCode::SystemError)
                })
            }
            _ => reply::code(applied),
        }
    }

    fn encode(&self, txn: &Txn<'_>, applied: &Applied, out: &mut Vec<u8>) {
        let (Txn::Multi(txns), Applied::Multi(results)) = (txn, applied) else {
            return;
        };
        if results.iter().any(|result| result.error != 0) {
            // A failed multi has one transaction for each part, and ZooKeeper's reply.
            return reply::encode_record(OpCode::Multi, txn, applied, out);
        }
        let mut rest = &txns[..];
        let mut results = &results[..];
        for part in &self.parts {
            let (Some(txn), Some(result)) = (rest.first(), results.first()) else {
                break;
            };
            if self.is_multi {
                let op = match part.op {
                    OpCode::Multi => reply::op_of(txn),
                    op => op,
                };
                MultiHeader::result(op).encode(out);
            }
            part.encode(txn, result, out);
            let len = part.len(rest);
            rest = rest.get(len..).unwrap_or_default();
            results = results.get(len..).unwrap_or_default();
        }
        if self.is_multi {
            MultiHeader::END.encode(out);
        }
    }
}

impl Connection {
    /// Completes the oldest submitted request, which was a write in the dialect.
    pub(crate) fn complete_dialect<W: Watches>(
        &mut self,
        txn: &Txn<'_>,
        applied: &Applied,
        view: View<'_, W>,
    ) {
        let Some(request) = self.unanswered.take_dialect() else {
            // Only a closing connection forgets its requests.
            return;
        };
        if let Some(audit) = &mut self.audit {
            audit.made(Made::by(txn));
        }
        let code = request.code(applied);
        self.complete(code, |out| request.encode(txn, applied, out), view);
    }
}
