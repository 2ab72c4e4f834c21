//! Finds the waiting request whose outcome a transaction is.
//!
//! Session and xid do not always identify a request: some clients, such as kazoo, count anew on each
//! connection. A server must not take a write of the session's newer connection for one that waits here.

use crate::clients::Clients;
use crate::forwarding::{Kind, Waiting};
use crate::node::Node;
use crate::output::Service;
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
        // Its owner does not matter if the waiting write would have failed in the same way.
        let was_away = waiting.was_kept
            || self.service != Service::Open
            || waiting.sent != Some(self.peer.reached());
        if was_away && header.cxid != Xid(0) && refusal(txn).is_some() {
            let skips_writes = before.iter().any(|it| matches!(it.kind, Kind::Write));
            if skips_writes || !self.fails_alike(&waiting.request, header, txn, tree) {
                self.lose_request(clients, session, waiting.client);
                return None;
            }
        }
        Some((before, waiting))
    }

    /// Whether a leader would have refused the write like this, in the place of this transaction.
    fn fails_alike(
        &self,
        request: &Request<'_>,
        header: &TxnHeader,
        txn: &Txn<'_>,
        tree: &Tree,
    ) -> bool {
        // The leader alone knew which servers were in sync.
        if request.op == OpCode::Reconfig {
            return true;
        }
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
        let own = decided.map_or_else(|code| Txn::Error(code.wire()), |prepared| prepared.txn);
        refusal(&own) == refusal(txn)
    }
}

/// Returns the error of a refused write, and for a multi the place of the part that has failed.
fn refusal(txn: &Txn<'_>) -> Option<(i32, Option<usize>)> {
    match txn {
        // A Java leader may give the parts before the failed one the code 0.
        Txn::Error(code) if *code != 0 => Some((*code, None)),
        Txn::Multi(parts) => {
            let mut parts = parts.iter().enumerate();
            parts.find_map(|(at, part)| Some((refusal(part)?.0, Some(at))))
        }
        _ => None,
    }
}

/// Whether a request was refused because its session belongs to another server.
pub(crate) fn is_moved(txn: &Txn<'_>) -> bool {
    match txn {
        Txn::Error(code) => *code == ErrorCode::SessionMoved.wire(),
        // All parts behind a failed one are errors, too.
        Txn::Multi(parts) => {
            matches!(parts.last(), Some(Txn::Error(_))) && parts.iter().any(is_moved)
        }
        _ => false,
    }
}

/// Whether the leader may have made this transaction of this request. Says yes in doubt, because a
/// request whose transaction is not recognised gets no answer.
pub(crate) fn is_possible(txn: &Txn<'_>, request: &Request<'_>) -> bool {
    fits(txn, request.op, Reader::new(&request.record))
}

fn fits(txn: &Txn<'_>, op: OpCode, mut record: Reader<'_>) -> bool {
    let mut next = || record.buffer().ok().flatten().unwrap_or_default();
    let is_at = |path: &[u8]| txn.path().map(str::as_bytes) == Some(path);
    match op {
        _ if matches!(txn, Txn::Error(_)) => true,
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            matches!(txn, Txn::Create(create)
                if is_name_for(&create.path, next()) && create.data.as_deref().unwrap_or_default() == next())
        }
        OpCode::SetData => {
            matches!(txn, Txn::SetData(set) if is_at(next()) && set.data.as_deref().unwrap_or_default() == next())
        }
        OpCode::Delete => matches!(txn, Txn::Delete(_)) && is_at(next()),
        OpCode::SetAcl => matches!(txn, Txn::SetAcl(_)) && is_at(next()),
        OpCode::Check => matches!(txn, Txn::Check(_)) && is_at(next()),
        OpCode::Multi => matches!(txn, Txn::Multi(parts) if begins_alike(parts, record)),
        OpCode::DialectMulti => matches!(txn, Txn::Multi(_)),
        OpCode::DeleteContainer => matches!(txn, Txn::Delete(_)),
        OpCode::Reconfig => matches!(txn, Txn::SetData(_)),
        OpCode::CloseSession => matches!(txn, Txn::CloseSession(_)),
        _ => true,
    }
}

/// Whether a znode has the path that was asked for, perhaps with a sequence number behind it.
fn is_name_for(path: &str, asked: &[u8]) -> bool {
    let is_number = |rest: &[u8]| {
        let digits = rest.strip_prefix(b"-").unwrap_or(rest);
        rest.len() >= 10 && digits.iter().all(u8::is_ascii_digit)
    };
    let rest = path.as_bytes().strip_prefix(asked);
    rest.is_some_and(|rest| rest.is_empty() || is_number(rest))
}

/// Compares only the first part of a multi, because readers of the tree wait meanwhile.
fn begins_alike(parts: &[Txn<'_>], mut record: Reader<'_>) -> bool {
    let Ok(header) = MultiHeader::decode(&mut record) else {
        return true;
    };
    match parts.first() {
        Some(part) => {
            !header.done && OpCode::from_wire(header.op).is_none_or(|op| fits(part, op, record))
        }
        None => header.done,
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
        assert!(is_possible(&created("/lock--2147483648"), &request));
        for other in ["/queue-0000000007", "/lock-7", "/lock-/0000000007"] {
            assert!(!is_possible(&created(other), &request), "{other}");
        }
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
        assert!(!is_possible(&Txn::Multi(Vec::new()), &request));
        assert!(!is_possible(&Txn::Multi(vec![deleted("/a")]), &multi(&[])));
    }

    #[test]
    fn a_failed_multi_counts_by_its_failed_part_in_both_forms() {
        let failed = |first| Txn::Multi(vec![first, Txn::Error(-103), Txn::Error(-2)]);
        for first in [deleted("/a"), Txn::Error(0)] {
            assert_eq!(refusal(&failed(first)), Some((-103, Some(1))));
        }
        assert_eq!(refusal(&Txn::Multi(vec![deleted("/a")])), None);
    }
}
