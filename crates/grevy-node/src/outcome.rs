//! Finds the waiting request whose outcome a transaction is.
//!
//! Session and xid do not always identify a request: some clients, such as kazoo, count anew on each
//! connection. A server must not take a write of the session's newer connection for one that waits here.

use crate::clients::Clients;
use crate::forwarding::{Kind, Waiting};
use crate::node::Node;
use crate::request::Request;
use alloc::vec::Vec;
use grevy_proto::multi::MultiHeader;
use grevy_proto::txn::{Txn, TxnHeader};
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, Xid};
use grevy_tree::Tree;
use grevy_tree::prepare::{Context, Pending};

impl Node {
    /// Takes the request that a transaction answers, and the session's requests that are over with
    /// it. `tree` has the state before the transaction.
    pub(crate) fn take_answered(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        tree: &Tree,
        clients: &impl Clients,
    ) -> Option<(Vec<Waiting>, Waiting)> {
        let session = header.session;
        let (before, waiting) = self.forwarding.take_write(session, header.cxid, txn)?;
        // A request refused because its session moved closes the connection, and with it all
        // that it waits for. The request may be an earlier connection's, of the same number,
        // that came from another server too late. Earlier requests are then still under way,
        // and no answer to them would be right.
        if is_moved(txn) {
            return Some((Vec::new(), waiting));
        }
        // A refusal names no znode, and the session may have moved while this server had no leader.
        // If the waiting write would have failed in the same way, it does not matter whose refusal this is.
        if self.starting && is_refusal(txn) && header.cxid != Xid(0) {
            let skips_writes = before.iter().any(|it| matches!(it.kind, Kind::Write));
            if skips_writes || self.decide_again(&waiting.request, header, tree) != *txn {
                self.lose_request(clients, session, waiting.client);
                return None;
            }
        }
        Some((before, waiting))
    }

    /// Returns the transaction that a leader would have made of the write, in the place of this one.
    fn decide_again<'r>(
        &self,
        request: &'r Request<'_>,
        header: &TxnHeader,
        tree: &Tree,
    ) -> Txn<'r> {
        let context = Context {
            config: &self.config.prepare,
            session: header.session,
            cxid: header.cxid,
            zxid: header.zxid,
            time: header.time,
            ids: &request.ids,
            session_state: Ok(()),
            ephemeral_state: Ok(()),
            reconfigure: None,
        };
        let decided = Pending::default().prepare(tree, &request.write(), &context);
        decided.map_or_else(|code| Txn::Error(code.wire()), |prepared| prepared.txn)
    }
}

fn is_refusal(txn: &Txn<'_>) -> bool {
    match txn {
        Txn::Error(_) => true,
        Txn::Multi(parts) => parts.iter().any(is_refusal),
        _ => false,
    }
}

/// Whether a request was refused because its session belongs to another server.
pub(crate) fn is_moved(txn: &Txn<'_>) -> bool {
    match txn {
        Txn::Error(code) => *code == ErrorCode::SessionMoved.wire(),
        Txn::Multi(parts) => parts.iter().any(is_moved),
        _ => false,
    }
}

/// Whether the leader may have made this transaction of this request. Says yes in doubt, because a
/// request whose transaction is not recognised gets no answer.
pub(crate) fn is_possible(txn: &Txn<'_>, request: &Request<'_>) -> bool {
    fits(txn, request.op, Reader::new(&request.record))
}

fn fits(txn: &Txn<'_>, op: OpCode, mut record: Reader<'_>) -> bool {
    use OpCode::{Create, Create2, CreateContainer, CreateTtl};
    let mut next = || record.buffer().ok().flatten().unwrap_or_default();
    match (op, txn) {
        (_, Txn::Error(_)) => true,
        (Create | Create2 | CreateContainer | CreateTtl, Txn::Create(create)) => {
            // The path of a sequential znode goes on with its number.
            create.path.as_bytes().starts_with(next())
                && create.data.as_deref().unwrap_or_default() == next()
        }
        (OpCode::SetData, Txn::SetData(set)) => {
            set.path.as_bytes() == next() && set.data.as_deref().unwrap_or_default() == next()
        }
        (OpCode::Delete, Txn::Delete(_))
        | (OpCode::SetAcl, Txn::SetAcl(_))
        | (OpCode::Check, Txn::Check(_)) => txn.path().map(str::as_bytes) == Some(next()),
        // Compares only the first part, because readers of the tree wait meanwhile.
        (OpCode::Multi, Txn::Multi(parts)) => {
            let asked = MultiHeader::decode(&mut record).ok();
            let asked = asked.and_then(|header| OpCode::from_wire(header.op));
            let first = parts.first().zip(asked);
            first.is_none_or(|(part, op)| fits(part, op, record))
        }
        (OpCode::CloseSession, _) => matches!(txn, Txn::CloseSession(_)),
        (Create | Create2 | CreateContainer | CreateTtl, _)
        | (OpCode::SetData | OpCode::Delete | OpCode::SetAcl | OpCode::Check | OpCode::Multi, _) => {
            false
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;
    use grevy_proto::multi::{MultiOp, encode_multi};
    use grevy_proto::request::{Create, Delete, SetData};
    use grevy_proto::txn::{CreateKind, CreateTxn, DeleteTxn, SetDataTxn};
    use grevy_proto::{Encode, SessionId};

    fn asked(op: OpCode, record: &dyn Encode) -> Request<'static> {
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        Request::own(SessionId(1), op, bytes)
    }

    fn set(path: &'static str, data: Option<&'static [u8]>) -> SetData<'static> {
        SetData {
            path: path.into(),
            data,
            version: -1,
        }
    }

    fn was_set(path: &'static str, data: &'static [u8]) -> Txn<'static> {
        Txn::SetData(SetDataTxn {
            path: path.into(),
            data: Some(data.into()),
            version: 1,
            reconfig: false,
        })
    }

    fn deleted(path: &'static str) -> Txn<'static> {
        Txn::Delete(DeleteTxn {
            path: path.into(),
            container: false,
        })
    }

    #[test]
    fn another_operation_path_or_value_is_no_outcome() {
        let request = asked(OpCode::SetData, &set("/a", Some(b"1")));
        assert!(is_possible(&was_set("/a", b"1"), &request));
        for other in [was_set("/a", b"2"), was_set("/ab", b"1"), deleted("/a")] {
            assert!(!is_possible(&other, &request), "{other:?}");
        }
        let delete = Delete {
            path: "/a".into(),
            version: -1,
        };
        let request = asked(OpCode::Delete, &delete);
        assert!(is_possible(&deleted("/a"), &request));
        assert!(!is_possible(&deleted("/b"), &request));
    }

    #[test]
    fn null_counts_as_an_empty_value() {
        let request = asked(OpCode::SetData, &set("/a", None));
        assert!(is_possible(&was_set("/a", b""), &request));
    }

    #[test]
    fn a_refusal_may_be_the_outcome_of_a_malformed_request() {
        let request = asked(OpCode::SetData, &-7_i32);
        assert!(is_possible(&Txn::Error(-5), &request));
    }

    #[test]
    fn a_sequential_znode_is_recognised_by_the_start_of_its_path() {
        let create = Create {
            path: "/lock-".into(),
            data: None,
            acl: Vec::new(),
            flags: 2,
        };
        let created = |path: &'static str| {
            Txn::Create(CreateTxn {
                path: path.into(),
                data: None,
                acl: Vec::new(),
                kind: CreateKind::Plain { ephemeral: false },
                parent_cversion: 1,
            })
        };
        let request = asked(OpCode::Create2, &create);
        assert!(is_possible(&created("/lock-0000000007"), &request));
        assert!(!is_possible(&created("/queue-0000000007"), &request));
    }

    #[test]
    fn a_multi_is_recognised_by_its_first_part() {
        let multi = |parts: &[MultiOp<'_>]| {
            let mut record = Vec::new();
            encode_multi(parts, &mut record);
            Request::own(SessionId(1), OpCode::Multi, record)
        };
        let request = multi(&[MultiOp::SetData(set("/a", Some(b"1")))]);
        let outcome = |part| is_possible(&Txn::Multi(vec![part]), &request);
        assert!(outcome(was_set("/a", b"1")) && outcome(Txn::Error(-101)));
        assert!(!outcome(was_set("/b", b"1")));
        assert!(!is_possible(&was_set("/a", b"1"), &request));
        assert!(is_possible(&Txn::Multi(Vec::new()), &multi(&[])));
    }
}
